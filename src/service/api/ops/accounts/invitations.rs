//! Operations on invitations into a tenant. Whoever has the link can accept one, as a new user or
//! as the user who is logged in.

use reports::alert_text::one_line;
use store::Id;
use store::access::{AccessCommand, Invitation};
use store::model::{PasswordHash, TenantUser};

use super::links::LINK_LIFETIME;
use crate::ApiError;
use crate::auth::{Principal, digest};
use crate::common_passwords::uncommon_password;
use crate::context::{RequestContext, checked_name, counted, missing, text_of_secret};
use crate::endpoint::{ApiResult, endpoint};
use crate::http::{schema, wrapped};
use crate::rate_limits::Limit;
use crate::wire::{self, Empty, List};

/// A tenant must not be able to flood strangers through the operator's mail server.
const MAILS_PER_HOUR: u32 = 50;

/// Invite somebody into a tenant, by its id or name.
#[endpoint(PerObject, Write, POST "/api/v1/tenants/{id}/invitations" {
    summary: "Invite somebody, by mail or by a link that is shown once. It holds for a week.",
    body: wrapped::<wire::Invitation>,
    example: r#"{"invitation": {"email": "ben@example.org", "isGatewayAdmin": true}}"#,
    parse: |params| Ok(Self(params.path("id"), params.needed("invitation")?)),
})]
async fn create_invitation(
    cx: RequestContext,
    tenant: String,
    given: wire::Invitation,
) -> ApiResult<wire::Link> {
    let tenant = cx.tenant_to_administer(&tenant)?;
    cx.invite(tenant, &given.email, cx.roles_of_wire(tenant, &given.roles)?, given.by_mail).await
}

/// List the open invitations of a tenant, by its id or name.
#[endpoint(PerObject, Read, GET "/api/v1/tenants/{id}/invitations" {
    summary: "The open invitations.",
    parse: |params| Ok(Self(params.path("id"))),
})]
async fn list_invitations(cx: RequestContext, tenant: String) -> ApiResult<List<wire::Invitation>> {
    let all = cx.state.invitations_of(cx.tenant_to_administer(&tenant)?);
    let item = |one: &Invitation| wire::Invitation {
        id: one.id.to_string(),
        email: one.email.clone(),
        roles: cx.roles_to_wire(&one.rights),
        by_mail: one.is_mailed,
        created_by: one.maker.name.clone(),
        expires_at: Some(one.ends),
    };
    let mut result: Vec<_> = all.filter(|one| cx.is_open(one)).map(item).collect();
    result.sort_by(|one, other| one.email.cmp(&other.email));
    Ok(List { total_count: counted(result.len()), result })
}

/// Take back the invitation into a tenant that is for this login name.
#[endpoint(PerObject, Write, DELETE "/api/v1/tenants/{id}/invitations/{email}" {
    summary: "Take an invitation back.",
    parse: |params| Ok(Self(params.path("id"), params.path("email"))),
})]
async fn delete_invitation(cx: RequestContext, tenant: String, email: String) -> ApiResult<Empty> {
    let mut all = cx.state.invitations_of(cx.tenant_to_administer(&tenant)?);
    let id =
        all.find(|one| one.is_for(&email)).ok_or_else(|| missing("invitation for", &email))?.id;
    cx.commit([AccessCommand::Uninvite(id).into()]).await
}

/// Show what an invitation offers.
#[endpoint(Public, Read, POST "/api/v1/invitation/show" {
    summary: "What the invitation with this token offers.",
    body: schema::<wire::LinkUse>,
    example: r#"{"token": "5f0c1d0e8a6b4c3d9e7f001122334455_c2VjcmV0"}"#,
    parse: |params| Ok(Self(params.whole()?)),
})]
async fn show_invitation(
    cx: RequestContext,
    given: wire::LinkUse,
) -> ApiResult<wire::InvitationOffer> {
    let one = cx.invitation_of(&given.token)?;
    let tenant_name = cx.state.tenant(one.tenant_id).map(|it| it.name.clone()).unwrap_or_default();
    Ok(wire::InvitationOffer { tenant_name, email: one.email.clone() })
}

/// Accept an invitation as a new user.
#[endpoint(Public, Write, POST "/api/v1/invitation/register" {
    summary: "Accept it as a new user, with a password.",
    body: schema::<wire::LinkUse>,
    example: r#"{"token": "5f0c1d0e8a6b4c3d9e7f001122334455_c2VjcmV0",
                "password": "correct horse"}"#,
    parse: |params| Ok(Self(params.whole()?)),
})]
async fn register_by_invitation(cx: RequestContext, given: wire::LinkUse) -> ApiResult<Empty> {
    cx.take_anonymous_turn()?;
    let one = cx.invitation_of(&given.token)?;
    let password = cx.hash_password(uncommon_password(given.password, &one.email)?).await?;
    if cx.state.users().any(|user| one.is_for(&user.email)) {
        let why = "this name cannot be registered: if it is yours, log in and open the link again";
        return Err(ApiError::PermissionDenied(why.to_owned()));
    }
    let user_id = cx.new_id();
    cx.trail.acts_as(user_id, &one.email);
    cx.accept(one, user_id, Some(password)).await
}

/// Accept an invitation as the calling user.
#[endpoint(Authenticated, Write, POST "/api/v1/invitation/accept" {
    summary: "Accept it as the user who is logged in.",
    body: schema::<wire::LinkUse>,
    example: r#"{"token": "5f0c1d0e8a6b4c3d9e7f001122334455_c2VjcmV0"}"#,
    parse: |params| Ok(Self(params.whole()?)),
})]
async fn accept_invitation(cx: RequestContext, given: wire::LinkUse) -> ApiResult<Empty> {
    let user_id = cx.own_user()?.id;
    cx.accept(cx.invitation_of(&given.token)?, user_id, None).await
}

impl RequestContext {
    pub(super) async fn invite(
        &self,
        tenant_id: Id,
        email: &str,
        rights: TenantUser,
        is_mailed: bool,
    ) -> ApiResult<wire::Link> {
        let email = checked_name("email", email)?;
        if is_mailed {
            self.need_mail()?;
            let (limit, key) = (Limit::InvitationMails, tenant_id.to_string());
            let turn =
                self.memory.rate_limits().take(limit, &key, MAILS_PER_HOUR, self.now.instant);
            turn.map_err(|wait| ApiError::Throttled("too many invitations by mail".into(), wait))?;
        }
        let (id, secret) = (self.new_id(), text_of_secret("", self.random_bytes()));
        let link = self.link("invitation", &format!("{}_{secret}", hex::encode(id.0)));
        let (ends, maker) = (self.now.wall.saturating_add(LINK_LIFETIME), self.maker());
        // The mail goes first, so that one that fails leaves no invitation which nobody has.
        if is_mailed {
            let tenant = self.state.tenant(tenant_id).map_or("", |one| &one.name);
            let by = if maker.user.is_some() { &maker.name } else { "An administrator" };
            let (by, tenant) = (one_line(by), one_line(tenant));
            let text = format!(
                "{by} invites you to the tenant {tenant} of a LoRaWAN network.\n\n\
                 This link works once, and for a week:\n{link}"
            );
            self.mail(&email, "You are invited", text)?.await?;
        }
        let secret = digest(secret.as_bytes());
        let invitation =
            Invitation { id, tenant_id, email, rights, secret, ends, maker, is_mailed };
        self.commit([AccessCommand::Invite(invitation).into()]).await?;
        Ok(wire::Link {
            link: if is_mailed { String::new() } else { link },
            expires_at: Some(ends),
        })
    }

    /// An invitation ends with the rights of its maker, who could otherwise return by it.
    fn is_open(&self, one: &Invitation) -> bool {
        let state = &self.state;
        let still_administers = match (one.maker.key, one.maker.user) {
            (Some(key), _) => state
                .api_key(key)
                .is_some_and(|key| key.expires_at.is_none_or(|end| end > self.now.wall)),
            (None, Some(user)) => state.user(user).filter(|it| it.is_active).is_some_and(|user| {
                let maker = Principal {
                    is_admin: user.is_admin,
                    user: Some(user.id),
                    ..Default::default()
                };
                maker.rights(state, one.tenant_id).admin
            }),
            (None, None) => true,
        };
        one.ends > self.now.wall && still_administers
    }

    fn invitation_of(&self, token: &str) -> ApiResult<&Invitation> {
        let (id, secret) = token.trim().split_once('_').unwrap_or_default();
        let found = id.parse().ok().and_then(|id| self.state.invitation(id));
        let found =
            found.filter(|one| one.secret == digest(secret.as_bytes()) && self.is_open(one));
        let why = "this invitation is used up or has ended: ask for a new one";
        found.ok_or_else(|| ApiError::NotFound(why.to_owned()))
    }

    async fn accept(
        &self,
        one: &Invitation,
        user_id: Id,
        password: Option<PasswordHash>,
    ) -> ApiResult<Empty> {
        self.commit([AccessCommand::AcceptInvitation { id: one.id, user_id, password }.into()])
            .await
    }
}
