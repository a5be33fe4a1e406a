//! Shows how long a firmware deployment takes, and how far it and its devices are.

use mac::multicast::MulticastChannel;
use store::State;
use store::fuota::{Deployment, DeploymentDevice, DeviceState, Job, StatusRequest};
use store::model::DeviceKeys;

use crate::ApiError;
use crate::context::RequestContext;
use crate::endpoint::{ApiResult, endpoint};
use crate::wire;

/// Show how long a deployment takes. From its start on, the estimate stays as it was then.
#[endpoint(PerObject, List, GET "/api/fuota-deployments/{id}/estimate" {
    summary: "How long it takes without a repair round.",
    parse: |params| Ok(Self(params.path("id"))),
})]
async fn get_fuota_estimate(cx: RequestContext, id: String) -> ApiResult<wire::FuotaEstimate> {
    let (state, deployment) = (&cx.state, cx.deployment(&id)?);
    let one =
        state.fuota_estimate(deployment.id).map_err(|refusal| ApiError::refused(&refusal, 0))?;
    Ok(wire::FuotaEstimate {
        fragment_size: one.fragment_size.into(),
        fragments: one.fragments.into(),
        parity_fragments: one.parity_fragments.into(),
        gateway_count: one.gateways,
        frequency: one.frequency_hz,
        duty_cycle_permille: one.duty_cycle_permille,
        is_paced: one.is_paced,
        airtime_seconds: one.airtime.as_secs(),
        setup_seconds: one.setup.as_secs(),
        transfer_seconds: one.transfer.as_secs(),
        total_seconds: one.total().as_secs(),
        warnings: warnings(state, deployment),
    })
}

/// List the jobs of a deployment.
#[endpoint(PerObject, Read, GET "/api/fuota-deployments/{id}/jobs" {
    summary: "The jobs so far.",
    parse: |params| Ok(Self(params.path("id"))),
})]
async fn list_fuota_jobs(cx: RequestContext, id: String) -> ApiResult<wire::FuotaJobs> {
    let job = |one: &Job| wire::FuotaJob {
        job: one.kind.name().to_owned(),
        created_at: Some(one.created_at),
        completed_at: one.completed_at,
        max_retry_count: one.max_retry_count.into(),
        attempt_count: one.attempt_count.into(),
        scheduler_run_after: Some(one.scheduler_run_after),
        warning_msg: one.warning.to_string(),
        error_msg: one.error.to_string(),
    };
    let jobs = cx.deployment(&id)?.jobs.iter().map(job).collect();
    Ok(wire::FuotaJobs { jobs })
}

fn warnings(state: &State, deployment: &Deployment) -> Vec<String> {
    let one = &deployment.settings;
    let profile = state.device_profile(one.device_profile_id);
    let Some(profile) = profile.filter(|_| deployment.completed_at.is_none()) else {
        return Vec::new();
    };
    let channel = MulticastChannel {
        region: profile.mac.region.clone(),
        dr: one.dr,
        frequency_hz: one.frequency_hz,
        ping_slot_periodicity: one.is_class_b.then_some(one.ping_slot_periodicity),
    };
    let gateways = deployment.gateways.keys().copied().collect();
    let devices = state.fuota_devices(deployment.id).map(|device| device.dev_eui);
    let unreached = state.coverage_of(one.application_id, &channel, &gateways, devices).unreached;
    let mut all = Vec::new();
    if let Some((dev_eui, why)) = unreached.first() {
        all.push(format!("devices out of reach: {}, such as {dev_eui}: {why}", unreached.len()));
    }
    let is_1_1 = profile.mac.mac_version.is_1_1();
    let has_key = |keys: &DeviceKeys| {
        if is_1_1 { keys.app_key.is_some() } else { keys.gen_app_key.is_some() }
    };
    let devices = state.fuota_devices(deployment.id).filter_map(|it| state.device(it.dev_eui));
    let mut keyless = devices.filter(|device| !device.keys.as_ref().is_some_and(has_key));
    if let Some(first) = keyless.next() {
        let (key, count) = (if is_1_1 { "AppKey" } else { "GenAppKey" }, 1 + keyless.count());
        all.push(format!("devices without {key}: {count}, such as {}", first.dev_eui));
    }
    if profile.app_layer.is_none_or(|packages| packages.ts003.is_none()) {
        all.push("the profile has no TS003: the devices must get the time in another way".into());
    }
    if one.status_request == StatusRequest::NoRequest {
        all.push("without a status request, losses are neither noticed nor repaired".into());
    }
    all
}

pub(super) fn progress_of(state: &State, one: &Deployment) -> wire::FuotaProgress {
    let progress = state.fuota_progress(one);
    let name = match (one.started_at, one.completed_at) {
        (None, _) => "CREATED",
        (Some(_), None) => "RUNNING",
        (Some(_), Some(_)) if progress.devices_completed == 0 => "FAILED",
        (Some(_), Some(_)) => "COMPLETED",
    };
    let running = one.jobs.iter().find(|job| job.completed_at.is_none());
    let failed = one.jobs.iter().find(|job| !job.error.is_empty());
    wire::FuotaProgress {
        state: name.to_owned(),
        job: running.map_or("", |job| job.kind.name()).to_owned(),
        round: progress.round.into(),
        device_count: progress.devices,
        devices_set_up: progress.devices_set_up,
        devices_completed: progress.devices_completed,
        devices_failed: progress.devices_failed,
        fragments_sent: progress.fragments_sent,
        fragments_total: progress.fragments_total,
        session_starts_at: progress.session_starts_at,
        expected_end_at: progress.expected_end_at,
        error_msg: failed.map(|job| job.error.to_string()).unwrap_or_default(),
    }
}

pub(super) fn device_to_wire(
    state: &State,
    deployment: &Deployment,
    one: &DeploymentDevice,
) -> wire::FuotaDevice {
    use DeviceState as S;
    let step = deployment.device_state(one);
    let summary = match step {
        S::Pending => "WAITING",
        S::McGroupSetup | S::FragSessionSetup | S::McSession | S::Ready => "SETUP",
        S::Receiving | S::FragStatus | S::Incomplete => "RECEIVING",
        S::Completed => "COMPLETED",
        S::Failed => "FAILED",
    };
    wire::FuotaDevice {
        fuota_deployment_id: deployment.id.to_string(),
        dev_eui: one.dev_eui.to_string(),
        created_at: Some(one.created_at),
        completed_at: one.completed_at,
        mc_group_setup_completed_at: one.mc_group_setup_completed_at,
        mc_session_completed_at: one.mc_session_completed_at,
        frag_session_setup_completed_at: one.frag_session_setup_completed_at,
        frag_status_completed_at: one.frag_status_completed_at,
        error_msg: one.error.to_string(),
        name: state.device(one.dev_eui).map(|device| device.name.clone()).unwrap_or_default(),
        state: summary.to_owned(),
        step: step.name().to_owned(),
        fragments_received: one.fragments_received.map(u32::from),
        fragments_missing: one.fragments_missing.map(u32::from),
    }
}
