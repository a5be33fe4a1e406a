//! Client-side TLS: decides which servers this program trusts, and explains why a handshake failed.
//! There is no option to disable verification of the server's certificate.
//!
//! Sources: RFC 5280 §6 and RFC 9525, as implemented by rustls. For the locations of the system's
//! CA certificates, see `src/lib.rs` in the rustls/rustls-native-certs repository.

use std::io;
use std::sync::Arc;

use clock::WallTime;
use tokio_rustls::rustls::client::danger::{
    HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier,
};
use tokio_rustls::rustls::client::{WebPkiServerVerifier, verify_server_name};
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::ParsedCertificate;
use tokio_rustls::rustls::{
    AlertDescription, CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore,
    SignatureScheme,
};
use x509_cert::der::Decode as _;

use crate::pem::{certificates, certificates_in, private_key, private_key_in};
use crate::server::ciphers;

const SYSTEM: &str = "the system's list of authorities";

/// Builds the client configuration for connecting to TLS servers. Each call rereads the certificate
/// and key files.
///
/// * `ca_file`: a PEM file with CA certificates, or with the server's own self-signed certificate.
///   The client trusts only the certificates in this file. If `ca_file` is `None`, the client
///   trusts the system's CA certificates, or the certificates in `SSL_CERT_FILE` and
///   `SSL_CERT_DIR`.
/// * `identity`: the paths of two PEM files, one with the client certificate and one with its
///   private key.
/// * Errors: a message that names the unusable file.
pub fn client_config(
    ca_file: Option<&str>,
    identity: Option<(&str, &str)>,
) -> Result<Arc<ClientConfig>, String> {
    let trusted = ca_file.map_or_else(system_authorities, certificates)?;
    let identity = identity.map(|(certificate, key)| {
        let places = (certificate.to_owned(), key.to_owned());
        Ok::<_, String>(Identity {
            chain: certificates(certificate)?,
            key: private_key(key)?,
            places,
        })
    });
    config_trusting(trusted, ca_file.unwrap_or(SYSTEM), identity.transpose()?)
}

/// The same with PEM texts in the place of files. `ca` is empty for the system's authorities.
pub fn client_config_of_pem(
    ca: &str,
    identity: Option<(&str, &str)>,
) -> Result<Arc<ClientConfig>, String> {
    let identity = identity.map(|(certificate, key)| {
        let places = ("the client certificate".to_owned(), "the client key".to_owned());
        let (chain, key) =
            (certificates_in(certificate, &places.0)?, private_key_in(key, &places.1)?);
        Ok::<_, String>(Identity { chain, key, places })
    });
    let (trusted, place) = match ca {
        "" => (system_authorities()?, SYSTEM),
        _ => (certificates_in(ca, "the CA certificate")?, "the CA certificate"),
    };
    config_trusting(trusted, place, identity.transpose()?)
}

/// What a client shows to a server.
struct Identity {
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
    /// Where the two come from, for an error.
    places: (String, String),
}

fn config_trusting(
    trusted: Vec<CertificateDer<'static>>,
    place: &str,
    identity: Option<Identity>,
) -> Result<Arc<ClientConfig>, String> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(trusted.iter().cloned());
    let chains = WebPkiServerVerifier::builder_with_provider(roots.into(), ciphers()).build();

    let chains =
        chains.map_err(|_| format!("{place} has no X.509 certificate that can be read"))?;
    let builder = ClientConfig::builder_with_provider(ciphers())
        .with_safe_default_protocol_versions()
        .map_err(|error| error.to_string())?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(Verifier { chains, trusted }));
    let Some(Identity { chain, key: private, places: (certificate, key) }) = identity else {
        return Ok(Arc::new(builder.with_no_client_auth()));
    };
    let config = builder.with_client_auth_cert(chain, private);
    config.map(Arc::new).map_err(|error| {
        format!(
            "the first certificate in {certificate} must be X.509 version 3 and belong to the key \
             in {key} ({error})"
        )
    })
}

fn system_authorities() -> Result<Vec<CertificateDer<'static>>, String> {
    let found = rustls_native_certs::load_native_certs();
    if !found.certs.is_empty() {
        return Ok(found.certs);
    }
    let why = found.errors.first().map(|error| format!(" ({error})")).unwrap_or_default();
    Err(format!(
        "no trusted authority was found on this machine{why}: install the package \
         ca-certificates, correct SSL_CERT_FILE, or name a CA file"
    ))
}

/// Verifies server certificates in the standard way, but also accepts a server certificate that is
/// itself in the trust store. This exception is needed because `openssl req -x509` marks a
/// self-signed certificate as a CA, and the default rustls verifier rejects CA certificates as
/// server certificates.
#[derive(Debug)]
struct Verifier {
    chains: Arc<WebPkiServerVerifier>,
    trusted: Vec<CertificateDer<'static>>,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if !self.trusted.iter().any(|trusted| trusted == own) {
            return self.chains.verify_server_cert(own, chain, name, ocsp, now);
        }
        let (not_before, not_after) = validity(own).ok_or(CertificateError::BadEncoding)?;
        if now < not_before {
            return Err(CertificateError::NotValidYetContext { time: now, not_before }.into());
        }
        if now > not_after {
            return Err(CertificateError::ExpiredContext { time: now, not_after }.into());
        }
        verify_server_name(&ParsedCertificate::try_from(own)?, name)?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.chains.verify_tls12_signature(message, own, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        own: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.chains.verify_tls13_signature(message, own, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.chains.supported_verify_schemes()
    }
}

/// Returns the start and end of a certificate's validity period (inclusive), or `None` if the
/// certificate cannot be parsed.
pub(crate) fn validity(certificate: &CertificateDer<'_>) -> Option<(UnixTime, UnixTime)> {
    let certificate = x509_cert::Certificate::from_der(certificate).ok()?;
    let validity = certificate.tbs_certificate().validity();
    let unix = |time: x509_cert::time::Time| UnixTime::since_unix_epoch(time.to_unix_duration());
    Some((unix(validity.not_before), unix(validity.not_after)))
}

/// Formats a timestamp in the form `2026-11-20T12:00:00Z`.
pub(crate) fn date(time: UnixTime) -> String {
    let micros = i64::try_from(time.as_secs()).unwrap_or(i64::MAX).saturating_mul(1_000_000);
    let text = WallTime::from_unix_micros(micros).to_string();
    format!("{}Z", text.get(..19).unwrap_or(&text))
}

/// Explains why a connection to a TLS server failed, and how to fix the problem. For an error that
/// is unrelated to TLS, the original error message is returned. In TLS 1.3, a client learns only
/// after the handshake that its certificate was rejected, so the first read can also return a TLS
/// error.
#[expect(clippy::wildcard_enum_match_arm, reason = "the other errors of rustls share one advice")]
pub fn explain(error: &io::Error) -> String {
    let Some(tls) = error.get_ref().and_then(|inner| inner.downcast_ref::<Error>()) else {
        return match error.kind() == io::ErrorKind::UnexpectedEof {
            true => "the server has closed the connection: does this port speak TLS?".to_owned(),
            false => error.to_string(),
        };
    };
    if let Error::InvalidCertificate(why) = tls {
        return distrust(why);
    }
    let advice = match tls {
        Error::InvalidMessage(_) => "the server does not speak TLS at this port: check the port",
        Error::AlertReceived(AlertDescription::CertificateRequired) => {
            "the server demands a client certificate: name one, with its key"
        }
        Error::AlertReceived(
            AlertDescription::BadCertificate
            | AlertDescription::CertificateExpired
            | AlertDescription::CertificateUnknown
            | AlertDescription::UnknownCA,
        ) => {
            "the server refuses the client certificate, or misses one: it must be valid, and come \
             from an authority that the server trusts"
        }
        _ => "the TLS handshake has failed: see the server's log",
    };
    format!("{advice} ({tls})")
}

/// Explains why a server's certificate was rejected.
#[expect(clippy::wildcard_enum_match_arm, reason = "the other errors of rustls share one advice")]
fn distrust(why: &CertificateError) -> String {
    let unknown = "the server's certificate comes from no authority that is trusted here: name \
                   the CA file of its authority, or the certificate itself if it is self-signed. A \
                   server must also send its intermediate certificates";
    match why {
        CertificateError::ExpiredContext { time, not_after } => format!(
            "the server's certificate has expired on {}: renew it, or correct this machine's \
             clock, which shows {}",
            date(*not_after),
            date(*time)
        ),
        CertificateError::NotValidYetContext { time, not_before } => format!(
            "the server's certificate is not valid before {}: check this machine's clock, which \
             shows {}",
            date(*not_before),
            date(*time)
        ),
        CertificateError::NotValidForNameContext { expected, presented } => {
            // rustls formats each name in the certificate like `DnsName("a.example")` or
            // `IpAddress(10.0.0.5)`.
            let bare = |name: &String| {
                let inner = name.split_once('(').map_or(name.as_str(), |(_, inner)| inner);
                inner.trim_matches(['"', ')']).escape_debug().to_string()
            };
            let names = match presented.iter().map(bare).collect::<Vec<_>>().join(", ") {
                none if none.is_empty() => "no name (a common name does not count)".to_owned(),
                names => names,
            };
            let expected = expected.to_str();
            format!(
                "the server's certificate is not for {expected}, but for {names}: use a name of \
                 the certificate, or make one with {expected} in its subjectAltName"
            )
        }
        // An untrusted issuer can have the same name as a trusted CA, in which case rustls reports
        // `BadSignature`. Show the user the same message for `BadSignature` as for `UnknownIssuer`.
        CertificateError::UnknownIssuer | CertificateError::BadSignature => unknown.to_owned(),
        // rustls has no dedicated error variant for an untrusted self-signed certificate.
        CertificateError::Other(other) if other.to_string().contains("CaUsedAsEndEntity") => {
            unknown.to_owned()
        }
        other => format!(
            "the server's certificate cannot be used ({other}): it must be an X.509 version 3 \
             certificate for a TLS server"
        ),
    }
}
