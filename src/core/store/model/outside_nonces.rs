//! The latest join-requests that a join server has accepted for a device.
//!
//! The join server owns the nonces. This list only keeps a late copy of a request from causing a
//! second call, or a second session at a join server that does not refuse replays.

use lorawan::{DevNonce, JoinEui};
use minicbor::{Decode, Encode};

use super::Device;

/// So many requests are remembered. A device sends at most one in six seconds.
const NONCES_MAX: usize = 16;

/// See the module. The oldest comes first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[cbor(transparent)]
pub struct OutsideNonces(#[n(0)] Vec<(JoinEui, DevNonce)>);

impl Device {
    pub(crate) fn has_outside_nonce(&self, join_eui: JoinEui, nonce: DevNonce) -> bool {
        self.outside_nonces.as_ref().is_some_and(|used| used.0.contains(&(join_eui, nonce)))
    }

    pub(crate) fn use_outside_nonce(&mut self, join_eui: JoinEui, nonce: DevNonce) {
        let used = &mut self.outside_nonces.get_or_insert_default().0;
        used.push((join_eui, nonce));
        used.drain(..used.len().saturating_sub(NONCES_MAX));
    }

    /// Returns whether the newest session hides its payloads from this server.
    pub fn is_end_to_end_encrypted(&self) -> bool {
        let newest = self.sessions.pending().or(self.sessions.current());
        newest.is_some_and(|session| session.join_server.is_some())
    }
}
