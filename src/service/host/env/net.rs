//! Traits for the sockets that a node uses: UDP sockets, TCP listeners and TCP connections.
//!
//! These traits are small, because the simulator has to implement all of them. Implementations set
//! `TCP_NODELAY` on every connection. Without `TCP_NODELAY`, MQTT messages would be delayed by 20
//! to 40 ms.

use std::any::Any;
use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::task::{Context, Poll};

use bytes::BytesMut;
use clock::Duration;
use cluster::identity::NodeKey;
use futures_util::future::BoxFuture;

/// Part of the message that refuses a node without a certificate. Do not change the wording: a
/// restore recognises a running node by it.
pub const NO_CERTIFICATE: &str = "accepts only nodes with a certificate";
/// Part of the message about a node that has another identity key than the expected one.
pub(crate) const ANOTHER_NODE: &str = "another node answers there";

/// What another node has shown and said on a new connection.
#[derive(Clone, Copy, Debug)]
pub struct PeerClaim<'a> {
    /// The identity key that it has proved.
    pub key: NodeKey,
    /// Whether that key belongs to a member of this node's cluster.
    pub is_member: bool,
    /// Its name; `None` if it is no member and has refused this node without saying its name.
    pub name: Option<&'a str>,
    /// See [`Stream::peer_certificate`].
    pub certificate: Option<&'a [u8]>,
}

/// What is known of a received datagram.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Arrival {
    /// Its length, in bytes.
    pub length: usize,
    /// The address of its sender.
    pub from: SocketAddr,
    /// How long it has waited in the socket; zero if the operating system does not tell.
    pub waited: Duration,
}

/// A bound UDP socket, shared by reference between tasks.
pub trait Datagrams: Send + Sync + 'static {
    /// Copies the next datagram to the front of `buffer`. Only one task may receive.
    ///
    /// * A longer datagram is truncated, so callers should pass a buffer of 65,535 bytes.
    /// * Errors: any error from the operating system. Some errors are temporary, such as an ICMP
    ///   error caused by an earlier datagram. After an error, the caller should wait briefly and
    ///   then try again.
    fn poll_recv(&self, context: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<Arrival>>;

    /// Sends one datagram immediately or returns an error, but never waits. The datagram leaves
    /// from the local address to which `to` has last sent.
    ///
    /// Errors: `WouldBlock` if the socket's buffer is full, in which case the datagram is lost.
    fn try_send(&self, to: SocketAddr, datagram: &[u8]) -> io::Result<()>;

    /// Returns the address to which the socket is bound, with the actual port number.
    fn local_addr(&self) -> io::Result<SocketAddr>;

    /// Returns how many datagrams the operating system has dropped, if it tells.
    fn dropped(&self) -> Option<u64> {
        None
    }
}

impl dyn Datagrams {
    /// Waits for one datagram; see [`Datagrams::poll_recv`]. This function is cancel-safe.
    pub async fn recv(&self, buffer: &mut [u8]) -> io::Result<Arrival> {
        poll_fn(|context| self.poll_recv(context, buffer)).await
    }
}

/// A bound TCP listener.
pub trait Listener: Send + 'static {
    /// Waits for the next connection and accepts it. This function is cancel-safe.
    ///
    /// Errors: any error from the operating system. Some errors are temporary, such as having too
    /// many open files. After an error, the caller should wait briefly and then call `accept`
    /// again.
    fn accept(&mut self) -> BoxFuture<'_, io::Result<(Box<dyn Stream>, SocketAddr)>>;

    /// Returns the address to which the listener is bound, with the actual port number.
    fn local_addr(&self) -> io::Result<SocketAddr>;
}

/// A TCP connection, which can be split into a read half and a write half.
pub trait Stream: Any + Send {
    /// Splits the connection into its two halves. The connection closes when both halves are
    /// dropped.
    fn split(self: Box<Self>) -> (Box<dyn Reader>, Box<dyn Writer>);

    /// Returns the common name in the peer's certificate, if the listener has verified one.
    fn certified_name(&self) -> Option<String> {
        None
    }

    /// Returns another node's certificate in DER. Its chain is verified, but not its name.
    fn peer_certificate(&self) -> Option<Vec<u8>> {
        None
    }
}

/// The read half of a connection.
pub trait Reader: Send + 'static {
    /// Appends at most `limit` received bytes to `buffer`.
    ///
    /// Returns the number of appended bytes. A return value of 0 means end of stream, unless
    /// `limit` is 0.
    fn poll_read(
        &mut self,
        context: &mut Context<'_>,
        buffer: &mut BytesMut,
        limit: usize,
    ) -> Poll<io::Result<usize>>;
}

impl dyn Reader {
    /// Waits for bytes; see [`Reader::poll_read`]. This function is cancel-safe.
    pub async fn read(&mut self, buffer: &mut BytesMut, limit: usize) -> io::Result<usize> {
        poll_fn(|context| self.poll_read(context, buffer, limit)).await
    }
}

/// The write half of a connection.
pub trait Writer: Send + 'static {
    /// Sends all of `bytes`. If the peer is reading too slowly, this function waits.
    ///
    /// Not cancel-safe: after an error or a dropped future, the caller must close the connection.
    fn write_all<'a>(&'a mut self, bytes: &'a [u8]) -> BoxFuture<'a, io::Result<()>>;

    /// Closes the sending direction, so that the peer knows that no more bytes will follow.
    fn shutdown(&mut self) -> BoxFuture<'_, io::Result<()>>;
}
