//! The list of each user's logins, and the second factor that a login uses up.

use planted_bugs::Bug;

use super::{LocalLogin, Login, Proof, SecondFactor};
use crate::apply::ApplyResult;
use crate::apply::registry::logouts::of_user;
use crate::{Id, Refusal, Reply, State};

/// So many logins of one user are listed. Older ones stay valid until all are ended.
const LISTED_MAX: usize = 64;

impl State {
    /// Returns the listed logins of a user that nobody has ended. Some may have expired.
    pub fn logins_of(&self, user_id: Id) -> impl Iterator<Item = (Id, &Login)> {
        let generation = self.user(user_id).map(|user| user.generation);
        let all = self.logins.range(of_user(user_id)).map(|((_, id), login)| (*id, login));
        all.filter(move |(_, login)| Some(login.generation) == generation)
    }

    pub(super) fn log_in(
        &mut self,
        user_id: Id,
        id: Id,
        login: &Login,
        proof: Option<Proof>,
    ) -> ApplyResult {
        if let Some(factor) = self.need_user(user_id)?.second_factor() {
            let unchecked =
                || planted_bugs::planted(Bug::CodeCheckedByNode).then(|| factor.clone());
            let factor = proof.and_then(|proof| factor.after(proof)).or_else(unchecked);
            let factor = factor.ok_or_else(|| Refusal::InUse("this code has been used".into()))?;
            self.change_user(user_id, |user| {
                user.auth.get_or_insert_default().second_factor = Some(factor);
            });
        }
        self.list_login(user_id, id, login);
        Ok(Reply::Done)
    }

    /// The token is out already, so a code that is used up refuses nothing here.
    pub(super) fn note_login(&mut self, local: &LocalLogin) -> ApplyResult {
        let LocalLogin { user_id, id, login, proof } = local;
        let user = self.need_user(*user_id)?;
        let is_valid = user.generation == login.generation && !self.is_logged_out(*user_id, *id);
        if let Some(factor) = proof.and_then(|proof| user.second_factor()?.after(proof)) {
            self.change_user(*user_id, |user| {
                user.auth.get_or_insert_default().second_factor = Some(factor);
            });
        }
        if is_valid {
            self.list_login(*user_id, *id, login);
        }
        Ok(Reply::Done)
    }

    fn list_login(&mut self, user_id: Id, id: Id, login: &Login) {
        let now = self.time();
        let valid = self.logins_of(user_id).filter(|(_, login)| login.ends > now);
        let mut kept: Vec<_> = valid.map(|(id, login)| (login.began_at, id)).collect();
        kept.sort_unstable_by(|one, other| other.cmp(one));
        kept.truncate(LISTED_MAX - 1);
        self.unlist_logins(user_id, |id| kept.iter().all(|(_, kept)| *kept != id));
        self.logins.insert((user_id, id), login.clone());
    }

    pub(crate) fn unlist_logins(&mut self, user_id: Id, is_meant: impl Fn(Id) -> bool) {
        let all = self.logins.range(of_user(user_id)).map(|(key, _)| *key);
        for key in all.filter(|(_, id)| is_meant(*id)).collect::<Vec<_>>() {
            self.logins.remove(&key);
        }
    }

    pub(super) fn end_logins(&mut self, user_id: Id) -> ApplyResult {
        self.need_user(user_id)?;
        self.change_user(user_id, |user| user.generation = user.generation.saturating_add(1));
        self.unlist_logins(user_id, |_| true);
        Ok(Reply::Done)
    }

    pub(super) fn set_second_factor(
        &mut self,
        user_id: Id,
        factor: Option<&SecondFactor>,
        asking: Option<Id>,
    ) -> ApplyResult {
        let updated_at = self.next_updated_at(Some(self.need_user(user_id)?.updated_at));
        self.change_user(user_id, |user| {
            user.auth.get_or_insert_default().second_factor = factor.cloned();
            user.updated_at = updated_at;
        });
        let others = self.logins_of(user_id).filter(|(id, _)| Some(*id) != asking);
        let others = others.filter(|_| factor.is_some()).map(|(id, login)| (id, login.ends));
        for (id, ends) in others.collect::<Vec<_>>() {
            self.log_out(user_id, id, ends)?;
        }
        Ok(Reply::Done)
    }
}

impl SecondFactor {
    /// Returns the factor with `proof` used up, or `None` if that is so already.
    pub fn after(&self, proof: Proof) -> Option<Self> {
        let mut factor = self.clone();
        let is_new = match proof {
            Proof::Step(step) => core::mem::replace(&mut factor.last_step, step) < step,
            Proof::RecoveryCode(digest) => factor.recovery_codes.remove(&digest),
        };
        is_new.then_some(factor)
    }
}
