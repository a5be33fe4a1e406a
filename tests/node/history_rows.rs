//! Tests what a node tells its history, from the datagrams of its gateways to its effects.

use api::{Api, Credentials, Operation, ops, wire};
use backend::BareBackend;
use broker::BrokerConfig;
use eventual_store::{Counts, Layout};
use gateway::semtech::{
    Downstream, Header, PushData, Rxpk, TxReply, Version, encode_pull_data, parse_downstream,
};
use history::{Frame, FrameKind, FrameResult, Owner, Record, field};
use lorawan::{
    Aes, CrcStatus, DataMessage, DevAddr, DevEui, DevNonce, Direction, EU868, FCtrl, GatewayEui,
    JoinEui, JoinRequest, Key, NetId,
};
use mac::MacConfig;
use node::NetworkSettings;
use reports::NodeInfo;
use secrets::Vault;
use std::collections::BTreeSet;
use std::sync::Arc;
use store::limits::FEATURE_LEVEL;
use store::model::{PasswordHash, Tenant, User};
use store::{Command, Id, MemberStatus, NodeIdentity, Proposal, RequestId};

use clock::{Duration, Instant, Now, WallTime};
use node::{
    BootstrapConfig, Config, Effect, HistoryConfig, HistoryInput, Input, MemberSettings, Node,
};
use store::{Entry, NodeId};

/// How many frames that are not in the log the history takes in a second.
const UNLOGGED_PER_SECOND_MAX: usize = 50;

const DEVICE: DevEui = DevEui::from_be_bytes([1, 2, 3, 4, 5, 6, 7, 8]);
const ADDRESS: u32 = 0x0012_3456;
const KEY: Key = Key::from_bytes([5; 16]);
const TENANT: Id = Id([2; 16]);
/// The time that the gateways take for a TX_ACK.
const ROUND_TRIP: Duration = Duration::from_millis(30);

fn eui(gateway: u8) -> GatewayEui {
    GatewayEui::from_be_bytes([gateway; 8])
}

fn config(history: Option<HistoryConfig>) -> Config {
    let (node, net_id) = (NodeId(1), NetId::default());
    let admin = User {
        id: Id([1; 16]),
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
    let name = "home".to_owned();
    Config {
        node,
        vault: Vault::new(1, &[4; 32]),
        listeners: 1,
        mac: MacConfig::new(node, net_id),
        broker: BrokerConfig::new(node),
        network: NetworkSettings { region: "EU868".into(), ..NetworkSettings::default() },
        ticktime: Duration::from_secs(10),
        rules: MemberSettings::default(),
        history,
        identity: NodeIdentity::default(),
        bootstrap: Some(BootstrapConfig {
            cluster_id: None,
            founders: Vec::new(),
            cluster_name: "test".to_owned(),
            feature_level: FEATURE_LEVEL,
            admin,
            tenant: Tenant { id: TENANT, name, can_have_gateways: true, ..Tenant::default() },
        }),
        info: NodeInfo::default(),
    }
}

fn uplink(address: u32, fcnt: u32, confirmed: bool) -> Vec<u8> {
    let message = DataMessage {
        direction: Direction::Up,
        confirmed,
        dev_addr: DevAddr::from_u32(address),
        fctrl: FCtrl::default(),
        fcnt,
        f_opts: &[],
        f_port: Some(10),
        payload: b"21.5",
    };
    message.encode_1_0(&Aes::new(&KEY), &Aes::new(&KEY)).unwrap()
}

fn frame_of(record: &Record) -> &Frame {
    let history::Entry::Frame(frame) = &record.entry else { panic!("{record:?}") };
    frame
}

/// A leader whose proposals are committed at once, with an ABP device and the gateways 1 and 2.
struct Bench {
    node: Node,
    at: Instant,
    /// The index and the time of the last log entry.
    applied: (u64, Instant),
    told: Vec<HistoryInput>,
    log: Vec<Entry>,
}

impl Bench {
    fn new() -> Self {
        Self::of(config(Some(HistoryConfig::default())))
    }

    fn of(config: Config) -> Self {
        let (node, at) = (Node::new(config, 1, [3; 32]), Instant::from_secs(1));
        let mut bench = Self { node, at, applied: (0, at), told: Vec::new(), log: Vec::new() };
        bench.handle(Input::Quorum { available: true, disk_full: false, leader: Some(1) });
        let (name, dev_eui, key) = (|| "one".to_owned(), DEVICE.to_string(), "05".repeat(16));
        bench
            .call(ops::CreateApplication(wire::Application { name: name(), ..Default::default() }));
        let profile =
            wire::DeviceProfile { name: name(), supports_otaa: true, ..Default::default() };
        bench.call(ops::CreateDeviceProfile(Box::new(profile)));
        for gateway_id in [1, 2].map(|gateway| eui(gateway).to_string()) {
            let name = gateway_id.clone();
            bench.call(ops::CreateGateway(wire::Gateway {
                name,
                gateway_id,
                ..Default::default()
            }));
        }
        bench.call(ops::CreateDevice(wire::Device {
            dev_eui: dev_eui.clone(),
            name: name(),
            application_id: name(),
            device_profile_id: name(),
            ..Default::default()
        }));
        let nwk_key = key.clone();
        let keys = wire::DeviceKeys { dev_eui: dev_eui.clone(), nwk_key, ..Default::default() };
        bench.call(ops::CreateDeviceKeys(keys));
        bench.call(ops::ActivateDevice(wire::DeviceActivation {
            dev_eui,
            dev_addr: DevAddr::from_u32(ADDRESS).to_string(),
            f_nwk_s_int_key: key.clone(),
            app_s_key: key,
            ..Default::default()
        }));
        bench
    }

    fn now(&self) -> Now {
        let start = WallTime::from_unix_secs(1_700_000_000);
        Now { instant: self.at, wall: start.saturating_add(self.at.since(Instant::ZERO)) }
    }

    fn call(&mut self, operation: impl Into<Operation>) {
        let backend = Arc::new(BareBackend::default());
        let mut call = Api::new(backend.clone()).call(Credentials::Local, operation.into());
        let response = backend.drive(&mut call, |job| {
            let now = self.now();
            job(&mut self.node, now);
            self.settle();
        });
        response.unwrap().unwrap();
    }

    fn handle(&mut self, input: Input) {
        self.node.handle(self.now(), input);
        self.settle();
    }

    /// Applies a command as if another node had proposed it.
    fn commit(&mut self, command: Command) {
        let request = RequestId(u128::from(self.applied.0).to_le_bytes());
        self.apply(Proposal::new(request, command));
        self.settle();
    }

    fn apply(&mut self, proposal: Proposal) {
        let elapsed_micros = self.at.as_micros() - self.applied.1.as_micros();
        self.applied = (self.applied.0 + 1, self.at);
        let entry = Entry { wall: self.now().wall, elapsed_micros, proposals: vec![proposal] };
        self.node.apply(self.now(), self.applied.0, &entry).unwrap();
        self.log.push(entry);
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "the bench has no clients and no peers")]
    fn settle(&mut self) {
        while let Some(effect) = self.node.poll_effect() {
            match effect {
                Effect::History(input) => self.told.push(input),
                Effect::Propose(proposal) => self.apply(proposal),
                Effect::PersistRecord { token, .. } => {
                    self.handle(Input::RecordPersisted { token })
                }
                Effect::SendDatagram { to, bytes, .. } => {
                    if let Ok(Downstream::PullResp { token, .. }) = parse_downstream(&bytes) {
                        let gateway = u8::try_from(to.port()).unwrap();
                        let head = Header { version: Version::V2, token, gateway: eui(gateway) };
                        self.at = self.at + ROUND_TRIP;
                        self.datagram(gateway, TxReply::OK.encode(head));
                    }
                }
                _ => {}
            }
        }
    }

    fn wait(&mut self, seconds: u64) {
        let end = self.at + Duration::from_secs(seconds);
        while let Some(due) = self.node.poll_timeout().filter(|due| *due <= end) {
            self.at = due.max(self.at);
            self.node.handle_timeout(self.now());
            self.settle();
        }
        self.at = end;
    }

    fn datagram(&mut self, gateway: u8, bytes: Vec<u8>) {
        let from = ([192, 0, 2, 1], u16::from(gateway)).into();
        self.handle(Input::Datagram { listener: 0, from, bytes: bytes.into() });
    }

    /// Lets a gateway hear a frame. The higher its number, the weaker the signal.
    fn hear(&mut self, gateway: u8, frame: &[u8]) {
        let head = Header { version: Version::V2, token: 1, gateway: eui(gateway) };
        let rxpk = Rxpk {
            phy_payload: frame.to_vec().into(),
            gateway_time: None,
            gps_time: None,
            is_stored: false,
            frequency_hz: 868_100_000,
            modulation: EU868.modulation(5).unwrap(),
            rssi_dbm: Some(-50 - 20 * i16::from(gateway)),
            snr_ddb: Some(50),
            channel: 0,
            rf_chain: 0,
            antenna: 0,
            board: None,
            tmst: u32::try_from(self.at.as_micros()).ok(),
            crc: CrcStatus::Ok,
            extras: None,
        };
        self.datagram(gateway, encode_pull_data(head));
        self.datagram(gateway, PushData { rxpks: vec![rxpk], ..PushData::default() }.encode(head));
    }

    fn logged(&self) -> Vec<&Record> {
        let of_entries = self.told.iter().filter_map(|input| {
            if let HistoryInput::Applied { logged, .. } = input { Some(logged) } else { None }
        });
        of_entries.flatten().map(|logged| &logged.record).collect()
    }

    fn records(&self) -> Vec<&Record> {
        let inputs = self.told.iter();
        inputs
            .filter_map(|one| if let HistoryInput::Record(r) = one { Some(r) } else { None })
            .collect()
    }

    fn layout(&self) -> &Layout {
        let mut inputs = self.told.iter().rev();
        inputs
            .find_map(|one| if let HistoryInput::Layout(l) = one { Some(l) } else { None })
            .unwrap()
    }

    fn sum(&self, owner: Owner) -> Counts {
        let mut sum = Counts::default();
        for input in &self.told {
            let HistoryInput::Counts(_, all) = input else { continue };
            all.iter().filter(|(of, _)| *of == owner).for_each(|(_, counts)| sum.add_all(counts));
        }
        sum
    }

    fn gateway(&self, gateway: u8) -> Owner {
        self.node.state().gateway_owner(eui(gateway)).unwrap()
    }

    /// Returns the kinds of input since the last call.
    fn take_kinds(&mut self) -> Vec<&'static str> {
        let kinds = self.told.drain(..).map(|input| match input {
            HistoryInput::Layout(_) => "layout",
            HistoryInput::Registry(_) => "registry",
            HistoryInput::Deleted(_) => "deleted",
            HistoryInput::Restored => "restored",
            HistoryInput::Applied { .. } => "applied",
            HistoryInput::Record(_) => "record",
            HistoryInput::Counts(..) => "counts",
            HistoryInput::Link { is_up: true, .. } => "up",
            HistoryInput::Link { is_up: false, .. } => "down",
        });
        kinds.collect()
    }

    fn add_member(&mut self) -> NodeId {
        let identity = NodeIdentity { key: [2; 32], name: "n2".into(), address: "b:1".into() };
        self.commit(Command::AdmitMember {
            identity,
            feature_level: FEATURE_LEVEL,
            replaces: None,
        });
        let node = self.node.state().members().last().unwrap().0;
        self.commit(Command::SetMemberStatus { node, status: MemberStatus::Up });
        node
    }
}

#[test]
fn the_trace_of_an_uplink_replaces_the_row_of_its_event_and_adds_only_itself() {
    let (mut bench, bytes) = (Bench::new(), uplink(ADDRESS, 1, true));
    bench.take_kinds();
    bench.hear(2, &bytes);
    bench.hear(1, &bytes);
    bench.wait(10);
    let (&[logged], &[traced]) = (&bench.logged()[..], &bench.records()[..]) else {
        panic!("{:?}", bench.told)
    };
    assert_eq!(traced.key(), logged.key());
    assert_eq!(&Frame { trace: None, ..frame_of(traced).clone() }, frame_of(logged));
    let trace = frame_of(traced).trace.as_ref().unwrap();
    assert_eq!((trace.node, &trace.phy_payload[..], &*trace.verdict), (1, &bytes[..], ""));
    assert_eq!(trace.answer.as_ref().unwrap().attempts[0].gateway, eui(1));

    let best = bench.sum(bench.gateway(1));
    let fields = [field::RECEIVED, field::MESSAGES, field::DOWNLINKS, field::UPLINKS];
    assert_eq!(fields.map(|field| best.get(field)), [1, 3, 1, 0]);
    assert_eq!(fields.map(|field| bench.sum(bench.gateway(2)).get(field)), [1, 2, 0, 0]);
    let own = Owner::node(&bench.node.state().member_name(NodeId(1)));
    assert_eq!(fields.map(|field| bench.sum(own).get(field)), [2, 0, 1, 1]);
    assert_eq!(fields.map(|field| bench.sum(Owner::Tenant(TENANT.0)).get(field)), [0, 0, 1, 0]);
    assert_eq!(field::ROUND_TRIP_US.of(&best), Some(30_000.0));
    assert_eq!(best.get(field::RECEIVED_AIRTIME_US), 51_456, "17 bytes at SF7");
    assert!(best.get(field::SENT_AIRTIME_US) > 0);
    assert!(field::DOWNLINKS_BY_DR.of(&best).eq([(5, 1)]));
    assert!(field::DOWNLINKS_BY_100_HZ.of(&best).eq([(8_681_000, 1)]));
    assert!(!bench.take_kinds().contains(&"registry"), "frames do not change it");
}

#[test]
fn the_uplinks_of_an_earlier_start_take_no_room_from_new_traces() {
    let mut bench = Bench::new();
    bench.hear(1, &uplink(ADDRESS, 1, false));
    bench.wait(10);
    let mut node = Node::new(config(Some(HistoryConfig::default())), 2, [4; 32]);
    for (index, entry) in (1..).zip(&bench.log) {
        node.apply(bench.now(), index, entry).unwrap();
    }
    assert!(node.state().next_event() > 0);
    assert_eq!(node.awaited_traces(), Some(0));
}

#[test]
fn the_trace_of_a_join_brings_its_receptions() {
    let mut bench = Bench::new();
    let (join_eui, dev_nonce) = (JoinEui::from_be_bytes([9; 8]), DevNonce(1));
    bench.hear(1, &JoinRequest { join_eui, dev_eui: DEVICE, dev_nonce }.encode(&Aes::new(&KEY)));
    bench.wait(15);
    let traced = bench.records()[0];
    assert_eq!(traced.key(), bench.logged()[0].key());
    let frame = frame_of(traced);
    assert_eq!((frame.kind, frame.receptions[0].rssi_dbm), (FrameKind::Join, Some(-70)));
    assert_eq!(bench.sum(bench.gateway(1)).get(field::JOINS), 1);
    assert_eq!(bench.sum(Owner::Network).get(field::JOINS), 0, "the log counts it");

    let (dev_nonce, wrong_key) = (DevNonce(2), Aes::new(&Key::from_bytes([6; 16])));
    bench.hear(1, &JoinRequest { join_eui, dev_eui: DEVICE, dev_nonce }.encode(&wrong_key));
    bench.wait(15);
    let refused = frame_of(bench.records()[1]);
    assert_eq!((refused.result, refused.is_problem), (FrameResult::Refused, true));
}

#[test]
fn a_flood_is_counted_whole_and_does_not_keep_a_devices_refusal_out() {
    let mut bench = Bench::new();
    (1..=200).for_each(|address| bench.hear(1, &uplink(address, 1, false)));
    let mut wrong_mic = uplink(ADDRESS, 1, false);
    *wrong_mic.last_mut().unwrap() ^= 1;
    bench.hear(1, &wrong_mic);
    bench.hear(2, &wrong_mic);
    bench.node.flush_history(Now { instant: bench.at + mac::DEDUP_DEFAULT, ..bench.now() });
    bench.settle();
    let (gateway, device) = (bench.gateway(1), bench.node.state().device_owner(DEVICE).unwrap());
    let of = |owner| bench.records().into_iter().filter(move |record| record.owner == owner);
    let keys: BTreeSet<_> = of(gateway).map(Record::key).collect();
    assert_eq!(keys.len(), UNLOGGED_PER_SECOND_MAX);
    assert_eq!(bench.sum(gateway).get(field::UNKNOWN), 200);
    assert_eq!(bench.sum(Owner::Network).get(field::UNKNOWN), 200);
    let frame = frame_of(of(device).next().unwrap());
    assert_eq!((frame.result, frame.receptions.len()), (FrameResult::Refused, 2));
    assert!(!frame.is_problem && frame.trace.as_ref().unwrap().verdict.contains("MIC"));
    let dropped = bench.node.info(bench.now()).dropped;
    assert!(dropped.iter().any(|one| one.reason == "history_frame_limit" && one.count == 150));
}

#[test]
fn the_state_is_told_before_what_depends_on_it() {
    let mut bench = Bench::new();
    assert_eq!(bench.take_kinds()[..3], ["layout", "registry", "applied"]);
    let before = bench.node.state().clone();
    bench.commit(Command::DeleteDevice(DEVICE));
    assert_eq!(bench.take_kinds(), ["registry", "deleted"]);
    bench.node.restore(bench.now(), before);
    bench.settle();
    assert_eq!(bench.take_kinds(), ["registry", "restored", "applied"]);
}

#[test]
fn nothing_is_told_while_the_history_is_off() {
    let mut bench = Bench::of(config(None));
    bench.hear(1, &uplink(ADDRESS, 1, true));
    bench.hear(1, &uplink(7, 1, false));
    bench.wait(10);
    assert_eq!((bench.told.len(), bench.node.state().next_event() > 1), (0, true));
}

#[test]
fn a_link_is_up_while_its_member_is_connected_and_heard() {
    let mut bench = Bench::new();
    let node = bench.add_member().0;
    let links = |bench: &mut Bench| {
        let mut kinds = bench.take_kinds();
        kinds.retain(|kind| ["up", "down"].contains(kind));
        kinds
    };
    bench.handle(Input::PeerLink { node, up: true, transit: Duration::ZERO });
    assert_eq!(links(&mut bench), ["up"]);
    bench.wait(20);
    assert_eq!(links(&mut bench), ["down"]);
    bench.handle(Input::Peer { from: node, bytes: bytes::Bytes::new() });
    bench.handle(Input::PeerLink { node, up: false, transit: Duration::ZERO });
    assert_eq!(links(&mut bench), ["up", "down"]);
}

#[test]
fn a_node_proposes_its_role_its_factor_and_to_leave_out_a_member_that_stays_away() {
    let (tombstone_lifetime, initial_factor) = (Duration::from_secs(60), Some(3));
    let history = HistoryConfig { tombstone_lifetime, initial_factor, ..HistoryConfig::default() };
    let rules = MemberSettings { witness: true, ..MemberSettings::default() };
    let mut bench = Bench::of(Config { rules, ..config(Some(history)) });
    let node = bench.add_member();
    bench.commit(Command::SetMemberStatus { node, status: MemberStatus::Cleaned });
    for (seconds, members) in [(50, 2), (20, 1)] {
        bench.wait(seconds);
        // The replicated time advances only with a log entry.
        bench.commit(Command::RaiseFeatureLevel(FEATURE_LEVEL));
        bench.wait(5);
        assert_eq!(bench.layout().members.len(), members);
    }
    assert_eq!((bench.layout().factor, bench.layout().members[&1].is_drained), (3, true));
}
