//! Passive roaming: the list of partners, and the route at which they call.

pub(super) mod messages;
pub(super) mod partners;
