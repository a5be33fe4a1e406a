//! Defines the data model of the HTML timeline that visualizes a simulation. The timeline has a
//! header, and one row ("lane") for each participant, such as a node or a device. The rows show
//! events, time spans and invariant violations. Messages are drawn as arrows between rows.
//!
//! All times in the timeline are simulated times, measured from the beginning of the simulation.
//! Every string in the timeline is a single line of plain text, and is never interpreted as HTML.
//! `PictureBuilder` truncates each string to [`TEXT_LEN_MAX`] bytes.

use std::time::Duration;

/// Maximum length in bytes of a name, label or description in the HTML timeline.
pub const TEXT_LEN_MAX: usize = 600;

/// Declares an enum for use in both Rust and JavaScript. The page's JavaScript refers to the
/// variants by index and by name.
macro_rules! vocabulary {
    ($(#[$outer:meta])* $name:ident { $($(#[$inner:meta])* $value:ident = $key:literal,)+ }) => {
        $(#[$outer])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum $name { $($(#[$inner])* $value,)+ }

        impl $name {
            /// All variants of this enum. The page's JavaScript identifies a variant by its index
            /// in this list.
            pub const ALL: &[Self] = &[$(Self::$value,)+];

            /// Returns the name of this variant in the CSS and JavaScript of the HTML page.
            pub fn name(self) -> &'static str {
                match self { $(Self::$value => $key,)+ }
            }
        }
    };
}

vocabulary! {
    /// The kind of a participant in the simulation. The HTML timeline shows each participant in its
    /// own row, called a lane. The rows are sorted so that nodes are above gateways and gateways
    /// are above devices. This order makes uplink arrows point up and downlink arrows point down.
    LaneKind {
        /// The simulation itself. This row of the HTML timeline shows the phases of the run, such
        /// as setup, and the results of invariant checks.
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
    /// The kind of an event, which determines the event's symbol in the HTML timeline. The timeline
    /// of a long simulation omits some events, but gives priority to `Fault`, `Unmet` and
    /// `Violation` events.
    EventKind {
        /// An event that belongs to none of the other kinds.
        Note = "note",
        /// A step in a device's activation, such as a join-request or a join-accept.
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
        /// A request to the server's API.
        Api = "api",
        /// A Raft election, a new term, or a change of membership.
        Raft = "raft",
        /// A simulated fault begins or ends.
        Fault = "fault",
        /// An event that the scenario expects did not happen.
        Unmet = "unmet",
        /// A violation of an invariant.
        Violation = "violation",
    }
}

vocabulary! {
    /// The result of sending a frame or message. The result determines the style of the message's
    /// arrow in the HTML timeline.
    Verdict {
        /// The receiver has accepted the frame. For an uplink, "accepted" means that the uplink is
        /// in the server's event log.
        Accepted = "accepted",
        /// The message carried an acknowledgement and reached its receiver.
        Acknowledged = "acknowledged",
        /// The frame or message has arrived, but the receiver already had a copy of it.
        Duplicate = "duplicate",
        /// The message arrived but was rejected. `Arrow::detail` gives the reason for the
        /// rejection.
        Refused = "refused",
        /// The frame or message arrived too late to be used.
        TooLate = "too-late",
        /// The frame or message never arrived.
        Lost = "lost",
        /// A neutral outcome that means neither success nor failure. Purely informational messages,
        /// such as keep-alives, have this outcome. A message that is still in flight has the
        /// outcome `Info` until its real outcome is known.
        Info = "info",
        /// The uplink is buffered on a node's disk, and the cluster has not committed it yet.
        Buffered = "kept",
        /// The uplink was first buffered on a node's disk, and is now in the server's event log.
        Waited = "waited",
    }
}

vocabulary! {
    /// The kind of a time span in the HTML timeline. Each span is a period with a beginning and an
    /// end, such as a power outage. All variants describe faults, except for `Leader` (a Raft
    /// leader's term) and `Phase` (a phase of the simulation).
    SpanKind {
        /// A simulated machine has no power.
        PowerCut = "power-cut",
        /// The process of a node has been killed, but its machine still runs.
        Kill = "kill",
        /// The process of a node is paused.
        Pause = "pause",
        /// A disk is full, slow or failing.
        Disk = "disk",
        /// One or more network links are down, in one or both directions.
        Link = "link",
        /// The wall clock of a machine has jumped, or runs too fast or too slowly.
        Clock = "clock",
        /// A fault of any other kind.
        Fault = "fault",
        /// The period during which a node is the Raft leader.
        Leader = "leader",
        /// A phase of the simulation: setup, faults, or the time without faults at the end.
        Phase = "phase",
    }
}

impl SpanKind {
    /// Returns `true` if this variant represents a fault.
    pub fn is_fault(self) -> bool {
        !matches!(self, Self::Leader | Self::Phase)
    }
}

vocabulary! {
    /// How a simulation ended.
    Outcome {
        /// No invariant was violated, and all of the scenario's expectations were met.
        Held = "held",
        /// An invariant was violated.
        Violated = "violated",
        /// No invariant was violated, but at least one of the scenario's expectations was not met.
        Unmet = "unmet",
    }
}

/// Identifies a row ("lane") of the HTML timeline. Each node, gateway or other participant in the
/// simulation has its own row in the timeline.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LaneId(pub(super) u16);

/// The timeline row of one participant, such as a node, a gateway or a device.
#[derive(Clone, Debug)]
pub(super) struct Lane {
    pub(super) name: String,
    pub(super) kind: LaneKind,
}

/// A single event in the simulation, drawn as a symbol on the HTML timeline.
#[derive(Clone, Debug)]
pub(super) struct Event {
    pub(super) at: Duration,
    pub(super) lane: LaneId,
    pub(super) kind: EventKind,
    pub(super) text: String,
}

/// A frame or message from one participant to another, drawn as an arrow in the HTML timeline.
#[derive(Clone, Debug)]
pub struct Arrow {
    /// The sender's row in the HTML timeline.
    pub from: LaneId,
    /// The row in the HTML timeline that the arrow points to.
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
    /// for a rejection.
    pub detail: String,
}

/// A time span in the timeline. A span shows how long something lasted, for example a fault.
#[derive(Clone, Debug)]
pub(super) struct Span {
    pub(super) from: Duration,
    /// The end of the time span, or `None` if the span lasted until the end of the simulation.
    pub(super) to: Option<Duration>,
    pub(super) kind: SpanKind,
    /// The nodes, gateways or other participants that this time span applies to. An empty list
    /// means that the time span applies to the whole simulation.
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
    /// The simulation's counters as name-value pairs, for example `("accepted", 49)`.
    pub counts: Vec<(String, u64)>,
    /// Descriptions of the expected events that did not happen.
    pub unmet: Vec<String>,
    /// The coverage counters: how often this run hit each tracked edge case. Every tracked edge
    /// case must occur at least once across the long simulation runs.
    pub marks: Vec<(String, u64)>,
    /// The text of the scenario file.
    pub scenario: String,
}

/// Returns `text` as a single line, truncated to [`TEXT_LEN_MAX`] bytes. A truncated string ends
/// with an ellipsis.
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
        // The character `€` is three bytes long in UTF-8. For some of the test strings, the length
        // limit falls in the middle of a multi-byte character.
        for before in 0..4 {
            let long = format!("{}{}", "x".repeat(before), "€".repeat(TEXT_LEN_MAX));
            let short = bounded(&long);
            assert!(short.len() <= TEXT_LEN_MAX && short.len() > TEXT_LEN_MAX - 4, "{short}");
            assert!(short.ends_with("€…"));
        }
    }
}
