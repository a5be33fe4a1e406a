//! Publishes the `log` events that a node words itself.

use std::collections::BTreeMap;

use clock::{Duration, Instant, Now};
use integration::event_json;
use mac::LogEvent;
use store::{DeviceLog, Feature, Id};

use crate::context::Context;
use crate::frames::provisional;
use crate::live_view;

/// A node writes so many events of the MAC layer in a second for each tenant.
const PER_SECOND_MAX: u32 = 50;

/// When each tenant's current second began, and its events since.
#[derive(Debug, Default)]
pub(crate) struct LogRates(BTreeMap<Id, (Instant, u32)>);

impl LogRates {
    fn allows(&mut self, now: Instant, tenant: Id) -> bool {
        self.0.retain(|_, (since, _)| now.since(*since) < Duration::from_secs(1));
        let (_, count) = self.0.entry(tenant).or_insert((now, 0));
        *count += 1;
        *count <= PER_SECOND_MAX
    }
}

/// Gives an event of the MAC layer to the event log. Without a quorum, this node publishes it.
pub(crate) fn write_log(cx: &mut Context, rates: &mut LogRates, now: Now, event: LogEvent) {
    let LogEvent { dev_eui, level, code, description, frame, context } = event;
    let tenant = cx.state.device(dev_eui).and_then(|it| cx.state.tenant_of(it.application_id));
    if !tenant.is_some_and(|tenant| rates.allows(now.instant, tenant)) {
        return;
    }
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_events_of_one_tenant_leave_room_for_those_of_another() {
        let (mut rates, at) = (LogRates::default(), Instant::from_millis);
        assert_eq!((0..60).filter(|_| rates.allows(at(0), Id([1; 16]))).count(), 50);
        assert!(rates.allows(at(1), Id([2; 16])));
        assert!(rates.allows(at(1_000), Id([1; 16])));
    }
}
