//! Simulates a set of scenarios, each with the seeds listed in its scenario file. The simulations
//! run on all CPU cores, and the longest are started first.

use std::cmp::Reverse;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::{Duration, Instant};

use scenario::Scenario;

use super::subprocess::{self, RunOptions};
use super::{ExitStatus, complain, load, print_line};
use crate::invariants::Cases;
use crate::runtime::locked;

/// Roughly how many progress lines are printed over the whole batch of runs.
const PROGRESS_LINES: usize = 10;
/// How many of the slowest runs are listed in the final summary.
const LONGEST: usize = 5;

/// Each run belongs to exactly one tier.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum Tier {
    /// What `make test` runs.
    First,
    /// What `make test-full` adds: the long scenarios.
    Second,
}

/// The simulation of one scenario with one seed.
#[derive(Clone, Debug)]
struct Job {
    /// The checker that must object.
    violates: Option<String>,
    path: PathBuf,
    seed: u64,
    /// The run's estimated relative CPU cost: its simulated duration in seconds multiplied by its
    /// node count.
    weight: u64,
    tier: Tier,
}

/// The combined results of all runs completed so far.
#[derive(Debug)]
struct Outcome {
    code: ExitStatus,
    done: usize,
    failed: usize,
    took: Vec<(Duration, String)>,
    cases: Cases,
}

/// Simulates each scenario with the seeds listed in its file, plus any seeds in the `seeds` range.
///
/// * `tier`: `None` for both.
/// * `floors`: whether to print what the checkers have judged, and to fail below their floors.
pub(super) fn run(
    scenarios: &[PathBuf],
    seeds: Option<Range<u64>>,
    tier: Option<Tier>,
    floors: bool,
) -> ExitStatus {
    let mut jobs = Vec::new();
    for path in scenarios {
        match load::load(path) {
            Ok(scenario) => jobs.extend(jobs_of(path, &scenario, seeds.clone())),
            Err(why) => {
                complain(&why);
                return ExitStatus::Unusable;
            }
        }
    }
    jobs.retain(|job| tier.is_none_or(|tier| job.tier == tier));
    // Worker threads pop jobs from the end of the list, so this sort order makes the longest runs
    // start first. Starting the longest runs first keeps all CPU cores busy until nearly the end of
    // the batch.
    jobs.sort_by_key(|job| job.weight);
    let (total, since) = (jobs.len(), now());
    let waiting = Mutex::new(jobs);
    let fresh = Outcome {
        code: ExitStatus::Fine,
        done: 0,
        failed: 0,
        took: Vec::new(),
        cases: Cases::default(),
    };
    let outcome = Mutex::new(fresh);
    std::thread::scope(|scope| {
        for _ in 0..subprocess::workers() {
            scope.spawn(|| {
                loop {
                    let Some(job) = locked(&waiting).pop() else { break };
                    let begun = now();
                    let said = judge(&job);
                    locked(&outcome).take(&job, said, begun.elapsed(), total);
                }
            });
        }
    });
    let mut outcome = locked(&outcome);
    outcome.took.sort_by_key(|(took, _)| Reverse(*took));
    for (took, name) in outcome.took.iter().take(LONGEST) {
        print_line(&format!("  {:>6.1} s {name}", took.as_secs_f64()));
    }
    if floors {
        outcome.cases.table().iter().for_each(|line| print_line(line));
        for complaint in outcome.cases.below_floors() {
            print_line(&complaint);
            outcome.code = outcome.code.worse(ExitStatus::Unmet);
        }
    }
    let (done, failed) = (outcome.done, outcome.failed);
    let (count, took) = (scenarios.len(), since.elapsed().as_secs());
    print_line(&format!("{done} runs of {count} scenarios in {took} s: {failed} failed"));
    outcome.code
}

/// Returns the current time on the real clock, for measuring how long the runs take.
#[expect(clippy::disallowed_methods, reason = "a measurement, outside of any simulated world")]
fn now() -> Instant {
    Instant::now()
}

/// Returns one job for each seed of a scenario. The seeds listed in the scenario file are merged
/// with the `seeds` argument, and duplicates are removed.
fn jobs_of(path: &Path, scenario: &Scenario, seeds: Option<Range<u64>>) -> Vec<Job> {
    let simulated = scenario.duration.0 + scenario.settle.0;
    let weight = simulated.as_secs() * u64::from(scenario.nodes.count);
    let range = seeds.unwrap_or(0..0);
    let tier = if scenario.long { Tier::Second } else { Tier::First };
    let mut all: Vec<u64> = range.chain(scenario.seeds.clone()).collect();
    all.sort_unstable();
    all.dedup();
    let job = |seed| Job {
        violates: scenario.violates.clone(),
        path: path.to_owned(),
        seed,
        weight,
        tier,
    };
    all.into_iter().map(job).collect()
}

/// Simulates one seed. Returns the run's exit code, a message for each invariant violation and
/// each unmet expectation, and the cases of its checkers.
fn judge(job: &Job) -> (ExitStatus, Vec<String>, Cases) {
    match subprocess::run(&job.path, job.seed, &RunOptions::default()) {
        Err(why) => (ExitStatus::Unusable, vec![why], Cases::default()),
        Ok((_, report)) => {
            let code = super::once::verdict(job.violates.as_deref(), &report);
            let failures = if code == ExitStatus::Fine { Vec::new() } else { report.failures() };
            (code, failures, report.cases)
        }
    }
}

impl Outcome {
    fn take(
        &mut self,
        job: &Job,
        (code, why, cases): (ExitStatus, Vec<String>, Cases),
        took: Duration,
        total: usize,
    ) {
        let name = format!("{} --seed {}", job.path.display(), job.seed);
        for text in why {
            print_line(&format!("cargo sim {name}: {text}"));
        }
        self.cases.add(&cases);
        self.done += 1;
        self.failed += usize::from(code != ExitStatus::Fine);
        self.code = self.code.worse(code);
        self.took.push((took, name));
        if self.done.is_multiple_of((total / PROGRESS_LINES).max(1)) {
            complain(&format!("  {} of {total} runs", self.done));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_seed_that_is_pinned_and_in_the_range_runs_once() {
        let mut scenario = Scenario::parse("x.toml", "title = \"x\"\nduration = \"1m\"").unwrap();
        scenario.seeds = vec![1, 70];
        let seeds = |range| {
            let jobs = jobs_of(Path::new("x.toml"), &scenario, range);
            jobs.into_iter().map(|job| job.seed).collect::<Vec<_>>()
        };
        assert_eq!(seeds(Some(0..3)), [0, 1, 2, 70]);
        assert_eq!(seeds(None), [1, 70]);
    }
}
