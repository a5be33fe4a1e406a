//! The body of a PUSH_DATA: received frames, statistics, or both.

use super::datagram::{DatagramError, Header, json_error, push_data_header};
use super::fields::{Fields, received_text};
use super::rxpk::{Rxpk, RxpkError};
use super::stat::Stat;

/// Maximum number of frames that are decoded from one datagram.
///
/// lora_pkt_fwd sends at most 8 frames in a datagram. The packet forwarder for the SX1302 sends up
/// to 255 frames in one datagram.
pub const RXPK_MAX: usize = 255;

/// The contents of a PUSH_DATA.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct PushData {
    /// Valid frames in their original order; at most [`RXPK_MAX`].
    pub rxpks: Vec<Rxpk>,
    /// The statistics, if the datagram contains any that can be decoded.
    pub stat: Option<Stat>,
    /// One error for each rejected frame. If the datagram has more than [`RXPK_MAX`] frames, a
    /// single [`RxpkError::TooMany`] is reported for all the excess frames.
    pub refused: Vec<RxpkError>,
    /// The error from decoding the gateway's statistics (the `stat` object), if any. An invalid
    /// `stat` object does not affect the frames in the same datagram.
    pub stat_refused: Option<DatagramError>,
}

impl PushData {
    /// Decodes the JSON body of a PUSH_DATA.
    pub(crate) fn parse(body: &[u8]) -> Result<Self, DatagramError> {
        let text = received_text(body)?;
        let fields = Fields::parse(&text).map_err(|error| json_error(&error))?;
        let stat = fields.json("stat");
        if fields.json("rxpk").is_none() && stat.is_none() {
            return Err(DatagramError::Empty);
        }
        let mut push = Self::default();
        // Each frame is decoded separately, so that one invalid frame does not affect the others.
        let rxpks = fields.list("rxpk").map_err(|error| json_error(&error))?;
        for json in rxpks.iter().take(RXPK_MAX) {
            match Rxpk::parse(json.get()) {
                Ok(rxpk) => push.rxpks.push(rxpk),
                Err(error) => push.refused.push(error),
            }
        }
        if rxpks.len() > RXPK_MAX {
            push.refused.push(RxpkError::TooMany);
        }
        match stat.map(Stat::parse) {
            Some(Ok(stat)) => push.stat = Some(stat),
            Some(Err(error)) => push.stat_refused = Some(error),
            None => {}
        }
        Ok(push)
    }

    /// Encodes a complete PUSH_DATA, as a packet forwarder does. The fields `refused` and
    /// `stat_refused` are not encoded.
    pub fn encode(&self, header: Header) -> Vec<u8> {
        let mut json = String::from("{");
        if !self.rxpks.is_empty() {
            json.push_str(r#""rxpk":["#);
            for (position, rxpk) in self.rxpks.iter().enumerate() {
                if position > 0 {
                    json.push(',');
                }
                rxpk.encode(&mut json);
            }
            json.push(']');
        }
        if let Some(stat) = &self.stat {
            if json.len() > 1 {
                json.push(',');
            }
            json.push_str(r#""stat":"#);
            stat.encode(&mut json);
        }
        json.push('}');
        let mut datagram = push_data_header(header);
        datagram.extend_from_slice(json.as_bytes());
        datagram
    }
}
