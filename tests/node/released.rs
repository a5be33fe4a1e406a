//! Tests that the current build of Tern opens the data folders and backups of every release without
//! losing anything. They contain users, keys, devices, frame counters, downlink queues, events,
//! retained messages, and messages for disconnected clients.
//!
//! The file `data/released/README.md` describes the data folders of released versions, and how they
//! were made.

mod clusters;
mod level_10;
mod level_11;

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
use store::limits::{FEATURE_LEVEL, PREVIOUS_LEVEL};
use tests::mqtt_client::MqttClient;
use tests::process::plain;
use tests::traffic::{self, Traffic, TrafficConfig};
use tests::wall_clock::WallClock;
use tests::{Tern, eventually};

/// API fields that describe the current state of a gateway's connection. The server does not
/// persist a gateway's connection state, so a server restart changes these fields.
const LIVE: [&str; 4] = ["pullAge", "state", "lastSeenAt", "subBands"];
const SOON: Duration = Duration::from_secs(20);
/// What a node logs when it begins to serve.
const READY: &str = concat!("tern ", env!("CARGO_PKG_VERSION"), " is ready");
const BINARY: &str = env!("CARGO_BIN_EXE_tern");

/// Returns the program of the previous release, which `scripts/upgrade.sh` has built.
pub(crate) fn released_program() -> PathBuf {
    std::env::var_os("TERN_OLD").expect("TERN_OLD is set").into()
}

fn unix_seconds() -> i64 {
    SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs().try_into().unwrap()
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
    /// The node's clock, and by how many seconds it is ahead of the system's.
    clock: Option<(WallClock, i64)>,
}

impl Released {
    fn prepare(name: &str) -> Self {
        let then = std::fs::read_to_string(data(&format!("{name}.json"))).unwrap();
        let tern = Tern::prepare(BINARY.as_ref(), "EU868", &[]);
        Self { tern, then: serde_json::from_str(&then).unwrap(), clock: None }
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

    /// Sets the node's clock to one minute after a time in the description of the folder.
    fn set_clock_after(&mut self, field: &str) {
        let ahead_s = self.then[field].as_i64().unwrap() + 60 - unix_seconds();
        let clock = WallClock::ahead_by(ahead_s);
        self.tern.use_clock(&clock);
        self.clock = Some((clock, ahead_s));
    }

    /// Unpacks a folder of version 0.4.0 so that a node with a set clock takes it for the original,
    /// as in a real upgrade, and not for a copy. Its boot marker names the storage's creation time.
    fn unpack_in_place(&mut self, name: &str) {
        self.unpack(name);
        let born_us = std::fs::read_dir(self.tern.data()).unwrap().find_map(|entry| {
            let name = entry.unwrap().file_name().into_string().unwrap();
            Some(name.strip_prefix("boot.")?.split_once('.')?.0.to_owned())
        });
        self.tern.export("FILES_BORN_AT_US", &born_us.expect("a boot marker"));
    }

    fn restore(&self, backup: &str) {
        let (clock, _) = self.clock.as_ref().expect("a set clock");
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
        let path = format!("/api/devices/{}/activation", device["devEui"].as_str().unwrap());
        self.goes_on_with(device, &self.then["answers"][&path]["deviceActivation"]["nFCntDown"]);
    }

    /// Returns the FPort of the downlink that acknowledges the uplink.
    ///
    /// * `unused`: the first downlink frame counter that the device has not seen.
    fn goes_on_with(&self, device: &Value, unused: &Value) -> Option<u8> {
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
                let tx_ack = [&buffer[..3], &[5], &eui].concat();
                socket.send_to(&tx_ack, self.tern.udp()).unwrap();
                break serde_json::from_slice::<Value>(&buffer[4..length]).unwrap();
            }
        };
        let bytes = STANDARD.decode(answer["txpk"]["data"].as_str().unwrap()).unwrap();
        let Ok(Frame::Data(down)) = Frame::parse(&bytes) else { panic!("{answer}") };
        let path = format!("/api/devices/{}/activation", device["devEui"].as_str().unwrap());
        assert_eq!(down.dev_addr, message.dev_addr, "{answer}");
        assert!(down.fctrl.ack && u64::from(down.fcnt) >= unused.as_u64().unwrap(), "{answer}");
        let counts = || self.tern.call("GET", &path, "").1["deviceActivation"]["fCntUp"].as_u64();
        eventually("it counts", SOON, || (counts() == Some(u64::from(fcnt) + 1)).then_some(()));
        down.f_port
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

    fn finish_the_upgrade(&self) {
        assert_eq!(self.level(), PREVIOUS_LEVEL);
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
}

#[test]
fn the_feature_level_of_the_released_version_stays_until_the_finish() {
    let mut released = Released::open("stopped");
    assert_eq!(released.level(), PREVIOUS_LEVEL);
    released.tern.stop();
    released.tern.start_again();
    assert_eq!(released.level(), PREVIOUS_LEVEL);
    let tern = &released.tern;
    // Version 0.1.0 had no settings of the cluster.
    tern.ok(&["cluster", "set", "--autoclean", "10m"]);
    let errors = |arguments: &[&str]| String::from_utf8(tern.run(arguments).stderr).unwrap();
    for text in [tern.log(), errors(&["cluster", "status"])] {
        assert!(text.contains("`tern cluster upgrade finish`"), "{text}");
    }
    for _ in 0..2 {
        tern.ok(&["cluster", "upgrade", "finish"]);
    }
    assert_eq!(errors(&["cluster", "status"]), "");
    assert_eq!(released.level(), FEATURE_LEVEL);
    released.check();
}

/// The test runs the current build on a data folder from the previous Tern release, generates
/// traffic, and kills the server. After a downgrade, the previous release must still be able to
/// open the data folder.
#[test]
#[ignore = "second tier: needs the released program, which scripts/upgrade.sh builds"]
fn the_released_version_runs_again_until_the_finish() {
    let mut released = Released::prepare("level-11/stopped");
    released.set_clock_after("endedAt");
    released.unpack_in_place("level-11/stopped");
    released.tern.start_again();
    released.goes_on_with_a_device();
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
    released.tern.use_binary(&released_program());
    released.tern.start_again();
    let events = released.tern.ok(&["events", "--after", "0", "--json"]);
    assert!(events.contains("/event/join") && events.contains("device-6"), "{events}");
    released.lets_the_same_people_in();
    let absent = ClientConfig::new(Version::V5, "absent-5").persistent(u32::MAX);
    released.client_gets(absent, None, &[("notes/one", "first"), ("notes/three", "third")]);
}

#[test]
fn a_stopped_folder_of_level_2_is_whole_before_the_upgrade_is_finished() {
    let mut released = Released::open("stopped");
    released.check();
    released.finish_the_upgrade();
}

#[test]
fn a_killed_folder_of_level_2_is_whole_before_the_upgrade_is_finished() {
    let mut released = Released::open("killed");
    released.check();
    released.finish_the_upgrade();
}

/// Each start lasts a little longer than the one before, so the kills pass through the replay, the
/// rise of the level and all that follows it, until the node is ready.
#[test]
fn a_node_that_is_killed_again_and_again_while_its_level_rises_loses_nothing() {
    for name in ["stopped", "killed"] {
        let mut released = Released::prepare(name);
        released.unpack(name);
        let (mut lifetime, mut was_ready) = (Duration::from_millis(2), false);
        while !was_ready {
            assert!(lifetime < SOON, "never ready\n{}", released.tern.log());
            released.tern.spawn();
            std::thread::sleep(lifetime);
            released.tern.kill();
            was_ready = released.tern.log().contains(READY);
            lifetime = lifetime.mul_f32(1.1) + Duration::from_millis(1);
        }
        released.tern.start_again();
        assert_eq!(released.level(), PREVIOUS_LEVEL);
        released.check();
    }
}

#[test]
fn a_stopped_folder_of_level_9_is_whole_after_the_upgrade_is_finished() {
    let mut released = Released::open("level-9/stopped");
    released.answers_the_same();
    released.finish_the_upgrade();
    released.keeps_rules_groups_and_wills(&[]);
    released.check();
}

#[test]
fn a_killed_folder_of_level_9_is_whole_before_the_upgrade_is_finished() {
    let mut released = Released::open("level-9/killed");
    released.keeps_rules_groups_and_wills(&["gone"]);
    released.check();
    released.finish_the_upgrade();
}

#[test]
fn a_backup_of_level_9_is_restored_whole() {
    let mut released = Released::prepare("level-9/killed");
    // A restore ends the devices' sessions if the backup is older than a week.
    released.set_clock_after("backedUpAt");
    released.restore("level-9/backup.bak");
    released.tern.start_again();
    released.keeps_rules_groups_and_wills(&[]);
    released.answers_the_same();
    released.lets_the_same_people_in();
    released.delivers_what_waited();
    // A restore skips 4,096 downlink frame counters.
    let session = &mut released.then["answers"]["/api/devices/70b3d57ed0001234/activation"];
    session["deviceActivation"]["nFCntDown"] = json!(4_096);
    released.goes_on_with_a_device();
    released.finish_the_upgrade();
}
