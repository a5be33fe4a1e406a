//! Reaches the targets of integrations by HTTP. A tenant's target gets no connection to a private
//! address, whatever its name resolves to, and redirects are not followed.

use std::io::ErrorKind;
use std::time::Duration;

use client::http::{HttpClient, HttpError, Transport};
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use host::integrations::{Connector, TargetClient};
use http_body_util::{BodyExt as _, Limited};
use integration::target::{Origin, Request, is_public};

/// A connection whose answer is longer, or takes longer after its status, is closed.
const BODY_MAX: (usize, Duration) = (64 << 10, Duration::from_secs(1));
const BODY_CHARS_SHOWN: usize = 200;
const NOT_PUBLIC: &str = "the target has only private addresses: a global administrator must name \
                          it, or switch on integrations.private_targets";

pub(crate) struct HttpConnector {
    /// The setting `integrations.private_targets`.
    pub(crate) allows_private: bool,
}

struct HttpTarget {
    /// The error says why TLS cannot be set up.
    client: Result<HttpClient, String>,
    is_guarded: bool,
}

impl Connector for HttpConnector {
    fn client(&self, origin: Origin, is_trusted: bool) -> Box<dyn TargetClient> {
        let Origin { is_tls, host, port, authority } = origin;
        let is_guarded = !is_trusted && !self.allows_private;
        let admits = if is_guarded { is_public } else { |_| true };
        let tls = is_tls.then(|| tls::client_config(None, None)).transpose();
        let client = tls
            .map(|tls| HttpClient::pooled(Transport::Tcp { host, port, tls }, authority, admits));
        Box::new(HttpTarget { client, is_guarded })
    }
}

impl TargetClient for HttpTarget {
    fn post(&self, request: Request) -> BoxFuture<'_, Result<(u16, String), String>> {
        async move {
            let Request { path, headers, body } = request;
            let response = match self.client.as_ref()?.post(&path, headers, body).await {
                Ok(response) => response,
                Err(HttpError::Connect(ErrorKind::AddrNotAvailable, _)) if self.is_guarded => {
                    return Err(NOT_PUBLIC.to_owned());
                }
                Err(error) => return Err(error.into_reason()),
            };
            let status = response.status().as_u16();
            let body = Limited::new(response.into_body(), BODY_MAX.0).collect();
            let body = tokio::time::timeout(BODY_MAX.1, body).await.ok().and_then(Result::ok);
            let body = body.map(|body| body.to_bytes()).unwrap_or_default();
            Ok((status, String::from_utf8_lossy(&body).chars().take(BODY_CHARS_SHOWN).collect()))
        }
        .boxed()
    }
}
