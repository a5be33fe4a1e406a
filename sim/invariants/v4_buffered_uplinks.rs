//! V4, buffered uplinks: if a node buffers an uplink on disk, the cluster must eventually accept or
//! reject the uplink.
//!
//! A node that is isolated by a network partition buffers its uplinks on disk. The checker observes
//! the nodes' disks and the Raft log:
//!
//! * After the simulation has stopped injecting faults, the cluster must accept or reject each
//!   buffered uplink within 30 s. A minority of the nodes might stay faulty until the end of the
//!   run. Uplinks that are buffered on a faulty node are exempt from the 30 s deadline.
//! * If an uplink reaches the Raft log more than 10 s after a gateway received it, the uplink must
//!   be marked as late.
//! * Even if an uplink is committed late, the timestamp in its event must be the time when a node
//!   received the uplink, not the commit time.
//!
//! The last two rules skip an uplink whose time no node can know: it was forwarded late or has
//! waited in a TCP connection, or a node was paused or its clock has jumped meanwhile.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use lorawan::GatewayEui;
use mac::{AcceptUplink, FrameId};
use scenario::FaultKind;
use store::Command;

use super::buffered::BufferedUplinks;
use super::periods::Periods;
use super::{Cases, Exemption, Invariant, Rule, Tampering, Violation, violation};
use crate::oracle::{Fact, FrameStep, NetworkFact, Observation, UplinkId};

/// The time limit for accepting or rejecting an uplink that is buffered on disk. The limit applies
/// only after the simulation has stopped injecting faults.
const DECIDED_WITHIN: Duration = Duration::from_secs(30);
/// If an uplink reaches the Raft log with a longer delay than this, it must be marked as late. The
/// delay is measured from the uplink's reception at a gateway.
const LATE_AFTER: Duration = Duration::from_secs(10);
/// The maximum allowed difference between an uplink's actual reception time and the timestamp in
/// its event. Some tolerance is needed because a node might be slow to read a gateway's datagram.
const TIME_OFF: Duration = Duration::from_secs(3);
/// A repeated segment arrives within this time.
const RESEND_ARRIVES: Duration = Duration::from_millis(100);

/// Checks that the cluster eventually accepts or rejects every uplink that was buffered on disk
/// (invariant V4).
#[derive(Debug, Default)]
pub struct BufferedUplinksCommit {
    epoch_us: i64,
    buffered: BufferedUplinks,
    /// The time at which the simulation stopped injecting new faults. `None` while faults are still
    /// being injected.
    calm: Option<Duration>,
    /// The time at which each uplink was first buffered on disk, keyed by node and uplink.
    since: BTreeMap<(String, FrameId), Duration>,
    /// Maps each node to the first uplink that stayed on its disk for too long (see
    /// `DECIDED_WITHIN`). Each entry also holds the time at which the node finally deleted the
    /// uplink.
    tardy: BTreeMap<String, (FrameId, Duration)>,
    /// For each uplink, the times of its first and last reception by a gateway.
    heard: BTreeMap<UplinkId, (Duration, Duration)>,
    /// The uplinks that the checker has already examined, each with its Raft log index.
    examined: BTreeSet<(u64, FrameId)>,
    tampering: Tampering,
    pauses: Periods,
    clock_jumps: Periods,
    forwarded_again: BTreeSet<UplinkId>,
    held_in_stream: BTreeSet<UplinkId>,
    /// When TCP has repeated a segment of each gateway, which holds up all behind it.
    resends: BTreeMap<GatewayEui, BTreeSet<Duration>>,
    heard_by: BTreeMap<UplinkId, BTreeSet<GatewayEui>>,
    late: u64,
    cases: Cases,
}

impl BufferedUplinksCommit {
    fn forgotten(&mut self, at: Duration, node: &str, name: FrameId) {
        let since = self.since.remove(&(node.to_owned(), name)).unwrap_or_default();
        self.cases.judge(Rule::Buffered);
        if self.calm.is_some_and(|calm| at > calm.max(since) + DECIDED_WITHIN) {
            self.tardy.entry(node.to_owned()).or_insert((name, at));
        }
    }

    /// Examines an uplink that a node has proposed for the Raft log.
    fn proposed(&mut self, at: Duration, index: u64, uplink: &AcceptUplink) -> Option<String> {
        let is_new = self.examined.insert((index, FrameId::of(uplink)));
        self.late += u64::from(is_new && uplink.late);
        if !is_new {
            return None;
        }
        let AcceptUplink { dev_eui, f_cnt, ref data, late, .. } = *uplink;
        let id = UplinkId { device: dev_eui, f_cnt, payload: data.clone() };
        let (first, last) = *self.heard.get(&id)?;
        let micros = uplink.received_at.unix_micros() - self.epoch_us;
        let reported = Duration::from_micros(u64::try_from(micros).unwrap_or(0));
        let is_held = self.held_in_stream.contains(&id)
            || reported > last + TIME_OFF && self.came_with_resend(&id, reported);
        // A clock stays wrong after its jump, which matters only to the time of a late uplink.
        let jumps_since = if late { Duration::ZERO } else { first };
        let exemption = Exemption::first([
            (is_held, Exemption::HeldInStream),
            (self.forwarded_again.contains(&id), Exemption::LateCopy),
            (self.pauses.touch(first, at), Exemption::PausedNode),
            (self.clock_jumps.touch(jumps_since, at), Exemption::WrongClock),
        ]);
        let harmless = [FaultKind::ForgedGateways, FaultKind::JoinFlood, FaultKind::Malformed];
        let exemption = exemption.or(self.tampering.during(first, at, &harmless));
        if !self.cases.applies(Rule::Times, exemption) {
            return None;
        }
        if !late && at > last + LATE_AFTER {
            let last = last.as_secs_f64();
            return Some(format!("{id:?}, received at {last:.6}s, is not marked as late"));
        }
        let is_right = first <= reported + TIME_OFF && reported <= last + TIME_OFF;
        (late && !is_right).then(|| {
            let times = [first, last, reported].map(|time| time.as_secs_f64());
            format!("{id:?} was received between two times, but says another one: {times:?}")
        })
    }

    /// Returns whether a gateway that heard the uplink has repeated a segment just before `at`.
    fn came_with_resend(&self, uplink: &UplinkId, at: Duration) -> bool {
        let gateways = self.heard_by.get(uplink).into_iter().flatten();
        let mut resends = gateways.filter_map(|gateway| self.resends.get(gateway));
        resends.any(|all| all.range(at.saturating_sub(RESEND_ARRIVES)..=at).next().is_some())
    }

    fn rested(&self, core: &[String]) -> Vec<String> {
        let calm = self.calm.unwrap_or_default().as_secs_f64();
        let waits = core.iter().filter_map(|node| {
            let uplink = self.buffered.first_of(node)?;
            Some(format!("{uplink:?} still waits at {node}, calm since {calm:.6}s"))
        });
        let tardy = self.tardy.iter().filter(|(node, _)| core.contains(node));
        let tardy = tardy.map(|(node, (name, at))| {
            let at = at.as_secs_f64();
            format!("{name:?} waited at {node} until {at:.6}s, calm since {calm:.6}s")
        });
        waits.chain(tardy).collect()
    }
}

impl Invariant for BufferedUplinksCommit {
    fn name(&self) -> &'static str {
        "V4"
    }

    fn cases(&self) -> &Cases {
        &self.cases
    }

    fn observe(&mut self, seen: &Observation) -> Vec<Violation> {
        if let Fact::Begins(setting) = &seen.fact {
            self.epoch_us = setting.epoch.unix_micros();
        }
        self.buffered.observe(&seen.fact);
        self.tampering.observe(seen);
        let mut wrong = Vec::new();
        #[expect(clippy::wildcard_enum_match_arm, reason = "few facts concern it")]
        match &seen.fact {
            Fact::Fault { kind: FaultKind::Pause, begins, .. } => {
                self.pauses.switch(seen.at, *begins)
            }
            Fact::Fault { kind: FaultKind::ClockJump, .. } | Fact::ClockStopped => {
                self.clock_jumps.add(seen.at, seen.at)
            }
            Fact::ForwardsAgain(uplink) => drop(self.forwarded_again.insert(uplink.clone())),
            Fact::Network(NetworkFact::Backhaul(gateway, until)) if *until > seen.at => {
                self.resends.entry(*gateway).or_default().insert(*until);
            }
            Fact::GatewayReceived { gateway, reading: Some(reading), .. } => {
                self.heard_by.entry(reading.into()).or_default().insert(*gateway);
                let times = self.heard.entry(reading.into()).or_insert((seen.at, seen.at));
                times.1 = seen.at;
            }
            Fact::Frame { node, step: FrameStep::Buffered { name, .. } } => {
                self.since.entry((node.clone(), *name)).or_insert(seen.at);
            }
            Fact::Frame { node, step: FrameStep::Forgotten(name) } => {
                self.forgotten(seen.at, node, *name);
            }
            Fact::Logged { index, proposals, .. } => {
                for proposal in proposals {
                    if let Command::AcceptUplink(uplink) = &proposal.command {
                        wrong.extend(self.proposed(seen.at, *index, uplink));
                    }
                }
            }
            Fact::HeldInStream(uplink) => {
                self.held_in_stream.insert(uplink.clone());
            }
            Fact::Calm => self.calm = Some(seen.at),
            Fact::Rested { core } => wrong.extend(self.rested(core)),
            _ => {}
        }
        wrong.into_iter().map(|text| violation("V4", seen, text)).collect()
    }

    fn closing(&self) -> Option<String> {
        Some(format!("{} late uplinks entered the log", self.late))
    }

    fn waiting(&self, core: &[String]) -> Option<String> {
        let node = core.iter().find(|node| self.buffered.first_of(node).is_some())?;
        Some(format!("uplinks still wait for the log at {node}"))
    }
}

#[cfg(test)]
mod tests {
    use clock::WallTime;

    use super::super::fixtures::{self, SETTING, accept_uplink, buffered, judge, logged, reading};
    use super::*;
    use crate::clocks::EPOCH_UNIX_SECS;
    use crate::oracle::{RaftStep, Setting};

    fn rested() -> Fact {
        Fact::Rested { core: vec!["n1".to_owned()] }
    }

    fn found(history: impl IntoIterator<Item = Fact>) -> usize {
        let epoch_us = SETTING.epoch.unix_micros();
        judge(&mut BufferedUplinksCommit { epoch_us, ..Default::default() }, history).len()
    }

    /// Builds the simulation events for an uplink that reaches the Raft log with a delay. `pause`
    /// is the number of seconds that the simulation waits between receiving the uplink and logging
    /// it. `reported` sets the reception time that is written in the log entry, in seconds from the
    /// start of the simulation.
    fn after(pause: usize, late: bool, reported: i64) -> Vec<Fact> {
        let heard = Fact::GatewayReceived {
            gateway: fixtures::gateway(1),
            tmst: 0,
            device: fixtures::device(1),
            reading: Some(reading(1, "21.5")),
            wants_answer: true,
            live: true,
        };
        let mut command = accept_uplink(reading(1, "21.5"), 1);
        if let Command::AcceptUplink(uplink) = &mut command {
            uplink.late = late;
            uplink.received_at = WallTime::from_unix_secs(EPOCH_UNIX_SECS + reported);
        }
        let wait = (0..pause).map(|_| fixtures::nothing());
        [heard].into_iter().chain(wait).chain([logged(7, [command])]).collect()
    }

    #[test]
    fn an_uplink_that_enters_the_log_late_must_say_so_and_name_its_time() {
        assert_eq!(found(after(9, false, 0)), 0);
        assert_eq!(found(after(10, false, 0)), 1);
        assert_eq!(found(after(20, true, 0)), 0);
        assert_eq!(found(after(20, true, 20)), 1, "the time of the decision");
        let rough = Fact::Begins(Setting { rough: true, ..SETTING });
        assert_eq!(
            found([rough].into_iter().chain(after(20, false, 0))),
            1,
            "loss excuses nothing"
        );
    }

    #[test]
    fn every_buffered_uplink_is_committed_soon_after_the_last_fault() {
        let [keeps, forgets] = buffered("n1", reading(1, "21.5"));
        let wait = |seconds| (0..seconds).map(|_| fixtures::nothing());
        assert_eq!(found([keeps.clone(), Fact::Calm, rested()]), 1, "it still waits");
        let wiped = Fact::Raft { node: "n1".to_owned(), step: RaftStep::Wiped };
        assert_eq!(found([keeps.clone(), wiped, Fact::Calm, rested()]), 0, "its disk is empty");
        let step = FrameStep::Found(BTreeSet::new());
        let lost = Fact::Frame { node: "n1".to_owned(), step };
        assert_eq!(found([keeps.clone(), lost, Fact::Calm, rested()]), 0, "a power cut lost it");
        let decided = |seconds| {
            let begin = [keeps.clone(), Fact::Calm].into_iter().chain(wait(seconds));
            found(begin.chain([forgets.clone(), rested()]))
        };
        assert_eq!((decided(29), decided(30)), (0, 1));
        let busy = [Fact::Calm].into_iter().chain(wait(40)).chain([keeps.clone(), forgets.clone()]);
        assert_eq!(found(busy.chain([rested()])), 0, "it waited only for a moment");
        let [elsewhere, _] = buffered("n2", reading(1, "21.5"));
        assert_eq!(found([elsewhere, Fact::Calm, rested()]), 0, "n2 need not work");
        let checker = &mut BufferedUplinksCommit::default();
        judge(checker, [keeps]);
        assert!(checker.waiting(&["n1".to_owned()]).is_some());
        assert!(checker.waiting(&["n2".to_owned()]).is_none());
    }
}
