//! The records of the event log, which say what happened to devices.
//!
//! An event record contains the names and tags that the device had when the event happened. A
//! record's identifier is deterministic rather than random, so two nodes that propose the same
//! event produce the same identifier. Event records are converted to JSON only when the server
//! sends them to a client.

use std::sync::Arc;

use bytes::Bytes;
use clock::WallTime;
use lorawan::{DevAddr, DevEui, GatewayEui, Modulation, RelayRx};
use mac::{JoinServerContext, Reception};
use minicbor::{Decode, Encode};

use crate::model::{Location, Tags};
use crate::{Id, Text};

/// How a relay has heard a frame of its end device.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Relayed {
    /// The relay, and the signal there.
    #[n(0)]
    pub rx: RelayRx,
    /// Frequency of the device's frame, in hertz.
    #[n(1)]
    pub frequency_hz: u32,
    /// Its data rate index.
    #[n(2)]
    pub dr: u8,
}

impl Relayed {
    /// Returns `None` if gateways have heard the frame directly.
    pub fn of(receptions: &[Reception], frequency_hz: u32, dr: u8) -> Option<Self> {
        Some(Self { rx: *receptions.first()?.relay()?, frequency_hz, dr })
    }
}

/// Names, tags and owners of the device when the event happened.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct DeviceInfo {
    /// Identifier of the tenant.
    #[n(0)]
    pub tenant_id: Id,
    /// Name of the tenant.
    #[n(1)]
    pub tenant_name: String,
    /// Identifier of the application.
    #[n(2)]
    pub application_id: Id,
    /// Name of the application.
    #[n(3)]
    pub application_name: String,
    /// Identifier of the device profile.
    #[n(4)]
    pub device_profile_id: Id,
    /// Name of the device profile.
    #[n(5)]
    pub device_profile_name: String,
    /// Name of the device.
    #[n(6)]
    pub device_name: String,
    /// DevEUI.
    #[n(7)]
    pub dev_eui: DevEui,
    /// Tags of the application, the profile and the device. A device's tag overrides a profile's
    /// tag with the same name, and a profile's tag overrides an application's tag.
    #[n(8)]
    pub tags: Tags,
    /// The region in the spelling that events use, for example `eu868`.
    #[n(9)]
    pub region: String,
    /// `Some(true)` if the device is served as class C.
    #[n(10)]
    pub is_class_c: Option<bool>,
    /// `Some(true)` if its last uplink had the ClassB bit.
    #[n(11)]
    pub is_class_b: Option<bool>,
}

/// One record of the event log.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct EventRecord {
    /// Position in the event log, counted from 1. The `after=` query parameter of
    /// `GET /api/v1/events` refers to this position.
    #[n(0)]
    pub sequence: u64,
    /// `deduplicationId`: all nodes compute the same identifier for the same event.
    #[n(1)]
    pub id: Id,
    /// When the event happened. For an uplink, this is the earliest time at which any node of the
    /// cluster received the frame.
    #[n(2)]
    pub time: WallTime,
    /// Describes the device as it was at the time of the event, including its name, tags, tenant
    /// and application. All event records produced by the same command share one in-memory copy of
    /// this device information.
    #[n(3)]
    #[cbor(with = "crate::cbor_arc")]
    pub device: Arc<DeviceInfo>,
    /// The kind of the event, with its data.
    #[n(4)]
    pub event: Event,
    /// `None` in `ack` and `txack` events, and in those from before 0.3.0.
    #[n(5)]
    pub history: Option<EventHistory>,
}

/// What the history needs beside an event, so that reading it again gives the same rows.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct EventHistory {
    /// The serial number of the device's registration.
    #[n(0)]
    pub serial: u32,
    /// How many frame counters were skipped before this uplink; -1 if it is one that was skipped.
    #[n(1)]
    pub lost: i32,
    /// The serial number of each reception's gateway; `None` if it is not registered.
    #[n(2)]
    pub gateways: Vec<Option<u32>>,
    /// The keys to graph first, if the device has more values than the history keeps.
    #[n(3)]
    pub graphed: Option<Vec<String>>,
    /// When the log has taken a late uplink.
    #[n(4)]
    pub logged_at: Option<WallTime>,
    /// The [`mac::Gap::since`] of the gap that had the counter of an overtaken uplink.
    #[n(5)]
    pub gap: Option<u64>,
}

impl EventRecord {
    /// Replaces the code of a `log` event by its words, which every release can read.
    pub fn spell_out(&mut self) {
        if let Event::Log { description, .. } = &mut self.event {
            description.spell_out();
        }
    }

    /// The MQTT topic on which the event is published to applications.
    pub fn topic(&self) -> String {
        let DeviceInfo { application_id, dev_eui, .. } = self.device.as_ref();
        format!("application/{application_id}/device/{dev_eui}/event/{}", self.event.kind())
    }
}

/// An event concerning a device. The event kinds and their fields match ChirpStack's events
/// (`api/proto/integration/integration.proto`).
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Event {
    /// `up`: the server has accepted an uplink.
    #[n(0)]
    Up(#[n(0)] Box<UpEvent>),
    /// `join`: the server has accepted a join-request.
    #[n(1)]
    Join {
        /// The DevAddr assigned to the device by the join.
        #[n(0)]
        dev_addr: DevAddr,
        /// Set if only the application can read the payloads of the new session.
        #[n(1)]
        join_server: Option<Box<JoinServerContext>>,
        /// Set if a relay has forwarded the join-request.
        #[n(2)]
        relayed: Option<Box<Relayed>>,
    },
    /// `status`: the device has reported its battery level and signal quality.
    #[n(2)]
    Status {
        /// Demodulation margin in dB.
        #[n(0)]
        margin_db: i8,
        /// Battery level: 0 means external power, 1..=254 is the charge level, and 255 means
        /// unknown.
        #[n(1)]
        battery: u8,
    },
    /// `ack`: whether the device has acknowledged a confirmed downlink.
    #[n(3)]
    Ack {
        /// The queue item that was sent.
        #[n(0)]
        queue_item_id: Id,
        /// Whether the device acknowledged the downlink.
        #[n(1)]
        acknowledged: bool,
        /// The downlink's frame counter.
        #[n(2)]
        f_cnt_down: u32,
    },
    /// `txack`: a gateway has sent a downlink.
    #[n(4)]
    TxAck(#[n(0)] TxAckEvent),
    /// `log`: a message about the device, with the level info, warning or error.
    #[n(5)]
    Log {
        /// How severe the event is.
        #[n(0)]
        level: LogLevel,
        /// ChirpStack's code for this log event.
        #[n(1)]
        code: LogCode,
        /// Description in English.
        #[n(2)]
        description: Text,
        /// Further details, as key-value pairs.
        #[n(3)]
        context: Tags,
    },
}

impl Event {
    /// The name of the event's kind, as in ChirpStack. This name is the last level of the event's
    /// MQTT topic.
    pub const fn kind(&self) -> &'static str {
        match self {
            Self::Up(_) => "up",
            Self::Join { .. } => "join",
            Self::Status { .. } => "status",
            Self::Ack { .. } => "ack",
            Self::TxAck(_) => "txack",
            Self::Log { .. } => "log",
        }
    }
}

/// An uplink as it is delivered to applications.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct UpEvent {
    /// DevAddr.
    #[n(0)]
    pub dev_addr: DevAddr,
    /// Whether the device has set the ADR bit.
    #[n(1)]
    pub adr: bool,
    /// Data rate.
    #[n(2)]
    pub dr: u8,
    /// The full 32-bit uplink frame counter.
    #[n(3)]
    pub f_cnt: u32,
    /// FPort; `None` if the frame had none.
    #[n(4)]
    pub f_port: Option<u8>,
    /// Whether the uplink is confirmed.
    #[n(5)]
    pub confirmed: bool,
    /// Payload.
    #[n(6)]
    #[cbor(with = "mac::cbor_bytes")]
    pub data: Bytes,
    /// The gateways that received the uplink, with signal data.
    #[n(7)]
    pub receptions: Vec<Reception>,
    /// Frequency in hertz.
    #[n(8)]
    pub frequency_hz: u32,
    /// Modulation of the uplink.
    #[n(9)]
    pub modulation: Modulation,
    /// Whether the uplink has waited in a gateway's backlog or in a node's buffer. The server
    /// sends no downlink when such a late uplink is finally committed.
    #[n(10)]
    pub late: bool,
    /// The location of each gateway when the uplink was accepted, in the same order as
    /// `receptions`. The location is `None` for an unregistered gateway. Events of 0.1.0 have none.
    #[n(11)]
    pub locations: Option<Vec<Option<Location>>>,
    /// What the payload codec has decoded: a JSON object.
    #[n(12)]
    pub object: Option<String>,
    /// Set if `data` is ciphertext.
    #[n(13)]
    pub join_server: Option<Box<JoinServerContext>>,
}

/// A downlink that a gateway reported as sent.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct TxAckEvent {
    /// Identifier of the transmission.
    #[n(0)]
    pub downlink_id: u32,
    /// The queue item that the downlink carried.
    #[n(1)]
    pub queue_item_id: Option<Id>,
    /// The downlink's frame counter.
    #[n(2)]
    pub f_cnt_down: u32,
    /// The gateway that sent the downlink.
    #[n(3)]
    pub gateway: GatewayEui,
    /// Frequency in hertz.
    #[n(4)]
    pub frequency_hz: u32,
    /// Transmit power in dBm.
    #[n(5)]
    pub eirp_dbm: i8,
    /// Modulation of the downlink.
    #[n(6)]
    pub modulation: Modulation,
    /// Seconds between the end of the uplink and the start of the downlink.
    #[n(7)]
    pub delay_s: u8,
    /// When the ping slot of a class B downlink opens.
    #[n(8)]
    pub ping_slot: Option<clock::GpsTime>,
}

/// How severe a `log` event is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum LogLevel {
    /// An event for information only.
    #[n(0)]
    Info,
    /// A possible problem that needs an operator's attention.
    #[n(1)]
    Warning,
    /// An operation that has failed.
    #[n(2)]
    Error,
}

/// Identifies the kind of problem that a `log` event reports. Tern uses only log codes that
/// ChirpStack also defines (`api/proto/integration/integration.proto`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum LogCode {
    /// ChirpStack's code `UNKNOWN`.
    #[n(0)]
    Unknown,
    /// ChirpStack's code `DOWNLINK_PAYLOAD_SIZE`.
    #[n(1)]
    DownlinkPayloadSize,
    /// ChirpStack's code `UPLINK_CODEC`.
    #[n(2)]
    UplinkCodec,
    /// ChirpStack's code `DOWNLINK_CODEC`.
    #[n(3)]
    DownlinkCodec,
    /// ChirpStack's code `OTAA`.
    #[n(4)]
    Otaa,
    /// ChirpStack's code `UPLINK_F_CNT_RESET`.
    #[n(5)]
    UplinkFCntReset,
    /// ChirpStack's code `UPLINK_MIC`.
    #[n(6)]
    UplinkMic,
    /// ChirpStack's code `UPLINK_F_CNT_RETRANSMISSION`.
    #[n(7)]
    UplinkFCntRetransmission,
    /// ChirpStack's code `DOWNLINK_GATEWAY`.
    #[n(8)]
    DownlinkGateway,
    /// ChirpStack's code `RELAY_NEW_END_DEVICE`.
    #[n(9)]
    RelayNewEndDevice,
    /// ChirpStack's code `F_CNT_DOWN`.
    #[n(10)]
    FCntDown,
    /// ChirpStack's code `EXPIRED`.
    #[n(11)]
    Expired,
}
