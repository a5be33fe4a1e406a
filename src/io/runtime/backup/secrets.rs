//! Encrypts the keys in a backup with a passphrase. A backup holds two secrets: the cluster cookie,
//! and the data key that encrypts the device keys in the replicated state.
//!
//! The encryption key is derived from the passphrase with Argon2id, the same function that hashes
//! user passwords. The backup's secrets are encrypted with the same cipher as the stored device
//! keys (XChaCha20-Poly1305, [`secrets`]).

use host::password::derive;
use secrets::{Secret, Vault};
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use super::BackupError;

/// The key ID passed to [`Vault`] for the passphrase-derived key.
const KEY: u32 = 1;
/// Associated data for encrypting the backup's secrets. Decryption fails if the associated data
/// differs, so an attacker cannot substitute a ciphertext that was made for another purpose.
const PURPOSE: &[u8] = b"tern backup secrets 1";

/// The keys that are needed to use a backup.
#[derive(Clone, PartialEq, Eq)]
pub struct Secrets {
    /// The key that encrypts the device keys in the state.
    pub data_key: Zeroizing<[u8; 32]>,
    /// The cluster cookie, which is the secret that all nodes share.
    pub cookie: Zeroizing<String>,
}

impl core::fmt::Debug for Secrets {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str("Secrets(..)")
    }
}

/// The secrets of a backup in encrypted form. All fields are hex strings.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SealedSecrets {
    /// Salt for the derivation of the key from the passphrase, 16 bytes.
    pub salt: String,
    /// Nonce of the cipher, 24 bytes.
    pub nonce: String,
    /// The ciphertext, which contains the cluster's data encryption key and the cluster cookie.
    pub bytes: String,
}

impl Secrets {
    /// Encrypts the backup's secrets with the passphrase. Encrypting is slow, because deriving the
    /// key with Argon2id costs as much as checking a login password.
    ///
    /// * `salt`, `nonce`: new random bytes.
    pub fn seal(&self, passphrase: &Secret, salt: [u8; 16], nonce: [u8; 24]) -> SealedSecrets {
        let plain = Zeroizing::new([&self.data_key[..], self.cookie.as_bytes()].concat());
        let sealed = vault(passphrase, &salt).seal(PURPOSE, nonce, &plain);
        SealedSecrets {
            salt: hex::encode(salt),
            nonce: hex::encode(nonce),
            bytes: hex::encode(&sealed.bytes),
        }
    }
}

impl SealedSecrets {
    /// Decrypts the backup's secrets with the passphrase. Decrypting is slow, because deriving the
    /// key with Argon2id costs as much as checking a login password.
    ///
    /// * Errors: [`BackupError::Passphrase`].
    pub fn open(&self, passphrase: &Secret) -> Result<Secrets, BackupError> {
        let read = |passphrase: &Secret| {
            let salt: [u8; 16] = hex::decode(&self.salt).ok()?.try_into().ok()?;
            let nonce: [u8; 24] = hex::decode(&self.nonce).ok()?.try_into().ok()?;
            let sealed =
                mac::Sealed { key_id: KEY, nonce, bytes: hex::decode(&self.bytes).ok()?.into() };
            let plain = vault(passphrase, &salt).open(PURPOSE, &sealed)?;
            let (data_key, cookie) = plain.split_first_chunk::<32>()?;
            let cookie = Zeroizing::new(core::str::from_utf8(cookie).ok()?.to_owned());
            Some(Secrets { data_key: Zeroizing::new(*data_key), cookie })
        };
        // Up to 0.3.0, a passphrase file's byte order mark became part of the passphrase.
        let with_mark = || read(&Secret::new(format!("\u{FEFF}{}", passphrase.expose())));
        read(passphrase).or_else(with_mark).ok_or(BackupError::Passphrase)
    }
}

fn vault(passphrase: &Secret, salt: &[u8; 16]) -> Vault {
    let key = Zeroizing::new(derive(passphrase.expose().as_bytes(), salt));
    Vault::new(KEY, &key)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_open_with_their_passphrase_alone() {
        let secrets = Secrets {
            data_key: Zeroizing::new([7; 32]),
            cookie: Zeroizing::new("a cookie that nobody guesses".to_owned()),
        };
        let phrase = |text: &str| Secret::new(text.to_owned());
        let sealed = secrets.seal(&phrase("correct horse"), [1; 16], [2; 24]);
        assert_eq!(sealed.open(&phrase("correct horse")).unwrap(), secrets);
        assert!(!format!("{sealed:?}").contains("0707070707"), "nothing in clear");
        assert!(matches!(sealed.open(&phrase("correct horsf")), Err(BackupError::Passphrase)));
        let with_mark = secrets.seal(&phrase("\u{FEFF}correct horse"), [1; 16], [2; 24]);
        assert_eq!(with_mark.open(&phrase("correct horse")).unwrap(), secrets);
        for broken in [
            SealedSecrets { salt: "00".into(), ..sealed.clone() },
            SealedSecrets { nonce: "xyz".into(), ..sealed.clone() },
            SealedSecrets { bytes: sealed.bytes[2..].to_owned(), ..sealed },
            SealedSecrets::default(),
        ] {
            assert!(broken.open(&phrase("correct horse")).is_err(), "{broken:?}");
        }
    }
}
