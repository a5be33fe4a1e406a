//! Converts the rights in a tenant between the API and the replicated state.

use store::Id;
use store::access::{Grants, Maker};
use store::model::TenantUser;

use crate::context::{RequestContext, denied, missing, only};
use crate::endpoint::ApiResult;
use crate::{ApiError, wire};

/// Maximum number of applications, and of device profiles, that one user or key is granted.
const GRANTED_MAX: usize = 200;

impl RequestContext {
    pub(crate) fn tenant_to_administer(&self, text: &str) -> ApiResult<Id> {
        let id = self.tenant(text)?.id;
        if self.rights(id).admin { Ok(id) } else { Err(denied("an administrator of the tenant")) }
    }

    /// * `old`: what stays where the request says nothing.
    pub(crate) fn grants_of_wire(
        &self,
        tenant: Id,
        given: &wire::Grants,
        old: Option<&Grants>,
    ) -> ApiResult<Option<Grants>> {
        let mut grants = old.cloned().unwrap_or_default();
        if let Some(applications) = &given.applications {
            let all = bounded("applications", applications)?.iter();
            let read = |one: &wire::ApplicationGrant| {
                Ok((self.application_in(tenant, &one.application_id)?, one.is_read_only))
            };
            grants.applications = all.map(read).collect::<ApiResult<_>>()?;
        }
        if let Some(profiles) = &given.device_profiles {
            let all = bounded("deviceProfiles", profiles)?.iter();
            let read = |one: &wire::ProfileGrant| self.profile_in(tenant, &one.device_profile_id);
            grants.device_profiles = all.map(read).collect::<ApiResult<_>>()?;
        }
        let is_limited = grants != Grants::default() || given.is_limited.unwrap_or(old.is_some());
        Ok(is_limited.then_some(grants))
    }

    fn application_in(&self, tenant: Id, text: &str) -> ApiResult<Id> {
        let by_id = text.parse().ok().filter(|id| self.state.tenant_of(*id) == Some(tenant));
        let named = self.state.applications_named(tenant, text);
        by_id.map_or_else(|| only("application", text, named).map(|one| one.id), Ok)
    }

    fn profile_in(&self, tenant: Id, text: &str) -> ApiResult<Id> {
        let profile = self.profile(text, Some(tenant))?;
        let own = (profile.tenant_id == Some(tenant)).then_some(profile.id);
        own.ok_or_else(|| missing("device profile of this tenant", text))
    }

    /// Leaves out what has been deleted since.
    pub(crate) fn grants_to_wire(&self, grants: Option<&Grants>) -> wire::Grants {
        let applications = grants.into_iter().flat_map(|grants| &grants.applications);
        let applications = applications.filter(|(id, _)| self.state.application(**id).is_some());
        let application = |(id, is_read_only): (&Id, &bool)| wire::ApplicationGrant {
            application_id: id.to_string(),
            is_read_only: *is_read_only,
        };
        let profiles = grants.into_iter().flat_map(|grants| &grants.device_profiles);
        let profiles = profiles.filter(|id| self.state.device_profile(**id).is_some());
        let profile = |id: &Id| wire::ProfileGrant { device_profile_id: id.to_string() };
        wire::Grants {
            applications: Some(applications.map(application).collect()),
            device_profiles: Some(profiles.map(profile).collect()),
            is_limited: Some(grants.is_some()),
        }
    }

    pub(crate) fn roles_of_wire(&self, tenant: Id, given: &wire::Roles) -> ApiResult<TenantUser> {
        Ok(TenantUser {
            is_admin: given.is_admin,
            is_device_admin: given.is_device_admin,
            is_gateway_admin: given.is_gateway_admin,
            grants: self.grants_of_wire(tenant, &given.grants, None)?,
            ..TenantUser::default()
        })
    }

    pub(crate) fn roles_to_wire(&self, rights: &TenantUser) -> wire::Roles {
        wire::Roles {
            is_admin: rights.is_admin,
            is_device_admin: rights.is_device_admin,
            is_gateway_admin: rights.is_gateway_admin,
            grants: self.grants_to_wire(rights.grants.as_ref()),
        }
    }

    /// Returns the caller as the maker of a key or an invitation. What a key makes counts as made
    /// by that key's maker, so that removing a user finds all of it.
    pub(crate) fn maker(&self) -> Maker {
        let user = self.caller.user.and_then(|id| self.state.user(id));
        match (user, self.caller.key.and_then(|id| self.state.api_key(id))) {
            (Some(user), _) => Maker { user: Some(user.id), key: None, name: user.email.clone() },
            (None, Some(key)) => {
                let own = || Maker { name: format!("API key {}", key.name), ..Maker::default() };
                let maker = key.maker.clone().filter(|maker| maker.user.is_some());
                Maker { key: Some(key.id), ..maker.unwrap_or_else(own) }
            }
            (None, None) => Maker { name: "local".to_owned(), ..Maker::default() },
        }
    }
}

fn bounded<'a, T>(field: &str, all: &'a [T]) -> ApiResult<&'a [T]> {
    let too_many = || ApiError::invalid(field, format!("at most {GRANTED_MAX}"));
    Some(all).filter(|all| all.len() <= GRANTED_MAX).ok_or_else(too_many)
}
