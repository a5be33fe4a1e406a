//! Gateways and their credentials.

pub(super) mod credentials;
pub(super) mod registration;
