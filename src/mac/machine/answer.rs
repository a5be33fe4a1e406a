//! Builds and sends the downlinks that respond to data uplinks. Not every uplink needs a response.
//! A response is a bare acknowledgement, a repeat of an earlier downlink, or a new downlink with
//! contents chosen by the replicated state machine. A bare acknowledgement is an ACK without a
//! payload or MAC requests. The node takes the ACK's frame counter from a range reserved in
//! advance, so it need not wait for a Raft commit.
//!
//! LoRaWAN uses the frame counter as an input to a downlink's encryption. To keep the encryption
//! secure, two different downlinks must never share a frame counter. The node builds the response
//! to each uplink only once. If the device retransmits the uplink, the node resends the same
//! response. Before sending just an ACK, the node checks whether any downlinks or MAC requests are
//! waiting for the device. The check reads the node's own copy of the replicated state. Without
//! this check, a device that sends only confirmed uplinks would receive only ACKs, and never its
//! queued downlinks or MAC requests.

use bytes::Bytes;
use clock::{Duration, Instant, Now, WallTime};
use sabotage::Bug;

use super::Mac;
use super::downlink::{Answers, BuildError, Content, Window, answers, build, data_windows};
use super::effect::{Effect, LogLevel, NotSent, What};
use super::error::LogCode;
use super::flow::{Body, DataBody, Flow, FlowKey, Heard, Link, Stage};
use super::hold::FrameName;
use super::holding::LAST_CALL;
use super::memory::{Answer, REPEATS_MAX, Repeat};
use super::paths::{candidates, latest, no_path, reachable, window_slot};
use super::requeue::{unsent_report, with_item};
use super::sending::{Numbered, Outgoing, SendingId};
use super::views::{Devices, SessionView};
use crate::transition::{ItemState, Plan, QueueItem, plan};
use crate::{DeviceSession, HandedOut, PlanDownlink, PlanReply, Reception, RequestId};

/// Maximum length of the MAC answers in a downlink, in bytes. A LinkCheckAns and a DeviceTimeAns
/// together need 9 bytes.
const ANSWERS_LEN_MAX: usize = lorawan::F_OPTS_LEN_MAX;

/// Length of a data frame without port and payload, in bytes: header, address, counter and MIC.
const EMPTY_FRAME_LEN: usize = 12;

/// A duplicate that arrives within this time after a frame was accepted is treated as a delayed
/// copy of the same transmission. If a duplicate arrives after `COPY_WINDOW` has elapsed, the node
/// assumes that the device has retransmitted the frame.
const COPY_WINDOW: Duration = Duration::from_secs(1);
/// How long the node waits to learn whether a downlink was sent. The timeout starts at the deadline
/// for passing the downlink to a gateway. This timeout is long enough for the node to try the next
/// gateway if one gateway does not respond.
const SENDING_ENDS: Duration = Duration::from_secs(2);

/// The data that this node needs to answer an uplink.
pub(super) struct Question<'a> {
    view: SessionView<'a>,
    windows: Vec<Window>,
    pub(super) answers: Answers,
    /// Whether the uplink requires a downlink even if there are no MAC requests or queued items to
    /// send.
    pub(super) due: bool,
    pub(super) latest: Instant,
}

impl Question<'_> {
    /// The session of the device that sent the uplink.
    pub(super) const fn session(&self) -> &DeviceSession {
        self.view.session
    }
}

impl Mac {
    /// Responds to an uplink that the cluster has accepted. If the downlink would change the
    /// replicated state, the node first proposes a `PlanDownlink` and waits until the cluster
    /// commits it.
    pub(super) fn answer(&mut self, now: Now, devices: &impl Devices, flow: &mut Flow) {
        let Some(question) = self.question(devices, flow) else { return self.done(now, flow) };
        let Body::Data(body) = &flow.body else { return self.done(now, flow) };
        let ask = self.plan_of(&question, body, false);
        let dev_eui = body.accept.dev_eui;
        let mut planned = expected_plan(now, devices, &question, &ask);
        if sabotage::planted(Bug::AckStarvesQueue) && body.accept.confirmed {
            planned = Plan::default();
        }
        if planned.decides_nothing() && !question.due {
            return self.done(now, flow);
        }
        if let Some(why) = self.hopeless(now, devices, flow, &question) {
            self.not_sent(now, dev_eui, why);
            return self.done(now, flow);
        }
        if planned.decides_nothing() {
            let content = Content {
                mac_commands: question.answers.bytes.clone(),
                item: None,
                f_pending: planned.f_pending,
                ack: body.accept.confirmed,
            };
            let is_newest = self.holds_newest(&ask, &question);
            if is_newest && self.compose(now, devices, flow, &question, &content) {
                return;
            }
        }
        self.ask_plan(flow, ask, question.latest);
    }

    /// Responds to a retransmission of an uplink that the cluster has already accepted. The node
    /// resends its cached response byte for byte. If the response is no longer cached, the node
    /// builds a new downlink without a payload.
    pub(super) fn answer_again(&mut self, now: Now, devices: &impl Devices, flow: &mut Flow) {
        let Some(question) = self.asked_again(devices, flow) else { return self.done(now, flow) };
        let Body::Data(body) = &mut flow.body else { return self.done(now, flow) };
        body.accepted_at = Some(now.instant);
        let accept = &body.accept;
        let (dev_eui, f_cnt, name) = (accept.dev_eui, accept.f_cnt, FrameName::of(accept));
        let is_accepted = question.view.session.uplink.digest == Some(accept.digest);
        let newest = question.view.session.n_f_cnt_down.home_epoch;
        let repeat = self
            .answers
            .repeat(now.instant, dev_eui, accept.session_epoch, f_cnt, accept.digest)
            .filter(|repeat| !repeat.is_overtaken(newest));
        let answered = match repeat {
            Some(Repeat::Answer(_)) => true,
            Some(Repeat::TooOften) => false,
            None => question.due,
        };
        let ask = self.plan_of(&question, body, true);
        let content = bare(devices, &question, body);
        // Two gateways that send the same answer at the same moment drown each other out.
        let is_settled = !answered || matches!(&repeat, Some(Repeat::Answer(one)) if one.sent);
        if is_settled && let Some(late) = self.recent.check_repeat(flow, question.session()) {
            return self.refuse(now, flow, late);
        }
        let best = flow.heard.first().map(|heard| heard.reception.gateway);
        let text = format!("uplink {f_cnt} received again");
        self.verdict(now, dev_eui, best, What::Repeated { f_cnt, answered });
        self.log(now, dev_eui, LogLevel::Info, LogCode::UplinkFCntRetransmission, text);
        if !answered {
            return self.done(now, flow);
        }
        // Check `is_accepted` too, because a frame can remain in this node's disk buffer after the
        // cluster has accepted it.
        if repeat.is_none() && !is_accepted && self.hold.get(&name).is_some() {
            let request = self.draw_request();
            return self.answer_kept(now, devices, flow, request, false);
        }
        if let Some(why) = self.hopeless(now, devices, flow, &question) {
            self.not_sent(now, dev_eui, why);
            return self.done(now, flow);
        }
        if let Some(Repeat::Answer(answer)) = repeat {
            let numbered = Numbered {
                epoch: answer.epoch,
                home_epoch: answer.home_epoch,
                f_cnt_down: answer.f_cnt_down,
                item_id: answer.item_id,
                requeue_for: None,
                is_repeat: true,
                reported: answer.sent,
            };
            let mut bytes = answer.bytes;
            if sabotage::planted(Bug::RepeatBuiltAnew) {
                let session = question.view.session;
                let keys = devices.keys(dev_eui, session);
                let anew = keys.and_then(|k| build(&k, session, answer.f_cnt_down, &content).ok());
                bytes = anew.unwrap_or(bytes);
            }
            return self.send_data(now, devices, flow, &question, (bytes, numbered));
        }
        let is_newest = self.holds_newest(&ask, &question);
        if !is_newest || !self.compose(now, devices, flow, &question, &content) {
            self.ask_plan(flow, ask, question.latest);
        }
    }

    /// Continues processing an uplink after the cluster has replied to this node's `PlanDownlink`
    /// proposal. The reply specifies what the downlink should contain.
    pub fn handle_plan_reply(
        &mut self,
        now: Now,
        devices: &impl Devices,
        request: RequestId,
        reply: PlanReply,
    ) {
        self.requeue_overdue(now, request, &reply);
        let Some((id, mut flow)) = self.flows.take(Link::Request(request)) else { return };
        let asked = match &flow.stage {
            Stage::Planning { request: asked, plan, .. } if *asked == request => Some(plan.cursor),
            Stage::Planning { .. }
            | Stage::Away { .. }
            | Stage::Watching { .. }
            | Stage::Collecting
            | Stage::Deciding { .. }
            | Stage::Keeping { .. }
            | Stage::Waiting
            | Stage::Sending
            | Stage::Done => None,
        };
        if let Some(cursor) = asked {
            let unsent = unsent_report(&flow).and_then(|report| with_item(report, &reply));
            match reply {
                PlanReply::Planned { requests, item, f_pending, grant, .. } => {
                    if let (Body::Data(body), Some(grant)) = (&flow.body, grant) {
                        let epoch = body.accept.session_epoch;
                        let dev_eui = body.accept.dev_eui;
                        self.cursors.adopt(dev_eui, epoch, cursor, epoch, grant);
                    }
                    self.planned(now, devices, &mut flow, &requests, item, f_pending);
                }
                PlanReply::Gone => self.done(now, &mut flow),
            }
            if let Some(report) = unsent.filter(|_| !matches!(flow.stage, Stage::Sending)) {
                self.report(now, report);
            }
        }
        self.flows.put(id, flow);
    }

    /// Builds and sends a downlink with the contents that the replicated state machine chose.
    fn planned(
        &mut self,
        now: Now,
        devices: &impl Devices,
        flow: &mut Flow,
        requests: &[u8],
        item: Option<HandedOut>,
        f_pending: bool,
    ) {
        let Some(question) = self.question(devices, flow) else { return self.done(now, flow) };
        let Body::Data(body) = &flow.body else { return self.done(now, flow) };
        if requests.is_empty() && item.is_none() && !question.due {
            return self.done(now, flow);
        }
        let mut mac_commands = question.answers.bytes.clone();
        mac_commands.extend_from_slice(requests);
        let ack = body.accept.confirmed;
        let dev_eui = body.accept.dev_eui;
        let content = Content { mac_commands, item, f_pending, ack };
        if !self.compose(now, devices, flow, &question, &content) {
            self.not_sent(now, dev_eui, NotSent::NoNumber);
            self.done(now, flow);
        }
    }

    /// Builds a downlink with the next unused frame counter, and sends it. Before sending, the node
    /// writes to disk that the frame counter has been used.
    ///
    /// * Returns false if this node has no reserved downlink frame counters left for the device.
    pub(super) fn compose(
        &mut self,
        now: Now,
        devices: &impl Devices,
        flow: &mut Flow,
        question: &Question<'_>,
        content: &Content,
    ) -> bool {
        let Body::Data(body) = &flow.body else { return false };
        let (dev_eui, epoch) = (body.accept.dev_eui, body.accept.session_epoch);
        let session = question.view.session;
        let Some(keys) = devices.keys(dev_eui, session) else {
            self.not_sent(now, dev_eui, NotSent::NoKey);
            self.done(now, flow);
            return true;
        };
        let Some((f_cnt_down, grant)) = self.cursors.draw(dev_eui, epoch) else { return false };
        let bytes = match build(&keys, session, f_cnt_down, content) {
            Ok(bytes) => bytes,
            Err(error) => {
                let why = match error {
                    BuildError::NoAppKey => NotSent::NoKey,
                    BuildError::WrongNumber => NotSent::NoNumber,
                    BuildError::Encode(_) => NotSent::TooLarge,
                };
                self.not_sent(now, dev_eui, why);
                self.done(now, flow);
                return true;
            }
        };
        let item_id = content.item.as_ref().map(|item| item.item_id);
        let home_epoch = grant.home_epoch;
        let (is_repeat, reported) = (false, false);
        let requeue_for = item_id.map(|_| body.accept.f_cnt);
        let numbered =
            Numbered { epoch, home_epoch, f_cnt_down, item_id, requeue_for, is_repeat, reported };
        self.remember(now, &flow.key, &bytes, &numbered);
        self.send_data(now, devices, flow, question, (bytes, numbered));
        true
    }

    /// Sends a data downlink in one of the receive windows that follow the device's uplink.
    fn send_data(
        &mut self,
        now: Now,
        devices: &impl Devices,
        flow: &mut Flow,
        question: &Question<'_>,
        (bytes, numbered): (Bytes, Numbered),
    ) {
        let delay = self.config.gateway_delay;
        let outgoing = candidates(devices, &flow.heard, &question.windows, delay, &bytes);
        let outgoing = outgoing.map(|candidates| Outgoing {
            dev_eui: flow.key.dev_eui(),
            dev_addr: Some(question.view.session.dev_addr),
            bytes,
            numbered: Some(numbered),
            candidates,
        });
        self.send_answer(now, flow, outgoing);
    }

    /// Sends the response to an uplink. Processing of the uplink ends when one gateway accepts the
    /// downlink or all gateways have rejected it.
    ///
    /// * `outgoing`: the downlink to send, or the reason why no downlink can be sent.
    pub(super) fn send_answer(
        &mut self,
        now: Now,
        flow: &mut Flow,
        outgoing: Result<Outgoing, NotSent>,
    ) {
        let latest = outgoing.as_ref().map_or(now.instant, Outgoing::latest);
        let underway = match outgoing {
            Ok(outgoing) => self.send(now, outgoing),
            Err(why) => {
                self.not_sent(now, flow.key.dev_eui(), why);
                None
            }
        };
        let Some(id) = underway else { return self.done(now, flow) };
        flow.links.push(Link::Sending(id));
        flow.stage = Stage::Sending;
        flow.deadline = latest.max(now.instant) + SENDING_ENDS;
    }

    /// Marks an uplink as fully processed after the node has either sent its response or given up
    /// on sending it.
    pub(super) fn answer_ended(&mut self, now: Now, id: SendingId) {
        if let Some((id, mut flow)) = self.flows.take(Link::Sending(id)) {
            self.done(now, &mut flow);
            self.flows.put(id, flow);
        }
    }

    /// Marks a frame as fully handled. The node briefly remembers the frame in order to recognise
    /// duplicates that arrive late.
    pub(super) fn done(&mut self, now: Now, flow: &mut Flow) {
        let accepted_at = match &flow.body {
            Body::Data(body) => body.accepted_at,
            Body::Join(_) => None,
        };
        flow.stage = Stage::Done;
        flow.deadline = (accepted_at.unwrap_or(now.instant) + COPY_WINDOW).max(now.instant);
    }

    /// Caches the downlink that responds to a data uplink. If the device retransmits the uplink,
    /// the node resends the cached bytes.
    fn remember(&mut self, now: Now, key: &FlowKey, bytes: &Bytes, numbered: &Numbered) {
        let FlowKey::Data { dev_eui, epoch, f_cnt, digest } = *key else { return };
        let Numbered { home_epoch, f_cnt_down, item_id, .. } = *numbered;
        let answer = Answer {
            epoch,
            home_epoch,
            f_cnt,
            digest,
            bytes: bytes.clone(),
            f_cnt_down,
            item_id,
            sent: false,
            repeats_left: REPEATS_MAX,
        };
        self.answers.insert(now.instant, dev_eui, answer);
    }

    /// Returns true if this node owns the newest reserved range of downlink frame counters for the
    /// device. The result is based on this node's copy of the replicated state. Counters reserved
    /// earlier are lower, so a device rejects them after it has received a counter that was
    /// reserved later.
    pub(super) fn holds_newest(&self, ask: &PlanDownlink, question: &Question<'_>) -> bool {
        let held = self.cursors.home_epoch(ask.dev_eui, ask.session_epoch);
        held >= Some(question.view.session.n_f_cnt_down.home_epoch)
    }

    fn ask_plan(&mut self, flow: &mut Flow, plan: PlanDownlink, latest: Instant) {
        let until = latest.saturating_sub(LAST_CALL);
        let request = self.draw_request();
        flow.links.push(Link::Request(request));
        self.effects.push_back(Effect::Plan { request, plan: plan.clone() });
        flow.stage = Stage::Planning { request, plan, again: false, until };
        flow.deadline = until;
    }

    /// Gathers the data needed to respond to an uplink, including the receive windows and the
    /// answers to the device's MAC commands. Returns `None` if the uplink's session no longer
    /// exists.
    pub(super) fn question<'a>(
        &self,
        devices: &'a impl Devices,
        flow: &Flow,
    ) -> Option<Question<'a>> {
        let Body::Data(body) = &flow.body else { return None };
        let accept = &body.accept;
        let view = devices.session(accept.dev_eui, accept.session_epoch)?;
        let region = view.profile.region_table().ok()?;
        let windows = data_windows(region, view.session, accept.frequency_hz, accept.dr);
        let end = end_of_uplink(&flow.heard, flow.received_wall);
        let answers = answers(&accept.mac_commands, &flow.heard, accept.modulation, end);
        let due =
            accept.confirmed || accept.adr_ack_req || answers.sticky || !answers.bytes.is_empty();
        let latest = latest(&flow.heard, &windows, self.config.gateway_delay);
        Some(Question { view, windows, answers, due, latest })
    }

    /// Gathers the data needed to respond to a retransmitted uplink. Returns `None` if the device
    /// has already sent a newer uplink. After sending a newer uplink, the device no longer listens
    /// for a response to the older uplink. Responding to an outdated uplink could also make the
    /// device lose a downlink. For example, the unneeded response might use frame counter 8 and
    /// overtake a downlink with counter 7. The device would then reject downlink 7, because it has
    /// already seen a higher counter.
    fn asked_again<'a>(&self, devices: &'a impl Devices, flow: &Flow) -> Option<Question<'a>> {
        let Body::Data(body) = &flow.body else { return None };
        let question = self.question(devices, flow)?;
        let is_last = question.view.session.uplink.digest == Some(body.accept.digest);
        let name = FrameName::of(&body.accept);
        let is_kept = self.hold.get(&name).is_some() && self.hold.is_newest(&name);
        (is_last || is_kept).then_some(question)
    }

    pub(super) fn plan_of(
        &self,
        question: &Question<'_>,
        body: &DataBody,
        number_only: bool,
    ) -> PlanDownlink {
        let accept = &body.accept;
        let answers_len = question.answers.bytes.len().min(ANSWERS_LEN_MAX);
        PlanDownlink {
            dev_eui: accept.dev_eui,
            session_epoch: accept.session_epoch,
            home: self.config.home,
            cursor: self.cursors.next(accept.dev_eui, accept.session_epoch),
            a_cursor: None,
            max_payload: question.windows.iter().map(|w| w.payload_max).max().unwrap_or(0),
            answers_len: u8::try_from(answers_len).unwrap_or(u8::MAX),
            uplink_f_cnt: accept.f_cnt,
            number_only,
        }
    }

    /// Returns the reason why a downlink cannot be sent to the device now, or `None` if sending is
    /// possible. Call this function before proposing a `PlanDownlink`. Without this check, the
    /// cluster might assign a queued payload to a downlink that no gateway can transmit.
    pub(super) fn hopeless(
        &self,
        now: Now,
        devices: &impl Devices,
        flow: &Flow,
        question: &Question<'_>,
    ) -> Option<NotSent> {
        let gateways = reachable(devices, &flow.heard);
        if gateways.is_empty() {
            return Some(no_path(devices, &flow.heard));
        }
        if question.windows.is_empty() {
            return Some(NotSent::NoWindow);
        }
        if now.instant > question.latest {
            return Some(NotSent::TooLate);
        }
        let free = gateways.iter().any(|heard| {
            let Reception { gateway, .. } = heard.reception;
            let slot = |window| window_slot(heard.counter(), window, EMPTY_FRAME_LEN);
            let mut windows = question.windows.iter().filter(|window| heard.precedes(window));
            windows.any(|window| self.calendar.is_free(now.instant, gateway, slot(window), &[]))
        });
        (!free).then_some(NotSent::Busy)
    }
}

/// Predicts the reply to a `PlanDownlink` proposal, using this node's copy of the replicated state.
pub(super) fn expected_plan(
    now: Now,
    devices: &impl Devices,
    question: &Question<'_>,
    ask: &PlanDownlink,
) -> Plan {
    let SessionView { session, profile, .. } = question.view;
    plan(session, profile, &devices.queue(ask.dev_eui), ask, now.wall)
}

/// Returns the contents of a minimal downlink: just the flags and the answers to the device's MAC
/// commands. A downlink that contains only flags and MAC answers can be sent without waiting for a
/// Raft commit.
pub(super) fn bare(devices: &impl Devices, question: &Question<'_>, body: &DataBody) -> Content {
    let is_queued = |item: &QueueItem<'_>| item.state == ItemState::Queued;
    Content {
        mac_commands: question.answers.bytes.clone(),
        item: None,
        f_pending: devices.queue(body.accept.dev_eui).iter().any(is_queued),
        ack: body.accept.confirmed,
    }
}

/// Returns the GPS time at which the uplink ended, as reported by a gateway. If no gateway reported
/// a GPS time, the function falls back to the time at which this node received the uplink.
fn end_of_uplink(heard: &[Heard], received: WallTime) -> clock::GpsTime {
    let gps = heard.iter().find_map(|heard| heard.reception.gps_micros);
    gps.map_or_else(|| received.to_gps(), clock::GpsTime::from_micros)
}
