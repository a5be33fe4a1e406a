//! What the API of a node remembers between calls, until the node restarts.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicU64;
use std::sync::{Mutex, MutexGuard, PoisonError};

use clock::Instant;
use node::alerts::Findings;
use store::Id;

use crate::login::IssuedLogins;
use crate::login_throttle::LoginLimiter;
use crate::passwords::PasswordQueue;
use crate::rate_limits::RateLimits;

#[derive(Debug, Default)]
pub(crate) struct Memory {
    issued: Mutex<IssuedLogins>,
    failures: Mutex<LoginLimiter>,
    /// The last search for problems, and when the next is due.
    findings: Mutex<Option<(Instant, Findings)>>,
    /// When each tenant has last sent a test mail.
    tenant_tests: Mutex<BTreeMap<Id, Instant>>,
    rate_limits: Mutex<RateLimits>,
    pub(crate) passwords: PasswordQueue,
    /// Up to which line a caller of EliasDB's API has cleared the log.
    pub(crate) log_cleared: AtomicU64,
}

impl Memory {
    pub(crate) fn rate_limits(&self) -> MutexGuard<'_, RateLimits> {
        self.rate_limits.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn findings(&self) -> MutexGuard<'_, Option<(Instant, Findings)>> {
        self.findings.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn tenant_tests(&self) -> MutexGuard<'_, BTreeMap<Id, Instant>> {
        self.tenant_tests.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn issued_logins(&self) -> MutexGuard<'_, IssuedLogins> {
        self.issued.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn failed_logins(&self) -> MutexGuard<'_, LoginLimiter> {
        self.failures.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
