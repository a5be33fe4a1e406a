//! Exchanges routes and MQTT messages with the brokers on the other nodes.
//!
//! Each broker has one ordered stream to each of the other brokers. Every broker-to-broker stream
//! begins with the full list of topic filters that the sender's clients subscribe to. After this
//! initial list, the stream carries forwarded MQTT messages and subscription changes. A route says
//! that a node has subscribers for a topic filter. Each node owns the routes for its own
//! subscribers, and no other node adds or removes those routes. An unreachable node is called
//! *masked*. While a node is unreachable, the other brokers remember its subscriptions and buffer
//! QoS 1 and 2 messages for it. Acknowledgements to clients do not wait for an unreachable node.
//! Until a peer's full list of topic filters has arrived, the broker forwards every message to that
//! peer.

mod lookup;
mod outbox;
mod ring;
#[cfg(test)]
mod ring_tests;
#[cfg(test)]
mod tests;
mod wire;

use std::collections::BTreeMap;

use clock::{Duration, Instant};
use mqtt::{NodeSet, NodeSlot, RouteTable, TopicFilter, TopicIndex, TopicName};
use planted_bugs::Bug;
use store::NodeId;

use self::lookup::{RouteLookups, UnroutedMessage};
use self::outbox::{EntryKind, Outbox};
pub(super) use self::ring::FilterDigest;
use self::ring::{FilterDigests, Shard};
use self::wire::EncodedItem;
pub use self::wire::Envelope;
pub(crate) use self::wire::{BrokerMessage, Forwarded, Item};

/// If a peer acknowledges no data for this long, it is treated as unreachable, even if its link
/// appears to be up.
const MASK_AFTER: Duration = Duration::from_secs(3);
/// If a peer has not acknowledged anything for this long, this node forgets the peer's
/// subscriptions and discards the messages queued for the peer.
const PURGE_AFTER: Duration = Duration::from_secs(15 * 60);
/// QoS 0 messages for a peer are dropped when that peer's outgoing queue holds this many bytes of
/// messages.
const QOS0_BYTES_MAX: usize = 8 << 20;
/// Maximum total size in bytes of the messages queued for an unreachable peer.
const MASKED_BYTES_MAX: usize = 32 << 20;
/// Maximum total size in bytes of the messages queued for a reachable peer.
const WAITING_BYTES_MAX: usize = 256 << 20;
/// Chunk size in bytes for sending this node's full list of topic filters to a peer.
const COPY_BYTES: usize = 32 << 10;

/// A set of acknowledgements to wait for. Every item that this node sends to a peer has a sequence
/// number, called a *ticket*. The map gives, for each peer, the last sequence number that the peer
/// must acknowledge. For example, the value 7 means that the peer must acknowledge all items up to
/// and including item 7.
pub(crate) type Tickets = BTreeMap<NodeId, u64>;

/// The nodes to which an MQTT message should be forwarded. A node that might or might not have a
/// subscriber maps to `Some`. `Some` contains the version number of that node's topic filter list,
/// as last reported to this broker.
pub(super) type Targets = BTreeMap<NodeId, Option<u64>>;

/// The receiving end of the ordered stream from another broker. The other broker uses the stream to
/// forward MQTT messages and to report changes to its subscriptions.
#[derive(Debug)]
struct Inbox {
    stream: u64,
    next: u64,
    seat: NodeSlot,
    digest: FilterDigest,
    is_complete: bool,
    /// This node's part of the sharded route table. The peer sends only the topic filters that this
    /// node is responsible for storing.
    shard: Shard,
    version: u64,
}

#[derive(Debug)]
struct Peer {
    outbox: Outbox,
    /// The part of the sharded route table that the peer is responsible for storing. This node
    /// sends a topic filter to the peer only if the peer is responsible for that filter.
    shard: Shard,
    inbox: Option<Inbox>,
    /// Whether the link to the peer is currently down.
    is_cut: bool,
    /// Whether the peer is marked as down in the replicated state.
    is_down: bool,
}

impl Peer {
    fn is_silent_for(&self, now: Instant, time: Duration) -> bool {
        self.outbox.silent_since.is_some_and(|since| now.since(since) >= time)
    }

    fn is_masked(&self, now: Instant) -> bool {
        self.is_cut || self.is_silent_for(now, MASK_AFTER)
    }
}

/// The part of the broker that communicates with the other nodes. The relay tracks the other nodes'
/// MQTT subscriptions and exchanges MQTT messages with those nodes.
#[derive(Debug)]
pub(super) struct Relay {
    node: NodeId,
    /// Whether the table of MQTT routes is sharded across the nodes. A sharded route table is
    /// divided into slots. A topic filter without wildcards is assigned to a slot by its hash. Each
    /// node stores only some slots of the route table, so its peers send it only the topic filters
    /// in those slots.
    is_sharded: bool,
    shards: BTreeMap<NodeId, Shard>,
    lookups: RouteLookups,
    /// The version number of this node's list of topic filters. This counter increases at every
    /// boot and whenever the node adds a topic filter. If the route table is not sharded, the
    /// counter is unused, and adding a topic filter does not increment it.
    version: u64,
    table: RouteTable,
    peers: BTreeMap<NodeId, Peer>,
    /// Counts and checksums of this node's topic filters.
    own: FilterDigests,
    /// A logical clock that determines which of a client's connections is newer. Every client
    /// connection is given a timestamp, and this field holds the highest timestamp that this node
    /// has seen.
    pub(super) clock: u64,
    /// Number of messages dropped while being forwarded to another node.
    pub(super) dropped: u64,
    /// Outgoing protocol messages for other brokers, each with its destination node.
    pub(super) outgoing: Vec<(NodeId, BrokerMessage)>,
    sweep_at: Option<Instant>,
}

impl Relay {
    /// * `boot`: this node's boot counter.
    pub(super) fn new(node: NodeId, boot: u64, is_sharded: bool) -> Self {
        let mut lookups = RouteLookups::default();
        lookups.number = boot << 44;
        Self {
            node,
            is_sharded,
            shards: BTreeMap::new(),
            lookups,
            version: boot << 44,
            table: RouteTable::default(),
            peers: BTreeMap::new(),
            own: FilterDigests::default(),
            clock: 0,
            dropped: 0,
            outgoing: Vec::new(),
            sweep_at: None,
        }
    }

    pub(super) fn is_alone(&self) -> bool {
        self.peers.is_empty()
    }

    /// Replaces the set of peers. The map value for each peer says whether the replicated state
    /// marks that peer as down.
    ///
    /// * `draw`: a callback that returns a random number.
    pub(super) fn set_peers(
        &mut self,
        all: &BTreeMap<NodeId, bool>,
        mut draw: impl FnMut() -> u64,
    ) {
        if !self.peers.keys().eq(all.keys()) {
            self.shards = Shard::divide(all.keys().copied().chain([self.node]).collect());
        }
        let gone = self.peers.extract_if(.., |node, _| !all.contains_key(node));
        gone.filter_map(|(_, peer)| peer.inbox).for_each(|inbox| self.table.leave(inbox.seat));
        for (&node, &is_down) in all {
            let new = || Peer {
                outbox: Outbox::new(draw()),
                shard: Shard::default(),
                inbox: None,
                is_cut: false,
                is_down,
            };
            self.peers.entry(node).or_insert_with(new).is_down = is_down;
        }
    }

    /// Records that the link to a peer has come up or gone down.
    pub(super) fn handle_link(&mut self, now: Instant, node: NodeId, up: bool) {
        let Some(peer) = self.peers.get_mut(&node) else { return };
        peer.is_cut = !up;
        // Send the peer something that it must acknowledge. Send the value of our logical clock,
        // because it does no harm if the peer receives that value twice. The acknowledgement
        // reveals whether the peer has lost what we sent earlier, for example because it restarted.
        peer.outbox.push(now, EntryKind::Control, Item::Clock(self.clock).to_bytes());
        if up {
            (peer.outbox.silent_since, peer.outbox.probe_at) = (Some(now), Some(now));
        } else if planted_bugs::planted(Bug::RoutesForgottenAtCut)
            && let Some(inbox) = &mut peer.inbox
            && let Some(empty) = self.table.take_slot()
        {
            self.table.leave(core::mem::replace(&mut inbox.seat, empty));
            inbox.digest = FilterDigest::default();
        }
    }

    /// Returns the peers that are currently considered reachable.
    pub(super) fn unmasked(&self, now: Instant) -> impl Iterator<Item = NodeId> {
        self.peers.iter().filter(move |(_, peer)| !peer.is_masked(now)).map(|(node, _)| *node)
    }

    /// Sends `item` to all peers, for example to announce that a client has connected.
    pub(super) fn broadcast(&mut self, now: Instant, item: &Item) {
        let bytes = item.to_bytes();
        for peer in self.peers.values_mut() {
            peer.outbox.push(now, EntryKind::Control, bytes.clone());
        }
    }

    /// Notifies the peers that a topic filter has gained its first subscriber on this node, or lost
    /// its last subscriber.
    pub(super) fn route_changed(&mut self, now: Instant, filter: &TopicFilter, is_added: bool) {
        self.own.change(filter, is_added);
        let text = filter.to_string();
        let bytes = if is_added { Item::Add(vec![text]) } else { Item::Remove(text) }.to_bytes();
        for peer in self.peers.values_mut().filter(|peer| peer.shard.has_filter(filter)) {
            peer.outbox.push(now, EntryKind::Control, bytes.clone());
        }
        if is_added && self.is_sharded {
            self.version += 1;
            self.broadcast(now, &Item::Version(self.version));
        }
    }

    /// Returns the peers that might have a subscriber for a topic.
    pub(super) fn subscribed_peers(&self, now: Instant, topic: &TopicName) -> Targets {
        let seats = self.table.lookup(topic);
        let wants = |peer: &Peer| match peer.inbox.as_ref().filter(|inbox| inbox.is_complete) {
            Some(inbox) if seats.contains(inbox.seat) => Some(None),
            Some(inbox) => (!inbox.shard.has_topic(topic.as_str())).then_some(Some(inbox.version)),
            None => (!(peer.is_down && peer.is_masked(now))).then_some(None),
        };
        self.peers.iter().filter_map(|(node, peer)| Some((*node, wants(peer)?))).collect()
    }

    /// Queues an MQTT message for the given peers. Returns the message's sequence number in each
    /// peer's send queue. The broker acknowledges the message to its publisher only after the peers
    /// have confirmed receipt.
    pub(super) fn forward(&mut self, now: Instant, to: &Targets, message: Forwarded) -> Tickets {
        let (topic, mut unrouted) = (message.message.topic.clone(), Vec::new());
        let is_sure = message.message.qos > 0;
        let kind =
            if topic.starts_with("$SYS/") { EntryKind::Statistic } else { EntryKind::Message };
        let (bytes, mut tickets) = (Item::Publish(Box::new(message)).to_bytes(), Tickets::new());
        for (node, peer) in &mut self.peers {
            let Some(version) = to.get(node) else { continue };
            let room = match (is_sure, peer.is_masked(now)) {
                (false, true) => 0,
                (false, false) => QOS0_BYTES_MAX,
                (true, true) if planted_bugs::planted(Bug::MaskedGetsNothing) => 0,
                (true, true) => MASKED_BYTES_MAX,
                (true, false) => WAITING_BYTES_MAX,
            };
            if peer.outbox.message_bytes >= room {
                self.dropped += u64::from(kind == EntryKind::Message);
                continue;
            }
            let ticket = peer.outbox.push(now, kind, bytes.clone());
            tickets.extend(is_sure.then_some((*node, ticket)));
            unrouted.extend(version.map(|version| UnroutedMessage {
                node: *node,
                ticket,
                version,
            }));
        }
        self.look_up(now, &topic, unrouted);
        tickets
    }

    /// Returns the sequence number of the newest item queued for each peer.
    pub(super) fn tickets(&self) -> Tickets {
        self.peers.iter().map(|(node, peer)| (*node, peer.outbox.ticket)).collect()
    }

    /// Returns whether the broker can stop waiting for the acknowledgements listed in `tickets`.
    /// The wait is over when every listed peer has either sent its acknowledgement or become
    /// unreachable.
    pub(super) fn is_confirmed(&self, now: Instant, tickets: &Tickets) -> bool {
        tickets.iter().all(|(node, ticket)| {
            let peer = self.peers.get(node);
            peer.is_none_or(|peer| peer.outbox.is_done(*ticket) || peer.is_masked(now))
        })
    }

    /// Handles a protocol message from another broker. Returns the received items that the caller
    /// must process, such as MQTT messages and notices that a client has connected. Each item comes
    /// with its age.
    ///
    /// * `own`: the subscriptions of this node's clients.
    pub(super) fn handle_message<K: Copy + Ord, V>(
        &mut self,
        now: Instant,
        from: NodeId,
        message: BrokerMessage,
        own: &TopicIndex<K, V>,
    ) -> Vec<(Duration, Item)> {
        match message {
            BrokerMessage::Batch { stream, first, items } => {
                return self.handle_batch(now, from, (stream, first), &items);
            }
            BrokerMessage::Ack { stream, next, gap } => {
                self.peers
                    .entry(from)
                    .and_modify(|one| one.outbox.handle_ack(now, stream, next, gap));
            }
            BrokerMessage::LookupRequest(lookups) => {
                self.handle_lookup_request(from, &lookups, own)
            }
            BrokerMessage::LookupResponse(responses) => self.handle_lookup_response(responses),
            BrokerMessage::Query(..) | BrokerMessage::QueryResponse(..) => {}
        }
        Vec::new()
    }

    fn handle_batch(
        &mut self,
        now: Instant,
        from: NodeId,
        (stream, first): (u64, u64),
        parcels: &[EncodedItem],
    ) -> Vec<(Duration, Item)> {
        let mut items = Vec::new();
        let Some(peer) = self.peers.get_mut(&from) else { return items };
        if let Some(old) = peer.inbox.take_if(|inbox| inbox.stream != stream) {
            self.table.leave(old.seat);
            peer.outbox.push(now, EntryKind::Control, Item::Clock(self.clock).to_bytes());
        }
        if peer.inbox.is_none() {
            peer.inbox = self.table.take_slot().map(|seat| Inbox::new(stream, seat));
        }
        // The route table can track only a limited number of peers. If the route table has no room
        // for this peer, ignore the peer's data and do not acknowledge it. The peer keeps
        // retransmitting unacknowledged data. This node will accept the peer's data later, when
        // periodic cleanup has made room in the route table.
        let Some(inbox) = &mut peer.inbox else { return items };
        let known = inbox.next.checked_sub(first).and_then(|known| usize::try_from(known).ok());
        for EncodedItem { age_ms, bytes } in parcels.iter().skip(known.unwrap_or(usize::MAX)) {
            match minicbor::decode(bytes) {
                Ok(Item::Begin(share)) => {
                    if inbox.digest.count > 0 {
                        let Some(empty) = self.table.take_slot() else { break };
                        self.table.leave(core::mem::replace(&mut inbox.seat, empty));
                    }
                    *inbox =
                        Inbox { next: inbox.next, shard: share, ..Inbox::new(stream, inbox.seat) };
                }
                Ok(Item::Version(version)) => inbox.version = version,
                Ok(Item::Add(all)) => {
                    all.iter().for_each(|one| inbox.change(&mut self.table, one, true))
                }
                Ok(Item::Remove(one)) => inbox.change(&mut self.table, &one, false),
                Ok(Item::End) => inbox.is_complete = true,
                Ok(Item::Clock(count)) => self.clock = self.clock.max(count),
                Ok(item) => items.push((Duration::from_millis(*age_ms), item)),
                Err(_) => {}
            }
            inbox.next += 1;
        }
        let gap = parcels.is_empty() && first > inbox.next;
        self.outgoing.push((from, BrokerMessage::Ack { stream, next: inbox.next, gap }));
        items
    }

    /// Returns the next deadline for calling [`Self::work`].
    pub(super) fn poll_timeout(&self) -> Option<Instant> {
        let probes = self.peers.values().filter_map(|peer| peer.outbox.probe_at);
        probes.chain(self.sweep_at).chain(self.lookups.poll_timeout()).min()
    }

    /// Batches the queued items for sending to the peers, and processes expired timers.
    ///
    /// * `own`: the subscriptions of this node's clients.
    pub(super) fn work<K: Copy + Ord, V>(&mut self, now: Instant, own: &TopicIndex<K, V>) {
        self.poll_lookups(now);
        for (node, peer) in &mut self.peers {
            if peer.is_silent_for(now, PURGE_AFTER) {
                self.dropped += peer.outbox.restart(|_| false);
                peer.outbox.silent_since = Some(now.saturating_sub(MASK_AFTER));
                peer.inbox.take().inspect(|inbox| self.table.leave(inbox.seat));
            }
            if let Some(share) =
                self.shards.get(node).filter(|new| self.is_sharded && **new != peer.shard)
            {
                (peer.shard, peer.outbox.copied) = (*share, Some((String::new(), 0)));
            }
            copy_some(now, peer, own, self.version);
            while let Some(batch) = peer.outbox.poll_batch(now) {
                self.outgoing.push((*node, batch));
            }
        }
        if self.sweep_at.is_none_or(|at| at <= now) {
            self.table.sweep();
            self.sweep_at = self.table.needs_sweep().then_some(now + Duration::from_millis(1));
        }
    }

    /// Returns the route table entries whose topic filters sort after the given filter. Each entry
    /// lists the nodes that subscribe to its filter.
    pub(super) fn routes_after(&self, after: &str) -> impl Iterator<Item = (&str, Vec<NodeId>)> {
        let nodes = |seats: NodeSet| {
            self.inboxes()
                .filter(|(_, one)| seats.contains(one.seat))
                .map(|(node, _)| node)
                .collect()
        };
        self.table.rows_after(after).map(move |(filter, seats)| (filter, nodes(seats)))
    }

    /// Returns the count and checksum of the topic filters received from each peer. The result
    /// omits any peer that has not yet sent its full list of topic filters.
    pub(super) fn digests(&self) -> impl Iterator<Item = (NodeId, FilterDigest)> {
        self.inboxes().filter(|(_, one)| one.is_complete).map(|(node, one)| (node, one.digest))
    }

    /// Every node stores a copy of this node's topic filters. This method returns the expected
    /// filter count and checksum for each node's copy.
    pub(super) fn expected_digests(&self) -> impl Iterator<Item = (NodeId, FilterDigest)> {
        let shards = self.peers.iter().map(|(node, peer)| (*node, peer.shard));
        let shards = shards.chain([(self.node, Shard::default())]);
        shards.map(|(node, share)| (node, self.own.within(share)))
    }

    /// Returns whether this node holds only a shard of the route table, rather than the whole
    /// table.
    pub(super) fn is_partial(&self) -> bool {
        self.inboxes().any(|(_, one)| one.shard != Shard::default())
    }

    fn inboxes(&self) -> impl Iterator<Item = (NodeId, &Inbox)> {
        self.peers.iter().filter_map(|(node, peer)| Some((*node, peer.inbox.as_ref()?)))
    }
}

impl Inbox {
    fn new(stream: u64, seat: NodeSlot) -> Self {
        let (tally, share) = (FilterDigest::default(), Shard::default());
        Self { stream, next: 0, seat, digest: tally, is_complete: false, shard: share, version: 0 }
    }

    fn change(&mut self, table: &mut RouteTable, text: &str, adds: bool) {
        let Ok(filter) = text.parse() else { return };
        let changed = match adds {
            true => table.insert(&filter, self.seat),
            false => table.remove(&filter, self.seat),
        };
        if changed {
            self.digest.change(text, adds);
        }
    }
}

/// Queues the next chunk of this node's topic filter list for a peer, provided that the peer has
/// acknowledged the previous chunk.
fn copy_some<K: Copy + Ord, V>(
    now: Instant,
    peer: &mut Peer,
    own: &TopicIndex<K, V>,
    version: u64,
) {
    let Peer { outbox, shard: share, .. } = peer;
    let copied = outbox.copied.as_ref();
    let Some((after, _)) = copied.filter(|(_, ticket)| outbox.is_done(*ticket)) else { return };
    let (mut part, mut bytes, mut last) = (Vec::new(), 0, None);
    for filter in own.filters_after(after) {
        part.extend(share.has_filter(filter).then(|| filter.to_string()));
        bytes += filter.as_str().len();
        if bytes >= COPY_BYTES {
            last = Some(filter.to_string());
            break;
        }
    }
    if after.is_empty() {
        outbox.push(now, EntryKind::Copy, Item::Begin(*share).to_bytes());
    }
    let ticket = outbox.push(now, EntryKind::Copy, Item::Add(part).to_bytes());
    outbox.copied = last.map(|last| (last, ticket));
    if outbox.copied.is_none() {
        outbox.push(now, EntryKind::Copy, Item::Version(version).to_bytes());
        outbox.push(now, EntryKind::Copy, Item::End.to_bytes());
    }
}
