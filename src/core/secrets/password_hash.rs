//! Recognises the password hash formats of other MQTT brokers, so that migrated clients can keep
//! their passwords.
//!
//! The supported Mosquitto formats are the ones that the `mosquitto_passwd` tool writes. Tern
//! limits the cost parameters of an imported password hash, so that verifying a password takes at
//! most a few seconds.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

/// A password hash in one of the supported formats.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KnownHash {
    /// An Argon2 hash in PHC string format. The Argon2 memory cost is limited to 256 MiB, and the
    /// time cost to 16 iterations.
    Argon2,
    /// A bcrypt hash with a cost factor of at most 14.
    Bcrypt,
    /// A password hash in one of the Mosquitto broker's formats.
    Mosquitto {
        /// The number of PBKDF2-HMAC-SHA-512 iterations, at most one million. `None` stands for the
        /// format without PBKDF2, in which the hash is a single SHA-512 digest of the password and
        /// the salt.
        rounds: Option<u32>,
        /// The salt.
        salt: Vec<u8>,
        /// The hash, 64 bytes.
        hash: Vec<u8>,
    },
}

impl KnownHash {
    /// Parses a password hash. Returns `None` if the format is unknown or the hash is too expensive
    /// to verify.
    pub fn read(text: &str) -> Option<Self> {
        let within = |text: &str, max: u32| text.parse().ok().filter(|n| (1..=max).contains(n));
        let mosquitto = |rounds, salt, hash| {
            let hash = STANDARD.decode(hash).ok().filter(|hash| hash.len() == 64)?;
            Some(Self::Mosquitto { rounds, salt: STANDARD.decode(salt).ok()?, hash })
        };
        let parts = text.strip_prefix('$').filter(|_| text.len() <= 512)?;
        match parts.split('$').collect::<Vec<_>>()[..] {
            ["6", salt, hash] => mosquitto(None, salt, hash),
            ["7", rounds, salt, hash] => mosquitto(Some(within(rounds, 1_000_000)?), salt, hash),
            ["2a" | "2b" | "2y", cost, rest] if rest.len() == 53 => {
                within(cost, 14).map(|_| Self::Bcrypt)
            }
            ["argon2id" | "argon2i" | "argon2d", _, costs, _, _] => {
                let is_bearable = |cost: &str| match cost.split_once('=') {
                    Some(("m", kib)) => within(kib, 256 << 10).is_some(),
                    Some((_, count)) => within(count, 16).is_some(),
                    None => false,
                };
                costs.split(',').all(is_bearable).then_some(Self::Argon2)
            }
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hashes_that_are_cut_off_unknown_or_too_costly_are_refused() {
        let hash = STANDARD.encode([7; 64]);
        assert!(KnownHash::read(&format!("$7$101$AAAA${hash}")).is_some());
        for text in [
            "secret".to_owned(),
            "$7$101$AAAA$AAAA".to_owned(),
            format!("$7$0$AAAA${hash}"),
            format!("$7$4000000000$AAAA${hash}"),
            format!("$5$AAAA${hash}"),
            format!("$2b$31${}", "a".repeat(53)),
            "$argon2id$v=19$m=4000000,t=2,p=1$AAAA$AAAA".to_owned(),
        ] {
            assert_eq!(KnownHash::read(&text), None, "{text}");
        }
    }
}
