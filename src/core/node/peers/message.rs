//! The messages that the state machines of two nodes exchange. Nodes use these messages to forward
//! an uplink to the device's owner. A node can also ask a peer
//! to send a downlink, and the peer then reports the result. Nodes also tell each other which
//! gateways they can reach, and check whether their peers are alive.
//!
//! Messages carry elapsed times instead of timestamps, because the nodes' clocks are not
//! synchronised. A node silently drops any message whose type it does not recognise. Senders must
//! therefore be prepared for any message to be lost.

use bytes::Bytes;
use clock::{Duration, GpsTime, Instant, WallTime};
use lorawan::{
    CrcStatus, DevAddr, Downlink, DownlinkTiming, DutyCycle, GatewayEui, Modulation, TxAck,
    TxStatus, Uplink,
};
use mac::{AirtimeReport, MissingMetadata, NodeId};
use minicbor::{Decode, Encode};

/// A message from one node to another.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) enum PeerMessage {
    /// Forwards an uplink that the sending node has received from one of its gateways. The message
    /// is sent to the device's owner.
    #[n(0)]
    Uplink(#[n(0)] Box<ForwardedUplink>),
    /// Asks the receiving node to send a downlink through a gateway. The request goes to the node
    /// that received the gateway's latest PULL_DATA, because that node is the most likely to reach
    /// the gateway.
    #[n(1)]
    Send(#[n(0)] Box<DownlinkRequest>),
    /// The response to [`Self::Send`], which says whether the gateway accepted the downlink.
    #[n(2)]
    TxAck {
        #[n(0)]
        gateway: GatewayEui,
        #[n(1)]
        downlink_id: u32,
        #[n(2)]
        status: TxStatus,
    },
    /// Forwards a gateway's TX_ACK. This message is needed when one node sends a downlink but
    /// another node receives the TX_ACK.
    #[n(3)]
    StrayTxAck {
        #[n(0)]
        gateway: GatewayEui,
        #[n(1)]
        #[cbor(with = "minicbor::bytes")]
        datagram: Vec<u8>,
    },
    /// Reports which gateways the sending node can reach.
    #[n(4)]
    Paths(#[n(0)] PathUpdate),
    /// Asks a peer to resend its complete list of gateways, because this node has missed an update
    /// to that list.
    #[n(5)]
    PathsWanted,
    /// Reports whether the sending node is ready to serve devices.
    #[n(6)]
    Status {
        /// Whether the sender of this message is currently available to process uplinks.
        #[n(0)]
        serving: bool,
        /// If true, the recipient must respond by reporting its own availability. On every new
        /// connection, a node asks whether the peer is available to process uplinks. The node might
        /// have missed an update while it was disconnected.
        #[n(1)]
        wants_reply: bool,
    },
    /// Checks whether the receiving node is alive.
    #[n(7)]
    Ping,
    /// The response to [`Self::Ping`], which proves that the responding node is alive.
    #[n(8)]
    Pong {
        /// Index of the last Raft log entry that the responding node has applied.
        #[n(0)]
        applied: u64,
        /// Number of times that the responding node has booted.
        #[n(1)]
        boot: u64,
        /// The number of uplinks that are stuck waiting for a commit on the responding node, or
        /// `None` if unknown. An uplink is stuck if it has waited several seconds to be committed.
        #[n(2)]
        buffered: Option<u64>,
    },
    /// An indirect probe: asks the receiving node to check whether the node `target` is alive.
    #[n(9)]
    Probe {
        #[n(0)]
        target: NodeId,
    },
    /// Reports that an indirect probe succeeded: the node `target` is alive.
    #[n(10)]
    Probed {
        #[n(0)]
        target: NodeId,
    },
    /// Asks the receiving node to store a backup copy of an uplink that the cluster cannot commit
    /// at the moment.
    #[n(11)]
    BufferUplink {
        /// The encoded [`mac::AcceptUplink`].
        #[n(0)]
        #[cbor(with = "minicbor::bytes")]
        frame: Vec<u8>,
    },
    /// Reports which cluster members the sending node can reach, including itself.
    #[n(13)]
    Reachable {
        #[n(0)]
        nodes: Vec<NodeId>,
    },
    /// Asks the receiving node to restart. The request is sent to a node that has just recovered
    /// from a network partition. Only the Raft leader sends this request.
    #[n(14)]
    Reboot {
        /// The leader's last known value of the receiving node's boot counter. If the receiving
        /// node's boot counter has changed since then, the node has already restarted. The node
        /// then ignores the request.
        #[n(0)]
        boot: u64,
    },
    /// Confirms that the sending node has stored a backup copy of an uplink on its disk.
    #[n(12)]
    UplinkBuffered {
        /// The encoded [`mac::FrameId`].
        #[n(0)]
        #[cbor(with = "minicbor::bytes")]
        name: Vec<u8>,
    },
    /// A message for the receiving node's MQTT broker.
    #[n(15)]
    Broker(#[n(0)] broker::Envelope),
    /// A join that was answered without a quorum, and that the sender has not seen in the log.
    #[n(19)]
    LocalJoin(#[n(0)] Box<store::model::LocalJoin>),
    /// Without a quorum, asks the node that has a device's counters to change its local queue.
    #[n(25)]
    EditQueue(
        #[n(0)] mac::RequestId,
        #[n(1)] lorawan::DevEui,
        #[n(2)] crate::frames::local_downlinks::edit::QueueEdit,
    ),
    /// The answer to `EditQueue`, when the change is on disk.
    #[n(26)]
    QueueEdited(#[n(0)] mac::RequestId, #[n(1)] Box<store::Reply>),
    /// Local queues that the sender has.
    #[n(27)]
    LocalQueues(#[n(0)] Vec<crate::frames::local_downlinks::summaries::QueueSummary>),
    /// Asks for the receiving node's part of the response to an API call.
    #[n(16)]
    Question {
        /// The boot of the asking node. With `number`, it identifies the call.
        #[n(0)]
        boot: u64,
        #[n(1)]
        number: u64,
        /// An [`reports::question::Question`].
        #[n(2)]
        #[cbor(with = "minicbor::bytes")]
        json: Vec<u8>,
    },
    /// The response to [`Self::Question`], with the same `boot` and `number`.
    #[n(17)]
    Answer {
        #[n(0)]
        boot: u64,
        #[n(1)]
        number: u64,
        /// An [`reports::question::Part`].
        #[n(2)]
        #[cbor(with = "minicbor::bytes")]
        json: Vec<u8>,
    },
    /// The air time that gateways have used.
    #[n(18)]
    Airtime(#[n(0)] Vec<AirtimeReport>),
    /// Something about a frame of passive roaming.
    #[n(28)]
    Roaming(#[n(0)] Box<crate::roaming::RoamingMessage>),
}

/// An uplink and its radio metadata, as forwarded to the device's owner.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct ForwardedUplink {
    /// Time elapsed since the sending node received the uplink, in microseconds.
    #[n(0)]
    age_us: u64,
    #[n(1)]
    #[cbor(with = "minicbor::bytes")]
    phy_payload: Vec<u8>,
    #[n(2)]
    gateway: GatewayEui,
    #[n(3)]
    gateway_time: Option<WallTime>,
    #[n(4)]
    gps_micros: Option<u64>,
    #[n(5)]
    frequency_hz: u32,
    #[n(6)]
    modulation: Modulation,
    #[n(7)]
    rssi_dbm: i16,
    #[n(8)]
    snr_ddb: i16,
    #[n(9)]
    channel: u8,
    #[n(10)]
    rf_chain: u8,
    #[n(11)]
    antenna: u8,
    #[n(12)]
    tmst: u32,
    #[n(13)]
    crc: CrcStatus,
    #[n(14)]
    missing: Option<MissingMetadata>,
    #[n(15)]
    #[cbor(with = "super::cbor_context", has_nil)]
    context: Bytes,
    #[n(16)]
    extras: Option<Box<lorawan::RxExtras>>,
    #[n(17)]
    #[cbor(with = "mac::cbor_default", has_nil)]
    is_stored: bool,
}

impl ForwardedUplink {
    pub(crate) fn of(uplink: &Uplink, now: Instant) -> Self {
        Self {
            age_us: micros(now.since(uplink.received_at)),
            phy_payload: uplink.phy_payload.to_vec(),
            gateway: uplink.gateway,
            gateway_time: uplink.gateway_time,
            gps_micros: uplink.gps_time.map(GpsTime::as_micros),
            frequency_hz: uplink.frequency_hz,
            modulation: uplink.modulation,
            rssi_dbm: uplink.rssi_dbm.unwrap_or(0),
            snr_ddb: uplink.snr_ddb.unwrap_or(0),
            channel: uplink.channel,
            rf_chain: uplink.rf_chain,
            antenna: uplink.antenna,
            tmst: uplink.tmst.unwrap_or(0),
            crc: uplink.crc,
            missing: MissingMetadata::of(uplink),
            context: uplink.context.clone(),
            extras: uplink.extras.clone(),
            is_stored: uplink.is_stored,
        }
    }

    /// Converts the message back into an `Uplink`, with the reception time expressed on this node's
    /// clock.
    ///
    /// * `transit`: approximate network delay of the message.
    pub(crate) fn build(self, now: Instant, transit: Duration) -> Uplink {
        let missing = self.missing.unwrap_or_default();
        Uplink {
            phy_payload: self.phy_payload.into(),
            gateway: self.gateway,
            received_at: now.saturating_sub(Duration::from_micros(self.age_us) + transit),
            gateway_time: self.gateway_time,
            gps_time: self.gps_micros.map(GpsTime::from_micros),
            is_stored: self.is_stored,
            frequency_hz: self.frequency_hz,
            modulation: self.modulation,
            rssi_dbm: (!missing.rssi).then_some(self.rssi_dbm),
            snr_ddb: (!missing.snr).then_some(self.snr_ddb),
            channel: self.channel,
            rf_chain: self.rf_chain,
            antenna: self.antenna,
            tmst: (!missing.tmst).then_some(self.tmst),
            crc: self.crc,
            context: self.context,
            extras: self.extras,
        }
    }
}

/// Specifies when the gateway transmits a downlink: immediately, at a given value of the gateway's
/// microsecond counter, or at a GPS time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
enum Timing {
    #[n(0)]
    Immediately,
    #[n(1)]
    Delay {
        #[n(0)]
        tmst: u32,
        #[n(1)]
        delay_us: u64,
    },
    #[n(2)]
    Gps(#[n(0)] u64),
}

/// Asks another node to send a downlink through one of its gateways.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct DownlinkRequest {
    #[n(0)]
    downlink_id: u32,
    #[n(1)]
    gateway: GatewayEui,
    #[n(2)]
    #[cbor(with = "minicbor::bytes")]
    phy_payload: Vec<u8>,
    #[n(3)]
    timing: Timing,
    #[n(4)]
    frequency_hz: u32,
    #[n(5)]
    modulation: Modulation,
    #[n(6)]
    eirp_dbm: i8,
    #[n(7)]
    rf_chain: u8,
    #[n(8)]
    antenna: u8,
    #[n(9)]
    dev_addr: Option<DevAddr>,
    #[n(10)]
    #[cbor(with = "super::cbor_context", has_nil)]
    context: Bytes,
    /// Time since the answered uplink arrived, in microseconds.
    #[n(11)]
    uplink_age_us: Option<u64>,
    #[n(12)]
    duty_cycle: Option<DutyCycle>,
    /// Only for a node that has reported a connection which takes it.
    #[n(13)]
    second_window: Option<lorawan::SecondWindow>,
}

impl DownlinkRequest {
    pub(crate) fn of(downlink: &Downlink, now: Instant) -> Self {
        Self {
            downlink_id: downlink.downlink_id,
            gateway: downlink.gateway,
            phy_payload: downlink.phy_payload.to_vec(),
            timing: match downlink.timing {
                DownlinkTiming::Immediately => Timing::Immediately,
                DownlinkTiming::Delay { tmst, delay } => {
                    Timing::Delay { tmst, delay_us: micros(delay) }
                }
                DownlinkTiming::Gps(at) => Timing::Gps(at.as_micros()),
            },
            frequency_hz: downlink.frequency_hz,
            modulation: downlink.modulation,
            eirp_dbm: downlink.eirp_dbm,
            rf_chain: downlink.rf_chain,
            antenna: downlink.antenna,
            dev_addr: downlink.dev_addr,
            context: downlink.context.clone(),
            uplink_age_us: downlink.uplink_at.map(|at| micros(now.since(at))),
            duty_cycle: downlink.duty_cycle,
            second_window: downlink.second_window,
        }
    }

    /// * `transit`: approximate network delay of the message.
    pub(crate) fn build(self, now: Instant, transit: Duration) -> Downlink {
        let uplink_age = self.uplink_age_us.map(|age| Duration::from_micros(age) + transit);
        Downlink {
            downlink_id: self.downlink_id,
            gateway: self.gateway,
            phy_payload: self.phy_payload.into(),
            timing: match self.timing {
                Timing::Immediately => DownlinkTiming::Immediately,
                Timing::Delay { tmst, delay_us } => {
                    DownlinkTiming::Delay { tmst, delay: Duration::from_micros(delay_us) }
                }
                Timing::Gps(micros) => DownlinkTiming::Gps(GpsTime::from_micros(micros)),
            },
            frequency_hz: self.frequency_hz,
            modulation: self.modulation,
            eirp_dbm: self.eirp_dbm,
            rf_chain: self.rf_chain,
            antenna: self.antenna,
            dev_addr: self.dev_addr,
            context: self.context,
            uplink_at: uplink_age.map(|age| now.saturating_sub(age)),
            duty_cycle: self.duty_cycle,
            second_window: self.second_window,
        }
    }
}

/// Reports which gateways the sending node can reach. A report lists either all of the node's
/// gateways, or only the gateways whose status has changed.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct PathUpdate {
    /// The message's sequence number. The sequence number increases by one with each message, so a
    /// gap reveals that a message was lost.
    #[n(0)]
    pub(crate) sequence: u64,
    /// Whether this message starts a complete list of the sender's gateways. The list can continue
    /// in later messages. If this flag is set, the receiving node discards the gateways that the
    /// sender reported earlier.
    #[n(1)]
    pub(crate) is_complete: bool,
    /// The gateways in this message.
    #[n(2)]
    pub(crate) entries: Vec<PathEntry>,
}

/// The status of one gateway, as seen by the sending node.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct PathEntry {
    #[n(0)]
    pub(crate) gateway: GatewayEui,
    /// Milliseconds since the gateway's last message.
    #[n(1)]
    pub(crate) seen_ms: u64,
    /// Milliseconds since the gateway's last PULL_DATA; `None` if the reporting node cannot send
    /// downlinks to the gateway.
    #[n(2)]
    pub(crate) pull_ms: Option<u64>,
    /// Its connection, unless it sends datagrams.
    #[n(3)]
    pub(crate) link: Option<super::link::LinkEntry>,
}

impl PeerMessage {
    pub(crate) fn tx_ack(ack: TxAck) -> Self {
        let TxAck { gateway, downlink_id, status } = ack;
        Self::TxAck { gateway, downlink_id, status }
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        minicbor::to_vec(self).expect("writing to a vector cannot fail")
    }

    /// * Returns the decoded message, or `None` if this node does not recognise the message type.
    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        minicbor::decode(bytes).ok()
    }
}

fn micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use lorawan::CONTEXT_LEN_MAX;

    use super::*;
    use crate::fixtures::{GATEWAY, SF7, downlink};

    const NOW: Instant = Instant::from_secs(9);

    fn uplink(context_len: usize) -> Uplink {
        Uplink {
            phy_payload: Bytes::from_static(&[0x40, 1]),
            gateway: GATEWAY,
            received_at: NOW,
            gateway_time: None,
            gps_time: None,
            is_stored: false,
            frequency_hz: 868_100_000,
            modulation: SF7,
            rssi_dbm: Some(-80),
            snr_ddb: Some(75),
            channel: 2,
            rf_chain: 1,
            antenna: 0,
            tmst: Some(77),
            crc: CrcStatus::Ok,
            context: vec![0xC0; context_len].into(),
            extras: None,
        }
    }

    fn handed_over(uplink: &Uplink) -> Vec<u8> {
        PeerMessage::Uplink(Box::new(ForwardedUplink::of(uplink, NOW))).encode()
    }

    fn request(downlink: &Downlink) -> Vec<u8> {
        PeerMessage::Send(Box::new(DownlinkRequest::of(downlink, NOW))).encode()
    }

    fn heard(bytes: &[u8]) -> Uplink {
        let Some(PeerMessage::Uplink(message)) = PeerMessage::decode(bytes) else { panic!() };
        message.build(NOW, Duration::ZERO)
    }

    fn ordered(bytes: &[u8]) -> Downlink {
        let Some(PeerMessage::Send(message)) = PeerMessage::decode(bytes) else { panic!() };
        message.build(NOW, Duration::ZERO)
    }

    #[test]
    fn a_context_comes_back_from_both_messages() {
        for len in [0, 1, CONTEXT_LEN_MAX] {
            assert_eq!(heard(&handed_over(&uplink(len))), uplink(len));
            assert_eq!(ordered(&request(&downlink(len))), downlink(len));
        }
        let missing = Uplink { tmst: None, is_stored: true, ..uplink(3) };
        assert_eq!(heard(&handed_over(&missing)), missing);
    }

    #[test]
    fn an_order_carries_the_age_of_its_uplink_where_older_nodes_skip_it() {
        #[derive(Decode)]
        struct OlderTxAck {
            #[n(0)]
            downlink_id: u32,
        }
        let uplink_at = Some(Instant::from_millis(8_700));
        let request = DownlinkRequest::of(&Downlink { uplink_at, ..downlink(0) }, NOW);
        let bytes = minicbor::to_vec(&request).unwrap();
        assert_eq!(minicbor::decode::<OlderTxAck>(&bytes).unwrap().downlink_id, 5);
        let request: DownlinkRequest = minicbor::decode(&bytes).unwrap();
        let built = request.build(Instant::from_secs(100), Duration::from_millis(20));
        assert_eq!(
            built,
            Downlink { uplink_at: Some(Instant::from_millis(99_680)), ..downlink(0) }
        );
    }

    #[test]
    fn messages_without_a_context_are_those_of_nodes_that_know_none() {
        let bytes = handed_over(&uplink(0));
        let former = "8200818e00424001480101010101010101f6f61a33be27a0820083071a0001e84800384f184b\
                      020100184d00";
        assert_eq!(hex::encode(&bytes), former);
        assert_eq!(heard(&bytes), uplink(0));
        let bytes = request(&downlink(0));
        let former = "8201818905480101010101010101426009820182184d1a000f42401a33be27a0820083071a00\
                      01e848000e0000";
        assert_eq!(hex::encode(&bytes), former);
        assert_eq!(ordered(&bytes), downlink(0));
    }

    #[test]
    fn a_message_with_too_long_a_context_is_refused() {
        let len = CONTEXT_LEN_MAX + 1;
        assert_eq!(PeerMessage::decode(&handed_over(&uplink(len))), None);
        assert_eq!(PeerMessage::decode(&request(&downlink(len))), None);
    }
}
