//! Stores the frames that devices are currently sending, and detects collisions between them.

use std::collections::BTreeMap;
use std::sync::Arc;

use clock::Instant;
use emulator::OnAir;

use crate::world::observers::decoder::FrameContent;

/// A frame that a device is sending.
pub(crate) struct AirFrame {
    pub(crate) frame: OnAir,
    pub(crate) carried: Arc<FrameContent>,
    /// The text that the simulation trace prints for this frame.
    pub(crate) text: String,
    /// The index of the device that sends the frame.
    pub(crate) sender: usize,
    /// True if no gateway can read the frame, because of a collision or an interrupted
    /// transmission.
    pub(crate) broken: bool,
}

/// All frames that devices are currently sending.
#[derive(Default)]
pub(crate) struct Air {
    /// The frames, ordered by the time at which their transmission ends. Ties are ordered by the
    /// time at which the transmission began.
    flying: BTreeMap<(Instant, u64), AirFrame>,
    number: u64,
}

impl Air {
    /// Records that a device begins to send a frame. If the frame collides with another one, no
    /// gateway can read either of them.
    pub(crate) fn lift(&mut self, sender: usize, frame: OnAir, carried: FrameContent) {
        let mut broken = false;
        for other in self.flying.values_mut() {
            if other.frame.frequency_hz == frame.frequency_hz
                && other.frame.modulation == frame.modulation
                && other.frame.ends_at() > frame.starts_at
            {
                other.broken = true;
                broken = true;
            }
        }
        self.number += 1;
        let key = (frame.ends_at(), self.number);
        let text = carried.describe();
        let carried = Arc::new(carried);
        self.flying.insert(key, AirFrame { frame, carried, text, sender, broken });
    }

    /// Records that a device was interrupted in the middle of a transmission. No gateway can decode
    /// the incomplete frame.
    pub(crate) fn interrupt(&mut self, sender: usize) {
        let own = self.flying.values_mut().filter(|flying| flying.sender == sender);
        own.for_each(|flying| flying.broken = true);
    }

    /// Returns the earliest time at which an ongoing transmission ends.
    pub(crate) fn next(&self) -> Option<Instant> {
        self.flying.keys().next().map(|(at, _)| *at)
    }

    /// Removes and returns the next frame whose transmission is complete at `now`.
    pub(crate) fn land(&mut self, now: Instant) -> Option<AirFrame> {
        let first = self.flying.first_entry().filter(|first| first.key().0 <= now)?;
        Some(first.remove())
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use bytes::Bytes;
    use lorawan::{DevEui, DevNonce, EU868};

    use super::*;

    fn frame(millis: u64, frequency_hz: u32, dr: u8) -> OnAir {
        OnAir {
            phy_payload: Bytes::new(),
            frequency_hz,
            modulation: EU868.modulation(dr).unwrap(),
            inverted_polarity: false,
            eirp_dbm: 14,
            starts_at: Instant::from_millis(millis),
            airtime: Duration::from_millis(100),
        }
    }

    fn landed(air: &mut Air) -> Vec<(usize, bool)> {
        let all = std::iter::from_fn(|| air.land(Instant::from_secs(9)));
        all.map(|flying| (flying.sender, flying.broken)).collect()
    }

    fn carried() -> FrameContent {
        FrameContent::Join { dev_eui: DevEui::default(), dev_nonce: DevNonce(1), rejoin: None }
    }

    #[test]
    fn frames_break_each_other_on_one_channel_and_rate_alone() {
        let mut air = Air::default();
        air.lift(0, frame(0, 868_100_000, 5), carried());
        air.lift(1, frame(50, 868_100_000, 4), carried());
        air.lift(2, frame(50, 868_300_000, 5), carried());
        air.lift(3, frame(99, 868_100_000, 5), carried());
        air.lift(4, frame(199, 868_100_000, 5), carried());
        assert_eq!(air.next(), Some(Instant::from_millis(100)));
        assert!(air.land(Instant::from_millis(99)).is_none());
        assert_eq!(landed(&mut air), [(0, true), (1, false), (2, false), (3, true), (4, false)]);
        assert_eq!(air.next(), None);
    }

    #[test]
    fn a_sender_without_power_breaks_its_own_frame() {
        let mut air = Air::default();
        air.lift(0, frame(0, 868_100_000, 5), carried());
        air.lift(1, frame(0, 868_300_000, 5), carried());
        air.interrupt(1);
        assert_eq!(landed(&mut air), [(0, false), (1, true)]);
    }
}
