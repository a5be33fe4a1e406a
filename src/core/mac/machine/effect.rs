//! Defines the actions (effects) that the MAC state machine asks its caller to perform. Also
//! defines human-readable messages about the outcome of each frame.

use bytes::Bytes;
use clock::{Duration, WallTime};
use lorawan::{DevAddr, DevEui, Downlink, DutyCycle, GatewayEui, TxStatus, Uplink};

use super::buffer::uplink_buffer::FrameId;
use super::error::{LogCode, UplinkError, WrongPlan};
use super::schedule::airtime::AirtimeReport;
use super::trace::FrameTrace;
use crate::{AcceptJoin, AcceptUplink, NodeId, PlanDownlink, RecordTxAck, RequestId, SessionEpoch};

/// An action that the MAC state machine asks its caller to perform. The caller must perform the
/// actions in the order in which they were emitted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Handle this frame, which was in a relay's uplink, as if a gateway had reported it.
    Unwrapped {
        /// The end device's frame.
        uplink: Box<Uplink>,
        /// How it has come.
        arrival: super::Arrival,
    },
    /// Propose this uplink to the Raft log, and pass the reply to `handle_uplink_reply`.
    Accept {
        /// Identifies the proposal.
        request: RequestId,
        /// The proposal to accept an uplink.
        accept: Box<AcceptUplink>,
    },
    /// Propose this join-request to the Raft log, and pass the reply to `handle_join_reply`.
    Join {
        /// Identifies the proposal.
        request: RequestId,
        /// The command to submit to the Raft log. It asks the cluster to activate the device.
        join: Box<AcceptJoin>,
    },
    /// Send this to the join server of its JoinEUI, and pass the outcome to `handle_join_answer`.
    AskJoinServer {
        /// Identifies the call.
        request: RequestId,
        /// The message.
        question: Box<backend_interfaces::JoinReq>,
    },
    /// Ask the cluster to choose a downlink's contents (MAC requests and a queued payload). Pass
    /// the reply to `handle_plan_reply`.
    Plan {
        /// Identifies the proposal.
        request: RequestId,
        /// The `PlanDownlink` command to submit to the Raft log.
        plan: PlanDownlink,
    },
    /// The caller must commit the result of a downlink transmission to the Raft log, and then call
    /// `handle_recorded`.
    Record {
        /// Identifies the proposal.
        request: RequestId,
        /// The outcome of a downlink.
        record: RecordTxAck,
    },
    /// Write the device's next unused downlink frame counter to disk. After the fsync, call
    /// `handle_f_cnt_persisted`. The MAC state machine holds back the downlink until the caller
    /// confirms this disk write.
    PersistFCnt(FCntWrite),
    /// Buffer this uncommitted uplink on disk. After the fsync, call `handle_buffered` to notify
    /// the MAC state machine that the uplink is on disk. If [`BufferWrite::replica`] is set, the
    /// caller must also send a backup copy of the frame to the node in that field.
    Buffer(BufferWrite),
    /// Write this local join to disk, and propose it when there is a quorum. After the fsync, call
    /// `handle_join_buffered`.
    BufferJoin(Box<AcceptJoin>),
    /// Write a local queue to disk.
    PersistQueue {
        /// Names the queue in [`crate::Mac::local_queues`].
        key: crate::QueueKey,
        /// If a frame waits for the write, pass this to `handle_f_cnt_persisted` after the fsync.
        token: Option<u64>,
    },
    /// Delete this buffered frame from disk, because the cluster has accepted or rejected it.
    Unbuffer {
        /// Identifies the frame.
        id: FrameId,
        /// Whether the cluster accepted the frame and so published it as an event. `Some` only if
        /// this node has previously announced the buffered frame to applications with a
        /// [`Self::AnnounceBuffered`] effect.
        outcome: Option<bool>,
    },
    /// Notify applications that this uplink has been buffered because the cluster cannot commit it
    /// yet. A later [`Self::Unbuffer`] effect reports whether the cluster accepted the uplink.
    AnnounceBuffered(Box<AcceptUplink>),
    /// Send this downlink to its gateway. If several nodes can reach the gateway, route the
    /// downlink through the node with the freshest connection.
    Send(Downlink),
    /// Like [`Self::Send`], for a gateway of a roaming partner.
    SendThroughPartner {
        /// The downlink.
        downlink: Downlink,
        /// Whether its first window is RX2.
        is_rx2: bool,
    },
    /// The outcome of [`super::Mac::send_for_partner`].
    SentForPartner {
        /// As it was given there.
        request: RequestId,
        /// The attempt that a gateway has accepted.
        outcome: Result<super::AttemptTrace, NotSent>,
    },
    /// Pass this payload to the device's codec, and its answer to [`super::Mac::handle_decoded`].
    Decode {
        /// Identifies the uplink.
        id: FrameId,
        /// Its FPort.
        f_port: u8,
        /// Its FRMPayload, decrypted.
        data: Bytes,
        /// When it arrived.
        received_at: WallTime,
    },
    /// Pass this account to [`super::Mac::handle_airtime_report`] on all other nodes.
    ShareAirtime(AirtimeReport),
    /// Write this account to disk, for [`super::Mac::restore_airtime`]. Nothing waits for it.
    PersistAirtime(AirtimeReport),
    /// Delete an account from disk, if it is there.
    DeleteAirtime {
        /// The gateway.
        gateway: GatewayEui,
        /// The sub-band.
        sub_band: DutyCycle,
    },
    /// Forward this reception to the remote node that is responsible for the device.
    ForwardUplink {
        /// The node that is responsible for the device and will process the frame.
        to: NodeId,
        /// The frame and its radio metadata, as one gateway reported them.
        uplink: Box<Uplink>,
    },
    /// Show the outcome of processing a frame in `tern watch`, and count the outcome in the
    /// metrics.
    Report(FrameReport),
    /// Count a downlink that a gateway has sent, of any class.
    Transmitted {
        /// Its device.
        dev_eui: DevEui,
        /// Its time on the air.
        airtime: Duration,
    },
    /// Keep the record of a frame that is done, for operators who look at it later.
    Trace(Box<FrameTrace>),
    /// Record in the metrics how long it took to accept or answer a frame.
    Reached {
        /// The processing step that the frame has reached.
        step: Milestone,
        /// Time elapsed from the frame's arrival until the processing step given in `step`. A frame
        /// can arrive several times, once from each gateway that heard it. See the variants of
        /// [`Milestone`] for which gateway's copy of the frame starts the clock.
        after: Duration,
    },
    /// Publish a `log` event to this node's own MQTT clients, without storing it in the replicated
    /// event log. The MAC state machine limits how often it emits these `log` events.
    Log(LogEvent),
}

/// A milestone in the processing of a frame, used for latency metrics.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Milestone {
    /// This node has applied the Raft log entry that accepts the frame. The latency is measured
    /// from the moment when the first gateway's report of the frame arrived.
    Accepted,
    /// This node has made its first attempt to send the response through a gateway. Several
    /// gateways can deliver the same uplink, and the node chooses one of them for the response. The
    /// latency is measured from the moment when the uplink arrived from the chosen gateway.
    Responded,
}

/// The two downlink counters of a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CounterKind {
    /// NFCntDown, which is the only downlink counter up to LoRaWAN 1.0.4.
    Network,
    /// AFCntDown, the second downlink counter of LoRaWAN 1.1.
    Application,
}

/// Records how much of a reserved range of downlink frame counters has been used. Within the
/// reserved range, every frame counter below `next_unused` has been used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FCntWrite {
    /// The device for which the frame counters are reserved.
    pub dev_eui: DevEui,
    /// Identifies the device session for which the frame counters are reserved.
    pub session_epoch: SessionEpoch,
    /// Which of the session's two downlink counters this record applies to.
    pub counter: CounterKind,
    /// Identifies the reserved range of frame counters. Each new range has a higher `owner_epoch`
    /// than the device's previous range.
    pub owner_epoch: u32,
    /// The first unused frame counter in the reserved range.
    pub next_unused: u32,
    /// Identifies this disk write when the caller reports its completion.
    pub token: u64,
}

/// An uplink that a node must buffer on disk until the cluster has accepted or rejected it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BufferWrite {
    /// Identifies the frame.
    pub id: FrameId,
    /// The encoded [`AcceptUplink`].
    pub frame: Bytes,
    /// The node with primary responsibility for submitting the buffered frame to the Raft log.
    pub primary: NodeId,
    /// A second node that must also store the frame, as a backup. This field is `None` if a second
    /// copy is not required, or if no other node is reachable.
    pub replica: Option<NodeId>,
    /// Identifies this disk write when the caller reports its completion.
    pub token: u64,
}

/// A diagnostic message for a device's application. The node publishes the message as a `log`
/// event, but does not replicate it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogEvent {
    /// The device that the event is about. The event is delivered to that device's application.
    pub dev_eui: DevEui,
    /// Severity of the `log` event.
    pub level: LogLevel,
    /// The code of the `log` event.
    pub code: LogCode,
    /// Human-readable description of the event.
    pub description: String,
    /// The accepted uplink that the event is about.
    pub frame: Option<FrameId>,
    /// Details under the names that ChirpStack gives them.
    pub context: Vec<(&'static str, String)>,
}

/// Severity of a `log` event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LogLevel {
    /// The event reports no problem.
    Info,
    /// The event reports something that an operator should check.
    Warning,
    /// The event reports that data was lost, for example because a downlink could not be sent.
    Error,
}

/// A report about the processing of a frame. The reports feed `tern watch` and the metrics.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FrameReport {
    /// Wall-clock time of the reported event.
    pub at: WallTime,
    /// The device that sent the frame or should receive it.
    pub dev_eui: DevEui,
    /// The gateway that was involved, if there is one.
    pub gateway: Option<GatewayEui>,
    /// Describes what happened to the frame.
    pub outcome: FrameOutcome,
}

/// An outcome of processing a frame, as reported to operators and in the metrics.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FrameOutcome {
    /// The cluster accepted an uplink.
    #[error(
        "uplink {f_cnt}{}, heard by {gateways} gateway{}{}",
        payload_text(*f_port, data), if *gateways == 1 { "" } else { "s" }, reset_text(*reset)
    )]
    Accepted {
        /// Frame counter of the uplink.
        f_cnt: u32,
        /// Port of the application payload; `None` without a payload.
        f_port: Option<u8>,
        /// The application payload, as the uplink event contains it.
        data: Bytes,
        /// Number of gateways that heard the frame before its deduplication window ended.
        gateways: usize,
        /// Whether the device has reset its frame counter.
        reset: bool,
    },
    /// The cluster is currently unable to commit an uplink. This node buffers the uplink on disk
    /// until the cluster can commit it.
    #[error("uplink {f_cnt}{}, buffered until it is committed", payload_text(*f_port, data))]
    Buffered {
        /// Frame counter of the uplink.
        f_cnt: u32,
        /// Port of the application payload; `None` without a payload.
        f_port: Option<u8>,
        /// The application payload, as the uplink event contains it.
        data: Bytes,
    },
    /// The cluster accepted an uplink that this node had been buffering.
    #[error("uplink {f_cnt}{}, committed late", payload_text(*f_port, data))]
    Late {
        /// Frame counter of the uplink.
        f_cnt: u32,
        /// Port of the application payload; `None` without a payload.
        f_port: Option<u8>,
        /// The application payload, as the uplink event contains it.
        data: Bytes,
    },
    /// The cluster, or a node without a quorum, accepted a device's join-request.
    #[error("joined as {dev_addr}")]
    Joined {
        /// The address assigned to the activated device.
        dev_addr: DevAddr,
    },
    /// The frame was rejected, either by the replicated state machine or by this node before it
    /// proposed the frame.
    #[error("{0}")]
    Refused(#[from] UplinkError),
    /// The device retransmitted its latest uplink. The retransmission arrived more than a second
    /// after the first transmission was accepted.
    #[error("uplink {f_cnt} repeated{}", response_text(*responded))]
    Repeated {
        /// Frame counter of the repeated uplink.
        f_cnt: u32,
        /// Whether the node responds to the retransmission.
        responded: bool,
    },
    /// A gateway reported a frame on a foreign frequency. The frame is processed all the same.
    #[error("{0}")]
    WrongPlan(WrongPlan),
    /// A gateway has accepted a downlink.
    #[error("downlink sent in {}", window_text(*window))]
    Sent {
        /// The receive window: 1 for RX1, 2 for RX2, 0 for a ping slot.
        window: u8,
        /// Frame counter of the downlink; `None` for a join-accept.
        f_cnt_down: Option<u32>,
    },
    /// A gateway rejected a downlink or did not respond to the transmit request.
    #[error("gateway {}", refusal_text(*status))]
    GatewayRefused {
        /// The receive window: 1 for RX1, 2 for RX2, 0 for a ping slot.
        window: u8,
        /// The error that the gateway reported; `None` if the gateway did not respond.
        status: Option<TxStatus>,
    },
    /// The node could not send a downlink in response to a device's uplink.
    #[error("no downlink: {0}")]
    NotSent(#[from] NotSent),
    /// A queue item or MAC requests wait for a later downlink.
    #[error("a downlink waits: {0}")]
    Deferred(NotSent),
    /// The cluster chose a queue item for a downlink that no gateway has taken.
    #[error("no gateway has taken a queued downlink")]
    ItemUnsent,
    /// The node abandoned a frame because its proposal to the Raft log timed out.
    #[error("not committed in time: frame given up")]
    GivenUp,
}

/// The reasons why a node could not send a downlink in response to an uplink.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotSent {
    /// The node cannot reach any of the gateways that received the uplink.
    #[error("no gateway path: {}", pull_text(*pull_age_s))]
    NoGatewayPath {
        /// Seconds since the gateway with the best signal last sent a PULL_DATA. `None` if no
        /// PULL_DATA has been received from that gateway.
        pull_age_s: Option<u64>,
    },
    /// None of the gateways that received the uplink reported a concentrator timestamp (`tmst`).
    /// The node needs a concentrator timestamp to tell a gateway when to transmit.
    #[error("the gateway does not report its counter (tmst)")]
    NoCounter,
    /// Both receive windows of the device have passed.
    #[error("too late for both windows")]
    TooLate,
    /// The node has tried all gateways and receive windows without success.
    #[error("no gateway accepted it")]
    Refused,
    /// In both receive windows, every gateway is already scheduled to transmit.
    #[error("every gateway sends another frame at that time")]
    Busy,
    /// The frame would take every gateway beyond the share of its duty cycle that it may use.
    #[error("its gateways have used up their duty cycle")]
    DutyCycle,
    /// The regional parameters define no valid receive window for this uplink.
    #[error("the region has no window for this uplink")]
    NoWindow,
    /// All gateways reported the uplink outside the band of the device's region.
    #[error("its gateways work outside the band of the device's region")]
    OutOfBand,
    /// See [`super::GatewayAccess::UplinksOnly`].
    #[error("its gateways are private to another tenant, or have a plan of another region")]
    Barred,
    /// The device is in class B or C, and no gateway of this network has heard its last uplink.
    #[error(
        "the device is behind the Gateway Mesh, a relay or a roaming partner, which pass only \
         answers to uplinks"
    )]
    BehindMesh,
    /// The downlink is too long for both receive windows.
    #[error("it is too long for both windows")]
    TooLarge,
    /// The session's downlink frame counter is exhausted.
    #[error("the downlink frame counter is used up: the device must join again")]
    FCntExhausted,
    /// Other downlinks have used this node's range while the cluster was planning this one.
    #[error("other downlinks to the device have used the reserved frame counters meanwhile")]
    FCntsTaken,
    /// This node cannot build a downlink, because it has no downlink frame counter to use. The
    /// device's downlink frame counters are reserved for another node. The cluster cannot reserve
    /// any counters for this node right now.
    #[error("without a quorum, only the node that owns the device's frame counters can answer")]
    NoFCntRange,
    /// This node cannot decrypt the session's keys, or does not have the AppSKey.
    #[error("a key is missing")]
    NoKey,
}

impl NotSent {
    /// Returns why a node that has asked for a frame counter has none.
    pub(crate) const fn for_lack_of_f_cnt(session: &crate::DeviceSession) -> Self {
        if session.n_f_cnt_down.next == u32::MAX || session.a_f_cnt_down.next == u32::MAX {
            Self::FCntExhausted
        } else {
            Self::FCntsTaken
        }
    }
}

impl FrameOutcome {
    /// The value of the metric label `reason` for this result.
    #[must_use]
    pub const fn reason(&self) -> &'static str {
        match self {
            Self::Accepted { .. } => "accepted",
            Self::Buffered { .. } => "kept",
            Self::Late { .. } => "accepted_late",
            Self::Joined { .. } => "joined",
            Self::Refused(error) => error.reason(),
            Self::Repeated { .. } => "repeated",
            Self::WrongPlan(_) => "wrong_plan",
            Self::Sent { .. } => "sent",
            Self::GatewayRefused { status: Some(_), .. } => "gateway_refused",
            Self::GatewayRefused { status: None, .. } => "gateway_silent",
            Self::NotSent(NotSent::NoGatewayPath { .. }) => "no_gateway_path",
            Self::NotSent(NotSent::NoCounter) => "no_counter",
            Self::NotSent(NotSent::TooLate) => "too_late",
            Self::NotSent(NotSent::Refused) => "refused",
            Self::NotSent(NotSent::Busy) => "busy",
            Self::NotSent(NotSent::DutyCycle) => "duty_cycle",
            Self::NotSent(NotSent::NoWindow) => "no_window",
            Self::NotSent(NotSent::OutOfBand) => "out_of_band",
            Self::NotSent(NotSent::Barred) => "gateway_barred",
            Self::NotSent(NotSent::BehindMesh) => "behind_mesh",
            Self::NotSent(NotSent::TooLarge) => "too_large",
            Self::NotSent(NotSent::FCntExhausted | NotSent::FCntsTaken) => "no_number",
            Self::NotSent(NotSent::NoFCntRange) => "not_granted",
            Self::NotSent(NotSent::NoKey) => "no_key",
            Self::Deferred(_) => "deferred",
            Self::ItemUnsent => "item_unsent",
            Self::GivenUp => "given_up",
        }
    }
}

/// Maximum number of payload bytes in one line of `tern watch`.
const PAYLOAD_SHOWN_MAX: usize = 48;

fn payload_text(f_port: Option<u8>, data: &[u8]) -> String {
    let Some(f_port) = f_port else { return " without payload".into() };
    let shown = hex::encode(&data[..data.len().min(PAYLOAD_SHOWN_MAX)]);
    let more = if data.len() > PAYLOAD_SHOWN_MAX { ".." } else { "" };
    format!(" on port {f_port}: {shown}{more}")
}

fn window_text(window: u8) -> String {
    if window == 0 { "a ping slot".into() } else { format!("RX{window}") }
}

const fn reset_text(reset: bool) -> &'static str {
    if reset { ", frame counter reset" } else { "" }
}

const fn response_text(responded: bool) -> &'static str {
    if responded { ", answered again" } else { "" }
}

fn pull_text(pull_age_s: Option<u64>) -> String {
    pull_age_s.map_or("no PULL_DATA".into(), |secs| format!("no PULL_DATA for {secs} s"))
}

fn refusal_text(status: Option<TxStatus>) -> String {
    let Some(status) = status else { return "did not answer: no TX_ACK".into() };
    let id = match status {
        TxStatus::Ok => "took it",
        TxStatus::TooLate => "refused: TOO_LATE",
        TxStatus::TooEarly => "refused: TOO_EARLY",
        TxStatus::CollisionPacket => "refused: COLLISION_PACKET",
        TxStatus::CollisionBeacon => "refused: COLLISION_BEACON",
        TxStatus::TxFreq => "refused: TX_FREQ",
        TxStatus::TxPower => "refused: TX_POWER",
        TxStatus::GpsUnlocked => "refused: GPS_UNLOCKED",
        TxStatus::QueueFull => "refused: QUEUE_FULL",
        TxStatus::InternalError => "refused: INTERNAL_ERROR",
        TxStatus::DutyCycleOverflow => "refused: DUTY_CYCLE_OVERFLOW",
    };
    id.into()
}
