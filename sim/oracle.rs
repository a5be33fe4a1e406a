//! Defines the observations that the simulator records during a run. The simulator observes the
//! nodes directly instead of trusting their reports.
//!
//! The simulator observes all radio frames, all datagrams to gateways, all messages to MQTT
//! clients, and all log entries that nodes apply. The simulator knows the keys of the simulated
//! devices, so it can decrypt every frame. The simulator records each observation as a [`Fact`].
//! The checkers in [`crate::invariants`] examine the recorded observations without influencing the
//! simulation.

mod admin;
mod delivery;
mod device;
mod frame;
mod fuota;
mod history;
mod join_server;
mod member;
mod message;
mod multicast;
mod network;
mod partner;
mod radio;
mod raft;
mod setting;
mod transmission;

use std::net::IpAddr;
use std::time::Duration;

use bytes::Bytes;
use lorawan::{
    DevAddr, DevEui, DevNonce, FCntKind, GatewayEui, JoinEui, JoinNonce, Modulation, TxStatus,
};
use mac::FCntRange;
use scenario::FaultKind;
use store::Proposal;

pub use self::history::{
    Cell, DeviceLedger, HistoryFact, Look, NoteAck, NoteRead, NoteWrite, Trust,
};
pub use admin::{
    AdminStep, AppliedChange, FrameRecord, Gathered, GatheredContent, Versioned, deleted_by,
};
pub use delivery::{DeliveryFact, EventCopy};
pub use device::{DeviceFact, Rejoin};
pub use frame::{Acceptance, FrameStep, UplinkId};
pub use fuota::FuotaFact;
pub use join_server::JoinServerFact;
pub use member::{ListedMember, MemberStep};
pub use message::Message;
pub use multicast::{MulticastFact, MulticastFrame};
pub use network::NetworkFact;
pub use partner::PartnerFact;
pub use radio::{RadioFact, UplinkOnAir};
pub use raft::RaftStep;
pub use setting::{Permits, ResettingDevices, Setting};
pub use transmission::{Ciphertext, FramePart, PullRespId, Transmission};

/// One uplink of a simulated device, with its decrypted content.
///
/// Payloads differ, so the checkers can tell two uplinks apart even if a device reuses its DevAddr
/// and frame counter after a reset. With `devices.equal_payloads`, only those of sessions do.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Reading {
    /// The device that sent the uplink.
    pub device: DevEui,
    /// The DevAddr of the device's session.
    pub dev_addr: DevAddr,
    /// The 32-bit frame counter of the uplink.
    pub f_cnt: u32,
    /// The uplink's FPort; `None` if the uplink has no port and therefore no payload.
    pub f_port: Option<u8>,
    /// The decrypted payload of the uplink.
    pub payload: Bytes,
}

/// The event that the server emits to report an accepted uplink. The server writes each event to
/// its event log, and sends it to MQTT clients.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Event {
    /// The event's `deduplicationId`.
    pub id: String,
    /// The uplink that the event reports.
    pub reading: Reading,
}

/// The outcome of a request to a node, from the caller's point of view.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CallOutcome {
    /// The node has confirmed that it executed the request.
    Done,
    /// The node definitely did not execute the request.
    Refused,
    /// The caller received no response. The node might have executed the request, might execute it
    /// later, or might never execute it.
    Unknown,
}

/// Whether a simulated device accepted or rejected a downlink that it received.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Judgement {
    /// The device has accepted the downlink.
    Taken,
    /// The device rejected the downlink because of the downlink's frame counter. The downlink's
    /// frame counter is either no higher than the last accepted counter, or too far ahead of it.
    Counter,
    /// The downlink has the device's address, but not the MIC that the device expects.
    Mic,
    /// The device rejected the downlink for another reason, such as its address.
    Other,
}

/// One observation that the simulator makes during a simulation.
#[derive(Clone, Debug)]
pub enum Fact {
    /// The simulation begins.
    Begins(Setting),
    /// A device has sent a data frame. The simulator records each retransmission of a data frame
    /// separately.
    UplinkSent {
        /// The uplink that the device has sent.
        reading: Reading,
        /// True for a confirmed uplink, for which the device expects an acknowledgement.
        confirmed: bool,
    },
    /// A device has sent a join-request.
    JoinRequestSent {
        /// JoinEUI in the join-request.
        join_eui: JoinEui,
        /// DevEUI in the join-request.
        dev_eui: DevEui,
        /// DevNonce in the join-request.
        dev_nonce: DevNonce,
        /// Set for a rejoin-request. `dev_nonce` is then its RJcount.
        rejoin: Option<Rejoin>,
    },
    /// A simulated device was restarted.
    Rebooted {
        /// The device that was restarted.
        device: DevEui,
        /// True if the restart erased the device's DevNonce history. An ABP device that loses its
        /// memory also loses its frame counters.
        memory_lost: bool,
    },
    /// A gateway has received a complete frame from a device.
    GatewayReceived {
        /// The gateway that received the frame.
        gateway: GatewayEui,
        /// Value of the gateway's microsecond counter at the end of the received frame.
        tmst: u32,
        /// The device that sent the frame.
        device: DevEui,
        /// The uplink in the received frame; `None` for a join-request.
        reading: Option<Reading>,
        /// True if the frame requires a response, which is the case for confirmed uplinks and
        /// join-requests.
        wants_answer: bool,
        /// True if a node is able to respond to the device through this gateway. To respond through
        /// a gateway, a node needs a recent PULL_DATA from the gateway and a working network path
        /// to it.
        live: bool,
    },
    /// A PUSH_DATA datagram containing a radio frame was sent to a node. The PUSH_DATA was either
    /// sent by a gateway or forged by an attacker.
    Pushed {
        /// The gateway EUI in the PUSH_DATA.
        gateway: GatewayEui,
        /// The address from which the PUSH_DATA was sent.
        from: IpAddr,
        /// The value of the gateway's microsecond counter at the end of the frame, according to the
        /// PUSH_DATA.
        tmst: u32,
        /// Frequency of the frame in hertz, according to the PUSH_DATA.
        frequency_hz: u32,
        /// Modulation of the frame, according to the PUSH_DATA.
        modulation: Modulation,
    },
    /// A gateway writes an uplink to a connection that is cut. TCP may deliver it much later.
    HeldInStream(UplinkId),
    /// A gateway will forward an uplink a second time, late.
    ForwardsAgain(UplinkId),
    /// The network has lost, delayed or corrupted a packet.
    Network(NetworkFact),
    /// Something has happened on the air.
    Radio(RadioFact),
    /// A node has acknowledged the PUSH_DATA with this uplink, or a gateway has written the uplink
    /// to a connection that works.
    Taken(Reading),
    /// A node has sent a data downlink to a gateway.
    DownlinkSent {
        /// The PULL_RESP that carried the downlink from the node to the gateway.
        how: Transmission,
        /// The destination device, which the simulator identifies by checking the MIC.
        device: DevEui,
        /// The DevAddr in the downlink.
        dev_addr: DevAddr,
        /// The 32-bit frame counter of the downlink.
        f_cnt: u32,
        /// Which downlink counter it is. LoRaWAN 1.0 has only that of the network.
        counter: FCntKind,
        /// The encrypted parts of the downlink.
        ciphertexts: Vec<Ciphertext>,
        /// FPort and decrypted payload; `None` if the downlink has no application payload.
        payload: Option<(u8, Bytes)>,
        /// The uplink that the downlink acknowledges with its ACK bit. The simulator uses the
        /// downlink's transmission time to work out which uplink is being acknowledged.
        acknowledges: Option<Reading>,
    },
    /// A node has sent a join-accept to a gateway.
    JoinAcceptSent {
        /// The PULL_RESP that carried the join-accept from the node to the gateway.
        how: Transmission,
        /// JoinEUI in the device's join-request.
        join_eui: JoinEui,
        /// DevEUI in the device's join-request.
        dev_eui: DevEui,
        /// DevNonce in the device's join-request.
        dev_nonce: DevNonce,
        /// Set for a rejoin-request. `dev_nonce` is then its RJcount.
        rejoin: Option<Rejoin>,
        /// JoinNonce in the join-accept.
        join_nonce: JoinNonce,
        /// The complete PHYPayload of the join-accept.
        bytes: Bytes,
    },
    /// A gateway has accepted or rejected a node's transmit request (PULL_RESP). The simulator
    /// records the gateway's decision even if the TX_ACK is lost.
    TxAcked {
        /// The PULL_RESP that the gateway accepted or rejected.
        pull_resp: PullRespId,
        /// The status in the gateway's TX_ACK.
        status: TxStatus,
    },
    /// The microsecond counter of a gateway has jumped. Any downlink that was scheduled before the
    /// gateway's counter jumped will be transmitted at the wrong time.
    CounterReset {
        /// The gateway whose microsecond counter (`tmst`) has jumped.
        gateway: GatewayEui,
    },
    /// A gateway has switched to a different node and now sends its PULL_DATA datagrams there.
    /// After switching nodes, the gateway no longer receives downlinks from its old node. Downlinks
    /// can reach the gateway again only after the new node has received a PULL_DATA from it.
    Hopped {
        /// The gateway that has switched to a different node.
        gateway: GatewayEui,
    },
    /// A device has accepted or rejected a downlink that arrived in one of its receive windows.
    Judged {
        /// The device that received the downlink.
        device: DevEui,
        /// The complete PHYPayload of the downlink.
        phy_payload: Bytes,
        /// Whether the device accepted or rejected the downlink.
        judgement: Judgement,
    },
    /// A device has accepted a downlink that carries an application payload.
    Arrived {
        /// The device that accepted the downlink.
        device: DevEui,
        /// The downlink's application payload. No other downlink in the simulation has the same
        /// payload.
        payload: Bytes,
    },
    /// The simulated operator or a simulated client is about to ask a node to queue a downlink.
    EnqueueRequested {
        /// The device that will receive the downlink.
        device: DevEui,
        /// The downlink's application payload. No other downlink in the simulation has the same
        /// payload.
        payload: Bytes,
        /// True if the device must acknowledge the downlink.
        confirmed: bool,
    },
    /// An attempt to enqueue a downlink has finished. The caller has either received a response or
    /// given up.
    Queued {
        /// The node to which the caller most recently sent the request.
        node: String,
        /// The device that will receive the downlink.
        device: DevEui,
        /// The downlink's application payload. No other downlink in the simulation has the same
        /// payload.
        payload: Bytes,
        /// True if the device must acknowledge the downlink.
        confirmed: bool,
        /// The simulated time at which the request was issued.
        since: Duration,
        /// The outcome of the enqueue request.
        outcome: CallOutcome,
    },
    /// An attempt to cancel a queued downlink has finished. The caller has either received a
    /// response or given up.
    Cancelled {
        /// The device to which the downlink was addressed.
        device: DevEui,
        /// The application's payload in the downlink.
        payload: Bytes,
        /// The outcome of the cancellation request. If the cancellation succeeded
        /// (`CallOutcome::Done`), no node is allowed to send the downlink.
        outcome: CallOutcome,
    },
    /// A node is writing a Raft log entry to its disk. The simulator records this observation
    /// before the disk write completes.
    Logged {
        /// The node that writes the log entry.
        node: String,
        /// Index of the log entry.
        index: u64,
        /// The proposals in the log entry. Each proposal contains one command.
        proposals: Vec<Proposal>,
    },
    /// A node has changed its Raft log, its vote or the contents of its state machine.
    Raft {
        /// The node whose Raft data has changed.
        node: String,
        /// Describes what the node did, such as casting a vote or applying a log entry.
        step: RaftStep,
    },
    /// The cluster's membership or the state of a member has changed.
    Members(MemberStep),
    /// A simulated administrator has made a call.
    Admin(AdminStep),
    /// Something has happened to the history, or has been read from it.
    History(HistoryFact),
    /// Something has happened to an integration.
    Delivery(DeliveryFact),
    /// Something has happened to a device that has more than class A of LoRaWAN 1.0.
    Device(DevEui, DeviceFact),
    /// A node has sent a frame of a multicast group to a gateway.
    MulticastSent(Transmission, MulticastFrame),
    /// Something else has happened to a multicast group.
    Multicast(MulticastFact),
    /// Something has happened in a firmware update.
    Fuota(FuotaFact),
    /// Something has happened in a call to the join server.
    JoinServer(DevEui, JoinServerFact),
    /// Something has happened between the cluster and its roaming partner.
    Partner(PartnerFact),
    /// A node has asked a gateway to send this frame to a device of the partner.
    VisitorDownlinkSent(Transmission, Bytes),
    /// A node has sent a mail with these alerts and all-clears.
    Notified(Vec<api::wire::Alert>),
    /// The same to the recipients of the tenant.
    TenantNotified(Vec<api::wire::Alert>),
    /// Reports a step in a node's handling of an uplink. For example, the node has buffered the
    /// uplink on disk, lost it, or applied the log entry that accepts it. An uplink is buffered on
    /// disk until the cluster commits it.
    Frame {
        /// The node that buffered or accepted the uplink.
        node: String,
        /// Describes what happened to the uplink, for example that it was buffered or accepted.
        step: FrameStep,
    },
    /// A node has applied a Raft log entry that reserves a range of downlink frame counters. Only
    /// one node is allowed to use the reserved counters in downlinks to the device.
    FCntsReserved {
        /// The node that applied the Raft log entry. The node that owns the reserved frame counters
        /// might be a different node.
        node: String,
        /// Index of the log entry.
        index: u64,
        /// The device that the reserved downlink frame counters belong to.
        device: DevEui,
        /// The DevAddr of the device's session.
        dev_addr: DevAddr,
        /// Which downlink counter it is. LoRaWAN 1.0 has only that of the network.
        counter: FCntKind,
        /// The reserved range of frame counters, and the node that owns the range.
        range: FCntRange,
    },
    /// A simulated attacker's connection to a node has been closed. The attacker connects to the
    /// port that nodes use to talk to each other, but does not know the cluster's shared secret.
    StrangerConnected {
        /// The node that the attacker connected to.
        node: String,
        /// A description of the data that the attacker sent.
        how: &'static str,
        /// True if the attacker replayed an exact copy of bytes that a cluster node had sent.
        genuine: bool,
        /// The number of bytes that the node sent to the attacker.
        answered: usize,
    },
    /// A node's disk has stalled, which delays the completion of an fsync.
    Stalled {
        /// The node with the slow fsync.
        node: String,
        /// The earliest simulated time at which the fsync can complete.
        until: Duration,
    },
    /// The server has logged an event for the activation of a device.
    Activated {
        /// Sequence number of the record in the event log.
        index: u64,
        /// JoinEUI in the device's join-request.
        join_eui: JoinEui,
        /// DevEUI in the device's join-request.
        dev_eui: DevEui,
        /// DevNonce in the device's join-request.
        dev_nonce: DevNonce,
        /// The DevAddr that the server has assigned to the device.
        dev_addr: DevAddr,
    },
    /// A record of the server's event log reports that an uplink was accepted.
    Accepted {
        /// Sequence number of the record in the event log.
        index: u64,
        /// Identifies which of the device's sessions the uplink belongs to. The simulator numbers
        /// each device's sessions itself, because the event log does not contain session numbers.
        session_epoch: u64,
        /// The event of the accepted uplink.
        event: Event,
    },
    /// An MQTT client has received an uplink event.
    Delivered {
        /// The client that received the event.
        client: String,
        /// The uplink event that the client has received.
        event: Event,
    },
    /// The topic, QoS and DUP flag of an uplink event that an MQTT client has received. This record
    /// adds MQTT details to the preceding [`Self::Delivered`] record.
    DeliveredAs {
        /// The client that received the event.
        client: String,
        /// The event's `deduplicationId`.
        id: String,
        /// The topic on which the event was published.
        topic: String,
        /// The QoS with which the event was delivered.
        qos: u8,
        /// The MQTT message's DUP flag, which marks a redelivery.
        dup: bool,
    },
    /// An MQTT client has switched to a new user account. The new account has no MQTT session yet.
    Account {
        /// The MQTT client that now logs in as a different user.
        client: String,
        /// The topics that the account is allowed to read, as an MQTT topic filter.
        sees: String,
    },
    /// An MQTT client has sent a CONNECT to a node.
    Connecting {
        /// The client that sent the CONNECT.
        client: String,
        /// The node to which the client connects.
        node: String,
        /// True if the node must discard the client's earlier session (Clean Start).
        clean_start: bool,
        /// True if the node must keep the client's session after the connection has ended.
        persistent: bool,
    },
    /// A node has accepted the connection of an MQTT client.
    Connected {
        /// The client that has connected.
        client: String,
        /// True if the node has found an earlier session of the client (Session Present).
        session_present: bool,
        /// True if the node must keep the client's session after the connection has ended.
        persistent: bool,
    },
    /// The connection of an MQTT client has ended.
    Disconnected {
        /// The client whose connection has ended.
        client: String,
    },
    /// An MQTT client has reconnected, but still receives data on its old connection.
    Stale {
        /// The name of the client that reconnected.
        client: String,
        /// When the client's new connection was established.
        since: Duration,
        /// The MQTT message that the node sent on the old connection. `None` if the packet was a
        /// PINGRESP rather than a PUBLISH.
        message: Option<Message>,
    },
    /// An MQTT client has sent a SUBSCRIBE.
    Subscribes {
        /// The client that sent the SUBSCRIBE.
        client: String,
        /// Topic filter of the subscription.
        filter: String,
    },
    /// A node has confirmed a subscription of an MQTT client.
    Subscribed {
        /// The client that has subscribed.
        client: String,
        /// Topic filter of the subscription.
        filter: String,
        /// The QoS that the node has granted.
        qos: u8,
    },
    /// An MQTT client has published a message, or a node has acknowledged a published message. If a
    /// client retransmits a message, the simulator records each transmission separately.
    Published {
        /// The client that publishes the message.
        client: String,
        /// The published message.
        message: Message,
        /// True if a node has acknowledged the message, and false if the client has just sent it.
        acknowledged: bool,
    },
    /// An MQTT client has received a message that was published by a client, not by the server.
    Received {
        /// The client that received the message.
        client: String,
        /// The message that the client has received.
        message: Message,
    },
    /// A node's process has started, or has resumed after a pause.
    Started {
        /// The node that has started.
        node: String,
    },
    /// A node's process has terminated or has been paused.
    Down {
        /// The node that is down.
        node: String,
    },
    /// A simulated fault begins or ends.
    Fault {
        /// The kind of the fault.
        kind: FaultKind,
        /// The hosts, devices or links that the fault affects.
        target: String,
        /// True if the fault begins; false if the fault ends.
        begins: bool,
    },
    /// A node's disk has lost data. The simulator reports `DiskLost` only if a majority of the
    /// nodes have lost data. If at most half of the nodes have lost data, another node still has a
    /// copy of every committed entry.
    DiskLost {
        /// The node whose disk has lost data.
        node: String,
        /// True if the disk was wiped completely, or false if it lost only part of its data. If the
        /// disk was not wiped completely, its remaining data might be corrupt.
        wiped: bool,
    },
    /// The simulator has stopped injecting new faults. The simulator chooses a set of hosts that
    /// must be operational for the rest of the run, and clears all faults that affect those hosts.
    Calm,
    /// The simulator has replayed the entire Raft log after the end of the run. This variant lists
    /// the downlink frame counters, device activations and uplinks that the replay found.
    Audited(Permits),
    /// The recovery phase at the end of the simulation is over. Every fault-free host has had
    /// enough time to recover.
    Rested {
        /// The names of the nodes, gateways and clients that must be operational when the
        /// simulation ends.
        core: Vec<String>,
    },
    /// The simulation is over. This variant carries the final contents of the server's event log.
    Ended {
        /// All uplink events in the server's event log, in the order of the log.
        log: Vec<Event>,
    },
}

/// An observation, together with the simulated time at which the simulator made it.
#[derive(Clone, Debug)]
pub struct Observation {
    /// Simulated time since the start of the simulation.
    pub at: Duration,
    /// The observation itself.
    pub fact: Fact,
}
