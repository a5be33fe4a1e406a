//! Reads certificates and keys from PEM files (RFC 7468), tolerating the formatting that editors
//! and other systems introduce.

use std::io::{ErrorKind, Read as _};

use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};

/// Size limit for a PEM file, in bytes.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// Reads a PEM file as text, and trims leading and trailing whitespace from each line.
pub(super) fn pem_text(path: &str) -> Result<String, String> {
    if path.is_empty() {
        return Err("a listener with TLS needs this PEM file".to_owned());
    }
    let mut bytes = Vec::new();
    let read = std::fs::File::open(path)
        .and_then(|file| file.take(FILE_BYTES_MAX).read_to_end(&mut bytes));
    if read.map_err(|error| format!("{path}: {}", unreadable(&error)))? as u64 == FILE_BYTES_MAX {
        return Err(format!("{path} is too long for a PEM file"));
    }
    let text = user_text::text(&bytes).map_err(|_| {
        format!("{path} is not PEM: `openssl x509 -inform der` converts a binary certificate")
    })?;
    Ok(text.lines().flat_map(|line| [line.trim(), "\n"]).collect())
}

/// Reads all certificates from a PEM file, and fails if the file contains none.
pub fn certificates(path: &str) -> Result<Vec<CertificateDer<'static>>, String> {
    certificates_in(&pem_text(path)?, path)
}

pub(crate) fn certificates_in(
    pem: &str,
    path: &str,
) -> Result<Vec<CertificateDer<'static>>, String> {
    let all: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pem.as_bytes()).collect();
    let all = all.ok().filter(|all| !all.is_empty());
    all.ok_or_else(|| {
        format!("{path} has no whole block that begins with -----BEGIN CERTIFICATE-----")
    })
}

/// Reads the first private key of a PEM file.
pub(crate) fn private_key(path: &str) -> Result<PrivateKeyDer<'static>, String> {
    private_key_in(&pem_text(path)?, path)
}

/// Reads the first private key of a PEM text that comes from `path`.
pub(crate) fn private_key_in(pem: &str, path: &str) -> Result<PrivateKeyDer<'static>, String> {
    PrivateKeyDer::from_pem_slice(pem.as_bytes()).map_err(|_| {
        format!("{path} has no private key in PEM form without a passphrase: see `openssl pkey`")
    })
}

/// Says why a file that the settings name cannot be read, and what to do.
pub fn unreadable(error: &std::io::Error) -> String {
    let advice = if error.kind() == ErrorKind::PermissionDenied {
        let me = rustix::process::geteuid().as_raw();
        format!("let uid {me} read this file and enter its folders, or run as a user who may")
    } else {
        let here = std::env::current_dir().unwrap_or_default();
        format!("correct the path to that of a file; a relative one begins at {}", here.display())
    };
    format!("{error}: {advice}")
}
