//! Decodes and encodes an `rxpk` object, which describes one frame that a gateway received.
//!
//! Only the fields `data`, `freq` and `datr` are required. If an optional field has no valid value,
//! the frame is still accepted. A corrupted payload is detected later, by the MIC check. Gateways
//! with several antennas add `rsig`, which contains the signal strength and SNR at each antenna.
//!
//! Source: PROTOCOL.TXT §4 (packet_forwarder 4.0.1). The decoder also takes two other forwarders
//! into account: things4u/ESP-1ch-Gateway (`src/_txRx.ino`) and tftelkamp/single_chan_pkt_fwd
//! (`main.cpp`). ESP-1ch-Gateway sends numbers as strings, and sets `size` to the length of the
//! base64 string.

use std::fmt::Write as _;

use bytes::Bytes;
use clock::{GpsTime, Instant, WallTime};
use lorawan::{CrcStatus, GatewayEui, Modulation, RxExtras, Uplink};

use super::context;
use super::fields::Fields;
use super::radio::{
    PayloadFault, encode_modulation, encode_payload, megahertz, received_hertz,
    received_modulation, received_payload, rounded,
};
use super::stat::parse_time;
use crate::values::fine_time;

/// Upper limit for a GPS timestamp from a gateway, in milliseconds since the GPS epoch. This GPS
/// timestamp corresponds to a date in the year 2106.
const TMMS_MAX: u64 = 4_000_000_000_000;

/// Upper limit for a UTC timestamp from a gateway, in microseconds since the Unix epoch. This Unix
/// timestamp corresponds to a date in the year 2106.
const UNIX_MICROS_MAX: i64 = 4_300_000_000_000_000;

/// The error for a single invalid frame in a PUSH_DATA. Rejecting one frame does not affect the
/// rest of the datagram.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RxpkError {
    /// The radio found the PHY checksum wrong (`stat` is -1).
    #[error("the frame's checksum is wrong")]
    CrcBad,
    /// The `rxpk` is not a JSON object.
    #[error("an rxpk is not an object")]
    NoObject,
    /// The `rxpk` has no usable value for a required field. An array, an object, or a duplicate
    /// field with conflicting values is treated as missing.
    #[error("{0} is missing")]
    Missing(&'static str),
    /// The frequency `freq` is outside of the range of LoRa radios.
    #[error("freq {0} is out of range")]
    Frequency(String),
    /// `datr` and `codr` describe a modulation that Tern does not know.
    #[error("unknown data rate {0}")]
    Modulation(String),
    /// `data` is not base64.
    #[error("data is not base64")]
    Base64,
    /// The payload in the `data` field is empty, or is too long for a LoRa frame.
    #[error("a PHYPayload cannot have {0} bytes")]
    PayloadLength(usize),
    /// The datagram contains more than 255 frames, which no packet forwarder sends. The server
    /// processes the first 255 frames in the datagram, and discards the rest.
    #[error("too many frames in one datagram")]
    TooMany,
}

impl RxpkError {
    /// The label of this error in the metric that counts refused frames.
    pub const fn reason(&self) -> &'static str {
        match self {
            Self::CrcBad => "crc_bad",
            Self::NoObject | Self::Missing(_) => "fields",
            Self::Frequency(_) => "frequency",
            Self::Modulation(_) => "modulation",
            Self::Base64 => "base64",
            Self::PayloadLength(_) => "payload_length",
            Self::TooMany => "too_many",
        }
    }
}

impl From<PayloadFault> for RxpkError {
    fn from(fault: PayloadFault) -> Self {
        match fault {
            PayloadFault::Base64 => Self::Base64,
            PayloadFault::Length(len) | PayloadFault::Size { seen: len, .. } => {
                Self::PayloadLength(len)
            }
        }
    }
}

/// One received frame. The fields have the same meaning as the fields of [`Uplink`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rxpk {
    /// The complete PHYPayload, 1 to 255 bytes.
    pub phy_payload: Bytes,
    /// UTC time of the reception, from a gateway with GPS.
    pub gateway_time: Option<WallTime>,
    /// GPS time of the reception, in whole milliseconds.
    pub gps_time: Option<GpsTime>,
    /// `delayed`, with which Kerlink's forwarder marks the frames of its backlog.
    pub is_stored: bool,
    /// Frequency in hertz.
    pub frequency_hz: u32,
    /// The modulation of the frame.
    pub modulation: Modulation,
    /// Signal strength in dBm; `None` if missing or out of range.
    pub rssi_dbm: Option<i16>,
    /// Signal-to-noise ratio in tenths of a decibel; 0 for FSK and LR-FHSS, `None` if missing or
    /// out of range.
    pub snr_ddb: Option<i16>,
    /// Number of the IF channel; 0 if missing.
    pub channel: u8,
    /// Number of the RF chain; 0 if missing.
    pub rf_chain: u8,
    /// Number of the antenna with the best signal; 0 if missing.
    pub antenna: u8,
    /// `brd`: the concentrator board, on a gateway that has several.
    pub board: Option<u32>,
    /// Value of the concentrator's counter at the end of the frame, in microseconds; `None` if
    /// missing.
    pub tmst: Option<u32>,
    /// Result of the PHY checksum; [`CrcStatus::None`] if missing.
    pub crc: CrcStatus,
    /// The fine timestamp (`ftime`), `meta` and the board.
    pub extras: Option<Box<RxExtras>>,
}

/// Signal strength and SNR at the antenna with the best signal.
struct Signal {
    rssi_dbm: Option<i16>,
    snr_ddb: Option<i16>,
    channel: Option<u8>,
    antenna: Option<u8>,
    /// Nanoseconds since the last full second of GPS time.
    fine_nanos: Option<u64>,
}

impl Rxpk {
    /// Decodes one object of the `rxpk` array.
    pub(crate) fn parse(fields: &Fields<'_>) -> Result<Self, RxpkError> {
        let crc = match fields.whole("stat") {
            Some(-1) => return Err(RxpkError::CrcBad),
            Some(1) => CrcStatus::Ok,
            Some(_) | None => CrcStatus::None,
        };
        let needed = |name| fields.text(name).ok_or(RxpkError::Missing(name));
        let (freq, datr, data) = (needed("freq")?, needed("datr")?, needed("data")?);
        let frequency_hz = fields.real("freq").and_then(received_hertz);
        let frequency_hz = frequency_hz.ok_or_else(|| RxpkError::Frequency(quoted(&freq)))?;
        let modulation = received_modulation(&datr, fields.text("codr").as_deref())
            .ok_or_else(|| RxpkError::Modulation(quoted(&datr)))?;
        let signal = best_signal(fields, modulation);
        let gps_millis = fields.whole::<u64>("tmms").filter(|millis| *millis <= TMMS_MAX);
        let fine_nanos = signal.fine_nanos.or(fields.whole("ftime"));
        let extras = RxExtras {
            fine_gps_nanos: gps_millis.and_then(|millis| fine_time(millis * 1_000, fine_nanos?)),
            location: None,
            metadata: fields.pairs("meta"),
            board: fields.whole("brd").unwrap_or(0),
            relay: None,
            partner: None,
        };
        Ok(Self {
            phy_payload: received_payload(&data)?,
            gateway_time: fields.text("time").as_deref().and_then(plausible_time),
            gps_time: gps_millis.map(|millis| GpsTime::from_micros(millis * 1_000)),
            is_stored: fields.text("delayed").as_deref() == Some("true"),
            frequency_hz,
            modulation,
            rssi_dbm: signal.rssi_dbm,
            snr_ddb: signal.snr_ddb,
            channel: signal.channel.or(fields.whole("chan")).unwrap_or(0),
            rf_chain: fields.whole("rfch").unwrap_or(0),
            antenna: signal.antenna.or(fields.whole("ant")).unwrap_or(0),
            board: fields.whole("brd"),
            tmst: fields.counter("tmst"),
            crc,
            extras: extras.boxed(),
        })
    }

    /// Converts the received frame to an [`Uplink`], the type that all gateway protocols share.
    ///
    /// * `received_at`: when this node received the datagram.
    /// * `source`: what tells the packet forwarder apart from others with the same EUI.
    pub(crate) fn into_uplink(
        self,
        gateway: GatewayEui,
        received_at: Instant,
        source: Bytes,
    ) -> Uplink {
        let context = context::join(source, self.board);
        Uplink {
            phy_payload: self.phy_payload,
            gateway,
            received_at,
            gateway_time: self.gateway_time,
            gps_time: self.gps_time,
            is_stored: self.is_stored,
            frequency_hz: self.frequency_hz,
            modulation: self.modulation,
            rssi_dbm: self.rssi_dbm,
            snr_ddb: self.snr_ddb,
            channel: self.channel,
            rf_chain: self.rf_chain,
            antenna: self.antenna,
            tmst: self.tmst,
            crc: self.crc,
            context,
            extras: self.extras,
        }
    }

    /// Encodes the object as lora_pkt_fwd does: with the same order of keys, and without spaces.
    pub(crate) fn encode(&self, json: &mut String) {
        json.push('{');
        if let Some(tmst) = self.tmst {
            let _ = write!(json, r#""tmst":{tmst},"#);
        }
        if let Some(time) = self.gateway_time {
            let _ = write!(json, r#""time":"{time}","#);
        }
        if let Some(gps_time) = self.gps_time {
            let _ = write!(json, r#""tmms":{},"#, gps_time.as_micros() / 1_000);
        }
        if self.is_stored {
            json.push_str(r#""delayed":true,"#);
        }
        let _ = write!(json, r#""chan":{},"rfch":{}"#, self.channel, self.rf_chain);
        if self.antenna != 0 {
            let _ = write!(json, r#","ant":{}"#, self.antenna);
        }
        if let Some(board) = self.board {
            let _ = write!(json, r#","brd":{board}"#);
        }
        let stat = match self.crc {
            CrcStatus::Ok => 1,
            CrcStatus::Bad => -1,
            CrcStatus::None => 0,
        };
        let frequency = megahertz(self.frequency_hz);
        let modulation = encode_modulation(self.modulation);
        let _ = write!(json, r#","freq":{frequency},"stat":{stat},{modulation}"#);
        if let (Some(snr_ddb), Modulation::Lora { .. }) = (self.snr_ddb, self.modulation) {
            let sign = if snr_ddb < 0 { "-" } else { "" };
            let tenths = snr_ddb.unsigned_abs();
            let _ = write!(json, r#","lsnr":{sign}{}.{}"#, tenths / 10, tenths % 10);
        }
        let (size, data) = (self.phy_payload.len(), encode_payload(&self.phy_payload));
        if let Some(rssi_dbm) = self.rssi_dbm {
            let _ = write!(json, r#","rssi":{rssi_dbm}"#);
        }
        let _ = write!(json, r#","size":{size},"data":"{data}"}}"#);
    }
}

/// Sanitises a string from a gateway so that an error message can quote it. Removes control
/// characters, and keeps at most 60 characters.
fn quoted(text: &str) -> String {
    text.chars().filter(|letter| !letter.is_control()).take(60).collect()
}

/// Returns the signal with the highest SNR. If several signals have the same SNR, the one with the
/// highest RSSI wins. The function compares the `rxpk`'s top-level SNR and RSSI with the
/// per-antenna values in its `rsig` array.
fn best_signal(fields: &Fields<'_>, modulation: Modulation) -> Signal {
    let has_snr = matches!(modulation, Modulation::Lora { .. });
    let of_antenna = |antenna: Fields<'_>| Signal {
        channel: antenna.whole("chan"),
        antenna: antenna.whole("ant"),
        fine_nanos: antenna.whole("ftime"),
        ..Signal::new(antenna.real("rssic"), antenna.real("lsnr"), has_snr)
    };
    let own = Signal::new(fields.real("rssi"), fields.real("lsnr"), has_snr);
    fields.objects("rsig").map(of_antenna).fold(own, |best, next| {
        let better = (next.snr_ddb, next.rssi_dbm) > (best.snr_ddb, best.rssi_dbm);
        if better { next } else { best }
    })
}

/// Decodes a time; `None` if it is before the Unix epoch or after [`UNIX_MICROS_MAX`].
fn plausible_time(text: &str) -> Option<WallTime> {
    parse_time(text).filter(|time| (0..=UNIX_MICROS_MAX).contains(&time.unix_micros()))
}

impl Signal {
    fn new(rssi: Option<f64>, snr: Option<f64>, has_snr: bool) -> Self {
        let within = |value: Option<f64>, factor: f64, min, max| {
            let whole = rounded(value? * factor, min, max)?;
            i16::try_from(whole).ok()
        };
        let snr_ddb = within(snr, 10.0, -1_000.0, 1_000.0);
        Self {
            rssi_dbm: within(rssi, 1.0, -300.0, 100.0),
            snr_ddb: if has_snr { snr_ddb } else { Some(0) },
            channel: None,
            antenna: None,
            fine_nanos: None,
        }
    }
}
