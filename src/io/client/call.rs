//! Calls the API through the types of its endpoints. Method, path and the type of the response come
//! from the endpoint's own declaration, and the module `calls` says where its arguments go.

use std::ops::Deref;

use api::http::{HttpMethod, ResponseFormat, Route};
use api::wire::{List, ListQuery};
use http_client::part;
use hyper::Method;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::{CliError, Client};

/// Rows on one page, when a whole list is read.
const PAGE_ROWS: u32 = 1_000;

/// An endpoint that the client can call.
pub trait Call: api::Endpoint<Response: DeserializeOwned> {
    /// Returns the arguments as the endpoint's route reads them.
    fn request(&self) -> Request;
}

/// The arguments of one call, in path, query and body.
#[derive(Debug, Default)]
pub struct Request {
    path: Vec<String>,
    query: Vec<String>,
    body: Option<Value>,
    choice: Option<fn(&Route) -> bool>,
}

impl Request {
    /// Chooses among several routes of the endpoint.
    pub(crate) fn by(self, choice: fn(&Route) -> bool) -> Self {
        Self { choice: Some(choice), ..self }
    }

    /// Fills the next parameter of the route's path.
    pub(crate) fn at(mut self, segment: &str) -> Self {
        self.path.push(part(segment));
        self
    }

    /// Adds a parameter to the query, unless it is `None`, empty or false.
    pub(crate) fn query(mut self, name: &str, value: impl Serialize) -> Self {
        let text = match json!(value) {
            Value::Null | Value::Bool(false) => return self,
            Value::Object(map) => {
                let add =
                    |request: Self, (key, value)| request.query(&format!("{name}[{key}]"), value);
                return map.into_iter().fold(self, add);
            }
            Value::String(text) => text,
            other @ (Value::Bool(true) | Value::Number(_) | Value::Array(_)) => other.to_string(),
        };
        // An entry of a map counts also with an empty value.
        if !text.is_empty() || name.ends_with(']') {
            self.query.push(format!("{}={}", part(name), part(&text)));
        }
        self
    }

    /// Adds each field of a struct to the query.
    pub(crate) fn queries(self, fields: impl Serialize) -> Self {
        let fields = json!(fields);
        let fields = fields.as_object().into_iter().flatten();
        fields.fold(self, |request, (name, value)| request.query(name, value))
    }

    /// Sets one field of the body.
    pub(crate) fn field(mut self, name: &str, value: impl Serialize) -> Self {
        self.body.get_or_insert_default()[name] = json!(value);
        self
    }

    /// Sets the whole body.
    pub(crate) fn body(self, value: impl Serialize) -> Self {
        Self { body: Some(json!(value)), ..self }
    }

    /// Adds the fields of `read` that are not in `known` to the objects of the body.
    fn keep_unknown(&mut self, read: &Value, known: &Value) {
        for (name, sent) in self.body.iter_mut().filter_map(Value::as_object_mut).flatten() {
            // Some objects are sent in a wrapper, and read without one.
            let (read, known) = read.get(name).zip(known.get(name)).unwrap_or((read, known));
            keep_unknown(sent, read, known);
        }
    }

    /// Returns method, path and body for the endpoint's first chosen route that has so many
    /// parameters in its path, and this format if one is asked for.
    fn routed(
        self,
        routes: fn() -> Vec<Route>,
        form: Option<ResponseFormat>,
    ) -> (Method, String, Option<Value>) {
        let fits = |route: &Route| {
            route.path.matches('{').count() == self.path.len()
                && self.choice.is_none_or(|is_chosen| is_chosen(route))
                && form.is_none_or(|form| form == route.form)
        };
        let route = routes().into_iter().find(fits).expect("the endpoint has such a route");
        let mut given = self.path.iter();
        let segments = route.path.split('/').map(|segment| {
            if segment.starts_with('{') { given.next().map_or("", String::as_str) } else { segment }
        });
        let mut path = segments.collect::<Vec<_>>().join("/");
        if !self.query.is_empty() {
            path = format!("{path}?{}", self.query.join("&"));
        }
        let method = match route.verb {
            HttpMethod::Get => Method::GET,
            HttpMethod::Post => Method::POST,
            HttpMethod::Put => Method::PUT,
            HttpMethod::Delete => Method::DELETE,
        };
        (method, path, route.verb.has_body().then(|| self.body.unwrap_or_else(|| json!({}))))
    }
}

/// A response of the server. It dereferences to its body.
#[derive(Clone, Debug)]
pub struct Reply<T> {
    /// The response as its type.
    pub body: T,
    /// The response as the server has sent it, for `--json`. A newer server may have more fields.
    pub json: Value,
}

impl<T> Deref for Reply<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.body
    }
}

impl<T: DeserializeOwned> Reply<T> {
    fn read(json: Value) -> Result<Self, CliError> {
        let body =
            T::deserialize(&json).map_err(|error| CliError::Unreadable(error.to_string()))?;
        Ok(Self { body, json })
    }
}

impl Client {
    /// Calls an endpoint.
    pub fn call<C: Call>(&self, call: C) -> Result<Reply<C::Response>, CliError> {
        self.call_with::<C>(call.request())
    }

    pub(crate) fn call_with<C: api::Endpoint<Response: DeserializeOwned>>(
        &self,
        request: Request,
    ) -> Result<Reply<C::Response>, CliError> {
        Reply::read(self.exchange_by(C::routes, request)?)
    }

    /// Takes the routes and not the endpoint's type, so that it is compiled only once.
    fn exchange_by(&self, routes: fn() -> Vec<Route>, request: Request) -> Result<Value, CliError> {
        let (method, path, body) = request.routed(routes, None);
        self.exchange(method, &path, body.as_ref())
    }

    /// Reads an object, and makes the call that `change` builds from it. The fields that only a
    /// newer server knows go back as they came, because an update would clear them otherwise.
    pub fn update<G: Call<Response: Serialize>, U: Call>(
        &self,
        get: G,
        change: impl FnOnce(G::Response) -> Result<U, CliError>,
    ) -> Result<Reply<U::Response>, CliError> {
        let read = self.call(get)?;
        let known = json!(read.body);
        let mut request = change(read.body)?.request();
        request.keep_unknown(&read.json, &known);
        self.call_with::<U>(request)
    }

    /// Returns the rows of all pages of a list.
    pub fn all<T, C: Call<Response = List<T>>>(
        &self,
        list: impl Fn(ListQuery) -> C,
        filter: ListQuery,
    ) -> Result<Vec<T>, CliError> {
        let mut rows = Vec::new();
        self.each(list, filter, |row| rows.push(row))?;
        Ok(rows)
    }

    /// Visits the rows of all pages of a list.
    pub fn each<T, C: Call<Response = List<T>>>(
        &self,
        list: impl Fn(ListQuery) -> C,
        filter: ListQuery,
        mut visit: impl FnMut(T),
    ) -> Result<(), CliError> {
        self.each_page(list, filter, |page| page.body.result.into_iter().for_each(&mut visit))
    }

    /// Returns all pages of a list as one, with the server's own JSON of each row.
    pub fn as_one_page<T, C: Call<Response = List<T>>>(
        &self,
        list: impl Fn(ListQuery) -> C,
    ) -> Result<Reply<List<T>>, CliError> {
        let mut result = Vec::new();
        let mut rows = Vec::new();
        self.each_page(list, ListQuery::default(), |page| {
            result.extend(page.body.result);
            rows.extend(page.json["result"].as_array().into_iter().flatten().cloned());
        })?;
        let total_count = u32::try_from(result.len()).unwrap_or(u32::MAX);
        let json = json!({"totalCount": total_count, "result": rows});
        Ok(Reply { body: List { total_count, result }, json })
    }

    fn each_page<T, C: Call<Response = List<T>>>(
        &self,
        list: impl Fn(ListQuery) -> C,
        filter: ListQuery,
        mut visit: impl FnMut(Reply<List<T>>),
    ) -> Result<(), CliError> {
        let mut query = ListQuery { limit: PAGE_ROWS, offset: 0, ..filter };
        loop {
            let page = self.call(list(query.clone()))?;
            let is_last = page.result.len() < PAGE_ROWS as usize;
            visit(page);
            if is_last {
                return Ok(());
            }
            query.offset += PAGE_ROWS;
        }
    }

    /// Reads the lines of an endpoint's stream, until the server ends it or `each` fails.
    pub fn follow<C: Call, T: DeserializeOwned>(
        &self,
        call: C,
        form: ResponseFormat,
        mut each: impl FnMut(Reply<T>) -> Result<(), CliError>,
    ) -> Result<(), CliError> {
        let (_, path, _) = call.request().routed(C::routes, Some(form));
        self.stream(&path, |line| each(Reply::read(line.clone())?))
    }

    /// Calls an endpoint that answers with a file, and passes each chunk of it to `each`.
    pub fn fetch_file<C: Call>(
        &self,
        call: C,
        each: impl FnMut(&[u8]) -> Result<(), CliError>,
    ) -> Result<(), CliError> {
        let (method, path, body) = call.request().routed(C::routes, None);
        self.download(method, &path, body.as_ref(), each)
    }

    /// Like [`Self::fetch_file`], from the endpoint's route that has this format.
    pub fn fetch_as<C: Call>(
        &self,
        call: C,
        form: ResponseFormat,
        each: impl FnMut(&[u8]) -> Result<(), CliError>,
    ) -> Result<(), CliError> {
        let (method, path, body) = call.request().routed(C::routes, Some(form));
        self.download(method, &path, body.as_ref(), each)
    }
}

/// Copies the fields of `read` that are not in `known` into `sent`, at every depth.
fn keep_unknown(sent: &mut Value, read: &Value, known: &Value) {
    let (Some(sent), Some(read)) = (sent.as_object_mut(), read.as_object()) else { return };
    for (name, value) in read {
        match (sent.get_mut(name), known.get(name)) {
            (Some(sent), Some(known)) => keep_unknown(sent, value, known),
            (None, None) => drop(sent.insert(name.clone(), value.clone())),
            (Some(_), None) | (None, Some(_)) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use api::ops::{DeleteTenantUser, ListGateways};

    use super::*;

    fn line<C: Call>(call: C) -> String {
        let (method, path, _) = call.request().routed(C::routes, None);
        format!("{method} {path}")
    }

    #[test]
    fn names_stay_text_in_path_and_query() {
        let call = DeleteTenantUser { tenant: "a/{b}".into(), user: "c?".into() };
        assert_eq!(line(call), "DELETE /api/tenants/a%2F%7Bb%7D/users/c%3F");
        let tags = [("x&y".to_owned(), String::new())].into();
        let call = ListGateways(ListQuery { limit: 5, tags, ..ListQuery::default() });
        assert_eq!(line(call), "GET /api/gateways?limit=5&offset=0&tags%5Bx%26y%5D=");
    }

    #[test]
    fn an_update_keeps_what_only_the_server_knows_and_drops_what_was_removed() {
        let read = json!({"name": "a", "new": 1, "tags": {"old": "x"}, "place": {"new": 2}});
        let known = json!({"name": "a", "tags": {"old": "x"}, "place": {}});
        let mut sent = json!({"name": "b", "tags": {}, "place": {}});
        keep_unknown(&mut sent, &read, &known);
        assert_eq!(sent, json!({"name": "b", "new": 1, "tags": {}, "place": {"new": 2}}));
    }
}
