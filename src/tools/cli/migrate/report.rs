//! Counts what a migration does, and prints it.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use api::wire::{MigrationCount, MigrationRemark};
use client::CliError;
use serde_json::json;

use crate::print::{Printer, cells, clean};

/// New kinds go last, because programs read the rows of the JSON report by their position.
const KINDS: [&str; 13] = [
    "tenant",
    "application",
    "profile",
    "gateway",
    "device",
    "integration",
    "plan",
    "multicast group",
    "group member",
    "user",
    "role",
    "relay gateway",
    "relay device",
];
/// So many objects are named for each remark. JSON names all.
const NAMED_MAX: usize = 5;
/// The same in the API, and the number of its remarks.
const NAMED_IN_API_MAX: usize = 20;
const REMARKS_IN_API_MAX: usize = 200;

/// Clones share their counts, so that the API can show a run's progress.
#[derive(Clone, Default)]
pub(super) struct Report(Arc<Mutex<Counts>>);

#[derive(Default)]
struct Counts {
    actions: BTreeMap<(&'static str, String), u64>,
    /// Each remark with the objects that it is about.
    remarks: BTreeMap<String, Vec<String>>,
}

impl Report {
    fn counts(&self) -> MutexGuard<'_, Counts> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn count(&self, kind: &'static str, action: &str) {
        *self.counts().actions.entry((kind, action.to_lowercase())).or_default() += 1;
    }

    pub(super) fn note(&self, text: &str) {
        self.counts().remarks.entry(format!("note: {text}")).or_default();
    }

    pub(super) fn remark(&self, kind: &str, name: &str, text: &str) {
        self.counts().remarks.entry(text.to_owned()).or_default().push(format!("{kind} {name}"));
    }

    pub(super) fn keep(&self, kind: &'static str, name: &str, why: &str) {
        self.count(kind, "kept");
        self.remark(kind, name, &format!("kept: {why}"));
    }

    pub(super) fn refuse(&self, kind: &'static str, name: &str, why: &str) {
        self.count(kind, "refused");
        self.remark(kind, name, &format!("refused: {why}"));
    }

    pub(super) fn rows(&self) -> [MigrationCount; KINDS.len()] {
        let counts = self.counts();
        KINDS.map(|kind| {
            let count =
                |action: &str| counts.actions.get(&(kind, action.to_owned())).map_or(0, |it| *it);
            MigrationCount {
                kind: kind.to_owned(),
                created: count("created"),
                changed: count("changed"),
                unchanged: count("unchanged"),
                kept: count("kept"),
                refused: count("refused"),
            }
        })
    }

    pub(super) fn first_remarks(&self) -> Vec<MigrationRemark> {
        let remark = |(text, objects): (&String, &Vec<String>)| MigrationRemark {
            text: text.clone(),
            objects: objects.iter().take(NAMED_IN_API_MAX).cloned().collect(),
            count: objects.len() as u64,
        };
        self.counts().remarks.iter().take(REMARKS_IN_API_MAX).map(remark).collect()
    }

    /// Returns whether nothing was refused.
    pub(super) fn print(&self, out: &Printer, is_dry_run: bool) -> Result<bool, CliError> {
        let rows = self.rows();
        let Counts { actions, remarks } = &*self.counts();
        if out.json {
            let all = json!({"result": rows, "remarks": remarks, "dryRun": is_dry_run});
            out.line(&all.to_string())?;
        } else if !actions.is_empty() {
            let heads = ["KIND", "CREATED", "CHANGED", "UNCHANGED", "KEPT", "REFUSED"];
            out.table(&rows, heads, |row| {
                cells![row.kind, row.created, row.changed, row.unchanged, row.kept, row.refused]
            })?;
        }
        for (text, objects) in remarks.iter().filter(|_| !out.json) {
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
        Ok(actions.keys().all(|(_, action)| action != "refused"))
    }
}
