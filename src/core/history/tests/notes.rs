//! Tests which notes are conflicts after members have edited one apart.

use std::collections::BTreeMap;

use clock::WallTime;
use eventual_store::{Answer, Key, MemberId, Row, Stamp};

use super::device;
use crate::{Note, NoteVersions};

/// The rows on one side of a split.
#[derive(Clone, Debug, Default, PartialEq)]
struct Side(BTreeMap<Key, Row>);

impl Side {
    fn with(mut self, rows: impl IntoIterator<Item = Row>) -> Self {
        for row in rows {
            if self.0.get(&row.key).is_none_or(|old| row.supersedes(old)) {
                self.0.insert(row.key, row);
            }
        }
        self
    }

    fn read(&self) -> NoteVersions {
        let rows = self.0.values().filter(|row| row.value.is_some()).cloned().collect();
        let answer = Answer {
            rows,
            rest: None,
            missing: [9].into(),
            is_incomplete: false,
            has_lost_rows: false,
            shortage: None,
        };
        NoteVersions::of(device(1), &answer)
    }

    /// An empty text deletes the note.
    fn edited(&self, writer: MemberId, text: &str) -> Self {
        let count = self.0.values().map(|row| row.stamp.count).max().unwrap_or(0) + 1;
        let stamp = Stamp { count, writer };
        let note =
            Note { text: text.into(), author: "admin".into(), written_at: WallTime::UNIX_EPOCH };
        let value = note.to_bytes().ok().filter(|_| !text.is_empty());
        let rows = self.read().rows_after_edit(value.clone().map(|value| (stamp, value)));
        self.clone().with(rows).with([Row { key: Note::key(device(1)).1, stamp, value }])
    }

    fn healed(&self, other: &Self) -> Self {
        let both = self.clone().with(other.0.values().cloned());
        assert_eq!(both, other.clone().with(self.0.values().cloned()));
        both
    }

    /// The winner, and then the conflicts.
    fn texts(&self) -> Vec<String> {
        let read = self.read();
        let winner = read.winner().map(|note| note.text).unwrap_or_default();
        [winner].into_iter().chain(read.conflicts().into_iter().map(|note| note.text)).collect()
    }
}

#[test]
fn the_last_note_of_each_side_stays_until_the_next_edit() {
    let old = Side::default().edited(1, "old");
    let both = old.edited(1, "draft").edited(2, "a").healed(&old.edited(3, "b"));
    assert_eq!(both.texts(), ["a", "b"]);
    assert_eq!(both.edited(1, "a and b").healed(&both).texts(), ["a and b"]);
    assert_eq!(both.edited(3, "").healed(&both).texts(), [""]);
    assert_eq!(old.edited(1, "same").healed(&old.edited(2, "same")).texts(), ["same"]);
}

#[test]
fn a_deletion_leaves_a_note_that_it_has_not_read() {
    let old = Side::default().edited(1, "old");
    assert_eq!(old.edited(1, "new").healed(&old.edited(2, "")).texts(), ["", "new"]);
}

#[test]
fn a_note_is_replaced_although_its_version_has_not_arrived() {
    let old = Side::default().edited(1, "old");
    let only_the_note = Side::default().with(old.0.values().take(1).cloned());
    assert_eq!(only_the_note.edited(2, "new").healed(&old).texts(), ["new"]);
}

#[test]
fn edits_leave_one_row_for_each_member() {
    let side = (0..30).fold(Side::default(), |side, at: u64| side.edited(at % 3 + 1, "text"));
    assert_eq!(side.0.len(), 1 + 3);
}
