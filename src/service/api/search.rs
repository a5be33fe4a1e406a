//! Substring search in names and EUIs. The search is case-insensitive.

use super::wire::Tags;

/// A search string, preprocessed so that it can be matched against many names.
pub(super) struct Search {
    /// The search string in lower case. An empty string matches every name.
    text: String,
    /// The hex digits of the search string, if the string looks like part of an EUI.
    digits: Option<String>,
}

impl Search {
    /// Preprocesses a search string that a user has typed.
    pub(super) fn new(text: &str) -> Self {
        let text = text.trim().to_lowercase();
        let digits = digits_of(&text);
        Self { text, digits }
    }

    /// Returns whether the search string is empty. An empty string matches everything.
    pub(super) fn is_empty(&self) -> bool {
        self.text.is_empty()
    }

    /// Returns whether the name or the EUI contains the search string. `eui` is in big-endian byte
    /// order.
    pub(super) fn finds(&self, name: &str, eui: [u8; 8]) -> bool {
        self.is_empty() || self.is_in(name) || self.is_in_eui(eui)
    }

    /// Returns whether a name contains the search string.
    pub(super) fn is_in(&self, name: &str) -> bool {
        if !name.is_ascii() {
            return name.to_lowercase().contains(&self.text);
        }
        // Nearly all names are ASCII, and ASCII names can be compared without allocating memory.
        let (name, text) = (name.as_bytes(), self.text.as_bytes());
        text.is_empty() || name.windows(text.len()).any(|part| part.eq_ignore_ascii_case(text))
    }

    fn is_in_eui(&self, eui: [u8; 8]) -> bool {
        let Some(digits) = &self.digits else { return false };
        let mut text = [0; 16];
        hex::encode_to_slice(eui, &mut text).expect("two digits for each byte");
        text.windows(digits.len()).any(|part| part == digits.as_bytes())
    }
}

/// Returns whether `tags` contains every key-value pair in `wanted`.
pub(super) fn has_tags(tags: &Tags, wanted: &Tags) -> bool {
    wanted.iter().all(|(name, value)| tags.get(name) == Some(value))
}

/// Extracts the hex digits of a search string, if the string looks like part of an EUI. The digits
/// can follow `eui-` or `0x`, and be grouped in pairs separated by `:`, `-` or a space. A search
/// string with separators must contain at least three pairs of hex digits, as in `70:b3:d5`. A
/// string as short as `b3:d5` might be part of a name rather than an EUI.
fn digits_of(text: &str) -> Option<String> {
    let text = text.strip_prefix("eui-").or_else(|| text.strip_prefix("0x")).unwrap_or(text);
    let is_hex = |part: &str| part.bytes().all(|byte| byte.is_ascii_hexdigit());
    if !text.is_empty() && is_hex(text) {
        return Some(text.to_owned());
    }
    let parts: Vec<&str> = text.split([':', '-', ' ']).collect();
    let pairs = parts.len() >= 3 && parts.iter().all(|part| part.len() == 2 && is_hex(part));
    pairs.then(|| parts.concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    const EUI: [u8; 8] = [0x70, 0xB3, 0xD5, 0x7E, 0xD0, 0x00, 0x12, 0x34];

    #[test]
    fn names_are_found_in_either_case_and_identifiers_as_they_are_written() {
        for text in ["", "roof", " ROOF ", "f 1", "b3d57e", "B3D5", "70:b3:d5", "d0-00-12-34"] {
            assert!(Search::new(text).finds("Roof 12", EUI), "{text}");
        }
        for text in ["70 B3 D5", "eui-70b3d57ed0001234", "0x70B3D57ED0001234"] {
            assert!(Search::new(text).finds("Roof 12", EUI), "{text}");
        }
        for text in ["cellar", "eui-", "b3:d5", "ROOF12", "70b3d57ed00012345", "zz"] {
            assert!(!Search::new(text).finds("Roof 12", EUI), "{text}");
        }
        assert!(Search::new("KÜCHE").is_in("Sensor Küche"));
        assert!(!Search::new("küche").is_in("Sensor"));
    }
}
