//! Channel plans: the channels, receive windows and limits that a network uses within its region.
//!
//! A profile holds a copy of its plan's values, so `apply` never reads the built-in plans. Their
//! names and frequencies follow chirpstack/chirpstack (`chirpstack/configuration/region_*.toml`)
//! and TheThingsNetwork/lorawan-frequency-plans.

use std::collections::BTreeMap;

use clock::WallTime;
use lorawan::{
    AS923, AU915, CN470, EU433, EU868, IN865, ISM2400, KR920, REGIONS, RU864, Region, US915,
    is_one_channel,
};
use minicbor::{Decode, Encode};

use crate::{ChannelSet, MacProfile, TxParams};

const EU868_HZ: [u32; 5] = [867_100_000, 867_300_000, 867_500_000, 867_700_000, 867_900_000];

/// The Things Stack's plans with dynamic channels, each with those beyond the region's defaults.
const DYNAMIC: [(&str, &Region, &[u32]); 9] = [
    ("EU_863_870", &EU868, &EU868_HZ),
    ("EU_863_870_TTN", &EU868, &EU868_HZ),
    ("EU_433", &EU433, &[433_775_000, 433_975_000, 434_175_000, 434_375_000, 434_575_000]),
    (
        "AS_920_923",
        &AS923,
        &[922_200_000, 922_400_000, 922_600_000, 922_800_000, 923_000_000, 922_000_000],
    ),
    (
        "AS_923_925",
        &AS923,
        &[923_600_000, 923_800_000, 924_000_000, 924_200_000, 924_400_000, 924_600_000],
    ),
    ("KR_920_923_TTN", &KR920, &[922_700_000, 922_900_000, 923_100_000, 923_300_000]),
    ("IN_865_867", &IN865, &[865_232_500, 866_185_000, 866_385_000, 866_585_000, 866_785_000]),
    ("RU_864_870_TTN", &RU864, &[864_100_000, 864_300_000, 864_500_000, 864_700_000, 864_900_000]),
    ("ISM_2400_3CH_DRAFT2", &ISM2400, &[]),
];

/// A channel plan.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct ChannelPlan {
    /// The plan's name. No two differ in case alone.
    #[n(0)]
    pub name: String,
    /// Description in free text.
    #[n(1)]
    pub description: String,
    /// Name of the region.
    #[n(2)]
    pub region: String,
    /// The enabled channels in a region with fixed channels; `None` for all.
    #[n(3)]
    pub channels: Option<ChannelSet>,
    /// The channels beyond the defaults in a region with dynamic channels, in hertz.
    #[n(4)]
    pub extra_channels_hz: Vec<u32>,
    /// See [`crate::RadioSettings::rx1_frequencies_hz`].
    #[n(5)]
    pub rx1_frequencies_hz: BTreeMap<u8, u32>,
    /// RECEIVE_DELAY1 in seconds.
    #[n(6)]
    pub rx1_delay_s: u8,
    /// Data rate offset of RX1.
    #[n(7)]
    pub rx1_dr_offset: u8,
    /// Data rate of RX2; `None` for the region's default.
    #[n(8)]
    pub rx2_dr: Option<u8>,
    /// Frequency of RX2 in hertz; `None` for the region's default.
    #[n(9)]
    pub rx2_frequency_hz: Option<u32>,
    /// Dwell times and maximum EIRP.
    #[n(10)]
    pub tx_params: TxParams,
    /// When it was last changed; `None` for a built-in plan.
    #[n(11)]
    pub updated_at: Option<WallTime>,
}

impl ChannelPlan {
    /// Returns the built-in plans: first ChirpStack's, then those of The Things Stack.
    #[must_use]
    pub fn built_in() -> Vec<Self> {
        let mut all = Vec::new();
        for region in REGIONS {
            let name = region.name.to_lowercase();
            if region.is_fixed_plan() {
                let numbers = 0..region.first_wide_channel / 8;
                all.extend(numbers.map(|at| Self::sub_band(&format!("{name}_{at}"), region, at)));
            } else {
                all.push(Self::new(&name, region, if *region == EU868 { &EU868_HZ } else { &[] }));
            }
        }
        for (name, region, extra_hz) in DYNAMIC {
            let rx2_dr = (name == "EU_863_870_TTN").then_some(3);
            all.push(Self { rx2_dr, ..Self::new(name, region, extra_hz) });
        }
        for (prefix, region) in [("US_902_928", &US915), ("AU_915_928", &AU915)] {
            let fsb = |at| Self::sub_band(&format!("{prefix}_FSB_{}", at + 1), region, at);
            all.extend((0..8).map(fsb));
        }
        all.push(Self::sub_band("CN_470_510_FSB_11", &CN470, 10));
        all
    }

    fn new(name: &str, region: &Region, extra_hz: &[u32]) -> Self {
        Self {
            name: name.to_owned(),
            region: region.name.to_owned(),
            extra_channels_hz: extra_hz.to_vec(),
            rx1_delay_s: 1,
            ..Self::default()
        }
    }

    /// Eight narrow channels, and the wide one among them if the region has such.
    fn sub_band(name: &str, region: &Region, number: u8) -> Self {
        let all = (8 * number..8 * number + 8).chain([region.first_wide_channel + number]);
        let channels = all.filter(|channel| *channel < region.uplink_channel_count()).collect();
        Self { channels: Some(channels), ..Self::new(name, region, &[]) }
    }

    /// The frequencies of the plan's uplink channels in hertz, in the order of their indices.
    #[must_use]
    pub fn uplink_frequencies_hz(&self) -> Vec<u32> {
        let Ok(region) = Region::from_name(&self.region) else { return Vec::new() };
        let own = (0..).zip(region.uplink_channels());
        let own = own.filter(|(index, _)| self.channels.is_none_or(|set| set.contains(*index)));
        own.map(|(_, one)| one.frequency_hz).chain(self.extra_channels_hz.clone()).collect()
    }

    /// Returns whether the plan has a channel at each of the frequencies.
    #[must_use]
    pub fn covers(&self, frequencies_hz: &[u32]) -> bool {
        let own = self.uplink_frequencies_hz();
        frequencies_hz.iter().all(|hz| own.iter().any(|centre| is_one_channel(*centre, *hz)))
    }

    /// Gives `profile` the values of this plan. An ABP profile keeps its receive windows, because
    /// they are also those with which its devices start.
    pub fn copy_into(&self, profile: &mut MacProfile) {
        profile.channels = self.channels;
        profile.extra_channels_hz.clone_from(&self.extra_channels_hz);
        if profile.supports_otaa {
            (profile.rx1_delay_s, profile.rx1_dr_offset) = (self.rx1_delay_s, self.rx1_dr_offset);
            (profile.rx2_dr, profile.rx2_frequency_hz) = (self.rx2_dr, self.rx2_frequency_hz);
        }
        let radio = profile.radio.get_or_insert_default();
        radio.tx_params = self.tx_params;
        radio.rx1_frequencies_hz.clone_from(&self.rx1_frequencies_hz);
    }
}
