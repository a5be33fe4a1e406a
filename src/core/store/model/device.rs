//! Devices, with their registration, keys, activation and queue.

use bytes::Bytes;
use clock::WallTime;
use lorawan::{DevEui, DevNonce, JoinEui, JoinNonce};
use mac::{MacVersion, Sealed};
use minicbor::{Decode, Encode};
use planted_bugs::Bug;

use super::{EarlierReplies, LastReply, Sessions, Tags};
use crate::Id;

/// A registered device with its replicated data. `sessions/stored.rs` has its stored form.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Device {
    /// DevEUI.
    pub dev_eui: DevEui,
    /// The application that the device belongs to.
    pub application_id: Id,
    /// The device profile.
    pub device_profile_id: Id,
    /// Display name.
    pub name: String,
    /// Description in free text.
    pub description: String,
    /// The JoinEUI that the device's join-requests must contain; `None` if any JoinEUI is accepted.
    pub join_eui: Option<JoinEui>,
    /// Whether to accept uplinks from an ABP device that has reset its frame counter.
    pub skip_f_cnt_check: bool,
    /// Whether the server ignores the device's frames.
    pub is_disabled: bool,
    /// Key-value pairs for use by integrations. Unlike tags, these pairs are not included in the
    /// device's events.
    pub variables: Tags,
    /// Key-value pairs that are included in every event of the device.
    pub tags: Tags,
    /// Root keys; `None` for a device without them, such as an ABP device.
    pub keys: Option<DeviceKeys>,
    /// Its sessions.
    pub sessions: Sessions,
    /// The downlink queue, oldest item first.
    pub queue: Vec<QueueItem>,
    /// The status that the device last reported.
    pub status: Option<DeviceStatus>,
    /// When the server last received a frame from the device. A frame that is processed out of
    /// order does not move this timestamp backwards.
    pub last_seen_at: Option<WallTime>,
    /// The cached reply to the most recent uplink, join or downlink command for this device. A
    /// retry of the same request receives this cached reply.
    pub last_reply: Option<LastReply>,
    /// The node that proposed the device's last accepted uplink.
    pub last_owner: Option<mac::NodeId>,
    /// When the device was created.
    pub created_at: WallTime,
    /// When an operator last changed the device.
    pub updated_at: WallTime,
    /// Older replies from the state machine, kept in case a retried request arrives late. The most
    /// recent reply is stored in `last_reply`.
    pub earlier_replies: Option<EarlierReplies>,
    /// The JoinEUI of the device's last accepted join-request, for display only.
    pub last_join_eui: Option<JoinEui>,
    /// The gateways of the last uplink.
    pub heard_by: Option<Vec<mac::HeardBy>>,
    /// `None` until its codec or a downlink fails.
    pub failures: Option<Box<super::Failures>>,
    /// Kept only with `skip_f_cnt_check`.
    pub recent_uplinks: Option<Box<super::RecentUplinks>>,
    /// `None` unless the device has had local downlinks.
    pub local_queues: Option<Box<super::LocalQueues>>,
    /// `None` until an uplink is decoded.
    pub values: Option<Box<super::LatestValues>>,
    /// `None` until a join server has accepted a join.
    pub outside_nonces: Option<Box<super::OutsideNonces>>,
    /// The end devices of a relay; `None` if it has none.
    pub relay_devices: Option<Box<crate::relays::RelayDevices>>,
}

/// A device's root keys, and the nonces that have been used with these keys.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct DeviceKeys {
    /// In LoRaWAN 1.1, this key is the NwkKey. In LoRaWAN 1.0.x, this field holds the AppKey,
    /// although the API still uses the name `nwkKey`.
    #[n(0)]
    pub nwk_key: Sealed,
    /// The AppKey of LoRaWAN 1.1. Few devices have this key or `gen_app_key`, so both are boxed.
    #[n(1)]
    pub app_key: Option<Box<Sealed>>,
    /// The next JoinNonce, which never decreases.
    #[n(2)]
    pub next_join_nonce: JoinNonce,
    /// The used DevNonces, grouped and sorted by JoinEUI. Nearly every device uses only one
    /// JoinEUI, so the vector usually has a single element.
    #[n(3)]
    pub dev_nonces: Vec<UsedNonces>,
    /// The root of the multicast keys in LoRaWAN 1.0.x.
    #[n(4)]
    pub gen_app_key: Option<Box<Sealed>>,
    /// Of the last accepted rejoin-request of type 1.
    #[n(5)]
    pub rj_count1: Option<u16>,
    /// When the keys were last replaced.
    #[n(6)]
    pub updated_at: Option<WallTime>,
}

/// The DevNonces that were used with one JoinEUI.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct UsedNonces {
    /// The JoinEUI that the join-requests contained.
    #[n(0)]
    pub join_eui: JoinEui,
    /// The used DevNonces in ascending order. In LoRaWAN 1.0.4 and later, DevNonces must increase,
    /// so only the highest one is stored.
    #[n(1)]
    pub nonces: Vec<DevNonce>,
}

impl DeviceKeys {
    /// Returns the DevNonces that the device has used with `join_eui`, in ascending order.
    pub fn nonces_of(&self, join_eui: JoinEui) -> &[DevNonce] {
        let at = self.dev_nonces.binary_search_by_key(&join_eui, |used| used.join_eui);
        at.ok().and_then(|at| self.dev_nonces.get(at)).map_or(&[], |used| &used.nonces)
    }

    /// Whether the state machine would reject a join-request with this DevNonce.
    pub fn is_nonce_used(&self, version: MacVersion, join_eui: JoinEui, nonce: DevNonce) -> bool {
        let used = self.nonces_of(join_eui);
        if version.dev_nonce_rises() {
            used.last().is_some_and(|highest| nonce <= *highest)
        } else {
            used.binary_search(&nonce).is_ok()
        }
    }

    /// Records a DevNonce as used. If the LoRaWAN version requires increasing DevNonces, only the
    /// highest one is stored.
    pub(crate) fn use_nonce(&mut self, version: MacVersion, join_eui: JoinEui, nonce: DevNonce) {
        if planted_bugs::planted(Bug::DevNonceForgotten) {
            return;
        }
        let at = match self.dev_nonces.binary_search_by_key(&join_eui, |used| used.join_eui) {
            Ok(at) => at,
            Err(at) => {
                self.dev_nonces.reserve_exact(1);
                self.dev_nonces.insert(at, UsedNonces { join_eui, nonces: Vec::new() });
                at
            }
        };
        let Some(used) = self.dev_nonces.get_mut(at) else { return };
        if version.dev_nonce_rises() {
            used.nonces.clear();
        }
        if let Err(at) = used.nonces.binary_search(&nonce) {
            used.nonces.insert(at, nonce);
        }
    }
}

/// Battery and signal status from the device's DevStatusAns.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct DeviceStatus {
    /// Battery level: 0 means external power, 1..=254 is the charge level, and 255 means unknown.
    #[n(0)]
    pub battery: u8,
    /// Demodulation margin in dB, -32..=31.
    #[n(1)]
    pub margin_db: i8,
    /// The time at which the device reported this status.
    #[n(2)]
    pub at: WallTime,
}

/// The state of an item in a device's downlink queue. There is no "finished" state, because
/// finished items are removed from the queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum ItemState {
    /// The item is waiting in the queue and has not been selected for transmission yet.
    #[n(0)]
    Queued,
    /// The cluster has selected this queued downlink for transmission. A queue item can no longer
    /// be cancelled after it has been selected for transmission. An unconfirmed downlink is never
    /// selected for transmission a second time.
    #[n(1)]
    Assigned,
    /// The item was selected for transmission as a confirmed downlink, and the device's
    /// acknowledgement is still outstanding.
    #[n(2)]
    AwaitsAck {
        /// The downlink's frame counter.
        #[n(0)]
        f_cnt_down: u32,
        /// The time at which the queue item was selected for transmission.
        #[n(1)]
        since: WallTime,
    },
}

/// A downlink that an application has queued.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct QueueItem {
    /// The item's identifier, which appears in `ack` and `txack` events.
    #[n(0)]
    pub id: Id,
    /// FPort, 1..=223.
    #[n(1)]
    pub f_port: u8,
    /// Whether the device must acknowledge the downlink.
    #[n(2)]
    pub confirmed: bool,
    /// Payload: ciphertext if `encrypted_f_cnt` is set, otherwise plaintext.
    #[n(3)]
    #[cbor(with = "mac::cbor_bytes")]
    pub data: Bytes,
    /// The downlink frame counter that the application used to encrypt the payload; `None` if the
    /// payload is plaintext.
    #[n(4)]
    pub encrypted_f_cnt: Option<u32>,
    /// The time after which the item is no longer sent.
    #[n(5)]
    pub expires_at: Option<WallTime>,
    /// How far the delivery of this queue item has progressed.
    #[n(6)]
    pub state: ItemState,
    /// When the item was queued.
    #[n(7)]
    pub created_at: WallTime,
    /// How often it has gone unacknowledged. The count outlasts a change of class or session.
    #[n(8)]
    pub timeouts: Option<u8>,
    /// The duration from which `expires_at` was computed, if it was.
    #[n(9)]
    pub lifetime: Option<crate::Lifetime>,
    /// Since when it waits for receive windows that carry it.
    #[n(10)]
    pub too_long_since: Option<WallTime>,
}
