//! What the calls of the API ask a node to do. The node does not know their handlers.
//!
//! A method whose result takes time returns the receiving end of a one-shot channel, which needs no
//! runtime. Poll the node's effects after each of these methods.

mod broker_queries;
mod writes;

use std::sync::Arc;

use broker::BrokerView;
use clock::Now;
use futures_channel::oneshot::Receiver;
use reports::NodeState;
use secrets::Vault;
use store::{Command, State};

pub use self::broker_queries::BrokerAnswer;
pub(crate) use self::broker_queries::BrokerQueries;
pub(crate) use self::writes::Writes;
pub use self::writes::{WRITES_MAX, WriteError, WriteResult};
use crate::NetworkSettings;
use crate::effect::Effect;
use crate::machine::{Node, Phase};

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
    /// The source of the call's identifiers, salts, tokens and nonces.
    pub seed: [u8; 32],
}

/// The node's process is stopping, so its drain cannot be undone.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("this node is stopping: start it again when its process has ended")]
pub struct Stopping;

impl Node {
    /// Counts a call, and returns what it begins with.
    pub fn begin_call(&mut self, now: Now) -> Snapshot {
        self.history.count_own(history::field::REQUESTS);
        Snapshot {
            now,
            state: self.state.clone(),
            vault: self.vault.clone(),
            settings: Arc::clone(&self.settings),
            node_state: self.node_state(),
            seed: self.writes.random_bytes(),
        }
    }

    /// Counts a call that has ended in an error.
    pub fn count_failed_call(&mut self) {
        self.history.count_own(history::field::FAILED_REQUESTS);
    }

    /// Proposes commands, each when the one before is committed. The first failure ends the series.
    pub fn propose_all(&mut self, now: Now, commands: Vec<Command>) -> Receiver<WriteResult> {
        let result = self.writes.begin(commands);
        self.settle(now);
        result
    }

    /// Puts an operator's query to the brokers of the cluster.
    pub fn query_broker(&mut self, now: Now, query: broker::Query) -> Receiver<BrokerAnswer> {
        let (number, answer) = self.broker_queries.open();
        self.broker.handle_call(BrokerView { now, state: &self.state }, number, query);
        self.settle(now);
        answer
    }

    /// Lets gateways, devices and clients turn to other nodes, and gives up the leadership.
    pub fn begin_drain(&mut self, now: Now) {
        self.drain(now, false);
        self.effects.push_back(Effect::TransferLeadership);
        self.settle(now);
    }

    /// Lets a drained node serve again.
    pub fn undo_drain(&mut self, now: Now) -> Result<(), Stopping> {
        if matches!(self.phase, Phase::Draining(drain) if drain.is_end()) {
            return Err(Stopping);
        }
        self.end_drain();
        self.settle(now);
        Ok(())
    }
}
