//! Tests how a node disconnects its MQTT clients during a graceful shutdown.

use mqtt::Will;

use super::*;

fn disconnect_for_drain(bench: &mut Fixture, all: bool) {
    bench.broker.set_serving(false);
    bench.with(|broker, view| broker.disconnect_for_drain(view, all));
}

#[test]
fn each_client_learns_of_the_stop_in_the_way_of_its_version() {
    let mut bench = Fixture::serving();
    bench.connect(1, config(Version::V5, "new"));
    bench.connect(2, config(Version::V311, "old"));
    bench.connect(3, lasting("lasting"));
    disconnect_for_drain(&mut bench, false);
    let expected = Some(ClientClosed::Server(ReasonCode::ServerShuttingDown));
    assert_eq!(closed(bench.peer(1)), expected);
    assert_eq!(closed(bench.peer(2)), Some(ClientClosed::StreamEnded));
    assert_eq!(closed(bench.peer(3)), expected);
    bench.open(4, config(Version::V5, "late"));
    assert_eq!(closed(bench.peer(4)), Some(ClientClosed::StreamEnded), "it tries another node");
    assert!(bench.broker.is_writing(), "the log learns that the lasting session is free");
    bench.commit();
    assert!(!bench.broker.is_writing());
    assert!(bench.broker.has_connections(), "the host may still have bytes for them");
    for stream in 1..=4 {
        bench.with(|broker, view| broker.handle_closed(view, StreamId(stream)));
    }
    assert!(!bench.broker.has_connections());
}

#[test]
fn a_client_whose_message_is_uncommitted_stays_for_a_moment() {
    let mut bench = Fixture::serving();
    bench.connect(1, lasting("listener"));
    bench.subscribe(1, "plant/#");
    bench.commit();
    bench.connect(2, config(Version::V5, "publisher"));
    bench.publish(2, "plant/a", "m1");
    disconnect_for_drain(&mut bench, false);
    assert!(bench.peer(2).is_connected(), "m1 is not committed");
    bench.commit();
    assert_eq!(bench.peer(2).unacknowledged(), 0);
    disconnect_for_drain(&mut bench, false);
    assert!(!bench.peer(2).is_connected());
    disconnect_for_drain(&mut bench, true);
    assert!(!bench.peer(1).is_connected());
}

#[test]
fn a_client_that_is_sent_away_leaves_no_will() {
    let mut bench = Fixture::serving();
    let mut gone = config(Version::V5, "device");
    gone.connect.will = Some(Will {
        topic: TopicName::parse("device/state").unwrap(),
        payload: "lost".into(),
        qos: Qos::AtLeastOnce,
        retain: true,
        delay_secs: 0,
        properties: mqtt::MessageProperties::default(),
    });
    bench.connect(1, gone);
    disconnect_for_drain(&mut bench, true);
    bench.commit();
    assert_eq!(bench.state.retained_messages().count(), 0);
}
