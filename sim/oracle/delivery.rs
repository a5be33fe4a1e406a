//! What the targets of integrations have seen, and what they were owed.

use lorawan::DevEui;
use store::Id;

/// An observation about one integration.
#[derive(Clone, Debug)]
pub enum DeliveryFact {
    /// A node has applied its own claim of an integration.
    Claimed {
        /// The node.
        node: String,
        /// The integration.
        integration: Id,
        /// The position that the log has for it.
        position: u64,
    },
    /// An event has reached a target.
    Arrived {
        /// The node that has sent it.
        node: String,
        /// The integration.
        integration: Id,
        /// The device of the event.
        device: DevEui,
        /// Its sequence number in the event log.
        sequence: u64,
        /// Whether the target has taken it, and not refused it.
        is_taken: bool,
    },
    /// A target has taken an uplink that has a payload.
    Reading {
        /// Its sequence number in the event log.
        sequence: u64,
        /// Whether it has the object that the codec makes of that payload.
        has_values: bool,
    },
    /// A node that never reaches the target has tried it.
    Unreached {
        /// The node.
        node: String,
        /// The integration.
        integration: Id,
    },
    /// At rest, an integration lists events as set aside.
    Listed {
        /// The integration.
        integration: Id,
        /// Whether an alert says so.
        is_told: bool,
    },
    /// At rest, an integration says that it has nothing left to deliver, and nothing set aside.
    Finished {
        /// The integration.
        integration: Id,
        /// The sequence numbers of its application's events below its position.
        owed: Vec<u64>,
    },
}
