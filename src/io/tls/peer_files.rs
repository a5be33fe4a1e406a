//! Loads a node's certificates for other nodes, and checks them as those nodes will.

use std::sync::Arc;

use tokio_rustls::rustls::client::Resumption;
use tokio_rustls::rustls::pki_types::{CertificateDer, UnixTime};
use tokio_rustls::rustls::server::WebPkiClientVerifier;
use tokio_rustls::rustls::version::TLS13;
use tokio_rustls::rustls::{ClientConfig, Error, RootCertStore, ServerConfig};

use crate::peer_verify::{ChainVerifier, check_node_name, flaw_of};
use crate::pem::{certificates, private_key};
use crate::renewal::digest;
use crate::server::ciphers;

/// Paths of the PEM files for links between nodes.
#[derive(Clone, Debug)]
pub struct PeerFiles {
    /// For the connections that the node accepts.
    pub server: RoleFiles,
    /// For the connections that the node opens.
    pub client: RoleFiles,
}

/// Paths of the PEM files for one end of a connection.
#[derive(Clone, Debug)]
pub struct RoleFiles {
    /// The node's certificate, followed by its chain.
    pub certificate: String,
    /// The private key of that certificate.
    pub key: String,
    /// The CAs that the certificate of the other end may come from.
    pub ca: String,
}

#[derive(Clone, Debug)]
pub(crate) struct Configs {
    pub(crate) server: Arc<ServerConfig>,
    pub(crate) client: Arc<ClientConfig>,
}

impl RoleFiles {
    fn roots(&self) -> Result<RootCertStore, String> {
        let mut roots = RootCertStore::empty();
        for certificate in certificates(&self.ca)? {
            roots.add(certificate).map_err(|error| format!("{}: {error}", self.ca))?;
        }
        Ok(roots)
    }

    /// Reads the chain, which must pass `verify` and name the node `name`.
    fn chain(
        &self,
        name: &str,
        verify: impl FnOnce(&CertificateDer<'_>, &[CertificateDer<'_>]) -> Result<(), Error>,
    ) -> Result<Vec<CertificateDer<'static>>, String> {
        let chain = certificates(&self.certificate)?;
        verify(&chain[0], &chain[1..])
            .map_err(|error| flaw_of(&error))
            .and_then(|()| check_node_name(&chain[0], name))
            .map_err(|flaw| format!("the certificate in {} {flaw}", self.certificate))?;
        Ok(chain)
    }

    fn misfit(&self, error: &Error) -> String {
        format!("{} is no usable key for {} ({error})", self.key, self.certificate)
    }
}

impl PeerFiles {
    /// Errors: a message that names the file which the node `name` cannot use.
    pub(crate) fn load(&self, name: &str) -> Result<Configs, String> {
        let servers = ChainVerifier::new(self.client.roots()?);
        let clients =
            WebPkiClientVerifier::builder_with_provider(self.server.roots()?.into(), ciphers());
        let clients = clients.build().map_err(|error| format!("{}: {error}", self.server.ca))?;
        let now = UnixTime::now();
        let as_server = self.server.chain(name, |own, rest| servers.verify(own, rest, now))?;
        let as_client = self
            .client
            .chain(name, |own, rest| clients.verify_client_cert(own, rest, now).map(drop))?;
        let mut server = ServerConfig::builder_with_provider(ciphers())
            .with_protocol_versions(&[&TLS13])
            .map_err(|error| error.to_string())?
            .with_client_cert_verifier(clients)
            .with_single_cert(as_server, private_key(&self.server.key)?)
            .map_err(|error| self.server.misfit(&error))?;
        let mut client = ClientConfig::builder_with_provider(ciphers())
            .with_protocol_versions(&[&TLS13])
            .map_err(|error| error.to_string())?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(servers))
            .with_client_auth_cert(as_client, private_key(&self.client.key)?)
            .map_err(|error| self.client.misfit(&error))?;
        // A resumed session would skip the check of a certificate that has expired since.
        server.send_tls13_tickets = 0;
        client.resumption = Resumption::disabled();
        Ok(Configs { server: server.into(), client: client.into() })
    }

    /// Returns the certificates that the node would show, as far as they can be read.
    pub(crate) fn chains(&self) -> Vec<CertificateDer<'static>> {
        let read = |role: &RoleFiles| certificates(&role.certificate).unwrap_or_default();
        [read(&self.server), read(&self.client)].concat()
    }

    /// Returns a hash of each file.
    pub(crate) fn contents(&self) -> [[Option<[u8; 32]>; 3]; 2] {
        [&self.server, &self.client]
            .map(|role| [digest(&role.certificate), digest(&role.key), digest(&role.ca)])
    }
}
