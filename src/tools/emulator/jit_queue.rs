//! A concentrator's "just in time" downlink queue. The queue accepts or rejects each downlink
//! depending on when the downlink is to be sent.
//!
//! The queue computes times with the concentrator's 32-bit counter, which wraps. Because the
//! counter wraps, a time in the past cannot be distinguished from a time in the far future. The
//! counter wraps about every 71 minutes. A frame that is one second late therefore appears to be
//! about 71 minutes early. The queue therefore mistakes a late frame for an early one, and rejects
//! it with TOO_EARLY. Source: jitqueue.c of Lora-net/packet_forwarder 4.0.1 and of
//! Lora-net/sx1302_hal 2.1.0.

use lorawan::TxStatus;

use crate::air::OnAir;
use crate::global_conf::Concentrator;

/// Maximum number of frames in the queue.
pub(crate) const QUEUE_LEN_MAX: usize = 32;
/// Time in microseconds that the radio needs to start a transmission.
const START_US: u32 = 1_500;
/// Safety margin added to the gap between two transmissions, in microseconds.
const MARGIN_US: u32 = 1_000;
/// How far in advance a frame can be queued, in microseconds. The limit equals four class B beacon
/// periods.
const LEAD_MAX_US: u32 = 512_000_000;
/// In microseconds: the time between two beacons, and that kept free before and after the start.
const BEACON_PERIOD_US: u32 = 128_000_000;
const BEACON_GUARD_US: u32 = 3_000_000;
const BEACON_RESERVED_US: u32 = 2_120_000;

impl Concentrator {
    /// The forwarder hands a frame to the radio this many microseconds before the frame is due to
    /// be transmitted.
    const fn look_ahead_us(self) -> u32 {
        match self {
            Self::Sx1301 => 30_000,
            Self::Sx1302 => 40_000,
        }
    }

    /// Even a frame marked "send immediately" waits at least this many microseconds before the
    /// gateway transmits it.
    const fn immediate_us(self) -> u32 {
        match self {
            Self::Sx1301 => 1_000_000,
            Self::Sx1302 => 2 * self.look_ahead_us(),
        }
    }

    /// Minimum lead time that the gateway needs to prepare a transmission, in microseconds. When a
    /// PULL_RESP arrives, the requested transmission time must be at least this far in the future.
    /// This value is also the minimum gap between two consecutive transmissions.
    const fn gap_us(self) -> u32 {
        START_US + self.look_ahead_us() + MARGIN_US
    }

    /// Minimum time between the end of one frame and the start of the next one, in microseconds.
    /// The radio must be idle when the next frame is handed to it. The forwarder only polls its
    /// queue every 10 ms, so it can hand a frame to the radio up to 10 ms late.
    pub(crate) const fn silent_before_us(self) -> u32 {
        self.look_ahead_us() - 10_000
    }

    /// Returns the frame's airtime in microseconds. The result is always a multiple of 1,000,
    /// because Semtech's queue computes airtime in whole milliseconds.
    fn airtime_us(self, frame: &OnAir) -> u32 {
        let micros = u32::try_from(frame.airtime.as_micros()).unwrap_or(u32::MAX);
        let rounding = match self {
            Self::Sx1301 => 0,
            Self::Sx1302 => 500,
        };
        micros.saturating_add(rounding) / 1_000 * 1_000
    }
}

/// When a frame is to begin, on the concentrator's counter.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Start {
    Immediately,
    /// Such a frame may reach into the guard before a beacon.
    Counter(u32),
    PingSlot(u32),
}

/// The times that are kept free for beacons.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BeaconSlots {
    /// The counter at the next beacon.
    next: u32,
    guard_us: u32,
    reserved_us: u32,
}

impl BeaconSlots {
    /// Those of a packet forwarder.
    pub(crate) const fn guarded(next: u32, concentrator: Concentrator) -> Self {
        let guard_us = BEACON_GUARD_US + concentrator.look_ahead_us();
        Self { next, guard_us, reserved_us: BEACON_RESERVED_US }
    }

    /// Those of a station, which keeps only the beacon's air time free.
    pub(crate) fn unguarded(next: u32, beacon: &OnAir) -> Self {
        let reserved_us = u32::try_from(beacon.airtime.as_micros()).unwrap_or(BEACON_RESERVED_US);
        Self { next, guard_us: 0, reserved_us }
    }

    /// A beacon that has been sent has left the queue, and reserves nothing.
    const fn collides(self, tmst: u32, airtime_us: u32, gap_us: u32) -> bool {
        let since_latest = tmst.wrapping_sub(self.next).wrapping_add(BEACON_PERIOD_US);
        let offset = since_latest % BEACON_PERIOD_US;
        (since_latest >= BEACON_PERIOD_US && offset <= self.reserved_us + gap_us)
            || BEACON_PERIOD_US - offset <= airtime_us + self.guard_us + START_US + MARGIN_US
    }
}

/// A queued downlink that has not been transmitted yet.
#[derive(Clone, Debug)]
pub(crate) struct Queued {
    /// The value of the concentrator's counter when the transmission begins.
    pub(crate) tmst: u32,
    airtime_us: u32,
    pub(crate) frame: OnAir,
}

/// The concentrator's downlink queue. The entries are not sorted, because the queue only holds a
/// few frames.
#[derive(Clone, Debug)]
pub(crate) struct JitQueue {
    concentrator: Concentrator,
    entries: Vec<Queued>,
}

impl JitQueue {
    pub(crate) const fn new(concentrator: Concentrator) -> Self {
        Self { concentrator, entries: Vec::new() }
    }

    /// Adds a frame.
    ///
    /// * `counter`: the current value of the concentrator's counter.
    /// * Returns the frame's scheduled transmission time, as a value of the concentrator's counter.
    /// * Errors: if the frame is rejected, returns the error status to report in the TX_ACK.
    pub(crate) fn enqueue(
        &mut self,
        counter: u32,
        start: Start,
        frame: OnAir,
        beacons: Option<BeaconSlots>,
    ) -> Result<u32, TxStatus> {
        if self.entries.len() >= QUEUE_LEN_MAX {
            // Semtech's forwarder also returns COLLISION_PACKET when its queue is full.
            return Err(TxStatus::CollisionPacket);
        }
        let airtime_us = self.concentrator.airtime_us(&frame);
        let beacons = match start {
            Start::Counter(_) => beacons.map(|slots| BeaconSlots { guard_us: 0, ..slots }),
            Start::Immediately | Start::PingSlot(_) => beacons,
        };
        let tmst = match start {
            Start::Counter(tmst) | Start::PingSlot(tmst) => {
                let lead = tmst.wrapping_sub(counter);
                if lead <= self.concentrator.gap_us() {
                    return Err(TxStatus::TooLate);
                }
                if lead > LEAD_MAX_US {
                    return Err(TxStatus::TooEarly);
                }
                if self.collides(tmst, airtime_us) {
                    return Err(TxStatus::CollisionPacket);
                }
                let gap_us = self.concentrator.gap_us();
                if beacons.is_some_and(|slots| slots.collides(tmst, airtime_us, gap_us)) {
                    return Err(TxStatus::CollisionBeacon);
                }
                tmst
            }
            Start::Immediately => self.first_gap(counter, airtime_us, beacons)?,
        };
        self.entries.push(Queued { tmst, airtime_us, frame });
        Ok(tmst)
    }

    /// Removes and returns the first frame whose transmission time has come, if any.
    pub(crate) fn due(&mut self, counter: u32) -> Option<Queued> {
        let late = |entry: &Queued| counter.wrapping_sub(entry.tmst);
        let (position, _) = (0..)
            .zip(&self.entries)
            // `late` uses wrapping subtraction, so it returns a very large number for a frame that
            // is not due yet. If `late` returns more than `u32::MAX / 2`, the frame is therefore
            // skipped.
            .filter(|(_, entry)| late(entry) <= u32::MAX / 2)
            .max_by_key(|(_, entry)| late(entry))?;
        Some(self.entries.swap_remove(position))
    }

    /// Returns the number of microseconds until the next frame's transmission time.
    pub(crate) fn next_in_us(&self, counter: u32) -> Option<u32> {
        let ahead = |entry: &Queued| {
            let ahead = entry.tmst.wrapping_sub(counter);
            if ahead > u32::MAX / 2 { 0 } else { ahead }
        };
        self.entries.iter().map(ahead).min()
    }

    pub(crate) fn clear(&mut self) {
        self.entries.clear();
    }

    fn collides(&self, tmst: u32, airtime_us: u32) -> bool {
        let gap = self.concentrator.gap_us();
        self.entries.iter().any(|entry| {
            tmst.wrapping_sub(entry.tmst) <= entry.airtime_us + gap
                || entry.tmst.wrapping_sub(tmst) <= airtime_us + gap
        })
    }

    /// Finds the earliest free time slot for a frame that has no scheduled transmission time.
    /// Returns the start of the free slot as a concentrator timestamp (`tmst`). The slot begins at
    /// least `immediate_us` microseconds from now, and does not overlap any queued frame.
    fn first_gap(
        &self,
        counter: u32,
        airtime_us: u32,
        beacons: Option<BeaconSlots>,
    ) -> Result<u32, TxStatus> {
        let soon = counter.wrapping_add(self.concentrator.immediate_us());
        let after_others = self.entries.iter().map(|entry| {
            entry.tmst.wrapping_add(entry.airtime_us + self.concentrator.gap_us() + 1)
        });
        let gap_us = self.concentrator.gap_us();
        let after_beacon =
            beacons.map(|slots| slots.next.wrapping_add(slots.reserved_us + gap_us + 1));
        [soon]
            .into_iter()
            .chain(after_others)
            .chain(after_beacon)
            .filter(|tmst| tmst.wrapping_sub(soon) <= LEAD_MAX_US)
            .filter(|tmst| !self.collides(*tmst, airtime_us))
            .filter(|tmst| beacons.is_none_or(|slots| !slots.collides(*tmst, airtime_us, gap_us)))
            .min_by_key(|tmst| tmst.wrapping_sub(soon))
            .ok_or(TxStatus::CollisionPacket)
    }
}
