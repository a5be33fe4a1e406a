//! The types that carry frames between the gateway protocol adapters and the network server. All
//! gateway protocol adapters use the same frame types.

use bytes::Bytes;
use clock::{Duration, GpsTime, Instant, WallTime};

use minicbor::{Decode, Encode};

use crate::{DevAddr, DutyCycle, GatewayEui, RxExtras};

/// Maximum length of [`Uplink::context`] and [`Downlink::context`], in bytes.
pub const CONTEXT_LEN_MAX: usize = 64;

/// The modulation of a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
pub enum Modulation {
    /// LoRa modulation.
    #[n(0)]
    Lora {
        /// Spreading factor, 5..=12.
        #[n(0)]
        spreading_factor: u8,
        /// Bandwidth in hertz.
        #[n(1)]
        bandwidth_hz: u32,
        /// Code rate of the LoRa forward error correction.
        #[n(2)]
        code_rate: CodeRate,
    },
    /// Frequency shift keying (FSK).
    #[n(1)]
    Fsk {
        /// Bit rate in bits per second.
        #[n(0)]
        bitrate_bps: u32,
        /// Frequency deviation in hertz.
        #[n(1)]
        deviation_hz: u32,
    },
    /// Long-range frequency hopping spread spectrum (LR-FHSS), which is used only for uplinks.
    #[n(2)]
    LrFhss {
        /// Width of the channel within which the transmission hops, in hertz: 137,000, 336,000 or
        /// 1,523,000.
        #[n(0)]
        channel_width_hz: u32,
        /// Code rate of the LR-FHSS forward error correction.
        #[n(1)]
        code_rate: LrFhssCodeRate,
    },
}

/// The code rate of the forward error correction in LR-FHSS.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
#[cbor(index_only)]
pub enum LrFhssCodeRate {
    /// A code rate of 1/3, also written 2/6.
    #[n(0)]
    OneThird,
    /// A code rate of 2/3, also written 4/6.
    #[n(1)]
    TwoThirds,
}

/// The code rate of the forward error correction in LoRa.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
#[cbor(index_only)]
pub enum CodeRate {
    /// A code rate of 4/5, which LoRaWAN uses.
    #[n(0)]
    Cr45,
    /// A code rate of 4/6.
    #[n(1)]
    Cr46,
    /// A code rate of 4/7.
    #[n(2)]
    Cr47,
    /// A code rate of 4/8.
    #[n(3)]
    Cr48,
}

/// The result of the radio's PHY checksum (CRC) check on a received frame, as reported by the
/// gateway.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode)]
#[cbor(index_only)]
pub enum CrcStatus {
    /// The PHY checksum is correct.
    #[n(0)]
    Ok,
    /// The PHY checksum is wrong, so the frame is dropped.
    #[n(1)]
    Bad,
    /// The frame has no PHY checksum.
    #[n(2)]
    None,
}

/// A frame as received by one gateway.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Uplink {
    /// The whole PHYPayload of the received frame.
    pub phy_payload: Bytes,
    /// The gateway that heard the frame.
    pub gateway: GatewayEui,
    /// Time at which the frame arrived at this node, according to the node's monotonic clock.
    pub received_at: Instant,
    /// Time at which the gateway received the frame, according to the gateway's own clock; `None`
    /// if the gateway did not report a time.
    pub gateway_time: Option<WallTime>,
    /// GPS time at which the gateway received the frame; `None` if the gateway did not report a GPS
    /// time.
    pub gps_time: Option<GpsTime>,
    /// Whether the gateway says that it has stored the frame while it had no line.
    pub is_stored: bool,
    /// Frequency of the frame in hertz, as the gateway reports it.
    pub frequency_hz: u32,
    /// The modulation of the frame.
    pub modulation: Modulation,
    /// Signal strength in dBm; `None` if the gateway did not report the RSSI.
    pub rssi_dbm: Option<i16>,
    /// Signal-to-noise ratio in tenths of a decibel, or 0 for FSK; `None` if the gateway did not
    /// report the SNR.
    pub snr_ddb: Option<i16>,
    /// Index of the IF channel on which the gateway received the frame.
    pub channel: u8,
    /// Index of the RF chain on which the gateway received the frame. Some RF chains can only
    /// receive, so a downlink might need a different chain than the uplink; see
    /// [`Downlink::rf_chain`].
    pub rf_chain: u8,
    /// Index of the antenna on which the gateway received the frame.
    pub antenna: u8,
    /// Value of the concentrator's counter at the end of the frame, in microseconds. The
    /// concentrator's counter wraps every 71.6 minutes. The concentrator timestamp has its own
    /// field, outside the opaque `context` bytes, because the network server reads the timestamp.
    /// `None` if the gateway does not report a concentrator timestamp. Without a concentrator
    /// timestamp, the gateway cannot send downlinks in a receive window.
    pub tmst: Option<u32>,
    /// Result of the gateway's check of the PHY checksum.
    pub crc: CrcStatus,
    /// Opaque bytes that the gateway protocol adapter attaches to the uplink for its own use. A
    /// downlink that responds to this uplink must copy the uplink's `context` bytes into
    /// [`Downlink::context`]. Only the gateway protocol adapter interprets the `context` bytes. The
    /// `context` field holds at most [`CONTEXT_LEN_MAX`] bytes, and is empty if the gateway
    /// protocol needs no extra data.
    pub context: Bytes,
    /// What only some gateways tell.
    pub extras: Option<Box<RxExtras>>,
}

/// The time at which a gateway sends a downlink.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DownlinkTiming {
    /// The gateway sends the downlink as soon as it can.
    Immediately,
    /// The gateway transmits after a fixed delay, which starts at the end of an uplink. The gateway
    /// times the downlink with its concentrator's counter.
    Delay {
        /// The concentrator's counter value when the gateway finished receiving the uplink
        /// ([`Uplink::tmst`]), in microseconds.
        tmst: u32,
        /// Time from the end of the uplink to the start of the downlink.
        delay: Duration,
    },
    /// The gateway sends the downlink at this GPS time.
    Gps(GpsTime),
}

/// A frame for one gateway to transmit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Downlink {
    /// Identifies this transmission in the gateway's [`TxAck`]. The `downlink_id` is unique among
    /// the downlinks that are awaiting an acknowledgement from the same gateway.
    pub downlink_id: u32,
    /// The gateway that sends the frame.
    pub gateway: GatewayEui,
    /// The whole PHYPayload of the downlink.
    pub phy_payload: Bytes,
    /// The time at which the gateway sends the frame.
    pub timing: DownlinkTiming,
    /// Frequency of the downlink in hertz.
    pub frequency_hz: u32,
    /// The modulation of the downlink.
    pub modulation: Modulation,
    /// Radiated power (EIRP) of the downlink in dBm. The EIRP includes the antenna gain, which the
    /// gateway protocol adapter subtracts later.
    pub eirp_dbm: i8,
    /// Index of the RF chain on which the gateway sends the frame.
    pub rf_chain: u8,
    /// Index of the antenna on which the gateway sends the frame.
    pub antenna: u8,
    /// The device's DevAddr, or `None` if the device has no address yet. This field is used only
    /// for tracing.
    pub dev_addr: Option<DevAddr>,
    /// The [`Uplink::context`] of the uplink that this downlink answers; empty if there is no such
    /// uplink.
    pub context: Bytes,
    /// The [`Uplink::received_at`] of the uplink that this downlink answers, on this node's clock;
    /// `None` if there is no such uplink, or if the time is not known.
    pub uplink_at: Option<Instant>,
    /// The limit that the gateway must keep in this sub-band; `None` if none is enforced.
    pub duty_cycle: Option<DutyCycle>,
    /// RX2, which the gateway tries by itself if it cannot send in this window.
    pub second_window: Option<SecondWindow>,
}

/// The window that opens one second after that of a [`Downlink`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SecondWindow {
    /// Identifies it in a [`TxAck`], which so tells the window that was used.
    #[n(0)]
    pub downlink_id: u32,
    /// Centre frequency in hertz.
    #[n(1)]
    pub frequency_hz: u32,
    /// Its modulation.
    #[n(2)]
    pub modulation: Modulation,
    /// Radiated power in dBm.
    #[n(3)]
    pub eirp_dbm: i8,
    /// The limit that is enforced in its sub-band.
    #[n(4)]
    pub duty_cycle: Option<DutyCycle>,
}

impl Downlink {
    /// Returns the same frame as a downlink in its second window.
    #[must_use]
    pub fn second(&self) -> Option<Self> {
        let DownlinkTiming::Delay { tmst, delay } = self.timing else { return None };
        let SecondWindow { downlink_id, frequency_hz, modulation, eirp_dbm, duty_cycle } =
            self.second_window?;
        Some(Self {
            downlink_id,
            timing: DownlinkTiming::Delay { tmst, delay: delay + Duration::from_secs(1) },
            frequency_hz,
            modulation,
            eirp_dbm,
            duty_cycle,
            second_window: None,
            ..self.clone()
        })
    }

    /// Returns when it begins on this node's clock, if it answers an uplink.
    #[must_use]
    pub fn starts_at(&self) -> Option<Instant> {
        let DownlinkTiming::Delay { delay, .. } = self.timing else { return None };
        Some(self.uplink_at? + delay)
    }

    /// Time on air of the frame.
    #[must_use]
    pub fn airtime(&self) -> Duration {
        crate::airtime(
            self.modulation,
            u8::try_from(self.phy_payload.len()).unwrap_or(u8::MAX),
            false,
        )
    }
}

/// The outcome of a [`Downlink`]. The variant names follow the Semtech UDP protocol and
/// ChirpStack's `gw.proto`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
#[cbor(index_only)]
pub enum TxStatus {
    /// The gateway has accepted the frame.
    #[n(0)]
    Ok,
    /// The downlink reached the gateway too late to be sent on time.
    #[n(1)]
    TooLate,
    /// The downlink reached the gateway too early, or its scheduled time has already passed. Some
    /// packet forwarders also report TOO_EARLY for a frame that arrives too late.
    #[n(2)]
    TooEarly,
    /// The frame would overlap another frame.
    #[n(3)]
    CollisionPacket,
    /// The frame would overlap a beacon.
    #[n(4)]
    CollisionBeacon,
    /// The radio cannot send on this frequency.
    #[n(5)]
    TxFreq,
    /// The radio cannot send at this power.
    #[n(6)]
    TxPower,
    /// The downlink is scheduled for a GPS time, but the gateway is not synchronised to GPS.
    #[n(7)]
    GpsUnlocked,
    /// The gateway's queue of downlinks is full.
    #[n(8)]
    QueueFull,
    /// The gateway reported some other error.
    #[n(9)]
    InternalError,
    /// The frame would take the gateway beyond its duty cycle.
    #[n(10)]
    DutyCycleOverflow,
}

/// A gateway's response to a [`Downlink`]. The response reports whether the gateway accepted the
/// downlink for transmission.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TxAck {
    /// The gateway that sent this acknowledgement.
    pub gateway: GatewayEui,
    /// The [`Downlink::downlink_id`] of the transmission.
    pub downlink_id: u32,
    /// The outcome of the downlink.
    pub status: TxStatus,
}
