//! Records which logins have been ended by a logout. Any node can verify a login token by its
//! signature, so the state holds only the exceptions.

use core::ops::RangeInclusive;
use std::sync::Arc;

use clock::WallTime;

use crate::apply::ApplyResult;
use crate::{Id, Refusal, Reply, State};

/// Maximum number of logouts that are kept for one user. Every node must apply the same limit.
const LOGOUTS_MAX: usize = 256;

pub(crate) const fn of_user(user_id: Id) -> RangeInclusive<(Id, Id)> {
    (user_id, Id([0; 16]))..=(user_id, Id([0xFF; 16]))
}

impl State {
    /// Returns whether a logout has ended this login of a user.
    pub fn is_logged_out(&self, user_id: Id, login: Id) -> bool {
        self.logouts.contains_key(&(user_id, login))
    }

    /// Ends one login. A logout is never forgotten while its token is valid: if a user has too many
    /// of them, all of that user's logins end instead.
    pub(crate) fn log_out(&mut self, user_id: Id, login: Id, ends: WallTime) -> ApplyResult {
        if !self.users.contains_key(&user_id) {
            return Err(Refusal::NotFound(format!("user {user_id}")));
        }
        let is_full = |state: &Self| state.logouts.range(of_user(user_id)).count() >= LOGOUTS_MAX;
        // Not at every logout: a leader whose clock is ahead would revive tokens.
        if is_full(self) {
            let now = self.time();
            self.forget_logouts(user_id, |ends| ends <= now);
        }
        if is_full(self) {
            self.forget_logouts(user_id, |_| true);
            if let Some(user) = self.users.get_mut(&user_id) {
                let user = Arc::make_mut(user);
                user.generation = user.generation.saturating_add(1);
            }
        } else {
            self.logouts.insert((user_id, login), ends);
        }
        self.logins.remove(&(user_id, login));
        Ok(Reply::Done)
    }

    /// Removes those logouts of a user whose expiry time satisfies `is_over`.
    pub(super) fn forget_logouts(&mut self, user_id: Id, is_over: impl Fn(WallTime) -> bool) {
        let over = self.logouts.range(of_user(user_id)).filter(|(_, ends)| is_over(**ends));
        for key in over.map(|(key, _)| *key).collect::<Vec<_>>() {
            self.logouts.remove(&key);
        }
    }
}
