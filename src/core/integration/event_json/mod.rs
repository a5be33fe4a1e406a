//! Serializes events to JSON for applications. The format follows protobuf's JSON mapping, so that
//! integrations written for ChirpStack can read it.
//!
//! Field names are in camelCase. Bytes are encoded in base64, 64-bit integers as strings, and enum
//! values by name. Times use RFC 3339, and durations look like `"1.5s"`. As in ChirpStack, an
//! event's top-level fields are written even if they have their default value (`fCnt` 0, `adr`
//! false, level INFO). Source: `emit_fields` for package `integration` in `api/rust/build.rs` of
//! repository chirpstack/chirpstack. Inside `rxInfo` and `txInfo`, fields that have their default
//! value are omitted. However, `rssi` and `snr` are written whenever the gateway has reported them,
//! even if they are 0.

use core::iter;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clock::WallTime;
use lorawan::{CodeRate, LrFhssCodeRate, Modulation};
use mac::{JoinServerContext, Reception};
use serde::Serialize;
use store::model::{Location, Tags};
use store::{DeviceInfo, Event, EventRecord, LogCode, LogLevel, Relayed, TxAckEvent, UpEvent};

/// Returns an event's kind, such as `up` or `join`, which is also the last level of the event's
/// MQTT topic.
pub const fn kind(event: &Event) -> &'static str {
    match event {
        Event::Up(_) => "up",
        Event::Join { .. } => "join",
        Event::Status { .. } => "status",
        Event::Ack { .. } => "ack",
        Event::TxAck(_) => "txack",
        Event::Log { .. } => "log",
    }
}

/// Returns the MQTT topic of an event.
pub fn topic(record: &EventRecord) -> String {
    let DeviceInfo { application_id, dev_eui, .. } = &*record.device;
    format!("application/{application_id}/device/{dev_eui}/event/{}", kind(&record.event))
}

/// Returns the topic and the payload of the MQTT message for an event.
pub fn topic_and_json(record: &EventRecord) -> (String, Vec<u8>) {
    // Room for an uplink with one reception, so that the vector need not grow.
    let mut json = Vec::with_capacity(1_024);
    serde_json::to_writer(&mut json, &EventJson::of(record))
        .expect("text keys and finite numbers always have a JSON");
    (topic(record), json)
}

/// Converts an event to a `serde_json::Value`.
pub fn body(record: &EventRecord) -> serde_json::Value {
    serde_json::to_value(EventJson::of(record))
        .expect("text keys and finite numbers always have a JSON")
}

/// Returns whether an event has a field that ChirpStack's events lack.
pub fn has_own_fields(record: &EventRecord) -> bool {
    matches!(&record.event, Event::Up(up) if up.late)
}

/// Leaves out what ChirpStack's events lack, for programs that refuse an unknown field.
pub fn remove_own_fields(record: &mut EventRecord) {
    if let Event::Up(up) = &mut record.event {
        up.late = false;
    }
}

/// Converts the battery level in a DevStatusAns to percent.
///
/// * `battery`: battery level in the range 1..=254. The values 0 (external power) and 255 (unknown)
///   have no percentage.
/// * Source: LoRaWAN 1.0.3 §5.5.
pub fn battery_percent(battery: u8) -> f32 {
    f32::from(battery) / 254.0 * 100.0
}

/// Builds a `log` event for a frame that this node has rejected without consulting the cluster.
/// Only this node's MQTT clients receive the event.
///
/// * Returns the MQTT topic and the payload of the event.
pub fn log_event(
    time: WallTime,
    device: &DeviceInfo,
    level: LogLevel,
    code: LogCode,
    description: &str,
    context: &Tags,
) -> (String, Vec<u8>) {
    let message = EventJson {
        time: Some(time),
        device_info: Some(DeviceInfoJson::of(device)),
        level: Some(level_name(level)),
        code: Some(code_name(code)),
        description: Some(description.to_owned()),
        context: Some(context.clone()),
        ..EventJson::default()
    };
    let topic =
        format!("application/{}/device/{}/event/log", device.application_id, device.dev_eui);
    let json = serde_json::to_vec(&message);
    (topic, json.expect("text keys and finite numbers always have a JSON"))
}

/// Returns whether a value is the default of its type. Protobuf's JSON mapping leaves out default
/// values.
fn unset<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// The JSON representation of an event. This one struct contains the fields for every kind of
/// event. Each kind of event uses only some of these fields. The fields are in the same order as in
/// the protobuf messages.
#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct EventJson {
    #[serde(skip_serializing_if = "unset")]
    deduplication_id: String,
    #[serde(skip_serializing_if = "unset")]
    downlink_id: Option<u32>,
    #[serde(skip_serializing_if = "unset")]
    time: Option<WallTime>,
    #[serde(skip_serializing_if = "Option::is_none")]
    device_info: Option<DeviceInfoJson>,
    #[serde(skip_serializing_if = "unset")]
    dev_addr: String,
    #[serde(skip_serializing_if = "unset")]
    adr: Option<bool>,
    #[serde(skip_serializing_if = "unset")]
    dr: Option<u8>,
    #[serde(skip_serializing_if = "unset")]
    f_cnt: Option<u32>,
    #[serde(skip_serializing_if = "unset")]
    f_port: Option<u8>,
    #[serde(skip_serializing_if = "unset")]
    confirmed: Option<bool>,
    /// Whether the uplink has waited in a gateway's backlog or in a node's buffer.
    /// ChirpStack's events do not have this field.
    #[serde(skip_serializing_if = "unset")]
    late: bool,
    #[serde(skip_serializing_if = "unset")]
    data: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    object: Option<serde_json::Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    rx_info: Option<Vec<RxInfo>>,
    #[serde(skip_serializing_if = "unset")]
    queue_item_id: Option<String>,
    #[serde(skip_serializing_if = "unset")]
    acknowledged: Option<bool>,
    #[serde(skip_serializing_if = "unset")]
    f_cnt_down: Option<u32>,
    #[serde(skip_serializing_if = "unset")]
    gateway_id: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    tx_info: Option<TxInfo>,
    #[serde(skip_serializing_if = "unset")]
    margin: Option<i8>,
    #[serde(skip_serializing_if = "unset")]
    external_power_source: Option<bool>,
    #[serde(skip_serializing_if = "unset")]
    battery_level_unavailable: Option<bool>,
    #[serde(skip_serializing_if = "unset")]
    battery_level: Option<f64>,
    #[serde(skip_serializing_if = "unset")]
    level: Option<&'static str>,
    #[serde(skip_serializing_if = "unset")]
    code: Option<&'static str>,
    #[serde(skip_serializing_if = "unset")]
    description: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    context: Option<Tags>,
    #[serde(skip_serializing_if = "Option::is_none")]
    join_server_context: Option<JoinServerJson>,
    #[serde(skip_serializing_if = "Option::is_none")]
    relay_rx_info: Option<RelayRxJson>,
    #[serde(skip_serializing_if = "unset")]
    region_config_id: String,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct JoinServerJson {
    #[serde(skip_serializing_if = "unset")]
    session_key_id: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    app_s_key: Option<EnvelopeJson>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct EnvelopeJson {
    kek_label: String,
    aes_key: String,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct RelayRxJson {
    dev_eui: String,
    frequency: u32,
    #[serde(skip_serializing_if = "unset")]
    dr: u8,
    #[serde(skip_serializing_if = "unset")]
    snr: i8,
    rssi: i16,
    #[serde(skip_serializing_if = "unset")]
    wor_channel: u8,
}

impl RelayRxJson {
    fn of(Relayed { rx, frequency_hz, dr }: Relayed) -> Self {
        Self {
            dev_eui: rx.dev_eui.to_string(),
            frequency: frequency_hz,
            dr,
            snr: rx.snr_db,
            rssi: rx.rssi_dbm,
            wor_channel: rx.wor_channel,
        }
    }
}

impl JoinServerJson {
    fn of(context: &JoinServerContext) -> Self {
        let app_s_key = context.app_s_key.as_ref().map(|key| EnvelopeJson {
            kek_label: key.kek_label.clone(),
            aes_key: STANDARD.encode(&key.aes_key),
        });
        Self { session_key_id: hex::encode(&context.session_key_id), app_s_key }
    }
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct DeviceInfoJson {
    tenant_id: String,
    tenant_name: String,
    application_id: String,
    application_name: String,
    device_profile_id: String,
    device_profile_name: String,
    device_name: String,
    dev_eui: String,
    device_class_enabled: &'static str,
    tags: Tags,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct RxInfo {
    gateway_id: String,
    #[serde(skip_serializing_if = "unset")]
    uplink_id: u32,
    #[serde(skip_serializing_if = "unset")]
    gw_time: Option<WallTime>,
    ns_time: WallTime,
    #[serde(skip_serializing_if = "unset")]
    time_since_gps_epoch: Option<String>,
    #[serde(skip_serializing_if = "unset")]
    fine_time_since_gps_epoch: Option<String>,
    #[serde(skip_serializing_if = "unset")]
    rssi: Option<i16>,
    #[serde(skip_serializing_if = "unset")]
    snr: Option<f64>,
    #[serde(skip_serializing_if = "unset")]
    channel: u8,
    #[serde(skip_serializing_if = "unset")]
    rf_chain: u8,
    #[serde(skip_serializing_if = "unset")]
    board: u32,
    #[serde(skip_serializing_if = "unset")]
    antenna: u8,
    #[serde(skip_serializing_if = "Option::is_none")]
    location: Option<LocationJson>,
    context: String,
    #[serde(skip_serializing_if = "unset")]
    metadata: Tags,
    #[serde(skip_serializing_if = "unset")]
    crc_status: &'static str,
}

/// Location of a registered gateway, written as `{}` if no location was set.
#[derive(Serialize)]
struct LocationJson {
    #[serde(skip_serializing_if = "unset")]
    latitude: f64,
    #[serde(skip_serializing_if = "unset")]
    longitude: f64,
    #[serde(skip_serializing_if = "unset")]
    altitude: f64,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct TxInfo {
    frequency: u32,
    #[serde(skip_serializing_if = "unset")]
    power: i8,
    modulation: ModulationJson,
    #[serde(skip_serializing_if = "Option::is_none")]
    timing: Option<Timing>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
enum ModulationJson {
    #[serde(rename_all = "camelCase")]
    Lora {
        bandwidth: u32,
        spreading_factor: u8,
        code_rate: &'static str,
        #[serde(skip_serializing_if = "unset")]
        polarization_inversion: bool,
    },
    #[serde(rename_all = "camelCase")]
    Fsk {
        #[serde(skip_serializing_if = "unset")]
        frequency_deviation: u32,
        datarate: u32,
    },
    #[serde(rename_all = "camelCase")]
    LrFhss { operating_channel_width: u32, code_rate: &'static str },
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
enum Timing {
    Delay { delay: String },
    GpsEpoch { time_since_gps_epoch: String },
}

impl EventJson {
    fn of(record: &EventRecord) -> Self {
        let device = &record.device;
        let message = Self {
            deduplication_id: record.id.to_string(),
            time: Some(record.time),
            device_info: Some(DeviceInfoJson::of(device)),
            ..Self::default()
        };
        match &record.event {
            Event::Up(up) => message.up(up, &device.region),
            Event::Join { dev_addr, join_server, relayed } => Self {
                relay_rx_info: relayed.as_deref().copied().map(RelayRxJson::of),
                join_server_context: join_server.as_deref().map(JoinServerJson::of),
                dev_addr: dev_addr.to_string(),
                region_config_id: device.region.clone(),
                ..message
            },
            Event::Status { margin_db, battery } => Self {
                margin: Some(*margin_db),
                external_power_source: Some(*battery == 0),
                battery_level_unavailable: Some(*battery == 255),
                battery_level: Some(match battery {
                    0 | 255 => 0.0,
                    charge => battery_percent(*charge).into(),
                }),
                ..message
            },
            Event::Ack { queue_item_id, acknowledged, f_cnt_down } => Self {
                queue_item_id: Some(queue_item_id.to_string()),
                acknowledged: Some(*acknowledged),
                f_cnt_down: Some(*f_cnt_down),
                ..message
            },
            Event::TxAck(sent) => message.tx_ack(sent),
            Event::Log { level, code, description, context } => Self {
                deduplication_id: String::new(),
                level: Some(level_name(*level)),
                code: Some(code_name(*code)),
                description: Some(description.to_string()),
                context: Some(context.clone()),
                ..message
            },
        }
    }

    fn up(self, up: &UpEvent, region: &str) -> Self {
        let locations = up.locations.iter().flatten().copied().chain(iter::repeat(None));
        Self {
            dev_addr: up.dev_addr.to_string(),
            adr: Some(up.adr),
            dr: Some(up.dr),
            f_cnt: Some(up.f_cnt),
            f_port: Some(up.f_port.unwrap_or(0)),
            late: up.late,
            confirmed: Some(up.confirmed),
            data: Some(STANDARD.encode(&up.data)),
            object: up.object.as_deref().and_then(|json| serde_json::from_str(json).ok()),
            rx_info: Some(up.receptions.iter().zip(locations).map(RxInfo::of).collect()),
            tx_info: Some(TxInfo {
                frequency: up.frequency_hz,
                power: 0,
                modulation: ModulationJson::of(up.modulation, false),
                timing: None,
            }),
            relay_rx_info: Relayed::of(&up.receptions, up.frequency_hz, up.dr).map(RelayRxJson::of),
            join_server_context: up.join_server.as_deref().map(JoinServerJson::of),
            region_config_id: region.to_owned(),
            ..self
        }
    }

    fn tx_ack(self, sent: &TxAckEvent) -> Self {
        Self {
            deduplication_id: String::new(),
            downlink_id: Some(sent.downlink_id),
            queue_item_id: Some(sent.queue_item_id.map_or_else(String::new, |id| id.to_string())),
            f_cnt_down: Some(sent.f_cnt_down),
            gateway_id: sent.gateway.to_string(),
            tx_info: Some(TxInfo {
                frequency: sent.frequency_hz,
                power: sent.eirp_dbm,
                modulation: ModulationJson::of(sent.modulation, true),
                timing: Some(match sent.ping_slot {
                    Some(at) => {
                        Timing::GpsEpoch { time_since_gps_epoch: duration_text(at.as_micros()) }
                    }
                    None => Timing::Delay { delay: format!("{}s", sent.delay_s) },
                }),
            }),
            ..self
        }
    }
}

impl DeviceInfoJson {
    fn of(device: &DeviceInfo) -> Self {
        Self {
            tenant_id: device.tenant_id.to_string(),
            tenant_name: device.tenant_name.clone(),
            application_id: device.application_id.to_string(),
            application_name: device.application_name.clone(),
            device_profile_id: device.device_profile_id.to_string(),
            device_profile_name: device.device_profile_name.clone(),
            device_name: device.device_name.clone(),
            dev_eui: device.dev_eui.to_string(),
            device_class_enabled: if device.is_class_c == Some(true) {
                "CLASS_C"
            } else if device.is_class_b == Some(true) {
                "CLASS_B"
            } else {
                "CLASS_A"
            },
            tags: device.tags.clone(),
        }
    }
}

impl RxInfo {
    fn of((reception, location): (&Reception, Option<Location>)) -> Self {
        let extras = reception.extras.as_deref().cloned().unwrap_or_default();
        let fine_time = |nanos| format!("{}.{:09}s", nanos / 1_000_000_000, nanos % 1_000_000_000);
        Self {
            fine_time_since_gps_epoch: extras.fine_gps_nanos.map(fine_time),
            board: extras.board,
            metadata: extras.metadata,
            gateway_id: reception.gateway.to_string(),
            uplink_id: reception.uplink_id,
            gw_time: reception.gw_time,
            ns_time: reception.ns_time,
            time_since_gps_epoch: reception.gps_micros.map(duration_text),
            rssi: reception.known_rssi_dbm(),
            snr: reception.known_snr_ddb().map(|snr| f64::from(snr) / 10.0),
            channel: reception.channel,
            rf_chain: reception.rf_chain,
            antenna: reception.antenna,
            location: location.map(|Location { latitude, longitude, altitude }| LocationJson {
                latitude,
                longitude,
                altitude,
            }),
            context: STANDARD.encode(reception.tmst.to_be_bytes()),
            crc_status: if reception.crc_ok { "CRC_OK" } else { "" },
        }
    }
}

impl ModulationJson {
    fn of(modulation: Modulation, down: bool) -> Self {
        match modulation {
            Modulation::Lora { spreading_factor, bandwidth_hz, code_rate } => Self::Lora {
                bandwidth: bandwidth_hz,
                spreading_factor,
                code_rate: match code_rate {
                    CodeRate::Cr45 => "CR_4_5",
                    CodeRate::Cr46 => "CR_4_6",
                    CodeRate::Cr47 => "CR_4_7",
                    CodeRate::Cr48 => "CR_4_8",
                },
                polarization_inversion: down,
            },
            Modulation::Fsk { bitrate_bps, deviation_hz } => {
                Self::Fsk { frequency_deviation: deviation_hz, datarate: bitrate_bps }
            }
            Modulation::LrFhss { channel_width_hz, code_rate } => Self::LrFhss {
                operating_channel_width: channel_width_hz,
                code_rate: match code_rate {
                    LrFhssCodeRate::OneThird => "CR_2_6",
                    LrFhssCodeRate::TwoThirds => "CR_4_6",
                },
            },
        }
    }
}

/// Writes a duration as protobuf's JSON mapping does: seconds with 0, 3 or 6 decimal places,
/// followed by `s`.
fn duration_text(micros: u64) -> String {
    let (seconds, rest) = (micros / 1_000_000, micros % 1_000_000);
    match rest {
        0 => format!("{seconds}s"),
        rest if rest % 1_000 == 0 => format!("{seconds}.{:03}s", rest / 1_000),
        rest => format!("{seconds}.{rest:06}s"),
    }
}

const fn level_name(level: LogLevel) -> &'static str {
    match level {
        LogLevel::Info => "INFO",
        LogLevel::Warning => "WARNING",
        LogLevel::Error => "ERROR",
    }
}

const fn code_name(code: LogCode) -> &'static str {
    match code {
        LogCode::Unknown => "UNKNOWN",
        LogCode::DownlinkPayloadSize => "DOWNLINK_PAYLOAD_SIZE",
        LogCode::UplinkCodec => "UPLINK_CODEC",
        LogCode::DownlinkCodec => "DOWNLINK_CODEC",
        LogCode::Otaa => "OTAA",
        LogCode::UplinkFCntReset => "UPLINK_F_CNT_RESET",
        LogCode::UplinkMic => "UPLINK_MIC",
        LogCode::UplinkFCntRetransmission => "UPLINK_F_CNT_RETRANSMISSION",
        LogCode::DownlinkGateway => "DOWNLINK_GATEWAY",
        LogCode::RelayNewEndDevice => "RELAY_NEW_END_DEVICE",
        LogCode::FCntDown => "F_CNT_DOWN",
        LogCode::Expired => "EXPIRED",
    }
}

#[cfg(test)]
mod tests;
