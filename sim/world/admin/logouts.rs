//! Logs in and out, and uses the token before and after the logout (invariant S26).

use api::{ApiError, Credentials, Outcome, ops};
use secrets::Secret;

use super::{Admin, NAME, Target};
use crate::marks::Mark;
use crate::oracle::{AdminStep, CallOutcome};
use crate::sometimes;

/// The name of a login, and its token.
pub(super) type Login = (String, Credentials);

impl Admin {
    /// * `earlier`: the logins of earlier rounds. One of them is used again, because a logout must
    ///   outlast restarts and snapshots.
    pub(super) async fn log_in_and_out(&mut self, earlier: &mut Vec<Login>) {
        if let Some(login) = earlier.get(self.rng.index(earlier.len().max(1))) {
            let target = self.target();
            self.use_token(&target, login).await;
        }
        let password = Secret::new(self.shared.password.clone());
        let login =
            ops::Login { email: NAME.to_owned(), password, code: Secret::new(String::new()) };
        let reply = self.target().call_as(Credentials::Anonymous, login.into()).await;
        self.outcome("S26", &reply);
        let Ok(Outcome::Login(token)) = reply else { return };
        let login = (self.round_name(), Credentials::Bearer(Secret::new(token.jwt)));
        let target = self.target();
        self.use_token(&target, &login).await;
        let reply = target.call_as(login.1.clone(), ops::Logout.into()).await;
        self.report(AdminStep::LoggedOut(login.0.clone(), self.outcome("S26", &reply)));
        for machine in self.machines.clone() {
            let target = self.target_at(machine);
            self.use_token(&target, &login).await;
        }
        earlier.push(login);
    }

    async fn use_token(&self, target: &Target, (login, token): &Login) {
        let reply = target.call_as(token.clone(), ops::GetProfile.into()).await;
        let is_refused = matches!(reply, Err(ApiError::Unauthenticated(_)));
        sometimes!(self.record, Mark::TokenRefused, is_refused);
        if is_refused || self.outcome("S26", &reply) == CallOutcome::Done {
            let (login, node) = (login.clone(), target.machine.name().to_owned());
            self.report(AdminStep::TokenUsed { login, node, is_accepted: !is_refused });
        }
    }
}
