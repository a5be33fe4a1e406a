//! A look at a datagram that is much cheaper than reading it. It decides the datagram's place in a
//! backlog, and nothing else, so a wrong guess does no harm.

use lorawan::GatewayEui;

use super::datagram::{UpstreamKind, split_upstream};

/// What a datagram seems to be.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Preview {
    /// The gateway in its header.
    pub gateway: Option<GatewayEui>,
    /// How many frames it has.
    pub frames: usize,
    /// Whether a downlink may depend on it: a PULL_DATA, a TX_ACK, a join-request or a confirmed
    /// uplink.
    pub is_urgent: bool,
}

impl Preview {
    /// Looks at a datagram from a gateway.
    pub fn of(datagram: &[u8]) -> Self {
        let Ok((header, kind, body)) = split_upstream(datagram) else { return Self::default() };
        let is_urgent = !matches!(kind, UpstreamKind::PushData);
        let mut preview = Self { gateway: Some(header.gateway), frames: 0, is_urgent };
        for at in memchr::memmem::find_iter(body, br#""data""#) {
            let first = body[at + 6..].iter().take(8).find(|byte| byte.is_ascii_alphanumeric());
            preview.frames += 1;
            // The first character of base64 holds the MType: 0, 4 and 6 (rejoin) want an answer.
            preview.is_urgent |= matches!(first, Some(b'A' | b'g' | b'w'));
        }
        preview
    }
}
