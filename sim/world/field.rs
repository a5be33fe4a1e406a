//! Simulates the radio transmissions between devices and gateways.
//!
//! The simulator delivers an uplink to the gateways when its transmission ends. The simulator
//! delivers a downlink to the listening devices as soon as its transmission begins. A gateway
//! misses some uplinks at random, and misses every uplink while it is transmitting. If two uplinks
//! with the same frequency and data rate overlap in time, no gateway can decode either of them.
//!
//! The struct [`Field`] holds all simulated devices and gateways. [`Field::step`] runs every device
//! or gateway action that is due, and returns the time of the next action. The [`Field`] methods
//! update the timers and receive windows after each change. Other modules must therefore use these
//! methods to modify a device or gateway. The clocks of devices and gateways do not drift from the
//! simulated time.
//!
//! The CPU time of the radio simulation depends on the number of events, not on the number of
//! devices. All devices and gateways share one queue of timers. When a gateway transmits a
//! downlink, the simulator considers only the devices whose receive window opens at that moment.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use clock::Instant;
use madsim::task::NodeId;
use radio::{ForwarderEffect, OnAir, Socket, WINDOW_TOLERANCE};
use scenario::SpanRange;

use super::air::Air;
use super::gate::{Gate, Trouble};
use super::mote::{Mote, Order, Outcomes};
use super::record::Record;
use super::timers::Timers;
use crate::clocks::virtual_now;
use crate::oracle::Fact;

/// Returns the current simulated time as an `Instant`, the type that simulated devices and gateways
/// use.
pub(super) fn world_now() -> Instant {
    Instant::from_micros(u64::try_from(virtual_now().as_micros()).unwrap_or(u64::MAX))
}

/// Identifies what a timer wakes up: the radio channel, a gateway or a device. Timers that are due
/// at the same time fire in the order of the enum's variants.
///
/// The order matters for ties. If an uplink ends just as a gateway starts transmitting, the gateway
/// receives the uplink. If a downlink begins just as a device's receive window opens, the device
/// receives the downlink.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Who {
    Air,
    Gate(usize),
    Mote(usize),
}

/// All simulated devices and gateways, and the frames that they send.
pub(super) struct Field {
    motes: Vec<Mote>,
    gates: Vec<Gate>,
    air: Air,
    timers: Timers<Who>,
    /// The receive windows of all devices. Each entry holds the time at which a window opens, and
    /// the device's index in the `motes` vector.
    windows: BTreeSet<(Instant, usize)>,
    /// The opening times of the two receive windows of each device.
    own_windows: Vec<[Option<Instant>; 2]>,
    record: Record,
    gateways_hear: f64,
    devices_hear: f64,
    /// True if each device is within range of only one gateway.
    is_sparse: bool,
}

impl Field {
    /// Creates a radio simulation with devices, but without gateways.
    ///
    /// * `gateways_hear`: the share of frames that a gateway receives, from 0 to 1.
    /// * `devices_hear`: the share of frames that a device receives, from 0 to 1.
    /// * `is_sparse`: whether each device is within range of only one gateway.
    pub(super) fn new(
        motes: Vec<Mote>,
        (gateways_hear, devices_hear): (f64, f64),
        is_sparse: bool,
        record: &Record,
    ) -> Self {
        Self {
            own_windows: vec![[None; 2]; motes.len()],
            motes,
            gates: Vec::new(),
            air: Air::default(),
            timers: Timers::new(),
            windows: BTreeSet::new(),
            record: record.clone(),
            gateways_hear,
            devices_hear,
            is_sparse,
        }
    }

    /// Returns the time of the next scheduled action of any device or gateway.
    pub(super) fn due(&self) -> Option<Instant> {
        self.timers.first().map(|(at, _)| at)
    }

    /// Executes all actions that are due at `now`, and returns the time of the next action.
    pub(super) fn step(&mut self, now: Instant) -> Option<Instant> {
        while let Some((at, who)) = self.timers.first() {
            if at > now {
                return Some(at);
            }
            match who {
                Who::Air => self.land(now),
                Who::Gate(place) => {
                    self.gates[place].handle_timeout(now, &self.record);
                    self.settle_gate(now, place);
                }
                Who::Mote(place) => {
                    self.motes[place].handle_timeout(now);
                    self.settle_mote(now, place);
                }
            }
        }
        None
    }

    /// Gives each gateway a chance to receive the uplinks whose transmission has just ended.
    fn land(&mut self, now: Instant) {
        while let Some(flying) = self.air.land(now) {
            for place in 0..self.gates.len() {
                let in_range = !self.is_sparse || flying.sender % self.gates.len() == place;
                let chance = if in_range { self.gateways_hear } else { 0.0 };
                self.gates[place].hear(now, &flying, chance, &self.record);
                self.settle_gate(now, place);
            }
        }
        self.timers.arm(Who::Air, self.air.next());
    }

    /// Carries out the actions that a gateway's packet forwarder has requested, such as
    /// transmitting a frame.
    fn settle_gate(&mut self, now: Instant, place: usize) {
        while let Some(effect) = self.gates[place].forwarder.poll_effect() {
            let gate = &mut self.gates[place];
            match effect {
                ForwarderEffect::Send { socket, bytes } => gate.send(socket, &bytes),
                ForwarderEffect::Radiate(frame) => self.radiate(now, place, &frame),
                ForwarderEffect::Decided { token, status } => {
                    let text = format!("txpk {token}: {status:?}");
                    let order = (gate.told_by().to_owned(), gate.forwarder.gateway(), token);
                    let fact = Fact::Decided { order, status };
                    self.record.fact(gate.name(), &text, fact);
                }
                ForwarderEffect::Dropped { why } => {
                    self.record.note(gate.name(), &format!("dropped a datagram: {why}"));
                }
            }
        }
        self.timers.arm(Who::Gate(place), self.gates[place].due(now));
    }

    /// Starts transmitting a downlink from a gateway. Only devices whose receive window opens at
    /// this moment can receive the downlink.
    fn radiate(&mut self, now: Instant, place: usize, frame: &OnAir) {
        let gate = &mut self.gates[place];
        self.record.note(gate.name(), &format!("radiates {} bytes", frame.phy_payload.len()));
        gate.radiates(frame);
        let from = frame.starts_at.saturating_sub(WINDOW_TOLERANCE);
        let to = frame.starts_at + WINDOW_TOLERANCE;
        let listening = self.windows.range((from, 0)..=(to, usize::MAX));
        let listening: Vec<usize> = listening.map(|(_, mote)| *mote).collect();
        for mote in listening {
            self.motes[mote].hear(frame, self.devices_hear);
            self.settle_mote(now, mote);
        }
    }

    /// Starts transmitting a device's pending frames, and updates the device's timer and receive
    /// windows.
    fn settle_mote(&mut self, now: Instant, place: usize) {
        while let Some((frame, carried)) = self.motes[place].poll_frame(now) {
            self.air.lift(place, frame, carried);
            self.timers.arm(Who::Air, self.air.next());
        }
        let mote = &self.motes[place];
        let windows = mote.windows_open_at();
        let before = std::mem::replace(&mut self.own_windows[place], windows);
        if before != windows {
            before.into_iter().flatten().for_each(|at| {
                self.windows.remove(&(at, place));
            });
            self.windows.extend(windows.into_iter().flatten().map(|at| (at, place)));
        }
        self.timers.arm(Who::Mote(place), mote.due());
    }

    /// Adds a gateway and returns its index.
    pub(super) fn add(&mut self, now: Instant, gate: Gate) -> usize {
        let place = self.gates.len();
        self.gates.push(gate);
        self.settle_gate(now, place);
        place
    }

    /// Passes a datagram from a node to a gateway.
    pub(super) fn receive(
        &mut self,
        now: Instant,
        place: usize,
        way: (Socket, SocketAddr),
        bytes: &[u8],
    ) {
        self.gates[place].receive(now, way, bytes, &self.record);
        self.settle_gate(now, place);
    }

    fn each_gate(&mut self, now: Instant, change: impl Fn(&mut Gate, &Record)) {
        for place in 0..self.gates.len() {
            change(&mut self.gates[place], &self.record);
            self.settle_gate(now, place);
        }
    }

    fn each_mote(&mut self, now: Instant, change: impl Fn(&mut Mote)) {
        for place in 0..self.motes.len() {
            change(&mut self.motes[place]);
            self.settle_mote(now, place);
        }
    }

    /// Begins the workload, in which the devices send uplinks.
    pub(super) fn begin(&mut self, now: Instant, joins_at: &SpanRange) {
        self.each_gate(now, |gate, _| gate.begin(now));
        self.each_mote(now, |mote| mote.wake_up(now, joins_at));
    }

    /// Changes the simulated defects of a gateway, such as lost TX_ACKs.
    pub(super) fn trouble(
        &mut self,
        now: Instant,
        place: usize,
        change: impl FnOnce(&mut Trouble),
    ) {
        let mut trouble = self.gates[place].trouble();
        change(&mut trouble);
        self.gates[place].set_trouble(now, trouble, &self.record);
        self.settle_gate(now, place);
    }

    /// Restarts a gateway's packet forwarder.
    pub(super) fn restart_gateway(&mut self, now: Instant, place: usize) {
        self.gates[place].restart(now, &self.record);
        self.settle_gate(now, place);
    }

    /// Reroutes a gateway's uplink traffic and downlink traffic, each to a newly chosen node.
    pub(super) fn hop(&mut self, now: Instant, place: usize) {
        self.gates[place].hop(&self.record);
        self.settle_gate(now, place);
    }

    /// Restarts a device. If the device is transmitting a frame, the restart aborts the
    /// transmission.
    pub(super) fn reboot(&mut self, now: Instant, place: usize, memory_lost: bool) {
        self.air.interrupt(place);
        self.motes[place].reboot(now, memory_lost);
        self.settle_mote(now, place);
    }

    /// Makes every device send a new join-request, each after a random delay of at most `within`.
    pub(super) fn join_storm(&mut self, now: Instant, within: Duration) {
        self.each_mote(now, |mote| mote.storm(now, within));
    }

    /// Ends the workload, and stops the random loss of frames. After this call, gateways send
    /// datagrams only to the given nodes. The simulator has healed the faults on these nodes.
    pub(super) fn rest(&mut self, now: Instant, core: &BTreeSet<NodeId>) {
        (self.gateways_hear, self.devices_hear, self.is_sparse) = (1.0, 1.0, false);
        self.each_gate(now, |gate, record| gate.rest(now, core, record));
        self.each_mote(now, Mote::rest);
    }

    /// Returns whether any device is transmitting a frame or waiting for a downlink.
    pub(super) fn is_busy(&self) -> bool {
        self.motes.iter().any(Mote::is_busy)
    }

    /// Makes a device send a frame, unless the device is busy.
    pub(super) fn order(&mut self, now: Instant, place: usize, order: Order) {
        self.motes[place].obey(now, order);
        self.settle_mote(now, place);
    }

    /// Returns whether a device is transmitting or waiting for a downlink. Also returns the
    /// device's counts of joins, acknowledgements and downlinks.
    pub(super) fn look(&self, place: usize) -> (bool, Outcomes) {
        let mote = &self.motes[place];
        (mote.is_busy(), mote.outcomes)
    }
}
