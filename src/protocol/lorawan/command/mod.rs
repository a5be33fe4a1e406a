//! Decodes a sequence of uplink or downlink MAC commands.
//!
//! MAC commands have no length field, so nothing after an unknown command can be decoded. At the
//! first unknown command, the iterator returns an error and ends. Source: LoRaWAN 1.0.4 §5, 1.1 §5.

pub(crate) mod down;
#[cfg(test)]
mod tests;
pub(crate) mod up;

use core::marker::PhantomData;

/// An error that stops the decoder partway through a sequence of MAC commands. The MAC commands
/// before the error are valid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MacCommandError {
    /// The MAC command is unknown, so its length is unknown. Unknown commands include those from
    /// later LoRaWAN versions, proprietary commands (CID 0x80 and up), and commands that exist only
    /// in the opposite direction.
    #[error("CID 0x{cid:02x} is not known, {unread} bytes after it are lost")]
    UnknownCid {
        /// Identifier (CID) of the unknown command.
        cid: u8,
        /// Number of bytes that remain undecoded after the unknown CID.
        unread: usize,
    },
    /// The input ends in the middle of a MAC command.
    #[error("CID 0x{cid:02x} needs {wanted} bytes, {left} are left")]
    Truncated {
        /// Identifier (CID) of the incomplete command.
        cid: u8,
        /// Number of bytes that the command needs after its identifier.
        wanted: usize,
        /// Number of input bytes that remain after the command's identifier.
        left: usize,
    },
    /// A length field inside the MAC command exceeds the limit in the specification, so the end of
    /// the command cannot be determined.
    #[error("CID 0x{cid:02x} says {seen} bytes, at most {max} are allowed")]
    InnerLength {
        /// Identifier (CID) of the command.
        cid: u8,
        /// The value of the command's length field.
        seen: usize,
        /// The maximum length that the specification allows.
        max: usize,
    },
}

/// A MAC command in either direction: [`crate::UplinkMacCommand`] or [`crate::DownlinkMacCommand`].
pub trait MacCommand: Sized {
    /// Reads the MAC command with the identifier `cid`. Returns the decoded command and the
    /// remaining input bytes.
    ///
    /// * `after`: the input that follows the CID byte.
    /// * Errors: [`MacCommandError`], when the command cannot be read.
    fn read(cid: u8, after: &[u8]) -> Result<(Self, &[u8]), MacCommandError>;

    /// Identifier (CID) of the MAC command.
    fn cid(&self) -> u8;

    /// The name of the command in the specification.
    fn name(&self) -> &'static str;

    /// Appends the identifier and the payload of the MAC command to `out`. If a value is too large
    /// for its field, only the value's low-order bits are written. RFU bits are written as 0.
    fn encode(&self, out: &mut Vec<u8>);

    /// Length of the encoded command in bytes, identifier included.
    fn encoded_len(&self) -> usize {
        let mut bytes = Vec::new();
        self.encode(&mut bytes);
        bytes.len()
    }

    /// Returns an iterator that decodes a sequence of MAC commands. `block`: the MAC commands in
    /// plaintext, from FOpts or from the payload of FPort 0.
    fn walk(block: &[u8]) -> MacCommands<'_, Self> {
        MacCommands { rest: block, direction: PhantomData }
    }

    /// Encodes several MAC commands back to back, in the given order.
    fn encode_all<'a>(commands: impl IntoIterator<Item = &'a Self>) -> Vec<u8>
    where
        Self: 'a,
    {
        let mut block = Vec::new();
        for command in commands {
            command.encode(&mut block);
        }
        block
    }
}

/// An iterator that decodes a sequence of MAC commands, in order. After an error, the iterator
/// yields no more items.
#[derive(Clone, Debug)]
pub struct MacCommands<'a, C> {
    rest: &'a [u8],
    direction: PhantomData<C>,
}

impl<C> MacCommands<'_, C> {
    /// Returns the number of input bytes that have not been decoded yet.
    pub const fn left(&self) -> usize {
        self.rest.len()
    }
}

impl<C: MacCommand> Iterator for MacCommands<'_, C> {
    type Item = Result<C, MacCommandError>;

    fn next(&mut self) -> Option<Self::Item> {
        let (cid, after) = self.rest.split_first()?;
        Some(match C::read(*cid, after) {
            Ok((command, rest)) => {
                self.rest = rest;
                Ok(command)
            }
            Err(error) => {
                self.rest = &[];
                Err(error)
            }
        })
    }
}

/// Splits the bytes that follow a command's identifier into an `N`-byte payload and the remainder.
pub(crate) fn take<const N: usize>(
    cid: u8,
    after: &[u8],
) -> Result<([u8; N], &[u8]), MacCommandError> {
    match after.split_first_chunk::<N>() {
        Some((payload, rest)) => Ok((*payload, rest)),
        None => Err(MacCommandError::Truncated { cid, wanted: N, left: after.len() }),
    }
}

/// Returns whether the bit at index `number` is set in `byte`.
pub(crate) const fn bit(byte: u8, number: u32) -> bool {
    byte >> number & 1 == 1
}

/// Packs up to eight bits into a byte, starting with bit 0.
pub(crate) fn byte_of(bits: &[bool]) -> u8 {
    bits.iter().rev().fold(0, |byte, bit| byte << 1 | u8::from(*bit))
}

/// The device class that a LoRaWAN 1.1 device reports (LoRaWAN 1.1 §18.2).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeviceMode {
    /// Class A: the device listens only after its uplinks.
    ClassA,
    /// Class C: the device listens all the time.
    ClassC,
    /// A value that the specification reserves.
    Reserved(u8),
}

impl DeviceMode {
    pub(crate) const fn from_byte(byte: u8) -> Self {
        match byte {
            0 => Self::ClassA,
            2 => Self::ClassC,
            other => Self::Reserved(other),
        }
    }

    pub(crate) const fn to_byte(self) -> u8 {
        match self {
            Self::ClassA => 0,
            Self::ClassC => 2,
            Self::Reserved(other) => other,
        }
    }
}
