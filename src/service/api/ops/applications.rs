//! Operations on applications.

use clock::WallTime;
use lorawan::DevEui;
use store::model::Application;
use store::{Command, Id, Put, Update};

use super::devices::values::thresholds_to_wire;
use crate::context::{RequestContext, check_text, checked_name, contains, created, denied, page};
use crate::endpoint::{ApiResult, endpoint};
use crate::http::wrapped;
use crate::wire::{self, Created, Empty, List, ListQuery};

/// Maximum number of devices to delete in a single Raft log entry. A node applies a log entry of
/// this size within milliseconds.
const DELETED_AT_ONCE: usize = 250;

/// Create an application.
#[endpoint(PerObject, Write, POST "/api/applications" {
    summary: "Make an application.",
    body: wrapped::<wire::Application>,
    example: r#"{"application": {"name": "office", "tenantId": "acme"}}"#,
    parse: |params| Ok(Self(params.needed("application")?)),
})]
async fn create_application(
    cx: RequestContext,
    application: wire::Application,
) -> ApiResult<Created> {
    let tenant_id = cx.tenant(&application.tenant_id)?.id;
    if !cx.rights(tenant_id).devices {
        return Err(denied("a device administrator"));
    }
    check_text(&application.description, &[("tags", &application.tags)])?;
    let id = cx.new_id();
    let value = Application {
        id,
        tenant_id,
        name: checked_name("name", &application.name)?,
        description: application.description,
        tags: application.tags,
        thresholds: cx.thresholds_of_wire(application.thresholds.as_deref(), None)?,
        ..Application::default()
    };
    let command = Command::PutApplication(Put { must_exist: Some(false), value });
    cx.commit([command]).await?;
    Ok(created(id))
}

/// List the applications of a tenant, or all applications that the caller can see.
#[endpoint(PerObject, List, GET "/api/applications" {
    summary: "List applications.",
    query: &["limit", "offset", "search", "tenantId"],
    parse: |params| Ok(Self(params.list()?)),
})]
async fn list_applications(
    cx: RequestContext,
    query: ListQuery,
) -> ApiResult<List<wire::ApplicationListItem>> {
    let of = match query.tenant_id.as_str() {
        "" => None,
        tenant => Some(cx.tenant(tenant)?.id),
    };
    let state = &cx.state;
    let tenants = state.tenants().filter(|one| of.is_none_or(|of| of == one.id));
    let all = tenants.flat_map(|tenant| cx.applications_of(tenant.id));
    let all = all.filter(|one| contains(&query.search, &[&one.name]));
    let mut all: Vec<_> = all.collect();
    for of_tenant in all.chunk_by_mut(|one, next| one.tenant_id == next.tenant_id) {
        of_tenant.sort_by_key(|one| user_text::Natural(&one.name));
    }
    let (total_count, items) = page(query.limit, query.offset, all.into_iter());
    let item = |one: &Application| wire::ApplicationListItem {
        id: one.id.to_string(),
        created_at: Some(one.created_at),
        updated_at: Some(one.updated_at),
        name: one.name.clone(),
        description: one.description.clone(),
        tenant_id: one.tenant_id.to_string(),
    };
    let result = items.into_iter().map(item).collect();
    Ok(List { total_count, result })
}

/// Show one application, by id or name.
#[endpoint(PerObject, Read, GET "/api/applications/{id}" {
    summary: "One application.",
    parse: |params| Ok(Self(params.path("id"))),
})]
async fn get_application(cx: RequestContext, id: String) -> ApiResult<wire::ApplicationDetails> {
    let one = cx.application(&id)?;
    Ok(wire::ApplicationDetails {
        application: wire::Application {
            id: one.id.to_string(),
            name: one.name.clone(),
            description: one.description.clone(),
            tenant_id: one.tenant_id.to_string(),
            tags: one.tags.clone(),
            thresholds: Some(thresholds_to_wire(one)),
        },
        created_at: Some(one.created_at),
        updated_at: Some(one.updated_at),
    })
}

/// Change an application.
/// `version` is `ifUpdatedAt`.
#[endpoint(PerObject, Write, PUT "/api/applications/{id}" {
    summary: "Change an application.",
    body: wrapped::<wire::Application>,
    query: &["ifUpdatedAt"],
    parse: |params| {
        let set = |application: &mut wire::Application, id| application.id = id;
        Ok(Self(params.with_path("application", "id", set)?, params.if_updated_at()?))
    },
})]
async fn update_application(
    cx: RequestContext,
    application: wire::Application,
    version: Option<WallTime>,
) -> ApiResult<Empty> {
    let old = cx.application_to_change(&application.id)?;
    check_text(&application.description, &[("tags", &application.tags)])?;
    let value = Application {
        name: checked_name("name", &application.name)?,
        description: application.description,
        tags: application.tags,
        thresholds: cx.thresholds_of_wire(application.thresholds.as_deref(), Some(old))?,
        ..old.clone()
    };
    let update = Update::Application(Put { must_exist: Some(true), value });
    cx.commit([cx.update_command(update, version)?]).await
}

/// Delete an application and its devices.
#[endpoint(PerObject, Write, DELETE "/api/applications/{id}" {
    summary: "Delete an application.",
    parse: |params| Ok(Self(params.path("id"))),
})]
async fn delete_application(cx: RequestContext, id: String) -> ApiResult<Empty> {
    let Application { id, tenant_id, .. } = *cx.application(&id)?;
    if !cx.rights(tenant_id).devices {
        return Err(denied("a device administrator of the tenant"));
    }
    let mut commands = cx.without_devices([id]);
    let scope = store::model::MqttScope::Application(id);
    commands.extend(cx.state.session_batches(|account| account.scope == scope));
    commands.push(Command::DeleteApplication(id));
    cx.commit(commands).await
}

impl RequestContext {
    pub(super) fn application_to_change(&self, id: &str) -> ApiResult<&Application> {
        let one = self.application(id)?;
        let may = self.rights_in(one.id).devices;
        if may { Ok(one) } else { Err(denied("a device administrator")) }
    }

    /// Builds commands that delete the devices of large applications in batches. A single large
    /// Raft log entry would delay the uplinks that are queued behind it.
    pub(super) fn without_devices(&self, ids: impl IntoIterator<Item = Id>) -> Vec<Command> {
        let state = &self.state;
        let all: Vec<(Id, Vec<DevEui>)> =
            ids.into_iter().map(|id| (id, state.dev_euis_of(id).collect())).collect();
        let count: usize = all.iter().map(|(_, dev_euis)| dev_euis.len()).sum();
        if count <= DELETED_AT_ONCE {
            return Vec::new();
        }
        let parts = all.iter().flat_map(|(id, dev_euis)| {
            dev_euis.chunks(DELETED_AT_ONCE).map(|part| (*id, part.to_vec()))
        });
        parts
            .map(|(application_id, dev_euis)| Command::DeleteDevices { application_id, dev_euis })
            .collect()
    }
}
