//! Serializes a simulation's timeline into the format that the HTML page's JavaScript expects.
//!
//! The timeline data is a single JSON object. In the JSON, trace events and messages are stored in
//! columnar form, with one array per field. Enum values are encoded as indexes into lists of names.
//! Participants are identified by their row on the timeline, and times are in nanoseconds. The JSON
//! is embedded in a `<script>` element of the HTML page. The [`ScriptSafe`] formatter escapes `<`,
//! `>`, `&` and the Unicode line and paragraph separators, so that a string in the JSON cannot
//! break the surrounding HTML.

use std::io::{self, Write};
use std::time::Duration;

use serde::Serialize;
use serde_json::ser::{CompactFormatter, Formatter};

use super::downsample::Gap;
use super::model::{EventKind, LaneKind, SpanKind, Verdict};
use super::{Arrow, Event, LaneId, Picture};

/// A JSON formatter whose output is safe to embed in an HTML `<script>` element. The formatter
/// escapes every character that could close the `<script>` element, open an HTML comment or break a
/// line.
#[derive(Default)]
struct ScriptSafe(CompactFormatter);

impl Formatter for ScriptSafe {
    fn write_string_fragment<W: ?Sized + Write>(
        &mut self,
        writer: &mut W,
        fragment: &str,
    ) -> io::Result<()> {
        let dangerous = ['<', '>', '&', '\u{2028}', '\u{2029}'];
        for part in fragment.split_inclusive(dangerous) {
            match part.char_indices().next_back() {
                Some((at, last)) if dangerous.contains(&last) => {
                    self.0.write_string_fragment(writer, &part[..at])?;
                    write!(writer, "\\u{:04x}", u32::from(last))?;
                }
                _ => self.0.write_string_fragment(writer, part)?,
            }
        }
        Ok(())
    }
}

/// Writes the timeline data as JSON.
pub(super) fn write(picture: &Picture, out: &mut dyn Write) -> io::Result<()> {
    let mut json = serde_json::Serializer::with_formatter(&mut *out, ScriptSafe::default());
    Data::of(picture).serialize(&mut json).map_err(io::Error::from)
}

/// Converts a time to nanoseconds. A JavaScript number can represent a nanosecond count exactly for
/// durations of up to a hundred days.
fn ns(at: Duration) -> u64 {
    u64::try_from(at.as_nanos()).unwrap_or(u64::MAX)
}

/// The JSON object that holds the data for a simulation's timeline page.
#[derive(Serialize)]
struct Data<'a> {
    end: u64,
    lane_kinds: Vec<&'static str>,
    event_kinds: Vec<&'static str>,
    verdicts: Vec<&'static str>,
    span_kinds: Vec<&'static str>,
    lanes: Vec<(&'a str, usize)>,
    events: Events<'a>,
    arrows: Arrows<'a>,
    spans: Vec<SpanRow<'a>>,
    violations: Vec<ViolationRow<'a>>,
    thinned_events: Vec<GapRow>,
    thinned_arrows: Vec<GapRow>,
}

/// The JSON form of a time interval, such as the duration of a fault. The tuple holds the start
/// time, the end time, the kind, the timeline rows and the label. The end time is null if the
/// interval never ended.
type SpanRow<'a> = (u64, Option<u64>, usize, Vec<u16>, &'a str);
/// The JSON form of a violation: its time, the invariant's name, the affected timeline rows and the
/// description.
type ViolationRow<'a> = (u64, &'a str, Vec<u16>, &'a str);
/// Describes a part of the timeline where some trace events or messages were omitted. The tuple is
/// serialized as JSON. The three elements are the start time, the end time and the number of
/// omitted items.
type GapRow = (u64, u64, u64);

#[derive(Serialize)]
struct Events<'a> {
    at: Vec<u64>,
    lane: Vec<u16>,
    kind: Vec<usize>,
    text: Vec<&'a str>,
}

#[derive(Serialize)]
struct Arrows<'a> {
    sent: Vec<u64>,
    arrived: Vec<Option<u64>>,
    from: Vec<u16>,
    to: Vec<u16>,
    verdict: Vec<usize>,
    label: Vec<&'a str>,
    detail: Vec<&'a str>,
}

impl<'a> Data<'a> {
    fn of(picture: &'a Picture) -> Self {
        let rows = |lanes: &[LaneId]| lanes.iter().map(|lane| picture.row(*lane)).collect();
        Self {
            end: ns(picture.end),
            lane_kinds: LaneKind::ALL.iter().map(|kind| kind.name()).collect(),
            event_kinds: EventKind::ALL.iter().map(|kind| kind.name()).collect(),
            verdicts: Verdict::ALL.iter().map(|verdict| verdict.name()).collect(),
            span_kinds: SpanKind::ALL.iter().map(|kind| kind.name()).collect(),
            lanes: picture
                .lanes
                .iter()
                .map(|lane| (lane.name.as_str(), lane.kind as usize))
                .collect(),
            events: Events::of(picture),
            arrows: Arrows::of(picture),
            spans: picture
                .spans
                .iter()
                .map(|span| {
                    let kind = span.kind as usize;
                    (ns(span.from), span.to.map(ns), kind, rows(&span.lanes), span.label.as_str())
                })
                .collect(),
            violations: picture
                .violations
                .iter()
                .map(|found| {
                    let lanes = rows(&found.lanes);
                    (ns(found.at), found.checker.as_str(), lanes, found.text.as_str())
                })
                .collect(),
            thinned_events: stretches(&picture.events.stretches()),
            thinned_arrows: stretches(&picture.arrows.stretches()),
        }
    }
}

fn stretches(all: &[Gap]) -> Vec<GapRow> {
    all.iter().map(|stretch| (ns(stretch.from), ns(stretch.to), stretch.left_out)).collect()
}

impl<'a> Events<'a> {
    fn of(picture: &'a Picture) -> Self {
        let mut all: Vec<&Event> =
            picture.events.entries().iter().map(|entry| &entry.item).collect();
        // The page's JavaScript uses binary search, so the events must be sorted by time. Events
        // with the same timestamp stay in the order in which the simulator added them.
        all.sort_by_key(|event| event.at);
        Self {
            at: all.iter().map(|event| ns(event.at)).collect(),
            lane: all.iter().map(|event| picture.row(event.lane)).collect(),
            kind: all.iter().map(|event| event.kind as usize).collect(),
            text: all.iter().map(|event| event.text.as_str()).collect(),
        }
    }
}

impl<'a> Arrows<'a> {
    fn of(picture: &'a Picture) -> Self {
        let mut all: Vec<&Arrow> =
            picture.arrows.entries().iter().map(|entry| &entry.item).collect();
        all.sort_by_key(|arrow| arrow.sent_at);
        Self {
            sent: all.iter().map(|arrow| ns(arrow.sent_at)).collect(),
            arrived: all.iter().map(|arrow| arrow.arrived_at.map(ns)).collect(),
            from: all.iter().map(|arrow| picture.row(arrow.from)).collect(),
            to: all.iter().map(|arrow| picture.row(arrow.to)).collect(),
            verdict: all.iter().map(|arrow| arrow.verdict as usize).collect(),
            label: all.iter().map(|arrow| arrow.label.as_str()).collect(),
            detail: all.iter().map(|arrow| arrow.detail.as_str()).collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn harmless(text: &str) -> String {
        let mut out = Vec::new();
        let mut json = serde_json::Serializer::with_formatter(&mut out, ScriptSafe::default());
        text.serialize(&mut json).unwrap();
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn json_cannot_leave_its_script_element_and_means_the_same() {
        for text in [
            "</script><script>alert(1)</script>",
            "<!-- <script>",
            "]]>&amp;",
            "a\u{2028}b\u{2029}c",
            "quotes \" and \\ and \u{0} and \u{1f}",
            "Grüße, 電波, 📡",
            "",
            "<",
        ] {
            let json = harmless(text);
            let dangerous = ['<', '>', '&', '\u{2028}', '\u{2029}', '\n'];
            assert!(!json.contains(dangerous), "{json}");
            assert_eq!(serde_json::from_str::<String>(&json).unwrap(), text);
        }
        assert_eq!(harmless("</script>"), "\"\\u003c/script\\u003e\"");
    }
}
