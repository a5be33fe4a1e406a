//! Types for instants, wall time, GPS time and durations. The crates in the layers beneath the
//! `host` crate never read the system clocks. The node logic receives the current time as an
//! argument, so the simulator can control time.
//!
//! * [`Instant`] is a time on a node's monotonic clock. An `Instant` is meaningful only on the node
//!   that created it, and only until that node restarts. Never store an `Instant` or send it to
//!   another node.
//! * [`WallTime`] is a time in UTC, used for display and for the field `expiresAt`. Wall time can
//!   jump forwards and backwards.
//! * [`GpsTime`] counts every second since 1980-01-06, including leap seconds. Devices and beacons
//!   use this time scale.
//! * [`Duration`] is the duration type of the standard library.

mod gps;
mod instant;
mod rfc3339;
mod wall;

pub use core::time::Duration;

pub use gps::GpsTime;
pub use instant::Instant;
pub use rfc3339::ParseTimeError;
pub use wall::WallTime;

/// The current time according to a node's monotonic clock and its wall clock. The I/O layer reads
/// both clocks once for each input that it passes to the node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Now {
    /// Monotonic time, used for deadlines.
    pub instant: Instant,
    /// Wall-clock time in UTC, used for timestamps that people read.
    pub wall: WallTime,
}
