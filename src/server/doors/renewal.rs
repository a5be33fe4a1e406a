//! Watches the PEM files of the listeners, and takes new ones without a restart.
//!
//! The watcher compares what the files contain. It uses neither their times nor inotify, because
//! certbot and Kubernetes replace symbolic links, and leave the old files as they are.

use std::time::Duration;

use sha2::{Digest as _, Sha256};

use super::expiry::Expiry;
use super::pem::pem_text;
use super::tls::{BadFile, Tls, TlsFiles};

/// Time between two looks at the files.
const LOOK_EVERY: Duration = Duration::from_millis(500);

/// A hash of each file; `None` for a file that cannot be read.
type Contents = [Option<[u8; 32]>; 3];

fn contents(files: &TlsFiles) -> Contents {
    let hash = |path: &String| pem_text(path).ok().map(|text| Sha256::digest(text).into());
    [&files.certificate, &files.key, &files.client_ca].map(hash)
}

struct Watcher {
    tls: Tls,
    /// What the files contained at the last look.
    seen: Contents,
    /// What the files contained at the last attempt to use them.
    tried: Contents,
    /// The state of the certificate at the last look.
    expiry: Option<Expiry>,
}

impl Tls {
    /// Starts a thread that takes renewed files until the process ends. Files on a network disk can
    /// block a read for a long time, so no task of the node reads them.
    ///
    /// * Errors: the thread cannot be started.
    pub(crate) fn watch(&self) -> std::io::Result<()> {
        let seen = contents(self.files());
        // The files may have changed since the settings were read.
        let is_current = self.reload().is_ok();
        let tried = if is_current { seen } else { Contents::default() };
        let mut watcher = Watcher { tls: self.clone(), seen, tried, expiry: None };
        let watch = move || {
            loop {
                watcher.look();
                std::thread::sleep(LOOK_EVERY);
            }
        };
        std::thread::Builder::new().name("certificates".into()).spawn(watch).map(drop)
    }
}

impl Watcher {
    fn look(&mut self) {
        let now = contents(self.tls.files());
        // A renewal writes several files, so wait until two looks in a row agree.
        let is_settled = std::mem::replace(&mut self.seen, now) == now;
        if is_settled && std::mem::replace(&mut self.tried, now) != now {
            match self.tls.reload() {
                Ok(()) => {
                    let certificate = self.tls.expiry().map(tracing::field::display);
                    tracing::info!(certificate, "new connections use the changed TLS files");
                }
                Err(BadFile { setting, why }) => tracing::warn!(
                    setting,
                    reason = why,
                    "the changed TLS files cannot be used, so the former ones stay in use"
                ),
            }
        }
        let expiry = self.tls.expiry();
        if std::mem::replace(&mut self.expiry, expiry) == expiry {
            return;
        }
        match expiry {
            Some(state @ Expiry::Near(_)) => tracing::warn!("tls.certificate {state}: renew it"),
            Some(state @ Expiry::Expired(_)) => {
                tracing::warn!("tls.certificate {state}, so clients will refuse it: renew it");
            }
            Some(state @ Expiry::Early(_)) => {
                tracing::warn!("tls.certificate {state}: check this machine's clock");
            }
            Some(Expiry::Valid(_)) | None => {}
        }
    }
}
