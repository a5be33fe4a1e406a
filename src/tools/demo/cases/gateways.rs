//! The gateways of a test case, which send given frames and record the node's downlinks.

use std::time::Duration;

use bytes::Bytes;
use gateway::semtech::{Downstream, Rxpk, Txpk};
use lorawan::{CodeRate, GatewayEui, Modulation, TxStatus};
use tokio::time::timeout;

use super::super::embedded::DemoNode;
use super::file::{Case, RxInfo, TxInfo, text};
use crate::gateway_socket::{AsyncGatewaySocket, reception};

/// How long to wait for the server to acknowledge a datagram.
const ACK_TIMEOUT: Duration = Duration::from_secs(5);

/// The simulated gateways of a test case. Each gateway has one socket for uplinks and one for
/// downlinks.
pub(super) struct Gateways {
    gateways: Vec<Gateway>,
}

struct Gateway {
    name: String,
    up: AsyncGatewaySocket,
    down: AsyncGatewaySocket,
}

impl Gateways {
    pub(super) async fn open(node: &DemoNode, case: &Case) -> Result<Self, String> {
        let mut gateways = Vec::new();
        for gateway in &case.provision.gateways {
            let id: GatewayEui = gateway.gateway_id.parse().map_err(text)?;
            let up = AsyncGatewaySocket::connect(id, node.udp()).map_err(text)?;
            let down = AsyncGatewaySocket::connect(id, node.udp()).map_err(text)?;
            down.pull(1).await.map_err(text)?;
            acknowledged(&down, &Downstream::PullAck { token: 1 }).await?;
            gateways.push(Gateway { name: gateway.gateway_id.clone(), up, down });
        }
        Ok(Self { gateways })
    }

    pub(super) async fn push(
        &self,
        frame: &[u8],
        frequency_hz: u32,
        modulation: Modulation,
        tmst: Option<u32>,
        receptions: &[RxInfo],
    ) -> Result<(), String> {
        for rx in receptions {
            let known = self.gateways.iter().find(|gateway| gateway.name == rx.gateway_id);
            let Gateway { up, .. } =
                known.ok_or_else(|| format!("no gateway {}", rx.gateway_id))?;
            let rxpk = Rxpk {
                rssi_dbm: Some(rx.rssi),
                #[allow(clippy::cast_possible_truncation, reason = "tenths of a decibel")]
                snr_ddb: Some((rx.snr * 10.0).round() as i16),
                tmst,
                ..reception(Bytes::copy_from_slice(frame), frequency_hz, modulation)
            };
            up.push(2, rxpk).await.map_err(text)?;
            acknowledged(up, &Downstream::PushAck { token: 2 }).await?;
        }
        Ok(())
    }

    /// Waits until any of the simulated gateways receives a PULL_RESP, and gives it the `reply`.
    pub(super) async fn downlink(&self, reply: Option<TxStatus>) -> Result<(String, Txpk), String> {
        let waits = self.gateways.iter().map(|Gateway { name, down, .. }| {
            Box::pin(async move {
                let downward = down.receive().await.map_err(text)?;
                let Downstream::PullResp { token, txpk } = downward else {
                    return Err(format!("unexpected {downward:?}"));
                };
                if let Some(status) = reply {
                    down.tx_ack(token, status).await.map_err(text)?;
                }
                Ok((name.clone(), txpk))
            })
        });
        futures_util::future::select_all(waits).await.0
    }
}

async fn acknowledged(socket: &AsyncGatewaySocket, wanted: &Downstream) -> Result<(), String> {
    let in_time = timeout(ACK_TIMEOUT, socket.receive()).await;
    let seen = in_time.map_err(|_| "no answer over UDP".to_owned())?.map_err(text)?;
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
