//! Converts between RFC 3339 timestamps and microseconds since the Unix epoch.

use core::fmt;

use chrono::{DateTime, SecondsFormat, Utc};

/// The text is not a valid RFC 3339 time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("not an RFC 3339 time like 2026-11-20T17:52:06Z")]
pub struct ParseTimeError;

/// A time beyond the year ±262,000 is written as the last one that the calendar has.
pub(crate) fn format(unix_micros: i64, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    let limit = if unix_micros < 0 { DateTime::<Utc>::MIN_UTC } else { DateTime::<Utc>::MAX_UTC };
    let time = DateTime::from_timestamp_micros(unix_micros).unwrap_or(limit);
    f.write_str(&time.to_rfc3339_opts(SecondsFormat::AutoSi, true))
}

/// A leap second (`:60`) counts as the first second of the next minute.
pub(crate) fn parse(text: &str) -> Result<i64, ParseTimeError> {
    let time = DateTime::parse_from_rfc3339(text).map_err(|_| ParseTimeError)?;
    Ok(time.timestamp_micros())
}

#[cfg(test)]
mod tests {
    use crate::WallTime;

    #[test]
    fn known_moments_read_and_print() {
        let table = [
            ("1970-01-01T00:00:00Z", 0),
            ("2000-02-29T23:59:59Z", 951_868_799_000_000),
            ("2026-11-20T17:52:06.250Z", 1_795_197_126_250_000),
            ("2026-11-20T17:52:06.000001Z", 1_795_197_126_000_001),
            ("1969-12-31T23:59:59Z", -1_000_000),
        ];
        for (text, micros) in table {
            let time: WallTime = text.parse().unwrap();
            assert_eq!(time.unix_micros(), micros, "{text}");
            assert_eq!(time.to_string(), text);
        }
        assert_eq!(
            "2026-11-20T18:52:06+01:00".parse(),
            Ok(WallTime::from_unix_secs(1_795_197_126))
        );
    }

    #[test]
    fn leap_seconds_and_other_spellings_are_read() {
        for (text, meant) in [
            ("2016-12-31T23:59:60.5Z", "2017-01-01T00:00:00.500Z"),
            ("2026-11-20 17:52:06z", "2026-11-20T17:52:06Z"),
            ("2026-11-20t17:52:06.123456789-00:30", "2026-11-20T18:22:06.123456Z"),
        ] {
            assert_eq!(text.parse::<WallTime>().unwrap().to_string(), meant);
        }
    }

    #[test]
    fn times_beyond_the_calendar_are_printed() {
        assert!(WallTime::from_unix_micros(i64::MAX).to_string().starts_with("+262142-12-31T"));
        assert!(WallTime::from_unix_micros(i64::MIN).to_string().starts_with("-262143-01-01T"));
    }

    #[test]
    fn what_is_not_a_time_is_refused() {
        let hostile = [
            "",
            "2026",
            "2026-13-01T00:00:00Z",
            "2026-02-29T00:00:00Z",
            "2026-01-01T24:00:00Z",
            "2026-01-01T00:00:00",
            "2026-01-01T00:00:00+1:00",
            "2026-01-01T00:00:00.Z",
            "2026-01-01T00:00:00ZZ",
            "２０２６-01-01T00:00:00Z",
            "2026-01-01T00:00:00+24:00",
        ];
        for text in hostile {
            assert!(text.parse::<WallTime>().is_err(), "{text}");
        }
    }

    #[test]
    fn every_day_of_eight_centuries_round_trips() {
        for day in -146_097..146_097 {
            let time = WallTime::from_unix_secs(day * 86_400);
            assert_eq!(time.to_string().parse(), Ok(time));
        }
    }
}
