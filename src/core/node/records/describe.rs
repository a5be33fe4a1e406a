//! Turns a frame into the API's form: names, words and decoded fields. A recent frame and one of
//! the history take the same way.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use history::{Answer, Attempt, Reception, Trace};
use lorawan::{DevEui, TxStatus};
use mac::{FrameOutcome, NodeId};
use reports::frame_text::{airtime_ms, data_rate, fields, of_status, tx_ack, values};
use reports::question::{Position, TenantScope};
use reports::{Frame, FrameAnswer, FrameAttempt, FrameKind, FrameReception, FrameResult};
use secrets::Vault;
use store::{Id, State};

use super::f_opts::decrypt_f_opts;
use super::record::Record;
use crate::context::Context;
use crate::live_view;

/// Describes the record with this sequence number for a caller who may see it.
pub(super) fn describe(cx: &Context, scope: &TenantScope, sequence: u64, record: &Record) -> Frame {
    let trace = &record.trace;
    let device_name = device_name(&cx.state, trace.dev_eui, record.tenant);
    // The device's profile names the values, unless another tenant has the DevEUI by now.
    let own = trace.dev_eui.filter(|_| device_name.is_some());
    let head = Frame {
        id: Position { boot: cx.boot, sequence }.id(cx.node.0),
        time: trace.received_at,
        node: cx.identity.name.clone(),
        level: record.level,
        reason: trace.outcome.reason().to_owned(),
        verdict: trace.outcome.to_string(),
        remedy: live_view::assess(&trace.outcome).2,
        dev_eui: trace.dev_eui,
        device_name,
        application_id: record.application.map(|id| id.to_string()),
        gateway_id: record.gateway(),
        data: trace.content.as_ref().map(|content| STANDARD.encode(&content.data)),
        values: values(&cx.state, own, record.values.iter().map(|it| (&*it.key, it))),
        ..Frame::default()
    };
    let mut frame = describe_frame(&cx.state, &cx.vault, scope, &record.frame(cx.node), head);
    let failure = trace.answer.as_ref().and_then(|answer| answer.failure.as_ref());
    if let Some((answer, failure)) = frame.answer.as_mut().zip(failure) {
        answer.remedy = live_view::assess(failure).2.or(answer.remedy.take());
    }
    frame
}

/// Completes `head`, which says whose frame it is and what has become of it, with all that was on
/// the air.
pub fn describe_frame(
    state: &State,
    vault: &Vault,
    scope: &TenantScope,
    frame: &history::Frame,
    mut head: Frame,
) -> Frame {
    if let Some(trace) = frame.trace.as_ref().filter(|_| head.node.is_empty()) {
        head.node = member_name(state, trace.node);
    }
    let no_trace = Trace::default();
    let trace = frame.trace.as_ref().unwrap_or(&no_trace);
    let has_data = head.data.is_some()
        || frame.kind == FrameKind::Uplink
            && (matches!(frame.result, FrameResult::Accepted | FrameResult::Buffered)
                || !frame.data.is_empty());
    let plaintext = Some(&trace.mac_commands[..]).filter(|block| !block.is_empty());
    let receptions = frame.receptions.iter();
    let described = Frame {
        kind: frame.kind,
        outcome: frame.result,
        decided_after_ms: trace.decided_after_ms,
        dev_addr: frame.dev_addr,
        f_cnt: frame.f_cnt,
        f_port: frame.f_port,
        data: has_data.then(|| STANDARD.encode(&frame.data)),
        phy_payload: STANDARD.encode(&trace.phy_payload),
        fields: lorawan::Frame::parse(&trace.phy_payload).ok().map(|one| fields(&one, plaintext)),
        airtime_ms: frame.channel.and_then(|one| airtime_ms(one.modulation, &trace.phy_payload)),
        receptions: receptions.map(|one| reception(state, scope, frame, &head.node, one)).collect(),
        answer: trace.answer.as_ref().map(answer),
        ..head
    };
    decrypt_f_opts(state, vault, described)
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

/// Returns a member's name, or its raft id if the cluster has forgotten it.
fn member_name(state: &State, id: u64) -> String {
    state.member(NodeId(id)).map_or_else(|| id.to_string(), |member| member.identity.name.clone())
}

/// Returns the name of a device, if the device still belongs to `tenant`.
pub(super) fn device_name(
    state: &State,
    dev_eui: Option<DevEui>,
    tenant: Option<Id>,
) -> Option<String> {
    let device = state.device(dev_eui?)?;
    (state.tenant_of(device.application_id) == tenant).then(|| device.name.clone())
}

fn answer(stored: &Answer) -> FrameAnswer {
    let accepted = stored.attempts.iter().find(|one| one.status == Some(TxStatus::Ok));
    let window = accepted.map_or(1, |one| one.window);
    let sent = stored.failure.is_empty();
    let verdict = match sent {
        true => FrameOutcome::Sent { window, f_cnt_down: stored.f_cnt_down }.to_string(),
        false => stored.failure.clone(),
    };
    // If the gateways have refused, the last of them says what is wrong.
    let refusal = stored.attempts.last().filter(|_| accepted.is_none());
    FrameAnswer {
        sent,
        verdict,
        remedy: refusal.map(|last| of_status(last.status).to_owned()),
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
