//! Starts and manages the nodes of `tern demo`. Each node is a separate `tern serve` process on the
//! loopback interface, so that the demo can kill a node for real. The nodes listen on free ports.
//! The nodes store their data in a temporary folder that is removed when the demo exits.
//!
//! Each node process shuts down when its standard input is closed. Each node's standard input is a
//! pipe that closes when the demo process exits or is killed, so no node outlives the demo.

use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket};
use std::ops::Range;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use client::{CliError, Client, Endpoint, SOCKET};
use emulator::Protocol;
use runtime::world::random_bytes;
use serde_json::{Value, json};

use super::DemoError;
use super::control::Control;
use super::embedded::Folder;

/// File name of the demo's socket, beside the folders of the nodes.
const CONTROL: &str = "demo.sock";
/// How long to wait for the nodes to form a cluster.
const READY_WITHIN: Duration = Duration::from_secs(30);
/// Interval at which the nodes are polled for readiness.
const CHECK_EVERY: Duration = Duration::from_millis(20);
/// Number of lines from the end of a node's log file to include in an error message.
const LOG_LINES: usize = 5;
/// Port numbers that the nodes can use. Ports from 32,768 upwards are excluded, because Linux uses
/// them as ephemeral ports for outgoing connections.
const PORTS: Range<u16> = 28_500..32_700;
/// Maximum number of attempts to find a block of ports that no other program is using.
const TRIES: usize = 50;

/// One node of the demo, including its child process if the node is running.
#[derive(Debug)]
pub(super) struct Node {
    /// Short name of the node, like `n1`.
    pub(super) short: String,
    /// The node's UDP address for gateway traffic.
    pub(super) udp: SocketAddr,
    /// TCP address to which MQTT clients connect.
    pub(super) mqtt: SocketAddr,
    /// TCP address to which Basics Stations connect.
    pub(super) station: SocketAddr,
    /// TCP address of the API and the web page.
    pub(super) http: SocketAddr,
    /// TCP address to which the other nodes connect.
    pub(super) peers: SocketAddr,
    folder: PathBuf,
    child: Option<Child>,
}

/// All nodes of the demo, and the folder that contains their data.
#[derive(Debug)]
pub(super) struct Nodes {
    /// The nodes in order: `n1`, `n2`, and so on.
    pub(super) all: Vec<Node>,
    pub(super) control: Control,
    _reserved: UdpSocket,
    // Keep `_folder` as the last field: Rust drops fields in declaration order, so the folder is
    // deleted after the processes are killed.
    _folder: Folder,
}

impl Nodes {
    /// Starts `count` nodes, and waits until they form one cluster.
    ///
    /// * Errors: there are no free ports, the data folder cannot be created, a node exits, or a
    ///   node is not ready in time.
    pub(super) async fn start(count: u8, region: &str) -> Result<Self, DemoError> {
        let folder = Folder::new();
        let cookie = cluster::cookie::cookie_from_random(random_bytes());
        let (ports, reserved) = io_at("ports", Ports::free(count))?;
        let seeds: Vec<String> = ports.iter().map(|ports| ports.peers.to_string()).collect();
        let mut all = Vec::new();
        for (number, ports) in (1..).zip(&ports) {
            let short = format!("n{number}");
            let own = folder.path().join(&short);
            let text = ports.config(&short, &own, region, &cookie, &seeds);
            io_at("the demonstration's folder", write_config(&own, &text))?;
            let Ports { udp, mqtt, station, http, peers } = *ports;
            all.push(Node { short, udp, mqtt, station, http, peers, folder: own, child: None });
        }
        let control = io_at("the demo's socket", Control::listen(&folder.path().join(CONTROL)))?;
        let mut nodes = Self { all, control, _reserved: reserved, _folder: folder };
        for node in &mut nodes.all {
            node.spawn()?;
        }
        nodes.ready().await?;
        Ok(nodes)
    }

    /// Waits until all nodes are ready.
    ///
    /// * Errors: a node has exited, or is not ready in time.
    async fn ready(&mut self) -> Result<(), DemoError> {
        let since = Instant::now();
        while let Some(waiting) = self.all.iter().find(|node| !node.is_ready()) {
            if let Some(error) = waiting.is_late(since) {
                return Err(error);
            }
            // Check whether any node has exited, because the node that is not ready might be
            // waiting for a peer that has crashed.
            if let Some(error) = self.ended() {
                return Err(error);
            }
            tokio::time::sleep(CHECK_EVERY).await;
        }
        Ok(())
    }

    /// Returns a node whose process is running.
    pub(super) fn any(&self) -> Option<&Node> {
        self.all.iter().find(|node| node.child.is_some())
    }

    /// Returns an error if any node's process has exited unexpectedly.
    pub(super) fn ended(&mut self) -> Option<DemoError> {
        self.all.iter_mut().find_map(Node::ended)
    }
}

impl Node {
    /// Starts the node's process, using the node's own data folder.
    ///
    /// * Errors: the process cannot be started.
    pub(super) fn spawn(&mut self) -> Result<(), DemoError> {
        self.child = Some(io_at("a node's process", self.launch())?);
        Ok(())
    }

    fn launch(&self) -> io::Result<Child> {
        let log = std::fs::File::options().create(true).append(true).open(self.log())?;
        let mut command = Command::new(std::env::current_exe()?);
        for (name, _) in std::env::vars_os() {
            if name.to_string_lossy().starts_with("TERN_") {
                command.env_remove(name);
            }
        }
        // The demo's nodes stay out of the list of names, where the user may have an n1 too.
        command.env_remove("HOME");
        // Use a separate process group, so that Ctrl-C in the terminal does not reach the node.
        command
            .args(["serve", "--until-stdin-ends", "--config"])
            .arg(self.folder.join("tern.toml"))
            .arg("--demo-socket")
            .arg(self.folder.with_file_name(CONTROL))
            .process_group(0)
            .stdin(Stdio::piped())
            .stdout(log.try_clone()?)
            .stderr(log)
            .spawn()
    }

    fn is_ready(&self) -> bool {
        self.get("/health/ready").is_some()
    }

    /// Returns a "not ready" error if the node's startup timeout has expired.
    fn is_late(&self, since: Instant) -> Option<DemoError> {
        let late = since.elapsed() > READY_WITHIN;
        late.then(|| DemoError::Node(format!("{} is not ready: {}", self.short, self.log_tail())))
    }

    /// Returns an error if the node's process has exited unexpectedly.
    fn ended(&mut self) -> Option<DemoError> {
        let status = self.child.as_mut()?.try_wait().ok().flatten()?;
        self.child = None;
        Some(DemoError::Node(format!("{} ({status}): {}", self.short, self.log_tail())))
    }

    /// Kills the node's process with SIGKILL, so that the node cannot flush its data or notify
    /// other nodes.
    pub(super) fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            // Ignore errors, which only mean that the process has already exited.
            let _ = child.kill();
            let _ = child.wait();
        }
    }

    /// Returns where a gateway with this protocol reaches the node.
    pub(super) const fn address_for(&self, protocol: &Protocol) -> SocketAddr {
        match protocol {
            Protocol::Udp => self.udp,
            Protocol::Station { .. } => self.station,
            Protocol::Mqtt { .. } => self.mqtt,
        }
    }

    /// Returns the process id of the node.
    pub(super) fn pid(&self) -> Option<u32> {
        self.child.as_ref().map(Child::id)
    }

    /// Sends a GET request as the local administrator. Returns `None` if the node rejects the
    /// request or does not respond.
    pub(super) fn get(&self, path: &str) -> Option<Value> {
        self.child.as_ref()?;
        self.admin().get(path)
    }

    /// Returns a client that calls the node's API as the local administrator.
    pub(super) fn admin(&self) -> Admin {
        Admin(self.data())
    }

    /// Returns the path of the node's data folder.
    pub(super) fn data(&self) -> PathBuf {
        self.folder.join("data")
    }

    fn log(&self) -> PathBuf {
        self.folder.join("log")
    }

    /// Returns the last lines of the node's log file.
    fn log_tail(&self) -> String {
        let log = std::fs::read_to_string(self.log()).unwrap_or_default();
        let lines: Vec<&str> = log.lines().collect();
        lines[lines.len().saturating_sub(LOG_LINES)..].join("\n")
    }
}

/// A client that calls a node's API as the local administrator, through the Unix socket in the
/// given data folder.
pub(super) struct Admin(pub(super) PathBuf);

impl Admin {
    /// Sends a GET request. Returns `None` if the node rejects the request or does not respond.
    pub(super) fn get(&self, path: &str) -> Option<Value> {
        self.client(|client| client.get(path)).ok()
    }

    /// Sends a POST request.
    ///
    /// * Errors: if the request fails, returns an error that includes the node's error message.
    pub(super) fn post(&self, path: &str, body: &Value) -> Result<Value, DemoError> {
        let text = |why: String| DemoError::Failed(format!("POST {path}: {why}"));
        self.client(|client| client.post(path, body)).map_err(text)
    }

    /// Like [`Self::post`], but waits out an election, which a busy machine can cause.
    pub(super) fn create(&self, path: &str, body: &Value) -> Result<Value, DemoError> {
        let since = Instant::now();
        let created = self.client(|client| {
            loop {
                match client.post(path, body) {
                    Err(CliError::Refused { status: 503, .. })
                        if since.elapsed() < READY_WITHIN =>
                    {
                        std::thread::sleep(CHECK_EVERY);
                    }
                    result => return result,
                }
            }
        });
        created.map_err(|why| DemoError::Failed(format!("POST {path}: {why}")))
    }

    /// Calls the node's API using the CLI's HTTP client. The HTTP client has its own tokio runtime,
    /// so the call must run inside `block_in_place`.
    fn client<T, E: ToString>(
        &self,
        request: impl FnOnce(&Client) -> Result<T, E>,
    ) -> Result<T, String> {
        let place = Endpoint::Socket(self.0.join(SOCKET));
        tokio::task::block_in_place(|| {
            let client = Client::new(place).map_err(|error| error.to_string())?;
            request(&client).map_err(|error| error.to_string())
        })
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.kill();
    }
}

/// The addresses at which one node listens.
#[derive(Clone, Copy, Debug)]
pub(super) struct Ports {
    /// The node's UDP address for gateway traffic.
    pub(super) udp: SocketAddr,
    /// TCP address to which MQTT clients connect.
    pub(super) mqtt: SocketAddr,
    pub(super) station: SocketAddr,
    pub(super) http: SocketAddr,
    /// TCP address to which the other nodes connect.
    pub(super) peers: SocketAddr,
}

impl Ports {
    /// Finds free ports for the given number of nodes. A killed node needs the same ports again
    /// when it restarts. The ports are outside Linux's ephemeral port range, so outgoing
    /// connections cannot occupy them while a node is down.
    ///
    /// * `nodes`: the number of nodes, from 1 to [`Self::NODES_MAX`].
    /// * Returns each node's ports, which all come from one contiguous range. Also returns a UDP
    ///   socket, bound to the first port in the range. The socket acts as a lock on the port range,
    ///   so the caller must keep the socket open. If another `tern demo` process picks the same
    ///   range, it fails to bind this UDP port and tries a different range.
    /// * Errors: in every attempt, at least one of the chosen ports was in use.
    pub(super) fn free(nodes: u8) -> io::Result<(Vec<Self>, UdpSocket)> {
        let places = (PORTS.end - PORTS.start) / Self::PER_DEMO;
        let mut last = io::Error::from(io::ErrorKind::AddrInUse);
        for _ in 0..TRIES {
            let [low, high, ..] = random_bytes();
            let own = PORTS.start + u16::from_le_bytes([low, high]) % places * Self::PER_DEMO;
            let starts = (0..u16::from(nodes)).map(|nth| own + 1 + nth * Self::PER_NODE);
            let found = UdpSocket::bind((Ipv4Addr::LOCALHOST, own))
                .and_then(|own| Ok((starts.map(Self::free_from).collect::<io::Result<_>>()?, own)));
            match found {
                Ok(found) => return Ok(found),
                Err(error) => last = error,
            }
        }
        Err(last)
    }

    /// Maximum number of nodes in a demo.
    const NODES_MAX: u16 = 5;
    const PER_NODE: u16 = 4;
    const PER_DEMO: u16 = 1 + Self::NODES_MAX * Self::PER_NODE;

    fn free_from(first: u16) -> io::Result<Self> {
        let [udp, mqtt, http, peers] =
            [0, 1, 2, 3].map(|next| SocketAddr::from((Ipv4Addr::LOCALHOST, first + next)));
        UdpSocket::bind(udp)?;
        for taken in [udp, mqtt, http, peers] {
            TcpListener::bind(taken)?;
        }
        // The TCP port with the number of the UDP port.
        Ok(Self { udp, mqtt, station: udp, http, peers })
    }

    /// Returns the contents of the configuration file for a node that listens on these addresses.
    ///
    /// * `short`: the short name of the node, like `n1`.
    /// * `seeds`: the peer addresses of all nodes.
    pub(super) fn config(
        &self,
        short: &str,
        folder: &Path,
        region: &str,
        cookie: &str,
        seeds: &[String],
    ) -> String {
        let text = |value: &dyn std::fmt::Display| json!(value.to_string());
        let mut lines = vec![
            ("data", text(&folder.join("data").display())),
            ("region", text(&region)),
            ("listen.gateways", text(&self.udp)),
            ("listen.mqtt", text(&self.mqtt)),
            ("listen.station", text(&self.station)),
            ("listen.http", text(&self.http)),
            ("listen.peers", text(&self.peers)),
            ("node.name", text(&format!("{short}@127.0.0.1"))),
            ("cluster.name", text(&"demo")),
            ("cluster.cookie", text(&cookie)),
            ("cluster.address", text(&self.peers)),
            ("storage.reserve", text(&"1MiB")),
            ("mqtt.connections_max", text(&"64")),
            ("log.level", text(&"warn,openraft=error")),
        ];
        if seeds.len() > 1 {
            lines.push(("cluster.discovery", text(&"static")));
            lines.push(("cluster.static.seeds", json!(seeds)));
        }
        lines.iter().map(|(name, value)| format!("{name} = {value}\n")).collect()
    }
}

fn write_config(folder: &Path, text: &str) -> io::Result<()> {
    std::fs::create_dir_all(folder)?;
    std::fs::write(folder.join("tern.toml"), text)
}

/// Converts an I/O error into a `DemoError` that names the socket, file or process involved.
pub(super) fn io_at<T>(what: &'static str, result: io::Result<T>) -> Result<T, DemoError> {
    result.map_err(|source| DemoError::Io { what, source })
}
