//! Mirrors how a station blocks a band after each frame, for a multiple of its air time. It drops
//! a downlink or a beacon in a blocked band without a word. Source: `update_DC` in `s2e.c`.

use clock::{Duration, GpsTime, Instant};
use lorawan::{Downlink, DownlinkTiming};

use crate::Blocked;
use crate::beacon::{BEACON_PERIOD, BeaconPlan};

/// Allows for the jitter of the link, by which the two clocks differ.
const MARGIN: Duration = Duration::from_millis(30);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Rule {
    None,
    Eu868,
    PerChannel(u32),
}

#[derive(Debug)]
struct Booking {
    flight: u16,
    /// Identifies the band: see [`Bands::band`].
    band: u32,
    frequency_hz: u32,
    from: Instant,
    until: Instant,
}

/// The bands that one station has blocked, or will block.
#[derive(Debug)]
pub(crate) struct Bands {
    rule: Rule,
    bookings: Vec<Booking>,
}

/// The ranges of EU868 with their factors. The first that contains a frequency counts.
const EU868: [([u32; 2], u32); 4] = [
    ([869_400_000, 869_650_000], 10),
    ([868_000_000, 868_600_000], 100),
    ([869_700_000, 870_000_000], 100),
    ([863_000_000, 867_999_999], 1_000),
];

impl Bands {
    pub(crate) fn of(station_region: &str) -> Self {
        let rule = match station_region {
            "EU863" | "EU868" => Rule::Eu868,
            "AS923JP" | "AS923-1" => Rule::PerChannel(10),
            "KR920" => Rule::PerChannel(50),
            _ => Rule::None,
        };
        Self { rule, bookings: Vec::new() }
    }

    pub(crate) fn limits(&self) -> bool {
        self.rule != Rule::None
    }

    /// Returns a number for the band of a frequency, and its factor.
    fn band(&self, frequency_hz: u32) -> (u32, u32) {
        match self.rule {
            Rule::None => (0, 0),
            Rule::PerChannel(factor) => (frequency_hz, factor),
            Rule::Eu868 => {
                let found =
                    EU868.iter().find(|([from, to], _)| (*from..=*to).contains(&frequency_hz));
                let factor = found.map_or(1_000, |(_, factor)| *factor);
                (factor, factor)
            }
        }
    }

    fn booking(&self, flight: u16, downlink: &Downlink, from: Instant) -> Booking {
        let (frequency_hz, (band, factor)) =
            (downlink.frequency_hz, self.band(downlink.frequency_hz));
        Booking {
            flight,
            band,
            frequency_hz,
            from,
            until: from + downlink.airtime() * factor + MARGIN,
        }
    }

    /// Books the first window of a downlink, unless it meets a block or would block a later frame.
    pub(crate) fn book(
        &mut self,
        now: Instant,
        flight: u16,
        downlink: &Downlink,
        start: Instant,
    ) -> bool {
        if !self.limits() {
            return true;
        }
        self.bookings.retain(|one| one.until > now);
        let new = self.booking(flight, downlink, start);
        let meets =
            |one: &Booking| one.band == new.band && one.from < new.until && new.from < one.until;
        let is_free = !self.bookings.iter().any(meets);
        self.bookings.extend(is_free.then_some(new));
        is_free
    }

    /// Returns whether a frame falls into the pause after a beacon, or is in a ping slot and would
    /// block the next beacon. Frames of classes A and C go before a beacon.
    pub(crate) fn meets_beacon(
        &self,
        beacons: BeaconPlan,
        downlink: &Downlink,
        start: GpsTime,
    ) -> bool {
        let (band, factor) = self.band(downlink.frequency_hz);
        let shares_band = |hz: &u32| self.band(*hz).0 == band;
        if !self.limits() || !beacons.region.class_b.beacon_hz.iter().any(shares_band) {
            return false;
        }
        let offset =
            Duration::from_micros(start.as_micros() % (BEACON_PERIOD.as_secs() * 1_000_000));
        let pause = downlink.airtime() * factor + MARGIN;
        // With a longer pause, a frame would find few slots or none.
        let yields = matches!(downlink.timing, DownlinkTiming::Gps(_)) && pause < BEACON_PERIOD / 2;
        offset < beacons.airtime * factor + MARGIN || (yields && offset + pause > BEACON_PERIOD)
    }

    /// Replaces a booking by what has just gone on the air.
    pub(crate) fn confirm(&mut self, now: Instant, flight: u16, sent: &Downlink) {
        self.bookings.retain(|one| one.flight != flight);
        if self.limits() {
            self.bookings.push(self.booking(flight, sent, now));
        }
    }

    pub(crate) fn blocked(&self, now: Instant) -> Vec<Blocked> {
        let ranges = |one: &Booking| {
            let of_band =
                EU868.iter().filter(|(_, factor)| self.rule == Rule::Eu868 && *factor == one.band);
            let ranges = of_band.map(|(range, _)| *range).chain([[one.frequency_hz; 2]]);
            ranges.map(|range_hz| Blocked { range_hz, until: one.until }).collect::<Vec<_>>()
        };
        self.bookings.iter().filter(|one| one.until > now).flat_map(ranges).collect()
    }
}
