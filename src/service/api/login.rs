//! Creates and checks login tokens.
//!
//! A login token contains the user's ID and an expiry time. The token also contains the user's
//! `generation`, a counter that is incremented to revoke all of that user's tokens. The token is
//! signed with a key that all members of the cluster have. Nodes do not need to store tokens: any
//! node can verify a token's signature, even after a restart.
//!
//! Changing a password revokes all of that user's login tokens on all nodes. Deactivating a user
//! also revokes all of that user's tokens. A logout goes through the Raft log, and holds on all
//! nodes.

use std::collections::VecDeque;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use clock::{Duration, Instant, Now, WallTime};
use secrets::Vault;
use store::Id;

/// How long a login is valid.
pub const LOGIN_LIFETIME: Duration = Duration::from_secs(24 * 3600);
/// How many of its latest logins a node remembers. Older ones end by the wall clock alone.
const ISSUED_MAX: usize = 256;

/// The prefix of every login token.
const PREFIX: &str = "tl_";
/// Version number of the token format.
const VERSION: u8 = 1;
/// Length in bytes of a login token, excluding the HMAC. A token consists of a version, a user ID,
/// a revocation counter (`generation`), an expiry time and a random nonce, followed by the HMAC.
const BODY: usize = 1 + 16 + 4 + 8 + 8;
/// Length in bytes of the HMAC at the end of a login token.
const MAC_BYTES: usize = 32;

/// The content of a login token.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Login {
    /// The user who has logged in.
    pub(super) user: Id,
    /// The user's token revocation counter at the time of the login. Changing the password
    /// increments the revocation counter, so all tokens issued before the change become invalid.
    pub(super) generation: u32,
    /// Time at which the login expires.
    pub(super) ends: WallTime,
}

impl Login {
    /// Serializes this struct and signs the bytes, producing a login token string.
    ///
    /// * `drawn`: A random nonce. The nonce makes the token unique, even if the same user logs in
    ///   twice at the same instant.
    pub(super) fn token(&self, vault: &Vault, drawn: [u8; 8]) -> String {
        let mut bytes = Vec::with_capacity(BODY + MAC_BYTES);
        bytes.push(VERSION);
        bytes.extend_from_slice(&self.user.0);
        bytes.extend_from_slice(&self.generation.to_be_bytes());
        bytes.extend_from_slice(&self.ends.unix_micros().to_be_bytes());
        bytes.extend_from_slice(&drawn);
        let seal = vault.login_seal(&bytes);
        bytes.extend_from_slice(&seal);
        format!("{PREFIX}{}", URL_SAFE_NO_PAD.encode(bytes))
    }

    /// Parses and verifies a login token. Returns `None` if the token was not issued by this
    /// cluster.
    pub(super) fn of_token(vault: &Vault, token: &str) -> Option<Self> {
        let bytes = URL_SAFE_NO_PAD.decode(token.strip_prefix(PREFIX)?).ok()?;
        let (body, seal) = bytes.split_first_chunk::<BODY>()?;
        if !vault.is_login_seal(body, seal) || body[0] != VERSION {
            return None;
        }
        let (user, rest) = body[1..].split_first_chunk::<16>()?;
        let (generation, rest) = rest.split_first_chunk::<4>()?;
        let (ends, _) = rest.split_first_chunk::<8>()?;
        Some(Self {
            user: Id(*user),
            generation: u32::from_be_bytes(*generation),
            ends: WallTime::from_unix_micros(i64::from_be_bytes(*ends)),
        })
    }
}

/// Returns the identifier under which a logout is replicated: the first half of its token's hash.
pub(super) fn login_id(hash: &[u8; 32]) -> Id {
    Id(core::array::from_fn(|at| hash[at]))
}

/// The latest logins at this node since its start. They last their whole lifetime even if the wall
/// clock steps forward, as it does when NTP sets a machine without a battery clock.
#[derive(Debug, Default)]
pub(super) struct IssuedLogins(VecDeque<([u8; 32], Instant)>);

impl IssuedLogins {
    pub(super) fn add(&mut self, hash: [u8; 32], now: Instant) {
        self.0.push_front((hash, now + LOGIN_LIFETIME));
        self.0.truncate(ISSUED_MAX);
    }

    pub(super) fn remove(&mut self, hash: &[u8; 32]) {
        self.0.retain(|(known, _)| known != hash);
    }

    /// Returns when a login ends by the monotonic clock, as a time of the present wall clock.
    pub(super) fn ends(&self, hash: &[u8; 32], now: Now) -> Option<WallTime> {
        let (_, ends) = self.0.iter().find(|(known, _)| known == hash)?;
        Some(now.wall.saturating_add(ends.since(now.instant)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: i64) -> WallTime {
        WallTime::from_unix_secs(seconds)
    }

    #[test]
    fn a_token_holds_wherever_the_data_key_is_and_nowhere_else() {
        let login = Login { user: Id([3; 16]), generation: 7, ends: at(1_000) };
        let token = login.token(&Vault::new(1, &[1; 32]), [9; 8]);
        // The token is also valid on another node, and on the same node after a restart.
        assert_eq!(Login::of_token(&Vault::new(1, &[1; 32]), &token), Some(login));
        assert_eq!(Login::of_token(&Vault::new(1, &[2; 32]), &token), None);
        assert_eq!(Login::of_token(&Vault::new(1, &[1; 32]), "tl_AAAA"), None);
        assert_ne!(token, login.token(&Vault::new(1, &[1; 32]), [8; 8]));
    }

    #[test]
    fn not_one_bit_of_a_token_can_be_turned() {
        let vault = Vault::new(1, &[1; 32]);
        let login = Login { user: Id([3; 16]), generation: 7, ends: at(1_000) };
        let token = login.token(&vault, [9; 8]);
        let bytes = URL_SAFE_NO_PAD.decode(&token[3..]).unwrap();
        assert_eq!(bytes.len(), BODY + MAC_BYTES);
        for bit in 0..bytes.len() * 8 {
            let mut bent = bytes.clone();
            bent[bit / 8] ^= 1 << (bit % 8);
            let bent = format!("tl_{}", URL_SAFE_NO_PAD.encode(bent));
            assert_eq!(Login::of_token(&vault, &bent), None, "bit {bit}");
        }
        for cut in 0..token.len() {
            assert_eq!(Login::of_token(&vault, &token[..cut]), None);
        }
        assert_eq!(Login::of_token(&vault, &format!("{token}AA")), None);
    }
}
