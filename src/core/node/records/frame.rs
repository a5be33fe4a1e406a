//! Gives a record the form in which the history stores a frame, and from which it is described.

use bytes::Bytes;
use clock::Duration;
use history::{Answer, Attempt, Channel, Frame, Reception, Trace};
use mac::{AnswerTrace, AttemptTrace, FrameOutcome, FrameTrace, NodeId, ReceptionTrace};
use reports::WatchLevel;

use super::Record;

impl Record {
    /// Returns the frame as this node knows it. The event of an accepted one has more.
    pub(crate) fn frame(&self, node: NodeId) -> Frame {
        let on_air = match lorawan::Frame::parse(&self.trace.phy_payload) {
            Ok(lorawan::Frame::Data(data)) => Some((u32::from(data.fcnt), data.f_port)),
            Ok(_) | Err(_) => None,
        };
        let content = self.trace.content.as_ref();
        let fields = content.map(|one| (one.f_cnt, one.f_port)).or(on_air);
        let mut frame = Frame {
            kind: self.kind,
            result: self.result,
            is_problem: false,
            dev_addr: self.dev_addr,
            f_cnt: fields.map(|(f_cnt, _)| f_cnt),
            f_port: fields.and_then(|(_, f_port)| f_port),
            data: content.map_or_else(Bytes::new, |one| one.data.clone()),
            channel: None,
            dr: None,
            lost: 0,
            receptions: Vec::new(),
            trace: None,
            measurements: Vec::new(),
            summed_in: None,
        };
        self.add_trace(&mut frame, node);
        frame
    }

    /// Adds what only this node knows. An uplink's sums take its first reception and its channel,
    /// which stay as the event has them. A join's event has neither, and its sums need neither.
    pub(crate) fn add_trace(&self, frame: &mut Frame, node: NodeId) {
        let trace = &self.trace;
        let channel_of = |one: &ReceptionTrace| Channel {
            frequency_hz: one.frequency_hz,
            modulation: one.modulation,
        };
        frame.channel = frame.channel.or_else(|| trace.receptions.first().map(channel_of));
        let receptions = trace.receptions.iter().map(|one| Reception {
            gateway: one.gateway,
            rssi_dbm: one.rssi_dbm,
            snr_ddb: one.snr_ddb,
            via: one.via.map(|via| via.0),
            after_ms: millis(one.after),
            channel: Some(channel_of(one)).filter(|own| Some(*own) != frame.channel),
        });
        let mut others: Vec<_> = receptions.collect();
        let signal = |one: &Reception| (one.gateway, one.rssi_dbm, one.snr_ddb);
        for known in &mut frame.receptions {
            if let Some(at) = others.iter().position(|one| signal(one) == signal(known)) {
                *known = others.remove(at);
            }
        }
        frame.receptions.append(&mut others);
        frame.is_problem = self.level == WatchLevel::Bad;
        frame.trace = Some(trace_of(node, trace));
    }
}

fn trace_of(node: NodeId, trace: &FrameTrace) -> Trace {
    let (reason, verdict) = if matches!(
        trace.outcome,
        FrameOutcome::Accepted { reset: false, .. } | FrameOutcome::Joined { .. }
    ) {
        (String::new(), String::new())
    } else {
        (trace.outcome.reason().to_owned(), trace.outcome.to_string())
    };
    Trace {
        node: node.0,
        phy_payload: trace.phy_payload.clone(),
        mac_commands: trace
            .content
            .as_ref()
            .map_or_else(Bytes::new, |one| one.mac_commands.clone()),
        decided_after_ms: trace.decided_after.map(millis),
        reason,
        verdict,
        answer: trace.answer.as_deref().map(answer_of),
    }
}

fn answer_of(trace: &AnswerTrace) -> Answer {
    let attempt = |one: &AttemptTrace| Attempt {
        gateway: one.gateway,
        window: one.window,
        channel: Channel { frequency_hz: one.frequency_hz, modulation: one.modulation },
        eirp_dbm: one.eirp_dbm,
        spare_ms: millis(one.spare),
        status: one.status,
    };
    Answer {
        phy_payload: trace.phy_payload.clone(),
        f_cnt_down: trace.f_cnt_down,
        attempts: trace.attempts.iter().map(attempt).collect(),
        failure: trace.failure.as_ref().map(ToString::to_string).unwrap_or_default(),
    }
}

fn millis(duration: Duration) -> u32 {
    u32::try_from(duration.as_millis()).unwrap_or(u32::MAX)
}
