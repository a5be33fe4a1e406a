//! Decides which nodes must show a certificate.
//!
//! A running cluster changes to TLS one node at a time, so a member may do without a certificate
//! until it has shown one. A file in the data folder lists the members that have. The file also
//! records that this node has used TLS, so that a broken certificate does not switch it off.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use host::env::net::{NO_CERTIFICATE, PeerClaim};
use settings::{Demand, PeerCertificates};
use tls::PeerTls;

use crate::data_folder::{DataError, write_secret};

/// Has one identity key in each line, in hexadecimal, oldest first.
const FILE: &str = "certified-members";
/// Maximum number of keys in the file. It is far above the members that a cluster ever has.
const KEYS_MAX: usize = 4_096;

/// Accepts or refuses other nodes by their certificates.
#[derive(Debug)]
pub struct CertificatePolicy {
    tls: PeerTls,
    demand: Demand,
    file: Option<PathBuf>,
    /// The lines of the file; `None` until this node has had a usable certificate.
    certified: Mutex<Option<Vec<String>>>,
}

impl CertificatePolicy {
    /// Returns a policy that demands no certificate and stores nothing.
    pub fn optional(settings: &PeerCertificates) -> Self {
        let tls = settings.tls.clone();
        Self { tls, demand: Demand::Optional, file: None, certified: Mutex::default() }
    }

    /// Returns the policy of the node in `folder`. A node that demands no certificates forgets
    /// who has shown one, so that its cluster can change to TLS again.
    pub(crate) fn open(
        settings: Option<&PeerCertificates>,
        folder: &Path,
    ) -> Result<Option<Self>, DataError> {
        let path = folder.join(FILE);
        let error = |source| DataError::File { path: path.clone(), source };
        let Some(settings) = settings.filter(|it| it.demand != Demand::Optional) else {
            if path.exists() {
                std::fs::remove_file(&path).map_err(error)?;
            }
            return Ok(settings.map(Self::optional));
        };
        let certified = Mutex::new(match std::fs::read_to_string(&path) {
            Ok(text) => Some(text.lines().map(str::to_owned).collect::<Vec<_>>()),
            Err(missing) if missing.kind() == ErrorKind::NotFound => None,
            Err(source) => return Err(error(source)),
        });
        let (tls, demand) = (settings.tls.clone(), settings.demand);
        let policy = Self { tls, demand, file: Some(path), certified };
        if policy.tls.flaw().is_none() {
            policy.remember(None);
        }
        Ok(Some(policy))
    }

    pub(crate) fn tls(&self) -> &PeerTls {
        &self.tls
    }

    /// Errors: why the node is refused. Both sides show the text, so it names both.
    pub(crate) fn check(&self, peer: &PeerClaim<'_>) -> Result<(), String> {
        let (own, key) = (self.tls.name(), hex::encode(peer.key.0));
        if let Some(certificate) = peer.certificate {
            let Some(name) = peer.name else { return Ok(()) };
            tls::check_node_name(certificate, name)
                .map_err(|flaw| format!("{own} refuses the certificate of {name}, which {flaw}"))?;
            self.remember(peer.is_member.then_some(key));
            return Ok(());
        }
        let (flaw, name) = (self.tls.flaw(), peer.name.unwrap_or("the other node"));
        let certified = self.certified.lock().unwrap_or_else(PoisonError::into_inner);
        let is_excused = match (self.demand, certified.as_ref()) {
            (Demand::Optional, _) => true,
            (Demand::Auto, None) => peer.is_member || flaw.is_some(),
            (Demand::Auto, Some(keys)) => peer.is_member && !keys.contains(&key),
            (Demand::Required, _) => false,
        };
        match flaw {
            _ if is_excused => Ok(()),
            Some(flaw) => Err(format!("{own} {NO_CERTIFICATE}, and cannot use its own: {flaw}")),
            None => Err(format!(
                "{own} {NO_CERTIFICATE}, and {name} shows none: it lacks node.proto_dist = \
                 inet_tls, or its certificate has expired, names another node or is unusable, as \
                 `tern doctor` there shows. To accept it, set node.certificates = optional on {own}"
            )),
        }
    }

    /// Records that this node uses TLS, and that the member with `key` does.
    fn remember(&self, key: Option<String>) {
        let Some(file) = &self.file else { return };
        let mut certified = self.certified.lock().unwrap_or_else(PoisonError::into_inner);
        let is_first = certified.is_none();
        let keys = certified.get_or_insert_default();
        let key = key.filter(|key| !keys.contains(key));
        if key.is_none() && !is_first {
            return;
        }
        keys.extend(key);
        if keys.len() > KEYS_MAX {
            keys.remove(0);
        }
        if let Err(error) = write_secret(file, keys.join("\n").as_bytes()) {
            tracing::warn!(%error, "a restart will forget which members have shown a certificate");
        }
    }
}
