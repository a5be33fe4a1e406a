//! Fuzzes MQTT parsing by treating the input as a byte stream from a client or a server.
//!
//! The first input byte selects the component under test: a packet decoder, a server-side
//! connection, or a client. The second input byte sets the chunk size, which is how many bytes of
//! the MQTT stream are delivered at a time. The MQTT stream itself starts at the third input byte.
//! Every decoded packet must survive an encode/decode round trip unchanged.

use bytes::BytesMut;
use clock::Instant;
use mqtt::{
    Accept, Client, ClientConfig, Connection, ConnectionConfig, Decoder, Event, Packet, Version,
    encode,
};

const MAX_PACKET_BYTES: u32 = 1 << 20;

/// Runs the fuzz target on one input.
pub fn run(data: &[u8]) {
    let [who, cut, stream @ ..] = data else { return };
    let piece = usize::from(*cut).max(1);
    match who % 5 {
        0 => decode(Decoder::server(MAX_PACKET_BYTES), stream, piece),
        1 => decode(Decoder::client(Version::V311, MAX_PACKET_BYTES), stream, piece),
        2 => decode(Decoder::client(Version::V5, MAX_PACKET_BYTES), stream, piece),
        3 => serve(stream, piece),
        _ => connect(stream, piece),
    }
}

fn decode(mut decoder: Decoder, stream: &[u8], piece: usize) {
    for bytes in stream.chunks(piece) {
        decoder.feed(bytes);
        while let Ok(Some(packet)) = decoder.next_packet() {
            let version = decoder.version().expect("a packet tells the version");
            read_back(version, &packet);
        }
    }
    assert!(decoder.buffered() <= stream.len());
}

fn read_back(version: Version, packet: &Packet) {
    // A CONNECT packet specifies its own protocol version, so encode it with that version.
    let version = if let Packet::Connect(connect) = packet { connect.version } else { version };
    let mut bytes = BytesMut::new();
    let written = encode(version, packet, &mut bytes).expect("what was read can be written");
    assert_eq!(written, bytes.len());
    let mut decoder = if matches!(packet, Packet::Connect(_)) {
        Decoder::server(u32::MAX)
    } else {
        Decoder::client(version, u32::MAX)
    };
    decoder.feed(&bytes);
    assert_eq!(decoder.next_packet(), Ok(Some(packet.clone())));
    assert_eq!(decoder.buffered(), 0);
}

/// Feeds the byte stream to the broker's side of an MQTT connection. The mock broker accepts every
/// client and never acknowledges a message.
fn serve(stream: &[u8], piece: usize) {
    let now = Instant::from_secs(1);
    let mut connection = Connection::new(now, ConnectionConfig::default());
    let mut closed = 0;
    for bytes in stream.chunks(piece) {
        connection.handle_bytes(now, bytes);
        while let Some(event) = connection.poll_event() {
            assert_eq!(closed, 0, "nothing comes after the end");
            if matches!(event, Event::Connect(_)) {
                // `accept` fails only if the client's Maximum Packet Size is too small for a
                // CONNACK.
                let _ = connection.accept(now, Accept::default());
            }
            closed += usize::from(matches!(event, Event::Closed(_)));
        }
        connection.poll_transmit();
    }
    connection.handle_timeout(Instant::from_secs(1_000_000));
    connection.handle_end();
    while let Some(event) = connection.poll_event() {
        closed += usize::from(matches!(event, Event::Closed(_)));
    }
    assert_eq!(closed, 1, "every connection ends once");
}

fn connect(stream: &[u8], piece: usize) {
    let now = Instant::from_secs(1);
    let mut client = Client::new(now, ClientConfig::new(Version::V5, "fuzz"));
    for bytes in stream.chunks(piece) {
        client.handle_bytes(now, bytes);
        while client.poll_event().is_some() {}
        client.poll_transmit();
    }
}
