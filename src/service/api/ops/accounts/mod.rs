//! Tenants, users, API keys and logins.

pub(super) mod api_keys;
pub(super) mod invitations;
mod links;
pub(super) mod login;
pub(super) mod login_settings;
pub(super) mod logins;
pub(super) mod passwords;
mod provider_user;
pub(super) mod quotas;
pub(super) mod second_factor;
pub(super) mod sign_on;
pub(super) mod tenant_users;
pub(super) mod tenants;
pub(super) mod users;
