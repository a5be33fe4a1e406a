//! The messages of ChirpStack's MQTT Forwarder and Gateway Bridge, in protobuf and JSON.
//!
//! Sources: chirpstack/chirpstack-mqtt-forwarder 4.6, `src/mqtt.rs` and `src/backend/semtech_udp`;
//! chirpstack/chirpstack-gateway-bridge, `internal/integration/mqtt` and
//! `internal/backend/basicstation`. [`forwarder`] has the gateway's side, for simulated gateways.

pub mod forwarder;
mod json;
mod messages;
mod radio;
#[cfg(test)]
mod tests;

use std::net::SocketAddr;

use clock::{GpsTime, Instant, WallTime};
use lorawan::{
    CONTEXT_LEN_MAX, Downlink, DownlinkTiming, GatewayEui, Location, RelayId, RxExtras, TxStatus,
    Uplink,
};
use prost::Message;
use serde::Serialize;
use serde::de::DeserializeOwned;

use self::messages::{
    ConnState, Delay, DownlinkFrame, DownlinkFrameItem, DownlinkTxAck, DownlinkTxInfo,
    GatewayStats, GpsEpoch, Immediately, MeshEvent, Time, Timing, UplinkFrame,
};
use crate::semtech::power::TxPowers;
use crate::semtech::radio::rounded;
use crate::semtech::{PHY_PAYLOAD_LEN_MAX, Stat};
use crate::{Failure, GatewaySettings, MeshHeartbeat};

/// Longest message, in bytes. Statistics with all their tables have a few thousand.
const MESSAGE_BYTES_MAX: usize = 64 << 10;
/// The first byte of the context of an uplink. The board and the gateway's own context follow.
pub(crate) const CONTEXT_TAG: u8 = 0xFD;
const CONTEXT_HEAD_LEN: usize = 5;
/// Behind the bridge, the context of a station is `rctx` and `xtime`.
const STATION_CONTEXT_LEN: usize = 16;
/// A mesh packet makes at most eight hops.
const RELAY_PATH_LEN_MAX: usize = 7;

/// A message on `[PREFIX/]gateway/EUI/event/KIND` or `…/state/KIND`.
#[derive(Clone, Copy, Debug)]
pub struct Event<'a> {
    /// The client's connection.
    pub stream: u64,
    /// The client's address.
    pub from: SocketAddr,
    /// The gateway in the topic.
    pub gateway: GatewayEui,
    /// The last level of the topic.
    pub kind: &'a str,
    /// The topic of downlinks, under the same prefix.
    pub command_topic: &'a str,
    /// Whether the client has subscribed to that topic.
    pub is_subscribed: bool,
    /// The message.
    pub payload: &'a [u8],
}

/// The form of messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Encoding {
    /// Protocol Buffers.
    Protobuf,
    /// Their JSON mapping.
    Json,
}

impl Encoding {
    /// None of these messages begins with `{` in protobuf.
    pub(crate) fn of(payload: &[u8]) -> Self {
        if payload.starts_with(b"{") { Self::Json } else { Self::Protobuf }
    }

    fn encode(self, message: &(impl Message + Serialize)) -> Vec<u8> {
        match self {
            Self::Protobuf => message.encode_to_vec(),
            Self::Json => serde_json::to_vec(message).unwrap_or_default(),
        }
    }
}

fn decode<T: Message + Default + DeserializeOwned>(payload: &[u8]) -> Result<T, Failure> {
    if payload.len() > MESSAGE_BYTES_MAX {
        return Err(Failure::unreadable("it has more than 64 KiB"));
    }
    match Encoding::of(payload) {
        Encoding::Protobuf => T::decode(payload).map_err(Failure::unreadable),
        Encoding::Json => serde_json::from_slice(payload).map_err(Failure::unreadable),
    }
}

/// What a client says of a gateway.
#[derive(Debug)]
pub(crate) enum Upstream {
    Frame(Uplink),
    Stat(Stat),
    Heartbeat(MeshHeartbeat),
    Ack { downlink_id: u32, statuses: Vec<Option<TxStatus>> },
    Online,
    Offline,
    Other,
}

impl Upstream {
    pub(crate) fn parse(now: Instant, event: &Event<'_>) -> Result<Self, Failure> {
        let (named, upstream) = match event.kind {
            // An empty message clears a retained one.
            _ if event.payload.is_empty() => return Ok(Self::Other),
            "up" => {
                let is_old = || event.payload.windows(18).any(|it| it == b"loRaModulationInfo");
                let frame: UplinkFrame = decode(event.payload).map_err(|failure| {
                    if is_old() { Failure::unreadable("it is of version 3") } else { failure }
                })?;
                let named = frame.rx_info.as_ref().map(|info| info.gateway_id.clone());
                (named.unwrap_or_default(), Self::Frame(uplink(now, event.gateway, frame)?))
            }
            "stats" => {
                let stats: GatewayStats = decode(event.payload)?;
                (stats.gateway_id.clone(), Self::Stat(stat(&stats)))
            }
            "mesh" => {
                let mesh: MeshEvent = decode(event.payload)?;
                (mesh.gateway_id.clone(), heartbeat(&mesh)?.map_or(Self::Other, Self::Heartbeat))
            }
            "ack" => {
                let DownlinkTxAck { downlink_id, items, gateway_id } = decode(event.payload)?;
                let statuses = items.iter().map(|item| radio::status(item.status)).collect();
                (gateway_id, Self::Ack { downlink_id, statuses })
            }
            "conn" => {
                let ConnState { state, gateway_id } = decode(event.payload)?;
                (gateway_id, if state == 0 { Self::Offline } else { Self::Online })
            }
            _ => return Ok(Self::Other),
        };
        let is_other = !named.is_empty() && named.parse() != Ok(event.gateway);
        if is_other { Err(Failure::OtherGateway) } else { Ok(upstream) }
    }
}

fn wall_time(time: Option<Time>) -> Option<WallTime> {
    time?.micros().map(|micros| WallTime::from_unix_micros(micros.cast_signed()))
}

fn uplink(now: Instant, gateway: GatewayEui, frame: UplinkFrame) -> Result<Uplink, Failure> {
    let (Some(tx), Some(rx)) = (frame.tx_info, frame.rx_info) else {
        return Err(Failure::unreadable("`txInfo` or `rxInfo` is missing, as in version 3"));
    };
    if frame.phy_payload.is_empty() || frame.phy_payload.len() > PHY_PAYLOAD_LEN_MAX {
        return Err(Failure::unreadable(format!("a frame has {} bytes", frame.phy_payload.len())));
    }
    let modulation = tx.modulation.as_ref().and_then(radio::modulation);
    let own =
        if CONTEXT_HEAD_LEN + rx.context.len() <= CONTEXT_LEN_MAX { &rx.context[..] } else { &[] };
    let tmst = match own.len() {
        0 => None,
        4 | STATION_CONTEXT_LEN => own.last_chunk().map(|bytes| u32::from_be_bytes(*bytes)),
        // The node's own clock stands in for a counter that the context does not show.
        _ => Some(crate::station::upstream::tmst_of(now.as_micros().cast_signed())),
    };
    let snr_ddb = rounded(f64::from(rx.snr) * 10.0, -2_000.0, 2_000.0);
    let small = |number: u32| u8::try_from(number).unwrap_or_default();
    let extras = RxExtras {
        fine_gps_nanos: rx.fine_time_since_gps_epoch.and_then(Time::nanos),
        location: rx.location.as_ref().and_then(location),
        metadata: rx.metadata,
        board: rx.board,
        relay: None,
        partner: None,
    };
    Ok(Uplink {
        phy_payload: frame.phy_payload.into(),
        gateway,
        received_at: now,
        gateway_time: wall_time(rx.gw_time),
        gps_time: rx.time_since_gps_epoch.and_then(Time::micros).map(GpsTime::from_micros),
        is_stored: false,
        frequency_hz: tx.frequency,
        modulation: modulation.ok_or_else(|| Failure::unreadable("its modulation is not known"))?,
        rssi_dbm: i16::try_from(rx.rssi).ok(),
        snr_ddb: snr_ddb.and_then(|snr| i16::try_from(snr).ok()),
        channel: small(rx.channel),
        rf_chain: small(rx.rf_chain),
        antenna: small(rx.antenna),
        tmst,
        crc: radio::crc(rx.crc_status)?,
        context: [&[CONTEXT_TAG][..], &rx.board.to_be_bytes(), own].concat().into(),
        extras: extras.boxed(),
    })
}

/// Returns `None` for an event that has only proprietary items.
fn heartbeat(event: &MeshEvent) -> Result<Option<MeshHeartbeat>, Failure> {
    let Some(heartbeat) = event.events.iter().find_map(|item| item.heartbeat.as_ref()) else {
        return Ok(None);
    };
    if heartbeat.relay_path.len() > RELAY_PATH_LEN_MAX {
        return Err(Failure::unreadable("a heartbeat has made more than eight hops"));
    }
    let id = |text: &str| {
        text.parse::<RelayId>().map_err(|why| Failure::unreadable(format!("`relayId`: {why}")))
    };
    let path =
        heartbeat.relay_path.iter().map(|hop| id(&hop.relay_id)).collect::<Result<_, _>>()?;
    Ok(Some(MeshHeartbeat { relay_id: id(&event.relay_id)?, path }))
}

fn location(given: &messages::Location) -> Option<Location> {
    Location::reported(given.latitude, given.longitude, given.altitude)
}

fn stat(stats: &GatewayStats) -> Stat {
    let place = stats.location.as_ref().and_then(location);
    Stat {
        time: wall_time(stats.time),
        latitude_deg: place.map(|it| it.latitude),
        longitude_deg: place.map(|it| it.longitude),
        altitude_m: place.and_then(|it| i32::try_from(rounded(it.altitude, -1e5, 1e5)?).ok()),
        rx_received: Some(stats.rx_packets_received),
        rx_ok: Some(stats.rx_packets_received_ok),
        downlinks_received: Some(stats.tx_packets_received),
        tx_sent: Some(stats.tx_packets_emitted),
        metadata: stats.metadata.clone(),
        ..Stat::default()
    }
}

/// Returns whether a context is that of an uplink from an MQTT client.
pub(crate) fn is_own(context: &[u8]) -> bool {
    context.first() == Some(&CONTEXT_TAG)
}

pub(crate) const fn is_of_station(context: &[u8]) -> bool {
    context.len() == CONTEXT_HEAD_LEN + STATION_CONTEXT_LEN
}

/// Returns the power of each window at the antenna connector, avoiding those that were refused.
pub(crate) fn powers_dbm(
    downlink: &Downlink,
    settings: GatewaySettings,
    known: &TxPowers,
) -> Vec<i8> {
    let power = |one: &Downlink| {
        let wanted_dbm = one.eirp_dbm.saturating_sub(settings.antenna_gain_db);
        known.choose(settings.power_max_dbm.map_or(wanted_dbm, |max| wanted_dbm.min(max)))
    };
    [downlink].into_iter().chain(&downlink.second()).map(power).collect()
}

/// Returns `None` if the downlink answers an uplink that came another way.
pub(crate) fn encode_downlink(
    id: u16,
    downlink: &Downlink,
    powers_dbm: &[i8],
    encoding: Encoding,
) -> Option<Vec<u8>> {
    let item = |(one, &power_dbm): (&Downlink, &i8)| {
        let of_uplink =
            one.context.strip_prefix(&[CONTEXT_TAG]).and_then(<[u8]>::split_first_chunk);
        let (mut timing, none) = (Timing::default(), (&[0; 4], &[][..]));
        let (board, context) = match one.timing {
            DownlinkTiming::Immediately => {
                timing.immediately = Some(Immediately {});
                none
            }
            DownlinkTiming::Delay { delay, .. } => {
                let delay = Some(Time::of_micros(u64::try_from(delay.as_micros()).ok()?));
                timing.delay = Some(Delay { delay });
                of_uplink?
            }
            DownlinkTiming::Gps(at) => {
                let time_since_gps_epoch = Some(Time::of_micros(at.as_micros()));
                timing.gps_epoch = Some(GpsEpoch { time_since_gps_epoch });
                of_uplink.unwrap_or(none)
            }
        };
        let info = DownlinkTxInfo {
            frequency: one.frequency_hz,
            power: power_dbm.into(),
            modulation: Some(radio::message(one.modulation, true)),
            board: u32::from_be_bytes(*board),
            antenna: one.antenna.into(),
            timing: Some(timing),
            context: context.to_vec(),
        };
        Some(DownlinkFrameItem { phy_payload: one.phy_payload.to_vec(), tx_info: Some(info) })
    };
    let items = [downlink]
        .into_iter()
        .chain(&downlink.second())
        .zip(powers_dbm)
        .map(item)
        .collect::<Option<_>>()?;
    Some(encoding.encode(&DownlinkFrame {
        downlink_id: id.into(),
        items,
        gateway_id: downlink.gateway.to_string(),
    }))
}
