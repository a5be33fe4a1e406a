//! The table of rules: what one case of each is, its floor, and the exemptions that it may use.
//!
//! A checker has more than one rule only if parts of it have different exemptions.

use serde::{Deserialize, Serialize};

use super::Exemption;

macro_rules! rules {
    ($($variant:ident $name:literal $floor:literal $case:literal [$($exemption:ident),*];)*) => {
        /// A part of an invariant whose cases are counted.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        pub enum Rule {
            $(#[doc = $case] #[serde(rename = $name)] $variant,)*
        }

        impl Rule {
            /// All rules, in the order of their invariants.
            pub const ALL: &[Self] = &[$(Self::$variant,)*];

            /// Returns the name, which begins with that of the invariant.
            pub const fn name(self) -> &'static str {
                match self { $(Self::$variant => $name,)* }
            }

            /// Returns what counts as one case.
            pub const fn case(self) -> &'static str {
                match self { $(Self::$variant => $case,)* }
            }

            /// Returns the share of its cases that the rule must judge in the first tier.
            pub const fn floor_percent(self) -> u64 {
                match self { $(Self::$variant => $floor,)* }
            }

            /// Returns the exemptions that the rule may use.
            pub const fn exemptions(self) -> &'static [Exemption] {
                match self { $(Self::$variant => &[$(Exemption::$exemption),*],)* }
            }
        }
    };
}

rules! {
    Keystreams "S1" 100 "a data downlink" [];
    FCnts "S2" 100 "a downlink with a new frame counter" [];
    DevNonces "S4" 100 "a session in the event log" [];
    JoinNonces "S5" 100 "a join-accept" [];
    Acceptances "S6" 100 "an uplink in the event log" [];
    Promised "S7 promised" 100 "an uplink that was acknowledged or delivered" [];
    EarlyAcks "S7 buffered" 100 "an uplink that is acknowledged before it is in the log" [];
    QueueItems "S8" 100 "a transmission of a queue item under a new counter" [];
    Calls "S9" 100 "an answer of the API" [];
    Entries "S10" 100 "a change of a node's log, vote or state" [];
    Effects "S12" 100 "a downlink, acknowledgement or event that has left a node" [];
    LoggedFrames "S13 frames" 100 "an uplink or join-request in a node's log" [];
    LoggedTxAcks "S13 reports" 80 "a log entry that reports a downlink as sent" [Tampered];
    Secrets "S14" 100 "a piece of output" [];
    Strangers "S15" 100 "a connection without the cookie" [];
    Cleanings "S16" 100 "a member that is cleaned" [];
    Healings "S17" 100 "a change of a member's status" [];
    Notes "S18" 50 "an answer about a note that has a confirmed write" [Incomplete, CopiesLost];
    Deliveries "S19" 90 "a message or event that a client receives"
        [Lagging, OldConnection, RetainedWaits];
    Transmissions "S20 plan" 100 "a transmit request" [];
    Timing "S20 windows" 75 "a transmit request in class A" [Tampered];
    Restarted "S20 restarts" 50 "an accepted class C downlink after a restart of its gateway"
        [CounterJump, Tampered];
    DutyCycles "S20 duty cycle" 100 "a transmission under an enforced duty cycle" [];
    Tasks "S21" 100 "a node at rest" [];
    Changes "S24" 100 "a conditional change" [];
    Batches "S25" 100 "a batch of devices" [];
    Tokens "S26" 100 "a use of a token" [];
    Gathered "S27" 100 "a call that asks all members" [];
    Features "S28" 100 "a logged command that is not about members or levels" [];
    HistoryRows "S30" 40 "an uplink that the history should have" [CopiesLost];
    Alerts "S31" 50 "an alert or all-clear in a mail" [UnrecordedMail];
    Arrivals "S32" 100 "an event that reaches an integration's target" [];
    Version1_1 "S33" 100 "a downlink with AFCntDown, or a session from a rejoin-request" [];
    Slots "S34 slots" 100 "a frame in a ping slot" [];
    ClassB "S34 class" 70 "a ping slot of a single device"
        [MissedWindow, Tampered, PausedNode];
    GroupFrames "S35 counters" 100 "a transmit request for a group" [];
    GroupTurns "S35 turns" 80 "a group's frame on the air" [Tampered, HeldBack, HeldInStream];
    GroupReach "S35 members" 80 "a group's item that counts as sent" [Tampered];
    Firmware "S36" 100 "a decoded image, or a report about an update" [];
    Values "S37 values" 100 "an uplink with a payload that a target takes" [];
    Told "S37 alerts" 100 "a look at an integration that lists events as set aside" [];
    Ways "S37 ways" 100 "a try at rest to reach a target that a node has missed" [];
    Records "S38" 100 "a change that a node applies" [];
    Codes "S39" 100 "a login with a code of a second factor" [];
    OutsideSessions "S40" 100 "a join by a join server in a node's log" [];
    PartnerMessages "S41" 100 "a downlink to or from a partner, or a false name" [];
    TrustedEntries "S42" 90 "a data frame that a relay hears" [NoAirtime];
    Starts "V1" 100 "the start of the nodes at rest" [];
    Routes "V2" 100 "a comparison of the route tables" [];
    Failures "V3" 100 "a look at a member's history" [];
    Buffered "V4" 100 "an uplink that leaves a node's buffer" [];
    Voters "V6" 100 "a member that must be up at the end" [];
    Devices "V7" 90 "a device that is called" [NoAirtime];
    Reach "V8 uplinks" 100 "an uplink after 320 on a steady link" [];
    Tuning "V8 downlinks" 100 "a downlink at a time at which its device listens" [];
    Dialogue "V9" 100 "an uplink after 40 on a steady link" [];
    Airtime "V10" 100 "a node's account of a sub-band at the end" [];
    EarlyCopies "V11" 100 "an uplink that a node of a site buffers for long" [];
    Witness "witness" 70 "a transmit request, which must be for a known device and uplink"
        [Tampered];
}
