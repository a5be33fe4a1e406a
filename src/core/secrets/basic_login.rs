//! Reads the name and the password in an HTTP header `Authorization: Basic`.
//!
//! Source: RFC 7617 §2.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use zeroize::Zeroizing;

use crate::Secret;

/// Leaves room for a name and a password of 1,024 bytes each.
const ENCODED_BYTES_MAX: usize = 4_096;

/// Returns the name and the password; `None` unless `encoded` is `NAME:PASSWORD` in base64.
pub fn basic_login(encoded: &str) -> Option<(String, Secret)> {
    if encoded.len() > ENCODED_BYTES_MAX {
        return None;
    }
    let bytes = Zeroizing::new(STANDARD.decode(encoded).ok()?);
    let (name, password) = core::str::from_utf8(&bytes).ok()?.split_once(':')?;
    Some((name.to_owned(), Secret::new(password.to_owned())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_colon_ends_the_name() {
        let (name, password) = basic_login(&STANDARD.encode("admin:a:ä")).unwrap();
        assert_eq!((name.as_str(), password.expose()), ("admin", "a:ä"));
        for wrong in [&b"admin"[..], &b"admin:\xff"[..], &[b':'; ENCODED_BYTES_MAX][..]] {
            assert!(basic_login(&STANDARD.encode(wrong)).is_none());
        }
    }
}
