//! An in-memory node that uses no network, disk or real clock. The node's proposals are committed
//! immediately, and the test controls the time. The in-memory node is used to test the server logic
//! as a whole, and to measure performance without disk I/O.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use api::wire::{
    Application, Device, DeviceActivation, DeviceProfile, Gateway, ListQuery, NodeInfo,
};
use api::{Api, ApiError, Credentials, Operation, Outcome, ops};
use backend::BareBackend;
use broker::BrokerConfig;
use bytes::Bytes;
use clock::{Duration, Instant, Now, WallTime};
use lorawan::{DataMessage, DevAddr, Direction, FCtrl, GatewayEui, Key, NetId};
use mac::MacConfig;
use node::NetworkSettings;
use node::{BootstrapConfig, Config, Effect, Input, Node};
use secrets::Vault;
use std::sync::Arc;
use store::model::{PasswordHash, Tenant, User};
use store::{Entry, EventRecord, Id, NodeId, NodeIdentity};

/// The node's initial wall-clock time, as a Unix timestamp in seconds (2026-11-20T17:46:40Z).
const START: i64 = 1_795_196_800;
/// The EUI of the test gateway. Each [`Loopback`] registers one gateway, always with this EUI.
pub const GATEWAY: &str = "0102030405060708";

/// An in-memory node for tests. This struct also records the node's log entries, outgoing datagrams
/// and events.
pub struct Loopback {
    node: Node,
    now: Duration,
    /// How far the wall clock has been set forward.
    pub clock_step: Duration,
    index: u64,
    /// The datagrams that the node has sent, in order.
    pub datagrams: Vec<(SocketAddr, Bytes)>,
    /// The events that the node has added to the event log.
    pub events: Vec<EventRecord>,
    /// The entries of the replicated log, each with its index.
    pub log: Vec<(u64, Entry)>,
    /// The records that the node keeps for itself.
    records: BTreeMap<Bytes, Bytes>,
    boot: u8,
    application: String,
    profile: String,
}

impl std::fmt::Debug for Loopback {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Loopback({:?} at {:?})", self.node, self.now)
    }
}

impl Loopback {
    /// Creates a ready node with one gateway, one application, and one EU868 profile for LoRaWAN
    /// 1.0.4.
    pub fn new() -> Self {
        let node = Node::new(config(), 1, [7; 32]);
        let mut loopback = Self {
            node,
            now: Duration::ZERO,
            clock_step: Duration::ZERO,
            index: 0,
            datagrams: Vec::new(),
            events: Vec::new(),
            log: Vec::new(),
            records: BTreeMap::new(),
            boot: 1,
            application: String::new(),
            profile: String::new(),
        };
        loopback.set_quorum(true);
        loopback.provision();
        loopback
    }

    /// Tells the node whether it has a quorum.
    pub fn set_quorum(&mut self, available: bool) {
        self.input(Input::Quorum { available, disk_full: false, leader: available.then_some(1) });
    }

    /// Replaces the node by one that has only its log and its records, and waits for a quorum.
    pub fn crash(&mut self) {
        self.boot += 1;
        self.node = Node::new(config(), self.boot.into(), [self.boot; 32]);
        let now = self.clock();
        for (index, entry) in &self.log {
            self.node.apply(now, *index, entry).expect("the log understands itself");
        }
        let cluster = self.node.state().cluster().expect("a cluster").id;
        self.node.restore_local_records(now, cluster, self.records.clone());
        self.drain();
    }

    fn provision(&mut self) {
        let tenants =
            self.call(ops::ListTenants(ListQuery { limit: 10, ..ListQuery::default() }).into());
        let Ok(Outcome::Tenants(tenants)) = tenants else { panic!("{tenants:?}") };
        let tenant_id = tenants.result[0].id.clone();
        let name = || "bench".to_owned();
        self.application = self.created(
            ops::CreateApplication(Application {
                name: name(),
                tenant_id: tenant_id.clone(),
                ..Application::default()
            })
            .into(),
        );
        self.profile = self.created(
            ops::CreateDeviceProfile(Box::new(DeviceProfile {
                name: name(),
                tenant_id: tenant_id.clone(),
                region: "EU868".into(),
                mac_version: "LORAWAN_1_0_4".into(),
                supports_otaa: true,
                // The devices answer no NewChannelReq.
                channel_plan: Some(String::new()),
                ..DeviceProfile::default()
            }))
            .into(),
        );
        self.done(
            ops::CreateGateway(Gateway {
                gateway_id: GATEWAY.into(),
                name: name(),
                tenant_id,
                ..Gateway::default()
            })
            .into(),
        );
        // The gateway sends a PULL_DATA, so that the node can send downlinks to it.
        let eui: GatewayEui = GATEWAY.parse().expect("an EUI");
        let mut pull = vec![2, 0, 1, 2];
        pull.extend_from_slice(&eui.to_be_bytes());
        self.datagram(&pull);
    }

    /// Makes every device a relay.
    pub fn allow_relays(&mut self) {
        let read = self.call(ops::GetDeviceProfile(self.profile.clone()).into());
        let Ok(Outcome::DeviceProfile(read)) = read else { panic!("{read:?}") };
        let profile = DeviceProfile { is_relay: true, ..read.device_profile };
        self.done(ops::UpdateDeviceProfile(Box::new(profile), None).into());
    }

    /// Registers and activates an ABP device whose keys are derived from the argument `number`.
    pub fn add_device(&mut self, number: u32) -> Abp {
        self.add(Abp::new(number))
    }

    /// Like [`Self::add_device`], with the DevAddr of another device.
    pub fn add_neighbour(&mut self, number: u32, of: &Abp) -> Abp {
        self.add(Abp { dev_addr: of.dev_addr, ..Abp::new(number) })
    }

    fn add(&mut self, abp: Abp) -> Abp {
        self.done(
            ops::CreateDevice(Device {
                dev_eui: abp.dev_eui(),
                name: format!("device {}", abp.number),
                application_id: self.application.clone(),
                device_profile_id: self.profile.clone(),
                ..Device::default()
            })
            .into(),
        );
        let nwk = hex::encode(abp.nwk.expose());
        self.done(
            ops::ActivateDevice(DeviceActivation {
                dev_eui: abp.dev_eui(),
                dev_addr: abp.dev_addr.to_string(),
                app_s_key: hex::encode(abp.app.expose()),
                nwk_s_enc_key: nwk.clone(),
                s_nwk_s_int_key: nwk.clone(),
                f_nwk_s_int_key: nwk,
                ..DeviceActivation::default()
            })
            .into(),
        );
        abp
    }

    /// Calls an API operation, authenticated as a local user.
    pub fn call(&mut self, operation: Operation) -> Result<Outcome, ApiError> {
        let backend = Arc::new(BareBackend::default());
        let mut call = Api::new(backend.clone()).call(Credentials::Local, operation);
        let response = backend.drive(&mut call, |job| {
            let now = self.clock();
            job(&mut self.node, now);
            self.drain();
        });
        response.expect("answered at once, the log being at hand")
    }

    fn created(&mut self, operation: Operation) -> String {
        match self.call(operation) {
            Ok(Outcome::Created(created)) => created.id,
            other => panic!("{other:?}"),
        }
    }

    fn done(&mut self, operation: Operation) {
        let outcome = self.call(operation);
        assert!(outcome.is_ok(), "{outcome:?}");
    }

    /// Passes a datagram from the gateway to the node.
    pub fn datagram(&mut self, bytes: &[u8]) {
        let from = SocketAddr::from(([127, 0, 0, 1], 40_000));
        let bytes = Bytes::copy_from_slice(bytes);
        self.input(Input::Datagram { listener: 0, from, bytes });
    }

    /// Passes a datagram that has waited so long for the end of an overload.
    pub fn deferred_datagram(&mut self, bytes: &[u8], waited: Duration) {
        let from = SocketAddr::from(([127, 0, 0, 1], 40_000));
        let bytes = Bytes::copy_from_slice(bytes);
        self.input(Input::DeferredDatagram { listener: 0, from, bytes, waited });
    }

    /// Advances the clock by `duration`, and handles all timeouts that expire in that period.
    pub fn pass(&mut self, duration: Duration) {
        let until = Instant::ZERO + self.now + duration;
        while let Some(at) = self.node.poll_timeout().filter(|at| *at <= until) {
            self.now = self.now.max(at.since(Instant::ZERO));
            self.node.handle_timeout(self.clock());
            self.drain();
        }
        self.now = until.since(Instant::ZERO);
    }

    /// Calls the node directly, with its present time.
    pub fn with_node<T>(&mut self, call: impl FnOnce(&mut Node, Now) -> T) -> T {
        let now = self.clock();
        call(&mut self.node, now)
    }

    /// Commits a command that the node has not proposed.
    pub fn commit(&mut self, command: store::Command) {
        let request = store::RequestId(u128::from(self.index).to_be_bytes());
        self.apply(store::Proposal::new(request, command));
        self.drain();
    }

    fn apply(&mut self, proposal: store::Proposal) {
        self.index += 1;
        let now = self.clock();
        let entry = Entry { wall: now.wall, elapsed_micros: 1, proposals: vec![proposal] };
        let applied = self.node.apply(now, self.index, &entry);
        self.events.extend(applied.expect("the log understands itself").events);
        self.log.push((self.index, entry));
    }

    fn clock(&self) -> Now {
        let wall = WallTime::from_unix_secs(START).saturating_add(self.now + self.clock_step);
        Now { instant: Instant::ZERO + self.now, wall }
    }

    fn input(&mut self, input: Input) {
        self.node.handle(self.clock(), input);
        self.drain();
    }

    fn drain(&mut self) {
        while let Some(effect) = self.node.poll_effect() {
            match effect {
                Effect::SendDatagram { to, bytes, .. } => self.datagrams.push((to, bytes)),
                Effect::Propose(proposal) => self.apply(proposal),
                Effect::ReadRecord { key } => {
                    let value = self.records[&key[..]].clone();
                    self.node.handle(self.clock(), Input::RecordRead { value });
                }
                Effect::DeleteRecord { key } => drop(self.records.remove(&key[..])),
                Effect::PersistRecord { token, key, value } => {
                    self.records.insert(key.into(), value.into());
                    self.node.handle(self.clock(), Input::RecordPersisted { token });
                }
                Effect::Fatal(text) => panic!("{text}"),
                Effect::Write { .. }
                | Effect::SendPeer { .. }
                | Effect::MembersChanged
                | Effect::History(_)
                | Effect::TransferLeadership
                | Effect::Restart
                | Effect::Drained
                | Effect::Withdraw(_)
                | Effect::Close { .. }
                | Effect::Shutdown { .. }
                | Effect::PauseReading { .. }
                | Effect::ReadEvents { .. }
                | Effect::RunScript { .. }
                | Effect::PostMessage { .. }
                | Effect::CheckPassword { .. } => {}
            }
        }
    }
}

impl Default for Loopback {
    fn default() -> Self {
        Self::new()
    }
}

/// A simulated ABP device with its own session keys.
#[derive(Debug)]
pub struct Abp {
    number: u32,
    dev_addr: DevAddr,
    nwk: Key,
    app: Key,
}

impl Abp {
    /// Returns the device that [`Loopback::add_device`] registers under this number.
    pub fn new(number: u32) -> Self {
        let key = |tag: u8| {
            let mut bytes = [tag; 16];
            bytes[..4].copy_from_slice(&number.to_be_bytes());
            Key::from_bytes(bytes)
        };
        Self { number, dev_addr: DevAddr::from_u32(0x0100_0000 + number), nwk: key(1), app: key(2) }
    }

    fn dev_eui(&self) -> String {
        format!("{:016x}", 0x7000_0000_0000_0000 + u64::from(self.number))
    }

    /// Returns an uplink with 20 bytes of payload on FPort 10.
    pub fn uplink(&self, f_cnt: u32, confirmed: bool) -> Vec<u8> {
        self.seal(f_cnt, confirmed, (10, &[0xA5; 20]), &self.app)
    }

    /// Returns the uplink in which this device, as a relay, forwards a frame.
    pub fn forward(&self, f_cnt: u32, frame: &[u8]) -> Vec<u8> {
        // DR5 and a good signal, on 868.3 MHz.
        let payload = [&[0x95, 0xAB, 0x00, 0xF8, 0x7D, 0x84], frame].concat();
        self.seal(f_cnt, false, (lorawan::RELAY_F_PORT, &payload), &self.nwk)
    }

    fn seal(&self, f_cnt: u32, confirmed: bool, data: (u8, &[u8]), key: &Key) -> Vec<u8> {
        let message = DataMessage {
            direction: Direction::Up,
            confirmed,
            dev_addr: self.dev_addr,
            fctrl: FCtrl::default(),
            fcnt: f_cnt,
            f_opts: &[],
            f_port: Some(data.0),
            payload: data.1,
        };
        let (nwk, key) = (lorawan::Aes::new(&self.nwk), lorawan::Aes::new(key));
        message.encode_1_0(&nwk, &key).expect("a legal frame")
    }

    /// Builds an uplink, and returns it wrapped in a PUSH_DATA datagram. `tmst` is the value of the
    /// gateway's microsecond counter when the gateway receives the uplink.
    pub fn push(&self, f_cnt: u32, confirmed: bool, tmst: u32) -> Vec<u8> {
        push_data(&self.uplink(f_cnt, confirmed), tmst)
    }
}

/// Returns a PUSH_DATA from [`GATEWAY`] with one frame at SF7 on 868.1 MHz.
pub fn push_data(phy_payload: &[u8], tmst: u32) -> Vec<u8> {
    use base64::Engine as _;
    let data = base64::engine::general_purpose::STANDARD.encode(phy_payload);
    let eui: GatewayEui = GATEWAY.parse().expect("an EUI");
    let mut datagram = vec![2, 0, 0, 0];
    datagram.extend_from_slice(&eui.to_be_bytes());
    let size = phy_payload.len();
    datagram.extend_from_slice(
        format!(
            "{{\"rxpk\":[{{\"tmst\":{tmst},\"chan\":0,\"rfch\":0,\"freq\":868.100000,\"stat\":1,\
             \"modu\":\"LORA\",\"datr\":\"SF7BW125\",\"codr\":\"4/5\",\"rssi\":-60,\"lsnr\":7.0,\
             \"size\":{size},\"data\":\"{data}\"}}]}}"
        )
        .as_bytes(),
    );
    datagram
}

fn config() -> Config {
    let node = NodeId(1);
    Config {
        node,
        vault: Vault::new(1, &[9; 32]),
        listeners: 1,
        mac: MacConfig::new(node, NetId::default()),
        broker: BrokerConfig::new(node),
        network: NetworkSettings { region: "EU868".into(), ..NetworkSettings::default() },
        ticktime: Duration::from_secs(10),
        rules: node::MemberSettings::default(),
        history: None,
        identity: NodeIdentity::default(),
        bootstrap: Some(BootstrapConfig {
            cluster_id: None,
            founders: Vec::new(),
            cluster_name: "loopback".into(),
            feature_level: store::limits::FEATURE_LEVEL,
            admin: User {
                id: Id::from_random([1; 16]),
                email: "admin".into(),
                note: String::new(),
                is_admin: true,
                is_active: true,
                password: PasswordHash::Sha256([0; 32]),
                generation: 0,
                auth: None,
                created_at: WallTime::UNIX_EPOCH,
                updated_at: WallTime::UNIX_EPOCH,
            },
            tenant: Tenant {
                id: Id::from_random([2; 16]),
                name: "tern".into(),
                can_have_gateways: true,
                ..Tenant::default()
            },
        }),
        info: NodeInfo::default(),
    }
}
