//! Runs Debian's dnsmasq and etcd on the loopback interface, for the discovery tests.

use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use crate::eventually;
use crate::reservation::reserve;

/// Maximum time to wait for a newly started server to accept connections.
const START_MAX: Duration = Duration::from_secs(40);

/// Allocates a block of 250 loopback addresses that no other test uses, and returns the block's
/// base address. The last octet of the returned address is 0.
pub fn own_addresses() -> Ipv4Addr {
    let [high, low] = reserve("addresses", 150 << 8, |_| true).to_be_bytes();
    Ipv4Addr::new(127, 100 + high, low, 0)
}

/// Returns an address that no other test uses, with a port that is free for TCP and UDP.
fn own_place() -> SocketAddr {
    let host = Ipv4Addr::from(own_addresses().to_bits() + 1);
    let mut places = (5_300..).map(|port| SocketAddr::from((host, port)));
    let is_free = |at: &SocketAddr| TcpListener::bind(at).is_ok() && UdpSocket::bind(at).is_ok();
    places.find(is_free).expect("a free port")
}

/// A server process, which is killed when this value is dropped.
#[derive(Debug)]
struct Process(Child);

impl Process {
    /// Starts a server, and waits until it accepts connections at `address`.
    fn start(command: &mut Command, address: SocketAddr) -> Self {
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        let process = Self(command.spawn().expect("`make setup` installs this program"));
        eventually(&format!("{command:?}"), START_MAX, || TcpStream::connect(address).ok());
        process
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.0.kill().expect("our own child");
        self.0.wait().expect("our own child");
    }
}

/// A DNS server for the domain `test`. It does not forward queries to any other server.
#[derive(Debug)]
pub struct Dnsmasq {
    /// The address on which the server listens.
    pub address: SocketAddr,
    process: Option<Process>,
}

impl Dnsmasq {
    /// Starts a DNS server with the given records. Each record is a dnsmasq option, such as
    /// `--host-record=a.test,10.0.0.1`.
    pub fn start(records: &[String]) -> Self {
        let mut server = Self { address: own_place(), process: None };
        server.serve(records);
        server
    }

    /// Restarts the DNS server, replacing all its records with the given records. A record that
    /// does not specify a TTL is served with a TTL of 2 seconds.
    pub fn serve(&mut self, records: &[String]) {
        self.stop();
        let mut command = Command::new("/usr/sbin/dnsmasq");
        command
            .args(["--no-daemon", "--conf-file=/dev/null", "--no-resolv", "--no-hosts"])
            .args(["--bind-interfaces", "--local=/test/", "--local-ttl=2"])
            .arg(format!("--listen-address={}", self.address.ip()))
            .arg(format!("--port={}", self.address.port()))
            .args(records);
        self.process = Some(Process::start(&mut command, self.address));
    }

    /// Kills the server.
    pub fn stop(&mut self) {
        self.process = None;
    }
}

/// A single-member etcd cluster that serves both the v2 and the v3 API.
#[derive(Debug)]
pub struct Etcd {
    /// The URL for clients.
    pub url: String,
    address: SocketAddr,
    /// Extra command-line options for the etcd server, and the matching options for `etcdctl`.
    options: (Vec<String>, Vec<String>),
    running: Option<(Process, tempfile::TempDir)>,
}

impl Etcd {
    /// Starts a server without TLS.
    pub fn start() -> Self {
        let mut etcd = Self::at(own_place(), "http");
        etcd.start_empty();
        etcd
    }

    /// Starts an etcd server that uses TLS and requires client certificates.
    ///
    /// * `files`: a callback that provides the TLS files for the server's IP address. The callback
    ///   returns three PEM files: the CA certificate, a certificate that both the server and the
    ///   client use, and that certificate's private key.
    pub fn start_with_tls(files: impl FnOnce(&str) -> [PathBuf; 3]) -> Self {
        let mut etcd = Self::at(own_place(), "https");
        let files = files(&etcd.address.ip().to_string());
        let options = |names: [&str; 3]| {
            names
                .iter()
                .zip(&files)
                .map(|(name, file)| format!("{name}={}", file.display()))
                .collect()
        };
        let server = options(["--trusted-ca-file", "--cert-file", "--key-file"]);
        etcd.options = (server, options(["--cacert", "--cert", "--key"]));
        etcd.start_empty();
        etcd
    }

    fn at(address: SocketAddr, scheme: &str) -> Self {
        let url = format!("{scheme}://{address}");
        Self { url, address, options: Default::default(), running: None }
    }

    /// Starts or restarts the etcd server with an empty key-value store.
    pub fn start_empty(&mut self) {
        self.kill();
        let folder = tempfile::tempdir().expect("a temporary folder");
        let peers = format!("http://{}", own_place());
        let mut command = Command::new("etcd");
        command
            .args(["--enable-v2", "--heartbeat-interval=20", "--election-timeout=100"])
            .arg("--bcrypt-cost=4")
            .args(["--listen-client-urls", &self.url, "--advertise-client-urls", &self.url])
            .args(["--listen-peer-urls", &peers, "--initial-advertise-peer-urls", &peers])
            .arg(format!("--initial-cluster=default={peers}"))
            .arg(format!("--data-dir={}", folder.path().display()))
            .args(&self.options.0);
        self.running = Some((Process::start(&mut command, self.address), folder));
    }

    /// Kills the server, and deletes its data.
    pub fn kill(&mut self) {
        self.running = None;
    }

    /// Runs `etcdctl` with version 3 of the API. Returns the standard output of `etcdctl`, which is
    /// empty if the command fails.
    pub fn ctl(&self, arguments: &[&str]) -> String {
        self.ctl_of("3", arguments)
    }

    /// Runs `etcdctl` with the given API version.
    pub fn ctl_of(&self, version: &str, arguments: &[&str]) -> String {
        let mut command = Command::new("etcdctl");
        command.env("ETCDCTL_API", version).args(["--endpoints", &self.url]);
        let output = command.args(&self.options.1).args(arguments).output().expect("etcdctl");
        String::from_utf8_lossy(&output.stdout).trim().to_owned()
    }
}
