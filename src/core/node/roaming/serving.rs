//! Serves this network's devices through the gateways of a partner, as the sNS.
//!
//! Each gateway in a partner's request becomes an ordinary reception, so a frame that own gateways
//! hear too is one event. The tokens stay on the node that got the request, and the receptions
//! carry a [`Ticket`] for them as their context.
//!
//! No roaming session is kept, and no key is given out. A partner that is told a Lifetime sends
//! its uplinks by XmitDataReq, which are checked like any other.

use backend_interfaces::roaming::{
    Answer, DownlinkData, Header, Kind, Request, ResultCode, RxWindow, UplinkData,
};
use bytes::Bytes;
use clock::{Duration, Now, WallTime};
use lorawan::{
    CrcStatus, DevEui, Direction, Downlink, DownlinkTiming, Frame, GatewayEui, NetId, Region,
    RxExtras, TxAck, TxStatus, Uplink,
};
use mac::{NodeId, RequestId, UplinkError};
use planted_bugs::Bug;
use store::roaming::Way;

use super::calls::{Outcome, Purpose};
use super::expiring::Expiring;
use super::{ANSWERABLE_FOR, COPIES_WITHIN, Roaming, RoamingMessage, Ticket};
use crate::context::Context;
use crate::peers::{DownlinkRequest, PeerMessage};

/// Tern's own third try comes within this time.
const REPEATED_WITHIN: Duration = Duration::from_secs(15);
/// The result of a downlink that the partner has certainly not sent.
const UNSENT: &str = "not_sent";

/// What a downlink through a partner must return to it.
struct Path {
    partner: NetId,
    /// That of a message to the partner.
    header: Header,
    dev_eui: Option<DevEui>,
    region: &'static Region,
    token: Vec<u8>,
    gateway_tokens: Vec<Vec<u8>>,
    /// The open request of a join. The join-accept goes in its answer.
    join_request: Option<RequestId>,
}

/// The owner's request for a downlink, until the partner has told its outcome.
pub(super) struct Order {
    pub(super) partner: NetId,
    owner: NodeId,
    gateway: GatewayEui,
    /// The downlink ID and the air time of each window that is offered.
    windows: Vec<(u32, Duration)>,
}

#[derive(Default)]
pub(super) struct Serving {
    paths: Expiring<RequestId, Path>,
    /// The frames that were just counted, because a partner that begins a session sends one twice.
    /// With its RecvTime a frame stays for longer, because a partner may repeat a request.
    counted: Expiring<(NetId, Vec<u8>, Option<WallTime>), ()>,
}

/// Returns the receptions in a partner's uplink, and the ticket in their context.
pub(crate) fn receptions_of(
    cx: &mut Context,
    now: Now,
    partner: NetId,
    data: &UplinkData,
) -> (Ticket, Vec<Uplink>) {
    let ticket = Ticket::draw(cx);
    let context = Bytes::from(ticket.to_bytes());
    let phy_payload = Bytes::copy_from_slice(&data.phy_payload);
    // In place of a counter, this tells a late copy from a retransmission on every node.
    let [.., a, b, c, d] = data.received_at.unwrap_or(now.wall).unix_micros().to_be_bytes();
    let receptions = data.gateways.iter().map(|info| {
        let metadata = [
            ("roaming_net_id".to_owned(), partner.to_string()),
            ("roaming_gateway_id".to_owned(), hex::encode(&info.id)),
        ];
        let (location, metadata) = (info.location, metadata.into());
        Uplink {
            phy_payload: phy_payload.clone(),
            gateway: mac::partner_gateway(partner, &info.id),
            received_at: now.instant,
            gateway_time: data.received_at,
            gps_time: None,
            is_stored: false,
            frequency_hz: data.frequency_hz,
            modulation: data.modulation,
            rssi_dbm: info.rssi_dbm,
            snr_ddb: info.snr_ddb,
            channel: 0,
            rf_chain: 0,
            antenna: 0,
            tmst: info.token.as_ref().map(|_| u32::from_be_bytes([a, b, c, d])),
            crc: CrcStatus::Ok,
            context: context.clone(),
            extras: RxExtras { location, metadata, partner: Some(partner), ..RxExtras::default() }
                .boxed(),
        }
    });
    let is_free = |one: &Uplink| cx.state.is_partner_gateway(one.gateway);
    (ticket, receptions.filter(is_free).collect())
}

/// Tells the partner no more than the kind of a refusal. It has no business with the devices.
#[expect(clippy::wildcard_enum_match_arm, reason = "few refusals have a result code")]
fn refusal(error: &UplinkError) -> Answer {
    use UplinkError as E;
    let code = match error {
        // It has heard a frame that others have brought first, which is no fault.
        E::LateCopy { .. } => return Answer::success(),
        E::UnknownDevAddr { .. } => ResultCode::UnknownDevAddr,
        E::UnknownDevEui { .. } | E::DevEuiReversed { .. } => ResultCode::UnknownDevEui,
        E::Mic { .. } | E::MicContext { .. } | E::JoinMic { .. } => ResultCode::MicFailed,
        E::RoamingNotAllowed { .. } => ResultCode::DevRoamingDisallowed,
        _ => ResultCode::Other,
    };
    Answer::new(code, error.reason())
}

fn tell_refusal(partner: NetId, Answer { code, description, .. }: &Answer) {
    tracing::info!(%partner, code, description, "a partner has refused a downlink");
}

impl Roaming {
    /// Answers a partner's uplink after the MAC layer has handled its receptions. The answer to a
    /// join-request waits for the join-accept, and any other until the frame is on a disk.
    pub(crate) fn finish_uplink(
        &mut self,
        cx: &mut Context,
        now: Now,
        (partner, request, header): (NetId, RequestId, Header),
        (ticket, data): (Ticket, UplinkData),
        taken: Result<(), UplinkError>,
    ) {
        if let Err(error) = &taken {
            let result = if refusal(error).is_success() { "late_copy" } else { "refused" };
            self.usage.count(cx, partner, Way::ServedUplink, result);
            self.answer(cx, now, request, refusal(error));
            return;
        }
        self.count_served_uplink(cx, now, partner, &data);
        let frame = Bytes::copy_from_slice(&data.phy_payload);
        let dev_eui = cx.mac.sender_of(&frame);
        let is_join = !matches!(Frame::parse(&data.phy_payload), Ok(Frame::Data(_)));
        let UplinkData { region, mut token, gateways, has_bad_token, .. } = data;
        let gateway_tokens: Vec<_> = gateways.into_iter().filter_map(|one| one.token).collect();
        if planted_bugs::planted(Bug::RoamingTokenCut) {
            token.truncate(lorawan::CONTEXT_LEN_MAX);
        }
        let settings = self.settings_of(cx, partner);
        if !self.serving.paths.at(now.instant).is_full() {
            let tokens = gateway_tokens.iter().chain(&header.tokens).chain([&token]);
            let (bytes, join_request) = (tokens.map(Vec::len).sum(), is_join.then_some(request));
            let header = header.reversed(settings.as_ref().and_then(|it| it.ns_id));
            let path =
                Path { partner, header, dev_eui, region, token, gateway_tokens, join_request };
            self.serving.paths.insert(ticket.id, path, now.instant + ANSWERABLE_FOR, bytes);
        }
        if !is_join {
            let lifetime_s = settings.map(|settings| settings.lifetime_s);
            let mut answer = Answer { dev_eui, lifetime_s, ..Answer::success() };
            if has_bad_token {
                answer.description =
                    "a token is too long or not valid, and gets no downlink".into();
            }
            self.requests.hold(now.instant, request, frame, answer);
        }
    }

    fn count_served_uplink(&mut self, cx: &Context, now: Now, partner: NetId, data: &UplinkData) {
        let counted = self.serving.counted.at(now.instant);
        let key = |received_at| (partner, data.phy_payload.clone(), received_at);
        let dated = data.received_at.map(|at| (key(Some(at)), REPEATED_WITHIN));
        let keys = [Some((key(None), COPIES_WITHIN)), dated];
        if keys.iter().flatten().any(|(key, _)| counted.get_mut(key).is_some()) {
            return;
        }
        for (key, kept) in keys.into_iter().flatten() {
            if !counted.is_full() {
                counted.insert(key, (), now.instant + kept, data.phy_payload.len());
            }
        }
        self.usage.accept(now, partner, Way::ServedUplink, data.airtime());
        if data.has_bad_token {
            self.usage.count(cx, partner, Way::ServedDownlink, "bad_token");
        }
    }

    /// Passes a downlink of the MAC layer to the node that has its tokens.
    pub(crate) fn route_downlink(
        &mut self,
        cx: &mut Context,
        now: Now,
        downlink: &Downlink,
        is_rx2: bool,
    ) {
        match Ticket::from_bytes(&downlink.context).map(|ticket| ticket.node) {
            Some(node) if node != cx.node && cx.peers.is_connected(node) => {
                let request = DownlinkRequest::of(downlink, now.instant);
                RoamingMessage::Downlink(request, is_rx2).send(cx, node);
            }
            Some(_) | None => self.send_downlink(cx, now, cx.node, downlink, is_rx2),
        }
    }

    /// Gives a partner the downlink that `owner` has made, and tells `owner` the outcome.
    pub(super) fn send_downlink(
        &mut self,
        cx: &mut Context,
        now: Now,
        owner: NodeId,
        downlink: &Downlink,
        is_rx2: bool,
    ) {
        let Some(partner) = mac::partner_of_gateway(downlink.gateway) else { return };
        let both = [Some(downlink.clone()), downlink.second()].into_iter().flatten();
        let windows = both.map(|one| (one.downlink_id, one.airtime())).collect();
        let order = Order { partner, owner, gateway: downlink.gateway, windows };
        let settings = self.settings_of(cx, partner);
        let path = Ticket::from_bytes(&downlink.context)
            .and_then(|ticket| self.serving.paths.at(now.instant).get_mut(&ticket.id))
            .filter(|path| path.partner == partner);
        let data = path.as_ref().and_then(|path| downlink_data(path, downlink, is_rx2));
        let (Some(settings), Some(path), Some(data)) = (settings, path, data) else {
            return self.end_order(cx, now, &order, Err("no_path"));
        };
        if let Some(request) = path.join_request {
            let (dev_eui, downlink) = (path.dev_eui, Some(data));
            // The session begins with the first uplink, whose address the partner cannot know yet.
            let answer = Answer { dev_eui, lifetime_s: Some(0), downlink, ..Answer::success() };
            let is_given = self.answer(cx, now, request, answer);
            return self.end_order(cx, now, &order, if is_given { Ok(0) } else { Err("no_path") });
        }
        let to = (settings.target_for("fns"), path.header.clone());
        self.call(cx, now, to, (Kind::XmitData, Request::Downlink(data)), Purpose::Downlink(order));
    }

    pub(super) fn handle_downlink_outcome(
        &mut self,
        cx: &mut Context,
        now: Now,
        order: &Order,
        outcome: &Outcome,
    ) {
        match outcome {
            // ChirpStack does not say which window it has taken.
            Ok(answer) if answer.is_success() => {
                let is_rx2 = matches!(answer.sent_hz, [None, Some(_)]);
                self.end_order(
                    cx,
                    now,
                    order,
                    Ok(if is_rx2 { order.windows.len() - 1 } else { 0 }),
                );
            }
            Ok(answer) => {
                tell_refusal(order.partner, answer);
                let is_unsent = answer.code == ResultCode::XmitFailed.name();
                self.end_order(cx, now, order, Err(if is_unsent { UNSENT } else { "refused" }));
            }
            Err(_) => self.end_order(cx, now, order, Err("unanswered")),
        }
    }

    /// Handles a partner's word about a join-accept, which has counted as sent.
    pub(crate) fn handle_notification(&mut self, cx: &Context, partner: NetId, result: &Answer) {
        if !result.is_success() {
            tell_refusal(partner, result);
            self.usage.count(cx, partner, Way::ServedDownlink, UNSENT);
        }
    }

    /// * `sent`: the place of the window that was taken, or else the result to count.
    fn end_order(
        &mut self,
        cx: &mut Context,
        now: Now,
        order: &Order,
        sent: Result<usize, &'static str>,
    ) {
        match sent {
            Ok(place) => {
                self.usage.accept(now, order.partner, Way::ServedDownlink, order.windows[place].1);
            }
            Err(result) => self.usage.count(cx, order.partner, Way::ServedDownlink, result),
        }
        // After a temporary refusal, an item returns to its queue.
        let failure =
            if sent == Err(UNSENT) { TxStatus::QueueFull } else { TxStatus::InternalError };
        // The owner expects the windows to be reported in their order, up to the one taken.
        let reported = order.windows.iter().take(sent.map_or(usize::MAX, |place| place + 1));
        for (place, &(downlink_id, _)) in reported.enumerate() {
            let status = if sent == Ok(place) { TxStatus::Ok } else { failure };
            let ack = TxAck { gateway: order.gateway, downlink_id, status };
            match order.owner == cx.node {
                true => cx.mac.handle_tx_ack(now, ack),
                false => cx.peers.send(order.owner, PeerMessage::tx_ack(ack)),
            }
        }
    }
}

/// Returns `None` if the partner's region has no index for the downlink's data rate.
fn downlink_data(path: &Path, downlink: &Downlink, is_rx2: bool) -> Option<DownlinkData> {
    let DownlinkTiming::Delay { delay, .. } = downlink.timing else { return None };
    let window = |one: &Downlink| {
        let dr = path.region.dr_of(one.modulation, Direction::Down)?;
        Some(RxWindow { frequency_hz: one.frequency_hz, dr })
    };
    let (first, second) = (Some(window(downlink)?), downlink.second().as_ref().and_then(window));
    Some(DownlinkData {
        phy_payload: downlink.phy_payload.to_vec(),
        dev_eui: path.dev_eui,
        windows: if is_rx2 { [None, first] } else { [first, second] },
        rx1_delay_s: u8::try_from(delay.as_secs()).ok()?.checked_sub(is_rx2.into())?,
        token: path.token.clone(),
        gateway_tokens: path.gateway_tokens.clone(),
    })
}
