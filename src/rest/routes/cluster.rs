//! The HTTP routes for managing the cluster. Tern's native routes are under `/api/v1`. The
//! `/api/servers` endpoints provide compatibility with the API of the lorawan-server project.

use api::wire::{
    ClusterInfo, ClusterSettings, DiscoveryInfo, Empty, MembershipResponse, PartitionInfo,
};
use api::{ApiError, Operation as O};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::Deserialize;
use serde_json::json;

use super::chirpstack::schema;
use crate::route::{HttpMethod, ResponseFormat, Route, route};
use crate::servers;

/// The error message that `POST /api/servers` returns unless the request sets `confirm`. The
/// request needs confirmation because it makes another node abandon its own data and join this
/// cluster.
const WARNING: &str = "Database on the node you enter will be DELETED, then it will be attached to \
    this server! (It is set aside in that node's data folder.) To go on, add \
    \"confirm\": true";

/// A request to add another node to this cluster.
#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(extend("required" = ["sname", "confirm"]))]
struct AttachNode {
    /// The joining node, as `name@host` or `name@host:port`.
    sname: String,
    /// Set this field to true to confirm that this cluster's data will replace the data on the
    /// joining node. The old data is archived in that node's data folder.
    confirm: bool,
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

/// Returns the schema of the server list that [`servers::list`] produces. Only the entry for the
/// responding node includes memory and disk usage.
fn server_list(_: &mut SchemaGenerator) -> Schema {
    let number = json!({"type": "integer", "format": "int64"});
    let text = json!({"type": "string"});
    let disk = json!({"id": text, "size_kb": number, "percent_used": number});
    let server = json!({
        "sname": text,
        "router_perf": {"type": "array", "items": {}},
        "modules": {"type": "object", "additionalProperties": text},
        "memory": {"type": "object", "additionalProperties": number},
        "disk": {"type": "array", "items": {"type": "object", "properties": disk}},
        "health_alerts": {"type": "array", "items": text},
        "health_decay": number,
    });
    let required = ["sname", "health_alerts", "health_decay"];
    json_schema!({
        "type": "array",
        "items": {"type": "object", "required": required, "properties": server},
        "example": [servers::sample()],
    })
}

fn named(node: String, field: &str) -> Result<String, ApiError> {
    if node.trim().is_empty() {
        return Err(ApiError::invalid(field, "name the other node: name@host or name@host:port"));
    }
    Ok(node)
}

/// Returns all HTTP routes for managing the cluster.
pub(crate) fn cluster_routes() -> Vec<Route> {
    let mut routes = servers();
    routes.extend(views());
    routes.extend(members());
    routes.extend(discovery());
    routes.extend(super::upgrade::upgrade_routes());
    routes
}

fn views() -> Vec<Route> {
    use HttpMethod::{Get, Put};
    vec![
        route(
            Get,
            "/api/v1/cluster",
            "The cluster as this node sees it.",
            None,
            schema::<ClusterInfo>,
            |_| Ok(O::GetCluster),
        ),
        route(
            Get,
            "/api/v1/cluster/partitions",
            "Which nodes can talk with each other now, and which side has the quorum.",
            None,
            schema::<PartitionInfo>,
            |_| Ok(O::GetPartitions),
        ),
        route(
            Get,
            "/api/v1/cluster/settings",
            "The settings of the cluster that can change while it runs.",
            None,
            schema::<ClusterSettings>,
            |_| Ok(O::GetClusterSettings),
        ),
        route(
            Put,
            "/api/v1/cluster/settings",
            "Change settings of the whole cluster at once; fields that are absent stay.",
            Some(schema::<ClusterSettings>),
            schema::<Empty>,
            |p| Ok(O::SetClusterSettings(p.whole()?)),
        ),
    ]
}

fn members() -> Vec<Route> {
    use HttpMethod::Post;
    let done = schema::<MembershipResponse>;
    vec![
        route(
            Post,
            "/api/v1/cluster/join",
            "Form one cluster with another node; one that holds nothing sets its data aside.",
            Some(schema::<JoinNode>),
            done,
            |p| {
                let JoinNode { node, discard_local } = p.whole()?;
                Ok(O::JoinCluster { target: named(node, "node")?, discard_local, attach: false })
            },
        ),
        route(
            Post,
            "/api/v1/cluster/leave",
            "Take this node out of its cluster; it runs on without data and does not serve.",
            Some(schema::<Empty>),
            done,
            |_| Ok(O::LeaveCluster),
        ),
        route(
            Post,
            "/api/v1/cluster/standalone",
            "Let a node that left its cluster, or was removed, serve as a new cluster of its own.",
            Some(schema::<Empty>),
            done,
            |_| Ok(O::StandAlone),
        ),
        route(
            Post,
            "/api/v1/cluster/remove",
            "Remove another member, whether it runs or not, by name or raft id.",
            Some(schema::<RemoveNode>),
            done,
            |p| Ok(O::RemoveMember { member: named(p.whole::<RemoveNode>()?.node, "node")? }),
        ),
        route(
            Post,
            "/api/v1/cluster/recover",
            "Let this node go on alone when the majority of its cluster is lost for good.",
            Some(schema::<Recovery>),
            done,
            |p| {
                let Recovery { accept_data_loss, end_sessions } = p.whole()?;
                if !accept_data_loss {
                    let why = "must be true: what only the lost nodes knew is gone";
                    return Err(ApiError::invalid("acceptDataLoss", why));
                }
                Ok(O::RecoverCluster { end_sessions })
            },
        ),
    ]
}

fn discovery() -> Vec<Route> {
    vec![
        route(
            HttpMethod::Get,
            "/api/v1/discovery",
            "The addresses that discovery gives this node, and who answers there.",
            None,
            schema::<DiscoveryInfo>,
            |_| Ok(O::GetDiscovery),
        ),
        route(
            HttpMethod::Post,
            "/api/v1/discovery/enable",
            "Let a node that has left its cluster join the one that discovery finds.",
            Some(schema::<Empty>),
            schema::<MembershipResponse>,
            |_| Ok(O::EnableDiscovery),
        ),
    ]
}

fn servers() -> Vec<Route> {
    use HttpMethod::{Delete, Get, Post};
    vec![
        route(
            Get,
            "/api/servers",
            "The members, with the memory and the disk of the node that answers.",
            None,
            server_list,
            |_| Ok(O::GetCluster),
        )
        .form(ResponseFormat::Servers),
        route(
            Post,
            "/api/servers",
            "Attach another node, whose data is set aside.",
            Some(schema::<AttachNode>),
            schema::<MembershipResponse>,
            |p| {
                let AttachNode { sname, confirm } = p.whole()?;
                let target = named(sname, "sname")?;
                if !confirm {
                    return Err(ApiError::Conflict(WARNING.to_owned()));
                }
                Ok(O::JoinCluster { target, discard_local: false, attach: true })
            },
        ),
        route(
            Delete,
            "/api/servers/{sname}",
            "Remove a member; its process ends, its data is set aside.",
            None,
            schema::<MembershipResponse>,
            |p| Ok(O::RemoveMember { member: p.path("sname") }),
        ),
    ]
}
