//! Collects what happens to one frame, and hands it out as one value when the frame is done.
//!
//! A trace is for people: no decision depends on it. It holds plain values and no text, so that it
//! costs little while nobody reads it. A frame that is refused at once has no `Flow`; the caller
//! builds its trace with [`FrameTrace::refused`].

use bytes::Bytes;
use clock::{Duration, Instant, Now, WallTime};
use lorawan::{DevEui, GatewayEui, Modulation, TxStatus, Uplink};
use planted_bugs::Bug;

use super::Mac;
use super::answer::downlink::gateway_count;
use super::effect::{Effect, FrameOutcome, NotSent};
use super::error::UplinkError;
use super::flow::Flow;
use super::receive::dedup::strength;
use crate::{AcceptUplink, NodeId, RECEPTIONS_MAX, Reception};

/// One frame from its receptions to its answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FrameTrace {
    /// When this node began to handle the frame.
    pub received_at: WallTime,
    /// The bytes on the air. The buffer of uncommitted uplinks does not keep them.
    pub phy_payload: Bytes,
    /// The device, if the frame names it or its DevAddr leads to it.
    pub dev_eui: Option<DevEui>,
    /// The verdict.
    pub outcome: FrameOutcome,
    /// Time from the first reception to the verdict; `None` if no copies were collected.
    pub decided_after: Option<Duration>,
    /// What the session's keys reveal of a data frame.
    pub content: Option<UplinkContent>,
    /// The receptions, best first.
    pub receptions: Vec<ReceptionTrace>,
    /// The answer, if one was due.
    pub answer: Option<Box<AnswerTrace>>,
}

/// The content of a data frame whose MIC is right.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UplinkContent {
    /// All 32 bits of the frame counter.
    pub f_cnt: u32,
    /// Port of the application payload.
    pub f_port: Option<u8>,
    /// The application payload, as the uplink event contains it.
    pub data: Bytes,
    /// The MAC commands in plaintext.
    pub mac_commands: Bytes,
}

/// One gateway's reception of a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReceptionTrace {
    /// The gateway.
    pub gateway: GatewayEui,
    /// The node that forwarded the reception; `None` if the gateway sent it to this node.
    pub via: Option<NodeId>,
    /// The frequency that the gateway reported.
    pub frequency_hz: u32,
    /// The modulation that the gateway reported.
    pub modulation: Modulation,
    /// Signal strength.
    pub rssi_dbm: Option<i16>,
    /// Signal-to-noise ratio in tenths of a decibel.
    pub snr_ddb: Option<i16>,
    /// Time since the first reception.
    pub after: Duration,
}

/// The downlink that answers a frame.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AnswerTrace {
    /// The bytes of the downlink; empty if none was built.
    pub phy_payload: Bytes,
    /// The frame counter of a data downlink.
    pub f_cnt_down: Option<u32>,
    /// The requests to gateways, oldest first.
    pub attempts: Vec<AttemptTrace>,
    /// Why no gateway has accepted the downlink; `None` if one has.
    pub failure: Option<FrameOutcome>,
}

/// One request to a gateway to send a downlink.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AttemptTrace {
    /// The gateway.
    pub gateway: GatewayEui,
    /// The receive window: 1 or 2.
    pub window: u8,
    /// Frequency of the window.
    pub frequency_hz: u32,
    /// Modulation of the window.
    pub modulation: Modulation,
    /// Radiated power.
    pub eirp_dbm: i8,
    /// Time from the request until the window opens, counted from the arrival of the uplink.
    pub spare: Duration,
    /// The gateway's TX_ACK; `None` if none came.
    pub status: Option<TxStatus>,
}

impl FrameTrace {
    /// Returns the trace of a reception that [`Mac::handle_uplink`] has refused.
    #[must_use]
    pub fn refused(now: Now, rx: &Uplink, via: Option<NodeId>, error: UplinkError) -> Self {
        let reception = ReceptionTrace {
            gateway: rx.gateway,
            via,
            frequency_hz: rx.frequency_hz,
            modulation: rx.modulation,
            rssi_dbm: rx.rssi_dbm,
            snr_ddb: rx.snr_ddb,
            after: Duration::ZERO,
        };
        Self {
            received_at: now.wall,
            phy_payload: rx.phy_payload.clone(),
            dev_eui: error.dev_eui(),
            outcome: FrameOutcome::Refused(error),
            decided_after: None,
            content: None,
            receptions: vec![reception],
            answer: None,
        }
    }

    /// Returns the trace of a frame that a listener has dropped, with its bytes, because its
    /// gateway is not registered.
    #[must_use]
    pub const fn unregistered(now: Now, gateway: GatewayEui) -> Self {
        Self {
            received_at: now.wall,
            phy_payload: Bytes::new(),
            dev_eui: None,
            outcome: FrameOutcome::Refused(UplinkError::UnknownGateway { gateway }),
            decided_after: None,
            content: None,
            receptions: Vec::new(),
            answer: None,
        }
    }

    /// Adds a later reception of the same bytes. The strongest [`RECEPTIONS_MAX`] are kept.
    pub fn add_reception(&mut self, reception: ReceptionTrace) {
        let power = |one: &ReceptionTrace| strength(one.rssi_dbm, one.snr_ddb);
        let place = self.receptions.partition_point(|known| power(known) >= power(&reception));
        self.receptions.insert(place, reception);
        self.receptions.truncate(RECEPTIONS_MAX);
    }
}

impl UplinkContent {
    fn of(accept: &AcceptUplink) -> Self {
        Self {
            f_cnt: accept.f_cnt,
            f_port: accept.f_port,
            data: accept.data.clone(),
            mac_commands: accept.mac_commands.clone(),
        }
    }
}

impl AnswerTrace {
    /// Returns the trace of an answer that was due, but was not built or found no gateway.
    pub(super) fn failed(failure: FrameOutcome) -> Self {
        Self { failure: Some(failure), ..Self::default() }
    }
}

/// The part of a trace that a `Flow` does not hold anyway.
#[derive(Debug, Default)]
pub(crate) struct FlowTrace {
    verdict: Option<(Instant, FrameOutcome)>,
    pub(super) answer: Option<AnswerTrace>,
}

impl FlowTrace {
    pub(super) fn has_failed_answer(&self) -> bool {
        self.answer.as_ref().is_some_and(|answer| answer.failure.is_some())
    }
}

impl Mac {
    /// Reports the verdict on a frame. Its trace keeps the first one.
    pub(super) fn decide(&mut self, now: Now, flow: &mut Flow, outcome: FrameOutcome) {
        flow.trace.verdict.get_or_insert_with(|| (now.instant, outcome.clone()));
        self.report_frame(now, flow.key.dev_eui(), flow.best_gateway(), outcome);
    }

    /// Hands out the trace of a frame that is done. A frame that another node has decided and
    /// answered has none here.
    pub(super) fn emit_trace(&mut self, flow: &mut Flow) {
        let FlowTrace { verdict, answer } = core::mem::take(&mut flow.trace);
        let accept = flow.body.data().map(|body| &body.accept);
        let (decided_at, outcome) = match (verdict, accept) {
            (Some((at, outcome)), _) => (Some(at), outcome),
            // This node has answered in place of an owner that it does not reach. That owner may
            // be alive and have a trace of its own, and a frame must be accepted in only one.
            (None, Some(accept)) if answer.is_some() => {
                let AcceptUplink { f_cnt, f_port, f_cnt_reset: reset, .. } = *accept;
                let (data, gateways) = (accept.data.clone(), gateway_count(&flow.copies));
                if planted_bugs::planted(Bug::RecordedTwice) {
                    (None, FrameOutcome::Accepted { f_cnt, f_port, data, gateways, reset })
                } else {
                    let responded = answer.as_ref().is_some_and(|one| one.failure.is_none());
                    (None, FrameOutcome::Repeated { f_cnt, responded })
                }
            }
            (None, _) => return,
        };
        let first = flow.copies.iter().map(|copy| copy.received_at).min().unwrap_or(flow.opened_at);
        let receptions = flow.copies.iter().map(|copy| ReceptionTrace {
            gateway: copy.reception.gateway,
            via: copy.via,
            frequency_hz: copy.frequency_hz,
            modulation: copy.modulation,
            rssi_dbm: copy.reception.known_rssi_dbm(),
            snr_ddb: copy.reception.known_snr_ddb(),
            after: copy.received_at.since(first),
        });
        self.effects.push_back(Effect::Trace(Box::new(FrameTrace {
            received_at: flow.received_wall,
            phy_payload: flow.frame.clone(),
            dev_eui: Some(flow.key.dev_eui()),
            outcome,
            decided_after: decided_at.map(|at| at.since(first)),
            content: accept.map(UplinkContent::of),
            receptions: receptions.collect(),
            answer: answer.map(Box::new),
        })));
    }

    /// Reports the verdict on an uplink that has no `Flow` any more, and hands out its trace.
    pub(super) fn report_buffered(
        &mut self,
        now: Now,
        accept: &AcceptUplink,
        outcome: FrameOutcome,
    ) {
        let reception = |one: &Reception| ReceptionTrace {
            gateway: one.gateway,
            via: accept.received_by,
            frequency_hz: accept.frequency_hz,
            modulation: accept.modulation,
            rssi_dbm: one.known_rssi_dbm(),
            snr_ddb: one.known_snr_ddb(),
            after: one.ns_time.since(accept.received_at),
        };
        let is_committed = matches!(outcome, FrameOutcome::Late { .. });
        let best = accept.receptions.first().filter(|_| is_committed).map(|one| one.gateway);
        self.report_frame(now, accept.dev_eui, best, outcome.clone());
        self.effects.push_back(Effect::Trace(Box::new(FrameTrace {
            received_at: accept.received_at,
            phy_payload: Bytes::new(),
            dev_eui: Some(accept.dev_eui),
            outcome,
            decided_after: Some(now.wall.since(accept.received_at)),
            content: Some(UplinkContent::of(accept)),
            receptions: accept.receptions.iter().map(reception).collect(),
            answer: None,
        })));
    }

    /// Ends a frame whose answer was due but cannot be sent.
    pub(super) fn leave_unanswered(&mut self, now: Now, flow: &mut Flow, why: NotSent) {
        self.not_sent(now, flow.key.dev_eui(), why);
        flow.trace.answer = Some(AnswerTrace::failed(FrameOutcome::NotSent(why)));
        self.end_answered(now, flow);
    }

    /// Ends a join-request that the cluster has not committed in time.
    pub(super) fn give_up(&mut self, now: Now, flow: &mut Flow) {
        self.decide(now, flow, FrameOutcome::GivenUp);
        self.done(now, flow);
    }
}
