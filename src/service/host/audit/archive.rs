//! Copies the records of the audit log into the history, where they stay for a year.
//!
//! Every node copies all of them, and its store passes them on to the members that hold the
//! tables. A record therefore lies on several disks before the leader trims it from the state.
//!
//! A note that waits for a quorum is copied, too. After a restart its node proposes it from there,
//! because the log's target gets only what the state has.

use std::collections::VecDeque;
use std::sync::Arc;

use clock::{Duration, Instant, WallTime};
use eventual_store::{Query, Row, Span};
use history::tables::AUDITS;
use store::State;
use store::audit::{AuditCommand, Filter, RECORDS_KEPT, Record, TRIMMED_MAX};

use super::POLL_EVERY;
use crate::alerts::search::commit;
use crate::env::runtime::{AsyncRuntime as _, Runtime};
use crate::env::world::World;
use crate::event_loop::handle::Handle;
use crate::peer::rpc::MemberContext;

/// So many rows go to the history at once.
const ROWS_MAX: usize = 500;
/// The time that the other members get to make their copies, after the leader has made its own.
const TRIM_AFTER: Duration = Duration::from_secs(15);
/// How long a node that stops waits for the history to take its notes.
const STORE_MAX: Duration = Duration::from_secs(3);
/// How far back a node that has started looks for its notes that wait.
const RESTORED_FOR: Duration = Duration::from_hours(14 * 24);

/// How far this node has come since its start. Copying a record again changes nothing.
#[derive(Default)]
struct Archive {
    /// The number of the first record that is not copied.
    next: u64,
    /// Earlier values of it with their times, as long as they are younger than [`TRIM_AFTER`].
    recent: VecDeque<(Instant, u64)>,
    /// The newest value that is older.
    settled: u64,
}

/// Runs until the node stops.
pub(crate) async fn run(world: Arc<dyn World>, context: Arc<MemberContext>) {
    let (mut archive, mut has_restored) = (Archive::default(), false);
    loop {
        Runtime::sleep(POLL_EVERY).await;
        let look = context.with_node(|node, _| {
            (node.state().clone(), node.unstored_notes(), node.leads(), node.has_quorum())
        });
        let Some((state, notes, leads, has_quorum)) = look.await else { return };
        store_notes(&context, &notes).await;
        archive.copy(&context, &state).await;
        if !has_restored && has_quorum && state.audit_target().is_some() {
            has_restored = restore_notes(&context, world.now().wall).await;
        }
        archive.settle(world.now().instant);
        for _ in 0..if leads { archive.trims_due(&state) } else { 0 } {
            let trim = AuditCommand::Trim(archive.trim_below(&state));
            // Without a quorum each would wait for its timeout, and the notes with it.
            if !commit(&*world, &context, trim.into()).await {
                break;
            }
        }
    }
}

impl Handle {
    /// Stores the notes that are only in memory. Call it when the API has taken its last call.
    pub async fn store_audit_notes(&self) {
        let storing = async {
            let notes = self.context.with_node(|node, _| node.unstored_notes()).await;
            store_notes(&self.context, &notes.unwrap_or_default()).await
        };
        if !Runtime::timeout(STORE_MAX, storing).await.unwrap_or(false) {
            tracing::warn!("the last refusals and reads may be missing from the audit log");
        }
    }
}

/// Returns whether the notes are on this node's disk now.
async fn store_notes(context: &MemberContext, notes: &[Record]) -> bool {
    let Some(last) = notes.last().map(|note| note.id) else { return true };
    let is_stored = put(context, notes.iter(), Record::to_waiting_row).await;
    if is_stored {
        context.with_node(move |node, _| node.handle_notes_stored(last)).await;
    }
    is_stored
}

/// Gives the node the notes that the history has as waiting. Returns whether it has taken all.
async fn restore_notes(context: &MemberContext, now: WallTime) -> bool {
    let filter = Filter { is_waiting: Some(true), ..Filter::default() }.to_bytes();
    let time = WallTime::UNIX_EPOCH
        .saturating_add(now.since(WallTime::UNIX_EPOCH).saturating_sub(RESTORED_FOR));
    let from = Record { time, ..Record::default() }.key();
    for table in AUDITS {
        let mut rest = Some(Span { from, ..Span::ALL });
        while let Some(span) = rest {
            let (filter, limit) = (filter.clone(), ROWS_MAX);
            let query = Query { table, subject: None, span, newest_first: false, limit, filter };
            let Ok(answer) = context.history.read(query).await else { return false };
            let notes: Vec<_> = answer.rows.iter().filter_map(Record::from_row).collect();
            if !notes.is_empty()
                && context.with_node(|node, now| node.restore_notes(now, notes)).await != Some(true)
            {
                return false;
            }
            if answer.is_incomplete && !answer.has_lost_rows {
                return false;
            }
            rest = answer.rest;
        }
    }
    true
}

/// Returns whether the records are on this node's disk now.
async fn put<'a>(
    context: &MemberContext,
    records: impl Iterator<Item = &'a Record>,
    to_row: fn(&Record) -> Row,
) -> bool {
    let all: Vec<_> = records.map(|one| (one.table(), to_row(one))).collect();
    for table in AUDITS {
        let rows: Vec<_> =
            all.iter().filter(|(of, _)| *of == table).map(|it| it.1.clone()).collect();
        for part in rows.chunks(ROWS_MAX) {
            if context.history.put(table, part.to_vec()).await.is_err() {
                return false;
            }
        }
    }
    true
}

impl Archive {
    async fn copy(&mut self, context: &MemberContext, state: &State) {
        loop {
            let part: Vec<_> = state.audit_records(self.next).take(ROWS_MAX).collect();
            let records: Vec<&Record> = part.iter().map(|(_, record)| record.as_ref()).collect();
            match part.last() {
                Some((last, _)) if put(context, records.into_iter(), Record::to_row).await => {
                    self.next = last + 1
                }
                Some(_) | None => return,
            }
        }
    }

    fn settle(&mut self, now: Instant) {
        self.recent.push_back((now, self.next));
        while let Some((_, next)) = self.recent.pop_front_if(|(at, _)| now.since(*at) >= TRIM_AFTER)
        {
            self.settled = next;
        }
    }

    fn trim_below(&self, state: &State) -> u64 {
        let kept_from = state.next_audit_record().saturating_sub(RECORDS_KEPT as u64);
        let delivered = state.audit_target().map_or(u64::MAX, |target| target.next);
        self.settled.min(kept_from).min(delivered)
    }

    /// A few records are not worth a log entry.
    fn trims_due(&self, state: &State) -> usize {
        let below = self.trim_below(state);
        let count = state.audit_records(0).take_while(|(number, _)| *number < below).count();
        if count < RECORDS_KEPT / 10 { 0 } else { count.div_ceil(TRIMMED_MAX) }
    }
}
