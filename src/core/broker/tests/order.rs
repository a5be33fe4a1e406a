//! Tests that a client's packets take effect in order when it does not wait for the answers.

use super::*;

fn with_service() -> Fixture {
    let mut bench = Fixture::serving();
    bench.connect(9, config(Version::V5, "service"));
    bench.subscribe(9, "ask");
    bench
}

#[test]
fn a_publish_follows_the_subscribe_and_the_unsubscribe_before_it() {
    for filter in ["own", "$share/g/own"] {
        for expiry_s in [None, Some(60)] {
            let mut bench = Fixture::serving();
            let plain = config(Version::V311, "c");
            bench.dial(1, expiry_s.into_iter().fold(plain, ClientConfig::persistent));
            let (on, off) = (format!("subscribe {filter} 1"), format!("unsubscribe {filter}"));
            bench.send(1, &[&on, "publish own m1 1 1", &off, "publish own m2 1 2"]);
            bench.commit();
            let mut packets = bench.read(1);
            packets.retain(|packet| packet.starts_with("publish"));
            assert_eq!(packets, ["publish m1 1"], "{filter} {expiry_s:?}");
        }
    }
}

#[test]
fn a_client_that_subscribes_asks_and_leaves_at_once_finds_the_answer_later() {
    let mut bench = with_service();
    bench.dial(1, config(Version::V311, "asker").persistent(60));
    bench.send(1, &["subscribe answer 1", "publish ask why 0 0", "disconnect"]);
    bench.cut(1);
    bench.apply_next();
    assert!(bench.received(9).is_empty(), "the subscription is not committed yet");
    bench.commit();
    assert_eq!(bench.received(9), ["why"]);
    bench.publish(9, "answer", "42");
    assert_eq!(bench.resume(2, "asker"), ["publish 42 1"]);
}

#[test]
fn postponed_packets_come_before_the_next_connection_of_their_client() {
    let mut bench = with_service();
    bench.resume(1, "asker");
    bench.send(1, &["subscribe $share/g/a 1", "publish ask why 0 0", "disconnect"]);
    bench.dial(2, config(Version::V311, "asker").persistent(60));
    assert_eq!(bench.received(9), ["why"]);
    bench.commit();
    assert_eq!((bench.read(2), bench.broker.client_count()), (vec!["connack".to_owned()], 2));
}

#[test]
fn a_subscribe_follows_the_retained_message_before_it() {
    for qos in ["0", "1", "2"] {
        let mut bench = Fixture::serving();
        bench.dial(1, config(Version::V311, "c"));
        bench.send(1, &["retain state old 0 0"]);
        bench.commit();
        bench.send(1, &[&format!("retain state new {qos} 1"), "subscribe state 0"]);
        bench.commit();
        assert!(bench.read(1).ends_with(&["suback".into(), "retain new 0".into()]), "{qos}");
    }
}

#[test]
fn a_subscribe_does_not_wait_for_a_retained_message_that_has_failed() {
    let mut bench = Fixture::serving();
    bench.dial(1, config(Version::V311, "c"));
    bench.send(1, &["retain state new 2 1", "subscribe state 0"]);
    bench.fail(ProposalError::NoQuorum);
    assert_eq!(bench.read(1), ["connack", "suback"]);
}

#[test]
fn a_disconnect_does_not_take_back_the_messages_before_it() {
    for qos in ["1", "2"] {
        let mut bench = Fixture::serving();
        bench.resume(1, "c");
        bench.send(1, &[&format!("retain state last {qos} 1"), "disconnect"]);
        bench.commit();
        assert!(bench.state.retained("state").is_some(), "{qos}");
    }
}

#[test]
fn acknowledgements_keep_the_order_of_their_messages() {
    let mut bench = Fixture::serving();
    bench.dial(1, config(Version::V311, "c"));
    bench.send(1, &["retain a m1 1 1", "publish b m2 1 2"]);
    bench.commit();
    assert_eq!(bench.read(1), ["connack", "puback 1", "puback 2"]);
}

#[test]
fn an_acknowledgement_of_the_wrong_type_ends_the_connection() {
    for (qos, acks, ends) in [
        (1, &["pubrec 1"][..], true),
        (1, &["pubcomp 1"], true),
        (2, &["puback 1"], true),
        (2, &["pubcomp 1"], true),
        (2, &["pubrec 1", "puback 1"], true),
        (2, &["pubrec 1", "pubrec 1", "pubcomp 1"], false),
        (1, &["puback 1", "puback 1", "pubcomp 7"], false),
    ] {
        let mut bench = Fixture::serving();
        bench.dial(1, config(Version::V311, "c"));
        bench.send(1, &["subscribe a 2", &format!("publish a m1 {qos} 5")]);
        assert!(bench.read(1).contains(&"publish m1 1".to_owned()));
        bench.send(1, acks);
        assert_eq!(bench.broker.client_count() == 0, ends, "{qos} {acks:?}");
    }
}
