//! The lists from which ChirpStack's clients fill their menus.
//!
//! Source: `chirpstack/src/api/application.rs` and `device_profile.rs` of chirpstack/chirpstack.

use std::collections::{BTreeMap, BTreeSet};

use crate::ApiError;
use crate::context::RequestContext;
use crate::endpoint::{Access, Endpoint, Handled, Kind};
use crate::http::{Binding, get};
use crate::wire::{DeviceTag, DeviceTags, IdAndName, List, ProfilesInUse};

/// Maximum number of tag values in one answer. gRPC's clients take up to 4 MB.
const VALUES_MAX: usize = 100_000;

/// List the ADR algorithms that a profile can name.
#[derive(Clone, Debug)]
pub struct ListAdrAlgorithms;

impl Endpoint for ListAdrAlgorithms {
    type Response = List<IdAndName>;
    const KIND: Kind = Kind::Read;
    const ACCESS: Access = Access::PerObject;

    fn routes() -> Vec<Binding<Self>> {
        vec![get("/api/device-profiles/adr-algorithms", "List ADR algorithms.", |_| Ok(Self))]
    }

    async fn handle(_: RequestContext, _: Self) -> Handled<Self> {
        let only = IdAndName { id: "default".into(), name: "Default ADR algorithm".into() };
        Ok(List { total_count: 1, result: vec![only] })
    }
}

/// List the profiles that the devices of an application have.
#[derive(Clone, Debug)]
pub struct ListProfilesInUse(pub String);

impl Endpoint for ListProfilesInUse {
    type Response = ProfilesInUse;
    const KIND: Kind = Kind::List;
    const ACCESS: Access = Access::PerObject;

    fn routes() -> Vec<Binding<Self>> {
        let summary = "List the profiles of its devices.";
        vec![get("/api/applications/{id}/device-profiles", summary, |p| Ok(Self(p.path("id"))))]
    }

    async fn handle(cx: RequestContext, Self(application): Self) -> Handled<Self> {
        let state = &cx.state;
        let devices = state.devices_of(cx.application(&application)?.id);
        let ids: BTreeSet<_> = devices.map(|device| device.device_profile_id).collect();
        let profiles = ids.into_iter().filter_map(|id| state.device_profile(id));
        let mut result: Vec<_> =
            profiles.map(|it| IdAndName { id: it.id.to_string(), name: it.name.clone() }).collect();
        result.sort_by(|one, other| one.name.cmp(&other.name));
        Ok(ProfilesInUse { result })
    }
}

/// List the tags that the devices of an application have.
#[derive(Clone, Debug)]
pub struct ListDeviceTags(pub String);

impl Endpoint for ListDeviceTags {
    type Response = DeviceTags;
    const KIND: Kind = Kind::List;
    const ACCESS: Access = Access::PerObject;

    fn routes() -> Vec<Binding<Self>> {
        let summary = "List the tags of its devices.";
        vec![get("/api/applications/{id}/device-tags", summary, |p| Ok(Self(p.path("id"))))]
    }

    async fn handle(cx: RequestContext, Self(application): Self) -> Handled<Self> {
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
}
