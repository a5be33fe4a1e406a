//! Holds back the PUBACK of a gateway's frame until the frame is on a disk.
//!
//! That is its commit, or its write to the buffer or the inbox. A forwarder forgets a frame when it
//! has the PUBACK.

use std::collections::{BTreeMap, VecDeque};

use broker::{BrokerView, Receipt, StreamId};
use clock::{Duration, Now};
use lorawan::Uplink;

use super::inbox::{Content, Entry, PageId, Wait};
use crate::context::Context;
use crate::timers::Timer;

/// How often the node looks whether the frames are on a disk.
const POLL: Duration = Duration::from_millis(20);
/// A client stops sending while some number of its messages lack a PUBACK: 20 for a bridge of
/// Mosquitto. Once so many wait for their deduplication windows, its frames go to the inbox, too.
const WAITING_FOR_COMMIT_MAX: usize = 8;

/// Where the node has put a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Place {
    /// The MAC layer has taken it, or has refused it for good.
    Mac,
    Inbox(PageId),
    NoRoom,
}

#[derive(Debug)]
struct Held {
    receipt: Receipt,
    rx: Uplink,
    place: Place,
    /// The page with a copy of a frame that the MAC layer has.
    copy: Option<PageId>,
}

impl Held {
    /// Returns whether the frame is kept; `None` while it is only in memory.
    fn outcome(&self, cx: &Context) -> Option<bool> {
        let is_on_disk = match self.place {
            _ if self.copy.is_some_and(|page| cx.inbox.is_written(page)) => true,
            Place::Mac => cx.mac.is_durable(&self.rx.phy_payload),
            Place::Inbox(page) => cx.inbox.is_written(page),
            Place::NoRoom => return Some(false),
        };
        is_on_disk.then_some(true)
    }
}

/// The PUBACKs of each client, in the order in which they must leave.
#[derive(Debug, Default)]
pub(crate) struct Receipts {
    held: BTreeMap<StreamId, VecDeque<Held>>,
}

impl Receipts {
    pub(crate) fn hold(
        &mut self,
        cx: &mut Context,
        now: Now,
        receipt: Receipt,
        (rx, place): (Uplink, Place),
    ) {
        let queue = self.held.entry(receipt.stream).or_default();
        queue.push_back(Held { receipt, rx, place, copy: None });
        cx.timers.set_by(Timer::Receipts, now.instant + POLL);
        if queue.len() < WAITING_FOR_COMMIT_MAX {
            return;
        }
        // The earlier ones have got their copies when the queue was this long before.
        for held in queue.iter_mut().rev().take(WAITING_FOR_COMMIT_MAX) {
            if (held.place, held.copy) == (Place::Mac, None) && held.outcome(cx).is_none() {
                let arrived = now.wall.saturating_sub(now.instant.since(held.rx.received_at));
                let entry = Entry { arrived, content: Content::Counted(held.rx.clone()) };
                held.copy = cx.inbox.put(now, Wait::Commit, &entry);
            }
        }
        if queue.len().is_multiple_of(WAITING_FOR_COMMIT_MAX) {
            cx.inbox.flush();
        }
    }

    pub(crate) fn handle_closed(&mut self, stream: StreamId) {
        self.held.remove(&stream);
    }

    pub(crate) fn handle_timer(&mut self, cx: &mut Context, now: Now) {
        self.release(cx, now);
        if !self.held.is_empty() {
            cx.timers.set(Timer::Receipts, now.instant + POLL);
        }
    }

    /// Sends the PUBACKs that are due.
    pub(crate) fn release(&mut self, cx: &mut Context, now: Now) {
        self.held.retain(|_, queue| {
            while let Some(held) = queue.front()
                && let Some(is_kept) = held.outcome(cx)
            {
                let view = BrokerView { now, state: &cx.state };
                cx.broker.send_receipt(view, held.receipt, is_kept);
                queue.pop_front();
            }
            !queue.is_empty()
        });
    }
}
