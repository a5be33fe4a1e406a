//! Sends a single HTTP or HTTPS request to etcd or Kubernetes, and reads the JSON response.

use std::time::Duration;

use http_body_util::{BodyExt as _, LengthLimitError, Limited};
use http_client::{HttpClient, HttpError, HttpRequest, Transport};
use hyper::StatusCode;
use serde_json::Value;
use settings::Origin;
use settings::discovery::Trust;

/// Timeout for one request, including connecting and reading the whole response.
const REQUEST_MAX: Duration = Duration::from_secs(4);
/// Maximum size of a response body, in bytes.
const RESPONSE_BYTES_MAX: usize = 1 << 20;
/// Maximum number of characters to show from a server's error message.
const MESSAGE_MAX: usize = 300;

/// The status and the JSON body of an HTTP response. If the body is not valid JSON, its raw text is
/// stored as a JSON string.
pub(super) struct HttpResponse {
    pub(super) status: StatusCode,
    pub(super) body: Value,
}

impl HttpResponse {
    /// Returns the body if the response indicates success.
    ///
    /// * Errors: a message that contains the HTTP status and the server's error text.
    pub(super) fn success(self) -> Result<Value, String> {
        if self.status.is_success() && self.body.is_object() {
            return Ok(self.body);
        }
        let text = [&self.body["message"], &self.body["error"], &self.body];
        let text = text.into_iter().find_map(Value::as_str).unwrap_or_default();
        let text = text.chars().filter(|one| !one.is_control()).take(MESSAGE_MAX);
        Err(format!("status {}: {}", self.status, text.collect::<String>()))
    }
}

/// Sends a request over a new connection.
///
/// * Errors: a message that tells an operator why no response was received.
pub(super) async fn send(
    origin: &Origin,
    trust: &Trust,
    request: HttpRequest<'_>,
) -> Result<HttpResponse, String> {
    let tls = origin.is_tls.then(|| trust.config()).transpose()?;
    let address = &origin.address;
    let transport = Transport::Tcp { host: address.host().to_owned(), port: address.port(), tls };
    let client = HttpClient::new(transport, address.to_string());
    let in_time = tokio::time::timeout(REQUEST_MAX, exchange(&client, request)).await;
    in_time.unwrap_or_else(|_| Err("no answer in time".to_owned()))
}

async fn exchange(client: &HttpClient, request: HttpRequest<'_>) -> Result<HttpResponse, String> {
    let response = client.send(request).await.map_err(|error| match error {
        HttpError::Exchange { message, cause } => {
            cause.unwrap_or_else(|| format!("{message}; is it http or https?"))
        }
        HttpError::Request(why)
        | HttpError::NotAdmitted(why)
        | HttpError::Connect(_, why)
        | HttpError::Handshake(why) => why,
    })?;
    let status = response.status();
    let bytes = Limited::new(response.into_body(), RESPONSE_BYTES_MAX).collect().await;
    let bytes = bytes.map_err(|error| match error.is::<LengthLimitError>() {
        true => format!("the answer has more than {RESPONSE_BYTES_MAX} bytes"),
        false => error.to_string(),
    })?;
    let bytes = bytes.to_bytes();
    let text = |_| Value::from(String::from_utf8_lossy(&bytes));
    Ok(HttpResponse { status, body: serde_json::from_slice(&bytes).unwrap_or_else(text) })
}
