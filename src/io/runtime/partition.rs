//! Simulates a network partition that isolates one node, for `tern demo --split`. All nodes run in
//! this process and use real sockets.
//!
//! To simulate the partition, the node that opened a peer connection stops reading from it and
//! writing to it. The node that accepted the connection does not need to do anything. While a node
//! is isolated, its peer connections carry no data, and new peer connections cannot be established.
//! Existing connections are not closed. As with an unplugged cable, the nodes get no error and can
//! only detect the partition through timeouts. The partition does not affect the isolated node's
//! traffic with gateways and MQTT clients.

use std::net::SocketAddr;

use tokio::sync::watch;

/// Determines which node, if any, is isolated. At first, all nodes can reach each other.
#[derive(Debug, Default)]
pub struct Partition(watch::Sender<Option<SocketAddr>>);

impl Partition {
    /// Isolates the node that has the given peer address from all other nodes. Passing `None` heals
    /// the partition.
    pub fn isolate(&self, node: Option<SocketAddr>) {
        self.0.send_replace(node);
    }

    /// Returns the filter for the node whose peer address is `own`.
    pub fn filter(&self, own: SocketAddr) -> LinkFilter {
        LinkFilter { own, isolated: self.0.subscribe() }
    }
}

/// Subjects the peer connections that one node opens to a [`Partition`].
#[derive(Clone, Debug)]
pub struct LinkFilter {
    own: SocketAddr,
    isolated: watch::Receiver<Option<SocketAddr>>,
}

impl LinkFilter {
    pub(crate) fn link_to(&self, peer: SocketAddr) -> Link {
        Link { ends: [self.own, peer], isolated: self.isolated.clone() }
    }
}

/// Tracks whether the partition blocks an outgoing peer connection.
#[derive(Clone, Debug)]
pub(crate) struct Link {
    ends: [SocketAddr; 2],
    isolated: watch::Receiver<Option<SocketAddr>>,
}

impl Link {
    /// Waits until neither end of the connection is isolated.
    pub(crate) async fn up(&mut self) {
        let ends = self.ends;
        // An error means that the `Partition` has been dropped, so the change can never happen.
        if self.isolated.wait_for(|node| !is_among(*node, ends)).await.is_err() {
            std::future::pending::<()>().await;
        }
    }

    /// Returns whether an end of the connection is isolated.
    pub(crate) fn is_down(&self) -> bool {
        is_among(*self.isolated.borrow(), self.ends)
    }
}

fn is_among(node: Option<SocketAddr>, ends: [SocketAddr; 2]) -> bool {
    node.is_some_and(|node| ends.contains(&node))
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;
    use std::time::Duration;

    use bytes::BytesMut;
    use host::env::net::{Reader, Writer};
    use host::env::world::World;
    use tokio::time::timeout;

    use super::*;
    use crate::world::RealWorld;

    const SOON: Duration = Duration::from_millis(50);

    /// Sends a byte in each direction.
    async fn echo(
        near: (&mut Box<dyn Reader>, &mut Box<dyn Writer>),
        far: &mut (Box<dyn Reader>, Box<dyn Writer>),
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
        let partition = Partition::default();
        let world = RealWorld::without_folder().with_link_filter(partition.filter(own));
        let mut listener = world.bind_listener(any).await.unwrap();
        let other = listener.local_addr().unwrap();
        let (mut reader, mut writer) = world.connect(other).await.unwrap().split();
        let mut far = listener.accept().await.unwrap().0.split();
        echo((&mut reader, &mut writer), &mut far).await;
        for cut in [own, other] {
            partition.isolate(Some(cut));
            let mut buffer = BytesMut::new();
            assert!(timeout(SOON, writer.write_all(b"x")).await.is_err());
            far.1.write_all(b"c").await.unwrap();
            assert!(timeout(SOON, reader.read(&mut buffer, 1)).await.is_err());
            assert!(timeout(SOON, world.connect(other)).await.is_err());
            partition.isolate(None);
            assert_eq!(reader.read(&mut buffer, 1).await.unwrap(), 1);
            assert_eq!(&buffer[..], b"c");
            echo((&mut reader, &mut writer), &mut far).await;
        }
        partition.isolate(Some(any));
        echo((&mut reader, &mut writer), &mut far).await;
    }
}
