//! Runs the eventual store in a task of its own. The task blocks on its own file, and the node's
//! loop never waits for it.
//!
//! * `handle`: how the API and other tasks read, write and look at the store.
//! * `calls`: takes the steps of an API call.
//! * `reply`: the result of a call. `settings`: what a node can set.
//! * `feed`: passes on what the node has applied and seen.
//! * `mailbox`: what waits for the task, with its bounds.
//! * `task`: binds the task to the node's [`World`](crate::env::world::World).
//! * `environment`: what the task needs from its node.
//! * `worker`: the task's loop.
//! * `member`: one open store, with the calls that wait for it.
//! * `catch_up`: records events in their order, from the event log where some were missed.
//! * `files`: opens the file, and replaces one that is damaged.
//! * `hand_over`: lets a member that leaves pass on its rows first.

pub(crate) mod catch_up;
pub(crate) mod environment;
pub(crate) mod feed;
pub(crate) mod files;
pub(crate) mod hand_over;
pub(crate) mod handle;
pub(crate) mod mailbox;
pub(crate) mod member;
pub(crate) mod reply;
pub(crate) mod settings;
pub(crate) mod task;
pub(crate) mod worker;

pub use handle::HistoryHandle;
pub use mailbox::Health;
pub use reply::HistoryError;
pub use settings::Settings;
