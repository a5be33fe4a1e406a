//! Benchmarks the handling of an MQTT message with a 100-byte payload. Separate benchmarks cover
//! the codec, the topic index and end-to-end delivery. The delivery benchmark measures how long the
//! broker takes to read a PUBLISH packet and write it to every subscriber.

use std::hint::black_box;

use api::wire::MqttUser;
use api::{Outcome, ops};
use broker::{Broker, BrokerConfig, BrokerView, Effect, Origin, StreamId};
use bytes::BytesMut;
use clock::{Instant, Now, WallTime};
use criterion::{Criterion, criterion_group, criterion_main};
use mqtt::{Client, ClientConfig, Decoder, LOOKUP_BUDGET, Packet, Publish, TopicIndex, Version};
use tests::loopback::Loopback;

/// An MQTT 3.1.1 SUBSCRIBE packet for `site/#` at QoS 0.
const SUBSCRIBE: &[u8] = b"\x82\x0b\0\x01\0\x06site/#\0";

fn message() -> Publish {
    Publish::new("site/7/state".parse().expect("a name"), vec![7; 100])
}

fn encoded(version: Version, packet: &Packet) -> BytesMut {
    let mut out = BytesMut::new();
    mqtt::encode(version, packet, &mut out).expect("a valid packet");
    out
}

fn codec(criterion: &mut Criterion) {
    let packet = Packet::Publish(message());
    for version in [Version::V311, Version::V5] {
        let (bytes, mut decoder) = (encoded(version, &packet), Decoder::client(version, 1 << 20));
        criterion.bench_function(&format!("mqtt encode {version:?}"), |bench| {
            bench.iter(|| encoded(version, black_box(&packet)));
        });
        criterion.bench_function(&format!("mqtt decode {version:?}"), |bench| {
            bench.iter(|| {
                decoder.feed(black_box(&bytes));
                decoder.next_packet()
            });
        });
    }
}

fn index(criterion: &mut Criterion) {
    let (mut index, topic) = (TopicIndex::new(), message().topic);
    for number in 0..100_000 {
        index.insert(&format!("site/{number}/+").parse().expect("a filter"), number, ());
    }
    criterion.bench_function("mqtt lookup among 100,000 filters", |bench| {
        bench.iter(|| index.lookup(black_box(&topic), LOOKUP_BUDGET).matches.len());
    });
}

/// Mocks the network: discards the bytes that the broker wants to write, and tells the broker that
/// they were sent. Returns the number of writes.
fn drain(broker: &mut Broker, view: BrokerView<'_>) -> u64 {
    let mut writes = 0;
    while let Some(Effect::Write { stream, bytes }) = broker.poll_effect() {
        broker.handle_drained(view, stream, bytes.len());
        writes += 1;
    }
    writes
}

fn delivery(criterion: &mut Criterion) {
    let mut node = Loopback::new();
    let user = MqttUser { name: "all".into(), all: true, can_publish: true, ..MqttUser::default() };
    let made = node.call(ops::CreateMqttUser(user).into());
    let Ok(Outcome::MqttUserCreated(account)) = made else { panic!("{made:?}") };
    let mut state = store::State::new();
    for (index, entry) in &node.log {
        state.apply(*index, entry).expect("the node's own log");
    }
    let view = BrokerView {
        now: Now { instant: Instant::ZERO, wall: WallTime::UNIX_EPOCH },
        state: &state,
    };
    let bytes = encoded(Version::V311, &Packet::Publish(message()));
    for subscribers in [1, 100] {
        let mut broker = Broker::new(BrokerConfig::new(store::NodeId(1)), 1, [7; 32]);
        broker.set_serving(true);
        for stream in (0..subscribers).map(StreamId) {
            let config = ClientConfig::new(Version::V311, "").account("all", &account.password);
            let connect = Client::new(Instant::ZERO, config).poll_transmit().expect("a CONNECT");
            let origin = Origin { listener: 0, peer: ([127, 0, 0, 1], 1).into(), certified: None };
            broker.handle_opened(view, stream, origin);
            broker.handle_bytes(view, stream, &[&connect, SUBSCRIBE].concat());
        }
        drain(&mut broker, view);
        criterion.bench_function(&format!("mqtt deliver to {subscribers}"), |bench| {
            bench.iter(|| {
                broker.handle_bytes(view, StreamId(0), &bytes);
                assert_eq!(drain(&mut broker, view), subscribers);
            });
        });
    }
}

criterion_group!(benches, codec, index, delivery);
criterion_main!(benches);
