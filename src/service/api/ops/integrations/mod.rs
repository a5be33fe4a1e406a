//! Integrations, which send an application's events to other servers.

pub(super) mod chirpstack;
pub(super) mod management;
pub(super) mod set_aside;
