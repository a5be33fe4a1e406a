//! Contains a test bench that runs one node without a runtime, a disk or a radio. The bench does
//! not run Raft. By default, it applies each proposed command to the node immediately, but a test
//! can delay commands.
//!
//! The test bench simulates one device and two gateways. The gateways immediately report each
//! downlink as sent.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use api::wire::{self, NodeInfo};
use api::{Api, ApiError, Credentials, Operation, Outcome, ops};
use backend::BareBackend;
use broker::{BrokerConfig, StreamId};
use bytes::Bytes;
use clock::{Duration, Instant, Now, WallTime};
use gateway::semtech::{
    Downstream, Header, PushData, Rxpk, TxReply, Txpk, Version, encode_pull_data, parse_downstream,
};
use lorawan::{
    Aes, CrcStatus, DataFrame, DataMessage, DevAddr, DevEui, DevNonce, Direction, EU868, FCtrl,
    Frame, GatewayEui, JoinEui, JoinRequest, Key, NetId,
};
use mac::MacConfig;
use mqtt::{Client, ClientConfig, ClientEvent, Publish};
use node::NetworkSettings;
use node::{BootstrapConfig, Config, Effect, Input, Node};
use secrets::Vault;
use std::sync::Arc;
use store::model::{PasswordHash, Tenant, User};
use store::{Command, Entry, EventRecord, Id, NodeId, Proposal};

/// The DevEUI of the only device in the test bench.
pub(super) const DEVICE: DevEui = DevEui::from_be_bytes([0x70, 0xB3, 0xD5, 0x7E, 0xD0, 0, 0, 1]);
pub(super) const JOIN_EUI: JoinEui = JoinEui::from_be_bytes([9; 8]);
pub(super) const ADDRESS: DevAddr = DevAddr::from_u32(0x0123_4567);
pub(super) const APP_KEY: Key = Key::from_bytes([7; 16]);
const NWK_S_KEY: Key = Key::from_bytes([5; 16]);
const APP_S_KEY: Key = Key::from_bytes([6; 16]);
/// FPort of the application's payloads.
pub(super) const PORT: u8 = 10;
/// Time from an uplink until both receive windows are over.
const EXCHANGE: Duration = Duration::from_secs(9);

/// Returns the EUI of the simulated gateway with the given index.
pub(super) fn gateway(place: u8) -> GatewayEui {
    GatewayEui::from_be_bytes([0xAA, 0x55, 0x5A, 0, 0, 0, 0, place + 1])
}

fn address(place: u8) -> SocketAddr {
    SocketAddr::new(IpAddr::V4(Ipv4Addr::new(10, 0, 1, place + 1)), 40_000)
}

/// A test bench that drives a single node.
pub(super) struct Bench {
    pub(super) node: Node,
    at: Instant,
    /// The offset that the test has added to the node's wall clock.
    pub(super) ahead: Duration,
    index: u64,
    /// If true, the test bench queues the node's proposals instead of committing them. The test
    /// calls `release` to commit the queued proposals.
    pub(super) hold: bool,
    held: Vec<Proposal>,
    /// Every command that the node has proposed to the replicated log.
    pub(super) proposed: Vec<Command>,
    pub(super) events: Vec<EventRecord>,
    /// If set, the simulated gateways do not send TX_ACK.
    pub(super) silent: bool,
    /// The downlinks that the node has sent to the simulated gateways.
    pub(super) handed: Vec<Txpk>,
    clients: BTreeMap<StreamId, Client>,
    /// The MQTT messages that the simulated clients have received.
    pub(super) messages: Vec<Publish>,
    /// True if the node has reported that its graceful shutdown is complete, so its process can
    /// exit.
    pub(super) drained: bool,
}

impl Bench {
    /// Creates a test bench whose node has one application, one device and two gateways registered.
    pub(super) fn new() -> Self {
        let mut bench = Self {
            node: Node::new(config(), 1, [3; 32]),
            at: Instant::from_secs(1),
            ahead: Duration::ZERO,
            index: 0,
            hold: false,
            held: Vec::new(),
            proposed: Vec::new(),
            events: Vec::new(),
            silent: false,
            handed: Vec::new(),
            clients: BTreeMap::new(),
            messages: Vec::new(),
            drained: false,
        };
        bench.handle(Input::Quorum { available: true, disk_full: false, leader: Some(1) });
        bench.provision();
        bench
    }

    fn provision(&mut self) {
        let named = |text: &str| text.to_owned();
        let application = wire::Application { name: named("meters"), ..Default::default() };
        self.ok(ops::CreateApplication(application).into());
        let profile = wire::DeviceProfile {
            name: named("class A"),
            // The device answers no NewChannelReq.
            channel_plan: Some(String::new()),
            supports_otaa: true,
            ..Default::default()
        };
        self.ok(ops::CreateDeviceProfile(Box::new(profile)).into());
        for place in 0..2 {
            let gateway_id = gateway(place).to_string();
            let gateway =
                wire::Gateway { name: gateway_id.clone(), gateway_id, ..Default::default() };
            self.ok(ops::CreateGateway(gateway).into());
        }
        let device = device();
        self.ok(ops::CreateDevice(device).into());
        let (dev_eui, nwk_key) = (DEVICE.to_string(), hex::encode(APP_KEY.expose()));
        self.ok(ops::CreateDeviceKeys(wire::DeviceKeys { dev_eui, nwk_key, ..Default::default() })
            .into());
    }

    /// Activates the device. The next uplink in the device's new session has the frame counter
    /// `f_cnt_up`.
    pub(super) fn activate(&mut self, f_cnt_up: u32) {
        self.ok(ops::ActivateDevice(wire::DeviceActivation {
            dev_eui: DEVICE.to_string(),
            dev_addr: ADDRESS.to_string(),
            f_nwk_s_int_key: hex::encode(NWK_S_KEY.expose()),
            app_s_key: hex::encode(APP_S_KEY.expose()),
            f_cnt_up,
            ..Default::default()
        })
        .into());
    }

    fn now(&self) -> Now {
        let wall = WallTime::from_unix_secs(1_700_000_000);
        let since = self.at.since(Instant::ZERO) + self.ahead;
        Now { instant: self.at, wall: wall.saturating_add(since) }
    }

    /// Passes an input to the node, and executes all effects that the node then returns.
    pub(super) fn handle(&mut self, input: Input) {
        self.node.handle(self.now(), input);
        self.settle();
    }

    /// Advances the simulated time of the test bench by `duration`.
    pub(super) fn wait(&mut self, duration: Duration) {
        let end = self.at + duration;
        while let Some(due) = self.node.poll_timeout().filter(|due| *due <= end) {
            self.at = due.max(self.at);
            self.node.handle_timeout(self.now());
            self.settle();
        }
        self.at = end;
    }

    /// Calls an operation of the API. Returns the node's response, or `None` if the node does not
    /// respond immediately.
    pub(super) fn call(&mut self, operation: Operation) -> Option<Result<Outcome, ApiError>> {
        let backend = Arc::new(BareBackend::default());
        let mut call = Api::new(backend.clone()).call(Credentials::Local, operation);
        backend.drive(&mut call, |job| {
            let now = self.now();
            job(&mut self.node, now);
            self.settle();
        })
    }

    /// Calls an API operation and returns its result. Panics if the operation fails or the node
    /// does not respond immediately.
    pub(super) fn ok(&mut self, operation: Operation) -> Outcome {
        self.call(operation).expect("answered at once").expect("answered well")
    }

    /// Asks the node to queue a downlink for the device. Returns whether the node responded
    /// immediately.
    pub(super) fn enqueue(&mut self, data: &str, confirmed: bool) -> bool {
        let item = wire::QueueItem {
            dev_eui: DEVICE.to_string(),
            f_port: PORT.into(),
            data: data.to_owned(),
            confirmed,
            ..Default::default()
        };
        self.call(ops::Enqueue { item, flush: false }.into()).is_some()
    }

    /// Makes a simulated gateway receive a frame and forward it to the node. The `place` argument
    /// is the gateway's index.
    pub(super) fn hear(&mut self, place: u8, frame: &[u8]) {
        let head = Header { version: Version::V2, token: 1, gateway: gateway(place) };
        let rxpk = Rxpk {
            phy_payload: Bytes::copy_from_slice(frame),
            gateway_time: None,
            gps_time: None,
            is_stored: false,
            frequency_hz: 868_100_000,
            modulation: EU868.modulation(5).expect("DR5 is there"),
            rssi_dbm: Some(-80),
            snr_ddb: Some(50),
            channel: 0,
            rf_chain: 0,
            antenna: 0,
            board: None,
            tmst: Some(self.counter(place)),
            crc: CrcStatus::Ok,
            extras: None,
        };
        let push = PushData { rxpks: vec![rxpk], ..PushData::default() }.encode(head);
        for bytes in [encode_pull_data(head), push] {
            self.datagram(place, bytes);
        }
    }

    /// Returns the microsecond counter of the simulated gateway with the given index.
    fn counter(&self, place: u8) -> u32 {
        let micros = u32::try_from(self.at.since(Instant::ZERO).as_micros());
        micros.expect("no bench lives for an hour") + 1_000_000 * u32::from(place)
    }

    /// Delivers a datagram to the node from the simulated gateway with the given index.
    pub(super) fn datagram(&mut self, place: u8, bytes: Vec<u8>) {
        let (from, bytes) = (address(place), Bytes::from(bytes));
        self.handle(Input::Datagram { listener: 0, from, bytes });
    }

    /// Simulates an uplink of the device, and advances the time until both receive windows are
    /// over.
    pub(super) fn uplink(&mut self, f_cnt: u32, confirmed: bool) {
        self.hear(0, &data_frame(f_cnt, confirmed, false));
        self.wait(EXCHANGE);
    }

    /// Simulates a join-request from the device. The `heard` argument specifies how many gateways
    /// receive the join-request.
    pub(super) fn join(&mut self, nonce: u16, heard: u8) {
        let (join_eui, dev_eui, dev_nonce) = (JOIN_EUI, DEVICE, DevNonce(nonce));
        let request = JoinRequest { join_eui, dev_eui, dev_nonce }.encode(&Aes::new(&APP_KEY));
        for place in 0..heard {
            self.hear(place, &request);
        }
        self.wait(EXCHANGE);
    }

    /// Commits and applies all commands that were queued while the `hold` flag was set. After this
    /// call, new proposals are committed immediately again.
    pub(super) fn release(&mut self) {
        self.hold = false;
        for proposal in std::mem::take(&mut self.held) {
            self.apply(proposal);
        }
        self.settle();
    }

    fn apply(&mut self, proposal: Proposal) {
        self.index += 1;
        let now = self.now();
        let entry = Entry { wall: now.wall, elapsed_micros: 0, proposals: vec![proposal] };
        let applied = self.node.apply(now, self.index, &entry).expect("what it asked for itself");
        self.events.extend(applied.events);
    }

    /// Returns how many events of one kind the node has written to its event log.
    pub(super) fn count_events(&self, kind: &str) -> usize {
        self.events
            .iter()
            .filter(|record| integration::event_json::kind(&record.event) == kind)
            .count()
    }

    /// Returns the frame counters of the data downlinks that the node has sent to gateways, in
    /// order.
    pub(super) fn f_cnts_down(&self) -> Vec<u16> {
        self.frames().iter().map(|bytes| data(bytes).fcnt).collect()
    }

    /// Returns the data downlinks that the node has sent to gateways.
    pub(super) fn frames(&self) -> Vec<Bytes> {
        let frames = self.handed.iter().map(|txpk| txpk.phy_payload.clone());
        frames.filter(|bytes| matches!(Frame::parse(bytes), Ok(Frame::Data(_)))).collect()
    }

    /// Connects a simulated MQTT client to the broker of the node.
    pub(super) fn connect(&mut self, config: ClientConfig) -> StreamId {
        let stream = StreamId(self.clients.len() as u64 + 1);
        let mut client = Client::new(self.at, config);
        client.reconnect(self.at);
        self.clients.insert(stream, client);
        self.handle(Input::StreamOpened {
            stream,
            origin: broker::Origin { listener: 0, peer: address(9), certified: None },
        });
        stream
    }

    /// Runs the closure `act` on a simulated MQTT client.
    pub(super) fn with(&mut self, stream: StreamId, act: impl FnOnce(Instant, &mut Client)) {
        act(self.at, self.clients.get_mut(&stream).expect("it has connected"));
        self.settle();
    }

    fn settle(&mut self) {
        loop {
            while let Some(effect) = self.node.poll_effect() {
                self.act(effect);
            }
            let Some((stream, bytes)) = self.clients.iter_mut().find_map(|(stream, client)| {
                while let Some(event) = client.poll_event() {
                    if let ClientEvent::Message(publish) = event {
                        self.messages.push(publish);
                    }
                }
                Some((*stream, client.poll_transmit()?))
            }) else {
                return;
            };
            self.node.handle(self.now(), Input::StreamBytes { stream, bytes });
        }
    }

    fn act(&mut self, effect: Effect) {
        match effect {
            Effect::Fatal(text) => panic!("{text}"),
            Effect::SendPeer { .. }
            | Effect::MembersChanged
            | Effect::History(_)
            | Effect::RunScript { .. }
            | Effect::TransferLeadership
            | Effect::Restart
            | Effect::Shutdown { .. }
            | Effect::DeleteRecord { .. } => {}
            Effect::Drained => self.drained = true,
            Effect::SendDatagram { to, bytes, .. } => self.deliver(to, &bytes),
            Effect::Propose(proposal) => {
                self.proposed.push(proposal.command.clone());
                if self.hold { self.held.push(proposal) } else { self.apply(proposal) }
            }
            Effect::PersistRecord { token, .. } => {
                self.node.handle(self.now(), Input::RecordPersisted { token });
            }
            Effect::ReadEvents { token, from, limit } => {
                let records = self.events.iter().filter(|record| record.sequence >= from);
                let records = records.take(limit).cloned().collect();
                self.node.handle(self.now(), Input::EventsRead { token, events: records });
            }
            Effect::Write { stream, bytes } => {
                let (at, len) = (self.at, bytes.len());
                if let Some(client) = self.clients.get_mut(&stream) {
                    client.handle_bytes(at, &bytes);
                }
                self.node.handle(self.now(), Input::StreamDrained { stream, bytes: len });
            }
            Effect::CheckPassword { token, .. } => {
                self.node.handle(self.now(), Input::PasswordChecked { token, is_correct: true });
            }
            Effect::ReadRecord { .. } => unreachable!("no frame of the bench has to wait"),
            Effect::PostMessage { .. } => unreachable!("the bench has no join server"),
            Effect::PauseReading { .. } | Effect::Withdraw(_) | Effect::Close { .. } => {}
        }
    }

    /// Passes a downlink to a simulated gateway. The gateway confirms the downlink unless `silent`
    /// is set.
    fn deliver(&mut self, to: SocketAddr, bytes: &[u8]) {
        let Ok(Downstream::PullResp { token, txpk }) = parse_downstream(bytes) else { return };
        self.handed.push(txpk);
        let place = (0..2).find(|place| address(*place) == to);
        if let (false, Some(place)) = (self.silent, place) {
            let head = Header { version: Version::V2, token, gateway: gateway(place) };
            let (from, bytes) = (to, TxReply::OK.encode(head).into());
            self.node.handle(self.now(), Input::Datagram { listener: 0, from, bytes });
        }
    }
}

/// Returns the device in the form that the API of the node expects.
pub(super) fn device() -> wire::Device {
    wire::Device {
        dev_eui: DEVICE.to_string(),
        name: "meter".to_owned(),
        application_id: "meters".to_owned(),
        device_profile_id: "class A".to_owned(),
        ..Default::default()
    }
}

/// Builds and encodes an uplink from the test device.
pub(super) fn data_frame(f_cnt: u32, confirmed: bool, ack: bool) -> Vec<u8> {
    let message = DataMessage {
        direction: Direction::Up,
        confirmed,
        dev_addr: ADDRESS,
        fctrl: FCtrl { ack, ..FCtrl::default() },
        fcnt: f_cnt,
        f_opts: &[],
        f_port: Some(PORT),
        payload: &f_cnt.to_be_bytes(),
    };
    message.encode_1_0(&Aes::new(&NWK_S_KEY), &Aes::new(&APP_S_KEY)).expect("a short frame")
}

/// Decodes the bytes of a data frame. Panics if the bytes are not a data frame.
pub(super) fn data(bytes: &[u8]) -> DataFrame<'_> {
    match Frame::parse(bytes) {
        Ok(Frame::Data(frame)) => frame,
        other => panic!("no data frame: {other:?}"),
    }
}

/// Returns the configuration of a node that is the only node of its cluster.
pub(super) fn config() -> Config {
    let (raft_id, net_id) = (NodeId(1), NetId::default());
    let admin = User {
        id: Id::from_random([1; 16]),
        email: "admin".to_owned(),
        note: String::new(),
        is_admin: true,
        is_active: true,
        password: PasswordHash::Sha256([0; 32]),
        generation: 0,
        auth: None,
        created_at: WallTime::UNIX_EPOCH,
        updated_at: WallTime::UNIX_EPOCH,
    };
    let (id, name) = (Id::from_random([2; 16]), "home".to_owned());
    let tenant = Tenant { id, name, can_have_gateways: true, ..Tenant::default() };
    let region = EU868.name.to_owned();
    Config {
        node: raft_id,
        vault: Vault::new(1, &[4; 32]),
        listeners: 1,
        mac: MacConfig::new(raft_id, net_id),
        broker: BrokerConfig::new(raft_id),
        network: NetworkSettings { region, net_id, mqtt_port: 1_883, ..NetworkSettings::default() },
        ticktime: Duration::from_secs(10),
        rules: node::MemberSettings::default(),
        history: None,
        identity: store::NodeIdentity::default(),
        bootstrap: Some(BootstrapConfig {
            cluster_id: None,
            founders: Vec::new(),
            cluster_name: "bench".to_owned(),
            feature_level: store::limits::FEATURE_LEVEL,
            admin,
            tenant,
        }),
        info: NodeInfo::default(),
    }
}
