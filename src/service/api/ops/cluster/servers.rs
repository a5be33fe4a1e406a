//! The members of the cluster in the API of the lorawan-server project.

use backend::JoinRequest;
use schemars::JsonSchema;
use serde::Deserialize;

use super::membership::named_node;
use crate::ApiError;
use crate::context::RequestContext;
use crate::endpoint::{Access, Endpoint, Handled, Kind};
use crate::http::{Binding, ResponseFormat, delete, get, post, schema};
use crate::wire;

/// The error message that `POST /api/servers` returns unless the request sets `confirm`. The
/// request needs confirmation because it makes another node abandon its own data and join this
/// cluster.
const WARNING: &str = "Database on the node you enter will be DELETED, then it will be attached to \
    this server! (It is set aside in that node's data folder.) To go on, add \
    \"confirm\": true";

/// Show the members of the cluster.
#[derive(Clone, Debug)]
pub struct ListServers;

impl Endpoint for ListServers {
    type Response = wire::ClusterMembers;
    const KIND: Kind = Kind::AlwaysLocal;
    const ACCESS: Access = Access::ClusterRead;

    fn routes() -> Vec<Binding<Self>> {
        vec![
            get("/api/servers", "The members, with their memory, disk and alerts.", |_| Ok(Self))
                .form(ResponseFormat::Servers),
        ]
    }

    async fn handle(cx: RequestContext, _: Self) -> Handled<Self> {
        cx.membership()?.members().await
    }
}

/// Make the node with this name give up what it holds and join this node's cluster.
#[derive(Clone, Debug)]
pub struct AttachServer(pub String);

impl Endpoint for AttachServer {
    type Response = wire::MembershipResponse;
    const KIND: Kind = Kind::Write;
    const ACCESS: Access = Access::Admin;

    fn routes() -> Vec<Binding<Self>> {
        vec![
            post(
                "/api/servers",
                "Attach another node, whose data is set aside.",
                schema::<AttachNode>,
                |p| {
                    let AttachNode { sname, confirm } = p.whole()?;
                    let target = named_node(sname, "sname")?;
                    if !confirm {
                        return Err(ApiError::Conflict(WARNING.to_owned()));
                    }
                    Ok(Self(target))
                },
            )
            .example(r#"{"sname": "n2@10.0.0.12", "confirm": true}"#),
        ]
    }

    async fn handle(cx: RequestContext, Self(target): Self) -> Handled<Self> {
        cx.membership()?.join(JoinRequest { target, discard_local: false, attach: true }).await
    }
}

/// Remove the node with this name from the cluster.
#[derive(Clone, Debug)]
pub struct RemoveServer(pub String);

impl Endpoint for RemoveServer {
    type Response = wire::MembershipResponse;
    const KIND: Kind = Kind::Write;
    const ACCESS: Access = Access::Admin;

    fn routes() -> Vec<Binding<Self>> {
        vec![delete(
            "/api/servers/{sname}",
            "Remove a member; its process ends, its data is set aside.",
            |p| Ok(Self(p.path("sname"))),
        )]
    }

    async fn handle(cx: RequestContext, Self(member): Self) -> Handled<Self> {
        cx.membership()?.remove(member).await
    }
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
