//! The keys that stand for the cluster's cookie in the handshake between nodes.

/// The key that represents the cookie in the handshake: Argon2id of the cookie's text.
#[derive(Clone, PartialEq, Eq, zeroize::ZeroizeOnDrop)]
pub struct CookieKey([u8; 32]);

impl CookieKey {
    /// Wraps a key that was already derived from a cookie.
    pub const fn new(bytes: [u8; 32]) -> Self {
        Self(bytes)
    }

    /// Returns the secret bytes of the key, which only ciphers are allowed to use.
    pub(crate) const fn expose(&self) -> &[u8; 32] {
        &self.0
    }
}

impl core::fmt::Debug for CookieKey {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str("CookieKey(..)")
    }
}

/// The keys of the cookies that a node has at one moment.
#[derive(Clone, Debug)]
pub struct CookieKeys {
    /// The key with which the node calls other nodes.
    pub current: CookieKey,
    /// A second key that the node accepts during a rotation of the cookie.
    pub other: Option<CookieKey>,
}
