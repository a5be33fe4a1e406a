//! The program's HTTP client: hyper-util's, over a Unix socket, or over TCP with or without TLS.
//! Commands, discovery, alerts and integrations use it, and each sets its own time limits.

pub mod proxy;

use std::error::Error;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use http_body_util::Full;
pub use hyper::Method;
use hyper::body::{Bytes, Incoming};
use hyper::header::{AUTHORIZATION, CONTENT_TYPE, HOST, HeaderValue, PROXY_AUTHORIZATION};
use hyper::{Request, Response, Uri};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::{self, Connected};
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpStream, UnixStream};
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::ClientConfig;
use tokio_rustls::rustls::pki_types::ServerName;

use crate::proxy::Proxy;

/// The delay between two connection attempts that RFC 8305 recommends.
const NEXT_ADDRESS_AFTER: Duration = Duration::from_millis(250);

/// Where a server listens.
#[derive(Clone, Debug)]
pub enum Transport {
    /// The path of a Unix socket.
    Unix(PathBuf),
    /// A TCP port.
    Tcp {
        /// A host name, or an IP address without brackets. The certificate must be valid for it.
        host: String,
        /// The port.
        port: u16,
        /// `None` for plain HTTP.
        tls: Option<Arc<ClientConfig>>,
    },
}

/// One HTTP request.
#[derive(Debug)]
pub struct HttpRequest<'a> {
    /// The method.
    pub method: Method,
    /// The path and query string of the URL.
    pub path: &'a str,
    /// Value of the `Authorization` header.
    pub authorization: Option<&'a str>,
    /// The `Content-Type` header and the body.
    pub body: Option<(&'static str, String)>,
}

/// Why a request got no response.
#[derive(Clone, Debug, thiserror::Error)]
pub enum HttpError {
    /// The path or a header has characters that HTTP does not allow.
    #[error("{0}")]
    Request(String),
    /// No connection was made.
    #[error("{1}")]
    Connect(io::ErrorKind, String),
    /// The name has only addresses that the caller does not allow.
    #[error("{0}")]
    NotAdmitted(String),
    /// The TLS handshake failed.
    #[error("{0}")]
    Handshake(String),
    /// The connection broke, or the server does not speak HTTP.
    #[error("{message}")]
    Exchange {
        /// What the HTTP layer saw.
        message: String,
        /// The error of the socket or of TLS, if there was one. A TLS 1.3 server refuses a client's
        /// certificate only after the handshake.
        cause: Option<String>,
    },
}

impl HttpError {
    /// Returns the most telling text.
    pub fn into_reason(self) -> String {
        match self {
            Self::Exchange { cause: Some(why), .. }
            | Self::Exchange { message: why, .. }
            | Self::Request(why)
            | Self::NotAdmitted(why)
            | Self::Connect(_, why)
            | Self::Handshake(why) => why,
        }
    }
}

/// A client of one server. It follows no redirect, so credentials go nowhere else.
#[derive(Debug)]
pub struct HttpClient {
    client: Client<Connector, Full<Bytes>>,
    authority: String,
    /// Only HTTP/2, and a request to a proxy, has scheme and authority of the URL.
    base: String,
    /// The login for a proxy that gets each request.
    proxy_authorization: Option<HeaderValue>,
}

impl HttpClient {
    /// Creates a client that sends `authority` as the `Host` header. It does not connect yet.
    pub fn new(transport: Transport, authority: String) -> Self {
        // A server may close an idle connection just as a request is written to it, and a POST
        // cannot be repeated.
        let mut builder = Client::builder(TokioExecutor::new());
        let client = builder.pool_max_idle_per_host(0).build(Connector(transport, None, None));
        Self { client, authority, base: "http://server".into(), proxy_authorization: None }
    }

    /// Creates a client that keeps its connections, for requests that may be repeated. With
    /// `admits` it connects only to the resolved addresses which that allows, also through a proxy.
    pub fn pooled(
        transport: Transport,
        authority: String,
        (admits, proxy): (Option<Admits>, Option<Proxy>),
    ) -> Self {
        let connector = Connector(transport, admits, proxy);
        let proxy_authorization = connector.forwarder().and_then(Proxy::authorization);
        let base = format!("http://{}", connector.forwarder().map_or("server", |_| &authority));
        let client = Client::builder(TokioExecutor::new()).build(connector);
        Self { client, authority, base, proxy_authorization }
    }

    /// Creates a client that speaks HTTP/2 from the first byte, over one connection.
    pub fn http2(mut transport: Transport, authority: String) -> Self {
        let mut scheme = "http";
        if let Transport::Tcp { tls: Some(config), .. } = &mut transport {
            Arc::make_mut(config).alpn_protocols = vec![b"h2".to_vec()];
            scheme = "https";
        }
        let client = Client::builder(TokioExecutor::new())
            .http2_only(true)
            .build(Connector(transport, None, None));
        let base = format!("{scheme}://{authority}");
        Self { client, base, authority, proxy_authorization: None }
    }

    /// Posts a body, and returns when the response's head has arrived.
    pub async fn post(
        &self,
        path: &str,
        headers: impl IntoIterator<Item = (String, String)>,
        body: Vec<u8>,
    ) -> Result<Response<Incoming>, HttpError> {
        self.request(Method::POST, path, headers, body).await
    }

    /// Like [`Self::post`], with any method.
    pub async fn request(
        &self,
        method: Method,
        path: &str,
        headers: impl IntoIterator<Item = (String, String)>,
        body: Vec<u8>,
    ) -> Result<Response<Incoming>, HttpError> {
        let request = Request::builder().method(method).uri(format!("{}{path}", self.base));
        let request = request.header(HOST, &self.authority);
        let request = headers.into_iter().fold(request, |it, (name, value)| it.header(name, value));
        let login = self.proxy_authorization.iter();
        let request = login.fold(request, |it, login| it.header(PROXY_AUTHORIZATION, login));
        self.exchange(request, body.into()).await
    }

    /// Sends a request over a new connection, and returns when the response's head has arrived.
    pub async fn send(&self, request: HttpRequest<'_>) -> Result<Response<Incoming>, HttpError> {
        let HttpRequest { method, path, authorization, body } = request;
        // The connector ignores scheme and authority, but the client insists on them.
        let mut request = Request::builder().method(method).uri(format!("http://server{path}"));
        request = request.header(HOST, &self.authority);
        if let Some(authorization) = authorization {
            request = request.header(AUTHORIZATION, authorization);
        }
        if let Some((content_type, _)) = &body {
            request = request.header(CONTENT_TYPE, *content_type);
        }
        self.exchange(request, body.map_or_else(Bytes::new, |(_, text)| text.into())).await
    }

    async fn exchange(
        &self,
        head: hyper::http::request::Builder,
        body: Bytes,
    ) -> Result<Response<Incoming>, HttpError> {
        let request =
            head.body(Full::new(body)).map_err(|error| HttpError::Request(error.to_string()))?;
        self.client.request(request).await.map_err(|error| {
            find::<HttpError>(&error).cloned().unwrap_or_else(|| HttpError::Exchange {
                message: error.source().unwrap_or(&error).to_string(),
                cause: find::<io::Error>(&error).map(tls::explain),
            })
        })
    }
}

/// Returns the first error of type `E` in the chain of causes.
fn find<'a, E: Error + 'static>(error: &'a (dyn Error + 'static)) -> Option<&'a E> {
    std::iter::successors(Some(error), |&error| error.source()).find_map(<dyn Error>::downcast_ref)
}

/// A connection, with or without TLS.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

/// Says to which addresses a connection may go.
pub type Admits = fn(IpAddr) -> bool;

/// A connection as hyper-util wants it.
struct Connection {
    stream: TokioIo<Box<dyn Stream>>,
    /// Whether requests name the whole URL, because a proxy gets them.
    is_forwarded: bool,
}

impl connect::Connection for Connection {
    fn connected(&self) -> Connected {
        Connected::new().proxy(self.is_forwarded)
    }
}

impl hyper::rt::Read for Connection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: hyper::rt::ReadBufCursor<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl hyper::rt::Write for Connection {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

#[derive(Clone, Debug)]
struct Connector(Transport, Option<Admits>, Option<Proxy>);

impl Connector {
    /// Returns the proxy if it gets the requests themselves. Many allow tunnels only to port 443.
    /// But it would resolve a name that must be checked.
    const fn forwarder(&self) -> Option<&Proxy> {
        let Self(Transport::Tcp { tls: None, .. }, None, proxy) = self else { return None };
        proxy.as_ref()
    }

    async fn open(self) -> Result<Box<dyn Stream>, HttpError> {
        if let Some(proxy) = self.forwarder() {
            return proxy.connect().await;
        }
        match self {
            Self(Transport::Tcp { host, port, tls }, admits, Some(proxy)) => {
                secure(proxy.tunnel((&host, port), admits).await?, host, tls).await
            }
            Self(transport, admits, _) => connect(transport, admits.unwrap_or(|_| true)).await,
        }
    }
}

impl tower_service::Service<Uri> for Connector {
    type Response = Connection;
    type Error = HttpError;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, HttpError>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), HttpError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Uri) -> Self::Future {
        let (opened, is_forwarded) = (self.clone().open(), self.forwarder().is_some());
        Box::pin(
            async move { Ok(Connection { stream: TokioIo::new(opened.await?), is_forwarded }) },
        )
    }
}

/// Returns the addresses of a host that `admits` allows. There is at least one.
pub async fn resolve(host: &str, port: u16, admits: Admits) -> Result<Vec<SocketAddr>, HttpError> {
    let resolved = tokio::net::lookup_host((host, port)).await.map_err(failed)?;
    let admitted: Vec<_> = resolved.filter(|address| admits(address.ip())).collect();
    let none = || HttpError::NotAdmitted(format!("{host} has no address that is allowed"));
    Some(admitted).filter(|all| !all.is_empty()).ok_or_else(none)
}

fn failed(error: io::Error) -> HttpError {
    HttpError::Connect(error.kind(), error.to_string())
}

/// Tries the addresses in their order, and the next one also while one is silent (RFC 8305 §5).
async fn connect_to_any(addresses: &[SocketAddr]) -> io::Result<TcpStream> {
    let (mut rest, mut attempts) = (addresses.iter(), FuturesUnordered::new());
    let mut last_error = io::Error::from(io::ErrorKind::AddrNotAvailable);
    loop {
        attempts.extend(rest.next().map(TcpStream::connect));
        match tokio::time::timeout(NEXT_ADDRESS_AFTER, attempts.next()).await {
            Ok(Some(Ok(stream))) => return Ok(stream),
            Ok(Some(Err(error))) => last_error = error,
            Ok(None) => return Err(last_error),
            Err(_) => {}
        }
    }
}

/// Opens a connection to an address that `admits` allows.
pub async fn connect(transport: Transport, admits: Admits) -> Result<Box<dyn Stream>, HttpError> {
    match transport {
        Transport::Unix(path) => Ok(Box::new(UnixStream::connect(path).await.map_err(failed)?)),
        Transport::Tcp { host, port, tls } => {
            let admitted = resolve(&host, port, admits).await?;
            let stream = connect_to_any(&admitted).await.map_err(failed)?;
            descriptors::User::Target.admit(&stream).map_err(failed)?;
            stream.set_nodelay(true).map_err(failed)?;
            secure(Box::new(stream), host, tls).await
        }
    }
}

async fn secure(
    stream: Box<dyn Stream>,
    host: String,
    tls: Option<Arc<ClientConfig>>,
) -> Result<Box<dyn Stream>, HttpError> {
    let Some(config) = tls else { return Ok(stream) };
    let name =
        ServerName::try_from(host).map_err(|error| HttpError::Handshake(error.to_string()))?;
    let stream = TlsConnector::from(config).connect(name, stream).await;
    Ok(Box::new(stream.map_err(|error| HttpError::Handshake(tls::explain(&error)))?))
}

/// Escapes all characters of a URL path segment except letters, digits and `-_.~`.
pub fn part(text: &str) -> String {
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

#[cfg(test)]
mod tests {
    use tokio::net::{TcpListener, TcpSocket};

    use super::*;

    #[test]
    fn a_second_address_is_tried_while_the_first_is_silent() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async {
            // Linux drops the SYN for a listener whose backlog is full.
            let socket = TcpSocket::new_v4().unwrap();
            socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
            let silent = socket.listen(0).unwrap();
            let _waiting = TcpStream::connect(silent.local_addr().unwrap()).await.unwrap();
            let second = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let addresses = [&silent, &second].map(|one| one.local_addr().unwrap());
            let stream = connect_to_any(&addresses).await.unwrap();
            assert_eq!(stream.peer_addr().unwrap(), addresses[1]);
        });
    }

    #[test]
    fn paths_are_escaped() {
        assert_eq!(part("room 5/ä"), "room%205%2F%C3%A4");
    }
}
