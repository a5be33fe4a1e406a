//! A backend for a [`node::Node`] that a test or a benchmark drives by hand, without a host.

use std::collections::VecDeque;
use std::future::ready;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};

use clock::Duration;
use reports::{Health, Metric};
use secrets::Secret;
use store::EventRecord;

use crate::{ApiError, Backend, BoxFuture, Done, History, Membership, NodeJob, Outbound, Pending};

/// Queues the jobs for the node's loop until its owner calls [`Self::drive`], and does the rest
/// at once. It has no peers and no script engine, and it does not really hash passwords.
#[derive(Default)]
pub struct BareBackend {
    inner: Mutex<Inner>,
    history: Option<Box<dyn History>>,
}

#[derive(Default)]
struct Inner {
    jobs: VecDeque<NodeJob>,
    events: Vec<EventRecord>,
}

impl core::fmt::Debug for BareBackend {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str("BareBackend")
    }
}

/// Returns the output of a future, if it can end now.
pub fn poll_once<T>(future: &mut BoxFuture<'_, T>) -> Option<T> {
    match future.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(output) => Some(output),
        Poll::Pending => None,
    }
}

fn lacks(part: &str) -> ApiError {
    ApiError::Unimplemented(format!("a node without a host has no {part}"))
}

impl BareBackend {
    /// Creates a backend that has a history.
    pub fn with_history(history: Box<dyn History>) -> Self {
        Self { history: Some(history), ..Self::default() }
    }

    /// Advances a call as far as it goes. `run` gives each job to the node, and performs the node's
    /// effects. Returns `None` if the call waits for something else.
    pub fn drive<T>(&self, call: &mut BoxFuture<'_, T>, mut run: impl FnMut(NodeJob)) -> Option<T> {
        loop {
            if let Some(output) = poll_once(call) {
                return Some(output);
            }
            let job = self.inner().jobs.pop_front()?;
            run(job);
        }
    }

    /// Appends to the event log.
    pub fn store_events(&self, events: impl IntoIterator<Item = EventRecord>) {
        self.inner().events.extend(events);
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Backend for BareBackend {
    fn sleep(&self, _: Duration) -> BoxFuture<'_, ()> {
        Box::pin(ready(()))
    }

    fn read_barrier(&self) -> Pending<'_, ()> {
        Box::pin(ready(Ok(())))
    }

    fn run_in_loop(&self, job: NodeJob) {
        self.inner().jobs.push_back(job);
    }

    fn run_aside(&self, job: Box<dyn FnOnce() + Send>) {
        self.run_in_loop(Box::new(move |_, _| job()));
    }

    fn read_events(&self, from: u64, limit: usize) -> Pending<'_, Vec<EventRecord>> {
        let inner = self.inner();
        let newer = inner.events.iter().filter(|record| record.sequence >= from);
        Box::pin(ready(Ok(newer.take(limit).cloned().collect())))
    }

    /// Every script compiles, and none runs.
    fn run_script(&self, job: codec::Job) -> Pending<'_, codec::Report> {
        Box::pin(ready(if job.input.task == codec::Task::Compile {
            Ok(Ok(codec::Output::Object(codec::Object::new())).into())
        } else {
            Err(lacks("script engine"))
        }))
    }

    fn hash_password(&self, password: Secret, _: [u8; 16], done: Done<String>) {
        done(format!("plain:{}", password.expose()));
    }

    fn verify_password(&self, password: Secret, phc: String, done: Done<bool>) {
        done(phc.strip_prefix("plain:") == Some(password.expose()));
    }

    fn health(&self) -> Pending<'_, Health> {
        Box::pin(<dyn Backend>::with_node(self, |node, now| node.health(now)))
    }

    fn metrics(&self) -> Pending<'_, Vec<Metric>> {
        Box::pin(<dyn Backend>::with_node(self, |node, now| node.metrics(now)))
    }

    fn history(&self) -> Result<&dyn History, ApiError> {
        self.history.as_deref().ok_or_else(|| lacks("history"))
    }

    fn membership(&self) -> Result<&dyn Membership, ApiError> {
        Err(lacks("peers"))
    }

    fn outbound(&self) -> Result<&dyn Outbound, ApiError> {
        Err(lacks("connections to targets"))
    }
}
