//! Gives each uplink of a device a time of its own.
//!
//! One datagram of a backlog can have many frames of a device, and some gateways give them all the
//! time at which they send them. A time series database keeps one point for each time, so equal
//! times would lose all of them but one.

use std::collections::BTreeMap;

use clock::{Duration, WallTime};
use lorawan::DevEui;

/// Beyond so many entries, the one with the earliest time is forgotten.
const ENTRIES_MAX: usize = 4_096;

/// How many uplinks of a device have had the same time.
#[derive(Debug, Default)]
pub(super) struct EventTimes(BTreeMap<(WallTime, DevEui), u64>);

impl EventTimes {
    /// Returns `time`, and a microsecond more for each further uplink.
    pub(super) fn next(&mut self, time: WallTime, dev_eui: DevEui) -> WallTime {
        if self.0.len() >= ENTRIES_MAX && !self.0.contains_key(&(time, dev_eui)) {
            self.0.pop_first();
        }
        let earlier = self.0.entry((time, dev_eui)).and_modify(|count| *count += 1).or_default();
        time.saturating_add(Duration::from_micros(*earlier))
    }
}
