//! Deliberate bugs that test the simulator's checkers. The crate lists the bugs, and tells the
//! server's code which bug is planted.
//!
//! The server's code calls [`planted`] at the places where an engineer could make the same mistake.
//! Without the feature `sabotage`, [`planted`] always returns `false`. Without the feature, the
//! compiler also removes the code and the name of each bug. Only the simulator enables the feature
//! `sabotage`. In the simulator, `plant` plants one bug in the thread that calls it. Each run of
//! the simulator uses one thread, so parallel tests do not affect each other.
//!
//! To add a bug, add a line to the table below, and one `if` where an engineer would make the
//! mistake. Then check with `cargo sim sabotage --bug NAME` that the simulator finds the bug.

#[cfg(any(test, feature = "sabotage"))]
mod planting;
mod props;

#[cfg(any(test, feature = "sabotage"))]
pub use planting::{Planted, plant, planted};
pub use props::{as_hashed, last_answer};

/// Returns whether this bug is planted. Without the feature `sabotage`, the result is always
/// `false`.
#[cfg(not(any(test, feature = "sabotage")))]
#[must_use]
#[inline(always)]
pub const fn planted(_: Bug) -> bool {
    false
}

/// Makes a variant of `Bug` from each line of the table below. The macro also makes the functions
/// that describe the bugs to the simulator.
macro_rules! bugs {
    ($(
        #[doc = $breaks:literal]
        $bug:ident: $name:literal, [$($checker:literal),+], $scenario:literal;
    )+) => {
        /// A bug that the simulator can plant.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Bug { $(#[doc = $breaks] $bug,)+ }

        #[cfg(any(test, feature = "sabotage"))]
        impl Bug {
            /// All bugs that the simulator can plant.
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

            /// The checkers that must all find the bug.
            #[must_use]
            pub const fn catchers(self) -> &'static [&'static str] {
                match self { $(Self::$bug => &[$($checker),+]),+ }
            }

            /// The scenario in which the checkers must find the bug, as a file name without folder
            /// and extension.
            #[must_use]
            pub const fn scenario(self) -> &'static str {
                match self { $(Self::$bug => $scenario),+ }
            }
        }
    };
}

bugs! {
    // Bugs in the storage of data.
    /// The storage acknowledges a batch of writes before the batch is durable.
    AckBeforeFsync: "ack-before-fsync", ["S7"], "first_light";
    /// The second power cut of a machine returns its disk to the content at the first power cut.
    StaleDisk: "stale-disk", ["S1", "S6", "S7"], "first_light";
    /// A node ignores a failed fsync and continues.
    FsyncErrorIgnored: "fsync-error-ignored", ["expect"], "fsync_error_stops";
    /// The storage reports a batch as written although the full disk has refused it.
    FullDiskAnswered: "full-disk-answered", ["V1"], "disk_full_each_site";
    /// A node does not check the checksums of records, so it returns corrupt data.
    ChecksumUnchecked: "checksum-unchecked", ["audit"], "rot_at_rest";
    /// Raft counts a log entry as stored before the entry is durable.
    EventBeforeCommit: "event-before-commit", ["S12", "S7"], "first_light";

    // Bugs in the handling of uplinks.
    /// A copy or a retransmission of the last uplink counts as a new uplink.
    DedupOff: "dedup-off", ["S6"], "first_light";
    /// An uplink is accepted as new even if its frame counter is up to 16 below the last one.
    ReplayWindow: "replay-window", ["S6"], "replay_attack";
    /// A frame with a wrong MIC is accepted for the first session with its DevAddr.
    MicUnchecked: "mic-unchecked", ["S13"], "replay_attack";
    /// The upper 16 bits of the uplink counter never change.
    UpperHalfFrozen: "upper-half-frozen", ["expect"], "fcnt16_wrap";
    /// A stopping node does not wait until the log has decided the accepted frames.
    FramesDroppedAtStop: "frames-dropped-at-stop", ["S7"], "lone_node_stops";

    // Bugs in the handling of frames that had to wait.
    /// The log refuses a late frame if it has accepted a newer frame of the device.
    LateFramesRefused: "late-frames-refused", ["S7"], "netsplit_rejoin";
    /// The log does not record which counter values it has passed over.
    GapsForgotten: "gaps-forgotten", ["S7"], "netsplit_rejoin";
    /// A node that is cut off acknowledges a frame before the frame is on a disk.
    AckBeforeHold: "ack-before-hold", ["S7"], "netsplit_2_1";
    /// A restarted node forgets the frames that wait on its disk.
    HoldNotRecalled: "hold-not-recalled", ["S7"], "netsplit_restart";
    /// A node that restarts while it is cut off uses its downlink numbers from the beginning again.
    CursorNotRecalled: "cursor-not-recalled", ["S1"], "netsplit_restart";
    /// A node with no room for waiting frames drops frames that it has acknowledged.
    FullHoldDropsAll: "full-hold-drops-all", ["S7"], "netsplit_full_hold";
    /// A node reports that none of its frames waits, although some do.
    SettledTooEarly: "settled-too-early", ["S7"], "netsplit_settled";

    // Bugs in the cluster's decisions about its members.
    /// A new leader continues the measurement of an earlier leadership when it cleans members.
    CleanedTooEarly: "cleaned-too-early", ["S16"], "autoclean_flapping";
    /// The leader cleans members even if too few remain.
    CleanedBelowLeast: "cleaned-below-least", ["S16"], "netsplit_longer_than_autoclean";
    /// A node without a majority cleans the members that it does not hear.
    CleanedByMinority: "cleaned-by-minority", ["S16"], "autoclean_returns";
    /// The leader measures the absence of a member from its last look, so it cleans no member.
    NeverCleaned: "never-cleaned", ["V6"], "autoclean_returns";
    /// The log grants the downlink numbers of a cleaned member again, although it still uses them.
    TwoAllocators: "two-allocators", ["S2"], "autoclean_returns";
    /// A returning member counts as up as soon as the leader hears it.
    HealingSkipped: "healing-skipped", ["S17"], "autoclean_returns";
    /// The leader restarts the next member before the previous one is back.
    RebootedTogether: "rebooted-together", ["S17"], "netsplit_reboot";

    // Bugs in the activation of devices.
    /// Only the proposing node checks a DevNonce, so the log can accept the same DevNonce twice.
    DevNonceOutsideApply: "dev-nonce-outside-apply", ["S4"], "first_light";
    /// The log forgets used DevNonces, so a replayed join-request creates another session.
    DevNonceForgotten: "dev-nonce-forgotten", ["S4"], "replay_attack";
    /// Every join-accept for a device contains the same JoinNonce.
    JoinNonceRepeats: "join-nonce-repeats", ["S5"], "join_storm";

    // Bugs in the handling of downlinks.
    /// The log grants downlink numbers again that a restarted node might already have used.
    GrantGivenBack: "counter-reuse-after-restart", ["S1"], "first_light";
    /// A repeated uplink gets an answer with new content but the old downlink number.
    RepeatBuiltAnew: "repeat-built-anew", ["S1"], "rough_weather";
    /// A reset of a device's uplink counter resets its downlink counter, too, under the same keys.
    ResetRestartsDownlinks: "reset-restarts-downlinks", ["S1"], "abp_reset";
    /// A node swaps each pair of downlink counter values (1, 0, 3, 2), even outside its grant.
    CounterOutOfOrder: "counter-out-of-order", ["S3"], "first_light";
    /// An unconfirmed downlink stays in the queue after it was sent, and is sent again.
    ItemHandedOutTwice: "item-handed-out-twice", ["S8"], "first_light";
    /// An unconfirmed downlink returns to the queue when no gateway reports it as sent.
    RequeuedAfterSilence: "requeued-after-silence", ["S8"], "rough_weather";
    /// A confirmed downlink is sent again without limit until the device acknowledges it.
    ConfirmedWithoutEnd: "confirmed-without-end", ["S8"], "first_light";
    /// The newest item in a device's downlink queue is sent first.
    QueueLifo: "queue-lifo", ["S8"], "swarm";
    /// The answer to a confirmed uplink never carries a queued downlink.
    AckStarvesQueue: "ack-starves-queue", ["V7"], "first_light";
    /// A downlink is sent although its receive window is over.
    LateWindow: "late-window", ["V5"], "slow_disk";
    /// Every downlink is sent with at least 20 dBm, even where the limit is lower.
    TooLoud: "too-loud", ["S20"], "first_light";

    // Bugs that clients of MQTT or of the API notice.
    /// A restarted node drops the MQTT messages that wait for its earlier clients.
    QueueLostAtStart: "queue-lost-at-start", ["S19"], "rough_weather";
    /// Snapshots leave out persistent MQTT sessions, so a restart loses these sessions.
    SessionNotInSnapshot: "session-not-in-snapshot", ["S19"], "first_light";
    /// When a client reconnects, it does not get its unacknowledged QoS 1 and 2 messages again.
    NotSentAgain: "not-sent-again", ["S19"], "rough_weather";
    /// A new retained message does not replace the old one of its topic.
    RetainedNotReplaced: "retained-not-replaced", ["S19"], "swarm";
    /// A client gets its SUBACK before the other nodes know the route.
    SubackBeforeRoute: "suback-before-route", ["S19"], "broker_rounds";
    /// A node drops the routes of another node when the link fails, and never gets them back.
    RoutesForgottenAtCut: "routes-forgotten-at-cut", ["V2"], "partition_keeps_live_routes";
    /// A node does not send its routes again to a node that has restarted.
    RoutesNotCopiedAgain: "routes-not-copied-again", ["V2"], "node_kill_routes";
    /// Messages with QoS 1 or 2 do not wait for a node that is cut off.
    MaskedGetsNothing: "masked-gets-nothing", ["S19"], "partition_keeps_live_routes";
    /// In the mode `ring`, a holder answers that it has no subscriber itself.
    HolderForgetsItself: "holder-forgets-itself", ["S19"], "ring_rounds";
    /// A transient connection stays open when its client connects to another node.
    TakeOverUnheard: "take-over-unheard", ["S19"], "broker_rounds";
    /// A node publishes a will itself, although the log publishes it, too.
    WillTwice: "will-twice", ["S19"], "broker_rounds";
    /// No survivor publishes the wills of a dead node's clients.
    WillDiesWithNode: "will-dies-with-node", ["S19"], "node_kill_routes";
    /// The messages of a shared subscription stay with a member that has gone.
    SharedNotHandedOn: "shared-not-handed-on", ["S19"], "broker_rounds";
    /// The API reports a downlink as queued before the log has accepted it.
    AnswerBeforeCommit: "answer-before-commit", ["S9"], "api_histories";
    /// An API call that only reads gets the answer to the previous identical call.
    StaleRead: "stale-read", ["S9"], "api_histories";

    // Bugs that only a cluster of several nodes can show.
    /// A restarted leader continues to lead in its old term, even if its disk has lost entries.
    LeaderRestore: "leader-restore", ["S10"], "leader_restore_lost_tail";
    /// A device's new home node can use the same downlink counter values as the old home node.
    GrantFromLo: "grant-from-lo", ["S2"], "node_dies_between_uplink_and_rx2";
    /// A node sends a downlink over the oldest path to the gateway, and not over the newest.
    StalePath: "stale-path", ["V5"], "gateway_moves_node";
    /// A follower answers API calls from its own state, even if that state is out of date.
    ReadWithoutBarrier: "read-without-barrier", ["S9"], "cluster_api_histories";
    /// A leader with a full disk assumes that all disks are full, so it continues to lead.
    FullLeaderStays: "full-leader-stays", ["expect"], "disk_full_leader";
    /// A leader continues to lead although a member reaches only another voter.
    BrokenLinkIgnored: "broken-link-ignored", ["expect"], "netsplit_one_link";
    /// A node on a copied data folder votes as if it had lost no votes and no log entries.
    CopyTrusted: "copy-trusted", ["S10"], "restored_folder";
    /// A node that restarts while it joins asks for admission again under a new request id.
    AdmissionRenamed: "admission-renamed", ["S22"], "joiner_loses_power";
    /// Nodes that discovery has found start a cluster without a majority of the expected nodes.
    FoundsWithWhomItSees: "founds-with-whom-it-sees", ["S10"], "discovery_wrong_answers";
    /// The age of event rows follows the leader's wall clock, so a wrong clock deletes rows.
    AgeByWallClock: "age-by-wall-clock", ["S7"], "clock_days_ahead";
    /// Links do not check the Raft id, so a node that lost its data still counts as a member.
    FormerSelf: "former-self", ["S22"], "former_self";
    /// Links use only addresses from the log, so members that have all moved cannot reconnect.
    OldAddressOnly: "old-address-only", ["V1"], "new_addresses";
    /// A node that recovers without its majority uses old downlink counter values again.
    RenewedNumbersAgain: "renewed-numbers-again", ["S1"], "majority_lost_for_good";
    /// A peer without the cluster's cookie gets an error message instead of no answer.
    StrangerAnswered: "stranger-answered", ["S15"], "dedup_across_nodes";

    // Bugs that concern secrets, limits, hostile input and determinism.
    /// The nonce for the encryption of a secret contains the secret's own bytes in plaintext.
    KeyInClear: "key-in-clear", ["S14"], "first_light";
    /// The root key of each device that activates is written to the log output.
    SecretInLog: "secret-in-log", ["S14"], "first_light";
    /// A node drops a malformed datagram of a gateway without counting it.
    SilentRefusal: "silent-refusal", ["refusals"], "malformed_flood";
    /// The list of unregistered gateways grows without limit.
    UnknownGatewaysUnbounded: "unknown-gateways-unbounded", ["S21"], "replay_attack";
    /// The task that writes to a connection continues after the connection has ended.
    ConnectionLeak: "connection-leak", ["S21"], "clients_come_and_go";
    /// A node panics if a gateway sends a datagram that is not UTF-8.
    PanicOnInput: "panic-on-input", ["S22"], "rough_weather";
    /// The changes of a log entry are reported in an order that differs between processes.
    HashOrder: "hash-order", ["S23"], "first_light";
}
