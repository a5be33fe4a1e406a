//! The child process. It reads one request a line, and answers each with one [`Report`].

use std::collections::BTreeMap;
use std::io::{self, BufRead as _, Write as _};

use codec::{Input, Report};
use rustix::process::{Resource, Rlimit, setrlimit};
use serde::{Deserialize, Serialize};

use crate::engine::Engine;

/// The argument with which the program runs as a worker.
pub const WORKER_ARGUMENT: &str = "codec-worker";
/// The memory of all scripts of a worker. A script takes 0.2 to 0.5 MB.
const DATA_BYTES_MAX: u64 = 512 << 20;
/// On a busy core, a script gets a third of the time of the node's loop.
const NICE: i32 = 5;

#[derive(Serialize, Deserialize)]
pub(crate) struct Request {
    /// The place of the script in the worker. The parent keeps track of what is where.
    pub(crate) slot: usize,
    /// The script that replaces the one in the slot.
    pub(crate) script: Option<String>,
    pub(crate) input: Input,
}

#[derive(Default)]
struct Slot {
    script: String,
    engine: Option<Engine>,
}

impl Slot {
    fn run(&mut self, input: &Input) -> Report {
        let engine = self.engine.take().map_or_else(|| Engine::new(&self.script), Ok);
        engine.map_or_else(
            |report| report,
            |mut engine| {
                let report = engine.run(input);
                self.engine = Some(engine).filter(|engine| !engine.is_spent());
                report
            },
        )
    }
}

/// Runs the worker on standard input and output, until the parent closes them.
pub fn serve() -> io::Result<()> {
    confine()?;
    let (mut slots, mut out) = (BTreeMap::<usize, Slot>::new(), io::stdout().lock());
    for line in io::stdin().lock().lines() {
        let Request { slot, script, input } = serde_json::from_str(&line?)?;
        let slot = slots.entry(slot).or_default();
        if let Some(script) = script {
            *slot = Slot { script, engine: None };
        }
        let mut answer = serde_json::to_vec(&slot.run(&input))?;
        answer.push(b'\n');
        out.write_all(&answer)?;
    }
    Ok(())
}

/// A script has no function for files or sockets. In case the engine fails, its process cannot
/// open any either.
fn confine() -> io::Result<()> {
    #[cfg(target_os = "linux")]
    rustix::process::set_parent_process_death_signal(Some(rustix::process::Signal::KILL))?;
    rustix::process::nice(NICE)?;
    let data = DATA_BYTES_MAX + reserved_bytes().unwrap_or(0);
    let none = [Resource::Nofile, Resource::Fsize, Resource::Nproc, Resource::Core];
    for (resource, limit) in none.map(|one| (one, 0)).into_iter().chain([(Resource::Data, data)]) {
        let limit =
            rustix::process::getrlimit(resource).maximum.map_or(limit, |max| max.min(limit));
        setrlimit(resource, Rlimit { current: Some(limit), maximum: Some(limit) })?;
    }
    // A kernel without seccomp leaves the limits above.
    #[cfg(all(target_os = "linux", target_pointer_width = "64"))]
    crate::seccomp::apply().ok();
    Ok(())
}

/// Returns the address space that counts against the limit already. The program's allocator
/// reserves much of it at once, and scripts do not use that allocator.
fn reserved_bytes() -> Option<u64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmData:"))?;
    Some(line.split_whitespace().next()?.parse::<u64>().ok()? * 1_024)
}
