//! Tests that retained messages are delivered in the order in which they were committed. If two
//! updates to a topic arrived in the wrong order, a subscriber would mistake the older update for
//! the current value.

use mqtt::Will;

use super::*;

const QOS1: Qos = Qos::AtLeastOnce;

fn watching(version: Version) -> Fixture {
    let mut bench = Fixture::serving();
    bench.connect(1, config(version, "watcher"));
    bench.subscribe(1, "plant/#");
    bench.connect(2, config(Version::V5, "publisher"));
    bench.say(2, "plant/a", "online", QOS1, true);
    bench.commit();
    assert_eq!(bench.received(1), ["online"]);
    bench
}

#[test]
fn who_subscribes_while_a_will_is_on_its_way_ends_with_the_will() {
    let mut bench = watching(Version::V311);
    let mut dies = config(Version::V311, "device");
    dies.connect.will = Some(Will {
        topic: TopicName::parse("plant/a").unwrap(),
        payload: "offline".into(),
        qos: Qos::AtMostOnce,
        retain: true,
        delay_secs: 0,
        properties: mqtt::MessageProperties::default(),
    });
    bench.connect(3, dies);
    bench.connect(4, config(Version::V5, "late"));
    bench.with(|broker, view| broker.handle_closed(view, StreamId(3)));
    bench.subscribe(4, "plant/a");
    bench.commit();
    assert_eq!(bench.received(1), ["offline"]);
    assert_eq!(bench.received(4), ["online retained", "offline"]);
}

#[test]
fn what_another_node_had_retained_reaches_those_connected_here() {
    let mut bench = watching(Version::V5);
    let mut message = bench.state.retained("plant/a").unwrap().message.clone();
    (message.payload, message.fence) = ("elsewhere".into(), None);
    let command = Command::PublishMessage(message);
    bench.apply(vec![Proposal::new(RequestId([77; 16]), command)]);
    assert_eq!(bench.received(1), ["elsewhere"]);
}

#[test]
fn a_topic_stays_in_order_behind_a_message_to_be_retained() {
    let mut bench = watching(Version::V5);
    bench.say(2, "plant/a", "1", QOS1, true);
    bench.say(2, "plant/a", "2", QOS1, false);
    bench.say(2, "plant/b", "3", QOS1, false);
    bench.say(2, "plant/a", "4", QOS1, true);
    assert_eq!(bench.received(1), ["3"]);
    bench.commit();
    assert_eq!(bench.received(1), ["1", "2", "4"]);
    bench.say(2, "plant/a", "5", QOS1, false);
    assert_eq!(bench.received(1), ["5"]);
}

#[test]
fn what_a_client_publishes_as_it_leaves_for_good_is_retained_and_delivered() {
    let mut bench = watching(Version::V5);
    bench.connect(3, config(Version::V311, "script"));
    bench.say(3, "plant/a", "done", QOS1, true);
    bench.act(3, |peer, now| peer.disconnect(now));
    bench.commit();
    assert_eq!(bench.received(1), ["done"]);
}

#[test]
fn more_than_may_wait_is_delivered_in_order() {
    let mut bench = watching(Version::V5);
    bench.say(2, "plant/a", "kept", QOS1, true);
    for number in 0..=100 {
        bench.say(2, "plant/a", &number.to_string(), Qos::AtMostOnce, false);
    }
    let received = bench.received(1);
    assert_eq!(received, (0..=100).map(|number| number.to_string()).collect::<Vec<_>>());
}

#[test]
fn what_cannot_be_retained_at_qos_0_is_delivered_to_those_connected() {
    let mut bench = watching(Version::V5);
    bench.say(2, "plant/a", "disk full", Qos::AtMostOnce, true);
    bench.fail(ProposalError::DiskFull);
    assert_eq!(bench.received(1), ["disk full"]);
    bench.broker.set_quorum(false);
    bench.say(2, "plant/a", "alone", Qos::AtMostOnce, true);
    assert_eq!(bench.received(1), ["alone"]);
    assert!(bench.proposed.is_empty());
}

#[test]
fn a_qos_0_message_that_is_committed_late_is_not_delivered_after_a_later_one() {
    for is_overtaken in [false, true] {
        let mut bench = watching(Version::V5);
        bench.say(2, "plant/a", "1", Qos::AtMostOnce, true);
        let late = bench.proposed.clone();
        bench.fail(ProposalError::Unknown);
        bench.broker.set_quorum(false);
        if is_overtaken {
            bench.say(2, "plant/a", "2", Qos::AtMostOnce, true);
        }
        bench.apply(late);
        assert_eq!(bench.received(1), [if is_overtaken { "2" } else { "1" }]);
    }
}

#[test]
fn a_jump_of_the_state_brings_what_was_retained_meanwhile() {
    let mut bench = watching(Version::V5);
    bench.say(2, "plant/gone", "x", QOS1, true);
    bench.commit();
    assert_eq!(bench.received(1), ["x"]);
    let before = bench.state.clone();
    let kept = bench.state.retained("plant/gone").unwrap().message.clone();
    for (number, topic, payload) in [(1, "plant/a", "new"), (2, "plant/gone", "")] {
        let (topic, payload) = (topic.to_owned(), payload.into());
        let message = store::MqttMessage { topic, payload, fence: None, ..kept.clone() };
        let proposals =
            vec![Proposal::new(RequestId([80 + number; 16]), Command::PublishMessage(message))];
        bench.index += 1;
        let entry = Entry { wall: bench.now().wall, elapsed_micros: 0, proposals };
        bench.state.apply(bench.index, &entry).unwrap();
    }
    bench.with(|broker, view| broker.handle_retained_since(view, &before));
    assert_eq!(bench.received(1), ["new", ""]);
}
