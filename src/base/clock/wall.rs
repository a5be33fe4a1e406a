//! Wall-clock time in UTC, used for display and for the `expiresAt` field.

use core::fmt;
use core::str::FromStr;

use minicbor::{Decode, Encode};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use crate::rfc3339::{self, ParseTimeError};
use crate::{Duration, GpsTime};

/// A UTC time in microseconds since 1970-01-01T00:00:00Z, without leap seconds. A time before 1970
/// is stored as a negative number.
///
/// The text form is RFC 3339 in UTC (`2026-11-20T17:52:06Z`). If the time is not a whole second,
/// the seconds have three or six decimals.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
#[cbor(transparent)]
pub struct WallTime {
    #[n(0)]
    micros: i64,
}

impl WallTime {
    /// The Unix epoch, 1970-01-01T00:00:00Z.
    pub const UNIX_EPOCH: Self = Self { micros: 0 };

    /// Returns the time `micros` microseconds after the Unix epoch.
    pub const fn from_unix_micros(micros: i64) -> Self {
        Self { micros }
    }

    /// Returns the time `secs` seconds after the Unix epoch.
    pub const fn from_unix_secs(secs: i64) -> Self {
        Self { micros: secs * 1_000_000 }
    }

    /// Microseconds since the Unix epoch.
    pub const fn unix_micros(self) -> i64 {
        self.micros
    }

    /// Returns the time that is `duration` later than `self`.
    #[must_use]
    pub fn saturating_add(self, duration: Duration) -> Self {
        let micros = i64::try_from(duration.as_micros()).unwrap_or(i64::MAX);
        Self { micros: self.micros.saturating_add(micros) }
    }

    /// Returns the time that lies `duration` earlier.
    #[must_use]
    pub fn saturating_sub(self, duration: Duration) -> Self {
        let micros = i64::try_from(duration.as_micros()).unwrap_or(i64::MAX);
        Self { micros: self.micros.saturating_sub(micros) }
    }

    /// Time since `earlier`; zero if `earlier` is later than `self`.
    pub fn since(self, earlier: Self) -> Duration {
        Duration::from_micros(
            u64::try_from(self.micros.saturating_sub(earlier.micros)).unwrap_or(0),
        )
    }

    /// Converts the UTC time to GPS time. The last known leap second is that of 2017-01-01 (as of
    /// 2026).
    pub fn to_gps(self) -> GpsTime {
        GpsTime::from_wall(self)
    }
}

impl fmt::Display for WallTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        rfc3339::format(self.micros, f)
    }
}

impl FromStr for WallTime {
    type Err = ParseTimeError;

    /// Reads an RFC 3339 time with any offset from UTC. The parser ignores decimals beyond
    /// microseconds.
    fn from_str(text: &str) -> Result<Self, ParseTimeError> {
        rfc3339::parse(text).map(|micros| Self { micros })
    }
}

impl Serialize for WallTime {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for WallTime {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = <std::borrow::Cow<'de, str>>::deserialize(deserializer)?;
        text.parse().map_err(de::Error::custom)
    }
}
