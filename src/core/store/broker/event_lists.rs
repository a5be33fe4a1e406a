//! The events that wait for persistent sessions which are away or slow.
//!
//! The sequence number of such an event is listed once for each filter and account, however many
//! sessions wait for it. A subscription that is *behind* is a cursor into its list, and costs
//! nothing when an event arrives. `apply/broker/cursors.rs` moves the cursors.

use core::ops::Range;
use std::sync::Arc;

use minicbor::{Decode, Encode};

use crate::{ClientSession, State};

/// The sequence numbers in one record of a snapshot.
const BLOCK: u64 = 512;

/// Says whose events a list has.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
pub(crate) struct ListKey {
    #[n(0)]
    pub(crate) filter: String,
    #[n(1)]
    pub(crate) account: String,
    /// The only session that reads it, if the account's rights depend on the client identifier.
    #[n(2)]
    pub(crate) client_id: Option<String>,
}

/// The places of a list that hold an event. They count from 0, and are never reused.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct EventList {
    #[n(0)]
    pub(crate) first: u64,
    #[n(1)]
    pub(crate) end: u64,
}

/// A session, the event at its cursor, and the filter. So a session's cursors are in the order in
/// which it gets their events.
pub(crate) type CursorKey = (String, u64, String);

/// How far a subscription has come in its list.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Cursor {
    #[n(0)]
    pub(crate) list: ListKey,
    /// The place of the first event that the session's queue has not had.
    #[n(1)]
    pub(crate) next: u64,
    /// Where the list ended when the client gave up the subscription.
    #[n(2)]
    pub(crate) end: Option<u64>,
}

impl State {
    /// Returns how many events and messages wait for a session. An event that is not in its queue
    /// yet counts for each filter that it matches.
    pub fn waiting_for(&self, session: &ClientSession) -> u64 {
        session.queue.len() as u64 + self.listed_for(&session.client_id)
    }

    pub(crate) fn listed_for(&self, client_id: &str) -> u64 {
        let ahead = self.cursors_of(client_id).map(|(_, cursor)| self.places_ahead(cursor));
        ahead.map(|places| places.end - places.start).sum()
    }

    pub(crate) fn cursors_of<'a>(
        &'a self,
        client_id: &'a str,
    ) -> impl Iterator<Item = (&'a CursorKey, &'a Cursor)> {
        let from_first = self.cursors.range((client_id.to_owned(), 0, String::new())..);
        from_first.take_while(move |((owner, ..), _)| owner == client_id)
    }

    /// Returns the place and the session of each cursor into a list, the slowest first.
    pub(crate) fn list_readers<'a>(
        &'a self,
        list: &'a ListKey,
    ) -> impl Iterator<Item = (u64, &'a String)> {
        let from_first = self.index.list_readers.range((list.clone(), 0, String::new())..);
        let own = from_first.take_while(move |(of, ..)| of == list);
        own.map(|(_, place, client_id)| (*place, client_id))
    }

    pub(crate) fn event_list(&self, list: &ListKey) -> EventList {
        self.event_lists.get(list).copied().unwrap_or_default()
    }

    pub(crate) fn places_ahead(&self, cursor: &Cursor) -> Range<u64> {
        cursor.next..cursor.end.unwrap_or_else(|| self.event_list(&cursor.list).end)
    }

    /// Returns the sequence number of the event at a place of a list.
    pub(crate) fn listed_event(&self, list: &ListKey, place: u64) -> Option<u64> {
        let block = self.listed_events.get(&(list.clone(), place / BLOCK))?;
        block.get(usize::try_from(place % BLOCK).ok()?).copied()
    }

    /// Returns the first place of a list whose event has the sequence number `from` or a later one.
    pub(crate) fn first_place_from(&self, list: &ListKey, from: u64) -> u64 {
        let EventList { first, end } = self.event_list(list);
        let blocks = self.listed_events.range((list.clone(), 0)..=(list.clone(), u64::MAX));
        let mut kept = blocks.filter_map(|((_, number), block)| {
            let gone = block.partition_point(|sequence| *sequence < from);
            (gone < block.len()).then_some(number * BLOCK + gone as u64)
        });
        kept.next().map_or(end, |place| place.max(first))
    }

    pub(crate) fn push_listed(&mut self, list: ListKey, sequence: u64) {
        let end = &mut self.event_lists.entry(list.clone()).or_default().end;
        Arc::make_mut(self.listed_events.entry((list, *end / BLOCK)).or_default()).push(sequence);
        *end += 1;
        self.index.listed_events += 1;
    }

    /// Deletes the events of a list that all of its cursors have passed.
    pub(crate) fn trim_list(&mut self, list: &ListKey) {
        let EventList { first, end } = self.event_list(list);
        let slowest = self.list_readers(list).next().map(|(place, _)| place);
        self.index.listed_events -= slowest.unwrap_or(end) - first;
        for block in first / BLOCK..slowest.map_or(end.div_ceil(BLOCK), |place| place / BLOCK) {
            self.listed_events.remove(&(list.clone(), block));
        }
        match slowest {
            Some(first) => self.event_lists.insert(list.clone(), EventList { first, end }),
            None => self.event_lists.remove(list),
        };
    }
}
