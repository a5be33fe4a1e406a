//! Counts what happens to each reading. The counts come from the simulated devices and gateways and
//! from the MQTT subscriber, and from no report of the server about itself.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use clock::{Duration, Instant};
use lorawan::{DevAddr, DevEui, Frame};
use serde_json::{Value, json};

/// Time that a device needs to send a reading and to listen for the acknowledgement. Readings that
/// were sent shortly before the links returned do not show what a node can do alone.
const EXCHANGE: Duration = Duration::from_secs(3);

/// Identifies a reading by its device and its frame counter.
type Key = (DevEui, u32);

/// The course of one reading.
#[derive(Debug, Default)]
struct Reading {
    confirmed: bool,
    sent_at: Instant,
    /// Whether only the node that was cut off could receive the reading.
    cut_off: bool,
    /// When the device received an acknowledgement.
    acknowledged_at: Option<Instant>,
    /// The nodes that have received this uplink from a gateway.
    takers: BTreeSet<usize>,
    /// The ids of its events.
    events: BTreeSet<String>,
    /// When the first event arrived.
    arrived_at: Option<Instant>,
}

/// All readings and downlinks of the demonstration.
#[derive(Debug, Default)]
pub(super) struct Ledger {
    readings: BTreeMap<Key, Reading>,
    frames: BTreeMap<Bytes, Key>,
    /// The first frame with each downlink number of a device.
    downlinks: BTreeMap<(DevAddr, u16), Bytes>,
    numbers_twice: usize,
    /// When the links returned.
    joined_at: Option<Instant>,
}

/// The counts at one moment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Counts {
    /// Readings that the devices have sent, without repetitions.
    pub(super) sent: usize,
    /// Readings that a node has taken from a gateway.
    pub(super) accepted: usize,
    /// Confirmed readings that only the node that was cut off could receive, without those of the
    /// last seconds.
    pub(super) asked: usize,
    /// The part of `asked` whose device received an acknowledgement before the links returned.
    pub(super) acknowledged: usize,
    /// Readings that the node took while it was cut off, and that arrived after the links returned.
    pub(super) late: usize,
    /// Time from the return of the links to the last late reading.
    pub(super) caught_up: Duration,
    /// Readings that nodes on both sides have taken.
    pub(super) both: usize,
    /// Readings that the subscriber got as more than one event.
    pub(super) duplicate: usize,
    /// Readings without an event.
    pub(super) lost: usize,
    /// Downlinks with a number that the device had seen in another downlink.
    pub(super) numbers_twice: usize,
}

impl Ledger {
    /// Records that a device sends a reading.
    ///
    /// * `cut_off`: whether only a node that is cut off receives the device.
    pub(super) fn sent(
        &mut self,
        now: Instant,
        (dev_eui, fcnt): (DevEui, u32),
        frame: &Bytes,
        cut_off: bool,
    ) {
        let confirmed = matches!(Frame::parse(frame), Ok(Frame::Data(data)) if data.confirmed);
        let new = || Reading { confirmed, sent_at: now, cut_off, ..Reading::default() };
        self.readings.entry((dev_eui, fcnt)).or_insert_with(new);
        self.frames.insert(frame.clone(), (dev_eui, fcnt));
    }

    /// Records that a node has taken a reading from a gateway.
    pub(super) fn taken(&mut self, node: usize, frame: &Bytes) {
        let key = self.frames.get(frame);
        if let Some(reading) = key.and_then(|key| self.readings.get_mut(key)) {
            reading.takers.insert(node);
        }
    }

    /// Records that a device has received the acknowledgement of a reading.
    pub(super) fn acknowledged(&mut self, now: Instant, dev_eui: DevEui, fcnt: u32) {
        if let Some(reading) = self.readings.get_mut(&(dev_eui, fcnt)) {
            reading.acknowledged_at.get_or_insert(now);
        }
    }

    /// Records an event that the subscriber has received.
    pub(super) fn arrived(&mut self, now: Instant, dev_eui: DevEui, fcnt: u32, id: &str) {
        let reading = self.readings.entry((dev_eui, fcnt)).or_default();
        reading.events.insert(id.to_owned());
        reading.arrived_at.get_or_insert(now);
    }

    /// Records that a gateway sends a downlink. A device may get the same frame twice, but never
    /// two frames with one number.
    pub(super) fn radiated(&mut self, frame: &Bytes) {
        let Ok(Frame::Data(data)) = Frame::parse(frame) else { return };
        let first = self.downlinks.entry((data.dev_addr, data.fcnt)).or_insert(frame.clone());
        self.numbers_twice += usize::from(first != frame);
    }

    /// Records that the links have returned.
    pub(super) fn joined(&mut self, now: Instant) {
        self.joined_at = Some(now);
    }

    /// Returns whether each reading has an event.
    pub(super) fn is_complete(&self) -> bool {
        self.readings.values().all(|reading| !reading.events.is_empty())
    }

    /// Returns whether each device has received at least `least` acknowledgements.
    pub(super) fn is_warm(&self, devices: usize, least: usize) -> bool {
        let mut acknowledged = BTreeMap::<DevEui, usize>::new();
        for ((dev_eui, _), reading) in &self.readings {
            *acknowledged.entry(*dev_eui).or_default() +=
                usize::from(reading.acknowledged_at.is_some());
        }
        acknowledged.len() == devices && acknowledged.values().all(|count| *count >= least)
    }

    /// Counts everything that has happened so far.
    pub(super) fn counts(&self) -> Counts {
        let mut counts = Counts { numbers_twice: self.numbers_twice, ..Counts::default() };
        for reading in self.readings.values() {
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
                counts.asked += 1;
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
    /// Returns the counts as JSON for programs.
    pub(super) fn json(&self) -> Value {
        json!({"ledger": {
            "sent": self.sent,
            "accepted": self.accepted,
            "confirmedWhileCutOff": self.asked,
            "acknowledgedWhileCutOff": self.acknowledged,
            "late": self.late,
            "heardByBothSides": self.both,
            "duplicate": self.duplicate,
            "lost": self.lost,
            "numbersUsedTwice": self.numbers_twice,
        }})
    }

    /// Returns the counts as a table for people.
    pub(super) fn table(&self) -> [String; 7] {
        let row = |name: &str, count: usize, what: &str| format!("{name:<28}{count:>5}   {what}");
        let acknowledged = format!("of {} confirmed readings that only n3 heard", self.asked);
        let late = format!(
            "kept by n3, delivered within {:.1} s of the return",
            self.caught_up.as_secs_f64()
        );
        let both = format!("although nodes on both sides took {} of the readings", self.both);
        [
            row("sent", self.sent, "readings, by the devices"),
            row("accepted", self.accepted, "from a gateway, by a node"),
            row("acknowledged while cut off", self.acknowledged, &acknowledged),
            row("late", self.late, &late),
            row("duplicate", self.duplicate, &both),
            row("lost", self.lost, "readings that no MQTT event has delivered"),
            row("numbers used twice", self.numbers_twice, "by downlinks to the same device"),
        ]
    }

    /// Returns what went wrong; `None` if the server has kept its promises.
    pub(super) fn failure(&self) -> Option<String> {
        let Self { lost, duplicate, numbers_twice, .. } = self;
        (lost + duplicate + numbers_twice > 0).then(|| {
            format!(
                "{lost} readings were lost, {duplicate} delivered twice, and {numbers_twice} \
                 downlink numbers used twice"
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DEVICE: DevEui = DevEui::from_be_bytes([1; 8]);

    /// Makes a frame with the frame counter 7. The payload is not encrypted, and the MIC is wrong.
    fn frame(mhdr: u8, payload: u8) -> Bytes {
        Bytes::copy_from_slice(&[mhdr, 1, 2, 3, 4, 0, 7, 0, 1, payload, 0, 0, 0, 0])
    }

    #[test]
    fn a_reading_is_lost_until_its_event_arrives() {
        let (mut ledger, up) = (Ledger::default(), frame(0x80, 1));
        let (joined, later) = (Instant::from_millis(5_000), Instant::from_millis(6_500));
        ledger.sent(Instant::ZERO, (DEVICE, 7), &up, true);
        ledger.sent(later, (DEVICE, 7), &up, false);
        ledger.taken(2, &up);
        let seen = ledger.counts();
        assert_eq!((seen.sent, seen.accepted, seen.asked, seen.acknowledged), (1, 1, 1, 0));
        assert_eq!((seen.lost, seen.late), (1, 0));
        assert!(seen.failure().is_some() && !ledger.is_complete() && !ledger.is_warm(1, 1));
        ledger.acknowledged(Instant::from_millis(1_000), DEVICE, 7);
        ledger.joined(joined);
        ledger.arrived(later, DEVICE, 7, "a");
        ledger.arrived(later, DEVICE, 7, "a");
        ledger.taken(0, &up);
        let seen = ledger.counts();
        assert_eq!((seen.acknowledged, seen.late, seen.both, seen.duplicate), (1, 1, 1, 0));
        assert_eq!(seen.caught_up, Duration::from_millis(1_500));
        assert!(seen.failure().is_none() && ledger.is_complete() && ledger.is_warm(1, 1));
        assert!(!ledger.is_warm(2, 1) && !ledger.is_warm(1, 2));
        ledger.arrived(later, DEVICE, 7, "b");
        assert_eq!(ledger.counts().duplicate, 1);
        assert!(ledger.counts().failure().is_some());
    }

    #[test]
    fn only_acknowledgements_before_the_links_return_show_what_a_node_can_do_alone() {
        let mut ledger = Ledger::default();
        for (fcnt, sent, acknowledged) in [(1, 0, 1_000), (2, 1_000, 6_000), (3, 3_000, 4_000)] {
            let at = Instant::from_millis;
            ledger.sent(at(sent), (DEVICE, fcnt), &frame(0x80, 1), true);
            ledger.acknowledged(at(acknowledged), DEVICE, fcnt);
        }
        ledger.joined(Instant::from_millis(5_000));
        let seen = ledger.counts();
        assert_eq!((seen.asked, seen.acknowledged), (2, 1));
    }

    #[test]
    fn only_different_frames_use_a_number_twice() {
        let mut ledger = Ledger::default();
        ledger.radiated(&frame(0x60, 1));
        ledger.radiated(&frame(0x60, 1));
        assert_eq!(ledger.counts().failure(), None);
        ledger.radiated(&frame(0x60, 2));
        assert_eq!(ledger.counts().numbers_twice, 1);
        assert!(ledger.counts().failure().is_some());
    }
}
