//! Applies changes to the registry: accounts, applications, profiles, devices and gateways.

mod accounts;
mod channel_plans;
pub(super) mod device;
mod device_batch;
mod gateway_credentials;
mod gateway_reports;
pub(super) mod import;
pub(crate) mod logouts;
mod network;
mod update;
