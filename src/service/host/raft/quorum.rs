//! Finds out whether the cluster has a quorum, and reports the result to the node.
//!
//! A node might believe that there is a leader even though the cluster has no quorum. A leader that
//! has lost its quorum still sends heartbeats for a while. A follower that is isolated by a network
//! partition still remembers its last leader. To find out whether there is a quorum, the node sends
//! a ReadIndex request to the leader. The leader answers only after a majority has confirmed its
//! leadership.
//!
//! A node that returns from a partition learns of its commits only after it has applied all that it
//! has missed. Until then the quorum is of no use to it, and it goes on serving its site alone.

use clock::Duration;
use node::Input;

use crate::env::mailbox::Mailbox;
use crate::env::runtime::{AsyncRuntime as _, Runtime, Select2, WatchReceiver, detach};
use crate::event_loop::message::{Fatal, Local, StopReason};
use crate::health::disk_space::DiskStatus;
use crate::peer::Peers;
use crate::peer::message::{Rejection, Request, Response};
use crate::raft::{Consensus, RaftStatus};

/// Time limit for the leader and a quorum to answer a ReadIndex request.
const QUORUM_MAX: Duration = Duration::from_secs(2);
/// Interval between two routine quorum checks. A change of leader, or of the Raft log's status,
/// triggers a check immediately.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Delay before a node retries a quorum check that got no response.
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// Returns the log index for a consistent read (Raft's ReadIndex). Every entry that was committed
/// before this call has an index at or below the returned index. The read index comes from the
/// leader, which can be this node or another node. Returns `None` if there is no quorum.
pub(crate) async fn read_index(consensus: &Consensus, peers: &Peers) -> Option<u64> {
    let asked = async {
        match consensus.read_index().await {
            Err(Rejection::NotLeader(Some(leader))) => {
                let response = peers.link(leader)?.request(&Request::ReadIndex, QUORUM_MAX).await;
                match response {
                    Ok(Response::Index(index)) => Some(index),
                    Ok(_) | Err(_) => None,
                }
            }
            other => other.ok(),
        }
    };
    Runtime::timeout(QUORUM_MAX, asked).await.ok().flatten()
}

/// Waits briefly for this node to apply the log up to `index`, and returns whether it has.
async fn has_applied(consensus: &Consensus, index: u64) -> bool {
    consensus.status().applied.unwrap_or(0) >= index
        || Runtime::timeout(RETRY_DELAY, consensus.wait_applied(index)).await.unwrap_or(false)
}

/// Notifies the node of changes in quorum availability and in the leader. The node is also notified
/// when the cluster starts or stops rejecting writes for lack of disk space. Shuts the node down
/// with an error if its Raft log has stopped permanently.
pub(crate) async fn watch(consensus: Consensus, peers: Peers, local: Mailbox<Local>, fatal: Fatal) {
    let mut health = consensus.leadership();
    let (mut reported, mut disks) = (None, DiskStatus::default());
    let mut reported_free = None;
    // The first read index since the quorum has returned. Unlike the latest, it is always reached.
    let mut returned_at = None;
    loop {
        let now = health.borrow_and_update().clone();
        if let RaftStatus::Stopped { text } = &now.status {
            fatal.raise(StopReason::Failed(text.clone()));
            return;
        }
        consensus.check_disk(&peers, &local);
        let before = core::mem::replace(&mut disks, DiskStatus::collect(&consensus, &peers));
        disks.note_change(&before, &peers);
        // Most changes are too small to be worth waking the node.
        if let Some(bytes) = consensus.free_bytes().map(|bytes| bytes >> 20 << 20)
            && reported_free.replace(bytes) != Some(bytes)
        {
            local.push(Local::Input(Input::FreeSpace { bytes }));
        }
        let disk_full = consensus.is_full() || disks.block_commits;
        let index = match now.leader {
            None => None,
            Some(_) if consensus.is_alone() => Some(0),
            Some(_) => read_index(&consensus, &peers).await,
        };
        returned_at = index.map(|index| returned_at.unwrap_or(index));
        let quorum = match returned_at {
            Some(index) => has_applied(&consensus, index).await,
            None => false,
        };
        let status = (quorum && !disk_full, disk_full, index.and(now.leader));
        if reported != Some(status) {
            reported = Some(status);
            let (available, disk_full, leader) = status;
            local.push(Local::Input(Input::Quorum { available, disk_full, leader }));
        }
        // No event signals a lost quorum or a change in disk space, so check for these conditions
        // periodically.
        let pause = if quorum || now.leader.is_none() { CHECK_INTERVAL } else { RETRY_DELAY };
        let (leader, status) = (now.leader, now.status);
        let changed = health.wait_until(move |now| now.leader != leader || now.status != status);
        let waited = Runtime::select2(changed, Runtime::sleep(pause)).await;
        if let Select2::First(Err(_)) = waited {
            return;
        }
    }
}

/// Starts [`watch`] as a task.
pub(crate) fn spawn(consensus: Consensus, peers: Peers, local: Mailbox<Local>, fatal: Fatal) {
    let watching = watch(consensus, peers.clone(), local, fatal);
    detach(peers.while_open(watching));
}
