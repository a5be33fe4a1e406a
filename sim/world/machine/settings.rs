//! Builds the settings that a simulated node boots with. Apart from network addresses, a node gets
//! the same settings at every boot.

use std::net::{IpAddr, SocketAddr};

use api::wire::{Listen, NodeInfo};
use broker::BrokerConfig;
use cluster::autoclean;
use cluster::bootstrap::BootstrapMode;
use host::membership::discovery::DiscoveryHandle;
use host::peer::CookieKey;
use host::service::{Membership, PeerSettings, Settings};
use lorawan::NetId;
use mac::MacConfig;
use node::NetworkSettings;
use node::{BootstrapConfig, Config, HealMode, HistoryConfig, MemberSettings};
use scenario::Scenario;
use secrets::Vault;
use store::limits::{FEATURE_LEVEL, PREVIOUS_LEVEL};
use store::model::{PasswordHash, Tenant, User};
use store::{Id, NodeId};

use super::discovery;
use super::{Inner, PORT_GATEWAYS, PORT_MQTT};
use crate::clocks::virtual_now;
use crate::oracle::{Fact, RaftStep};
use crate::rng::Seed;
use crate::world::fleet::device_setup::region;
use crate::world::record::Record;

/// The TCP port on which a node accepts connections from other nodes.
pub(crate) const PORT_PEERS: u16 = 6_369;
/// The TCP port on which a node accepts Basics Stations.
pub(crate) const PORT_STATIONS: u16 = 3_001;
/// Number of Raft log entries that a node retains even though its snapshot already covers them.
const KEEP_ENTRIES: u64 = 20;

/// Returns the settings of the history's tables. Few partitions keep a run short.
pub(crate) fn history_tables() -> history::tables::Settings {
    history::tables::Settings { partitions: 2, ..history::tables::Settings::default() }
}

/// Returns the settings for the node on this machine.
pub(crate) fn of(machine: &Inner) -> Settings {
    let Inner { scenario, seed, address, record, name, .. } = machine;
    let (own, seed, record, node) = (scenario.clone(), *seed, record.clone(), name.clone());
    let socket = |port| SocketAddr::new(*address, port);
    let peers = SocketAddr::new(machine.places.of(machine.place), PORT_PEERS);
    let site = scenario.nodes.site(machine.place.into()).unwrap_or_default();
    let site = store::SiteName::optional(site).expect("nodes.sites has names of sites");
    let board = DiscoveryHandle::default();
    Settings {
        gateways: vec![socket(PORT_GATEWAYS)],
        mqtt: vec![socket(PORT_MQTT)],
        connections_max: 1_000,
        stations: host::service::StationListeners {
            addresses: scenario
                .gateways
                .protocols
                .first()
                .map(|_| socket(PORT_STATIONS))
                .into_iter()
                .collect(),
            connections_max: 100,
        },
        peers: PeerSettings {
            listen: vec![peers],
            name: format!("{name}@{address}"),
            address: peers.to_string(),
            cookie: CookieKey::new(seed.bytes("cookie")),
            bootstrap_mode: beginning(machine, &board),
            discovery: board,
            region: String::new(),
        },
        node: Box::new(move |membership| {
            let step = RaftStep::Started(membership.raft_id);
            record.observe(Fact::Raft { node: node.clone(), step });
            let mut config = config(&own, seed, membership, &record);
            config.rules.site = site;
            config
        }),
        raft: host::raft::Settings {
            snapshot_entries: scenario.nodes.snapshot_every,
            keep_entries: KEEP_ENTRIES,
            chunk_bytes: (scenario.nodes.chunk_kib as usize) << 10,
            ..host::raft::Settings::default()
        },
        history: scenario.history.enabled.then(|| host::history::Settings {
            tables: history_tables(),
            ..host::history::Settings::default()
        }),
    }
}

/// Returns the method by which a node finds its cluster. If the scenario uses discovery, this
/// function also spawns a task that simulates address lookups. The task writes its results to
/// `board`, which holds the node's discovery state.
fn beginning(machine: &Inner, board: &DiscoveryHandle) -> BootstrapMode {
    let address = |address: &IpAddr| {
        format!("{address}:{PORT_PEERS}").parse().expect("an address and a port")
    };
    let mut nodes = machine.places.all();
    nodes.truncate(machine.scenario.nodes.on_disk() as usize);
    if usize::from(machine.place) >= nodes.len() {
        return BootstrapMode::Join(nodes.iter().map(address).collect());
    }
    if machine.scenario.nodes.discovery {
        let rng = machine.seed.stream(&format!("directory {} {:?}", machine.name, virtual_now()));
        madsim::task::spawn(discovery::answer(board.clone(), machine.places.clone(), rng, address));
        return BootstrapMode::Discover { expect: nodes.len() };
    }
    match &nodes[..] {
        [] | [_] => BootstrapMode::Alone,
        _ if machine.scenario.nodes.join_first && machine.place == 0 => BootstrapMode::Alone,
        [first, ..] if machine.scenario.nodes.join_first => {
            BootstrapMode::Join(vec![address(first)])
        }
        several => BootstrapMode::Seeds(several.iter().map(address).collect()),
    }
}

fn config(scenario: &Scenario, seed: Seed, membership: &Membership, record: &Record) -> Config {
    record.guard("the vault's key", &*membership.data_key);
    let net_id = NetId::default();
    let raft_id = NodeId(membership.raft_id);
    let region = region(scenario).name.to_owned();
    let mut mac = MacConfig::new(raft_id, net_id);
    mac.dedup = scenario.nodes.deduplication.0;
    mac.duty_cycle = scenario.gateways.duty_cycle;
    mac.buffer_bytes = (scenario.nodes.hold_kib as usize) << 10;
    let info = NodeInfo {
        version: env!("CARGO_PKG_VERSION").to_owned(),
        node_id: raft_id.0,
        region: region.clone(),
        listen: Listen { mqtt_port: PORT_MQTT, ..Listen::default() },
        ..NodeInfo::default()
    };
    Config {
        node: raft_id,
        vault: Vault::new(1, &membership.data_key),
        listeners: 1,
        mac,
        broker: BrokerConfig { shards_routes: scenario.nodes.ring, ..BrokerConfig::new(raft_id) },
        network: NetworkSettings {
            region,
            net_id,
            mqtt_port: PORT_MQTT,
            ..NetworkSettings::default()
        },
        identity: membership.identity.clone(),
        bootstrap: membership.bootstraps.map(|id| bootstrap(scenario, seed, id, membership)),
        info,
        ticktime: cluster::failure_detector::TICKTIME_DEFAULT,
        history: scenario.history.enabled.then(|| HistoryConfig {
            tables: history_tables(),
            initial_factor: Some(scenario.history.factor),
            ..HistoryConfig::default()
        }),
        rules: MemberSettings {
            autoclean: autoclean::Rules {
                after: scenario.nodes.autoclean.0,
                min_members: scenario.nodes.min_members as usize,
            },
            heal_mode: if scenario.nodes.heal_by_reboot {
                HealMode::Reboot
            } else {
                HealMode::Merge
            },
            ..MemberSettings::default()
        },
    }
}

fn bootstrap(
    scenario: &Scenario,
    seed: Seed,
    cluster_id: Id,
    membership: &Membership,
) -> BootstrapConfig {
    let id = |name: &str| {
        let mut bytes = [0; 16];
        bytes.copy_from_slice(&seed.bytes(name)[..16]);
        Id::from_random(bytes)
    };
    let admin = User {
        id: id("admin"),
        email: "admin".to_owned(),
        note: String::new(),
        is_admin: true,
        is_active: true,
        password: PasswordHash::Sha256(seed.bytes("admin password")),
        generation: 0,
        auth: None,
        created_at: clock::WallTime::UNIX_EPOCH,
        updated_at: clock::WallTime::UNIX_EPOCH,
    };
    let tenant = Tenant {
        id: id("tenant"),
        name: crate::world::operator::TENANT.to_owned(),
        can_have_gateways: true,
        ..Tenant::default()
    };
    let is_old = scenario.admins.upgrade_at.is_some();
    BootstrapConfig {
        cluster_id: Some(cluster_id),
        founders: membership.initial_voters.clone(),
        cluster_name: "sim".to_owned(),
        feature_level: if is_old { PREVIOUS_LEVEL - 1 } else { FEATURE_LEVEL },
        admin,
        tenant,
    }
}
