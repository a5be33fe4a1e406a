//! Tests on which channel and at which time a real node answers, and what becomes of a downlink
//! that no gateway confirms.

use std::net::UdpSocket;
use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use tests::traffic::{self, GATEWAY};
use tests::{Tern, eventually};

const SOON: Duration = Duration::from_secs(20);
/// The gateway's counter at the end of each uplink, in microseconds.
const TMST: u64 = 1_000_000;

/// A node with one imported device, and its gateway.
struct Site {
    tern: Tern,
    socket: UdpSocket,
    version: u8,
}

impl Site {
    /// The device's profile puts RX1 at 5 s, which leaves a busy machine time to answer.
    ///
    /// * `rx1_delay`: the cell of the imported file, which may be empty.
    fn start(version: u8, rx1_delay: &str) -> Self {
        let tern = Tern::start(env!("CARGO_BIN_EXE_tern").as_ref(), "EU868", &[]);
        tern.ok(&["gateway", "add", GATEWAY]);
        tern.ok(&["application", "add", "office"]);
        tern.ok(&["profile", "add", "sensor", "--rx1-delay", "5"]);
        let key: String = hex::encode(traffic::key(0).expose());
        let (dev_eui, dev_addr) = (traffic::dev_eui(0), traffic::dev_addr(0));
        let file = tern.data().with_file_name("devices.csv");
        let rows = format!(
            "DevEUI,AppKey,DevAddr,NwkSKey,AppSKey,Rx1Delay\n\
             {dev_eui},{key},{dev_addr},{key},{key},{rx1_delay}\n"
        );
        std::fs::write(&file, rows).unwrap();
        tern.ok(&["device", "import", file.to_str().unwrap()]);
        let socket = UdpSocket::bind(("127.0.0.1", 0)).unwrap();
        socket.set_read_timeout(Some(SOON)).unwrap();
        let site = Self { tern, socket, version };
        site.send(2, "");
        site
    }

    fn send(&self, kind: u8, body: &str) {
        let eui = GATEWAY.parse::<lorawan::GatewayEui>().unwrap().to_be_bytes();
        let datagram = [&[self.version, 0, 7, kind][..], &eui, body.as_bytes()].concat();
        self.socket.send_to(&datagram, self.tern.udp()).unwrap();
    }

    /// Reports a confirmed uplink, once for each frequency in MHz with its RSSI.
    fn push(&self, f_cnt: u32, copies: &[(f64, i32)]) {
        let frame = traffic::data(0, f_cnt, true);
        let copy = |(&(freq, rssi), late): (&(f64, i32), u64)| {
            json!({"tmst": TMST + late, "chan": 0, "rfch": 0, "freq": freq, "stat": 1,
                "modu": "LORA", "datr": "SF7BW125", "codr": "4/5", "rssi": rssi,
                "lsnr": rssi / 10, "size": frame.len(), "data": STANDARD.encode(&frame)})
        };
        self.send(
            0,
            &json!({"rxpk": copies.iter().zip(0..).map(copy).collect::<Vec<_>>()}).to_string(),
        );
    }

    /// Waits for the next PULL_RESP, and returns its `txpk`.
    fn txpk(&self) -> Value {
        let mut buffer = [0; 2_048];
        loop {
            let length = self.socket.recv(&mut buffer).unwrap();
            if buffer[3] == 3 {
                return serde_json::from_slice::<Value>(&buffer[4..length]).unwrap()["txpk"].take();
            }
        }
    }

    fn wait_for_event(&self, words: &str) {
        eventually(words, SOON, || {
            self.tern.ok(&["events", "--after", "0", "--json"]).contains(words).then_some(())
        });
    }
}

#[test]
fn an_imported_session_is_answered_in_the_window_of_its_profile() {
    let site = Site::start(2, "");
    site.push(1, &[(868.1, -40)]);
    assert_eq!(site.txpk()["tmst"], TMST + 5_000_000);
}

#[test]
fn a_frame_from_another_band_is_an_event_and_gets_no_answer() {
    let site = Site::start(2, "5");
    site.push(1, &[(904.1, -40)]);
    site.wait_for_event("/event/up");
    site.push(2, &[(868.3, -40)]);
    assert_eq!(site.txpk()["freq"], 868.3);
}

#[test]
fn the_strong_copy_names_the_channel_although_its_echo_comes_first() {
    let site = Site::start(2, "5");
    site.push(1, &[(868.3, -96), (868.5, -31)]);
    site.wait_for_event("\"frequency\":868500000");
}

#[test]
fn a_forwarder_of_version_1_does_not_get_a_downlink_seconds_early() {
    let site = Site::start(1, "5");
    let since = Instant::now();
    site.push(1, &[(868.1, -40)]);
    let due = Duration::from_micros(site.txpk()["tmst"].as_u64().unwrap() - TMST);
    // A busy machine only makes the downlink later.
    assert!(due.as_secs() >= 5 && since.elapsed() + Duration::from_secs(2) > due, "{due:?}");
}

#[test]
fn a_downlink_whose_node_dies_before_the_tx_ack_ends_in_an_event() {
    let mut site = Site::start(2, "5");
    let dev_eui = traffic::dev_eui(0).to_string();
    site.tern.ok(&["queue", "push", &dev_eui, "--fport", "3", "--hex", "ab"]);
    site.push(1, &[(868.1, -40)]);
    site.txpk();
    site.tern.kill();
    site.tern.start_again();
    site.push(2, &[(868.1, -40)]);
    site.wait_for_event("queue_item_id");
}
