//! Identifiers of devices, gateways and networks. An identifier is stored with the most significant
//! byte first, which is the order in which people write it. LoRaWAN frames carry identifiers with
//! the least significant byte first.
//!
//! The parser accepts identifiers as they appear on device labels, in spreadsheets and in C source
//! code (see [`parse_hex`]). Identifiers are displayed as lower-case hexadecimal without
//! separators. Source: LoRaWAN 1.1 §6.1, TS2-1.1.0 §5. The accepted C syntax is based on two
//! headers: `lorawan_keys_example.h` in lnlp/LMIC-node, and `se-identity.h` in ST's LoRaWAN stack.

use core::fmt;
use core::str::FromStr;

use minicbor::{Decode, Encode};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

/// Maximum length of a string that is parsed as an identifier or a key, in bytes. 512 bytes is
/// enough even for a key that is pasted as a C array with one element per line.
const TEXT_LEN_MAX: usize = 512;

/// The errors that can occur when parsing an identifier or a key from a string.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ParseIdError {
    /// The string contains a character that is neither a hexadecimal digit nor a separator.
    #[error("`{0}` is not a hexadecimal digit")]
    Digit(char),
    /// The string contains the wrong number of hexadecimal digits.
    #[error("{seen} hexadecimal digits where {wanted} are needed{}", kind_of(*seen))]
    Length {
        /// Number of digits in the string.
        seen: usize,
        /// Number of digits that this kind of identifier requires.
        wanted: usize,
    },
    /// The string is an ambiguous list of numbers: the parser cannot tell whether they are decimal
    /// or hexadecimal.
    #[error("these numbers may be decimal or hexadecimal: write each byte as 0x..")]
    Base,
    /// The string is far longer than any identifier or key.
    #[error("{0} bytes of text are too many for an EUI, an address or a key")]
    TooLong(usize),
}

/// Returns a hint to append to the error message about a wrong number of digits. The hint suggests
/// what the user might have entered by mistake: for example, 8 digits look like a DevAddr, and 32
/// digits look like a key.
fn kind_of(digits: usize) -> &'static str {
    match digits {
        8 => ": this has the length of a DevAddr",
        12 => ": this has the length of a MAC address; a gateway's EUI has fffe in its middle",
        16 => ": this has the length of an EUI",
        32 => ": this has the length of a key",
        _ => "",
    }
}

/// Reads `2 * N` hexadecimal digits in upper or lower case. Separators, quotes and brackets around
/// and between the digits are ignored: `70-B3-..`, `70:b3:..`, `70b3.d57e..`,
/// `{ 0x70, 0xB3, .. };`, `\x70\xb3..`, `0x70b3..`, `70,B3,..`.
pub(crate) fn parse_hex<const N: usize>(text: &str) -> Result<[u8; N], ParseIdError> {
    if text.len() > TEXT_LEN_MAX {
        return Err(ParseIdError::TooLong(text.len()));
    }
    let mut bytes = [0; N];
    let mut seen = 0;
    let mut surely_hex = false;
    // The Things Stack writes the EUI of a device as `eui-70b3d57ed0001234`.
    let is_digits = |word: &&str| !word.is_empty() && !word.eq_ignore_ascii_case("eui");
    for word in text.split(is_separator).filter(is_digits) {
        let marked = ["0x", "0X", "x", "X"].iter().find_map(|mark| word.strip_prefix(mark));
        let word = marked.map_or(word, |word| word.trim_end_matches(['u', 'U', 'l', 'L']));
        // A single digit after `0x`, as in `0x7`, represents a whole byte.
        seen += usize::from(marked.is_some() && word.len() == 1);
        for character in word.chars() {
            let digit = character.to_digit(16).and_then(|digit| u8::try_from(digit).ok());
            let digit = digit.ok_or(ParseIdError::Digit(character))?;
            if let Some(byte) = bytes.get_mut(seen / 2) {
                *byte = *byte << 4 | digit;
            }
            seen += 1;
        }
        let padded = word.len() == 2 && word.starts_with('0');
        surely_hex |= marked.is_some() || padded || word.contains(|one: char| !one.is_numeric());
    }
    if text.contains(',') && !surely_hex {
        return Err(ParseIdError::Base);
    }
    if seen == 2 * N { Ok(bytes) } else { Err(ParseIdError::Length { seen, wanted: 2 * N }) }
}

/// Returns whether the character is allowed between or around the hexadecimal digits.
fn is_separator(character: char) -> bool {
    let of_c = matches!(character, '{' | '}' | '[' | ']' | '(' | ')' | ',' | ';' | '\\');
    let quote = matches!(character, '"' | '\'' | '`' | '\u{2018}'..='\u{201f}');
    let dash = matches!(character, '-' | '\u{2010}'..='\u{2015}' | '\u{2212}');
    let unseen = matches!(character, '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{feff}');
    let other = matches!(character, ':' | '.' | '_');
    character.is_whitespace() || of_c || quote || dash || unseen || other
}

macro_rules! identifier {
    ($(#[$doc:meta])* $name:ident, $bytes:literal) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name([u8; $bytes]);

        impl $name {
            /// Creates an identifier from big-endian bytes, the order in which people write
            /// identifiers.
            pub const fn from_be_bytes(bytes: [u8; $bytes]) -> Self {
                Self(bytes)
            }

            /// Creates an identifier from little-endian bytes, the order used in LoRaWAN frames.
            pub fn from_le_bytes(mut bytes: [u8; $bytes]) -> Self {
                bytes.reverse();
                Self(bytes)
            }

            /// Returns the identifier as big-endian bytes, the order in which people write
            /// identifiers.
            pub const fn to_be_bytes(self) -> [u8; $bytes] {
                self.0
            }

            /// Returns the identifier as little-endian bytes, the order used in LoRaWAN frames.
            pub fn to_le_bytes(self) -> [u8; $bytes] {
                let mut bytes = self.0;
                bytes.reverse();
                bytes
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                let mut digits = [0; 2 * $bytes];
                hex::encode_to_slice(self.0, &mut digits).map_err(|_| fmt::Error)?;
                f.write_str(str::from_utf8(&digits).map_err(|_| fmt::Error)?)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "{}({self})", stringify!($name))
            }
        }

        impl FromStr for $name {
            type Err = ParseIdError;
            fn from_str(text: &str) -> Result<Self, ParseIdError> {
                parse_hex(text).map(Self)
            }
        }

        /// In the Raft log, an identifier is encoded as a byte string with the most significant
        /// byte first.
        impl<C> minicbor::Encode<C> for $name {
            fn encode<W: minicbor::encode::Write>(
                &self,
                encoder: &mut minicbor::Encoder<W>,
                _: &mut C,
            ) -> Result<(), minicbor::encode::Error<W::Error>> {
                encoder.bytes(&self.0)?.ok()
            }
        }

        impl<'b, C> minicbor::Decode<'b, C> for $name {
            fn decode(
                decoder: &mut minicbor::Decoder<'b>,
                _: &mut C,
            ) -> Result<Self, minicbor::decode::Error> {
                let bytes = decoder.bytes()?.try_into();
                bytes.map(Self).map_err(|_| minicbor::decode::Error::message(stringify!($name)))
            }
        }

        impl Serialize for $name {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.collect_str(self)
            }
        }

        impl<'de> Deserialize<'de> for $name {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                let text = <std::borrow::Cow<'de, str>>::deserialize(deserializer)?;
                text.parse().map_err(de::Error::custom)
            }
        }
    };
}

identifier!(
    /// The EUI-64 of an end device.
    DevEui,
    8
);
identifier!(
    /// The EUI-64 that identifies the join server in a device's join-request (called AppEUI up to
    /// LoRaWAN 1.0.3).
    JoinEui,
    8
);
identifier!(
    /// The EUI-64 of a gateway.
    GatewayEui,
    8
);
identifier!(
    /// The EUI-64 of a network server (NSID), from version 1.1 of the Backend Interfaces on.
    NsId,
    8
);
identifier!(
    /// The 32-bit address of a device in its network. Several devices can have the same address.
    DevAddr,
    4
);
identifier!(
    /// The identifier of a relay gateway in a Gateway Mesh: by default the end of its EUI.
    RelayId,
    4
);
identifier!(
    /// The 24-bit identifier of a network.
    NetId,
    3
);

impl DevEui {
    /// Returns the EUI with its bytes in reverse order. A device that was configured in the wrong
    /// byte order sends its EUI reversed.
    #[must_use]
    pub fn reversed(self) -> Self {
        Self(self.to_le_bytes())
    }
}

impl DevAddr {
    /// The device address as a number.
    pub const fn to_u32(self) -> u32 {
        u32::from_be_bytes(self.0)
    }

    /// Creates a device address from a number.
    pub const fn from_u32(value: u32) -> Self {
        Self(value.to_be_bytes())
    }
}

/// The 16-bit nonce in a join-request.
///
/// Up to LoRaWAN 1.0.3, devices choose their DevNonces at random. In LoRaWAN 1.0.4 and later,
/// devices increment the DevNonce with each join-request (LoRaWAN 1.0.4 §6.2.5).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
#[cbor(transparent)]
pub struct DevNonce(#[n(0)] pub u16);

/// The 24-bit nonce in a join-accept (called AppNonce up to LoRaWAN 1.0.3).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
#[cbor(transparent)]
pub struct JoinNonce(#[n(0)] pub u32);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_way_people_write_an_eui_reads_alike() {
        let eui = DevEui::from_be_bytes([0x70, 0xB3, 0xD5, 0x7E, 0xD0, 0x00, 0x12, 0x34]);
        let forms = [
            "70b3d57ed0001234",
            "70B3D57ED0001234",
            "70-B3-D5-7E-D0-00-12-34",
            "70:b3:d5:7e:d0:00:12:34",
            " 70 b3 d5 7e d0 00 12 34 ",
            "70b3d57e-d0001234",
            "0X70B3D57ED0001234",
            "eui-70b3d57ed0001234",
            "0x70B3D57ED0001234ULL",
            "70b3.d57e.d000.1234",
            "{ 0x70, 0xB3, 0xD5, 0x7E, 0xD0, 0x00, 0x12, 0x34 };",
            "0x70,0xb3,0xd5,0x7e,0xd0,0x0,0x12,0x34",
            "{ { 0x70, 0xB3, 0xD5, 0x7E,\n  0xD0, 0x00, 0x12, 0x34 } }",
            "70,B3,D5,7E,D0,00,12,34",
            "\"\\x70\\xB3\\xD5\\x7E\\xD0\\x00\\x12\\x34\"",
            "'70B3D57ED0001234",
            "\u{feff}70\u{2013}b3\u{2013}d5\u{2013}7e\u{a0}d0\u{2013}00\u{2013}12\u{2013}34",
        ];
        for form in forms {
            assert_eq!(form.parse(), Ok(eui), "{form}");
        }
        assert_eq!(eui.to_string(), "70b3d57ed0001234");
        assert_eq!(eui.reversed().to_string(), "341200d07ed5b370");
    }

    #[test]
    fn a_wrong_text_says_what_is_wrong() {
        assert_eq!("70b3".parse::<DevEui>(), Err(ParseIdError::Length { seen: 4, wanted: 16 }));
        assert_eq!("".parse::<DevEui>(), Err(ParseIdError::Length { seen: 0, wanted: 16 }));
        assert_eq!("70b3d57ed000123g".parse::<DevEui>(), Err(ParseIdError::Digit('g')));
        assert_eq!("70b3d57ed000123x".parse::<DevEui>(), Err(ParseIdError::Digit('x')));
        assert_eq!("{ 10, 20, 30, 40 }".parse::<DevAddr>(), Err(ParseIdError::Base));
        let long = "0".repeat(100_000);
        assert_eq!(long.parse::<DevAddr>(), Err(ParseIdError::TooLong(100_000)));
        let key = "00112233445566778899aabbccddeeff".parse::<DevEui>().unwrap_err().to_string();
        assert!(key.ends_with("where 16 are needed: this has the length of a key"), "{key}");
    }
}
