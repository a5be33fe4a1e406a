//! Encrypted keys, as they are stored in the Raft log, the replicated state, snapshots and backups.

use minicbor::{Decode, Encode};

/// A secret that is encrypted and authenticated with XChaCha20-Poly1305. Neither this crate nor
/// `store` can decrypt the secret. Decryption requires a data key, and only the `node` crate has
/// access to the data keys.
#[derive(Clone, PartialEq, Eq, Encode, Decode)]
pub struct Sealed {
    /// Identifies the data key that encrypted the secret.
    #[n(0)]
    pub key_id: u32,
    /// The random nonce that was used to encrypt the secret. A node generates the nonce before it
    /// submits the secret to the Raft log. A nonce is never used twice with the same encryption
    /// key.
    #[n(1)]
    #[cbor(with = "minicbor::bytes")]
    pub nonce: [u8; 24],
    /// Ciphertext and authentication tag of the secret.
    #[n(2)]
    #[cbor(with = "minicbor::bytes")]
    pub bytes: Box<[u8]>,
}

impl core::fmt::Debug for Sealed {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "Sealed(key {}, {} bytes)", self.key_id, self.bytes.len())
    }
}
