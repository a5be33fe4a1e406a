//! Defines what the simulator observes of the network's own failures.

use std::time::Duration;

use lorawan::GatewayEui;

/// A packet has not arrived as it was sent.
#[derive(Clone, Copy, Debug)]
pub enum NetworkFact {
    /// What travels between a gateway and a node is lost, or held up until the given time.
    Backhaul(GatewayEui, Duration),
    /// A datagram from or to a gateway has a flipped bit, which can turn its EUI into another's.
    Corrupted,
}
