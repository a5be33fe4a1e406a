//! What a node keeps for the calls of the API. The node does not know their handlers.
//!
//! A method whose result takes time returns the receiving end of a one-shot channel, which needs no
//! runtime.

mod broker_queries;
mod writes;

use std::sync::Arc;

use clock::Now;
use reports::NodeState;
use secrets::Vault;
use store::State;

pub use self::broker_queries::BrokerAnswer;
pub(crate) use self::broker_queries::BrokerQueries;
pub(crate) use self::writes::Writes;
pub use self::writes::{WRITES_MAX, WriteError, WriteResult};
use crate::NetworkSettings;
use crate::integrations::LocalDeliveries;

/// What a call begins with.
#[derive(Debug)]
pub struct Snapshot {
    /// When it was taken.
    pub now: Now,
    /// A copy of the replicated state. It is cheap, because it shares its memory with the original.
    pub state: State,
    /// Seals and opens keys.
    pub vault: Vault,
    /// The node's settings.
    pub settings: Arc<NetworkSettings>,
    /// Whether the node serves.
    pub node_state: NodeState,
    /// The integrations that it delivers without a quorum.
    pub local_deliveries: LocalDeliveries,
    /// The source of the call's identifiers, salts, tokens and nonces.
    pub seed: [u8; 32],
}

/// The node's process is stopping, so its drain cannot be undone.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("this node is stopping: start it again when its process has ended")]
pub struct Stopping;
