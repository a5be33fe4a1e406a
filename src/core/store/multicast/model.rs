//! The stored types of multicast, their commands, and the methods that read them.

use std::collections::BTreeSet;

use bytes::Bytes;
use clock::WallTime;
use lorawan::{DevAddr, DevEui, GatewayEui};
use mac::Sealed;
use mac::multicast::{KeyFingerprint, MulticastChannel};
use minicbor::{Decode, Encode};

use crate::{Id, Put, State, Text};

/// Devices that share an address and session keys.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct MulticastGroup {
    /// Its identifier.
    #[n(0)]
    pub id: Id,
    /// The application of the group and its members.
    #[n(1)]
    pub application_id: Id,
    /// Display name.
    #[n(2)]
    pub name: String,
    /// McAddr.
    #[n(3)]
    pub mc_addr: DevAddr,
    /// [`mac::multicast::MulticastKeys`].
    #[n(4)]
    pub keys: Sealed,
    /// Of `mc_addr` and `keys`.
    #[n(5)]
    pub fingerprint: KeyFingerprint,
    /// The counter of the next item that is queued. It never falls under the same keys.
    #[n(6)]
    pub f_cnt: u32,
    /// Region, class, data rate and frequency.
    #[n(7)]
    pub channel: MulticastChannel,
    /// Whether gateways with true GPS time send class C frames at a GPS time.
    #[n(8)]
    pub gps_time_scheduling: bool,
    /// The firmware deployment that has made the group, and alone changes it.
    #[n(9)]
    pub deployment: Option<Id>,
    /// The gateways that send. If empty, they are chosen to cover the members. `Put` keeps them.
    #[n(10)]
    pub gateways: BTreeSet<GatewayEui>,
    /// `Put` keeps it.
    #[n(11)]
    pub queue: QueueState,
    /// When the group was created.
    #[n(12)]
    pub created_at: WallTime,
    /// When an operator last changed it.
    #[n(13)]
    pub updated_at: WallTime,
}

/// How far a group's queue is.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct QueueState {
    /// Number of items.
    #[n(0)]
    pub len: u32,
    /// Rises with each [`Step`], so that only one of two nodes makes it.
    #[n(1)]
    pub step: u64,
    /// The log's ticks at which the last turn is over.
    #[n(2)]
    pub busy_until: u64,
    /// The gateways that have sent the first item.
    #[n(3)]
    pub sent_by: BTreeSet<GatewayEui>,
    /// Number of items that went out to all members.
    #[n(4)]
    pub sent: u64,
    /// Number of items that went out, but not to all members.
    #[n(5)]
    pub partly_sent: u64,
    /// Number of items that no gateway is known to have sent.
    #[n(6)]
    pub dropped: u64,
    /// When the last item that went out was finished.
    #[n(7)]
    pub last_sent_at: Option<WallTime>,
    /// When and why an item last missed members.
    #[n(8)]
    pub last_error: Option<(WallTime, Text)>,
}

/// A downlink that is queued for a group.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct MulticastItem {
    /// FPort, 1..=223.
    #[n(0)]
    pub f_port: u8,
    /// The payload in plaintext.
    #[n(1)]
    #[cbor(with = "mac::cbor_bytes")]
    pub data: Bytes,
    /// The time after which no gateway is asked to send it.
    #[n(2)]
    pub expires_at: Option<WallTime>,
    /// The duration from which `expires_at` was computed, if it was.
    #[n(3)]
    pub lifetime: Option<crate::Lifetime>,
}

/// A change to a group. Adding a member or gateway twice, or removing it twice, changes nothing.
#[derive(Clone, Debug, PartialEq, Encode, Decode)]
pub enum MulticastCommand {
    /// Create or change a group.
    #[n(0)]
    Put(#[n(0)] Box<Put<MulticastGroup>>),
    /// Delete a group with its queue. Its frame counter is remembered.
    #[n(1)]
    Delete(#[n(0)] Id),
    /// Add members: all of them, or none.
    #[n(2)]
    AddDevices(#[n(0)] Id, #[n(1)] Vec<DevEui>),
    /// Remove members.
    #[n(3)]
    RemoveDevices(#[n(0)] Id, #[n(1)] Vec<DevEui>),
    /// Add gateways: all of them, or none.
    #[n(4)]
    AddGateways(#[n(0)] Id, #[n(1)] Vec<GatewayEui>),
    /// Remove gateways.
    #[n(5)]
    RemoveGateways(#[n(0)] Id, #[n(1)] Vec<GatewayEui>),
    /// Queue a downlink. The reply is [`crate::Reply::FCnt`].
    #[n(6)]
    Enqueue(#[n(0)] Id, #[n(1)] MulticastItem),
    /// Empty the queue.
    #[n(7)]
    FlushQueue(#[n(0)] Id),
    /// Go on with the first item.
    #[n(8)]
    Step(#[n(0)] Id, #[n(1)] Step),
    /// Take over the frame counters of a cluster that is given up.
    #[n(9)]
    MergeFCnts(#[n(0)] Vec<(KeyFingerprint, u32)>),
}

impl MulticastCommand {
    pub(crate) const fn makes_room(&self) -> bool {
        matches!(self, Self::Delete(_) | Self::FlushQueue(_))
    }
}

/// One step in the transmission of the first item of a queue.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Step {
    /// The [`QueueState::step`] that the proposer has seen.
    #[n(0)]
    pub after: u64,
    /// The item's frame counter.
    #[n(1)]
    pub f_cnt: u32,
    /// The gateway of the last turn, if it has sent the frame.
    #[n(2)]
    pub sent_by: Option<GatewayEui>,
    /// What follows.
    #[n(3)]
    pub next: NextStep,
}

/// What follows a turn.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum NextStep {
    /// The proposer may have one gateway send the frame.
    #[n(0)]
    Turn,
    /// No gateway has its turn yet.
    #[n(1)]
    Wait,
    /// The item leaves the queue.
    #[n(2)]
    End(#[n(0)] ItemEnd),
}

/// How an item has ended.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum ItemEnd {
    /// It went out to all members.
    #[n(0)]
    Sent,
    /// It has missed some or all of them, for this reason.
    #[n(1)]
    Missed(#[n(0)] String),
}

impl State {
    /// Finds a multicast group.
    pub fn multicast_group(&self, id: Id) -> Option<&MulticastGroup> {
        self.multicast_groups.get(&id).map(AsRef::as_ref)
    }

    /// All multicast groups, in the order of their identifiers.
    pub fn multicast_groups(&self) -> impl Iterator<Item = &MulticastGroup> {
        self.multicast_groups.values().map(AsRef::as_ref)
    }

    /// The groups that a device is a member of.
    pub fn multicast_groups_of(&self, dev_eui: DevEui) -> impl Iterator<Item = Id> {
        let key = |byte| (dev_eui, Id([byte; 16]));
        self.index.multicast_groups_of.range(key(0)..=key(0xff)).map(|(_, id)| *id)
    }

    /// The members of a group, in order.
    pub fn multicast_members(&self, id: Id) -> impl Iterator<Item = DevEui> {
        let key = |byte| (id, DevEui::from_be_bytes([byte; 8]));
        self.multicast_members.range(key(0)..=key(0xff)).map(|((_, dev_eui), ())| *dev_eui)
    }

    /// Returns whether a device is a member of a group.
    pub fn is_multicast_member(&self, id: Id, dev_eui: DevEui) -> bool {
        self.multicast_members.contains_key(&(id, dev_eui))
    }

    /// The queue of a group with its frame counters, oldest first.
    pub fn multicast_queue(&self, id: Id) -> impl Iterator<Item = (u32, &MulticastItem)> {
        self.multicast_items
            .range((id, 0)..=(id, u32::MAX))
            .map(|((_, f_cnt), item)| (*f_cnt, item))
    }
}
