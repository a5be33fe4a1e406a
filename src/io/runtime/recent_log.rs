//! Keeps the last lines of the process's log in memory, so that an administrator can read them
//! through any member.
//!
//! Lines below the level `info` are not kept, whatever `log.level` says: they can quote frames and
//! log entries. The same holds for openraft's lines below `error`.

use std::collections::VecDeque;
use std::sync::{Mutex, PoisonError};
use std::time::{SystemTime, UNIX_EPOCH};

use clock::WallTime;
use reports::{MemberLog, MemberLogLine};
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::fmt::FormatFields as _;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::layer::{Context, Layer};

/// Number of lines that are kept.
const LINES_MAX: usize = 500;
/// A longer message is cut. The whole log thus fits into one message between members.
const MESSAGE_BYTES_MAX: usize = 1_000;

/// A process has one log, also when its node restarts to join another cluster.
static RING: Mutex<Ring> = Mutex::new(Ring::new());

/// The layer of a `tracing` subscriber that records the recent log.
#[derive(Clone, Copy, Debug)]
pub struct RecentLog;

impl<S: Subscriber> Layer<S> for RecentLog {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let severity = match *event.metadata().level() {
            Level::ERROR => "error",
            _ if event.metadata().target().starts_with("openraft") => return,
            Level::WARN => "warn",
            Level::INFO => "info",
            _ => return,
        };
        let mut message = String::new();
        if user_text::terminal::LogFields.format_fields(Writer::new(&mut message), event).is_err() {
            "a line could not be formatted".clone_into(&mut message);
        }
        let since_1970 = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let time = WallTime::UNIX_EPOCH.saturating_add(since_1970);
        RING.lock().unwrap_or_else(PoisonError::into_inner).push(time, severity, message);
    }
}

/// Returns the kept lines whose sequence number is above `sequence`.
pub(crate) fn after(sequence: u64) -> MemberLog {
    RING.lock().unwrap_or_else(PoisonError::into_inner).after(sequence)
}

struct Ring {
    lines: VecDeque<MemberLogLine>,
    /// Sequence number of the last line that was discarded.
    discarded: u64,
}

impl Ring {
    const fn new() -> Self {
        Self { lines: VecDeque::new(), discarded: 0 }
    }

    fn last(&self) -> u64 {
        self.lines.back().map_or(0, |line| line.sequence)
    }

    fn push(&mut self, time: WallTime, severity: &str, mut message: String) {
        if message.len() > MESSAGE_BYTES_MAX {
            message = format!("{}…", &message[..message.floor_char_boundary(MESSAGE_BYTES_MAX)]);
        }
        // Sequence numbers follow the clock, so that a reader's position outlasts a restart.
        let sequence = u64::try_from(time.unix_micros()).unwrap_or(0).max(self.last() + 1);
        if self.lines.len() >= LINES_MAX {
            self.discarded = self.lines.pop_front().map_or(0, |line| line.sequence);
        }
        let severity = severity.to_owned();
        self.lines.push_back(MemberLogLine { sequence, time, severity, message });
    }

    fn after(&self, sequence: u64) -> MemberLog {
        // A position ahead of all lines is from an earlier process, whose clock was ahead.
        let sequence = if sequence > self.last() { 0 } else { sequence };
        let lines = self.lines.iter().filter(|line| line.sequence > sequence).cloned().collect();
        MemberLog { lines, next: self.last(), missed: sequence < self.discarded }
    }
}

#[cfg(test)]
mod tests {
    use tracing_subscriber::layer::SubscriberExt as _;

    use super::*;

    #[test]
    fn the_ring_is_bounded_and_tells_a_reader_what_it_has_missed() {
        let (mut ring, time) = (Ring::new(), WallTime::from_unix_secs(1));
        ring.push(time, "info", "ü".repeat(MESSAGE_BYTES_MAX));
        let first = ring.after(0);
        assert_eq!(first.lines[0].message.len(), MESSAGE_BYTES_MAX + '…'.len_utf8());
        (0..LINES_MAX).for_each(|line| ring.push(time, "info", line.to_string()));
        let rest = ring.after(first.next);
        assert_eq!((rest.lines.len(), rest.missed), (LINES_MAX, false));
        assert!(ring.after(rest.next).lines.is_empty());
        ring.push(time, "info", "one more".to_owned());
        assert!(ring.after(first.next).missed);
        assert_eq!(ring.after(u64::MAX).lines.len(), LINES_MAX);
    }

    #[test]
    fn only_lines_for_operators_are_kept_and_each_is_escaped() {
        tracing::subscriber::with_default(tracing_subscriber::registry().with(RecentLog), || {
            tracing::debug!("a frame");
            tracing::warn!(target: "openraft::core", "an entry");
            tracing::warn!(client = %"a\nb", "refused");
        });
        let lines = after(0).lines.into_iter().map(|line| (line.severity, line.message));
        let expected = ("warn".to_owned(), r"refused client=a\u000ab".to_owned());
        assert_eq!(lines.collect::<Vec<_>>(), [expected]);
    }
}
