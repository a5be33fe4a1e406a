//! Fills gaps in this node's copy of the event log by fetching the missing events from other
//! members. Installing a Raft snapshot leaves a gap in the event log, because snapshots do not
//! contain events. The node needs the missing events in order to deliver them to its MQTT clients.
//!
//! After the node installs a snapshot, it calls [`Ledger::jump`] to record the gap. A background
//! task fetches the missing events from other members in chunks, skipping events that have already
//! expired.
//!
//! The node records on disk which events are missing, but does not fsync that record. A crash might
//! lose the record of missing events, but the node can still work out what to fetch. Suppose that
//! events 10 to 19 are missing, and the node records this fact before it stores event 20. Writes
//! reach the disk in order, so a crash that loses the record also loses event 20 and all later
//! events. The restarted node then fetches everything after its last stored event.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use clock::{Duration, Instant};
use store::State;

use crate::desk::Office;
use crate::disk::Disk;
use crate::mailbox::{Inbox, Mailbox, mailbox};
use crate::message::local::Local;
use crate::message::peer::{Answer, Ask, Row};
use crate::peer::Peers;
use crate::runtime::AsyncRuntime;
use crate::storage::{Batch, Database, Meta, Op, StorageError};
use crate::world::World;

/// Timeout for a member to send one chunk of the event log.
const PIECE_MAX: Duration = Duration::from_secs(10);
/// Delay between two requests for missing events. The delay keeps the transfer from slowing down
/// Raft, which uses the same peer links and the same disk.
const PIECE_PAUSE: Duration = Duration::from_millis(5);
/// Delay before retrying when no member could supply the requested part of the event log.
const AGAIN_AFTER: Duration = Duration::from_millis(500);
/// How long the node keeps retrying when all other members report that they lack an event. After
/// this time, the event is considered lost.
const LOST_AFTER: Duration = Duration::from_secs(60);
/// Initial interval between the progress messages that the node logs while it fetches missing
/// events.
const TELL_EVERY: Duration = Duration::from_secs(5);
/// Maximum number of events to read from the local disk at a time.
const LOOK_ROWS: usize = 512;
/// Encoding version of the [`Meta::Rows`] record.
const VERSION: u8 = 1;

/// The gaps in this node's event log, in the order in which they will be filled. Each gap is a
/// half-open range of sequence numbers: the start is inclusive and the end is exclusive.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Missing(Vec<(u64, u64)>);

impl Missing {
    /// Records that the events with sequence numbers `from..to` are missing. The most recent range
    /// of missing events is fetched first, because connected MQTT clients are waiting for those
    /// events.
    fn add(&mut self, from: u64, to: u64) {
        match self.0.first_mut() {
            Some((_, end)) if *end == from => *end = to,
            Some(_) | None => self.0.insert(0, (from, to)),
        }
    }

    /// Records that the events with sequence numbers `from..to` no longer need to be fetched.
    fn remove(&mut self, from: u64, to: u64) {
        let rest = |(begin, end): (u64, u64)| {
            [(begin, end.min(from.max(begin))), (begin.max(to.min(end)), end)]
        };
        let rests = core::mem::take(&mut self.0).into_iter().flat_map(rest);
        self.0 = rests.filter(|(begin, end)| begin < end).collect();
    }

    fn cover(&self) -> Option<(u64, u64)> {
        let first = self.0.iter().map(|(from, _)| *from).min();
        first.zip(self.0.iter().map(|(_, to)| *to).max())
    }

    fn encode(&self) -> Bytes {
        let (from, to) = self.cover().unwrap_or((0, 0));
        let mut bytes = vec![VERSION];
        bytes.extend_from_slice(&from.to_le_bytes());
        bytes.extend_from_slice(&to.to_le_bytes());
        bytes.into()
    }

    fn decode(bytes: &[u8]) -> Result<Self, StorageError> {
        let unreadable = || StorageError::Unreadable {
            table: "meta",
            key: "rows".to_owned(),
            text: "of another version: upgrade this node".to_owned(),
        };
        let (head, rest) = bytes.split_first_chunk::<9>().ok_or_else(unreadable)?;
        let number = |bytes: &[u8]| Some(u64::from_le_bytes(bytes.try_into().ok()?));
        let range = number(&head[1..]).zip(number(rest)).filter(|_| head[0] == VERSION);
        let (from, to) = range.ok_or_else(unreadable)?;
        Ok(Self(if from < to { vec![(from, to)] } else { Vec::new() }))
    }

    fn note(&self) -> Op {
        Op::PutMeta { key: Meta::Rows, value: self.encode() }
    }
}

/// Returns a write operation that saves an empty list of missing events, meaning that this node's
/// event log is complete.
pub(crate) fn note_whole() -> Op {
    Missing::default().note()
}

/// Returns whether this node still has events to fetch from other members.
///
/// * Errors: the disk cannot be read.
pub(crate) fn is_fetching(database: &Database) -> Result<bool, StorageError> {
    let noted = database.meta(Meta::Rows)?.map(|bytes| Missing::decode(&bytes)).transpose()?;
    Ok(noted.is_some_and(|missing| missing.cover().is_some()))
}

/// Returns the lowest sequence number `n` such that event `n` and all later events are on this
/// node's disk. The latest event is the last one that `state` has produced. If even the latest
/// event is missing, no stored event qualifies, so the function returns `state.next_event()`.
///
/// * Errors: the disk cannot be read.
pub(crate) fn whole_from(database: &Database, state: &State) -> Result<u64, StorageError> {
    let next = state.next_event();
    let noted = database.meta(Meta::Rows)?;
    let missing = noted.map_or(Ok(Missing::default()), |bytes| Missing::decode(&bytes))?;
    let behind = missing.cover().map_or(0, |(_, to)| to);
    Ok(match database.event_bounds()? {
        Some((first, last)) if last + 1 >= next => first.max(behind).min(next),
        Some(_) | None => next,
    })
}

/// Tracks the gaps in this node's copy of the event log. The node's main loop records which events
/// are missing. A background task fetches the missing events, and removes each gap that it has
/// filled.
pub(crate) struct Ledger<R: AsyncRuntime, D> {
    disk: D,
    missing: Mutex<Missing>,
    wake: Mailbox<R, ()>,
}

impl<R: AsyncRuntime, D: Disk> Ledger<R, D> {
    /// Loads the saved list of gaps in the event log.
    pub(crate) fn load(disk: D) -> Result<(Self, Inbox<R, ()>), StorageError> {
        let noted = disk.database().meta(Meta::Rows)?;
        let missing = noted.map_or(Ok(Missing::default()), |bytes| Missing::decode(&bytes))?;
        let (wake, woken) = mailbox();
        Ok((Self { disk, missing: Mutex::new(missing), wake }, woken))
    }

    fn missing(&self) -> MutexGuard<'_, Missing> {
        self.missing.lock().unwrap_or_else(PoisonError::into_inner)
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
        self.jump_to(before, state.first_event(), state.next_event())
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
            tracing::info!(from, to, "event rows are missing here and are fetched from members");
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
    }

    fn next(&self) -> Option<(u64, u64)> {
        self.missing().0.first().copied()
    }

    /// Writes consecutive events to this node's event log. Returns false if the events have not
    /// reached the storage file yet. After a disk-full error, the storage might buffer writes in
    /// memory.
    async fn store(&self, rows: Vec<Row>) -> Result<bool, StorageError> {
        let (Some(first), Some(last)) = (rows.first(), rows.last()) else { return Ok(false) };
        let (from, to) = (first.sequence, last.sequence + 1);
        let commit = {
            // This batch replaces the list of gaps on disk. Hold the lock until the batch is
            // submitted. Without the lock, another task could save a newer list first, and this
            // batch would replace it with a stale one.
            let missing = self.missing();
            let mut rest = missing.clone();
            rest.remove(from, to);
            let put = |row: Row| Op::PutEventRow { sequence: row.sequence, row: row.record.into() };
            let batch: Batch = rows.into_iter().map(put).chain([rest.note()]).collect();
            self.disk.commit(batch.lazily())
        };
        commit.await?;
        // After a disk-full error, the storage might accept new events but only buffer them in
        // memory. Reads see only the storage file, not the memory buffer. Try to read the last
        // event, to confirm that the write has reached the file.
        let found = self.disk.database().event_rows(to - 1, 1)?;
        let there = found.first().is_some_and(|(sequence, _)| *sequence == to - 1);
        if there {
            self.missing().remove(from, to);
        }
        Ok(there)
    }

    /// Some events that are marked as missing might already be on disk. This method scans the range
    /// `from..to` in order and marks each event as present, stopping at the first event that is not
    /// on disk. Returns true if at least one event was found on disk.
    fn skip_present(&self, from: u64, to: u64) -> Result<bool, StorageError> {
        let rows = self.disk.database().event_rows(from, LOOK_ROWS)?;
        let present = (from..to).zip(rows).take_while(|(wanted, (found, _))| wanted == found);
        let end = from + u64::try_from(present.count()).unwrap_or(0);
        self.missing().remove(from, end);
        Ok(end > from)
    }

    fn give_up(&self, from: u64, to: u64) {
        tracing::error!(from, to, "event rows are lost: no member has them");
        let mut missing = self.missing();
        missing.remove(from, to);
        drop(self.disk.commit(Batch::new().with(missing.note()).lazily()));
    }
}

/// Validates the events that a member has sent in response to a request for the range `from..to`.
/// Returns the events that precede the first gap or invalid event.
fn sound(rows: Vec<Row>, from: u64, to: u64) -> Vec<Row> {
    let fits = |(wanted, row): &(u64, Row)| {
        let decoded = store::decode_event_row(&row.record);
        row.sequence == *wanted && decoded.is_ok_and(|decoded| decoded.sequence == *wanted)
    };
    (from..to).zip(rows).take_while(fits).map(|(_, row)| row).collect()
}

/// The result of asking the other members for one chunk of the event log.
enum Piece {
    Rows(Vec<Row>),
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
pub(crate) struct Fetcher<W: World> {
    pub(crate) peers: Peers<W>,
    pub(crate) office: Arc<Office<W>>,
    pub(crate) ledger: Arc<Ledger<W::Runtime, W::Disk>>,
    /// Raft id of the member from which this node last fetched events. The node asks this member
    /// first when it needs the next chunk.
    pub(crate) source: Option<u64>,
}

impl<W: World> Fetcher<W> {
    pub(crate) async fn run(mut self, mut woken: Inbox<W::Runtime, ()>) {
        let mut told: Option<(Instant, Duration)> = None;
        let mut barren: Option<(u64, Instant)> = None;
        loop {
            let Some(look) = self.office.look(|state| (state.first_event(), live(state))).await
            else {
                return;
            };
            let (first, members) = look;
            self.ledger.trim(first);
            let Some((from, to)) = self.ledger.next() else {
                if told.take().is_some() {
                    tracing::info!("no event rows are missing any more");
                }
                self.tell_loop();
                if woken.take().await.is_none() {
                    return;
                }
                continue;
            };
            self.tell(&mut told, to - from);
            let pause = match self.step(from, to, &members).await {
                Ok(Piece::Rows(_)) => PIECE_PAUSE,
                Ok(Piece::Nobody(next)) => {
                    let now = self.peers.now();
                    let known = barren.filter(|(at, _)| *at == from);
                    let (_, since) = *barren.insert(known.unwrap_or((from, now)));
                    if now.since(since) >= LOST_AFTER {
                        self.ledger.give_up(from, next.unwrap_or(to).clamp(from + 1, to));
                    }
                    AGAIN_AFTER
                }
                Ok(Piece::Later) => {
                    barren = None;
                    AGAIN_AFTER
                }
                Err(error) => {
                    tracing::debug!(%error, "event rows are not fetched now");
                    AGAIN_AFTER
                }
            };
            self.tell_loop();
            W::Runtime::sleep(pause).await;
        }
    }

    async fn step(
        &mut self,
        from: u64,
        to: u64,
        members: &BTreeSet<u64>,
    ) -> Result<Piece, StorageError> {
        if self.ledger.skip_present(from, to)? {
            return Ok(Piece::Rows(Vec::new()));
        }
        // Stop fetching old events while the disk is nearly full, because the remaining space is
        // reserved for essential writes.
        if self.office.consensus.is_full() {
            return Ok(Piece::Later);
        }
        Ok(match self.ask_around(from, to, members).await {
            Piece::Rows(rows) => match self.ledger.store(rows).await? {
                true => Piece::Rows(Vec::new()),
                false => Piece::Later,
            },
            other @ (Piece::Nobody(_) | Piece::Later) => other,
        })
    }

    async fn ask_around(&mut self, from: u64, to: u64, members: &BTreeSet<u64>) -> Piece {
        let own = self.office.consensus.status().id;
        let others = members.iter().copied().filter(|id| *id != own);
        let (mut all, mut nearest) = (true, None::<u64>);
        let first = self.source.filter(|id| members.contains(id));
        for id in first.into_iter().chain(others.filter(|id| Some(*id) != first)) {
            let answer = match self.peers.link(id) {
                Some(link) => link.ask(&Ask::Rows { from, to }, PIECE_MAX).await.ok(),
                None => None,
            };
            match answer {
                Some(Answer::Rows(rows)) => {
                    let rows = sound(rows, from, to);
                    if !rows.is_empty() {
                        self.source = Some(id);
                        return Piece::Rows(rows);
                    }
                    all = false;
                }
                Some(Answer::RowsLacking { next }) => {
                    nearest = nearest.into_iter().chain(next).min();
                }
                Some(_) | None => all = false,
            }
        }
        if all { Piece::Nobody(nearest) } else { Piece::Later }
    }

    fn tell_loop(&self) {
        let missing = self.ledger.ranges();
        self.office.local.push(Local::Input(node::Input::RowsLacking { missing }));
    }

    /// Logs how many events are missing from this node's event log. Fetching the events can take a
    /// long time, so the interval between these progress messages doubles each time to avoid
    /// flooding the output.
    ///
    /// * `told`: the rate limiter's state. It holds the time of the last progress message and the
    ///   delay before the next message.
    fn tell(&self, told: &mut Option<(Instant, Duration)>, rows: u64) {
        let now = self.peers.now();
        if told.is_none_or(|(at, pause)| now.since(at) >= pause) {
            *told = Some((now, told.map_or(TELL_EVERY, |(_, pause)| pause * 2)));
            tracing::info!(rows, "event rows still missing");
        }
    }
}

fn live(state: &State) -> BTreeSet<u64> {
    state.live_members().map(|(id, _)| id.0).collect()
}

#[cfg(test)]
mod tests;
