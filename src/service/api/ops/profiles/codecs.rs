//! Gives a device profile its payload codec, tries a codec out, and decodes the history anew.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clock::WallTime;
use codec::{Object, Output, PAYLOAD_BYTES_MAX, Report, SCRIPT_BYTES_MAX, Scope, Task};
use integration::payload_codec;
use serde_json::Value;
use store::model::{PayloadCodec, Tags};
use store::redecode::CodecSubject;

use crate::ApiError;
use crate::context::{RequestContext, check_text, denied};
use crate::endpoint::{ApiResult, endpoint};
use crate::http::schema;
use crate::wire::{self, CodecResult, CodecTrial};

/// After so many seconds at the latest, a tenant's codecs have time again.
const QUOTA_PERIOD_S: u32 = 60;

/// Decode a payload or encode an object, to see what a codec does.
#[endpoint(PerObject, Read, POST "/api/v1/codecs/try" {
    summary: "Try a payload codec.",
    body: schema::<CodecTrial>,
    example: r#"{"payloadCodecRuntime": "CAYENNE_LPP", "fPort": 1, "data": "A2cBEA=="}"#,
    parse: |params| Ok(Self(Box::new(params.whole()?))),
})]
async fn try_codec(cx: RequestContext, trial: Box<CodecTrial>) -> ApiResult<CodecResult> {
    let state = &cx.state;
    let may = |id| cx.manages_devices(id) || state.profiles_of(id).any(|one| cx.is_granted(one));
    let own =
        || state.tenants().find(|one| may(one.id)).ok_or_else(|| denied("a device administrator"));
    let tenant = (!cx.caller.is_writing_admin()).then(own).transpose()?.map(|one| one.id);
    let named = |text: &'_ String| Some(text.clone()).filter(|text| !text.is_empty());
    let device = named(&trial.dev_eui).map(|id| cx.device_to_change(&id)).transpose()?;
    let profile = named(&trial.device_profile_id).map(|id| cx.profile(&id, None)).transpose()?;
    let profile = profile.or_else(|| state.device_profile(device?.device_profile_id));
    // A user of several tenants spends the time of the one whose device or profile it tries.
    let of_device = device.and_then(|one| state.tenant_of(one.application_id));
    let tenant = tenant.map(|first| of_device.or_else(|| profile?.tenant_id).unwrap_or(first));
    let own = codec_of_wire(&trial.payload_codec_runtime, &trial.payload_codec_script)?;
    let codec = own.as_ref().or_else(|| profile?.codec.as_ref()).ok_or_else(|| {
        let why = "name a codec, or a profile or a device that has one";
        ApiError::invalid("payloadCodecRuntime", why)
    })?;
    check_text("", &[("variables", &trial.variables)])?;
    let mut variables = device.map(|one| one.variables.clone()).unwrap_or_default();
    variables.extend(trial.variables.clone());
    let step = payload_codec::begin(codec, Scope::Trial, task_of(*trial)?, &variables, cx.now.wall);
    let Some(tenant) = tenant.filter(|id| state.quotas(*id).codec_ms_per_minute > 0) else {
        return cx.run_codec(step).await.map(result_of);
    };
    let report = cx.run_codec(step.within_quota(state, tenant)).await?;
    if report.is_busy {
        let why = "the tenant has used up its time for codecs in this minute";
        return Err(ApiError::Throttled(why.to_owned(), QUOTA_PERIOD_S));
    }
    Ok(result_of(report))
}

/// Decode a part of the history's uplinks anew, with the codecs that their devices have now.
#[endpoint(PerObject, Write, POST "/api/v1/codecs/redecode" {
    summary: "Decode the uplinks in the history anew. Repeat it with `cursor`.",
    body: schema::<wire::Redecode>,
    example: r#"{"deviceProfileId": "room-sensor", "since": "2026-11-20T12:00:00Z"}"#,
    parse: |params| Ok(Self(params.whole()?)),
})]
async fn redecode_history(
    cx: RequestContext,
    order: wire::Redecode,
) -> ApiResult<wire::RedecodeReport> {
    let (subject, since) = (cx.codec_subject(&order.subject)?, cx.past_time(order.since)?);
    cx.redecode(subject, since, &order.cursor).await
}

impl RequestContext {
    /// Errors: the caller may not manage these devices, or they have no codec.
    pub(crate) fn codec_subject(&self, given: &wire::CodecSubject) -> ApiResult<CodecSubject> {
        let state = &self.state;
        let (subject, profile) = match (&*given.device_profile_id, &*given.dev_eui) {
            ("", device) if !device.is_empty() => {
                let device = self.device_to_change(device)?;
                (
                    CodecSubject::Device(device.dev_eui),
                    state.device_profile(device.device_profile_id),
                )
            }
            (profile, "") if !profile.is_empty() => {
                let profile = self.profile(profile, None)?;
                let may_use = |id| profile.tenant_id.is_none_or(|own| own == id);
                if !state.tenants().any(|one| may_use(one.id) && self.manages_devices(one.id)) {
                    return Err(denied("a device administrator"));
                }
                (CodecSubject::Profile(profile.id), Some(profile))
            }
            _ => return Err(ApiError::invalid("deviceProfileId", "name a profile or a device")),
        };
        let none = || ApiError::Conflict("the device profile has no payload codec".into());
        profile.and_then(|profile| profile.codec.as_ref()).map(|_| subject).ok_or_else(none)
    }

    pub(crate) fn past_time(&self, since: Option<WallTime>) -> ApiResult<WallTime> {
        let since = since.filter(|since| *since <= self.now.wall);
        since.ok_or_else(|| ApiError::invalid("since", "a time in the past is needed"))
    }
}

impl RequestContext {
    /// Returns why the script of a codec does not compile, if it does not.
    pub(crate) async fn compile_error(
        &self,
        codec: Option<&PayloadCodec>,
    ) -> ApiResult<Option<String>> {
        let Some(codec) = codec else { return Ok(None) };
        let at = WallTime::UNIX_EPOCH;
        let step = payload_codec::begin(codec, Scope::Trial, Task::Compile, &Tags::new(), at);
        let report = self.run_codec(step).await?;
        match (report.is_busy, report.into_result().err()) {
            (true, Some(why)) => Err(ApiError::ResourceExhausted(why)),
            (_, why) => Ok(why.map(|why| format!("the script does not compile: {why}"))),
        }
    }

    /// Refuses a codec whose script does not compile.
    pub(super) async fn check_codec(&self, codec: Option<&PayloadCodec>) -> ApiResult<()> {
        match self.compile_error(codec).await? {
            Some(why) => Err(ApiError::invalid("payloadCodecScript", why)),
            None => Ok(()),
        }
    }
}

fn task_of(trial: CodecTrial) -> ApiResult<Task> {
    let f_port = Some(trial.f_port).filter(|port| *port != 0);
    if let Some(object) = object_of_wire(trial.object)? {
        return Ok(Task::Encode { object, f_port });
    }
    let bytes = user_text::base64(&trial.data).filter(|bytes| bytes.len() <= PAYLOAD_BYTES_MAX);
    let why = format!("up to {PAYLOAD_BYTES_MAX} bytes in base64; 01 02 is written AQI=");
    Ok(Task::Decode {
        bytes: bytes.ok_or_else(|| ApiError::invalid("data", why))?,
        f_port: f_port.ok_or_else(|| ApiError::invalid("fPort", "1 to 255"))?,
    })
}

fn result_of(Report { result, line, warnings, console, .. }: Report) -> CodecResult {
    let rest = CodecResult { line, warnings, console, ..CodecResult::default() };
    match result {
        Ok(Output::Object(object)) => CodecResult { object: Some(object.into()), ..rest },
        Ok(Output::Payload { bytes, f_port }) => {
            CodecResult { data: Some(STANDARD.encode(bytes)), f_port, ..rest }
        }
        Err(why) => CodecResult { error: Some(why), ..rest },
    }
}

/// An empty object counts as none, because protobuf's clients send one with every downlink.
pub(crate) fn object_of_wire(value: Option<Value>) -> ApiResult<Option<Object>> {
    let Some(value) = value.filter(|value| !value.is_null()) else { return Ok(None) };
    let is_small = value.to_string().len() <= codec::OBJECT_BYTES_MAX;
    if let (Value::Object(object), true) = (value, is_small) {
        return Ok(Some(object).filter(|object| !object.is_empty()));
    }
    Err(ApiError::invalid(
        "object",
        format!("a JSON object of at most {} bytes", codec::OBJECT_BYTES_MAX),
    ))
}

pub(super) fn codec_of_wire(runtime: &str, script: &str) -> ApiResult<Option<PayloadCodec>> {
    if script.len() > SCRIPT_BYTES_MAX {
        return Err(ApiError::invalid(
            "payloadCodecScript",
            format!("at most {SCRIPT_BYTES_MAX} bytes"),
        ));
    }
    match runtime {
        "" | "NONE" => Ok(None),
        "CAYENNE_LPP" => Ok(Some(PayloadCodec::CayenneLpp)),
        "JS" if script.trim().is_empty() => {
            Err(ApiError::invalid("payloadCodecScript", "the runtime JS needs a script"))
        }
        "JS" => Ok(Some(PayloadCodec::JavaScript(script.into()))),
        _ => Err(ApiError::invalid("payloadCodecRuntime", "NONE, CAYENNE_LPP or JS")),
    }
}

/// Returns `payloadCodecRuntime`, and the script if one runs.
pub(super) fn codec_to_wire(codec: Option<&PayloadCodec>) -> (&'static str, Option<&str>) {
    match codec {
        None => ("NONE", None),
        Some(PayloadCodec::CayenneLpp) => ("CAYENNE_LPP", None),
        Some(PayloadCodec::JavaScript(script)) => ("JS", Some(script)),
    }
}
