//! Gives each member with a disk a [`JoinLane`], in which it can answer joins without a quorum.
//!
//! A member that was removed may not know it, and go on using its lane. So a lane is given out
//! again only when all are taken, and after every device has skipped what that member can use.

use lorawan::JoinNonce;
use mac::{JoinLane, LOCAL_NONCE_WINDOW, NodeId};

use crate::legacy::OldRule;
use crate::{Member, State};

/// All lanes but that of the log.
const MEMBER_LANES: usize = JoinLane::COUNT as usize - 1;

impl State {
    /// Returns the lane of a member.
    pub fn join_lane(&self, node: NodeId) -> Option<JoinLane> {
        self.member(node).filter(|member| member.is_live())?;
        (1..JoinLane::COUNT).map(JoinLane).find(|lane| self.lane_holder(*lane) == Some(node))
    }

    /// Returns the node that was last given a lane. It may have been removed since.
    pub fn lane_holder(&self, lane: JoinLane) -> Option<NodeId> {
        *self.core.join_lanes.as_ref()?.get(lane.0.checked_sub(1)? as usize)?
    }

    /// Returns the JoinNonce of the next committed join of a device whose keys are at `next`. A
    /// node that has always been alone has no lanes, and counts in steps of one.
    pub fn committed_join_nonce(&self, next: JoinNonce) -> JoinNonce {
        if self.core.join_lanes.is_some() { JoinLane::LOG.first_from(next) } else { next }
    }

    /// Gives a lane to each member that lacks one, as far as there are lanes.
    pub(crate) fn assign_join_lanes(&mut self) {
        let with_disks = self.live_members().filter(|(_, member)| !member.is_in_memory());
        let members: Vec<NodeId> = with_disks.map(|(id, _)| id).collect();
        if members.len() < 2 || self.is_under(OldRule::NoLocalJoins) {
            return;
        }
        let mut lanes = self.core.join_lanes.take().unwrap_or_else(|| vec![None; MEMBER_LANES]);
        for member in members {
            if lanes.contains(&Some(member)) {
                continue;
            }
            if !lanes.contains(&None) {
                self.free_lanes(&mut lanes);
            }
            if let Some(free) = lanes.iter_mut().find(|holder| holder.is_none()) {
                *free = Some(member);
            }
        }
        self.core.join_lanes = Some(lanes);
    }

    /// Frees the lanes of all removed members.
    fn free_lanes(&mut self, lanes: &mut [Option<NodeId>]) {
        for holder in &mut *lanes {
            holder.take_if(|node| !self.member(*node).is_some_and(Member::is_live));
        }
        if !lanes.contains(&None) {
            return;
        }
        let skip = |next: &mut JoinNonce| next.0 = next.0.saturating_add(LOCAL_NONCE_WINDOW);
        skip(&mut self.core.join_nonce_floor);
        for dev_eui in self.devices.keys().copied().collect::<Vec<_>>() {
            self.change_device(dev_eui, |device| {
                device.keys.iter_mut().for_each(|keys| skip(&mut keys.next_join_nonce));
            });
        }
    }
}
