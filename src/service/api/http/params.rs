//! Parses the parameters of an HTTP request from its path, query string and body.

use std::collections::BTreeMap;

use clock::WallTime;
use schemars::JsonSchema;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};
use user_text::tolerant_json;

use crate::ApiError;
use crate::call::{EventFilter, MemberFilter, WatchFilter};
use crate::wire::{ListQuery, Tags};

/// Maximum number of parameters in a query string.
const QUERY_PAIRS_MAX: usize = 64;

/// The parameters of one HTTP request.
#[derive(Debug, Default)]
pub struct Params {
    /// The parameters in the path, by the names that the route gives them.
    pub path: BTreeMap<String, String>,
    /// The parameters of the query string, with names in camel case.
    pub query: BTreeMap<String, String>,
    /// The JSON body, with field names in camel case.
    pub body: Map<String, Value>,
}

impl Params {
    /// Stores the parameters from a query string. Parameter names can be in camel case or snake
    /// case. A map key in brackets, such as `room` in `tags[room]`, is stored without case
    /// conversion.
    pub fn set_query(&mut self, pairs: Vec<(String, String)>) -> Result<(), ApiError> {
        if pairs.len() > QUERY_PAIRS_MAX {
            return Err(ApiError::invalid("query", format!("at most {QUERY_PAIRS_MAX} values")));
        }
        let name_of = |name: &str| match name.split_once('[') {
            Some((map, key)) => format!("{}[{key}", camel_name(map)),
            None => camel_name(name),
        };
        self.query = pairs.into_iter().map(|(name, value)| (name_of(&name), value)).collect();
        Ok(())
    }

    /// Collects all query parameters of the form `name[key]=value` into a map. Source:
    /// `runtime/query.go` in the grpc-ecosystem/grpc-gateway repository.
    pub(crate) fn map(&self, name: &str) -> Tags {
        let entry = |(pair, value): (&String, &String)| {
            let key = pair.strip_prefix(name)?.strip_prefix('[')?.strip_suffix(']')?;
            Some((key.to_owned(), value.clone()))
        };
        self.query.iter().filter_map(entry).collect()
    }

    /// Returns the value of the path parameter called `name`.
    pub(crate) fn path(&self, name: &str) -> String {
        self.path.get(name).cloned().unwrap_or_default()
    }

    /// Returns the value of a query parameter, or an empty string if the parameter is missing.
    pub(crate) fn text(&self, name: &str) -> String {
        self.query.get(name).cloned().unwrap_or_default()
    }

    /// Parses an integer query parameter, accepting the same notations as in a request body.
    pub(crate) fn number(&self, name: &str) -> Result<Option<u64>, ApiError> {
        match self.query.get(name).map(String::as_str) {
            None | Some("") => Ok(None),
            Some(text) => user_text::whole(text)
                .and_then(|number| number.try_into().ok())
                .map(Some)
                .ok_or_else(|| ApiError::invalid(name, "a whole number is needed")),
        }
    }

    fn small(&self, name: &str, default: u32) -> Result<u32, ApiError> {
        let number = self.number(name)?;
        number.map_or(Ok(default), |number| {
            u32::try_from(number).map_err(|_| ApiError::invalid(name, "this number is too large"))
        })
    }

    /// Parses a boolean query parameter.
    pub(crate) fn flag(&self, name: &str) -> Result<bool, ApiError> {
        match self.query.get(name).map(String::as_str) {
            None | Some("") => Ok(false),
            Some(text) => user_text::yes_or_no(text)
                .ok_or_else(|| ApiError::invalid(name, "true or false is needed")),
        }
    }

    /// Parses a query parameter that names a value of an enum, like `NEVER_SEEN` or `never-seen`.
    pub(crate) fn choice<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>, ApiError> {
        let text = self.text(name).trim().to_ascii_uppercase().replace('-', "_");
        if text.is_empty() {
            return Ok(None);
        }
        let value = serde_json::from_value(Value::String(text.chars().take(64).collect()));
        value.map(Some).map_err(|error| ApiError::invalid(name, error.to_string()))
    }

    /// Parses the version that the caller of a PUT has read. An empty value is an error, because it
    /// would overwrite another person's change in silence.
    pub(crate) fn if_updated_at(&self) -> Result<Option<WallTime>, ApiError> {
        let Some(text) = self.query.get("ifUpdatedAt") else { return Ok(None) };
        let why = "the `updatedAt` that you have read is needed, like 2026-11-20T12:00:00.250Z";
        text.parse().map(Some).map_err(|_| ApiError::invalid("ifUpdatedAt", why))
    }

    /// Returns the sort order that the client requested for a list. A client can specify the sort
    /// order by name or by numeric enum value. Source: `OrderBy` in `device.proto` and
    /// `gateway.proto` in the chirpstack/chirpstack repository. The value 1 means "sort by EUI" for
    /// devices as well as for gateways.
    fn order_by(&self) -> String {
        match self.text("orderBy").trim() {
            "0" => "NAME".to_owned(),
            "1" => "DEV_EUI".to_owned(),
            "2" => "LAST_SEEN_AT".to_owned(),
            "3" => "DEVICE_PROFILE_NAME".to_owned(),
            name => name.to_ascii_uppercase(),
        }
    }

    /// Parses the paging, filtering and sorting parameters of a list request. If the request has no
    /// `limit`, the response contains only the total count, which is the behavior that ChirpStack
    /// clients expect.
    pub(crate) fn list(&self) -> Result<ListQuery, ApiError> {
        Ok(ListQuery {
            limit: self.small("limit", 0)?,
            offset: self.small("offset", 0)?,
            search: self.text("search"),
            tenant_id: self.text("tenantId"),
            application_id: self.text("applicationId"),
            device_profile_id: self.text("deviceProfileId"),
            user_id: self.text("userId"),
            multicast_group_id: self.text("multicastGroupId"),
            order_by: self.order_by(),
            order_by_desc: self.flag("orderByDesc")?,
            is_admin: self.flag("isAdmin")?,
            tags: self.map("tags"),
            global_only: self.flag("globalOnly")?,
            tenant_only: self.flag("tenantOnly")?,
        })
    }

    /// Parses the query parameters of a request for events. If the client sets neither `after` nor
    /// `wait`, the response starts at the oldest stored event. If the query has a `wait` parameter
    /// but no `after` parameter, the client receives only events that occur after the request.
    pub(crate) fn events(&self) -> Result<EventFilter, ApiError> {
        let after = self.number("after")?;
        let wait = self.flag("wait")?;
        Ok(EventFilter {
            after: if wait { after } else { Some(after.unwrap_or(0)) },
            limit: self.small("limit", 0)?,
            application_id: self.text("applicationId"),
            dev_eui: self.text("devEui"),
            wait,
            ..EventFilter::default()
        })
    }

    /// Parses the query parameters of a request for the live view, which shows the node's activity
    /// in real time. The `after` and `wait` parameters work as they do in `Self::events`.
    pub(crate) fn watch(&self) -> Result<WatchFilter, ApiError> {
        let after = self.number("after")?;
        let wait = self.flag("wait")?;
        Ok(WatchFilter {
            after: if wait { after } else { Some(after.unwrap_or(0)) },
            dev_eui: self.text("devEui"),
            gateway_id: self.text("gatewayId"),
            wait,
        })
    }

    /// Parses the query parameters of a request for cluster membership events. The `after` and
    /// `wait` parameters work as they do in `Self::events`.
    pub(crate) fn members(&self) -> Result<MemberFilter, ApiError> {
        let after = self.number("after")?;
        let wait = self.flag("wait")?;
        Ok(MemberFilter { after: if wait { after } else { Some(after.unwrap_or(0)) }, wait })
    }

    /// Deserializes one field of the request body. If the field is missing, the type's default
    /// value is returned.
    ///
    /// * Errors: the field has a value of the wrong type.
    pub(crate) fn part<T: DeserializeOwned + Default>(&self, name: &str) -> Result<T, ApiError> {
        match self.body.get(name) {
            None => Ok(T::default()),
            Some(value) => tolerant_json::read(value)
                .map_err(|error| ApiError::invalid(name, error.to_string())),
        }
    }

    /// Deserializes a required field of the request body.
    pub fn needed<T: DeserializeOwned + Default>(&self, name: &str) -> Result<T, ApiError> {
        if !self.body.contains_key(name) {
            let why = format!("this is missing: {{\"{name}\": {{..}}}} is the form of the body");
            return Err(ApiError::invalid(name, why));
        }
        self.part(name)
    }

    /// Deserializes a required list of EUIs or names.
    pub(crate) fn names(&self, name: &str) -> Result<Vec<String>, ApiError> {
        self.part::<Option<_>>(name)?.ok_or_else(|| ApiError::invalid(name, "a list is needed"))
    }

    /// Deserializes the required field `part` of the body, and gives it the path parameter `name`
    /// as its identifier.
    pub(crate) fn with_path<T: DeserializeOwned + Default>(
        &self,
        part: &str,
        name: &str,
        set: fn(&mut T, String),
    ) -> Result<T, ApiError> {
        let mut value: T = self.needed(part)?;
        set(&mut value, self.path(name));
        Ok(value)
    }

    /// Returns whether the object `part` of the body has this field.
    pub(crate) fn has_field(&self, part: &str, field: &str) -> bool {
        self.body.get(part).is_some_and(|object| object.get(field).is_some())
    }

    /// Like [`Self::whole`], for a body of optional fields, where a misspelt one would do nothing.
    pub(crate) fn whole_without_unknown<T>(&self) -> Result<T, ApiError>
    where
        T: DeserializeOwned + JsonSchema,
    {
        let schema = schemars::schema_for!(T);
        let is_known =
            |name: &&String| schema.get("properties").is_some_and(|it| it.get(name).is_some());
        match self.body.keys().find(|name| !is_known(name)) {
            Some(name) => Err(ApiError::invalid(name, "there is no such field")),
            None => self.whole(),
        }
    }

    /// Deserializes the entire request body as one value.
    pub(crate) fn whole<T: DeserializeOwned>(&self) -> Result<T, ApiError> {
        tolerant_json::read(&Value::Object(self.body.clone()))
            .map_err(|error| ApiError::invalid("body", error.to_string()))
    }
}

/// Converts a field name into camel case, so that `dev_eui` and `devEui` are the same name.
pub fn camel_name(name: &str) -> String {
    let mut camel = String::with_capacity(name.len());
    let mut upper = false;
    for character in name.chars() {
        if character == '_' {
            upper = true;
        } else if upper {
            camel.extend(character.to_uppercase());
            upper = false;
        } else {
            camel.push(character);
        }
    }
    camel
}
