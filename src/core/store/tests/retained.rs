//! Tests the searches in retained messages: what they find, and how many steps they take.

use mqtt::TopicFilter;
use proptest::prelude::*;

use super::clients::message;
use super::*;
use crate::{Retained, RetainedScan, ScanStep};

fn holding(topics: impl IntoIterator<Item = String>) -> State {
    let mut state = State::new();
    for topic in topics {
        let retained = Retained { message: message(&topic, b"x", 0, true), at: wall(0) };
        state.retained.insert(topic, retained.into());
    }
    state
}

/// The topics that a filter finds, and the steps that this takes.
fn search(state: &State, filter: &str) -> (Vec<String>, usize) {
    let mut scan = RetainedScan::new(TopicFilter::parse(filter).unwrap());
    let (mut found, mut steps) = (Vec::new(), 0);
    loop {
        match scan.step(state) {
            ScanStep::Found(one) => found.push(one.message.topic.clone()),
            ScanStep::Skipped => {}
            ScanStep::End => return (found, steps),
        }
        steps += 1;
    }
}

#[test]
fn a_search_jumps_over_what_its_filter_cannot_match() {
    let topic = |n: usize| format!("home/dev{}/value{}", n / 100, n % 100);
    let state = holding((0..10_000).map(topic));
    for (filter, matches, steps_max) in [
        ("home/dev7/value7", 1, 1),
        ("home/dev7/absent", 0, 0),
        ("home/dev7/#", 100, 101),
        ("+/dev7/value7", 1, 5),
        ("home/+/value7", 100, 300),
        ("home/+", 0, 100),
        ("garden/#", 0, 1),
    ] {
        let (found, steps) = search(&state, filter);
        assert_eq!(found.len(), matches, "{filter}");
        assert!(steps <= steps_max, "{filter}: {steps} steps");
    }
}

proptest! {
    #[test]
    fn a_search_finds_exactly_what_its_filter_matches(
        topics in prop::collection::btree_set("[$!a]?(a|-|0|é|/){1,5}", 0..60),
        filter in "(\\$a|a|a-|a0|é|\\+|)(/(a|-|a-|0|\\+|)){0,3}(/#)?|#",
    ) {
        prop_assume!(!filter.is_empty());
        let matching = topics.iter().filter(|topic| mqtt::filter_matches(&filter, topic));
        let matching: Vec<String> = matching.cloned().collect();
        prop_assert_eq!(search(&holding(topics), &filter).0, matching);
    }
}
