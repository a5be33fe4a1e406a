//! Decides which uplinks wait in a gateway's backlog, and for how long.
//!
//! All gateways choose the same frames, because a copy that comes at once would hide the late one.

use std::ops::Range;
use std::time::Duration;

use scenario::Scenario;

use crate::clocks::virtual_now;
use crate::rng::Seed;
use crate::world::observers::decoder::FrameContent;

pub(super) struct Backlog {
    seed: Seed,
    share: f64,
    lasts: Range<Duration>,
    ends_at: Duration,
    pub(super) is_marked: bool,
}

impl Backlog {
    pub(super) fn of(scenario: &Scenario, seed: Seed) -> Self {
        let (share, lasts) =
            (scenario.gateways.backlog_share.0, scenario.gateways.backlog_for.0.clone());
        let is_marked = scenario.gateways.marks_backlog;
        Self { seed, share, lasts, ends_at: scenario.duration.0, is_marked }
    }

    /// Returns for how long a frame waits that is heard now.
    pub(super) fn holds(&self, content: &FrameContent) -> Option<Duration> {
        let left = self.ends_at.checked_sub(virtual_now()).filter(|_| self.share > 0.0)?;
        let FrameContent::Data { reading, confirmed: false } = content else { return None };
        let mut rng = self.seed.stream(&format!("backlog {reading:?}"));
        rng.chance(self.share).then(|| rng.between(&self.lasts).min(left))
    }
}
