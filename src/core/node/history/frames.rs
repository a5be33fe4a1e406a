//! Turns this node's record of a frame into a row of the history.
//!
//! An accepted frame already has a row, which every holder makes from its event. The row with the
//! trace replaces that one in the sums, so it starts from it. Other frames have no event, and only
//! a limited number of them is stored: a flood would otherwise evict the accepted ones.

use std::collections::BTreeMap;

use clock::{Duration, Instant};
use history::{Entry, FrameResult, Logged, Owner, Registry as _};
use lorawan::DevEui;
use store::{Command, NodeId, State};

use crate::metrics::drops::DropReason;
use crate::records::Record;

/// How long the row of an event waits for its trace, which comes after the last receive window.
const TRACE_WITHIN: Duration = Duration::from_secs(30);
/// Maximum number of rows that wait for their trace. Further frames are stored without one.
const AWAITING_MAX: usize = 16_384;
/// Maximum number of frames without an event that a node stores in a second. Those of registered
/// devices have a limit of their own, so that other networks' traffic does not use it up.
pub(super) const UNLOGGED_PER_SECOND_MAX: u32 = 50;

/// Tells a device's accepted frames apart: the frame counter, or the DevAddr that a join has given.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Name {
    Uplink(u32),
    Join(u32),
}

/// The frames that were stored in the current second.
#[derive(Debug, Default)]
struct Limit {
    second: u64,
    stored: u32,
}

impl Limit {
    fn admits(&mut self, now: Instant) -> bool {
        let second = now.as_micros() / 1_000_000;
        if second != self.second {
            *self = Self { second, stored: 0 };
        }
        self.stored = self.stored.saturating_add(1);
        self.stored <= UNLOGGED_PER_SECOND_MAX
    }
}

#[derive(Debug, Default)]
pub(super) struct Frames {
    awaiting: BTreeMap<(DevEui, Name), (Instant, history::Record)>,
    of_devices: Limit,
    of_gateways: Limit,
    /// Number of rows without an event since the start.
    unlogged: u32,
}

impl Frames {
    /// Keeps the rows of those frames of a log entry whose trace this node may have.
    pub(super) fn await_traces(
        &mut self,
        now: Instant,
        node: NodeId,
        entry: &store::Entry,
        logged: &[Logged],
    ) {
        // Any node that has buffered a late uplink can propose it. After a split there are many,
        // and they must leave room for the live ones.
        let takes_late = self.awaiting.len() < AWAITING_MAX / 2;
        let own = entry.proposals.iter().filter_map(|proposal| {
            if let Command::AcceptUplink(uplink) = &proposal.command {
                let is_awaited = if uplink.late { takes_late } else { uplink.owner == node };
                return is_awaited.then_some(uplink.dev_eui);
            }
            let Command::AcceptJoin(join) = &proposal.command else { return None };
            (join.owner == node).then_some(join.dev_eui)
        });
        let mut own: Vec<DevEui> = own.collect();
        own.sort_unstable();
        for Logged { record, .. } in logged {
            if let (Owner::Device(dev_eui, _), Entry::Frame(frame)) = (record.owner, &record.entry)
                && own.binary_search(&dev_eui).is_ok()
                && self.awaiting.len() < AWAITING_MAX
            {
                let join = Name::Join(frame.dev_addr.unwrap_or_default().to_u32());
                let name = frame.f_cnt.map_or(join, Name::Uplink);
                self.awaiting.insert((dev_eui, name), (now, record.clone()));
            }
        }
    }

    pub(super) fn awaited(&self) -> usize {
        self.awaiting.len()
    }

    pub(super) fn forget_old(&mut self, now: Instant) {
        self.awaiting.retain(|_, (at, _)| now.since(*at) < TRACE_WITHIN);
    }

    /// Returns the row of a record. There is none for an accepted frame whose event is not at hand,
    /// and for a frame whose device or gateway has just been deleted.
    ///
    /// * Errors: the frame is above the limit, or there was no room for its event.
    pub(super) fn convert(
        &mut self,
        now: Instant,
        node: NodeId,
        boot: u64,
        state: &State,
        record: &Record,
    ) -> Result<Option<history::Record>, DropReason> {
        if record.result == FrameResult::Accepted {
            let row = self.accepted(node, record);
            let had_no_room = row.is_none() && self.awaiting.len() >= AWAITING_MAX / 2;
            return if had_no_room { Err(DropReason::HistoryOverload) } else { Ok(row) };
        }
        let Some(owner) = owner_of(state, record) else { return Ok(None) };
        let is_device = matches!(owner, Owner::Device(..));
        let limit = if is_device { &mut self.of_devices } else { &mut self.of_gateways };
        if !limit.admits(now) {
            return Err(DropReason::HistoryFrameLimit);
        }
        self.unlogged = self.unlogged.wrapping_add(1);
        // Fibonacci hashing keeps the ids of different nodes and starts far apart.
        let [a, b, c, d, ..] =
            (node.0 << 24 ^ boot).wrapping_mul(0x9e37_79b9_7f4a_7c15).to_be_bytes();
        let id = u32::from_be_bytes([a, b, c, d]).wrapping_add(self.unlogged);
        let frame = record.frame(node);
        let (time, entry) = (record.trace.received_at, Entry::Frame(Box::new(frame)));
        Ok(Some(history::Record { owner, time, id, entry }))
    }

    fn accepted(&mut self, node: NodeId, record: &Record) -> Option<history::Record> {
        let name = match &record.trace.content {
            Some(content) => Name::Uplink(content.f_cnt),
            None => Name::Join(record.dev_addr?.to_u32()),
        };
        let (_, mut row) = self.awaiting.remove(&(record.trace.dev_eui?, name))?;
        let Entry::Frame(frame) = &mut row.entry else { return None };
        record.add_trace(frame, node);
        Some(row)
    }
}

/// Returns the owner through which the same tenant sees the row as sees the record.
fn owner_of(state: &State, record: &Record) -> Option<Owner> {
    let owner = match record.device {
        Some(dev_eui) => state.device_owner(dev_eui)?,
        None if record.trace.content.is_some() => return None,
        None => {
            let gateway = record.gateway()?;
            state.gateway_owner(gateway).unwrap_or(Owner::UnknownGateway(gateway))
        }
    };
    let tenant = state.place(owner).map(|place| place.tenant);
    (tenant == record.tenant.map(|id| id.0)).then_some(owner)
}
