//! The changes that can be written to the storage: operations on its five tables, grouped in
//! batches.

use bytes::Bytes;

/// The key of a metadata value in the storage.
///
/// Never rename or reuse a metadata key, because the names are stored in the file. Add a new one to
/// `Meta::ALL`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Meta {
    /// The Raft vote that this node has cast.
    Vote,
    /// The last log entry known to be committed.
    Committed,
    /// The current snapshot's metadata, including the last log entry that the snapshot covers.
    Snapshot,
    /// The id of the cluster that this storage belongs to, and this node's Raft id.
    Identity,
    /// Number of times that this node has booted.
    Boot,
    /// The Paxos promises that this node made during the vote on creating the cluster.
    Bootstrap,
    /// The id of this node's request to join a cluster.
    Admission,
    /// The gaps in this node's copy of the event log, as ranges of sequence numbers.
    MissingEvents,
    /// The storage file's inode number and creation time ([`FileStamp`](super::FileStamp)), as
    /// recorded at the last boot.
    File,
    /// Fingerprints of the node's two key files, `node.key` and `data.key`. The node uses the
    /// fingerprints to detect key files that do not match this storage file.
    Keys,
    /// A minimum log position (term and index). This node refuses to vote for a candidate whose log
    /// is behind that position.
    Floor,
    /// The id of the original cluster from which this cluster was restored or recovered. The value
    /// is present only if the operator has allowed the old and the new cluster to run side by side.
    Parent,
    /// The approximate time at which the storage file was copied, taken from the last timestamp in
    /// its replicated state. A node saves this time when it boots from an old copy of its storage
    /// file and keeps its raft id.
    Copied,
}

impl Meta {
    const ALL: [Self; 13] = [
        Self::Vote,
        Self::Committed,
        Self::Snapshot,
        Self::Identity,
        Self::Boot,
        Self::Bootstrap,
        Self::Admission,
        Self::MissingEvents,
        Self::File,
        Self::Keys,
        Self::Floor,
        Self::Parent,
        Self::Copied,
    ];

    pub(super) fn with_key(key: &[u8]) -> Option<Self> {
        Self::ALL.into_iter().find(|meta| meta.key().as_bytes() == key)
    }

    /// Returns the string key under which this value is stored in the `meta` table.
    pub(crate) const fn key(self) -> &'static str {
        match self {
            Self::Vote => "vote",
            Self::Committed => "committed",
            Self::Snapshot => "snapshot",
            Self::Identity => "identity",
            Self::Boot => "boot",
            Self::Bootstrap => "founding",
            Self::Admission => "admission",
            Self::MissingEvents => "rows",
            Self::File => "file",
            Self::Keys => "keys",
            Self::Floor => "floor",
            Self::Parent => "parent",
            Self::Copied => "copied",
        }
    }
}

/// One change to one table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Op {
    /// Appends a log record.
    PutLog {
        /// The index at which the log must currently end, or `None` if the new record is the very
        /// first. If purging has emptied the log, the log ends at the last purged index. If the
        /// storage rejected the preceding record, it also rejects this record, so that the log
        /// never has a gap.
        after: Option<u64>,
        /// Index of the record in the log, counted from 0.
        index: u64,
        /// The encoded log entry.
        record: Bytes,
    },
    /// Removes the log record at `index` and all later ones.
    TruncateLogFrom {
        /// Index of the first removed record.
        index: u64,
    },
    /// Removes the log records up to and including `index`. The next record to be appended must
    /// have index `index + 1`, even if `index` lies beyond the current end of the log.
    PurgeLogThrough {
        /// Index of the last removed record.
        index: u64,
        /// Encoded log id of the last removed record. [`Database::purged`](super::Database::purged)
        /// later returns this id.
        log_id: Bytes,
    },
    /// Sets a metadata value.
    PutMeta {
        /// Key of the metadata value.
        key: Meta,
        /// The value as bytes.
        value: Bytes,
    },
    /// Stores one chunk of a snapshot.
    PutSnapshotChunk {
        /// The snapshot's id (generation number).
        generation: u64,
        /// Index of the chunk within the snapshot, starting at 0.
        chunk: u32,
        /// The contents of the snapshot chunk.
        bytes: Bytes,
    },
    /// Removes all snapshots except those in `keep`.
    DropSnapshotsExcept {
        /// Ids (generation numbers) of the snapshots to keep: the current snapshot, and all
        /// snapshots that are in use.
        keep: Vec<u64>,
    },
    /// Deletes some chunks of a snapshot that is no longer in use.
    DropSnapshotChunks {
        /// Generation number of the snapshot.
        generation: u64,
        /// The numbers of the chunks.
        chunks: core::ops::Range<u32>,
    },
    /// Inserts or replaces one event record.
    PutEvent {
        /// Sequence number of the event.
        sequence: u64,
        /// The encoded event.
        record: Bytes,
    },
    /// Removes all events below a sequence number from the event log.
    DropEventsBelow {
        /// Sequence number of the first event to keep.
        sequence: u64,
    },
    /// Removes the events of a range that are not spared.
    ThinEvents(store::Thinning),
    /// Writes a damaged event again as it is. After a crash, redb refuses a file that has a page
    /// with a wrong checksum, and this gives the page a new one. The event's own stays wrong.
    RewriteEvent {
        /// Sequence number of the event.
        sequence: u64,
    },
    /// Inserts or replaces a local key-value record, which is not replicated to other nodes. For
    /// example, a node records how many of its reserved downlink frame counters it has used.
    PutLocalRecord {
        /// The record's key. Callers should keep keys to at most 512 bytes, but the limit is not
        /// enforced.
        key: Bytes,
        /// The record's value.
        value: Bytes,
    },
    /// Removes a local key-value record.
    DropLocalRecord {
        /// Key of the record to remove.
        key: Bytes,
    },
}

/// A list of storage operations that are applied in order and become durable atomically.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Batch {
    ops: Vec<Op>,
    lazy: bool,
}

impl Batch {
    /// Creates an empty batch. To wait until all earlier batches are durable, commit an empty
    /// batch.
    pub const fn new() -> Self {
        Self { ops: Vec::new(), lazy: false }
    }

    /// Adds one operation to the end of the batch.
    #[must_use]
    pub fn with(mut self, op: Op) -> Self {
        self.ops.push(op);
        self
    }

    /// Adds one operation to the end of the batch.
    pub fn push(&mut self, op: Op) {
        self.ops.push(op);
    }

    /// Marks the batch as lazy, which means that committing the batch does not trigger an fsync.
    /// The batch becomes durable when a later write triggers an fsync.
    ///
    /// Skip the fsync only for data that can be recreated from the Raft log. Lazy batches are taken
    /// while the disk is full, too, up to a limit. A batch that modifies the Raft log or a snapshot
    /// is always fsynced, even if this method was called.
    #[must_use]
    pub fn lazily(mut self) -> Self {
        self.lazy = true;
        self
    }

    /// Returns whether the batch is lazy, which means that committing it does not trigger an fsync.
    pub fn is_lazy(&self) -> bool {
        self.lazy
            && !self.ops.iter().any(|op| matches!(op, Op::PutLog { .. }) || op.needs_checkpoint())
    }

    /// Returns whether the batch has one of the rare operations that bypass the write-ahead log.
    pub(super) fn needs_checkpoint(&self) -> bool {
        self.ops.iter().any(Op::needs_checkpoint)
    }

    /// Adds all operations of another batch to the end of this batch.
    pub fn append(&mut self, mut other: Self) {
        self.ops.append(&mut other.ops);
    }

    /// Returns the operations of the batch in order.
    pub fn ops(&self) -> &[Op] {
        &self.ops
    }

    /// Whether the batch contains no operation.
    pub fn is_empty(&self) -> bool {
        self.ops.is_empty()
    }

    /// Returns the size of the batch in bytes, for use by size-limited queues.
    pub fn bytes(&self) -> usize {
        self.ops.iter().map(Op::bytes).sum()
    }
}

impl FromIterator<Op> for Batch {
    fn from_iter<I: IntoIterator<Item = Op>>(ops: I) -> Self {
        Self { ops: ops.into_iter().collect(), lazy: false }
    }
}

impl Op {
    /// Appends a record whose place in the log has been checked before.
    pub(super) const fn put_log(index: u64, record: Bytes) -> Self {
        Self::PutLog { after: index.checked_sub(1), index, record }
    }

    const fn needs_checkpoint(&self) -> bool {
        match self {
            Self::TruncateLogFrom { .. }
            | Self::PurgeLogThrough { .. }
            | Self::PutSnapshotChunk { .. }
            | Self::DropSnapshotChunks { .. }
            | Self::DropSnapshotsExcept { .. }
            | Self::RewriteEvent { .. }
            | Self::ThinEvents(_) => true,
            Self::PutLog { .. }
            | Self::PutMeta { .. }
            | Self::PutEvent { .. }
            | Self::DropEventsBelow { .. }
            | Self::PutLocalRecord { .. }
            | Self::DropLocalRecord { .. } => false,
        }
    }

    fn bytes(&self) -> usize {
        match self {
            Self::PutLog { record, .. } => record.len(),
            Self::PutMeta { value, .. } => value.len(),
            Self::PutSnapshotChunk { bytes, .. } => bytes.len(),
            Self::PutEvent { record, .. } => record.len(),
            Self::PutLocalRecord { key, value } => key.len() + value.len(),
            Self::PurgeLogThrough { log_id, .. } => log_id.len(),
            Self::DropLocalRecord { key } => key.len(),
            Self::TruncateLogFrom { .. }
            | Self::DropSnapshotChunks { .. }
            | Self::DropSnapshotsExcept { .. }
            | Self::DropEventsBelow { .. }
            | Self::RewriteEvent { .. }
            | Self::ThinEvents(_) => 0,
        }
    }
}
