//! The routes of the HTTP API, by subject.

pub(crate) mod chirpstack;
pub(crate) mod cluster;
mod mqtt;
pub(crate) mod native;
mod upgrade;
