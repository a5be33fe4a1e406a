//! Runs the web layer's listeners. Remote clients connect over TCP, with or without TLS. An
//! operator on the same machine connects through a Unix socket in the data folder (mode 0600).
//!
//! The number of connections is limited. Request headers and bodies are subject to size limits and
//! read timeouts. A connection counts as idle during its TLS handshake, so the server might close
//! it to make room for a new connection.

use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::http::{HeaderValue, Request, Response, StatusCode, Version, header};
use hyper::body::Incoming;
use hyper::server::conn::{http1, http2};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use tls::{Failures, HANDSHAKE_MAX, NOT_TLS, Tls, begins_with_tls};
use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncWrite, BufReader};
use tokio::net::{TcpListener, TcpStream, UnixListener};
use tokio::sync::{Semaphore, watch};
use tokio_rustls::server::TlsStream;
use tower_service::Service;

use super::connection_limit::{Admission, BusyBody, ConnectionSlots, Slot};
use super::handler::{App, Origin, router};
use super::page::Page;
use super::response::plain_error;
use crate::node_handle::NodeHandle;

/// Maximum number of HTTP/2 requests at once on all connections. Some programs open a stream for
/// each device.
const HTTP2_REQUESTS_MAX: u32 = 2_048;
const HTTP2_PING_EVERY: Duration = Duration::from_secs(60);

/// The web layer's listen addresses and limits.
#[derive(Clone, Debug)]
pub struct HttpSettings {
    /// Listen addresses for plain HTTP.
    pub listen: Vec<SocketAddr>,
    /// The listen address and the certificates for HTTPS.
    pub https: Option<(SocketAddr, Tls)>,
    /// Path of the operator's Unix socket. The server creates the socket with mode 0600 every time
    /// it starts.
    pub socket: Option<PathBuf>,
    /// Maximum number of simultaneous TCP connections. When a new connection would exceed this
    /// limit, the server closes the connection that has been idle the longest.
    pub connections_max: usize,
    /// Maximum size of a request's headers, in bytes.
    pub head_bytes_max: usize,
    /// Timeout for reading a request's headers. This is also the timeout for idle connections.
    pub head_time_max: Duration,
    /// Timeout for reading a request's body.
    pub body_time_max: Duration,
    /// How long a WebSocket can be idle before the server sends a ping.
    pub ping_every: Duration,
    /// The web page.
    pub page: Page,
}

impl Default for HttpSettings {
    fn default() -> Self {
        Self {
            listen: Vec::new(),
            https: None,
            socket: None,
            connections_max: 1_024,
            head_bytes_max: 32 * 1024,
            head_time_max: Duration::from_secs(30),
            body_time_max: Duration::from_secs(20),
            ping_every: Duration::from_secs(15),
            page: Page::default(),
        }
    }
}

/// The reason why the web layer failed to start.
#[derive(Debug, thiserror::Error)]
pub enum HttpError {
    /// The web layer cannot bind to a TCP address.
    #[error("cannot listen on tcp {address}: {source}")]
    Bind {
        /// The TCP address that cannot be used.
        address: SocketAddr,
        /// The error reported by the operating system.
        source: io::Error,
    },
    /// The Unix socket for local administration cannot be created.
    #[error("cannot make the socket {path}: {source}")]
    Socket {
        /// Path of the Unix socket.
        path: PathBuf,
        /// The error reported by the operating system.
        source: io::Error,
    },
}

/// Marks a request that arrived at the HTTPS listener.
#[derive(Clone, Copy)]
pub(super) struct OverTls;

/// Data that every HTTP connection needs.
#[derive(Clone)]
struct Web {
    app: Arc<App>,
    routes: Router,
    is_tls: bool,
    http2_requests: Arc<Semaphore>,
    head_bytes_max: usize,
    head_time_max: Duration,
}

/// A handle to the running HTTP server. Dropping this value closes the listeners and all
/// connections.
#[derive(Debug)]
pub struct HttpServer {
    addresses: Vec<SocketAddr>,
    https: Option<SocketAddr>,
    socket: Option<PathBuf>,
    _stop: watch::Sender<()>,
}

impl HttpServer {
    /// Starts the listeners and begins serving requests.
    ///
    /// * Errors: a TCP address is already in use, or the Unix socket cannot be created.
    pub async fn start(node: NodeHandle, settings: HttpSettings) -> Result<Self, HttpError> {
        let app = App::new(node, &settings);
        let web = Web {
            routes: router(&app),
            is_tls: false,
            http2_requests: Arc::new(Semaphore::new(HTTP2_REQUESTS_MAX as usize)),
            app,
            head_bytes_max: settings.head_bytes_max,
            head_time_max: settings.head_time_max,
        };
        let (stop, stopped) = watch::channel(());
        let (mut addresses, mut https) = (Vec::new(), None);
        let slots = ConnectionSlots::new(settings.connections_max);
        let mut listeners = Vec::new();
        let plain = settings.listen.into_iter().map(|address| (address, None));
        for (address, tls) in plain.chain(settings.https.map(|(address, tls)| (address, Some(tls))))
        {
            let error = |source| HttpError::Bind { address, source };
            let listener = TcpListener::bind(address).await.map_err(error)?;
            let bound = listener.local_addr().map_err(error)?;
            match tls {
                Some(_) => https = Some(bound),
                None => addresses.push(bound),
            }
            listeners.push((listener, tls));
        }
        if let Some(path) = &settings.socket {
            let error = |source| HttpError::Socket { path: path.clone(), source };
            let (listener, uid) = bind_socket(path).map_err(error)?;
            tokio::spawn(serve_socket(listener, uid, web.clone(), stopped.clone()));
        }
        for (listener, tls) in listeners {
            let slots = Arc::clone(&slots);
            let web = Web { is_tls: tls.is_some(), ..web.clone() };
            tokio::spawn(serve_tcp(listener, tls, slots, web, stopped.clone()));
        }
        Ok(Self { addresses, https, socket: settings.socket, _stop: stop })
    }

    /// Returns the addresses of the plain HTTP listeners, including any port numbers that the
    /// operating system assigned.
    pub fn addresses(&self) -> &[SocketAddr] {
        &self.addresses
    }

    /// Returns the address of the HTTPS listener, if there is one.
    pub const fn https(&self) -> Option<SocketAddr> {
        self.https
    }
}

impl Drop for HttpServer {
    fn drop(&mut self) {
        if let Some(path) = &self.socket {
            // A failure to remove the socket file is harmless, because the server replaces a stale
            // socket file the next time it starts.
            let _ = std::fs::remove_file(path);
        }
    }
}

/// Creates the Unix socket under a temporary name, sets its permissions, and then renames it to
/// `path`. A client therefore never finds a socket at `path` with permissions other than 0600.
///
/// * Returns two values: the listener, and the UID that owns the socket file.
fn bind_socket(path: &Path) -> io::Result<(UnixListener, u32)> {
    let fresh = path.with_extension("new");
    match std::fs::remove_file(&fresh) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        Ok(()) | Err(_) => {}
    }
    let listener = UnixListener::bind(&fresh)?;
    std::fs::set_permissions(&fresh, std::fs::Permissions::from_mode(0o600))?;
    let uid = std::fs::metadata(&fresh)?.uid();
    std::fs::rename(&fresh, path)?;
    Ok((listener, uid))
}

async fn serve_tcp(
    listener: TcpListener,
    tls: Option<Tls>,
    slots: Arc<ConnectionSlots>,
    web: Web,
    mut stopped: watch::Receiver<()>,
) {
    let https = tls.map(|tls| Arc::new(Https { tls, failures: Failures::default() }));
    loop {
        let (stream, peer) = tokio::select! {
            biased;
            _ = stopped.changed() => return,
            accepted = descriptors::User::Http.accept(&listener) => accepted,
        };
        let (slot, until) = match slots.take() {
            Admission::Accepted(slot, until) => (slot, until),
            Admission::Replacing(slot, until) => {
                web.app.refuse("too_many_connections");
                (slot, until)
            }
            Admission::Refused => {
                web.app.refuse("too_many_connections");
                continue;
            }
        };
        // Ignore any error, because TCP_NODELAY is only a latency optimization.
        let _ = stream.set_nodelay(true);
        let (web, end, https) = (web.clone(), stopped.clone(), https.clone());
        let origin = Origin::Network(peer.ip());
        tokio::spawn(async move {
            let slot = Some(Arc::new(slot));
            let serving = async {
                let Some(https) = https else {
                    return serve_connection(stream, origin, slot, web, end).await;
                };
                if let Some(stream) = https.open(stream, peer, &web.app).await {
                    serve_connection(stream, origin, slot, web, end).await;
                }
            };
            tokio::select! {
                biased;
                () = serving => {}
                // The server closes this idle connection to make room for a new one.
                _ = until => {}
            }
        });
    }
}

/// State that is shared by all connections to the HTTPS listener.
struct Https {
    tls: Tls,
    failures: Failures,
}

impl Https {
    /// Performs the TLS handshake. A failed handshake is counted and logged.
    async fn open(
        &self,
        stream: TcpStream,
        peer: SocketAddr,
        app: &App,
    ) -> Option<TlsStream<TcpStream>> {
        let opening = async {
            // A load balancer's health check often connects and then disconnects without sending
            // any data. Do not report a failed handshake if the client sent nothing.
            if begins_with_tls(&stream).await.ok()? {
                return Some(self.tls.accept_web(stream).await);
            }
            refuse_plain(stream).await;
            Some(Err(io::Error::other(NOT_TLS)))
        };
        let opened = tokio::time::timeout(HANDSHAKE_MAX, opening).await;
        let opened = opened.unwrap_or_else(|late| Some(Err(late.into())))?;
        let failed = |error: &io::Error| {
            app.refuse("tls_handshake");
            self.failures.note(peer, error);
        };
        opened.inspect_err(failed).ok()
    }
}

/// Sends an error response to a client that made a plain HTTP request to the HTTPS port.
async fn refuse_plain(stream: TcpStream) {
    let service = hyper::service::service_fn(|_| async {
        let text = "this port speaks HTTPS: write https:// instead of http://";
        Ok::<_, Infallible>(plain_error(StatusCode::BAD_REQUEST, 3, text))
    });
    let mut builder = http1::Builder::new();
    builder.keep_alive(false).max_buf_size(HttpSettings::default().head_bytes_max);
    // Ignore send errors. `Https::open` logs the rejected plain HTTP connection, whether or not the
    // client receives this response.
    let _ = builder.serve_connection(TokioIo::new(stream), service).await;
}

async fn serve_socket(
    listener: UnixListener,
    uid: u32,
    web: Web,
    mut stopped: watch::Receiver<()>,
) {
    loop {
        let accepted = tokio::select! {
            biased;
            _ = stopped.changed() => return,
            accepted = listener.accept() => accepted,
        };
        let stream = match accepted {
            Ok((stream, _)) => stream,
            Err(error) => {
                descriptors::pause_after(&error).await;
                continue;
            }
        };
        // The root user is always allowed to connect, because root can open any socket anyway.
        let peer = stream.peer_cred().map(|peer| peer.uid());
        if !peer.is_ok_and(|peer| peer == uid || peer == 0) {
            web.app.refuse("other_uid");
            continue;
        }
        tokio::spawn(serve_connection(stream, Origin::Socket, None, web.clone(), stopped.clone()));
    }
}

async fn serve_connection<S>(
    stream: S,
    origin: Origin,
    slot: Option<Arc<Slot>>,
    web: Web,
    mut stopped: watch::Receiver<()>,
) where
    S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
{
    let (app, head_bytes_max, head_time_max) =
        (Arc::clone(&web.app), web.head_bytes_max, web.head_time_max);
    let service =
        hyper::service::service_fn(move |request| web.call(request, origin, slot.as_deref()));
    let serving = async {
        // HTTP/2 begins with `PRI *` (RFC 9113 §3.4).
        let mut stream = BufReader::with_capacity(16, stream);
        let Ok(first) = tokio::time::timeout(head_time_max, stream.fill_buf()).await else {
            app.refuse("head_too_slow");
            return Ok(());
        };
        if first.is_ok_and(|bytes| bytes.starts_with(b"PRI *")) {
            let mut builder = http2::Builder::new(TokioExecutor::new());
            builder
                .timer(TokioTimer::new())
                .keep_alive_interval(HTTP2_PING_EVERY)
                .max_concurrent_streams(HTTP2_REQUESTS_MAX)
                .max_header_list_size(head_bytes_max.try_into().unwrap_or(u32::MAX));
            return builder.serve_connection(TokioIo::new(stream), service).await;
        }
        let mut builder = http1::Builder::new();
        builder
            .timer(TokioTimer::new())
            .header_read_timeout(head_time_max)
            .max_buf_size(head_bytes_max)
            .keep_alive(true);
        builder.serve_connection(TokioIo::new(stream), service).with_upgrades().await
    };
    let served = tokio::select! {
        biased;
        _ = stopped.changed() => return,
        served = serving => served,
    };
    if let Err(error) = served {
        let reason = if error.is_parse_too_large() {
            "head_too_large"
        } else if error.is_parse() {
            "not_http"
        } else if error.is_timeout() {
            "head_too_slow"
        } else {
            "connection_broken"
        };
        app.refuse(reason);
    }
}

impl Web {
    fn call(
        &self,
        request: Request<Incoming>,
        origin: Origin,
        slot: Option<&Slot>,
    ) -> impl Future<Output = Result<Response<BusyBody>, Infallible>> + use<> {
        let mut request = request.map(Body::new);
        request.extensions_mut().insert(origin);
        if self.is_tls {
            request.extensions_mut().insert(OverTls);
        }
        let is_http2 = request.version() == Version::HTTP_2;
        let host = request.uri().authority().and_then(|it| HeaderValue::from_str(it.as_str()).ok());
        if let Some(host) = host.filter(|_| is_http2) {
            request.headers_mut().entry(header::HOST).or_insert(host);
        }
        let permit = is_http2.then(|| Arc::clone(&self.http2_requests).try_acquire_owned().ok());
        let is_full = slot.is_some_and(|slot| slot.is_for_health) || matches!(permit, Some(None));
        let is_refused = is_full && !request.uri().path().starts_with("/health");
        let work = slot.map(Slot::work);
        let pending = (!is_refused).then(|| self.routes.clone().call(request));
        async move {
            let response = match pending {
                Some(pending) => pending.await?,
                None => no_slot(),
            };
            Ok(response.map(|body| BusyBody::new(body, work, permit.flatten())))
        }
    }
}

/// Builds the 503 response for a client that connects while the server is at its connection limit.
/// Beyond its connection limit, the server accepts a few extra connections so that health checks
/// keep working. These extra connections serve only health checks. Any other request gets the 503
/// response.
fn no_slot() -> Response<Body> {
    let text = "all connections are busy: try again in a moment, or raise http.connections_max";
    let mut response = plain_error(StatusCode::SERVICE_UNAVAILABLE, 8, text);
    response.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("close"));
    response
}
