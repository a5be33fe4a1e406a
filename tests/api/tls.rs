//! Tests HTTPS, the command-line client over HTTPS, and certificate renewal. The tests create
//! certificates with openssl, and also use curl, openssl and mosquitto_sub as clients.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, SystemTime};

use clock::WallTime;
use tests::process::plain;
use tests::wall_clock::WallClock;
use tests::{Tern, eventually};

const BINARY: &str = env!("CARGO_BIN_EXE_tern");
const PATIENCE: Duration = Duration::from_secs(30);
const NEW_KEY: &str = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes";
/// Configuration for `openssl ca`, the only OpenSSL 3.0 command that can set a certificate's
/// validity dates.
const CA_CONFIG: &str = "[ca]\ndefault_ca = own\n[own]\ndatabase = index\nnew_certs_dir = .\n\
    rand_serial = yes\ndefault_md = sha256\nunique_subject = no\ncopy_extensions = copy\n\
    policy = names\n[names]\ncommonName = supplied\n";

/// A temporary folder that holds certificates and is the working directory for the test's commands.
/// The constructor creates a self-signed certificate authority named `ca` in the folder.
pub(crate) struct Files(tempfile::TempDir);

impl Files {
    pub(crate) fn new() -> Self {
        let files = Self(tempfile::tempdir().unwrap());
        std::fs::write(files.path("ca.cnf"), CA_CONFIG).unwrap();
        std::fs::write(files.path("index"), "").unwrap();
        files.self_signed("ca");
        files
    }

    pub(crate) fn path(&self, name: &str) -> String {
        self.0.path().join(name).to_str().unwrap().to_owned()
    }

    /// Creates a self-signed certificate `NAME.pem` and its key `NAME.key`. The certificate can
    /// serve both as a CA and as a server certificate for 127.0.0.1.
    fn self_signed(&self, name: &str) {
        self.ok(&format!(
            "openssl req -x509 {NEW_KEY} -days 400 -subj /CN={name} -keyout {name}.key -out \
             {name}.pem -addext subjectAltName=IP:127.0.0.1"
        ));
    }

    /// Issues a certificate `NAME.pem` for 127.0.0.1, with its key `NAME.key`. `days` gives the
    /// beginning and the end of the validity period as offsets in days from now.
    pub(crate) fn issue(&self, name: &str, authority: &str, days: [i64; 2]) {
        let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap();
        let [begin, end] = days.map(|days| {
            let seconds = i64::try_from(now.as_secs()).unwrap() + days * 86_400;
            let time = WallTime::from_unix_micros(seconds * 1_000_000).to_string();
            time[..19].replace(['-', 'T', ':'], "")
        });
        self.ok(&format!(
            "openssl req {NEW_KEY} -subj /CN={name} -keyout {name}.key -out request -addext \
             subjectAltName=IP:127.0.0.1"
        ));
        self.ok(&format!(
            "openssl ca -batch -notext -config ca.cnf -cert {authority}.pem -keyfile \
             {authority}.key -in request -out {name}.pem -startdate {begin}Z -enddate {end}Z"
        ));
    }

    /// Builds a command from a line of space-separated words. As in a shell, the line can begin
    /// with `NAME=value` to set an environment variable.
    fn command(&self, line: &str) -> Command {
        let mut command = plain("env".as_ref());
        command.args(line.split(' ').map(|word| if word == "tern" { BINARY } else { word }));
        command.current_dir(self.0.path()).env("XDG_CONFIG_HOME", self.0.path());
        command.env("no_proxy", "*").env_remove("SSL_CERT_DIR").stdin(Stdio::null());
        command
    }

    /// Runs a command. Asserts that the command exits successfully if `succeeds` is `true`, and
    /// that it fails otherwise. Returns the command's standard output and standard error.
    fn ends(mut command: Command, succeeds: bool) -> String {
        let output = command.output().unwrap();
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        assert_eq!(output.status.success(), succeeds, "{command:?}\n{text}");
        text
    }

    fn ok(&self, line: &str) -> String {
        Self::ends(self.command(line), true)
    }

    fn fails(&self, line: &str, words: &[&str]) {
        let text = Self::ends(self.command(line), false);
        assert!(words.iter().all(|word| text.contains(word)), "{line}\n{text}");
    }

    /// Starts a node that listens for HTTPS and for MQTT over TLS. Returns the node, together with
    /// the addresses of its HTTPS and MQTT listeners.
    fn serve(&self, stem: &str, client_ca: &str) -> (Tern, [String; 2]) {
        let mut tern = Tern::prepare(BINARY.as_ref(), "EU868", &[]);
        tern.set("listen.https", "127.0.0.1:0");
        tern.set("listen.mqtt_tls", "127.0.0.1:0");
        tern.set("tls.certificate", &self.path(&format!("{stem}.pem")));
        tern.set("tls.key", &self.path(&format!("{stem}.key")));
        tern.set("mqtt.client_ca", &self.path(client_ca));
        tern.start_again();
        let addresses = ["https", "mqtt_tls"].map(|listener| address_of(&tern, listener));
        (tern, addresses)
    }

    /// Returns the common name in the certificate that a listener currently presents.
    fn shown_at(&self, address: &str) -> String {
        let text = self.ok(&format!("openssl s_client -connect {address} -CAfile ca.pem"));
        let subject = text.lines().find(|line| line.starts_with("subject=")).unwrap();
        subject.rsplit(['=', ' ']).next().unwrap().to_owned()
    }
}

/// Waits until the node's log output contains `text` at least `count` times.
fn logs(tern: &Tern, text: &str, count: usize) {
    eventually(text, PATIENCE, || (tern.log().matches(text).count() >= count).then_some(()));
}

/// Returns a listener's address, taken from the output that the node prints when it is ready.
fn address_of(tern: &Tern, listener: &str) -> String {
    logs(tern, "  user      admin", 1);
    let log = tern.log();
    let line = log.lines().find(|line| line.starts_with(&format!("  {listener} "))).unwrap();
    line.rsplit(' ').next().unwrap().to_owned()
}

/// A long-running client process whose output the test reads line by line.
struct Follower(Child, Receiver<String>);

impl Follower {
    fn start(mut command: Command) -> Self {
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let (output, (sender, receiver)) =
            (BufReader::new(child.stdout.take().unwrap()), channel());
        std::thread::spawn(move || {
            let mut lines = output.split(b'\n').map_while(Result::ok);
            lines.try_for_each(|line| sender.send(String::from_utf8_lossy(&line).into_owned()))
        });
        Self(child, receiver)
    }

    fn prints(&self, text: &str) {
        eventually(text, PATIENCE, || self.1.try_iter().find(|line| line.contains(text)));
    }
}

impl Drop for Follower {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Python script that opens a WebSocket over TLS, sends a ping with the payload `echo`, and prints
/// everything it receives.
const WEBSOCKET: &str = r#"
import socket, ssl, sys
host, port = sys.argv[1].split(':')
tls = ssl.create_default_context(cafile='ca.pem')
link = tls.wrap_socket(socket.create_connection((host, port)), server_hostname=host)
link.sendall(f'GET /api/v1/events HTTP/1.1\r\nHost: {host}\r\nUpgrade: websocket\r\n'
    'Connection: Upgrade\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: '
    f'AAAAAAAAAAAAAAAAAAAAAA==\r\nAuthorization: Bearer {sys.argv[2]}\r\n\r\n'.encode())
print(link.recv(65536), flush=True)
link.sendall(b'\x89\x84\0\0\0\0echo')
while part := link.recv(65536): print(part, flush=True)
"#;

#[test]
fn https_carries_requests_streams_and_websockets() {
    let files = Files::new();
    files.issue("node", "ca", [-1, 89]);
    let (tern, [https, mqtt]) = files.serve("node", "ca.pem");
    let mut silent = TcpStream::connect(&https).unwrap();
    let key = tern.json(&["api-key", "add", "test", "--admin"]);
    let token = key["token"].as_str().unwrap();
    let curl = format!("curl -sSf --cacert ca.pem --oauth2-bearer {token} https://{https}");
    for version in ["--tlsv1.3", "--tls-max 1.2"] {
        assert!(files.ok(&format!("{curl}/api/v1/node {version}")).contains("EU868"));
    }
    // An HTTPS request needs a token, because only the local Unix socket grants operator privileges
    // without one.
    files.fails(&format!("curl -sSf --cacert ca.pem https://{https}/api/v1/node"), &["401"]);

    std::fs::write(files.path("socket.py"), WEBSOCKET).unwrap();
    let socket = format!("/usr/bin/python3 -I socket.py {https} {token}");
    let socket = Follower::start(files.command(&socket));
    socket.prints("101 Switching Protocols");
    socket.prints(r"\x8a\x04echo");
    let stream = Follower::start(files.command(&format!("{curl}/api/v1/watch/stream -Ni")));
    stream.prints("200 OK");
    let watch = format!("TERN_TOKEN={token} tern watch --url https://{https} --ca ca.pem");
    let watch = Follower::start(files.command(&watch));

    // The node rejects a plain HTTP request to its HTTPS port. Both `tern watch` and the
    // `/api/v1/watch/stream` endpoint must report the rejection.
    let refusal = files.ok(&format!("curl -sSi http://{https}/health"));
    assert!(refusal.contains("400") && refusal.contains("write https://"), "{refusal}");
    for follower in [stream, watch] {
        follower.prints("tls handshake");
    }
    let (host, port) = mqtt.split_once(':').unwrap();
    files.fails(&format!("mosquitto_sub -h {host} -p {port} -t x -W 20"), &[]);
    logs(&tern, "speaks without TLS", 2);

    silent.set_read_timeout(Some(PATIENCE)).unwrap();
    assert_eq!(silent.read(&mut [0]).unwrap(), 0, "a handshake has a time limit");
}

#[test]
fn a_certificate_that_is_overdue_is_an_alert_until_it_is_renewed() {
    let files = Files::new();
    files.issue("node", "ca", [-80, 10]);
    let (tern, _) = files.serve("node", "ca.pem");
    let has_alert = || tern.call("GET", "/api/servers", "").1.to_string().contains("cert_expiring");
    assert!(has_alert());
    files.issue("node", "ca", [-1, 5]);
    eventually("the alert ends", PATIENCE, || (!has_alert()).then_some(()));
}

#[test]
fn unfinished_handshakes_give_way_to_new_clients() {
    let files = Files::new();
    files.issue("node", "ca", [-1, 89]);
    let mut tern = Tern::prepare(BINARY.as_ref(), "EU868", &["--set", "http.connections_max=4"]);
    tern.set("listen.https", "127.0.0.1:0");
    tern.set("tls.certificate", &files.path("node.pem"));
    tern.spawn();
    assert!(!tern.ended(PATIENCE).success());
    assert!(tern.log().contains("tls.key: a listener with TLS needs"), "{}", tern.log());
    tern.set("tls.key", &files.path("node.key"));
    tern.start_again();
    let https = address_of(&tern, "https");
    let begin = |_| {
        let mut stream = TcpStream::connect(&https).unwrap();
        stream.write_all(&[22, 3, 1]).unwrap();
        stream
    };
    let _stuck: Vec<_> = (0..40).map(begin).collect();
    let key = tern.json(&["api-key", "add", "test", "--admin"]);
    let curl =
        format!("curl -sSf --cacert ca.pem --oauth2-bearer {}", key["token"].as_str().unwrap());
    let metrics = files.ok(&format!("{curl} https://{https}/metrics"));
    assert!(metrics.contains("too_many_connections"), "{metrics}");
}

#[test]
fn the_command_line_verifies_the_server_and_remembers_the_authority() {
    let files = Files::new();
    files.issue("node", "ca", [-1, 89]);
    files.self_signed("other");
    let (tern, [https, _]) = files.serve("node", "ca.pem");
    let key = tern.json(&["api-key", "add", "test", "--admin"]);
    let list = format!("TERN_TOKEN={} tern tenant list --url", key["token"].as_str().unwrap());
    let url = format!("https://{https}");
    files.ok(&format!("SSL_CERT_FILE=ca.pem {list} {url}"));
    files.ok(&format!("SSL_CERT_FILE=other.pem TERN_CA_FILE=ca.pem {list} {url}"));
    let unknown = ["no authority that is trusted", "--ca"];
    files.fails(&format!("SSL_CERT_FILE=other.pem {list} {url}"), &unknown);
    files.fails(&format!("SSL_CERT_FILE=ca.pem {list} {url} --ca other.pem"), &unknown);
    files.fails(&format!("SSL_CERT_FILE=gone.pem {list} {url}"), &["gone.pem", "SSL_CERT_FILE"]);
    files.fails(&format!("{list} {url} --ca ca.key"), &["ca.key", "BEGIN CERTIFICATE"]);
    let named = url.replace("127.0.0.1", "localhost");
    files.fails(&format!("{list} {named} --ca ca.pem"), &["not for localhost, but for 127.0.0.1"]);
    files.fails(&format!("{list} https://{} --ca ca.pem", tern.http()), &["not speak TLS"]);
    files.fails(&format!("{list} http://{https}"), &["write https://"]);

    let mut login = files.command(&format!("tern login {url} --ca ca.pem --password-stdin"));
    login.stdin(std::fs::File::open(tern.data().join("admin.password")).unwrap());
    assert!(Files::ends(login, true).contains("logged in"));
    let mut later = files.command(&format!("tern tenant list --url {url}"));
    later.current_dir("/");
    assert!(Files::ends(later, true).contains("tern"));
    assert!(Files::ends(files.command("tern health"), true).contains("where you are logged in"));
    std::fs::create_dir(files.path("tern-data")).unwrap();
    std::fs::write(files.path("tern-data/node.key"), "").unwrap();
    files.fails("tern drain", &["no server runs on the data folder"]);
    tern.signal("HUP");
    assert!(files.ok("tern logout").contains("logged out"));
}

#[test]
fn a_self_signed_certificate_counts_only_with_its_name_and_dates() {
    let files = Files::new();
    files.self_signed("node");
    let (tern, [https, _]) = files.serve("node", "ca.pem");
    let key = tern.json(&["api-key", "add", "test", "--admin"]);
    let token = key["token"].as_str().unwrap();
    let list = format!("TERN_TOKEN={token} tern tenant list --url https://{https} --ca");
    files.ok(&format!("{list} node.pem"));
    files.fails(&format!("{list} ca.pem"), &["no authority that is trusted"]);
    let named = list.replace("127.0.0.1", "localhost");
    files.fails(&format!("{named} node.pem"), &["not for localhost"]);
    let clock = WallClock::ahead_by(0);
    for (days, words) in [(401, "has expired on"), (-1, "is not valid before")] {
        clock.set_ahead_by(days * 86_400);
        let mut command = files.command(&format!("{list} node.pem"));
        command.envs(clock.environment());
        let text = Files::ends(command, false);
        assert!(text.contains(words), "{text}");
    }
}

#[test]
fn a_proxy_gets_its_name_and_no_token_of_a_login_over_https() {
    let (files, proxy) = (Files::new(), TcpListener::bind("127.0.0.1:0").unwrap());
    let address = proxy.local_addr().unwrap();
    let login = format!(r#"{{"url": "https://{address}", "token": "secret"}}"#);
    std::fs::create_dir(files.path("tern")).unwrap();
    std::fs::write(files.path("tern/login.json"), login).unwrap();
    let serving = std::thread::spawn(move || {
        let (mut stream, _) = proxy.accept().unwrap();
        let lines = BufReader::new(&stream).lines().map(Result::unwrap);
        let head: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
        stream.write_all(b"HTTP/1.1 301 Moved Permanently\r\nContent-Length: 0\r\n\r\n").unwrap();
        head.join("\n")
    });
    files.fails(&format!("tern tenant list --url http://{address}"), &["301", "https://"]);
    let head = serving.join().unwrap();
    assert!(head.contains(&format!("host: {address}")) && !head.contains("secret"), "{head}");
}

/// Atomically points the symlink `live` at a new folder, as Kubernetes does when it updates a
/// mounted secret.
fn swap(files: &Files, name: &str) {
    std::fs::create_dir(files.path(name)).unwrap();
    for end in ["pem", "key"] {
        let to = Path::new(&files.path(name)).join(format!("node.{end}"));
        std::fs::copy(files.path(&format!("{name}.{end}")), to).unwrap();
    }
    symlink(name, files.path("next")).unwrap();
    std::fs::rename(files.path("next"), files.path("live")).unwrap();
}

#[test]
fn renewed_files_are_taken_without_a_restart_and_broken_ones_are_not() {
    const TAKEN: &str = "use the changed TLS files";
    const KEPT: &str = "the former ones stay in use";
    let files = Files::new();
    files.self_signed("other");
    for (name, authority, days) in [
        ("expired", "ca", [-90, -1]),
        ("first", "ca", [-1, 89]),
        ("second", "ca", [-1, 89]),
        ("pump", "ca", [-1, 89]),
        ("valve", "other", [-1, 89]),
    ] {
        files.issue(name, authority, days);
    }
    swap(&files, "expired");
    files.ok("cp ca.pem clients.pem");
    let (tern, [https, mqtt]) = files.serve("live/node", "clients.pem");
    logs(&tern, "tls.certificate has expired", 1);
    let list = format!("tern tenant list --url https://{https} --ca ca.pem");
    files.fails(&list, &["has expired on", "renew it"]);

    swap(&files, "first");
    logs(&tern, TAKEN, 1);
    files.fails(&list, &["log in first: tern login https://"]);
    let port = mqtt.rsplit(':').next().unwrap();
    let client = |name: &str| {
        format!("-h 127.0.0.1 -p {port} --cafile ca.pem --cert {name}.pem --key {name}.key -t t")
    };
    for name in ["pump", "valve"] {
        tern.ok(&["mqtt-user", "add", name, "--rule", "allow all t"]);
    }
    let pump = format!("stdbuf -oL mosquitto_sub -d {}", client("pump"));
    let pump = Follower::start(files.command(&pump));
    pump.prints("SUBACK");
    files.fails(&format!("mosquitto_pub -q 1 -m early {}", client("valve")), &[]);

    // The test first installs a half-written certificate, and then a complete certificate that does
    // not match the old private key. The node must keep its old certificate until the new
    // certificate's private key is installed too.
    let second = std::fs::read(files.path("second.pem")).unwrap();
    for (count, length) in [(1, second.len() / 2), (2, second.len())] {
        std::fs::write(files.path("part"), &second[..length]).unwrap();
        files.ok("mv part live/node.pem");
        logs(&tern, KEPT, count);
        assert_eq!([files.shown_at(&https), files.shown_at(&mqtt)], ["first", "first"]);
    }
    files.ok("mv second.key live/node.key");
    logs(&tern, TAKEN, 2);
    assert_eq!([files.shown_at(&https), files.shown_at(&mqtt)], ["second", "second"]);

    // After the client CA is replaced, the broker rejects new connections from the MQTT client
    // `pump`. Replacing the client CA must not close existing connections. To check this, publish a
    // message to the subscriber that connected earlier.
    files.ok("mv other.pem clients.pem");
    logs(&tern, TAKEN, 3);
    files.fails(&format!("mosquitto_pub -q 1 -m late {}", client("pump")), &[]);
    files.ok(&format!("mosquitto_pub -q 1 -m still-there {}", client("valve")));
    pump.prints("still-there");
    let log = tern.log();
    assert_eq!(
        [KEPT, TAKEN, "has expired"].map(|text| log.matches(text).count()),
        [2, 3, 1],
        "{log}"
    );
}
