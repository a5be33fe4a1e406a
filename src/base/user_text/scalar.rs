//! Lenient parsers for numbers, booleans, text and base64. The parsers accept the different ways in
//! which people, editors and scripts write the same value. Tern uses these parsers for settings,
//! environment variables, command-line arguments, REST requests, MQTT messages and files.
//!
//! The parsers reject input that could mean more than one thing, such as the number `1,000`. Any
//! value that is valid in protobuf's JSON mapping is accepted
//! (<https://protobuf.dev/programming-guides/json/>). For example, a number can be written as a
//! string, and base64 can use the standard or the URL-safe alphabet, with or without padding. The
//! parsers for EUIs, addresses and keys are in the crate `lorawan`.

use std::borrow::Cow;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;

/// The reason why bytes cannot be read as text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TextError {
    /// The bytes are neither UTF-8 nor UTF-16, for example text in an old code page.
    #[error("byte {0} is neither UTF-8 nor UTF-16: save the text as UTF-8")]
    Encoding(usize),
    /// The bytes look like UTF-16 but contain errors.
    #[error("this begins like UTF-16 but is not valid: save the text as UTF-8")]
    Utf16,
    /// The bytes are UTF-32, which has four bytes for each character.
    #[error("this is UTF-32: save the text as UTF-8")]
    Utf32,
}

/// Reads the text of a file or an HTTP body, in UTF-8 or UTF-16, with or without a byte order mark.
///
/// * UTF-16 without a byte order mark is recognised by its first character, which must be ASCII.
///   This heuristic works because JSON, TOML and CSV documents nearly always begin with an ASCII
///   character (RFC 4627 §3).
/// * Errors: [`TextError`]. The error message tells the user what to do.
pub fn text(bytes: &[u8]) -> Result<Cow<'_, str>, TextError> {
    match bytes {
        [0xEF, 0xBB, 0xBF, rest @ ..] => utf8(rest),
        [0xFF, 0xFE, 0, 0, ..] | [0, 0, 0xFE, 0xFF, ..] => Err(TextError::Utf32),
        [0xFF, 0xFE, rest @ ..] => utf16(rest, u16::from_le_bytes),
        [0xFE, 0xFF, rest @ ..] => utf16(rest, u16::from_be_bytes),
        [1..=0x7F, 0, ..] => utf16(bytes, u16::from_le_bytes),
        [0, 1..=0x7F, ..] => utf16(bytes, u16::from_be_bytes),
        _ => utf8(bytes),
    }
}

fn utf8(bytes: &[u8]) -> Result<Cow<'_, str>, TextError> {
    let text = core::str::from_utf8(bytes);
    text.map(Cow::Borrowed).map_err(|error| TextError::Encoding(error.valid_up_to()))
}

fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<Cow<'static, str>, TextError> {
    let (pairs, []) = bytes.as_chunks::<2>() else { return Err(TextError::Utf16) };
    let units = pairs.iter().map(|pair| unit(*pair));
    let text: Result<String, _> = char::decode_utf16(units).collect();
    text.map(Cow::Owned).map_err(|_| TextError::Utf16)
}

/// Decodes base64 in the standard or the URL-safe alphabet, with or without padding. White space is
/// ignored.
pub fn base64(text: &str) -> Option<Vec<u8>> {
    let plain = |letter: char| match letter {
        '-' => '+',
        '_' => '/',
        other => other,
    };
    let letters: String = text.chars().filter(|letter| !letter.is_whitespace()).collect();
    let padding = letters.len() - letters.trim_end_matches('=').len();
    let letters: String = letters.trim_end_matches('=').chars().map(plain).collect();
    if padding > 2 {
        return None;
    }
    STANDARD_NO_PAD.decode(letters).ok()
}

/// Parses an integer from a string. For example, `7`, ` 7 `, `7.0` and `7e0` all mean 7.
pub fn whole(text: &str) -> Option<i128> {
    let text = text.trim();
    text.parse().ok().or_else(|| whole_of_float(text.parse().ok()?))
}

/// Converts a float with no fractional part to an integer. Some programs write integers with a
/// decimal point.
pub(crate) fn whole_of_float(number: f64) -> Option<i128> {
    // Above 2^53, several integers round to the same float, so the value would be ambiguous.
    let exact = number.fract() == 0.0 && number.abs() <= 9_007_199_254_740_992.0;
    exact.then(|| format!("{number:.0}").parse().ok()).flatten()
}

/// Parses a boolean from a string: `true`, `false`, `1` or `0`, in upper or lower case.
pub fn yes_or_no(text: &str) -> Option<bool> {
    match text.trim() {
        "1" => Some(true),
        "0" => Some(false),
        text if text.eq_ignore_ascii_case("true") => Some(true),
        text if text.eq_ignore_ascii_case("false") => Some(false),
        _ => None,
    }
}

/// The units of a duration with their lengths in milliseconds, from the largest to the smallest.
const UNITS: [(&str, u64); 5] =
    [("d", 86_400_000), ("h", 3_600_000), ("m", 60_000), ("s", 1_000), ("ms", 1)];

/// Reads a duration like `200ms`, `5s`, `10m`, `2h`, `7d` or `1h30m`. Several parts must go from
/// the largest unit to the smallest. A number without a time unit is rejected. There is no sensible
/// default unit, because Tern's duration settings range from milliseconds to days.
pub fn duration(text: &str) -> Result<Duration, String> {
    let why = || format!("`{text}` is not a duration like 200ms, 5s, 10m, 2h, 7d or 1h30m");
    millis_of(text.trim()).map(Duration::from_millis).ok_or_else(why)
}

fn millis_of(mut text: &str) -> Option<u64> {
    // Each search consumes the larger units, so a repeated or misplaced unit is not found.
    let mut units = UNITS.iter();
    let mut total = 0_u64;
    loop {
        let (digits, rest) = text.split_at(text.find(|one: char| !one.is_ascii_digit())?);
        let end = rest.find(|one: char| one.is_ascii_digit()).unwrap_or(rest.len());
        let (unit, rest) = rest.split_at(end);
        let (_, millis) = units.find(|(name, _)| name.eq_ignore_ascii_case(unit.trim()))?;
        total = total.checked_add(digits.parse::<u64>().ok()?.checked_mul(*millis)?)?;
        if rest.is_empty() {
            return Some(total);
        }
        text = rest;
    }
}

/// Formats a duration in the largest unit that gives a whole number, like `5m`.
pub fn duration_text(duration: Duration) -> String {
    let millis = duration.as_millis();
    let fits = UNITS.iter().find(|(_, unit)| millis > 0 && millis.is_multiple_of((*unit).into()));
    fits.map_or_else(
        || "0".to_owned(),
        |(name, unit)| format!("{}{name}", millis / u128::from(*unit)),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_reads_alike_in_every_encoding() {
        let wanted = "{\"name\": \"Kühlhaus 🧊\"}";
        let wide: Vec<u16> = wanted.encode_utf16().collect();
        let little: Vec<u8> = wide.iter().flat_map(|unit| unit.to_le_bytes()).collect();
        let big: Vec<u8> = wide.iter().flat_map(|unit| unit.to_be_bytes()).collect();
        for bytes in [
            wanted.as_bytes().to_vec(),
            [b"\xEF\xBB\xBF", wanted.as_bytes()].concat(),
            [b"\xFF\xFE", &little[..]].concat(),
            [b"\xFE\xFF", &big[..]].concat(),
            little,
            big,
        ] {
            assert_eq!(text(&bytes).unwrap(), wanted, "{:?}", &bytes[..4]);
        }
        assert_eq!(text(b"").unwrap(), "");
        assert_eq!(text(b"K\xFChl"), Err(TextError::Encoding(1)));
        assert_eq!(text(b"\xFF\xFE{"), Err(TextError::Utf16));
        assert_eq!(text(b"\xFF\xFE\0\xD8"), Err(TextError::Utf16));
        assert_eq!(text(b"\xFF\xFE\0\0{\0\0\0"), Err(TextError::Utf32));
    }

    #[test]
    fn a_duration_has_one_part_or_several_from_large_to_small() {
        for (text, millis, shortest) in [
            ("0s", 0, "0"),
            ("200ms", 200, "200ms"),
            (" 5 S ", 5_000, "5s"),
            ("1h30m", 5_400_000, "90m"),
            ("1h 30m", 5_400_000, "90m"),
            ("24h0m0s", 86_400_000, "1d"),
            ("1m1s1ms", 61_001, "61001ms"),
        ] {
            assert_eq!(duration(text), Ok(Duration::from_millis(millis)), "{text}");
            assert_eq!(duration_text(Duration::from_millis(millis)), shortest);
        }
        let too_long = format!("1s{}ms", u64::MAX);
        for wrong in
            ["", "5", "s", "1h30", "30m1h", "1m1m", "1.5h", "-1s", "1h-5m", "1é", &too_long]
        {
            assert!(duration(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn numbers_bytes_and_booleans_read_as_meant_or_not_at_all() {
        for (text, number) in
            [("7", 7), (" 7 ", 7), ("7.0", 7), ("-3", -3), ("1e3", 1_000), ("+5", 5)]
        {
            assert_eq!(whole(text), Some(number), "{text}");
        }
        for wrong in ["", "7.5", "1,000", "0x10", "inf", "NaN", "1e300", "seven"] {
            assert_eq!(whole(wrong), None, "{wrong}");
        }
        for text in ["+/8=", "+/8", "-_8=", "-_8", " +/8=\n"] {
            assert_eq!(base64(text).as_deref(), Some(&[0xFB, 0xFF][..]), "{text}");
        }
        for wrong in ["%%", "A", "AQ===", "A=Q=", "01 02 0G."] {
            assert_eq!(base64(wrong), None, "{wrong}");
        }
        assert_eq!(
            (yes_or_no("TRUE"), yes_or_no("0"), yes_or_no("no")),
            (Some(true), Some(false), None)
        );
    }
}
