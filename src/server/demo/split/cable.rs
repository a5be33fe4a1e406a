//! An implementation of the `World` trait that can simulate a network partition by isolating one
//! node. All nodes run in this process and use real sockets.
//!
//! To simulate the partition, the node that opened a peer connection stops reading from it and
//! writing to it. The node that accepted the connection does not need to do anything. While a node
//! is isolated, its peer connections carry no data, and new peer connections cannot be established.
//! Existing connections are not closed. As with an unplugged cable, the nodes get no error and can
//! only detect the partition through timeouts. The partition does not affect the isolated node's
//! traffic with gateways and MQTT clients.

use std::io;
use std::net::SocketAddr;

use bytes::BytesMut;
use clock::{Instant, Now};
use host::net::{Listener, Reader, Stream, Writer};
use host::world::{Kept, World};
use tokio::sync::watch;
use zeroize::Zeroizing;

use crate::disk::FileDisk;
use crate::doors::{TcpConnection, TcpListenerBound, TcpReader, TcpWriter};
use crate::udp::UdpSocketBound;
use crate::world::RealWorld;

/// Controls the simulated network partition: determines which node, if any, is isolated.
#[derive(Debug)]
pub(super) struct Switch(watch::Sender<Option<SocketAddr>>);

impl Switch {
    /// Creates a `Switch` in its initial state, in which all nodes can reach each other.
    pub(super) fn new() -> Self {
        Self(watch::Sender::new(None))
    }

    /// Isolates the node that has the given peer address from all other nodes. Passing `None` heals
    /// the partition.
    pub(super) fn cut(&self, node: Option<SocketAddr>) {
        self.0.send_replace(node);
    }

    /// Wraps a node's real I/O layer, so that this `Switch` can block the node's peer connections.
    /// `own` is the node's peer address.
    pub(super) fn world(&self, own: SocketAddr, real: RealWorld) -> CableWorld {
        CableWorld { real, own, cut: self.0.subscribe() }
    }
}

/// Tracks whether an outgoing peer connection is currently blocked by the simulated network
/// partition.
#[derive(Clone, Debug)]
struct Cable {
    ends: [SocketAddr; 2],
    cut: watch::Receiver<Option<SocketAddr>>,
}

impl Cable {
    /// Waits until neither end of the connection is isolated.
    async fn whole(&mut self) {
        self.wait(false).await;
    }

    /// Waits until the simulated network partition cuts this connection.
    async fn broken(&mut self) {
        self.wait(true).await;
    }

    async fn wait(&mut self, broken: bool) {
        let ends = self.ends;
        let is_so = |cut: &Option<SocketAddr>| cut.is_some_and(|cut| ends.contains(&cut)) == broken;
        // An error means that the demo has ended and has dropped the sending half of the channel.
        // The awaited network change can then never happen, so this function never returns.
        if self.cut.wait_for(is_so).await.is_err() {
            std::future::pending::<()>().await;
        }
    }
}

/// A wrapper around `RealWorld` that blocks connections to other nodes during a simulated network
/// partition.
#[derive(Clone, Debug)]
pub(super) struct CableWorld {
    real: RealWorld,
    own: SocketAddr,
    cut: watch::Receiver<Option<SocketAddr>>,
}

impl World for CableWorld {
    type Runtime = <RealWorld as World>::Runtime;
    type Datagrams = UdpSocketBound;
    type Listener = CableListener;
    type Disk = FileDisk;

    fn now(&self) -> Now {
        self.real.now()
    }

    async fn sleep_until(&self, at: Instant) {
        self.real.sleep_until(at).await;
    }

    fn seed(&self) -> [u8; 32] {
        self.real.seed()
    }

    async fn bind_datagrams(&self, address: SocketAddr) -> io::Result<UdpSocketBound> {
        self.real.bind_datagrams(address).await
    }

    async fn bind_listener(&self, address: SocketAddr) -> io::Result<CableListener> {
        self.real.bind_listener(address).await.map(CableListener)
    }

    async fn resolve(&self, address: &str) -> io::Result<Vec<SocketAddr>> {
        self.real.resolve(address).await
    }

    async fn connect(&self, address: SocketAddr) -> io::Result<CableStream> {
        let mut cable = Cable { ends: [self.own, address], cut: self.cut.clone() };
        cable.whole().await;
        let stream = self.real.connect(address).await?;
        Ok(CableStream { stream, cable: Some(cable) })
    }

    fn kept(&self, what: Kept) -> io::Result<Option<Zeroizing<Vec<u8>>>> {
        self.real.kept(what)
    }

    fn keep(&self, what: Kept, bytes: Option<&[u8]>) -> io::Result<()> {
        self.real.keep(what, bytes)
    }

    fn explain(&self, why: &str) {
        self.real.explain(why);
    }

    fn told_to_recover(&self) -> Option<bool> {
        self.real.told_to_recover()
    }
}

/// A TCP listener that accepts connections from other nodes or from MQTT clients.
#[derive(Debug)]
pub(super) struct CableListener(TcpListenerBound);

impl Listener for CableListener {
    type Stream = CableStream;

    async fn accept(&mut self) -> io::Result<(CableStream, SocketAddr)> {
        let (stream, peer) = self.0.accept().await?;
        Ok((CableStream { stream, cable: None }, peer))
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.0.local_addr()
    }
}

/// A TCP connection. Only outgoing connections have a `Cable`, which blocks traffic during a
/// simulated partition. An accepted connection needs no blocking, because the connecting node
/// already blocks the traffic in both directions.
#[derive(Debug)]
pub(super) struct CableStream {
    stream: TcpConnection,
    cable: Option<Cable>,
}

impl Stream for CableStream {
    type Reader = CableReader;
    type Writer = CableWriter;

    fn split(self) -> (CableReader, CableWriter) {
        let (reader, writer) = self.stream.split();
        (
            CableReader { reader, cable: self.cable.clone() },
            CableWriter { writer, cable: self.cable },
        )
    }
}

/// The read half of a connection.
#[derive(Debug)]
pub(super) struct CableReader {
    reader: TcpReader,
    cable: Option<Cable>,
}

impl Reader for CableReader {
    async fn read(&mut self, buffer: &mut BytesMut, limit: usize) -> io::Result<usize> {
        let Some(cable) = &mut self.cable else { return self.reader.read(buffer, limit).await };
        loop {
            cable.whole().await;
            tokio::select! {
                biased;
                () = cable.broken() => {}
                read = self.reader.read(buffer, limit) => return read,
            }
        }
    }
}

/// The write half of a connection.
#[derive(Debug)]
pub(super) struct CableWriter {
    writer: TcpWriter,
    cable: Option<Cable>,
}

impl Writer for CableWriter {
    async fn write_all(&mut self, bytes: &[u8]) -> io::Result<()> {
        if let Some(cable) = &mut self.cable {
            cable.whole().await;
        }
        self.writer.write_all(bytes).await
    }

    async fn shutdown(&mut self) -> io::Result<()> {
        self.writer.shutdown().await
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;
    use std::time::Duration;

    use tokio::time::timeout;

    use super::*;

    const SOON: Duration = Duration::from_millis(50);

    /// Sends a byte in each direction.
    async fn echo(
        near: (&mut CableReader, &mut CableWriter),
        far: &mut (CableReader, CableWriter),
    ) {
        let mut buffer = BytesMut::new();
        near.1.write_all(b"a").await.unwrap();
        assert_eq!(far.0.read(&mut buffer, 1).await.unwrap(), 1);
        far.1.write_all(b"b").await.unwrap();
        assert_eq!(near.0.read(&mut buffer, 1).await.unwrap(), 1);
        assert_eq!(&buffer[..], b"ab");
    }

    #[tokio::test]
    async fn a_cut_link_carries_nothing_and_then_goes_on() {
        let any = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        let own = SocketAddr::from((Ipv4Addr::LOCALHOST, 1));
        let switch = Switch::new();
        let world = switch.world(own, RealWorld::without_folder());
        let mut listener = world.bind_listener(any).await.unwrap();
        let other = listener.local_addr().unwrap();
        let (mut reader, mut writer) = world.connect(other).await.unwrap().split();
        let mut far = listener.accept().await.unwrap().0.split();
        echo((&mut reader, &mut writer), &mut far).await;
        for cut in [own, other] {
            switch.cut(Some(cut));
            let mut buffer = BytesMut::new();
            assert!(timeout(SOON, writer.write_all(b"x")).await.is_err());
            far.1.write_all(b"c").await.unwrap();
            assert!(timeout(SOON, reader.read(&mut buffer, 1)).await.is_err());
            assert!(timeout(SOON, world.connect(other)).await.is_err());
            switch.cut(None);
            assert_eq!(reader.read(&mut buffer, 1).await.unwrap(), 1);
            assert_eq!(&buffer[..], b"c");
            echo((&mut reader, &mut writer), &mut far).await;
        }
        switch.cut(Some(any));
        echo((&mut reader, &mut writer), &mut far).await;
    }
}
