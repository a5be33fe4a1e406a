//! Keeps the violations of a run, and can end the run when a planted bug is caught.

use std::future::poll_fn;
use std::pin::pin;
use std::task::{Poll, Waker};

use super::Record;
use crate::invariants::Violation;
use crate::runtime::locked;

/// Maximum number of violations that a report lists for one invariant.
const EACH_MAX: usize = 5;

#[derive(Default)]
pub(super) struct Violations {
    pub(super) listed: Vec<Violation>,
    /// The checkers after whose violations the run ends. If there are none, it goes on.
    awaited: Vec<String>,
    run: Option<Waker>,
}

impl Violations {
    pub(super) fn add(&mut self, violation: Violation) {
        let same = |known: &&Violation| known.invariant == violation.invariant;
        if self.listed.iter().filter(same).count() < EACH_MAX {
            self.listed.push(violation);
        }
        if self.is_caught() {
            self.run.iter().for_each(Waker::wake_by_ref);
        }
    }

    fn is_caught(&self) -> bool {
        let has = |checker: &String| self.listed.iter().any(|one| one.invariant == checker);
        !self.awaited.is_empty() && self.awaited.iter().all(has)
    }
}

impl Record {
    /// Lets the run end as soon as each of these checkers has found a violation.
    pub fn end_after(&self, checkers: Vec<String>) {
        locked(&self.0).violations.awaited = checkers;
    }

    /// Drives `run` to its end, or to that of [`Self::end_after`]. It sets no timer, because that
    /// would change the course of a seed.
    pub(in crate::world) async fn drive(&self, run: impl Future<Output = ()>) {
        let mut run = pin!(run);
        let step = poll_fn(|context| {
            let mut inner = locked(&self.0);
            inner.violations.run = Some(context.waker().clone());
            if inner.violations.is_caught() {
                return Poll::Ready(());
            }
            drop(inner);
            run.as_mut().poll(context)
        });
        step.await;
    }
}
