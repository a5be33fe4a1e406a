//! Pseudo-random numbers: the same seed gives the same numbers.

use core::ops::Range;

use clock::Duration;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng as _};

/// A seeded generator of pseudo-random numbers.
#[derive(Clone, Debug)]
pub(crate) struct Rng(ChaCha8Rng);

impl Rng {
    pub(crate) fn new(seed: [u8; 32]) -> Self {
        Self::stream(seed, 0)
    }

    /// Creates a random generator from a seed and a stream number. Generators with the same seed
    /// but different stream numbers are independent of each other.
    pub(crate) fn stream(seed: [u8; 32], stream: u64) -> Self {
        let mut rng = ChaCha8Rng::from_seed(seed);
        rng.set_stream(stream);
        Self(rng)
    }

    pub(crate) fn u16(&mut self) -> u16 {
        let [low, high, ..] = self.0.next_u32().to_le_bytes();
        u16::from_le_bytes([low, high])
    }

    /// Returns a random number from 0 to `bound` - 1, or 0 if `bound` is 0. The distribution is not
    /// exactly uniform, but good enough for a simulation.
    pub(crate) fn below(&mut self, bound: u32) -> u32 {
        self.0.next_u32().checked_rem(bound).unwrap_or(0)
    }

    /// Returns true with the given probability, from 0 to 1. Every call consumes exactly one random
    /// number, even for a probability of 0 or 1. Changing a probability therefore does not shift
    /// the random numbers that later calls receive.
    pub(crate) fn share(&mut self, share: f64) -> bool {
        f64::from(self.0.next_u32()) / (f64::from(u32::MAX) + 1.0) < share
    }

    /// Returns a random duration in `range`, in whole microseconds. If the range is empty, returns
    /// its start. The call always consumes one random number.
    pub(crate) fn between(&mut self, range: &Range<Duration>) -> Duration {
        let width = range.end.saturating_sub(range.start).as_micros();
        let width = u32::try_from(width).unwrap_or(u32::MAX).max(1);
        range.start + Duration::from_micros(u64::from(self.below(width)))
    }

    /// Returns one of `items` at random; `None` if the slice is empty.
    pub(crate) fn pick<'a, T>(&mut self, items: &'a [T]) -> Option<&'a T> {
        let bound = u32::try_from(items.len()).unwrap_or(u32::MAX);
        items.get(self.below(bound) as usize)
    }
}
