//! Implements the socket traits of the crate `host` with the sockets of the simulated network.

use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::task::{Context, Poll, ready};

use bytes::BytesMut;
use futures_util::future::BoxFuture;
use host::env::net::{Arrival, Datagrams, Listener, Reader, Stream, Writer};

use crate::net::{TcpListener, TcpReader, TcpStream, TcpWriter, UdpSocket};

impl Datagrams for UdpSocket {
    fn poll_recv(&self, context: &mut Context<'_>, buffer: &mut [u8]) -> Poll<io::Result<Arrival>> {
        let (payload, from, waited) = ready!(pin!(self.recv_with_wait()).poll(context))?;
        let length = payload.len().min(buffer.len());
        buffer[..length].copy_from_slice(&payload[..length]);
        Poll::Ready(Ok(Arrival { length, from, waited }))
    }

    fn try_send(&self, to: SocketAddr, datagram: &[u8]) -> io::Result<()> {
        self.send_to(to, datagram)
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(Self::local_addr(self))
    }
}

impl Listener for TcpListener {
    fn accept(&mut self) -> BoxFuture<'_, io::Result<(Box<dyn Stream>, SocketAddr)>> {
        Box::pin(async move {
            let (stream, peer) = Self::accept(self).await?;
            Ok((Box::new(stream) as _, peer))
        })
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(Self::local_addr(self))
    }
}

impl Stream for TcpStream {
    fn split(self: Box<Self>) -> (Box<dyn Reader>, Box<dyn Writer>) {
        let (reader, writer) = Self::split(*self);
        (Box::new(reader), Box::new(writer))
    }
}

impl Reader for TcpReader {
    fn poll_read(
        &mut self,
        context: &mut Context<'_>,
        buffer: &mut BytesMut,
        limit: usize,
    ) -> Poll<io::Result<usize>> {
        let bytes = ready!(pin!(self.read(limit)).poll(context))?;
        buffer.extend_from_slice(&bytes);
        Poll::Ready(Ok(bytes.len()))
    }
}

impl Writer for TcpWriter {
    fn write_all<'a>(&'a mut self, bytes: &'a [u8]) -> BoxFuture<'a, io::Result<()>> {
        Box::pin(Self::write_all(self, bytes))
    }

    fn shutdown(&mut self) -> BoxFuture<'_, io::Result<()>> {
        Box::pin(async move { Self::shutdown(self) })
    }
}
