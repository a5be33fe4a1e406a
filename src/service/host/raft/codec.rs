//! Encodes and decodes the Raft data on disk: log entries, votes, log ids, memberships and snapshot
//! metadata.
//!
//! Each record starts with a version byte. The rest of the record is CBOR, in which fields are
//! identified by number. A field number is never reused for another field. A record with an unknown
//! version or variant causes an error. The node then stops instead of skipping the record.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use minicbor::bytes::ByteSlice;
use minicbor::{Decode, Encode};
use openraft::impls::leader_id_std::LeaderId;
use openraft::{EntryPayload, Membership};

use crate::raft::types::{
    CommittedLeaderId, LogId, Members, Payload, RaftEntry, RaftVote, SnapshotMeta,
};
use crate::storage::StorageError;

/// Version of every encoding in this file.
const VERSION: u8 = 1;

/// The reason why a record could not be decoded.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum CodecError {
    /// The record is empty.
    #[error("empty record")]
    Empty,
    /// The record was written by a newer version.
    #[error("encoding version {0} is not known here: upgrade this node")]
    Version(u8),
    /// The record is malformed.
    #[error("not a {what}: {text}")]
    Content { what: &'static str, text: String },
}

impl CodecError {
    /// Converts this error into a [`StorageError`] that names the unreadable record.
    pub(crate) fn at(self, table: &'static str, key: impl core::fmt::Display) -> StorageError {
        StorageError::Unreadable { table, key: key.to_string(), text: self.to_string() }
    }
}

#[derive(Encode, Decode)]
struct WireEntry<'a> {
    #[n(0)]
    term: u64,
    #[b(1)]
    body: WireBody<'a>,
}

#[derive(Encode, Decode)]
enum WireBody<'a> {
    #[n(0)]
    Blank,
    #[n(1)]
    Command(#[b(0)] &'a ByteSlice),
    #[n(2)]
    Members(#[n(0)] WireMembership),
}

/// The serialized form of a Raft membership configuration, used both on disk and in messages to
/// other nodes.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct WireMembership {
    /// The sets of voters: usually one, but two during a change of the voters (joint consensus).
    #[n(0)]
    voters: Vec<BTreeSet<u64>>,
    /// Raft ids of all members, including learners.
    #[n(1)]
    all: BTreeSet<u64>,
}

/// The serialized form of a Raft vote, used both on disk and in messages to other nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct WireVote {
    #[n(0)]
    term: u64,
    #[n(1)]
    node: u64,
    #[n(2)]
    committed: bool,
}

/// The serialized form of a log entry's id, used both on disk and in messages to other nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct WireLogId {
    #[n(0)]
    pub(crate) term: u64,
    #[n(1)]
    pub(crate) index: u64,
}

#[derive(Encode, Decode)]
struct WireSnapshot {
    #[n(0)]
    generation: u64,
    #[n(1)]
    chunks: u32,
    #[n(2)]
    bytes: u64,
    #[n(3)]
    last: Option<WireLogId>,
    #[n(4)]
    members_at: Option<WireLogId>,
    #[n(5)]
    members: WireMembership,
}

/// The metadata of a stored snapshot: its number of chunks, and the last log entry that it
/// includes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SnapshotRecord {
    pub(crate) generation: u64,
    pub(crate) chunks: u32,
    /// Total size of all chunks of the snapshot in bytes.
    pub(crate) bytes: u64,
    pub(crate) meta: SnapshotMeta,
}

/// Encodes a log entry without its index, because the index is the key of the record.
pub(crate) fn encode_entry(entry: &RaftEntry) -> Bytes {
    let body = match &entry.payload {
        EntryPayload::Blank => WireBody::Blank,
        EntryPayload::Normal(Payload(bytes)) => WireBody::Command(bytes[..].into()),
        EntryPayload::Membership(members) => WireBody::Members(WireMembership::of(members)),
    };
    encode(&WireEntry { term: entry.log_id.committed_leader_id().term, body })
}

/// Decodes the log entry that is stored under the key `index`.
pub(crate) fn decode_entry(index: u64, record: &Bytes) -> Result<RaftEntry, CodecError> {
    let form: WireEntry<'_> = decode("log entry", record)?;
    let payload = match form.body {
        WireBody::Blank => EntryPayload::Blank,
        // Avoid a copy: the payload shares the record's buffer.
        WireBody::Command(bytes) => EntryPayload::Normal(Payload(record.slice_ref(bytes))),
        WireBody::Members(members) => EntryPayload::Membership(members.build()?),
    };
    Ok(RaftEntry { log_id: WireLogId { term: form.term, index }.build(), payload })
}

/// Encodes a vote.
pub(crate) fn encode_vote(vote: &RaftVote) -> Bytes {
    encode(&WireVote::of(vote))
}

/// Decodes a vote.
pub(crate) fn decode_vote(record: &[u8]) -> Result<RaftVote, CodecError> {
    decode::<WireVote>("vote", record).map(WireVote::build)
}

/// Encodes the id of a log entry.
pub(crate) fn encode_log_id(log_id: &LogId) -> Bytes {
    encode(&WireLogId::of(log_id))
}

/// Decodes the id of a log entry.
pub(crate) fn decode_log_id(record: &[u8]) -> Result<LogId, CodecError> {
    decode::<WireLogId>("log id", record).map(WireLogId::build)
}

/// Encodes a snapshot's metadata.
pub(crate) fn encode_snapshot(snapshot: &SnapshotRecord) -> Bytes {
    let members = &snapshot.meta.last_membership;
    encode(&WireSnapshot {
        generation: snapshot.generation,
        chunks: snapshot.chunks,
        bytes: snapshot.bytes,
        last: snapshot.meta.last_log_id.as_ref().map(WireLogId::of),
        members_at: members.log_id().as_ref().map(WireLogId::of),
        members: WireMembership::of(members.membership()),
    })
}

/// Decodes a snapshot's metadata.
pub(crate) fn decode_snapshot(record: &[u8]) -> Result<SnapshotRecord, CodecError> {
    let form: WireSnapshot = decode("snapshot description", record)?;
    let members_at = form.members_at.map(WireLogId::build);
    Ok(SnapshotRecord {
        generation: form.generation,
        chunks: form.chunks,
        bytes: form.bytes,
        meta: SnapshotMeta {
            last_log_id: form.last.map(WireLogId::build),
            last_membership: Members::new(members_at, form.members.build()?),
        },
    })
}

impl WireVote {
    /// Creates the vote that candidate `node` casts for itself in `term`. No quorum has confirmed
    /// the vote yet.
    pub(crate) const fn in_term(term: u64, node: u64) -> Self {
        Self { term, node, committed: false }
    }

    pub(crate) fn of(vote: &RaftVote) -> Self {
        let LeaderId { term, voted_for } = vote.leader_id;
        Self { term, node: voted_for, committed: vote.committed }
    }

    pub(crate) fn build(self) -> RaftVote {
        let leader_id = LeaderId { term: self.term, voted_for: self.node };
        RaftVote { leader_id, committed: self.committed }
    }
}

impl WireLogId {
    pub(crate) fn of(log_id: &LogId) -> Self {
        Self { term: log_id.committed_leader_id().term, index: log_id.index() }
    }

    pub(crate) fn build(self) -> LogId {
        LogId::new(CommittedLeaderId::new(self.term), self.index)
    }
}

impl WireMembership {
    pub(crate) fn of(members: &Membership<u64, ()>) -> Self {
        Self {
            voters: members.get_joint_config().clone(),
            all: members.nodes().map(|(id, ())| *id).collect(),
        }
    }

    pub(crate) fn build(self) -> Result<Membership<u64, ()>, CodecError> {
        let all: BTreeMap<u64, ()> = self.all.into_iter().map(|id| (id, ())).collect();
        // A cluster that is not created yet has no members.
        if self.voters.iter().all(BTreeSet::is_empty) && all.is_empty() {
            return Ok(Membership::default());
        }
        Membership::new(self.voters, all)
            .map_err(|error| CodecError::Content { what: "membership", text: error.to_string() })
    }
}

fn encode<T: Encode<()>>(form: &T) -> Bytes {
    let mut record = vec![VERSION];
    minicbor::encode(form, &mut record).expect("writing to a vector cannot fail");
    record.into()
}

fn decode<'a, T: Decode<'a, ()>>(what: &'static str, record: &'a [u8]) -> Result<T, CodecError> {
    let (version, form) = record.split_first().ok_or(CodecError::Empty)?;
    if *version != VERSION {
        return Err(CodecError::Version(*version));
    }
    minicbor::decode(form).map_err(|error| CodecError::Content { what, text: error.to_string() })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(term: u64, index: u64) -> LogId {
        WireLogId { term, index }.build()
    }

    fn entry(payload: EntryPayload<Payload, Membership<u64, ()>>) -> RaftEntry {
        RaftEntry { log_id: id(7, 42), payload }
    }

    fn joint() -> Membership<u64, ()> {
        let voters = vec![BTreeSet::from([1, 2, 3]), BTreeSet::from([2, 3, 4])];
        Membership::new(voters, BTreeMap::from([(1, ()), (2, ()), (3, ()), (4, ()), (1_009, ())]))
            .unwrap()
    }

    #[test]
    fn every_encoding_returns_as_it_was() {
        let command = EntryPayload::Normal(Payload(Bytes::from_static(b"command")));
        for payload in [EntryPayload::Blank, command, EntryPayload::Membership(joint())] {
            let entry = entry(payload);
            let record = encode_entry(&entry);
            assert_eq!(decode_entry(42, &record), Ok(entry));
        }
        for committed in [false, true] {
            let leader_id = LeaderId { term: u64::MAX, voted_for: 3 };
            let vote = RaftVote { leader_id, committed };
            assert_eq!(decode_vote(&encode_vote(&vote)), Ok(vote));
        }
        let record = encode_log_id(&id(3, 9));
        assert_eq!(decode_log_id(&record), Ok(id(3, 9)));
        for (last, members) in
            [(None, Members::default()), (Some(id(4, 5)), Members::new(Some(id(1, 0)), joint()))]
        {
            let meta = SnapshotMeta { last_log_id: last, last_membership: members };
            let snapshot = SnapshotRecord { generation: 3, chunks: 2, bytes: 99, meta };
            let record = encode_snapshot(&snapshot);
            assert_eq!(decode_snapshot(&record), Ok(snapshot));
        }
    }

    /// Checks that the encodings on disk have not changed. Do not change the expected bytes of this
    /// test. If the on-disk format must change, increment the `VERSION` constant.
    #[test]
    fn the_bytes_stay_as_they_are() {
        let command = entry(EntryPayload::Normal(Payload(Bytes::from_static(b"ab"))));
        let bytes = [1, 0x82, 7, 0x82, 1, 0x81, 0x42, b'a', b'b'];
        assert_eq!(&encode_entry(&command)[..], bytes);
        assert_eq!(&encode_log_id(&id(3, 9))[..], [1, 0x82, 3, 9]);
        let leader_id = LeaderId { term: 2, voted_for: 1 };
        let vote = RaftVote { leader_id, committed: true };
        assert_eq!(&encode_vote(&vote)[..], [1, 0x83, 2, 1, 0xF5]);
    }

    #[test]
    fn what_it_does_not_know_is_an_error() {
        let good = encode_entry(&entry(EntryPayload::Membership(joint())));
        let read = |record: &[u8]| decode_entry(42, &Bytes::copy_from_slice(record));
        assert_eq!(read(b""), Err(CodecError::Empty));
        let mut newer = good.to_vec();
        newer[0] = 2;
        assert_eq!(read(&newer), Err(CodecError::Version(2)));
        for length in 1..good.len() {
            assert!(read(&good[..length]).is_err(), "{length} bytes");
        }
        // The record contains an unknown kind of log entry.
        assert!(read(&[1, 0x82, 7, 0x82, 9, 0x80]).is_err());
        // The command's length prefix exceeds the size of the record.
        assert!(
            read(&[1, 0x82, 7, 0x82, 1, 0x81, 0x5B, 0x7F, 255, 255, 255, 255, 255, 255, 255])
                .is_err()
        );
    }
}
