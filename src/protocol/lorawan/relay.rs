//! Payloads of the longer MAC commands for LoRaWAN relays (TS011-1.0.1 §11).

use crate::command::{MacCommandError, take};
use crate::freq::{freq_from_bytes, freq_to_bytes};
use crate::{DevAddr, Key};

/// Maximum length in bytes of the EUI prefix in a relay's filter rule: a full JoinEUI plus a full
/// DevEUI.
pub const FILTER_EUI_LEN_MAX: usize = 16;

/// The settings of the second wake-on-radio channel. The relay and the end device must use the same
/// settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SecondChannel {
    /// Selects the frequency offset between a wake-on-radio frame and its acknowledgement. The
    /// value is an index, 0..=7.
    pub ack_offset: u8,
    /// Data rate index of the second channel, 0..=15.
    pub data_rate: u8,
    /// Whether there is a second wake-on-radio channel: 0 for no, 1 for yes. The values 2 and 3 are
    /// reserved.
    pub index: u8,
    /// Frequency of the second channel in hertz.
    pub freq_hz: u32,
}

impl SecondChannel {
    fn read([low, high]: [u8; 2], freq: [u8; 3]) -> Self {
        Self {
            ack_offset: low & 0x07,
            data_rate: low >> 3 & 0x0F,
            index: low >> 7 | (high & 0x01) << 1,
            freq_hz: freq_from_bytes(freq),
        }
    }

    /// Packs `ack_offset`, `data_rate` and `index` into the low nine bits of the MAC command's
    /// two-byte settings field. The upper seven bits of the settings field are left at zero for the
    /// caller to fill in.
    const fn settings(&self) -> [u8; 2] {
        [
            self.ack_offset & 0x07 | (self.data_rate & 0x0F) << 3 | self.index << 7,
            self.index >> 1 & 0x01,
        ]
    }
}

/// The payload of a RelayConfReq, which configures how a relay listens for end devices.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RelayConf {
    /// Whether the relay forwards any frames.
    pub enabled: bool,
    /// Interval at which the relay listens for wake-on-radio frames. The values 0..=5 mean 1 s, 500
    /// ms, 250 ms, 100 ms, 50 ms and 20 ms. The values 6 and 7 are reserved.
    pub cad_periodicity: u8,
    /// Selects which default wake-on-radio channel the relay uses: 0 or 1.
    pub default_channel_index: u8,
    /// Settings of the second wake-on-radio channel.
    pub second_channel: SecondChannel,
}

impl RelayConf {
    pub(crate) fn read([low, high, f0, f1, f2]: [u8; 5]) -> Self {
        Self {
            enabled: high >> 5 & 1 == 1,
            cad_periodicity: high >> 2 & 0x07,
            default_channel_index: high >> 1 & 0x01,
            second_channel: SecondChannel::read([low, high], [f0, f1, f2]),
        }
    }

    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        let [low, high] = self.second_channel.settings();
        out.push(low);
        out.push(
            high | (self.default_channel_index & 0x01) << 1
                | (self.cad_periodicity & 0x07) << 2
                | u8::from(self.enabled) << 5,
        );
        out.extend_from_slice(&freq_to_bytes(self.second_channel.freq_hz));
    }
}

/// The modes that control whether an end device sends its uplinks through a relay.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RelayActivation {
    /// The end device never sends through a relay.
    Disabled,
    /// The end device always sends through a relay.
    Enabled,
    /// The end device switches to a relay after several unanswered uplinks; `smart_enable_level`
    /// sets how many.
    Dynamic,
    /// The end device makes its own decision about when to send through a relay.
    EndDevice,
}

/// The payload of an EndDeviceConfReq, which configures how an end device uses a relay.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EndDeviceConf {
    /// Selects when the end device uses the relay for its uplinks.
    pub activation: RelayActivation,
    /// In [`RelayActivation::Dynamic`] mode, selects how many uplinks must go unanswered before the
    /// end device switches to the relay. The values 0..=3 select a threshold of 8, 16, 32 or 64
    /// unanswered uplinks.
    pub smart_enable_level: u8,
    /// If this many uplinks receive no wake-on-radio acknowledgement, the end device sends one
    /// uplink directly, bypassing the relay. The range is 0..=63. With a `backoff` of 0, the end
    /// device always uses the relay.
    pub backoff: u8,
    /// Settings of the second wake-on-radio channel.
    pub second_channel: SecondChannel,
}

impl EndDeviceConf {
    pub(crate) fn read([mode, low, high, f0, f1, f2]: [u8; 6]) -> Self {
        Self {
            activation: match mode >> 2 & 0x03 {
                0 => RelayActivation::Disabled,
                1 => RelayActivation::Enabled,
                2 => RelayActivation::Dynamic,
                _ => RelayActivation::EndDevice,
            },
            smart_enable_level: mode & 0x03,
            backoff: high >> 1 & 0x3F,
            second_channel: SecondChannel::read([low, high], [f0, f1, f2]),
        }
    }

    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        let [low, high] = self.second_channel.settings();
        out.push((self.activation as u8) << 2 | self.smart_enable_level & 0x03);
        out.push(low);
        out.push(high | (self.backoff & 0x3F) << 1);
        out.extend_from_slice(&freq_to_bytes(self.second_channel.freq_hz));
    }
}

/// The action that a relay takes on join-requests that match a filter rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FilterAction {
    /// Removes the join-request filter rule at the given index.
    NoRule,
    /// The relay forwards join-requests that match the rule.
    Forward,
    /// The relay drops join-requests that match the rule.
    Filter,
    /// A value that the specification reserves.
    Reserved,
}

/// The payload of a FilterListReq: one rule that tells a relay how to filter join-requests by
/// JoinEUI and DevEUI.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FilterRule {
    /// Index of the rule, 0..=15. Rule 0 matches every join-request.
    pub index: u8,
    /// Specifies what the relay does when a join-request matches this rule.
    pub action: FilterAction,
    eui: [u8; FILTER_EUI_LEN_MAX],
    eui_len: u8,
}

impl FilterRule {
    /// Creates a rule that matches a join-request if the concatenation of its JoinEUI and DevEUI
    /// starts with `eui`. The bytes of `eui` are in the order in which EUIs are usually written,
    /// most significant first. Only the first sixteen bytes of `eui` are used.
    pub fn new(index: u8, action: FilterAction, eui: &[u8]) -> Self {
        let mut kept = [0; FILTER_EUI_LEN_MAX];
        let mut eui_len = 0;
        for (to, from) in kept.iter_mut().zip(eui) {
            *to = *from;
            eui_len += 1;
        }
        Self { index, action, eui: kept, eui_len }
    }

    /// Returns the rule's prefix, most significant byte first. The prefix is 0 to 16 bytes long,
    /// because it can cover both the JoinEUI and the DevEUI. A join-request matches the rule if the
    /// concatenation of its JoinEUI and DevEUI starts with this prefix.
    pub fn eui(&self) -> &[u8] {
        &self.eui[..usize::from(self.eui_len)]
    }

    pub(crate) fn read(cid: u8, after: &[u8]) -> Result<(Self, &[u8]), MacCommandError> {
        let ([low, high], rest) = take::<2>(cid, after)?;
        let len = usize::from(low & 0x1F);
        if len > FILTER_EUI_LEN_MAX {
            return Err(MacCommandError::InnerLength { cid, seen: len, max: FILTER_EUI_LEN_MAX });
        }
        let Some((eui, rest)) = rest.split_at_checked(len) else {
            return Err(MacCommandError::Truncated { cid, wanted: 2 + len, left: after.len() });
        };
        let action = match low >> 5 & 0x03 {
            0 => FilterAction::NoRule,
            1 => FilterAction::Forward,
            2 => FilterAction::Filter,
            _ => FilterAction::Reserved,
        };
        let mut rule = Self::new(low >> 7 | (high & 0x07) << 1, action, eui);
        rule.eui[..len].reverse();
        Ok((rule, rest))
    }

    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        out.push(self.eui_len | (self.action as u8) << 5 | self.index << 7);
        out.push(self.index >> 1 & 0x07);
        out.extend(self.eui().iter().rev());
    }
}

/// The payload of an UpdateUplinkListReq, which describes one end device whose uplinks a relay
/// should forward.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UplinkListEntry {
    /// Index of the entry in the relay's list, 0..=15.
    pub index: u8,
    /// Number of uplinks per hour that the relay forwards for this end device, 0..=62. The value 63
    /// means no limit.
    pub reload_rate: u8,
    /// The relay limits this end device's uplinks with a token bucket, and this field selects the
    /// bucket's size. The bucket holds 1 hour of tokens (code 0), 2 hours (code 1), 4 hours
    /// (code 2) or 12 hours (code 3).
    pub bucket_size: u8,
    /// Address of the end device.
    pub dev_addr: DevAddr,
    /// The end device's frame counter for wake-on-radio frames.
    pub wfcnt: u32,
    /// The end device's root key for wake-on-radio (RootWorSKey).
    pub root_wor_s_key: Key,
}

impl UplinkListEntry {
    pub(crate) fn read(payload: [u8; 26]) -> Self {
        let [index, limit, a0, a1, a2, a3, w0, w1, w2, w3, key @ ..] = payload;
        Self {
            index: index & 0x0F,
            reload_rate: limit & 0x3F,
            bucket_size: limit >> 6,
            dev_addr: DevAddr::from_le_bytes([a0, a1, a2, a3]),
            wfcnt: u32::from_le_bytes([w0, w1, w2, w3]),
            root_wor_s_key: Key::from_bytes(key),
        }
    }

    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        out.push(self.index & 0x0F);
        out.push(self.reload_rate & 0x3F | self.bucket_size << 6);
        out.extend_from_slice(&self.dev_addr.to_le_bytes());
        out.extend_from_slice(&self.wfcnt.to_le_bytes());
        out.extend_from_slice(self.root_wor_s_key.expose());
    }
}

/// Specifies how a relay resets its rate-limiting token buckets when it receives new forwarding
/// limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ResetLimitCounter {
    /// The relay empties each of its rate-limiting token buckets.
    ToZero,
    /// The relay resets each token bucket so that it contains one hour's worth of tokens
    /// (`reload_rate`).
    ToReloadRate,
    /// The relay fills each of its rate-limiting token buckets to capacity.
    ToMax,
    /// The relay leaves the number of tokens in each bucket unchanged.
    Keep,
}

/// One rate limit of a relay, expressed as the size and refill rate of a token bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ForwardLimit {
    /// Number of tokens added to the bucket per hour, 0..=126. The value 127 means no limit.
    pub reload_rate: u8,
    /// A two-bit code that selects the size of the rate limiter's token bucket. The bucket holds 1
    /// hour of tokens (code 0), 2 hours (code 1), 4 hours (code 2) or 12 hours (code 3).
    pub bucket_size: u8,
}

/// The payload of a ConfigureFwdLimitReq, which sets rate limits on the frames that a relay
/// forwards.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ForwardLimits {
    /// Selects how a relay resets its token buckets when it receives new rate limits.
    pub reset: ResetLimitCounter,
    /// Rate limit for the join-requests that the relay forwards.
    pub join_req: ForwardLimit,
    /// Rate limit for the NotifyNewEndDeviceReq commands that the relay itself sends.
    pub notify: ForwardLimit,
    /// Combined rate limit for the uplinks that the relay forwards from all end devices.
    pub global_uplink: ForwardLimit,
    /// Overall rate limit for all frames that the relay forwards.
    pub overall: ForwardLimit,
}

impl ForwardLimits {
    pub(crate) fn read([r0, r1, r2, r3, sizes]: [u8; 5]) -> Self {
        let limit = |reload_rate, shift: u32| ForwardLimit {
            reload_rate,
            bucket_size: sizes >> shift & 0x03,
        };
        Self {
            reset: match r3 >> 4 & 0x03 {
                0 => ResetLimitCounter::ToZero,
                1 => ResetLimitCounter::ToReloadRate,
                2 => ResetLimitCounter::ToMax,
                _ => ResetLimitCounter::Keep,
            },
            overall: limit(r0 & 0x7F, 0),
            global_uplink: limit(r0 >> 7 | (r1 & 0x3F) << 1, 2),
            notify: limit(r1 >> 6 | (r2 & 0x1F) << 2, 4),
            join_req: limit(r2 >> 5 | (r3 & 0x0F) << 3, 6),
        }
    }

    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        let rate = |limit: ForwardLimit, shift: u32| u32::from(limit.reload_rate & 0x7F) << shift;
        let size = |limit: ForwardLimit, shift: u32| (limit.bucket_size & 0x03) << shift;
        let rates = rate(self.overall, 0)
            | rate(self.global_uplink, 7)
            | rate(self.notify, 14)
            | rate(self.join_req, 21)
            | u32::from(self.reset as u8) << 28;
        out.extend_from_slice(&rates.to_le_bytes());
        out.push(
            size(self.overall, 0)
                | size(self.global_uplink, 2)
                | size(self.notify, 4)
                | size(self.join_req, 6),
        );
    }
}

/// The payload of a NotifyNewEndDeviceReq, which a relay sends when it hears an unknown end device.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NewEndDevice {
    /// Address of the unknown end device.
    pub dev_addr: DevAddr,
    /// Signal-to-noise ratio of the wake-on-radio frame in dB. The encoder clamps the
    /// signal-to-noise ratio to -20..=11 dB.
    pub wor_snr_db: i8,
    /// Signal strength of the wake-on-radio frame in dBm. The encoder clamps the signal strength to
    /// -142..=-15 dBm.
    pub wor_rssi_dbm: i16,
}

impl NewEndDevice {
    pub(crate) fn read([a0, a1, a2, a3, low, high]: [u8; 6]) -> Self {
        let rssi = low >> 5 | (high & 0x0F) << 3;
        Self {
            dev_addr: DevAddr::from_le_bytes([a0, a1, a2, a3]),
            wor_snr_db: (low & 0x1F).cast_signed() - 20,
            wor_rssi_dbm: -15 - i16::from(rssi),
        }
    }

    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        let snr = (self.wor_snr_db.clamp(-20, 11) + 20).unsigned_abs();
        let rssi = (self.wor_rssi_dbm.clamp(-142, -15) + 15).unsigned_abs();
        let power = u16::from(snr) | rssi << 5;
        out.extend_from_slice(&self.dev_addr.to_le_bytes());
        out.extend_from_slice(&power.to_le_bytes());
    }
}
