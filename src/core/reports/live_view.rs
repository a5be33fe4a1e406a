//! The lines of the live view, which `tern watch` prints.

use clock::{Now, WallTime};
use lorawan::{DevAddr, DevEui, GatewayEui};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::schema::Time;

/// Maximum length of a message in the operator's activity feed, in characters. Without a length
/// limit, a line could quote arbitrarily long input from an unknown sender.
const VERDICT_MAX: usize = 300;

/// The severity of a line in the live view (`tern watch`).
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "lowercase")]
pub enum WatchLevel {
    /// Normal operation.
    Good,
    /// For information only.
    #[default]
    Note,
    /// A problem that the operator should fix.
    Bad,
}

/// One line of the live view, which `tern watch` prints. Each line says what happened and how the
/// server handled it, and can suggest an action to the operator.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct WatchLine {
    /// Time of the event that the line describes.
    #[schemars(with = "Time")]
    pub time: WallTime,
    /// Subject of the line: `uplink`, `join`, `downlink`, `gateway`, `mqtt`, `node` or `http`.
    pub kind: String,
    /// The severity of this line.
    pub level: WatchLevel,
    /// EUI of the gateway involved in the reported activity.
    #[schemars(with = "Option<String>")]
    pub gateway_id: Option<GatewayEui>,
    /// DevEUI of the device involved in the reported activity.
    #[schemars(with = "Option<String>")]
    pub dev_eui: Option<DevEui>,
    /// Address (DevAddr) of the device involved in the reported activity.
    #[schemars(with = "Option<String>")]
    pub dev_addr: Option<DevAddr>,
    /// A human-readable message that says what happened and how the server handled it. Example:
    /// "join from 70b3d57ed0001234: unknown DevEUI".
    pub verdict: String,
    /// A suggested action for the operator. Example: "tern device add 70b3d57ed0001234 --app-key
    /// KEY".
    pub remedy: Option<String>,
}

/// One line of `tern watch` output, with its sequence number.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct WatchItem {
    /// Sequence number of this line of `tern watch` output. Sequence numbers start at 1 each time
    /// the node boots.
    pub sequence: u64,
    /// The content of the line.
    #[serde(flatten)]
    pub line: WatchLine,
}

/// One page of `tern watch` output, ordered by sequence number.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct WatchPage {
    /// The lines in this page of results.
    pub lines: Vec<WatchItem>,
    /// The value to pass as `after` to fetch the next page. The `next` field is null if a request
    /// without an `after` parameter timed out before there was any activity to report.
    #[schemars(with = "Option<u64>")]
    pub next: u64,
    /// Number of lines that the client missed because the node had already discarded them from its
    /// buffer.
    pub missed: u64,
}

impl WatchLine {
    /// Creates a line for the operator's activity feed, with no associated device or gateway.
    ///
    /// * `verdict`: the message to display. The message is truncated to 300 characters. Control
    ///   characters in the message are replaced, because the reader's terminal could interpret them
    ///   as commands.
    pub fn new(now: Now, kind: &str, level: WatchLevel, verdict: String) -> Self {
        Self {
            time: now.wall,
            kind: kind.to_owned(),
            level,
            gateway_id: None,
            dev_eui: None,
            dev_addr: None,
            verdict: printable(verdict),
            remedy: None,
        }
    }

    /// Prefixes the message with the name of the device or gateway.
    pub fn name(&mut self, who: &str) {
        self.verdict = printable([who, ": ", &self.verdict].concat());
    }
}

/// Truncates a string to [`VERDICT_MAX`] characters, and replaces its control characters.
fn printable(text: String) -> String {
    // Each frame has a line, and nearly all of them are fine as they are.
    if text.len() <= VERDICT_MAX && !has_control(&text) {
        return text;
    }
    let shown = |letter: char| if letter.is_control() { '\u{FFFD}' } else { letter };
    text.chars().take(VERDICT_MAX).map(shown).collect()
}

/// The controls from U+0080 on begin with the byte 0xC2, like a few signs such as `°`.
fn has_control(text: &str) -> bool {
    let may_have = text.bytes().any(|byte| byte.is_ascii_control() || byte == 0xC2);
    may_have && text.contains(char::is_control)
}

#[cfg(test)]
mod tests {
    use clock::Instant;

    use super::*;

    const NOW: Now = Now { instant: Instant::ZERO, wall: WallTime::UNIX_EPOCH };

    #[test]
    fn a_verdict_that_quotes_a_stranger_is_cut_and_commands_no_terminal() {
        let verdict = format!("a/\u{1b}[2J\n{}", "x".repeat(60_000));
        let line = WatchLine::new(NOW, "mqtt", WatchLevel::Bad, verdict);
        assert!(line.verdict.starts_with("a/\u{FFFD}[2J\u{FFFD}xxx"));
        assert_eq!(line.verdict.chars().count(), 300);
    }

    #[test]
    fn a_line_says_first_who_it_is_about() {
        let mut line = WatchLine::new(NOW, "uplink", WatchLevel::Note, "x".into());
        line.name("room-5\u{7}");
        assert_eq!(line.verdict, "room-5\u{FFFD}: x");
        line.name("5 °C\u{9b}");
        assert_eq!(line.verdict, "5 °C\u{FFFD}: room-5\u{FFFD}: x");
    }
}
