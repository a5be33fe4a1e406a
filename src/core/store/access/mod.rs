//! Logins, second factors, invitations, users of an identity provider, and quotas.

mod invitations;
mod logins;
mod model;
mod provider;
mod quotas;

use std::sync::Arc;

use minicbor::{Decode, Encode};

pub use self::model::{
    Grants, GroupRule, Identity, Invitation, LocalLogin, Login, LoginSettings, Maker, Proof,
    Provider, Quotas, SecondFactor, SecondFactorRule, UserAuth,
};
pub use self::provider::ProviderUser;
use crate::apply::ApplyResult;
use crate::legacy::OldRule;
use crate::model::{PasswordHash, User};
use crate::{Id, Refusal, Reply, State};

/// A change of who may log in, and how.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum AccessCommand {
    /// Note a login, and use up the proof of its second factor.
    #[n(0)]
    LogIn {
        /// The user.
        #[n(0)]
        user_id: Id,
        /// The first half of the SHA-256 of its token.
        #[n(1)]
        id: Id,
        /// The login.
        #[n(2)]
        login: Login,
        /// What the user has shown of a second factor.
        #[n(3)]
        proof: Option<Proof>,
    },
    /// End all logins of a user.
    #[n(1)]
    EndLogins(#[n(0)] Id),
    /// Give a user a second factor, or take it away.
    #[n(2)]
    SetSecondFactor {
        /// The user.
        #[n(0)]
        user_id: Id,
        /// The second factor.
        #[n(1)]
        factor: Option<SecondFactor>,
        /// The login that has asked. With a new factor, the user's other logins end.
        #[n(2)]
        login: Option<Id>,
    },
    /// Set a password by a link, which counts only while the user has this generation.
    #[n(3)]
    SetPasswordOnce(#[n(0)] Id, #[n(1)] u32, #[n(2)] PasswordHash),
    /// Make an invitation, in place of an earlier one for the same name and tenant.
    #[n(4)]
    Invite(#[n(0)] Invitation),
    /// Take an invitation back.
    #[n(5)]
    Uninvite(#[n(0)] Id),
    /// Give the rights of an invitation to a user.
    #[n(6)]
    AcceptInvitation {
        /// The invitation.
        #[n(0)]
        id: Id,
        /// The user.
        #[n(1)]
        user_id: Id,
        /// The password, if the user is to be created.
        #[n(2)]
        password: Option<PasswordHash>,
    },
    /// Create or change a user as the identity provider describes it.
    #[n(7)]
    PutProviderUser(#[n(0)] ProviderUser),
    /// Replace the settings of logins.
    #[n(8)]
    SetLoginSettings(#[n(0)] LoginSettings),
    /// Note that an API key is in use.
    #[n(9)]
    NoteKeyUse(#[n(0)] Id),
    /// Note a login that a node has granted without a quorum, and has recorded itself.
    #[n(10)]
    NoteLogin(#[n(0)] LocalLogin),
}

impl User {
    /// Returns the second factor, if the user has one.
    pub fn second_factor(&self) -> Option<&SecondFactor> {
        self.auth.as_ref()?.second_factor.as_ref()
    }

    /// Returns who the user is at an identity provider.
    pub fn identity(&self) -> Option<&Identity> {
        self.auth.as_ref()?.identity.as_ref()
    }

    /// See [`UserAuth::is_name_unverified`].
    pub fn is_name_unverified(&self) -> bool {
        self.auth.as_ref().is_some_and(|auth| auth.is_name_unverified)
    }

    /// Returns whether it is a global administrator who can log in without an identity provider.
    pub fn is_local_admin(&self) -> bool {
        self.is_admin && self.is_active && self.identity().is_none()
    }
}

impl State {
    /// Returns the settings of logins, if anybody has set them.
    pub fn login_settings(&self) -> Option<&LoginSettings> {
        self.core.login_settings.as_deref()
    }

    pub(crate) fn apply_access(&mut self, command: &AccessCommand) -> ApplyResult {
        use AccessCommand as C;
        match command {
            C::LogIn { user_id, id, login, proof } => self.log_in(*user_id, *id, login, *proof),
            C::EndLogins(user_id) => self.end_logins(*user_id),
            C::SetSecondFactor { user_id, factor, login } => {
                self.set_second_factor(*user_id, factor.as_ref(), *login)
            }
            C::SetPasswordOnce(user_id, generation, password) => {
                if self.need_user(*user_id)?.generation != *generation {
                    return Err(Refusal::InUse("this link has been used".into()));
                }
                self.set_password(*user_id, password)
            }
            C::Invite(invitation) => self.invite(invitation),
            C::Uninvite(id) => self.uninvite(*id),
            C::AcceptInvitation { id, user_id, password } => {
                self.accept_invitation(*id, *user_id, password.as_ref())
            }
            C::PutProviderUser(user) => self.put_provider_user(user),
            C::SetLoginSettings(settings) => {
                self.core.login_settings = Some(Box::new(settings.clone()));
                Ok(Reply::Done)
            }
            C::NoteLogin(local) => self.note_login(local),
            C::NoteKeyUse(id) => {
                let now = self.time();
                if let Some(key) = self.api_keys.get_mut(id) {
                    Arc::make_mut(key).last_used_at = Some(now);
                }
                Ok(Reply::Done)
            }
        }
    }

    fn need_user(&self, id: Id) -> Result<&User, Refusal> {
        self.user(id).ok_or_else(|| Refusal::NotFound(format!("user {id}")))
    }

    fn change_user(&mut self, id: Id, change: impl FnOnce(&mut User)) {
        if let Some(user) = self.users.get_mut(&id) {
            change(Arc::make_mut(user));
        }
    }

    /// Refuses to take the rights of a local administrator if there is no other. Two of them who
    /// remove each other at the same moment would otherwise both succeed.
    pub(crate) fn check_other_admin(&self, old: &User) -> Result<(), Refusal> {
        let is_last = || !self.users().any(|one| one.id != old.id && one.is_local_admin());
        if !self.is_under(OldRule::LastAdminMayGo) && old.is_local_admin() && is_last() {
            return Err(Refusal::InUse(format!(
                "{} is the last global administrator with a password: make another one first",
                old.email
            )));
        }
        Ok(())
    }
}
