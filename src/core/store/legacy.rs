//! The rules of the feature levels at which no node serves any more.
//!
//! A start replays the log since the last snapshot, and each entry must do what it did when it was
//! written. Under today's rules, sessions would vanish and events would get other numbers. So
//! `apply` asks [`State::is_under`] wherever a release before 0.4.0 did something else.
//! `tests/pinned_replay.rs` holds these rules to what the releases computed.
//!
//! These levels also store words in place of codes. Whoever rewords a refusal or a
//! [`crate::Notice`] keeps the old words here, for the levels without [`crate::Feature::Codes`].

use crate::levels::FINISH_FIRST;
use crate::limits::PREVIOUS_LEVEL;
use crate::table::Contents;
use crate::{Command, MqttLimit, Refusal, State};

/// The level of 0.1.0, which wrote none into the first entry of its log.
pub(crate) const LEVEL_V0_1: u32 = 2;
/// The level to which 0.2.0 and its successors raised the data of 0.1.0 when they restored it.
pub(crate) const LEVEL_RESTORED: u32 = 5;
pub(crate) const LEVEL_V0_2: u32 = 9;
pub(crate) const LEVEL_V0_3: u32 = 10;

/// Under [`OldRule::ShortTicks`], an entry advances the monotonic clock by so many microseconds at
/// most.
pub(crate) const ELAPSED_MICROS_MAX: u64 = 60_000_000;

/// Under [`OldRule::NoMacDialogue`], these two warnings take the place of a pause.
pub(crate) const IGNORES_MASK: &str =
    "the channel mask is not sent again: the device accepts it, but uses other channels";
pub(crate) const IGNORES_ADR: &str =
    "ADR stopped for this session: the device accepts a data rate, but does not use it";

macro_rules! old_rules {
    ($($last_level:ident { $($(#[$doc:meta])* $name:ident,)* })*) => {
        /// What `apply` did otherwise than today, up to some feature level.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(crate) enum OldRule {
            $($($(#[$doc])* $name,)*)*
        }

        impl OldRule {
            /// The highest level that has this rule.
            pub(crate) const fn last_level(self) -> u32 {
                match self {
                    $($(Self::$name => $last_level,)*)*
                }
            }
        }
    };
}

old_rules! {
    LEVEL_V0_1 {
        /// Events have no locations of gateways.
        NoEventLocations,
        /// A session has no monotonic time of its last uplink, so the same bytes stay a repeat.
        NoFrameTicks,
        /// A device's queue is emptied at the first uplink after a join, not at the join.
        FlushAtFirstUplink,
        /// See [`ELAPSED_MICROS_MAX`].
        ShortTicks,
        /// All MQTT sessions share one limit, and a queued message has no options of MQTT 5.
        NoSessionLimits,
        /// The search for the subscribers of a topic has no budget.
        UnboundedLookup,
        /// Events age by the wall clock.
        EventsAgeByWallClock,
    }
    LEVEL_RESTORED {
        /// Sessions record no gaps in their frame counters, so no late uplink is accepted.
        NoGaps,
        /// A cleaned member keeps its ranges and its MQTT clients.
        CleanedMemberKeepsAll,
        /// No MQTT queue grows beyond [`crate::limits::SESSION_QUEUE_MAX`].
        ShortQueues,
        /// Ranges of downlink frame counters are small, and the first goes to the frame's owner.
        SmallFCntRanges,
        /// A persistent session has no shared subscriptions.
        NoSharedSubscriptions,
    }
    LEVEL_V0_2 {
        /// An ABP device that restarts keeps the MAC state that it had.
        RestartKeepsMacState,
        /// An item can leave the queue without an event, and one that was not sent is not kept.
        NoItemOutcomes,
        /// One entry ends all MQTT sessions that have expired.
        SessionsEndAtOnce,
        /// See [`mqtt_limit`]. A queue over its limit is cut at once, and a snapshot has each
        /// session in one record.
        FixedMqttLimits,
        /// See [`State::is_unused_by_old_rule`].
        DissolveIgnoresEvents,
        /// Two changes can have the same `updated_at`, and MQTT accounts have none.
        NoObjectVersions,
        /// There is no layout of the history, and registrations have no serial numbers.
        NoHistory,
        /// Every gateway serves the devices of every tenant.
        NoPrivateGateways,
        /// No client may publish under `event/`.
        AllEventTopicsReserved,
        /// Every session is treated as one of LoRaWAN 1.0, and root keys have no `updated_at`.
        NoLoRaWan1_1,
        /// A device does not remember the gateways of its last uplink.
        NoHeardBy,
    }
    LEVEL_V0_3 {
        /// A join ends the pending session.
        JoinEndsPendingSession,
        /// Members have no join lanes, and no more than four ended sessions are awaited.
        NoLocalJoins,
        /// A session has no [`mac::Dialogue`], so MAC requests never pause.
        NoMacDialogue,
        /// The timetable of a firmware update knows only the duty cycles of the sub-bands.
        SubBandTimetables,
        /// No gap is kept for the backlog of a gateway, and its clock is not recorded.
        NoGatewayBacklogs,
        /// A device with `skipFCntCheck` has no list of its recent uplinks.
        NoRecentUplinks,
        /// No event waits for its codec, and the codec's failures are not counted.
        NoHeldEvents,
        /// `log` events have fewer keys in their `context`.
        ShortLogContext,
        /// An integration loses its owner when its claim ends.
        OwnerEndsWithClaim,
        /// A member that is leaving counts as one that stays.
        LastMemberMayLeave,
        /// An AppTimeReq is answered although the server's clock is not set.
        AnswersWithUnsetClock,
        /// A will has an expiry time, but no [`crate::Lifetime`].
        NoWillLifetimes,
        /// Devices have no latest values.
        NoLatestValues,
        /// The last local administrator can be removed.
        LastAdminMayGo,
        /// Changes leave no record, and the history has no tables for them.
        NoAuditLog,
        /// A range moves to another node although encrypted items wait for its counters.
        RangeLeavesCiphertext,
        /// A merge keeps an unused session that the other cluster has outlived.
        MergeKeepsPendingSession,
    }
}

const _: () = assert!(LEVEL_V0_3 < PREVIOUS_LEVEL, "no node serves under an old rule");

impl OldRule {
    pub(crate) const fn holds_at(self, level: u32) -> bool {
        level <= self.last_level()
    }
}

/// The limit under [`OldRule::FixedMqttLimits`], if it is lower than today's default.
#[expect(clippy::wildcard_enum_match_arm, reason = "the other limits have not changed")]
pub(crate) const fn mqtt_limit(limit: MqttLimit) -> Option<u64> {
    match limit {
        MqttLimit::RetainedMessages => Some(20_000),
        MqttLimit::RetainedBytes => Some(64 << 20),
        MqttLimit::SessionSubscriptions => Some(100),
        _ => None,
    }
}

/// The level from which a command exists.
#[expect(clippy::wildcard_enum_match_arm, reason = "no old log has a command that is added later")]
const fn first_level(command: &Command) -> u32 {
    use Command as C;
    match command {
        C::SetTimeBack(_) | C::SkipFCnts(_) | C::ImportDevices(_) | C::DeleteDevices { .. } => {
            LEVEL_RESTORED
        }
        C::Settled { .. }
        | C::SetClusterSettings(_)
        | C::Dissolve { .. }
        | C::SetWill { .. }
        | C::EndWill { .. } => LEVEL_V0_2,
        C::AdmitRamMember { .. }
        | C::SetSchemaCopy { .. }
        | C::RecordAlerts(_)
        | C::RecordAlertDelivery(..)
        | C::SetReplicationFactor(_)
        | C::SetCopy { .. }
        | C::UpdateLayout(_)
        | C::MergeDevices(_)
        | C::MergeEvents { .. }
        | C::PutChannelPlan(_)
        | C::DeleteChannelPlan(_)
        | C::PutIntegration(_)
        | C::DeleteIntegration(_)
        | C::StepDelivery(..)
        | C::SetGatewayCredentials(..)
        | C::Multicast(_)
        | C::Fuota(_)
        | C::ForceRejoin(..)
        | C::PutWithEqualName(_)
        | C::LogOut { .. }
        | C::UpdateIfUnchanged { .. }
        | C::MoveDevices { .. }
        | C::DeleteDeviceBatch(_)
        | C::EndClientSessions(_)
        | C::PublishQos2(_)
        | C::AckQos2 { .. } => LEVEL_V0_3,
        C::AcceptLocalJoin(_)
        | C::AcceptLocalQueue(_)
        | C::ReserveRanges(..)
        | C::SetMemberSite(..)
        | C::SetTimeForward(_)
        | C::SetAlertRecipients(..)
        | C::RecordTenantDelivery(..)
        | C::SetBackupSchedule(_)
        | C::PutJoinServer(_)
        | C::DeleteJoinServer(_)
        | C::AddRelayDevice(..)
        | C::RemoveRelayDevice(..)
        | C::Roaming(_)
        | C::RelayGateway(_)
        | C::FinishDecodes(_)
        | C::ReportGateway(..)
        | C::Access(_)
        | C::Audit(_) => PREVIOUS_LEVEL,
        _ => 0,
    }
}

impl State {
    /// Refuses a command that a release has logged before its level, as that release did. Not all
    /// of their proposers asked first: `Dissolve` is one that did not.
    pub(crate) fn check_old_level(&self, command: &Command) -> Result<(), Refusal> {
        let level = first_level(command);
        if self.core.feature_level >= level {
            return Ok(());
        }
        Err(Refusal::Invalid(format!("this needs feature level {level}: {FINISH_FIRST}")))
    }

    /// Returns whether `rule` holds at the level that the replay has reached.
    pub(crate) const fn is_under(&self, rule: OldRule) -> bool {
        rule.holds_at(self.core.feature_level)
    }

    /// Whether a cluster is empty enough to dissolve, under [`OldRule::DissolveIgnoresEvents`].
    /// Neither events nor queued messages count.
    pub(crate) fn is_unused_by_old_rule(&self) -> bool {
        let is_unchanged = self.users.len() == 1
            && self.tenants.len() == 1
            && self.users.values().all(|user| user.generation == 0)
            && self.users.values().all(|user| user.updated_at == user.created_at)
            && self.tenants.values().all(|tenant| tenant.updated_at == tenant.created_at);
        let tables = self.tables().filter(|table| !matches!(table.holds, Contents::Nothing));
        let records = tables.map(|table| table.len).sum::<usize>() - self.messages.len();
        let is_restored = self.cluster().is_some_and(|cluster| cluster.parent.is_some());
        let is_empty = records == self.users.len() + self.tenants.len();
        is_unchanged && is_empty && !is_restored && self.core.settings.is_none()
    }
}
