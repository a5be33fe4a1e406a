//! Turns the claims of an identity provider into a user with rights.
//!
//! A user is the pair of issuer and `sub`. An e-mail address counts only if the provider has
//! verified it: by `email_verified`, or by Entra ID's `xms_edov`.
//!
//! Sources: OpenID Connect Core 1.0 §5.1, §5.6.2 and §5.7.

use std::collections::BTreeMap;

use serde_json::{Map, Value};
use store::Id;
use store::access::{Identity, Provider, ProviderUser};
use store::model::TenantUser;

use crate::ApiError;
use crate::context::{RequestContext, checked_name};
use crate::endpoint::ApiResult;

struct Claims<'a>(&'a Map<String, Value>);

impl Claims<'_> {
    fn text(&self, name: &str) -> Option<&str> {
        self.0.get(name)?.as_str().filter(|text| !text.is_empty())
    }

    /// Some providers give a truth value as text.
    fn is_true(&self, name: &str) -> bool {
        self.0.get(name).is_some_and(|value| *value == true || *value == "true")
    }

    fn verified_address(&self) -> Option<&str> {
        self.text("email").filter(|_| self.is_true("email_verified") || self.is_true("xms_edov"))
    }

    /// A claim is a list or one text. Its name may have dots, or lead into an object by them.
    fn list(&self, name: &str) -> Vec<&str> {
        let nested = || {
            let (first, rest) = name.split_once('.')?;
            rest.split('.').try_fold(self.0.get(first)?, |value, part| value.get(part))
        };
        match self.0.get(name).or_else(nested) {
            Some(Value::Array(all)) => all.iter().filter_map(Value::as_str).collect(),
            other => other.and_then(Value::as_str).into_iter().collect(),
        }
    }

    /// Keycloak writes a group as `/farm` or `farm`, as its mapper is set.
    fn is_in(&self, provider: &Provider, group: &str) -> bool {
        let plain = |name: &str| name.strip_prefix('/').unwrap_or(name).to_owned();
        let mut groups = provider.group_claims.iter().flat_map(|claim| self.list(claim));
        group == "*"
            || self.verified_address().is_some_and(|address| address.eq_ignore_ascii_case(group))
            || groups.any(|name| plain(name) == plain(group))
    }
}

/// Returns the rights of one who is in both groups.
fn joined(one: &TenantUser, other: &TenantUser) -> TenantUser {
    let grants = one.grants.clone().zip(other.grants.as_ref()).map(|(mut all, more)| {
        for (id, is_read_only) in &more.applications {
            *all.applications.entry(*id).or_insert(true) &= is_read_only;
        }
        all.device_profiles.extend(&more.device_profiles);
        all
    });
    TenantUser {
        is_admin: one.is_admin || other.is_admin,
        is_device_admin: one.is_device_admin || other.is_device_admin,
        is_gateway_admin: one.is_gateway_admin || other.is_gateway_admin,
        grants,
        ..TenantUser::default()
    }
}

fn refused(why: impl Into<String>) -> ApiError {
    ApiError::Unauthenticated(why.into())
}

impl RequestContext {
    /// Errors: why this person may not log in.
    pub(super) fn provider_user(
        &self,
        provider: &Provider,
        claims: &Map<String, Value>,
    ) -> ApiResult<ProviderUser> {
        let claims = Claims(claims);
        let subject = claims.text("sub").filter(|sub| sub.len() <= 255);
        let subject = subject.ok_or_else(|| refused("the provider's token names no user"))?;
        let is_hosted =
            |hd: &str| provider.hosted_domains.iter().any(|it| it.eq_ignore_ascii_case(hd));
        if !provider.hosted_domains.is_empty() && !claims.text("hd").is_some_and(is_hosted) {
            return Err(refused("this account is not of a domain that may log in here"));
        }
        let address = claims.verified_address();
        let name = address.or(claims.text("preferred_username")).or(claims.text("email"));
        let email = checked_name("email", name.unwrap_or(subject))?;
        self.trail.details(&email);

        let (mut is_admin, mut tenants) = (false, BTreeMap::<Id, TenantUser>::new());
        for rule in provider.rules.iter().filter(|rule| claims.is_in(provider, &rule.group)) {
            is_admin |= rule.tenant.is_none();
            if let Some((id, rights)) = &rule.tenant {
                tenants.insert(*id, joined(tenants.get(id).unwrap_or(rights), rights));
            }
        }
        let issuer = provider.issuer.trim_end_matches('/').to_owned();
        let identity = Identity { issuer, subject: subject.to_owned() };
        let known = self.state.user_with_identity(&identity);
        let namesake = || self.state.users().find(|one| one.email.eq_ignore_ascii_case(&email));
        let user = known.or_else(|| self.state.user_named(&email)).or_else(namesake);
        let may_link = |user: &store::model::User| {
            address.is_some() && !user.is_admin && user.identity().is_none()
        };
        if user.is_none() && !is_admin && tenants.is_empty() {
            let hint = match claims.0.contains_key("_claim_names") {
                true => ": the provider has left the groups out, because they are too many",
                false if address.is_none() && claims.text("email").is_some() => {
                    ", and the provider has not verified the address"
                }
                false => "",
            };
            return Err(refused(format!("{email} is in no group that has rights here{hint}")));
        }
        if known.is_none() && user.is_some_and(|user| !may_link(user)) {
            let why = "an existing user is taken over only by a verified address, and never if it \
                is a global administrator or has another identity. An administrator can rename it";
            return Err(refused(format!("{email} cannot log in this way: {why}")));
        }
        if user.is_some_and(|user| !user.is_active) {
            return Err(refused(format!("{email} is deactivated here")));
        }
        let id = user.map_or_else(|| self.new_id(), |user| user.id);
        let (is_verified, tenants) = (address.is_some(), tenants.into_iter().collect());
        Ok(ProviderUser { id, identity, email, is_verified, is_admin, tenants })
    }
}
