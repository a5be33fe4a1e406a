//! One simulated gateway with its sockets or its connection.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::Bytes;
use clock::{Duration, Instant};
use emulator::{
    ClientEffect, Forwarder, ForwarderConfig, ForwarderEffect, GatewayClient, Protocol, Socket,
};
use gateway::semtech::{Downstream, Upstream, parse_downstream, parse_upstream};
use tokio::net::UdpSocket;
use tokio::sync::mpsc;

use crate::connection::{self, News, Report};
use crate::fleet::FleetEvent;

/// Maximum size of a UDP datagram, in bytes.
const DATAGRAM_MAX: usize = 65_535;

pub(crate) struct Datagram {
    pub(crate) gateway: usize,
    pub(crate) socket: Socket,
    pub(crate) bytes: Vec<u8>,
}

pub(crate) struct Gateway {
    number: usize,
    server: SocketAddr,
    /// The program of a gateway that has a connection.
    client: Option<GatewayClient>,
    is_station: bool,
    writes: Option<mpsc::UnboundedSender<Vec<u8>>>,
    report: Report,
    pub(crate) forwarder: Forwarder,
    up: Arc<UdpSocket>,
    down: Arc<UdpSocket>,
    /// The token and the frames of the gateway's most recent PUSH_DATA.
    pushed: Option<(u16, Vec<Bytes>)>,
}

impl Gateway {
    pub(crate) async fn open(
        (number, config): (usize, ForwarderConfig),
        server: SocketAddr,
        arrive: &mpsc::Sender<Datagram>,
        report: &Report,
    ) -> io::Result<Self> {
        let (up, down) = (socket(server).await?, socket(server).await?);
        for (socket, udp) in [(Socket::Up, &up), (Socket::Down, &down)] {
            tokio::spawn(receive(number, socket, Arc::clone(udp), arrive.clone()));
        }
        Ok(Self {
            number,
            server,
            client: GatewayClient::new(Instant::ZERO, &config),
            is_station: matches!(config.protocol, Protocol::Station { .. }),
            writes: None,
            report: report.clone(),
            forwarder: Forwarder::new(config),
            up,
            down,
            pushed: None,
        })
    }

    pub(crate) fn due(&self, now: Instant) -> Option<Instant> {
        let client = self.client.as_ref().and_then(GatewayClient::poll_timeout);
        self.forwarder.poll_timeout(now).map(|(at, _)| at).into_iter().chain(client).min()
    }

    pub(crate) fn handle_timeout(&mut self, now: Instant) {
        if self.due(now).is_some_and(|at| at <= now) {
            self.forwarder.handle_timeout(now);
            self.client.iter_mut().for_each(|client| client.handle_timeout(now));
        }
    }

    pub(crate) fn handle_news(&mut self, now: Instant, news: News) {
        let Some(client) = &mut self.client else { return };
        match news {
            News::Connected => client.handle_connected(now),
            News::Bytes(bytes) => client.handle_bytes(now, &bytes),
            News::Closed => client.handle_closed(now),
        }
    }

    /// Performs the effects of the radio and the client, up to the next one that is to be told.
    pub(crate) fn poll_event(&mut self, now: Instant) -> Option<FleetEvent> {
        let gateway = self.forwarder.gateway();
        loop {
            while let Some(effect) = self.client.as_mut().and_then(GatewayClient::poll_effect) {
                match effect {
                    ClientEffect::Connect => {
                        self.writes = Some(connection::open(
                            self.number,
                            self.server,
                            self.is_station,
                            self.report.clone(),
                        ));
                    }
                    ClientEffect::Write(bytes) => {
                        drop(self.writes.as_ref().map(|to| to.send(bytes)))
                    }
                    ClientEffect::Close => self.writes = None,
                    ClientEffect::Datagram(socket, bytes) => {
                        self.forwarder.handle_datagram(now, socket, &bytes)
                    }
                    ClientEffect::Beacons(beacons) => self.forwarder.set_beacons(now, beacons),
                    ClientEffect::RadioRestarted => self.forwarder.clear_queue(),
                    ClientEffect::Dropped(why) => {
                        return Some(FleetEvent::Dropped { gateway, why });
                    }
                }
            }
            match (self.forwarder.poll_effect()?, &mut self.client) {
                (ForwarderEffect::Send { bytes, .. }, Some(client)) => {
                    client.handle_datagram(now, &bytes)
                }
                (ForwarderEffect::Send { socket: Socket::Up, bytes }, None) => self.push(&bytes),
                (ForwarderEffect::Send { socket: Socket::Down, bytes }, None) => {
                    drop(self.down.try_send(&bytes))
                }
                (ForwarderEffect::Transmit(frame), client) => {
                    client.iter_mut().for_each(|client| client.handle_transmit(&frame));
                    return Some(FleetEvent::Transmitted { gateway, frame });
                }
                (ForwarderEffect::Beacon(frame), client) => {
                    if client.as_mut().is_none_or(|client| client.handle_beacon(&frame)) {
                        return Some(FleetEvent::Transmitted { gateway, frame });
                    }
                }
                (ForwarderEffect::Scheduled { status, .. }, _) => {
                    return Some(FleetEvent::Decided { gateway, status });
                }
                (ForwarderEffect::Dropped { why }, _) => {
                    return Some(FleetEvent::Dropped { gateway, why });
                }
            }
        }
    }

    fn push(&mut self, bytes: &[u8]) {
        if let Ok(Upstream::PushData(head, data)) = parse_upstream(bytes)
            && !data.rxpks.is_empty()
        {
            let frames = data.rxpks.into_iter().map(|rxpk| rxpk.phy_payload).collect();
            self.pushed = Some((head.token, frames));
        }
        // A datagram is lost if the socket's buffer is full or the server is down, as with a real
        // gateway.
        let _ = self.up.try_send(bytes);
    }

    /// Checks whether a datagram is the server's PUSH_ACK for this gateway's latest PUSH_DATA. If
    /// so, returns the frames that the PUSH_DATA contained.
    pub(crate) fn accepted(&mut self, bytes: &[u8]) -> Vec<Bytes> {
        let Ok(Downstream::PushAck { token }) = parse_downstream(bytes) else { return Vec::new() };
        let pushed = self.pushed.take_if(|(pushed, _)| *pushed == token);
        pushed.map(|(_, frames)| frames).unwrap_or_default()
    }

    pub(crate) async fn redirect(&mut self, now: Instant, server: SocketAddr) {
        (self.server, self.writes) = (server, None);
        for socket in [&self.up, &self.down] {
            // Ignore a failure to connect: the gateway's datagrams are lost, but the simulation
            // keeps running.
            let _ = socket.connect(server).await;
        }
        self.forwarder.start(now);
    }
}

async fn socket(server: SocketAddr) -> io::Result<Arc<UdpSocket>> {
    // The server is on this machine.
    let own = if server.is_ipv4() { "127.0.0.1:0" } else { "[::1]:0" };
    let socket = UdpSocket::bind(own).await?;
    socket.connect(server).await?;
    // Until tokio has seen that a new socket is writable, `try_send` fails with `WouldBlock`. Wait
    // until the socket is writable, or the first datagram would be lost.
    socket.writable().await?;
    Ok(Arc::new(socket))
}

async fn receive(
    gateway: usize,
    socket: Socket,
    udp: Arc<UdpSocket>,
    arrive: mpsc::Sender<Datagram>,
) {
    let mut buffer = vec![0; DATAGRAM_MAX];
    loop {
        match udp.recv(&mut buffer).await {
            Ok(length) => {
                let bytes = buffer[..length].to_vec();
                if arrive.send(Datagram { gateway, socket, bytes }).await.is_err() {
                    return;
                }
            }
            // No server is currently listening at this gateway's target address.
            Err(_) => tokio::time::sleep(Duration::from_millis(20)).await,
        }
    }
}
