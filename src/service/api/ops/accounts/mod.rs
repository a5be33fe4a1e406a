//! Tenants, users, API keys and logins.

pub(super) mod api_keys;
pub(super) mod login;
pub(super) mod tenant_users;
pub(super) mod tenants;
pub(super) mod users;
