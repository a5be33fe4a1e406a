//! Route lookups for `routing.mode = ring`, in which the route table is sharded across nodes.
//! Before forwarding a message, a node sends a lookup request to a peer that stores the routes for
//! the message's topic. The response lists the nodes that have no subscriber for the topic.
//!
//! The broker does not wait for the response before queueing the message. The broker immediately
//! queues a copy for every node that might have a subscriber, so that later messages cannot
//! overtake it. Each copy waits in its send queue until the route lookup completes. If a node turns
//! out to have no subscriber, the broker removes the message from that node's send queue. A route
//! lookup is therefore only an optimisation that saves traffic. If the route lookup fails, the
//! message goes to every node that might have a subscriber. At worst, a node receives a message
//! that it does not need. No message is lost or reordered.
//!
//! A lookup response can be stale, because the responding node might not have heard about a new
//! subscription yet. To let its peers detect outdated routes, each node gives its list of topic
//! filters a version number (`version`). Whenever a node adds a topic filter, it increments the
//! version number and broadcasts the new value. For each node without a subscriber, the response
//! states which version of that node's filter list was checked. For example, a response might say
//! that version 5 of node A's filter list has no match. If the broker knows that A's list has
//! reached version 6, it ignores the stale result and sends the message to A.

use std::collections::BTreeMap;

use clock::{Duration, Instant};
use mqtt::{LOOKUP_BUDGET, TopicIndex, TopicName};
use planted_bugs::Bug;
use store::NodeId;

use super::ring::slot_of;
use super::wire::FilterVersions;
use super::{BrokerMessage, Relay};

/// Timeout for a route lookup. A message waits at most this long before it is forwarded.
const LOOKUP_TIMEOUT: Duration = Duration::from_millis(200);
/// Maximum number of route lookups in flight. While this many lookups are in flight, the broker
/// does not start a lookup for a new message. Instead, the broker forwards the message to every
/// node that might have a subscriber.
const OPEN_MAX: usize = 1_000;
/// Maximum length in bytes of the topic in a route lookup request.
const TOPIC_BYTES_MAX: usize = 512;

/// A message that is on hold in a peer's send queue. The message waits until this node finds out
/// whether the peer has a subscriber for the topic.
#[derive(Debug)]
pub(super) struct UnroutedMessage {
    pub(super) node: NodeId,
    pub(super) ticket: u64,
    /// The version number of the peer's topic filter list. This is the newest version of that list
    /// that this node had heard of when the message was queued.
    pub(super) version: u64,
}

/// The route lookups that are awaiting a response.
#[derive(Debug, Default)]
pub(super) struct RouteLookups {
    /// The ID of the most recent route lookup request.
    pub(super) number: u64,
    open: BTreeMap<u64, (Instant, Vec<UnroutedMessage>)>,
    unsent: BTreeMap<NodeId, Vec<(u64, String)>>,
}

impl RouteLookups {
    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        self.open.values().next().map(|(until, _)| *until)
    }
}

impl Relay {
    /// Starts a route lookup on another node. The response lists the nodes that do not subscribe to
    /// `topic`. The caller has already put a copy of the message in several peers' send queues. The
    /// `unrouted` argument lists these copies. The queued copies stay on hold until the route
    /// lookup completes or times out. This method does nothing if no reachable node holds the
    /// topic's shard of the route table.
    pub(super) fn look_up(&mut self, now: Instant, topic: &str, unrouted: Vec<UnroutedMessage>) {
        if unrouted.is_empty()
            || self.lookups.open.len() >= OPEN_MAX
            || topic.len() > TOPIC_BYTES_MAX
        {
            return;
        }
        let slot = slot_of(topic);
        let holds = |node: &NodeId| self.shards.get(node).is_some_and(|one| one.has_slot(slot));
        let holders: Vec<NodeId> = self.unmasked(now).filter(holds).collect();
        let Some(holder) = holders.iter().cycle().nth(usize::from(slot % 2)) else { return };
        for UnroutedMessage { node, ticket, .. } in &unrouted {
            self.peers.entry(*node).and_modify(|peer| peer.outbox.set_blocked(*ticket, true));
        }
        let RouteLookups { number, open, unsent } = &mut self.lookups;
        *number += 1;
        open.insert(*number, (now + LOOKUP_TIMEOUT, unrouted));
        unsent.entry(*holder).or_default().push((*number, topic.to_owned()));
    }

    /// Sends the lookup requests that have not been sent yet. This method also expires route
    /// lookups that have timed out. When a lookup times out, the waiting message is sent to every
    /// peer that might have a subscriber.
    pub(super) fn poll_lookups(&mut self, now: Instant) {
        let unsent = core::mem::take(&mut self.lookups.unsent);
        self.outgoing
            .extend(unsent.into_iter().map(|(to, all)| (to, BrokerMessage::LookupRequest(all))));
        let late = self.lookups.open.iter().take_while(|(_, (until, _))| *until <= now);
        self.handle_lookup_response(
            late.map(|(number, _)| (*number, FilterVersions::new())).collect(),
        );
    }

    /// Handles a [`BrokerMessage::LookupRequest`].
    ///
    /// * `own`: the subscriptions of this node's clients.
    pub(super) fn handle_lookup_request<K: Copy + Ord, V>(
        &mut self,
        from: NodeId,
        lookups: &[(u64, String)],
        own: &TopicIndex<K, V>,
    ) {
        let respond = |(number, text): &(u64, String)| {
            let topic = TopicName::parse(text).ok()?;
            let (seats, slot) = (self.table.lookup(&topic), slot_of(text));
            let known =
                self.inboxes().filter(|(_, one)| one.is_complete && one.shard.has_slot(slot));
            let missing = known.filter(|(_, one)| !seats.contains(one.seat));
            let found = own.lookup(&topic, LOOKUP_BUDGET);
            let excluded = found.complete && found.matches.is_empty();
            let excluded = excluded || planted_bugs::planted(Bug::HolderForgetsItself);
            let versions = missing.map(|(node, one)| (node, one.version));
            Some((*number, versions.chain(excluded.then_some((self.node, self.version))).collect()))
        };
        let responses = lookups.iter().filter_map(respond).collect();
        self.outgoing.push((from, BrokerMessage::LookupResponse(responses)));
    }

    /// Handles a [`BrokerMessage::LookupResponse`].
    pub(super) fn handle_lookup_response(&mut self, responses: Vec<(u64, FilterVersions)>) {
        for (number, missing) in responses {
            let Some((_, unrouted)) = self.lookups.open.remove(&number) else { continue };
            for UnroutedMessage { node, ticket, version } in unrouted {
                let Some(peer) = self.peers.get_mut(&node) else { continue };
                if missing.get(&node) >= Some(&version) {
                    peer.outbox.withdraw(ticket);
                } else {
                    peer.outbox.set_blocked(ticket, false);
                }
            }
        }
    }
}
