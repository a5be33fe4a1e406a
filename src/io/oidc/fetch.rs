//! Fetches JSON from a provider, within limits of time and size. Redirects are not followed.

use std::time::Duration;

use http_body_util::{BodyExt as _, Limited};
use http_client::proxy::Proxies;
use http_client::{HttpClient, HttpError, Transport};
use integration::target::Kind;
use integration::url::Url;
use serde::de::DeserializeOwned;

/// A login makes up to four requests, and its own call has 30 s.
const TIME_MAX: Duration = Duration::from_secs(6);
const BYTES_MAX: usize = 1 << 20;
const DEPTH_MAX: usize = 32;

pub(crate) struct Request<'a> {
    pub(crate) url: &'a str,
    pub(crate) authorization: Option<String>,
    /// The body of a POST.
    pub(crate) form: Option<String>,
}

impl<'a> Request<'a> {
    pub(crate) const fn get(url: &'a str) -> Self {
        Self { url, authorization: None, form: None }
    }
}

pub(crate) struct Fetcher<'a> {
    pub(crate) proxies: &'a Proxies,
    pub(crate) ca_certificate: &'a str,
}

impl Fetcher<'_> {
    /// Errors: the URL and what is wrong with its answer.
    pub(crate) async fn json<T: DeserializeOwned>(
        &self,
        request: Request<'_>,
    ) -> Result<T, String> {
        let url = request.url;
        let late = |_| Err(format!("no answer within {} s", TIME_MAX.as_secs()));
        let result =
            tokio::time::timeout(TIME_MAX, self.exchange(request)).await.unwrap_or_else(late);
        result.map_err(|why| format!("{url}: {why}").chars().take(400).collect())
    }

    async fn exchange<T: DeserializeOwned>(&self, request: Request<'_>) -> Result<T, String> {
        let url = Url::parse(Kind::Http, request.url)?;
        let tls = url.is_tls.then(|| tls::client_config_of_pem(self.ca_certificate, None));
        let transport = Transport::Tcp { host: url.host, port: url.port, tls: tls.transpose()? };
        let proxy = self.proxies.of(&url.authority);
        let client = HttpClient::pooled(transport, url.authority, (None, proxy));
        let form_type =
            request.form.as_ref().map(|_| "application/x-www-form-urlencoded".to_owned());
        let headers = [
            ("accept", Some("application/json".to_owned())),
            ("authorization", request.authorization),
            ("content-type", form_type),
        ];
        let headers =
            headers.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?)));
        let method = if request.form.is_some() { hyper::Method::POST } else { hyper::Method::GET };
        let body = request.form.unwrap_or_default().into_bytes();
        let response = client.request(method, &url.path_and_query, headers, body).await;
        let (head, body) = response.map_err(HttpError::into_reason)?.into_parts();
        let body = Limited::new(body, BYTES_MAX).collect().await;
        let body = body.map_err(|_| "its answer is broken, or longer than 1 MiB")?.to_bytes();
        let json = user_text::strict_json::parse(&body, BYTES_MAX, DEPTH_MAX).ok();
        if !head.status.is_success() {
            let told =
                |name: &str| json.as_ref().and_then(|it| it[name].as_str()).unwrap_or_default();
            let text = format!(
                "status {} {} {}",
                head.status.as_u16(),
                told("error"),
                told("error_description")
            );
            return Err(text.trim().to_owned());
        }
        serde_json::from_value(json.ok_or("its answer is not JSON")?)
            .map_err(|error| error.to_string())
    }
}
