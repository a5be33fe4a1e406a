//! When the cluster has last heard a gateway.

use clock::WallTime;

/// This node's record of when the cluster last received messages from a gateway.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct GatewayPath {
    /// The last time that any node received a message from the gateway.
    pub last_seen_at: WallTime,
    /// Milliseconds since the gateway's last message.
    pub age_ms: u64,
    /// Milliseconds since the gateway's last PULL_DATA, or `None` if there is no downlink path to
    /// the gateway.
    pub pull_age_ms: Option<u64>,
    /// Whether its connection is open; `None` if it sends datagrams.
    pub is_connected: Option<bool>,
}

impl GatewayPath {
    /// Returns whether the gateway is online, meaning that its last message is at most two
    /// reporting intervals old.
    ///
    /// * `stats_interval_s`: the interval between the gateway's status reports, in seconds. An
    ///   interval shorter than 10 s is treated as 10 s.
    pub fn is_online(&self, stats_interval_s: u32) -> bool {
        self.is_connected == Some(true)
            || self.age_ms <= u64::from(stats_interval_s.max(10)) * 2 * 1_000
    }

    /// Like [`Self::is_online`], but without patience for a connection that has ended.
    pub fn is_present(&self, stats_interval_s: u32) -> bool {
        self.is_connected.unwrap_or_else(|| self.is_online(stats_interval_s))
    }

    /// Returns whether this counts for a registration. A gateway that fell silent before, perhaps
    /// under another tenant, was never seen by it.
    pub fn is_of(&self, gateway: &store::model::Gateway) -> bool {
        self.last_seen_at >= gateway.created_at || self.is_online(gateway.stats_interval_s)
    }
}
