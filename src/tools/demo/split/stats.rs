//! Tracks what happens to each uplink during the network partition demo. The statistics do not rely
//! on the server's own reports. All data comes from the simulated devices, the simulated gateways
//! and the MQTT subscriber.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use clock::{Duration, Instant};
use lorawan::{DevAddr, Frame};
use serde_json::{Value, json};

/// The time that a device needs to send an uplink and wait for the acknowledgement. An uplink sent
/// less than three seconds before the partition heals might only be acknowledged afterwards. The
/// acknowledgement statistics therefore ignore uplinks from the last three seconds of the
/// partition.
const EXCHANGE: Duration = Duration::from_secs(3);

/// Identifies an uplink by DevAddr and frame counter, which starts anew with each join.
type Key = (DevAddr, u32);

/// The history of one uplink that carries a sensor reading.
#[derive(Debug, Default)]
struct UplinkHistory {
    confirmed: bool,
    sent_at: Instant,
    /// Whether the device was on the minority side of the network partition when it sent this
    /// uplink.
    cut_off: bool,
    /// The time at which the device received the acknowledgement for this uplink.
    acknowledged_at: Option<Instant>,
    /// The nodes that have received this uplink from a gateway.
    takers: BTreeSet<usize>,
    /// The ids of the MQTT events that were received for this uplink.
    events: BTreeSet<String>,
    /// The time at which the MQTT subscriber received the first event for this uplink.
    arrived_at: Option<Instant>,
}

/// A record of all uplinks and downlinks in the network partition demo.
#[derive(Debug, Default)]
pub(super) struct SplitStats {
    readings: BTreeMap<Key, UplinkHistory>,
    frames: BTreeMap<Bytes, Key>,
    /// Remembers the first downlink seen with each DevAddr and frame counter, in order to detect
    /// counter reuse.
    downlinks: BTreeMap<(DevAddr, u16), Bytes>,
    f_cnts_reused: usize,
    /// The time at which the network partition healed.
    joined_at: Option<Instant>,
    /// The sessions that began on the isolated side of the network partition.
    local_sessions: BTreeSet<DevAddr>,
}

/// A snapshot of the demo's statistics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Counts {
    /// Number of uplinks that the devices have sent, excluding retransmissions.
    pub(super) sent: usize,
    /// Number of uplinks that a node has accepted from a gateway.
    pub(super) accepted: usize,
    /// Number of confirmed uplinks that devices sent on the isolated side of the network partition.
    /// Uplinks sent in the last few seconds of the partition are excluded.
    pub(super) confirmed_alone: usize,
    /// Number of confirmed uplinks that the isolated node acknowledged while the network was
    /// partitioned. Uplinks sent in the last few seconds before the network recovered are excluded.
    pub(super) acknowledged: usize,
    /// Number of join-accepts that devices received from the isolated node.
    pub(super) joins: usize,
    /// Number of uplinks in the sessions of these joins that reached the MQTT subscriber.
    pub(super) after_join: usize,
    /// Number of delayed uplinks. An uplink is counted as delayed if it was sent on the minority
    /// side of the partition and reached the MQTT subscriber only after the network recovered.
    pub(super) late: usize,
    /// Time from the end of the partition until the last delayed uplink was delivered over MQTT.
    pub(super) caught_up: Duration,
    /// Number of uplinks that were accepted by nodes on both sides of the partition.
    pub(super) both: usize,
    /// Number of uplinks for which the MQTT subscriber received more than one distinct event.
    pub(super) duplicate: usize,
    /// Number of uplinks for which the MQTT subscriber has received no event.
    pub(super) lost: usize,
    /// Number of downlinks that reused the frame counter of a different downlink to the same
    /// device.
    pub(super) f_cnts_reused: usize,
}

impl SplitStats {
    /// Records that a device has sent an uplink.
    ///
    /// * `cut_off`: whether the sending device is on the isolated side of the network partition.
    pub(super) fn sent(
        &mut self,
        now: Instant,
        (dev_addr, fcnt): (DevAddr, u32),
        frame: &Bytes,
        cut_off: bool,
    ) {
        let confirmed = matches!(Frame::parse(frame), Ok(Frame::Data(data)) if data.confirmed);
        let new = || UplinkHistory { confirmed, sent_at: now, cut_off, ..UplinkHistory::default() };
        self.readings.entry((dev_addr, fcnt)).or_insert_with(new);
        self.frames.insert(frame.clone(), (dev_addr, fcnt));
    }

    /// Records that a gateway has forwarded an uplink and the given node has accepted it.
    pub(super) fn taken(&mut self, node: usize, frame: &Bytes) {
        let key = self.frames.get(frame);
        if let Some(reading) = key.and_then(|key| self.readings.get_mut(key)) {
            reading.takers.insert(node);
        }
    }

    /// Records that a device has received the acknowledgement for an uplink.
    pub(super) fn acknowledged(&mut self, now: Instant, dev_addr: DevAddr, fcnt: u32) {
        if let Some(reading) = self.readings.get_mut(&(dev_addr, fcnt)) {
            reading.acknowledged_at.get_or_insert(now);
        }
    }

    /// Records an uplink event that the MQTT subscriber has received.
    pub(super) fn arrived(&mut self, now: Instant, dev_addr: DevAddr, fcnt: u32, id: &str) {
        let reading = self.readings.entry((dev_addr, fcnt)).or_default();
        reading.events.insert(id.to_owned());
        reading.arrived_at.get_or_insert(now);
    }

    /// Records that a gateway has transmitted a downlink. Sending the same frame to a device twice
    /// is allowed, but two different frames must never have the same frame counter.
    pub(super) fn downlink_sent(&mut self, frame: &Bytes) {
        let Ok(Frame::Data(data)) = Frame::parse(frame) else { return };
        let first = self.downlinks.entry((data.dev_addr, data.fcnt)).or_insert(frame.clone());
        self.f_cnts_reused += usize::from(first != frame);
    }

    /// Records that a device has joined on the isolated side of the network partition.
    pub(super) fn activated_alone(&mut self, dev_addr: DevAddr) {
        self.local_sessions.insert(dev_addr);
    }

    /// Records that the network partition has healed.
    pub(super) fn joined(&mut self, now: Instant) {
        self.joined_at = Some(now);
    }

    /// Returns whether an MQTT event has arrived for every uplink.
    pub(super) fn is_complete(&self) -> bool {
        self.readings.values().all(|reading| !reading.events.is_empty())
    }

    /// Returns whether every device has received at least `least` acknowledgements.
    pub(super) fn is_warm(&self, devices: usize, least: usize) -> bool {
        let mut acknowledged = BTreeMap::<DevAddr, usize>::new();
        for ((dev_addr, _), reading) in &self.readings {
            *acknowledged.entry(*dev_addr).or_default() +=
                usize::from(reading.acknowledged_at.is_some());
        }
        acknowledged.len() == devices && acknowledged.values().all(|count| *count >= least)
    }

    /// Computes the statistics for the demo so far.
    pub(super) fn counts(&self) -> Counts {
        let mut counts = Counts { f_cnts_reused: self.f_cnts_reused, ..Counts::default() };
        counts.joins = self.local_sessions.len();
        for ((dev_addr, _), reading) in &self.readings {
            let is_local = self.local_sessions.contains(dev_addr);
            counts.after_join += usize::from(is_local && !reading.events.is_empty());
            counts.sent += 1;
            counts.accepted += usize::from(!reading.takers.is_empty());
            counts.both += usize::from(reading.takers.len() > 1);
            counts.duplicate += usize::from(reading.events.len() > 1);
            counts.lost += usize::from(reading.events.is_empty());
            if !reading.cut_off {
                continue;
            }
            let before = |at: Instant| self.joined_at.is_none_or(|joined| at <= joined);
            if reading.confirmed && before(reading.sent_at + EXCHANGE) {
                counts.confirmed_alone += 1;
                counts.acknowledged += usize::from(reading.acknowledged_at.is_some_and(before));
            }
            if let (Some(arrived), Some(joined)) = (reading.arrived_at, self.joined_at)
                && arrived >= joined
            {
                counts.late += 1;
                counts.caught_up = counts.caught_up.max(arrived.since(joined));
            }
        }
        counts
    }
}

impl Counts {
    /// Returns the statistics as JSON.
    pub(super) fn json(&self) -> Value {
        json!({"ledger": {
            "sent": self.sent,
            "accepted": self.accepted,
            "confirmedWhileCutOff": self.confirmed_alone,
            "acknowledgedWhileCutOff": self.acknowledged,
            "joinedWhileCutOff": self.joins,
            "deliveredAfterJoin": self.after_join,
            "late": self.late,
            "heardByBothSides": self.both,
            "duplicate": self.duplicate,
            "lost": self.lost,
            "numbersUsedTwice": self.f_cnts_reused,
        }})
    }

    /// Formats the statistics as a human-readable table.
    pub(super) fn table(&self) -> [String; 8] {
        let row = |name: &str, count: usize, what: &str| format!("{name:<28}{count:>5}   {what}");
        let acknowledged =
            format!("of {} confirmed readings that only n3 heard", self.confirmed_alone);
        let late = format!(
            "buffered by n3, delivered within {:.1} s of the return",
            self.caught_up.as_secs_f64()
        );
        let joins = format!("by n3 alone; {} readings since then were delivered", self.after_join);
        let both = format!("although nodes on both sides took {} of the readings", self.both);
        [
            row("sent", self.sent, "readings, by the devices"),
            row("accepted", self.accepted, "from a gateway, by a node"),
            row("acknowledged while cut off", self.acknowledged, &acknowledged),
            row("joined while cut off", self.joins, &joins),
            row("late", self.late, &late),
            row("duplicate", self.duplicate, &both),
            row("lost", self.lost, "readings that no MQTT event has delivered"),
            row("frame counters used twice", self.f_cnts_reused, "by downlinks to the same device"),
        ]
    }

    /// Returns an error message if an uplink was lost or duplicated, or a downlink frame counter
    /// was reused. Otherwise returns `None`.
    pub(super) fn failure(&self) -> Option<String> {
        let Self { lost, duplicate, f_cnts_reused, .. } = self;
        (lost + duplicate + f_cnts_reused > 0).then(|| {
            format!(
                "{lost} readings were lost, {duplicate} delivered twice, and {f_cnts_reused} \
                 downlink frame counters used twice"
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DEVICE: DevAddr = DevAddr::from_be_bytes([1; 4]);

    /// Builds a test frame with frame counter 7. The payload is not encrypted, and the MIC is
    /// invalid.
    fn frame(mhdr: u8, payload: u8) -> Bytes {
        Bytes::copy_from_slice(&[mhdr, 1, 2, 3, 4, 0, 7, 0, 1, payload, 0, 0, 0, 0])
    }

    #[test]
    fn a_reading_is_lost_until_its_event_arrives() {
        let (mut stats, up) = (SplitStats::default(), frame(0x80, 1));
        let (joined, later) = (Instant::from_millis(5_000), Instant::from_millis(6_500));
        stats.sent(Instant::ZERO, (DEVICE, 7), &up, true);
        stats.sent(later, (DEVICE, 7), &up, false);
        stats.taken(2, &up);
        let seen = stats.counts();
        assert_eq!(
            (seen.sent, seen.accepted, seen.confirmed_alone, seen.acknowledged),
            (1, 1, 1, 0)
        );
        assert_eq!((seen.lost, seen.late), (1, 0));
        assert!(seen.failure().is_some() && !stats.is_complete() && !stats.is_warm(1, 1));
        stats.acknowledged(Instant::from_millis(1_000), DEVICE, 7);
        stats.joined(joined);
        stats.arrived(later, DEVICE, 7, "a");
        stats.arrived(later, DEVICE, 7, "a");
        stats.taken(0, &up);
        let seen = stats.counts();
        assert_eq!((seen.acknowledged, seen.late, seen.both, seen.duplicate), (1, 1, 1, 0));
        assert_eq!(seen.caught_up, Duration::from_millis(1_500));
        assert!(seen.failure().is_none() && stats.is_complete() && stats.is_warm(1, 1));
        assert!(!stats.is_warm(2, 1) && !stats.is_warm(1, 2));
        stats.arrived(later, DEVICE, 7, "b");
        assert_eq!(stats.counts().duplicate, 1);
        assert!(stats.counts().failure().is_some());
    }

    #[test]
    fn only_acknowledgements_before_the_links_return_show_what_a_node_can_do_alone() {
        let mut stats = SplitStats::default();
        for (fcnt, sent, acknowledged) in [(1, 0, 1_000), (2, 1_000, 6_000), (3, 3_000, 4_000)] {
            let at = Instant::from_millis;
            stats.sent(at(sent), (DEVICE, fcnt), &frame(0x80, 1), true);
            stats.acknowledged(at(acknowledged), DEVICE, fcnt);
        }
        stats.joined(Instant::from_millis(5_000));
        let seen = stats.counts();
        assert_eq!((seen.confirmed_alone, seen.acknowledged), (2, 1));
    }

    #[test]
    fn a_new_session_counts_its_frames_anew() {
        let (mut stats, new) = (SplitStats::default(), DevAddr::from_be_bytes([2; 4]));
        stats.arrived(Instant::ZERO, DEVICE, 7, "a");
        stats.activated_alone(new);
        stats.sent(Instant::ZERO, (new, 7), &frame(0x80, 1), true);
        assert_eq!((stats.counts().lost, stats.counts().after_join), (1, 0));
        stats.arrived(Instant::ZERO, new, 7, "b");
        let seen = stats.counts();
        assert_eq!((seen.joins, seen.after_join, seen.failure()), (1, 1, None));
    }

    #[test]
    fn only_different_frames_use_a_frame_counter_twice() {
        let mut stats = SplitStats::default();
        stats.downlink_sent(&frame(0x60, 1));
        stats.downlink_sent(&frame(0x60, 1));
        assert_eq!(stats.counts().failure(), None);
        stats.downlink_sent(&frame(0x60, 2));
        assert_eq!(stats.counts().f_cnts_reused, 1);
        assert!(stats.counts().failure().is_some());
    }
}
