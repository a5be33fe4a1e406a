//! Tests the simulator's invariant checkers by enabling planted bugs, which are deliberate defects
//! in the node code. The output shows how many random seeds must be simulated before the checkers
//! detect each bug.
//!
//! `cargo sim sabotage` enables, in turn, each bug listed in [`planted_bugs`]. Each bug has a
//! scenario that is designed to expose it. The command simulates the bug's scenario with
//! consecutive seeds. Each such series of simulations is called a trial. A trial ends when every
//! checker that is expected to detect the planted bug has reported it. No two trials for the same
//! bug share a seed. The median number of runs needed to detect a planted bug indicates how quickly
//! a similar real bug would be found. `cargo sim canary` enables one planted bug that the checkers
//! should always detect. If `cargo sim canary` fails to detect its bug, the checkers are broken and
//! a passing simulation proves nothing.
//!
//! `cargo sim sabotage --until-caught` is a quick mode that moves on as soon as each bug has been
//! detected once. To save time, `--until-caught` starts with a seed that is known to expose the
//! bug, and ends each run at the moment of detection. The module [`catches`] has that seed.

use std::collections::BTreeSet;
use std::sync::Mutex;

use clap::Args;
use planted_bugs::Bug;
use serde::Serialize;

use super::catches::{self, Catch};
use super::meta;
use super::subprocess::{self, RunOptions};
use super::{ExitStatus, complain, parse_bug, print_line};
use crate::measures::Measure;
use crate::runtime::locked;
use crate::world::Report;

/// The default value of the `--tries` option.
const TRIES: u64 = 20;
/// The maximum number of simulations that one trial runs while searching for a bug. Each simulation
/// uses a different random seed. A trial fails if the checkers have not detected the planted bug
/// within this many seeds.
const SEEDS_MAX: u64 = 40;
/// The name of the determinism checker, which compares the output of two processes that use the
/// same seed.
const DETERMINISM: &str = "S23";
/// `cargo sim canary` enables this bug and runs the simulation with this seed. The checkers detect
/// this bug with any seed.
const CANARY: (Bug, u64) = (Bug::DedupOff, 1);

/// The options of `cargo sim sabotage`.
#[derive(Args, Debug)]
pub(super) struct SabotageArgs {
    /// Test only the named bug instead of all deliberately planted bugs.
    #[arg(long, value_name = "NAME", value_parser = parse_bug)]
    bug: Option<Bug>,
    /// How many times to repeat the search for each bug. Each search runs the simulation with one
    /// seed after another until the bug is detected. No two searches for the same bug share a seed.
    #[arg(long, default_value_t = TRIES, value_parser = clap::value_parser!(u64).range(1..=10_000))]
    tries: u64,
    /// Move on to the next planted bug as soon as the current bug has been detected once.
    /// `make test` uses this mode. The search for each bug starts with a seed that exposed it
    /// in an earlier run.
    #[arg(long, conflicts_with = "tries")]
    until_caught: bool,
    /// Save the seed that exposed each bug to sim/planted/catches.txt.
    #[arg(long, requires = "until_caught")]
    record: bool,
    /// Print the results as JSON, with one object for each bug that was injected.
    #[arg(long)]
    json: bool,
}

/// Records how quickly one checker detected a planted bug.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
struct CheckerDetection {
    checker: String,
    /// How many simulations this checker needed to detect the bug. The search is repeated several
    /// times, and each successful search adds one entry.
    seeds: Vec<u64>,
}

impl CheckerDetection {
    /// Returns the median number of simulation runs that this checker needed to detect the bug. For
    /// an even number of values, returns the lower of the two middle values.
    fn median(&self) -> Option<u64> {
        let mut sorted = self.seeds.clone();
        sorted.sort_unstable();
        sorted.get(sorted.len().saturating_sub(1) / 2).copied()
    }
}

/// The results of all detection trials for one planted bug.
#[derive(Clone, Debug, Serialize)]
struct Detection {
    bug: String,
    breaks: String,
    scenario: String,
    /// The number of trials run so far. No further trials are run after a trial fails to detect the
    /// bug.
    tries: u64,
    checkers: Vec<CheckerDetection>,
    /// Additional checkers that detected the bug, although they are not listed as required for this
    /// bug.
    also: BTreeSet<String>,
    /// The random seed of the most recent simulation run.
    #[serde(skip)]
    last_seed: u64,
}

impl Detection {
    fn of(catch: &Catch) -> Self {
        let blank =
            |checker: &String| CheckerDetection { checker: checker.clone(), seeds: Vec::new() };
        Self {
            bug: catch.bug.name().to_owned(),
            breaks: catch.bug.breaks().to_owned(),
            scenario: catch.scenario.clone(),
            tries: 0,
            checkers: catch.checkers.iter().map(blank).collect(),
            also: BTreeSet::new(),
            last_seed: 0,
        }
    }

    fn is_caught(&self) -> bool {
        self.checkers.iter().all(|one| one.seeds.len() as u64 == self.tries)
    }

    /// Runs one trial, with one simulation per seed. The trial stops as soon as all the expected
    /// checkers have detected the bug.
    ///
    /// * `violated_checkers`: a callback that simulates one seed. The callback returns the names of
    ///   the checkers that reported a failure.
    /// * Returns the number of seeds simulated. Call [`Self::is_caught`] to find out whether the
    ///   bug was detected.
    /// * Errors: a simulation exited without producing a report.
    fn try_with(
        &mut self,
        seeds: impl IntoIterator<Item = u64>,
        mut violated_checkers: impl FnMut(u64) -> Result<BTreeSet<String>, String>,
    ) -> Result<u64, String> {
        self.tries += 1;
        let mut count = 0;
        for seed in seeds {
            (count, self.last_seed) = (count + 1, seed);
            for name in violated_checkers(seed)? {
                match self.checkers.iter_mut().find(|one| one.checker == name) {
                    Some(one) if (one.seeds.len() as u64) < self.tries => one.seeds.push(count),
                    Some(_) => {}
                    None => drop(self.also.insert(name)),
                }
            }
            if self.is_caught() {
                break;
            }
        }
        Ok(count)
    }
}

/// Simulates one seed with a planted bug enabled. Returns the names of the checkers that reported a
/// failure.
///
/// Errors: the simulation exited without producing a report.
fn violated_checkers(
    catch: &Catch,
    seed: u64,
    until_caught: bool,
) -> Result<BTreeSet<String>, String> {
    let path = catch.path();
    let extras = RunOptions { until_caught, ..RunOptions::with_bugs(&[catch.bug]) };
    if catch.checkers == [DETERMINISM] {
        let (_, compared) = meta::compare(&path, seed, &extras)?;
        return Ok(if compared.is_ok() { [].into() } else { [DETERMINISM.to_owned()].into() });
    }
    subprocess::run(&path, seed, &extras).map(|(_, report)| checkers_of(&report))
}

/// Returns the names of all checkers that reported a failure in a run, such as `S7` or `V1`, and
/// of the measures beyond their limits. Any other unmet expectation is listed as `expect`.
fn checkers_of(report: &Report) -> BTreeSet<String> {
    let unmet = report.unmet.iter().map(|text| match text.split_once(':') {
        Some((name, _)) if name.starts_with('V') || Measure::named(name).is_some() => {
            name.to_owned()
        }
        Some(_) | None => "expect".to_owned(),
    });
    let unreached = report.unreached.first().map(|_| "expect".to_owned());
    report.violations.iter().map(|(name, _)| name.clone()).chain(unmet).chain(unreached).collect()
}

/// Runs up to `tries` trials to measure how quickly the checkers detect a planted bug. If one trial
/// fails to detect the bug, the remaining trials are skipped.
///
/// * `known`: a random seed that exposed this bug in the past. The first simulation run uses this
///   seed.
/// * Errors: a simulation exited without producing a report.
fn detect(catch: &Catch, tries: u64, known: Option<u64>) -> Result<Detection, String> {
    let mut detection = Detection::of(catch);
    let mut first = 0;
    while detection.tries < tries && detection.is_caught() {
        let known = known.filter(|_| detection.tries == 0);
        let others = (first..first + SEEDS_MAX).filter(|seed| Some(*seed) != known);
        let seeds = detection.try_with(known.into_iter().chain(others), |seed| {
            violated_checkers(catch, seed, tries == 1)
        })?;
        let (name, tried) = (catch.bug.name(), detection.tries);
        let outcome = if detection.is_caught() { "caught" } else { "NOT CAUGHT" };
        complain(&format!("{name}: try {tried} of {tries}: {outcome} after {seeds} seeds"));
        first += seeds;
    }
    Ok(detection)
}

/// For each planted bug that was detected, saves the random seed that exposed it.
fn record<'h>(detections: impl Iterator<Item = &'h Detection>) -> Result<(), String> {
    let mut catches = catches::read()?;
    for detection in detections.filter(|detection| detection.is_caught()) {
        let own = catches.iter_mut().filter(|catch| catch.bug.name() == detection.bug);
        own.for_each(|catch| catch.seed = detection.last_seed);
    }
    catches::write(&catches)
}

/// Enables each planted bug in turn, and prints which checkers detected it.
///
/// Errors: the file of [`catches`] cannot be used.
pub(super) fn run(args: &SabotageArgs) -> Result<ExitStatus, String> {
    let mut catches = catches::read()?;
    catches.retain(|catch| args.bug.is_none_or(|bug| bug == catch.bug));
    let tries = if args.until_caught { 1 } else { args.tries };
    let next = Mutex::new(catches.iter().enumerate());
    let detections = Mutex::new(Vec::new());
    std::thread::scope(|scope| {
        for _ in 0..subprocess::workers() {
            scope.spawn(|| {
                while let Some((place, catch)) = { locked(&next).next() } {
                    let result = detect(catch, tries, args.until_caught.then_some(catch.seed));
                    locked(&detections).push((place, catch.bug, result));
                }
            });
        }
    });
    let mut detections = locked(&detections);
    detections.sort_by_key(|(place, ..)| *place);
    if args.record {
        record(detections.iter().filter_map(|(_, _, result)| result.as_ref().ok()))?;
    }
    let mut code = ExitStatus::Fine;
    let mut table = vec![head()];
    for (_, bug, result) in detections.iter() {
        match result {
            Ok(detection) => {
                if !detection.is_caught() && code == ExitStatus::Fine {
                    code = ExitStatus::Violated;
                }
                match args.json {
                    true => print_line(&serde_json::to_string(detection).unwrap_or_default()),
                    false => table.extend(rows(detection)),
                }
            }
            Err(why) => {
                complain(&format!("{}: {why}", bug.name()));
                code = ExitStatus::Unusable;
            }
        }
    }
    if !args.json {
        print(&table);
    }
    Ok(code)
}

/// One row of the table that `cargo sim sabotage` prints.
type Row = [String; 7];

fn head() -> Row {
    ["bug", "checker", "scenario", "caught", "median", "most", "also seen by"].map(str::to_owned)
}

/// Returns one table row for each checker that is expected to detect the bug.
fn rows(detection: &Detection) -> Vec<Row> {
    let also: Vec<&str> = detection.also.iter().map(String::as_str).collect();
    let row = |one: &CheckerDetection| {
        let figure = |value: Option<u64>| value.map_or_else(|| "-".to_owned(), |v| v.to_string());
        let caught = one.seeds.len() as u64 == detection.tries;
        let missed = if caught { String::new() } else { format!("NOT CAUGHT in {SEEDS_MAX}; ") };
        [
            detection.bug.clone(),
            one.checker.clone(),
            detection.scenario.clone(),
            format!("{}/{}", one.seeds.len(), detection.tries),
            figure(one.median()),
            figure(one.seeds.iter().max().copied()),
            missed + &also.join(" "),
        ]
    };
    detection.checkers.iter().map(row).collect()
}

/// Prints a table with aligned columns. Numbers are right-aligned.
fn print(table: &[Row]) {
    let width = |column: usize| table.iter().map(|row| row[column].len()).max().unwrap_or(0);
    let [bug, checker, scenario, caught, median, most] = [0, 1, 2, 3, 4, 5].map(width);
    for [a, b, c, d, e, f, g] in table {
        let line = format!(
            "{a:<bug$}  {b:<checker$}  {c:<scenario$}  {d:>caught$}  {e:>median$}  {f:>most$}  {g}"
        );
        print_line(line.trim_end());
    }
}

/// Runs one simulation with a deliberate bug ([`CANARY`]) enabled, and verifies that the expected
/// checker reports it.
///
/// Errors: the file of [`catches`] cannot be used, or the run has left no report.
pub(super) fn canary() -> Result<ExitStatus, String> {
    let (bug, seed) = CANARY;
    let catch = Catch::of(bug)?;
    let checker = &catch.checkers[0];
    let about = format!("{} in {}, seed {seed}", bug.name(), catch.path().display());
    let violated = violated_checkers(&catch, seed, false)?;
    if violated.contains(checker) {
        print_line(&format!("the checkers work: {checker} has caught {about}"));
        return Ok(ExitStatus::Fine);
    }
    let heard = violated.into_iter().collect::<Vec<_>>().join(" ");
    let heard = if heard.is_empty() { "none".to_owned() } else { heard };
    complain(&format!("{checker} has missed {about}; checkers that failed: {heard}"));
    Ok(ExitStatus::Violated)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn awaiting(checkers: &[&str]) -> Detection {
        let checkers = checkers.iter().map(|checker| (*checker).to_owned()).collect();
        Detection::of(&Catch { bug: Bug::DedupOff, scenario: "s".to_owned(), seed: 0, checkers })
    }

    /// Returns a mock simulation in which `checker` reports a failure for every seed that is a
    /// multiple of `n`.
    fn every(checker: &str, n: u64) -> impl FnMut(u64) -> Result<BTreeSet<String>, String> {
        move |seed| {
            let speaks = seed.is_multiple_of(n);
            Ok(if speaks { [checker.to_owned()].into() } else { [].into() })
        }
    }

    #[test]
    fn each_try_counts_from_where_the_last_one_ended() {
        let mut detection = awaiting(&["S6"]);
        let mut first = 1;
        for _ in 0..3 {
            first += detection.try_with(first.., every("S6", 5)).unwrap();
        }
        assert_eq!(detection.checkers[0].seeds, [5, 5, 5]);
        assert!(detection.is_caught() && first == 16);
        assert_eq!(detection.try_with(first..first + 9, every("S7", 2)).unwrap(), 9);
        assert!(!detection.is_caught());
        assert_eq!(detection.also, ["S7".to_owned()].into());
        assert!(rows(&detection)[0][6].starts_with("NOT CAUGHT"), "{:?}", rows(&detection));
    }

    #[test]
    fn a_bug_with_three_checkers_is_caught_when_all_have_seen_it() {
        let mut detection = awaiting(&["S1", "S6", "S7"]);
        let each = |seed: u64| {
            Ok([["S1", "S6", "S7"][usize::try_from(seed % 3).unwrap()].to_owned()].into())
        };
        assert_eq!(detection.try_with(0.., each).unwrap(), 3);
        let needed: Vec<_> = detection.checkers.iter().map(|one| one.seeds.clone()).collect();
        assert_eq!(needed, [[1], [2], [3]]);
        assert_eq!(rows(&detection).len(), 3);
    }

    #[test]
    fn the_median_is_the_lower_of_two() {
        let of = |seeds: &[u64]| {
            CheckerDetection { checker: String::new(), seeds: seeds.to_vec() }.median()
        };
        assert_eq!(
            [of(&[]), of(&[7]), of(&[9, 1]), of(&[5, 1, 9])],
            [None, Some(7), Some(1), Some(5)]
        );
    }
}
