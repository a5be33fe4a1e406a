//! Tests that the current build of Tern can open a data folder written by the previous release
//! without losing anything. The data folder contains users, keys, devices, frame counters, downlink
//! queues, events, retained messages, and messages for disconnected clients.
//!
//! The file `data/released/README.md` describes the data folders of released versions, and how they
//! were made.

mod level_10;

use std::collections::BTreeSet;
use std::io::{Read, Write};
use std::net::{TcpStream, UdpSocket};
use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, Instant, SystemTime};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use lorawan::{Aes, DataMessage, Direction, FCtrl, Frame, Key};
use mqtt::{Client, ClientConfig, ClientEvent, Qos, Version};
use serde_json::{Value, json};
use store::levels::{LEVEL_V0_2, LEVEL_V0_3};
use store::limits::{FEATURE_LEVEL, RELEASED_LEVEL};
use tests::mqtt_client::MqttClient;
use tests::process::plain;
use tests::traffic::{self, Traffic, TrafficConfig};
use tests::wall_clock::WallClock;
use tests::{Tern, eventually};

/// API fields that describe the current state of a gateway's connection. The server does not
/// persist a gateway's connection state, so a server restart changes these fields.
const LIVE: [&str; 4] = ["pullAge", "state", "lastSeenAt", "subBands"];
const SOON: Duration = Duration::from_secs(20);
const BINARY: &str = env!("CARGO_BIN_EXE_tern");

/// Returns the path and the feature level of a release that `scripts/upgrade.sh` has built.
pub(crate) fn released_program() -> (PathBuf, u32) {
    let path = PathBuf::from(std::env::var_os("TERN_OLD").expect("TERN_OLD is set"));
    let version = String::from_utf8(plain(&path).arg("--version").output().unwrap().stdout);
    match version.unwrap().trim() {
        "tern 0.1.0" => (path, RELEASED_LEVEL),
        "tern 0.2.0" => (path, LEVEL_V0_2),
        "tern 0.3.0" => (path, LEVEL_V0_3),
        other => panic!("{other} is no released version"),
    }
}

fn data(name: &str) -> PathBuf {
    tests::root().join("tests/data/released").join(name)
}

/// Checks that the API returns the same values after the upgrade as before. The first argument is
/// the API response that the previous release of Tern gave before the upgrade. The second argument
/// is the API response after the upgrade to the current build of Tern. The current build's response
/// is allowed to contain additional fields.
///
/// * Errors: a description of the first difference between the two responses.
fn holds(then: &Value, today: &Value, place: &str) -> Result<(), String> {
    let differs = || Err(format!("{place}: {then} is {today} today"));
    match (then, today) {
        (Value::Object(then), Value::Object(today)) => then
            .iter()
            .filter(|(name, _)| !(LIVE.contains(&name.as_str()) && place.contains("gateway")))
            // Ignore an all-zero JoinEUI. The previous release returns all zeros if a device has no
            // fixed JoinEUI. Newer versions report the JoinEUI from the device's join-request
            // instead.
            .filter(|(name, value)| *name != "joinEui" || **value != "0000000000000000")
            .try_for_each(|(name, value)| {
                let found = today.get(name).unwrap_or(&Value::Null);
                holds(value, found, &format!("{place}/{name}"))
            }),
        // The event log is allowed to be longer after the upgrade than before. The previous release
        // might have left unprocessed uplinks in the data folder. The new version of Tern processes
        // the leftover uplinks at boot, and writes an event for each one.
        (Value::Array(then), Value::Array(today))
            if then.len() == today.len() || (place == "events" && then.len() < today.len()) =>
        {
            then.iter()
                .zip(today)
                .enumerate()
                .try_for_each(|(at, (then, today))| holds(then, today, &format!("{place}/{at}")))
        }
        _ if then == today => Ok(()),
        _ => differs(),
    }
}

struct Released {
    tern: Tern,
    then: Value,
}

impl Released {
    fn prepare(name: &str) -> Self {
        let then = std::fs::read_to_string(data(&format!("{name}.json"))).unwrap();
        let tern = Tern::prepare(BINARY.as_ref(), "EU868", &[]);
        Self { tern, then: serde_json::from_str(&then).unwrap() }
    }

    fn open(name: &str) -> Self {
        let mut released = Self::prepare(name);
        released.unpack(name);
        released.tern.start_again();
        released
    }

    fn unpack(&self, name: &str) {
        std::fs::create_dir(self.tern.data()).unwrap();
        let unpack = Command::new("tar")
            .args(["-xzf", data(&format!("{name}.tar.gz")).to_str().unwrap()])
            .args(["--no-same-owner", "-C", self.tern.data().to_str().unwrap()])
            .status();
        assert!(unpack.unwrap().success(), "tar unpacks {name}");
    }

    /// Returns a clock that shows one minute after a time in the description of the folder.
    fn clock_after(&self, field: &str) -> WallClock {
        let now = i64::try_from(SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs()).unwrap();
        WallClock::ahead_by(self.then[field].as_i64().unwrap() + 60 - now)
    }

    fn restore(&self, backup: &str, clock: &WallClock) {
        let mut restore = plain(BINARY.as_ref());
        restore.arg("restore").arg(data(backup)).arg("--data").arg(self.tern.data());
        restore.env("TERN_PASSPHRASE", self.text("/passphrase")).envs(clock.environment());
        let output = restore.output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    }

    fn text(&self, pointer: &str) -> &str {
        self.then.pointer(pointer).and_then(Value::as_str).expect("a text")
    }

    /// Checks that the API returns the same responses as it did in the previous release.
    fn answers_the_same(&self) {
        for (path, then) in self.then["answers"].as_object().unwrap() {
            let (status, today) = self.tern.call("GET", path, "");
            assert_eq!(status, 200, "{path}: {today}");
            holds(then, &today, path).unwrap();
        }
        let (_, today) = self.tern.call("GET", "/api/v1/events?after=0&limit=1000", "");
        holds(&self.then["events"], &today["events"], "events").unwrap();
    }

    fn status_with(&self, token: &str, path: &str) -> u16 {
        self.tern.call_with(token, "GET", path, "").0
    }

    /// Checks that API keys and passwords grant the same access as they did in the previous
    /// release.
    fn lets_the_same_people_in(&self) {
        let (admin, reader) = (self.text("/adminToken"), self.text("/readerToken"));
        let office = format!("/api/devices?limit=1&applicationId={}", self.text("/office"));
        let garden = format!("/api/devices?limit=1&applicationId={}", self.text("/garden"));
        assert_eq!(self.status_with(reader, &office), 200);
        assert!(self.status_with(reader, &garden) >= 400, "another tenant's");
        assert_eq!(self.status_with(admin, &garden), 200);
        for (name, password) in self.then["passwords"].as_object().unwrap() {
            let body = json!({"email": name, "password": password}).to_string();
            let (status, answer) = self.tern.call("POST", "/api/internal/login", &body);
            assert_eq!(status, 200, "{name}: {answer}");
        }
    }

    /// Checks that an already activated device can continue its session. The server must accept and
    /// acknowledge the device's uplink. The acknowledgement must not reuse a downlink frame
    /// counter.
    fn goes_on_with_a_device(&self) {
        let device = &self.then["joined"];
        let key = |name: &str| device[name].as_str().unwrap().parse::<Key>().unwrap();
        let (nwk, app) = (Aes::new(&key("nwkSKey")), Aes::new(&key("appSKey")));
        let fcnt = u32::try_from(device["fCnt"].as_u64().unwrap()).unwrap();
        let message = DataMessage {
            direction: Direction::Up,
            confirmed: true,
            dev_addr: device["devAddr"].as_str().unwrap().parse().unwrap(),
            fctrl: FCtrl::default(),
            fcnt,
            f_opts: &[],
            f_port: Some(10),
            payload: b"again",
        };
        let frame = STANDARD.encode(message.encode_1_0(&nwk, &app).unwrap());
        let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
        socket.set_read_timeout(Some(SOON)).unwrap();
        let eui = 0x0016_c001_ff10_a235_u64.to_be_bytes();
        let head = |kind: u8| [&[2, 0, kind, kind][..], &eui].concat();
        let rxpk = json!({"rxpk": [{"tmst": 10_000_000, "freq": 868.1, "rfch": 0, "chan": 0,
            "stat": 1, "modu": "LORA", "datr": "SF7BW125", "codr": "4/5", "lsnr": 9.5,
            "rssi": -50, "size": 18, "data": frame}]});
        socket.send_to(&head(2), self.tern.udp()).unwrap();
        let push = [head(0), rxpk.to_string().into_bytes()].concat();
        socket.send_to(&push, self.tern.udp()).unwrap();
        let mut buffer = [0; 2_000];
        let answer = loop {
            let length = socket.recv(&mut buffer).expect("an answer");
            if buffer[3] == 3 {
                break serde_json::from_slice::<Value>(&buffer[4..length]).unwrap();
            }
        };
        let bytes = STANDARD.decode(answer["txpk"]["data"].as_str().unwrap()).unwrap();
        let Ok(Frame::Data(down)) = Frame::parse(&bytes) else { panic!("{answer}") };
        let path = format!("/api/devices/{}/activation", device["devEui"].as_str().unwrap());
        let used = &self.then["answers"][&path]["deviceActivation"]["nFCntDown"];
        assert!(down.fctrl.ack && u64::from(down.fcnt) >= used.as_u64().unwrap(), "{answer}");
        let counts = || self.tern.call("GET", &path, "").1["deviceActivation"]["fCntUp"].as_u64();
        eventually("it counts", SOON, || (counts() == Some(u64::from(fcnt) + 1)).then_some(()));
    }

    /// Checks that a client receives the expected messages when it resumes its session, or when it
    /// subscribes to `filter`.
    fn client_gets(&self, config: ClientConfig, filter: Option<&str>, wanted: &[(&str, &str)]) {
        let origin = Instant::now();
        let now = || clock::Instant::ZERO + origin.elapsed();
        let config = config.account("home", self.text("/mqttPasswords/home"));
        let mut client = Client::new(now(), config);
        let mut stream = TcpStream::connect(self.tern.mqtt()).unwrap();
        stream.set_read_timeout(Some(Duration::from_millis(20))).unwrap();
        let mut missing: BTreeSet<_> = wanted.iter().copied().collect();
        let mut buffer = [0; 4_096];
        while !missing.is_empty() {
            assert!(origin.elapsed() < SOON, "{missing:?} did not come");
            while let Some(event) = client.poll_event() {
                match event {
                    ClientEvent::Connected(connack) => {
                        assert_eq!(connack.session_present, filter.is_none(), "{connack:?}");
                        if let Some(filter) = filter {
                            client.subscribe(now(), &[(filter, Qos::AtLeastOnce)]).unwrap();
                        }
                    }
                    ClientEvent::Message(message) => {
                        let payload = String::from_utf8_lossy(&message.payload);
                        let topic = message.topic.as_str();
                        missing.retain(|(name, part)| {
                            !(topic.contains(name) && payload.contains(part))
                        });
                    }
                    ClientEvent::Closed(why) => panic!("{why:?}"),
                    _ => {}
                }
            }
            while let Some(bytes) = client.poll_transmit() {
                stream.write_all(&bytes).unwrap();
            }
            if let Ok(length) = stream.read(&mut buffer) {
                client.handle_bytes(now(), &buffer[..length]);
            }
        }
    }

    fn delivers_what_waited(&self) {
        let notes = [("notes/one", "first"), ("notes/two", "second"), ("notes/three", "third")];
        let event = ("device/70b3d57ed0002001/event/up", "\"Bw==\"");
        let old = |name| ClientConfig::new(Version::V311, name).persistent(0);
        self.client_gets(old("absent-311"), None, &[&notes[..], &[event]].concat());
        let new = ClientConfig::new(Version::V5, "absent-5").persistent(u32::MAX);
        self.client_gets(new, None, &notes);
        self.client_gets(old("half-way"), None, &[("half/way", "not acknowledged")]);
        let anew = ClientConfig::new(Version::V311, "anew");
        let retained = [("state/door", "open"), ("state/window", "closed")];
        self.client_gets(anew, Some("state/#"), &retained);
    }

    fn check(&mut self) {
        self.answers_the_same();
        self.lets_the_same_people_in();
        self.delivers_what_waited();
        self.goes_on_with_a_device();
        // At this point, the current build has modified the data folder that the previous release
        // created. Restart the server to check that the folder can still be opened.
        self.tern.stop();
        self.tern.start_again();
        self.lets_the_same_people_in();
    }

    fn level(&self) -> Value {
        self.tern.json(&["cluster", "upgrade", "status"])["featureLevel"].take()
    }

    fn finish_the_upgrade_from(&self, level: u32) {
        assert_eq!(self.level(), level);
        self.tern.ok(&["cluster", "upgrade", "finish"]);
        assert_eq!(self.level(), FEATURE_LEVEL);
    }

    fn client(&self, user: &str, id: &str) -> ClientConfig {
        let password = self.text(&format!("/mqttPasswords/{user}"));
        ClientConfig::new(Version::V311, id).account(user, password)
    }

    /// Checks the parts of the broker that feature level 2 could not store.
    ///
    /// * `wills`: the wills that the end of the released server has caused.
    fn keeps_rules_groups_and_wills(&self, wills: &[&str]) {
        let connect = |config: ClientConfig| MqttClient::connect(self.tern.mqtt(), &config);
        let mut imported = connect(self.client("moved", "moved"));
        imported.subscribe("state/door", Qos::AtLeastOnce).unwrap();
        assert_eq!(imported.take(1), ["open"]);

        let mut writer = connect(self.client("home", "writer"));
        writer.subscribe("plant/#", Qos::AtLeastOnce).unwrap();
        let mut pump = connect(
            ClientConfig::new(Version::V5, "p1")
                .account("pumps", self.text("/mqttPasswords/pumps")),
        );
        for topic in ["plant/p1/set", "plant/p2/level", "plant/p1/level"] {
            pump.publish(topic, topic, Qos::AtLeastOnce).unwrap();
        }
        assert_eq!(writer.take(1), ["plant/p1/level"]);

        let mut worker = connect(self.client("home", "worker").persistent(0));
        writer.publish("jobs/2", "new job", Qos::AtLeastOnce).unwrap();
        assert_eq!(worker.take(2), ["waiting job", "new job"]);

        let mut watcher = connect(self.client("home", "watcher").persistent(0));
        assert_eq!(watcher.take(wills.len()), wills);
        writer.publish("wills/end", "no more", Qos::AtLeastOnce).unwrap();
        assert_eq!(watcher.take(1), ["no more"]);
    }

    /// Logs in at the released program that runs now, and then upgrades the node.
    fn keeps_a_login_across_the_upgrade(&mut self) {
        let body = json!({"email": "admin", "password": self.text("/passwords/admin")});
        let (_, login) = self.tern.call("POST", "/api/internal/login", &body.to_string());
        let token = login["jwt"].as_str().unwrap();
        self.tern.stop();
        self.tern.use_binary(BINARY.as_ref());
        self.tern.start_again();
        assert_eq!(self.status_with(token, "/api/users"), 200);
        self.finish_the_upgrade_from(LEVEL_V0_3);
        assert_eq!(self.status_with(token, "/api/users"), 200);
        self.lets_the_same_people_in();
        self.tern.ok(&["user", "end-logins", "admin"]);
        assert_eq!(self.status_with(token, "/api/users"), 401);
    }

    /// Checks that an MQTT session expires on time, even if nothing else is written to the Raft
    /// log.
    fn ends_a_session_in_time(&self) {
        let config = ClientConfig::new(Version::V5, "brief").persistent(1);
        let config = config.account("home", self.text("/mqttPasswords/home"));
        let has_it = || {
            self.tern
                .call("GET", "/api/v1/mqtt/sessions?limit=100", "")
                .1
                .to_string()
                .contains("brief")
        };
        let client = MqttClient::connect(self.tern.mqtt(), &config);
        assert!(has_it());
        drop(client);
        eventually("the session ends", SOON, || (!has_it()).then_some(()));
    }
}

#[test]
fn the_feature_level_of_the_released_version_stays_until_the_finish() {
    let mut released = Released::open("stopped");
    released.ends_a_session_in_time();
    released.tern.stop();
    released.tern.start_again();
    assert_eq!(released.level(), RELEASED_LEVEL);
    let (tern, change) = (&released.tern, ["cluster", "set", "--autoclean", "10m"]);
    let errors = |arguments: &[&str]| String::from_utf8(tern.run(arguments).stderr).unwrap();
    for text in [tern.log(), errors(&["cluster", "status"]), errors(&change)] {
        assert!(text.contains("`tern cluster upgrade finish`"), "{text}");
    }
    assert!(tern.ok(&["cluster", "upgrade", "status"]).contains("shared subscriptions"));
    for _ in 0..2 {
        tern.ok(&["cluster", "upgrade", "finish"]);
    }
    tern.ok(&change);
    assert_eq!(errors(&["cluster", "status"]), "");
    assert_eq!(released.level(), FEATURE_LEVEL);
    released.check();
}

/// The test runs the current build on a data folder from the previous Tern release, generates
/// traffic, and kills the server. After a downgrade, the previous release must still be able to
/// open the data folder.
#[test]
#[ignore = "second tier: needs the released programs, which scripts/upgrade.sh builds"]
fn the_released_version_runs_again_until_the_finish() {
    let (program, level) = released_program();
    let mut released = Released::open(match level {
        LEVEL_V0_3 => "level-10/stopped",
        LEVEL_V0_2 => "level-9/stopped",
        _ => "stopped",
    });
    released.goes_on_with_a_device();
    released.ends_a_session_in_time();
    let config = TrafficConfig {
        devices: 7,
        joiners: 3,
        every: Duration::from_millis(20),
        confirmed_each: 2,
        join_each: 10,
        rx2_dr: 5,
    };
    let file = released.tern.data().with_file_name("devices.jsonl");
    std::fs::write(&file, traffic::import_file(config, "load", "load")).unwrap();
    released.tern.ok(&["application", "add", "load", "--tenant", "tern"]);
    released.tern.ok(&["profile", "add", "load", "--tenant", "tern", "--mac-version", "1.0.3"]);
    released.tern.ok(&["device", "import", file.to_str().unwrap()]);
    let load = Traffic::start(released.tern.udp(), config);
    let has_joined = || load.ledger().downs.iter().any(|down| down.bytes[0] == 0x20);
    eventually("a device joins", SOON, || has_joined().then_some(()));
    let account = released.tern.json(&["mqtt-user", "add", "writer", "--all", "--publish"]);
    let writer = ClientConfig::new(Version::V5, "writer");
    let writer = writer.account("writer", account["password"].as_str().unwrap());
    MqttClient::connect(released.tern.mqtt(), &writer).cause_a_snapshot();
    let sent = load.ledger().sent.len();
    eventually("more uplinks", SOON, || (load.ledger().sent.len() > sent + 200).then_some(()));
    released.tern.kill();
    drop(load);
    released.tern.use_binary(&program);
    released.tern.start_again();
    let events = released.tern.ok(&["events", "--after", "0", "--json"]);
    assert!(events.contains("/event/join") && events.contains("device-6"), "{events}");
    released.lets_the_same_people_in();
    let absent = ClientConfig::new(Version::V5, "absent-5").persistent(u32::MAX);
    released.client_gets(absent, None, &[("notes/one", "first"), ("notes/three", "third")]);
    if level == LEVEL_V0_3 {
        released.keeps_a_login_across_the_upgrade();
    }
}

#[test]
fn a_folder_of_the_released_version_that_was_stopped_opens_whole() {
    Released::open("stopped").check();
}

#[test]
fn a_folder_of_the_released_version_that_was_killed_opens_whole() {
    Released::open("killed").check();
}

#[test]
fn a_stopped_folder_of_level_9_is_whole_after_the_upgrade_is_finished() {
    let mut released = Released::open("level-9/stopped");
    released.answers_the_same();
    released.finish_the_upgrade_from(LEVEL_V0_2);
    released.keeps_rules_groups_and_wills(&[]);
    released.check();
}

#[test]
fn a_killed_folder_of_level_9_is_whole_before_the_upgrade_is_finished() {
    let mut released = Released::open("level-9/killed");
    released.keeps_rules_groups_and_wills(&["gone"]);
    released.check();
    released.finish_the_upgrade_from(LEVEL_V0_2);
}

#[test]
fn a_backup_of_level_9_is_restored_whole() {
    let mut released = Released::prepare("level-9/killed");
    // A restore ends the devices' sessions if the backup is older than a week.
    let clock = released.clock_after("backedUpAt");
    released.restore("level-9/backup.bak", &clock);
    released.tern.use_clock(&clock);
    released.tern.start_again();
    released.keeps_rules_groups_and_wills(&[]);
    released.answers_the_same();
    released.lets_the_same_people_in();
    released.delivers_what_waited();
    // A restore skips 4,096 downlink frame counters.
    let session = &mut released.then["answers"]["/api/devices/70b3d57ed0001234/activation"];
    session["deviceActivation"]["nFCntDown"] = json!(4_096);
    released.goes_on_with_a_device();
    released.finish_the_upgrade_from(LEVEL_V0_2);
}
