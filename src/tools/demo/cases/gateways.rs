//! The gateways of a test case, which send given frames and record the node's downlinks.

use std::time::Duration;

use gateway::semtech::{
    Downstream, Header, PushData, Rxpk, TxReply, Txpk, Version, encode_pull_data, parse_downstream,
};
use lorawan::{CodeRate, CrcStatus, GatewayEui, Modulation, TxStatus};
use tokio::net::UdpSocket;
use tokio::time::timeout;

use super::super::embedded::DemoNode;
use super::file::{Case, RxInfo, TxInfo, text};

/// How long to wait for the server to acknowledge a datagram.
const ACK_TIMEOUT: Duration = Duration::from_secs(5);

/// The simulated gateways of a test case. Each gateway has one socket for uplinks and one for
/// downlinks.
pub(super) struct Gateways {
    gateways: Vec<(String, GatewayEui, UdpSocket, UdpSocket)>,
}

impl Gateways {
    pub(super) async fn open(node: &DemoNode, case: &Case) -> Result<Self, String> {
        let mut gateways = Vec::new();
        for gateway in &case.provision.gateways {
            let id: GatewayEui = gateway.gateway_id.parse().map_err(text)?;
            let mut sockets = Vec::new();
            for _ in 0..2 {
                let socket = UdpSocket::bind(("127.0.0.1", 0)).await.map_err(text)?;
                socket.connect(node.udp()).await.map_err(text)?;
                sockets.push(socket);
            }
            let (Some(down), Some(up)) = (sockets.pop(), sockets.pop()) else {
                return Err("no sockets".into());
            };
            down.send(&encode_pull_data(head(1, id))).await.map_err(text)?;
            acknowledged(&down, &Downstream::PullAck { token: 1 }).await?;
            gateways.push((gateway.gateway_id.clone(), id, up, down));
        }
        Ok(Self { gateways })
    }

    pub(super) async fn push(
        &self,
        frame: &[u8],
        (frequency_hz, modulation): (u32, Modulation),
        tmst: Option<u32>,
        receptions: &[RxInfo],
    ) -> Result<(), String> {
        for rx in receptions {
            let known = self.gateways.iter().find(|(name, ..)| *name == rx.gateway_id);
            let (_, id, up, _) = known.ok_or_else(|| format!("no gateway {}", rx.gateway_id))?;
            let rxpk = Rxpk {
                phy_payload: bytes::Bytes::copy_from_slice(frame),
                gateway_time: None,
                gps_time: None,
                frequency_hz,
                modulation,
                rssi_dbm: Some(rx.rssi),
                #[allow(clippy::cast_possible_truncation, reason = "tenths of a decibel")]
                snr_ddb: Some((rx.snr * 10.0).round() as i16),
                channel: 0,
                rf_chain: 0,
                antenna: 0,
                board: None,
                tmst,
                crc: CrcStatus::Ok,
                extras: None,
            };
            let push = PushData { rxpks: vec![rxpk], ..PushData::default() };
            up.send(&push.encode(head(2, *id))).await.map_err(text)?;
            acknowledged(up, &Downstream::PushAck { token: 2 }).await?;
        }
        Ok(())
    }

    /// Waits until any of the simulated gateways receives a PULL_RESP, and gives it the `reply`.
    pub(super) async fn downlink(&self, reply: Option<TxStatus>) -> Result<(String, Txpk), String> {
        let mut buffers = vec![[0; 4096]; self.gateways.len()];
        let waits = self.gateways.iter().zip(&mut buffers).map(|((name, id, _, down), buffer)| {
            Box::pin(async move {
                let length = down.recv(buffer).await.map_err(text)?;
                let downward = parse_downstream(&buffer[..length]).map_err(text)?;
                let Downstream::PullResp { token, txpk } = downward else {
                    return Err(format!("unexpected {downward:?}"));
                };
                if let Some(status) = reply {
                    let reply = TxReply { status, power_used_dbm: None };
                    down.send(&reply.encode(head(token, *id))).await.map_err(text)?;
                }
                Ok((name.clone(), txpk))
            })
        });
        futures_util::future::select_all(waits).await.0
    }
}

const fn head(token: u16, gateway: GatewayEui) -> Header {
    Header { version: Version::V2, token, gateway }
}

async fn acknowledged(socket: &UdpSocket, wanted: &Downstream) -> Result<(), String> {
    let mut buffer = [0; 4096];
    let length = timeout(ACK_TIMEOUT, socket.recv(&mut buffer)).await;
    let length = length.map_err(|_| "no answer over UDP".to_owned())?.map_err(text)?;
    let seen = parse_downstream(&buffer[..length]).map_err(text)?;
    if seen == *wanted { Ok(()) } else { Err(format!("{seen:?} instead of {wanted:?}")) }
}

/// Converts a test case's LoRa modulation parameters to the gateway protocol's `Modulation` type.
pub(super) fn modulation(tx: &TxInfo) -> Result<Modulation, String> {
    let code_rate = match (tx.modu.as_str(), tx.cr.as_str()) {
        ("LORA", "4/5") => CodeRate::Cr45,
        ("LORA", "4/6") => CodeRate::Cr46,
        ("LORA", "4/7") => CodeRate::Cr47,
        ("LORA", "4/8") => CodeRate::Cr48,
        (modulation, rate) => return Err(format!("modulation {modulation} {rate}")),
    };
    Ok(Modulation::Lora { spreading_factor: tx.sf, bandwidth_hz: tx.bw_hz, code_rate })
}
