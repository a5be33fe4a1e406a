//! Simulates one gateway and its devices to put a server process under load. The simulated ABP
//! devices send far more often than real devices would, and some of their uplinks are confirmed.
//! The simulated OTAA devices send join-requests repeatedly. The test keeps a record of all uplinks
//! and downlinks.
//!
//! The gateway immediately responds to every downlink with a TX_ACK. Each uplink has a unique
//! `tmst`, so the `tmst` of a downlink shows which uplink the downlink answers.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use demo::gateway_socket::{GatewaySocket, Received, push_data, reception};
use gateway::semtech::{Downstream, Rxpk, TxTiming};
use lorawan::{
    Aes, DataMessage, DevAddr, DevEui, DevNonce, Direction, EU868, FCtrl, Frame, GatewayEui,
    JoinEui, JoinRequest, Key, TxStatus,
};
use serde_json::{Value, json};

use crate::Tern;

/// The EUI of the simulated gateway.
pub const GATEWAY: &str = "0016c001ff10a235";
/// Time between two PULL_DATA datagrams. The gateway sends PULL_DATA often, because a restarted
/// server does not know where to send downlinks until the next PULL_DATA arrives.
const PULL_EVERY: Duration = Duration::from_millis(100);

/// The number of simulated devices, and how often they send.
#[derive(Clone, Copy, Debug)]
pub struct TrafficConfig {
    /// Number of ABP devices. The devices take turns sending.
    pub devices: u32,
    /// Number of OTAA devices. The OTAA devices' indexes follow those of the ABP devices.
    pub joiners: u32,
    /// Interval between consecutive data uplinks, counted across all devices.
    pub every: Duration,
    /// One in every `confirmed_each` uplinks is a confirmed uplink. This number must be coprime
    /// with the number of devices, or some devices would never send a confirmed uplink. For
    /// example, if 10 devices take turns and every fifth uplink is confirmed, the confirmed uplinks
    /// always come from the same two devices.
    pub confirmed_each: u32,
    /// Number of data uplinks per join-request. For example, 100 means that the simulation sends
    /// one join-request for every 100 data uplinks.
    pub join_each: u32,
    /// Data rate of RX2. At data rate 0 (SF12), a downlink occupies the gateway's radio for more
    /// than a second.
    pub rx2_dr: u8,
}

/// An uplink that a simulated device has sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sent {
    /// A data frame.
    Data {
        /// The index of the simulated device.
        device: u32,
        /// The frame counter of the uplink.
        fcnt: u32,
        /// Whether this is a confirmed uplink, which needs an acknowledgement.
        confirmed: bool,
    },
    /// A join-request.
    Join {
        /// The index of the simulated device.
        device: u32,
        /// The DevNonce of the join-request.
        dev_nonce: u16,
    },
}

/// A downlink that the gateway has received from the server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Down {
    /// The scheduled transmission time, as a value of the gateway's microsecond counter.
    pub tmst: u32,
    /// The PHYPayload of the downlink.
    pub bytes: Vec<u8>,
}

/// A record of all uplinks and downlinks.
#[derive(Debug, Default)]
pub struct TrafficLog {
    /// All uplinks. The map's key is the uplink's `tmst`: the value of the gateway's microsecond
    /// counter at reception.
    pub sent: BTreeMap<u32, Sent>,
    /// Downlinks, in the order in which they arrived.
    pub downs: Vec<Down>,
}

impl TrafficLog {
    /// Finds the uplink that a downlink answers. The downlink's `tmst` must match one of the
    /// uplink's receive windows. The function ignores uplinks for which `fits` returns false.
    pub fn answered(&self, down: &Down, fits: impl Fn(&Sent) -> bool) -> Option<Sent> {
        [1, 2, 5, 6].into_iter().find_map(|delay_s: u32| {
            let sent = self.sent.get(&down.tmst.wrapping_sub(delay_s * 1_000_000))?;
            let joins = matches!(sent, Sent::Join { .. });
            (joins == (delay_s >= 5) && fits(sent)).then_some(*sent)
        })
    }
}

/// Returns the JoinNonce of a join-accept; `None` if the join-accept is for another device.
pub fn join_nonce(device: u32, accept: &[u8]) -> Option<u32> {
    let Ok(Frame::JoinAccept(frame)) = Frame::parse(accept) else { return None };
    let aes = Aes::new(&key(device));
    let accept = frame.decrypt(&aes);
    let fields = accept.fields().ok().filter(|_| accept.verify_1_0(&aes))?;
    Some(fields.join_nonce.0)
}

/// Returns a simulated device's key. An OTAA device uses the key as its AppKey, and an ABP device
/// uses it as both NwkSKey and AppSKey.
pub fn key(device: u32) -> Key {
    let mut bytes = [0x5A; 16];
    bytes[..4].copy_from_slice(&device.to_be_bytes());
    Key::from_bytes(bytes)
}

/// Returns the DevEUI of the device with the given index.
pub fn dev_eui(device: u32) -> DevEui {
    DevEui::from_be_bytes((0x70B3_D57E_D000_0000 + u64::from(device)).to_be_bytes())
}

/// Returns the DevAddr of the device with the given index.
pub fn dev_addr(device: u32) -> DevAddr {
    DevAddr::from_u32(0x0042_0000 + device)
}

/// An MQTT account that can read the events of the simulated devices.
#[derive(Clone, Debug)]
pub struct Account {
    /// The password of the MQTT account. The user name is `auditor`.
    pub password: String,
    /// The topic filter that matches everything the account can read.
    pub topic: String,
}

/// Registers the gateways and devices, and creates an MQTT account that can read the devices'
/// events.
pub fn provision(tern: &Tern, gateways: &[String], config: TrafficConfig) -> Account {
    tern.ok(&["application", "add", "load"]);
    // These devices answer no MAC command, so a plan's NewChannelReq would fill the gateway.
    let add = ["profile", "add", "load", "--mac-version", "1.0.3", "--channel-plan", ""];
    if config.rx2_dr == 0 {
        tern.ok(&add);
    } else {
        let made = tern.json(&[&add[..], &["--abp"]].concat());
        let path = format!("/api/device-profiles/{}", made["id"].as_str().expect("an id"));
        let mut profile = tern.call("GET", &path, "").1;
        profile["deviceProfile"]["abpRx2Dr"] = json!(config.rx2_dr);
        let (status, answer) = tern.call("PUT", &path, &profile.to_string());
        assert_eq!(status, 200, "{answer}");
    }
    for gateway in gateways {
        tern.ok(&["gateway", "add", gateway, "--name", gateway]);
    }
    let file = tern.data().join("devices.jsonl");
    std::fs::write(&file, import_file(config, "load", "load")).expect("the node's own folder");
    tern.ok(&["device", "import", file.to_str().expect("a plain path")]);
    let account = tern.json(&["mqtt-user", "add", "auditor", "--application", "load"]);
    let text = |name: &str| account[name].as_str().expect("a text").to_owned();
    Account { password: text("password"), topic: text("topic") }
}

/// Returns the devices in the format of `tern device import`, with one JSON object per line.
pub fn import_file(config: TrafficConfig, application: &str, profile: &str) -> String {
    let mut lines = String::new();
    for device in 0..config.devices + config.joiners {
        let key = hex::encode(key(device).expose());
        let mut one = json!({"device": {
            "devEui": dev_eui(device).to_string(),
            "name": format!("device-{device}"),
            "applicationId": application,
            "deviceProfileId": profile,
        }});
        if device < config.devices {
            one["session"] = json!({
                "devAddr": dev_addr(device).to_string(),
                "nwkSEncKey": key,
                "appSKey": key,
                "rx1Delay": 1,
                "rx2Dr": config.rx2_dr,
            });
        } else {
            one["deviceKeys"] = json!({"nwkKey": key});
        }
        lines.push_str(&Value::to_string(&one));
        lines.push('\n');
    }
    lines
}

#[derive(Debug, Default)]
struct Shared {
    ledger: Mutex<TrafficLog>,
    stop: AtomicBool,
    /// Replaces [`TrafficConfig::every`].
    every: OnceLock<Duration>,
}

/// A handle to the running simulated devices and their gateway. Dropping the handle stops the
/// devices and the gateway.
#[derive(Debug)]
pub struct Traffic {
    shared: Arc<Shared>,
    threads: Vec<JoinHandle<()>>,
}

impl Traffic {
    /// Starts the simulated devices and their gateway.
    pub fn start(server: SocketAddr, config: TrafficConfig) -> Self {
        let shared = Arc::new(Shared::default());
        let eui = GATEWAY.parse().expect("an EUI");
        let [up, down] = [(); 2].map(|()| {
            let socket = GatewaySocket::unconnected(eui).expect("a socket");
            socket.udp.connect(server).expect("loopback");
            socket
        });
        let pull = down.clone();
        let sending = Arc::clone(&shared);
        let hearing = Arc::clone(&shared);
        let threads = vec![
            std::thread::spawn(move || send(&sending, &up, &pull, config)),
            std::thread::spawn(move || hear(&hearing, &down)),
        ];
        Self { shared, threads }
    }

    /// Returns the record of all uplinks and downlinks so far.
    pub fn ledger(&self) -> MutexGuard<'_, TrafficLog> {
        self.shared.ledger.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Sets the interval between uplinks for the rest of the run.
    pub fn slow_down(&self, every: Duration) {
        self.shared.every.set(every).expect("one change of the interval");
    }

    /// Replays an earlier join-request of a device, byte for byte.
    pub fn replay(&self, server: SocketAddr, device: u32, dev_nonce: u16, tmst: u32) {
        let eui = GATEWAY.parse().expect("an EUI");
        let socket = GatewaySocket::unconnected(eui).expect("a socket");
        self.ledger().sent.insert(tmst, Sent::Join { device, dev_nonce });
        let frame = join_request(device, dev_nonce);
        let _ = socket.to(server).push(1, rxpk(tmst, frame));
    }

    /// Stops the traffic, and returns the record of all uplinks and downlinks.
    pub fn finish(mut self) -> TrafficLog {
        self.end();
        std::mem::take(&mut *self.ledger())
    }

    fn end(&mut self) {
        self.shared.stop.store(true, Ordering::Release);
        for thread in self.threads.drain(..) {
            let _ = thread.join();
        }
    }
}

impl Drop for Traffic {
    fn drop(&mut self) {
        self.end();
    }
}

/// Returns a PUSH_DATA with one received frame.
pub fn push(gateway: GatewayEui, token: u16, tmst: u32, phy_payload: Vec<u8>) -> Vec<u8> {
    push_data(gateway, token, rxpk(tmst, phy_payload))
}

/// Returns a frame as the gateway has received it.
pub fn rxpk(tmst: u32, phy_payload: Vec<u8>) -> Rxpk {
    Rxpk {
        rssi_dbm: Some(-60),
        snr_ddb: Some(90),
        // A gateway with Semtech's stock configuration receives 868.1 MHz on RF chain 1, but
        // transmits on RF chain 0.
        rf_chain: 1,
        tmst: Some(tmst),
        ..reception(phy_payload.into(), 868_100_000, EU868.modulation(5).expect("SF7"))
    }
}

/// Builds a device's join-request with the given DevNonce.
pub fn join_request(device: u32, dev_nonce: u16) -> Vec<u8> {
    let request = JoinRequest {
        join_eui: JoinEui::from_be_bytes([0; 8]),
        dev_eui: dev_eui(device),
        dev_nonce: DevNonce(dev_nonce),
    };
    request.encode(&Aes::new(&key(device)))
}

/// Builds a device's data uplink with the given frame counter.
pub fn data(device: u32, fcnt: u32, confirmed: bool) -> Vec<u8> {
    let message = DataMessage {
        direction: Direction::Up,
        confirmed,
        dev_addr: dev_addr(device),
        fctrl: FCtrl::default(),
        fcnt,
        f_opts: &[],
        f_port: Some(10),
        payload: &fcnt.to_be_bytes(),
    };
    let key = Aes::new(&key(device));
    message.encode_1_0(&key, &key).expect("a legal frame")
}

fn send(shared: &Shared, up: &GatewaySocket, down: &GatewaySocket, config: TrafficConfig) {
    let begun = Instant::now();
    let (mut due, mut pull_at) = (begun, begun);
    for number in 0_u32.. {
        std::thread::sleep(due.saturating_duration_since(Instant::now()));
        due += *shared.every.get().unwrap_or(&config.every);
        if shared.stop.load(Ordering::Acquire) {
            return;
        }
        if pull_at <= Instant::now() {
            // Sending fails while the server is down, so the error is ignored.
            let _ = down.pull(2);
            pull_at += PULL_EVERY;
        }
        // Keep `tmst` below 2^31. Replayed join-requests use `tmst` values from 2^31 upward, and no
        // two uplinks are allowed to share a `tmst`.
        let tmst = u32::try_from(begun.elapsed().as_micros() % (1 << 31)).expect("31 bits");
        let device = number % config.devices;
        let fcnt = number / config.devices;
        let confirmed = number.is_multiple_of(config.confirmed_each);
        transmit(shared, up, tmst, Sent::Data { device, fcnt, confirmed });
        if config.joiners > 0 && number % config.join_each == 1 {
            let joins = number / config.join_each;
            let device = config.devices + joins % config.joiners;
            let dev_nonce = u16::try_from(joins / config.joiners).expect("a short run");
            transmit(shared, up, tmst + 1, Sent::Join { device, dev_nonce });
        }
    }
}

fn transmit(shared: &Shared, up: &GatewaySocket, tmst: u32, sent: Sent) {
    let frame = match sent {
        Sent::Data { device, fcnt, confirmed } => data(device, fcnt, confirmed),
        Sent::Join { device, dev_nonce } => join_request(device, dev_nonce),
    };
    shared.ledger.lock().unwrap_or_else(PoisonError::into_inner).sent.insert(tmst, sent);
    let _ = up.push(1, rxpk(tmst, frame));
}

fn hear(shared: &Shared, down: &GatewaySocket) {
    down.udp.set_read_timeout(Some(Duration::from_millis(20))).expect("a time limit");
    while !shared.stop.load(Ordering::Acquire) {
        let Ok(Received { datagram, .. }) = down.receive() else { continue };
        let Ok(Downstream::PullResp { token, txpk }) = datagram else {
            continue;
        };
        let (TxTiming::Counter(tmst), 0) = (txpk.timing, txpk.rf_chain) else { continue };
        let bytes = txpk.phy_payload.to_vec();
        let mut ledger = shared.ledger.lock().unwrap_or_else(PoisonError::into_inner);
        ledger.downs.push(Down { tmst, bytes });
        drop(ledger);
        let _ = down.tx_ack(token, TxStatus::Ok);
    }
}
