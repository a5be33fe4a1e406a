//! Lets `jsonwebtoken` verify signatures with ring. It signs nothing, and knows no HMAC.
//!
//! Source: RFC 7518 §3.1; RFC 8037 §3.1.

use jsonwebtoken::crypto::{CryptoProvider, JwtVerifier, KeyUtils};
use jsonwebtoken::errors::{ErrorKind, Result};
use jsonwebtoken::{Algorithm, DecodingKey, DecodingKeyKind};
use ring::signature::{self as ring_signature, RsaPublicKeyComponents, UnparsedPublicKey};

static PROVIDER: CryptoProvider = CryptoProvider {
    signer_factory: |_, _| Err(ErrorKind::InvalidAlgorithm.into()),
    verifier_factory: verifier,
    key_utils: KeyUtils::new_unimplemented(),
};

/// May be called any number of times.
pub(crate) fn install() {
    PROVIDER.install_default().ok();
}

struct Verifier(Algorithm, DecodingKey);

fn verifier(algorithm: &Algorithm, key: &DecodingKey) -> Result<Box<dyn JwtVerifier>> {
    Ok(Box::new(Verifier(*algorithm, key.clone())))
}

impl Verifier {
    fn is_right(&self, message: &[u8], signature: &[u8]) -> bool {
        use ring_signature as s;
        let rsa = |parameters| {
            let DecodingKeyKind::RsaModulusExponent { n, e } = self.1.kind() else { return false };
            // Some providers write a leading zero, which ring refuses.
            let n = n.strip_prefix(&[0]).unwrap_or(n);
            RsaPublicKeyComponents { n, e: &e[..] }.verify(parameters, message, signature).is_ok()
        };
        let curve = |algorithm: &'static dyn s::VerificationAlgorithm| {
            let DecodingKeyKind::SecretOrDer(point) = self.1.kind() else { return false };
            UnparsedPublicKey::new(algorithm, point).verify(message, signature).is_ok()
        };
        #[expect(clippy::wildcard_enum_match_arm, reason = "every other algorithm is refused")]
        match self.0 {
            Algorithm::RS256 => rsa(&s::RSA_PKCS1_2048_8192_SHA256),
            Algorithm::RS384 => rsa(&s::RSA_PKCS1_2048_8192_SHA384),
            Algorithm::RS512 => rsa(&s::RSA_PKCS1_2048_8192_SHA512),
            Algorithm::PS256 => rsa(&s::RSA_PSS_2048_8192_SHA256),
            Algorithm::PS384 => rsa(&s::RSA_PSS_2048_8192_SHA384),
            Algorithm::PS512 => rsa(&s::RSA_PSS_2048_8192_SHA512),
            Algorithm::ES256 => curve(&s::ECDSA_P256_SHA256_FIXED),
            Algorithm::ES384 => curve(&s::ECDSA_P384_SHA384_FIXED),
            Algorithm::EdDSA => curve(&s::ED25519),
            _ => false,
        }
    }
}

impl signature::Verifier<Vec<u8>> for Verifier {
    fn verify(
        &self,
        message: &[u8],
        signature: &Vec<u8>,
    ) -> core::result::Result<(), signature::Error> {
        self.is_right(message, signature).then_some(()).ok_or_else(signature::Error::new)
    }
}

impl JwtVerifier for Verifier {
    fn algorithm(&self) -> Algorithm {
        self.0
    }
}
