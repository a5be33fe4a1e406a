//! Checks that the term and the log indexes that openraft reports never decrease. In release
//! builds, openraft does not itself check that its log indexes never decrease.

use openraft::RaftMetrics;
use openraft::raft::FlushPoint;

use crate::raft::types::{LogId, TypeConfig};

/// Tracks four openraft metrics that must never decrease. The four metrics are the term, the last
/// entry flushed to disk, the last entry applied, and the last entry included in a snapshot.
pub(super) struct Watermarks {
    flushed: Watermark<FlushPoint<TypeConfig>>,
    applied: Watermark<LogId>,
    snapshot: Watermark<LogId>,
    term: Watermark<u64>,
}

impl Watermarks {
    pub(super) const fn new() -> Self {
        Self {
            flushed: Watermark::new("what the log has on the disk"),
            applied: Watermark::new("what is applied"),
            snapshot: Watermark::new("the snapshot"),
            term: Watermark::new("the term"),
        }
    }

    /// Checks that the term and the log indexes reported by openraft have not decreased, and stores
    /// the new values.
    ///
    /// * Errors: the term or a log index has decreased since the previous call. The error is a
    ///   message for operators.
    pub(super) fn rise(
        &mut self,
        metrics: &RaftMetrics<TypeConfig>,
        flushed: Option<FlushPoint<TypeConfig>>,
    ) -> Result<(), String> {
        self.flushed.rise(flushed)?;
        self.applied.rise(metrics.last_applied)?;
        self.snapshot.rise(metrics.snapshot)?;
        self.term.rise(Some(metrics.current_term))
    }
}

/// A high-water mark for one openraft metric, such as the term.
#[derive(Clone, Debug)]
struct Watermark<T> {
    what: &'static str,
    highest: Option<T>,
}

impl<T: PartialOrd + core::fmt::Display> Watermark<T> {
    const fn new(what: &'static str) -> Self {
        Self { what, highest: None }
    }

    /// Checks that a newly reported value is not lower than the highest value so far, and stores
    /// the new value.
    ///
    /// * Errors: returns a message for operators if the metric has decreased.
    fn rise(&mut self, now: Option<T>) -> Result<(), String> {
        let went_back = match (&self.highest, &now) {
            (Some(highest), Some(now)) => now < highest,
            (Some(_), None) => true,
            (None, _) => false,
        };
        if went_back {
            let text = |at: Option<&T>| at.map_or_else(|| "nothing".to_owned(), T::to_string);
            return Err(format!(
                "{} went back from {} to {}: the storage of this node cannot be trusted any \
                 more, so the node stops. Remove it from the cluster and let it join again on an \
                 empty folder",
                self.what,
                text(self.highest.as_ref()),
                text(now.as_ref()),
            ));
        }
        self.highest = now;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_goes_back_is_reported_in_words() {
        let mut mark = Watermark::new("the log's fsync");
        assert_eq!(mark.rise(None), Ok(()));
        assert_eq!(mark.rise(Some(5)), Ok(()));
        assert_eq!(mark.rise(Some(5)), Ok(()));
        let text = mark.rise(Some(4)).unwrap_err();
        assert!(text.starts_with("the log's fsync went back from 5 to 4"), "{text}");
        assert!(mark.rise(None).is_err());
        assert_eq!(mark.rise(Some(6)), Ok(()));
    }
}
