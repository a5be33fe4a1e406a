//! Tests a cluster whose devices have their root keys at the join server of `join_server.py`.

use std::io::{BufRead as _, BufReader};
use std::process::{Child, Command, Stdio};

use aes_kw::{KeyInit as _, KwAes128};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use lorawan::{Direction, Frame, Key, apply_payload_cipher};
use serde_json::{Value, json};
use tests::{Tern, eventually, root, traffic};

use super::hotspot::{Hotspot, confirmed_uplink, uplinks};
use super::{SOON, cluster_of, refused, singles};
use crate::api::tls::Files;

/// The devices, by what the join server does for them.
const READABLE: u32 = 0;
const ENCRYPTED: u32 = 1;
const HANGS: u32 = 2;
const UNKNOWN: u32 = 3;
const PATH: &str = "/api/v1/join-servers/maker";

struct JoinServer {
    process: Child,
    files: Files,
}

impl Drop for JoinServer {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

impl JoinServer {
    /// Starts and registers it, with its devices. RX1 at 5 s leaves a busy machine time to answer.
    fn start(node: &Tern) -> Self {
        let files = Files::new();
        ["js", "ns"].iter().for_each(|name| files.issue(name, "ca", [-1, 30]));
        let mut command = Command::new("/usr/bin/python3");
        command.arg(root().join("tests/cluster/join_server.py")).arg(files.path(""));
        let mut process = command.stdout(Stdio::piped()).spawn().expect("Python");
        let port = BufReader::new(process.stdout.take().unwrap()).lines().next();
        let server = Self { process, files };
        let url = format!("https://127.0.0.1:{}/", port.expect("python3-cryptography").unwrap());

        let [ca, certificate, key] = ["ca.pem", "ns.pem", "ns.key"].map(|it| server.files.path(it));
        node.ok(&["join-server", "add", "maker", &url, "--join-euis", "0000000000000000/8"]);
        node.ok(&["join-server", "update", "maker", "--header", "Authorization=Bearer secret"]);
        let tls = ["--server-ca", &ca, "--client-certificate", &certificate, "--client-key", &key];
        node.ok(&[&["join-server", "update", "maker"][..], &tls].concat());
        node.ok(&["cluster", "set", "--foreign-gateways", "127.0.0.1"]);
        node.ok(&["application", "add", "load"]);
        node.ok(&["profile", "add", "load", "--mac-version", "1.0.3", "--rx1-delay", "5"]);
        for device in READABLE..=UNKNOWN {
            node.ok(&["device", "add", &traffic::dev_eui(device).to_string()]);
        }
        server
    }

    fn requests(&self) -> Vec<Value> {
        let lines = std::fs::read_to_string(self.files.path("requests")).unwrap_or_default();
        lines.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
    }
}

fn set_kek(node: &Tern, byte: &str) {
    let mut read = node.call("GET", PATH, "").1;
    read["joinServer"]["keks"] = json!({"ns": byte.repeat(16)});
    let (status, answer) = node.call("PUT", PATH, &read.to_string());
    assert_eq!(status, 200, "{answer}");
}

#[test]
fn the_label_of_a_kek_stays_as_it_is_written() {
    let [node] = singles();
    let server = json!({"name": "maker", "url": "https://js.example.org",
        "joinEuiPrefixes": ["70b3d57ed0000000/36"], "keks": {"ns_one": "11".repeat(16)}});
    let body = json!({"joinServer": server}).to_string();
    assert_eq!(node.call("POST", "/api/v1/join-servers", &body).0, 200);
    assert_eq!(node.call("GET", PATH, "").1["joinServer"]["keks"], json!({"ns_one": ""}));
}

fn bytes_of(base64: &Value) -> Vec<u8> {
    STANDARD.decode(base64.as_str().unwrap()).unwrap()
}

#[test]
fn a_join_that_all_nodes_hear_causes_one_call_and_gives_a_working_session() {
    let nodes = cluster_of::<3>();
    let server = JoinServer::start(&nodes[0]);
    set_kek(&nodes[1], "11");
    nodes[2].ok(&["join-server", "update", "maker", "--ns-id", "EC-65-6E-00-00-00-00-01"]);
    // A read waits until its node has applied all that is committed.
    let catch_up = || nodes.iter().for_each(|node| _ = node.ok(&["join-server", "list"]));
    catch_up();

    // The other two do not poll, so the answer comes through the first.
    let hotspots = [0, 1, 2].map(|at| Hotspot::new(at, "127.0.0.1", nodes[at as usize].udp()));
    let request = traffic::join_request(READABLE, 1);
    hotspots[1..].iter().for_each(|hotspot| hotspot.push_only(1_000_000, &request));
    let session = hotspots[0].join(READABLE);
    catch_up();
    hotspots[0].push(20_000_000, &confirmed_uplink(&session, b"21.5"));
    assert!(matches!(Frame::parse(&hotspots[0].downlink()), Ok(Frame::Data(it)) if it.fctrl.ack));

    let uplink = eventually("the uplink", SOON, || uplinks(&nodes[2]).pop());
    assert_eq!(
        (bytes_of(&uplink["data"]), uplink.get("joinServerContext")),
        (b"21.5".into(), None)
    );
    let [asked] = &server.requests()[..] else { panic!("{:?}", server.requests()) };
    assert_eq!([&asked["ProtocolVersion"], &asked["SenderNSID"]], ["1.1", "ec656e0000000001"]);
    let shown = nodes[0].ok(&["join-server", "get", "maker", "--json"]);
    assert!(["1111", "secret", "PRIVATE KEY"].iter().all(|it| !shown.contains(it)), "{shown}");
}

#[test]
fn an_application_with_its_own_kek_reads_uplinks_and_encrypts_downlinks() {
    let [mut node] = singles();
    let _server = JoinServer::start(&node);
    set_kek(&node, "11");
    node.ok(&["profile", "update", "load", "--codec", "cayenne-lpp"]);
    let (hotspot, eui) = (Hotspot::new(0, "127.0.0.1", node.udp()), traffic::dev_eui(ENCRYPTED));
    let session = hotspot.join(ENCRYPTED);
    node.stop();
    node.start_again();

    let activation = node.call("GET", &format!("/api/devices/{eui}/activation"), "").1;
    let context = &activation["joinServerContext"];
    assert_eq!(context["appSKey"]["kekLabel"], "app");
    let (wrapped, mut key) = (bytes_of(&context["appSKey"]["aesKey"]), [0; 16]);
    KwAes128::new(&[0x22; 16].into()).unwrap_key(&wrapped, &mut key).unwrap();
    let cipher = |direction, f_cnt, mut payload: Vec<u8>| {
        apply_payload_cipher(
            &(&Key::from_bytes(key)).into(),
            direction,
            session.0,
            f_cnt,
            &mut payload,
        );
        payload
    };

    let plain = refused(&node, &["queue", "push", &eui.to_string(), "--fport", "1", "--hex", "01"]);
    assert!(plain.contains("only the application has the AppSKey"), "{plain}");
    let next = node.call("POST", &format!("/api/devices/{eui}/get-next-f-cnt-down"), "{}").1;
    let f_cnt = u32::try_from(next["fCntDown"].as_u64().unwrap()).unwrap();
    let data = STANDARD.encode(cipher(Direction::Down, f_cnt, b"open".into()));
    let item =
        json!({"queueItem": {"fPort": 1, "data": data, "isEncrypted": true, "fCntDown": f_cnt}});
    assert_eq!(node.call("POST", &format!("/api/devices/{eui}/queue"), &item.to_string()).0, 200);

    let hotspot = Hotspot::new(0, "127.0.0.1", node.udp());
    hotspot.push(20_000_000, &confirmed_uplink(&session, b"21.5"));
    let answer = hotspot.downlink();
    let Ok(Frame::Data(frame)) = Frame::parse(&answer) else { panic!("{answer:02x?}") };
    assert_eq!(session.1.open(&frame, f_cnt).payload, b"open");
    let uplink = eventually("the uplink", SOON, || uplinks(&node).pop());
    assert_eq!((&uplink["joinServerContext"], uplink.get("object")), (context, None));
    assert_eq!(cipher(Direction::Up, 0, bytes_of(&uplink["data"])), b"21.5");

    let file = node.data().with_file_name("devices.jsonl");
    node.ok(&["device", "export", file.to_str().unwrap(), "--sessions"]);
    node.ok(&["device", "delete", &eui.to_string(), "--yes"]);
    node.ok(&["device", "import", file.to_str().unwrap()]);
    let imported = node.call("GET", &format!("/api/devices/{eui}/activation"), "").1;
    assert_eq!(imported["joinServerContext"], *context);
}

#[test]
fn each_failure_of_a_join_server_is_named_and_counted() {
    let [node] = singles();
    let _server = JoinServer::start(&node);
    set_kek(&node, "33");
    let hotspot = Hotspot::new(0, "127.0.0.1", node.udp());
    for device in [READABLE, HANGS, UNKNOWN] {
        hotspot.push(1_000_000, &traffic::join_request(device, 1));
    }
    for (result, text) in [
        ("bad_answer", "its NwkSKey is wrapped with another key than the KEK `ns` here"),
        ("refused", "the join server refuses it with UnknownDevEUI"),
        ("unanswered", "the join server has not answered"),
    ] {
        let sample = format!("calls_total{{server=\"maker\",result=\"{result}\"}} 1\n");
        eventually(result, SOON, || node.get("/metrics")?.1.contains(&sample).then_some(()));
        eventually(text, SOON, || {
            node.call("GET", "/api/v1/frames", "").1.to_string().contains(text).then_some(())
        });
    }

    assert!(node.ok(&["join-server", "test", "maker"]).contains("UnknownDevEUI"));
    for (change, text) in [
        (["--header", "authorization="], "HTTP status 401"),
        (["--server-ca", ""], "no authority that is trusted here"),
    ] {
        node.ok(&[&["join-server", "update", "maker"][..], &change].concat());
        let said = refused(&node, &["join-server", "test", "maker"]);
        assert!(said.contains(text), "{said}");
    }
}
