//! Turns the record of a frame into the API's form: names, words and decoded fields.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clock::Duration;
use lorawan::{DevEui, TxStatus};
use mac::{AnswerTrace, AttemptTrace, FrameOutcome, NodeId, ReceptionTrace};
use reports::frame_text::{airtime_ms, data_of, data_rate, fields, of_status, tx_ack, values};
use reports::question::{Position, TenantScope};
use reports::{Frame, FrameAnswer, FrameAttempt, FrameReception};
use store::{Id, State};

use super::record::Record;
use crate::context::Context;
use crate::live_view;

/// Describes the record with this sequence number for a caller who may see it.
pub(super) fn describe(cx: &Context, scope: &TenantScope, sequence: u64, record: &Record) -> Frame {
    let trace = &record.trace;
    let parsed = lorawan::Frame::parse(&trace.phy_payload).ok();
    let on_air = parsed.as_ref().and_then(data_of);
    let content = trace.content.as_ref();
    let airtime = |best: &ReceptionTrace| airtime_ms(best.modulation, &trace.phy_payload);
    let device_name = device_name(&cx.state, trace.dev_eui, record.tenant);
    // The device's profile names the values, unless another tenant has the DevEUI by now.
    let own = trace.dev_eui.filter(|_| device_name.is_some());
    let frame = Frame {
        id: Position { boot: cx.boot, sequence }.id(cx.node.0),
        time: trace.received_at,
        node: cx.identity.name.clone(),
        kind: record.kind,
        outcome: record.result,
        level: record.level,
        reason: trace.outcome.reason().to_owned(),
        verdict: trace.outcome.to_string(),
        remedy: live_view::assess(&trace.outcome).2,
        decided_after_ms: trace.decided_after.map(millis),
        dev_eui: trace.dev_eui,
        device_name,
        application_id: record.application.map(|id| id.to_string()),
        dev_addr: record.dev_addr,
        gateway_id: record.gateway(),
        f_cnt: content.map(|content| content.f_cnt).or(on_air.map(|data| u32::from(data.fcnt))),
        f_port: on_air.map_or(content.and_then(|content| content.f_port), |data| data.f_port),
        data: content.map(|content| STANDARD.encode(&content.data)),
        values: values(&cx.state, own, record.values.iter().map(|it| (&*it.key, it))),
        phy_payload: STANDARD.encode(&trace.phy_payload),
        fields: parsed
            .as_ref()
            .map(|frame| fields(frame, content.map(|content| &content.mac_commands[..]))),
        airtime_ms: trace.receptions.first().and_then(airtime),
        receptions: trace.receptions.iter().map(|trace| reception(cx, scope, trace)).collect(),
        answer: trace.answer.as_deref().map(answer),
    };
    super::decrypt_f_opts(&cx.state, &cx.vault, frame)
}

fn reception(cx: &Context, scope: &TenantScope, trace: &ReceptionTrace) -> FrameReception {
    let gateway = cx.state.gateway(trace.gateway);
    let gateway = gateway.filter(|gateway| scope.covers(Some(gateway.tenant_id)));
    FrameReception {
        gateway_id: trace.gateway,
        gateway_name: gateway.map(|gateway| gateway.name.clone()),
        node: trace.via.map_or_else(|| cx.identity.name.clone(), |via| peer_name(cx, via)),
        frequency: trace.frequency_hz,
        data_rate: data_rate(trace.modulation),
        rssi: trace.rssi_dbm.map(i32::from),
        snr: trace.snr_ddb.map(|ddb| f64::from(ddb) / 10.0),
        after_ms: millis(trace.after),
    }
}

fn peer_name(cx: &Context, node: NodeId) -> String {
    let member = cx.state.member(node);
    member.map_or_else(|| node.0.to_string(), |member| member.identity.name.clone())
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

fn answer(trace: &AnswerTrace) -> FrameAnswer {
    let accepted = trace.attempts.iter().find(|one| one.status == Some(TxStatus::Ok));
    let sent = FrameOutcome::Sent {
        window: accepted.map_or(1, |one| one.window),
        f_cnt_down: trace.f_cnt_down,
    };
    let outcome = trace.failure.as_ref().unwrap_or(&sent);
    // If the gateways have refused, the last of them says what is wrong.
    let refusal = trace.attempts.last().filter(|_| accepted.is_none());
    let of_gateway = refusal.map(|last| of_status(last.status).to_owned());
    FrameAnswer {
        sent: trace.failure.is_none(),
        verdict: outcome.to_string(),
        remedy: live_view::assess(outcome).2.or(of_gateway),
        phy_payload: STANDARD.encode(&trace.phy_payload),
        fields: lorawan::Frame::parse(&trace.phy_payload).ok().map(|one| fields(&one, None)),
        f_cnt_down: trace.f_cnt_down,
        attempts: trace.attempts.iter().map(attempt).collect(),
    }
}

fn attempt(one: &AttemptTrace) -> FrameAttempt {
    FrameAttempt {
        gateway_id: one.gateway,
        window: one.window,
        frequency: one.frequency_hz,
        data_rate: data_rate(one.modulation),
        power: one.eirp_dbm,
        spare_ms: millis(one.spare),
        tx_ack: one.status.map(|status| tx_ack(status).to_owned()),
    }
}

fn millis(duration: Duration) -> u32 {
    u32::try_from(duration.as_millis()).unwrap_or(u32::MAX)
}
