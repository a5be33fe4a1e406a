//! Turns the settings into the configuration of the node, and makes the first user and the first
//! tenant for a new cluster.

use std::path::Path;

use broker::BrokerConfig;
use host::service::Membership;
use mac::MacConfig;
use node::NetworkSettings;
use node::{BootstrapConfig, Config};
use reports::{Listen, NodeInfo};
use secrets::{Secret, Vault};
use settings::ServeSettings;
use store::model::{PasswordHash, Tenant, User};
use store::{Id, NodeId};
use zeroize::Zeroizing;

use crate::world::random_bytes;

/// ID of the data key, which is used to encrypt the keys held in storage. Each encrypted key
/// records the ID of the data key that is needed to decrypt it.
pub(crate) const DATA_KEY: u32 = 1;

/// * `data`: the path of the opened data folder.
#[deny(unused_variables)]
pub(crate) fn node_config(
    settings: ServeSettings,
    data: &Path,
    membership: &Membership,
    admin: User,
) -> Config {
    // Without `..`, so that a new setting does not compile until it is used.
    #[rustfmt::skip]
    let ServeSettings {
        region, channels, net_id, gateways, mqtt, http, dedup, downlink_wait, gateway_delay,
        needs_second, session_expiry_s, buffer_bytes, cluster_name, ticktime, mqtt_options, rules,
        history, duty_cycle, stations,
        // It is part of `history`.
        replication_factor: _,
        // `start` uses these.
        schema_in_ram: _,
        data: _, connections_max: _, reserve_bytes: _, cluster: _,
        alerts: _, backups: _, private_targets: _, proxies: _, peer_certificates: _,
        // The command `serve` uses these.
        https: _, tls: _, http_connections_max: _, log_level: _, map_tiles: _, map_attribution: _,
    } = settings;
    let raft_id = NodeId(membership.raft_id);
    let mut mac = MacConfig::new(raft_id, net_id);
    mac.dedup = dedup;
    mac.downlink_wait = downlink_wait;
    mac.gateway_delay = gateway_delay;
    mac.duty_cycle = duty_cycle;
    if !duty_cycle {
        tracing::warn!("downlink.duty_cycle is off: gateways can send more than the law allows");
    }
    mac.buffer_bytes = buffer_bytes;
    mac.needs_replica = needs_second;
    let mut broker = BrokerConfig::new(raft_id);
    broker.session_expiry_s = session_expiry_s;
    broker.shards_routes = mqtt_options.shards_routes;
    broker.anonymous = mqtt_options.anonymous;
    broker.connection.max_keep_alive_secs = mqtt_options.keep_alive_max_s;
    let network = NetworkSettings {
        region: region.clone(),
        channels,
        net_id,
        mqtt_port: mqtt.port(),
        udp_ports: gateways.iter().map(std::net::SocketAddr::port).collect(),
        stations: stations.settings,
    };
    let listen = Listen {
        gateways: gateways.iter().map(ToString::to_string).collect(),
        mqtt: mqtt.to_string(),
        http: http.to_string(),
        mqtt_port: mqtt.port(),
    };
    let info = NodeInfo {
        version: env!("CARGO_PKG_VERSION").into(),
        node_id: raft_id.0,
        region,
        listen,
        data: data.display().to_string(),
        ..NodeInfo::default()
    };
    let bootstrap = membership.bootstraps.map(|cluster_id| BootstrapConfig {
        cluster_id: Some(cluster_id),
        founders: membership.initial_voters.clone(),
        cluster_name,
        feature_level: store::limits::FEATURE_LEVEL,
        admin,
        tenant: tenant(),
    });
    Config {
        node: raft_id,
        identity: membership.identity.clone(),
        vault: Vault::new(DATA_KEY, &membership.data_key),
        listeners: u8::try_from(gateways.len()).unwrap_or(u8::MAX),
        mac,
        broker,
        network,
        bootstrap,
        info,
        ticktime,
        rules,
        history: Some(history),
    }
}

fn tenant() -> Tenant {
    let [id, _] = halves();
    Tenant {
        id: Id::from_random(id),
        name: "tern".into(),
        description: "made with the cluster".into(),
        can_have_gateways: true,
        ..Tenant::default()
    }
}

/// Creates the initial admin user, which is stored only if this node bootstraps a cluster. This
/// function is as slow as a login, because it hashes the password.
pub(crate) fn admin(password: Option<&Zeroizing<String>>) -> User {
    let [salt, id, ..] = halves();
    let phc = password.map_or_else(String::new, |password| {
        host::password::hash(&Secret::new(password.to_string()), &salt)
    });
    User {
        id: Id::from_random(id),
        email: "admin".into(),
        note: "made with the cluster".into(),
        is_admin: true,
        is_active: true,
        password: PasswordHash::Phc(phc),
        generation: 0,
        auth: None,
        created_at: clock::WallTime::UNIX_EPOCH,
        updated_at: clock::WallTime::UNIX_EPOCH,
    }
}

fn halves() -> [[u8; 16]; 2] {
    let seed = random_bytes();
    core::array::from_fn(|half| seed.as_chunks().0[half])
}
