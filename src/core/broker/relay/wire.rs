//! The messages that the brokers of two nodes exchange.

use std::collections::BTreeMap;

use bytes::Bytes;
use minicbor::{Decode, Encode};
use store::{MqttMessage, NodeId, RequestId, Stamp};

use super::ring::Shard;
use crate::admin::Query;

/// Lists the nodes that have no subscriber for a topic. The map's key is a node ID, and the value
/// is the version of that node's topic filter list. The version lets a broker detect an outdated
/// result (see [`Item::Version`]).
pub(crate) type FilterVersions = BTreeMap<NodeId, u64>;

/// A message between two brokers, opaque to the nodes that carry it.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(transparent)]
pub struct Envelope(#[n(0)] pub(crate) BrokerMessage);

/// A message from one broker to another. Delivery of these messages is not guaranteed.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) enum BrokerMessage {
    /// The next batch of data in the ordered stream between two brokers. A batch contains
    /// consecutive items, such as route changes and MQTT messages. An empty batch is a probe that
    /// asks the receiver how many items it has received so far.
    #[n(0)]
    Batch {
        #[n(0)]
        stream: u64,
        /// The zero-based stream position of this batch's first item.
        #[n(1)]
        first: u64,
        #[n(2)]
        items: Vec<EncodedItem>,
    },
    /// Confirms the receipt of all stream items before position `next`.
    #[n(1)]
    Ack {
        #[n(0)]
        stream: u64,
        #[n(1)]
        next: u64,
        /// Whether the receiver has detected a gap in the stream. If `true`, the sender must
        /// retransmit everything starting at position `next`.
        #[n(2)]
        gap: bool,
    },
    /// An operator's query, which is sent to all nodes.
    #[n(2)]
    Query(#[n(0)] u64, #[n(1)] Query),
    /// The response to an operator's query: the request ID, and the result as JSON.
    #[n(3)]
    QueryResponse(#[n(0)] u64, #[n(1)] String),
    /// A route lookup request. The sending broker wants to know which nodes it can skip when it
    /// forwards a message on a given topic. Each entry consists of a request ID and a topic. The
    /// request is sent to a node that stores the relevant shard of the route table.
    #[n(4)]
    LookupRequest(#[n(0)] Vec<(u64, String)>),
    /// The response to [`Self::LookupRequest`]. Each entry contains the ID of a route lookup, and
    /// the nodes that have no subscriber for the requested topic.
    #[n(5)]
    LookupResponse(#[n(0)] Vec<(u64, FilterVersions)>),
}

/// One encoded [`Item`]. If the receiver does not recognise the kind of an item, it skips the item.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct EncodedItem {
    /// How long the item has waited at the sender, in milliseconds.
    #[n(0)]
    pub(super) age_ms: u64,
    #[n(1)]
    #[cbor(with = "mac::cbor_bytes")]
    pub(super) bytes: Bytes,
}

/// One item in the ordered stream from one broker to another, such as a route change or an MQTT
/// message. The receiver handles each item exactly once, in stream order.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) enum Item {
    /// Announces that clients of the sending node subscribe to these topic filters.
    #[n(0)]
    Add(#[n(0)] Vec<String>),
    /// Announces that no client of the sending node subscribes to this topic filter any more.
    #[n(1)]
    Remove(#[n(0)] String),
    /// Marks the end of the sending node's full list of topic filters.
    #[n(2)]
    End,
    /// The sending node's logical clock, which gives each client connection a sequence number. The
    /// field holds the highest connection sequence number ([`Stamp::count`]) that the sending node
    /// has seen.
    #[n(3)]
    Clock(#[n(0)] u64),
    /// An MQTT message that the receiving node should deliver to its own clients.
    #[n(4)]
    Publish(#[n(0)] Box<Forwarded>),
    /// Announces that an MQTT client has connected to the sending node. `name` identifies the
    /// client's session.
    #[n(5)]
    Connected {
        #[n(0)]
        name: String,
        #[n(1)]
        stamp: Stamp,
        /// Whether the session is persistent.
        #[n(2)]
        persistent: bool,
    },
    /// Announces that the cluster has committed a new MQTT subscription. The subscription is in
    /// effect on any node that has applied the Raft log up to this index.
    #[n(6)]
    Subscribed(#[n(0)] u64),
    /// Resets the receiver's copy of the sender's topic filters to an empty list. A new list of
    /// topic filters follows. The new list contains only the topic filters in the given shard of
    /// the route table.
    #[n(7)]
    Begin(#[n(0)] Shard),
    /// The version of the sending node's filter list. The sending node increments the version for
    /// every topic filter that it adds, even if it does not send that filter to this peer.
    #[n(8)]
    Version(#[n(0)] u64),
}

/// A published MQTT message that is being forwarded to another node.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Forwarded {
    /// The MQTT message, with its absolute expiry time removed. An absolute time would be
    /// unreliable, because the nodes' clocks differ.
    #[n(0)]
    pub(crate) message: MqttMessage,
    /// Milliseconds until the message expires.
    #[n(1)]
    pub(crate) lasts_ms: Option<u64>,
    /// The receiving node must apply the Raft log up to this index before it delivers the message.
    /// Retained messages and Last Will messages travel through the Raft log, which can be slower
    /// than direct forwarding. Waiting for this log index prevents the forwarded message from
    /// overtaking a Last Will or a retained message on the same topic.
    #[n(2)]
    pub(crate) after: u64,
    /// The recipient, if the message is for a single client in a shared subscription. The tuple
    /// holds the client's session name and the subscription. `None` means that the message is for
    /// all subscribers.
    #[n(3)]
    pub(crate) member: Option<(String, String)>,
    /// If an earlier retained message on this topic is not committed yet, this field holds the ID
    /// of its Raft proposal. The receiving node delivers the earlier retained message first, so
    /// that subscribers get the topic's messages in order.
    #[n(4)]
    pub(crate) behind: Option<RequestId>,
    /// The index of the Raft log entry that also carries this message, if there is one.
    #[n(5)]
    pub(crate) copy_of: Option<u64>,
}

impl Item {
    pub(super) fn to_bytes(&self) -> Bytes {
        minicbor::to_vec(self).expect("writing to a vector cannot fail").into()
    }
}
