//! Asks the node that runs on the data folder what it knows, over its local socket.

use std::io::ErrorKind;
use std::path::Path;
use std::time::Duration;

use node::api::wire::{ClusterInfo, Health, NodeInfo, NodeState};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use tokio::runtime::Runtime;

use super::{Finding, Verdict, ok};
use crate::cli::client::{Client, Place, SOCKET};
use crate::config::Config;
use crate::ports::ports_of;

/// Time limit for each answer of the node. A node without a quorum needs some seconds.
const PATIENCE: Duration = Duration::from_secs(10);

/// A running node. A node that is still forming knows neither itself nor a cluster.
#[derive(Debug, Default)]
pub(super) struct Node {
    /// Process id; `None` if the process belongs to another container.
    pub(super) pid: Option<u32>,
    pub(super) info: Option<NodeInfo>,
    pub(super) cluster: Option<ClusterInfo>,
    pub(super) discovery: Option<Discovery>,
}

/// What the checks need of the answer to `GET /api/v1/discovery`.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Discovery {
    kind: String,
    pub(super) enabled: bool,
    error: Option<String>,
    pub(super) attempts: Vec<Attempt>,
    advice: Vec<String>,
}

/// An address that discovery has found.
#[derive(Debug, Deserialize)]
pub(super) struct Attempt {
    pub(super) address: String,
}

fn get<T: DeserializeOwned>(client: &Client, path: &str) -> Option<T> {
    serde_json::from_value(client.get(path).ok()?).ok()
}

impl Node {
    /// Returns the node that runs on the folder `data`, and the finding about its state. A failure
    /// without a node means that this user may not open the folder.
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
        let client = Client::new(Place::Socket(socket)).map(|client| client.within(PATIENCE));
        let asked = client.ok().and_then(|client| Some((get(&client, "/api/v1/health")?, client)));
        let Some((health, client)) = asked else {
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
        };
        (Some(node), state(&health, data))
    }

    /// Whether this node was evidently started with other settings than `config`.
    pub(super) fn has_other_settings(&self, config: &Config) -> bool {
        let serve = &config.serve;
        let Some(NodeInfo { listen, cluster_name, .. }) = &self.info else {
            // A forming node has opened its port for HTTP already.
            let own = self.pid.and_then(|pid| ports_of(pid, "tcp"));
            return serve.http.port() != 0
                && own.is_some_and(|own| !own.contains(&serve.http.port()));
        };
        listen.http != serve.http.to_string()
            || listen.mqtt != serve.mqtt.to_string()
            || !listen.gateways.iter().cloned().eq(serve.gateways.iter().map(ToString::to_string))
            || (!cluster_name.is_empty() && *cluster_name != serve.cluster_name)
    }

    /// Returns what the node says about its discovery; nothing if it has none.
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
            // A member needs no discovery to go on.
            Some(_) => Verdict::failure_if(self.cluster.is_none()),
            None if advice.is_some() => Verdict::Warning,
            None => Verdict::Ok,
        };
        let text = error.as_ref().map_or(found, |error| format!("{kind}: {error}"));
        let usual = || error.as_ref().map(|_| format!("check the settings cluster.{kind}.*"));
        vec![Finding { check: "discovery", verdict, text, advice: advice.or_else(usual) }]
    }
}

fn state(health: &Health, data: &Path) -> Finding {
    let data = data.display();
    if health.ready || health.state == NodeState::Witness {
        let state = if health.ready { "ready" } else { "a witness" };
        return ok("node", format!("the node on {data} is {state}"));
    }
    let stops = matches!(health.state, NodeState::NoQuorum | NodeState::DiskFull);
    let text = format!("the node on {data} is not ready: {}", health.reason);
    Verdict::failure_if(stops).of("node", text, "see the lines below, and the node's log")
}
