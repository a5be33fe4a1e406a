//! Sends the answer to an end device inside a downlink to its relay. The relay repeats it 18 s
//! after the end device's uplink.

use bytes::Bytes;
use clock::{Duration, Now};
use lorawan::{
    DataMessage, DevEui, Direction, FCtrl, ForwardUplinkReq, MicContext, RELAY_F_PORT, RelayRx,
};
use planted_bugs::Bug;

use crate::machine::Mac;
use crate::machine::answer::downlink::{Window, data_windows};
use crate::machine::answer::respond::DownlinkContext;
use crate::machine::effect::{Effect, NotSent};
use crate::machine::flow::{AnyFlow, DataFlow, Flow, Pending, Stage};
use crate::machine::receive::mic_1_1::low_half;
use crate::machine::send::candidates::latest;
use crate::machine::send::outgoing::{FCntDown, Outgoing};
use crate::machine::views::{Devices, SessionView};
use crate::{AcceptUplink, FCntRange, PlanDownlink, PlanReply, SessionEpoch};

/// MHDR and MIC, in bytes.
const AROUND_MAC_PAYLOAD: u8 = 5;
/// FHDR without FOpts, and FPort, in bytes.
const BEFORE_PAYLOAD: u8 = 8;
/// How often a relay's uplink looks whether the frame in it has been answered.
const ANSWER_POLL: Duration = Duration::from_millis(20);

/// How far the flow of an end device's frame has come with its relay.
#[derive(Debug, Default)]
pub(crate) struct Wrapping {
    /// Whether the cluster has been asked for the relay's next counter.
    has_asked: bool,
    /// The AFCntDown that it has given.
    a_range: Option<FCntRange>,
    /// Whether an answer has taken the relay's receive windows.
    has_taken_windows: bool,
}

/// The downlink to a relay that carries an [`Outgoing`] frame.
#[derive(Debug)]
pub(crate) struct Carrier {
    pub(crate) relay: DevEui,
    pub(crate) counter: FCntDown,
    /// The end device's frame.
    pub(crate) inner: Bytes,
}

/// The uplink itself can have begun a new session, by a reset of its counter.
fn session_of(devices: &impl Devices, relay: RelayRx) -> Option<SessionView<'_>> {
    let has_uplink = |view: &SessionView<'_>| view.session.uplink.last == Some(relay.f_cnt);
    let current = devices.current_session(relay.dev_eui).filter(has_uplink);
    current.or_else(|| devices.session(relay.dev_eui, SessionEpoch(relay.session_epoch)))
}

/// Returns the relay's receive windows, with the room that both hops leave for an end device's
/// frame; `None` if the frame has not come through a relay.
///
/// * `dr`: the data rate of the end device's uplink.
pub(crate) fn windows_through_relay(
    devices: &impl Devices,
    flow: &Flow,
    dr: u8,
) -> Option<Vec<Window>> {
    let relay = flow.relay()?;
    let found = || {
        let SessionView { session, profile, .. } = session_of(devices, relay)?;
        let region = profile.region_table().ok()?;
        let extra = session.extra_channels.iter().map(|(index, one)| (*index, one.frequency_hz));
        let uplink_hz = region.channel_centre(relay.frequency_hz, extra);
        // RXR has the data rate of RX1 without an offset.
        let is_limited = profile.tx_params().downlink_dwell_time;
        let in_rxr = region.max_payload(region.rx1_dr(dr, 0, is_limited)?, is_limited)?.mac_payload;
        let narrowed = |window: Window| {
            let mac_payload_max = window.payload_max.checked_sub(AROUND_MAC_PAYLOAD)?.min(in_rxr);
            let payload_max = mac_payload_max.checked_sub(BEFORE_PAYLOAD)?;
            Some(Window { mac_payload_max, payload_max, ..window })
        };
        let windows = data_windows(region, (session, profile), uplink_hz, relay.dr);
        Some(windows.into_iter().filter_map(narrowed).collect())
    };
    Some(found().unwrap_or_default())
}

impl Mac {
    /// Asks the cluster for a counter of the relay, unless this node has one. Returns whether the
    /// flow now waits; [`Self::resume_answer`] then goes on.
    pub(crate) fn await_relay_f_cnt(&mut self, devices: &impl Devices, flow: &mut Flow) -> bool {
        let Some(relay) = flow.relay().filter(|_| !flow.wrapping.has_asked) else { return false };
        let Some(SessionView { dev_eui, session, .. }) = session_of(devices, relay) else {
            return false;
        };
        let epoch = session.epoch;
        self.f_cnts.track(dev_eui, session, self.config.owner);
        let is_newest =
            self.f_cnts.owner_epoch(dev_eui, epoch) >= Some(session.n_f_cnt_down.owner_epoch);
        if !session.has_a_f_cnt_down() && is_newest && self.f_cnts.has_f_cnt(dev_eui, epoch) {
            return false;
        }
        let plan = PlanDownlink {
            dev_eui,
            session_epoch: epoch,
            owner: self.config.owner,
            next_f_cnt: self.f_cnts.next(dev_eui, epoch),
            next_a_f_cnt: self.a_f_cnts.next(dev_eui, epoch),
            max_payload: 0,
            answers_len: 0,
            uplink_f_cnt: relay.f_cnt,
            f_cnt_only: true,
            class_b_c: false,
            for_relay: true,
        };
        let windows = windows_through_relay(devices, flow, flow.body.dr()).unwrap_or_default();
        let request = self.draw_request();
        flow.wrapping.has_asked = true;
        flow.pending.push(Pending::Request(request));
        flow.deadline = latest(&flow.copies, &windows, self.config.gateway_delay);
        self.effects.push_back(Effect::Plan { request, plan: plan.clone() });
        flow.stage = Stage::Wrapping { request, plan };
        true
    }

    /// Takes the counter that [`Self::await_relay_f_cnt`] has asked for.
    pub(crate) fn adopt_relay_f_cnt(
        &mut self,
        flow: &mut Flow,
        plan: &PlanDownlink,
        reply: &PlanReply,
    ) {
        let PlanReply::Planned { range, a_range, .. } = reply else { return };
        flow.wrapping.a_range = *a_range;
        if let Some(range) = range {
            let epoch = plan.session_epoch;
            self.f_cnts.adopt(plan.dev_eui, epoch, plan.next_f_cnt, epoch, *range);
        }
    }

    /// Goes on with the answer, with or without a counter of the relay.
    pub(crate) fn resume_answer(&mut self, now: Now, devices: &impl Devices, flow: &mut AnyFlow) {
        match flow {
            AnyFlow::Join(flow) => {
                let first_window = if flow.body.prefers_rx2 { 2 } else { 1 };
                self.send_join_accept(now, devices, flow, first_window);
            }
            AnyFlow::Data(flow) if flow.body.repeat && flow.body.withheld.is_none() => {
                self.respond_to_repeat(now, devices, flow);
            }
            AnyFlow::Data(flow) => self.respond(now, devices, flow),
        }
    }

    /// Puts an answer into a downlink to the relay, if its uplink has come through one.
    pub(crate) fn wrap(
        &mut self,
        devices: &impl Devices,
        flow: &mut Flow,
        frame: Outgoing,
    ) -> Result<Outgoing, NotSent> {
        let Some(relay) = flow.relay() else { return Ok(frame) };
        let SessionView { dev_eui, session, .. } =
            session_of(devices, relay).ok_or(NotSent::NoWindow)?;
        let keys = devices.keys(dev_eui, session).ok_or(NotSent::NoKey)?;
        let a_range = core::mem::take(&mut flow.wrapping).a_range;
        let counter =
            self.take_f_cnt_of_kind(dev_eui, session, session.has_a_f_cnt_down(), a_range);
        let counter = counter.ok_or(NotSent::NoFCntRange)?;
        let message = DataMessage {
            direction: Direction::Down,
            confirmed: false,
            dev_addr: session.dev_addr,
            // After a join, the relay needs a new entry in its trusted list.
            fctrl: FCtrl {
                adr: true,
                ack: relay.confirmed,
                f_pending: frame.counter.is_none(),
                ..FCtrl::default()
            },
            fcnt: match planted_bugs::planted(Bug::RelayUnderDeviceCounter) {
                true => frame.counter.map_or(0, |inner| inner.f_cnt_down),
                false => counter.f_cnt_down,
            },
            f_opts: &[],
            f_port: Some(RELAY_F_PORT),
            payload: &frame.bytes,
        };
        let conf_fcnt = if relay.confirmed { low_half(relay.f_cnt) } else { 0 };
        let context = MicContext { conf_fcnt, ..MicContext::default() };
        let sealed = keys.for_relay_port().ciphers(session.mac_version).seal(&message, context);
        flow.wrapping.has_taken_windows = true;
        Ok(Outgoing {
            dev_addr: Some(session.dev_addr),
            bytes: sealed.or(Err(NotSent::TooLarge))?.into(),
            carrier: Some(Carrier { relay: dev_eui, counter, inner: frame.bytes }),
            ..frame
        })
    }

    /// Finds the flow of the frame in a relay's uplink, if it is answered through that uplink.
    fn flow_of_end_device(&self, flow: &DataFlow) -> Option<&AnyFlow> {
        let AcceptUplink { dev_eui, f_cnt, f_port, ref data, .. } = flow.body.accept;
        let request = ForwardUplinkReq::parse(data).filter(|_| f_port == Some(RELAY_F_PORT))?;
        let inner = self.flows.with_frame(&data.slice_ref(request.phy_payload))?;
        inner.relay().filter(|it| (it.dev_eui, it.f_cnt) == (dev_eui, f_cnt)).map(|_| inner)
    }

    /// Returns whether a relay's uplink has a confirmed frame in it, whose answer goes first.
    pub(crate) fn carries_confirmed_frame(&self, flow: &DataFlow) -> bool {
        let inner = self.flow_of_end_device(flow);
        inner.and_then(|inner| inner.body.data()).is_some_and(|body| body.accept.confirmed)
    }

    /// Leaves the receive windows of a relay's uplink to the frame in it. Returns false if the
    /// relay may have them for its own answer.
    pub(crate) fn yield_to_end_device(
        &mut self,
        now: Now,
        flow: &mut DataFlow,
        context: &DownlinkContext<'_>,
    ) -> bool {
        let Some(inner) = self.flow_of_end_device(flow) else { return false };
        if inner.wrapping.has_taken_windows {
            self.done(now, flow);
            return true;
        }
        let next_look = now.instant + ANSWER_POLL;
        let may_answer = !matches!(inner.stage, Stage::Done { .. }) && next_look < context.latest;
        if may_answer {
            (flow.stage, flow.deadline) = (Stage::Waiting, next_look);
        }
        may_answer
    }
}
