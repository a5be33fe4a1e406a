//! Operations on applications.

use clock::WallTime;
use lorawan::DevEui;
use store::model::Application;
use store::{Command, Feature, Id, Put, Update};

use crate::ApiError;
use crate::context::{RequestContext, check_text, checked_name, contains, created, denied, page};
use crate::endpoint::{Access, Endpoint, Handled, Kind};
use crate::http::{Binding, delete, get, post, put, wrapped};
use crate::wire::{self, Created, Empty, List, ListQuery};

/// Maximum number of devices to delete in a single Raft log entry. A node applies a log entry of
/// this size within milliseconds.
const DELETED_AT_ONCE: usize = 250;

/// Create an application.
#[derive(Clone, Debug)]
pub struct CreateApplication(pub wire::Application);

impl Endpoint for CreateApplication {
    type Response = Created;
    const KIND: Kind = Kind::Write;
    const ACCESS: Access = Access::PerObject;

    fn routes() -> Vec<Binding<Self>> {
        vec![
            post("/api/applications", "Make an application.", wrapped::<wire::Application>, |p| {
                Ok(Self(p.needed("application")?))
            })
            .example(r#"{"application": {"name": "office", "tenantId": "acme"}}"#),
        ]
    }

    async fn handle(cx: RequestContext, Self(one): Self) -> Handled<Self> {
        let tenant_id = cx.tenant(&one.tenant_id)?.id;
        if !cx.rights(tenant_id).devices {
            return Err(denied("a device administrator"));
        }
        check_text(&one.description, &[("tags", &one.tags)])?;
        let id = cx.new_id();
        let value = Application {
            id,
            tenant_id,
            name: checked_name("name", &one.name)?,
            description: one.description,
            tags: one.tags,
            ..Application::default()
        };
        let command = Command::PutApplication(Put { must_exist: Some(false), value });
        cx.commit([command]).await?;
        Ok(created(id))
    }
}

/// List the applications of a tenant, or all applications that the caller can see.
#[derive(Clone, Debug)]
pub struct ListApplications(pub ListQuery);

impl Endpoint for ListApplications {
    type Response = List<wire::ApplicationListItem>;
    const KIND: Kind = Kind::List;
    const ACCESS: Access = Access::PerObject;

    fn routes() -> Vec<Binding<Self>> {
        vec![
            get("/api/applications", "List applications.", |p| Ok(Self(p.list()?)))
                .query(&["limit", "offset", "search", "tenantId"]),
        ]
    }

    async fn handle(cx: RequestContext, Self(query): Self) -> Handled<Self> {
        let of = match query.tenant_id.as_str() {
            "" => None,
            tenant => Some(cx.tenant(tenant)?.id),
        };
        let state = &cx.state;
        let tenants = state.tenants().filter(|one| of.is_none_or(|of| of == one.id));
        let tenants = tenants.filter(|one| cx.rights(one.id).read);
        let all = tenants.flat_map(|tenant| state.applications_of(tenant.id));
        let all = all.filter(|one| contains(&query.search, &[&one.name]));
        let (total_count, items) = page(query.limit, query.offset, all);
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
}

/// Show one application, by id or name.
#[derive(Clone, Debug)]
pub struct GetApplication(pub String);

impl Endpoint for GetApplication {
    type Response = wire::ApplicationDetails;
    const KIND: Kind = Kind::Read;
    const ACCESS: Access = Access::PerObject;

    fn routes() -> Vec<Binding<Self>> {
        vec![get("/api/applications/{id}", "One application.", |p| Ok(Self(p.path("id"))))]
    }

    async fn handle(cx: RequestContext, Self(id): Self) -> Handled<Self> {
        let one = cx.application(&id)?;
        Ok(wire::ApplicationDetails {
            application: wire::Application {
                id: one.id.to_string(),
                name: one.name.clone(),
                description: one.description.clone(),
                tenant_id: one.tenant_id.to_string(),
                tags: one.tags.clone(),
            },
            created_at: Some(one.created_at),
            updated_at: Some(one.updated_at),
        })
    }
}

/// Change an application.
/// The second field is `ifUpdatedAt`.
#[derive(Clone, Debug)]
pub struct UpdateApplication(pub wire::Application, pub Option<WallTime>);

impl Endpoint for UpdateApplication {
    type Response = Empty;
    const KIND: Kind = Kind::Write;
    const ACCESS: Access = Access::PerObject;

    fn routes() -> Vec<Binding<Self>> {
        vec![
            put(
                "/api/applications/{id}",
                "Change an application.",
                wrapped::<wire::Application>,
                |p| {
                    let set = |one: &mut wire::Application, id| one.id = id;
                    Ok(Self(p.with_path("application", "id", set)?, p.if_updated_at()?))
                },
            )
            .query(&["ifUpdatedAt"]),
        ]
    }

    async fn handle(cx: RequestContext, Self(one, version): Self) -> Handled<Self> {
        let old = cx.application_to_change(&one.id)?;
        check_text(&one.description, &[("tags", &one.tags)])?;
        let value = Application {
            name: checked_name("name", &one.name)?,
            description: one.description,
            tags: one.tags,
            ..old.clone()
        };
        let update = Update::Application(Put { must_exist: Some(true), value });
        cx.commit([cx.update_command(update, version)?]).await
    }
}

/// Delete an application and its devices.
#[derive(Clone, Debug)]
pub struct DeleteApplication(pub String);

impl Endpoint for DeleteApplication {
    type Response = Empty;
    const KIND: Kind = Kind::Write;
    const ACCESS: Access = Access::PerObject;

    fn routes() -> Vec<Binding<Self>> {
        vec![delete("/api/applications/{id}", "Delete an application.", |p| Ok(Self(p.path("id"))))]
    }

    async fn handle(cx: RequestContext, Self(id): Self) -> Handled<Self> {
        let id = cx.application_to_change(&id)?.id;
        let mut commands = cx.without_devices([id]);
        let scope = store::model::MqttScope::Application(id);
        commands.extend(cx.state.session_batches(|account| account.scope == scope));
        commands.push(Command::DeleteApplication(id));
        cx.commit(commands).await
    }
}

impl RequestContext {
    pub(super) fn application_to_change(&self, id: &str) -> Result<&Application, ApiError> {
        let one = self.application(id)?;
        let may = self.rights(one.tenant_id).devices;
        if may { Ok(one) } else { Err(denied("a device administrator")) }
    }

    /// Builds commands that delete the devices of large applications in batches. A single large
    /// Raft log entry would delay the uplinks that are queued behind it.
    pub(super) fn without_devices(&self, ids: impl IntoIterator<Item = Id>) -> Vec<Command> {
        let state = &self.state;
        let all: Vec<(Id, Vec<DevEui>)> =
            ids.into_iter().map(|id| (id, state.dev_euis_of(id).collect())).collect();
        let count: usize = all.iter().map(|(_, dev_euis)| dev_euis.len()).sum();
        if count <= DELETED_AT_ONCE || !state.supports(Feature::BulkDevices) {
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
