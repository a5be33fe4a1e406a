//! Sends a single HTTP or HTTPS request to etcd or Kubernetes, and reads the JSON response.

use std::sync::Arc;
use std::time::Duration;

use client::http::{HttpClient, HttpError, HttpRequest, Transport};
use cluster::identity::PeerAddress;
use http_body_util::{BodyExt as _, LengthLimitError, Limited};
use hyper::StatusCode;
use serde_json::Value;
use tokio_rustls::rustls::ClientConfig;

/// Timeout for one request, including connecting and reading the whole response.
const REQUEST_MAX: Duration = Duration::from_secs(4);
/// Maximum size of a response body, in bytes.
const RESPONSE_BYTES_MAX: usize = 1 << 20;
/// Maximum number of characters to show from a server's error message.
const MESSAGE_MAX: usize = 300;

/// The scheme, host and port of a server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Origin {
    pub(crate) is_tls: bool,
    pub(crate) address: PeerAddress,
}

impl Origin {
    /// Parses a URL without a path, like `https://10.0.0.1:6443`.
    pub(crate) fn parse(url: &str) -> Result<Self, String> {
        let wrong = || format!("`{url}` is not a URL like https://10.0.0.1:6443, without a path");
        let (scheme, rest) = url.split_once("://").ok_or_else(wrong)?;
        let (is_tls, usual_port) = match &*scheme.to_lowercase() {
            "http" => (false, 80),
            "https" => (true, 443),
            _ => return Err(wrong()),
        };
        let rest = rest.trim_end_matches('/');
        let address = PeerAddress::parse_with_port(rest, usual_port).map_err(|_| wrong())?;
        Ok(Self { is_tls, address })
    }
}

impl std::fmt::Display for Origin {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}://{}", if self.is_tls { "https" } else { "http" }, self.address)
    }
}

/// The paths of the PEM files used for TLS connections. The PEM files are reread for each request,
/// so certificates can be renewed without a restart.
#[derive(Clone, Debug, Default)]
pub(crate) struct Trust {
    /// The file of CA certificates used to verify the server; `None` to use the system's CA
    /// certificates.
    pub(crate) ca_file: Option<String>,
    /// This node's client certificate and private key, for servers that request a client
    /// certificate.
    pub(crate) identity: Option<(String, String)>,
}

impl Trust {
    pub(crate) fn config(&self) -> Result<Arc<ClientConfig>, String> {
        let identity = self.identity.as_ref().map(|(one, key)| (one.as_str(), key.as_str()));
        tls::client_config(self.ca_file.as_deref(), identity)
    }
}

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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_has_a_scheme_a_host_and_perhaps_a_port() {
        for (url, read) in [
            ("http://127.0.0.1:2379", "http://127.0.0.1:2379"),
            ("HTTPS://Kubernetes.default.svc/", "https://kubernetes.default.svc:443"),
            ("https://[fd00::1]", "https://[fd00::1]:443"),
        ] {
            assert_eq!(Origin::parse(url).unwrap().to_string(), read);
        }
        for url in ["", "10.0.0.1:2379", "ftp://h", "http://", "http://h/v3", "http://u:p@h"] {
            assert!(Origin::parse(url).is_err(), "{url}");
        }
    }
}
