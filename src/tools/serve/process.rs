//! Gives the API what only the whole program can do: the doctor, a migration, a simulated device,
//! single sign-on, and the way to `tern demo`.

use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};

use api::wire::{
    DemoOrder, DemoStatus, DoctorReport, MigrationOrder, MigrationStatus, SimulatedDevice,
};
use api::{ApiError, Pending, Process};
use client::{CliError, SOCKET};
use demo::thermometer::Simulation;
use migration::MigrationJob;
use secrets::Secret;
use settings::Config;

/// The process of `tern serve`.
pub(crate) struct Server {
    config: Arc<Config>,
    /// Held during an examination, because two would disturb each other's measurements.
    doctor: Arc<Mutex<()>>,
    migration: MigrationJob,
    simulation: Arc<Simulation>,
    /// The socket of the `tern demo` that has started this process.
    demo: Option<PathBuf>,
    relying_party: oidc::RelyingParty,
}

impl Server {
    pub(crate) fn new(config: &Config, demo: Option<PathBuf>) -> Self {
        let serve = &config.serve;
        let simulation = Simulation::new(serve.data.join(SOCKET), &serve.gateways);
        Self {
            config: Arc::new(config.clone()),
            doctor: Arc::default(),
            migration: MigrationJob::default(),
            simulation: Arc::new(simulation),
            demo,
            relying_party: oidc::RelyingParty::new(serve.proxies.clone()),
        }
    }
}

/// Runs work that blocks, and that may call this node's API.
fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, CliError> + Send + 'static,
) -> Pending<'static, T> {
    Box::pin(async {
        let result = tokio::task::spawn_blocking(work).await;
        result
            .map_err(|_| ApiError::UnknownOutcome)?
            .map_err(|it| ApiError::Conflict(it.to_string()))
    })
}

impl Process for Server {
    fn identity_provider(&self) -> &dyn api::IdentityProvider {
        &self.relying_party
    }

    fn examine(&self) -> Pending<'_, DoctorReport> {
        let (config, doctor) = (Arc::clone(&self.config), Arc::clone(&self.doctor));
        blocking(move || {
            let _turn = doctor.lock().unwrap_or_else(PoisonError::into_inner);
            let checks = doctor::examine(&config);
            checks.map(DoctorReport::from).map_err(|error| CliError::Serve(error.to_string()))
        })
    }

    fn migrate(&self, order: MigrationOrder, secret: Secret) -> Pending<'_, MigrationStatus> {
        Box::pin(async move {
            self.migration.start(self.config.serve.data.join(SOCKET), order, secret)?;
            Ok(self.migration.status())
        })
    }

    fn migration(&self) -> MigrationStatus {
        self.migration.status()
    }

    fn start_simulation(&self, tenant: String, region: String) -> Pending<'_, SimulatedDevice> {
        let simulation = Arc::clone(&self.simulation);
        blocking(move || simulation.start(&tenant, &region).map(|()| simulation.status()))
    }

    fn stop_simulation(&self) -> Pending<'_, ()> {
        let simulation = Arc::clone(&self.simulation);
        blocking(move || simulation.stop())
    }

    fn simulation(&self) -> SimulatedDevice {
        self.simulation.status()
    }

    fn demo(&self, order: Option<DemoOrder>) -> Pending<'_, DemoStatus> {
        Box::pin(async move {
            match (&self.demo, order) {
                (Some(socket), order) => {
                    demo::control::ask(socket, order).await.map_err(ApiError::Conflict)
                }
                (None, Some(_)) => Err(ApiError::Conflict("this is no node of a demo".to_owned())),
                (None, None) => Ok(DemoStatus::default()),
            }
        })
    }
}
