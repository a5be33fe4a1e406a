//! Decodes and encodes a `stat` object: a gateway's own statistics.
//!
//! Source: PROTOCOL.TXT §4 (packet_forwarder 4.0.1).

use std::collections::BTreeMap;
use std::fmt::Write as _;

use clock::WallTime;

use super::datagram::{DatagramError, json_error};
use super::fields::Fields;
use super::radio::rounded;

/// Statistics that a gateway has collected since its previous report. A value is `None` if it is
/// missing or out of range.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Stat {
    /// Time on the gateway's own clock.
    pub time: Option<WallTime>,
    /// Latitude in degrees north, -90 to 90. A gateway omits this field if it does not know its
    /// position.
    pub latitude_deg: Option<f64>,
    /// Longitude in degrees east, -180 to 180.
    pub longitude_deg: Option<f64>,
    /// Altitude in metres above sea level.
    pub altitude_m: Option<i32>,
    /// Number of frames received.
    pub rx_received: Option<u32>,
    /// Number of frames received with a valid PHY checksum.
    pub rx_ok: Option<u32>,
    /// Number of frames forwarded to the server.
    pub rx_forwarded: Option<u32>,
    /// The fraction of the gateway's PUSH_DATA datagrams that were acknowledged, in tenths of a
    /// percent.
    pub acknowledged_permille: Option<u16>,
    /// Number of downlink datagrams received.
    pub downlinks_received: Option<u32>,
    /// Number of frames sent over the air.
    pub tx_sent: Option<u32>,
    /// Key-value pairs with which the gateway describes itself.
    pub metadata: BTreeMap<String, String>,
}

impl Stat {
    /// Returns a report that has only a position.
    pub(crate) fn at(location: lorawan::Location) -> Self {
        Self {
            latitude_deg: Some(location.latitude),
            longitude_deg: Some(location.longitude),
            altitude_m: rounded(location.altitude, -1e5, 1e5).and_then(|it| it.try_into().ok()),
            ..Self::default()
        }
    }

    /// Decodes a `stat` object.
    ///
    /// * Errors: [`DatagramError::Shape`] if `json` is not an object. A field that cannot be
    ///   decoded is set to `None`.
    pub(crate) fn parse(json: &str) -> Result<Self, DatagramError> {
        let fields = Fields::parse(json).map_err(|error| json_error(&error))?;
        let within = |name, limit: f64| fields.real(name).filter(|value| value.abs() <= limit);
        Ok(Self {
            time: fields.text("time").as_deref().and_then(parse_time),
            latitude_deg: within("lati", 90.0),
            longitude_deg: within("long", 180.0),
            altitude_m: within("alti", 100_000.0).and_then(|_| fields.whole("alti")),
            rx_received: fields.whole("rxnb"),
            rx_ok: fields.whole("rxok"),
            rx_forwarded: fields.whole("rxfw"),
            acknowledged_permille: fields
                .real("ackr")
                .and_then(|percent| rounded(percent * 10.0, 0.0, 1_000.0))
                .and_then(|permille| u16::try_from(permille).ok()),
            downlinks_received: fields.whole("dwnb"),
            tx_sent: fields.whole("txnb"),
            metadata: fields.pairs("meta"),
        })
    }

    /// Encodes the `stat` object in the same format as lora_pkt_fwd. A statistic whose value is
    /// unknown is written as zero. If the gateway's location is unknown, the coordinates are
    /// omitted.
    pub(crate) fn encode(&self, json: &mut String) {
        let time = self.time.unwrap_or_default();
        // Converts the time from RFC 3339 to "YYYY-MM-DD HH:MM:SS GMT".
        let text: String = time.to_string().chars().take(19).collect();
        let _ = write!(json, r#"{{"time":"{} GMT""#, text.replace('T', " "));
        if let (Some(latitude), Some(longitude)) = (self.latitude_deg, self.longitude_deg) {
            let altitude = self.altitude_m.unwrap_or(0);
            let _ =
                write!(json, r#","lati":{latitude:.5},"long":{longitude:.5},"alti":{altitude}"#);
        }
        let permille = self.acknowledged_permille.unwrap_or(0);
        let _ = write!(
            json,
            r#","rxnb":{},"rxok":{},"rxfw":{},"ackr":{}.{},"dwnb":{},"txnb":{}}}"#,
            self.rx_received.unwrap_or(0),
            self.rx_ok.unwrap_or(0),
            self.rx_forwarded.unwrap_or(0),
            permille / 10,
            permille % 10,
            self.downlinks_received.unwrap_or(0),
            self.tx_sent.unwrap_or(0),
        );
    }
}

/// Parses a timestamp in either the format `2014-01-12 08:59:28 GMT` or RFC 3339 format.
pub(crate) fn parse_time(text: &str) -> Option<WallTime> {
    match text.strip_suffix(" GMT").or_else(|| text.strip_suffix(" UTC")) {
        Some(bare) => format!("{bare}Z").parse().ok(),
        None => text.parse().ok(),
    }
}
