//! Sends the HTTP requests of the command line to a server. The connection uses the Unix socket in
//! the server's data folder, or TCP with or without TLS.
//!
//! Each request opens a new connection. The HTTP client is `hyper`, because small blocking clients
//! do not support Unix sockets.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use http_body_util::{BodyExt, Full};
use hyper::body::{Bytes, Incoming};
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::UnixStream;
use tokio::runtime::Runtime;
use tokio_rustls::rustls::ClientConfig;

use super::Common;
use super::login::Saved;
use super::remote::Remote;
use crate::trust;

/// File name of the server's Unix socket in its data folder.
pub(crate) const SOCKET: &str = "tern.sock";
/// Time limit for a server to accept a connection and to answer.
const CALL_TIME_MAX: Duration = Duration::from_secs(40);
/// Longest line in a stream of JSON lines, in bytes.
const LINE_BYTES_MAX: usize = 4 << 20;

/// The reason why a command failed. The text of each error tells the user what to do next.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CliError {
    /// The command found no server.
    #[error(
        "no server found (looked for {looked}). Start one: tern serve --region EU868. Or say where \
         it runs: --data DIR on its own host, tern login http://HOST:8080 from another one"
    )]
    NoServer {
        /// The places where the command looked for a server.
        looked: String,
    },
    /// No server answers at the address or socket that the command uses.
    #[error("no server answers at {place}: {why}. Is `tern serve` running there?")]
    NoAnswer {
        /// The address or socket at which no server answers.
        place: String,
        /// The reason why the server does not answer.
        why: String,
    },
    /// TLS has failed, for example because the command does not trust the server.
    #[error("{place}: {why}")]
    Tls {
        /// URL of the server.
        place: String,
        /// What has failed, and what to do.
        why: String,
    },
    /// No server uses this data folder.
    #[error(
        "no server runs on the data folder {}. Start it: tern serve --data {}. Or name another \
         place: --data DIR, or --url http://HOST:8080 after tern login", .0.display(), .0.display()
    )]
    NotRunning(PathBuf),
    /// The server refused the request.
    #[error("{message}")]
    Refused {
        /// HTTP status of the server's answer.
        status: u16,
        /// The server's error message.
        message: String,
    },
    /// The arguments are wrong, or they ask for something impossible.
    #[error("{0}")]
    Usage(String),
    /// The command cannot use a file that the user gave.
    #[error("{path}: {why}")]
    File {
        /// Path of the file.
        path: PathBuf,
        /// The reason why the command cannot use the file.
        why: String,
    },
    /// The server does not start, or has ended.
    #[error("{0}")]
    Serve(String),
    /// The program that reads the output has closed the pipe.
    #[error("closed")]
    Closed,
}

/// The address or socket at which a server accepts requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Place {
    /// Path of the Unix socket in the server's data folder.
    Socket(PathBuf),
    /// A server on the network, the token of the user's login, and the PEM file with the
    /// authorities to trust instead of the system's.
    Tcp { remote: Remote, token: Option<String>, ca_file: Option<String> },
}

impl Place {
    /// Finds the server that the user names. If the user names no server, tries the usual addresses
    /// and sockets.
    pub(super) fn find(common: &Common) -> Result<Self, CliError> {
        if let Some(url) = &common.url {
            let remote = Remote::parse(url)?;
            // The scheme counts, too: the token of a login over HTTPS never travels without TLS.
            let same = |saved: &Saved| Remote::parse(&saved.url).is_ok_and(|other| other == remote);
            let (token, ca_file) =
                Saved::load().filter(same).map(|saved| (saved.token, saved.ca_file)).unzip();
            let token = std::env::var("TERN_TOKEN").ok().or(token);
            return Ok(Self::Tcp {
                remote,
                token,
                ca_file: common.ca_file().or(ca_file.flatten()),
            });
        }
        if let Some(data) = &common.data {
            return Ok(Self::Socket(data.join(SOCKET)));
        }
        let mut looked = Vec::new();
        for folder in usual_folders() {
            let socket = folder.join(SOCKET);
            if std::os::unix::net::UnixStream::connect(&socket).is_ok() {
                return Ok(Self::Socket(socket));
            }
            looked.push(socket.display().to_string());
        }
        if let Some(saved) = Saved::load() {
            return saved.place(common);
        }
        Err(CliError::NoServer { looked: looked.join(", ") })
    }

    /// Finds the server for a command that concerns one node. A stored login must not lead such a
    /// command to another machine while the node of this machine is merely stopped.
    pub(super) fn find_own(common: &Common) -> Result<Self, CliError> {
        let place = Self::find(common)?;
        if common.url.is_some() || matches!(place, Self::Socket(_)) {
            return Ok(place);
        }
        // The folder of a service is closed to other users, who then use their login.
        if let Some(own) = usual_folders().into_iter().find(|one| one.join("node.key").exists()) {
            return Err(CliError::NotRunning(own));
        }
        eprintln!("note: this concerns the node at {}, where you are logged in", place.name());
        Ok(place)
    }

    fn name(&self) -> String {
        match self {
            Self::Socket(path) => path.display().to_string(),
            Self::Tcp { remote, .. } => remote.to_string(),
        }
    }

    /// Returns the host name at which other programs can reach the same server.
    pub(super) fn host(&self) -> String {
        match self {
            Self::Socket(_) => "localhost".to_owned(),
            Self::Tcp { remote, .. } => remote.host().to_owned(),
        }
    }
}

impl Common {
    /// Returns the CA file that the user names. An empty variable names none.
    pub(super) fn ca_file(&self) -> Option<String> {
        self.ca_file.clone().filter(|file| !file.is_empty())
    }
}

fn usual_folders() -> Vec<PathBuf> {
    let mut folders = Vec::new();
    folders.extend(std::env::var_os("STATE_DIRECTORY").map(PathBuf::from));
    folders.push(PathBuf::from("tern-data"));
    folders.push(PathBuf::from("/var/lib/tern"));
    folders
}

/// An HTTP client for one server.
#[derive(Debug)]
pub(crate) struct Client {
    place: Place,
    runtime: Runtime,
    /// The settings of TLS, if the server speaks HTTPS.
    tls: Option<Arc<ClientConfig>>,
    /// Time limit for the server to begin its answer, and again to end it.
    patience: Duration,
}

impl Client {
    /// Creates a client without connecting to the server.
    pub(crate) fn new(place: Place) -> Result<Self, CliError> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.map_err(|error| CliError::Serve(error.to_string()))?;
        let tls = match &place {
            Place::Tcp { remote, ca_file, .. } if remote.is_https => {
                let config = trust::client_config(ca_file.as_deref(), None);
                Some(config.map_err(|why| distrusted(remote, ca_file.as_deref(), why))?)
            }
            Place::Tcp { .. } | Place::Socket(_) => None,
        };
        Ok(Self { place, runtime, tls, patience: CALL_TIME_MAX })
    }

    /// Sets another time limit for the server's answers.
    pub(crate) fn within(self, patience: Duration) -> Self {
        Self { patience, ..self }
    }

    /// Returns the address or socket of the server.
    pub(super) const fn place(&self) -> &Place {
        &self.place
    }

    /// Sends a GET request.
    pub(crate) fn get(&self, path: &str) -> Result<Value, CliError> {
        self.call(Method::GET, path, None)
    }

    /// Sends a POST request.
    pub(crate) fn post(&self, path: &str, body: &Value) -> Result<Value, CliError> {
        self.call(Method::POST, path, Some(body))
    }

    /// Sends a PUT request.
    pub(super) fn put(&self, path: &str, body: &Value) -> Result<Value, CliError> {
        self.call(Method::PUT, path, Some(body))
    }

    /// Sends a DELETE request.
    pub(super) fn delete(&self, path: &str) -> Result<Value, CliError> {
        self.call(Method::DELETE, path, None)
    }

    fn call(&self, method: Method, path: &str, body: Option<&Value>) -> Result<Value, CliError> {
        self.runtime.block_on(async {
            let response = self.send(method, path, body).await?;
            let status = response.status();
            let is_stale = response.headers().contains_key(crate::http::STALE);
            let bytes = response.into_body().collect();
            let bytes = tokio::time::timeout(self.patience, bytes).await;
            let bytes = bytes.map_err(|_| self.silent("the answer stopped"))?;
            let bytes = bytes.map_err(|error| self.silent(&error.to_string()))?.to_bytes();
            if status.is_success() {
                let mut answer = serde_json::from_slice(&bytes).unwrap_or(Value::Null);
                if is_stale {
                    mark_stale(&mut answer);
                }
                return Ok(answer);
            }
            Err(self.refused(status, &bytes))
        })
    }

    /// Sends a POST request, and passes each part of the received file to `each`.
    ///
    /// * Errors: the server or `each` returns an error, or the file ends too early.
    pub(super) fn download(
        &self,
        path: &str,
        body: &Value,
        mut each: impl FnMut(&[u8]) -> Result<(), CliError>,
    ) -> Result<(), CliError> {
        self.runtime.block_on(async {
            let response = self.send(Method::POST, path, Some(body)).await?;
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

    /// Reads JSON lines until the server ends the stream or `each` returns an error.
    pub(super) fn stream(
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
        let bytes = body.map_or_else(Bytes::new, |body| Bytes::from(body.to_string()));
        let host = match &self.place {
            Place::Socket(_) => "tern".to_owned(),
            Place::Tcp { remote, .. } => remote.authority(),
        };
        let mut request = Request::builder().method(method).uri(path).header("host", host);
        if body.is_some() {
            request = request.header("content-type", "application/json");
        }
        if let Place::Tcp { token: Some(token), .. } = &self.place {
            request = request.header("authorization", format!("Bearer {token}"));
        }
        let request = request.body(Full::new(bytes));
        let request = request.map_err(|error| CliError::Usage(error.to_string()))?;
        let sent = async {
            match &self.place {
                Place::Socket(path) => {
                    let stream = UnixStream::connect(path).await;
                    exchange(stream.map_err(|error| self.unreachable(path, &error))?, request).await
                }
                Place::Tcp { remote, ca_file, .. } => {
                    let stream = remote.connect().await;
                    let stream = stream.map_err(|error| self.silent(&error.to_string()))?;
                    match &self.tls {
                        Some(config) => {
                            let failed = |error| {
                                distrusted(remote, ca_file.as_deref(), trust::explain(&error))
                            };
                            exchange(remote.secure(stream, config).await.map_err(failed)?, request)
                                .await
                        }
                        None => exchange(stream, request).await,
                    }
                }
            }
            .map_err(|error| self.silent(&error.to_string()))
        };
        let in_time = tokio::time::timeout(self.patience, sent).await;
        in_time.unwrap_or_else(|_| Err(self.silent("it does not answer")))
    }

    fn silent(&self, why: &str) -> CliError {
        CliError::NoAnswer { place: self.place.name(), why: why.to_owned() }
    }

    fn unreachable(&self, path: &Path, error: &std::io::Error) -> CliError {
        if error.kind() == std::io::ErrorKind::PermissionDenied {
            let text = format!("{}: only the server's own user may use it (sudo?)", path.display());
            return CliError::Usage(text);
        }
        let nobody = [std::io::ErrorKind::NotFound, std::io::ErrorKind::ConnectionRefused];
        match path.parent().filter(|_| nobody.contains(&error.kind())) {
            Some(folder) => CliError::NotRunning(folder.to_owned()),
            None => self.silent(&error.to_string()),
        }
    }

    /// Makes the error for a request that the server refused. If the user must log in again, the
    /// text says how.
    fn refused(&self, status: StatusCode, bytes: &[u8]) -> CliError {
        let body: Value = serde_json::from_slice(bytes).unwrap_or_else(|_| json!({}));
        // An answer without a message comes from another program, such as a reverse proxy.
        let foreign = || {
            let hint = if status.is_redirection() { ": does it need https://?" } else { "" };
            format!("{} answers {status}{hint}", self.place.name())
        };
        let mut message = body["message"].as_str().map_or_else(foreign, str::to_owned);
        let is_login = message.starts_with("wrong");
        if let Place::Tcp { remote, token, .. } = &self.place
            && status == StatusCode::UNAUTHORIZED
        {
            message = match token {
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
                Some(_) => format!("the login has ended: tern login {remote}"),
                None => format!("log in first: tern login {remote}"),
            };
        }
        CliError::Refused { status: status.as_u16(), message }
    }
}

/// Makes the error for a failure of TLS. If the text is about authorities, it also says which ones
/// were trusted, and how to name others.
fn distrusted(remote: &Remote, ca_file: Option<&str>, mut why: String) -> CliError {
    if why.contains("CA file") || ca_file.is_some_and(|file| why.starts_with(file)) {
        let trusted = ca_file.unwrap_or("the system's authorities");
        why.push_str(&format!(
            " (trusted now: {trusted}; change it with --ca FILE or TERN_CA_FILE)"
        ));
    }
    CliError::Tls { place: remote.to_string(), why }
}

async fn exchange<S>(
    stream: S,
    request: Request<Full<Bytes>>,
) -> Result<Response<Incoming>, hyper::Error>
where
    S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
{
    let (mut sender, connection) =
        hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
    tokio::spawn(connection);
    sender.send_request(request).await
}

/// Marks an answer that may be outdated, and prints a warning to standard error.
fn mark_stale(answer: &mut Value) {
    if let Value::Object(fields) = answer {
        fields.insert("stale".to_owned(), json!(true));
    }
    eprintln!(
        "note: no quorum: this is what the node itself knows, and it may be out of date; see `tern \
         cluster status`"
    );
}

/// Escapes all characters of a URL path segment except letters, digits and `-_.~`.
pub(crate) fn part(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for byte in text.bytes() {
        if byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_' | b'.' | b'~') {
            escaped.push(char::from(byte));
        } else {
            escaped.push_str(&format!("%{byte:02X}"));
        }
    }
    escaped
}

/// Makes a URL query string from those pairs that have a value.
pub(super) fn query(pairs: &[(&str, Option<String>)]) -> String {
    let given = pairs.iter().filter_map(|(name, value)| Some((*name, value.as_ref()?)));
    let pairs: Vec<_> = given.map(|(name, value)| format!("{name}={}", part(value))).collect();
    if pairs.is_empty() { String::new() } else { format!("?{}", pairs.join("&")) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_and_queries_are_escaped() {
        assert_eq!(part("room 5/ä"), "room%205%2F%C3%A4");
        let pairs = [("a", Some("1".to_owned())), ("b", None), ("c", Some("x y".to_owned()))];
        assert_eq!(query(&pairs), "?a=1&c=x%20y");
    }
}
