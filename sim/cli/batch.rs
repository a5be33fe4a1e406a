//! Simulates a scenario with many seeds. Each seed runs in its own process, and at most one process
//! per CPU core runs at a time.

use std::collections::VecDeque;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use super::baseline::Baseline;
use super::subprocess::{self, RunOptions};
use super::tally::Tally;
use super::{ExitStatus, complain, meta, print_line, unusable};
use crate::runtime::locked;
use crate::world::Report;

/// Roughly how many progress updates the command prints while it works through a range of seeds.
const PROGRESS_LINES: u64 = 10;

/// The options for the simulation of many seeds.
#[derive(Clone, Debug, Default)]
pub(super) struct Options {
    /// The options that are passed to every simulation in the batch.
    pub(super) extras: RunOptions,
    /// Whether to print one JSON object per seed instead of text.
    pub(super) json: bool,
    /// Whether to continue with the remaining seeds after a failure.
    pub(super) keep_going: bool,
    /// With `Some(n)`, every n-th seed is also simulated in a second process, and the outputs are
    /// compared.
    pub(super) double: Option<u64>,
    /// The file for the results, which `cargo sim table` reads.
    pub(super) tally: Option<PathBuf>,
    /// The file with the sums of the measures, and whether it is written instead of compared.
    pub(super) baseline: Option<(PathBuf, bool)>,
}

/// The result of the simulation with one seed.
struct Run {
    seed: u64,
    result: Result<Report, String>,
    /// Whether two processes gave the same output for this seed. `Err` describes the first
    /// difference. The field is `None` if the simulation was not repeated in a second process.
    twin: Option<Result<(), String>>,
}

/// Simulates all seeds of a range, and prints a summary of the results.
pub(super) fn seeds(path: &Path, seeds: Range<u64>, options: &Options) -> ExitStatus {
    let total = seeds.end - seeds.start;
    // The operating system's counter for the CPU time of child processes might not start at zero,
    // which would inflate the reported total. `cargo run` starts this program with `exec`, so the
    // program inherits cargo's CPU time statistics. Cargo's statistics already include the CPU time
    // that the compiler used. Read the initial value now, so that it can be subtracted later.
    let before = subprocess::cpu_of_children();
    let waiting: Mutex<VecDeque<u64>> = Mutex::new(seeds.clone().collect());
    let tally = Mutex::new(Tally::new(path, seeds.clone()));
    std::thread::scope(|scope| {
        for _ in 0..subprocess::workers() {
            scope.spawn(|| {
                while let Some(seed) = next(&waiting) {
                    let run = run_one(path, seed, options);
                    let mut tally = locked(&tally);
                    if !count(&mut tally, run, total, options) {
                        locked(&waiting).clear();
                    }
                }
            });
        }
    });
    let mut tally = locked(&tally);
    tally.cpu_s = subprocess::cpu_of_children() - before;
    if let Some(file) = &options.tally
        && let Err(error) = tally.write(file)
    {
        complain(&format!("{}: {error}", file.display()));
        return ExitStatus::Unusable;
    }
    if !options.json {
        print_line(&tally.speed());
    }
    print_line(&tally.verdict());
    let Some((file, record)) = &options.baseline else { return tally.code() };
    let baseline = Baseline { seeds, sums: tally.sum.measures.clone() };
    let compared = match (tally.code(), record) {
        (ExitStatus::Fine, true) => baseline.record(file).map(|()| ExitStatus::Fine),
        (ExitStatus::Fine, false) => baseline.compare(file),
        (failed, _) => Ok(failed),
    };
    compared.unwrap_or_else(unusable)
}

fn next(waiting: &Mutex<VecDeque<u64>>) -> Option<u64> {
    locked(waiting).pop_front()
}

fn run_one(path: &Path, seed: u64, options: &Options) -> Run {
    let doubled = options.double.is_some_and(|every| seed.is_multiple_of(every.max(1)));
    if !doubled {
        let result = subprocess::run(path, seed, &options.extras).map(|(_, report)| report);
        return Run { seed, result, twin: None };
    }
    match meta::compare(path, seed, &options.extras) {
        Ok((report, twin)) => Run { seed, result: Ok(report), twin: Some(twin) },
        Err(why) => Run { seed, result: Err(why), twin: None },
    }
}

/// Adds one seed's result to the totals, and prints any problems that the run found. Returns
/// whether to continue with further seeds.
fn count(tally: &mut Tally, run: Run, total: u64, options: &Options) -> bool {
    let mut report = match run.result {
        Ok(report) => report,
        Err(why) => {
            complain(&why);
            tally.without_report.push(run.seed);
            return options.keep_going;
        }
    };
    let differs = matches!(run.twin, Some(Err(_)));
    if let Some(twin) = run.twin {
        tally.doubles += 1;
        if let Err(why) = twin {
            tally.differ.push(run.seed);
            print_line(&why);
        }
    }
    tally.take(&mut report);
    if options.json {
        print_line(&serde_json::to_string(&report).unwrap_or_default());
    } else {
        for text in report.failures() {
            print_line(&format!("seed {}: {text}", run.seed));
        }
        if tally.done.is_multiple_of((total / PROGRESS_LINES).max(1)) {
            complain(&format!("  {} of {total} seeds", tally.done));
        }
    }
    options.keep_going || (report.exit_code() == 0 && !differs)
}
