//! The share of the time for which a transmitter may use a sub-band.
//!
//! Source: ETSI EN 300 220-1 §5.4, which measures it over any one hour.

use clock::Duration;
use minicbor::{Decode, Encode};

use crate::Region;

/// The time over which a duty cycle is measured.
pub const DUTY_CYCLE_WINDOW: Duration = Duration::from_secs(3_600);

/// A sub-band in which air time is limited.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub struct DutyCycle {
    /// Lower edge of the sub-band in hertz.
    #[n(0)]
    pub from_hz: u32,
    /// Upper edge of the sub-band in hertz.
    #[n(1)]
    pub to_hz: u32,
    /// The limit in thousandths: 10 means 1 %.
    #[n(2)]
    pub permille: u16,
}

impl DutyCycle {
    /// The air time that is allowed within `time`.
    #[must_use]
    pub fn share_of(self, time: Duration) -> Duration {
        time * u32::from(self.permille) / 1_000
    }

    /// The air time that is allowed within an hour.
    #[must_use]
    pub fn allowed(self) -> Duration {
        self.share_of(DUTY_CYCLE_WINDOW)
    }
}

impl Region {
    /// Returns the limit that a gateway keeps at a frequency; `None` if there is none.
    #[must_use]
    pub fn duty_cycle(&self, frequency_hz: u32) -> Option<DutyCycle> {
        let mut stricter = self.stricter_duty_cycles.iter().copied();
        let found = stricter.find(|one| (one.from_hz..=one.to_hz).contains(&frequency_hz));
        found.or_else(|| self.released_duty_cycle(frequency_hz))
    }

    /// Returns the limit of [`Self::sub_bands`] alone. The replicated state is computed from this
    /// one, because it is the same in every version.
    #[must_use]
    pub fn released_duty_cycle(&self, frequency_hz: u32) -> Option<DutyCycle> {
        let band = self.sub_band(frequency_hz).filter(|band| band.duty_cycle_permille < 1_000)?;
        let (from_hz, to_hz, permille) = (band.from_hz, band.to_hz, band.duty_cycle_permille);
        Some(DutyCycle { from_hz, to_hz, permille })
    }
}

#[cfg(test)]
mod tests {
    use crate::RU864;

    #[test]
    fn ru864_has_a_lower_limit_up_to_865_mhz() {
        let frequencies_hz = [864_100_000, 864_900_000, 865_100_000, 868_900_000, 869_100_000];
        let kept = frequencies_hz.map(|hz| RU864.duty_cycle(hz).unwrap().permille);
        assert_eq!(kept, [1, 1, 10, 10, 10]);
        for hz in frequencies_hz {
            assert_eq!(RU864.released_duty_cycle(hz).unwrap().permille, 10);
            assert!(RU864.allows_downlink(hz, 0));
        }
    }
}
