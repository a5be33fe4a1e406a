//! Answers the calls that need the memory of all nodes (see [`api::gather`]). The node that has the
//! call asks each member that it reaches, and responds when all have answered or
//! [`ANSWER_TIMEOUT`] is over.

use std::collections::BTreeMap;

use api::gather::{Part, Position, Question, Slice, Subject};
use api::wire::{ClusterWatchItem, Frame, WatchItem};
use api::{ApiError, CallId};
use clock::{Duration, Instant, Now};
use mac::NodeId;

use crate::effect::Effect;
use crate::machine::Node;
use crate::peers::PeerMessage;
use crate::views::unknown_gateways;

/// How long a call waits for the other nodes.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum number of calls that wait for other nodes.
const CALLS_MAX: usize = 256;

#[derive(Debug)]
struct OpenCall {
    call: CallId,
    question: Question,
    deadline: Instant,
    parts: Vec<(u64, Part)>,
    /// The names of the members that have not answered, by raft id.
    silent: BTreeMap<u64, String>,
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
    /// Begins the API's new calls, and ends those that have waited long enough.
    pub(crate) fn run_questions(&mut self, now: Now) {
        for (call, question) in self.api.take_questions() {
            self.ask(now, call, question);
        }
        while let Some(oldest) = self.records.calls.by_number.first_entry()
            && oldest.get().deadline <= now.instant
        {
            let open = oldest.remove();
            self.respond_gathered(now, open);
        }
    }

    fn ask(&mut self, now: Now, call: CallId, question: Question) {
        if self.records.calls.by_number.len() >= CALLS_MAX {
            self.records.counts.count("call_refused");
            let text = format!("{CALLS_MAX} calls wait for other nodes already: try again later");
            let result = Err(ApiError::ResourceExhausted(text));
            return self.effects.push_back(Effect::Reply { call, result });
        }
        let only = if let Subject::Frame(id) = &question.subject { Some(id) } else { None };
        let is_asked = |node: NodeId| only.is_none_or(|id| id.position(node.0).is_some());
        let members = self.state.live_members();
        let others = members.filter(|(id, _)| *id != self.node && is_asked(*id));
        let silent: BTreeMap<_, _> =
            others.map(|(id, member)| (id.0, member.identity.name.clone())).collect();
        self.records.calls.last_number += 1;
        let (boot, number) = (self.boot, self.records.calls.last_number);
        let json = serde_json::to_vec(&question).unwrap_or_default();
        let mut awaited = 0;
        for node in silent.keys().copied().map(NodeId) {
            if self.peers.is_connected(node) {
                self.peers.send(node, PeerMessage::Question { boot, number, json: json.clone() });
                awaited += 1;
            }
        }
        let own = is_asked(self.node).then(|| self.part(now, &question));
        let parts = own.map(|part| (self.node.0, part)).into_iter().collect();
        let deadline = now.instant + ANSWER_TIMEOUT;
        let open = OpenCall { call, question, deadline, parts, silent, awaited };
        if awaited == 0 {
            self.respond_gathered(now, open);
        } else {
            self.records.calls.by_number.insert(number, open);
        }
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
    pub(crate) fn handle_answer(&mut self, now: Now, from: NodeId, call: (u64, u64), json: &[u8]) {
        let (boot, number) = call;
        let calls = &mut self.records.calls.by_number;
        let Some(open) = calls.get_mut(&number).filter(|_| boot == self.boot) else { return };
        let Ok(part) = serde_json::from_slice(json) else {
            return self.metrics.network.count("peer_message_unknown");
        };
        if open.silent.remove(&from.0).is_some() {
            open.parts.push((from.0, part));
            open.awaited = open.awaited.saturating_sub(1);
        }
        if open.awaited == 0
            && let Some(open) = calls.remove(&number)
        {
            self.respond_gathered(now, open);
        }
    }

    fn respond_gathered(&mut self, now: Now, open: OpenCall) {
        let OpenCall { call, question, parts, silent, .. } = open;
        self.records.counts.add("node_unreachable", silent.len() as u64);
        let result = question.merge(now.wall, parts, &silent);
        self.effects.push_back(Effect::Reply { call, result });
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
                let own = (self.node.0, self.boot);
                let slice = self.api.select_lines(&self.state, own, scope, selection);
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
