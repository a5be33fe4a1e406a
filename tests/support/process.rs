//! Runs a `tern` process with its own data folder and ports.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant};

use crate::reservation::reserve;
use crate::wall_clock::WallClock;

/// Maximum time to wait for a newly started process to become ready. Startup normally takes half a
/// second, but can take much longer on a busy test machine.
const READY_WITHIN: Duration = Duration::from_secs(30);
/// The default ports of `tern serve`, to which each test adds an offset.
const UDP: [u16; 2] = [1700, 1680];
const TCP: [u16; 3] = [1883, 8080, 6369];
/// The offsets leave no further port free, so stations get two of these at another address.
const STATIONS: Ipv4Addr = Ipv4Addr::new(127, 0, 77, 1);

/// Settings for all tests: the server listens only on the loopback interface, and reserves little
/// disk space.
const LOOPBACK: [&str; 5] = [
    "listen.gateways=127.0.0.1:1700, 127.0.0.1:1680",
    "listen.mqtt=127.0.0.1:1883",
    "listen.http=127.0.0.1:8080",
    "listen.station=",
    "storage.reserve=1MiB",
];

/// A server process. When this value is dropped, the process is killed and its folder is removed.
#[derive(Debug)]
pub struct Tern {
    binary: PathBuf,
    folder: tempfile::TempDir,
    host: Ipv4Addr,
    offset: u16,
    arguments: Vec<String>,
    environment: Vec<(&'static str, PathBuf)>,
    child: Option<Child>,
}

impl Tern {
    /// Starts `tern serve` with the given region and extra arguments, and waits until the server is
    /// ready.
    pub fn start(binary: &Path, region: &str, arguments: &[&str]) -> Self {
        let mut tern = Self::prepare(binary, region, arguments);
        tern.start_again();
        tern
    }

    /// Prepares a data folder and free ports without starting a process.
    pub fn prepare(binary: &Path, region: &str, arguments: &[&str]) -> Self {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let mut all = vec!["--region".to_owned(), region.to_owned()];
        all.extend(arguments.iter().map(|argument| (*argument).to_owned()));
        Self {
            binary: binary.to_owned(),
            folder,
            host: Ipv4Addr::LOCALHOST,
            offset: free_offset(),
            arguments: all,
            environment: Vec::new(),
            child: None,
        }
    }

    /// Changes a server setting. The change takes effect the next time the server starts.
    pub fn set(&mut self, name: &str, value: &str) {
        self.arguments.extend(["--set".to_owned(), format!("{name}={value}")]);
    }

    /// Sets an environment variable for the server. The change takes effect the next time the
    /// server starts.
    pub fn export(&mut self, name: &'static str, value: &str) {
        self.environment.push((name, value.into()));
    }

    /// Selects the `tern` binary to use. Later command-line calls run the selected binary straight
    /// away. A running server keeps using the old binary until it is restarted.
    pub fn use_binary(&mut self, binary: &Path) {
        binary.clone_into(&mut self.binary);
    }

    /// Sets the wall clock that the server will use the next time it starts.
    pub fn use_clock(&mut self, clock: &WallClock) {
        self.environment.extend(clock.environment());
    }

    /// Makes the server listen on the given IP address instead of 127.0.0.1.
    pub fn live_at(&mut self, host: Ipv4Addr) {
        self.host = host;
        self.set("listen.gateways", &format!("{host}:1700, {host}:1680"));
        self.set("listen.mqtt", &format!("{host}:1883"));
        self.set("listen.http", &format!("{host}:8080"));
        self.set("listen.peers", &format!("{host}:6369"));
    }

    /// Opens the listeners for Basics Stations at the next start.
    pub fn take_stations(&mut self) {
        self.set("listen.station", &format!("{STATIONS}:1883"));
        self.set("listen.station_tls", &format!("{STATIONS}:8080"));
    }

    /// Returns the address for Basics Stations, with or without TLS.
    pub fn station(&self, has_tls: bool) -> SocketAddr {
        (STATIONS, if has_tls { self.http() } else { self.mqtt() }.port()).into()
    }

    /// Makes this server use the same port numbers as the server `other`. The two servers must then
    /// listen on different IP addresses.
    pub fn move_ports_like(&mut self, other: &Self) {
        self.offset = other.offset;
    }

    /// Makes the server listen on Tern's default ports, instead of ports chosen for the test. The
    /// server must have a network namespace of its own.
    pub fn use_usual_ports(&mut self) {
        self.offset = 0;
    }

    /// Waits for the process to exit on its own.
    pub fn ended(&mut self, within: Duration) -> std::process::ExitStatus {
        let mut child = self.child.take().expect("running");
        let since = Instant::now();
        loop {
            if let Some(status) = child.try_wait().expect("our own child") {
                return status;
            }
            if since.elapsed() > within {
                child.kill().expect("our own child");
                child.wait().expect("our own child");
                panic!("tern does not end\n{}", self.log());
            }
            std::thread::sleep(Duration::from_millis(10));
        }
    }

    /// Calls the API over the local socket. Returns the HTTP status and the JSON body.
    pub fn call(&self, method: &str, path: &str, body: &str) -> (u16, serde_json::Value) {
        let socket = self.data().join("tern.sock");
        let stream = UnixStream::connect(socket).expect("the local socket");
        exchange(stream, &format!("{method} {path} HTTP/1.1"), body)
    }

    /// Like [`Self::call`], over TCP and with the token of a login or of an API key.
    pub fn call_with(
        &self,
        token: &str,
        method: &str,
        path: &str,
        body: &str,
    ) -> (u16, serde_json::Value) {
        self.call_as(&format!("Bearer {token}"), method, path, body)
    }

    /// Makes the same request with any value of the header `Authorization`.
    pub fn call_as(
        &self,
        authorization: &str,
        method: &str,
        path: &str,
        body: &str,
    ) -> (u16, serde_json::Value) {
        let stream = TcpStream::connect(self.http()).expect("the HTTP port");
        let head = format!("{method} {path} HTTP/1.1\r\nAuthorization: {authorization}");
        exchange(stream, &head, body)
    }

    /// Starts the process with the same data folder and ports, and waits until it is ready.
    pub fn start_again(&mut self) {
        self.spawn();
        self.wait_ready();
    }

    /// Starts the process without waiting until it is ready.
    pub fn spawn(&mut self) {
        let log = self.folder.path().join("stderr.log");
        let log = std::fs::File::options().create(true).append(true).open(log).expect("a log file");
        let child = plain(&self.binary)
            .arg("serve")
            .arg("--data")
            .arg(self.data())
            .args(["--port-offset", &self.offset.to_string()])
            .args(LOOPBACK.into_iter().flat_map(|set| ["--set", set]))
            .args(&self.arguments)
            .envs(self.environment.iter().cloned())
            .stdin(Stdio::null())
            .stdout(log.try_clone().expect("one file, two names"))
            .stderr(log)
            .spawn()
            .expect("tern starts");
        self.child = Some(child);
    }

    /// Waits until `/health/ready` returns the status 200.
    pub fn wait_ready(&mut self) {
        let since = Instant::now();
        while !self.is_ready() {
            let ended = self.child.as_mut().and_then(|child| child.try_wait().ok().flatten());
            assert!(ended.is_none(), "tern ended: {ended:?}\n{}", self.log());
            assert!(since.elapsed() < READY_WITHIN, "not ready in time\n{}", self.log());
            std::thread::sleep(Duration::from_millis(10));
        }
    }

    fn is_ready(&self) -> bool {
        self.get("/health/ready").is_some_and(|(status, _)| status == 200)
    }

    /// Kills the process as `kill -9` does, so that it has no chance to flush data to disk.
    pub fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            child.kill().expect("our own child");
            child.wait().expect("our own child");
        }
    }

    /// Sends a signal to the process, for example `STOP`.
    pub fn signal(&self, name: &str) {
        let pid = self.pid().to_string();
        let sent = Command::new("kill").args([&format!("-{name}"), &pid]).status().expect("kill");
        assert!(sent.success(), "kill -{name} {pid}");
        if name == "STOP" {
            // On a busy machine, threads run on for a moment after `kill` has returned.
            eventually("all threads stand", READY_WITHIN, || self.is_stopped().then_some(()));
        }
    }

    fn is_stopped(&self) -> bool {
        let threads = std::fs::read_dir(format!("/proc/{}/task", self.pid())).expect("its threads");
        threads.flatten().all(|thread| {
            let status = std::fs::read_to_string(thread.path().join("status"));
            status.ok().is_none_or(|status| status.contains("State:\tT"))
        })
    }

    /// Stops the server with SIGTERM. The process must exit with a success status.
    pub fn stop(&mut self) {
        let Some(mut child) = self.child.take() else { return };
        let pid = child.id().to_string();
        assert!(Command::new("kill").args(["-TERM", &pid]).status().expect("kill").success());
        let status = child.wait().expect("our own child");
        assert!(status.success(), "graceful stop: {status}\n{}", self.log());
    }

    /// Runs a `tern` command that talks to this server through its Unix socket.
    pub fn run(&self, arguments: &[&str]) -> Output {
        plain(&self.binary)
            .args(arguments)
            .env("TERN_DATA", self.data())
            .stdin(Stdio::null())
            .output()
            .expect("tern runs")
    }

    /// Runs a `tern` command that must succeed, and returns its standard output. A busy machine can
    /// cause an election at any time, so a command that has changed nothing gets two more tries.
    #[track_caller]
    pub fn ok(&self, arguments: &[&str]) -> String {
        let mut output = self.run(arguments);
        for _ in 0..2 {
            if String::from_utf8_lossy(&output.stderr).contains("nothing was changed; try again") {
                std::thread::sleep(Duration::from_secs(2));
                output = self.run(arguments);
            }
        }
        let (out, err) =
            (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
        // The cause comes after the long log, because a shortened report keeps only the last lines.
        assert!(output.status.success(), "{}\ntern {arguments:?}\n{out}\n{err}", self.log());
        out.into_owned()
    }

    /// Runs a `tern` command with `--json`, and returns the parsed output. Panics if the command
    /// fails.
    pub fn json(&self, arguments: &[&str]) -> serde_json::Value {
        let mut all = arguments.to_vec();
        all.push("--json");
        let text = self.ok(&all);
        serde_json::from_str(&text).unwrap_or_else(|error| panic!("{arguments:?}: {error}\n{text}"))
    }

    /// Sends an HTTP GET request over TCP. Returns the status and the body.
    pub fn get(&self, path: &str) -> Option<(u16, String)> {
        let mut stream = TcpStream::connect(self.http()).ok()?;
        stream.set_read_timeout(Some(Duration::from_secs(10))).ok()?;
        write!(stream, "GET {path} HTTP/1.1\r\nHost: tern\r\nConnection: close\r\n\r\n").ok()?;
        let mut answer = String::new();
        stream.read_to_string(&mut answer).ok()?;
        let status = answer.split(' ').nth(1)?.parse().ok()?;
        let body = answer.split_once("\r\n\r\n").map(|(_, body)| body.to_owned());
        Some((status, body.unwrap_or_default()))
    }

    /// Returns the path of the data folder.
    pub fn data(&self) -> PathBuf {
        self.folder.path().join("data")
    }

    /// Returns the log output of the process.
    pub fn log(&self) -> String {
        std::fs::read_to_string(self.folder.path().join("stderr.log")).unwrap_or_default()
    }

    /// Returns the process id of the running server.
    pub fn pid(&self) -> u32 {
        self.child.as_ref().expect("running").id()
    }

    /// Returns the offset by which this server's ports are shifted from the defaults, to avoid
    /// conflicts with other tests.
    pub fn port_offset(&self) -> u16 {
        self.offset
    }

    /// Returns the address that the test has allocated to this server for connections from other
    /// nodes. The server does not necessarily have this port open.
    pub fn peers(&self) -> SocketAddr {
        (self.host, TCP[2] + self.offset).into()
    }

    /// Returns the address at which the server receives datagrams from gateways.
    pub fn udp(&self) -> SocketAddr {
        (self.host, UDP[0] + self.offset).into()
    }

    /// Returns the address for MQTT clients.
    pub fn mqtt(&self) -> SocketAddr {
        (self.host, TCP[0] + self.offset).into()
    }

    /// Returns the address for HTTP clients.
    pub fn http(&self) -> SocketAddr {
        (self.host, TCP[1] + self.offset).into()
    }
}

impl Drop for Tern {
    fn drop(&mut self) {
        self.kill();
    }
}

/// Creates a command that does not inherit `TERN_` environment variables, such as `TERN_KILLS`. If
/// a server inherited these test variables, it would try to interpret them as its own settings.
/// `OWNER` is removed as well, so that no test depends on the cookie or the login of its user.
pub fn plain(program: &Path) -> Command {
    let mut command = Command::new(program);
    command.env_remove("HOME");
    for (name, _) in std::env::vars_os() {
        if name.to_string_lossy().starts_with("TERN_") {
            command.env_remove(name);
        }
    }
    command
}

/// Finds a port offset for a node. The offset is added to each default port, and all the resulting
/// ports must be free. No two servers in the same test run get the same port offset. The offset
/// keeps all ports below 28,500. The ports above 28,500 are left for `tern demo`. Linux uses ports
/// from 32,768 upwards for outgoing connections. If a server used such a high port, another process
/// might take the port while the server restarts.
fn free_offset() -> u16 {
    // In steps of three, no two of the default ports meet.
    let offset = |number: u16| 10_000 + number * 3;
    offset(reserve("ports", 3_400, |number| {
        let address = |port: &u16| ("127.0.0.1", port + offset(number));
        UDP.iter().all(|port| UdpSocket::bind(address(port)).is_ok())
            && TCP.iter().all(|port| TcpListener::bind(address(port)).is_ok())
    }))
}

/// Polls `condition` until it returns `Some`, and returns the value. Panics with the message in
/// `what` if the timeout `within` expires first.
#[track_caller]
pub fn eventually<T>(what: &str, within: Duration, mut condition: impl FnMut() -> Option<T>) -> T {
    let since = Instant::now();
    loop {
        if let Some(value) = condition() {
            return value;
        }
        assert!(since.elapsed() < within, "{what}: not within {within:?}");
        std::thread::sleep(Duration::from_millis(5));
    }
}

/// Sends a request that begins with the lines of `head`. Returns the status and the JSON body.
fn exchange(mut stream: impl Read + Write, head: &str, body: &str) -> (u16, serde_json::Value) {
    let length = body.len();
    let request = format!(
        "{head}\r\nHost: tern\r\nConnection: close\r\nContent-Length: {length}\r\n\r\n{body}"
    );
    stream.write_all(request.as_bytes()).expect("an open connection");
    let mut answer = String::new();
    stream.read_to_string(&mut answer).expect("an answer");
    let status = answer.split(' ').nth(1).and_then(|status| status.parse().ok());
    let body = answer.split_once("\r\n\r\n").map_or("", |(_, body)| body);
    (status.expect("a status"), serde_json::from_str(body).unwrap_or_default())
}
