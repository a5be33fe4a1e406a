//! Provides the random numbers of a run. Each part of the simulation has its own random number
//! generator, derived from the seed of the run.
//!
//! Each generator is identified by a name, such as `"net 1>2"`, `"disk n1"` or `"workload"`. The
//! output of each random number generator depends only on the generator's name and the run's seed.
//! Each fault has its own generator, so removing one fault from a scenario does not affect the
//! random choices for other faults. Each simulated event draws a fixed number of random values,
//! whatever its outcome. Changing a probability in the scenario does not shift the random sequence,
//! so later events draw the same values as before. [`Rng::chance`] consumes a random value even if
//! the probability is 0 or 1.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use madsim::plugin::{Simulator, node, simulator};
use madsim::rand::GlobalRng;
use madsim::runtime::Handle;
use madsim::task::NodeId;
use madsim::time::TimeHandle;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng as _};
use sha2::{Digest as _, Sha256};

/// The seed of a run, which determines all random numbers of the run. The same scenario with the
/// same seed always gives the same run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Seed(pub u64);

impl Seed {
    /// Returns the seed of the running simulation.
    pub fn current() -> Self {
        Self(Handle::current().seed())
    }

    /// Creates a random number generator whose output is determined by this seed and `name`. Two
    /// calls with the same seed and name return generators that produce the same sequence.
    pub fn stream(self, name: &str) -> Rng {
        Rng(ChaCha8Rng::from_seed(self.bytes(name)))
    }

    /// Hashes the run's seed together with `name` to produce 32 pseudorandom bytes. The result
    /// serves as the seed for another random number generator, such as a node's or a device's.
    pub fn bytes(self, name: &str) -> [u8; 32] {
        Sha256::new().chain_update(self.0.to_le_bytes()).chain_update(name).finalize().into()
    }
}

/// A random number generator dedicated to one part of the simulation.
#[derive(Debug)]
pub struct Rng(ChaCha8Rng);

impl Rng {
    /// Returns the next 64 random bits.
    pub fn draw(&mut self) -> u64 {
        self.0.next_u64()
    }

    /// Returns a random number in `0..end`. The argument `end` must not be 0.
    pub fn below(&mut self, end: u64) -> u64 {
        assert!(end > 0, "an empty range has nothing to draw");
        let wide = u128::from(self.draw()) * u128::from(end);
        u64::try_from(wide >> 64).expect("the upper half of a product of two u64")
    }

    /// Returns a random index into a list of `len` entries. The argument `len` must not be 0.
    pub fn index(&mut self, len: usize) -> usize {
        usize::try_from(self.below(len as u64)).expect("below a usize")
    }

    /// Returns true with probability `p`. The probability is a number between 0 and 1. Each call
    /// uses one random number, even if `p` is 0 or 1.
    pub fn chance(&mut self, p: f64) -> bool {
        // An `f64` represents every integer of up to 53 bits exactly.
        let unit = (self.draw() >> 11) as f64 / (1_u64 << 53) as f64;
        unit < p
    }

    /// Returns a random duration in `range`, in steps of one nanosecond. If the range is empty, the
    /// result is `range.start`. Each call uses exactly one random number.
    pub fn between(&mut self, range: &Range<Duration>) -> Duration {
        let width = range.end.saturating_sub(range.start).as_nanos();
        let width = u64::try_from(width).unwrap_or(u64::MAX).max(1);
        range.start + Duration::from_nanos(self.below(width))
    }

    /// Fills `bytes` with random values.
    pub fn fill(&mut self, bytes: &mut [u8]) {
        self.0.fill_bytes(bytes);
    }
}

/// The random number generators that the async runtime provides, one per node. Openraft uses these
/// random numbers to choose election timeouts.
#[derive(Debug, Default)]
pub struct RuntimeRngs(Mutex<BTreeMap<NodeId, Rng>>);

impl Simulator for RuntimeRngs {
    fn new(_: &GlobalRng, _: &TimeHandle, _: &madsim::Config) -> Self {
        Self::default()
    }
}

impl RuntimeRngs {
    /// Fills `bytes` from the generator of the node whose task is running.
    pub(crate) fn fill(bytes: &mut [u8]) {
        let (all, node) = (simulator::<Self>(), node());
        let mut streams = all.0.lock().unwrap_or_else(PoisonError::into_inner);
        let new = || Seed::current().stream(&format!("runtime {node}"));
        streams.entry(node).or_insert_with(new).fill(bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn streams_differ_by_seed_and_by_name_and_repeat() {
        let first = |seed: u64, name: &str| Seed(seed).stream(name).draw();
        assert_eq!(first(7, "net"), first(7, "net"));
        assert_ne!(first(7, "net"), first(7, "disk"));
        assert_ne!(first(7, "net"), first(8, "net"));
    }

    #[test]
    fn draws_stay_in_their_range_and_certain_answers_still_draw() {
        let mut rng = Seed(1).stream("test");
        let mut twin = Seed(1).stream("test");
        assert!(!rng.chance(0.0));
        twin.draw();
        assert_eq!(rng.draw(), twin.draw());
        assert!((0..1_000).all(|_| rng.chance(1.0)));
        let hits = (0..10_000).filter(|_| rng.chance(0.25)).count();
        assert!((2_300..2_700).contains(&hits), "{hits} of 10,000 at 1 in 4");
        assert!((0..1_000).all(|_| rng.below(3) < 3));
        let range = Duration::from_millis(1)..Duration::from_millis(2);
        assert!((0..1_000).all(|_| range.contains(&rng.between(&range))));
        let empty = Duration::from_millis(5)..Duration::from_millis(5);
        assert_eq!(rng.between(&empty), Duration::from_millis(5));
    }
}
