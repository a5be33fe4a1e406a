//! Sends the queue items of class B and C devices without waiting for an uplink.
//!
//! Every node keeps a timer for each such device whose queue is not empty. The device's owner
//! proposes the downlink, and `apply` lets only one at a time through. So another node takes over
//! when the owner changes, and two that both think they own the device do no harm.

use std::collections::{BTreeMap, BTreeSet};

use clock::{Duration, Instant, Now};
use lorawan::{CounterSample, DevEui, GatewayEui, TxStatus};
use planted_bugs::Bug;

use super::candidates::{CLASS_C_TRIES, Candidate, Timing};
use super::outgoing::Outgoing;
use super::ping_slots::{BEACON_PAUSE, TimedSlot, device_slot};
use crate::machine::Mac;
use crate::machine::answer::downlink::{DownlinkContent, Window, build, class_c_window};
use crate::machine::effect::{Effect, NotSent};
use crate::machine::receive::forward::Owner;
use crate::machine::schedule::airtime::Priority;
use crate::machine::views::{Devices, GatewayAccess, SessionView};
use crate::multicast::{PING_SLOT_LEAD, TURN_BEGINS_WITHIN};
use crate::transition::{
    ClassBCStep, OVERHEAD_LEN, class_b_c_airtime, class_b_c_step, downlink_dwell_time, windows_last,
};
use crate::{
    AssignedItem, DeviceClass, DeviceSession, PlanDownlink, PlanReply, RecordTxAck, RequestId,
};

/// A node waits so long for the cluster to accept or reject a downlink.
const PROPOSAL_TIMEOUT: Duration = Duration::from_secs(30);
/// How often a node looks at a device that it cannot serve.
const LOOK_AGAIN: Duration = Duration::from_secs(1);
/// How often a node looks whether a gateway has time for a class C frame.
pub(super) const BUSY_AGAIN: Duration = Duration::from_millis(100);
/// Allows for the commits before two turns, which do not take equally long.
const TURN_GAP: Duration = Duration::from_millis(100);
/// Pause after a proposal that `apply` found too early, and while an uplink is in progress.
pub(crate) const SOON: Duration = Duration::from_millis(200);
/// An item goes back into the queue if its downlink has reached no gateway by then.
pub(crate) const SEND_WITHIN: Duration = Duration::from_millis(1_500);
/// A crystal that is off by 20 ppm has drifted by 12 ms after this time.
const COUNTER_AGE_MAX: Duration = Duration::from_secs(600);
/// A packet forwarder refuses a time that is further ahead: `TX_MAX_ADVANCE_DELAY` in `jitqueue.c`
/// of Lora-net/packet_forwarder and Lora-net/sx1302_hal.
const ADVANCE_MAX: Duration = Duration::from_secs(512);
/// No forwarder restarts, and sets up its concentrator, in less time.
const RESTART_MIN: Duration = Duration::from_secs(2);
/// A device whose gateways are busy for this long is shown as waiting.
const TELL_BUSY_AFTER: Duration = Duration::from_secs(2);
/// How often a node looks whether a gateway has air time again.
const AIRTIME_AGAIN: Duration = Duration::from_secs(10);

/// Number of devices that one timeout looks at, so that frames go first.
const BATCH_MAX: usize = 64;

/// The timers and proposals of the class C devices that have queue items.
#[derive(Debug, Default)]
pub(crate) struct ClassBCScheduler {
    devices: BTreeMap<DevEui, Entry>,
    deadlines: BTreeSet<(Instant, DevEui)>,
    proposals: BTreeMap<RequestId, (Instant, PlanDownlink, NextWindow)>,
    /// The earliest time of the next class C downlink of each gateway.
    next_turn: BTreeMap<GatewayEui, Instant>,
    /// The oldest turn that waits for each gateway, and until when it keeps its place unless its
    /// device asks again.
    first_in_line: BTreeMap<GatewayEui, (Instant, Instant)>,
    /// Until when a device is busy with receive windows or a frame that the log does not know.
    held_until: BTreeMap<(DevEui, BusyWith), Instant>,
    /// The concentrator's counter at the latest uplink of each gateway.
    counters: BTreeMap<GatewayEui, CounterSample>,
}

/// What keeps a device from hearing a new frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum BusyWith {
    Windows,
    Frame,
}

/// Where a device listens, and in class B when.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NextWindow {
    pub(crate) window: Window,
    ping_slot: Option<TimedSlot>,
}

impl NextWindow {
    pub(crate) fn next(now: Now, view: &SessionView<'_>, len: usize) -> Option<Self> {
        if view.session.class() == DeviceClass::B {
            return device_slot(now, view, len)
                .map(|(window, slot)| Self { window, ping_slot: Some(slot) });
        }
        let window = class_c_window(view.profile.region_table().ok()?, view.session, view.profile)?;
        Some(Self { window, ping_slot: None })
    }

    pub(crate) fn candidate(
        self,
        devices: &impl Devices,
        gateway: GatewayEui,
        latest: Instant,
    ) -> Candidate {
        Candidate::class_b_c(
            devices,
            gateway,
            (self.window, self.ping_slot.map(|one| one.slot.at)),
            latest,
        )
    }
}

#[derive(Clone, Copy, Debug)]
struct Entry {
    at: Instant,
    stage: Stage,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    Waiting,
    /// Its turn has begun at that time, and it waits until a gateway is free.
    HasTurn {
        since: Instant,
        is_told: bool,
    },
    /// It has been told what holds the queue back.
    Deferred {
        is_unreachable: bool,
    },
    Proposed(RequestId),
}

impl ClassBCScheduler {
    pub(crate) fn next_deadline(&self) -> Option<(Instant, &'static str)> {
        self.deadlines.first().map(|(at, _)| (*at, "class C"))
    }

    pub(crate) fn note_counter(&mut self, gateway: GatewayEui, sample: CounterSample) {
        self.counters.insert(gateway, sample);
    }

    /// Keeps a device's items out of the receive windows of a retransmission.
    pub(crate) fn note_repeat(&mut self, at: Instant, dev_eui: DevEui, session: &DeviceSession) {
        if session.class_b_c().is_some() {
            self.hold(at, (dev_eui, BusyWith::Windows), windows_last(session));
        }
    }

    /// Keeps an item that is on its way to a second gateway out of an uplink's receive windows.
    pub(crate) fn note_uplink(&mut self, at: Instant, dev_eui: DevEui, session: &DeviceSession) {
        if self.devices.contains_key(&dev_eui) {
            self.note_repeat(at, dev_eui, session);
        }
    }

    pub(crate) fn hold(&mut self, from: Instant, busy: (DevEui, BusyWith), time: Duration) {
        if self.held_until.len().is_power_of_two() {
            self.held_until.retain(|_, end| *end > from);
        }
        let end = self.held_until.entry(busy).or_insert(from);
        *end = (from + time).max(*end);
    }

    fn is_held(&self, now: Instant, busy: (DevEui, BusyWith)) -> bool {
        self.held_until.get(&busy).is_some_and(|end| now < *end)
    }

    pub(crate) fn retain_gateways(&mut self, is_kept: impl Fn(GatewayEui) -> bool) {
        self.counters.retain(|gateway, _| is_kept(*gateway));
        self.next_turn.retain(|gateway, _| is_kept(*gateway));
        self.first_in_line.retain(|gateway, _| is_kept(*gateway));
    }

    pub(super) fn forget_counter(&mut self, gateway: GatewayEui) {
        self.counters.remove(&gateway);
    }

    /// Estimates a gateway's counter; `None` without a recent uplink, or if a wrong estimate would
    /// go unnoticed.
    ///
    /// A forwarder can have restarted since the uplink without a sign. Its counter is then between
    /// 0 and the age of that uplink. It refuses most wrong times, but waits for one that is at most
    /// [`ADVANCE_MAX`] ahead, and reports the frame as sent.
    pub(crate) fn counter(&self, now: Instant, gateway: GatewayEui) -> Option<CounterSample> {
        let sample = self.counters.get(&gateway)?;
        let age = Some(now.since(sample.at)).filter(|age| *age <= COUNTER_AGE_MAX)?;
        let tmst = sample.tmst.wrapping_add(u32::try_from(age.as_micros()).ok()?);
        let booked = Duration::from_micros(tmst.wrapping_add(1_000_000).into());
        let may_wait = age > RESTART_MIN && booked <= age + ADVANCE_MAX + Duration::from_secs(1);
        (!may_wait || planted_bugs::planted(Bug::ClassCOnOldCounter))
            .then_some(CounterSample { tmst, at: now })
    }

    /// A proposal is repeated only after it has failed. To repeat one that is outstanding would
    /// extend its timeout, and with it those of all proposals behind it.
    pub(crate) fn proposal_failed(&mut self, now: Instant, request: RequestId) {
        if let Some((_, plan, _)) = self.proposals.get(&request) {
            self.set(plan.dev_eui, self.look_again_at(now), Stage::Proposed(request));
        }
    }

    /// Has a device looked at whose local queue has changed, unless it has its turn already.
    pub(crate) fn wake_local(&mut self, now: Instant, dev_eui: DevEui) {
        let stage = self.devices.get(&dev_eui).map(|entry| entry.stage);
        if !matches!(stage, Some(Stage::HasTurn { .. })) {
            self.set(dev_eui, now, Stage::Waiting);
        }
    }

    /// Returns to the items of the log, and to a proposal that a local queue has interrupted.
    pub(crate) fn resume(&mut self, now: Instant, dev_eui: DevEui) {
        let open = self.proposals.iter().find(|(_, (_, plan, _))| plan.dev_eui == dev_eui);
        let stage = open.map_or(Stage::Waiting, |(request, _)| Stage::Proposed(*request));
        self.set(dev_eui, now, stage);
    }

    fn set(&mut self, dev_eui: DevEui, at: Instant, stage: Stage) {
        if let Some(before) = self.devices.insert(dev_eui, Entry { at, stage }) {
            self.deadlines.remove(&(before.at, dev_eui));
        }
        self.deadlines.insert((at, dev_eui));
        debug_assert_eq!(self.deadlines.len(), self.devices.len(), "each device has one timer");
    }

    fn take_due(&mut self, now: Instant) -> Option<(DevEui, Stage)> {
        let (_, dev_eui) = *self.deadlines.first().filter(|(at, _)| *at <= now)?;
        self.deadlines.pop_first();
        Some((dev_eui, self.devices.remove(&dev_eui)?.stage))
    }

    pub(crate) fn look_again_at(&self, now: Instant) -> Instant {
        self.after(now, LOOK_AGAIN)
    }

    /// Stretches a pause so that the node looks at 1,000 devices a second at most.
    fn after(&self, now: Instant, pause: Duration) -> Instant {
        now + pause.max(Duration::from_millis(self.devices.len() as u64))
    }

    /// Returns whether no turn that has begun before `since` waits for the gateway.
    fn is_first_in_line(&mut self, now: Instant, gateway: GatewayEui, since: Instant) -> bool {
        let first = self.first_in_line.get(&gateway);
        let is_first = first.is_none_or(|(older, until)| since <= *older || *until < now);
        if is_first {
            self.first_in_line.insert(gateway, (since, now + BUSY_AGAIN * 2));
        }
        is_first
    }

    /// Returns when a downlink has its turn. Class C gets half of a gateway's time at most, so that
    /// receive windows find it free. The other gateways that have `heard` the device send no class
    /// C frame meanwhile, because it would hear that one, too.
    fn book_turn(
        &mut self,
        now: Instant,
        (gateway, heard): (GatewayEui, &[GatewayEui]),
        airtime: Duration,
    ) -> Instant {
        let turn =
            heard.iter().filter_map(|one| self.next_turn.get(one)).fold(now, |a, b| a.max(*b));
        self.next_turn.extend(heard.iter().map(|one| (*one, turn + airtime + TURN_GAP)));
        self.next_turn.insert(gateway, turn + airtime * 2);
        turn
    }
}

impl Mac {
    /// Call this when the queue or the session of a class C device has changed.
    pub fn wake_class_b_c(&mut self, now: Instant, dev_eui: DevEui) {
        if self.class_b_c.devices.get(&dev_eui).is_none_or(|entry| entry.stage == Stage::Waiting) {
            self.class_b_c.set(dev_eui, now, Stage::Waiting);
        }
    }

    /// Call this when a gateway may have restarted, and with it its counter.
    pub fn forget_gateway_counter(&mut self, gateway: GatewayEui) {
        self.class_b_c.forget_counter(gateway);
    }

    /// Returns whether a device may listen for the answer to an uplink that the log does not know:
    /// one that is not committed yet, or a repeated one.
    pub(crate) fn awaits_answer(&self, now: Instant, dev_eui: DevEui) -> bool {
        self.flows.has_device(dev_eui) || self.class_b_c.is_held(now, (dev_eui, BusyWith::Windows))
    }

    /// Like [`Self::awaits_answer`], but also while a class C frame for the device is on its way.
    pub(crate) fn is_in_windows(&self, now: Instant, dev_eui: DevEui) -> bool {
        self.awaits_answer(now, dev_eui) || self.class_b_c.is_held(now, (dev_eui, BusyWith::Frame))
    }

    /// Keeps the next item behind a frame that may leave later than the log expects.
    pub(super) fn note_late_frame(
        &mut self,
        now: Now,
        dev_eui: DevEui,
        through: &Candidate,
        airtime: Duration,
    ) {
        let mut lasts = CLASS_C_TRIES + airtime;
        if through.timing == Timing::Immediately
            && self.may_meet_beacon(now, through.gateway, airtime)
        {
            lasts += TURN_BEGINS_WITHIN + airtime + BEACON_PAUSE;
        }
        self.class_b_c.hold(now.instant, (dev_eui, BusyWith::Frame), lasts);
    }

    pub(crate) fn handle_class_b_c_due(&mut self, now: Now, devices: &impl Devices) {
        for _ in 0..BATCH_MAX {
            let Some((dev_eui, stage)) = self.class_b_c.take_due(now.instant) else { return };
            let next = match stage {
                _ if self.local.has(dev_eui) => self.serve_local(now, devices, dev_eui, stage),
                // The same request again: the reply tells whether an item was assigned.
                Stage::Proposed(request) => self.propose_class_b_c(now.instant, request),
                Stage::Waiting | Stage::HasTurn { .. } | Stage::Deferred { .. } => {
                    self.serve(now, devices, dev_eui, stage)
                }
            };
            if let Some((at, stage)) = next {
                self.class_b_c.set(dev_eui, at, stage);
            }
        }
    }

    /// Proposes what is due. Returns when to look at the device again.
    fn serve(
        &mut self,
        time: Now,
        devices: &impl Devices,
        dev_eui: DevEui,
        stage: Stage,
    ) -> Option<(Instant, Stage)> {
        let now = time.instant;
        let view = devices.current_session(dev_eui).filter(|view| !view.is_disabled)?;
        let (session, queue) = (view.session, devices.queue(dev_eui));
        let later = Some((self.class_b_c.look_again_at(now), Stage::Waiting));
        let step = class_b_c_step(session, view.profile, &queue, self.log_time.ticks(now)?);
        match step {
            ClassBCStep::Idle => return None,
            ClassBCStep::Wait(left) => return Some((now + left, Stage::Waiting)),
            ClassBCStep::Send | ClassBCStep::TimeOut(_) => {}
        }
        if devices.owner(dev_eui) != Owner::Local || devices.awaits_local_queue(dev_eui) {
            return later;
        }
        if self.is_in_windows(now, dev_eui) {
            return Some((now + SOON, Stage::Waiting));
        }
        let region = view.profile.region_table().ok()?;
        let item = queue.first()?;
        let len = item.data.len();
        let next = NextWindow::next(time, &view, len)?;
        let max_payload = next.window.payload_max;
        if step == ClassBCStep::Send {
            let may_use_rx1 = next.ping_slot.is_none()
                || view.profile.class_b().is_some_and(|one| !one.downlink_only);
            let is_expired = item.expires_at.is_some_and(|at| at <= time.wall);
            // RX1 or the answer to a TxParamSetupReq may have room. The uplink wakes the device.
            if len > max_payload.into()
                && !is_expired
                && (may_use_rx1 || downlink_dwell_time(session, region).is_none())
            {
                return None;
            }
            // An item that is to be discarded needs no gateway.
            let is_lost = len > max_payload.into() || is_expired;
            if !is_lost
                && let Some(next) = self.await_turn(time, devices, &view, (next, len), stage)
            {
                return Some(next);
            }
        }
        self.f_cnts.track(dev_eui, session, self.config.owner);
        if devices.has_local_downlinks(dev_eui) {
            self.track_ahead(dev_eui, session);
        }
        let plan = PlanDownlink {
            dev_eui,
            session_epoch: session.epoch,
            owner: self.config.owner,
            next_f_cnt: self.f_cnts.next(dev_eui, session.epoch),
            next_a_f_cnt: self.a_f_cnts.next(dev_eui, session.epoch),
            max_payload,
            answers_len: 0,
            uplink_f_cnt: session.uplink.last?,
            f_cnt_only: false,
            class_b_c: true,
            for_relay: false,
        };
        let request = self.draw_request();
        self.class_b_c.proposals.insert(request, (now, plan, next));
        self.propose_class_b_c(now, request)
    }

    /// Returns what to wait for, unless a gateway has time for a payload of `len` bytes now.
    pub(crate) fn await_turn(
        &mut self,
        now: Now,
        devices: &impl Devices,
        view: &SessionView<'_>,
        (next, len): (NextWindow, usize),
        stage: Stage,
    ) -> Option<(Instant, Stage)> {
        let due = next.ping_slot.map(|one| one.opens_at.saturating_sub(PING_SLOT_LEAD));
        if let Some(due) = due.filter(|due| *due > now.instant && !view.session.is_behind_mesh()) {
            return Some((due, Stage::Waiting));
        }
        let (later, gateways) =
            (self.class_b_c.look_again_at(now.instant), gateways(devices, view));
        let is_unreachable = gateways.is_empty();
        let blocks =
            gateways.iter().map(|one| devices.blocked_until(*one, next.window.frequency_hz));
        if let Some(until) = blocks.min().flatten().filter(|until| *until > now.instant) {
            return Some((until, Stage::Waiting));
        }
        let has_airtime = |gateway: &GatewayEui| {
            let candidate = next.candidate(devices, *gateway, now.instant);
            self.has_airtime(now.instant, &candidate, len + OVERHEAD_LEN, Priority::Item)
        };
        let usable: Vec<_> = gateways.iter().copied().filter(has_airtime).collect();
        let Some(&gateway) = usable.first() else {
            let (why, at) = match is_unreachable {
                true => (no_path(devices, view), later),
                false => (NotSent::DutyCycle, later.max(now.instant + AIRTIME_AGAIN)),
            };
            if stage != (Stage::Deferred { is_unreachable }) {
                self.defer(now, view.dev_eui, why, true);
            }
            return Some((at, Stage::Deferred { is_unreachable }));
        };
        if next.ping_slot.is_some() {
            return None;
        }
        let (since, is_told) = if let Stage::HasTurn { since, is_told } = stage {
            (since, is_told)
        } else {
            let airtime = class_b_c_airtime(view.session, view.profile, len);
            (self.class_b_c.book_turn(now.instant, (gateway, &gateways), airtime), false)
        };
        if since > now.instant {
            return Some((since, Stage::HasTurn { since, is_told }));
        }
        let is_first = self.class_b_c.is_first_in_line(now.instant, gateway, since);
        let has_time = |gateway: &GatewayEui| {
            self.has_time(now, &next.candidate(devices, *gateway, now.instant), len + OVERHEAD_LEN)
        };
        if is_first && usable.iter().any(has_time) {
            self.class_b_c.first_in_line.remove(&gateway);
            return None;
        }
        let is_long = now.instant.since(since) >= TELL_BUSY_AFTER;
        if is_long && !is_told {
            self.defer(now, view.dev_eui, NotSent::Busy, true);
        }
        // The first holds up the others, so it asks often however many devices wait.
        let again = match is_first {
            true => now.instant + BUSY_AGAIN,
            false => self.class_b_c.after(now.instant, BUSY_AGAIN),
        };
        Some((again, Stage::HasTurn { since, is_told: is_long }))
    }

    fn propose_class_b_c(&mut self, now: Instant, request: RequestId) -> Option<(Instant, Stage)> {
        let (_, plan, _) = self.class_b_c.proposals.get(&request)?;
        self.effects.push_back(Effect::Plan { request, plan: plan.clone() });
        Some((now + PROPOSAL_TIMEOUT, Stage::Proposed(request)))
    }

    /// Sends the item that the cluster has assigned, if `request` is a class C proposal.
    pub(crate) fn handle_class_b_c_reply(
        &mut self,
        now: Now,
        devices: &impl Devices,
        request: RequestId,
        reply: &PlanReply,
    ) {
        let Some((since, plan, next)) = self.class_b_c.proposals.remove(&request) else { return };
        let (dev_eui, epoch) = (plan.dev_eui, plan.session_epoch);
        self.class_b_c.set(dev_eui, now.instant + SOON, Stage::Waiting);
        let PlanReply::Planned { item, f_pending, range, a_range, .. } = reply else { return };
        if let Some(range) = range {
            self.f_cnts.adopt(dev_eui, epoch, plan.next_f_cnt, epoch, *range);
        }
        let Some(range) = a_range.or(*range) else { return };
        let (Some(item), Some(view)) = (item, devices.session(dev_eui, epoch)) else { return };
        let slot_closes = |one: TimedSlot| one.opens_at.saturating_sub(self.config.gateway_delay);
        let latest = next.ping_slot.map_or(since + SEND_WITHIN, slot_closes);
        let gateways = gateways(devices, &view);
        let is_overtaken = view.session.uplink.last != Some(plan.uplink_f_cnt)
            || self.is_in_windows(now.instant, dev_eui)
            || self.local.has(dev_eui)
            || devices.awaits_local_queue(dev_eui);
        if now.instant > latest || is_overtaken || gateways.is_empty() {
            planted_bugs::sometimes("class-c-item-put-back");
            let gateway = view.session.class_b_c().and_then(|state| state.gateways.first());
            let report =
                unsent(&plan, (item, range.lo), gateway.copied().unwrap_or_default(), &next.window);
            return self.report(now, RecordTxAck { a_counter: a_range.is_some(), ..report });
        }
        let content = DownlinkContent {
            item: Some(item.clone()),
            f_pending: *f_pending,
            a_range: *a_range,
            ..Default::default()
        };
        match self.compose_class_b_c(devices, &view, &content) {
            Ok(mut frame) => {
                let candidate = |gateway| next.candidate(devices, gateway, latest);
                frame.candidates = gateways.into_iter().map(candidate).collect();
                // The answer to a repeated uplink needs a counter above this one.
                self.downlinks.forget(dev_eui);
                self.send(now, frame);
            }
            Err(why) => self.not_sent(now, dev_eui, why),
        }
    }

    pub(crate) fn compose_class_b_c(
        &mut self,
        devices: &impl Devices,
        view: &SessionView<'_>,
        content: &DownlinkContent,
    ) -> Result<Outgoing, NotSent> {
        let SessionView { dev_eui, session, .. } = *view;
        let keys = devices.keys(dev_eui, session).ok_or(NotSent::NoKey)?;
        let counter = self.take_f_cnt(dev_eui, session, content, session.uplink.last);
        let counter = counter.ok_or(NotSent::for_lack_of_f_cnt(session))?;
        let bytes = build(&keys, session, counter.f_cnt_down, content)?;
        let (dev_addr, counter) = (Some(session.dev_addr), Some(counter));
        let priority = Priority::Item;
        Ok(Outgoing {
            dev_eui,
            dev_addr,
            bytes,
            counter,
            priority,
            candidates: [].into(),
            carrier: None,
        })
    }
}

/// The gateways that heard the last uplink and can send to the device now, the best first.
pub(crate) fn gateways(devices: &impl Devices, view: &SessionView<'_>) -> Vec<GatewayEui> {
    let can_send = |gateway: &GatewayEui| {
        devices.gateway(*gateway).is_some_and(|one| one.has_path)
            && devices.access(*gateway, view.dev_eui) == GatewayAccess::Both
    };
    let heard = view.session.class_b_c().into_iter().flat_map(|state| &state.gateways);
    heard.copied().filter(can_send).collect()
}

fn no_path(devices: &impl Devices, view: &SessionView<'_>) -> NotSent {
    if view.session.is_behind_mesh() {
        return NotSent::BehindMesh;
    }
    let best = view.session.class_b_c().and_then(|state| state.gateways.first());
    let pull_age = best.and_then(|gateway| devices.pull_age(*gateway));
    NotSent::NoGatewayPath { pull_age_s: pull_age.map(|age| age.as_secs()) }
}

/// The report that puts an item back into the queue.
fn unsent(
    plan: &PlanDownlink,
    (item, f_cnt_down): (&AssignedItem, u32),
    gateway: GatewayEui,
    window: &Window,
) -> RecordTxAck {
    RecordTxAck {
        dev_eui: plan.dev_eui,
        session_epoch: plan.session_epoch,
        f_cnt_down,
        a_counter: false,
        item_id: Some(item.item_id),
        status: Some(TxStatus::TooLate),
        gateway,
        downlink_id: 0,
        frequency_hz: window.frequency_hz,
        eirp_dbm: window.eirp_dbm,
        modulation: window.modulation,
        delay_s: 0,
        ping_slot: None,
        requeue_for: Some(plan.uplink_f_cnt),
    }
}
