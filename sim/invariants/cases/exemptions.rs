//! The table of exemptions: what each is limited to, and why it exists.
//!
//! An exemption is for what no server could do better, or for what the simulator cannot observe.

use serde::{Deserialize, Serialize};

macro_rules! exemptions {
    ($($variant:ident $name:literal $limit:literal $reason:literal;)*) => {
        /// A reason for which a checker does not judge a case.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        pub enum Exemption {
            $(#[doc = $reason] #[serde(rename = $name)] $variant,)*
        }

        impl Exemption {
            /// All exemptions, in the order of their names.
            pub const ALL: &[Self] = &[$(Self::$variant,)*];

            /// Returns the name that tables show.
            pub const fn name(self) -> &'static str {
                match self { $(Self::$variant => $name,)* }
            }

            /// Returns what the exemption covers, and for how long.
            pub const fn limit(self) -> &'static str {
                match self { $(Self::$variant => $limit,)* }
            }

            /// Returns why the exemption exists.
            pub const fn reason(self) -> &'static str {
                match self { $(Self::$variant => $reason,)* }
            }
        }
    };
}

impl Exemption {
    /// Returns the first exemption whose condition holds.
    pub fn first(candidates: impl IntoIterator<Item = (bool, Self)>) -> Option<Self> {
        candidates.into_iter().find_map(|(holds, exemption)| holds.then_some(exemption))
    }

    /// Returns this exemption if its condition holds.
    pub fn when(self, holds: bool) -> Option<Self> {
        holds.then_some(self)
    }
}

exemptions! {
    BusyGateway "busy-gateway" "one frame"
        "Each gateway that heard the frame had no room or no air time in either window, or RX1 may \
         have been spent on one of them whose link is cut.";
    CopiesLost "copies-lost" "what was stored before the loss"
        "The disks that had it have lost their data.";
    CounterJump "counter-jump" "one gateway, for 20 s"
        "The gateway's counter has jumped, so what was scheduled goes out at another time.";
    CountersLost "counters-lost" "one session of a device without `skipFCntCheck`"
        "The device has lost its frame counters, so its uplinks look like replays.";
    CrossedUplink "crossed-uplink" "one downlink that has begun within 1.4 s"
        "The device has sent an uplink while the request was on its way, and the answer was first.";
    DamagedLog "damaged-log" "one cluster, from the loss on"
        "A majority of its disks has lost data, and the simulator does not know which entries.";
    DamagedNode "damaged-node" "one check at rest" "A node has stopped for a corrupted disk.";
    Deleted "deleted" "one device, until it is registered again" "A user has deleted the device.";
    DeviceRestart "device-restart" "one frame" "The device has restarted before its windows.";
    DiskError "disk-error" "all frames, for 45 s"
        "A disk error takes effect at a later read or write, which the simulator cannot foresee.";
    EarlierFault "earlier-fault" "one stop, until 5 s after a fault"
        "Something else has failed, so the node may not reach a majority before it ends.";
    FaultyNode "faulty-node" "the uplinks on one node"
        "The node is still faulty when the run ends, so it cannot hand them on.";
    FormerOwner "former-owner" "one downlink"
        "Its counter is from an older range than the newest, and a node that is cut off cannot \
         know of that one.";
    GatewayMoved "gateway-moved" "one gateway, until its new node knows it"
        "The gateway takes nothing from its old node any more.";
    HeldBack "held-back"
        "one `imme` frame, for 8 s after a node's start, a gateway's move, or a late packet"
        "The node could not know that the gateway would put it behind other frames.";
    HeldInStream "held-in-stream" "one frame"
        "It has waited in a gateway's TCP connection, unknown to any node.";
    InMemory "in-memory" "one uplink, for 1.5 s and while disks are slow or full"
        "The node was killed before it can have written the uplink.";
    Incomplete "incomplete" "one answer" "The answer says that members are missing.";
    JoinServer "join-server" "one join-request" "The join server has given no usable answer to it.";
    JumpInPause "jump-in-pause" "one downlink of one gateway, for 20 s after the pause"
        "The gateway's counter has jumped during a pause, so the node has used the old one.";
    Lagging "lagging" "until 5 s after a fault, and 0.5 s after a slow fsync or a change of node"
        "The node with the old connection may not know of the new one yet.";
    LateCopy "late-copy" "one uplink" "A gateway forwards it a second time, late.";
    LostMajority "lost-majority" "one session, version, batch, login or event from before the loss"
        "A majority of the disks has lost data, so what was committed can be undone.";
    LostPacket "lost-packet" "one frame at one gateway"
        "The network has lost or held up a packet of that gateway while the frame was waiting.";
    MissedWindow "missed-window" "one downlink"
        "It has reached the gateway, or the air, when its time was over.";
    NoAirtime "no-airtime" "one probe"
        "The gateways at rest have used up the sub-band of RX2, which lasts longer than a run.";
    NoMajority "no-majority" "one stop" "Too few nodes run to commit anything.";
    NoPath "no-path" "one frame"
        "No gateway that heard the frame can be reached by a node. Stations do not count, because \
         they block their own bands, and neither do two gateways with one EUI.";
    NodeFault "node-fault" "all frames, until 5 s after the fault"
        "A node is down, paused, out of disk space, leaving or starting.";
    NodeRestart "node-restart" "two downlinks"
        "A node has started between them, and does not know what it had scheduled.";
    NoncesFlushed "nonces-flushed" "one lower DevNonce of one device"
        "A user has deleted the device, its keys or its DevNonces.";
    OldConnection "old-connection" "one message, until 5 s after a fault"
        "Its publisher has moved to a new connection, and the old node passes it on late.";
    RetainedWaits "retained-waits" "one message, until 5 s after a fault"
        "It is retained and waits for a quorum. A later one at QoS 0 need not, and overtakes it.";
    OtherNode "other-node" "two downlinks" "They come from different nodes.";
    Overtaken "overtaken" "one uplink"
        "The device has sent in a newer session meanwhile, or anything newer if `late_max` is 0.";
    Partition "partition" "all frames, until 5 s after the fault"
        "Nodes cannot reach each other.";
    Partner "partner" "one join-request" "A roaming partner has dropped the join-accept.";
    PausedNode "paused-node" "the frames of the pause, and ping slots for 30 s after it"
        "A node that resumes cannot tell how long the frames in its connections have waited.";
    SentLate "sent-late" "one downlink"
        "Its counter is in the order of the queue, but it has left its node after a higher one.";
    SkipFCntCheck "skip-fcnt-check" "one uplink of a device with `skipFCntCheck`"
        "It was repeated, delayed or replayed, so it looks like one that follows a restart.";
    SlowDisk "slow-disk" "all frames, until 1 s after the fsync"
        "A node answers only what is on a disk.";
    SlowLink "slow-link" "all frames, while it lasts, and for 5 s after a fault"
        "A `noise` fault slows down nodes or gateways, or a segment between nodes is lost twice.";
    SmallBuffer "small-buffer" "the uplinks from 2 s before a fault until 10 s after it"
        "The scenario makes the uplink buffer so small that it overflows.";
    Tampered "tampered"
        "30 s after a corrupted or forged datagram; in V5, 5 s after an attack, 45 s after a replay"
        "A node may have a wrong address or counter for a gateway, or have used up its answers.";
    Twin "twin" "one EUI" "Two gateways have that EUI, and each has its own counter.";
    UnknownSession "unknown-session" "one uplink"
        "The node has not applied the start of the session, so it cannot verify the uplink.";
    UnrecordedMail "unrecorded-mail" "one alert"
        "Something has failed within 20 s of the first mail, before its sender could record it.";
    WipedCluster "wiped-cluster" "what the old cluster has done"
        "All disks were wiped, and a new cluster knows nothing of the old one.";
    WrongClock "wrong-clock" "the uplinks under way at the jump, and later ones that are late"
        "A node's clock has jumped.";
}
