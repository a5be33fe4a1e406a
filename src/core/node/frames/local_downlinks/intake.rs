//! Decides where a command about a device's queue goes: to the log, to this node's local queue, or
//! to the peer that has the device's frame counters.

use std::collections::{BTreeMap, BTreeSet};

use clock::{Duration, Instant, Now};
use lorawan::DevEui;
use mac::{NodeId, RequestId};
use store::audit::{Outcome, Record};
use store::{Command, Id, Proposal, ProposalError, Refusal, Reply};

use super::edit::QueueEdit;
use crate::context::{Context, Phase};
use crate::effect::Effect;
use crate::frames::local_records::LocalRecords;
use crate::input::Token;
use crate::peers::PeerMessage;
use crate::timers::Timer;

/// How long a command waits for a disk, a peer or a hand-over.
const ANSWER_WITHIN: Duration = Duration::from_secs(10);
const LOOK_AGAIN: Duration = Duration::from_millis(50);
/// The broker repeats a failed proposal much sooner than this.
const REPEATED_WITHIN: Duration = Duration::from_secs(120);
/// A proposal has failed by then, and its client knows that.
const PROPOSAL_ENDS_WITHIN: Duration = Duration::from_secs(6);
/// Further commands are refused while so many are in progress.
const OPEN_MAX: usize = 4_096;

/// How a command has ended that did not go to the log.
pub(crate) type Answer = (RequestId, Result<Reply, ProposalError>);

/// A command that waits for a disk.
#[derive(Debug)]
struct Open {
    since: Instant,
    /// The node whose client waits.
    from: NodeId,
    /// `None` if a peer has the command.
    reply: Option<Reply>,
}

#[derive(Debug, Default)]
pub(crate) struct Intake {
    /// The commands that have gone nowhere yet, the oldest first.
    waiting: Vec<(Instant, DevEui, Proposal)>,
    open: BTreeMap<RequestId, Open>,
    /// The log may have these, so a repetition must go there, too.
    proposed: BTreeMap<RequestId, Instant>,
    /// The last item of each device among them.
    proposed_items: BTreeMap<DevEui, (Id, Instant)>,
    /// The last command of each device, if it went to a peer.
    forwarded: BTreeMap<DevEui, (NodeId, RequestId)>,
    answers: Vec<Answer>,
}

impl Intake {
    /// Takes any proposal of the API or the broker.
    pub(crate) fn submit(&mut self, cx: &mut Context, now: Instant, proposal: Proposal) {
        let is_local =
            |id: &DevEui| cx.state.has_local_downlinks(*id) || cx.mac.local_queues().has(*id);
        let dev_eui = QueueEdit::of(&proposal.command).map(|(id, _)| id).filter(is_local);
        let Some(dev_eui) = dev_eui else { return cx.effects.push_back(Effect::Propose(proposal)) };
        let is_next = cx.quorum && self.waiting.is_empty() && self.may_propose(cx, dev_eui);
        if is_next || self.proposed.contains_key(&proposal.request) {
            return self.propose(cx, now, proposal);
        }
        cx.timers.set(Timer::Intake, now);
        if self.waiting.len() + self.open.len() < OPEN_MAX {
            return self.waiting.push((now, dev_eui, proposal));
        }
        let refusal = Refusal::LimitReached("too many downlinks are being stored".into());
        self.answers.push((proposal.request, Ok(Reply::Refused(refusal))));
    }

    /// Returns the devices whose commands have gone nowhere yet.
    pub(super) fn waiting_devices(&self) -> BTreeSet<DevEui> {
        self.waiting.iter().map(|(_, dev_eui, _)| *dev_eui).collect()
    }

    /// Drops a command whose client will send it again.
    pub(crate) fn withdraw(&mut self, request: RequestId) {
        self.waiting.retain(|(_, _, proposal)| proposal.request != request);
    }

    /// Returns the peer in reach that has commands of this node which the log lacks.
    fn earlier_keeper(&mut self, cx: &Context, dev_eui: DevEui) -> Option<NodeId> {
        let (peer, request) = *self.forwarded.get(&dev_eui)?;
        if self.open.contains_key(&request) || cx.local_sessions.queues.is_kept_by(peer, dev_eui) {
            return cx.peers.serves(peer).then_some(peer);
        }
        self.forwarded.remove(&dev_eui);
        None
    }

    /// Returns whether a proposal would overtake no earlier command.
    fn may_propose(&mut self, cx: &Context, dev_eui: DevEui) -> bool {
        !cx.mac.local_queues().has(dev_eui) && self.earlier_keeper(cx, dev_eui).is_none()
    }

    /// Returns whether a local item would overtake one that was proposed as the quorum was lost.
    fn awaits_proposal(&self, cx: &Context, now: Instant, dev_eui: DevEui) -> bool {
        let Some((id, at)) = self.proposed_items.get(&dev_eui) else { return false };
        !cx.quorum
            && now.since(*at) < PROPOSAL_ENDS_WITHIN
            && cx.state.device(dev_eui).is_some_and(|device| {
                device.queue.iter().all(|one| one.id != *id)
                    && device.sent_items().all(|(sent, ..)| sent != *id)
            })
    }

    fn propose(&mut self, cx: &mut Context, now: Instant, proposal: Proposal) {
        if self.proposed.len().is_power_of_two() {
            self.proposed.retain(|_, at| now.since(*at) < REPEATED_WITHIN);
            self.proposed_items.retain(|_, (_, at)| now.since(*at) < PROPOSAL_ENDS_WITHIN);
        }
        let is_new = self.proposed.insert(proposal.request, now).is_none();
        if is_new && let Command::Enqueue { dev_eui, item } = &proposal.command {
            self.proposed_items.insert(*dev_eui, (item.id, now));
        }
        cx.effects.push_back(Effect::Propose(proposal));
    }

    /// Passes on the waiting commands, and returns the answers for this node's clients.
    pub(crate) fn handle_timer(
        &mut self,
        cx: &mut Context,
        records: &LocalRecords,
        now: Now,
    ) -> Vec<Answer> {
        let is_overdue = |since| now.instant.since(since) >= ANSWER_WITHIN;
        for (since, dev_eui, proposal) in core::mem::take(&mut self.waiting) {
            let earlier = self.earlier_keeper(cx, dev_eui);
            if self.awaits_proposal(cx, now.instant, dev_eui) && !is_overdue(since) {
                self.waiting.push((since, dev_eui, proposal));
            } else if let Some(node) = keeper(cx, now, dev_eui, earlier)
                && let Some(edit) = QueueEdit::of(&proposal.command)
            {
                if let Some(record) = cx.state.audit_record(&proposal) {
                    let detail = "without a quorum".to_owned();
                    cx.note(now, Record { outcome: Outcome::Begun, detail, ..record });
                }
                self.give(cx, records, now, (node, proposal.request), edit);
            } else if self.may_propose(cx, dev_eui) {
                self.propose(cx, now.instant, proposal);
            } else if is_overdue(since) {
                self.answers.push((proposal.request, Err(ProposalError::NoQuorum)));
            } else {
                self.waiting.push((since, dev_eui, proposal));
            }
        }
        let overdue = self.open.extract_if(.., |_, one| is_overdue(one.since));
        self.answers.extend(overdue.map(|(request, _)| (request, Err(ProposalError::Unknown))));
        if !self.waiting.is_empty() || !self.open.is_empty() {
            cx.timers.set_by(Timer::Intake, now.instant + LOOK_AGAIN);
        }
        core::mem::take(&mut self.answers)
    }

    fn give(
        &mut self,
        cx: &mut Context,
        records: &LocalRecords,
        now: Now,
        (to, request): (NodeId, RequestId),
        (dev_eui, edit): (DevEui, QueueEdit),
    ) {
        if to == cx.node {
            return self.handle_edit(cx, records, now, (to, request), (dev_eui, edit));
        }
        self.open.insert(request, Open { since: now.instant, from: cx.node, reply: None });
        self.forwarded.insert(dev_eui, (to, request));
        cx.peers.send(to, PeerMessage::EditQueue(request, dev_eui, edit));
    }

    /// Changes a local queue for a client of the node `from`.
    pub(crate) fn handle_edit(
        &mut self,
        cx: &mut Context,
        records: &LocalRecords,
        now: Now,
        (from, request): (NodeId, RequestId),
        (dev_eui, edit): (DevEui, QueueEdit),
    ) {
        if self.open.contains_key(&request) {
            return;
        }
        match edit.apply(cx, now, dev_eui) {
            Ok((key, reply)) => {
                self.open.insert(request, Open { since: now.instant, from, reply: Some(reply) });
                cx.timers.set_by(Timer::Intake, now.instant + LOOK_AGAIN);
                records.persist_queue(cx, key, Token::QueueEdit(request));
            }
            Err(refusal) => {
                cx.metrics.downlinks.count("refused_without_quorum");
                self.answer(cx, now.instant, (from, request), Reply::Refused(refusal));
            }
        }
    }

    /// Answers a command that is on this node's disk, or to which a peer has given `reply`.
    pub(crate) fn handle_stored(
        &mut self,
        cx: &mut Context,
        now: Instant,
        request: RequestId,
        reply: Option<Reply>,
    ) {
        if let Some(open) = self.open.remove(&request)
            && let Some(reply) = reply.or(open.reply)
        {
            self.answer(cx, now, (open.from, request), reply);
        }
    }

    fn answer(
        &mut self,
        cx: &mut Context,
        now: Instant,
        (to, request): (NodeId, RequestId),
        reply: Reply,
    ) {
        if to != cx.node {
            return cx.peers.send(to, PeerMessage::QueueEdited(request, Box::new(reply)));
        }
        self.answers.push((request, Ok(reply)));
        cx.timers.set(Timer::Intake, now);
    }
}

/// Returns the node whose local queue takes a device's downlinks now; `None` if they need the log.
fn keeper(cx: &mut Context, now: Now, dev_eui: DevEui, earlier: Option<NodeId>) -> Option<NodeId> {
    if cx.quorum || cx.disk_full || cx.halted || cx.phase == Phase::Starting {
        return None;
    }
    let (mac, devices) = cx.mac_with_view(now);
    // A new item must not overtake one that waits here.
    let is_free = mac.local_queues().of(dev_eui).all(|queue| queue.queued().next().is_none());
    let holder = earlier.or_else(|| mac.range_holder(&devices, dev_eui));
    let peer = holder.filter(|node| is_free && cx.peers.serves(*node));
    peer.into_iter().chain([cx.node]).find(|node| !cx.state.is_in_memory(*node))
}
