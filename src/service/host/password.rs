//! Hashes passwords with Argon2id. Hashing is slow on purpose, so callers must not hash inside the
//! node's loop.
//!
//! The Argon2id parameters are the library's defaults: 19 MiB of memory, two passes, one lane
//! (OWASP's first choice).

use argon2::Argon2;
use argon2::password_hash::{PasswordHasher, PasswordVerifier};
use secrets::{KnownHash, Secret};
use sha2::{Digest as _, Sha512};

/// Hashes a password. Returns the hash as a string in PHC format. To verify a password later, pass
/// the password and the hash to [`verify`].
///
/// The returned string is empty if the Argon2 library rejects the password, for example because the
/// password is 4 GiB long. Checking any password against an empty hash fails.
pub fn hash(password: &Secret, salt: &[u8; 16]) -> String {
    let hashed = Argon2::default().hash_password_with_salt(password.expose().as_bytes(), salt);
    hashed.map(|hash| hash.to_string()).unwrap_or_default()
}

/// Returns whether a password matches a stored hash. The hash can come from [`hash`], or can be
/// imported from another system. Returns `false` if the stored hash is malformed.
pub fn verify(password: &Secret, phc: &str) -> bool {
    let password = password.expose().as_bytes();
    match KnownHash::read(phc) {
        Some(KnownHash::Argon2) => Argon2::default().verify_password(password, phc).is_ok(),
        Some(KnownHash::Bcrypt) => bcrypt::verify(password, phc).unwrap_or(false),
        Some(KnownHash::Mosquitto { rounds: Some(rounds), salt, hash }) => {
            hash == pbkdf2::pbkdf2_hmac_array::<Sha512, 64>(password, &salt, rounds)
        }
        Some(KnownHash::Mosquitto { rounds: None, salt, hash }) => {
            hash[..] == Sha512::new().chain_update(password).chain_update(salt).finalize()[..]
        }
        None => false,
    }
}

/// Derives a 32-byte key from a secret that a person might have chosen. Each attempt to guess the
/// secret needs one run of Argon2id, so guessing is slow.
pub fn derive(secret: &[u8], salt: &[u8; 16]) -> [u8; 32] {
    let mut key = [0; 32];
    Argon2::default()
        .hash_password_into(secret, salt, &mut key)
        .expect("salt and output have lengths that the library takes");
    key
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_fits_its_own_verifier_alone() {
        let secret = |text: &str| Secret::new(text.to_owned());
        let phc = hash(&secret("correct horse"), &[7; 16]);
        assert!(phc.starts_with("$argon2id$v=19$m=19456,t=2,p=1$"), "{phc}");
        assert!(verify(&secret("correct horse"), &phc));
        assert!(!verify(&secret("correct horsf"), &phc));
        assert!(!verify(&secret(""), ""));
        assert_ne!(hash(&secret("correct horse"), &[8; 16]), phc);
    }
}
