//! Keys derived from the cluster cookie (the shared secret), for use in the handshake between
//! nodes.

/// A pre-shared key for the handshake between nodes. Argon2id derives the key from the text of the
/// cluster cookie.
#[derive(Clone, PartialEq, Eq, zeroize::ZeroizeOnDrop)]
pub struct CookieKey([u8; 32]);

impl CookieKey {
    /// Wraps a key that has already been derived from a cluster cookie.
    pub const fn new(bytes: [u8; 32]) -> Self {
        Self(bytes)
    }

    /// Returns the secret bytes of the key. Only cryptographic code is allowed to use these bytes.
    pub(crate) const fn expose(&self) -> &[u8; 32] {
        &self.0
    }
}

impl core::fmt::Debug for CookieKey {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str("CookieKey(..)")
    }
}

/// The pre-shared keys that a node currently accepts in handshakes with other nodes. Each key is
/// derived from a cluster cookie.
#[derive(Clone, Debug)]
pub struct CookieKeys {
    /// The pre-shared key that this node uses when it connects to another node.
    pub current: CookieKey,
    /// A second pre-shared key that the node accepts while the cluster cookie is being rotated.
    pub other: Option<CookieKey>,
}
