//! Operations on the caller's own login.

use planted_bugs::Bug;
use schemars::{Schema, SchemaGenerator, json_schema};
use secrets::Secret;
use store::model::{PasswordHash, TenantUser, User};
use store::{Command, Id};

use super::users::user_to_wire;
use crate::ApiError;
use crate::auth::{Rights, digest, verify_generated_secret};
use crate::context::RequestContext;
use crate::endpoint::{ApiResult, endpoint};
use crate::http::{Params, ResponseFormat, schema};
use crate::login::{LOGIN_LIFETIME, login_id};
use crate::login_throttle::LoginAttempt;
use crate::wire::{self, Empty};

/// Log in with the name and the password of a user. A login counts as a read, because it changes no
/// state. A node with a stale copy of the account might accept it wrongly. That is harmless,
/// because every later request checks whether the login token has been revoked.
#[derive(Clone, Debug)]
pub struct Login {
    /// Login name of the user.
    pub email: String,
    /// Password of the user.
    pub password: Secret,
}

impl Login {
    fn read(params: &Params) -> ApiResult<Self> {
        let password = Secret::new(params.part("password")?);
        Ok(Self { email: params.part("email")?, password })
    }
}

#[endpoint(Public, Read, POST "/api/internal/login" {
    summary: "Log in; the token goes into Authorization: Bearer.",
    body: login_body,
    example: r#"{"email": "admin", "password": "correct horse"}"#,
    parse: Self::read,
}, POST "/api/v1/session" {
    summary: "Log a browser in; the token goes into a cookie. Send X-Requested-With: tern.",
    body: login_body,
    example: r#"{"email": "admin", "password": "correct horse"}"#,
    form: ResponseFormat::SetCookie,
    parse: Self::read,
})]
async fn login(cx: RequestContext, call: Login) -> ApiResult<wire::LoginToken> {
    let Login { email, password } = call;
    let user = cx.user_with_password(&email, password).await?;
    let ends = cx.now.wall.saturating_add(LOGIN_LIFETIME);
    let login = crate::login::Login { user: user.id, generation: user.generation, ends };
    let jwt = login.token(&cx.vault, cx.random_bytes());
    cx.memory.issued_logins().add(digest(jwt.as_bytes()), cx.now.instant);
    Ok(wire::LoginToken { jwt, expires_at: Some(ends) })
}

/// Show the caller's user account and permissions.
#[endpoint(Authenticated, Read, GET "/api/internal/profile" {
    summary: "The user who asks.",
})]
async fn get_profile(cx: RequestContext) -> ApiResult<wire::Profile> {
    let user = match cx.caller.user.and_then(|id| cx.state.user(id)) {
        Some(user) => user_to_wire(user),
        None => wire::User {
            email: if cx.caller.key_tenant.is_some() { "api-key" } else { "local" }.into(),
            is_admin: cx.caller.is_admin,
            is_active: true,
            ..wire::User::default()
        },
    };
    let tenants = cx.profile_tenants();
    Ok(wire::Profile { user, tenants })
}

/// Log out, revoking the login token that authenticated this call.
#[endpoint(Authenticated, Write, POST "/api/v1/logout" {
    summary: "End the login of this token.",
    body: schema::<Empty>,
}, DELETE "/api/v1/session" {
    summary: "End the login of this cookie, and delete it.",
    form: ResponseFormat::ClearCookie,
})]
async fn logout(cx: RequestContext) -> ApiResult<Empty> {
    let Some((user_id, (hash, ends))) = cx.caller.user.zip(cx.caller.login) else {
        return Ok(Empty {});
    };
    // The cluster may forget a logout once the wall clock has passed `ends`.
    cx.memory.issued_logins().remove(&hash);
    let command = Command::LogOut { user_id, login: login_id(&hash), ends };
    if !cx.state.may_propose(&command) || planted_bugs::planted(Bug::LogoutOnOneNode) {
        cx.memory.revoked_logins().end(hash, ends, cx.now.wall);
        return Ok(Empty {});
    }
    cx.commit([command]).await
}

impl RequestContext {
    /// Returns the active user with this name and password. Failures are counted and limited.
    pub(crate) async fn user_with_password(
        &self,
        email: &str,
        password: Secret,
    ) -> ApiResult<&User> {
        let attempt = LoginAttempt::new(self.client_ip, email);
        if let Some(wait) = self.memory.failed_logins().must_wait(&attempt, self.now.instant) {
            return Err(ApiError::ResourceExhausted(format!(
                "too many failed logins from this address: wait {} s, or use the command line on \
                 the server's own host",
                wait.as_secs().max(1)
            )));
        }
        if password.expose().len() > 1_024 {
            return Err(ApiError::invalid("password", "at most 1,024 bytes"));
        }
        let user = self.state.user_named(email.trim()).filter(|user| user.is_active);
        let fits = match user.map(|user| &user.password) {
            Some(PasswordHash::Phc(phc)) => {
                self.verify_password(password, Some(phc.clone())).await?
            }
            Some(generated) if verify_generated_secret(generated, password.expose().as_bytes()) => {
                true
            }
            Some(PasswordHash::Sha256(_)) | None => self.verify_password(password, None).await?,
        };
        let Some(user) = user.filter(|_| fits) else {
            self.memory.failed_logins().failed(attempt, self.now.instant);
            return Err(ApiError::Unauthenticated("wrong name or password".to_owned()));
        };
        Ok(user)
    }

    /// Returns the caller's rights in each tenant.
    fn profile_tenants(&self) -> Vec<wire::ProfileTenant> {
        let state = &self.state;
        if let Some(tenant) = self.caller.key_tenant {
            let Rights { admin, devices, gateways, .. } = self.rights(tenant);
            return vec![wire::ProfileTenant {
                tenant_id: tenant.to_string(),
                is_admin: admin,
                is_device_admin: devices,
                is_gateway_admin: gateways,
                ..wire::ProfileTenant::default()
            }];
        }
        let Some(user) = self.caller.user else { return Vec::new() };
        let row = |(tenant, row): (Id, &TenantUser)| wire::ProfileTenant {
            created_at: Some(row.created_at),
            updated_at: Some(row.updated_at),
            tenant_id: tenant.to_string(),
            is_admin: row.is_admin,
            is_device_admin: row.is_device_admin,
            is_gateway_admin: row.is_gateway_admin,
        };
        state.tenants_of(user).map(row).collect()
    }
}

fn login_body(_: &mut SchemaGenerator) -> Schema {
    json_schema!({"type": "object", "required": ["email", "password"], "properties": {
        "email": {"type": "string", "description": "Login name."},
        "password": {"type": "string"},
    }})
}
