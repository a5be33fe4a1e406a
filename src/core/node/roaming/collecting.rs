//! Gathers the copies of a visitor's frame on one node, so that its network gets it once.
//!
//! That node is the first by rendezvous hash of the DevAddr or DevEUI. The node that has received
//! a copy keeps it until the other says that the frame is on its way, and else forwards it itself.

use backend_interfaces::roaming::GATEWAYS_MAX;
use bytes::Bytes;
use clock::{Duration, Instant, Now, WallTime};
use lorawan::{DevEui, Direction, Frame, Uplink};
use mac::{Arrival, NodeId, UplinkError};
use planted_bugs::Bug;
use store::State;
use store::roaming::Partner;

use super::expiring::Expiring;
use super::{COPIES_WITHIN, Roaming, RoamingMessage};
use crate::context::Context;
use crate::peers::ForwardedUplink;

/// How long after the deduplication window a node waits for the word of the collecting one.
const COLLECTOR_TIMEOUT: Duration = Duration::from_secs(1);
/// The memory of a frame with all its copies, in bytes.
const FRAME_BYTES: usize = 4_096;

/// One gateway's copy of a visitor's frame.
#[derive(Clone)]
pub(super) struct Reception {
    pub(super) uplink: Uplink,
    pub(super) arrived: WallTime,
    /// Whether the partner may answer through this gateway.
    pub(super) may_answer: bool,
    /// The node that has received it, unless it is this one.
    via: Option<NodeId>,
}

struct Copies {
    receptions: Vec<Reception>,
    /// `None` if this node collects them.
    collector: Option<NodeId>,
}

pub(super) struct Collecting {
    dedup: Duration,
    open: Expiring<Bytes, Copies>,
    /// The frames that have just been forwarded. A further copy is too late.
    closed: Expiring<Bytes, ()>,
}

impl Collecting {
    pub(super) fn new(dedup: Duration) -> Self {
        Self { dedup, open: Expiring::default(), closed: Expiring::default() }
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.open.next_deadline()
    }

    /// Forgets the copies of a frame that another node has forwarded.
    pub(super) fn handle_forwarded(&mut self, now: Instant, frame: Bytes) {
        self.open.remove(&frame);
        self.note_closed(now, frame);
    }

    fn note_closed(&mut self, now: Instant, frame: Bytes) {
        if !self.closed.at(now).is_full() {
            self.closed.insert(frame, (), (now + COPIES_WITHIN).saturating_sub(self.dedup), 0);
        }
    }
}

/// Returns what a frame is hashed by, if it may be that of a partner's device.
#[expect(clippy::wildcard_enum_match_arm, reason = "three refusals can mean a visitor")]
fn visitor_of(state: &State, uplink: &Uplink, error: &UplinkError) -> Option<DevEui> {
    match *error {
        UplinkError::UnknownDevAddr { dev_addr, .. } | UplinkError::Mic { dev_addr, .. } => {
            state.partners_with_address(dev_addr).next()?;
            let is_uplink = matches!(Frame::parse(&uplink.phy_payload),
                Ok(Frame::Data(frame)) if frame.direction == Direction::Up);
            let [a, b, c, d] = dev_addr.to_be_bytes();
            is_uplink.then(|| DevEui::from_be_bytes([0, 0, 0, 0, a, b, c, d]))
        }
        UplinkError::UnknownDevEui { dev_eui, join_eui } => {
            let can_ask = state.join_server_of(join_eui).is_some()
                && state.partners().any(Partner::is_forwarded_to);
            let is_join = matches!(Frame::parse(&uplink.phy_payload), Ok(Frame::JoinRequest(_)));
            let has_home = can_ask || state.partners_with_join_eui(join_eui).next().is_some();
            (is_join && has_home).then_some(dev_eui)
        }
        _ => None,
    }
}

impl Roaming {
    /// Takes a reception that the MAC layer has refused, if it is for a partner.
    pub(crate) fn take_visitor(
        &mut self,
        cx: &mut Context,
        now: Now,
        (uplink, arrival): (&Uplink, Arrival),
        error: &UplinkError,
    ) -> bool {
        if !cx.state.has_partners() || uplink.extras.as_ref().is_some_and(|it| it.relay.is_some()) {
            return false;
        }
        let gateway = cx.state.gateway(uplink.gateway);
        let tenant = gateway.and_then(|gateway| cx.state.tenant(gateway.tenant_id));
        let Some(tenant) = tenant.filter(|tenant| !tenant.private_gateways_up) else {
            return false;
        };
        let Some(visitor) = visitor_of(&cx.state, uplink, error) else { return false };
        let is_live = arrival == Arrival::Live && !uplink.is_stored;
        let may_answer = is_live && !tenant.private_gateways_down && uplink.tmst.is_some();
        // The other copies of a frame that has waited here are long gone.
        let collector = (arrival == Arrival::Live)
            .then(|| cx.peers.rendezvous(visitor))
            .filter(|node| *node != cx.node && !planted_bugs::planted(Bug::RoamingFromEachNode));
        let arrived = arrival.time(now).wall;
        let reception = Reception { uplink: uplink.clone(), arrived, may_answer, via: None };
        self.collect(cx, now, reception, collector);
        true
    }

    /// Takes a copy that another node has received.
    pub(super) fn handle_copy(
        &mut self,
        cx: &mut Context,
        now: Now,
        from: NodeId,
        (uplink, may_answer): (ForwardedUplink, bool),
    ) {
        let uplink = uplink.build(now.instant, cx.peers.transit(from));
        let arrived = now.wall.saturating_sub(now.instant.since(uplink.received_at));
        self.collect(cx, now, Reception { uplink, arrived, may_answer, via: Some(from) }, None);
    }

    fn collect(&mut self, cx: &mut Context, now: Now, new: Reception, collector: Option<NodeId>) {
        let Collecting { dedup, open, closed } = &mut self.collecting;
        let frame = new.uplink.phy_payload.clone();
        if closed.at(now.instant).get_mut(&frame).is_some() {
            if let Some(node) = new.via {
                RoamingMessage::Forwarded(frame.to_vec()).send(cx, node);
            }
            return;
        }
        if open.get_mut(&frame).is_none() && !open.is_full() {
            let wait = *dedup + collector.map_or(Duration::ZERO, |_| COLLECTOR_TIMEOUT);
            let copies = Copies { receptions: Vec::new(), collector };
            open.insert(frame.clone(), copies, now.instant + wait, FRAME_BYTES);
        }
        let Some(copies) = open.get_mut(&frame) else {
            return cx.metrics.uplinks_refused.count("roaming_overloaded");
        };
        if let Some(node) = copies.collector.filter(|_| new.via.is_none()) {
            let uplink = ForwardedUplink::of(&new.uplink, now.instant);
            RoamingMessage::Copy(uplink, new.may_answer).send(cx, node);
        }
        copies.receptions.push(new);
        copies
            .receptions
            .sort_by_key(|one| core::cmp::Reverse((one.uplink.snr_ddb, one.uplink.rssi_dbm)));
        copies.receptions.truncate(GATEWAYS_MAX);
    }

    pub(super) fn close_due_windows(&mut self, cx: &mut Context, now: Now) {
        while let Some((_, copies)) = self.collecting.open.pop_due(now.instant) {
            self.close(cx, now, copies);
        }
    }

    /// Forwards the frames that a lost node was to collect.
    pub(crate) fn handle_node_lost(&mut self, cx: &mut Context, now: Now, node: NodeId) {
        for copies in self.collecting.open.remove_all(|_, one| one.collector == Some(node)) {
            self.close(cx, now, copies);
        }
    }

    fn close(&mut self, cx: &mut Context, now: Now, Copies { mut receptions, collector }: Copies) {
        let Some(frame) = receptions.first().map(|one| one.uplink.phy_payload.clone()) else {
            return;
        };
        let senders: std::collections::BTreeSet<_> =
            receptions.iter().filter_map(|one| one.via).collect();
        let forwarded = || RoamingMessage::Forwarded(frame.to_vec());
        match collector {
            // A collector that has only stalled must not forward the frame when it wakes up.
            Some(_) => forwarded().broadcast(cx),
            None => senders.into_iter().for_each(|node| forwarded().send(cx, node)),
        }
        self.collecting.note_closed(now.instant, frame);
        // A gateway can report a frame on two antennas, or twice. Its best copy comes first.
        let mut gateways = std::collections::BTreeSet::new();
        receptions.retain(|one| gateways.insert(one.uplink.gateway));
        self.forward(cx, now, receptions);
    }
}
