//! Converts the measurements of a device profile.

use std::collections::BTreeMap;

use store::model::{DeviceProfile, Measurement};

use crate::context::check_text;
use crate::endpoint::ApiResult;
use crate::{ApiError, wire};

const UNIT_CHARS_MAX: usize = 16;

pub(super) fn measurements_of_wire(
    given: &BTreeMap<String, wire::Measurement>,
    old: Option<&DeviceProfile>,
) -> ApiResult<Option<BTreeMap<String, Measurement>>> {
    let names = given.iter().map(|(key, of)| (key.clone(), of.name.clone())).collect();
    check_text("", &[("measurements", &names)])?;
    let mut all = BTreeMap::new();
    for (key, wire::Measurement { name, kind, unit }) in given {
        // ChirpStack's clients do not know the unit, and must not remove it.
        let stored = || Some(old?.measurement(key)?.unit);
        let unit = unit.as_deref().map(|unit| unit.trim().to_owned()).or_else(stored);
        let unit = unit.unwrap_or_default();
        if unit.chars().count() > UNIT_CHARS_MAX || unit.contains(char::is_control) {
            let why = format!("a unit is one line of at most {UNIT_CHARS_MAX} characters");
            return Err(ApiError::invalid("measurements", why));
        }
        all.insert(key.clone(), Measurement { name: name.clone(), kind: kind.clone(), unit });
    }
    Ok(Some(all).filter(|all| !all.is_empty()))
}

pub(super) fn measurements_to_wire(profile: &DeviceProfile) -> BTreeMap<String, wire::Measurement> {
    let convert = |key: &String| {
        let Measurement { name, kind, unit } = profile.measurement(key)?;
        let unit = Some(unit).filter(|unit| !unit.is_empty());
        Some((key.clone(), wire::Measurement { name, kind, unit }))
    };
    profile.measurement_keys().filter_map(convert).collect()
}
