//! Minutes, hours, days and months, in UTC and in seconds since 1970.

use clock::WallTime;

const DAY: u32 = 86_400;

/// The length of the periods over which a graph sums.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Resolution {
    /// Minutes.
    Minute,
    /// Hours.
    Hour,
    /// Days.
    Day,
    /// Months of the calendar.
    Month,
}

impl Resolution {
    /// All, finest first.
    pub const ALL: [Self; 4] = [Self::Minute, Self::Hour, Self::Day, Self::Month];

    /// Its name in the API.
    pub const fn name(self) -> &'static str {
        ["minute", "hour", "day", "month"][self as usize]
    }

    pub(crate) fn coarser(self) -> Option<Self> {
        Self::ALL.get(self as usize + 1).copied()
    }

    /// Returns the first second of the period that contains `time`.
    pub const fn start(self, time: u32) -> u32 {
        match self {
            Self::Minute => time - time % 60,
            Self::Hour => time - time % 3_600,
            Self::Day => time - time % DAY,
            Self::Month => (time / DAY - days_into_month(time / DAY)) * DAY,
        }
    }

    /// Returns the last second of the period that contains `time`.
    pub const fn end(self, time: u32) -> u32 {
        let longest = [60, 3_600, DAY, 31 * DAY][self as usize];
        match self.start(time).checked_add(longest) {
            Some(later) => self.start(later) - 1,
            None => u32::MAX,
        }
    }
}

/// Follows `civil_from_days` of Howard Hinnant, "chrono-Compatible Low-Level Date Algorithms".
const fn days_into_month(days_since_1970: u32) -> u32 {
    let of_era = (days_since_1970 + 719_468) % 146_097;
    let year = (of_era - of_era / 1_460 + of_era / 36_524 - of_era / 146_096) / 365;
    let of_year = of_era - (365 * year + year / 4 - year / 100);
    of_year - (153 * ((5 * of_year + 2) / 153) + 2) / 5
}

/// Returns the second of a time. Times before 1970 or after 2106 become the first or the last.
pub(crate) fn seconds(time: WallTime) -> u32 {
    u32::try_from(time.unix_micros().max(0) / 1_000_000).unwrap_or(u32::MAX)
}
