//! The program that connects a gateway's radio to the server: a Basics Station, or ChirpStack's
//! MQTT Forwarder. To the [`crate::Forwarder`], which is the radio here, it is a UDP server.

mod mqtt;
mod station;

use std::collections::VecDeque;

use clock::Instant;
use gateway::mqtt::Encoding;
use gateway::semtech::{AckKind, Txpk, Upstream, Version, encode_ack, parse_upstream};

use self::mqtt::MqttForwarder;
use self::station::Station;
use crate::{BeaconConf, ForwarderConfig, OnAir, Socket};

/// How a gateway reaches the server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// Semtech's packet forwarder.
    Udp,
    /// Basics Station.
    Station {
        /// Its token.
        token: Option<String>,
    },
    /// ChirpStack's MQTT Forwarder.
    Mqtt {
        /// User name.
        user: String,
        /// Password.
        password: String,
        /// The form of its messages.
        encoding: Encoding,
    },
}

/// An output of a [`GatewayClient`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClientEffect {
    /// Connect to the server, and then call [`GatewayClient::handle_connected`] or
    /// [`GatewayClient::handle_closed`].
    Connect,
    /// Write to the connection. A station writes the lines of [`gateway::station::Line`].
    Write(Vec<u8>),
    /// Close the connection, and then call [`GatewayClient::handle_closed`].
    Close,
    /// Pass this datagram to the forwarder.
    Datagram(Socket, Vec<u8>),
    /// Pass this to [`crate::Forwarder::set_beacons`].
    Beacons(Option<BeaconConf>),
    /// The radio has restarted. Call [`crate::Forwarder::clear_queue`].
    RadioRestarted,
    /// A downlink is dropped without a word to the server.
    Dropped(&'static str),
}

/// The effects that wait, and the numbering of the requests to the radio.
#[derive(Debug, Default)]
struct Outbox {
    effects: VecDeque<ClientEffect>,
    token: u16,
}

impl Outbox {
    fn request(&mut self, txpk: &Txpk) -> u16 {
        self.token = self.token.wrapping_add(1);
        self.effects
            .push_back(ClientEffect::Datagram(Socket::Down, txpk.encode(Version::V2, self.token)));
        self.token
    }
}

#[derive(Debug)]
enum Program {
    Station(Box<Station>),
    Mqtt(Box<MqttForwarder>),
}

/// A Basics Station or an MQTT Forwarder. After each call, drain [`Self::poll_effect`].
#[derive(Debug)]
pub struct GatewayClient {
    program: Program,
    outbox: Outbox,
    connect_at: Option<Instant>,
}

impl GatewayClient {
    /// Starts the program, which connects at once. Returns `None` for UDP, which needs none.
    pub fn new(now: Instant, config: &ForwarderConfig) -> Option<Self> {
        let program = match config.protocol.clone() {
            Protocol::Udp => return None,
            Protocol::Station { token } => Program::Station(Station::new(config, token).into()),
            Protocol::Mqtt { user, password, encoding } => {
                Program::Mqtt(MqttForwarder::new(config.gateway, (user, password), encoding).into())
            }
        };
        Some(Self { program, outbox: Outbox::default(), connect_at: Some(now) })
    }

    /// Sets the token or password of the next connection.
    pub fn set_secret(&mut self, secret: String) {
        match &mut self.program {
            Program::Station(station) => station.token = Some(secret),
            Program::Mqtt(forwarder) => forwarder.login.1 = secret,
        }
    }

    /// Returns since when it can carry frames in both directions.
    pub fn ready_since(&self) -> Option<Instant> {
        match &self.program {
            Program::Station(station) => station.ready_since(),
            Program::Mqtt(forwarder) => forwarder.ready_since,
        }
    }

    /// Call this when the connection is established.
    pub fn handle_connected(&mut self, now: Instant) {
        match &mut self.program {
            Program::Station(station) => station.handle_connected(&mut self.outbox),
            Program::Mqtt(forwarder) => forwarder.handle_connected(now, &mut self.outbox),
        }
    }

    /// Call this when the connection has ended, or could not be established.
    pub fn handle_closed(&mut self, now: Instant) {
        let pause = match &mut self.program {
            Program::Station(station) => station.handle_closed(&mut self.outbox),
            Program::Mqtt(forwarder) => forwarder.handle_closed(),
        };
        self.connect_at = Some(now + pause);
    }

    /// Handles bytes from the server.
    pub fn handle_bytes(&mut self, now: Instant, bytes: &[u8]) {
        match &mut self.program {
            Program::Station(station) => station.handle_bytes(now, bytes, &mut self.outbox),
            Program::Mqtt(forwarder) => forwarder.handle_bytes(now, bytes, &mut self.outbox),
        }
    }

    /// Handles a datagram of the forwarder.
    pub fn handle_datagram(&mut self, now: Instant, datagram: &[u8]) {
        let Ok(upstream) = parse_upstream(datagram) else { return };
        if let Upstream::PushData(head, _) = &upstream {
            let ack = encode_ack(AckKind::Push, head.version, head.token).to_vec();
            self.outbox.effects.push_back(ClientEffect::Datagram(Socket::Up, ack));
        }
        match &mut self.program {
            Program::Station(station) => station.handle_radio(now, upstream, &mut self.outbox),
            Program::Mqtt(forwarder) => forwarder.handle_radio(now, upstream, &mut self.outbox),
        }
    }

    /// Call this when the forwarder puts a frame on the air.
    pub fn handle_transmit(&mut self, frame: &OnAir) {
        if let Program::Station(station) = &mut self.program {
            station.handle_transmit(frame, &mut self.outbox);
        }
    }

    /// Returns whether a beacon of the forwarder goes on the air. A station drops one that falls
    /// into the pause after a frame.
    pub fn handle_beacon(&mut self, beacon: &OnAir) -> bool {
        match &mut self.program {
            Program::Station(station) => station.handle_beacon(beacon),
            Program::Mqtt(_) => true,
        }
    }

    /// Returns the next output.
    pub fn poll_effect(&mut self) -> Option<ClientEffect> {
        self.outbox.effects.pop_front()
    }

    /// Returns when to call [`Self::handle_timeout`].
    pub fn poll_timeout(&self) -> Option<Instant> {
        match &self.program {
            Program::Station(_) => self.connect_at,
            Program::Mqtt(forwarder) => self.connect_at.or_else(|| forwarder.poll_timeout()),
        }
    }

    /// Handles the deadlines that have passed.
    pub fn handle_timeout(&mut self, now: Instant) {
        if self.connect_at.take_if(|at| *at <= now).is_some() {
            self.outbox.effects.push_back(ClientEffect::Connect);
        } else if let Program::Mqtt(forwarder) = &mut self.program {
            forwarder.handle_timeout(now, &mut self.outbox);
        }
    }
}
