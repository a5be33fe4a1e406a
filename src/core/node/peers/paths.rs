//! Tracks which nodes can reach which gateways. A node can send downlinks to a gateway if the
//! gateway has sent a PULL_DATA to the node. A node that can send downlinks to a gateway has a
//! *path* to the gateway. Each node reports its own gateways to the other nodes.
//!
//! A node numbers these reports consecutively, and keeps a separate sequence for each recipient. A
//! node that sees a gap in the sequence numbers requests the sender's complete list of gateways.
//! Reports carry elapsed times instead of timestamps, because the nodes' clocks are not
//! synchronised. If several nodes can reach a gateway, downlinks go through the node that received
//! the gateway's most recent PULL_DATA. When a gateway starts sending its PULL_DATA to a node, that
//! node notifies the other nodes immediately. Subsequent PULL_DATA messages from the same gateway
//! are reported in batches, every two seconds.

use std::collections::{BTreeMap, BTreeSet};

use clock::{Duration, Instant};
use gateway::semtech::{FOREIGN_MAX, REGISTERED_MAX};
use lorawan::GatewayEui;
use mac::NodeId;
use planted_bugs::Bug;

use super::link::LinkEntry;
use super::message::{PathEntry, PathUpdate};

/// The interval between batched updates to the peers. Each update lists the gateways that have
/// recently sent a PULL_DATA to this node. These updates are not urgent, because the peers already
/// know that this node can reach those gateways.
const REFRESH_EVERY: Duration = Duration::from_secs(2);
/// Maximum number of gateways in one message to another node.
const ENTRIES_MAX: usize = 1_000;
/// Maximum number of gateways stored per peer.
const GATEWAYS_MAX: usize = REGISTERED_MAX + FOREIGN_MAX;
/// In a list of more gateways than this, the silent ones that are not registered are forgotten.
const PRUNED_ABOVE: usize = 1_024;
const PRUNE_EVERY: Duration = Duration::from_secs(30);

/// Another node's latest report about one gateway. `received_at` is the time when the peer's
/// message arrived. `seen_age` is the age of the gateway's last message, and `pull_age` is the age
/// of its last PULL_DATA. `seen_age` and `pull_age` are relative to `received_at`, and are not
/// updated as time passes. The values are stored as durations because an `Instant` cannot represent
/// a time before this node's clock started.
#[derive(Clone, Debug, PartialEq, Eq)]
struct RemotePath {
    link: Option<Box<LinkEntry>>,
    received_at: Instant,
    seen_age: Duration,
    pull_age: Option<Duration>,
}

/// The time elapsed since a gateway's last message of any kind, and since its last PULL_DATA.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Ages {
    pub(crate) seen: Duration,
    pub(crate) pull: Option<Duration>,
    /// Whether its connection is open; `None` if it sends datagrams.
    pub(crate) is_connected: Option<bool>,
}

impl Ages {
    /// Merges two reports about a gateway's latest activity. Each field of the result is the
    /// smaller of the two ages, which is the more recent contact. If only one argument is `Some`,
    /// returns that argument.
    pub(crate) fn least(one: Option<Self>, other: Option<Self>) -> Option<Self> {
        one.into_iter().chain(other).reduce(|one, other| Self {
            seen: one.seen.min(other.seen),
            pull: one.pull.into_iter().chain(other.pull).min(),
            is_connected: [one, other]
                .iter()
                .min_by_key(|it| (it.is_connected != Some(true), it.seen))
                .and_then(|it| it.is_connected),
        })
    }
}

impl RemotePath {
    fn ages(&self, now: Instant) -> Ages {
        let since = now.since(self.received_at);
        let pull = self.pull_age.map(|age| since + age);
        // The node itself may have gone, and then reports no end of the connection.
        let is_connected =
            self.link.as_ref().map(|_| pull.is_some_and(|age| age <= gateway::PATH_AGE_MAX));
        Ages { seen: since + self.seen_age, pull, is_connected }
    }
}

/// This node's copy of a peer's gateway list.
#[derive(Debug, Default)]
struct PeerPaths {
    sequence: u64,
    /// Whether this node has missed an update from the peer and is waiting for the peer to resend
    /// its complete gateway list.
    behind: bool,
    gateways: BTreeMap<GatewayEui, RemotePath>,
    /// How many of them are not registered. It is counted anew when the list is pruned.
    unregistered: usize,
    pruned_at: Instant,
}

impl PeerPaths {
    fn prune(&mut self, now: Instant, is_registered: impl Fn(GatewayEui) -> bool) {
        if self.gateways.len() <= PRUNED_ABOVE || now.since(self.pruned_at) < PRUNE_EVERY {
            return;
        }
        (self.pruned_at, self.unregistered) = (now, 0);
        self.gateways.retain(|gateway, path| {
            if is_registered(*gateway) {
                return true;
            }
            let is_recent = path.ages(now).seen <= gateway::PATH_AGE_MAX;
            self.unregistered += usize::from(is_recent);
            is_recent
        });
    }

    /// Returns whether there is room for a new gateway. Others never take that of registered ones.
    fn admit(&mut self, is_registered: bool) -> bool {
        let has_room = self.gateways.len() < GATEWAYS_MAX
            && (is_registered || self.unregistered < FOREIGN_MAX);
        self.unregistered += usize::from(has_room && !is_registered);
        has_room
    }
}

/// Tracks which gateways each peer can reach. Also collects changes to this node's own gateway
/// list, to send to the peers later.
#[derive(Debug, Default)]
pub(crate) struct Paths {
    by_peer: BTreeMap<NodeId, PeerPaths>,
    sequence: BTreeMap<NodeId, u64>,
    urgent: BTreeSet<GatewayEui>,
    refreshed: BTreeSet<GatewayEui>,
    refresh_at: Option<Instant>,
}

impl Paths {
    /// Finds the peer that most recently received a PULL_DATA from the gateway. Returns the peer's
    /// ID, together with the time elapsed since the peer received the PULL_DATA.
    ///
    /// * `counts`: a predicate that selects the nodes to consider.
    pub(crate) fn freshest(
        &self,
        now: Instant,
        gateway: GatewayEui,
        counts: impl Fn(NodeId) -> bool,
    ) -> Option<(NodeId, Duration)> {
        let paths = self.by_peer.iter().filter(|(node, _)| counts(**node));
        let paths = paths.filter_map(|(node, peer)| {
            let pull = peer.gateways.get(&gateway)?.ages(now).pull?;
            Some((*node, pull))
        });
        if planted_bugs::planted(Bug::StalePath) {
            return paths.max_by_key(|(node, age)| (*age, *node));
        }
        paths.min_by_key(|(node, age)| (*age, *node))
    }

    /// Returns how long ago the gateway last contacted any peer. The result contains the age of the
    /// gateway's latest message of any kind, and the age of its latest PULL_DATA.
    pub(crate) fn latest(&self, now: Instant, gateway: GatewayEui) -> Option<Ages> {
        let all = self.by_peer.values().filter_map(|peer| peer.gateways.get(&gateway));
        all.map(|path| path.ages(now)).fold(None, |least, ages| Ages::least(least, Some(ages)))
    }

    /// Returns what a peer has reported of a gateway's connection, and when.
    pub(crate) fn link(&self, node: NodeId, gateway: GatewayEui) -> Option<(&LinkEntry, Instant)> {
        let path = self.by_peer.get(&node)?.gateways.get(&gateway)?;
        Some((path.link.as_deref()?, path.received_at))
    }

    /// Returns whether any report of this peer has arrived.
    pub(crate) fn has_list_of(&self, node: NodeId) -> bool {
        self.by_peer.contains_key(&node)
    }

    /// Handles a report in which another node lists the gateways that it can reach.
    ///
    /// * Returns true if a gap in the sequence numbers shows that an update from the peer was lost.
    ///   Each gap is reported only once. The caller must then request the peer's complete gateway
    ///   list.
    pub(crate) fn handle_update(
        &mut self,
        now: Instant,
        from: NodeId,
        update: &PathUpdate,
        is_registered: impl Fn(GatewayEui) -> bool,
    ) -> bool {
        let peer = self.by_peer.entry(from).or_default();
        if update.is_complete {
            *peer = PeerPaths::default();
        } else if update.sequence != peer.sequence + 1 {
            let first = !peer.behind;
            peer.behind = true;
            return first;
        } else if peer.behind {
            return false;
        }
        peer.sequence = update.sequence;
        peer.prune(now, &is_registered);
        for entry in &update.entries {
            let is_known = peer.gateways.contains_key(&entry.gateway);
            if !is_known && !peer.admit(is_registered(entry.gateway)) {
                continue;
            }
            let path = RemotePath {
                received_at: now,
                seen_age: Duration::from_millis(entry.seen_ms),
                pull_age: entry.pull_ms.map(Duration::from_millis),
                link: entry.link.clone().map(Box::new),
            };
            peer.gateways.insert(entry.gateway, path);
        }
        false
    }

    /// Records that a gateway has sent a PULL_DATA to this node.
    ///
    /// * `moved`: true if this is the gateway's first PULL_DATA, or if its previous PULL_DATA went
    ///   to another node.
    pub(crate) fn note_own(&mut self, now: Instant, gateway: GatewayEui, moved: bool) {
        if moved {
            self.urgent.insert(gateway);
            self.refreshed.remove(&gateway);
        } else if !self.urgent.contains(&gateway) {
            self.refreshed.insert(gateway);
            self.refresh_at.get_or_insert(now + REFRESH_EVERY);
        }
    }

    /// Returns the gateways whose status should now be sent to the other nodes, and removes them
    /// from the pending updates.
    pub(crate) fn take_update(&mut self, now: Instant) -> Vec<GatewayEui> {
        let mut update = core::mem::take(&mut self.urgent);
        if self.refresh_at.is_some_and(|at| at <= now) {
            self.refresh_at = None;
            update.append(&mut self.refreshed);
        }
        update.into_iter().collect()
    }

    /// Returns the deadline for sending the next batch of gateway reports to the other nodes.
    pub(crate) fn poll_timeout(&self) -> Option<Instant> {
        self.refresh_at
    }

    /// Builds the messages that report this node's gateways to one peer. A long gateway list is
    /// split across several messages. Each message gets a sequence number.
    ///
    /// * `whole`: true if `entries` lists all of this node's gateways, false if it lists only the
    ///   changed ones.
    pub(crate) fn messages(
        &mut self,
        to: NodeId,
        entries: &[PathEntry],
        whole: bool,
    ) -> Vec<PathUpdate> {
        let sequence = self.sequence.entry(to).or_default();
        let mut parts: Vec<&[PathEntry]> = entries.chunks(ENTRIES_MAX).collect();
        if parts.is_empty() && whole {
            parts.push(&[]);
        }
        let mut messages = Vec::new();
        for (number, part) in parts.into_iter().enumerate() {
            *sequence += 1;
            let whole = whole && number == 0;
            messages.push(PathUpdate {
                sequence: *sequence,
                is_complete: whole,
                entries: part.to_vec(),
            });
        }
        messages
    }

    /// Discards the gateway reports received from a node that is no longer a cluster member.
    pub(crate) fn forget(&mut self, node: NodeId) {
        self.by_peer.remove(&node);
        self.sequence.remove(&node);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const N2: NodeId = NodeId(2);
    const N3: NodeId = NodeId(3);

    fn gateway(number: u64) -> GatewayEui {
        GatewayEui::from_be_bytes(number.to_be_bytes())
    }

    fn entry(number: u64, pull_ms: u64) -> PathEntry {
        PathEntry { gateway: gateway(number), seen_ms: pull_ms, pull_ms: Some(pull_ms), link: None }
    }

    fn update(sequence: u64, whole: bool, entries: &[PathEntry]) -> PathUpdate {
        PathUpdate { sequence, is_complete: whole, entries: entries.to_vec() }
    }

    #[test]
    fn the_freshest_path_counts_whatever_order_it_was_reported_in() {
        let mut paths = Paths::default();
        let at = Instant::from_secs(100);
        assert!(!paths.handle_update(at, N2, &update(1, true, &[entry(1, 4_000)]), |_| true));
        assert!(!paths.handle_update(at, N3, &update(1, true, &[entry(1, 9_000)]), |_| true));
        let later = Instant::from_secs(101);
        let found = paths.freshest(later, gateway(1), |_| true);
        assert_eq!(found, Some((N2, Duration::from_secs(5))));
        assert_eq!(paths.freshest(later, gateway(1), |node| node == N3).unwrap().0, N3);
        assert_eq!(paths.freshest(later, gateway(2), |_| true), None);
    }

    #[test]
    fn a_gap_is_noticed_once_and_mended_by_the_whole() {
        let mut paths = Paths::default();
        let at = Instant::from_secs(100);
        assert!(!paths.handle_update(at, N2, &update(1, true, &[entry(1, 0)]), |_| true));
        assert!(paths.handle_update(at, N2, &update(3, false, &[entry(2, 0)]), |_| true));
        assert!(
            !paths.handle_update(at, N2, &update(4, false, &[entry(2, 0)]), |_| true),
            "asked already"
        );
        assert!(paths.freshest(at, gateway(2), |_| true).is_none());
        assert!(!paths.handle_update(at, N2, &update(5, true, &[entry(2, 0)]), |_| true));
        assert!(!paths.handle_update(at, N2, &update(6, false, &[entry(3, 0)]), |_| true));
        assert!(paths.freshest(at, gateway(1), |_| true).is_none(), "not in the whole");
        assert!(paths.freshest(at, gateway(3), |_| true).is_some());
    }

    #[test]
    fn unregistered_gateways_leave_room_for_registered_ones_and_go_when_silent() {
        let (mut paths, at) = (Paths::default(), Instant::from_secs);
        let is_registered = |one| one == gateway(0);
        let many: Vec<_> = (1..=GATEWAYS_MAX as u64).map(|number| entry(number, 0)).collect();
        paths.handle_update(at(100), N2, &update(1, true, &many), is_registered);
        paths.handle_update(at(100), N2, &update(2, false, &[entry(0, 0)]), is_registered);
        assert_eq!(paths.by_peer[&N2].gateways.len(), FOREIGN_MAX + 1);
        paths.handle_update(at(200), N2, &update(3, false, &[entry(u64::MAX, 0)]), is_registered);
        let left: Vec<_> = paths.by_peer[&N2].gateways.keys().copied().collect();
        assert_eq!(left, [gateway(0), gateway(u64::MAX)]);
    }

    #[test]
    fn a_change_is_sent_at_once_and_a_refresh_with_others() {
        let mut paths = Paths::default();
        let at = Instant::from_secs;
        paths.note_own(at(10), gateway(1), true);
        paths.note_own(at(10), gateway(2), false);
        assert_eq!(paths.take_update(at(10)), [gateway(1)]);
        paths.note_own(at(11), gateway(3), false);
        assert_eq!(paths.poll_timeout(), Some(at(12)));
        assert_eq!(paths.take_update(at(12)), [gateway(2), gateway(3)]);
        assert_eq!(paths.poll_timeout(), None);
    }
}
