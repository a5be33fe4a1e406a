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
use clock::{Duration, Instant, Now};
use planted_bugs::Bug;

use super::class_c_items::can_follow_windows;
use super::device_time::end_of_uplink;
use super::downlink::{DownlinkContent, MacAnswers, Window, answers, build, data_windows};
use super::obstacles::Withheld;
use super::requeue::{unsent_report, with_item};
use crate::machine::Mac;
use crate::machine::buffer::buffering::RESPONSE_MARGIN;
use crate::machine::buffer::uplink_buffer::FrameId;
use crate::machine::caches::{CachedDownlink, REPEATS_MAX, RepeatAction};
use crate::machine::effect::{Effect, FrameOutcome, LogLevel, NotSent};
use crate::machine::error::LogCode;
use crate::machine::flow::{AnyFlow, DataBody, DataFlow, Flow, Pending, Stage};
use crate::machine::relay::wrap::windows_through_relay;
use crate::machine::schedule::airtime::Priority;
use crate::machine::send::candidates::latest;
use crate::machine::send::outgoing::{FCntDown, Outgoing};
use crate::machine::send::transmit::{Progress, TransmissionId};
use crate::machine::trace::AnswerTrace;
use crate::machine::views::{Devices, SessionView};
use crate::transition::{
    ItemState, Plan, QueueItem, holds_items_back, plan, with_requested_windows,
    with_root_wor_s_keys,
};
use crate::{DeviceSession, PlanDownlink, PlanReply, RequestId};

/// Maximum length of the MAC answers in a downlink, in bytes.
const ANSWERS_LEN_MAX: usize = lorawan::F_OPTS_LEN_MAX;

/// A duplicate that arrives within this time after a frame was accepted is treated as a delayed
/// copy of the same transmission. If a duplicate arrives after `COPY_WINDOW` has elapsed, the node
/// assumes that the device has retransmitted the frame.
const COPY_WINDOW: Duration = Duration::from_secs(1);
/// How long the node waits to learn whether a downlink was sent. The timeout starts at the deadline
/// for passing the downlink to a gateway. This timeout is long enough for the node to try the next
/// gateway if one gateway does not respond.
const SEND_TIMEOUT: Duration = Duration::from_secs(2);

/// The data that this node needs to answer an uplink.
pub(crate) struct DownlinkContext<'a> {
    pub(crate) view: SessionView<'a>,
    pub(crate) windows: Vec<Window>,
    pub(crate) answers: MacAnswers,
    /// Whether the uplink requires a downlink even if there are no MAC requests or queued items to
    /// send.
    pub(crate) due: bool,
    pub(crate) latest: Instant,
    /// Whether the log's items wait: for the local queue of a peer, for the end of the windows, or
    /// for an uplink that nobody else has answered, and that is not from a backlog.
    items_wait: bool,
}

impl DownlinkContext<'_> {
    /// The session of the device that sent the uplink.
    pub(crate) const fn session(&self) -> &DeviceSession {
        self.view.session
    }

    /// What goes along with an answer that is due has its priority: that costs the least air time.
    pub(crate) const fn priority(&self, has_item: bool) -> Priority {
        match (self.due, has_item) {
            (true, _) => Priority::Answer,
            (false, true) => Priority::Item,
            (false, false) => Priority::MacRequests,
        }
    }
}

impl Mac {
    /// Responds to an uplink that the cluster has accepted. If the downlink would change the
    /// replicated state, the node first proposes a `PlanDownlink` and waits until the cluster
    /// commits it.
    pub(crate) fn respond(&mut self, now: Now, devices: &impl Devices, flow: &mut DataFlow) {
        let Some(context) = self.downlink_context(devices, flow) else {
            return self.done(now, flow);
        };
        if self.yield_to_end_device(now, flow, &context) {
            return;
        }
        let body = &flow.body;
        self.class_b_c.note_uplink(flow.opened_at, body.accept.dev_eui, context.session());
        if let Some(withheld) = body.withheld {
            return self.respond_bare(now, devices, flow, &context, withheld);
        }
        let proposal = self.plan_of(&context, body, false);
        let mut planned = expected_plan(now, devices, &context, &proposal);
        if planted_bugs::planted(Bug::AckStarvesQueue) && body.accept.confirmed {
            planned = Plan::default();
        }
        if planned.is_empty() && !context.due {
            return self.done(now, flow);
        }
        if self.await_relay_f_cnt(devices, flow) {
            return;
        }
        let body = &flow.body;
        if let Some(why) = self.cannot_send(now, devices, flow, &context)
            && (context.due || why != NotSent::DutyCycle)
        {
            return self.leave_unanswered(now, flow, why);
        }
        if let Some(len) = context.planned_len(&planned)
            && let Some(why) =
                self.no_room(now, devices, flow, &context, (len, planned.item.is_some()))
        {
            self.defer(now, body.accept.dev_eui, why, planned.item.is_some());
            let withheld = Withheld { why, len, may_have_sent_item: false };
            return self.respond_bare(now, devices, flow, &context, withheld);
        }
        if planned.is_empty() {
            let content = DownlinkContent {
                mac_commands: context.answers.bytes.clone(),
                item: None,
                f_pending: planned.f_pending,
                ack: body.accept.confirmed.then_some(body.accept.f_cnt),
                a_range: None,
            };
            let is_newest = self.owns_newest_range(&proposal, &context);
            if is_newest && self.compose(now, devices, flow, &context, &content) {
                return;
            }
        }
        self.propose_plan(flow, proposal, context.latest);
    }

    /// Responds to a retransmission of an uplink that the cluster has already accepted. The node
    /// resends its cached response byte for byte. If the response is no longer cached, or tells a
    /// time that has passed, the node builds a new downlink without a payload.
    pub(crate) fn respond_to_repeat(
        &mut self,
        now: Now,
        devices: &impl Devices,
        flow: &mut DataFlow,
    ) {
        let Some(context) = self.repeat_context(devices, flow) else { return self.done(now, flow) };
        if context.due && self.await_relay_f_cnt(devices, flow) {
            return;
        }
        flow.body.accepted_at = Some(now.instant);
        let body = &flow.body;
        let accept = &body.accept;
        let (dev_eui, f_cnt, name) = (accept.dev_eui, accept.f_cnt, FrameId::of(accept));
        let is_accepted = context.view.session.uplink.digest == Some(accept.digest);

        let repeat = self
            .downlinks
            .repeat(now.instant, dev_eui, accept.session_epoch, f_cnt, accept.digest)
            .filter(|repeat| !repeat.is_overtaken(context.session()))
            .filter(|repeat| !self.f_cnts.has_passed(dev_eui, repeat));
        let responded = match repeat {
            Some(RepeatAction::Resend(_)) => true,
            Some(RepeatAction::TooOften) => false,
            None => context.due,
        };
        let proposal = self.plan_of(&context, body, true);
        let content = bare(devices, &context, body);
        // Two gateways that send the same answer at the same moment drown each other out.
        let is_settled =
            !responded || matches!(&repeat, Some(RepeatAction::Resend(one)) if one.sent);
        match self.recent.check_repeat(flow, context.session()) {
            Some(late) if is_settled => return self.refuse(now, flow, late),
            Some(_) => {}
            None => {
                self.recent.note_repeat(flow);
                self.class_b_c.note_repeat(flow.opened_at, dev_eui, context.session());
            }
        }
        if context.view.profile.adr().is_some() && context.session().nb_trans > 1 {
            self.repeats.count(dev_eui, f_cnt);
        }
        self.decide(now, flow, FrameOutcome::Repeated { f_cnt, responded });
        self.log_repeat(now, name);
        if !responded {
            return self.done(now, flow);
        }
        // Check `is_accepted` too, because a frame can remain in this node's disk buffer after the
        // cluster has accepted it.
        if repeat.is_none() && !is_accepted && self.buffer.get(&name).is_some() {
            let request = self.draw_request();
            return self.respond_to_buffered(now, devices, flow, request, false);
        }
        if let Some(why) = self.cannot_send(now, devices, flow, &context) {
            return self.leave_unanswered(now, flow, why);
        }
        // The device takes a DeviceTimeAns for the end of its latest transmission.
        if let Some(RepeatAction::Resend(cached)) = repeat
            && !context.answers.tells_time
        {
            // A queue item is worth another retransmission of the uplink, unless a dwell time
            // leaves it only one window. MAC requests are not.
            let (len, has_item) = (cached.bytes.len(), cached.item_id.is_some());
            if has_item && context.windows.iter().all(|window| window.carries(len))
                || !context.due
                || len <= context.bare_len()
                || self.no_room(now, devices, flow, &context, (len, has_item)).is_none()
            {
                return self.resend(now, devices, flow, &context, (cached, &content));
            }
        }
        let is_newest = self.owns_newest_range(&proposal, &context);
        if !is_newest || !self.compose(now, devices, flow, &context, &content) {
            self.propose_plan(flow, proposal, context.latest);
        }
    }

    /// Sends the cached answer again. Only a planted bug looks at `content`.
    fn resend(
        &mut self,
        now: Now,
        devices: &impl Devices,
        flow: &mut DataFlow,
        context: &DownlinkContext<'_>,
        (cached, content): (CachedDownlink, &DownlinkContent),
    ) {
        let dev_eui = flow.key.dev_eui();
        let counter = FCntDown {
            epoch: cached.epoch,
            owner_epoch: cached.owner_epoch,
            kind: cached.kind,
            f_cnt_down: cached.f_cnt_down,
            item_id: cached.item_id,
            requeue_for: None,
            is_repeat: true,
            reported: cached.sent,
        };
        let mut bytes = cached.bytes;
        if planted_bugs::planted(Bug::RepeatRebuilt) {
            let session = context.view.session;
            let keys = devices.keys(dev_eui, session);
            let rebuilt = keys.and_then(|k| build(&k, session, cached.f_cnt_down, content).ok());
            bytes = rebuilt.unwrap_or(bytes);
        }
        self.send_data(now, devices, flow, context, (bytes, counter));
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
        self.handle_class_b_c_reply(now, devices, request, &reply);
        self.change_flow(self.flows.of_pending(Pending::Request(request)), |mac, flow| {
            if let Stage::Wrapping { request: asked, plan } = &flow.stage
                && *asked == request
            {
                let plan = plan.clone();
                mac.adopt_relay_f_cnt(flow, &plan, &reply);
                mac.resume_answer(now, devices, flow);
            } else if let AnyFlow::Data(flow) = flow
                && let Stage::Planning { request: asked, plan, .. } = &flow.stage
                && *asked == request
            {
                let next_f_cnt = plan.next_f_cnt;
                mac.follow_plan(now, devices, flow, next_f_cnt, reply);
            }
        });
    }

    /// * `next_f_cnt`: as the proposal had it.
    fn follow_plan(
        &mut self,
        now: Now,
        devices: &impl Devices,
        flow: &mut DataFlow,
        next_f_cnt: Option<u32>,
        reply: PlanReply,
    ) {
        let unsent = unsent_report(flow).and_then(|report| with_item(report, &reply));
        let PlanReply::Planned { requests, item, f_pending, range, a_range } = reply else {
            return self.done(now, flow);
        };
        if let Some(range) = range {
            let epoch = flow.body.accept.session_epoch;
            self.f_cnts.adopt(flow.key.dev_eui(), epoch, next_f_cnt, epoch, range);
        }
        let mac_commands = requests.into();
        self.planned(
            now,
            devices,
            flow,
            DownlinkContent { mac_commands, item, f_pending, ack: None, a_range },
        );
        // A transmission reports its item itself, also if it has ended at once.
        let has_begun = matches!(flow.stage, Stage::Sending)
            || flow.trace.answer.as_ref().is_some_and(|answer| answer.f_cnt_down.is_some());
        if let Some(report) = unsent.filter(|_| !has_begun) {
            self.report(now, report);
        }
    }

    /// Builds and sends a downlink with the contents that the replicated state machine chose.
    fn planned(
        &mut self,
        now: Now,
        devices: &impl Devices,
        flow: &mut DataFlow,
        mut content: DownlinkContent,
    ) {
        let Some(context) = self.downlink_context(devices, flow) else {
            return self.done(now, flow);
        };
        let body = &flow.body;
        if content.mac_commands.is_empty() && content.item.is_none() && !context.due {
            return self.done(now, flow);
        }
        if context.view.profile.is_relay() {
            content.mac_commands = with_root_wor_s_keys(&content.mac_commands, |dev_eui, epoch| {
                let keys = devices.keys(dev_eui, devices.session(dev_eui, epoch)?.session)?;
                Some(lorawan::derive_root_wor_s_key(&keys.nwk_s_enc))
            });
        }
        content.mac_commands.splice(..0, context.answers.bytes.iter().copied());
        content.ack = body.accept.confirmed.then_some(body.accept.f_cnt);
        if !self.compose(now, devices, flow, &context, &content) {
            self.leave_unanswered(now, flow, NotSent::for_lack_of_f_cnt(context.session()));
        }
    }

    /// Builds a downlink with the next unused frame counter, and sends it. Before sending, the node
    /// writes to disk that the frame counter has been used.
    ///
    /// * Returns false if this node has no reserved downlink frame counters left for the device.
    pub(crate) fn compose(
        &mut self,
        now: Now,
        devices: &impl Devices,
        flow: &mut DataFlow,
        context: &DownlinkContext<'_>,
        content: &DownlinkContent,
    ) -> bool {
        let body = &flow.body;
        let dev_eui = body.accept.dev_eui;
        let session = context.view.session;
        let Some(keys) = devices.keys(dev_eui, session) else {
            self.leave_unanswered(now, flow, NotSent::NoKey);
            return true;
        };
        let counter = self.take_f_cnt(dev_eui, session, content, Some(body.accept.f_cnt));
        let Some(counter) = counter else { return false };
        // FPending would call for an uplink at once, which finds no more air time.
        let is_short = body.withheld.is_some_and(|one| one.why == NotSent::DutyCycle);
        let content =
            &DownlinkContent { f_pending: content.f_pending && !is_short, ..content.clone() };
        let bytes = match build(&keys, session, counter.f_cnt_down, content) {
            Ok(bytes) => bytes,
            Err(error) => {
                self.leave_unanswered(now, flow, error.into());
                return true;
            }
        };
        self.cache_downlink(now, FrameId::of(&body.accept), &bytes, &counter);
        if session.nb_trans > 1 {
            self.repeats.note_answer(dev_eui, body.accept.f_cnt);
        }
        self.send_data(now, devices, flow, context, (bytes, counter));
        true
    }

    /// Sends a data downlink in one of the receive windows that follow the device's uplink.
    fn send_data(
        &mut self,
        now: Now,
        devices: &impl Devices,
        flow: &mut DataFlow,
        context: &DownlinkContext<'_>,
        (bytes, counter): (Bytes, FCntDown),
    ) {
        let outgoing = self.candidates(now, devices, flow, context, bytes.len());
        let outgoing = outgoing.map(|candidates| Outgoing {
            dev_eui: flow.key.dev_eui(),
            dev_addr: Some(context.view.session.dev_addr),
            bytes,
            counter: Some(counter),
            priority: context.priority(counter.item_id.is_some()),
            candidates,
            carrier: None,
        });
        self.send_response(now, devices, flow, outgoing);
    }

    /// Sends the response to an uplink. Processing of the uplink ends when one gateway accepts the
    /// downlink or all gateways have rejected it.
    ///
    /// * `outgoing`: the downlink to send, or the reason why no downlink can be sent.
    pub(crate) fn send_response(
        &mut self,
        now: Now,
        devices: &impl Devices,
        flow: &mut Flow,
        outgoing: Result<Outgoing, NotSent>,
    ) {
        let outgoing = match outgoing.and_then(|frame| self.wrap(devices, flow, frame)) {
            Ok(outgoing) => outgoing,
            Err(why) => return self.leave_unanswered(now, flow, why),
        };
        let latest = outgoing.latest();
        let has_item = outgoing.counter.is_some_and(|counter| counter.item_id.is_some());
        let id = match self.send(now, outgoing) {
            Progress::Underway(id) => id,
            Progress::Ended(answer) => return self.conclude(now, flow, answer, has_item),
        };
        flow.pending.push(Pending::Sending(id));
        flow.stage = Stage::Sending;
        flow.deadline = latest.max(now.instant) + SEND_TIMEOUT;
    }

    /// Marks an uplink as fully processed after the node has either sent its response or given up
    /// on sending it.
    ///
    /// * Returns `answer` if no stored frame waits for this transmission.
    pub(crate) fn response_ended(
        &mut self,
        now: Now,
        id: TransmissionId,
        answer: AnswerTrace,
        has_item: bool,
    ) -> Option<AnswerTrace> {
        let mut answer = Some(answer);
        self.change_flow(self.flows.of_pending(Pending::Sending(id)), |mac, flow| {
            answer.take().map(|answer| mac.conclude(now, flow, answer, has_item))
        });
        answer
    }

    /// Ends the flow, unless its answer has failed and a bare one can still follow.
    fn conclude(&mut self, now: Now, flow: &mut Flow, answer: AnswerTrace, has_item: bool) {
        let withheld = Withheld::of(&answer, has_item);
        flow.trace.answer = Some(answer);
        match flow.body.data_mut().filter(|body| withheld.is_some() && body.withheld.is_none()) {
            Some(body) => {
                body.withheld = withheld;
                (flow.stage, flow.deadline) = (Stage::Waiting, now.instant);
            }
            None => self.end_answered(now, flow),
        }
    }

    /// Marks a frame as fully handled. The node briefly remembers the frame in order to recognise
    /// duplicates that arrive late.
    pub(crate) fn done(&mut self, now: Now, flow: &mut Flow) {
        let accepted_at = flow.body.data().and_then(|body| body.accepted_at);
        flow.stage = Stage::Done { is_unanswered: flow.trace.has_failed_answer() };
        self.emit_trace(flow);
        let end = (accepted_at.unwrap_or(now.instant) + COPY_WINDOW).max(now.instant);
        // Many frames are forgotten in one wake-up.
        flow.deadline = end.round_up(Duration::from_millis(100));
    }

    /// Caches the downlink that responds to a data uplink. If the device retransmits the uplink,
    /// the node resends the cached bytes.
    fn cache_downlink(&mut self, now: Now, uplink: FrameId, bytes: &Bytes, counter: &FCntDown) {
        let FrameId { dev_eui, session_epoch: epoch, f_cnt, digest } = uplink;
        let FCntDown { owner_epoch, kind, f_cnt_down, item_id, .. } = *counter;
        let answer = CachedDownlink {
            kind,
            epoch,
            owner_epoch,
            f_cnt,
            digest,
            bytes: bytes.clone(),
            f_cnt_down,
            item_id,
            sent: false,
            repeats_left: REPEATS_MAX,
        };
        if self.downlinks.has_sent_item(dev_eui, epoch, f_cnt) {
            let text = "the device has missed a queue item that a gateway had sent: it has \
                repeated its uplink, and the answer with the item could not be repeated";
            self.log(now, dev_eui, LogLevel::Warning, LogCode::DownlinkGateway, text.to_owned());
        }
        self.downlinks.insert(now.instant, dev_eui, answer);
    }

    /// Returns true if this node owns the newest reserved range of downlink frame counters for the
    /// device. The result is based on this node's copy of the replicated state. Counters reserved
    /// earlier are lower, so a device rejects them after it has received a counter that was
    /// reserved later.
    pub(crate) fn owns_newest_range(
        &self,
        proposal: &PlanDownlink,
        context: &DownlinkContext<'_>,
    ) -> bool {
        let owned = self.f_cnts.owner_epoch(proposal.dev_eui, proposal.session_epoch);
        owned >= Some(context.view.session.n_f_cnt_down.owner_epoch)
            || planted_bugs::planted(Bug::OldRangeKept)
    }

    pub(super) fn propose_plan(&mut self, flow: &mut Flow, plan: PlanDownlink, latest: Instant) {
        let until = latest.saturating_sub(RESPONSE_MARGIN);
        let request = self.draw_request();
        flow.pending.push(Pending::Request(request));
        self.effects.push_back(Effect::Plan { request, plan: plan.clone() });
        flow.stage = Stage::Planning { request, plan, has_failed: false, until };
        flow.deadline = until;
    }

    /// Gathers the data needed to respond to an uplink, including the receive windows and the
    /// answers to the device's MAC commands. Returns `None` if the uplink's session no longer
    /// exists.
    pub(crate) fn downlink_context<'a>(
        &self,
        devices: &'a impl Devices,
        flow: &DataFlow,
    ) -> Option<DownlinkContext<'a>> {
        let body = &flow.body;
        let accept = &body.accept;
        if planted_bugs::planted(Bug::SilentWithoutMember) && devices.misses_member() {
            return None;
        }
        if planted_bugs::planted(Bug::DeafAfterHeal)
            && let Some(since) = self.buffer.quorum_since
            && let Some(at) = self.last_uplinks.heard_at(accept.dev_eui, accept.session_epoch)
            && at < flow.received_wall.saturating_sub(flow.opened_at.since(since))
        {
            return None;
        }
        let view = devices.session(accept.dev_eui, accept.session_epoch)?;
        let region = view.profile.region_table().ok()?;
        // A queue item is not risked on a guess.
        let guess = with_requested_windows(view.session).filter(|_| {
            view.session.item_for != Some(accept.f_cnt)
                && (holds_items_back(view.session) || devices.queue(accept.dev_eui).is_empty())
        });
        let moved = self.last_uplinks.with_sticky_answers(&view, accept.f_cnt).or(guess);
        let listener = (moved.as_ref().unwrap_or(view.session), view.profile);
        let mut windows = windows_through_relay(devices, flow, accept.dr)
            .unwrap_or_else(|| data_windows(region, listener, accept.frequency_hz, accept.dr));
        if body.leaves_rx1 && windows.len() > 1 {
            windows.remove(0);
        }
        // A bare answer must not drown out the item.
        if let Some(withheld) = body.withheld.filter(|one| one.may_have_sent_item) {
            windows.retain(|window| !window.carries(withheld.len));
        }
        let end = end_of_uplink(&flow.copies, flow.received_wall);
        let answers =
            answers(view.session, &accept.mac_commands, &flow.copies, accept.modulation, end);
        let due =
            accept.confirmed || accept.adr_ack_req || answers.sticky || !answers.bytes.is_empty();
        let latest = latest(&flow.copies, &windows, self.config.gateway_delay);
        let goes_in_class_c = |item: &QueueItem<'_>| {
            item.state == ItemState::Queued
                && item.confirmed
                && can_follow_windows(&view, item.data.len())
        };
        let items_wait = devices.awaits_local_queue(view.dev_eui)
            || body.may_be_answered
            || accept.late
            || body.follows_pause
                && devices.queue(view.dev_eui).first().is_some_and(goes_in_class_c);
        Some(DownlinkContext { view, windows, answers, due, latest, items_wait })
    }

    /// Gathers the data needed to respond to a retransmitted uplink. Returns `None` if the device
    /// has already sent a newer uplink. After sending a newer uplink, the device no longer listens
    /// for a response to the older uplink. Responding to an outdated uplink could also make the
    /// device lose a downlink. For example, the unneeded response might use frame counter 8 and
    /// overtake a downlink with counter 7. The device would then reject downlink 7, because it has
    /// already seen a higher counter.
    fn repeat_context<'a>(
        &self,
        devices: &'a impl Devices,
        flow: &DataFlow,
    ) -> Option<DownlinkContext<'a>> {
        let body = &flow.body;
        let context = self.downlink_context(devices, flow)?;
        let is_last = context.view.session.uplink.digest == Some(body.accept.digest);
        let name = FrameId::of(&body.accept);
        let is_buffered = self.buffer.get(&name).is_some() && self.buffer.is_newest(&name);
        (is_last || is_buffered).then_some(context)
    }

    pub(crate) fn plan_of(
        &self,
        context: &DownlinkContext<'_>,
        body: &DataBody,
        f_cnt_only: bool,
    ) -> PlanDownlink {
        let accept = &body.accept;
        let answers_len = context.answers.bytes.len().min(ANSWERS_LEN_MAX);
        PlanDownlink {
            dev_eui: accept.dev_eui,
            session_epoch: accept.session_epoch,
            owner: self.config.owner,
            next_f_cnt: self.f_cnts.next(accept.dev_eui, accept.session_epoch),
            next_a_f_cnt: self.a_f_cnts.next(accept.dev_eui, accept.session_epoch),
            max_payload: context.windows.iter().map(|w| w.payload_max).max().unwrap_or(0),
            answers_len: u8::try_from(answers_len).unwrap_or(u8::MAX),
            uplink_f_cnt: accept.f_cnt,
            f_cnt_only: f_cnt_only || context.items_wait || self.local.has(accept.dev_eui),
            class_b_c: false,
            for_relay: false,
        }
    }
}

/// Predicts the reply to a `PlanDownlink` proposal, using this node's copy of the replicated state.
pub(crate) fn expected_plan(
    now: Now,
    devices: &impl Devices,
    context: &DownlinkContext<'_>,
    proposal: &PlanDownlink,
) -> Plan {
    let SessionView { session, profile, .. } = context.view;
    plan(session, profile, &devices.queue(proposal.dev_eui), proposal, now.wall)
}

/// Returns the contents of a minimal downlink: just the flags and the answers to the device's MAC
/// commands. A downlink that contains only flags and MAC answers can be sent without waiting for a
/// Raft commit.
pub(crate) fn bare(
    devices: &impl Devices,
    context: &DownlinkContext<'_>,
    body: &DataBody,
) -> DownlinkContent {
    let queue = devices.queue(body.accept.dev_eui);
    let next = queue.iter().find(|item| item.state == ItemState::Queued);
    DownlinkContent {
        mac_commands: context.answers.bytes.clone(),
        item: None,
        f_pending: next.is_some_and(|item| item.too_long_since.is_none()),
        ack: body.accept.confirmed.then_some(body.accept.f_cnt),
        a_range: None,
    }
}
