//! Calls the gRPC methods of a ChirpStack, with JSON on this side.

use futures_util::{StreamExt as _, stream};
use http_body_util::{BodyExt as _, Limited};
use http_client::{HttpClient, Transport};
use percent_encoding::percent_decode;
use proto::framing::{frame, take_message};
use serde_json::Value;
use tokio::runtime::Runtime;

use crate::{CALL_TIME_MAX, CliError, Remote};

const RESPONSE_BYTES_MAX: usize = 64 << 20;
const CALLS_AT_ONCE: usize = 16;
/// The status for something that does not exist.
pub const NOT_FOUND: u8 = 5;

/// Why a call has failed.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{method}: {message}")]
pub struct Status {
    /// The method.
    pub method: &'static str,
    /// gRPC's code; 14 if no answer has come.
    pub code: u8,
    /// What went wrong.
    pub message: String,
}

/// A connection to one server.
#[derive(Debug)]
pub struct GrpcClient {
    runtime: Runtime,
    http: HttpClient,
    /// An API key or a login token; empty for none.
    pub token: String,
}

impl GrpcClient {
    /// Does not connect yet.
    pub fn new(remote: &Remote, ca_file: Option<&str>) -> Result<Self, CliError> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(|error| CliError::Serve(error.to_string()))?;
        let tls = remote.is_https.then(|| tls::client_config(ca_file, None)).transpose();
        let tls = tls.map_err(|why| CliError::Tls { endpoint: remote.to_string(), why })?;
        let transport = Transport::Tcp { host: remote.host().into(), port: remote.port, tls };
        Ok(Self {
            runtime,
            http: HttpClient::http2(transport, remote.authority()),
            token: String::new(),
        })
    }

    /// Calls a method like `DeviceService/Get`.
    pub fn call(&self, method: &'static str, request: &Value) -> Result<Value, Status> {
        self.runtime.block_on(self.within_time(method, request))
    }

    /// Calls a method once for each request, several at a time. The results are in their order.
    pub fn call_each(
        &self,
        method: &'static str,
        requests: &[Value],
    ) -> Vec<Result<Value, Status>> {
        let calls = stream::iter(requests).map(|request| self.within_time(method, request));
        self.runtime.block_on(calls.buffered(CALLS_AT_ONCE).collect())
    }

    async fn within_time(&self, method: &'static str, request: &Value) -> Result<Value, Status> {
        let result = tokio::time::timeout(CALL_TIME_MAX, self.exchange(method, request)).await;
        let result = result.unwrap_or_else(|_| Err(broken("the server does not answer")));
        result.map_err(|(code, message)| Status { method, code, message })
    }

    async fn exchange(&self, name: &str, request: &Value) -> Result<Value, (u8, String)> {
        let path = format!("/api.{name}");
        let method = proto::method(&path).ok_or_else(|| broken("there is no such method"))?;
        let body = frame(&proto::encode(&method.input(), request).map_err(broken)?);
        let bearer = (!self.token.is_empty())
            .then(|| ("authorization".to_owned(), format!("Bearer {}", self.token)));
        let headers = [("content-type", "application/grpc"), ("te", "trailers")];
        let headers = headers
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .into_iter()
            .chain(bearer);
        let response = self.http.post(&path, headers, body).await.map_err(broken)?;
        let (head, body) = response.into_parts();
        let body = Limited::new(body, RESPONSE_BYTES_MAX).collect().await.map_err(broken)?;
        let ending = body.trailers().unwrap_or(&head.headers);
        let code = ending.get("grpc-status").and_then(|it| it.to_str().ok()?.parse().ok());
        let code = code.ok_or_else(|| {
            broken(format!("the answer is HTTP status {}, and not gRPC", head.status))
        })?;
        if code != 0 {
            let message = ending.get("grpc-message").map_or(&b"refused"[..], |it| it.as_bytes());
            return Err((code, percent_decode(message).decode_utf8_lossy().into_owned()));
        }
        let message =
            take_message(&mut body.to_bytes().into(), RESPONSE_BYTES_MAX).map_err(broken)?;
        proto::decode(&method.output(), &message.ok_or_else(|| broken("the answer is cut off"))?)
            .map_err(broken)
    }
}

fn broken(why: impl ToString) -> (u8, String) {
    (14, why.to_string())
}
