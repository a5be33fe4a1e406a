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
    /// At rest, an integration says that it has nothing left to deliver, and nothing set aside.
    Finished {
        /// The integration.
        integration: Id,
        /// The sequence numbers of its application's events below its position.
        owed: Vec<u64>,
    },
}
