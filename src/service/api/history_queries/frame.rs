//! Gives a stored frame the form of a live one. A row without a trace lacks what only the deciding
//! node knew: its name, the bytes on the air, and the answer.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use history::{Answer, Attempt, Entry, Owner, Reception, Record, Registry as _, Trace};
use lorawan::TxStatus;
use mac::FrameOutcome;
use secrets::Vault;
use store::model::Number;
use store::{Id, State};

use super::coverage::member_name;
use super::frames::key_text;
use super::remedy;
use crate::wire::{
    Frame, FrameAnswer, FrameAttempt, FrameKind, FrameReception, FrameResult, WatchLevel,
};
use node::decrypt_f_opts;
use reports::frame_text::{airtime_ms, data_rate, fields, tx_ack, values};
use reports::question::TenantScope;

/// Describes a record. Returns `None` if it is no frame, or if the caller may not see it by this
/// node's state: the member that has found the row may be behind in the log.
pub(super) fn describe(
    state: &State,
    vault: &Vault,
    scope: &TenantScope,
    record: &Record,
) -> Option<Frame> {
    let Entry::Frame(frame) = &record.entry else { return None };
    let place = state.place(record.owner);
    let application = place.and_then(|place| place.application).map(Id);
    if !scope.covers_in(place.map(|place| Id(place.tenant)), application)
        || state.is_gone(record.owner)
    {
        return None;
    }
    let no_trace = Trace::default();
    let trace = frame.trace.as_ref().unwrap_or(&no_trace);
    let node = frame.trace.as_ref().map(|one| member_name(state, one.node)).unwrap_or_default();
    let parsed = lorawan::Frame::parse(&trace.phy_payload).ok();
    let join = match &parsed {
        Some(lorawan::Frame::JoinRequest(request)) => Some(&request.fields),
        Some(_) | None => None,
    };
    let rejoining = match &parsed {
        Some(lorawan::Frame::Rejoin(request)) => Some(request.fields.dev_eui()),
        Some(_) | None => None,
    };
    let (device, of_gateway) = match record.owner {
        Owner::Device(dev_eui, _) => (Some(dev_eui), None),
        Owner::Gateway(id, _) | Owner::UnknownGateway(id) => (None, Some(id)),
        Owner::Node(_) | Owner::Tenant(_) | Owner::Network => (None, None),
    };
    let (kind, outcome) = (kind(frame.kind), outcome(frame.result));
    let is_verified = kind == FrameKind::Uplink
        && (matches!(outcome, FrameResult::Accepted | FrameResult::Buffered)
            || !frame.data.is_empty());
    let plaintext = Some(&trace.mac_commands[..]).filter(|block| !block.is_empty());
    let (reason, verdict) = verdict(frame, trace);
    let receptions = frame.receptions.iter();
    let numbers = frame.measurements.iter();
    let numbers = numbers.map(|one| (&*one.name, Number::new(f64::from_bits(one.bits))));
    let described = Frame {
        id: key_text(record.key()),
        time: record.time,
        kind,
        outcome,
        level: level(frame),
        reason,
        verdict,
        remedy: None,
        decided_after_ms: trace.decided_after_ms,
        dev_eui: join.map(|join| join.dev_eui).or(rejoining).or(device),
        device_name: device.and_then(|id| state.device(id)).map(|one| one.name.clone()),
        application_id: place.and_then(|place| place.application).map(|id| Id(id).to_string()),
        dev_addr: frame.dev_addr,
        gateway_id: of_gateway.or(frame.receptions.first().map(|best| best.gateway)),
        f_cnt: frame.f_cnt,
        f_port: frame.f_port,
        data: is_verified.then(|| STANDARD.encode(&frame.data)),
        values: values(state, device, numbers),
        phy_payload: STANDARD.encode(&trace.phy_payload),
        fields: parsed.as_ref().map(|one| fields(one, plaintext)),
        airtime_ms: frame.channel.and_then(|one| airtime_ms(one.modulation, &trace.phy_payload)),
        receptions: receptions.map(|one| reception(state, scope, frame, &node, one)).collect(),
        answer: trace.answer.as_ref().map(answer),
        node,
    };
    let remedy = remedy::of_frame(&described, device, join.map(|join| join.join_eui));
    Some(decrypt_f_opts(state, vault, Frame { remedy, ..described }))
}

/// Returns reason and verdict. They are not stored for a frame that was accepted as usual.
fn verdict(frame: &history::Frame, trace: &Trace) -> (String, String) {
    if !trace.reason.is_empty() {
        return (trace.reason.clone(), trace.verdict.clone());
    }
    let outcome = match frame.kind {
        history::FrameKind::Join => {
            FrameOutcome::Joined { dev_addr: frame.dev_addr.unwrap_or_default() }
        }
        history::FrameKind::Uplink | history::FrameKind::Other => FrameOutcome::Accepted {
            f_cnt: frame.f_cnt.unwrap_or(0),
            f_port: frame.f_port,
            data: frame.data.clone(),
            gateways: frame.receptions.len(),
            reset: false,
        },
    };
    (outcome.reason().to_owned(), outcome.to_string())
}

fn reception(
    state: &State,
    scope: &TenantScope,
    frame: &history::Frame,
    node: &str,
    one: &Reception,
) -> FrameReception {
    let gateway = state.gateway(one.gateway).filter(|known| scope.covers(Some(known.tenant_id)));
    let channel = one.channel.or(frame.channel);
    FrameReception {
        gateway_id: one.gateway,
        gateway_name: gateway.map(|gateway| gateway.name.clone()),
        node: one.via.map_or_else(|| node.to_owned(), |via| member_name(state, via)),
        frequency: channel.map_or(0, |channel| channel.frequency_hz),
        data_rate: channel.map(|channel| data_rate(channel.modulation)).unwrap_or_default(),
        rssi: one.rssi_dbm.map(i32::from),
        snr: one.snr_ddb.map(|ddb| f64::from(ddb) / 10.0),
        after_ms: one.after_ms,
    }
}

fn answer(stored: &Answer) -> FrameAnswer {
    let accepted = stored.attempts.iter().find(|one| one.status == Some(TxStatus::Ok));
    let window = accepted.map_or(1, |one| one.window);
    let sent = stored.failure.is_empty();
    let verdict = match sent {
        true => FrameOutcome::Sent { window, f_cnt_down: stored.f_cnt_down }.to_string(),
        false => stored.failure.clone(),
    };
    FrameAnswer {
        sent,
        verdict,
        remedy: remedy::of_answer(stored).filter(|_| accepted.is_none()).map(str::to_owned),
        phy_payload: STANDARD.encode(&stored.phy_payload),
        fields: lorawan::Frame::parse(&stored.phy_payload).ok().map(|one| fields(&one, None)),
        f_cnt_down: stored.f_cnt_down,
        attempts: stored.attempts.iter().map(attempt).collect(),
    }
}

fn attempt(one: &Attempt) -> FrameAttempt {
    FrameAttempt {
        gateway_id: one.gateway,
        window: one.window,
        frequency: one.channel.frequency_hz,
        data_rate: data_rate(one.channel.modulation),
        power: one.eirp_dbm,
        spare_ms: one.spare_ms,
        tx_ack: one.status.map(|status| tx_ack(status).to_owned()),
    }
}

const fn level(frame: &history::Frame) -> WatchLevel {
    match (frame.is_problem, frame.result) {
        (true, _) => WatchLevel::Bad,
        (false, history::FrameResult::Accepted) => WatchLevel::Good,
        (false, _) => WatchLevel::Note,
    }
}

const fn kind(kind: history::FrameKind) -> FrameKind {
    match kind {
        history::FrameKind::Uplink => FrameKind::Uplink,
        history::FrameKind::Join => FrameKind::Join,
        history::FrameKind::Other => FrameKind::Other,
    }
}

const fn outcome(result: history::FrameResult) -> FrameResult {
    match result {
        history::FrameResult::Accepted => FrameResult::Accepted,
        history::FrameResult::Buffered => FrameResult::Buffered,
        history::FrameResult::Repeated => FrameResult::Repeated,
        history::FrameResult::Refused => FrameResult::Refused,
        history::FrameResult::Unknown => FrameResult::Unknown,
    }
}
