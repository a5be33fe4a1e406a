//! Gives each uplink of a device a time of its own.
//!
//! One datagram of a backlog can have many frames of a device, and some gateways give them all the
//! time at which they send them. A time series database keeps one point for each time, so equal
//! times would lose all of them but one. ThingsBoard's times are whole milliseconds.

use std::collections::VecDeque;

use clock::{Duration, WallTime};
use lorawan::DevEui;

use crate::machine::lookup_table::{LookupTable, Salt};

/// Beyond so many entries, the oldest is forgotten.
const ENTRIES_MAX: usize = 4_096;

/// A device, and a Unix time in milliseconds.
type Slot = (DevEui, i64);

/// The milliseconds that recent uplinks have got.
#[derive(Debug)]
pub(crate) struct EventTimes {
    /// With each, the next millisecond that may be free.
    taken: LookupTable<Slot, i64>,
    oldest_first: VecDeque<Slot>,
}

impl EventTimes {
    pub(crate) const fn new(salt: Salt) -> Self {
        Self { taken: LookupTable::new(salt), oldest_first: VecDeque::new() }
    }

    /// Returns `time`, moved into the first millisecond that no uplink of the device has.
    pub(crate) fn next(&mut self, time: WallTime, dev_eui: DevEui) -> WallTime {
        let wanted_ms = time.unix_micros() / 1_000;
        let mut free_ms = wanted_ms;
        while let Some(next_ms) = self.taken.get(&(dev_eui, free_ms)) {
            free_ms = *next_ms;
        }
        self.taken.insert((dev_eui, wanted_ms), free_ms + 1);
        self.taken.insert((dev_eui, free_ms), free_ms + 1);
        self.oldest_first.push_back((dev_eui, free_ms));
        if self.oldest_first.len() > ENTRIES_MAX
            && let Some(oldest) = self.oldest_first.pop_front()
        {
            self.taken.remove(&oldest);
        }
        time.saturating_add(Duration::from_millis(free_ms.abs_diff(wanted_ms)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn uplinks_of_one_device_never_share_a_millisecond() {
        let mut times = EventTimes::new(Salt::default());
        let mut next = |device, micros| {
            let time = WallTime::UNIX_EPOCH.saturating_add(Duration::from_micros(micros));
            times.next(time, DevEui::from_be_bytes([device; 8])).unix_micros()
        };
        let given = [0, 0, 400, 1_500, 9_000].map(|micros| next(1, micros));
        assert_eq!(given, [0, 1_000, 2_400, 3_500, 9_000]);
        assert_eq!(next(2, 0), 0);
    }
}
