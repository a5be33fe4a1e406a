//! Whose history a row is.

use eventual_store::{Subject, TableId};
use lorawan::{DevEui, GatewayEui};

use crate::tables::{self, Family};

/// What a history is about.
///
/// Devices and gateways carry the serial number of their registration. Whoever registers the same
/// EUI again gets another number, and thus nothing of the earlier history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Owner {
    /// A device.
    Device(DevEui, u32),
    /// A gateway. It also owns the frames that it has heard best, if they are of no known device.
    Gateway(GatewayEui, u32),
    /// A gateway that is not registered.
    UnknownGateway(GatewayEui),
    /// A node. Its sums go by [`Self::node`], and acknowledgements of its alerts by its raft id.
    Node(u64),
    /// The traffic of a tenant.
    Tenant([u8; 16]),
    /// The traffic of the whole cluster.
    Network,
}

impl Owner {
    /// Returns the owner of a node's sums. The name outlasts the raft id, which a node without a
    /// disk changes at each start. The hash is FNV-1a, and part of the format.
    pub fn node(name: &str) -> Self {
        let step = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3);
        Self::Node(name.bytes().fold(0xcbf2_9ce4_8422_2325, step))
    }

    /// Returns the subject of its rows.
    pub fn subject(self) -> Subject {
        let of = |eui, serial: u32, kind| {
            Subject(u64::from_be_bytes(eui), u64::from(serial) << 2 | kind)
        };
        match self {
            Self::Device(eui, serial) => of(eui.to_be_bytes(), serial, 0),
            Self::Gateway(eui, serial) => of(eui.to_be_bytes(), serial, 1),
            Self::UnknownGateway(eui) => of(eui.to_be_bytes(), 0, 2),
            Self::Node(id) => Subject(id, 3),
            Self::Tenant(id) => {
                let half =
                    |bytes: &[u8]| bytes.iter().fold(0, |sum, one| sum << 8 | u64::from(*one));
                Subject(half(&id[..8]), half(&id[8..]))
            }
            // The "max UUID" of RFC 9562, which no tenant has.
            Self::Network => Subject(u64::MAX, u64::MAX),
        }
    }

    /// Returns the owner of a subject in a table.
    pub fn of(table: TableId, subject: Subject) -> Option<Self> {
        let Subject(high, low) = subject;
        // The audit log outlives what it is about.
        if tables::AUDITS.contains(&table) {
            return None;
        }
        if tables::TRAFFIC.tables().contains(&table) {
            let tenant = Self::Tenant((u128::from(high) << 64 | u128::from(low)).to_be_bytes());
            return Some(if subject == Self::Network.subject() { Self::Network } else { tenant });
        }
        let (eui, serial) = (high.to_be_bytes(), u32::try_from(low >> 2).ok()?);
        Some(match low & 3 {
            0 => Self::Device(DevEui::from_be_bytes(eui), serial),
            1 => Self::Gateway(GatewayEui::from_be_bytes(eui), serial),
            2 => Self::UnknownGateway(GatewayEui::from_be_bytes(eui)),
            _ => Self::Node(high),
        })
    }

    /// Returns the tables of its sums.
    pub const fn family(self) -> Family {
        match self {
            Self::Device(..) => tables::DEVICES,
            Self::Gateway(..) | Self::UnknownGateway(_) => tables::GATEWAYS,
            Self::Node(_) => tables::NODES,
            Self::Tenant(_) | Self::Network => tables::TRAFFIC,
        }
    }
}
