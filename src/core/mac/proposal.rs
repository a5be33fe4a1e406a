//! Raft proposals and their replies. The network server submits these proposals while it processes
//! frames. Proposals and replies are plain data types. [`crate::Mac`] creates the proposals, and
//! `store::State::apply` produces the replies.

use bytes::Bytes;
use clock::WallTime;
use lorawan::{
    DevAddr, DevEui, DevNonce, GatewayEui, JoinEui, JoinNonce, Modulation, RxExtras, TxStatus,
    Uplink,
};
use minicbor::{Decode, Encode};

use crate::{Digest, FCntRange, JoinServerContext, MacVersion, NodeId, Sealed, SessionEpoch};

/// Uniquely identifies a proposal submitted to the Raft log. A retry with the same identifier
/// returns the same reply as the first attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
#[cbor(transparent)]
pub struct RequestId(
    #[n(0)]
    #[cbor(with = "minicbor::bytes")]
    pub [u8; 16],
);

/// Metadata about one gateway's reception of a frame, as included in application events.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Reception {
    /// The gateway that heard the frame.
    #[n(0)]
    pub gateway: GatewayEui,
    /// Random number that distinguishes this reception from other receptions by the same gateway.
    #[n(1)]
    pub uplink_id: u32,
    /// Wall-clock time at which this cluster received the frame.
    #[n(2)]
    pub ns_time: WallTime,
    /// Time at which the gateway heard the frame, by the gateway's own clock.
    #[n(3)]
    pub gw_time: Option<WallTime>,
    /// GPS time at which the gateway heard the frame, in microseconds since the GPS epoch.
    #[n(4)]
    pub gps_micros: Option<u64>,
    /// Signal strength in dBm; 0 if the gateway did not report it.
    #[n(5)]
    pub rssi_dbm: i16,
    /// Signal-to-noise ratio in tenths of a decibel; 0 if the gateway did not report it.
    #[n(6)]
    pub snr_ddb: i16,
    /// Index of the concentrator's IF channel that received the frame.
    #[n(7)]
    pub channel: u8,
    /// Index of the concentrator's RF chain that received the frame.
    #[n(8)]
    pub rf_chain: u8,
    /// Index of the gateway's antenna that received the frame.
    #[n(9)]
    pub antenna: u8,
    /// Value of the concentrator's microsecond counter at the end of the frame; 0 if the gateway
    /// did not report it.
    #[n(10)]
    pub tmst: u32,
    /// Whether the gateway checked the frame's PHY CRC and found it valid.
    #[n(11)]
    pub crc_ok: bool,
    /// Flags for the metadata fields that the gateway omitted; `None` if the gateway omitted
    /// nothing.
    #[n(12)]
    pub missing: Option<MissingMetadata>,
    /// What only some gateways tell.
    #[n(13)]
    pub extras: Option<Box<RxExtras>>,
}

/// Records which metadata is missing from a gateway's report of an uplink. Some home-built gateways
/// do not report the signal strength, the SNR or the concentrator timestamp (`tmst`).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct MissingMetadata {
    /// True if the gateway did not report the signal strength.
    #[n(0)]
    pub rssi: bool,
    /// True if the gateway did not report the signal-to-noise ratio.
    #[n(1)]
    pub snr: bool,
    /// True if the gateway did not report the concentrator timestamp (`tmst`).
    #[n(2)]
    pub tmst: bool,
}

impl MissingMetadata {
    /// Determines which metadata fields the gateway omitted from `uplink`. Returns `None` if no
    /// field is missing.
    #[must_use]
    pub fn of(uplink: &Uplink) -> Option<Self> {
        let missing = Self {
            rssi: uplink.rssi_dbm.is_none(),
            snr: uplink.snr_ddb.is_none(),
            tmst: uplink.tmst.is_none(),
        };
        (missing != Self::default()).then_some(missing)
    }
}

impl Reception {
    /// Signal strength in dBm, if the gateway reported it.
    #[must_use]
    pub fn known_rssi_dbm(&self) -> Option<i16> {
        (!self.missing.unwrap_or_default().rssi).then_some(self.rssi_dbm)
    }

    /// Signal-to-noise ratio in tenths of a decibel, if the gateway reported it.
    #[must_use]
    pub fn known_snr_ddb(&self) -> Option<i16> {
        (!self.missing.unwrap_or_default().snr).then_some(self.snr_ddb)
    }

    /// The concentrator timestamp (`tmst`) in microseconds, if the gateway reported it.
    #[must_use]
    pub fn known_tmst(&self) -> Option<u32> {
        (!self.missing.unwrap_or_default().tmst).then_some(self.tmst)
    }
}

/// Asks the cluster to accept an authenticated uplink data frame. The cluster accepts each frame
/// only once. The replicated state machine checks and updates the session's uplink frame counter in
/// one atomic step.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct AcceptUplink {
    /// The device that sent the frame.
    #[n(0)]
    pub dev_eui: DevEui,
    /// Identifies the device session whose keys verified the frame.
    #[n(1)]
    pub session_epoch: SessionEpoch,
    /// The full 32-bit uplink frame counter.
    #[n(2)]
    pub f_cnt: u32,
    /// Digest that distinguishes the frame from others with the same frame counter.
    #[n(3)]
    pub digest: Digest,
    /// Identifies the node that submits this proposal. If the uplink needs a response, the same
    /// node sends the downlink.
    #[n(4)]
    pub owner: NodeId,
    /// The downlink frame counter that the proposing node would use next. `None` if the node is not
    /// aware of any reserved counter range for the device.
    #[n(5)]
    pub next_f_cnt: Option<u32>,
    /// Whether the device wants an acknowledgement (confirmed uplink).
    #[n(6)]
    pub confirmed: bool,
    /// FCtrl.ADR of the uplink: the network is allowed to set the data rate.
    #[n(7)]
    pub adr: bool,
    /// FCtrl.ADRACKReq of the uplink: the device requests a downlink to confirm that the network
    /// still hears it.
    #[n(8)]
    pub adr_ack_req: bool,
    /// FCtrl.ACK: the device acknowledges the last confirmed downlink.
    #[n(9)]
    pub ack: bool,
    /// Class B bit in FCtrl of the uplink: the device has switched to class B.
    #[n(10)]
    pub class_b: bool,
    /// FPort of the uplink. `f_port` is never 0, because a payload on FPort 0 is stored in
    /// `mac_commands`.
    #[n(11)]
    pub f_port: Option<u8>,
    /// Application payload of the uplink: plaintext if the network server has the AppSKey,
    /// otherwise ciphertext.
    #[n(12)]
    #[cbor(with = "crate::cbor_bytes")]
    pub data: Bytes,
    /// Decrypted MAC commands of the uplink, from FOpts or from the payload of FPort 0.
    #[n(13)]
    #[cbor(with = "crate::cbor_bytes")]
    pub mac_commands: Bytes,
    /// Data rate index of the uplink.
    #[n(14)]
    pub dr: u8,
    /// Centre frequency of the uplink channel, in hertz.
    #[n(15)]
    pub frequency_hz: u32,
    /// Modulation of the uplink.
    #[n(16)]
    pub modulation: Modulation,
    /// The gateways' receptions of the frame, ordered best first. The list has at most
    /// [`crate::RECEPTIONS_MAX`] entries.
    #[n(17)]
    pub receptions: Vec<Reception>,
    /// Wall-clock time at which the cluster first received the frame, or at which a gateway heard a
    /// frame of its backlog. The uplink event reports this timestamp in its `time` field.
    #[n(18)]
    pub received_at: WallTime,
    /// Identifies the node whose gateway received the frame best. `received_by` is `None` if the
    /// node responsible for the device received the frame through one of its own gateways.
    /// With sites it is the result of [`crate::Devices::better_owner`].
    #[n(19)]
    pub received_by: Option<NodeId>,
    /// Whether the device seems to have restarted its frame counter. Either the counter was used
    /// before, or an identical frame has arrived too late to be a retransmission.
    #[n(20)]
    #[cbor(with = "crate::cbor_default", has_nil)]
    pub f_cnt_reset: bool,
    /// Whether the frame has waited in a node's buffer or in a gateway's backlog. Such a
    /// frame can arrive after newer frames. The cluster still accepts a late frame if its
    /// counter fills a gap in the uplink counters received so far (see [`crate::Gap`]).
    #[n(21)]
    #[cbor(with = "crate::cbor_default", has_nil)]
    pub late: bool,
    /// How often the device's previous uplink was heard again. Set only if the profile has ADR.
    #[n(22)]
    pub repeats: Option<u8>,
    /// The work of the device's payload codec; `None` without a codec or without a payload.
    #[n(23)]
    pub decoded: Option<Decoded>,
    /// Whether the codec has not answered yet. The event then waits for it.
    #[n(24)]
    #[cbor(with = "crate::cbor_default", has_nil)]
    pub awaits_codec: bool,
    /// With local downlinks, the item of the log that this uplink or an earlier buffered one has
    /// acknowledged. The ACK bit is of no use if uplinks are committed late or out of order.
    #[n(25)]
    pub acked_item: Option<AckedItem>,
    /// The frame's DevAddr, for a node that buffers a copy and does not know the session. The log
    /// does not need it.
    #[n(26)]
    pub dev_addr: Option<DevAddr>,
    /// Set if `data` is ciphertext for the application. The session may have ended when the uplink
    /// is committed, and the event would be unreadable without this.
    #[n(27)]
    pub join_server: Option<Box<JoinServerContext>>,
}

/// A confirmed downlink that a node has heard the device acknowledge.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct AckedItem {
    /// Identifies the queue item.
    #[n(0)]
    pub item_id: [u8; 16],
    /// The counter of its frame.
    #[n(1)]
    pub f_cnt_down: u32,
}

/// What a payload codec has made of an uplink. It goes through the log, because a script need not
/// give the same answer twice.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Decoded {
    /// A JSON object.
    #[n(0)]
    Object(#[n(0)] String),
    /// Why there is none.
    #[n(1)]
    Failed(#[n(0)] String),
}

impl Decoded {
    /// The JSON object, if there is one.
    #[must_use]
    pub fn object(&self) -> Option<&str> {
        match self {
            Self::Object(json) => Some(json),
            Self::Failed(_) => None,
        }
    }
}

/// The replicated state machine's reply to an [`AcceptUplink`].
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum UplinkReply {
    /// The cluster accepted the frame. Each frame is accepted at most once.
    #[n(0)]
    Accepted {
        /// Identifies the session that the device is in after the cluster has processed this frame.
        /// If the frame shows that an ABP device has reset its frame counter, a new session begins.
        #[n(0)]
        session_epoch: SessionEpoch,
        /// A reserved range of NFCntDown values. The node that submitted the proposal uses these
        /// values for its downlinks. `None` if the downlink frame counter is exhausted, or if a
        /// different node is responsible for the device's downlinks. The proposing node can keep
        /// using any downlink frame counters that were reserved for it earlier.
        #[n(1)]
        range: Option<FCntRange>,
    },
    /// The cluster has already accepted this same frame.
    #[n(1)]
    Duplicate {
        /// The node that first got the cluster to accept this frame.
        #[n(0)]
        winner: NodeId,
    },
    /// The frame was rejected because an earlier frame had the same counter but different contents.
    #[n(2)]
    Conflict,
    /// The frame's counter is below that of the last accepted frame.
    #[n(3)]
    FCntTooLow {
        /// The counter of the last accepted frame.
        #[n(0)]
        last: u32,
    },
    /// The device or its session no longer exists, or the device is disabled.
    #[n(4)]
    Gone,
    /// The frame's counter is too far above that of the last accepted frame. LoRaWAN limits the gap
    /// between successive frame counters only in versions before 1.0.4.
    #[n(5)]
    FCntGapTooLarge {
        /// The counter of the last accepted frame.
        #[n(0)]
        last: u32,
    },
}

/// Asks the cluster to activate a device (OTAA) after an authenticated join-request. Each
/// join-request can activate the device only once. The replicated state machine checks that the
/// DevNonce is unused and the JoinNonce is current, and updates both nonces atomically.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct AcceptJoin {
    /// The device that sent the join-request.
    #[n(0)]
    pub dev_eui: DevEui,
    /// The JoinEUI in the join-request, which identifies the join server.
    #[n(1)]
    pub join_eui: JoinEui,
    /// DevNonce of the join-request.
    #[n(2)]
    pub dev_nonce: DevNonce,
    /// JoinNonce in the join-accept that the proposing node has built. The replicated state tracks
    /// which JoinNonce the device must be given next. The cluster rejects the activation if the
    /// join-accept contains any other JoinNonce.
    #[n(3)]
    pub expected_join_nonce: JoinNonce,
    /// New address of the device, drawn at random by the proposing node.
    #[n(4)]
    pub dev_addr: DevAddr,
    /// LoRaWAN version of the new session: 1.1 only if OptNeg was set.
    #[n(5)]
    pub mac_version: MacVersion,
    /// The encrypted keys of the new session.
    #[n(6)]
    pub keys: Sealed,
    /// RECEIVE_DELAY1 in the join-accept, in seconds.
    #[n(7)]
    pub rx1_delay_s: u8,
    /// RX1 data rate offset in the join-accept.
    #[n(8)]
    pub rx1_dr_offset: u8,
    /// RX2 data rate in the join-accept.
    #[n(9)]
    pub rx2_dr: u8,
    /// Frequencies of the extra channels in the CFList, in hertz.
    #[n(10)]
    pub extra_channels_hz: Vec<u32>,
    /// The node that submits this proposal.
    #[n(11)]
    pub owner: NodeId,
    /// Data rate index of the join-request.
    #[n(12)]
    pub dr: u8,
    /// Centre frequency of the uplink channel, in hertz.
    #[n(13)]
    pub frequency_hz: u32,
    /// Modulation of the join-request.
    #[n(14)]
    pub modulation: Modulation,
    /// The gateways that received the join-request, ordered from best signal to worst.
    #[n(15)]
    pub receptions: Vec<Reception>,
    /// Wall-clock time at which the cluster first received the join-request.
    #[n(16)]
    pub received_at: WallTime,
    /// Set for a rejoin-request. `dev_nonce` is then its RJcount.
    #[n(17)]
    pub rejoin: Option<Rejoin>,
    /// Set if a join server has made the join-accept. Only that server knows the JoinNonce, so
    /// `expected_join_nonce` is 0.
    #[n(18)]
    pub outside: Option<OutsideJoin>,
}

/// What a join server adds to a join.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct OutsideJoin {
    /// See [`crate::DeviceSession::join_server`].
    #[n(0)]
    pub context: Option<Box<JoinServerContext>>,
}

/// The type of a rejoin-request, with the session that has signed it (LoRaWAN 1.1 §6.2.4).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub enum Rejoin {
    /// New keys, and default radio parameters.
    #[n(0)]
    Type0(#[n(0)] SessionEpoch),
    /// Like a join-request. It restores a session that the server has lost.
    #[n(1)]
    Type1,
    /// New keys alone.
    #[n(2)]
    Type2(#[n(0)] SessionEpoch),
}

/// The replicated state machine's reply to an [`AcceptJoin`].
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum JoinReply {
    /// The cluster has committed the device's activation, so the node can send the join-accept.
    #[n(0)]
    Accepted {
        /// Identifies the device's new session. A session epoch is a per-device counter that
        /// increases whenever the device activates or resets its frame counter.
        #[n(0)]
        session_epoch: SessionEpoch,
    },
    /// The device has used this DevNonce before, or the DevNonce is not above the last one (LoRaWAN
    /// 1.0.4 and 1.1).
    #[n(1)]
    DevNonceUsed,
    /// The proposed JoinNonce is out of date, because the cluster accepted another join-request
    /// from the device first. The node must rebuild the join-accept, using the JoinNonce given in
    /// the `next` field.
    #[n(2)]
    JoinNonceMoved {
        /// The device's next JoinNonce.
        #[n(0)]
        next: JoinNonce,
    },
    /// The device was deleted or disabled, or is not allowed to activate over the air.
    #[n(3)]
    Gone,
    /// A rejoin of type 1 would replace a new session that the device may be using.
    #[n(4)]
    SessionPending,
}

/// Asks the replicated state machine to choose the contents of a downlink. The reply contains the
/// MAC requests to send, and at most one item from the downlink queue. If necessary, the state
/// machine also reserves downlink frame counters for the sending node.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PlanDownlink {
    /// The device to which the downlink is addressed.
    #[n(0)]
    pub dev_eui: DevEui,
    /// Identifies the device session that the downlink belongs to.
    #[n(1)]
    pub session_epoch: SessionEpoch,
    /// The node that will send the downlink.
    #[n(2)]
    pub owner: NodeId,
    /// The next unused NFCntDown, as tracked by the node that will send the downlink. `None` if
    /// that node is not aware of any reserved counter range for the device.
    #[n(3)]
    pub next_f_cnt: Option<u32>,
    /// The AFCntDown that the sending node would use next (LoRaWAN 1.1).
    #[n(4)]
    pub next_a_f_cnt: Option<u32>,
    /// Maximum combined length of FRMPayload and FOpts, in bytes. If the two receive windows have
    /// different limits, this is the larger limit.
    #[n(5)]
    pub max_payload: u8,
    /// Number of bytes that the downlink needs for answers to the device's MAC commands.
    #[n(6)]
    pub answers_len: u8,
    /// FCntUp of the uplink that the downlink answers. The cluster assigns at most one queued
    /// downlink to each uplink.
    #[n(7)]
    pub uplink_f_cnt: u32,
    /// If true, the node wants to send an empty ACK, and asks the cluster only for a frame counter.
    /// The cluster adds neither MAC commands nor a queued payload to that ACK. The node sets this
    /// flag if a device retransmits an uplink and the first response is no longer cached.
    #[n(8)]
    pub f_cnt_only: bool,
    /// Whether it follows no uplink (class B or C). `uplink_f_cnt` is then that of the last one.
    #[n(9)]
    #[cbor(with = "crate::cbor_default", has_nil)]
    pub class_b_c: bool,
    /// Whether the counter is for an end device's frame, which a LoRaWAN 1.1 relay takes under
    /// AFCntDown. `f_cnt_only` is then set.
    #[n(10)]
    #[cbor(with = "crate::cbor_default", has_nil)]
    pub for_relay: bool,
}

/// A queued downlink. The cluster has chosen one node to transmit it to the device.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct AssignedItem {
    /// Identifies the queue item.
    #[n(0)]
    #[cbor(with = "minicbor::bytes")]
    pub item_id: [u8; 16],
    /// FPort of the downlink, 1..=223.
    #[n(1)]
    pub f_port: u8,
    /// Whether the device must acknowledge the downlink.
    #[n(2)]
    pub confirmed: bool,
    /// Payload of the queue item: plaintext, or ciphertext if the application has encrypted it.
    #[n(3)]
    #[cbor(with = "crate::cbor_bytes")]
    pub data: Bytes,
    /// The downlink frame counter that the application used to encrypt the payload. The encrypted
    /// payload is valid only in a downlink with exactly this frame counter.
    #[n(4)]
    pub encrypted_f_cnt: Option<u32>,
}

/// The replicated state machine's reply to a [`PlanDownlink`].
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum PlanReply {
    /// The replicated state machine has chosen the contents of the downlink.
    #[n(0)]
    Planned {
        /// Encoded MAC requests for the downlink.
        #[n(0)]
        #[cbor(with = "crate::cbor_bytes")]
        requests: Bytes,
        /// The queue item to send in the downlink. `None` if no item is ready, or if the item does
        /// not fit into the frame.
        #[n(1)]
        item: Option<AssignedItem>,
        /// Whether the device's downlink queue has more items.
        #[n(2)]
        f_pending: bool,
        /// NFCntDown values that the sending node is allowed to use.
        #[n(3)]
        range: Option<FCntRange>,
        /// AFCntDown values that the sending node is allowed to use (LoRaWAN 1.1).
        #[n(4)]
        a_range: Option<FCntRange>,
    },
    /// The device or its session no longer exists.
    #[n(1)]
    Gone,
}

/// Records the outcome of a downlink transmission in the Raft log.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RecordTxAck {
    /// The device to which the downlink was addressed.
    #[n(0)]
    pub dev_eui: DevEui,
    /// Identifies the device session that the downlink belongs to.
    #[n(1)]
    pub session_epoch: SessionEpoch,
    /// Frame counter of the downlink.
    #[n(2)]
    pub f_cnt_down: u32,
    /// Whether the downlink's frame counter is AFCntDown (LoRaWAN 1.1 and FPort above 0).
    #[n(3)]
    pub a_counter: bool,
    /// The queue item that the downlink carried, if there was one.
    #[n(4)]
    #[cbor(with = "minicbor::bytes")]
    pub item_id: Option<[u8; 16]>,
    /// The transmission status: `Ok` if a gateway accepted the downlink, otherwise the error from
    /// the final attempt. `None` if the gateway did not respond to the final attempt.
    #[n(5)]
    pub status: Option<TxStatus>,
    /// The gateway that sent the downlink; if none did, the last gateway that the node considered.
    #[n(6)]
    pub gateway: GatewayEui,
    /// ID of the transmit request that the node sent to the gateway; 0 if no request was sent.
    #[n(7)]
    pub downlink_id: u32,
    /// Frequency of the downlink in hertz.
    #[n(8)]
    pub frequency_hz: u32,
    /// Radiated power (EIRP) of the downlink in dBm.
    #[n(9)]
    pub eirp_dbm: i8,
    /// Modulation of the downlink.
    #[n(10)]
    pub modulation: Modulation,
    /// Time from the end of the uplink to the receive window, in seconds.
    #[n(11)]
    pub delay_s: u8,
    /// Set if no gateway was asked to send the downlink, so that its item can be queued again. The
    /// value is the FCntUp of the uplink for which the item was chosen.
    #[n(12)]
    pub requeue_for: Option<u32>,
    /// When the ping slot of a class B downlink opens.
    #[n(13)]
    pub ping_slot: Option<clock::GpsTime>,
}
