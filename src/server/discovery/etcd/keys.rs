//! Reads and writes keys in etcd, by the JSON gateway of API version 3 or by API version 2.
//!
//! Sources: "Why gRPC gateway" in the documentation of etcd 3.6; `src/ekka_cluster_etcd.erl` of
//! repository emqx/ekka for the calls of version 2. The tests run against etcd 3.4.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use cluster::discovery::ADDRESSES_MAX;
use hyper::{Method, StatusCode};
use serde_json::{Value, json};
use tokio::time::Instant;

use super::Etcd;
use crate::cli::client::part;
use crate::discovery::fetch::{Answer, Origin, Question, ask};

/// Shortest time between two logins.
const LOGIN_EVERY: Duration = Duration::from_secs(5);

/// How long a key stays in etcd.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Lifetime {
    /// Until this node has been silent for `cluster.etcd.node_ttl`.
    Lease,
    Ever,
}

/// The keys in one etcd cluster, as one node uses them. Errors are texts for an operator.
pub(super) struct Keys<'a> {
    etcd: &'a Etcd,
    /// Counts the changes of the server. The remainder chooses the server in the list.
    turn: usize,
    /// Version 3: the token of the login.
    token: Option<String>,
    /// Version 3: the earliest time for the next login.
    login_at: Instant,
    /// Version 3: the id of this node's lease.
    lease: Option<String>,
    /// Version 3: the value that this node has written under its lease, and its key.
    held: Option<(String, String)>,
}

impl<'a> Keys<'a> {
    pub(super) fn new(etcd: &'a Etcd, turn: usize) -> Self {
        Self { etcd, turn, token: None, login_at: Instant::now(), lease: None, held: None }
    }

    pub(super) fn server(&self) -> &'a Origin {
        &self.etcd.servers[self.turn % self.etcd.servers.len()]
    }

    /// Turns to the next server of the list.
    pub(super) fn change_server(&mut self) {
        self.turn += 1;
    }

    /// Renews this node's lease, and makes sure that `key` has this value as long as the lease.
    pub(super) async fn hold(&mut self, key: &str, value: &str) -> Result<(), String> {
        if self.etcd.is_v2 {
            return self.put(key, value, Lifetime::Lease).await;
        }
        if let Some(lease) = self.lease.clone() {
            // The answer about a lease that has ended has no TTL.
            let answer = self.v3("lease/keepalive", &json!({"ID": lease})).await?;
            if !answer["result"].is_object() {
                return Err("the lease was not renewed".to_owned());
            }
            self.lease = self.lease.take().filter(|_| answer["result"]["TTL"].is_string());
        }
        if self.lease.is_none() {
            let ttl = json!({"TTL": self.etcd.node_ttl.as_secs()});
            let granted = self.v3("lease/grant", &ttl).await?;
            let id = granted["ID"].as_str().ok_or("this is no etcd: it grants no lease")?;
            (self.lease, self.held) = (Some(id.to_owned()), None);
        }
        // Each write makes etcd's history longer, so a key that is right is only read.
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

    /// Creates a key under this node's lease if the key is absent. Returns the value of the key.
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
        let answer = self.v3("kv/txn", &transaction).await?;
        if answer["succeeded"] == true {
            return Ok(value.to_owned());
        }
        Ok(values(&answer["responses"][0]["response_range"]).pop().unwrap_or_default())
    }

    /// Version 2 has no leases, so the owner of a key renews it by writing it again.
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
        let mut answer = self.v2(Method::PUT, key, Some(form)).await?;
        if answer.status == StatusCode::PRECONDITION_FAILED {
            answer = self.v2(Method::GET, key, None).await?;
        }
        Ok(answer.success()?["node"]["value"].as_str().unwrap_or_default().to_owned())
    }

    /// Returns the values of the keys in a folder, whose name ends with a slash.
    pub(super) async fn list(&mut self, folder: &str) -> Result<Vec<String>, String> {
        if self.etcd.is_v2 {
            let answer = self.v2(Method::GET, folder, None).await?;
            if answer.status == StatusCode::NOT_FOUND {
                return Ok(Vec::new());
            }
            let answer = answer.success()?;
            let all = answer["node"]["nodes"].as_array().into_iter().flatten();
            return Ok(all.filter_map(|one| Some(one["value"].as_str()?.to_owned())).collect());
        }
        // The character after the slash ends the range, so that no key of another folder is in it.
        let end = format!("{}0", folder.trim_end_matches('/'));
        let (key, end) = (STANDARD.encode(folder), STANDARD.encode(end));
        let range = json!({"key": key, "range_end": end, "limit": ADDRESSES_MAX});
        let answer = self.v3("kv/range", &range).await?;
        if answer["more"] == true {
            return Err(format!("there are more than {ADDRESSES_MAX} keys below {folder}"));
        }
        Ok(values(&answer))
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

    /// Calls version 3 of the API. Logs in if there is no token, or if etcd refuses the token.
    async fn v3(&mut self, call: &str, body: &Value) -> Result<Value, String> {
        let Some((name, password)) = &self.etcd.login else {
            return self.post(call, body).await?.success();
        };
        if self.token.is_some() {
            match self.post(call, body).await?.success() {
                Ok(answer) => return Ok(answer),
                Err(_) => self.token = None,
            }
        }
        // Checking a password is expensive for etcd, so a node that fails must not try too often.
        tokio::time::sleep_until(self.login_at).await;
        self.login_at = Instant::now() + LOGIN_EVERY;
        let login = json!({"name": name, "password": password.as_str()});
        let answer = self.post("auth/authenticate", &login).await?.success()?;
        self.token = answer["token"].as_str().map(str::to_owned);
        self.post(call, body).await?.success()
    }

    async fn post(&self, call: &str, body: &Value) -> Result<Answer, String> {
        let question = Question {
            method: Method::POST,
            path: &format!("/v3/{call}"),
            authorization: self.token.as_deref(),
            body: Some(("application/json", body.to_string())),
        };
        let answer = ask(self.server(), &self.etcd.trust, question).await?;
        if answer.status == StatusCode::NOT_FOUND && !answer.body.is_object() {
            return Err("it has no /v3: etcd 3.4 or later with `enable-grpc-gateway` is needed, \
                        or cluster.etcd.version = v2"
                .to_owned());
        }
        Ok(answer)
    }

    async fn v2(&self, method: Method, key: &str, form: Option<String>) -> Result<Answer, String> {
        let basic = self.etcd.login.as_ref().map(|(name, password)| {
            format!("Basic {}", STANDARD.encode(format!("{name}:{}", password.as_str())))
        });
        let path: Vec<String> = key.split('/').filter(|one| !one.is_empty()).map(part).collect();
        let question = Question {
            method,
            path: &format!("/v2/keys/{}?quorum=true", path.join("/")),
            authorization: basic.as_deref(),
            body: form.map(|form| ("application/x-www-form-urlencoded", form)),
        };
        let answer = ask(self.server(), &self.etcd.trust, question).await?;
        if answer.status == StatusCode::NOT_FOUND && !answer.body.is_object() {
            return Err("it has no /v2: use cluster.etcd.version = v3".to_owned());
        }
        Ok(answer)
    }
}

/// Returns the values in the answer to a range request. etcd leaves out an empty value.
fn values(answer: &Value) -> Vec<String> {
    let text = |one: &Value| {
        let bytes = STANDARD.decode(one["value"].as_str().unwrap_or_default()).unwrap_or_default();
        String::from_utf8_lossy(&bytes).into_owned()
    };
    answer["kvs"].as_array().into_iter().flatten().map(text).collect()
}
