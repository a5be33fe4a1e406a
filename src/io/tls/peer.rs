//! Mutual TLS 1.3 between nodes: the certificates in use, their renewal, and the handshakes.
//!
//! The handshake verifies the chains. A node is dialled by its address and says its name later, so
//! the caller must then use [`crate::check_node_name`].

use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use clock::WallTime;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName};
use tokio_rustls::{TlsAcceptor, TlsConnector, TlsStream};

use crate::expiry::Expiry;
use crate::peer_files::{Configs, PeerFiles};
use crate::peer_verify::explained;
use crate::renewal::CHECK_EVERY;

/// The server's first byte. A client of TLS 1.3 learns only by reading whether it was accepted.
const ACCEPTED: u8 = 1;

/// A node's certificates for other nodes. All clones share them.
#[derive(Clone, Debug)]
pub struct PeerTls(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    name: String,
    files: Option<PeerFiles>,
    current: Mutex<Current>,
}

#[derive(Debug)]
struct Current {
    configs: Result<Configs, String>,
    /// Kept even if they are unusable, so that an expired one raises the alert.
    chains: Vec<CertificateDer<'static>>,
}

impl Current {
    fn read(files: &PeerFiles, name: &str) -> Self {
        Self { configs: files.load(name), chains: files.chains() }
    }
}

impl PeerTls {
    /// Loads the certificates of the node `name`. [`Self::flaw`] tells whether that has failed.
    ///
    /// * `files`: the paths, or the reason why they are not known.
    pub fn new(name: &str, files: Result<PeerFiles, String>) -> Self {
        let current = Mutex::new(match &files {
            Ok(files) => Current::read(files, name),
            Err(why) => Current { configs: Err(why.clone()), chains: Vec::new() },
        });
        Self(Arc::new(Shared { name: name.to_owned(), files: files.ok(), current }))
    }

    fn current(&self) -> MutexGuard<'_, Current> {
        self.0.current.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn configs(&self) -> io::Result<Configs> {
        self.current().configs.clone().map_err(io::Error::other)
    }

    /// Returns the name of this node.
    pub fn name(&self) -> &str {
        &self.0.name
    }

    /// Returns why no certificate is in use, if none is.
    pub fn flaw(&self) -> Option<String> {
        self.current().configs.as_ref().err().cloned()
    }

    /// Returns the status of the certificate that needs renewal first.
    pub fn expiry(&self) -> Option<Expiry> {
        self.current().chains.iter().filter_map(Expiry::of).min_by_key(|expiry| match *expiry {
            Expiry::Near(end) | Expiry::Expired(end) => (false, end.as_secs()),
            Expiry::Valid(time) | Expiry::Early(time) => (true, time.as_secs()),
        })
    }

    /// Returns when that certificate ends, if it is overdue for renewal.
    pub fn expires_at(&self) -> Option<WallTime> {
        self.expiry()?.overdue_end()
    }

    /// Performs the handshake with a node that has called.
    ///
    /// * Errors: `InvalidData` with the cause if either side refuses the other.
    pub async fn accept(&self, stream: TcpStream) -> io::Result<TlsStream<TcpStream>> {
        let acceptor = TlsAcceptor::from(self.configs()?.server);
        let mut stream = acceptor.accept(stream).await.map_err(explained)?;
        stream.write_u8(ACCEPTED).await?;
        stream.flush().await?;
        Ok(stream.into())
    }

    /// Performs the handshake with a node that this one has called. Returns `None` if that node
    /// hangs up, as one without TLS does.
    ///
    /// * Errors: `InvalidData` with the cause if either side refuses the other.
    pub async fn connect(&self, stream: TcpStream) -> io::Result<Option<TlsStream<TcpStream>>> {
        let connector = TlsConnector::from(self.configs()?.client);
        let address = ServerName::IpAddress(stream.peer_addr()?.ip().into());
        let hang_ups = [io::ErrorKind::UnexpectedEof, io::ErrorKind::ConnectionReset];
        let mut stream = match connector.connect(address, stream).await {
            Err(error) if hang_ups.contains(&error.kind()) => return Ok(None),
            other => other.map_err(explained)?,
        };
        stream.read_u8().await.map_err(explained)?;
        Ok(Some(stream.into()))
    }

    /// Logs the state of the certificates, and starts a thread that reloads changed files.
    ///
    /// * Errors: the thread cannot be started.
    pub fn watch(&self) -> io::Result<()> {
        if let Some(reason) = self.flaw() {
            tracing::error!(reason, "node.proto_dist asks for TLS, but no certificate is in use");
        }
        let (tls, Some(files)) = (self.clone(), self.0.files.clone()) else { return Ok(()) };
        let thread = std::thread::Builder::new().name("peer-tls".into());
        thread.spawn(move || tls.follow(&files)).map(drop)
    }

    fn follow(&self, files: &PeerFiles) {
        let (mut seen, mut loaded) = (files.contents(), None);
        let (mut logged_flaw, mut logged_expiry) = (self.flaw(), None);
        loop {
            let now = files.contents();
            // A renewal writes several files, so two polls must agree. Refused files are tried
            // again, because a certificate can become valid by the clock alone.
            if std::mem::replace(&mut seen, now) == now && loaded != Some(now) {
                let flaw = self.reload(files);
                if flaw.is_none() {
                    loaded = Some(now);
                    let expiry = self.expiry().map(|text| format!("; the certificate {text}"));
                    tracing::info!("new links between nodes use TLS{}", expiry.unwrap_or_default());
                } else if flaw != logged_flaw {
                    let reason = flaw.as_deref();
                    tracing::warn!(reason, "the changed TLS files for other nodes are not used");
                }
                logged_flaw = flaw;
            }
            let expiry = self.expiry();
            if std::mem::replace(&mut logged_expiry, expiry) != expiry
                && let Some(state @ (Expiry::Near(_) | Expiry::Expired(_))) = expiry
            {
                tracing::warn!("the certificate of node.ssl_dist_optfile {state}: renew it");
            }
            std::thread::sleep(CHECK_EVERY);
        }
    }

    /// Returns the flaw of the files. Files with a flaw never replace usable ones.
    fn reload(&self, files: &PeerFiles) -> Option<String> {
        let new = Current::read(files, self.name());
        let flaw = new.configs.as_ref().err().cloned();
        let mut current = self.current();
        if flaw.is_none() || current.configs.is_err() {
            *current = new;
        }
        flaw
    }
}
