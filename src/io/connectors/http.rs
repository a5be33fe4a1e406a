//! Posts events to a web hook, to InfluxDB or to ThingsBoard. Redirects are not followed.

use std::time::{Duration, UNIX_EPOCH};

use clock::WallTime;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use host::integrations::{Batch, TargetClient};
use http_body_util::{BodyExt as _, Limited};
use http_client::HttpClient;
use http_client::proxy::Proxy;
use integration::delivery::{Cause, Outcome};
use integration::http_request::{Attempt, Request, THINGSBOARD_TOKEN};
use integration::influxdb;
use integration::target::Kind;

use crate::{Server, explain};

/// A connection whose answer is longer, or takes longer after its status, is closed.
const BODY_MAX: (usize, Duration) = (1 << 20, Duration::from_secs(1));

pub(crate) struct Http {
    server: Server,
    client: HttpClient,
}

/// An answer whose status is not one of success.
struct Refusal {
    status: u16,
    location: String,
    body: Vec<u8>,
}

impl Http {
    pub(crate) fn new(server: Server, proxy: Option<Proxy>) -> Self {
        let way = (server.is_guarded.then(|| server.admits()), proxy);
        let client = HttpClient::pooled(server.transport(), server.url.authority.clone(), way);
        Self { server, client }
    }

    fn attempt<'a>(&'a self, batch: Batch<'a>) -> Attempt<'a> {
        let Server { target, url, .. } = &self.server;
        Attempt { target, url, record: &batch.events[0], now: batch.now }
    }

    pub(crate) async fn post_audit_records(
        &self,
        id: store::Id,
        now: WallTime,
        json: Vec<u8>,
    ) -> Result<(), String> {
        let Server { target, url, .. } = &self.server;
        match self.post(Request::audit(target, url, id, now, json), now).await {
            Ok(None) | Err(Outcome::Delivered) => Ok(()),
            Ok(Some(Refusal { status, .. })) => {
                Err(format!("it has answered with status {status}"))
            }
            Err(Outcome::Failed(_, why)) => Err(why),
        }
    }

    async fn deliver(&self, batch: Batch<'_>) -> Vec<Outcome> {
        let kind = self.server.target.kind;
        if kind == Kind::InfluxDb {
            return self.write_to_influxdb(batch).await;
        }
        let result = if kind == Kind::ThingsBoard {
            self.post_to_thingsboard(batch).await
        } else {
            self.post_to_web_hook(batch).await
        };
        vec![result.err().unwrap_or(Outcome::Delivered)]
    }

    async fn post_to_web_hook(&self, batch: Batch<'_>) -> Result<(), Outcome> {
        let payload = self.server.payload(&batch.events[0])?;
        let request = self.attempt(batch).web_hook(self.server.content_type(), payload);
        match self.post(request, batch.now).await? {
            None => Ok(()),
            Some(Refusal { status: 302 | 303, location, .. }) if is_login_page(&location) => {
                Err(Cause::Error.because("the target redirects to a login page"))
            }
            // These lead to the result of a POST that was processed (RFC 9110 §15.4.4).
            Some(Refusal { status: 302 | 303, location, .. }) if !self.is_own_path(&location) => {
                Ok(())
            }
            Some(Refusal { status, .. }) => Err(Outcome::of_status(status, "")),
        }
    }

    /// A redirect to the same path under `https` or another name is that of a server in front,
    /// which has stored nothing.
    fn is_own_path(&self, location: &str) -> bool {
        let Some((_, rest)) = location.split_once("://") else { return false };
        let path_of =
            |text: &str| text.split('?').next().unwrap_or_default().trim_matches('/').to_owned();
        let rest = path_of(rest);
        let path = rest.split_once('/').map_or("", |(_, path)| path);
        path == path_of(&self.server.url.path_and_query)
    }

    async fn post_to_thingsboard(&self, batch: Batch<'_>) -> Result<(), Outcome> {
        let requests = self.attempt(batch).thingsboard(batch.state);
        for request in requests.map_err(|why| Cause::Refused.because(why))? {
            match self.post(request, batch.now).await? {
                None => {}
                Some(Refusal { status: 401, .. }) => {
                    let why = format!("ThingsBoard does not know the device's {THINGSBOARD_TOKEN}");
                    return Err(Cause::Refused.because(why));
                }
                Some(Refusal { status, .. }) => return Err(Outcome::of_status(status, "")),
            }
        }
        Ok(())
    }

    async fn write_to_influxdb(&self, batch: Batch<'_>) -> Vec<Outcome> {
        let (lines, ends) = influxdb::lines(batch.events);
        match self.post(self.attempt(batch).influxdb(lines), batch.now).await {
            Ok(None) => vec![Outcome::Delivered; ends.len()],
            Ok(Some(Refusal { status, body, .. })) => influxdb::outcomes(status, &body, &ends),
            Err(outcome) => vec![outcome; ends.len()],
        }
    }

    /// Errors: no answer has come, or one that asks for a pause.
    async fn post(
        &self,
        Request { path, headers, body }: Request,
        now: WallTime,
    ) -> Result<Option<Refusal>, Outcome> {
        let response = self.client.post(&path, headers, body).await;
        let response = response.map_err(|error| Cause::Unavailable.because(explain(error)))?;
        let (head, body) = response.into_parts();
        let body = Limited::new(body, BODY_MAX.0).collect();
        let body = tokio::time::timeout(BODY_MAX.1, body).await.ok().and_then(Result::ok);
        let header = |name| head.headers.get(name).and_then(|value| value.to_str().ok());
        let status = head.status.as_u16();
        if let (429 | 503, Some(pause)) =
            (status, header("retry-after").and_then(|it| retry_after(it, now)))
        {
            let seconds = pause.as_secs();
            let why = format!(
                "the target has answered with status {status}, and asks for a pause of {seconds} s"
            );
            return Err(Cause::RetryAfter(pause).because(why));
        }
        Ok((!head.status.is_success()).then(|| Refusal {
            status,
            location: header("location").unwrap_or_default().to_owned(),
            body: body.map(|body| body.to_bytes().into()).unwrap_or_default(),
        }))
    }
}

/// Returns whether a URL looks like that of a login, which a server in front of the hook asks for.
fn is_login_page(location: &str) -> bool {
    let place = location.split('?').next().unwrap_or_default().to_lowercase();
    let place = place.replace(['-', '_'], "");
    ["login", "logon", "signin", "oauth"].iter().any(|word| place.contains(word))
        || place.split(['/', '.']).any(|part| ["auth", "authorize", "sso", "saml"].contains(&part))
}

/// Reads a number of seconds or a date (RFC 9110 §10.2.3). Returns `None` for no pause.
fn retry_after(value: &str, now: WallTime) -> Option<Duration> {
    let now = UNIX_EPOCH + now.since(WallTime::UNIX_EPOCH);
    let until = || httpdate::parse_http_date(value).ok()?.duration_since(now).ok();
    let pause = value.trim().parse().ok().map(Duration::from_secs).or_else(until);
    pause.filter(|pause| !pause.is_zero())
}

impl TargetClient for Http {
    fn send<'a>(&'a self, batch: Batch<'a>) -> BoxFuture<'a, Vec<Outcome>> {
        self.deliver(batch).boxed()
    }
}
