//! A limit on the calls to another server.

use clock::{Duration, Instant};

/// A limit of one call in each `interval`, of which `burst` may come at once.
#[derive(Clone, Copy)]
pub(crate) struct Rate {
    pub(crate) interval: Duration,
    pub(crate) burst: u32,
}

impl Rate {
    pub(crate) fn per_second(calls: u32) -> Self {
        let burst = calls.max(1);
        Self { interval: Duration::from_secs(1) / burst, burst }
    }

    /// Takes the time until which earlier calls have used the limit up. Returns that time after one
    /// more call, or `None` if none is allowed.
    pub(crate) fn spend(self, now: Instant, used_until: Option<&Instant>) -> Option<Instant> {
        let after = used_until.map_or(now, |until| now.max(*until)) + self.interval;
        (after <= now + self.interval * self.burst).then_some(after)
    }
}
