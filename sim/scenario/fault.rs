//! Defines the kinds of faults, and the keys of a scenario's `[[fault]]` tables.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::fault_key::Key;
use crate::value::{NumberRange, Share, Span, SpanRange};

/// The kind of a simulated fault.
#[derive(
    Clone, Copy, Debug, Serialize, Deserialize, PartialEq, Eq, PartialOrd, Ord, Hash, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum FaultKind {
    /// The node's machine loses power, and its disk loses a random part of the data that was not
    /// synced. The machine stays off for the duration of the fault (`lasts`). With `write = n`, the
    /// power fails during the n-th disk write, counting from the fault's start time (`at`). If the
    /// n-th write does not happen within 30 s, the power cut is cancelled.
    PowerCut,
    /// The node's process is killed with `kill -9`, but the page cache of its machine survives. The
    /// process is restarted when the fault ends.
    Kill,
    /// The node's process shuts down cleanly, and is restarted when the fault ends.
    Stop,
    /// The node's process shuts down cleanly, and is restarted when the fault ends. While the node
    /// is down, the operator changes the address at which its peers reach it. The node might be
    /// given an address that previously belonged to another node. The restarted node is configured
    /// with the current addresses of all nodes.
    NewAddress,
    /// The node's process is suspended with `SIGSTOP`, while its clocks keep running. The process
    /// stays suspended for the duration of the fault, which is limited to one minute. If `frozen`
    /// is true, the clocks of the process stop too, as in a suspended virtual machine.
    Pause,
    /// The node's machine is switched off, and boots with an empty disk when the fault ends.
    WipeDisk,
    /// The node moves to a new machine, which boots from a copy of the node's disk. The node is
    /// down for the duration of the fault.
    CloneDisk,
    /// The operator stops the node, makes a backup copy of its data folder, and starts the node
    /// again. The node keeps running for the duration of the fault. The operator then overwrites
    /// the node's data with the old backup and restarts the node.
    RestoreFolder,
    /// A snapshot is taken of the disk of the running machine. When the fault ends, the machine is
    /// switched off, and boots from that snapshot.
    DiskSetBack,
    /// The operator tells the node to leave the cluster. The node hands its work over to other
    /// nodes and exits. The node's disk is wiped after the process has exited. When the fault ends,
    /// the node rejoins the cluster with an empty disk. The fault is skipped if the remaining nodes
    /// would not be a majority.
    Leave,
    /// The node's machine loses power, and the operator removes the node from the cluster. When the
    /// fault ends, the node boots and discovers that it was removed while it was off. The removed
    /// node exits, and its disk is wiped. The removed node then runs as a one-node cluster until
    /// the operator makes it rejoin the original cluster. The fault is skipped if the remaining
    /// nodes would not be a majority.
    Remove,
    /// All other nodes lose their disks, and the operator recovers the surviving node as a one-node
    /// cluster. When the fault ends, the nodes that lost their disks boot and join the recovered
    /// cluster.
    MajorityLost,
    /// All other nodes are killed, and the operator recovers the node, which then serves all
    /// gateways. When the fault ends, the others start with their old data, and the node returns to
    /// them with `--discard-local`. With `write = n`, its power fails during the n-th disk write
    /// after that command.
    MistakenRecovery,
    /// The next fsync of the node fails.
    FsyncError,
    /// The node's disk is full for the duration of the fault.
    DiskFull,
    /// The node's disk is briefly full, so some writes fail. `count` is the number of failing
    /// writes. Use the `write` setting to choose when the failures begin, where 1 means the node's
    /// next write.
    WriteError,
    /// Some bits flip in old data on the node's disk. `count` sets how many bits flip. Use the
    /// `older` key to set the minimum age of the corrupted data. When the fault ends, the flipped
    /// bits are repaired, as on a mirrored disk.
    BitRot,
    /// The disk stores the node's next write at the wrong offset in the same file.
    MisdirectedWrite,
    /// Each fsync of the node takes `factor` times as long as usual while the fault lasts.
    SlowDisk,
    /// No fsync of the node ends while the fault lasts.
    HungDisk,
    /// The node's disk has room for its log while the fault lasts, but not for more history.
    DiskLow,
    /// Like `bit_rot`, but in the history's file, and nothing repairs it.
    HistoryRot,
    /// The node's process is killed, and the history's file is deleted. The process is restarted
    /// when the fault ends.
    HistoryDeleted,
    /// The next fsync of the history's file fails.
    HistoryFsyncError,
    /// Like `slow_disk`, but for the history's file alone.
    HistorySlow,
    /// The node's wall clock jumps forward, or back if `backwards` is true. Set the size of the
    /// jump with `by`.
    ClockJump,
    /// The node's clocks run too fast while the fault lasts, or too slow if the drift `ppm` is
    /// negative.
    ClockDrift,
    /// The network link from host `from` to host `to` is down for the duration of the fault. If
    /// `both` is true, the link in the opposite direction is down too.
    Cut,
    /// The link from host `from` to host `to` gets slower or less reliable while the fault lasts.
    /// Without `from` and `to`, all links are affected.
    Noise,
    /// Every TCP connection between the node and other hosts is reset.
    ResetStreams,
    /// TCP connections from host `from` to host `to` transport no data while the fault lasts, but
    /// report no error. UDP datagrams between the two hosts still arrive.
    StallStreams,
    /// Groups of nodes cannot reach each other while the fault lasts. The `shape` key sets the
    /// topology of the network partition, such as one isolated node or a ring. If `flap` is set,
    /// the partition begins and ends repeatedly. If several partitions overlap in time, each
    /// partition disconnects its links independently.
    Partition,
    /// A gateway is switched off for the duration of the fault.
    GatewayOff,
    /// A gateway's packet forwarder restarts. The gateway's timestamp counter (`tmst`) restarts at
    /// 0, and the downlinks in the gateway's queue are lost.
    CounterReset,
    /// A gateway switches nodes. The simulator randomly picks one node to receive the gateway's
    /// uplinks and one node to send its downlinks.
    Hop,
    /// A gateway forwards some received frames a second time. `delay` sets how much later the copy
    /// is sent. Use `share` to set the fraction of frames that the gateway forwards twice.
    LateCopies,
    /// Some of a gateway's TX_ACK messages are lost during the fault. `share` sets the fraction of
    /// TX_ACK messages that are lost.
    TxAckLost,
    /// A gateway sends its TX_ACK messages late for the duration of the fault. The key `delay` sets
    /// how long each TX_ACK is delayed.
    TxAckLate,
    /// A gateway refuses to transmit some downlinks during the fault. Use `share` to set the
    /// fraction of downlinks that the gateway refuses.
    TxRefused,
    /// A gateway has no GPS fix: it reports no GPS time, and sends no beacons and in no ping slots.
    GpsLost,
    /// A gateway's GPS time is a second ahead, or with `backwards` behind.
    LeapSecond,
    /// A device restarts. If `memory_lost` is true, the device forgets its DevNonces and, if it is
    /// an ABP device, its frame counters.
    Reboot,
    /// The radio path of a device loses `db` decibels while the fault lasts. It needs
    /// `devices.snr_db`.
    Fade,
    /// Every device sends a new join-request after a random delay. The maximum delay is the
    /// duration of the fault (`lasts`).
    JoinStorm,
    /// An MQTT client disconnects, and stays offline for the duration of the fault.
    ClientAway,
    /// An MQTT client stops reading from its connection for the duration of the fault.
    SlowClient,
    /// A simulated attacker replays recorded frames while the fault lasts.
    Replay,
    /// A simulated attacker replays recorded frames while the fault lasts, flipping one bit in each
    /// frame.
    BitFlips,
    /// A simulated attacker sends forged frames while the fault lasts, posing as registered and
    /// unregistered gateways.
    ForgedGateways,
    /// A simulated attacker sends forged join-requests while the fault lasts, posing as registered
    /// and unregistered devices. The attacker does not know any device's keys.
    JoinFlood,
    /// While the fault lasts, a simulated attacker sends datagrams that violate the gateway
    /// protocol.
    Malformed,
}

/// A kind of message that can trigger a fault. Each of these messages implies a guarantee that must
/// hold even if the sending node then fails. For example, an acknowledgement guarantees that the
/// uplink has been stored. A scenario can inject a fault immediately after a node sends a message
/// of the chosen kind.
#[derive(
    Clone, Copy, Debug, Serialize, Deserialize, PartialEq, Eq, PartialOrd, Ord, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum Promise {
    /// The node has sent an uplink event to an MQTT client.
    Delivery,
    /// The node has sent the acknowledgement of an uplink to a gateway.
    Ack,
    /// The node has sent a join-accept to a gateway.
    JoinAccept,
    /// The node has sent a data downlink to a gateway.
    Downlink,
    /// The node has answered an API call.
    Answer,
}

/// Which nodes can still reach each other during a partition.
#[derive(
    Clone, Copy, Debug, Serialize, Deserialize, PartialEq, Eq, PartialOrd, Ord, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum Shape {
    /// The cluster is split into two groups, and nodes can only reach other nodes in their own
    /// group. A `split` partition needs at least two nodes.
    Split,
    /// The target node (`node`) is separated from all other nodes. An `isolate` partition needs at
    /// least two nodes.
    Isolate,
    /// The target node (`node`) can send to the other nodes, but receives nothing from them. With
    /// `hears = true`, the target node can instead receive messages but not send any. A `one_way`
    /// partition needs at least two nodes.
    OneWay,
    /// The target node (`node`) can reach all nodes. The other nodes form two halves that cannot
    /// reach each other. This partition shape needs at least three nodes.
    Bridge,
    /// Each node can reach only its two neighbours in a ring. A `ring` partition needs at least
    /// four nodes.
    Ring,
    /// Every node receives messages from a majority of the cluster, but no two nodes see the same
    /// majority. This partition shape needs at least three nodes.
    MajorityRing,
}

/// Specifies whether a network partition also affects gateways and clients, and how.
#[derive(
    Clone, Copy, Debug, Default, Serialize, Deserialize, PartialEq, Eq, PartialOrd, Ord, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum Reach {
    /// The partition only affects the links between nodes.
    #[default]
    Nodes,
    /// Each gateway and client shares a local network with one node (`gw1` and `app1` with `n1`,
    /// and so on). If a partition blocks a node's traffic, it also blocks the same traffic for the
    /// gateways and clients on that node's local network. For example, if `n1` cannot reach `n2`,
    /// then its local gateway `gw1` cannot reach `n2` either.
    Sites,
    /// The separated nodes cannot reach any gateway or client.
    Everything,
}

/// One fault, as described by a `[[fault]]` table in a scenario file.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Fault {
    /// The kind of the fault, such as `kill`.
    pub kind: FaultKind,
    /// Name of the fault, used to seed the fault's random choices. Adding or removing other faults
    /// therefore does not change this fault's random timing or target. The default name is the
    /// fault's kind followed by its target. A number is appended if that name is already taken.
    pub name: Option<String>,
    /// The node that the fault targets: `n1`, `any`, `leader` or `follower`. `leader` and
    /// `follower` refer to the Raft roles at the moment the fault begins. In a one-node cluster,
    /// `leader` and `follower` both select the only node.
    pub node: Option<String>,
    /// The gateway that the fault targets: `gw1`, `any` or `all`.
    pub gateway: Option<String>,
    /// The device that the fault targets: `dev1`, `any` or `all`.
    pub device: Option<String>,
    /// The MQTT client that the fault targets: `app1`, `any` or `all`.
    pub client: Option<String>,
    /// The host at the sending end of the link, such as `n1`, `gw1` or `app1`. In a `noise` fault,
    /// you can also write `"nodes"` to select all nodes of the cluster. With `from = "nodes"` and
    /// `to = "nodes"`, the fault affects every node-to-node link.
    pub from: Option<String>,
    /// The host at the receiving end of the link. This setting accepts the same values as `from`.
    pub to: Option<String>,
    /// Whether the fault also affects the link in the opposite direction (default true).
    pub both: Option<bool>,
    /// Time at which the fault begins. If a range is given, each run picks a random time within it.
    pub at: SpanRange,
    /// The kind of message that triggers this fault, such as an acknowledgement. The fault begins
    /// right after a node sends the message. If no triggering message is sent within 30 s of the
    /// scheduled time (`at`), the fault begins anyway.
    pub after: Option<Promise>,
    /// Delay between the triggering message (see `after`) and the fault (default `0ms..2ms`).
    pub aim: Option<SpanRange>,
    /// Probability that the fault occurs in a run (default 1).
    pub chance: Option<Share>,
    /// The number of times that the fault occurs in a run (1 to 1,000; default 1). The time of each
    /// occurrence is chosen at random.
    pub times: Option<u32>,
    /// Duration of the fault (default `1s..3s`), chosen at random each time.
    pub lasts: Option<SpanRange>,
    /// How far the node's wall clock jumps.
    pub by: Option<Span>,
    /// Whether the node's wall clock jumps back instead of forward (default false).
    pub backwards: Option<bool>,
    /// Drift of the node's clocks in parts per million, from -500,000 to 500,000. With a negative
    /// drift, the clocks are slow.
    pub ppm: Option<i32>,
    /// The fraction of traffic that the fault affects. Depending on the kind of fault, this is a
    /// fraction of the frames, the TX_ACK messages or the downlinks.
    pub share: Option<Share>,
    /// The time for which a gateway holds back a duplicate frame or a TX_ACK. Each delay is chosen
    /// at random from this range. In a `late_copies` fault, the delay must not exceed 2 minutes.
    pub delay: Option<SpanRange>,
    /// Additional latency of each packet on the affected links.
    pub latency: Option<SpanRange>,
    /// Fraction of packets that are lost on the affected links.
    pub loss: Option<Share>,
    /// Fraction of datagrams that arrive twice over the affected links.
    pub duplicate: Option<Share>,
    /// Fraction of packets in which one bit is flipped on the affected links.
    pub corrupt: Option<Share>,
    /// Bandwidth of the affected links in bytes per second.
    pub bandwidth: Option<u64>,
    /// Maximum size of a datagram on the affected links, in bytes.
    pub mtu: Option<u32>,
    /// Number of frames or datagrams that the adversary sends per second of simulated time (1 to
    /// 16,000).
    pub per_s: Option<u32>,
    /// The disk write at which the fault occurs, counting from 1.
    pub write: Option<NumberRange>,
    /// Number of flipped bits or failed writes (1 to 10,000; default 1). For a `split` partition,
    /// this is the number of nodes on one side (default: random).
    pub count: Option<u32>,
    /// For a `bit_rot` fault: how long data must have been on the disk before it can be corrupted.
    pub older: Option<Span>,
    /// The factor by which each fsync is slowed down (2 to 1,000).
    pub factor: Option<u32>,
    /// How many decibels a radio path loses.
    pub db: Option<u8>,
    /// Whether a restarting device loses its memory (default false).
    pub memory_lost: Option<bool>,
    /// Whether suspending a process also stops its clocks (default false).
    pub frozen: Option<bool>,
    /// Which nodes can still reach each other during a partition.
    pub shape: Option<Shape>,
    /// The nodes on one side of a partition. If `node` is set, the target node is on the same side
    /// of the partition as the listed nodes. A `bridge` partition splits the cluster into two
    /// halves, and `side` lists the nodes in one half. The node that bridges the two halves belongs
    /// to neither, so it must not be listed. With `shape = "ring"`, list all nodes in ring order.
    /// By default, the nodes are chosen at random for each run.
    pub side: Option<Vec<String>>,
    /// For a `one_way` partition: if true, the target node can receive but not send. By default, a
    /// `one_way` partition lets the target node send but not receive.
    pub hears: Option<bool>,
    /// Specifies whether the network partition also affects gateways and clients, and how. By
    /// default, a partition affects neither gateways nor clients.
    pub reach: Option<Reach>,
    /// Makes the partition begin and end repeatedly. The duration of each phase is chosen at random
    /// from this range.
    pub flap: Option<SpanRange>,
}

impl Fault {
    /// Creates a fault of the given kind that begins at the given time. All optional fields are
    /// left unset.
    pub fn new(kind: FaultKind, at: SpanRange) -> Self {
        Self {
            kind,
            name: None,
            node: None,
            gateway: None,
            device: None,
            client: None,
            from: None,
            to: None,
            both: None,
            at,
            after: None,
            aim: None,
            chance: None,
            times: None,
            lasts: None,
            by: None,
            backwards: None,
            ppm: None,
            share: None,
            delay: None,
            latency: None,
            loss: None,
            duplicate: None,
            corrupt: None,
            bandwidth: None,
            mtu: None,
            per_s: None,
            write: None,
            count: None,
            older: None,
            factor: None,
            db: None,
            memory_lost: None,
            frozen: None,
            shape: None,
            side: None,
            hears: None,
            reach: None,
            flap: None,
        }
    }

    /// Returns the TOML keys that are set for this fault, omitting those common to all kinds of
    /// faults.
    pub fn keys(&self) -> Vec<Key> {
        let present = [
            (Key::Node, self.node.is_some()),
            (Key::Gateway, self.gateway.is_some()),
            (Key::Device, self.device.is_some()),
            (Key::Client, self.client.is_some()),
            (Key::From, self.from.is_some()),
            (Key::To, self.to.is_some()),
            (Key::Both, self.both.is_some()),
            (Key::After, self.after.is_some()),
            (Key::Aim, self.aim.is_some()),
            (Key::Lasts, self.lasts.is_some()),
            (Key::By, self.by.is_some()),
            (Key::Backwards, self.backwards.is_some()),
            (Key::Ppm, self.ppm.is_some()),
            (Key::Share, self.share.is_some()),
            (Key::Delay, self.delay.is_some()),
            (Key::Latency, self.latency.is_some()),
            (Key::Loss, self.loss.is_some()),
            (Key::Duplicate, self.duplicate.is_some()),
            (Key::Corrupt, self.corrupt.is_some()),
            (Key::Bandwidth, self.bandwidth.is_some()),
            (Key::Mtu, self.mtu.is_some()),
            (Key::PerS, self.per_s.is_some()),
            (Key::Write, self.write.is_some()),
            (Key::Count, self.count.is_some()),
            (Key::Older, self.older.is_some()),
            (Key::Factor, self.factor.is_some()),
            (Key::Db, self.db.is_some()),
            (Key::MemoryLost, self.memory_lost.is_some()),
            (Key::Frozen, self.frozen.is_some()),
            (Key::Shape, self.shape.is_some()),
            (Key::Side, self.side.is_some()),
            (Key::Hears, self.hears.is_some()),
            (Key::Reach, self.reach.is_some()),
            (Key::Flap, self.flap.is_some()),
        ];
        present.into_iter().filter_map(|(key, there)| there.then_some(key)).collect()
    }

    /// Returns a string that describes the target of the fault. Two faults get the same string only
    /// if they have the same target.
    pub fn target(&self) -> String {
        let names = [&self.node, &self.gateway, &self.device, &self.client, &self.from, &self.to];
        let shape = self.shape.map(Shape::name);
        let names = names.into_iter().flatten();
        let side = self.side.iter().flatten().filter(|name| self.node.as_ref() != Some(name));
        let names = names.chain(side).map(String::as_str);
        shape.into_iter().chain(names).collect::<Vec<_>>().join(" ")
    }
}

/// The optional keys of a `noise` fault.
const NOISE_KEYS: &[Key] = &[
    Key::From,
    Key::To,
    Key::Both,
    Key::Lasts,
    Key::Latency,
    Key::Loss,
    Key::Duplicate,
    Key::Corrupt,
    Key::Bandwidth,
    Key::Mtu,
];

impl FaultKind {
    /// All kinds of faults, in the order in which scenarios/KEYS.md lists them.
    pub const ALL: [Self; 51] = [
        Self::PowerCut,
        Self::Kill,
        Self::Stop,
        Self::NewAddress,
        Self::Pause,
        Self::WipeDisk,
        Self::CloneDisk,
        Self::RestoreFolder,
        Self::DiskSetBack,
        Self::Leave,
        Self::Remove,
        Self::MajorityLost,
        Self::MistakenRecovery,
        Self::FsyncError,
        Self::DiskFull,
        Self::WriteError,
        Self::BitRot,
        Self::MisdirectedWrite,
        Self::SlowDisk,
        Self::HungDisk,
        Self::DiskLow,
        Self::HistoryRot,
        Self::HistoryDeleted,
        Self::HistoryFsyncError,
        Self::HistorySlow,
        Self::ClockJump,
        Self::ClockDrift,
        Self::Cut,
        Self::Noise,
        Self::ResetStreams,
        Self::StallStreams,
        Self::Partition,
        Self::GatewayOff,
        Self::CounterReset,
        Self::Hop,
        Self::LateCopies,
        Self::TxAckLost,
        Self::TxAckLate,
        Self::TxRefused,
        Self::GpsLost,
        Self::LeapSecond,
        Self::Reboot,
        Self::Fade,
        Self::JoinStorm,
        Self::ClientAway,
        Self::SlowClient,
        Self::Replay,
        Self::BitFlips,
        Self::ForgedGateways,
        Self::JoinFlood,
        Self::Malformed,
    ];

    /// Returns whether the fault can destroy what one node has stored.
    pub const fn destroys_a_copy(self) -> bool {
        matches!(
            self,
            Self::WipeDisk
                | Self::Leave
                | Self::Remove
                | Self::RestoreFolder
                | Self::DiskSetBack
                | Self::BitRot
                | Self::MisdirectedWrite
                | Self::HistoryRot
                | Self::HistoryDeleted
                | Self::HistoryFsyncError
        )
    }

    /// Returns whether the fault leaves one node without the others, for good.
    pub const fn ends_majority(self) -> bool {
        matches!(self, Self::MajorityLost | Self::MistakenRecovery)
    }

    /// Returns whether the fault affects a running node's history and nothing else.
    pub const fn harms_only_history(self) -> bool {
        matches!(
            self,
            Self::DiskLow | Self::HistoryRot | Self::HistoryFsyncError | Self::HistorySlow
        )
    }

    /// Returns whether the fault means nothing to a node without history.
    pub const fn needs_history(self) -> bool {
        self.harms_only_history() || matches!(self, Self::HistoryDeleted)
    }

    /// Returns whether the fault strikes a gateway's GPS receiver.
    pub const fn needs_gps(self) -> bool {
        matches!(self, Self::GpsLost | Self::LeapSecond)
    }

    /// Returns the required and the optional keys of faults of this kind.
    pub const fn keys(self) -> (&'static [Key], &'static [Key]) {
        use Key as K;
        match self {
            Self::PowerCut => (&[K::Node], &[K::After, K::Aim, K::Write, K::Lasts]),
            Self::Kill => (&[K::Node], &[K::After, K::Aim, K::Lasts]),
            Self::Stop
            | Self::NewAddress
            | Self::WipeDisk
            | Self::CloneDisk
            | Self::RestoreFolder
            | Self::DiskSetBack
            | Self::HungDisk
            | Self::Leave
            | Self::Remove
            | Self::MajorityLost => (&[K::Node], &[K::Lasts]),
            Self::MistakenRecovery => (&[K::Node], &[K::Write, K::Lasts]),
            Self::Pause => (&[K::Node], &[K::Lasts, K::Frozen]),
            Self::FsyncError
            | Self::HistoryFsyncError
            | Self::MisdirectedWrite
            | Self::ResetStreams => (&[K::Node], &[]),
            Self::HistoryRot => (&[K::Node], &[K::Count, K::Older]),
            Self::DiskFull | Self::DiskLow | Self::HistoryDeleted => (&[K::Node], &[K::Lasts]),
            Self::WriteError => (&[K::Node, K::Write], &[K::Count]),
            Self::BitRot => (&[K::Node], &[K::Count, K::Older, K::Lasts]),
            Self::SlowDisk | Self::HistorySlow => (&[K::Node, K::Factor], &[K::Lasts]),
            Self::ClockJump => (&[K::Node, K::By], &[K::Backwards]),
            Self::ClockDrift => (&[K::Node, K::Ppm], &[K::Lasts]),
            Self::Cut | Self::StallStreams => (&[K::From, K::To], &[K::Both, K::Lasts]),
            Self::Noise => (&[], NOISE_KEYS),
            Self::Partition => (
                &[K::Shape],
                &[
                    K::Node,
                    K::Side,
                    K::Count,
                    K::Hears,
                    K::Reach,
                    K::After,
                    K::Aim,
                    K::Flap,
                    K::Lasts,
                ],
            ),
            Self::LeapSecond => (&[K::Gateway], &[K::Backwards, K::Lasts]),
            Self::GatewayOff | Self::GpsLost => (&[K::Gateway], &[K::Lasts]),
            Self::CounterReset | Self::Hop => (&[K::Gateway], &[]),
            Self::LateCopies => (&[K::Gateway], &[K::Share, K::Delay, K::Lasts]),
            Self::TxAckLost | Self::TxRefused => (&[K::Gateway], &[K::Share, K::Lasts]),
            Self::TxAckLate => (&[K::Gateway], &[K::Delay, K::Lasts]),
            Self::Reboot => (&[K::Device], &[K::MemoryLost]),
            Self::Fade => (&[K::Device, K::Db], &[K::Lasts]),
            Self::JoinStorm => (&[], &[K::Lasts]),
            Self::ClientAway | Self::SlowClient => (&[K::Client], &[K::Lasts]),
            Self::Replay
            | Self::BitFlips
            | Self::ForgedGateways
            | Self::JoinFlood
            | Self::Malformed => (&[K::PerS], &[K::Lasts]),
        }
    }
}

impl std::fmt::Display for FaultKind {
    /// Writes the name of the fault kind as in a scenario file.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.serialize(f)
    }
}
