//! Tests that the QoS 2 exchanges of a persistent session go on after its node has crashed.

use std::sync::Arc;

use super::*;
use crate::delivery::deliver::Source;
use crate::message::Message;

const NOTHING: [&str; 0] = [];

/// Returns a fixture in which client 1, `books`, has a persistent QoS 2 subscription to `pay`.
fn with_books() -> Fixture {
    let mut bench = Fixture::serving();
    bench.resume(1, "books");
    bench.send(1, &["subscribe pay 2"]);
    bench.commit();
    assert_eq!(bench.read(1), ["suback"]);
    bench
}

#[test]
fn a_message_that_is_resent_after_a_crash_is_delivered_once() {
    for is_committed in [false, true] {
        let mut bench = with_books();
        bench.resume(2, "till");
        bench.dial(8, config(Version::V311, "watcher"));
        bench.send(8, &["subscribe pay 0"]);
        bench.send(2, &["publish pay m1 2 7"]);
        assert_eq!(bench.read(2), NOTHING);
        if is_committed {
            bench.commit();
        }
        bench.crash();
        bench.dial(9, config(Version::V311, "watcher"));
        bench.send(9, &["subscribe pay 0"]);
        bench.resume(3, "till");
        bench.send(3, &["publish pay m1 2 7", "publish pay m1 2 7"]);
        bench.commit();
        assert_eq!(bench.read(3)[0], "pubrec 7");
        let watched = [bench.read(8), bench.read(9)].concat();
        assert_eq!(watched.iter().filter(|one| *one == "publish m1 0").count(), 1);
        assert_eq!(bench.resume(4, "books"), ["publish m1 32769"]);
    }
}

#[test]
fn a_packet_id_is_free_on_every_node_when_the_pubcomp_comes() {
    let mut bench = with_books();
    bench.resume(2, "till");
    bench.send(2, &["publish pay m1 2 7"]);
    bench.commit();
    bench.send(2, &["pubrel 7"]);
    bench.fail(ProposalError::NoQuorum);
    assert_eq!(bench.read(2), ["pubrec 7"]);
    bench.pass(200);
    bench.commit();
    assert_eq!(bench.read(2), ["pubcomp 7"]);
    bench.crash();
    bench.resume(3, "till");
    bench.send(3, &["publish pay m2 2 7", "pubrel 7", "publish pay m3 2 7"]);
    bench.commit();
    let all = ["publish m1 32769", "publish m2 32770", "publish m3 32771"];
    assert_eq!(bench.resume(4, "books"), all);
}

#[test]
fn a_subscriber_gets_the_pubrel_again_and_never_the_message_after_it() {
    for crashes in [false, true] {
        let mut bench = with_books();
        let back = |bench: &mut Fixture, number| {
            if crashes {
                bench.crash()
            } else {
                bench.cut(number - 1)
            }
            bench.resume(number, "books")
        };
        bench.send(1, &["publish pay m1 2 1", "publish pay m2 2 2"]);
        bench.commit();
        bench.read(1);
        bench.send(1, &["pubrec 32769"]);
        assert_eq!(bench.read(1), NOTHING, "no PUBREL before the PUBREC is committed");
        bench.commit();
        assert_eq!(bench.read(1), ["pubrel 32769"]);
        assert_eq!(back(&mut bench, 2), ["pubrel 32769", "publish m2 32770"]);
        bench.send(2, &["pubcomp 32769", "pubrec 32770"]);
        bench.commit();
        assert_eq!(back(&mut bench, 3), ["pubrel 32770"]);
        bench.send(3, &["pubcomp 32770"]);
        bench.pass(50);
        bench.commit();
        assert_eq!(back(&mut bench, 4), NOTHING);
    }
}

#[test]
fn a_publisher_whose_message_is_not_committed_resends_it_in_order() {
    let mut bench = with_books();
    bench.resume(2, "till");
    bench.send(2, &["publish pay m1 2 1", "publish pay m2 2 2"]);
    let request = bench.proposed.remove(0).request;
    bench.with(|broker, view| {
        broker.handle_proposal_failed(view, request, ProposalError::Unknown);
    });
    bench.resume(3, "till");
    bench.send(3, &["publish pay m1 2 1", "publish pay m2 2 2"]);
    bench.commit();
    assert_eq!(bench.read(1), ["publish m1 32769", "publish m2 32770"]);
}

#[test]
fn the_copy_of_a_message_is_used_only_if_a_snapshot_has_replaced_its_entry() {
    let mut bench = Fixture::serving();
    bench.connect(1, config(Version::V5, "watcher"));
    bench.subscribe(1, "pay");
    let first = bench.index + 1;
    let copy = |bench: &mut Fixture, index, text: &str| {
        let message = Arc::new(Message::from_server("pay", text.into()).unwrap());
        bench.with(|broker, view| broker.take_copy(view, index, Source::Client, message));
    };
    copy(&mut bench, first, "applied");
    copy(&mut bench, first + 1, "skipped");
    copy(&mut bench, first + 3, "ahead");
    (0..3).for_each(|_| bench.apply(Vec::new()));
    bench.with(|broker, view| broker.handle_skipped(view, first));
    copy(&mut bench, first, "applied, late");
    copy(&mut bench, first + 2, "skipped, late");
    assert_eq!(bench.received(1), ["skipped", "skipped, late"]);
}
