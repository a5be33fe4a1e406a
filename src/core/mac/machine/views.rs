//! The interface through which the MAC layer reads the replicated state. The MAC layer keeps no
//! copy of the replicated state. Every method reads this node's replica, which reflects the Raft
//! log entries that this node has applied so far.

use clock::{Duration, Instant};
use lorawan::{DevAddr, DevEui, DevNonce, GatewayEui, JoinEui, JoinNonce, Key};

use super::receive::forward::Owner;
use crate::transition::{GapHorizon, QueueItem};
use crate::{DevAddrPrefix, DeviceSession, MacProfile, NodeId, Sealed, SessionEpoch, SessionKeys};

/// A device session, together with the device settings that affect how frames are handled.
#[derive(Clone, Copy, Debug)]
pub struct SessionView<'a> {
    /// The device that the session belongs to.
    pub dev_eui: DevEui,
    /// One of the device's sessions: either its active session, or a newer session that is waiting
    /// for its first uplink.
    pub session: &'a DeviceSession,
    /// The device's profile.
    pub profile: &'a MacProfile,
    /// Whether the device is allowed to restart its uplink counter.
    pub skip_f_cnt_check: bool,
    /// Whether the network server ignores the device's frames.
    pub is_disabled: bool,
}

/// A registered device that requests over-the-air activation (OTAA).
#[derive(Clone, Debug)]
pub struct JoinView<'a> {
    /// The device's profile.
    pub profile: &'a MacProfile,
    /// Whether the network server ignores the device's frames.
    pub is_disabled: bool,
    /// The JoinEUI that the device must send; `None` if any JoinEUI is allowed.
    pub join_eui: Option<JoinEui>,
    /// Decrypted root key of the device: AppKey up to LoRaWAN 1.0.4, NwkKey from 1.1 on. `None` if
    /// no root key is set, or if this node cannot decrypt it.
    pub nwk_key: Option<Key>,
    /// The AppKey of LoRaWAN 1.1. Without it, such a device gets a 1.0 session.
    pub app_key: Option<Key>,
    /// The JoinEUI of its last join-request. Rejoin-requests of types 0 and 2 carry none.
    pub last_join_eui: Option<JoinEui>,
    /// Of the last accepted rejoin-request of type 1.
    pub rj_count1: Option<u16>,
    /// The JoinNonce for the device's next join-accept.
    pub next_join_nonce: JoinNonce,
}

/// How this node can answer a device's join-request without a quorum.
#[derive(Clone, Copy, Debug)]
pub struct LocalJoinView {
    /// The next JoinNonce of the node's lane; `None` beyond [`crate::LOCAL_NONCE_WINDOW`].
    pub join_nonce: Option<JoinNonce>,
    /// Whether an earlier local join of the device waits for the log.
    pub has_joined: bool,
    /// Whether gateways have heard the device before, and this node reaches all of them.
    pub is_on_this_side: bool,
    /// Whether the node has no room for another local join.
    pub is_full: bool,
}

/// A gateway whose frames are taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GatewayView {
    /// True if the gateway is reachable for downlinks. A gateway is reachable if some node has
    /// recently received a PULL_DATA from it.
    pub has_path: bool,
    /// Whether its duty cycle is enforced.
    pub keeps_duty_cycle: bool,
    /// Its connection, if its path is one.
    pub link: Option<LinkView>,
}

/// What the connection of a gateway means for its downlinks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LinkView {
    /// As measured; zero until then.
    pub round_trip: Duration,
    /// Whether the gateway acknowledges a downlink only when that is on the air.
    pub acks_on_air: bool,
    /// Whether a downlink may have a second window.
    pub takes_both_windows: bool,
}

/// What a gateway may do for a device.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GatewayAccess {
    /// It carries uplinks and downlinks.
    Both,
    /// Its downlinks are private to another tenant, or its channel plan is of another region.
    UplinksOnly,
    /// Its uplinks are private to another tenant, or it is a partner's and the device may not roam.
    None,
}

/// Gives the MAC layer read access to the replicated state. The trait also has methods that encrypt
/// and decrypt device keys.
pub trait Devices {
    /// The session of a device's last uplink. Only rejoins and classes B and C need it.
    fn current_session(&self, dev_eui: DevEui) -> Option<SessionView<'_>> {
        let _ = dev_eui;
        None
    }

    /// Finds every session with this device address, including sessions that have not received an
    /// uplink yet.
    fn sessions(&self, dev_addr: DevAddr) -> Vec<SessionView<'_>>;

    /// Finds one of a device's sessions by its sequence number (`epoch`). Returns `None` if the
    /// session no longer exists.
    fn session(&self, dev_eui: DevEui, epoch: SessionEpoch) -> Option<SessionView<'_>>;

    /// Finds the sessions with this device address that have ended, and whose uplinks a
    /// gateway may still bring. Those of one device come oldest first.
    fn ended_sessions(&self, dev_addr: DevAddr) -> Vec<SessionView<'_>> {
        let _ = dev_addr;
        Vec::new()
    }

    /// Returns the time of the device's newest frame in the log.
    fn last_seen_at(&self, dev_eui: DevEui) -> Option<clock::WallTime> {
        let _ = dev_eui;
        None
    }

    /// Returns whether the log has never had this uplink of an ended session.
    fn lacks_uplink(&self, dev_eui: DevEui, epoch: SessionEpoch, f_cnt: u32) -> bool {
        let _ = (dev_eui, epoch, f_cnt);
        false
    }

    /// Returns the last frame counter beyond 16 bits from which the device has been reset.
    fn f_cnt_before_reset(&self, dev_eui: DevEui) -> Option<u32> {
        let _ = dev_eui;
        None
    }

    /// Returns a reading at which the gateway's clock was right.
    fn gateway_clock(&self, gateway: GatewayEui) -> Option<crate::ClockReading> {
        let _ = gateway;
        None
    }

    /// Returns for how long skipped uplinks are awaited.
    fn gap_horizon(&self) -> GapHorizon;

    /// Decrypts the keys of a session; `None` if this node lacks the encryption key that protects
    /// them.
    fn keys(&self, dev_eui: DevEui, session: &DeviceSession) -> Option<SessionKeys>;

    /// Encrypts the keys of a new session; `None` if this node is unable to encrypt them.
    fn seal(&self, dev_eui: DevEui, keys: &SessionKeys, nonce: [u8; 24]) -> Option<Sealed>;

    /// Finds the registered device with this DevEUI.
    fn join(&self, dev_eui: DevEui) -> Option<JoinView<'_>>;

    /// Returns whether the device has no root keys here, and a join server answers this JoinEUI.
    fn has_join_server(&self, dev_eui: DevEui, join_eui: JoinEui) -> bool {
        let _ = (dev_eui, join_eui);
        false
    }

    /// Returns whether this node reaches all gateways that heard the device's last logged uplink.
    fn is_on_this_side(&self, dev_eui: DevEui) -> bool;

    /// Returns `None` if this node answers no join of the device without a quorum.
    fn local_join(&self, dev_eui: DevEui) -> Option<LocalJoinView> {
        let _ = dev_eui;
        None
    }

    /// Returns whether a local join has begun this session, and the log may not have it yet.
    fn is_uncommitted(&self, dev_eui: DevEui, epoch: SessionEpoch) -> bool {
        let _ = (dev_eui, epoch);
        false
    }

    /// Returns whether the device's profile allows downlinks without a quorum.
    fn has_local_downlinks(&self, dev_eui: DevEui) -> bool {
        let _ = dev_eui;
        false
    }

    /// Returns the latest counters of local items that the log does not know yet. Each comes with
    /// whether this node waits for its acknowledgement.
    fn local_f_cnts(&self, dev_eui: DevEui, epoch: SessionEpoch) -> Vec<(u32, bool)> {
        let _ = (dev_eui, epoch);
        Vec::new()
    }

    /// Returns the counters that items have taken from ranges ahead, the latest first.
    fn logged_f_cnts(&self, dev_eui: DevEui, epoch: SessionEpoch) -> Vec<u32> {
        let _ = (dev_eui, epoch);
        Vec::new()
    }

    /// Returns whether the log has yet to send an item that came from a local queue.
    fn has_unsent_local_item(&self, dev_eui: DevEui) -> bool {
        let _ = dev_eui;
        false
    }

    /// Returns whether a peer is about to give the log a local queue, which may end older items.
    fn awaits_local_queue(&self, dev_eui: DevEui) -> bool {
        let _ = dev_eui;
        false
    }

    /// Returns the session and the time of a join that [`Self::current_session`] does not show.
    fn latest_join(&self, dev_eui: DevEui) -> Option<(SessionEpoch, clock::WallTime)> {
        let _ = dev_eui;
        None
    }

    /// Returns whether the cluster would reject this DevNonce as already used.
    fn is_nonce_used(&self, dev_eui: DevEui, join_eui: JoinEui, nonce: DevNonce) -> bool;

    /// Returns whether any session has this device address.
    fn is_dev_addr_taken(&self, dev_addr: DevAddr) -> bool;

    /// Returns the prefixes that were set for a device's tenant, or else for the cluster.
    fn dev_addr_prefixes(&self, dev_eui: DevEui) -> &[DevAddrPrefix] {
        let _ = dev_eui;
        &[]
    }

    /// Returns the longest prefix of the cluster or of a tenant that contains this address.
    fn prefix_of(&self, dev_addr: DevAddr) -> Option<DevAddrPrefix> {
        let _ = dev_addr;
        None
    }

    /// The items in a device's downlink queue, oldest first.
    fn queue(&self, dev_eui: DevEui) -> Vec<QueueItem<'_>>;

    /// Finds the gateway with this EUI, if it is registered or foreign.
    fn gateway(&self, gateway: GatewayEui) -> Option<GatewayView>;

    /// Returns whether a gateway is not registered, in a cluster that hears such gateways. The node
    /// that receives its frames has checked their source.
    fn is_foreign(&self, gateway: GatewayEui) -> bool {
        let _ = gateway;
        false
    }

    /// Returns whether a gateway is that of a roaming partner. It then counts as foreign, too.
    fn is_of_partner(&self, gateway: GatewayEui) -> bool {
        let _ = gateway;
        false
    }

    /// Returns until when a gateway refuses to send on a frequency.
    fn blocked_until(&self, gateway: GatewayEui, frequency_hz: u32) -> Option<Instant> {
        let _ = (gateway, frequency_hz);
        None
    }

    /// Returns what a gateway may do for a device.
    fn access(&self, gateway: GatewayEui, dev_eui: DevEui) -> GatewayAccess {
        let _ = (gateway, dev_eui);
        GatewayAccess::Both
    }

    /// Returns whether a device's profile has a payload codec.
    fn has_codec(&self, dev_eui: DevEui) -> bool {
        let _ = dev_eui;
        false
    }

    /// Finds a device's owner. A device is normally handled by the node that holds its reserved
    /// range of downlink frame counters. If no reachable node holds such a range, rendezvous
    /// hashing picks one of the reachable nodes.
    fn owner(&self, dev_eui: DevEui) -> Owner {
        let _ = dev_eui;
        Owner::Local
    }

    /// Returns the node that is better placed than this one to own the device of an uplink.
    ///
    /// * `received_by`: the node with the best copy; `None` if a gateway sent one to this node.
    fn better_owner(
        &self,
        uplink: &crate::AcceptUplink,
        received_by: Option<NodeId>,
    ) -> Option<NodeId> {
        let _ = uplink;
        received_by
    }

    /// Like [`Self::owner`], but an uncommitted session stays with the node that has begun it.
    fn session_owner(&self, dev_eui: DevEui, epoch: SessionEpoch) -> Owner {
        let _ = epoch;
        self.owner(dev_eui)
    }

    /// Returns whether this node takes frames.
    fn is_serving(&self) -> bool {
        true
    }

    /// Returns whether this node can reach another node.
    fn is_reachable(&self, node: NodeId) -> bool {
        let _ = node;
        false
    }

    /// Returns whether some member is out of reach, and so cannot tell this node what it sends.
    fn misses_member(&self) -> bool {
        false
    }

    /// Returns whether what this node buffers outlives its process.
    fn has_disk(&self) -> bool {
        true
    }

    /// Chooses another node to buffer a second copy of a frame from this device; `None` if no other
    /// node is reachable.
    fn replica(&self, dev_eui: DevEui) -> Option<NodeId> {
        let _ = dev_eui;
        None
    }

    /// Time since the gateway's last PULL_DATA; `None` if there was none, or if the time is
    /// unknown. The age of the last PULL_DATA is used only for display.
    fn pull_age(&self, gateway: GatewayEui) -> Option<Duration> {
        let _ = gateway;
        None
    }
}
