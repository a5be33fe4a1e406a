//! The record of the gaps in this node's event log, which [`super::backfill`] fills.

use std::ops::Range;

use bytes::Bytes;

use crate::storage::{Database, Meta, Op, StorageError};

/// Encoding version of the [`Meta::MissingEvents`] record.
const VERSION: u8 = 1;

/// The gaps in this node's event log, in the order in which they will be filled. Each gap is a
/// half-open range of sequence numbers: the start is inclusive and the end is exclusive.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct MissingEvents(pub(super) Vec<(u64, u64)>);

impl MissingEvents {
    /// Records that the events with sequence numbers `from..to` are missing. The most recent range
    /// of missing events is fetched first, because connected MQTT clients are waiting for those
    /// events.
    pub(super) fn add(&mut self, from: u64, to: u64) {
        match self.0.first_mut() {
            Some((_, end)) if *end == from => *end = to,
            Some(_) | None => self.0.insert(0, (from, to)),
        }
    }

    /// Records that the events with sequence numbers `from..to` no longer need to be fetched.
    pub(super) fn remove(&mut self, from: u64, to: u64) {
        let rest = |(begin, end): (u64, u64)| {
            [(begin, end.min(from.max(begin))), (begin.max(to.min(end)), end)]
        };
        let rests = core::mem::take(&mut self.0).into_iter().flat_map(rest);
        self.0 = rests.filter(|(begin, end)| begin < end).collect();
    }

    pub(super) fn cover(&self) -> Option<(u64, u64)> {
        let first = self.0.iter().map(|(from, _)| *from).min();
        first.zip(self.0.iter().map(|(_, to)| *to).max())
    }

    pub(super) fn encode(&self) -> Bytes {
        let (from, to) = self.cover().unwrap_or((0, 0));
        let mut bytes = vec![VERSION];
        bytes.extend_from_slice(&from.to_le_bytes());
        bytes.extend_from_slice(&to.to_le_bytes());
        bytes.into()
    }

    pub(super) fn decode(bytes: &[u8]) -> Result<Self, StorageError> {
        let unreadable = || StorageError::Unreadable {
            table: "meta",
            key: "rows".to_owned(),
            text: "of another version: upgrade this node".to_owned(),
        };
        let (head, rest) = bytes.split_first_chunk::<9>().ok_or_else(unreadable)?;
        let number = |bytes: &[u8]| Some(u64::from_le_bytes(bytes.try_into().ok()?));
        let range = number(&head[1..]).zip(number(rest)).filter(|_| head[0] == VERSION);
        let (from, to) = range.ok_or_else(unreadable)?;
        Ok(Self(if from < to { vec![(from, to)] } else { Vec::new() }))
    }

    pub(super) fn note(&self) -> Op {
        Op::PutMeta { key: Meta::MissingEvents, value: self.encode() }
    }
}

/// Returns the range of the events that this node has yet to fetch from other members, if any.
///
/// * Errors: the disk cannot be read.
pub fn missing_events_of(database: &Database) -> Result<Option<Range<u64>>, StorageError> {
    let noted = database
        .meta(Meta::MissingEvents)?
        .map(|bytes| MissingEvents::decode(&bytes))
        .transpose()?;
    Ok(noted.and_then(|missing| missing.cover()).map(|(from, to)| from..to))
}

/// Events that follow each other in the log.
pub(crate) struct KeptEvents {
    pub(crate) records: Vec<(u64, Bytes)>,
    /// Up to this number, the log keeps no others.
    pub(crate) end: u64,
}

/// Reads up to `limit` events from `from` on, and stops where this node has yet to get one. It
/// passes over those that no member has: they were not spared, or are lost.
///
/// * `whole_from`: see [`store::State::first_event`]. If the disk begins later, the caller's state
///   is old, and a newer one must account for the deleted events.
/// * Errors: the disk cannot be read.
pub(crate) fn read_kept(
    database: &Database,
    from: u64,
    limit: usize,
    whole_from: u64,
) -> Result<KeptEvents, StorageError> {
    // A gap is noted before any later event is stored, so the bounds must be read first.
    let (first, stored_to) = database.event_bounds()?.map_or((0, 0), |(at, last)| (at, last + 1));
    let gap = missing_events_of(database)?.filter(|gap| gap.end > from);
    let mut final_to = stored_to.min(gap.map_or(u64::MAX, |gap| gap.start));
    if first > from.max(whole_from) {
        final_to = final_to.min(whole_from);
    }
    let mut kept = KeptEvents { records: Vec::new(), end: from };
    for (sequence, record) in database.events(from, limit)? {
        if sequence > kept.end.max(final_to) {
            kept.end = kept.end.max(final_to);
            break;
        }
        kept.records.push((sequence, record));
        kept.end = sequence + 1;
    }
    Ok(kept)
}
