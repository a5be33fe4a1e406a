//! Lets a node without a quorum publish uplinks over MQTT before they are committed. Each of these
//! early events is marked as *provisional*, because the cluster might still reject the uplink. To
//! publish uplinks before they are committed, set `minority.events = "provisional"` in the
//! configuration.
//!
//! If the cluster later accepts the uplink, a regular event follows the provisional one and has the
//! same event ID. The node later publishes exactly one outcome event: `confirmed` if the cluster
//! accepts the uplink, or `withdrawn` if it does not.

use std::sync::Arc;

use clock::{Now, WallTime};
use integration::event_json;
use mac::{AcceptUplink, EventKind, EventSource, FrameId};
use serde_json::{Value, json};
use store::{Event, EventRecord, Id, UpEvent};

use crate::context::Context;

pub(super) fn event_of(cx: &Context, name: &FrameId, heard_at: WallTime) -> Id {
    let FrameId { dev_eui, session_epoch, f_cnt, digest } = *name;
    let source = EventSource::Uplink { session_epoch, f_cnt, digest };
    cx.state.event_id(dev_eui, EventKind::Up, &source, heard_at)
}

/// Publishes an uplink over MQTT before the cluster has committed it, and marks the event as
/// provisional.
pub(crate) fn publish(cx: &mut Context, now: Now, accept: &AcceptUplink) {
    let Some(record) = cx.rules.provisional.then(|| record_of(cx, accept)).flatten() else {
        return;
    };
    let mut body = event_json::body(&record);
    body["provisional"] = json!(true);
    publish_locally(cx, now, &event_json::topic(&record), &body);
}

/// Returns the `up` event that the log will make of an uplink, without a sequence number.
pub(crate) fn record_of(cx: &Context, accept: &AcceptUplink) -> Option<EventRecord> {
    let device = cx.state.device(accept.dev_eui)?;
    let session = device.sessions.get(accept.session_epoch);
    let session = session.or(cx.local_sessions.session((accept.dev_eui, accept.session_epoch)));
    // An uplink that an older release has buffered has no DevAddr, and its session may have ended.
    let ended = device.sessions.get_ended(accept.session_epoch);
    let dev_addr = session.map(|one| one.dev_addr).or(ended.map(|one| one.dev_addr));
    let up = UpEvent {
        dev_addr: accept.dev_addr.or(dev_addr)?,
        adr: accept.adr,
        dr: accept.dr,
        f_cnt: accept.f_cnt,
        f_port: accept.f_port,
        confirmed: accept.confirmed,
        data: accept.data.clone(),
        receptions: accept.receptions.clone(),
        frequency_hz: accept.frequency_hz,
        modulation: accept.modulation,
        late: true,
        join_server: accept.join_server.clone(),
        object: accept.decoded.as_ref().and_then(mac::Decoded::object).map(str::to_owned),
        locations: cx.state.locations_of(&accept.receptions),
    };
    Some(EventRecord {
        sequence: 0,
        id: event_of(cx, &FrameId::of(accept), accept.received_at),
        time: accept.received_at,
        device: Arc::new(cx.state.device_info(device)),
        event: Event::Up(Box::new(up)),
        history: None,
    })
}

/// Publishes a `confirmed` or `withdrawn` event for an uplink that this node published before
/// it was committed.
///
/// * `outcome`: `Some(true)` if the cluster accepted the uplink, and `Some(false)` if the
///   cluster rejected it. `None` means that this node did not publish the uplink ahead of its
///   commit, so there is nothing to confirm or withdraw.
pub(crate) fn publish_outcome(cx: &mut Context, now: Now, name: &FrameId, outcome: Option<bool>) {
    let device = cx.state.device(name.dev_eui).filter(|_| cx.rules.provisional);
    let (Some(device), Some(accepted)) = (device, outcome) else { return };
    let kind = if accepted { "confirmed" } else { "withdrawn" };
    let application = device.application_id;
    let topic = format!("application/{application}/device/{}/event/{kind}", name.dev_eui);
    let body = json!({
        "deduplicationId": event_of(cx, name, now.wall).to_string(),
        "time": now.wall,
        "devEui": name.dev_eui.to_string(),
        "fCnt": name.f_cnt,
    });
    publish_locally(cx, now, &topic, &body);
}

fn publish_locally(cx: &mut Context, now: Now, topic: &str, body: &Value) {
    let json = body.to_string().into_bytes();
    cx.publish_notice(now, topic, json);
}
