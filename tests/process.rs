//! Runs a `tern` process with its own data folder and ports.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::{Duration, Instant};

use crate::wall_clock::WallClock;

/// Longest time from the start of the process until it is ready. A start should take half a second,
/// but can take much longer on a busy test machine.
const READY_WITHIN: Duration = Duration::from_secs(30);
/// The default ports of `tern serve`, to which each test adds an offset.
const UDP: [u16; 2] = [1700, 1680];
const TCP: [u16; 3] = [1883, 8080, 6369];

/// Settings for all tests: the server listens only on this machine, and reserves little disk space.
const LOOPBACK: [&str; 4] = [
    "listen.gateways=127.0.0.1:1700, 127.0.0.1:1680",
    "listen.mqtt=127.0.0.1:1883",
    "listen.http=127.0.0.1:8080",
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
    /// Starts `tern serve` with a region and further arguments, and waits until it is ready.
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

    /// Sets a server setting, which takes effect at the next start.
    pub fn set(&mut self, name: &str, value: &str) {
        self.arguments.extend(["--set".to_owned(), format!("{name}={value}")]);
    }

    /// Sets an environment variable, which takes effect at the next start.
    pub fn export(&mut self, name: &'static str, value: &str) {
        self.environment.push((name, value.into()));
    }

    /// Sets the program that runs the server from its next start on, and all commands.
    pub fn use_binary(&mut self, binary: &Path) {
        binary.clone_into(&mut self.binary);
    }

    /// Sets the wall clock that the process uses from its next start on.
    pub fn use_clock(&mut self, clock: &WallClock) {
        self.environment.extend(clock.environment());
    }

    /// Makes the server listen at `host` instead of 127.0.0.1.
    pub fn live_at(&mut self, host: Ipv4Addr) {
        self.host = host;
        self.set("listen.gateways", &format!("{host}:1700, {host}:1680"));
        self.set("listen.mqtt", &format!("{host}:1883"));
        self.set("listen.http", &format!("{host}:8080"));
        self.set("listen.peers", &format!("{host}:6369"));
    }

    /// Uses the same port offset as the server `other`. The two servers must listen at different
    /// addresses.
    pub fn move_ports_like(&mut self, other: &Self) {
        self.offset = other.offset;
    }

    /// Uses no port offset. The server must have a network namespace of its own.
    pub fn use_usual_ports(&mut self) {
        self.offset = 0;
    }

    /// Waits until the process has ended by itself.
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
        let mut stream = UnixStream::connect(socket).expect("the local socket");
        let length = body.len();
        let request = format!(
            "{method} {path} HTTP/1.1\r\nHost: tern\r\nConnection: close\r\n\
             Content-Length: {length}\r\n\r\n{body}"
        );
        stream.write_all(request.as_bytes()).expect("the local socket");
        let mut answer = String::new();
        stream.read_to_string(&mut answer).expect("an answer");
        let status = answer.split(' ').nth(1).and_then(|status| status.parse().ok());
        let body = answer.split_once("\r\n\r\n").map_or("", |(_, body)| body);
        (status.expect("a status"), serde_json::from_str(body).unwrap_or_default())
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
            .args(LOOPBACK.iter().flat_map(|set| ["--set", set]))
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

    /// Kills the process as `kill -9` does, so that it cannot write its data to the disk.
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
    }

    /// Stops the server with SIGTERM. The process must end without an error status.
    pub fn stop(&mut self) {
        let Some(mut child) = self.child.take() else { return };
        let pid = child.id().to_string();
        assert!(Command::new("kill").args(["-TERM", &pid]).status().expect("kill").success());
        let status = child.wait().expect("our own child");
        assert!(status.success(), "graceful stop: {status}\n{}", self.log());
    }

    /// Runs another `tern` command that uses this server's local socket.
    pub fn run(&self, arguments: &[&str]) -> Output {
        plain(&self.binary)
            .args(arguments)
            .env("TERN_DATA", self.data())
            .stdin(Stdio::null())
            .output()
            .expect("tern runs")
    }

    /// Runs a `tern` command that must succeed, and returns its standard output.
    pub fn ok(&self, arguments: &[&str]) -> String {
        let output = self.run(arguments);
        let (out, err) =
            (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
        assert!(output.status.success(), "tern {arguments:?}\n{out}\n{err}\n{}", self.log());
        out.into_owned()
    }

    /// Runs a `tern` command with `--json`, which must succeed, and returns its output as JSON.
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

    /// Returns the number that this server adds to each default port.
    pub fn port_offset(&self) -> u16 {
        self.offset
    }

    /// Returns the address for connections from other nodes, even if the server does not listen
    /// there.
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

/// Creates a command that does not inherit environment variables like `TERN_KILLS`. A server would
/// read every `TERN_` variable as a setting.
pub fn plain(program: &Path) -> Command {
    let mut command = Command::new(program);
    for (name, _) in std::env::vars_os() {
        if name.to_string_lossy().starts_with("TERN_") {
            command.env_remove(name);
        }
    }
    command
}

/// Finds an offset at which all ports of a node are free. Two servers of one test run never get the
/// same offset. All ports are below 28,500: `tern demo` uses the ports above, and Linux uses those
/// from 32,768 on for outgoing connections, so a restarted server would find its port taken.
fn free_offset() -> u16 {
    static NEXT: AtomicU16 = AtomicU16::new(0);
    let start = u16::try_from(std::process::id() % 104).expect("small") * 100;
    loop {
        let offset = 10_000 + (start + NEXT.fetch_add(1, Ordering::Relaxed) * 3) % 10_400;
        let udp = UDP.iter().all(|port| UdpSocket::bind(("127.0.0.1", port + offset)).is_ok());
        let tcp = TCP.iter().all(|port| TcpListener::bind(("127.0.0.1", port + offset)).is_ok());
        if udp && tcp {
            return offset;
        }
    }
}

/// Waits until `condition` returns a value. Panics with the text `what` if the condition takes
/// longer than `within`.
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
