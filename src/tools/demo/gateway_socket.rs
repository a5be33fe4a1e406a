//! The gateway's side of Semtech's UDP protocol, version 2, for benchmarks, test cases and tests.
//!
//! The caller decides when each datagram is sent, and how a downlink is answered. For a gateway
//! with a radio, a queue and timers of its own, see [`crate::fleet`].

use std::io;
use std::net::{SocketAddr, UdpSocket};
use std::sync::Arc;

use bytes::Bytes;
use gateway::semtech::{
    DatagramError, Downstream, Header, PushData, Rxpk, TxReply, Version, encode_pull_data,
    parse_downstream,
};
use lorawan::{CrcStatus, GatewayEui, Modulation, TxStatus};

/// More than a PULL_RESP with the longest frame has.
const DATAGRAM_BYTES_MAX: usize = 4_096;

/// One socket of a gateway. A packet forwarder has one for uplinks and one for downlinks.
#[derive(Clone, Debug)]
pub struct GatewaySocket {
    /// The gateway that the datagrams name.
    pub eui: GatewayEui,
    /// The socket, which all clones share.
    pub udp: Arc<UdpSocket>,
    /// Where an unconnected socket sends.
    destination: Option<SocketAddr>,
}

/// What has arrived on a socket.
#[derive(Debug)]
pub struct Received {
    /// The sender.
    pub from: SocketAddr,
    /// The datagram, or why it cannot be read.
    pub datagram: Result<Downstream, DatagramError>,
}

impl GatewaySocket {
    /// Opens a socket that hears only `server`. Its calls can fail while that server is down.
    pub fn connect(eui: GatewayEui, server: SocketAddr) -> io::Result<Self> {
        Ok(Self { eui, udp: Arc::new(connected(server)?), destination: None })
    }

    /// Opens a socket on loopback that hears all servers, and sends through [`Self::to`].
    pub fn unconnected(eui: GatewayEui) -> io::Result<Self> {
        Ok(Self { eui, udp: Arc::new(UdpSocket::bind("127.0.0.1:0")?), destination: None })
    }

    /// Returns a clone of an unconnected socket that sends to `server`.
    #[must_use]
    pub fn to(&self, server: SocketAddr) -> Self {
        Self { destination: Some(server), ..self.clone() }
    }

    /// Sends a PUSH_DATA with one frame.
    pub fn push(&self, token: u16, rxpk: Rxpk) -> io::Result<()> {
        self.send(&push_data(self.eui, token, rxpk))
    }

    /// Sends a PULL_DATA.
    pub fn pull(&self, token: u16) -> io::Result<()> {
        self.send(&encode_pull_data(header(self.eui, token)))
    }

    /// Answers the PULL_RESP that had this token.
    pub fn tx_ack(&self, token: u16, status: TxStatus) -> io::Result<()> {
        self.send(&tx_ack(self.eui, token, status))
    }

    /// Waits for a datagram, as long as the options of the socket allow.
    pub fn receive(&self) -> io::Result<Received> {
        let mut buffer = [0; DATAGRAM_BYTES_MAX];
        let (length, from) = self.udp.recv_from(&mut buffer)?;
        Ok(Received { from, datagram: parse_downstream(&buffer[..length]) })
    }

    fn send(&self, datagram: &[u8]) -> io::Result<()> {
        match self.destination {
            Some(server) => self.udp.send_to(datagram, server)?,
            None => self.udp.send(datagram)?,
        };
        Ok(())
    }
}

/// A connected [`GatewaySocket`] for a task.
pub(crate) struct AsyncGatewaySocket {
    pub(crate) eui: GatewayEui,
    udp: tokio::net::UdpSocket,
}

impl AsyncGatewaySocket {
    /// Must be called within a runtime.
    pub(crate) fn connect(eui: GatewayEui, server: SocketAddr) -> io::Result<Self> {
        let udp = connected(server)?;
        udp.set_nonblocking(true)?;
        Ok(Self { eui, udp: tokio::net::UdpSocket::from_std(udp)? })
    }

    pub(crate) async fn push(&self, token: u16, rxpk: Rxpk) -> io::Result<()> {
        self.udp.send(&push_data(self.eui, token, rxpk)).await.map(drop)
    }

    pub(crate) async fn pull(&self, token: u16) -> io::Result<()> {
        self.udp.send(&encode_pull_data(header(self.eui, token))).await.map(drop)
    }

    pub(crate) async fn tx_ack(&self, token: u16, status: TxStatus) -> io::Result<()> {
        self.udp.send(&tx_ack(self.eui, token, status)).await.map(drop)
    }

    /// Waits for a datagram. One that cannot be read is an error. Cancelling loses none.
    pub(crate) async fn receive(&self) -> io::Result<Downstream> {
        let mut buffer = [0; DATAGRAM_BYTES_MAX];
        let length = self.udp.recv(&mut buffer).await?;
        parse_downstream(&buffer[..length]).map_err(io::Error::other)
    }
}

fn connected(server: SocketAddr) -> io::Result<UdpSocket> {
    let udp = UdpSocket::bind(if server.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" })?;
    udp.connect(server)?;
    Ok(udp)
}

/// Returns a frame with a good CRC on channel 0, without times and signal levels.
pub fn reception(phy_payload: Bytes, frequency_hz: u32, modulation: Modulation) -> Rxpk {
    Rxpk {
        phy_payload,
        gateway_time: None,
        gps_time: None,
        is_stored: false,
        frequency_hz,
        modulation,
        rssi_dbm: None,
        snr_ddb: None,
        channel: 0,
        rf_chain: 0,
        antenna: 0,
        board: None,
        tmst: None,
        crc: CrcStatus::Ok,
        extras: None,
    }
}

/// Encodes a PUSH_DATA with one frame.
pub fn push_data(gateway: GatewayEui, token: u16, rxpk: Rxpk) -> Vec<u8> {
    PushData { rxpks: vec![rxpk], ..PushData::default() }.encode(header(gateway, token))
}

fn tx_ack(gateway: GatewayEui, token: u16, status: TxStatus) -> Vec<u8> {
    TxReply { status, power_used_dbm: None }.encode(header(gateway, token))
}

const fn header(gateway: GatewayEui, token: u16) -> Header {
    Header { version: Version::V2, token, gateway }
}
