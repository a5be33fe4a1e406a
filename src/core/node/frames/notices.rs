//! Publishes the `log` events that a node words itself.

use clock::Now;
use integration::event_json;
use mac::LogEvent;
use store::{DeviceLog, Feature};

use crate::context::Context;
use crate::frames::provisional;
use crate::live_view;

/// Gives an event of the MAC layer to the event log. Without a quorum, this node publishes it.
pub(crate) fn write_log(cx: &mut Context, now: Now, event: LogEvent) {
    let LogEvent { dev_eui, level, code, description, frame, context } = event;
    let id = frame.map(|frame| provisional::event_of(cx, &frame, now.wall));
    let id = id.map(|id| ("deduplication_id", id.to_string()));
    let context = context.into_iter().chain(id).map(|(name, value)| (name.to_owned(), value));
    let log = DeviceLog {
        dev_eui,
        level: live_view::log_level(level),
        code: live_view::log_code(code),
        description,
        context: context.collect(),
        application: None,
    };
    if cx.quorum && cx.state.supports(Feature::DeviceLogs) {
        return cx.propose_unawaited(log.into());
    }
    publish(cx, now, &log);
}

/// Publishes an event to this node's MQTT clients only.
pub(crate) fn publish(cx: &mut Context, now: Now, log: &DeviceLog) {
    let DeviceLog { dev_eui, level, code, description, context, application } = log;
    let Some(device) = cx.state.device(*dev_eui).filter(|_| application.is_none()) else { return };
    let info = cx.state.device_info(device);
    let (topic, json) = event_json::log_event(now.wall, &info, *level, *code, description, context);
    cx.publish_notice(now, &topic, json);
}
