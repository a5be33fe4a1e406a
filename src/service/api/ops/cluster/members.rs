//! Operations on one member or on all members, through any node. None needs a quorum.

use schemars::JsonSchema;
use serde::Deserialize;

use super::membership::named_node;
use crate::context::RequestContext;
use crate::endpoint::{ApiResult, endpoint};
use crate::http::schema;
use crate::wire::{self, Empty};

/// Show all members with the figures that they report themselves.
#[endpoint(ClusterRead, AlwaysLocal, GET "/api/v1/cluster/members" {
    summary: "Each member with its version, state, memory, disk and alerts.",
})]
async fn list_members(cx: RequestContext) -> ApiResult<wire::ClusterMembers> {
    cx.membership()?.members().await
}

/// Show the recent log of a member.
#[derive(Clone, Debug)]
pub struct GetMemberLog {
    /// Name or raft id of the member; empty for this node.
    pub member: String,
    /// Return only lines with a higher sequence number.
    pub after: u64,
}

#[endpoint(ClusterRead, AlwaysLocal, GET "/api/v1/cluster/members/{member}/log" {
    summary: "The recent log of a member.",
    query: &["after"],
    parse: |params| {
        Ok(Self { member: params.path("member"), after: params.number("after")?.unwrap_or(0) })
    },
})]
async fn get_member_log(cx: RequestContext, call: GetMemberLog) -> ApiResult<wire::MemberLog> {
    let GetMemberLog { member, after } = call;
    cx.membership()?.log(member, after).await
}

/// Show what would follow from draining or removing the member with this name or raft id.
#[endpoint(ClusterRead, AlwaysLocal, GET "/api/v1/cluster/members/{member}/preview" {
    summary: "What would follow from draining or removing a member now.",
    parse: |params| Ok(Self(params.path("member"))),
})]
async fn preview_member(cx: RequestContext, member: String) -> ApiResult<wire::MemberPreview> {
    cx.membership()?.preview(member).await
}

/// Drain a member, or put it back into service.
#[derive(Clone, Debug)]
pub struct DrainMember {
    /// Name or raft id of the member; empty for this node.
    pub member: String,
    /// Whether to end the drain.
    pub undo: bool,
}

#[endpoint(Admin, AlwaysLocal, POST "/api/v1/cluster/members/{member}/drain" {
    summary: "Drain a member; 409 if it is not reached.",
    body: schema::<Empty>,
    parse: |params| Ok(Self { member: params.path("member"), undo: false }),
}, DELETE "/api/v1/cluster/members/{member}/drain" {
    summary: "Let a drained member serve again.",
    parse: |params| Ok(Self { member: params.path("member"), undo: true }),
})]
async fn drain_member(cx: RequestContext, call: DrainMember) -> ApiResult<Empty> {
    let DrainMember { member, undo } = call;
    cx.trail.details(if undo { format!("{member}, taken back") } else { member.clone() });
    cx.membership()?.drain(member, undo).await?;
    Ok(Empty {})
}

/// Ping a member, or the node at an address. This opens a connection to an address that the caller
/// chooses, so a read-only key may not do it.
#[endpoint(Admin, AlwaysLocal, POST "/api/v1/cluster/ping" {
    summary: "Ping a member or an address from this node; 200 also if nobody answers.",
    body: schema::<PingRequest>,
    example: r#"{"node": "n2@10.0.0.12"}"#,
    parse: |params| Ok(Self(named_node(params.whole::<PingRequest>()?.node, "node")?)),
})]
async fn ping_node(cx: RequestContext, target: String) -> ApiResult<wire::PingResult> {
    cx.membership()?.ping(target).await
}

/// A request to ping another node.
#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(default)]
#[schemars(extend("required" = ["node"]))]
struct PingRequest {
    /// A member by name or raft id, or any node as `name@host`, `name@host:port` or `host:port`.
    node: String,
}
