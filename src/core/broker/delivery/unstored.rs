//! Remembers the retained QoS 0 messages that a node has delivered without a quorum.
//!
//! When the node catches up, the log can bring an older message of the same publisher and topic,
//! which another node has taken. Subscribers would take it for the newest value.

use std::collections::VecDeque;

use clock::{Duration, Instant, WallTime};

/// Beyond this number the oldest is forgotten.
const MESSAGES_MAX: usize = 256;
/// A wrong clock makes new messages look old, but only for this long.
const SKIPS_FOR: Duration = Duration::from_secs(5);

#[derive(Debug)]
struct Delivered {
    publisher: String,
    topic: String,
    at: WallTime,
    skips_since: Option<Instant>,
}

#[derive(Debug, Default)]
pub(super) struct UnstoredMessages(VecDeque<Delivered>);

impl UnstoredMessages {
    pub(super) fn note(&mut self, publisher: &str, topic: &str, at: WallTime) {
        self.0.retain(|one| one.publisher != publisher || one.topic != topic);
        let (publisher, topic) = (publisher.to_owned(), topic.to_owned());
        self.0.push_back(Delivered { publisher, topic, at, skips_since: None });
        self.0.drain(..self.0.len().saturating_sub(MESSAGES_MAX));
    }

    /// Returns whether subscribers have a newer message than one that was committed `at` that time.
    pub(super) fn overtake(
        &mut self,
        now: Instant,
        (publisher, topic): (&str, &str),
        at: WallTime,
    ) -> bool {
        self.0.iter_mut().any(|one| {
            one.publisher == publisher
                && one.topic == topic
                && at < one.at
                && now.since(*one.skips_since.get_or_insert(now)) < SKIPS_FOR
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_older_message_of_the_same_publisher_is_skipped_and_not_for_long() {
        let (mut unstored, at) = (UnstoredMessages::default(), WallTime::from_unix_secs);
        unstored.note("a", "level", at(10));
        assert!(!unstored.overtake(Instant::ZERO, ("b", "level"), at(9)));
        assert!(!unstored.overtake(Instant::ZERO, ("a", "level"), at(11)));
        assert!(unstored.overtake(Instant::ZERO, ("a", "level"), at(9)));
        assert!(!unstored.overtake(Instant::ZERO + SKIPS_FOR, ("a", "level"), at(9)));
    }
}
