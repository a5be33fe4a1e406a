//! Copies the records of the audit log into the history, where they stay for a year.
//!
//! Every node copies all of them, and its store passes them on to the members that hold the
//! tables. A record therefore lies on several disks before the leader trims it from the state.

use std::collections::VecDeque;
use std::sync::Arc;

use clock::{Duration, Instant};
use history::tables::AUDITS;
use store::State;
use store::audit::{AuditCommand, RECORDS_KEPT, Record, TRIMMED_MAX};

use super::POLL_EVERY;
use crate::alerts::search::commit;
use crate::env::runtime::AsyncRuntime;
use crate::env::world::World;
use crate::peer::rpc::MemberContext;

/// So many rows go to the history at once.
const ROWS_MAX: usize = 500;
/// The time that the other members get to make their copies, after the leader has made its own.
const TRIM_AFTER: Duration = Duration::from_secs(15);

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
pub(crate) async fn run<W: World>(world: W, context: Arc<MemberContext<W>>) {
    let mut archive = Archive::default();
    loop {
        W::Runtime::sleep(POLL_EVERY).await;
        let look = context
            .with_node(|node, _| (node.state().clone(), node.unstored_notes(), node.leads()));
        let Some((state, notes, leads)) = look.await else { return };
        if let Some(last) = notes.last().map(|note| note.id)
            && put(&context, notes.iter()).await
        {
            context.with_node(move |node, _| node.handle_notes_stored(last)).await;
        }
        archive.copy(&context, &state).await;
        archive.settle(world.now().instant);
        for _ in 0..if leads { archive.trims_due(&state) } else { 0 } {
            commit(&world, &context, AuditCommand::Trim(archive.trim_below(&state)).into()).await;
        }
    }
}

/// Returns whether the records are on this node's disk now.
async fn put<'a, W: World>(
    context: &MemberContext<W>,
    records: impl Iterator<Item = &'a Record>,
) -> bool {
    let all: Vec<_> = records.map(|one| (one.table(), one.to_row())).collect();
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
    async fn copy<W: World>(&mut self, context: &MemberContext<W>, state: &State) {
        loop {
            let part: Vec<_> = state.audit_records(self.next).take(ROWS_MAX).collect();
            let records: Vec<&Record> = part.iter().map(|(_, record)| record.as_ref()).collect();
            match part.last() {
                Some((last, _)) if put(context, records.into_iter()).await => self.next = last + 1,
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
