//! Applies changes to the cluster itself: its creation, members and time, restores and merges.

pub(super) mod bootstrap;
mod dissolve;
mod history;
mod members;
mod merge;
pub(super) mod renew;
mod schema;
mod site;
mod time;
