//! The parent's end of one worker process, and which scripts that process has compiled.

use std::io::ErrorKind::{QuotaExceeded, TimedOut, WouldBlock};
use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use codec::{Job, Report, Scope};

use crate::worker::{Request, WORKER_ARGUMENT};

/// A worker that has computed for so long without an answer is killed.
pub(crate) const KILL_AFTER: Duration = Duration::from_secs(2);
/// So is one that has not had that much of a processor by then.
const WAIT_MAX: Duration = Duration::from_secs(30);
/// How often the time of a silent worker is looked at.
const CHECK_EVERY: Duration = Duration::from_millis(250);
/// Number of scripts that a worker keeps compiled.
const SLOTS_MAX: usize = 512;
const ANSWER_BYTES_MAX: u64 = 1 << 20;

struct Slot {
    scope: Scope,
    script: Arc<str>,
    used_at: u64,
}

pub(crate) struct Process {
    child: Child,
    socket: BufReader<UnixStream>,
    slots: Vec<Slot>,
    jobs: u64,
}

impl Process {
    pub(crate) fn start() -> io::Result<Self> {
        let (socket, theirs) = UnixStream::pair()?;
        socket.set_read_timeout(Some(CHECK_EVERY))?;
        socket.set_write_timeout(Some(WAIT_MAX))?;
        let child = Command::new(program()?)
            .arg0("tern")
            .arg(WORKER_ARGUMENT)
            .env_clear()
            .env("TZ", "UTC0")
            .current_dir("/")
            // Ctrl-C must not end it while the node finishes its frames.
            .process_group(0)
            .stdin(OwnedFd::from(theirs.try_clone()?))
            .stdout(OwnedFd::from(theirs))
            .stderr(Stdio::null())
            .spawn()?;
        Ok(Self { child, socket: BufReader::new(socket), slots: Vec::new(), jobs: 0 })
    }

    /// Whether the process has ended between two jobs, for example by the kernel's hand.
    pub(crate) fn has_ended(&mut self) -> bool {
        !matches!(self.child.try_wait(), Ok(None))
    }

    /// After an error, the process is of no more use. `QuotaExceeded` means that the script has
    /// used up its processor time.
    pub(crate) fn run(&mut self, job: &Job) -> io::Result<Report> {
        let (slot, is_loaded) = self.slot_for(job);
        let script = (!is_loaded).then(|| job.script.to_string());
        let mut line = serde_json::to_vec(&Request { slot, script, input: job.input.clone() })?;
        line.push(b'\n');
        self.socket.get_mut().write_all(&line)?;
        Ok(serde_json::from_slice(&self.read_answer()?)?)
    }

    /// A machine that is busy or paused must not cost a good script its readings.
    fn read_answer(&mut self) -> io::Result<Vec<u8>> {
        let (mut line, mut waited, mut used_before) = (Vec::new(), Duration::ZERO, None);
        loop {
            let room = ANSWER_BYTES_MAX.saturating_sub(line.len() as u64);
            let error = match self.socket.by_ref().take(room).read_until(b'\n', &mut line) {
                Ok(_) => return Ok(line),
                Err(error) if matches!(error.kind(), WouldBlock | TimedOut) => error,
                Err(error) => return Err(error),
            };
            waited += CHECK_EVERY;
            let since_first = |used| used - *used_before.get_or_insert(used) + CHECK_EVERY;
            let used = processor_time(self.child.id()).map_or(waited, since_first);
            if used >= KILL_AFTER {
                return Err(QuotaExceeded.into());
            } else if waited >= WAIT_MAX {
                return Err(error);
            }
        }
    }

    /// Returns the slot of the job's scope, and whether it has the job's script.
    fn slot_for(&mut self, job: &Job) -> (usize, bool) {
        self.jobs += 1;
        let new = Slot { scope: job.scope, script: Arc::clone(&job.script), used_at: self.jobs };
        let own = self.slots.iter().position(|slot| slot.scope == job.scope);
        let oldest = || (0..self.slots.len()).min_by_key(|at| self.slots[*at].used_at);
        let Some(at) = own.or_else(|| oldest().filter(|_| self.slots.len() >= SLOTS_MAX)) else {
            self.slots.push(new);
            return (self.slots.len() - 1, false);
        };
        let old = core::mem::replace(&mut self.slots[at], new);
        (at, own.is_some() && job.scope != Scope::Trial && is_same(&old.script, &job.script))
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // Both fail only if the process is gone already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Returns `utime` and `stime` of proc_pid_stat(5), which count in hundredths of a second.
fn processor_time(pid: u32) -> Option<Duration> {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    let times = stat.rsplit_once(") ")?.1.split(' ').skip(11).take(2);
    let ticks = times.map(|ticks| ticks.parse::<u64>().ok()).sum::<Option<u64>>()?;
    Some(Duration::from_millis(ticks * 10))
}

pub(crate) fn is_same(one: &Arc<str>, other: &Arc<str>) -> bool {
    Arc::ptr_eq(one, other) || one == other
}

/// The running program. On Linux it is found even after an upgrade has replaced its file.
fn program() -> io::Result<PathBuf> {
    let own = PathBuf::from("/proc/self/exe");
    if own.exists() { Ok(own) } else { std::env::current_exe() }
}
