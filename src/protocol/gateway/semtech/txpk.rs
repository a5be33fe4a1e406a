//! Decodes and encodes the body of a PULL_RESP, which contains one frame to send.
//!
//! Source: PROTOCOL.TXT §6 (packet_forwarder 4.0.1). The list of required fields comes from the
//! source code of lora_pkt_fwd.

use std::borrow::Cow;
use std::fmt::Write as _;

use bytes::Bytes;
use clock::GpsTime;
use lorawan::Modulation;
use serde::Deserialize;
use serde_json::value::RawValue;

use super::datagram::{
    DatagramError, Version, from_object, json_error, json_text, pull_resp_header,
};
use super::radio::{
    PayloadFault, decode_payload, encode_modulation, encode_payload, hertz, megahertz,
    parse_modulation, rounded,
};

/// The time at which the gateway must transmit a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TxTiming {
    /// `imme`: the gateway sends the frame as soon as possible.
    Immediately,
    /// `tmst`: the gateway sends the frame when the concentrator's counter reaches this value in
    /// microseconds.
    Counter(u32),
    /// `tmms`: the gateway sends the frame at this GPS time, in whole milliseconds.
    Gps(GpsTime),
}

/// The reason why a `txpk` cannot be sent.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TxpkError {
    /// The `txpk` contains none of the fields `imme`, `tmst` and `tmms`.
    #[error("imme, tmst and tmms are missing")]
    Timing,
    /// The frequency in `freq` is outside the range that LoRa radios support.
    #[error("freq {0} MHz is out of range")]
    Frequency(String),
    /// `modu`, `datr`, `codr` or `fdev` is missing or unknown.
    #[error("modu, datr, codr or fdev missing or unknown")]
    Modulation,
    /// The power `powe` is out of range.
    #[error("powe out of range")]
    Power,
    /// `data` is not base64.
    #[error("data is not base64")]
    Base64,
    /// The payload in the `data` field is empty, or too long for a LoRa frame.
    #[error("a PHYPayload cannot have {0} bytes")]
    PayloadLength(usize),
    /// `size` differs from the number of bytes in `data`.
    #[error("size says {declared}, data holds {seen}")]
    Size {
        /// The payload length declared in the `size` field.
        declared: u64,
        /// Number of bytes in `data`.
        seen: usize,
    },
}

impl From<PayloadFault> for TxpkError {
    fn from(fault: PayloadFault) -> Self {
        match fault {
            PayloadFault::Base64 => Self::Base64,
            PayloadFault::Length(len) => Self::PayloadLength(len),
            PayloadFault::Size { declared, seen } => Self::Size { declared, seen },
        }
    }
}

/// One frame for a forwarder to send.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Txpk {
    /// The time at which the forwarder must transmit the frame.
    pub timing: TxTiming,
    /// Frequency in hertz.
    pub frequency_hz: u32,
    /// `rfch`: the index of the RF chain that transmits the frame.
    pub rf_chain: u8,
    /// `ant`: the index of the antenna; omitted if it is 0 and there is no `board`.
    pub antenna: u8,
    /// `brd`: the concentrator board whose counter `tmst` refers to.
    pub board: Option<u32>,
    /// `powe`: power at the antenna's connector, in dBm.
    pub power_dbm: i8,
    /// Modulation of the frame.
    pub modulation: Modulation,
    /// `ipol`: whether the polarity is inverted, as in LoRaWAN downlinks.
    pub inverted_polarity: bool,
    /// `ncrc`: whether the frame has no PHY checksum, as in LoRaWAN downlinks.
    pub no_crc: bool,
    /// The complete PHYPayload, 1 to 255 bytes.
    pub phy_payload: Bytes,
}

#[derive(Deserialize)]
struct RawBody<'a> {
    #[serde(borrow)]
    txpk: RawTxpk<'a>,
}

#[derive(Deserialize)]
struct RawTxpk<'a> {
    imme: Option<bool>,
    tmst: Option<u32>,
    tmms: Option<u64>,
    freq: f64,
    rfch: u8,
    ant: Option<u8>,
    brd: Option<u32>,
    powe: Option<f64>,
    #[serde(borrow)]
    modu: Cow<'a, str>,
    #[serde(borrow)]
    datr: &'a RawValue,
    #[serde(borrow)]
    codr: Option<Cow<'a, str>>,
    fdev: Option<u32>,
    ipol: Option<bool>,
    ncrc: Option<bool>,
    size: u64,
    #[serde(borrow)]
    data: Cow<'a, str>,
}

impl RawTxpk<'_> {
    /// Returns the time at which the frame is to be transmitted. The field `imme` overrides `tmst`,
    /// and `tmst` overrides `tmms`.
    fn timing(&self) -> Option<TxTiming> {
        match (self.imme, self.tmst, self.tmms) {
            (Some(true), ..) => Some(TxTiming::Immediately),
            (_, Some(tmst), _) => Some(TxTiming::Counter(tmst)),
            (_, None, Some(millis)) => {
                millis.checked_mul(1_000).map(|micros| TxTiming::Gps(GpsTime::from_micros(micros)))
            }
            (_, None, None) => None,
        }
    }

    /// Returns the modulation, or `None` if a required field is missing. Semtech's lora_pkt_fwd
    /// requires `codr` for LoRa and `fdev` for FSK.
    fn modulation(&self) -> Option<Modulation> {
        let modulation =
            parse_modulation(Some(&self.modu), self.datr, self.codr.as_deref(), self.fdev)?;
        let stated = match modulation {
            Modulation::Lora { .. } => self.codr.is_some(),
            Modulation::Fsk { .. } => self.fdev.is_some(),
            // LR-FHSS exists only for uplinks.
            Modulation::LrFhss { .. } => false,
        };
        stated.then_some(modulation)
    }
}

impl Txpk {
    /// Decodes the body of a PULL_RESP, as a packet forwarder does. Missing fields get the packet
    /// forwarder's defaults: 0 dBm for `powe`, and false for `ncrc` and `ipol`.
    pub(crate) fn parse(body: &[u8]) -> Result<Self, DatagramError> {
        let text = json_text(body)?;
        let RawBody { txpk } = from_object(text).map_err(|error| json_error(&error))?;
        let power_dbm = rounded(txpk.powe.unwrap_or(0.0), -100.0, 100.0)
            .and_then(|power| i8::try_from(power).ok())
            .ok_or(TxpkError::Power)?;
        Ok(Self {
            timing: txpk.timing().ok_or(TxpkError::Timing)?,
            frequency_hz: hertz(txpk.freq)
                .ok_or_else(|| TxpkError::Frequency(format!("{:e}", txpk.freq)))?,
            rf_chain: txpk.rfch,
            antenna: txpk.ant.unwrap_or(0),
            board: txpk.brd,
            power_dbm,
            modulation: txpk.modulation().ok_or(TxpkError::Modulation)?,
            inverted_polarity: txpk.ipol.unwrap_or(false),
            no_crc: txpk.ncrc.unwrap_or(false),
            phy_payload: decode_payload(&txpk.data, Some(txpk.size)).map_err(TxpkError::from)?,
        })
    }

    /// Encodes a complete PULL_RESP.
    pub fn encode(&self, version: Version, token: u16) -> Vec<u8> {
        let mut json = String::with_capacity(256 + self.phy_payload.len() * 4 / 3);
        json.push_str(r#"{"txpk":{"#);
        let _ = match self.timing {
            TxTiming::Immediately => write!(json, r#""imme":true"#),
            TxTiming::Counter(tmst) => write!(json, r#""imme":false,"tmst":{tmst}"#),
            TxTiming::Gps(at) => {
                write!(json, r#""imme":false,"tmms":{}"#, at.as_micros() / 1_000)
            }
        };
        let frequency = megahertz(self.frequency_hz);
        let _ = write!(json, r#","freq":{frequency},"rfch":{}"#, self.rf_chain);
        if self.antenna != 0 || self.board.is_some() {
            let _ = write!(json, r#","ant":{}"#, self.antenna);
        }
        if let Some(board) = self.board {
            let _ = write!(json, r#","brd":{board}"#);
        }
        let modulation = encode_modulation(self.modulation);
        let _ = write!(json, r#","powe":{},{modulation}"#, self.power_dbm);
        if let Modulation::Fsk { deviation_hz, .. } = self.modulation {
            let _ = write!(json, r#","fdev":{deviation_hz}"#);
        }
        let (ipol, ncrc) = (self.inverted_polarity, self.no_crc);
        let (size, data) = (self.phy_payload.len(), encode_payload(&self.phy_payload));
        let _ = write!(json, r#","ipol":{ipol},"ncrc":{ncrc},"size":{size},"data":"{data}"}}}}"#);
        let mut datagram = pull_resp_header(version, token).to_vec();
        datagram.extend_from_slice(json.as_bytes());
        datagram
    }
}
