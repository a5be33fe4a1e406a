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
    OldConnection "old-connection" "one message, until 5 s after a fault"
        "Its publisher has moved to a new connection, and the old node passes it on late.";
    RetainedWaits "retained-waits" "one message, until 5 s after a fault"
        "It is retained and waits for a quorum. A later one at QoS 0 need not, and overtakes it.";
    PausedNode "paused-node" "the frames of the pause, and ping slots for 30 s after it"
        "A node that resumes cannot tell how long the frames in its connections have waited.";
    Tampered "tampered" "30 s after a corrupted or forged datagram"
        "A node may have a wrong address or counter for a gateway, or have used up its answers.";
    UnrecordedMail "unrecorded-mail" "one alert"
        "Something has failed within 20 s of the first mail, before its sender could record it.";
}
