//! Counts what a migration does, and prints it.

use std::collections::BTreeMap;

use client::CliError;
use serde_json::{Value, json};

use crate::print::{Printer, clean};

const KINDS: [&str; 9] = [
    "tenant",
    "application",
    "profile",
    "gateway",
    "device",
    "integration",
    "plan",
    "multicast group",
    "group member",
];
const ACTIONS: [&str; 5] = ["created", "changed", "unchanged", "kept", "refused"];
/// So many objects are named for each remark. JSON names all.
const NAMED_MAX: usize = 5;

#[derive(Default)]
pub(super) struct Report {
    counts: BTreeMap<(&'static str, String), u64>,
    /// Each remark with the objects that it is about.
    remarks: BTreeMap<String, Vec<String>>,
}

impl Report {
    pub(super) fn count(&mut self, kind: &'static str, action: &str) {
        *self.counts.entry((kind, action.to_lowercase())).or_default() += 1;
    }

    pub(super) fn note(&mut self, text: &str) {
        self.remarks.entry(format!("note: {text}")).or_default();
    }

    pub(super) fn remark(&mut self, kind: &str, name: &str, text: &str) {
        self.remarks.entry(text.to_owned()).or_default().push(format!("{kind} {name}"));
    }

    pub(super) fn keep(&mut self, kind: &'static str, name: &str, why: &str) {
        self.count(kind, "kept");
        self.remark(kind, name, &format!("kept: {why}"));
    }

    pub(super) fn refuse(&mut self, kind: &'static str, name: &str, why: &str) {
        self.count(kind, "refused");
        self.remark(kind, name, &format!("refused: {why}"));
    }

    /// Returns whether nothing was refused.
    pub(super) fn print(&self, out: &Printer, is_dry_run: bool) -> Result<bool, CliError> {
        let row = |kind: &'static str| {
            let count =
                |action: &str| self.counts.get(&(kind, action.to_owned())).copied().unwrap_or(0);
            let mut row: Value =
                ACTIONS.into_iter().map(|action| (action, count(action))).collect();
            row["kind"] = kind.into();
            row
        };
        let rows = KINDS.map(row);
        if out.json {
            let all = json!({"result": rows, "remarks": self.remarks, "dryRun": is_dry_run});
            out.line(&all.to_string())?;
        } else if !self.counts.is_empty() {
            let heads = ["KIND", "CREATED", "CHANGED", "UNCHANGED", "KEPT", "REFUSED"];
            out.table(&rows, heads, |row| heads.map(|head| row[head.to_lowercase()].clone()))?;
        }
        for (text, objects) in self.remarks.iter().filter(|_| !out.json) {
            let more = objects.len().checked_sub(NAMED_MAX).filter(|more| *more > 0);
            let more = more.map(|more| format!(" and {more} more")).unwrap_or_default();
            let named = objects[..objects.len().min(NAMED_MAX)].join(", ");
            out.line(&clean(&if named.is_empty() {
                text.clone()
            } else {
                format!("{text} ({named}{more})")
            }))?;
        }
        if is_dry_run && !out.json {
            out.line("This was a dry run: nothing was written.")?;
        }
        Ok(self.counts.keys().all(|(_, action)| action != "refused"))
    }
}
