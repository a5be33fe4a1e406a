//! Persists the node's cluster id and raft id. This module also persists any unfinished membership
//! change, such as joining or leaving a cluster.
//!
//! A node stores its raft id in the same file as its Raft log, so a node that loses its log also
//! loses its raft id. A node that has lost its Raft log rejoins under a new raft id, even if it
//! still has its identity key. If the node reused its old raft id, Raft would wrongly assume that
//! the node still has the lost log entries.

use std::collections::BTreeSet;

use bytes::Bytes;
use minicbor::{Decode, Encode};
use store::Id;

use crate::env::disk::Disk;
use crate::peer::Contact;
use crate::peer::message::Admission;
use crate::storage::{Batch, Database, Meta, Op, StorageError};

/// Version of the encodings of [`Identity`] and [`PendingChange`].
const VERSION: u8 = 1;

/// Identifies the cluster and the member that a storage file belongs to.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Identity {
    /// Id of the cluster.
    #[n(0)]
    pub(crate) cluster: Id,
    /// Raft id of this node in the cluster.
    #[n(1)]
    pub(crate) raft_id: u64,
    /// The raft ids of the cluster's initial voters, if this node is one of them. The set
    /// is empty if this node joined an existing cluster.
    #[n(2)]
    pub(crate) initial_voters: BTreeSet<u64>,
    /// The initial list of peers to contact. The node uses the initial peer list until it has
    /// received the member list through Raft.
    #[n(3)]
    pub(crate) contacts: Vec<Contact>,
    /// The encoded record of how the cluster was created (the bootstrap record). The bootstrap
    /// record contains the cluster id and the list of initial voters. The field is set only if this
    /// node created the cluster together with other nodes.
    #[n(4)]
    #[cbor(with = "minicbor::bytes")]
    pub(crate) bootstrap_record: Option<Vec<u8>>,
}

impl Identity {
    /// Reads the node's identity from the storage. Returns `None` if the node has no cluster yet.
    pub(crate) fn read(database: &Database) -> Result<Option<Self>, StorageError> {
        let found = database.meta(Meta::Identity)?;
        found.map(|bytes| decode("identity", &bytes)).transpose()
    }

    /// Saves the node's identity and waits until the write is durable.
    pub(crate) async fn write(&self, disk: &dyn Disk) -> Result<(), StorageError> {
        disk.commit(Batch::new().with(self.note())).await
    }

    /// Returns a write operation that saves this `Identity` to the storage.
    pub(crate) fn note(&self) -> Op {
        Op::PutMeta { key: Meta::Identity, value: encode(self) }
    }
}

/// An unfinished membership change. The node saves this value to disk, so that it can finish
/// joining or leaving after a restart.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) enum PendingChange {
    /// The node is joining the cluster that the node at address `target` belongs to.
    #[n(0)]
    Join {
        /// Address of the node to ask for admission.
        #[n(0)]
        target: String,
        /// The id of the node's previous cluster. Before joining, the node moves the data of its
        /// previous cluster to another folder.
        #[n(1)]
        from: Option<Id>,
        /// The id of the cluster to join, as reported by the node at address `target`. The
        /// contacted node might move to another cluster before this node has been admitted. Storing
        /// the cluster id ensures that this node joins only the cluster that it originally meant to
        /// join.
        #[n(2)]
        to: Option<Id>,
        /// The `Admission` response, or `None` if the cluster has not admitted this node yet. This
        /// field is set when a node with a copied or outdated storage file has been readmitted
        /// under a new raft id.
        #[n(3)]
        admission: Option<Box<Admission>>,
    },
    /// The node is leaving its cluster.
    #[n(1)]
    Leave {
        /// The id of the cluster that the node is leaving.
        #[n(0)]
        from: Id,
    },
    /// The node runs without peers and does not look for other nodes, until the operator issues a
    /// new command.
    #[n(2)]
    Alone,
    /// The node has left its cluster, and the operator has confirmed that it should operate as a
    /// single-node cluster.
    #[n(3)]
    Standalone,
    /// The node is abandoning its cluster, because the cluster has lost its quorum. The node then
    /// forms a new cluster from its own data.
    #[n(4)]
    Recover {
        /// The id of the cluster that the node is abandoning.
        #[n(0)]
        from: Id,
        /// Whether to end all device sessions, so that every device must activate again.
        #[n(1)]
        end_sessions: bool,
    },
    /// The node merges its data into another cluster. [`PendingChange::Join`] follows.
    #[n(5)]
    Merge {
        /// Address of a node of the other cluster.
        #[n(0)]
        target: String,
        /// The id of the cluster that the node gives up.
        #[n(1)]
        from: Id,
        /// The id of the other cluster.
        #[n(2)]
        to: Id,
    },
    /// The node returns to its cluster as a new member, with another storage. A node whose storage
    /// is in memory does so at every start.
    #[n(6)]
    Schema {
        /// The id of the cluster.
        #[n(0)]
        cluster: Id,
        /// The addresses of the other members.
        #[n(1)]
        addresses: Vec<String>,
        /// Whether the new storage is in memory.
        #[n(2)]
        in_memory: bool,
    },
}

impl PendingChange {
    /// Returns a [`Self::Schema`] that leads to `members`.
    pub(crate) fn schema(cluster: Id, members: &[Contact], in_memory: bool) -> Self {
        let addresses: BTreeSet<String> = members.iter().map(|one| one.address.clone()).collect();
        Self::Schema { cluster, addresses: addresses.into_iter().collect(), in_memory }
    }

    /// Returns whether a node without a storage file goes on with this change in memory.
    ///
    /// * `configured`: whether its settings say so.
    pub(crate) const fn is_in_memory(&self, configured: bool) -> bool {
        match self {
            Self::Schema { in_memory, .. } => *in_memory,
            // A stored admission is that of a voter.
            Self::Join { admission, .. } => configured && admission.is_none(),
            Self::Leave { .. }
            | Self::Alone
            | Self::Standalone
            | Self::Recover { .. }
            | Self::Merge { .. } => false,
        }
    }

    pub(crate) fn encode(&self) -> Bytes {
        encode(self)
    }

    /// Decodes a stored change of membership. Returns `None` if this version of Tern does not
    /// recognise the kind of change.
    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        decode("intent", bytes).ok()
    }

    /// Returns whether the node must move its old storage to another folder before it can join
    /// another cluster. A node that is leaving its cluster still needs its storage, because it
    /// remains a member until the cluster has removed it.
    pub(crate) fn sets_aside(&self, identity: Option<&Identity>) -> bool {
        match self {
            Self::Join { from, admission, .. } => identity.is_some_and(|identity| {
                let is_new = admission.as_ref().is_some_and(|new| new.raft_id == identity.raft_id);
                *from == Some(identity.cluster) && !is_new
            }),
            Self::Schema { cluster, in_memory, .. } => {
                *in_memory && identity.is_some_and(|identity| identity.cluster == *cluster)
            }
            Self::Leave { .. }
            | Self::Alone
            | Self::Standalone
            | Self::Recover { .. }
            | Self::Merge { .. } => false,
        }
    }

    /// Returns the `PendingChange` to keep on disk after a boot. `identity` holds the cluster id
    /// and raft id that the node now has. Returns `None` if the membership change is complete.
    pub(crate) fn then(self, identity: &Identity) -> Option<Self> {
        match self {
            Self::Join { .. } | Self::Recover { .. } | Self::Merge { .. } | Self::Schema { .. } => {
                None
            }
            Self::Leave { from } if from == identity.cluster => Some(self),
            Self::Leave { .. } | Self::Alone => Some(Self::Alone),
            Self::Standalone => Some(self),
        }
    }
}

/// Encodes a value for the storage.
pub(crate) fn encode<T: Encode<()>>(value: &T) -> Bytes {
    let mut bytes = vec![VERSION];
    minicbor::encode(value, &mut bytes).expect("writing to a vector cannot fail");
    bytes.into()
}

/// Decodes a value from the storage.
///
/// * `what`: the name to use for the value in error messages.
/// * Errors: [`StorageError::Unreadable`].
pub(crate) fn decode<'b, T: Decode<'b, ()>>(
    what: &str,
    bytes: &'b [u8],
) -> Result<T, StorageError> {
    let unreadable =
        |text: String| StorageError::Unreadable { table: "meta", key: what.to_owned(), text };
    match bytes.split_first() {
        Some((&VERSION, form)) => {
            minicbor::decode(form).map_err(|error| unreadable(error.to_string()))
        }
        Some((version, _)) => {
            Err(unreadable(format!("encoding version {version} is not known here")))
        }
        None => Err(unreadable("empty record".to_owned())),
    }
}
