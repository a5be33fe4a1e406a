//! The gateway's side: what the MQTT Forwarder makes of the packets of a UDP forwarder.

use clock::GpsTime;
use lorawan::{GatewayEui, TxStatus};

use super::messages::{
    ConnState, DownlinkFrame, DownlinkFrameItem, DownlinkTxAck, DownlinkTxAckItem, GatewayStats,
    Time, Timing, UplinkFrame, UplinkRxInfo, UplinkTxInfo,
};
use super::{Encoding, decode, radio};
use crate::semtech::{Rxpk, Stat, TxTiming, Txpk};

const CRC_OK: i32 = 2;

/// Writes the message on `event/up`.
pub fn encode_uplink(gateway: GatewayEui, rxpk: &Rxpk, encoding: Encoding) -> Vec<u8> {
    let modulation = Some(radio::message(rxpk.modulation, false));
    encoding.encode(&UplinkFrame {
        phy_payload: rxpk.phy_payload.to_vec(),
        tx_info: Some(UplinkTxInfo { frequency: rxpk.frequency_hz, modulation }),
        rx_info: Some(UplinkRxInfo {
            gateway_id: gateway.to_string(),
            time_since_gps_epoch: rxpk.gps_time.map(|time| Time::of_micros(time.as_micros())),
            rssi: rxpk.rssi_dbm.unwrap_or_default().into(),
            snr: f32::from(rxpk.snr_ddb.unwrap_or_default()) / 10.0,
            channel: rxpk.channel.into(),
            rf_chain: rxpk.rf_chain.into(),
            context: rxpk.tmst.map(|tmst| tmst.to_be_bytes().to_vec()).unwrap_or_default(),
            crc_status: CRC_OK,
            ..UplinkRxInfo::default()
        }),
    })
}

/// Writes the message on `event/stats`.
pub fn encode_stats(gateway: GatewayEui, stat: &Stat, encoding: Encoding) -> Vec<u8> {
    encoding.encode(&GatewayStats {
        gateway_id: gateway.to_string(),
        rx_packets_received: stat.rx_received.unwrap_or_default(),
        rx_packets_received_ok: stat.rx_ok.unwrap_or_default(),
        tx_packets_received: stat.downlinks_received.unwrap_or_default(),
        tx_packets_emitted: stat.tx_sent.unwrap_or_default(),
        ..GatewayStats::default()
    })
}

/// Writes the message on `state/conn`.
pub fn encode_state(gateway: GatewayEui, is_online: bool, encoding: Encoding) -> Vec<u8> {
    encoding.encode(&ConnState { state: is_online.into(), gateway_id: gateway.to_string() })
}

/// Writes the message on `event/ack`. An item that was not tried has no status.
pub fn encode_ack(
    gateway: GatewayEui,
    downlink_id: u32,
    statuses: &[Option<TxStatus>],
    encoding: Encoding,
) -> Vec<u8> {
    let item =
        |status: &Option<_>| DownlinkTxAckItem { status: status.map_or(0, radio::status_number) };
    let items = statuses.iter().map(item).collect();
    encoding.encode(&DownlinkTxAck { downlink_id, items, gateway_id: gateway.to_string() })
}

/// Reads the message on `command/down`: its id and its items. `None` if the forwarder drops it.
pub fn parse_downlink(
    gateway: GatewayEui,
    payload: &[u8],
    encoding: Encoding,
) -> Option<(u32, Vec<Txpk>)> {
    let frame: DownlinkFrame =
        decode(payload).ok().filter(|_| Encoding::of(payload) == encoding)?;
    let items = frame.items.into_iter().map(txpk).collect::<Option<_>>()?;
    (frame.gateway_id == gateway.to_string()).then_some((frame.downlink_id, items))
}

fn txpk(item: DownlinkFrameItem) -> Option<Txpk> {
    let info = item.tx_info?;
    let timing = match info.timing? {
        Timing { delay: Some(delay), .. } => {
            let tmst = u32::from_be_bytes(info.context.try_into().ok()?);
            TxTiming::Counter(tmst.wrapping_add(u32::try_from(delay.delay?.micros()?).ok()?))
        }
        Timing { gps_epoch: Some(epoch), .. } => {
            TxTiming::Gps(GpsTime::from_micros(epoch.time_since_gps_epoch?.micros()?))
        }
        Timing { .. } => TxTiming::Immediately,
    };
    let modulation = info.modulation?;
    Some(Txpk {
        timing,
        frequency_hz: info.frequency,
        rf_chain: 0,
        antenna: 0,
        board: None,
        power_dbm: i8::try_from(info.power).ok()?,
        modulation: radio::modulation(&modulation)?,
        inverted_polarity: modulation.lora.is_none_or(|lora| lora.polarization_inversion),
        no_crc: true,
        phy_payload: item.phy_payload.into(),
    })
}
