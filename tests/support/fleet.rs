//! Simulates gateways and devices that put a cluster under load. Devices send on schedule, even if
//! the servers are slow (open-loop load). Each uplink can be received by several gateways that are
//! connected to different nodes. If a gateway's node stops responding, the gateway switches to the
//! next node.
//!
//! The microsecond counters of all gateways start at the same moment. A downlink's `tmst` thus
//! identifies the uplink that it answers. Comparing `tmst` with the current time shows whether the
//! downlink reached the gateway in time.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use demo::gateway_socket::{GatewaySocket, Received};
use gateway::semtech::{Downstream, TxTiming};
use lorawan::{Frame, TxStatus};

use crate::audit::DownlinkFCnts;
use crate::traffic::{self, data, rxpk};

/// Time between two PULL_DATA datagrams of a gateway.
const PULL_EVERY: Duration = Duration::from_millis(250);
/// If a gateway receives no datagram from its node for one second, it switches to the next node.
const SILENCE_MAX: Duration = Duration::from_secs(1);
/// Maximum number of gateways that receive the same uplink.
pub const COPIES_MAX: usize = 3;

/// The configuration of the simulated devices and gateways.
#[derive(Clone, Debug)]
pub struct FleetConfig {
    /// The addresses at which the nodes receive datagrams from gateways.
    pub nodes: Vec<SocketAddr>,
    /// Number of gateways that are initially connected to each node. Downlinks are sent at SF7 in
    /// both RX1 and RX2. At SF7, transmitting one downlink keeps a gateway busy for 85 ms.
    pub gateways_each: usize,
    /// Number of gateways that receive each uplink. The gateways that receive the same uplink are
    /// initially connected to different nodes.
    pub copies: usize,
    /// Number of devices. The devices take turns sending.
    pub devices: u32,
    /// Total number of uplinks per second, across all devices.
    pub rate: u32,
    /// One in every `confirmed_each` uplinks is a confirmed uplink. This number must be coprime
    /// with the number of devices, or some devices would never send a confirmed uplink. For
    /// example, if 10 devices take turns and every fifth uplink is confirmed, the confirmed uplinks
    /// always come from the same two devices.
    pub confirmed_each: u32,
}

impl FleetConfig {
    /// Returns the EUIs of all gateways. Gateways that initially connect to the same node are
    /// listed together, in node order.
    pub fn gateways(&self) -> Vec<String> {
        let all = 0..self.nodes.len() * self.gateways_each;
        all.map(|number| format!("0016c001ff2{number:05x}")).collect()
    }

    /// Returns the configuration for `traffic::provision`, which registers the simulated devices.
    pub fn traffic(&self) -> traffic::TrafficConfig {
        traffic::TrafficConfig {
            devices: self.devices,
            joiners: 0,
            every: Duration::from_secs(1) / self.rate,
            confirmed_each: self.confirmed_each,
            join_each: 1,
            rx2_dr: 5,
        }
    }
}

/// Records which node sent a PUSH_ACK and when the PUSH_ACK arrived.
#[derive(Clone, Copy, Debug)]
pub struct Acked {
    /// Index of the node that sent the PUSH_ACK.
    pub node: usize,
    /// The time at which the PUSH_ACK arrived.
    pub at: Duration,
}

/// Records what happened to one uplink. All times are measured from the moment when the simulated
/// gateways and devices started.
#[derive(Clone, Copy, Debug)]
pub struct Uplink {
    /// Sequence number of the uplink, counted across all devices.
    pub number: u32,
    /// The time at which the uplink was scheduled to be sent. Every gateway that receives the
    /// uplink reports this time, in microseconds, in the `tmst` field.
    pub due: Duration,
    /// Whether this is a confirmed uplink, which needs an acknowledgement.
    pub confirmed: bool,
    /// The PUSH_ACK for each copy of the uplink.
    pub acked: [Option<Acked>; COPIES_MAX],
    /// The time at which the uplink's event reached the subscriber.
    pub delivered: Option<Duration>,
    /// The receive window (1 or 2) of the first acknowledgement that arrived in time.
    pub answered: Option<u8>,
    /// Whether an acknowledgement arrived too late for its receive window.
    pub late: bool,
}

/// A record of all uplinks, downlinks and events.
#[derive(Debug, Default)]
pub struct FleetLog {
    /// The uplinks in the order in which they were sent.
    pub uplinks: Vec<Uplink>,
    /// The frame counters of all downlinks. The test fails if two different frames have the same
    /// counter value.
    pub f_cnts: DownlinkFCnts,
    /// Number of times that a gateway switched to the next node.
    pub moves: u32,
    by_tmst: HashMap<u32, u32>,
}

struct Gateway {
    first_node: usize,
    socket: GatewaySocket,
    node: AtomicUsize,
    /// The time at which this gateway last heard from the node that it is using. The value is in
    /// microseconds since the load test began.
    heard_at: AtomicU64,
}

struct Shared {
    config: FleetConfig,
    begun: Instant,
    gateways: Vec<Gateway>,
    ledger: Mutex<FleetLog>,
    stop: AtomicBool,
    quiet: AtomicBool,
}

/// A handle to the running simulated gateways and devices. Dropping the handle stops the gateways
/// and devices.
pub struct Fleet {
    shared: Arc<Shared>,
    threads: Vec<JoinHandle<()>>,
}

impl Fleet {
    /// Starts the simulated gateways and devices.
    pub fn start(config: FleetConfig) -> Self {
        assert!(config.copies <= COPIES_MAX.min(config.nodes.len()), "one gateway of each group");
        let mut gateways = Vec::new();
        for (number, eui) in config.gateways().iter().enumerate() {
            let first_node = number / config.gateways_each;
            let socket =
                GatewaySocket::unconnected(eui.parse().expect("an EUI")).expect("a socket");
            socket.udp.set_read_timeout(Some(Duration::from_millis(50))).expect("a time limit");
            gateways.push(Gateway {
                first_node,
                socket,
                node: AtomicUsize::new(first_node),
                heard_at: AtomicU64::new(0),
            });
        }
        let shared = Arc::new(Shared {
            config,
            begun: Instant::now(),
            gateways,
            ledger: Mutex::default(),
            stop: AtomicBool::new(false),
            quiet: AtomicBool::new(false),
        });
        let mut threads = Vec::new();
        for number in 0..shared.gateways.len() {
            let mine = Arc::clone(&shared);
            threads.push(std::thread::spawn(move || hear(&mine, &mine.gateways[number])));
        }
        for work in [send, pull] {
            let mine = Arc::clone(&shared);
            threads.push(std::thread::spawn(move || work(&mine)));
        }
        Self { shared, threads }
    }

    /// Returns the time at which the simulated gateways and devices started.
    pub fn begun(&self) -> Instant {
        self.shared.begun
    }

    /// Returns the time since the simulated gateways and devices started.
    pub fn now(&self) -> Duration {
        self.shared.begun.elapsed()
    }

    /// Returns the record of everything that has happened so far.
    pub fn ledger(&self) -> MutexGuard<'_, FleetLog> {
        self.shared.ledger()
    }

    /// Stops sending uplinks, but keeps the gateways running.
    pub fn fall_silent(&self) {
        self.shared.quiet.store(true, Ordering::Release);
    }

    /// Moves gateways back to `node` if they started out on that node. This imitates a load
    /// balancer, which sends traffic to a node again after the node has restarted.
    pub fn back(&self, node: usize) {
        for gateway in self.shared.gateways.iter().filter(|gateway| gateway.first_node == node) {
            gateway.heard_at.store(micros(self.now()), Ordering::Release);
            gateway.node.store(node, Ordering::Release);
        }
    }

    /// Returns a callback that records when the MQTT subscriber receives the event for an uplink.
    /// The callback takes the device's index and the frame counter as arguments.
    pub fn event_sink(&self) -> impl Fn(u32, u32) + Send + use<> {
        let shared = Arc::clone(&self.shared);
        move |device, fcnt| {
            let (at, devices) = (shared.begun.elapsed(), shared.config.devices);
            let number = usize::try_from(fcnt * devices + device).expect("small");
            let mut ledger = shared.ledger();
            let uplink = ledger.uplinks.get_mut(number).expect("an event of an uplink");
            uplink.delivered.get_or_insert(at);
        }
    }
}

impl Drop for Fleet {
    fn drop(&mut self) {
        self.shared.stop.store(true, Ordering::Release);
        for thread in self.threads.drain(..) {
            let _ = thread.join();
        }
    }
}

fn micros(time: Duration) -> u64 {
    u64::try_from(time.as_micros()).expect("a short run")
}

impl Shared {
    fn ledger(&self) -> MutexGuard<'_, FleetLog> {
        self.ledger.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn is_over(&self) -> bool {
        self.stop.load(Ordering::Acquire)
    }
}

/// Sends each uplink at its scheduled time, even if the servers are slow.
fn send(shared: &Shared) {
    let config = &shared.config;
    for number in 0_u32.. {
        let due = Duration::from_secs(1) * number / config.rate;
        std::thread::sleep(due.saturating_sub(shared.begun.elapsed()));
        if shared.is_over() || shared.quiet.load(Ordering::Acquire) {
            return;
        }
        let (device, fcnt) = (number % config.devices, number / config.devices);
        let confirmed = number.is_multiple_of(config.confirmed_each);
        let tmst = u32::try_from(micros(due)).expect("an hour at most");
        let uplink = Uplink {
            number,
            due,
            confirmed,
            acked: [None; COPIES_MAX],
            delivered: None,
            answered: None,
            late: false,
        };
        let mut ledger = shared.ledger();
        ledger.uplinks.push(uplink);
        ledger.by_tmst.insert(tmst, number);
        drop(ledger);
        let frame = data(device, fcnt, confirmed);
        let token = u16::try_from(number & 0xFFFF).expect("16 bits");
        // The gateways are divided into groups, one for each node. Rotate through the groups of
        // gateways, so that all nodes receive the same number of uplinks. Each node's gateways take
        // turns, switching after every confirmed uplink, so that consecutive acknowledgements use
        // different radios.
        let turn = usize::try_from(number / config.confirmed_each).expect("32 bits");
        for copy in 0..config.copies {
            let number = usize::try_from(number).expect("32 bits");
            let group = (number + copy) % config.nodes.len();
            let each = config.gateways_each;
            let gateway = &shared.gateways[group * each + turn % each];
            let node = config.nodes[gateway.node.load(Ordering::Acquire)];
            let _ = gateway.socket.to(node).push(token, rxpk(tmst, frame.clone()));
        }
    }
}

/// Sends PULL_DATA for all gateways. Switches a gateway to the next node if its current node has
/// stopped responding.
fn pull(shared: &Shared) {
    let config = &shared.config;
    while !shared.is_over() {
        for gateway in &shared.gateways {
            let now = micros(shared.begun.elapsed());
            let silent = now.saturating_sub(gateway.heard_at.load(Ordering::Acquire));
            let mut node = gateway.node.load(Ordering::Acquire);
            if config.nodes.len() > 1 && silent > micros(SILENCE_MAX) {
                node = (node + 1) % config.nodes.len();
                gateway.node.store(node, Ordering::Release);
                gateway.heard_at.store(now, Ordering::Release);
                shared.ledger().moves += 1;
            }
            let _ = gateway.socket.to(config.nodes[node]).pull(2);
        }
        std::thread::sleep(PULL_EVERY);
    }
}

/// Receives the datagrams for one gateway.
fn hear(shared: &Shared, gateway: &Gateway) {
    while !shared.is_over() {
        let Ok(Received { from, datagram }) = gateway.socket.receive() else { continue };
        let now = shared.begun.elapsed();
        let Some(node) = shared.config.nodes.iter().position(|node| *node == from) else {
            continue;
        };
        // Reset the gateway's failover timeout only if the datagram came from the node that the
        // gateway is currently using. Otherwise, traffic from other nodes could stop the gateway
        // from noticing that its own node is dead.
        if node == gateway.node.load(Ordering::Acquire) {
            gateway.heard_at.store(micros(now), Ordering::Release);
        }
        match datagram {
            Ok(Downstream::PushAck { token }) => taken(&mut shared.ledger(), token, node, now),
            Ok(Downstream::PullResp { token, txpk }) => {
                let (TxTiming::Counter(tmst), 0) = (txpk.timing, txpk.rf_chain) else { continue };
                answered(shared, tmst, &txpk.phy_payload, now);
                let _ = gateway.socket.to(from).tx_ack(token, TxStatus::Ok);
            }
            Ok(Downstream::PullAck { .. }) | Err(_) => {}
        }
    }
}

/// Records a PUSH_ACK. The token of a PUSH_ACK is the low 16 bits of the uplink's sequence number.
/// If several uplinks have the same token, the PUSH_ACK is attributed to the most recent uplink.
fn taken(ledger: &mut FleetLog, token: u16, node: usize, at: Duration) {
    let Some(last) = ledger.uplinks.len().checked_sub(1) else { return };
    let mut number = (last & !0xFFFF) | usize::from(token);
    if number > last {
        number = number.saturating_sub(0x1_0000);
    }
    let Some(uplink) = ledger.uplinks.get_mut(number) else { return };
    if let Some(place) = uplink.acked.iter_mut().find(|place| place.is_none()) {
        *place = Some(Acked { node, at });
    }
}

fn answered(shared: &Shared, tmst: u32, frame: &[u8], now: Duration) {
    let mut ledger = shared.ledger();
    ledger.f_cnts.note(frame);
    let Ok(Frame::Data(data)) = Frame::parse(frame) else { return };
    let in_time = micros(now) < u64::from(tmst);
    for window in [1_u8, 2] {
        let sent = tmst.wrapping_sub(u32::from(window) * 1_000_000);
        let Some(number) = ledger.by_tmst.get(&sent).copied() else { continue };
        let device = traffic::dev_addr(number % shared.config.devices);
        if !data.fctrl.ack || data.dev_addr != device {
            continue;
        }
        let uplink = &mut ledger.uplinks[usize::try_from(number).expect("32 bits")];
        if in_time {
            uplink.answered.get_or_insert(window);
        } else {
            uplink.late = true;
        }
    }
}
