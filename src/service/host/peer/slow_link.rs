//! The time that a large message may take on a slow link, such as the cellular line of a site.
//!
//! Pings wait behind such a message. Without this time, the link would seem dead, and the message
//! would start over on every new connection.

use clock::Duration;

/// A smaller message fits into the usual timeouts.
const STEP_BYTES: usize = 64 << 10;
/// The time of one step at 256 kbit/s, the slowest link on which a member catches up.
const STEP_TIME: Duration = Duration::from_secs(2);

/// Returns what to add to a timeout for a message of this size.
pub(crate) fn transfer_time(bytes: usize) -> Duration {
    STEP_TIME * u32::try_from(bytes / STEP_BYTES).unwrap_or(u32::MAX)
}
