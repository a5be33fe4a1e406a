//! Simulates a device. The device sends join-requests until it is activated, and then sends
//! uplinks. Occasionally, the device joins again or reboots.
//!
//! Uplinks normally have unique payloads, so that the checkers can distinguish any two uplinks. The
//! payload consists of the device's index, a sequence number and a few random bytes. Some devices
//! deliberately repeat their payloads. Some ABP devices are allowed to reset their frame counter.
//! After each reset, half of these ABP devices send their old payloads again in the original order.
//!
//! Each device has separate random number generators for different purposes, such as creating
//! uplinks and receiving downlinks.

mod effects;
mod relay;

use std::time::Duration;

use bytes::Bytes;
use clock::Instant;
use emulator::{
    AppUplink, Device, DeviceClass, Missed, OnAir, RejoinType, RisingCounters, Sent,
    WINDOW_TOLERANCE,
};
use lorawan::{DevEui, Frame};
use scenario::{Scenario, SpanRange};

use super::device_setup::DeviceSetup;
use super::gateway::draw_signal;
use crate::marks::Mark;
use crate::oracle::{Fact, RadioFact};
use crate::rng::{Rng, Seed};
use crate::world::observers::decoder::RegisteredKeys;
use crate::world::record::Record;

/// FPort of all application payloads.
pub(crate) const PORT: u8 = 10;
/// Delay before a device retries a failed join.
const JOIN_AGAIN: std::ops::Range<Duration> = Duration::from_secs(2)..Duration::from_secs(8);
/// Time that a device needs to restart.
const BOOT: std::ops::Range<Duration> = Duration::from_millis(500)..Duration::from_secs(3);
/// Maximum number of random bytes at the end of a payload. The limit is low because the payload and
/// the MAC commands together must fit into 11 bytes at the slowest data rate.
const FILLING_LEN_MAX: usize = 4;

/// An action that the simulator can order a device to perform.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DeviceAction {
    /// Send a join-request.
    Join,
    /// Send a confirmed uplink.
    Uplink,
    /// Send a rejoin-request.
    Rejoin(RejoinType),
    /// Change from class C to class A, or back.
    SwitchClass,
}

/// The behaviour of a simulated device.
#[derive(Clone, Debug)]
struct DeviceBehaviour {
    /// Interval between uplinks, or `None` if the device sends only when the simulator tells it to.
    every: Option<SpanRange>,
    /// Interval at which an activated device sends a new join-request, or `None` if the device does
    /// not rejoin periodically.
    rejoin_every: Option<SpanRange>,
    confirmed: f64,
    asks: f64,
}

/// Counts a device's joins, received acknowledgements and received downlinks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Outcomes {
    /// Its transmissions that a gateway has heard, or its relay has forwarded.
    pub(crate) heard: u32,
    pub(crate) joined: u32,
    pub(crate) acknowledged: u32,
    pub(crate) downlinks: u32,
}

/// What the simulator sees of a device when it calls it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct DeviceLook {
    /// Whether it is transmitting, or waits for a downlink.
    pub(crate) is_busy: bool,
    pub(crate) has_session: bool,
    /// Whether it takes a downlink without an uplink, in class B or C.
    pub(crate) is_listening: bool,
    pub(crate) outcomes: Outcomes,
}

/// The random number generators of a device.
struct Streams {
    workload: Rng,
    /// Random number generator that decides which downlinks the device receives.
    reception: Rng,
    /// Random number generator for the intervals between the device's periodic rejoins.
    rejoins: Rng,
    /// Random number generator that decides how long each reboot takes. When the simulator makes
    /// all devices rejoin, this generator also decides how long the device waits before its
    /// join-request.
    reboots: Rng,
}

/// A simulated device.
pub(crate) struct SimDevice {
    pub(crate) name: String,
    pub(crate) outcomes: Outcomes,
    device: Device,
    root: RegisteredKeys,
    behaviour: DeviceBehaviour,
    streams: Streams,
    record: Record,
    /// The time at which the device next sends an uplink or tries to join.
    next: Option<Instant>,
    /// The time at which the device will send a new join-request, even though it already has a
    /// session.
    rejoins_at: Option<Instant>,
    /// True while the device tries to join. A device does not use its old session while it is
    /// trying to join.
    joining: bool,
    /// True if the device has already sent a frame.
    begun: bool,
    /// The counters that it has lost with its memory. They are restored when the workload ends.
    forgotten: RisingCounters,
    numbers: u32,
    place: u32,
    /// The uplinks that the device has sent so far. After a reset, the device sends the uplinks in
    /// this list again. `None` if the device never resends old uplinks.
    script: Option<Vec<AppUplink>>,
    has_equal_payloads: bool,
    sending: Option<AppUplink>,
    /// The frame that the device is receiving.
    receiving: Option<Bytes>,
    /// True if this device is the probe, which the simulator uses at the end of a run to check that
    /// the server still works.
    is_probe: bool,
    /// Whether the last frame that it began to receive came in RX1 or RX2.
    is_in_window: bool,
    /// Whether its stack began the last uplink. That does not move the application's next one.
    is_own_uplink: bool,
    last_sent: Option<Sent>,
    /// Whether its last data frame had the ClassB bit.
    has_told_class_b: bool,
    /// How many MAC requests it had heard at its last uplink.
    requests_heard: u32,
    /// Share of the frames outside its receive windows that it misses, besides the usual loss.
    misses: f64,
    /// Whether only the roaming partner hears it, if that hears it at all.
    pub(super) is_abroad: bool,
    /// The RX1 delay of its last data frame.
    rx1_delay: Duration,
    relaying: relay::Relaying,
}

impl SimDevice {
    /// Creates a simulated device. `place` is the device's index among all devices.
    pub(crate) fn new(scenario: &Scenario, seed: Seed, place: u32, record: &Record) -> Self {
        let workload = &scenario.workload;
        let behaviour = DeviceBehaviour {
            every: Some(workload.uplink_every.clone()),
            rejoin_every: workload.rejoin_every.clone(),
            confirmed: workload.confirmed.0,
            asks: workload.asks.0,
        };
        Self::build(scenario, seed, (place, format!("dev{}", place + 1)), behaviour, record)
    }

    /// Creates the probe device. The simulator uses this device at the end of a run to check that
    /// the server still works. This device sends no periodic uplinks, and transmits only when the
    /// simulator tells it to.
    pub(crate) fn probe(scenario: &Scenario, seed: Seed, record: &Record) -> Self {
        let behaviour =
            DeviceBehaviour { every: None, rejoin_every: None, confirmed: 1.0, asks: 0.0 };
        let who = (scenario.devices.count, "probe".to_owned());
        Self::build(scenario, seed, who, behaviour, record)
    }

    fn build(
        scenario: &Scenario,
        seed: Seed,
        (place, name): (u32, String),
        behaviour: DeviceBehaviour,
        record: &Record,
    ) -> Self {
        let is_probe = behaviour.every.is_none();
        let DeviceSetup { root, config } =
            DeviceSetup::draw(scenario, seed, (place, &name), is_probe);
        let stream = |what: &str| seed.stream(&format!("{what} {name}"));
        let streams = Streams {
            workload: stream("workload"),
            reception: stream("ears"),
            rejoins: stream("rejoins"),
            reboots: stream("moods"),
        };
        // Some ABP devices are allowed to reset their frame counter. Half of these ABP devices then
        // send their old payloads again. All other devices send unique payloads, which lets the
        // checkers detect every lost or duplicated uplink.
        let is_forgetful = place.is_multiple_of(2)
            && root.personal.as_ref().is_some_and(|personal| personal.may_reset);
        let is_first = scenario
            .fuota
            .devices
            .as_ref()
            .is_some_and(|all| *all.0.start() == u64::from(place) + 1);
        Self {
            outcomes: Outcomes::default(),
            forgotten: RisingCounters::default(),
            device: Device::new(config),
            script: is_forgetful.then(Vec::new),
            has_equal_payloads: scenario.devices.equal_payloads
                && !root.personal.as_ref().is_some_and(|personal| personal.may_reset),
            root,
            behaviour,
            streams,
            record: record.clone(),
            next: None,
            rejoins_at: None,
            joining: false,
            begun: false,
            numbers: 0,
            place,
            sending: None,
            receiving: None,
            is_probe,
            is_in_window: false,
            is_own_uplink: false,
            last_sent: None,
            has_told_class_b: false,
            requests_heard: 0,
            misses: if is_first { scenario.fuota.first_misses.0 } else { 0.0 },
            is_abroad: scenario.partner.is_abroad(place),
            rx1_delay: lorawan::RECEIVE_DELAY1,
            relaying: relay::Relaying::default(),
            name,
        }
    }

    /// Returns whether the partner's gateway hears it. A partner passes only answers to uplinks.
    pub(super) const fn roams(&self) -> bool {
        !self.can_listen() && !self.is_probe
    }

    pub(crate) fn dev_eui(&self) -> DevEui {
        self.device.dev_eui()
    }

    /// Returns the keys and the session that the simulated operator registers for the device.
    pub(crate) fn root(&self) -> RegisteredKeys {
        self.root.clone()
    }

    /// Schedules the device's first transmission after a random delay. The delay before the first
    /// transmission is chosen from the range `joins_at`.
    pub(crate) fn wake_up(&mut self, now: Instant, joins_at: &SpanRange) {
        let delay = self.streams.workload.between(&joins_at.0);
        if self.behaviour.every.is_some() {
            self.next = Some(now + delay);
        }
    }

    /// Stops the device from scheduling any more uplinks or joins. The device still completes an
    /// uplink or a join that is in progress.
    pub(crate) fn rest(&mut self) {
        self.next = None;
        self.rejoins_at = None;
        self.behaviour.every = None;
        self.device.restore_counters(self.forgotten);
        // MAC answers go first, and a dwell time then leaves no room for a command.
        self.behaviour.asks = 0.0;
        if let Some(script) = self.script.take() {
            self.numbers = self.numbers.max(u32::try_from(script.len()).unwrap_or(u32::MAX));
        }
    }

    pub(crate) fn look(&self) -> DeviceLook {
        DeviceLook {
            is_busy: !self.is_idle(),
            has_session: self.device.is_activated() && !self.joining,
            is_listening: match self.device.class() {
                DeviceClass::A => false,
                DeviceClass::B => self.has_told_class_b,
                DeviceClass::C => self.root.capabilities.class_c,
            },
            outcomes: self.outcomes,
        }
    }

    /// Returns the times at which the device opens its two receive windows. Outside its receive
    /// windows, a device receives nothing.
    pub(crate) fn windows_open_at(&self) -> [Option<Instant>; 2] {
        self.device.windows_open_at()
    }

    /// Returns whether the device can ever listen outside its receive windows.
    pub(crate) const fn can_listen(&self) -> bool {
        let can = self.root.capabilities;
        can.class_b || can.class_c || can.fuota
    }

    pub(crate) fn receives_in_ping_slot(&self, frame: &OnAir) -> bool {
        self.receiving.as_ref() == Some(&frame.phy_payload)
            && !self.is_in_window
            && self.device.class() == DeviceClass::B
    }

    /// Returns whether the frame that it has just begun belongs to the MAC dialogue. `None` unless
    /// that is the first transmission of a data frame.
    pub(crate) fn take_dialogue(&mut self) -> Option<bool> {
        let Some(Sent::Data { attempt: 1, .. }) = self.last_sent else { return None };
        let before = std::mem::replace(&mut self.requests_heard, self.device.requests_heard());
        Some(self.requests_heard > before || self.device.repeats_answers())
    }

    /// A device starts no new action while it transmits, receives or waits for a downlink.
    fn is_idle(&self) -> bool {
        !self.device.is_busy() && self.receiving.is_none()
    }

    fn own_uplink_due(&self) -> Option<Instant> {
        let is_active = self.begun && !self.joining && self.behaviour.every.is_some();
        self.device.own_uplink_due().filter(|_| is_active)
    }

    /// Returns the time of the device's next action.
    pub(crate) fn due(&self) -> Option<Instant> {
        let actions = [self.next, self.rejoins_at, self.own_uplink_due()].into_iter().flatten();
        actions.filter(|_| self.is_idle()).chain(self.device.poll_timeout().map(|(at, _)| at)).min()
    }

    /// Executes the device's next action, if the action is due.
    pub(crate) fn handle_timeout(&mut self, now: Instant) {
        if self.device.poll_timeout().is_some_and(|(at, _)| at <= now) {
            self.device.handle_timeout(now);
        } else if self.own_uplink_due().is_some_and(|at| at <= now) {
            self.send_own_uplink(now);
        } else if self.rejoins_at.is_some_and(|at| at <= now) {
            self.join(now);
        } else if self.next.is_some_and(|at| at <= now) {
            let has_session = self.device.is_activated() && !self.joining;
            if has_session {
                self.report(now, self.behaviour.confirmed);
            } else {
                self.join(now);
            }
        }
    }

    /// Makes the device send a frame, unless the device is busy.
    pub(crate) fn obey(&mut self, now: Instant, order: DeviceAction) {
        match order {
            DeviceAction::SwitchClass => {
                self.device.set_class_c(self.device.class() != DeviceClass::C)
            }
            _ if self.device.is_busy() => {}
            DeviceAction::Join => self.join(now),
            DeviceAction::Uplink => self.report(now, 1.0),
            DeviceAction::Rejoin(kind) => {
                if !self.joining
                    && let Err(error) = self.device.rejoin(now, kind)
                {
                    self.record.note(&self.name, &format!("does not rejoin: {error}"));
                }
            }
        }
    }

    /// Restarts the device.
    pub(crate) fn reboot(&mut self, now: Instant, memory_lost: bool) {
        let pause = self.streams.reboots.between(&BOOT);
        // A server with `skipFCntCheck` must cope by itself.
        if memory_lost && !self.root.personal.as_ref().is_some_and(|personal| personal.may_reset) {
            self.forgotten = self.forgotten.highest(self.device.rising_counters());
        }
        if self.root.capabilities.fuota && !memory_lost {
            self.device.reboot_with_nvm();
        } else {
            self.device.reboot(memory_lost);
        }
        (self.sending, self.receiving) = (None, None);
        (self.joining, self.rejoins_at) = (false, None);
        if memory_lost && self.script.is_some() {
            self.numbers = 0;
        }
        if self.begun && self.behaviour.every.is_some() {
            self.next = Some(now + pause);
        }
        let text = if memory_lost { "restarts, its memory is lost" } else { "restarts" };
        let fact = Fact::Rebooted { device: self.dev_eui(), memory_lost };
        self.record.fact(&self.name, text, fact);
    }

    /// Makes the device send a new join-request after a random delay of at most `within`. Does
    /// nothing if the device uses ABP or has not sent anything yet.
    pub(crate) fn storm(&mut self, now: Instant, within: Duration) {
        let delay = self.streams.reboots.between(&(Duration::ZERO..within));
        if self.begun && self.root.personal.is_none() && self.behaviour.every.is_some() {
            self.rejoins_at = Some(now + delay);
        }
    }

    fn join(&mut self, now: Instant) {
        (self.joining, self.rejoins_at) = (true, None);
        let begun = self.device.join(now);
        self.note_begun(now, begun);
    }

    /// * `confirmed`: the probability that the uplink is a confirmed uplink.
    fn report(&mut self, now: Instant, confirmed: f64) {
        let uplink = self.reading(confirmed);
        let begun = self.send(now, uplink);
        self.note_begun(now, begun);
    }

    fn send_own_uplink(&mut self, now: Instant) {
        match self.device.send_own_uplink(now) {
            Ok(Some(uplink)) => {
                self.record.count(|counts| counts.uplinks += 1);
                (self.sending, self.is_own_uplink) = (Some(uplink), true);
            }
            Ok(None) => self.record.hit(Mark::RejoinAsked),
            Err(error) => self.record.note(&self.name, &format!("does not send: {error}")),
        }
    }

    fn note_begun(&mut self, now: Instant, begun: Result<(), emulator::SendError>) {
        (self.next, self.begun, self.is_own_uplink) = (None, true, false);
        if let Err(error) = begun {
            self.record.note(&self.name, &format!("does not send: {error}"));
            self.plan_next(now);
        }
    }

    fn send(&mut self, now: Instant, uplink: AppUplink) -> Result<(), emulator::SendError> {
        self.device.send(now, uplink.clone())?;
        self.record.count(|counts| counts.uplinks += 1);
        self.sending = Some(uplink);
        Ok(())
    }

    /// Returns the device's next uplink with a random payload. Some devices resend their old
    /// uplinks in order after a frame counter reset. While a device is resending old uplinks, the
    /// function returns them instead of new ones. The function generates a random payload even if
    /// it returns an old uplink, so that resending does not shift the sequence of random numbers.
    ///
    /// * `confirmed`: the probability that the uplink is a confirmed uplink.
    fn reading(&mut self, confirmed: f64) -> AppUplink {
        self.numbers += 1;
        let [_, _, place @ ..] = self.place.to_be_bytes();
        let [_, _, number @ ..] = self.numbers.to_be_bytes();
        let mut payload = [place, number].concat();
        let rng = &mut self.streams.workload;
        let mut filling = [0; FILLING_LEN_MAX];
        rng.fill(&mut filling);
        let len = rng.index(FILLING_LEN_MAX + 1);
        // A device that is called has few tries, so its reading must fit beside any MAC answers.
        payload.extend(&filling[..if self.behaviour.every.is_none() { 0 } else { len }]);
        // The checkers tell sessions apart by the payload, so it has the address.
        if let Some(dev_addr) = self.device.dev_addr().filter(|_| self.has_equal_payloads) {
            payload = dev_addr.to_u32().to_be_bytes().to_vec();
        }
        let drawn = AppUplink {
            f_port: Some(PORT),
            payload: payload.into(),
            confirmed: rng.chance(confirmed),
            link_check: rng.chance(self.behaviour.asks),
            device_time: rng.chance(self.behaviour.asks),
        };
        let Some(script) = &mut self.script else { return drawn };
        let number = usize::try_from(self.numbers).unwrap_or(usize::MAX);
        if script.len() < number {
            script.push(drawn);
        }
        script[number - 1].clone()
    }

    fn plan_next(&mut self, now: Instant) {
        let Some(every) = &self.behaviour.every else { return };
        let has_session = self.device.is_activated() && !self.joining;
        let pause = if has_session { &every.0 } else { &JOIN_AGAIN };
        self.next = Some(now + self.streams.workload.between(pause));
    }

    fn plan_rejoin(&mut self, now: Instant) {
        let Some(every) = &self.behaviour.rejoin_every else { return };
        let pause = self.streams.rejoins.between(&every.0);
        if self.behaviour.every.is_some() {
            self.rejoins_at = Some(now + pause);
        }
    }

    /// Delivers a downlink or a beacon that a gateway begins to send. Each call draws a
    /// fixed number of random values, whether or not the device receives the frame.
    ///
    /// * `chance`: the probability that the device receives the frame.
    pub(crate) fn hear(&mut self, frame: &OnAir, chance: f64) {
        let near =
            frame.starts_at.saturating_sub(WINDOW_TOLERANCE)..=frame.starts_at + WINDOW_TOLERANCE;
        let is_in_window = self.windows_open_at().iter().flatten().any(|at| near.contains(at));
        let is_beacon = !frame.inverted_polarity;
        let chance = if is_in_window || is_beacon { chance } else { chance * (1.0 - self.misses) };
        let heard = self.streams.reception.chance(chance);
        let signal = draw_signal(&mut self.streams.reception);
        if !heard {
            return;
        }
        match self.device.handle_frame(frame, signal) {
            Ok(()) if !is_beacon => {
                self.is_in_window = is_in_window;
                self.receiving = Some(frame.phy_payload.clone());
            }
            Err(Missed::Frequency { .. } | Missed::Modulation)
                if is_in_window && self.is_addressed(frame) =>
            {
                let fact = Fact::Radio(RadioFact::Mistuned(self.dev_eui()));
                self.record.fact(&self.name, "listens elsewhere", fact);
            }
            Ok(()) | Err(_) => {}
        }
    }

    fn is_addressed(&self, frame: &OnAir) -> bool {
        matches!(Frame::parse(&frame.phy_payload), Ok(Frame::Data(data))
            if Some(data.dev_addr) == self.device.dev_addr())
    }
}
