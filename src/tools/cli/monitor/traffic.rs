//! Runs the commands that show what the nodes count in their memory: `tern traffic`,
//! `tern device unknown` and `tern gateway stats`.

use api::ops;
use api::wire::{GatewayFailure, GatewayNode, GatewayStat, HeardDevice, TrafficMinute};
use clap::Args;
use client::{CliError, Client};

use crate::print::{Printer, cells, clean, table_lines};

#[derive(Clone, Debug, Args)]
pub(crate) struct TrafficArgs {
    #[arg(long)]
    tenant: Option<String>,
    /// How many minutes to show, up to 60; the last one is not over yet.
    #[arg(long, value_name = "N", default_value_t = 15,
          value_parser = clap::value_parser!(u8).range(1..=60))]
    minutes: u8,
}

pub(crate) fn minutes(args: TrafficArgs, client: &Client, out: &Printer) -> Result<(), CliError> {
    let mut traffic = client.call(ops::GetTraffic(args.tenant.unwrap_or_default()))?;
    note_unreachable(&traffic.unreachable);
    let first = traffic.minutes.len().saturating_sub(args.minutes.into());
    if out.json {
        if let Some(minutes) = traffic.json["minutes"].as_array_mut() {
            minutes.drain(..first);
        }
        return out.object(&traffic.json);
    }
    out.line(&minute_table(&traffic.minutes[first..]))
}

fn minute_table(minutes: &[TrafficMinute]) -> String {
    let heads = [
        "MINUTE",
        "UPLINKS",
        "JOINS",
        "DOWNLINKS",
        "NOT SENT",
        "BUFFERED",
        "REPEATED",
        "REFUSED",
        "UNKNOWN",
    ];
    let lines = table_lines(minutes, heads, |minute| {
        cells![
            minute.time,
            minute.uplinks,
            minute.joins,
            minute.downlinks,
            minute.failed_downlinks,
            minute.buffered,
            minute.repeated,
            minute.refused,
            minute.unknown
        ]
    });
    lines.join("\n")
}

pub(crate) fn unknown_devices(
    tenant: Option<String>,
    client: &Client,
    out: &Printer,
) -> Result<(), CliError> {
    let heard = client.call(ops::ListUnknownDevices(tenant.unwrap_or_default()))?;
    note_unreachable(&heard.unreachable);
    if out.json {
        return out.object(&heard.json);
    }
    let all = [&heard.join_requests[..], &heard.refused_joins, &heard.addresses].concat();
    out.line(&device_table(&all))?;
    for join in &heard.refused_joins {
        let device = join.dev_eui.map(|dev_eui| dev_eui.to_string()).unwrap_or_default();
        out.line(&format!("\n{device}: {}", clean(&join.verdict)))?;
        if let Some(remedy) = &join.remedy {
            out.line(&format!("  -> {}", clean(remedy)))?;
        }
    }
    match heard.join_requests.first().and_then(|device| device.dev_eui) {
        Some(first) => out.line(&format!("\nregister one: tern device add {first} --app-key KEY")),
        None => Ok(()),
    }
}

fn device_table(devices: &[HeardDevice]) -> String {
    let heads = ["DEVICE", "DEVADDR", "NAME", "REASON", "FRAMES", "GATEWAY", "RSSI", "LAST SEEN"];
    let lines = table_lines(devices, heads, |device| {
        cells![
            device.dev_eui,
            device.dev_addr,
            device.device_name,
            device.reason,
            device.frames,
            device.gateway_id,
            device.rssi,
            device.last_seen_at
        ]
    });
    lines.join("\n")
}

pub(crate) fn gateway_stats(gateway: &str, client: &Client, out: &Printer) -> Result<(), CliError> {
    let stats = client.call(ops::GetGatewayStats(gateway.into()))?;
    note_unreachable(&stats.unreachable);
    if out.json {
        return out.object(&stats.json);
    }
    out.line(&format!("{}\n\n{}", report_table(&stats.reports), node_table(&stats.nodes)))?;
    for GatewayFailure { time, address, cause, remedy, .. } in &stats.failures {
        let from = if address.is_empty() { "a station that has not named itself" } else { address };
        let text = format!("\n{time} {}: {}\n{}", clean(from), clean(cause), clean(remedy));
        out.line(text.trim_end())?;
    }
    Ok(())
}

fn report_table(reports: &[GatewayStat]) -> String {
    let heads = ["REPORT", "RECEIVED", "CRC OK", "FORWARDED", "ACK %", "TO SEND", "SENT"];
    let lines = table_lines(reports, heads, |report| {
        cells![
            report.time,
            report.rx_received,
            report.rx_ok,
            report.rx_forwarded,
            report.ack_percent,
            report.tx_received,
            report.tx_emitted
        ]
    });
    lines.join("\n")
}

fn node_table(nodes: &[GatewayNode]) -> String {
    let heads = [
        "NODE",
        "FROM",
        "LAST SEEN",
        "SECONDS SINCE PULL_DATA",
        "PROTOCOL",
        "CONNECTED",
        "ROUND TRIP (s)",
    ];
    let lines = table_lines(nodes, heads, |node| {
        cells![
            node.node,
            node.address,
            node.last_seen_at,
            node.pull_age,
            node.protocol,
            node.connected_at,
            node.round_trip
        ]
    });
    lines.join("\n")
}

fn note_unreachable(nodes: &[String]) {
    for node in nodes {
        eprintln!("note: {} does not answer: what it has received is missing", clean(node));
    }
}
