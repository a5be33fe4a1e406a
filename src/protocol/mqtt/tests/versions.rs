//! Tests what a connection does differently for MQTT 3.1, 3.1.1 and bridges, from raw bytes.

use clock::Instant;

use crate::*;

const NOW: Instant = Instant::from_secs(1);
const V31: &[u8] = b"\0\x06MQIsdp\x03";
const V311: &[u8] = b"\0\x04MQTT\x04";

fn packet(first: u8, parts: &[&[u8]]) -> Vec<u8> {
    let body = parts.concat();
    [&[first, u8::try_from(body.len()).unwrap()], &body[..]].concat()
}

fn connecting(protocol: &[u8], flags: u8, payload: &[u8]) -> Connection {
    let mut server = Connection::new(NOW, ConnectionConfig::default());
    server.handle_bytes(NOW, &packet(0x10, &[protocol, &[flags, 0, 60], payload]));
    server
}

fn open(protocol: &[u8]) -> Connection {
    let mut server = connecting(protocol, 2, b"\0\x01c");
    assert!(matches!(server.poll_event(), Some(Event::Connect(_))));
    server.accept(NOW, Accept::default()).unwrap();
    server
}

fn subscribe(first: u8, filter: &str) -> Vec<u8> {
    let options: &[u8] = if first >> 4 == 8 { &[1] } else { &[] };
    packet(first, &[&[0, 1, 0, u8::try_from(filter.len()).unwrap()], filter.as_bytes(), options])
}

#[test]
fn mqtt_3_1_has_loose_flags_and_no_session_present() {
    // The flags announce a user name, a password and the QoS of a will. Only the name follows.
    let mut server = connecting(V31, 0b1100_1000, b"\0\x01c\0\x03app");
    let Some(Event::Connect(connect)) = server.poll_event() else { panic!("no CONNECT") };
    assert_eq!((connect.version, connect.username.as_deref()), (Version::V31, Some("app")));
    assert_eq!((connect.password, connect.will), (None, None));
    server.accept(NOW, Accept { session_present: true, ..Accept::default() }).unwrap();
    assert_eq!(server.poll_transmit().unwrap()[..], [0x20, 2, 0, 0]);
    server.handle_bytes(NOW, &[subscribe(0x8A, "a"), vec![0x6A, 2, 0, 1]].concat());
    assert!(matches!(server.poll_event(), Some(Event::Subscribe(_))), "resent with DUP");
    assert!(matches!(server.poll_event(), Some(Event::Pubrel(_))), "resent with DUP");
}

#[test]
fn mqtt_3_1_needs_a_client_id() {
    assert_eq!(connecting(V31, 2, b"\0\0").poll_transmit().unwrap()[..], [0x20, 2, 0, 2]);
}

#[test]
fn a_bridge_subscribes_with_no_local_and_retain_as_published() {
    for (protocol, filter, wanted) in [
        (&b"\0\x06MQIsdp\x83"[..], "a/#", (true, true)),
        (b"\0\x04MQTT\x84", "a/#", (true, true)),
        (b"\0\x04MQTT\x84", "$share/g/a/#", (false, true)),
        (V311, "a/#", (false, false)),
    ] {
        let mut server = open(protocol);
        server.handle_bytes(NOW, &subscribe(0x82, filter));
        let Some(Event::Subscribe(event)) = server.poll_event() else { panic!("no SUBSCRIBE") };
        let options = event.requests[0].1;
        assert_eq!((options.no_local, options.retain_as_published), wanted);
    }
}

#[test]
fn an_invalid_filter_ends_a_connection_before_mqtt_5_but_one_beyond_a_limit_does_not() {
    let deep = "a/".repeat(MAX_FILTER_LEVELS);
    for (protocol, first) in [(V31, 0x82), (V311, 0x82), (V311, 0xA2)] {
        for (filter, ends) in [("a/#/b", true), ("a+", true), ("", true), (&deep, false)] {
            let mut server = open(protocol);
            server.handle_bytes(NOW, &subscribe(first, filter));
            let is_closed = matches!(server.poll_event().unwrap(), Event::Closed(_));
            assert_eq!(is_closed, ends, "{filter}");
        }
    }
}

#[test]
fn packets_that_wait_to_be_read_outlast_the_end_of_the_stream() {
    let mut server = connecting(V311, 2, b"\0\x01c");
    let count = ConnectionConfig::default().receive_maximum + 20;
    for id in 1..=count {
        server.handle_bytes(NOW, &packet(0x32, &[b"\0\x01t", &id.to_be_bytes()]));
    }
    server.handle_end();
    assert!(matches!(server.poll_event(), Some(Event::Connect(_))));
    server.accept(NOW, Accept::default()).unwrap();
    for _ in 0..count {
        let Some(Event::Publish(publish)) = server.poll_event() else { panic!("no PUBLISH") };
        let ack = Ack::new(publish.delivery.packet_id().unwrap(), ReasonCode::Success);
        let _ = server.send(NOW, Packet::Puback(ack));
    }
    let Some(Event::Closed(closed)) = server.poll_event() else { panic!("still open") };
    assert_eq!(closed.cause, CloseCause::StreamEnded);
}
