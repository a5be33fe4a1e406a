//! A device session: the replicated state of one activation of one device.
//!
//! This module defines only the data types. The functions in [`crate::transition`] update a session
//! when a Raft log entry is applied.

use std::collections::BTreeMap;

use clock::WallTime;
use lorawan::{DevAddr, Key};
use minicbor::{Decode, Encode};
use planted_bugs::Bug;

use crate::{Dialogue, LinkState, Sealed};

/// The LoRaWAN version of a device.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum MacVersion {
    /// LoRaWAN 1.0.0.
    #[n(0)]
    V1_0_0,
    /// LoRaWAN 1.0.1.
    #[n(1)]
    V1_0_1,
    /// LoRaWAN 1.0.2.
    #[n(2)]
    V1_0_2,
    /// LoRaWAN 1.0.3.
    #[n(3)]
    V1_0_3,
    /// LoRaWAN 1.0.4.
    #[n(4)]
    V1_0_4,
    /// LoRaWAN 1.1.0.
    #[n(5)]
    V1_1_0,
}

/// A sequence number that distinguishes the successive sessions of one device. The number increases
/// with each activation, and each time an ABP device resets its frame counter. It never decreases.
/// The exception is [`SessionEpoch::local`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
#[cbor(transparent)]
pub struct SessionEpoch(#[n(0)] pub u32);

/// The Raft id of a node. The initial members of the cluster have the ids 1, 2 and so on. A node
/// that joins an existing cluster is admitted by a Raft log entry, and its id is 1,000 plus the
/// index of that entry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
#[cbor(transparent)]
pub struct NodeId(#[n(0)] pub u64);

/// Short hash that distinguishes frames with the same counter. The digest is the first 16 bytes of
/// SHA-256 over MType, FPort and ciphertext. The digest leaves out the MIC, because in LoRaWAN 1.1
/// the MIC differs between transmissions of the same frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
#[cbor(transparent)]
pub struct Digest(
    #[n(0)]
    #[cbor(with = "minicbor::bytes")]
    pub [u8; 16],
);

/// The decrypted keys of a session. Up to LoRaWAN 1.0.4 the three network keys are the same.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SessionKeys {
    /// NwkSKey in LoRaWAN 1.0.x, FNwkSIntKey in 1.1.
    pub f_nwk_s_int: Key,
    /// NwkSKey in LoRaWAN 1.0.x, SNwkSIntKey in 1.1.
    pub s_nwk_s_int: Key,
    /// NwkSKey in LoRaWAN 1.0.x, NwkSEncKey in 1.1.
    pub nwk_s_enc: Key,
    /// AppSKey; `None` if only a join server knows the key.
    pub app_s: Option<Key>,
}

/// A range of downlink frame counters that is reserved for one node. A node can send downlinks with
/// its reserved counters without consulting the cluster again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Encode, Decode)]
pub struct FCntRange {
    /// The node that is allowed to use the reserved downlink frame counters.
    #[n(0)]
    pub owner: NodeId,
    /// Sequence number of this reserved range. Each new range has a higher sequence number than all
    /// earlier ranges. `owner_epoch` stays the same when the cluster extends an existing range.
    #[n(1)]
    pub owner_epoch: u32,
    /// Inclusive lower bound of the reserved range. The cluster raises `lo` whenever the node
    /// reports that it has used more frame counters.
    #[n(2)]
    pub lo: u32,
    /// Exclusive upper bound of the reserved range. For the newest `FCntRange` of a session, `hi`
    /// always equals [`DownlinkCounter::next`].
    #[n(3)]
    pub hi: u32,
}

/// A downlink frame counter that belongs to one set of session keys. The counter is never reset
/// while the keys are in use. Even if an ABP device resets its uplink counter, the downlink counter
/// keeps counting up.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Encode, Decode)]
pub struct DownlinkCounter {
    /// The first downlink frame counter that has never been reserved for any node.
    #[n(0)]
    pub next: u32,
    /// The most recently reserved range of downlink frame counters. `None` before the first
    /// reservation, or if the cluster has cancelled the reservation, for example because the node
    /// restarted.
    #[n(1)]
    pub range: Option<FCntRange>,
    /// The sequence number of the most recently reserved range of downlink frame counters. The
    /// sequence number is kept even when `range` is reset to `None`.
    #[n(2)]
    pub owner_epoch: u32,
    /// Tracks the downlinks that gateways have confirmed sending. The value is the highest
    /// confirmed frame counter plus one. The API shows this value as `nFCntDown` or `aFCntDown`.
    #[n(3)]
    pub reported: u32,
    /// How many downlink frame counters have been skipped; `None` if none. A skipped frame counter
    /// is included only if it is higher than the frame counter of the last delivered downlink. A
    /// downlink is assumed delivered if a gateway reports sending it or the device acknowledges it.
    /// Only the functions in [`crate::transition`] change this count.
    #[n(4)]
    pub skipped: Option<u32>,
}

/// Statistics about a device's recent uplinks. The cluster reserves downlink frame counters for
/// nodes in advance. The cluster uses these statistics to decide how many frame counters to
/// reserve, and for which node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Traffic {
    /// The time at which the latest uplink was accepted, in whole hours since the Unix epoch.
    #[n(0)]
    pub hour: u32,
    /// Number of confirmed uplinks during the clock hour given by `hour`.
    #[n(1)]
    pub confirmed: u16,
    /// Number of confirmed uplinks during the previous clock hour (`hour - 1`).
    #[n(2)]
    pub confirmed_before: u16,
    /// How many uplinks in a row were missed by the gateways of the device's owner. These uplinks
    /// arrived only through other nodes.
    #[n(3)]
    pub remote_uplinks: u8,
    /// True if too many downlink frame counters have been skipped. A device can reject a downlink
    /// whose counter jumps too far ahead. While this flag is set, the cluster reserves only one
    /// downlink frame counter at a time, so that fewer are wasted. The application receives a
    /// warning as a `log` event.
    #[n(4)]
    pub single_f_cnt_ranges: bool,
    /// Changes how the cluster reserves downlink frame counters for the device. If this flag is
    /// set, a session's first range of downlink frame counters goes to a node whose own gateways
    /// heard the device. The cluster also reserves the maximum number of counters if the device
    /// sends confirmed uplinks. Only the replay of an old log leaves it unset.
    #[n(5)]
    #[cbor(with = "crate::cbor_default", has_nil)]
    pub eager_ranges: bool,
}

/// The uplink counter of a session.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct UplinkCounter {
    /// Counter of the last accepted uplink; `None` before the first uplink.
    #[n(0)]
    pub last: Option<u32>,
    /// Digest of the last accepted uplink; `None` if it is unknown, as in an imported session.
    #[n(1)]
    pub digest: Option<Digest>,
    /// Wall-clock time at which the cluster accepted the last uplink.
    #[n(2)]
    pub at: Option<WallTime>,
    /// Monotonic timestamp of the last accepted uplink, in microseconds. The timestamp comes from a
    /// clock that all nodes share through the Raft log. The current Raft leader keeps the shared
    /// clock running, using its own monotonic clock to measure elapsed time. `None` if no timestamp
    /// was recorded.
    #[n(3)]
    pub ticks: Option<u64>,
}

/// A range of uplink frame counters that were skipped because the cluster accepted a frame with a
/// higher counter. The missing uplinks might still arrive, because a node can buffer uplinks during
/// a network partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Gap {
    /// The first uplink frame counter that was skipped.
    #[n(0)]
    pub from: u32,
    /// The first uplink frame counter after the gap. The cluster has accepted the uplink with this
    /// frame counter.
    #[n(1)]
    pub to: u32,
    /// Index of the Raft log entry that recorded this gap.
    #[n(2)]
    pub since: u64,
    /// The cluster's monotonic time of that entry in seconds, if a gateway may bring the uplinks
    /// later.
    #[n(3)]
    pub at_s: Option<u32>,
    /// Bit `n` is set if the log has had the counter `from + n`. Thus one entry can stand for
    /// several short gaps.
    #[n(4)]
    #[cbor(with = "crate::cbor_default", has_nil)]
    pub had: u64,
    /// The time of the uplink that has opened it, less a millisecond for each count of that uplink.
    #[n(5)]
    pub zero_at: Option<WallTime>,
}

/// A channel that a device has in addition to the region's default channels.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ExtraChannel {
    /// Centre of the channel in hertz.
    #[n(0)]
    pub frequency_hz: u32,
    /// Lowest data rate index that the channel allows.
    #[n(1)]
    pub min_dr: u8,
    /// Highest data rate index that the channel allows.
    #[n(2)]
    pub max_dr: u8,
}

/// A set of uplink channel indices, 0..=95.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct ChannelSet {
    /// Channel n is bit `n % 64` of the word with the index `n / 64`.
    #[n(0)]
    pub words: [u64; 2],
}

/// The settings of a device's two receive windows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RxWindows {
    /// RECEIVE_DELAY1 in seconds, 1..=15.
    #[n(0)]
    pub rx1_delay_s: u8,
    /// Data rate offset of RX1.
    #[n(1)]
    pub rx1_dr_offset: u8,
    /// Data rate index of RX2.
    #[n(2)]
    pub rx2_dr: u8,
    /// Frequency of RX2 in hertz.
    #[n(3)]
    pub rx2_frequency_hz: u32,
}

/// A MAC request that the device has not answered yet.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PendingRequest {
    /// Identifier (CID) of the MAC command.
    #[n(0)]
    pub cid: u8,
    /// The encoded MAC commands as they were sent, with their CIDs. A request can consist of
    /// several commands, such as a block of LinkADRReq.
    #[n(1)]
    #[cbor(with = "minicbor::bytes")]
    pub bytes: Vec<u8>,
    /// Number of downlinks that have carried it. With a [`crate::Dialogue`], a downlink counts only
    /// if it can have gone on the air.
    #[n(2)]
    pub tries: u8,
    /// The counter of the downlink that carries it, until that downlink counts as a try.
    #[n(3)]
    pub f_cnt_down: Option<u32>,
}

/// The replicated state of one activation of a device.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct DeviceSession {
    /// Sequence number of the session, which identifies this activation of the device.
    #[n(0)]
    pub epoch: SessionEpoch,
    /// The device's address.
    #[n(1)]
    pub dev_addr: DevAddr,
    /// LoRaWAN version of the session. The session's version can be lower than the device's,
    /// because a LoRaWAN 1.1 device can fall back to LoRaWAN 1.0.
    #[n(2)]
    pub mac_version: MacVersion,
    /// The session's encrypted keys ([`SessionKeys`]).
    #[n(3)]
    pub keys: Sealed,
    /// Uplink frame counter of the session.
    #[n(4)]
    pub uplink: UplinkCounter,
    /// NFCntDown, which is the only downlink counter up to LoRaWAN 1.0.4.
    #[n(5)]
    pub n_f_cnt_down: DownlinkCounter,
    /// AFCntDown, which only LoRaWAN 1.1 has.
    #[n(6)]
    pub a_f_cnt_down: DownlinkCounter,
    /// RECEIVE_DELAY1 in seconds, 1..=15.
    #[n(7)]
    pub rx1_delay_s: u8,
    /// Data rate offset of the first receive window (RX1).
    #[n(8)]
    pub rx1_dr_offset: u8,
    /// Data rate index of the second receive window (RX2).
    #[n(9)]
    pub rx2_dr: u8,
    /// Frequency of the second receive window (RX2) in hertz.
    #[n(10)]
    pub rx2_frequency_hz: u32,
    /// Channels the device is known to use.
    #[n(11)]
    pub channels: ChannelSet,
    /// The device's channels beyond the region's defaults, by channel index.
    #[n(12)]
    pub extra_channels: BTreeMap<u8, ExtraChannel>,
    /// Data rate index of the last uplink.
    #[n(13)]
    pub dr: u8,
    /// The TXPower index that the device last acknowledged.
    #[n(14)]
    pub tx_power: u8,
    /// The NbTrans that the device last acknowledged, at least 1.
    #[n(15)]
    pub nb_trans: u8,
    /// Whether the last uplink had its ADR bit set.
    #[n(16)]
    pub adr: bool,
    /// MAC requests that the device has not answered yet, at most one for each CID.
    #[n(17)]
    pub pending: Vec<PendingRequest>,
    /// How often the device has rejected each MAC request, by the request's CID. The network server
    /// pauses a MAC request after the device has rejected it twice.
    #[n(18)]
    pub rejected: BTreeMap<u8, u8>,
    /// Wall time at which the network server last sent a DevStatusReq.
    #[n(19)]
    pub status_requested_at: Option<WallTime>,
    /// Whether the device was activated by personalisation (ABP). Only an ABP device can be allowed
    /// to restart its uplink counter.
    #[n(20)]
    pub abp: bool,
    /// Statistics about recent uplinks; `None` before the first uplink.
    #[n(21)]
    pub traffic: Option<Traffic>,
    /// Identifies the last uplink that was answered with a queued downlink. The value is the
    /// uplink's 32-bit FCntUp. If two nodes respond to the same uplink, this field prevents the
    /// second node from also taking a downlink from the queue.
    #[n(22)]
    pub item_for: Option<u32>,
    /// The gaps in the sequence of accepted uplink frame counters, oldest first. `None` if there
    /// are no gaps. See [`crate::transition::note_gap`].
    #[n(23)]
    pub gaps: Option<Vec<Gap>>,
    /// The receive windows of an ABP device after a restart; `None` if no MAC command has moved
    /// them.
    #[n(24)]
    pub boot_windows: Option<RxWindows>,
    /// `None` before the first uplink, and unless the profile has [`crate::RadioSettings`].
    #[n(25)]
    pub link: Option<Box<LinkState>>,
    /// `None` before the first uplink.
    #[n(26)]
    pub dialogue: Option<Dialogue>,
    /// Set if a join server has given the AppSKey to the application alone.
    #[n(27)]
    pub join_server: Option<Box<crate::JoinServerContext>>,
}

impl DeviceSession {
    /// Returns whether queue items have a counter of their own.
    pub(crate) fn has_a_f_cnt_down(&self) -> bool {
        self.mac_version.is_1_1() && !planted_bugs::planted(Bug::ItemUnderNetworkCounter)
    }

    /// The receive windows in which the device listens now.
    #[must_use]
    pub const fn windows(&self) -> RxWindows {
        let Self { rx1_delay_s, rx1_dr_offset, rx2_dr, rx2_frequency_hz, .. } = *self;
        RxWindows { rx1_delay_s, rx1_dr_offset, rx2_dr, rx2_frequency_hz }
    }
}
