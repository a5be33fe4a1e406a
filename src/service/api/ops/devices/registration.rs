//! Operations on the registration of devices.

use clock::WallTime;
use lorawan::{DevEui, JoinEui};
use store::model::{Device, DeviceStatus};
use store::{Command, Put, Update};

use super::class::class_name;
use crate::ApiError;
use crate::context::{RequestContext, check_text, checked_name, denied, parse_eui};
use crate::endpoint::{ApiResult, endpoint};
use crate::http::wrapped;
use crate::secret_variables;
use crate::wire::{self, Empty};

/// Register a device.
#[endpoint(PerObject, Write, POST "/api/devices" {
    summary: "Register a device.",
    body: wrapped::<wire::Device>,
    example: r#"{"device": {"devEui": "70b3d57ed0001234", "name": "room-5",
                "applicationId": "office", "deviceProfileId": "room-sensor",
                "tags": {"floor": "2"}}}"#,
    parse: |params| Ok(Self(params.needed("device")?)),
})]
async fn create_device(cx: RequestContext, device: wire::Device) -> ApiResult<Empty> {
    let dev_eui: DevEui = parse_eui("devEui", &device.dev_eui)?;
    let value = cx.device_of_wire(dev_eui, device);
    // Only a caller who could register it learns that it is taken.
    let is_denied = matches!(value, Err(ApiError::PermissionDenied(_) | ApiError::NotFound(_)));
    if cx.state.device(dev_eui).is_some() && !is_denied {
        let text = format!("device {dev_eui} is registered already");
        return Err(ApiError::AlreadyExists(text));
    }
    cx.commit([Command::PutDevice(Box::new(Put { must_exist: Some(false), value: value? }))]).await
}

/// Show one device, by DevEUI or name.
#[endpoint(PerObject, Read, GET "/api/devices/{devEui}" {
    summary: "One device.",
    parse: |params| Ok(Self(params.path("devEui"))),
})]
async fn get_device(cx: RequestContext, id: String) -> ApiResult<wire::DeviceDetails> {
    let (one, rights) = cx.device(&id)?;
    let profile = &cx.profile_of(one)?.mac;
    Ok(wire::DeviceDetails {
        device: wire::Device {
            dev_eui: one.dev_eui.to_string(),
            name: one.name.clone(),
            description: one.description.clone(),
            application_id: one.application_id.to_string(),
            device_profile_id: one.device_profile_id.to_string(),
            skip_fcnt_check: one.skip_f_cnt_check,
            is_disabled: one.is_disabled,
            variables: secret_variables::shown(&one.variables, rights.devices),
            tags: one.tags.clone(),
            join_eui: shown_join_eui(one).to_string(),
        },
        created_at: Some(one.created_at),
        updated_at: Some(one.updated_at),
        last_seen_at: cx.state.last_seen_at(one),
        device_status: one.status.map(status_to_wire),
        class_enabled: class_name(one.sessions.current(), profile),
    })
}

/// Change the registration of a device.
/// `version` is `ifUpdatedAt`.
#[endpoint(PerObject, Write, PUT "/api/devices/{devEui}" {
    summary: "Change a device.",
    body: wrapped::<wire::Device>,
    query: &["ifUpdatedAt"],
    parse: |params| {
        let set = |device: &mut wire::Device, id| device.dev_eui = id;
        Ok(Self(params.with_path("device", "devEui", set)?, params.if_updated_at()?))
    },
})]
async fn update_device(
    cx: RequestContext,
    device: wire::Device,
    version: Option<WallTime>,
) -> ApiResult<Empty> {
    let old = cx.device_to_change(&device.dev_eui)?;
    let mut value = cx.device_of_wire(old.dev_eui, device)?;
    // If a device is registered without a JoinEUI, the API reports the JoinEUI that the device
    // last sent. API clients often read a device, edit one field and write all fields back,
    // including the JoinEUI. If a client only echoes the reported JoinEUI, do not save that
    // value as the device's registered JoinEUI.
    if old.join_eui.is_none() && value.join_eui == old.last_join_eui {
        value.join_eui = None;
    }
    let update = Update::Device(Box::new(Put { must_exist: Some(true), value }));
    cx.commit([cx.update_command(update, version)?]).await
}

/// Delete a device.
#[endpoint(PerObject, Write, DELETE "/api/devices/{devEui}" {
    summary: "Delete a device.",
    parse: |params| Ok(Self(params.path("devEui"))),
})]
async fn delete_device(cx: RequestContext, id: String) -> ApiResult<Empty> {
    cx.commit([Command::DeleteDevice(cx.device_to_change(&id)?.dev_eui)]).await
}

impl RequestContext {
    /// Builds a device record from the fields of an API request. Resolves application and device
    /// profile names to IDs, and checks the caller's permissions.
    pub(crate) fn device_of_wire(&self, dev_eui: DevEui, one: wire::Device) -> ApiResult<Device> {
        check_text(&one.description, &[("tags", &one.tags), ("variables", &one.variables)])?;
        let application = self.application(&one.application_id)?;
        if !self.rights_in(application.id).devices {
            return Err(denied("a device administrator"));
        }
        let profile = self.profile(&one.device_profile_id, Some(application.tenant_id))?;
        let name = if one.name.trim().is_empty() { dev_eui.to_string() } else { one.name };
        let join_eui = match one.join_eui.as_str() {
            "" => None,
            text => Some(parse_eui::<JoinEui>("joinEui", text)?),
        };
        Ok(Device {
            dev_eui,
            application_id: application.id,
            device_profile_id: profile.id,
            name: checked_name("name", &name)?,
            description: one.description,
            join_eui: join_eui.filter(|eui| *eui != JoinEui::default()),
            skip_f_cnt_check: one.skip_fcnt_check,
            is_disabled: one.is_disabled,
            variables: one.variables,
            tags: one.tags,
            ..Default::default()
        })
    }
}

/// Returns the JoinEUI that the API shows for a device. The registered JoinEUI takes precedence
/// over the JoinEUI that the device last sent. If the device has no known JoinEUI, the result is
/// all zeros.
fn shown_join_eui(device: &Device) -> JoinEui {
    device.join_eui.or(device.last_join_eui).unwrap_or_default()
}

pub(super) fn status_to_wire(status: DeviceStatus) -> wire::DeviceStatus {
    wire::DeviceStatus {
        margin: status.margin_db.into(),
        external_power_source: status.battery == 0,
        battery_level: match status.battery {
            0 => 0.0,
            255 => -1.0,
            battery => f64::from(integration::event_json::battery_percent(battery)),
        },
    }
}
