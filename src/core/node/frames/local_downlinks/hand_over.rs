//! Gives the local queues to the log when the quorum is back.
//!
//! A queue is frozen on disk before it is proposed. So not even a restart lets the node send an
//! item that the log may have.

use std::collections::BTreeMap;

use clock::{Duration, Instant, Now};
use mac::{LocalQueue, ProposalWindow, QueueKey, RequestId};
use store::{Command, Refusal, Reply};

use super::intake::Intake;
use super::summaries;
use crate::context::{Advance, Context};
use crate::frames::local_records::LocalRecords;
use crate::input::Token;
use crate::outbox::Owner;
use crate::timers::Timer;
use crate::views::state_view;

/// Bounds on the queues that are handed over at a time, which leave the log room for new frames.
const BEGUN_MIN: usize = 2;
const BEGUN_MAX: usize = 32;
const LOOK_AGAIN: Duration = Duration::from_millis(50);
/// A hand-over begins anew after this time, in case its write has failed or the log has refused it.
const RETRY_AFTER: Duration = Duration::from_secs(2);
/// Peers stop waiting for a queue 30 s after they have last heard of it.
const RENEW_EVERY: Duration = Duration::from_secs(10);

#[derive(Debug)]
struct Attempt {
    key: QueueKey,
    since: Instant,
    /// The commit of a repeated attempt may be that of an earlier one, so it gives no delay.
    is_first: bool,
}

#[derive(Debug, Default)]
pub(crate) struct HandOver {
    /// By the id of the queue.
    begun: BTreeMap<RequestId, Attempt>,
    window: ProposalWindow<BEGUN_MIN, BEGUN_MAX>,
    /// When to tell the peers of the remaining queues again.
    renew_at: Option<Instant>,
}

impl HandOver {
    /// Freezes the queues that are next, while there is a quorum. Those go first that hold up a
    /// downlink; the others only owe their events.
    pub(crate) fn freeze(
        &mut self,
        cx: &mut Context,
        records: &LocalRecords,
        intake: &Intake,
        now: Now,
    ) {
        let is_back = cx.quorum || cx.is_catching_up;
        if !is_back || cx.mac.local_queues().all().next().is_none() {
            (self.renew_at, self.window) = (None, ProposalWindow::default());
            return;
        }
        if cx.timers.is_set(Timer::HandOver) {
            return;
        }
        if self.renew_at.take_if(|at| *at <= now.instant).is_some() {
            summaries::renew(cx);
        }
        self.renew_at.get_or_insert(now.instant + RENEW_EVERY);
        cx.timers.set(Timer::HandOver, now.instant + LOOK_AGAIN);
        if !cx.quorum {
            return;
        }
        let queues = cx.mac.local_queues();
        let is_overdue = |attempt: &Attempt| now.instant.since(attempt.since) >= RETRY_AFTER;
        for (_, attempt) in self.begun.extract_if(.., |_, attempt| is_overdue(attempt)) {
            self.window.handle_delay(now.instant, attempt.since);
        }
        let devices =
            state_view(now, &cx.state, &cx.vault, &cx.gateways, &cx.peers, &cx.local_sessions);
        let is_next = |queue: &&LocalQueue| {
            !self.begun.contains_key(&queue.id)
                && queues.of(queue.dev_eui).next().is_some_and(|first| first.id == queue.id)
                && cx.local_sessions.of_device(queue.dev_eui).next().is_none()
                && (queue.is_frozen || cx.mac.may_freeze(now.wall, &devices, queue))
        };
        let room = self.window.size().saturating_sub(self.begun.len());
        let awaited = intake.waiting_devices();
        let (urgent, others): (Vec<_>, Vec<_>) = queues
            .all()
            .partition(|one| awaited.contains(&one.dev_eui) || one.queued().next().is_some());
        let all = urgent.into_iter().chain(others);
        let next: Vec<_> = all.filter(is_next).take(room).cloned().collect();
        for queue in next {
            let (id, key) = (queue.id, queue.key());
            self.begun.insert(id, Attempt { key, since: now.instant, is_first: !queue.is_frozen });
            cx.mac.put_local_queue(now.instant, LocalQueue { is_frozen: true, ..queue });
            records.persist_queue(cx, key, Token::QueueFrozen(id));
        }
    }

    /// Proposes a queue that is frozen on disk now.
    pub(crate) fn handle_frozen(&self, cx: &mut Context, id: RequestId) {
        let queue = self.begun.get(&id).and_then(|one| cx.mac.local_queues().get(one.key));
        if let Some(queue) = queue.cloned() {
            cx.propose(Owner::LocalQueue(id), Command::AcceptLocalQueue(Box::new(queue)));
        }
    }

    /// Forgets the queues that the log has taken. One that a snapshot skips is proposed again.
    pub(crate) fn follow(
        &mut self,
        cx: &mut Context,
        records: &LocalRecords,
        now: Now,
        advance: Advance<'_>,
    ) {
        let Advance::Entry { entry, applied } = advance else {
            return cx.local_sessions.queues.refresh(&cx.state);
        };
        for (proposal, (_, reply)) in entry.proposals.iter().zip(&applied.replies) {
            let Command::AcceptLocalQueue(queue) = &proposal.command else { continue };
            if !matches!(reply, Reply::Done | Reply::Refused(Refusal::NotFound(_))) {
                continue;
            }
            cx.local_sessions.queues.remove(queue);
            if cx.mac.local_queues().get(queue.key()).is_none_or(|own| own.id != queue.id) {
                continue;
            }
            if matches!(reply, Reply::Refused(Refusal::NotFound(_))) {
                let (dev_eui, items) = (queue.dev_eui, queue.queued().count() as u64);
                tracing::warn!(%dev_eui, items, "local downlinks dropped: the device is deleted");
                cx.metrics.downlinks.add("device_deleted", items);
            }
            if let Some(attempt) = self.begun.remove(&queue.id).filter(|one| one.is_first) {
                self.window.handle_commit(now.instant, attempt.since);
            }
            cx.mac.remove_local_queue(now.instant, queue.key());
            records.forget_queue(cx, queue.key());
        }
    }
}
