//! Finds out whether this node's disk hangs or crawls, and when it is back.
//!
//! One slow write proves little: it may be a large one, or the process was paused. So the node then
//! times a few fsyncs of its own. A disk that keeps up is never probed.

use std::sync::atomic::{AtomicBool, Ordering};

use clock::Duration;
use node::Input;
use planted_bugs::Bug;

use super::consensus::Consensus;
use crate::env::mailbox::Mailbox;
use crate::env::runtime::{AsyncRuntime as _, Runtime, detach};
use crate::event_loop::message::Local;
use crate::peer::Peers;
use crate::storage::Batch;

/// A write that takes so long has missed its device's first receive window.
const SLOW_WRITE: Duration = Duration::from_secs(1);
/// The fsyncs of one probe.
const PROBE_FSYNCS: usize = 3;
/// A disk is stalled if a probe takes longer. That leaves time for a checkpoint on an SD card.
const STALLED_ABOVE: Duration = Duration::from_secs(5);
/// It is back when a probe takes less. The distance keeps a disk at the limit from flapping.
const BACK_BELOW: Duration = Duration::from_secs(1);
/// The pause between two probes of a stalled disk.
const PROBE_PAUSE: Duration = Duration::from_secs(1);
/// Behind a write that has taken so long, the leader's requests would only pile up in memory.
const HUNG_WRITE: Duration = Duration::from_secs(15);

#[derive(Debug, Default)]
pub(super) struct Stall {
    is_probing: AtomicBool,
    is_stalled: AtomicBool,
}

impl Consensus {
    /// Returns whether this node's disk hangs or crawls.
    pub(crate) fn is_stalled(&self) -> bool {
        self.inner.stall.is_stalled.load(Ordering::Relaxed)
    }

    /// Returns whether the disk does not even finish the write that it has.
    pub(super) fn is_hung(&self) -> bool {
        self.inner.disk.busy_for() >= HUNG_WRITE
    }

    /// Begins to probe the disk if it is slow with a write. Call it about once a second.
    pub(super) fn check_disk(&self, peers: &Peers, local: &Mailbox<Local>) {
        if self.inner.disk.busy_for() >= SLOW_WRITE
            && !planted_bugs::planted(Bug::StallIgnored)
            && !self.inner.stall.is_probing.swap(true, Ordering::Relaxed)
        {
            detach(
                peers.clone().while_open(self.clone().follow_disk(peers.clone(), local.clone())),
            );
        }
    }

    async fn follow_disk(self, peers: Peers, local: Mailbox<Local>) {
        let report = |is_stalled| {
            self.inner.stall.is_stalled.store(is_stalled, Ordering::Relaxed);
            local.push(Local::Input(Input::DiskStalled { is_stalled }));
        };
        if Runtime::timeout(STALLED_ABOVE, self.probe(&peers)).await.is_err() {
            tracing::error!("the disk hangs or crawls: this node leaves its work to the others");
            report(true);
            while self.probe(&peers).await >= BACK_BELOW {
                Runtime::sleep(PROBE_PAUSE).await;
            }
            tracing::info!("the disk keeps up again");
            report(false);
        }
        self.inner.stall.is_probing.store(false, Ordering::Relaxed);
    }

    /// Returns how long the fsyncs have taken. A failed one stops the node elsewhere.
    async fn probe(&self, peers: &Peers) -> Duration {
        let begun = peers.now();
        for _ in 0..PROBE_FSYNCS {
            self.inner.disk.commit(Batch::new()).await.ok();
        }
        peers.now().since(begun)
    }
}
