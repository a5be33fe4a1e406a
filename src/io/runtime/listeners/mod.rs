//! The kinds of listeners for MQTT clients: plain TCP, TLS, WebSocket, and WebSocket over TLS. The
//! HTTPS listener uses the same certificates as the MQTT listeners.
//!
//! Each handshake runs in its own task, so a slow client does not delay other clients. The listener
//! completes the TLS and WebSocket handshakes before handing a connection to the node. The node
//! then sees a plain stream of MQTT bytes. Sources: MQTT 5.0 §6, RFC 6455.

mod connection;
mod station;
mod websocket;

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use descriptors::User;
use futures_util::future::BoxFuture;
use host::env::net::{Listener, Stream};
use settings::Transport;
use tls::{Failures, HANDSHAKE_MAX, StationTls};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::Instant;

pub use self::connection::TcpConnection;
use self::connection::{Io, Layers};

/// Maximum number of handshakes in progress on one listener. When the limit is reached, the
/// listener accepts no new connections until a handshake finishes.
const HANDSHAKES_MAX: usize = 1_024;
/// Pause between two stations. Handshakes share the threads with frames, which must go first when
/// thousands connect at once.
const ACCEPT_EVERY: Duration = Duration::from_millis(1);
/// Maximum number of handshakes of stations in progress. Further stations wait.
const STATION_HANDSHAKES_MAX: usize = 4_096;
/// Age from which a handshake gives way to a station that waits. If younger ones did, a crowd of
/// slow gateways would never finish one.
const SLOW_HANDSHAKE: Duration = Duration::from_secs(15);

/// A bound TCP listener.
#[derive(Debug)]
pub struct TcpListenerBound {
    socket: TcpListener,
    user: User,
    transport: Transport,
    handshakes: JoinSet<(io::Result<TcpConnection>, SocketAddr)>,
    failures: Failures,
    stations: Option<Stations>,
}

/// The handshakes of a listener for Basics Stations.
#[derive(Debug)]
struct Stations {
    tls: Option<Arc<StationTls>>,
    handshakes: JoinSet<(Option<TcpConnection>, SocketAddr)>,
    /// Oldest first. At the limit the oldest gives way, so that silent clients keep no station out.
    order: VecDeque<(Instant, AbortHandle)>,
    next_at: Instant,
}

impl Stations {
    async fn accept(&mut self, socket: &TcpListener) -> io::Result<(TcpConnection, SocketAddr)> {
        loop {
            self.order.retain(|(_, handshake)| !handshake.is_finished());
            let oldest = self.order.front().filter(|_| self.order.len() >= STATION_HANDSHAKES_MAX);
            let next_at =
                oldest.map_or(self.next_at, |(began, _)| self.next_at.max(*began + SLOW_HANDSHAKE));
            let accepted = async {
                tokio::time::sleep_until(next_at).await;
                User::Station.accept(socket).await
            };
            let (stream, peer) = tokio::select! {
                accepted = accepted => accepted,
                Some(ended) = self.handshakes.join_next() => {
                    if let Ok((Some(connection), peer)) = ended {
                        return Ok((connection, peer));
                    }
                    continue;
                }
            };
            stream.set_nodelay(true)?;
            // A timer takes 2 ms or more, so a pause that was too long is made up for.
            let behind = self.next_at.elapsed().saturating_sub(4 * ACCEPT_EVERY);
            self.next_at += behind + ACCEPT_EVERY;
            if self.order.len() >= STATION_HANDSHAKES_MAX {
                self.order.pop_front().iter().for_each(|(_, handshake)| handshake.abort());
            }
            let opening = station::open(stream, self.tls.clone());
            let handshake = self.handshakes.spawn(async move { (opening.await, peer) });
            self.order.push_back((Instant::now(), handshake));
        }
    }
}

impl TcpListenerBound {
    pub(crate) fn new(socket: TcpListener, user: User) -> Self {
        Self {
            socket,
            user,
            transport: Transport::default(),
            handshakes: JoinSet::new(),
            failures: Failures::default(),
            stations: None,
        }
    }

    /// Makes it a listener for Basics Stations.
    pub(crate) fn take_stations(&mut self, tls: Option<Arc<StationTls>>) {
        let (handshakes, order) = (JoinSet::new(), VecDeque::new());
        self.stations = Some(Stations { tls, handshakes, order, next_at: Instant::now() });
    }

    /// Makes the listener speak TLS or WebSocket.
    pub(crate) fn wrap(&mut self, transport: Transport) {
        self.transport = transport;
    }

    async fn next_connection(&mut self) -> io::Result<(TcpConnection, SocketAddr)> {
        if let Some(stations) = &mut self.stations {
            return stations.accept(&self.socket).await;
        }
        loop {
            let has_room = self.handshakes.len() < HANDSHAKES_MAX;
            let (stream, peer) = tokio::select! {
                accepted = self.user.accept(&self.socket), if has_room => accepted,
                Some(ended) = self.handshakes.join_next() => {
                    match ended? {
                        (Ok(connection), peer) => return Ok((connection, peer)),
                        (Err(error), peer) => self.failures.note(peer, &error),
                    }
                    continue;
                }
            };
            stream.set_nodelay(true)?;
            if self.transport.tls.is_none() && !self.transport.websocket {
                return Ok((TcpConnection::plain(stream), peer));
            }
            let opening = tokio::time::timeout(HANDSHAKE_MAX, open(self.transport.clone(), stream));
            self.handshakes.spawn(async move {
                (opening.await.unwrap_or_else(|late| Err(late.into())), peer)
            });
        }
    }
}

impl Listener for TcpListenerBound {
    fn accept(&mut self) -> BoxFuture<'_, io::Result<(Box<dyn Stream>, SocketAddr)>> {
        Box::pin(async move {
            let (connection, peer) = self.next_connection().await?;
            Ok((Box::new(connection) as _, peer))
        })
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.socket.local_addr()
    }
}

/// Runs the handshakes of TLS and WebSocket.
async fn open(transport: Transport, stream: TcpStream) -> io::Result<TcpConnection> {
    let (stream, mut certified): (Box<dyn Io>, _) = match &transport.tls {
        Some(tls) => {
            let (stream, name) = tls.accept_mqtt(stream).await?;
            (Box::new(stream), name)
        }
        None => (Box::new(stream), None),
    };
    if !transport.websocket {
        return Ok(TcpConnection {
            layers: Layers::Tls(stream),
            certified,
            peer_certificate: None,
            link: None,
            first_line: None,
        });
    }
    let socket = Box::new(websocket::accept(stream, &transport.origins, &mut certified).await?);
    Ok(TcpConnection {
        layers: Layers::WebSocket(socket),
        certified,
        peer_certificate: None,
        link: None,
        first_line: None,
    })
}
