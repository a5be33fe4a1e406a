//! Tells operators which members have full disks, and how to free space.
//!
//! Each member reports whether its disk is full: see [`crate::peer::message::NodeStatus`].

use std::collections::BTreeMap;

use crate::peer::Peers;
use crate::raft::Consensus;

/// The disk status of the cluster members, as seen by this node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct DiskStatus {
    /// Whether each member's disk is full. The map's keys are the names of the members. The map
    /// omits members that are not responding.
    pub(crate) full: BTreeMap<String, bool>,
    /// Whether the cluster rejects changes because too few voters have free disk space.
    pub(crate) block_commits: bool,
}

impl DiskStatus {
    /// Checks whether this node's disk is full, and collects the disk status that each other member
    /// last reported.
    pub(crate) fn collect(consensus: &Consensus, peers: &Peers) -> Self {
        let states = peers.statuses();
        let others = peers.contacts().into_iter().filter_map(|one| {
            let state = states.get(&one.raft_id).filter(|state| state.responsive.is_some())?;
            Some((one.name, state.status.disk_full))
        });
        let own = consensus.is_full();
        let block_commits = consensus.lacks_disk_space() || (own && consensus.is_alone());
        let own = (peers.hello().name, own);
        Self { full: others.chain([own]).collect(), block_commits }
    }

    /// Returns whether the disk of the member with this name is full.
    pub(crate) fn is_full(&self, name: &str) -> bool {
        self.full.get(name).copied().unwrap_or_default()
    }

    /// Returns a message for operators that names the members with full disks, or `None` if no disk
    /// is full.
    pub(crate) fn advice(&self) -> Option<String> {
        let full = self.full.iter().filter(|(_, full)| **full);
        let names: Vec<&str> = full.map(|(name, _)| name.as_str()).collect();
        if names.is_empty() {
            return None;
        }
        let effect = match self.block_commits {
            true => "; until then you can delete things, but change nothing else",
            false => "",
        };
        Some(format!(
            "disk full on {}: less than storage.reserve and 16 MiB are free under the data folder; \
             free some space there, or set a smaller storage.reserve{effect}",
            names.join(", ")
        ))
    }

    /// Logs which disks are full, but only if the situation has changed since the previous check.
    /// `before` is the result of the previous check.
    pub(crate) fn note_change(&self, before: &Self, peers: &Peers) {
        match (before.advice(), self.advice()) {
            (before, Some(now)) if before.as_ref() != Some(&now) => {
                peers.note(now.clone(), |_| tracing::warn!("{now}"));
            }
            (Some(_), None) => tracing::info!("no disk is full any more"),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_advice_names_the_full_disks_and_what_they_stop() {
        let disks = |full: [bool; 3], block_commits| {
            let names = ["n1@a", "n2@b", "n3@c"].map(str::to_owned);
            DiskStatus { full: names.into_iter().zip(full).collect(), block_commits }
        };
        assert_eq!(disks([false; 3], false).advice(), None);
        let one = disks([false, true, false], false);
        let text = one.advice().unwrap();
        assert!(text.starts_with("disk full on n2@b: ") && !text.contains("until then"), "{text}");
        assert!(one.is_full("n2@b") && !one.is_full("n1@a") && !one.is_full("n4@d"));
        let text = disks([true, false, true], true).advice().unwrap();
        assert!(text.starts_with("disk full on n1@a, n3@c: "), "{text}");
        assert!(text.contains("until then"), "{text}");
    }
}
