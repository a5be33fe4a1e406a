//! Measures test coverage by counting how often simulations reach certain rare situations, such as
//! a torn disk write. The enum `Mark` lists these edge cases and gives each one a name. An
//! invariant checker proves little if the situation that it checks never occurs.
//!
//! [`Marks::observe`] detects edge cases, such as a counter rollover, in the simulation's events.
//! [`Marks::metrics`] detects the edge cases that show up in the nodes' metrics. The simulation
//! reports others with the `sometimes!` macro, and the server with [`planted_bugs::sometimes`].
//! A scenario can list the edge cases that it is designed to trigger.
//! Of a range of its seeds, at least one must then trigger each of them. Together, the long
//! simulation runs must trigger every tracked edge case at least once.

mod buffered;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use api::wire::Metric;
use buffered::BufferedUplinks;
use lorawan::{DevEui, GatewayEui, TxStatus};
use store::Command;

use crate::oracle::{CallOutcome, Fact, Observation, Reading};

/// Records one occurrence of a rare situation (a `Mark`) if the condition is true. The macro
/// `sometimes!` always evaluates its condition.
#[macro_export]
macro_rules! sometimes {
    ($record:expr, $mark:expr, $condition:expr) => {
        if $condition {
            $record.hit($mark);
        }
    };
}

macro_rules! marks {
    ($($variant:ident $name:literal $(=> $metric:literal $reason:literal)? : $text:literal;)*) => {
        /// An edge case that the simulator counts to measure test coverage. Together, the long
        /// simulation runs must trigger every tracked edge case at least once.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Mark {
            $(#[doc = $text] $variant,)*
        }

        impl Mark {
            /// All the edge cases that the simulator tracks.
            pub const ALL: &[Self] = &[$(Self::$variant,)*];

            /// Returns the name under which this edge case appears in scenario files and tables.
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)*
                }
            }

            /// Returns a short, human-readable description of this edge case.
            pub const fn description(self) -> &'static str {
                match self {
                    $(Self::$variant => $text,)*
                }
            }

            /// Returns the name and `reason` label of the metric that corresponds to this variant.
            /// Returns `None` if there is no corresponding metric.
            const fn metric(self) -> Option<(&'static str, &'static str)> {
                match self {
                    $(Self::$variant => marks!(@metric $($metric $reason)?),)*
                }
            }
        }
    };
    (@metric $metric:literal $reason:literal) => { Some(($metric, $reason)) };
    (@metric) => { None };
}

marks! {
    FcntRolledOver "fcnt-rolled-over": "an uplink above 65,535 was accepted after one below";
    AbpReset "abp-reset-accepted": "a device that lost its counter was accepted with a lower one";
    AbpSameReading "abp-same-reading-accepted":
        "a device that lost its counter was accepted with its last one again";
    RepeatAnswered "repeat-answered": "an uplink acknowledged before was acknowledged again";
    Rx2 "rx2": "a downlink was meant for the second window";
    SecondGateway "second-gateway": "the same bytes went to a second gateway";
    TmstWrapped "tmst-wrapped": "a gateway's counter passed zero";
    CounterResetUnderWay "counter-reset-under-way":
        "a gateway's counter jumped while a downlink was planned";
    TxTooLate "tx-too-late": "a gateway refused a downlink that came too late";
    TxCollision "tx-collision": "a gateway was asked to send two downlinks at the same time";
    DownlinkCancelled "downlink-cancelled": "a queued downlink was cancelled in time";
    CancelRefused "cancel-refused": "a downlink could not be cancelled: it had been handed out";
    UnknownOutcome "unknown-outcome": "a call got no answer, so its outcome is unknown";
    SessionResumed "session-resumed": "a client found its persistent session";
    Redelivered "redelivered": "a message came a second time, marked as such";
    RetainedKept "retained-kept": "a retained message reached a later subscriber";
    Restarted "restarted": "a node started again";
    TimeSetBack "time-set-back": "the log set the time of the state back";
    TimeSetForward "time-set-forward": "the log followed a step of the leader's clock";
    CutWhileRecovering "cut-while-recovering": "power was cut before a node had recovered";
    TornWrite "torn-write": "a power cut left a part of a write";
    LostWrite "lost-write": "a power cut lost a write";
    RottenRead "rotten-read": "rotten bytes were read";
    WriteAstray "write-astray": "a write landed at a wrong place on the disk";
    WriteRefused "write-refused": "a write found the disk full";
    SnapshotWritten "snapshot-written": "a node wrote a snapshot";
    AckedWithoutLog "acked-without-log":
        "a node acknowledged an uplink before it was committed";
    LocalJoinUsed "local-join-used":
        "a device sent an uplink in a session that a node began without a quorum";
    LocalJoinAcked "local-join-acked":
        "a node acknowledged an uplink of such a session before it was committed";
    LocalMaskTaken "local-mask-taken":
        "a node buffered an uplink of such a session that accepts a channel mask";
    LocalJoinsMany "local-joins-many": "one device used 70 such sessions";
    LocalItemSent "local-item-sent": "a node without a quorum built a frame for a queue item";
    LocalItemAcked "local-item-acked": "a device acknowledged such an item to that node";
    SecondCopyUsed "second-copy-used":
        "the log got an uplink from the node that buffered only the second copy";
    AcceptedLate "accepted-late": "a late uplink was accepted";
    LateBehindNewer "late-behind-newer": "a late uplink was accepted behind a newer one";
    LateAfterJoin "late-after-join":
        "a late uplink was accepted after its device had joined again";
    RestartedCutOff "restarted-cut-off":
        "a node acknowledged an uplink after a start that the log did not know of";
    FCntsRecalled "numbers-recalled":
        "a node that had restarted without the log went on with its downlink frame counters";
    BufferDrained "hold-settled": "a node reported that it had no buffered uplinks";
    MemberDown "member-down": "the log counted a member as down";
    MemberCleaned "member-cleaned": "the cluster stopped waiting for a member that was away";
    MemberRebooted "member-rebooted": "a member restarted its services after it was cut off";
    RoundsJudged "rounds-judged": "the messages between MQTT clients of all nodes were compared";
    VersionConflict "version-conflict": "of two changes of one version, one was refused";
    BatchChanged "batch-changed": "a batch of devices was moved or deleted";
    BatchConflict "batch-conflict": "a batch was refused because a device had just been deleted";
    ActiveDevicesDeleted "active-devices-deleted": "devices that send uplinks were deleted";
    TokenRefused "token-refused": "a node refused a token after its logout";
    RightEnded "right-ended": "a node hid an application after the right to it was taken away";
    CodeRefused "code-refused": "a node refused a code of a second factor that had been used";
    GatheredWhole "gathered-whole": "all members contributed to a gathered answer";
    MemberMissing "member-missing": "a gathered answer named a member as unreachable";
    UpgradeFinished "upgrade-finished": "the cluster switched on the newest feature level";
    NoteWrittenApart "note-written-apart": "a note was confirmed while a member was missing";
    NoteConflict "note-conflict": "a note that had lost was shown beside the winner";
    NoteOutdated "note-outdated": "an answer from the history named a missing member";
    NoteIncomplete "note-incomplete": "an answer from the history was marked as incomplete";
    FactorChanged "factor-changed": "an operator changed the replication factor";
    CopyChanged "copy-changed": "an operator changed a node's kind of copy";
    RowsMoved "rows-moved": "a member dropped rows that their holders had confirmed";
    TombstoneForgotten "tombstone-forgotten": "no member needed a tombstone any more";
    HistoryMemberFailed "history-member-failed": "a history counted a member as out of reach";
    HistoryFileReplaced "history-file-replaced": "a running node made its history's file anew";
    HistoryDiskFull "history-disk-full": "a history found no room on its disk";
    HistoryCompared "history-compared": "a history at rest was compared with the event log";
    HistoryRepaired "history-repaired": "the history had all its copies again after a lost node";
    AlertRaised "alert-raised": "a mail reported a silent gateway";
    AlertCleared "alert-cleared": "a mail reported that a silent gateway is back";
    TenantMailed "tenant-mailed": "a mail went to the recipients of the tenant";
    ValueAlert "value-alert": "a mail reported a value beyond its threshold";
    Backlog "backlog": "a gateway kept an uplink in its backlog";
    SetAsideResent "set-aside-resent": "an operator asked for the events that were set aside";
    DeliveredEarly "delivered-early": "a node without a quorum delivered an uplink at its site";
    DeliveryFinished "delivery-finished": "all integrations had delivered the whole event log";
    PayloadDecoded "payload-decoded": "an uplink with a decoded payload reached a target";
    JoinedAbroad "joined-abroad": "a roaming partner's gateway sent a join-accept";
    VisitorAnswered "visitor-answered": "a gateway took a downlink of a roaming partner";
    AnsweredThroughRelay "answered-through-relay": "a relay repeated a downlink for an end device";
    RekeyConfirmed "rekey-confirmed": "a device got RekeyConf";
    ResetConfirmed "reset-confirmed": "a device got ResetConf";
    RejoinedType0 "rejoined-type-0": "a device got a session for a rejoin-request of type 0";
    RejoinedType1 "rejoined-type-1": "a device got a session for a rejoin-request of type 1";
    RejoinedType2 "rejoined-type-2": "a device got a session for a rejoin-request of type 2";
    RejoinAsked "rejoin-asked": "a device sent a rejoin-request that the server had asked for";
    ModeIndicated "mode-indicated": "a device got a class C downlink after its DeviceModeInd";
    PingSlotUdp "ping-slot-udp": "a device heard a packet forwarder in a ping slot";
    PingSlotStation "ping-slot-station": "a device heard a Basics Station in a ping slot";
    PingSlotMqtt "ping-slot-mqtt": "a device heard an MQTT Forwarder in a ping slot";
    ItemTakenAlong "item-taken-along": "a device in class B got an item in RX1 or RX2";
    BeaconLost "beacon-lost": "a device left class B for lack of beacons";
    MulticastClassB "multicast-class-b": "a member got a multicast frame in a ping slot";
    MulticastClassC "multicast-class-c": "a member got a multicast frame in class C";
    MulticastGpsTime "multicast-gps-time": "a class C multicast frame was scheduled by GPS time";
    GroupRecreated "group-recreated": "a multicast group was made again with the same keys";
    FuotaRepaired "fuota-repaired": "a deployment had a further session for incomplete devices";
    FrameWithheld "overtaken-frame-withheld": "a frame stayed back behind a higher counter";
    TimeLeftToGateway "time-left-to-gateway": "a class C frame went as `imme` after a refusal";
    WindowAwaited "window-awaited": "a frame waited for a gateway to become free";
    CounterWrittenTooLate "counter-written-too-late": "a disk cost an answer its windows";
    ItemPutBack "class-c-item-put-back": "a class B or C item was assigned, and then not sent";
    BufferMadeRoom "buffer-made-room": "a full buffer moved an uplink to the inbox";
    AnsweredAgain "request-answered-again": "the log held a request twice, and did it once";
    InboxHandedIn "inbox-handed-in": "frames waited in the inbox until their node served";
    InboxOutlastedBoot "inbox-outlasted-boot": "frames waited in the inbox across a boot";
    SessionCameAfterFrame "session-came-after-frame": "frames waited in the inbox for a session";
    EntriesSkipped "entries-skipped": "a running node went on from a snapshot";
    LiveOvertaken "live-uplink-overtaken": "the log refused a live uplink as too old";
    RejoinReplayed "rejoin-replayed" => "tern_uplinks_refused_total" "rejoin_replayed":
        "a rejoin-request with a used RJcount was refused";
    StoppedByRot "stopped-by-rot": "a node stopped while its disk held rotten data";
    JoinRefused "dev-nonce-refused" => "tern_uplinks_refused_total" "dev_nonce_used":
        "a join-request with a used DevNonce was refused";
    LateCopyRefused "late-copy-refused" => "tern_uplinks_refused_total" "f_cnt_too_low|late_copy":
        "an uplink with a counter that is too low was refused";
    MicRefused "mic-refused" => "tern_uplinks_refused_total" "mic":
        "a frame with a wrong MIC was refused";
    JoinMicRefused "join-mic-refused" => "tern_uplinks_refused_total" "join_mic":
        "a join-request with a wrong MIC was refused";
    UnknownGatewayRefused "unknown-gateway-refused" =>
        "tern_gateway_refused_total" "unregistered_gateway":
        "an unknown gateway's frame was refused";
    Repeated "repeated" => "tern_uplinks_total" "repeated": "a device repeated an uplink";
    TooLate "answer-too-late" => "tern_downlinks_total" "too_late":
        "an answer was too late for its window and was not sent";
    ItemUnsent "item-unsent" => "tern_downlinks_total" "item_unsent":
        "a queue item was chosen for a downlink that reached no gateway";
    NoPath "no-path" => "tern_downlinks_total" "no_gateway_path":
        "an answer found no gateway to go through";
    TxRefused "tx-refused" => "tern_downlinks_total" "gateway_refused":
        "a gateway said that it did not send";
    TxAckLost "tx-ack-lost" => "tern_downlinks_total" "no_tx_ack":
        "a gateway did not say whether it sent";
    DiskFullRefused "disk-full-refused" => "tern_proposals_failed_total" "disk_full":
        "a proposal was refused because the disk was full";
}

impl Mark {
    /// Returns the variant with the given name, if there is one.
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|mark| mark.name() == name)
    }
}

/// A downlink is considered pending for this long after a node has asked a gateway to transmit it.
const UNDER_WAY: Duration = Duration::from_secs(2);

/// Counts how often each rare situation (`Mark`) occurs during one simulation. This struct also
/// remembers earlier events, so that it can detect sequences of events.
#[derive(Debug, Default)]
pub struct Marks {
    counts: BTreeMap<Mark, u64>,
    highest: BTreeMap<DevEui, (u64, u32)>,
    acknowledged: BTreeMap<Reading, Duration>,
    heard: BTreeMap<(GatewayEui, u32), Duration>,
    last_tmst: BTreeMap<GatewayEui, u32>,
    handed: BTreeMap<GatewayEui, Duration>,
    sent: BTreeMap<(DevEui, u32), GatewayEui>,
    starts: BTreeSet<String>,
    /// The devices that have lost their frame counters in a reboot. A device leaves this set when
    /// the server accepts one of its uplinks with a lower frame counter than before.
    forgot: BTreeSet<DevEui>,
    /// The last value read from each metric, stored separately for each node process.
    seen: BTreeMap<(String, Mark), f64>,
    buffered: BufferedUplinks,
}

impl Marks {
    /// Increments the test coverage count for `mark`.
    pub fn hit(&mut self, mark: Mark) {
        *self.counts.entry(mark).or_default() += 1;
    }

    /// Returns how many times the simulation has hit each edge case.
    pub fn counts(&self) -> &BTreeMap<Mark, u64> {
        &self.counts
    }

    fn hit_if(&mut self, mark: Mark, condition: bool) {
        if condition {
            self.hit(mark);
        }
    }

    /// Updates the coverage counts from a node's metrics. The nodes count some edge cases in their
    /// own metrics. If the metric for an edge case has increased since the previous call, this
    /// method counts one occurrence of that edge case. `boot` is an identifier that changes
    /// whenever the node restarts. Metrics reset to zero when a node restarts, so only values from
    /// the same process can be compared.
    pub fn metrics(&mut self, boot: &str, metrics: &[Metric]) {
        for &mark in Mark::ALL {
            let Some((name, reason)) = mark.metric() else { continue };
            let family = metrics.iter().find(|metric| metric.name == name);
            let samples = family.into_iter().flat_map(|metric| &metric.samples);
            let labelled = |labels: &[(&str, String)]| {
                let counts = |value: &str| reason.split('|').any(|one| one == value);
                labels.iter().any(|(key, value)| *key == "reason" && counts(value))
            };
            let now: f64 =
                samples.filter(|(labels, _)| labelled(labels)).map(|(_, value)| *value).sum();
            let before = self.seen.insert((boot.to_owned(), mark), now).unwrap_or(0.0);
            self.hit_if(mark, now > before);
        }
    }

    /// Checks a simulation event for edge cases, and updates the test coverage counts.
    #[expect(clippy::wildcard_enum_match_arm, reason = "most facts are no marks")]
    pub fn observe(&mut self, seen: &Observation) {
        self.buffered.observe(&seen.fact).into_iter().for_each(|mark| self.hit(mark));
        match &seen.fact {
            Fact::GatewayReceived { gateway, tmst, .. } => self.heard(seen.at, *gateway, *tmst),
            Fact::MulticastSent(how, frame) => {
                self.hit_if(Mark::MulticastGpsTime, !frame.class_b && how.gps.is_some())
            }
            Fact::CounterReset { gateway } => {
                let under_way =
                    self.handed.get(gateway).is_some_and(|at| *at + UNDER_WAY > seen.at);
                self.hit_if(Mark::CounterResetUnderWay, under_way);
                self.last_tmst.remove(gateway);
            }
            Fact::DownlinkSent { how, device, f_cnt, acknowledges, .. } => {
                self.handed.insert(how.gateway, seen.at);
                let first = *self.sent.entry((*device, *f_cnt)).or_insert(how.gateway);
                self.hit_if(Mark::SecondGateway, first != how.gateway);
                if let Some(tmst) = how.tmst {
                    let begin = (how.gateway, tmst.wrapping_sub(2_000_000));
                    let known = self.heard.contains_key(&begin);
                    self.hit_if(Mark::Rx2, known);
                }
                if let Some(reading) = acknowledges {
                    let first = *self.acknowledged.entry(reading.clone()).or_insert(seen.at);
                    self.hit_if(Mark::RepeatAnswered, first + UNDER_WAY < seen.at);
                }
            }
            Fact::Rebooted { device, memory_lost: true } => {
                self.forgot.insert(*device);
            }
            Fact::TxAcked { status, .. } => {
                self.hit_if(Mark::TxTooLate, *status == TxStatus::TooLate);
                self.hit_if(Mark::TxCollision, *status == TxStatus::CollisionPacket);
            }
            Fact::Accepted { session_epoch, event, .. } => {
                self.accepted(event.reading.device, *session_epoch, event.reading.f_cnt);
            }
            Fact::Queued { outcome: answer, .. } => {
                self.hit_if(Mark::UnknownOutcome, *answer == CallOutcome::Unknown);
            }
            Fact::Cancelled { outcome: answer, .. } => {
                self.hit_if(Mark::DownlinkCancelled, *answer == CallOutcome::Done);
                self.hit_if(Mark::CancelRefused, *answer == CallOutcome::Refused);
            }
            Fact::Connected { session_present, .. } => {
                self.hit_if(Mark::SessionResumed, *session_present);
            }
            Fact::Received { message, .. } => {
                self.hit_if(Mark::Redelivered, message.dup);
                self.hit_if(Mark::RetainedKept, message.retain);
            }
            Fact::Logged { proposals, .. } => {
                let mut commands = proposals.iter().map(|proposal| &proposal.command);
                let is_back = commands.any(|command| matches!(command, Command::SetTimeBack(_)));
                self.hit_if(Mark::TimeSetBack, is_back);
                let is_step =
                    proposals.iter().any(|one| matches!(one.command, Command::SetTimeForward(_)));
                self.hit_if(Mark::TimeSetForward, is_step);
            }
            Fact::Started { node } => {
                let again = !self.starts.insert(node.clone());
                self.hit_if(Mark::Restarted, again);
            }
            _ => {}
        }
    }

    fn heard(&mut self, at: Duration, gateway: GatewayEui, tmst: u32) {
        self.heard.insert((gateway, tmst), at);
        let last = self.last_tmst.insert(gateway, tmst);
        // If a gateway's 32-bit microsecond timestamp drops by more than half of its range, the
        // timestamp has wrapped around. A smaller drop is not counted as a wraparound. Timestamps
        // can also go back when two gateways share an EUI, because each gateway has its own clock.
        self.hit_if(
            Mark::TmstWrapped,
            last.is_some_and(|last| last > tmst && last - tmst > 1 << 31),
        );
    }

    fn accepted(&mut self, device: DevEui, epoch: u64, f_cnt: u32) {
        let before = self.highest.insert(device, (epoch, f_cnt));
        let Some((last_epoch, last)) = before else { return };
        let same = f_cnt == last && epoch > last_epoch && self.forgot.contains(&device);
        self.hit_if(Mark::AbpSameReading, same);
        let again = f_cnt < last && self.forgot.remove(&device);
        self.hit_if(Mark::AbpReset, again);
        let rolled = last_epoch == epoch && last <= 0xFFFF && f_cnt > 0xFFFF;
        self.hit_if(Mark::FcntRolledOver, rolled);
    }
}

#[cfg(test)]
mod tests {
    use api::wire::MetricKind;

    use super::*;

    fn seen(second: u64, fact: Fact) -> Observation {
        Observation { at: Duration::from_secs(second), fact }
    }

    #[test]
    fn names_are_unique_and_found() {
        let names: BTreeSet<&str> = Mark::ALL.iter().map(|mark| mark.name()).collect();
        assert_eq!(names.len(), Mark::ALL.len());
        assert!(Mark::ALL.iter().all(|mark| Mark::named(mark.name()) == Some(*mark)));
        assert!(Mark::ALL.iter().all(|mark| mark.description().len() > 10));
    }

    #[test]
    fn a_counter_of_a_node_counts_once_for_each_time_it_has_risen() {
        let metric = |value: f64| Metric {
            name: "tern_uplinks_refused_total",
            help: "",
            kind: MetricKind::Counter,
            samples: vec![(vec![("reason", "mic".to_owned())], value)],
        };
        let mut marks = Marks::default();
        for (boot, value) in [("n1 1", 0.0), ("n1 1", 3.0), ("n1 1", 3.0), ("n1 2", 1.0)] {
            marks.metrics(boot, &[metric(value)]);
        }
        assert_eq!(marks.counts().get(&Mark::MicRefused), Some(&2));
        assert_eq!(marks.counts().len(), 1);
    }

    #[test]
    fn a_wrap_is_told_from_a_reset() {
        let gateway = GatewayEui::default();
        let heard = |tmst| Fact::GatewayReceived {
            gateway,
            tmst,
            device: DevEui::default(),
            reading: None,
            wants_answer: false,
            live: true,
        };
        let mut marks = Marks::default();
        marks.observe(&seen(1, heard(u32::MAX - 5)));
        marks.observe(&seen(2, Fact::CounterReset { gateway }));
        marks.observe(&seen(3, heard(7)));
        assert!(marks.counts().is_empty());
        marks.observe(&seen(4, heard(u32::MAX - 5)));
        marks.observe(&seen(5, heard(9)));
        assert_eq!(marks.counts().get(&Mark::TmstWrapped), Some(&1));
    }
}
