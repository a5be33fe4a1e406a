//! The MAC commands that a device sends to the network. Source: LoRaWAN 1.0.4 §5, 1.1 §5 and §18,
//! TS011-1.0.1 §11.

use crate::command::{DeviceMode, MacCommand, MacCommandError, bit, byte_of, take};
use crate::relay::NewEndDevice;

/// A MAC command that a device sends to the network. Variants whose names end in `..Ans` are
/// responses to a request from the network. Variants whose names end in `..Req` or `..Ind` are
/// commands that a device sends on its own initiative. The comment of each variant begins with the
/// command's identifier (CID).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UplinkMacCommand {
    /// CID 0x01: a LoRaWAN 1.1 ABP device reports that it has restarted.
    ResetInd {
        /// Minor version of LoRaWAN 1.x that the device supports, 0..=15.
        minor: u8,
    },
    /// CID 0x02: the device asks how well gateways hear it.
    LinkCheckReq,
    /// CID 0x03: answers a LinkADRReq.
    LinkAdrAns {
        /// Whether the device accepts the channel mask.
        ch_mask_ack: bool,
        /// Whether the device accepts the data rate.
        data_rate_ack: bool,
        /// Whether the device accepts the transmit power.
        tx_power_ack: bool,
    },
    /// CID 0x04: answers a DutyCycleReq.
    DutyCycleAns,
    /// CID 0x05: answers an RXParamSetupReq. The device repeats the answer in each uplink until it
    /// receives a downlink.
    RxParamSetupAns {
        /// Whether the device accepts the frequency of RX2.
        channel_ack: bool,
        /// Whether the device accepts the data rate of RX2.
        rx2_dr_ack: bool,
        /// Whether the device accepts the data rate offset of RX1.
        rx1_dr_offset_ack: bool,
    },
    /// CID 0x06: answers a DevStatusReq.
    DevStatusAns {
        /// Battery level: 0 for external power, 1 (empty) to 254 (full), 255 if unknown.
        battery: u8,
        /// SNR in dB at which the device received the last DevStatusReq. The encoder clamps the SNR
        /// to -32..=31 dB.
        margin_db: i8,
    },
    /// CID 0x07: answers a NewChannelReq.
    NewChannelAns {
        /// Whether the device accepts the frequency of the channel.
        channel_freq_ok: bool,
        /// Whether the device accepts the data rates of the channel.
        dr_range_ok: bool,
    },
    /// CID 0x08: answers an RXTimingSetupReq. The device repeats the answer in each uplink until it
    /// receives a downlink.
    RxTimingSetupAns,
    /// CID 0x09: answers a TXParamSetupReq.
    TxParamSetupAns,
    /// CID 0x0A: answers a DlChannelReq. The device repeats the answer in each uplink until it
    /// receives a downlink.
    DlChannelAns {
        /// Whether the device accepts the frequency of RX1.
        channel_freq_ok: bool,
        /// Whether the uplink channel exists on the device.
        uplink_freq_exists: bool,
    },
    /// CID 0x0B: a LoRaWAN 1.1 OTAA device confirms that it has switched to its new session keys.
    RekeyInd {
        /// Minor version of LoRaWAN 1.x that the device supports, 0..=15.
        minor: u8,
    },
    /// CID 0x0C: answers an ADRParamSetupReq.
    AdrParamSetupAns,
    /// CID 0x0D: the device requests the current GPS time. The network responds with the time at
    /// which this uplink ended.
    DeviceTimeReq,
    /// CID 0x0F: answers a RejoinParamSetupReq.
    RejoinParamSetupAns {
        /// Whether the device accepts the maximum time between rejoin-requests.
        time_ok: bool,
    },
    /// CID 0x10: the device reports how often it opens a class B ping slot.
    PingSlotInfoReq {
        /// Exponent n, 0..=7: the device opens a ping slot every 2^n seconds.
        periodicity: u8,
    },
    /// CID 0x11: answers a PingSlotChannelReq.
    PingSlotChannelAns {
        /// Whether the device accepts the frequency of the ping slots.
        channel_freq_ok: bool,
        /// Whether the device accepts the data rate of the ping slots.
        data_rate_ok: bool,
    },
    /// CID 0x12, deprecated: the device asks when the next beacon will be sent.
    BeaconTimingReq,
    /// CID 0x13: answers a BeaconFreqReq.
    BeaconFreqAns {
        /// Whether the device accepts the frequency of the beacons.
        beacon_freq_ok: bool,
    },
    /// CID 0x20: a LoRaWAN 1.1 device changes its class.
    DeviceModeInd {
        /// The new class of the device.
        mode: DeviceMode,
    },
    /// CID 0x40: answers a RelayConfReq.
    RelayConfAns {
        /// Whether the relay accepts the frequency of the second wake-on-radio channel.
        second_channel_freq_ack: bool,
        /// Whether the relay accepts the frequency offset of the second wake-on-radio channel. The
        /// relay sends its acknowledgements at this offset from the channel's frequency.
        second_channel_ack_offset_ack: bool,
        /// Whether the relay accepts the data rate of the second wake-on-radio channel.
        second_channel_dr_ack: bool,
        /// Whether the relay accepts the requested SecondChIdx value, which enables or disables the
        /// second wake-on-radio channel.
        second_channel_index_ack: bool,
        /// Whether the relay accepts the requested index of the default wake-on-radio channel.
        default_channel_index_ack: bool,
        /// Whether the relay accepts the requested interval between channel activity scans (CAD
        /// periodicity).
        cad_periodicity_ack: bool,
    },
    /// CID 0x41: answers an EndDeviceConfReq.
    EndDeviceConfAns {
        /// Whether the end device accepts the frequency of the second wake-on-radio channel.
        second_channel_freq_ack: bool,
        /// Whether the end device accepts the data rate of the second wake-on-radio channel.
        second_channel_dr_ack: bool,
        /// Whether the end device accepts the requested SecondChIdx value, which enables or
        /// disables the second wake-on-radio channel.
        second_channel_index_ack: bool,
        /// Whether the end device accepts the requested backoff value. The backoff determines when
        /// the device bypasses the relay and sends an uplink directly.
        backoff_ack: bool,
    },
    /// CID 0x42: answers a FilterListReq.
    FilterListAns {
        /// Whether the relay accepts the action field of the FilterListReq.
        action_ack: bool,
        /// Whether the length field of the FilterListReq is valid.
        len_ack: bool,
        /// Whether the new join-request filter rule is consistent with the relay's other rules.
        combined_rules_ack: bool,
    },
    /// CID 0x43: answers an UpdateUplinkListReq.
    UpdateUplinkListAns,
    /// CID 0x44: answers a CtrlUplinkListReq.
    CtrlUplinkListAns {
        /// Whether the relay's list of end devices has an entry at the requested index.
        index_ack: bool,
        /// The end device's frame counter for wake-on-radio frames (WFCnt), as stored by the relay.
        wfcnt: u32,
    },
    /// CID 0x45: answers a ConfigureFwdLimitReq.
    ConfigureFwdLimitAns,
    /// CID 0x46: a relay reports that it has heard an unknown end device.
    NotifyNewEndDeviceReq(NewEndDevice),
}

impl MacCommand for UplinkMacCommand {
    fn read(cid: u8, after: &[u8]) -> Result<(Self, &[u8]), MacCommandError> {
        if let Some(command) = Self::bare(cid) {
            return Ok((command, after));
        }
        match cid {
            0x06 => {
                let ([battery, margin], rest) = take(cid, after)?;
                // The margin is a signed 6-bit number. The two shifts sign-extend the margin to
                // eight bits.
                let margin_db = (margin << 2).cast_signed() >> 2;
                Ok((Self::DevStatusAns { battery, margin_db }, rest))
            }
            0x44 => {
                let ([status, wfcnt @ ..], rest) = take::<5>(cid, after)?;
                let wfcnt = u32::from_le_bytes(wfcnt);
                Ok((Self::CtrlUplinkListAns { index_ack: bit(status, 0), wfcnt }, rest))
            }
            0x46 => {
                let (payload, rest) = take(cid, after)?;
                Ok((Self::NotifyNewEndDeviceReq(NewEndDevice::read(payload)), rest))
            }
            _ => {
                let byte = after.first().copied().unwrap_or(0);
                let Some(command) = Self::of_byte(cid, byte) else {
                    return Err(MacCommandError::UnknownCid { cid, unread: after.len() });
                };
                let (_, rest) = take::<1>(cid, after)?;
                Ok((command, rest))
            }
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
            Self::DevStatusAns { battery, margin_db } => {
                out.extend([*battery, (*margin_db).clamp(-32, 31).cast_unsigned() & 0x3F]);
            }
            Self::CtrlUplinkListAns { index_ack, wfcnt } => {
                out.push(u8::from(*index_ack));
                out.extend_from_slice(&wfcnt.to_le_bytes());
            }
            Self::NotifyNewEndDeviceReq(device) => device.encode(out),
            Self::LinkCheckReq
            | Self::DutyCycleAns
            | Self::RxTimingSetupAns
            | Self::TxParamSetupAns
            | Self::AdrParamSetupAns
            | Self::DeviceTimeReq
            | Self::BeaconTimingReq
            | Self::UpdateUplinkListAns
            | Self::ConfigureFwdLimitAns => {}
            Self::ResetInd { .. }
            | Self::LinkAdrAns { .. }
            | Self::RxParamSetupAns { .. }
            | Self::NewChannelAns { .. }
            | Self::DlChannelAns { .. }
            | Self::RekeyInd { .. }
            | Self::RejoinParamSetupAns { .. }
            | Self::PingSlotInfoReq { .. }
            | Self::PingSlotChannelAns { .. }
            | Self::BeaconFreqAns { .. }
            | Self::DeviceModeInd { .. }
            | Self::RelayConfAns { .. }
            | Self::EndDeviceConfAns { .. }
            | Self::FilterListAns { .. } => out.push(self.to_byte()),
        }
    }
}

impl UplinkMacCommand {
    /// Decodes a MAC command that has no payload. Returns `None` if the command has a payload or is
    /// unknown.
    const fn bare(cid: u8) -> Option<Self> {
        Some(match cid {
            0x02 => Self::LinkCheckReq,
            0x04 => Self::DutyCycleAns,
            0x08 => Self::RxTimingSetupAns,
            0x09 => Self::TxParamSetupAns,
            0x0C => Self::AdrParamSetupAns,
            0x0D => Self::DeviceTimeReq,
            0x12 => Self::BeaconTimingReq,
            0x43 => Self::UpdateUplinkListAns,
            0x45 => Self::ConfigureFwdLimitAns,
            _ => return None,
        })
    }

    /// Decodes a MAC command with a one-byte payload. Returns `None` if the command has a different
    /// payload length or is unknown.
    const fn of_byte(cid: u8, byte: u8) -> Option<Self> {
        Some(match cid {
            0x01 => Self::ResetInd { minor: byte & 0x0F },
            0x03 => Self::LinkAdrAns {
                ch_mask_ack: bit(byte, 0),
                data_rate_ack: bit(byte, 1),
                tx_power_ack: bit(byte, 2),
            },
            0x05 => Self::RxParamSetupAns {
                channel_ack: bit(byte, 0),
                rx2_dr_ack: bit(byte, 1),
                rx1_dr_offset_ack: bit(byte, 2),
            },
            0x07 => {
                Self::NewChannelAns { channel_freq_ok: bit(byte, 0), dr_range_ok: bit(byte, 1) }
            }
            0x0A => Self::DlChannelAns {
                channel_freq_ok: bit(byte, 0),
                uplink_freq_exists: bit(byte, 1),
            },
            0x0B => Self::RekeyInd { minor: byte & 0x0F },
            0x0F => Self::RejoinParamSetupAns { time_ok: bit(byte, 0) },
            0x10 => Self::PingSlotInfoReq { periodicity: byte & 0x07 },
            0x11 => Self::PingSlotChannelAns {
                channel_freq_ok: bit(byte, 0),
                data_rate_ok: bit(byte, 1),
            },
            0x13 => Self::BeaconFreqAns { beacon_freq_ok: bit(byte, 0) },
            0x20 => Self::DeviceModeInd { mode: DeviceMode::from_byte(byte) },
            0x40 => Self::RelayConfAns {
                second_channel_freq_ack: bit(byte, 0),
                second_channel_ack_offset_ack: bit(byte, 1),
                second_channel_dr_ack: bit(byte, 2),
                second_channel_index_ack: bit(byte, 3),
                default_channel_index_ack: bit(byte, 4),
                cad_periodicity_ack: bit(byte, 5),
            },
            0x41 => Self::EndDeviceConfAns {
                second_channel_freq_ack: bit(byte, 0),
                second_channel_dr_ack: bit(byte, 1),
                second_channel_index_ack: bit(byte, 2),
                backoff_ack: bit(byte, 3),
            },
            0x42 => Self::FilterListAns {
                action_ack: bit(byte, 0),
                len_ack: bit(byte, 1),
                combined_rules_ack: bit(byte, 2),
            },
            _ => return None,
        })
    }

    /// Encodes the command's one-byte payload. Returns 0 if the command's payload has any other
    /// length.
    fn to_byte(self) -> u8 {
        match self {
            Self::ResetInd { minor } | Self::RekeyInd { minor } => minor & 0x0F,
            Self::LinkAdrAns { ch_mask_ack: a, data_rate_ack: b, tx_power_ack: c }
            | Self::RxParamSetupAns { channel_ack: a, rx2_dr_ack: b, rx1_dr_offset_ack: c }
            | Self::FilterListAns { action_ack: a, len_ack: b, combined_rules_ack: c } => {
                byte_of(&[a, b, c])
            }
            Self::NewChannelAns { channel_freq_ok: a, dr_range_ok: b }
            | Self::DlChannelAns { channel_freq_ok: a, uplink_freq_exists: b }
            | Self::PingSlotChannelAns { channel_freq_ok: a, data_rate_ok: b } => byte_of(&[a, b]),
            Self::RejoinParamSetupAns { time_ok: a }
            | Self::BeaconFreqAns { beacon_freq_ok: a } => byte_of(&[a]),
            Self::PingSlotInfoReq { periodicity } => periodicity & 0x07,
            Self::DeviceModeInd { mode } => mode.to_byte(),
            Self::RelayConfAns {
                second_channel_freq_ack: a,
                second_channel_ack_offset_ack: b,
                second_channel_dr_ack: c,
                second_channel_index_ack: d,
                default_channel_index_ack: e,
                cad_periodicity_ack: f,
            } => byte_of(&[a, b, c, d, e, f]),
            Self::EndDeviceConfAns {
                second_channel_freq_ack: a,
                second_channel_dr_ack: b,
                second_channel_index_ack: c,
                backoff_ack: d,
            } => byte_of(&[a, b, c, d]),
            Self::LinkCheckReq
            | Self::DutyCycleAns
            | Self::DevStatusAns { .. }
            | Self::RxTimingSetupAns
            | Self::TxParamSetupAns
            | Self::AdrParamSetupAns
            | Self::DeviceTimeReq
            | Self::BeaconTimingReq
            | Self::UpdateUplinkListAns
            | Self::CtrlUplinkListAns { .. }
            | Self::ConfigureFwdLimitAns
            | Self::NotifyNewEndDeviceReq(_) => 0,
        }
    }

    const fn cid_and_name(&self) -> (u8, &'static str) {
        match self {
            Self::ResetInd { .. } => (0x01, "ResetInd"),
            Self::LinkCheckReq => (0x02, "LinkCheckReq"),
            Self::LinkAdrAns { .. } => (0x03, "LinkADRAns"),
            Self::DutyCycleAns => (0x04, "DutyCycleAns"),
            Self::RxParamSetupAns { .. } => (0x05, "RXParamSetupAns"),
            Self::DevStatusAns { .. } => (0x06, "DevStatusAns"),
            Self::NewChannelAns { .. } => (0x07, "NewChannelAns"),
            Self::RxTimingSetupAns => (0x08, "RXTimingSetupAns"),
            Self::TxParamSetupAns => (0x09, "TxParamSetupAns"),
            Self::DlChannelAns { .. } => (0x0A, "DlChannelAns"),
            Self::RekeyInd { .. } => (0x0B, "RekeyInd"),
            Self::AdrParamSetupAns => (0x0C, "ADRParamSetupAns"),
            Self::DeviceTimeReq => (0x0D, "DeviceTimeReq"),
            Self::RejoinParamSetupAns { .. } => (0x0F, "RejoinParamSetupAns"),
            Self::PingSlotInfoReq { .. } => (0x10, "PingSlotInfoReq"),
            Self::PingSlotChannelAns { .. } => (0x11, "PingSlotChannelAns"),
            Self::BeaconTimingReq => (0x12, "BeaconTimingReq"),
            Self::BeaconFreqAns { .. } => (0x13, "BeaconFreqAns"),
            Self::DeviceModeInd { .. } => (0x20, "DeviceModeInd"),
            Self::RelayConfAns { .. } => (0x40, "RelayConfAns"),
            Self::EndDeviceConfAns { .. } => (0x41, "EndDeviceConfAns"),
            Self::FilterListAns { .. } => (0x42, "FilterListAns"),
            Self::UpdateUplinkListAns => (0x43, "UpdateUplinkListAns"),
            Self::CtrlUplinkListAns { .. } => (0x44, "CtrlUplinkListAns"),
            Self::ConfigureFwdLimitAns => (0x45, "ConfigureFwdLimitAns"),
            Self::NotifyNewEndDeviceReq(_) => (0x46, "NotifyNewEndDeviceReq"),
        }
    }
}
