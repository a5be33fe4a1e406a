//! Says what a cluster may do at its feature level.
//!
//! A node serves at two levels: [`FEATURE_LEVEL`], and [`PREVIOUS_LEVEL`] while members may still
//! run the previous release. Code asks [`State::supports`] for what lies between the two. Data of
//! an older level is replayed under the rules in `legacy.rs`, and then rises.

use planted_bugs::Bug;

use crate::limits::{FEATURE_LEVEL, PREVIOUS_LEVEL};
use crate::{Command, State};

/// What an operator is told who wants something that is still switched off.
pub const FINISH_FIRST: &str = "upgrade every node, then run `tern cluster upgrade finish`";

/// What this release adds to the log and the state. A whole capability is one feature.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Feature {
    /// What `apply` has to say is stored as a code: see [`crate::Text`].
    Codes,
    /// Thresholds also judge the readings that come late: see [`crate::model::Excursion`].
    Excursions,
    /// Backlogs are awaited for longer, and in every session: see [`crate::model::Sessions`].
    Backlogs,
    /// [`Command::CorrectValues`].
    Corrections,
    /// The history sums late uplinks apart, and keeps the latest reading of each period.
    Sums,
    /// Events stay while an integration waits for them: see [`State::oldest_event`].
    SparedEvents,
    /// [`Command::WriteLog`].
    DeviceLogs,
    /// A change leaves alone what it does not name.
    NarrowChanges,
    /// A web hook can get arrays of events.
    EventArrays,
    /// A downlink waits until it fits, is sent again in class A, and its failure is an alert.
    DownlinkOutcomes,
    /// A firmware update asks a device for its count of fragments before it sends any.
    FirstFragmentCounts,
    /// A persistent session that is away or slow has cursors in place of queued events.
    SessionCursors,
    /// Each tenant has a share of the broker's limits.
    TenantShares,
    /// A will that is a downlink command is stored like any other.
    WillDownlinks,
}

impl Feature {
    const ALL: &[Self] = &[
        Self::Codes,
        Self::Excursions,
        Self::Backlogs,
        Self::Corrections,
        Self::Sums,
        Self::SparedEvents,
        Self::DeviceLogs,
        Self::NarrowChanges,
        Self::EventArrays,
        Self::DownlinkOutcomes,
        Self::FirstFragmentCounts,
        Self::SessionCursors,
        Self::TenantShares,
        Self::WillDownlinks,
    ];

    /// What `tern cluster upgrade status` lists while the feature is switched off.
    const fn description(self) -> &'static str {
        match self {
            Self::Codes => "codes in place of texts in stored events and replies",
            Self::Excursions => "thresholds for readings that come late",
            Self::Backlogs => "backlogs of more than a day, and across any join or activation",
            Self::Corrections => "new latest values after `tern codec redecode`",
            Self::Sums => "graphs with old backlogs, and with the exact rates of counters",
            Self::SparedEvents => "events that outlast the event log for an integration",
            Self::DeviceLogs => "stored events about refused commands and frames",
            Self::NarrowChanges => "sessions, values and event ids that outlast other changes",
            Self::EventArrays => "arrays of events for web hooks",
            Self::DownlinkOutcomes => "downlinks that wait until they fit, or are sent again",
            Self::FirstFragmentCounts => "firmware updates that disregard an earlier one's status",
            Self::SessionCursors => "events that outlast the event log for a persistent session",
            Self::TenantShares => "a share of the broker's limits for each tenant",
            Self::WillDownlinks => "downlink commands in wills that outlast their node",
        }
    }

    /// Returns the feature that has added a command.
    #[expect(clippy::wildcard_enum_match_arm, reason = "the previous release has all others")]
    const fn of(command: &Command) -> Option<Self> {
        match command {
            Command::CorrectValues(_) => Some(Self::Corrections),
            Command::LimitSparedBytes(..) => Some(Self::SparedEvents),
            Command::WriteLog(_) => Some(Self::DeviceLogs),
            Command::RemoveMember { .. } => Some(Self::NarrowChanges),
            _ => None,
        }
    }

    /// Returns whether a cluster or a program of feature level `level` has this feature.
    pub const fn is_in(self, level: u32) -> bool {
        level >= FEATURE_LEVEL
    }
}

/// Describes what stays switched off while the cluster is at `level`.
pub fn switched_off(level: u32) -> impl Iterator<Item = String> {
    let features = Feature::ALL.iter().filter(move |feature| !feature.is_in(level));
    features.map(|feature| feature.description().to_owned())
}

impl State {
    /// Returns whether the cluster's feature level enables `feature`.
    pub const fn supports(&self, feature: Feature) -> bool {
        feature.is_in(self.core.feature_level)
    }

    /// Returns whether a node may serve from this state. Below [`PREVIOUS_LEVEL`] it only
    /// replicates and replays.
    pub fn may_serve(&self) -> bool {
        self.core.feature_level >= PREVIOUS_LEVEL
            || planted_bugs::planted(Bug::OldDataServed) && self.cluster().is_some()
    }

    /// Returns whether every member would read `command`, and apply it alike. A node must not
    /// propose it otherwise.
    pub fn may_propose(&self, command: &Command) -> bool {
        if let Some(feature) = Feature::of(command) {
            return self.supports(feature);
        }
        let is_needed_to_rise = matches!(
            command,
            Command::Bootstrap { .. }
                | Command::Boot { .. }
                | Command::AdmitMember { .. }
                | Command::SetMemberStatus { .. }
                | Command::RaiseFeatureLevel(_)
                | Command::RaiseWithoutOldMembers(_)
        );
        self.may_serve() || is_needed_to_rise
    }

    /// Returns the command that takes old data to [`PREVIOUS_LEVEL`].
    ///
    /// A member that is recorded with an older program need not be awaited: no link to that program
    /// exists, and the member replays the rise when it is upgraded. But the previous release cannot
    /// read the command that says so. While a member is recorded with it, there is no command.
    pub fn rise(&self) -> Option<Command> {
        let levels = || self.live_members().map(|(_, member)| member.feature_level);
        if levels().all(|level| level >= PREVIOUS_LEVEL) {
            return Some(Command::RaiseFeatureLevel(PREVIOUS_LEVEL));
        }
        let has_previous_release = levels().any(|level| level == PREVIOUS_LEVEL);
        (!has_previous_release).then_some(Command::RaiseWithoutOldMembers(PREVIOUS_LEVEL))
    }

    /// Says why old data cannot rise, and what to do. `None` if it can, or need not.
    pub fn why_no_rise(&self) -> Option<String> {
        if self.may_serve() || self.rise().is_some() {
            return None;
        }
        let old = self.live_members().filter(|(_, member)| member.feature_level < PREVIOUS_LEVEL);
        let old: Vec<&str> = old.map(|(_, member)| &*member.identity.name).collect();
        Some(format!(
            "this node cannot serve, because the upgrade to 0.4 is unfinished on {}: start each \
             with this version, or take it out with `tern cluster remove` on a node that runs 0.4",
            old.join(", ")
        ))
    }
}
