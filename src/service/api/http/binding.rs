//! Builds the routes of one operation. The method of a route decides whether it takes a body. The
//! schema of its response and its need for a token follow from the operation's declaration.

use core::marker::PhantomData;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};

use super::params::Params;
use super::route::{HttpMethod, ResponseFormat, Route, SchemaFn, schema};
use crate::ApiError;
use crate::endpoint::{Access, Endpoint};
use crate::wire::Metric;

/// The query parameters of a list that has no filters of its own.
pub(crate) const PAGE: &[&str] = &["limit", "offset", "search"];

type Text = &'static str;
type Parse<E> = fn(&Params) -> Result<E, ApiError>;

/// A route that leads to the operation `E`.
pub struct Binding<E>(Route, PhantomData<E>);

/// Creates a GET route.
pub(crate) fn get<E>(path: Text, summary: Text, parse: Parse<E>) -> Binding<E>
where
    E: Endpoint<Response: JsonSchema>,
{
    Binding::new(HttpMethod::Get, path, summary, None, schema::<E::Response>, parse)
}

/// Creates a POST route.
pub(crate) fn post<E>(path: Text, summary: Text, body: SchemaFn, parse: Parse<E>) -> Binding<E>
where
    E: Endpoint<Response: JsonSchema>,
{
    Binding::new(HttpMethod::Post, path, summary, Some(body), schema::<E::Response>, parse)
}

/// Creates a PUT route.
pub(crate) fn put<E>(path: Text, summary: Text, body: SchemaFn, parse: Parse<E>) -> Binding<E>
where
    E: Endpoint<Response: JsonSchema>,
{
    Binding::new(HttpMethod::Put, path, summary, Some(body), schema::<E::Response>, parse)
}

/// Creates a DELETE route.
pub(crate) fn delete<E>(path: Text, summary: Text, parse: Parse<E>) -> Binding<E>
where
    E: Endpoint<Response: JsonSchema>,
{
    Binding::new(HttpMethod::Delete, path, summary, None, schema::<E::Response>, parse)
}

/// Creates a GET route that responds in the text format of Prometheus.
pub(crate) fn metrics<E>(path: Text, summary: Text, parse: Parse<E>) -> Binding<E>
where
    E: Endpoint<Response = Vec<Metric>>,
{
    Binding::new(HttpMethod::Get, path, summary, None, schema::<String>, parse)
        .form(ResponseFormat::Metrics)
}

impl<E: Endpoint> Binding<E> {
    fn new(
        verb: HttpMethod,
        path: Text,
        summary: Text,
        request: Option<SchemaFn>,
        response: SchemaFn,
        parse: Parse<E>,
    ) -> Self {
        let route = Route {
            verb,
            path,
            summary,
            query: &[],
            request,
            example: None,
            has_firmware: false,
            response,
            form: ResponseFormat::Json,
            is_public: E::ACCESS == Access::Public,
            build: Box::new(move |params| parse(params).map(Into::into)),
        };
        Self(route, PhantomData)
    }

    /// Sets the names of the route's query parameters.
    pub(crate) fn query(mut self, names: &'static [Text]) -> Self {
        self.0.query = names;
        self
    }

    /// Sets the request body that the manual shows (see [`Route::body_example`]).
    pub(crate) fn example(mut self, json: Text) -> Self {
        self.0.example = Some(json);
        self
    }

    /// Lets the body be large enough for a firmware image.
    pub(crate) fn with_firmware(mut self) -> Self {
        self.0.has_firmware = true;
        self
    }

    /// Sets the route's response format.
    pub(crate) fn form(mut self, form: ResponseFormat) -> Self {
        self.0.form = form;
        self
    }
}

impl Route {
    /// Returns the routes of an operation.
    pub fn of<E: Endpoint>() -> Vec<Self> {
        E::routes().into_iter().map(|binding| binding.0).collect()
    }
}

/// Returns the schema of a JSON object that wraps a `T` in a single field. The field is named after
/// the type, as in `{"tenantUser": {..}}`.
pub(crate) fn wrapped<T: JsonSchema>(generator: &mut SchemaGenerator) -> Schema {
    let of_type = T::schema_name();
    let mut letters = of_type.chars();
    let first = letters.next().map(|letter| letter.to_ascii_lowercase());
    let name: String = first.into_iter().chain(letters).collect();
    wrapped_as::<T>(generator, &name)
}

/// Like [`wrapped`], for a field with another name than its type.
pub(crate) fn wrapped_as<T: JsonSchema>(generator: &mut SchemaGenerator, name: &str) -> Schema {
    let inner = schema::<T>(generator);
    json_schema!({"type": "object", "required": [name], "properties": {name: inner}})
}
