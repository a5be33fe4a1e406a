//! Writes the trace of a simulation: one line per event, and a hash over all lines.
//!
//! Two simulations with the same seed must write identical traces. Each line of a trace includes
//! the simulated time, with nanosecond precision. Simulated time advances whenever the executor
//! polls a task. If tasks run in a different order, events happen at different simulated times, and
//! the hash of the trace changes. The trace contains nothing that depends on the real machine, such
//! as wall-clock times, memory addresses or task IDs.

use std::collections::BTreeSet;
use std::io::{self, Write};
use std::time::Duration;

use sha2::{Digest as _, Sha256};

/// The output format of the trace.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Format {
    /// Prints nothing, and only computes the hash of the trace.
    #[default]
    Silent,
    /// Prints one human-readable line per event, in aligned columns.
    Text,
    /// Prints one JSON object per event, each on its own line.
    Json,
}

/// The trace of one simulation.
pub struct Trace {
    hash: Sha256,
    events: u64,
    format: Format,
    lanes: Lanes,
    /// The lanes that have had an event.
    seen: BTreeSet<String>,
    out: Box<dyn Write + Send>,
}

/// A filter that selects which events are printed, based on their source. This module uses the word
/// "lane" for the source of an event, such as the node "n1". The hash covers all events, including
/// those that are filtered out of the output.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Lanes {
    /// Prints the events from all sources.
    #[default]
    All,
    /// Prints only the events from the listed sources, such as "n1" or "gw2".
    Only(BTreeSet<String>),
}

impl Lanes {
    fn shows(&self, lane: &str) -> bool {
        match self {
            Self::All => true,
            Self::Only(lanes) => lanes.contains(lane),
        }
    }
}

impl std::fmt::Debug for Trace {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Trace").field("events", &self.events).finish_non_exhaustive()
    }
}

impl Trace {
    /// Creates an empty trace that writes its lines to `out`.
    pub fn new(format: Format, out: Box<dyn Write + Send>) -> Self {
        Self {
            hash: Sha256::new(),
            events: 0,
            format,
            lanes: Lanes::All,
            seen: BTreeSet::new(),
            out,
        }
    }

    /// Restricts the output to events from the given sources (nodes, gateways and so on).
    #[must_use]
    pub fn only(mut self, lanes: Lanes) -> Self {
        self.lanes = lanes;
        self
    }

    /// Adds one event to the trace.
    ///
    /// * `lane`: the name of the node, gateway or other source of the event, such as "n1", "gw2",
    ///   "dev3" or "app". The simulator's own events use the name "world".
    /// * `text`: description of the event, on one line.
    /// * Errors: the line could not be written, for example because of a full disk or a closed
    ///   pipe.
    pub fn event(&mut self, at: Duration, lane: &str, text: &str) -> io::Result<()> {
        self.events += 1;
        self.hash.update(at.as_nanos().to_le_bytes());
        // Include the length of each string in the hash. Without the lengths, the pair `ab`, `c`
        // would have the same hash as the pair `a`, `bc`.
        for part in [lane, text] {
            self.hash.update((part.len() as u64).to_le_bytes());
            self.hash.update(part);
        }
        if !self.seen.contains(lane) {
            self.seen.insert(lane.to_owned());
        }
        if !self.lanes.shows(lane) {
            return Ok(());
        }
        match self.format {
            Format::Silent => Ok(()),
            Format::Text => {
                let (secs, nanos) = (at.as_secs(), at.subsec_nanos());
                writeln!(self.out, "{secs:>6}.{nanos:09}  {lane:<7} {text}")
            }
            Format::Json => {
                let nanos = u64::try_from(at.as_nanos()).unwrap_or(u64::MAX);
                let line = serde_json::json!({ "at_ns": nanos, "lane": lane, "event": text });
                writeln!(self.out, "{line}")
            }
        }
    }

    /// Feeds `bytes` into the trace's running hash, but prints nothing.
    pub fn absorb(&mut self, at: Duration, lane: &str, bytes: &[u8]) {
        self.hash.update(at.as_nanos().to_le_bytes());
        for part in [lane.as_bytes(), bytes] {
            self.hash.update((part.len() as u64).to_le_bytes());
            self.hash.update(part);
        }
    }

    /// Errors: a lane that should be printed has had no event, as after a typing mistake.
    pub fn check_lanes(&self) -> Result<(), String> {
        let Lanes::Only(wanted) = &self.lanes else { return Ok(()) };
        let Some(empty) = wanted.difference(&self.seen).next() else { return Ok(()) };
        let seen: Vec<_> = self.seen.iter().map(String::as_str).collect();
        Err(format!("this run has no lane {empty}, only {}", seen.join(", ")))
    }

    /// Flushes the trace's output.
    pub fn flush(&mut self) {
        // Ignore the error, because the simulation must continue even if the output pipe is closed.
        let _ = self.out.flush();
    }

    /// Returns the number of events in the trace so far.
    pub fn events(&self) -> u64 {
        self.events
    }

    /// Returns the hash over all events of the trace so far, in hexadecimal.
    pub fn digest(&self) -> String {
        let digest = self.hash.clone().finalize();
        hex::encode(digest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn digest(events: &[(u64, &str, &str)]) -> String {
        let mut trace = Trace::new(Format::Silent, Box::new(io::sink()));
        for (nanos, lane, text) in events {
            trace.event(Duration::from_nanos(*nanos), lane, text).unwrap();
        }
        trace.digest()
    }

    #[test]
    fn a_lane_without_events_is_named() {
        let lanes = Lanes::Only(["n1".to_owned(), "gw".to_owned()].into());
        let mut trace = Trace::new(Format::Text, Box::new(io::sink())).only(lanes);
        trace.event(Duration::ZERO, "n1", "up").unwrap();
        trace.event(Duration::ZERO, "gw1", "heard").unwrap();
        assert_eq!(trace.check_lanes().unwrap_err(), "this run has no lane gw, only gw1, n1");
    }

    #[test]
    fn time_lane_text_and_order_all_count() {
        let base = digest(&[(1, "n1", "up"), (2, "gw1", "heard")]);
        assert_eq!(base, digest(&[(1, "n1", "up"), (2, "gw1", "heard")]));
        for other in [
            digest(&[(1, "n1", "up"), (3, "gw1", "heard")]),
            digest(&[(1, "n1", "up"), (2, "gw2", "heard")]),
            digest(&[(1, "n1", "up"), (2, "gw", "1heard")]),
            digest(&[(2, "gw1", "heard"), (1, "n1", "up")]),
        ] {
            assert_ne!(base, other);
        }
    }
}
