//! Decides how the password of a login attempt is checked.

use clock::Duration;
use secrets::Secret;
use store::Id;
use store::model::PasswordHash;

use super::auth::verify_generated_secret;
use super::error::ApiError;
use super::machine::ApiView;

/// A login whose password is being checked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct LoginCheck {
    pub(super) user: Id,
    pub(super) generation: u32,
}

/// The next step of a login attempt.
pub(super) enum LoginStep {
    /// Verify the password of a login attempt.
    CheckPassword { password: Secret, phc: String, check: LoginCheck },
    /// Complete a login whose password has been verified.
    AcceptLogin(LoginCheck),
    /// Reject a login, but take as long as a real password check, so that the response time reveals
    /// nothing. This variant is used if the user is unknown or inactive. This variant also rejects
    /// a wrong password for an account with a server-generated password. Server-generated passwords
    /// are checked much faster than others. Without the delay, the unusually fast response would
    /// reveal that the account exists.
    NoSuchUser { password: Secret },
}

/// Starts processing a login attempt.
///
/// * `wait`: the remaining lockout time, if the caller is rate-limited after too many failed
///   logins.
/// * Errors: the caller is locked out after too many failed logins, or the password is too long.
pub(super) fn login(
    view: &ApiView<'_>,
    wait: Option<Duration>,
    email: &str,
    password: Secret,
) -> Result<LoginStep, ApiError> {
    if let Some(wait) = wait {
        let text = format!(
            "too many failed logins from this address: wait {} s, or use the command line on the \
             server's own host",
            wait.as_secs().max(1)
        );
        return Err(ApiError::ResourceExhausted(text));
    }
    if password.expose().len() > 1_024 {
        return Err(ApiError::invalid("password", "at most 1,024 bytes"));
    }
    let Some(user) = view.state.user_named(email.trim()).filter(|user| user.is_active) else {
        return Ok(LoginStep::NoSuchUser { password });
    };
    let check = LoginCheck { user: user.id, generation: user.generation };
    match &user.password {
        PasswordHash::Phc(phc) => {
            Ok(LoginStep::CheckPassword { password, phc: phc.clone(), check })
        }
        drawn @ PasswordHash::Sha256(_) => {
            if verify_generated_secret(drawn, password.expose().as_bytes()) {
                return Ok(LoginStep::AcceptLogin(check));
            }
            Ok(LoginStep::NoSuchUser { password })
        }
    }
}
