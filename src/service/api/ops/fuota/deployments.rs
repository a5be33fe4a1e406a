//! Operations on firmware deployments. ChirpStack has them only in gRPC, so the routes are Tern's.
//!
//! Source: `api/proto/api/fuota.proto` of chirpstack/chirpstack.

use clock::WallTime;
use sha2::{Digest as _, Sha256};
use store::fuota::{Deployment, FuotaCommand, Settings};
use store::{Command, Update};

use super::progress::progress_of;
use super::settings::{deployment_to_wire, settings_of_wire};
use crate::ApiError;
use crate::context::{RequestContext, contains, counted, created, page_by_name};
use crate::endpoint::{ApiResult, endpoint};
use crate::http::{schema, wrapped_as};
use crate::wire::{self, Created, Empty, List, ListQuery};

/// Create a deployment. Nothing is sent before its start.
#[endpoint(PerObject, Write, POST "/api/fuota-deployments" {
    summary: "Make a deployment.",
    body: |generator| wrapped_as::<wire::FuotaDeployment>(generator, "deployment"),
    has_firmware: true,
    example: r#"{"deployment": {"name": "firmware-2.1", "applicationId": "office",
                "deviceProfileId": "room-sensor", "multicastDr": 5, "unicastMaxRetryCount": 5,
                "fragmentationRedundancyPercentage": 25, "payload": "AQIDBA=="}}"#,
    parse: |params| Ok(Self(params.needed("deployment")?)),
})]
async fn create_fuota_deployment(
    cx: RequestContext,
    deployment: Box<wire::FuotaDeployment>,
) -> ApiResult<Created> {
    let application = cx.application_to_change(&deployment.application_id)?;
    let blank = Settings {
        application_id: application.id,
        device_profile_id: cx
            .profile(&deployment.device_profile_id, Some(application.tenant_id))?
            .id,
        ..Settings::default()
    };
    let (id, settings) = (cx.new_id(), settings_of_wire(*deployment, &blank)?);
    let command = Command::Fuota(Box::new(FuotaCommand::Create { id, settings }));
    cx.commit([command]).await?;
    Ok(created(id))
}

/// List the deployments that the caller can see.
#[endpoint(PerObject, List, GET "/api/fuota-deployments" {
    summary: "List deployments.",
    query: &["limit", "offset", "search", "tenantId", "applicationId"],
    parse: |params| Ok(Self(params.list()?)),
})]
async fn list_fuota_deployments(
    cx: RequestContext,
    query: ListQuery,
) -> ApiResult<List<wire::FuotaDeploymentListItem>> {
    let (state, applications) = (&cx.state, cx.wanted_applications(&query)?);
    let is_wanted = |one: &&Deployment| {
        applications.contains_key(&one.settings.application_id)
            && contains(&query.search, &[&one.settings.name])
    };
    let all = state.fuota_deployments().map(AsRef::as_ref).filter(is_wanted);
    let (total_count, items) = page_by_name(&query, all, |one| &one.settings.name);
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

/// Show one deployment with its progress.
#[derive(Clone, Debug)]
pub struct GetFuotaDeployment {
    /// ID or name of the deployment.
    pub id: String,
    /// Whether to leave out the image.
    pub without_payload: bool,
}

#[endpoint(PerObject, List, GET "/api/fuota-deployments/{id}" {
    summary: "One deployment, with its progress.",
    query: &["withoutPayload"],
    parse: |params| {
        Ok(Self { id: params.path("id"), without_payload: params.flag("withoutPayload")? })
    },
})]
async fn get_fuota_deployment(
    cx: RequestContext,
    call: GetFuotaDeployment,
) -> ApiResult<wire::FuotaDeploymentDetails> {
    let GetFuotaDeployment { id, without_payload } = call;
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

/// Change a deployment before its start. `version` is `ifUpdatedAt`.
#[endpoint(PerObject, Write, PUT "/api/fuota-deployments/{id}" {
    summary: "Change a deployment before its start.",
    body: |generator| wrapped_as::<wire::FuotaDeployment>(generator, "deployment"),
    has_firmware: true,
    query: &["ifUpdatedAt"],
    parse: |params| {
        let set = |deployment: &mut wire::FuotaDeployment, id| deployment.id = id;
        Ok(Self(Box::new(params.with_path("deployment", "id", set)?), params.if_updated_at()?))
    },
})]
async fn update_fuota_deployment(
    cx: RequestContext,
    deployment: Box<wire::FuotaDeployment>,
    version: Option<WallTime>,
) -> ApiResult<Empty> {
    let old = cx.deployment_to_change(&deployment.id)?;
    let Settings { application_id, device_profile_id, .. } = old.settings;
    cx.check_same_application(&deployment.application_id, application_id)?;
    let (profile, tenant) = (&deployment.device_profile_id, cx.state.tenant_of(application_id));
    if !profile.is_empty() && cx.profile(profile, tenant)?.id != device_profile_id {
        return Err(ApiError::invalid("deviceProfileId", "this cannot be changed"));
    }
    let settings = settings_of_wire(*deployment, &old.settings)?;
    cx.commit([cx.update_command(Update::Deployment(old.id, Box::new(settings)), version)?]).await
}

/// Delete a deployment. If it runs, it stops.
#[endpoint(PerObject, Write, DELETE "/api/fuota-deployments/{id}" {
    summary: "Stop and delete a deployment.",
    parse: |params| Ok(Self(params.path("id"))),
})]
async fn delete_fuota_deployment(cx: RequestContext, id: String) -> ApiResult<Empty> {
    commit(&cx, FuotaCommand::Delete(cx.deployment_to_change(&id)?.id)).await
}

/// Start a deployment.
#[endpoint(PerObject, Write, POST "/api/fuota-deployments/{id}/start" {
    summary: "Start a deployment.",
    body: schema::<Empty>,
    parse: |params| Ok(Self(params.path("id"))),
})]
async fn start_fuota_deployment(cx: RequestContext, id: String) -> ApiResult<Empty> {
    commit(&cx, FuotaCommand::Start(cx.deployment_to_change(&id)?.id)).await
}

pub(super) async fn commit(cx: &RequestContext, command: FuotaCommand) -> ApiResult<Empty> {
    cx.commit([Command::Fuota(Box::new(command))]).await
}
