//! Simulates a scenario with one seed in this process, and prints the report.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};

use planted_bugs::Bug;
use scenario::Scenario;

use super::catches::Catch;
use super::{ExitStatus, complain, load, print_line, unusable};
use crate::trace::{Format, Lanes, Trace};
use crate::world::{self, Record, Report};

/// The options that control the output of a run.
#[derive(Clone, Debug, Default)]
pub(super) struct OutputOptions {
    /// Whether to print one JSON object per line instead of text.
    pub(super) json: bool,
    /// A comma-separated list of the simulation components whose events are printed, or `all`.
    /// Examples of components are `n1` (a node) and `gw2` (a gateway). In the tracing code, each
    /// simulation component is known as a "lane".
    pub(super) log: Option<String>,
    /// The minimum severity at which the nodes' own log messages are printed. If this is `None`, no
    /// log messages are printed.
    pub(super) log_level: Option<tracing::Level>,
    /// The file to which an HTML visualization of the run is written.
    pub(super) html: Option<PathBuf>,
    /// Whether the run ends as soon as its planted bug is caught.
    pub(super) until_caught: bool,
}

/// Simulates a scenario with one seed, prints the report, and returns the exit code.
pub(super) fn run(
    path: &Path,
    seed: u64,
    mut bugs: Vec<Bug>,
    wanted: &OutputOptions,
) -> ExitStatus {
    let scenario = match load::load(path) {
        Ok(scenario) => scenario,
        Err(why) => {
            complain(&why);
            return ExitStatus::Unusable;
        }
    };
    if bugs.is_empty() {
        bugs.extend(scenario.plant.as_deref().and_then(load::bug));
    }
    let (format, lanes) = match &wanted.log {
        None => (Format::Silent, Lanes::All),
        Some(log) if wanted.json => (Format::Json, lanes(log)),
        Some(log) => (Format::Text, lanes(log)),
    };
    let out: Box<dyn Write + Send> = Box::new(BufWriter::new(io::stdout()));
    let record = Record::new(Trace::new(format, out).only(lanes));
    if let Some(level) = wanted.log_level {
        record.trace_logs(level);
    }
    // Create the HTML file before the run, so that an invalid path is reported immediately.
    let page = match wanted.html.as_deref().map(File::create).transpose() {
        Ok(page) => page,
        Err(error) => {
            let file = wanted.html.as_deref().unwrap_or(path).display();
            complain(&format!("{file}: {error}"));
            return ExitStatus::Unusable;
        }
    };
    if page.is_some() {
        record.draw();
    }
    if let Some(bug) = bugs.first().filter(|_| wanted.until_caught) {
        match Catch::of(*bug) {
            Ok(catch) => record.end_after(catch.checkers),
            Err(why) => return unusable(why),
        }
    }
    let report = world::run(&scenario, seed, &bugs, &record);
    // Print the remaining events of the run before the report.
    record.flush();
    if let Err(why) = record.check_lanes() {
        complain(&format!("--log: {why}"));
    }
    if let (Some(page), Some(file)) = (page, &wanted.html) {
        let replay = format!("cargo sim {} --seed {seed}", path.display());
        let picture = record.picture(&scenario, &report, &replay);
        let written = picture.map_or(Ok(()), |picture| {
            let mut out = BufWriter::new(page);
            picture.write(&mut out).and_then(|()| out.flush())
        });
        if let Err(error) = written {
            complain(&format!("{}: {error}", file.display()));
            return ExitStatus::Unusable;
        }
    }
    if wanted.json {
        print_line(&serde_json::to_string(&report).unwrap_or_default());
    } else {
        print_report(path, &scenario, &report);
    }
    verdict(scenario.violates.as_deref(), &report)
}

/// Returns the exit code for a report. If the scenario's `violates` key names an invariant checker,
/// the run succeeds only if that checker reports a violation.
pub(super) fn verdict(violates: Option<&str>, report: &Report) -> ExitStatus {
    match (violates, report.exit_code()) {
        (Some(checker), _) if report.blames(checker) => ExitStatus::Fine,
        (Some(_), _) => ExitStatus::Violated,
        (None, 0) => ExitStatus::Fine,
        (None, 2) => ExitStatus::Violated,
        (None, _) => ExitStatus::Unmet,
    }
}

fn lanes(text: &str) -> Lanes {
    if text == "all" {
        return Lanes::All;
    }
    let lanes: BTreeSet<String> = text.split(',').map(|lane| lane.trim().to_owned()).collect();
    Lanes::Only(lanes)
}

/// Prints the report of a run as text.
fn print_report(path: &Path, scenario: &Scenario, report: &Report) {
    let counts = &report.counts;
    print_line(&format!("{}  (seed {})", report.title, report.seed));
    print_line(&format!(
        "  {:.1} s simulated, {} events, trace {}",
        report.simulated_s,
        report.events,
        &report.digest[..16.min(report.digest.len())]
    ));
    report.measures.summary().iter().for_each(|line| print_line(&format!("  {line}")));
    print_line(&format!(
        "  in the whole run: {} devices joined; {} uplinks, {} accepted, {} delivered, \
         {} acknowledged",
        counts.joined, counts.uplinks, counts.accepted, counts.delivered, counts.acknowledged
    ));
    let airtime_ms = f64::from(counts.airtime_ms) / f64::from(counts.uplinks.max(1));
    print_line(&format!("  {airtime_ms:.0} ms on air for each uplink, with its repeats"));
    print_line(&format!(
        "  {} of {} downlinks arrived; {} calls answered; {} restarts; {} nodes departed, \
         {} readmitted",
        counts.downlinks,
        counts.queued,
        counts.calls,
        counts.restarts,
        counts.departed,
        counts.readmitted
    ));
    if counts.multicasts + counts.updated > 0 {
        let (items, updated) = (counts.multicasts, counts.updated);
        print_line(&format!(
            "  {items} multicast items reached a member; {updated} devices updated"
        ));
    }
    let faults: Vec<String> =
        report.faults.iter().map(|(kind, count)| format!("{kind} {count}")).collect();
    if !faults.is_empty() {
        print_line(&format!("  faults: {}", faults.join(", ")));
    }
    report.failures().iter().for_each(|text| print_line(&format!("  {text}")));
    if report.exit_code() != 0 {
        let (path, seed) = (path.display(), report.seed);
        print_line(&format!("  see it:    cargo sim {path} --seed {seed} --html run.html"));
        print_line(&format!("  read it:   cargo sim {path} --seed {seed} --log all"));
        print_line(&format!("  shrink it: cargo sim shrink {path} --seed {seed}"));
    }
    print_line(match (&scenario.violates, report.exit_code()) {
        (Some(checker), _) if report.blames(checker) => "ok: violated, as it must be",
        (Some(_), _) => "NOT VIOLATED: the checkers have missed the planted bug",
        (None, 0) => "ok",
        (None, 2) => "VIOLATED",
        (None, _) => "NOT MET",
    });
}
