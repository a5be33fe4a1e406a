//! The deadlines of a node's parts, in one queue. The protocol machines keep their own.

use std::collections::{BTreeMap, BTreeSet};

use clock::Instant;
use store::Id;

/// What a node does at a deadline. Each timer has at most one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Timer {
    /// Look whether the drain can take its next step.
    Drain,
    /// Look at a running firmware update.
    Fuota(Id),
    /// Freeze the next local queues.
    HandOver,
    /// Decode events that wait for their codec.
    HeldEvents,
    /// Report the counts to the history.
    History,
    /// Hand in or maintain the inbox.
    Inbox,
    /// Pass on the commands that wait for a local queue.
    Intake,
    /// Look, as the leader, for members that are away.
    LeaderChecks,
    /// Propose local joins again, after a refusal.
    LocalJoins,
    /// Log the loss of the majority.
    LostMajority,
    /// Compare the members' statuses with the failure detector again.
    MemberStatuses,
    /// Look at the queue of a multicast group.
    Multicast(Id),
    /// Repeat the proposals that have failed.
    Outbox,
    /// Answer the oldest call that waits for other nodes.
    Questions,
    /// Claim frame counters for the next devices.
    RangeClaims,
    /// Send the PUBACKs of frames that are on a disk.
    Receipts,
    /// Record how many refusals the audit log has left out.
    Refusals,
    /// Propose the rise of old data again.
    Rise,
    /// Report that all uplinks of this node are committed.
    Settled,
    /// Begin to serve without a leader.
    StartAlone,
}

/// The timers that are set.
#[derive(Debug, Default)]
pub(crate) struct Timers {
    deadlines: BTreeMap<Timer, Instant>,
    queue: BTreeSet<(Instant, Timer)>,
}

impl Timers {
    /// Sets a timer, in place of any deadline that it has.
    pub(crate) fn set(&mut self, timer: Timer, at: Instant) {
        match self.deadlines.insert(timer, at) {
            Some(before) if before == at => return,
            Some(before) => drop(self.queue.remove(&(before, timer))),
            None => {}
        }
        self.queue.insert((at, timer));
    }

    /// Sets a timer, unless it has an earlier deadline.
    pub(crate) fn set_by(&mut self, timer: Timer, at: Instant) {
        if self.deadlines.get(&timer).is_none_or(|before| at < *before) {
            self.set(timer, at);
        }
    }

    pub(crate) fn cancel(&mut self, timer: Timer) {
        if let Some(at) = self.deadlines.remove(&timer) {
            self.queue.remove(&(at, timer));
        }
    }

    pub(crate) fn is_set(&self, timer: Timer) -> bool {
        self.deadlines.contains_key(&timer)
    }

    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        self.queue.first().map(|(at, _)| *at)
    }

    /// Ends and returns the timer that has been due the longest.
    pub(crate) fn pop_due(&mut self, now: Instant) -> Option<Timer> {
        let &(_, timer) = self.queue.first().filter(|(at, _)| *at <= now)?;
        self.cancel(timer);
        Some(timer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_timer_is_due_once_at_its_last_deadline() {
        let (mut timers, at) = (Timers::default(), Instant::from_secs);
        timers.set(Timer::Drain, at(1));
        timers.set(Timer::Drain, at(4));
        timers.set_by(Timer::Inbox, at(3));
        timers.set_by(Timer::Inbox, at(2));
        timers.set_by(Timer::Inbox, at(5));
        timers.set(Timer::Rise, at(1));
        timers.cancel(Timer::Rise);
        assert_eq!((timers.next_deadline(), timers.pop_due(at(1))), (Some(at(2)), None));
        let due: Vec<_> = core::iter::from_fn(|| timers.pop_due(at(9))).collect();
        assert_eq!(due, [Timer::Inbox, Timer::Drain]);
        assert!(!timers.is_set(Timer::Drain));
    }
}
