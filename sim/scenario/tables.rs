//! Defines the TOML tables in which a scenario file describes the simulated environment. This
//! module also provides the default value of each setting.

use std::collections::BTreeMap;
use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::value::{NumberRange, Share, Span, SpanRange};

/// The table `[nodes]` of a scenario, which describes the nodes of the cluster.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Nodes {
    /// Number of nodes (1 to 9), named `n1`, `n2` and so on.
    pub count: u32,
    /// How many of them, counted from the last, have `schema` in RAM. Such a node has no vote and
    /// no file, and joins as a new member at each start.
    pub in_ram: u32,
    /// The sites of `n1`, `n2` and so on (`node.site`). `gw1` is registered with the site of `n1`,
    /// and so on, as in a partition with `reach = "sites"`.
    pub sites: Vec<String>,
    /// The LoRaWAN region of all nodes, as in `tern serve --region`.
    pub region: String,
    /// Deduplication window: how long a node waits for more copies of an uplink from other
    /// gateways.
    pub deduplication: Span,
    /// Number of Raft log entries after which a node writes a new snapshot.
    pub snapshot_every: u64,
    /// Size of the chunks in which a snapshot is sent, in KiB. Small ones let a fault interrupt
    /// even a small snapshot.
    pub chunk_kib: u32,
    /// Maximum total size of the uplinks that a node buffers until the cluster can commit them, in
    /// KiB.
    pub hold_kib: u32,
    /// The leader gives up on a node that has been unreachable for this long (`cluster.autoclean`).
    /// The node's status then becomes `cleaned`. `0s` disables autoclean.
    pub autoclean: Span,
    /// Autoclean never reduces the number of active cluster members below this minimum
    /// (`cluster.min_members`).
    pub min_members: u32,
    /// If true, a node restarts its services when it rejoins the cluster after a network partition.
    /// This setting corresponds to the server setting `cluster.autoheal_mode = "reboot"`.
    pub heal_by_reboot: bool,
    /// Whether `n1` bootstraps the cluster alone and the other nodes name it in `cluster.join`. By
    /// default, all nodes have the same list of seeds.
    pub join_first: bool,
    /// Whether the MQTT routing table is sharded across the nodes, as with `routing.mode = ring`.
    pub ring: bool,
    /// Whether the nodes find each other through an unreliable discovery service, which often
    /// returns wrong results.
    pub discovery: bool,
    /// Whether the nodes raise alerts for problems that last 9 s, and send them by mail.
    pub alerts: bool,
    /// Whether the cluster awaits the backlogs of gateways. Otherwise its `late_max` is 0.
    pub takes_backlogs: bool,
    /// The block from which joining devices get their DevAddr, like `48000800/29`.
    pub dev_addr_prefix: Option<String>,
}

impl Default for Nodes {
    fn default() -> Self {
        let deduplication = Span(Duration::from_millis(200));
        Self {
            count: 1,
            in_ram: 0,
            sites: Vec::new(),
            region: "EU868".to_owned(),
            deduplication,
            snapshot_every: 150,
            chunk_kib: 2,
            hold_kib: 262_144,
            autoclean: Span(Duration::from_secs(300)),
            min_members: 2,
            heal_by_reboot: false,
            join_first: false,
            ring: false,
            discovery: false,
            alerts: false,
            takes_backlogs: true,
            dev_addr_prefix: None,
        }
    }
}

impl Nodes {
    /// Returns the site of the node or the gateway with this index.
    pub fn site(&self, place: u32) -> Option<&str> {
        self.sites.get(place.checked_rem(self.count)? as usize).map(String::as_str)
    }

    /// Returns the number of nodes that have a disk and a vote.
    pub const fn on_disk(&self) -> u32 {
        self.count.saturating_sub(self.in_ram)
    }
}

/// The table `[network]` of a scenario, which describes all network links.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Network {
    /// The one-way network latency, chosen at random for each packet. If the latency varies widely,
    /// datagrams can arrive out of order.
    pub latency: SpanRange,
    /// Fraction of packets that are lost on each link.
    pub loss: Share,
    /// Fraction of datagrams that arrive twice.
    pub duplicate: Share,
    /// Fraction of packets in which one bit is flipped.
    pub corrupt: Share,
    /// Bandwidth of each link in bytes per second. By default, the bandwidth is unlimited.
    pub bandwidth: Option<u64>,
    /// Maximum size of a datagram in bytes. Datagrams that exceed the MTU are dropped.
    pub mtu: Option<u32>,
    /// Maximum number of datagrams in flight on a link. Datagrams that exceed the in-flight limit
    /// are dropped.
    pub queue: u32,
}

impl Default for Network {
    fn default() -> Self {
        let latency = SpanRange(Duration::from_micros(100)..Duration::from_micros(900));
        let none = Share(0.0);
        let (loss, duplicate, corrupt) = (none, none, none);
        Self { latency, loss, duplicate, corrupt, bandwidth: None, mtu: None, queue: 4_096 }
    }
}

/// A table `[[link]]` of a scenario, which describes a single network link. Any omitted key takes
/// its value from `[network]`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Link {
    /// The host that sends over the link, such as `n1`, `gw1` or `app1`.
    pub from: String,
    /// The link's destination host, such as `n1`, `gw1` or `app1`.
    pub to: String,
    /// Whether the link in the opposite direction has the same properties (default true).
    pub both: Option<bool>,
    /// The link's one-way latency, chosen at random for each packet.
    pub latency: Option<SpanRange>,
    /// Fraction of packets that are lost on the link.
    pub loss: Option<Share>,
    /// Fraction of datagrams that arrive twice.
    pub duplicate: Option<Share>,
    /// Fraction of packets in which one bit is flipped.
    pub corrupt: Option<Share>,
    /// Bandwidth of the link in bytes per second.
    pub bandwidth: Option<u64>,
    /// Maximum size of a datagram on the link, in bytes.
    pub mtu: Option<u32>,
    /// Maximum number of datagrams in flight on the link.
    pub queue: Option<u32>,
}

/// The table `[disk]` of a scenario, which sets how long an fsync takes. A disk performs only one
/// fsync at a time.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Disk {
    /// Duration of a normal fsync. Each fsync takes a random time within this range.
    pub fsync: SpanRange,
    /// Fraction of fsyncs that are slow.
    pub slow_share: Share,
    /// Duration of a slow fsync. Each slow fsync takes a random time within this range.
    pub slow: SpanRange,
    /// Fraction of fsyncs that stall because the disk is busy with other work.
    pub stall_share: Share,
    /// Duration of an fsync that stalls on a busy disk.
    pub stall: SpanRange,
}

impl Default for Disk {
    /// The default values describe a node with a slow SD card.
    fn default() -> Self {
        Self {
            fsync: SpanRange::ms(1, 6),
            slow_share: Share(0.08),
            slow: SpanRange::ms(10, 60),
            stall_share: Share(0.01),
            stall: SpanRange::ms(100, 900),
        }
    }
}

/// The table `[gateways]` of a scenario.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Gateways {
    /// Number of gateways (1 to 100), named `gw1`, `gw2` and so on.
    pub count: u32,
    /// Probability that a gateway receives a frame that is sent on one of its channels.
    pub hears: Share,
    /// Number of additional, misconfigured gateways that use the same EUI as `gw1` (0 to 8). For
    /// example, if `gw1` and `gw2` are the regular gateways, the first additional gateway is named
    /// `gw3`.
    pub twins: u32,
    /// Fraction of received frames that a gateway forwards a second time. Use `late_by` to set the
    /// delay between a frame and its duplicate.
    pub late_share: Share,
    /// Delay after which a gateway forwards a frame a second time (at most 2 minutes).
    pub late_by: SpanRange,
    /// Share of the unconfirmed uplinks that wait in a backlog, at every gateway that hears them.
    pub backlog_share: Share,
    /// For how long they wait. All backlogs are sent when the workload ends.
    pub backlog_for: SpanRange,
    /// Whether a UDP forwarder marks the frames of its backlog as `delayed`.
    pub marks_backlog: bool,
    /// Fraction of TX_ACK messages that are lost. With a TX_ACK, a gateway reports whether it can
    /// send a downlink.
    pub tx_ack_lost: Share,
    /// Fraction of downlinks that a gateway refuses with COLLISION_PACKET.
    pub tx_refused: Share,
    /// Delay of every TX_ACK message from a gateway.
    pub tx_ack_late: Span,
    /// Time from the start of the run until the 32-bit timestamp counter (`tmst`) of each gateway
    /// wraps to 0. By default, `tmst` starts at a random value, so it first wraps at some point
    /// within 71 minutes.
    pub counter_wraps: Option<SpanRange>,
    /// Whether a gateway sends its uplinks (PUSH_DATA) to one node and polls a different node for
    /// downlinks (PULL_DATA). Each gateway picks these two nodes at random.
    pub spread: bool,
    /// Interval at which a gateway's traffic is rerouted to another node, as if by a load balancer
    /// without session affinity. Uplink traffic and downlink traffic are rerouted independently. By
    /// default, a gateway's traffic is not periodically rerouted.
    pub hop_every: Option<SpanRange>,
    /// The failover timeout. If a gateway gets no response from its node for this long, the
    /// gateway's traffic is rerouted to a responsive node. This setting simulates a load balancer
    /// with health checks. By default, a gateway keeps sending to the same node even if that node
    /// does not respond.
    pub failover: Option<SpanRange>,
    /// Whether the nodes keep the gateways within their duty cycle, and S20 holds them to it.
    pub duty_cycle: bool,
    /// The protocols of `gw1`, `gw2` and so on, each with a token unless it is `udp`. Further
    /// gateways and twins speak `udp`.
    pub protocols: Vec<GatewayProtocol>,
    /// Whether the gateways that speak `udp` are not registered. The cluster then hears them
    /// because of their source network.
    pub foreign: bool,
}

/// How a gateway reaches the nodes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum GatewayProtocol {
    /// Semtech's packet forwarder.
    #[default]
    Udp,
    /// Basics Station.
    Station,
    /// ChirpStack's MQTT Forwarder.
    Mqtt,
}

impl Default for Gateways {
    fn default() -> Self {
        Self {
            count: 1,
            hears: Share(1.0),
            twins: 0,
            late_share: Share(0.0),
            late_by: SpanRange::ms(200, 30_000),
            backlog_share: Share(0.0),
            backlog_for: SpanRange::ms(1_000, 90_000),
            marks_backlog: false,
            tx_ack_lost: Share(0.0),
            tx_refused: Share(0.0),
            tx_ack_late: Span(Duration::ZERO),
            counter_wraps: None,
            spread: false,
            hop_every: None,
            failover: None,
            duty_cycle: false,
            protocols: Vec::new(),
            foreign: false,
        }
    }
}

impl Gateways {
    /// Returns the protocol of the gateway with this index.
    pub fn protocol(&self, place: u32) -> GatewayProtocol {
        let listed = self.protocols.get(place as usize).filter(|_| place < self.count);
        listed.copied().unwrap_or_default()
    }

    /// Returns the total number of gateways, including the misconfigured ones that use the same EUI
    /// as `gw1`.
    pub fn total(&self) -> u32 {
        self.count.saturating_add(self.twins)
    }
}

/// The LoRaWAN version of a simulated device.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum DeviceVersion {
    /// A LoRaWAN 1.0.3 device chooses each DevNonce at random.
    #[default]
    #[serde(rename = "1.0.3")]
    V1_0_3,
    /// A LoRaWAN 1.0.4 device increases its DevNonce with each join-request.
    #[serde(rename = "1.0.4")]
    V1_0_4,
}

/// The table `[devices]` of a scenario.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Devices {
    /// Number of devices (1 to 10,000), named `dev1`, `dev2` and so on.
    pub count: u32,
    /// Probability that a device receives a downlink that is sent in one of its receive windows.
    pub hears: Share,
    /// Whether each device is within range of only one gateway: `dev1` reaches `gw1`, `dev2`
    /// reaches `gw2`, and so on. By default, every device is within range of every gateway.
    pub one_gateway: bool,
    /// Time from the start of the run until a device sends its first frame. The first frame is a
    /// join-request for an OTAA device, and a data uplink for an ABP device.
    pub joins_at: SpanRange,
    /// Number of devices that use activation by personalisation (ABP) instead of OTAA. For example,
    /// 2 selects `dev1` and `dev2`.
    pub abp: u32,
    /// Frame counter of the first uplink of an ABP device.
    pub first_fcnt: u32,
    /// Whether ABP devices are registered with `skipFCntCheck`, so that the server accepts a
    /// restarted frame counter.
    pub skip_fcnt_check: bool,
    /// Whether a device sends the same payload all through a session, like a leak sensor. Those
    /// with `skipFCntCheck` do not.
    pub equal_payloads: bool,
    /// LoRaWAN version of the devices outside `[lorawan_1_1]`: `1.0.3` or `1.0.4`.
    pub version: DeviceVersion,
    /// Whether the profiles have ADR and the region's usual channel plan, as new ones do.
    pub adr: bool,
    /// Whether the devices leave the ADR bit unset, so that they never set ADRACKReq either.
    pub fixed_rate: bool,
    /// Whether the profiles have a plan with six more channels and both dwell times (AS923).
    pub dwell_time: bool,
    /// Whether the profiles have a plan that moves RX1 of all channels to 869.525 MHz (EU868).
    pub moves_rx1: bool,
    /// Whether the profiles have local downlinks. Applications then mostly call their site's node.
    pub local_downlinks: bool,
    /// How often the profiles send a confirmed downlink again in class A (0 to 3).
    pub confirmed_retries: u8,
    /// The devices that lower the data rate of a confirmed uplink which gets no answer, and then
    /// enable all channels, as LoRaMac-node 4.4 does. `"2..4"` means `dev2`, `dev3` and `dev4`.
    pub old_firmware: Option<NumberRange>,
    /// The devices that know neither TxParamSetupReq, DlChannelReq nor NewChannelReq.
    pub incomplete_firmware: Option<NumberRange>,
    /// The last so many devices are heard only by a relay, which is the device before them. All of
    /// these have class A (invariant S42).
    pub behind_relay: u32,
    /// Whether the devices listen all the time, and acknowledge a downlink with an uplink at once.
    pub class_c: bool,
    /// The SNR of the farthest and the nearest device at full power, in dB. The devices then begin
    /// at the slowest data rate, and a frame below the SNR that its data rate needs is lost.
    pub snr_db: Option<[i8; 2]>,
    /// The slowest data rate that a device draws for its uplinks.
    pub min_data_rate: u8,
}

impl Default for Devices {
    fn default() -> Self {
        Self {
            count: 1,
            hears: Share(1.0),
            one_gateway: false,
            joins_at: SpanRange::ms(1_000, 5_000),
            abp: 0,
            first_fcnt: 0,
            skip_fcnt_check: false,
            equal_payloads: false,
            version: DeviceVersion::default(),
            adr: false,
            fixed_rate: false,
            dwell_time: false,
            moves_rx1: false,
            local_downlinks: false,
            confirmed_retries: 0,
            old_firmware: None,
            incomplete_firmware: None,
            behind_relay: 0,
            class_c: false,
            snr_db: None,
            min_data_rate: 0,
        }
    }
}

/// The table `[clients]` of a scenario, which describes the MQTT clients.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Clients {
    /// Number of MQTT clients with a persistent session (0 to 100), named `app1`, `app2` and so on.
    /// These clients subscribe to all events at QoS 1.
    pub count: u32,
    /// Number of additional MQTT clients (0 to 100) that have no persistent session. These clients
    /// subscribe at QoS 0. For example, if `app1` and `app2` are the persistent clients, the first
    /// non-persistent client is named `app3`.
    pub transient: u32,
    /// Number of additional MQTT clients that publish messages (0 to 10). The publishing clients
    /// publish two kinds of messages: downlink commands (at QoS 0 and 1) and retained messages. The
    /// publishing clients also verify the messages that they receive.
    pub publishers: u32,
    /// Whether to run additional broker tests, using extra MQTT clients that connect to all nodes.
    /// The tests cover routing, QoS 2, session takeover, wills and shared subscriptions. If these
    /// broker tests are enabled, each fault in the scenario must last at least 5 s, and faults must
    /// not overlap.
    pub rounds: bool,
    /// Interval between two messages from a publishing client.
    pub publish_every: SpanRange,
    /// Time between two disconnections of an MQTT client. By default, clients never disconnect.
    pub away_every: Option<SpanRange>,
    /// How long an MQTT client stays disconnected.
    pub away_for: SpanRange,
    /// Fraction of messages that an MQTT client acknowledges late, by up to six seconds.
    pub holds: Share,
    /// Whether an MQTT client chooses a random node for each connection. By default, a client
    /// always uses the same node. After a refused connection, every client tries the next node.
    pub anywhere: bool,
    /// With this, a second tenant first takes all sessions, subscriptions, wills and retained
    /// messages that it can. The limits are set so that the clients' tenant has this many of each.
    pub neighbour_leaves: Option<u32>,
    /// The length of a persistent session's queue (`--max-session-queued-messages`). Further events
    /// wait in their list, and further messages of clients are dropped.
    pub queue_max: Option<u32>,
}

impl Default for Clients {
    fn default() -> Self {
        Self {
            count: 1,
            transient: 0,
            publishers: 0,
            rounds: false,
            publish_every: SpanRange::ms(1_000, 3_000),
            away_every: None,
            away_for: SpanRange::ms(1_000, 20_000),
            holds: Share(0.15),
            anywhere: false,
            neighbour_leaves: None,
            queue_max: None,
        }
    }
}

impl Clients {
    /// Returns the total number of MQTT clients.
    pub fn total(&self) -> u32 {
        self.count.saturating_add(self.transient).saturating_add(self.publishers)
    }
}

/// The table `[callers]` of a scenario, which describes the clients of the API.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Callers {
    /// Number of simulated API clients (0 to 20). The simulated clients call the node's API
    /// directly, without HTTP.
    pub count: u32,
    /// Time between two API calls of one client.
    pub every: SpanRange,
    /// The number of devices that the API clients read and modify (1 to 20). The clients also use
    /// the same number of gateways, applications and downlink queues. With fewer resources, two API
    /// calls are more likely to access the same resource and conflict.
    pub keys: u32,
}

impl Default for Callers {
    fn default() -> Self {
        Self { count: 0, every: SpanRange::ms(200, 1_500), keys: 3 }
    }
}

/// The table `[admins]` of a scenario, which describes API clients that do what the web page does.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Admins {
    /// Number of simulated administrators (0 to 20), named `admin1`, `admin2` and so on.
    pub count: u32,
    /// Time between two rounds of an administrator, for each kind of work.
    pub every: SpanRange,
    /// Time at which `admin1` deletes the last two devices of `[devices]` in one batch. By default,
    /// only devices without a radio are deleted.
    pub delete_at: Option<SpanRange>,
    /// Time at which `admin1` finishes an upgrade. The cluster then begins with old data, and
    /// rises to the level of the previous release. By default, it begins at the newest level.
    pub upgrade_at: Option<SpanRange>,
    /// Whether they also try second factors, and take rights by application away.
    pub access: bool,
}

impl Default for Admins {
    fn default() -> Self {
        Self {
            count: 0,
            every: SpanRange::ms(500, 2_000),
            delete_at: None,
            upgrade_at: None,
            access: false,
        }
    }
}

/// The `[workload]` table of a scenario, which configures the traffic from devices and
/// applications.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Workload {
    /// Time between two uplinks of a device, chosen at random each time.
    pub uplink_every: SpanRange,
    /// Fraction of uplinks for which a device requests an acknowledgement (confirmed uplinks).
    pub confirmed: Share,
    /// Maximum number of transmissions of a confirmed uplink (1 to 8).
    pub tries: u8,
    /// Fraction of uplinks with a LinkCheckReq, and also of those with a DeviceTimeReq.
    pub asks: Share,
    /// Time between two downlinks that the application queues for a device. By default, the
    /// application queues no downlinks.
    pub downlink_every: Option<SpanRange>,
    /// Fraction of queued downlinks that the application tries to cancel soon afterwards.
    pub cancel: Share,
    /// Interval after which a device spontaneously sends a new join-request. By default, devices
    /// never rejoin spontaneously.
    pub rejoin_every: Option<SpanRange>,
}

impl Default for Workload {
    fn default() -> Self {
        Self {
            uplink_every: SpanRange::fixed(Duration::from_secs(10)),
            confirmed: Share(0.5),
            tries: 8,
            asks: Share(0.1),
            downlink_every: None,
            cancel: Share(0.0),
            rejoin_every: None,
        }
    }
}

/// The table `[expect]` of a scenario, which sets minimum counts that a run must reach in order to
/// pass. By default, every minimum is 0.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Expect {
    /// At least this many devices must join during the run.
    pub joined: u32,
    /// The server's event log must contain at least this many uplinks.
    pub accepted: u32,
    /// The run passes only if MQTT clients receive at least this many uplinks in total. An uplink
    /// that reaches two clients counts as two deliveries.
    pub delivered: u32,
    /// Devices must receive an acknowledgement for at least this many confirmed uplinks.
    pub acknowledged: u32,
    /// Devices must receive at least this many application downlinks in total.
    pub downlinks: u32,
    /// Members must receive at least this many multicast items in total.
    pub multicasts: u32,
    /// The server must report at least this many devices as updated.
    pub updated: u32,
    /// The run must include at least this many node restarts.
    pub restarts: u32,
    /// The server must answer at least this many API calls.
    pub calls: u32,
    /// The run passes only if at least this many nodes drop out of the cluster and have their disks
    /// wiped. A node can drop out by leaving or by being removed.
    pub departed: u32,
    /// The run passes only if at least this many nodes leave the cluster and later rejoin it.
    pub readmitted: u32,
    /// Names of edge cases that the run must trigger, or with `--seeds` one of the runs.
    /// `cargo sim marks` lists them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub marks: Vec<String>,
    /// Names of edge cases that must not occur. The run fails if it triggers any of the listed
    /// cases.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub never: Vec<String>,
    /// Upper limits for what a run measures, like `at_most.lost = 0`. `cargo sim measures` lists
    /// the names.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub at_most: BTreeMap<String, u64>,
}

/// The table `[bounds]` of a scenario: limits for recovery time and memory.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Bounds {
    /// Maximum time that a node can take from boot until it serves gateways and clients (invariant
    /// V1).
    pub ready_within: Span,
    /// How many frames a device that is called may need for its join, for an acknowledgement, and
    /// for a command (invariant V7). A confirmed uplink with its retransmissions is one.
    pub tries: u32,
    /// How long a cluster may take to recover from a fault (invariants S19, S40, S41 and S42).
    pub calm: Span,
    /// Maximum memory of the whole simulation in MiB (invariant S21).
    pub memory_mib: u32,
}

impl Default for Bounds {
    fn default() -> Self {
        let secs = |secs| Span(Duration::from_secs(secs));
        Self { ready_within: secs(10), tries: 3, calm: secs(5), memory_mib: 512 }
    }
}
