//! The messages between members: CBOR with numbered fields, and rows packed as in a page.
//!
//! A message may be lost, repeated or overtaken. A field that a member does not know is skipped.

use std::collections::BTreeMap;

use bytes::Bytes;
use minicbor::decode::{self, Decoder};
use minicbor::encode::{self, Encoder, Write};
use minicbor::{Decode, Encode};

use crate::read::Query;
use crate::row::{Digest, Key, Row, Span};
use crate::table::{Shard, TableId};
use crate::{MemberId, page};

/// Maximum size of a message.
pub const MESSAGE_BYTES_MAX: usize = 512 * 1024;

/// Why a peer's message was dropped.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MessageError {
    /// It is longer than [`MESSAGE_BYTES_MAX`].
    #[error("{bytes} bytes, at most {MESSAGE_BYTES_MAX} are allowed")]
    TooLong {
        /// Its length.
        bytes: usize,
    },
    /// It is damaged, or of a kind that this version does not know.
    #[error("the message cannot be decoded: {0}")]
    Undecodable(String),
    /// It names a table or partition that this member does not have, or an impossible range.
    #[error("the message asks for what does not exist")]
    Invalid,
    /// Its sender is not in the layout, or has yet to learn that it must copy anew.
    #[error("the sender is not a member")]
    NotMember,
}

#[derive(Debug, Encode, Decode)]
pub(crate) struct Message {
    /// See [`crate::Config::incarnation`].
    #[n(0)]
    pub(crate) incarnation: u64,
    /// The epoch of the sender's layout.
    #[n(1)]
    pub(crate) epoch: u64,
    /// The sender's [`crate::Member::since`].
    #[n(2)]
    pub(crate) since: u64,
    /// The sender's Lamport clock.
    #[n(3)]
    pub(crate) clock: u64,
    #[n(4)]
    pub(crate) body: Body,
}

#[derive(Debug, Encode, Decode)]
pub(crate) enum Body {
    #[n(0)]
    Summary(#[n(0)] Summary),
    /// Rows for the receiver to store. With a request number, it answers when they are on its disk.
    #[n(1)]
    Put(#[n(0)] Option<u64>, #[n(1)] TableId, #[n(2)] Rows),
    #[n(2)]
    Stored(#[n(0)] u64),
    #[n(3)]
    Read(#[n(0)] u64, #[n(1)] Query),
    #[n(4)]
    Part(#[n(0)] u64, #[n(1)] Part),
    #[n(5)]
    Pull(#[n(0)] u64, #[n(1)] Shard, #[n(2)] PullRequest),
    #[n(6)]
    Pulled(#[n(0)] u64, #[n(1)] Shard, #[n(2)] PullResponse),
    /// Tombstones that no member needs any more.
    #[n(7)]
    Forget(#[n(0)] Shard, #[n(1)] Rows),
}

/// What a member has of the receiver's shards, and what it has got from the receiver.
#[derive(Debug, Encode, Decode)]
pub(crate) struct Summary {
    /// Rises with each summary of one incarnation.
    #[n(0)]
    pub(crate) number: u64,
    /// A shard that is left out is empty, on the disk too.
    #[n(1)]
    pub(crate) shards: BTreeMap<Shard, Root>,
    /// The incarnation of the receiver whose versions stand in `confirmed`.
    #[n(2)]
    pub(crate) confirms: Option<u64>,
    /// The sender has on its disk what the receiver had at these versions.
    #[n(3)]
    pub(crate) confirmed: BTreeMap<Shard, u64>,
    /// The sender takes no rows before these seconds, so it confirms none.
    #[n(4)]
    pub(crate) floors: BTreeMap<TableId, u32>,
}

#[derive(Clone, Copy, Debug, Encode, Decode)]
pub(crate) struct Root {
    #[n(0)]
    pub(crate) digest: Digest,
    #[n(1)]
    pub(crate) version: u64,
    /// Whether the sender has a whole copy.
    #[n(2)]
    pub(crate) is_filled: bool,
    /// Whether the digest is also that of the sender's disk, and no row waits.
    #[n(3)]
    pub(crate) is_settled: bool,
    /// Where the sender's file has lost rows.
    #[n(4)]
    pub(crate) lost: Option<Span>,
}

/// One member's rows for a [`Query`].
#[derive(Debug, Encode, Decode)]
pub(crate) struct Part {
    #[n(0)]
    pub(crate) rows: Rows,
    /// The part of the query's span at which the member has not looked.
    #[n(1)]
    pub(crate) rest: Option<Span>,
    /// The partitions of the query of which it has a whole copy.
    #[n(2)]
    pub(crate) filled: Vec<u8>,
    /// The members of its layout.
    #[n(3)]
    pub(crate) members: Vec<MemberId>,
    /// The partitions of the query that it holds, and for which its caller has yet to put rows.
    #[n(4)]
    pub(crate) behind: Vec<u8>,
    #[n(5)]
    pub(crate) lack: Option<Lack>,
}

/// Why an answer is incomplete, whatever the other members have.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub(crate) enum Lack {
    /// See [`crate::EventualStore::set_restoring`].
    #[n(0)]
    Restoring,
    /// A damaged file has lost rows of the query's span.
    #[n(1)]
    Lost,
}

#[derive(Debug, Encode, Decode)]
pub(crate) enum PullRequest {
    /// Asks for the rows that came after this version.
    #[n(0)]
    Hints(#[n(0)] u64),
    /// Asks for the nodes of the hash tree below the one of these seconds.
    #[n(1)]
    Tree(#[n(0)] u32, #[n(1)] u32),
    /// Asks for the rows in a span. The sender's own rows there are described in consecutive
    /// ranges, each by its last key and its digest.
    #[n(2)]
    Rows(#[n(0)] Span, #[n(1)] Vec<(Key, Digest)>),
}

#[derive(Debug, Encode, Decode)]
pub(crate) enum PullResponse {
    /// The rows up to this version.
    #[n(0)]
    Hints(#[n(0)] u64, #[n(1)] Vec<Rows>),
    /// The hints do not reach back so far.
    #[n(1)]
    NoHints,
    /// The first and the last leaf of each node, and its digest.
    #[n(2)]
    Tree(#[n(0)] Vec<(u32, u32, Digest)>),
    /// The rows of the ranges that differ, up to this key.
    #[n(3)]
    Rows(#[n(0)] Key, #[n(1)] Rows),
}

/// Rows by rising key.
#[derive(Clone, Debug, Default)]
pub(crate) struct Rows(pub(crate) Vec<Row>);

impl<C> Encode<C> for Rows {
    fn encode<W: Write>(
        &self,
        e: &mut Encoder<W>,
        _: &mut C,
    ) -> Result<(), encode::Error<W::Error>> {
        e.bytes(&page::encode(&self.0))?.ok()
    }
}

impl<'b, C> Decode<'b, C> for Rows {
    fn decode(d: &mut Decoder<'b>, _: &mut C) -> Result<Self, decode::Error> {
        let rows = page::decode(&Bytes::copy_from_slice(d.bytes()?));
        rows.map(Self).ok_or_else(|| decode::Error::message("these bytes are no rows"))
    }
}

impl Message {
    pub(crate) fn to_bytes(&self) -> Bytes {
        minicbor::to_vec(self).expect("writing to a vector cannot fail").into()
    }

    pub(crate) fn from_bytes(bytes: &[u8]) -> Result<Self, MessageError> {
        if bytes.len() > MESSAGE_BYTES_MAX {
            return Err(MessageError::TooLong { bytes: bytes.len() });
        }
        minicbor::decode(bytes).map_err(|error| MessageError::Undecodable(error.to_string()))
    }
}
