//! Makers and their models, on ChirpStack's paths. They exist as long as a profile names them.

use std::collections::BTreeMap;

use store::Id;
use store::model::{DeviceModel, DeviceProfile};

use crate::ApiError;
use crate::context::{RequestContext, checked_name, missing, page};
use crate::endpoint::{ApiResult, endpoint};
use crate::wire::{self, List, ListQuery};

/// List the vendors.
#[endpoint(PerObject, List, GET "/api/device-profiles/vendors" {
    summary: "List vendors.",
    query: &["limit", "offset"],
    parse: |params| Ok(Self(params.list()?)),
})]
async fn list_vendors(cx: RequestContext, query: ListQuery) -> ApiResult<List<wire::Vendor>> {
    let all: BTreeMap<_, _> =
        cx.models().map(|one| ((&one.vendor_name, one.vendor_id), one)).collect();
    let (total_count, result) = page(query.limit, query.offset, all.into_values().map(vendor_of));
    Ok(List { total_count, result })
}

/// Show a vendor.
#[endpoint(PerObject, List, GET "/api/device-profiles/vendors/{id}" {
    summary: "One vendor.",
    parse: |params| Ok(Self(params.path("id"))),
})]
async fn get_vendor(cx: RequestContext, id: String) -> ApiResult<wire::VendorDetails> {
    let found = cx.models().find(|one| id.parse() == Ok(one.vendor_id) || one.vendor_name == id);
    let vendor = vendor_of(found.ok_or_else(|| missing("maker", &id))?);
    Ok(wire::VendorDetails { vendor })
}

/// List the models of one vendor, or of all.
#[endpoint(PerObject, List, GET "/api/device-profiles/devices" {
    summary: "List models.",
    query: &["limit", "offset", "vendorId"],
    parse: |params| Ok(Self(params.list()?, params.text("vendorId"))),
})]
async fn list_device_models(
    cx: RequestContext,
    query: ListQuery,
    vendor: String,
) -> ApiResult<List<wire::DeviceModel>> {
    let all = cx.models().filter(|one| vendor.is_empty() || vendor.parse() == Ok(one.vendor_id));
    let all: BTreeMap<_, _> = all.map(|one| ((&one.name, one.id), one)).collect();
    let (total_count, result) =
        page(query.limit, query.offset, all.into_values().map(model_to_wire));
    Ok(List { total_count, result })
}

/// Show a model.
#[endpoint(PerObject, List, GET "/api/device-profiles/devices/{id}" {
    summary: "One model.",
    parse: |params| Ok(Self(params.path("id"))),
})]
async fn get_device_model(cx: RequestContext, id: String) -> ApiResult<wire::DeviceModelDetails> {
    let found = cx.models().find(|one| id.parse() == Ok(one.id) || one.name == id);
    let device = model_to_wire(found.ok_or_else(|| missing("model", &id))?);
    Ok(wire::DeviceModelDetails { device })
}

pub(super) fn model_of(profile: &DeviceProfile) -> Option<&DeviceModel> {
    profile.unused.as_ref()?.model.as_deref()
}

/// The nil ID stands for none.
pub(super) fn id_text(id: Id) -> String {
    if id == Id::default() { String::new() } else { id.to_string() }
}

pub(super) fn vendor_of(model: &DeviceModel) -> wire::Vendor {
    let (id, name) = (model.vendor_id.to_string(), model.vendor_name.clone());
    wire::Vendor { id, name, vendor_id: model.vendor_number }
}

fn model_to_wire(model: &DeviceModel) -> wire::DeviceModel {
    let (id, vendor_id) = (model.id.to_string(), model.vendor_id.to_string());
    wire::DeviceModel { id, vendor_id, name: model.name.clone() }
}

impl RequestContext {
    /// Those of global profiles come first, so that a tenant cannot rename them for others.
    fn models(&self) -> impl Iterator<Item = &DeviceModel> {
        let state = &self.state;
        let tenants = state.tenants().filter(|one| self.rights(one.id).read);
        let own = tenants.flat_map(|tenant| state.profiles_of(tenant.id));
        state.global_profiles().chain(own).filter_map(model_of)
    }

    /// A `deviceId` that names no known model is ignored.
    pub(super) fn model_of_wire(
        &self,
        one: &wire::DeviceProfile,
        old: Option<&DeviceProfile>,
    ) -> ApiResult<Option<DeviceModel>> {
        let Ok(id) = one.device_id.parse() else {
            return Ok(None);
        };
        let firmware_version = match one.firmware_version.trim() {
            "" => String::new(),
            text => checked_name("firmwareVersion", text)?,
        };
        let Some(wire::ProfileModel { name, vendor }) = &one.model else {
            let known = old
                .and_then(model_of)
                .filter(|it| it.id == id)
                .or_else(|| self.models().find(|it| it.id == id));
            return Ok(known.map(|known| DeviceModel { firmware_version, ..known.clone() }));
        };
        let no_id = |_| ApiError::invalid("model.vendor.id", "a UUID is needed");
        Ok(Some(DeviceModel {
            id,
            name: checked_name("model.name", name)?,
            firmware_version,
            vendor_id: vendor.id.parse().map_err(no_id)?,
            vendor_name: checked_name("model.vendor.name", &vendor.name)?,
            vendor_number: vendor.vendor_id,
        }))
    }
}
