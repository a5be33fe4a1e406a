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
    CopiesLost "copies-lost" "what was stored before the loss"
        "The disks that had it have lost their data.";
    CounterJump "counter-jump" "one gateway, for 20 s"
        "The gateway's counter has jumped, so what was scheduled goes out at another time.";
    CountersLost "counters-lost" "one device"
        "It has lost a frame counter or DevNonce that must rise, so its frames look like replays.";
    Deleted "deleted" "one device, until it is registered again" "A user has deleted the device.";
    DiskError "disk-error" "all frames, for 45 s"
        "A disk error takes effect at a later read or write, which the simulator cannot foresee.";
    HeldBack "held-back"
        "one `imme` frame, for 8 s after a node's start, a gateway's move, or a late packet"
        "The node could not know that the gateway would put it behind other frames.";
    HeldInStream "held-in-stream" "one frame"
        "It has waited in a gateway's TCP connection, unknown to any node.";
    Incomplete "incomplete" "one answer" "The answer says that members are missing.";
    Lagging "lagging" "until 5 s after a fault, and 0.5 s after a slow fsync or a change of node"
        "The node with the old connection may not know of the new one yet.";
    MissedWindow "missed-window" "one downlink"
        "It has reached the gateway, or the air, when its time was over.";
    NoAirtime "no-airtime" "one device"
        "The gateways at rest have used up the sub-band of RX2, which lasts longer than a run.";
    NoPath "no-path" "one frame"
        "No gateway that heard the frame can be reached by a node. Stations do not count, because \
         they block their own bands, and neither do two gateways with one EUI.";
    NodeFault "node-fault" "all frames, until 5 s after the fault"
        "A node is down, paused, out of disk space, leaving or starting.";
    NoncesFlushed "nonces-flushed" "one lower DevNonce of one device"
        "A user has deleted the device, its keys or its DevNonces.";
    OldConnection "old-connection" "one message, until 5 s after a fault"
        "Its publisher has moved to a new connection, and the old node passes it on late.";
    RetainedWaits "retained-waits" "one message, until 5 s after a fault"
        "It is retained and waits for a quorum. A later one at QoS 0 need not, and overtakes it.";
    Partition "partition" "all frames, until 5 s after the fault"
        "Nodes cannot reach each other.";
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
    Tampered "tampered"
        "30 s after a corrupted or forged datagram; in S41, 5 s after an attack, 45 after a replay"
        "A node may have a wrong address or counter for a gateway, or have used up its answers.";
    Twin "twin" "one EUI" "Two gateways have that EUI, and each has its own counter.";
    UnrecordedMail "unrecorded-mail" "one alert"
        "Something has failed within 20 s of the first mail, before its sender could record it.";
}
