//! Tests alerts on three real nodes, with a mail server and a web hook on loopback.

mod mocks;

use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use demo::gateway_socket::GatewaySocket;
use lorawan::{Aes, DataMessage, Direction, FCtrl};
use mqtt::{ClientConfig, Version};
use serde_json::{Value, json};
use tests::subscriber::Subscriber;
use tests::traffic::{self, GATEWAY};
use tests::{Tern, eventually};

use self::mocks::{GREYLISTED, HOOK_PATH, Inbox, PASSWORD, UNKNOWN, USER};
use super::{joined, prepared, refused, reproduce};
use crate::api::tls::Files;

/// A gateway is silent after 20 s, and a new leader sends after 20 s.
const PATIENCE: Duration = Duration::from_secs(90);
const FIRST: [&str; 3] = ["battery_low", "gateway_silent", "joins_refused"];

/// Starts three nodes. The last speaks TLS to the mail server from the start, the others STARTTLS.
fn start(inbox: &Arc<Inbox>, files: &Files) -> [Tern; 3] {
    files.issue("mail", "ca", [-1, 30]);
    let hook = format!("http://{}{HOOK_PATH}", mocks::hook(inbox));
    joined([1, 2, 3].map(|number| {
        let mut node = prepared(number);
        for (name, value) in [
            ("delay", "2s"),
            ("burst", "20"),
            ("hook.url", &hook),
            ("ca_file", &files.path("ca.pem")),
            ("mail.server", &mocks::mail_server(inbox, files, "mail", number < 3).to_string()),
            ("mail.security", if number < 3 { "starttls" } else { "tls" }),
            ("mail.user", USER),
            ("mail.password", PASSWORD),
            ("mail.to", "ops@example.org"),
        ] {
            node.set(&format!("alerts.{name}"), value);
        }
        node
    }))
}

/// Registers a gateway, a device with a session, and one whose key is wrong.
fn register(node: &Tern) {
    let post = |path: &str, body: Value| {
        let (status, answer) = node.call("POST", path, &body.to_string());
        assert_eq!(status, 200, "{answer}");
    };
    node.ok(&["gateway", "add", GATEWAY, "--name", "<!channel> roof", "--stats-interval", "10"]);
    // Or it would soon have an alert for never having connected.
    transmit(node, None);
    node.ok(&["application", "add", "office"]);
    let profile = json!({"name": "room", "region": "EU868", "macVersion": "LORAWAN_1_0_3",
        "supportsOtaa": true, "uplinkInterval": 3});
    post("/api/device-profiles", json!({"deviceProfile": profile}));
    let key = hex::encode(traffic::key(0).expose());
    let device = |number| json!({"devEui": traffic::dev_eui(number).to_string()});
    let session =
        json!({"devAddr": traffic::dev_addr(0).to_string(), "nwkSEncKey": key, "appSKey": key});
    let devices = json!([{"device": device(0), "session": session},
        {"device": device(1), "deviceKeys": {"nwkKey": key}}]);
    let all = json!({"devices": devices, "applicationId": "office", "deviceProfileId": "room"});
    post("/api/v1/devices/import-many", all);
}

/// Lets the gateway send a PULL_DATA, and perhaps a frame.
fn transmit(node: &Tern, frame: Option<Vec<u8>>) {
    let socket = GatewaySocket::unconnected(GATEWAY.parse().unwrap()).unwrap().to(node.udp());
    socket.pull(1).unwrap();
    if let Some(frame) = frame {
        socket.push(1, traffic::rxpk(1, frame)).unwrap();
    }
}

/// Returns an uplink whose DevStatusAns reports a charge of 10 of 254.
fn low_battery() -> Vec<u8> {
    let message = DataMessage {
        direction: Direction::Up,
        confirmed: false,
        dev_addr: traffic::dev_addr(0),
        fctrl: FCtrl::default(),
        fcnt: 1,
        f_opts: &[0x06, 10, 5],
        f_port: Some(10),
        payload: b"x",
    };
    let key = Aes::new(&traffic::key(0));
    message.encode_1_0(&key, &key).unwrap()
}

fn open(node: &Tern, kind: &str) -> Option<Value> {
    let (_, list) = node.call("GET", "/api/v1/alerts?limit=100", "");
    list["result"].as_array()?.iter().find(|one| one["kind"] == kind).cloned()
}

/// Returns how often the hook and the mail server have got an alert of this kind, or its all-clear.
fn told(inbox: &Inbox, kind: &str, has_ended: bool) -> (usize, usize) {
    let (posts, mails) = (inbox.posts.lock().unwrap(), inbox.mails.lock().unwrap());
    let alerts = posts.iter().flat_map(|post| post["alerts"].as_array().unwrap());
    let posted = alerts.filter(|one| one["kind"] == kind && one["endedAt"].is_null() != has_ended);
    let lines = mails.iter().flat_map(|mail| mail.lines());
    let lines = lines.filter(|line| line.starts_with(&format!("Alert {kind}-")));
    (posted.count(), lines.filter(|line| line.contains(", since ") != has_ended).count())
}

fn wait_until_told(inbox: &Inbox, kind: &str, has_ended: bool) {
    eventually(&format!("{kind}, ended: {has_ended}"), PATIENCE, || {
        let (posted, mailed) = told(inbox, kind, has_ended);
        (posted > 0 && mailed > 0).then_some(())
    });
}

/// Creates a tenant's MQTT account, and subscribes with it to all alerts.
fn subscriber(node: &Tern, tenant: &str) -> Subscriber {
    let account = node.json(&["mqtt-user", "add", tenant, "--tenant", tenant]);
    let password = account["password"].as_str().unwrap();
    let config = ClientConfig::new(Version::V5, tenant).account(tenant, password);
    Subscriber::start(node.mqtt(), config, "$SYS/alerts/#")
}

fn the_test_button_reaches_all_channels_past_a_server_that_hangs(nodes: &[Tern], inbox: &Inbox) {
    let shown = [&nodes[0], &nodes[2]].map(|node| node.ok(&["alert", "test"])).concat();
    assert!(shown.contains("ops@example.org") && !shown.contains("s3cret"), "{shown}");
    inbox.hangs.store(true, Ordering::Relaxed);
    let said = refused(&nodes[1], &["alert", "test"]);
    inbox.hangs.store(false, Ordering::Relaxed);
    assert!(said.contains("mail: the server has not answered within 10 s"), "{said}");
    let tests = |all: String| all.matches("An administrator has asked").count();
    assert_eq!(tests(inbox.mails.lock().unwrap().concat()), 2);
    assert_eq!(tests(json!(*inbox.posts.lock().unwrap()).to_string()), 3);
}

fn another_tenant_sees_nothing(node: &Tern, id: &str) {
    let key = node.json(&["api-key", "add", "outsider", "--tenant", "other"]);
    let call = |method: &str, path: &str| {
        let mut curl = Command::new("curl");
        curl.args(["-s", "-X", method, "--oauth2-bearer", key["token"].as_str().unwrap()]);
        let output = curl.arg(format!("http://{}/api/v1/{path}", node.http())).output().unwrap();
        serde_json::from_slice::<Value>(&output.stdout).unwrap()
    };
    assert_eq!(call("GET", "alerts?limit=10")["totalCount"], 0);
    let refusal = call("DELETE", &format!("alerts/{id}/acknowledgement"));
    assert!(refusal["message"].as_str().unwrap().contains("no open alert"), "{refusal}");
}

#[test]
fn each_alert_is_told_once_across_a_change_of_the_leader() {
    reproduce("alerts::each_alert_is_told_once_across_a_change_of_the_leader");
    let (inbox, files) = (Arc::new(Inbox::default()), Files::new());
    let mut nodes = start(&inbox, &files);
    register(&nodes[0]);
    nodes[0].ok(&["tenant", "add", "other"]);
    let [own, other] = ["tern", "other"].map(|tenant| subscriber(&nodes[1], tenant));
    let mut dev_nonce = 0;
    eventually("the refused joins are an alert", PATIENCE, || {
        dev_nonce += 1;
        transmit(&nodes[1], Some(traffic::join_request(1, dev_nonce)));
        std::thread::sleep(Duration::from_millis(500));
        open(&nodes[2], "joins_refused")
    });
    transmit(&nodes[1], Some(low_battery()));
    the_test_button_reaches_all_channels_past_a_server_that_hangs(&nodes, &inbox);
    FIRST.iter().for_each(|kind| wait_until_told(&inbox, kind, false));
    assert_eq!(open(&nodes[2], "device_silent"), None, "its gateway's alert stands for it");
    let posts = json!(*inbox.posts.lock().unwrap()).to_string();
    assert!(posts.contains("Gateway &lt;!channel&gt; roof is silent"), "{posts}");
    eventually("MQTT has them", PATIENCE, || (own.deliveries().len() == 3).then_some(()));
    assert_eq!(*other.deliveries(), []);
    let battery = open(&nodes[0], "battery_low").unwrap()["id"].as_str().unwrap().to_owned();
    another_tenant_sees_nothing(&nodes[2], &battery);
    let metrics = nodes[2].get("/metrics").unwrap().1;
    assert!(metrics.contains("tern_alerts{kind=\"battery_low\"} 1"), "{metrics}");

    eventually("the log knows what was sent", PATIENCE, || {
        let channels = nodes[0].json(&["alert", "channels"])["channels"].take();
        channels.as_array()?.iter().all(|one| one["waiting"] == 0).then_some(())
    });
    let leads = |node: &Tern| node.get("/metrics").unwrap().1.contains("\ntern_leader 1");
    let leader = eventually("a leader", PATIENCE, || nodes.iter().position(leads));
    nodes.swap(0, leader);
    nodes[0].kill();
    eventually("the new leader misses the old", PATIENCE, || open(&nodes[1], "member_down"));
    eventually("the all-clear", PATIENCE, || {
        transmit(&nodes[1], None);
        std::thread::sleep(Duration::from_millis(500));
        (told(&inbox, "gateway_silent", true) == (1, 1)).then_some(())
    });
    wait_until_told(&inbox, "member_down", false);
    for kind in FIRST.into_iter().chain(["member_down"]) {
        assert_eq!(told(&inbox, kind, false), (1, 1), "{kind}");
    }
    assert!(nodes[2].ok(&["alert", "list", "--ended"]).contains("roof is silent"));

    nodes[2].signal("STOP");
    wait_until_told(&inbox, "no_majority", false);
    assert!(nodes[1].ok(&["alert", "list"]).contains("has no majority"));
    nodes[1].ok(&["alert", "ack", &battery, "--comment", "ordered"]);
    nodes[2].signal("CONT");
    eventually("the other side has the acknowledgement", PATIENCE, || {
        open(&nodes[2], "battery_low").filter(|one| one["acknowledgement"]["comment"] == "ordered")
    });
    wait_until_told(&inbox, "no_majority", true);
    assert!(nodes.iter().all(|node| !node.log().contains("s3cret")));
}

#[test]
fn a_self_signed_mail_server_refuses_one_recipient_and_the_other_gets_the_mail() {
    reproduce("alerts::a_self_signed_mail_server");
    let (inbox, files, mut node) = (Arc::new(Inbox::default()), Files::new(), prepared(1));
    for (name, value) in [
        ("ca_file", &*files.path("ca.pem")),
        ("mail.server", &mocks::mail_server(&inbox, &files, "ca", true).to_string()),
        ("mail.user", USER),
        ("mail.password", PASSWORD),
        ("mail.to", &format!("{UNKNOWN},ops@example.org")),
    ] {
        node.set(&format!("alerts.{name}"), value);
    }
    node.start_again();
    let said = refused(&node, &["alert", "test"]);
    assert!(
        said.contains(&format!("refuses {UNKNOWN}")) && said.contains("no such user"),
        "{said}"
    );
    assert_eq!(inbox.mails.lock().unwrap().len(), 1);
}

/// Starts a node whose mail server is only for tenants.
fn mailing_tenants() -> (Arc<Inbox>, Files, Tern) {
    let (inbox, files, mut node) = (Arc::new(Inbox::default()), Files::new(), prepared(1));
    for (name, value) in [
        ("delay", "1s"),
        ("ca_file", &*files.path("ca.pem")),
        ("mail.server", &mocks::mail_server(&inbox, &files, "ca", true).to_string()),
        ("mail.user", USER),
        ("mail.password", PASSWORD),
        ("mail.from", "tern@example.org"),
    ] {
        node.set(&format!("alerts.{name}"), value);
    }
    node.start_again();
    (inbox, files, node)
}

#[test]
fn people_get_invitations_and_links_for_forgotten_passwords_by_mail() {
    reproduce("alerts::people_get_invitations");
    let (inbox, _files, node) = mailing_tenants();
    let (email, url) = ("anna@example.org", "https://lora.example.org");
    let post = |path, body: Value| node.call("POST", path, &body.to_string()).0;
    let token_in = |number: usize| {
        let mail =
            eventually("a mail", PATIENCE, || inbox.mails.lock().unwrap().get(number).cloned());
        assert!(mail.contains(&format!("To: {email}")), "{mail}");
        // Quoted-printable breaks long lines.
        let mail = mail.replace("=\r\n", "").replace("=\n", "");
        let link = mail.split_whitespace().find(|word| word.starts_with(url)).expect(&mail);
        link.rsplit('/').next().unwrap().to_owned()
    };
    node.ok(&["login-settings", "set", "--public-url", url]);
    assert!(!node.ok(&["tenant", "invite", "tern", email, "--mail"]).contains(url));
    let first = json!({"token": token_in(0), "password": "battery staple"});
    assert_eq!(post("/api/v1/invitation/register", first), 200);

    for name in ["nobody@example.org", email, email] {
        assert_eq!(post("/api/v1/password/forgotten", json!({"email": name})), 200);
    }
    let second = json!({"token": token_in(1), "password": "another staple"});
    assert_eq!(post("/api/v1/password/by-link", second.clone()), 200);
    assert_eq!(post("/api/v1/password/by-link", second), 404);
    let login =
        |password| post("/api/internal/login", json!({"email": email, "password": password}));
    assert_eq!([login("battery staple"), login("another staple")], [401, 200]);
    assert_eq!(inbox.mails.lock().unwrap().len(), 2);
}

#[test]
fn the_recipients_of_a_tenant_get_its_alerts_and_no_others() {
    reproduce("alerts::the_recipients_of_a_tenant");
    let (inbox, _files, node) = mailing_tenants();
    let tenants = [("north", "0016c001ff10a201"), ("south", "0016c001ff10a202")];
    for (tenant, gateway) in tenants {
        node.ok(&["tenant", "add", tenant]);
        node.ok(&["alert", "recipients", tenant, "--set", &format!("{tenant}@example.org")]);
        node.ok(&["gateway", "add", gateway, "--tenant", tenant]);
    }
    let mails = eventually("a mail for each", PATIENCE, || {
        Some(inbox.mails.lock().unwrap().clone()).filter(|mails| mails.len() >= 2)
    });
    for (own, other) in [("north", "south"), ("south", "north")] {
        let mail = mails.iter().find(|it| it.contains(&format!("To: {own}@example.org"))).unwrap();
        assert!(mail.contains(&format!("1 gateway of {own} has not connected")), "{mail}");
        assert!(!mail.contains(other), "{mail}");
    }
    node.ok(&["alert", "recipients", "north", "--test"]);
    assert_eq!(inbox.mails.lock().unwrap().len(), 3);
}

#[test]
fn a_recipient_that_is_put_off_gets_the_mail_later_and_the_refusal_is_shown() {
    reproduce("alerts::a_recipient_that_is_put_off");
    let (inbox, _files, node) = mailing_tenants();
    node.ok(&["alert", "recipients", "tern", "--set", GREYLISTED, "--set", "ops@example.org"]);
    node.ok(&["gateway", "add", GATEWAY]);
    eventually("the channels show the refusal", PATIENCE, || {
        node.ok(&["alert", "channels"]).contains("try again later").then_some(())
    });
    eventually("a second copy", PATIENCE, || {
        (told(&inbox, "gateway_not_connected", false).1 == 2).then_some(())
    });
}
