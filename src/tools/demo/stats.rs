//! Counts the frames and events during `tern demo`. The most important figure is the number of lost
//! uplinks. An uplink is considered lost if a node acknowledged it to a gateway but the MQTT
//! subscriber received no event for it.

use std::collections::{BTreeMap, BTreeSet};

use api::wire::DemoStatus;
use bytes::Bytes;
use clock::{Duration, Instant};
use serde_json::{Value, json};

/// How long the demo waits for an uplink's MQTT event before it counts the uplink as lost. If an
/// uplink's MQTT event arrives after this timeout, the demo removes the uplink from the count of
/// lost uplinks.
const EVENT_WAIT_MAX: Duration = Duration::from_secs(15);

/// Identifies an uplink by DevEUI and frame counter.
type Uplink = (String, u32);

/// The demo's counters, which are used for the final summary.
#[derive(Debug, Default)]
pub(super) struct Stats {
    /// DevEUIs of the devices for which a `join` event has arrived.
    pub(super) joined: BTreeSet<String>,
    /// Number of uplinks that the devices have sent, excluding retransmissions.
    pub(super) sent: u32,
    /// Number of confirmed uplinks for which the device has received an acknowledgement.
    pub(super) answered: u32,
    /// Number of downlinks that the application has queued.
    pub(super) queued: u32,
    /// Number of downlinks that the devices have received.
    pub(super) heard: u32,
    /// Event ids of the confirmed downlinks that the devices have acknowledged.
    pub(super) acknowledged: BTreeSet<String>,
    /// When a node was last dead or cut off. Uplinks can wait that long.
    pub(super) outage_at: Option<Instant>,
    on_air: BTreeMap<Bytes, Uplink>,
    accepted: BTreeMap<Uplink, Instant>,
    delivered: BTreeMap<Uplink, String>,
}

impl Stats {
    /// Records that a device has transmitted an uplink.
    pub(super) fn transmitted(&mut self, frame: Bytes, dev_eui: String, fcnt: u32, again: bool) {
        self.sent += u32::from(!again);
        self.on_air.insert(frame, (dev_eui, fcnt));
    }

    /// Records that a node has acknowledged the gateway's PUSH_DATA for an uplink. The demo now
    /// considers the uplink accepted.
    pub(super) fn accepted(&mut self, now: Instant, frame: &Bytes) {
        if let Some(uplink) = self.on_air.get(frame) {
            self.accepted.entry(uplink.clone()).or_insert(now);
        }
    }

    /// Records that the MQTT subscriber has received the event for an uplink.
    ///
    /// * Returns whether this is the first event for the uplink.
    pub(super) fn delivered(&mut self, dev_eui: &str, fcnt: u32, id: &str) -> bool {
        self.delivered.insert((dev_eui.to_owned(), fcnt), id.to_owned()).is_none()
    }

    /// Iterates over the accepted uplinks that have not produced an MQTT event yet. For each
    /// uplink, the iterator yields the time at which a node accepted it.
    fn open(&self) -> impl Iterator<Item = &Instant> {
        let open = self.accepted.iter().filter(|(uplink, _)| !self.delivered.contains_key(*uplink));
        open.map(|(_, at)| at)
    }

    /// Reports whether every accepted uplink has produced an event, and every queued downlink has
    /// reached its device.
    pub(super) fn is_complete(&self) -> bool {
        self.open().next().is_none() && self.heard >= self.queued
    }

    /// Returns the number of lost uplinks, meaning uplinks that a node accepted but whose MQTT
    /// event has not arrived.
    ///
    /// * `now`: the current time. After the demo has ended, `now` is `None`, and every undelivered
    ///   uplink is counted as lost. While the demo is running, an undelivered uplink only counts as
    ///   lost after a grace period (`EVENT_WAIT_MAX`).
    pub(super) fn lost(&self, now: Option<Instant>) -> usize {
        let waiting_since = self.open().map(|at| self.outage_at.map_or(*at, |end| end.max(*at)));
        waiting_since.filter(|at| now.is_none_or(|now| now.since(*at) > EVENT_WAIT_MAX)).count()
    }

    /// Formats the counters as one human-readable line.
    pub(super) fn line(&self, now: Option<Instant>) -> String {
        let lost = self.lost(now);
        let open = self.open().count() - lost;
        let way = if open > 0 { format!(" / on its way {open}") } else { String::new() };
        format!(
            "uplinks accepted {} / delivered {}{way} / lost {lost}",
            self.accepted.len(),
            self.accepted.len() - open - lost,
        )
    }

    /// Returns the counters for the web page.
    pub(super) fn status(&self, now: Instant) -> DemoStatus {
        let accepted = self.accepted.len() as u64;
        let delivered = accepted - self.open().count() as u64;
        DemoStatus {
            accepted,
            delivered,
            lost: self.lost(Some(now)) as u64,
            ..DemoStatus::default()
        }
    }

    /// Returns the counters as JSON.
    pub(super) fn json(&self, now: Option<Instant>) -> Value {
        let lost = self.lost(now);
        let accepted = self.accepted.len();
        let delivered = accepted - self.open().count();
        json!({"ledger": {"accepted": accepted, "delivered": delivered, "lost": lost}})
    }

    /// Returns the three lines of the final summary.
    pub(super) fn summary(&self, devices: usize) -> [String; 3] {
        [
            format!("joined     {} of {devices} devices", self.joined.len()),
            format!(
                "uplinks    {} sent, {} delivered, {} acknowledged to their device",
                self.sent,
                self.delivered.len(),
                self.answered
            ),
            format!(
                "downlinks  {} queued, {} heard by devices, {} acknowledged",
                self.queued,
                self.heard,
                self.acknowledged.len()
            ),
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_accepted_is_on_its_way_and_then_lost_or_delivered() {
        let mut stats = Stats::default();
        let frame = Bytes::from_static(b"frame");
        let (then, later) = (Instant::ZERO, Instant::ZERO + Duration::from_secs(16));
        stats.transmitted(frame.clone(), "a".into(), 1, false);
        assert!(stats.line(Some(then)).contains("accepted 0 / delivered 0 / lost 0"));
        stats.accepted(then, &frame);
        stats.accepted(later, &frame);
        let line = stats.line(Some(then));
        assert!(line.ends_with("accepted 1 / delivered 0 / on its way 1 / lost 0"), "{line}");
        assert!(stats.line(Some(later)).ends_with("delivered 0 / lost 1"));
        assert_eq!(stats.lost(None), 1);
        assert!(stats.delivered("a", 1, "id") && !stats.delivered("a", 1, "id"));
        assert!(stats.line(None).ends_with("accepted 1 / delivered 1 / lost 0"));
        assert!(stats.is_complete());
    }
}
