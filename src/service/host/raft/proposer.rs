//! Sends this node's proposals to the Raft leader, and retries them until they are committed.
//!
//! A proposal is *outstanding* until this node has applied the log entry that contains it, or until
//! the proposal times out. The proposer sends all outstanding proposals to the leader in order. The
//! leader can be this node or another node. If the leader changes or does not respond, the proposer
//! resends all outstanding proposals. Resent proposals keep their order and their request ids. If a
//! proposal is committed twice, the state machine returns the original reply the second time.
//! Proposals that arrive together are batched into one log entry.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use clock::{Duration, Instant, Now, WallTime};
use node::Input;
use store::{Command, Entry, Proposal, ProposalError, RequestId, State};

use crate::env::mailbox::{Inbox, Mailbox};
use crate::env::runtime::{
    AsyncRuntime as _, OnceTx, OneshotSender, Runtime, Select3, WatchReceiver, detach, once,
};
use crate::env::world::World;
use crate::event_loop::message::{ForwardError, Local, ProposerMessage};
use crate::event_loop::metrics::ProposalStats;
use crate::peer::Peers;
use crate::peer::link::RequestError;
use crate::peer::message::{Rejection, Request, Response};
use crate::raft::clock_watch::ClockWatch;
use crate::raft::{Consensus, Pending, ProposeError, RaftStatus};

/// Maximum number of commands in one log entry. Any further commands go into the next log entry.
/// A follower forwards one entry at a time, so this also limits its frames per commit.
const PROPOSALS_PER_ENTRY: usize = 1_024;
/// Approximate maximum size of one log entry in bytes. A command that is larger than the limit gets
/// a log entry of its own.
const ENTRY_BYTES: usize = 512 * 1024;
/// If the monotonic clock advances by more than this between two readings, the leader counts only
/// this much as elapsed time. The cluster uses the elapsed time to expire sessions and queue items.
/// Without this limit, suspending the process for a long time could make all sessions and queue
/// items expire at once.
const ELAPSED_MAX: Duration = Duration::from_secs(10);
/// How often this task reads the monotonic clock while idle. The interval must stay below
/// `ELAPSED_MAX`, because any longer gap between two readings is not counted in full.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// How long the proposer waits for a proposal to be committed before it gives up.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long the proposer waits for a proposal to be committed before it resends the proposal.
const RESEND_AFTER: Duration = Duration::from_secs(2);
/// Delay before retrying after the leader has rejected proposals or failed to respond.
const PAUSE: Duration = Duration::from_millis(30);
/// Timeout for the leader to commit the proposals that this node has forwarded to it.
const FORWARD_MAX: Duration = Duration::from_secs(2);

/// The leader's raft id and term.
type Leadership = (u64, u64);

struct Item {
    proposal: Proposal,
    /// The work of applying the proposal.
    steps: usize,
    /// When the node's main loop first submitted the proposal.
    since: Instant,
    until: Instant,
    /// Time at which the proposal was last sent to a leader.
    sent_at: Option<Instant>,
    /// True if a leader might have received the proposal, so that the proposal could end up in the
    /// Raft log.
    maybe_written: bool,
}

impl Item {
    /// Returns whether the cluster accepts this proposal even when too many nodes have full disks.
    fn passes(&self) -> bool {
        self.proposal.command.passes_full_disks()
    }

    /// Returns the error to report to the node's main loop when the proposal is abandoned. The
    /// error is `Unknown` if the proposal might have been committed or might be committed later.
    const fn timeout_error(&self, why: ProposalError) -> ProposalError {
        if self.maybe_written { ProposalError::Unknown } else { why }
    }
}

pub(crate) struct Proposer {
    pub(crate) world: Arc<dyn World>,
    pub(crate) peers: Peers,
    pub(crate) consensus: Consensus,
    pub(crate) inbox: Inbox<ProposerMessage>,
    pub(crate) own: Mailbox<ProposerMessage>,
    pub(crate) local: Mailbox<Local>,
    pub(crate) measured: Arc<ProposalStats>,
}

/// The outstanding proposals, in the order in which the node's main loop submitted them.
#[derive(Default)]
struct Outstanding {
    items: BTreeMap<u64, Item>,
    numbers: BTreeMap<RequestId, u64>,
    last: u64,
    /// Records how far sending has progressed. The tuple holds the leader and the sequence number
    /// of the last proposal sent to it.
    sent_upto: Option<(Leadership, u64)>,
    /// True while this node waits for the leader's response to a forwarded batch of proposals (a
    /// [`ProposalBatch`]). The node forwards only one batch to the leader at a time.
    forwarding: bool,
    paused_until: Option<Instant>,
}

impl Outstanding {
    fn push(&mut self, proposal: Proposal, steps: usize, now: Instant) {
        let until = now + COMMIT_TIMEOUT;
        self.last += 1;
        // A proposal with this request id is already outstanding, so just extend its deadline.
        if let Some(number) = self.numbers.get(&proposal.request)
            && let Some(item) = self.items.get_mut(number)
        {
            item.until = until;
            return;
        }
        self.numbers.insert(proposal.request, self.last);
        let item = Item { proposal, steps, since: now, until, sent_at: None, maybe_written: false };
        self.items.insert(self.last, item);
    }

    /// Removes a proposal that has been committed or withdrawn. Returns the time at which the
    /// node's main loop first submitted the proposal.
    fn settled(&mut self, request: RequestId) -> Option<Instant> {
        let number = self.numbers.remove(&request)?;
        self.items.remove(&number).map(|item| item.since)
    }

    fn remove(&mut self, number: u64) -> Option<Item> {
        let item = self.items.remove(&number)?;
        self.numbers.remove(&item.proposal.request);
        Some(item)
    }

    /// Marks the proposals in the range `first..=last` as possibly written to the Raft log. Call
    /// this method when the proposals are handed to a leader.
    fn may_be_written(&mut self, (first, last): (u64, u64)) {
        self.items.range_mut(first..=last).for_each(|(_, item)| item.maybe_written = true);
    }

    /// Schedules the proposal with sequence number `first`, and all later proposals, to be resent.
    fn resend_from(&mut self, first: u64) {
        if let Some((_, upto)) = &mut self.sent_upto {
            *upto = (*upto).min(first.saturating_sub(1));
        }
    }

    /// Returns the next batch of proposals to send to the leader, and marks them as sent. A batch
    /// contains as many proposals as fit into one log entry. If the oldest proposal was sent at
    /// least [`RESEND_AFTER`] ago, all outstanding proposals are due to be resent, starting with
    /// the oldest.
    fn take_batch(&mut self, leadership: Leadership, now: Instant) -> Option<ProposalBatch> {
        let stale = |(_, item): (_, &Item)| {
            item.sent_at.is_some_and(|sent_at| now.since(sent_at) >= RESEND_AFTER)
        };
        let upto = match self.sent_upto {
            Some((to, upto))
                if to == leadership && !self.items.iter().next().is_some_and(stale) =>
            {
                upto
            }
            Some(_) | None => 0,
        };
        let (first, _) = self.items.range(upto + 1..).next()?;
        let mut batch = ProposalBatch { first: *first, last: *first, proposals: Vec::new() };
        let (mut bytes, mut steps) = (0, 0);
        for (number, item) in self.items.range_mut(batch.first..) {
            let size = store::proposal_size(&item.proposal);
            let full = batch.proposals.len() == PROPOSALS_PER_ENTRY || bytes + size > ENTRY_BYTES;
            steps += item.steps;
            if (full || steps > store::limits::ENTRY_STEPS) && !batch.proposals.is_empty() {
                break;
            }
            bytes += size;
            item.sent_at = Some(now);
            batch.last = *number;
            batch.proposals.push(item.proposal.clone());
        }
        self.sent_upto = Some((leadership, batch.last));
        Some(batch)
    }

    /// Returns the time at which the oldest proposal must be resent or abandoned. This function
    /// checks only the oldest proposal, which normally has the earliest deadline. A newer proposal
    /// can expire first only if the oldest was submitted again, which extends its deadline.
    ///
    /// * `can_send`: whether this node can currently send proposals to the leader. While this node
    ///   cannot send, this function ignores the resend timer. Otherwise the resend timer would stay
    ///   expired, and the proposer task would spin in a busy loop. When sending becomes possible
    ///   again, the proposer task wakes up and performs any overdue resend.
    fn next_deadline(&self, can_send: bool) -> Option<Instant> {
        let (_, oldest) = self.items.iter().next()?;
        let again = oldest.sent_at.filter(|_| can_send).map(|sent_at| sent_at + RESEND_AFTER);
        [Some(oldest.until), again, self.paused_until].into_iter().flatten().min()
    }

    /// Removes and returns the oldest proposal if its deadline has passed.
    fn take_late(&mut self, now: Instant) -> Option<Item> {
        let (number, _) = self.items.iter().next().filter(|(_, item)| item.until <= now)?;
        let number = *number;
        self.remove(number)
    }
}

struct ProposalBatch {
    first: u64,
    last: u64,
    proposals: Vec<Proposal>,
}

impl Proposer {
    /// Starts the task that sends proposals to the leader.
    pub(crate) fn spawn(self) {
        detach(self.peers.clone().while_open(self.run()));
    }

    async fn run(mut self) {
        let mut health = self.consensus.leadership();
        let mut outstanding = Outstanding::default();
        let mut clock = ElapsedClock::new(self.world.now());
        loop {
            let now = self.read_clocks(&mut clock).await.instant;
            let next_check = now + CHECK_INTERVAL;
            let can_send = self.can_send(&outstanding);
            let deadline =
                outstanding.next_deadline(can_send).map_or(next_check, |at| at.min(next_check));
            let next = Runtime::select3(
                self.inbox.take(),
                health.changed(),
                self.world.sleep_until(deadline),
            );
            match next.await {
                Select3::First(Some(items)) => {
                    self.take(items, &mut outstanding, &mut clock).await;
                }
                Select3::First(None) | Select3::Second(Err(_)) => return,
                Select3::Second(Ok(())) | Select3::Third(()) => {}
            }
            self.expire(&mut outstanding);
            self.send_to_leader(&mut outstanding, &mut clock).await;
            self.measured.set_waiting(outstanding.items.len());
        }
    }

    /// Returns whether proposals can be sent to the leader now.
    fn can_send(&self, outstanding: &Outstanding) -> bool {
        let status = self.consensus.status();
        let free = |leader| leader == status.id || !outstanding.forwarding;
        outstanding.paused_until.is_none() && status.leader.is_some_and(free)
    }

    async fn take(
        &self,
        items: Vec<ProposerMessage>,
        outstanding: &mut Outstanding,
        clock: &mut ElapsedClock,
    ) {
        let now = self.world.now().instant;
        for item in items {
            match item {
                ProposerMessage::Propose(proposal, steps) => {
                    outstanding.push(*proposal, steps, now)
                }
                ProposerMessage::Committed(requests) => {
                    let since = requests.into_iter().filter_map(|name| outstanding.settled(name));
                    since.for_each(|since| self.measured.committed(now.since(since)));
                }
                ProposerMessage::Withdrawn(request) => {
                    outstanding.settled(request);
                }
                ProposerMessage::Forwarded(proposals, response) => {
                    match self.append(proposals, clock).await {
                        Ok(pending) => respond_when_committed(pending, response),
                        Err(error) => drop(response.send(Response::No(rejection(&error)))),
                    }
                }
                ProposerMessage::ForwardResult { first, last, result } => {
                    self.ended(outstanding, (first, last), result);
                }
            }
        }
    }

    fn ended(
        &self,
        outstanding: &mut Outstanding,
        (first, last): (u64, u64),
        result: Result<(), ForwardError>,
    ) {
        match result {
            Ok(()) => {}
            Err(again @ (ForwardError::Again | ForwardError::Unknown)) => {
                if again == ForwardError::Unknown {
                    outstanding.may_be_written((first, last));
                }
                outstanding.resend_from(first);
                outstanding.paused_until = Some(self.world.now().instant + PAUSE);
            }
            Err(ForwardError::For(why)) => {
                // The leader rejects a whole batch if it rejects one proposal in it. The cluster
                // accepts some proposals, such as deletions, even when disks are full. After a
                // disk-full error, keep those proposals and resend them. Report the error for all
                // other proposals in the rejected batch.
                let stays = |item: &Item| why == ProposalError::DiskFull && item.passes();
                self.fail_some(outstanding, why, |number, item| {
                    (first..=last).contains(&number) && !stays(item)
                });
                if why == ProposalError::DiskFull {
                    outstanding.resend_from(first);
                    outstanding.paused_until = Some(self.world.now().instant + PAUSE);
                }
            }
        }
        outstanding.forwarding = false;
    }

    /// Abandons the proposals that have been outstanding for too long.
    fn expire(&self, outstanding: &mut Outstanding) {
        let now = self.world.now().instant;
        if outstanding.paused_until.is_some_and(|until| until <= now) {
            outstanding.paused_until = None;
        }
        while let Some(item) = outstanding.take_late(now) {
            self.fail(item.proposal.request, item.timeout_error(ProposalError::NoQuorum));
        }
    }

    async fn send_to_leader(&self, outstanding: &mut Outstanding, clock: &mut ElapsedClock) {
        let status = self.consensus.status();
        match &status.status {
            RaftStatus::Running => {}
            RaftStatus::Full => return self.fail_all(outstanding, ProposalError::DiskFull),
            RaftStatus::Stopped { .. } => {
                return self.fail_all(outstanding, ProposalError::Stopping);
            }
        }
        let Some(leader) = status.leader else { return };
        let leadership = (leader, status.term);
        let now = self.world.now().instant;
        if outstanding.paused_until.is_some() {
            return;
        }
        if !outstanding.items.is_empty() && self.consensus.lacks_disk_space() {
            // When disk space is low, a proposal is rejected only if it has never been sent to a
            // leader. A proposal that has been sent might already be in the Raft log.
            let refused = |_, item: &Item| item.sent_at.is_none() && !item.passes();
            self.fail_some(outstanding, ProposalError::DiskFull, refused);
        }
        if leader != status.id {
            if !outstanding.forwarding
                && let Some(batch) = outstanding.take_batch(leadership, now)
            {
                outstanding.forwarding = true;
                outstanding.may_be_written((batch.first, batch.last));
                self.forward(leader, batch);
            }
            return;
        }
        while let Some(batch) = outstanding.take_batch(leadership, now) {
            let ProposalBatch { first, last, proposals } = batch;
            match self.append(proposals, clock).await {
                Ok(pending) => {
                    outstanding.may_be_written((first, last));
                    self.follow(pending, first, last);
                }
                Err(error) => {
                    self.ended(outstanding, (first, last), Err(refused(&error)));
                    return;
                }
            }
        }
    }

    fn fail_all(&self, outstanding: &mut Outstanding, why: ProposalError) {
        self.fail_some(outstanding, why, |_, _| true);
    }

    /// Abandons the proposals for which the predicate `which` returns true.
    fn fail_some(
        &self,
        outstanding: &mut Outstanding,
        why: ProposalError,
        which: impl Fn(u64, &Item) -> bool,
    ) {
        let chosen = outstanding.items.iter().filter(|(number, item)| which(**number, item));
        let numbers: Vec<u64> = chosen.map(|(number, _)| *number).collect();
        for item in numbers.into_iter().filter_map(|number| outstanding.remove(number)) {
            self.fail(item.proposal.request, item.timeout_error(why));
        }
    }

    /// Reads the clocks. A leader logs a step of its wall clock before any entry has the new time.
    async fn read_clocks(&self, clock: &mut ElapsedClock) -> Now {
        let (now, status) = (self.world.now(), self.consensus.status());
        clock.advance(now.instant, status.term);
        if let Some(mut step) = clock.watch.step(now)
            && status.leader == Some(status.id)
            && self.may_propose(Command::SetTimeForward(step)).await
        {
            step.led_micros += clock.passed_micros();
            let request = RequestId(self.world.seed().first_chunk().copied().unwrap_or_default());
            let proposals = vec![Proposal::new(request, Command::SetTimeForward(step))];
            let is_logged = self.append_at(step.from, proposals, clock).await.is_ok();
            tracing::info!(from = %step.from, to = %step.to, is_logged, "the clock has stepped");
        }
        now
    }

    async fn may_propose(&self, command: Command) -> bool {
        let (sender, response) = once();
        self.local.push(Local::WithState(Box::new(move |state: &State| {
            sender.send(state.may_propose(&command)).ok();
        })));
        response.await.unwrap_or(false)
    }

    /// Appends one entry to this node's Raft log. The entry contains the proposals and the current
    /// time.
    async fn append(
        &self,
        proposals: Vec<Proposal>,
        clock: &mut ElapsedClock,
    ) -> Result<Pending, ProposeError> {
        let now = self.read_clocks(clock).await;
        self.append_at(now.wall, proposals, clock).await
    }

    async fn append_at(
        &self,
        wall: WallTime,
        proposals: Vec<Proposal>,
        clock: &mut ElapsedClock,
    ) -> Result<Pending, ProposeError> {
        let pass = proposals.iter().all(|proposal| proposal.command.passes_full_disks());
        let elapsed_micros = clock.passed_micros();
        let entry = Entry { wall, elapsed_micros, proposals };
        let bytes = store::encode_entry(&entry)
            .map_err(|_| ProposeError::TooLarge { bytes: usize::MAX, limit: ENTRY_BYTES })?;
        let command = Bytes::from(bytes);
        let pending = match pass {
            true => self.consensus.submit_despite_full_disks(command).await?,
            false => self.consensus.submit(command).await?,
        };
        // The new log entry records the time elapsed since the previous entry. Start counting from
        // zero again. A failed append skips this reset, so the next log entry also covers the time
        // elapsed so far.
        clock.passed = Duration::ZERO;
        clock.watch.led_micros += elapsed_micros;
        Ok(pending)
    }

    /// Waits in a background task for a log entry to be committed. Meanwhile, the proposer can
    /// submit more entries. The spawned task notifies the proposer if the commit fails, but does
    /// nothing if the commit succeeds. The node learns of a successful commit when it applies the
    /// log entry.
    fn follow(&self, pending: Pending, first: u64, last: u64) {
        let own = self.own.clone();
        detach(async move {
            if let Err(error) = pending.await {
                own.push(ProposerMessage::ForwardResult {
                    first,
                    last,
                    result: Err(refused(&error)),
                });
            }
        });
    }

    fn forward(&self, leader: u64, batch: ProposalBatch) {
        let ProposalBatch { first, last, proposals } = batch;
        let link = self.peers.link(leader);
        let own = self.own.clone();
        detach(async move {
            let asked = match link {
                Some(link) => link.request(&Request::Forward(proposals), FORWARD_MAX).await,
                None => Err(RequestError::Unreachable("not a known member".into())),
            };
            let result = match asked {
                Ok(Response::Yes) => Ok(()),
                Ok(Response::No(Rejection::DiskFull)) => {
                    Err(ForwardError::For(ProposalError::DiskFull))
                }
                Ok(_) | Err(RequestError::Unreachable(_)) => Err(ForwardError::Again),
                Err(RequestError::Unknown) => Err(ForwardError::Unknown),
            };
            own.push(ProposerMessage::ForwardResult { first, last, result });
        });
    }

    fn fail(&self, request: RequestId, why: ProposalError) {
        self.local.push(Local::Input(Input::ProposalFailed { request, why }));
    }
}

/// Waits until a batch of forwarded proposals has been committed or rejected, and then responds to
/// the node that forwarded the batch. The forwarding node waits for this response before it sends
/// its next batch, so that its proposals stay in order.
fn respond_when_committed(pending: Pending, response: OnceTx<Response>) {
    detach(async move {
        let said = match pending.await {
            Ok(_) => Response::Yes,
            Err(error) => Response::No(rejection(&error)),
        };
        response.send(said).ok();
    });
}

/// Measures the time since this node last appended a log entry. Each new log entry records how much
/// time has passed since the previous entry.
struct ElapsedClock {
    /// The last reading of the monotonic clock. The `term` field holds the Raft term at the time of
    /// the last clock reading.
    at: Instant,
    term: u64,
    passed: Duration,
    watch: ClockWatch,
}

impl ElapsedClock {
    const fn new(now: Now) -> Self {
        Self { at: now.instant, term: 0, passed: Duration::ZERO, watch: ClockWatch::new(now) }
    }

    fn passed_micros(&self) -> u64 {
        u64::try_from(self.passed.as_micros()).unwrap_or(0)
    }

    /// Adds the time elapsed since the last call to the running total in the `passed` field. The
    /// running total is reset to zero in each new Raft term. A previous leader might already have
    /// added the same period to the cluster's elapsed time, and no period must count twice.
    fn advance(&mut self, now: Instant, term: u64) {
        if self.term != term {
            (self.at, self.term, self.passed) = (now, term, Duration::ZERO);
        }
        self.passed += now.since(self.at).min(ELAPSED_MAX);
        self.at = now;
    }
}

fn refused(error: &ProposeError) -> ForwardError {
    match error {
        ProposeError::NotLeader { .. } | ProposeError::NoQuorum => ForwardError::Again,
        ProposeError::Unknown => ForwardError::Unknown,
        ProposeError::Full => ForwardError::For(ProposalError::DiskFull),
        ProposeError::TooLarge { .. } => ForwardError::For(ProposalError::TooLarge),
        ProposeError::Stopped { .. } => ForwardError::For(ProposalError::Stopping),
    }
}

fn rejection(error: &ProposeError) -> Rejection {
    match error {
        ProposeError::NotLeader { leader } => Rejection::NotLeader(Some(*leader)),
        ProposeError::NoQuorum | ProposeError::Unknown => Rejection::NoQuorum,
        ProposeError::Full => Rejection::DiskFull,
        ProposeError::TooLarge { .. } | ProposeError::Stopped { .. } => {
            Rejection::Because(error.to_string())
        }
    }
}

#[cfg(test)]
mod tests {
    use store::limits::ENTRY_STEPS;

    use super::*;

    #[test]
    fn costly_proposals_are_spread_over_several_entries() {
        let mut outstanding = Outstanding::default();
        for (name, steps) in (0..).zip([1, ENTRY_STEPS - 1, 1, 5 * ENTRY_STEPS, 1, 1]) {
            let command = Command::RaiseFeatureLevel(store::limits::FEATURE_LEVEL);
            let proposal = Proposal::new(RequestId([name; 16]), command);
            outstanding.push(proposal, steps, Instant::ZERO);
        }
        let lots = core::iter::from_fn(|| outstanding.take_batch((1, 1), Instant::ZERO));
        assert_eq!(lots.map(|batch| batch.proposals.len()).collect::<Vec<_>>(), [2, 1, 1, 2]);
    }
}
