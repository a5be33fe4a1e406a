//! All listeners on which a node receives messages from gateways. Each listener speaks one gateway
//! protocol, called a dialect.
//!
//! Call [`Gateways::handle_datagram`] for each datagram, [`Gateways::send`] for each downlink, and
//! [`Gateways::handle_timeout`] when [`Gateways::poll_timeout`] is due. After each of these calls,
//! drain [`Gateways::poll_output`]. Several listeners can receive messages from the same gateway. A
//! gateway's downlinks are sent over the listener that received the gateway's latest PULL_DATA.

use std::collections::VecDeque;
use std::net::SocketAddr;

use clock::Instant;
use lorawan::{Downlink, DownlinkTiming, GatewayEui, TxAck, TxStatus};

use crate::connections::Connections;
use crate::semtech::schedule::JitSchedule;
use crate::semtech::{self, DatagramStats, SeenGateway, Server, Version};
use crate::values::{
    Acknowledging, GatewayKind, GatewaySettings, KnownGateway, Output, PATH_AGE_MAX, SendError,
};

/// One of the listeners on which a node receives gateway traffic. Each gateway protocol has its own
/// variant.
#[derive(Debug)]
enum Listener {
    Semtech(Server),
}

/// All of one node's listeners for gateway traffic. The listeners are numbered from 0 in the order
/// in which they were added.
#[derive(Debug, Default)]
pub struct Gateways {
    listeners: Vec<Listener>,
    schedule: JitSchedule,
    /// The gateways that have connections.
    pub connections: Connections,
    /// Number of datagrams that have named a gateway with credentials.
    has_credentials: u64,
    outputs: VecDeque<Output>,
}

impl Gateways {
    /// Adds a listener for Semtech's UDP protocol.
    ///
    /// * `seed`: the initial value for the 16-bit tokens in PULL_RESP datagrams. The caller must
    ///   choose a new random value each time the node boots.
    pub fn add_semtech(&mut self, seed: u16) {
        self.listeners.push(Listener::Semtech(Server::new(seed)));
    }

    /// Turns the acknowledgement of gateway datagrams on or off, for all listeners. A node does not
    /// acknowledge gateway datagrams while it is starting up or forming its cluster. During
    /// shutdown, the node first stops acknowledging PULL_DATA, and later stops acknowledging
    /// PUSH_DATA too. A listener processes every datagram, even when acknowledgements are turned
    /// off.
    pub fn set_acknowledging(&mut self, acknowledging: Acknowledging) {
        for Listener::Semtech(server) in &mut self.listeners {
            server.set_acknowledging(acknowledging);
        }
    }

    /// Handles a datagram that a listener has received.
    ///
    /// * `kind_of`: says how to treat the gateway that the datagram names.
    pub fn handle_datagram(
        &mut self,
        now: Instant,
        listener: u8,
        from: SocketAddr,
        datagram: &[u8],
        kind_of: impl FnOnce(GatewayEui) -> GatewayKind,
    ) {
        if let Some(Listener::Semtech(server)) = self.listeners.get_mut(usize::from(listener)) {
            server.handle_datagram(now, from, datagram, kind_of);
        }
    }

    /// Counts a PUSH_DATA that the caller keeps for [`Self::read_frames`].
    pub fn count_waiting(&mut self, listener: u8) {
        if let Some(Listener::Semtech(server)) = self.listeners.get_mut(usize::from(listener)) {
            server.count_waiting();
        }
    }

    /// Returns the frames of a PUSH_DATA that has waited, and what is refused of it.
    pub fn read_frames(
        &mut self,
        now: Instant,
        listener: u8,
        from: SocketAddr,
        datagram: &[u8],
        kind_of: impl FnOnce(GatewayEui) -> GatewayKind,
    ) -> Vec<Output> {
        // The node may have had more listeners when the datagram came.
        let index = usize::from(listener).min(self.listeners.len().saturating_sub(1));
        let Some(Listener::Semtech(server)) = self.listeners.get_mut(index) else {
            return Vec::new();
        };
        let outputs = server.read_frames(now, from, datagram, kind_of);
        outputs.into_iter().map(|output| output_of(listener, output)).collect()
    }

    /// Handles a gateway's TX_ACK that another node has received and forwarded to this node. The
    /// TX_ACK is ignored if none of this node's listeners is waiting for it.
    pub fn handle_stray_tx_ack(&mut self, now: Instant, datagram: &[u8]) {
        for Listener::Semtech(server) in &mut self.listeners {
            if server.handle_stray_tx_ack(now, datagram) {
                return;
            }
        }
    }

    /// Sends a downlink over its connection, or the listener of the gateway's latest PULL_DATA.
    ///
    /// * Returns what to send to the gateway. A later output of [`Self::poll_output`]
    ///   reports whether the gateway has accepted the downlink. For a forwarder of protocol version
    ///   1 it returns an [`Output::TxAck`] in the gateway's place, and the datagram follows shortly
    ///   before the downlink is due.
    /// * Errors: the reason why the downlink cannot be sent. If this function returns an error,
    ///   [`Self::poll_output`] reports nothing about the downlink.
    pub fn send(
        &mut self,
        now: Instant,
        downlink: &Downlink,
        settings: GatewaySettings,
    ) -> Result<Output, SendError> {
        if self.connections.carries(downlink) {
            return self.connections.send(now, downlink, settings);
        }
        let Downlink { gateway, downlink_id, .. } = *downlink;
        // Version 1 has no `tmms`, and no TX_ACK to say so.
        if matches!(downlink.timing, DownlinkTiming::Gps(_)) && self.lacks_queue(now, gateway) {
            return Err(SendError::Dropped(TxStatus::GpsUnlocked));
        }
        let Some(start) = downlink.starts_at().filter(|_| self.lacks_queue(now, gateway)) else {
            return self.send_now(now, downlink, settings);
        };
        let status = self.schedule.add(now, start, downlink, settings);
        self.release_due(now);
        Ok(Output::TxAck(TxAck { gateway, downlink_id, status }))
    }

    /// Returns the number of downlinks that are held back until shortly before they are due.
    pub fn scheduled(&self) -> usize {
        self.schedule.waiting()
    }

    /// Returns whether a gateway is reachable, and speaks protocol version 1.
    fn lacks_queue(&self, now: Instant, gateway: GatewayEui) -> bool {
        let paths = self.listeners.iter().filter_map(|Listener::Semtech(one)| one.path(gateway));
        paths.max_by_key(|path| path.last_pull).is_some_and(|path| {
            path.version == Version::V1 && now.since(path.last_pull) <= PATH_AGE_MAX
        })
    }

    /// Sends the held downlinks that are due. The listener then reports each as accepted once
    /// more, which matches no open request of the caller.
    fn release_due(&mut self, now: Instant) {
        while let Some((downlink, settings)) = self.schedule.take_due(now) {
            let Downlink { gateway, downlink_id, .. } = downlink;
            let sent = self.send_now(now, &downlink, settings);
            self.outputs.push_back(sent.unwrap_or(Output::TxAckTimeout { gateway, downlink_id }));
        }
    }

    fn send_now(
        &mut self,
        now: Instant,
        downlink: &Downlink,
        settings: GatewaySettings,
    ) -> Result<Output, SendError> {
        let number = self.freshest(downlink.gateway).map_or(0, |(number, _)| number);
        let Some(Listener::Semtech(server)) = self.listeners.get_mut(usize::from(number)) else {
            return Err(SendError::NoPath { path_age: None });
        };
        let (to, bytes) = server.send(now, downlink, settings)?;
        Ok(Output::Send { listener: number, to, bytes: bytes.into() })
    }

    /// Returns the next output; `None` if there is none now.
    pub fn poll_output(&mut self) -> Option<Output> {
        if let Some(output) = self.outputs.pop_front().or_else(|| self.connections.poll_output()) {
            return Some(output);
        }
        let mut listeners = self.listeners.iter_mut().zip(0..);
        listeners.find_map(|(Listener::Semtech(server), number)| {
            Some(output_of(number, server.poll_output()?))
        })
    }

    /// Returns the time at which [`Self::handle_timeout`] must be called next, and a label that
    /// says why.
    pub fn poll_timeout(&self) -> Option<(Instant, &'static str)> {
        let listeners = self.listeners.iter();
        let acks = listeners.filter_map(|Listener::Semtech(server)| server.poll_timeout());
        acks.chain(self.connections.poll_timeout())
            .chain(self.schedule.next_deadline().map(|at| (at, "held downlink")))
            .min()
    }

    /// Handles every deadline that has passed, except those of [`Self::connections`].
    pub fn handle_timeout(&mut self, now: Instant) {
        self.release_due(now);
        for Listener::Semtech(server) in &mut self.listeners {
            server.handle_timeout(now);
        }
    }

    /// Returns what this node knows about a gateway. If several listeners know the gateway, the
    /// listener with the latest PULL_DATA provides the data.
    pub fn known(&self, gateway: GatewayEui) -> Option<KnownGateway> {
        let both = self.freshest(gateway).map(|(_, known)| known).into_iter();
        both.chain(self.connections.known(gateway))
            .max_by_key(|known| (known.link.is_some_and(|link| link.is_open), known.last_seen))
    }

    /// Returns the registered gateways that have sent at least one datagram since this node booted.
    pub fn registered(&self) -> impl Iterator<Item = (GatewayEui, KnownGateway)> {
        let seen = self.listeners.iter().flat_map(|Listener::Semtech(server)| server.registered());
        let seen = seen.filter(|(gateway, _)| self.connections.known(*gateway).is_none());
        let connected = self.connections.gateways().filter_map(|one| Some((one, self.known(one)?)));
        seen.map(|(gateway, seen)| (gateway, known_of(seen))).chain(connected)
    }

    /// Returns the foreign gateways that have sent a datagram within [`PATH_AGE_MAX`].
    pub fn foreign(&self, now: Instant) -> impl Iterator<Item = (GatewayEui, KnownGateway)> {
        let seen = self.listeners.iter().flat_map(|Listener::Semtech(server)| server.foreign());
        let recent = seen.filter(move |(_, seen)| now.since(seen.last_seen) <= PATH_AGE_MAX);
        recent.map(|(gateway, seen)| (gateway, known_of(seen)))
    }

    /// The unregistered gateways that have recently sent anything to a listener.
    pub fn unregistered(&self) -> impl Iterator<Item = (GatewayEui, KnownGateway)> {
        let listeners = self.listeners.iter();
        let seen = listeners.flat_map(|Listener::Semtech(server)| server.unregistered());
        seen.map(|(gateway, seen)| (gateway, known_of(seen))).chain(self.connections.unregistered())
    }

    /// Returns the number of received datagrams, broken down by how they were handled. Each
    /// datagram is counted in exactly one category.
    pub fn stats(&self) -> [(&'static str, u64); 6] {
        let mut sums = [0; 5];
        for Listener::Semtech(server) in &self.listeners {
            let DatagramStats { push_data, pull_data, tx_ack, tx_ack_unknown, unreadable } =
                server.stats();
            let counts = [push_data, pull_data, tx_ack, tx_ack_unknown, unreadable];
            sums.iter_mut().zip(counts).for_each(|(sum, count)| *sum += count);
        }
        let [push_data, pull_data, tx_ack, tx_ack_unknown, unreadable] = sums;
        [
            ("push_data", push_data),
            ("pull_data", pull_data),
            ("tx_ack", tx_ack),
            ("tx_ack_unknown", tx_ack_unknown),
            ("unreadable", unreadable),
            ("has_credentials", self.has_credentials),
        ]
    }

    /// Counts and reports a datagram that names a gateway with credentials.
    pub fn refuse_datagram(&mut self, now: Instant, from: SocketAddr, gateway: GatewayEui) {
        self.has_credentials += 1;
        self.connections.fail(now, from, Some(gateway), crate::Failure::Udp);
    }

    /// Finds the listener that received a gateway's latest PULL_DATA. If the gateway has never sent
    /// a PULL_DATA, the function returns the listener that most recently received any datagram from
    /// the gateway.
    fn freshest(&self, gateway: GatewayEui) -> Option<(u8, KnownGateway)> {
        let listeners = self.listeners.iter().zip(0..);
        let known = listeners.filter_map(|(Listener::Semtech(server), number)| {
            Some((number, known_of(server.seen(gateway)?)))
        });
        known.max_by_key(|(_, known)| (known.path_at, known.last_seen))
    }
}

fn known_of(seen: &SeenGateway) -> KnownGateway {
    KnownGateway {
        first_seen: seen.first_seen,
        last_seen: seen.last_seen,
        last_address: seen.last_address,
        datagrams: seen.pushes + seen.pulls,
        path_at: seen.path.map(|path| path.last_pull),
        link: None,
    }
}

/// Converts an output of a Semtech UDP listener to the protocol-independent `Output` type.
fn output_of(listener: u8, output: semtech::Output) -> Output {
    use semtech::Output as Semtech;
    match output {
        Semtech::Send { to, bytes } => Output::Send { listener, to, bytes: bytes.into() },
        Semtech::Uplink(uplink) => Output::Uplink(uplink),
        Semtech::Stat { gateway, stat } => Output::Stat { gateway, stat },
        Semtech::TxAck(ack) => Output::TxAck(ack),
        Semtech::TxAckTimeout { gateway, downlink_id } => {
            Output::TxAckTimeout { gateway, downlink_id }
        }
        Semtech::Pulled { gateway, before } => Output::PathConfirmed { gateway, before },
        Semtech::StrayTxAck { gateway, datagram } => Output::StrayTxAck { gateway, datagram },
        Semtech::PathChanged { gateway, path } => {
            Output::PathChanged { gateway, address: path.address }
        }
        Semtech::DuplicateEui { gateway, addresses } => Output::DuplicateEui { gateway, addresses },
        Semtech::UnregisteredGateway { gateway, from } => {
            Output::UnregisteredGateway { gateway, from }
        }
        Semtech::Refused { from, gateway, refusal } => {
            Output::Refused { from, gateway, refusal: refusal.into() }
        }
    }
}

#[cfg(test)]
mod tests {
    use clock::Duration;
    use lorawan::{CodeRate, Modulation};

    use super::*;
    use crate::semtech::{Header, Version, encode_pull_data};

    const GATEWAY: GatewayEui = GatewayEui::from_be_bytes([1; 8]);

    fn address(port: u16) -> SocketAddr {
        SocketAddr::from(([192, 0, 2, 1], port))
    }

    fn pull(gateways: &mut Gateways, second: u64, listener: u8, port: u16) {
        let datagram =
            encode_pull_data(Header { version: Version::V2, token: 1, gateway: GATEWAY });
        let now = Instant::from_secs(second);
        gateways
            .handle_datagram(now, listener, address(port), &datagram, |_| GatewayKind::Registered);
    }

    fn send(gateways: &mut Gateways, second: u64) -> Result<(u8, SocketAddr), SendError> {
        let downlink = Downlink {
            downlink_id: 1,
            gateway: GATEWAY,
            phy_payload: vec![0x60, 9].into(),
            timing: DownlinkTiming::Immediately,
            frequency_hz: 868_100_000,
            modulation: Modulation::Lora {
                spreading_factor: 7,
                bandwidth_hz: 125_000,
                code_rate: CodeRate::Cr45,
            },
            eirp_dbm: 14,
            rf_chain: 0,
            antenna: 0,
            dev_addr: None,
            context: bytes::Bytes::new(),
            uplink_at: None,
            duty_cycle: None,
            second_window: None,
        };
        let settings = GatewaySettings::default();
        let sent = gateways.send(Instant::from_secs(second), &downlink, settings)?;
        let Output::Send { listener, to, .. } = sent else { panic!("{sent:?}") };
        Ok((listener, to))
    }

    #[test]
    fn a_downlink_goes_over_the_listener_with_the_freshest_path() {
        let mut gateways = Gateways::default();
        assert_eq!(send(&mut gateways, 0), Err(SendError::NoPath { path_age: None }));
        (0..3).for_each(|seed| gateways.add_semtech(seed));
        assert_eq!(send(&mut gateways, 0), Err(SendError::NoPath { path_age: None }));
        pull(&mut gateways, 1, 1, 11);
        pull(&mut gateways, 2, 0, 10);
        assert_eq!(send(&mut gateways, 3), Ok((0, address(10))));
        pull(&mut gateways, 4, 1, 11);
        assert_eq!(send(&mut gateways, 5), Ok((1, address(11))));
        assert_eq!(gateways.known(GATEWAY).unwrap().path_at, Some(Instant::from_secs(4)));
        // Downlinks keep using the listener that received the latest PULL_DATA, even after a
        // PUSH_DATA arrives on a different listener.
        let push = semtech::PushData::default();
        let push = push.encode(Header { version: Version::V2, token: 2, gateway: GATEWAY });
        gateways.handle_datagram(Instant::from_secs(6), 2, address(12), &push, |_| {
            GatewayKind::Registered
        });
        assert_eq!(send(&mut gateways, 7), Ok((1, address(11))));
        let path_age = Some(Duration::from_secs(61));
        assert_eq!(send(&mut gateways, 65), Err(SendError::NoPath { path_age }));
    }

    #[test]
    fn datagrams_come_out_with_their_listener_lowest_number_first() {
        let mut gateways = Gateways::default();
        (0..2).for_each(|seed| gateways.add_semtech(seed));
        pull(&mut gateways, 1, 1, 11);
        pull(&mut gateways, 2, 0, 10);
        let outputs = core::iter::from_fn(|| gateways.poll_output());
        let sent = outputs.filter_map(|output| {
            let Output::Send { listener, to, .. } = output else { return None };
            Some((listener, to))
        });
        assert_eq!(sent.collect::<Vec<_>>(), [(0, address(10)), (1, address(11))]);
    }
}
