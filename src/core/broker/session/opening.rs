//! The persistent sessions that other nodes have announced, and the cluster has yet to commit.

use std::collections::BTreeSet;

use store::{MqttLimit, State};

/// Names of the persistent sessions that other nodes are currently creating for their clients.
/// These sessions are not yet in this node's copy of the replicated state.
#[derive(Debug, Default)]
pub(crate) struct OpeningSessions(BTreeSet<String>);

impl OpeningSessions {
    /// Adds a session, unless the replicated state has it already.
    pub(crate) fn insert(&mut self, state: &State, name: &str) {
        if state.client_session(name).is_some() {
            return;
        }
        // If the cluster refuses to create a session, its name stays here. To avoid a memory leak,
        // clear the whole set when it is full.
        if self.0.len() >= state.mqtt_count_limit(MqttLimit::Sessions) {
            self.0.clear();
        }
        self.0.insert(name.to_owned());
    }

    /// Forgets a session, and returns whether it was being created.
    pub(crate) fn remove(&mut self, name: &str) -> bool {
        self.0.remove(name)
    }
}
