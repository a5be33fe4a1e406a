//! The commands `tern mqtt` and `tern routes`.

pub(crate) mod limits;

use std::collections::BTreeSet;
use std::time::Duration;

use api::ops;
use api::wire::{List, MqttClient, MqttClients, MqttRoute, MqttSession, RouteDifference};
use clap::Subcommand;
use client::{CliError, Client, Reply};
use serde_json::json;

use crate::args::options::ListArgs;
use crate::cluster::netsplit::names;
use crate::print::width::{pad, width_of};
use crate::print::{Printer, cells, clean};

/// How often `tern routes check` compares the route tables before it reports a mismatch.
const CHECKS_MAX: u32 = 5;
const CHECK_EVERY: Duration = Duration::from_millis(200);

#[derive(Debug, Subcommand)]
pub(crate) enum MqttCommand {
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
pub(crate) enum RoutesCommand {
    /// Print the route table; this is the default if `tern routes` is run without a subcommand.
    List,
    /// Compare the route tables of all nodes. The command fails if the tables differ or a node does
    /// not respond.
    #[command(visible_alias = "verify")]
    Check,
}

pub(crate) fn mqtt(command: MqttCommand, client: &Client, out: &Printer) -> Result<(), CliError> {
    match command {
        MqttCommand::Clients(list) => list_clients(&list, client, out),
        MqttCommand::Sessions(list) => list_sessions(&list, client, out),
        MqttCommand::Kick { user, client_id, session: false } => {
            let text = format!("{} is disconnected", clean(&client_id));
            out.done(&text, &client.call(ops::KickMqttClient(user, client_id))?.json)
        }
        MqttCommand::Kick { user, client_id, session: true } => {
            let text = format!("{} has no session any more", clean(&client_id));
            out.done(&text, &client.call(ops::EndMqttSession(user, client_id))?.json)
        }
    }
}

fn list_clients(list: &ListArgs, client: &Client, out: &Printer) -> Result<(), CliError> {
    let reply = client.call(ops::ListMqttClients(list.query()))?;
    let MqttClients { total_count, result, unanswered } = reply.body;
    let page = Reply { body: List { total_count, result }, json: reply.json };
    let heads =
        ["USER", "CLIENT", "NODE", "WAITING", "DROPPED", "SUBSCRIPTIONS", "PERSISTENT", "ADDRESS"];
    out.page(&page, heads, |row| {
        let MqttClient { user, client_id, node, waiting, dropped, subscriptions, .. } = row;
        cells![user, client_id, node, waiting, dropped, subscriptions, row.persistent, row.address]
    })?;
    note_absent(&unanswered, "their clients are missing");
    Ok(())
}

fn list_sessions(list: &ListArgs, client: &Client, out: &Printer) -> Result<(), CliError> {
    let page = client.call(ops::ListMqttSessions(list.query()))?;
    let heads = ["USER", "CLIENT", "NODE", "WAITING", "DROPPED", "EXPIRY_S", "FILTERS"];
    out.page(&page, heads, |row| {
        let MqttSession { user, client_id, node, waiting, dropped, expiry_interval, filters } = row;
        cells![user, client_id, node, waiting, dropped, expiry_interval, filters]
    })
}

fn note_absent(nodes: &[String], consequence: &str) {
    let nodes = names(nodes);
    if !nodes.is_empty() {
        eprintln!("tern: no answer from {nodes}: {consequence}");
    }
}

pub(crate) fn routes(
    command: Option<&RoutesCommand>,
    client: &Client,
    out: &Printer,
) -> Result<(), CliError> {
    if matches!(command, Some(RoutesCommand::Check)) {
        return check(client, out);
    }
    let mut routes = Vec::new();
    let mut after = String::new();
    let (masked, partial) = loop {
        let page = client.call(ops::ListRoutes(after))?.body;
        routes.extend(page.routes);
        after = page.next_filter;
        if after.is_empty() {
            break (page.masked, page.partial);
        }
    };
    if out.json {
        return out
            .line(&json!({"routes": routes, "masked": masked, "partial": partial}).to_string());
    }
    let cluster = client.call(ops::GetCluster)?;
    let members: Vec<_> = cluster.members.iter().map(|member| member.name.as_str()).collect();
    lines(routes, &members).iter().try_for_each(|line| out.line(line))?;
    if partial {
        eprintln!("tern: routing.mode is ring: this node holds only a part of the table");
    }
    note_absent(&masked, "their routes may be out of date");
    Ok(())
}

/// Formats the MQTT routes as output lines, sorted by topic filter. At each topic level, `+` sorts
/// first, then `#`, then literal text. Node names are printed without their `@host` suffix, unless
/// two cluster members would then have the same name.
fn lines(mut routes: Vec<MqttRoute>, members: &[&str]) -> Vec<String> {
    let short = |name: &str| clean(name.split('@').next().unwrap_or(name));
    let are_distinct =
        members.iter().map(|name| short(name)).collect::<BTreeSet<_>>().len() == members.len();
    let name = |node: &String| if are_distinct { short(node) } else { clean(node) };
    let filter = |route: &MqttRoute| clean(&route.filter);
    routes.sort_by_cached_key(|route| filter(route).replace('+', "\0").replace('#', "\x01"));
    let widths = routes.iter().map(|route| width_of(&filter(route)));
    let width = widths.filter(|width| *width <= 80).max().unwrap_or(0);
    let line = |route: &MqttRoute| {
        let nodes = route.nodes.iter().map(name);
        let filter = filter(route);
        let filter = pad(&filter, width.max(width_of(&filter)));
        format!("{filter} -> {}", nodes.collect::<Vec<_>>().join(", "))
    };
    routes.iter().map(line).collect()
}

fn check(client: &Client, out: &Printer) -> Result<(), CliError> {
    let mut response = client.call(ops::CheckRoutes)?;
    // The nodes' route tables differ briefly while a new subscription propagates. Compare the
    // tables several times, and report only the differences that persist.
    let mut differences = response.differences.clone();
    for _ in 1..CHECKS_MAX {
        if differences.is_empty() {
            break;
        }
        std::thread::sleep(CHECK_EVERY);
        response = client.call(ops::CheckRoutes)?;
        differences.retain(|difference| response.differences.contains(difference));
        response.json["differences"] = json!(differences);
    }
    let silent = names(&response.unanswered);
    let mut summary =
        format!("routes: {}, differences: {}", response.route_count, differences.len());
    for RouteDifference { holder, owner } in &differences {
        let holder = clean(holder);
        let owner = clean(owner);
        summary += &format!("\n  {holder} has other routes of {owner} than that node itself");
    }
    out.done(&summary, &response.json)?;
    let why = match (differences.as_slice(), silent.as_str()) {
        ([], "") => return Ok(()),
        (_, "") => "the tables differ".to_owned(),
        _ => format!("no answer from {silent}"),
    };
    Err(CliError::Usage(format!(
        "{why}: `tern cluster netsplit` shows which nodes hear each other"
    )))
}
