//! An uplink that no known session verifies yet, and its copy on disk.
//!
//! Such an uplink is never acknowledged, but its device may not repeat it. It goes to disk only
//! while a member is out of reach. At other times its session is a moment away, or does not exist.

use std::collections::VecDeque;

use bytes::Bytes;
use clock::WallTime;
use lorawan::{DevEui, Uplink};
use minicbor::{Decode, Encode};

use crate::machine::effect::Effect;

/// What a node must learn before it can verify an uplink.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Awaited {
    /// A session in the log.
    #[n(0)]
    Session,
    /// The session of another member's local join.
    #[n(1)]
    LocalJoin,
    /// The counter of a downlink that another member has sent to this LoRaWAN 1.1 device.
    #[n(2)]
    ConfFCnt(#[n(0)] DevEui),
}

/// An uplink that waits to be verified.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WaitingUplink {
    /// What it waits for.
    pub awaited: Awaited,
    /// When it arrived.
    pub received_at: WallTime,
    /// The frame, as one gateway has heard it.
    pub rx: Uplink,
    /// Whether it has a copy on disk.
    pub is_stored: bool,
}

impl WaitingUplink {
    pub(super) fn new(awaited: Awaited, received_at: WallTime, rx: &Uplink) -> Self {
        // A slice would keep the whole message of the gateway in memory.
        let phy_payload = Bytes::copy_from_slice(&rx.phy_payload);
        let rx = Uplink { phy_payload, context: Bytes::new(), ..rx.clone() };
        Self { awaited, received_at, rx, is_stored: false }
    }

    pub(super) fn is_copy_of(&self, rx: &Uplink) -> bool {
        self.rx.phy_payload == rx.phy_payload
    }
}

/// Orders the disk writes for the uplinks that begin and end to wait.
pub(super) struct Storage<'a> {
    pub(super) effects: &'a mut VecDeque<Effect>,
    /// Whether new uplinks go to disk.
    pub(super) is_partitioned: bool,
}

impl Storage<'_> {
    pub(super) fn put(&mut self, mut uplink: WaitingUplink) -> WaitingUplink {
        if self.is_partitioned && !uplink.is_stored {
            uplink.is_stored = true;
            self.effects.push_back(Effect::PersistWaiting(Box::new(uplink.clone())));
        }
        uplink
    }

    pub(super) fn delete(&mut self, uplink: WaitingUplink) {
        if uplink.is_stored {
            self.effects.push_back(Effect::DeleteWaiting(Box::new(uplink)));
        }
    }
}
