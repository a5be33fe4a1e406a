//! Keeps the events for which somebody waits beyond the bounds of the event log.
//!
//! From [`State::first_event`] on, the log is whole. When a segment leaves that part, the events of
//! an application stay if an integration or a persistent session has not passed them: they are
//! *spared*. All other events of the segment are deleted, so a reader that is away costs only the
//! room of its own.
//!
//! A member that lacks room limits the spared bytes. Beyond that limit, the tenant that has the
//! most loses its oldest.

use core::ops::Range;
use std::collections::BTreeMap;
use std::sync::Arc;

use minicbor::{Decode, Encode};

use crate::apply::{Applied, ApplyResult, Dropped};
use crate::integrations::Integration;
use crate::{Feature, Id, NodeId, Reply, State};

/// Stands for all applications in the segments from before [`Feature::SparedEvents`].
pub(super) const ANY: Id = Id([0; 16]);
/// Even a member without room spares this fraction of the size of the event log.
const SPARED_FRACTION_MIN: u64 = 16;
/// One log entry lets go of no more shares, and stops when they span so many events. Commits wait
/// while a disk deletes.
const DROPS_MAX: usize = 256;
const DROPPED_SPAN_MAX: u64 = 16_384;

/// The events of one application in one segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Share {
    /// The sequence number of the first one.
    #[n(0)]
    pub(super) first: u64,
    /// The number behind the last one.
    #[n(1)]
    pub(super) end: u64,
    #[n(2)]
    pub(super) events: u64,
    #[n(3)]
    pub(crate) bytes: u64,
}

impl Share {
    /// Returns how many of its events can lie at `position` or behind it. That is exact unless the
    /// position is inside the share.
    fn events_from(self, position: u64) -> u64 {
        self.events.min(self.end.saturating_sub(position.max(self.first)))
    }

    fn is_awaited_by(self, integration: &Integration) -> bool {
        let mut lists = integration.set_aside.iter();
        integration.progress.next < self.end
            || lists.any(|list| list.events.range(self.first..self.end).next().is_some())
    }
}

/// Events to delete from among those that are spared.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Thinning {
    /// Their sequence numbers lie in this range.
    pub sequences: Range<u64>,
    /// The events of these applications stay.
    pub spared: Vec<Id>,
}

/// The sequence numbers that the dropped shares of each segment span.
#[derive(Default)]
pub(super) struct DroppedSpans(BTreeMap<u64, Range<u64>>);

impl DroppedSpans {
    fn add(&mut self, segment: u64, share: Share) {
        let span = self.0.entry(segment).or_insert(share.first..share.end);
        *span = span.start.min(share.first)..span.end.max(share.end);
    }

    fn events(&self) -> u64 {
        self.0.values().map(|span| span.end - span.start).sum()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl State {
    /// Returns the number of the oldest event that is kept, spared or not.
    pub fn oldest_event(&self) -> u64 {
        let fronts = self.index.spared_bytes.keys().filter_map(|it| self.spared_of(*it).next());
        fronts.map(|(_, share)| share.first).fold(self.first_event(), u64::min)
    }

    /// Returns the first number from `from` on that may be a kept event of this application.
    pub fn next_kept_event(&self, application: Id, from: u64) -> u64 {
        if from >= self.first_event() {
            return from;
        }
        let next_of = |application| {
            let at = self.spared.range((application, 0)..=(application, from)).next_back();
            let behind = self.spared.range((application, from + 1)..=(application, u64::MAX));
            let mut shares = at.into_iter().chain(behind).map(|(_, share)| share);
            shares.find(|share| share.end > from).map(|share| share.first.max(from))
        };
        [application, ANY].into_iter().filter_map(next_of).fold(self.first_event(), u64::min)
    }

    /// Returns the size of all spared events.
    pub fn spared_bytes(&self) -> u64 {
        self.index.spared_bytes.values().sum()
    }

    /// Returns whether this member has limited the spared bytes.
    pub fn limits_spared_bytes(&self, node: NodeId) -> bool {
        self.core.spared_limits.contains_key(&node)
    }

    /// Returns the limit of the spared bytes; `None` while all members have room.
    pub(crate) fn spared_bytes_max(&self) -> Option<u64> {
        let limits = self.live_members().filter_map(|(node, _)| self.core.spared_limits.get(&node));
        limits.min().map(|bytes| (*bytes).max(self.retention().bytes / SPARED_FRACTION_MIN))
    }

    pub(crate) fn limit_spared_bytes(&mut self, node: NodeId, bytes: Option<u64>) -> ApplyResult {
        let (limits, members) = (&mut self.core.spared_limits, &self.members);
        limits.retain(|other, _| *other != node && members.contains_key(other));
        limits.extend(bytes.map(|bytes| (node, bytes)));
        Ok(Reply::Done)
    }

    /// Adds the newest event to the share of its application.
    pub(crate) fn count_event(&mut self, application: Id, bytes: usize) {
        if !self.supports(Feature::SparedEvents) {
            return;
        }
        let (key, end) = ((self.events.newest_segment(), application), self.events.next);
        let empty = Share { first: end - 1, end, events: 0, bytes: 0 };
        let share = self.event_shares.entry(key).or_insert(empty);
        share.end = end;
        share.events += 1;
        share.bytes += bytes as u64;
    }

    /// Call this when [`Feature::SparedEvents`] begins.
    pub(crate) fn begin_sparing(&mut self) {
        self.skip_deleted_events(ANY, self.first_event(), &mut Applied::default());
        self.event_shares.extend(self.events.whole_shares().map(|it| ((it.first, ANY), it)));
        for id in self.integrations.keys().copied().collect::<Vec<_>>() {
            let first = self.first_event();
            let Some(integration) = self.integrations.get_mut(&id).map(Arc::make_mut) else {
                continue;
            };
            integration.progress.lost += first.saturating_sub(integration.progress.next);
            integration.set_aside.iter_mut().for_each(|list| list.expire(0..first));
        }
    }

    /// Spares what is awaited of the segments that have left the whole part of the log.
    pub(super) fn spare_awaited(&mut self, dropped: &mut DroppedSpans) {
        let Some(&((oldest, _), _)) = self.event_shares.get_min() else { return };
        let waits = self.session_waits(oldest);
        while let Some(&((segment, application), share)) = self.event_shares.get_min()
            && segment < self.first_event()
        {
            self.event_shares.remove(&(segment, application));
            if waits.position(self, application).is_some_and(|position| position < share.end)
                || self.readers_of(application).any(|reader| share.is_awaited_by(reader))
            {
                self.spared.insert((application, segment), share);
                *self.index.spared_bytes.entry(application).or_default() += share.bytes;
            } else {
                dropped.add(segment, share);
            }
        }
        self.note_session_positions();
    }

    /// Lets go of the spared events that nobody awaits any more, and of those beyond the limit.
    pub(super) fn drop_spared(&mut self, dropped: &mut DroppedSpans, applied: &mut Applied) {
        for _ in 0..DROPS_MAX {
            let next = self.passed_share().or_else(|| self.share_beyond_limit());
            let Some(key @ (application, segment)) = next else { return };
            let Some(share) = self.spared.remove(&key) else { return };
            self.index.unspare(application, share.bytes);
            self.count_lost(application, share, applied);
            dropped.add(segment, share);
            if self.session_position(application) < share.end {
                // This searches all sessions, so the next share waits for another entry.
                self.skip_deleted_events(application, share.end, applied);
                return self.note_session_positions();
            }
            if dropped.events() >= DROPPED_SPAN_MAX {
                return;
            }
        }
    }

    /// Tells the storage what to delete.
    pub(super) fn note_dropped(&self, dropped: DroppedSpans, applied: &mut Applied) {
        let oldest = self.oldest_event();
        applied.drop_below = Some(oldest);
        for (segment, sequences) in dropped.0.into_iter().filter(|(_, span)| span.end > oldest) {
            let applications = self.index.spared_bytes.keys().copied();
            let spared: Vec<_> =
                applications.filter(|it| self.spared.contains_key(&(*it, segment))).collect();
            if !spared.contains(&ANY) {
                applied.thinned.push(Thinning { sequences, spared });
            }
        }
    }

    /// Forgets the events below `first`, which no node has, and counts the awaited ones as lost.
    /// The index must be built anew afterwards.
    pub(crate) fn forget_events_below(&mut self, first: u64, applied: &mut Applied) {
        self.events.forget_below(first);
        if self.supports(Feature::SessionCursors) {
            self.skip_deleted_events(ANY, first, applied);
        }
        let whole = self.event_shares.iter().map(|((_, application), it)| (*application, *it));
        let spared = self.spared.iter().map(|((application, _), it)| (*application, *it));
        let cut: Vec<_> = whole.chain(spared).filter(|(_, share)| share.first < first).collect();
        for (application, share) in cut {
            self.count_lost(application, Share { end: share.end.min(first), ..share }, applied);
        }
        let rest = |share: &Share| {
            (share.end > first).then(|| Share { first: share.first.max(first), ..*share })
        };
        self.event_shares =
            self.event_shares.iter().filter_map(|(key, it)| Some((*key, rest(it)?))).collect();
        self.spared = self.spared.iter().filter_map(|(key, it)| Some((*key, rest(it)?))).collect();
    }

    /// Returns the spared shares of an application with their segments, oldest first.
    fn spared_of(&self, application: Id) -> impl Iterator<Item = (u64, Share)> + '_ {
        let own = self.spared.range((application, 0)..=(application, u64::MAX));
        own.map(|((_, segment), share)| (*segment, *share))
    }

    fn readers_of(&self, application: Id) -> impl Iterator<Item = &Integration> {
        let all = (application == ANY).then(|| self.integrations());
        all.into_iter().flatten().chain(self.integrations_of(application))
    }

    fn session_position(&self, application: Id) -> u64 {
        self.core.session_positions.get(&application).copied().unwrap_or(u64::MAX)
    }

    fn passed_share(&self) -> Option<(Id, u64)> {
        self.index.spared_bytes.keys().find_map(|&application| {
            let readers = || self.readers_of(application);
            let positions = readers().map(|it| it.progress.next);
            let position = positions.fold(self.session_position(application), u64::min);
            let mut passed = self.spared_of(application).take_while(|(_, it)| it.end <= position);
            let (segment, _) =
                passed.find(|(_, share)| !readers().any(|it| share.is_awaited_by(it)))?;
            Some((application, segment))
        })
    }

    /// Returns the oldest share of the largest application of the tenant that has the most.
    fn share_beyond_limit(&self) -> Option<(Id, u64)> {
        self.spared_bytes_max().filter(|limit| self.spared_bytes() > *limit)?;
        let mut of_tenants = BTreeMap::<Option<Id>, u64>::new();
        for (application, bytes) in &self.index.spared_bytes {
            *of_tenants.entry(self.tenant_of(*application)).or_default() += bytes;
        }
        let (&application, _) =
            self.index.spared_bytes.iter().max_by_key(|(it, bytes)| {
                (of_tenants.get(&self.tenant_of(**it)).copied(), **bytes)
            })?;
        // Nobody knows how many events of a share lie behind a position inside it.
        let is_begun = |share: Share| {
            let inside = share.first + 1..share.end;
            self.readers_of(application).any(|it| inside.contains(&it.progress.next))
        };
        let shares = || self.spared_of(application);
        let (segment, _) = shares().find(|(_, it)| !is_begun(*it)).or_else(|| shares().next())?;
        Some((application, segment))
    }

    fn count_lost(&mut self, application: Id, share: Share, applied: &mut Applied) {
        let waiting = self.readers_of(application).filter(|it| share.is_awaited_by(it));
        for id in waiting.map(|it| it.id).collect::<Vec<_>>() {
            let Some(integration) = self.integrations.get_mut(&id).map(Arc::make_mut) else {
                continue;
            };
            integration.set_aside.iter_mut().for_each(|list| list.expire(share.first..share.end));
            let events = share.events_from(integration.progress.next);
            if events > 0 {
                integration.progress.lost += events;
                let integration = integration.name.clone();
                applied.dropped.push(Dropped::Unread { integration, events });
            }
        }
    }
}
