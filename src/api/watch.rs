//! The live view, a real-time activity feed for operators. The live view shows a line for each
//! frame. The feed also shows other events of interest, such as an unknown gateway or a refused
//! MQTT connection. Each line of the live view says what happened, what the server decided, and
//! what the operator can do about the event.
//!
//! The live view is only meant for people, and the server never bases a decision on it. Each
//! category of line, such as `uplink` or `mqtt`, has its own rate limit. If the rate limit drops
//! lines, a later line reports how many were dropped. The node's API component keeps the most
//! recent lines in memory.

use std::collections::BTreeMap;

use clock::{Instant, Now, WallTime};
use lorawan::{DevAddr, DevEui, GatewayEui};
use serde::Serialize;

/// Maximum number of lines of one kind that the live view shows in one second.
const LINES_PER_SECOND: u32 = 50;
/// Maximum length of a message in the operator's activity feed, in characters. Without a length
/// limit, a line could quote arbitrarily long input from an unknown sender.
const VERDICT_MAX: usize = 300;

/// The severity of a line in the live view.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum WatchLevel {
    /// The event is part of normal operation.
    Good,
    /// The line is informational and needs no action from the operator.
    Note,
    /// The line reports a problem that the operator should solve.
    Bad,
}

/// One line of the live view.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct WatchLine {
    /// Time of the event that the line describes.
    pub time: WallTime,
    /// The category of the event: `uplink`, `join`, `downlink`, `gateway`, `mqtt` or `http`.
    pub kind: &'static str,
    /// The severity of the event.
    pub level: WatchLevel,
    /// The gateway involved in the event.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gateway_id: Option<GatewayEui>,
    /// The device involved in the event.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dev_eui: Option<DevEui>,
    /// The device address (DevAddr) involved in the event.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dev_addr: Option<DevAddr>,
    /// The text of the line, which says what happened and what the server decided.
    pub verdict: String,
    /// What the operator can do about the event.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub remedy: Option<String>,
}

impl WatchLine {
    /// Creates a line for the operator's activity feed, with no associated device or gateway.
    ///
    /// * `verdict`: the message to display. The message is truncated to 300 characters. Control
    ///   characters in the message are replaced, because the reader's terminal could interpret them
    ///   as commands.
    pub fn new(now: Now, kind: &'static str, level: WatchLevel, verdict: String) -> Self {
        Self {
            time: now.wall,
            kind,
            level,
            gateway_id: None,
            dev_eui: None,
            dev_addr: None,
            verdict: printable(&verdict),
            remedy: None,
        }
    }

    /// Prefixes the message with the name of the device or gateway.
    pub fn name(&mut self, who: &str) {
        self.verdict = printable(&format!("{who}: {}", self.verdict));
    }
}

/// Truncates a string to [`VERDICT_MAX`] characters, and replaces its control characters.
fn printable(text: &str) -> String {
    let shown = |letter: char| if letter.is_control() { '\u{FFFD}' } else { letter };
    text.chars().take(VERDICT_MAX).map(shown).collect()
}

/// The rate limiter for the operator's activity feed.
#[derive(Debug, Default)]
pub struct Watch {
    rates: BTreeMap<&'static str, Rate>,
}

#[derive(Debug)]
struct Rate {
    since: Instant,
    passed: u32,
    dropped: u64,
}

impl Watch {
    /// Applies the rate limit to `line`, and returns whatever should be displayed now. The new line
    /// is dropped if lines of its kind have already reached the rate limit for the current second.
    /// If lines were dropped in the previous one-second period, the returned list starts with a
    /// note such as "5 more lines of this kind were not shown".
    pub fn add(&mut self, now: Now, line: WatchLine) -> Vec<WatchLine> {
        let rate = self.rates.entry(line.kind).or_insert(Rate {
            since: now.instant,
            passed: 0,
            dropped: 0,
        });
        let mut shown = Vec::new();
        if now.instant.since(rate.since).as_secs() >= 1 {
            if rate.dropped > 0 {
                let text = format!("{} more lines of this kind were not shown", rate.dropped);
                shown.push(WatchLine::new(now, line.kind, WatchLevel::Note, text));
            }
            *rate = Rate { since: now.instant, passed: 0, dropped: 0 };
        }
        if rate.passed >= LINES_PER_SECOND {
            rate.dropped += 1;
        } else {
            rate.passed += 1;
            shown.push(line);
        }
        shown
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(millis: u64) -> Now {
        Now { instant: Instant::from_millis(millis), wall: WallTime::UNIX_EPOCH }
    }

    fn line(kind: &'static str) -> WatchLine {
        WatchLine::new(at(0), kind, WatchLevel::Note, "x".into())
    }

    #[test]
    fn a_verdict_that_quotes_a_stranger_is_cut_and_commands_no_terminal() {
        let verdict = format!("a/\u{1b}[2J\n{}", "x".repeat(60_000));
        let line = WatchLine::new(at(0), "mqtt", WatchLevel::Bad, verdict);
        assert!(line.verdict.starts_with("a/\u{FFFD}[2J\u{FFFD}xxx"));
        assert_eq!(line.verdict.chars().count(), 300);
    }

    #[test]
    fn a_line_says_first_who_it_is_about() {
        let mut line = line("uplink");
        line.name("room-5\u{7}");
        assert_eq!(line.verdict, "room-5\u{FFFD}: x");
    }

    #[test]
    fn a_flood_of_one_kind_is_counted_and_another_kind_still_shows() {
        let mut watch = Watch::default();
        let shown: usize = (0..10_000).map(|_| watch.add(at(0), line("uplink")).len()).sum();
        assert_eq!(shown, 50);
        assert_eq!(watch.add(at(10), line("join")).len(), 1);
        let after = watch.add(at(1_000), line("uplink"));
        assert_eq!(after[0].verdict, "9950 more lines of this kind were not shown");
        assert_eq!(after.len(), 2);
    }
}
