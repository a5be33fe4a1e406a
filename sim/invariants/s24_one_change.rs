//! S24, one change for each version: of all changes that name the same `ifUpdatedAt`, at most one
//! takes effect.
//!
//! The simulated administrators read an object, and send two changes of that version to random
//! nodes at the same moment. Each change writes a value of its own. A change has taken effect if
//! the API has acknowledged it, or has shown its value.
//!
//! * At most one change of a version takes effect.
//! * A change that the API has refused never takes effect.
//! * The API never shows two values of an object under one `updatedAt`.
//!
//! Source: RFC 9110 §13.1.1; docs/reference/api.md.

use std::collections::{BTreeMap, BTreeSet};

use clock::WallTime;

use super::{Cases, Invariant, Rule, Violation, violation};
use crate::oracle::{AdminStep, CallOutcome, Fact, Observation, Versioned};

/// The name of an object, and one of its versions.
type Version = (String, WallTime);

/// Checks that at most one change of a version takes effect (invariant S24).
#[derive(Debug, Default)]
pub struct OneChange {
    /// The version that each change names, by the value that it writes.
    named: BTreeMap<String, Version>,
    /// The value of the change that has replaced each version.
    replaced: BTreeMap<Version, String>,
    /// The value that the API has shown with each version.
    shown: BTreeMap<Version, String>,
    /// The values of the changes that the API has refused.
    refused: BTreeSet<String>,
    cases: Cases,
}

impl OneChange {
    fn read(&mut self, Versioned { object, version, value }: &Versioned) -> Option<String> {
        let first = self.shown.entry((object.clone(), *version)).or_insert_with(|| value.clone());
        if first != value {
            return Some(format!("{object} shows {first} and {value} as version {version:?}"));
        }
        self.took_effect(value)
    }

    fn took_effect(&mut self, value: &str) -> Option<String> {
        let version = self.named.get(value)?;
        let first = self.replaced.entry(version.clone()).or_insert_with(|| value.to_owned());
        if first != value {
            return Some(format!("{first} and {value} have both replaced {version:?}"));
        }
        self.refused.contains(value).then(|| format!("{value} was refused, and is written"))
    }

    fn updated(&mut self, value: &str, outcome: CallOutcome) -> Option<String> {
        match outcome {
            CallOutcome::Done => self.took_effect(value),
            CallOutcome::Refused => {
                self.refused.insert(value.to_owned());
                let first = self.replaced.get(self.named.get(value)?)?;
                (first == value).then(|| format!("{value} is written, and was refused"))
            }
            CallOutcome::Unknown => None,
        }
    }
}

impl Invariant for OneChange {
    fn name(&self) -> &'static str {
        "S24"
    }

    fn cases(&self) -> &Cases {
        &self.cases
    }

    fn observe(&mut self, seen: &Observation) -> Vec<Violation> {
        #[expect(clippy::wildcard_enum_match_arm, reason = "three facts concern it")]
        let wrong = match &seen.fact {
            Fact::Admin(AdminStep::Read(read)) => self.read(read),
            Fact::Admin(AdminStep::Updating(Versioned { object, version, value })) => {
                self.named.insert(value.clone(), (object.clone(), *version));
                None
            }
            Fact::Admin(AdminStep::Updated(value, outcome)) => {
                self.cases.judge(Rule::Changes);
                self.updated(value, *outcome)
            }
            _ => None,
        };
        wrong.map(|text| violation("S24", seen, text)).into_iter().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::super::fixtures::judge;
    use super::*;
    use crate::oracle::CallOutcome::{Done, Refused, Unknown};

    fn versioned(second: i64, value: &str) -> Versioned {
        let version = WallTime::from_unix_secs(second);
        Versioned { object: "gateway".to_owned(), version, value: value.to_owned() }
    }

    /// Counts the violations of two changes of version 1, and of the reads that follow them.
    fn found(outcomes: [CallOutcome; 2], reads: &[(i64, &str)]) -> usize {
        let sent = ["a", "b"].map(|value| AdminStep::Updating(versioned(1, value)));
        let ended = ["a", "b"].into_iter().zip(outcomes);
        let ended = ended.map(|(value, outcome)| AdminStep::Updated(value.to_owned(), outcome));
        let reads = reads.iter().map(|(second, value)| AdminStep::Read(versioned(*second, value)));
        let steps = sent.into_iter().chain(ended).chain(reads);
        judge(&mut OneChange::default(), steps.map(Fact::Admin)).len()
    }

    #[test]
    fn one_change_of_a_version_passes_whether_it_is_acknowledged_or_not() {
        assert_eq!(found([Done, Refused], &[(2, "a"), (2, "a")]), 0);
        assert_eq!(found([Unknown, Unknown], &[(1, ""), (2, "b")]), 0);
    }

    #[test]
    fn a_second_change_a_refused_one_and_a_reused_version_are_caught() {
        assert_eq!(found([Done, Done], &[]), 1);
        assert_eq!(found([Done, Unknown], &[(3, "b")]), 1);
        assert_eq!(found([Refused, Unknown], &[(2, "a")]), 1);
        assert_eq!(found([Done, Refused], &[(1, ""), (1, "a")]), 1);
    }
}
