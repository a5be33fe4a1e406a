//! Frames that the gateways of a roaming partner have heard.
//!
//! Such a gateway is given an EUI here, because its own ID has any length, and could be that of a
//! registered gateway. The partner takes both receive windows in one request, chooses among its
//! gateways, and keeps their duty cycle.

use clock::Duration;
use lorawan::{GatewayEui, NetId};

use crate::{GatewayView, LinkView, Reception};

/// The first byte of such an EUI. Its two low bits are never set in one that a maker has given.
const MARK: u8 = 0x03;
/// What is assumed for the partner's deduplication, and the way there and back.
const ROUND_TRIP: Duration = Duration::from_millis(400);
/// The RX1 delay that leaves time for it, in seconds.
pub(crate) const RX1_DELAY_S: u8 = 2;

/// Returns the EUI of a partner's gateway: `03`, the NetID, and the last four bytes of its ID.
#[must_use]
pub fn partner_gateway(partner: NetId, id: &[u8]) -> GatewayEui {
    let [high, middle, low] = partner.to_be_bytes();
    let mut eui = [MARK, high, middle, low, 0, 0, 0, 0];
    eui[4..].iter_mut().rev().zip(id.iter().rev()).for_each(|(place, byte)| *place = *byte);
    GatewayEui::from_be_bytes(eui)
}

/// Returns the NetID in an EUI that has the form of a [`partner_gateway`].
#[must_use]
pub fn partner_of_gateway(gateway: GatewayEui) -> Option<NetId> {
    let [mark, high, middle, low, ..] = gateway.to_be_bytes();
    (mark == MARK).then(|| NetId::from_be_bytes([high, middle, low]))
}

impl GatewayView {
    /// Any gateway of a roaming partner.
    pub const OF_PARTNER: Self = Self {
        has_path: true,
        keeps_duty_cycle: false,
        link: Some(LinkView {
            round_trip: ROUND_TRIP,
            acks_on_air: false,
            takes_both_windows: true,
        }),
    };
}

impl Reception {
    /// Returns the roaming partner whose gateway this is.
    #[must_use]
    pub fn partner(&self) -> Option<NetId> {
        self.extras.as_ref()?.partner
    }
}
