//! Defines the parts of a simulation's picture: lanes, events, arrows, spans, violations and the
//! header of the page.
//!
//! All times in the picture are simulated times since the start of the simulation. All texts are
//! plain text on one line, and are never treated as HTML. The picture builder shortens each text to
//! [`TEXT_LEN_MAX`] bytes.

use std::time::Duration;

/// Maximum length of a text in a lane, an event, an arrow, a span or a violation, in bytes.
pub const TEXT_LEN_MAX: usize = 600;

/// Declares an enum whose values are also known to the script of the HTML page, by number and by
/// name.
macro_rules! vocabulary {
    ($(#[$outer:meta])* $name:ident { $($(#[$inner:meta])* $value:ident = $key:literal,)+ }) => {
        $(#[$outer])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum $name { $($(#[$inner])* $value,)+ }

        impl $name {
            /// All values of this enum, in the order of the numbers that the page's script uses.
            pub const ALL: &[Self] = &[$(Self::$value,)+];

            /// Returns the name that the page's style sheet and script use for this value.
            pub fn name(self) -> &'static str {
                match self { $(Self::$value => $key,)+ }
            }
        }
    };
}

vocabulary! {
    /// The kind of a participant in the simulation. The page shows each participant as a row, which
    /// is called a lane. The lanes are sorted by kind, so that arrows for uplinks point upwards and
    /// arrows for downlinks point downwards.
    LaneKind {
        /// The simulation itself. Its row in the picture shows the phases of the run and the
        /// results of the checkers.
        World = "world",
        /// An MQTT client or an operator.
        Client = "client",
        /// A node of the cluster.
        Node = "node",
        /// A simulated gateway.
        Gateway = "gateway",
        /// A simulated device.
        Device = "device",
        /// The simulated attacker who replays and forges frames.
        Adversary = "adversary",
    }
}

vocabulary! {
    /// The kind of an event, which determines the event's symbol on the page. In a long simulation,
    /// the page leaves out some events, but prefers the kinds `Fault`, `Unmet` and `Violation`.
    EventKind {
        /// An event that belongs to none of the other kinds.
        Note = "note",
        /// A device joins: a join-request, a join-accept or an activation.
        Join = "join",
        /// A frame that a device has sent.
        Uplink = "uplink",
        /// A frame that is sent to a device.
        Downlink = "downlink",
        /// A downlink that acknowledges an uplink.
        Ack = "ack",
        /// A write to a node's disk has become durable or has failed.
        Fsync = "fsync",
        /// An MQTT publication, subscription or connection.
        Mqtt = "mqtt",
        /// A call of the API.
        Api = "api",
        /// A Raft election, a new term, or a change of membership.
        Raft = "raft",
        /// A simulated fault begins or ends.
        Fault = "fault",
        /// Something that the scenario expects has not happened.
        Unmet = "unmet",
        /// A violation of an invariant.
        Violation = "violation",
    }
}

vocabulary! {
    /// The result of sending a frame or message. The result determines how the page draws the arrow
    /// for the frame or message.
    Verdict {
        /// The receiver has accepted the frame. An accepted uplink is in the server's event log.
        Accepted = "accepted",
        /// The frame or message has arrived, and acknowledges an earlier frame or message.
        Acknowledged = "acknowledged",
        /// The frame or message has arrived, but the receiver already had a copy of it.
        Duplicate = "duplicate",
        /// The receiver has refused the frame or message. The arrow's field `detail` contains the
        /// reason.
        Refused = "refused",
        /// The frame or message arrived too late to be used.
        TooLate = "too-late",
        /// The frame or message never arrived.
        Lost = "lost",
        /// The receiver has not decided about the message yet, or the message needs no decision. A
        /// keep-alive, for example, needs no decision.
        Info = "info",
        /// A node keeps the uplink on its disk, and the replicated log has not accepted it.
        Kept = "kept",
        /// The uplink has waited on a node's disk, and is now in the server's event log.
        Waited = "waited",
    }
}

vocabulary! {
    /// The kind of a span, which is a state that lasts for a while. All kinds except `Leader` and
    /// `Phase` are faults.
    SpanKind {
        /// A simulated machine has no power.
        PowerCut = "power-cut",
        /// The process of a node has been killed, but its machine still runs.
        Kill = "kill",
        /// The process of a node is paused.
        Pause = "pause",
        /// A disk is full, slow or failing.
        Disk = "disk",
        /// A network link is cut, in one or both directions, or several links are cut at the same
        /// time.
        Link = "link",
        /// The wall clock of a machine has jumped, or runs too fast or too slowly.
        Clock = "clock",
        /// A fault of any other kind.
        Fault = "fault",
        /// A node is the Raft leader.
        Leader = "leader",
        /// A phase of the simulation: setup, faults, or the time without faults at the end.
        Phase = "phase",
    }
}

impl SpanKind {
    /// Returns whether a span of this kind is a fault.
    pub fn is_fault(self) -> bool {
        !matches!(self, Self::Leader | Self::Phase)
    }
}

vocabulary! {
    /// How a simulation ended.
    Outcome {
        /// No invariant was violated, and every expected event happened.
        Held = "held",
        /// An invariant was violated.
        Violated = "violated",
        /// No invariant was violated, but an expected event did not happen.
        Unmet = "unmet",
    }
}

/// Identifies one lane of the picture. A lane is the row of one participant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LaneId(pub(super) u16);

/// A lane: the row of one participant in the picture, such as a node, a gateway or a device.
#[derive(Clone, Debug)]
pub(super) struct Lane {
    pub(super) name: String,
    pub(super) kind: LaneKind,
}

/// An event in the lane of one participant.
#[derive(Clone, Debug)]
pub(super) struct Event {
    pub(super) at: Duration,
    pub(super) lane: LaneId,
    pub(super) kind: EventKind,
    pub(super) text: String,
}

/// An arrow on the page. An arrow shows a frame or message from one participant to another.
#[derive(Clone, Debug)]
pub struct Arrow {
    /// The lane of the participant that sent the frame or message.
    pub from: LaneId,
    /// The lane of the participant to which the frame or message was sent.
    pub to: LaneId,
    /// When the frame or message was sent.
    pub sent_at: Duration,
    /// When the frame or message arrived; `None` if the frame or message was lost, or has not
    /// arrived yet.
    pub arrived_at: Option<Duration>,
    /// The result of sending the frame or message; [`Verdict::Info`] until the result is known.
    pub verdict: Verdict,
    /// A short description of the frame or message, for example "up 3 confirmed".
    pub label: String,
    /// Further details of the frame or message, for example the data rate, the port or the reason
    /// of a refusal.
    pub detail: String,
}

/// A span on the page: a state that lasts for a while, such as a fault.
#[derive(Clone, Debug)]
pub(super) struct Span {
    pub(super) from: Duration,
    /// End of the span; `None` if the span lasts until the end of the simulation.
    pub(super) to: Option<Duration>,
    pub(super) kind: SpanKind,
    /// The lanes that the span affects; an empty list means all lanes.
    pub(super) lanes: Vec<LaneId>,
    pub(super) label: String,
}

/// A violation of an invariant.
#[derive(Clone, Debug)]
pub(super) struct Violation {
    pub(super) at: Duration,
    pub(super) checker: String,
    pub(super) lanes: Vec<LaneId>,
    pub(super) text: String,
}

/// The data in the header of the HTML page.
#[derive(Clone, Debug)]
pub struct Header {
    /// Title of the scenario.
    pub title: String,
    /// Seed of the simulation.
    pub seed: u64,
    /// How the simulation ended.
    pub outcome: Outcome,
    /// Exit code of the simulator.
    pub exit_code: u8,
    /// Duration of the simulation, in simulated time.
    pub lasted: Duration,
    /// Hash over the whole trace of the simulation, in hexadecimal.
    pub digest: String,
    /// The command that repeats the simulation, for example "cargo sim scenarios/first_light.toml
    /// --seed 7".
    pub replay: String,
    /// Counters of the simulation, each with its name, for example "accepted" and 49.
    pub counts: Vec<(String, u64)>,
    /// Descriptions of the expected events that did not happen.
    pub unmet: Vec<String>,
    /// Rare situations that long simulations must reach at least once, and how often each of them
    /// occurred in this simulation.
    pub marks: Vec<(String, u64)>,
    /// The text of the scenario file.
    pub scenario: String,
}

/// Returns `text` on one line, shortened to [`TEXT_LEN_MAX`] bytes. A shortened text ends with an
/// ellipsis.
pub(super) fn bounded(text: &str) -> String {
    let one_line = |part: &str| part.replace(['\n', '\r'], " ");
    if text.len() <= TEXT_LEN_MAX {
        return one_line(text);
    }
    let end = (0..=TEXT_LEN_MAX - '…'.len_utf8()).rev().find(|end| text.is_char_boundary(*end));
    format!("{}…", one_line(&text[..end.unwrap_or(0)]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_stays_on_one_line_and_within_its_bound() {
        assert_eq!(bounded("up 3\nconfirmed"), "up 3 confirmed");
        let whole = "x".repeat(TEXT_LEN_MAX);
        assert_eq!(bounded(&whole), whole);
        // The character `€` has three bytes. In some of these texts, the length limit lies between
        // the bytes of one character.
        for before in 0..4 {
            let long = format!("{}{}", "x".repeat(before), "€".repeat(TEXT_LEN_MAX));
            let short = bounded(&long);
            assert!(short.len() <= TEXT_LEN_MAX && short.len() > TEXT_LEN_MAX - 4, "{short}");
            assert!(short.ends_with("€…"));
        }
    }
}
