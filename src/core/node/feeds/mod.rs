//! What callers can follow as it happens: new events, the live view, and changes of members.
//!
//! A caller waits for the next item that matches its filter, and asks again for more. The node
//! keeps nothing for a caller that does not wait, so a slow one delays nobody.

mod events;
mod lines;
mod members;
mod rate_limit;
mod waiters;

use clock::Now;
use futures_channel::oneshot::Receiver;
use reports::{MemberEventPage, WatchLine, WatchPage};

pub(crate) use self::events::EventFeed;
pub use self::events::{AwaitedEvent, EventLogRange, EventSelection};
pub(crate) use self::lines::LineFeed;
pub use self::lines::LineSelection;
pub(crate) use self::members::MemberFeed;
use crate::machine::Node;

impl Node {
    /// Returns which events can be read from this node's disk.
    pub fn event_log(&self) -> EventLogRange {
        self.event_feed.range(&self.state)
    }

    /// Waits for an event of `selection` whose sequence number is at least `from`.
    pub fn await_event(&mut self, from: u64, selection: EventSelection) -> Receiver<AwaitedEvent> {
        self.event_feed.wait(&self.state, from, selection)
    }

    /// Returns the lines of the live view behind `after`, or only future ones without it. With
    /// `wait`, the page comes when there is a line.
    pub fn watch_lines(
        &mut self,
        selection: LineSelection,
        after: Option<u64>,
        wait: bool,
    ) -> Receiver<WatchPage> {
        self.line_feed.watch(&self.state, selection, after, wait)
    }

    /// Adds a line to the live view. The caller limits the rate of such lines.
    pub fn add_line(&mut self, now: Now, line: WatchLine) {
        self.line_feed.add(&self.state, WatchLine { time: now.wall, ..line });
    }

    /// Like [`Self::watch_lines`], for the events of members.
    pub fn member_events(&mut self, after: Option<u64>, wait: bool) -> Receiver<MemberEventPage> {
        self.member_feed.watch(after, wait)
    }
}
