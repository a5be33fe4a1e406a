//! Queries the status of the running node through the Unix socket in its data folder.

use std::io::ErrorKind;
use std::path::Path;
use std::time::Duration;

use api::wire::{Alert, ClusterInfo, DbInfo, DropInfo, Health, NodeInfo, NodeState, ProblemList};
use client::{Client, Endpoint, SOCKET};
use runtime::port_owner::ports_of;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use settings::Config;
use tokio::runtime::Runtime;

use super::{Finding, Verdict, ok};

/// Timeout for each request to the node. A node that has lost its quorum can take several seconds
/// to respond.
const TIMEOUT: Duration = Duration::from_secs(10);

/// The information that `tern doctor` has collected from a running node. The `info` and `cluster`
/// fields are `None` while the node has not yet bootstrapped or joined a cluster.
#[derive(Debug, Default)]
pub(super) struct Node {
    /// The node's process id; `None` if the node runs in another container.
    pub(super) pid: Option<u32>,
    pub(super) info: Option<NodeInfo>,
    pub(super) cluster: Option<ClusterInfo>,
    pub(super) discovery: Option<Discovery>,
    pub(super) tables: Option<DbInfo>,
    problems: Option<ProblemList>,
}

/// The fields of the `GET /api/v1/discovery` response that the checks use.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Discovery {
    kind: String,
    pub(super) enabled: bool,
    error: Option<String>,
    pub(super) attempts: Vec<Attempt>,
    advice: Vec<String>,
}

/// A peer address that the node has discovered.
#[derive(Debug, Deserialize)]
pub(super) struct Attempt {
    pub(super) address: String,
}

fn get<T: DeserializeOwned>(client: &Client, path: &str) -> Option<T> {
    serde_json::from_value(client.get(path).ok()?).ok()
}

impl Node {
    /// Looks for a running node that uses the data folder `data`. Returns the running node if one
    /// was found, and a status entry for the `tern doctor` report. If the current user has no
    /// permission to open the data folder, returns `None` and reports a failed check.
    pub(super) fn find(runtime: &Runtime, data: &Path) -> (Option<Self>, Finding) {
        let (socket, shown) = (data.join(SOCKET), data.display());
        let pid = match runtime.block_on(tokio::net::UnixStream::connect(&socket)) {
            Ok(stream) => stream.peer_cred().ok().and_then(|peer| peer.pid()),
            Err(error) if error.kind() == ErrorKind::PermissionDenied => {
                let text = format!("this user may not open {shown}");
                let advice = "run this command as the user of the node, or with sudo";
                return (None, Verdict::Failure.of("node", text, advice));
            }
            Err(_) => return (None, ok("node", format!("no node runs on {shown}"))),
        };
        let pid = pid.and_then(|pid| u32::try_from(pid).ok()).filter(|pid| *pid != 0);
        let client = Client::new(Endpoint::Socket(socket)).map(|client| client.within(TIMEOUT));
        let probe = client.ok().and_then(|client| Some((get(&client, "/api/v1/health")?, client)));
        let Some((health, client)) = probe else {
            let text = format!("the node on {shown} does not answer");
            let advice = "its process may be paused, or wait for its disk: see its log";
            return (
                Some(Self { pid, ..Self::default() }),
                Verdict::Failure.of("node", text, advice),
            );
        };
        let node = Self {
            pid,
            info: get(&client, "/api/v1/node"),
            cluster: get(&client, "/api/v1/cluster"),
            discovery: get(&client, "/api/v1/discovery"),
            tables: get(&client, "/api/v1/tables"),
            problems: get(&client, "/api/v1/problems"),
        };
        (Some(node), state(&health, data))
    }

    /// Returns true if the running node's settings differ from `config`. Returns false if the
    /// running node's settings cannot be determined.
    pub(super) fn has_other_settings(&self, config: &Config) -> bool {
        let serve = &config.serve;
        let Some(NodeInfo { listen, cluster_name, .. }) = &self.info else {
            // The node's API did not return the node's settings. As a fallback, check whether the
            // node's process listens on the configured HTTP port. A node opens its HTTP port even
            // before it bootstraps or joins a cluster.
            let own = self.pid.and_then(|pid| ports_of(pid, "tcp"));
            return serve.http.port() != 0
                && own.is_some_and(|own| !own.contains(&serve.http.port()));
        };
        listen.http != serve.http.to_string()
            || listen.mqtt != serve.mqtt.to_string()
            || !listen.gateways.iter().cloned().eq(serve.gateways.iter().map(ToString::to_string))
            || (!cluster_name.is_empty() && *cluster_name != serve.cluster_name)
    }

    /// Reports the problems of the cluster, in the words of the web page and of the e-mail.
    pub(super) fn alerts(&self) -> Vec<Finding> {
        let Some(ProblemList { result, total_count, omitted, warnings }) = &self.problems else {
            return Vec::new();
        };
        let finding = |one: &Alert| Verdict::Warning.of("alerts", one.title.clone(), &one.detail);
        let mut findings: Vec<_> = result.iter().map(finding).collect();
        if !omitted.is_empty() {
            let text = format!("there are {total_count} problems in all");
            findings.push(Verdict::Warning.of("alerts", text, "see `tern alert list`"));
        }
        let unchecked =
            |why: &String| Verdict::Skipped.of("alerts", why.clone(), "see the lines on peers");
        findings.extend(warnings.iter().map(unchecked));
        if findings.is_empty() {
            findings.push(ok("alerts", "no problem is known".to_owned()));
        }
        findings
    }

    /// Reports the data that the node has dropped since its start, one entry for each reason.
    pub(super) fn dropped(&self) -> Vec<Finding> {
        let Some(info) = &self.info else { return Vec::new() };
        if info.dropped.is_empty() {
            return vec![ok("dropped", "nothing since the node's start".to_owned())];
        }
        let finding = |one: &DropInfo| {
            let when = one.last_at.map(|at| format!(", the last at {at}")).unwrap_or_default();
            let mut text = format!("{}: {}{when}", one.description, one.count);
            if !one.subject.is_empty() {
                text = format!("{text}, of {:?}", one.subject);
            }
            Verdict::Warning.of("dropped", text, &one.advice)
        };
        info.dropped.iter().map(finding).collect()
    }

    /// Checks the status of the node's peer discovery. The returned list has one entry, or is empty
    /// if the node reported nothing about discovery.
    pub(super) fn discovery(&self) -> Vec<Finding> {
        let Some(Discovery { kind, enabled, error, attempts, advice }) = &self.discovery else {
            return Vec::new();
        };
        let found = match enabled {
            true => format!("{kind}: addresses found: {}", attempts.len()),
            false => format!("{kind}: not in use"),
        };
        let advice = Some(advice.join("\n")).filter(|advice| !advice.is_empty());
        let verdict = match error {
            // If the node is already a cluster member, treat a discovery error as a warning,
            // because a member can keep running without discovery.
            Some(_) => super::failure_if(self.cluster.is_none()),
            None if advice.is_some() => Verdict::Warning,
            None => Verdict::Ok,
        };
        let text = error.as_ref().map_or(found, |error| format!("{kind}: {error}"));
        let usual = || error.as_ref().map(|_| format!("check the settings cluster.{kind}.*"));
        vec![Finding {
            check: "discovery".to_owned(),
            verdict,
            text,
            advice: advice.or_else(usual),
        }]
    }
}

fn state(health: &Health, data: &Path) -> Finding {
    let data = data.display();
    if health.ready || health.state == NodeState::Witness {
        let state = if health.ready { "ready" } else { "a witness" };
        return ok("node", format!("the node on {data} is {state}"));
    }
    let stops =
        matches!(health.state, NodeState::NoQuorum | NodeState::DiskFull | NodeState::DiskStalled);
    let text = format!("the node on {data} is not ready: {}", health.reason);
    super::failure_if(stops).of("node", text, "see the lines below, and the node's log")
}
