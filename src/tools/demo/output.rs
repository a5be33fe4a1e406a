//! Prints each event of the demo as one aligned, human-readable line, or as JSON.

use std::io::{self, IsTerminal, Write};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clock::WallTime;
use serde_json::{Value, json};
use user_text::terminal::escape;

use super::DemoError;
use super::mqtt_client::Message;

/// Whether the output is coloured.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Style {
    /// Plain text without escape sequences.
    Plain,
    /// Text with ANSI colour escape sequences.
    Coloured,
}

/// The two sides of a network partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Side {
    /// The part of the split cluster that contains the majority of the nodes.
    Left,
    /// The isolated node.
    Right,
}

/// Indentation of the right-hand column, which shows the isolated node's messages. Measured in
/// characters from the start of the left-hand column. A long message in the left-hand column can
/// overflow into the right-hand column, because each line holds only one message.
const RIGHT: usize = 30;
/// Maximum width of the text that `tern demo --split` prints on one line, in characters. The width
/// includes the indentation. With the timestamp and the node name added, a line is then at most 100
/// characters long.
const TEXT_MAX: usize = 82;

/// The output format of the demo: text or JSON.
#[derive(Clone, Copy, Debug)]
pub(super) struct Output {
    style: Style,
    json: bool,
}

impl Output {
    /// Creates a printer for standard output, which uses colours if the output is a terminal.
    pub(super) fn new(json: bool) -> Self {
        let colour = io::stdout().is_terminal() && std::env::var_os("NO_COLOR").is_none();
        Self { style: if colour { Style::Coloured } else { Style::Plain }, json }
    }

    /// Prints an MQTT event.
    pub(super) fn event(self, event: &Event) -> Result<(), DemoError> {
        match self.json {
            true => say(&escape(&json!({"event": event.kind, "body": event.body}).to_string())),
            false => say(&event.line(self.style)),
        }
    }

    /// Prints a downlink or an acknowledgement that a device has received.
    pub(super) fn heard(self, time: &str, device: &str, what: &str) -> Result<(), DemoError> {
        match self.json {
            true => say(&json!({"heard": what.trim_end(), "device": device}).to_string()),
            false => say(&row(time, "heard", device, what, self.style)),
        }
    }

    /// Prints the column headings for the two sides of the network partition.
    pub(super) fn heads(self, left: &str, right: &str) -> Result<(), DemoError> {
        self.text(&format!("{:14}{left:RIGHT$}{right}", ""))
    }

    /// Prints a message from a node. Each side of the network partition has its own column and
    /// colour.
    pub(super) fn side(
        self,
        time: &str,
        side: Side,
        node: &str,
        what: &str,
    ) -> Result<(), DemoError> {
        if self.json {
            return say(&json!({"node": node, "says": what}).to_string());
        }
        let (on, off) = match (self.style, side) {
            (Style::Plain, _) => ("", ""),
            (Style::Coloured, Side::Left) => ("\x1b[36m", "\x1b[0m"),
            (Style::Coloured, Side::Right) => ("\x1b[33m", "\x1b[0m"),
        };
        let space = if side == Side::Left { 0 } else { RIGHT };
        let room = TEXT_MAX - space;
        let what = match what.char_indices().nth(room) {
            Some(_) => format!("{}..", what.chars().take(room - 2).collect::<String>()),
            None => what.to_owned(),
        };
        say(&format!("{time}  {:space$}{on}{node}  {what}{off}", ""))
    }

    /// Prints a note about the demo's progress, for example that a node was killed.
    pub(super) fn note(self, text: &str, json: &Value) -> Result<(), DemoError> {
        let (on, off) = match self.style {
            Style::Plain => ("", ""),
            Style::Coloured => ("\x1b[1m", "\x1b[0m"),
        };
        if self.json { say(&json.to_string()) } else { say(&format!("{on}{text}{off}")) }
    }

    /// Prints a line of human-readable text. Prints nothing in JSON mode.
    pub(super) fn text(self, text: &str) -> Result<(), DemoError> {
        if self.json { Ok(()) } else { say(text) }
    }

    /// Prints an empty line, unless the output is JSON.
    pub(super) fn blank(self) -> Result<(), DemoError> {
        self.text("")
    }
}

/// Writes a line to standard output. If the reader has closed the pipe, returns an error that ends
/// the demo.
fn say(text: &str) -> Result<(), DemoError> {
    let mut out = io::stdout().lock();
    let written = writeln!(out, "{text}").and_then(|()| out.flush());
    written.map_err(|source| DemoError::Io { what: "standard output", source })
}

/// An event that the demo's MQTT subscriber has received: its type and its JSON body.
#[derive(Clone, Debug)]
pub(super) struct Event {
    /// The event type: `up`, `join`, and so on.
    pub(super) kind: String,
    /// The event's JSON body.
    pub(super) body: Value,
}

impl Event {
    /// Parses an MQTT message as an event. Returns `None` if the message is not an event.
    pub(super) fn read(message: &Message) -> Option<Self> {
        let (_, kind) = message.topic.rsplit_once("/event/")?;
        let body = serde_json::from_slice(&message.payload).ok()?;
        Some(Self { kind: kind.to_owned(), body })
    }

    /// Returns a string field of the event, or an empty string if the field is missing.
    pub(super) fn text(&self, pointer: &str) -> &str {
        self.body.pointer(pointer).and_then(Value::as_str).unwrap_or_default()
    }

    fn number(&self, pointer: &str) -> i64 {
        self.body.pointer(pointer).and_then(Value::as_i64).unwrap_or_default()
    }

    /// Returns the frame counter of an uplink event.
    pub(super) fn fcnt(&self) -> u32 {
        u32::try_from(self.number("/fCnt")).unwrap_or_default()
    }

    fn is(&self, pointer: &str) -> bool {
        self.body.pointer(pointer).and_then(Value::as_bool).unwrap_or_default()
    }

    /// Formats the event as one line: time of day, event type, device name and type-specific
    /// details.
    fn line(&self, style: Style) -> String {
        let time = self.text("/time").get(11..).unwrap_or_default().trim_end_matches('Z');
        let device = self.text("/deviceInfo/deviceName");
        let what = match self.kind.as_str() {
            "join" => format!("has the address {}", self.text("/devAddr")),
            "up" => self.uplink(),
            "txack" if self.text("/txInfo/timing/delay/delay") == "0s" => format!(
                "#{:<4} class C downlink sent by {}",
                self.number("/fCntDown"),
                self.text("/gatewayId")
            ),
            "txack" if self.body.pointer("/txInfo/timing/gpsEpoch").is_some() => format!(
                "#{:<4} class B downlink sent by {} in a ping slot",
                self.number("/fCntDown"),
                self.text("/gatewayId")
            ),
            "txack" => format!(
                "#{:<4} downlink sent by {} {} s after the uplink",
                self.number("/fCntDown"),
                self.text("/gatewayId"),
                self.text("/txInfo/timing/delay/delay").trim_end_matches('s'),
            ),
            "ack" if self.is("/acknowledged") => {
                format!("#{:<4} downlink acknowledged by the device", self.number("/fCntDown"))
            }
            "ack" => format!("#{:<4} downlink NOT acknowledged", self.number("/fCntDown")),
            "status" => format!("link margin {} dB", self.number("/margin")),
            _ => format!("{} {}", self.text("/code"), self.text("/description")),
        };
        row(time, &self.kind, device, &what, style)
    }

    fn uplink(&self) -> String {
        let data = STANDARD.decode(self.text("/data")).unwrap_or_default();
        let best = self.body.pointer("/rxInfo").and_then(Value::as_array).map(|all| {
            let rssi = all.iter().filter_map(|one| one.get("rssi")?.as_i64()).max();
            (all.len(), rssi.unwrap_or_default())
        });
        let (gateways, rssi) = best.unwrap_or_default();
        format!(
            "#{:<4} {:<24} {:<9}  SF{:<2}  {gateways} gateway{}  {rssi} dBm",
            self.number("/fCnt"),
            readable(&data),
            if self.is("/confirmed") { "confirmed" } else { "" },
            self.number("/txInfo/modulation/lora/spreadingFactor"),
            if gateways == 1 { " " } else { "s" },
        )
    }
}

/// Formats one line of output. The `kind` argument is the line's label, usually an event type such
/// as `up`. The label `heard` means that a simulated device has received a downlink.
fn row(time: &str, kind: &str, device: &str, what: &str, style: Style) -> String {
    let (on, off) = match (style, kind) {
        (Style::Plain, _) => ("", ""),
        (Style::Coloured, "join") => ("\x1b[32m", "\x1b[0m"),
        (Style::Coloured, "up") => ("\x1b[36m", "\x1b[0m"),
        (Style::Coloured, "ack" | "txack") => ("\x1b[33m", "\x1b[0m"),
        (Style::Coloured, "heard") => ("\x1b[2m", "\x1b[0m"),
        (Style::Coloured, _) => ("\x1b[35m", "\x1b[0m"),
    };
    let [time, kind, device, what] = [time, kind, device, what.trim_end()].map(escape);
    format!("{time:<12.12}  {on}{kind:<6}{off}  {device:<16}  {what}")
}

/// Formats the time of day, with millisecond precision.
pub(super) fn time_of_day(wall: WallTime) -> String {
    let wall = wall.to_string();
    format!("{:<12.12}", wall.get(11..).unwrap_or_default().trim_end_matches('Z'))
}

/// Formats `data` as a quoted string if all of it is printable text, and in hexadecimal otherwise.
pub(super) fn readable(data: &[u8]) -> String {
    match std::str::from_utf8(data) {
        Ok(text) if !text.is_empty() && !text.contains(char::is_control) => format!("\"{text}\""),
        _ => hex::encode(data),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(kind: &str, body: &str) -> Event {
        let topic = format!("application/a/device/b/event/{kind}");
        let payload = bytes::Bytes::copy_from_slice(body.as_bytes());
        Event::read(&Message { topic, payload }).unwrap()
    }

    #[test]
    fn one_line_says_who_what_and_how() {
        let up = event(
            "up",
            r#"{"time":"2026-11-20T18:00:01.250Z","deviceInfo":{"deviceName":"front-door"},
                "fCnt":3,"confirmed":true,"data":"b3Blbg==","rxInfo":[{"rssi":-80},{"rssi":-71}],
                "txInfo":{"modulation":{"lora":{"spreadingFactor":7}}}}"#,
        );
        assert_eq!(
            up.line(Style::Plain),
            "18:00:01.250  up      front-door        #3    \"open\"                   \
             confirmed  SF7   2 gateways  -71 dBm"
        );
        assert!(up.line(Style::Coloured).contains("\x1b[36mup    \x1b[0m"));
        // A field that is missing from the JSON object is read as its default value.
        let ack = event("ack", r#"{"time":"2026-11-20T18:00:01Z","deviceInfo":{}}"#);
        assert!(ack.line(Style::Plain).ends_with("#0    downlink NOT acknowledged"));
        let log = event("log", r#"{"code":"UPLINK_MIC","description":"MIC wrong"}"#);
        assert!(log.line(Style::Plain).ends_with("UPLINK_MIC MIC wrong"));
    }

    #[test]
    fn other_messages_are_no_events() {
        for (topic, payload) in [("a/command/down", "{}"), ("a/event/up", "{"), ("", "{}")] {
            let payload = bytes::Bytes::copy_from_slice(payload.as_bytes());
            assert!(Event::read(&Message { topic: topic.into(), payload }).is_none());
        }
        assert_eq!(readable(&[0, 255]), "00ff");
        assert_eq!(readable(&[]), "");
    }
}
