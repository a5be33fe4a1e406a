//! Sends a single HTTP or HTTPS request to etcd or Kubernetes, and reads the JSON response.

use std::sync::Arc;
use std::time::Duration;

use cluster::identity::PeerAddress;
use http_body_util::{BodyExt as _, Full, LengthLimitError, Limited};
use hyper::body::Bytes;
use hyper::{Method, Request, StatusCode};
use hyper_util::rt::TokioIo;
use serde_json::Value;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::ClientConfig;
use tokio_rustls::rustls::pki_types::ServerName;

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

/// One HTTP request.
pub(super) struct HttpRequest<'a> {
    pub(super) method: Method,
    /// The path and query string of the URL.
    pub(super) path: &'a str,
    /// Value of the `Authorization` header.
    pub(super) authorization: Option<&'a str>,
    /// The request's `Content-Type` header and body, if the request has a body.
    pub(super) body: Option<(&'static str, String)>,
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
    wanted: HttpRequest<'_>,
) -> Result<HttpResponse, String> {
    let HttpRequest { method, path, authorization, body } = wanted;
    let mut request = Request::builder().method(method).uri(path);
    request = request.header("host", origin.address.to_string());
    if let Some(authorization) = authorization {
        request = request.header("authorization", authorization);
    }
    if let Some((content_type, _)) = &body {
        request = request.header("content-type", *content_type);
    }
    let body = Full::new(body.map_or_else(Bytes::new, |(_, text)| text.into()));
    let request = request.body(body).map_err(|error| error.to_string())?;
    let pending = async {
        let (host, port) = (origin.address.host(), origin.address.port());
        let config = origin.is_tls.then(|| trust.config()).transpose()?;
        let stream = TcpStream::connect((host, port)).await.map_err(|error| error.to_string())?;
        let Some(config) = config else { return exchange(stream, request).await };
        let name = ServerName::try_from(host.to_owned()).map_err(|error| error.to_string())?;
        let stream = TlsConnector::from(config).connect(name, stream).await;
        exchange(stream.map_err(|error| tls::explain(&error))?, request).await
    };
    let in_time = tokio::time::timeout(REQUEST_MAX, pending).await;
    in_time.unwrap_or_else(|_| Err("no answer in time".to_owned()))
}

async fn exchange(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    request: Request<Full<Bytes>>,
) -> Result<HttpResponse, String> {
    let handshake = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await;
    let (mut sender, connection) = handshake.map_err(|error| explain(&error))?;
    let response_future = async move {
        let response = sender.send_request(request).await.map_err(|error| explain(&error))?;
        let status = response.status();
        let bytes = Limited::new(response.into_body(), RESPONSE_BYTES_MAX).collect().await;
        let bytes = bytes.map_err(|error| match error.is::<LengthLimitError>() {
            true => format!("the answer has more than {RESPONSE_BYTES_MAX} bytes"),
            false => error.to_string(),
        })?;
        let bytes = bytes.to_bytes();
        let text = |_| Value::from(String::from_utf8_lossy(&bytes));
        Ok(HttpResponse { status, body: serde_json::from_slice(&bytes).unwrap_or_else(text) })
    };
    // The `response_future` future drops `sender` after it has read the response. Dropping `sender` lets
    // the `connection` future complete too.
    tokio::join!(response_future, connection).0
}

/// Converts the error from a failed HTTP request into a message for an operator. TLS errors can
/// occur at this stage too, because a TLS 1.3 server rejects a client certificate only after the
/// handshake.
fn explain(error: &hyper::Error) -> String {
    let cause = std::error::Error::source(error).and_then(|cause| cause.downcast_ref());
    cause.map_or_else(|| format!("{error}; is it http or https?"), tls::explain)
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
