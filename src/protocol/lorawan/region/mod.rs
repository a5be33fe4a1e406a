//! Regional parameters: one table for each region, and functions that work on any of these tables.
//!
//! A [`Region`] table describes a region completely. No code branches on a region's name, because
//! the tables capture every difference between regions. To add a region, write its table and list
//! it in [`REGIONS`]. Source: RP002-1.0.4 §2 and §3.

pub(crate) mod as923;
pub(crate) mod au915;
pub(crate) mod cn470;
pub(crate) mod cn779;
#[cfg(test)]
mod comparison_tests;
pub(crate) mod eu433;
pub(crate) mod eu868;
pub(crate) mod in865;
pub(crate) mod ism2400;
pub(crate) mod kr920;
mod rate;
pub(crate) mod revision;
pub(crate) mod ru864;
#[cfg(test)]
mod tests;
pub(crate) mod us915;

use clock::Duration;

use crate::join::{CF_LIST_FREQUENCIES, CF_LIST_MASKS, CfList};
use crate::{DevAddr, Direction, DutyCycle, Modulation};

/// Maximum difference in hertz between a channel's centre and the frequency that a gateway reports.
///
/// A gateway reports the frequency that its radio is tuned to, and the radio tunes in steps of tens
/// of hertz. In the example in Semtech's PROTOCOL.TXT (Lora-net/packet_forwarder), the reported
/// frequency is 188 Hz off the channel's centre. Channels are at least 100 kHz apart.
const OFF_CENTRE_MAX_HZ: u32 = 25_000;
/// Time from the end of an uplink to RX1, unless the network sets another delay (RP002-1.0.4 §3.1).
pub const RECEIVE_DELAY1: Duration = Duration::from_secs(1);
/// Time from the end of a join-request to RX1.
pub const JOIN_ACCEPT_DELAY1: Duration = Duration::from_secs(5);
/// Time from the start of RX1 to the start of RX2. This interval is the same for all frames.
pub const RX2_AFTER_RX1: Duration = Duration::from_secs(1);
/// Maximum allowed gap between two successive frame counters in LoRaWAN versions before 1.0.4.
pub const MAX_FCNT_GAP: u32 = 16_384;
/// The maximum EIRP in dBm for each index of a TxParamSetupReq (LoRaWAN 1.0.4 §5.8).
pub const MAX_EIRP_DBM: [i8; 16] = [8, 10, 12, 13, 14, 16, 18, 20, 21, 24, 26, 27, 29, 30, 33, 36];
/// Combined length in bytes of the FPort and an FHDR that has no FOpts. Subtracting this length
/// from the maximum MACPayload length gives the maximum FRMPayload length.
const HEADER_LEN: u8 = 8;
/// Maximum length of a MACPayload that a repeater can forward, in bytes. A repeater adds a header
/// when it forwards a frame, so the MACPayload must leave room for that header.
const REPEATER_MAC_PAYLOAD_MAX: u8 = 230;

/// All regions that Tern supports.
pub const REGIONS: [&Region; 14] = [
    &eu868::EU868,
    &us915::US915,
    &au915::AU915,
    &as923::AS923,
    &as923::AS923_2,
    &as923::AS923_3,
    &as923::AS923_4,
    &in865::IN865,
    &kr920::KR920,
    &ru864::RU864,
    &eu433::EU433,
    &cn779::CN779,
    &cn470::CN470,
    &ism2400::ISM2400,
];

/// The error returned when a name does not match any supported region.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("region `{0}` is not known; known are {known}", known = known_names())]
pub struct UnknownRegion(pub String);

fn known_names() -> String {
    REGIONS.map(|region| region.name).join(", ")
}

/// A group of evenly spaced channels that all support the same data rates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ChannelBlock {
    /// Centre frequency of the first channel, in hertz.
    pub first_hz: u32,
    /// Spacing between adjacent channels, in hertz.
    pub step_hz: u32,
    /// Number of channels in the group.
    pub count: u8,
    /// Lowest data rate index of the channels.
    pub min_dr: u8,
    /// Highest data rate index of the channels.
    pub max_dr: u8,
}

/// A channel of a region.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Channel {
    /// Centre frequency of the channel, in hertz.
    pub frequency_hz: u32,
    /// Lowest data rate index of the channel.
    pub min_dr: u8,
    /// Highest data rate index of the channel.
    pub max_dr: u8,
}

impl ChannelBlock {
    fn channels(&self) -> impl Iterator<Item = Channel> {
        let Self { first_hz, step_hz, count, min_dr, max_dr } = *self;
        (0..u32::from(count)).map(move |number| Channel {
            frequency_hz: first_hz + number * step_hz,
            min_dr,
            max_dr,
        })
    }
}

/// A data rate of a region.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DataRate {
    /// The modulation of frames at this data rate.
    pub modulation: Modulation,
    /// Maximum MACPayload length (M) in bytes. Element 0 applies without a dwell-time limit, and
    /// element 1 applies under the 400 ms dwell-time limit. A maximum length of 0 means that the
    /// data rate must not be used.
    pub max_mac_payload: [u8; 2],
    /// Whether a device is allowed to send at this data rate.
    pub up: bool,
    /// Whether a gateway is allowed to send at this data rate.
    pub down: bool,
}

/// The longest payloads that a data rate allows, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MaxPayload {
    /// Longest MACPayload (M), which consists of FHDR, FPort and FRMPayload.
    pub mac_payload: u8,
    /// Longest FRMPayload (N) of a frame with FPort and without FOpts. Any bytes in FOpts reduce
    /// the maximum FRMPayload length by the same amount.
    pub frm_payload: u8,
}

/// Specifies how a device chooses its RX1 frequency.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rx1Frequency {
    /// RX1 uses the frequency of the uplink.
    Uplink,
    /// RX1 uses a separate downlink channel. The downlink channel's index is the uplink channel's
    /// index modulo the number of downlink channels.
    DownlinkChannel,
}

/// Specifies how a device interprets the sixteen ChMask bits. The meaning of the ChMask bits
/// depends on the value of the ChMaskCntl field.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChMaskCntl {
    /// Each bit switches one channel on or off. Bit 0 of ChMask controls the channel whose index is
    /// `first`.
    Channels {
        /// Index of the channel that bit 0 of ChMask controls.
        first: u8,
    },
    /// All channels are switched on, regardless of the bits in ChMask.
    AllOn,
    /// Bit n of ChMask switches one sub-band on or off. Sub-band n consists of the 125 kHz channels
    /// 8n to 8n + 7 and the nth 500 kHz channel, counting from 0.
    SubBands,
    /// All 125 kHz channels are switched on. Each bit of ChMask switches one 500 kHz channel on or
    /// off.
    NarrowOn,
    /// All 125 kHz channels are switched off. Each bit of ChMask switches one 500 kHz channel on or
    /// off.
    NarrowOff,
    /// The region does not define this value of ChMaskCntl.
    Reserved,
}

/// The kind of CFList that a region uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CfListKind {
    /// CFList of type 0, which contains the frequencies of additional channels. Regions that use
    /// the type 0 CFList also support the NewChannelReq command.
    Frequencies,
    /// CFList of type 1, which contains bit masks of the enabled channels in a fixed channel plan.
    ChannelMasks,
}

/// A frequency range with its own limits for power and duty cycle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SubBand {
    /// Lower edge of the frequency range in hertz, inclusive.
    pub from_hz: u32,
    /// Upper edge of the frequency range in hertz, inclusive.
    pub to_hz: u32,
    /// Fraction of each hour during which a transmitter is allowed to send, in thousandths: 10
    /// means 1 %.
    pub duty_cycle_permille: u16,
    /// Highest radiated power that is allowed, in hundredths of a dBm EIRP.
    pub max_eirp_cdbm: i16,
    /// Radiated power at which downlinks are sent in this sub-band, in dBm EIRP.
    pub downlink_eirp_dbm: i8,
}

/// The frequencies and the data rate of class B beacons and ping slots.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClassB {
    /// Data rate index of beacons, which is also the default for ping slots.
    pub data_rate: u8,
    /// Frequencies of beacons in hertz. Successive beacons cycle through the listed frequencies in
    /// order.
    pub beacon_hz: &'static [u32],
    /// Frequencies of ping slots in hertz. The sequence number of the latest beacon and the
    /// device's DevAddr together determine which ping slot frequency is used.
    pub ping_slot_hz: &'static [u32],
    /// Length of a beacon in bytes.
    pub beacon_len: u8,
}

/// The table of regional parameters for one region.
#[derive(Debug, PartialEq, Eq)]
pub struct Region {
    /// The common name of the region, as it appears in the configuration and in the API.
    pub name: &'static str,
    /// Lower and upper edge of the region's band, in hertz.
    pub band_hz: [u32; 2],
    /// Channels that every device has, in the order of their indices. In a fixed channel plan, the
    /// 500 kHz channels come last.
    pub uplink: &'static [ChannelBlock],
    /// The downlink channels; empty if uplinks and downlinks share their channels.
    pub downlink: &'static [ChannelBlock],
    /// Index of the first wide (500 kHz) channel of a fixed channel plan. If a region has no 500
    /// kHz channels, `first_wide_channel` points just past the region's last uplink channel.
    pub first_wide_channel: u8,
    /// The meaning of each value of ChMaskCntl, 0 to 7.
    pub ch_mask_cntl: [ChMaskCntl; 8],
    /// The kind of CFList that the region uses.
    pub cf_list: CfListKind,
    /// The region's data rates. The array index is the data rate index.
    pub data_rates: [Option<DataRate>; 16],
    /// Data rate indices at which a device is allowed to send a join-request.
    pub join_data_rates: &'static [u8],
    /// Highest data rate index that ADR sets.
    pub adr_max_dr: u8,
    /// The rule for the frequency of RX1.
    pub rx1_frequency: Rx1Frequency,
    /// The data rate that RX1 uses, as a lookup table. The outer index is the uplink's data rate,
    /// and the inner index is RX1DROffset. The inner slice is empty for data rates that are not
    /// valid for uplinks.
    pub rx1_dr: [&'static [u8]; 16],
    /// RX1 data rates under a dwell-time limit of 400 ms; `None` if they are the same as without
    /// the limit.
    pub rx1_dr_dwell: Option<[&'static [u8]; 16]>,
    /// Default frequency of RX2 in hertz.
    pub rx2_frequency_hz: u32,
    /// Default data rate index of RX2.
    pub rx2_dr: u8,
    /// A device's maximum radiated power, in dBm EIRP. TXPower 0 selects this power.
    pub max_eirp_dbm: i8,
    /// Power reduction in dB, indexed by TXPower. A device's radiated power is
    /// `max_eirp_dbm - tx_power_steps_db[tx_power]`.
    pub tx_power_steps_db: &'static [u8],
    /// Whether the region supports the MAC command TXParamSetupReq.
    pub tx_param_setup: bool,
    /// The region's sub-bands, with their limits for power and duty cycle.
    pub sub_bands: &'static [SubBand],
    /// Ranges in which gateways keep a lower duty cycle than `sub_bands` says. The replicated state
    /// does not depend on these, so they can change after a release.
    pub stricter_duty_cycles: &'static [DutyCycle],
    /// Default downlink power in dBm EIRP, used if no entry of `sub_bands` contains the downlink's
    /// frequency.
    pub downlink_eirp_dbm: i8,
    /// The frequencies and the data rate of class B beacons and ping slots.
    pub class_b: ClassB,
}

impl Region {
    /// Finds the newest table of a region by name. Case is ignored, and `AS923-2` is `AS923_2`.
    ///
    /// * Errors: [`UnknownRegion`], whose text lists the known regions.
    pub fn from_name(name: &str) -> Result<&'static Self, UnknownRegion> {
        let find = |name: &str| REGIONS.into_iter().find(|one| one.name.eq_ignore_ascii_case(name));
        find(name)
            .or_else(|| {
                find(name.replace('-', "_").to_uppercase().replace("AS923_1", "AS923").as_str())
            })
            .ok_or_else(|| UnknownRegion(name.chars().take(32).collect()))
    }

    /// Returns whether the channel plan is fixed: its channels can be enabled and disabled, but not
    /// changed.
    pub const fn is_fixed_plan(&self) -> bool {
        matches!(self.cf_list, CfListKind::ChannelMasks)
    }

    /// Returns the default uplink channels that every device in the region has, ordered by index.
    /// Depending on the region, there are between 3 and 96 such channels.
    pub fn uplink_channels(&self) -> impl Iterator<Item = Channel> {
        self.uplink.iter().flat_map(ChannelBlock::channels)
    }

    /// Number of channels that every device has.
    pub fn uplink_channel_count(&self) -> u8 {
        self.uplink.iter().map(|block| block.count).sum()
    }

    /// The downlink channels, ordered by index; empty if uplinks and downlinks share their
    /// channels.
    pub fn downlink_channels(&self) -> impl Iterator<Item = Channel> {
        self.downlink.iter().flat_map(ChannelBlock::channels)
    }

    /// Finds the index of the uplink channel nearest to `frequency_hz`.
    ///
    /// * `extra`: the device's channels beyond the region's defaults, each as an index and a
    ///   frequency in hertz.
    /// * Returns `None` if none of the device's channels is within 25 kHz of `frequency_hz`. The
    ///   device cannot have transmitted on such a frequency.
    pub fn uplink_channel_index(
        &self,
        frequency_hz: u32,
        extra: impl IntoIterator<Item = (u8, u32)>,
    ) -> Option<u8> {
        self.nearest_channel(frequency_hz, extra).map(|(index, _)| index)
    }

    /// Finds the centre of the uplink channel nearest to `frequency_hz`, in hertz. If there is no
    /// channel near `frequency_hz`, the function returns `frequency_hz` unchanged.
    ///
    /// * `extra`: the device's additional channels, in the same format as for
    ///   [`Self::uplink_channel_index`].
    pub fn channel_centre(
        &self,
        frequency_hz: u32,
        extra: impl IntoIterator<Item = (u8, u32)>,
    ) -> u32 {
        self.nearest_channel(frequency_hz, extra).map_or(frequency_hz, |(_, centre_hz)| centre_hz)
    }

    fn nearest_channel(
        &self,
        frequency_hz: u32,
        extra: impl IntoIterator<Item = (u8, u32)>,
    ) -> Option<(u8, u32)> {
        let own = (0..).zip(self.uplink_channels().map(|channel| channel.frequency_hz));
        own.chain(extra)
            .filter(|(_, centre_hz)| is_one_channel(*centre_hz, frequency_hz))
            .min_by_key(|(index, centre_hz)| (centre_hz.abs_diff(frequency_hz), *index))
    }

    /// Returns the data rate with the index `dr`, or `None` if the region does not define that
    /// index.
    pub fn data_rate(&self, dr: u8) -> Option<&DataRate> {
        self.data_rates.get(usize::from(dr))?.as_ref()
    }

    /// The modulation of frames at the data rate index `dr`.
    pub fn modulation(&self, dr: u8) -> Option<Modulation> {
        self.data_rate(dr).map(|rate| rate.modulation)
    }

    /// Finds the index of the data rate that uses `modulation` for frames in the given direction
    /// (uplink or downlink).
    ///
    /// The function ignores code rate and frequency deviation, because gateways do not report them
    /// reliably.
    pub fn dr_of(&self, modulation: Modulation, direction: Direction) -> Option<u8> {
        let fits = |rate: &DataRate| {
            let used = match direction {
                Direction::Up => rate.up,
                Direction::Down => rate.down,
            };
            used && same_rate(rate.modulation, modulation)
        };
        (0..)
            .zip(&self.data_rates)
            .find_map(|(dr, rate)| rate.as_ref().filter(|r| fits(r)).map(|_| dr))
    }

    /// Returns the payload size limits for the data rate index `dr`.
    ///
    /// * `dwell_time`: whether the 400 ms dwell-time limit applies to the frame's direction (uplink
    ///   or downlink).
    /// * Returns `None` if the region does not define the data rate, or if the dwell-time limit
    ///   forbids it.
    pub fn max_payload(&self, dr: u8, dwell_time: bool) -> Option<MaxPayload> {
        let mac_payload = self.data_rate(dr)?.max_mac_payload[usize::from(dwell_time)];
        let frm_payload = mac_payload.checked_sub(HEADER_LEN)?;
        Some(MaxPayload { mac_payload, frm_payload })
    }

    /// The slowest uplink data rate. `dwell_time`: whether the dwell-time limit applies to uplinks.
    pub fn min_dr(&self, dwell_time: bool) -> u8 {
        (0..self.adr_max_dr).find(|dr| self.max_payload(*dr, dwell_time).is_some()).unwrap_or(0)
    }

    /// Returns the repeater-compatible payload size limits for the data rate index `dr`.
    pub fn max_payload_repeater(&self, dr: u8, dwell_time: bool) -> Option<MaxPayload> {
        let mac_payload =
            self.max_payload(dr, dwell_time)?.mac_payload.min(REPEATER_MAC_PAYLOAD_MAX);
        Some(MaxPayload { mac_payload, frm_payload: mac_payload.checked_sub(HEADER_LEN)? })
    }

    /// The frequency of RX1 after an uplink on `uplink_hz`, in hertz.
    ///
    /// * The result does not account for a device-specific RX1 frequency set by DlChannelReq.
    /// * Returns `None` if the channel plan is fixed and has no uplink channel at `uplink_hz`.
    pub fn rx1_frequency(&self, uplink_hz: u32) -> Option<u32> {
        match self.rx1_frequency {
            Rx1Frequency::Uplink => Some(self.channel_centre(uplink_hz, [])),
            Rx1Frequency::DownlinkChannel => {
                let count: u8 = self.downlink.iter().map(|block| block.count).sum();
                let number = self.uplink_channel_index(uplink_hz, [])?.checked_rem(count)?;
                self.downlink_channels()
                    .nth(usize::from(number))
                    .map(|channel| channel.frequency_hz)
            }
        }
    }

    /// The data rate index of RX1 after an uplink with the data rate index `uplink_dr`.
    ///
    /// * `dwell_time`: whether the 400 ms dwell-time limit applies to downlinks.
    /// * Returns `None` if the region does not define the data rate or the offset.
    pub fn rx1_dr(&self, uplink_dr: u8, rx1_dr_offset: u8, dwell_time: bool) -> Option<u8> {
        let table = match &self.rx1_dr_dwell {
            Some(dwell) if dwell_time => dwell,
            Some(_) | None => &self.rx1_dr,
        };
        table.get(usize::from(uplink_dr))?.get(usize::from(rx1_dr_offset)).copied()
    }

    /// Finds the sub-band that contains `frequency_hz`.
    pub fn sub_band(&self, frequency_hz: u32) -> Option<&SubBand> {
        self.sub_bands.iter().find(|band| (band.from_hz..=band.to_hz).contains(&frequency_hz))
    }

    /// Returns whether `frequency_hz` lies in the region's band.
    pub const fn is_in_band(&self, frequency_hz: u32) -> bool {
        self.band_hz[0] <= frequency_hz && frequency_hz <= self.band_hz[1]
    }

    /// Returns whether a device of this region can have an uplink channel at `frequency_hz`.
    pub fn is_uplink_frequency(&self, frequency_hz: u32) -> bool {
        if self.is_fixed_plan() {
            return self.uplink_channel_index(frequency_hz, []).is_some();
        }
        self.is_in_band(frequency_hz)
    }

    /// Returns whether a gateway may send at `frequency_hz` with the data rate index `dr`. The
    /// centre must lie in a sub-band, and the whole width of the signal in the region's band.
    pub fn allows_downlink(&self, frequency_hz: u32, dr: u8) -> bool {
        let half_hz = match self.data_rate(dr).filter(|rate| rate.down).map(|r| r.modulation) {
            Some(Modulation::Lora { bandwidth_hz, .. }) => bandwidth_hz / 2,
            // Carson's rule.
            Some(Modulation::Fsk { bitrate_bps, deviation_hz }) => deviation_hz + bitrate_bps / 2,
            Some(Modulation::LrFhss { .. }) | None => return false,
        };
        self.sub_band(frequency_hz).is_some()
            && self.is_in_band(frequency_hz.saturating_sub(half_hz))
            && self.is_in_band(frequency_hz.saturating_add(half_hz))
    }

    /// Whether a device takes this frequency for ping slots or multicast. Where a region has
    /// downlink channels, LoRaMac-node takes no other (`VerifyRfFreq`).
    pub fn is_on_downlink_grid(&self, frequency_hz: u32) -> bool {
        self.downlink.is_empty()
            || self.downlink_channels().any(|channel| channel.frequency_hz == frequency_hz)
    }

    /// Radiated power of a downlink on `frequency_hz`, in dBm EIRP. The operator can set a
    /// different power for downlinks.
    pub fn downlink_eirp_dbm(&self, frequency_hz: u32) -> i8 {
        self.sub_band(frequency_hz).map_or(self.downlink_eirp_dbm, |band| band.downlink_eirp_dbm)
    }

    /// Radiated power of a device with the TXPower `tx_power`, in dBm EIRP.
    pub fn uplink_eirp_dbm(&self, tx_power: u8) -> Option<i8> {
        let step = self.tx_power_steps_db.get(usize::from(tx_power))?;
        self.max_eirp_dbm.checked_sub_unsigned(*step)
    }

    /// Builds the CFList that tells a device which channels to use.
    ///
    /// * `extra_hz`: the frequencies in hertz of up to five channels to add after the default
    ///   channels. Only dynamic channel plans use this argument.
    /// * `enabled`: for fixed channel plans, the indices of the enabled channels.
    /// * Returns `None` if the list would be empty.
    pub fn cf_list(
        &self,
        extra_hz: &[u32],
        enabled: impl IntoIterator<Item = u8>,
    ) -> Option<CfList> {
        match self.cf_list {
            CfListKind::Frequencies => {
                let mut frequencies = [0; CF_LIST_FREQUENCIES];
                for (place, extra) in frequencies.iter_mut().zip(extra_hz) {
                    *place = *extra;
                }
                (!extra_hz.is_empty()).then_some(CfList::Frequencies(frequencies))
            }
            CfListKind::ChannelMasks => {
                let mut masks = [0; CF_LIST_MASKS];
                for channel in enabled {
                    if let Some(mask) = masks.get_mut(usize::from(channel / 16)) {
                        *mask |= 1 << (channel % 16);
                    }
                }
                (masks != [0; CF_LIST_MASKS]).then_some(CfList::ChannelMasks(masks))
            }
        }
    }

    /// Returns a device's ping slot frequency in hertz. `beacon_time` is the start of the beacon
    /// period, in GPS seconds.
    pub fn ping_slot_frequency(&self, dev_addr: DevAddr, beacon_time: u32) -> u32 {
        in_turn(self.class_b.ping_slot_hz, dev_addr.to_u32().wrapping_add(beacon_time / 128))
    }
}

/// Returns `frequencies[turn % frequencies.len()]`. Returns 0 Hz if `frequencies` is empty, which
/// is never the case for the built-in region tables.
fn in_turn(frequencies: &[u32], turn: u32) -> u32 {
    let count = u32::try_from(frequencies.len()).unwrap_or(u32::MAX);
    let number = turn.checked_rem(count).and_then(|number| usize::try_from(number).ok());
    number.and_then(|number| frequencies.get(number).copied()).unwrap_or(0)
}

/// Returns whether two frequencies in hertz are close enough to be treated as the same channel.
pub const fn is_one_channel(a_hz: u32, b_hz: u32) -> bool {
    a_hz.abs_diff(b_hz) <= OFF_CENTRE_MAX_HZ
}

/// Returns whether two modulations belong to the same data rate. The function ignores code rate and
/// frequency deviation, because gateways do not report them reliably.
pub fn same_rate(a: Modulation, b: Modulation) -> bool {
    use Modulation::{Fsk, Lora, LrFhss};
    match (a, b) {
        (
            Lora { spreading_factor: a, bandwidth_hz: a_hz, .. },
            Lora { spreading_factor: b, bandwidth_hz: b_hz, .. },
        ) => (a, a_hz) == (b, b_hz),
        (Fsk { bitrate_bps: a, .. }, Fsk { bitrate_bps: b, .. }) => a == b,
        (LrFhss { .. }, LrFhss { .. }) => a == b,
        (Lora { .. } | Fsk { .. } | LrFhss { .. }, _) => false,
    }
}
