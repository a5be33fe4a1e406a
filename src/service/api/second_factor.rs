//! Checks the codes of authenticator apps (RFC 6238) and recovery codes, and who must have them.
//!
//! Codes have the parameters that every app knows: SHA-1, six digits and 30 s. One step before and
//! after the node's clock counts, too. The Raft log uses a code up, so it works once in the whole
//! cluster. A node without a quorum takes a code once by itself, because its operator must be able
//! to look at it, and tells the cluster afterwards. It takes no recovery code, which would stay
//! valid for the others until then.

use clock::WallTime;
use secrets::aad_second_factor;
use store::Id;
use store::access::{Proof, SecondFactorRule};
use store::model::User;
use totp_rs::{Builder, Totp};

use crate::auth::digest;
use crate::context::RequestContext;
use crate::endpoint::ApiResult;
use crate::login::login_id;
use crate::rate_limits::Limit;
use crate::{ApiError, Operation};

/// So many wrong codes are taken for a user in a quarter of an hour, from all addresses together.
const WRONG_CODES_MAX: u32 = 10;

pub(crate) fn totp(secret: &[u8]) -> Option<Totp> {
    Builder::new().with_secret(secret.to_vec()).with_skew(1).build().ok()
}

/// Returns the time step of a code that is right at about `now`.
pub(crate) fn step_of(secret: &[u8], code: &str, now: WallTime) -> Option<u64> {
    totp(secret)?.check(&plain(code), now.since(WallTime::UNIX_EPOCH).as_secs())
}

pub(crate) fn recovery_digest(code: &str) -> Id {
    login_id(&digest(plain(code).as_bytes()))
}

/// Apps show a code in groups, and people type it so.
fn plain(code: &str) -> String {
    code.chars().filter(char::is_ascii_alphanumeric).map(|one| one.to_ascii_lowercase()).collect()
}

impl RequestContext {
    /// Returns what a user has shown of the second factor; `None` if the user has none.
    pub(crate) fn proof_of(&self, user: &User, code: &str) -> ApiResult<Option<Proof>> {
        let Some(factor) = user.second_factor() else { return Ok(None) };
        if code.trim().is_empty() {
            let why = "give the code of your authenticator app, or a recovery code";
            return Err(ApiError::invalid("code", why));
        }
        let (key, now) = (user.id.to_string(), self.now.instant);
        let mut limits = self.memory.rate_limits();
        let too_many = |wait| ApiError::Throttled("too many wrong codes".to_owned(), wait);
        limits.check(Limit::WrongCodes, &key, WRONG_CODES_MAX, now).map_err(too_many)?;
        let secret = self.vault.open(&aad_second_factor(user.id.0), &factor.secret);
        let step = secret.and_then(|secret| step_of(&secret, code, self.now.wall));
        let proof = step.map_or_else(|| Proof::RecoveryCode(recovery_digest(code)), Proof::Step);
        let is_first_here =
            |step| limits.take(Limit::CodeUses, &format!("{key} {step}"), 1, now).is_ok();
        if factor.after(proof).is_some() && (!self.is_stale || step.is_some_and(is_first_here)) {
            return Ok(Some(proof));
        }
        limits.take(Limit::WrongCodes, &key, WRONG_CODES_MAX, now).map_err(too_many)?;
        let why = match (step, self.is_stale) {
            (Some(_), _) => "wrong code: it has been used, so wait for the next one",
            (None, false) => "wrong code",
            (None, true) => "wrong code: without a quorum, this node takes no recovery code",
        };
        Err(ApiError::Unauthenticated(why.to_owned()))
    }

    /// Returns whether the settings demand a second factor of this user.
    pub(crate) fn demands_second_factor(&self, user: &User) -> bool {
        let is_admin = || user.is_admin || self.state.tenants_of(user.id).any(|it| it.1.is_admin);
        user.identity().is_none()
            && match self.state.login_settings().map(|it| it.second_factor).unwrap_or_default() {
                SecondFactorRule::Nobody => false,
                SecondFactorRule::Administrators => is_admin(),
                SecondFactorRule::Everybody => true,
            }
    }

    /// Lets a user who lacks a demanded second factor do nothing but get one.
    pub(crate) fn need_second_factor(&self, operation: &Operation) -> ApiResult<()> {
        use Operation as O;
        let user = self.caller.user.and_then(|id| self.state.user(id));
        let lacks =
            |user: &User| user.second_factor().is_none() && self.demands_second_factor(user);
        let is_on_the_way = matches!(
            operation,
            O::GetProfile(_) | O::Logout(_) | O::BeginSecondFactor(_) | O::ActivateSecondFactor(_)
        );
        if user.is_some_and(lacks) && !is_on_the_way {
            let why =
                "activate a second factor first: on the web page, or by `tern second-factor add`";
            return Err(ApiError::PermissionDenied(why.to_owned()));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// RFC 6238, appendix B, with the last six of its eight digits.
    #[test]
    fn the_codes_of_the_specification_count_within_one_step() {
        let step = |code, seconds| {
            step_of(b"12345678901234567890", code, WallTime::from_unix_secs(seconds))
        };
        assert_eq!(step("287082", 59), Some(1));
        assert_eq!(step("081 804", 1_111_111_109 + 30), Some(37_037_036));
        assert_eq!(step("081804", 1_111_111_109 + 60), None);
    }
}
