//! Reads certificates and keys from PEM files, and is the server's side of TLS 1.2 and 1.3.

use std::io::{self, Read as _};
use std::sync::Arc;
use std::time::Duration;

use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::crypto::{CryptoProvider, ring};
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use tokio_rustls::rustls::server::WebPkiClientVerifier;
use tokio_rustls::rustls::server::danger::ClientCertVerifier;
use tokio_rustls::rustls::{RootCertStore, ServerConfig};
use x509_cert::der::Decode as _;

use super::connection::Io;

/// Longest PEM file, in bytes.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// The server's certificate and key, and the authorities for the certificates of clients.
#[derive(Clone, Debug)]
pub struct Tls {
    config: Arc<ServerConfig>,
    end: Option<Duration>,
}

/// Returns the algorithms of `ring`. They include no post-quantum key exchange (docs/broker.md).
#[expect(deprecated, reason = "the other provider adds a large C library to every build")]
pub(crate) fn ciphers() -> Arc<CryptoProvider> {
    ring::default_provider().into()
}

fn pem_text(path: &str) -> Result<String, String> {
    if path.is_empty() {
        return Err("a listener with TLS needs this PEM file".to_owned());
    }
    let mut bytes = Vec::new();
    let read = std::fs::File::open(path)
        .and_then(|file| file.take(FILE_BYTES_MAX).read_to_end(&mut bytes));
    if read.map_err(|error| format!("{path}: {error}"))? as u64 == FILE_BYTES_MAX {
        return Err(format!("{path} is too long for a PEM file"));
    }
    let text = node::reading::text(&bytes).map_err(|_| {
        format!("{path} is not PEM: `openssl x509 -inform der` converts a binary certificate")
    })?;
    Ok(text.lines().flat_map(|line| [line.trim(), "\n"]).collect())
}

/// Reads all certificates of a PEM file.
pub(crate) fn certificates(path: &str) -> Result<Vec<CertificateDer<'static>>, String> {
    let all: Result<Vec<_>, _> =
        CertificateDer::pem_slice_iter(pem_text(path)?.as_bytes()).collect();
    let all = all.ok().filter(|all| !all.is_empty());
    all.ok_or_else(|| {
        format!("{path} has no whole block that begins with -----BEGIN CERTIFICATE-----")
    })
}

/// Reads the first private key of a PEM file.
pub(crate) fn private_key(path: &str) -> Result<PrivateKeyDer<'static>, String> {
    PrivateKeyDer::from_pem_slice(pem_text(path)?.as_bytes()).map_err(|_| {
        format!("{path} has no private key in PEM form without a passphrase: see `openssl pkey`")
    })
}

/// Returns the check for certificates of clients. A client without a certificate passes it.
///
/// * `path`: PEM file with the authorities; empty if no client is asked for a certificate.
pub(crate) fn verifier(path: &str) -> Result<Arc<dyn ClientCertVerifier>, String> {
    if path.is_empty() {
        return Ok(WebPkiClientVerifier::no_client_auth());
    }
    let mut roots = RootCertStore::empty();
    for certificate in certificates(path)? {
        roots.add(certificate).map_err(|error| format!("{path}: {error}"))?;
    }
    let builder = WebPkiClientVerifier::builder_with_provider(roots.into(), ciphers())
        .allow_unauthenticated();
    builder.build().map_err(|error| format!("{path}: {error}"))
}

impl Tls {
    /// Errors: the key does not belong to the first certificate, or one of them is not supported.
    pub(crate) fn new(
        chain: Vec<CertificateDer<'static>>,
        key: PrivateKeyDer<'static>,
        clients: Arc<dyn ClientCertVerifier>,
    ) -> Result<Self, String> {
        let builder = ServerConfig::builder_with_provider(ciphers());
        let builder = builder.with_safe_default_protocol_versions().map_err(|e| e.to_string())?;
        let builder = builder.with_client_cert_verifier(clients);
        let end = chain.first().and_then(end_of);
        let config = builder.with_single_cert(chain, key);
        config.map(|config| Self { config: Arc::new(config), end }).map_err(|error| {
            format!(
                "the first certificate in tls.certificate must be X.509 version 3 and belong to \
                 this key ({error})"
            )
        })
    }

    /// Whether the server's certificate has expired.
    pub(super) fn has_expired(&self) -> bool {
        self.end.is_some_and(|end| end.as_secs() <= UnixTime::now().as_secs())
    }

    /// Returns the encrypted stream, and the common name in the client's verified certificate.
    pub(super) async fn accept(
        &self,
        stream: TcpStream,
    ) -> io::Result<(Box<dyn Io>, Option<String>)> {
        let stream = TlsAcceptor::from(Arc::clone(&self.config)).accept(stream).await?;
        let own = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
        let name = own.and_then(common_name);
        Ok((Box::new(stream), name))
    }
}

/// Returns when a certificate expires, counted from 1970.
fn end_of(certificate: &CertificateDer<'_>) -> Option<Duration> {
    let certificate = x509_cert::Certificate::from_der(certificate).ok()?;
    Some(certificate.tbs_certificate().validity().not_after.to_unix_duration())
}

fn common_name(certificate: &CertificateDer<'_>) -> Option<String> {
    let certificate = x509_cert::Certificate::from_der(certificate).ok()?;
    Some(certificate.tbs_certificate().subject().common_name().ok()??.value().into_owned())
}
