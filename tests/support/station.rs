//! A Basics Station whose every message a test writes. It speaks TLS 1.2, as mbedTLS 2 does.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::version::TLS12;
use tokio_rustls::rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};
use tungstenite::client::IntoClientRequest as _;
use tungstenite::{Message, WebSocket};

const PATIENCE: Duration = Duration::from_secs(20);

/// A TCP or TLS stream.
pub trait Io: Read + Write + Send {}

impl<T: Read + Write + Send> Io for T {}

/// The files of a station.
#[derive(Clone, Debug)]
pub struct Files {
    /// Where it connects.
    pub address: SocketAddr,
    /// `tc.trust`; empty without TLS.
    pub trust: String,
    /// `tc.crt`; can be empty.
    pub certificate: String,
    /// `tc.key`; can be empty.
    pub key: String,
}

impl Files {
    /// A station without TLS.
    pub const fn plain(address: SocketAddr) -> Self {
        Self { address, trust: String::new(), certificate: String::new(), key: String::new() }
    }

    /// Takes the files from the JSON of `tern gateway config` or `credentials`.
    pub fn of(address: SocketAddr, config: &Value) -> Self {
        let files = config["setups"][1]["files"].as_array().expect("a set-up for stations");
        let file = |name: &str| {
            files.iter().find(|it| it["name"] == name).and_then(|it| it["value"].as_str())
        };
        let [trust, certificate, key] =
            ["tc.trust", "tc.crt", "tc.key"].map(|it| file(it).unwrap_or_default().to_owned());
        Self { address, trust, certificate, key }
    }

    fn stream(&self) -> Box<dyn Io> {
        let tcp = TcpStream::connect(self.address).expect("a listener");
        tcp.set_read_timeout(Some(PATIENCE)).and(tcp.set_nodelay(true)).expect("a socket");
        if self.trust.is_empty() {
            return Box::new(tcp);
        }
        let der = |pem: &str| CertificateDer::from_pem_slice(pem.as_bytes()).expect("PEM");
        let mut roots = RootCertStore::empty();
        roots.add(der(&self.trust)).expect("a root");
        #[expect(deprecated, reason = "a station has only TLS 1.2")]
        let builder = ClientConfig::builder_with_provider(Arc::new(
            tokio_rustls::rustls::crypto::ring::default_provider(),
        ))
        .with_protocol_versions(&[&TLS12]);
        let builder = builder.expect("TLS 1.2").with_root_certificates(roots);
        let config = match PrivateKeyDer::from_pem_slice(self.key.as_bytes()) {
            Ok(key) => {
                builder.with_client_auth_cert(vec![der(&self.certificate)], key).expect("a pair")
            }
            Err(_) => builder.with_no_client_auth(),
        };
        let name = "lora.example.org".try_into().expect("a name");
        Box::new(StreamOwned::new(ClientConnection::new(Arc::new(config), name).expect("TLS"), tcp))
    }

    /// Returns the header line with the token.
    fn header(&self) -> &str {
        if self.certificate.is_empty() { &self.key } else { "" }
    }

    /// Opens a WebSocket at a path, with the header `Host`.
    pub fn open(&self, host: &str, path: &str) -> Result<Station, String> {
        let mut request = format!("ws://{host}{path}").into_client_request().expect("a URL");
        if let Some((_, token)) = self.header().split_once(": ") {
            request.headers_mut().insert("authorization", token.trim().parse().expect("a token"));
        }
        let opened = tungstenite::client(request, self.stream());
        opened.map(|(socket, _)| Station(socket)).map_err(|error| error.to_string())
    }

    /// Asks `/router-info` under the name `host`.
    pub fn discover(&self, host: &str, gateway: &str) -> Value {
        let mut station = self.open(host, "/router-info").expect("a WebSocket");
        station.send(&json!({"router": gateway}));
        station.receive().expect("an answer")
    }

    /// Connects for frames. Returns the `router_config`, or `None` if the node closes.
    pub fn connect(&self, gateway: &str) -> Option<(Station, Value)> {
        let mut station = self.open("server", &format!("/gateway/{gateway}")).ok()?;
        let version = json!({"msgtype": "version", "station": "2.0.6(test)",
            "firmware": null, "model": "linux"});
        station.0.send(Message::text(version.to_string())).ok()?;
        let config = station.receive()?;
        Some((station, config))
    }

    /// Asks CUPS. Returns the status line, and the six parts.
    pub fn update_info(&self, report: &Value) -> (String, Vec<Vec<u8>>) {
        let (mut stream, body, mut response) = (self.stream(), report.to_string(), Vec::new());
        let head = format!(
            "POST /update-info HTTP/1.1\r\nHost: server:1\r\nContent-Length: {}\r\n",
            body.len()
        );
        stream
            .write_all(format!("{head}{}\r\n{body}", self.header()).as_bytes())
            .expect("a connection");
        stream.read_to_end(&mut response).expect("a response");
        let end = response.windows(4).position(|it| it == b"\r\n\r\n").expect("a head");
        let (head, mut rest) = (String::from_utf8_lossy(&response[..end]), &response[end + 4..]);
        let parts = [1, 1, 2, 2, 4, 4].into_iter().map_while(|bytes| {
            let len = rest
                .split_off(..bytes)?
                .iter()
                .rev()
                .fold(0, |len, byte| len << 8 | usize::from(*byte));
            rest.split_off(..len).map(Vec::from)
        });
        (head.lines().next().unwrap_or_default().to_owned(), parts.collect())
    }
}

/// An open WebSocket.
pub struct Station(pub WebSocket<Box<dyn Io>>);

impl Station {
    /// Sends a message.
    pub fn send(&mut self, message: &Value) {
        self.0.send(Message::text(message.to_string())).expect("an open connection");
    }

    /// Returns the next message, or `None` when the node closes. Pings are answered meanwhile.
    pub fn receive(&mut self) -> Option<Value> {
        let since = std::time::Instant::now();
        loop {
            let message = self.0.read();
            assert!(since.elapsed() < PATIENCE, "the node neither speaks nor closes");
            if let Message::Text(text) = message.ok()? {
                return Some(serde_json::from_str(&text).expect("JSON"));
            }
        }
    }

    /// Waits for the node's Close frame. The station does not learn of it, and goes on as one on a
    /// slow line would. Only pings may come before.
    pub fn miss_the_close(&mut self) {
        const CLOSE: u8 = 0x88;
        let mut head = [0; 2];
        while head[0] != CLOSE {
            let stream = self.0.get_mut();
            stream.read_exact(&mut head).expect("a frame");
            stream.read_exact(&mut vec![0; head[1].into()]).expect("its payload");
        }
    }

    /// Sends a data frame of [`crate::traffic::data`], heard at DR5.
    pub fn uplink(&mut self, frame: &[u8], frequency_hz: u32, xtime: i64) {
        let signed =
            |at: usize| i32::from_le_bytes(frame[at..at + 4].try_into().expect("four bytes"));
        self.send(
            &json!({"msgtype": "updf", "MHdr": frame[0], "DevAddr": signed(1), "FCtrl": frame[5],
            "FCnt": u16::from_le_bytes([frame[6], frame[7]]), "FOpts": "", "FPort": frame[8],
            "FRMPayload": hex::encode(&frame[9..frame.len() - 4]), "MIC": signed(frame.len() - 4),
            "DR": 5, "Freq": frequency_hz,
            "upinfo": {"rctx": 0, "xtime": xtime, "gpstime": 0, "rssi": -60, "snr": 9.25}}),
        );
    }

    /// Reports that a `dnmsg` is on the air, `delay_s` after its uplink.
    pub fn sent(&mut self, dnmsg: &Value, delay_s: i64) {
        let xtime = dnmsg["xtime"].as_i64().unwrap_or_default() + delay_s * 1_000_000;
        self.send(&json!({"msgtype": "dntxed", "diid": dnmsg["diid"], "xtime": xtime}));
    }
}
