//! The commands `tern mqtt` and `tern routes`.

use std::collections::BTreeSet;
use std::time::Duration;

use clap::Subcommand;
use client::{CliError, Client, part, query};
use serde_json::{Value, json};

use super::netsplit::names;
use super::network::ListArgs;
use super::print::{Printer, clean};
use super::width::{pad, width_of};

/// Retry settings for `tern routes check`. The command makes up to five attempts to compare the
/// nodes' route tables before it reports a mismatch. It pauses for 200 ms between attempts.
const CHECKS: (u32, Duration) = (5, Duration::from_millis(200));

#[derive(Debug, Subcommand)]
pub(super) enum MqttCommand {
    /// List the connected clients of all nodes, with the number of queued and dropped messages for
    /// each client.
    Clients(ListArgs),
    /// List the persistent sessions stored in the cluster, including sessions whose client is
    /// offline.
    Sessions(ListArgs),
    /// Disconnect a client, whichever node it is connected to. The client is allowed to reconnect.
    Kick {
        /// Name of the client's MQTT account.
        user: String,
        /// Client identifier, as `tern mqtt clients` shows it.
        client_id: String,
        /// Also delete the client's persistent session and its queued messages.
        #[arg(long)]
        session: bool,
    },
}

#[derive(Debug, Subcommand)]
pub(super) enum RoutesCommand {
    /// Print the route table; this is the default if `tern routes` is run without a subcommand.
    List,
    /// Compare the route tables of all nodes. The command fails if the tables differ or a node does
    /// not respond.
    #[command(visible_alias = "verify")]
    Check,
}

pub(super) fn mqtt(command: MqttCommand, client: &Client, out: &Printer) -> Result<(), CliError> {
    let (path, list, own): (_, _, &[_]) = match command {
        MqttCommand::Clients(list) => (
            "clients",
            list,
            &[
                ("SUBSCRIPTIONS", "/subscriptions"),
                ("PERSISTENT", "/persistent"),
                ("ADDRESS", "/address"),
            ],
        ),
        MqttCommand::Sessions(list) => {
            ("sessions", list, &[("EXPIRY_S", "/expiryInterval"), ("FILTERS", "/filters")])
        }
        MqttCommand::Kick { user, client_id, session } => {
            let kinds = if session { "sessions" } else { "clients" };
            let path = format!("/api/v1/mqtt/{kinds}/{}/{}", part(&user), part(&client_id));
            let done = if session { "has no session any more" } else { "is disconnected" };
            return out.done(&format!("{} {done}", clean(&client_id)), &client.delete(&path)?);
        }
    };
    let response = client.get(&format!("/api/v1/mqtt/{path}{}", list.query(&[])))?;
    let both = [
        ("USER", "/user"),
        ("CLIENT", "/clientId"),
        ("NODE", "/node"),
        ("WAITING", "/waiting"),
        ("DROPPED", "/dropped"),
    ];
    out.list(&response, &[&both, own].concat())?;
    note_absent(&response["unanswered"], "their clients are missing");
    Ok(())
}

fn note_absent(nodes: &Value, consequence: &str) {
    let nodes = names(nodes);
    if !nodes.is_empty() {
        eprintln!("tern: no answer from {nodes}: {consequence}");
    }
}

pub(super) fn routes(
    command: Option<&RoutesCommand>,
    client: &Client,
    out: &Printer,
) -> Result<(), CliError> {
    if matches!(command, Some(RoutesCommand::Check)) {
        return check(client, out);
    }
    let (mut routes, mut after) = (Vec::new(), None);
    let (masked, partial) = loop {
        let page =
            client.get(&format!("/api/v1/mqtt/routes{}", query(&[("afterFilter", after)])))?;
        routes.extend_from_slice(items(&page["routes"]));
        after = page["nextFilter"].as_str().filter(|next| !next.is_empty()).map(str::to_owned);
        if after.is_none() {
            break (page["masked"].clone(), page["partial"] == true);
        }
    };
    if out.json {
        return out
            .line(&json!({"routes": routes, "masked": masked, "partial": partial}).to_string());
    }
    let cluster = client.get("/api/v1/cluster")?;
    let members: Vec<&str> =
        items(&cluster["members"]).iter().map(|one| text(&one["name"])).collect();
    lines(routes, &members).iter().try_for_each(|line| out.line(line))?;
    if partial {
        eprintln!("tern: routing.mode is ring: this node holds only a part of the table");
    }
    note_absent(&masked, "their routes may be out of date");
    Ok(())
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// Formats the MQTT routes as output lines, sorted by topic filter. At each topic level, `+` sorts
/// first, then `#`, then literal text. Node names are printed without their `@host` suffix, unless
/// two cluster members would then have the same name.
fn lines(mut routes: Vec<Value>, members: &[&str]) -> Vec<String> {
    let short = |name: &str| clean(name.split('@').next().unwrap_or(name));
    let are_distinct =
        members.iter().map(|name| short(name)).collect::<BTreeSet<_>>().len() == members.len();
    let name = |node: &Value| if are_distinct { short(text(node)) } else { clean(text(node)) };
    let filter = |route: &Value| clean(text(&route["filter"]));
    routes.sort_by_cached_key(|route| filter(route).replace('+', "\0").replace('#', "\x01"));
    let widths = routes.iter().map(|route| width_of(&filter(route)));
    let width = widths.filter(|width| *width <= 80).max().unwrap_or(0);
    let line = |route: &Value| {
        let (filter, nodes) = (filter(route), items(&route["nodes"]).iter().map(name));
        let filter = pad(&filter, width.max(width_of(&filter)));
        format!("{filter} -> {}", nodes.collect::<Vec<_>>().join(", "))
    };
    routes.iter().map(line).collect()
}

fn check(client: &Client, out: &Printer) -> Result<(), CliError> {
    let mut response = client.get("/api/v1/mqtt/routes/check")?;
    // The nodes' route tables differ briefly while a new subscription propagates. Compare the
    // tables several times, and report only the differences that persist.
    for _ in 1..CHECKS.0 {
        let mut lasting = items(&response["differences"]).to_vec();
        if lasting.is_empty() {
            break;
        }
        std::thread::sleep(CHECKS.1);
        response = client.get("/api/v1/mqtt/routes/check")?;
        lasting.retain(|one| items(&response["differences"]).contains(one));
        response["differences"] = lasting.into();
    }
    let (differences, silent) = (items(&response["differences"]), names(&response["unanswered"]));
    let mut summary =
        format!("routes: {}, differences: {}", response["routeCount"], differences.len());
    for one in differences {
        let [holder, owner] = ["holder", "owner"].map(|key| clean(text(&one[key])));
        summary += &format!("\n  {holder} has other routes of {owner} than that node itself");
    }
    out.done(&summary, &response)?;
    let why = match (differences, silent.as_str()) {
        ([], "") => return Ok(()),
        (_, "") => "the tables differ".to_owned(),
        _ => format!("no answer from {silent}"),
    };
    Err(CliError::Usage(format!(
        "{why}: `tern cluster netsplit` shows which nodes hear each other"
    )))
}
