//! Sends the downlink that a partner gives for a forwarded uplink, as the fNS.
//!
//! The token of that uplink is a [`Ticket`] for its receptions. So a partner can use only the
//! gateways that have heard one of its frames, only in that frame's windows, and only once.

use std::collections::BTreeMap;

use backend_interfaces::roaming::{Answer, DownlinkData, ResultCode};
use clock::{Duration, Instant, Now};
use lorawan::{NetId, Region, Uplink};
use mac::{AttemptTrace, NotSent, PartnerDownlink, RequestId};
use planted_bugs::Bug;
use store::roaming::Way;

use super::collecting::Reception;
use super::expiring::Expiring;
use super::{ANSWERABLE_FOR, Roaming, RoamingMessage, Ticket};
use crate::context::Context;
use crate::network_settings::channel_plan_of;

/// The memory of one reception, in bytes.
const RECEPTION_BYTES: usize = 256;
const UNKNOWN_TOKEN: &str =
    "the token is of no uplink that has DLAllowed and can still be answered";

/// An uplink that was forwarded.
struct Heard {
    partner: NetId,
    region: &'static Region,
    /// Those of the gateways that may answer, the best first.
    receptions: Vec<Uplink>,
    /// Whether a gateway may have a downlink for it.
    is_answered: bool,
}

struct Sending {
    partner: NetId,
    uplink: RequestId,
    len: u8,
    /// The XmitDataReq that waits for the outcome; `None` for a join-accept.
    request: Option<Ticket>,
}

#[derive(Default)]
pub(super) struct Transmitting {
    heard: Expiring<RequestId, Heard>,
    /// The MAC layer ends each of them.
    sending: BTreeMap<RequestId, Sending>,
}

impl Transmitting {
    pub(super) fn remember(
        &mut self,
        now: Instant,
        (partner, ticket): (NetId, Ticket),
        region: &'static Region,
        receptions: &[Reception],
    ) {
        let usable = receptions.iter().filter(|one| one.may_answer);
        let receptions: Vec<_> = usable.map(|one| one.uplink.clone()).collect();
        if !receptions.is_empty() && !self.heard.at(now).is_full() {
            let bytes = receptions.len() * RECEPTION_BYTES;
            let heard = Heard { partner, region, receptions, is_answered: false };
            self.heard.insert(ticket.id, heard, now + ANSWERABLE_FOR, bytes);
        }
    }
}

impl Roaming {
    /// Passes a partner's XmitDataReq to the node that has forwarded the uplink.
    pub(crate) fn handle_downlink_request(
        &mut self,
        cx: &mut Context,
        now: Now,
        (partner, id): (NetId, RequestId),
        data: DownlinkData,
    ) {
        let request = Ticket { node: cx.node, id };
        let mut tokens = core::iter::once(&data.token).chain(&data.gateway_tokens);
        let ticket = tokens.find_map(|token| Ticket::from_bytes(token));
        match ticket {
            Some(uplink) if uplink.node != cx.node && cx.peers.is_connected(uplink.node) => {
                RoamingMessage::Transmit { partner, uplink, data, request }.send(cx, uplink.node);
            }
            Some(uplink) => self.transmit(cx, now, (partner, uplink), data, Some(request)),
            None => self.refuse_downlink(cx, now, partner, Some(request), UNKNOWN_TOKEN),
        }
    }

    pub(super) fn transmit(
        &mut self,
        cx: &mut Context,
        now: Now,
        (partner, uplink): (NetId, Ticket),
        data: DownlinkData,
        request: Option<Ticket>,
    ) {
        let heard = self.transmitting.heard.at(now.instant).get_mut(&uplink.id);
        let Some(heard) = heard.filter(|heard| heard.partner == partner) else {
            return self.refuse_downlink(cx, now, partner, request, UNKNOWN_TOKEN);
        };
        if heard.is_answered && !planted_bugs::planted(Bug::RoamingTokenReused) {
            return self.refuse_downlink(cx, now, partner, request, "this uplink has an answer");
        }
        heard.is_answered = true;
        let has_dwell_time = heard.receptions.iter().any(|one| {
            let gateway = cx.state.gateway(one.gateway);
            let plan = gateway.and_then(|it| channel_plan_of(&cx.state, &self.network, it));
            plan.is_some_and(|plan| plan.tx_params.downlink_dwell_time)
        });
        let len = u8::try_from(data.phy_payload.len()).unwrap_or(u8::MAX);
        let downlink = PartnerDownlink {
            phy_payload: data.phy_payload.into(),
            receptions: &heard.receptions,
            region: heard.region,
            has_dwell_time,
            rx1_delay: Duration::from_secs(data.rx1_delay_s.into()),
            windows: data.windows.map(|window| window.map(|it| (it.frequency_hz, it.dr))),
        };
        let id = RequestId(cx.random_bytes());
        self.transmitting.sending.insert(id, Sending { partner, uplink: uplink.id, len, request });
        let (mac, devices) = cx.mac_with_view(now);
        mac.send_for_partner(now, &devices, id, downlink);
    }

    /// Handles [`mac::Effect::SentForPartner`].
    pub(crate) fn handle_sent(
        &mut self,
        cx: &mut Context,
        now: Now,
        id: RequestId,
        outcome: Result<AttemptTrace, NotSent>,
    ) {
        let Some(Sending { partner, uplink, len, request }) = self.transmitting.sending.remove(&id)
        else {
            return;
        };
        match outcome {
            Ok(AttemptTrace { window, frequency_hz, modulation, .. }) => {
                let airtime = lorawan::airtime(modulation, len, false);
                self.usage.accept(now, partner, Way::ForwardedDownlink, airtime);
                let sent_hz = [1, 2].map(|number| (number == window).then_some(frequency_hz));
                self.tell_outcome(cx, now, request, Answer { sent_hz, ..Answer::success() });
            }
            Err(why) => {
                // A gateway that was asked may have sent it. If none was, RX2 may still be offered.
                if let Some(heard) = self.transmitting.heard.get_mut(&uplink) {
                    heard.is_answered = why == NotSent::Refused;
                }
                // After XmitFailed, the partner may send the same payload again.
                let code = if why == NotSent::Refused {
                    ResultCode::Other
                } else {
                    ResultCode::XmitFailed
                };
                self.usage.count(cx, partner, Way::ForwardedDownlink, "refused");
                self.tell_outcome(cx, now, request, Answer::new(code, why.to_string()));
            }
        }
    }

    fn refuse_downlink(
        &mut self,
        cx: &mut Context,
        now: Now,
        partner: NetId,
        request: Option<Ticket>,
        why: &str,
    ) {
        self.usage.count(cx, partner, Way::ForwardedDownlink, "refused");
        self.tell_outcome(cx, now, request, Answer::new(ResultCode::XmitFailed, why));
    }

    fn tell_outcome(&mut self, cx: &mut Context, now: Now, to: Option<Ticket>, answer: Answer) {
        match to {
            Some(Ticket { node, id }) if node == cx.node => drop(self.answer(cx, now, id, answer)),
            Some(Ticket { node, id }) => RoamingMessage::Transmitted(id, answer).send(cx, node),
            None => {}
        }
    }
}
