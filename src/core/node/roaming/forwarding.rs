//! Gives the frame of a visitor to its network, as the fNS.
//!
//! A partner that answers a PRStartReq with a Lifetime gets the further uplinks of that address by
//! XmitDataReq. Such a session is only in this node's memory. Another node, or this one after a
//! restart, begins a new one.

use std::collections::BTreeMap;

use backend_interfaces::roaming::{Answer, GatewayInfo, Header, Kind, Request, UplinkData};
use clock::{Duration, Instant, Now};
use integration::join_server;
use integration::roaming::LIFETIME_MAX_S;
use lorawan::{DevAddr, DevEui, Direction, Frame, JoinRequest, NetId, Region};
use mac::{RequestId, UplinkError};
use reports::{WatchLevel, WatchLine};
use store::roaming::Way;

use super::calls::{Outcome, Purpose};
use super::collecting::Reception;
use super::expiring::Expiring;
use super::{Roaming, RoamingMessage, Ticket};
use crate::context::Context;
use crate::rate::Rate;

/// An uplink that has got no answer is sent so often in all. The partner refuses a second copy.
const TRIES_MAX: u8 = 3;
const RETRY_AFTER: Duration = Duration::from_secs(1);
/// Anybody can send a join-request, and each costs a question to a join server.
const HOME_NS_PER_SECOND: u32 = 20;

/// An uplink on its way to a partner.
pub(super) struct Forward {
    pub(super) partner: NetId,
    data: UplinkData,
    ticket: Ticket,
    /// `None` for a join-request.
    dev_addr: Option<DevAddr>,
    kind: Kind,
    /// Whether a PRStartAns has accepted it.
    is_accepted: bool,
    tries: u8,
}

impl Forward {
    /// * `what`: the rest of the sentence "the partner ...".
    fn line(&self, cx: &Context, now: Now, level: WatchLevel, what: &str) -> WatchLine {
        let (kind, sender) = match Frame::parse(&self.data.phy_payload) {
            Ok(Frame::JoinRequest(signed)) => ("join", signed.fields.dev_eui.to_string()),
            Ok(_) | Err(_) => ("uplink", self.dev_addr.unwrap_or_default().to_string()),
        };
        let partner = cx.state.partner(self.partner).map(|one| one.name.clone());
        let partner = partner.unwrap_or_else(|| self.partner.to_string());
        let text = format!("frame of {sender} forwarded: partner {partner} {what}");
        WatchLine { dev_addr: self.dev_addr, ..WatchLine::new(now, kind, level, text) }
    }
}

#[derive(Default)]
pub(super) struct Forwarding {
    /// Each with the device that the partner has named.
    sessions: Expiring<(NetId, DevAddr), Option<DevEui>>,
    retries: Expiring<RequestId, Forward>,
    /// See [`Rate::spend`]. The join servers have the key `None`.
    used_until: BTreeMap<Option<NetId>, Instant>,
}

impl Forwarding {
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.retries.next_deadline()
    }

    pub(super) fn end_sessions(&mut self, partner: NetId, dev_eui: DevEui) {
        self.sessions
            .remove_all(|(net_id, _), device| (*net_id, *device) == (partner, Some(dev_eui)));
    }

    fn admit(&mut self, now: Instant, callee: Option<NetId>, per_second: u32) -> bool {
        let after = Rate::per_second(per_second).spend(now, self.used_until.get(&callee));
        after.map(|after| self.used_until.insert(callee, after)).is_some()
    }
}

fn join_request_of(receptions: &[Reception]) -> Option<JoinRequest> {
    let Frame::JoinRequest(signed) = Frame::parse(&receptions.first()?.uplink.phy_payload).ok()?
    else {
        return None;
    };
    Some(signed.fields)
}

impl Roaming {
    /// Handles a PRStopReq. Any node may have a session of the device.
    pub(crate) fn stop(&mut self, cx: &mut Context, partner: NetId, dev_eui: DevEui) -> Answer {
        self.forwarding.end_sessions(partner, dev_eui);
        RoamingMessage::Stop(partner, dev_eui).broadcast(cx);
        Answer::success()
    }

    /// Forwards a frame to each partner that it may belong to.
    ///
    /// * `receptions`: at least one, the best first.
    pub(super) fn forward(&mut self, cx: &mut Context, now: Now, receptions: Vec<Reception>) {
        let (partners, dev_addr): (Vec<_>, _) =
            match Frame::parse(&receptions[0].uplink.phy_payload) {
                Ok(Frame::Data(frame)) => {
                    (cx.state.partners_with_address(frame.dev_addr).collect(), Some(frame.dev_addr))
                }
                Ok(Frame::JoinRequest(signed)) => {
                    (cx.state.partners_with_join_eui(signed.fields.join_eui).collect(), None)
                }
                Ok(_) | Err(_) => return,
            };
        let partners: Vec<_> = partners.into_iter().map(|partner| partner.net_id).collect();
        if partners.is_empty() {
            return self.ask_for_home_network(cx, now, receptions);
        }
        for partner in partners {
            self.forward_to(cx, now, partner, dev_addr, &receptions);
        }
    }

    fn ask_for_home_network(&mut self, cx: &mut Context, now: Now, receptions: Vec<Reception>) {
        let Some(JoinRequest { join_eui, dev_eui, .. }) = join_request_of(&receptions) else {
            return;
        };
        let server = cx.state.join_server_of(join_eui);
        let settings = server
            .filter(|_| self.forwarding.admit(now.instant, None, HOME_NS_PER_SECOND))
            .and_then(|server| join_server::Settings::open(&cx.vault, server));
        let Some(settings) = settings else { return self.disclaim(receptions) };
        let header = Header::new(self.network.net_id, settings.ns_id, &join_eui.to_be_bytes());
        let question = (Kind::HomeNs, Request::HomeNs(dev_eui));
        self.call(cx, now, (settings.target, header), question, Purpose::HomeNs(receptions));
    }

    pub(super) fn handle_home_network(
        &mut self,
        cx: &mut Context,
        now: Now,
        receptions: Vec<Reception>,
        outcome: Outcome,
    ) {
        let home = outcome.ok().filter(Answer::is_success).and_then(|answer| answer.home_net_id);
        match home.filter(|home| cx.state.partner(*home).is_some_and(|it| it.is_forwarded_to())) {
            Some(partner) => self.forward_to(cx, now, partner, None, &receptions),
            None => self.disclaim(receptions),
        }
    }

    /// The device may be one of this network that nobody has registered yet.
    fn disclaim(&mut self, receptions: Vec<Reception>) {
        if let Some(JoinRequest { join_eui, dev_eui, .. }) = join_request_of(&receptions) {
            let error = UplinkError::UnknownDevEui { dev_eui, join_eui };
            self.unclaimed.extend(receptions.into_iter().map(|one| (one.uplink, error.clone())));
        }
    }

    fn forward_to(
        &mut self,
        cx: &mut Context,
        now: Now,
        partner: NetId,
        dev_addr: Option<DevAddr>,
        receptions: &[Reception],
    ) {
        let Some(settings) = self.settings_of(cx, partner) else { return };
        let ticket = Ticket::draw(cx);
        let Some(data) = self.uplink_data(cx, ticket, receptions) else {
            let why = format!(
                "gets no frames of gateway {}, which needs a channel plan that fits them",
                receptions[0].uplink.gateway
            );
            self.usage.note_call(cx, now, partner, Some(why));
            return self.usage.count(cx, partner, Way::ForwardedUplink, "no_region");
        };
        if !self.forwarding.admit(now.instant, Some(partner), settings.calls_per_second) {
            return self.usage.note_limit(cx, now, partner);
        }
        self.transmitting.remember(now.instant, (partner, ticket), data.region, receptions);
        let sessions = self.forwarding.sessions.at(now.instant);
        let has_session = dev_addr.is_some_and(|it| sessions.get_mut(&(partner, it)).is_some());
        let kind = if has_session { Kind::XmitData } else { Kind::PrStart };
        let forward =
            Forward { partner, data, ticket, dev_addr, kind, is_accepted: false, tries: 0 };
        self.post_uplink(cx, now, forward);
    }

    /// Returns `None` if the region of the best gateway is not known, or has no such frames.
    fn uplink_data(
        &self,
        cx: &Context,
        ticket: Ticket,
        receptions: &[Reception],
    ) -> Option<UplinkData> {
        let Reception { uplink: best, arrived, .. } = receptions.first()?;
        let region = match &cx.state.gateway(best.gateway)?.channel_plan {
            Some(plan) => Region::from_name(&plan.region),
            None => Region::from_name(&self.network.default_region(&cx.state)),
        };
        let region = region.ok().filter(|region| region.is_in_band(best.frequency_hz))?;
        let info = |Reception { uplink, may_answer, .. }: &Reception| {
            let place = cx.state.gateway(uplink.gateway).map(|gateway| gateway.location);
            GatewayInfo {
                id: uplink.gateway.to_be_bytes().into(),
                rssi_dbm: uplink.rssi_dbm,
                snr_ddb: uplink.snr_ddb,
                location: place.filter(|place| (place.latitude, place.longitude) != (0.0, 0.0)),
                token: may_answer.then(|| ticket.to_bytes()),
            }
        };
        Some(UplinkData {
            phy_payload: best.phy_payload.to_vec(),
            region,
            dr: region.dr_of(best.modulation, Direction::Up)?,
            modulation: best.modulation,
            frequency_hz: region.channel_centre(best.frequency_hz, []),
            received_at: Some(*arrived),
            token: ticket.to_bytes(),
            gateways: receptions.iter().map(info).collect(),
            has_bad_token: false,
        })
    }

    fn post_uplink(&mut self, cx: &mut Context, now: Now, mut forward: Forward) {
        let Some(settings) = self.settings_of(cx, forward.partner) else { return };
        forward.tries += 1;
        let receiver = forward.partner.to_be_bytes();
        let header = Header::new(self.network.net_id, settings.ns_id, &receiver);
        let request = (forward.kind, Request::Uplink(forward.data.clone()));
        let purpose = Purpose::Uplink(Box::new(forward));
        self.call(cx, now, (settings.target_for("sns"), header), request, purpose);
    }

    pub(super) fn repeat_due_uplinks(&mut self, cx: &mut Context, now: Now) {
        while let Some((_, forward)) = self.forwarding.retries.pop_due(now.instant) {
            self.post_uplink(cx, now, forward);
        }
    }

    pub(super) fn handle_uplink_outcome(
        &mut self,
        cx: &mut Context,
        now: Now,
        forward: Forward,
        outcome: Outcome,
    ) {
        let Forward { partner, dev_addr, kind, is_accepted, .. } = forward;
        let retries = &mut self.forwarding.retries;
        match (outcome, dev_addr) {
            (Ok(answer), _) if answer.is_success() => self.accepted(cx, now, forward, answer),
            // The partner has forgotten the session, or the address has another device now.
            (Ok(_), Some(dev_addr)) if kind == Kind::XmitData && !is_accepted => {
                self.forwarding.sessions.remove(&(partner, dev_addr));
                self.post_uplink(cx, now, Forward { kind: Kind::PrStart, ..forward });
            }
            (Ok(_), _) if is_accepted => {}
            (Ok(Answer { code, description, .. }), _) => {
                self.usage.count(cx, partner, Way::ForwardedUplink, "refused");
                let what = format!("refuses it: {code} {description}");
                self.lines.push_back(forward.line(cx, now, WatchLevel::Note, what.trim_end()));
            }
            (Err(_), Some(_)) if forward.tries < TRIES_MAX && !retries.is_full() => {
                let bytes = forward.data.gateways.len() * size_of::<GatewayInfo>();
                retries.insert(
                    RequestId(cx.random_bytes()),
                    forward,
                    now.instant + RETRY_AFTER,
                    bytes,
                );
            }
            (Err(why), _) => {
                self.usage.count(cx, partner, Way::ForwardedUplink, "unanswered");
                self.lines.push_back(forward.line(cx, now, WatchLevel::Bad, &why));
            }
        }
    }

    fn accepted(&mut self, cx: &mut Context, now: Now, forward: Forward, answer: Answer) {
        let Forward { partner, ticket, kind, .. } = forward;
        if !forward.is_accepted {
            self.usage.accept(now, partner, Way::ForwardedUplink, forward.data.airtime());
            self.lines.push_back(forward.line(cx, now, WatchLevel::Good, "accepts it"));
        }
        if let Some(why) = answer.bad_downlink {
            self.usage.count(cx, partner, Way::ForwardedDownlink, "refused");
            self.usage.note_call(
                cx,
                now,
                partner,
                Some(format!("sends a join-accept whose {why}")),
            );
        }
        if let Some(downlink) = answer.downlink {
            self.transmit(cx, now, (partner, ticket), downlink, None);
        }
        let lifetime_s = answer.lifetime_s.unwrap_or(0).min(LIFETIME_MAX_S);
        let Some(dev_addr) = forward.dev_addr.filter(|_| kind == Kind::PrStart && lifetime_s > 0)
        else {
            return;
        };
        if !self.forwarding.sessions.is_full() {
            let until = now.instant + Duration::from_secs(lifetime_s.into());
            self.forwarding.sessions.insert((partner, dev_addr), answer.dev_eui, until, 0);
        }
        // ChirpStack only checks the frame that begins a session, and expects it again.
        let again = Forward { kind: Kind::XmitData, is_accepted: true, tries: 0, ..forward };
        self.post_uplink(cx, now, again);
    }
}
