//! Tests the sharded MQTT route table with several brokers whose links lose messages.

use proptest::prelude::*;

use super::*;
use crate::message::Message;

/// A test network with one `Relay` for each simulated node. A node's index in `relays` is also its
/// Raft ID.
#[derive(Default)]
struct Mesh {
    relays: Vec<Relay>,
    own: Vec<TopicIndex<(), ()>>,
    millis: u64,
    /// The payloads that each relay has received.
    got: Vec<Vec<u8>>,
}

impl Mesh {
    fn of(count: usize, is_sharded: bool) -> Self {
        let mut mesh = Self::default();
        (0..count).for_each(|_| mesh.add(is_sharded));
        mesh
    }

    fn add(&mut self, is_sharded: bool) {
        let last = self.relays.len() as u64;
        self.relays.push(Relay::new(NodeId(last), 1, is_sharded));
        self.own.push(TopicIndex::new());
        self.got.push(Vec::new());
        for relay in &mut self.relays {
            let others = (0..=last).map(NodeId).filter(|node| *node != relay.node);
            relay.set_peers(&others.map(|node| (node, false)).collect(), || 1);
        }
    }

    fn subscribe(&mut self, node: usize, filter: &str) -> Tickets {
        let filter = filter.parse().unwrap();
        if self.own[node].remove(&filter, ()).is_none() {
            self.relays[node].route_changed(Instant::from_millis(self.millis), &filter, true);
        }
        self.own[node].insert(&filter, (), ());
        self.relays[node].tickets()
    }

    /// Publishes a one-byte message on node 0.
    fn publish(&mut self, topic: &str, payload: u8) {
        let now = Instant::from_millis(self.millis);
        let message = Message::from_server(topic, vec![payload]).unwrap();
        let to = self.relays[0].subscribed_peers(now, &message.topic);
        let message = message.to_stored(false, None);
        let forwarded = Forwarded {
            message,
            lasts_ms: None,
            after: 0,
            member: None,
            behind: None,
            copy_of: None,
        };
        self.relays[0].forward(now, &to, forwarded);
    }

    /// Advances the clock by 10 ms. A message between two nodes is delivered only if
    /// `arrives(from, to)` returns true.
    fn carry(&mut self, arrives: impl Fn(usize, usize) -> bool) {
        self.millis += 10;
        let now = Instant::from_millis(self.millis);
        for from in 0..self.relays.len() {
            self.relays[from].work(now, &self.own[from]);
            for (to, message) in core::mem::take(&mut self.relays[from].outgoing) {
                let to = usize::try_from(to.0).unwrap();
                if !arrives(from, to) {
                    continue;
                }
                let from = NodeId(from as u64);
                for (_, item) in self.relays[to].handle_message(now, from, message, &self.own[to]) {
                    let Item::Publish(one) = item else { panic!("{item:?}") };
                    self.got[to].push(one.message.payload[0]);
                }
            }
        }
    }

    /// Delivers messages until all nodes are idle. Then checks that every node has received the
    /// right topic filters from each peer.
    fn settle(&mut self) {
        self.carry(|_, _| true);
        while self
            .relays
            .iter()
            .any(|one| one.poll_timeout().is_some() || one.digests().count() < one.peers.len())
        {
            self.carry(|_, _| true);
        }
        for holder in &self.relays {
            for (owner, tally) in holder.digests() {
                let mut due = self.relays[usize::try_from(owner.0).unwrap()].expected_digests();
                assert!(due.any(|one| one == (holder.node, tally)));
            }
        }
    }
}

#[test]
fn each_node_holds_a_part_and_gets_only_the_messages_that_it_wants() {
    let mut mesh = Mesh::of(4, true);
    (0..200).for_each(|number| drop(mesh.subscribe(1 + number % 2, &format!("t/{number}"))));
    mesh.subscribe(3, "+/7");
    mesh.settle();
    mesh.add(true);
    mesh.settle();
    assert!(mesh.relays.iter().all(|one| (20..110).contains(&one.routes_after("").count())));
    (0..250).for_each(|number| mesh.publish(&format!("t/{number}"), number));
    mesh.settle();
    let [even, odd] = [0, 1].map(|first| (first..200).step_by(2).collect());
    assert_eq!(mesh.got, [vec![], even, odd, vec![7], vec![]]);
}

#[test]
fn a_holder_that_lags_behind_costs_no_message() {
    let mut mesh = Mesh::of(5, true);
    mesh.settle();
    for number in 0..50 {
        mesh.subscribe(1, &format!("t/{number}"));
        mesh.carry(|from, to| from == 0 || to == 0);
        mesh.publish(&format!("t/{number}"), number);
    }
    mesh.settle();
    assert_eq!(mesh.got[1], (0..50).collect::<Vec<_>>());
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]
    #[test]
    fn a_confirmed_filter_gets_its_messages_in_order_whatever_is_lost(
        steps in prop::collection::vec((0..20, 1..4_usize, "[a-h]", any::<u64>()), 0..200),
    ) {
        let (mut mesh, mut filters, mut due) = (Mesh::of(4, true), Vec::new(), Vec::new());
        mesh.settle();
        for (number, (step, node, topic, links)) in (0..).zip(steps) {
            match step {
                0 if mesh.relays.len() < 7 => mesh.add(links % 2 == 0),
                0..4 => filters.push((node, mesh.subscribe(node, &topic)[&NodeId(0)], topic)),
                4..12 => mesh.carry(|from, to| (links | links << 7) >> (from * 8 + to) & 1 == 1),
                _ => {
                    for (node, ticket, filter) in &filters {
                        let knows = mesh.relays[*node].peers[&NodeId(0)].outbox.is_done(*ticket);
                        due.extend((knows && *filter == topic).then_some((*node, number)));
                    }
                    mesh.publish(&topic, number);
                }
            }
        }
        mesh.settle();
        prop_assert!(due.iter().all(|(node, number)| mesh.got[*node].contains(number)));
        prop_assert!(mesh.got.iter().all(|got| got.is_sorted_by(|one, next| one < next)));
    }
}
