//! The sources of *foreign gateways*, whose frames are taken although they are not registered.

use core::fmt;
use core::net::IpAddr;
use core::str::FromStr;

use ipnet::IpNet;
use minicbor::{Decode, Decoder, Encode, Encoder, decode, encode};

use crate::State;

/// Where the datagrams of foreign gateways may come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ForeignSource {
    /// `any`: every datagram.
    Any,
    /// Like `192.0.2.0/24`: the datagrams from this network.
    Network(IpNet),
    /// Like `:1701`: the datagrams that arrive at the listener with this UDP port.
    Listener(u16),
}

/// A text is not a source of foreign gateways.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a source is an IP address, a network like 192.0.2.0/24, a port like :1701, or `any`")]
pub struct ParseSourceError;

impl ForeignSource {
    fn covers(&self, port: Option<u16>, from: IpAddr) -> bool {
        match self {
            Self::Any => true,
            // A socket that serves both families reports an IPv4 address within IPv6.
            Self::Network(network) => network.contains(&from.to_canonical()),
            Self::Listener(own) => port == Some(*own),
        }
    }
}

impl FromStr for ForeignSource {
    type Err = ParseSourceError;

    fn from_str(text: &str) -> Result<Self, ParseSourceError> {
        let text = text.trim();
        if text.eq_ignore_ascii_case("any") {
            Ok(Self::Any)
        } else if let Ok(port @ 1..) = text.strip_prefix(':').unwrap_or(text).parse() {
            Ok(Self::Listener(port))
        } else if let Ok(address) = IpAddr::from_str(text) {
            Ok(Self::Network(address.to_canonical().into()))
        } else {
            IpNet::from_str(text).map(|net| Self::Network(net.trunc())).or(Err(ParseSourceError))
        }
    }
}

impl fmt::Display for ForeignSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Any => f.write_str("any"),
            Self::Network(network) => network.fmt(f),
            Self::Listener(port) => write!(f, ":{port}"),
        }
    }
}

impl<C> Encode<C> for ForeignSource {
    fn encode<W: encode::Write>(
        &self,
        encoder: &mut Encoder<W>,
        _: &mut C,
    ) -> Result<(), encode::Error<W::Error>> {
        encoder.str(&self.to_string())?.ok()
    }
}

impl<'b, C> Decode<'b, C> for ForeignSource {
    fn decode(decoder: &mut Decoder<'b>, _: &mut C) -> Result<Self, decode::Error> {
        let text = decoder.str()?;
        let source = Self::from_str(text).ok().filter(|source| source.to_string() == text);
        source.ok_or_else(|| decode::Error::message("not a source of foreign gateways"))
    }
}

impl State {
    /// Returns the sources from which unregistered gateways are heard.
    pub fn foreign_sources(&self) -> &[ForeignSource] {
        let settings = self.core.settings.as_ref();
        settings.and_then(|settings| settings.foreign_sources.as_deref()).unwrap_or_default()
    }

    /// Returns whether an unregistered gateway is heard if it sends `from` there to this `port`.
    pub fn is_foreign_source(&self, port: Option<u16>, from: IpAddr) -> bool {
        self.foreign_sources().iter().any(|source| source.covers(port, from))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_source_is_read_in_each_spelling_and_written_in_one() {
        for (text, written) in [
            (" Any ", "any"),
            ("1701", ":1701"),
            (":1701", ":1701"),
            ("192.0.2.7", "192.0.2.7/32"),
            ("192.0.2.7/24", "192.0.2.0/24"),
            ("::ffff:192.0.2.7", "192.0.2.7/32"),
            ("::1", "::1/128"),
            ("2001:DB8::/32", "2001:db8::/32"),
        ] {
            let source = ForeignSource::from_str(text).unwrap();
            assert_eq!(source.to_string(), written);
            assert_eq!(decode(&minicbor::to_vec(source).unwrap()).ok(), Some(source));
        }
        for text in ["", ":0", ":65536", "192.0.2.0/33", "192.0.2.7:1700", "router.example"] {
            assert_eq!(ForeignSource::from_str(text), Err(ParseSourceError), "{text}");
        }
    }

    #[test]
    fn a_source_covers_its_network_or_its_port() {
        let covers = |source: &str, from: &str| {
            ForeignSource::from_str(source).unwrap().covers(Some(1_700), from.parse().unwrap())
        };
        assert!(covers("192.0.2.0/24", "192.0.2.9") && covers("192.0.2.0/24", "::ffff:192.0.2.9"));
        assert!(!covers("192.0.2.0/24", "192.0.3.9") && !covers("0.0.0.0/0", "2001:db8::1"));
        assert!(covers(":1700", "2001:db8::1") && !covers(":1701", "192.0.2.9"));
    }
}
