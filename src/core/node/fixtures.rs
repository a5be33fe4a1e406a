//! A node and a downlink for unit tests.

use broker::BrokerConfig;
use bytes::Bytes;
use clock::{Duration, Instant, Now, WallTime};
use lorawan::{CodeRate, Downlink, DownlinkTiming, GatewayEui, Modulation, NetId};
use mac::MacConfig;
use reports::NodeInfo;
use secrets::Vault;
use store::model::{PasswordHash, Tenant, User};
use store::{Entry, Id, NodeId, NodeIdentity};

use crate::{BootstrapConfig, Config, Effect, Input, NetworkSettings, Node};

pub(crate) const GATEWAY: GatewayEui = GatewayEui::from_be_bytes([1; 8]);
pub(crate) const SF7: Modulation =
    Modulation::Lora { spreading_factor: 7, bandwidth_hz: 125_000, code_rate: CodeRate::Cr45 };

pub(crate) fn downlink(context_len: usize) -> Downlink {
    Downlink {
        downlink_id: 5,
        gateway: GATEWAY,
        phy_payload: Bytes::from_static(&[0x60, 9]),
        timing: DownlinkTiming::Delay { tmst: 77, delay: Duration::from_secs(1) },
        frequency_hz: 868_100_000,
        modulation: SF7,
        eirp_dbm: 14,
        rf_chain: 0,
        antenna: 0,
        dev_addr: None,
        context: vec![0xC0; context_len].into(),
        uplink_at: None,
        duty_cycle: None,
        second_window: None,
    }
}

/// A single-node cluster, which commits each proposal immediately.
pub(crate) struct SingleNode {
    pub(crate) node: Node,
    /// Time since the node started, in seconds.
    pub(crate) uptime_s: u64,
    pub(crate) index: u64,
}

impl SingleNode {
    pub(crate) fn new() -> Self {
        let (node, net_id) = (NodeId(1), NetId::default());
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
        let region = "EU868".to_owned();
        let config = Config {
            node,
            vault: Vault::new(1, &[4; 32]),
            listeners: 1,
            mac: MacConfig::new(node, net_id),
            broker: BrokerConfig::new(node),
            network: NetworkSettings {
                region,
                net_id,
                mqtt_port: 1_883,
                ..NetworkSettings::default()
            },
            ticktime: Duration::from_secs(10),
            rules: crate::MemberSettings::default(),
            history: None,
            identity: NodeIdentity::default(),
            bootstrap: Some(BootstrapConfig {
                cluster_id: None,
                founders: Vec::new(),
                cluster_name: "test".to_owned(),
                feature_level: store::limits::FEATURE_LEVEL,
                admin,
                tenant: Tenant { id, name, can_have_gateways: true, ..Tenant::default() },
            }),
            info: NodeInfo::default(),
        };
        let node = Node::new(config, 1, [3; 32]);
        Self { node, uptime_s: 90, index: 0 }
    }

    pub(crate) fn now(&self) -> Now {
        let wall = WallTime::from_unix_secs(1_700_000_000);
        Now { instant: Instant::from_secs(self.uptime_s), wall }
    }

    pub(crate) fn handle(&mut self, input: Input) {
        let now = self.now();
        self.node.handle(now, input);
        while let Some(effect) = self.node.poll_effect() {
            if let Effect::Propose(proposal) = effect {
                self.index += 1;
                let entry = Entry { wall: now.wall, elapsed_micros: 0, proposals: vec![proposal] };
                self.node.apply(now, self.index, &entry).unwrap();
            }
        }
    }
}
