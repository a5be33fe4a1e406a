//! Reads and writes etcd keys, using either the JSON gateway of the v3 API or the v2 API.
//!
//! Sources: "Why gRPC gateway" in the etcd 3.6 documentation; for the v2 calls,
//! `src/ekka_cluster_etcd.erl` in the emqx/ekka repository. The tests run against etcd 3.4.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use cluster::discovery::ADDRESSES_MAX;
use http_client::{HttpRequest, part};
use hyper::{Method, StatusCode};
use serde_json::{Value, json};
use settings::Origin;
use settings::discovery::Etcd;
use tokio::time::Instant;

use crate::discovery::fetch::{HttpResponse, send};

/// Minimum interval between attempts to log in to etcd.
const LOGIN_EVERY: Duration = Duration::from_secs(5);

/// How long a key stays in etcd.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Lifetime {
    /// The key expires if this node does not refresh it within `cluster.etcd.node_ttl`.
    Lease,
    Ever,
}

/// A node's client for reading and writing keys in an etcd cluster. Errors are returned as messages
/// meant for an operator.
pub(super) struct EtcdClient<'a> {
    etcd: &'a Etcd,
    /// A counter that is incremented each time the client fails over to the next etcd server. The
    /// client currently uses the server at index `turn % servers.len()`.
    turn: usize,
    /// The authentication token from the last login (etcd API v3 only).
    token: Option<String>,
    /// The earliest time at which the next login attempt is allowed (etcd API v3 only).
    login_at: Instant,
    /// The id of the etcd lease to which this node attaches its keys (etcd API v3 only).
    lease: Option<String>,
    /// The key-value pair that this node has written under its current lease (etcd API v3 only).
    held: Option<(String, String)>,
}

impl<'a> EtcdClient<'a> {
    pub(super) fn new(etcd: &'a Etcd, turn: usize) -> Self {
        Self { etcd, turn, token: None, login_at: Instant::now(), lease: None, held: None }
    }

    pub(super) fn server(&self) -> &'a Origin {
        &self.etcd.servers[self.turn % self.etcd.servers.len()]
    }

    /// Switches to the next etcd server in the list.
    pub(super) fn change_server(&mut self) {
        self.turn += 1;
    }

    /// Renews this node's etcd lease, and ensures that `key` is set to `value` until the lease
    /// expires.
    pub(super) async fn keep_alive(&mut self, key: &str, value: &str) -> Result<(), String> {
        if self.etcd.is_v2 {
            return self.put(key, value, Lifetime::Lease).await;
        }
        if let Some(lease) = self.lease.clone() {
            // If the lease has expired, etcd's keep-alive response has no TTL field.
            let response = self.v3("lease/keepalive", &json!({"ID": lease})).await?;
            if !response["result"].is_object() {
                return Err("the lease was not renewed".to_owned());
            }
            self.lease = self.lease.take().filter(|_| response["result"]["TTL"].is_string());
        }
        if self.lease.is_none() {
            let ttl = json!({"TTL": self.etcd.node_ttl.as_secs()});
            let granted = self.v3("lease/grant", &ttl).await?;
            let id = granted["ID"].as_str().ok_or("this is no etcd: it grants no lease")?;
            (self.lease, self.held) = (Some(id.to_owned()), None);
        }
        // Every write adds to etcd's revision history, so read the key first and skip the write if
        // the value is already correct.
        let wanted = Some((key.to_owned(), value.to_owned()));
        if self.held != wanted || self.claim(key, value).await? != value {
            self.put(key, value, Lifetime::Lease).await?;
            self.held = wanted;
        }
        Ok(())
    }

    /// Sets the value of a key.
    pub(super) async fn put(
        &mut self,
        key: &str,
        value: &str,
        lifetime: Lifetime,
    ) -> Result<(), String> {
        if self.etcd.is_v2 {
            let form = self.form(value, lifetime);
            return self.v2(Method::PUT, key, Some(form)).await?.success().map(drop);
        }
        let put = self.put_request(key, value, lifetime);
        self.v3("kv/put", &put).await.map(drop)
    }

    /// Creates a key if it does not exist yet, and attaches the new key to this node's etcd lease.
    /// Returns `value` if the key was created, or the existing value if the key was already
    /// present.
    pub(super) async fn claim(&mut self, key: &str, value: &str) -> Result<String, String> {
        if self.etcd.is_v2 {
            return self.claim_v2(key, value).await;
        }
        let one = json!({"key": STANDARD.encode(key)});
        if let Some(known) = values(&self.v3("kv/range", &one).await?).pop() {
            return Ok(known);
        }
        let transaction = json!({
            "compare": [{"key": one["key"], "target": "CREATE", "create_revision": "0"}],
            "success": [{"request_put": self.put_request(key, value, Lifetime::Lease)}],
            "failure": [{"request_range": one}],
        });
        let response = self.v3("kv/txn", &transaction).await?;
        if response["succeeded"] == true {
            return Ok(value.to_owned());
        }
        Ok(values(&response["responses"][0]["response_range"]).pop().unwrap_or_default())
    }

    /// The etcd v2 API has no leases, so a key's owner keeps the key alive by rewriting it.
    async fn claim_v2(&self, key: &str, value: &str) -> Result<String, String> {
        let found = self.v2(Method::GET, key, None).await?;
        let condition = match found.status {
            StatusCode::NOT_FOUND => "prevExist=false".to_owned(),
            _ => match found.success()?["node"]["value"].as_str().unwrap_or_default() {
                own if own == value => format!("prevValue={}", part(value)),
                other => return Ok(other.to_owned()),
            },
        };
        let form = format!("{}&{condition}", self.form(value, Lifetime::Lease));
        let mut response = self.v2(Method::PUT, key, Some(form)).await?;
        if response.status == StatusCode::PRECONDITION_FAILED {
            response = self.v2(Method::GET, key, None).await?;
        }
        Ok(response.success()?["node"]["value"].as_str().unwrap_or_default().to_owned())
    }

    /// Returns the values of all keys under the prefix `folder`. The prefix must end with a slash.
    pub(super) async fn list(&mut self, folder: &str) -> Result<Vec<String>, String> {
        if self.etcd.is_v2 {
            let response = self.v2(Method::GET, folder, None).await?;
            if response.status == StatusCode::NOT_FOUND {
                return Ok(Vec::new());
            }
            let response = response.success()?;
            let all = response["node"]["nodes"].as_array().into_iter().flatten();
            return Ok(all.filter_map(|one| Some(one["value"].as_str()?.to_owned())).collect());
        }
        // In ASCII, `0` directly follows `/`, so replacing the trailing slash with `0` gives a
        // range that covers exactly the keys with this prefix.
        let end = format!("{}0", folder.trim_end_matches('/'));
        let (key, end) = (STANDARD.encode(folder), STANDARD.encode(end));
        let range = json!({"key": key, "range_end": end, "limit": ADDRESSES_MAX});
        let response = self.v3("kv/range", &range).await?;
        if response["more"] == true {
            return Err(format!("there are more than {ADDRESSES_MAX} keys below {folder}"));
        }
        Ok(values(&response))
    }

    fn put_request(&self, key: &str, value: &str, lifetime: Lifetime) -> Value {
        let lease = self.lease.as_deref().filter(|_| lifetime == Lifetime::Lease).unwrap_or("0");
        json!({"key": STANDARD.encode(key), "value": STANDARD.encode(value), "lease": lease})
    }

    fn form(&self, value: &str, lifetime: Lifetime) -> String {
        match lifetime {
            Lifetime::Lease => {
                format!("value={}&ttl={}", part(value), self.etcd.node_ttl.as_secs())
            }
            Lifetime::Ever => format!("value={}", part(value)),
        }
    }

    /// Sends a request to the etcd v3 API. If credentials are configured, the function first
    /// authenticates to get a token. It authenticates again if etcd rejects the token.
    async fn v3(&mut self, call: &str, body: &Value) -> Result<Value, String> {
        let Some((name, password)) = &self.etcd.login else {
            return self.post(call, body).await?.success();
        };
        if self.token.is_some() {
            match self.post(call, body).await?.success() {
                Ok(response) => return Ok(response),
                Err(_) => self.token = None,
            }
        }
        // Checking a password is expensive for etcd, so limit the rate of login attempts.
        tokio::time::sleep_until(self.login_at).await;
        self.login_at = Instant::now() + LOGIN_EVERY;
        let login = json!({"name": name, "password": password.as_str()});
        let response = self.post("auth/authenticate", &login).await?.success()?;
        self.token = response["token"].as_str().map(str::to_owned);
        self.post(call, body).await?.success()
    }

    async fn post(&self, call: &str, body: &Value) -> Result<HttpResponse, String> {
        let request = HttpRequest {
            method: Method::POST,
            path: &format!("/v3/{call}"),
            authorization: self.token.as_deref(),
            body: Some(("application/json", body.to_string())),
        };
        let response = send(self.server(), &self.etcd.trust, request).await?;
        if response.status == StatusCode::NOT_FOUND && !response.body.is_object() {
            return Err("it has no /v3: etcd 3.4 or later with `enable-grpc-gateway` is needed, \
                        or cluster.etcd.version = v2"
                .to_owned());
        }
        Ok(response)
    }

    async fn v2(
        &self,
        method: Method,
        key: &str,
        form: Option<String>,
    ) -> Result<HttpResponse, String> {
        let basic = self.etcd.login.as_ref().map(|(name, password)| {
            format!("Basic {}", STANDARD.encode(format!("{name}:{}", password.as_str())))
        });
        let path: Vec<String> = key.split('/').filter(|one| !one.is_empty()).map(part).collect();
        let request = HttpRequest {
            method,
            path: &format!("/v2/keys/{}?quorum=true", path.join("/")),
            authorization: basic.as_deref(),
            body: form.map(|form| ("application/x-www-form-urlencoded", form)),
        };
        let response = send(self.server(), &self.etcd.trust, request).await?;
        if response.status == StatusCode::NOT_FOUND && !response.body.is_object() {
            return Err("it has no /v2: use cluster.etcd.version = v3".to_owned());
        }
        Ok(response)
    }
}

/// Returns the values in etcd's response to a range request. A missing value is read as an empty
/// string, because etcd omits empty values.
fn values(response: &Value) -> Vec<String> {
    let text = |one: &Value| {
        let bytes = STANDARD.decode(one["value"].as_str().unwrap_or_default()).unwrap_or_default();
        String::from_utf8_lossy(&bytes).into_owned()
    };
    response["kvs"].as_array().into_iter().flatten().map(text).collect()
}
