//! S27, gathered answers: an answer that is collected from all members comes in time, names the
//! members that are missing, and has each accepted uplink at most once.
//!
//! The simulated administrators ask random nodes for the records of frames, the traffic and the
//! figures of the members. They follow the records by their cursor, as the stream of frames does.
//!
//! * A node that runs answers within 1 s, and with the figures of the members within 2.5 s.
//! * A member that was down for the whole call is named as unreachable.
//! * A reader gets no record twice. It has every record that any reader had before its call, unless
//!   the record's node is named as unreachable or has restarted.
//! * An uplink has at most one record that shows it as accepted, and only if the cluster has
//!   committed it. The traffic counts no more uplinks than the cluster has committed.
//!
//! The rules about uplinks do not apply if devices may reset their frame counters.
//!
//! Source: docs/reference/api.md.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use lorawan::DevAddr;

use super::{Cases, Invariant, Rule, Violation, violation};
use crate::oracle::{
    AdminStep, Fact, FrameRecord, FrameStep, Gathered, GatheredContent, MemberStep, Observation,
    ResettingDevices, UplinkId,
};

/// How long a node waits for the records of other nodes.
const RECORDS_WAIT: Duration = Duration::from_secs(1);
/// How long a node waits for the figures of other nodes: 0.5 s for the leader, which knows the
/// lags, and then 2 s for the members.
const FIGURES_WAIT: Duration = Duration::from_millis(2_500);
/// Time for the way of a call to its node, and for clocks that run slow.
const SLACK: Duration = Duration::from_millis(50);

/// The first answer that had a record.
#[derive(Debug)]
struct FirstSeen {
    /// Raft id of the node that keeps the record.
    node: u64,
    /// When the call began.
    since: Duration,
    /// When the answer came.
    at: Duration,
}

/// What one reader of records has got.
#[derive(Debug, Default)]
struct Reader {
    ids: BTreeSet<String>,
    /// True once a limit has cut one of its pages.
    is_cut: bool,
}

/// Checks the answers that are collected from all members (invariant S27).
#[derive(Debug, Default)]
pub struct GatheredAnswers {
    /// When each node that runs has started or resumed.
    up_since: BTreeMap<String, Duration>,
    down_since: BTreeMap<String, Duration>,
    /// The index of the latest list of members, and their names by raft id.
    members: (u64, BTreeMap<u64, String>),
    committed: BTreeSet<UplinkId>,
    /// The sessions in which a device has sent this counter with this payload, which can be empty.
    sessions: BTreeMap<UplinkId, BTreeSet<DevAddr>>,
    /// The IDs of the records that show each uplink as accepted.
    shown: BTreeMap<UplinkId, BTreeSet<String>>,
    records: BTreeMap<String, FirstSeen>,
    readers: BTreeMap<String, Reader>,
    resets: ResettingDevices,
    cases: Cases,
}

impl GatheredAnswers {
    fn runs_since(&self, node: &str, since: Duration) -> bool {
        self.up_since.get(node).is_some_and(|up| *up <= since)
    }

    /// Returns whether an answer claims to contain what `node` has.
    fn includes(&self, call: &Gathered, node: &str) -> bool {
        self.members.1.values().any(|name| name == node) && !call.unreachable.contains(node)
    }

    fn gathered(&mut self, at: Duration, call: &Gathered) -> Vec<String> {
        let mut wrong = Vec::new();
        let wait = match call.content {
            Some(GatheredContent::Frames { .. } | GatheredContent::Traffic(_)) => RECORDS_WAIT,
            Some(GatheredContent::Members) | None => FIGURES_WAIT,
        };
        let took = at.saturating_sub(call.since);
        if took > wait + SLACK && self.runs_since(&call.node, call.since) {
            wrong.push(format!("takes {took:?}"));
        }
        let Some(content) = &call.content else { return wrong };
        for (node, down) in &self.down_since {
            if *down < call.since && *node != call.node && self.includes(call, node) {
                wrong.push(format!("does not name {node}, which is down"));
            }
        }
        match content {
            GatheredContent::Frames { reader, records, is_cut } => {
                self.readers.entry(reader.clone()).or_default().is_cut |= *is_cut;
                for record in records {
                    let first = FirstSeen { node: record.node, since: call.since, at };
                    self.records.entry(record.id.clone()).or_insert(first);
                    wrong.extend(self.got(reader, record));
                }
                wrong.extend(self.left_out(reader, call));
            }
            GatheredContent::Traffic(uplinks) => {
                let committed: usize = self.committed.iter().map(|one| self.times_sent(one)).sum();
                if *uplinks > committed as u64 && self.resets.last.is_none() {
                    wrong.push(format!("counts {uplinks} uplinks, and {committed} are committed"));
                }
            }
            GatheredContent::Members => {}
        }
        wrong
    }

    fn got(&mut self, reader: &str, record: &FrameRecord) -> Option<String> {
        let id = &record.id;
        if !self.readers.entry(reader.to_owned()).or_default().ids.insert(id.clone()) {
            return Some(format!("gives record {id} to {reader} again"));
        }
        let uplink = record.accepted.as_ref().filter(|one| !self.resets.contains(one.device))?;
        if !self.committed.contains(uplink) {
            return Some(format!("shows {uplink:?} as accepted in {id}, before its commit"));
        }
        let times_sent = self.times_sent(uplink);
        let ids = self.shown.entry(uplink.clone()).or_default();
        let is_surplus = ids.insert(id.clone()) && ids.len() > times_sent;
        is_surplus.then(|| format!("shows {uplink:?} as accepted in {ids:?}"))
    }

    fn times_sent(&self, uplink: &UplinkId) -> usize {
        self.sessions.get(uplink).map_or(1, BTreeSet::len)
    }

    fn left_out(&self, name: &str, call: &Gathered) -> Option<String> {
        let reader = self.readers.get(name).filter(|reader| !reader.is_cut)?;
        self.records.iter().filter(|(id, _)| !reader.ids.contains(*id)).find_map(|(id, first)| {
            let node = self.members.1.get(&first.node)?;
            let is_kept = first.at < call.since && self.runs_since(node, first.since);
            (is_kept && self.includes(call, node))
                .then(|| format!("neither gives record {id} to {name} nor names {node}"))
        })
    }
}

impl Invariant for GatheredAnswers {
    fn name(&self) -> &'static str {
        "S27"
    }

    fn cases(&self) -> &Cases {
        &self.cases
    }

    fn observe(&mut self, seen: &Observation) -> Vec<Violation> {
        #[expect(clippy::wildcard_enum_match_arm, reason = "few facts concern it")]
        match &seen.fact {
            Fact::Begins(setting) => self.resets = setting.resets,
            Fact::Started { node } => {
                self.down_since.remove(node);
                self.up_since.insert(node.clone(), seen.at);
            }
            Fact::Down { node } => {
                self.up_since.remove(node);
                self.down_since.entry(node.clone()).or_insert(seen.at);
            }
            Fact::Members(MemberStep::ListedMember { index, members })
                if *index >= self.members.0 =>
            {
                let names = members.iter().map(|(id, one)| (*id, one.node.clone()));
                self.members = (*index, names.collect());
            }
            Fact::Frame { step: FrameStep::Accepted(decision), .. } => {
                self.committed.insert(decision.uplink.clone());
            }
            Fact::UplinkSent { reading, .. } => {
                self.sessions.entry(reading.into()).or_default().insert(reading.dev_addr);
            }
            Fact::Admin(AdminStep::Gathered(call)) => {
                self.cases.judge(Rule::Gathered);
                let describe = |text| violation("S27", seen, format!("{} {text}", call.node));
                return self.gathered(seen.at, call).into_iter().map(describe).collect();
            }
            _ => {}
        }
        Vec::new()
    }
}

#[cfg(test)]
mod tests {
    use store::MemberStatus;

    use super::super::fixtures::{judge, reading, taken};
    use super::*;
    use crate::oracle::ListedMember;

    /// Judges facts from second 4 on, in a cluster of n1 and n2 that has committed uplink 1.
    fn found(facts: impl IntoIterator<Item = Fact>) -> usize {
        let member = |id: u64| {
            (id, ListedMember { node: format!("n{id}"), status: MemberStatus::Up, boot: 1 })
        };
        let members = MemberStep::ListedMember { index: 1, members: [1, 2].map(member).into() };
        let begin = [started("n1"), started("n2"), Fact::Members(members), taken(&reading(1, "a"))];
        judge(&mut GatheredAnswers::default(), begin.into_iter().chain(facts)).len()
    }

    fn started(node: &str) -> Fact {
        Fact::Started { node: node.to_owned() }
    }

    fn answer(since: u64, unreachable: &[&str], content: GatheredContent) -> Fact {
        Fact::Admin(AdminStep::Gathered(Gathered {
            node: "n1".to_owned(),
            since: Duration::from_secs(since),
            unreachable: unreachable.iter().map(|name| (*name).to_owned()).collect(),
            content: Some(content),
        }))
    }

    /// Returns a page of records of n2, each given by its ID and the FCnt of its uplink.
    fn page(reader: &str, records: &[(&str, u32)]) -> GatheredContent {
        let record = |(id, f_cnt): &(&str, u32)| FrameRecord {
            id: (*id).to_owned(),
            node: 2,
            accepted: Some((&reading(*f_cnt, "a")).into()),
        };
        let records = records.iter().map(record).collect();
        GatheredContent::Frames { reader: reader.to_owned(), records, is_cut: false }
    }

    #[test]
    fn a_node_that_runs_answers_in_time() {
        assert_eq!(found([answer(3, &[], GatheredContent::Traffic(1))]), 0);
        assert_eq!(found([answer(2, &[], GatheredContent::Traffic(1))]), 1);
        assert_eq!(found([answer(2, &[], GatheredContent::Members)]), 0);
        assert_eq!(found([started("n1"), answer(2, &[], GatheredContent::Members)]), 0);
    }

    #[test]
    fn a_member_that_is_down_or_whose_records_are_left_out_is_named() {
        let down = || Fact::Down { node: "n2".to_owned() };
        assert_eq!(found([down(), answer(5, &["n2"], GatheredContent::Members)]), 0);
        assert_eq!(found([down(), answer(5, &[], GatheredContent::Members)]), 1);
        let first = || answer(4, &[], page("a", &[("2-1-1", 1)]));
        assert_eq!(found([first(), answer(5, &["n2"], page("b", &[]))]), 0);
        assert_eq!(found([first(), answer(5, &[], page("b", &[]))]), 1);
        assert_eq!(found([first(), started("n2"), answer(6, &[], page("b", &[]))]), 0);
    }

    #[test]
    fn an_uplink_is_shown_once_and_only_after_its_commit() {
        let first = || answer(4, &[], page("a", &[("2-1-1", 1)]));
        let then = |reader, id, f_cnt| answer(5, &[], page(reader, &[(id, f_cnt)]));
        assert_eq!(found([first(), then("b", "2-1-1", 1)]), 0);
        assert_eq!(found([first(), then("a", "2-1-1", 1)]), 1);
        assert_eq!(found([first(), then("a", "2-1-2", 1)]), 1);
        assert_eq!(found([first(), then("a", "2-1-2", 2)]), 1);
        assert_eq!(found([answer(4, &[], GatheredContent::Traffic(2))]), 1);
    }
}
