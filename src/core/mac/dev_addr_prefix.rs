//! The ranges of device addresses that belong to a network. Source: TS2-1.1.0 §5.3 (NetID types,
//! NwkID widths).

use core::fmt;
use core::str::FromStr;

use lorawan::{DevAddr, NetId};
use minicbor::{Decode, Decoder, Encode, Encoder, decode, encode};

/// The leading bits that all addresses of a range share. Its text is like `48000800/29`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct DevAddrPrefix {
    bits: u32,
    len: u32,
}

/// Why a text is not a DevAddr prefix.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ParsePrefixError {
    /// The text is neither a prefix nor a range.
    #[error("a DevAddr prefix is 8 hexadecimal digits and a length up to 32, like 48000800/29")]
    Form,
    /// No single prefix covers exactly this range.
    #[error("a range must have 1, 2, 4, 8 or so addresses, and begin at a multiple of that number")]
    Unaligned,
}

/// Width of the NwkID in bits, for each type of NetID.
const NWK_ID_BITS: [u32; 8] = [6, 6, 9, 11, 12, 13, 15, 17];

impl DevAddrPrefix {
    /// Creates the range of all addresses whose first `len` bits equal those of `dev_addr`. `len`:
    /// the prefix length in bits, 0 to 32. Larger values are clamped to 32.
    #[must_use]
    pub fn new(dev_addr: DevAddr, len: u32) -> Self {
        let len = len.min(32);
        Self { bits: dev_addr.to_u32() & mask(len), len }
    }

    /// Creates the range of addresses that belong to a NetID.
    #[must_use]
    pub fn of(net_id: NetId) -> Self {
        let [a, b, c] = net_id.to_be_bytes();
        let value = u32::from_be_bytes([0, a, b, c]);
        let kind = value >> 21;
        // The NetID's type determines how many leading bits of a DevAddr are 1, and a 0 follows
        // them. For example, type 3 gives the prefix `1110`. The low bits of the NetID come next.
        let width = NWK_ID_BITS.get(kind as usize).copied().unwrap_or(0);
        let ones = (1_u32 << kind) - 1;
        let nwk_id = value & ((1 << width) - 1);
        let len = kind + 1 + width;
        Self { bits: (ones << 1 << width | nwk_id) << (32 - len), len }
    }

    /// Returns whether the address lies in the range.
    #[must_use]
    pub fn contains(&self, dev_addr: DevAddr) -> bool {
        dev_addr.to_u32() & mask(self.len) == self.bits
    }

    /// Returns whether both ranges have an address in common. One then lies within the other.
    #[must_use]
    pub fn overlaps(&self, other: &Self) -> bool {
        self.contains(other.fill(0)) || other.contains(self.fill(0))
    }

    /// Returns the bits in which the addresses of the range differ.
    #[must_use]
    pub fn free_bits(&self) -> u32 {
        !mask(self.len)
    }

    /// Returns a DevAddr that starts with this prefix and takes its other bits from `random`.
    #[must_use]
    pub fn fill(&self, random: u32) -> DevAddr {
        DevAddr::from_u32(self.bits | random & self.free_bits())
    }

    /// Chooses one of `prefixes` by `random`. A range that is twice as large is twice as likely, so
    /// that no address is more crowded than another.
    #[must_use]
    pub fn choose(prefixes: &[Self], random: u32) -> Option<Self> {
        let size = |prefix: &Self| u128::from(prefix.free_bits()) + 1;
        let place = (u128::from(random) * prefixes.iter().map(size).sum::<u128>()) >> 32;
        let mut end = 0;
        prefixes.iter().copied().find(|prefix| {
            end += size(prefix);
            place < end
        })
    }
}

/// Takes `48000800/29`, one address, or the range `48000800-48000807`, as Helium names a block.
impl FromStr for DevAddrPrefix {
    type Err = ParsePrefixError;

    fn from_str(text: &str) -> Result<Self, ParsePrefixError> {
        let address = |text: &str| DevAddr::from_str(text.trim()).or(Err(ParsePrefixError::Form));
        if let Some((first, len)) = text.split_once('/') {
            let len = len.trim().parse().ok().filter(|len| *len <= 32);
            return Ok(Self::new(address(first)?, len.ok_or(ParsePrefixError::Form)?));
        }
        if let Ok(only) = address(text) {
            return Ok(Self::new(only, 32));
        }
        let (first, last) = text.split_once(['-', '–']).ok_or(ParsePrefixError::Form)?;
        let (first, last) = (address(first)?, address(last)?);
        let prefix = Self::new(first, (first.to_u32() ^ last.to_u32()).leading_zeros());
        let is_exact = (prefix.fill(0), prefix.fill(u32::MAX)) == (first, last);
        is_exact.then_some(prefix).ok_or(ParsePrefixError::Unaligned)
    }
}

impl fmt::Display for DevAddrPrefix {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.fill(0), self.len)
    }
}

impl<C> Encode<C> for DevAddrPrefix {
    fn encode<W: encode::Write>(
        &self,
        encoder: &mut Encoder<W>,
        _: &mut C,
    ) -> Result<(), encode::Error<W::Error>> {
        encoder.encode((self.bits, self.len))?.ok()
    }
}

impl<'b, C> Decode<'b, C> for DevAddrPrefix {
    fn decode(decoder: &mut Decoder<'b>, _: &mut C) -> Result<Self, decode::Error> {
        let (bits, len) = decoder.decode()?;
        let prefix = Self::new(DevAddr::from_u32(bits), len);
        let is_exact = prefix == Self { bits, len };
        is_exact.then_some(prefix).ok_or_else(|| decode::Error::message("not a DevAddr prefix"))
    }
}

fn mask(len: u32) -> u32 {
    u32::MAX.checked_shl(32 - len).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_net_id_type_has_its_prefix() {
        // Each row has a NetID, its lowest address and its highest address, from TS2-1.1.0, table
        // 5.
        let table = [
            ([0x00, 0x00, 0x00], 0x0000_0000, 0x01FF_FFFF),
            ([0x00, 0x00, 0x13], 0x2600_0000, 0x27FF_FFFF),
            ([0x20, 0x00, 0x3F], 0xBF00_0000, 0xBFFF_FFFF),
            ([0x40, 0x01, 0xFF], 0xDFF0_0000, 0xDFFF_FFFF),
            ([0x60, 0x00, 0x00], 0xE000_0000, 0xE001_FFFF),
            ([0x80, 0x00, 0x01], 0xF000_8000, 0xF000_FFFF),
            ([0xA0, 0x00, 0x00], 0xF800_0000, 0xF800_1FFF),
            ([0xC0, 0x00, 0x53], 0xFC01_4C00, 0xFC01_4FFF),
            ([0xE0, 0x00, 0x00], 0xFE00_0000, 0xFE00_007F),
        ];
        for (net_id, low, high) in table {
            let prefix = DevAddrPrefix::of(NetId::from_be_bytes(net_id));
            assert_eq!(prefix.fill(0), DevAddr::from_u32(low), "{net_id:02x?}");
            assert_eq!(prefix.fill(u32::MAX), DevAddr::from_u32(high), "{net_id:02x?}");
            assert!(prefix.contains(DevAddr::from_u32(low)));
            assert!(!prefix.contains(DevAddr::from_u32(high ^ 0x8000_0000)));
        }
    }

    #[test]
    fn a_prefix_may_have_any_length() {
        let some = DevAddr::from_u32(0x1234_5678);
        assert!(DevAddrPrefix::new(some, 0).contains(DevAddr::from_u32(u32::MAX)));
        assert_eq!(DevAddrPrefix::new(some, 99).fill(0), some);
        assert_eq!(DevAddrPrefix::new(some, 8).fill(0xFFFF_FFFF), DevAddr::from_u32(0x12FF_FFFF));
    }

    #[test]
    fn a_block_is_read_in_each_spelling_and_written_in_one() {
        for text in ["4800080a/29", " 4800080F / 29 ", "48000808-4800080F", "48000808 – 4800080f"]
        {
            let prefix = DevAddrPrefix::from_str(text).unwrap();
            assert_eq!(prefix.to_string(), "48000808/29", "{text}");
            assert_eq!(decode(&minicbor::to_vec(prefix).unwrap()).ok(), Some(prefix));
        }
        assert_eq!(DevAddrPrefix::from_str("48000808").unwrap().to_string(), "48000808/32");
        for text in ["", "/29", "480008/24", "48000800/33", "48000800/", "48000800/29/1"] {
            assert_eq!(DevAddrPrefix::from_str(text), Err(ParsePrefixError::Form), "{text}");
        }
        for text in ["48000804-4800080b", "48000800-48000805", "48000807-48000800"] {
            assert_eq!(DevAddrPrefix::from_str(text), Err(ParsePrefixError::Unaligned), "{text}");
        }
        assert!(decode::<DevAddrPrefix>(&minicbor::to_vec((0, 33)).unwrap()).is_err());
    }

    #[test]
    fn a_prefix_is_chosen_by_its_size() {
        let both = ["48000800/29", "48000810/28"].map(|text| text.parse().unwrap());
        let chosen = [0, u32::MAX / 3 - 1, u32::MAX / 3 + 1, u32::MAX]
            .map(|random| DevAddrPrefix::choose(&both, random).unwrap());
        assert_eq!(chosen, [both[0], both[0], both[1], both[1]]);
        assert_eq!(DevAddrPrefix::choose(&[], 7), None);
    }
}
