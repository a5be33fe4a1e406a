//! Runs the commands `tern events` and `tern watch`.

mod frames;

use std::time::Duration;

use api::http::ResponseFormat;
use api::wire::{EventItem, GatewayState, ListQuery, UnknownGateway, WatchLevel, WatchLine};
use api::{EventFilter, FrameFilter, ops};
use clap::Args;
use client::{CliError, Client, Reply};
use serde_json::Value;

use crate::lists::with_json;
use crate::print::{Colour, Printer, clean};

/// Number of earlier lines that `tern watch` shows first.
const LINES_BEFORE: usize = 20;
/// Time between two requests of `tern watch`.
const POLL_EVERY: Duration = Duration::from_millis(200);

#[derive(Clone, Debug, Args)]
pub(crate) struct EventsArgs {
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

pub(crate) fn events(args: &EventsArgs, client: &Client, out: &Printer) -> Result<(), CliError> {
    let filter = EventFilter {
        application_id: args.application.clone().unwrap_or_default(),
        dev_eui: args.device.clone().unwrap_or_default(),
        limit: args.limit.try_into().unwrap_or(u32::MAX),
        ..EventFilter::default()
    };
    let is_filtered = args.application.is_some() || args.device.is_some();
    if is_filtered && args.after.is_none() && !args.follow {
        return newest(filter, client)?.iter().rev().try_for_each(|event| print_event(event, out));
    }
    let after = match args.after {
        Some(after) => after,
        None => {
            let (_, next) = client.call(ops::GetNode)?.events;
            next.saturating_sub(1).saturating_sub(args.limit)
        }
    };
    let filter = EventFilter { after: Some(after), ..filter };
    if args.follow {
        let call = ops::ReadEvents(EventFilter { limit: 0, ..filter });
        return client.follow(call, ResponseFormat::EventStream, |event| print_event(&event, out));
    }
    oldest(filter, client)?.iter().try_for_each(|event| print_event(event, out))
}

/// Returns the first events that pass the filter. With a filter, a short page need not be the last.
fn oldest(mut rest: EventFilter, client: &Client) -> Result<Vec<Reply<EventItem>>, CliError> {
    let mut events = Vec::new();
    loop {
        let page = client.call(ops::ReadEvents(rest.clone()))?;
        let count = page.events.len().try_into().unwrap_or(u32::MAX);
        (rest.after, rest.limit) = (Some(page.next), rest.limit.saturating_sub(count));
        events.extend(with_json(page.body.events, &page.json["events"]));
        if count == 0 || rest.limit == 0 {
            return Ok(events);
        }
    }
}

/// Returns the latest events that pass the filter, the newest first.
fn newest(filter: EventFilter, client: &Client) -> Result<Vec<Reply<EventItem>>, CliError> {
    let mut rest = EventFilter { newest_first: true, ..filter };
    let mut events = Vec::new();
    while rest.limit > 0 && rest.before != Some(0) {
        let page = client.call(ops::ReadEvents(rest.clone()))?;
        rest.before = Some(page.next);
        rest.limit = rest.limit.saturating_sub(page.events.len().try_into().unwrap_or(u32::MAX));
        events.extend(with_json(page.body.events, &page.json["events"]));
    }
    Ok(events)
}

fn print_event(event: &Reply<EventItem>, out: &Printer) -> Result<(), CliError> {
    if out.json {
        return out.object(&event.json);
    }
    check_stream(&event.json)?;
    out.line(&event_line(event))
}

/// Fails if a line of a stream is the error with which the server ends it.
fn check_stream(line: &Value) -> Result<(), CliError> {
    line["error"].as_str().map_or(Ok(()), |error| Err(CliError::Serve(error.to_owned())))
}

fn event_line(event: &EventItem) -> String {
    let EventItem { sequence, event: kind, body, .. } = event;
    let field = |name: &str| clean(body[name].as_str().unwrap_or_default());
    let number = |name: &str| body[name].as_u64().unwrap_or(0);
    let device = &body["deviceInfo"];
    let who = clean(device["devEui"].as_str().unwrap_or_default());
    let name = clean(device["deviceName"].as_str().unwrap_or_default());
    let what = match kind.as_str() {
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
pub(crate) struct WatchArgs {
    /// Show only this device, by name or DevEUI.
    #[arg(long)]
    device: Option<String>,
    /// Show only this gateway, by name or EUI.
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

pub(crate) fn watch(args: &WatchArgs, client: &Client, out: &Printer) -> Result<(), CliError> {
    if let Some(id) = &args.frame {
        return frames::show(id, client, out);
    }
    let filter = FrameFilter {
        dev_eui: args.device.clone().unwrap_or_default(),
        gateway_id: args.gateway.clone().unwrap_or_default(),
        tenant_id: args.tenant.clone().unwrap_or_default(),
        ..FrameFilter::default()
    };
    let first = FrameFilter { limit: Some(LINES_BEFORE as u64), ..filter.clone() };
    if args.frames {
        return frames::follow(first, client, out);
    }
    if !out.json && args.device.is_none() && args.gateway.is_none() {
        show_gateways(client, out)?;
    }
    let mut page = client.call(ops::WatchCluster(first))?;
    let mut gaps = frames::Gaps::default();
    loop {
        gaps.report(&page.unreachable, page.missed, "lines");
        for item in with_json(page.body.lines, &page.json["lines"]) {
            print_line(&item.line, &item.json, out)?;
        }
        std::thread::sleep(POLL_EVERY);
        let next = FrameFilter { cursor: page.body.cursor, ..filter.clone() };
        page = client.call(ops::WatchCluster(next))?;
    }
}

/// Shows all gateways and their state. Unregistered gateways are omitted if the user lacks
/// permission to see them.
fn show_gateways(client: &Client, out: &Printer) -> Result<(), CliError> {
    let known =
        client.call(ops::ListGateways(ListQuery { limit: 1_000, ..ListQuery::default() }))?;
    for gateway in &known.result {
        let state = match gateway.state {
            GatewayState::Online => (Colour::Green, "online"),
            GatewayState::Offline => (Colour::Red, "offline"),
            GatewayState::NeverSeen => (Colour::Red, "never seen"),
        };
        let gateway = format!("gateway {} {}: ", gateway.gateway_id, clean(&gateway.name));
        out.coloured(&[(Colour::Plain, &gateway), state])?;
    }
    let unknown = match client.call(ops::ListUnknownGatewaysOfCluster) {
        Err(CliError::Refused { .. }) => return Ok(()),
        unknown => unknown?,
    };
    for UnknownGateway { gateway_id, address, .. } in &unknown.result {
        let gateway = format!("gateway {gateway_id} at {address}: ");
        out.coloured(&[(Colour::Plain, &gateway), (Colour::Red, "not registered")])?;
        out.line(&format!("    -> tern gateway add {gateway_id}"))?;
    }
    Ok(())
}

fn print_line(line: &WatchLine, json: &Value, out: &Printer) -> Result<(), CliError> {
    if out.json {
        return out.object(json);
    }
    check_stream(json)?;
    print_verdict(line, "", out)
}

/// Prints time, kind, `prefix` and verdict of a line, and its remedy below.
fn print_verdict(line: &WatchLine, prefix: &str, out: &Printer) -> Result<(), CliError> {
    let colour = match line.level {
        WatchLevel::Good => Colour::Green,
        WatchLevel::Bad => Colour::Red,
        WatchLevel::Note => Colour::Plain,
    };
    let time = line.time.to_string();
    let clock = time.split_once('T').and_then(|(_, clock)| clock.get(..8)).unwrap_or(&time);
    let kind = format!("  {:<8}  {prefix}", clean(&line.kind));
    out.coloured(&[(Colour::Dim, clock), (Colour::Plain, &kind), (colour, &clean(&line.verdict))])?;
    match &line.remedy {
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
            event_line(&EventItem { sequence: 12, event: kind.into(), body, topic: String::new() })
        };
        let up = event("up", json!({"fCnt": 7, "fPort": 2, "dr": 5, "data": "AQ=="}));
        let expected = "      12  2026-11-20T12:00:00Z  up      0102030405060708  room\\u000a5  \
            FCnt 7 port 2 dr 5 AQ==";
        assert_eq!(up, expected);
        assert!(event("status", json!({"batteryLevel": 50.39})).ends_with("battery 50 %"));
        assert!(event("ack", json!({"fCntDown": 3})).ends_with("was not acknowledged"));
    }
}
