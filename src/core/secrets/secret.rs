//! Passwords, tokens and passphrases in memory.

/// A secret string that is never printed, and is wiped from memory when dropped.
#[derive(Clone, PartialEq, Eq, zeroize::Zeroize, zeroize::ZeroizeOnDrop)]
pub struct Secret(String);

impl Secret {
    /// Wraps a string that must stay secret.
    pub const fn new(text: String) -> Self {
        Self(text)
    }

    /// Returns the secret string. Pass the secret only to ciphers and hash functions, and never log
    /// it.
    pub fn expose(&self) -> &str {
        &self.0
    }
}

impl core::fmt::Debug for Secret {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str("Secret(..)")
    }
}
