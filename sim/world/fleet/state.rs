//! Simulates the radio transmissions between devices and gateways.
//!
//! The simulator delivers an uplink to the gateways when its transmission ends. The simulator
//! delivers a downlink to the listening devices as soon as its transmission begins. A gateway
//! misses some uplinks at random, and misses every uplink while it is transmitting. If two uplinks
//! with the same frequency and data rate overlap in time, no gateway can decode either of them.
//!
//! The struct [`FleetState`] holds all simulated devices and gateways. [`FleetState::step`] runs
//! every device or gateway action that is due, and returns the time of the next action. The
//! [`FleetState`] methods update the timers and receive windows after each change. Other modules
//! must therefore use these methods to modify a device or gateway. The clocks of devices and
//! gateways do not drift from the simulated time.
//!
//! The CPU time of the radio simulation depends on the number of events, not on the number of
//! devices. All devices and gateways share one queue of timers. When a gateway transmits a
//! downlink, the simulator considers only the devices whose receive window opens at that moment.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use clock::Instant;
use emulator::{ForwarderEffect, OnAir, Socket, WINDOW_TOLERANCE};
use madsim::task::NodeId;
use scenario::{GatewayProtocol, SpanRange};

use super::air::{Air, AirFrame};
use super::connection::News;
use super::device::{DeviceAction, DeviceLook, SimDevice};
use super::gateway::{Defects, SimGateway};
use super::paths::Paths;
use super::timers::Timers;
use crate::clocks::virtual_now;
use crate::marks::Mark;
use crate::oracle::{Fact, RadioFact, UplinkOnAir};
use crate::world::record::Record;

/// Returns the current simulated time as an `Instant`, the type that simulated devices and gateways
/// use.
pub(crate) fn world_now() -> Instant {
    Instant::from_micros(u64::try_from(virtual_now().as_micros()).unwrap_or(u64::MAX))
}

/// Identifies what a timer wakes up: the radio channel, a gateway or a device. Timers that are due
/// at the same time fire in the order of the enum's variants.
///
/// The order matters for ties. If an uplink ends just as a gateway starts transmitting, the gateway
/// receives the uplink. If a downlink begins just as a device's receive window opens, the device
/// receives the downlink.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum TimerOwner {
    Air,
    Gateway(usize),
    Device(usize),
}

/// All simulated devices and gateways, and the frames that they send.
pub(crate) struct FleetState {
    devices: Vec<SimDevice>,
    pub(super) gateways: Vec<SimGateway>,
    air: Air,
    timers: Timers<TimerOwner>,
    /// The receive windows of all devices. Each entry holds the time at which a window opens, and
    /// the device's index in the `devices` vector.
    windows: BTreeSet<(Instant, usize)>,
    /// The opening times of the two receive windows of each device.
    own_windows: Vec<[Option<Instant>; 2]>,
    pub(super) record: Record,
    gateways_hear: f64,
    devices_hear: f64,
    /// True if each device is within range of only one gateway.
    is_sparse: bool,
    paths: Paths,
    /// The devices that can listen outside their receive windows.
    listeners: Vec<usize>,
}

impl FleetState {
    /// Creates a radio simulation with devices, but without gateways.
    ///
    /// * `gateways_hear`: the share of frames that a gateway receives, from 0 to 1.
    /// * `devices_hear`: the share of frames that a device receives, from 0 to 1.
    /// * `is_sparse`: whether each device is within range of only one gateway.
    pub(crate) fn new(
        devices: Vec<SimDevice>,
        (gateways_hear, devices_hear): (f64, f64),
        (paths, is_sparse): (Paths, bool),
        record: &Record,
    ) -> Self {
        Self {
            listeners: (0..devices.len()).filter(|place| devices[*place].can_listen()).collect(),
            own_windows: vec![[None; 2]; devices.len()],
            devices,
            gateways: Vec::new(),
            air: Air::default(),
            timers: Timers::new(),
            windows: BTreeSet::new(),
            record: record.clone(),
            gateways_hear,
            devices_hear,
            is_sparse,
            paths,
        }
    }

    /// Returns the time of the next scheduled action of any device or gateway.
    pub(crate) fn due(&self) -> Option<Instant> {
        self.timers.first().map(|(at, _)| at)
    }

    /// Executes all actions that are due at `now`, and returns the time of the next action.
    pub(crate) fn step(&mut self, now: Instant) -> Option<Instant> {
        while let Some((at, who)) = self.timers.first() {
            if at > now {
                return Some(at);
            }
            match who {
                TimerOwner::Air => self.land(now),
                TimerOwner::Gateway(place) => {
                    self.gateways[place].handle_timeout(now, &self.record);
                    self.settle_gateway(now, place);
                }
                TimerOwner::Device(place) => {
                    self.devices[place].handle_timeout(now);
                    self.settle_device(now, place);
                }
            }
        }
        None
    }

    fn is_in_range(&self, device: usize, gateway: usize) -> bool {
        let (one, own) =
            (&self.devices[device], self.gateways.iter().filter(|it| it.partner.is_none()));
        if one.is_behind_relay() {
            false
        } else if self.gateways[gateway].partner.is_some() {
            one.roams()
        } else {
            !(one.is_abroad && one.roams()) && (!self.is_sparse || device % own.count() == gateway)
        }
    }

    /// Gives each gateway a chance to receive the uplinks whose transmission has just ended.
    fn land(&mut self, now: Instant) {
        while let Some(flying) = self.air.land(now) {
            let is_for_relay = self.devices[flying.sender].is_behind_relay() && !flying.broken;
            let mut is_heard = is_for_relay && self.wake_relay(now, &flying);
            for place in 0..self.gateways.len() {
                let chance =
                    if self.is_in_range(flying.sender, place) { self.gateways_hear } else { 0.0 };
                let snr_ddb = self.paths.snr_ddb(flying.sender, flying.frame.eirp_dbm);
                is_heard |=
                    self.gateways[place].hear(now, &flying, (chance, snr_ddb), &self.record);
                self.settle_gateway(now, place);
            }
            self.devices[flying.sender].outcomes.heard += u32::from(is_heard);
        }
        self.timers.arm(TimerOwner::Air, self.air.next());
    }

    /// Lets the relay hear one of its end devices. They follow it in the list of devices.
    /// Returns whether it forwards the frame.
    fn wake_relay(&mut self, now: Instant, flying: &AirFrame) -> bool {
        let (before, rest) = self.devices.split_at_mut(flying.sender);
        let Some(place) = before.iter().rposition(SimDevice::is_relay) else { return false };
        let is_forwarded = before[place].forward(now, (flying.sender, &rest[0]), flying);
        self.settle_device(now, place);
        is_forwarded
    }

    /// Carries out the actions that a gateway's packet forwarder has requested, such as
    /// transmitting a frame.
    pub(super) fn settle_gateway(&mut self, now: Instant, place: usize) {
        while let Some(effect) = self.gateways[place].poll_effect(now, &self.record) {
            let gateway = &mut self.gateways[place];
            match effect {
                ForwarderEffect::Send { socket, bytes } => {
                    gateway.send(now, socket, &bytes, &self.record)
                }
                ForwarderEffect::Transmit(frame) => self.radiate(now, place, &frame),
                ForwarderEffect::Beacon(frame) => self.beacon(now, place, &frame),
                ForwarderEffect::Scheduled { token, status } => {
                    let text = format!("txpk {token}: {status:?}");
                    let order =
                        (gateway.node_name().to_owned(), gateway.forwarder.gateway(), token);
                    let fact = Fact::TxAcked { pull_resp: order, status };
                    self.record.fact(gateway.name(), &text, fact);
                }
                ForwarderEffect::Dropped { why } => {
                    self.record.note(gateway.name(), &format!("dropped a datagram: {why}"));
                }
            }
        }
        self.timers.arm(TimerOwner::Gateway(place), self.gateways[place].due(now));
    }

    fn beacon(&mut self, now: Instant, place: usize, frame: &OnAir) {
        let gateway = &mut self.gateways[place];
        if gateway.client.as_mut().is_none_or(|client| client.handle_beacon(frame)) {
            self.record.note(gateway.name(), "radiates a beacon");
            gateway.radiates(frame);
            self.reach_listeners(now, place, frame);
        }
    }

    fn reach_listeners(&mut self, now: Instant, place: usize, frame: &OnAir) {
        let mut near = self.listeners.clone();
        near.retain(|device| self.is_in_range(*device, place));
        for device in near {
            self.devices[device].hear(frame, self.devices_hear);
            if self.devices[device].receives_in_ping_slot(frame) {
                self.record.hit(match self.gateways[place].protocol {
                    GatewayProtocol::Udp => Mark::PingSlotUdp,
                    GatewayProtocol::Station => Mark::PingSlotStation,
                    GatewayProtocol::Mqtt => Mark::PingSlotMqtt,
                });
            }
            self.settle_device(now, device);
        }
    }

    /// Starts transmitting a downlink from a gateway. A device of class A receives it only if its
    /// receive window opens at this moment.
    fn radiate(&mut self, now: Instant, place: usize, frame: &OnAir) {
        let gateway = &mut self.gateways[place];
        self.record.note(gateway.name(), &format!("radiates {} bytes", frame.phy_payload.len()));
        gateway.client.iter_mut().for_each(|client| client.handle_transmit(frame));
        self.record.radiated(gateway.forwarder.gateway(), frame);
        gateway.radiates(frame);
        let from = frame.starts_at.saturating_sub(WINDOW_TOLERANCE);
        let to = frame.starts_at + WINDOW_TOLERANCE;
        let listening = self.windows.range((from, 0)..=(to, usize::MAX));
        let mut class_a: Vec<usize> = listening.map(|(_, device)| *device).collect();
        class_a.retain(|device| !self.devices[*device].can_listen());
        class_a.retain(|device| !self.devices[*device].is_behind_relay());
        for device in class_a {
            self.devices[device].hear(frame, self.devices_hear);
            self.settle_device(now, device);
        }
        self.reach_listeners(now, place, frame);
    }

    /// Starts transmitting a device's pending frames, and updates the device's timer and receive
    /// windows.
    fn settle_device(&mut self, now: Instant, place: usize) {
        while let Some((frame, carried)) = self.devices[place].poll_frame(now) {
            self.note_uplink(place, &frame);
            self.air.lift(place, frame, carried);
            self.timers.arm(TimerOwner::Air, self.air.next());
        }
        if let Some((end_device, answer)) = self.devices[place].take_repeat() {
            self.devices[end_device].expect_repeat(&answer, self.devices_hear);
            self.settle_device(now, end_device);
        }
        let device = &self.devices[place];
        let windows = device.windows_open_at();
        let before = std::mem::replace(&mut self.own_windows[place], windows);
        if before != windows {
            before.into_iter().flatten().for_each(|at| {
                self.windows.remove(&(at, place));
            });
            self.windows.extend(windows.into_iter().flatten().map(|at| (at, place)));
        }
        self.timers.arm(TimerOwner::Device(place), device.due());
    }

    /// Records the chances of a data frame, if this is its first transmission.
    fn note_uplink(&mut self, place: usize, frame: &OnAir) {
        let device = &mut self.devices[place];
        // Each join of an end device begins the dialogue with its relay anew.
        let is_judged = !device.is_relay() && !device.is_behind_relay();
        let Some(is_in_dialogue) = device.take_dialogue().filter(|_| is_judged) else { return };
        let near = (0..self.gateways.len()).filter(|gateway| self.is_in_range(place, *gateway));
        let mut on = near.map(|one| &self.gateways[one].forwarder).filter(|one| one.is_on());
        self.record.observe(Fact::Radio(RadioFact::Uplink(UplinkOnAir {
            device: self.devices[place].dev_eui(),
            is_in_reach: self.paths.is_in_reach(place) && on.clone().next().is_some(),
            is_audible: self.paths.carries(place, frame) && on.any(|one| one.can_hear(frame)),
            is_in_dialogue,
        })));
    }

    pub(crate) fn fade(&mut self, place: usize, db: i16) {
        self.paths.fade(place, db);
    }

    /// Adds a gateway and returns its index.
    pub(crate) fn add(&mut self, now: Instant, gateway: SimGateway) -> usize {
        let place = self.gateways.len();
        self.gateways.push(gateway);
        self.settle_gateway(now, place);
        place
    }

    /// Passes a datagram from a node to a gateway.
    pub(crate) fn receive(
        &mut self,
        now: Instant,
        place: usize,
        origin: (Socket, SocketAddr),
        bytes: &[u8],
    ) {
        self.gateways[place].receive(now, origin, bytes, &self.record);
        self.settle_gateway(now, place);
    }

    /// Tells a gateway what has happened on its connection.
    pub(crate) fn tell(&mut self, now: Instant, place: usize, news: News) {
        if let Some(client) = &mut self.gateways[place].client {
            client.handle_news(now, news);
        }
        self.settle_gateway(now, place);
    }

    fn each_gateway(&mut self, now: Instant, change: impl Fn(&mut SimGateway, &Record)) {
        for place in 0..self.gateways.len() {
            change(&mut self.gateways[place], &self.record);
            self.settle_gateway(now, place);
        }
    }

    fn each_device(&mut self, now: Instant, change: impl Fn(&mut SimDevice)) {
        for place in 0..self.devices.len() {
            change(&mut self.devices[place]);
            self.settle_device(now, place);
        }
    }

    /// Begins the workload, in which the devices send uplinks.
    pub(crate) fn begin(&mut self, now: Instant, joins_at: &SpanRange) {
        self.each_gateway(now, |gateway, _| gateway.begin(now));
        self.each_device(now, |device| device.wake_up(now, joins_at));
    }

    /// Changes the simulated defects of a gateway, such as lost TX_ACKs.
    pub(crate) fn trouble(
        &mut self,
        now: Instant,
        place: usize,
        change: impl FnOnce(&mut Defects),
    ) {
        let mut trouble = self.gateways[place].trouble();
        change(&mut trouble);
        self.gateways[place].set_trouble(now, trouble, &self.record);
        self.settle_gateway(now, place);
    }

    /// Restarts a gateway's packet forwarder.
    pub(crate) fn restart_gateway(&mut self, now: Instant, place: usize) {
        self.gateways[place].restart(now, &self.record);
        self.settle_gateway(now, place);
    }

    /// Reroutes a gateway's uplink traffic and downlink traffic, each to a newly chosen node.
    pub(crate) fn hop(&mut self, now: Instant, place: usize) {
        self.gateways[place].hop(&self.record);
        self.settle_gateway(now, place);
    }

    /// Restarts a device. If the device is transmitting a frame, the restart aborts the
    /// transmission.
    pub(crate) fn reboot(&mut self, now: Instant, place: usize, memory_lost: bool) {
        self.air.interrupt(place);
        self.devices[place].reboot(now, memory_lost);
        self.settle_device(now, place);
    }

    /// Makes every device send a new join-request, each after a random delay of at most `within`.
    pub(crate) fn join_storm(&mut self, now: Instant, within: Duration) {
        self.each_device(now, |device| device.storm(now, within));
    }

    /// Ends the workload, and stops the random loss of frames.
    pub(crate) fn rest(&mut self, now: Instant) {
        (self.gateways_hear, self.devices_hear) = (1.0, 1.0);
        self.each_gateway(now, |gateway, record| gateway.rest(now, record));
        self.each_device(now, SimDevice::rest);
    }

    /// Lets every gateway hear every device, and send only to these nodes.
    pub(crate) fn stay_with(&mut self, now: Instant, nodes: &BTreeSet<NodeId>) {
        self.is_sparse = false;
        self.each_gateway(now, |gateway, record| gateway.stay_with(nodes, record));
    }

    pub(crate) fn end_uplinks(&mut self) {
        self.gateways_hear = 0.0;
    }

    /// Makes a device send a frame, unless the device is busy.
    pub(crate) fn order(&mut self, now: Instant, place: usize, order: DeviceAction) {
        self.devices[place].obey(now, order);
        self.settle_device(now, place);
    }

    pub(crate) fn look(&self, place: usize) -> DeviceLook {
        self.devices[place].look()
    }
}
