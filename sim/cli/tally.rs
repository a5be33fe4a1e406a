//! Aggregates the results of many simulation runs and prints the totals as a table.

use std::fs;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};

use scenario::FaultKind;
use serde::{Deserialize, Serialize};

use super::{ExitStatus, complain, print_line};
use crate::invariants::Rule;
use crate::marks::Mark;
use crate::measures::Measure;
use crate::world::Report;

/// The results of simulating one scenario with a range of seeds.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Tally {
    /// Path of the scenario file.
    scenario: String,
    /// The seeds with which the scenario was simulated. The end of the range is exclusive.
    seeds: Range<u64>,
    /// The number of runs that completed and produced a report.
    pub(super) done: u64,
    /// The random seeds of the runs that violated an invariant.
    violated: Vec<u64>,
    /// The seeds of runs that violated no invariant but failed to produce an expected event.
    unmet: Vec<u64>,
    /// The expected marks that no run has hit.
    unreached: Vec<String>,
    /// The random seeds of the runs that exited without producing a report.
    pub(super) without_report: Vec<u64>,
    /// The number of seeds that were simulated twice, in separate processes, to check determinism.
    pub(super) doubles: u64,
    /// The random seeds for which the two processes produced different output.
    pub(super) differ: Vec<u64>,
    /// The total CPU time of all runs, in seconds.
    pub(super) cpu_s: f64,
    /// The statistics from all run reports, added together.
    pub(super) sum: Report,
}

impl Tally {
    pub(super) fn new(path: &Path, seeds: Range<u64>) -> Self {
        Self {
            scenario: path.display().to_string(),
            seeds,
            done: 0,
            violated: Vec::new(),
            unmet: Vec::new(),
            unreached: Vec::new(),
            without_report: Vec::new(),
            doubles: 0,
            differ: Vec::new(),
            cpu_s: 0.0,
            sum: Report::default(),
        }
    }

    /// Adds the report of one run to the results. Its unreached marks are taken out of it, because
    /// they fail only if no seed reaches them.
    pub(super) fn take(&mut self, report: &mut Report) {
        let unreached = std::mem::take(&mut report.unreached);
        match self.done {
            0 => self.unreached = unreached,
            _ => self.unreached.retain(|mark| unreached.contains(mark)),
        }
        self.done += 1;
        self.sum.add(report);
        match report.exit_code() {
            0 => {}
            2 => self.violated.push(report.seed),
            _ => self.unmet.push(report.seed),
        }
    }

    /// Returns a one-line summary of the simulator's speed.
    pub(super) fn speed(&self) -> String {
        let (simulated, cpu) = (self.sum.simulated_s, self.cpu_s.max(0.01));
        format!(
            "{simulated:.0} s simulated in {cpu:.1} CPU s ({:.0} per CPU s); {} uplinks accepted, \
             {} restarts, {} faults",
            simulated / cpu,
            self.sum.counts.accepted,
            self.sum.counts.restarts,
            self.sum.faults.values().sum::<u64>()
        )
    }

    /// Returns a one-line summary of how many runs completed and how many failed.
    pub(super) fn verdict(&self) -> String {
        let mut line = format!("{} seeds: {} violations", self.done, self.violated.len());
        for (count, what) in [
            (self.unmet.len(), "not met"),
            (self.differ.len(), "differ in two processes"),
            (self.without_report.len(), "without a report"),
        ] {
            if count > 0 {
                line += &format!(", {count} {what}");
            }
        }
        if !self.unreached.is_empty() {
            line += &format!("; no seed has hit {}", self.unreached.join(", "));
        }
        if self.doubles > 0 {
            line += &format!("; {} run twice", self.doubles);
        }
        line
    }

    pub(super) fn code(&self) -> ExitStatus {
        if !self.without_report.is_empty() {
            ExitStatus::Unusable
        } else if !self.violated.is_empty() || !self.differ.is_empty() {
            ExitStatus::Violated
        } else if !self.unmet.is_empty() || !self.unreached.is_empty() {
            ExitStatus::Unmet
        } else {
            ExitStatus::Fine
        }
    }

    /// Writes the results to a file atomically, using a temporary file and a rename.
    pub(super) fn write(&self, file: &Path) -> io::Result<()> {
        let temporary = file.with_extension("new");
        fs::write(&temporary, serde_json::to_vec_pretty(self)?)?;
        fs::rename(temporary, file)
    }
}

/// Prints a combined summary table for all result files in a folder.
///
/// * `each`: the minimum number of times that each type of fault must have been injected, summed
///   over all runs. A nonzero minimum also turns on a second check: every rare situation that the
///   simulator tracks must have occurred at least once. `cargo sim marks` lists the rare situations
///   that the simulator tracks.
pub(super) fn table(folder: &Path, each: u64) -> ExitStatus {
    let tallies = match read(folder) {
        Ok(tallies) if tallies.is_empty() => {
            complain(&format!("{}: no tally; write one with --tally FILE", folder.display()));
            return ExitStatus::Unusable;
        }
        Ok(tallies) => tallies,
        Err(why) => {
            complain(&why);
            return ExitStatus::Unusable;
        }
    };
    let mut sum = Report::default();
    let mut code = ExitStatus::Fine;
    print_line(&format!(
        "{:<44} {:>7} {:>6} {:>7} {:>7} {:>8} {:>9} {:>8}",
        "scenario", "seeds", "twice", "violat.", "not met", "restarts", "accepted", "sim s/s"
    ));
    for tally in &tallies {
        sum.add(&tally.sum);
        code = code.worse(tally.code());
        let name = Path::new(&tally.scenario).file_name().unwrap_or_default().to_string_lossy();
        print_line(&format!(
            "{:<44} {:>7} {:>6} {:>7} {:>7} {:>8} {:>9} {:>8.0}",
            format!("{name} {}..{}", tally.seeds.start, tally.seeds.end),
            tally.done,
            tally.doubles,
            tally.violated.len() + tally.differ.len(),
            tally.unmet.len() + tally.without_report.len(),
            tally.sum.counts.restarts,
            tally.sum.counts.accepted,
            tally.sum.simulated_s / tally.cpu_s.max(0.01)
        ));
    }
    print_line("\nThe sums of each run's figures:");
    for &measure in Measure::ALL {
        print_line(&format!("{:>9} {}", sum.measures.get(measure), measure.description()));
    }
    print_line("");
    sum.cases.table().iter().for_each(|line| print_line(line));
    for tally in &tallies {
        let idle: Vec<_> = tally.sum.cases.idle().map(Rule::name).collect();
        if !idle.is_empty() {
            print_line(&format!("{} judges nothing of: {}", tally.scenario, idle.join(", ")));
        }
    }
    let faults = FaultKind::ALL.map(|kind| kind.to_string());
    let missed = counts("fault", faults.iter().map(String::as_str), &sum.faults, each);
    let marks = Mark::ALL.iter().map(|mark| mark.name());
    let unmarked = counts("mark", marks, &sum.marks, each.min(1));
    for (what, names) in [("faults struck too rarely", missed), ("marks never hit", unmarked)] {
        if each > 0 && !names.is_empty() {
            print_line(&format!("{what}: {}", names.join(", ")));
            code = code.worse(ExitStatus::Unmet);
        }
    }
    code
}

/// Prints a table that shows how often each of the given events (`names`) occurred in the
/// simulation runs. This function prints two of the summary's tables: one for injected faults, and
/// one for the rare situations that the simulator tracks. Returns the names of all table rows whose
/// count is below `least`.
fn counts<'a>(
    head: &str,
    names: impl Iterator<Item = &'a str>,
    counts: &std::collections::BTreeMap<String, u64>,
    least: u64,
) -> Vec<&'a str> {
    print_line(&format!("\n{head:<28} {:>9}", "times"));
    let mut below = Vec::new();
    for name in names {
        let count = counts.get(name).copied().unwrap_or(0);
        print_line(&format!("{name:<28} {count:>9}"));
        if count < least {
            below.push(name);
        }
    }
    below
}

fn read(folder: &Path) -> Result<Vec<Tally>, String> {
    let describe = |error: io::Error| format!("{}: {error}", folder.display());
    let mut files: Vec<PathBuf> = fs::read_dir(folder)
        .map_err(describe)?
        .filter_map(|file| file.ok().map(|file| file.path()))
        .filter(|path| path.extension().is_some_and(|end| end == "json"))
        .collect();
    files.sort();
    let parsed = |path: &PathBuf| {
        let bytes = fs::read(path).map_err(|error| format!("{}: {error}", path.display()))?;
        serde_json::from_slice(&bytes).map_err(|error| format!("{}: {error}", path.display()))
    };
    files.iter().map(parsed).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_expected_mark_fails_only_if_no_seed_hits_it() {
        let after = |runs: &[&[&str]]| {
            let mut tally = Tally::new(Path::new("s.toml"), 0..2);
            for marks in runs {
                let unreached = marks.iter().map(|mark| (*mark).to_owned()).collect();
                tally.take(&mut Report { unreached, ..Report::default() });
            }
            tally.code()
        };
        assert_eq!(after(&[&["rx2"], &["restarted"]]), ExitStatus::Fine);
        assert_eq!(after(&[&["rx2"], &["rx2", "restarted"]]), ExitStatus::Unmet);
    }
}
