//! Prints the records of frames, for `tern watch --frames` and `tern watch --frame ID`.

use api::http::ResponseFormat;
use api::wire::{Frame, FrameAttempt, FrameKind, FramePage, FrameReception, WatchLine};
use api::{FrameFilter, ops};
use client::{CliError, Client, Reply};

use super::{check_stream, print_verdict};
use crate::lists::with_json;
use crate::print::{Colour, Printer, clean};

/// Tells the user on standard error what a feed of the whole cluster lacks.
#[derive(Debug, Default)]
pub(super) struct Gaps {
    unreachable: Vec<String>,
}

impl Gaps {
    /// * `items`: what the page holds, like `frames`.
    pub(super) fn report(&mut self, unreachable: &[String], missed: u64, items: &str) {
        let unreachable: Vec<_> = unreachable.iter().map(|node| clean(node)).collect();
        for node in unreachable.iter().filter(|node| !self.unreachable.contains(node)) {
            eprintln!("{node} does not answer: its {items} are not shown");
        }
        for node in self.unreachable.iter().filter(|node| !unreachable.contains(node)) {
            eprintln!("{node} is not missing any more");
        }
        if missed > 0 {
            eprintln!("{missed} {items} were missed: they came faster than they were read");
        }
        self.unreachable = unreachable;
    }
}

/// Prints all fields of one frame.
pub(super) fn show(id: &str, client: &Client, out: &Printer) -> Result<(), CliError> {
    let is_live = id.starts_with(|letter: char| letter.is_ascii_digit())
        && id.chars().all(|letter| matches!(letter, '0'..='9' | '-' | '.'));
    let is_key = |key: &str| key.chars().all(|letter| letter.is_ascii_hexdigit() || letter == '-');
    if !is_live && !id.strip_prefix("h-").is_some_and(is_key) {
        return Err(CliError::Usage("--frame: give an ID like 1-3-4711".to_owned()));
    }
    out.object(&client.call(ops::GetFrame(id.into()))?.json)
}

/// Prints the last frames of the cluster, and then each new one.
pub(super) fn follow(filter: FrameFilter, client: &Client, out: &Printer) -> Result<(), CliError> {
    let mut gaps = Gaps::default();
    client.follow(ops::ListFrames(filter), ResponseFormat::FrameStream, |page: Reply<FramePage>| {
        check_stream(&page.json)?;
        gaps.report(&page.unreachable, page.missed, "frames");
        let newest_first = with_json(page.body.frames, &page.json["frames"]);
        newest_first.iter().rev().try_for_each(|frame| print_frame(frame, out))
    })
}

fn print_frame(frame: &Reply<Frame>, out: &Printer) -> Result<(), CliError> {
    if out.json {
        return out.object(&frame.json);
    }
    let name = frame.device_name.as_ref().map(|name| format!("{}: ", clean(name)));
    print_verdict(&headline(frame), &name.unwrap_or_default(), out)?;
    let indented = |colour, line: &str| out.coloured(&[(colour, &format!("          {line}"))]);
    details(frame).iter().try_for_each(|line| indented(Colour::Dim, line))?;
    let Some(answer) = &frame.answer else { return Ok(()) };
    if !answer.sent {
        indented(Colour::Red, &answer.verdict)?;
    }
    match &answer.remedy {
        Some(remedy) => indented(Colour::Plain, &format!("-> {remedy}")),
        None => Ok(()),
    }
}

fn headline(frame: &Frame) -> WatchLine {
    let kind = match frame.kind {
        FrameKind::Uplink => "uplink",
        FrameKind::Join => "join",
        FrameKind::Other => "other",
    };
    WatchLine {
        time: frame.time,
        kind: kind.into(),
        level: frame.level,
        verdict: frame.verdict.clone(),
        remedy: frame.remedy.clone(),
        ..WatchLine::default()
    }
}

/// Returns one line for the frame, one for each reception, and one for each request to a gateway.
fn details(frame: &Frame) -> Vec<String> {
    let mut lines = vec![format!("frame {}, decided by {}", frame.id, frame.node)];
    for FrameReception { gateway_id, frequency, data_rate, rssi, snr, .. } in &frame.receptions {
        let channel = channel(*frequency, data_rate);
        let rssi = rssi.map(|rssi| format!(", {rssi} dBm")).unwrap_or_default();
        let snr = snr.map(|snr| format!(", SNR {snr} dB")).unwrap_or_default();
        lines.push(format!("heard by {gateway_id}, {channel}{rssi}{snr}"));
    }
    for attempt in frame.answer.iter().flat_map(|answer| &answer.attempts) {
        let FrameAttempt { gateway_id, window, spare_ms, .. } = attempt;
        let channel = channel(attempt.frequency, &attempt.data_rate);
        let ack = attempt.tx_ack.as_deref().unwrap_or("none");
        lines.push(format!(
            "RX{window} by {gateway_id}, {channel}, {spare_ms} ms to spare, TX_ACK {ack}"
        ));
    }
    lines
}

fn channel(frequency_hz: u32, data_rate: &str) -> String {
    format!("{} MHz {data_rate}", f64::from(frequency_hz) / 1e6)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_frame_has_a_line_for_each_reception_and_each_request() {
        let frame = json!({
            "id": "1-3-7", "node": "n1@a",
            "receptions": [{"gatewayId": "0016c001ff10a235", "frequency": 868_100_000,
                "dataRate": "SF7BW125", "rssi": -60, "snr": null}],
            "answer": {"attempts": [{"gatewayId": "0016c001ff10a235", "frequency": 869_525_000,
                "dataRate": "SF12BW125", "window": 2, "spareMs": 1_400, "txAck": null}]},
        });
        let expected = [
            "frame 1-3-7, decided by n1@a",
            "heard by 0016c001ff10a235, 868.1 MHz SF7BW125, -60 dBm",
            "RX2 by 0016c001ff10a235, 869.525 MHz SF12BW125, 1400 ms to spare, TX_ACK none",
        ];
        assert_eq!(details(&serde_json::from_value(frame).unwrap()), expected);
    }
}
