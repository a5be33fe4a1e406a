//! The certificate authority of a cluster, for Basics Stations at sites without a public
//! certificate.
//!
//! Its key follows from a secret that all nodes have, and signatures need no randomness (RFC 6979).
//! So every node makes the same bytes, and nothing is stored. All keys are P-256, and an IP address
//! is written as a DNS name, because mbedTLS 2 compares no other kind of name.

use base64::Engine as _;
use p256::ecdsa::signature::Signer as _;
use p256::ecdsa::{DerSignature, SigningKey};
use p256::pkcs8::EncodePrivateKey as _;
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyIdMethod, KeyUsagePurpose, SanType, SignatureAlgorithm,
};
use sha2::{Digest as _, Sha256};
use zeroize::Zeroizing;

/// A gateway without a battery starts in 1970. What ends a certificate is its revocation.
const YEARS: [i32; 2] = [1970, 2099];
const WELL_FORMED: &str = "the fields are constants or were checked";

struct Key {
    secret: SigningKey,
    point: Vec<u8>,
}

impl Key {
    fn of(seed: &[u8; 32]) -> Self {
        let mut bytes = Zeroizing::new(*seed);
        // One number in 2^32 is above the order of the curve.
        let secret = loop {
            match SigningKey::from_slice(&*bytes) {
                Ok(secret) => break secret,
                Err(_) => *bytes = Sha256::digest(*bytes).into(),
            }
        };
        Self { point: secret.verifying_key().to_sec1_point(false).as_bytes().to_vec(), secret }
    }

    fn id(&self) -> Vec<u8> {
        Sha256::digest(&self.point)[..16].to_vec()
    }

    fn params(&self, name: &str) -> CertificateParams {
        let mut params = CertificateParams::default();
        [params.not_before, params.not_after] = YEARS.map(|year| rcgen::date_time_ymd(year, 1, 1));
        params.distinguished_name = DistinguishedName::new();
        params.distinguished_name.push(DnType::CommonName, name);
        params.serial_number = Some([&[1], &self.id()[..]].concat().into());
        params.key_identifier_method = KeyIdMethod::PreSpecified(self.id());
        params
    }
}

impl rcgen::PublicKeyData for Key {
    fn der_bytes(&self) -> &[u8] {
        &self.point
    }

    fn algorithm(&self) -> &'static SignatureAlgorithm {
        &rcgen::PKCS_ECDSA_P256_SHA256
    }
}

impl rcgen::SigningKey for Key {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, rcgen::Error> {
        let signature: DerSignature = self.secret.sign(message);
        Ok(signature.as_bytes().to_vec())
    }
}

/// A certificate with its private key.
pub struct Issued {
    /// The certificate, as DER.
    pub certificate: Vec<u8>,
    /// The key, as PKCS #8 in DER.
    pub key: Zeroizing<Vec<u8>>,
    /// The same key as SEC 1, for CUPS. A station misreads a DER length of 128 to 255, which that
    /// of PKCS #8 is (`asn1_seqlen` in its `src/sys.c`).
    pub sec1_key: Zeroizing<Vec<u8>>,
}

/// The authority.
pub struct Authority {
    issuer: Issuer<'static, Key>,
    certificate: Vec<u8>,
}

impl core::fmt::Debug for Authority {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str("Authority")
    }
}

impl Authority {
    /// Makes the authority that follows from a secret.
    pub fn new(secret: &[u8; 32]) -> Self {
        let key = Key::of(secret);
        let id = key.id().iter().take(4).fold(0_u32, |id, byte| id << 8 | u32::from(*byte));
        let mut params = key.params(&format!("Tern gateways {id:08x}"));
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign];
        let certificate = params.self_signed(&key).expect(WELL_FORMED).der().to_vec();
        Self { issuer: Issuer::new(params, key), certificate }
    }

    /// Its own certificate, as DER.
    pub fn certificate(&self) -> &[u8] {
        &self.certificate
    }

    /// Issues a certificate for a server, with a key that follows from `seed`. Names that are not
    /// ASCII are left out.
    pub fn issue_server(&self, names: &[String], seed: &[u8; 32]) -> Issued {
        let key = Key::of(seed);
        let mut params = key.params("Tern");
        let names = names.iter().filter_map(|name| name.as_str().try_into().ok());
        params.subject_alt_names = names.map(SanType::DnsName).collect();
        self.issue(params, ExtendedKeyUsagePurpose::ServerAuth, &key)
    }

    /// Issues a certificate for a gateway, with a key that follows from `seed`.
    pub fn issue_client(&self, name: &str, seed: &[u8; 32]) -> Issued {
        let key = Key::of(seed);
        self.issue(key.params(name), ExtendedKeyUsagePurpose::ClientAuth, &key)
    }

    fn issue(
        &self,
        mut params: CertificateParams,
        usage: ExtendedKeyUsagePurpose,
        key: &Key,
    ) -> Issued {
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![usage];
        let certificate = params.signed_by(key, &self.issuer).expect(WELL_FORMED).der().to_vec();
        let sec1_key = p256::SecretKey::from(&key.secret).to_sec1_der().expect(WELL_FORMED);
        Issued {
            certificate,
            key: key.secret.to_pkcs8_der().expect(WELL_FORMED).to_bytes(),
            sec1_key,
        }
    }
}

/// Writes DER as PEM, with a label such as `CERTIFICATE`.
pub fn pem(label: &str, der: &[u8]) -> String {
    let lines = der.chunks(48).map(|line| base64::engine::general_purpose::STANDARD.encode(line));
    let lines = lines.collect::<Vec<_>>().join("\n");
    format!("-----BEGIN {label}-----\n{lines}\n-----END {label}-----\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_nodes_of_a_cluster_make_the_same_certificate() {
        let [one, same, other] = [[1; 32], [1; 32], [0xFF; 32]].map(|it| Authority::new(&it));
        assert_eq!(one.certificate(), same.certificate());
        assert_ne!(one.certificate(), other.certificate());
    }
}
