//! Simulated TCP sockets: listeners, and connections that can be split into a read half and a write
//! half.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use madsim::plugin::node;
use madsim::task::NodeId;

use super::queue::Scheduled;
use super::tcp_end::{
    Backlog, Body, Connection, End, EndState, PATIENCE, Pipe, Segment, Side, WINDOW, other,
};
use super::{Inner, Net, Sent};
use crate::runtime::locked;

/// Largest payload of one TCP segment, in bytes.
const SEGMENT_LEN_MAX: usize = 16 * 1024;

/// A simulated TCP listener. The listener closes when its host dies.
#[derive(Debug)]
pub struct TcpListener {
    net: Arc<Net>,
    node: NodeId,
    id: u64,
    local: SocketAddr,
}

impl TcpListener {
    /// Opens a listening socket on the simulated host that is running the calling task.
    ///
    /// * `address`: the local address. Port 0 selects any free port. An unspecified IP address
    ///   stands for the host's own address.
    /// * Errors: `AddrInUse` or `AddrNotAvailable`. If the host has no IP address, the error is
    ///   `NetworkDown`.
    pub fn bind(address: SocketAddr) -> io::Result<Self> {
        let (net, node) = (Net::current(), node());
        let mut inner = locked(&net.inner);
        let local = inner
            .claim(node, address, |inner, port| inner.listeners.contains_key(&(node, port)))?;
        let id = inner.number();
        let backlog = Backlog { owner: id, ready: VecDeque::new(), waiting: None };
        inner.listeners.insert((node, local.port()), backlog);
        drop(inner);
        Ok(Self { net, node, id, local })
    }

    /// Returns the socket's local address. If the socket was bound to port 0, the result contains
    /// the port that was actually assigned.
    pub fn local_addr(&self) -> SocketAddr {
        self.local
    }

    /// Waits for the next incoming connection. This function is cancel-safe.
    ///
    /// Errors: returns `NotConnected` if this socket's simulated host has died.
    pub async fn accept(&mut self) -> io::Result<(TcpStream, SocketAddr)> {
        poll_fn(|cx| {
            let mut inner = locked(&self.net.inner);
            let key = (self.node, self.local.port());
            let Some(backlog) = inner.listeners.get_mut(&key).filter(|b| b.owner == self.id) else {
                return Poll::Ready(Err(io::ErrorKind::NotConnected.into()));
            };
            let Some(id) = backlog.ready.pop_front() else {
                backlog.waiting = Some(cx.waker().clone());
                return Poll::Pending;
            };
            let peer = inner.connections.get(&id).map(|connection| connection.ends[0].address);
            let peer = peer.unwrap_or(self.local);
            drop(inner);
            let owner = Owner { net: Arc::clone(&self.net), connection: id, side: 1 };
            Poll::Ready(Ok((TcpStream(Arc::new(owner)), peer)))
        })
        .await
    }
}

impl Drop for TcpListener {
    fn drop(&mut self) {
        let now = self.net.now();
        let mut inner = locked(&self.net.inner);
        let key = (self.node, self.local.port());
        if inner.listeners.get(&key).is_none_or(|backlog| backlog.owner != self.id) {
            return;
        }
        let backlog = inner.listeners.remove(&key);
        for id in backlog.into_iter().flat_map(|backlog| backlog.ready) {
            inner.close(now, id, 1);
        }
    }
}

/// One end of a TCP connection. This end of the connection closes when its reader and its writer
/// are both dropped.
#[derive(Debug)]
struct Owner {
    net: Arc<Net>,
    connection: u64,
    side: Side,
}

impl Drop for Owner {
    fn drop(&mut self) {
        let now = self.net.now();
        locked(&self.net.inner).close(now, self.connection, self.side);
    }
}

impl Owner {
    /// Returns the connection, or an error if this end of the connection is closed.
    fn usable<'a>(&self, inner: &'a mut Inner) -> io::Result<&'a mut Connection> {
        let connection =
            inner.connections.get_mut(&self.connection).ok_or(io::ErrorKind::NotConnected)?;
        match connection.ends[self.side].state {
            EndState::Open | EndState::Opening => Ok(connection),
            EndState::Failed(kind) => Err(kind.into()),
            EndState::Closed | EndState::Dead => Err(io::ErrorKind::NotConnected.into()),
        }
    }

    fn poll_opened(&self, cx: &Context<'_>) -> Poll<io::Result<()>> {
        let mut inner = locked(&self.net.inner);
        let connection = self.usable(&mut inner)?;
        let end = &mut connection.ends[self.side];
        if end.state == EndState::Open {
            return Poll::Ready(Ok(()));
        }
        end.writer = Some(cx.waker().clone());
        Poll::Pending
    }

    fn poll_read(&self, cx: &Context<'_>, limit: usize) -> Poll<io::Result<(Bytes, Duration)>> {
        let mut inner = locked(&self.net.inner);
        let connection = self.usable(&mut inner)?;
        let pipe = &mut connection.pipes[other(self.side)];
        if let Some(first) = pipe.ready.front_mut() {
            let taken = first.split_to(first.len().min(limit));
            let written_at = pipe.written_at.front().copied().unwrap_or_default();
            if first.is_empty() {
                pipe.ready.pop_front();
                pipe.written_at.pop_front();
            }
            pipe.outstanding -= taken.len();
            if let Some(writer) = connection.ends[other(self.side)].writer.take() {
                writer.wake();
            }
            return Poll::Ready(Ok((taken, written_at)));
        }
        if pipe.complete {
            return Poll::Ready(Ok((Bytes::new(), Duration::ZERO)));
        }
        connection.ends[self.side].reader = Some(cx.waker().clone());
        Poll::Pending
    }

    fn poll_write(&self, cx: &Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let now = self.net.now();
        let mut inner = locked(&self.net.inner);
        let connection = self.usable(&mut inner)?;
        let End { node, address: from, .. } = connection.ends[self.side];
        let to = connection.ends[other(self.side)].address;
        let pipe = &mut connection.pipes[self.side];
        if pipe.ended {
            return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
        }
        let free = WINDOW.saturating_sub(pipe.outstanding);
        let len = bytes.len().min(free).min(SEGMENT_LEN_MAX);
        if len == 0 && !bytes.is_empty() {
            connection.ends[self.side].writer = Some(cx.waker().clone());
            return Poll::Pending;
        }
        pipe.outstanding += len;
        pipe.written_at.push_back(now);
        let number = pipe.next_number();
        if let Some(tap) = &mut inner.taps.streamed {
            tap(Sent { at: now, node, from, to, payload: &bytes[..len] });
        }
        let body = Body::Data(number, Bytes::copy_from_slice(&bytes[..len]));
        inner.transmit(now, Segment::new(self.connection, self.side, body));
        Poll::Ready(Ok(len))
    }
}

/// An established TCP connection.
#[derive(Debug)]
pub struct TcpStream(Arc<Owner>);

impl TcpStream {
    /// Opens a TCP connection to `address`, from the simulated host that is running the calling
    /// task. Waits until the other host has accepted the connection.
    ///
    /// Errors: `ConnectionRefused` if no socket listens on this port of the other host; `TimedOut`
    /// if no answer arrives within about 73 s; `HostUnreachable` if no host has this address.
    pub async fn connect(address: SocketAddr) -> io::Result<Self> {
        let (net, node) = (Net::current(), node());
        let owner = {
            let now = net.now();
            let mut inner = locked(&net.inner);
            let callee = inner.resolve(node, address.ip()).ok_or(io::ErrorKind::HostUnreachable)?;
            let own = SocketAddr::new(inner.host(node)?.address, 0);
            // There is no need to check whether the local port is in use, because the simulator
            // identifies connections by ID rather than by port.
            let caller = inner.claim(node, own, |_, _| false)?;
            let id = inner.number();
            let ends = [
                End::new(node, caller, EndState::Opening),
                End::new(callee, address, EndState::Opening),
            ];
            let connection = Connection { ends, pipes: [Pipe::default(), Pipe::default()] };
            inner.connections.insert(id, connection);
            inner.transmit(now, Segment::new(id, 0, Body::Open(address.port())));
            let patience = Scheduled::GiveUp { connection: id, side: 0, opening: true };
            inner.schedule(now + PATIENCE, patience);
            drop(inner);
            Owner { net, connection: id, side: 0 }
        };
        poll_fn(|cx| owner.poll_opened(cx)).await?;
        Ok(Self(Arc::new(owner)))
    }

    /// Splits the connection into a reader and a writer. The connection closes when the reader and
    /// the writer are both dropped.
    pub fn split(self) -> (TcpReader, TcpWriter) {
        (TcpReader(Arc::clone(&self.0)), TcpWriter(self.0))
    }
}

/// The read half of a TCP connection.
#[derive(Debug)]
pub struct TcpReader(Arc<Owner>);

impl TcpReader {
    /// Waits for bytes from the other end, and returns at most `limit` bytes. An empty result means
    /// that the other end has finished sending. This function is cancel-safe.
    ///
    /// Errors: returns `ConnectionReset` if the connection was reset. Returns `TimedOut` if data
    /// sent on this socket never reached the peer.
    pub async fn read(&mut self, limit: usize) -> io::Result<Bytes> {
        Ok(self.read_with_time(limit).await?.0)
    }

    /// Like [`Self::read`], and tells when the other end has written the bytes.
    pub async fn read_with_time(&mut self, limit: usize) -> io::Result<(Bytes, Duration)> {
        assert!(limit > 0, "a read without room cannot tell the end from nothing");
        poll_fn(|cx| self.0.poll_read(cx, limit)).await
    }
}

/// The write half of a TCP connection.
#[derive(Debug)]
pub struct TcpWriter(Arc<Owner>);

impl TcpWriter {
    /// Sends all of `bytes`. If the peer reads too slowly and the TCP window fills up, this
    /// function waits until there is room again. This function is not cancel-safe.
    ///
    /// Errors: `ConnectionReset`; `TimedOut`; `BrokenPipe` if [`Self::shutdown`] has already been
    /// called.
    pub async fn write_all(&mut self, mut bytes: &[u8]) -> io::Result<()> {
        while !bytes.is_empty() {
            let len = poll_fn(|cx| self.0.poll_write(cx, bytes)).await?;
            bytes = &bytes[len..];
        }
        Ok(())
    }

    /// Tells the other end of the connection that this end will send no more bytes.
    ///
    /// Errors: those of [`Self::write_all`].
    pub fn shutdown(&mut self) -> io::Result<()> {
        let now = self.0.net.now();
        let mut inner = locked(&self.0.net.inner);
        self.0.usable(&mut inner)?;
        inner.finish(now, self.0.connection, self.0.side);
        Ok(())
    }
}
