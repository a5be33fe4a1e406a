//! Keeps the last lines of the live view, and gives them to those who watch.

use std::collections::VecDeque;

use clock::Now;
use futures_channel::oneshot::Receiver;
use lorawan::{DevEui, GatewayEui};
use reports::question::{Position, Selection, Slice, TenantScope};
use reports::{WatchItem, WatchLine, WatchPage};
use store::{Id, State};

use super::rate_limit::RateLimit;
use super::waiters::{Waiters, ready};

/// Number of lines that are kept.
const RING_LINES: usize = 1_000;
/// Maximum number of lines on one page.
const PAGE_LINES: usize = 500;

/// Selects lines of the live view. `None` matches everything.
#[derive(Clone, Debug)]
pub struct LineSelection {
    /// The tenants whose lines the caller may see.
    pub scope: TenantScope,
    /// The device.
    pub device: Option<DevEui>,
    /// The gateway.
    pub gateway: Option<GatewayEui>,
}

/// A line, and whose it was when it was written. Whoever registers its EUI later does not see it.
#[derive(Debug)]
struct OwnedLine {
    item: WatchItem,
    tenant: Option<Id>,
    application: Option<Id>,
}

impl OwnedLine {
    /// A line about a device belongs to the device's tenant, whoever owns the gateway.
    fn new(state: &State, item: WatchItem) -> Self {
        let WatchLine { dev_eui, gateway_id, .. } = item.line;
        let application = dev_eui.and_then(|id| state.device(id)).map(|one| one.application_id);
        let tenant = match dev_eui {
            Some(_) => application.and_then(|id| state.tenant_of(id)),
            None => gateway_id.and_then(|id| Some(state.gateway(id)?.tenant_id)),
        };
        Self { item, tenant, application }
    }
}

impl LineSelection {
    fn matches(&self, owned: &OwnedLine) -> bool {
        let line = &owned.item.line;
        self.device.is_none_or(|dev_eui| line.dev_eui == Some(dev_eui))
            && self.gateway.is_none_or(|id| line.gateway_id == Some(id))
            && self.scope.covers_in(owned.tenant, owned.application)
    }
}

#[derive(Debug, Default)]
pub(crate) struct LineFeed {
    rate_limit: RateLimit,
    ring: VecDeque<OwnedLine>,
    /// The sequence number of the newest line.
    newest: u64,
    watchers: Waiters<LineSelection, WatchPage>,
}

impl LineFeed {
    /// Returns whether a line of this kind is one too many now, and counts it if so.
    pub(crate) fn leaves_out(&mut self, now: Now, kind: &str) -> bool {
        self.rate_limit.leaves_out(now.instant, kind)
    }

    /// Adds a line, unless there are too many of its kind.
    pub(crate) fn offer(&mut self, now: Now, state: &State, line: WatchLine) {
        for line in self.rate_limit.add(now, line) {
            self.add(state, line);
        }
    }

    pub(crate) fn add(&mut self, state: &State, line: WatchLine) {
        self.newest += 1;
        let owned = OwnedLine::new(state, WatchItem { sequence: self.newest, line });
        let item = &owned.item;
        self.watchers.answer(|selection| {
            let page = || WatchPage { lines: vec![item.clone()], next: item.sequence, missed: 0 };
            selection.matches(&owned).then(page)
        });
        if self.ring.len() >= RING_LINES {
            self.ring.pop_front();
        }
        self.ring.push_back(owned);
    }

    pub(crate) fn watch(
        &mut self,
        selection: LineSelection,
        after: Option<u64>,
        wait: bool,
    ) -> Receiver<WatchPage> {
        let newest = self.newest;
        let after = after.unwrap_or(newest).min(newest);
        let newer = self.ring.iter().filter(|owned| owned.item.sequence > after);
        let wanted = newer.filter(|owned| selection.matches(owned)).map(|owned| &owned.item);
        let lines: Vec<_> = wanted.take(PAGE_LINES).cloned().collect();
        if lines.is_empty() && wait {
            return self.watchers.add(selection, |_| WatchPage { lines, next: newest, missed: 0 });
        }
        let forgotten = self.ring.front().map_or(newest, |owned| owned.item.sequence - 1);
        let next = lines.get(PAGE_LINES - 1).map_or(newest, |item| item.sequence);
        ready(WatchPage { lines, next, missed: forgotten.saturating_sub(after) })
    }

    /// Returns this node's lines for a caller who watches the whole cluster.
    pub(crate) fn select(
        &self,
        node: u64,
        boot: u64,
        scope: &TenantScope,
        selection: &Selection,
    ) -> Slice<WatchItem> {
        let Selection { device, gateway, .. } = *selection;
        let wanted = LineSelection { scope: scope.clone(), device, gateway };
        let newest = (node, Position { boot, sequence: self.newest });
        let slice = selection.slice(newest, &self.ring, |owned| wanted.matches(owned));
        slice.map(|(_, owned)| owned.item.clone())
    }
}
