//! Delivers the events of one integration at least once, and those of each device in their order.
//!
//! The owner claims the integration in the log, reads on from its position, and records the
//! position again when events are done. A record under an old fencing token is refused. A new owner
//! so repeats at most what was delivered behind the recorded position. An event that the target
//! does not take while it takes others is set aside, in the same record that moves past it. An
//! owner that does not reach the target hands the integration on to the next node.

mod device_queue;
mod gaps;
mod local;
mod outcome;
mod owners;
mod scheduler;
mod set_aside;
#[cfg(test)]
mod tests;
mod window;

use std::collections::BTreeSet;

use clock::{Duration, Instant, WallTime};
use planted_bugs::Bug;
use store::integrations::{DeliveryStep, Integration, Progress};
use store::{Event, EventRecord, Feature, NodeId, State};

use self::gaps::Gaps;
pub use self::local::{LocalDelivery, LocalStep};
pub use self::outcome::{Cause, Outcome};
pub use self::owners::Owners;
pub use self::scheduler::Request;
use self::scheduler::{Done, Scheduler};
use self::set_aside::SetAsideLog;
use crate::event_json;
use crate::target::Target;

/// Number of events that are read at once.
const READ_MAX: usize = 512;
/// Pause after a read that has met a gap.
const READ_AGAIN: Duration = Duration::from_millis(100);
/// Time between two proposals.
const PROPOSE_EVERY: Duration = Duration::from_secs(1);
/// The same while more events were set aside than one record takes.
const PROPOSE_SOON: Duration = Duration::from_millis(100);
/// The same while the log has only events for others.
const IDLE_RECORD_EVERY: Duration = Duration::from_secs(60);
/// For how long an owner tries a target that it does not reach: half as long as the oldest event
/// has waited, within these bounds. So an outage does not keep an integration circling fast.
const PATIENCE: (Duration, Duration) = (Duration::from_secs(5), Duration::from_secs(60));

/// What the I/O layer does next.
#[derive(Debug, PartialEq)]
pub enum Step {
    /// Nothing for now.
    Wait,
    /// Propose this. Its outcome shows in the state.
    Propose(DeliveryStep),
    /// Read so many events from this number on, and call [`Delivery::handle_read`] at once.
    Read(u64, usize),
    /// Begin this request, and poll again. Its outcomes go to [`Delivery::handle_sent`].
    Send(Request),
}

/// The delivery of one integration on its owner.
#[derive(Debug)]
pub struct Delivery {
    node: NodeId,
    /// The fencing token of this node's last claim.
    claimed: Option<u64>,
    /// `None` until the state shows that claim.
    progress: Option<Progress>,
    /// The events that are read and not done.
    scheduler: Scheduler,
    set_aside: SetAsideLog,
    /// The first event that is not read.
    read_to: u64,
    gaps: Gaps,
    read_at: Instant,
    /// The event that is being read because an operator has asked for it again.
    rereading: Option<u64>,
    settings_of: WallTime,
    target: Target,
    proposed_at: Option<Instant>,
    /// What is wrong with a connection that is kept for downlinks; empty if nothing is.
    connection_error: String,
    /// The error of the last owner, until this one has an outcome of its own.
    inherited_error: Option<String>,
}

impl Delivery {
    /// Begins without a claim, also if this node was the owner before it restarted.
    pub fn new(node: NodeId) -> Self {
        Self {
            node,
            claimed: None,
            progress: None,
            scheduler: Scheduler::new(&Target::default()),
            set_aside: SetAsideLog::default(),
            read_to: 0,
            gaps: Gaps::default(),
            read_at: Instant::ZERO,
            rereading: None,
            settings_of: WallTime::UNIX_EPOCH,
            target: Target::default(),
            proposed_at: None,
            connection_error: String::new(),
            inherited_error: None,
        }
    }

    /// Returns what to do, given the integration as `state` has it, and its opened target.
    ///
    /// * `servers`: the nodes that could take the integration over.
    pub fn poll(
        &mut self,
        now: Instant,
        (state, servers): (&State, &BTreeSet<NodeId>),
        (integration, target): (&Integration, &Target),
    ) -> Step {
        let stored = &integration.progress;
        let idle = self.proposed_at.map_or(IDLE_RECORD_EVERY, |at| now.since(at));
        if (Some(stored.fence), stored.owner) != (self.claimed, Some(self.node)) {
            self.progress = None;
            if idle < PROPOSE_EVERY {
                return Step::Wait;
            }
            (self.claimed, self.proposed_at) = (Some(stored.fence + 1), Some(now));
            return Step::Propose(DeliveryStep::Claim(self.node, stored.fence + 1));
        }
        if self.progress.is_none() || self.settings_of != integration.updated_at {
            self.adopt(now, state, (integration, target));
        }
        self.set_aside.follow(now, integration);
        if let Some(record) = self.record(idle, state, integration) {
            self.proposed_at = Some(now);
            return Step::Propose(record);
        }
        if idle >= PROPOSE_EVERY
            && !integration.is_paused
            && self.has_given_up(now, state)
            && let Some(next) = owners::successor(servers, self.node)
        {
            self.proposed_at = Some(now);
            return Step::Propose(DeliveryStep::Claim(next, stored.fence + 1));
        }
        if self.scheduler.wants_events() {
            self.rereading = self.set_aside.next_to_resend();
            if let Some(sequence) = self.rereading {
                return Step::Read(sequence, 1);
            }
            if self.read_to < state.next_event() && now >= self.read_at {
                return Step::Read(self.read_to, READ_MAX);
            }
        }
        if integration.is_paused || self.set_aside.is_full() {
            return Step::Wait;
        }
        self.scheduler.next_request(now).map_or(Step::Wait, Step::Send)
    }

    fn has_given_up(&self, now: Instant, state: &State) -> bool {
        let waited = self.scheduler.oldest().map(|(_, time)| state.time().since(time));
        let patience = (waited.unwrap_or_default() / 2).clamp(PATIENCE.0, PATIENCE.1);
        self.scheduler.unreached_since().is_some_and(|at| now.since(at) >= patience)
            && !planted_bugs::planted(Bug::UnreachableOwnerStays)
    }

    /// Begins with a new claim, or goes on with new settings.
    fn adopt(&mut self, now: Instant, state: &State, (one, target): (&Integration, &Target)) {
        self.inherited_error = self.progress.is_none().then(|| one.progress.error.clone());
        if self.progress.is_none() {
            self.set_aside = SetAsideLog::of(one);
        }
        if self.progress.is_none() || !self.target.takes_events_of(target) {
            self.read_to = self.progress.get_or_insert_with(|| one.progress.clone()).next;
            if planted_bugs::planted(Bug::DeliveryStartsOver) {
                self.read_to = state.first_event();
            }
            self.gaps = Gaps::default();
            self.scheduler = self.scheduler.successor(target);
            self.set_aside.forget_resends();
        } else if self.target != *target || self.scheduler.error().is_some() && !one.is_paused {
            self.scheduler.forget_failures(now);
        }
        (self.settings_of, self.target) = (one.updated_at, target.clone());
    }

    /// Brings the progress up to date, and returns its record if one is due.
    fn record(&mut self, idle: Duration, state: &State, one: &Integration) -> Option<DeliveryStep> {
        let progress = self.progress.as_mut()?;
        let kept_from = state.next_kept_event(one.application_id, self.read_to);
        self.gaps.push(self.read_to..kept_from);
        self.read_to = kept_from;
        if idle < if self.set_aside.has_backlog() { PROPOSE_SOON } else { PROPOSE_EVERY } {
            return None;
        }
        let oldest = self.scheduler.oldest();
        let oldest = oldest.filter(|_| !planted_bugs::planted(Bug::PositionBeforeDelivery));
        let next = oldest.map_or(self.read_to, |(sequence, _)| sequence);
        progress.next = self.set_aside.limit_position(next).max(progress.next);
        progress.lost += self.gaps.take_below(progress.next);
        if state.supports(Feature::SparedEvents) {
            progress.lost = one.progress.lost;
        }
        self.inherited_error.take_if(|why| why.is_empty() || next >= state.next_event());
        let error = self.scheduler.error().or(self.inherited_error.as_deref());
        progress.error = error.unwrap_or(&self.connection_error).to_owned();
        // Events that are under way for the first time do not wait.
        let waits = !progress.error.is_empty()
            || self.scheduler.has_backlog()
            || self.read_to < state.next_event();
        progress.waiting_since = oldest.map(|(_, time)| time).filter(|_| waits);
        let stored = &one.progress;
        let changes = self.set_aside.changes();
        let is_news = *stored != Progress { next: stored.next, ..progress.clone() };
        let is_due = is_news || idle >= IDLE_RECORD_EVERY && stored != progress;
        match changes {
            Some(changes) => Some(DeliveryStep::RecordWith(Box::new(progress.clone()), changes)),
            None => is_due.then(|| DeliveryStep::Record(Box::new(progress.clone()))),
        }
    }

    /// Takes the answer to [`Step::Read`]. These are all events of the application up to
    /// `end`, and perhaps others.
    pub fn handle_read(
        &mut self,
        now: Instant,
        (state, one): (&State, &Integration),
        records: Vec<EventRecord>,
        end: u64,
    ) {
        if let Some(sequence) = self.rereading.take() {
            // The number may be another event's, after a restore.
            let is_meant = |record: &EventRecord| {
                record.sequence == sequence && record.device.application_id == one.application_id
            };
            return match records.into_iter().find(is_meant) {
                Some(record) => self.enqueue(record, true),
                None => self.set_aside.note_unread(sequence),
            };
        }
        // Another member will fill the gap on this node's disk.
        if end <= self.read_to {
            self.read_at = now + READ_AGAIN;
        }
        self.read_to = self.read_to.max(end);
        for record in records {
            let replay = self.progress.as_ref().and_then(|progress| progress.replay);
            let only = one.redecode.as_ref().filter(|redecode| redecode.is_only);
            let is_left_out = replay.is_some_and(|(end, at)| {
                let is_other = || only.is_some_and(|it| it.device_of(state, &record).is_none());
                // A late uplink has reached the target after its own time.
                let is_late = matches!(&record.event, Event::Up(up) if up.late);
                record.sequence < end && (record.time < at && !is_late || is_other())
            });
            let is_own = record.device.application_id == one.application_id;
            if is_own && !is_left_out && self.target.takes(&record) {
                self.enqueue(record, false);
            }
        }
    }

    fn enqueue(&mut self, mut record: EventRecord, is_resent: bool) {
        if self.target.is_strict {
            event_json::remove_own_fields(&mut record);
        }
        self.scheduler.push(record, is_resent);
    }

    /// Takes what is wrong with the connection that brings downlinks.
    pub fn handle_connection_error(&mut self, error: Option<String>) {
        self.connection_error = error.unwrap_or_default();
    }

    /// Takes what became of the first events of a request. Returns how many it has set aside.
    pub fn handle_sent(&mut self, now: Instant, request: u64, outcomes: Vec<Outcome>) -> usize {
        let Some(progress) = &mut self.progress else { return 0 };
        let mut set_aside = 0;
        self.inherited_error = None;
        for done in self.scheduler.handle_outcomes(now, request, outcomes) {
            match done {
                Done::Delivered(event) => {
                    progress.delivered += 1;
                    self.set_aside.note_delivered(event.record.sequence);
                }
                Done::SetAside(event) => {
                    if !event.is_resent {
                        progress.skip(event.record.sequence, event.why.clone());
                    }
                    self.set_aside.note_set_aside(event);
                    set_aside += 1;
                }
            }
        }
        set_aside
    }

    /// Call this when the requests that were under way have been dropped with their connection.
    pub fn handle_cancelled(&mut self, now: Instant) {
        self.scheduler.cancel_requests(now);
    }

    /// Returns whether nothing is to be done until an event comes, or the integration changes.
    pub fn is_idle(&self, state: &State) -> bool {
        self.progress.is_some() && self.scheduler.is_empty() && self.read_to >= state.next_event()
    }

    /// Returns why events fail, while any does.
    pub fn error(&self) -> Option<&str> {
        self.scheduler.error()
    }
}
