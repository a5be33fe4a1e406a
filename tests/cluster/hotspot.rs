//! A gateway that a test drives frame by frame, as Helium's packet router presents one.
//!
//! Source: helium/helium-packet-router, src/protocols/gwmp/hpr_gwmp_worker.erl.

use std::net::{SocketAddr, UdpSocket};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use lorawan::{Aes, DataMessage, DevAddr, DevNonce, Direction, FCtrl, Frame, SessionCiphers};
use serde_json::{Value, json};
use tests::{Tern, traffic};

use super::SOON;

/// The router's worker for one hotspot. It has one socket, polls only once it has a frame, and
/// confirms every downlink itself.
pub(super) struct Hotspot {
    eui: [u8; 8],
    socket: UdpSocket,
}

impl Hotspot {
    pub(super) fn new(number: u32, source: &str, server: SocketAddr) -> Self {
        let socket = UdpSocket::bind((source, 0)).unwrap();
        socket.connect(server).unwrap();
        socket.set_read_timeout(Some(SOON)).unwrap();
        Self { eui: (0x4E11 << 48 | u64::from(number)).to_be_bytes(), socket }
    }

    pub(super) fn eui(&self) -> String {
        hex::encode(self.eui)
    }

    fn send(&self, token: [u8; 2], kind: u8, body: &str) {
        self.socket
            .send(&[&[2][..], &token, &[kind], &self.eui, body.as_bytes()].concat())
            .unwrap();
    }

    pub(super) fn push(&self, tmst: u32, frame: &[u8]) {
        self.send([0, 1], 2, "");
        self.push_only(tmst, frame);
    }

    /// Reports a frame without a poll, so that no downlink can come this way.
    pub(super) fn push_only(&self, tmst: u32, frame: &[u8]) {
        let meta =
            json!({"network": "helium_iot", "gateway_name": "tall-red-fox", "regi": "EU868"});
        let rxpk = json!({"tmst": tmst, "freq": 868.1, "rfch": 0, "modu": "LORA", "codr": "4/5",
            "stat": 1, "chan": 0, "datr": "SF7BW125", "rssi": -90, "lsnr": 5.5,
            "size": frame.len(), "data": STANDARD.encode(frame), "meta": meta});
        self.send([0, 2], 0, &json!({"rxpk": [rxpk]}).to_string());
    }

    pub(super) fn downlink(&self) -> Vec<u8> {
        let mut buffer = [0; 2_048];
        loop {
            let length = self.socket.recv(&mut buffer).expect("a PULL_RESP");
            if buffer[3] == 3 {
                self.send([buffer[1], buffer[2]], 5, r#"{"txpk_ack":{"error":"NONE"}}"#);
                let body: Value = serde_json::from_slice(&buffer[4..length]).unwrap();
                return STANDARD.decode(body["txpk"]["data"].as_str().unwrap()).unwrap();
            }
        }
    }

    /// Lets a device join, and returns its session.
    pub(super) fn join(&self, device: u32) -> (DevAddr, SessionCiphers) {
        self.push(1_000_000, &traffic::join_request(device, 1));
        let bytes = self.downlink();
        let Ok(Frame::JoinAccept(frame)) = Frame::parse(&bytes) else { panic!("{bytes:02x?}") };
        let key = traffic::key(device);
        let accept = frame.decrypt(&Aes::new(&key)).fields().unwrap();
        let keys = lorawan::derive_session_1_0(&key, accept.join_nonce, accept.net_id, DevNonce(1));
        (accept.dev_addr, SessionCiphers::new(&keys))
    }
}

pub(super) fn confirmed_uplink(
    (dev_addr, ciphers): &(DevAddr, SessionCiphers),
    payload: &[u8],
) -> Vec<u8> {
    let message = DataMessage {
        direction: Direction::Up,
        confirmed: true,
        dev_addr: *dev_addr,
        fctrl: FCtrl::default(),
        fcnt: 0,
        f_opts: &[],
        f_port: Some(10),
        payload,
    };
    ciphers.seal(&message, lorawan::MicContext::default()).unwrap()
}

pub(super) fn uplinks(node: &Tern) -> Vec<Value> {
    let (_, page) = node.call("GET", "/api/v1/events?after=0&event=up", "");
    page["events"].as_array().into_iter().flatten().map(|one| one["body"].clone()).collect()
}
