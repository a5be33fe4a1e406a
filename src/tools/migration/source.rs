//! Reads the other server.

use std::collections::BTreeMap;

use client::CliError;
use client::grpc::{GrpcClient, NOT_FOUND, Status};
use serde_json::{Value, json};
use user_text::terminal::escape;

use super::text;

const UNIMPLEMENTED: u8 = 12;
/// PERMISSION_DENIED and UNAUTHENTICATED. ChirpStack gives the second for a missing right.
const DENIED: [u8; 2] = [7, 16];
const PAGE: usize = 1_000;
/// How often a list is begun again because it has changed meanwhile.
const LIST_TRIES: usize = 5;

pub(super) struct Source {
    grpc: GrpcClient,
    url: String,
    /// Its region configurations, if it tells them.
    regions: Vec<Value>,
}

pub(super) fn failure(url: &str, status: &Status) -> CliError {
    let hint = match status.code {
        7 | 16 if status.method.ends_with("/Login") => " (check the user and the password)",
        7 | 16 => " (is the key an administrator's? A tenant's key needs --tenant ID)",
        14 => " (is this the port of its gRPC API, and not that of the REST proxy?)",
        _ => "",
    };
    CliError::Serve(format!("{url}: {}{hint}", escape(&status.to_string())))
}

impl Source {
    pub(super) const fn new(grpc: GrpcClient, url: String) -> Self {
        Self { grpc, url, regions: Vec::new() }
    }

    fn found(&self, result: Result<Value, Status>) -> Result<Option<Value>, CliError> {
        match result {
            Err(status) if status.code == NOT_FOUND => Ok(None),
            result => result.map(Some).map_err(|status| failure(&self.url, &status)),
        }
    }

    /// Returns whether the source has a method. Not every server has all of ChirpStack's services.
    pub(super) fn implements(&self, method: &'static str, request: &Value) -> bool {
        !self.grpc.call(method, request).is_err_and(|status| status.code == UNIMPLEMENTED)
    }

    /// Returns whether the caller has the right to a method.
    pub(super) fn allows(&self, method: &'static str, request: &Value) -> bool {
        let is_denied = |status: Status| DENIED.contains(&status.code);
        !self.grpc.call(method, request).is_err_and(is_denied)
    }

    /// Returns `None` for what does not exist.
    pub(super) fn get(
        &self,
        method: &'static str,
        request: &Value,
    ) -> Result<Option<Value>, CliError> {
        self.found(self.grpc.call(method, request))
    }

    /// The same for many requests, with null for what does not exist.
    pub(super) fn get_each(
        &self,
        method: &'static str,
        requests: &[Value],
    ) -> Result<Vec<Value>, CliError> {
        let results = self.grpc.call_each(method, requests).into_iter();
        results.map(|result| self.found(result).map(Option::unwrap_or_default)).collect()
    }

    /// Returns all items of a list by their field `key`. Pages of items with equal names can
    /// overlap, so a list that comes short is read again, in one piece.
    pub(super) fn list(
        &self,
        method: &'static str,
        mut request: Value,
        key: &str,
    ) -> Result<BTreeMap<String, Value>, CliError> {
        request["limit"] = PAGE.into();
        for _ in 0..LIST_TRIES {
            let (mut all, mut offset) = (BTreeMap::new(), 0);
            let total = loop {
                request["offset"] = offset.into();
                let page = self.get(method, &request)?.unwrap_or_default();
                let items = page["result"].as_array().map_or(&[][..], Vec::as_slice);
                all.extend(items.iter().map(|item| (text(&item[key]).to_owned(), item.clone())));
                offset += items.len() as u64;
                let total = page["totalCount"].as_u64().unwrap_or(0);
                if items.is_empty() || offset >= total {
                    break total;
                }
            };
            if all.len() as u64 == total {
                return Ok(all);
            }
            request["limit"] = (total + PAGE as u64).into();
        }
        Err(CliError::Serve(format!("{}: {method} keeps changing: try again", self.url)))
    }

    pub(super) fn tenants(&self, only: Option<&str>) -> Result<Vec<String>, CliError> {
        if let Some(id) = only.and_then(|it| it.parse::<store::Id>().ok()) {
            return Ok(vec![id.to_string()]);
        }
        let mut all = self.list("TenantService/List", json!({}), "id")?;
        all.retain(|_, one| only.is_none_or(|name| one["name"] == name));
        if all.is_empty() {
            return Err(CliError::Usage(format!("{} has no such tenant", self.url)));
        }
        Ok(all.into_keys().collect())
    }

    /// Returns whether the server has told its region configurations.
    pub(super) fn read_regions(&mut self) -> bool {
        let listed = self.grpc.call("InternalService/ListRegions", &json!({})).unwrap_or_default();
        let requests = listed["regions"].as_array().cloned().unwrap_or_default();
        self.regions = self
            .grpc
            .call_each("InternalService/GetRegion", &requests)
            .into_iter()
            .flatten()
            .collect();
        self.has_regions()
    }

    pub(super) const fn has_regions(&self) -> bool {
        !self.regions.is_empty()
    }

    /// Returns the region configurations that the devices of a profile can be in.
    pub(super) fn regions_of(&self, profile: &Value) -> Vec<&Value> {
        let named = text(&profile["regionConfigId"]);
        let fits = |one: &&Value| {
            one["region"] == profile["region"] && (named.is_empty() || one["id"] == named)
        };
        self.regions.iter().filter(fits).collect()
    }
}
