//! Parses an uploaded file and passes its devices to the node, as `tern device import` does: first
//! all rows as a dry run, then the new and changed ones for real.
//!
//! A job has a thread of its own, with a low priority. The node gets one small batch at a time, so
//! frames go first.

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;

use api::wire::{
    DeviceVerdict, DevicesImport, FileImportOptions, FileImportProgress, FileImportReport,
    FileImportStep,
};
use api::{ApiError, Credentials, Operation, Outcome, Unavailable, ops};
use bytes::Bytes;
use device_file::{Parent, ReadOptions, TRIES_MAX, Upload};
use tokio::runtime::Handle;
use tokio::sync::{SemaphorePermit, watch};

use super::handler::App;
use crate::node_handle::{CallResult, NodeHandle};

/// Timeout for one call of the node.
const CALL_TIME_MAX: Duration = Duration::from_secs(30);
/// Maximum number of applications, and of profiles, that a file may name beside a default. Each is
/// looked up with a call of its own.
const NAMES_MAX: usize = 1_000;

/// Calls the node, and gives up after [`CALL_TIME_MAX`].
pub(super) async fn call(
    node: NodeHandle,
    credentials: Credentials,
    operation: Operation,
) -> CallResult {
    let called = tokio::time::timeout(CALL_TIME_MAX, node.call(credentials, operation));
    called.await.unwrap_or(Err(ApiError::UnknownOutcome))
}

/// The preview or the import of one file.
pub(super) struct ImportJob {
    app: Arc<App>,
    runtime: Handle,
    credentials: Credentials,
    options: FileImportOptions,
    lines: watch::Sender<Bytes>,
    /// The rows of the current step that are finished, and all its rows.
    rows: (usize, usize),
}

impl ImportJob {
    /// Starts a job, and returns the newest line of its response. The job stops after the current
    /// batch when the receiver is dropped.
    pub(super) fn start(
        app: &Arc<App>,
        credentials: Credentials,
        options: FileImportOptions,
        read_options: ReadOptions,
        bytes: Vec<u8>,
        turn: SemaphorePermit<'static>,
    ) -> Result<watch::Receiver<Bytes>, ApiError> {
        let (lines, receiver) = watch::channel(Bytes::new());
        let (app, runtime) = (Arc::clone(app), Handle::current());
        let mut job = Self { app, runtime, credentials, options, lines, rows: (0, 0) };
        job.send(FileImportStep::Reading, None);
        let thread = std::thread::Builder::new().name("import".to_owned()).spawn(move || {
            lower_priority();
            // A library reads the workbooks. If it fails on a damaged one, the client is told.
            let report = catch_unwind(AssertUnwindSafe(|| job.run(bytes, read_options)));
            let report = report.unwrap_or_else(|_| FileImportReport {
                error: "the import has failed on this file: save it as CSV".to_owned(),
                ..FileImportReport::default()
            });
            drop(turn);
            let is_done = report.error.is_empty();
            let step = if is_done { FileImportStep::Done } else { FileImportStep::Failed };
            job.send(step, Some(report));
        });
        let no_thread = |error| ApiError::ResourceExhausted(format!("no thread is free: {error}"));
        thread.map(|_| receiver).map_err(no_thread)
    }

    fn run(&mut self, bytes: Vec<u8>, read_options: ReadOptions) -> FileImportReport {
        let (mut upload, read) = Upload::read(&bytes, read_options, self.options.allow_keyless);
        drop(bytes);
        let result = read.and_then(|()| self.import(&mut upload));
        let mut report = upload.into_report();
        if let Err(error) = result {
            let _runtime = self.runtime.enter();
            self.app.refuse(if self.lines.is_closed() {
                "connection_broken"
            } else {
                error.reason()
            });
            report.error = error.to_string();
        }
        report
    }

    fn import(&mut self, upload: &mut Upload) -> Result<(), ApiError> {
        self.place(upload, Parent::Application)?;
        self.place(upload, Parent::Profile)?;
        self.pass(upload, FileImportStep::Checking)?;
        if self.options.is_preview {
            return Ok(());
        }
        let refused = upload.refused();
        if refused > 0 && !self.options.keep_going {
            let why = format!(
                "{refused} of its rows cannot be imported, so nothing was written. Correct them, \
                 or leave them out with keepGoing"
            );
            return Err(ApiError::invalid("file", why));
        }
        self.pass(upload, FileImportStep::Writing)
    }

    /// Lets the default stand in for the names in the file that do not exist here. Without a
    /// default such a name could be a typing error, and the node refuses its rows.
    fn place(&self, upload: &mut Upload, parent: Parent) -> Result<(), ApiError> {
        let default = match parent {
            Parent::Application => &self.options.default_application_id,
            Parent::Profile => &self.options.default_device_profile_id,
        };
        if default.is_empty() {
            return Ok(());
        }
        let (named, mut foreign) = (upload.named(parent), BTreeSet::new());
        if named.len() > NAMES_MAX {
            let why = format!("it names more than {NAMES_MAX} applications or profiles");
            return Err(ApiError::invalid("file", why));
        }
        for name in named {
            let found = self.call(match parent {
                Parent::Application => ops::GetApplication(name.clone()).into(),
                Parent::Profile => ops::GetDeviceProfile(name.clone()).into(),
            });
            match found {
                // An invalid name is one that several objects have.
                Ok(_) | Err(ApiError::InvalidArgument { .. }) => {}
                Err(ApiError::NotFound(_)) => {
                    foreign.insert(name);
                }
                Err(error) => return Err(error),
            }
        }
        upload.forget(parent, &foreign);
        Ok(())
    }

    /// Checks or writes all rows that need it.
    fn pass(&mut self, upload: &mut Upload, step: FileImportStep) -> Result<(), ApiError> {
        let dry_run = step == FileImportStep::Checking;
        let batches = if dry_run { upload.to_check() } else { upload.to_write() };
        self.rows = (0, batches.iter().map(Vec::len).sum());
        for batch in batches {
            self.send(step, None);
            let verdicts = self.send_batch(&DevicesImport {
                devices: upload.devices(&batch),
                dry_run,
                new_only: self.options.new_only,
                replace_session: self.options.replace_session,
                replace_keys: self.options.replace_keys,
                join_nonce: None,
                application_id: self.options.default_application_id.clone(),
                device_profile_id: self.options.default_device_profile_id.clone(),
            })?;
            if dry_run {
                upload.add_checked(&batch, verdicts);
            } else {
                upload.add_written(&batch, verdicts);
            }
            self.rows.0 += batch.len();
        }
        Ok(())
    }

    fn send_batch(&self, batch: &DevicesImport) -> Result<Vec<DeviceVerdict>, ApiError> {
        let send = || self.call(ops::ImportDevices(batch.clone()).into());
        let mut result = send();
        for _ in 1..TRIES_MAX {
            // Somebody else has changed or made one of its devices since the node looked at it.
            let Err(ApiError::Conflict(_) | ApiError::AlreadyExists(_)) = result else { break };
            result = send();
        }
        let Outcome::Imported(report) = result? else {
            return Err(ApiError::Unimplemented("the node has sent no report".to_owned()));
        };
        Ok(report.devices)
    }

    /// Calls the node, unless the client has gone. The call is a task of the runtime, because a
    /// timer on this thread would panic when the runtime stops.
    fn call(&self, operation: Operation) -> CallResult {
        let stopping = ApiError::Unavailable(Unavailable::Stopping);
        if self.lines.is_closed() {
            return Err(stopping);
        }
        let called = call(self.app.node.clone(), self.credentials.clone(), operation);
        self.runtime.block_on(self.runtime.spawn(called)).unwrap_or(Err(stopping))
    }

    fn send(&self, import_step: FileImportStep, report: Option<FileImportReport>) {
        let count = |rows| u32::try_from(rows).unwrap_or(u32::MAX);
        let (rows_done, rows_total) = (count(self.rows.0), count(self.rows.1));
        let progress = FileImportProgress { import_step, rows_done, rows_total, report };
        let mut line = serde_json::to_vec(&progress).unwrap_or_default();
        line.push(b'\n');
        self.lines.send_replace(line.into());
    }
}

/// Makes the calling thread yield to the node's threads. Only Linux has a priority for each thread.
fn lower_priority() {
    if cfg!(target_os = "linux") {
        // This fails if the process has a still lower priority, which serves as well.
        let _ = rustix::process::setpriority_process(None, 10);
    }
}
