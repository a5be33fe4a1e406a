//! Counts what a migration does.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use api::wire::{MigrationCount, MigrationRemark};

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
/// The API names so many objects for each remark.
const NAMED_IN_API_MAX: usize = 20;
const REMARKS_IN_API_MAX: usize = 200;

/// Clones share their counts, so that the API can show a run's progress.
#[derive(Clone, Default)]
pub struct Report(Arc<Mutex<Counts>>);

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

    /// Returns the counts of each kind of object.
    pub fn rows(&self) -> [MigrationCount; KINDS.len()] {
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

    /// Returns whether any object was looked at.
    pub fn has_counts(&self) -> bool {
        !self.counts().actions.is_empty()
    }

    /// Returns whether nothing was refused.
    pub fn is_whole(&self) -> bool {
        self.counts().actions.keys().all(|(_, action)| action != "refused")
    }

    /// Returns each remark with the objects that it is about.
    pub fn remarks(&self) -> BTreeMap<String, Vec<String>> {
        self.counts().remarks.clone()
    }

    pub(super) fn first_remarks(&self) -> Vec<MigrationRemark> {
        let remark = |(text, objects): (&String, &Vec<String>)| MigrationRemark {
            text: text.clone(),
            objects: objects.iter().take(NAMED_IN_API_MAX).cloned().collect(),
            count: objects.len() as u64,
        };
        self.counts().remarks.iter().take(REMARKS_IN_API_MAX).map(remark).collect()
    }
}
