//! Takes over a tenant, an application, a device profile, a gateway or a multicast group from
//! another server. The object keeps its ID, so that MQTT topics and programs stay as they are.

use clock::WallTime;
use store::model::{Application, DeviceProfile, Gateway, Tenant};
use store::multicast::MulticastGroup;
use store::{Id, Put, Update};

use crate::ApiError;
use crate::context::{RequestContext, check_text, checked_name};
use crate::endpoint::{ApiResult, endpoint};
use crate::http::schema;
use crate::ops::accounts::tenants::tenant_of_wire;
use crate::ops::gateways::registration::new_gateway;
use crate::ops::multicast::groups::put_group;
use crate::ops::profiles::device_profiles::{profile_to_wire, reconcile_channels};
use crate::wire::{self, ImportAction, ObjectImport, ObjectVerdict};

/// Create or change one object under the ID that another server has given it.
#[derive(Clone, Debug)]
pub struct ImportObject(pub Box<ObjectImport>);

/// The change, and for an object that exists: when it was changed, and whether it is the same.
type Compared = ApiResult<(Update, Option<(WallTime, bool)>)>;

#[endpoint(Admin, Write, POST "/api/v1/objects/import" {
    summary: "Take over a tenant, application, profile, gateway or multicast group with its ID.",
    body: schema::<ObjectImport>,
    example: r#"{"tenant": {"id": "52f14cd4-c6f1-4fbd-8f87-4025e1d49242", "name": "old"},
                "dryRun": true}"#,
    parse: |params| Ok(Self(Box::new(params.whole()?))),
})]
async fn import_object(cx: RequestContext, call: ImportObject) -> ApiResult<ObjectVerdict> {
    let ImportObject(import) = call;
    let ObjectImport {
        tenant,
        application,
        device_profile,
        gateway,
        multicast_group,
        updated_at,
        dry_run,
    } = *import;
    let (update, old) = match (tenant, application, device_profile, gateway, multicast_group) {
        (Some(one), None, None, None, None) => cx.compare_tenant(one),
        (None, Some(one), None, None, None) => cx.compare_application(one),
        (None, None, Some(one), None, None) => cx.compare_profile(one),
        (None, None, None, Some(one), None) => cx.compare_gateway(one),
        (None, None, None, None, Some(one)) => {
            return cx.import_group(&one, updated_at, dry_run).await;
        }
        _ => Err(ApiError::invalid(
            "body",
            "one tenant, application, deviceProfile, gateway or multicastGroup",
        )),
    }?;
    let action = action_of(old, updated_at);
    let is_taken = !matches!(action, ImportAction::Unchanged | ImportAction::Kept);
    let codec =
        if let Update::DeviceProfile(put) = &update { put.value.codec.clone() } else { None };
    let command = (is_taken && !dry_run).then(|| update.into_command(None).allowing_equal_name());
    // The profile's devices must move, even if its script is broken there.
    let warning = cx.compile_error(codec.as_ref().filter(|_| is_taken)).await?;
    cx.commit(Vec::from_iter(command)).await?;
    Ok(ObjectVerdict { action, warning: warning.unwrap_or_default() })
}

fn action_of(old: Option<(WallTime, bool)>, updated_at: Option<WallTime>) -> ImportAction {
    match old {
        None => ImportAction::Created,
        Some((_, true)) => ImportAction::Unchanged,
        Some((here, _)) if updated_at.is_some_and(|there| there < here) => ImportAction::Kept,
        Some(_) => ImportAction::Changed,
    }
}

fn id_of(field: &str, text: &str) -> ApiResult<Id> {
    text.parse().map_err(|_| ApiError::invalid(field, "a UUID is needed"))
}

/// Makes the result for a type that has `created_at` and `updated_at`.
macro_rules! compared {
    ($type:ident, $old:expr, $value:expr, $update:expr) => {{
        let (old, value) = ($old, $value);
        let seen = old.map(|old| {
            let $type { created_at, updated_at, .. } = *old;
            (updated_at, *old == $type { created_at, updated_at, ..value.clone() })
        });
        Ok(($update(Put { must_exist: Some(old.is_some()), value }.into()), seen))
    }};
}

impl RequestContext {
    async fn import_group(
        &self,
        one: &wire::MulticastGroup,
        updated_at: Option<WallTime>,
        dry_run: bool,
    ) -> ApiResult<ObjectVerdict> {
        let (id, application) =
            (id_of("id", &one.id)?, id_of("applicationId", &one.application_id)?);
        let (old, new) =
            (self.state.multicast_group(id), self.group_of_wire(id, application, one)?);
        let is_same =
            |old: &MulticastGroup| *old == MulticastGroup { f_cnt: old.f_cnt, ..new.clone() };
        let mut action = action_of(old.map(|old| (old.updated_at, is_same(old))), updated_at);
        // The members refuse every counter that the other server has used.
        let behind = old.filter(|old| old.fingerprint == new.fingerprint && old.f_cnt < new.f_cnt);
        if action == ImportAction::Unchanged && behind.is_some() {
            action = ImportAction::Changed;
        }
        let value = match matches!(action, ImportAction::Unchanged | ImportAction::Kept) {
            true => behind.map(|old| MulticastGroup { f_cnt: new.f_cnt, ..old.clone() }),
            false => Some(new),
        };
        let command = value.filter(|_| !dry_run).map(|value| put_group(value, old.is_some()));
        self.commit(Vec::from_iter(command)).await?;
        Ok(ObjectVerdict { action, warning: String::new() })
    }

    fn compare_tenant(&self, one: wire::Tenant) -> Compared {
        let id = id_of("id", &one.id)?;
        compared!(Tenant, self.state.tenant(id), tenant_of_wire(self, id, one)?, Update::Tenant)
    }

    fn compare_application(&self, one: wire::Application) -> Compared {
        check_text(&one.description, &[("tags", &one.tags)])?;
        let id = id_of("id", &one.id)?;
        let old = self.state.application(id);
        let value = Application {
            id,
            tenant_id: id_of("tenantId", &one.tenant_id)?,
            name: checked_name("name", &one.name)?,
            description: one.description,
            tags: one.tags,
            thresholds: self.thresholds_of_wire(one.thresholds.as_deref(), old)?,
            ..Application::default()
        };
        compared!(Application, old, value, Update::Application)
    }

    fn compare_profile(&self, mut one: wire::DeviceProfile) -> Compared {
        let id = id_of("id", &one.id)?;
        let tenant = (!one.tenant_id.is_empty()).then(|| id_of("tenantId", &one.tenant_id));
        let old = self.state.device_profile(id);
        old.iter().for_each(|old| reconcile_channels(&mut one, &profile_to_wire(old)));
        let value = self.profile_of_wire(id, tenant.transpose()?, one, old)?;
        compared!(DeviceProfile, old, value, Update::DeviceProfile)
    }

    fn compare_gateway(&self, mut one: wire::Gateway) -> Compared {
        let new = new_gateway(&one.gateway_id, id_of("tenantId", &one.tenant_id)?)?;
        let old = self.state.gateway(new.gateway_id);
        if old.is_some_and(|old| old.tenant_id != new.tenant_id) {
            return Err(ApiError::Conflict("another tenant has this gateway here".into()));
        }
        // On the other server, the location has followed the gateway's reports.
        one.is_location_locked.get_or_insert(old.is_some_and(|it| it.is_location_locked.is_some()));
        let value = self.gateway_with_plan(one, old.cloned().unwrap_or(new))?;
        compared!(Gateway, old, value, Update::Gateway)
    }
}
