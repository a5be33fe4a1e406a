//! Encodes Raft log entries and the records of the event log. Each encoding consists of a version
//! byte followed by CBOR with numbered fields.
//!
//! The decoder is strict: it re-encodes each decoded value, and rejects the input unless the result
//! is byte-for-byte identical. If a node cannot decode a Raft log entry, it exits with the message
//! "upgrade this node" rather than skipping the entry. A new field must therefore be left out while
//! it has its default, or old entries would gain bytes. It keeps its plain type: see
//! [`mac::cbor_default`].

use core::convert::Infallible;

use minicbor::{Decode, Decoder, Encode};

use crate::limits::ENTRY_BYTES_MAX;
use crate::{Entry, EventRecord, Proposal};

/// The version of all encodings in this module.
pub(crate) const VERSION: u8 = 1;

/// The error for bytes that cannot be decoded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CodecError {
    /// The input is empty.
    #[error("nothing to read")]
    Empty,
    /// The log entry is longer than [`ENTRY_BYTES_MAX`].
    #[error("{bytes} bytes, at most {ENTRY_BYTES_MAX} are allowed")]
    TooLong {
        /// Length of the entry in bytes.
        bytes: usize,
    },
    /// The bytes were written by a newer version of Tern.
    #[error("version {seen} of the log is unknown here: upgrade this node")]
    Version {
        /// The encoding version in the first byte.
        seen: u8,
    },
    /// The bytes are damaged, or contain a command, variant or field that this version of Tern does
    /// not know.
    #[error("the log holds what this binary does not know ({0}): upgrade this node")]
    Unknown(String),
    /// The bytes are well-formed CBOR, but this version of Tern would encode the value differently.
    /// The value contains a field that this version does not know.
    #[error("the log holds a field that this binary does not know: upgrade this node")]
    NotCanonical,
}

/// Compares the encoding of a value with the original bytes, without storing the encoding.
struct Compare<'a> {
    rest: &'a [u8],
    same: bool,
}

impl minicbor::encode::Write for Compare<'_> {
    type Error = Infallible;

    fn write_all(&mut self, bytes: &[u8]) -> Result<(), Infallible> {
        match self.rest.strip_prefix(bytes) {
            Some(rest) => self.rest = rest,
            None => self.same = false,
        }
        Ok(())
    }
}

/// Appends the encoding of `value` to `out`.
pub(crate) fn write<T: Encode<()>>(value: &T, out: &mut Vec<u8>) {
    let written: Result<(), minicbor::encode::Error<Infallible>> = minicbor::encode(value, out);
    written.expect("no encoder of this crate refuses a value, and a vector takes any bytes");
}

/// Decodes one value from `bytes`. The bytes must contain only this value, in exactly the encoding
/// that this version of Tern would write.
pub(crate) fn read<T: Encode<()> + for<'b> Decode<'b, ()>>(bytes: &[u8]) -> Result<T, CodecError> {
    let mut decoder = Decoder::new(bytes);
    let value: T = decoder.decode().map_err(|error| CodecError::Unknown(error.to_string()))?;
    if decoder.position() != bytes.len() {
        return Err(CodecError::NotCanonical);
    }
    let mut compare = Compare { rest: bytes, same: true };
    let written = minicbor::encode(&value, &mut compare);
    let same = written.is_ok() && compare.same && compare.rest.is_empty();
    if same { Ok(value) } else { Err(CodecError::NotCanonical) }
}

fn versioned<T: Encode<()>>(value: &T) -> Vec<u8> {
    // Room for an ordinary uplink or its event, so that the vector need not grow.
    let mut out = Vec::with_capacity(512);
    out.push(VERSION);
    write(value, &mut out);
    out
}

fn read_versioned<T: Encode<()> + for<'b> Decode<'b, ()>>(bytes: &[u8]) -> Result<T, CodecError> {
    if bytes.len() > ENTRY_BYTES_MAX {
        return Err(CodecError::TooLong { bytes: bytes.len() });
    }
    match bytes.split_first() {
        None => Err(CodecError::Empty),
        Some((&VERSION, rest)) => read(rest),
        Some((&seen, _)) => Err(CodecError::Version { seen }),
    }
}

/// Encodes a Raft log entry.
///
/// * Errors: [`CodecError::TooLong`]. An entry that is too long must not be proposed.
pub fn encode_entry(entry: &Entry) -> Result<Vec<u8>, CodecError> {
    let bytes = versioned(entry);
    if bytes.len() > ENTRY_BYTES_MAX {
        return Err(CodecError::TooLong { bytes: bytes.len() });
    }
    Ok(bytes)
}

/// How many bytes a proposal occupies in a log entry.
pub fn proposal_size(proposal: &Proposal) -> usize {
    let mut count = Count(0);
    // The encoder only counts bytes, so it cannot fail.
    let _ = minicbor::encode(proposal, &mut count);
    count.0
}

struct Count(usize);

impl minicbor::encode::Write for &mut Count {
    type Error = Infallible;

    fn write_all(&mut self, bytes: &[u8]) -> Result<(), Infallible> {
        self.0 += bytes.len();
        Ok(())
    }
}

/// Decodes a Raft log entry.
///
/// * Errors: [`CodecError`]. After an error the node must stop, because it cannot skip a log entry.
pub fn decode_entry(bytes: &[u8]) -> Result<Entry, CodecError> {
    read_versioned(bytes)
}

/// Encodes a record of the event log.
pub fn encode_event_record(record: &EventRecord) -> Vec<u8> {
    versioned(record)
}

/// Decodes a record of the event log.
///
/// * Errors: [`CodecError`].
pub fn decode_event_record(bytes: &[u8]) -> Result<EventRecord, CodecError> {
    read_versioned(bytes)
}

/// Returns the application of an encoded event, without decoding the rest of it.
pub fn application_of_event(bytes: &[u8]) -> Option<crate::Id> {
    #[derive(Decode)]
    struct Record {
        #[n(3)]
        device: Device,
    }
    #[derive(Decode)]
    struct Device {
        #[n(2)]
        application_id: crate::Id,
    }
    let record: Record = minicbor::decode(bytes.strip_prefix(&[VERSION])?).ok()?;
    Some(record.device.application_id)
}
