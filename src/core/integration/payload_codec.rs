//! Finds out how a payload of a device is decoded or encoded.

use std::sync::Arc;

use bytes::Bytes;
use clock::WallTime;
use codec::{Input, Job, Output, Quota, Report, Scope, Task, cayenne_lpp};
use store::model::{Device, PayloadCodec, Tags};
use store::{DeviceInfo, Event, EventRecord, Id, State};

/// The answer to a downlink that has an `object` but no codec.
pub const NO_CODEC: &str = "the device's profile has no payload codec: give data (base64)";

/// How a task for a codec goes on.
#[derive(Debug)]
pub enum Step {
    /// The codec is built in, and has answered.
    Done(Report),
    /// A script must run, outside the node's loop.
    Script(Box<Job>),
}

impl Step {
    /// Counts a script's time against the quota of a tenant, if it has one.
    #[must_use]
    pub fn within_quota(mut self, state: &State, tenant: Id) -> Self {
        let ms_per_minute = state.quotas(tenant).codec_ms_per_minute;
        if let Self::Script(job) = &mut self {
            job.quota = (ms_per_minute > 0).then_some(Quota { tenant: tenant.0, ms_per_minute });
        }
        self
    }

    fn of_device(mut self, state: &State, tenant: Id, dev_eui: lorawan::DevEui) -> Self {
        if let Self::Script(job) = &mut self {
            job.device = Some(dev_eui.to_be_bytes());
        }
        self.within_quota(state, tenant)
    }
}

/// Begins a task with the codec of a device; `None` if it has none.
#[must_use]
pub fn begin_for(state: &State, device: &Device, task: Task, at: WallTime) -> Option<Step> {
    let codec = codec_of(state, device)?;
    let tenant = state.application(device.application_id)?.tenant_id.0;
    let scope = Scope::Profile { tenant, profile: device.device_profile_id.0 };
    let step = begin(codec, scope, task, &device.variables, at);
    Some(step.of_device(state, Id(tenant), device.dev_eui))
}

/// Begins to decode the payload of an `up` event with the codec that its device has now. If the
/// device was deleted meanwhile, the profile that the event names counts.
#[must_use]
pub fn begin_for_event(state: &State, record: &EventRecord) -> Option<Step> {
    let Event::Up(up) = &record.event else { return None };
    let f_port = up.f_port.filter(|_| up.join_server.is_none())?;
    let task = Task::Decode { bytes: up.data.to_vec(), f_port };
    let DeviceInfo { dev_eui, tenant_id, device_profile_id, .. } = *record.device;
    let is_same = |one: &&Device| state.tenant_of(one.application_id) == Some(tenant_id);
    if let Some(device) = state.device(dev_eui).filter(is_same) {
        return begin_for(state, device, task, record.time);
    }
    let codec = state.device_profile(device_profile_id)?.codec.as_ref()?;
    let scope = Scope::Profile { tenant: tenant_id.0, profile: device_profile_id.0 };
    Some(begin(codec, scope, task, &Tags::new(), record.time).of_device(state, tenant_id, dev_eui))
}

/// Returns the codec of a device's profile.
#[must_use]
pub fn codec_of<'a>(state: &'a State, device: &Device) -> Option<&'a PayloadCodec> {
    state.device_profile(device.device_profile_id)?.codec.as_ref()
}

/// Begins a task. A script's clock shows `at`.
#[must_use]
pub fn begin(
    codec: &PayloadCodec,
    scope: Scope,
    task: Task,
    variables: &Tags,
    at: WallTime,
) -> Step {
    match codec {
        PayloadCodec::CayenneLpp => Step::Done(cayenne_lpp::run(&task)),
        PayloadCodec::JavaScript(script) => {
            let (variables, unix_ms) = (variables.clone(), at.unix_micros() / 1_000);
            let input = Input { task, variables, unix_ms };
            Step::Script(Box::new(Job {
                scope,
                script: Arc::clone(script),
                input,
                device: None,
                is_urgent: false,
                quota: None,
            }))
        }
    }
}

/// Returns the port and the payload of a downlink. The codec's port wins over the `given` one.
pub fn downlink_of(report: Report, given: Option<u8>) -> Result<(u8, Bytes), String> {
    let Output::Payload { bytes, f_port } = report.into_result()? else {
        return Err("the codec has made no payload".to_owned());
    };
    let f_port = f_port.or(given).ok_or("neither the downlink nor the codec names an fPort")?;
    Ok((f_port, bytes.into()))
}
