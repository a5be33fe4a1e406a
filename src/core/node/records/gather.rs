//! Answers the calls that need the memory of all nodes (see [`reports::question`]). The node that
//! has the call asks each member that it reaches, and responds when all have answered or
//! [`ANSWER_TIMEOUT`] is over.

use std::collections::BTreeMap;

use clock::{Duration, Instant, Now};
use futures_channel::oneshot::{self, Receiver, Sender};
use mac::NodeId;
use reports::question::{Part, Position, Question, Slice, Subject};
use reports::{ClusterWatchItem, Frame, WatchItem};

use crate::machine::Node;
use crate::peers::PeerMessage;
use crate::status::unknown_gateways;

/// How long a call waits for the other nodes.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum number of calls that wait for other nodes.
pub const QUESTIONS_MAX: usize = 256;

/// What the members have said to a question.
#[derive(Debug)]
pub struct Answers {
    /// The answers, by raft id.
    pub parts: Vec<(u64, Part)>,
    /// The names of the members that have not answered, by raft id.
    pub silent: BTreeMap<u64, String>,
}

#[derive(Debug)]
struct OpenCall {
    caller: Sender<Answers>,
    deadline: Instant,
    answers: Answers,
    /// Number of members that were asked and have not answered.
    awaited: usize,
}

/// The calls that wait for other nodes, oldest first.
#[derive(Debug, Default)]
pub(crate) struct OpenCalls {
    by_number: BTreeMap<u64, OpenCall>,
    last_number: u64,
}

impl OpenCalls {
    pub(crate) fn poll_timeout(&self) -> Option<(Instant, &'static str)> {
        self.by_number.values().next().map(|open| (open.deadline, "records of other nodes"))
    }
}

impl Node {
    /// Ends the calls that have waited long enough.
    pub(crate) fn end_overdue_questions(&mut self, now: Now) {
        while let Some(oldest) = self.records.calls.by_number.first_entry()
            && oldest.get().deadline <= now.instant
        {
            let open = oldest.remove();
            self.respond_gathered(open);
        }
    }

    /// Puts a question to all members. Returns `None` if [`QUESTIONS_MAX`] calls wait already.
    pub fn ask_members(&mut self, now: Now, question: &Question) -> Option<Receiver<Answers>> {
        if self.records.calls.by_number.len() >= QUESTIONS_MAX {
            self.records.counts.count("call_refused");
            return None;
        }
        let only = if let Subject::Frame(id) = &question.subject { Some(id) } else { None };
        let is_asked = |node: NodeId| only.is_none_or(|id| id.position(node.0).is_some());
        let members = self.state.live_members();
        let others = members.filter(|(id, _)| *id != self.node && is_asked(*id));
        let silent: BTreeMap<_, _> =
            others.map(|(id, member)| (id.0, member.identity.name.clone())).collect();
        self.records.calls.last_number += 1;
        let (boot, number) = (self.boot, self.records.calls.last_number);
        let json = serde_json::to_vec(question).unwrap_or_default();
        let mut awaited = 0;
        for node in silent.keys().copied().map(NodeId) {
            if self.peers.is_connected(node) {
                self.peers.send(node, PeerMessage::Question { boot, number, json: json.clone() });
                awaited += 1;
            }
        }
        let own = is_asked(self.node).then(|| self.part(now, question));
        let parts = own.map(|part| (self.node.0, part)).into_iter().collect();
        let deadline = now.instant + ANSWER_TIMEOUT;
        let (caller, answers) = oneshot::channel();
        let open = OpenCall { caller, deadline, answers: Answers { parts, silent }, awaited };
        if awaited == 0 {
            self.respond_gathered(open);
        } else {
            self.records.calls.by_number.insert(number, open);
        }
        self.settle(now);
        Some(answers)
    }

    /// Answers a peer's question. `call` is the peer's boot and its number for the call.
    pub(crate) fn handle_question(
        &mut self,
        now: Now,
        from: NodeId,
        call: (u64, u64),
        json: &[u8],
    ) {
        let Ok(question) = serde_json::from_slice::<Question>(json) else {
            return self.metrics.network.count("peer_message_unknown");
        };
        let json = serde_json::to_vec(&self.part(now, &question)).unwrap_or_default();
        self.peers.send(from, PeerMessage::Answer { boot: call.0, number: call.1, json });
    }

    /// Takes a peer's answer. One that comes too late is ignored.
    pub(crate) fn handle_answer(&mut self, from: NodeId, call: (u64, u64), json: &[u8]) {
        let (boot, number) = call;
        let calls = &mut self.records.calls.by_number;
        let Some(open) = calls.get_mut(&number).filter(|_| boot == self.boot) else { return };
        let Ok(part) = serde_json::from_slice(json) else {
            return self.metrics.network.count("peer_message_unknown");
        };
        if open.answers.silent.remove(&from.0).is_some() {
            open.answers.parts.push((from.0, part));
            open.awaited = open.awaited.saturating_sub(1);
        }
        if open.awaited == 0
            && let Some(open) = calls.remove(&number)
        {
            self.respond_gathered(open);
        }
    }

    fn respond_gathered(&mut self, open: OpenCall) {
        self.records.counts.add("node_unreachable", open.answers.silent.len() as u64);
        open.caller.send(open.answers).ok();
    }

    /// Returns what this node has to say to a question.
    fn part(&mut self, now: Now, question: &Question) -> Part {
        self.records.flush(now);
        let (scope, records) = (&question.scope, &self.records);
        let newest = Position { boot: self.boot, sequence: records.written };
        match &question.subject {
            Subject::Frames(selection) => {
                let slice = selection.slice((self.node.0, newest), &records.ring, |record| {
                    scope.covers(record.tenant) && record.matches(selection)
                });
                let slice = slice.map(|(sequence, record)| self.describe(scope, sequence, record));
                self.records.counts.add("missed", slice.missed);
                Part::Frames(slice)
            }
            Subject::Frame(id) => {
                let frame = id.position(self.node.0).and_then(|at| self.frame_at(question, at));
                let items = frame.into_iter().collect();
                Part::Frames(Slice { items, end: newest, missed: 0 })
            }
            Subject::Lines(selection) => {
                let slice =
                    self.line_feed.select(&self.state, self.node.0, self.boot, scope, selection);
                Part::Lines(slice.map(|WatchItem { sequence, line }| ClusterWatchItem {
                    node: self.identity.name.clone(),
                    sequence,
                    line,
                }))
            }
            Subject::Traffic => Part::Traffic(records.traffic.minutes(scope)),
            Subject::UnknownDevices => {
                Part::UnknownDevices(records.heard.list(now.wall, &self.state, scope))
            }
            Subject::UnknownGateways => {
                let is_unknown = |id| self.state.gateway(id).is_none();
                Part::UnknownGateways(unknown_gateways(now, &self.gateways, is_unknown))
            }
            Subject::GatewayStats(gateway) => Part::GatewayStats(self.gateway_stats(now, *gateway)),
        }
    }

    fn frame_at(&self, question: &Question, position: Position) -> Option<Frame> {
        let Position { boot, sequence } = position;
        let newer = usize::try_from(self.records.written.checked_sub(sequence)?).ok()?;
        let record = self.records.ring.iter().nth_back(newer)?;
        let is_visible = boot == self.boot && question.scope.covers(record.tenant);
        is_visible.then(|| self.describe(&question.scope, sequence, record))
    }
}
