//! Limits the slow password checks that run at once, and caches those that have succeeded.

use std::collections::BTreeMap;

use sha2::{Digest, Sha256};

use crate::effect::Tokens;
use crate::{StreamId, Token};

/// Maximum number of concurrent MQTT password checks.
const PASSWORDS_MAX: usize = 16;
/// Maximum number of accounts for which the broker caches a digest of the last correct password. If
/// a client reconnects with the same password, the broker can skip the slow password hash.
const PASSWORD_CACHE_MAX: usize = 4_096;

/// The running password checks, and the last correct password of each account.
#[derive(Default)]
pub(crate) struct Passwords {
    checking: BTreeMap<Token, StreamId>,
    cache: BTreeMap<String, [u8; 32]>,
}

impl Passwords {
    /// Returns the token for a new check, or `None` if too many are running.
    pub(crate) fn begin_check(&mut self, stream: StreamId, tokens: &mut Tokens) -> Option<Token> {
        if self.checking.len() >= PASSWORDS_MAX {
            return None;
        }
        let token = tokens.issue();
        self.checking.insert(token, stream);
        Some(token)
    }

    /// Returns the client that has waited for a check.
    pub(crate) fn end_check(&mut self, token: Token) -> Option<StreamId> {
        self.checking.remove(&token)
    }

    /// Returns whether this password has already been verified successfully against the stored
    /// password hash.
    pub(crate) fn is_cached(&self, account: &str, phc: &str, digest: &[u8; 32]) -> bool {
        self.cache.get(account) == Some(&cache_entry(phc, digest))
    }

    pub(crate) fn remember(&mut self, account: String, phc: &str, digest: &[u8; 32]) {
        if self.cache.len() >= PASSWORD_CACHE_MAX {
            self.cache.clear();
        }
        self.cache.insert(account, cache_entry(phc, digest));
    }

    pub(crate) fn forget(&mut self, account: &str) {
        self.cache.remove(account);
    }

    pub(crate) fn forget_all(&mut self) {
        self.cache.clear();
    }
}

/// Computes the cache entry for a successful password check. The cache entry is
/// `SHA-256(password digest || phc)`, where `phc` is the account's stored password hash. A password
/// change replaces the stored hash, so older cache entries no longer match.
fn cache_entry(phc: &str, password: &[u8; 32]) -> [u8; 32] {
    Sha256::new().chain_update(password).chain_update(phc).finalize().into()
}
