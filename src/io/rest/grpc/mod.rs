//! Serves ChirpStack's gRPC methods. A request becomes the parameters of the method's REST route,
//! and the route's JSON becomes the response, so each operation exists once.

mod body;
mod streams;

use std::sync::Arc;
use std::time::Instant;

use api::http::{HttpMethod, Params, Route};
use api::{ApiError, Channel, Credentials, Operation};
use axum::Router;
use axum::body::Body;
use axum::http::request::Parts;
use axum::http::{Request, Response};
use axum::routing::post;
use futures_util::stream;
use proto::methods::{self, Binding};
use proto::{MethodDescriptor, reflection};
use serde_json::Value;

use self::body::{Messages, Status};
use super::handler::{App, BODY_BYTES_MAX, CALL_TIME_MAX, credentials};
use super::response::run_encoding;
use super::stale;

/// The metadata with the code of a second factor, for which ChirpStack's message has no field.
const CODE_HEADER: &str = "tern-code";
const REFLECTION_BYTES_MAX: usize = 4_096;

pub(super) fn add_routes(router: Router, app: &Arc<App>) -> Router {
    let app = Arc::clone(app);
    let router =
        router.route("/api.{service}/{method}", post(move |request| respond(app, request)));
    reflection::PATHS.iter().fold(router, |router, path| router.route(path, post(reflect)))
}

async fn reflect(request: Request<Body>) -> Response<Body> {
    let messages = Messages::new(request.into_body(), REFLECTION_BYTES_MAX);
    body::response(stream::try_unfold(messages, |mut messages| async move {
        let Ok(request) = tokio::time::timeout(CALL_TIME_MAX * 10, messages.next()).await else {
            return Ok(None);
        };
        let Some(request) = request? else { return Ok(None) };
        Ok(Some((reflection::answer(&request).map_err(Status::invalid)?, messages)))
    }))
}

async fn respond(app: Arc<App>, request: Request<Body>) -> Response<Body> {
    let (begun, (head, body)) = (Instant::now(), request.into_parts());
    let name = head.uri.path().trim_start_matches("/api.");
    let binding = methods::bindings().find(|one| one.name == name);
    let stream = methods::STREAMS.into_iter().find(|one| *one == name);
    let served = binding.map(|one| one.name).or(stream).zip(proto::method(head.uri.path()));
    let Some((name, method)) = served else {
        app.refuse("unknown_method");
        let why = methods::reason(name).unwrap_or("there is no such method");
        return Status::from(ApiError::Unimplemented(why.to_owned())).into_response();
    };
    let call = Call { app: &app, head: &head, method };
    let result = call.serve(binding, body).await;
    let status = result.as_ref().map_or_else(Status::http_status, |_| 200);
    app.counts.record_request("grpc", name, status, Some(begun.elapsed()));
    result.unwrap_or_else(|status| {
        app.refuse(status.reason());
        status.into_response()
    })
}

struct Call<'a> {
    app: &'a Arc<App>,
    head: &'a Parts,
    method: MethodDescriptor,
}

impl Call<'_> {
    async fn serve(&self, binding: Option<Binding>, body: Body) -> Result<Response<Body>, Status> {
        body::check_type(self.head)?;
        let mut messages = Messages::new(body, BODY_BYTES_MAX);
        let message = tokio::time::timeout(self.app.body_time_max, messages.only()).await;
        let message = message.map_err(|_| Status::invalid("the message comes too slowly"))??;
        let request = proto::decode(&self.method.input(), &message).map_err(Status::invalid)?;
        let Some(binding) = binding else {
            let credentials =
                self.credentials(self.route("GET", |path| path == "/api/v1/events")?)?;
            return streams::open(self.app, credentials, &self.method, &request).await;
        };
        let route = self.route(binding.verb, |path| binding.fits(path))?;
        let mut params = params_of(binding, route, request);
        if route.verb == HttpMethod::Put {
            self.keep_own_fields(route, &mut params).await?;
        }
        let output = self.method.output();
        let response = self.run(route, &params, move |json| proto::encode(&output, &json)).await?;
        let response = response.map_err(Status::Internal);
        Ok(body::response(stream::iter([response])))
    }

    fn route(&self, verb: &str, fits: impl Fn(&str) -> bool) -> Result<&Route, Status> {
        let mut all = self.app.routes.iter();
        let found = all.find(|one| one.verb.name().eq_ignore_ascii_case(verb) && fits(one.path));
        found.map(AsRef::as_ref).ok_or_else(|| Status::Internal("this method has no route".into()))
    }

    fn credentials(&self, route: &Route) -> Result<Credentials, ApiError> {
        credentials(route, self.head, self.head.extensions.get().copied(), Channel::Grpc)
    }

    /// Calls the route's operation, and returns what `encode` makes of its JSON.
    async fn run<T: Send + 'static>(
        &self,
        route: &Route,
        params: &Params,
        encode: impl FnOnce(Value) -> T + Send + 'static,
    ) -> Result<T, Status> {
        let (credentials, mut operation) = (self.credentials(route)?, (route.build)(params)?);
        if let Operation::Login(login) = &mut operation {
            let code = self.head.headers.get(CODE_HEADER).and_then(|code| code.to_str().ok());
            login.code = secrets::Secret::new(code.unwrap_or_default().to_owned());
        } else if matches!(self.method.name(), "Create" | "Update") {
            operation = Operation::AllowingEqualName(Box::new(operation));
        }
        let is_list = operation.kind().is_list();
        let called =
            tokio::time::timeout(CALL_TIME_MAX, stale::call(self.app, credentials, operation));
        let outcome = called.await.map_err(|_| ApiError::UnknownOutcome)?.0?;
        run_encoding(is_list, move || serde_json::to_value(outcome).map(encode))
            .await
            .ok_or_else(|| Status::Internal("this cannot be encoded".into()))?
            .map_err(|error| Status::Internal(error.to_string()))
    }

    /// A message cannot carry the fields that only this server has, so an update keeps them.
    async fn keep_own_fields(&self, route: &Route, params: &mut Params) -> Result<(), Status> {
        let Some(name) =
            ["deviceProfile", "gateway"].into_iter().find(|it| params.body.contains_key(*it))
        else {
            return Ok(());
        };
        let read = self.route("GET", |path| path == route.path)?;
        let mut old = self.run(read, params, |json| json).await?;
        let fields = self.method.input().get_field_by_json_name(name).map(|it| it.kind());
        let fields = fields.as_ref().and_then(|kind| kind.as_message());
        if let (Value::Object(old), Some(Value::Object(new)), Some(fields)) =
            (old[name].take(), params.body.get_mut(name), fields)
        {
            // Channels belong to a region, and a model to its id.
            let has_moved =
                ["region", "regionConfigId"].iter().any(|it| old.get(*it) != new.get(*it));
            let is_stale = |field: &str| {
                field == "model"
                    || has_moved && ["channels", "extraChannels", "channelPlan"].contains(&field)
            };
            new.extend(
                old.into_iter()
                    .filter(|(it, _)| fields.get_field_by_json_name(it).is_none() && !is_stale(it)),
            );
        }
        Ok(())
    }
}

fn params_of(binding: Binding, route: &Route, request: Value) -> Params {
    let mut params = Params {
        path: binding.parameters(route.path, &request).into_iter().collect(),
        ..Params::default()
    };
    let Value::Object(fields) = request else { return params };
    if route.verb.has_body() {
        return Params { body: fields, ..params };
    }
    let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    for (name, value) in fields {
        match value.as_object() {
            Some(map) => params
                .query
                .extend(map.iter().map(|(key, it)| (format!("{name}[{key}]"), text(it)))),
            None => drop(params.query.insert(name, text(&value))),
        }
    }
    params
}

#[cfg(test)]
mod tests {
    #[test]
    fn every_method_has_its_route() {
        let routes = api::ops::routes();
        for binding in proto::methods::bindings() {
            let fits = |it: &&api::http::Route| {
                it.verb.name().eq_ignore_ascii_case(binding.verb) && binding.fits(it.path)
            };
            assert_eq!(routes.iter().filter(fits).count(), 1, "{binding:?}");
        }
    }
}
