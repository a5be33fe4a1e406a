//! Key envelopes: a session key in the clear, or wrapped with a key encryption key (KEK) that both
//! sides know by a label. Source: RFC 3394.

use core::fmt;
use core::str::FromStr;
use std::collections::BTreeMap;

use aes_kw::{KeyInit as _, KwAes128, KwAes192, KwAes256};
use lorawan::Key;
use minicbor::{Decode, Encode};
use zeroize::Zeroizing;

/// Size limit of a label, in bytes.
pub const LABEL_BYTES_MAX: usize = 256;

/// A key encryption key of 128, 192 or 256 bits. It is never printed.
#[derive(Clone, PartialEq, Eq)]
pub struct Kek(Zeroizing<Vec<u8>>);

/// Key encryption keys by their labels.
pub type Keks = BTreeMap<String, Kek>;

/// A text is not a key encryption key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a key encryption key has 32, 48 or 64 hexadecimal digits")]
pub struct ParseKekError;

impl FromStr for Kek {
    type Err = ParseKekError;

    fn from_str(text: &str) -> Result<Self, ParseKekError> {
        if let Ok(key) = text.parse::<Key>() {
            return Ok(Self(key.expose().to_vec().into()));
        }
        let digits = Zeroizing::new(text.replace([' ', ':', '-', '\r', '\n'], ""));
        let bytes = from_hex(&digits).map(Zeroizing::new);
        bytes.filter(|bytes| matches!(bytes.len(), 24 | 32)).map(Self).ok_or(ParseKekError)
    }
}

impl fmt::Debug for Kek {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Kek(..)")
    }
}

impl Kek {
    fn unwrap(&self, wrapped: &[u8; 24]) -> Option<Key> {
        let mut key = Zeroizing::new([0; 16]);
        let unwrapped = match self.0.len() {
            16 => KwAes128::new_from_slice(&self.0).ok()?.unwrap_key(wrapped, &mut *key),
            24 => KwAes192::new_from_slice(&self.0).ok()?.unwrap_key(wrapped, &mut *key),
            _ => KwAes256::new_from_slice(&self.0).ok()?.unwrap_key(wrapped, &mut *key),
        };
        unwrapped.is_ok().then(|| Key::from_bytes(*key))
    }
}

/// Reads hexadecimal digits of either case, with or without `0x`.
pub(crate) fn from_hex(text: &str) -> Option<Vec<u8>> {
    hex::decode(text.strip_prefix("0x").or(text.strip_prefix("0X")).unwrap_or(text)).ok()
}

/// A session key as a join server sends it.
#[derive(Clone, PartialEq, Eq, Encode, Decode)]
pub struct KeyEnvelope {
    /// Names the key encryption key; empty if the key is in the clear.
    #[n(0)]
    pub kek_label: String,
    /// 24 bytes with a label, and 16 without.
    #[n(1)]
    #[cbor(with = "minicbor::bytes")]
    pub aes_key: Vec<u8>,
}

impl fmt::Debug for KeyEnvelope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "KeyEnvelope({:?})", self.kek_label)
    }
}

/// Why an envelope gives no key.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UnwrapError {
    /// The envelope has too few or too many bytes.
    #[error("has {0} bytes, where a plain key has 16 and a wrapped one 24")]
    Length(usize),
    /// No key encryption key has this label.
    #[error("is wrapped with the KEK `{0}`, which is not set")]
    UnknownLabel(String),
    /// The key encryption key of this label is not the join server's.
    #[error("is wrapped with another key than the KEK `{0}` here")]
    WrongKek(String),
}

impl KeyEnvelope {
    /// Returns the key in the envelope.
    pub fn open(&self, keks: &Keks) -> Result<Key, UnwrapError> {
        let Self { kek_label: label, aes_key } = self;
        let length = |_| UnwrapError::Length(aes_key.len());
        if label.is_empty() {
            return aes_key[..].try_into().map(Key::from_bytes).map_err(length);
        }
        let wrapped = aes_key[..].try_into().map_err(length)?;
        let kek = keks.get(label).ok_or_else(|| UnwrapError::UnknownLabel(label.clone()))?;
        kek.unwrap(wrapped).ok_or_else(|| UnwrapError::WrongKek(label.clone()))
    }
}
