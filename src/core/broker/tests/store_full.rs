//! Tests how the broker handles a message from an MQTT 3.1.1 client when the cluster has no room to
//! store the message. MQTT 3.1.1 has no negative acknowledgement, so the broker disconnects the
//! client to make it retry. The broker is allowed to drop the message only if the client has resent
//! it and there is still no room. A message that can never be stored must not trap its publisher in
//! a loop of disconnects and retries.

use super::*;

/// Returns a fixture in which the cluster already stores the maximum number of retained messages.
/// Client 1 is an MQTT 3.1.1 publisher with a persistent session.
fn full() -> Fixture {
    let mut bench = Fixture::serving();
    let message = |number: usize| store::MqttMessage {
        topic: format!("full/{number}"),
        payload: "x".into(),
        qos: 0,
        retain: true,
        queue: false,
        expires_at: None,
        content_type: None,
        response_topic: None,
        correlation_data: None,
        user_properties: vec![],
        is_utf8: false,
        lifetime: None,
        publisher: String::new(),
        fence: None,
    };
    let proposal = |number: usize| {
        let name = u128::try_from(1_000 + number).unwrap().to_le_bytes();
        Proposal::new(RequestId(name), Command::PublishMessage(message(number)))
    };
    bench.limit(store::MqttLimit::RetainedMessages, 10);
    bench.apply((0..10).map(proposal).collect());
    bench.connect(1, config(Version::V311, "publisher").persistent(1));
    bench
}

/// Deletes one retained message, so that the cluster has room to store another.
fn make_room(bench: &mut Fixture) {
    bench.connect(90, config(Version::V5, "cleaner"));
    bench.say(90, "full/0", "", Qos::AtMostOnce, true);
    bench.commit();
}

fn is_retained(bench: &Fixture) -> bool {
    bench.state.retained("plant/a").is_some()
}

#[test]
fn a_message_without_room_is_said_again_and_taken_when_there_is_some() {
    for qos in [Qos::AtLeastOnce, Qos::ExactlyOnce] {
        let mut bench = full();
        bench.say(1, "plant/a", "m1", qos, true);
        bench.commit();
        assert!(!bench.peer(1).is_connected(), "3.1.1 has no other word for it");
        assert_eq!(bench.peer(1).unacknowledged(), 1);
        let incidents = bench.broker.take_incidents();
        assert!(
            incidents.iter().any(|note| matches!(note, Incident::QuotaExceeded { .. })),
            "{incidents:?}"
        );
        make_room(&mut bench);
        bench.reconnect(1, 2);
        assert!(is_retained(&bench));
        assert_eq!(bench.peer(2).unacknowledged(), 0);
    }
}

#[test]
fn a_message_that_never_finds_room_does_not_keep_its_client_away_for_ever() {
    for qos in [Qos::AtLeastOnce, Qos::ExactlyOnce] {
        let mut bench = full();
        bench.say(1, "plant/a", "m1", qos, true);
        bench.commit();
        bench.connect(3, config(Version::V5, "watcher"));
        bench.subscribe(3, "plant/#");
        bench.reconnect(1, 2);
        assert!(bench.peer(2).is_connected());
        assert_eq!(bench.peer(2).unacknowledged(), 0);
        assert_eq!(bench.received(3), ["m1"], "those connected hear what cannot be kept");
        bench.say(2, "full/1", "m2", qos, true);
        bench.commit();
        assert_eq!(bench.peer(2).unacknowledged(), 0);
        assert_eq!(bench.state.retained("full/1").unwrap().message.payload, "m2");
    }
}

#[test]
fn a_message_that_comes_again_without_the_dup_flag_costs_only_one_connection() {
    let mut bench = full();
    bench.say(1, "plant/a", "m1", Qos::AtLeastOnce, true);
    bench.commit();
    assert!(!bench.peer(1).is_connected());
    bench.connect(2, config(Version::V311, "publisher").persistent(1));
    bench.say(2, "plant/a", "m1", Qos::AtLeastOnce, true);
    bench.commit();
    assert!(bench.peer(2).is_connected());
    assert_eq!(bench.peer(2).unacknowledged(), 0);
}

#[test]
fn a_message_that_is_refused_after_its_client_has_gone_is_new_when_it_comes_again() {
    let mut bench = full();
    bench.say(1, "plant/a", "m1", Qos::ExactlyOnce, true);
    bench.with(|broker, view| broker.handle_closed(view, StreamId(1)));
    bench.commit();
    make_room(&mut bench);
    bench.reconnect(1, 2);
    assert!(is_retained(&bench));
}

#[test]
fn thousands_of_messages_at_once_pass_through_a_3_1_1_connection() {
    for qos in [Qos::AtLeastOnce, Qos::ExactlyOnce] {
        let mut bench = Fixture::serving();
        let mut publisher = config(Version::V311, "publisher");
        publisher.limits.max_inflight = 5_000;
        publisher.limits.max_queue = 5_000;
        bench.connect(1, publisher);
        for number in 0..5_000 {
            let publish = Publish::new(TopicName::parse("plant/a").unwrap(), number.to_string());
            let now = bench.now().instant;
            bench.peer(1).publish(now, publish, qos).unwrap();
        }
        bench.act(1, |_, _| {});
        assert_eq!(bench.peer(1).unacknowledged(), 0);
    }
}
