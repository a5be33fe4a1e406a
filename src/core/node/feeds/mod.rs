//! What callers can follow as it happens: new events, the live view, and changes of members.
//!
//! A caller waits for the next item that matches its filter, and asks again for more. The node
//! keeps nothing for a caller that does not wait, so a slow one delays nobody.

mod events;
mod lines;
mod members;
mod rate_limit;
mod rights;
mod waiters;

pub(crate) use self::events::EventFeed;
pub use self::events::{AwaitedEvent, EventLogRange, EventSelection};
pub(crate) use self::lines::LineFeed;
pub use self::lines::LineSelection;
pub(crate) use self::members::MemberFeed;
pub(crate) use self::rights::RightsFeed;
