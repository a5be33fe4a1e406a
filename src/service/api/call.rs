//! The parts of a call that are not specific to one operation: credentials, and filters of feeds.

use core::net::IpAddr;

use secrets::Secret;
use store::audit::Channel;

use crate::wire::{FrameKind, FrameResult};

/// The credentials of a caller of the API.
#[derive(Clone, Debug)]
pub enum Credentials {
    /// The caller has no credentials. An anonymous caller can only log in, check the node's health
    /// and read metrics.
    Anonymous,
    /// The caller is connected through the local Unix socket. The socket has mode 0600, so only
    /// local processes that run under the server's uid can open it. The caller has the rights of a
    /// global administrator. Only the code that serves the local socket is allowed to use this
    /// variant.
    Local,
    /// The caller has supplied a login token or an API key.
    Bearer(Secret),
    /// The caller has supplied a password with the call. A wrong one counts as a failed login.
    Password {
        /// Login name of the user.
        name: String,
        /// Password of the user.
        password: Secret,
    },
    /// The caller has come over the network in this way, from this address, with these credentials.
    /// Failed logins are counted per address.
    Via(Channel, IpAddr, Box<Self>),
}

impl Credentials {
    /// Says how and from where the caller has come.
    #[must_use]
    pub fn via(self, channel: Channel, address: IpAddr) -> Self {
        Self::Via(channel, address.to_canonical(), Box::new(self))
    }

    /// Returns them without [`Self::Via`].
    pub(crate) fn bare(&self) -> &Self {
        if let Self::Via(_, _, inner) = self { inner.bare() } else { self }
    }
}

/// Selects the events that a call reads from the event log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EventFilter {
    /// Return only events after this sequence number. `None` selects only future events.
    pub after: Option<u64>,
    /// Maximum number of events in the response, 1..=1,000. The value 0 selects the default of 100.
    pub limit: u32,
    /// ID or name of the application to filter by. An empty string matches all applications that
    /// the caller can see.
    pub application_id: String,
    /// DevEUI or name of the device to filter by. An empty string matches any device.
    pub dev_eui: String,
    /// Whether to wait for a matching event if there is none yet.
    pub wait: bool,
    /// ID or name of the tenant to filter by. An empty string matches all that the caller can see.
    pub tenant_id: String,
    /// Kind of event to filter by, like `up`. An empty string matches any kind.
    pub event: String,
    /// Whether to begin with the newest event, and go back from there.
    pub newest_first: bool,
    /// With `newest_first`, return only events before this sequence number.
    pub before: Option<u64>,
}

/// Selects records of frames. An empty string or `None` matches everything.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FrameFilter {
    /// The `cursor` of an earlier response.
    pub cursor: String,
    /// Number of recent records for a caller without a cursor.
    pub limit: Option<u64>,
    /// DevEUI or name of the device.
    pub dev_eui: String,
    /// EUI or name of a gateway that heard the frame.
    pub gateway_id: String,
    /// ID or name of the tenant.
    pub tenant_id: String,
    /// ID or name of the application.
    pub application_id: String,
    /// The DevAddr.
    pub dev_addr: String,
    /// The kind of frame.
    pub kind: Option<FrameKind>,
    /// What became of the frame.
    pub outcome: Option<FrameResult>,
    /// Whether only frames match that need attention.
    pub problems: bool,
}

/// A filter for the activity feed that `tern watch` displays.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WatchFilter {
    /// Return only feed entries with a sequence number greater than this value. `None` selects only
    /// future activity.
    pub after: Option<u64>,
    /// DevEUI or name of the device to filter by. An empty string matches any device.
    pub dev_eui: String,
    /// EUI of the gateway to filter by. An empty string matches any gateway.
    pub gateway_id: String,
    /// Whether to delay the response until the activity feed contains a matching entry.
    pub wait: bool,
}

/// Selects the cluster membership events that a call returns.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemberFilter {
    /// Return only events after this sequence number. `None` selects only future events.
    pub after: Option<u64>,
    /// Whether to wait for a new event if there is none yet.
    pub wait: bool,
}
