//! Publishes the `log` events that only this node's MQTT clients get. The event log lacks them.

use clock::Now;
use integration::event_json;
use lorawan::DevEui;
use mac::LogEvent;
use store::model::Tags;
use store::{LogCode, LogLevel};

use crate::context::Context;
use crate::frames::provisional;
use crate::live_view;

pub(crate) fn publish_log(cx: &mut Context, now: Now, event: LogEvent) {
    let LogEvent { dev_eui, level, code, description, frame, context } = event;
    let id = frame.map(|frame| provisional::event_of(cx, &frame, now.wall));
    let id = id.map(|id| ("deduplication_id", id.to_string()));
    let context = context.into_iter().chain(id).map(|(name, value)| (name.to_owned(), value));
    let level = live_view::log_level(level);
    let code = live_view::log_code(code);
    publish(cx, now, dev_eui, level, code, &description, &context.collect());
}

pub(crate) fn publish_error(
    cx: &mut Context,
    now: Now,
    dev_eui: DevEui,
    code: LogCode,
    text: &str,
) {
    publish(cx, now, dev_eui, LogLevel::Error, code, text, &Tags::new());
}

fn publish(
    cx: &mut Context,
    now: Now,
    dev_eui: DevEui,
    level: LogLevel,
    code: LogCode,
    description: &str,
    context: &Tags,
) {
    let Some(device) = cx.state.device(dev_eui) else { return };
    let info = cx.state.device_info(device);
    let (topic, json) = event_json::log_event(now.wall, &info, level, code, description, context);
    cx.publish_notice(now, &topic, json);
}

/// Publishes a `log` event about a queue item that the log does not have.
pub(crate) fn tell_of_item(
    cx: &mut Context,
    now: Now,
    (dev_eui, item): (DevEui, store::Id),
    level: LogLevel,
    code: LogCode,
    text: &str,
) {
    let context = Tags::from([("queue_item_id".to_owned(), item.to_string())]);
    publish(cx, now, dev_eui, level, code, text, &context);
}
