//! What operators write: a note on a device or gateway, and the acknowledgement of an alert. Both
//! go through [`eventual_store::EventualStore::write`], so the last one wins.

use bytes::Bytes;
use clock::WallTime;
use eventual_store::{Key, Row, TableId};
use minicbor::{Decode, Encode};

use crate::owner::Owner;
use crate::resolution::seconds;
use crate::tables;

/// Maximum size of a note's text and its author's name together.
pub const NOTE_BYTES_MAX: usize = 4_096;

/// Why a note is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NoteError {
    /// It is longer than [`NOTE_BYTES_MAX`].
    #[error("the note has {bytes} bytes, at most {NOTE_BYTES_MAX} are allowed")]
    TooLong {
        /// Its length.
        bytes: usize,
    },
}

/// A note, or an acknowledgement with its comment.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Note {
    /// The text.
    #[n(0)]
    pub text: String,
    /// Who wrote it.
    #[n(1)]
    pub author: String,
    /// When, by the clock of the node that took it. It has no say in which note wins.
    #[n(2)]
    pub written_at: WallTime,
}

impl Note {
    /// Returns where the note on a device or gateway lies.
    pub fn key(owner: Owner) -> (TableId, Key) {
        (tables::NOTES, Key { time: 0, subject: owner.subject(), detail: 0 })
    }

    /// Returns where the acknowledgement of an alert lies. An alert is named by the device, gateway
    /// or node that it is about, the number of its kind, and when it began.
    pub fn acknowledgement_key(owner: Owner, kind: u16, since: WallTime) -> (TableId, Key) {
        let key = Key { time: seconds(since), subject: owner.subject(), detail: kind.into() };
        (tables::ACKNOWLEDGEMENTS, key)
    }

    /// Returns the value of its row.
    pub fn to_bytes(&self) -> Result<Bytes, NoteError> {
        match self.text.len() + self.author.len() {
            bytes if bytes > NOTE_BYTES_MAX => Err(NoteError::TooLong { bytes }),
            _ => Ok(minicbor::to_vec(self).expect("writing to a vector cannot fail").into()),
        }
    }

    /// Reads a row of either table.
    pub fn from_row(row: &Row) -> Option<Self> {
        minicbor::decode(row.value.as_ref()?).ok()
    }
}
