//! Operations on one member or on all members, through any node. None needs a quorum.

use schemars::JsonSchema;
use serde::Deserialize;

use super::membership::named_node;
use crate::context::RequestContext;
use crate::endpoint::{Access, Endpoint, Handled, Kind};
use crate::http::{Binding, delete, get, post, schema};
use crate::wire::{self, Empty};

/// Show all members with the figures that they report themselves.
#[derive(Clone, Debug)]
pub struct ListMembers;

impl Endpoint for ListMembers {
    type Response = wire::ClusterMembers;
    const KIND: Kind = Kind::AlwaysLocal;
    const ACCESS: Access = Access::ClusterRead;

    fn routes() -> Vec<Binding<Self>> {
        vec![get(
            "/api/v1/cluster/members",
            "Each member with its version, state, memory, disk and alerts.",
            |_| Ok(Self),
        )]
    }

    async fn handle(cx: RequestContext, _: Self) -> Handled<Self> {
        cx.membership()?.members().await
    }
}

/// Show the recent log of a member.
#[derive(Clone, Debug)]
pub struct GetMemberLog {
    /// Name or raft id of the member; empty for this node.
    pub member: String,
    /// Return only lines with a higher sequence number.
    pub after: u64,
}

impl Endpoint for GetMemberLog {
    type Response = wire::MemberLog;
    const KIND: Kind = Kind::AlwaysLocal;
    const ACCESS: Access = Access::ClusterRead;

    fn routes() -> Vec<Binding<Self>> {
        vec![
            get("/api/v1/cluster/members/{member}/log", "The recent log of a member.", |p| {
                Ok(Self { member: p.path("member"), after: p.number("after")?.unwrap_or(0) })
            })
            .query(&["after"]),
        ]
    }

    async fn handle(cx: RequestContext, Self { member, after }: Self) -> Handled<Self> {
        cx.membership()?.log(member, after).await
    }
}

/// Show what would follow from draining or removing the member with this name or raft id.
#[derive(Clone, Debug)]
pub struct PreviewMember(pub String);

impl Endpoint for PreviewMember {
    type Response = wire::MemberPreview;
    const KIND: Kind = Kind::AlwaysLocal;
    const ACCESS: Access = Access::ClusterRead;

    fn routes() -> Vec<Binding<Self>> {
        vec![get(
            "/api/v1/cluster/members/{member}/preview",
            "What would follow from draining or removing a member now.",
            |p| Ok(Self(p.path("member"))),
        )]
    }

    async fn handle(cx: RequestContext, Self(member): Self) -> Handled<Self> {
        cx.membership()?.preview(member).await
    }
}

/// Drain a member, or put it back into service.
#[derive(Clone, Debug)]
pub struct DrainMember {
    /// Name or raft id of the member; empty for this node.
    pub member: String,
    /// Whether to end the drain.
    pub undo: bool,
}

impl Endpoint for DrainMember {
    type Response = Empty;
    const KIND: Kind = Kind::AlwaysLocal;
    const ACCESS: Access = Access::Admin;

    fn routes() -> Vec<Binding<Self>> {
        const PATH: &str = "/api/v1/cluster/members/{member}/drain";
        vec![
            post(PATH, "Drain a member; 409 if it is not reached.", schema::<Empty>, |p| {
                Ok(Self { member: p.path("member"), undo: false })
            }),
            delete(PATH, "Let a drained member serve again.", |p| {
                Ok(Self { member: p.path("member"), undo: true })
            }),
        ]
    }

    async fn handle(cx: RequestContext, Self { member, undo }: Self) -> Handled<Self> {
        cx.membership()?.drain(member, undo).await?;
        Ok(Empty {})
    }
}

/// Ping a member, or the node at an address. This opens a connection to an address that the caller
/// chooses, so a read-only key may not do it.
#[derive(Clone, Debug)]
pub struct PingNode(pub String);

impl Endpoint for PingNode {
    type Response = wire::PingResult;
    const KIND: Kind = Kind::AlwaysLocal;
    const ACCESS: Access = Access::Admin;

    fn routes() -> Vec<Binding<Self>> {
        vec![
            post(
                "/api/v1/cluster/ping",
                "Ping a member or an address from this node; 200 also if nobody answers.",
                schema::<PingRequest>,
                |p| Ok(Self(named_node(p.whole::<PingRequest>()?.node, "node")?)),
            )
            .example(r#"{"node": "n2@10.0.0.12"}"#),
        ]
    }

    async fn handle(cx: RequestContext, Self(target): Self) -> Handled<Self> {
        cx.membership()?.ping(target).await
    }
}

/// A request to ping another node.
#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(extend("required" = ["node"]))]
struct PingRequest {
    /// A member by name or raft id, or any node as `name@host`, `name@host:port` or `host:port`.
    node: String,
}
