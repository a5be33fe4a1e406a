//! The node's loop, disk and threads as the API calls them.

use backend::{
    ApiError, Backend, BoxFuture, Done, History, Membership, NodeJob, Outbound, Pending,
    Unavailable,
};
use clock::Duration;
use planted_bugs::Bug;
use reports::{Health, Metric};
use secrets::Secret;
use store::EventRecord;

use crate::env::runtime::{AsyncRuntime as _, Runtime, once};
use crate::event_loop::driver::READ_AGAIN;
use crate::event_loop::handle::Handle;
use crate::event_loop::message::{Local, StopReason};
use crate::health::history_metrics::needs_no_copies;
use crate::password;
use crate::raft::machine::respond;
use crate::storage::{StorageError, read_records};

const STOPPING: ApiError = ApiError::Unavailable(Unavailable::Stopping);
/// How long a call waits for the repair of a damaged event.
const REPAIR_WAIT_MAX: Duration = Duration::from_secs(3);

impl Handle {
    fn backend(&self) -> &dyn Backend {
        self
    }

    fn spawn_blocking(&self, job: impl FnOnce() + Send + 'static) {
        self.spawn(async move { drop(Runtime::spawn_blocking(job).await) });
    }
}

impl Backend for Handle {
    fn sleep(&self, duration: Duration) -> BoxFuture<'_, ()> {
        Box::pin(Runtime::sleep(duration))
    }

    fn read_barrier(&self) -> Pending<'_, ()> {
        Box::pin(async move {
            let is_needless =
                self.consensus.is_alone() || planted_bugs::planted(Bug::ReadWithoutBarrier);
            if is_needless || self.context.read_barrier(&self.peers).await {
                return Ok(());
            }
            Err(ApiError::Unavailable(Unavailable::NoQuorum))
        })
    }

    fn has_two_voters(&self) -> bool {
        self.consensus.membership().voters.len() == 2
    }

    fn run_in_loop(&self, job: NodeJob) {
        self.callers.jobs.push(job);
    }

    fn run_aside(&self, job: Box<dyn FnOnce() + Send>) {
        self.callers.long_jobs.push(job);
    }

    fn read_events(&self, from: u64, limit: usize) -> Pending<'_, Vec<EventRecord>> {
        Box::pin(async move {
            let patient_until = self.peers.now() + REPAIR_WAIT_MAX;
            loop {
                let disk = self.context.disk.clone();
                let read = move || read_records(disk.database().events(from, limit));
                match self.backend().compute(read).await? {
                    Ok(records) => return Ok(records),
                    // A full disk closes the file for a moment.
                    Err(StorageError::Full) => Runtime::sleep(READ_AGAIN).await,
                    Err(error) if error.is_damaged_event() => {
                        if self.peers.now() >= patient_until {
                            return Err(ApiError::Unavailable(Unavailable::CatchingUp));
                        }
                        Runtime::sleep(READ_AGAIN).await;
                    }
                    Err(error) => {
                        self.local.push(Local::End(StopReason::Failed(error.to_string())));
                        return Err(STOPPING);
                    }
                }
            }
        })
    }

    fn run_script(&self, job: codec::Job) -> Pending<'_, codec::Report> {
        let (to, report) = once();
        let world = self.world.clone();
        self.run_in_loop(Box::new(move |_, _| {
            world.run_script(job, Box::new(move |report| respond(to, report)));
        }));
        Box::pin(async move { report.await.map_err(|_| STOPPING) })
    }

    fn hash_password(&self, password: Secret, salt: [u8; 16], done: Done<String>) {
        self.spawn_blocking(move || done(password::hash(&password, &salt)));
    }

    fn verify_password(&self, password: Secret, phc: String, done: Done<bool>) {
        self.spawn_blocking(move || done(password::verify(&password, &phc)));
    }

    fn health(&self) -> Pending<'_, Health> {
        Box::pin(async move { self.context.health(&self.peers).await.ok_or(STOPPING) })
    }

    fn metrics(&self) -> Pending<'_, Vec<Metric>> {
        Box::pin(async move {
            let read = self
                .backend()
                .with_node(|node, now| (node.metrics(now), needs_no_copies(node.state())));
            let (mut metrics, is_single) = read.await?;
            let mut stats = self.stats();
            if is_single && let Some(history) = &mut stats.history {
                history.tables.iter_mut().for_each(|table| table.shortage = None);
            }
            metrics.extend(stats.metrics());
            self.context.correct_readiness(&mut metrics).await;
            Ok(metrics)
        })
    }

    fn history(&self) -> Result<&dyn History, ApiError> {
        Ok(&self.context.history)
    }

    fn membership(&self) -> Result<&dyn Membership, ApiError> {
        Ok(self)
    }

    fn outbound(&self) -> Result<&dyn Outbound, ApiError> {
        Ok(self)
    }
}
