//! The configurations of real gateways, with the names and values of Semtech's `global_conf.json`
//! files.
//!
//! Source: Lora-net/packet_forwarder, `lora_pkt_fwd/global_conf.json` (EU868) and
//! `lora_pkt_fwd/cfg/global_conf.json.PCB_E336.US902.basic`; Lora-net/sx1302_hal,
//! `packet_forwarder/global_conf.json.sx1250.EU868` and `.US915`.
//! Semtech also ships a generic US902 configuration file, but that file has no transmit power
//! table, so this module does not use it. A forwarder rejects every downlink if it has no table of
//! supported transmit powers.

use lorawan::{Modulation, Region};

/// The radio chip of a gateway. Semtech publishes a separate packet forwarder for each chip.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Concentrator {
    /// An SX1301 gateway. It runs version 4.0.1 of `lora_pkt_fwd`, from the repository
    /// Lora-net/packet_forwarder.
    Sx1301,
    /// An SX1302 gateway. It runs version 2.1.0 of `lora_pkt_fwd`, from the repository
    /// Lora-net/sx1302_hal.
    Sx1302,
}

/// The `radio_0` or `radio_1` section of `global_conf.json`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RadioConf {
    /// The centre frequency of the radio, in hertz.
    pub freq: u32,
    /// Whether the radio can send.
    pub tx_enable: bool,
    /// Lowest transmit frequency of the radio in hertz; 0 if it cannot send.
    pub tx_freq_min: u32,
    /// Highest transmit frequency of the radio in hertz; 0 if it cannot send.
    pub tx_freq_max: u32,
}

/// The settings of one multi-SF channel, `chan_multiSF_0` to `chan_multiSF_7`. A multi-SF channel
/// receives SF7 to SF12 with a bandwidth of 125 kHz.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MultiSfConf {
    /// Index of the radio that receives this channel.
    pub radio: u8,
    /// The channel's offset from the radio's centre frequency, in hertz (`if` in
    /// `global_conf.json`).
    pub if_hz: i32,
}

/// The `chan_Lora_std` section of `global_conf.json`, which defines a channel with a fixed
/// bandwidth and spreading factor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LoraStdConf {
    /// Index of the radio that receives this channel.
    pub radio: u8,
    /// The channel's offset from the radio's centre frequency, in hertz (`if` in
    /// `global_conf.json`).
    pub if_hz: i32,
    /// Bandwidth in hertz.
    pub bandwidth: u32,
    /// Spreading factor, 7 to 12.
    pub spread_factor: u8,
}

/// The `chan_FSK` section of `global_conf.json`, which defines the channel for FSK modulation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FskConf {
    /// Index of the radio that receives this channel.
    pub radio: u8,
    /// The channel's offset from the radio's centre frequency, in hertz (`if` in
    /// `global_conf.json`).
    pub if_hz: i32,
    /// Bit rate in bits per second.
    pub datarate: u32,
}

/// The radio settings from a gateway's `global_conf.json`. These settings determine which frames
/// the gateway can receive and send.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GlobalConf {
    /// The gateway's concentrator chip. In `global_conf.json`, the section name `SX1301_conf` or
    /// `SX130x_conf` identifies the chip.
    pub concentrator: Concentrator,
    /// Antenna gain in dBi. The forwarder subtracts the antenna gain from the requested power
    /// (`powe`).
    pub antenna_gain: i8,
    /// `radio_0` and `radio_1`.
    pub radios: [RadioConf; 2],
    /// `chan_multiSF_0` to `chan_multiSF_7`.
    pub chan_multi_sf: [MultiSfConf; 8],
    /// `chan_Lora_std`.
    pub chan_lora_std: LoraStdConf,
    /// The `chan_FSK` section of `global_conf.json`, or `None` if the FSK channel is disabled.
    pub chan_fsk: Option<FskConf>,
    /// The `rf_power` values of the gain table, in dBm.
    pub rf_power: &'static [i8],
}

const fn multi_sf(radio: u8, if_hz: i32) -> MultiSfConf {
    MultiSfConf { radio, if_hz }
}

const fn hears_only(freq: u32) -> RadioConf {
    RadioConf { freq, tx_enable: false, tx_freq_min: 0, tx_freq_max: 0 }
}

const fn sends(freq: u32, tx_freq_min: u32, tx_freq_max: u32) -> RadioConf {
    RadioConf { freq, tx_enable: true, tx_freq_min, tx_freq_max }
}

/// The eight multi-SF channels for EU868. `radio_1` listens on 868.1, 868.3 and 868.5 MHz.
/// `radio_0` listens on five channels from 867.1 to 867.9 MHz.
const EU868_MULTI_SF: [MultiSfConf; 8] = [
    multi_sf(1, -400_000),
    multi_sf(1, -200_000),
    multi_sf(1, 0),
    multi_sf(0, -400_000),
    multi_sf(0, -200_000),
    multi_sf(0, 0),
    multi_sf(0, 200_000),
    multi_sf(0, 400_000),
];
/// Each radio receives four channels with a spacing of 200 kHz.
const US915_MULTI_SF: [MultiSfConf; 8] = [
    multi_sf(0, -400_000),
    multi_sf(0, -200_000),
    multi_sf(0, 0),
    multi_sf(0, 200_000),
    multi_sf(1, -300_000),
    multi_sf(1, -100_000),
    multi_sf(1, 100_000),
    multi_sf(1, 300_000),
];
const SX1301_RF_POWER: [i8; 16] = [-6, -3, 0, 3, 6, 10, 11, 12, 13, 14, 16, 20, 23, 25, 26, 27];
const SX1302_RF_POWER: [i8; 16] = [12, 13, 14, 15, 16, 17, 18, 19, 20, 21, 22, 23, 24, 25, 26, 27];

const EU868_SX1301: GlobalConf = GlobalConf {
    concentrator: Concentrator::Sx1301,
    antenna_gain: 0,
    radios: [sends(867_500_000, 863_000_000, 870_000_000), hears_only(868_500_000)],
    chan_multi_sf: EU868_MULTI_SF,
    chan_lora_std: LoraStdConf { radio: 1, if_hz: -200_000, bandwidth: 250_000, spread_factor: 7 },
    chan_fsk: Some(FskConf { radio: 1, if_hz: 300_000, datarate: 50_000 }),
    rf_power: &SX1301_RF_POWER,
};
const EU868_SX1302: GlobalConf = GlobalConf {
    concentrator: Concentrator::Sx1302,
    chan_fsk: None,
    rf_power: &SX1302_RF_POWER,
    ..EU868_SX1301
};
/// The US915 configuration for the channels 0 to 7 and 64 (sub-band 1).
const US915_SX1301: GlobalConf = GlobalConf {
    concentrator: Concentrator::Sx1301,
    antenna_gain: 0,
    radios: [sends(902_700_000, 902_000_000, 928_000_000), hears_only(903_400_000)],
    chan_multi_sf: US915_MULTI_SF,
    chan_lora_std: LoraStdConf { radio: 0, if_hz: 300_000, bandwidth: 500_000, spread_factor: 8 },
    chan_fsk: None,
    rf_power: &SX1301_RF_POWER,
};
/// The US915 configuration for the channels 8 to 15 and 65 (sub-band 2).
const US915_SX1302: GlobalConf = GlobalConf {
    concentrator: Concentrator::Sx1302,
    radios: [sends(904_300_000, 902_000_000, 928_000_000), hears_only(905_000_000)],
    rf_power: &SX1302_RF_POWER,
    ..US915_SX1301
};

/// Identifies the channel and the RF chain on which a frame is received (the `chan` and `rfch`
/// fields of an `rxpk`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RxChannel {
    pub(crate) channel: u8,
    pub(crate) rf_chain: u8,
}

impl GlobalConf {
    /// Returns Semtech's reference configuration for the given region and concentrator chip. In
    /// US915, an SX1301 gateway listens on sub-band 1, and an SX1302 gateway listens on sub-band 2.
    #[must_use]
    pub fn reference(region: &Region, concentrator: Concentrator) -> Self {
        let stock = match (region.is_fixed_plan(), concentrator) {
            (false, Concentrator::Sx1301) => EU868_SX1301,
            (false, Concentrator::Sx1302) => EU868_SX1302,
            (true, Concentrator::Sx1301) => US915_SX1301,
            (true, Concentrator::Sx1302) => US915_SX1302,
        };
        if matches!(region.name, "EU868" | "US915") { stock } else { stock.retuned(region) }
    }

    /// Moves the radios to another region. With fixed channels they hear the second sub-band; else
    /// the default channels, and those that follow in steps of 200 kHz.
    fn retuned(mut self, region: &Region) -> Self {
        let own: Vec<u32> = region.uplink_channels().map(|one| one.frequency_hz).collect();
        let first = if region.is_fixed_plan() { 8 } else { 0 };
        let (middle, last) = (own[first], own[own.len() - 1]);
        let offset = |hz: u32| i32::try_from(hz - middle).unwrap_or(0);
        let heard = own[first..].iter().copied().chain((1..).map(|step| last + step * 200_000));
        for (channel, hz) in self.chan_multi_sf.iter_mut().zip(heard) {
            *channel = multi_sf(0, offset(hz));
        }
        if let Some(wide) = own.get(usize::from(region.first_wide_channel) + 1) {
            (self.chan_lora_std.radio, self.chan_lora_std.if_hz) = (0, offset(*wide));
        }
        self.radios = [sends(middle, region.band_hz[0], region.band_hz[1]), hears_only(middle)];
        self
    }

    /// Returns the configuration for the gateway with index `number`, in a network whose gateways
    /// all listen on the same channels. In EU868, the gateways are alternately SX1301 and SX1302,
    /// so that both chips are exercised. In US915, the SX1301 and SX1302 default to different
    /// sub-bands. All US915 gateways therefore use the SX1302, so that they listen on the same
    /// sub-band.
    #[must_use]
    pub fn mixed(region: &Region, number: usize) -> Self {
        let is_older = !region.is_fixed_plan() && number.is_multiple_of(2);
        let concentrator = if is_older { Concentrator::Sx1301 } else { Concentrator::Sx1302 };
        Self::reference(region, concentrator)
    }

    /// Returns the settings of this RF chain; `None` if it cannot send.
    pub(crate) fn sender(&self, rf_chain: u8) -> Option<&RadioConf> {
        self.radios.get(usize::from(rf_chain)).filter(|radio| radio.tx_enable)
    }

    /// Returns the power in dBm at which the gateway actually transmits a frame.
    ///
    /// * `wanted`: the requested power at the antenna connector, in dBm.
    /// * Returns `None` if the forwarder rejects the requested power. The forwarder for SX1301
    ///   accepts only the powers in its gain table. The SX1302 forwarder rounds the requested power
    ///   down to the nearest entry in its gain table. If the requested power is below every entry
    ///   in the gain table, the SX1302 forwarder uses the lowest entry.
    pub(crate) fn power(&self, wanted: i8) -> Option<i8> {
        match self.concentrator {
            Concentrator::Sx1301 => self.rf_power.contains(&wanted).then_some(wanted),
            Concentrator::Sx1302 => {
                let lower = self.rf_power.iter().copied().filter(|power| *power <= wanted).max();
                lower.or_else(|| self.rf_power.first().copied())
            }
        }
    }

    /// Finds the channel that receives this frequency and modulation; `None` if there is none.
    pub(crate) fn rx_channel(
        &self,
        frequency_hz: u32,
        modulation: Modulation,
    ) -> Option<RxChannel> {
        let is_there = |radio: u8, if_hz: i32| {
            let middle = self.radios.get(usize::from(radio)).map(|radio| radio.freq);
            middle.and_then(|freq| freq.checked_add_signed(if_hz)) == Some(frequency_hz)
        };
        match modulation {
            Modulation::Lora { bandwidth_hz: 125_000 | 812_500, .. } => {
                let channels = (0..).zip(&self.chan_multi_sf);
                let mut received = channels.filter(|(_, one)| is_there(one.radio, one.if_hz));
                received.next().map(|(channel, one)| RxChannel { channel, rf_chain: one.radio })
            }
            Modulation::Lora { bandwidth_hz, spreading_factor, .. } => {
                let std = self.chan_lora_std;
                let fits = (std.bandwidth, std.spread_factor) == (bandwidth_hz, spreading_factor);
                let received = fits && is_there(std.radio, std.if_hz);
                received.then_some(RxChannel { channel: 8, rf_chain: std.radio })
            }
            Modulation::Fsk { bitrate_bps, .. } => {
                let fsk = self.chan_fsk.filter(|fsk| fsk.datarate == bitrate_bps)?;
                let received = is_there(fsk.radio, fsk.if_hz);
                received.then_some(RxChannel { channel: 9, rf_chain: fsk.radio })
            }
            Modulation::LrFhss { .. } => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use lorawan::{EU868, US915};

    use super::*;

    const BOTH: [Concentrator; 2] = [Concentrator::Sx1301, Concentrator::Sx1302];

    #[test]
    fn join_channels_of_eu868_are_heard_on_the_radio_that_does_not_send() {
        for conf in BOTH.map(|chip| GlobalConf::reference(&EU868, chip)) {
            let sf7 = EU868.modulation(5).unwrap();
            let joins =
                EU868.uplink_channels().map(|one| conf.rx_channel(one.frequency_hz, sf7).unwrap());
            let chains: Vec<_> =
                joins.map(|rx_channel| (rx_channel.channel, rx_channel.rf_chain)).collect();
            assert_eq!(chains, [(0, 1), (1, 1), (2, 1)]);
            assert!(!conf.radios[1].tx_enable && conf.radios[0].tx_enable);
            assert_eq!(
                conf.rx_channel(867_900_000, sf7),
                Some(RxChannel { channel: 7, rf_chain: 0 })
            );
            assert_eq!(conf.rx_channel(868_200_000, sf7), None);
            let fast = EU868.modulation(6).unwrap();
            assert_eq!(
                conf.rx_channel(868_300_000, fast),
                Some(RxChannel { channel: 8, rf_chain: 1 })
            );
            assert_eq!(conf.rx_channel(868_100_000, fast), None, "one channel has 250 kHz");
        }
    }

    #[test]
    fn a_gateway_of_us915_hears_one_sub_band() {
        let received = BOTH.map(|chip| {
            let conf = GlobalConf::reference(&US915, chip);
            let channels = (0_u8..).zip(US915.uplink_channels());
            let received = channels.filter(|(_, channel)| {
                let modulation = US915.modulation(channel.min_dr).unwrap();
                conf.rx_channel(channel.frequency_hz, modulation).is_some()
            });
            received.map(|(number, _)| number).collect::<Vec<u8>>()
        });
        let sub_band = |first: u8, wide: u8| (first..first + 8).chain([wide]).collect::<Vec<_>>();
        assert_eq!(received, [sub_band(0, 64), sub_band(8, 65)]);
    }
}
