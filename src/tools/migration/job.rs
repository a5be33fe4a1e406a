//! Runs a migration from ChirpStack inside a node, for the API. It is the same run as that of the
//! command, on a thread of its own, and writes through the node's Unix socket.

use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::UNIX_EPOCH;

use api::ApiError;
use api::wire::{MigrationOrder, MigrationState, MigrationStatus};
use client::{CliError, Client, Endpoint, Remote};
use clock::WallTime;
use secrets::Secret;

use super::report::Report;
use super::{ChirpStackOptions, Migration};

/// The running migration of a node, or else its last one.
#[derive(Clone, Default)]
pub struct MigrationJob(Arc<Mutex<(MigrationStatus, Report)>>);

impl MigrationJob {
    fn last(&self) -> MutexGuard<'_, (MigrationStatus, Report)> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the progress, or the result.
    pub fn status(&self) -> MigrationStatus {
        let (status, report) = &*self.last();
        MigrationStatus {
            result: report.rows().into(),
            remarks: report.first_remarks(),
            ..status.clone()
        }
    }

    /// Starts a run that writes through the node's `socket`.
    ///
    /// * Errors: the address is invalid, or a run is under way.
    pub fn start(
        &self,
        socket: PathBuf,
        order: MigrationOrder,
        secret: Secret,
    ) -> Result<(), ApiError> {
        Remote::parse(&order.source).map_err(|why| ApiError::invalid("source", why.to_string()))?;
        let mut last = self.last();
        if last.0.state == MigrationState::Running {
            return Err(ApiError::Conflict("this node runs a migration already".to_owned()));
        }
        let given = |text: &str| Some(text.trim().to_owned()).filter(|text| !text.is_empty());
        let options = ChirpStackOptions {
            source: order.source.trim().to_owned(),
            user: given(&order.user),
            tenant: given(&order.tenant),
            overwrite: order.overwrite,
            dry_run: order.dry_run,
            ..ChirpStackOptions::default()
        };
        let (job, report) = (self.clone(), Report::default());
        let shown = report.clone();
        let run =
            move || {
                let here = Client::new(Endpoint::Socket(socket));
                job.end(here.and_then(|here| {
                    Migration::log_in(&options, &secret, &here, report)?.copy_all()
                }));
            };
        let spawned = std::thread::Builder::new().name("migration".to_owned()).spawn(run);
        spawned.map_err(|error| ApiError::ResourceExhausted(error.to_string()))?;
        let seconds = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs();
        let started_at = i64::try_from(seconds).ok().map(WallTime::from_unix_secs);
        let state = MigrationState::Running;
        *last = (MigrationStatus { state, order, started_at, ..Default::default() }, shown);
        Ok(())
    }

    fn end(&self, result: Result<(), CliError>) {
        let (status, _) = &mut *self.last();
        status.state = if result.is_ok() { MigrationState::Done } else { MigrationState::Failed };
        status.error = result.err().map(|error| error.to_string()).unwrap_or_default();
        tracing::info!(
            error = status.error,
            dry_run = status.order.dry_run,
            "a migration has ended"
        );
    }
}
