//! The lists from which the web page and ChirpStack's clients fill their menus.
//!
//! Source: `chirpstack/src/api/application.rs` and `device_profile.rs` of chirpstack/chirpstack.

use std::collections::{BTreeMap, BTreeSet};

use user_text::Natural;

use crate::ApiError;
use crate::context::RequestContext;
use crate::endpoint::{ApiResult, endpoint};
use crate::wire::{DeviceTag, DeviceTags, IdAndName, List, ProfilesInUse, RegionInfo, Regions};

/// Maximum number of tag values in one answer. gRPC's clients take up to 4 MB.
const VALUES_MAX: usize = 100_000;

/// List the regions that this node knows.
#[endpoint(Authenticated, Read, GET "/api/v1/regions" {
    summary: "List regions.",
})]
async fn list_regions(_: RequestContext) -> ApiResult<Regions> {
    let regions = lorawan::REGIONS.map(|region| RegionInfo {
        name: region.name.to_owned(),
        has_fixed_plan: region.is_fixed_plan(),
        has_tx_param_setup: region.tx_param_setup,
        has_downlink_dwell_time: region.rx1_dr_dwell.is_some(),
        rx2_dr: region.rx2_dr,
        ping_slot_dr: region.class_b.data_rate,
    });
    Ok(Regions { result: regions.into() })
}

/// List the ADR algorithms that a profile can name.
#[endpoint(PerObject, Read, GET "/api/device-profiles/adr-algorithms" {
    summary: "List ADR algorithms.",
})]
async fn list_adr_algorithms(_: RequestContext) -> ApiResult<List<IdAndName>> {
    let only = IdAndName { id: "default".into(), name: "Default ADR algorithm".into() };
    Ok(List { total_count: 1, result: vec![only] })
}

/// List the profiles that the devices of an application have.
#[endpoint(PerObject, List, GET "/api/applications/{id}/device-profiles" {
    summary: "List the profiles of its devices.",
    parse: |params| Ok(Self(params.path("id"))),
})]
async fn list_profiles_in_use(cx: RequestContext, application: String) -> ApiResult<ProfilesInUse> {
    let state = &cx.state;
    let devices = state.devices_of(cx.application(&application)?.id);
    let ids: BTreeSet<_> = devices.map(|device| device.device_profile_id).collect();
    let profiles = ids.into_iter().filter_map(|id| state.device_profile(id));
    let mut result: Vec<_> =
        profiles.map(|it| IdAndName { id: it.id.to_string(), name: it.name.clone() }).collect();
    result.sort_by(|one, other| Natural(&one.name).cmp(&Natural(&other.name)));
    Ok(ProfilesInUse { result })
}

/// List the tags that the devices of an application have.
#[endpoint(PerObject, List, GET "/api/applications/{id}/device-tags" {
    summary: "List the tags of its devices.",
    parse: |params| Ok(Self(params.path("id"))),
})]
async fn list_device_tags(cx: RequestContext, application: String) -> ApiResult<DeviceTags> {
    let devices = cx.state.devices_of(cx.application(&application)?.id);
    let (mut tags, mut count) = (BTreeMap::<_, BTreeSet<_>>::new(), 0);
    for (key, value) in devices.flat_map(|device| &device.tags) {
        count += usize::from(tags.entry(key).or_default().insert(value));
        if count > VALUES_MAX {
            let why = format!("the tags of these devices have more than {VALUES_MAX} values");
            return Err(ApiError::ResourceExhausted(why));
        }
    }
    let tag = |(key, values): (&String, BTreeSet<&String>)| DeviceTag {
        key: key.clone(),
        values: values.into_iter().cloned().collect(),
    };
    Ok(DeviceTags { result: tags.into_iter().map(tag).collect() })
}
