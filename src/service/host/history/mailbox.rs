//! What waits for the history's task, and what the task says about itself. No sender waits.
//!
//! | input | at its bound |
//! |---|---|
//! | layout, registry, links | only the latest is kept |
//! | events | the oldest is dropped, and later read from the event log |
//! | deleted owners | all partitions are swept |
//! | traces, counts, messages of members | the new one is dropped and counted |
//! | calls | refused |

use std::collections::{BTreeSet, VecDeque};
use std::future::poll_fn;
use std::sync::Mutex;
use std::sync::atomic::AtomicBool;
use std::task::{Poll, Waker};

use bytes::Bytes;
use clock::{Now, WallTime};
use eventual_store::{
    Answer, Counts, EventualStore, Key, Layout, Query, Receipt, Row, Status, TableId,
};
use history::{Logged, Owner, Record};
use store::{HistoryRegistry, Id};

use crate::history::reply::{HistoryError, Reply, lock};

/// Maximum number of events that wait in memory.
pub(crate) const EVENTS_MAX: usize = 16_384;
/// Maximum number of traces and counts that wait.
const OBSERVATIONS_MAX: usize = 16_384;
/// Events, traces and counts wait for the task's next turn, until there are so many.
const WAKE_AT: usize = 2_048;
/// Maximum number of deleted owners that wait.
const GONE_MAX: usize = 4_096;
/// Maximum number of calls that wait.
const CALLS_MAX: usize = 256;
/// Maximum number of messages that wait, and their maximum size together.
const MESSAGES_MAX: (usize, usize) = (4_096, 16 << 20);

/// How the history's task is doing. The counters begin at the node's start.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Health {
    /// The epoch of the store's layout; 0 while it is not open.
    pub epoch: u64,
    /// Whether it reads events from the event log that it has missed.
    pub is_catching_up: bool,
    /// How many events it has yet to record.
    pub events_behind: u64,
    /// Why it has no file, although it should have one.
    pub file_error: Option<String>,
    /// Whether all its rows lie in memory, and end with the process.
    pub is_in_memory: bool,
    /// The room that the file takes on the disk.
    pub file_bytes: Option<u64>,
    /// Files that were damaged.
    pub files_replaced: u64,
    /// Traces and counts that were not stored.
    pub inputs_dropped: u64,
    /// Messages from and to other members that were dropped.
    pub messages_dropped: u64,
    /// Calls refused with [`HistoryError::Busy`].
    pub calls_refused: u64,
    /// Events that the event log no longer had when their turn came.
    pub events_skipped: u64,
}

/// An event as the node has applied it.
#[derive(Debug)]
pub(crate) struct LiveEvent {
    /// The events from this one up to `event` say nothing for the history.
    pub(crate) after: u64,
    /// The epoch of the layout that the log had at the event.
    pub(crate) epoch: u64,
    pub(crate) event: Logged,
}

/// What only this node has seen.
#[derive(Debug)]
pub(crate) enum Observation {
    Record(Record),
    Counts(Owner, WallTime, Counts),
}

pub(crate) type Inspection = Box<dyn FnOnce(&mut EventualStore, Now) + Send>;

pub(crate) enum Call {
    Read(Query, Reply<Answer>),
    Write((TableId, Key), Option<Bytes>, Reply<Receipt>),
    Put(TableId, Vec<Row>, Reply<()>),
    Inspect(Inspection),
}

/// What the store needs of the replicated state.
#[derive(Debug)]
pub(crate) struct Basis {
    /// The cluster, and the one from which it was restored or recovered.
    pub(crate) cluster: (Id, Option<Id>),
    /// Whose sums this node's samples are.
    pub(crate) node: Owner,
    pub(crate) layout: Layout,
    pub(crate) registry: HistoryRegistry,
    /// The end of the event log when the node last took its state from a snapshot.
    pub(crate) next_event: u64,
}

/// How far the node has applied the log.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct LogPosition {
    pub(crate) applied: u64,
    /// The oldest event that the event log keeps.
    pub(crate) first_event: u64,
    /// The events below this one do not come as a [`LiveEvent`] any more.
    pub(crate) live_from: u64,
    /// The replicated time at the instant 0 of the monotonic clock. It is `None` until the node has
    /// applied an entry of this boot.
    pub(crate) time_at_zero: Option<WallTime>,
}

/// The owners whose rows are to be removed.
#[derive(Debug, Default)]
pub(crate) struct Gone {
    pub(crate) owners: BTreeSet<Owner>,
    /// Whether any owner may be among them.
    pub(crate) is_unknown: bool,
}

impl Gone {
    pub(crate) fn add(&mut self, owner: Owner) {
        self.is_unknown |= self.owners.len() >= GONE_MAX;
        if !self.is_unknown {
            self.owners.insert(owner);
        }
    }
}

/// What the task takes in one turn.
#[derive(Default)]
pub(crate) struct Mail {
    pub(crate) basis: Option<Basis>,
    /// The members in reach.
    pub(crate) links: BTreeSet<u64>,
    pub(crate) gone: Gone,
    pub(crate) events: VecDeque<LiveEvent>,
    pub(crate) observations: Vec<Observation>,
    pub(crate) messages: Vec<(u64, Bytes)>,
    message_bytes: usize,
    pub(crate) calls: Vec<Call>,
    pub(crate) position: LogPosition,
    pub(crate) is_stopping: bool,
}

#[derive(Default)]
struct Inner {
    mail: Mail,
    /// Whether a basis has come. Before that the cluster has no history.
    has_begun: bool,
    is_due: bool,
    waker: Option<Waker>,
    has_ended: bool,
    /// Those who wait for the task's end.
    watchers: Vec<Reply<()>>,
    health: Health,
}

/// Shared by the task and all who send to it.
#[derive(Default)]
pub(crate) struct Mailbox {
    inner: Mutex<Inner>,
    status: Mutex<Option<Status>>,
    /// Whether the rows of a backup are still being put.
    pub(crate) is_restoring: AtomicBool,
}

impl Mailbox {
    /// Changes the mail, and wakes the task if `change` returns true.
    fn post(&self, change: impl FnOnce(&mut Inner) -> bool) {
        let waker = {
            let mut inner = lock(&self.inner);
            if inner.has_ended || !change(&mut inner) {
                return;
            }
            inner.is_due = true;
            inner.waker.take()
        };
        waker.into_iter().for_each(Waker::wake);
    }

    pub(crate) fn set_basis(&self, basis: Basis, is_urgent: bool) {
        self.post(|inner| {
            (inner.mail.basis, inner.has_begun) = (Some(basis), true);
            is_urgent
        });
    }

    pub(crate) fn set_link(&self, member: u64, is_up: bool) {
        self.post(|Inner { mail, .. }| match is_up {
            true => mail.links.insert(member),
            false => mail.links.remove(&member),
        });
    }

    /// * `owners`: `None` if it is not known which are gone.
    pub(crate) fn add_gone(&self, owners: Option<&[Owner]>) {
        self.post(|Inner { mail, .. }| {
            mail.gone.is_unknown |= owners.is_none();
            owners.into_iter().flatten().for_each(|owner| mail.gone.add(*owner));
            false
        });
    }

    pub(crate) fn add_events(&self, position: LogPosition, new: impl Iterator<Item = LiveEvent>) {
        self.post(|Inner { mail, .. }| {
            mail.position = position;
            mail.events.extend(new);
            mail.events.drain(..mail.events.len().saturating_sub(EVENTS_MAX));
            mail.events.len() >= WAKE_AT
        });
    }

    /// Returns false if there was no room.
    pub(crate) fn add_observation(&self, observation: Observation) -> bool {
        let mut has_room = true;
        self.post(|Inner { mail, health, .. }| {
            has_room = mail.observations.len() < OBSERVATIONS_MAX;
            mail.observations.extend(has_room.then_some(observation));
            health.inputs_dropped += u64::from(!has_room);
            mail.observations.len() >= WAKE_AT
        });
        has_room
    }

    pub(crate) fn add_message(&self, from: u64, bytes: Bytes) {
        self.post(|Inner { mail, health, .. }| {
            let size = mail.message_bytes + bytes.len();
            if mail.messages.len() < MESSAGES_MAX.0 && size <= MESSAGES_MAX.1 {
                mail.message_bytes = size;
                mail.messages.push((from, bytes));
            } else {
                health.messages_dropped += 1;
            }
            true
        });
    }

    pub(crate) fn add_call(&self, call: Call) -> Result<(), HistoryError> {
        let mut result = Err(HistoryError::Closed);
        self.post(|inner| {
            result = if !inner.has_begun {
                Err(HistoryError::Off)
            } else if inner.mail.calls.len() >= CALLS_MAX {
                inner.health.calls_refused += 1;
                Err(HistoryError::Busy)
            } else {
                inner.mail.calls.push(call);
                Ok(())
            };
            result.is_ok()
        });
        result
    }

    /// Tells the task to write what waits, and to end.
    pub(crate) fn stop(&self) {
        self.post(|inner| {
            inner.mail.is_stopping = true;
            true
        });
    }

    /// Keeps `watcher` until the task has ended.
    pub(crate) fn keep_until_end(&self, watcher: Reply<()>) {
        self.post(|inner| {
            inner.watchers.push(watcher);
            false
        });
    }

    pub(crate) fn has_begun(&self) -> bool {
        lock(&self.inner).has_begun
    }

    /// Waits until something has come that must not wait for the next turn. It is cancel-safe.
    pub(crate) async fn due(&self) {
        poll_fn(|context| {
            let mut inner = lock(&self.inner);
            inner.waker = (!inner.is_due).then(|| context.waker().clone());
            if inner.is_due { Poll::Ready(()) } else { Poll::Pending }
        })
        .await;
    }

    pub(crate) fn take(&self) -> Mail {
        let mut inner = lock(&self.inner);
        inner.is_due = false;
        let Mail { position, is_stopping, .. } = inner.mail;
        let rest =
            Mail { position, is_stopping, links: inner.mail.links.clone(), ..Mail::default() };
        core::mem::replace(&mut inner.mail, rest)
    }

    /// Refuses all that waits and all that comes later, because the task has ended.
    pub(crate) fn end(&self) {
        self.set_status(None);
        let left = {
            let mut inner = lock(&self.inner);
            inner.has_ended = true;
            (core::mem::take(&mut inner.mail), core::mem::take(&mut inner.watchers))
        };
        drop(left);
    }

    pub(crate) fn health(&self) -> Health {
        lock(&self.inner).health.clone()
    }

    pub(crate) fn update_health(&self, change: impl FnOnce(&mut Health)) {
        change(&mut lock(&self.inner).health);
    }

    pub(crate) fn status(&self) -> Option<Status> {
        lock(&self.status).clone()
    }

    pub(crate) fn set_status(&self, status: Option<Status>) {
        *lock(&self.status) = status;
    }
}
