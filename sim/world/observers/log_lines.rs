//! Checks that the nodes' log lines contain no secret (invariant S14).
//!
//! A small `tracing` subscriber scans the log lines. The subscriber prints nothing and does not
//! affect the run. Log lines from Tern's own crates are searched for secrets at every log level.
//! Log lines from third-party libraries are searched for secrets only at the levels INFO, WARN and
//! ERROR. The libraries' DEBUG and TRACE output is ignored, because operators are not expected to
//! enable it.

use std::fmt::{Debug, Write as _};

use tracing::field::{Field, Visit};
use tracing::span::{Attributes, Id, Record as SpanRecord};
use tracing::{Event, Level, Metadata, Subscriber};

use crate::world::record::Record;

/// The log level filter for third-party libraries. Messages that are more verbose than this level
/// are not searched for secrets.
const LIBRARIES: Level = Level::INFO;
/// Name of the simulator's executor crate. The executor's log lines are ignored, because they do
/// not come from a node.
const EXECUTOR: &str = "madsim";
/// The names of Tern's own crates that run in a node.
const OWN: [&str; 19] = [
    "clock",
    "lorawan",
    "mqtt",
    "gateway",
    "mac",
    "store",
    "user_text",
    "secrets",
    "integration",
    "broker",
    "cluster",
    "codec",
    "eventual_store",
    "history",
    "reports",
    "backend",
    "api",
    "node",
    "host",
];

/// A `tracing` subscriber that searches the nodes' log lines for secrets.
#[derive(Debug)]
pub(crate) struct LogScanner {
    record: Record,
}

impl LogScanner {
    pub(crate) fn new(record: &Record) -> Self {
        Self { record: record.clone() }
    }
}

impl Subscriber for LogScanner {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        let crate_name = metadata.target().split("::").next().unwrap_or_default();
        let heard = OWN.contains(&crate_name) || *metadata.level() <= LIBRARIES;
        metadata.is_event() && crate_name != EXECUTOR && heard
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &SpanRecord<'_>) {}

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn event(&self, event: &Event<'_>) {
        let mut line = LogLine(event.metadata().target().to_owned());
        event.record(&mut line);
        self.record.log_line(*event.metadata().level(), || {
            format!("host {}: {}", madsim::plugin::node(), line.0)
        });
        self.record.scan_untimed("a node", "log", line.0.as_bytes());
    }

    fn enter(&self, _: &Id) {}

    fn exit(&self, _: &Id) {}
}

/// The text of a log line with the values of all its fields.
struct LogLine(String);

impl Visit for LogLine {
    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        // Writing to a string never fails.
        let _ = write!(self.0, " {}={value:?}", field.name());
    }
}
