//! Tests that the work which one input causes is bounded, by counting what each turn does.

use super::*;
use crate::connection::backpressure::PROPOSALS_MAX;
use crate::delivery::retained_delivery::SLICE_STEPS;

/// A command that retains `payload` on the topic `plant/NUMBER/state`.
fn retain(number: usize, payload: &str) -> Command {
    let topic = TopicName::parse(&format!("plant/{number:07}/state")).unwrap();
    let publish = Publish { retain: true, ..Publish::new(topic, payload.to_owned()) };
    let message = message::Message::from_publish(WallTime::UNIX_EPOCH, publish, "");
    Command::PublishMessage(message.to_stored(false, None))
}

impl Fixture {
    /// Applies commands without telling the broker.
    fn store(&mut self, commands: impl Iterator<Item = Command>) {
        self.index += 1;
        let first = u128::from(self.index) << 64;
        let named =
            |(name, command): (u128, _)| Proposal::new(RequestId(name.to_be_bytes()), command);
        let proposals = (first..).zip(commands).map(named).collect();
        let entry = Entry { wall: self.now().wall, elapsed_micros: 0, proposals };
        self.state.apply(self.index, &entry).unwrap();
    }

    fn holding(count: usize) -> Self {
        let mut bench = Self::serving();
        bench.store((0..count).map(|number| retain(number, &number.to_string())));
        bench.connect(1, config(Version::V5, "reader"));
        bench
    }

    /// What a client hears now, and in each later slice.
    fn received_by_slice(&mut self, number: u64) -> Vec<Vec<String>> {
        let mut slices = vec![self.received(number)];
        while self.broker.slices.poll_timeout().is_some() {
            self.pass(1);
            slices.push(self.received(number));
        }
        slices
    }
}

fn each_topic_costs_the_same_however_many_are_retained(retained: usize, filters: usize) {
    let mut bench = Fixture::serving();
    bench.store((0..retained).map(|number| retain(number, "on")));
    bench.connect(1, lasting("dashboard"));
    let filters: Vec<_> = (0..filters).map(|number| format!("plant/{number:07}/state")).collect();
    for part in filters.chunks(500) {
        let wanted: Vec<_> = part.iter().map(|one| (one.as_str(), Qos::AtMostOnce)).collect();
        bench.act(1, |peer, now| assert!(peer.subscribe(now, &wanted).is_ok()));
    }
    bench.commit();
    let slices = bench.received_by_slice(1);
    assert_eq!(slices.concat().len(), filters.len());
    assert!(slices.len() <= 2 * filters.len() / SLICE_STEPS + 1, "{} slices", slices.len());
}

#[test]
fn a_persistent_dashboard_subscribes_to_each_of_its_topics_in_two_steps() {
    each_topic_costs_the_same_however_many_are_retained(3_000, 1_000);
}

fn a_wildcard_is_served_in_slices(count: usize) {
    let mut bench = Fixture::holding(count);
    bench.subscribe(1, "plant/#");
    let slices = bench.received_by_slice(1);
    assert!(slices.iter().all(|slice| slice.len() <= SLICE_STEPS));
    assert!(slices.concat().into_iter().eq((0..count).map(|number| format!("{number} retained"))));
}

#[test]
fn a_subscriber_gets_more_retained_messages_than_its_queue_holds_in_slices() {
    a_wildcard_is_served_in_slices(2_500);
}

#[test]
#[ignore = "measurement: `make soak` fills the default limits"]
fn the_default_limits_can_be_reached() {
    a_wildcard_is_served_in_slices(1_000_000);
    each_topic_costs_the_same_however_many_are_retained(100_000, 10_000);
}

#[test]
fn a_long_search_that_finds_nothing_takes_turns_with_other_clients() {
    let mut bench = Fixture::holding(3_000);
    bench.connect(2, config(Version::V5, "other"));
    bench.subscribe(1, "plant/+/absent");
    bench.subscribe(2, "plant/0000007/state");
    assert_eq!(bench.received(2), [""; 0], "the slice is spent");
    bench.pass(1);
    bench.pass(1);
    assert_eq!(bench.received(2), ["7 retained"]);
    assert!(bench.broker.slices.poll_timeout().is_some(), "the search goes on");
    assert_eq!(bench.received_by_slice(1).concat(), [""; 0]);
}

#[test]
fn retained_messages_leave_room_for_new_ones_while_a_client_reads_slowly() {
    let mut bench = Fixture::serving();
    bench.store((0..100).map(|number| retain(number, &"x".repeat(100_000))));
    bench.connect(1, config(Version::V5, "slow"));
    bench.connect(2, config(Version::V5, "publisher"));
    let now = bench.now();
    bench.peer(1).subscribe(now.instant, &[("plant/#", Qos::AtMostOnce)]).unwrap();
    let subscribe = bench.peer(1).poll_transmit().unwrap();
    let view = BrokerView { now, state: &bench.state };
    bench.broker.handle_bytes(view, StreamId(1), &subscribe);
    // Time passes, and the socket takes nothing.
    for millis in 1..100 {
        let now = Now { instant: now.instant + Duration::from_millis(millis), ..now };
        bench.broker.handle_timeout(BrokerView { now, ..view });
    }
    bench.broker.handle_notice(view, "plant/news", b"new".to_vec());
    bench.pass(100);
    assert_eq!(bench.received_by_slice(1).concat().len(), 101);
}

#[test]
fn what_a_snapshot_changed_is_sent_in_slices_and_never_after_a_newer_message() {
    let mut bench = Fixture::holding(0);
    bench.subscribe(1, "plant/#");
    let before = bench.state.clone();
    bench.store((0..1_500).map(|number| retain(number, "snapshot")));
    bench.with(|broker, view| broker.handle_retained_since(view, &before));
    bench.apply(vec![Proposal::new(RequestId([77; 16]), retain(1_499, "newer"))]);
    let slices = bench.received_by_slice(1);
    assert!(slices.iter().all(|slice| slice.len() <= SLICE_STEPS));
    let received = slices.concat();
    assert_eq!((received.len(), received.iter().filter(|one| *one == "newer").count()), (1_500, 1));
}

#[test]
fn a_client_that_outruns_the_log_is_not_read_until_the_log_has_caught_up() {
    let mut bench = Fixture::holding(0);
    bench.connect(2, config(Version::V5, "other"));
    let is_paused = |bench: &Fixture, number| bench.broker.clients[&StreamId(number)].paused;
    for number in 0..PROPOSALS_MAX {
        assert!(!is_paused(&bench, 1));
        bench.say(1, &format!("plant/{number}"), "on", Qos::AtMostOnce, true);
    }
    bench.say(2, "other", "not stored", Qos::AtMostOnce, false);
    assert!(is_paused(&bench, 1) && !is_paused(&bench, 2));
    bench.commit();
    assert!(!is_paused(&bench, 1));
}

#[test]
fn a_client_that_acknowledges_keeps_up_with_a_hundred_messages_a_round_trip() {
    let (mut bench, stream) = (Fixture::serving(), StreamId(1));
    bench.connect(1, config(Version::V5, "reader"));
    bench.subscribe(1, "plant/#");
    for _ in 0..50 {
        let view = BrokerView { now: bench.now(), state: &bench.state };
        let peer = bench.peers.get_mut(&stream).unwrap();
        (0..100).for_each(|_| bench.broker.handle_notice(view, "plant/a", b"on".to_vec()));
        while let Some(Effect::Write { bytes, .. }) = bench.broker.poll_effect() {
            peer.handle_bytes(view.now.instant, &bytes);
            bench.broker.handle_drained(view, stream, bytes.len());
        }
        bench.broker.handle_bytes(view, stream, &peer.poll_transmit().unwrap());
    }
    bench.settle();
    assert_eq!(bench.received(1).len(), 5_000);
}
