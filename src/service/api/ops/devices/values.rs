//! Converts a device's latest values and its position, and the thresholds of an application.

use reports::position::{decoded_position, position};
use store::State;
use store::model::{Application, Device, LatestValue, Measurement, Number, Threshold};

use crate::context::RequestContext;
use crate::endpoint::ApiResult;
use crate::{ApiError, wire};

/// Each decoded uplink is compared with those that cover its device.
const THRESHOLDS_MAX: usize = 32;
const DURATION_MAX_S: u32 = 30 * 86_400;

pub(super) fn values_to_wire(state: &State, device: &Device) -> Vec<wire::DeviceValue> {
    let Some(values) = &device.values else { return Vec::new() };
    let profile = state.device_profile(device.device_profile_id);
    let is_out = |one: &&Threshold| values.crossing(one).is_some_and(|crossing| crossing.is_out);
    let passed: Vec<_> = state.thresholds_of(device).filter(is_out).collect();
    let describe = |value: &LatestValue| {
        let measurement = Measurement::of(profile, &value.key);
        wire::DeviceValue {
            key: value.key.clone(),
            name: measurement.name,
            unit: measurement.unit,
            kind: measurement.kind,
            text: value.to_string(),
            number: value.number.map(Number::get),
            time: Some(value.at),
            is_out_of_range: passed.iter().any(|threshold| threshold.key == value.key),
        }
    };
    values.all().iter().map(describe).collect()
}

/// A decoded position wins over the tags, because that device moves.
pub(super) fn position_of(device: &Device) -> Option<wire::DevicePosition> {
    let degrees = |name: &str| {
        let (_, text) = device.tags.iter().find(|(tag, _)| tag.eq_ignore_ascii_case(name))?;
        text.trim().replace(',', ".").replace('−', "-").parse().ok()
    };
    let typed = || position(degrees("latitude")?, degrees("longitude")?);
    let (latitude, longitude) =
        device.values.as_deref().and_then(decoded_position).or_else(typed)?;
    Some(wire::DevicePosition { latitude, longitude })
}

pub(crate) fn thresholds_to_wire(application: &Application) -> Vec<wire::Threshold> {
    let convert = |one: &Threshold| wire::Threshold {
        key: one.key.clone(),
        dev_eui: one.dev_eui.map(|dev_eui| dev_eui.to_string()).unwrap_or_default(),
        above: one.above.map(Number::get),
        below: one.below.map(Number::get),
        duration: one.duration_s,
    };
    application.thresholds.iter().flatten().map(convert).collect()
}

impl RequestContext {
    /// Returns the thresholds to store. If none are `given`, those of `old` stay.
    pub(crate) fn thresholds_of_wire(
        &self,
        given: Option<&[wire::Threshold]>,
        old: Option<&Application>,
    ) -> ApiResult<Option<Vec<Threshold>>> {
        let Some(given) = given else { return Ok(old.and_then(|old| old.thresholds.clone())) };
        if given.is_empty() {
            return Ok(None);
        }
        if given.len() > THRESHOLDS_MAX {
            return Err(ApiError::invalid("thresholds", format!("at most {THRESHOLDS_MAX}")));
        }
        given.iter().map(|one| self.threshold_of_wire(one, old)).collect::<Result<_, _>>().map(Some)
    }

    fn threshold_of_wire(
        &self,
        one: &wire::Threshold,
        application: Option<&Application>,
    ) -> ApiResult<Threshold> {
        let refuse = |why: &str| Err(ApiError::invalid("thresholds", why));
        if one.key.is_empty() || one.key.len() > codec::PATH_BYTES_MAX {
            return refuse("each needs the key of a value, like `temperature`");
        }
        match (one.above, one.below) {
            (None, None) => return refuse("each needs a limit, `above` or `below`"),
            (Some(above), Some(below)) if above < below => {
                return refuse(
                    "`above` is less than `below`, so every value would be out of range",
                );
            }
            _ if one.duration > DURATION_MAX_S => return refuse("the longest duration is 30 days"),
            _ => {}
        }
        // A device that has since been deleted or moved must not block other changes.
        let stored = application.into_iter().flat_map(|old| old.thresholds.iter().flatten());
        let kept = stored.filter_map(|old| old.dev_eui).find(|it| it.to_string() == one.dev_eui);
        let dev_eui = if one.dev_eui.is_empty() || kept.is_some() {
            kept
        } else {
            let (device, _) = self.device(&one.dev_eui)?;
            if application.is_none_or(|own| own.id != device.application_id) {
                return refuse("the device belongs to another application");
            }
            Some(device.dev_eui)
        };
        let (above, below) = (one.above.map(Number::new), one.below.map(Number::new));
        Ok(Threshold { key: one.key.clone(), dev_eui, above, below, duration_s: one.duration })
    }
}
