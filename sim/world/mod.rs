//! Runs one simulation, that is, one scenario with one seed. A simulation has these phases:
//!
//! 1. *Setup*: The nodes form a cluster, the simulated operator registers devices and gateways, and
//!    the MQTT clients subscribe. No faults are injected during the setup.
//! 2. *Safety phase*: Devices send uplinks while the simulator injects faults and checks the safety
//!    invariants. This phase lasts for the scenario's `duration`.
//!    In a steady run, every device is then called while the faults are still in force.
//! 3. *The core*: The simulator picks some gateways, some clients, and a majority of the nodes, and
//!    heals only their faults. These nodes must serve again, every device is called (invariant V7),
//!    and these clients must receive every event.
//! 4. *All hosts*: The other faults are healed, and the same must hold for all hosts.
//! 5. *Final check*: The simulator cuts the power of all nodes, and restarts only those of the
//!    core. It compares their event log with its own observations from the run.
//! 6. *History*, if the nodes keep one: All nodes start, and the copies are compared.

mod admin;
mod adversary;
mod caller;
mod checks;
mod damage;
mod faults;
mod fleet;
mod fuota;
mod integrations;
mod join_server;
mod lorawan_1_1;
mod machine;
mod mqtt_client;
mod mqtt_rounds;
mod multicast;
mod neighbour;
mod notes;
mod observers;
mod operator;
mod partner;
mod record;
mod report;
mod setting;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use lorawan::{DevEui, GatewayEui};
use madsim::runtime::Handle;
use madsim::task::NodeId;
use openraft_rt::AsyncRuntime;
use planted_bugs::Bug;
use scenario::{Fault, Network, Scenario};

pub(crate) use fleet::device::PORT as READINGS_PORT;
pub use observers::decoder::{AbpSession, Decoder, FrameContent, RegisteredKeys};
pub use record::Record;
pub use record::counts::Counts;
pub use report::Report;

use crate::clocks::virtual_now;
use crate::invariants::Bounded;
use crate::marks::Mark;
use crate::net::{Net, Quality, UdpSocket};
use crate::oracle::Fact;
use crate::plan;
use crate::rng::Seed;
use crate::runtime::{Runtime, locked, new_runtime, sleep_virtual, sleep_virtual_until};
use adversary::Adversary;
use adversary::stranger::Stranger;
use caller::{ApiHandle, Caller, Sizes, TestObjects, any_of, api_of};
use faults::network::LinkChanges;
use fleet::Fleet;
use fleet::backhaul::Backhaul;
use fleet::device::SimDevice;
use fleet::gateway::SimGateway;
use fleet::state::world_now;
use join_server::JoinServer;
use machine::addresses::Addresses;
use machine::{Machine, PORT_GATEWAYS, PORT_MQTT};
use mqtt_client::{AppClient, ClientHandle, ClientRole, NodePicker};
use observers::log_lines::LogScanner;
use observers::{event_log, resources};
use operator::Operator;
use partner::Partner;

/// Time limit for the setup phase of a run.
const SETUP_MAX: Duration = Duration::from_secs(60);

/// Returns the run's limits on memory usage and on the number of async tasks (invariant S21). In a
/// multi-node cluster, MQTT clients can move between nodes, and each connection needs async tasks
/// on its node. In a multi-node run, the limit on async tasks therefore grows with the number of
/// MQTT clients.
fn bounds(scenario: &Scenario) -> Bounded {
    let roaming = if scenario.nodes.count > 1 { scenario.clients.count as usize } else { 0 };
    Bounded::new(scenario.bounds.memory_mib.into(), roaming)
}

/// Runs a scenario with a seed, and returns the result. A panic during the run is reported as a
/// violation. Call this function only once per process.
pub fn run(scenario: &Scenario, seed: u64, bugs: &[Bug], record: &Record) -> Report {
    let _planted: Vec<_> = bugs.iter().copied().map(planted_bugs::plant).collect();
    let story = match scenario.for_seed(seed) {
        Ok(story) => story,
        Err(why) => return Report { seed, unmet: vec![why.to_string()], ..Report::default() },
    };
    let (title, mut unreached) = (story.title.clone(), story.expect.marks.clone());
    let shared_record = record.clone();
    let panics = Panics::listen();
    let ended = catch_unwind(AssertUnwindSafe(|| {
        tracing::subscriber::with_default(LogScanner::new(record), || {
            let run = run_in_runtime(story, Seed(seed), shared_record);
            new_runtime(seed).block_on(record.drive(run));
        });
    }));
    if ended.is_err() {
        let text = panics.heard();
        record.scan_untimed("a node", "panic", text.as_bytes());
        record.violate_at_end("S22", format!("panic: {text}"));
    }
    drop(panics);
    for (name, times) in planted_bugs::take_marks() {
        let mark = Mark::named(name).expect("a mark of the server has a line in marks.rs");
        (0..times).for_each(|_| record.hit(mark));
    }
    let report = record.report(&title, seed);
    unreached.retain(|mark| !report.marks.contains_key(mark));
    Report { unreached, ..report }
}

/// Captures panic messages, so that they do not appear in the middle of the printed trace.
struct Panics(Arc<Mutex<Option<String>>>);

impl Panics {
    fn listen() -> Self {
        let heard = Arc::new(Mutex::new(None));
        let ear = Arc::clone(&heard);
        std::panic::set_hook(Box::new(move |info| {
            locked(&ear).get_or_insert_with(|| info.to_string());
        }));
        Self(heard)
    }

    fn heard(&self) -> String {
        let heard = locked(&self.0).clone();
        heard.unwrap_or_else(|| "without a word".to_owned()).replace('\n', " ")
    }
}

impl Drop for Panics {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            drop(std::panic::take_hook());
        }
    }
}

/// The complete state of one simulation.
struct World {
    scenario: Scenario,
    seed: Seed,
    record: Record,
    net: Arc<Net>,
    machines: Vec<Machine>,
    operator: Operator,
    join_server: JoinServer,
    partner: Partner,
    fleet: Fleet,
    adversary: Adversary,
    stranger: Stranger,
    devices: Vec<(String, DevEui, RegisteredKeys)>,
    gateways: Vec<(String, GatewayEui)>,
    hosts: BTreeMap<String, NodeId>,
    clients: Vec<(String, ClientHandle)>,
    objects: Option<TestObjects>,
    admins: Option<Arc<admin::Shared>>,
    /// The active faults, keyed by the sequence number of the task that runs each fault.
    active: Mutex<BTreeMap<usize, Fault>>,
    /// Maps each active fault to the network links that it has modified. The keys are the same as
    /// in the `active` map.
    laid: Mutex<BTreeMap<usize, LinkChanges>>,
    /// The faults that the liveness phase has left in force.
    unhealed: Mutex<Vec<(Fault, LinkChanges)>>,
    bounded: Mutex<Bounded>,
}

async fn run_in_runtime(scenario: Scenario, seed: Seed, record: Record) {
    record.observe(Fact::Begins(setting::setting(&scenario)));
    let mut world = World::new(scenario, seed, &record);
    let setup = world.set_up();
    let limit = Runtime::timeout(SETUP_MAX, setup);
    match limit.await {
        Ok(Ok(())) => {}
        Ok(Err(why)) => return record.unmet(format!("the setup failed: {why}")),
        Err(_) => return record.unmet(format!("the setup took longer than {SETUP_MAX:?}")),
    }
    let rounds = world.scenario.clients.rounds.then(|| world.host("rounds", 12, 0).0);
    let world = Arc::new(world);
    if let Some(host) = rounds.and_then(|id| Handle::current().get_node(id)) {
        match world.operator.account("rounds", ClientRole::Publisher { wide: true }).await {
            Ok(account) => drop(host.spawn(mqtt_rounds::play(Arc::clone(&world), account))),
            Err(why) => return record.unmet(format!("the setup failed: {why}")),
        }
    }
    for machine in &world.machines {
        locked(&world.bounded).set_up(machine.name(), resources::tasks_of(machine));
    }
    world.suffer().await;
    if world.scenario.steady {
        world.call_under_faults().await;
    }
    let (core, serves) = world.come_to_rest().await;
    let sound = if serves { world.heal_rest(&core).await } else { None };
    world.judge(&core, sound).await;
}

/// Returns the scenario's quality settings for all network links, such as latency and loss.
fn quality(network: &Network) -> Quality {
    let mut quality = Quality {
        latency: network.latency.0.clone(),
        loss: network.loss.0,
        duplicate: network.duplicate.0,
        corrupt: network.corrupt.0,
        bandwidth: network.bandwidth,
        in_flight: network.queue as usize,
        ..Quality::default()
    };
    if let Some(mtu) = network.mtu {
        quality.mtu = mtu as usize;
    }
    quality
}

impl World {
    fn new(scenario: Scenario, seed: Seed, record: &Record) -> Self {
        let net = Net::start();
        net.set_quality(quality(&scenario.network));
        let count = u8::try_from(scenario.nodes.count).unwrap_or(u8::MAX);
        let places = Addresses::new(count);
        let join_server = JoinServer::new(&scenario, seed, record);
        let partner = Partner::new(&scenario, seed, record);
        let outside = (&join_server, &partner);
        let machine = |place| Machine::new(&scenario, seed, (place, &places), outside, record);
        let machines: Vec<Machine> = (0..count).map(machine).collect();
        let sim_devices: Vec<SimDevice> = (0..scenario.devices.count)
            .map(|place| SimDevice::new(&scenario, seed, place, record))
            .chain([SimDevice::probe(&scenario, seed, record)])
            .collect();
        let devices = sim_devices
            .iter()
            .map(|device| (device.name.clone(), device.dev_eui(), device.root()))
            .collect();
        let fleet = Fleet::new(&scenario, sim_devices, record);
        let operator = Operator::new(&machines, record);
        let hosts = machines.iter().map(|one| (one.name().to_owned(), one.id())).collect();
        let ways_in = machines.iter().map(|one| one.socket(PORT_GATEWAYS)).collect();
        let adversary = Adversary::new(&scenario, seed, ways_in, record);
        Self {
            seed,
            record: record.clone(),
            net,
            machines,
            operator,
            join_server,
            partner,
            fleet,
            adversary,
            stranger: Stranger::new(),
            devices,
            gateways: gateways(&scenario),
            hosts,
            clients: Vec::new(),
            objects: None,
            admins: None,
            active: Mutex::default(),
            laid: Mutex::default(),
            unhealed: Mutex::default(),
            bounded: Mutex::new(bounds(&scenario)),
            scenario,
        }
    }

    /// Waits until all selected nodes respond to API calls. The closure `is_meant` selects the
    /// nodes.
    ///
    /// * Errors: a node does not respond within `limit`. The error message names the first
    ///   unresponsive node.
    async fn serve_within(
        &self,
        limit: Duration,
        is_meant: impl Fn(&Machine) -> bool,
    ) -> Result<(), String> {
        let end = virtual_now() + limit;
        for machine in self.machines.iter().filter(|machine| is_meant(machine)) {
            let left = end.saturating_sub(virtual_now());
            if !self.operator.of(machine).ready_within(left).await {
                return Err(format!("{} does not serve", machine.name()));
            }
        }
        Ok(())
    }

    async fn provision(&self) -> Result<(), String> {
        for creation in [self.join_server.creation(), self.partner.creation()].into_iter().flatten()
        {
            self.operator.make(&creation).await?;
        }
        self.operator.provision(&self.gateways, &self.devices, &self.scenario).await
    }

    /// Registers all devices, gateways and accounts again, after the cluster has been replaced by a
    /// new, empty one.
    async fn provision_again(&self) -> Result<(), String> {
        self.serve_within(SETUP_MAX, |_| true).await?;
        self.record.introduce_cluster(self.operator.cluster().await?);
        self.provision().await?;
        for (name, client) in &self.clients {
            client.set_account(self.operator.account(name, client.part()).await?);
        }
        Ok(())
    }

    /// Adds a simulated host that runs no node.
    ///
    /// * `third`: the third byte of the host's IPv4 address.
    fn host(&mut self, name: &str, third: u8, place: u32) -> (NodeId, IpAddr) {
        let last = u8::try_from(place + 1).unwrap_or(u8::MAX);
        let address = IpAddr::V4(Ipv4Addr::new(10, 0, third, last));
        let id = Handle::current().create_node().name(name).build().id();
        self.net.attach(id, address);
        self.hosts.insert(name.to_owned(), id);
        (id, address)
    }

    async fn set_up(&mut self) -> Result<(), String> {
        self.tap();
        if let Some(seconds) = fleet::gps::head_start_s(&self.scenario) {
            self.machines.iter().for_each(|machine| machine.jump(seconds * 1_000_000));
        }
        self.machines.iter().for_each(Machine::start);
        self.serve_within(SETUP_MAX, |_| true).await?;
        self.record.introduce_cluster(self.operator.cluster().await?);
        self.provision().await?;
        self.fleet.start();
        for (place, gateway) in (0..).zip(self.gateways.clone()) {
            self.switch_on(place, gateway).await?;
        }
        self.bring_in_partner().await?;
        self.bring_in_neighbour().await?;
        for place in 0..self.scenario.clients.total() {
            self.bring_in_client(place).await?;
        }
        self.prepare_objects().await?;
        self.prepare_admins().await?;
        for (place, face) in (0..).zip(self.adversary.spoofed_euis(&self.gateways)) {
            self.let_in_adversary(place, face).await?;
        }
        self.let_in_stranger()?;
        self.differ();
        self.tap_damage();
        while !self.clients.iter().all(|(_, client)| client.is_subscribed()) {
            sleep_virtual(Duration::from_millis(50)).await;
        }
        for machine in &self.machines {
            madsim::task::spawn(machine.clone().supervise());
            let (machine, operator) = (machine.clone(), self.operator.of(machine));
            let count = resources::count_datagrams(machine, operator, self.record.clone());
            madsim::task::spawn(count);
        }
        for machine in &self.machines {
            let (machine, operator) = (machine.clone(), self.operator.of(machine));
            madsim::task::spawn(event_log::audit(
                machine.clone(),
                operator.clone(),
                self.record.clone(),
            ));
            madsim::task::spawn(faults::membership::watch(machine, operator));
        }
        Ok(())
    }

    /// Installs callbacks on the simulated network and disks. The callbacks capture all data that
    /// the nodes send or store, and [`Record`] checks this data.
    fn tap(&self) {
        let lanes: BTreeMap<NodeId, String> =
            self.machines.iter().map(|one| (one.id(), one.name().to_owned())).collect();
        let gateways = self.machines.iter().map(|one| one.socket(PORT_GATEWAYS));
        let gateways: BTreeSet<SocketAddr> = gateways.collect();
        let (record, adversary) = (self.record.clone(), self.adversary.clone());
        let (ear, writers, stranger) = (self.record.clone(), lanes.clone(), self.stranger.clone());
        self.net.set_stream_tap(Box::new(move |sent| {
            if let Some(lane) = writers.get(&sent.node) {
                ear.look(lane, &format!("stream {}>{}", sent.from, sent.to), sent.payload);
                stranger.intercept(&sent);
            }
        }));
        for machine in &self.machines {
            let (ear, name) = (self.record.clone(), machine.name().to_owned());
            machine.disk().set_tap(Box::new(move |bytes| ear.look(&name, "disk", bytes)));
        }
        let (record_copy, places) = (self.record.clone(), gateways.clone());
        self.net.set_delivery_tap(Box::new(move |delivered| {
            if places.contains(&delivered.to) {
                record_copy.arrived_at_node(&delivered);
            }
        }));
        self.net.set_tap(Box::new(move |sent| match lanes.get(&sent.node) {
            Some(lane) => record.datagram(lane, &sent, None),
            None => {
                if gateways.contains(&sent.to) {
                    record.pushed(&sent);
                }
                adversary.intercept(&sent);
            }
        }));
    }

    /// Applies the scenario's settings for individual network links.
    fn differ(&self) {
        for link in &self.scenario.link {
            let (Some(&from), Some(&to)) = (self.hosts.get(&link.from), self.hosts.get(&link.to))
            else {
                continue;
            };
            let change = |quality: &mut Quality| {
                let share = |value: Option<scenario::Share>, default: f64| {
                    value.map_or(default, |share| share.0)
                };
                quality.loss = share(link.loss, quality.loss);
                quality.duplicate = share(link.duplicate, quality.duplicate);
                quality.corrupt = share(link.corrupt, quality.corrupt);
                if let Some(latency) = &link.latency {
                    quality.latency = latency.0.clone();
                }
                quality.bandwidth = link.bandwidth.or(quality.bandwidth);
                quality.mtu = link.mtu.map_or(quality.mtu, |mtu| mtu as usize);
                quality.in_flight = link.queue.map_or(quality.in_flight, |queue| queue as usize);
            };
            self.net.change_link(from, to, change);
            if link.both != Some(false) {
                self.net.change_link(to, from, change);
            }
        }
    }

    async fn switch_on(&mut self, place: u32, gateway: (String, GatewayEui)) -> Result<(), String> {
        let (id, address) = self.host(&gateway.0, 1, place);
        self.record.introduce_gateway(address, gateway.1);
        let sockets = bind_two(id).await?;
        let (named, host) = ((place, gateway.0.as_str()), (id, sockets));
        let line = Backhaul::new(&self.scenario, self.seed, named, host, &self.machines);
        let who = (place, gateway.0, gateway.1);
        self.fleet.add(SimGateway::new(&self.scenario, self.seed, who, line, world_now()));
        Ok(())
    }

    /// Adds a simulated host from which the attacker impersonates a gateway.
    async fn let_in_adversary(&mut self, place: u32, face: GatewayEui) -> Result<(), String> {
        let (id, address) = self.host(&format!("adv{}", place + 1), 9, place);
        self.record.introduce_gateway(address, face);
        self.adversary.add_host(face, address, bind_two(id).await?);
        Ok(())
    }

    /// Adds a simulated host for an attacker who tries to connect to the nodes' peer ports without
    /// knowing the cluster cookie. Does nothing in a single-node scenario.
    fn let_in_stranger(&mut self) -> Result<(), String> {
        if self.machines.len() < 2 {
            return Ok(());
        }
        let (id, _) = self.host("stranger", 8, 0);
        let peer =
            |one: &Machine| (one.name().to_owned(), one.socket(machine::settings::PORT_PEERS));
        let peers = self.machines.iter().map(peer).collect();
        let host = Handle::current().get_node(id).ok_or("a host that was built is there")?;
        host.spawn(self.stranger.clone().run(self.seed, peers, self.record.clone()));
        Ok(())
    }

    async fn bring_in_client(&mut self, place: u32) -> Result<(), String> {
        let name = format!("app{}", place + 1);
        let part = ClientRole::of(&self.scenario.clients, place);
        let account = self.operator.account(&name, part).await?;
        let (id, _) = self.host(&name, 2, place);
        let servers = self.machines.iter().map(|one| one.socket(PORT_MQTT)).collect();
        let picker = NodePicker::new(self.seed, place, servers, self.scenario.clients.anywhere);
        let access = (picker, account);
        let devices = self.devices.iter().take(self.scenario.devices.count as usize);
        let devices: Vec<_> = devices.map(|(_, dev_eui, _)| *dev_eui).collect();
        let (scenario, seed) = (&self.scenario, self.seed);
        let client = AppClient::new(scenario, seed, place, access, &devices, &self.record);
        self.clients.push((name, client.handle()));
        let host = Handle::current().get_node(id).ok_or("a host that was built is there")?;
        host.spawn(client.run());
        Ok(())
    }

    /// Runs the phase that tests the safety invariants: devices send uplinks while the simulator
    /// injects faults. Each fault runs in a separate task.
    async fn suffer(self: &Arc<Self>) {
        let begin = virtual_now();
        self.record.begins();
        self.fleet.begin(&self.scenario.devices.joins_at);
        let end = begin + self.scenario.duration.0;
        self.queue_downlinks(end);
        self.start_lorawan_1_1(end);
        self.start_multicast(end);
        self.start_fuota(end);
        if self.scenario.partner.enabled {
            madsim::task::spawn(self.partner.clone().send_visitors(end));
        }
        self.let_call(end);
        self.start_admins(end);
        self.start_history_operators(end);
        for (number, fault) in plan::pin(&self.scenario, self.seed).into_iter().enumerate() {
            let world = Arc::clone(self);
            madsim::task::spawn(async move { world.endure(number, fault, begin).await });
        }
        sleep_virtual_until(end).await;
    }

    /// Starts the simulated API clients, which make calls until the time `end`.
    fn let_call(&self, end: Duration) {
        let Some(objects) = &self.objects else { return };
        for number in 0..self.scenario.callers.count {
            let record = self.record.clone();
            let hear = move |event| record.called(event);
            let pause = self.scenario.callers.every.0.clone();
            let caller = Caller::new(self.seed, number, pause, objects, self.apis(), hear);
            madsim::task::spawn(caller.run(end));
        }
    }

    /// Returns one closure per node for calling that node's API.
    fn apis(&self) -> Vec<ApiHandle> {
        let api = |machine: Machine| api_of(move || machine.node());
        self.machines.iter().cloned().map(api).collect()
    }

    /// Creates the objects, such as devices and gateways, that the simulated API clients read and
    /// modify.
    async fn prepare_objects(&mut self) -> Result<(), String> {
        if self.scenario.callers.count == 0 {
            return Ok(());
        }
        let each = u8::try_from(self.scenario.callers.keys).unwrap_or(u8::MAX);
        let (devices, gateways, applications, queues) = (each, each, each, each);
        let objects = TestObjects::new(Sizes { devices, gateways, applications, queues });
        objects.prepare(&any_of(self.apis())).await?;
        self.objects = Some(objects);
        Ok(())
    }

    fn queue_downlinks(&self, end: Duration) {
        let Some(every) = self.scenario.workload.downlink_every.clone() else { return };
        let devices = self.devices.iter().take(self.scenario.devices.count as usize);
        for (place, (name, dev_eui, _)) in devices.enumerate() {
            // Every fourth downlink comes from the next site.
            let operators = [place + 1, place, place, place].map(|site| {
                match self.scenario.devices.local_downlinks {
                    true => self.operator.at_site(&self.machines[site % self.machines.len()]),
                    false => self.operator.clone(),
                }
            });
            let (dev_eui, every) = (*dev_eui, every.clone());
            let cancel = self.scenario.workload.cancel.0;
            let mut rng = self.seed.stream(&format!("downlinks {name}"));
            madsim::task::spawn(async move {
                for number in 1_u32.. {
                    let operator = &operators[number as usize % operators.len()];
                    sleep_virtual(rng.between(&every.0)).await;
                    if virtual_now() >= end {
                        return;
                    }
                    operator.enqueue(dev_eui, number, cancel, &mut rng).await;
                }
            });
        }
    }
}

/// Opens the two UDP sockets that a gateway's packet forwarder needs.
async fn bind_two(id: NodeId) -> Result<[Arc<UdpSocket>; 2], String> {
    let host = Handle::current().get_node(id).ok_or("a host that was built is there")?;
    let bind = host.spawn(async {
        let any = SocketAddr::new(IpAddr::V4(Ipv4Addr::UNSPECIFIED), 0);
        Ok::<_, std::io::Error>([UdpSocket::bind(any)?, UdpSocket::bind(any)?].map(Arc::new))
    });
    let sockets = bind.await.map_err(|error| error.to_string())?;
    sockets.map_err(|error| error.to_string())
}

/// Returns the name and the EUI of each gateway. A scenario can add misconfigured gateways that
/// have the same EUI as the first gateway.
fn gateways(scenario: &Scenario) -> Vec<(String, GatewayEui)> {
    (0..scenario.gateways.total())
        .map(|place| {
            let own = if place < scenario.gateways.count { u64::from(place) } else { 0 };
            let eui = GatewayEui::from_be_bytes((0xAA55_5A00_0000_0001 + own).to_be_bytes());
            (format!("gw{}", place + 1), eui)
        })
        .collect()
}
