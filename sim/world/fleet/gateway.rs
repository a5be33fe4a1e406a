//! Simulates a gateway, including its power supply, radio reception, timestamp counter and defects.
//!
//! [`emulator::Forwarder`] implements the gateway protocol. The gateway's network connection
//! ([`Backhaul`]) determines which nodes receive its datagrams. Each gateway has separate random
//! number generators for its radio reception, its backhaul and its timestamp counter. Each frame
//! consumes a fixed number of random values, so a gateway fault does not change the random choices
//! for later frames.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use clock::{GpsTime, Instant};
use emulator::{
    Faults, Forwarder, ForwarderConfig, ForwarderEffect, GlobalConf, GpsConfig, OnAir, Protocol,
    Signal, Socket,
};
use gateway::mqtt::Encoding;
use gateway::semtech::{Downstream, parse_downstream};
use lorawan::GatewayEui;
use madsim::task::NodeId;
use scenario::{GatewayProtocol, Gateways, Scenario};

use super::air::AirFrame;
use super::backhaul::{Backhaul, Moved};
use super::backlog::Backlog;
use super::client::SimClient;
use super::device_setup::region;
use super::roaming::PartnerLine;
use crate::clocks::virtual_now;
use crate::marks::Mark;
use crate::net::UdpSocket;
use crate::oracle::{DeviceFact, Fact, NetworkFact};
use crate::rng::{Rng, Seed};
use crate::world::observers::decoder::FrameContent;
use crate::world::record::Record;

/// Upper limit for the airtime of a frame. Even a 255-byte frame at SF12 needs less airtime than
/// this.
const AIRTIME_MAX: Duration = Duration::from_secs(10);
/// Maximum number of recent transmissions that a gateway remembers. The simulator tracks
/// transmissions because a gateway cannot receive while it is transmitting.
const RADIATED_MAX: usize = 256;
/// Maximum delay of a PULL_ACK. If a PULL_ACK does not arrive within this time, the gateway's
/// PULL_DATA might have been lost. The simulator then assumes that no node can send downlinks to
/// the gateway.
const PULL_ACK_LATE: Duration = Duration::from_millis(500);
/// The least time in which a real forwarder restarts and sets up its concentrator.
const RESTART_TAKES: Duration = Duration::from_secs(2);
/// Number of distinct values of a gateway's 32-bit timestamp counter.
const COUNTER_VALUES: u64 = 1 << 32;

/// The simulated defects of a gateway.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Defects {
    /// True if the gateway has no power.
    pub(crate) off: bool,
    /// Fraction of frames that the gateway forwards a second time.
    pub(crate) late_share: f64,
    /// Delay before the gateway forwards a frame for the second time.
    pub(crate) late_by: Range<Duration>,
    /// Fraction of the gateway's TX_ACKs that get lost.
    pub(crate) ack_lost: f64,
    /// The delay of the gateway's TX_ACKs.
    pub(crate) ack_late: Range<Duration>,
    /// Fraction of downlinks that the gateway refuses to transmit.
    pub(crate) refused: f64,
    /// True if its GPS receiver has no fix.
    pub(crate) gps_lost: bool,
    /// Seconds by which its GPS time is ahead.
    pub(crate) leap_s: i64,
}

impl Defects {
    /// Reads the scenario's gateway settings, such as the fraction of TX_ACKs that get lost. These
    /// settings apply to every gateway for the whole run, except while an injected fault overrides
    /// them.
    pub(crate) fn of(gateways: &Gateways) -> Self {
        let late = gateways.tx_ack_late.0;
        Self {
            off: false,
            late_share: gateways.late_share.0,
            late_by: gateways.late_by.0.clone(),
            ack_lost: gateways.tx_ack_lost.0,
            ack_late: late..late,
            refused: gateways.tx_refused.0,
            gps_lost: false,
            leap_s: 0,
        }
    }

    fn faults(&self) -> Faults {
        Faults {
            lose_ack: self.ack_lost,
            fail: self.refused,
            ack_delay: self.ack_late.clone(),
            ..Faults::default()
        }
    }
}

/// A simulated gateway.
pub(crate) struct SimGateway {
    name: String,
    pub(crate) forwarder: Forwarder,
    /// The program of a gateway that has a connection.
    pub(super) client: Option<SimClient>,
    /// Set if it belongs to the roaming partner.
    pub(super) partner: Option<PartnerLine>,
    /// Whether the operator has registered it.
    pub(super) is_registered: bool,
    pub(super) backhaul: Backhaul,
    radiated: Vec<(Instant, Instant)>,
    usual: Defects,
    trouble: Defects,
    /// `has_twin` is true if another gateway uses the same EUI. `is_twin` is true if this gateway
    /// was deliberately misconfigured with the EUI of `gw1`.
    has_twin: bool,
    /// When the forwarder has set up its concentrator after a restart.
    radio_ready_at: Instant,
    is_twin: bool,
    wraps_after: Option<Duration>,
    /// The true GPS time at the start of the run, if it has a receiver.
    gps_at_zero: Option<GpsTime>,
    pub(super) protocol: GatewayProtocol,
    reception: Rng,
    late_copies: Rng,
    backlog: Backlog,
}

impl SimGateway {
    /// Creates a gateway and switches it on. `place` is the gateway's index among all gateways.
    pub(crate) fn new(
        scenario: &Scenario,
        seed: Seed,
        (place, name, eui): (u32, String, GatewayEui),
        backhaul: Backhaul,
        now: Instant,
    ) -> Self {
        let gateways = &scenario.gateways;
        let mut counters = seed.stream(&format!("counter {name}"));
        let wraps = gateways.counter_wraps.as_ref();
        let wraps_after =
            counters.between(wraps.map_or(&(Duration::ZERO..Duration::ZERO), |w| &w.0));
        // The gateways alternate between two kinds of concentrator, and the seed selects the kind
        // of the first gateway.
        let number = seed.stream("concentrators").index(2) + place as usize;
        let protocol = match gateways.protocol(place) {
            GatewayProtocol::Udp => Protocol::Udp,
            GatewayProtocol::Station => Protocol::Station { token: None },
            GatewayProtocol::Mqtt => {
                let encoding = [Encoding::Protobuf, Encoding::Json][number % 2];
                Protocol::Mqtt { user: eui.to_string(), password: String::new(), encoding }
            }
        };
        let conf = GlobalConf::mixed(region(scenario), number);
        let mut config = ForwarderConfig::new(eui, conf, seed.bytes(&format!("forwarder {name}")));
        config.counter_at_zero = draw_counter(&mut counters);
        config.protocol = protocol;
        let gps_at_zero = super::gps::at_zero(scenario, place);
        config.gps = gps_at_zero.map(|time| GpsConfig::new(time, region(scenario)));
        let client = SimClient::new(now, &config);
        let mut forwarder = Forwarder::new(config);
        let usual = Defects::of(gateways);
        forwarder.set_faults(usual.faults());
        forwarder.start(now);
        Self {
            forwarder,
            client,
            partner: None,
            is_registered: !gateways.foreign && place < gateways.count,
            backhaul,
            radiated: Vec::new(),
            trouble: usual.clone(),
            usual,
            radio_ready_at: Instant::ZERO,
            has_twin: gateways.twins > 0 && (place == 0 || place >= gateways.count),
            is_twin: place >= gateways.count,
            wraps_after: wraps.map(|_| wraps_after),
            gps_at_zero,
            protocol: gateways.protocol(place),
            reception: seed.stream(&format!("ears {name}")),
            late_copies: seed.stream(&format!("backhaul {name}")),
            backlog: Backlog::of(scenario, seed),
            name,
        }
    }

    /// Returns the gateway's name in the scenario.
    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    pub(crate) fn sockets(&self) -> [Arc<UdpSocket>; 2] {
        self.backhaul.sockets()
    }

    /// Returns the name of the node from which the gateway accepts downlinks.
    pub(crate) fn node_name(&self) -> &str {
        let own = self.client.as_ref().map_or(self.backhaul.node_name(), SimClient::node_name);
        self.partner.as_ref().map_or(own, |line| &line.node)
    }

    fn address(&self) -> IpAddr {
        self.backhaul.address()
    }

    /// Returns the time of the gateway's next scheduled action.
    pub(crate) fn due(&self, now: Instant) -> Option<Instant> {
        let forwarder = self.forwarder.poll_timeout(now).map(|(at, _)| at);
        forwarder
            .into_iter()
            .chain(self.backhaul.due())
            .chain(self.client.as_ref().and_then(SimClient::due))
            .min()
    }

    /// Runs the gateway's scheduled actions that are due.
    pub(crate) fn handle_timeout(&mut self, now: Instant, record: &Record) {
        self.forwarder.handle_timeout(now);
        self.client.iter_mut().for_each(|client| client.handle_timeout(now));
        let moved = self.backhaul.handle_timeout(now);
        self.report_moved(moved, record);
    }

    /// Picks a new node for the gateway's uplinks and, independently, a new node for its downlinks.
    pub(crate) fn hop(&mut self, record: &Record) {
        let moved = [Socket::Up, Socket::Down].map(|socket| self.backhaul.hop(socket));
        self.report_moved(moved.into_iter().flatten(), record);
    }

    fn report_moved(&mut self, moved: impl IntoIterator<Item = Moved>, record: &Record) {
        for Moved { socket, text } in moved {
            match socket {
                Socket::Up => record.note(&self.name, &text),
                Socket::Down => {
                    self.disconnect();
                    let gateway = self.forwarder.gateway();
                    record.fact(&self.name, &text, Fact::Hopped { gateway });
                }
            }
        }
    }

    /// Prepares the gateway for the start of the workload. Sets the gateway's timestamp counter so
    /// that it wraps around at the time that the scenario specifies.
    pub(crate) fn begin(&mut self, now: Instant) {
        self.backhaul.begin(now);
        if let Some(after) = self.wraps_after {
            let micros = u64::try_from(after.as_micros()).unwrap_or(u64::MAX) % COUNTER_VALUES;
            let ahead = u32::try_from(micros).unwrap_or(u32::MAX);
            self.forwarder.reset_counter(now, 0_u32.wrapping_sub(ahead));
        }
    }

    /// Sends a datagram on the gateway's uplink socket or downlink socket. The datagram goes to
    /// whichever node currently handles that socket's traffic.
    pub(crate) fn send(&mut self, now: Instant, socket: Socket, bytes: &[u8], record: &Record) {
        match (&mut self.client, &self.partner) {
            (Some(client), _) => client.handle_datagram(now, bytes, &self.backhaul, record),
            (None, Some(line)) => drop(line.datagrams.unbounded_send(bytes.to_vec())),
            (None, None) => self.backhaul.send(socket, bytes),
        }
    }

    pub(super) const fn host(&self) -> NodeId {
        self.backhaul.host()
    }

    fn disconnect(&mut self) {
        self.client.iter_mut().for_each(|client| client.disconnect(!self.trouble.off));
    }

    /// Returns the next effect of the radio, after those of the gateway's program.
    pub(super) fn poll_effect(&mut self, now: Instant, record: &Record) -> Option<ForwarderEffect> {
        if let Some(time) = self.forwarder.gps_time(now) {
            record.set_gps(self.address(), time, self.forwarder.counter(now));
        }
        if let Some(client) = &mut self.client {
            client.settle(now, (&self.name, &mut self.forwarder), &self.backhaul, record);
        }
        self.forwarder.poll_effect()
    }

    /// Handles a received datagram. The datagram is discarded unless it comes from the node that
    /// the socket currently sends to.
    pub(crate) fn receive(
        &mut self,
        now: Instant,
        (socket, from): (Socket, SocketAddr),
        bytes: &[u8],
        record: &Record,
    ) {
        if !self.backhaul.takes(socket, from) {
            return record.note(&self.name, &format!("does not take a datagram from {from}"));
        }
        if now < self.radio_ready_at
            && matches!(parse_downstream(bytes), Ok(Downstream::PullResp { .. }))
        {
            return record.note(&self.name, "takes no downlink while it restarts");
        }
        let before = self.forwarder.pull_acked_at();
        self.forwarder.handle_datagram(now, socket, bytes);
        if self.forwarder.pull_acked_at() != before {
            self.backhaul.acknowledged(now);
        }
    }

    /// Delivers an uplink to the gateway when the uplink's transmission ends.
    ///
    /// The gateway misses a frame if a collision has corrupted it, or if the gateway does not
    /// listen on the frame's channel. The gateway also misses every frame while it is off or
    /// transmitting, and misses some frames at random. Each call draws a fixed number of random
    /// values, whether or not the gateway receives the frame.
    ///
    /// * `chance`: the probability that the gateway receives the frame, provided that nothing else
    ///   prevents reception.
    /// * `snr_ddb`: the mean SNR of the frame, if the scenario places its devices.
    /// * Returns whether the gateway has received the frame.
    pub(crate) fn hear(
        &mut self,
        now: Instant,
        flying: &AirFrame,
        (chance, snr_ddb): (f64, Option<i16>),
        record: &Record,
    ) -> bool {
        let AirFrame { frame, carried, text, broken, .. } = flying;
        let mut heard = self.reception.chance(chance);
        let mut signal = draw_signal(&mut self.reception);
        if let Some((mean, floor_ddb)) = snr_ddb.zip(super::paths::floor_ddb(frame.modulation)) {
            // Fading of 2 dB either way.
            signal.snr_ddb = mean + (signal.snr_ddb - 20) / 4;
            heard &= signal.snr_ddb >= floor_ddb;
        }
        let twice = self.late_copies.chance(self.trouble.late_share);
        let late_by = self.late_copies.between(&self.trouble.late_by);
        let hears = self.forwarder.is_on() && self.forwarder.can_hear(frame);
        if *broken || !heard || !hears || self.was_sending(frame) {
            return false;
        }
        let tmst = self.forwarder.counter(frame.ends_at());
        let held_for = self.backlog.holds(carried);
        let live = self.is_live(now) && held_for.is_none();
        record.heard((&self.name, text), self.address(), carried, tmst, live);
        if let Some(client) = &mut self.client {
            let is_held = client.holds_next_frame(&self.backhaul);
            match carried.as_ref() {
                FrameContent::Data { reading, .. } if is_held => {
                    record.observe(Fact::HeldInStream(reading.into()));
                }
                FrameContent::Data { reading, .. } if client.is_connected() => {
                    record.observe(Fact::Taken(reading.clone()));
                }
                FrameContent::Data { .. } | FrameContent::Join { .. } => {}
            }
        }
        if self.forwarder.gps_time(now).is_some()
            && self.trouble.leap_s == 0
            && held_for.is_none()
            && let FrameContent::Data { reading, .. } = carried.as_ref()
        {
            let fact = DeviceFact::HeardWithGps(reading.into(), self.forwarder.gateway());
            record.observe(Fact::Device(reading.device, fact));
        }
        match held_for {
            Some(_) => record.hit(Mark::Backlog),
            None => self.forwarder.handle_frame(now, frame, signal),
        }
        if let Some(late_by) = held_for.or(twice.then_some(late_by)) {
            let when = if held_for.is_some() { "only" } else { "again" };
            record.note(&self.name, &format!("forwards {text} {when} in {late_by:?}"));
            if let FrameContent::Data { reading, .. } = carried.as_ref() {
                record.observe(Fact::ForwardsAgain(reading.into()));
            }
            let is_stored = held_for.is_some() && self.backlog.is_marked;
            self.forwarder.forward_again(frame, signal, now + late_by, is_stored);
        }
        true
    }

    /// Records the period in which the gateway transmits a frame, because the gateway cannot
    /// receive during that period.
    pub(crate) fn radiates(&mut self, frame: &OnAir) {
        let over = frame.starts_at.saturating_sub(AIRTIME_MAX);
        self.radiated.retain(|(_, to)| *to > over);
        if self.radiated.len() < RADIATED_MAX {
            self.radiated.push((frame.starts_at, frame.ends_at()));
        }
    }

    pub(super) fn was_sending(&self, frame: &OnAir) -> bool {
        let overlaps =
            |(from, to): &(Instant, Instant)| *from < frame.ends_at() && frame.starts_at < *to;
        self.radiated.iter().any(overlaps)
    }

    /// Returns whether a node can currently send a downlink through this gateway. A downlink is
    /// possible only if a running node knows the gateway's address and can reach it over the
    /// network.
    pub(super) fn is_live(&self, now: Instant) -> bool {
        if let Some(client) = &self.client {
            return client.is_live(now, &self.backhaul);
        }
        let fresh = self.forwarder.keepalive() + PULL_ACK_LATE;
        let acked = self.forwarder.pull_acked_at();
        !self.has_twin
            && acked.is_some_and(|at| now.since(at) <= fresh)
            && self.backhaul.is_live(now)
    }

    /// Replaces the simulated defects of the gateway.
    pub(crate) fn set_trouble(&mut self, now: Instant, trouble: Defects, record: &Record) {
        self.forwarder.set_faults(trouble.faults());
        if let Some(time) = self.gps_at_zero
            && (trouble.gps_lost, trouble.leap_s) != (self.trouble.gps_lost, self.trouble.leap_s)
        {
            let shown = time.as_micros().saturating_add_signed(trouble.leap_s * 1_000_000);
            self.forwarder.set_gps(now, (!trouble.gps_lost).then_some(GpsTime::from_micros(shown)));
        }
        let was_off = std::mem::replace(&mut self.trouble, trouble).off;
        match (was_off, self.trouble.off) {
            (false, true) => {
                let lost = NetworkFact::Backhaul(self.forwarder.gateway(), virtual_now());
                record.fact(&self.name, "no power", Fact::Network(lost));
                self.forwarder.stop();
                self.backhaul.forget();
                self.disconnect();
            }
            (true, false) => {
                record.note(&self.name, "power is back");
                self.restart(now, record);
            }
            (false, false) | (true, true) => {}
        }
    }

    /// Returns the current defects of the gateway.
    pub(crate) fn trouble(&self) -> Defects {
        self.trouble.clone()
    }

    /// Restarts the packet forwarder and the concentrator. The restart resets the concentrator's
    /// timestamp counter to 0.
    pub(crate) fn restart(&mut self, now: Instant, record: &Record) {
        if self.trouble.off {
            return;
        }
        self.forwarder.stop();
        self.backhaul.forget();
        self.disconnect();
        self.forwarder.reset_counter(now, 0);
        self.forwarder.start(now);
        self.radio_ready_at = now + RESTART_TAKES;
        let gateway = self.forwarder.gateway();
        record.fact(&self.name, "its counter starts anew", Fact::CounterReset { gateway });
    }

    /// Lets the gateway send only to these nodes from now on, to its first ones if it can.
    pub(crate) fn stay_with(&mut self, nodes: &BTreeSet<NodeId>, record: &Record) {
        let moved = self.backhaul.stay_with(nodes);
        self.report_moved(moved, record);
    }

    /// Turns off the scenario's baseline error rates, such as the share of lost TX_ACKs. Those that
    /// a fault has set stay as they are. A twin is switched off.
    pub(crate) fn rest(&mut self, now: Instant, record: &Record) {
        let mut trouble = self.trouble.clone();
        let (usual, none) = (&self.usual, Duration::ZERO..Duration::ZERO);
        let calm = |now: &mut f64, usual: f64| {
            if *now == usual {
                *now = 0.0;
            }
        };
        calm(&mut trouble.late_share, usual.late_share);
        calm(&mut trouble.ack_lost, usual.ack_lost);
        calm(&mut trouble.refused, usual.refused);
        if trouble.ack_late == usual.ack_late {
            trouble.ack_late = none;
        }
        trouble.off |= self.is_twin;
        self.set_trouble(now, trouble, record);
    }
}

fn draw_counter(rng: &mut Rng) -> u32 {
    u32::try_from(rng.below(COUNTER_VALUES)).unwrap_or(0)
}

/// Returns a random signal strength and a random signal-to-noise ratio for a received frame. Each
/// call draws exactly two random numbers.
pub(crate) fn draw_signal(rng: &mut Rng) -> Signal {
    let within =
        |rng: &mut Rng, low: i16, width: u64| low + i16::try_from(rng.below(width)).unwrap_or(0);
    Signal { rssi_dbm: within(rng, -115, 60), snr_ddb: within(rng, -60, 160) }
}
