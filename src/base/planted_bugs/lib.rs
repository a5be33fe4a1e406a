//! Deliberate bugs that test the simulator's checkers. This crate lists the bugs, and lets the
//! server code check which bug is currently enabled ("planted").
//!
//! Each deliberate bug is an `if` branch in the server code. The branch runs only when [`planted`]
//! returns `true` for that bug. Each bug imitates a mistake that an engineer could plausibly make
//! in that part of the server. Unless the Cargo feature `plant` is enabled, the function
//! [`planted`] always returns `false`. When the `plant` feature is disabled, the compiler also
//! removes each bug's code and name from the binary. Only the simulator and the builds of
//! tests enable the feature `plant`. The simulator calls `plant` to enable one deliberate bug
//! for the current thread. Each run of the simulator uses one thread, so parallel tests do not
//! affect each other.
//!
//! To add a deliberate bug, add a line to the table below. Then add one `if` to the server code,
//! and put the faulty behaviour inside it. Then check with `cargo sim sabotage --bug NAME` that the
//! simulator finds the bug.

#[cfg(any(test, feature = "plant"))]
mod planting;
mod props;

#[cfg(any(test, feature = "plant"))]
pub use planting::{Planted, plant, planted};
pub use props::{as_hashed, last_response};

/// Returns whether the given deliberate bug is enabled. Without the feature `plant`, the result
/// is always `false`.
#[cfg(not(any(test, feature = "plant")))]
#[must_use]
#[inline(always)]
pub const fn planted(_: Bug) -> bool {
    false
}

/// Generates one `Bug` variant for each line of the table below. The macro also generates the
/// methods that describe the bugs to the simulator.
macro_rules! bugs {
    ($(
        #[doc = $breaks:literal]
        $bug:ident: $name:literal, [$($checker:literal),+], $scenario:literal;
    )+) => {
        /// A deliberate bug that the simulator can enable ("plant").
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Bug { $(#[doc = $breaks] $bug,)+ }

        #[cfg(any(test, feature = "plant"))]
        impl Bug {
            /// All deliberate bugs that the simulator can enable.
            pub const ALL: &[Self] = &[$(Self::$bug),+];

            /// The bug's name on the command line.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self { $(Self::$bug => $name),+ }
            }

            /// Describes in one sentence what the bug breaks.
            #[must_use]
            pub fn breaks(self) -> &'static str {
                match self { $(Self::$bug => $breaks.trim_ascii()),+ }
            }

            /// The names of the checkers that must each detect this bug.
            #[must_use]
            pub const fn catchers(self) -> &'static [&'static str] {
                match self { $(Self::$bug => &[$($checker),+]),+ }
            }

            /// The name of the scenario in which the checkers must detect this bug. The name is the
            /// scenario's file name without directory or extension.
            #[must_use]
            pub const fn scenario(self) -> &'static str {
                match self { $(Self::$bug => $scenario),+ }
            }
        }
    };
}

bugs! {
    // The following deliberate bugs affect how a node stores data on disk.
    /// The storage acknowledges a batch of writes before it is durable.
    AckBeforeFsync: "ack-before-fsync", ["S7"], "first_light";
    /// A second power failure rolls the disk back to the time of the first failure.
    StaleDisk: "stale-disk", ["S1", "S6", "S7"], "first_light";
    /// After a crash, a node starts from its last checkpoint, without the write-ahead log.
    WalNotReplayed: "wal-not-replayed", ["S1", "S6", "S7"], "first_light";
    /// A node ignores a failed fsync and keeps running instead of stopping.
    FsyncErrorIgnored: "fsync-error-ignored", ["expect"], "fsync_error_stops";
    /// A write fails on a full disk, but the storage reports success.
    FullDiskIgnored: "full-disk-ignored", ["V1"], "disk_full_each_site";
    /// A node does not verify record checksums, so it returns corrupt data.
    ChecksumUnchecked: "checksum-unchecked", ["audit"], "rot_at_rest";
    /// A node wrongly tells Raft that a log entry is on disk before the write has finished.
    EventBeforeCommit: "event-before-commit", ["S12", "S7"], "first_light";

    // Planted bugs in the handling of uplinks.
    /// A duplicate or retransmission of the latest uplink is accepted as new.
    DedupOff: "dedup-off", ["S6"], "first_light";
    /// An old uplink is wrongly accepted if its FCnt is at most 16 below the latest FCnt.
    ReplayWindow: "replay-window", ["S6"], "replay_attack";
    /// A frame with a bad MIC is accepted as long as its DevAddr matches a session.
    MicUnchecked: "mic-unchecked", ["S13"], "replay_attack";
    /// The upper 16 bits of the uplink frame counter are never incremented.
    UpperHalfFrozen: "upper-half-frozen", ["expect"], "fcnt16_wrap";
    /// A node shuts down without waiting for its pending uplinks to be committed.
    FramesDroppedAtStop: "frames-dropped-at-stop", ["S7"], "lone_node_stops";
    /// A node that restarts after a partition drops the uplinks that it has just received.
    RestartUndrained: "restart-undrained", ["S7"], "netsplit_reboot_busy";

    // The following deliberate bugs affect uplinks that the cluster cannot commit immediately.
    /// A delayed uplink is rejected if a newer one has already been committed.
    LateFramesRefused: "late-frames-refused", ["S7"], "netsplit_rejoin";
    /// The cluster does not record gaps in a device's uplink frame counters.
    GapsForgotten: "gaps-forgotten", ["S7"], "netsplit_rejoin";
    /// A partitioned node acknowledges an uplink before saving it to disk.
    AckBeforeBuffer: "ack-before-buffer", ["S7"], "netsplit_2_1";
    /// After a restart, a node forgets the uplinks that it had buffered on disk.
    BufferNotRestored: "buffer-not-restored", ["S7"], "netsplit_restart";
    /// A partitioned node wrongly reuses downlink frame counters after a restart.
    FCntNotRestored: "fcnt-not-restored", ["S1"], "netsplit_restart";
    /// When a node's uplink buffer is full, even acknowledged uplinks are dropped.
    FullBufferDropsAll: "full-buffer-drops-all", ["S7"], "netsplit_full_hold";
    /// A node falsely reports that all its buffered uplinks have been committed.
    SettledTooEarly: "settled-too-early", ["S7"], "netsplit_settled";

    // Planted bugs in the handling of unreachable and returning cluster members. When a member has
    // been unreachable for a long time, the leader marks it as `Cleaned` and stops waiting for it.
    /// A re-elected leader does not reset its timers for unreachable members.
    CleanedTooEarly: "cleaned-too-early", ["S16"], "autoclean_flapping";
    /// The leader ignores the minimum cluster size when it gives up on an unreachable member.
    CleanedBelowLeast: "cleaned-below-least", ["S16"], "netsplit_longer_than_autoclean";
    /// A node without a quorum tries to mark unreachable members as `Cleaned`.
    CleanedByMinority: "cleaned-by-minority", ["S16"], "autoclean_returns";
    /// A member that stays unreachable is never marked as `Cleaned`.
    NeverCleaned: "never-cleaned", ["V6"], "autoclean_returns";
    /// The cluster reassigns an unreachable node's downlink frame counters.
    TwoAllocators: "two-allocators", ["S2"], "autoclean_returns";
    /// A reconnected member is wrongly marked as up while it is still catching up.
    HealingSkipped: "healing-skipped", ["S17"], "autoclean_returns";
    /// The leader restarts the next member before the previous one is back up.
    RebootedTogether: "rebooted-together", ["S17"], "netsplit_reboot";

    // The following deliberate bugs affect device activation.
    /// The state machine skips the DevNonce check, so a DevNonce can be reused.
    DevNonceOutsideApply: "dev-nonce-outside-apply", ["S4"], "first_light";
    /// The server forgets past DevNonces, so it accepts a replayed join-request.
    DevNonceForgotten: "dev-nonce-forgotten", ["S4"], "replay_attack";
    /// The server wrongly uses the same JoinNonce in every join-accept for a device.
    JoinNonceRepeats: "join-nonce-repeats", ["S5"], "join_storm";
    /// A join-request ends the pending session, although it may be older than that session.
    PendingSessionEnds: "pending-session-ends", ["S7", "V5"], "late_join_request";
    /// A node tries only the first of the sessions that share the DevAddr of an uplink.
    DevAddrTakenAsUnique: "dev-addr-taken-as-unique", ["S7", "V5"], "foreign_gateways";
    /// A node that has forwarded a join-request takes it back while the join server is being asked.
    JoinServerAskedTwice: "join-server-asked-twice", ["S40"], "join_server";
    /// A node takes any JoinAns for the answer to its request.
    JoinAnsUnmatched: "join-ans-unmatched", ["S40"], "join_server";
    /// A relay's trusted entry is not renewed when its device joins again.
    RelayEntryKept: "relay-entry-kept", ["S42"], "relay";
    /// A downlink to a relay takes the counter of the end device's frame in it.
    RelayUnderDeviceCounter: "relay-under-device-counter", ["S1", "S2"], "relay";
    /// Each node forwards the copies that it has received of a visitor's frame.
    RoamingFromEachNode: "roaming-from-each-node", ["S41"], "roaming";
    /// A partner's asynchronous answer is dropped unless it reaches the node that asked.
    RoamingAnswerStaysLocal: "roaming-answer-stays-local", ["S41"], "roaming";
    /// A partner can have any number of downlinks sent with the token of one uplink.
    RoamingTokenReused: "roaming-token-reused", ["S41"], "roaming";
    /// A partner's token is cut to the length of a gateway's context.
    RoamingTokenCut: "roaming-token-cut", ["S41"], "roaming";
    /// A node without a quorum takes the next JoinNonce, as the other side does.
    JoinLanesShared: "join-lanes-shared", ["S5"], "local_join_both_sides";
    /// The log reserves the frame counters that a node has used after a local join.
    LocalFCntsReserved: "local-f-cnts-reserved", ["S2"], "local_join";
    /// A node that restarts forgets the joins that it has answered without a quorum.
    LocalJoinNotRestored: "local-join-not-restored", ["S7"], "local_join_restart";
    /// A buffered uplink after a local join ends the session that the other side has begun.
    LocalJoinEndsSessions: "local-join-ends-sessions", ["S7"], "local_join_both_sides";

    // Planted bugs in the handling of downlinks.
    /// A node without a quorum sends an item while its disk says that the item waits.
    LocalItemSentUnwritten: "local-item-sent-unwritten", ["S8"], "local_downlink";
    /// A node that restarts without a quorum forgets which values of AFCntDown it has used.
    AFCntNotRestored: "a-f-cnt-not-restored", ["S1", "S2"], "local_downlink_restart";
    /// When a node restarts, its reserved downlink frame counters are wrongly issued again.
    CounterReuseAfterRestart: "counter-reuse-after-restart", ["S1"], "first_light";
    /// The reply to a retransmitted uplink has new content but the same FCnt.
    RepeatRebuilt: "repeat-rebuilt", ["S1"], "rough_weather";
    /// The downlink FCnt restarts along with the uplink FCnt, under the same keys.
    ResetRestartsDownlinks: "reset-restarts-downlinks", ["S1"], "abp_reset";
    /// A node wrongly sends downlink FCnts out of order (1, 0, 3, 2), even unreserved FCnts.
    CounterOutOfOrder: "counter-out-of-order", ["S3"], "first_light";
    /// An unconfirmed downlink stays queued and is sent a second time.
    ItemSentTwice: "item-sent-twice", ["S8"], "first_light";
    /// An unconfirmed downlink is wrongly queued again if no TX_ACK arrives.
    RequeuedAfterSilence: "requeued-after-silence", ["S8"], "rough_weather";
    /// A queue item that a join flushes or that no gateway confirms leaves no event.
    ItemDroppedSilently: "item-dropped-silently", ["S8"], "netsplit_queued_downlinks";
    /// An unacknowledged confirmed downlink is retried forever.
    ConfirmedWithoutEnd: "confirmed-without-end", ["S8"], "first_light";
    /// A device's queued downlinks are sent newest first instead of oldest first.
    QueueLifo: "queue-lifo", ["S8"], "swarm";
    /// The reply to a confirmed uplink never carries a queued downlink.
    AckStarvesQueue: "ack-starves-queue", ["V7"], "first_light";
    /// A downlink is sent even though its receive window has already closed.
    LateWindow: "late-window", ["V5"], "slow_disk";
    /// After a gateway has reported a collision, no other window is tried.
    NoRx2AfterCollision: "no-rx2-after-collision", ["V5"], "tx_ack_lost";
    /// Every downlink is sent at 20 dBm or more, ignoring any lower power limit.
    TooLoud: "too-loud", ["S20"], "first_light";
    /// ADR keeps its history after a change, and so spends the same spare SNR twice.
    AdrKeepsHistory: "adr-keeps-history", ["expect"], "adr_near";
    /// A join-accept has a CFList in spite of the dwell time.
    DwellTimeIgnored: "dwell-time-ignored", ["S20"], "dwell_time";
    /// A confirmed class C downlink is repeated until it is acknowledged, however often.
    ClassCWithoutEnd: "class-c-without-end", ["S8"], "class_c";
    /// A LoRaWAN 1.1 downlink with an application's item takes NFCntDown.
    ItemUnderNetworkCounter: "item-under-network-counter", ["S33"], "lorawan_1_1";
    /// Ping slots are computed from UTC, without the leap seconds.
    PingSlotFromUtc: "ping-slot-from-utc", ["S34"], "class_b";
    /// The frame counter of a multicast group is deleted with the group.
    MulticastCounterForgotten: "multicast-counter-forgotten", ["S35"], "multicast";
    /// Parity fragments are computed from the wrong row of the matrix.
    FuotaWrongParity: "fuota-wrong-parity", ["S36"], "fuota";
    /// A node keeps the air time of its gateways to itself, so that a failover loses it.
    AirtimeNotShared: "airtime-not-shared", ["S20"], "duty_cycle_failover";
    /// A node does not read the air time of its gateways from its disk when it starts.
    AirtimeNotRestored: "airtime-not-restored", ["S20"], "duty_cycle";

    // The following deliberate bugs are visible to MQTT or API clients.
    /// When a node restarts, the messages queued for its MQTT clients are lost.
    QueueLostAtStart: "queue-lost-at-start", ["S19"], "rough_weather";
    /// Snapshots omit persistent MQTT sessions, so a restart loses the sessions.
    SessionNotInSnapshot: "session-not-in-snapshot", ["S19"], "first_light";
    /// Unacknowledged QoS 1 and 2 messages are not resent when a client reconnects.
    NotSentAgain: "not-sent-again", ["S19"], "rough_weather";
    /// A new retained message does not replace the previous one on the same topic.
    RetainedNotReplaced: "retained-not-replaced", ["S19"], "swarm";
    /// A SUBACK is sent too early, before the other nodes know of the subscription.
    SubackBeforeRoute: "suback-before-route", ["S19"], "broker_rounds";
    /// When a peer's link fails, the peer's subscriptions are forgotten for good.
    RoutesForgottenAtCut: "routes-forgotten-at-cut", ["V2"], "partition_keeps_live_routes";
    /// A node does not resend its MQTT subscriptions to a peer that has restarted.
    RoutesNotCopiedAgain: "routes-not-copied-again", ["V2"], "node_kill_routes";
    /// QoS 1 and 2 messages for an unreachable node are dropped, not buffered.
    MaskedGetsNothing: "masked-gets-nothing", ["S19"], "partition_keeps_live_routes";
    /// With `routing.mode = ring`, a node tells its peers it has no subscribers.
    HolderForgetsItself: "holder-forgets-itself", ["S19"], "ring_rounds";
    /// A clean-session MQTT client can be connected to two nodes at the same time.
    TakeOverIgnored: "take-over-ignored", ["S19"], "broker_rounds";
    /// An MQTT will is published twice, once locally and once through the Raft log.
    WillTwice: "will-twice", ["S19"], "broker_rounds";
    /// When a node dies, no other node publishes the wills of its MQTT clients.
    WillDiesWithNode: "will-dies-with-node", ["S19"], "node_kill_routes";
    /// Messages queued for a departed shared subscriber are not redistributed.
    SharedNotReassigned: "shared-not-reassigned", ["S19"], "broker_rounds";
    /// The API reports a downlink as queued before the cluster has committed it.
    ResponseBeforeCommit: "response-before-commit", ["S9"], "api_histories";
    /// Repeating an API read returns the previous result instead of current data.
    StaleRead: "stale-read", ["S9"], "api_histories";
    /// Only the API checks `ifUpdatedAt`, and the state machine does not check it again.
    VersionUnchecked: "version-unchecked", ["S24"], "admins_netsplit";
    /// A node that answers in place of an unreachable owner records the uplink as accepted again.
    RecordedTwice: "recorded-twice", ["S27"], "admins_netsplit";

    /// A batch moves each device as soon as it has checked that one.
    BatchHalfDone: "batch-half-done", ["S25"], "admins_netsplit";
    /// A node acknowledges a logout, and does not put it into the log.
    LogoutUncommitted: "logout-uncommitted", ["S26"], "admins_netsplit";
    /// A change of several devices leaves no record in the audit log.
    BatchNotAudited: "batch-not-audited", ["S38"], "admins_netsplit";
    /// A node does not say who has asked for a command.
    CallerForgotten: "caller-forgotten", ["S38"], "admins_netsplit";
    /// Only the node that takes a code checks that it is unused, and `apply` does not.
    CodeCheckedByNode: "code-checked-by-node", ["S39"], "admins_access";
    /// A node serves from old data, without raising its feature level first.
    OldDataServed: "old-data-served", ["S28"], "admins_upgrade";
    /// A node does not record in the log that it has sent an alert.
    MailUnrecorded: "mail-unrecorded", ["S31"], "alerts_once";

    // Planted bugs in the MAC dialogue and in the use of gateways.
    /// The server keeps its picture of a device that has gone back to full power.
    BackOffIgnored: "back-off-ignored", ["V8"], "path_fades";
    /// A device that has enabled all channels gets a mask for one bank only.
    MaskOfOneBank: "mask-of-one-bank", ["V8"], "sub_band_forgotten";
    /// Downlinks that a gateway refuses use up the tries of a MAC request, for good.
    RefusalsUseUpTries: "refusals-use-up-tries", ["V8"], "gateway_refuses_requests";
    /// A repeated DlChannelAns is taken for the answer to the next request.
    OldAnswerTaken: "old-answer-taken", ["V8"], "rx1_moved";
    /// An uplink with TxParamSetupAns gets no downlink, so the device repeats it.
    TxParamAnsUnanswered: "tx-param-ans-unanswered", ["V9"], "sticky_answers";
    /// A class C downlink is booked on the counter that a gateway had before its restart.
    ClassCOnOldCounter: "class-c-on-old-counter", ["S20"], "class_c_gateway_restarts";
    /// A class C frame is left to a gateway that has to put it behind other frames.
    ImmeToBusyGateway: "imme-to-busy-gateway", ["S3", "S35"], "class_c_busy_gateway";
    /// Each start of a node books air time on all gateways.
    RestartBooksAirtime: "restart-books-airtime", ["V10"], "duty_cycle_restarts";
    /// A node asks a gateway for a downlink that overlaps another.
    ScheduleIgnored: "schedule-ignored", ["S29"], "join_storm";
    /// A buffered uplink enters the log without being marked as late.
    LateUnmarked: "late-unmarked", ["V4"], "netsplit_2_1";
    /// A node goes on with its downlink frame counters after another has got newer ones.
    OldRangeKept: "old-range-kept", ["S11"], "partition_flapping";

    // Planted bugs in integrations.
    /// An integration records the position of what it has read, and not of what has arrived.
    PositionBeforeDelivery: "position-before-delivery", ["S32"], "integration_failover";
    /// After an event has failed, an integration goes on with the next one of that device.
    SendsAfterFailure: "sends-after-failure", ["S32"], "integration_failover";
    /// An integration moves past an event that its target refuses, and does not list it.
    SetAsideForgotten: "set-aside-forgotten", ["S32"], "integration_failover";
    /// The owner of an integration keeps it, although only other nodes reach its target.
    UnreachableOwnerStays: "unreachable-owner-stays", ["S37"], "readings_arrive";
    /// An uplink whose codec is late becomes an event without its values.
    ValuesNotAwaited: "values-not-awaited", ["S37"], "readings_arrive";
    /// The uplinks of a gateway's backlog are refused if newer ones have come first.
    BacklogRefused: "backlog-refused", ["S7"], "readings_arrive";
    /// A late uplink is taken for a copy, because its device has used that counter before.
    ReusedFCntRefused: "reused-fcnt-refused", ["S7"], "abp_reset_in_split";
    /// An integration sets events aside, and no alert says so.
    SetAsideUntold: "set-aside-untold", ["S37"], "readings_arrive";
    /// A node that takes over an integration begins with the oldest event.
    DeliveryStartsOver: "delivery-starts-over", ["S32"], "integration_failover";

    // Planted bugs that only appear in a cluster of several nodes.
    /// A restarted leader keeps leading in its old term, even if it lost log entries.
    LeaderRestore: "leader-restore", ["S10"], "leader_restore_lost_tail";
    /// A node that takes over a device reuses the old node's downlink counters.
    RangeReusedByNewOwner: "range-reused-by-new-owner", ["S2"], "node_dies_between_uplink_and_rx2";
    /// A downlink is routed via the node with the oldest PULL_DATA, not the newest.
    StalePath: "stale-path", ["V5"], "gateway_moves_node";
    /// A follower answers API calls from its local state, even if that is stale.
    ReadWithoutBarrier: "read-without-barrier", ["S9"], "cluster_api_histories";
    /// A leader with a full disk fails to transfer leadership to a node with free space.
    FullLeaderStays: "full-leader-stays", ["expect"], "disk_full_leader";
    /// A leader with a broken link fails to transfer leadership to a better-connected node.
    BrokenLinkIgnored: "broken-link-ignored", ["expect"], "netsplit_one_link";
    /// A node with a copied data folder votes in Raft as if it were up to date.
    CopyTrusted: "copy-trusted", ["S10"], "restored_folder";
    /// A node that restarts while joining the cluster retries with a new request ID.
    AdmissionRenamed: "admission-renamed", ["S22"], "joiner_loses_power";
    /// Discovery wrongly forms a cluster without a majority of the expected nodes.
    BootstrapWithoutMajority: "bootstrap-without-majority", ["S10"], "discovery_wrong_answers";
    /// Events expire too early if the leader's wall clock is ahead.
    AgeByWallClock: "age-by-wall-clock", ["S7"], "clock_days_ahead";
    /// Peers fail to check a wiped node's Raft ID, and mistake the node for the old member.
    FormerSelf: "former-self", ["S22"], "former_self";
    /// Nodes ignore a peer's new address, and keep using the one in the Raft log.
    OldAddressOnly: "old-address-only", ["V1"], "new_addresses";
    /// Downlink frame counters are wrongly reused after recovery from a lost majority.
    CounterReuseAfterRecovery: "counter-reuse-after-recovery", ["S1"], "majority_lost_for_good";
    /// A node wrongly replies to a peer that does not know the cluster cookie.
    CookieUnchecked: "cookie-unchecked", ["S15"], "dedup_across_nodes";

    // Planted bugs in the history's store.
    /// A holder confirms the rows that it has fetched before they are on its disk.
    PullConfirmedEarly: "pull-confirmed-early", ["S18"], "history_slow_holder";
    /// A holder never fetches the rows that it has missed.
    NoAntiEntropy: "no-anti-entropy", ["V3"], "history_member_returns";
    /// A holder drops tombstones although other members have not agreed.
    TombstonesForgotten: "tombstones-forgotten", ["S18"], "history_long_split";
    /// After a restart, a member's Lamport clock begins at 0.
    ClockFromZero: "lamport-from-zero", ["S18"], "history_clocks_apart";
    /// A holder calls its copy whole although it has not filled it yet.
    EveryCopyWhole: "every-copy-whole", ["S18"], "history_damaged_file";
    /// A note that is written while a member is missing is not kept as its writer's version.
    LosingNoteDropped: "losing-note-dropped", ["S18"], "history_note_conflicts";
    /// A counter's new cell gets the name of a closed one, and competes with it.
    CellNameReused: "cell-name-reused", ["S30"], "history_clocks_apart";

    // The following deliberate bugs involve secrets, limits, hostile input and determinism.
    /// An encrypted secret leaks, because its plaintext is copied into the nonce.
    KeyInClear: "key-in-clear", ["S14"], "first_light";
    /// A device's root key is written to the log output when the device activates.
    SecretInLog: "secret-in-log", ["S14"], "first_light";
    /// A node drops a malformed gateway datagram without counting it.
    SilentRefusal: "silent-refusal", ["refusals"], "malformed_flood";
    /// A node fails to limit the size of its list of unregistered gateways.
    UnknownGatewaysUnbounded: "unknown-gateways-unbounded", ["S21"], "replay_attack";
    /// A connection's writer task keeps running after the connection has closed.
    ConnectionLeak: "connection-leak", ["S21"], "clients_come_and_go";
    /// A node panics if a gateway sends a datagram that is not valid UTF-8.
    PanicOnInput: "panic-on-input", ["S22"], "rough_weather";
    /// The changes made by a log entry are reported in a nondeterministic order.
    HashOrder: "hash-order", ["S23"], "first_light";
}
