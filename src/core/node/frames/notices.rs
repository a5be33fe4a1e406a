//! Publishes the `log` events that only this node's MQTT clients get. The event log lacks them.

use broker::BrokerView;
use clock::Now;
use integration::event_json;
use lorawan::DevEui;
use mac::LogEvent;
use store::model::Tags;
use store::{LogCode, LogLevel};

use crate::live_view;
use crate::machine::Node;

impl Node {
    pub(super) fn publish_log(&mut self, now: Now, event: LogEvent) {
        let LogEvent { dev_eui, level, code, description, frame, context } = event;
        let id = frame.map(|frame| ("deduplication_id", self.event_of(&frame).to_string()));
        let context = context.into_iter().chain(id).map(|(name, it)| (name.to_owned(), it));
        let kind = (live_view::log_level(level), live_view::log_code(code));
        self.notice_with(now, dev_eui, kind, (&description, &context.collect()));
    }

    pub(crate) fn notice(
        &mut self,
        now: Now,
        dev_eui: DevEui,
        kind: (LogLevel, LogCode),
        text: &str,
    ) {
        self.notice_with(now, dev_eui, kind, (text, &Tags::new()));
    }

    fn notice_with(
        &mut self,
        now: Now,
        dev_eui: DevEui,
        (level, code): (LogLevel, LogCode),
        (description, context): (&str, &Tags),
    ) {
        let Some(device) = self.state.device(dev_eui) else { return };
        let info = self.state.device_info(device);
        let (topic, json) =
            event_json::log_event(now.wall, &info, level, code, description, context);
        self.broker.handle_notice(BrokerView { now, state: &self.state }, &topic, json);
    }
}
