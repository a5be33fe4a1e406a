//! Prints the records of frames, for `tern watch --frames` and `tern watch --frame ID`.

use client::{CliError, Client};
use serde_json::Value;

use super::print_verdict;
use crate::print::{Colour, Printer, clean};

/// Tells the user on standard error what a feed of the whole cluster lacks.
#[derive(Debug, Default)]
pub(super) struct Gaps {
    unreachable: Vec<String>,
}

impl Gaps {
    /// * `items`: what the page holds, like `frames`.
    pub(super) fn report(&mut self, page: &Value, items: &str) {
        let names = page["unreachable"].as_array().into_iter().flatten();
        let unreachable: Vec<_> = names.map(text).collect();
        for node in unreachable.iter().filter(|node| !self.unreachable.contains(node)) {
            eprintln!("{node} does not answer: its {items} are not shown");
        }
        for node in self.unreachable.iter().filter(|node| !unreachable.contains(node)) {
            eprintln!("{node} is not missing any more");
        }
        if let Some(missed @ 1..) = page["missed"].as_u64() {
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
    out.object(&client.get(&format!("/api/v1/frames/{id}"))?)
}

/// Prints the last frames of the cluster, and then each new one.
pub(super) fn follow(query: &str, client: &Client, out: &Printer) -> Result<(), CliError> {
    let mut gaps = Gaps::default();
    client.stream(&format!("/api/v1/frames/stream{query}"), |page| {
        if let Some(error) = page["error"].as_str() {
            return Err(CliError::Serve(error.to_owned()));
        }
        gaps.report(page, "frames");
        let mut oldest_first = page["frames"].as_array().into_iter().flatten().rev();
        oldest_first.try_for_each(|frame| print_frame(frame, out))
    })
}

fn print_frame(frame: &Value, out: &Printer) -> Result<(), CliError> {
    if out.json {
        return out.line(&frame.to_string());
    }
    let name = frame["deviceName"].as_str().map(|name| format!("{}: ", clean(name)));
    print_verdict(frame, &name.unwrap_or_default(), out)?;
    let indented = |colour, line: &str| out.coloured(&[(colour, &format!("          {line}"))]);
    details(frame).iter().try_for_each(|line| indented(Colour::Dim, line))?;
    let answer = &frame["answer"];
    if answer["sent"] == false {
        indented(Colour::Red, &text(&answer["verdict"]))?;
    }
    match answer["remedy"].as_str() {
        Some(remedy) => indented(Colour::Plain, &format!("-> {}", clean(remedy))),
        None => Ok(()),
    }
}

/// Returns one line for the frame, one for each reception, and one for each request to a gateway.
fn details(frame: &Value) -> Vec<String> {
    let mut lines =
        vec![format!("frame {}, decided by {}", text(&frame["id"]), text(&frame["node"]))];
    let channel = |one: &Value| {
        let megahertz = one["frequency"].as_f64().unwrap_or(0.0) / 1e6;
        format!("{}, {megahertz} MHz {}", text(&one["gatewayId"]), text(&one["dataRate"]))
    };
    for one in frame["receptions"].as_array().into_iter().flatten() {
        let rssi = one["rssi"].as_i64().map(|rssi| format!(", {rssi} dBm")).unwrap_or_default();
        let snr = one["snr"].as_f64().map(|snr| format!(", SNR {snr} dB")).unwrap_or_default();
        lines.push(format!("heard by {}{rssi}{snr}", channel(one)));
    }
    for one in frame["answer"]["attempts"].as_array().into_iter().flatten() {
        let (window, spare) = (&one["window"], &one["spareMs"]);
        let ack = clean(one["txAck"].as_str().unwrap_or("none"));
        lines.push(format!("RX{window} by {}, {spare} ms to spare, TX_ACK {ack}", channel(one)));
    }
    lines
}

fn text(value: &Value) -> String {
    clean(value.as_str().unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_frame_has_a_line_for_each_reception_and_each_request() {
        let frame = json!({
            "id": "1-3-7", "node": "n1@a",
            "receptions": [{"gatewayId": "01", "frequency": 868_100_000, "dataRate": "SF7BW125",
                "rssi": -60, "snr": null}],
            "answer": {"attempts": [{"gatewayId": "01", "frequency": 869_525_000,
                "dataRate": "SF12BW125", "window": 2, "spareMs": 1_400, "txAck": null}]},
        });
        let expected = [
            "frame 1-3-7, decided by n1@a",
            "heard by 01, 868.1 MHz SF7BW125, -60 dBm",
            "RX2 by 01, 869.525 MHz SF12BW125, 1400 ms to spare, TX_ACK none",
        ];
        assert_eq!(details(&frame), expected);
    }
}
