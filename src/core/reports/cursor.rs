//! Positions in the buffers of nodes, and their text: `NODE-BOOT-SEQUENCE` is the ID of a frame's
//! record. Several of them, joined by dots, are a cursor, or the ID of a frame that several nodes
//! have refused.

use core::fmt;
use core::str::FromStr;
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// Maximum number of nodes in a cursor.
const NODES_MAX: usize = 256;

/// A position in one node's buffer. Sequence numbers start at 1 with each boot.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Position {
    /// The boot of the node.
    pub boot: u64,
    /// The sequence number.
    pub sequence: u64,
}

impl Position {
    /// Returns the ID of the item at this position on `node`.
    pub fn id(self, node: u64) -> String {
        format!("{node}-{}-{}", self.boot, self.sequence)
    }

    /// Parses an ID into the node and the position.
    fn of_id(id: &str) -> Option<(u64, Self)> {
        let mut numbers = id.splitn(3, '-').map(|number| number.parse::<u64>().ok());
        let (node, boot, sequence) = (numbers.next()??, numbers.next()??, numbers.next()??);
        Some((node, Self { boot, sequence }))
    }
}

/// How far a reader has read on each node, by raft id.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cursor(pub BTreeMap<u64, Position>);

impl Cursor {
    /// Returns the position on a node.
    pub fn position(&self, node: u64) -> Option<Position> {
        self.0.get(&node).copied()
    }

    /// Returns the sequence number behind which the reader goes on, on a node whose last item is at
    /// `newest`. Returns `None` if the reader has not read from that node yet.
    pub fn after(&self, node: u64, newest: Position) -> Option<u64> {
        let read = self.0.get(&node)?;
        Some(if read.boot == newest.boot { read.sequence.min(newest.sequence) } else { 0 })
    }
}

/// A text that is no cursor.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("give the `cursor` of an earlier answer, or none")]
pub struct CursorError;

impl FromStr for Cursor {
    type Err = CursorError;

    fn from_str(text: &str) -> Result<Self, CursorError> {
        let ids = text.split_terminator('.').take(NODES_MAX + 1);
        let positions: Option<BTreeMap<_, _>> = ids.map(Position::of_id).collect();
        let positions = positions.filter(|positions| positions.len() <= NODES_MAX);
        positions.map(Self).ok_or(CursorError)
    }
}

impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ids: Vec<_> = self.0.iter().map(|(node, position)| position.id(*node)).collect();
        f.write_str(&ids.join("."))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cursor_comes_back_from_its_text_and_other_text_is_refused() {
        for text in ["", "1-3-4711", "1-3-4711.1007-1-0"] {
            assert_eq!(text.parse::<Cursor>().unwrap().to_string(), text);
        }
        for text in ["4711", "1-3", "1-3-4-5", "1-3-x", "1-3-4..2-1-1"] {
            assert_eq!(text.parse::<Cursor>(), Err(CursorError), "{text}");
        }
    }
}
