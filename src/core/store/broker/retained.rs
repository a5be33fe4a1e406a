//! Searches in the retained messages. They advance in single steps, so that the caller decides how
//! much work one turn does.
//!
//! The map that holds the messages is sorted by topic and serves as the index: all topics below one
//! level are adjacent, so a search jumps over each range that its filter cannot match.
//! Source: MQTT 5.0 §4.7.

use core::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use imbl::OrdMap;
use mqtt::TopicFilter;

use crate::{MqttMessage, Retained, State};

/// The result of one step of a search. A step costs at most one lookup in a sorted map.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ScanStep<T> {
    /// The next result.
    Found(T),
    /// No result yet.
    Skipped,
    /// The search is over.
    End,
}

/// A search for the retained messages that match a filter, in the order of their topics. The state
/// can change between two steps.
#[derive(Clone, Debug)]
pub struct RetainedScan {
    filter: TopicFilter,
    /// `None` when no topic is left that could match.
    from: Option<Bound<String>>,
}

impl RetainedScan {
    /// Begins a search.
    pub fn new(filter: TopicFilter) -> Self {
        let fixed = filter.as_str().split(['+', '#']).next().unwrap_or_default();
        // `a/#` matches `a`, too.
        let first = fixed.strip_suffix('/').unwrap_or(fixed).to_owned();
        Self { filter, from: Some(Bound::Included(first)) }
    }

    /// The filter that is searched for.
    pub const fn filter(&self) -> &TopicFilter {
        &self.filter
    }

    /// Looks at the next topic that could match.
    pub fn step<'a>(&mut self, state: &'a State) -> ScanStep<&'a Retained> {
        let Some(from) = self.from.take() else { return ScanStep::End };
        let filter = self.filter.as_str();
        if !self.filter.has_wildcard() {
            return state.retained(filter).map_or(ScanStep::End, ScanStep::Found);
        }
        let Some((topic, retained)) = state.retained.range((from, Bound::Unbounded)).next() else {
            return ScanStep::End;
        };
        if mqtt::filter_matches(filter, topic) {
            self.from = Some(Bound::Excluded(topic.clone()));
            return ScanStep::Found(retained);
        }
        self.from = next_candidate(filter, topic);
        ScanStep::Skipped
    }
}

/// Where the search goes on behind a `topic` that `filter` does not match.
fn next_candidate(filter: &str, topic: &str) -> Option<Bound<String>> {
    // In ASCII, `%` follows `$` and `0` follows `/`.
    if topic.starts_with('$') && filter.starts_with(['+', '#']) {
        return Some(Bound::Included("%".to_owned()));
    }
    let behind = |parent: &str| Some(Bound::Included(format!("{}0", parent.strip_suffix('/')?)));
    let mut matched = 0;
    for wanted in filter.split('/') {
        let (parent, rest) = topic.split_at(matched);
        let (level, below) = rest.split_once('/').map_or((rest, false), |(level, _)| (level, true));
        if wanted != "+" && wanted != level {
            // `a-b` lies between `a` and `a/b`.
            let mut starts = [wanted.to_owned(), format!("{wanted}/")].into_iter();
            return match starts.find(|start| rest < start.as_str()) {
                Some(start) => Some(Bound::Included(format!("{parent}{start}"))),
                None => behind(parent),
            };
        }
        if !below {
            return Some(Bound::Excluded(topic.to_owned()));
        }
        matched += level.len() + 1;
    }
    behind(&topic[..matched])
}

/// The differences between the retained messages of two states. It lets go of each topic that it
/// has compared, so the old messages are freed step by step, too.
#[derive(Debug)]
pub struct RetainedDiff {
    old: OrdMap<String, Arc<Retained>>,
    new: OrdMap<String, Arc<Retained>>,
}

impl RetainedDiff {
    /// Begins a comparison.
    pub fn new(old: &State, new: &State) -> Self {
        Self { old: old.retained.clone(), new: new.retained.clone() }
    }

    /// Leaves a topic out of the comparison.
    pub fn skip(&mut self, topic: &str) {
        self.old.remove(topic);
        self.new.remove(topic);
    }

    /// Compares the next topic. A deletion is a message with an empty payload.
    pub fn step(&mut self) -> ScanStep<MqttMessage> {
        let (old, new) = (self.old.get_min(), self.new.get_min());
        let topic = match (old, new) {
            (Some((old, _)), Some((new, _))) if old < new => old.clone(),
            (_, Some((topic, _))) | (Some((topic, _)), None) => topic.clone(),
            (None, None) => return ScanStep::End,
        };
        match (self.old.remove(&topic), self.new.remove(&topic)) {
            (Some(old), None) => {
                ScanStep::Found(MqttMessage { payload: Bytes::new(), ..old.message.clone() })
            }
            (old, Some(new)) if old.as_ref() != Some(&new) => ScanStep::Found(new.message.clone()),
            (_, Some(_) | None) => ScanStep::Skipped,
        }
    }
}

impl State {
    /// The number of topics with a retained message.
    pub fn retained_count(&self) -> usize {
        self.retained.len()
    }
}
