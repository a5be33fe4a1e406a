//! Parses the keys that a user supplies for decoding a frame, such as `nwkSKey=..` or
//! `app_s_key=..`.

use lorawan::{Key, ParseIdError};

/// The reason why a string could not be parsed as a list of LoRaWAN keys.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ParseKeysError {
    /// An entry is missing the `=` of the `NAME=KEY` format.
    #[error("write NAME=KEY, for instance nwk_s_key=000102030405060708090a0b0c0d0e0f")]
    Shape,
    /// An entry has an unknown key name.
    #[error("`{0}` is not the name of a key; the names are {known}", known = known_names())]
    Name(String),
    /// The text after the `=` in a `NAME=KEY` entry is not a valid AES key.
    #[error("{name}: {source}")]
    Key {
        /// The name of the invalid key.
        name: &'static str,
        /// The reason why the text is not a valid AES key.
        #[source]
        source: ParseIdError,
    },
}

/// The LoRaWAN keys that are available for decoding a frame. All keys are optional.
#[derive(Clone, Debug, Default)]
pub struct FrameKeys {
    /// NwkKey of LoRaWAN 1.1. LoRaWAN 1.0.x calls this root key the AppKey, so a 1.0.x key is
    /// accepted both here and in `app_key`.
    pub nwk_key: Option<Key>,
    /// AppKey of LoRaWAN 1.0.x or 1.1.
    pub app_key: Option<Key>,
    /// NwkSKey of LoRaWAN 1.0.x.
    pub nwk_s_key: Option<Key>,
    /// AppSKey of LoRaWAN 1.0.x or 1.1.
    pub app_s_key: Option<Key>,
    /// FNwkSIntKey of LoRaWAN 1.1.
    pub f_nwk_s_int_key: Option<Key>,
    /// SNwkSIntKey of LoRaWAN 1.1.
    pub s_nwk_s_int_key: Option<Key>,
    /// NwkSEncKey of LoRaWAN 1.1.
    pub nwk_s_enc_key: Option<Key>,
    /// JSIntKey of LoRaWAN 1.1. If the JSIntKey is not supplied, it is derived from the NwkKey and
    /// the DevEUI.
    pub js_int_key: Option<Key>,
    /// JSEncKey of LoRaWAN 1.1. If the JSEncKey is not supplied, it is derived from the NwkKey and
    /// the DevEUI.
    pub js_enc_key: Option<Key>,
}

const NAMES: [&str; 9] = [
    "nwk_key",
    "app_key",
    "nwk_s_key",
    "app_s_key",
    "f_nwk_s_int_key",
    "s_nwk_s_int_key",
    "nwk_s_enc_key",
    "js_int_key",
    "js_enc_key",
];

fn known_names() -> String {
    NAMES.join(", ")
}

/// Normalizes a key name to lowercase letters and digits, so that `NwkSKey`, `nwk_s_key` and
/// `nwk-s-key` compare equal.
fn folded(name: &str) -> String {
    name.chars().filter(char::is_ascii_alphanumeric).map(|c| c.to_ascii_lowercase()).collect()
}

impl FrameKeys {
    /// Parses entries of the form `NAME=KEY`. Each string can contain several entries, separated by
    /// commas.
    ///
    /// * Errors: [`ParseKeysError`]. Error messages name the AES key but never print its value.
    pub fn parse<'a>(entries: impl IntoIterator<Item = &'a str>) -> Result<Self, ParseKeysError> {
        let mut keys = Self::default();
        for entry in entries.into_iter().flat_map(|entry| entry.split(',')) {
            if entry.trim().is_empty() {
                continue;
            }
            let (name, key) = entry.split_once('=').ok_or(ParseKeysError::Shape)?;
            let unknown = || ParseKeysError::Name(name.trim().chars().take(32).collect());
            let name = NAMES
                .into_iter()
                .find(|known| folded(known) == folded(name))
                .ok_or_else(unknown)?;
            let key = key.parse().map_err(|source| ParseKeysError::Key { name, source })?;
            *keys.place(name).ok_or_else(unknown)? = Some(key);
        }
        Ok(keys)
    }

    fn place(&mut self, name: &str) -> Option<&mut Option<Key>> {
        Some(match name {
            "nwk_key" => &mut self.nwk_key,
            "app_key" => &mut self.app_key,
            "nwk_s_key" => &mut self.nwk_s_key,
            "app_s_key" => &mut self.app_s_key,
            "f_nwk_s_int_key" => &mut self.f_nwk_s_int_key,
            "s_nwk_s_int_key" => &mut self.s_nwk_s_int_key,
            "nwk_s_enc_key" => &mut self.nwk_s_enc_key,
            "js_int_key" => &mut self.js_int_key,
            "js_enc_key" => &mut self.js_enc_key,
            _ => return None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEY: &str = "000102030405060708090a0b0c0d0e0f";

    #[test]
    fn every_name_has_its_place_however_it_is_written() {
        for name in NAMES {
            let keys = FrameKeys::parse([format!("{name}={KEY}").as_str()]).unwrap();
            let text = format!("{keys:?}");
            assert_eq!(text.matches("Some(Key(..))").count(), 1, "{text}");
            assert!(text.contains(&format!("{name}: Some")), "{text}");
        }
        let keys = FrameKeys::parse([format!("NwkSKey={KEY},appSKey={KEY}").as_str(), ""]).unwrap();
        assert!(keys.nwk_s_key.is_some() && keys.app_s_key.is_some());
    }

    #[test]
    fn what_is_no_key_is_named_but_not_shown() {
        let error = |text| FrameKeys::parse([text]).unwrap_err();
        assert_eq!(error(KEY), ParseKeysError::Shape);
        assert_eq!(error("key=00"), ParseKeysError::Name("key".into()));
        let source = ParseIdError::Length { seen: 2, wanted: 32 };
        assert_eq!(error("app_key=00"), ParseKeysError::Key { name: "app_key", source });
    }
}
