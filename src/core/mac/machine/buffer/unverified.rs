//! During a network partition, a node can receive uplinks from sessions that it does not know. This
//! module saves such uplinks until the node can verify them. The node does not learn of a session
//! that is created by an OTAA join on the other side of the partition. After the partition heals,
//! the node catches up on the Raft log and learns about new sessions. The node then checks the MIC
//! of each saved uplink again.
//!
//! A node with a quorum can lag, too: a follower applies a session after the leader, and notices a
//! partition only after seconds. So it keeps the latest such uplinks until their session arrives.

use std::collections::VecDeque;

use clock::{Duration, Instant, Now};
use lorawan::Uplink;

use super::other_lanes::{OtherLanes, dev_addr_of};
use super::waiting_uplink::{Awaited, Storage, WaitingUplink};
use crate::machine::receive::dedup::strength;

/// Maximum number of uplinks from unknown sessions that the node saves for a retry. When this limit
/// is reached, a new uplink evicts the oldest one.
const FRAMES_MAX: usize = 1_024;
/// The retry schedule for uplinks from unknown sessions. Each delay is measured from the moment
/// when the node regains contact with a quorum. An uplink that still matches no session after the
/// longest delay is discarded.
pub(super) const RETRY_DELAYS: [Duration; 3] =
    [Duration::from_secs(1), Duration::from_secs(4), Duration::from_secs(10)];
/// How long a node with a quorum keeps such an uplink. By then it has noticed a partition.
const RECENT_FOR: Duration = Duration::from_secs(10);

/// The uplinks that wait to be verified. One uplink can wait for several things.
#[derive(Debug, Default)]
pub(crate) struct UnverifiedUplinks {
    /// Those that wait for [`Awaited::Session`].
    pub(super) frames: VecDeque<WaitingUplink>,
    /// Those that came while the node had a quorum, oldest first. No timer retries them.
    pub(super) recent: VecDeque<(Now, Uplink)>,
    /// Those that wait for [`Awaited::ConfFCnt`].
    pub(super) unknown_acks: VecDeque<WaitingUplink>,
    /// Those that wait for [`Awaited::LocalJoin`].
    pub(super) other_lanes: OtherLanes,
    /// The state of the retry schedule. The tuple contains the time at which the node regained
    /// contact with a quorum, and the number of completed retries.
    pub(super) returned: Option<(Instant, usize)>,
    /// Uplinks that were evicted, unless they still wait in [`OtherLanes`].
    evicted: u64,
}

impl UnverifiedUplinks {
    pub(crate) fn is_empty(&self) -> bool {
        self.frames.is_empty()
    }

    pub(super) fn handle_quorum(&mut self, now: Instant, storage: &mut Storage<'_>) {
        self.returned = (!storage.is_partitioned).then_some((now, 0));
        self.expire_recent(now);
        for (at, rx) in core::mem::take(&mut self.recent) {
            self.note(storage, WaitingUplink::new(Awaited::Session, at.wall, &rx));
        }
    }

    pub(super) fn expire_recent(&mut self, now: Instant) {
        let old = self.recent.partition_point(|(at, _)| now.since(at.instant) > RECENT_FOR);
        self.recent.drain(..old);
    }

    pub(super) fn note_recent(&mut self, now: Now, rx: &Uplink) {
        self.expire_recent(now.instant);
        if self.recent.len() >= FRAMES_MAX
            && let Some((_, oldest)) = self.recent.pop_front()
        {
            self.evicted += u64::from(!self.other_lanes.contains(&oldest));
        }
        self.recent.push_back((now, rx.clone()));
    }

    pub(super) fn note(&mut self, storage: &mut Storage<'_>, uplink: WaitingUplink) {
        let queue = match uplink.awaited {
            Awaited::Session => &mut self.frames,
            Awaited::ConfFCnt(_) => &mut self.unknown_acks,
            Awaited::LocalJoin => return self.other_lanes.note(storage, uplink),
        };
        if let Some(known) = queue.iter_mut().find(|known| known.is_copy_of(&uplink.rx)) {
            let strength_of = |rx: &Uplink| strength(rx.rssi_dbm, rx.snr_ddb);
            if strength_of(&uplink.rx) > strength_of(&known.rx) {
                known.rx.clone_from(&uplink.rx);
            }
            return storage.delete(uplink);
        }
        if queue.len() >= FRAMES_MAX
            && let Some(oldest) = queue.pop_front()
        {
            self.evicted += u64::from(!self.other_lanes.contains(&oldest.rx));
            storage.delete(oldest);
        }
        queue.push_back(storage.put(uplink));
    }

    /// Ends every wait of an uplink.
    pub(super) fn remove(&mut self, storage: &mut Storage<'_>, rx: &Uplink) {
        for queue in [&mut self.frames, &mut self.unknown_acks] {
            let at = queue.iter().position(|known| known.is_copy_of(rx));
            if let Some(uplink) = at.and_then(|at| queue.remove(at)) {
                storage.delete(uplink);
            }
        }
        let Some(dev_addr) = dev_addr_of(rx) else { return };
        for uplink in self.other_lanes.take(dev_addr, |known| known.is_copy_of(rx)) {
            storage.delete(uplink);
        }
    }

    pub(super) fn take_evicted(&mut self) -> u64 {
        core::mem::take(&mut self.evicted) + core::mem::take(&mut self.other_lanes.evicted)
    }

    pub(crate) fn next_deadline(&self) -> Option<(Instant, &'static str)> {
        let (at, times) = self.returned.filter(|_| !self.frames.is_empty())?;
        Some((at + *RETRY_DELAYS.get(times)?, "unread frames"))
    }
}
