//! Gateways and their credentials.

pub(super) mod credentials;
pub(super) mod registration;
pub(super) mod relay_gateways;
