//! Records what happens in a run, and passes each observation to the checkers.
//!
//! All parts of the simulator use the same [`Record`], which also writes the run's trace. Recording
//! an event normally has no effect on the simulation. However, a scenario can use a recorded event
//! as the trigger for a fault. For example, the simulator can cut the power right after a node
//! acknowledges an uplink. To inject a fault at such a moment, the simulator waits for the event
//! with [`Record::next_promise`].

mod clusters;
pub(super) mod counts;
mod devices;
mod painter;
mod pushed;
mod tokens;
mod violations;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use api::wire::Metric;
use bytes::Bytes;
use lorawan::{DevEui, DevNonce, FCntKind, GatewayEui, JoinEui};
use openraft_rt::OneshotSender as _;
use scenario::{FaultKind, Promise, Scenario};

use self::{counts::Counts, painter::Painter};
use super::checks::api_calls::ApiCalls;
use super::observers::decoder::{Decoder, FrameContent};
use super::observers::raft_log::LogCopies;
use super::report::Report;
use crate::clocks::virtual_now;
use crate::invariants::{
    self, AFTER_DISASTER, Cases, Exemption, Invariant, MembershipView, Rule, Secrets, Tampering,
    Violation,
};
use crate::linearizability::CallEvent;
use crate::marks::{Mark, Marks};
use crate::measures::{Measures, Meter};
use crate::net::Sent;
use crate::oracle::{CallOutcome, Event, Fact, Observation, Reading};
use crate::picture::Picture;
use crate::runtime::{OnceRx, OnceTx, locked, once};
use crate::trace::Trace;

struct Inner {
    trace: Trace,
    /// Minimum severity of the node log lines that are copied to the trace.
    log_level: Option<tracing::Level>,
    invariants: Vec<Box<dyn Invariant + Send>>,
    violations: violations::Violations,
    /// The cases of the checks that are not among `invariants`.
    cases: Cases,
    tokens: BTreeMap<GatewayEui, String>,
    unmet: Vec<String>,
    counts: Counts,
    faults: BTreeMap<FaultKind, u64>,
    marks: Marks,
    meter: Meter,
    /// Whether a majority of the disks has lost data.
    is_ruined: bool,
    deliveries: u64,
    decoder: Decoder,
    joined: BTreeSet<DevEui>,
    /// The payloads that devices have taken.
    arrived: BTreeSet<Bytes>,
    logs: LogCopies,
    /// The nodes whose disks have lost data during the run, each with whether it lost all of it.
    disks_lost: BTreeMap<String, bool>,
    secrets: Secrets,
    delivered: BTreeMap<String, BTreeSet<String>>,
    join_requests: BTreeMap<(DevEui, JoinEui), BTreeSet<DevNonce>>,
    local_joins: invariants::LocalJoins,
    /// The local queues with MQTT messages, by their node and the key of their record.
    kept_messages: BTreeSet<(String, Bytes)>,
    awaited: pushed::Awaited,
    clusters: Vec<[u8; 16]>,
    bootstraps: u32,
    membership: MembershipView,
    built: BTreeMap<Reading, u64>,
    promises: Vec<(Promise, OnceTx<()>)>,
    painter: Option<Painter>,
    api_calls: ApiCalls,
    tampering: Tampering,
    last: Duration,
}

impl Inner {
    fn line(&mut self, at: Duration, lane: &str, text: &str) {
        self.last = at;
        // Write errors are ignored, so that the run continues even if the program reading the trace
        // has exited.
        let _ = self.trace.event(at, lane, text);
    }

    fn note(&mut self, at: Duration, lane: &str, text: &str) {
        self.line(at, lane, text);
        if let Some(painter) = &mut self.painter {
            painter.note(at, lane, text);
        }
    }

    /// Passes an event to the invariant checkers, and writes `text` to the trace.
    fn traced_fact(&mut self, at: Duration, lane: &str, text: &str, fact: Fact) {
        self.line(at, lane, text);
        if let Some(painter) = &mut self.painter {
            painter.fact(at, lane, text, &fact);
        }
        self.fact(at, fact);
    }

    fn fact(&mut self, at: Duration, fact: Fact) {
        self.local_joins.observe(&fact);
        if let Fact::JoinRequestSent { join_eui, dev_eui, dev_nonce, rejoin: None } = &fact {
            self.join_requests.entry((*dev_eui, *join_eui)).or_default().insert(*dev_nonce);
        }
        if let Fact::Fault { kind, begins: true, .. } = &fact {
            *self.faults.entry(*kind).or_default() += 1;
        }
        if let Fact::DiskLost { .. } = &fact {
            self.ruin();
        }
        self.promised(&fact);
        self.membership.observe(&fact);
        let seen = Observation { at, fact };
        self.tampering.observe(&seen);
        self.marks.observe(&seen);
        self.meter.observe(&seen);
        let found: Vec<Violation> =
            self.invariants.iter_mut().flat_map(|invariant| invariant.observe(&seen)).collect();
        for violation in found {
            self.violate(violation);
        }
    }

    /// Ends the checkers whose promises need a majority of the disks.
    fn ruin(&mut self) {
        self.is_ruined = true;
        let ended = self.invariants.extract_if(.., |one| !AFTER_DISASTER.contains(&one.name()));
        ended.for_each(|one| self.cases.add(one.cases()));
    }

    /// Triggers the faults that are waiting for this kind of event to happen.
    #[expect(clippy::wildcard_enum_match_arm, reason = "few facts are promises")]
    fn promised(&mut self, fact: &Fact) {
        let promise = match fact {
            Fact::Delivered { .. } => Promise::Delivery,
            Fact::DownlinkSent { acknowledges: Some(_), .. } => Promise::Ack,
            Fact::DownlinkSent { .. } | Fact::MulticastSent(..) => Promise::Downlink,
            Fact::JoinAcceptSent { .. } => Promise::JoinAccept,
            Fact::Queued { outcome: CallOutcome::Done, .. } => Promise::Answer,
            _ => return,
        };
        let (due, waiting): (Vec<_>, Vec<_>) =
            self.promises.drain(..).partition(|(awaited, _)| *awaited == promise);
        self.promises = waiting;
        for (_, waits) in due {
            // A send error only means that the receiving task has stopped waiting, so ignore it.
            let _ = waits.send(());
        }
    }

    fn look(&mut self, at: Duration, whose: &str, channel: &str, bytes: &[u8]) {
        self.cases.judge(Rule::Secrets);
        for violation in self.secrets.look(at, whose, channel, bytes) {
            self.violate(violation);
        }
    }

    fn violate(&mut self, violation: Violation) {
        if self.is_ruined && !AFTER_DISASTER.contains(&violation.invariant) {
            return;
        }
        self.line(violation.at, "world", &violation.to_string());
        if let Some(painter) = &mut self.painter {
            painter.violation(&violation);
        }
        self.violations.add(violation);
    }
}

/// Records what happens in a run. Clones of a `Record` share the same underlying data.
#[derive(Clone)]
pub struct Record(Arc<Mutex<Inner>>);

impl std::fmt::Debug for Record {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Record").field("counts", &self.counts()).finish_non_exhaustive()
    }
}

impl Record {
    /// Creates an empty `Record` that writes its output to `trace`.
    pub fn new(trace: Trace) -> Self {
        Self(Arc::new(Mutex::new(Inner {
            trace,
            log_level: None,
            invariants: invariants::all(),
            violations: violations::Violations::default(),
            cases: Cases::default(),
            tokens: BTreeMap::new(),
            unmet: Vec::new(),
            counts: Counts::default(),
            faults: BTreeMap::new(),
            marks: Marks::default(),
            meter: Meter::default(),
            is_ruined: false,
            deliveries: 0,
            decoder: Decoder::default(),
            joined: BTreeSet::new(),
            arrived: BTreeSet::new(),
            logs: LogCopies::default(),
            disks_lost: BTreeMap::new(),
            secrets: Secrets::default(),
            delivered: BTreeMap::new(),
            join_requests: BTreeMap::new(),
            local_joins: invariants::LocalJoins::default(),
            kept_messages: BTreeSet::new(),
            awaited: pushed::Awaited::new(),
            clusters: Vec::new(),
            bootstraps: 0,
            membership: MembershipView::default(),
            built: BTreeMap::new(),
            promises: Vec::new(),
            painter: None,
            api_calls: ApiCalls::default(),
            tampering: Tampering::default(),
            last: Duration::ZERO,
        })))
    }

    /// Enables copying the nodes' log lines to the trace. Only lines at least as severe as `level`
    /// are copied.
    pub fn trace_logs(&self, level: tracing::Level) {
        locked(&self.0).log_level = Some(level);
    }

    /// Copies a node's log line to the trace, if the line is severe enough.
    pub(crate) fn log_line(&self, level: tracing::Level, line: impl FnOnce() -> String) {
        let mut inner = locked(&self.0);
        if inner.log_level.is_some_and(|least| level <= least) {
            inner.note(virtual_now(), "words", &line());
        }
    }

    /// Enables building the timeline diagram for the HTML report.
    pub fn draw(&self) {
        locked(&self.0).painter = Some(Painter::new());
    }

    /// Returns the timeline diagram for the HTML report, or `None` if [`Self::draw`] was not
    /// called.
    ///
    /// * `replay`: the command line that reproduces the run.
    pub fn picture(&self, scenario: &Scenario, report: &Report, replay: &str) -> Option<Picture> {
        let painter = locked(&self.0).painter.take()?;
        Some(painter.finish(scenario, report, replay))
    }

    /// Records that the setup is complete and that the devices start sending.
    pub fn begins(&self) {
        let at = virtual_now();
        let mut inner = locked(&self.0);
        inner.note(at, "world", "the workload begins");
        if let Some(painter) = &mut inner.painter {
            painter.begins(at);
        }
    }

    /// Writes a line to the trace.
    pub fn note(&self, lane: &str, text: &str) {
        locked(&self.0).note(virtual_now(), lane, text);
    }

    /// Passes an event to the invariant checkers, and writes `text` to the trace.
    pub fn fact(&self, lane: &str, text: &str, fact: Fact) {
        let at = virtual_now();
        locked(&self.0).traced_fact(at, lane, text, fact);
    }

    /// Passes an event to the invariant checkers without printing it.
    pub fn observe(&self, fact: Fact) {
        let at = virtual_now();
        locked(&self.0).fact(at, fact);
    }

    /// Passes an event to the invariant checkers. The caller has already written the event to the
    /// trace.
    pub fn state(&self, fact: Fact) {
        let at = virtual_now();
        locked(&self.0).fact(at, fact);
    }

    /// Returns the reason why the run cannot end yet, or `None` if no invariant checker is waiting
    /// for anything.
    pub fn waiting(&self, core: &[String]) -> Option<String> {
        locked(&self.0).invariants.iter().find_map(|invariant| invariant.waiting(core))
    }

    /// Counts a case that a check outside the list of invariants has judged.
    pub fn judged(&self, rule: Rule) {
        self.count_case(rule, None);
    }

    /// Counts one case of such a rule as judged or excused.
    pub fn count_case(&self, rule: Rule, exemption: Option<Exemption>) {
        locked(&self.0).cases.count(rule, exemption, 1);
    }

    /// Adds a violation to the report of the run.
    pub fn violate(&self, invariant: &'static str, text: String) {
        let at = virtual_now();
        locked(&self.0).violate(Violation { invariant, at, text });
    }

    /// Adds a violation to the report after the run has ended.
    pub fn violate_at_end(&self, invariant: &'static str, text: String) {
        let mut inner = locked(&self.0);
        let at = inner.last;
        inner.violate(Violation { invariant, at, text });
    }

    /// Adds an unmet expectation to the report of the run.
    pub fn unmet(&self, text: String) {
        let at = virtual_now();
        let mut inner = locked(&self.0);
        inner.note(at, "world", &format!("unmet: {text}"));
        inner.unmet.push(text);
    }

    /// Returns a receiver that is notified the next time a node does something of the given kind,
    /// such as acknowledging an uplink or sending a join-accept.
    pub fn next_promise(&self, promise: Promise) -> OnceRx<()> {
        let (sender, receiver) = once();
        locked(&self.0).promises.push((promise, sender));
        receiver
    }

    /// Registers the IP address and the EUI of a simulated gateway.
    pub fn introduce_gateway(&self, address: IpAddr, gateway: GatewayEui) {
        locked(&self.0).decoder.introduce_gateway(address, gateway);
    }

    /// Returns whether a device is allowed to reset its uplink frame counter without joining again.
    pub fn may_reset(&self, dev_eui: DevEui) -> bool {
        locked(&self.0).decoder.may_reset(dev_eui)
    }

    /// Counts the first transmission of an uplink. Retransmissions are not counted. After a frame
    /// counter reset, a device might build a new uplink that is identical to an earlier one. An
    /// identical uplink after a counter reset is not a retransmission, so it is counted.
    pub fn count_built(&self, reading: &Reading) {
        *locked(&self.0).built.entry(reading.clone()).or_default() += 1;
    }

    /// Returns how many times the device has built an uplink with this frame counter and payload. A
    /// device can build the same uplink twice, because it reuses frame counters after a reset.
    pub fn times_built(&self, reading: &Reading) -> u64 {
        locked(&self.0).built.get(reading).copied().unwrap_or(0)
    }

    /// Returns the next unused downlink frame counter of an ABP device.
    pub fn next_down(&self, dev_eui: DevEui, counter: FCntKind) -> u32 {
        locked(&self.0).decoder.next_down(dev_eui, counter)
    }

    /// Records a datagram that the simulated attacker sends while impersonating a gateway.
    pub fn forged(&self, datagram: &[u8]) {
        let at = virtual_now();
        locked(&self.0).decoder.forged(at, datagram);
    }

    /// Records that a gateway has received a frame from a device.
    ///
    /// * `by`: the IP address of the gateway.
    /// * `tmst`: the gateway's microsecond counter at the end of the frame.
    /// * `live`: whether the cluster can send a downlink through this gateway.
    pub fn heard(
        &self,
        (lane, frame): (&str, &str),
        by: IpAddr,
        carried: &Arc<FrameContent>,
        tmst: u32,
        live: bool,
    ) {
        let (at, mut inner) = (virtual_now(), locked(&self.0));
        let Some(gateway) = inner.decoder.gateway_at(by) else { return };
        inner.decoder.heard(at, by, tmst, carried);
        let cut_off = if live { "" } else { ", cut off" };
        inner.note(at, lane, &format!("hears {frame} at {tmst}{cut_off}"));
        let (device, reading, wants_answer) = match carried.as_ref() {
            FrameContent::Join { dev_eui, .. } => (*dev_eui, None, true),
            FrameContent::Data { reading, confirmed } => {
                (reading.device, Some(reading.clone()), *confirmed)
            }
        };
        let fact = Fact::GatewayReceived { gateway, tmst, device, reading, wants_answer, live };
        inner.fact(at, fact);
    }

    /// Registers a secret, which nodes must never send or store unencrypted (invariant S14).
    pub fn guard(&self, name: &str, secret: &[u8]) {
        locked(&self.0).secrets.guard(name, secret);
    }

    /// Checks that data from a node contains no unencrypted secret. `channel` names where the node
    /// wrote the data, for example "disk".
    pub fn look(&self, whose: &str, channel: &str, bytes: &[u8]) {
        let at = virtual_now();
        locked(&self.0).look(at, whose, channel, bytes);
    }

    /// Checks data for unencrypted secrets. Unlike [`Self::look`], this method does not read the
    /// simulated clock, so it also works when that clock is unavailable.
    pub fn scan_untimed(&self, whose: &str, channel: &str, bytes: &[u8]) {
        let mut inner = locked(&self.0);
        let at = inner.last;
        inner.look(at, whose, channel, bytes);
    }

    /// Records and checks a datagram that a node has sent, or what a gateway makes of a message.
    ///
    /// * `written_at`: see [`crate::oracle::Transmission::written_at`].
    pub fn datagram(&self, lane: &str, sent: &Sent<'_>, written_at: Option<Duration>) {
        let mut inner = locked(&self.0);
        inner.trace.absorb(sent.at, lane, sent.payload);
        inner.last = sent.at;
        inner.look(sent.at, lane, "datagram", sent.payload);
        inner.acknowledged(sent);
        let decoded = inner.decoder.datagram(lane, sent.to.ip(), sent.payload);
        let unwrapped = inner.decoder.take_unwrapped();
        for key in inner.decoder.take_new_keys() {
            inner.secrets.guard("a session key", key.expose());
        }
        let exemption = inner.tampering.at(sent.at);
        let applies = !matches!(decoded, Ok(None)) && inner.cases.applies(Rule::Witness, exemption);
        match decoded {
            Ok(None) => {}
            // The checkers of the radio keep the last frame of a request, which is the relay's.
            Ok(Some(outer)) => {
                for (text, mut fact) in unwrapped.into_iter().chain([outer]) {
                    if let Fact::DownlinkSent { how, .. }
                    | Fact::JoinAcceptSent { how, .. }
                    | Fact::MulticastSent(how, _) = &mut fact
                    {
                        how.written_at = written_at;
                    }
                    inner.traced_fact(sent.at, lane, &text, fact);
                }
            }
            Err(text) if !applies => inner.note(sent.at, lane, &text),
            Err(text) => {
                inner.violate(Violation { invariant: "witness", at: sent.at, text });
            }
        }
    }

    /// Records that an API call has started or returned, and checks the response if there is one.
    pub fn called(&self, event: CallEvent) {
        let at = virtual_now();
        let mut inner = locked(&self.0);
        if let CallEvent::Called { client, key, request: question, .. } = &event {
            inner.note(at, client, &format!("asks {key}: {question:?}"));
        }
        if let CallEvent::Returned { response: answer, .. } = &event {
            inner.counts.calls += u32::from(answer.is_some());
            if answer.is_none() {
                inner.marks.hit(Mark::UnknownOutcome);
            } else {
                inner.cases.judge(Rule::Calls);
            }
        }
        for text in inner.api_calls.observe(event) {
            inner.violate(Violation { invariant: "S9", at, text });
        }
    }

    /// Checks that the recorded history of API calls is linearizable (invariant S9).
    pub fn judge_histories(&self) {
        let at = virtual_now();
        let mut inner = locked(&self.0);
        if inner.is_ruined {
            return;
        }
        let (wrong, undecided) = inner.api_calls.judge();
        for text in wrong {
            inner.violate(Violation { invariant: "S9", at, text });
        }
        for text in undecided {
            // The linearizability search hit its limits, so the history is not known to be correct.
            let text = format!("S9: {text}");
            inner.note(at, "world", &format!("unmet: {text}"));
            inner.unmet.push(text);
        }
    }

    /// Counts a device as joined. Each device is counted only once.
    pub fn joined(&self, dev_eui: DevEui) {
        let mut inner = locked(&self.0);
        if inner.joined.insert(dev_eui) {
            inner.counts.joined += 1;
        }
    }

    /// Records a downlink that the simulated operator or an MQTT client is about to queue. Each
    /// downlink has a unique payload.
    pub fn queues(&self, device: DevEui, payload: &Bytes, confirmed: bool) {
        locked(&self.0).counts.queued += 1;
        self.observe(Fact::EnqueueRequested { device, payload: payload.clone(), confirmed });
    }

    /// Records that a device has received a downlink from an application.
    pub fn arrived(&self, lane: &str, text: &str, device: DevEui, payload: Bytes) {
        let at = virtual_now();
        let mut inner = locked(&self.0);
        inner.counts.downlinks += 1;
        inner.arrived.insert(payload.clone());
        inner.traced_fact(at, lane, text, Fact::Arrived { device, payload });
    }

    pub(crate) fn has_arrived(&self, payload: &Bytes) -> bool {
        locked(&self.0).arrived.contains(payload)
    }

    /// Records that a node's disk has lost some data, or all data if `wiped` is true. Returns all
    /// nodes whose disks have lost data so far.
    pub(crate) fn lose_disk(&self, node: &str, wiped: bool) -> BTreeMap<String, bool> {
        let mut inner = locked(&self.0);
        if wiped {
            inner.logs.lose(node);
        }
        inner.disks_lost.insert(node.to_owned(), wiped);
        inner.disks_lost.clone()
    }

    /// Calls the closure `look` with the simulator's copies of the nodes' Raft logs. The closure
    /// must not call any method of this `Record`, because the `Record` is locked while the closure
    /// runs.
    pub(crate) fn logs<T>(&self, look: impl FnOnce(&mut LogCopies) -> T) -> T {
        look(&mut locked(&self.0).logs)
    }

    /// Returns the name and the final summary of each checker that provides a summary.
    pub fn summaries(&self) -> Vec<(&'static str, String)> {
        let inner = locked(&self.0);
        let words = |one: &(dyn Invariant + Send)| Some((one.name(), one.closing()?));
        let scanner = ("S14", inner.secrets.closing());
        inner.invariants.iter().filter_map(|one| words(one.as_ref())).chain([scanner]).collect()
    }

    /// Records that an MQTT client has received an uplink event.
    pub fn delivered(&self, client: &str, event: Event) {
        let text = format!("up {} of {}", event.reading.f_cnt, event.reading.device);
        {
            let mut inner = locked(&self.0);
            let fresh =
                inner.delivered.entry(client.to_owned()).or_default().insert(event.id.clone());
            inner.counts.delivered += u32::from(fresh);
        }
        self.fact(client, &text, Fact::Delivered { client: client.to_owned(), event });
    }

    /// Returns the events in `log` that an MQTT client has not received.
    pub fn missing(&self, client: &str, log: &[Event]) -> Vec<Event> {
        let inner = locked(&self.0);
        let got = inner.delivered.get(client);
        let missing = |event: &&Event| got.is_none_or(|got| !got.contains(&event.id));
        log.iter().filter(missing).cloned().collect()
    }

    /// Updates the run's statistics with the closure `change`.
    pub fn count(&self, change: impl FnOnce(&mut Counts)) {
        change(&mut locked(&self.0).counts);
    }

    /// Returns the run's statistics so far.
    pub fn counts(&self) -> Counts {
        locked(&self.0).counts
    }

    /// Returns how many faults have begun.
    pub fn faults_begun(&self) -> u64 {
        locked(&self.0).faults.values().sum()
    }

    /// Returns what the faults have cost so far.
    pub fn measures(&self) -> Measures {
        locked(&self.0).meter.measures().clone()
    }

    /// Flushes the trace to its output.
    pub fn flush(&self) {
        locked(&self.0).trace.flush();
    }

    /// Returns what is wrong with the lanes that the trace was asked to print, if anything.
    pub fn check_lanes(&self) -> Result<(), String> {
        locked(&self.0).trace.check_lanes()
    }

    /// Returns the result of the run.
    pub fn report(&self, title: &str, seed: u64) -> Report {
        let inner = locked(&self.0);
        let violations = inner.violations.listed.iter();
        let mut cases = inner.cases.clone();
        inner.invariants.iter().for_each(|one| cases.add(one.cases()));
        Report {
            title: title.to_owned(),
            seed,
            violations: violations.map(|v| (v.invariant.to_owned(), v.to_string())).collect(),
            unmet: inner.unmet.clone(),
            unreached: Vec::new(),
            counts: inner.counts,
            measures: inner.meter.measures().clone(),
            cases,
            faults: inner.faults.iter().map(|(kind, n)| (kind.to_string(), *n)).collect(),
            marks: inner.marks.counts().iter().map(|(m, n)| (m.name().to_owned(), *n)).collect(),
            deliveries: inner.deliveries,
            simulated_s: inner.last.as_secs_f64(),
            events: inner.trace.events(),
            digest: inner.trace.digest(),
        }
    }

    /// Records that the run has reached a coverage mark, that is, a rare situation worth testing.
    pub fn hit(&self, mark: Mark) {
        locked(&self.0).marks.hit(mark);
    }

    /// Reads a node's metrics to find out which rare situations have occurred in the run.
    pub fn metrics(&self, boot: &str, metrics: &[Metric]) {
        locked(&self.0).marks.metrics(boot, metrics);
    }

    /// Returns how often this run has reached a given rare situation (`mark`).
    pub fn marked(&self, mark: Mark) -> u64 {
        locked(&self.0).marks.counts().get(&mark).copied().unwrap_or(0)
    }

    /// Records how many messages the simulated network has delivered.
    pub fn delivered_by_network(&self, messages: u64) {
        locked(&self.0).deliveries = messages;
    }
}
