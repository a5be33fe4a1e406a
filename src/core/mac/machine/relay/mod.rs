//! The frames of end devices behind relays.
//!
//! Each node takes the end device's frame out of every reception of a relay's uplink, and handles
//! it as a reception of its own. So it is deduplicated, buffered and committed like any other, and
//! does not depend on the relay's uplink being committed. Both go to the relay's owner, because the
//! answer takes a counter of both devices and leaves in the relay's receive windows.

pub(super) mod unwrap;
pub(super) mod wrap;
