//! Raft settings. The values are tuned for a local network and slow disks.
//!
//! Sources for the values in this module: openraft's configuration reference, and measurements in
//! the simulator.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use openraft::{Config, SnapshotPolicy};

/// The configurable Raft settings. In production, only the node-specific settings vary. Tests also
/// override the tuning values. [`Settings::default`] contains the settings for production.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Settings {
    /// Raft id of this node. A Raft id is never reused for another node.
    pub raft_id: u64,
    /// Raft ids of the initial voters of a new cluster. All initial voters must be configured with
    /// the same initial voters. A node that joins an existing cluster leaves `initial_voters`
    /// empty.
    pub initial_voters: BTreeSet<u64>,
    /// Number of new log entries that triggers a snapshot.
    pub snapshot_entries: u64,
    /// Total size of new log entries, in bytes, that triggers a snapshot regardless of the number
    /// of entries. A state of more than four times this size has its snapshots less often.
    pub snapshot_bytes: u64,
    /// Size of one snapshot chunk in bytes, at most [`store::CHUNK_BYTES`].
    pub chunk_bytes: usize,
    /// Number of log entries to retain even though a snapshot already covers them. A follower that
    /// lags only slightly can then be sent the missing entries instead of a whole snapshot.
    pub keep_entries: u64,
    /// Memory limit for caching the latest log entries, in bytes. Entries that are not yet durable
    /// stay in memory even if the cache exceeds its limit.
    pub cache_bytes: usize,
    /// How often the node checks whether a full disk has free space again.
    pub full_retry: Duration,
    /// The minimum log position (term and index) that this node requires of a candidate before
    /// voting for it. The value is set only if this node might have lost log entries, for example
    /// by booting from an old copy of its data folder. The required log position covers every entry
    /// that this node acknowledged before it lost data. A candidate with an older log might lack a
    /// committed entry, so this node does not vote for it. This node does not run for election
    /// until its own log has caught up to the required position.
    pub floor: Option<(u64, u64)>,
    /// Whether this node is a witness: a member that votes in Raft but serves no gateways or
    /// clients. A witness takes part in elections like any other voter, so it can become the
    /// leader. A witness does not stay leader: it hands over the leadership as soon as another
    /// voter has all log entries.
    pub witness: bool,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            raft_id: 1,
            initial_voters: BTreeSet::from([1]),
            snapshot_entries: 50_000,
            snapshot_bytes: 32 * 1024 * 1024,
            // A chunk ends with the record that fills it, and redb rounds up to a power of two.
            chunk_bytes: store::CHUNK_BYTES - 8 * 1024,
            keep_entries: 1_000,
            cache_bytes: 8 * 1024 * 1024,
            full_retry: Duration::from_millis(500),
            floor: None,
            witness: false,
        }
    }
}

/// The node rejects client proposals when the free disk space falls below this number of bytes. The
/// remaining disk space is reserved for votes, snapshots and log purges.
pub const LOW_SPACE_BYTES: u64 = 16 * 1024 * 1024;

/// The leader lease: after a voter hears from the leader, the voter refuses to elect another leader
/// for this long.
pub(crate) const LEASE: Duration = Duration::from_millis(LEASE_MS);
const LEASE_MS: u64 = 800;

/// Maximum size of a command in bytes.
pub(crate) const COMMAND_MAX_BYTES: usize = 1024 * 1024;

/// Maximum number of log entries that are applied in one call.
pub(crate) const APPLY_ENTRIES: usize = 256;

impl Settings {
    /// Returns the configuration for openraft.
    pub(crate) fn config(&self) -> Result<Arc<Config>, openraft::ConfigError> {
        let config = Config {
            cluster_name: "tern".to_string(),
            // openraft's defaults are too short for slow disks: 50 ms for heartbeats, and 150 to
            // 300 ms for the election timeout. A follower waits for the lease and the election
            // timeout from the last heartbeat on, so more heartbeats would not hasten a failover.
            // This is also the time that a follower has to answer one.
            heartbeat_interval: 250,
            // A follower that has just answered gets none. openraft allows less than 150 ms here.
            heartbeat_min_interval: Some(95),
            election_timeout_min: 400,
            // openraft also uses the maximum election timeout as the duration of the leader lease.
            // After each message from the leader, a voter refuses to elect another leader until the
            // lease has expired.
            election_timeout_max: LEASE_MS,
            // A leader that hears nothing from the other nodes must stop sending heartbeats, so
            // that another node can be elected. `quorum_loss_probe_interval` must be at least the
            // leader lease plus the maximum election timeout.
            quorum_loss_probe_interval: Some(2_000),
            enable_pre_vote: Some(true),
            // A node that might have lost log entries boots with elections disabled. The node
            // enables elections when its log has caught up to the position in `Settings::floor`.
            enable_elect: self.floor.is_none(),
            // A leader that restarts waits for an ordinary election. To stand at once could unseat
            // its successor, and would ignore `enable_elect`.
            enable_leader_restore: Some(false),
            // If a member has fewer log entries than it acknowledged earlier, the member's disk has
            // lost data. The leader must report this data loss as an error, rather than silently
            // resend the missing entries.
            allow_log_reversion: Some(false),
            snapshot_policy: SnapshotPolicy::LogsSinceLast(self.snapshot_entries),
            max_in_snapshot_log_to_keep: self.keep_entries,
            purge_batch_size: 256,
            max_payload_entries: 300,
            max_append_entries: Some(4_096),
            ..Config::default()
        };
        config.validate().map(Arc::new)
    }
}
