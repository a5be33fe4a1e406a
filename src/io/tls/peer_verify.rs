//! Decides whether a certificate belongs to a node, and says why it does not.
//!
//! Sources: RFC 5280 §6 and RFC 9525, as implemented by rustls.

use std::io;

use tokio_rustls::rustls::client::danger::{
    HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier,
};
use tokio_rustls::rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use tokio_rustls::rustls::crypto::{self, WebPkiSupportedAlgorithms};
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::ParsedCertificate;
use tokio_rustls::rustls::{
    AlertDescription, CertificateError, DigitallySignedStruct, Error, RootCertStore,
    SignatureScheme,
};

use crate::client::date;
use crate::server::{ciphers, common_name};

/// Checks that a certificate in DER names the node `name@host`. Its `subjectAltName` must have the
/// host. A common name with an `@` must be the whole name, which tells nodes of one host apart.
///
/// * Errors: the rest of a sentence that begins with "the certificate".
pub fn check_node_name(certificate: &[u8], name: &str) -> Result<(), String> {
    let certificate = CertificateDer::from(certificate);
    if let Some(other) = common_name(&certificate).filter(|it| it.contains('@') && it != name) {
        return Err(format!("names another node: {}, not {name}", other.escape_debug()));
    }
    let host = name.split_once('@').map_or(name, |(_, host)| host).trim_matches(['[', ']']);
    let host = ServerName::try_from(host)
        .map_err(|_| format!("cannot name {name}, whose host is no DNS name or IP address"))?;
    let parsed = ParsedCertificate::try_from(&certificate).map_err(|error| flaw_of(&error))?;
    verify_server_name(&parsed, &host).map_err(|error| {
        format!("names another node: its subjectAltName lacks the host of {name} ({error})")
    })
}

/// Returns the rest of a sentence that begins with "the certificate". It leaves out the present
/// time, because the log limits its lines by their text.
#[expect(clippy::wildcard_enum_match_arm, reason = "the other errors of rustls share one advice")]
pub(crate) fn flaw_of(error: &Error) -> String {
    let Error::InvalidCertificate(why) = error else { return format!("is refused ({error})") };
    match why {
        CertificateError::ExpiredContext { not_after, .. } => {
            format!("has expired on {}: renew it", date(*not_after))
        }
        CertificateError::NotValidYetContext { not_before, .. } => {
            format!("is not valid before {}: check the clocks", date(*not_before))
        }
        CertificateError::UnknownIssuer | CertificateError::BadSignature => {
            "comes from another CA than those in cacertfile, or lacks its chain".to_owned()
        }
        CertificateError::InvalidPurpose | CertificateError::InvalidPurposeContext { .. } => {
            "lacks an extendedKeyUsage: a server needs serverAuth, a client clientAuth".to_owned()
        }
        _ => format!("must be a valid one of X.509 version 3, and not that of a CA ({error})"),
    }
}

/// Puts the cause of a failed handshake into words. Errors of the network stay as they are.
#[expect(clippy::wildcard_enum_match_arm, reason = "the other errors of rustls share one advice")]
pub(crate) fn explained(error: io::Error) -> io::Error {
    let Some(tls) = error.get_ref().and_then(|inner| inner.downcast_ref::<Error>()) else {
        return error;
    };
    let refuses = "it refuses this node's certificate";
    let text = match tls {
        Error::InvalidCertificate(_) => format!("its certificate {}", flaw_of(tls)),
        Error::NoCertificatesPresented => "it shows no certificate".to_owned(),
        Error::AlertReceived(AlertDescription::CertificateExpired) => {
            format!("{refuses}, which has expired or is not valid yet by its clock")
        }
        Error::AlertReceived(AlertDescription::UnknownCA | AlertDescription::DecryptError) => {
            format!("{refuses}, which comes from another CA than those in its cacertfile")
        }
        _ => format!("the TLS handshake has failed: see the other node's log ({tls})"),
    };
    io::Error::new(io::ErrorKind::InvalidData, text)
}

/// Verifies the chain of a server, and leaves its name to [`check_node_name`].
#[derive(Debug)]
pub(crate) struct ChainVerifier {
    roots: RootCertStore,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ChainVerifier {
    pub(crate) fn new(roots: RootCertStore) -> Self {
        Self { roots, algorithms: ciphers().signature_verification_algorithms }
    }

    pub(crate) fn verify(
        &self,
        own: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), Error> {
        let own = ParsedCertificate::try_from(own)?;
        verify_server_cert_signed_by_trust_anchor(
            &own,
            &self.roots,
            chain,
            now,
            self.algorithms.all,
        )
    }
}

impl ServerCertVerifier for ChainVerifier {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        _name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.verify(own, chain, now).map(|()| ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        crypto::verify_tls12_signature(message, own, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        crypto::verify_tls13_signature(message, own, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
