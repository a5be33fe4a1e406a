//! The client with which the commands talk to a server's API: over the Unix socket in the server's
//! data folder, or over TCP with or without TLS.

#[macro_use]
extern crate user_text;

mod call;
mod calls;
pub mod grpc;
mod remote;

use std::path::{Path, PathBuf};
use std::time::Duration;

use api::wire::{Link, STALE_HEADER};
use http_body_util::BodyExt;
use http_client::{HttpClient, HttpError, HttpRequest, Transport};
use hyper::body::Incoming;
use hyper::{Method, Response, StatusCode};
use serde_json::{Value, json};
use tokio::runtime::Runtime;

pub use self::call::{Call, Reply, Request};
pub use self::remote::Remote;

/// File name of the server's Unix socket in its data folder.
pub const SOCKET: &str = "tern.sock";
/// Timeout for connecting to a server and receiving its response.
const CALL_TIME_MAX: Duration = Duration::from_secs(40);
/// Maximum length of one line in a stream of JSON lines, in bytes.
const LINE_BYTES_MAX: usize = 4 << 20;
/// Without one of these, `tern login` asks for the password of `admin`.
const LOGIN_OPTIONS: &str = "(with --email USER, or with --sso)";

/// The reason why a command failed. The text of each error tells the user what to do next.
#[derive(Debug, thiserror::Error)]
pub enum CliError {
    /// The command found no server.
    #[error(
        "no server found (looked for {looked}). Start one: tern serve --region EU868. Or say where \
         it runs: --data DIR on its own host, tern login http://HOST:8080 from another one"
    )]
    NoServer {
        /// The locations that were searched for a running server, as text for the error message.
        looked: String,
    },
    /// No server responds at the address or Unix socket that the command tried.
    #[error("no server answers at {endpoint}: {why}. Is `tern serve` running there?")]
    NoResponse {
        /// The network address or Unix socket that the command tried to connect to.
        endpoint: String,
        /// Why the request to the server failed.
        why: String,
    },
    /// The TLS connection failed, for example because the server's certificate is not trusted.
    #[error("{endpoint}: {why}")]
    Tls {
        /// URL of the server.
        endpoint: String,
        /// A description of the failure, with advice for the user.
        why: String,
    },
    /// No running server is using the given data folder.
    #[error(
        "no server runs on the data folder {}. Start it: tern serve --data {}. Or name another \
         place: --data DIR, or --url http://HOST:8080 after tern login", .0.display(), .0.display()
    )]
    NotRunning(PathBuf),
    /// The server refused the request.
    #[error("{message}")]
    Refused {
        /// The HTTP status code of the response.
        status: u16,
        /// The server's error message.
        message: String,
    },
    /// The response does not have the endpoint's type.
    #[error("the server's answer cannot be read: {0}. Compare the two versions: tern version")]
    Unreadable(String),
    /// The arguments are wrong, or they ask for something impossible.
    #[error("{0}")]
    Usage(String),
    /// An error occurred with a file that the user specified.
    #[error("{path}: {why}")]
    File {
        /// Path of the file.
        path: PathBuf,
        /// The reason why the command cannot use the file.
        why: String,
    },
    /// The server failed to start, or has exited.
    #[error("{0}")]
    Serve(String),
    /// The program that reads the output has closed the pipe.
    #[error("closed")]
    Closed,
}

/// The endpoint at which a server accepts requests: a Unix socket or a network address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Endpoint {
    /// Path of the Unix socket in the server's data folder.
    Socket(PathBuf),
    /// A server that is reached over TCP.
    Tcp {
        /// The server's URL.
        remote: Remote,
        /// The user's login token.
        token: Option<String>,
        /// A PEM file of CA certificates to trust instead of the system trust store.
        ca_file: Option<String>,
    },
}

impl Endpoint {
    /// Returns the path of the socket, or the URL.
    pub fn name(&self) -> String {
        match self {
            Self::Socket(path) => path.display().to_string(),
            Self::Tcp { remote, .. } => remote.to_string(),
        }
    }

    /// Returns the server's host name, for use in example commands such as `mosquitto_sub`.
    pub fn host(&self) -> String {
        match self {
            Self::Socket(_) => "localhost".to_owned(),
            Self::Tcp { remote, .. } => remote.host().to_owned(),
        }
    }
}

/// An HTTP client for one server.
#[derive(Debug)]
pub struct Client {
    endpoint: Endpoint,
    runtime: Runtime,
    http: HttpClient,
    /// Timeout for receiving a response. The timeout applies once to the response headers, and then
    /// again to the body.
    timeout: Duration,
}

impl Client {
    /// Creates a client without connecting to the server.
    pub fn new(endpoint: Endpoint) -> Result<Self, CliError> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(|error| CliError::Serve(error.to_string()))?;
        let http = match &endpoint {
            Endpoint::Socket(path) => HttpClient::new(Transport::Unix(path.clone()), "tern".into()),
            Endpoint::Tcp { remote, ca_file, .. } => {
                let ca_file = ca_file.as_deref();
                let tls = remote.is_https.then(|| tls::client_config(ca_file, None)).transpose();
                let tls = tls.map_err(|why| distrusted(remote, ca_file, why))?;
                let transport =
                    Transport::Tcp { host: remote.host().into(), port: remote.port, tls };
                HttpClient::new(transport, remote.authority())
            }
        };
        Ok(Self { endpoint, runtime, http, timeout: CALL_TIME_MAX })
    }

    /// Overrides the timeout for the server's responses.
    pub fn within(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }

    /// Returns a link as people can open it. A server that lacks its public URL gives only the end.
    pub fn whole_link(&self, link: &Link) -> String {
        match (link.link.starts_with('#'), self.endpoint()) {
            (false, _) => link.link.clone(),
            (true, Endpoint::Tcp { remote, .. }) => format!("{remote}/{}", link.link),
            (true, Endpoint::Socket(_)) => format!("http://HOST:8080/{}", link.link),
        }
    }

    /// Returns the server's endpoint, which is either a network address or a Unix socket path.
    pub const fn endpoint(&self) -> &Endpoint {
        &self.endpoint
    }

    /// Sends a GET request.
    pub fn get(&self, path: &str) -> Result<Value, CliError> {
        self.exchange(Method::GET, path, None)
    }

    /// Sends a POST request.
    pub fn post(&self, path: &str, body: &Value) -> Result<Value, CliError> {
        self.exchange(Method::POST, path, Some(body))
    }

    /// Sends a PUT request.
    pub fn put(&self, path: &str, body: &Value) -> Result<Value, CliError> {
        self.exchange(Method::PUT, path, Some(body))
    }

    /// Sends a DELETE request.
    pub fn delete(&self, path: &str) -> Result<Value, CliError> {
        self.exchange(Method::DELETE, path, None)
    }

    fn exchange(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<Value, CliError> {
        self.runtime.block_on(async {
            let response = self.send(method, path, body).await?;
            let status = response.status();
            let is_stale = response.headers().contains_key(STALE_HEADER);
            let bytes = response.into_body().collect();
            let bytes = tokio::time::timeout(self.timeout, bytes).await;
            let bytes = bytes.map_err(|_| self.silent("the answer stopped"))?;
            let bytes = bytes.map_err(|error| self.silent(&error.to_string()))?.to_bytes();
            if status.is_success() {
                let mut response = serde_json::from_slice(&bytes).unwrap_or(Value::Null);
                if is_stale {
                    mark_stale(&mut response);
                }
                return Ok(response);
            }
            Err(self.refused(status, &bytes))
        })
    }

    /// Sends a request, and passes each chunk of the response body to the `each` callback.
    ///
    /// * Errors: the server or the callback returns an error, or the download is truncated.
    fn download(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
        mut each: impl FnMut(&[u8]) -> Result<(), CliError>,
    ) -> Result<(), CliError> {
        self.runtime.block_on(async {
            let response = self.send(method, path, body).await?;
            let status = response.status();
            let mut body = response.into_body();
            if !status.is_success() {
                let bytes = body.collect().await.map(|body| body.to_bytes()).unwrap_or_default();
                return Err(self.refused(status, &bytes));
            }
            while let Some(frame) = body.frame().await {
                let frame = frame.map_err(|error| self.silent(&error.to_string()))?;
                each(frame.data_ref().map_or(&[][..], |data| data))?;
            }
            Ok(())
        })
    }

    /// Reads JSON lines until the server closes the stream or the `each` callback returns an error.
    fn stream(
        &self,
        path: &str,
        mut each: impl FnMut(&Value) -> Result<(), CliError>,
    ) -> Result<(), CliError> {
        self.runtime.block_on(async {
            let response = self.send(Method::GET, path, None).await?;
            let status = response.status();
            let mut body = response.into_body();
            if !status.is_success() {
                let bytes = body.collect().await.map(|body| body.to_bytes()).unwrap_or_default();
                return Err(self.refused(status, &bytes));
            }
            let mut buffer = Vec::new();
            while let Some(frame) = body.frame().await {
                let frame = frame.map_err(|error| self.silent(&error.to_string()))?;
                buffer.extend_from_slice(frame.data_ref().map_or(&[][..], |data| data));
                while let Some(end) = buffer.iter().position(|byte| *byte == b'\n') {
                    let line: Vec<u8> = buffer.drain(..=end).collect();
                    if let Ok(value) = serde_json::from_slice::<Value>(&line) {
                        each(&value)?;
                    }
                }
                if buffer.len() > LINE_BYTES_MAX {
                    return Err(self.silent("a line without end"));
                }
            }
            Err(self.silent("it ended the stream"))
        })
    }

    async fn send(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<Response<Incoming>, CliError> {
        let bearer = match &self.endpoint {
            Endpoint::Tcp { token: Some(token), .. } => Some(format!("Bearer {token}")),
            Endpoint::Tcp { .. } | Endpoint::Socket(_) => None,
        };
        let body = body.map(|body| ("application/json", body.to_string()));
        let request = HttpRequest { method, path, authorization: bearer.as_deref(), body };
        let sent = tokio::time::timeout(self.timeout, self.http.send(request)).await;
        let sent = sent.map_err(|_| self.silent("it does not answer"))?;
        sent.map_err(|error| match (error, &self.endpoint) {
            (HttpError::Request(why), _) => CliError::Usage(why),
            (HttpError::Connect(kind, why), Endpoint::Socket(path)) => {
                self.unreachable(path, kind, &why)
            }
            (HttpError::Handshake(why), Endpoint::Tcp { remote, ca_file, .. }) => {
                distrusted(remote, ca_file.as_deref(), why)
            }
            (error, _) => self.silent(&error.to_string()),
        })
    }

    fn silent(&self, why: &str) -> CliError {
        CliError::NoResponse { endpoint: self.endpoint.name(), why: why.to_owned() }
    }

    fn unreachable(&self, path: &Path, kind: std::io::ErrorKind, why: &str) -> CliError {
        if kind == std::io::ErrorKind::PermissionDenied {
            let text = format!("{}: only the server's own user may use it (sudo?)", path.display());
            return CliError::Usage(text);
        }
        let nobody = [std::io::ErrorKind::NotFound, std::io::ErrorKind::ConnectionRefused];
        match path.parent().filter(|_| nobody.contains(&kind)) {
            Some(folder) => CliError::NotRunning(folder.to_owned()),
            None => self.silent(why),
        }
    }

    /// Builds the error for a request that the server rejected. If the user needs to log in again,
    /// the error message explains how.
    fn refused(&self, status: StatusCode, bytes: &[u8]) -> CliError {
        let body: Value = serde_json::from_slice(bytes).unwrap_or_else(|_| json!({}));
        // An error response without a `message` field comes from some other program, such as a
        // reverse proxy.
        let foreign = || {
            let hint = if status.is_redirection() { ": does it need https://?" } else { "" };
            format!("{} answers {status}{hint}", self.endpoint.name())
        };
        let mut message = body["message"].as_str().map_or_else(foreign, str::to_owned);
        let is_login = message.starts_with("wrong");
        if let Endpoint::Tcp { remote, token, .. } = &self.endpoint
            && status == StatusCode::UNAUTHORIZED
        {
            message = match token {
                None if message.starts_with("wrong code") => message,
                None if is_login => format!(
                    "{message}. The first password of `admin` is in the file admin.password in \
                     the server's data folder. To get a new one, run `tern user reset-password \
                     admin` on the server's host"
                ),
                Some(token) if std::env::var("TERN_TOKEN").is_ok_and(|own| own == *token) => {
                    "the server does not know the token in TERN_TOKEN, or it has expired: make \
                     another (tern api-key add NAME)"
                        .to_owned()
                }
                Some(_) => format!("the login has ended: tern login {remote} {LOGIN_OPTIONS}"),
                None => format!("log in first: tern login {remote} {LOGIN_OPTIONS}"),
            };
        }
        CliError::Refused { status: status.as_u16(), message }
    }
}

/// Builds the error for a TLS failure. If the failure concerns certificate authorities, the message
/// also says which CAs are currently trusted and how to specify a different CA file.
fn distrusted(remote: &Remote, ca_file: Option<&str>, mut why: String) -> CliError {
    if why.contains("CA file") || ca_file.is_some_and(|file| why.starts_with(file)) {
        let trusted = ca_file.unwrap_or("the system's authorities");
        why.push_str(&format!(
            " (trusted now: {trusted}; change it with --ca FILE or TERN_CA_FILE)"
        ));
    }
    CliError::Tls { endpoint: remote.to_string(), why }
}

/// Adds `"stale": true` to a JSON response, and warns on standard error that the data might be out
/// of date.
fn mark_stale(response: &mut Value) {
    if let Value::Object(fields) = response {
        fields.insert("stale".to_owned(), json!(true));
    }
    eprintln!(
        "note: no quorum: this is what the node itself knows, and it may be out of date; see `tern \
         cluster status`"
    );
}
