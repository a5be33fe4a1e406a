//! Converts values from a region's table into the types that a session uses.

use lorawan::{Region, UnknownRegion};

use crate::{ChannelSet, ExtraChannel, MacProfile, RxWindows};

/// Maximum number of channels that a profile can add, because a CFList holds no more frequencies.
pub const EXTRA_CHANNELS_MAX: usize = lorawan::CF_LIST_FREQUENCIES;

impl MacProfile {
    /// Finds the table of regional parameters for this profile.
    ///
    /// * Errors: [`UnknownRegion`], when this version of Tern does not know the region.
    pub fn region_table(&self) -> Result<&'static Region, UnknownRegion> {
        Region::from_name(&self.region)
    }

    /// The receive windows that devices with this profile shall use.
    #[must_use]
    pub fn windows(&self, region: &Region) -> RxWindows {
        RxWindows {
            rx1_delay_s: self.rx1_delay_s.clamp(1, 15),
            rx1_dr_offset: self.rx1_dr_offset,
            rx2_dr: self.rx2_dr.unwrap_or(region.rx2_dr),
            rx2_frequency_hz: self.rx2_frequency_hz.unwrap_or(region.rx2_frequency_hz),
        }
    }

    /// The receive windows of a device that is activated without a join, before any MAC command. A
    /// profile for OTAA says nothing about them, so the region's defaults apply.
    #[must_use]
    pub fn boot_windows(&self, region: &Region) -> RxWindows {
        if self.supports_otaa {
            let Region { rx2_dr, rx2_frequency_hz, .. } = *region;
            return RxWindows { rx1_delay_s: 1, rx1_dr_offset: 0, rx2_dr, rx2_frequency_hz };
        }
        let windows = self.windows(region);
        RxWindows { rx1_delay_s: self.abp_rx1_delay_s.unwrap_or(windows.rx1_delay_s), ..windows }
    }
}

/// The channels that every device of the region has.
pub(crate) fn default_channels(region: &Region) -> ChannelSet {
    (0..region.uplink_channel_count()).collect()
}

/// The extra channels of a dynamic channel plan, with their indices. The extra channels follow the
/// default channels and have the same data rates. A fixed channel plan has no extra channels.
pub(crate) fn extra_channels(
    region: &Region,
    frequencies_hz: &[u32],
) -> impl Iterator<Item = (u8, ExtraChannel)> {
    let rates = region.uplink.first().map_or((0, 0), |block| (block.min_dr, block.max_dr));
    let count = if region.is_fixed_plan() { 0 } else { EXTRA_CHANNELS_MAX };
    (region.uplink_channel_count()..).zip(frequencies_hz).take(count).map(
        move |(index, frequency_hz)| {
            let (min_dr, max_dr) = rates;
            (index, ExtraChannel { frequency_hz: *frequency_hz, min_dr, max_dr })
        },
    )
}
