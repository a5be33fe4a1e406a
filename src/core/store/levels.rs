//! The features that came after the first release, each with the feature level that enables it.
//!
//! Code asks for a feature by its name, with [`State::supports`], and never compares levels. A
//! cluster is only ever at one of [`LEVELS`], because an upgrade goes to the highest level in one
//! step. The numbers in between were never released.

use std::sync::Arc;

use crate::limits::{FEATURE_LEVEL, RELEASED_LEVEL};
use crate::model::DeviceProfile;
use crate::{Id, Refusal, State};

/// The level of a cluster that was restored or recovered from the data of Tern 0.1.0, until its
/// upgrade is finished. Tern 0.2.0 stored this level, too.
pub const RESTORED_LEVEL: u32 = 5;
/// The level of Tern 0.2.0.
pub const LEVEL_V0_2: u32 = 9;
/// The level of Tern 0.3.0.
pub const LEVEL_V0_3: u32 = 10;
/// The level of Tern 0.4.0.
pub const LEVEL_V0_4: u32 = 11;
/// Every level at which a cluster can be, lowest first.
pub const LEVELS: [u32; 6] =
    [RELEASED_LEVEL, RESTORED_LEVEL, LEVEL_V0_2, LEVEL_V0_3, LEVEL_V0_4, FEATURE_LEVEL];

/// The instruction shown to an operator who tries to use a feature that the cluster has not enabled
/// yet.
pub const FINISH_FIRST: &str = "upgrade every node, then run `tern cluster upgrade finish`";

macro_rules! features {
    ($($level:ident { $($(#[$doc:meta])* $name:ident: $text:literal,)* })*) => {
        /// A command, field or rule that nodes of an older version do not know.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Feature {
            $($($(#[$doc])* $name,)*)*
        }

        impl Feature {
            const ALL: &[Self] = &[$($(Self::$name,)*)*];

            /// The lowest level that has this feature.
            pub const fn level(self) -> u32 {
                match self {
                    $($(Self::$name => $level,)*)*
                }
            }

            /// What `tern cluster upgrade status` lists while the feature is switched off.
            const fn description(self) -> &'static str {
                match self {
                    $($(Self::$name => $text,)*)*
                }
            }
        }
    };
}

features! {
    RESTORED_LEVEL {
        /// The commands `ImportDevices` and `DeleteDevices`.
        BulkDevices: "importing and deleting many devices in one step",
        /// Events also say which metadata a gateway has left out.
        ExtendedMetadata: "gateway locations in events, and profile fields that Tern only stores",
        /// A session records the monotonic time of its last uplink.
        FCntResetDetection: "telling a restarted ABP device from one that repeats a frame",
        /// The device also records the JoinEUI of its join.
        FlushAtJoin: "emptying a device's queue at its join, not at its next uplink",
        /// One entry can advance the monotonic clock by [`crate::limits::ELAPSED_MICROS_MAX`].
        LongTicks: "expiry of MQTT sessions without log entries that only keep the time",
        /// The session expiry interval of a DISCONNECT counts, too.
        SessionLimits: "limits for each MQTT session, and MQTT 5 options for queued messages",
        /// A lookup visits at most [`mqtt::LOOKUP_BUDGET`] nodes of the topic trie.
        LookupBudget: "the limit on the search for the subscribers of a topic",
        /// Events age by the monotonic clock, and the leader can set the wall clock back.
        ClockJumps: "protection of the event log from a clock that jumps",
        /// A node that starts on a copy has all counters and JoinNonces advanced.
        SkipFCnts: "skipping of downlink frame counters after a start on a copied data folder",
    }
    LEVEL_V0_2 {
        /// Sessions record the gaps in their uplink frame counters.
        LateUplinks: "uplinks that a cut-off node has buffered, if newer ones came first",
        /// A cleaned or removed member can return with its buffered uplinks and its MQTT clients.
        Autoclean: "cluster.autoclean",
        /// The command `SetClusterSettings`.
        ClusterSettings: "`tern cluster set`",
        /// A queue can grow beyond [`crate::limits::SESSION_QUEUE_MAX`].
        LongQueues: "longer queues of MQTT sessions",
        /// Ranges are larger, and the first goes to a node whose gateways hear the device.
        EagerFCntRanges: "downlink frame counters that are reserved from a device's first uplink",
        /// Only members whose programs have this feature exchange MQTT routes and messages.
        ClusteredBroker: "MQTT rules, imported passwords, shared subscriptions and stored wills",
        /// The command `Dissolve`.
        Dissolve: "joining another cluster that discovery finds, while this one is empty",
    }
    LEVEL_V0_3 {
        /// An import is refused if a device has joined or sent a frame since it was checked.
        ImportGuard: "protection of a device that joins during an import",
        /// The commands `PublishQos2` and `AckQos2`.
        ReplicatedQos2: "QoS 2 exchanges of MQTT sessions that go on at another node",
        /// The command `LogOut`.
        Logouts: "logouts that hold on all nodes",
        /// A stored will contains the keep-alive of its client.
        WillKeepAlive: "wills behind a silent node as soon as their keep-alive is over",
        /// An ABP device that restarts gets back the MAC state with which it began.
        AbpRestart: "the receive windows of an ABP device that restarts",
        /// An item that leaves the queue without a `txack` or `ack` event also gets a `log` event.
        ItemOutcomes: "downlinks that stay queued if they reached no gateway",
        /// Sessions that end together end over several log entries.
        SessionBatches: "ending many MQTT sessions without delaying frames",
        /// A queue over its limit is not cut at once, and a snapshot has a session in many records.
        MqttLimits: "higher MQTT limits, and changing them with `tern cluster set`",
        /// [`crate::Inventory`] also decides whether a cluster can dissolve.
        Merge: "counters, sessions and events of a node that joins with data",
        /// Each change also gives its object another `updated_at`, and MQTT accounts have one.
        ConditionalUpdates: "refusing the second of two changes that are made at the same moment",
        /// The commands `MoveDevices` and `DeleteDeviceBatch`.
        DeviceBatches: "moving and deleting a selection of devices",
        /// The commands `AdmitRamMember` and `SetSchemaCopy`.
        RamMembers: "members that keep their schema in RAM and have no vote",
        /// The commands `RecordAlerts` and `RecordAlertDelivery`.
        Alerts: "alerts about gateways, devices and members",
        /// The layout of the history, serial numbers, and [`crate::EventHistory`].
        History: "the history of frames, graphs, notes and `tern db set-copy`",
        /// [`mac::RadioSettings`], the commands for channel plans, and private gateways.
        ChannelPlans: "ADR, channel plans, regional revisions and private gateways",
        /// [`crate::model::PayloadCodec`], and what it has decoded in uplinks and events.
        Codecs: "payload codecs",
        /// The commands for [`crate::integrations`].
        Integrations: "integrations",
        /// The command `PutWithEqualName`.
        EqualNames: "tenants, applications and device profiles with equal names",
        /// A device profile has a [`crate::model::DeviceModel`].
        DeviceModels: "makers and models of device profiles",
        /// Imported keys can name their next JoinNonce.
        ImportedJoinNonce: "the JoinNonce of imported devices",
        /// The data folder has a write-ahead log, which older versions do not read.
        WriteAheadLog: "faster commits with fewer bytes written, by a write-ahead log",
        /// The command `SetGatewayCredentials`.
        GatewayCredentials: "tokens and certificates of gateways",
        /// [`State::mqtt_allows`] lets a rule allow them.
        OtherEventTopics: "publishing on topics under event/ that are not the server's",
        /// Joins with OptNeg, rejoins, and the command `ForceRejoin`.
        LoRaWan1_1: "sessions of LoRaWAN 1.1",
        /// [`mac::ClassBSettings`].
        ClassB: "class B",
        /// The command `Multicast`. A device remembers the gateways of its last uplink.
        Multicast: "multicast groups",
        /// The command `Fuota`, GenAppKey, and [`crate::model::AppLayerParams`].
        Fuota: "firmware updates and clock synchronisation",
    }
    LEVEL_V0_4 {
        /// [`crate::model::Device::replaced_sessions`].
        ReplacedSessions: "keeping the session of a device whose old join-request arrives late",
        /// [`mac::JoinLane`], the command `AcceptLocalJoin`, and more than four ended sessions.
        LocalJoins: "joins that a node answers without a quorum",
        /// [`crate::model::DeviceProfile::local_downlinks`], and the commands `AcceptLocalQueue`
        /// and `ReserveRanges`.
        LocalDownlinks: "downlinks that a node sends without a quorum",
        /// [`mac::Dialogue`].
        MacDialogue: "following a device that backs off, and MAC requests that pause and resume",
        /// [`crate::alerts::AlertKind::GatewayAirtime`].
        AirtimeAlerts: "alerts about gateways that have no air time left",
        /// A node refuses another's frame for a busy gateway with [`lorawan::TxStatus::QueueFull`].
        BusyGateways: "queue items that wait for a gateway that other nodes keep busy",
        /// The timetable of a firmware update uses [`lorawan::Region::duty_cycle`].
        Ru864Timetables: "firmware updates that keep to 0.1 % below 865 MHz in RU864",
        /// [`crate::set_aside`], and [`crate::alerts::AlertKind::IntegrationSetAside`].
        SetAside: "listing the events that an integration has set aside, and sending them again",
        /// [`mac::Gap::at_s`], [`crate::model::EndedSession::kept`], their setting, and
        /// [`crate::State::gateway_clock`].
        GatewayBacklogs: "uplinks that a gateway brings more than 30 s after newer ones",
        /// [`crate::model::Device::recent_uplinks`].
        RecentUplinks: "late uplinks of a device that has used their frame counter before",
        /// [`crate::held_events`], and [`crate::model::Device::codec_failures`].
        HeldEvents: "events that wait for a codec which is late",
        /// [`lorawan::RxExtras`], the command `ReportGateway`, and more `context` in `log` events.
        GatewayReports: "fine timestamps, metadata and positions that gateways report",
        /// The alerts `CodecFailing` and `FramesDropped`.
        LossAlerts: "alerts about codecs that fail and frames that are dropped",
        /// [`history::NoteVersions`]. An older node would not delete them when it edits the note.
        NoteConflicts: "keeping a note that has lost to another across a split",
        /// Every member can be the owner of an integration.
        SpreadDelivery: "integrations on all nodes",
        /// The command `SetMemberSite`, and the `site` of a gateway or an integration.
        Sites: "sites of nodes, gateways and integrations",
        /// [`crate::redecode`].
        Redecode: "decoding stored uplinks anew for an integration",
        /// [`crate::model::MqttAccount::is_strict`].
        StrictMqttAccounts: "MQTT accounts that get only ChirpStack's fields",
        /// A member that is leaving does not count as one that stays.
        LastMemberStays: "refusing to remove the last two members at the same moment",
        /// An AppTimeReq from before [`mac::CLOCK_SET_AFTER`] gets no answer.
        UnsetClock: "withholding AppTimeAns while the server's clock is not set",
        /// The command `SetTimeForward`, and [`crate::Lifetime`].
        ClockSteps: "expiry intervals and firmware updates that outlast a step of the clock",
        /// [`crate::model::LatestValues`], units, thresholds and their alert.
        LatestValues: "the latest values of devices, their units and their thresholds",
        /// [`crate::model::SavedDownlink`].
        SavedDownlinks: "downlinks that are saved in a device profile",
        /// An older node would publish plain events to such a target.
        HomeAssistant: "discovery by Home Assistant",
        /// The kinds of alert from `GatewayUnknown` to `UplinksRefused`.
        SetupAlerts: "alerts about unknown gateways, missing keys, failing downlinks and links",
        /// [`crate::alert_recipients`].
        TenantRecipients: "e-mail recipients of a tenant's alerts",
        /// [`crate::ClusterSettings::region`].
        DefaultRegion: "the default region of the cluster",
        /// [`crate::BackupSchedule`].
        BackupSchedule: "scheduled backups",
        /// [`crate::access`]. The last local administrator cannot be removed.
        AccessControl: "single sign-on, second factors, invitations, rights by application, quotas",
        /// [`crate::audit`], and its tables in the history.
        AuditLog: "the audit log",
        /// [`crate::Retention`].
        EventRetention: "setting the size and the age of the event log",
        /// [`crate::State::dev_addr_prefixes`].
        DevAddrPrefixes: "DevAddr prefixes of the cluster and of tenants",
        /// [`crate::ForeignSource`].
        ForeignGateways: "hearing gateways that are not registered",
        /// [`crate::join_servers`], [`mac::OutsideJoin`] and [`mac::JoinServerContext`].
        JoinServers: "outside join servers",
        /// [`crate::relay_gateways`] and their alert.
        RelayGateways: "the list of relay gateways",
        /// [`crate::relays`], [`mac::RelaySettings`] and all that follows from them.
        Relays: "relays",
        /// [`crate::roaming`], and [`lorawan::RxExtras::partner`].
        Roaming: "passive roaming",
        /// See `apply/cluster/merge.rs`.
        MergeEndsPendingSession: "ending an unused session that a recovered node has outlived",
    }
    FEATURE_LEVEL {
        /// What `apply` has to say is stored as a code, and is worded when it is read.
        Codes: "codes in place of texts in the stored events and replies",
    }
}

const _: () = assert!(LEVELS[LEVELS.len() - 1] == FEATURE_LEVEL, "LEVELS ends with this version");

impl Feature {
    /// Returns whether a cluster or a program of feature level `level` has this feature.
    pub const fn is_in(self, level: u32) -> bool {
        level >= self.level()
    }

    /// The highest of [`LEVELS`] that lacks this feature.
    pub fn level_before(self) -> u32 {
        LEVELS.into_iter().rfind(|level| !self.is_in(*level)).unwrap_or(RELEASED_LEVEL)
    }
}

impl State {
    /// Returns whether the cluster's feature level enables `feature`.
    pub const fn supports(&self, feature: Feature) -> bool {
        feature.is_in(self.core.feature_level)
    }

    /// Refuses a command that needs `feature` while it is switched off.
    pub(crate) fn require(&self, feature: Feature) -> Result<(), Refusal> {
        if self.supports(feature) { Ok(()) } else { Err(level_too_low(feature)) }
    }

    /// Returns whether `profile` names a region that exists only from a later level on.
    pub(crate) fn lacks_region(&self, profile: &DeviceProfile) -> bool {
        profile.mac.region_table().is_ok_and(|region| !region.exists_at(self.core.feature_level))
    }

    /// Returns a device profile as `apply` must hand it to `mac`. A region of a later level loses
    /// its name, so that `mac` finds no table for it, like the `mac` of an older program.
    pub(crate) fn profile_for_mac(&self, id: Id) -> Option<Arc<DeviceProfile>> {
        let mut profile = self.device_profiles.get(&id).cloned()?;
        if self.lacks_region(&profile) {
            Arc::make_mut(&mut profile).mac.region.clear();
        }
        Some(profile)
    }
}

/// Describes the features and regions that stay disabled while the cluster is at `level`.
pub fn switched_off(level: u32) -> impl Iterator<Item = String> {
    let features = Feature::ALL.iter().filter(move |feature| !feature.is_in(level));
    let regions = lorawan::REGIONS.into_iter().filter(move |region| !region.exists_at(level));
    let features = features.map(|feature| feature.description().to_owned());
    features.chain(regions.map(|region| format!("the region {}", region.name)))
}

/// Returns the error for a command that is rejected because `feature` is switched off.
pub(crate) fn level_too_low(feature: Feature) -> Refusal {
    Refusal::Invalid(format!("this needs feature level {}: {FINISH_FIRST}", feature.level()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_feature_level_says_what_it_switches_on() {
        for pair in LEVELS.windows(2) {
            let is_named = switched_off(pair[0]).count() > switched_off(pair[1]).count();
            assert!(is_named, "no feature has level {}", pair[1]);
        }
        assert_eq!(switched_off(FEATURE_LEVEL).count(), 0);
    }

    #[test]
    fn no_feature_is_added_to_a_released_level() {
        let count = |level| Feature::ALL.iter().filter(|feature| feature.is_in(level)).count();
        let released = [RELEASED_LEVEL, RESTORED_LEVEL, LEVEL_V0_2, LEVEL_V0_3];
        assert_eq!(released.map(count), [0, 9, 16, 43]);
    }
}
