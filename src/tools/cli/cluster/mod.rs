//! Implements the `tern cluster` commands, which show the cluster's members, and add or remove
//! nodes.
//!
//! The command output uses the same wording as EMQX's `emqx_ctl cluster`. Scripts written for EMQX
//! thus also work with Tern.

pub(crate) mod backup;
mod backup_schedule;
pub(crate) mod cookie;
pub(crate) mod db;
mod db_info;
pub(crate) mod discovery;
mod members;
pub(crate) mod netsplit;
mod upgrade;

use std::time::{Duration, Instant};

use api::ops;
use api::wire::{ClusterInfo, ClusterSettings, MemberInfo, MembershipResponse};
use clap::Subcommand;
use client::{CliError, Client, Reply};
use cluster::join::{JOINED, LEFT, REMOVED};
use serde_json::{Value, json};

use self::cookie::CookieCommand;
use self::upgrade::UpgradeCommand;
use crate::args::values;
use crate::mqtt::limits::MqttLimits;
use crate::print::{Printer, cells, clean, table_lines};

/// How long a command waits for a node to restart.
const RESTART_MAX: Duration = Duration::from_secs(30);
/// How long a node that has just joined may answer that it has no quorum.
const LEADER_KNOWN_WITHIN: Duration = Duration::from_secs(3);
/// The command stops waiting for a node to join the cluster if the join makes no progress for this
/// long.
const JOIN_MAX: Duration = Duration::from_secs(120);
/// How long a command waits for the end of a removal that is committed.
const REMOVAL_MAX: Duration = Duration::from_secs(120);
/// The interval at which a command polls the cluster status.
const CHECK_EVERY: Duration = Duration::from_millis(100);
/// The prefix of the error message that a node returns while it is booting.
const STARTING: &str = "the node is starting";
/// The prefix of the error message that a node returns when the outcome of an operation is unknown.
const UNKNOWN: &str = "the outcome is not known";

#[derive(Debug, Subcommand)]
pub(crate) enum ClusterCommand {
    /// Form one cluster with another node. Whichever node holds nothing joins the other node's
    /// cluster. The joining node's previous data is archived.
    #[command(after_help = crate::args::examples::CLUSTER_JOIN)]
    Join {
        /// The other node, given as name@host, name@host:port or host:port.
        node: String,
        /// Let this node give up its data if the other node holds data too, or is in a cluster with
        /// others. Frame counters, sessions and events of devices that both know come along. The
        /// rest is archived. An empty single node joins this node instead, which keeps its data.
        #[arg(long)]
        discard_local: bool,
    },
    /// Take this node out of its cluster; the node keeps running, but has no data and handles no
    /// traffic.
    Leave {
        /// How long to wait without progress while the node hands its history over.
        #[arg(long, value_name = "DURATION", default_value = "3m", value_parser = values::duration)]
        timeout: Duration,
    },
    /// Turn a node that has left its cluster, or was removed from it, into a new single-node
    /// cluster.
    Standalone,
    /// Remove another member from the cluster, whether or not that member is running.
    #[command(visible_aliases = ["force-leave", "delete"])]
    Remove {
        /// Name or raft id of the member.
        node: String,
        /// Only show what would follow.
        #[arg(long)]
        dry_run: bool,
    },
    /// Move a member's gateways, MQTT clients and leadership to other nodes.
    Drain {
        /// Name or raft id of the member.
        node: String,
        /// Stop draining, so that the member accepts traffic again.
        #[arg(long)]
        undo: bool,
        /// Only show what would follow.
        #[arg(long, conflicts_with = "undo")]
        dry_run: bool,
    },
    /// Create a new single-node cluster from this node's data. Use this command if a majority of
    /// the nodes is permanently lost.
    #[command(after_help = crate::args::examples::CLUSTER_RECOVER)]
    Recover {
        /// Confirm that you accept losing, for good, any data that was stored only on the lost
        /// nodes.
        #[arg(long)]
        accept_data_loss: bool,
        /// End all device sessions, so that every device must activate again. Use this option if
        /// this node's data is far out of date.
        #[arg(long)]
        end_sessions: bool,
    },
    /// Show the members of the cluster and their state.
    Status,
    /// List the members of the cluster, one per line.
    List {
        /// Also show each member's address, boot count, missing log entries, state, uptime,
        /// gateways and MQTT clients.
        #[arg(long)]
        detailed: bool,
    },
    /// Show each member's version, state, memory, disk and alerts.
    Members,
    /// Check that the server reaches another node, and that both have the same cookie.
    Ping {
        /// A member by name or raft id, or any node as name@host, name@host:port or host:port.
        node: String,
    },
    /// Show the last 500 lines of a member's log.
    Log {
        /// Name or raft id of the member; by default, the node that this command talks to.
        node: Option<String>,
        /// Keep printing new lines.
        #[arg(long, short)]
        follow: bool,
    },
    /// Show which nodes can reach each other, and which nodes have a quorum.
    Netsplit,
    /// Show or change cluster-wide settings without a restart.
    #[command(after_help = crate::args::examples::CLUSTER_SET)]
    Set {
        /// How long the cluster waits for an unreachable member, for example 5m. After this
        /// timeout, the member is marked as `cleaned`. Use 0 to wait forever.
        #[arg(long, value_name = "DURATION")]
        autoclean: Option<String>,
        /// An unreachable member is marked as `cleaned` only if at least this many members remain.
        /// If too few members would remain, the cluster keeps waiting for the unreachable member to
        /// return.
        #[arg(long)]
        min_members: Option<u32>,
        /// How the broker picks the subscriber that receives a message in a shared MQTT
        /// subscription: round_robin, hash_topic, hash_clientid or sticky.
        #[arg(long)]
        shared_strategy: Option<String>,
        /// For how long a gateway may bring an uplink that newer ones have overtaken, like 1d.
        #[arg(long, value_name = "DURATION")]
        late_max: Option<String>,
        /// The default region, like EU868. With "", each node uses its own setting again.
        #[arg(long)]
        region: Option<String>,
        /// The blocks from which joining devices get their DevAddr, like 48000800/29. With "",
        /// the NetID gives the block again.
        #[arg(long, value_delimiter = ',', value_name = "PREFIXES")]
        dev_addr_prefixes: Option<Vec<String>>,
        /// From where packet forwarders are heard without being registered: networks like
        /// 192.0.2.0/24, UDP ports like :1701, or any. With "", none are.
        #[arg(long, value_delimiter = ',', value_name = "SOURCES")]
        foreign_gateways: Option<Vec<String>>,
        /// The most bytes of events that the event log keeps, from 64MiB to 16GiB.
        #[arg(long, value_name = "SIZE", value_parser = crate::mqtt::limits::size)]
        max_event_bytes: Option<u64>,
        /// For how long the event log keeps an event, from 1h to 90d.
        #[arg(long, value_name = "DURATION")]
        max_event_age: Option<String>,
        #[command(flatten)]
        limits: Box<MqttLimits>,
    },
    /// Show the progress of an upgrade to a new version, or finish the upgrade.
    #[command(after_help = upgrade::HELP)]
    Upgrade {
        #[command(subcommand)]
        command: Option<UpgradeCommand>,
    },
    /// Locate or change the cluster's shared secret (cookie), or show how to copy the secret to
    /// another machine.
    Cookie {
        #[command(subcommand)]
        command: Option<CookieCommand>,
    },
}

/// Runs the `tern cluster` commands that need a server.
pub(crate) fn cluster(
    command: ClusterCommand,
    client: &Client,
    out: &Printer,
) -> Result<(), CliError> {
    match command {
        ClusterCommand::Join { node, discard_local } => join(&node, discard_local, client, out),
        ClusterCommand::Leave { timeout } => leave(timeout, client, out),
        ClusterCommand::Standalone => {
            // Just after `cluster leave`, the node may still be starting.
            let response = with_retries(|| client.call(ops::StandAlone))?;
            out.done(&response.message, &response.json)
        }
        ClusterCommand::Remove { node, dry_run: false } => remove(&node, client, out),
        ClusterCommand::Remove { node, dry_run: true } => {
            members::preview(node, members::Action::Remove, client, out)
        }
        ClusterCommand::Drain { node, dry_run: true, .. } => {
            members::preview(node, members::Action::Drain, client, out)
        }
        ClusterCommand::Drain { node, undo, .. } => members::drain(&node, undo, client, out),
        ClusterCommand::Members => members::list(client, out),
        ClusterCommand::Ping { node } => members::ping(&node, client, out),
        ClusterCommand::Log { node, follow } => members::log(node, follow, client, out),
        ClusterCommand::Recover { accept_data_loss, end_sessions } => {
            recover(accept_data_loss, end_sessions, client, out)
        }
        ClusterCommand::Status => status(client, out),
        ClusterCommand::List { detailed: true } => members::list_detailed(client, out),
        ClusterCommand::List { detailed: false } => {
            let info = client.call(ops::GetCluster)?;
            out.done(&members(&info, false).join("\n"), &info.json["members"])
        }
        ClusterCommand::Netsplit => netsplit::show(client, out),
        ClusterCommand::Set {
            autoclean,
            min_members,
            shared_strategy,
            late_max,
            region,
            dev_addr_prefixes,
            foreign_gateways,
            max_event_bytes,
            max_event_age,
            limits,
        } => {
            let change = ClusterSettings {
                autoclean: autoclean.map(with_unit),
                min_members,
                shared_strategy,
                late_max: late_max.map(with_unit),
                region,
                dev_addr_prefixes,
                foreign_gateways,
                max_event_bytes,
                max_event_age,
                ..limits.to_settings()
            };
            netsplit::set(change, client, out)
        }
        ClusterCommand::Upgrade { command } => upgrade::upgrade(command.as_ref(), client, out),
        ClusterCommand::Cookie { .. } => Ok(()),
    }
}

/// Writes a duration with the unit that the server needs. Any other text, like `off`, stays.
fn with_unit(text: String) -> String {
    values::duration(&text).map_or(text, user_text::duration_text)
}

fn status(client: &Client, out: &Printer) -> Result<(), CliError> {
    let info = client.call(ops::GetCluster)?;
    if out.json {
        return out.line(&with_lists(&info).to_string());
    }
    out.line(&status_line(&info))?;
    for line in members(&info, true) {
        out.line(&line)?;
    }
    let quorum = if info.quorum { "yes" } else { "NO" };
    out.line(&format!("quorum: {quorum}"))?;
    if let Some(line) = full_disks(&info) {
        out.line(&line)?;
    }
    advise(&info);
    Ok(())
}

fn join(node: &str, discard_local: bool, client: &Client, out: &Printer) -> Result<(), CliError> {
    let call = ops::JoinCluster { target: node.to_owned(), discard_local };
    let before = with_retries(|| client.call(ops::GetCluster))?;
    let response = with_retries(|| client.call(call.clone()))?;
    if response.state == "underway" && response.node == before.name {
        // Until its restart, this node is a voting member of the cluster that it gives up.
        return finish(JOINED, &wait_for(client, &response.node, Some(&before.cluster_id))?, out);
    }
    if discard_local && response.state == "underway" {
        let other = clean(&response.node);
        eprintln!("note: {other} holds nothing, so it joins this node, which keeps its data");
    }
    await_join(&response, client, out)
}

/// Waits until the node has finished joining the cluster, and prints the result.
pub(crate) fn await_join(
    response: &Reply<MembershipResponse>,
    client: &Client,
    out: &Printer,
) -> Result<(), CliError> {
    if response.state != "underway" {
        return out.done(&response.message, &response.json);
    }
    finish(JOINED, &wait_for(client, &response.node, None)?, out)
}

/// Retries a request while the node is restarting, for example because another node has invited it
/// at the same moment.
fn with_retries<T>(mut request: impl FnMut() -> Result<T, CliError>) -> Result<T, CliError> {
    let since = Instant::now();
    let mut starts = false;
    loop {
        match request() {
            Err(CliError::Refused { status: 503, message })
                if (starts || message.starts_with(STARTING) || message.starts_with(UNKNOWN))
                    && since.elapsed() < RESTART_MAX =>
            {
                // Keep retrying on any 503 from now on, because a node that has just booted needs a
                // moment to reach a quorum.
                starts = true;
                std::thread::sleep(CHECK_EVERY);
            }
            // The restart can be over before the first request, and the leader not known yet.
            Err(CliError::Refused { status: 503, .. }) if since.elapsed() < LEADER_KNOWN_WITHIN => {
                std::thread::sleep(CHECK_EVERY);
            }
            other => return other,
        }
    }
}

/// Shows the progress of a node that is joining the cluster, and returns when the node has become a
/// member of another cluster than `former`: with a vote, unless its schema is in RAM.
fn wait_for(
    client: &Client,
    joiner: &str,
    former: Option<&str>,
) -> Result<Reply<ClusterInfo>, CliError> {
    let mut progress = JoinProgress { shown: String::new(), since: Instant::now() };
    let mut starts = false;
    loop {
        match client.call(ops::GetCluster) {
            Ok(info) if former == Some(info.cluster_id.as_str()) => {
                progress.show(&format!("{joiner} sets its data aside and joins"));
            }
            Ok(info) => {
                let found = info.members.iter().find(|member| member.name == joiner);
                match found.filter(|_| info.members.len() > 1) {
                    Some(member) if has_joined(member) => return Ok(info),
                    Some(member) => progress.show(&match member.lag {
                        Some(lag) => format!("{joiner} is a member and lacks {lag} log entries"),
                        None => format!("{joiner} is a member and catches up"),
                    }),
                    None if starts => {}
                    None => progress.show(&format!("{joiner} sets its data aside and joins")),
                }
            }
            Err(CliError::Refused { status: 503, .. }) => {
                starts = true;
                let reason = client.call(ops::GetHealth).ok().map(|health| health.body.reason);
                match reason.as_deref().filter(|why| why.contains(runtime::MERGING)) {
                    Some(why) => progress.show(why),
                    None => progress.show(&format!("{joiner} restarts")),
                }
            }
            Err(CliError::Refused { status: 401, .. }) => {
                let text = "this node now belongs to another cluster, which has its own users. \
                            Log in again: tern login URL";
                return Err(CliError::Usage(text.to_owned()));
            }
            Err(error) => return Err(error),
        }
        if progress.since.elapsed() > JOIN_MAX {
            return Err(CliError::Serve(format!(
                "the join has made no progress for {} s. Last state: {}. It goes on by itself: \
                 see `tern cluster status` and the log of {joiner}",
                JOIN_MAX.as_secs(),
                progress.shown
            )));
        }
        std::thread::sleep(CHECK_EVERY);
    }
}

fn has_joined(member: &MemberInfo) -> bool {
    member.status == "up" && (member.votes || member.schema == "ram")
}

struct JoinProgress {
    shown: String,
    /// The time at which the progress message last changed.
    since: Instant,
}

impl JoinProgress {
    fn show(&mut self, text: &str) {
        if self.shown != text {
            eprintln!("{}", clean(text));
            text.clone_into(&mut self.shown);
            self.since = Instant::now();
        }
    }
}

/// Returns whether the node is now operating in a different cluster than before. An empty member
/// list means that the new cluster is not ready yet. A new cluster starts answering API requests
/// before it has recorded its first member.
fn is_another(before: &ClusterInfo, info: &ClusterInfo) -> bool {
    info.cluster_id != before.cluster_id && info.quorum && !info.members.is_empty()
}

fn leave(timeout: Duration, client: &Client, out: &Printer) -> Result<(), CliError> {
    let before = client.call(ops::GetCluster)?;
    let own = &before.name;
    // The other members can remove this node before it has answered. The node then restarts, and
    // reports an unknown outcome. The node's next responses show whether it has left.
    let unknown = match client.call(ops::LeaveCluster) {
        Ok(_) => None,
        Err(error) if error.to_string().starts_with(UNKNOWN) => Some(error),
        Err(error) => return Err(error),
    };
    let mut progress = JoinProgress { shown: String::new(), since: Instant::now() };
    loop {
        match client.call(ops::GetCluster) {
            Ok(info) if is_another(&before, &info) => {
                return finish(LEFT, &info, out);
            }
            Ok(info) => match unknown {
                Some(error) if info.cluster_id == before.cluster_id => return Err(error),
                Some(_) | None => {
                    let transfers = db::leave_progress(client);
                    progress.show(&transfers.unwrap_or_else(|| format!("{own} leaves")));
                }
            },
            Err(CliError::Refused { status: 503, .. }) => {
                progress.show(&format!("{own} sets its data aside and starts alone"));
            }
            // When a node leaves the cluster, it archives its data, including the user accounts.
            // The CLI's account then no longer exists on the node, so the node responds with 401.
            // Treat this authentication failure as a sign that the node has left the cluster.
            Err(CliError::Refused { status: 401, .. }) => {
                return out.done(LEFT, &json!(MembershipResponse::new("done", LEFT, own)));
            }
            Err(error) => return Err(error),
        }
        if progress.since.elapsed() > timeout {
            let text = format!("not done yet: {}. It goes on by itself", progress.shown);
            return Err(CliError::Serve(text));
        }
        std::thread::sleep(CHECK_EVERY);
    }
}

fn recover(
    accepts: bool,
    end_sessions: bool,
    client: &Client,
    out: &Printer,
) -> Result<(), CliError> {
    if !accepts {
        let text = "this gives up what only the lost nodes knew, and makes a new cluster with the \
                    data of this node. If the other nodes or their disks can come back, start them \
                    instead. Otherwise add --accept-data-loss";
        return Err(CliError::Usage(text.to_owned()));
    }
    let before = match client.call(ops::GetCluster) {
        // A node that has booted from a copied data folder might respond with 503, because it does
        // not know its cluster yet.
        Err(CliError::Refused { status: 503, .. }) => ClusterInfo::default(),
        response => response?.body,
    };
    let message = client.call(ops::RecoverCluster { end_sessions })?.body.message;
    let mut progress = JoinProgress { shown: String::new(), since: Instant::now() };
    loop {
        match client.call(ops::GetCluster) {
            Ok(info) if is_another(&before, &info) => {
                return finish(&message, &info, out);
            }
            Ok(_) | Err(CliError::Refused { status: 503, .. }) => {
                progress.show("the node restarts and reads all its data");
            }
            Err(error) => return Err(error),
        }
        if progress.since.elapsed() > JOIN_MAX {
            let text = "not done yet; it goes on by itself: see the log of the node";
            return Err(CliError::Serve(text.to_owned()));
        }
        std::thread::sleep(CHECK_EVERY);
    }
}

/// The warning that is printed after an unreachable node has been removed from the cluster.
const MAY_HAVE_FRAMES: &str = "that node was not reached. It may have acknowledged readings that \
     no other node has, and have answered joins and taken downlinks. Before you erase its disk, \
     start it and let it join the cluster again: all of these then become events";

fn remove(node: &str, client: &Client, out: &Printer) -> Result<(), CliError> {
    let before = client.call(ops::GetCluster)?;
    let response = client.call(ops::RemoveMember { member: node.to_owned() })?;
    if response.state == "ignored" {
        return out.done(&response.message, &response.json);
    }
    if before.members.iter().any(|member| member.name == response.node && !member.running) {
        eprintln!("note: {MAY_HAVE_FRAMES}");
    }
    // A running member first hands over its history, which can outlast the request.
    let mut progress = JoinProgress { shown: String::new(), since: Instant::now() };
    loop {
        let info = client.call(ops::GetCluster)?;
        let is_listed = info.members.iter().any(|member| member.name == response.node);
        if response.state == "done" || !is_listed {
            return finish(REMOVED, &info, out);
        }
        progress.show(&format!("{} leaves", response.node));
        if progress.since.elapsed() > REMOVAL_MAX {
            let text = "the removal is committed but not done yet: see `tern cluster status`";
            return Err(CliError::Serve(text.to_owned()));
        }
        std::thread::sleep(CHECK_EVERY);
    }
}

fn finish(message: &str, info: &Reply<ClusterInfo>, out: &Printer) -> Result<(), CliError> {
    if out.json {
        let mut response = with_lists(info);
        response["message"] = json!(message);
        return out.line(&response.to_string());
    }
    out.line(message)?;
    out.line(&status_line(info))?;
    advise(info);
    Ok(())
}

/// Prints the server's advice to standard error, so that the advice does not disturb programs that
/// parse standard output.
fn advise(info: &ClusterInfo) {
    for (label, texts) in [("works", &info.works), ("waits", &info.waits)] {
        for text in texts {
            eprintln!("{label}: {}", clean(text));
        }
    }
    for text in &info.advice {
        eprintln!("note: {}", clean(text));
    }
}

/// Returns the running or the stopped nodes. As in EMQX, a cleaned member is in neither list.
fn names(info: &ClusterInfo, running: bool) -> Vec<String> {
    let all = info.members.iter();
    let wanted = all.filter(|member| member.running == running && member.status != "cleaned");
    let mut names: Vec<_> = wanted.map(|member| clean(&member.name)).collect();
    names.sort();
    names
}

/// Returns a line that names the members with full disks; `None` if no disk is full.
fn full_disks(info: &ClusterInfo) -> Option<String> {
    let full = info.members.iter().filter(|member| member.disk_full);
    let names: Vec<_> = full.map(|member| clean(&member.name)).collect();
    (!names.is_empty()).then(|| format!("disk full: {}", names.join(", ")))
}

/// Formats the members as a list of Erlang tuples, which is the format that scripts written for
/// EMQX expect.
fn status_line(info: &ClusterInfo) -> String {
    let atoms = |running| {
        let quoted: Vec<_> = names(info, running).iter().map(|name| format!("'{name}'")).collect();
        quoted.join(",")
    };
    let mut parts = vec![format!("{{running_nodes,[{}]}}", atoms(true))];
    let stopped = atoms(false);
    if !stopped.is_empty() {
        parts.push(format!("{{stopped_nodes,[{stopped}]}}"));
    }
    format!("Cluster status: [{}]", parts.join(",\n                 "))
}

/// Returns the cluster status as JSON, adding the `running_nodes` and `stopped_nodes` lists that
/// newer EMQX versions provide.
fn with_lists(info: &Reply<ClusterInfo>) -> Value {
    let mut json = info.json.clone();
    json["running_nodes"] = json!(names(info, true));
    json["stopped_nodes"] = json!(names(info, false));
    json
}

fn members(info: &ClusterInfo, detailed: bool) -> Vec<String> {
    if !detailed {
        return member_table(info, ["NAME", "STATUS", "RUNNING", "ROLE"], |member| {
            cells![member.name, member.status, member.running, role(member)]
        });
    }
    let heads = ["NAME", "STATUS", "RUNNING", "ROLE", "ID", "ADDRESS", "STARTS", "LAG", "HERE"];
    member_table(info, heads, |member| {
        let MemberInfo { name, status, running, node_id, address, boot, lag, .. } = member;
        let is_here = *node_id == info.node_id;
        cells![name, status, running, role(member), node_id, address, boot, lag, is_here]
    })
}

/// Returns a table of the members. If any has a site, the sites are a last column.
fn member_table<const N: usize>(
    info: &ClusterInfo,
    heads: [&str; N],
    cells: impl Fn(&MemberInfo) -> [Value; N],
) -> Vec<String> {
    if info.members.iter().all(|member| member.site.is_empty()) {
        return table_lines(&info.members, heads, cells);
    }
    let heads: Vec<&str> = heads.into_iter().chain(["SITE"]).collect();
    let row = |one: &MemberInfo| cells(one).into_iter().chain([json!(one.site)]).collect();
    let rows: Vec<Vec<Value>> = info.members.iter().map(row).collect();
    crate::print::aligned(&heads, &rows, usize::MAX)
}

const fn role(member: &MemberInfo) -> &'static str {
    match (member.leads, member.votes) {
        (true, _) => "leader",
        (false, true) if member.witness => "witness",
        (false, true) => "voter",
        (false, false) => "learner",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn info(running: &[bool]) -> Reply<ClusterInfo> {
        let members = (1..).zip(running).map(|(node_id, &running)| MemberInfo {
            name: format!("n{node_id}@h"),
            node_id,
            status: "up".to_owned(),
            running,
            votes: true,
            leads: node_id == 1,
            ..MemberInfo::default()
        });
        let body = ClusterInfo { members: members.collect(), ..ClusterInfo::default() };
        Reply { json: json!(body), body }
    }

    #[test]
    fn the_status_is_a_list_of_tuples() {
        let all = info(&[true, true]);
        assert_eq!(status_line(&all), "Cluster status: [{running_nodes,['n1@h','n2@h']}]");
        assert_eq!(
            status_line(&info(&[true, false])),
            "Cluster status: [{running_nodes,['n1@h']},\n                 {stopped_nodes,['n2@h']}]"
        );
        let lists = with_lists(&info(&[true, false]));
        assert_eq!(lists["running_nodes"], json!(["n1@h"]));
        assert_eq!(lists["stopped_nodes"], json!(["n2@h"]));
        let lines = members(&all, false);
        assert_eq!(lines[1], "n1@h  up      yes      leader");
        assert_eq!(full_disks(&all), None);
        let mut full = all;
        full.body.members[1].disk_full = true;
        assert_eq!(full_disks(&full).unwrap(), "disk full: n2@h");
    }
}
