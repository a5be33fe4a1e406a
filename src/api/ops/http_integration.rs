//! ChirpStack's paths for the one HTTP integration of an application. Here that is the integration
//! named `http`.
//!
//! Source: `api/proto/api/application.proto` of chirpstack/chirpstack.

use store::integrations::Integration;

use super::integrations::{CreateIntegration, DeleteIntegration, UpdateIntegration};
use crate::action::Action;
use crate::context::RequestContext;
use crate::endpoint::{Access, Endpoint, Handled, Kind};
use crate::error::ApiError;
use crate::http::{Binding, Params, delete, get, post, put, schema};
use crate::wire::{self, Empty, HttpIntegrationDetails, List};

const NAME: &str = "http";
const PATH: &str = "/api/applications/{id}/integrations/http";

/// List the kinds of integration that an application has.
#[derive(Clone, Debug)]
pub struct ListIntegrationKinds(pub String);

impl Endpoint for ListIntegrationKinds {
    type Response = List<wire::IntegrationListItem>;
    const KIND: Kind = Kind::Read;
    const ACCESS: Access = Access::PerObject;

    fn routes() -> Vec<Binding<Self>> {
        let summary = "The kinds of integration, as in ChirpStack.";
        vec![get("/api/applications/{id}/integrations", summary, |p| Ok(Self(p.path("id"))))]
    }

    fn handle(cx: &mut RequestContext<'_>, Self(id): Self) -> Handled<Self> {
        cx.application(&id)?;
        let kinds = cx.http_integration(&id).map(|_| "HTTP").into_iter().chain(["MQTT_GLOBAL"]);
        let result: Vec<_> =
            kinds.map(|it| wire::IntegrationListItem { kind: it.into() }).collect();
        Ok(Action::Respond(List { total_count: 1 + u32::from(result.len() > 1), result }))
    }
}

/// Add or change the HTTP integration.
#[derive(Clone, Debug)]
pub struct SetHttpIntegration {
    /// Its settings.
    pub integration: wire::HttpIntegration,
    /// Whether it is added.
    pub is_new: bool,
}

fn parse(params: &Params, is_new: bool) -> Result<SetHttpIntegration, ApiError> {
    let set = |one: &mut wire::HttpIntegration, id| one.application_id = id;
    Ok(SetHttpIntegration { integration: params.with_path("integration", "id", set)?, is_new })
}

impl Endpoint for SetHttpIntegration {
    type Response = Empty;
    const KIND: Kind = Kind::Write;
    const ACCESS: Access = Access::PerObject;

    fn routes() -> Vec<Binding<Self>> {
        let body = schema::<HttpIntegrationDetails>;
        let example = r#"{"integration": {"eventEndpointUrl": "https://example.org/events"}}"#;
        vec![
            post(PATH, "Add the integration `http`.", body, |p| parse(p, true)).example(example),
            put(PATH, "Change the integration `http`.", body, |p| parse(p, false)).example(example),
        ]
    }

    fn handle(cx: &mut RequestContext<'_>, Self { integration, is_new }: Self) -> Handled<Self> {
        let wire::HttpIntegration { application_id, headers, encoding, event_endpoint_url: url } =
            integration;
        cx.application_to_change(&application_id)?;
        if encoding == "PROTOBUF" {
            return Err(ApiError::invalid("encoding", "this server sends only JSON"));
        }
        if is_new {
            let name = NAME.to_owned();
            let new =
                wire::Integration { application_id, name, url, headers, ..Default::default() };
            let action = CreateIntegration::handle(cx, CreateIntegration(Box::new(new)))?;
            return Ok(action.map(|_| Empty {}));
        }
        let old = cx.integration_to_wire(cx.http_integration(&application_id)?)?;
        let new = wire::Integration { url, headers, ..old.integration };
        UpdateIntegration::handle(cx, UpdateIntegration(Box::new(new), old.updated_at))
    }
}

/// Show the HTTP integration.
#[derive(Clone, Debug)]
pub struct GetHttpIntegration(pub String);

impl Endpoint for GetHttpIntegration {
    type Response = HttpIntegrationDetails;
    const KIND: Kind = Kind::Read;
    const ACCESS: Access = Access::PerObject;

    fn routes() -> Vec<Binding<Self>> {
        vec![get(PATH, "The integration `http`.", |p| Ok(Self(p.path("id"))))]
    }

    fn handle(cx: &mut RequestContext<'_>, Self(id): Self) -> Handled<Self> {
        let one = cx.integration_to_wire(cx.http_integration(&id)?)?.integration;
        let integration = wire::HttpIntegration {
            application_id: one.application_id,
            headers: one.headers,
            encoding: "JSON".to_owned(),
            event_endpoint_url: one.url,
        };
        Ok(Action::Respond(HttpIntegrationDetails { integration }))
    }
}

/// Delete the HTTP integration.
#[derive(Clone, Debug)]
pub struct DeleteHttpIntegration(pub String);

impl Endpoint for DeleteHttpIntegration {
    type Response = Empty;
    const KIND: Kind = Kind::Write;
    const ACCESS: Access = Access::PerObject;

    fn routes() -> Vec<Binding<Self>> {
        vec![delete(PATH, "Delete the integration `http`.", |p| Ok(Self(p.path("id"))))]
    }

    fn handle(cx: &mut RequestContext<'_>, Self(id): Self) -> Handled<Self> {
        let id = cx.http_integration(&id)?.id.to_string();
        DeleteIntegration::handle(cx, DeleteIntegration(id))
    }
}

impl<'a> RequestContext<'a> {
    fn http_integration(&self, application: &str) -> Result<&'a Integration, ApiError> {
        let id = self.application(application)?.id;
        let mut all = self.view.state.integrations();
        all.find(|one| one.application_id == id && one.name == NAME)
            .ok_or_else(|| ApiError::NotFound("this application has no integration `http`".into()))
    }
}
