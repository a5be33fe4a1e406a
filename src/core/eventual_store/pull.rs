//! A holder fetches what another member has of a shard. This one way serves a member that returns,
//! a new holder, a lost file, and rows that were written where they do not belong.
//!
//! The holder asks for hints if it knows up to which version it is level. Otherwise it walks down
//! the other's hash tree where the digests differ, and compares the leaves there page by page. The
//! member that is asked keeps no state, and each request costs it a bounded amount of work.

use std::collections::{BTreeMap, BTreeSet};

use clock::{Duration, Instant, Now};
use planted_bugs::Bug;

use crate::MemberId;
use crate::machine::{EventualStore, FLUSH_AFTER};
use crate::message::{Body, MessageError, PullRequest, PullResponse, Root, Rows};
use crate::row::{Digest, Key, Row, Span};
use crate::storage::StorageError;
use crate::table::Shard;

/// Maximum number of shards that are pulled at a time. It bounds what waits on the links ahead of
/// other traffic.
const PULLS_MAX: usize = 8;
/// How long a request waits for its response before it is sent again.
const RETRY_AFTER: Duration = Duration::from_secs(2);
/// After so many tries of one request, the pull is given up until the next summary.
const TRIES_MAX: u8 = 3;
/// How many of its own pages a holder describes in one request.
const REQUEST_PAGES: usize = 16;
/// How many pages a member reads for one response.
const RESPONSE_PAGES: usize = 24;
/// A node of the hash tree has its newest leaves as children, because most differences are there.
const NEWEST_LEAVES: usize = 8;
/// The other leaves of a node are divided among so many children.
const FAN_OUT: usize = 24;
/// How soon the rows for a new holder are flushed. It pulls from the next member only then, so that
/// it does not fetch the same rows twice.
const FILL_FLUSH_AFTER: Duration = Duration::from_millis(100);

#[derive(Clone, Copy, Debug)]
enum Step {
    Hints { after: u64 },
    Tree { from: u32, to: u32 },
    Rows(Span),
}

#[derive(Debug)]
struct Pull {
    source: MemberId,
    /// The source's root before the pull began.
    root: Root,
    /// What is left to do. The last step is the current one.
    steps: Vec<Step>,
    /// The number of the current step's request, and when it is sent again.
    request: Option<(u64, Instant)>,
    tries: u8,
}

#[derive(Debug, Default)]
pub(crate) struct Pulls {
    pub(crate) wanted: BTreeSet<(Shard, MemberId)>,
    running: BTreeMap<Shard, Pull>,
    /// The pulls whose rows are not on the disk yet, with the flush that writes them.
    unconfirmed: BTreeMap<(Shard, MemberId, u64), Root>,
}

impl Pulls {
    pub(crate) fn deadline(&self) -> Option<Instant> {
        self.running.values().filter_map(|pull| pull.request).map(|(_, at)| at).min()
    }

    pub(crate) fn cancel(&mut self, is_meant: impl Fn(MemberId, Shard) -> bool) {
        self.wanted.retain(|(shard, source)| !is_meant(*source, *shard));
        self.running.retain(|shard, pull| !is_meant(pull.source, *shard));
    }

    /// Like [`Self::cancel`], and the pulls that are done will not be confirmed.
    pub(crate) fn forget(&mut self, is_meant: impl Fn(MemberId, Shard) -> bool) {
        self.unconfirmed.retain(|(shard, source, _), _| !is_meant(*source, *shard));
        self.cancel(is_meant);
    }

    fn is_unconfirmed(&self, shard: Shard) -> bool {
        self.unconfirmed.range((shard, 0, 0)..=(shard, u64::MAX, u64::MAX)).next().is_some()
    }
}

impl EventualStore {
    /// Begins the pulls for which there is room, and sends the requests that are due.
    pub(crate) fn run_pulls(&mut self, now: Now) {
        self.pulls.running.retain(|_, pull| {
            pull.request.take_if(|(_, at)| *at <= now.instant);
            pull.request.is_some() || pull.tries < TRIES_MAX
        });
        // The disk sets the pace.
        if self.local.is_crowded() {
            return;
        }
        let mut next = self.pulls.wanted.first().copied();
        while let Some((shard, source)) = next.filter(|_| self.pulls.running.len() < PULLS_MAX) {
            next = self.pulls.wanted.range((shard, source)..).nth(1).copied();
            let is_filling = !self.local.is_filled(shard) && self.pulls.is_unconfirmed(shard);
            if !is_filling && !self.pulls.running.contains_key(&shard) {
                self.pulls.wanted.remove(&(shard, source));
                if !(planted_bugs::planted(Bug::NoAntiEntropy) && self.local.is_filled(shard)) {
                    self.begin_pull(now, shard, source);
                }
            }
        }
        let due = self.pulls.running.iter().filter(|(_, pull)| pull.request.is_none());
        let due = due.filter_map(|(shard, pull)| Some((*shard, pull.source, *pull.steps.last()?)));
        for (shard, source, step) in due.collect::<Vec<_>>() {
            let what = self.request_for(shard, step);
            let Some(what) = self.checked(now, what) else { return };
            let request = self.next_request();
            self.send(source, Body::Pull(request, shard, what));
            self.pulls.running.entry(shard).and_modify(|pull| {
                pull.request = Some((request, now.instant + RETRY_AFTER));
                pull.tries += 1;
            });
        }
    }

    fn begin_pull(&mut self, now: Now, shard: Shard, source: MemberId) {
        let Some(peer) = self.peers.get(&source) else { return };
        let Some(&root) = peer.summary.as_ref().and_then(|one| one.shards.get(&shard)) else {
            return;
        };
        let has_nothing_new = root.digest.rows == 0 || root.digest == self.local.shard(shard).root;
        let step = match peer.received.get(&shard) {
            _ if has_nothing_new => return self.finish_pull(now, shard, source, root),
            Some(&after) if after >= root.version => {
                return self.finish_pull(now, shard, source, root);
            }
            Some(&after) => Step::Hints { after },
            None => self.whole_tree(shard),
        };
        let pull = Pull { source, root, steps: vec![step], request: None, tries: 0 };
        self.pulls.running.insert(shard, pull);
    }

    fn whole_tree(&self, shard: Shard) -> Step {
        Step::Tree { from: self.local.tables[&shard.table].undated_floor, to: u32::MAX }
    }

    fn request_for(&self, shard: Shard, step: Step) -> Result<PullRequest, StorageError> {
        Ok(match step {
            Step::Hints { after } => PullRequest::Hints(after),
            Step::Tree { from, to } => PullRequest::Tree(from, to),
            Step::Rows(span) => {
                let (mut ranges, mut rest) = (Vec::new(), Some(span));
                while let Some(left) = rest.filter(|_| ranges.len() < REQUEST_PAGES) {
                    let (rows, covered) = self.local.stored(shard, left)?;
                    ranges.push((covered.to, Digest::of(&rows)));
                    rest = left.above(covered.to);
                }
                PullRequest::Rows(span, ranges)
            }
        })
    }

    pub(crate) fn handle_pull(
        &mut self,
        now: Now,
        from: MemberId,
        request: u64,
        shard: Shard,
        what: PullRequest,
    ) -> Result<(), MessageError> {
        let response = match what {
            PullRequest::Hints(after) => Ok(self.hints.after(shard, after)),
            PullRequest::Tree(from, to) if from <= to => Ok(self.children(shard, from, to)),
            PullRequest::Rows(span, ranges) if span.non_empty().is_some() && !ranges.is_empty() => {
                self.differing_rows(shard, span, &ranges)
            }
            PullRequest::Tree(..) | PullRequest::Rows(..) => return Err(MessageError::Invalid),
        };
        if let Some(response) = self.checked(now, response) {
            self.send(from, Body::Pulled(request, shard, response));
        }
        Ok(())
    }

    fn children(&self, shard: Shard, from: u32, to: u32) -> PullResponse {
        let leaves: Vec<_> = self.local.shard(shard).leaves.range(from..=to).collect();
        let (older, newest) = leaves.split_at(leaves.len().saturating_sub(NEWEST_LEAVES));
        let groups = older.chunks(older.len().div_ceil(FAN_OUT).max(1)).chain(newest.chunks(1));
        let children = groups.map(|group| {
            let digest = group.iter().fold(Digest::default(), |sum, (_, one)| sum.plus(one.digest));
            (*group[0].0, *group[group.len() - 1].0, digest)
        });
        PullResponse::Tree(children.collect())
    }

    fn differing_rows(
        &self,
        shard: Shard,
        span: Span,
        ranges: &[(Key, Digest)],
    ) -> Result<PullResponse, StorageError> {
        let described = ranges.last().map_or(span.to, |(end, _)| *end);
        let (mut own, mut through) = (Vec::<Row>::new(), span.from);
        let mut rest = Some(span);
        for _ in 0..RESPONSE_PAGES {
            let Some(left) = rest.filter(|left| left.from <= described) else { break };
            let (rows, covered) = self.local.stored(shard, left)?;
            own.extend(rows);
            (through, rest) = (covered.to, left.above(covered.to));
        }
        let (mut differing, mut left) = (Vec::new(), &own[..]);
        for (end, digest) in ranges {
            let (rows, later) = left.split_at(left.partition_point(|row| row.key <= *end));
            if Digest::of(rows) != *digest {
                differing.extend_from_slice(rows);
            }
            left = later;
        }
        // The holder has yet to describe its rows from there on.
        let through = left.first().and_then(|row| row.key.previous()).unwrap_or(through);
        Ok(PullResponse::Rows(through, Rows(differing)))
    }

    pub(crate) fn handle_pulled(
        &mut self,
        now: Now,
        (from, incarnation): (MemberId, u64),
        request: u64,
        shard: Shard,
        response: PullResponse,
    ) {
        let is_awaited = |pull: &Pull| {
            pull.source == from && pull.request.is_some_and(|(number, _)| number == request)
        };
        if !self.pulls.running.get(&shard).is_some_and(is_awaited) {
            return;
        }
        // Each early return below gives the pull up.
        let Some(mut pull) = self.pulls.running.remove(&shard) else { return };
        if self.peers.get(&from).is_none_or(|peer| peer.incarnation != Some(incarnation)) {
            return;
        }
        let rows = match (pull.steps.pop(), response) {
            (Some(Step::Hints { after }), PullResponse::Hints(through, rows))
                if through > after =>
            {
                pull.steps.extend(
                    (through < pull.root.version).then_some(Step::Hints { after: through }),
                );
                pull.root.version = pull.root.version.max(through);
                let rows: Vec<_> = rows.into_iter().flat_map(|rows| rows.0).collect();
                self.stats.rows_from_hints += rows.len() as u64;
                rows
            }
            (Some(Step::Hints { .. }), PullResponse::NoHints) => {
                pull.steps.push(self.whole_tree(shard));
                Vec::new()
            }
            (Some(Step::Tree { from, to }), PullResponse::Tree(children)) => {
                let differing = children.iter().take(FAN_OUT + NEWEST_LEAVES);
                pull.steps
                    .extend(differing.filter_map(|one| self.step_into(shard, (from, to), one)));
                Vec::new()
            }
            (Some(Step::Rows(span)), PullResponse::Rows(through, rows)) if through >= span.from => {
                pull.steps.extend(span.above(through).map(Step::Rows));
                self.stats.rows_from_trees += rows.0.len() as u64;
                rows.0
            }
            _ => return,
        };
        if !self.take_all(now, shard.table, rows) {
            return;
        }
        if pull.steps.is_empty() {
            self.finish_pull(now, shard, from, pull.root);
        } else {
            self.pulls.running.insert(shard, Pull { request: None, tries: 0, ..pull });
        }
    }

    /// Returns what to do about a child of the node `parent`, if this member's digest differs.
    fn step_into(
        &self,
        shard: Shard,
        parent: (u32, u32),
        &(from, to, digest): &(u32, u32, Digest),
    ) -> Option<Step> {
        let own = self.local.digest(shard, from, to);
        let is_smaller = parent.0 <= from && to <= parent.1 && (from, to) != parent;
        if own == digest {
            None
        } else if from < to && own.rows > 0 && is_smaller {
            Some(Step::Tree { from, to })
        } else {
            let end = self.local.tables[&shard.table].spec.leaf_span(to).to;
            Span { from: Key::first(from), to: end }.non_empty().map(Step::Rows)
        }
    }

    fn finish_pull(&mut self, now: Now, shard: Shard, source: MemberId, root: Root) {
        let Some(peer) = self.peers.get_mut(&source) else { return };
        let received = peer.received.entry(shard).or_default();
        *received = root.version.max(*received);
        let root = Root { version: *received, ..root };
        if self.local.is_settled(shard) || planted_bugs::planted(Bug::PullConfirmedEarly) {
            return self.confirm_pull(shard, source, root);
        }
        // This pull replaces those that wait only for their table's move, which can take any time.
        let flushed = (shard, source, 0)..=(shard, source, self.local.durable.flushes);
        self.pulls.unconfirmed.extract_if(flushed, |_, _| true).for_each(drop);
        self.pulls.unconfirmed.insert((shard, source, self.local.next_flush()), root);
        let is_filled = self.local.is_filled(shard);
        self.flush_within(now, if is_filled { FLUSH_AFTER } else { FILL_FLUSH_AFTER });
    }

    pub(crate) fn confirm_pulls(&mut self) {
        let waiting = &mut self.pulls.unconfirmed;
        let done = waiting
            .extract_if(.., |(shard, _, flush), _| self.local.is_durable(shard.table, *flush));
        for ((shard, source, _), root) in done.collect::<Vec<_>>() {
            self.confirm_pull(shard, source, root);
        }
    }

    fn confirm_pull(&mut self, shard: Shard, source: MemberId, root: Root) {
        let Some(peer) = self.peers.get_mut(&source) else { return };
        let durable = peer.durable.entry(shard).or_default();
        *durable = root.version.max(*durable);
        if root.is_filled || self.has_asked_all(shard) {
            self.local.set_filled(shard, true);
        }
        if self.local.is_restored_by(shard, source, &root) {
            self.local.forget_loss(shard);
        }
    }
}
