//! Counts the cases that each rule has judged, and those that an exemption has excused.
//!
//! A run without a violation proves only as much as its checkers have judged. A case is *excused*
//! if the checker would have passed it whatever the server had done.

mod exemptions;
#[cfg(test)]
pub(super) mod ledgers;
mod rules;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

pub use exemptions::Exemption;
pub use rules::Rule;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Count {
    judged: u64,
    excused: BTreeMap<Exemption, u64>,
}

impl Count {
    /// Returns the share of judged cases in percent, rounded down. `None` without any case.
    fn percent(&self) -> Option<u64> {
        (100 * self.judged).checked_div(self.judged + self.excused.values().sum::<u64>())
    }
}

/// The cases of one checker, of one run, or of many runs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cases(BTreeMap<Rule, Count>);

impl Cases {
    /// Counts one case as judged.
    pub fn judge(&mut self, rule: Rule) {
        self.count(rule, None, 1);
    }

    /// Counts one case as excused.
    pub fn excuse(&mut self, rule: Rule, exemption: Exemption) {
        self.count(rule, Some(exemption), 1);
    }

    /// Counts one case, and returns whether the rule applies to it.
    #[must_use]
    pub fn applies(&mut self, rule: Rule, exemption: Option<Exemption>) -> bool {
        self.count(rule, exemption, 1);
        exemption.is_none()
    }

    /// Counts several cases that have the same exemption, or none.
    pub fn count(&mut self, rule: Rule, exemption: Option<Exemption>, cases: usize) {
        assert!(
            exemption.is_none_or(|one| rule.exemptions().contains(&one)),
            "the table of rules does not grant {exemption:?} to {rule:?}"
        );
        if cases == 0 {
            return;
        }
        let count = self.0.entry(rule).or_default();
        let sum = match exemption {
            Some(exemption) => count.excused.entry(exemption).or_default(),
            None => &mut count.judged,
        };
        *sum += cases as u64;
    }

    /// Adds the cases of another checker or run.
    pub fn add(&mut self, other: &Self) {
        for (rule, more) in &other.0 {
            let count = self.0.entry(*rule).or_default();
            count.judged += more.judged;
            for (exemption, cases) in &more.excused {
                *count.excused.entry(*exemption).or_default() += cases;
            }
        }
    }

    /// Returns the rules that have judged no case.
    pub fn idle(&self) -> impl Iterator<Item = Rule> {
        let is_idle = |rule: &Rule| self.0.get(rule).is_none_or(|count| count.judged == 0);
        Rule::ALL.iter().copied().filter(is_idle)
    }

    /// Returns a complaint for each rule that has judged nothing, or less than its floor.
    pub fn below_floors(&self) -> Vec<String> {
        let complaint = |rule: &Rule| {
            let (name, floor) = (rule.name(), rule.floor_percent());
            let Some(percent) = self.0.get(rule).and_then(Count::percent) else {
                return Some(format!("{name} has had no case"));
            };
            (percent < floor).then(|| {
                format!("{name} has judged {percent} % of its cases; its floor is {floor} %")
            })
        };
        Rule::ALL.iter().filter_map(complaint).collect()
    }

    /// Returns a table with a line for each rule.
    pub fn table(&self) -> Vec<String> {
        let row = |name: &str, judged: &str, share: &str, excused: &str| {
            format!("{name:<22} {judged:>9} {share:>6}  {excused}").trim_end().to_owned()
        };
        let rows = Rule::ALL.iter().map(|rule| {
            let count = self.0.get(rule).cloned().unwrap_or_default();
            let share = count.percent().map_or_else(String::new, |percent| format!("{percent} %"));
            let excused =
                count.excused.iter().map(|(one, cases)| format!("{} {cases}", one.name()));
            let excused = excused.collect::<Vec<_>>().join(", ");
            row(rule.name(), &count.judged.to_string(), &share, &excused)
        });
        [row("rule", "judged", "share", "excused")].into_iter().chain(rows).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn one_of_each() -> Cases {
        let mut cases = Cases::default();
        Rule::ALL.iter().for_each(|rule| cases.judge(*rule));
        cases
    }

    #[test]
    fn a_rule_that_judges_nothing_or_too_little_is_below_its_floor() {
        assert_eq!(Cases::default().below_floors().len(), Rule::ALL.len());
        let mut cases = one_of_each();
        assert!(cases.below_floors().is_empty());
        cases.count(Rule::ClassB, Some(Exemption::MissedWindow), 3);
        let complaints = cases.below_floors();
        assert_eq!(complaints.len(), 1);
        assert!(complaints[0].starts_with("S34 class has judged 25 %"), "{complaints:?}");
    }

    #[test]
    fn the_cases_of_runs_add_up_across_their_reports() {
        let mut run = one_of_each();
        run.excuse(Rule::ClassB, Exemption::MissedWindow);
        let mut sum: Cases = serde_json::from_str(&serde_json::to_string(&run).unwrap()).unwrap();
        sum.add(&run);
        let line = sum.table().into_iter().find(|line| line.starts_with("S34 class")).unwrap();
        let words: Vec<_> = line.split_whitespace().collect();
        assert_eq!(words, ["S34", "class", "2", "50", "%", "missed-window", "2"]);
    }

    #[test]
    #[should_panic(expected = "does not grant")]
    fn a_checker_cannot_use_an_exemption_that_the_table_does_not_list() {
        Cases::default().excuse(Rule::Keystreams, Exemption::MissedWindow);
    }

    #[test]
    fn each_exemption_belongs_to_a_rule() {
        for exemption in Exemption::ALL {
            let is_used = Rule::ALL.iter().any(|rule| rule.exemptions().contains(exemption));
            assert!(is_used, "{exemption:?}");
        }
    }
}
