//! Tests that a step of the wall clock does not count against a message's expiry interval.

use super::*;

#[test]
fn queued_and_retained_messages_outlast_a_clock_step_but_not_their_interval() {
    for (later_s, count) in [(59, 1), (60, 0)] {
        let mut bench = Fixture::serving();
        bench.connect(1, lasting("away"));
        bench.subscribe(1, "plant/#");
        bench.commit();
        bench.with(|broker, view| broker.handle_closed(view, StreamId(1)));
        bench.connect(2, config(Version::V5, "publisher"));
        let mut publish = Publish::new(TopicName::parse("plant/a").unwrap(), "on".to_owned());
        (publish.retain, publish.properties.message_expiry_secs) = (true, Some(60));
        bench.act(2, |peer, now| peer.publish(now, publish, Qos::AtLeastOnce).unwrap());
        bench.commit();
        let to = WallTime::from_unix_secs(1_800_000_000);
        let step = store::ClockStep { from: bench.wall, to, led_micros: 1 };
        let command = Command::SetTimeForward(step);
        bench.apply(vec![Proposal::new(RequestId([77; 16]), command)]);
        bench.wall = WallTime::from_unix_secs(1_800_000_000 + later_s);
        assert!(bench.connect(3, lasting("away")));
        bench.subscribe(2, "plant/a");
        bench.commit();
        assert_eq!([2, 3].map(|client| bench.received(client).len()), [count; 2]);
    }
}
