//! Answers the calls that need the memory of all nodes (see [`reports::question`]). The node that
//! has the call asks each member that it reaches, and responds when all have answered or
//! [`ANSWER_TIMEOUT`] is over.

use std::collections::{BTreeMap, BTreeSet};

use clock::{Duration, Now};
use cluster::survey::Survey;
use futures_channel::oneshot::{self, Receiver, Sender};
use mac::NodeId;
use reports::question::{Part, Position, Question, Slice, Subject};
use reports::{ClusterWatchItem, Frame, WatchItem};

use super::Records;
use super::describe::describe;
use crate::context::Context;
use crate::feeds::LineFeed;
use crate::peers::PeerMessage;
use crate::status::unknown_gateways;
use crate::timers::Timer;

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

/// A question or an answer that a peer has sent.
pub(crate) struct Envelope {
    pub(crate) from: NodeId,
    /// The boot of the node that asks.
    pub(crate) boot: u64,
    /// That node's number for the question.
    pub(crate) number: u64,
    pub(crate) json: Vec<u8>,
}

#[derive(Debug)]
struct OpenQuestion {
    caller: Sender<Answers>,
    /// The names of the other members that the question is for, by raft id.
    members: BTreeMap<u64, String>,
    survey: Survey<u64, Part>,
}

/// The calls that wait for other nodes, oldest first.
#[derive(Debug, Default)]
pub(crate) struct Questions {
    by_number: BTreeMap<u64, OpenQuestion>,
    last_number: u64,
}

impl Questions {
    /// Ends the calls that have waited long enough.
    pub(crate) fn end_overdue(&mut self, cx: &mut Context, records: &mut Records, now: Now) {
        while let Some(oldest) = self.by_number.first_entry()
            && oldest.get().survey.is_over(now.instant)
        {
            let open = oldest.remove();
            respond(records, open);
        }
        if let Some(oldest) = self.by_number.values().next() {
            cx.timers.set(Timer::Questions, oldest.survey.deadline());
        }
    }

    pub(crate) fn ask(
        &mut self,
        cx: &mut Context,
        line_feed: &LineFeed,
        records: &mut Records,
        now: Now,
        question: &Question,
    ) -> Option<Receiver<Answers>> {
        if self.by_number.len() >= QUESTIONS_MAX {
            records.counts.count("call_refused");
            return None;
        }
        let only = if let Subject::Frame(id) = &question.subject { Some(id) } else { None };
        let is_asked = |node: NodeId| only.is_none_or(|id| id.position(node.0).is_some());
        let members = cx.state.live_members();
        let others = members.filter(|(id, _)| *id != cx.node && is_asked(*id));
        let members: BTreeMap<_, _> =
            others.map(|(id, member)| (id.0, member.identity.name.clone())).collect();
        self.last_number += 1;
        let number = self.last_number;
        let json = serde_json::to_vec(question).unwrap_or_default();
        let asked: BTreeSet<_> =
            members.keys().copied().filter(|id| cx.peers.is_connected(NodeId(*id))).collect();
        for id in &asked {
            let message = PeerMessage::Question { boot: cx.boot, number, json: json.clone() };
            cx.peers.send(NodeId(*id), message);
        }
        let own =
            is_asked(cx.node).then(|| (cx.node.0, records.answer(cx, line_feed, now, question)));
        let survey = Survey::new(asked, own, now.instant + ANSWER_TIMEOUT);
        let (caller, answers) = oneshot::channel();
        let open = OpenQuestion { caller, members, survey };
        if open.survey.is_over(now.instant) {
            respond(records, open);
        } else {
            cx.timers.set_by(Timer::Questions, open.survey.deadline());
            self.by_number.insert(number, open);
        }
        Some(answers)
    }

    /// Takes a peer's answer. One that comes too late is ignored.
    pub(crate) fn handle_answer(
        &mut self,
        cx: &mut Context,
        records: &mut Records,
        now: Now,
        message: Envelope,
    ) {
        let Envelope { from, boot, number, json } = message;
        let calls = &mut self.by_number;
        let Some(open) = calls.get_mut(&number).filter(|_| boot == cx.boot) else { return };
        let Ok(part) = serde_json::from_slice(&json) else {
            return cx.metrics.network.count("peer_message_unknown");
        };
        open.survey.handle_answer(from.0, Some(part));
        if open.survey.is_over(now.instant)
            && let Some(open) = calls.remove(&number)
        {
            respond(records, open);
        }
    }
}

impl Records {
    /// Answers a peer's question.
    pub(crate) fn handle_question(
        &mut self,
        cx: &mut Context,
        line_feed: &LineFeed,
        now: Now,
        message: Envelope,
    ) {
        let Envelope { from, boot, number, json } = message;
        let Ok(question) = serde_json::from_slice::<Question>(&json) else {
            return cx.metrics.network.count("peer_message_unknown");
        };
        let json =
            serde_json::to_vec(&self.answer(cx, line_feed, now, &question)).unwrap_or_default();
        cx.peers.send(from, PeerMessage::Answer { boot, number, json });
    }

    /// Returns what this node has to say to a question.
    fn answer(
        &mut self,
        cx: &Context,
        line_feed: &LineFeed,
        now: Now,
        question: &Question,
    ) -> Part {
        self.flush(now);
        let scope = &question.scope;
        let newest = Position { boot: cx.boot, sequence: self.written };
        match &question.subject {
            Subject::Frames(selection) => {
                let slice = selection.slice((cx.node.0, newest), &self.ring, |record| {
                    scope.covers_in(record.tenant, record.application) && record.matches(selection)
                });
                let slice = slice.map(|(sequence, record)| describe(cx, scope, sequence, record));
                self.counts.add("missed", slice.missed);
                Part::Frames(slice)
            }
            Subject::Frame(id) => {
                let frame = id.position(cx.node.0).and_then(|at| self.frame_at(cx, question, at));
                let items = frame.into_iter().collect();
                Part::Frames(Slice { items, end: newest, missed: 0 })
            }
            Subject::Lines(selection) => {
                let slice = line_feed.select(cx.node.0, cx.boot, scope, selection);
                Part::Lines(slice.map(|WatchItem { sequence, line }| ClusterWatchItem {
                    node: cx.identity.name.clone(),
                    sequence,
                    line,
                }))
            }
            Subject::Traffic => Part::Traffic(self.traffic.minutes(scope)),
            Subject::UnknownDevices => {
                Part::UnknownDevices(self.heard.list(now.wall, &cx.state, scope))
            }
            Subject::UnknownGateways => {
                let is_unknown = |id| cx.state.gateway(id).is_none();
                Part::UnknownGateways(unknown_gateways(now, &cx.gateways, is_unknown))
            }
            Subject::GatewayStats(gateway) => {
                Part::GatewayStats(self.gateway_stats(cx, now, *gateway))
            }
        }
    }

    fn frame_at(&self, cx: &Context, question: &Question, position: Position) -> Option<Frame> {
        let Position { boot, sequence } = position;
        let newer = usize::try_from(self.written.checked_sub(sequence)?).ok()?;
        let record = self.ring.iter().nth_back(newer)?;
        let is_visible =
            boot == cx.boot && question.scope.covers_in(record.tenant, record.application);
        is_visible.then(|| describe(cx, &question.scope, sequence, record))
    }
}

fn respond(records: &mut Records, open: OpenQuestion) {
    let parts = open.survey.into_answers();
    let mut silent = open.members;
    for (member, _) in &parts {
        silent.remove(member);
    }
    records.counts.add("node_unreachable", silent.len() as u64);
    open.caller.send(Answers { parts, silent }).ok();
}
