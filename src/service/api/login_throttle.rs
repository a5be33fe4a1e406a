//! Limits failed logins.
//!
//! Failed logins are counted per combination of client address and user name. If failed logins were
//! counted only per user name, anyone could lock out the administrator. The node also counts the
//! total failed logins from each address. The per-address limit is higher than the per-user limit,
//! because all users behind a proxy share one address. Logins over the local socket are not
//! limited.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr};

use clock::{Duration, Instant};

use super::call::Credentials;

/// Maximum number of failed logins from one address with one user name within [`WINDOW`]. After the
/// limit is reached, further logins are rejected until the [`WINDOW`] has elapsed.
const FAILURES_MAX: u32 = 5;
/// Maximum number of failed logins from one address within [`WINDOW`], for all user names together.
const ADDRESS_FAILURES_MAX: u32 = 60;
/// Length of the period over which failed logins are counted. The count is reset when the period
/// ends. The counting period begins with the first failed login.
const WINDOW: Duration = Duration::from_secs(60);
/// Maximum number of (address, user name) pairs for which failed logins are tracked.
const REMEMBERED_MAX: usize = 4_096;
/// Maximum length in bytes of a user name in the table of failed logins. A name that exceeds this
/// limit is truncated. If two user names are identical after truncation, their failed logins are
/// counted together.
const NAME_BYTES: usize = 64;
/// The network address of a caller that tries to log in; `None` for the local socket of the node.
pub(super) type ClientIp = Option<IpAddr>;

/// Returns the caller's IP address, as used for rate-limiting logins. An IPv6 host can use any
/// address in its /64 network, so the whole /64 is treated as one address.
pub(super) fn source_of(credentials: &Credentials) -> ClientIp {
    let address = match credentials {
        Credentials::Local => return None,
        Credentials::Via(_, address, _) => *address,
        Credentials::Anonymous | Credentials::Bearer(_) | Credentials::Password { .. } => {
            Ipv6Addr::UNSPECIFIED.into()
        }
    };
    Some(match address {
        IpAddr::V6(address) => {
            Ipv6Addr::from_bits(address.to_bits() & !u128::from(u64::MAX)).into()
        }
        IpAddr::V4(_) => address,
    })
}

/// Identifies a login attempt by the client's address and the user name that was entered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct LoginAttempt {
    from: ClientIp,
    name: Box<[u8]>,
}

impl LoginAttempt {
    pub(super) fn new(from: ClientIp, email: &str) -> Self {
        let name = email.trim().to_lowercase().bytes().take(NAME_BYTES).collect();
        Self { from, name }
    }
}

/// The key under which failed logins are counted: a client address and a user name. An entry with
/// an empty user name counts all failed logins from the client address, whichever user they were
/// for.
type FailureKey = (IpAddr, Box<[u8]>);

/// Tracks recent failed logins.
#[derive(Debug, Default)]
pub(super) struct LoginLimiter {
    failures: BTreeMap<FailureKey, (u32, Instant)>,
}

impl LoginLimiter {
    /// Returns how long a client must wait before it can try to log in again, or `None` if the
    /// client is not locked out.
    pub(super) fn must_wait(&self, attempt: &LoginAttempt, now: Instant) -> Option<Duration> {
        let address = attempt.from?;
        let wait = |name: Box<[u8]>, most: u32| {
            let (count, since) = self.failures.get(&(address, name))?;
            let over = *since + WINDOW;
            (*count >= most && now < over).then(|| over.since(now))
        };
        let by_name = wait(attempt.name.clone(), FAILURES_MAX);
        by_name.max(wait(Box::default(), ADDRESS_FAILURES_MAX))
    }

    /// Counts a failed login.
    pub(super) fn failed(&mut self, attempt: LoginAttempt, now: Instant) {
        let Some(address) = attempt.from else { return };
        self.failures.retain(|_, (_, since)| now.since(*since) < WINDOW);
        for key in [(address, Box::default()), (address, attempt.name)] {
            if self.failures.len() >= REMEMBERED_MAX && !self.failures.contains_key(&key) {
                let first = self.failures.iter().min_by_key(|(_, (_, since))| *since);
                if let Some(key) = first.map(|(key, _)| key.clone()) {
                    self.failures.remove(&key);
                }
            }
            self.failures.entry(key).or_insert((0, now)).0 += 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(text: &str) -> ClientIp {
        source_of(&Credentials::Anonymous.via(crate::Channel::Rest, text.parse().unwrap()))
    }

    fn attempt(address: &str, name: &str) -> LoginAttempt {
        LoginAttempt::new(key(address), name)
    }

    #[test]
    fn after_five_failures_one_address_waits_as_that_user_and_nobody_else_does() {
        let mut limiter = LoginLimiter::default();
        let guesser = attempt("10.0.0.66", "admin");
        let local = LoginAttempt { from: None, ..guesser.clone() };
        for second in 0..5 {
            assert_eq!(limiter.must_wait(&guesser, Instant::from_secs(second)), None, "{second}");
            limiter.failed(guesser.clone(), Instant::from_secs(second));
            limiter.failed(local.clone(), Instant::from_secs(second));
        }
        let wait =
            |address, name| limiter.must_wait(&attempt(address, name), Instant::from_secs(10));
        assert_eq!(wait("10.0.0.66", "admin"), Some(Duration::from_secs(50)));
        assert_eq!(wait("::ffff:10.0.0.66", " Admin"), Some(Duration::from_secs(50)));
        assert_eq!(wait("10.0.0.5", "admin"), None);
        assert_eq!(wait("10.0.0.66", "anna"), None, "another user of the same proxy");
        assert_eq!(limiter.must_wait(&local, Instant::from_secs(10)), None);
        assert_eq!(limiter.must_wait(&guesser, Instant::from_secs(60)), None);
        assert_eq!(key("2001:db8::1"), key("2001:db8::ffff:2"), "one host has a whole /64");
        assert_ne!(key("2001:db8::1"), key("2001:db8:0:1::1"));
    }

    #[test]
    fn an_address_that_tries_many_names_waits_too() {
        let mut limiter = LoginLimiter::default();
        for number in 0..ADDRESS_FAILURES_MAX {
            limiter.failed(attempt("10.0.0.66", &number.to_string()), Instant::from_secs(1));
        }
        let now = Instant::from_secs(2);
        assert!(limiter.must_wait(&attempt("10.0.0.66", "admin"), now).is_some());
        assert!(limiter.must_wait(&attempt("10.0.0.5", "admin"), now).is_none());
    }

    #[test]
    fn memory_is_bounded_whatever_addresses_come() {
        let mut limiter = LoginLimiter::default();
        for number in 0..(REMEMBERED_MAX + 100) as u64 {
            let address = Ipv6Addr::from_bits(u128::from(number) << 64).to_string();
            limiter.failed(attempt(&address, "admin"), Instant::from_millis(number / 10));
        }
        assert_eq!(limiter.failures.len(), REMEMBERED_MAX);
    }
}
