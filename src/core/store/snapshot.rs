//! Writes snapshots of the replicated state in chunks, and restores the state from those chunks.
//! The state hash is computed over the bytes of the snapshot.
//!
//! Each snapshot chunk contains only whole records, and each record is a CBOR array
//! `[section, value]`. Sections, and the values within each section, are always written in the same
//! order. Equal states therefore produce identical snapshots. The last record holds the SHA-256
//! hash of all preceding records. A snapshot with missing or duplicated chunks fails this hash
//! check and is rejected. Snapshots do not contain the records of the event log, which nodes copy
//! separately.

pub(crate) mod format;
mod session_parts;

use minicbor::{Decoder, Encode, Encoder};
use planted_bugs::Bug;
use sha2::{Digest as _, Sha256};

use crate::State;
use crate::events::event_log::EventLog;
use crate::index::Index;
use crate::limits::ENTRY_BYTES_MAX;
use crate::raft_log::codec;
use crate::state::Core;

/// Minimum size in bytes of every snapshot chunk except the last one.
pub const CHUNK_BYTES: usize = 256 << 10;

/// Version of the snapshot format. The first record of every snapshot contains this version.
const VERSION: u8 = 1;

/// The current write position in the snapshot: the section, and the last key written in that
/// section.
#[derive(Clone, Debug)]
enum SnapshotPosition {
    Header,
    Table(u8, Option<format::LastKey>),
    SessionParts(Option<session_parts::Position>),
    End,
    Done,
}

impl SnapshotPosition {
    /// The start of the section that follows `section`. A number without a table is an empty
    /// section.
    const fn after(section: u8) -> Self {
        match section + 1 {
            section::SESSION_PART => Self::SessionParts(None),
            section::END => Self::End,
            next => Self::Table(next, None),
        }
    }
}

/// The numeric tags of the sections that are not tables. Those of the tables are in `state.rs`.
mod section {
    pub(super) const HEADER: u8 = 0;
    pub(super) const SESSION_PART: u8 = 20;
    pub(super) const END: u8 = 255;
}

/// An iterator over the chunks of a snapshot. The iterator holds its own cheap clone of the state,
/// so the node can keep applying log entries.
#[derive(Clone, Debug)]
pub struct SnapshotReader {
    state: State,
    place: SnapshotPosition,
    hasher: Sha256,
    chunk_bytes: usize,
}

fn record<T: Encode<()>>(section: u8, value: &T, out: &mut Vec<u8>) {
    let head = Encoder::new(&mut *out).array(2).and_then(|encoder| encoder.u8(section)).is_ok();
    assert!(head, "a vector takes any bytes");
    codec::write(value, out);
}

/// A buffer for one snapshot chunk. The chunk is considered full when it reaches a given size in
/// bytes.
pub(crate) struct Chunk {
    bytes: Vec<u8>,
    full: usize,
}

impl Chunk {
    fn is_full(&self) -> bool {
        self.bytes.len() >= self.full
    }
}

impl SnapshotReader {
    /// Returns the next snapshot chunk, or `None` if all chunks have been returned.
    pub fn next_chunk(&mut self) -> Option<Vec<u8>> {
        let mut chunk = Chunk { bytes: Vec::new(), full: self.chunk_bytes };
        while !chunk.is_full() {
            if matches!(self.place, SnapshotPosition::End) {
                self.hasher.update(&chunk.bytes);
                let hash: [u8; 32] = self.hasher.clone().finalize().into();
                record(section::END, &minicbor::bytes::ByteArray::from(hash), &mut chunk.bytes);
                self.place = SnapshotPosition::Done;
                return Some(chunk.bytes);
            }
            if matches!(self.place, SnapshotPosition::Done) {
                return None;
            }
            self.place = self.write_some(&mut chunk);
        }
        self.hasher.update(&chunk.bytes);
        Some(chunk.bytes)
    }

    /// Sets the minimum size of a snapshot chunk. The default is [`CHUNK_BYTES`].
    ///
    /// * `bytes`: the chunk size, from 1 to [`CHUNK_BYTES`]. Values outside this range are clamped.
    #[must_use]
    pub fn in_chunks_of(self, bytes: usize) -> Self {
        Self { chunk_bytes: bytes.clamp(1, CHUNK_BYTES), ..self }
    }

    /// Appends records to the snapshot chunk `chunk`. Stops when the chunk is full, or at the end
    /// of the current snapshot section (such as users or devices).
    fn write_some(&self, chunk: &mut Chunk) -> SnapshotPosition {
        let state = &self.state;
        match &self.place {
            SnapshotPosition::Header => {
                record(section::HEADER, &(VERSION, &state.core, &state.events), &mut chunk.bytes);
                SnapshotPosition::after(section::HEADER)
            }
            SnapshotPosition::Table(section, after) => {
                let key = state.write_table(*section, after.as_ref(), chunk);
                key.map_or(SnapshotPosition::after(*section), |key| {
                    SnapshotPosition::Table(*section, Some(key))
                })
            }
            SnapshotPosition::SessionParts(after) => {
                let at = session_parts::fill(state, after.clone(), chunk);
                at.map_or(SnapshotPosition::after(section::SESSION_PART), |at| {
                    SnapshotPosition::SessionParts(Some(at))
                })
            }
            SnapshotPosition::End => SnapshotPosition::End,
            SnapshotPosition::Done => SnapshotPosition::Done,
        }
    }
}

impl Iterator for SnapshotReader {
    type Item = Vec<u8>;

    fn next(&mut self) -> Option<Vec<u8>> {
        self.next_chunk()
    }
}

/// The error for a snapshot that cannot be restored.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SnapshotError {
    /// A snapshot chunk is longer than any valid chunk can be.
    #[error("a chunk of {bytes} bytes is too long")]
    TooLong {
        /// Length of the chunk in bytes.
        bytes: usize,
    },
    /// The snapshot is damaged, or was written by a newer version of Tern.
    #[error("the snapshot holds what this binary does not know ({0}): upgrade this node")]
    Unknown(String),
    /// A record in the snapshot violates the fixed order of the snapshot's sections.
    #[error("section {section} of the snapshot is out of place")]
    OutOfPlace {
        /// The numeric tag of the snapshot section that appeared out of order.
        section: u8,
    },
    /// Some snapshot chunks are missing, duplicated or damaged.
    #[error("the snapshot is not whole")]
    NotWhole,
}

fn unknown(error: impl core::fmt::Display) -> SnapshotError {
    SnapshotError::Unknown(error.to_string())
}

/// Restores a state from the chunks of a snapshot. The chunks must be supplied in their original
/// order.
#[derive(Clone, Debug, Default)]
pub struct SnapshotBuilder {
    state: State,
    hasher: Sha256,
    /// The snapshot section that is currently being read; `None` until the first record has been
    /// read.
    section: Option<u8>,
    /// The session whose parts are being read.
    session: String,
}

impl SnapshotBuilder {
    /// Creates an empty builder.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Reads the next chunk of the snapshot.
    ///
    /// * Errors: [`SnapshotError`]. The builder must not be used after an error.
    pub fn feed(&mut self, chunk: &[u8]) -> Result<(), SnapshotError> {
        if chunk.len() > CHUNK_BYTES + 2 * ENTRY_BYTES_MAX {
            return Err(SnapshotError::TooLong { bytes: chunk.len() });
        }
        let mut decoder = Decoder::new(chunk);
        while decoder.position() < chunk.len() {
            let start = decoder.position();
            let head = decoder.array().map_err(unknown)?;
            let section = decoder.u8().map_err(unknown)?;
            let header_first = self.section.is_some() || section == section::HEADER;
            let again = section == section::HEADER && self.section.is_some();
            let in_order = self.section.is_none_or(|last| last <= section && last != section::END);
            if head != Some(2) || !header_first || again || !in_order {
                return Err(SnapshotError::OutOfPlace { section });
            }
            self.section = Some(section);
            if section == section::END {
                let hash = decoder.bytes().map_err(unknown)?;
                let whole = hash == self.hasher.clone().finalize().as_slice();
                if !whole || decoder.position() != chunk.len() {
                    return Err(SnapshotError::NotWhole);
                }
                return Ok(());
            }
            self.take(section, &mut decoder).map_err(unknown)?;
            let read = chunk.get(start..decoder.position()).unwrap_or_default();
            self.hasher.update(read);
        }
        Ok(())
    }

    fn take(
        &mut self,
        section: u8,
        decoder: &mut Decoder<'_>,
    ) -> Result<(), minicbor::decode::Error> {
        let state = &mut self.state;
        match section {
            section::HEADER => {
                let (version, core, events): (u8, Core, EventLog) = decoder.decode()?;
                if version != VERSION {
                    return Err(minicbor::decode::Error::message("version of the snapshot"));
                }
                (state.core, state.events) = (core, events);
            }
            section::SESSION_PART => {
                let part: session_parts::Part = decoder.decode()?;
                let orphan = || minicbor::decode::Error::message("part of no session");
                part.restore(state, &mut self.session).ok_or_else(orphan)?;
            }
            table => state.read_record(table, decoder)?,
        }
        Ok(())
    }

    /// Returns the restored state. Call this after the last chunk has been read. Re-encodes the
    /// restored state and checks that the result matches the original snapshot. If re-encoding
    /// gives different bytes, the snapshot contained an unknown field, which was lost during
    /// decoding.
    ///
    /// * Errors: [`SnapshotError::NotWhole`], [`SnapshotError::Unknown`].
    pub fn finish(mut self) -> Result<State, SnapshotError> {
        if self.section != Some(section::END) {
            return Err(SnapshotError::NotWhole);
        }
        let hash: [u8; 32] = self.hasher.finalize().into();
        if self.state.state_hash() != hash {
            return Err(unknown("a field"));
        }
        self.state.index = Index::of(&self.state);
        Ok(self.state)
    }
}

impl State {
    /// Returns a snapshot of the current state, as an iterator over its chunks. This call is cheap,
    /// and later changes to the state do not affect the snapshot.
    #[must_use]
    pub fn snapshot(&self) -> SnapshotReader {
        let mut state = Self { index: Index::default(), ..self.clone() };
        if planted_bugs::planted(Bug::SessionNotInSnapshot) {
            state.client_sessions.clear();
            state.cursors.clear();
            state.event_lists.clear();
            state.listed_events.clear();
        }
        SnapshotReader {
            state,
            place: SnapshotPosition::Header,
            hasher: Sha256::new(),
            chunk_bytes: CHUNK_BYTES,
        }
    }

    /// The SHA-256 hash of the encoded state. Two nodes that have applied the same log entries
    /// compute the same hash. This method encodes the whole state, which takes about 0.1 s for
    /// 100,000 devices. Hash a clone of the state, so that the node can keep applying log entries
    /// in the meantime.
    #[must_use]
    pub fn state_hash(&self) -> [u8; 32] {
        let mut reader = self.snapshot();
        while reader.next_chunk().is_some() {}
        reader.hasher.finalize().into()
    }
}
