//! Tracks the PULL_RESP token of each in-flight downlink. A downlink is in flight until the gateway
//! responds with a TX_ACK or the downlink's timeout expires.
//!
//! No two in-flight downlinks for the same gateway share a token. The number of downlinks in flight
//! is limited.

use std::collections::{BTreeMap, BTreeSet};

use clock::{Duration, Instant};
use lorawan::GatewayEui;

use super::txpk::Txpk;

/// How long the server waits for a TX_ACK after sending a PULL_RESP.
///
/// lora_pkt_fwd sends the TX_ACK as soon as it has queued the frame, and transmits the frame later.
/// One second is enough for the TX_ACK even over a satellite link.
pub const ACK_TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum number of downlinks awaiting a TX_ACK, per gateway. The packet forwarder lora_pkt_fwd
/// also queues at most 32 frames.
pub const IN_FLIGHT_PER_GATEWAY_MAX: usize = 32;
/// Maximum number of downlinks awaiting a TX_ACK, summed over all gateways.
pub const IN_FLIGHT_MAX: usize = 16_384;
/// The TX_ACKs for two copies of one datagram come within this time.
const SECOND_ACK_WITHIN: Duration = Duration::from_millis(50);

/// A PULL_RESP that the gateway has not acknowledged yet.
#[derive(Clone, Debug)]
pub(crate) struct InFlight {
    pub(crate) downlink_id: u32,
    pub(crate) txpk: Txpk,
    /// Whether the gateway has refused it with COLLISION_PACKET.
    pub(crate) has_collided: bool,
    token: u16,
    deadline: Instant,
}

/// All downlinks that are awaiting a TX_ACK.
#[derive(Debug)]
pub(crate) struct InFlightTable {
    by_token: BTreeMap<(GatewayEui, u16), InFlight>,
    deadlines: BTreeSet<(Instant, GatewayEui, u16)>,
    next_token: u16,
}

impl InFlightTable {
    /// * `first_token`: token of the first downlink. The caller picks the first PULL_RESP token at
    ///   random. Because the first token is random, a late TX_ACK from before a restart is unlikely
    ///   to match the token of a new downlink.
    pub(crate) fn new(first_token: u16) -> Self {
        Self { by_token: BTreeMap::new(), deadlines: BTreeSet::new(), next_token: first_token }
    }

    /// Adds a downlink that is being sent now. Returns the downlink's token, or `None` if too many
    /// downlinks are in flight.
    pub(crate) fn insert(
        &mut self,
        now: Instant,
        gateway: GatewayEui,
        downlink_id: u32,
        txpk: Txpk,
    ) -> Option<u16> {
        let tokens = (gateway, u16::MIN)..=(gateway, u16::MAX);
        let own = self.by_token.range(tokens).count();
        if own >= IN_FLIGHT_PER_GATEWAY_MAX || self.by_token.len() >= IN_FLIGHT_MAX {
            return None;
        }
        // There are far more possible tokens than in-flight downlinks per gateway, so this loop
        // quickly finds an unused token.
        while self.by_token.contains_key(&(gateway, self.next_token)) {
            self.next_token = self.next_token.wrapping_add(1);
        }
        let token = self.next_token;
        self.next_token = token.wrapping_add(1);
        let deadline = now + ACK_TIMEOUT;
        self.by_token.insert(
            (gateway, token),
            InFlight { downlink_id, txpk, has_collided: false, token, deadline },
        );
        self.deadlines.insert((deadline, gateway, token));
        Some(token)
    }

    /// Takes back a collided flight. If its datagram came twice, the other copy may be sent.
    pub(crate) fn await_second_ack(&mut self, now: Instant, gateway: GatewayEui, flight: InFlight) {
        let (token, deadline) = (flight.token, now + SECOND_ACK_WITHIN);
        self.by_token.insert((gateway, token), InFlight { has_collided: true, deadline, ..flight });
        self.deadlines.insert((deadline, gateway, token));
    }

    /// Removes and returns the in-flight downlink that matches a TX_ACK's gateway and token.
    pub(crate) fn remove(&mut self, gateway: GatewayEui, token: u16) -> Option<InFlight> {
        let flight = self.by_token.remove(&(gateway, token))?;
        self.deadlines.remove(&(flight.deadline, gateway, token));
        assert!(self.by_token.len() == self.deadlines.len(), "every flight has its deadline");
        Some(flight)
    }

    /// Removes and returns one downlink whose TX_ACK did not arrive before the deadline.
    pub(crate) fn expire(&mut self, now: Instant) -> Option<(GatewayEui, InFlight)> {
        let (deadline, gateway, token) = *self.deadlines.first()?;
        if deadline > now {
            return None;
        }
        self.remove(gateway, token).map(|flight| (gateway, flight))
    }

    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        self.deadlines.first().map(|(deadline, ..)| *deadline)
    }

    pub(crate) fn len(&self) -> usize {
        self.by_token.len()
    }
}
