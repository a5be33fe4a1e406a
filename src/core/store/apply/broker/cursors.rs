//! Lets persistent sessions fall behind the event log, and catch up with it.
//!
//! An event goes straight into the queue of a client that is connected and keeps up. For any other
//! session, the matching subscriptions become cursors into [lists](crate::broker::event_lists).
//! The client's connection and its acknowledgements then move events from there into the queue, in
//! the order of the log. A cursor ends when it reaches the end of its list.

use std::collections::BTreeSet;

use mqtt::TopicName;

use crate::apply::{Applied, Dropped};
use crate::broker::event_lists::{Cursor, CursorKey, EventList, ListKey};
use crate::broker::holdings::{Holder, largest};
use crate::broker::subscriptions::Interest;
use crate::events::session_waits::queued_events;
use crate::limits::{LISTED_PER_QUEUED, SESSION_EVENTS_MAX};
use crate::{Feature, Id, MessageRef, MqttLimit, State};

impl State {
    /// Returns whether a new event can go straight into the queue of a session.
    pub(super) fn takes_event(&self, client_id: &str) -> bool {
        !self.supports(Feature::SessionCursors)
            || self.has_room_for_event(client_id) && self.cursors_of(client_id).next().is_none()
    }

    /// Events leave half of a queue to the messages of clients.
    fn has_room_for_event(&self, client_id: &str) -> bool {
        let room = self.queue_max(client_id).div_ceil(2).min(SESSION_EVENTS_MAX);
        self.client_session(client_id).is_some_and(|it| it.node.is_some() && it.queue.len() < room)
    }

    /// Turns the subscriptions of a session that want a new event into cursors, and returns their
    /// filters. The caller must then list the event for these.
    pub(super) fn fall_behind(
        &mut self,
        client_id: &str,
        (topic, sequence): (&TopicName, u64),
    ) -> Vec<String> {
        let session = self.client_session(client_id);
        let Some(account) = session.and_then(|it| self.mqtt_account(&it.account)) else {
            return Vec::new();
        };
        let only_reader = account.reads_by_client_id().then(|| client_id.to_owned());
        let account = account.name.clone();
        let filters = self.index.subscriptions.current_filters(client_id, topic);
        for filter in filters.iter().cloned() {
            self.index.subscriptions.set_behind(client_id, &filter, true);
            let list = ListKey { filter, account: account.clone(), client_id: only_reader.clone() };
            let next = self.event_lists.entry(list.clone()).or_default().end;
            self.insert_cursor(client_id, sequence, Cursor { list, next, end: None });
        }
        filters
    }

    /// Adds a new event to those lists of a filter whose readers may read it.
    pub(super) fn list_event(&mut self, filter: &str, (topic, sequence): (&TopicName, u64)) {
        let is_read = |list: &&ListKey| {
            // The account's rules may have changed since the list began.
            let differ = self.mqtt_account(&list.account).is_some_and(|it| it.reads_by_client_id());
            let readers = self.list_readers(list).take(if differ { usize::MAX } else { 1 });
            let mut sessions = readers.filter_map(|(_, client_id)| self.client_session(client_id));
            sessions.any(|session| self.session_reads(session, topic.as_str()))
        };
        let first = ListKey { filter: filter.to_owned(), ..ListKey::default() };
        let lists = self.event_lists.range(first..).map(|(list, _)| list);
        let lists = lists.take_while(|list| list.filter == filter).filter(is_read);
        for list in lists.cloned().collect::<Vec<_>>() {
            self.push_listed(list, sequence);
        }
    }

    /// Moves at most `count` events from the lists into the queue of a connected client.
    pub(super) fn catch_up(&mut self, client_id: &str, count: usize, applied: &mut Applied) {
        if !self.supports(Feature::SessionCursors) {
            return;
        }
        for _ in 0..count {
            let next = self.cursors_of(client_id).next().map(|((_, sequence, _), _)| *sequence);
            let Some(sequence) = next.filter(|_| self.has_room_for_event(client_id)) else {
                return;
            };
            let keys = self.cursors_of(client_id).map(|(key, _)| key);
            let keys: Vec<_> = keys.take_while(|(_, at, _)| *at == sequence).cloned().collect();
            let subscribed = |(.., filter): &CursorKey| {
                self.client_session(client_id)?.subscriptions.get(filter)?.identifier
            };
            let identifiers = keys.iter().filter_map(subscribed).collect();
            let interest = Interest { qos: 1, retain_as_published: false, identifiers };
            keys.iter().for_each(|key| self.advance_cursor(key, 1));
            let place = self.place(MessageRef::Event(sequence), 1, false, interest);
            self.queue_for(client_id, place, applied);
        }
    }

    /// Ends the cursors of these filters at the newest event. The events that wait stay, unless
    /// the session has twice as many cursors as it may have subscriptions.
    pub(super) fn end_cursors(
        &mut self,
        client_id: &str,
        filters: &BTreeSet<&String>,
        applied: &mut Applied,
    ) {
        if filters.is_empty() {
            return;
        }
        let has_ended = |((.., filter), cursor): &(&CursorKey, &Cursor)| {
            cursor.end.is_none() && filters.contains(filter)
        };
        let ended = self.cursors_of(client_id).filter(has_ended);
        let ended: Vec<_> = ended.map(|(key, it)| (key.clone(), self.places_ahead(it))).collect();
        let cursors_max = 2 * self.mqtt_count_limit(MqttLimit::SessionSubscriptions);
        let has_too_many = self.cursors_of(client_id).nth(cursors_max).is_some();
        for (key, places) in ended {
            if has_too_many {
                self.skip_to(&key, places.end, applied);
            } else if let Some(cursor) = self.cursors.get_mut(&key) {
                cursor.end = Some(places.end);
                self.index.subscriptions.set_behind(client_id, &key.2, false);
            }
        }
    }

    /// Deletes the cursors of a session that ends.
    pub(super) fn drop_cursors(&mut self, client_id: &str) {
        for key in self.cursors_of(client_id).map(|(key, _)| key.clone()).collect::<Vec<_>>() {
            self.advance_cursor(&key, u64::MAX);
        }
    }

    /// Takes the events below `end` from all lists and queues that can have an application's.
    pub(crate) fn skip_deleted_events(&mut self, application: Id, end: u64, applied: &mut Applied) {
        let is_cut = |list: &&ListKey| self.scope_covers(self.scope_of_list(list), application);
        for list in self.event_lists.keys().filter(is_cut).cloned().collect::<Vec<_>>() {
            self.cut_list(&list, self.first_place_from(&list, end), applied);
        }
        let mut deleted = Vec::new();
        for session in self.client_sessions.values() {
            if self.scope_covers(self.scope_of_account(&session.account), application) {
                let old = queued_events(session).filter(|(_, sequence)| *sequence < end);
                deleted.extend(old.map(|event| (session.client_id.clone(), event)));
            }
        }
        for (client_id, (place, sequence)) in deleted {
            self.drop_entry(&client_id, (place, MessageRef::Event(sequence)), applied);
        }
    }

    /// Takes the oldest events from a list while all together have too many.
    pub(super) fn limit_lists(&mut self, applied: &mut Applied) {
        /// It gives up so small a part at once, because all lists are searched for it.
        const PART: u64 = 32;
        let listed_max = self.mqtt_limit(MqttLimit::QueuedMessages) * LISTED_PER_QUEUED;
        while self.index.listed_events > listed_max
            && let Some((list, it)) = self.longest_list()
        {
            self.cut_list(&list.clone(), it.first + (it.end - it.first).div_ceil(PART), applied);
        }
    }

    /// Returns the longest list of the tenant that has the most listed events.
    fn longest_list(&self) -> Option<(&ListKey, &EventList)> {
        let tenant_of = |list: &ListKey| self.tenant_of_holder(&Holder::account(&list.account));
        let lengths =
            self.event_lists.iter().map(|(list, it)| (tenant_of(list), it.end - it.first));
        let tenant = largest(lengths)?;
        let own = self.event_lists.iter().filter(|(list, _)| tenant_of(list) == tenant);
        own.max_by_key(|(_, it)| it.end - it.first)
    }

    /// Deletes the events of a list before a place, although cursors have not passed them.
    fn cut_list(&mut self, list: &ListKey, first: u64, applied: &mut Applied) {
        let key = |(place, client_id): (u64, &String)| {
            Some((client_id.clone(), self.listed_event(list, place)?, list.filter.clone()))
        };
        let slow = self.list_readers(list).take_while(|(place, _)| *place < first);
        for key in slow.filter_map(key).collect::<Vec<_>>() {
            self.skip_to(&key, first, applied);
        }
    }

    /// Moves a cursor on to a place, and counts the events in between as dropped.
    fn skip_to(&mut self, key: &CursorKey, place: u64, applied: &mut Applied) {
        let Some(ahead) = self.cursors.get(key).map(|it| self.places_ahead(it)) else { return };
        let (client_id, messages) = (key.0.clone(), place.min(ahead.end) - ahead.start);
        self.advance_cursor(key, messages);
        self.change_client(&client_id, |session| session.dropped += messages);
        applied.dropped.push(Dropped::QueueFull { client_id, messages });
    }

    fn advance_cursor(&mut self, key @ (client_id, _, filter): &CursorKey, places: u64) {
        let Some(cursor) = self.cursors.remove(key) else { return };
        let (list, next) = (cursor.list.clone(), cursor.next.saturating_add(places));
        self.index.list_readers.remove(&(list.clone(), cursor.next, client_id.clone()));
        if next < self.places_ahead(&cursor).end
            && let Some(sequence) = self.listed_event(&list, next)
        {
            self.insert_cursor(client_id, sequence, Cursor { next, ..cursor });
        } else if cursor.end.is_none() {
            self.index.subscriptions.set_behind(client_id, filter, false);
        }
        self.trim_list(&list);
    }

    fn insert_cursor(&mut self, client_id: &str, sequence: u64, cursor: Cursor) {
        self.index.list_readers.insert((cursor.list.clone(), cursor.next, client_id.to_owned()));
        self.cursors.insert((client_id.to_owned(), sequence, cursor.list.filter.clone()), cursor);
    }
}
