//! Creates and changes the users of an identity provider, at each of their logins.

use minicbor::{Decode, Encode};

use super::{Identity, UserAuth};
use crate::apply::ApplyResult;
use crate::model::{PasswordHash, TenantUser, User};
use crate::{Id, Put, Refusal, Reply, State};

/// No password has this hash.
const NO_PASSWORD: PasswordHash = PasswordHash::Sha256([0; 32]);

/// A user, as the provider's claims and the cluster's rules describe it.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ProviderUser {
    /// The user that has this identity, a local one that gets it, or a new one.
    #[n(0)]
    pub id: Id,
    /// Who it is at the provider.
    #[n(1)]
    pub identity: Identity,
    /// The login name of a new user.
    #[n(2)]
    pub email: String,
    /// Whether the provider has verified that name as an e-mail address.
    #[n(3)]
    pub is_verified: bool,
    /// Whether it is a global administrator.
    #[n(4)]
    pub is_admin: bool,
    /// Its rights in tenants. They replace those that the provider has given before.
    #[n(5)]
    pub tenants: Vec<(Id, TenantUser)>,
}

impl State {
    /// Finds the user that has an identity.
    pub fn user_with_identity(&self, identity: &Identity) -> Option<&User> {
        self.users().find(|user| user.identity() == Some(identity))
    }

    /// Returns the rights in tenants that `new` would change; `None` takes them away. Rights that
    /// an administrator has given stay as they are.
    pub fn rights_changed_by(&self, new: &ProviderUser) -> Vec<(Id, Option<TenantUser>)> {
        let given = new.tenants.iter().filter(|(tenant, rights)| {
            let differs = |old: &TenantUser| old.is_from_provider() && !old.has_rights_of(rights);
            self.tenant(*tenant).is_some() && self.tenant_user(*tenant, new.id).is_none_or(differs)
        });
        let mark = |rights: &TenantUser| TenantUser { by_provider: Some(true), ..rights.clone() };
        let lost = self.tenants_of(new.id).filter(|(tenant, old)| {
            old.is_from_provider() && new.tenants.iter().all(|(id, _)| id != tenant)
        });
        let given = given.map(|(tenant, rights)| (*tenant, Some(mark(rights))));
        given.chain(lost.map(|(tenant, _)| (tenant, None))).collect()
    }

    pub(super) fn put_provider_user(&mut self, new: &ProviderUser) -> ApplyResult {
        if self.user_with_identity(&new.identity).is_some_and(|other| other.id != new.id) {
            return Err(Refusal::InUse("this user has just been created: log in again".into()));
        }
        let (identity, is_name_unverified) = (Some(new.identity.clone()), !new.is_verified);
        let auth = Some(Box::new(UserAuth { second_factor: None, identity, is_name_unverified }));
        match self.user(new.id) {
            Some(old) if old.identity() == Some(&new.identity) => {}
            Some(old) if old.identity().is_some() || old.is_admin || !new.is_verified => {
                return Err(Refusal::AlreadyExists(format!("user {}", old.email)));
            }
            // Whoever has known the old password is logged out.
            Some(_) => {
                self.set_password(new.id, &NO_PASSWORD)?;
                self.change_user(new.id, |user| user.auth = auth);
            }
            None => {
                let value = User {
                    id: new.id,
                    email: new.email.clone(),
                    note: String::new(),
                    is_admin: false,
                    is_active: true,
                    password: NO_PASSWORD,
                    generation: 0,
                    created_at: self.time(),
                    updated_at: self.time(),
                    auth,
                };
                self.put_user(&Put { must_exist: Some(false), value })?;
            }
        }
        let updated_at = self.next_updated_at(self.user(new.id).map(|user| user.updated_at));
        self.change_user(new.id, |user| {
            (user.is_admin, user.updated_at) = (new.is_admin, updated_at)
        });
        for (tenant, rights) in self.rights_changed_by(new) {
            self.set_tenant_user(tenant, new.id, rights)?;
        }
        Ok(Reply::Done)
    }
}
