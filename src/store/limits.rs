//! Limits on every list, queue and map of the state that can grow. Nodes with different limits
//! would compute different states, so a changed limit needs a new feature level.

use clock::Duration;

/// The highest feature level that this version of Tern knows. A log entry that needs a higher
/// feature level stops the node. The rules and limits of a level apply only when
/// `State::feature_level` has reached that level.
pub const FEATURE_LEVEL: u32 = 9;
/// The feature level of a cluster that version 0.1.0 has founded. The first log entry of version
/// 0.1.0 contains no feature level.
pub const RELEASED_LEVEL: u32 = 2;
/// Maximum length of an encoded log entry, in bytes.
pub const ENTRY_BYTES_MAX: usize = 8 << 20;
/// Maximum time that one log entry can add to the leader ticks, in microseconds. The limit is one
/// day, because an idle cluster may write no log entry for a whole day. The time does not include
/// periods in which the leader's process was suspended.
pub const ELAPSED_MICROS_MAX: u64 = 24 * 3_600 * 1_000_000;
/// The value of [`ELAPSED_MICROS_MAX`] for feature levels below 3, in microseconds.
pub const ELAPSED_MICROS_MAX_LEVEL_2: u64 = 60_000_000;
/// Maximum number of answers that are stored for retries. Answers about frames have their own
/// limit.
pub const REPLIES_MAX: usize = 16_384;
/// Maximum number of members in a cluster, not counting removed members.
pub const MEMBERS_MAX: usize = 9;
/// Maximum number of tombstones of removed members. If there are too many tombstones, the oldest
/// ones are deleted.
pub const REVOKED_MAX: usize = 1_000;
/// Maximum number of downlinks that wait for one device.
pub const DEVICE_QUEUE_MAX: usize = 256;
/// Maximum number of devices that one command imports. Applying the largest import takes a few
/// milliseconds.
pub const IMPORT_DEVICES_MAX: usize = 256;
/// Maximum length of an application payload in a downlink, in bytes. No region allows a longer
/// payload.
pub const DOWNLINK_BYTES_MAX: usize = 242;
/// Maximum number of ended device sessions whose downlink counters are recorded.
pub const RETIRED_MAX: usize = 100_000;
/// Age at which event rows are deleted.
pub const EVENT_AGE_MAX: Duration = Duration::from_secs(7 * 24 * 3_600);
/// Maximum size of all stored event rows, in bytes.
pub const EVENT_BYTES_MAX: u64 = 1 << 30;
/// Size in bytes at which a segment of the event log is full and the next one begins. Event rows
/// are deleted in whole segments.
pub const EVENT_PIECE_BYTES: u64 = 4 << 20;
/// Longest time that one segment of the event log covers.
pub const EVENT_PIECE_AGE: Duration = Duration::from_secs(3_600);
/// The feature level from which the limits on a single persistent MQTT session apply. Level 3 also
/// adds the MQTT 5 properties of subscriptions, and the expiry interval in a DISCONNECT packet.
pub const SESSIONS_LEVEL: u32 = 3;
/// From this feature level on, [`mqtt::LOOKUP_BUDGET`] limits each search for the subscribers of a
/// topic.
pub const LOOKUP_LEVEL: u32 = 4;
/// From this feature level on, leader ticks determine the age of event rows. A log entry can then
/// also set the state time back.
pub const CLOCKS_LEVEL: u32 = 5;
/// From this feature level on, the log accepts frames that had to wait while newer frames of the
/// same device were accepted.
pub const LATE_LEVEL: u32 = 6;
/// From this feature level on, a member that was given up or removed can return with its frames and
/// its MQTT clients. The node that hears a device gets its downlink counter values at once, queues
/// can be longer than [`SESSION_QUEUE_MAX`], and the log contains settings of the cluster.
pub const RETURN_LEVEL: u32 = 7;
/// From this feature level on, the log contains wills, shared subscriptions and the rules of MQTT
/// accounts. Members that know this level exchange routes and messages.
pub const BROKER_LEVEL: u32 = 8;
/// From this feature level on, an empty cluster can end in order to join another one.
pub const DISSOLVE_LEVEL: u32 = 9;
/// Maximum number of wills in the state.
pub const WILLS_MAX: usize = 50_000;
/// Maximum size of all wills in the state, in bytes.
pub const WILL_BYTES_MAX: u64 = 32 << 20;
/// Maximum number of rules of one MQTT account.
pub const MQTT_RULES_MAX: usize = 100;
/// Time for which the frames of a member count that was given up or removed, in leader ticks
/// (microseconds). After this time, the log may refuse them.
pub const CLEANED_HOLD_MICROS: u64 = 7 * 24 * 3_600 * 1_000_000;
/// Maximum number of persistent MQTT sessions.
pub const CLIENT_SESSIONS_MAX: usize = 10_000;
/// Maximum number of subscriptions in one persistent session.
pub const SUBSCRIPTIONS_MAX: usize = 100;
/// Each persistent session can have this many entries in its queue. A longer queue loses its oldest
/// entries if [`QUEUED_MAX`] or [`LONG_QUEUE_MAX`] is exceeded. The state counts the lost entries.
pub const SESSION_QUEUE_MAX: usize = 1_000;
/// Maximum number of entries in the queue of one persistent session. An entry for an event takes
/// about 50 bytes.
pub const LONG_QUEUE_MAX: usize = 100_000;
/// Number of entries in all queues together, above which no queue may be longer than
/// [`SESSION_QUEUE_MAX`].
pub const QUEUED_MAX: u64 = 1_000_000;
/// Maximum size of the clients' messages that wait for one persistent session, in bytes. If a queue
/// exceeds this size, its oldest messages are dropped.
pub const SESSION_QUEUE_BYTES_MAX: u64 = 16 << 20;
/// Limit on the total size of the messages that wait in the queues of persistent sessions, in
/// bytes. A message that waits for several sessions counts only once. If all waiting messages
/// together exceed this size, the session with the most waiting bytes loses its oldest messages.
pub const QUEUED_BYTES_MAX: u64 = 64 << 20;
/// Maximum number of topics with a retained message.
pub const RETAINED_MAX: usize = 20_000;
/// Maximum size of all retained messages, in bytes.
pub const RETAINED_BYTES_MAX: u64 = 64 << 20;
