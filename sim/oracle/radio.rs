//! Observations of what happens on the air, which no node can see.

use std::time::Duration;

use lorawan::{DevEui, GatewayEui};

/// What the radios have done.
#[derive(Clone, Debug)]
pub enum RadioFact {
    /// A device has sent a data frame for the first time.
    Uplink(UplinkOnAir),
    /// A downlink for this device came in its receive window, on another frequency or data rate.
    Mistuned(DevEui),
    /// A station has restarted its radio, and will not send what it had accepted.
    QueueCleared(GatewayEui),
    /// A gateway begins to transmit a frame.
    Transmitted {
        /// The gateway.
        gateway: GatewayEui,
        /// The frequency in hertz.
        frequency_hz: u32,
        /// The time on air.
        airtime: Duration,
    },
    /// A node says how much air time of a sub-band counts against a gateway.
    Booked {
        /// The node.
        node: String,
        /// The gateway.
        gateway: GatewayEui,
        /// The lower edge of the sub-band in hertz.
        from_hz: u32,
        /// All that counts.
        used: Duration,
        /// The part of it that the node shows as assumed.
        assumed: Duration,
    },
}

/// The chances of an uplink, apart from collisions and random loss.
#[derive(Clone, Copy, Debug)]
pub struct UplinkOnAir {
    /// The device that has sent it.
    pub device: DevEui,
    /// Whether a gateway could hear the device at full power and at its slowest data rate.
    pub is_in_reach: bool,
    /// Whether a gateway can hear this channel, data rate and power.
    pub is_audible: bool,
    /// Whether the device repeats an answer, or has heard a MAC request since its last uplink.
    pub is_in_dialogue: bool,
}
