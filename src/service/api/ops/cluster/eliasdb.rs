//! The cluster API of EliasDB, which its cluster terminal uses. Unlike in EliasDB, the caller must
//! be a global administrator, and errors are JSON.
//!
//! Source: `api/v1/cluster.go` in the krotik/eliasdb repository.

use std::sync::atomic::Ordering;

use backend::JoinRequest;

use super::elias_answers::{eject, forbidden, log_line, member_info, reach, state};
use crate::ApiError;
use crate::context::RequestContext;
use crate::endpoint::{Access, Endpoint, Handled, Kind};
use crate::http::{Binding, delete, get, put, schema};
use crate::wire::{self, EliasMember, EliasPeer, Empty};

fn required(field: &str, value: &str) -> Result<(), ApiError> {
    if value.trim().is_empty() {
        return Err(ApiError::invalid(field, "this argument is required"));
    }
    Ok(())
}

/// Show the members, and those of them that have failed.
#[derive(Clone, Debug)]
pub struct GetEliasState;

impl Endpoint for GetEliasState {
    type Response = wire::EliasState;
    const KIND: Kind = Kind::AlwaysLocal;
    const ACCESS: Access = Access::ClusterRead;

    fn routes() -> Vec<Binding<Self>> {
        vec![get("/db/v1/cluster/", "The members, and those that have failed.", |_| Ok(Self))]
    }

    async fn handle(cx: RequestContext, _: Self) -> Handled<Self> {
        state(&cx).await
    }
}

/// Show where each member's terminal is.
#[derive(Clone, Debug)]
pub struct GetEliasMemberInfos;

impl Endpoint for GetEliasMemberInfos {
    type Response = wire::EliasMemberInfos;
    const KIND: Kind = Kind::AlwaysLocal;
    const ACCESS: Access = Access::ClusterRead;

    fn routes() -> Vec<Binding<Self>> {
        vec![get(
            "/db/v1/cluster/memberinfos",
            "For each member `termurl`, the URL of its terminal, or `error`.",
            |_| Ok(Self),
        )]
    }

    async fn handle(cx: RequestContext, _: Self) -> Handled<Self> {
        let members = cx.membership()?.members().await?.members;
        Ok(members.into_iter().map(member_info).collect())
    }
}

/// Show this node's recent log.
#[derive(Clone, Debug)]
pub struct GetEliasLog;

impl Endpoint for GetEliasLog {
    type Response = wire::EliasLog;
    const KIND: Kind = Kind::AlwaysLocal;
    const ACCESS: Access = Access::ClusterRead;

    fn routes() -> Vec<Binding<Self>> {
        vec![get("/db/v1/cluster/log", "The recent log of this node.", |_| Ok(Self))]
    }

    async fn handle(cx: RequestContext, _: Self) -> Handled<Self> {
        let cleared = cx.memory.log_cleared.load(Ordering::Relaxed);
        let log = cx.membership()?.log(String::new(), cleared).await?;
        Ok(wire::EliasLog(log.lines.into_iter().map(log_line).collect()))
    }
}

/// Hide the lines that were logged so far from [`GetEliasLog`].
#[derive(Clone, Debug)]
pub struct ClearEliasLog;

impl Endpoint for ClearEliasLog {
    type Response = Empty;
    const KIND: Kind = Kind::AlwaysLocal;
    const ACCESS: Access = Access::Admin;

    fn routes() -> Vec<Binding<Self>> {
        vec![delete(
            "/db/v1/cluster/log",
            "Leave the lines so far out of this route; the member's log keeps them.",
            |_| Ok(Self),
        )]
    }

    async fn handle(cx: RequestContext, _: Self) -> Handled<Self> {
        let log = cx.membership()?.log(String::new(), 0).await?;
        cx.memory.log_cleared.store(log.next, Ordering::Relaxed);
        Ok(Empty {})
    }
}

/// Ping another node.
#[derive(Clone, Debug)]
pub struct EliasPing(pub EliasPeer);

impl Endpoint for EliasPing {
    type Response = wire::EliasPong;
    const KIND: Kind = Kind::AlwaysLocal;
    const ACCESS: Access = Access::Admin;

    fn routes() -> Vec<Binding<Self>> {
        vec![
            put(
                "/db/v1/cluster/ping",
                "Ping another node; 403 if it does not answer.",
                schema::<EliasPeer>,
                |p| {
                    let peer: EliasPeer = p.whole()?;
                    required("name", &peer.name)?;
                    Ok(Self(peer))
                },
            )
            .example(r#"{"name": "n1", "netaddr": "10.0.0.11:6369"}"#),
        ]
    }

    async fn handle(cx: RequestContext, Self(peer): Self) -> Handled<Self> {
        let reached = reach(&cx, &peer).await;
        let reached = reached.map_err(|why| forbidden("Ping returned an error", why))?;
        let mut pong = vec!["Pong".to_owned()];
        if reached.is_member {
            let wire::EliasState { ts, tsold, .. } = state(&cx).await?;
            pong.extend(ts.into_iter().chain(tsold));
        }
        Ok(wire::EliasPong(pong))
    }
}

/// Form one cluster with another node, as [`crate::ops::JoinCluster`] does.
#[derive(Clone, Debug)]
pub struct EliasJoin(pub EliasPeer);

impl Endpoint for EliasJoin {
    type Response = wire::MembershipResponse;
    const KIND: Kind = Kind::Write;
    const ACCESS: Access = Access::Admin;

    fn routes() -> Vec<Binding<Self>> {
        vec![
            put(
                "/db/v1/cluster/join",
                "Form one cluster with another node, like `/api/v1/cluster/join`; 403 if refused.",
                schema::<EliasPeer>,
                |p| {
                    let peer: EliasPeer = p.whole()?;
                    required("name", &peer.name)?;
                    required("netaddr", &peer.netaddr)?;
                    Ok(Self(peer))
                },
            )
            .example(r#"{"name": "n1", "netaddr": "10.0.0.11:6369"}"#),
        ]
    }

    async fn handle(cx: RequestContext, Self(peer): Self) -> Handled<Self> {
        let refused = |why| forbidden("Could not join the cluster", why);
        reach(&cx, &peer).await.map_err(refused)?;
        let request = JoinRequest { target: peer.netaddr, discard_local: false, attach: false };
        cx.membership()?.join(request).await.map_err(refused)
    }
}

/// Remove the member with this name.
#[derive(Clone, Debug)]
pub struct EliasEject(pub String);

impl Endpoint for EliasEject {
    type Response = wire::MembershipResponse;
    const KIND: Kind = Kind::Write;
    const ACCESS: Access = Access::Admin;

    fn routes() -> Vec<Binding<Self>> {
        vec![
            put(
                "/db/v1/cluster/eject",
                "Remove another member; 403 if refused.",
                schema::<EliasMember>,
                |p| {
                    let EliasMember { name } = p.whole()?;
                    required("name", &name)?;
                    Ok(Self(name))
                },
            )
            .example(r#"{"name": "n3"}"#),
        ]
    }

    async fn handle(cx: RequestContext, Self(member): Self) -> Handled<Self> {
        let ejected = eject(&cx, &member).await;
        ejected.map_err(|why| forbidden(&format!("Could not eject {member}"), why))
    }
}
