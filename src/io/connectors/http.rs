//! Posts events to a web hook, to InfluxDB or to ThingsBoard.

use std::time::{Duration, UNIX_EPOCH};

use clock::WallTime;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use host::integrations::{Batch, TargetClient};
use http_body_util::{BodyExt as _, Limited};
use http_client::{HttpError, Method};
use integration::delivery::{Cause, Outcome};
use integration::http_request::{Attempt, Request, THINGSBOARD_TOKEN};
use integration::influxdb;
use integration::redirect::{REDIRECTS_MAX, Redirect};
use integration::target::Kind;
use integration::url::Url;

use crate::redirects::{Clients, is_same_host};
use crate::{Connectors, Server, explain};

/// A connection whose answer is longer, or takes longer after its status, is closed.
const BODY_MAX: (usize, Duration) = (1 << 20, Duration::from_secs(1));

pub(crate) struct Http {
    server: Server,
    clients: Clients,
}

struct Answer {
    status: u16,
    location: String,
    is_html: bool,
    body: Vec<u8>,
}

impl Http {
    pub(crate) fn new(server: Server, connectors: &Connectors) -> Self {
        Self { clients: Clients::new(&server, connectors), server }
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
            Ok(Some(Answer { status, .. })) => Err(format!("it has answered with status {status}")),
            Err(Outcome::Failed(_, why)) => Err(why),
        }
    }

    async fn deliver(&self, batch: Batch<'_>) -> Vec<Outcome> {
        let Server { target, url, .. } = &self.server;
        if target.kind == Kind::InfluxDb {
            return self.write_to_influxdb(batch).await;
        }
        let (result, events) = if target.kind == Kind::ThingsBoard {
            (self.post_to_thingsboard(batch).await, 1)
        } else if target.array_max > 0 {
            let request = Request::array(target, url, batch.events, batch.now);
            (self.post_to_web_hook(request, batch.now).await, batch.events.len())
        } else {
            (self.post_event(batch).await, 1)
        };
        vec![result.err().unwrap_or(Outcome::Delivered); events]
    }

    async fn post_event(&self, batch: Batch<'_>) -> Result<(), Outcome> {
        let payload = self.server.payload(&batch.events[0])?;
        let request = self.attempt(batch).web_hook(self.server.content_type(), payload);
        self.post_to_web_hook(request, batch.now).await
    }

    async fn post_to_web_hook(&self, request: Request, now: WallTime) -> Result<(), Outcome> {
        let refusal = self.post(request, now).await?;
        refusal.map_or(Ok(()), |Answer { status, .. }| Err(Outcome::of_status(status, "")))
    }

    async fn post_to_thingsboard(&self, batch: Batch<'_>) -> Result<(), Outcome> {
        let requests = self.attempt(batch).thingsboard(batch.state);
        for request in requests.map_err(|why| Cause::Refused.because(why))? {
            match self.post(request, batch.now).await? {
                None => {}
                Some(Answer { status: 401, .. }) => {
                    let why = format!("ThingsBoard does not know the device's {THINGSBOARD_TOKEN}");
                    return Err(Cause::Refused.because(why));
                }
                Some(Answer { status, .. }) => return Err(Outcome::of_status(status, "")),
            }
        }
        Ok(())
    }

    async fn write_to_influxdb(&self, batch: Batch<'_>) -> Vec<Outcome> {
        let (lines, ends) = influxdb::lines(batch.events);
        match self.post(self.attempt(batch).influxdb(lines), batch.now).await {
            Ok(None) => vec![Outcome::Delivered; ends.len()],
            Ok(Some(Answer { status, body, .. })) => influxdb::outcomes(status, &body, &ends),
            Err(outcome) => vec![outcome; ends.len()],
        }
    }

    /// Follows redirects. Returns the last answer, unless that is one of success.
    ///
    /// Errors: no answer has come, or one that says nothing about the event.
    async fn post(&self, request: Request, now: WallTime) -> Result<Option<Answer>, Outcome> {
        let mut url = Url { path_and_query: request.path.clone(), ..self.server.url.clone() };
        let mut post = Some(&request);
        for _ in 0..=REDIRECTS_MAX {
            let answer = self.exchange(&url, post, now).await?;
            let redirect = Redirect::of(&url, answer.status, &answer.location);
            url = match redirect.map_err(|why| Cause::Unavailable.because(why))? {
                Some(Redirect::Post(to)) => to,
                Some(Redirect::Get(to)) if self.server.target.kind == Kind::Http => {
                    post = None;
                    to
                }
                Some(Redirect::Get(_)) | None if post.is_none() => return judge_result(&answer),
                Some(Redirect::Get(_)) | None => {
                    return Ok(Some(answer).filter(|it| !(200..300).contains(&it.status)));
                }
            };
        }
        Err(Cause::Unavailable.because("the target redirects in a loop"))
    }

    /// Makes one POST, or else a GET.
    async fn exchange(
        &self,
        url: &Url,
        post: Option<&Request>,
        now: WallTime,
    ) -> Result<Answer, Outcome> {
        let Server { target, url: own, .. } = &self.server;
        let client = self.clients.of(&self.server, url);
        let client = client.map_err(|why| Cause::Unavailable.because(why))?;
        let is_own_host = is_same_host(own, url);
        let is_secret = |name: &str| target.headers.keys().any(|it| it.eq_ignore_ascii_case(name));
        let (method, mut headers, body) = match post {
            Some(post) => (Method::POST, post.headers.clone(), post.body.clone()),
            None => (Method::GET, target.headers.clone(), Vec::new()),
        };
        headers.retain(|name, _| is_own_host || !is_secret(name));
        let response = client.request(method, &url.path_and_query, headers, body).await;
        let response = response.map_err(|error| {
            if matches!(error, HttpError::NotAdmitted(_)) && !is_own_host {
                let why =
                    format!("the target redirects to {}, which is a private address", url.origin());
                return Cause::Unavailable.because(why);
            }
            Cause::Unavailable.because(explain(error))
        })?;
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
        Ok(Answer {
            status,
            location: header("location").unwrap_or_default().to_owned(),
            is_html: header("content-type").is_some_and(|it| it.to_lowercase().contains("html")),
            body: body.map(|body| body.to_bytes().into()).unwrap_or_default(),
        })
    }
}

/// Judges the answer to the GET behind a POST. The page of a login or of a maintenance often has
/// status 200, so only an answer for programs shows that the event is stored.
fn judge_result(answer: &Answer) -> Result<Option<Answer>, Outcome> {
    let what = match answer.status {
        200..300 if !answer.is_html => return Ok(None),
        200..300 => "a web page, like that of a login".to_owned(),
        status => format!("an answer with status {status}"),
    };
    Err(Cause::Unavailable.because(format!("the target redirects to {what}")))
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
