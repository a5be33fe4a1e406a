//! The actions that cluster bootstrap asks its caller to carry out.

use super::{BootstrapRecord, Message, Warning};
use crate::identity::NodeKey;

/// An action that the caller must carry out.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// A cluster already exists, and this node is not one of its initial voters. Send a join
    /// request to a member of the existing cluster.
    RequestAdmission {
        /// Identifier of the cluster.
        cluster_id: [u8; 16],
        /// The member to send the join request to.
        of: NodeKey,
        /// The address at which the member listens, according to the member itself.
        address: String,
    },
    /// The cluster has been created, and this node is one of its initial voters. This effect might
    /// be emitted again after the node restarts.
    Decided(BootstrapRecord),
    /// Replace the stored Paxos record with these bytes, sync it to disk, and then call
    /// [`super::Bootstrap::handle_persisted`].
    Persist {
        /// An identifier for this write, which the caller must pass to
        /// [`super::Bootstrap::handle_persisted`].
        token: u64,
        /// The new contents of the stored Paxos record. After a restart, the caller must pass the
        /// stored record to [`super::Bootstrap::new`].
        bytes: Vec<u8>,
    },
    /// Send this message to the peer `to`, if there is a link to it.
    Send {
        /// The identity key of the receiving node.
        to: NodeKey,
        /// The message to send.
        message: Message,
    },
    /// Show this warning to the operator. A node emits each distinct warning only once.
    Warn(Warning),
}
