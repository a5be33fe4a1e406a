//! Finds the uplinks that a node has acknowledged to a gateway, and must therefore not lose.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use lorawan::{DevAddr, DevEui};
use scenario::FaultKind;
use store::Command;

use crate::invariants::periods::Periods;
use crate::invariants::{Cases, Exemption, LocalJoins, Rule, Tampering};
use crate::oracle::{
    Fact, FrameStep, MemberStep, Observation, RaftStep, Reading, ResettingDevices,
};

/// How long an uplink may exist only in memory: the deduplication window of 200 ms, up to 1 s of
/// waiting for the node that owns the device, and the write to disk.
const IN_MEMORY_MAX: Duration = Duration::from_millis(1_500);

/// The sockets of a node that has failed answer until its process has ended.
const ENDS_WITHIN: Duration = Duration::from_millis(100);

/// Without a fault, an uplink is in the log by then, and a buffer has emptied after the other.
const COMMITTED_WITHIN: Duration = Duration::from_secs(2);
const BUFFER_EMPTY_AFTER: Duration = Duration::from_secs(10);

/// An uplink that a node has received and can verify.
#[derive(Clone, Debug)]
pub(super) struct Received {
    pub(super) reading: Reading,
    pub(super) at: Duration,
    /// The time from which the uplink must be on a disk. `None` while a disk cannot be written.
    safe_at: Option<Duration>,
}

/// The received uplinks that no fault excuses, by node.
#[derive(Debug, Default)]
pub(super) struct ReceivedUplinks {
    by_node: BTreeMap<String, Vec<Received>>,
    /// The index of the log entry that began each session.
    sessions: BTreeMap<(DevEui, DevAddr), u64>,
    applied: BTreeMap<String, u64>,
    local: LocalJoins,
    /// The latest uplink of each device.
    latest: BTreeMap<DevEui, Reading>,
    /// The sessions whose devices have lost their frame counters. A node may refuse their uplinks.
    reset: BTreeSet<(DevEui, DevAddr)>,
    /// The nodes that end in an orderly way, by a stop or by a restart after a partition.
    orderly: BTreeSet<String>,
    failed_at: BTreeMap<String, Duration>,
    disk_faults: u32,
    disks_slow_until: Duration,
    tampering: Tampering,
    small_buffer: bool,
    takes_backlogs: bool,
    may_reset: ResettingDevices,
    faults: Periods,
}

impl ReceivedUplinks {
    pub(super) fn observe(&mut self, seen: &Observation, cases: &mut Cases) {
        self.tampering.observe(seen);
        self.local.observe(&seen.fact);
        let Observation { at, fact } = seen;
        if let Fact::Fault { begins, .. } = fact {
            self.faults.switch(*at, *begins);
            for received in self.by_node.values_mut().filter(|_| *begins && self.small_buffer) {
                let recent = received.extract_if(.., |one| *at < one.at + COMMITTED_WITHIN);
                cases.count(Rule::Received, Some(Exemption::SmallBuffer), recent.count());
            }
        }
        #[expect(clippy::wildcard_enum_match_arm, reason = "few facts concern it")]
        match fact {
            Fact::Begins(setting) => {
                self.small_buffer = setting.small_buffer;
                self.takes_backlogs = setting.takes_backlogs;
                self.may_reset = setting.resets;
            }
            Fact::UplinkSent { reading, .. } => {
                self.latest.insert(reading.device, reading.clone());
            }
            Fact::Rebooted { device, memory_lost: true } if !self.may_reset.contains(*device) => {
                self.reset.extend(self.latest.get(device).map(|last| (*device, last.dev_addr)));
            }
            Fact::Logged { index, proposals, .. } => {
                let begun = proposals.iter().filter_map(|one| session_of(&one.command));
                self.sessions.extend(begun.map(|session| (session, *index)));
            }
            Fact::Raft {
                node,
                step: RaftStep::Applied { index, .. } | RaftStep::Restored(index),
            } => {
                self.applied.insert(node.clone(), *index);
            }
            Fact::PushAcked { node, reading } => match self.exemption(node, reading, *at) {
                Some(exemption) => cases.excuse(Rule::Received, exemption),
                None => self.received(node, reading, *at),
            },
            Fact::Stopped { node } | Fact::Members(MemberStep::Reboots(node)) => {
                self.orderly.insert(node.clone());
            }
            Fact::Started { node } => {
                self.orderly.remove(node);
                self.failed_at.remove(node);
            }
            Fact::Down { node } => {
                self.failed_at.extend((!self.orderly.contains(node)).then(|| (node.clone(), *at)));
                cases.count(Rule::Received, Some(Exemption::InMemory), self.down(node, *at));
            }
            Fact::Raft { node, step: RaftStep::Wiped }
            | Fact::Frame { node, step: FrameStep::Lost } => {
                let lost = self.by_node.remove(node).map_or(0, |all| all.len());
                cases.count(Rule::Received, Some(Exemption::CopiesLost), lost);
            }
            Fact::DiskLost { .. } => {
                cases.count(Rule::Received, Some(Exemption::CopiesLost), self.promised().count());
                self.by_node.clear();
                self.sessions.clear();
            }
            Fact::Stalled { until, .. } => self.slow_down(*at, *until),
            Fact::Fault { kind, begins, .. } if hinders_writes(*kind) => {
                self.disk_faults =
                    self.disk_faults.saturating_add_signed(if *begins { 1 } else { -1 });
                let open = self.by_node.values_mut().flatten();
                open.filter(|one| one.safe_at > Some(*at)).for_each(|one| one.safe_at = None);
            }
            _ => {}
        }
    }

    fn exemption(&self, node: &str, reading: &Reading, at: Duration) -> Option<Exemption> {
        let begun = self.sessions.get(&(reading.device, reading.dev_addr));
        let is_known = begun.is_some() && self.applied.get(node) >= begun
            || self.local.is_known_to(node, reading.device, reading.dev_addr);
        let is_ending = self.failed_at.get(node).is_some_and(|then| at < *then + ENDS_WITHIN);
        let is_buffer_in_use = self.faults.touch(at.saturating_sub(BUFFER_EMPTY_AFTER), at);
        let is_awaited = |latest: &Reading| {
            latest == reading || self.takes_backlogs && latest.dev_addr == reading.dev_addr
        };
        Exemption::first([
            (!is_known, Exemption::UnknownSession),
            (!self.latest.get(&reading.device).is_some_and(is_awaited), Exemption::Overtaken),
            (self.reset.contains(&(reading.device, reading.dev_addr)), Exemption::CountersLost),
            (is_ending, Exemption::InMemory),
            (is_buffer_in_use && self.small_buffer, Exemption::SmallBuffer),
        ])
        .or_else(|| self.tampering.at(at))
    }

    fn received(&mut self, node: &str, reading: &Reading, at: Duration) {
        let safe_at = at.max(self.disks_slow_until) + IN_MEMORY_MAX;
        let safe_at = (self.disk_faults == 0).then_some(safe_at);
        let received = Received { reading: reading.clone(), at, safe_at };
        self.by_node.entry(node.to_owned()).or_default().push(received);
    }

    fn slow_down(&mut self, at: Duration, until: Duration) {
        self.disks_slow_until = self.disks_slow_until.max(until);
        for received in self.by_node.values_mut() {
            let recent = received.iter_mut().rev().take_while(|one| one.safe_at > Some(at));
            recent.for_each(|one| one.safe_at = one.safe_at.max(Some(until + IN_MEMORY_MAX)));
        }
    }

    /// Forgets the uplinks that were only in the node's memory, and returns their number.
    fn down(&mut self, node: &str, at: Duration) -> usize {
        let is_orderly = self.orderly.contains(node);
        let Some(received) = self.by_node.get_mut(node) else { return 0 };
        let is_safe = |one: &Received| one.safe_at.is_some_and(|then| is_orderly || then <= at);
        received.extract_if(.., |one| !is_safe(one)).count()
    }

    /// Returns the uplinks that must be in the event log, each with the node that received it.
    pub(super) fn promised(&self) -> impl Iterator<Item = (&String, &Received)> {
        self.by_node.iter().flat_map(|(node, all)| all.iter().map(move |one| (node, one)))
    }
}

/// Returns the session that a command begins.
fn session_of(command: &Command) -> Option<(DevEui, DevAddr)> {
    if let Command::AcceptJoin(join) = command {
        Some((join.dev_eui, join.dev_addr))
    } else if let Command::AcceptLocalJoin(local) = command {
        Some((local.join.dev_eui, local.join.dev_addr))
    } else if let Command::Activate { dev_eui, session } = command {
        Some((*dev_eui, session.dev_addr))
    } else {
        None
    }
}

const fn hinders_writes(kind: FaultKind) -> bool {
    matches!(
        kind,
        FaultKind::SlowDisk | FaultKind::DiskFull | FaultKind::WriteError | FaultKind::FsyncError
    )
}
