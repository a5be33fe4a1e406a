//! Randomly chooses how a simulated MQTT client behaves. Each client has its own random number
//! generator.

use std::ops::Range;
use std::time::Duration;

use mqtt::{ClientConfig, Version};
use scenario::Scenario;

use super::ClientRole;
use crate::rng::{Rng, Seed};

/// How long a client waits for a CONNACK, for a PINGRESP, or for a socket write to complete.
pub(super) const PATIENCE: Duration = Duration::from_secs(5);
/// How long a node must keep the session of a disconnected client, in seconds.
const SESSION_S: u32 = 86_400;
/// The possible keep-alive times of a client, in seconds. A node closes a connection if the client
/// sends nothing for 1.5 times the keep-alive time.
const KEEP_ALIVES_S: [u16; 3] = [5, 8, 15];
/// The possible values of the MQTT 5.0 property Receive Maximum.
const RECEIVE_MAXIMA: [u16; 3] = [1, 3, 20];
/// Range of delays that a client uses when it acknowledges a message late.
const HELD_FOR: Range<Duration> = Duration::from_millis(100)..Duration::from_secs(6);
/// Probability that a client sends a DISCONNECT when it leaves.
const POLITE: f64 = 0.5;
/// If a client leaves without a DISCONNECT, this is the probability that it also leaves its TCP
/// connection open.
const SILENT: f64 = 0.5;
/// Probability that a client keeps sending pings after it has stopped reading its socket.
const PINGS: f64 = 0.5;

/// The ways in which a client can disconnect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Disconnect {
    /// The client sends a DISCONNECT and closes the connection.
    Politely,
    /// The client closes the connection without a DISCONNECT.
    Abruptly,
    /// The client stops sending, but leaves the connection open. The node detects the abandoned
    /// connection when the keep-alive expires, or when the client reconnects.
    Silently,
}

/// The behaviour of one simulated MQTT client.
#[derive(Debug)]
pub(super) struct ClientBehaviour {
    /// True if the client begins a new session with each connection.
    pub(super) clean_start: bool,
    /// True if the node keeps the client's session when a connection ends.
    pub(super) persistent: bool,
    version: Version,
    keep_alive_s: u16,
    receive_maximum: Option<u16>,
    holds: f64,
    away_every: Option<Range<Duration>>,
    away_for: Range<Duration>,
    rng: Rng,
}

impl ClientBehaviour {
    /// Randomly chooses the behaviour of one client. `place` is the client's index among all
    /// clients. Clients with an even index use MQTT 5.0, and the others use MQTT 3.1.1.
    pub(super) fn new(scenario: &Scenario, seed: Seed, place: u32, part: ClientRole) -> Self {
        let mut rng = seed.stream(&format!("client app{}", place + 1));
        let clients = &scenario.clients;
        let keep_alive_s = KEEP_ALIVES_S[rng.index(KEEP_ALIVES_S.len())];
        let says_maximum = rng.chance(0.5);
        let maximum = RECEIVE_MAXIMA[rng.index(RECEIVE_MAXIMA.len())];
        let begins_anew = rng.chance(0.5);
        let (clean_start, persistent) = match part {
            ClientRole::Listener => (false, true),
            ClientRole::CleanListener { .. } => (true, false),
            // In MQTT 3.1.1, the single Clean Session flag controls two things: discarding the old
            // session, and not persisting the new one.
            ClientRole::Publisher { .. } => (begins_anew, !begins_anew || place.is_multiple_of(2)),
        };
        Self {
            clean_start,
            persistent,
            version: if place.is_multiple_of(2) { Version::V5 } else { Version::V311 },
            keep_alive_s,
            receive_maximum: says_maximum.then_some(maximum),
            holds: if part == ClientRole::Listener || persistent { clients.holds.0 } else { 0.0 },
            away_every: clients.away_every.as_ref().map(|range| range.0.clone()),
            away_for: clients.away_for.0.clone(),
            rng,
        }
    }

    /// Builds this client's MQTT configuration, using `name` as the client ID and the given
    /// credentials.
    pub(super) fn config(&self, name: &str, user: &str, password: &str) -> ClientConfig {
        let mut config = ClientConfig::new(self.version, name).account(user, password);
        if self.persistent {
            config = config.persistent(SESSION_S);
        }
        config.connect.clean_start = self.clean_start;
        config.connect.keep_alive_secs = self.keep_alive_s;
        if self.version == Version::V5 {
            config.connect.properties.receive_maximum = self.receive_maximum;
        }
        config.response_timeout = PATIENCE;
        config.auto_acknowledge = false;
        config
    }

    /// Returns the interval at which an otherwise idle client sends pings.
    pub(super) fn ping_every(&self) -> Duration {
        Duration::from_secs(self.keep_alive_s.into()) * 3 / 4
    }

    /// Returns how long the client delays its next acknowledgement, usually zero. Each call draws
    /// exactly two random numbers, even if the delay is zero.
    pub(super) fn hold(&mut self) -> Duration {
        let (holds, time) = (self.rng.chance(self.holds), self.rng.between(&HELD_FOR));
        if holds { time } else { Duration::ZERO }
    }

    /// Returns how long the client stays connected. Returns `None` if the client never disconnects
    /// voluntarily.
    pub(super) fn stay(&mut self) -> Option<Duration> {
        let every = self.away_every.as_ref()?;
        Some(self.rng.between(every))
    }

    /// Randomly chooses how the client disconnects. Also returns how long the client waits before
    /// reconnecting. Each call draws exactly three random numbers, whatever the result.
    pub(super) fn part(&mut self) -> (Disconnect, Duration) {
        let (polite, silent) = (self.rng.chance(POLITE), self.rng.chance(SILENT));
        let pause = self.rng.between(&self.away_for);
        let disconnect = match (polite, silent) {
            (true, _) => Disconnect::Politely,
            (false, true) => Disconnect::Silently,
            (false, false) => Disconnect::Abruptly,
        };
        (disconnect, pause)
    }

    /// Randomly decides whether the client keeps sending pings while it is not reading its socket.
    pub(super) fn pings_while_slow(&mut self) -> bool {
        self.rng.chance(PINGS)
    }
}
