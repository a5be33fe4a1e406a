//! Starts an election early when the leader's process has exited.
//!
//! When the leader's process exits, its connections close, and all other nodes notice within
//! milliseconds. Raft cannot distinguish a slow leader from a dead one, so it waits until
//! heartbeats have been missing for some time. Before starting an election, Raft normally waits for
//! the leader's lease to expire, and then for up to one more election timeout. A confirmed uplink
//! must be acknowledged within two seconds, but the cluster cannot commit the uplink until it has a
//! leader. Raft's normal election delay is too long to meet the two-second deadline.
//!
//! A voter that loses its connection to the leader therefore starts an election without waiting for
//! the election timeout. The voter waits only until the leader's lease expires. The voter then
//! becomes a candidate and runs a pre-vote, to check that it could win an election. A voter rejects
//! the pre-vote if it is still hearing from the leader, or if it has log entries that the candidate
//! lacks. To avoid split votes, the voters start their election attempts at staggered times. The
//! voter that is best suited to be leader is the first to request votes.

use clock::{Duration, Instant};

use crate::peer::Peers;
use crate::raft::{Consensus, LEASE};

/// How often a node checks its link to the leader.
const CHECK_INTERVAL: Duration = Duration::from_millis(25);
/// The delay between one voter's election attempt and the next voter's attempt. This delay gives
/// each candidate enough time to request votes from the other voters and to write its own vote to
/// disk.
const STAGGER: Duration = Duration::from_millis(100);

/// What this node knows about its link to the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct LeaderLink {
    leader: u64,
    term: u64,
    /// An id for the current connection to the leader; `None` if this node is not connected.
    over: Option<u64>,
    /// Time at which the connection to the leader broke. Reconnecting to the leader does not clear
    /// this timestamp. The node at the other end might have restarted, in which case it accepts
    /// connections but is no longer the leader.
    gone: Option<Instant>,
}

impl LeaderLink {
    /// Updates what this node knows about its link to the leader.
    ///
    /// * `leads`: the current leader, as a `(raft_id, term)` pair.
    /// * `over`: identifies the connection over which this node currently reaches the leader. The
    ///   value changes with each reconnect. Pass `None` if this node is not connected.
    fn at(before: Option<Self>, now: Instant, leads: (u64, u64), over: Option<u64>) -> Self {
        let before = before.filter(|before| (before.leader, before.term) == leads);
        let gone = match before {
            Some(Self { gone: Some(since), .. }) => Some(since),
            Some(before) if before.over.is_some() && before.over != over => Some(now),
            Some(_) | None => None,
        };
        Self { leader: leads.0, term: leads.1, over, gone }
    }

    /// Returns whether this node has waited long enough to start an election. Each voter waits for
    /// a different time, depending on its rank.
    ///
    /// * `ranking`: the Raft ids of the voters, sorted from most to least suitable as leader.
    fn is_due(&self, now: Instant, me: u64, ranking: &[u64]) -> bool {
        let mut others = ranking.iter().filter(|id| **id != self.leader);
        let Some(before) = others.position(|id| *id == me) else { return false };
        let turn = STAGGER * u32::try_from(before).unwrap_or(u32::MAX);
        self.gone.is_some_and(|since| now.since(since) >= LEASE + turn)
    }
}

/// Watches the link to the leader until the node stops.
pub(crate) async fn watch(consensus: Consensus, peers: Peers) {
    let mut leader_link = None;
    loop {
        peers.pause(CHECK_INTERVAL).await;
        let status = consensus.status();
        let Some(leader) = status.leader.filter(|leader| *leader != status.id) else {
            leader_link = None;
            continue;
        };
        let now = peers.now();
        let over = peers.connection(leader);
        let seen = LeaderLink::at(leader_link, now, (leader, status.term), over);
        leader_link = Some(seen);
        if seen.gone.is_some() && seen.is_due(now, status.id, &consensus.ranking()) {
            tracing::info!(leader, "the leader is gone: asking for the votes");
            consensus.campaign().await;
            // Trigger only one election each time the connection to the leader is lost. If that
            // election fails, Raft's own timers start the next one. Forget that the connection was
            // lost, so that the next loop iteration does not start a second election.
            leader_link = None;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SINCE: Instant = Instant::from_millis(1_000);

    fn due_at(me: u64, ranking: &[u64]) -> Option<u64> {
        let leader_link = LeaderLink { leader: 2, term: 7, over: None, gone: Some(SINCE) };
        let due =
            |later: &u64| leader_link.is_due(SINCE + Duration::from_millis(*later), me, ranking);
        (0..2_000).find(due)
    }

    #[test]
    fn voters_ask_one_after_the_other_when_the_lease_is_over() {
        assert_eq!(due_at(1, &[1, 2, 3]), Some(800));
        assert_eq!(due_at(3, &[1, 2, 3]), Some(900), "the leader has no turn");
        assert_eq!(due_at(5, &[1, 2, 3, 4, 5]), Some(1_100));
        assert_eq!(due_at(1, &[3, 2, 1]), Some(900), "node 3 is fitter to lead");
        assert_eq!(due_at(4, &[1, 2, 3]), None, "it has no vote");
    }

    #[test]
    fn a_leader_is_gone_when_its_connection_is_although_another_comes_about() {
        let look = |before, leads, over| LeaderLink::at(before, SINCE, leads, over);
        let first = look(None, (2, 7), Some(1));
        assert_eq!(first.gone, None);
        assert_eq!(look(Some(first), (2, 7), Some(1)).gone, None);
        assert_eq!(look(None, (2, 7), None).gone, None, "not connected yet");
        for over in [None, Some(2)] {
            let broken = look(Some(first), (2, 7), over);
            assert_eq!(broken.gone, Some(SINCE));
            assert_eq!(look(Some(broken), (2, 7), Some(3)).gone, Some(SINCE));
            assert_eq!(look(Some(broken), (2, 8), Some(3)).gone, None, "elected again");
        }
    }
}
