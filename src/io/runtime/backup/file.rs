//! Defines the format of a backup file. A backup file is a sequence of chunks that are
//! written and read strictly in order.
//!
//! ```text
//! magic   8 bytes
//! format  1 byte
//! chunks  kind (1 byte), length (4), CRC-32C (4), content; numbers are little endian
//! ```
//!
//! The first chunk of a backup file holds the metadata ([`Metadata`]) as JSON. The metadata can be
//! read without the passphrase. The chunks after the metadata hold the replicated state
//! ([`store::SnapshotReader`]), the records of the event log, and from format 2 on the rows of the
//! history and what they may lack. The last chunk holds the SHA-256 hash of all preceding bytes.
//! Each chunk's checksum also covers the chunk's position in the file. The reader can therefore
//! detect a missing, duplicated or reordered chunk.

use std::collections::BTreeSet;
use std::io::{ErrorKind, Read};

use bytes::Bytes;
use eventual_store::{Key, Row, Stamp, Subject, TableId, varint};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use super::BackupError;
use super::secrets::SealedSecrets;

/// The magic bytes at the start of every backup file. Like the PNG signature, the magic bytes
/// detect file transfers that convert line endings or clear the high bit.
const MAGIC: [u8; 8] = *b"\x8Btern\r\n\x1A";
/// The newest backup format that this version of Tern can read and write.
const FORMAT: u8 = 2;
/// The format of a backup without the history.
const FORMAT_WITHOUT_HISTORY: u8 = 1;
/// Maximum size of the content of one chunk in a backup file, in bytes. A chunk must be able to
/// hold the largest value in the replicated state, and one value can be as large as a Raft log
/// entry.
const CHUNK_MAX: u32 = 32 << 20;
/// Size of the header that precedes each chunk of a backup file, in bytes. The header holds the
/// chunk's type, length and checksum.
const HEAD: usize = 9;

/// The type codes of the chunks in a backup file. If a chunk type is ever removed, its code must
/// not be reused.
mod kind {
    pub(super) const METADATA: u8 = 1;
    pub(super) const STATE: u8 = 2;
    pub(super) const EVENTS: u8 = 3;
    pub(super) const HISTORY: u8 = 4;
    pub(super) const HISTORY_GAPS: u8 = 5;
    pub(super) const END: u8 = 255;
}

/// The metadata of a backup. The metadata contains no unencrypted secrets.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Metadata {
    /// The version of Tern that wrote the backup.
    pub version: String,
    /// Time at which the backup was taken, in microseconds since 1970 on the node's clock.
    pub taken_at: i64,
    /// Identifier of the cluster.
    pub cluster_id: String,
    /// Name of the cluster, as in the setting `cluster.name`.
    pub cluster_name: String,
    /// The name of the node that wrote the backup.
    pub node: String,
    /// The `region` setting of the node that wrote the backup.
    pub region: String,
    /// The members of the cluster.
    pub members: Vec<Member>,
    /// Index of the last log entry that the backup includes.
    pub applied: u64,
    /// The cluster's feature level, which is the version of its Raft log format and rules.
    pub feature_level: u32,
    /// Number of devices.
    pub devices: u64,
    /// Number of gateways.
    pub gateways: u64,
    /// Number of users.
    pub users: u64,
    /// Whether the cluster had a quorum when the backup was taken. A backup taken without a quorum
    /// might be missing log entries that only other nodes had.
    pub quorum: bool,
    /// Whether the node had all events that any member had. A gap between them is then for good.
    pub has_all_events: bool,
    /// Whether the backup has the history.
    pub history: bool,
    /// The keys for the data in the backup, in encrypted form.
    pub secrets: SealedSecrets,
}

/// A member of the cluster at the time of the backup.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Member {
    /// Name of the member, in the form `name@host`.
    pub name: String,
    /// The address at which other nodes reach this member, in the form `host:port`.
    pub address: String,
}

/// What the history in a backup may lack.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct HistoryGaps {
    /// Names of the members that did not answer. They may have had newer rows.
    pub missing: BTreeSet<String>,
    /// Whether old rows may be lacking, too.
    pub incomplete: bool,
}

/// Encodes a backup file.
#[derive(Clone, Debug)]
pub struct Writer {
    hasher: Sha256,
    /// The index of the next chunk in the file.
    number: u32,
}

impl Writer {
    /// Starts a new backup file. Returns the writer and the first bytes of the file.
    pub fn begin(about: &Metadata) -> (Self, Vec<u8>) {
        let mut writer = Self { hasher: Sha256::new(), number: 0 };
        let format = if about.history { FORMAT } else { FORMAT_WITHOUT_HISTORY };
        let mut bytes = [&MAGIC[..], &[format]].concat();
        writer.hasher.update(&bytes);
        let about = serde_json::to_vec(about).expect("plain values");
        bytes.extend(writer.chunk(kind::METADATA, &about));
        (writer, bytes)
    }

    /// Encodes part of the state snapshot as one chunk of the backup file.
    pub fn state(&mut self, chunk: &[u8]) -> Vec<u8> {
        self.chunk(kind::STATE, chunk)
    }

    /// Encodes event records as one chunk of the backup file.
    ///
    /// * `events`: the event records, each with its sequence number.
    pub fn events<'r>(&mut self, events: impl Iterator<Item = (u64, &'r [u8])>) -> Vec<u8> {
        let mut content = Vec::new();
        for (sequence, record) in events {
            content.extend(sequence.to_le_bytes());
            content.extend(u32::try_from(record.len()).unwrap_or(u32::MAX).to_le_bytes());
            content.extend(record);
        }
        self.chunk(kind::EVENTS, &content)
    }

    /// Encodes rows of the history as one chunk: the table, and for each row its key, its stamp and
    /// its length as varints, and its value. Tombstones are left out.
    pub fn history(&mut self, table: TableId, rows: &[Row]) -> Vec<u8> {
        let mut content = vec![table];
        for Row { key, stamp, value } in rows {
            let (Key { time, subject: Subject(high, low), detail }, Some(value)) = (*key, value)
            else {
                continue;
            };
            let length = value.len() as u64;
            for number in [time.into(), high, low, detail, stamp.count, stamp.writer, length] {
                varint::put(&mut content, number);
            }
            content.extend_from_slice(value);
        }
        self.chunk(kind::HISTORY, &content)
    }

    /// Encodes what the history in this file may lack.
    pub fn history_gaps(&mut self, gaps: &HistoryGaps) -> Vec<u8> {
        self.chunk(kind::HISTORY_GAPS, &serde_json::to_vec(gaps).expect("plain values"))
    }

    /// Returns the last bytes of the file.
    pub fn end(mut self) -> Vec<u8> {
        let hash = self.hasher.clone().finalize();
        self.chunk(kind::END, &hash)
    }

    fn chunk(&mut self, kind: u8, content: &[u8]) -> Vec<u8> {
        let length = u32::try_from(content.len()).expect("chunks are short");
        let mut bytes = Vec::with_capacity(HEAD + content.len());
        bytes.push(kind);
        bytes.extend(length.to_le_bytes());
        bytes.extend(checksum(self.number, kind, content).to_le_bytes());
        bytes.extend(content);
        self.hasher.update(&bytes);
        self.number += 1;
        bytes
    }
}

fn checksum(number: u32, kind: u8, content: &[u8]) -> u32 {
    let place = crc32c::crc32c_append(crc32c::crc32c(&number.to_le_bytes()), &[kind]);
    crc32c::crc32c_append(place, content)
}

/// A data chunk read from a backup file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Chunk {
    /// A fragment of the snapshot of the replicated state.
    State(Vec<u8>),
    /// Records of the event log, each with its sequence number.
    Events(Vec<(u64, Vec<u8>)>),
    /// Rows of one table of the history.
    History(TableId, Vec<Row>),
    /// What the history in the file may lack.
    HistoryGaps(HistoryGaps),
}

/// Reads a backup file one chunk at a time, and verifies each chunk before returning it.
#[derive(Debug)]
pub struct Reader<R> {
    from: R,
    /// Number of bytes read so far.
    at: u64,
    hasher: Sha256,
    number: u32,
    metadata: Metadata,
}

impl<R: Read> Reader<R> {
    /// Opens a backup and reads its metadata.
    ///
    /// * Errors: the file is not a backup, is damaged, or has a newer format.
    pub fn open(from: R) -> Result<Self, BackupError> {
        let about = Metadata::default();
        let mut reader = Self { from, at: 0, hasher: Sha256::new(), number: 0, metadata: about };
        let head = reader.up_to(MAGIC.len() + 1)?;
        let format = match head.split_at_checked(MAGIC.len()) {
            Some((magic, [format])) if magic == MAGIC => *format,
            Some((magic, [])) if magic == MAGIC => {
                return Err(BackupError::Truncated { at: reader.at });
            }
            None if !head.is_empty() && MAGIC.starts_with(&head) => {
                return Err(BackupError::Truncated { at: reader.at });
            }
            Some(_) | None => return Err(BackupError::Other(name_of(&head))),
        };
        if !(FORMAT_WITHOUT_HISTORY..=FORMAT).contains(&format) {
            return Err(BackupError::TooNew { found: format, known: FORMAT });
        }
        reader.hasher.update(&head);
        let start = reader.at;
        let (kind, content) = reader.chunk()?;
        let about = serde_json::from_slice(&content).ok().filter(|_| kind == kind::METADATA);
        reader.metadata = about.ok_or_else(|| damaged(start, "its description cannot be read"))?;
        Ok(reader)
    }

    /// Returns the metadata of the backup.
    pub const fn metadata(&self) -> &Metadata {
        &self.metadata
    }

    /// Returns the number of bytes that were read so far.
    pub const fn position(&self) -> u64 {
        self.at
    }

    /// Reads the next chunk of the backup file. Returns `None` when the end of a complete backup
    /// file is reached.
    ///
    /// * Errors: a chunk is corrupt, or the file is truncated.
    pub fn next_chunk(&mut self) -> Result<Option<Chunk>, BackupError> {
        let (start, hash) = (self.at, self.hasher.clone().finalize());
        let (kind, content) = self.chunk()?;
        match kind {
            kind::STATE => Ok(Some(Chunk::State(content))),
            kind::EVENTS => match events_of(&content) {
                Some(events) => Ok(Some(Chunk::Events(events))),
                None => Err(damaged(start, "its event records cannot be read")),
            },
            kind::HISTORY => match rows_of(&content) {
                Some((table, rows)) => Ok(Some(Chunk::History(table, rows))),
                None => Err(damaged(start, "its history cannot be read")),
            },
            kind::HISTORY_GAPS => match serde_json::from_slice(&content) {
                Ok(gaps) => Ok(Some(Chunk::HistoryGaps(gaps))),
                Err(_) => Err(damaged(start, "the description of its history cannot be read")),
            },
            kind::END if content != hash[..] => {
                Err(damaged(start, "the parts do not fit together"))
            }
            kind::END if !self.up_to(1)?.is_empty() => {
                Err(damaged(self.at, "there is more behind its end"))
            }
            kind::END => Ok(None),
            _ => Err(damaged(start, "it has a part of an unknown kind")),
        }
    }

    fn chunk(&mut self) -> Result<(u8, Vec<u8>), BackupError> {
        let start = self.at;
        let head = self.exactly(HEAD)?;
        let number = |bytes: &[u8]| bytes.try_into().map_or(0, u32::from_le_bytes);
        let (kind, length, crc) = (head[0], number(&head[1..5]), number(&head[5..HEAD]));
        if length > CHUNK_MAX {
            return Err(damaged(start, "a length is impossible"));
        }
        let content = self.exactly(usize::try_from(length).unwrap_or(usize::MAX))?;
        if checksum(self.number, kind, &content) != crc {
            return Err(damaged(start, "a checksum does not match"));
        }
        self.hasher.update(&head);
        self.hasher.update(&content);
        self.number = self.number.saturating_add(1);
        Ok((kind, content))
    }

    fn exactly(&mut self, length: usize) -> Result<Vec<u8>, BackupError> {
        let bytes = self.up_to(length)?;
        if bytes.len() < length { Err(BackupError::Truncated { at: self.at }) } else { Ok(bytes) }
    }

    /// Reads `length` bytes, or fewer at the end of the file. The buffer only grows as data is
    /// actually read, so a huge `length` does not cause a huge allocation.
    fn up_to(&mut self, length: usize) -> Result<Vec<u8>, BackupError> {
        let mut bytes = Vec::new();
        let limit = u64::try_from(length).unwrap_or(u64::MAX);
        match self.from.by_ref().take(limit).read_to_end(&mut bytes) {
            // This error occurs when the backup is streamed from a server and that server shuts
            // down.
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => {}
            read => drop(read?),
        }
        self.at += u64::try_from(bytes.len()).unwrap_or(0);
        Ok(bytes)
    }
}

fn damaged(at: u64, what: &str) -> BackupError {
    BackupError::Damaged { at, what: what.to_owned() }
}

fn events_of(content: &[u8]) -> Option<Vec<(u64, Vec<u8>)>> {
    let (mut events, mut rest) = (Vec::new(), content);
    while !rest.is_empty() {
        let (sequence, behind) = rest.split_first_chunk::<8>()?;
        let (length, behind) = behind.split_first_chunk::<4>()?;
        let length = usize::try_from(u32::from_le_bytes(*length)).ok()?;
        let (record, behind) = behind.split_at_checked(length)?;
        events.push((u64::from_le_bytes(*sequence), record.to_vec()));
        rest = behind;
    }
    Some(events)
}

fn rows_of(content: &[u8]) -> Option<(TableId, Vec<Row>)> {
    let ((table, mut rest), mut rows) = (content.split_first()?, Vec::new());
    while !rest.is_empty() {
        let mut next = || varint::take(&mut rest);
        let time = u32::try_from(next()?).ok()?;
        let key = Key { time, subject: Subject(next()?, next()?), detail: next()? };
        let stamp = Stamp { count: next()?, writer: next()? };
        let length = usize::try_from(next()?).ok()?;
        let (value, behind) = rest.split_at_checked(length)?;
        rows.push(Row { key, stamp, value: Some(Bytes::copy_from_slice(value)) });
        rest = behind;
    }
    Some((*table, rows))
}

/// Guesses the file's real format from its first bytes, and returns a message that explains why the
/// file cannot be read as a backup.
fn name_of(head: &[u8]) -> &'static str {
    const KNOWN: [(&[u8], &str); 9] = [
        (b"\x1F\x8B", "it is compressed with gzip, so unpack it first: gunzip FILE"),
        (b"\x28\xB5\x2F\xFD", "it is compressed with zstd, so unpack it first: unzstd FILE"),
        (b"\xFD7zXZ", "it is compressed with xz, so unpack it first: unxz FILE"),
        (b"BZh", "it is compressed with bzip2, so unpack it first: bunzip2 FILE"),
        (b"PK", "it is a zip archive, so unpack it first: unzip FILE"),
        (b"redb", "it is the storage of a node (tern.redb), which belongs into a data folder"),
        (b"\x8Btern", "a transfer in text mode has changed it, so copy it again in binary mode"),
        (b"\x0Btern", "a transfer has changed it, so copy it again in binary mode"),
        (b"{", "it is JSON; `tern device import` reads lists of devices"),
    ];
    if head.is_empty() {
        return "the file is empty";
    }
    let known = KNOWN.iter().find(|(begin, _)| head.starts_with(begin));
    known.map_or("it begins with other bytes", |(_, name)| name)
}

#[cfg(test)]
#[path = "file_tests.rs"]
mod tests;
