//! The limits of the MQTT broker that are settings of the cluster.
//!
//! A limit only stops growth. If an operator lowers it below what is stored, nothing is deleted.

use core::ops::RangeInclusive;

use minicbor::{Decode, Encode};

use super::holdings::Holder;
use crate::State;
use crate::legacy::{self, OldRule};
use crate::limits::{
    CLIENT_SESSIONS_MAX, LONG_QUEUE_MAX, QUEUED_BYTES_MAX, QUEUED_MAX, SESSION_QUEUE_BYTES_MAX,
    WILL_BYTES_MAX, WILLS_MAX,
};

/// One limit of the broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum MqttLimit {
    /// Topics with a retained message.
    #[n(0)]
    RetainedMessages,
    /// Size of all retained messages.
    #[n(1)]
    RetainedBytes,
    /// Persistent sessions, and other members of shared subscriptions.
    #[n(2)]
    Sessions,
    /// Subscriptions of all stored sessions. The last SUBSCRIBE that fits in part is taken whole.
    #[n(3)]
    Subscriptions,
    /// Subscriptions of one session.
    #[n(4)]
    SessionSubscriptions,
    /// Entries of all queues. Beyond it, no queue grows past
    /// [`SESSION_QUEUE_MAX`](crate::limits::SESSION_QUEUE_MAX).
    #[n(5)]
    QueuedMessages,
    /// Size of the clients' messages in all queues.
    #[n(6)]
    QueuedBytes,
    /// Entries of one session's queue.
    #[n(7)]
    SessionQueuedMessages,
    /// Size of the clients' messages in one session's queue.
    #[n(8)]
    SessionQueuedBytes,
    /// Stored wills.
    #[n(9)]
    Wills,
    /// Size of all stored wills.
    #[n(10)]
    WillBytes,
}

impl MqttLimit {
    /// The values that an operator can set. A limit in bytes has room for the largest packet. The
    /// others end where one step that walks all such objects would delay frames.
    pub const fn range(self) -> RangeInclusive<u64> {
        match self {
            Self::RetainedBytes
            | Self::QueuedBytes
            | Self::SessionQueuedBytes
            | Self::WillBytes => 2 << 20..=1 << 40,
            Self::RetainedMessages | Self::Subscriptions | Self::QueuedMessages => 1..=100_000_000,
            Self::Sessions | Self::SessionQueuedMessages | Self::Wills => 1..=1_000_000,
            Self::SessionSubscriptions => 1..=100_000,
        }
    }

    /// The limit of a cluster in which nobody has set it. All nodes must agree on these values, so
    /// a change needs a new feature level.
    pub const fn default_value(self) -> u64 {
        match self {
            Self::RetainedMessages => 1_000_000,
            Self::RetainedBytes => 1 << 30,
            Self::Sessions => CLIENT_SESSIONS_MAX as u64,
            Self::Subscriptions => 1_000_000,
            Self::SessionSubscriptions => 10_000,
            Self::QueuedMessages => QUEUED_MAX,
            Self::QueuedBytes => QUEUED_BYTES_MAX,
            Self::SessionQueuedMessages => LONG_QUEUE_MAX as u64,
            Self::SessionQueuedBytes => SESSION_QUEUE_BYTES_MAX,
            Self::Wills => WILLS_MAX as u64,
            Self::WillBytes => WILL_BYTES_MAX,
        }
    }
}

impl State {
    /// The value of a limit that is in force.
    pub fn mqtt_limit(&self, limit: MqttLimit) -> u64 {
        let set = self.core.settings.as_ref().and_then(|all| all.mqtt_limits.as_ref()?.get(&limit));
        let old = legacy::mqtt_limit(limit).filter(|_| self.is_under(OldRule::FixedMqttLimits));
        set.copied().or(old).unwrap_or(limit.default_value())
    }

    /// [`Self::mqtt_limit`] for comparisons with the length of a collection.
    pub fn mqtt_count_limit(&self, limit: MqttLimit) -> usize {
        usize::try_from(self.mqtt_limit(limit)).unwrap_or(usize::MAX)
    }

    /// Whether the stored sessions of an account can take more subscriptions.
    pub fn has_room_for_subscriptions(&self, account: &str) -> bool {
        let stored = self.index.subscriptions.len() + self.index.shares.len();
        self.has_room(MqttLimit::Subscriptions, &Holder::account(account), stored as u64, 1)
    }

    /// The size to which a queue is cut after it has taken a message. A queue that was over its
    /// `limit` `before` gives up only the room that the new message needs.
    pub(crate) fn queue_ceiling<T: Ord>(&self, limit: T, before: T) -> T {
        if self.is_under(OldRule::FixedMqttLimits) { limit } else { limit.max(before) }
    }
}
