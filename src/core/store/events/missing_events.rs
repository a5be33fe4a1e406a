//! The rows of the event log that this node does not have yet. A Raft snapshot does not include the
//! event log, so a node that installs a snapshot fetches the missing rows from other nodes
//! afterwards. Readers of the event log must wait for missing rows and must not skip them.

/// The gaps in this node's event log. Each gap is a range of sequence numbers. The end of each
/// range is exclusive.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MissingEvents(Vec<(u64, u64)>);

impl MissingEvents {
    /// Creates the set from `(start, end)` ranges in any order.
    pub fn new(ranges: Vec<(u64, u64)>) -> Self {
        Self(ranges)
    }

    /// If `sequence` falls into a gap in this node's event log, returns the first sequence number
    /// after the gap. Returns `None` otherwise.
    pub fn gap_end(&self, sequence: u64) -> Option<u64> {
        let mut ranges = self.0.iter();
        ranges.find(|(from, to)| (*from..*to).contains(&sequence)).map(|(_, to)| *to)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_gap_ends_before_the_first_event_that_is_here() {
        let missing = MissingEvents::new(vec![(20, 30), (5, 10)]);
        assert_eq!([4, 5, 9, 10].map(|at| missing.gap_end(at)), [None, Some(10), Some(10), None]);
        assert_eq!(missing.gap_end(29), Some(30));
        assert_eq!(MissingEvents::default().gap_end(1), None);
    }
}
