//! Shrinks a failing simulation to the smallest scenario that still fails in the same way.
//!
//! Normally, the random seed determines when the simulator injects faults. Shrinking starts by
//! rewriting the scenario so that it lists every fault explicitly, with an exact time. With
//! explicit times, the shrinker can remove one fault without shifting the others. Next, the
//! shrinker removes groups of faults, reduces the size of the simulated network, and shortens the
//! run. The shrinker keeps a simplification only if the checker that reported the original failure
//! still reports a failure. The output is a scenario file that also records the seed.

mod steps;

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use planted_bugs::Bug;
use scenario::Scenario;

use super::subprocess::{self, RunOptions};
use super::{ExitStatus, complain, load, print_line};
use crate::plan;
use crate::rng::Seed;
use crate::world::Report;

/// The options of `cargo sim shrink`.
#[derive(Clone, Debug)]
pub(super) struct ShrinkArgs {
    pub(super) scenario: PathBuf,
    pub(super) seed: u64,
    pub(super) bug: Option<Bug>,
    /// The name of an invariant checker. The minimized scenario must reproduce a violation of this
    /// invariant. Defaults to the first invariant that the original scenario violates.
    pub(super) checker: Option<String>,
    /// The file to write the minimized scenario to. Defaults to a new file in the same folder as
    /// the original scenario.
    pub(super) out: Option<PathBuf>,
    /// The maximum number of simulation runs to spend on shrinking the scenario.
    pub(super) runs: u32,
}

/// The state of the search for the smallest scenario that still fails.
struct Search {
    folder: PathBuf,
    seed: u64,
    bug: Option<String>,
    /// The name of the checker that reported the violation. A simplified scenario is kept only if
    /// the same checker reports a violation again.
    checker: String,
    /// The number of simulation runs used so far, at most `runs_max`.
    runs: u32,
    runs_max: u32,
    /// The smallest scenario found so far that still reproduces the failure. The `report` field
    /// holds the result of simulating this scenario.
    best: Scenario,
    report: Report,
}

/// Searches for the smallest scenario that still fails, and writes this scenario to a file.
pub(super) fn run(args: &ShrinkArgs) -> ExitStatus {
    match shrink(args) {
        Ok(code) => code,
        Err(why) => {
            complain(&why);
            ExitStatus::Unusable
        }
    }
}

fn shrink(args: &ShrinkArgs) -> Result<ExitStatus, String> {
    let scenario = load::load(&args.scenario)?;
    let bug = args.bug.map(|bug| bug.name().to_owned()).or_else(|| scenario.plant.clone());
    let folder = std::env::temp_dir().join(format!("tern-shrink-{}", std::process::id()));
    let describe = |error: std::io::Error| format!("{}: {error}", folder.display());
    fs::create_dir_all(&folder).map_err(describe)?;
    let drawn = scenario.for_seed(args.seed).map_err(|error| error.to_string())?;
    let pinned = plan::pinned(&drawn, Seed(args.seed));
    let plain = Scenario { violates: None, plant: None, seeds: Vec::new(), ..pinned };
    let mut search = Search {
        folder,
        seed: args.seed,
        bug,
        checker: String::new(),
        runs: 0,
        runs_max: args.runs,
        best: plain.clone(),
        report: Report::default(),
    };
    let result = search.all(&plain, args);
    // Ignore any error when removing the temporary folder, because leftover files are harmless.
    let _ = fs::remove_dir_all(&search.folder);
    result
}

impl Search {
    fn all(&mut self, plain: &Scenario, args: &ShrinkArgs) -> Result<ExitStatus, String> {
        let first = self.judge(plain)?;
        let Some(checker) = first_checker(&first) else {
            print_line(&format!("seed {} does not fail: there is nothing to shrink", args.seed));
            return Ok(ExitStatus::Fine);
        };
        let checker = args.checker.clone().unwrap_or(checker);
        if !first.blames(&checker) {
            let names: BTreeSet<&str> = first.violations.iter().map(|(n, _)| n.as_str()).collect();
            let names = Vec::from_iter(names).join(", ");
            return Err(format!("{checker} does not fail with seed {}, but: {names}", args.seed));
        }
        print_line(&format!("{checker} fails; {} faults, shrinking ...", plain.fault.len()));
        (self.checker, self.report) = (checker, first);
        loop {
            let before = steps::size(&self.best);
            self.drop_faults()?;
            self.narrow()?;
            if steps::size(&self.best) == before || self.runs >= self.runs_max {
                break;
            }
        }
        let out = self.out(args);
        fs::write(&out, self.file(args)?).map_err(|e| format!("{}: {e}", out.display()))?;
        let best = &self.best;
        print_line(&format!(
            "{} of {} faults left, {} devices, {} gateways, {:?}, after {} runs",
            best.fault.len(),
            plain.fault.len(),
            best.devices.count,
            best.gateways.total(),
            best.duration.0,
            self.runs
        ));
        print_line(&format!("written: {}", out.display()));
        print_line(&format!(
            "  see it: cargo sim {} --seed {} --html run.html",
            out.display(),
            args.seed
        ));
        Ok(ExitStatus::Fine)
    }

    /// Simulates a candidate scenario and returns the run's report.
    ///
    /// Errors: the simulation exited without producing a report, or the scenario file could not be
    /// written.
    fn judge(&mut self, scenario: &Scenario) -> Result<Report, String> {
        self.runs += 1;
        let path = self.folder.join("candidate.toml");
        let text = scenario.to_toml().map_err(|error| error.to_string())?;
        fs::write(&path, text).map_err(|error| format!("{}: {error}", path.display()))?;
        let extras = RunOptions { bug: self.bug.clone(), ..RunOptions::default() };
        subprocess::run(&path, self.seed, &extras).map(|(_, report)| report)
    }

    /// Simulates a simplified scenario and returns whether it still reproduces the failure. A
    /// scenario that reproduces the failure is stored in `self.best`.
    fn try_out(&mut self, candidate: Scenario) -> Result<bool, String> {
        let usable =
            candidate.to_toml().is_ok_and(|text| Scenario::parse("candidate", &text).is_ok());
        if !usable || self.runs >= self.runs_max {
            return Ok(false);
        }
        let report = self.judge(&candidate)?;
        let fails = report.blames(&self.checker);
        if fails {
            complain(&format!(
                "  {} faults, {} devices, {:?}",
                candidate.fault.len(),
                candidate.devices.count,
                candidate.duration.0
            ));
            (self.best, self.report) = (candidate, report);
        }
        Ok(fails)
    }

    /// Removes every injected fault that is not needed to reproduce the failure. The shrinker tries
    /// removing large groups of faults first and individual faults last.
    fn drop_faults(&mut self) -> Result<(), String> {
        let mut group = self.best.fault.len();
        while group > 0 {
            let mut start = 0;
            while start < self.best.fault.len() {
                let mut candidate = self.best.clone();
                let end = (start + group).min(candidate.fault.len());
                candidate.fault.drain(start..end);
                if !self.try_out(candidate)? {
                    start = end;
                }
            }
            group = if group == 1 { 0 } else { group.div_ceil(2) };
        }
        Ok(())
    }

    /// Shrinks the scenario one step at a time, for example by removing devices or reducing the
    /// duration. If a change to the scenario makes the failure disappear, the change is discarded.
    fn narrow(&mut self) -> Result<(), String> {
        let mut place = 0;
        // Work through the list of ways to make the scenario smaller. Repeat each shrinking step
        // until the scenario stops changing or the simulation stops failing. For example, the
        // shrinker might halve the number of devices several times in a row.
        while let Some(candidate) = steps::step(&self.best, &self.report, place) {
            let same = candidate == self.best;
            if same || !self.try_out(candidate)? {
                place += 1;
            }
        }
        Ok(())
    }

    fn out(&self, args: &ShrinkArgs) -> PathBuf {
        let beside = || {
            let stem = args.scenario.file_stem().unwrap_or_default().to_string_lossy();
            let name = format!("{stem}_{}_{}.toml", self.checker.to_lowercase(), args.seed);
            args.scenario.parent().unwrap_or(Path::new(".")).join(name)
        };
        args.out.clone().unwrap_or_else(beside)
    }

    fn file(&self, args: &ShrinkArgs) -> Result<String, String> {
        let texts = self.report.violations.iter().filter(|(name, _)| *name == self.checker);
        let text = texts.map(|(_, text)| text).chain(&self.report.unmet).next();
        let text = text.map_or("", String::as_str);
        let short: String = text.chars().take(400).collect();
        let mut scenario = self.best.clone();
        scenario.seeds = vec![args.seed];
        if self.bug.is_some() {
            (scenario.plant, scenario.violates) = (self.bug.clone(), Some(self.checker.clone()));
        }
        let body = scenario.to_toml().map_err(|error| error.to_string())?;
        let from = args.scenario.file_name().unwrap_or_default().to_string_lossy();
        Ok(format!(
            "# The smallest scenario found that fails like {from} with seed {}:\n\
             # {}\n{body}",
            args.seed,
            wrapped(&short)
        ))
    }
}

/// Returns the name of the first checker that reported a failure in a run.
fn first_checker(report: &Report) -> Option<String> {
    let violated = report.violations.first().map(|(name, _)| name.clone());
    let unmet = || {
        let text = report.unmet.first()?;
        Some(text.split_once(':').map_or("expect", |(name, _)| name).to_owned())
    };
    violated.or_else(unmet).or_else(|| report.unreached.first().map(|_| "expect".to_owned()))
}

/// Wraps text into comment lines for a scenario file.
fn wrapped(text: &str) -> String {
    let mut lines = vec![String::new()];
    for word in text.split_whitespace() {
        if lines.last().is_some_and(|line| line.len() + word.len() > 90) {
            lines.push(String::new());
        }
        if let Some(line) = lines.last_mut() {
            if !line.is_empty() {
                line.push(' ');
            }
            line.push_str(word);
        }
    }
    lines.join("\n# ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_checker_is_named_by_its_violation_or_by_what_did_not_come_about() {
        let violated = Report {
            violations: vec![("S7".to_owned(), "lost".to_owned())],
            unmet: vec!["V7: no join".to_owned()],
            ..Report::default()
        };
        assert_eq!(first_checker(&violated).as_deref(), Some("S7"));
        let unmet = Report { unmet: vec!["V7: no join".to_owned()], ..Report::default() };
        assert_eq!(first_checker(&unmet).as_deref(), Some("V7"));
        assert!(unmet.blames("V7") && !unmet.blames("V1"));
        assert_eq!(first_checker(&Report::default()), None);
    }

    #[test]
    fn a_long_text_becomes_lines_of_a_comment() {
        let text = wrapped(&"word ".repeat(60));
        assert!(text.lines().count() >= 3);
        assert!(text.lines().skip(1).all(|line| line.starts_with("# ") && line.len() <= 100));
    }
}
