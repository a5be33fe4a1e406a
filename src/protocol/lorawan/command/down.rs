//! The MAC commands that the network sends to a device. Source: LoRaWAN 1.0.4 §5, 1.1 §5 and §18,
//! TS011-1.0.1 §11.

use clock::GpsTime;

use crate::command::{DeviceMode, MacCommand, MacCommandError, take};
use crate::freq::{freq_from_bytes, freq_to_bytes};
use crate::relay::{EndDeviceConf, FilterRule, ForwardLimits, RelayConf, UplinkListEntry};

/// In a LinkADRReq, a TXPower or data rate of 15 tells the device to keep its current setting
/// (LoRaWAN 1.0.4 §5.3).
pub const LINK_ADR_KEEP: u8 = 0x0F;

/// The content of a LinkADRReq: data rate, power, channels and number of transmissions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LinkAdrReq {
    /// Data rate index, 0..=15. In LoRaWAN 1.0.4 and later, the value 15 tells the device to keep
    /// its current data rate.
    pub data_rate: u8,
    /// TXPower, an index into the region's power steps, 0..=15. In LoRaWAN 1.0.4 and later, the
    /// value 15 tells the device to keep its current transmit power.
    pub tx_power: u8,
    /// ChMask: each bit enables one channel or one group of channels, depending on ChMaskCntl.
    pub ch_mask: u16,
    /// ChMaskCntl, 0..=7: selects which channels the bits of `ch_mask` refer to. The meaning of
    /// each ChMaskCntl value depends on the region.
    pub ch_mask_cntl: u8,
    /// NbTrans: how many times the device transmits each unconfirmed uplink, 1..=15. The value 0
    /// leaves the device's NbTrans unchanged.
    pub nb_trans: u8,
}

/// A MAC command that the network sends to a device. Variants with the suffix `Ans` or `Conf` are
/// responses to a command from the device. Variants with the suffix `Req` are requests from the
/// network to the device. The comment of each variant begins with the command's identifier (CID).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DownlinkMacCommand {
    /// CID 0x01: acknowledges the ResetInd that a LoRaWAN 1.1 device sends after a restart.
    ResetConf {
        /// Minor version of LoRaWAN 1.x in use, 0..=15.
        minor: u8,
    },
    /// CID 0x02: answers a LinkCheckReq.
    LinkCheckAns {
        /// Margin of the uplink's SNR above the demodulation floor, 0..=254 dB.
        margin_db: u8,
        /// Number of gateways that heard the LinkCheckReq.
        gateway_count: u8,
    },
    /// CID 0x03: sets the device's data rate, power, channels and number of transmissions.
    LinkAdrReq(LinkAdrReq),
    /// CID 0x04: limits the device's transmit duty cycle.
    DutyCycleReq {
        /// Exponent n, 0..=15: the device's maximum duty cycle is 1 / 2^n.
        max_duty_cycle: u8,
    },
    /// CID 0x05: sets the data rate offset of RX1, and the data rate and frequency of RX2.
    RxParamSetupReq {
        /// Data rate offset of RX1, 0..=7.
        rx1_dr_offset: u8,
        /// Data rate index of RX2, 0..=15.
        rx2_dr: u8,
        /// Frequency of RX2 in hertz.
        freq_hz: u32,
    },
    /// CID 0x06: asks for the device's battery level and SNR.
    DevStatusReq,
    /// CID 0x07: adds, changes or removes a channel; only in regions with a dynamic channel plan.
    NewChannelReq {
        /// Index of the channel.
        ch_index: u8,
        /// Frequency of the channel in hertz; 0 removes the channel.
        freq_hz: u32,
        /// Lowest data rate index of the channel, 0..=15.
        min_dr: u8,
        /// Highest data rate index of the channel, 0..=15.
        max_dr: u8,
    },
    /// CID 0x08: sets the time from the end of an uplink to RX1.
    RxTimingSetupReq {
        /// Seconds from the end of an uplink to RX1, 0..=15; both 0 and 1 mean one second.
        delay: u8,
    },
    /// CID 0x09: sets the dwell-time limits and the maximum EIRP.
    TxParamSetupReq {
        /// Whether the dwell time of downlinks is limited to 400 ms.
        downlink_dwell_time: bool,
        /// Whether the dwell time of uplinks is limited to 400 ms.
        uplink_dwell_time: bool,
        /// Maximum EIRP, as an index 0..=15 into this table from the specification: 8, 10, 12, 13,
        /// 14, 16, 18, 20, 21, 24, 26, 27, 29, 30, 33, 36 dBm.
        max_eirp_index: u8,
    },
    /// CID 0x0A: changes the RX1 frequency that is associated with one uplink channel.
    DlChannelReq {
        /// Index of the uplink channel.
        ch_index: u8,
        /// Frequency of RX1 in hertz.
        freq_hz: u32,
    },
    /// CID 0x0B: answers the RekeyInd of a 1.1 device.
    RekeyConf {
        /// Minor version of LoRaWAN 1.x in use, 0..=15.
        minor: u8,
    },
    /// CID 0x0C: sets the ADR parameters ADR_ACK_LIMIT and ADR_ACK_DELAY.
    AdrParamSetupReq {
        /// Exponent n, 0..=15: ADR_ACK_LIMIT is 2^n.
        limit_exp: u8,
        /// Exponent n, 0..=15: ADR_ACK_DELAY is 2^n.
        delay_exp: u8,
    },
    /// CID 0x0D: answers a DeviceTimeReq with the GPS time at which the requesting uplink ended.
    DeviceTimeAns {
        /// Whole seconds since the GPS epoch.
        gps_seconds: u32,
        /// Fraction of a second, in units of 1/256 s.
        fraction: u8,
    },
    /// CID 0x0E: asks the device to send a rejoin-request. The device does not answer a
    /// ForceRejoinReq.
    ForceRejoinReq {
        /// The delay between rejoin-requests is 32 x 2^`period` seconds, plus a random delay of up
        /// to 32 seconds. The range is 0..=7.
        period: u8,
        /// Number of times that the device repeats the rejoin-request, 0..=7.
        max_retries: u8,
        /// Type of the rejoin-request: 0 or 2.
        rejoin_type: u8,
        /// Data rate index of the rejoin-request, 0..=15.
        data_rate: u8,
    },
    /// CID 0x0F: sets how often the device sends periodic rejoin-requests.
    RejoinParamSetupReq {
        /// The device lets at most 2^(`max_time_n` + 10) seconds pass between rejoin-requests. The
        /// range is 0..=15.
        max_time_n: u8,
        /// The device sends at most 2^(`max_count_n` + 4) uplinks between rejoin-requests. The
        /// range is 0..=15.
        max_count_n: u8,
    },
    /// CID 0x10: answers a PingSlotInfoReq.
    PingSlotInfoAns,
    /// CID 0x11: sets the frequency and the data rate of class B ping slots.
    PingSlotChannelReq {
        /// Frequency of the ping slots in hertz; 0 means the region's default.
        freq_hz: u32,
        /// Data rate index of the ping slots, 0..=15.
        data_rate: u8,
    },
    /// CID 0x12, deprecated: tells the device when the next beacon will be sent.
    BeaconTimingAns {
        /// The time until the next beacon, in units of 30 ms, rounded down.
        delay: u16,
        /// Index of the channel on which the next beacon will be sent.
        channel: u8,
    },
    /// CID 0x13: sets the frequency of class B beacons.
    BeaconFreqReq {
        /// Frequency of the beacons in hertz; 0 means the region's default.
        freq_hz: u32,
    },
    /// CID 0x20: confirms the class that a 1.1 device has reported.
    DeviceModeConf {
        /// The device class, echoed back from the device's DeviceModeInd.
        mode: DeviceMode,
    },
    /// CID 0x40: configures how a LoRaWAN relay listens for end devices.
    RelayConfReq(RelayConf),
    /// CID 0x41: sets how an end device uses a relay.
    EndDeviceConfReq(EndDeviceConf),
    /// CID 0x42: sets one rule of a relay's filter for join-requests.
    FilterListReq(FilterRule),
    /// CID 0x43: adds or changes an end device that a relay serves.
    UpdateUplinkListReq(UplinkListEntry),
    /// CID 0x44: reads the wake-on-radio frame counter that a relay has stored for an end device.
    /// The command can also remove the device from the relay's list.
    CtrlUplinkListReq {
        /// Index of the end device in the relay's list, 0..=15.
        index: u8,
        /// If true, the relay removes the end device from its list. If false, the relay keeps the
        /// end device in its list, and just reports the device's wake-on-radio frame counter.
        remove: bool,
    },
    /// CID 0x45: limits how many messages a LoRaWAN relay forwards.
    ConfigureFwdLimitReq(ForwardLimits),
}

impl MacCommand for DownlinkMacCommand {
    fn read(cid: u8, after: &[u8]) -> Result<(Self, &[u8]), MacCommandError> {
        match cid {
            0x06 => Ok((Self::DevStatusReq, after)),
            0x10 => Ok((Self::PingSlotInfoAns, after)),
            0x42 => {
                FilterRule::read(cid, after).map(|(rule, rest)| (Self::FilterListReq(rule), rest))
            }
            0x40..=0x45 => Self::read_relay(cid, after),
            0x01 | 0x04 | 0x08 | 0x09 | 0x0B | 0x0C | 0x0F | 0x20 => {
                let ([byte], rest) = take(cid, after)?;
                Ok((Self::of_byte(cid, byte), rest))
            }
            0x02 | 0x0E => {
                let ([low, high], rest) = take(cid, after)?;
                Ok((Self::of_two(cid, low, high), rest))
            }
            0x03 | 0x05 | 0x0A | 0x11 => {
                let (payload, rest) = take(cid, after)?;
                Ok((Self::of_four(cid, payload), rest))
            }
            0x12 | 0x13 => {
                let (payload, rest) = take(cid, after)?;
                Ok((Self::of_three(cid, payload), rest))
            }
            0x07 => {
                let ([ch_index, freq @ .., rates], rest) = take::<5>(cid, after)?;
                let freq_hz = freq_from_bytes(freq);
                let (min_dr, max_dr) = (rates & 0x0F, rates >> 4);
                Ok((Self::NewChannelReq { ch_index, freq_hz, min_dr, max_dr }, rest))
            }
            0x0D => {
                let ([seconds @ .., fraction], rest) = take::<5>(cid, after)?;
                let gps_seconds = u32::from_le_bytes(seconds);
                Ok((Self::DeviceTimeAns { gps_seconds, fraction }, rest))
            }
            _ => Err(MacCommandError::UnknownCid { cid, unread: after.len() }),
        }
    }

    fn cid(&self) -> u8 {
        self.cid_and_name().0
    }

    fn name(&self) -> &'static str {
        self.cid_and_name().1
    }

    fn encode(&self, out: &mut Vec<u8>) {
        out.push(self.cid());
        match self {
            Self::DevStatusReq | Self::PingSlotInfoAns => {}
            Self::ResetConf { minor } | Self::RekeyConf { minor } => out.push(minor & 0x0F),
            Self::LinkCheckAns { margin_db, gateway_count } => {
                out.extend([*margin_db, *gateway_count]);
            }
            Self::LinkAdrReq(request) => request.encode(out),
            Self::DutyCycleReq { max_duty_cycle } => out.push(max_duty_cycle & 0x0F),
            Self::RxParamSetupReq { rx1_dr_offset, rx2_dr, freq_hz } => {
                out.push((rx1_dr_offset & 0x07) << 4 | rx2_dr & 0x0F);
                out.extend(freq_to_bytes(*freq_hz));
            }
            Self::NewChannelReq { ch_index, freq_hz, min_dr, max_dr } => {
                out.push(*ch_index);
                out.extend(freq_to_bytes(*freq_hz));
                out.push(max_dr << 4 | min_dr & 0x0F);
            }
            Self::RxTimingSetupReq { delay } => out.push(delay & 0x0F),
            Self::TxParamSetupReq { downlink_dwell_time, uplink_dwell_time, max_eirp_index } => {
                let dwell = u8::from(*downlink_dwell_time) << 5 | u8::from(*uplink_dwell_time) << 4;
                out.push(dwell | max_eirp_index & 0x0F);
            }
            Self::DlChannelReq { ch_index, freq_hz } => {
                out.push(*ch_index);
                out.extend(freq_to_bytes(*freq_hz));
            }
            Self::AdrParamSetupReq { limit_exp: high, delay_exp: low }
            | Self::RejoinParamSetupReq { max_time_n: high, max_count_n: low } => {
                out.push(high << 4 | low & 0x0F);
            }
            Self::DeviceTimeAns { gps_seconds, fraction } => {
                out.extend(gps_seconds.to_le_bytes());
                out.push(*fraction);
            }
            Self::ForceRejoinReq { period, max_retries, rejoin_type, data_rate } => {
                out.push((rejoin_type & 0x07) << 4 | data_rate & 0x0F);
                out.push((period & 0x07) << 3 | max_retries & 0x07);
            }
            Self::PingSlotChannelReq { freq_hz, data_rate } => {
                out.extend(freq_to_bytes(*freq_hz));
                out.push(data_rate & 0x0F);
            }
            Self::BeaconTimingAns { delay, channel } => {
                out.extend(delay.to_le_bytes());
                out.push(*channel);
            }
            Self::BeaconFreqReq { freq_hz } => out.extend(freq_to_bytes(*freq_hz)),
            Self::DeviceModeConf { mode } => out.push(mode.to_byte()),
            Self::RelayConfReq(conf) => conf.encode(out),
            Self::EndDeviceConfReq(conf) => conf.encode(out),
            Self::FilterListReq(rule) => rule.encode(out),
            Self::UpdateUplinkListReq(entry) => entry.encode(out),
            Self::CtrlUplinkListReq { index, remove } => {
                out.push(u8::from(*remove) << 4 | index & 0x0F);
            }
            Self::ConfigureFwdLimitReq(limits) => limits.encode(out),
        }
    }
}

impl LinkAdrReq {
    fn encode(&self, out: &mut Vec<u8>) {
        out.push(self.data_rate << 4 | self.tx_power & 0x0F);
        out.extend(self.ch_mask.to_le_bytes());
        out.push((self.ch_mask_cntl & 0x07) << 4 | self.nb_trans & 0x0F);
    }
}

impl DownlinkMacCommand {
    /// Builds a DeviceTimeAns for the given time, rounded down to 1/256 of a second.
    ///
    /// The 32-bit seconds field overflows in the year 2116. If `time` is too large for the seconds
    /// field, the function uses the field's maximum value.
    pub fn device_time(time: GpsTime) -> Self {
        let micros = time.as_micros();
        match u32::try_from(micros / 1_000_000) {
            Ok(gps_seconds) => {
                let fraction =
                    u8::try_from(micros % 1_000_000 * 256 / 1_000_000).unwrap_or(u8::MAX);
                Self::DeviceTimeAns { gps_seconds, fraction }
            }
            Err(_) => Self::DeviceTimeAns { gps_seconds: u32::MAX, fraction: u8::MAX },
        }
    }

    /// Decodes a MAC command from a one-byte payload. The caller must pass the CID of a command
    /// whose payload is one byte long.
    const fn of_byte(cid: u8, byte: u8) -> Self {
        match cid {
            0x01 => Self::ResetConf { minor: byte & 0x0F },
            0x04 => Self::DutyCycleReq { max_duty_cycle: byte & 0x0F },
            0x08 => Self::RxTimingSetupReq { delay: byte & 0x0F },
            0x09 => Self::TxParamSetupReq {
                downlink_dwell_time: byte & 0x20 != 0,
                uplink_dwell_time: byte & 0x10 != 0,
                max_eirp_index: byte & 0x0F,
            },
            0x0B => Self::RekeyConf { minor: byte & 0x0F },
            0x0C => Self::AdrParamSetupReq { limit_exp: byte >> 4, delay_exp: byte & 0x0F },
            0x0F => Self::RejoinParamSetupReq { max_time_n: byte >> 4, max_count_n: byte & 0x0F },
            _ => Self::DeviceModeConf { mode: DeviceMode::from_byte(byte) },
        }
    }

    /// Decodes a MAC command with a two-byte payload: LinkCheckAns or ForceRejoinReq.
    const fn of_two(cid: u8, low: u8, high: u8) -> Self {
        match cid {
            0x02 => Self::LinkCheckAns { margin_db: low, gateway_count: high },
            _ => Self::ForceRejoinReq {
                period: high >> 3 & 0x07,
                max_retries: high & 0x07,
                rejoin_type: low >> 4 & 0x07,
                data_rate: low & 0x0F,
            },
        }
    }

    /// Decodes a MAC command with a three-byte payload: BeaconTimingAns or BeaconFreqReq.
    fn of_three(cid: u8, payload: [u8; 3]) -> Self {
        let [low, high, channel] = payload;
        match cid {
            0x12 => Self::BeaconTimingAns { delay: u16::from_le_bytes([low, high]), channel },
            _ => Self::BeaconFreqReq { freq_hz: freq_from_bytes(payload) },
        }
    }

    /// Decodes a MAC command with a four-byte payload: LinkADRReq, RXParamSetupReq, DlChannelReq or
    /// PingSlotChannelReq.
    fn of_four(cid: u8, [a, b, c, d]: [u8; 4]) -> Self {
        match cid {
            0x03 => Self::LinkAdrReq(LinkAdrReq {
                data_rate: a >> 4,
                tx_power: a & 0x0F,
                ch_mask: u16::from_le_bytes([b, c]),
                ch_mask_cntl: d >> 4 & 0x07,
                nb_trans: d & 0x0F,
            }),
            0x05 => Self::RxParamSetupReq {
                rx1_dr_offset: a >> 4 & 0x07,
                rx2_dr: a & 0x0F,
                freq_hz: freq_from_bytes([b, c, d]),
            },
            0x0A => Self::DlChannelReq { ch_index: a, freq_hz: freq_from_bytes([b, c, d]) },
            _ => Self::PingSlotChannelReq {
                freq_hz: freq_from_bytes([a, b, c]),
                data_rate: d & 0x0F,
            },
        }
    }

    fn read_relay(cid: u8, after: &[u8]) -> Result<(Self, &[u8]), MacCommandError> {
        match cid {
            0x40 => {
                let (payload, rest) = take(cid, after)?;
                Ok((Self::RelayConfReq(RelayConf::read(payload)), rest))
            }
            0x41 => {
                let (payload, rest) = take(cid, after)?;
                Ok((Self::EndDeviceConfReq(EndDeviceConf::read(payload)), rest))
            }
            0x43 => {
                let (payload, rest) = take(cid, after)?;
                Ok((Self::UpdateUplinkListReq(UplinkListEntry::read(payload)), rest))
            }
            0x44 => {
                let ([byte], rest) = take(cid, after)?;
                let (index, remove) = (byte & 0x0F, byte & 0x10 != 0);
                Ok((Self::CtrlUplinkListReq { index, remove }, rest))
            }
            _ => {
                let (payload, rest) = take(cid, after)?;
                Ok((Self::ConfigureFwdLimitReq(ForwardLimits::read(payload)), rest))
            }
        }
    }

    const fn cid_and_name(&self) -> (u8, &'static str) {
        match self {
            Self::ResetConf { .. } => (0x01, "ResetConf"),
            Self::LinkCheckAns { .. } => (0x02, "LinkCheckAns"),
            Self::LinkAdrReq(_) => (0x03, "LinkADRReq"),
            Self::DutyCycleReq { .. } => (0x04, "DutyCycleReq"),
            Self::RxParamSetupReq { .. } => (0x05, "RXParamSetupReq"),
            Self::DevStatusReq => (0x06, "DevStatusReq"),
            Self::NewChannelReq { .. } => (0x07, "NewChannelReq"),
            Self::RxTimingSetupReq { .. } => (0x08, "RXTimingSetupReq"),
            Self::TxParamSetupReq { .. } => (0x09, "TxParamSetupReq"),
            Self::DlChannelReq { .. } => (0x0A, "DlChannelReq"),
            Self::RekeyConf { .. } => (0x0B, "RekeyConf"),
            Self::AdrParamSetupReq { .. } => (0x0C, "ADRParamSetupReq"),
            Self::DeviceTimeAns { .. } => (0x0D, "DeviceTimeAns"),
            Self::ForceRejoinReq { .. } => (0x0E, "ForceRejoinReq"),
            Self::RejoinParamSetupReq { .. } => (0x0F, "RejoinParamSetupReq"),
            Self::PingSlotInfoAns => (0x10, "PingSlotInfoAns"),
            Self::PingSlotChannelReq { .. } => (0x11, "PingSlotChannelReq"),
            Self::BeaconTimingAns { .. } => (0x12, "BeaconTimingAns"),
            Self::BeaconFreqReq { .. } => (0x13, "BeaconFreqReq"),
            Self::DeviceModeConf { .. } => (0x20, "DeviceModeConf"),
            Self::RelayConfReq(_) => (0x40, "RelayConfReq"),
            Self::EndDeviceConfReq(_) => (0x41, "EndDeviceConfReq"),
            Self::FilterListReq(_) => (0x42, "FilterListReq"),
            Self::UpdateUplinkListReq(_) => (0x43, "UpdateUplinkListReq"),
            Self::CtrlUplinkListReq { .. } => (0x44, "CtrlUplinkListReq"),
            Self::ConfigureFwdLimitReq(_) => (0x45, "ConfigureFwdLimitReq"),
        }
    }
}
