//! The events that the log has dropped before the owner of an integration has read them, until
//! the state counts them itself with [`store::Feature::SparedEvents`].
//!
//! Older events may still wait in the owner's memory, and hold the position back. A new owner
//! begins at that position, and finds the same gap again. So a gap is counted only in the record
//! that moves the position past it.

use std::collections::VecDeque;
use std::ops::Range;

#[derive(Debug, Default)]
pub(super) struct Gaps(VecDeque<Range<u64>>);

impl Gaps {
    /// Adds sequence numbers that follow all earlier ones. The range may be empty.
    pub(super) fn push(&mut self, gap: Range<u64>) {
        match self.0.back_mut() {
            _ if gap.is_empty() => {}
            Some(last) if last.end == gap.start => last.end = gap.end,
            Some(_) | None => self.0.push_back(gap),
        }
    }

    /// Removes the gaps below a position, and returns the number of their events.
    pub(super) fn take_below(&mut self, position: u64) -> u64 {
        let passed = core::iter::from_fn(|| self.0.pop_front_if(|gap| gap.end <= position));
        passed.map(|gap| gap.end - gap.start).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_gap_counts_once_when_the_position_has_passed_it() {
        let mut gaps = Gaps::default();
        for gap in [80..100, 100..100, 100..130, 140..150] {
            gaps.push(gap);
        }
        assert_eq!([8, 79, 135, 135, 150].map(|at| gaps.take_below(at)), [0, 0, 50, 0, 10]);
    }
}
