//! Runs the listeners of the web layer. Remote clients use TCP, with or without TLS, and the
//! operator on the same machine uses a Unix socket in the data folder (mode 0600).
//!
//! The number of connections is limited. The headers and bodies of requests are limited in size and
//! in time. A connection in its TLS handshake counts as idle, so it gives way to a new one.

use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::http::{HeaderValue, Request, Response, StatusCode, header};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream, UnixListener};
use tokio::sync::watch;
use tokio_rustls::server::TlsStream;
use tower_service::Service;

use super::answer::plain_error;
use super::places::{Answer, Coming, Place, Places};
use super::serve::{App, Origin, router};
use crate::doors::{Failures, HANDSHAKE_MAX, NOT_TLS, Tls, begins_with_tls};
use crate::handle::NodeHandle;

/// Pause after an error while accepting a connection. The usual reason is that the process has
/// reached its limit of open files.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// The addresses and limits of the web layer.
#[derive(Clone, Debug)]
pub struct HttpSettings {
    /// TCP addresses at which the web layer listens.
    pub listen: Vec<SocketAddr>,
    /// TCP address at which the web layer listens with TLS, and the certificates.
    pub https: Option<(SocketAddr, Tls)>,
    /// Path of the operator's Unix socket, which each start creates with mode 0600.
    pub socket: Option<PathBuf>,
    /// Maximum number of simultaneous TCP connections. For each further connection, the server
    /// closes the connection that was idle longest.
    pub connections_max: usize,
    /// Longest header of a request, in bytes.
    pub head_bytes_max: usize,
    /// Longest time for the header of a request, and longest time that an idle connection stays
    /// open.
    pub head_time_max: Duration,
    /// Longest time for the body of a request.
    pub body_time_max: Duration,
    /// How long a WebSocket can be idle before the server sends a ping.
    pub ping_every: Duration,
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
        }
    }
}

/// The reason why the web layer does not start.
#[derive(Debug, thiserror::Error)]
pub enum HttpError {
    /// The web layer cannot listen at a TCP address.
    #[error("cannot listen on tcp {address}: {source}")]
    Bind {
        /// The TCP address that cannot be used.
        address: SocketAddr,
        /// The error of the operating system.
        source: io::Error,
    },
    /// The operator's Unix socket cannot be created.
    #[error("cannot make the socket {path}: {source}")]
    Socket {
        /// Path of the Unix socket.
        path: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
}

/// Data that every HTTP connection needs.
#[derive(Clone)]
struct Web {
    app: Arc<App>,
    routes: Router,
    head_bytes_max: usize,
    head_time_max: Duration,
}

/// A running web layer. When this value is dropped, the listeners and the connections are closed.
#[derive(Debug)]
pub struct HttpServer {
    addresses: Vec<SocketAddr>,
    https: Option<SocketAddr>,
    socket: Option<PathBuf>,
    _stop: watch::Sender<()>,
}

impl HttpServer {
    /// Starts the listeners, so that the web layer answers requests.
    ///
    /// * Errors: a TCP address is already in use, or the Unix socket cannot be created.
    pub async fn start(node: NodeHandle, settings: HttpSettings) -> Result<Self, HttpError> {
        let data = settings.socket.as_ref().and_then(|socket| socket.parent());
        let app = App::new(node, data.map(Path::to_owned), &settings);
        let web = Web {
            routes: router(&app),
            app,
            head_bytes_max: settings.head_bytes_max,
            head_time_max: settings.head_time_max,
        };
        let (stop, stopped) = watch::channel(());
        let (mut addresses, mut https) = (Vec::new(), None);
        let places = Places::new(settings.connections_max);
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
            let places = Arc::clone(&places);
            tokio::spawn(serve_tcp(listener, tls, places, web.clone(), stopped.clone()));
        }
        Ok(Self { addresses, https, socket: settings.socket, _stop: stop })
    }

    /// Returns the TCP addresses at which the web layer listens, with the port numbers that the
    /// system has chosen.
    pub fn addresses(&self) -> &[SocketAddr] {
        &self.addresses
    }

    /// Returns the TCP address at which the web layer listens with TLS, if there is one.
    pub const fn https(&self) -> Option<SocketAddr> {
        self.https
    }
}

impl Drop for HttpServer {
    fn drop(&mut self) {
        if let Some(path) = &self.socket {
            // An error is ignored, because the next start replaces an old socket file.
            let _ = std::fs::remove_file(path);
        }
    }
}

/// Creates the Unix socket under another name and then renames it. At its final path, the socket
/// thus always has mode 0600.
///
/// * Returns the listener and the user id of the socket's owner.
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
    places: Arc<Places>,
    web: Web,
    mut stopped: watch::Receiver<()>,
) {
    let https = tls.map(|tls| Arc::new(Https { tls, failures: Failures::default() }));
    loop {
        let accepted = tokio::select! {
            biased;
            _ = stopped.changed() => return,
            accepted = listener.accept() => accepted,
        };
        let Ok((stream, peer)) = accepted else {
            tokio::time::sleep(ACCEPT_PAUSE).await;
            continue;
        };
        let (place, until) = match places.take() {
            Coming::Welcome(place, until) => (place, until),
            Coming::InsteadOfAnother(place, until) => {
                web.app.refuse("too_many_connections");
                (place, until)
            }
            Coming::Refused => {
                web.app.refuse("too_many_connections");
                continue;
            }
        };
        // Ignore an error, because TCP_NODELAY only makes answers faster.
        let _ = stream.set_nodelay(true);
        let (web, end, https) = (web.clone(), stopped.clone(), https.clone());
        let origin = Origin::Network(peer.ip());
        tokio::spawn(async move {
            let place = Some(Arc::new(place));
            let serving = async {
                let Some(https) = https else {
                    return serve_connection(stream, origin, place, web, end).await;
                };
                if let Some(stream) = https.open(stream, peer, &web.app).await {
                    serve_connection(stream, origin, place, web, end).await;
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

/// What the connections of the listener with TLS share.
struct Https {
    tls: Tls,
    failures: Failures,
}

impl Https {
    /// Carries out the handshake. A failure is counted and logged.
    async fn open(
        &self,
        stream: TcpStream,
        peer: SocketAddr,
        app: &App,
    ) -> Option<TlsStream<TcpStream>> {
        let opening = async {
            // Load balancers connect and close without a byte. That is no failure.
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

/// Answers one request that has come without TLS to the port for HTTPS.
async fn refuse_plain(stream: TcpStream) {
    let service = hyper::service::service_fn(|_| async {
        let text = "this port speaks HTTPS: write https:// instead of http://";
        Ok::<_, Infallible>(plain_error(StatusCode::BAD_REQUEST, 3, text))
    });
    let mut builder = http1::Builder::new();
    builder.keep_alive(false).max_buf_size(HttpSettings::default().head_bytes_max);
    // The caller logs the refusal, whether or not the client has got it.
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
        let Ok((stream, _)) = accepted else {
            tokio::time::sleep(ACCEPT_PAUSE).await;
            continue;
        };
        // The server accepts root in any case, because root can open any socket.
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
    place: Option<Arc<Place>>,
    web: Web,
    mut stopped: watch::Receiver<()>,
) where
    S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
{
    let Web { app, routes, head_bytes_max, head_time_max } = web;
    let service = hyper::service::service_fn(move |request: Request<Incoming>| {
        let mut request = request.map(Body::new);
        request.extensions_mut().insert(origin);
        let is_refused = place.as_ref().is_some_and(|place| place.is_for_health)
            && !request.uri().path().starts_with("/health");
        let work = place.as_ref().map(|place| place.work());
        let answered = (!is_refused).then(|| routes.clone().call(request));
        async move {
            let answer = match answered {
                Some(answered) => answered.await?,
                None => no_place(),
            };
            Ok::<_, Infallible>(answer.map(|body| Answer::new(body, work)))
        }
    });
    let mut builder = http1::Builder::new();
    builder
        .timer(TokioTimer::new())
        .header_read_timeout(head_time_max)
        .max_buf_size(head_bytes_max)
        .keep_alive(true);
    let connection = builder.serve_connection(TokioIo::new(stream), service).with_upgrades();
    let served = tokio::select! {
        biased;
        _ = stopped.changed() => return,
        served = connection => served,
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

/// Makes the refusal for requests on a connection above the limit. On a connection above the limit,
/// the server answers only health requests.
fn no_place() -> Response<Body> {
    let text = "all connections are busy: try again in a moment, or raise http.connections_max";
    let mut answer = plain_error(StatusCode::SERVICE_UNAVAILABLE, 8, text);
    answer.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("close"));
    answer
}
