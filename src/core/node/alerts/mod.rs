//! Alerts: finds problems, decides when they become alerts, and what is sent when.
//!
//! The I/O layer takes a [`View`] of the node and drives the machines here outside the node's loop:
//!
//! * `members` and `fleet` turn a view into [`Findings`]: what is wrong now.
//! * [`Findings::problems`] is the list that people see: the findings and the open alerts.
//! * [`Rules`] turns findings into steps. The leader commits them. A node that cannot reach the log
//!   keeps its own alerts in memory.
//! * An [`Outbox`] for each channel turns the changes that were not sent into a [`Notification`].
//! * `local` is what the node itself keeps and does: it tells its MQTT clients of each change.

mod access;
mod airtime;
mod fleet;
mod integrations;
mod local;
mod members;
mod notification;
mod outbox;
mod problems;
mod refusals;
mod rules;
mod thresholds;

use std::collections::BTreeMap;

use clock::{Duration, Now};
use store::alerts::{AlertChannel, Alerts};
use store::{NodeId, State};

pub use self::fleet::{Fleet, PAUSE_PER_DEVICE};
pub(crate) use self::local::LocalAlerts;
pub use self::local::TEST_TOPIC;
pub use self::notification::Notification;
pub use self::outbox::{Audience, Batch, Outbox, SEND_TIMEOUT, Sent};
pub use self::problems::Problem;
pub use self::rules::{Findings, Rules};
use crate::integrations::LocalDeliveries;

/// How a node raises and sends alerts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// How long a problem must last to become an alert.
    pub delay: Duration,
    /// How many notifications a channel sends without a pause.
    pub burst: u32,
    /// After a burst, the time between two notifications.
    pub interval: Duration,
    /// The channels that are set up, each with a text about its receivers that is no secret.
    pub targets: BTreeMap<AlertChannel, String>,
    /// Whether tenants' recipients get their alerts by e-mail.
    pub mails_tenants: bool,
}

impl Default for Settings {
    fn default() -> Self {
        let (delay, interval) = (Duration::from_secs(30), Duration::from_secs(300));
        Self { delay, burst: 5, interval, targets: BTreeMap::new(), mails_tenants: false }
    }
}

impl Settings {
    /// Returns the time between two searches for problems.
    pub fn check_interval(&self) -> Duration {
        (self.delay / 3).clamp(Duration::from_secs(1), Duration::from_secs(10))
    }
}

/// A node at one moment. It shares its memory with the node, so it is cheap to take.
#[derive(Clone, Debug)]
pub struct View {
    /// The moment.
    pub now: Now,
    /// The node's raft id.
    pub node: NodeId,
    /// The node's name.
    pub name: String,
    /// The leader, if the node is in contact with one.
    pub leader: Option<NodeId>,
    /// Whether the node's own full disk keeps it from committing anything.
    pub is_stopped_by_disk: bool,
    /// Whether its disk hangs or crawls, and no other node serves that could tell of it.
    pub is_stalled_alone: bool,
    /// Whether it serves nothing, because a second cluster has the same devices.
    pub is_halted: bool,
    /// Which frames it has dropped lately; empty if none.
    pub recent_loss: String,
    /// The replicated state, with the alerts of the cluster.
    pub state: State,
    /// The alerts that the node has raised without the log.
    pub own: Alerts,
    /// The integrations that it delivers without a quorum.
    pub local_deliveries: LocalDeliveries,
}

impl View {
    /// Returns whether this node decides and sends the alerts of the cluster.
    pub fn leads(&self) -> bool {
        self.leader == Some(self.node)
    }
}
