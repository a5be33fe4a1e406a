//! Converts the downlinks that a device profile offers as buttons.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use store::model::{DeviceProfile, SavedDownlink};

use crate::context::{RequestContext, checked_name};
use crate::endpoint::ApiResult;
use crate::{ApiError, wire};

const FIELD: &str = "savedDownlinks";
const SAVED_MAX: usize = 16;
const OBJECT_BYTES_MAX: usize = 2_048;

impl RequestContext {
    /// Returns the downlinks to store. If none are `given`, those of `old` stay.
    pub(super) fn saved_downlinks_of_wire(
        &self,
        given: Option<&[wire::SavedDownlink]>,
        old: Option<&DeviceProfile>,
    ) -> ApiResult<Option<Vec<SavedDownlink>>> {
        let Some(given) = given else { return Ok(old.and_then(|old| old.saved_downlinks.clone())) };
        if given.is_empty() {
            return Ok(None);
        }
        if given.len() > SAVED_MAX {
            return Err(ApiError::invalid(FIELD, format!("at most {SAVED_MAX}")));
        }
        let mut all: Vec<SavedDownlink> = Vec::new();
        for one in given {
            let one = of_wire(one)?;
            if all.iter().any(|other| other.name == one.name) {
                return Err(ApiError::invalid(FIELD, format!("two are named {}", one.name)));
            }
            all.push(one);
        }
        Ok(Some(all))
    }
}

fn of_wire(one: &wire::SavedDownlink) -> ApiResult<SavedDownlink> {
    let refusal = |why: &str| ApiError::invalid(FIELD, why);
    let object = match &one.object {
        None => None,
        Some(serde_json::Value::Object(fields)) if fields.is_empty() => None,
        Some(object @ serde_json::Value::Object(_)) => Some(object.to_string()),
        Some(_) => return Err(refusal("`object` must be a JSON object")),
    };
    if object.as_ref().is_some_and(|json| json.len() > OBJECT_BYTES_MAX) {
        return Err(refusal(&format!("an object has at most {OBJECT_BYTES_MAX} bytes")));
    }
    let data = user_text::base64(&one.data).ok_or_else(|| refusal("`data` must be base64"))?;
    if data.len() > codec::PAYLOAD_BYTES_MAX {
        return Err(refusal(&format!("a payload has at most {} bytes", codec::PAYLOAD_BYTES_MAX)));
    }
    let ports = u8::from(object.is_none())..=223;
    let f_port = u8::try_from(one.f_port).ok().filter(|f_port| ports.contains(f_port));
    Ok(SavedDownlink {
        name: checked_name(FIELD, &one.name)?,
        f_port: f_port.ok_or_else(|| refusal("`fPort` must be from 1 to 223"))?,
        confirmed: one.confirmed,
        data: data.into(),
        object,
    })
}

pub(super) fn saved_downlinks_to_wire(profile: &DeviceProfile) -> Vec<wire::SavedDownlink> {
    let convert = |one: &SavedDownlink| wire::SavedDownlink {
        name: one.name.clone(),
        f_port: one.f_port.into(),
        confirmed: one.confirmed,
        data: STANDARD.encode(&one.data),
        object: one.object.as_deref().and_then(|json| serde_json::from_str(json).ok()),
    };
    profile.saved_downlinks.iter().flatten().map(convert).collect()
}
