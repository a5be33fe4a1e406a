//! Builds the timeline diagram of a run for the HTML report. The diagram shows frames as arrows,
//! faults as shaded areas, and all other events as symbols.
//!
//! Building the diagram does not affect the run. The diagram shows each uplink as one arrow from
//! the device to each receiving gateway. An uplink's arrows in the diagram change colour when the
//! uplink appears in the event log.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use lorawan::{DevEui, GatewayEui, TxStatus};
use scenario::{FaultKind, Scenario};

use crate::invariants::Violation;
use crate::marks::Mark;
use crate::oracle::{
    CallOutcome, Fact, FrameStep, Judgement, PullRespId, Reading, Transmission, UplinkId,
};
use crate::picture::{
    Arrow, ArrowId, EventKind, Header, LaneId, LaneKind, Outcome, Picture, PictureBuilder, SpanId,
    SpanKind, Verdict,
};
use crate::world::report::Report;

/// Maximum number of pending uplinks that are tracked for the timeline diagram. The diagram draws
/// an uplink as arrows, which change colour when the cluster accepts the uplink. Uplinks beyond
/// this limit are no longer tracked, so the diagram never shows them as accepted.
const OPEN_MAX: usize = 20_000;

/// Builds the timeline diagram of one run for the HTML report.
#[derive(Debug)]
pub(crate) struct Painter {
    builder: PictureBuilder,
    devices: BTreeMap<DevEui, LaneId>,
    gateways: BTreeMap<GatewayEui, LaneId>,
    /// The time at which each uplink was last sent.
    sent: BTreeMap<Reading, Duration>,
    /// The arrows that represent each pending uplink in the timeline diagram. An uplink is drawn as
    /// one arrow from the device to each receiving gateway.
    heard: BTreeMap<UplinkId, Vec<ArrowId>>,
    /// The uplinks that a node has buffered on its disk, and that the cluster has not accepted yet.
    buffered: BTreeSet<UplinkId>,
    accepted: BTreeMap<Reading, Duration>,
    /// The diagram's arrows for downlinks sent from a node to a gateway.
    handed: BTreeMap<PullRespId, ArrowId>,
    /// The node to which each MQTT client is connected.
    nodes: BTreeMap<LaneId, LaneId>,
    spans: BTreeMap<(FaultKind, String), Vec<SpanId>>,
    phase: SpanId,
}

/// Classifies a name such as "n1" or "gw2" as a node, gateway, device and so on.
fn kind_of(name: &str) -> LaneKind {
    match name.trim_end_matches(|c: char| c.is_ascii_digit()) {
        "n" => LaneKind::Node,
        "gw" => LaneKind::Gateway,
        "dev" | "probe" => LaneKind::Device,
        "app" | "oper" | "caller" | "admin" | "pub" => LaneKind::Client,
        "adversary" => LaneKind::Adversary,
        _ => LaneKind::World,
    }
}

fn span_of(kind: FaultKind) -> SpanKind {
    match kind {
        FaultKind::PowerCut
        | FaultKind::WipeDisk
        | FaultKind::CloneDisk
        | FaultKind::DiskSetBack
        | FaultKind::MajorityLost => SpanKind::PowerCut,
        FaultKind::Kill
        | FaultKind::HistoryDeleted
        | FaultKind::MistakenRecovery
        | FaultKind::Stop
        | FaultKind::NewAddress
        | FaultKind::RestoreFolder
        | FaultKind::Leave
        | FaultKind::Remove => SpanKind::Kill,
        FaultKind::Pause => SpanKind::Pause,
        FaultKind::FsyncError
        | FaultKind::DiskFull
        | FaultKind::WriteError
        | FaultKind::BitRot
        | FaultKind::MisdirectedWrite
        | FaultKind::DiskLow
        | FaultKind::HistoryRot
        | FaultKind::HistoryFsyncError
        | FaultKind::HistorySlow
        | FaultKind::HungDisk
        | FaultKind::SlowDisk => SpanKind::Disk,
        FaultKind::ClockJump | FaultKind::ClockDrift => SpanKind::Clock,
        FaultKind::Cut
        | FaultKind::Noise
        | FaultKind::ResetStreams
        | FaultKind::StallStreams
        | FaultKind::Partition => SpanKind::Link,
        FaultKind::GatewayOff
        | FaultKind::CounterReset
        | FaultKind::Hop
        | FaultKind::LateCopies
        | FaultKind::TxAckLost
        | FaultKind::TxAckLate
        | FaultKind::TxRefused
        | FaultKind::GpsLost
        | FaultKind::LeapSecond
        | FaultKind::Reboot
        | FaultKind::Fade
        | FaultKind::JoinStorm
        | FaultKind::ClientAway
        | FaultKind::SlowClient
        | FaultKind::Replay
        | FaultKind::BitFlips
        | FaultKind::ForgedGateways
        | FaultKind::JoinFlood
        | FaultKind::Malformed => SpanKind::Fault,
    }
}

/// Returns whether a fault of this kind is instantaneous, rather than lasting for a period of time.
fn is_a_moment(kind: FaultKind) -> bool {
    let (needed, allowed) = kind.keys();
    !needed.iter().chain(allowed).any(|key| *key == scenario::Key::Lasts)
}

#[expect(clippy::wildcard_enum_match_arm, reason = "a fact without a mark of its own is a note")]
fn event_of(fact: &Fact) -> EventKind {
    match fact {
        Fact::JoinRequestSent { .. } | Fact::JoinAcceptSent { .. } | Fact::Activated { .. } => {
            EventKind::Join
        }
        Fact::UplinkSent { .. } | Fact::GatewayReceived { .. } | Fact::Accepted { .. } => {
            EventKind::Uplink
        }
        Fact::DownlinkSent { acknowledges: Some(_), .. } => EventKind::Ack,
        Fact::DownlinkSent { .. } | Fact::TxAcked { .. } | Fact::Judged { .. } => {
            EventKind::Downlink
        }
        Fact::Arrived { .. } | Fact::MulticastSent(..) => EventKind::Downlink,
        Fact::Queued { .. } | Fact::Cancelled { .. } => EventKind::Api,
        Fact::Delivered { .. }
        | Fact::Connected { .. }
        | Fact::Disconnected { .. }
        | Fact::Subscribed { .. }
        | Fact::Published { .. }
        | Fact::Received { .. } => EventKind::Mqtt,
        Fact::Logged { .. } | Fact::Frame { .. } => EventKind::Raft,
        Fact::Fault { .. }
        | Fact::Started { .. }
        | Fact::Down { .. }
        | Fact::DiskLost { .. }
        | Fact::CounterReset { .. }
        | Fact::Hopped { .. }
        | Fact::Rebooted { .. } => EventKind::Fault,
        _ => EventKind::Note,
    }
}

impl Painter {
    pub(crate) fn new() -> Self {
        let mut builder = PictureBuilder::new();
        let phase = builder.span(Duration::ZERO, SpanKind::Phase, &[], "setup");
        Self {
            builder,
            devices: BTreeMap::new(),
            gateways: BTreeMap::new(),
            sent: BTreeMap::new(),
            heard: BTreeMap::new(),
            buffered: BTreeSet::new(),
            accepted: BTreeMap::new(),
            handed: BTreeMap::new(),
            nodes: BTreeMap::new(),
            spans: BTreeMap::new(),
            phase,
        }
    }

    fn lane(&mut self, name: &str) -> LaneId {
        self.builder.lane(name, kind_of(name))
    }

    /// Shows a text note as a symbol in the timeline diagram. The invariant checkers never see this
    /// text.
    pub(crate) fn note(&mut self, at: Duration, lane: &str, text: &str) {
        let lane = self.lane(lane);
        let kind = if text.starts_with("unmet: ") { EventKind::Unmet } else { EventKind::Note };
        self.builder.event(at, lane, kind, text);
    }

    /// Adds an invariant violation to the diagram.
    pub(crate) fn violation(&mut self, violation: &Violation) {
        let lane = self.lane("world");
        let text = violation.to_string();
        self.builder.event(violation.at, lane, EventKind::Violation, &text);
        self.builder.violation(violation.at, violation.invariant, &[], &violation.text);
    }

    /// Marks the point on the timeline at which the next phase of the simulation begins.
    fn phase(&mut self, at: Duration, name: &str) {
        self.builder.span_ends(self.phase, at);
        self.phase = self.builder.span(at, SpanKind::Phase, &[], name);
    }

    /// Adds an observed event (a `Fact`) to the diagram.
    ///
    /// * `text`: the trace line that describes the event.
    #[expect(clippy::wildcard_enum_match_arm, reason = "the others have no arrow")]
    pub(crate) fn fact(&mut self, at: Duration, lane_name: &str, text: &str, fact: &Fact) {
        let lane = self.lane(lane_name);
        self.builder.event(at, lane, event_of(fact), text);
        match fact {
            Fact::UplinkSent { reading, .. } => {
                self.devices.insert(reading.device, lane);
                self.sent.insert(reading.clone(), at);
            }
            Fact::JoinRequestSent { dev_eui, .. } => {
                self.devices.insert(*dev_eui, lane);
            }
            Fact::GatewayReceived { gateway, device, reading, .. } => {
                self.gateways.insert(*gateway, lane);
                self.heard(at, lane, *device, reading.as_ref());
            }
            Fact::Accepted { event, .. } => self.accepted(at, &event.reading),
            Fact::DownlinkSent { how, f_cnt, acknowledges, .. } => {
                let label = format!("down {f_cnt}");
                let label = if acknowledges.is_some() { label + " ack" } else { label };
                self.handed(at, lane, how, &label, text);
            }
            Fact::MulticastSent(how, frame) => {
                self.handed(at, lane, how, &format!("multicast {}", frame.f_cnt), text);
            }
            Fact::JoinAcceptSent { how, .. } => self.handed(at, lane, how, "join-accept", text),
            Fact::TxAcked { pull_resp: order, status } => self.decided(at, order, *status),
            Fact::Judged { device, judgement, .. } => self.judged(at, *device, *judgement, text),
            Fact::Delivered { event, .. } => {
                let label = format!("up {}", event.reading.f_cnt);
                self.message(at, lane, &label, text);
            }
            Fact::Received { message, .. } => self.message(at, lane, &message.topic, text),
            Fact::Queued { node, outcome: answer, .. } => self.call(at, lane, node, *answer, text),
            Fact::Connecting { node, .. } => {
                let node = self.lane(node);
                self.nodes.insert(lane, node);
            }
            Fact::Fault { kind, target, begins } => self.fault(at, *kind, target, *begins),
            Fact::Frame { step: FrameStep::Buffered { uplink, .. }, .. } => self.buffered(uplink),
            Fact::Calm => self.phase(at, "rest"),
            _ => {}
        }
    }

    /// Marks the point on the timeline at which devices start sending uplinks and fault injection
    /// begins.
    pub(crate) fn begins(&mut self, at: Duration) {
        self.phase(at, "faults");
    }

    fn heard(&mut self, at: Duration, to: LaneId, device: DevEui, reading: Option<&Reading>) {
        let Some(&from) = self.devices.get(&device) else { return };
        let sent_at = reading.and_then(|reading| self.sent.get(reading)).copied().unwrap_or(at);
        let label =
            reading.map_or_else(|| "join-request".to_owned(), |one| format!("up {}", one.f_cnt));
        let arrow = self.builder.arrow(Arrow {
            from,
            to,
            sent_at: sent_at.min(at),
            arrived_at: Some(at),
            verdict: Verdict::Info,
            label,
            detail: "heard".to_owned(),
        });
        let Some(reading) = reading else { return };
        if self.accepted.contains_key(reading) {
            let detail = "heard again: it is in the event log already";
            self.builder.settle(arrow, None, Verdict::Duplicate, detail);
        } else {
            let arrows = self.heard.entry(reading.into()).or_default();
            arrows.push(arrow);
        }
        while self.heard.len() > OPEN_MAX {
            self.heard.pop_first();
        }
    }

    fn accepted(&mut self, at: Duration, reading: &Reading) {
        self.accepted.entry(reading.clone()).or_insert(at);
        let uplink = reading.into();
        let verdict =
            if self.buffered.remove(&uplink) { Verdict::Waited } else { Verdict::Accepted };
        for arrow in self.heard.remove(&uplink).unwrap_or_default() {
            self.builder.settle(arrow, None, verdict, "in the event log");
        }
    }

    fn buffered(&mut self, uplink: &UplinkId) {
        let Some(arrows) = self.heard.get(uplink) else { return };
        self.buffered.insert(uplink.clone());
        for arrow in arrows {
            self.builder.settle(*arrow, None, Verdict::Buffered, "waits on a disk for the log");
        }
    }

    fn handed(&mut self, at: Duration, from: LaneId, how: &Transmission, label: &str, text: &str) {
        let Some(&to) = self.gateways.get(&how.gateway) else { return };
        let mhz = f64::from(how.frequency_hz) / 1e6;
        let arrow = self.builder.arrow(Arrow {
            from,
            to,
            sent_at: at,
            arrived_at: None,
            verdict: Verdict::Info,
            label: label.to_owned(),
            detail: format!("{text}; {mhz} MHz, {} dBm", how.power_dbm),
        });
        self.handed.insert(how.id(), arrow);
    }

    fn decided(&mut self, at: Duration, order: &PullRespId, status: TxStatus) {
        let Some(arrow) = self.handed.remove(order) else { return };
        let verdict = match status {
            TxStatus::Ok => Verdict::Accepted,
            TxStatus::TooLate => Verdict::TooLate,
            TxStatus::TooEarly
            | TxStatus::CollisionPacket
            | TxStatus::CollisionBeacon
            | TxStatus::TxFreq
            | TxStatus::TxPower
            | TxStatus::GpsUnlocked
            | TxStatus::QueueFull
            | TxStatus::DutyCycleOverflow
            | TxStatus::InternalError => Verdict::Refused,
        };
        self.builder.settle(arrow, Some(at), verdict, "");
    }

    /// Adds a fault symbol to the timeline diagram if a device has rejected a downlink because of
    /// the frame counter.
    fn judged(&mut self, at: Duration, device: DevEui, judgement: Judgement, text: &str) {
        let Some(&lane) = self.devices.get(&device) else { return };
        if judgement == Judgement::Counter {
            self.builder.event(at, lane, EventKind::Fault, text);
        }
    }

    /// Draws a message as an arrow from the sending node to the receiving MQTT client.
    fn message(&mut self, at: Duration, to: LaneId, label: &str, text: &str) {
        let Some(&from) = self.nodes.get(&to) else { return };
        self.builder.arrow(Arrow {
            from,
            to,
            sent_at: at,
            arrived_at: Some(at),
            verdict: Verdict::Accepted,
            label: label.to_owned(),
            detail: text.to_owned(),
        });
    }

    /// Adds an arrow to the diagram for a completed API call.
    fn call(&mut self, at: Duration, from: LaneId, node: &str, answer: CallOutcome, text: &str) {
        let to = self.lane(node);
        let verdict = match answer {
            CallOutcome::Done => Verdict::Accepted,
            CallOutcome::Refused => Verdict::Refused,
            CallOutcome::Unknown => Verdict::Lost,
        };
        let arrived_at = (answer != CallOutcome::Unknown).then_some(at);
        self.builder.arrow(Arrow {
            from,
            to,
            sent_at: at,
            arrived_at,
            verdict,
            label: "call".to_owned(),
            detail: text.to_owned(),
        });
    }

    fn fault(&mut self, at: Duration, kind: FaultKind, target: &str, begins: bool) {
        let key = (kind, target.to_owned());
        if !begins {
            if let Some(span) = self.spans.get_mut(&key).and_then(Vec::pop) {
                self.builder.span_ends(span, at);
            }
            return;
        }
        // Extract the names of the affected hosts and devices from the fault's `target`. A name
        // such as `n1` ends in a digit, whereas a keyword such as `all` does not.
        let is_name = |word: &&str| word.ends_with(|c: char| c.is_ascii_digit());
        let names: Vec<&str> = target.split_whitespace().filter(is_name).collect();
        let lanes: Vec<LaneId> = names.into_iter().map(|name| self.lane(name)).collect();
        let label = format!("{kind} {target}");
        let span = self.builder.span(at, span_of(kind), &lanes, label.trim_end());
        if is_a_moment(kind) {
            self.builder.span_ends(span, at);
        } else {
            self.spans.entry(key).or_default().push(span);
        }
    }

    /// Completes the timeline diagram with a summary of the run's results, and returns the diagram.
    ///
    /// * `replay`: the command line that reproduces the run.
    pub(crate) fn finish(self, scenario: &Scenario, report: &Report, replay: &str) -> Picture {
        let counts = &report.counts;
        let counts = [
            ("devices joined", counts.joined),
            ("uplinks", counts.uplinks),
            ("accepted", counts.accepted),
            ("delivered", counts.delivered),
            ("acknowledged", counts.acknowledged),
            ("downlinks queued", counts.queued),
            ("downlinks arrived", counts.downlinks),
            ("calls answered", counts.calls),
            ("restarts", counts.restarts),
            ("nodes departed", counts.departed),
        ];
        let faults = report.faults.iter().map(|(kind, count)| (kind.clone(), *count));
        let named = counts.into_iter().map(|(name, count)| (name.to_owned(), u64::from(count)));
        let marks = Mark::ALL.iter().map(|mark| {
            let name = mark.name().to_owned();
            let count = report.marks.get(&name).copied().unwrap_or(0);
            (name, count)
        });
        self.builder.finish(Header {
            title: report.title.clone(),
            seed: report.seed,
            outcome: match report.exit_code() {
                0 => Outcome::Held,
                2 => Outcome::Violated,
                _ => Outcome::Unmet,
            },
            exit_code: report.exit_code(),
            lasted: Duration::try_from_secs_f64(report.simulated_s).unwrap_or_default(),
            digest: report.digest.clone(),
            replay: replay.to_owned(),
            counts: named.chain(faults).collect(),
            unmet: report.unmet.clone(),
            marks: marks.collect(),
            scenario: scenario.to_toml().unwrap_or_default(),
        })
    }
}
