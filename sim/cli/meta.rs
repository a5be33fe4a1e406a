//! Checks that the simulator is deterministic (invariant S23). Two processes that simulate the same
//! scenario with the same seed must produce identical output.

use std::path::Path;

use sha2::{Digest as _, Sha256};

use super::subprocess::{self, RunOptions};
use super::{ExitStatus, complain, print_line};
use crate::world::Report;

/// Runs the same scenario with the same seed in two processes, and prints whether their output is
/// identical.
pub(super) fn meta(path: &Path, seed: u64, extras: &RunOptions) -> ExitStatus {
    match compare(path, seed, extras) {
        Ok((report, Ok(()))) => {
            let trace = &report.digest[..16.min(report.digest.len())];
            let lines = report.events;
            print_line(&format!(
                "seed {seed} in two processes: {lines} lines, byte-identical; {trace}"
            ));
            ExitStatus::Fine
        }
        Ok((_, Err(why))) => {
            print_line(&why);
            ExitStatus::Violated
        }
        Err(why) => {
            complain(&why);
            ExitStatus::Unusable
        }
    }
}

/// Simulates one seed in two processes. Returns the report of the first process, and a result that
/// says whether the output of both processes was identical. If the outputs differ, the result
/// contains the first line that differs.
///
/// Errors: one of the two processes exited without producing a report.
pub(super) fn compare(
    path: &Path,
    seed: u64,
    extras: &RunOptions,
) -> Result<(Report, Result<(), String>), String> {
    let extras = RunOptions { log: true, ..extras.clone() };
    let (first, second) = std::thread::scope(|scope| {
        let first = scope.spawn(|| subprocess::run(path, seed, &extras));
        let second = subprocess::run(path, seed, &extras);
        (first.join().unwrap_or_else(|_| Err("the first run panicked".to_owned())), second)
    });
    let ((first, report), (second, other)) = (first?, second?);
    let same = Sha256::digest(&first) == Sha256::digest(&second) && report.digest == other.digest;
    Ok((report, if same { Ok(()) } else { Err(difference(seed, &first, &second)) }))
}

fn difference(seed: u64, first: &[u8], second: &[u8]) -> String {
    let lines = |bytes: &[u8]| -> Vec<String> {
        String::from_utf8_lossy(bytes).lines().map(str::to_owned).collect()
    };
    let (first, second) = (lines(first), lines(second));
    let differs = first.iter().zip(&second).position(|(a, b)| a != b);
    let place = differs.unwrap_or_else(|| first.len().min(second.len()));
    let at = |lines: &[String]| lines.get(place).cloned().unwrap_or_else(|| "(nothing)".to_owned());
    format!(
        "S23 violated: seed {seed} in two processes differs at line {}\n  {}\n  {}",
        place + 1,
        at(&first),
        at(&second)
    )
}
