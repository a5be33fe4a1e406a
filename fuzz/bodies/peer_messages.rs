//! Fuzzes a running node by delivering arbitrary bytes to it as messages from its peers. Peers use
//! these messages to forward uplinks, downlinks and downlink acknowledgements. Peers also report
//! which gateways they can reach and which nodes are alive. The fuzzer can also open and close the
//! node's peer connections and advance the clock.
//!
//! Each fuzz input encodes a sequence of test steps. Each step is encoded as a type byte, a length
//! byte, and a body of that length. No peer message is allowed to crash the node or to trigger an
//! endless stream of outgoing messages.

use std::net::SocketAddr;

use broker::BrokerConfig;
use bytes::Bytes;
use clock::{Duration, Instant, Now, WallTime};
use lorawan::NetId;
use mac::MacConfig;
use node::NetworkSettings;
use node::{BootstrapConfig, Config, Effect, Input, Node};
use reports::NodeInfo;
use secrets::Vault;
use store::model::{PasswordHash, Tenant, User};
use store::{Entry, Id, NodeId, NodeIdentity};

/// The fuzzer runs at most this many steps per input.
const STEPS_MAX: usize = 100;
/// The maximum number of actions, such as sending a message, that the node is allowed to request in
/// one test step.
const EFFECTS_MAX: usize = 2_000;
/// The wall-clock time at which the monotonic clock reads zero, in seconds since the Unix epoch.
const START: i64 = 1_795_196_800;

/// Runs the fuzz target on one input.
pub fn run(data: &[u8]) {
    let mut world = SingleNode::new();
    let mut rest = data;
    for _ in 0..STEPS_MAX {
        let [what, length, after @ ..] = rest else { return };
        let (body, after) = after.split_at(usize::from(*length).min(after.len()));
        rest = after;
        let from = 2 + u64::from(what >> 7);
        match what % 8 {
            0..=4 => {
                world.input(Input::Peer { from, bytes: Bytes::copy_from_slice(body) });
            }
            5 => world.pass(Duration::from_millis(u64::from(*length) * 20)),
            6 => {
                let transit = Duration::from_millis(u64::from(*length));
                let up = body.first().is_some_and(|byte| byte % 2 == 1);
                world.input(Input::PeerLink { node: from, up, transit });
            }
            _ => {
                let sender = SocketAddr::from(([127, 0, 0, 1], 40_000));
                let bytes = Bytes::copy_from_slice(body);
                world.input(Input::Datagram { listener: 0, from: sender, bytes });
            }
        }
    }
    world.pass(Duration::from_secs(5));
}

/// One node of a three-node cluster, with a mock Raft log that commits every proposal immediately.
struct SingleNode {
    node: Node,
    now: Duration,
    index: u64,
}

impl SingleNode {
    fn new() -> Self {
        let mut world =
            Self { node: Node::new(config(), 1, [7; 32]), now: Duration::ZERO, index: 0 };
        world.input(Input::Quorum { available: true, disk_full: false, leader: Some(1) });
        for node in [2, 3] {
            world.input(Input::PeerLink { node, up: true, transit: Duration::from_millis(1) });
        }
        world
    }

    fn clock(&self) -> Now {
        let wall = WallTime::from_unix_secs(START).saturating_add(self.now);
        Now { instant: Instant::ZERO + self.now, wall }
    }

    fn input(&mut self, input: Input) {
        self.node.handle(self.clock(), input);
        self.drain();
    }

    fn pass(&mut self, duration: Duration) {
        let until = Instant::ZERO + self.now + duration;
        for _ in 0..EFFECTS_MAX {
            let due = self.node.poll_timeout().filter(|at| *at <= until);
            let Some(at) = due else { break };
            self.now = self.now.max(at.since(Instant::ZERO));
            self.node.handle_timeout(self.clock());
            self.drain();
        }
        self.now = until.since(Instant::ZERO);
    }

    fn drain(&mut self) {
        for count in 0.. {
            assert!(count < EFFECTS_MAX, "a step has too many effects");
            match self.node.poll_effect() {
                None => return,
                Some(Effect::Propose(proposal)) => {
                    self.index += 1;
                    let now = self.clock();
                    let entry =
                        Entry { wall: now.wall, elapsed_micros: 1, proposals: vec![proposal] };
                    self.node.apply(now, self.index, &entry).expect("this binary wrote the entry");
                }
                Some(Effect::PersistRecord { token, .. }) => {
                    self.node.handle(self.clock(), Input::RecordPersisted { token });
                }
                Some(Effect::Fatal(text)) => panic!("a peer ends this node: {text}"),
                Some(_) => {}
            }
        }
    }
}

fn identity(number: u8) -> (NodeId, NodeIdentity) {
    let (name, address) = (format!("n{number}@h"), format!("h{number}:6369"));
    (NodeId(number.into()), NodeIdentity { key: [number; 32], name, address })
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
        identity: identity(1).1,
        bootstrap: Some(BootstrapConfig {
            cluster_id: None,
            founders: [1, 2, 3].map(identity).to_vec(),
            cluster_name: "fuzz".into(),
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
            tenant: Tenant { id: Id::from_random([2; 16]), ..Tenant::default() },
        }),
        info: NodeInfo::default(),
    }
}

/// Encodes a fuzz step that delivers `body` to the node as a peer message.
fn said(body: &[u8]) -> Vec<u8> {
    [&[0, u8::try_from(body.len()).unwrap_or(u8::MAX)], body].concat()
}

/// Returns corpus files with valid and invalid messages of each kind.
pub fn files() -> impl Iterator<Item = (String, Vec<u8>)> {
    let gateway = [0x1B, 0, 0x16, 0xC0, 1, 0xFF, 0x10, 0xA2, 0x35];
    let never = [0x1B, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF, 0xFF];
    let entry = |ms: &[u8]| [&[0x83][..], &gateway, ms, ms].concat();
    let news = |sequence: u8, whole: u8, entries: &[u8]| {
        said(&[&[0x82, 4, 0x81, 0x83, sequence, whole], entries].concat())
    };
    let one = |ms: &[u8]| [&[0x81][..], &entry(ms)].concat();
    let letter = |parts: &[&[u8]]| said(&[&[0x82, 15, 0x81, 0x82][..], &parts.concat()].concat());
    let files = [
        (
            "route",
            letter(&[&[0, 0x83, 1, 0, 0x81, 0x82, 0, 0x46, 0x82, 0, 0x81, 0x81, 0x61, b'#']]),
        ),
        ("got_everything", letter(&[&[1, 0x83, 1], &never, &[0xF5]])),
        ("who_lacks", letter(&[&[4, 0x81, 0x81, 0x82, 1, 0x61, b'a']])),
        ("nothing", vec![]),
        ("standing", said(&[0x82, 6, 0x81, 0xF5])),
        ("ping_and_pong", [said(&[0x82, 7, 0x80]), said(&[0x82, 8, 0x82, 9, 1])].concat()),
        ("pong_of_the_end_of_time", said(&[&[0x82, 8, 0x82][..], &never, &never].concat())),
        ("probe", [said(&[0x82, 9, 0x81, 3]), said(&[0x82, 10, 0x81, 3])].concat()),
        ("probe_itself", [said(&[0x82, 9, 0x81, 1]), said(&[0x82, 10, 0x81, 1])].concat()),
        ("paths", [news(1, 0xF5, &one(&[5])), news(2, 0xF4, &one(&[7]))].concat()),
        ("paths_of_never", [news(1, 0xF5, &one(&never)), vec![5, 250]].concat()),
        ("paths_behind", [news(9, 0xF4, &one(&[5])), news(3, 0xF4, &[0x80])].concat()),
        ("paths_endless", said(&[0x82, 4, 0x81, 0x83, 1, 0xF5, 0x9A, 0xFF, 0xFF, 0xFF, 0xFF])),
        ("paths_wanted", said(&[0x82, 5, 0x80]).repeat(20)),
        ("tx_ack", said(&[&[0x82, 2, 0x83][..], &gateway, &[7, 0]].concat())),
        ("stray_tx_ack", said(&[&[0x82, 3, 0x82][..], &gateway, &[0x44, 2, 0, 1, 5]].concat())),
        ("deep", said(&[0x81; 250])),
        ("tags", said(&[0xC1; 250])),
        ("of_no_kind", said(&[0x82, 0x18, 99, 0x80])),
        ("cut", said(&[0x82, 0, 0x81, 0x8E])),
        ("lines", vec![6, 1, 0, 6, 1, 1, 0x86, 1, 0, 0x86, 1, 1]),
    ];
    files.into_iter().map(|(name, bytes)| (name.to_owned(), bytes))
}
