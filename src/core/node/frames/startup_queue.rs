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

#[cfg(test)]
mod tests {
    use clock::{Instant, WallTime};
    use lorawan::{CodeRate, CrcStatus, GatewayEui, Modulation};

    use super::*;

    #[test]
    fn a_full_queue_refuses_a_frame_and_gives_the_others_once() {
        let now = Now { instant: Instant::ZERO, wall: WallTime::UNIX_EPOCH };
        let rx = Uplink {
            phy_payload: Bytes::new(),
            gateway: GatewayEui::from_be_bytes([1; 8]),
            received_at: now.instant,
            gateway_time: None,
            gps_time: None,
            is_stored: false,
            frequency_hz: 868_100_000,
            modulation: Modulation::Lora {
                spreading_factor: 7,
                bandwidth_hz: 125_000,
                code_rate: CodeRate::Cr45,
            },
            rssi_dbm: None,
            snr_ddb: None,
            channel: 0,
            rf_chain: 0,
            antenna: 0,
            tmst: None,
            crc: CrcStatus::Ok,
            context: Bytes::new(),
            extras: None,
        };
        let mut queue = StartupQueue::default();
        assert!((0..FRAMES_MAX).all(|_| queue.push(now, &rx)));
        assert!(!queue.push(now, &rx));
        assert_eq!(queue.take().len(), FRAMES_MAX);
        assert!(queue.take().is_empty());
    }
}
