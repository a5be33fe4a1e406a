//! Gives a stored frame the form of a live one. A row without a trace lacks what only the deciding
//! node knew: its name, the bytes on the air, and the answer.

use history::{Entry, Owner, Record, Registry as _, Trace};
use mac::FrameOutcome;
use reports::frame_text::values;
use reports::question::TenantScope;
use secrets::Vault;
use store::model::Number;
use store::{Id, State};

use super::frames::key_text;
use super::remedy;
use crate::wire::{Frame, FrameKind, FrameResult, WatchLevel};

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
    let (reason, verdict) = verdict(frame, trace);
    let numbers = frame.measurements.iter();
    let numbers = numbers.map(|one| (&*one.name, Number::new(f64::from_bits(one.bits))));
    let head = Frame {
        id: key_text(record.key()),
        time: record.time,
        level: level(frame),
        reason,
        verdict,
        dev_eui: join.map(|join| join.dev_eui).or(rejoining).or(device),
        device_name: device.and_then(|id| state.device(id)).map(|one| one.name.clone()),
        application_id: application.map(|id| id.to_string()),
        gateway_id: of_gateway.or(frame.receptions.first().map(|best| best.gateway)),
        values: values(state, device, numbers),
        ..Frame::default()
    };
    let mut described = node::describe_frame(state, vault, scope, frame, head);
    described.remedy = remedy::of_frame(&described, device, join.map(|join| join.join_eui));
    if let Some((answer, stored)) = described.answer.as_mut().zip(trace.answer.as_ref()) {
        answer.remedy = remedy::of_answer(stored).map(str::to_owned).or(answer.remedy.take());
    }
    Some(described)
}

/// Returns reason and verdict. They are not stored for a frame that was accepted as usual.
fn verdict(frame: &history::Frame, trace: &Trace) -> (String, String) {
    if !trace.reason.is_empty() {
        return (trace.reason.clone(), trace.verdict.clone());
    }
    let outcome = match frame.kind {
        FrameKind::Join => FrameOutcome::Joined { dev_addr: frame.dev_addr.unwrap_or_default() },
        FrameKind::Uplink | FrameKind::Other => FrameOutcome::Accepted {
            f_cnt: frame.f_cnt.unwrap_or(0),
            f_port: frame.f_port,
            data: frame.data.clone(),
            gateways: frame.receptions.len(),
            reset: false,
        },
    };
    (outcome.reason().to_owned(), outcome.to_string())
}

const fn level(frame: &history::Frame) -> WatchLevel {
    match (frame.is_problem, frame.result) {
        (true, _) => WatchLevel::Bad,
        (false, FrameResult::Accepted) => WatchLevel::Good,
        (false, _) => WatchLevel::Note,
    }
}
