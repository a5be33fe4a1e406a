//! The tables of a scenario file that describe the simulated world, with their default values.

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::value::{Share, Span, SpanRange};

/// The table `[nodes]` of a scenario, which describes the nodes of the cluster.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Nodes {
    /// Number of nodes (1 to 9), named `n1`, `n2` and so on.
    pub count: u32,
    /// The LoRaWAN region of all nodes, as in `tern serve --region`.
    pub region: String,
    /// Deduplication window: how long a node collects the copies of an uplink that several gateways
    /// have received.
    pub deduplication: Span,
    /// Number of Raft log entries after which a node writes a new snapshot.
    pub snapshot_every: u64,
    /// Maximum size of the uplinks that wait at a node for the replicated log, in KiB.
    pub hold_kib: u32,
    /// Time after which the leader cleans a member that is away; `0s` to clean no member.
    pub autoclean: Span,
    /// Number of members that are never cleaned.
    pub min_members: u32,
    /// Whether members restart their services after they were cut off.
    pub heal_by_reboot: bool,
    /// Whether the nodes divide the MQTT routes, as with `routing.mode = ring`.
    pub ring: bool,
    /// Whether the nodes find each other by a discovery that often answers wrongly.
    pub discovery: bool,
}

impl Default for Nodes {
    fn default() -> Self {
        let deduplication = Span(Duration::from_millis(200));
        Self {
            count: 1,
            region: "EU868".to_owned(),
            deduplication,
            snapshot_every: 150,
            hold_kib: 262_144,
            autoclean: Span(Duration::from_secs(300)),
            min_members: 2,
            heal_by_reboot: false,
            ring: false,
            discovery: false,
        }
    }
}

/// The table `[network]` of a scenario, which describes all network links.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Network {
    /// How long a packet takes, chosen at random for each packet. With a wide range, a datagram can
    /// overtake an earlier one.
    pub latency: SpanRange,
    /// Share of packets that each link loses.
    pub loss: Share,
    /// Share of datagrams that arrive twice.
    pub duplicate: Share,
    /// Share of packets in which a link flips one bit.
    pub corrupt: Share,
    /// Bandwidth of each link in bytes per second. By default, the bandwidth is unlimited.
    pub bandwidth: Option<u64>,
    /// Maximum size of a datagram in bytes. The network loses larger datagrams.
    pub mtu: Option<u32>,
    /// Maximum number of datagrams on a link at the same time. The link loses any further
    /// datagrams.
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

/// A table `[[link]]` of a scenario, which describes a single network link. Missing keys have the
/// values from `[network]`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Link {
    /// The host that sends over the link, such as `n1`, `gw1` or `app1`.
    pub from: String,
    /// The host that receives from the link, such as `n1`, `gw1` or `app1`.
    pub to: String,
    /// Whether the link in the opposite direction has the same properties (default true).
    pub both: Option<bool>,
    /// How long a packet takes, chosen at random for each packet.
    pub latency: Option<SpanRange>,
    /// Share of packets that the link loses.
    pub loss: Option<Share>,
    /// Share of datagrams that arrive twice.
    pub duplicate: Option<Share>,
    /// Share of packets in which the link flips one bit.
    pub corrupt: Option<Share>,
    /// Bandwidth of the link in bytes per second.
    pub bandwidth: Option<u64>,
    /// Maximum size of a datagram on the link, in bytes.
    pub mtu: Option<u32>,
    /// Maximum number of datagrams on the link at the same time.
    pub queue: Option<u32>,
}

/// The table `[disk]` of a scenario, which sets how long an fsync takes. A disk performs only one
/// fsync at a time.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Disk {
    /// Duration of a normal fsync, chosen at random each time.
    pub fsync: SpanRange,
    /// Share of slow fsyncs.
    pub slow_share: Share,
    /// Duration of a slow fsync, chosen at random each time.
    pub slow: SpanRange,
    /// Share of fsyncs that must wait because the disk is busy with other work.
    pub stall_share: Share,
    /// Duration of an fsync that must wait for other work of the disk.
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
    /// Share of the frames on its channels that a gateway receives.
    pub hears: Share,
    /// Number of additional gateways that wrongly have the same EUI as `gw1` (0 to 8). Their names
    /// continue the numbering of the regular gateways.
    pub twins: u32,
    /// Share of the received frames that a gateway forwards a second time, after the delay
    /// `late_by`.
    pub late_share: Share,
    /// Delay after which a gateway forwards a frame a second time (at most 2 minutes).
    pub late_by: SpanRange,
    /// Share of TX_ACK messages that are lost. With a TX_ACK, a gateway reports whether it can send
    /// a downlink.
    pub tx_ack_lost: Share,
    /// Share of downlinks that a gateway refuses with COLLISION_PACKET.
    pub tx_refused: Share,
    /// Delay of every TX_ACK message from a gateway.
    pub tx_ack_late: Span,
    /// Time from the start of the run until the 32-bit timestamp counter (`tmst`) of each gateway
    /// wraps to 0. By default, the counter wraps after a random time of up to 71 minutes.
    pub counter_wraps: Option<SpanRange>,
    /// Whether each gateway sends uplinks to one node and fetches downlinks from another. Both
    /// nodes are chosen at random.
    pub spread: bool,
    /// Time after which a socket of a gateway moves to another node, as behind a load balancer that
    /// does not remember its clients. The sockets for uplinks and for downlinks move independently.
    /// By default, the sockets of a gateway stay with their nodes.
    pub hop_every: Option<SpanRange>,
    /// How long a gateway's socket waits for an answer before it moves to a node that answers. A
    /// load balancer with health checks has the same effect. By default, a gateway's socket stays
    /// with its node even without an answer.
    pub failover: Option<SpanRange>,
}

impl Default for Gateways {
    fn default() -> Self {
        Self {
            count: 1,
            hears: Share(1.0),
            twins: 0,
            late_share: Share(0.0),
            late_by: SpanRange::ms(200, 30_000),
            tx_ack_lost: Share(0.0),
            tx_refused: Share(0.0),
            tx_ack_late: Span(Duration::ZERO),
            counter_wraps: None,
            spread: false,
            hop_every: None,
            failover: None,
        }
    }
}

impl Gateways {
    /// Returns the number of all gateways, including those with the EUI of `gw1`.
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
    /// Share of the downlinks in its receive windows that a device receives.
    pub hears: Share,
    /// Whether each device is within range of only one gateway: `dev1` of `gw1`, `dev2` of `gw2`
    /// and so on. By default, every gateway can receive every device.
    pub one_gateway: bool,
    /// Time from the start of the run until a device sends its first frame. A normal device first
    /// sends a join-request, and an ABP device first sends an uplink.
    pub joins_at: SpanRange,
    /// Number of devices, from `dev1` on, that are activated by personalisation (ABP) and do not
    /// join.
    pub abp: u32,
    /// Frame counter of the first uplink of an ABP device.
    pub first_fcnt: u32,
    /// Whether ABP devices are registered with `skipFCntCheck`, so that the server accepts a
    /// restarted frame counter.
    pub skip_fcnt_check: bool,
    /// LoRaWAN version of all devices: `1.0.3` or `1.0.4`.
    pub version: DeviceVersion,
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
            version: DeviceVersion::default(),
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
    /// Number of additional MQTT clients with a transient session, which subscribe at QoS 0 (0 to
    /// 100). Their names continue the numbering of the persistent clients.
    pub transient: u32,
    /// Number of additional MQTT clients that publish messages (0 to 10). These clients publish
    /// downlink commands at QoS 0 and 1, and retained messages. Clients that publish messages also
    /// check which messages they receive.
    pub publishers: u32,
    /// Whether further clients on all nodes try routes, QoS 2, take-overs, wills and shared
    /// subscriptions. Faults must then last 5 s or more, and must not overlap.
    pub rounds: bool,
    /// Time between two messages of a client that publishes messages.
    pub publish_every: SpanRange,
    /// Time between two disconnections of an MQTT client. By default, clients never disconnect.
    pub away_every: Option<SpanRange>,
    /// How long an MQTT client stays disconnected.
    pub away_for: SpanRange,
    /// Share of messages that an MQTT client acknowledges late, by up to six seconds.
    pub holds: Share,
    /// Whether an MQTT client chooses a random node for each connection. By default, a client
    /// always uses the same node. After a refused connection, every client tries the next node.
    pub anywhere: bool,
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
        }
    }
}

impl Clients {
    /// Returns the number of all MQTT clients.
    pub fn total(&self) -> u32 {
        self.count.saturating_add(self.transient).saturating_add(self.publishers)
    }
}

/// The table `[callers]` of a scenario, which describes the clients of the API.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Callers {
    /// Number of simulated API clients (0 to 20). These clients call the API inside the node,
    /// without HTTP.
    pub count: u32,
    /// Time between two API calls of one client.
    pub every: SpanRange,
    /// Number of objects of each type that the API clients use (1 to 20). With fewer objects, more
    /// API calls conflict with each other.
    pub keys: u32,
}

impl Default for Callers {
    fn default() -> Self {
        Self { count: 0, every: SpanRange::ms(200, 1_500), keys: 3 }
    }
}

/// The table `[workload]` of a scenario, which sets what devices and applications send.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Workload {
    /// Time between two uplinks of a device, chosen at random each time.
    pub uplink_every: SpanRange,
    /// Share of uplinks for which a device requests an acknowledgement (confirmed uplinks).
    pub confirmed: Share,
    /// Maximum number of transmissions of a confirmed uplink (1 to 8).
    pub tries: u8,
    /// Time between two downlinks that the application queues for a device. By default, the
    /// application queues no downlinks.
    pub downlink_every: Option<SpanRange>,
    /// Share of queued downlinks that the application tries to cancel soon afterwards.
    pub cancel: Share,
    /// Time after which a device joins again by itself. By default, devices never join again by
    /// themselves.
    pub rejoin_every: Option<SpanRange>,
}

impl Default for Workload {
    fn default() -> Self {
        Self {
            uplink_every: SpanRange::fixed(Duration::from_secs(10)),
            confirmed: Share(0.5),
            tries: 8,
            downlink_every: None,
            cancel: Share(0.0),
            rejoin_every: None,
        }
    }
}

/// The table `[expect]` of a scenario: minimum numbers of events that a run must reach. By default,
/// every minimum is 0.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Expect {
    /// Minimum number of devices that have joined.
    pub joined: u32,
    /// Minimum number of uplinks in the server's event log.
    pub accepted: u32,
    /// Minimum number of uplinks that MQTT clients have received, counted once for each client.
    pub delivered: u32,
    /// Minimum number of confirmed uplinks whose acknowledgement the device has received.
    pub acknowledged: u32,
    /// Minimum number of application downlinks that their device has received.
    pub downlinks: u32,
    /// Minimum number of node restarts.
    pub restarts: u32,
    /// Minimum number of API calls that were answered.
    pub calls: u32,
    /// Minimum number of nodes that left the cluster or were removed, and whose disks were emptied
    /// afterwards.
    pub departed: u32,
    /// Minimum number of nodes that joined the cluster again after they had left it.
    pub readmitted: u32,
    /// Names of rare situations, called marks, that the run must have reached. The command `cargo
    /// sim marks` lists all marks.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub marks: Vec<String>,
    /// Names of marks that the run must not have reached.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub never: Vec<String>,
}

/// The table `[bounds]` of a scenario: limits for recovery time and memory.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Bounds {
    /// Maximum time from the start of a node until it serves gateways and clients (invariant V1).
    pub ready_within: Span,
    /// Maximum number of tries for each step of the final test with a new device. The steps are a
    /// join, an acknowledged uplink and a downlink (invariant V7).
    pub probe_tries: u32,
    /// Time without faults after which the server must not miss any receive window (invariant V5).
    pub calm: Span,
    /// Maximum memory of the whole simulation in MiB (invariant S21).
    pub memory_mib: u32,
}

impl Default for Bounds {
    fn default() -> Self {
        let secs = |secs| Span(Duration::from_secs(secs));
        Self { ready_within: secs(10), probe_tries: 3, calm: secs(5), memory_mib: 512 }
    }
}
