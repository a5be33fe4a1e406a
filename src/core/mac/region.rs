//! Converts values from a region's table into the types that a session uses.

use lorawan::{Region, UnknownRegion};

use crate::{AdrSettings, ChannelSet, ExtraChannel, MacProfile, PlanName, RxWindows, TxParams};

/// Maximum number of channels that a profile can add, because a CFList holds no more frequencies.
pub const EXTRA_CHANNELS_MAX: usize = lorawan::CF_LIST_FREQUENCIES;

impl MacProfile {
    /// Finds the table of regional parameters for this profile.
    ///
    /// * Errors: [`UnknownRegion`], when this version of Tern does not know the region.
    pub fn region_table(&self) -> Result<&'static Region, UnknownRegion> {
        let newest = Region::from_name(&self.region)?;
        let revision = self.radio.as_ref().and_then(|radio| radio.revision);
        Ok(revision.map_or(newest, |revision| newest.in_revision(revision)))
    }

    /// The settings of ADR, if it is switched on.
    #[must_use]
    pub fn adr(&self) -> Option<AdrSettings> {
        self.radio.as_ref().map(|radio| radio.adr).filter(|adr| adr.is_enabled)
    }

    /// The time that a class C device has to acknowledge a downlink; `None` for class A.
    #[must_use]
    pub fn class_c_timeout(&self) -> Option<clock::Duration> {
        Some(clock::Duration::from_secs(self.radio.as_ref()?.class_c_timeout_s?.into()))
    }

    /// The settings of class B, if the devices have it.
    #[must_use]
    pub fn class_b(&self) -> Option<crate::ClassBSettings> {
        self.radio.as_ref()?.class_b
    }

    /// The channel plan that the profile follows.
    #[must_use]
    pub fn plan(&self) -> Option<&PlanName> {
        self.radio.as_ref()?.plan.as_ref()
    }

    /// The dwell times and the power that devices shall use.
    #[must_use]
    pub fn tx_params(&self) -> TxParams {
        self.radio.as_ref().map(|radio| radio.tx_params).unwrap_or_default()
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

/// Most channels of a device in a region with dynamic channels (RP002-1.0.4 §2.4.2).
pub const DYNAMIC_CHANNELS_MAX: u8 = 16;

/// The channels that every device of the region has.
pub(crate) fn default_channels(region: &Region) -> ChannelSet {
    (0..region.uplink_channel_count()).collect()
}

/// The extra channels of a dynamic channel plan, with their indices. The extra channels follow the
/// default channels and have the same data rates. A fixed channel plan has no extra channels.
pub(crate) fn extra_channels(
    region: &Region,
    frequencies_hz: &[u32],
    count_max: usize,
) -> impl Iterator<Item = (u8, ExtraChannel)> {
    let rates = region.uplink.first().map_or((0, 0), |block| (block.min_dr, block.max_dr));
    let count = if region.is_fixed_plan() { 0 } else { count_max };
    (region.uplink_channel_count()..).zip(frequencies_hz).take(count).map(
        move |(index, frequency_hz)| {
            let (min_dr, max_dr) = rates;
            (index, ExtraChannel { frequency_hz: *frequency_hz, min_dr, max_dr })
        },
    )
}
