//! Watches the listeners' PEM files, and reloads changed files without a restart.
//!
//! The watcher detects a change by comparing file contents. When Certbot or Kubernetes renews a
//! certificate, it replaces symbolic links and does not modify the old files. A watcher based on
//! modification times or inotify could miss the replacement of a symbolic link.

use std::time::Duration;

use sha2::{Digest as _, Sha256};

use super::expiry::Expiry;
use super::pem::pem_text;
use super::server::{BadFile, Tls, TlsFiles};

/// Interval at which the PEM files are polled for changes.
pub(crate) const CHECK_EVERY: Duration = Duration::from_millis(500);

/// A hash of each PEM file, or `None` for a file that cannot be read.
type Contents = [Option<[u8; 32]>; 3];

fn contents(files: &TlsFiles) -> Contents {
    [digest(&files.certificate), digest(&files.key), digest(&files.client_ca)]
}

pub(crate) fn digest(path: &str) -> Option<[u8; 32]> {
    pem_text(path).ok().map(|text| Sha256::digest(text).into())
}

struct Watcher {
    tls: Tls,
    /// Hashes of the PEM files from the most recent poll.
    seen: Contents,
    /// Hashes of the PEM files from the most recent attempt to load them.
    tried: Contents,
    /// Expiry status of the server's certificate at the most recent poll.
    expiry: Option<Expiry>,
}

impl Tls {
    /// Starts a thread that reloads the PEM files whenever they change. The thread runs until the
    /// process exits. The files are read in a dedicated thread rather than an async task, because a
    /// read from a network file system can block for a long time.
    ///
    /// * Errors: the thread cannot be started.
    pub fn watch(&self) -> std::io::Result<()> {
        let seen = contents(self.files());
        // The PEM files might have changed after the settings were read.
        let is_current = self.reload().is_ok();
        let tried = if is_current { seen } else { Contents::default() };
        let mut watcher = Watcher { tls: self.clone(), seen, tried, expiry: None };
        let watch = move || {
            loop {
                watcher.check();
                std::thread::sleep(CHECK_EVERY);
            }
        };
        std::thread::Builder::new().name("certificates".into()).spawn(watch).map(drop)
    }
}

impl Watcher {
    fn check(&mut self) {
        let now = contents(self.tls.files());
        // A certificate renewal writes several files, so reload only after two consecutive polls
        // have found the same contents.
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
