//! Tests boot failures: the node must report the right error and close all its sockets.

use std::future::{pending, ready};
use std::io;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::sync::Weak;

use clock::{Duration, Instant, Now, WallTime};
use futures_util::future::BoxFuture;

use super::*;
use crate::env::disk::Commit;
use crate::env::net::Stream;
use crate::env::runtime::{AsyncRuntime as _, Runtime};
use crate::peer::CookieKey;
use crate::storage::faulty_disk::TornDisk;
use crate::storage::{Batch, Database};

const HERE: SocketAddr = SocketAddr::V4(SocketAddrV4::new(Ipv4Addr::LOCALHOST, 6_369));

/// A mock listener that never receives a connection.
struct Quiet {
    _open: Arc<()>,
}

impl Listener for Quiet {
    fn accept(&mut self) -> BoxFuture<'_, io::Result<(Box<dyn Stream>, SocketAddr)>> {
        Box::pin(async move { pending().await })
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(HERE)
    }
}

#[derive(Clone)]
struct Inline(Arc<Database>);

impl Disk for Inline {
    fn commit(&self, batch: Batch) -> Commit {
        Box::pin(ready(self.0.commit_one(batch)))
    }

    fn database(&self) -> &Database {
        &self.0
    }

    fn free_bytes(&self) -> Option<u64> {
        None
    }
}

/// A mock I/O environment (`World`) for a single node without peers. In this mock, writing the file
/// that records a pending membership change always fails.
#[derive(Clone)]
struct Lonely {
    node_key: Vec<u8>,
    /// A weak reference to each listener that was ever opened. Closing a listener drops the only
    /// strong reference, so a test can use the `Weak` to check whether the listener is still open.
    listeners: Arc<Mutex<Vec<Weak<()>>>>,
}

impl World for Lonely {
    fn now(&self) -> Now {
        Now { instant: Instant::from_secs(1), wall: WallTime::UNIX_EPOCH }
    }

    fn sleep_until(&self, _: Instant) -> BoxFuture<'_, ()> {
        Box::pin(async move { pending().await })
    }

    fn seed(&self) -> [u8; 32] {
        [7; 32]
    }

    fn bind_datagrams(&self, _: SocketAddr) -> BoxFuture<'_, io::Result<Arc<dyn Datagrams>>> {
        Box::pin(async move { Err(io::ErrorKind::Unsupported.into()) })
    }

    fn bind_listener(&self, _: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Listener>>> {
        Box::pin(async move {
            let open = Arc::new(());
            self.listeners.lock().unwrap().push(Arc::downgrade(&open));
            Ok(Box::new(Quiet { _open: open }) as _)
        })
    }

    fn resolve<'a>(&'a self, _: &'a str) -> BoxFuture<'a, io::Result<Vec<SocketAddr>>> {
        Box::pin(async move { Err(io::ErrorKind::Unsupported.into()) })
    }

    fn connect(&self, _: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Stream>>> {
        Box::pin(async move { Err(io::ErrorKind::Unsupported.into()) })
    }

    fn read_state_file(&self, what: StateFile) -> io::Result<Option<Zeroizing<Vec<u8>>>> {
        Ok((what == StateFile::NodeKey).then(|| Zeroizing::new(self.node_key.clone())))
    }

    fn write_state_file(&self, what: StateFile, _: Option<&[u8]>) -> io::Result<()> {
        if what == StateFile::Intent { Err(io::ErrorKind::StorageFull.into()) } else { Ok(()) }
    }
}

fn peer_settings(bootstrap_mode: BootstrapMode) -> PeerSettings {
    PeerSettings {
        listen: vec![HERE],
        name: "tern@here".to_owned(),
        address: "here:6369".to_owned(),
        cookie: CookieKey::new([0; 32]),
        bootstrap_mode,
        discovery: DiscoveryHandle::default(),
        region: String::new(),
    }
}

/// Tries to boot a node whose identity key is `key_bytes` bytes long, and expects the boot to fail.
/// Returns the mock `World` that was used, and the boot error.
async fn fail(key_bytes: usize) -> (Lonely, StartError) {
    let world = Lonely { node_key: vec![3; key_bytes], listeners: Arc::default() };
    let disk = Inline(Arc::new(Database::open(TornDisk::default()).unwrap()));
    let settings = Settings {
        gateways: Vec::new(),
        mqtt: Vec::new(),
        connections_max: 1,
        stations: crate::service::StationListeners::default(),
        peers: peer_settings(BootstrapMode::Alone),
        node: Box::new(|_| unreachable!("the start fails earlier")),
        raft: crate::raft::Settings::default(),
        history: None,
    };
    match start(Arc::new(world.clone()), Arc::new(disk), settings).await {
        Ok(_) => panic!("the node has started"),
        Err(error) => (world, error),
    }
}

#[test]
fn a_node_key_of_the_wrong_length_is_not_called_a_missing_data_key() {
    let (_, error) = Runtime::run(fail(31));
    assert!(matches!(error, StartError::Bootstrap(BootstrapError::NodeKey(31))), "{error}");
    assert!(error.to_string().starts_with("the key of this node (node.key) has 31 bytes"));
}

#[test]
fn a_start_that_fails_late_closes_the_listener_for_other_nodes() {
    Runtime::run(async {
        let (world, error) = fail(32).await;
        assert!(matches!(error, StartError::Bootstrap(BootstrapError::StateFile(_))), "{error}");
        let is_open = || {
            let listeners = world.listeners.lock().unwrap();
            assert_eq!(listeners.len(), 1);
            listeners[0].strong_count() > 0
        };
        let closed = async {
            while is_open() {
                Runtime::sleep(Duration::from_millis(1)).await;
            }
        };
        Runtime::timeout(Duration::from_secs(10), closed).await.unwrap();
    });
}

/// A node's very first `Hello` message must include the hash of its seed list. Nodes create a
/// cluster together only if their seed lists have the same hash.
#[test]
fn the_very_first_greeting_tells_how_the_node_finds_its_cluster() {
    Runtime::run(async {
        let world: Arc<dyn World> =
            Arc::new(Lonely { node_key: vec![3; 32], listeners: Arc::default() });
        let disk = Inline(Arc::new(Database::open(TornDisk::default()).unwrap()));
        let found = examine(&disk).await.unwrap();
        let all: Vec<PeerAddress> = vec!["here:1".parse().unwrap(), "there:1".parse().unwrap()];
        let hello = |bootstrap_mode| {
            create_peers(&world, &peer_settings(bootstrap_mode), &all[0], &found).unwrap().hello()
        };
        assert!(hello(BootstrapMode::Seeds(all.clone())).seeds.is_some());
        assert!(hello(BootstrapMode::Join(all.clone())).joining);
    });
}
