//! Serves API requests that read the event log or the live view (the activity feed that `tern
//! watch` displays). The `EventReader` struct holds the state of one request to read the event log.
//! The `Watcher` struct holds the state of one `tern watch` request. A client can long-poll, which
//! means that its request stays pending until the next event. The node responds to a long poll as
//! soon as one matching event occurs. To receive further events, the client must send a new
//! request. Because clients pull events in this way, a slow client delays neither the node nor
//! other clients.

use std::collections::{BTreeMap, VecDeque};

use lorawan::{DevEui, GatewayEui};
use store::{EventRecord, Id, MissingEvents, State};

use super::error::{ApiError, Unavailable};
use super::gather::{Position, Selection, Slice, TenantScope};
use super::machine::ApiView;
use super::newest_events::Backwards;
use super::ops::Outcome;
use super::scan::{Scan, ScanState};
use super::wire::{EventItem, EventPage, WatchItem, WatchLine, WatchPage};
use crate::effect::{CallId, Effect, Token};

/// Maximum number of entries that the node buffers for `tern watch`.
const RING_LINES: usize = 1_000;
/// Maximum number of entries in one response to `tern watch`.
const LINES_MAX: usize = 500;
/// Maximum number of long-polling requests that can be pending at the same time. When a new long
/// poll would exceed this limit, the node completes the oldest pending request with an empty
/// response.
const WAITING_MAX: usize = 1_024;

/// An API request that reads the event log.
#[derive(Debug)]
pub(super) struct EventReader {
    pub(super) call: CallId,
    pub(super) from: u64,
    pub(super) limit: usize,
    application: Option<Id>,
    device: Option<DevEui>,
    tenant_scope: TenantScope,
    /// The kind of event to filter by.
    pub(super) kind: Option<&'static str>,
    /// Set for a caller who wants the newest events first.
    pub(super) backwards: Option<Backwards>,
}

impl EventReader {
    /// Creates a request to read the event log, starting at the sequence number `from`. The
    /// request's `CallId` is initially a placeholder, and must be set before the request is served.
    pub(super) fn new(
        from: u64,
        limit: u32,
        application: Option<Id>,
        device: Option<DevEui>,
        tenant_scope: TenantScope,
    ) -> Self {
        let limit = usize::try_from(limit).unwrap_or(usize::MAX);
        let (kind, backwards) = (None, None);
        Self { call: CallId(0), from, limit, application, device, tenant_scope, kind, backwards }
    }

    pub(super) fn wants(&self, record: &EventRecord) -> bool {
        self.application.is_none_or(|id| id == record.device.application_id)
            && self.device.is_none_or(|dev_eui| dev_eui == record.device.dev_eui)
            && self.kind.is_none_or(|kind| kind == integration::event_json::kind(&record.event))
            && self.tenant_scope.covers(Some(record.device.tenant_id))
    }

    fn respond(self, events: Vec<EventItem>) -> Effect {
        let page = EventPage { events, next: self.from.saturating_sub(1) };
        Effect::Reply { call: self.call, result: Ok(Outcome::Events(page)) }
    }
}

/// An API request that reads the live view (the activity feed shown by `tern watch`).
#[derive(Debug)]
pub(super) struct Watcher {
    pub(super) after: Option<u64>,
    pub(super) device: Option<DevEui>,
    pub(super) gateway: Option<GatewayEui>,
    pub(super) tenant_scope: TenantScope,
}

impl Watcher {
    fn wants(&self, state: &State, line: &WatchLine) -> bool {
        if self.device.is_some_and(|dev_eui| line.dev_eui != Some(dev_eui))
            || self.gateway.is_some_and(|id| line.gateway_id != Some(id))
        {
            return false;
        }
        let device = line.dev_eui.and_then(|dev_eui| state.device(dev_eui));
        let by_device = device.and_then(|device| state.tenant_of(device.application_id));
        let gateway = line.gateway_id.and_then(|id| state.gateway(id));
        // A device's activity is visible to the tenant that owns the device, and not to a tenant
        // that only owns the receiving gateway.
        let tenant = match line.dev_eui {
            Some(_) => by_device,
            None => gateway.map(|gateway| gateway.tenant_id),
        };
        self.tenant_scope.covers(tenant)
    }
}

/// Tracks the API clients that are waiting for events or for `tern watch` output. This struct also
/// buffers recent activity for `tern watch` to display.
#[derive(Debug, Default)]
pub(super) struct Feeds {
    /// API requests that are waiting for the I/O layer to read part of the event log from disk. The
    /// `bool` is true for a long poll, which waits for a new event if the read finds nothing to
    /// return.
    readings: BTreeMap<Token, (CallId, bool)>,
    waiting: VecDeque<EventReader>,
    /// The event records that are not yet on this node's disk. If an API request needs event
    /// records that this node has not fetched yet, the request waits in the queue below.
    missing: MissingEvents,
    stalled: VecDeque<EventReader>,
    ring: VecDeque<WatchItem>,
    lines: u64,
    watchers: VecDeque<(CallId, Watcher)>,
}

impl Feeds {
    /// Starts reading the event log for an API request. If there are no new records, the request
    /// either stays pending or is completed with an empty page.
    pub(super) fn read(
        &mut self,
        view: &ApiView<'_>,
        token: Token,
        mut reader: EventReader,
        wait: bool,
        effects: &mut VecDeque<Effect>,
    ) {
        reader.from = reader.from.max(view.state.first_event());
        // A backward search would step over a gap without noticing it.
        let may_skip = reader.backwards.is_some() && self.missing != MissingEvents::default();
        if let Some(page) = reader.take_newest() {
            effects.push_back(Effect::Reply { call: reader.call, result: Ok(page.into()) });
        } else if may_skip || self.missing.gap_end(reader.from).is_some() {
            if wait {
                Self::wait(&mut self.stalled, reader, effects);
            } else {
                let result = Err(ApiError::Unavailable(Unavailable::CatchingUp));
                effects.push_back(Effect::Reply { call: reader.call, result });
            }
        } else if reader.from < view.state.next_event() {
            self.readings.insert(token, (reader.call, wait));
            let scan = Box::new(Scan::new(reader, self.missing.clone()));
            effects.push_back(Effect::ScanEvents { token, scan });
        } else if wait {
            Self::wait(&mut self.waiting, reader, effects);
        } else {
            effects.push_back(reader.respond(Vec::new()));
        }
    }

    fn wait(
        queue: &mut VecDeque<EventReader>,
        reader: EventReader,
        effects: &mut VecDeque<Effect>,
    ) {
        if queue.len() >= WAITING_MAX
            && let Some(oldest) = queue.pop_front()
        {
            effects.push_back(oldest.respond(Vec::new()));
        }
        queue.push_back(reader);
    }

    /// Updates the list of event records that this node lacks.
    ///
    /// * Returns all requests that were waiting for this node to fetch missing records. The caller
    ///   must retry these requests. If the node still lacks the event records that a retried
    ///   request needs, the request waits again.
    pub(super) fn set_missing_events(&mut self, missing: MissingEvents) -> VecDeque<EventReader> {
        self.missing = missing;
        core::mem::take(&mut self.stalled)
    }

    /// Removes and returns all requests that are waiting for a new event. Retry the waiting
    /// requests after installing a Raft snapshot, because the snapshot might have added new events
    /// to the event log.
    pub(super) fn take_waiting(&mut self) -> VecDeque<EventReader> {
        core::mem::take(&mut self.waiting)
    }

    /// Removes a request from the table of pending event log reads, after its disk read has
    /// completed. Returns `Some(true)` for a long poll and `Some(false)` for an ordinary request.
    /// Returns `None` if the client has disconnected.
    pub(super) fn take_reading(&mut self, token: Token) -> Option<bool> {
        self.readings.remove(&token).map(|(_, wait)| wait)
    }

    /// Responds to an event log request, using the records that the I/O layer has read from disk.
    ///
    /// * If more records must be read from disk, the method hands the request back as
    ///   `Some(reader)` instead of responding. For example, another read is needed if no record has
    ///   matched the request's filters yet.
    pub(super) fn scanned(
        &mut self,
        view: &ApiView<'_>,
        scan: Scan,
        effects: &mut VecDeque<Effect>,
    ) -> Option<EventReader> {
        let Scan { mut reader, events, progress, began, missing, .. } = scan;
        if reader.backwards.is_some() {
            return Some(reader);
        }
        // This node tracks which event records it lacks, and that list changed during the disk
        // read. The read might have skipped events, so start it again from the beginning.
        if missing != self.missing {
            reader.from = began;
            return Some(reader);
        }
        if events.is_empty() && progress != ScanState::End {
            return Some(reader);
        }
        // The disk read found no events. Either the requested events have already been deleted, or
        // they do not exist yet.
        if events.is_empty() {
            reader.from = reader.from.max(view.state.first_event());
        }
        effects.push_back(reader.respond(events));
        None
    }

    /// Sends a new event to every long-polling client whose filters match it.
    pub(super) fn handle_event(&mut self, record: &EventRecord, effects: &mut VecDeque<Effect>) {
        let mut shown = None;
        for mut reader in core::mem::take(&mut self.waiting) {
            if record.sequence >= reader.from && reader.wants(record) {
                reader.from = record.sequence.saturating_add(1);
                let item = shown.get_or_insert_with(|| item(record));
                effects.push_back(reader.respond(vec![item.clone()]));
            } else {
                self.waiting.push_back(reader);
            }
        }
    }

    /// Serves a request from `tern watch`. The response contains the buffered entries that match
    /// the request's filters. If no entry matches, the request can stay pending until a matching
    /// entry arrives.
    pub(super) fn watch(
        &mut self,
        view: &ApiView<'_>,
        call: CallId,
        watcher: Watcher,
        wait: bool,
        effects: &mut VecDeque<Effect>,
    ) {
        let after = watcher.after.unwrap_or(self.lines).min(self.lines);
        let newer = self.ring.iter().filter(|item| item.sequence > after);
        let wanted = newer.filter(|item| watcher.wants(view.state, &item.line));
        let lines: Vec<_> = wanted.take(LINES_MAX).cloned().collect();
        if lines.is_empty() && wait {
            if self.watchers.len() >= WAITING_MAX
                && let Some((call, _)) = self.watchers.pop_front()
            {
                effects.push_back(page(call, Vec::new(), self.lines, 0));
            }
            return self.watchers.push_back((call, Watcher { after: Some(after), ..watcher }));
        }
        let oldest = self.ring.front().map_or(self.lines, |item| item.sequence - 1);
        let missed = oldest.saturating_sub(after);
        let full = lines.len() >= LINES_MAX;
        let next = lines.last().filter(|_| full).map_or(self.lines, |item| item.sequence);
        effects.push_back(page(call, lines, next, missed));
    }

    /// Returns this node's lines for a caller who watches the whole cluster.
    pub(super) fn select_lines(
        &self,
        state: &State,
        (node, boot): (u64, u64),
        scope: &TenantScope,
        selection: &Selection,
    ) -> Slice<WatchItem> {
        let Selection { device, gateway, .. } = *selection;
        let watcher = Watcher { after: None, device, gateway, tenant_scope: scope.clone() };
        let newest = (node, Position { boot, sequence: self.lines });
        let slice = selection.slice(newest, &self.ring, |item| watcher.wants(state, &item.line));
        slice.map(|(_, item)| item.clone())
    }

    /// Adds an entry to the activity feed behind `tern watch`. Each long-polling client receives
    /// the new entry immediately if the entry matches that client's filters.
    pub(super) fn line(
        &mut self,
        view: &ApiView<'_>,
        line: WatchLine,
        effects: &mut VecDeque<Effect>,
    ) {
        self.lines += 1;
        let item = WatchItem { sequence: self.lines, line };
        for (call, watcher) in core::mem::take(&mut self.watchers) {
            if watcher.wants(view.state, &item.line) {
                effects.push_back(page(call, vec![item.clone()], self.lines, 0));
            } else {
                self.watchers.push_back((call, watcher));
            }
        }
        if self.ring.len() >= RING_LINES {
            self.ring.pop_front();
        }
        self.ring.push_back(item);
    }

    /// Discards a pending request whose client has disconnected.
    pub(super) fn forget(&mut self, call: CallId) {
        self.waiting.retain(|reader| reader.call != call);
        self.stalled.retain(|reader| reader.call != call);
        self.watchers.retain(|(other, _)| *other != call);
        self.readings.retain(|_, (reading, _)| *reading != call);
    }
}

fn page(call: CallId, lines: Vec<WatchItem>, next: u64, missed: u64) -> Effect {
    let page = WatchPage { lines, next, missed };
    Effect::Reply { call, result: Ok(Outcome::Watch(page)) }
}

/// Converts an event record to its API representation.
pub(super) fn item(record: &EventRecord) -> EventItem {
    EventItem {
        sequence: record.sequence,
        event: integration::event_json::kind(&record.event).to_owned(),
        topic: integration::event_json::topic(record),
        body: integration::event_json::body(record),
    }
}
