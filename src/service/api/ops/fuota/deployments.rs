//! Operations on firmware deployments. ChirpStack has them only in gRPC, so the routes are Tern's.
//!
//! Source: `api/proto/api/fuota.proto` of chirpstack/chirpstack.

use clock::WallTime;
use sha2::{Digest as _, Sha256};
use store::fuota::{Deployment, FuotaCommand, Settings};
use store::{Command, Feature, Update};

use super::progress::progress_of;
use super::settings::{deployment_to_wire, settings_of_wire};
use crate::ApiError;
use crate::context::{RequestContext, contains, counted, created, page};
use crate::endpoint::{Access, Endpoint, Handled, Kind};
use crate::http::{Binding, delete, get, post, put, schema, wrapped_as};
use crate::wire::{self, Created, Empty, List, ListQuery};

/// Create a deployment. Nothing is sent before its start.
#[derive(Clone, Debug)]
pub struct CreateFuotaDeployment(pub Box<wire::FuotaDeployment>);

impl Endpoint for CreateFuotaDeployment {
    type Response = Created;
    const KIND: Kind = Kind::Write;
    const ACCESS: Access = Access::PerObject;

    fn routes() -> Vec<Binding<Self>> {
        vec![
            post(
                "/api/fuota-deployments",
                "Make a deployment.",
                |generator| wrapped_as::<wire::FuotaDeployment>(generator, "deployment"),
                |p| Ok(Self(p.needed("deployment")?)),
            )
            .with_firmware()
            .example(
                r#"{"deployment": {"name": "firmware-2.1", "applicationId": "office",
                "deviceProfileId": "room-sensor", "multicastDr": 5, "unicastMaxRetryCount": 5,
                "fragmentationRedundancyPercentage": 25, "payload": "AQIDBA=="}}"#,
            ),
        ]
    }

    async fn handle(cx: RequestContext, Self(one): Self) -> Handled<Self> {
        let application = cx.application_to_change(&one.application_id)?;
        cx.need_feature(Feature::Fuota)?;
        let blank = Settings {
            application_id: application.id,
            device_profile_id: cx.profile(&one.device_profile_id, Some(application.tenant_id))?.id,
            ..Settings::default()
        };
        let (id, settings) = (cx.new_id(), settings_of_wire(*one, &blank)?);
        let command = Command::Fuota(Box::new(FuotaCommand::Create { id, settings }));
        cx.commit([command]).await?;
        Ok(created(id))
    }
}

/// List the deployments that the caller can see.
#[derive(Clone, Debug)]
pub struct ListFuotaDeployments(pub ListQuery);

impl Endpoint for ListFuotaDeployments {
    type Response = List<wire::FuotaDeploymentListItem>;
    const KIND: Kind = Kind::List;
    const ACCESS: Access = Access::PerObject;

    fn routes() -> Vec<Binding<Self>> {
        vec![get("/api/fuota-deployments", "List deployments.", |p| Ok(Self(p.list()?))).query(&[
            "limit",
            "offset",
            "search",
            "tenantId",
            "applicationId",
        ])]
    }

    async fn handle(cx: RequestContext, Self(query): Self) -> Handled<Self> {
        let (state, applications) = (&cx.state, cx.wanted_applications(&query)?);
        let is_wanted = |one: &&Deployment| {
            applications.contains_key(&one.settings.application_id)
                && contains(&query.search, &[&one.settings.name])
        };
        let mut all: Vec<_> =
            state.fuota_deployments().map(AsRef::as_ref).filter(is_wanted).collect();
        all.sort_by_key(|one| &one.settings.name);
        let (total_count, items) = page(query.limit, query.offset, all.into_iter());
        let item = |one: &Deployment| wire::FuotaDeploymentListItem {
            id: one.id.to_string(),
            created_at: Some(one.created_at),
            updated_at: Some(one.updated_at),
            started_at: one.started_at,
            completed_at: one.completed_at,
            name: one.settings.name.clone(),
            application_id: one.settings.application_id.to_string(),
            application_name: applications[&one.settings.application_id].name.clone(),
            progress: progress_of(state, one),
        };
        Ok(List { total_count, result: items.into_iter().map(item).collect() })
    }
}

/// Show one deployment with its progress.
#[derive(Clone, Debug)]
pub struct GetFuotaDeployment {
    /// ID or name of the deployment.
    pub id: String,
    /// Whether to leave out the image.
    pub without_payload: bool,
}

impl Endpoint for GetFuotaDeployment {
    type Response = wire::FuotaDeploymentDetails;
    const KIND: Kind = Kind::List;
    const ACCESS: Access = Access::PerObject;

    fn routes() -> Vec<Binding<Self>> {
        vec![
            get("/api/fuota-deployments/{id}", "One deployment, with its progress.", |p| {
                Ok(Self { id: p.path("id"), without_payload: p.flag("withoutPayload")? })
            })
            .query(&["withoutPayload"]),
        ]
    }

    async fn handle(cx: RequestContext, Self { id, without_payload }: Self) -> Handled<Self> {
        let (state, one) = (&cx.state, cx.deployment(&id)?);
        let can_change = cx.rights_in(one.settings.application_id).devices;
        Ok(wire::FuotaDeploymentDetails {
            deployment: deployment_to_wire(state, one, can_change && !without_payload),
            created_at: Some(one.created_at),
            updated_at: Some(one.updated_at),
            started_at: one.started_at,
            completed_at: one.completed_at,
            progress: progress_of(state, one),
            payload_size: counted(one.settings.payload.len()),
            payload_sha256: hex::encode(Sha256::digest(&one.settings.payload)),
            can_change,
        })
    }
}

/// Change a deployment before its start. The second field is `ifUpdatedAt`.
#[derive(Clone, Debug)]
pub struct UpdateFuotaDeployment(pub Box<wire::FuotaDeployment>, pub Option<WallTime>);

impl Endpoint for UpdateFuotaDeployment {
    type Response = Empty;
    const KIND: Kind = Kind::Write;
    const ACCESS: Access = Access::PerObject;

    fn routes() -> Vec<Binding<Self>> {
        vec![
            put(
                "/api/fuota-deployments/{id}",
                "Change a deployment before its start.",
                |generator| wrapped_as::<wire::FuotaDeployment>(generator, "deployment"),
                |p| {
                    let set = |one: &mut wire::FuotaDeployment, id| one.id = id;
                    Ok(Self(Box::new(p.with_path("deployment", "id", set)?), p.if_updated_at()?))
                },
            )
            .with_firmware()
            .query(&["ifUpdatedAt"]),
        ]
    }

    async fn handle(cx: RequestContext, Self(one, version): Self) -> Handled<Self> {
        let old = cx.deployment_to_change(&one.id)?;
        let Settings { application_id, device_profile_id, .. } = old.settings;
        cx.check_same_application(&one.application_id, application_id)?;
        let (profile, tenant) = (&one.device_profile_id, cx.state.tenant_of(application_id));
        if !profile.is_empty() && cx.profile(profile, tenant)?.id != device_profile_id {
            return Err(ApiError::invalid("deviceProfileId", "this cannot be changed"));
        }
        let settings = settings_of_wire(*one, &old.settings)?;
        cx.commit([cx.update_command(Update::Deployment(old.id, Box::new(settings)), version)?])
            .await
    }
}

/// Delete a deployment. If it runs, it stops.
#[derive(Clone, Debug)]
pub struct DeleteFuotaDeployment(pub String);

impl Endpoint for DeleteFuotaDeployment {
    type Response = Empty;
    const KIND: Kind = Kind::Write;
    const ACCESS: Access = Access::PerObject;

    fn routes() -> Vec<Binding<Self>> {
        vec![delete("/api/fuota-deployments/{id}", "Stop and delete a deployment.", |p| {
            Ok(Self(p.path("id")))
        })]
    }

    async fn handle(cx: RequestContext, Self(id): Self) -> Handled<Self> {
        commit(&cx, FuotaCommand::Delete(cx.deployment_to_change(&id)?.id)).await
    }
}

/// Start a deployment.
#[derive(Clone, Debug)]
pub struct StartFuotaDeployment(pub String);

impl Endpoint for StartFuotaDeployment {
    type Response = Empty;
    const KIND: Kind = Kind::Write;
    const ACCESS: Access = Access::PerObject;

    fn routes() -> Vec<Binding<Self>> {
        vec![post(
            "/api/fuota-deployments/{id}/start",
            "Start a deployment.",
            schema::<Empty>,
            |p| Ok(Self(p.path("id"))),
        )]
    }

    async fn handle(cx: RequestContext, Self(id): Self) -> Handled<Self> {
        commit(&cx, FuotaCommand::Start(cx.deployment_to_change(&id)?.id)).await
    }
}

pub(super) async fn commit(cx: &RequestContext, command: FuotaCommand) -> Result<Empty, ApiError> {
    cx.commit([Command::Fuota(Box::new(command))]).await
}
