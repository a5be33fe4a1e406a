//! The API's data types for cluster membership events. Membership events are not part of
//! ChirpStack's API.

use clock::WallTime;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::schema::Time;

/// The kind of a cluster membership event. The events `suspected`, `unheard` and `heard` are local:
/// they describe whether this node can reach a member. All other kinds of membership event come
/// from the replicated log, so every node reports them.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
#[schemars(rename = "MemberNews")]
pub enum MemberEventKind {
    /// The member has been admitted to the cluster, but has not caught up with the replicated log
    /// yet.
    Joining,
    /// The member has caught up with the replicated log, and is in contact with the other members.
    #[default]
    Up,
    /// No node has heard from the member for at least `cluster.ticktime`.
    Down,
    /// The member is back in contact with the rest of the cluster. The member is catching up on the
    /// log entries that it missed.
    Healing,
    /// The member is about to leave or to be removed.
    Leaving,
    /// The member has been down for longer than `cluster.autoclean`, so the cluster has stopped
    /// waiting for it to come back. The member remains a Raft voter, unless removing it would make
    /// the quorum smaller. For example, four voters need a quorum of three, but three voters need
    /// only two. Removing a voter can shrink the quorum in this way only in a cluster of four or
    /// more members.
    Cleaned,
    /// The node is no longer a member of the cluster.
    Left,
    /// The member appears to be cut off by a network partition: it has gone silent without closing
    /// its connections. A member that loses power also triggers this event, even though there is no
    /// network partition.
    PartitionOccurred,
    /// The member has recovered from a network partition and has caught up on all the log entries
    /// that it missed.
    PartitionHealed,
    /// This node has not received a message from the member for a while, or has lost the connection
    /// to it.
    Suspected,
    /// The member has been silent for the whole `cluster.ticktime` timeout. This node has asked
    /// other nodes, and they have not heard from the member either.
    Unheard,
    /// This node is receiving messages from the member again.
    Heard,
}

/// A cluster membership event.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MemberEvent {
    /// Sequence number of the event. Pass this number as `after` to fetch the events that follow.
    /// An event from the replicated log has the same sequence number on every node.
    pub sequence: u64,
    /// What happened to the member.
    pub event: MemberEventKind,
    /// Name of the member, like `tern@host`.
    pub name: String,
    /// Raft id of the member.
    pub node_id: u64,
    /// When the event happened. An event from the replicated log has the same timestamp on every
    /// node, based on the leader's clock. Locally observed events are timestamped with this node's
    /// clock.
    #[schemars(with = "Time")]
    pub time: WallTime,
}

/// One page of cluster membership events, in sequence number order.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct MemberEventPage {
    /// The events in this page of results.
    pub events: Vec<MemberEvent>,
    /// The value to pass as `after` to fetch the next page. This field is null if the request had
    /// no `after` parameter and timed out before any event arrived.
    #[schemars(with = "Option<u64>")]
    pub next: u64,
    /// Whether any events are missing between the requested `after` position and the first event on
    /// this page. Events can be missing because the node has discarded them from its buffer, or
    /// because they happened before the node booted.
    pub missed: bool,
}
