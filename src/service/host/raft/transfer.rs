//! Tracks the snapshots that are being sent or received: how many chunks have arrived, and which
//! chunks must stay on disk.
//!
//! When a snapshot becomes the current snapshot, the chunks of all other snapshots are deleted. A
//! [`Pin`] prevents the deletion of a snapshot that is still being built, received, installed or
//! sent.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use openraft_rt::Instant as _;

use clock::Duration;

use crate::env::runtime::Moment;

/// How often the progress of a snapshot transfer is logged.
const LOG_INTERVAL: Duration = Duration::from_secs(5);

/// Progress of a snapshot transfer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Transfer {
    /// Number of snapshot chunks that have arrived.
    pub done: u32,
    /// Total number of chunks in the snapshot.
    pub chunks: u32,
}

#[derive(Debug, Default)]
struct PinTable {
    pins: BTreeMap<u64, usize>,
    sending: usize,
    sends: BTreeMap<u64, Transfer>,
}

/// Tracks which snapshots on a disk are in use and must not be deleted. All clones of this handle
/// share the same state.
#[derive(Clone, Debug, Default)]
pub(crate) struct Pins(Arc<Mutex<PinTable>>);

impl Pins {
    fn table(&self) -> MutexGuard<'_, PinTable> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Prevents the deletion of a snapshot until the returned guard is dropped. The argument
    /// `generation` is the snapshot's id.
    pub(crate) fn pin(&self, generation: u64) -> Pin {
        *self.table().pins.entry(generation).or_insert(0) += 1;
        Pin { pins: self.clone(), generation, sends: false }
    }

    /// Like [`Self::pin`], but also records that the snapshot is being sent to another node.
    pub(crate) fn pin_for_sending(&self, generation: u64) -> Pin {
        let mut pin = self.pin(generation);
        self.table().sending += 1;
        pin.sends = true;
        pin
    }

    /// Returns the ids (generation numbers) of all snapshots that must not be deleted.
    pub(crate) fn generations(&self) -> Vec<u64> {
        self.table().pins.keys().copied().collect()
    }

    /// Whether a snapshot is being sent.
    pub(crate) fn is_sending(&self) -> bool {
        self.table().sending > 0
    }

    /// Returns the progress of each outgoing snapshot transfer, keyed by the receiver's Raft id.
    pub(crate) fn sends(&self) -> BTreeMap<u64, Transfer> {
        self.table().sends.clone()
    }

    /// Begins to track a snapshot that is being sent to a member.
    pub(crate) fn send(&self, to: u64, chunks: u32) -> OutgoingTransfer {
        self.table().sends.insert(to, Transfer { done: 0, chunks });
        OutgoingTransfer { pins: self.clone(), to, progress: ProgressTimer::new() }
    }
}

/// A guard that prevents one snapshot from being deleted from the disk until the guard is dropped.
#[derive(Debug)]
pub(crate) struct Pin {
    pins: Pins,
    generation: u64,
    sends: bool,
}

impl Drop for Pin {
    fn drop(&mut self) {
        let mut table = self.pins.table();
        if self.sends {
            table.sending -= 1;
        }
        if let Some(count) = table.pins.get_mut(&self.generation) {
            *count -= 1;
            if *count == 0 {
                table.pins.remove(&self.generation);
            }
        }
    }
}

/// Tracks one snapshot that is being sent to a member.
pub(crate) struct OutgoingTransfer {
    pins: Pins,
    to: u64,
    progress: ProgressTimer,
}

impl OutgoingTransfer {
    /// Records how many snapshot chunks have reached the receiver.
    pub(crate) fn arrived(&mut self, done: u32) {
        let mut table = self.pins.table();
        let Some(transfer) = table.sends.get_mut(&self.to) else { return };
        transfer.done = done;
        let Transfer { chunks, .. } = *transfer;
        drop(table);
        if self.progress.is_due() {
            tracing::info!(to = self.to, done, pieces = chunks, "snapshot is being sent");
        }
    }
}

impl Drop for OutgoingTransfer {
    fn drop(&mut self) {
        self.pins.table().sends.remove(&self.to);
    }
}

/// Limits log messages about the progress of a transfer to one every few seconds.
pub(crate) struct ProgressTimer(Moment);

impl ProgressTimer {
    pub(crate) fn new() -> Self {
        Self(Moment::now())
    }

    pub(crate) fn is_due(&mut self) -> bool {
        let due = self.0.elapsed() >= LOG_INTERVAL;
        if due {
            self.0 = Moment::now();
        }
        due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chunks_stay_while_anybody_needs_them() {
        let pins = Pins::default();
        let (one, other) = (pins.pin(3), pins.pin_for_sending(3));
        let built = pins.pin(4);
        assert_eq!(pins.generations(), [3, 4]);
        assert!(pins.is_sending());
        drop(one);
        assert_eq!(pins.generations(), [3, 4]);
        drop(other);
        assert!(!pins.is_sending());
        assert_eq!(pins.generations(), [4]);
        drop(built);
        assert_eq!(pins.generations(), [0; 0]);
    }
}
