//! Lets callers wait for a new event, or for events that this node is still fetching.

use futures_channel::oneshot::Receiver;
use integration::event_json;
use lorawan::DevEui;
use reports::question::TenantScope;
use store::{EventRecord, Id, MissingEvents, State};

use super::waiters::{Waiters, ready};

/// Selects events. `None` matches everything.
#[derive(Clone, Debug)]
pub struct EventSelection {
    /// The tenants whose events the caller may see.
    pub scope: TenantScope,
    /// The device's application.
    pub application: Option<Id>,
    /// The device.
    pub device: Option<DevEui>,
    /// The kind of event, like `up`.
    pub kind: Option<&'static str>,
}

impl EventSelection {
    /// Returns whether an event is selected.
    pub fn matches(&self, record: &EventRecord) -> bool {
        self.application.is_none_or(|id| id == record.device.application_id)
            && self.device.is_none_or(|dev_eui| dev_eui == record.device.dev_eui)
            && self.kind.is_none_or(|kind| kind == event_json::kind(&record.event))
            && self
                .scope
                .covers_in(Some(record.device.tenant_id), Some(record.device.application_id))
    }
}

/// The sequence numbers of the event log.
#[derive(Clone, Debug)]
pub struct EventLogRange {
    /// That of the oldest event that is kept.
    pub first: u64,
    /// That of the next event.
    pub next: u64,
    /// Those that this node has not fetched yet.
    pub missing: MissingEvents,
}

/// How the wait for an event has ended.
#[derive(Clone, Debug)]
pub enum AwaitedEvent {
    /// This event is the first that matches.
    New(Box<EventRecord>),
    /// The disk may have events for the caller now.
    Stored,
    /// Too many callers wait.
    Nothing,
}

#[derive(Debug, Default)]
pub(crate) struct EventFeed {
    missing: MissingEvents,
    at_the_end: Waiters<(u64, EventSelection), AwaitedEvent>,
    at_a_gap: Waiters<(), AwaitedEvent>,
}

impl EventFeed {
    pub(crate) fn range(&self, state: &State) -> EventLogRange {
        let missing = self.missing.clone();
        EventLogRange { first: state.first_event(), next: state.next_event(), missing }
    }

    pub(crate) fn wait(
        &mut self,
        state: &State,
        from: u64,
        selection: EventSelection,
    ) -> Receiver<AwaitedEvent> {
        let from = from.max(state.first_event());
        if self.missing.gap_end(from).is_some() {
            self.at_a_gap.add((), |()| AwaitedEvent::Nothing)
        } else if from < state.next_event() {
            ready(AwaitedEvent::Stored)
        } else {
            self.at_the_end.add((from, selection), |_| AwaitedEvent::Nothing)
        }
    }

    pub(crate) fn add(&mut self, record: &EventRecord) {
        self.at_the_end.answer(|(from, selection)| {
            let is_wanted = record.sequence >= *from && selection.matches(record);
            is_wanted.then(|| AwaitedEvent::New(Box::new(record.clone())))
        });
    }

    pub(crate) fn set_missing(&mut self, missing: MissingEvents) {
        self.missing = missing;
        self.at_a_gap.answer(|()| Some(AwaitedEvent::Stored));
    }

    /// A snapshot can stand for events that were never applied here.
    pub(crate) fn restored(&mut self) {
        self.at_the_end.answer(|_| Some(AwaitedEvent::Stored));
    }
}
