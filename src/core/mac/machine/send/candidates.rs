//! Finds the gateways and receive windows through which the node can respond to an uplink. A
//! candidate is one way to send the downlink. Each candidate consists of a receive window and a
//! gateway that heard the uplink.

use std::collections::VecDeque;

use bytes::Bytes;
use clock::{Duration, Instant};
use lorawan::{CounterSample, DevEui, Downlink, DownlinkTiming, DutyCycle, GatewayEui, TxStatus};

use super::outgoing::FCntDown;
use crate::RecordTxAck;
use crate::coverage::MARGIN_DDB;
use crate::machine::answer::downlink::Window;
use crate::machine::effect::{CounterKind, NotSent};
use crate::machine::flow::RxInfo;
use crate::machine::schedule::tx_schedule::Slot;
use crate::machine::trace::AttemptTrace;
use crate::machine::views::{Devices, LinkView};
use crate::mesh::MeshPath;
use crate::transition::required_snr_ddb;

/// The RF chain used for downlinks, unless the gateway's registration specifies a different chain.
/// The RF chain that received the uplink is often unable to transmit. In all of Semtech's
/// single-antenna configurations, only `radio_0` has `tx_enable` set (Lora-net/packet_forwarder and
/// Lora-net/sx1302_hal, global_conf.json). In Semtech's EU868 configuration, the join channels are
/// received by `radio_1`.
const TX_CHAIN: u8 = 0;

/// Timeout for a gateway's response (TX_ACK) to a downlink request, on a quick link. After it, the
/// node tries the next receive window or gateway.
const TX_ACK_TIMEOUT: Duration = Duration::from_millis(300);
/// A class C frame has no window to miss, and must not miss a TOO_LATE from a slow link.
const CLASS_C_ACK_TIMEOUT: Duration = Duration::from_millis(800);
/// How much longer than the last one a round trip may be.
const JITTER: Duration = Duration::from_millis(150);
/// A station tries a class C downlink for about a second.
pub(super) const CLASS_C_TRIES: Duration = Duration::from_millis(1_200);
/// What a gateway needs before a window, beside the round trip: 20 ms a station, 43 ms a forwarder.
const LEAD: Duration = Duration::from_millis(80);

/// One option for sending a downlink: a gateway paired with a receive window.
#[derive(Clone, Debug)]
pub(crate) struct Candidate {
    pub(crate) gateway: GatewayEui,
    /// The time on the gateway's microsecond counter when the uplink ended. Receive windows are
    /// calculated from this time.
    uplink: CounterSample,
    antenna: u8,
    /// Opaque data from the gateway that must be echoed back with the downlink; see
    /// [`lorawan::Uplink::context`].
    context: Bytes,
    /// Whether the gateway passes the downlink on to a relay gateway.
    through_mesh: bool,
    /// Whether the gateway is that of a roaming partner.
    pub(crate) through_partner: bool,
    /// The deadline for asking the gateway to send the downlink in this receive window.
    pub(crate) latest: Instant,
    pub(crate) window: Window,
    pub(crate) timing: Timing,
    /// See [`crate::GatewayView::keeps_duty_cycle`].
    pub(crate) keeps_duty_cycle: bool,
    pub(crate) link: Option<LinkView>,
    /// See [`Devices::blocked_until`].
    pub(crate) blocked_until: Option<Instant>,
}

/// How the start of a downlink is chosen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Timing {
    /// In a receive window of an uplink.
    Window,
    /// Class C: at a time of the gateway's counter that this node books.
    Booked,
    /// Class C: by the gateway, because this node does not know its counter.
    Immediately,
    /// At this GPS time: a ping slot, or the turn of a group that is scheduled by it.
    Gps(clock::GpsTime),
}

impl Timing {
    pub(super) const fn is_class_c(self) -> bool {
        matches!(self, Self::Booked | Self::Immediately)
    }
}

impl Candidate {
    pub(crate) fn class_b_c(
        devices: &impl Devices,
        gateway: GatewayEui,
        (window, gps_time): (Window, Option<clock::GpsTime>),
        latest: Instant,
    ) -> Self {
        let uplink = CounterSample { tmst: 0, at: Instant::ZERO };
        let link = link_of(devices, gateway);
        Self {
            gateway,
            uplink,
            antenna: 0,
            context: Bytes::new(),
            through_mesh: false,
            through_partner: false,
            latest,
            window,
            // A gateway with a connection takes a time only with the context of an uplink.
            timing: match (gps_time, link) {
                (Some(at), _) => Timing::Gps(at),
                (None, Some(_)) => Timing::Immediately,
                (None, None) => Timing::Booked,
            },
            keeps_duty_cycle: keeps_duty_cycle(devices, gateway),
            link,
            blocked_until: devices.blocked_until(gateway, window.frequency_hz),
        }
    }

    /// Returns whether the gateway itself would refuse to send in this band.
    pub(crate) fn is_blocked(&self, now: Instant) -> bool {
        let start =
            if self.timing == Timing::Window { self.uplink.at + self.window.delay } else { now };
        self.blocked_until.is_some_and(|until| until > start)
    }

    /// Returns until when to wait for the acknowledgement of a request that is made at `now`.
    ///
    /// * `udp_round_trip`: what [`crate::machine::schedule::round_trips`] knows of the gateway.
    /// * `is_last`: whether no other gateway is left to try.
    pub(super) fn ack_deadline(
        &self,
        now: Instant,
        udp_round_trip: Duration,
        is_last: bool,
    ) -> Instant {
        // A partner with a station learns the outcome only when the frame is on the air.
        if self.through_partner && is_last {
            return self.uplink.at + self.window.delay + TX_ACK_TIMEOUT;
        }
        let Some(LinkView { round_trip, acks_on_air, .. }) = self.link else {
            let least = if self.timing.is_class_c() { CLASS_C_ACK_TIMEOUT } else { TX_ACK_TIMEOUT };
            return now + least.max(udp_round_trip + JITTER);
        };
        if !acks_on_air {
            now + TX_ACK_TIMEOUT.max(round_trip * 2)
        } else if self.timing == Timing::Window {
            // The uplink came the same way as the acknowledgement will, so only jitter is added.
            self.uplink.at + self.window.delay + TX_ACK_TIMEOUT.max(round_trip / 2)
        } else {
            now + CLASS_C_TRIES + round_trip + TX_ACK_TIMEOUT
        }
    }

    /// Returns whether the gateway can take `other` along as the second window of this one.
    pub(super) fn takes_along(&self, other: &Self) -> bool {
        self.link.is_some_and(|link| link.takes_both_windows)
            && (other.gateway, other.timing) == (self.gateway, Timing::Window)
            && other.context == self.context
            && other.window.delay == self.window.delay + Duration::from_secs(1)
    }

    /// Sets the start of a class C downlink to `delay` after the counter's present value.
    pub(crate) const fn begin_after(&mut self, counter: CounterSample, delay: Duration) {
        (self.uplink, self.window.delay) = (counter, delay);
    }

    /// Returns the time slot during which a downlink of `len` bytes would occupy the gateway's
    /// radio.
    pub(crate) fn slot(&self, len: usize) -> Slot {
        let len = u8::try_from(len).unwrap_or(u8::MAX);
        Slot::new(
            self.uplink,
            self.window.delay,
            lorawan::airtime(self.window.modulation, len, false),
        )
    }

    /// Returns how long ago this gateway's copy of the uplink arrived.
    pub(crate) fn age(&self, now: Instant) -> Duration {
        now.since(self.uplink.at)
    }

    /// Describes a request to the gateway that is made at `now`.
    pub(crate) fn trace(&self, now: Instant) -> AttemptTrace {
        AttemptTrace {
            gateway: self.gateway,
            window: self.window.number,
            frequency_hz: self.window.frequency_hz,
            modulation: self.window.modulation,
            eirp_dbm: self.window.eirp_dbm,
            spare: self.window.delay.saturating_sub(self.age(now)),
            status: None,
        }
    }

    /// Builds the request that asks the gateway to send `frame`.
    pub(crate) fn downlink(
        &self,
        downlink_id: u32,
        (bytes, dev_addr): (&Bytes, Option<lorawan::DevAddr>),
        duty_cycle: Option<DutyCycle>,
    ) -> Downlink {
        Downlink {
            downlink_id,
            gateway: self.gateway,
            phy_payload: bytes.clone(),
            timing: match self.timing {
                Timing::Window | Timing::Booked => {
                    DownlinkTiming::Delay { tmst: self.uplink.tmst, delay: self.window.delay }
                }
                Timing::Immediately => DownlinkTiming::Immediately,
                Timing::Gps(at) => DownlinkTiming::Gps(at),
            },
            frequency_hz: self.window.frequency_hz,
            modulation: self.window.modulation,
            eirp_dbm: self.window.eirp_dbm,
            rf_chain: TX_CHAIN,
            antenna: self.antenna,
            dev_addr,
            context: self.context.clone(),
            uplink_at: matches!(self.timing, Timing::Window | Timing::Booked)
                .then_some(self.uplink.at),
            duty_cycle,
            second_window: None,
        }
    }

    /// Builds the `RecordTxAck` proposal, which records the outcome of this transmission in the
    /// Raft log.
    pub(crate) fn record(
        &self,
        dev_eui: DevEui,
        counter: FCntDown,
        status: Option<TxStatus>,
        downlink_id: u32,
    ) -> RecordTxAck {
        RecordTxAck {
            dev_eui,
            session_epoch: counter.epoch,
            f_cnt_down: counter.f_cnt_down,
            a_counter: counter.kind == CounterKind::Application,
            item_id: counter.item_id,
            status,
            gateway: self.gateway,
            downlink_id,
            frequency_hz: self.window.frequency_hz,
            eirp_dbm: self.window.eirp_dbm,
            modulation: self.window.modulation,
            delay_s: u8::try_from(self.window.delay.as_secs()).unwrap_or(u8::MAX),
            requeue_for: None,
            ping_slot: if let Timing::Gps(at) = self.timing { Some(at) } else { None },
        }
    }
}

/// Returns the deadline for responding to the uplink. After the deadline, a downlink would reach
/// the gateways too late for the last receive window.
pub(crate) fn latest(copies: &[RxInfo], windows: &[Window], gateway_delay: Duration) -> Instant {
    let first = copies.iter().map(|copy| copy.received_at).max().unwrap_or_default();
    let longest = windows.iter().map(|window| window.delay).max().unwrap_or_default();
    (first + longest).saturating_sub(gateway_delay)
}

/// The reachable gateways that heard the frame, best first. A border gateway can be listed twice:
/// for its own radio, and for the mesh. One gateway of a roaming partner stands for all of them.
pub(crate) fn reachable<'a>(devices: &impl Devices, copies: &'a [RxInfo]) -> Vec<&'a RxInfo> {
    let mut gateways: Vec<&RxInfo> = Vec::new();
    for one in copies {
        let gateway = one.reception.gateway;
        let known = gateways.iter().any(|other| {
            let (one, other) = (&one.reception, &other.reception);
            other.gateway == gateway && other.mesh_path().is_some() == one.mesh_path().is_some()
                || one.partner().is_some() && other.partner() == one.partner()
        });
        // A downlink cannot be scheduled on a gateway that does not report its concentrator
        // timestamp (`tmst`).
        let has_path = one.reception.known_tmst().is_some()
            && !one.out_of_band
            && !one.is_barred
            && devices.gateway(gateway).is_some_and(|view| view.has_path);
        if !known && has_path && gateways.len() < crate::RECEPTIONS_MAX {
            gateways.push(one);
        }
    }
    gateways
}

fn link_of(devices: &impl Devices, gateway: GatewayEui) -> Option<LinkView> {
    devices.gateway(gateway)?.link
}

fn keeps_duty_cycle(devices: &impl Devices, gateway: GatewayEui) -> bool {
    devices.gateway(gateway).is_some_and(|view| view.keeps_duty_cycle)
}

/// Returns the reason why no gateway can send a downlink. If the gateways are unreachable, the
/// error says how long ago the gateway with the strongest signal sent its last PULL_DATA.
pub(crate) fn no_path(devices: &impl Devices, copies: &[RxInfo]) -> NotSent {
    if copies.iter().all(|copy| copy.out_of_band) {
        return NotSent::OutOfBand;
    }
    if copies.iter().all(|copy| copy.is_barred) {
        return NotSent::Barred;
    }
    if copies.iter().all(|copy| copy.reception.known_tmst().is_none()) {
        return NotSent::NoCounter;
    }
    let best = copies.first().and_then(|copy| devices.pull_age(copy.reception.gateway));
    NotSent::NoGatewayPath { pull_age_s: best.map(|age| age.as_secs()) }
}

/// Finds the gateways and receive windows in which a frame of `len` bytes can be sent. The
/// gateway with the best signal comes first, unless it is a station. Each gateway's windows are
/// listed in order.
///
/// * `bare_at`: the present time, if the frame has nothing that a refusal would lose. It then also
///   tries, last, the windows that a gateway's round trip seems too long for. That figure comes
///   from acknowledgements, which a gateway may have held back.
/// * Errors: [`NotSent`], when no gateway or no receive window can carry the frame.
pub(crate) fn candidates(
    devices: &impl Devices,
    copies: &[RxInfo],
    windows: &[Window],
    gateway_delay: Duration,
    (len, bare_at): (usize, Option<Instant>),
) -> Result<VecDeque<Candidate>, NotSent> {
    let mut gateways = reachable(devices, copies);
    if gateways.is_empty() {
        return Err(no_path(devices, copies));
    }
    if windows.is_empty() {
        return Err(NotSent::NoWindow);
    }
    // The mesh, a partner, and a gateway that acknowledges on the air fail in silence. One that
    // tells of a refusal at once leaves time for another, so it goes first if it hears well.
    let is_silent = |copy: &RxInfo| {
        copy.reception.mesh_path().is_some()
            || copy.reception.partner().is_some()
            || link_of(devices, copy.reception.gateway).is_some_and(|link| link.acks_on_air)
    };
    if gateways.first().is_some_and(|best| is_silent(best)) {
        gateways.sort_by_key(|copy| {
            let floor_ddb = required_snr_ddb(copy.modulation) + MARGIN_DDB;
            is_silent(copy)
                || copy.reception.known_snr_ddb().is_none_or(|snr| i32::from(snr) < floor_ddb)
        });
    }
    let mut candidates = VecDeque::new();
    for copy in gateways {
        let link = link_of(devices, copy.reception.gateway);
        let link_delay =
            link.map_or(gateway_delay, |link| gateway_delay.max(link.round_trip + LEAD));
        let mesh = copy.reception.mesh_path();
        let delay = link_delay + mesh.map_or(Duration::ZERO, MeshPath::round_trip);
        let carries = |window: &&Window| copy.precedes(window) && window.carries(len);
        candidates.extend(windows.iter().filter(carries).map(|window| Candidate {
            gateway: copy.reception.gateway,
            uplink: copy.counter(),
            antenna: copy.reception.antenna,
            context: copy.context.clone(),
            through_mesh: mesh.is_some(),
            through_partner: copy.reception.partner().is_some(),
            latest: (copy.received_at + window.delay).saturating_sub(delay),
            window: *window,
            timing: Timing::Window,
            keeps_duty_cycle: keeps_duty_cycle(devices, copy.reception.gateway),
            link,
            blocked_until: devices.blocked_until(copy.reception.gateway, window.frequency_hz),
        }));
    }
    // After a silent RX2 there is no other try.
    let is_last_try =
        |one: &Candidate| one.window.number == 2 && one.link.is_some_and(|it| it.acks_on_air);
    candidates.make_contiguous().sort_by_key(is_last_try);
    if let Some(now) = bare_at {
        let last_moment =
            |one: &Candidate| (one.uplink.at + one.window.delay).saturating_sub(gateway_delay);
        // The mesh refuses nothing, so a try in RX1 would leave none for RX2.
        let is_doubtful = |one: &Candidate| {
            one.latest < now
                && now <= last_moment(one)
                && !(one.through_mesh && one.window.number == 1)
        };
        candidates.make_contiguous().sort_by_key(is_doubtful);
        for one in candidates.iter_mut().filter(|one| is_doubtful(one)) {
            one.latest = last_moment(one);
        }
    }
    if candidates.is_empty() { Err(NotSent::TooLarge) } else { Ok(candidates) }
}
