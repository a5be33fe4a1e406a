//! The result of a run, which can be printed or stored. The results of many runs can be summed and
//! shown in a single table.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::record::counts::Counts;
use crate::invariants::Cases;
use crate::measures::Measures;

/// The result of one run.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Report {
    /// The title of the scenario.
    pub title: String,
    /// The seed of the run.
    pub seed: u64,
    /// The violations that were found, each with the name of the invariant and a description.
    pub violations: Vec<(String, String)>,
    /// The expectations that the run has not met.
    pub unmet: Vec<String>,
    /// The marks that the scenario expects, and that the run has not hit. Of many seeds, one must.
    pub unreached: Vec<String>,
    /// How often certain events have happened in the run.
    pub counts: Counts,
    /// What the faults have cost.
    pub measures: Measures,
    /// What the checkers have judged and excused.
    pub cases: Cases,
    /// How many faults of each kind have begun.
    pub faults: BTreeMap<String, u64>,
    /// Coverage counters: how often the run has hit each of the edge cases that the simulator
    /// tracks.
    pub marks: BTreeMap<String, u64>,
    /// Number of datagrams and stream segments that the simulated network has delivered.
    pub deliveries: u64,
    /// Simulated duration of the run in seconds.
    pub simulated_s: f64,
    /// Number of lines in the trace.
    pub events: u64,
    /// Hash of all events that the simulator traced during the run.
    pub digest: String,
}

impl Report {
    /// Returns the exit code: 2 after a violation, 3 after an unmet expectation, and 0 otherwise.
    pub fn exit_code(&self) -> u8 {
        match (self.violations.is_empty(), self.unmet.is_empty() && self.unreached.is_empty()) {
            (false, _) => 2,
            (true, false) => 3,
            (true, true) => 0,
        }
    }

    /// Returns a line for each violation, unmet expectation and unreached mark.
    pub fn failures(&self) -> Vec<String> {
        let violated = self.violations.iter().map(|(_, text)| text.clone());
        let unmet = self.unmet.iter().map(|text| format!("not met: {text}"));
        let unreached = self.unreached.iter().map(|mark| format!("the mark {mark} was not hit"));
        violated.chain(unmet).chain(unreached).collect()
    }

    /// Returns whether a checker has reported a violation or an unmet expectation.
    pub fn blames(&self, checker: &str) -> bool {
        self.violations.iter().any(|(name, _)| name == checker)
            || self.unmet.iter().any(|text| text.starts_with(&format!("{checker}:")))
            || checker == "expect" && !self.unreached.is_empty()
    }

    /// Adds the counts of another run, so that one table can describe many runs.
    pub fn add(&mut self, other: &Self) {
        for (kind, count) in &other.faults {
            *self.faults.entry(kind.clone()).or_default() += count;
        }
        for (mark, count) in &other.marks {
            *self.marks.entry(mark.clone()).or_default() += count;
        }
        self.measures.add(&other.measures);
        self.cases.add(&other.cases);
        self.counts.add(&other.counts);
        self.simulated_s += other.simulated_s;
        self.events += other.events;
        self.deliveries += other.deliveries;
    }
}
