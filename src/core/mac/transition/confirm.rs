//! Records the outcome of a downlink: the gateway's TX_ACK, and the device's acknowledgement.
//!
//! At most one confirmed downlink per device awaits acknowledgement at any time. The device's next
//! uplink (not counting retransmissions) reveals whether the confirmed downlink arrived. If that
//! uplink has the ACK bit set, the confirmed downlink is acknowledged. If an uplink lacks the ACK
//! bit, the confirmed downlink is considered lost as soon as the profile's timeout
//! (`confirmed_timeout_s`) has expired. With a timeout of 0, the downlink is considered lost as
//! soon as an uplink arrives without the ACK bit. It is then queued again, as often as the profile
//! says. After the last try, the application receives an event with `acknowledged: false`.

use clock::{Duration, WallTime};
use lorawan::TxStatus;

use super::class_b_c::CLASS_B_C_TRIES_MAX;
use super::f_cnt_range::note_received;
use super::plan::{ItemState, QueueItem};
use crate::{DeviceSession, MacProfile, RecordTxAck};

/// An item whose try is to be its last has [`CLASS_B_C_TRIES_MAX`] timeouts, in every class.
pub const CONFIRMED_RETRIES_MAX: u8 = CLASS_B_C_TRIES_MAX;

/// The possible outcomes of an item in the downlink queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ItemOutcome {
    /// The device acknowledged the queue item: event `ack` with `acknowledged: true`.
    Acknowledged,
    /// The device did not acknowledge the queue item. The application receives an `ack` event with
    /// `acknowledged: false`.
    Lost,
    /// The queue item required no acknowledgement, so there is no `ack` event.
    Finished,
    /// The device did not acknowledge the queue item, and it has a try left. There is no event.
    Repeated,
}

/// The outcome of a downlink. The caller removes its item from the queue, or queues it again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Confirmation {
    /// Identifies the queue item.
    pub item_id: [u8; 16],
    /// What happened to the queue item.
    pub outcome: ItemOutcome,
    /// Frame counter of the downlink that carried the queue item.
    pub f_cnt_down: u32,
}

/// Determines which items to remove from the downlink queue after an accepted uplink. The caller
/// must remove the returned items from the queue and publish any resulting `ack` events. An ACK
/// also proves that the device has seen the frame counter of the acknowledged downlink. The session
/// tracks how many downlink frame counters were skipped, and an ACK removes the earlier counters
/// from that count.
///
/// * `ack`: the ACK bit of the uplink. In LoRaWAN 1.0.x the ACK bit acknowledges the last confirmed
///   downlink without identifying it.
/// * `now`: the cluster's replicated wall-clock time.
/// * Call this function after `accept_uplink` has accepted the frame.
pub fn confirm(
    session: &mut DeviceSession,
    profile: &MacProfile,
    queue: &[QueueItem<'_>],
    ack: bool,
    now: WallTime,
) -> Vec<Confirmation> {
    let timeout = Duration::from_secs(profile.confirmed_timeout_s.into());
    // If no TX_ACK report was recorded, the cluster does not know which frame counter the downlink
    // used. Assume that the item was sent with the most recently used downlink frame counter.
    let unreported = session.n_f_cnt_down.range.map_or(session.n_f_cnt_down.next, |g| g.lo);
    // An uplink can cross a class B or C downlink, so only its timeout tells that it is lost.
    let is_class_b_c = session.class_b_c().is_some() && !session.is_behind_mesh();
    let retries = profile.radio.as_ref().map_or(0, |radio| radio.confirmed_retries);
    let mut settled = Vec::new();
    for item in queue {
        // Ciphertext is bound to its frame counter.
        let missed = match item.timeouts < retries && item.encrypted_f_cnt.is_none() {
            true => ItemOutcome::Repeated,
            false => ItemOutcome::Lost,
        };
        let (outcome, f_cnt_down) = match item.state {
            ItemState::Queued => continue,
            ItemState::Assigned if is_class_b_c && !item.confirmed => continue,
            ItemState::AwaitsAck { .. } if is_class_b_c && !ack => continue,
            ItemState::Assigned if !item.confirmed => (ItemOutcome::Finished, 0),
            ItemState::Assigned if ack => (ItemOutcome::Acknowledged, unreported.saturating_sub(1)),
            ItemState::Assigned => (missed, unreported.saturating_sub(1)),
            ItemState::AwaitsAck { f_cnt_down, .. } if ack => {
                (ItemOutcome::Acknowledged, f_cnt_down)
            }
            ItemState::AwaitsAck { since, .. } if now.since(since) < timeout => continue,
            ItemState::AwaitsAck { f_cnt_down, .. } => (missed, f_cnt_down),
        };
        if outcome == ItemOutcome::Acknowledged {
            let counter = if session.mac_version.is_1_1() {
                &mut session.a_f_cnt_down
            } else {
                &mut session.n_f_cnt_down
            };
            note_received(counter, f_cnt_down);
        }
        settled.push(Confirmation { item_id: item.id, outcome, f_cnt_down });
    }
    settled
}

/// Updates the session with a gateway's TX_ACK for a downlink. The API reports a downlink frame
/// counter as used only after a gateway has confirmed the transmission. The device is assumed to
/// have received every sent downlink, because no better evidence is available. The session's count
/// of skipped frame counters therefore drops to exclude all counters up to this downlink. Unless
/// the gateway has refused the downlink, it counts as a try of its MAC requests.
///
/// * Returns true if the gateway sent the downlink and the downlink belongs to `session`.
pub fn record_tx_ack(session: &mut DeviceSession, record: &RecordTxAck) -> bool {
    if record.session_epoch != session.epoch {
        return false;
    }
    // Some forwarders send a downlink and no TX_ACK.
    let may_be_on_air = record.status.is_none_or(|status| status == TxStatus::Ok);
    if let Some(dialogue) = &mut session.dialogue
        && dialogue.status_f_cnt_down.take_if(|f_cnt| *f_cnt == record.f_cnt_down).is_some()
        && !may_be_on_air
    {
        session.status_requested_at = None;
    }
    if may_be_on_air {
        for request in &mut session.pending {
            if request.f_cnt_down.take_if(|f_cnt| *f_cnt == record.f_cnt_down).is_some() {
                request.tries = request.tries.saturating_add(1);
            }
        }
    }
    if record.status != Some(TxStatus::Ok) {
        return false;
    }
    let counter =
        if record.a_counter { &mut session.a_f_cnt_down } else { &mut session.n_f_cnt_down };
    counter.reported = counter.reported.max(record.f_cnt_down.saturating_add(1));
    note_received(counter, record.f_cnt_down);
    true
}
