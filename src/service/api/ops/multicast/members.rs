//! Operations on the members and gateways of multicast groups, and on who reaches whom.

use lorawan::{DevEui, GatewayEui};
use store::multicast::{MulticastCommand, Unreached};

use super::groups::commit;
use crate::context::{RequestContext, counted};
use crate::endpoint::{Access, Endpoint, Handled, Kind};
use crate::http::{Binding, delete, get, post, schema};
use crate::wire::{self, Empty};

/// Maximum number of uncovered members that a status names.
const UNCOVERED_MAX: usize = 100;

/// Add devices to a multicast group: all of them, or none.
#[derive(Clone, Debug)]
pub struct AddMulticastDevices {
    /// ID or name of the group.
    pub group: String,
    /// DevEUIs or names of the devices.
    pub devices: Vec<String>,
}

impl Endpoint for AddMulticastDevices {
    type Response = Empty;
    const KIND: Kind = Kind::Write;
    const ACCESS: Access = Access::PerObject;

    fn routes() -> Vec<Binding<Self>> {
        vec![
            post(
                "/api/multicast-groups/{id}/devices",
                "Add a member.",
                schema::<wire::DeviceRef>,
                |p| Ok(Self { group: p.path("id"), devices: vec![p.part("devEui")?] }),
            )
            .example(r#"{"devEui": "70b3d57ed0001234"}"#),
            post(
                "/api/v1/multicast-groups/{id}/devices",
                "Add many members.",
                schema::<wire::DeviceRefs>,
                |p| Ok(Self { group: p.path("id"), devices: p.names("devEuis")? }),
            )
            .example(r#"{"devEuis": ["70b3d57ed0001234"]}"#),
        ]
    }

    async fn handle(cx: RequestContext, Self { group, devices }: Self) -> Handled<Self> {
        let id = cx.group_to_change(&group)?.id;
        commit(&cx, MulticastCommand::AddDevices(id, cx.dev_euis(&devices)?)).await
    }
}

/// Remove devices from a multicast group.
#[derive(Clone, Debug)]
pub struct RemoveMulticastDevices {
    /// ID or name of the group.
    pub group: String,
    /// DevEUIs or names of the devices.
    pub devices: Vec<String>,
}

impl Endpoint for RemoveMulticastDevices {
    type Response = Empty;
    const KIND: Kind = Kind::Write;
    const ACCESS: Access = Access::PerObject;

    fn routes() -> Vec<Binding<Self>> {
        vec![
            delete("/api/multicast-groups/{id}/devices/{devEui}", "Remove a member.", |p| {
                Ok(Self { group: p.path("id"), devices: vec![p.path("devEui")] })
            }),
            post(
                "/api/v1/multicast-groups/{id}/devices/remove",
                "Remove many members.",
                schema::<wire::DeviceRefs>,
                |p| Ok(Self { group: p.path("id"), devices: p.names("devEuis")? }),
            ),
        ]
    }

    async fn handle(cx: RequestContext, Self { group, devices }: Self) -> Handled<Self> {
        let id = cx.group_to_change(&group)?.id;
        commit(&cx, MulticastCommand::RemoveDevices(id, cx.dev_euis(&devices)?)).await
    }
}

/// Let a gateway send for a multicast group.
#[derive(Clone, Debug)]
pub struct AddMulticastGateway {
    /// ID or name of the group.
    pub group: String,
    /// EUI or name of the gateway.
    pub gateway: String,
}

impl Endpoint for AddMulticastGateway {
    type Response = Empty;
    const KIND: Kind = Kind::Write;
    const ACCESS: Access = Access::PerObject;

    fn routes() -> Vec<Binding<Self>> {
        vec![
            post(
                "/api/multicast-groups/{id}/gateways",
                "Add a gateway. Without any, the server chooses them.",
                schema::<wire::GatewayRef>,
                |p| Ok(Self { group: p.path("id"), gateway: p.part("gatewayId")? }),
            )
            .example(r#"{"gatewayId": "0016c001ff10a235"}"#),
        ]
    }

    async fn handle(cx: RequestContext, Self { group, gateway }: Self) -> Handled<Self> {
        let id = cx.group_to_change(&group)?.id;
        commit(&cx, MulticastCommand::AddGateways(id, cx.gateway_ids(&[gateway])?)).await
    }
}

/// Remove a gateway from a multicast group.
#[derive(Clone, Debug)]
pub struct RemoveMulticastGateway {
    /// ID or name of the group.
    pub group: String,
    /// EUI or name of the gateway.
    pub gateway: String,
}

impl Endpoint for RemoveMulticastGateway {
    type Response = Empty;
    const KIND: Kind = Kind::Write;
    const ACCESS: Access = Access::PerObject;

    fn routes() -> Vec<Binding<Self>> {
        vec![delete("/api/multicast-groups/{id}/gateways/{gatewayId}", "Remove a gateway.", |p| {
            Ok(Self { group: p.path("id"), gateway: p.path("gatewayId") })
        })]
    }

    async fn handle(cx: RequestContext, Self { group, gateway }: Self) -> Handled<Self> {
        let id = cx.group_to_change(&group)?.id;
        commit(&cx, MulticastCommand::RemoveGateways(id, cx.gateway_ids(&[gateway])?)).await
    }
}

/// Show what a multicast group has sent, and whom it reaches.
#[derive(Clone, Debug)]
pub struct GetMulticastStatus(pub String);

impl Endpoint for GetMulticastStatus {
    type Response = wire::MulticastStatus;
    const KIND: Kind = Kind::List;
    const ACCESS: Access = Access::PerObject;

    fn routes() -> Vec<Binding<Self>> {
        vec![get(
            "/api/v1/multicast-groups/{id}/status",
            "What the group has sent, its gateways, and the members that they do not reach.",
            |p| Ok(Self(p.path("id"))),
        )]
    }

    async fn handle(cx: RequestContext, Self(id): Self) -> Handled<Self> {
        let (state, group) = (&cx.state, cx.multicast_group(&id)?);
        let (coverage, queue) = (state.multicast_coverage(group), &group.queue);
        let gateway = |(id, device_count): (GatewayEui, u32)| {
            let visible = state.gateway(id).filter(|one| cx.rights(one.tenant_id).read);
            let name = visible.map(|one| one.name.clone()).unwrap_or_default();
            wire::MulticastGateway { gateway_id: id.to_string(), name, device_count }
        };
        let texts = |(dev_eui, why): &(DevEui, Unreached)| (dev_eui.to_string(), why.to_string());
        let (uncovered, uncovered_reasons) =
            coverage.unreached.iter().take(UNCOVERED_MAX).map(texts).unzip();
        let (last_error_at, last_error) = queue.last_error.clone().unzip();
        Ok(wire::MulticastStatus {
            device_count: counted(state.multicast_members(group.id).count()),
            queued: queue.len,
            sent: queue.sent + queue.partly_sent,
            partly_sent: queue.partly_sent,
            dropped: queue.dropped,
            last_sent_at: queue.last_sent_at,
            last_error: last_error.unwrap_or_default(),
            last_error_at,
            has_own_gateways: !group.gateways.is_empty(),
            gateways: coverage.cover().into_iter().map(gateway).collect(),
            uncovered_count: counted(coverage.unreached.len()),
            uncovered,
            uncovered_reasons,
            max_payload_size: state.multicast_payload_max(group).into(),
            fuota_deployment_id: group.deployment.map(|id| id.to_string()).unwrap_or_default(),
            can_change: group.deployment.is_none() && cx.rights_in(group.application_id).devices,
        })
    }
}
