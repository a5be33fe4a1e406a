//! Size limits for every growable list, queue and map in the replicated state. All nodes must apply
//! the same limits, or their states would diverge. A change to a limit must therefore be tied to a
//! new feature level (a cluster-wide version number). All nodes then start using the new limit at
//! the same log entry. Where a [`crate::MqttLimit`] covers a limit, the constant here is its
//! default.

use clock::Duration;

/// The highest feature level that this version of Tern supports. The feature level is a version
/// number that the whole cluster shares. It determines which commands the Raft log can contain, and
/// how nodes apply them. A node shuts down if it reads a log entry that needs a feature level it
/// does not support. A new rule or limit takes effect only after the cluster's feature level has
/// been raised (see [`crate::Feature`]).
pub const FEATURE_LEVEL: u32 = 12;
/// The feature level of the release before this one, and the lowest at which a node serves.
pub const PREVIOUS_LEVEL: u32 = 11;
/// Maximum length of an encoded log entry, in bytes.
pub const ENTRY_BYTES_MAX: usize = 8 << 20;
/// A single log entry advances the cluster's monotonic clock by at most this many microseconds. In
/// an idle cluster, a whole day can pass between two log entries. If one entry could not advance
/// the monotonic clock by a full day, the clock would lose time while the cluster is idle. The
/// cluster's monotonic clock does not advance while the leader's process is suspended.
pub const ELAPSED_MICROS_MAX: u64 = 24 * 3_600 * 1_000_000;
/// Maximum number of replies that are cached so that retried requests can be answered. This limit
/// does not cover commands that handle a device's uplink, join-request or downlink. Each device has
/// its own bounded cache for the replies to commands that concern its radio frames.
pub const REPLIES_MAX: usize = 16_384;
/// Maximum number of members that can vote, not counting removed members.
pub const MEMBERS_MAX: usize = 9;
/// Maximum number of tombstones kept for removed members. If there are too many tombstones, the
/// oldest ones are deleted.
pub const REVOKED_MAX: usize = 1_000;
/// Maximum number of channel plans that users have made.
pub const CHANNEL_PLANS_MAX: usize = 256;
/// Maximum number of multicast groups.
pub const MULTICAST_GROUPS_MAX: usize = 10_000;

/// Maximum number of devices in one multicast group.
pub const MULTICAST_MEMBERS_MAX: usize = 10_000;

/// Maximum number of gateways that one multicast group names.
pub const MULTICAST_GATEWAYS_MAX: usize = 1_000;

/// Maximum number of downlinks queued for one multicast group. A restore skips as many counters.
pub const MULTICAST_QUEUE_MAX: u32 = 4_096;

/// Maximum number of downlinks queued for all multicast groups.
pub const MULTICAST_ITEMS_MAX: usize = 200_000;

/// Maximum number of downlinks queued for one device.
pub const DEVICE_QUEUE_MAX: usize = 256;
/// Maximum number of devices that a single command can import. A command of the maximum size takes
/// a few milliseconds to apply.
pub const IMPORT_DEVICES_MAX: usize = 256;
/// Maximum number of devices that one `MoveDevices` or `DeleteDeviceBatch` changes.
pub const DEVICE_BATCH_MAX: usize = 256;
/// Maximum length of an application payload in a downlink, in bytes. No region allows a longer
/// payload.
pub const DOWNLINK_BYTES_MAX: usize = 242;
/// The maximum number of ended device sessions that the cluster remembers. The cluster keeps an
/// ended session's downlink frame counters in case the same keys are used again.
pub const RETIRED_MAX: usize = 100_000;
/// Age at which event records are deleted, unless an operator has set a [`crate::Retention`].
pub const EVENT_AGE_MAX: Duration = Duration::from_secs(7 * 24 * 3_600);
/// Maximum size of all stored event records, in bytes, unless an operator has set another.
pub const EVENT_BYTES_MAX: u64 = 1 << 30;
/// Size in bytes at which a segment of the event log is full and the next one begins. Event records
/// are deleted in whole segments.
pub const EVENT_SEGMENT_BYTES: u64 = 4 << 20;
/// Longest time that one segment of the event log covers.
pub const EVENT_SEGMENT_AGE: Duration = Duration::from_secs(3_600);
/// The work of one log entry, beyond which more work is left to the next entry. See
/// [`crate::State::steps_of`].
pub const ENTRY_STEPS: usize = 5_000;
/// Maximum number of devices or events that one command merges.
pub const MERGE_ITEMS_MAX: usize = 256;
/// Maximum number of a session's QoS 2 deliveries that await a PUBCOMP. A broker has far fewer in
/// flight.
pub const AWAITING_COMP_MAX: usize = 1_024;
/// Maximum number of MQTT will messages that the cluster stores.
pub const WILLS_MAX: usize = 50_000;
/// Maximum total size of the stored MQTT will messages, in bytes.
pub const WILL_BYTES_MAX: u64 = 32 << 20;
/// Maximum number of rules per MQTT account.
pub const MQTT_RULES_MAX: usize = 100;
/// The grace period for a member that the cluster has given up on. The period starts when the
/// member is removed, or when a long outage changes its status to `Cleaned`. During the grace
/// period, the node can come back and deliver the uplinks that it buffered. The value is in
/// microseconds on the cluster's monotonic clock. After this period, the cluster might reject that
/// member's buffered uplinks.
pub const CLEANED_GRACE_MICROS: u64 = 7 * 24 * 3_600 * 1_000_000;
/// Maximum number of persistent MQTT sessions.
pub const CLIENT_SESSIONS_MAX: usize = 10_000;
/// The guaranteed queue capacity of each persistent session, in entries. A queue can grow to
/// [`LONG_QUEUE_MAX`] entries if there is room under the cluster-wide limit, [`QUEUED_MAX`]. When a
/// queue is over its limit, its oldest entries are dropped, and the session counts the dropped
/// entries.
pub const SESSION_QUEUE_MAX: usize = 1_000;
/// Maximum number of entries in the queue of one persistent session. Each takes about 50 bytes.
pub const LONG_QUEUE_MAX: usize = 100_000;
/// Limit on the total number of entries across all session queues. While the total exceeds
/// `QUEUED_MAX`, each session can queue only [`SESSION_QUEUE_MAX`] entries.
pub const QUEUED_MAX: u64 = 1_000_000;
/// A connected client's queue takes events up to this length. Further ones wait in their lists.
pub const SESSION_EVENTS_MAX: usize = 2_048;
/// So many events are moved into the queue of a client when it connects.
pub const FIRST_EVENTS: usize = 256;
/// All lists together hold so many events, of 8 bytes each, for each entry that all queues may.
pub const LISTED_PER_QUEUED: u64 = 32;
/// Maximum total size of the client-published messages queued for one persistent session, in bytes.
/// If a queue exceeds this size, its oldest messages are dropped.
pub const SESSION_QUEUE_BYTES_MAX: u64 = 16 << 20;
/// Maximum total size of the messages queued for all persistent sessions, in bytes. A message that
/// is queued for several sessions is counted only once. If the total exceeds this limit, the oldest
/// messages are dropped from the session with the most queued bytes.
pub const QUEUED_BYTES_MAX: u64 = 64 << 20;

/// For so many seconds a gateway may bring an uplink that newer ones have overtaken, unless an
/// operator has chosen another time.
pub const LATE_DEFAULT_S: u32 = 30 * 86_400;
/// The longest such time that an operator can choose.
pub const LATE_MAX_S: u32 = 365 * 86_400;
