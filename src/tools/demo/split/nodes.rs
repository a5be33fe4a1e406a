//! Runs three nodes in this process, on free loopback ports. The nodes store their data in a
//! temporary folder that is removed when the demo exits.

use std::net::{SocketAddr, UdpSocket};
use std::time::Duration;

use api::wire::WatchLine;
use api::{Api, Credentials, Outcome, WatchFilter, ops};
use client::SOCKET;
use futures_util::future::{join_all, select_all, try_join_all};
use rest::NodeHandle;
use rest::{HttpServer, HttpSettings, Page, PageFile};
use runtime::world::random_bytes;
use runtime::{LocalNode, Partition, Running};
use settings::RawSettings;
use settings::ServeSettings;
use tokio::sync::mpsc;

use super::super::DemoError;
use super::super::embedded::Folder;
use super::super::processes::{Admin, Ports, io_at};

/// Number of nodes.
pub(super) const NODES: u8 = 3;
/// How long to wait for the nodes to form a cluster.
const READY_WITHIN: Duration = Duration::from_secs(30);
/// How long to wait for the nodes to shut down.
const STOP_WITHIN: Duration = Duration::from_secs(5);
/// How long to wait before retrying after a failed attempt to read a node's activity feed
/// (`tern watch`).
const WATCH_PAUSE: Duration = Duration::from_millis(200);

/// One node of the demo.
pub(super) struct Member {
    /// Short name of the node, like `n1`.
    pub(super) short: String,
    /// Addresses at which the node listens.
    pub(super) ports: Ports,
    handle: LocalNode,
    api: Api,
    /// A client that calls the node's API as the local administrator.
    pub(super) admin: Admin,
    _http: HttpServer,
}

/// The demo's three nodes, and the controller that simulates a network partition between them.
pub(super) struct Cluster {
    /// The nodes in order: `n1`, `n2`, `n3`.
    pub(super) all: Vec<Member>,
    partition: Partition,
    _reserved: UdpSocket,
    _folder: Folder,
}

impl Cluster {
    /// Starts the nodes, and waits until they form one cluster.
    ///
    /// * Errors: there are no free ports, or a node does not start in time.
    pub(super) async fn start(region: &str, page: &'static [PageFile]) -> Result<Self, DemoError> {
        let (folder, partition) = (Folder::new(), Partition::default());
        let cookie = cluster::cookie::cookie_from_random(random_bytes());
        let (ports, reserved) = io_at("ports", Ports::free(NODES))?;
        let seeds: Vec<String> = ports.iter().map(|ports| ports.peers.to_string()).collect();
        let starting = (1..).zip(&ports).map(|(number, ports)| {
            let short = format!("n{number}");
            let own = folder.path().join(&short);
            let text = ports.config(&short, &own, region, &cookie, &seeds);
            Member::start(short, *ports, text, page, &partition)
        });
        let started = tokio::time::timeout(READY_WITHIN, try_join_all(starting)).await;
        let late = |_| DemoError::Node("the nodes have not formed a cluster in time".into());
        let all = started.map_err(late)??;
        Ok(Self { all, partition, _reserved: reserved, _folder: folder })
    }

    /// Isolates a node from the other two nodes, or heals the network partition if `node` is
    /// `None`.
    pub(super) fn cut(&self, node: Option<usize>) {
        self.partition.isolate(node.map(|node| self.all[node].ports.peers));
    }

    /// Waits until any node stops unexpectedly.
    pub(super) async fn failed(&self) -> DemoError {
        let waiting = self.all.iter().map(|node| {
            Box::pin(async { format!("{}: {}", node.short, node.handle.failed().await) })
        });
        DemoError::Node(select_all(waiting).await.0)
    }

    /// Stops all nodes concurrently.
    pub(super) async fn stop(self) {
        let stopping = join_all(self.all.iter().map(|node| node.handle.stop()));
        // Use a timeout so that the process exits promptly, even if a node is waiting for a client
        // to disconnect.
        let _ = tokio::time::timeout(STOP_WITHIN, stopping).await;
    }
}

impl Member {
    async fn start(
        short: String,
        ports: Ports,
        config: String,
        files: &'static [PageFile],
        partition: &Partition,
    ) -> Result<Self, DemoError> {
        let serve = settings(&config)?;
        let filter = partition.filter(ports.peers);
        let Running { handle, data, .. } = runtime::start(&serve, Some(filter)).await?;
        let api = Api::new(handle.backend());
        let node = api.clone();
        let call = move |credentials, operation| {
            let node = node.clone();
            async move { node.call(credentials, operation).await }
        };
        let settings = HttpSettings {
            listen: vec![ports.http],
            socket: Some(data.join(SOCKET)),
            page: Page { files, ..Page::default() },
            ..HttpSettings::default()
        };
        let http = HttpServer::start(NodeHandle::new(call), settings).await;
        let http = http.map_err(|error| DemoError::Node(format!("{short}: {error}")))?;
        Ok(Self { short, ports, handle, api, admin: Admin(data), _http: http })
    }

    /// Forwards the node's `tern watch` messages to the `lines` channel, and tags each message with
    /// the node's index.
    pub(super) fn watch(&self, node: usize, lines: mpsc::Sender<(usize, WatchLine)>) {
        let api = self.api.clone();
        tokio::spawn(async move {
            let mut after = None;
            loop {
                let filter = WatchFilter { after, wait: true, ..WatchFilter::default() };
                let result = api.call(Credentials::Local, ops::Watch(filter).into()).await;
                let Ok(Outcome::Watch(page)) = result else {
                    tokio::time::sleep(WATCH_PAUSE).await;
                    continue;
                };
                after = Some(page.next);
                for item in page.lines {
                    if lines.send((node, item.line)).await.is_err() {
                        return;
                    }
                }
            }
        });
    }

    /// Returns the node's UDP address for gateway traffic.
    pub(super) const fn udp(&self) -> SocketAddr {
        self.ports.udp
    }
}

/// Parses a node's settings from the contents of its configuration file.
fn settings(config: &str) -> Result<ServeSettings, DemoError> {
    let mut source = RawSettings::defaults();
    let read = source.add_toml("the demonstration", config).and_then(|()| source.finish());
    read.map(|config| config.serve).map_err(|error| DemoError::Node(error.to_string()))
}
