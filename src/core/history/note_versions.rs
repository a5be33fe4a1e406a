//! Keeps a note that loses to an edit on the other side of a split.
//!
//! A member that writes a note while another is missing also stores it as its *version*: a row
//! beside the note, with the same stamp and the member's id as `detail`. No other member writes a
//! text there, so an object has at most one version per member. Each edit deletes the versions that
//! it has read. One that is left and differs from the note is a conflict.
//!
//! A version's tombstone has the version's own stamp. It wins against that version and older ones,
//! and loses against what the member has written since.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use eventual_store::{Answer, Key, Query, READ_ROWS_MAX, Row, Span, Stamp};

use crate::note::Note;
use crate::owner::Owner;

/// The note on one device or gateway and its versions, as one read has found them.
#[derive(Clone, Debug)]
pub struct NoteVersions {
    key: Key,
    winner: Option<Row>,
    /// Highest stamp first.
    versions: Vec<Row>,
    may_be_outdated: bool,
}

impl NoteVersions {
    /// Returns the query that finds them.
    pub fn query(owner: Owner) -> Query {
        let (table, key) = Note::key(owner);
        Query {
            table,
            subject: Some(key.subject),
            span: Span { from: key, to: Key { detail: u64::MAX, ..key } },
            newest_first: false,
            limit: READ_ROWS_MAX,
            filter: Vec::new(),
        }
    }

    /// Takes the answer to [`Self::query`].
    pub fn of(owner: Owner, answer: &Answer) -> Self {
        let (_, key) = Note::key(owner);
        let (mut winner, mut versions): (Vec<Row>, Vec<Row>) =
            answer.rows.iter().cloned().partition(|row| row.key == key);
        versions.sort_by_key(|row| Reverse(row.stamp));
        Self { key, winner: winner.pop(), versions, may_be_outdated: answer.may_be_outdated() }
    }

    /// Returns the note, unless there is none or a deletion has won.
    pub fn winner(&self) -> Option<Note> {
        self.winner.as_ref().and_then(Note::from_row)
    }

    /// Returns the notes that have lost, each text once, in the same order on every member.
    pub fn conflicts(&self) -> Vec<Note> {
        let mut texts = BTreeSet::from_iter(self.winner().map(|note| note.text));
        let notes = self.versions.iter().filter_map(Note::from_row);
        notes.filter(|note| texts.insert(note.text.clone())).collect()
    }

    /// Returns the rows to store after an edit that has followed this read.
    ///
    /// * `kept`: the stamp and the value of the edit, if it shall become its writer's version.
    pub fn rows_after_edit(&self, kept: Option<(Stamp, Bytes)>) -> Vec<Row> {
        // The winner's version can still be on a member that has not answered.
        let winner = self.winner.iter().filter(|_| self.may_be_outdated);
        let read = self.versions.iter().chain(winner).map(|row| (row.stamp, None));
        let mut rows: BTreeMap<Key, Row> = BTreeMap::new();
        for (stamp, value) in read.chain(kept.map(|(stamp, value)| (stamp, Some(value)))) {
            let row = Row { key: Key { detail: stamp.writer, ..self.key }, stamp, value };
            if row.key != self.key && rows.get(&row.key).is_none_or(|old| row.supersedes(old)) {
                rows.insert(row.key, row);
            }
        }
        rows.into_values().collect()
    }
}
