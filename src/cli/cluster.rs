//! Implements the `tern cluster` commands, which show the cluster's members, and add or remove
//! nodes.
//!
//! The command output uses the same wording as EMQX's `emqx_ctl cluster`. Scripts written for EMQX
//! thus also work with Tern.

use std::time::{Duration, Instant};

use clap::Subcommand;
use client::{CliError, Client};
use cluster::join::{JOINED, LEFT, REMOVED};
use serde_json::{Value, json};

use super::cookie::CookieCommand;
use super::members;
use super::mqtt_limits::MqttLimits;
use super::netsplit;
use super::print::{Printer, clean, table};
use super::upgrade::{self, UpgradeCommand};

/// How long a command waits for a node to restart.
const RESTART_MAX: Duration = Duration::from_secs(30);
/// How long a node that has just joined may answer that it has no quorum.
const LEADER_KNOWN_WITHIN: Duration = Duration::from_secs(3);
/// The command stops waiting for a node to join the cluster if the join makes no progress for this
/// long.
const JOIN_MAX: Duration = Duration::from_secs(120);
/// The interval at which a command polls the cluster status.
const CHECK_EVERY: Duration = Duration::from_millis(100);
/// The prefix of the error message that a node returns while it is booting.
const STARTING: &str = "the node is starting";
/// The prefix of the error message that a node returns when the outcome of an operation is unknown.
const UNKNOWN: &str = "the outcome is not known";

#[derive(Debug, Subcommand)]
pub(super) enum ClusterCommand {
    /// Form one cluster with another node. Whichever node holds nothing joins the other node's
    /// cluster. The joining node's previous data is archived.
    #[command(after_help = super::examples::CLUSTER_JOIN)]
    Join {
        /// The other node, given as name@host, name@host:port or host:port.
        node: String,
        /// Join the other node's cluster even if this node holds data. Frame counters, sessions and
        /// events of devices that both know come along. The rest is moved to an archive folder.
        #[arg(long)]
        discard_local: bool,
    },
    /// Take this node out of its cluster; the node keeps running, but has no data and handles no
    /// traffic.
    Leave {
        /// How long to wait without progress while the node hands its history over.
        #[arg(long, default_value = "3m", value_parser = lenient::duration)]
        timeout: Duration,
    },
    /// Turn a node that has left its cluster, or was removed from it, into a new single-node
    /// cluster.
    Standalone,
    /// Remove another member from the cluster, whether or not that member is running.
    #[command(visible_alias = "force-leave")]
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
    #[command(after_help = super::examples::CLUSTER_RECOVER)]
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
        /// Also show each member's address, boot count and number of missing log entries.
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
    #[command(after_help = super::examples::CLUSTER_SET)]
    Set {
        /// How long the cluster waits for an unreachable member, for example 5m. After this
        /// timeout, the member is marked as `cleaned`. Use 0 to wait forever.
        #[arg(long)]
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
pub(super) fn cluster(
    command: ClusterCommand,
    client: &Client,
    out: &Printer,
) -> Result<(), CliError> {
    match command {
        ClusterCommand::Join { node, discard_local } => join(&node, discard_local, client, out),
        ClusterCommand::Leave { timeout } => leave(timeout, client, out),
        ClusterCommand::Standalone => {
            let response = client.post("/api/v1/cluster/standalone", &json!({}))?;
            out.done(response["message"].as_str().unwrap_or_default(), &response)
        }
        ClusterCommand::Remove { node, dry_run: false } => remove(&node, client, out),
        ClusterCommand::Remove { node, dry_run: true } => {
            members::preview(&node, "remove", client, out)
        }
        ClusterCommand::Drain { node, dry_run: true, .. } => {
            members::preview(&node, "drain", client, out)
        }
        ClusterCommand::Drain { node, undo, .. } => members::drain(&node, undo, client, out),
        ClusterCommand::Members => members::list(client, out),
        ClusterCommand::Ping { node } => members::ping(&node, client, out),
        ClusterCommand::Log { node, follow } => members::log(node, follow, client, out),
        ClusterCommand::Recover { accept_data_loss, end_sessions } => {
            recover(accept_data_loss, end_sessions, client, out)
        }
        ClusterCommand::Status => status(client, out),
        ClusterCommand::List { detailed } => {
            let info = client.get("/api/v1/cluster")?;
            if out.json {
                return out.line(&info["members"].to_string());
            }
            members(&info, detailed).iter().try_for_each(|line| out.line(line))
        }
        ClusterCommand::Netsplit => netsplit::show(client, out),
        ClusterCommand::Set { autoclean, min_members, shared_strategy, late_max, limits } => {
            let mut change = json!(limits);
            change["autoclean"] = json!(autoclean);
            change["minMembers"] = json!(min_members);
            change["sharedStrategy"] = json!(shared_strategy);
            change["lateMax"] = json!(late_max);
            netsplit::set(&change, client, out)
        }
        ClusterCommand::Upgrade { command } => upgrade::upgrade(command.as_ref(), client, out),
        ClusterCommand::Cookie { .. } => Ok(()),
    }
}

fn status(client: &Client, out: &Printer) -> Result<(), CliError> {
    let info = client.get("/api/v1/cluster")?;
    if out.json {
        return out.line(&with_lists(&info).to_string());
    }
    out.line(&status_line(&info))?;
    for line in members(&info, true) {
        out.line(&line)?;
    }
    let quorum = if info["quorum"] == json!(true) { "yes" } else { "NO" };
    out.line(&format!("quorum: {quorum}"))?;
    if let Some(line) = full_disks(&info) {
        out.line(&line)?;
    }
    advise(&info);
    Ok(())
}

fn join(node: &str, discard_local: bool, client: &Client, out: &Printer) -> Result<(), CliError> {
    let body = json!({"node": node, "discardLocal": discard_local});
    let before = with_retries(|| client.get("/api/v1/cluster"))?;
    let response = with_retries(|| client.post("/api/v1/cluster/join", &body))?;
    if response["state"] == json!("underway") && response["node"] == before["name"] {
        // Until its restart, this node is a voting member of the cluster that it gives up.
        let joiner = response["node"].as_str().unwrap_or_default();
        return finish(JOINED, &wait_for(client, joiner, &before["clusterId"])?, out);
    }
    await_join(&response, client, out)
}

/// Waits until the node has finished joining the cluster, and prints the result.
pub(super) fn await_join(response: &Value, client: &Client, out: &Printer) -> Result<(), CliError> {
    if response["state"] != json!("underway") {
        return out.done(response["message"].as_str().unwrap_or_default(), response);
    }
    let joiner = response["node"].as_str().unwrap_or_default().to_owned();
    let info = wait_for(client, &joiner, &Value::Null)?;
    finish(JOINED, &info, out)
}

/// Retries a request while the node is restarting, for example because another node has invited it
/// at the same moment.
fn with_retries(mut request: impl FnMut() -> Result<Value, CliError>) -> Result<Value, CliError> {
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
fn wait_for(client: &Client, joiner: &str, former: &Value) -> Result<Value, CliError> {
    let mut progress = JoinProgress { shown: String::new(), since: Instant::now() };
    let mut starts = false;
    loop {
        match client.get("/api/v1/cluster") {
            Ok(info) if info["clusterId"] == *former => {
                progress.show(&format!("{joiner} sets its data aside and joins"));
            }
            Ok(info) => {
                let all = info["members"].as_array().cloned().unwrap_or_default();
                let found = all.iter().find(|one| one["name"] == json!(joiner));
                let is_up = |one: &&Value| {
                    one["status"] == "up" && (one["votes"] == true || one["schema"] == "ram")
                };
                if all.len() > 1 && found.filter(is_up).is_some() {
                    return Ok(info);
                }
                match found.filter(|_| all.len() > 1) {
                    Some(one) => progress.show(&match one["lag"].as_u64() {
                        Some(lag) => format!("{joiner} is a member and lacks {lag} log entries"),
                        None => format!("{joiner} is a member and catches up"),
                    }),
                    None if starts => {}
                    None => progress.show(&format!("{joiner} sets its data aside and joins")),
                }
            }
            Err(CliError::Refused { status: 503, .. }) => {
                starts = true;
                let health = client.get("/api/v1/health").unwrap_or_default();
                match health["reason"].as_str().filter(|why| why.contains(runtime::MERGING)) {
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
fn is_another(before: &Value, info: &Value) -> bool {
    let has_members = info["members"].as_array().is_some_and(|members| !members.is_empty());
    info["clusterId"] != before["clusterId"] && info["quorum"] == json!(true) && has_members
}

fn leave(timeout: Duration, client: &Client, out: &Printer) -> Result<(), CliError> {
    let before = client.get("/api/v1/cluster")?;
    let own = before["name"].as_str().unwrap_or_default().to_owned();
    // The other members can remove this node before it has answered. The node then restarts, and
    // reports an unknown outcome. The node's next responses show whether it has left.
    let unknown = match client.post("/api/v1/cluster/leave", &json!({})) {
        Ok(_) => None,
        Err(error) if error.to_string().starts_with(UNKNOWN) => Some(error),
        Err(error) => return Err(error),
    };
    let mut progress = JoinProgress { shown: String::new(), since: Instant::now() };
    loop {
        match client.get("/api/v1/cluster") {
            Ok(info) if is_another(&before, &info) => {
                return finish(LEFT, &info, out);
            }
            Ok(info) => match unknown {
                Some(error) if info["clusterId"] == before["clusterId"] => return Err(error),
                Some(_) | None => {
                    let transfers = super::db::leave_progress(client);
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
                return out.done(LEFT, &json!({"state": "done", "message": LEFT, "node": own}));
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
    let before = match client.get("/api/v1/cluster") {
        // A node that has booted from a copied data folder might respond with 503, because it does
        // not know its cluster yet.
        Err(CliError::Refused { status: 503, .. }) => Value::Null,
        response => response?,
    };
    let body = json!({"acceptDataLoss": true, "endSessions": end_sessions});
    let response = client.post("/api/v1/cluster/recover", &body)?;
    let message = response["message"].as_str().unwrap_or_default().to_owned();
    let mut progress = JoinProgress { shown: String::new(), since: Instant::now() };
    loop {
        match client.get("/api/v1/cluster") {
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
     no other node has. Before you erase its disk, start it and let it join the cluster again: \
     the readings then become events";

fn remove(node: &str, client: &Client, out: &Printer) -> Result<(), CliError> {
    let before = client.get("/api/v1/cluster")?;
    let response = client.post("/api/v1/cluster/remove", &json!({"node": node}))?;
    let message = response["message"].as_str().unwrap_or_default();
    match response["state"].as_str() {
        Some("ignored") => out.done(message, &response),
        Some("done") => {
            let mut members = before["members"].as_array().into_iter().flatten();
            if members.any(|one| one["name"] == response["node"] && one["running"] == json!(false))
            {
                eprintln!("note: {MAY_HAVE_FRAMES}");
            }
            finish(REMOVED, &client.get("/api/v1/cluster")?, out)
        }
        Some(_) | None => {
            let text = "the removal is committed but not done yet: see `tern cluster status`";
            Err(CliError::Serve(text.to_owned()))
        }
    }
}

fn finish(message: &str, info: &Value, out: &Printer) -> Result<(), CliError> {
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
fn advise(info: &Value) {
    for text in info["advice"].as_array().into_iter().flatten().filter_map(Value::as_str) {
        eprintln!("note: {}", clean(text));
    }
}

/// Returns the running or the stopped nodes. As in EMQX, a cleaned member is in neither list.
fn names(info: &Value, running: bool) -> Vec<String> {
    let all = info["members"].as_array().into_iter().flatten();
    let wanted = all.filter(|one| one["running"] == json!(running) && one["status"] != "cleaned");
    let mut names: Vec<_> = wanted.filter_map(|one| one["name"].as_str()).map(clean).collect();
    names.sort();
    names
}

/// Returns a line that names the members with full disks; `None` if no disk is full.
fn full_disks(info: &Value) -> Option<String> {
    let all = info["members"].as_array().into_iter().flatten();
    let full = all.filter(|one| one["diskFull"] == json!(true));
    let names: Vec<_> = full.filter_map(|one| one["name"].as_str()).map(clean).collect();
    (!names.is_empty()).then(|| format!("disk full: {}", names.join(", ")))
}

/// Formats the members as a list of Erlang tuples, which is the format that scripts written for
/// EMQX expect.
fn status_line(info: &Value) -> String {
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
fn with_lists(info: &Value) -> Value {
    let mut info = info.clone();
    info["running_nodes"] = json!(names(&info, true));
    info["stopped_nodes"] = json!(names(&info, false));
    info
}

fn members(info: &Value, detailed: bool) -> Vec<String> {
    let mut all = info["members"].as_array().cloned().unwrap_or_default();
    for one in &mut all {
        let role = match (one["leads"] == json!(true), one["votes"] == json!(true)) {
            (true, _) => "leader",
            (false, true) if one["witness"] == json!(true) => "witness",
            (false, true) => "voter",
            (false, false) => "learner",
        };
        one["role"] = json!(role);
        one["here"] = json!(one["nodeId"] == info["nodeId"]);
    }
    let mut columns =
        vec![("NAME", "/name"), ("STATUS", "/status"), ("RUNNING", "/running"), ("ROLE", "/role")];
    if detailed {
        let more =
            [("ID", "/nodeId"), ("ADDRESS", "/address"), ("STARTS", "/boot"), ("LAG", "/lag")];
        columns.extend(more);
        columns.push(("HERE", "/here"));
    }
    table(&columns, &all)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn info(running: &[bool]) -> Value {
        let one = |(number, running): (usize, &bool)| {
            json!({"name": format!("n{}@h", number + 1), "running": running, "votes": true,
                "leads": number == 0, "nodeId": number, "status": "up"})
        };
        let members: Vec<Value> = running.iter().enumerate().map(one).collect();
        json!({"members": members, "nodeId": 0})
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
        full["members"][1]["diskFull"] = json!(true);
        assert_eq!(full_disks(&full).unwrap(), "disk full: n2@h");
    }
}
