//! The operations on the cluster and its members, which need Raft, the links or the disk.

use cluster::cookie_rotation::RotationRequest;
use reports::{
    ClusterInfo, ClusterMembers, CookieRotation, CopyChange, CopyType, DbInfo, DiscoveryInfo,
    HistoryReport, MemberLog, MemberPreview, MembershipResponse, PingResult, UpgradeInfo,
};

use crate::Pending;

/// Asks for one cluster with another node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JoinRequest {
    /// The other node, as `name@host`, `name@host:port` or `host:port`.
    pub target: String,
    /// Whether this node may give up what it holds. Its data is then set aside on its disk.
    pub discard_local: bool,
    /// Whether it is the other node that must move. Otherwise either may.
    pub attach: bool,
}

/// Change where a member keeps a table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SetCopy {
    /// Name of the table. With `*` at its end, all tables of the history that begin so.
    pub table: String,
    /// Name or raft id of the member; empty for this node.
    pub member: String,
    /// The kind of copy; `None` for the one with which the table began.
    pub kind: Option<CopyType>,
}

/// A `member` is a name, with or without `@host`, or a raft id. An empty one means this node.
///
/// An operation that has begun goes on when its caller leaves.
pub trait Membership: Send + Sync {
    /// Returns the members as this node sees them, with advice.
    fn describe(&self) -> Pending<'_, ClusterInfo>;

    /// Asks all members for their reports.
    fn members(&self) -> Pending<'_, ClusterMembers>;

    /// Returns the raft id of a member.
    fn raft_id(&self, member: String) -> Pending<'_, u64>;

    /// Returns why this node cannot ask a member, if it cannot.
    fn why_unreachable(&self, raft_id: u64) -> Option<String>;

    /// Returns the lines of a member's recent log whose sequence numbers are above `after`.
    fn log(&self, member: String, after: u64) -> Pending<'_, MemberLog>;

    /// Says what would follow from draining or removing a member.
    fn preview(&self, member: String) -> Pending<'_, MemberPreview>;

    /// Drains a member, or lets it serve again.
    fn drain(&self, member: String, undo: bool) -> Pending<'_, ()>;

    /// Pings a member, or any node by its address.
    fn ping(&self, target: String) -> Pending<'_, PingResult>;

    /// Forms one cluster with another node.
    fn join(&self, request: JoinRequest) -> Pending<'_, MembershipResponse>;

    /// Takes this node out of its cluster.
    fn leave(&self) -> Pending<'_, MembershipResponse>;

    /// Lets a node that has left serve as a cluster of its own.
    fn stand_alone(&self) -> Pending<'_, MembershipResponse>;

    /// Takes another member out of the cluster.
    fn remove(&self, member: String) -> Pending<'_, MembershipResponse>;

    /// Goes on alone after the majority is lost for good. With `end_sessions`, every device must
    /// activate again.
    fn recover(&self, end_sessions: bool) -> Pending<'_, MembershipResponse>;

    /// Tries each address that discovery has found.
    fn describe_discovery(&self) -> Pending<'_, DiscoveryInfo>;

    /// Switches discovery on again after this node has left a cluster.
    fn enable_discovery(&self) -> Pending<'_, MembershipResponse>;

    /// Reports how far an upgrade is. With `finish`, it first raises the feature level.
    fn upgrade(&self, finish: bool) -> Pending<'_, UpgradeInfo>;

    /// Changes the cookie on all members.
    fn rotate_cookie(&self, request: RotationRequest) -> Pending<'_, CookieRotation>;

    /// Lists all tables with their copies.
    fn db_info(&self) -> Pending<'_, DbInfo>;

    /// Describes this node's part of the history, if it keeps one.
    fn history_report(&self) -> Pending<'_, Option<HistoryReport>>;

    /// Changes where a member keeps a table.
    fn set_copy(&self, request: SetCopy) -> Pending<'_, CopyChange>;
}
