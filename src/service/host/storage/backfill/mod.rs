//! Fills gaps in this node's copy of the event log by fetching the missing events from other
//! members. Installing a Raft snapshot leaves a gap in the event log, because snapshots do not
//! contain events. The node needs the missing events in order to deliver them to its MQTT clients.
//!
//! After the node installs a snapshot, it calls [`Backfill::jump`] to record the gap. A background
//! task fetches the missing events from other members in chunks, skipping events that have already
//! expired. It fetches damaged events in the same way, and scrubs the log while it has no gaps.
//!
//! The node records on disk which events are missing, but does not fsync that record. A crash might
//! lose the record of missing events, but the node can still work out what to fetch. Suppose that
//! events 10 to 19 are missing, and the node records this fact before it stores event 20. Writes
//! reach the disk in order, so a crash that loses the record also loses event 20 and all later
//! events. The restarted node then fetches everything after its last stored event.

mod scrub;

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use clock::{Duration, Instant};
use futures_util::FutureExt as _;
use node::DamageOutcome;
use store::State;

use self::scrub::Scrub;
use crate::env::disk::Disk;
use crate::env::mailbox::{Inbox, Mailbox, mailbox};
use crate::env::runtime::{AsyncRuntime as _, Runtime, detach};
use crate::event_loop::message::Local;
use crate::peer::Peers;
use crate::peer::message::{EventRecord, Request, Response};
use crate::peer::rpc::MemberContext;
use crate::storage::damaged_events::DamagedEvents;
use crate::storage::missing_events::MissingEvents;
use crate::storage::{Batch, Database, Meta, Op, StorageError, lock};

/// Timeout for a member to send one chunk of the event log, which takes 33 s at 256 kbit/s. A
/// silent member is noticed sooner, by its link.
const CHUNK_TIMEOUT: Duration = Duration::from_secs(45);
/// Delay between two requests for missing events. The delay keeps the transfer from slowing down
/// Raft, which uses the same peer links and the same disk.
const CHUNK_PAUSE: Duration = Duration::from_millis(5);
/// Delay before retrying when no member could supply the requested part of the event log.
const RETRY_DELAY: Duration = Duration::from_millis(500);
/// How long the node keeps retrying when all other members report that they lack an event. After
/// this time, the event is considered lost.
const LOST_AFTER: Duration = Duration::from_secs(60);
/// Initial interval between the progress messages that the node logs while it fetches missing
/// events.
const LOG_INTERVAL: Duration = Duration::from_secs(5);
/// Maximum number of events to read from the local disk at a time.
const SCAN_EVENTS: usize = 512;

/// Returns a write operation that saves an empty list of missing events, meaning that this node's
/// event log is complete.
pub(crate) fn note_whole() -> Op {
    MissingEvents::default().note()
}

/// Returns the lowest sequence number `n` such that event `n` and all later events are on this
/// node's disk. The latest event is the last one that `state` has produced. If even the latest
/// event is missing, no stored event qualifies, so the function returns `state.next_event()`.
///
/// * Errors: the disk cannot be read.
pub(crate) fn whole_from(database: &Database, state: &State) -> Result<u64, StorageError> {
    let next = state.next_event();
    let noted = database.meta(Meta::MissingEvents)?;
    let missing =
        noted.map_or(Ok(MissingEvents::default()), |bytes| MissingEvents::decode(&bytes))?;
    let behind = missing.cover().map_or(0, |(_, to)| to);
    Ok(match database.event_bounds()? {
        Some((first, last)) if last + 1 >= next => first.max(behind).min(next),
        Some(_) | None => next,
    })
}

/// Tracks the gaps in this node's copy of the event log. The node's main loop records which events
/// are missing. A background task fetches the missing events, and removes each gap that it has
/// filled.
pub(crate) struct Backfill {
    disk: Arc<dyn Disk>,
    missing: Mutex<MissingEvents>,
    wake: Mailbox<()>,
}

impl Backfill {
    /// Loads the saved list of gaps in the event log.
    pub(crate) fn load(disk: Arc<dyn Disk>) -> Result<(Self, Inbox<()>), StorageError> {
        let noted = disk.database().meta(Meta::MissingEvents)?;
        let missing =
            noted.map_or(Ok(MissingEvents::default()), |bytes| MissingEvents::decode(&bytes))?;
        let (wake, woken) = mailbox();
        *lock(&disk.database().damaged) = DamagedEvents::repaired_by(wake.clone());
        Ok((Self { disk, missing: Mutex::new(missing), wake }, woken))
    }

    fn missing(&self) -> MutexGuard<'_, MissingEvents> {
        self.missing.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn damaged(&self) -> MutexGuard<'_, DamagedEvents> {
        lock(&self.disk.database().damaged)
    }

    /// Makes gaps of the damaged events that reads have found.
    fn add_damaged(&self) {
        let found = self.damaged().take_found();
        if found.is_empty() {
            return;
        }
        tracing::warn!(events = ?found, "stored events are damaged");
        let rewrite = |sequence: &u64| Op::RewriteEvent { sequence: *sequence };
        drop(self.disk.commit(found.iter().map(rewrite).collect()));
        let mut missing = self.missing();
        for sequence in found {
            missing.remove(sequence, sequence + 1);
            missing.add(sequence, sequence + 1);
        }
    }

    /// Returns the gaps in this node's event log as ranges of sequence numbers.
    pub(crate) fn ranges(&self) -> Vec<(u64, u64)> {
        self.missing().0.clone()
    }

    /// Records the gap that installing a snapshot has left in the event log. The events in the gap
    /// must be fetched separately, because snapshots do not contain them. `state` is the replicated
    /// state from the snapshot.
    ///
    /// * `before`: the value of `next_event()` before the snapshot was installed. At boot, the
    ///   caller passes 1, which is the first sequence number of the event log. The recorded gap
    ///   excludes events that are already on disk.
    pub(crate) fn jump(&self, before: u64, state: &State) -> Result<(), StorageError> {
        self.jump_to(before, state.oldest_event(), state.next_event())
    }

    fn jump_to(&self, before: u64, first: u64, to: u64) -> Result<(), StorageError> {
        let last = match self.disk.database().event_bounds() {
            Ok(bounds) => bounds.map_or(0, |(_, last)| last),
            // While the disk is full, the storage file is closed and cannot be read. Proceed as if
            // no events were stored on disk. Some stored events might then be wrongly marked as
            // missing. Wrongly marking an event as missing is harmless, because the node checks its
            // own disk before it asks another member for the event.
            Err(StorageError::Full) => 0,
            Err(error) => return Err(error),
        };
        let from = before.max(last.saturating_add(1)).max(first);
        let mut missing = self.missing();
        let known = missing.clone();
        missing.remove(0, first);
        if from < to {
            missing.add(from, to);
            tracing::info!(from, to, "events are missing here and are fetched from members");
        }
        if *missing != known {
            // Save the list of missing events without an fsync. Writes reach the disk in order, so
            // the next fsync of new events also makes this write durable.
            drop(self.disk.commit(Batch::new().with(missing.note()).lazily()));
            self.wake.push(());
        }
        Ok(())
    }

    /// Stops tracking missing events with sequence numbers below `first`, because those events have
    /// expired from the event log.
    fn trim(&self, first: u64) {
        self.missing().remove(0, first);
        self.damaged().give_up(0, first);
    }

    /// Returns the range to fetch next. MQTT clients wait for the whole part of the log, which
    /// begins with `whole_from`, so the spared events come last.
    fn next(&self, whole_from: u64) -> Option<(u64, u64)> {
        let missing = self.missing();
        let whole = missing.0.iter().find(|(_, to)| *to > whole_from);
        whole.map(|(from, to)| (whole_from.max(*from), *to)).or(missing.0.first().copied())
    }

    /// Writes all that the log keeps of the range `from..to`.
    async fn store(
        &self,
        from: u64,
        to: u64,
        records: Vec<EventRecord>,
    ) -> Result<(), StorageError> {
        let commit = {
            // This batch replaces the list of gaps on disk. Hold the lock until the batch is
            // submitted. Without the lock, another task could save a newer list first, and this
            // batch would replace it with a stale one.
            let missing = self.missing();
            let mut rest = missing.clone();
            rest.remove(from, to);
            let put = |record: EventRecord| Op::PutEvent {
                sequence: record.sequence,
                record: record.record.into(),
            };
            let batch: Batch = records.into_iter().map(put).chain([rest.note()]).collect();
            self.disk.commit(batch.lazily())
        };
        commit.await?;
        self.missing().remove(from, to);
        Ok(())
    }

    /// Some events that are marked as missing might already be on disk. This method scans the range
    /// `from..to` in order and marks each event as present, stopping at the first event that is not
    /// on disk. Returns true if at least one event was found on disk.
    fn skip_present(&self, from: u64, to: u64) -> Result<bool, StorageError> {
        let records = match self.disk.database().first_events(from, SCAN_EVENTS) {
            Err(error) if error.is_damaged_event() => return Ok(false),
            read => read?,
        };
        let present = (from..to).zip(records).take_while(|(wanted, (found, _))| wanted == found);
        let end = from + u64::try_from(present.count()).unwrap_or(0);
        if end > from {
            self.remove(from, end);
            self.damaged().forget(from, end);
        }
        Ok(end > from)
    }

    /// Returns those of the events that are on the disk, but damaged.
    fn give_up(&self, from: u64, to: u64) -> Vec<u64> {
        tracing::error!(from, to, "events are lost: no member has them");
        self.remove(from, to);
        self.damaged().give_up(from, to)
    }

    fn remove(&self, from: u64, to: u64) {
        let mut missing = self.missing();
        missing.remove(from, to);
        drop(self.disk.commit(Batch::new().with(missing.note()).lazily()));
    }
}

/// Returns whether a member has sent readable events of the range `from..to`, in their order.
fn are_sound(records: &[EventRecord], from: u64, to: u64) -> bool {
    let is_sound = |record: &EventRecord| {
        let decoded = store::decode_event_record(&record.record);
        (from..to).contains(&record.sequence)
            && decoded.is_ok_and(|decoded| decoded.sequence == record.sequence)
    };
    records.is_sorted_by(|a, b| a.sequence < b.sequence) && records.iter().all(is_sound)
}

/// Validates the events that a member has sent in response to a request for the range `from..to`.
/// Returns the events that precede the first gap or invalid event.
fn validate(records: Vec<EventRecord>, from: u64, to: u64) -> Vec<EventRecord> {
    let fits = |(wanted, record): &(u64, EventRecord)| {
        are_sound(core::slice::from_ref(record), *wanted, wanted + 1)
    };
    (from..to).zip(records).take_while(fits).map(|(_, record)| record).collect()
}

/// The result of asking the other members for one chunk of the event log.
enum FetchOutcome {
    /// All that the log keeps, up to this sequence number.
    Events(Vec<EventRecord>, u64),
    /// All other members have responded that they lack the event at the start of the requested
    /// range. The field is the sequence number of the next event that at least one member can
    /// supply. It is `None` if no member has a later event.
    Nobody(Option<u64>),
    /// The fetch failed temporarily, for example because a member did not respond. The node must
    /// retry later.
    Later,
}

/// A background task that fetches missing events from the other members. The task runs for the
/// lifetime of the node.
pub(crate) struct Fetcher {
    peers: Peers,
    context: Arc<MemberContext>,
    backfill: Arc<Backfill>,
    /// Raft id of the member from which this node last fetched events. The node asks this member
    /// first when it needs the next chunk.
    source: Option<u64>,
}

impl Fetcher {
    pub(crate) const fn new(
        peers: Peers,
        context: Arc<MemberContext>,
        backfill: Arc<Backfill>,
    ) -> Self {
        Self { peers, context, backfill, source: None }
    }

    /// Starts the task. It ends when the node stops.
    pub(crate) fn spawn(self, woken: Inbox<()>) {
        detach(self.peers.clone().while_open(self.run(woken).boxed()));
    }

    async fn run(mut self, mut woken: Inbox<()>) {
        let mut logged: Option<(Instant, Duration)> = None;
        let mut barren: Option<(u64, Instant)> = None;
        let mut scrub = Scrub::new(self.peers.now());
        loop {
            let look = |state: &State| (state.oldest_event(), state.first_event(), live(state));
            let Some((oldest, whole_from, members)) = self.context.with_state(look).await else {
                return;
            };
            self.backfill.add_damaged();
            self.backfill.trim(oldest);
            let Some((from, to)) = self.backfill.next(whole_from) else {
                if logged.take().is_some() {
                    tracing::info!("no events are missing any more");
                }
                self.notify_loop();
                if self.scrub_until_woken(&mut scrub, &mut woken).await.is_none() {
                    return;
                }
                continue;
            };
            self.log_progress(&mut logged, to - from);
            let is_damaged = self.backfill.damaged().is_wanted(from);
            let request = match from < whole_from && !is_damaged {
                true => Request::SparedEvents { from, to },
                false => Request::Events { from, to },
            };
            let pause = match self.step((from, to), &request, &members).await {
                Ok(FetchOutcome::Events(..)) => CHUNK_PAUSE,
                Ok(FetchOutcome::Nobody(next)) => {
                    let now = self.peers.now();
                    let known = barren.filter(|(at, _)| *at == from);
                    let (_, since) = *barren.insert(known.unwrap_or((from, now)));
                    let is_only_copy =
                        is_damaged && members.len() <= 1 && self.context.consensus.is_alone();
                    if is_only_copy || now.since(since) >= LOST_AFTER {
                        let end = next.unwrap_or(to).clamp(from + 1, to);
                        self.report(self.backfill.give_up(from, end), DamageOutcome::Lost);
                        CHUNK_PAUSE
                    } else {
                        RETRY_DELAY
                    }
                }
                Ok(FetchOutcome::Later) => {
                    barren = None;
                    RETRY_DELAY
                }
                Err(error) => {
                    tracing::debug!(%error, "events are not fetched now");
                    RETRY_DELAY
                }
            };
            self.notify_loop();
            Runtime::sleep(pause).await;
        }
    }

    async fn scrub_until_woken(&self, scrub: &mut Scrub, woken: &mut Inbox<()>) -> Option<()> {
        loop {
            match Runtime::timeout(scrub.due.since(self.peers.now()), woken.take()).await {
                Ok(wakes) => return wakes.map(drop),
                Err(_) => scrub.step(self.peers.now(), Arc::clone(&self.context.disk)).await,
            }
        }
    }

    fn report(&self, damaged: Vec<u64>, outcome: DamageOutcome) {
        if !damaged.is_empty() {
            let count =
                move |node: &mut node::Node, now| node.count_damaged(now, &damaged, outcome);
            self.context.local.push(Local::WithNode(Box::new(count)));
        }
    }

    async fn step(
        &mut self,
        (from, to): (u64, u64),
        request: &Request,
        members: &BTreeSet<u64>,
    ) -> Result<FetchOutcome, StorageError> {
        if self.backfill.skip_present(from, to)? {
            return Ok(FetchOutcome::Events(Vec::new(), from));
        }
        // Stop fetching old events while the disk is nearly full, because the remaining space is
        // reserved for essential writes. Readers wait for a damaged one, and it takes little room.
        if self.context.consensus.is_full() && !self.backfill.damaged().is_wanted(from) {
            return Ok(FetchOutcome::Later);
        }
        let mut outcome = self.fetch((from, to), request, members).await;
        if let FetchOutcome::Events(records, end) = &mut outcome {
            self.backfill.store(from, *end, core::mem::take(records)).await?;
            let repaired = self.backfill.damaged().forget(from, *end);
            self.report(repaired, DamageOutcome::Repaired);
        }
        Ok(outcome)
    }

    async fn fetch(
        &mut self,
        (from, to): (u64, u64),
        request: &Request,
        members: &BTreeSet<u64>,
    ) -> FetchOutcome {
        let own = self.context.consensus.status().id;
        let others = members.iter().copied().filter(|id| *id != own);
        let (mut all, mut nearest) = (true, None::<u64>);
        let first = self.source.filter(|id| members.contains(id));
        for id in first.into_iter().chain(others.filter(|id| Some(*id) != first)) {
            let response = match self.peers.link(id) {
                Some(link) => link.request(request, CHUNK_TIMEOUT).await.ok(),
                None => None,
            };
            match response {
                Some(Response::Events(records)) => {
                    let records = validate(records, from, to);
                    if let Some(end) = records.last().map(|last| last.sequence + 1) {
                        self.source = Some(id);
                        return FetchOutcome::Events(records, end);
                    }
                    all = false;
                }
                Some(Response::SparedEvents { records, end })
                    if (from + 1..=to).contains(&end) && are_sound(&records, from, end) =>
                {
                    self.source = Some(id);
                    return FetchOutcome::Events(records, end);
                }
                Some(Response::EventsMissing { next }) => {
                    nearest = nearest.into_iter().chain(next).min();
                }
                Some(_) | None => all = false,
            }
        }
        if all { FetchOutcome::Nobody(nearest) } else { FetchOutcome::Later }
    }

    fn notify_loop(&self) {
        let missing = self.backfill.ranges();
        self.context.local.push(Local::Input(node::Input::EventsMissing { missing }));
    }

    /// Logs how many events are missing from this node's event log. Fetching the events can take a
    /// long time, so the interval between these progress messages doubles each time to avoid
    /// flooding the output.
    ///
    /// * `logged`: the rate limiter's state. It holds the time of the last progress message and the
    ///   delay before the next message.
    fn log_progress(&self, logged: &mut Option<(Instant, Duration)>, records: u64) {
        let now = self.peers.now();
        if logged.is_none_or(|(at, pause)| now.since(at) >= pause) {
            *logged = Some((now, logged.map_or(LOG_INTERVAL, |(_, pause)| pause * 2)));
            tracing::info!(rows = records, "events still missing");
        }
    }
}

fn live(state: &State) -> BTreeSet<u64> {
    state.live_members().map(|(id, _)| id.0).collect()
}

#[cfg(test)]
mod tests;
