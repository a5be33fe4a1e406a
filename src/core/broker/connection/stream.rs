//! The connections that the I/O layer has accepted for the broker.

use std::net::SocketAddr;

/// Identifies an accepted MQTT connection. The I/O layer assigns these IDs, which are unique until
/// the node restarts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StreamId(pub u64);

impl StreamId {
    /// The connections of Basics Stations, which the broker never sees, are numbered from here.
    pub const FIRST_OF_STATIONS: Self = Self(1 << 62);

    /// Returns whether it is the connection of a Basics Station.
    pub const fn is_of_station(self) -> bool {
        self.0 >= Self::FIRST_OF_STATIONS.0
    }
}

/// Describes the source of an incoming connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Origin {
    /// Index of the listener that accepted the connection.
    pub listener: u8,
    /// Network address of the client.
    pub peer: SocketAddr,
    /// The common name from the client's TLS certificate, if the listener verified a certificate.
    pub certified: Option<String>,
}
