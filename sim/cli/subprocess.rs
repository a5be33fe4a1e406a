//! Simulates each seed in a separate process, because some libraries keep state in static
//! variables.

use std::path::Path;
use std::process::{Command, Stdio};

use planted_bugs::Bug;

use crate::world::Report;

/// The number of kernel clock ticks per second. `/proc/self/stat` reports CPU times in clock ticks.
const TICKS_PER_S: f64 = 100.0;

/// Options for a simulation run, other than the scenario and the seed.
#[derive(Clone, Debug, Default)]
pub(super) struct RunOptions {
    /// The names of the bugs to plant, with commas between them. If this is `None`, the scenario
    /// file determines which bug, if any, is planted.
    pub(super) bug: Option<String>,
    /// Whether to print every event of the simulation.
    pub(super) log: bool,
    /// Whether the run ends as soon as its planted bug is caught.
    pub(super) until_caught: bool,
}

impl RunOptions {
    pub(super) fn with_bugs(bugs: &[Bug]) -> Self {
        let names: Vec<_> = bugs.iter().map(|bug| bug.name()).collect();
        Self { bug: (!bugs.is_empty()).then(|| names.join(",")), ..Self::default() }
    }
}

/// Simulates one seed in a child process. Returns the child's complete standard output, and the
/// report parsed from the last line of that output.
///
/// Errors: a message explaining why the child process produced no report.
pub(super) fn run(
    path: &Path,
    seed: u64,
    extras: &RunOptions,
) -> Result<(Vec<u8>, Report), String> {
    let program = std::env::current_exe().map_err(|error| error.to_string())?;
    let mut command = Command::new(program);
    command.arg(path).arg("--seed").arg(seed.to_string()).arg("--json");
    if extras.log {
        command.args(["--log", "all"]);
    }
    if let Some(bug) = &extras.bug {
        command.args(["--bug", bug]).args(extras.until_caught.then_some("--until-caught"));
    }
    let output = command.stdin(Stdio::null()).output().map_err(|error| error.to_string())?;
    let last = output.stdout.trim_ascii_end().rsplit(|&byte| byte == b'\n').next();
    match last.and_then(|line| serde_json::from_slice(line).ok()) {
        Some(report) => Ok((output.stdout, report)),
        None => {
            let why = String::from_utf8_lossy(&output.stderr).trim().to_owned();
            Err(format!("seed {seed} left no report ({}): {why}", output.status))
        }
    }
}

/// Returns the total CPU time used by all child processes that have exited, in seconds.
pub(super) fn cpu_of_children() -> f64 {
    let stat = std::fs::read_to_string("/proc/self/stat").unwrap_or_default();
    // The program name in `/proc/self/stat` is enclosed in parentheses and can contain spaces.
    // `cutime` and `cstime` are the 14th and 15th fields after the program name.
    let after = stat.rsplit_once(')').map_or("", |(_, rest)| rest);
    let ticks = after.split_whitespace().skip(13).take(2);
    ticks.filter_map(|ticks| ticks.parse::<f64>().ok()).sum::<f64>() / TICKS_PER_S
}

/// Returns the number of simulations to run in parallel: one per CPU core.
pub(super) fn workers() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}
