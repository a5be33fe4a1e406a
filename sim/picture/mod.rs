//! Renders a simulation as a timeline on a single, self-contained HTML page.
//!
//! [`PictureBuilder`] collects the data for the timeline page while the simulation runs. The
//! comments in `builder.rs` explain the order in which to call the `PictureBuilder` methods. The
//! function [`Picture::write`] writes the HTML page. The `page/` folder contains the page's HTML
//! template (`picture.html`), style sheet and JavaScript. The page needs no build step or external
//! library, and its content security policy blocks all network requests. The page contains the
//! simulation's data both as JSON and as HTML tables.
//!
//! When a browser opens the page, the timeline shows the first violation. Pressing `?` opens a list
//! of the page's keyboard shortcuts.

mod builder;
mod data;
mod downsample;
mod model;
mod page;
#[cfg(test)]
mod synthetic;
#[cfg(test)]
mod tests;

use std::io::{self, Write};
use std::time::Duration;

pub use builder::{
    ARROWS_MAX, ArrowId, EVENTS_MAX, LANES_MAX, PictureBuilder, SPANS_MAX, SpanId, VIOLATIONS_MAX,
};
pub use model::{
    Arrow, EventKind, Header, LaneId, LaneKind, Outcome, SpanKind, TEXT_LEN_MAX, Verdict,
};

use downsample::Sample;
use model::{Event, Lane, Span, Violation};

/// Counts the rows, time intervals and violations that did not fit on the HTML timeline.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Overflow {
    lanes: u64,
    spans: u64,
    violations: u64,
}

/// The finished timeline of a simulation.
#[derive(Debug)]
pub struct Picture {
    header: Header,
    /// The timeline's rows, in display order. Each row (lane) of the timeline represents one
    /// participant in the simulation, such as a node.
    lanes: Vec<Lane>,
    /// The position of each timeline row in the `lanes` vector, indexed by [`LaneId`].
    rows: Vec<u16>,
    events: Sample<Event>,
    arrows: Sample<Arrow>,
    /// The time intervals on the timeline, sorted by start time. Each time interval (span)
    /// represents a state that lasts for a while, such as a fault.
    spans: Vec<Span>,
    /// The invariant violations, sorted by time.
    violations: Vec<Violation>,
    later: Overflow,
    end: Duration,
}

impl Picture {
    /// Writes the timeline as an HTML page. The page is at most a few megabytes in size.
    ///
    /// The output is deterministic: the same timeline always produces the same bytes.
    ///
    /// Errors: writing to `out` fails.
    pub fn write(&self, out: &mut dyn Write) -> io::Result<()> {
        page::write(self, out)
    }

    /// Returns the row in which `lane` is drawn on the HTML page, counted from the top.
    fn row(&self, lane: LaneId) -> u16 {
        self.rows.get(usize::from(lane.0)).copied().unwrap_or_default()
    }
}
