//! Runs the simulated devices and gateways, and lets other parts of the simulator control them.
//!
//! A single task runs the scheduled actions of all devices and gateways. Each gateway socket has a
//! separate task that receives datagrams. [`Fleet`] is the handle that other code uses to control
//! the simulated devices and gateways. Calls on the handle take effect immediately.

mod air;
pub(super) mod backhaul;
mod backlog;
mod client;
mod connection;
pub(super) mod device;
pub(super) mod device_setup;
pub(super) mod gateway;
pub(super) mod gps;
mod paths;
mod roaming;
pub(super) mod state;
mod timers;

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use clock::Instant;
use emulator::Socket;
use madsim::task::NodeId;
use openraft_rt::{AsyncRuntime, WatchReceiver as _, WatchSender as _};
use scenario::{Scenario, SpanRange};

use super::record::Record;
use crate::runtime::{Runtime, WatchRx, WatchTx, locked, sleep_virtual_until, watched};
use device::{DeviceAction, DeviceLook, SimDevice};
use gateway::{Defects, SimGateway};
use state::{FleetState, world_now};

/// The simulated devices and gateways, and the next wake-up time of the task that drives them.
struct Shared {
    state: FleetState,
    wakes_at: Option<Instant>,
}

/// A handle to all simulated devices and gateways. All clones of the handle share the same devices
/// and gateways.
#[derive(Clone)]
pub(crate) struct Fleet {
    ground: Arc<Mutex<Shared>>,
    wake: Arc<Mutex<WatchTx<u64>>>,
    woken: WatchRx<u64>,
}

impl Fleet {
    /// Creates the simulated devices. Gateways are added later, with [`Self::add`].
    pub(crate) fn new(scenario: &Scenario, devices: Vec<SimDevice>, record: &Record) -> Self {
        let hear = (scenario.gateways.hears.0, scenario.devices.hears.0);
        let paths = (paths::Paths::of(scenario), scenario.devices.one_gateway);
        let state = FleetState::new(devices, hear, paths, record);
        let (wake, woken) = watched(0);
        let ground = Arc::new(Mutex::new(Shared { state, wakes_at: None }));
        Self { ground, wake: Arc::new(Mutex::new(wake)), woken }
    }

    /// Spawns the task that runs the scheduled actions of all devices and gateways.
    pub(crate) fn start(&self) {
        let fleet = self.clone();
        madsim::task::spawn(async move { fleet.run().await });
    }

    async fn run(mut self) {
        loop {
            let next = {
                let mut ground = locked(&self.ground);
                ground.wakes_at = ground.state.step(world_now());
                ground.wakes_at
            };
            let sleep = async {
                match next {
                    Some(at) => sleep_virtual_until(Duration::from_micros(at.as_micros())).await,
                    None => std::future::pending().await,
                }
            };
            let _ = Runtime::select2(self.woken.changed(), sleep).await;
        }
    }

    /// Calls `change` once, passing it the simulated devices and gateways and the current time. The
    /// task spawned by [`Self::start`] sleeps until the next action of a device or gateway is due.
    /// If `change` schedules a new action that is due sooner, this function wakes the task.
    fn with<T>(&self, change: impl FnOnce(&mut FleetState, Instant) -> T) -> T {
        let (result, earlier) = {
            let mut ground = locked(&self.ground);
            let result = change(&mut ground.state, world_now());
            let (due, wakes_at) = (ground.state.due(), ground.wakes_at);
            let earlier = due.is_some_and(|due| wakes_at.is_none_or(|at| due < at));
            (result, earlier)
        };
        if earlier {
            locked(&self.wake).send_if_modified(|count| {
                *count += 1;
                true
            });
        }
        result
    }

    /// Adds a gateway, and starts the tasks that receive its datagrams.
    pub(crate) fn add(&self, mut gateway: SimGateway) {
        let (sockets, host) =
            (gateway.sockets(), madsim::runtime::Handle::current().get_node(gateway.host()));
        let orders = gateway.client.as_mut().and_then(|client| client.unread.take());
        let place = self.with(|state, now| state.add(now, gateway));
        if let (Some(orders), Some(host), fleet) = (orders, host, self.clone()) {
            host.spawn(connection::run(orders, move |news| {
                fleet.with(|state, now| state.tell(now, place, news))
            }));
        }
        for (socket, kind) in sockets.into_iter().zip([Socket::Up, Socket::Down]) {
            let fleet = self.clone();
            madsim::task::spawn(async move {
                while let Ok((bytes, from)) = socket.recv_from().await {
                    let origin = (kind, from);
                    fleet.with(|state, now| state.receive(now, place, origin, &bytes));
                }
            });
        }
    }

    /// Begins the workload, in which the devices send uplinks.
    pub(crate) fn begin(&self, joins_at: &SpanRange) {
        self.with(|state, now| state.begin(now, joins_at));
    }

    /// Changes the simulated defects of a gateway, such as lost TX_ACKs.
    pub(crate) fn trouble(&self, place: usize, change: impl FnOnce(&mut Defects)) {
        self.with(|state, now| state.trouble(now, place, change));
    }

    /// Restarts a gateway's packet forwarder and concentrator.
    pub(crate) fn restart_gateway(&self, place: usize) {
        self.with(|state, now| state.restart_gateway(now, place));
    }

    /// Makes a gateway switch to another node. The gateway's PUSH and PULL sockets each choose
    /// their own destination.
    pub(crate) fn hop(&self, place: usize) {
        self.with(|state, now| state.hop(now, place));
    }

    /// Makes the radio path of a device weaker, or with a negative `db` stronger.
    pub(crate) fn fade(&self, place: usize, db: i16) {
        self.with(|state, _| state.fade(place, db));
    }

    pub(crate) fn reboot(&self, place: usize, memory_lost: bool) {
        self.with(|state, now| state.reboot(now, place, memory_lost));
    }

    /// Makes every device send a new join-request, each after a random delay of at most `within`.
    pub(crate) fn join_storm(&self, within: Duration) {
        self.with(|state, now| state.join_storm(now, within));
    }

    /// Ends the workload, and stops the random loss of frames.
    pub(crate) fn rest(&self) {
        self.with(FleetState::rest);
    }

    /// Lets every gateway hear every device, and send only to these nodes.
    pub(crate) fn stay_with(&self, nodes: &BTreeSet<NodeId>) {
        self.with(|state, now| state.stay_with(now, nodes));
    }

    /// Lets no further frame reach a gateway.
    pub(crate) fn end_uplinks(&self) {
        self.with(|state, _| state.end_uplinks());
    }

    /// Makes a device send a frame, unless the device is busy.
    pub(crate) fn order(&self, place: usize, order: DeviceAction) {
        self.with(|state, now| state.order(now, place, order));
    }

    pub(crate) fn look(&self, place: usize) -> DeviceLook {
        locked(&self.ground).state.look(place)
    }
}
