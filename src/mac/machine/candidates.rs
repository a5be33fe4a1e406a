//! Finds the gateways and receive windows through which the node can respond to an uplink. A
//! candidate is one way to send the downlink. Each candidate consists of a receive window and a
//! gateway that heard the uplink.

use std::collections::VecDeque;

use bytes::Bytes;
use clock::{Duration, Instant};
use lorawan::{CounterSample, DevEui, Downlink, DownlinkTiming, DutyCycle, GatewayEui, TxStatus};

use super::downlink::Window;
use super::effect::NotSent;
use super::flow::RxInfo;
use super::trace::AttemptTrace;
use super::transmit::{FCntDown, Outgoing};
use super::tx_schedule::Slot;
use super::views::Devices;
use crate::RecordTxAck;

/// Maximum number of gateways that the node tries for one downlink.
const GATEWAYS_TRIED_MAX: usize = 4;
/// The RF chain used for downlinks, unless the gateway's registration specifies a different chain.
/// The RF chain that received the uplink is often unable to transmit. In all of Semtech's
/// single-antenna configurations, only `radio_0` has `tx_enable` set (Lora-net/packet_forwarder and
/// Lora-net/sx1302_hal, global_conf.json). In Semtech's EU868 configuration, the join channels are
/// received by `radio_1`.
const TX_CHAIN: u8 = 0;

/// One option for sending a downlink: a gateway paired with a receive window.
#[derive(Clone, Debug)]
pub(super) struct Candidate {
    pub(super) gateway: GatewayEui,
    /// The time on the gateway's microsecond counter when the uplink ended. Receive windows are
    /// calculated from this time.
    uplink: CounterSample,
    antenna: u8,
    /// Opaque data from the gateway that must be echoed back with the downlink; see
    /// [`lorawan::Uplink::context`].
    context: Bytes,
    /// The deadline for asking the gateway to send the downlink in this receive window.
    pub(super) latest: Instant,
    pub(super) window: Window,
    pub(super) timing: Timing,
    /// See [`super::GatewayView::keeps_duty_cycle`].
    pub(super) keeps_duty_cycle: bool,
}

/// How the start of a downlink is chosen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Timing {
    /// In a receive window of an uplink.
    Window,
    /// Class C: at a time of the gateway's counter that this node books.
    Booked,
    /// Class C: by the gateway, because this node does not know its counter.
    Immediately,
}

impl Candidate {
    pub(super) fn class_c(
        devices: &impl Devices,
        gateway: GatewayEui,
        window: Window,
        latest: Instant,
    ) -> Self {
        let uplink = CounterSample { tmst: 0, at: Instant::ZERO };
        let (context, timing) = (Bytes::new(), Timing::Booked);
        let keeps_duty_cycle = keeps_duty_cycle(devices, gateway);
        Self { gateway, uplink, antenna: 0, context, latest, window, timing, keeps_duty_cycle }
    }

    /// Sets the start of a class C downlink to `delay` after the counter's present value.
    pub(super) const fn begin_after(&mut self, counter: CounterSample, delay: Duration) {
        (self.uplink, self.window.delay) = (counter, delay);
    }

    /// Returns the time slot during which a downlink of `len` bytes would occupy the gateway's
    /// radio.
    pub(super) fn slot(&self, len: usize) -> Slot {
        let len = u8::try_from(len).unwrap_or(u8::MAX);
        Slot::new(
            self.uplink,
            self.window.delay,
            lorawan::airtime(self.window.modulation, len, false),
        )
    }

    /// Returns how long ago this gateway's copy of the uplink arrived.
    pub(super) fn age(&self, now: Instant) -> Duration {
        now.since(self.uplink.at)
    }

    /// Describes a request to the gateway that is made at `now`.
    pub(super) fn trace(&self, now: Instant) -> AttemptTrace {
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
    pub(super) fn downlink(
        &self,
        downlink_id: u32,
        frame: &Outgoing,
        duty_cycle: Option<DutyCycle>,
    ) -> Downlink {
        Downlink {
            downlink_id,
            gateway: self.gateway,
            phy_payload: frame.bytes.clone(),
            timing: match self.timing {
                Timing::Window | Timing::Booked => {
                    DownlinkTiming::Delay { tmst: self.uplink.tmst, delay: self.window.delay }
                }
                Timing::Immediately => DownlinkTiming::Immediately,
            },
            frequency_hz: self.window.frequency_hz,
            modulation: self.window.modulation,
            eirp_dbm: self.window.eirp_dbm,
            rf_chain: TX_CHAIN,
            antenna: self.antenna,
            dev_addr: frame.dev_addr,
            context: self.context.clone(),
            uplink_at: (self.timing != Timing::Immediately).then_some(self.uplink.at),
            duty_cycle,
        }
    }

    /// Builds the `RecordTxAck` proposal, which records the outcome of this transmission in the
    /// Raft log.
    pub(super) fn record(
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
            a_counter: false,
            item_id: counter.item_id,
            status,
            gateway: self.gateway,
            downlink_id,
            frequency_hz: self.window.frequency_hz,
            eirp_dbm: self.window.eirp_dbm,
            modulation: self.window.modulation,
            delay_s: u8::try_from(self.window.delay.as_secs()).unwrap_or(u8::MAX),
            requeue_for: None,
        }
    }
}

/// Returns the deadline for responding to the uplink. After the deadline, a downlink would reach
/// the gateways too late for the last receive window.
pub(super) fn latest(copies: &[RxInfo], windows: &[Window], gateway_delay: Duration) -> Instant {
    let first = copies.iter().map(|copy| copy.received_at).max().unwrap_or_default();
    let longest = windows.iter().map(|window| window.delay).max().unwrap_or_default();
    (first + longest).saturating_sub(gateway_delay)
}

/// The reachable gateways that heard the frame, best first.
pub(super) fn reachable<'a>(devices: &impl Devices, copies: &'a [RxInfo]) -> Vec<&'a RxInfo> {
    let mut gateways: Vec<&RxInfo> = Vec::new();
    for one in copies {
        let gateway = one.reception.gateway;
        let known = gateways.iter().any(|other| other.reception.gateway == gateway);
        // A downlink cannot be scheduled on a gateway that does not report its concentrator
        // timestamp (`tmst`).
        let has_path = one.reception.known_tmst().is_some()
            && !one.out_of_band
            && !one.is_barred
            && devices.gateway(gateway).is_some_and(|view| view.has_path);
        if !known && has_path && gateways.len() < GATEWAYS_TRIED_MAX {
            gateways.push(one);
        }
    }
    gateways
}

fn keeps_duty_cycle(devices: &impl Devices, gateway: GatewayEui) -> bool {
    devices.gateway(gateway).is_some_and(|view| view.keeps_duty_cycle)
}

/// Returns the reason why no gateway can send a downlink. If the gateways are unreachable, the
/// error says how long ago the gateway with the strongest signal sent its last PULL_DATA.
pub(super) fn no_path(devices: &impl Devices, copies: &[RxInfo]) -> NotSent {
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
/// gateway with the best signal comes first, and each gateway's windows are listed in order.
///
/// * Errors: [`NotSent`], when no gateway or no receive window can carry the frame.
pub(super) fn candidates(
    devices: &impl Devices,
    copies: &[RxInfo],
    windows: &[Window],
    gateway_delay: Duration,
    len: usize,
) -> Result<VecDeque<Candidate>, NotSent> {
    let gateways = reachable(devices, copies);
    if gateways.is_empty() {
        return Err(no_path(devices, copies));
    }
    if windows.is_empty() {
        return Err(NotSent::NoWindow);
    }
    let mut candidates = VecDeque::new();
    for copy in gateways {
        let carries = |window: &&Window| copy.precedes(window) && window.carries(len);
        candidates.extend(windows.iter().filter(carries).map(|window| Candidate {
            gateway: copy.reception.gateway,
            uplink: copy.counter(),
            antenna: copy.reception.antenna,
            context: copy.context.clone(),
            latest: (copy.received_at + window.delay).saturating_sub(gateway_delay),
            window: *window,
            timing: Timing::Window,
            keeps_duty_cycle: keeps_duty_cycle(devices, copy.reception.gateway),
        }));
    }
    if candidates.is_empty() { Err(NotSent::TooLarge) } else { Ok(candidates) }
}
