//! Runs the commands `tern events` and `tern watch`.

mod frames;

use std::time::Duration;

use clap::Args;
use client::{CliError, Client, query};
use serde_json::Value;

use super::print::{Colour, Printer, clean};

/// Number of earlier lines that `tern watch` shows first.
const LINES_BEFORE: usize = 20;
/// Time between two requests of `tern watch`.
const POLL_EVERY: Duration = Duration::from_millis(200);

#[derive(Clone, Debug, Args)]
pub(super) struct EventsArgs {
    /// Show the events that follow this sequence number; by default, the most recent events are
    /// shown.
    #[arg(long)]
    after: Option<u64>,
    /// Continue to show new events as they arrive.
    #[arg(long, short)]
    follow: bool,
    /// How many events to show, up to 1000.
    #[arg(long, default_value_t = 20)]
    limit: u64,
    #[arg(long)]
    application: Option<String>,
    #[arg(long)]
    device: Option<String>,
}

pub(super) fn events(args: &EventsArgs, client: &Client, out: &Printer) -> Result<(), CliError> {
    let is_filtered = args.application.is_some() || args.device.is_some();
    if is_filtered && args.after.is_none() && !args.follow {
        return newest(args, client)?.iter().rev().try_for_each(|event| print_event(event, out));
    }
    let after = match args.after {
        Some(after) => after,
        None => {
            let node = client.get("/api/v1/node")?;
            node["events"][1].as_u64().unwrap_or(1).saturating_sub(1).saturating_sub(args.limit)
        }
    };
    let params = |after: u64, more: Option<String>| {
        query(&[
            ("after", Some(after.to_string())),
            ("limit", more),
            ("applicationId", args.application.clone()),
            ("devEui", args.device.clone()),
        ])
    };
    if args.follow {
        let path = format!("/api/v1/events/stream{}", params(after, None));
        return client.stream(&path, |event| print_event(event, out));
    }
    let page =
        client.get(&format!("/api/v1/events{}", params(after, Some(args.limit.to_string()))))?;
    for event in page["events"].as_array().into_iter().flatten() {
        print_event(event, out)?;
    }
    Ok(())
}

/// Returns the latest events that pass the filter, the newest first.
fn newest(args: &EventsArgs, client: &Client) -> Result<Vec<Value>, CliError> {
    let (mut events, mut before) = (Vec::new(), None);
    while (events.len() as u64) < args.limit && before != Some(0) {
        let params = query(&[
            ("newestFirst", Some("true".to_owned())),
            ("before", before.map(|before: u64| before.to_string())),
            ("limit", Some((args.limit - events.len() as u64).to_string())),
            ("applicationId", args.application.clone()),
            ("devEui", args.device.clone()),
        ]);
        let page = client.get(&format!("/api/v1/events{params}"))?;
        events.extend(page["events"].as_array().into_iter().flatten().cloned());
        before = Some(page["next"].as_u64().unwrap_or(0));
    }
    Ok(events)
}

fn print_event(event: &Value, out: &Printer) -> Result<(), CliError> {
    if out.json {
        return out.line(&event.to_string());
    }
    if let Some(error) = event["error"].as_str() {
        return Err(CliError::Serve(error.to_owned()));
    }
    out.line(&event_line(event))
}

fn event_line(event: &Value) -> String {
    let body = &event["body"];
    let field = |name: &str| clean(body[name].as_str().unwrap_or_default());
    let number = |name: &str| body[name].as_u64().unwrap_or(0);
    let kind = event["event"].as_str().unwrap_or_default();
    let device = &body["deviceInfo"];
    let who = clean(device["devEui"].as_str().unwrap_or_default());
    let name = clean(device["deviceName"].as_str().unwrap_or_default());
    let what = match kind {
        "up" => format!(
            "FCnt {} port {} dr {} {}{}",
            number("fCnt"),
            number("fPort"),
            number("dr"),
            body.get("object").map_or_else(|| field("data").to_string(), Value::to_string),
            if body["confirmed"] == true { " confirmed" } else { "" }
        ),
        "join" => format!("joined as {}", field("devAddr")),
        "ack" if body["acknowledged"] == true => {
            format!("FCntDown {} acknowledged", number("fCntDown"))
        }
        "ack" => format!("FCntDown {} was not acknowledged", number("fCntDown")),
        "txack" => format!("FCntDown {} sent by {}", number("fCntDown"), field("gatewayId")),
        "status" => {
            format!("margin {} dB, battery {}", body["margin"].as_i64().unwrap_or(0), battery(body))
        }
        _ => format!("{} {}", field("code"), field("description")),
    };
    let sequence = event["sequence"].as_u64().unwrap_or(0);
    format!("{sequence:>8}  {}  {kind:<6}  {who}  {name}  {what}", field("time"))
}

fn battery(body: &Value) -> String {
    if body["externalPowerSource"] == true {
        return "external".to_owned();
    }
    let level = body["batteryLevel"].as_f64().filter(|_| body["batteryLevelUnavailable"] != true);
    level.map_or("unknown".to_owned(), |level| format!("{level:.0} %"))
}

#[derive(Clone, Debug, Args)]
pub(super) struct WatchArgs {
    /// Show only this device, by name or DevEUI.
    #[arg(long)]
    device: Option<String>,
    /// Show only this gateway, by its EUI.
    #[arg(long)]
    gateway: Option<String>,
    /// Show the record of each frame, with its receptions and its answer.
    #[arg(long)]
    frames: bool,
    /// With --frames, show only the frames of this tenant.
    #[arg(long, requires = "frames")]
    tenant: Option<String>,
    /// Show all fields of one frame, by the ID that --frames prints, and end.
    #[arg(long, value_name = "ID", conflicts_with_all = ["device", "gateway", "frames"])]
    frame: Option<String>,
}

pub(super) fn watch(args: &WatchArgs, client: &Client, out: &Printer) -> Result<(), CliError> {
    if let Some(id) = &args.frame {
        return frames::show(id, client, out);
    }
    let params = |name: &'static str, value: String| {
        query(&[
            (name, Some(value)),
            ("devEui", args.device.clone()),
            ("gatewayId", args.gateway.clone()),
            ("tenantId", args.tenant.clone()),
        ])
    };
    let first = params("limit", LINES_BEFORE.to_string());
    if args.frames {
        return frames::follow(&first, client, out);
    }
    if !out.json && args.device.is_none() && args.gateway.is_none() {
        show_gateways(client, out)?;
    }
    let mut page = match client.get(&format!("/api/v1/watch/cluster{first}")) {
        // A server of an earlier version shows only its own lines.
        Err(CliError::Refused { status: 404, .. }) => {
            return watch_node(|after| params("after", after.to_string()), client, out);
        }
        page => page?,
    };
    let mut gaps = frames::Gaps::default();
    loop {
        gaps.report(&page, "lines");
        for line in page["lines"].as_array().into_iter().flatten() {
            print_line(line, out)?;
        }
        std::thread::sleep(POLL_EVERY);
        let cursor = page["cursor"].as_str().unwrap_or_default().to_owned();
        page = client.get(&format!("/api/v1/watch/cluster{}", params("cursor", cursor)))?;
    }
}

/// Follows the live view of the one node that the client calls.
fn watch_node(
    params: impl Fn(u64) -> String,
    client: &Client,
    out: &Printer,
) -> Result<(), CliError> {
    let (mut after, mut before) = (0, Vec::new());
    loop {
        let page = client.get(&format!("/api/v1/watch{}", params(after)))?;
        let lines = page["lines"].as_array().cloned().unwrap_or_default();
        after = page["next"].as_u64().unwrap_or(after);
        if lines.is_empty() {
            break;
        }
        before.extend(lines);
    }
    for line in before.iter().skip(before.len().saturating_sub(LINES_BEFORE)) {
        print_line(line, out)?;
    }
    let path = format!("/api/v1/watch/stream{}", params(after));
    client.stream(&path, |line| print_line(line, out))
}

/// Shows all gateways and their state. Unregistered gateways are omitted if the user lacks
/// permission to see them.
fn show_gateways(client: &Client, out: &Printer) -> Result<(), CliError> {
    let known = client.get("/api/gateways?limit=1000")?;
    for gateway in known["result"].as_array().into_iter().flatten() {
        let state = gateway["state"].as_str().unwrap_or_default();
        let colour = if state == "ONLINE" { Colour::Green } else { Colour::Red };
        let id = gateway["gatewayId"].as_str().unwrap_or_default();
        let name = clean(gateway["name"].as_str().unwrap_or_default());
        let state = state.to_lowercase().replace('_', " ");
        out.coloured(&[(Colour::Plain, &format!("gateway {id} {name}: ")), (colour, &state)])?;
    }
    let unknown = match client.get("/api/v1/gateways/unknown") {
        Ok(unknown) => unknown,
        Err(CliError::Refused { .. }) => return Ok(()),
        Err(error) => return Err(error),
    };
    for gateway in unknown["result"].as_array().into_iter().flatten() {
        let id = gateway["gatewayId"].as_str().unwrap_or_default();
        let address = gateway["address"].as_str().unwrap_or_default();
        let gateway = format!("gateway {id} at {address}: ");
        out.coloured(&[(Colour::Plain, &gateway), (Colour::Red, "not registered")])?;
        out.line(&format!("    -> tern gateway add {id}"))?;
    }
    Ok(())
}

fn print_line(item: &Value, out: &Printer) -> Result<(), CliError> {
    if out.json {
        return out.line(&item.to_string());
    }
    if let Some(error) = item["error"].as_str() {
        return Err(CliError::Serve(error.to_owned()));
    }
    print_verdict(item, "", out)
}

/// Prints time, kind, `prefix` and verdict of a line or a frame, and its remedy below.
fn print_verdict(item: &Value, prefix: &str, out: &Printer) -> Result<(), CliError> {
    let field = |name: &str| clean(item[name].as_str().unwrap_or_default());
    let colour = match item["level"].as_str() {
        Some("good") => Colour::Green,
        Some("bad") => Colour::Red,
        Some(_) | None => Colour::Plain,
    };
    let time = field("time");
    let clock = time.split_once('T').map_or(time.as_str(), |(_, clock)| clock);
    let clock = clock.get(..8).unwrap_or(clock);
    let kind = format!("  {:<8}  {prefix}", field("kind"));
    out.coloured(&[(Colour::Dim, clock), (Colour::Plain, &kind), (colour, &field("verdict"))])?;
    match item["remedy"].as_str() {
        Some(remedy) => out.line(&format!("          -> {}", clean(remedy))),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn each_event_is_one_line_without_control_characters() {
        let event = |kind: &str, body: Value| {
            let mut body = body;
            body["time"] = json!("2026-11-20T12:00:00Z");
            body["deviceInfo"] = json!({"devEui": "0102030405060708", "deviceName": "room\n5"});
            event_line(&json!({"sequence": 12, "event": kind, "body": body}))
        };
        let up = event("up", json!({"fCnt": 7, "fPort": 2, "dr": 5, "data": "AQ=="}));
        let expected = "      12  2026-11-20T12:00:00Z  up      0102030405060708  room\\u000a5  \
            FCnt 7 port 2 dr 5 AQ==";
        assert_eq!(up, expected);
        assert!(event("status", json!({"batteryLevel": 50.39})).ends_with("battery 50 %"));
        assert!(event("ack", json!({"fCntDown": 3})).ends_with("was not acknowledged"));
    }
}
