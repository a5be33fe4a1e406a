//! Tests boot failures: the node must report the right error and close all its sockets.

use std::future::{Ready, pending, ready};
use std::io;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::sync::Weak;

use bytes::BytesMut;
use clock::{Duration, Instant, Now, WallTime};
use openraft_rt_tokio::TokioRuntime;

use super::*;
use crate::env::net::{Reader, Stream, Writer};
use crate::env::runtime::AsyncRuntime as _;
use crate::peer::CookieKey;
use crate::storage::faulty_disk::TornDisk;
use crate::storage::{Batch, Database};

const HERE: SocketAddr = SocketAddr::V4(SocketAddrV4::new(Ipv4Addr::LOCALHOST, 6_369));

/// A socket type for tests that never open a socket.
enum Never {}

impl Datagrams for Never {
    async fn recv(&self, _: &mut [u8]) -> io::Result<crate::env::net::Arrival> {
        match *self {}
    }

    fn try_send(&self, _: SocketAddr, _: &[u8]) -> io::Result<()> {
        match *self {}
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        match *self {}
    }
}

impl Stream for Never {
    type Reader = Self;
    type Writer = Self;

    fn split(self) -> (Self, Self) {
        match self {}
    }
}

impl Reader for Never {
    async fn read(&mut self, _: &mut BytesMut, _: usize) -> io::Result<usize> {
        match *self {}
    }
}

impl Writer for Never {
    async fn write_all(&mut self, _: &[u8]) -> io::Result<()> {
        match *self {}
    }

    async fn shutdown(&mut self) -> io::Result<()> {
        match *self {}
    }
}

/// A mock listener that never receives a connection.
struct Quiet {
    _open: Arc<()>,
}

impl Listener for Quiet {
    type Stream = Never;

    async fn accept(&mut self) -> io::Result<(Never, SocketAddr)> {
        pending().await
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(HERE)
    }
}

#[derive(Clone)]
struct Inline(Arc<Database>);

impl Disk for Inline {
    type Commit = Ready<Result<(), StorageError>>;

    fn commit(&self, batch: Batch) -> Self::Commit {
        ready(self.0.commit_one(batch))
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
    type Runtime = TokioRuntime;
    type Datagrams = Never;
    type Listener = Quiet;
    type Disk = Inline;

    fn now(&self) -> Now {
        Now { instant: Instant::from_secs(1), wall: WallTime::UNIX_EPOCH }
    }

    async fn sleep_until(&self, _: Instant) {
        pending().await
    }

    fn seed(&self) -> [u8; 32] {
        [7; 32]
    }

    async fn bind_datagrams(&self, _: SocketAddr) -> io::Result<Never> {
        Err(io::ErrorKind::Unsupported.into())
    }

    async fn bind_listener(&self, _: SocketAddr) -> io::Result<Quiet> {
        let open = Arc::new(());
        self.listeners.lock().unwrap().push(Arc::downgrade(&open));
        Ok(Quiet { _open: open })
    }

    async fn resolve(&self, _: &str) -> io::Result<Vec<SocketAddr>> {
        Err(io::ErrorKind::Unsupported.into())
    }

    async fn connect(&self, _: SocketAddr) -> io::Result<Never> {
        Err(io::ErrorKind::Unsupported.into())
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
    match start(world.clone(), disk, settings).await {
        Ok(_) => panic!("the node has started"),
        Err(error) => (world, error),
    }
}

#[test]
fn a_node_key_of_the_wrong_length_is_not_called_a_missing_data_key() {
    let (_, error) = TokioRuntime::run(fail(31));
    assert!(matches!(error, StartError::Bootstrap(BootstrapError::NodeKey(31))), "{error}");
    assert!(error.to_string().starts_with("the key of this node (node.key) has 31 bytes"));
}

#[test]
fn a_start_that_fails_late_closes_the_listener_for_other_nodes() {
    TokioRuntime::run(async {
        let (world, error) = fail(32).await;
        assert!(matches!(error, StartError::Bootstrap(BootstrapError::StateFile(_))), "{error}");
        let is_open = || {
            let listeners = world.listeners.lock().unwrap();
            assert_eq!(listeners.len(), 1);
            listeners[0].strong_count() > 0
        };
        let closed = async {
            while is_open() {
                TokioRuntime::sleep(Duration::from_millis(1)).await;
            }
        };
        TokioRuntime::timeout(Duration::from_secs(10), closed).await.unwrap();
    });
}

/// A node's very first `Hello` message must include the hash of its seed list. Nodes create a
/// cluster together only if their seed lists have the same hash.
#[test]
fn the_very_first_greeting_tells_how_the_node_finds_its_cluster() {
    TokioRuntime::run(async {
        let world = Lonely { node_key: vec![3; 32], listeners: Arc::default() };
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
