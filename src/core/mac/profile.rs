//! The part of a device profile that affects the handling of frames. All other profile settings are
//! defined by the device registry in the `store` crate.

use minicbor::{Decode, Encode};

use crate::{ChannelSet, MacVersion, RadioSettings};

/// The LoRaWAN settings of a device profile.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct MacProfile {
    /// Name of the region, like `EU868`.
    #[n(0)]
    pub region: String,
    /// LoRaWAN version of the devices with this profile.
    #[n(1)]
    pub mac_version: MacVersion,
    /// Whether devices with this profile activate over the air.
    #[n(2)]
    pub supports_otaa: bool,
    /// The RECEIVE_DELAY1 that devices shall use, in seconds, 1..=15.
    #[n(3)]
    pub rx1_delay_s: u8,
    /// The RX1 data rate offset that devices shall use.
    #[n(4)]
    pub rx1_dr_offset: u8,
    /// The RX2 data rate that devices shall use; `None` for the region's default.
    #[n(5)]
    pub rx2_dr: Option<u8>,
    /// The RX2 frequency that devices shall use, in hertz; `None` for the region's default.
    #[n(6)]
    pub rx2_frequency_hz: Option<u32>,
    /// The uplink channels that devices shall use in a region with a fixed channel plan, for
    /// example `channels = "8-15+65"`. `None` enables all channels.
    #[n(7)]
    pub channels: Option<ChannelSet>,
    /// Frequencies of the extra channels in a dynamic channel plan, in hertz. A join-accept has
    /// room for five. Only a channel plan has more, and NewChannelReq brings the rest.
    #[n(8)]
    pub extra_channels_hz: Vec<u32>,
    /// Number of DevStatusReq commands per day; 0 for none.
    #[n(9)]
    pub status_requests_per_day: u32,
    /// Seconds after which an unacknowledged confirmed downlink counts as lost. The timeout is
    /// checked whenever the device sends an uplink. With a timeout of 0, the device must
    /// acknowledge the downlink in its very next uplink.
    #[n(10)]
    pub confirmed_timeout_s: u32,
    /// The RECEIVE_DELAY1 with which ABP devices start, in seconds; `None` if it is `rx1_delay_s`.
    #[n(11)]
    pub abp_rx1_delay_s: Option<u8>,
    /// ADR, channel plan and regional revision. `None` in a profile that was stored before these
    /// existed; `transition` then leaves the radio of its devices alone.
    #[n(12)]
    pub radio: Option<Box<RadioSettings>>,
}
