//! Implements the commands that reach any member through one node: `tern cluster members`, `ping`,
//! `log`, `drain`, and the preview of a drain or a removal.

use std::time::{Duration, Instant};

use api::ops;
use api::wire::{MemberDetails, MemberLogLine, MemoryUsage};
use client::{CliError, Client};
use serde_json::{Value, json};

use crate::print::{Printer, cells, clean, table_lines};

/// The interval at which `tern cluster log --follow` asks for new lines.
const FOLLOW_EVERY: Duration = Duration::from_secs(1);

/// Formats `used` as a percentage of `total`, unless that is 0.
fn percent(used: u64, total: u64) -> Option<String> {
    Some(format!("{}%", used.saturating_mul(100).checked_div(total)?))
}

fn memory_used(memory: MemoryUsage) -> Option<String> {
    percent(memory.total_bytes.saturating_sub(memory.available_bytes), memory.total_bytes)
}

fn row(member: &MemberDetails) -> [Value; 9] {
    let report = member.report.as_ref();
    let disk = report.and_then(|report| report.disk.as_ref());
    let alerts: Vec<_> = member.alerts.iter().map(|alert| json!(alert)).collect();
    cells![
        member.info.name,
        report.map_or_else(|| json!(member.contact), |report| json!(report.state)),
        report.map(|report| &report.version),
        report.and_then(|report| memory_used(report.memory?)),
        disk.and_then(|disk| percent(disk.used_bytes, disk.total_bytes)),
        report.map(|report| report.gateways),
        report.map(|report| report.mqtt_clients),
        report.map(|report| report.kept.frames),
        alerts.iter().filter_map(Value::as_str).collect::<Vec<_>>().join(","),
    ]
}

pub(crate) fn list(client: &Client, out: &Printer) -> Result<(), CliError> {
    let cluster = client.call(ops::ListMembers)?;
    if out.json {
        return out.line(&cluster.json.to_string());
    }
    let heads =
        ["NAME", "STATE", "VERSION", "MEMORY", "DISK", "GATEWAYS", "CLIENTS", "BUFFERED", "ALERTS"];
    out.line(&table_lines(&cluster.members, heads, row).join("\n"))?;
    for member in cluster.members.iter().filter(|member| member.report.is_none()) {
        eprintln!("note: {}: {}", clean(&member.info.name), clean(&member.error));
    }
    out.line(&match (cluster.quorum, cluster.failure_tolerance) {
        (false, _) => "quorum: NO".to_owned(),
        (true, 0) => "the cluster survives no failure".to_owned(),
        (true, 1) => "the cluster survives one more failure".to_owned(),
        (true, many) => format!("the cluster survives {many} more failures"),
    })
}

/// Prints the columns of `tern cluster status`, and then what `list_cluster_detailed` adds in
/// `src/ejabberd_admin.erl` of processone/ejabberd. Gateways take the place of Erlang's processes.
pub(crate) fn list_detailed(client: &Client, out: &Printer) -> Result<(), CliError> {
    let cluster = client.call(ops::ListMembers)?;
    let heads = [
        "NAME", "STATUS", "RUNNING", "ROLE", "ID", "ADDRESS", "STARTS", "LAG", "HERE", "STATE",
        "UPTIME", "GATEWAYS", "CLIENTS",
    ];
    let lines = table_lines(&cluster.members, heads, |member| {
        let (info, report) = (&member.info, member.report.as_ref());
        cells![
            info.name,
            info.status,
            info.running,
            super::role(info),
            info.node_id,
            info.address,
            info.boot,
            info.lag,
            info.node_id == cluster.node_id,
            report.map_or_else(|| json!(member.contact), |report| json!(report.state)),
            report.map(|report| format!("{}s", report.uptime)),
            report.map(|report| report.gateways),
            report.map(|report| report.mqtt_clients),
        ]
    });
    out.done(&lines.join("\n"), &cluster.json["members"])
}

pub(crate) fn ping(node: &str, client: &Client, out: &Printer) -> Result<(), CliError> {
    let result = client.call(ops::PingNode(node.to_owned()))?;
    if !result.answered {
        if out.json {
            out.line(&result.json.to_string())?;
        }
        let why = format!("no pong from {}: {}", clean(node), clean(&result.error));
        return Err(CliError::Serve(why));
    }
    let relation = match (result.is_member, result.holds.as_deref()) {
        (true, _) => "a member".to_owned(),
        (false, None) => "no member".to_owned(),
        (false, Some("")) => "no member, holds nothing".to_owned(),
        (false, Some(holds)) => format!("no member, holds {}", clean(holds)),
    };
    let name = clean(&result.name);
    let address = clean(&result.address);
    let time = result.round_trip_ms.unwrap_or_default();
    out.done(&format!("pong from {name} at {address} in {time:.1} ms: {relation}"), &result.json)
}

pub(crate) fn log(
    member: Option<String>,
    follow: bool,
    client: &Client,
    out: &Printer,
) -> Result<(), CliError> {
    let member = match member {
        Some(member) => member,
        None => client.call(ops::GetCluster)?.node_id.to_string(),
    };
    let mut after = 0;
    loop {
        let log = client.call(ops::GetMemberLog { member: member.clone(), after })?;
        if log.missed {
            eprintln!("note: earlier lines are only in the log on the member's machine");
        }
        for (index, MemberLogLine { time, severity, message, .. }) in log.lines.iter().enumerate() {
            let text = format!("{time} {:>5} {message}", severity.to_uppercase());
            out.done(&clean(&text), &log.json["lines"][index])?;
        }
        if !follow {
            return Ok(());
        }
        after = log.next;
        std::thread::sleep(FOLLOW_EVERY);
    }
}

pub(crate) fn drain(
    member: &str,
    undo: bool,
    client: &Client,
    out: &Printer,
) -> Result<(), CliError> {
    let reply = client.call(ops::DrainMember { member: member.into(), undo })?;
    let state =
        if undo { "serves again" } else { "drains: gateways and clients turn to other nodes" };
    out.done(&format!("{} {state}", clean(member)), &reply.json)
}

/// What can be done to a member.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Action {
    Drain,
    Remove,
}

/// Prints what would follow from an action, and fails if the action would be refused.
pub(crate) fn preview(
    member: String,
    action: Action,
    client: &Client,
    out: &Printer,
) -> Result<(), CliError> {
    let since = Instant::now();
    // The removal itself would wait for an election, too.
    while matches!(action, Action::Remove)
        && since.elapsed() < super::LEADER_KNOWN_WITHIN
        && !client.call(ops::GetCluster)?.quorum
    {
        std::thread::sleep(super::CHECK_EVERY);
    }
    let reply = client.call(ops::PreviewMember(member))?;
    let (preview, json) = match action {
        Action::Drain => (&reply.drain, &reply.json["drain"]),
        Action::Remove => (&reply.remove, &reply.json["remove"]),
    };
    if out.json {
        out.line(&json.to_string())?;
    } else {
        preview.effects.iter().try_for_each(|effect| out.line(&clean(effect)))?;
        for warning in &preview.warnings {
            out.line(&format!("warning: {}", clean(warning)))?;
        }
    }
    let refusal = clean(&preview.refusal);
    if refusal.is_empty() { Ok(()) } else { Err(CliError::Serve(refusal)) }
}
