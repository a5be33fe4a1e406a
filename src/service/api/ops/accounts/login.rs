//! Operations on the caller's own login.

use planted_bugs::Bug;
use schemars::{Schema, SchemaGenerator, json_schema};
use secrets::Secret;
use store::model::{PasswordHash, TenantUser};
use store::{Command, Id};

use super::users::user_to_wire;
use crate::ApiError;
use crate::auth::{Rights, verify_generated_secret};
use crate::context::RequestContext;
use crate::endpoint::{Access, Endpoint, Handled, Kind};
use crate::http::{Binding, Params, ResponseFormat, delete, get, post, schema};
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
    fn read(params: &Params) -> Result<Self, ApiError> {
        let password = Secret::new(params.part("password")?);
        Ok(Self { email: params.part("email")?, password })
    }
}

impl Endpoint for Login {
    type Response = wire::LoginToken;
    const KIND: Kind = Kind::Read;
    const ACCESS: Access = Access::Public;

    fn routes() -> Vec<Binding<Self>> {
        let example = r#"{"email": "admin", "password": "correct horse"}"#;
        vec![
            post(
                "/api/internal/login",
                "Log in; the token goes into Authorization: Bearer.",
                login_body,
                Self::read,
            )
            .example(example),
            post(
                "/api/v1/session",
                "Log a browser in; the token goes into a cookie. Send X-Requested-With: tern.",
                login_body,
                Self::read,
            )
            .example(example)
            .form(ResponseFormat::SetCookie),
        ]
    }

    async fn handle(cx: RequestContext, Self { email, password }: Self) -> Handled<Self> {
        let attempt = LoginAttempt::new(cx.client_ip, &email);
        if let Some(wait) = cx.memory.failed_logins().must_wait(&attempt, cx.now.instant) {
            return Err(ApiError::ResourceExhausted(format!(
                "too many failed logins from this address: wait {} s, or use the command line on \
                 the server's own host",
                wait.as_secs().max(1)
            )));
        }
        if password.expose().len() > 1_024 {
            return Err(ApiError::invalid("password", "at most 1,024 bytes"));
        }
        let user = cx.state.user_named(email.trim()).filter(|user| user.is_active);
        let fits = match user.map(|user| &user.password) {
            Some(PasswordHash::Phc(phc)) => cx.verify_password(password, Some(phc.clone())).await?,
            Some(generated) if verify_generated_secret(generated, password.expose().as_bytes()) => {
                true
            }
            Some(PasswordHash::Sha256(_)) | None => cx.verify_password(password, None).await?,
        };
        let Some(user) = user.filter(|_| fits) else {
            cx.memory.failed_logins().failed(attempt, cx.now.instant);
            return Err(ApiError::Unauthenticated("wrong name or password".to_owned()));
        };
        let ends = cx.now.wall.saturating_add(LOGIN_LIFETIME);
        let login = crate::login::Login { user: user.id, generation: user.generation, ends };
        let jwt = login.token(&cx.vault, cx.random_bytes());
        Ok(wire::LoginToken { jwt, expires_at: Some(ends) })
    }
}

/// Show the caller's user account and permissions.
#[derive(Clone, Debug)]
pub struct GetProfile;

impl Endpoint for GetProfile {
    type Response = wire::Profile;
    const KIND: Kind = Kind::Read;
    const ACCESS: Access = Access::Authenticated;

    fn routes() -> Vec<Binding<Self>> {
        vec![get("/api/internal/profile", "The user who asks.", |_| Ok(Self))]
    }

    async fn handle(cx: RequestContext, _: Self) -> Handled<Self> {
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
}

/// Log out, revoking the login token that authenticated this call.
#[derive(Clone, Debug)]
pub struct Logout;

impl Endpoint for Logout {
    type Response = Empty;
    const KIND: Kind = Kind::Write;
    const ACCESS: Access = Access::Authenticated;

    fn routes() -> Vec<Binding<Self>> {
        vec![
            post("/api/v1/logout", "End the login of this token.", schema::<Empty>, |_| Ok(Self)),
            delete("/api/v1/session", "End the login of this cookie, and delete it.", |_| Ok(Self))
                .form(ResponseFormat::ClearCookie),
        ]
    }

    async fn handle(cx: RequestContext, _: Self) -> Handled<Self> {
        let Some((user_id, (hash, ends))) = cx.caller.user.zip(cx.caller.login) else {
            return Ok(Empty {});
        };
        let command = Command::LogOut { user_id, login: login_id(&hash), ends };
        if !cx.state.may_propose(&command) || planted_bugs::planted(Bug::LogoutOnOneNode) {
            cx.memory.revoked_logins().end(hash, ends, cx.now.wall);
            return Ok(Empty {});
        }
        cx.commit([command]).await
    }
}

impl RequestContext {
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
