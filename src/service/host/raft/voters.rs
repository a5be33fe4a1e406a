//! Collects what a node knows about the voters of its cluster. [`cluster::leader_ranking`] uses the
//! collected information to decide which voter should lead, and whether the cluster accepts new
//! commands.

use cluster::clock_skew;
use cluster::leader_ranking::{self, Voter};
use planted_bugs::Bug;

use super::consensus::Consensus;
use super::health::RaftStatus;
use super::rpc::MembershipView;
use super::settings::LOW_SPACE_BYTES;
use crate::peer::message::NodeStatus;

impl Consensus {
    /// Returns the room on this node's disk, which is none without a disk. `None` if it is unknown.
    pub(crate) fn free_bytes(&self) -> Option<u64> {
        let disk = &self.inner.disk;
        if disk.database().is_in_memory() { Some(0) } else { disk.free_bytes() }
    }

    /// Returns whether this node's disk has enough free space for new commands. Reserved disk space
    /// is not counted as free.
    pub fn has_space(&self) -> bool {
        self.inner.disk.free_bytes().is_none_or(|free| free >= LOW_SPACE_BYTES)
    }

    /// Returns whether this node's disk is full. The disk is also considered full if Raft is paused
    /// for lack of space.
    pub(crate) fn is_full(&self) -> bool {
        !self.has_space() || self.status().status == RaftStatus::Full
    }

    /// Returns the health information that this node reports to the other members.
    pub(crate) fn node_status(&self) -> NodeStatus {
        let status = self.status();
        let refuses = status.leader == Some(status.id) && self.lacks_disk_space();
        NodeStatus { refuses, ..self.own_status() }
    }

    fn own_status(&self) -> NodeStatus {
        NodeStatus {
            disk_full: self.is_full(),
            disk_stalled: self.is_stalled(),
            witness: self.inner.settings.witness,
            unreachable: Some(self.unreachable()),
            ..NodeStatus::default()
        }
    }

    /// Returns the number of members that have not responded to this node recently. Learners count,
    /// because only the leader can bring a cleaned member back.
    fn unreachable(&self) -> u64 {
        let (own, alive) = (self.status().id, self.inner.members.alive());
        let MembershipView { voters, learners, .. } = self.membership();
        let silent = voters.union(&learners).filter(|id| **id != own && !alive.contains_key(*id));
        u64::try_from(silent.count()).unwrap_or(u64::MAX)
    }

    /// Returns this node's view of the cluster's voters. The list is empty while openraft is
    /// stopped.
    pub(crate) fn voters(&self) -> Vec<Voter> {
        let MembershipView { voters, lag, .. } = self.membership();
        let ours = self.own_status();
        let mut alive = self.inner.members.alive();
        alive.insert(self.status().id, ours);
        let mut ahead = self.inner.members.clocks();
        ahead.insert(self.status().id, Some(0));
        let is_clock_right = |id: u64| {
            let others = ahead.iter().filter(|(other, _)| **other != id);
            let others: Vec<_> = others.map(|(_, by)| *by).collect();
            ahead.get(&id).copied().flatten().map(|own| clock_skew::is_clock_right(own, &others))
        };
        let ignored = planted_bugs::planted(Bug::BrokenLinkIgnored);
        let voter = |id| {
            let status = alive.get(&id);
            let planted = planted_bugs::planted(Bug::FullLeaderStays);
            let status = if planted { status.and(Some(&ours)) } else { status };
            Voter {
                id,
                is_alive: status.is_some(),
                lag: lag.get(&id).copied(),
                disk_full: status.is_some_and(|status| status.disk_full),
                disk_stalled: status.is_some_and(|status| status.disk_stalled),
                clock_right: is_clock_right(id),
                is_witness: status.is_some_and(|status| status.witness),
                unreachable: if ignored {
                    Some(0)
                } else {
                    status.and_then(|status| status.unreachable)
                },
            }
        };
        voters.into_iter().map(voter).collect()
    }

    /// Returns the Raft ids of the voters. The voter that is best suited to be leader comes first.
    pub(crate) fn ranking(&self) -> Vec<u64> {
        let mut voters = self.voters();
        leader_ranking::rank(&mut voters);
        voters.iter().map(|one| one.id).collect()
    }

    /// Returns the voter that should take over when this node has to step down as leader. Returns
    /// `None` if no other voter has responded recently.
    pub(crate) fn transfer_target(&self) -> Option<u64> {
        leader_ranking::transfer_target(self.status().id, self.voters())
    }

    /// Returns the voter to which this node should hand over the leadership. For example, a leader
    /// gives up the leadership if its disk is full, or if another voter can reach more members.
    /// Returns `None` if this node should continue to lead.
    pub(crate) fn better_leader(&self) -> Option<u64> {
        leader_ranking::better_leader(self.status().id, &self.voters())
    }

    /// Returns whether the cluster rejects new commands because too few live voters have free disk
    /// space. Only the leader evaluates the voters' free disk space. A follower returns the value
    /// that the leader last reported.
    pub(crate) fn lacks_disk_space(&self) -> bool {
        let status = self.status();
        let alive = self.inner.members.alive();
        if status.leader == Some(status.id) {
            // Each proposal asks, and the list of voters is costly to make.
            let is_any_full = self.is_full() || alive.values().any(|member| member.disk_full);
            return is_any_full && leader_ranking::lacks_disk_space(&self.voters());
        }
        status.leader.and_then(|leader| alive.get(&leader)).is_some_and(|leader| leader.refuses)
    }
}
