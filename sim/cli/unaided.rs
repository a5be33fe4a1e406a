//! Counts the planted bugs that a swarm finds by itself.
//!
//! Each seed runs once with all bugs that are still unfound. If that fails, it runs with each half
//! of them, and so on. A bug counts only if the seed fails with it alone, and passes without it.
//! One bug can hide another, so the count is a lower bound.

use std::collections::BTreeSet;
use std::ops::Range;
use std::path::Path;
use std::sync::Mutex;

use planted_bugs::Bug;

use super::subprocess::{self, RunOptions};
use super::{ExitStatus, load, print_line};
use crate::runtime::locked;

/// Errors: the scenario cannot be used.
pub(super) fn run(path: &Path, seeds: Range<u64>) -> Result<ExitStatus, String> {
    load::load(path)?;
    let unfound = Mutex::new(BTreeSet::from_iter(Bug::ALL.iter().copied()));
    let waiting = Mutex::new(seeds.clone());
    std::thread::scope(|scope| {
        for _ in 0..subprocess::workers() {
            scope.spawn(|| {
                while let Some(seed) = { locked(&waiting).next() } {
                    try_seed(path, seed, &unfound);
                }
            });
        }
    });
    let unfound: Vec<_> = locked(&unfound).iter().map(|bug| bug.name()).collect();
    let (all, seeds) = (Bug::ALL.len(), seeds.end - seeds.start);
    print_line(&format!("not found: {}", unfound.join(" ")));
    print_line(&format!("{seeds} seeds have found {} of {all} bugs", all - unfound.len()));
    Ok(ExitStatus::Fine)
}

fn try_seed(path: &Path, seed: u64, unfound: &Mutex<BTreeSet<Bug>>) {
    let fails = |bugs: &[Bug]| {
        let run = subprocess::run(path, seed, &RunOptions::with_bugs(bugs));
        !run.is_ok_and(|(_, report)| report.exit_code() == 0)
    };
    let suspects: Vec<_> = locked(unfound).iter().copied().collect();
    let found = culprits(&suspects, &fails);
    if !found.is_empty() && fails(&[]) {
        return print_line(&format!("seed {seed} fails without a planted bug"));
    }
    for bug in found {
        if locked(unfound).remove(&bug) {
            print_line(&format!("seed {seed} finds {}", bug.name()));
        }
    }
}

/// Returns the suspects with which a run fails when each is planted alone.
fn culprits(suspects: &[Bug], fails: &impl Fn(&[Bug]) -> bool) -> Vec<Bug> {
    match suspects {
        [] => Vec::new(),
        _ if !fails(suspects) => Vec::new(),
        [bug] => vec![*bug],
        _ => {
            let (first, second) = suspects.split_at(suspects.len() / 2);
            [culprits(first, fails), culprits(second, fails)].concat()
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[test]
    fn halving_finds_the_bugs_that_fail_alone_in_few_runs() {
        let (alone, pair) = ([Bug::DedupOff, Bug::HashOrder], [Bug::StaleDisk, Bug::TooLoud]);
        let runs = Cell::new(0);
        let fails = |bugs: &[Bug]| {
            runs.set(runs.get() + 1);
            alone.iter().any(|bug| bugs.contains(bug)) || pair.iter().all(|bug| bugs.contains(bug))
        };
        assert_eq!(culprits(Bug::ALL, &fails), alone);
        assert!(runs.get() < 40, "{runs:?}");
    }
}
