//! The discovery beacon, a datagram that a node multicasts to announce its address.
//!
//! A discovery beacon consists of the bytes `TERN`, the version (1), the address as text, and an
//! HMAC-SHA-256 (RFC 2104) over those three fields. The HMAC key is derived from the cluster cookie
//! and the cluster name, so nodes of other clusters ignore the beacon. The datagram carries no
//! timestamp, because nodes must be able to discover each other even when their clocks are wrong.
//! Replaying a discovery beacon is harmless: the receivers merely try to connect to an address that
//! a genuine node announced earlier.

use hmac::{Hmac, KeyInit as _, Mac as _};
use sha2::{Digest as _, Sha256};

use crate::identity::PeerAddress;

/// Maximum length of a discovery beacon, in bytes. The longest address has 259 bytes.
pub const BEACON_BYTES_MAX: usize = 300;
const HEAD: &[u8] = b"TERN\x01";
const TAG_BYTES: usize = 32;

/// The HMAC key for authenticating multicast discovery datagrams.
#[derive(Clone, PartialEq, Eq)]
pub struct BeaconKey([u8; 32]);

impl core::fmt::Debug for BeaconKey {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        f.write_str("BeaconKey(..)")
    }
}

impl BeaconKey {
    /// Derives the HMAC key for discovery beacons from `cookie_key`, the pre-shared key used in
    /// handshakes between nodes.
    pub fn new(cookie_key: &[u8; 32]) -> Self {
        Self(Sha256::new_with_prefix(b"tern beacon").chain_update(cookie_key).finalize().into())
    }

    fn mac(&self, bytes: &[u8]) -> Hmac<Sha256> {
        Hmac::new_from_slice(&self.0).expect("HMAC takes keys of any length").chain_update(bytes)
    }

    /// Builds an authenticated discovery beacon that announces `address`.
    pub fn seal(&self, address: &str) -> Vec<u8> {
        let mut beacon = [HEAD, address.as_bytes()].concat();
        let tag = self.mac(&beacon).finalize().into_bytes();
        beacon.extend_from_slice(&tag);
        beacon
    }

    /// Returns the address announced in a datagram, or `None` if the datagram is not a valid
    /// discovery beacon for this cluster.
    pub fn open(&self, datagram: &[u8]) -> Option<PeerAddress> {
        if datagram.len() > BEACON_BYTES_MAX {
            return None;
        }
        let (signed, tag) = datagram.split_at(datagram.len().checked_sub(TAG_BYTES)?);
        let address = signed.strip_prefix(HEAD)?;
        self.mac(signed).verify_slice(tag).ok()?;
        core::str::from_utf8(address).ok()?.parse().ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_unchanged_beacon_of_the_same_cluster_names_an_address() {
        let key = BeaconKey::new(&[1; 32]);
        let beacon = key.seal("10.0.0.1:6369");
        assert_eq!(key.open(&beacon), "10.0.0.1".parse().ok());
        assert_eq!(BeaconKey::new(&[2; 32]).open(&beacon), None);
        for at in 0..beacon.len() {
            let mut bent = beacon.clone();
            bent[at] ^= 1;
            assert_eq!((key.open(&bent), key.open(&beacon[..at])), (None, None), "byte {at}");
        }
        for address in ["", "a b", "h:0", &"h".repeat(400)] {
            assert_eq!(key.open(&key.seal(address)), None, "{address}");
        }
        let longest = format!("{0}.{0}.{0}.{1}:65535", "h".repeat(63), "h".repeat(61));
        assert!(key.open(&key.seal(&longest)).is_some());
    }
}
