//! The members of the cluster in the API of the lorawan-server project.

use backend::JoinRequest;
use schemars::JsonSchema;
use serde::Deserialize;

use super::membership::named_node;
use crate::ApiError;
use crate::context::RequestContext;
use crate::endpoint::{ApiResult, endpoint};
use crate::http::{ResponseFormat, schema};
use crate::wire;

/// The error message that `POST /api/servers` returns unless the request sets `confirm`. The
/// request needs confirmation because it makes another node abandon its own data and join this
/// cluster.
const WARNING: &str = "Database on the node you enter will be DELETED, then it will be attached to \
    this server! (It is set aside in that node's data folder.) To go on, add \
    \"confirm\": true";

/// Show the members of the cluster.
#[endpoint(ClusterRead, AlwaysLocal, GET "/api/servers" {
    summary: "The members, with their memory, disk and alerts.",
    form: ResponseFormat::Servers,
})]
async fn list_servers(cx: RequestContext) -> ApiResult<wire::ClusterMembers> {
    cx.membership()?.members().await
}

/// Make the node with this name give up what it holds and join this node's cluster.
#[endpoint(Admin, Write, POST "/api/servers" {
    summary: "Attach another node, whose data is set aside.",
    body: schema::<AttachNode>,
    example: r#"{"sname": "n2@10.0.0.12", "confirm": true}"#,
    parse: |params| {
        let AttachNode { sname, confirm } = params.whole()?;
        let target = named_node(sname, "sname")?;
        if !confirm {
            return Err(ApiError::Conflict(WARNING.to_owned()));
        }
        Ok(Self(target))
    },
})]
async fn attach_server(cx: RequestContext, target: String) -> ApiResult<wire::MembershipResponse> {
    cx.trail.details(&target);
    cx.membership()?.join(JoinRequest { target, discard_local: false, attach: true }).await
}

/// Remove the node with this name from the cluster.
#[endpoint(Admin, Write, DELETE "/api/servers/{sname}" {
    summary: "Remove a member; its process ends, its data is set aside.",
    parse: |params| Ok(Self(params.path("sname"))),
})]
async fn remove_server(cx: RequestContext, member: String) -> ApiResult<wire::MembershipResponse> {
    cx.trail.details(&member);
    cx.membership()?.remove(member).await
}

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
