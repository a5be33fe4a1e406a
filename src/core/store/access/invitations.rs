//! Invitations into a tenant. Each is accepted once.
//!
//! One also ends when its user is removed from the tenant or deleted, who could else return by it.

use std::sync::Arc;

use super::{Invitation, UserAuth};
use crate::apply::ApplyResult;
use crate::model::{PasswordHash, User};
use crate::{Id, Put, Refusal, Reply, State};

/// Maximum number of open invitations of one tenant.
const OF_TENANT_MAX: usize = 200;

impl Invitation {
    /// Returns whether it invites this login name, in any case of its letters.
    pub fn is_for(&self, email: &str) -> bool {
        self.email.eq_ignore_ascii_case(email)
    }
}

impl State {
    /// Finds an invitation. It may have expired.
    pub fn invitation(&self, id: Id) -> Option<&Invitation> {
        self.invitations.get(&id).map(AsRef::as_ref)
    }

    /// Returns the invitations of a tenant.
    pub fn invitations_of(&self, tenant: Id) -> impl Iterator<Item = &Invitation> {
        self.invitations.values().map(AsRef::as_ref).filter(move |one| one.tenant_id == tenant)
    }

    pub(crate) fn remove_invitations(&mut self, is_meant: impl Fn(&Invitation) -> bool) {
        let meant = self.invitations.values().filter(|one| is_meant(one));
        for id in meant.map(|one| one.id).collect::<Vec<_>>() {
            self.invitations.remove(&id);
        }
    }

    pub(super) fn invite(&mut self, new: &Invitation) -> ApplyResult {
        let (tenant, now) = (new.tenant_id, self.time());
        if self.tenant(tenant).is_none() {
            return Err(Refusal::NotFound(format!("tenant {tenant}")));
        }
        let is_over = |one: &Invitation| one.ends <= now || one.is_for(&new.email);
        if self.invitations_of(tenant).filter(|one| !is_over(one)).count() >= OF_TENANT_MAX {
            let text = format!("a tenant has up to {OF_TENANT_MAX} open invitations");
            return Err(Refusal::LimitReached(text));
        }
        self.remove_invitations(|one| one.tenant_id == tenant && is_over(one));
        self.invitations.insert(new.id, Arc::new(new.clone()));
        Ok(Reply::Done)
    }

    pub(super) fn uninvite(&mut self, id: Id) -> ApplyResult {
        self.invitations.remove(&id).map(|_| Reply::Done).ok_or_else(not_found)
    }

    pub(super) fn accept_invitation(
        &mut self,
        id: Id,
        user_id: Id,
        password: Option<&PasswordHash>,
    ) -> ApplyResult {
        let invitation = self.invitation(id).ok_or_else(not_found)?.clone();
        if self.tenant_user(invitation.tenant_id, user_id).is_some() {
            return Err(Refusal::InUse("you are a user of this tenant already".into()));
        }
        if let Some(password) = password {
            let auth = UserAuth { is_name_unverified: !invitation.is_mailed, ..Default::default() };
            let value = User {
                id: user_id,
                email: invitation.email,
                note: String::new(),
                is_admin: false,
                is_active: true,
                password: password.clone(),
                generation: 0,
                created_at: self.time(),
                updated_at: self.time(),
                auth: Some(Box::new(auth)),
            };
            self.put_user(&Put { must_exist: Some(false), value })?;
        }
        self.set_tenant_user(invitation.tenant_id, user_id, Some(invitation.rights))?;
        self.uninvite(id)
    }
}

fn not_found() -> Refusal {
    Refusal::NotFound("this invitation".into())
}
