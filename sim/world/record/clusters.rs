//! Records the clusters that the nodes form during a run. Most runs have only one cluster.

use bytes::Bytes;
use store::State;

use super::Record;
use crate::runtime::locked;

impl Record {
    /// Returns the names of the Raft voters, according to the latest applied log entry.
    pub fn voters(&self) -> Vec<String> {
        locked(&self.0).membership.voting()
    }

    /// Notes whether a local record of a node has MQTT messages that the log lacks.
    pub(crate) fn note_kept_messages(&self, node: &str, key: &Bytes, has_any: bool) {
        let (kept, record) = (&mut locked(&self.0).kept_messages, (node.to_owned(), key.clone()));
        if has_any {
            kept.insert(record);
        } else {
            kept.remove(&record);
        }
    }

    /// Returns whether a node may have an MQTT message or a device's session that no other has.
    pub(crate) fn has_local_data(&self, node: &str) -> bool {
        let inner = locked(&self.0);
        inner.kept_messages.iter().any(|(keeper, _)| keeper == node)
            || inner.local_joins.has_written_one(node)
    }

    /// Returns whether the nodes have formed a new cluster during the run. Subscriptions do not
    /// carry over to a new cluster, so MQTT clients can miss events until they subscribe again.
    pub fn was_bootstrapped_again(&self) -> bool {
        locked(&self.0).bootstraps > 1
    }

    /// Returns whether the faults of the core have been healed.
    pub(crate) fn is_calm(&self) -> bool {
        locked(&self.0).meter.is_calm()
    }

    /// Returns whether a majority of the disks has lost data.
    pub(crate) fn is_ruined(&self) -> bool {
        locked(&self.0).is_ruined
    }

    /// Records a cluster's ID, which the simulator needs in order to compute event IDs.
    pub fn introduce_cluster(&self, cluster: [u8; 16]) {
        let mut inner = locked(&self.0);
        inner.bootstraps += 1;
        inner.clusters.push(cluster);
    }

    /// Records the replicated state with which a node boots. After a disaster recovery, the node
    /// boots into a new cluster that was created from the old cluster's data.
    pub(crate) fn start_with(&self, node: &str, state: &State) {
        locked(&self.0).logs.start(node, state);
        self.note_cluster(state);
    }

    /// Records the ID of the cluster that `state` belongs to.
    pub(crate) fn note_cluster(&self, state: &State) {
        let mut inner = locked(&self.0);
        if let Some(cluster) = state.cluster()
            && !inner.clusters.contains(&cluster.id.0)
        {
            inner.clusters.push(cluster.id.0);
        }
    }
}
