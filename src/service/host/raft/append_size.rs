//! Sizes the AppendEntries requests to one member by how fast that member takes them.
//!
//! Heartbeats and pings share the connection with them. On a slow link, a large request would hold
//! those back for so long that the member seems silent.

use clock::Duration;

use super::cache::cost;
use super::log::READ_BYTES;
use super::types::RaftEntry;

/// The first size, and the smallest. It takes half a second at 1 Mbit/s.
const BYTES_MIN: usize = 64 << 10;
/// The size doubles after a full request that was answered sooner.
const FAST: Duration = Duration::from_millis(250);
/// The size halves after a request that took longer. This is less than the leader's lease.
const SLOW: Duration = Duration::from_millis(600);

#[derive(Debug)]
pub(super) struct AppendSize {
    bytes: usize,
}

impl Default for AppendSize {
    fn default() -> Self {
        Self { bytes: BYTES_MIN }
    }
}

impl AppendSize {
    /// Removes the entries that do not fit, but never the first. Returns whether there were any.
    pub(super) fn truncate(&self, entries: &mut Vec<RaftEntry>) -> bool {
        let sums = entries.iter().scan(0, |sum, entry| {
            *sum += cost(entry);
            Some(*sum)
        });
        let fitting = sums.take_while(|sum| *sum <= self.bytes).count().max(1);
        let is_truncated = fitting < entries.len();
        entries.truncate(fitting);
        is_truncated
    }

    /// Takes note of how long a request with entries took, until its response or its timeout.
    pub(super) fn note(&mut self, took: Duration, was_truncated: bool) {
        if took > SLOW {
            self.bytes = (self.bytes / 2).max(BYTES_MIN);
        } else if took < FAST && was_truncated {
            self.bytes = (self.bytes * 2).min(2 * READ_BYTES);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the size after twenty full requests on a link of this speed.
    fn settled(size: &mut AppendSize, kbit_per_s: u64) -> usize {
        for _ in 0..20 {
            size.note(Duration::from_millis(size.bytes as u64 * 8 / kbit_per_s), true);
        }
        size.bytes
    }

    #[test]
    fn the_size_follows_the_speed_of_the_link() {
        let mut size = AppendSize::default();
        assert!(settled(&mut size, 1_000_000) > READ_BYTES);
        assert_eq!(settled(&mut size, 4_000), 256 << 10);
        assert_eq!(settled(&mut size, 256), BYTES_MIN);
    }
}
