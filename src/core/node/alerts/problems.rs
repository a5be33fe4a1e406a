//! Makes the one list of problems: what a search has just found, and the alerts that are open.
//!
//! An alert is a problem that has lasted. So the list has all alerts in their own words, and also
//! what will become one if it stays.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use reports::alert_text::is_critical;
use store::alerts::Alert;

use super::rules::Finding;
use super::{Findings, View};

/// One problem.
#[derive(Clone, Debug)]
pub struct Problem {
    /// Its alert, or the one that it would become.
    pub alert: Alert,
    /// Whether that alert is open.
    pub is_raised: bool,
}

impl Findings {
    /// Returns these findings and the open alerts, the critical ones first.
    pub fn problems(&self, view: &View) -> Vec<Problem> {
        let mut all = BTreeMap::new();
        for (key, found) in &self.found {
            let Finding { name, detail, count } = found.clone();
            let since = view.now.wall;
            let alert = Alert { key: *key, name, detail, count, told_count: count, since };
            all.insert(*key, Problem { alert, is_raised: false });
        }
        for open in view.state.alerts().open().chain(view.own.open()) {
            let mut alert = open.clone();
            // An alert keeps the cause that it began with, which may have changed since.
            if let Some(found) = self.found.get(&alert.key) {
                (alert.detail, alert.count) = (found.detail.clone(), found.count);
            }
            if let Some(values) = self.values.get(&alert.key) {
                alert.detail.clone_from(&values.detail);
            }
            all.insert(alert.key, Problem { alert, is_raised: true });
        }
        let mut all: Vec<_> = all.into_values().collect();
        all.sort_by_key(|Problem { alert, .. }| {
            (Reverse(is_critical(alert.key.kind)), alert.key.kind)
        });
        all
    }
}
