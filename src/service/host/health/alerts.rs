//! Decides what is wrong with each member, and how many voters can still fail.
//!
//! The names of the alerts for memory, disk and connection, and the threshold of 80 %, are those of
//! `src/lorawan_admin_servers.erl` and `doc/Server.md` in the gotthardp/lorawan-server repository.

use reports::{MemberAlert, MemberDetails, NodeState};

/// Memory or a disk is almost full above this percentage.
const ALMOST_FULL_PERCENT: u64 = 80;
/// A member lags if it lacks more log entries. A busy follower lacks a few at any time.
const LAG_MAX: u64 = 1_000;

/// Returns the alerts of `member`, which is one of `all`.
pub(crate) fn of_member(
    member: &MemberDetails,
    all: &[MemberDetails],
    has_wrong_clock: bool,
) -> Vec<MemberAlert> {
    if !member.info.running {
        return vec![MemberAlert::Disconnected];
    }
    let report = member.report.as_ref();
    let lacks_memory = report.and_then(|report| report.memory).is_some_and(|memory| {
        let used = memory.total_bytes.saturating_sub(memory.available_bytes);
        is_almost_full(used, memory.total_bytes)
    });
    let disk = report.and_then(|report| report.disk.as_ref());
    let lacks_disk = disk.is_some_and(|disk| is_almost_full(disk.used_bytes, disk.total_bytes));
    // A member that nobody hears may be stopped, so it is no sign of a partition.
    let is_heard = |name: &String| {
        let mut reports = all.iter().filter_map(|one| one.report.as_ref());
        reports.any(|report| report.hears.contains(name))
    };
    let mut heard = all.iter().map(|one| &one.info.name).filter(|name| is_heard(name));
    let misses_one = report.is_some_and(|report| heard.any(|name| !report.hears.contains(name)));
    let expires_soon = report.is_some_and(|report| report.certificate_expires_at.is_some());
    let is_stalled = report.is_some_and(|report| report.state == NodeState::DiskStalled);
    let alerts = [
        (lacks_memory, MemberAlert::SystemMemoryHighWatermark),
        (lacks_disk || member.info.disk_full, MemberAlert::DiskAlmostFull),
        (is_stalled, MemberAlert::DiskStalled),
        (report.is_some_and(|report| !report.has_leader), MemberAlert::RaftNoLeader),
        (member.info.lag.is_some_and(|lag| lag > LAG_MAX), MemberAlert::ReplicationLag),
        (has_wrong_clock, MemberAlert::ClockSkew),
        (misses_one, MemberAlert::Partitioned),
        (expires_soon, MemberAlert::CertExpiring),
    ];
    alerts.into_iter().filter_map(|(is_raised, alert)| is_raised.then_some(alert)).collect()
}

fn is_almost_full(used: u64, total: u64) -> bool {
    used.saturating_mul(100) > total.saturating_mul(ALMOST_FULL_PERCENT)
}

/// Returns how many of the running voters can fail while a majority of all voters still runs, or
/// `None` if no majority runs.
pub(crate) fn failure_tolerance<'a>(
    members: impl IntoIterator<Item = &'a MemberDetails>,
) -> Option<u32> {
    let (mut voters, mut running) = (0_u32, 0_u32);
    for member in members.into_iter().filter(|member| member.info.votes) {
        voters += 1;
        running += u32::from(member.info.running);
    }
    running.checked_sub(voters / 2 + 1)
}

#[cfg(test)]
pub(crate) mod tests {
    use reports::{DiskUsage, MemberContact, MemberInfo, MemberReport, MemoryUsage};

    use super::*;

    /// Returns voters `n1`, `n2` and so on. Those that run hear each other, and `n1` leads.
    pub(crate) fn voters(running: &[bool]) -> Vec<MemberDetails> {
        let all = || (1_u64..).zip(running.iter().copied());
        let hears: Vec<_> = all().filter(|one| one.1).map(|(id, _)| format!("n{id}")).collect();
        let member = |(node_id, running): (u64, bool)| MemberDetails {
            info: MemberInfo {
                name: format!("n{node_id}"),
                node_id,
                running,
                votes: true,
                leads: node_id == 1,
                ..MemberInfo::default()
            },
            contact: if running { MemberContact::Answered } else { MemberContact::Unreachable },
            report: running.then(|| MemberReport {
                state: NodeState::Ready,
                has_leader: true,
                hears: hears.clone(),
                ..MemberReport::default()
            }),
            ..MemberDetails::default()
        };
        all().map(member).collect()
    }

    fn alerts(all: &[MemberDetails]) -> Vec<Vec<MemberAlert>> {
        all.iter().map(|member| of_member(member, all, false)).collect()
    }

    #[test]
    fn a_stopped_member_is_no_partition_but_a_broken_link_is() {
        let stopped = voters(&[true, true, false]);
        assert_eq!(alerts(&stopped), [vec![], vec![], vec![MemberAlert::Disconnected]]);
        let mut cut = voters(&[true; 3]);
        cut[1].report.as_mut().unwrap().hears.retain(|name| name != "n3");
        assert_eq!(alerts(&cut), [vec![], vec![MemberAlert::Partitioned], vec![]]);
    }

    #[test]
    fn memory_and_disk_raise_an_alert_above_80_percent() {
        let with = |used_bytes: u64| {
            let mut all = voters(&[true]);
            let report = all[0].report.as_mut().unwrap();
            let (total_bytes, available_bytes) = (100, 100 - used_bytes);
            report.memory =
                Some(MemoryUsage { total_bytes, available_bytes, ..MemoryUsage::default() });
            report.disk =
                Some(DiskUsage { path: String::new(), total_bytes, used_bytes, available_bytes });
            alerts(&all).remove(0)
        };
        assert!(with(80).is_empty());
        assert_eq!(with(81), [MemberAlert::SystemMemoryHighWatermark, MemberAlert::DiskAlmostFull]);
    }

    #[test]
    fn the_tolerance_counts_running_voters_beyond_a_majority() {
        let tolerance = |running: &[bool]| failure_tolerance(&voters(running));
        assert_eq!([1, 2, 3, 4, 5].map(|n| tolerance(&vec![true; n]).unwrap()), [0, 0, 1, 1, 2]);
        assert_eq!(tolerance(&[true, true, false]), Some(0));
        assert_eq!(tolerance(&[true, false, false]), None);
    }
}
