//! Calls whose answer is spread over the memories of all nodes, like the records of frames.
//!
//! The API checks the caller's rights and turns the call into a [`Question`]. The node puts the
//! question to itself and to its peers, and each gives its [`Part`]. The API merges them into the
//! response. A node thus sends records only when somebody asks, and keeps nothing for a reader:
//! the reader's [`Cursor`] says how far it has read on each node.
//!
//! Questions and parts travel between nodes as JSON. A node that cannot read a question does not
//! answer, and the response names it as unreachable.

use std::collections::{BTreeSet, VecDeque};

use lorawan::{DevAddr, DevEui, GatewayEui};
use serde::{Deserialize, Serialize};
use store::Id;

pub use crate::cursor::{Cursor, CursorError, Position};
use crate::{
    ClusterWatchItem, Frame, FrameKind, FrameResult, GatewayStats, TrafficMinute, UnknownDevices,
    UnknownGateway,
};

/// Maximum number of records or lines that one node gives for one call. It bounds the time for
/// which a call keeps a node's loop from its frames.
pub const ITEMS_MAX: usize = 200;
/// Number of minutes for which frames are counted.
pub const MINUTES_MAX: usize = 60;
/// Maximum number of digests that a node keeps for one minute. Further refused frames count once
/// for each node that receives them.
pub const DIGESTS_MAX: usize = 128;
/// Maximum number of devices in each list of [`UnknownDevices`].
pub const HEARD_MAX: usize = 100;
/// Maximum number of status reports of one gateway.
pub const REPORTS_MAX: usize = 120;

/// The tenants whose events and frames an API caller is allowed to see.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TenantScope {
    /// All tenants, and also the devices and gateways that belong to no tenant.
    All,
    /// The tenants with these IDs.
    Tenants(BTreeSet<[u8; 16]>),
    /// Some tenants, and only some applications of others.
    Limited {
        /// The tenants of which the caller sees everything.
        whole: BTreeSet<[u8; 16]>,
        /// The others, of which it also sees the gateways and the sums.
        partly: BTreeSet<[u8; 16]>,
        /// The applications that it sees in those.
        applications: BTreeSet<[u8; 16]>,
    },
}

impl TenantScope {
    /// Returns whether the caller may see what belongs to `tenant`, and to none of its
    /// applications.
    pub fn covers(&self, tenant: Option<Id>) -> bool {
        match self {
            Self::All => true,
            Self::Tenants(ids) => tenant.is_some_and(|tenant| ids.contains(&tenant.0)),
            Self::Limited { whole, partly, .. } => {
                tenant.is_some_and(|id| whole.contains(&id.0) || partly.contains(&id.0))
            }
        }
    }

    /// Returns whether the caller may see what belongs to `tenant`, and maybe to an application.
    pub fn covers_in(&self, tenant: Option<Id>, application: Option<Id>) -> bool {
        let (Self::Limited { whole, applications, .. }, Some(application)) = (self, application)
        else {
            return self.covers(tenant);
        };
        tenant.is_some_and(|id| whole.contains(&id.0)) || applications.contains(&application.0)
    }
}

/// What an authorised caller wants to know from all nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Question {
    /// What the caller may see.
    pub scope: TenantScope,
    /// What it asks for.
    pub subject: Subject,
}

/// What a [`Question`] asks for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Subject {
    /// Records of frames.
    Frames(Selection),
    /// The records of one frame, at these positions. No other node is asked.
    Frame(Cursor),
    /// Lines of the live view. Of the filters, only device and gateway apply.
    Lines(Selection),
    /// Frames per minute.
    Traffic,
    /// The devices that were heard and refused.
    UnknownDevices,
    /// The gateways that are not registered.
    UnknownGateways,
    /// The status reports of this gateway.
    GatewayStats(GatewayEui),
}

/// Selects records of frames, or lines of the live view. `None` matches everything.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Selection {
    /// How far the caller has read.
    pub cursor: Cursor,
    /// Number of the newest items to give, on a node that the cursor does not name.
    pub limit: usize,
    /// The device.
    pub device: Option<DevEui>,
    /// One of the gateways that heard the frame.
    pub gateway: Option<GatewayEui>,
    /// ID of the device's application.
    pub application: Option<[u8; 16]>,
    /// The DevAddr.
    pub dev_addr: Option<DevAddr>,
    /// The kind of frame.
    pub kind: Option<FrameKind>,
    /// What became of the frame.
    pub outcome: Option<FrameResult>,
    /// Whether only frames match that need attention.
    pub problems: bool,
}

/// One node's answer to a [`Question`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Part {
    /// Answers [`Subject::Frames`] and [`Subject::Frame`].
    Frames(Slice<Frame>),
    /// Answers [`Subject::Lines`].
    Lines(Slice<ClusterWatchItem>),
    /// Answers [`Subject::Traffic`], with the minutes that had frames.
    Traffic(Vec<NodeMinute>),
    /// Answers [`Subject::UnknownDevices`].
    UnknownDevices(UnknownDevices),
    /// Answers [`Subject::UnknownGateways`].
    UnknownGateways(Vec<UnknownGateway>),
    /// Answers [`Subject::GatewayStats`].
    GatewayStats(GatewayStats),
}

/// What one node has counted in one minute.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeMinute {
    /// The counts.
    pub counts: TrafficMinute,
    /// Digests of the bytes of frames that count as `refused`. Other nodes may have counted them.
    pub refused: Vec<u32>,
    /// The same for frames that count as `unknown`.
    pub unknown: Vec<u32>,
}

/// Items from one node's buffer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Slice<T> {
    /// The matching items, oldest first.
    pub items: Vec<T>,
    /// How far the node has looked.
    pub end: Position,
    /// Number of items behind the caller's position that the buffer no longer had.
    pub missed: u64,
}

impl Selection {
    /// Selects from a node's buffer, whose items have consecutive sequence numbers.
    ///
    /// * `newest`: the position of the last item in `buffer`.
    /// * `wants`: the filter.
    pub fn slice<'a, T>(
        &self,
        (node, newest): (u64, Position),
        buffer: &'a VecDeque<T>,
        wants: impl Fn(&T) -> bool,
    ) -> Slice<(u64, &'a T)> {
        let dropped = newest.sequence.saturating_sub(buffer.len() as u64);
        let numbered = |(index, item): (usize, &'a T)| (dropped + 1 + index as u64, item);
        let all = buffer.iter().enumerate();
        let Some(after) = self.cursor.after(node, newest) else {
            let wanted = all.rev().map(numbered).filter(|(_, item)| wants(item));
            let mut items: Vec<_> = wanted.take(self.limit.min(ITEMS_MAX)).collect();
            items.reverse();
            return Slice { items, end: newest, missed: 0 };
        };
        let read = usize::try_from(after.saturating_sub(dropped)).unwrap_or(usize::MAX);
        let wanted = all.skip(read).map(numbered).filter(|(_, item)| wants(item));
        let items: Vec<_> = wanted.take(ITEMS_MAX).collect();
        let last = items.get(ITEMS_MAX - 1).map_or(newest.sequence, |(sequence, _)| *sequence);
        let end = Position { sequence: last, ..newest };
        Slice { items, end, missed: dropped.saturating_sub(after) }
    }
}

impl<T> Slice<T> {
    /// Converts the items.
    pub fn map<U>(self, convert: impl FnMut(T) -> U) -> Slice<U> {
        let Self { items, end, missed } = self;
        Slice { items: items.into_iter().map(convert).collect(), end, missed }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads the even numbers from the buffer 501..=1,000 of node 1 in its boot 3.
    fn read(cursor: &str, limit: usize) -> (Vec<u64>, u64, u64) {
        let buffer: VecDeque<u64> = (501..=1_000).collect();
        let selection =
            Selection { cursor: cursor.parse().unwrap(), limit, ..Selection::default() };
        let newest = Position { boot: 3, sequence: 1_000 };
        let slice = selection.slice((1, newest), &buffer, |number| number.is_multiple_of(2));
        assert!(slice.items.iter().all(|(sequence, number)| sequence == *number));
        let numbers = slice.items.iter().map(|(sequence, _)| *sequence).collect();
        (numbers, slice.end.sequence, slice.missed)
    }

    #[test]
    fn a_new_reader_gets_the_newest_and_goes_on_behind_them() {
        assert_eq!(read("", 2), (vec![998, 1_000], 1_000, 0));
        assert_eq!(read("2-3-7", 0), (vec![], 1_000, 0));
        assert_eq!(read("1-3-995", 1), (vec![996, 998, 1_000], 1_000, 0));
        assert_eq!(read("1-3-5000", 1), (vec![], 1_000, 0));
    }

    #[test]
    fn a_slow_reader_is_told_what_it_has_missed_and_gets_the_rest_in_pages() {
        let (numbers, end, missed) = read("1-3-400", 1);
        assert_eq!((numbers[0], numbers.len(), end, missed), (502, ITEMS_MAX, 900, 100));
        assert_eq!(read("1-3-900", 1).0.len(), 50);
        assert_eq!(read("1-2-990", 1).2, 500, "the node has restarted since");
    }
}
