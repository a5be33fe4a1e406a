//! Authenticates API callers and determines their permissions. The roles are global administrator,
//! tenant administrator, device administrator, gateway administrator and reader. A read-only API
//! key can read everything that its role permits, except device keys.

use clock::{Now, WallTime};
use secrets::Vault;
use sha2::{Digest as _, Sha256};
use store::access::Grants;
use store::model::{PasswordHash, TenantUser};
use store::{Id, State};

use super::call::Credentials;
use super::login::{Login, login_id};
use super::memory::Memory;
use crate::ApiError;

/// The prefix of every API key. An API key has the form `tk_<id>_<secret>`.
pub(super) const API_KEY_PREFIX: &str = "tk_";

/// The identity and rights of a caller.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Principal {
    /// Whether the caller is a global administrator.
    pub(super) is_admin: bool,
    /// Whether the caller has read-only access. A read-only caller cannot see device keys.
    pub(super) is_read_only: bool,
    /// The calling user, or `None` if the caller is not a user.
    pub(super) user: Option<Id>,
    /// The API key with which the caller authenticated.
    pub(super) key: Option<Id>,
    /// If the caller authenticated with a tenant's API key, this is the ID of that tenant.
    pub(super) key_tenant: Option<Id>,
    /// The hash and expiry time of the caller's login token, or `None` if the caller is not using a
    /// login token.
    pub(super) login: Option<([u8; 32], WallTime)>,
}

/// A caller's permissions in one tenant, or in one application.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Rights {
    /// The caller can see the tenant.
    pub(super) read: bool,
    /// The caller can change the users, API keys and MQTT accounts of the tenant.
    pub(super) admin: bool,
    /// The caller can change applications, device profiles and devices, and can see device keys.
    pub(super) devices: bool,
    /// The caller can create, edit and delete gateways.
    pub(super) gateways: bool,
    /// The caller reaches only the applications and device profiles that it was granted.
    pub(super) is_limited: bool,
}

impl Principal {
    /// Returns the principal for callers on the local socket, who have global administrator rights.
    pub(super) fn local() -> Self {
        Self { is_admin: true, ..Self::default() }
    }

    /// Returns the caller's permissions in `tenant`.
    pub(super) fn rights(&self, state: &State, tenant: Id) -> Rights {
        let is_limited = self.grants(state, tenant).is_some();
        if self.is_admin || self.key_tenant == Some(tenant) {
            let write = !self.is_read_only && !is_limited;
            return Rights {
                read: true,
                admin: write,
                devices: write,
                gateways: write,
                is_limited,
            };
        }
        let Some(row) = self.user.and_then(|user| state.tenant_user(tenant, user)) else {
            return Rights::default();
        };
        Rights {
            read: true,
            admin: row.is_admin,
            devices: row.is_admin || row.is_device_admin,
            gateways: row.is_admin || row.is_gateway_admin,
            is_limited,
        }
    }

    /// Returns what the caller is limited to in a tenant, if it is limited.
    pub(super) fn grants<'a>(&self, state: &'a State, tenant: Id) -> Option<&'a Grants> {
        if self.is_admin {
            return None;
        }
        if self.key_tenant == Some(tenant) {
            return state.api_key(self.key?)?.grants.as_ref();
        }
        let row = state.tenant_user(tenant, self.user?)?;
        row.grants.as_ref().filter(|_| !row.is_admin && !row.is_device_admin)
    }

    /// Returns the caller's permissions in an application.
    pub(super) fn rights_in(&self, state: &State, application: Id) -> Rights {
        let Some(tenant) = state.tenant_of(application) else { return Rights::default() };
        let rights = self.rights(state, tenant);
        match self.grants(state, tenant).map(|grants| grants.applications.get(&application)) {
            None => rights,
            Some(None) => Rights::default(),
            Some(Some(is_read_only)) => {
                Rights { devices: !is_read_only && !self.is_read_only, ..rights }
            }
        }
    }

    /// Returns the caller with all that its rights follow from, to tell whether they have changed.
    pub(super) fn with_roles(self, state: &State) -> (Self, Vec<(Id, TenantUser)>) {
        let rows = self.user.into_iter().flat_map(|user| state.tenants_of(user));
        let rows = rows.map(|(tenant, row)| (tenant, row.clone())).collect();
        (Self { login: None, ..self }, rows)
    }

    /// Returns whether the caller is a global administrator with write access.
    pub(super) fn is_writing_admin(&self) -> bool {
        self.is_admin && !self.is_read_only
    }
}

/// Returns the SHA-256 hash of a randomly generated secret. SHA-256 would be too weak for a
/// user-chosen password.
pub(super) fn digest(secret: &[u8]) -> [u8; 32] {
    Sha256::digest(secret).into()
}

/// Checks a server-generated secret against its stored SHA-256 hash. This function cannot check
/// user-chosen passwords, which are stored as slow password hashes (PHC strings). If `verifier` is
/// a PHC string, the function always returns `false`.
pub(super) fn verify_generated_secret(verifier: &PasswordHash, secret: &[u8]) -> bool {
    match verifier {
        PasswordHash::Sha256(expected) => *expected == digest(secret),
        PasswordHash::Phc(_) => false,
    }
}

/// Authenticates a caller who needs no check of a password.
///
/// * Errors: [`ApiError::Unauthenticated`] if the token is missing, unknown or has expired.
pub(super) fn identify(
    credentials: &Credentials,
    state: &State,
    vault: &Vault,
    memory: &Memory,
    now: Now,
) -> Result<Principal, ApiError> {
    let token = match credentials.bare() {
        Credentials::Anonymous | Credentials::Via(..) | Credentials::Password { .. } => {
            let why = "log in first, or give a token: Authorization: Bearer";
            return Err(ApiError::Unauthenticated(why.to_owned()));
        }
        Credentials::Local => return Ok(Principal::local()),
        Credentials::Bearer(token) => token.expose(),
    };
    let unknown = || ApiError::Unauthenticated("this token is not known here: log in again".into());
    if let Some(rest) = token.strip_prefix(API_KEY_PREFIX) {
        let (id, secret) = rest.split_once('_').ok_or_else(unknown)?;
        let key = id.parse().ok().and_then(|id| state.api_key(id)).ok_or_else(unknown)?;
        if !verify_generated_secret(&key.secret, secret.as_bytes()) {
            return Err(unknown());
        }
        if key.expires_at.is_some_and(|end| end <= now.wall) {
            return Err(ApiError::Unauthenticated(format!("the API key {} has expired", key.name)));
        }
        return Ok(Principal {
            is_admin: key.is_admin,
            is_read_only: key.is_read_only,
            key: Some(key.id),
            key_tenant: key.tenant_id,
            ..Principal::default()
        });
    }
    let hash = digest(token.as_bytes());
    let mut login = Login::of_token(vault, token).ok_or_else(unknown)?;
    if let Some(ends) = memory.issued_logins().ends(&hash, now) {
        login.ends = login.ends.max(ends);
    }
    let is_logged_out = state.is_logged_out(login.user, login_id(&hash));
    if is_logged_out || login.ends <= now.wall {
        return Err(unknown());
    }
    let user = state.user(login.user);
    let user = user.filter(|user| user.is_active && user.generation == login.generation);
    let user = user.ok_or_else(unknown)?;
    Ok(Principal {
        is_admin: user.is_admin,
        user: Some(user.id),
        login: Some((hash, login.ends)),
        ..Principal::default()
    })
}
