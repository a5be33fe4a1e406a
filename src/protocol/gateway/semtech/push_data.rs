//! The body of a PUSH_DATA: received frames, statistics, or both.

use std::fmt;

use serde::de::{Deserialize, Deserializer, Error as _, IgnoredAny, MapAccess, Visitor};
use serde_json::value::RawValue;

use super::datagram::{DatagramError, Header, json_error, push_data_header};
use super::fields::{Shape, Text};
use super::rxpk::{Rxpk, RxpkError};
use super::stat::Stat;
use crate::lenient_json;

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

/// The fields of the body. The frames of a second `rxpk` follow those of the first.
#[derive(Default)]
struct Body<'a> {
    rxpks: Option<Vec<Shape<'a>>>,
    stat: Option<&'a RawValue>,
}

impl<'de> Deserialize<'de> for Body<'de> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(Self::default())
    }
}

impl<'de> Visitor<'de> for Body<'de> {
    type Value = Self;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<Self, A::Error> {
        while let Some(Text(name)) = map.next_key()? {
            match &*name {
                "rxpk" => {
                    let Some(shape) = map.next_value::<Option<Shape<'de>>>()? else { continue };
                    let no_list = || A::Error::custom("`rxpk` is not an array");
                    let rxpks = shape.into_list().ok_or_else(no_list)?;
                    self.rxpks.get_or_insert_default().extend(rxpks);
                }
                "stat" => self.stat = self.stat.or(map.next_value()?),
                _ => {
                    map.next_value::<IgnoredAny>()?;
                }
            }
        }
        Ok(self)
    }
}

impl PushData {
    /// Decodes the JSON body of a PUSH_DATA.
    pub(crate) fn parse(body: &[u8]) -> Result<Self, DatagramError> {
        let push = lenient_json::read(body, Self::from_json).map_err(|error| json_error(&error))?;
        push.ok_or(DatagramError::Empty)
    }

    fn from_json(json: &str) -> serde_json::Result<Option<Self>> {
        let Body { rxpks, stat } = serde_json::from_str(json)?;
        if rxpks.is_none() && stat.is_none() {
            return Ok(None);
        }
        let rxpks = rxpks.unwrap_or_default();
        let (mut push, has_too_many) = (Self::default(), rxpks.len() > RXPK_MAX);
        // Each frame is decoded separately, so that one invalid frame does not affect the others.
        for rxpk in rxpks.into_iter().take(RXPK_MAX) {
            match rxpk.into_object().ok_or(RxpkError::NoObject).and_then(|it| Rxpk::parse(&it)) {
                Ok(rxpk) => push.rxpks.push(rxpk),
                Err(error) => push.refused.push(error),
            }
        }
        if has_too_many {
            push.refused.push(RxpkError::TooMany);
        }
        match stat.map(|json| Stat::parse(json.get())) {
            Some(Ok(stat)) => push.stat = Some(stat),
            Some(Err(error)) => push.stat_refused = Some(error),
            None => {}
        }
        Ok(Some(push))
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
