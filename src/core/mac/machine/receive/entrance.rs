//! The one way in for every reception: of a gateway, a partner or a relay, live or stored.
//!
//! The node finds out when the frame was [`Heard`], verifies it, and comes to a [`Verdict`]. A live
//! frame opens its deduplication window, or joins the one that is open. A late one is buffered.

use clock::{Duration, Now, WallTime};
use lorawan::{CrcStatus, DataFrame, DevEui, Direction, Frame, Uplink};

use super::verdict::{Case, Verdict};
use super::verify::{FCntPolicy, VerifiedUplink, authenticate, check_gateway, verify_join};
use crate::machine::Mac;
use crate::machine::activation::rejoin::verify_rejoin;
use crate::machine::error::UplinkError;
use crate::machine::flow::{AnyFlow, Flow, FlowKey, JoinBody, JoinRequest, RxInfo};
use crate::machine::flows::{FLOWS_MAX, FlowId};
use crate::machine::late::gateway_clocks::Heard;
use crate::machine::late::overtaken::is_judged_by_time;
use crate::machine::relay::unwrap::has_relay_port;
use crate::machine::views::Devices;
use crate::transition::gap_of;
use crate::{FrameId, NodeId};

/// How a reception has come to this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Arrival {
    /// Just now, from a gateway, a partner or a relay.
    Live,
    /// Just now, from a node that takes this one for the device's owner.
    Forwarded(NodeId),
    /// At this time. It has waited in this node since, and its receive windows are over.
    Waited(WallTime),
}

impl Arrival {
    /// Returns the present instant, with the wall time of the arrival.
    #[must_use]
    pub const fn time(self, now: Now) -> Now {
        match self {
            Self::Live | Self::Forwarded(_) => now,
            Self::Waited(wall) => Now { wall, ..now },
        }
    }

    /// Returns the node that has forwarded the reception.
    #[must_use]
    pub const fn via(self) -> Option<NodeId> {
        match self {
            Self::Forwarded(node) => Some(node),
            Self::Live | Self::Waited(_) => None,
        }
    }
}

/// A reception, with all that is known of its time.
pub(super) struct Received<'a> {
    pub(super) rx: &'a Uplink,
    pub(super) arrival: Arrival,
    /// See [`Arrival::time`].
    pub(super) then: Now,
    pub(super) waited: Duration,
    /// The wall time of `then`, by the other members' clocks if this node's is wrong.
    pub(super) arrived: WallTime,
    pub(super) heard: Heard,
}

impl Received<'_> {
    /// Returns when it was heard, if its receive windows are over for certain.
    const fn late_since(&self) -> Option<WallTime> {
        match (self.heard, self.arrival) {
            (Heard::LongAgo(since), _) | (_, Arrival::Waited(since)) => Some(since),
            (_, Arrival::Live | Arrival::Forwarded(_)) => None,
        }
    }

    pub(super) fn late_copy(&self, dev_eui: DevEui, heard: WallTime) -> UplinkError {
        let late = self.then.wall.since(heard) + self.waited;
        let late_ms = u64::try_from(late.as_millis()).unwrap_or(u64::MAX);
        UplinkError::LateCopy { dev_eui, gateway: self.rx.gateway, late_ms }
    }
}

impl Mac {
    /// Handles one reception of a frame.
    ///
    /// * `rx`: its `received_at` is on this node's clock, also if another node has forwarded it.
    /// * Errors: why the frame is refused. The caller shows and counts that, by
    ///   [`UplinkError::reason`].
    pub fn handle_uplink(
        &mut self,
        now: Now,
        devices: &impl Devices,
        rx: &Uplink,
        arrival: Arrival,
    ) -> Result<(), UplinkError> {
        if rx.crc == CrcStatus::Bad {
            return Err(UplinkError::Crc);
        }
        if devices.gateway(rx.gateway).is_none() {
            return Err(UplinkError::UnknownGateway { gateway: rx.gateway });
        }
        self.forget_silent_gateways(devices);
        let received = self.received(now, devices, rx, arrival);
        let taken = match received.late_since() {
            None => self.collect(devices, &received),
            Some(_) => self.take(devices, &received).map(drop),
        };
        if arrival.via().is_none() && has_relay_port(rx) {
            self.unwrap_reception(received.then, devices, (rx, arrival), &taken);
        }
        taken
    }

    /// Verifies a frame again that [`Self::handle_uplink`] has seen, and tells nobody of a refusal.
    ///
    /// * Errors: why it is refused.
    pub fn retry_uplink(
        &mut self,
        now: Now,
        devices: &impl Devices,
        rx: &Uplink,
        arrived: WallTime,
    ) -> Result<(), UplinkError> {
        let received = self.received(now, devices, rx, Arrival::Waited(arrived));
        let frame = Frame::parse(&rx.phy_payload)?;
        let Frame::Data(data) = &frame else {
            return Err(UplinkError::Unserved { mtype: frame.mtype() });
        };
        let verified = authenticate(devices, self.config.net_id, data, rx, FCntPolicy::New);
        self.take_data(devices, (&received, data), verified).map(drop)
    }

    fn received<'a>(
        &self,
        now: Now,
        devices: &impl Devices,
        rx: &'a Uplink,
        arrival: Arrival,
    ) -> Received<'a> {
        let then = arrival.time(now);
        let heard = self.clocks.heard(then, rx, || devices.gateway_clock(rx.gateway));
        let waited = now.wall.since(then.wall);
        let arrived = self.right_time.map_or(then.wall, |right| {
            right.wall.saturating_add(now.instant.since(right.instant)).saturating_sub(waited)
        });
        Received { rx, arrival, then, waited, arrived, heard }
    }

    /// Dates uplinks by the time of the other members. `None` says that this node's is right.
    pub const fn correct_clock(&mut self, right_time: Option<Now>) {
        self.right_time = right_time;
    }

    /// Adds a reception that may be live to the flow of its frame, or opens one.
    fn collect(
        &mut self,
        devices: &impl Devices,
        received: &Received<'_>,
    ) -> Result<(), UplinkError> {
        let Received { rx, then: now, arrival, .. } = *received;
        let copy = self.rx_info(now, rx, arrival.via());
        self.note_gps_time(copy.received_at, &copy.reception);
        if rx.tmst.is_some() {
            self.class_b_c.note_counter(rx.gateway, copy.counter());
        }
        if copy.via.is_some() {
            self.become_owner(now, &rx.phy_payload);
        }
        self.admit_retransmission(now, devices, rx, &copy);
        // An old frame of a device that may restart can have the bytes of another reading.
        let may_be_earlier = |flow: &AnyFlow| {
            matches!((received.heard, flow.key), (Heard::InDoubt(_), FlowKey::Data(id))
                if is_judged_by_time(devices, id.dev_eui))
        };
        if let Some(id) = self.flows.of_frame(&rx.phy_payload)
            && let Some(flow) = self.flows.get(id).filter(|flow| !may_be_earlier(flow))
        {
            check_gateway(devices, rx.gateway, flow.key.dev_eui())?;
            self.add_copy(devices, id, (rx, copy));
            return Ok(());
        }
        if let Some(error) = self.refusals.find(now.instant, &rx.phy_payload) {
            return Err(error);
        }
        if self.flows.len() >= FLOWS_MAX {
            return Err(UplinkError::Overloaded);
        }
        let taken = self.take(devices, received);
        // The inbox hands a frame in again as soon as there is room, so a lack of it is not kept.
        if let Err(error) = &taken
            && !error.concerns_one_copy()
            && *error != UplinkError::Overloaded
        {
            let until = now.instant + self.config.dedup;
            self.refusals.insert(until, rx.phy_payload.clone(), error.clone());
        }
        if let Some(flow) = taken? {
            self.open(now, devices, (rx, copy), flow);
        }
        Ok(())
    }

    /// Verifies a frame that no flow has. Returns its flow if it is live.
    fn take(
        &mut self,
        devices: &impl Devices,
        received: &Received<'_>,
    ) -> Result<Option<Box<AnyFlow>>, UplinkError> {
        let Received { rx, then, .. } = *received;
        let frame = Frame::parse(&rx.phy_payload)?;
        let taken = if let Frame::Data(data) = &frame
            && data.direction == Direction::Up
        {
            let verified = self.verify_within_budget(then, devices, data, rx);
            self.take_data(devices, (received, data), verified)
        } else {
            self.take_join(devices, received, &frame).map(Some)
        };
        if let Err(error) = &taken {
            tracing::trace!(gateway = %rx.gateway, reason = error.reason(), "frame refused");
            // While a frame waited here, other nodes may have accepted it, and newer ones.
            let may_be_copy = matches!(
                (received.arrival, error),
                (Arrival::Waited(_), UplinkError::FCntTooLow { .. })
            );
            if !may_be_copy {
                self.log_refusal(then, error);
            }
        }
        taken
    }

    fn verify_within_budget(
        &mut self,
        now: Now,
        devices: &impl Devices,
        frame: &DataFrame<'_>,
        rx: &Uplink,
    ) -> Result<VerifiedUplink, UplinkError> {
        let dev_addr = frame.dev_addr;
        self.mic_budget.check(now.instant, devices, rx.gateway, dev_addr)?;
        let verified = authenticate(devices, self.config.net_id, frame, rx, FCntPolicy::New);
        // A gateway's backlog must not use up its budget.
        let is_awaited = |error: &UplinkError| {
            matches!(*error, UplinkError::FCntTooLow { dev_eui, f_cnt, .. }
                if devices.current_session(dev_eui)
                    .is_some_and(|view| gap_of(view.session.gaps.as_deref(), f_cnt).is_some()))
        };
        if verified.as_ref().is_err_and(|error| !is_awaited(error)) {
            self.mic_budget.spend(devices, rx.gateway, dev_addr);
        }
        verified
    }

    fn take_data(
        &mut self,
        devices: &impl Devices,
        (received, frame): (&Received<'_>, &DataFrame<'_>),
        mut verified: Result<VerifiedUplink, UplinkError>,
    ) -> Result<Option<Box<AnyFlow>>, UplinkError> {
        let Received { rx, then, heard, .. } = *received;
        if verified.is_ok() {
            self.clocks.note_verified(rx.gateway, heard);
        }
        // With the time of its reception, the cluster knows better whether it is a copy.
        let has_time = !matches!(heard, Heard::Unknown | Heard::Slow(_));
        if !verified.as_ref().is_ok_and(|uplink| uplink.may_reset && has_time) {
            verified = self.recent.check_data(then.instant, frame, rx, verified);
        }
        let (recent, net_id) = (&self.recent, self.config.net_id);
        match (Case { devices, recent, net_id, received, frame }).verdict(verified)? {
            Verdict::Live(VerifiedUplink { repeat: false, .. }, _) | Verdict::Late(..)
                if self.buffer.is_full() =>
            {
                Err(UplinkError::Overloaded)
            }
            Verdict::Live(uplink, dated) => {
                let channel = (uplink.region, uplink.frequency_hz);
                let body = self.live_body(devices, (received, frame), uplink, dated);
                let key = FlowKey::Data(FrameId::of(&body.accept));
                Ok(Some(Box::new(AnyFlow::Data(Flow::new(then, key, rx, channel, body)))))
            }
            Verdict::Late(uplink, dated, place) => {
                let accept = self.buffer_late(devices, (received, frame), uplink, (dated, place));
                self.unwrap_late(then, devices, rx, &accept);
                Ok(None)
            }
            Verdict::Repeat => Ok(None),
        }
    }

    fn take_join(
        &self,
        devices: &impl Devices,
        received: &Received<'_>,
        frame: &Frame<'_>,
    ) -> Result<Box<AnyFlow>, UplinkError> {
        let Received { rx, then, .. } = *received;
        let explain = |error| self.recent.explain_join(then.instant, rx, error);
        let (request, (region, dr, frequency_hz), is_outside) = match frame {
            Frame::JoinRequest(signed) => {
                let lorawan::JoinRequest { join_eui, dev_eui, dev_nonce } = signed.fields;
                let channel = verify_join(devices, signed, rx).map_err(explain)?;
                let request = JoinRequest { dev_eui, join_eui, dev_nonce, rejoin: None };
                (request, channel, devices.has_join_server(dev_eui, join_eui))
            }
            Frame::Rejoin(signed) => {
                let (request, channel) = verify_rejoin(devices, signed, rx).map_err(explain)?;
                (request, channel, false)
            }
            Frame::Data(_) | Frame::JoinAccept(_) | Frame::Proprietary(_) => {
                return Err(UplinkError::Unserved { mtype: frame.mtype() });
            }
        };
        // It carries no reading, and an answer would make a session that the device never hears of.
        if let Some(since) = received.late_since() {
            return Err(received.late_copy(request.dev_eui, since));
        }
        let body = JoinBody { request, dr, is_outside, ..JoinBody::default() };
        let flow = Flow::new(then, FlowKey::Join(request), rx, (region, frequency_hz), body);
        Ok(Box::new(AnyFlow::Join(flow)))
    }

    /// Opens the deduplication window of a frame.
    fn open(
        &mut self,
        now: Now,
        devices: &impl Devices,
        (rx, copy): (&Uplink, RxInfo),
        mut flow: Box<AnyFlow>,
    ) {
        let key = self.flows.with_frame(&rx.phy_payload).map_or(flow.key, |known| known.key);
        // With another MIC, one of two unchecked requests is forged, and must not hide the other.
        let is_same = |known: &AnyFlow| !known.is_outside_join() || known.frame == rx.phy_payload;
        if let Some(id) =
            self.flows.of_key(key).filter(|id| self.flows.get(*id).is_some_and(is_same))
        {
            return self.add_copy(devices, id, (rx, copy));
        }
        let via = copy.via;
        flow.copies = vec![copy];
        flow.deadline = now.instant + self.config.dedup;
        self.route_frame(now, devices, &mut flow, rx, via);
        self.decode(&mut flow);
        self.flows.open(flow);
    }

    fn add_copy(&mut self, devices: &impl Devices, id: FlowId, (rx, copy): (&Uplink, RxInfo)) {
        self.change_flow(Some(id), |mac, flow| {
            if let AnyFlow::Join(flow) = flow {
                flow.keep_late_path(devices, &copy);
            }
            if let Some(owner) = flow.add_copy(copy) {
                mac.forward(owner, rx);
            }
        });
    }
}
