//! Implements the commands that reach any member through one node: `tern cluster members`, `ping`,
//! `log`, `drain`, and the preview of a drain or a removal.

use std::time::Duration;

use client::{CliError, Client, part};
use serde_json::{Value, json};

use super::print::{Printer, clean, table};

/// The interval at which `tern cluster log --follow` asks for new lines.
const FOLLOW_EVERY: Duration = Duration::from_secs(1);

fn path(member: &str, rest: &str) -> String {
    format!("/api/v1/cluster/members/{}/{rest}", part(member))
}

fn texts(list: &Value) -> impl Iterator<Item = &str> {
    list.as_array().into_iter().flatten().filter_map(Value::as_str)
}

/// Formats `used` as a percentage of `total`; null if a figure is missing.
fn percent(used: Option<u64>, total: &Value) -> Value {
    let percent = || used?.saturating_mul(100).checked_div(total.as_u64()?);
    percent().map_or(Value::Null, |percent| json!(format!("{percent}%")))
}

/// Adds the cells that the table of members derives from the member's fields.
fn with_cells(member: &Value) -> Value {
    let report = &member["report"];
    let (memory, disk) = (&report["memory"], &report["disk"]);
    let figures = memory["totalBytes"].as_u64().zip(memory["availableBytes"].as_u64());
    let used = figures.map(|(total, available)| total.saturating_sub(available));
    let mut row = member.clone();
    row["state"] = if report.is_null() { &member["contact"] } else { &report["state"] }.clone();
    row["memory"] = percent(used, &memory["totalBytes"]);
    row["disk"] = percent(disk["usedBytes"].as_u64(), &disk["totalBytes"]);
    row["alerts"] = json!(texts(&member["alerts"]).collect::<Vec<_>>().join(","));
    row
}

pub(super) fn list(client: &Client, out: &Printer) -> Result<(), CliError> {
    let cluster = client.get("/api/v1/cluster/members")?;
    if out.json {
        return out.line(&cluster.to_string());
    }
    let rows: Vec<_> =
        cluster["members"].as_array().into_iter().flatten().map(with_cells).collect();
    let columns = [
        ("NAME", "/name"),
        ("STATE", "/state"),
        ("VERSION", "/report/version"),
        ("MEMORY", "/memory"),
        ("DISK", "/disk"),
        ("GATEWAYS", "/report/gateways"),
        ("CLIENTS", "/report/mqttClients"),
        ("BUFFERED", "/report/kept/frames"),
        ("ALERTS", "/alerts"),
    ];
    table(&columns, &rows).iter().try_for_each(|line| out.line(line))?;
    for row in rows.iter().filter(|row| row["report"].is_null()) {
        eprintln!("note: {}: {}", text(&row["name"]), text(&row["error"]));
    }
    out.line(&match (cluster["quorum"] == json!(true), cluster["failureTolerance"].as_u64()) {
        (false, _) => "quorum: NO".to_owned(),
        (true, None | Some(0)) => "the cluster survives no failure".to_owned(),
        (true, Some(1)) => "the cluster survives one more failure".to_owned(),
        (true, Some(many)) => format!("the cluster survives {many} more failures"),
    })
}

fn text(value: &Value) -> String {
    clean(value.as_str().unwrap_or_default())
}

pub(super) fn ping(node: &str, client: &Client, out: &Printer) -> Result<(), CliError> {
    let result = client.post("/api/v1/cluster/ping", &json!({"node": node}))?;
    if result["answered"] != json!(true) {
        if out.json {
            out.line(&result.to_string())?;
        }
        let why = format!("no pong from {}: {}", clean(node), text(&result["error"]));
        return Err(CliError::Serve(why));
    }
    let relation = match (result["isMember"] == json!(true), result["holds"].as_str()) {
        (true, _) => "a member".to_owned(),
        (false, None) => "no member".to_owned(),
        (false, Some("")) => "no member, holds nothing".to_owned(),
        (false, Some(holds)) => format!("no member, holds {}", clean(holds)),
    };
    let (name, address) = (text(&result["name"]), text(&result["address"]));
    let time = result["roundTripMs"].as_f64().unwrap_or_default();
    out.done(&format!("pong from {name} at {address} in {time:.1} ms: {relation}"), &result)
}

pub(super) fn log(
    member: Option<String>,
    follow: bool,
    client: &Client,
    out: &Printer,
) -> Result<(), CliError> {
    let member = match member {
        Some(member) => member,
        None => client.get("/api/v1/cluster")?["nodeId"].to_string(),
    };
    let mut after = 0;
    loop {
        let log = client.get(&path(&member, &format!("log?after={after}")))?;
        if log["missed"] == json!(true) {
            eprintln!("note: earlier lines are only in the log on the member's machine");
        }
        for line in log["lines"].as_array().into_iter().flatten() {
            let [time, severity, message] =
                ["time", "severity", "message"].map(|name| text(&line[name]));
            out.done(&format!("{time} {:>5} {message}", severity.to_uppercase()), line)?;
        }
        if !follow {
            return Ok(());
        }
        after = log["next"].as_u64().unwrap_or(after);
        std::thread::sleep(FOLLOW_EVERY);
    }
}

pub(super) fn drain(
    member: &str,
    undo: bool,
    client: &Client,
    out: &Printer,
) -> Result<(), CliError> {
    let (path, name) = (path(member, "drain"), clean(member));
    if undo {
        return out.done(&format!("{name} serves again"), &client.delete(&path)?);
    }
    let response = client.post(&path, &json!({}))?;
    out.done(&format!("{name} drains: gateways and clients turn to other nodes"), &response)
}

/// Prints what would follow from an action, and fails if the action would be refused.
///
/// * `action`: `drain` or `remove`.
pub(super) fn preview(
    member: &str,
    action: &str,
    client: &Client,
    out: &Printer,
) -> Result<(), CliError> {
    let response = client.get(&path(member, "preview"))?;
    let preview = &response[action];
    if out.json {
        out.line(&preview.to_string())?;
    } else {
        texts(&preview["effects"]).try_for_each(|effect| out.line(&clean(effect)))?;
        texts(&preview["warnings"])
            .try_for_each(|warning| out.line(&format!("warning: {}", clean(warning))))?;
    }
    let refusal = text(&preview["refusal"]);
    if refusal.is_empty() { Ok(()) } else { Err(CliError::Serve(refusal)) }
}
