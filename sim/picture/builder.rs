//! Collects the data for a simulation's timeline page, using a bounded amount of memory.
//!
//! To build the timeline page, the simulator calls the `PictureBuilder` methods in this order:
//!
//! 1. Call [`PictureBuilder::lane`] for each simulated node, gateway, device or client, passing the
//!    name that the trace uses. The timeline shows each node, gateway, device or client in its own
//!    row, called a lane. If the timeline already has a row with the given name, the method returns
//!    the existing row. The prefix of a participant's name determines which kind of timeline row it
//!    gets ([`LaneKind`]). For example, `n1` is a node, `gw1` is a gateway and `dev4` is a device.
//!    The names `app1` and `oper` denote clients, while `world` and `audit` denote parts of the
//!    simulator itself.
//! 2. Call [`PictureBuilder::event`] for each line of the trace, passing the kind of event that the
//!    line describes.
//! 3. Call [`PictureBuilder::arrow`] when a frame or message is sent, to draw it as an arrow on the
//!    timeline. Later, call [`PictureBuilder::settle`] to record the message's outcome: arrived,
//!    accepted, rejected or lost. If `settle` is never called for a message, the message's status
//!    remains [`Verdict::Info`] and no arrival time is shown.
//! 4. Call [`PictureBuilder::span`] to begin a time interval on the timeline. Intervals show the
//!    duration of faults, simulation phases and leadership terms. When the time interval is over,
//!    call [`PictureBuilder::span_ends`] to record its end time. If `span_ends` is never called,
//!    the time interval lasts until the end of the simulation.
//! 5. Call [`PictureBuilder::violation`] for each invariant violation. Also call
//!    [`PictureBuilder::event`] for the trace line that reports the violation.
//! 6. Call [`PictureBuilder::finish`] at the end of the simulation, passing the data for the page
//!    header. Then call [`Picture::write`].
//!
//! `PictureBuilder` cannot influence the simulation, because it uses no randomness, reads no clock
//! and never returns an error. `PictureBuilder` stores only a limited number of trace events,
//! messages, time intervals and violations. If there are too many trace events or messages,
//! `PictureBuilder` discards those that are far in time from any fault (see `downsample.rs`).
//! `PictureBuilder` keeps the first `SPANS_MAX` time intervals and the first `VIOLATIONS_MAX`
//! violations, and discards the rest. The timeline page reports how many trace events, messages,
//! time intervals and violations were discarded.

use std::collections::BTreeMap;
use std::time::Duration;

use super::downsample::{Landmarks, Moment, Sample};
use super::model::{
    Arrow, Event, EventKind, Header, Lane, LaneId, LaneKind, Span, SpanKind, Verdict, Violation,
    bounded,
};
use super::{Overflow, Picture};

/// The maximum number of trace events on a timeline page. While the simulation is running, up to
/// twice `EVENTS_MAX` events are held in memory.
pub const EVENTS_MAX: usize = 50_000;
/// The maximum number of arrows on a timeline page. Each arrow represents a frame or a message.
/// While the simulation is running, up to twice `ARROWS_MAX` messages are held in memory.
pub const ARROWS_MAX: usize = 50_000;
/// The maximum number of rows (lanes) on a timeline page. Each node, gateway, device or client
/// normally gets its own timeline row. If a simulation has more participants than `LANES_MAX`, the
/// excess participants are all drawn in the last row.
pub const LANES_MAX: u16 = 500;
/// The maximum number of distinct names (of nodes, gateways, devices and so on) that
/// `PictureBuilder` remembers. If the timeline has too few rows for all participants, the excess
/// participants are drawn together in the last row. The names are needed to count how many
/// participants have to share the timeline's last row.
const NAMES_MAX: usize = 10_000;
/// The maximum number of time intervals on a timeline page. An interval shows, for example, how
/// long a fault lasted. Any further intervals are counted but not drawn.
pub const SPANS_MAX: usize = 2_000;
/// The maximum number of invariant violations that a timeline page shows. Any further violations
/// are counted but not shown.
pub const VIOLATIONS_MAX: usize = 200;
/// The maximum number of timeline rows that a single time interval or invariant violation can
/// cover. Each affected participant has one row.
const NAMED_MAX: usize = 64;

/// Identifies a frame or message that is drawn as an arrow. Pass this ID to
/// [`PictureBuilder::settle`] to record the message's outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ArrowId(u64);

/// Identifies a time interval, such as the duration of a fault. Pass this ID to
/// [`PictureBuilder::span_ends`] to record when the interval ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SpanId(usize);

impl Moment for Event {
    fn at(&self) -> Duration {
        self.at
    }

    fn is_landmark(&self) -> bool {
        matches!(self.kind, EventKind::Fault | EventKind::Unmet | EventKind::Violation)
    }
}

impl Moment for Arrow {
    fn at(&self) -> Duration {
        self.sent_at
    }
}

/// Collects the data for the timeline page of one simulation.
#[derive(Debug)]
pub struct PictureBuilder {
    lanes: Vec<Lane>,
    by_name: BTreeMap<String, LaneId>,
    events: Sample<Event>,
    arrows: Sample<Arrow>,
    spans: Vec<Span>,
    violations: Vec<Violation>,
    later: Overflow,
    last: Duration,
}

impl Default for PictureBuilder {
    fn default() -> Self {
        Self::new()
    }
}

impl PictureBuilder {
    /// Creates an empty `PictureBuilder`.
    pub fn new() -> Self {
        Self::bounded_by(EVENTS_MAX, ARROWS_MAX)
    }

    /// Creates a `PictureBuilder` with the given limits on the number of trace events and messages.
    pub(super) fn bounded_by(events_max: usize, arrows_max: usize) -> Self {
        Self {
            lanes: Vec::new(),
            by_name: BTreeMap::new(),
            events: Sample::new(events_max),
            arrows: Sample::new(arrows_max),
            spans: Vec::new(),
            violations: Vec::new(),
            later: Overflow::default(),
            last: Duration::ZERO,
        }
    }

    /// Returns the timeline row with the given name, creating the row if it does not exist. A row's
    /// `LaneKind` is set when the row is created, and later calls do not change it.
    ///
    /// The timeline page sorts its rows by `LaneKind`, then by name. Numbers within names are
    /// compared numerically, so the page shows `dev2` above `dev10`.
    pub fn lane(&mut self, name: &str, kind: LaneKind) -> LaneId {
        if let Some(known) = self.by_name.get(name) {
            return *known;
        }
        let Some(id) = u16::try_from(self.lanes.len()).ok().filter(|id| *id < LANES_MAX) else {
            let last = LaneId(LANES_MAX - 1);
            if self.by_name.len() < NAMES_MAX {
                self.by_name.insert(bounded(name), last);
                self.later.lanes += 1;
            }
            return last;
        };
        let name = bounded(name);
        self.by_name.insert(name.clone(), LaneId(id));
        self.lanes.push(Lane { name, kind });
        LaneId(id)
    }

    /// Adds one line of the trace to the timeline as an event. Events must be added in
    /// chronological order.
    pub fn event(&mut self, at: Duration, lane: LaneId, kind: EventKind, text: &str) {
        self.reaches(at);
        if self.events.is_full() {
            let landmarks = self.landmarks();
            self.events.downsample(&landmarks);
        }
        self.events.push(Event { at, lane, kind, text: bounded(text) });
    }

    /// Adds an arrow to the timeline to represent a frame or message that is being sent.
    pub fn arrow(&mut self, arrow: Arrow) -> ArrowId {
        self.reaches(arrow.sent_at);
        self.reaches(arrow.arrived_at.unwrap_or_default());
        if self.arrows.is_full() {
            let landmarks = self.landmarks();
            self.arrows.downsample(&landmarks);
        }
        let (label, detail) = (bounded(&arrow.label), bounded(&arrow.detail));
        ArrowId(self.arrows.push(Arrow { label, detail, ..arrow }))
    }

    /// Records the outcome of a frame or message that was previously added to the timeline. Calling
    /// this method again for the same message overwrites the previous outcome.
    ///
    /// * `arrived_at`: when the frame or message arrived. If `arrived_at` is `None`, any previously
    ///   recorded arrival time is left unchanged.
    /// * `detail`: additional information about the frame or message. If `detail` is empty, any
    ///   previously recorded details are left unchanged.
    pub fn settle(
        &mut self,
        id: ArrowId,
        arrived_at: Option<Duration>,
        verdict: Verdict,
        detail: &str,
    ) {
        self.reaches(arrived_at.unwrap_or_default());
        let Some(arrow) = self.arrows.get_mut(id.0) else { return };
        arrow.verdict = verdict;
        arrow.arrived_at = arrived_at.or(arrow.arrived_at);
        if !detail.is_empty() {
            arrow.detail = bounded(detail);
        }
    }

    /// Adds a time interval (a span) to the timeline. An interval shows how long something lasted,
    /// for example a network partition.
    ///
    /// * `lanes`: the timeline rows that the time interval applies to. An empty list means all
    ///   rows. For a blocked network link, list the sender first and the receiver second.
    /// * `label`: additional information to display, for example "n1 cannot reach gw2".
    pub fn span(
        &mut self,
        from: Duration,
        kind: SpanKind,
        lanes: &[LaneId],
        label: &str,
    ) -> SpanId {
        self.reaches(from);
        let id = SpanId(self.spans.len());
        if id.0 >= SPANS_MAX {
            self.later.spans += 1;
            return id;
        }
        let lanes = lanes.iter().copied().take(NAMED_MAX).collect();
        self.spans.push(Span { from, to: None, kind, lanes, label: bounded(label) });
        id
    }

    /// Sets the end time of an interval on the timeline.
    pub fn span_ends(&mut self, id: SpanId, at: Duration) {
        self.reaches(at);
        if let Some(span) = self.spans.get_mut(id.0) {
            span.to = Some(at.max(span.from));
        }
    }

    /// Adds a violation of an invariant.
    ///
    /// * `checker`: the name of the violated invariant, for example "S7".
    /// * `lanes`: the timeline rows that the violation applies to. An empty list means that the
    ///   violation applies to the whole simulation.
    /// * `text`: a description of the violation, including the observations that contradict each
    ///   other.
    pub fn violation(&mut self, at: Duration, checker: &str, lanes: &[LaneId], text: &str) {
        self.reaches(at);
        if self.violations.len() >= VIOLATIONS_MAX {
            self.later.violations += 1;
            return;
        }
        let lanes = lanes.iter().copied().take(NAMED_MAX).collect();
        let (checker, text) = (bounded(checker), bounded(text));
        self.violations.push(Violation { at, checker, lanes, text });
    }

    /// Returns the finished timeline, with its rows sorted in display order.
    pub fn finish(mut self, header: Header) -> Picture {
        self.reaches(header.lasted);
        let landmarks = self.landmarks();
        self.events.downsample(&landmarks);
        self.arrows.downsample(&landmarks);
        let mut order: Vec<usize> = (0..self.lanes.len()).collect();
        order.sort_by_key(|index| {
            let lane = &self.lanes[*index];
            let (stem, number) = stem_and_number(&lane.name);
            (lane.kind, stem.to_owned(), number, *index)
        });
        let mut rows = vec![0_u16; self.lanes.len()];
        for (row, index) in (0_u16..).zip(&order) {
            rows[*index] = row;
        }
        self.spans.sort_by_key(|span| span.from);
        self.violations.sort_by_key(|violation| violation.at);
        Picture {
            header,
            lanes: order.iter().map(|index| self.lanes[*index].clone()).collect(),
            rows,
            events: self.events,
            arrows: self.arrows,
            spans: self.spans,
            violations: self.violations,
            later: self.later,
            end: self.last,
        }
    }

    fn reaches(&mut self, at: Duration) {
        self.last = self.last.max(at);
    }

    fn landmarks(&self) -> Landmarks {
        let faults = self.spans.iter().filter(|span| span.kind.is_fault());
        let ends = faults.flat_map(|span| [Some(span.from), span.to]).flatten();
        let violations = self.violations.iter().map(|violation| violation.at);
        Landmarks::new(ends.chain([Duration::ZERO, self.last]).collect(), violations.collect())
    }
}

/// Splits a participant's name like `dev12` into `dev` and 12, so that `dev2` is sorted before
/// `dev10`.
fn stem_and_number(name: &str) -> (&str, u64) {
    let stem = name.trim_end_matches(|c: char| c.is_ascii_digit());
    (stem, name[stem.len()..].parse().unwrap_or(0))
}
