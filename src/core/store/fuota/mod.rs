//! Firmware updates over the air.
//!
//! A deployment runs in rounds of set-up, transfer and status, each by a timetable that is fixed
//! when the round begins. Two things move it on, and both pass the log: the uplinks of its devices,
//! and the [`Step`]s that the leader proposes when [`State::fuota_due`](crate::State::fuota_due)
//! names one. No node remembers anything else.

mod answers;
mod checks;
mod clock_sync;
mod command;
mod due;
mod edit;
mod jobs;
mod model;
mod postpone;
mod progress;
mod requests;
mod rounds;
mod run;
mod steps;
mod timetable;
mod uplink;

pub use checks::{DEPLOYMENT_DEVICES_MAX, PAYLOAD_BYTES_MAX};
pub use command::{FuotaCommand, Step};
pub use due::Due;
pub use model::{Deployment, DeploymentDevice, Job, JobKind, Settings, StatusRequest};
pub use progress::Progress;
pub(crate) use run::Target;
pub use run::{DeviceState, Estimate, Exchange, GroupKeys, Phase, Run, SetupKeys};
