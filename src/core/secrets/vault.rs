//! Encrypts (seals) keys before they are written to the Raft log, and decrypts (opens) the keys
//! when they are needed to process a frame.
//!
//! The cipher is XChaCha20-Poly1305, with one data key for the whole cluster. The cipher's
//! associated data contains the device's DevEUI and the purpose of the encrypted key. A key that
//! was encrypted for one device therefore cannot be decrypted for another device. The caller
//! generates the nonces.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use chacha20poly1305::aead::{Aead, KeyInit, Payload};
use chacha20poly1305::{XChaCha20Poly1305, XNonce};
use hmac::{Hmac, Mac as _};
use lorawan::{DevEui, GatewayEui};
use mac::Sealed;
use planted_bugs::Bug;
use sha2::Sha256;
use zeroize::Zeroizing;

/// The label used when deriving the key that signs login tokens. The signing key for login tokens
/// is derived from the cluster's data encryption key.
const LOGIN_PURPOSE: &[u8] = b"tern login token 1";
/// Stations trust the certificate that follows from this label, so it must never change.
const AUTHORITY_PURPOSE: &[u8] = b"tern gateway authority 1";

/// Encrypts and decrypts secrets with the data key of the cluster.
#[derive(Clone)]
pub struct Vault {
    key_id: u32,
    cipher: XChaCha20Poly1305,
    login_key: Zeroizing<[u8; 32]>,
    authority_secret: Zeroizing<[u8; 32]>,
}

impl core::fmt::Debug for Vault {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "Vault(key {})", self.key_id)
    }
}

impl Vault {
    /// Creates a `Vault` that uses `key` as its encryption key. `key_id` is stored with each
    /// encrypted secret to identify the key.
    pub fn new(key_id: u32, key: &[u8; 32]) -> Self {
        let login_key = Zeroizing::new(hmac(key, LOGIN_PURPOSE).finalize().into_bytes().into());
        let authority_secret =
            Zeroizing::new(hmac(key, AUTHORITY_PURPOSE).finalize().into_bytes().into());
        Self { key_id, cipher: XChaCha20Poly1305::new(key.into()), login_key, authority_secret }
    }

    /// Returns the secret from which the cluster's certificate authority follows.
    pub fn authority_secret(&self) -> &[u8; 32] {
        &self.authority_secret
    }

    /// Signs a login token. Returns the HMAC-SHA256 of the given token payload.
    pub fn login_seal(&self, payload: &[u8]) -> [u8; 32] {
        hmac(&self.login_key, payload).finalize().into_bytes().into()
    }

    /// Verifies the HMAC-SHA256 signature of a login token. `payload` is the signed part of the
    /// token, and `seal` is the signature to check. The comparison runs in constant time.
    pub fn is_login_seal(&self, payload: &[u8], seal: &[u8]) -> bool {
        hmac(&self.login_key, payload).verify_slice(seal).is_ok()
    }

    /// Encrypts something that a caller keeps and shows again, and returns it as base64url.
    pub fn seal_token(&self, purpose: &str, nonce: [u8; 24], content: &[u8]) -> String {
        let payload = Payload { msg: content, aad: &[b"token:", purpose.as_bytes()].concat() };
        let sealed = self.cipher.encrypt(&XNonce::from(nonce), payload).expect("a token is short");
        URL_SAFE_NO_PAD.encode([&nonce[..], &sealed].concat())
    }

    /// Returns the content of a token that this cluster has made for `purpose`.
    pub fn open_token(&self, purpose: &str, token: &str) -> Option<Zeroizing<Vec<u8>>> {
        let bytes = URL_SAFE_NO_PAD.decode(token).ok()?;
        let (nonce, sealed) = bytes.split_first_chunk::<24>()?;
        let payload = Payload { msg: sealed, aad: &[b"token:", purpose.as_bytes()].concat() };
        self.cipher.decrypt(&XNonce::from(*nonce), payload).ok().map(Zeroizing::new)
    }

    /// Encrypts `secret` with the associated data `aad`.
    ///
    /// * `nonce`: random bytes from the caller. The caller must never use the same nonce twice with
    ///   the same key.
    pub fn seal(&self, aad: &[u8], mut nonce: [u8; 24], secret: &[u8]) -> Sealed {
        if planted_bugs::planted(Bug::KeyInClear) {
            nonce.iter_mut().zip(secret).for_each(|(byte, of_key)| *byte = *of_key);
        }
        let bytes = self
            .cipher
            .encrypt(&XNonce::from(nonce), Payload { msg: secret, aad })
            .expect("a key is far below the cipher's limit of 256 GiB");
        Sealed { key_id: self.key_id, nonce, bytes: bytes.into() }
    }

    /// Decrypts a secret that was encrypted with the associated data `aad`. Returns `None` if the
    /// secret was encrypted with a different key or different associated data, or if the ciphertext
    /// was modified.
    pub fn open(&self, aad: &[u8], sealed: &Sealed) -> Option<Zeroizing<Vec<u8>>> {
        if sealed.key_id != self.key_id {
            return None;
        }
        let payload = Payload { msg: &sealed.bytes, aad };
        self.cipher.decrypt(&XNonce::from(sealed.nonce), payload).ok().map(Zeroizing::new)
    }
}

fn hmac(key: &[u8; 32], payload: &[u8]) -> Hmac<Sha256> {
    let keyed = Hmac::<Sha256>::new_from_slice(key);
    keyed.expect("a key of any length does").chain_update(payload)
}

/// Returns the additional authenticated data (AAD) to use when encrypting a device's root keys.
pub fn aad_root(dev_eui: DevEui) -> [u8; 13] {
    aad(b"root:", dev_eui)
}

/// Returns the additional authenticated data (AAD) to use when encrypting a device's session keys.
pub fn aad_session(dev_eui: DevEui) -> [u8; 13] {
    aad(b"sess:", dev_eui)
}

/// Returns the additional authenticated data (AAD) of the credential that CUPS hands to a gateway.
pub fn aad_gateway(gateway: GatewayEui) -> [u8; 13] {
    aad(b"cups:", DevEui::from_be_bytes(gateway.to_be_bytes()))
}

/// The associated data for the session keys of a multicast group.
pub fn aad_multicast(group: [u8; 16]) -> Vec<u8> {
    [&b"mcgr:"[..], &group].concat()
}

/// The associated data for the McKey of a firmware deployment.
pub fn aad_fuota(deployment: [u8; 16]) -> Vec<u8> {
    [&b"fuot:"[..], &deployment].concat()
}

/// The associated data for the passphrase of scheduled backups.
pub const AAD_BACKUPS: &[u8] = b"back:";

/// The associated data for the client secret at an identity provider.
pub const AAD_PROVIDER: &[u8] = b"oidc:";

/// The associated data for the secret of a user's second factor.
pub fn aad_second_factor(user: [u8; 16]) -> Vec<u8> {
    [&b"totp:"[..], &user].concat()
}

fn aad(purpose: &[u8; 5], dev_eui: DevEui) -> [u8; 13] {
    let mut aad = [0; 13];
    aad[..5].copy_from_slice(purpose);
    aad[5..].copy_from_slice(&dev_eui.to_be_bytes());
    aad
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sealed_key_opens_for_its_device_and_purpose_alone() {
        let vault = Vault::new(1, &[7; 32]);
        let eui: DevEui = "70b3d57ed0001234".parse().unwrap();
        let sealed = vault.seal(&aad_root(eui), [9; 24], b"sixteen byte key");
        assert!(!sealed.bytes.windows(7).any(|w| w == b"sixteen"));
        assert_eq!(vault.open(&aad_root(eui), &sealed).unwrap().as_slice(), b"sixteen byte key");
        assert!(vault.open(&aad_session(eui), &sealed).is_none());
        assert!(vault.open(&aad_root(eui.reversed()), &sealed).is_none());
        assert!(Vault::new(1, &[8; 32]).open(&aad_root(eui), &sealed).is_none());
        assert!(Vault::new(2, &[7; 32]).open(&aad_root(eui), &sealed).is_none());
        let mut bent = sealed;
        bent.bytes[0] ^= 1;
        assert!(vault.open(&aad_root(eui), &bent).is_none());
    }
}
