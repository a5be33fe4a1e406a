//! Keeps the last lines of the live view, and gives them to those who watch.

use std::collections::VecDeque;

use clock::Now;
use futures_channel::oneshot::Receiver;
use lorawan::{DevEui, GatewayEui};
use reports::question::{Position, Selection, Slice, TenantScope};
use reports::{WatchItem, WatchLine, WatchPage};
use store::State;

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

impl LineSelection {
    fn matches(&self, state: &State, line: &WatchLine) -> bool {
        if self.device.is_some_and(|dev_eui| line.dev_eui != Some(dev_eui))
            || self.gateway.is_some_and(|id| line.gateway_id != Some(id))
        {
            return false;
        }
        // A line about a device belongs to the device's tenant, whoever owns the gateway.
        let tenant = match line.dev_eui {
            Some(dev_eui) => {
                state.device(dev_eui).and_then(|device| state.tenant_of(device.application_id))
            }
            None => line.gateway_id.and_then(|id| Some(state.gateway(id)?.tenant_id)),
        };
        self.scope.covers(tenant)
    }
}

#[derive(Debug, Default)]
pub(crate) struct LineFeed {
    rate_limit: RateLimit,
    ring: VecDeque<WatchItem>,
    /// The sequence number of the newest line.
    newest: u64,
    watchers: Waiters<LineSelection, WatchPage>,
}

impl LineFeed {
    /// Adds a line, unless there are too many of its kind.
    pub(crate) fn offer(&mut self, now: Now, state: &State, line: WatchLine) {
        for line in self.rate_limit.add(now, line) {
            self.add(state, line);
        }
    }

    pub(crate) fn add(&mut self, state: &State, line: WatchLine) {
        self.newest += 1;
        let item = WatchItem { sequence: self.newest, line };
        self.watchers.answer(|selection| {
            let page = || WatchPage { lines: vec![item.clone()], next: item.sequence, missed: 0 };
            selection.matches(state, &item.line).then(page)
        });
        if self.ring.len() >= RING_LINES {
            self.ring.pop_front();
        }
        self.ring.push_back(item);
    }

    pub(crate) fn watch(
        &mut self,
        state: &State,
        selection: LineSelection,
        after: Option<u64>,
        wait: bool,
    ) -> Receiver<WatchPage> {
        let newest = self.newest;
        let after = after.unwrap_or(newest).min(newest);
        let newer = self.ring.iter().filter(|item| item.sequence > after);
        let wanted = newer.filter(|item| selection.matches(state, &item.line));
        let lines: Vec<_> = wanted.take(PAGE_LINES).cloned().collect();
        if lines.is_empty() && wait {
            return self.watchers.add(selection, |_| WatchPage { lines, next: newest, missed: 0 });
        }
        let forgotten = self.ring.front().map_or(newest, |item| item.sequence - 1);
        let next = lines.get(PAGE_LINES - 1).map_or(newest, |item| item.sequence);
        ready(WatchPage { lines, next, missed: forgotten.saturating_sub(after) })
    }

    /// Returns this node's lines for a caller who watches the whole cluster.
    pub(crate) fn select(
        &self,
        state: &State,
        node: u64,
        boot: u64,
        scope: &TenantScope,
        selection: &Selection,
    ) -> Slice<WatchItem> {
        let Selection { device, gateway, .. } = *selection;
        let wanted = LineSelection { scope: scope.clone(), device, gateway };
        let newest = (node, Position { boot, sequence: self.newest });
        let slice = selection.slice(newest, &self.ring, |item| wanted.matches(state, &item.line));
        slice.map(|(_, item)| item.clone())
    }
}
