//! Decides how long the writer of a snapshot pauses between two chunks.
//!
//! A chunk takes a thread while it is encoded, and commits wait while it is written. All members
//! make their snapshots at about the same entry, so no faster majority hides that.

use clock::Duration;

use super::state_machine::LARGE_BYTES;

/// A pause is so many times as long as the chunk before it has taken. It thus grows with the load.
const PAUSE_PER_WORK: u32 = 5;
/// This bounds what the pauses add on a slow disk: four minutes for a thousand chunks.
const PAUSE_MAX: Duration = Duration::from_millis(250);

#[derive(Clone, Copy, Debug)]
pub(super) enum Pace {
    /// The log waits for this snapshot.
    AtOnce,
    /// It only shortens the log, so frames go first.
    WithPauses,
}

impl Pace {
    /// Returns the pause after a chunk. A small snapshot has none.
    ///
    /// * `written`: the bytes of the snapshot so far.
    /// * `took`: the time in which the last chunk was encoded and written.
    pub(super) fn pause(self, written: u64, took: Duration) -> Option<Duration> {
        match self {
            Self::AtOnce => None,
            Self::WithPauses => {
                (written > LARGE_BYTES).then(|| (took * PAUSE_PER_WORK).min(PAUSE_MAX))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_large_snapshot_that_nothing_waits_for_pauses() {
        let (large, ms) = (LARGE_BYTES + 1, Duration::from_millis);
        assert_eq!(Pace::WithPauses.pause(large, ms(4)), Some(ms(20)));
        assert_eq!(Pace::WithPauses.pause(large, ms(3_000)), Some(PAUSE_MAX));
        assert_eq!(Pace::WithPauses.pause(LARGE_BYTES, ms(4)), None);
        assert_eq!(Pace::AtOnce.pause(large, ms(4)), None);
    }
}
