//! Encodes and decodes MQTT packets without the codec under test.

use std::io::{ErrorKind, Read, Write};
use std::net::{SocketAddr, TcpStream};

use super::SOON;

/// Encodes an MQTT string with its length before it.
pub(super) fn text(text: &[u8]) -> Vec<u8> {
    let mut bytes = u16::try_from(text.len()).expect("short").to_be_bytes().to_vec();
    bytes.extend_from_slice(text);
    bytes
}

/// Encodes an MQTT packet: the first byte, then the Remaining Length field, then the body.
pub(super) fn packet(first: u8, body: &[u8]) -> Vec<u8> {
    let mut bytes = vec![first];
    let mut rest = body.len();
    loop {
        let low = u8::try_from(rest % 128).expect("below 128");
        rest /= 128;
        bytes.push(if rest > 0 { low | 0x80 } else { low });
        if rest == 0 {
            break;
        }
    }
    bytes.extend_from_slice(body);
    bytes
}

/// Encodes a CONNECT with a clean session.
///
/// * `level`: the protocol level, 4 for MQTT 3.1.1 and 5 for MQTT 5.0.
/// * `properties`: the encoded properties of MQTT 5.0.
pub(super) fn connect(level: u8, id: &str, account: Option<(&str, &str)>, props: &[u8]) -> Vec<u8> {
    let mut body = text(b"MQTT");
    body.extend([level, if account.is_some() { 0xC2 } else { 0x02 }, 0, 60]);
    if level == 5 {
        body.push(u8::try_from(props.len()).expect("short"));
        body.extend_from_slice(props);
    }
    body.extend(text(id.as_bytes()));
    if let Some((name, password)) = account {
        body.extend(text(name.as_bytes()));
        body.extend(text(password.as_bytes()));
    }
    packet(0x10, &body)
}

/// Encodes a PUBLISH of MQTT 3.1.1. The QoS is 1 if `id` is given, and otherwise 0.
pub(super) fn publish(topic: &[u8], id: Option<u16>, payload: &[u8]) -> Vec<u8> {
    let mut body = text(topic);
    if let Some(id) = id {
        body.extend(id.to_be_bytes());
    }
    body.extend_from_slice(payload);
    packet(if id.is_some() { 0x32 } else { 0x30 }, &body)
}

/// Encodes a SUBSCRIBE of MQTT 3.1.1.
pub(super) fn subscribe(id: u16, filter: &str, qos: u8) -> Vec<u8> {
    let mut body = id.to_be_bytes().to_vec();
    body.extend(text(filter.as_bytes()));
    body.push(qos);
    packet(0x82, &body)
}

/// An MQTT connection to the server.
pub(super) struct Peer {
    stream: TcpStream,
}

impl Peer {
    pub(super) fn open(to: SocketAddr) -> Self {
        let stream = TcpStream::connect(to).expect("the port is open");
        stream.set_read_timeout(Some(SOON)).unwrap();
        stream.set_write_timeout(Some(SOON)).unwrap();
        stream.set_nodelay(true).unwrap();
        Self { stream }
    }

    /// Opens a connection with a valid account, which the server must accept.
    pub(super) fn accepted(to: SocketAddr, level: u8, id: &str, account: (&str, &str)) -> Self {
        let mut peer = Self::open(to);
        peer.send(&connect(level, id, Some(account), &[]));
        let (first, body) = peer.read().expect("CONNACK");
        assert_eq!((first, body[1]), (0x20, 0), "{id}: accepted");
        peer
    }

    /// Returns the client's port, which appears in the messages of the server.
    pub(super) fn port(&self) -> u16 {
        self.stream.local_addr().unwrap().port()
    }

    /// Sends bytes, and ignores errors because the server might already have closed the connection.
    pub(super) fn send(&mut self, bytes: &[u8]) {
        let _ = self.stream.write_all(bytes);
    }

    /// Reads the next packet, and returns its first byte and its body. Returns `None` at the end of
    /// the stream.
    pub(super) fn read(&mut self) -> Option<(u8, Vec<u8>)> {
        let first = self.byte()?;
        let (mut length, mut shift) = (0, 0);
        loop {
            let byte = self.byte()?;
            length |= usize::from(byte & 0x7F) << shift;
            shift += 7;
            if byte < 0x80 {
                break;
            }
        }
        let mut body = vec![0; length];
        self.stream.read_exact(&mut body).ok()?;
        Some((first, body))
    }

    fn byte(&mut self) -> Option<u8> {
        let mut byte = [0];
        match self.stream.read(&mut byte) {
            Ok(0) => None,
            Ok(_) => Some(byte[0]),
            Err(error) if error.kind() == ErrorKind::ConnectionReset => None,
            Err(error) => panic!("neither an answer nor the end: {error}"),
        }
    }

    /// Reads from the connection until the server closes it.
    pub(super) fn is_closed(&mut self, case: &str) {
        let mut rest = Vec::new();
        match self.stream.read_to_end(&mut rest) {
            Ok(_) => {}
            Err(error) if error.kind() == ErrorKind::ConnectionReset => {}
            Err(error) => panic!("{case}: the server does not close: {error}"),
        }
    }

    /// Checks with a PINGREQ that the server still serves this client.
    pub(super) fn is_served(&mut self) {
        self.send(&packet(0xC0, &[]));
        assert_eq!(self.read(), Some((0xD0, Vec::new())), "PINGRESP");
    }

    /// Ends the connection with a DISCONNECT.
    pub(super) fn leave(mut self) {
        self.send(&packet(0xE0, &[]));
        self.is_closed("DISCONNECT");
    }
}
