//! Observations of local joins, of relays, and of devices with LoRaWAN 1.1 or class B.

use lorawan::{DevAddr, GatewayEui, JoinReqType};
use scenario::Capabilities;

use super::UplinkId;

/// Says in which series of RJcounts a rejoin-request stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Rejoin {
    /// The type of the request.
    pub kind: JoinReqType,
    /// The session that has signed a request of type 0 or 2.
    pub session: Option<DevAddr>,
}

/// Something that has happened to a device.
#[derive(Clone, Debug)]
pub enum DeviceFact {
    /// The operator has registered it.
    Registered(Capabilities),
    /// A node has applied its deletion.
    Deleted,
    /// The event log says that the command with this id is not queued.
    CommandRefused(String),
    /// The event log has a session with this address that no join-request has begun.
    Rejoined(DevAddr),
    /// This node writes a join to its disk, which it or another node answers without a quorum.
    JoinBuffered(String, Box<mac::AcceptJoin>),
    /// This node writes its local queue to its disk.
    QueueBuffered(String, Box<mac::LocalQueue>),
    /// The event log has the `join` event of such a join at this index.
    JoinedLocally(u64, DevAddr),
    /// It has sent an uplink with the ClassB bit.
    ClassBUplink(UplinkId),
    /// A gateway with true GPS time has received its uplink.
    HeardWithGps(UplinkId, GatewayEui),
    /// From this uplink on, it opens RX1 after so long.
    Rx1Delay(std::time::Duration),
    /// Its relay has heard a data frame of this session, and trusts it or reports it.
    WakesRelay {
        /// The session.
        dev_addr: DevAddr,
        /// Whether the trusted list has it.
        is_trusted: bool,
    },
    /// It is a relay, and has received a downlink that is for itself.
    RelayAddressed,
    /// It is a relay, and has got a new session.
    RelayJoins,
}
