//! Tests access to the MQTT broker: topic rules, anonymous clients, imported passwords, TLS, client
//! certificates and WebSocket. The TLS and WebSocket tests use the Mosquitto and Paho clients.

use std::path::Path;
use std::process::Command;

use mqtt::Qos::AtLeastOnce;
use mqtt::ReasonCode::{NotAuthorized, Success};
use mqtt::{ClientConfig, Version};
use tests::Tern;
use tests::mqtt_client::MqttClient;

fn start(settings: &[(&str, &str)]) -> Tern {
    let mut tern = Tern::prepare(env!("CARGO_BIN_EXE_tern").as_ref(), "EU868", &[]);
    settings.iter().for_each(|(name, value)| tern.set(name, value));
    tern.start_again();
    tern
}

/// Creates an MQTT account, and returns the configuration for a client `c1` that logs in with this
/// account.
fn account(tern: &Tern, name: &str, options: &[&str]) -> ClientConfig {
    let made = tern.json(&[&["mqtt-user", "add", name], options].concat());
    ClientConfig::new(Version::V5, "c1").account(name, made["password"].as_str().unwrap())
}

#[test]
fn rules_judge_each_message_also_one_that_has_waited() {
    let tern = start(&[]);
    let rules = ["--rule", "deny subscribe plant/+/key", "--rule", "allow all plant/%c/#"];
    let config = account(&tern, "pumps", &rules).persistent(60);
    let mut pump = MqttClient::connect(tern.mqtt(), &config);
    let mut all = MqttClient::connect(tern.mqtt(), &account(&tern, "all", &["--all", "--publish"]));
    assert_eq!(pump.subscribe("plant/c2/#", AtLeastOnce), Some(NotAuthorized));
    assert_eq!(pump.publish("plant/c2/a", "", AtLeastOnce), Some(NotAuthorized));
    assert_eq!(pump.publish("plant/c1/a", "", AtLeastOnce), Some(Success));
    for filter in ["#", "$share/g/#"] {
        assert!(!pump.subscribe(filter, AtLeastOnce).unwrap().is_error());
    }
    for topic in ["plant/c2/a", "plant/c1/key", "plant/c1/a"] {
        all.publish(topic, topic, AtLeastOnce).unwrap();
    }
    assert_eq!(pump.take(2), ["plant/c1/a"; 2]);
    assert_eq!(
        tern.call("PUT", "/api/v1/mqtt-users/pumps", r#"{"mqttUser":{"canPublish":false}}"#).0,
        200
    );
    assert!(
        MqttClient::connect(tern.mqtt(), &config).resumed,
        "a request without rules keeps them"
    );
    for topic in ["plant/c1/a", "plant/c1/b"] {
        all.publish(topic, topic, AtLeastOnce).unwrap();
    }
    tern.ok(&["mqtt-user", "update", "pumps", "--rule", "allow subscribe plant/c1/b"]);
    let mut pump = MqttClient::connect(tern.mqtt(), &config);
    assert!(pump.resumed);
    assert_eq!(pump.take(2), ["plant/c1/b"; 2]);
    all.subscribe("$SYS/broker/clients/connected", AtLeastOnce).unwrap();
    assert_eq!(all.take(1), ["2"]);
}

#[test]
fn each_kind_of_account_receives_and_publishes_where_the_table_says() {
    let tern = start(&[]);
    tern.ok(&["tenant", "add", "farm"]);
    tern.ok(&["tenant", "add", "stranger"]);
    let places = [("own", "farm"), ("sibling", "farm"), ("foreign", "stranger")];
    let ids = places.map(|(name, tenant)| {
        tern.json(&["application", "add", name, "--tenant", tenant])["id"]
            .as_str()
            .unwrap()
            .to_owned()
    });
    let mut all = MqttClient::connect(tern.mqtt(), &account(&tern, "all", &["--all", "--publish"]));
    // For each of the three applications: `s` if a subscriber gets its messages, and `p` if a
    // command is taken.
    let table: [(&[&str], &str); 6] = [
        (&["--application", "own"], "s- -- --"),
        (&["--application", "own", "--publish"], "sp -- --"),
        (&["--tenant", "farm"], "s- s- --"),
        (&["--tenant", "farm", "--publish"], "sp sp --"),
        (&["--all"], "s- s- s-"),
        (&["--all", "--publish"], "sp sp sp"),
    ];
    for (number, (options, expected)) in table.into_iter().enumerate() {
        let mut client =
            MqttClient::connect(tern.mqtt(), &account(&tern, &format!("a{number}"), options));
        let commands = ids.each_ref().map(|id| {
            let topic = format!("application/{id}/device/0000000000000001/command/down");
            client.publish(&topic, r#"{"fPort": 1, "data": "AQ=="}"#, AtLeastOnce)
        });
        // The own application comes last, so that all other messages have arrived before its one.
        for id in ids.iter().rev() {
            client.subscribe(&format!("application/{id}/#"), AtLeastOnce);
            let topic = format!("application/{id}/device/0000000000000001/note");
            assert_eq!(all.publish(&topic, id, AtLeastOnce).map(|it| it.is_error()), Some(false));
        }
        let mut received = Vec::new();
        while !received.contains(&ids[0]) {
            received.extend(client.take(1));
        }
        let seen = [0, 1, 2].map(|at| {
            let gets = if received.contains(&ids[at]) { 's' } else { '-' };
            format!("{gets}{}", if commands[at] == Some(NotAuthorized) { '-' } else { 'p' })
        });
        assert_eq!(seen.join(" "), expected, "{options:?}");
    }
}

#[test]
fn an_anonymous_client_has_only_what_its_rules_allow_and_no_session() {
    let tern = start(&[("mqtt.anonymous", "mqtt")]);
    let config = ClientConfig::new(Version::V5, "guest").persistent(60);
    assert_eq!(
        MqttClient::connect(tern.mqtt(), &config).subscribe("#", AtLeastOnce),
        Some(NotAuthorized)
    );
    let named = account(&tern, "$anonymous", &["--rule", "allow all #"]);
    assert_eq!(MqttClient::begin_connect(tern.mqtt(), named).response(), None);
    let mut guest = MqttClient::connect(tern.mqtt(), &config);
    assert_eq!(guest.subscribe("application/#", AtLeastOnce), Some(NotAuthorized));
    guest.subscribe("#", AtLeastOnce).unwrap();
    guest.publish("hall", "hello", AtLeastOnce).unwrap();
    assert_eq!(guest.take(1), ["hello"]);
    assert_eq!(tern.json(&["mqtt", "sessions"])["totalCount"], 0);
}

/// The test data contains hashes of the password `pw`, generated by `mosquitto_passwd` 2.0 and by
/// the Python `bcrypt` package.
#[test]
fn clients_keep_their_passwords_from_other_brokers() {
    let tern = start(&[]);
    for line in include_str!("../data/mqtt-passwords.txt").lines() {
        let (name, hash) = line.split_once(':').unwrap();
        let config = account(&tern, name, &["--all", "--password-hash", hash]);
        for (password, answer) in [("", None), (hash, None), ("pw", Some(Success))] {
            let config = config.clone().account(name, password);
            assert_eq!(
                MqttClient::begin_connect(tern.mqtt(), config).response(),
                answer,
                "{name} {password}"
            );
        }
    }
}

fn succeeds(folder: &Path, line: &str) -> bool {
    let mut words = line.split(' ');
    let output =
        Command::new(words.next().unwrap()).args(words).current_dir(folder).output().unwrap();
    println!("{line}\n{}", String::from_utf8_lossy(&output.stderr));
    output.status.success()
}

/// Creates a test CA, and uses it to issue certificates for the server and for an MQTT client named
/// `pump`, whose subject has a second common name as in Active Directory. Also creates a
/// self-signed certificate with the same client name.
fn certificates() -> tempfile::TempDir {
    let folder = tempfile::tempdir().unwrap();
    let leaf = " -addext basicConstraints=CA:FALSE -addext subjectAltName=IP:127.0.0.1";
    let signed = &*format!("{leaf} -CA ca.pem -CAkey ca.key");
    for (file, name, more) in [
        ("ca", "ca", ""),
        ("node", "node", signed),
        ("pump", "Users/CN=pump", signed),
        ("forged", "pump", leaf),
    ] {
        let line = format!(
            "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes \
             -subj /O=plant/CN={name} -keyout {file}.key -out {file}.pem{more}"
        );
        assert!(succeeds(folder.path(), &line));
    }
    folder
}

/// A Python script that uses Paho over WebSocket to publish a long message and receive it back.
const ECHO: &str = "
import sys, time, paho.mqtt.client as mqtt
client, got = mqtt.Client(transport='websockets'), []
if len(sys.argv) > 2: client.tls_set('ca.pem', 'pump.pem', 'pump.key')
client.on_connect = lambda *_: client.subscribe('echo', 1)
client.on_subscribe = lambda *_: client.publish('echo', 'x' * 100000, 1)
client.on_message = lambda _, __, message: got.append(len(message.payload))
client.connect('127.0.0.1', int(sys.argv[1]))
end = time.time() + 30
while not got and time.time() < end: client.loop()
assert got == [100000], got
";

/// A Python script that behaves like web pages in a browser that has the certificate of `pump`.
const BROWSER: &str = r#"
import socket, ssl, sys
context = ssl.create_default_context(cafile='ca.pem')
context.load_cert_chain('pump.pem', 'pump.key')
def visit(origin, path, offered, chosen):
    plain = socket.create_connection(('127.0.0.1', int(sys.argv[1])), 30)
    link = context.wrap_socket(plain, server_hostname='127.0.0.1').makefile('rwb')
    link.write((f'GET {path} HTTP/1.1\r\nHost: 127.0.0.1:{sys.argv[1]}\r\nOrigin: {origin}\r\n'
        'Connection: keep-alive, Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n'
        f'Sec-WebSocket-Key: {"A" * 22}==\r\nSec-WebSocket-Protocol: {offered}\r\n\r\n').encode())
    link.flush()
    head = list(iter(lambda: link.readline().decode().strip().lower(), ''))
    assert f'sec-websocket-protocol: {chosen}' in head, head
    # A CONNECT of MQTT 3.1 in a fragmented message and a second one, which also holds a PINGREQ.
    packets = b'\x10\x0f\0\x06MQIsdp\x03\x02\0\0\0\x01b\xc0\0'
    for first, part in [(0x02, packets[:1]), (0x80, packets[1:5]), (0x82, packets[5:])]:
        link.write(bytes([first, 0x80 | len(part), 0, 0, 0, 0]) + part)
    link.flush()
    got = b''
    while len(got) < 6 and (header := link.read(2))[:1] == b'\x82': got += link.read(header[1])
    return got.hex()
for path, offered, chosen in [('/mqtt', 'mqttv3.1', 'mqttv3.1'), ('/ws?a=b', 'x, mqtt', 'mqtt')]:
    assert visit('https://panel.example.org', path, offered, chosen) == '20020000d000'
assert visit('https://other.example.org', '/', 'mqttv3.1,mqtt', 'mqtt') == '20020004'
"#;

#[test]
fn clients_come_over_tls_and_websocket_with_passwords_or_certificates() {
    let files = certificates();
    let path = |name: &str| files.path().join(name).to_str().unwrap().to_owned();
    let tern = start(&[
        ("listen.mqtt_tls", "127.0.0.1:0"),
        ("listen.mqtt_ws", "127.0.0.1:0"),
        ("listen.mqtt_wss", "127.0.0.1:0"),
        ("tls.certificate", &path("node.pem")),
        ("tls.key", &path("node.key")),
        ("mqtt.client_ca", &path("ca.pem")),
        ("mqtt.anonymous", "mqtt_ws"),
        ("mqtt.origins", "https://panel.example.org"),
    ]);
    let [tls, ws, wss] = ["mqtt_tls ", "mqtt_ws ", "mqtt_wss "].map(|listener| {
        tests::eventually(listener, std::time::Duration::from_secs(30), || {
            let log = Some(tern.log()).filter(|log| log.contains("  http  "))?;
            Some(log.lines().find(|line| line.contains(listener))?.rsplit(':').next()?.to_owned())
        })
    });
    let made = tern.json(&["mqtt-user", "add", "pump", "--rule", "allow all echo"]);
    tern.ok(&["mqtt-user", "add", "$anonymous", "--rule", "allow all echo"]);
    let _silent = std::net::TcpStream::connect(format!("127.0.0.1:{tls}")).unwrap();
    for (login, works) in [
        (&*format!("-u pump -P {}", made["password"].as_str().unwrap()), true),
        ("--cert pump.pem --key pump.key", true),
        ("--cert forged.pem --key forged.key", false),
        ("--cert node.pem --key node.key -u pump", false),
        ("-i nameless", false),
    ] {
        let line =
            format!("mosquitto_pub -h 127.0.0.1 -p {tls} --cafile ca.pem -q 1 -t echo -n {login}");
        assert_eq!(succeeds(files.path(), &line), works, "{login}");
    }
    std::fs::write(path("echo.py"), ECHO).unwrap();
    assert!(succeeds(files.path(), &format!("/usr/bin/python3 echo.py {ws}")));
    assert!(succeeds(files.path(), &format!("/usr/bin/python3 echo.py {wss} tls")));
    std::fs::write(path("browser.py"), BROWSER).unwrap();
    assert!(succeeds(files.path(), &format!("/usr/bin/python3 browser.py {wss}")));
}
