//! Tests the ordered stream between two brokers over a lossy link.

use proptest::prelude::*;

use super::*;
use crate::message::Message;

const NODES: [NodeId; 2] = [NodeId(1), NodeId(2)];

/// Two connected `Relay` instances, which represent two brokers. In these tests, only the first
/// broker announces topic filters and sends MQTT messages.
struct Pair {
    relays: [Relay; 2],
    own: TopicIndex<(), ()>,
    millis: u64,
    /// The payloads that the second broker has received.
    got: Vec<Vec<u8>>,
}

impl Pair {
    fn new() -> Self {
        let relays = NODES.map(|node| Relay::new(node, 1, false));
        let mut pair = Self { relays, own: TopicIndex::new(), millis: 0, got: Vec::new() };
        (0..2).for_each(|side| pair.start(side));
        pair
    }

    fn now(&self) -> Instant {
        Instant::from_millis(self.millis)
    }

    fn start(&mut self, side: usize) {
        self.millis += 1;
        self.relays[side] = Relay::new(NODES[side], 1, false);
        self.relays[side].set_peers(&[(NODES[1 - side], false)].into(), || self.millis << 32);
    }

    fn toggle(&mut self, filter: &str) {
        let (filter, now) = (filter.parse().unwrap(), self.now());
        let is_added = self.own.remove(&filter, ()).is_none();
        if is_added {
            self.own.insert(&filter, (), ());
        }
        self.relays[0].route_changed(now, &filter, is_added);
    }

    fn send(&mut self, payload: Vec<u8>) -> Tickets {
        self.forward(&Message::from_server("t", payload).unwrap())
    }

    fn forward(&mut self, message: &Message) -> Tickets {
        let message = message.to_stored(false, None);
        let (now, forwarded) = (
            self.now(),
            Forwarded {
                message,
                lasts_ms: None,
                after: 0,
                member: None,
                behind: None,
                copy_of: None,
            },
        );
        self.relays[0].forward(now, &[(NODES[1], None)].into(), forwarded)
    }

    /// Advances the clock by 100 ms, and then flushes one broker's send queue. The `side` argument
    /// (0 or 1) selects the sending broker. The `arrives` flag controls whether the data is
    /// delivered or lost.
    fn carry(&mut self, side: usize, arrives: bool) {
        self.millis += 100;
        let (now, from, none) = (self.now(), NODES[side], TopicIndex::new());
        self.relays[side].work(now, if side == 0 { &self.own } else { &none });
        for (_, message) in
            core::mem::take(&mut self.relays[side].outgoing).into_iter().filter(|_| arrives)
        {
            for (_, item) in self.relays[1 - side].handle_message(now, from, message, &none) {
                let Item::Publish(one) = item else { panic!("{item:?}") };
                self.got.push(one.message.payload.to_vec());
            }
        }
    }

    /// Restores the link and delivers all pending traffic. Then checks that the second broker has
    /// an exact copy of the first broker's topic filters.
    fn heal(&mut self) {
        let now = self.now();
        self.relays[0].handle_link(now, NODES[1], true);
        (0..400).for_each(|turn| self.carry(turn % 2, true));
        let copy = self.relays[1].routes_after("").map(|(filter, _)| filter);
        assert!(copy.eq(self.own.filters_after("").map(TopicFilter::as_str)));
        assert!(
            self.relays[1].digests().eq([(NODES[0], self.relays[0].own.within(Shard::default()))])
        );
        assert!(self.relays.iter().all(|relay| relay.poll_timeout().is_none()));
    }
}

proptest! {
    #[test]
    fn messages_arrive_once_and_in_order_and_the_copy_becomes_exact(
        steps in prop::collection::vec((0..9, 0..2_usize, "[a-d]{2}(/#)?"), 0..120),
        restarts: bool,
    ) {
        let (mut pair, mut sent) = (Pair::new(), Vec::new());
        for (number, (step, side, filter)) in (0..).zip(steps) {
            match step {
                0..3 => pair.toggle(&format!("{}{filter}", "x".repeat(4_000))),
                3..7 => pair.carry(side, step > 3),
                7 if restarts => pair.start(1),
                _ => {
                    pair.send(vec![number]);
                    sent.push(vec![number]);
                }
            }
        }
        pair.heal();
        if restarts {
            // If the receiver restarts before its acknowledgement reaches the sender, the receiver
            // might get the same message again. A restart closes all of the node's client
            // connections, so no client receives a message twice on one connection.
            pair.got.sort();
            pair.got.dedup();
        }
        prop_assert_eq!(pair.got, sent);
    }
}

#[test]
fn a_silent_node_is_masked_and_what_waits_for_it_has_a_limit_and_an_end() {
    let mut pair = Pair::new();
    pair.toggle("a");
    pair.heal();
    let tickets = pair.send(vec![1]);
    assert!(!pair.relays[0].is_confirmed(pair.now(), &tickets));
    (0..30).for_each(|_| pair.carry(0, false));
    assert!(pair.relays[0].is_confirmed(pair.now(), &tickets));
    (0..40).for_each(|_| drop(pair.send(vec![0; 1 << 20])));
    assert_eq!(pair.relays[0].dropped, 8);
    pair.millis += 15 * 60_000;
    pair.carry(0, false);
    assert_eq!((pair.relays[0].dropped, pair.relays[0].digests().count()), (41, 0));
    pair.heal();
    assert!(pair.got.is_empty());
    assert_eq!(pair.relays[0].digests().count(), 1);
}

#[test]
fn too_many_changes_for_a_silent_node_become_one_new_copy() {
    let mut pair = Pair::new();
    pair.heal();
    pair.send(vec![1]);
    (0..5_001).for_each(|_| pair.toggle(&"x".repeat(4_000)));
    pair.heal();
    assert_eq!(pair.got, [[1]]);
}

#[test]
fn statistics_for_a_silent_node_do_not_count_as_dropped() {
    for (topic, dropped) in [("$SYS/brokers/n1/uptime", 0), ("t", 2)] {
        let mut pair = Pair::new();
        pair.heal();
        let message = Message::from_server(topic, vec![1]).unwrap();
        let message = Message { qos: mqtt::Qos::AtMostOnce, ..message };
        pair.forward(&message);
        (0..30).for_each(|_| pair.carry(0, false));
        pair.forward(&message);
        pair.millis += 15 * 60_000;
        pair.carry(0, false);
        assert_eq!(pair.relays[0].dropped, dropped, "{topic}");
    }
}
