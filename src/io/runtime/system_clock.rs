//! The operating system's monotonic clock and wall clock, as the values of the crate `clock`.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use clock::{Instant, Now, WallTime};

/// A monotonic clock with the wall clock beside it. Clones show the same time.
#[derive(Clone, Debug)]
pub struct SystemClock {
    origin: std::time::Instant,
}

impl SystemClock {
    /// Starts the monotonic clock at zero.
    pub fn start() -> Self {
        Self { origin: std::time::Instant::now() }
    }

    /// Reads both clocks.
    pub fn now(&self) -> Now {
        let since_epoch = SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .map_or(0, |duration| i64::try_from(duration.as_micros()).unwrap_or(i64::MAX));
        let since_start = u64::try_from(self.origin.elapsed().as_micros()).unwrap_or(u64::MAX);
        Now {
            instant: Instant::from_micros(since_start),
            wall: WallTime::from_unix_micros(since_epoch),
        }
    }

    /// Waits until the monotonic clock shows `at`.
    pub async fn sleep_until(&self, at: Instant) {
        let at = self.origin + Duration::from_micros(at.as_micros());
        tokio::time::sleep_until(at.into()).await;
    }
}
