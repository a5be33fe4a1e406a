//! Reads the JSON of a gateway, which C programs write with `printf`, despite common mistakes.

use std::ffi::CStr;

use planted_bugs::Bug;
use serde_json::Value;

/// Decodes a message with `parse`.
///
/// The text ends at the first zero byte, because some forwarders also send the terminator of a C
/// string. Bytes that are not UTF-8 are replaced, and values such as `nan` become texts.
pub(crate) fn read<T>(
    message: &[u8],
    parse: impl Fn(&str) -> serde_json::Result<T>,
) -> serde_json::Result<T> {
    if planted_bugs::planted(Bug::PanicOnInput) {
        core::str::from_utf8(message).expect("JSON is UTF-8");
    }
    let message = CStr::from_bytes_until_nul(message).map_or(message, CStr::to_bytes);
    let message = message.strip_prefix("\u{FEFF}".as_bytes()).unwrap_or(message);
    let text = String::from_utf8_lossy(message);
    parse(&text).or_else(|_| parse(&quote_invalid_values(&text)))
}

/// Writes each word or string that is no JSON value as a text: `nan`, `+5`, `1e999`, `"\ud800"`.
fn quote_invalid_values(mut rest: &str) -> String {
    let mut quoted = String::with_capacity(rest.len() + 16);
    while let Some(start) = rest.find(|letter| letter == '"' || is_in_word(letter)) {
        let (between, value) = rest.split_at(start);
        let (value, after) = value.split_at(value_len(value));
        quoted.push_str(between);
        if serde_json::from_str::<Value>(value).is_ok() {
            quoted.push_str(value);
        } else {
            quoted.push_str(&Value::from(value.trim_matches('"')).to_string());
        }
        rest = after;
    }
    quoted + rest
}

const fn is_in_word(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || matches!(letter, '+' | '-' | '.' | '_')
}

/// Returns the length of the word or string with which `text` begins.
fn value_len(text: &str) -> usize {
    let Some(string) = text.strip_prefix('"') else {
        return text.find(|letter| !is_in_word(letter)).unwrap_or(text.len());
    };
    let mut is_escaped = false;
    let end = string.find(|letter| {
        let is_end = !is_escaped && letter == '"';
        is_escaped = !is_escaped && letter == '\\';
        is_end
    });
    end.map_or(text.len(), |end| end + 2)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_values_become_texts() {
        let table = [
            (r#"{"a":nan,"b":NONE,"c":-inf}"#, r#"{"a":"nan","b":"NONE","c":"-inf"}"#),
            ("[+5,.5,1e999,-1.5e3,true,null]", r#"["+5",".5","1e999",-1.5e3,true,null]"#),
            (r#"["x \" nan","\\",nan,"\ud800"]"#, r#"["x \" nan","\\","nan","\\ud800"]"#),
            ("[\"a\tb\"]", r#"["a\tb"]"#),
            (r#"["ü"#, r#"["ü""#),
        ];
        for (text, quoted) in table {
            assert_eq!(quote_invalid_values(text), quoted);
        }
    }

    #[test]
    fn the_text_has_no_mark_no_terminator_and_only_utf_8() {
        let text = |message| read(message, |text| Ok(text.to_owned())).unwrap();
        assert_eq!(text(b"\xEF\xBB\xBF{\"a\":1}\0rest\xFF"), r#"{"a":1}"#);
        assert_eq!(text(b"{\"a\":\"\xFC\"}"), "{\"a\":\"\u{FFFD}\"}");
    }
}
