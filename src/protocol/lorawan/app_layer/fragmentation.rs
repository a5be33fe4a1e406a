//! Fragmented Data Block Transport. Version 2 adds a session counter and a MIC of the block, and
//! orders the status differently.
//!
//! Source: TS004, as in Lora-net/LoRaMac-node, `LmhpFragmentation.c`, and Lora-net/SWL2001,
//! `lorawan_fragmentation_package_v2.0.0.c`.

use minicbor::{Decode, Encode};

use super::fec::{self, FRAGMENTS_MAX};
use super::multicast_setup::MC_GROUP_ID;
use super::package::{CommandError, PackageVersion, Reader, first_flag, read_all};
use super::root_key::RootKey;
use crate::{Aes, Mic};

/// Bytes of a DataFragment before the fragment.
pub const FRAGMENT_HEADER_LEN: u8 = 3;

/// The transport of one data block.
#[derive(Clone, Copy, Debug)]
pub struct Session<'a> {
    /// The version that the devices speak.
    pub version: PackageVersion,
    /// FragIndex, 0..=3.
    pub index: u8,
    /// FragSize, at least 1.
    pub fragment_size: u8,
    /// BlockAckDelay, 0..=7.
    pub block_ack_delay: u8,
    /// Describes the block to the device.
    pub descriptor: [u8; 4],
    /// The block without padding, of at most [`FRAGMENTS_MAX`] fragments.
    pub block: &'a [u8],
}

impl Session<'_> {
    /// Calculates the block's MIC for one device (version 2).
    #[must_use]
    pub fn mic(&self, root: &RootKey, session_cnt: u16) -> Mic {
        let [low, high] = session_cnt.to_le_bytes();
        let len = u32::try_from(self.block.len()).unwrap_or(u32::MAX).to_le_bytes();
        let b0 = [[0x49, low, high, self.index], self.descriptor, [0; 4], len];
        Aes::new(&root.data_block_int_key()).mic(&[b0.as_flattened(), self.block])
    }

    /// Encodes FragSessionSetupReq. Version 1 has neither counter nor MIC.
    #[must_use]
    pub fn setup_req(&self, session_cnt: u16, mic: Mic) -> Vec<u8> {
        let size = self.fragment_size.max(1);
        let count = self.block.len().div_ceil(size.into());
        let [low, high, ..] = count.to_le_bytes();
        let [padding, ..] = (count * usize::from(size) - self.block.len()).to_le_bytes();
        let session = self.index << 4 | 1 << MC_GROUP_ID;
        let mut bytes = vec![0x02, session, low, high, size, self.block_ack_delay, padding];
        bytes.extend(self.descriptor);
        if self.version == PackageVersion::V2 {
            bytes.extend(session_cnt.to_le_bytes());
            bytes.extend(mic);
        }
        bytes
    }

    /// Encodes the DataFragment with `number`, 1..=[`FRAGMENTS_MAX`].
    #[must_use]
    pub fn data_fragment(&self, number: u16) -> Vec<u8> {
        let [low, high] = (u16::from(self.index) << 14 | number).to_le_bytes();
        let fragment = fec::fragment(self.version, self.block, self.fragment_size, number);
        [&[0x08, low, high][..], &fragment].concat()
    }

    /// Encodes a FragSessionStatusReq that a device with the whole block answers, too.
    #[must_use]
    pub fn status_req(&self) -> Vec<u8> {
        vec![0x01, self.index << 1 | 1]
    }

    /// Returns the answers about this session in an uplink's payload.
    pub fn parse(&self, payload: &[u8]) -> Result<Vec<Answer>, CommandError> {
        read_all(payload, |cid, reader| match (cid, self.version) {
            (0x01, _) => Ok(self.read_status(reader)?.map(Answer::Status)),
            (0x02, _) => {
                let [status] = reader.take()?;
                let answer = Answer::Setup(first_flag(status, &SETUP_ERRORS));
                Ok((status >> 6 == self.index).then_some(answer))
            }
            // FragSessionDeleteAns and FragDataBlockReceivedReq.
            (0x03, _) | (0x04, PackageVersion::V2) => reader.skip(1),
            _ => Err(CommandError::Unknown(cid)),
        })
    }

    fn read_status(&self, reader: &mut Reader<'_>) -> Result<Option<Status>, CommandError> {
        let (flags, [low, high, missing]) = match self.version {
            PackageVersion::V1 => {
                let [counts @ .., flags] = reader.take::<4>()?;
                (flags & 0x01, counts)
            }
            PackageVersion::V2 => match (reader.take()?, reader.take()) {
                // SessionDoesNotExist: the rest means nothing, and may be absent.
                ([flags], _) if flags & 0x04 != 0 => (0, [0; 3]),
                ([flags], counts) => (flags, counts?),
            },
        };
        let received = u16::from_le_bytes([low, high]) & FRAGMENTS_MAX;
        let (memory_error, mic_error) = (flags & 0x01 != 0, flags & 0x02 != 0);
        // SWL2001 leaves the index out until it has a fragment.
        let is_ours = high >> 6 == self.index || [low, high] == [0, 0];
        Ok(is_ours.then_some(Status { received, missing, memory_error, mic_error }))
    }
}

/// A device's answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Answer {
    /// FragSessionSetupAns, with the reason if it is a refusal.
    Setup(Option<SetupError>),
    /// FragSessionStatusAns.
    Status(Status),
}

/// What a device has of the block. One without the session has received nothing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Status {
    /// NbFragReceived.
    pub received: u16,
    /// MissingFrag; 255 stands for more, too.
    pub missing: u8,
    /// More fragments were lost than the decoder has memory for.
    pub memory_error: bool,
    /// The block is whole, and its MIC is wrong.
    pub mic_error: bool,
}

/// Why a device refuses a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode, thiserror::Error)]
#[cbor(index_only)]
pub enum SetupError {
    /// FragAlgoUnsupported.
    #[n(0)]
    #[error("it does not support the error correction")]
    Algorithm,
    /// NotEnoughMemory.
    #[n(1)]
    #[error("it has no memory for this number or size of fragments")]
    Memory,
    /// FragIndexUnsupported.
    #[n(2)]
    #[error("it does not support the session index")]
    Index,
    /// WrongDescriptor.
    #[n(3)]
    #[error("it does not accept the descriptor")]
    Descriptor,
    /// SessionCntReplay, from version 2 on.
    #[n(4)]
    #[error("it has seen a higher SessionCnt")]
    Replay,
}

const SETUP_ERRORS: [(u8, SetupError); 5] = [
    (0x01, SetupError::Algorithm),
    (0x02, SetupError::Memory),
    (0x04, SetupError::Index),
    (0x08, SetupError::Descriptor),
    (0x10, SetupError::Replay),
];
