//! Observations of multicast groups.

use std::time::Duration;

use bytes::Bytes;
use lorawan::{DevAddr, DevEui, GatewayEui};

/// A frame that the keys of a group verify. In a run, an address always has the same keys.
#[derive(Clone, Debug)]
pub struct MulticastFrame {
    /// The address of the group.
    pub mc_addr: DevAddr,
    /// Whether the members listen in ping slots.
    pub class_b: bool,
    /// Whether the server has made the group for a firmware update.
    pub is_fuota: bool,
    /// The 32-bit frame counter.
    pub f_cnt: u32,
    /// The decrypted payload.
    pub payload: Bytes,
    /// The PHYPayload.
    pub bytes: Bytes,
}

/// Something that has happened to a multicast group.
#[derive(Clone, Debug)]
pub enum MulticastFact {
    /// The operator makes the group with the scheduling type `GPS_TIME`.
    GpsScheduled(DevAddr),
    /// The operator is about to queue a payload, which no other item of the group has.
    Requested(DevAddr, Bytes),
    /// The API has named the frame counter of that item.
    Queued(DevAddr, Bytes, u32),
    /// A gateway begins to transmit a frame, which takes so long.
    OnAir(GatewayEui, MulticastFrame, Duration),
    /// The cluster counts the item with this frame counter as sent to all these members.
    Finished(DevAddr, u32, Vec<DevEui>),
}
