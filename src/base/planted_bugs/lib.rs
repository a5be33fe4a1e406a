//! Deliberate bugs that test the simulator's checkers. This crate lists the bugs, and lets the
//! server code check which bug is currently enabled ("planted").
//!
//! Each deliberate bug is an `if` branch in the server code. The branch runs only when [`planted`]
//! returns `true` for that bug. Each bug imitates a mistake that an engineer could plausibly make
//! in that part of the server. Unless the Cargo feature `plant` is enabled, the function
//! [`planted`] always returns `false`. When the `plant` feature is disabled, the compiler also
//! removes each bug's code and name from the binary. Only the simulator and the builds of
//! tests enable the feature `plant`. The simulator calls `plant` to enable a deliberate bug
//! for the current thread. Each run of the simulator uses one thread, so parallel tests do not
//! affect each other.
//!
//! To add a deliberate bug, add a line to the table below. Then add one `if` to the server code,
//! and put the faulty behaviour inside it. Name its scenario and its checkers in
//! sim/planted/catches.txt, and check with `cargo sim sabotage --bug NAME` that they find it.
//!
//! The same feature enables the marks of [`sometimes`].

mod marks;
#[cfg(any(test, feature = "plant"))]
mod planting;
mod props;

pub use marks::sometimes;
#[cfg(feature = "plant")]
pub use marks::take_marks;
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
        $bug:ident: $name:literal;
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
        }
    };
}

bugs! {
    // The following deliberate bugs affect how a node stores data on disk.
    /// The storage acknowledges a batch of writes before it is durable.
    AckBeforeFsync: "ack-before-fsync";
    /// A second power failure rolls the disk back to the time of the first failure.
    StaleDisk: "stale-disk";
    /// After a crash, a node starts from its last checkpoint, without the write-ahead log.
    WalNotReplayed: "wal-not-replayed";
    /// A node ignores a failed fsync and keeps running instead of stopping.
    FsyncErrorIgnored: "fsync-error-ignored";
    /// A write fails on a full disk, but the storage reports success.
    FullDiskIgnored: "full-disk-ignored";
    /// A node does not verify record checksums, so it returns corrupt data.
    ChecksumUnchecked: "checksum-unchecked";
    /// A node wrongly tells Raft that a log entry is on disk before the write has finished.
    EventBeforeCommit: "event-before-commit";

    // Planted bugs in the handling of uplinks.
    /// A duplicate or retransmission of the latest uplink is accepted as new.
    DedupOff: "dedup-off";
    /// An old uplink is wrongly accepted if its FCnt is at most 16 below the latest FCnt.
    ReplayWindow: "replay-window";
    /// A frame with a bad MIC is accepted as long as its DevAddr matches a session.
    MicUnchecked: "mic-unchecked";
    /// The upper 16 bits of the uplink frame counter are never incremented.
    UpperHalfFrozen: "upper-half-frozen";
    /// A node shuts down without waiting for its pending uplinks to be committed.
    FramesDroppedAtStop: "frames-dropped-at-stop";
    /// A node that restarts after a partition drops the uplinks that it has just received.
    RestartUndrained: "restart-undrained";

    // The following deliberate bugs affect uplinks that the cluster cannot commit immediately.
    /// A delayed uplink is rejected if a newer one has already been committed.
    LateFramesRefused: "late-frames-refused";
    /// The cluster does not record gaps in a device's uplink frame counters.
    GapsForgotten: "gaps-forgotten";
    /// A partitioned node acknowledges an uplink before saving it to disk.
    AckBeforeBuffer: "ack-before-buffer";
    /// After a restart, a node forgets the uplinks that it had buffered on disk.
    BufferNotRestored: "buffer-not-restored";
    /// A partitioned node wrongly reuses downlink frame counters after a restart.
    FCntNotRestored: "fcnt-not-restored";
    /// The uplinks that make room in a full buffer are deleted, and not moved to the inbox.
    OverflowDropped: "overflow-dropped";
    /// A node falsely reports that all its buffered uplinks have been committed.
    SettledTooEarly: "settled-too-early";

    // Planted bugs in the handling of unreachable and returning cluster members. When a member has
    // been unreachable for a long time, the leader marks it as `Cleaned` and stops waiting for it.
    /// A re-elected leader does not reset its timers for unreachable members.
    CleanedTooEarly: "cleaned-too-early";
    /// The leader ignores the minimum cluster size when it gives up on an unreachable member.
    CleanedBelowLeast: "cleaned-below-least";
    /// A node without a quorum tries to mark unreachable members as `Cleaned`.
    CleanedByMinority: "cleaned-by-minority";
    /// A member that stays unreachable is never marked as `Cleaned`.
    NeverCleaned: "never-cleaned";
    /// The cluster reassigns an unreachable node's downlink frame counters.
    TwoAllocators: "two-allocators";
    /// A reconnected member is wrongly marked as up while it is still catching up.
    HealingSkipped: "healing-skipped";
    /// The leader restarts the next member before the previous one is back up.
    RebootedTogether: "rebooted-together";

    // The following deliberate bugs affect device activation.
    /// The state machine skips the DevNonce check, so a DevNonce can be reused.
    DevNonceOutsideApply: "dev-nonce-outside-apply";
    /// The server forgets past DevNonces, so it accepts a replayed join-request.
    DevNonceForgotten: "dev-nonce-forgotten";
    /// The server wrongly uses the same JoinNonce in every join-accept for a device.
    JoinNonceRepeats: "join-nonce-repeats";
    /// A join-request ends the pending session, although it may be older than that session.
    PendingSessionEnds: "pending-session-ends";
    /// A node tries only the first of the sessions that share the DevAddr of an uplink.
    DevAddrTakenAsUnique: "dev-addr-taken-as-unique";
    /// A node that has forwarded a join-request takes it back while the join server is being asked.
    JoinServerAskedTwice: "join-server-asked-twice";
    /// A node takes any JoinAns for the answer to its request.
    JoinAnsUnmatched: "join-ans-unmatched";
    /// A relay's trusted entry is not renewed when its device joins again.
    RelayEntryKept: "relay-entry-kept";
    /// A downlink to a relay takes the counter of the end device's frame in it.
    RelayUnderDeviceCounter: "relay-under-device-counter";
    /// Each node forwards the copies that it has received of a visitor's frame.
    RoamingFromEachNode: "roaming-from-each-node";
    /// A partner's asynchronous answer is dropped unless it reaches the node that asked.
    RoamingAnswerStaysLocal: "roaming-answer-stays-local";
    /// A partner can have any number of downlinks sent with the token of one uplink.
    RoamingTokenReused: "roaming-token-reused";
    /// A partner's token is cut to the length of a gateway's context.
    RoamingTokenCut: "roaming-token-cut";
    /// A node without a quorum takes the next JoinNonce, as the other side does.
    JoinLanesShared: "join-lanes-shared";
    /// The log reserves the frame counters that a node has used after a local join.
    LocalFCntsReserved: "local-f-cnts-reserved";
    /// A node that restarts forgets the joins that it has answered without a quorum.
    LocalJoinNotRestored: "local-join-not-restored";
    /// A buffered uplink after a local join ends the session that the other side has begun.
    LocalJoinEndsSessions: "local-join-ends-sessions";

    // Planted bugs in the handling of downlinks.
    /// A node without a quorum sends an item while its disk says that the item waits.
    LocalItemSentUnwritten: "local-item-sent-unwritten";
    /// A node that restarts without a quorum forgets which values of AFCntDown it has used.
    AFCntNotRestored: "a-f-cnt-not-restored";
    /// When a node restarts, its reserved downlink frame counters are wrongly issued again.
    CounterReuseAfterRestart: "counter-reuse-after-restart";
    /// The reply to a retransmitted uplink has new content but the same FCnt.
    RepeatRebuilt: "repeat-rebuilt";
    /// The downlink FCnt restarts along with the uplink FCnt, under the same keys.
    ResetRestartsDownlinks: "reset-restarts-downlinks";
    /// A node wrongly sends downlink FCnts out of order (1, 0, 3, 2), even unreserved FCnts.
    CounterOutOfOrder: "counter-out-of-order";
    /// An unconfirmed downlink stays queued and is sent a second time.
    ItemSentTwice: "item-sent-twice";
    /// An unconfirmed downlink is wrongly queued again if no TX_ACK arrives.
    RequeuedAfterSilence: "requeued-after-silence";
    /// A queue item that a join flushes or that no gateway confirms leaves no event.
    ItemDroppedSilently: "item-dropped-silently";
    /// An unacknowledged confirmed downlink is retried forever.
    ConfirmedWithoutEnd: "confirmed-without-end";
    /// A device's queued downlinks are sent newest first instead of oldest first.
    QueueLifo: "queue-lifo";
    /// The reply to a confirmed uplink never carries a queued downlink.
    AckStarvesQueue: "ack-starves-queue";
    /// A downlink is sent even though its receive window has already closed.
    LateWindow: "late-window";
    /// After a gateway has reported a collision, no other window is tried.
    NoRx2AfterCollision: "no-rx2-after-collision";
    /// Every downlink is sent at 20 dBm or more, ignoring any lower power limit.
    TooLoud: "too-loud";
    /// ADR keeps its history after a change, and so spends the same spare SNR twice.
    AdrKeepsHistory: "adr-keeps-history";
    /// A join-accept has a CFList in spite of the dwell time.
    DwellTimeIgnored: "dwell-time-ignored";
    /// A confirmed class C downlink is repeated until it is acknowledged, however often.
    ClassCWithoutEnd: "class-c-without-end";
    /// A LoRaWAN 1.1 downlink with an application's item takes NFCntDown.
    ItemUnderNetworkCounter: "item-under-network-counter";
    /// Ping slots are computed from UTC, without the leap seconds.
    PingSlotFromUtc: "ping-slot-from-utc";
    /// The frame counter of a multicast group is deleted with the group.
    MulticastCounterForgotten: "multicast-counter-forgotten";
    /// Parity fragments are computed from the wrong row of the matrix.
    FuotaWrongParity: "fuota-wrong-parity";
    /// A node keeps the air time of its gateways to itself, so that a failover loses it.
    AirtimeNotShared: "airtime-not-shared";
    /// A node does not read the air time of its gateways from its disk when it starts.
    AirtimeNotRestored: "airtime-not-restored";

    // The following deliberate bugs are visible to MQTT or API clients.
    /// When a node restarts, the messages queued for its MQTT clients are lost.
    QueueLostAtStart: "queue-lost-at-start";
    /// Snapshots omit persistent MQTT sessions, so a restart loses the sessions.
    SessionNotInSnapshot: "session-not-in-snapshot";
    /// Unacknowledged QoS 1 and 2 messages are not resent when a client reconnects.
    NotSentAgain: "not-sent-again";
    /// A new retained message does not replace the previous one on the same topic.
    RetainedNotReplaced: "retained-not-replaced";
    /// A SUBACK is sent too early, before the other nodes know of the subscription.
    SubackBeforeRoute: "suback-before-route";
    /// When a peer's link fails, the peer's subscriptions are forgotten for good.
    RoutesForgottenAtCut: "routes-forgotten-at-cut";
    /// A node does not resend its MQTT subscriptions to a peer that has restarted.
    RoutesNotCopiedAgain: "routes-not-copied-again";
    /// QoS 1 and 2 messages for an unreachable node are dropped, not buffered.
    MaskedGetsNothing: "masked-gets-nothing";
    /// With `routing.mode = ring`, a node tells its peers it has no subscribers.
    HolderForgetsItself: "holder-forgets-itself";
    /// A clean-session MQTT client can be connected to two nodes at the same time.
    TakeOverIgnored: "take-over-ignored";
    /// An MQTT will is published twice, once locally and once through the Raft log.
    WillTwice: "will-twice";
    /// When a node dies, no other node publishes the wills of its MQTT clients.
    WillDiesWithNode: "will-dies-with-node";
    /// Messages queued for a departed shared subscriber are not redistributed.
    SharedNotReassigned: "shared-not-reassigned";
    /// The API reports a downlink as queued before the cluster has committed it.
    ResponseBeforeCommit: "response-before-commit";
    /// Repeating an API read returns the previous result instead of current data.
    StaleRead: "stale-read";
    /// Only the API checks `ifUpdatedAt`, and the state machine does not check it again.
    VersionUnchecked: "version-unchecked";
    /// A node that answers in place of an unreachable owner records the uplink as accepted again.
    RecordedTwice: "recorded-twice";

    /// A batch moves each device as soon as it has checked that one.
    BatchHalfDone: "batch-half-done";
    /// A node acknowledges a logout, and does not put it into the log.
    LogoutUncommitted: "logout-uncommitted";
    /// A change of several devices leaves no record in the audit log.
    BatchNotAudited: "batch-not-audited";
    /// A node does not say who has asked for a command.
    CallerForgotten: "caller-forgotten";
    /// Only the node that takes a code checks that it is unused, and `apply` does not.
    CodeCheckedByNode: "code-checked-by-node";
    /// A node serves from old data, without raising its feature level first.
    OldDataServed: "old-data-served";
    /// A node does not record in the log that it has sent an alert.
    MailUnrecorded: "mail-unrecorded";

    // Planted bugs in the MAC dialogue and in the use of gateways.
    /// The server keeps its picture of a device that has gone back to full power.
    BackOffIgnored: "back-off-ignored";
    /// A device that has enabled all channels gets a mask for one bank only.
    MaskOfOneBank: "mask-of-one-bank";
    /// Downlinks that a gateway refuses use up the tries of a MAC request, for good.
    RefusalsUseUpTries: "refusals-use-up-tries";
    /// A repeated DlChannelAns is taken for the answer to the next request.
    OldAnswerTaken: "old-answer-taken";
    /// An uplink with TxParamSetupAns gets no downlink, so the device repeats it.
    TxParamAnsUnanswered: "tx-param-ans-unanswered";
    /// A class C downlink is booked on the counter that a gateway had before its restart.
    ClassCOnOldCounter: "class-c-on-old-counter";
    /// A class C frame is left to a gateway that has to put it behind other frames.
    ImmeToBusyGateway: "imme-to-busy-gateway";
    /// Each start of a node books air time on all gateways.
    RestartBooksAirtime: "restart-books-airtime";
    /// A node asks a gateway for a downlink that overlaps another.
    ScheduleIgnored: "schedule-ignored";
    /// A node forgets its inbox at a boot.
    InboxNotRestored: "inbox-not-restored";
    /// A buffered uplink enters the log without being marked as late.
    LateUnmarked: "late-unmarked";
    /// A node goes on with its downlink frame counters after another has got newer ones.
    OldRangeKept: "old-range-kept";

    // Planted bugs in integrations.
    /// An integration records the position of what it has read, and not of what has arrived.
    PositionBeforeDelivery: "position-before-delivery";
    /// After an event has failed, an integration goes on with the next one of that device.
    SendsAfterFailure: "sends-after-failure";
    /// An integration moves past an event that its target refuses, and does not list it.
    SetAsideForgotten: "set-aside-forgotten";
    /// The owner of an integration keeps it, although only other nodes reach its target.
    UnreachableOwnerStays: "unreachable-owner-stays";
    /// An uplink whose codec is late becomes an event without its values.
    ValuesNotAwaited: "values-not-awaited";
    /// The uplinks of a gateway's backlog are refused if newer ones have come first.
    BacklogRefused: "backlog-refused";
    /// A late uplink is taken for a copy, because its device has used that counter before.
    ReusedFCntRefused: "reused-fcnt-refused";
    /// An integration sets events aside, and no alert says so.
    SetAsideUntold: "set-aside-untold";
    /// A node that takes over an integration begins with the oldest event.
    DeliveryStartsOver: "delivery-starts-over";

    // Planted bugs that only appear in a cluster of several nodes.
    /// A node that takes over a device reuses the old node's downlink counters.
    RangeReusedByNewOwner: "range-reused-by-new-owner";
    /// A downlink is routed via the node with the oldest PULL_DATA, not the newest.
    StalePath: "stale-path";
    /// A node answers no uplink while it misses a member.
    SilentWithoutMember: "silent-without-member";
    /// After a partition, a node no longer answers the devices whose uplinks it had buffered.
    DeafAfterHeal: "deaf-after-heal";
    /// A follower answers API calls from its local state, even if that is stale.
    ReadWithoutBarrier: "read-without-barrier";
    /// A leader with a full disk fails to transfer leadership to a node with free space.
    FullLeaderStays: "full-leader-stays";
    /// A node whose disk hangs keeps its devices, its clients and the leadership.
    StallIgnored: "stall-ignored";
    /// A leader with a broken link fails to transfer leadership to a better-connected node.
    BrokenLinkIgnored: "broken-link-ignored";
    /// A node with a copied data folder votes in Raft as if it were up to date.
    CopyTrusted: "copy-trusted";
    /// A node that restarts while joining the cluster retries with a new request ID.
    AdmissionRenamed: "admission-renamed";
    /// Discovery wrongly forms a cluster without a majority of the expected nodes.
    BootstrapWithoutMajority: "bootstrap-without-majority";
    /// Events expire too early if the leader's wall clock is ahead.
    AgeByWallClock: "age-by-wall-clock";
    /// Peers fail to check a wiped node's Raft ID, and mistake the node for the old member.
    FormerSelf: "former-self";
    /// Nodes ignore a peer's new address, and keep using the one in the Raft log.
    OldAddressOnly: "old-address-only";
    /// Downlink frame counters are wrongly reused after recovery from a lost majority.
    CounterReuseAfterRecovery: "counter-reuse-after-recovery";
    /// A node wrongly replies to a peer that does not know the cluster cookie.
    CookieUnchecked: "cookie-unchecked";

    // Planted bugs in the history's store.
    /// A holder confirms the rows that it has fetched before they are on its disk.
    PullConfirmedEarly: "pull-confirmed-early";
    /// A holder never fetches the rows that it has missed.
    NoAntiEntropy: "no-anti-entropy";
    /// A holder drops tombstones although other members have not agreed.
    TombstonesForgotten: "tombstones-forgotten";
    /// After a restart, a member's Lamport clock begins at 0.
    ClockFromZero: "lamport-from-zero";
    /// A holder calls its copy whole although it has not filled it yet.
    EveryCopyWhole: "every-copy-whole";
    /// A note that is written while a member is missing is not kept as its writer's version.
    LosingNoteDropped: "losing-note-dropped";
    /// A counter's new cell gets the name of a closed one, and competes with it.
    CellNameReused: "cell-name-reused";

    // The following deliberate bugs involve secrets, limits, hostile input and determinism.
    /// An encrypted secret leaks, because its plaintext is copied into the nonce.
    KeyInClear: "key-in-clear";
    /// A device's root key is written to the log output when the device activates.
    SecretInLog: "secret-in-log";
    /// A node drops a malformed gateway datagram without counting it.
    SilentRefusal: "silent-refusal";
    /// A node fails to limit the size of its list of unregistered gateways.
    UnknownGatewaysUnbounded: "unknown-gateways-unbounded";
    /// A connection's writer task keeps running after the connection has closed.
    ConnectionLeak: "connection-leak";
    /// A node panics if a gateway sends a datagram that is not valid UTF-8.
    PanicOnInput: "panic-on-input";
    /// The changes made by a log entry are reported in a nondeterministic order.
    HashOrder: "hash-order";
}
