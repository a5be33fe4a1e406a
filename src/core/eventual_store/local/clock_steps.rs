//! Remembers how far the wall clock has stepped forward while the member ran. The rows from before
//! such a step are that much younger than their time says. All times are in milliseconds.

use minicbor::{Decode, Encode};

/// A smaller step does not matter to the age of a row.
const STEP_MS_MIN: u64 = 60_000;
/// Of so many starts the steps are remembered.
const STEPS_MAX: usize = 32;

/// All steps between a start and the next.
#[derive(Clone, Copy, Debug, Encode, Decode)]
pub(super) struct ClockStep {
    /// What the clock showed at the start.
    #[n(0)]
    started: u64,
    /// What it showed after the last step.
    #[n(1)]
    to: u64,
    #[n(2)]
    by: u64,
}

impl ClockStep {
    /// Returns the time from which on the rows before the step are not yet `age_max` old.
    pub(super) fn keeps_from(&self, wall: u64, age_max: u64) -> Option<u64> {
        let oldest = wall.saturating_sub(age_max).saturating_sub(self.by);
        (wall.checked_sub(self.to)? < age_max).then(|| oldest.max(self.started))
    }
}

/// The lowest and the last reading of the wall clock since the start.
#[derive(Clone, Copy, Debug)]
pub(super) struct Readings {
    first: u64,
    pub(super) last: u64,
}

impl Readings {
    pub(super) const fn new(wall: u64) -> Self {
        Self { first: wall, last: wall }
    }

    /// Takes a reading `elapsed` after the last one, and returns the step between them.
    pub(super) fn advance(&mut self, wall: u64, elapsed: u64) -> Option<ClockStep> {
        let by = wall.saturating_sub(self.last).saturating_sub(elapsed);
        *self = Self { first: self.first.min(wall), last: wall };
        (by >= STEP_MS_MIN).then_some(ClockStep { started: self.first, to: wall, by })
    }
}

/// Adds a step to a list that has the latest first.
pub(super) fn remember(steps: &mut Vec<ClockStep>, step: ClockStep) {
    match steps.first_mut().filter(|last| last.started == step.started) {
        Some(last) => *last = ClockStep { by: last.by.saturating_add(step.by), ..step },
        None => steps.insert(0, step),
    }
    steps.truncate(STEPS_MAX);
}
