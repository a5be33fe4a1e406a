//! What the targets of integrations have seen, and what they were owed.

use std::time::Duration;

use clock::WallTime;
use lorawan::DevEui;
use store::Id;

use super::Reading;

/// An `up` event, as the target of a site's integration has taken it.
#[derive(Clone, Debug)]
pub struct EventCopy {
    /// Its `deduplicationId`.
    pub id: Id,
    /// Whether a node without a quorum has sent it.
    pub is_early: bool,
    /// The uplink.
    pub reading: Reading,
    /// What the codec has made of it.
    pub object: Option<String>,
    /// Its time.
    pub time: WallTime,
}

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
    /// The target of the site's integration has taken an uplink.
    AtSite(Box<EventCopy>),
    /// At rest: how soon that target was owed what the nodes of its site have buffered.
    OwedAtSite {
        /// The nodes of the site.
        nodes: Vec<String>,
        /// The time that they had.
        within: Duration,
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
