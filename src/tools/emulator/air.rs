//! Models the radio transmission of a LoRaWAN frame, including its time on air ([`airtime`]).

use bytes::Bytes;
use clock::{Duration, Instant};
use lorawan::Modulation;

pub use lorawan::airtime;

/// A single frame transmitted over the radio.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OnAir {
    /// The complete PHYPayload.
    pub phy_payload: Bytes,
    /// Frequency in hertz.
    pub frequency_hz: u32,
    /// The modulation of the frame.
    pub modulation: Modulation,
    /// Whether the polarity is inverted, as it is for downlinks. Inverted polarity keeps devices
    /// from receiving each other's uplinks.
    pub inverted_polarity: bool,
    /// Radiated power (EIRP) in dBm.
    pub eirp_dbm: i8,
    /// The time at which the transmission begins.
    pub starts_at: Instant,
    /// Airtime of the frame.
    pub airtime: Duration,
}

impl OnAir {
    /// Returns the time at which the transmission ends.
    pub fn ends_at(&self) -> Instant {
        self.starts_at + self.airtime
    }
}

/// Signal strength and quality with which a frame is received.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Signal {
    /// RSSI in dBm.
    pub rssi_dbm: i16,
    /// Signal-to-noise ratio in tenths of a decibel.
    pub snr_ddb: i16,
}
