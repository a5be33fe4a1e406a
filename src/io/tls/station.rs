//! TLS for Basics Stations, which run old versions of mbedTLS on small processors.
//!
//! Any client certificate passes the handshake, if the station proves that it has the key. Whose
//! it is, the node decides by its digest.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use gateway::certificate_authority::Authority;
use sha2::{Digest as _, Sha256};
use tokio::net::TcpStream;
use tokio_rustls::LazyConfigAcceptor;
use tokio_rustls::rustls::client::danger::HandshakeSignatureValid;
use tokio_rustls::rustls::crypto::{CryptoProvider, WebPkiSupportedAlgorithms};
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use tokio_rustls::rustls::server::Acceptor;
use tokio_rustls::rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use tokio_rustls::rustls::{
    AlertDescription, DigitallySignedStruct, DistinguishedName, Error, NamedGroup, ServerConfig,
    SignatureScheme, crypto,
};
use tokio_rustls::server::TlsStream;

use crate::server::{NOT_TLS, Tls, begins_with_tls, ciphers};

/// Number of certificates for the names that stations ask for. Beyond it, a name gets none.
const NAMES_MAX: usize = 64;

#[derive(Debug)]
struct AnyCertificate(WebPkiSupportedAlgorithms);

impl ClientCertVerifier for AnyCertificate {
    fn client_auth_mandatory(&self) -> bool {
        false
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        crypto::verify_tls12_signature(message, certificate, signed, &self.0)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        crypto::verify_tls13_signature(message, certificate, signed, &self.0)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_schemes()
    }
}

pub(crate) fn config(
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
) -> Result<Arc<ServerConfig>, Error> {
    let mut provider = CryptoProvider::clone(&ciphers());
    // mbedTLS would choose P-384, which takes a small gateway many seconds.
    provider.kx_groups.retain(|group| group.name() != NamedGroup::secp384r1);
    let clients = Arc::new(AnyCertificate(provider.signature_verification_algorithms));
    let builder = ServerConfig::builder_with_provider(provider.into())
        .with_safe_default_protocol_versions()?;
    let mut config = builder.with_client_cert_verifier(clients).with_single_cert(chain, key)?;
    config.send_tls13_tickets = 0;
    Ok(config.into())
}

/// Why a station has ended its handshake.
#[derive(Debug)]
pub enum StationTlsError {
    /// It does not trust the certificate.
    Trust,
    /// The certificate lacks the name that it has asked for.
    Name,
    /// Anything else.
    Other(io::Error),
}

impl From<io::Error> for StationTlsError {
    fn from(error: io::Error) -> Self {
        match error.get_ref().and_then(|inner| inner.downcast_ref()) {
            Some(Error::AlertReceived(
                AlertDescription::UnknownCA | AlertDescription::CertificateExpired,
            )) => Self::Trust,
            Some(Error::AlertReceived(AlertDescription::BadCertificate)) => Self::Name,
            Some(_) | None => Self::Other(error),
        }
    }
}

/// The name that a station has asked for, and the local address that it has reached.
type Names = (Option<String>, String);

/// The certificates of the listener for stations.
#[derive(Debug)]
pub struct StationTls {
    /// The operator's own certificate, instead of those of the cluster's authority.
    own: Option<Tls>,
    /// The hosts of the public addresses.
    hosts: Vec<String>,
    authority: OnceLock<Authority>,
    seed: [u8; 32],
    issued: Mutex<BTreeMap<Names, Arc<ServerConfig>>>,
}

impl StationTls {
    /// * `seed`: random bytes, for the key of the certificates that the authority issues.
    pub fn new(own: Option<Tls>, hosts: Vec<String>, seed: [u8; 32]) -> Self {
        Self { own, hosts, authority: OnceLock::new(), seed, issued: Mutex::default() }
    }

    /// Call this when the node knows its cluster.
    pub fn set_authority(&self, secret: &[u8; 32]) {
        self.authority.get_or_init(|| Authority::new(secret));
    }

    fn issue(&self, asked: Option<&str>, local: String) -> io::Result<Arc<ServerConfig>> {
        let mut issued = self.issued.lock().unwrap_or_else(PoisonError::into_inner);
        let mut names = (asked.map(str::to_owned), local);
        if issued.len() >= NAMES_MAX && !issued.contains_key(&names) {
            names.0 = None;
        }
        if let Some(config) = issued.get(&names) {
            return Ok(Arc::clone(config));
        }
        let authority = self.authority.get().ok_or_else(|| io::Error::other("the node starts"))?;
        let all: Vec<_> = self.hosts.iter().chain(&names.0).chain([&names.1]).cloned().collect();
        let new = authority.issue_server(&all, &self.seed);
        let key = PrivateKeyDer::Pkcs8(new.key.to_vec().into());
        let config = config(vec![new.certificate.into()], key).map_err(io::Error::other)?;
        issued.insert(names, Arc::clone(&config));
        Ok(config)
    }

    /// Performs the handshake. Returns the stream, and the SHA-256 of the station's certificate.
    pub async fn accept(
        &self,
        stream: TcpStream,
    ) -> Result<(TlsStream<TcpStream>, Option<[u8; 32]>), StationTlsError> {
        if !begins_with_tls(&stream).await? {
            return Err(io::Error::other(NOT_TLS).into());
        }
        let local = stream.local_addr()?.ip().to_canonical().to_string();
        let begun = LazyConfigAcceptor::new(Acceptor::default(), stream).await?;
        let config = match &self.own {
            Some(own) => own.station_config(),
            None => self.issue(begun.client_hello().server_name(), local)?,
        };
        let stream = begun.into_stream(config).await?;
        let shown = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
        let digest = shown.map(|certificate| Sha256::digest(certificate).into());
        Ok((stream, digest))
    }
}
