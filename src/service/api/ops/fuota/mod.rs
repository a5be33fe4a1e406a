//! Firmware updates over the air.

pub(super) mod deployments;
pub(super) mod members;
pub(super) mod progress;
mod settings;
