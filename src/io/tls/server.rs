//! Server-side TLS 1.2 and 1.3, for HTTPS and MQTT. All listeners share one [`Tls`]. The
//! certificates can be replaced while the listeners are running.

use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, PoisonError, RwLock};

use clock::WallTime;
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::RootCertStore;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::crypto::{CryptoProvider, ring};
use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_rustls::rustls::server::WebPkiClientVerifier;
use tokio_rustls::rustls::server::danger::ClientCertVerifier;
use tokio_rustls::server::TlsStream;
use x509_cert::der::Decode as _;
use x509_cert::der::oid::db::rfc4519::COMMON_NAME;
use x509_cert::ext::pkix::name::DirectoryString;

use super::expiry::Expiry;
use super::pem::{certificates, private_key};

/// Paths of the PEM files that the TLS listeners use.
#[derive(Clone, Debug)]
pub struct TlsFiles {
    /// The server's certificate, followed by its chain.
    pub certificate: String,
    /// The private key of that certificate.
    pub key: String,
    /// The CA certificates for verifying MQTT clients. The path is empty if the server does not
    /// request client certificates.
    pub client_ca: String,
}

/// The reason why one of the [`TlsFiles`] cannot be used.
#[derive(Debug)]
pub struct BadFile {
    /// Name of the setting that contains the path.
    pub setting: &'static str,
    /// What is wrong with the file.
    pub why: String,
}

/// The server's certificate and key, and the CA certificates for verifying clients. All clones of
/// this value share the same certificates.
#[derive(Clone, Debug)]
pub struct Tls {
    files: Arc<TlsFiles>,
    current: Arc<RwLock<Loaded>>,
}

/// The TLS configuration from the last successful load of the PEM files.
#[derive(Clone, Debug)]
struct Loaded {
    mqtt: Arc<ServerConfig>,
    /// The HTTPS configuration. The HTTPS listener does not request a client certificate, because
    /// browsers would prompt the user for one.
    web: Arc<ServerConfig>,
    station: Arc<ServerConfig>,
    own: CertificateDer<'static>,
}

/// Returns the cryptographic algorithms that the `ring` crate provides. The `ring` crate offers no
/// post-quantum key exchange (docs/operate/tls.md).
#[expect(deprecated, reason = "the other provider adds a large C library to every build")]
pub(crate) fn ciphers() -> Arc<CryptoProvider> {
    ring::default_provider().into()
}

/// Builds the verifier for client certificates. The verifier also accepts clients that present no
/// certificate.
///
/// * `path`: the PEM file with the trusted CA certificates, or an empty string if the server does
///   not request client certificates.
fn verifier(path: &str) -> Result<Arc<dyn ClientCertVerifier>, String> {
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

impl TlsFiles {
    fn load(&self) -> Result<Loaded, BadFile> {
        let bad = |setting| move |why| BadFile { setting, why };
        let chain = certificates(&self.certificate).map_err(bad("tls.certificate"))?;
        let clients = verifier(&self.client_ca).map_err(bad("mqtt.client_ca"))?;
        let key = private_key(&self.key).map_err(bad("tls.key"))?;
        let config = |clients| {
            let builder = ServerConfig::builder_with_provider(ciphers());
            let builder = builder.with_safe_default_protocol_versions()?;
            builder
                .with_client_cert_verifier(clients)
                .with_single_cert(chain.clone(), key.clone_key())
        };
        let misfit = |error| {
            bad("tls.key")(format!(
                "the first certificate in tls.certificate must be X.509 version 3 and belong to \
                 this key ({error})"
            ))
        };
        let mqtt = config(clients).map_err(misfit)?;
        let mut web = config(WebPkiClientVerifier::no_client_auth()).map_err(misfit)?;
        // The first that the client offers wins: browsers keep HTTP/1.1, and gRPC gets HTTP/2.
        web.alpn_protocols = ["http/1.1", "h2", "http/1.0"].map(Vec::from).into();
        let station = super::station::config(chain.clone(), key.clone_key()).map_err(misfit)?;
        Ok(Loaded { mqtt: mqtt.into(), web: web.into(), station, own: chain[0].clone() })
    }
}

impl Tls {
    /// Errors: a file cannot be read, or the key does not belong to the first certificate.
    pub fn new(files: TlsFiles) -> Result<Self, BadFile> {
        let current = Arc::new(RwLock::new(files.load()?));
        Ok(Self { files: Arc::new(files), current })
    }

    /// Returns the paths of the PEM files.
    pub fn files(&self) -> &TlsFiles {
        &self.files
    }

    /// Reloads the PEM files for use in future handshakes. A reload also invalidates resumable TLS
    /// sessions, so every client's certificate is verified again on its next connection. After a
    /// reload, a client is rejected if its CA is no longer in the file of trusted client CAs. If
    /// the reload fails, the previous certificates stay in use.
    pub(super) fn reload(&self) -> Result<(), BadFile> {
        let loaded = self.files.load()?;
        *self.current.write().unwrap_or_else(PoisonError::into_inner) = loaded;
        Ok(())
    }

    fn current(&self) -> Loaded {
        self.current.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(crate) fn station_config(&self) -> Arc<ServerConfig> {
        self.current().station
    }

    /// Returns the expiry status of the server's certificate, or `None` if the certificate cannot
    /// be parsed.
    pub(super) fn expiry(&self) -> Option<Expiry> {
        Expiry::of(&self.current().own)
    }

    /// Returns when the served certificate ends, if it is overdue for renewal.
    pub fn expires_at(&self) -> Option<WallTime> {
        self.expiry()?.overdue_end()
    }

    /// Performs the TLS handshake with an MQTT client. Returns the encrypted stream and the common
    /// name from the client's verified certificate.
    pub async fn accept_mqtt(
        &self,
        stream: TcpStream,
    ) -> io::Result<(TlsStream<TcpStream>, Option<String>)> {
        if !begins_with_tls(&stream).await? {
            return Err(io::Error::other(NOT_TLS));
        }
        let stream = TlsAcceptor::from(self.current().mqtt).accept(stream).await?;
        let own = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
        let name = own.and_then(common_name);
        Ok((stream, name))
    }

    /// Performs the TLS handshake with an HTTPS client, and returns the encrypted stream.
    pub async fn accept_web(&self, stream: TcpStream) -> io::Result<TlsStream<TcpStream>> {
        TlsAcceptor::from(self.current().web).accept(stream).await
    }
}

/// The error message that is logged when a client connects to a TLS port but does not start a TLS
/// handshake.
pub const NOT_TLS: &str = "the client speaks without TLS to a port with TLS";

/// Waits for a client's first byte, and returns whether that byte marks a TLS handshake record (RFC
/// 8446 §5.1). This function only peeks at the TCP stream and consumes no data.
///
/// * Errors: `UnexpectedEof` if the client closed the connection without sending any data.
pub async fn begins_with_tls(stream: &TcpStream) -> io::Result<bool> {
    let mut first = [0];
    match stream.peek(&mut first).await? {
        0 => Err(io::ErrorKind::UnexpectedEof.into()),
        _ => Ok(first == [22]),
    }
}

/// Counts the failed handshakes of one listener.
#[derive(Debug, Default)]
pub struct Failures(AtomicU64);

impl Failures {
    /// Logs each of the first few failed handshakes, and logs later failures less and less often.
    pub fn note(&self, peer: SocketAddr, error: &dyn std::fmt::Display) {
        let count = self.0.fetch_add(1, Ordering::Relaxed) + 1;
        if count <= 16 || count.is_power_of_two() {
            tracing::warn!(%peer, %error, count, "a TLS or WebSocket handshake has failed");
        }
    }
}

/// Returns the most specific common name (CN) of a certificate's subject, which is the last one
/// (RFC 2818 §3.1). Active Directory puts a container first: `CN=Users/CN=pump`.
pub fn common_name(certificate: &CertificateDer<'_>) -> Option<String> {
    let certificate = x509_cert::Certificate::from_der(certificate).ok()?;
    let subject = certificate.tbs_certificate().subject();
    let last = subject.iter().filter(|attribute| attribute.oid == COMMON_NAME).last()?;
    Some(DirectoryString::try_from(&last.value).ok()?.value().into_owned())
}
