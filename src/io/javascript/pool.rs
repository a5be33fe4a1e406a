//! Shares a few worker processes among the tenants.
//!
//! Each tenant has a queue, and so have all trials together. One job of a queue runs at a time, and
//! the queues take turns. So a script that hangs holds up its own tenant only. A tenant that has
//! used up its quota finds the pool busy until the minute is over, and its uplinks wait in the log.

use std::collections::{BTreeMap, VecDeque};
use std::io::ErrorKind;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use codec::{Job, Quota, Report, Scope};

use crate::process::{KILL_AFTER, Process};
use crate::suspensions::Suspensions;

/// A process starts only when a job finds the others busy.
const WORKERS_MAX: usize = 3;
/// Number of jobs that one queue holds.
const QUEUE_MAX: usize = 1_024;
/// An uplink that has waited this long is in the log, and the leader decodes it.
const URGENT_WAITS_MAX: Duration = Duration::from_millis(200);
/// How long any other job waits for its turn.
const CALLER_WAITS_MAX: Duration = Duration::from_secs(5);

/// The time for which a tenant's quota holds.
const QUOTA_PERIOD: Duration = Duration::from_secs(60);

/// The ID of a tenant; `None` for the trials.
type QueueId = Option<[u8; 16]>;

struct Waiting {
    job: Job,
    since: Instant,
    done: Box<dyn FnOnce(Report) + Send>,
}

#[derive(Default)]
struct State {
    /// A queue exists from its first job until its last has ended.
    queues: BTreeMap<QueueId, VecDeque<Waiting>>,
    /// The queues of which no job runs, in the order of their turns.
    turns: VecDeque<QueueId>,
    suspensions: Suspensions,
    /// For each tenant with a quota, and each queue that it uses: when its period began, and how
    /// long its scripts have run.
    used: BTreeMap<([u8; 16], QueueId), (Instant, Duration)>,
    workers: usize,
    busy: usize,
    is_closed: bool,
}

#[derive(Default)]
struct Shared {
    state: Mutex<State>,
    has_work: Condvar,
}

/// Runs scripts in child processes, which end when it is dropped.
#[derive(Default)]
pub struct Pool(Arc<Shared>);

impl core::fmt::Debug for Pool {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "Pool({} workers)", self.0.lock().workers)
    }
}

impl Pool {
    /// Queues a job without waiting. `done` is called once, usually on another thread.
    pub fn submit(&self, job: Job, done: Box<dyn FnOnce(Report) + Send>) {
        let id = match job.scope {
            Scope::Profile { tenant, .. } => Some(tenant),
            Scope::Trial => None,
        };
        let mut state = self.0.lock();
        if let Some(refusal) = state.refusal(id, &job) {
            drop(state);
            return done(refusal);
        }
        if !state.queues.contains_key(&id) {
            state.turns.push_back(id);
        }
        if state.busy + state.turns.len() > state.workers && state.workers < WORKERS_MAX {
            let shared = Arc::clone(&self.0);
            match std::thread::Builder::new().name("codec".to_owned()).spawn(move || shared.work())
            {
                Ok(_) => state.workers += 1,
                Err(error) => tracing::error!(%error, "no thread for payload codecs"),
            }
        }
        state.queues.entry(id).or_default().push_back(Waiting { job, since: Instant::now(), done });
        self.0.has_work.notify_one();
    }
}

impl Drop for Pool {
    fn drop(&mut self) {
        self.0.lock().is_closed = true;
        self.0.has_work.notify_all();
    }
}

impl State {
    fn refusal(&self, id: QueueId, job: &Job) -> Option<Report> {
        let is_full = self.queues.get(&id).is_some_and(|queue| queue.len() >= QUEUE_MAX);
        let is_busy = is_full || self.is_over_quota(id, job);
        self.suspension(job).map(|why| Report::failed(&why)).or_else(|| is_busy.then(Report::busy))
    }

    fn is_over_quota(&self, id: QueueId, job: &Job) -> bool {
        let Some(Quota { tenant, ms_per_minute }) = job.quota else { return false };
        self.used.get(&(tenant, id)).is_some_and(|(since, used)| {
            since.elapsed() < QUOTA_PERIOD && used.as_millis() >= ms_per_minute.into()
        })
    }

    fn count_time(&mut self, id: QueueId, quota: Quota, begun: Instant) {
        self.used.retain(|_, (since, _)| since.elapsed() < QUOTA_PERIOD);
        self.used.entry((quota.tenant, id)).or_insert((begun, Duration::ZERO)).1 += begun.elapsed();
    }

    fn suspension(&self, job: &Job) -> Option<String> {
        self.suspensions.refusal(Instant::now(), job)
    }
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn work(&self) {
        let mut process = None;
        while let Some((id, Waiting { job, since, done })) = self.take() {
            let patience = if job.is_urgent { URGENT_WAITS_MAX } else { CALLER_WAITS_MAX };
            let (suspension, is_over_quota) = {
                let state = self.lock();
                (state.suspension(&job), state.is_over_quota(id, &job))
            };
            let begun = Instant::now();
            let report = match suspension {
                Some(why) => Report::failed(&why),
                None if is_over_quota || since.elapsed() > patience => Report::busy(),
                None => self.run(&mut process, &job),
            };
            if let Some(quota) = job.quota.filter(|_| !report.is_busy) {
                self.lock().count_time(id, quota, begun);
            }
            self.end_turn(id);
            done(report);
        }
    }

    fn take(&self) -> Option<(QueueId, Waiting)> {
        let is_idle = |state: &mut State| state.turns.is_empty() && !state.is_closed;
        let state = self.has_work.wait_while(self.lock(), is_idle);
        let mut state = state.unwrap_or_else(PoisonError::into_inner);
        let id = state.turns.pop_front().filter(|_| !state.is_closed)?;
        state.busy += 1;
        Some((id, state.queues.get_mut(&id)?.pop_front()?))
    }

    fn end_turn(&self, id: QueueId) {
        let mut state = self.lock();
        state.busy -= 1;
        if state.queues.get(&id).is_some_and(|queue| !queue.is_empty()) {
            state.turns.push_back(id);
        } else {
            state.queues.remove(&id);
        }
    }

    /// A process can end or stall without a fault of the script, as when the kernel lacks memory.
    /// So the script is blamed only if it uses up its time, or costs a second process too.
    fn run(&self, process: &mut Option<Process>, job: &Job) -> Report {
        process.take_if(Process::has_ended);
        let mut why = "the process of the script has ended".to_owned();
        for _ in 0..2 {
            let mut running = match process.take().map_or_else(Process::start, Ok) {
                Ok(running) => running,
                Err(error) if descriptors::is_shortage(&error) => return Report::busy(),
                Err(error) => {
                    return Report::failed(&format!("no process for the script: {error}"));
                }
            };
            match running.run(job) {
                Ok(report) => {
                    *process = Some(running);
                    self.lock().suspensions.note_end(job);
                    return report;
                }
                Err(error) if error.kind() == ErrorKind::QuotaExceeded => {
                    why = format!("the script was killed after {} s", KILL_AFTER.as_secs());
                    break;
                }
                Err(error) => tracing::warn!(%error, "a process for payload codecs is lost"),
            }
        }
        self.lock().suspensions.note_kill(Instant::now(), job);
        Report::failed(&why)
    }
}
