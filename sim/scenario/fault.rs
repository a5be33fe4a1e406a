//! The table `[[fault]]` of a scenario: the kinds of faults, and the keys that each kind accepts.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::fault_key::Key;
use crate::value::{Numbers, Share, Span, SpanRange};

/// The kind of a simulated fault.
#[derive(
    Clone, Copy, Debug, Serialize, Deserialize, PartialEq, Eq, PartialOrd, Ord, Hash, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum FaultKind {
    /// The node's machine loses power, and its disk loses a random part of the data that was not
    /// synced. The machine starts again after the time `lasts`. If `write` is n, the power fails
    /// during the n-th disk write after the time `at`. If there are fewer than n writes within 30
    /// s, the power does not fail.
    PowerCut,
    /// The node's process is killed with `kill -9`, but the page cache of its machine survives. The
    /// process starts again after the time `lasts`.
    Kill,
    /// The node's process stops cleanly, and starts again after the time `lasts`.
    Stop,
    /// The node's process stops cleanly, and starts again after the time `lasts`. Meanwhile, the
    /// operator changes the address at which other nodes reach the node. The new address can be an
    /// old address of another node. The settings of the restarted node contain the present
    /// addresses of all nodes.
    NewAddress,
    /// The node's process is suspended with `SIGSTOP` for the time `lasts` (at most a minute),
    /// while its clocks continue. If `frozen` is true, the clocks of the process stop too, as in a
    /// suspended virtual machine.
    Pause,
    /// The node's machine is off for the time `lasts`, and starts again with an empty disk.
    WipeDisk,
    /// The node moves to a new machine. The new machine starts after the time `lasts` with a copy
    /// of the old disk.
    CloneDisk,
    /// The operator stops the node, copies its data folder, and starts the node again. After the
    /// time `lasts`, the node restarts with the old copy of its data folder.
    RestoreFolder,
    /// The operator tells the node to leave the cluster. The node transfers its duties to other
    /// nodes and ends, and its disk is emptied. After the time `lasts`, the node joins the cluster
    /// again with an empty disk. The fault is skipped if the remaining nodes would not be a
    /// majority.
    Leave,
    /// The node's machine loses power, and the operator removes the node from the cluster. After
    /// the time `lasts`, the node starts with its old data and learns of its removal. The removed
    /// node stops, and its disk is emptied. The removed node then starts alone, until the operator
    /// lets it join the cluster. The fault is skipped if the remaining nodes would not be a
    /// majority.
    Remove,
    /// All other nodes lose their disks, and the operator tells this node to continue alone with
    /// its own data. After the time `lasts`, the other nodes start with empty disks and join this
    /// node.
    MajorityLost,
    /// The next fsync of the node fails.
    FsyncError,
    /// The node's disk is full for the time `lasts`.
    DiskFull,
    /// Some writes of the node fail because the disk is full. `count` is the number of failing
    /// writes. `write` is the number of the first failing write, counted from the time `at`.
    WriteError,
    /// Some bits flip in old data on the node's disk. `count` sets how many bits flip, and `older`
    /// sets the minimum time since the data was synced. After the time `lasts`, the flipped bits
    /// are repaired, as a mirrored disk would do.
    BitRot,
    /// The disk stores the next write of the node at a wrong position in the same file.
    MisdirectedWrite,
    /// Each fsync of the node takes `factor` times as long as usual while the fault lasts.
    SlowDisk,
    /// The node's wall clock jumps forward by the time `by`, or back if `backwards` is true.
    ClockJump,
    /// The node's clocks run too fast while the fault lasts, or too slow if the drift `ppm` is
    /// negative.
    ClockDrift,
    /// The link from host `from` to host `to` is cut while the fault lasts. If `both` is true, the
    /// link in the opposite direction is cut too.
    Cut,
    /// The link from host `from` to host `to` gets slower or less reliable while the fault lasts.
    /// Without `from` and `to`, all links are affected.
    Noise,
    /// Every TCP connection between the node and other hosts is reset.
    ResetStreams,
    /// TCP connections from host `from` to host `to` transport no data while the fault lasts, but
    /// report no error. UDP datagrams between the two hosts still arrive.
    StallStreams,
    /// Groups of nodes cannot reach each other while the fault lasts. The key `shape` selects the
    /// groups of nodes. If `flap` is set, the partition begins and ends repeatedly. If several
    /// partitions exist at the same time, each of them cuts its own links.
    Partition,
    /// A gateway has no power for the time `lasts`.
    GatewayOff,
    /// A gateway's packet forwarder restarts. The gateway's timestamp counter (`tmst`) restarts at
    /// 0, and the downlinks in the gateway's queue are lost.
    CounterReset,
    /// The two sockets of a gateway, for uplinks and for downlinks, move to random other nodes.
    Hop,
    /// A gateway forwards a share of the received frames a second time, after the time `delay`. The
    /// key `share` sets this share.
    LateCopies,
    /// A share of a gateway's TX_ACK messages is lost while the fault lasts. The key `share` sets
    /// this share.
    TxAckLost,
    /// A gateway sends its TX_ACK messages later by the time `delay` while the fault lasts.
    TxAckLate,
    /// A gateway refuses to send a share of the downlinks while the fault lasts. The key `share`
    /// sets this share.
    TxRefused,
    /// A device restarts. If `memory_lost` is true, the device forgets its DevNonces and, if it is
    /// an ABP device, its frame counters.
    Reboot,
    /// Every device joins again, each at a random time within the time `lasts`.
    JoinStorm,
    /// An MQTT client disconnects, and does not connect again for the time `lasts`.
    ClientAway,
    /// An MQTT client reads nothing from its connection for the time `lasts`.
    SlowClient,
    /// An adversary sends recorded frames again while the fault lasts.
    Replay,
    /// An adversary sends recorded frames again while the fault lasts, each with one flipped bit.
    BitFlips,
    /// An adversary sends forged frames while the fault lasts, in the names of registered and
    /// unregistered gateways.
    ForgedGateways,
    /// An adversary sends join-requests while the fault lasts. The join-requests name registered
    /// and unregistered devices, whose keys the adversary does not know.
    JoinFlood,
    /// An adversary sends datagrams that violate the gateway protocol while the fault lasts.
    Malformed,
}

/// Something that a node promises to others, such as an acknowledgement. A fault can begin right
/// after a promise.
#[derive(
    Clone, Copy, Debug, Serialize, Deserialize, PartialEq, Eq, PartialOrd, Ord, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum Promise {
    /// The node has sent an uplink event to an MQTT client.
    Delivery,
    /// The node has sent a gateway a downlink that acknowledges an uplink.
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
    /// Some nodes are separated from all other nodes. This shape needs at least two nodes.
    Split,
    /// The node in the key `node` is separated from all other nodes. This shape needs at least two
    /// nodes.
    Isolate,
    /// The node in the key `node` can send to the other nodes, but receives nothing from them. With
    /// `hears = true`, this node can receive but not send. This shape needs at least two nodes.
    OneWay,
    /// Two halves of the cluster are separated, and only the node in the key `node` can reach both.
    /// This shape needs at least three nodes.
    Bridge,
    /// Each node can reach only its two neighbours in a ring. This shape needs at least four nodes.
    Ring,
    /// Each node still receives messages from a majority, but these majorities differ from node to
    /// node. This shape needs at least three nodes.
    MajorityRing,
}

/// Which gateways and clients a partition separates from the nodes.
#[derive(
    Clone, Copy, Debug, Default, Serialize, Deserialize, PartialEq, Eq, PartialOrd, Ord, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum Reach {
    /// The partition cuts only the links between nodes.
    #[default]
    Nodes,
    /// Each gateway and client is at the site of one node (`gw1` and `app1` at `n1`, and so on).
    /// Gateways and clients can reach only those nodes that the node at their site can reach.
    Sites,
    /// The separated nodes can reach no gateway and no client.
    Everything,
}

/// A table `[[fault]]` of a scenario, which describes one fault.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Fault {
    /// The kind of the fault, such as `kill`.
    pub kind: FaultKind,
    /// Name of the fault, from which its random numbers are derived. A fault therefore keeps its
    /// random numbers when other faults are added or removed. By default, the name consists of the
    /// kind, the target, and a number if several faults have the same kind and target.
    pub name: Option<String>,
    /// The node that has the fault: `n1`, `any`, `leader` or `follower`. The names `leader` and
    /// `follower` refer to the roles when the fault begins. A single node counts as both leader and
    /// follower.
    pub node: Option<String>,
    /// The gateway that has the fault: `gw1`, `any` or `all`.
    pub gateway: Option<String>,
    /// The device that has the fault: `dev1`, `any` or `all`.
    pub device: Option<String>,
    /// The MQTT client that has the fault: `app1`, `any` or `all`.
    pub client: Option<String>,
    /// The host at the sending end of the link, such as `n1`, `gw1` or `app1`. For the kind
    /// `noise`, the value `nodes` stands for every node. If `from` and `to` are both `nodes`, the
    /// fault affects all links between two nodes.
    pub from: Option<String>,
    /// The host at the receiving end of the link, with the same possible values as `from`.
    pub to: Option<String>,
    /// Whether the fault also affects the link in the opposite direction (default true).
    pub both: Option<bool>,
    /// Time at which the fault begins. From a range, each seed chooses one time at random.
    pub at: SpanRange,
    /// A kind of promise, such as an acknowledgement. The fault begins right after a node has made
    /// a promise of this kind. If no node makes such a promise within 30 s after the time `at`, the
    /// fault begins anyway.
    pub after: Option<Promise>,
    /// Time from the promise that `after` names to the beginning of the fault (default `0ms..2ms`).
    pub aim: Option<SpanRange>,
    /// Probability that the fault occurs in a run (default 1). If a scenario has many faults with a
    /// low probability, each run has only a few of them.
    pub chance: Option<Share>,
    /// How often the fault occurs in a run (1 to 1,000; default 1), each time at another random
    /// time.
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
    /// Share of the frames, TX_ACK messages or downlinks that the fault affects.
    pub share: Option<Share>,
    /// Delay of a frame or TX_ACK message, chosen at random each time. For the kind `late_copies`,
    /// the longest delay is 2 minutes.
    pub delay: Option<SpanRange>,
    /// Additional latency of each packet on the affected links.
    pub latency: Option<SpanRange>,
    /// Share of packets that the affected links lose.
    pub loss: Option<Share>,
    /// Share of datagrams that arrive twice over the affected links.
    pub duplicate: Option<Share>,
    /// Share of packets in which the affected links flip one bit.
    pub corrupt: Option<Share>,
    /// Bandwidth of the affected links in bytes per second.
    pub bandwidth: Option<u64>,
    /// Maximum size of a datagram on the affected links, in bytes.
    pub mtu: Option<u32>,
    /// Number of frames or datagrams that the adversary sends per second of simulated time (1 to
    /// 16,000).
    pub per_s: Option<u32>,
    /// Number of the disk write at which the fault occurs, counted from 1.
    pub write: Option<Numbers>,
    /// Number of flipped bits or failed writes (1 to 10,000; default 1). For the partition shape
    /// `split`: number of nodes on one side (default: a random number).
    pub count: Option<u32>,
    /// Minimum age of the data in which bits flip.
    pub older: Option<Span>,
    /// How many times as long as usual each fsync takes (2 to 1,000).
    pub factor: Option<u32>,
    /// Whether a restarting device loses its memory (default false).
    pub memory_lost: Option<bool>,
    /// Whether the clocks of a suspended process stop too (default false).
    pub frozen: Option<bool>,
    /// Which nodes can still reach each other during a partition.
    pub shape: Option<Shape>,
    /// The nodes on one side of a partition, including the node in the key `node`. For a `bridge`,
    /// the list contains one half of the cluster, without the node in the key `node`. For a `ring`,
    /// the list contains all nodes in the order of the ring. By default, each seed chooses the
    /// nodes at random.
    pub side: Option<Vec<String>>,
    /// For the partition shape `one_way`: whether the node in the key `node` can receive but not
    /// send. By default, this node can send but not receive.
    pub hears: Option<bool>,
    /// Which gateways and clients a partition separates from the nodes. By default, a partition
    /// affects neither gateways nor clients.
    pub reach: Option<Reach>,
    /// Makes the partition begin and end repeatedly. The duration of each phase is chosen at random
    /// from this range.
    pub flap: Option<SpanRange>,
}

impl Fault {
    /// Creates a fault with a kind and a time, but without any optional keys.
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
            memory_lost: None,
            frozen: None,
            shape: None,
            side: None,
            hears: None,
            reach: None,
            flap: None,
        }
    }

    /// Returns the keys of this fault that only some kinds of faults accept.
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

    /// Returns a text that describes the target of the fault. Faults with different targets have
    /// different texts.
    pub fn target(&self) -> String {
        let names = [&self.node, &self.gateway, &self.device, &self.client, &self.from, &self.to];
        let shape = self.shape.map(Shape::name);
        let names = names.into_iter().flatten();
        let side = self.side.iter().flatten().filter(|name| self.node.as_ref() != Some(name));
        let names = names.chain(side).map(String::as_str);
        shape.into_iter().chain(names).collect::<Vec<_>>().join(" ")
    }
}

impl FaultKind {
    /// All kinds of faults, in the order in which scenarios/KEYS.md lists them.
    pub const ALL: [Self; 40] = [
        Self::PowerCut,
        Self::Kill,
        Self::Stop,
        Self::NewAddress,
        Self::Pause,
        Self::WipeDisk,
        Self::CloneDisk,
        Self::RestoreFolder,
        Self::Leave,
        Self::Remove,
        Self::MajorityLost,
        Self::FsyncError,
        Self::DiskFull,
        Self::WriteError,
        Self::BitRot,
        Self::MisdirectedWrite,
        Self::SlowDisk,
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
        Self::Reboot,
        Self::JoinStorm,
        Self::ClientAway,
        Self::SlowClient,
        Self::Replay,
        Self::BitFlips,
        Self::ForgedGateways,
        Self::JoinFlood,
        Self::Malformed,
    ];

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
            | Self::Leave
            | Self::Remove
            | Self::MajorityLost => (&[K::Node], &[K::Lasts]),
            Self::Pause => (&[K::Node], &[K::Lasts, K::Frozen]),
            Self::FsyncError | Self::MisdirectedWrite | Self::ResetStreams => (&[K::Node], &[]),
            Self::DiskFull => (&[K::Node], &[K::Lasts]),
            Self::WriteError => (&[K::Node, K::Write], &[K::Count]),
            Self::BitRot => (&[K::Node], &[K::Count, K::Older, K::Lasts]),
            Self::SlowDisk => (&[K::Node, K::Factor], &[K::Lasts]),
            Self::ClockJump => (&[K::Node, K::By], &[K::Backwards]),
            Self::ClockDrift => (&[K::Node, K::Ppm], &[K::Lasts]),
            Self::Cut | Self::StallStreams => (&[K::From, K::To], &[K::Both, K::Lasts]),
            Self::Noise => (
                &[],
                &[
                    K::From,
                    K::To,
                    K::Both,
                    K::Lasts,
                    K::Latency,
                    K::Loss,
                    K::Duplicate,
                    K::Corrupt,
                    K::Bandwidth,
                    K::Mtu,
                ],
            ),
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
            Self::GatewayOff => (&[K::Gateway], &[K::Lasts]),
            Self::CounterReset | Self::Hop => (&[K::Gateway], &[]),
            Self::LateCopies => (&[K::Gateway], &[K::Share, K::Delay, K::Lasts]),
            Self::TxAckLost | Self::TxRefused => (&[K::Gateway], &[K::Share, K::Lasts]),
            Self::TxAckLate => (&[K::Gateway], &[K::Delay, K::Lasts]),
            Self::Reboot => (&[K::Device], &[K::MemoryLost]),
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
