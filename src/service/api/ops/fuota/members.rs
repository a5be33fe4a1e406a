//! Operations on the devices and gateways of firmware deployments.

use store::fuota::FuotaCommand;

use super::deployments::commit;
use super::progress::device_to_wire;
use crate::context::{RequestContext, page};
use crate::endpoint::{Access, Endpoint, Handled, Kind};
use crate::http::{Binding, get, post, schema};
use crate::wire::{self, Empty, List, ListQuery};

/// Add devices before the start of a deployment: all of them, or none.
#[derive(Clone, Debug)]
pub struct AddFuotaDevices {
    /// ID or name of the deployment.
    pub deployment: String,
    /// EUIs or names of the devices.
    pub devices: Vec<String>,
}

impl Endpoint for AddFuotaDevices {
    type Response = Empty;
    const KIND: Kind = Kind::Write;
    const ACCESS: Access = Access::PerObject;

    fn routes() -> Vec<Binding<Self>> {
        vec![
            post(
                "/api/fuota-deployments/{id}/devices",
                "Add devices before the start.",
                schema::<wire::DeviceRefs>,
                |p| Ok(Self { deployment: p.path("id"), devices: p.names("devEuis")? }),
            )
            .example(r#"{"devEuis": ["70b3d57ed0001234"]}"#),
        ]
    }

    async fn handle(cx: RequestContext, Self { deployment, devices }: Self) -> Handled<Self> {
        let id = cx.deployment_to_change(&deployment)?.id;
        commit(&cx, FuotaCommand::AddDevices { id, dev_euis: cx.dev_euis(&devices)? }).await
    }
}

/// Remove devices before the start of a deployment: all of them, or none.
#[derive(Clone, Debug)]
pub struct RemoveFuotaDevices {
    /// ID or name of the deployment.
    pub deployment: String,
    /// EUIs or names of the devices.
    pub devices: Vec<String>,
}

impl Endpoint for RemoveFuotaDevices {
    type Response = Empty;
    const KIND: Kind = Kind::Write;
    const ACCESS: Access = Access::PerObject;

    fn routes() -> Vec<Binding<Self>> {
        vec![post(
            "/api/fuota-deployments/{id}/devices/remove",
            "Remove devices before the start.",
            schema::<wire::DeviceRefs>,
            |p| Ok(Self { deployment: p.path("id"), devices: p.names("devEuis")? }),
        )]
    }

    async fn handle(cx: RequestContext, Self { deployment, devices }: Self) -> Handled<Self> {
        let id = cx.deployment_to_change(&deployment)?.id;
        commit(&cx, FuotaCommand::RemoveDevices { id, dev_euis: cx.dev_euis(&devices)? }).await
    }
}

/// List the devices of a deployment, with their progress.
#[derive(Clone, Debug)]
pub struct ListFuotaDevices(pub String, pub ListQuery);

impl Endpoint for ListFuotaDevices {
    type Response = List<wire::FuotaDevice>;
    const KIND: Kind = Kind::List;
    const ACCESS: Access = Access::PerObject;

    fn routes() -> Vec<Binding<Self>> {
        vec![
            get("/api/fuota-deployments/{id}/devices", "The devices, with their progress.", |p| {
                Ok(Self(p.path("id"), p.list()?))
            })
            .query(&["limit", "offset"]),
        ]
    }

    async fn handle(cx: RequestContext, Self(id, query): Self) -> Handled<Self> {
        let (state, one) = (&cx.state, cx.deployment(&id)?);
        let (total_count, items) = page(query.limit, query.offset, state.fuota_devices(one.id));
        let result = items.into_iter().map(|device| device_to_wire(state, one, device)).collect();
        Ok(List { total_count, result })
    }
}

/// Add gateways before the start of a deployment: all of them, or none.
#[derive(Clone, Debug)]
pub struct AddFuotaGateways {
    /// ID or name of the deployment.
    pub deployment: String,
    /// EUIs or names of the gateways.
    pub gateways: Vec<String>,
}

impl Endpoint for AddFuotaGateways {
    type Response = Empty;
    const KIND: Kind = Kind::Write;
    const ACCESS: Access = Access::PerObject;

    fn routes() -> Vec<Binding<Self>> {
        vec![
            post(
                "/api/fuota-deployments/{id}/gateways",
                "Add gateways before the start. Without any, the server chooses them.",
                schema::<wire::GatewayRefs>,
                |p| Ok(Self { deployment: p.path("id"), gateways: p.names("gatewayIds")? }),
            )
            .example(r#"{"gatewayIds": ["0016c001ff10a235"]}"#),
        ]
    }

    async fn handle(cx: RequestContext, Self { deployment, gateways }: Self) -> Handled<Self> {
        let id = cx.deployment_to_change(&deployment)?.id;
        commit(&cx, FuotaCommand::AddGateways { id, gateway_ids: cx.gateway_ids(&gateways)? }).await
    }
}

/// Remove gateways before the start of a deployment: all of them, or none.
#[derive(Clone, Debug)]
pub struct RemoveFuotaGateways {
    /// ID or name of the deployment.
    pub deployment: String,
    /// EUIs or names of the gateways.
    pub gateways: Vec<String>,
}

impl Endpoint for RemoveFuotaGateways {
    type Response = Empty;
    const KIND: Kind = Kind::Write;
    const ACCESS: Access = Access::PerObject;

    fn routes() -> Vec<Binding<Self>> {
        vec![post(
            "/api/fuota-deployments/{id}/gateways/remove",
            "Remove gateways before the start.",
            schema::<wire::GatewayRefs>,
            |p| Ok(Self { deployment: p.path("id"), gateways: p.names("gatewayIds")? }),
        )]
    }

    async fn handle(cx: RequestContext, Self { deployment, gateways }: Self) -> Handled<Self> {
        let id = cx.deployment_to_change(&deployment)?.id;
        commit(&cx, FuotaCommand::RemoveGateways { id, gateway_ids: cx.gateway_ids(&gateways)? })
            .await
    }
}

/// List the gateways that were added to a deployment.
#[derive(Clone, Debug)]
pub struct ListFuotaGateways(pub String, pub ListQuery);

impl Endpoint for ListFuotaGateways {
    type Response = List<wire::FuotaGateway>;
    const KIND: Kind = Kind::List;
    const ACCESS: Access = Access::PerObject;

    fn routes() -> Vec<Binding<Self>> {
        vec![
            get("/api/fuota-deployments/{id}/gateways", "The gateways that were added.", |p| {
                Ok(Self(p.path("id"), p.list()?))
            })
            .query(&["limit", "offset"]),
        ]
    }

    async fn handle(cx: RequestContext, Self(id, query): Self) -> Handled<Self> {
        let one = cx.deployment(&id)?;
        let all = one.gateways.iter().map(|(gateway, added_at)| wire::FuotaGateway {
            fuota_deployment_id: one.id.to_string(),
            gateway_id: gateway.to_string(),
            created_at: Some(*added_at),
        });
        let (total_count, result) = page(query.limit, query.offset, all);
        Ok(List { total_count, result })
    }
}
