//! Operations on the caller's own login.

use planted_bugs::Bug;
use schemars::{Schema, SchemaGenerator, json_schema};
use secrets::Secret;
use store::access::{AccessCommand, LocalLogin, Proof};
use store::audit::{Origin, Subject};
use store::model::{PasswordHash, TenantUser, User};
use store::{Command, Id};

use super::users::user_to_wire;
use crate::ApiError;
use crate::auth::{Rights, digest, verify_generated_secret};
use crate::context::{RequestContext, counted};
use crate::endpoint::{ApiResult, endpoint};
use crate::http::{Params, ResponseFormat, schema};
use crate::login::{LOGIN_LIFETIME, login_id};
use crate::login_throttle::LoginAttempt;
use crate::wire::{self, Empty};

/// Log in with the name and the password of a user. A login counts as a read, because it must work
/// without a quorum. A node with a stale copy of the account might accept it wrongly. That is
/// harmless, because every later request checks whether the login token has been revoked.
#[derive(Clone, Debug)]
pub struct Login {
    /// Login name of the user.
    pub email: String,
    /// Password of the user.
    pub password: Secret,
    /// The code of the second factor, or a recovery code; empty for a user without one.
    pub code: Secret,
}

impl Login {
    fn read(params: &Params) -> ApiResult<Self> {
        let password = Secret::new(params.part("password")?);
        Ok(Self { email: params.part("email")?, password, code: Secret::new(params.part("code")?) })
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
    let Login { email, password, code } = call;
    let user = cx.user_with_password(&email, password).await?;
    cx.begin_login(user, cx.proof_of(user, code.expose())?).await
}

/// Show the caller's user account and permissions.
#[endpoint(Authenticated, Read, GET "/api/internal/profile" {
    summary: "The user who asks.",
})]
async fn get_profile(cx: RequestContext) -> ApiResult<wire::Profile> {
    let stored = cx.caller.user.and_then(|id| cx.state.user(id));
    let user = match stored {
        Some(user) => user_to_wire(user),
        None => wire::User {
            email: if cx.caller.key_tenant.is_some() { "api-key" } else { "local" }.into(),
            is_admin: cx.caller.is_admin,
            is_active: true,
            ..wire::User::default()
        },
    };
    let tenants = cx.profile_tenants();
    let limits = cx.state.tenants().filter_map(|one| cx.caller.grants(&cx.state, one.id));
    let limits: Vec<_> = limits.map(|grants| cx.grants_to_wire(Some(grants))).collect();
    let factor = stored.and_then(User::second_factor);
    Ok(wire::Profile {
        user,
        tenants,
        applications: limits.iter().flat_map(|it| it.applications.clone()).flatten().collect(),
        device_profiles: limits.into_iter().flat_map(|it| it.device_profiles).flatten().collect(),
        has_second_factor: factor.is_some(),
        is_from_provider: stored.and_then(User::identity).is_some(),
        recovery_codes_left: factor.map_or(0, |factor| counted(factor.recovery_codes.len())),
        needs_second_factor: factor.is_none()
            && stored.is_some_and(|it| cx.demands_second_factor(it)),
    })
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
    if planted_bugs::planted(Bug::LogoutUncommitted) {
        return Ok(Empty {});
    }
    cx.commit([Command::LogOut { user_id, login: login_id(&hash), ends }]).await
}

impl RequestContext {
    /// Makes the token of a user who has proved who it is.
    pub(super) async fn begin_login(
        &self,
        user: &User,
        proof: Option<Proof>,
    ) -> ApiResult<wire::LoginToken> {
        let (began_at, generation) = (self.now.wall, user.generation);
        let ends = began_at.saturating_add(LOGIN_LIFETIME);
        let token = crate::login::Login { user: user.id, generation, ends };
        let jwt = token.token(&self.vault, self.random_bytes());
        let hash = digest(jwt.as_bytes());
        self.trail.acts_as(user.id, &user.email);
        self.trail.concerns(Subject::User(user.id));
        self.trail.set_recorded(false);
        let Origin { address, channel, .. } = self.trail.origin();
        let login = store::access::Login { generation, began_at, ends, address, channel };
        let (user_id, id) = (user.id, login_id(&hash));
        if self.is_stale {
            let factor = if proof.is_some() { "with a second factor, " } else { "" };
            self.trail.details(format!("{factor}without a quorum"));
            let local = LocalLogin { user_id, id, login, proof };
            self.backend.with_node(|node, _| node.note_login(local)).await?;
        } else {
            let command = AccessCommand::LogIn { user_id, id, login, proof };
            match self.backend.propose(vec![command.into()], self.trail.caller()).await {
                Ok(_) => self.trail.set_recorded(true),
                Err(ApiError::Conflict(why)) => {
                    return Err(ApiError::Unauthenticated(format!("wrong code: {why}")));
                }
                Err(error) if proof.is_some() => return Err(error),
                // The token needs no log. It is only missing from the user's list.
                Err(_) => {}
            }
        }
        self.memory.issued_logins().add(hash, self.now.instant);
        Ok(wire::LoginToken { jwt, expires_at: Some(ends) })
    }

    /// Returns the calling user. An API key and the local socket have none.
    pub(super) fn own_user(&self) -> ApiResult<&User> {
        let why = "this needs a user who has logged in, on the web page or by `tern login`";
        let none = || ApiError::PermissionDenied(why.to_owned());
        self.caller.user.and_then(|id| self.state.user(id)).ok_or_else(none)
    }

    /// Like [`Self::own_user`], for what a user of the identity provider does there.
    pub(super) fn own_password_user(&self) -> ApiResult<&User> {
        let elsewhere = || ApiError::Conflict("you log in at the identity provider".to_owned());
        Some(self.own_user()?).filter(|user| user.identity().is_none()).ok_or_else(elsewhere)
    }

    /// Checks the calling user's password again. A wrong one must not look like an ended login.
    pub(super) async fn confirm_password(&self, field: &str, password: String) -> ApiResult<&User> {
        let user = self.own_password_user()?;
        match self.user_with_password(&user.email, Secret::new(password)).await {
            Err(ApiError::Unauthenticated(_)) => {
                Err(ApiError::invalid(field, "this is not your password"))
            }
            result => result,
        }
    }

    /// Finds the user whose name somebody has typed. Phones begin it with a capital, so the case
    /// counts only where two names differ in nothing else.
    pub(crate) fn user_logging_in(&self, typed: &str) -> Option<&User> {
        let typed = typed.trim();
        self.state.user_named(typed).or_else(|| {
            let mut like = self.state.users().filter(|one| one.email.eq_ignore_ascii_case(typed));
            like.next().filter(|_| like.next().is_none())
        })
    }

    /// Returns the active user with this name and password. Failures are counted and limited.
    pub(crate) async fn user_with_password(
        &self,
        email: &str,
        password: Secret,
    ) -> ApiResult<&User> {
        let attempt = LoginAttempt::new(self.client_ip, email);
        let user = self.user_logging_in(email).inspect(|user| self.trail.claims(user));
        if let Some(wait) = self.memory.failed_logins().must_wait(&attempt, self.now.instant) {
            let why = "too many failed logins from this address (the command line on the server's \
                       own host needs none)";
            let wait = u32::try_from(wait.as_secs()).unwrap_or(1).max(1);
            return Err(ApiError::Throttled(why.to_owned(), wait));
        }
        if password.expose().len() > 1_024 {
            return Err(ApiError::invalid("password", "at most 1,024 bytes"));
        }
        let user = user.filter(|user| user.is_active);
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
            let Rights { admin, devices, gateways, is_limited, .. } = self.rights(tenant);
            return vec![wire::ProfileTenant {
                tenant_id: tenant.to_string(),
                is_admin: admin,
                is_device_admin: devices,
                is_gateway_admin: gateways,
                is_limited,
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
            is_limited: self.rights(tenant).is_limited,
        };
        state.tenants_of(user).map(row).collect()
    }
}

fn login_body(_: &mut SchemaGenerator) -> Schema {
    json_schema!({"type": "object", "required": ["email", "password"], "properties": {
        "email": {"type": "string", "description": "Login name."},
        "password": {"type": "string"},
        "code": {"type": "string", "description": "A second factor's code, or a recovery code."},
    }})
}
