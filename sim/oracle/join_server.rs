//! Observations of the outside join server.

use bytes::Bytes;
use lorawan::{DevAddr, DevNonce};

/// Something that has happened in a call about one device.
#[derive(Clone, Debug)]
pub enum JoinServerFact {
    /// A node has called about this join-request.
    Asked(Bytes),
    /// The join server has made a join-accept with this address.
    Agreed(DevNonce, DevAddr),
}
