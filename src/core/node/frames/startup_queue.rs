//! Keeps the frames that arrive while the node starts, because a packet forwarder sends each once.
//!
//! They get no PUSH_ACK, so a balancer still sees that the node does not serve.

use bytes::Bytes;
use clock::Now;
use lorawan::Uplink;

/// About 8 MB.
const FRAMES_MAX: usize = 16_384;

/// Receptions with their times of arrival, oldest first.
#[derive(Debug, Default)]
pub(crate) struct StartupQueue(Vec<(Now, Uplink)>);

impl StartupQueue {
    /// Returns false if there is no room.
    pub(crate) fn push(&mut self, now: Now, rx: &Uplink) -> bool {
        if self.0.len() >= FRAMES_MAX {
            return false;
        }
        // A slice would keep the whole message of the gateway in memory.
        let phy_payload = Bytes::copy_from_slice(&rx.phy_payload);
        self.0.push((now, Uplink { phy_payload, ..rx.clone() }));
        true
    }

    pub(crate) fn take(&mut self) -> Vec<(Now, Uplink)> {
        core::mem::take(&mut self.0)
    }
}
