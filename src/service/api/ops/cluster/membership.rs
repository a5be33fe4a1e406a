//! Operations that change which nodes form the cluster, and on node discovery.

use backend::JoinRequest;
use schemars::JsonSchema;
use serde::Deserialize;

use crate::ApiError;
use crate::context::RequestContext;
use crate::endpoint::{Access, Endpoint, Handled, Kind};
use crate::http::{Binding, get, post, schema};
use crate::wire::{self, Empty};

/// Make this node join another node's cluster, or make the other node join this node's cluster.
#[derive(Clone, Debug)]
pub struct JoinCluster {
    /// The other node, as `name@host`, `name@host:port` or `host:port`.
    pub target: String,
    /// Whether this node may give up what it holds. Its data is archived on its disk.
    pub discard_local: bool,
}

impl Endpoint for JoinCluster {
    type Response = wire::MembershipResponse;
    const KIND: Kind = Kind::Write;
    const ACCESS: Access = Access::Admin;

    fn routes() -> Vec<Binding<Self>> {
        vec![
            post(
                "/api/v1/cluster/join",
                "Form one cluster with another node; one that holds nothing sets its data aside.",
                schema::<JoinNode>,
                |p| {
                    let JoinNode { node, discard_local } = p.whole()?;
                    Ok(Self { target: named_node(node, "node")?, discard_local })
                },
            )
            .example(r#"{"node": "n1@10.0.0.11"}"#),
        ]
    }

    async fn handle(cx: RequestContext, Self { target, discard_local }: Self) -> Handled<Self> {
        cx.membership()?.join(JoinRequest { target, discard_local, attach: false }).await
    }

    /// A node that gives up its data needs no quorum of the cluster that it leaves.
    fn kind(&self) -> Kind {
        if self.discard_local { Kind::Local } else { Self::KIND }
    }
}

/// Leave the cluster. A node that has left its cluster runs standalone, with no data.
#[derive(Clone, Debug)]
pub struct LeaveCluster;

impl Endpoint for LeaveCluster {
    type Response = wire::MembershipResponse;
    const KIND: Kind = Kind::Write;
    const ACCESS: Access = Access::Admin;

    fn routes() -> Vec<Binding<Self>> {
        vec![post(
            "/api/v1/cluster/leave",
            "Take this node out of its cluster; it runs on without data and does not serve.",
            schema::<Empty>,
            |_| Ok(Self),
        )]
    }

    async fn handle(cx: RequestContext, _: Self) -> Handled<Self> {
        cx.membership()?.leave().await
    }
}

/// Create a new cluster on a node that has left its old cluster.
#[derive(Clone, Debug)]
pub struct StandAlone;

impl Endpoint for StandAlone {
    type Response = wire::MembershipResponse;
    const KIND: Kind = Kind::Write;
    const ACCESS: Access = Access::Admin;

    fn routes() -> Vec<Binding<Self>> {
        vec![post(
            "/api/v1/cluster/standalone",
            "Let a node that left its cluster, or was removed, serve as a new cluster of its own.",
            schema::<Empty>,
            |_| Ok(Self),
        )]
    }

    async fn handle(cx: RequestContext, _: Self) -> Handled<Self> {
        cx.membership()?.stand_alone().await
    }
}

/// Remove another node from the cluster, whether or not that node is running.
#[derive(Clone, Debug)]
pub struct RemoveMember {
    /// Name or raft id of the node to remove.
    pub member: String,
}

impl Endpoint for RemoveMember {
    type Response = wire::MembershipResponse;
    const KIND: Kind = Kind::Write;
    const ACCESS: Access = Access::Admin;

    fn routes() -> Vec<Binding<Self>> {
        vec![
            post(
                "/api/v1/cluster/remove",
                "Remove another member, whether it runs or not, by name or raft id.",
                schema::<RemoveNode>,
                |p| Ok(Self { member: named_node(p.whole::<RemoveNode>()?.node, "node")? }),
            )
            .example(r#"{"node": "n3@10.0.0.13"}"#),
        ]
    }

    async fn handle(cx: RequestContext, Self { member }: Self) -> Handled<Self> {
        cx.membership()?.remove(member).await
    }
}

/// Turn this node into a new single-node cluster after its old cluster has permanently lost its
/// quorum.
#[derive(Clone, Debug)]
pub struct RecoverCluster {
    /// Whether all devices must activate again.
    pub end_sessions: bool,
}

impl Endpoint for RecoverCluster {
    type Response = wire::MembershipResponse;
    const KIND: Kind = Kind::AlwaysLocal;
    const ACCESS: Access = Access::Admin;

    fn routes() -> Vec<Binding<Self>> {
        vec![
            post(
                "/api/v1/cluster/recover",
                "Let this node go on alone when the majority of its cluster is lost for good.",
                schema::<Recovery>,
                |p| {
                    let Recovery { accept_data_loss, end_sessions } = p.whole()?;
                    if !accept_data_loss {
                        let why = "must be true: what only the lost nodes knew is gone";
                        return Err(ApiError::invalid("acceptDataLoss", why));
                    }
                    Ok(Self { end_sessions })
                },
            )
            .example(r#"{"acceptDataLoss": true}"#),
        ]
    }

    async fn handle(cx: RequestContext, Self { end_sessions }: Self) -> Handled<Self> {
        cx.membership()?.recover(end_sessions).await
    }
}

/// Show the results of node discovery.
#[derive(Clone, Debug)]
pub struct GetDiscovery;

impl Endpoint for GetDiscovery {
    type Response = wire::DiscoveryInfo;
    const KIND: Kind = Kind::AlwaysLocal;
    const ACCESS: Access = Access::ClusterRead;

    fn routes() -> Vec<Binding<Self>> {
        vec![get(
            "/api/v1/discovery",
            "The addresses that discovery gives this node, and who answers there.",
            |_| Ok(Self),
        )]
    }

    async fn handle(cx: RequestContext, _: Self) -> Handled<Self> {
        cx.membership()?.describe_discovery().await
    }
}

/// Let a node that has left its cluster take part in discovery again.
#[derive(Clone, Debug)]
pub struct EnableDiscovery;

impl Endpoint for EnableDiscovery {
    type Response = wire::MembershipResponse;
    const KIND: Kind = Kind::Write;
    const ACCESS: Access = Access::Admin;

    fn routes() -> Vec<Binding<Self>> {
        vec![post(
            "/api/v1/discovery/enable",
            "Let a node that has left its cluster join the one that discovery finds.",
            schema::<Empty>,
            |_| Ok(Self),
        )]
    }

    async fn handle(cx: RequestContext, _: Self) -> Handled<Self> {
        cx.membership()?.enable_discovery().await
    }
}

/// A request to form one cluster with another node.
#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(extend("required" = ["node"]))]
struct JoinNode {
    /// The other node, as `name@host`, `name@host:port` or `host:port`.
    node: String,
    /// Set this field to true to let this node join another cluster even though it holds data.
    /// Frame counters, sessions and events of devices that both know come along. This node's old
    /// data is archived, not deleted.
    discard_local: bool,
}

/// A request to remove a member from the cluster.
#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(extend("required" = ["node"]))]
struct RemoveNode {
    /// Name or Raft ID of the member to remove.
    node: String,
}

/// A request to recover a node after the majority of its cluster has been permanently lost.
#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(extend("required" = ["acceptDataLoss"]))]
struct Recovery {
    /// This field must be true. It confirms that you accept losing any data that was stored only on
    /// the lost nodes.
    accept_data_loss: bool,
    /// Whether to end all device sessions, so that every device must activate again.
    end_sessions: bool,
}

pub(super) fn named_node(node: String, field: &str) -> Result<String, ApiError> {
    if node.trim().is_empty() {
        return Err(ApiError::invalid(field, "name the other node: name@host or name@host:port"));
    }
    Ok(node)
}
