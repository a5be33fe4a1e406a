//! The settings of a simulated gateway.

use clock::Duration;
use lorawan::GatewayEui;

use super::gps::GpsConfig;
use crate::global_conf::GlobalConf;

/// The settings of one simulated gateway.
#[derive(Clone, Debug)]
pub struct ForwarderConfig {
    /// Gateway EUI.
    pub gateway: GatewayEui,
    /// Time between two PULL_DATA messages.
    pub keepalive: Duration,
    /// Time between two `stat` messages.
    pub stat_interval: Duration,
    /// The value of the concentrator's counter at [`clock::Instant::ZERO`], in microseconds.
    pub counter_at_zero: u32,
    /// The radio configuration, which determines which frames the gateway can receive and transmit.
    pub conf: GlobalConf,
    /// The random seed that the forwarder uses to generate datagram tokens and to inject faults.
    pub seed: [u8; 32],
    /// How the gateway reaches the server. Unless by UDP, it needs a [`crate::GatewayClient`].
    pub protocol: crate::Protocol,
    /// Its GPS receiver, if it has one.
    pub gps: Option<GpsConfig>,
}

impl ForwarderConfig {
    /// Creates gateway settings that use the keepalive and `stat` intervals of Semtech's reference
    /// configuration.
    pub fn new(gateway: GatewayEui, conf: GlobalConf, seed: [u8; 32]) -> Self {
        Self {
            gateway,
            keepalive: Duration::from_secs(10),
            stat_interval: Duration::from_secs(30),
            counter_at_zero: 0,
            conf,
            seed,
            protocol: crate::Protocol::Udp,
            gps: None,
        }
    }

    pub(super) const fn is_station(&self) -> bool {
        matches!(self.protocol, crate::Protocol::Station { .. })
    }
}
