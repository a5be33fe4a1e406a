//! Operations that change which nodes form the cluster, and on node discovery.

use backend::JoinRequest;
use schemars::JsonSchema;
use serde::Deserialize;

use crate::ApiError;
use crate::context::RequestContext;
use crate::endpoint::{ApiResult, Endpoint, Kind, endpoint};
use crate::http::schema;
use crate::wire::{self, Empty};

/// Make this node join another node's cluster, or make the other node join this node's cluster.
#[derive(Clone, Debug)]
pub struct JoinCluster {
    /// The other node, as `name@host`, `name@host:port` or `host:port`.
    pub target: String,
    /// Whether this node may give up what it holds. Its data is archived on its disk.
    pub discard_local: bool,
}

impl JoinCluster {
    /// A node that gives up its data needs no quorum of the cluster that it leaves.
    fn kind_of_call(&self) -> Kind {
        if self.discard_local { Kind::Local } else { Self::KIND }
    }
}

#[endpoint(Admin, Write, POST "/api/v1/cluster/join" {
    summary: "Form one cluster with another node; one that holds nothing sets its data aside.",
    body: schema::<JoinNode>,
    example: r#"{"node": "n1@10.0.0.11"}"#,
    parse: |params| {
        let JoinNode { node, discard_local } = params.whole()?;
        Ok(Self { target: named_node(node, "node")?, discard_local })
    },
}, kind = Self::kind_of_call)]
async fn join_cluster(
    cx: RequestContext,
    call: JoinCluster,
) -> ApiResult<wire::MembershipResponse> {
    let JoinCluster { target, discard_local } = call;
    cx.membership()?.join(JoinRequest { target, discard_local, attach: false }).await
}

/// Leave the cluster. A node that has left its cluster runs standalone, with no data.
#[endpoint(Admin, Write, POST "/api/v1/cluster/leave" {
    summary: "Take this node out of its cluster; it runs on without data and does not serve.",
    body: schema::<Empty>,
})]
async fn leave_cluster(cx: RequestContext) -> ApiResult<wire::MembershipResponse> {
    cx.membership()?.leave().await
}

/// Create a new cluster on a node that has left its old cluster.
#[endpoint(Admin, Write, POST "/api/v1/cluster/standalone" {
    summary: "Let a node that left its cluster, or was removed, serve as a new cluster of its own.",
    body: schema::<Empty>,
})]
async fn stand_alone(cx: RequestContext) -> ApiResult<wire::MembershipResponse> {
    cx.membership()?.stand_alone().await
}

/// Remove another node from the cluster, whether or not that node is running.
#[derive(Clone, Debug)]
pub struct RemoveMember {
    /// Name or raft id of the node to remove.
    pub member: String,
}

#[endpoint(Admin, Write, POST "/api/v1/cluster/remove" {
    summary: "Remove another member, whether it runs or not, by name or raft id.",
    body: schema::<RemoveNode>,
    example: r#"{"node": "n3@10.0.0.13"}"#,
    parse: |params| Ok(Self { member: named_node(params.whole::<RemoveNode>()?.node, "node")? }),
})]
async fn remove_member(
    cx: RequestContext,
    call: RemoveMember,
) -> ApiResult<wire::MembershipResponse> {
    let RemoveMember { member } = call;
    cx.trail.details(&member);
    cx.membership()?.remove(member).await
}

/// Turn this node into a new single-node cluster after its old cluster has permanently lost its
/// quorum.
#[derive(Clone, Debug)]
pub struct RecoverCluster {
    /// Whether all devices must activate again.
    pub end_sessions: bool,
}

#[endpoint(Admin, AlwaysLocal, POST "/api/v1/cluster/recover" {
    summary: "Let this node go on alone when the majority of its cluster is lost for good.",
    body: schema::<Recovery>,
    example: r#"{"acceptDataLoss": true}"#,
    parse: |params| {
        let Recovery { accept_data_loss, end_sessions } = params.whole()?;
        if !accept_data_loss {
            let why = "must be true: what only the lost nodes knew is gone";
            return Err(ApiError::invalid("acceptDataLoss", why));
        }
        Ok(Self { end_sessions })
    },
})]
async fn recover_cluster(
    cx: RequestContext,
    call: RecoverCluster,
) -> ApiResult<wire::MembershipResponse> {
    let RecoverCluster { end_sessions } = call;
    cx.membership()?.recover(end_sessions).await
}

/// Show the results of node discovery.
#[endpoint(ClusterRead, AlwaysLocal, GET "/api/v1/discovery" {
    summary: "The addresses that discovery gives this node, and who answers there.",
})]
async fn get_discovery(cx: RequestContext) -> ApiResult<wire::DiscoveryInfo> {
    cx.membership()?.describe_discovery().await
}

/// Let a node that has left its cluster take part in discovery again.
#[endpoint(Admin, Write, POST "/api/v1/discovery/enable" {
    summary: "Let a node that has left its cluster join the one that discovery finds.",
    body: schema::<Empty>,
})]
async fn enable_discovery(cx: RequestContext) -> ApiResult<wire::MembershipResponse> {
    cx.membership()?.enable_discovery().await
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

pub(super) fn named_node(node: String, field: &str) -> ApiResult<String> {
    if node.trim().is_empty() {
        return Err(ApiError::invalid(field, "name the other node: name@host or name@host:port"));
    }
    Ok(node)
}
