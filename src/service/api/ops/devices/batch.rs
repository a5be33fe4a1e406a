//! Operations that move or delete a batch of devices. Each device is checked by itself, and the
//! response names those that are refused. The others are changed by one log entry: all or none.

use lorawan::DevEui;
use store::limits::DEVICE_BATCH_MAX;
use store::model::{Application, Device, DeviceProfile};
use store::{Command, Id, State};

use crate::ApiError;
use crate::context::{RequestContext, counted, denied};
use crate::endpoint::{ApiResult, endpoint};
use crate::http::schema;
use crate::wire::{self, BatchReport};

/// Give many devices another application, another device profile, or both.
#[endpoint(PerObject, Write, POST "/api/v1/devices/move-many" {
    summary: "Give up to 256 devices another application or profile.",
    body: schema::<wire::DevicesMove>,
    example: r#"{"devEuis": ["70b3d57ed0001234"], "applicationId": "office", "dryRun": true}"#,
    parse: |params| Ok(Self(params.whole()?)),
})]
async fn move_devices(cx: RequestContext, request: wire::DevicesMove) -> ApiResult<BatchReport> {
    cx.check_batch(&request.dev_euis)?;
    let state = &cx.state;
    let application = match request.application_id.as_str() {
        "" => None,
        text => Some(cx.application(text)?),
    };
    let tenant = application.map(|one| one.tenant_id);
    let profile = match request.device_profile_id.as_str() {
        "" => None,
        text => Some(cx.profile(text, tenant)?),
    };
    if application.is_none() && profile.is_none() {
        let why = "say where the devices go: an application, a device profile, or both";
        return Err(ApiError::invalid("applicationId", why));
    }
    let source = cx.source_of(&request.from_application_id)?;
    let changes = |one: &Device| {
        if moves(state, one, application, profile)? { is_in(one, source) } else { Ok(false) }
    };
    let (devices, mut report) = cx.sort_batch(&request.dev_euis, request.dry_run, changes);
    report.warnings = application.map(|new| cx.left_behind(&devices, new)).unwrap_or_default();
    let (application_id, device_profile_id) =
        (application.map(|one| one.id), profile.map(|one| one.id));
    finish(&cx, Command::MoveDevices { devices, application_id, device_profile_id }, report).await
}

/// Delete many devices.
#[endpoint(PerObject, Write, POST "/api/v1/devices/delete-many" {
    summary: "Delete up to 256 devices.",
    body: schema::<wire::DevicesDelete>,
    example: r#"{"devEuis": ["70b3d57ed0001234"], "dryRun": true}"#,
    parse: |params| Ok(Self(params.whole()?)),
})]
async fn delete_devices(
    cx: RequestContext,
    request: wire::DevicesDelete,
) -> ApiResult<BatchReport> {
    cx.check_batch(&request.dev_euis)?;
    let source = cx.source_of(&request.from_application_id)?;
    let changes = |one: &Device| is_in(one, source);
    let (devices, report) = cx.sort_batch(&request.dev_euis, request.dry_run, changes);
    finish(&cx, Command::DeleteDeviceBatch(devices), report).await
}

impl RequestContext {
    /// Checks what concerns the batch as a whole. A dry run fails here, too, if the batch would.
    fn check_batch(&self, names: &[String]) -> ApiResult<()> {
        let state = &self.state;
        if !state.tenants().any(|one| self.manages_devices(one.id)) {
            return Err(denied("a device administrator"));
        }
        if !(1..=DEVICE_BATCH_MAX).contains(&names.len()) {
            let why = format!("1 to {DEVICE_BATCH_MAX} devices at once, not {}", names.len());
            return Err(ApiError::invalid("devEuis", why));
        }
        Ok(())
    }

    /// Returns the application to which a batch is limited, if it names one.
    fn source_of(&self, text: &str) -> ApiResult<Option<Id>> {
        if text.is_empty() { Ok(None) } else { Ok(Some(self.application(text)?.id)) }
    }

    /// Returns the devices to change, each with its application, and the report about all.
    ///
    /// * `changes`: says whether a device would change, or why it must stay as it is.
    fn sort_batch(
        &self,
        names: &[String],
        dry_run: bool,
        changes: impl Fn(&Device) -> Result<bool, String>,
    ) -> (Vec<(DevEui, Id)>, BatchReport) {
        let mut devices = Vec::new();
        let mut report = BatchReport { dry_run, ..BatchReport::default() };
        for name in names {
            let found = self.device_to_change(name).map_err(|error| error.to_string());
            match found.and_then(|one| changes(one).map(|yes| (one, yes))) {
                Err(reason) => {
                    report.refused.push(wire::RefusedDevice { dev_eui: name.clone(), reason });
                }
                Ok((one, true)) if !devices.contains(&(one.dev_eui, one.application_id)) => {
                    devices.push((one.dev_eui, one.application_id));
                    report.changed += 1;
                    report.activated += u32::from(is_activated(one));
                    report.queued += counted(one.queue.len());
                }
                Ok(_) => report.unchanged += 1,
            }
        }
        (devices, report)
    }
}

async fn finish(
    cx: &RequestContext,
    command: Command,
    report: BatchReport,
) -> ApiResult<BatchReport> {
    if !report.dry_run && report.changed > 0 {
        cx.commit([command]).await?;
    }
    Ok(report)
}

/// Refuses a device that is not in the application `source`.
fn is_in(device: &Device, source: Option<Id>) -> Result<bool, String> {
    if source.is_some_and(|id| id != device.application_id) {
        return Err("it is in another application by now".to_owned());
    }
    Ok(true)
}

/// A device that has joined counts as activated before its first uplink, too.
pub(crate) fn is_activated(device: &Device) -> bool {
    !device.sessions.is_empty()
}

/// Checks that `device` can keep its session with the profile `new`. The channels and receive
/// windows of a session mean nothing in another region.
pub(crate) fn check_region(
    state: &State,
    device: &Device,
    new: &DeviceProfile,
) -> Result<(), String> {
    if let Some(old) = state.device_profile(device.device_profile_id)
        && new.mac.region != old.mac.region
        && is_activated(device)
    {
        let (old, new) = (&old.mac.region, &new.mac.region);
        return Err(format!(
            "it is activated in {old}, and the profile is for {new}: deactivate it first"
        ));
    }
    Ok(())
}

/// Returns whether a move changes `device`.
///
/// * Errors: the reason why the device cannot go there.
fn moves(
    state: &State,
    device: &Device,
    application: Option<&Application>,
    profile: Option<&DeviceProfile>,
) -> Result<bool, String> {
    let tenant = state.tenant_of(device.application_id);
    if application.is_some_and(|new| Some(new.tenant_id) != tenant) {
        return Err("the application belongs to another tenant than the device".to_owned());
    }
    if profile.is_some_and(|new| new.tenant_id.is_some() && new.tenant_id != tenant) {
        return Err("the device profile belongs to another tenant than the device".to_owned());
    }
    if let Some(new) = profile {
        check_region(state, device, new)?;
    }
    Ok(application.is_some_and(|new| new.id != device.application_id)
        || profile.is_some_and(|new| new.id != device.device_profile_id))
}
