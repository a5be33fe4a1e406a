//! AES-128 keys, which are never printed and are wiped from memory when they are dropped.

use core::fmt;
use core::str::FromStr;

use zeroize::{Zeroize, ZeroizeOnDrop};

use crate::ids::{ParseIdError, parse_hex};

/// An AES-128 key. The output of `Debug` does not contain the key, and the type has no `Display`.
/// The memory of a key is wiped when the key is dropped.
///
/// A key is parsed from a string of 32 hexadecimal digits. The parser accepts the same notations
/// for keys as for EUIs, including C arrays.
#[derive(Clone, PartialEq, Eq, Zeroize, ZeroizeOnDrop)]
pub struct Key([u8; 16]);

impl Key {
    /// Creates a key from its bytes, most significant byte first.
    pub const fn from_bytes(bytes: [u8; 16]) -> Self {
        Self(bytes)
    }

    /// Returns the secret bytes of the key. Call this method only if the raw key is essential, for
    /// example to initialise a cipher or to encrypt the key for storage. Never write the key's
    /// bytes to the log output.
    pub const fn expose(&self) -> &[u8; 16] {
        &self.0
    }
}

impl FromStr for Key {
    type Err = ParseIdError;
    fn from_str(text: &str) -> Result<Self, ParseIdError> {
        parse_hex(text).map(Self)
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Key(..)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_never_prints() {
        let key: Key = "000102030405060708090A0B0C0D0E0F".parse().unwrap();
        assert_eq!(format!("{key:?}"), "Key(..)");
        assert_eq!(key.expose()[15], 0x0F);
        assert!("0001".parse::<Key>().is_err());
    }

    #[test]
    fn a_key_out_of_a_sketch_is_read() {
        let plain: Key = "00112233445566778899aabbccddeeff".parse().unwrap();
        for form in [
            "{ 0x00, 0x11, 0x22, 0x33, 0x44, 0x55, 0x66, 0x77, \
               0x88, 0x99, 0xAA, 0xBB, 0xCC, 0xDD, 0xEE, 0xFF }",
            "00,11,22,33,44,55,66,77,88,99,AA,BB,CC,DD,EE,FF",
        ] {
            assert!(form.parse::<Key>() == Ok(plain.clone()), "{form}");
        }
    }
}
