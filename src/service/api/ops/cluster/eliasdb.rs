//! The cluster API of EliasDB, which its cluster terminal uses. Unlike in EliasDB, the caller must
//! be a global administrator, and errors are JSON.
//!
//! Source: `api/v1/cluster.go` in the krotik/eliasdb repository.

use std::sync::atomic::Ordering;

use backend::JoinRequest;

use super::elias_answers::{eject, forbidden, log_line, member_info, reach, state};
use crate::ApiError;
use crate::context::RequestContext;
use crate::endpoint::{ApiResult, endpoint};
use crate::http::schema;
use crate::wire::{self, EliasMember, EliasPeer, Empty};

fn required(field: &str, value: &str) -> ApiResult<()> {
    if value.trim().is_empty() {
        return Err(ApiError::invalid(field, "this argument is required"));
    }
    Ok(())
}

/// Show the members, and those of them that have failed.
#[endpoint(ClusterRead, AlwaysLocal, GET "/db/v1/cluster/" {
    summary: "The members, and those that have failed.",
})]
async fn get_elias_state(cx: RequestContext) -> ApiResult<wire::EliasState> {
    state(&cx).await
}

/// Show where each member's terminal is.
#[endpoint(ClusterRead, AlwaysLocal, GET "/db/v1/cluster/memberinfos" {
    summary: "For each member `termurl`, the URL of its terminal, or `error`.",
})]
async fn get_elias_member_infos(cx: RequestContext) -> ApiResult<wire::EliasMemberInfos> {
    let members = cx.membership()?.members().await?.members;
    Ok(members.into_iter().map(member_info).collect())
}

/// Show this node's recent log.
#[endpoint(ClusterRead, AlwaysLocal, GET "/db/v1/cluster/log" {
    summary: "The recent log of this node.",
})]
async fn get_elias_log(cx: RequestContext) -> ApiResult<wire::EliasLog> {
    let cleared = cx.memory.log_cleared.load(Ordering::Relaxed);
    let log = cx.membership()?.log(String::new(), cleared).await?;
    Ok(wire::EliasLog(log.lines.into_iter().map(log_line).collect()))
}

/// Hide the lines that were logged so far from [`GetEliasLog`].
#[endpoint(Admin, AlwaysLocal, DELETE "/db/v1/cluster/log" {
    summary: "Leave the lines so far out of this route; the member's log keeps them.",
})]
async fn clear_elias_log(cx: RequestContext) -> ApiResult<Empty> {
    let log = cx.membership()?.log(String::new(), 0).await?;
    cx.memory.log_cleared.store(log.next, Ordering::Relaxed);
    Ok(Empty {})
}

/// Ping another node.
#[endpoint(Admin, AlwaysLocal, PUT "/db/v1/cluster/ping" {
    summary: "Ping another node; 403 if it does not answer.",
    body: schema::<EliasPeer>,
    example: r#"{"name": "n1", "netaddr": "10.0.0.11:6369"}"#,
    parse: |params| {
        let peer: EliasPeer = params.whole()?;
        required("name", &peer.name)?;
        Ok(Self(peer))
    },
})]
async fn elias_ping(cx: RequestContext, peer: EliasPeer) -> ApiResult<wire::EliasPong> {
    let reached = reach(&cx, &peer).await;
    let reached = reached.map_err(|why| forbidden("Ping returned an error", why))?;
    let mut pong = vec!["Pong".to_owned()];
    if reached.is_member {
        let wire::EliasState { ts, tsold, .. } = state(&cx).await?;
        pong.extend(ts.into_iter().chain(tsold));
    }
    Ok(wire::EliasPong(pong))
}

/// Form one cluster with another node, as [`crate::ops::JoinCluster`] does.
#[endpoint(Admin, Write, PUT "/db/v1/cluster/join" {
    summary: "Form one cluster with another node, like `/api/v1/cluster/join`; 403 if refused.",
    body: schema::<EliasPeer>,
    example: r#"{"name": "n1", "netaddr": "10.0.0.11:6369"}"#,
    parse: |params| {
        let peer: EliasPeer = params.whole()?;
        required("name", &peer.name)?;
        required("netaddr", &peer.netaddr)?;
        Ok(Self(peer))
    },
})]
async fn elias_join(cx: RequestContext, peer: EliasPeer) -> ApiResult<wire::MembershipResponse> {
    let refused = |why| forbidden("Could not join the cluster", why);
    reach(&cx, &peer).await.map_err(refused)?;
    let request = JoinRequest { target: peer.netaddr, discard_local: false, attach: false };
    cx.membership()?.join(request).await.map_err(refused)
}

/// Remove the member with this name.
#[endpoint(Admin, Write, PUT "/db/v1/cluster/eject" {
    summary: "Remove another member; 403 if refused.",
    body: schema::<EliasMember>,
    example: r#"{"name": "n3"}"#,
    parse: |params| {
        let EliasMember { name } = params.whole()?;
        required("name", &name)?;
        Ok(Self(name))
    },
})]
async fn elias_eject(cx: RequestContext, member: String) -> ApiResult<wire::MembershipResponse> {
    let ejected = eject(&cx, &member).await;
    ejected.map_err(|why| forbidden(&format!("Could not eject {member}"), why))
}
