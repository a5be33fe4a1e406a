//! Decides how many requests a target gets at once.
//!
//! A target that is far away needs many, and one that works them off in turn gains nothing by more.
//! The two differ in whether their answers get slower as the window grows.

use clock::Duration;

/// Number of requests with which a delivery begins, and that a failure leaves.
const SMALLEST: usize = 4;
/// Up to this size, the window grows with every answer.
const UNCONDITIONAL: usize = 64;
/// An answer is slow if it takes twice the usual time, and so much more.
const JITTER: Duration = Duration::from_millis(10);

#[derive(Debug)]
pub(super) struct Window {
    size: usize,
    largest: usize,
    /// The quickest answer since the window was last small and the answers slow.
    usual: Duration,
}

impl Window {
    pub(super) const fn new(largest: usize) -> Self {
        Self { size: SMALLEST, largest, usual: Duration::MAX }
    }

    pub(super) const fn size(&self) -> usize {
        self.size
    }

    /// Follows a request that the target has taken.
    ///
    /// * `underway`: how many others are open. A window that is not used does not grow.
    pub(super) fn note_success(&mut self, took: Duration, underway: usize) {
        let is_slow = took > self.usual.saturating_mul(2).saturating_add(JITTER);
        let is_small = self.size <= UNCONDITIONAL;
        self.usual = if is_slow && is_small { took } else { self.usual.min(took) };
        if is_slow && !is_small {
            self.size -= 1;
        } else if self.size < UNCONDITIONAL || underway >= self.size / 2 {
            self.size = (self.size + 1).min(self.largest);
        }
    }

    /// Follows a request that the target has not answered, or has found itself too busy for.
    pub(super) fn note_failure(&mut self) {
        self.size = (self.size / 2).max(SMALLEST);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the size after many answers, each of which takes a time that follows from the size.
    fn settled(millis: impl Fn(u64) -> u64, used: impl Fn(usize) -> usize) -> usize {
        let mut window = Window::new(1_024);
        for _ in 0..10_000 {
            let took = Duration::from_millis(millis(window.size() as u64));
            window.note_success(took, used(window.size()));
        }
        window.size()
    }

    #[test]
    fn a_distant_target_is_filled() {
        assert_eq!(settled(|_| 50, |size| size), 1_024);
    }

    #[test]
    fn a_target_that_answers_in_turn_gets_no_long_queue() {
        assert!((64..=130).contains(&settled(|size| 10 * size, |size| size)));
    }

    #[test]
    fn a_window_that_is_not_used_stays_small() {
        assert_eq!(settled(|_| 50, |_| 3), 64);
    }
}
