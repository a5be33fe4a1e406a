//! Computes the identifiers of frames and events. The identifiers are hashes, so two nodes compute
//! the same identifier for the same frame.

use clock::WallTime;
use lorawan::{DevEui, DevNonce, JoinEui, MType};
use sha2::{Digest as _, Sha256};

use crate::{Digest, SessionEpoch};

impl Digest {
    /// Computes the digest of a data frame from MType, FPort and the encrypted FRMPayload. FOpts is
    /// not hashed, because a retransmission of the same frame can carry different MAC answers.
    #[must_use]
    pub fn of(mtype: MType, f_port: Option<u8>, ciphertext: &[u8]) -> Self {
        let port = f_port.map_or([0, 0], |port| [1, port]);
        let hash = Sha256::new()
            .chain_update([mtype.to_mhdr()])
            .chain_update(port)
            .chain_update(ciphertext)
            .finalize();
        Self(first_16(&hash))
    }

    /// Returns the half that depends on the frame's bytes alone. See [`Self::next_occurrence`].
    #[must_use]
    pub const fn content(self) -> u64 {
        let [a, b, c, d, e, f, g, h, ..] = self.0;
        u64::from_be_bytes([a, b, c, d, e, f, g, h])
    }

    /// Returns the digest for the same bytes as a new uplink, which a device has sent after a
    /// restart. A buffer can then hold both.
    #[must_use]
    pub const fn next_occurrence(self) -> Self {
        Self(u128::from_be_bytes(self.0).wrapping_add(1).to_be_bytes())
    }
}

/// The kind of an event. Events of different kinds get different identifiers, even if they have the
/// same cause.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum EventKind {
    /// Event `up`, for an accepted uplink.
    Up,
    /// Event `join`, for an activation over the air.
    Join,
    /// Event `status`, for a device's status report.
    Status,
    /// Event `ack`, for the outcome of a confirmed downlink.
    Ack,
    /// Event `txack`, for a downlink that a gateway has accepted.
    TxAck,
    /// The `log` event, which carries a diagnostic message about the device.
    Log,
}

/// Identifies the cause of an event, such as an uplink or a queued downlink. The `EventSource` is
/// hashed into the event ID, so that the `up` events of two uplinks, for example, get different
/// IDs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EventSource {
    /// A data frame caused the event.
    Uplink {
        /// Identifies the device's session. If the frame reveals that the device has reset its
        /// frame counter, a new session begins, and `session_epoch` refers to the new session.
        session_epoch: SessionEpoch,
        /// Uplink counter of the data frame.
        f_cnt: u32,
        /// Digest of the data frame.
        digest: Digest,
    },
    /// A join-request caused the event.
    Join {
        /// The JoinEUI in the join-request, which identifies the join server.
        join_eui: JoinEui,
        /// DevNonce of the join-request.
        dev_nonce: DevNonce,
    },
    /// The rejoin-request or the local join that has begun this session. An RJcount0 is not unique,
    /// and both sides of a partition can answer the same DevNonce.
    Session(SessionEpoch),
    /// The event is about a downlink.
    Downlink {
        /// Identifies the device session that the downlink belongs to.
        session_epoch: SessionEpoch,
        /// Frame counter of the downlink.
        f_cnt_down: u32,
        /// ID of the transmit request sent to the gateway.
        downlink_id: u32,
    },
    /// The event concerns one item of the device's downlink queue.
    QueueItem([u8; 16]),
    /// The event is not tied to any frame, so it is identified by its device and timestamp instead.
    /// The `ordinal` field distinguishes events produced by the same Raft log entry.
    Timestamp {
        /// The time of the event, taken from the leader's timestamps in the Raft log.
        at: WallTime,
        /// One Raft log entry can produce several events, and this sequence number distinguishes
        /// them.
        ordinal: u32,
    },
}

/// Computes the event's `deduplicationId`, a UUID of version 8 (RFC 9562 §5.8). The UUID is derived
/// from a SHA-256 hash of the cluster ID, the DevEUI, the event kind and the event source.
#[must_use]
pub fn event_id(
    cluster_id: [u8; 16],
    dev_eui: DevEui,
    kind: EventKind,
    source: &EventSource,
) -> [u8; 16] {
    let mut hash = Sha256::new()
        .chain_update(b"tern event 1")
        .chain_update(cluster_id)
        .chain_update(dev_eui.to_be_bytes())
        .chain_update([kind as u8]);
    match source {
        EventSource::Uplink { session_epoch, f_cnt, digest } => {
            hash.update([0]);
            hash.update(session_epoch.0.to_be_bytes());
            hash.update(f_cnt.to_be_bytes());
            hash.update(digest.0);
        }
        EventSource::Join { join_eui, dev_nonce } => {
            hash.update([1]);
            hash.update(join_eui.to_be_bytes());
            hash.update(dev_nonce.0.to_be_bytes());
        }
        EventSource::Downlink { session_epoch, f_cnt_down, downlink_id } => {
            hash.update([2]);
            hash.update(session_epoch.0.to_be_bytes());
            hash.update(f_cnt_down.to_be_bytes());
            hash.update(downlink_id.to_be_bytes());
        }
        EventSource::Session(session_epoch) => {
            hash.update([5]);
            hash.update(session_epoch.0.to_be_bytes());
        }
        EventSource::QueueItem(id) => {
            hash.update([3]);
            hash.update(id);
        }
        EventSource::Timestamp { at, ordinal } => {
            hash.update([4]);
            hash.update(at.unix_micros().to_be_bytes());
            hash.update(ordinal.to_be_bytes());
        }
    }
    let mut id = first_16(&hash.finalize());
    id[6] = id[6] & 0x0F | 0x80;
    id[8] = id[8] & 0x3F | 0x80;
    id
}

fn first_16(hash: &[u8]) -> [u8; 16] {
    let mut id = [0; 16];
    id.iter_mut().zip(hash).for_each(|(to, from)| *to = *from);
    id
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLUSTER: [u8; 16] = [7; 16];

    fn up(epoch: u32, f_cnt: u32, digest: u8) -> [u8; 16] {
        let dev_eui = DevEui::from_be_bytes([2; 8]);
        let source = EventSource::Uplink {
            session_epoch: SessionEpoch(epoch),
            f_cnt,
            digest: Digest([digest; 16]),
        };
        event_id(CLUSTER, dev_eui, EventKind::Up, &source)
    }

    #[test]
    fn an_id_is_a_version_8_uuid_and_depends_on_everything() {
        let id = up(1, 10, 5);
        assert_eq!(id[6] >> 4, 8, "version");
        assert_eq!(id[8] >> 6, 0b10, "variant");
        assert_eq!(up(1, 10, 5), id);
        assert!([up(2, 10, 5), up(1, 11, 5), up(1, 10, 6)].iter().all(|other| *other != id));
        let join = EventSource::Join { join_eui: JoinEui::default(), dev_nonce: DevNonce(1) };
        let device = DevEui::from_be_bytes([2; 8]);
        let joined = event_id(CLUSTER, device, EventKind::Join, &join);
        assert_ne!(joined, event_id([8; 16], device, EventKind::Join, &join));
        assert_ne!(joined, event_id(CLUSTER, device.reversed(), EventKind::Log, &join));
    }

    #[test]
    fn a_digest_distinguishes_no_port_from_port_zero_and_from_other_types() {
        let up = MType::UnconfirmedDataUp;
        let none = Digest::of(up, None, &[]);
        assert_ne!(none, Digest::of(up, Some(0), &[]));
        assert_ne!(none, Digest::of(MType::ConfirmedDataUp, None, &[]));
        assert_ne!(Digest::of(up, Some(1), &[2]), Digest::of(up, Some(1), &[3]));
        assert_eq!(Digest::of(up, Some(1), &[2]), Digest::of(up, Some(1), &[2]));
    }
}
