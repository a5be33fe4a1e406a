//! Reads EUIs, keys, numbers and flags from files, and recognises values that a spreadsheet has
//! damaged.

use lorawan::{DevAddr, DevEui, Key};

/// An error message quotes at most this many characters of a value.
const SHOWN_MAX: usize = 40;

/// A spreadsheet takes a cell that begins with one of these for a formula.
const FORMULA_STARTS: [char; 4] = ['=', '+', '-', '@'];

/// How a workbook or a JSON file stores a value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum CellType {
    #[default]
    Text,
    /// A number or a date.
    Number,
    /// The result of a formula that failed, such as `#REF!`.
    Error,
}

/// Prepares a value for an error message: shortens it, and escapes control characters.
pub fn shown(text: &str) -> String {
    let start: String = text.trim().chars().take(SHOWN_MAX + 1).collect();
    let escaped = user_text::terminal::escape(&start);
    let mut shown: String = escaped.chars().take(SHOWN_MAX).collect();
    if shown.len() < escaped.len() {
        shown.push_str("..");
    }
    shown
}

/// Returns whether a CSV cell needs an apostrophe in front to stay text in a spreadsheet. So does
/// a text that only looks marked, because the import takes one apostrophe off.
pub(super) fn needs_text_mark(text: &str) -> bool {
    text.trim_start_matches('\'').trim_start().starts_with(FORMULA_STARTS)
}

/// Removes the apostrophe that an export has put in front of a cell.
pub(super) fn without_text_mark(text: &str) -> &str {
    text.strip_prefix('\'').filter(|rest| needs_text_mark(rest)).unwrap_or(text)
}

/// Returns whether a value has the form of a key, and not that of a UUID.
pub(super) fn looks_like_key(text: &str) -> bool {
    let text = text.trim();
    text.len() >= 32 && text.matches('-').count() != 4 && text.parse::<Key>().is_ok()
}

/// Returns the message for hexadecimal digits that were stored as a number.
pub(super) fn number_error(name: &str, text: &str) -> String {
    format!(
        "{name}: a spreadsheet has turned it into the number {}, and digits are lost. Format the \
         column as text, paste the {name}s again from the maker's list, and save again",
        shown(text)
    )
}

/// Returns the hexadecimal digits in a table cell; `None` if the cell is empty.
///
/// Some programs export an EUI as a formula, such as `="0018b20000000001"`, so that spreadsheets
/// treat it as text.
pub(super) fn digits_of(text: &str) -> Option<&str> {
    let text = text.trim();
    let inner = text.strip_prefix("=\"").and_then(|text| text.strip_suffix('"'));
    let text = inner.or(text.strip_prefix('\'')).unwrap_or(text);
    let is_none = ["n/a", "na", "none", "null"].iter().any(|word| text.eq_ignore_ascii_case(word));
    (!is_none && text.contains(char::is_alphanumeric)).then_some(text)
}

/// Reads an EUI, and returns it as 16 hexadecimal digits.
///
/// * Errors: a message that explains what is wrong with the value and how to fix it.
pub(super) fn eui(name: &str, text: &str) -> Result<String, String> {
    not_a_number(name, text)?;
    let eui: DevEui = text.parse().map_err(|error| {
        let zeros = lost_zeros(text, 16);
        format!("{name} `{}`: {error}{zeros}", shown(text))
    })?;
    Ok(eui.to_string())
}

/// Reads a key, and returns it as 32 hexadecimal digits.
pub(super) fn key(name: &str, text: &str) -> Result<String, String> {
    not_a_number(name, text)?;
    // The error message does not show the value, because a key is secret.
    let key: Key =
        text.parse().map_err(|error| format!("{name}: {error}{}", lost_zeros(text, 32)))?;
    Ok(hex::encode(key.expose()))
}

/// Reads a DevAddr, and returns it as 8 hexadecimal digits.
pub(super) fn address(text: &str) -> Result<String, String> {
    not_a_number("DevAddr", text)?;
    let address: DevAddr = text
        .parse()
        .map_err(|error| format!("DevAddr `{}`: {error}{}", shown(text), lost_zeros(text, 8)))?;
    Ok(address.to_string())
}

/// Rejects a value such as `7.0B3D5E+15`, which results when a spreadsheet converts an EUI or a key
/// to a floating-point number.
fn not_a_number(name: &str, text: &str) -> Result<(), String> {
    let text = text.trim();
    // Without its point, `123456789012345.0` would pass for 16 digits.
    let is_decimal =
        |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
    if text
        .split_once(['.', ','])
        .is_some_and(|(whole, zeros)| is_decimal(whole) && matches!(zeros, "0" | "00"))
    {
        return Err(number_error(name, text));
    }
    let Some((head, power)) = text.rsplit_once(['E', 'e']) else { return Ok(()) };
    let signed = power.strip_prefix(['+', '-']);
    let power = signed.unwrap_or(power);
    let is_power =
        (1..=3).contains(&power.len()) && power.bytes().all(|byte| byte.is_ascii_digit());
    // In scientific notation, only one digit precedes the decimal point.
    let (first, point) = (head.as_bytes().first(), head.as_bytes().get(1));
    let has_point = matches!(point, Some(b'.' | b','));
    let is_head = first.is_some_and(u8::is_ascii_hexdigit) && (point.is_none() || has_point);
    let is_digits = head.bytes().skip(2).all(|byte| byte.is_ascii_hexdigit());
    if !(is_power && is_head && is_digits && (signed.is_some() || has_point)) {
        return Ok(());
    }
    Err(number_error(name, text))
}

/// Checks whether a spreadsheet might have stripped leading zeros from `text`. If so, returns a
/// hint to append to the error message.
fn lost_zeros(text: &str, wanted: usize) -> String {
    let text = text.trim();
    let is_number = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    if is_number && text.len() < wanted && text.len() + 6 >= wanted {
        return " (a spreadsheet drops zeros in front of a number: format the column as text)"
            .into();
    }
    String::new()
}

/// Reads a whole number. An enum name that ends in digits is also accepted, so `RX_DELAY_5` is read
/// as 5.
pub(super) fn number(name: &str, text: &str) -> Result<u32, String> {
    let digits = text.trim().rsplit('_').next().unwrap_or_default();
    // In many countries `20.000` is twenty thousand.
    if digits.rsplit_once('.').is_some_and(|(_, group)| group.len() == 3) {
        return Err(format!("{name} `{}`: write it without a point", shown(text)));
    }
    let number = user_text::whole(digits).and_then(|number| number.try_into().ok());
    number.ok_or_else(|| format!("{name} `{}` is not a whole number from 0 on", shown(text)))
}

/// Reads a value that means yes or no.
pub(super) fn flag(name: &str, text: &str) -> Result<bool, String> {
    // Spreadsheets translate the words "true" and "false" into the user's language.
    let flag = match text.trim().to_lowercase().as_str() {
        "yes" | "wahr" | "vrai" => Some(true),
        "no" | "falsch" | "faux" => Some(false),
        text => user_text::yes_or_no(text),
    };
    flag.ok_or_else(|| format!("{name} `{}` is neither true nor false", shown(text)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_spreadsheet_made_of_an_eui_is_named() {
        for number in
            ["7.0B3D5E+15", "1,23457E+15", "7E+15", "1.23457E15", " 4.12E+14 ", "123456789012345.0"]
        {
            let why = eui("DevEUI", number).unwrap_err();
            assert!(why.contains("a spreadsheet has turned it into the number"), "{why}");
        }
        let short = eui("DevEUI", "4120011223344").unwrap_err();
        assert!(short.contains("drops zeros"), "{short}");
        // A valid EUI that happens to contain `1E15` must not be mistaken for a number in
        // scientific notation.
        for (text, wanted) in [
            ("70b3d57ed0001e15", "70b3d57ed0001e15"),
            ("1E15000000000001", "1e15000000000001"),
            ("00.00.00.00.00.00.1E.15", "0000000000001e15"),
            ("70-B3-D5-7E-D0-00-1E-15", "70b3d57ed0001e15"),
        ] {
            assert_eq!(eui("DevEUI", text).as_deref(), Ok(wanted));
        }
        assert_eq!(digits_of("=\"0018b20000000001\""), Some("0018b20000000001"));
        assert_eq!([digits_of(" - "), digits_of("N/A"), digits_of("")], [None; 3]);
    }

    #[test]
    fn numbers_and_flags_are_read_in_words() {
        assert_eq!(number("x", "RX_DELAY_5"), Ok(5));
        assert_eq!(number("x", " 12.0 "), Ok(12));
        assert!(number("x", "20.000").is_err());
        assert!(number("x", "-1").is_err() && number("x", "4294967296").is_err());
        assert_eq!((flag("x", "TRUE"), flag("x", "no")), (Ok(true), Ok(false)));
        assert!(flag("x", "maybe").is_err());
        let secret = key("AppKey", "000102030405060708090a0b0c0d0eXX").unwrap_err();
        assert!(!secret.contains("0102"), "{secret}");
    }
}
