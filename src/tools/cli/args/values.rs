//! Reads radio settings, durations and times, so that every command takes them in the same way.

use std::time::{Duration, SystemTime};

use clock::WallTime;
use lorawan::MAX_EIRP_DBM;

/// Reads a frequency in megahertz, or in hertz if it is that large.
pub(crate) fn hertz(text: &str) -> Result<u32, String> {
    let wrong = || format!("`{text}` is no frequency: write megahertz, like 867.1");
    let lower = text.trim().to_ascii_lowercase();
    let units = [("mhz", 1e6), ("khz", 1e3), ("hz", 1.0)];
    let with_unit =
        units.iter().find_map(|(unit, hz)| Some((lower.strip_suffix(unit)?, Some(*hz))));
    let (digits, unit_hz) = with_unit.unwrap_or((&lower, None));
    let number: f64 = digits.trim().parse().map_err(|_| wrong())?;
    let unit_hz = unit_hz.unwrap_or(if number < 1e6 { 1e6 } else { 1.0 });
    format!("{:.0}", number * unit_hz).parse().map_err(|_| wrong())
}

/// Reads the index of a data rate. The server checks whether the region has it.
pub(crate) fn data_rate(text: &str) -> Result<u8, &'static str> {
    let index = text.parse().ok().filter(|index| *index <= 15);
    index.ok_or("write the number of a data rate, 0 to 15: in EU868, 0 is SF12 and 3 is SF9")
}

/// Reads the delay of the first receive window, in seconds. The API takes 0 for the default.
pub(crate) fn rx1_delay(text: &str) -> Result<u8, &'static str> {
    seconds(text).ok().filter(|delay| *delay <= 15).ok_or("write 1 to 15 whole seconds, like 5s")
}

/// Reads the highest EIRP of a gateway, in dBm.
pub(crate) fn gateway_eirp(text: &str) -> Result<i8, &'static str> {
    let dbm = text.parse().ok().filter(|dbm| (0..=36).contains(dbm));
    dbm.ok_or("write a whole number from 0 to 36, in dBm: 27 is 500 mW")
}

/// Reads the highest EIRP of a device, in dBm. TxParamSetupReq can express only some values.
pub(crate) fn device_eirp(text: &str) -> Result<i8, String> {
    text.parse().ok().filter(|dbm| MAX_EIRP_DBM.contains(dbm)).ok_or_else(|| {
        format!("write one of {}, in dBm", MAX_EIRP_DBM.map(|dbm| dbm.to_string()).join(", "))
    })
}

/// Reads a duration like `10m`. A bare number counts seconds.
pub(crate) fn duration(text: &str) -> Result<Duration, String> {
    text.trim().parse().map(Duration::from_secs).or_else(|_| user_text::duration(text))
}

/// Reads a [`duration`] of whole seconds.
pub(crate) fn seconds<T: TryFrom<u64>>(text: &str) -> Result<T, String> {
    let duration = duration(text)?;
    if duration.subsec_nanos() != 0 {
        return Err(format!("`{text}` is not a whole number of seconds"));
    }
    T::try_from(duration.as_secs()).map_err(|_| format!("`{text}` is too long"))
}

/// Reads a time, a day, or a duration that ends now.
pub(crate) fn past_time(text: &str) -> Result<WallTime, String> {
    time(text, Duration::saturating_sub)
}

/// When a downlink expires.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Expiry {
    /// By this machine's clock.
    pub(crate) at: WallTime,
    /// Set if it was given as a duration. The server then counts from its own clock.
    pub(crate) in_seconds: Option<u32>,
}

/// Reads a time, a day, or a duration that begins now.
pub(crate) fn expiry(text: &str) -> Result<Expiry, String> {
    let duration = user_text::duration(text.trim()).ok();
    let in_seconds = duration.and_then(|one| u32::try_from(one.as_millis().div_ceil(1_000)).ok());
    Ok(Expiry { at: time(text, Duration::saturating_add)?, in_seconds })
}

fn time(text: &str, shift: fn(Duration, Duration) -> Duration) -> Result<WallTime, String> {
    let text = text.trim();
    if let Ok(by) = user_text::duration(text) {
        let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        return Ok(WallTime::UNIX_EPOCH.saturating_add(shift(now, by)));
    }
    text.parse().or_else(|_| format!("{text}T00:00:00Z").parse()).map_err(|_| {
        format!(
            "`{text}` is no time: write 2026-11-20T12:00:00Z, 2026-11-20, or a duration like 2h"
        )
    })
}

/// The value of an option that scripts leave out by giving it an empty text.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OrEmpty<T>(pub(crate) Option<T>);

/// Returns a parser that takes an empty text, too.
pub(crate) fn or_empty<T>(
    parse: fn(&str) -> Result<T, String>,
) -> impl Fn(&str) -> Result<OrEmpty<T>, String> + Clone {
    move |text| (!text.is_empty()).then(|| parse(text)).transpose().map(OrEmpty)
}

pub(crate) fn pair(text: &str) -> Result<(String, String), String> {
    let (name, value) = text.split_once('=').ok_or("write NAME=VALUE")?;
    Ok((name.to_owned(), value.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_spelling_gives_the_same_value() {
        for text in ["869.525", "869525000", "869.525 MHz", "869525kHz", "869525000hz"] {
            assert_eq!(hertz(text), Ok(869_525_000), "{text}");
        }
        assert!(["-1", "869525", "nan", ""].iter().all(|text| hertz(text).is_err()));
        assert_eq!([seconds::<u32>("600"), seconds("10m")], [Ok(600), Ok(600)]);
        assert!(seconds::<u8>("10m").is_err() && seconds::<u8>("1500ms").is_err());
        assert_eq!(past_time("2026-11-20").unwrap(), expiry("2026-11-20T00:00:00Z").unwrap().at);
        assert!(past_time("1h").unwrap() < expiry("1h").unwrap().at);
        let durations = ["1h", "2026-11-20"].map(|text| expiry(text).unwrap().in_seconds);
        assert_eq!(durations, [Some(3_600), None]);
    }
}
