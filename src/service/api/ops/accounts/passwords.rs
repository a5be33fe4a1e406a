//! Operations that set a password: by an administrator, by the old one, or by a link.
//!
//! A link is sealed, and nothing of it is stored. It has the user's generation, which a new
//! password raises, so it works once.

use clock::{Duration, WallTime};
use schemars::{Schema, SchemaGenerator, json_schema};
use secrets::Secret;
use store::access::AccessCommand;
use store::audit::{Channel, Subject};
use store::model::{PasswordHash, User};
use store::{Command, Id};

use super::links::LINK_LIFETIME;
use crate::ApiError;
use crate::auth::digest;
use crate::common_passwords::uncommon_password;
use crate::context::{RequestContext, text_of_password};
use crate::endpoint::{ApiResult, endpoint};
use crate::http::schema;
use crate::passwords::checked_password;
use crate::rate_limits::Limit;
use crate::wire::{self, Empty, NewPassword};

const PURPOSE: &str = "password link";
/// How long a link holds that anybody can have mailed.
const REQUESTED_LIFETIME: Duration = Duration::from_hours(1);

/// Set a user's password and revoke all of the user's login tokens.
#[derive(Clone, Debug)]
pub struct SetPassword {
    /// Id or login name of the user.
    pub user: String,
    /// The new password.
    pub password: Secret,
}

#[endpoint(PerObject, Write, POST "/api/users/{id}/password" {
    summary: "Set a user's password.",
    body: password_body,
    example: r#"{"password": "correct horse"}"#,
    parse: |params| {
        let password = Secret::new(params.part("password")?);
        Ok(Self { user: params.path("id"), password })
    },
})]
async fn set_password(cx: RequestContext, call: SetPassword) -> ApiResult<Empty> {
    let SetPassword { user, password } = call;
    let User { id: user_id, ref email, .. } = *cx.password_owner(&user)?;
    let password =
        cx.hash_password(cx.chosen_password(password.expose().to_owned(), email)?).await?;
    cx.commit([Command::SetPassword { user_id, password }]).await
}

/// Generate a password for a user, by id or login name, and show it once. This revokes all of the
/// user's login tokens.
#[endpoint(PerObject, Write, POST "/api/v1/users/{id}/reset-password" {
    summary: "Draw a new password and show it once.",
    body: schema::<Empty>,
    parse: |params| Ok(Self(params.path("id"))),
})]
async fn reset_password(cx: RequestContext, user: String) -> ApiResult<NewPassword> {
    let user = cx.password_owner(&user)?;
    let (user_id, email) = (user.id, user.email.clone());
    let password = text_of_password(cx.random_bytes());
    let verifier = PasswordHash::Sha256(digest(password.as_bytes()));
    let command = Command::SetPassword { user_id, password: verifier };
    cx.commit([command]).await?;
    Ok(NewPassword { email, password })
}

/// Change the caller's own password. All logins of the caller end.
#[endpoint(Authenticated, Write, POST "/api/v1/password" {
    summary: "Change your own password, by the old one.",
    body: schema::<wire::PasswordChange>,
    example: r#"{"oldPassword": "correct horse", "password": "battery staple"}"#,
    parse: |params| Ok(Self(params.whole()?)),
})]
async fn change_password(cx: RequestContext, given: wire::PasswordChange) -> ApiResult<Empty> {
    let user = cx.confirm_password("oldPassword", given.old_password).await?;
    let password = cx.hash_password(uncommon_password(given.password, &user.email)?).await?;
    cx.commit([Command::SetPassword { user_id: user.id, password }]).await
}

/// Make a link by which a user chooses a password, by the user's id or login name. With `true` it
/// is mailed to the user.
#[endpoint(Admin, Write, POST "/api/v1/users/{id}/password-link" {
    summary: "Make a link by which the user chooses a password. It holds for a week.",
    body: link_body,
    example: r#"{"byMail": false}"#,
    parse: |params| Ok(Self(params.path("id"), params.part("byMail")?)),
})]
async fn create_password_link(
    cx: RequestContext,
    user: String,
    by_mail: bool,
) -> ApiResult<wire::Link> {
    let user = cx.password_owner(&user)?;
    let ends = cx.now.wall.saturating_add(LINK_LIFETIME);
    let mut link = cx.password_link(user, ends);
    if by_mail {
        let text = format!(
            "You have an account in a LoRaWAN network. Choose its password by this link, which \
             works once, and for a week:\n{}",
            core::mem::take(&mut link)
        );
        cx.mail(&user.email, "Choose your password", text)?.await?;
    }
    Ok(wire::Link { link, expires_at: Some(ends) })
}

/// Mail a link for a new password to the user with this login name, if there is one.
#[endpoint(Public, Read, POST "/api/v1/password/forgotten" {
    summary: "Have a link mailed. The answer is the same whether the user exists or not.",
    body: forgotten_body,
    example: r#"{"email": "anna@example.org"}"#,
    parse: |params| Ok(Self(params.part("email")?)),
})]
async fn request_password_link(cx: RequestContext, email: String) -> ApiResult<Empty> {
    cx.take_anonymous_turn()?;
    cx.need_mail()?;
    let is_first = |user: &User| {
        let mut limits = cx.memory.rate_limits();
        limits.take(Limit::PasswordMails, &user.id.to_string(), 1, cx.now.instant).is_ok()
    };
    let user = cx.user_logging_in(&email);
    let user = user.filter(|user| user.is_active && user.identity().is_none() && is_first(user));
    cx.trail.set_recorded(user.is_none());
    if let Some(user) = user {
        cx.trail.claims(user);
        let link = cx.password_link(user, cx.now.wall.saturating_add(REQUESTED_LIFETIME));
        let text = format!(
            "Somebody has asked for a new password for your account in a LoRaWAN network. If that \
             was not you, nothing needs doing.\n\nThis link works once, and for an hour:\n{link}"
        );
        // Waiting for the mail server would tell that the user exists.
        drop(cx.mail(&user.email, "A new password", text));
    }
    Ok(Empty {})
}

/// Set a password by a link. A second factor stays, and is asked for at the login.
#[endpoint(Public, Write, POST "/api/v1/password/by-link" {
    summary: "Set a password by the token of a link.",
    body: schema::<wire::LinkUse>,
    example: r#"{"token": "c2VhbGVk", "password": "battery staple"}"#,
    parse: |params| Ok(Self(params.whole()?)),
})]
async fn set_password_by_link(cx: RequestContext, given: wire::LinkUse) -> ApiResult<Empty> {
    cx.take_anonymous_turn()?;
    let why = "this link is used up or has ended: ask for a new one";
    let user = cx.user_of_link(&given.token).ok_or_else(|| ApiError::NotFound(why.to_owned()))?;
    let password = cx.hash_password(uncommon_password(given.password, &user.email)?).await?;
    cx.trail.acts_as(user.id, &user.email);
    cx.commit([AccessCommand::SetPasswordOnce(user.id, user.generation, password).into()]).await
}

impl RequestContext {
    fn is_on_page(&self) -> bool {
        self.trail.origin().channel == Channel::Page
    }

    /// Only the page refuses common passwords here, because programs have always been free to set
    /// them.
    pub(super) fn chosen_password(&self, password: String, name: &str) -> ApiResult<Secret> {
        if self.is_on_page() {
            uncommon_password(password, name)
        } else {
            checked_password(password)
        }
    }

    /// Finds a user whose password the caller may replace without knowing it.
    fn password_owner(&self, text: &str) -> ApiResult<&User> {
        let user = self.user_to_change(text)?;
        if user.identity().is_some() {
            let why =
                format!("{} logs in at the identity provider, without a password", user.email);
            return Err(ApiError::Conflict(why));
        }
        // Somebody else may sit at a browser that is logged in.
        if self.is_on_page() && self.caller.user == Some(user.id) {
            let why = "your own password needs the old one: change it under your account";
            return Err(ApiError::PermissionDenied(why.to_owned()));
        }
        Ok(user)
    }

    fn password_link(&self, user: &User, ends: WallTime) -> String {
        self.trail.concerns(Subject::User(user.id));
        let content = serde_json::json!([user.id.0, stamp(user), ends.unix_micros()]);
        let token =
            self.vault.seal_token(PURPOSE, self.random_bytes(), content.to_string().as_bytes());
        self.link("password", &token)
    }

    fn user_of_link(&self, token: &str) -> Option<&User> {
        let content = self.vault.open_token(PURPOSE, token.trim())?;
        let (id, then, ends): ([u8; 16], String, i64) = serde_json::from_slice(&content).ok()?;
        let user = self.state.user(Id(id)).filter(|_| ends > self.now.wall.unix_micros())?;
        Some(user).filter(|user| user.is_active && stamp(user) == then)
    }
}

/// Changes with the password and with the address, so that a link to a mistyped one ends.
fn stamp(user: &User) -> String {
    hex::encode(&digest(format!("{} {}", user.generation, user.email).as_bytes())[..8])
}

fn password_body(_: &mut SchemaGenerator) -> Schema {
    json_schema!({"type": "object", "required": ["password"], "properties": {
        "password": {"type": "string", "description": "The new password, 8 to 128 characters."},
    }})
}

fn link_body(_: &mut SchemaGenerator) -> Schema {
    json_schema!({"type": "object", "properties": {
        "byMail": {"type": "boolean", "description": "Whether it is mailed to the login name."},
    }})
}

fn forgotten_body(_: &mut SchemaGenerator) -> Schema {
    json_schema!({"type": "object", "required": ["email"], "properties": {
        "email": {"type": "string", "description": "Login name."},
    }})
}
