//! The simulator's command-line interface (`cargo sim`) and its exit codes.
//!
//! | code | meaning |
//! |---|---|
//! | 0 | no promise was broken, and everything expected happened |
//! | 2 | a promise was broken (S..), or two runs of one seed differ |
//! | 3 | no promise was broken, but something expected did not happen (V.., `[expect]`) |
//! | 4 | the command line or the scenario cannot be used |
//!
//! Each seed is simulated in a separate process, because some libraries keep state in static
//! variables.

mod baseline;
mod batch;
mod bench;
mod catches;
mod load;
mod meta;
mod once;
mod pool;
mod sabotage;
mod shrink;
mod subprocess;
mod tally;
mod unaided;

use std::io::{self, Write as _};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::{Args, Parser, Subcommand};
use planted_bugs::Bug;

use crate::marks::Mark;
use crate::measures::Measure;
use subprocess::RunOptions;

/// Runs complete Tern nodes in a simulated environment. The same scenario and seed always produce
/// the same run, so every failure can be reproduced.
#[derive(Debug, Parser)]
#[command(name = "cargo sim", args_conflicts_with_subcommands = true)]
struct Cli {
    #[command(subcommand)]
    verb: Option<Verb>,
    #[command(flatten)]
    run: Run,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Check determinism: simulate one seed in two processes and verify that their output is
    /// identical.
    Meta {
        /// The scenario file.
        scenario: PathBuf,
        /// The random seed, which determines every random choice in the run.
        #[arg(long, default_value_t = 0)]
        seed: u64,
    },
    /// Enable each deliberately planted bug in turn, and verify that the invariant checkers detect
    /// it.
    Sabotage(sabotage::SabotageArgs),
    /// Count the planted bugs that a swarm finds by itself, without the scenarios made for them.
    Unaided {
        /// The scenario file.
        scenario: PathBuf,
        /// The seeds that it may use. END is exclusive.
        #[arg(long, value_name = "FIRST..END", value_parser = parse_seeds)]
        seeds: Range<u64>,
    },
    /// Test the invariant checkers: enable one deliberate bug that they should always detect.
    Canary,
    /// Search for the smallest scenario that fails in the same way as a given run.
    Shrink {
        /// The scenario file.
        scenario: PathBuf,
        /// A seed for which the scenario fails.
        #[arg(long)]
        seed: u64,
        /// Enable the deliberately planted bug with this name in the simulated nodes.
        /// `cargo sim sabotage` lists the available bugs.
        #[arg(long, value_name = "NAME", value_parser = parse_bug)]
        bug: Option<Bug>,
        /// The invariant (for example S1) that the minimized scenario must still violate. By
        /// default, the command uses the first invariant that the full scenario violates.
        #[arg(long, value_name = "NAME")]
        checker: Option<String>,
        /// The file to write the minimized scenario to. Defaults to a new file in the same folder
        /// as the original scenario.
        #[arg(long, value_name = "FILE")]
        out: Option<PathBuf>,
        /// The maximum number of simulation runs to spend on shrinking the scenario.
        #[arg(long, value_name = "N", default_value_t = 400)]
        runs: u32,
    },
    /// Benchmark the simulator on four fixed scenarios. Reports simulated seconds per CPU second
    /// and messages per CPU second.
    Bench {
        /// How many times to run each benchmark scenario. The command prints the median speed.
        #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..=100))]
        runs: u32,
    },
    /// List the simulator's coverage marks, which record whether rare situations occurred during a
    /// run. Long simulations are expected to reach every coverage mark. The command prints the same
    /// names that appear in scenario files and reports.
    Marks,
    /// List what a run measures.
    Measures,
    /// Print the scenario that a seed draws from a swarm.
    Draw {
        /// The scenario file.
        scenario: PathBuf,
        /// The random seed.
        #[arg(long)]
        seed: u64,
    },
    /// Simulate several scenarios in parallel, each with the seeds listed under `seeds` in its
    /// scenario file.
    Pinned {
        /// The scenario files.
        #[arg(required = true)]
        scenarios: Vec<PathBuf>,
        /// A range of seeds to simulate in addition to each scenario's own seeds. The range
        /// includes FIRST and excludes END.
        #[arg(long, value_name = "FIRST..END", value_parser = parse_seeds)]
        seeds: Option<Range<u64>>,
        /// Only the runs of one tier.
        #[arg(long)]
        tier: Option<pool::Tier>,
        /// Print what each rule of the checkers has judged and excused, and fail if one is below
        /// its floor.
        #[arg(long)]
        floors: bool,
    },
    /// Print a combined summary table for all result files in a folder.
    Table {
        /// The folder containing the result files written by `cargo sim --tally`.
        folder: PathBuf,
        /// The minimum number of times that each kind of fault must have occurred across all runs.
        /// If this option is not 0, every rare situation that the simulator tracks must also have
        /// occurred at least once. `cargo sim marks` lists the rare situations that the simulator
        /// tracks.
        #[arg(long, default_value_t = 0)]
        each: u64,
    },
}

#[derive(Args, Debug)]
struct Run {
    /// The scenario file.
    scenario: Option<PathBuf>,
    /// The random seed, which determines every random choice in the run.
    #[arg(long, default_value_t = 0)]
    seed: u64,
    /// Simulate the scenario with every seed from FIRST to END, each in its own process. END is
    /// exclusive. The command stops after the first failure, unless --keep-going is given.
    #[arg(long, value_name = "FIRST..END", conflicts_with_all = ["seed", "log", "html"],
          value_parser = parse_seeds)]
    seeds: Option<Range<u64>>,
    /// With --seeds: continue with the remaining seeds after a failure.
    #[arg(long, requires = "seeds")]
    keep_going: bool,
    /// With --seeds: run every Nth seed again in a second process, and compare the two outputs byte
    /// for byte.
    #[arg(long, value_name = "N", requires = "seeds")]
    double: Option<u64>,
    /// With --seeds: write the results to a file for `cargo sim table`.
    #[arg(long, value_name = "FILE", requires = "seeds")]
    tally: Option<PathBuf>,
    /// With --seeds: fail if a sum of the measures is clearly worse than in this file.
    #[arg(long, value_name = "FILE", requires = "seeds")]
    baseline: Option<PathBuf>,
    /// With --baseline: write the file instead.
    #[arg(long, requires = "baseline")]
    record: bool,
    /// Print one JSON object per line. The last line of output contains the run's report.
    #[arg(long)]
    json: bool,
    /// Print the events of the listed simulation components, for example
    /// n1,gw2,dev3,app1,oper,audit,world. Use `all` to select every component.
    #[arg(long, value_name = "LANES")]
    log: Option<String>,
    /// With --log: also print the nodes' own log messages at this severity or higher. Each log
    /// message is prefixed with `words`, to distinguish it from the simulation's events.
    #[arg(long, value_name = "LEVEL", requires = "log")]
    words: Option<tracing::Level>,
    /// Write an HTML page that visualizes the run. The HTML file is self-contained.
    #[arg(long, value_name = "FILE")]
    html: Option<PathBuf>,
    /// Enable the planted bugs with these names in the simulated nodes. `cargo sim sabotage` lists
    /// the available bugs.
    #[arg(long, value_name = "NAMES", value_parser = parse_bug, value_delimiter = ',')]
    bug: Vec<Bug>,
    /// With --bug: end the run as soon as the checkers that must catch the first bug have done so.
    #[arg(long, requires = "bug", conflicts_with = "seeds")]
    until_caught: bool,
}

/// The error returned when a string is not a valid range of seeds.
#[derive(Debug, thiserror::Error)]
enum SeedsError {
    #[error("write FIRST..END, as in 0..200")]
    Form,
    #[error("no seed lies in {0}..{1}: END must be larger than FIRST")]
    Empty(u64, u64),
}

fn parse_seeds(text: &str) -> Result<Range<u64>, SeedsError> {
    let (first, end) = text.split_once("..").ok_or(SeedsError::Form)?;
    let number = |text: &str| text.trim().parse::<u64>().map_err(|_| SeedsError::Form);
    let (first, end) = (number(first)?, number(end)?);
    if first < end { Ok(first..end) } else { Err(SeedsError::Empty(first, end)) }
}

/// The error returned when `--bug` names a bug that does not exist.
#[derive(Debug, thiserror::Error)]
#[error("no such bug; known: {0}")]
struct NoSuchBug(String);

fn parse_bug(text: &str) -> Result<Bug, NoSuchBug> {
    let known = || Bug::ALL.iter().map(|bug| bug.name()).collect::<Vec<_>>().join(", ");
    let found = Bug::ALL.iter().find(|bug| bug.name() == text);
    found.copied().ok_or_else(|| NoSuchBug(known()))
}

/// The exit codes of `cargo sim`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ExitStatus {
    Fine = 0,
    Violated = 2,
    Unmet = 3,
    Unusable = 4,
}

impl ExitStatus {
    /// Returns the more serious of two exit codes.
    fn worse(self, other: Self) -> Self {
        let weight = |code: Self| match code {
            Self::Fine => 0,
            Self::Unmet => 1,
            Self::Violated => 2,
            Self::Unusable => 3,
        };
        if weight(other) > weight(self) { other } else { self }
    }
}

/// Runs `cargo sim` with the process's command-line arguments.
pub fn main() -> ExitCode {
    let code = match Cli::try_parse() {
        Ok(cli) => dispatch(cli),
        Err(error) => {
            // clap returns an error for `--help` and `--version`, but the program should exit with
            // code 0 in these cases. For usage errors, avoid clap's default exit code 2, which
            // `cargo sim` uses to report an invariant violation.
            let _ = error.print();
            if error.use_stderr() { ExitStatus::Unusable } else { ExitStatus::Fine }
        }
    };
    ExitCode::from(code as u8)
}

fn dispatch(cli: Cli) -> ExitStatus {
    match cli.verb {
        Some(Verb::Meta { scenario, seed }) => meta::meta(&scenario, seed, &RunOptions::default()),
        Some(Verb::Sabotage(ask)) => sabotage::run(&ask).unwrap_or_else(unusable),
        Some(Verb::Unaided { scenario, seeds }) => {
            unaided::run(&scenario, seeds).unwrap_or_else(unusable)
        }
        Some(Verb::Canary) => sabotage::canary().unwrap_or_else(unusable),
        Some(Verb::Shrink { scenario, seed, bug, checker, out, runs }) => {
            shrink::run(&shrink::ShrinkArgs { scenario, seed, bug, checker, out, runs })
        }
        Some(Verb::Bench { runs }) => bench::run(runs),
        Some(Verb::Marks) => {
            for mark in Mark::ALL {
                print_line(&format!("{:<26} {}", mark.name(), mark.description()));
            }
            ExitStatus::Fine
        }
        Some(Verb::Measures) => {
            for measure in Measure::ALL {
                print_line(&format!("{:<12} {}", measure.name(), measure.description()));
            }
            ExitStatus::Fine
        }
        Some(Verb::Draw { scenario, seed }) => draw(&scenario, seed).unwrap_or_else(unusable),
        Some(Verb::Pinned { scenarios, seeds, tier, floors }) => {
            pool::run(&scenarios, seeds, tier, floors)
        }
        Some(Verb::Table { folder, each }) => tally::table(&folder, each),
        None => simulate(cli.run),
    }
}

fn draw(path: &Path, seed: u64) -> Result<ExitStatus, String> {
    let drawn = load::load(path)?.for_seed(seed).map_err(|error| error.to_string())?;
    let pinned = crate::plan::pinned(&drawn, crate::rng::Seed(seed));
    print_line(&pinned.to_toml().map_err(|error| error.to_string())?);
    Ok(ExitStatus::Fine)
}

fn simulate(run: Run) -> ExitStatus {
    let Some(scenario) = run.scenario else {
        complain("which scenario? For example: cargo sim scenarios/first_light.toml");
        return ExitStatus::Unusable;
    };
    if let Some(seeds) = run.seeds {
        // Validate the scenario file before spawning any child process, so that an error in the
        // file is reported only once.
        if let Err(why) = load::load(&scenario) {
            complain(&why);
            return ExitStatus::Unusable;
        }
        let options = batch::Options {
            extras: RunOptions::with_bugs(&run.bug),
            json: run.json,
            keep_going: run.keep_going,
            double: run.double,
            tally: run.tally,
            baseline: run.baseline.map(|file| (file, run.record)),
        };
        return batch::seeds(&scenario, seeds, &options);
    }
    let wanted = once::OutputOptions {
        json: run.json,
        log: run.log,
        log_level: run.words,
        html: run.html,
        until_caught: run.until_caught,
    };
    once::run(&scenario, run.seed, run.bug, &wanted)
}

/// Prints a line to standard output. Write errors are ignored, because the exit code is useful even
/// if standard output is closed.
fn print_line(line: &str) {
    let _ = writeln!(io::stdout(), "{line}");
}

/// Says why a command cannot be carried out.
fn unusable(why: impl AsRef<str>) -> ExitStatus {
    complain(why.as_ref());
    ExitStatus::Unusable
}

/// Prints an error message or a progress line to standard error.
fn complain(line: &str) {
    let _ = writeln!(io::stderr(), "{line}");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_of_seeds_are_read_or_refused_in_words() {
        assert_eq!(parse_seeds("0..8").unwrap(), 0..8);
        for (text, why) in [
            ("8", "write FIRST..END"),
            ("a..b", "write FIRST..END"),
            ("", "write FIRST..END"),
            ("-1..3", "write FIRST..END"),
            ("5..5", "no seed lies in 5..5"),
            ("9..3", "no seed lies in 9..3"),
        ] {
            let error = parse_seeds(text).expect_err(text).to_string();
            assert!(error.starts_with(why), "{text}: {error}");
        }
    }

    #[test]
    fn a_bug_is_known_by_its_name_alone() {
        assert_eq!(parse_bug("ack-before-fsync").unwrap(), Bug::AckBeforeFsync);
        let error = parse_bug("ack").expect_err("there is none").to_string();
        assert!(error.contains("ack-before-fsync"), "{error}");
    }
}
