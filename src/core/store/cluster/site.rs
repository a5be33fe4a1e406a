//! Sites: the places whose nodes and gateways are cut off or lost together.

use core::fmt;
use core::str::FromStr;

use lorawan::GatewayEui;
use minicbor::{Decode, Decoder, Encode, Encoder, decode, encode};

use crate::{NodeId, State};

const NAME_BYTES_MAX: usize = 32;

/// The name of a site. It has no capitals, so that two spellings do not make two sites.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct SiteName([u8; NAME_BYTES_MAX]);

/// A text is not the name of a site.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a site's name is 1 to 32 of a-z, 0-9, `-`, `_` and `.`, with a letter or digit first")]
pub struct ParseSiteError;

impl SiteName {
    /// Reads a setting or a field, in which an empty text means no site.
    pub fn optional(text: &str) -> Result<Option<Self>, ParseSiteError> {
        if text.is_empty() { Ok(None) } else { text.parse().map(Some) }
    }

    /// Returns the name as text.
    pub fn as_str(&self) -> &str {
        str::from_utf8(&self.0).expect("checked to be ASCII").trim_end_matches('\0')
    }
}

impl FromStr for SiteName {
    type Err = ParseSiteError;

    fn from_str(text: &str) -> Result<Self, ParseSiteError> {
        let is_allowed = |byte: u8| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'_' | b'.');
        let starts_well = text.starts_with(|first: char| first.is_ascii_alphanumeric());
        if text.len() > NAME_BYTES_MAX || !starts_well || !text.bytes().all(is_allowed) {
            return Err(ParseSiteError);
        }
        let mut bytes = [0; NAME_BYTES_MAX];
        bytes[..text.len()].copy_from_slice(text.as_bytes());
        Ok(Self(bytes))
    }
}

impl fmt::Display for SiteName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl fmt::Debug for SiteName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl<C> Encode<C> for SiteName {
    fn encode<W: encode::Write>(
        &self,
        encoder: &mut Encoder<W>,
        _: &mut C,
    ) -> Result<(), encode::Error<W::Error>> {
        encoder.str(self.as_str())?.ok()
    }
}

impl<'b, C> Decode<'b, C> for SiteName {
    fn decode(decoder: &mut Decoder<'b>, _: &mut C) -> Result<Self, decode::Error> {
        Self::from_str(decoder.str()?).map_err(|_| decode::Error::message("not a site's name"))
    }
}

impl State {
    /// Returns the site that a member has reported.
    pub fn member_site(&self, node: NodeId) -> Option<SiteName> {
        self.member(node)?.site
    }

    /// Returns the site of a registered gateway.
    pub fn gateway_site(&self, gateway: GatewayEui) -> Option<SiteName> {
        self.gateway(gateway)?.site
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_checked_when_it_is_parsed_and_when_it_is_decoded() {
        let (longest, too_long) = ("a".repeat(32), "a".repeat(33));
        let good = ["7", "eu-west_1.a", longest.as_str()];
        for text in ["", "North", "a b", "-a", "a\0", "süd", too_long.as_str()].iter().chain(&good)
        {
            let site = SiteName::from_str(text).ok();
            assert_eq!(site.as_ref().map(SiteName::as_str), good.contains(text).then_some(*text));
            assert_eq!(decode::<SiteName>(&minicbor::to_vec(text).unwrap()).ok(), site);
        }
    }
}
