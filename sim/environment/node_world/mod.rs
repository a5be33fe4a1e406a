//! Gives a node access to its simulated hardware. The `host` crate accesses the network, the disk
//! and the clocks through the `World` trait, which [`NodeWorld`] implements.
//!
//! This module only forwards calls to the simulated hardware. The module [`crate::net`] provides
//! the sockets, and [`crate::clocks`] provides the time. The [`store`] module runs the node's
//! database on a simulated disk (see [`crate::disk`]). Each node gets its random numbers from its
//! own random generator.

mod sockets;
mod store;

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use clock::{Instant, Now};
use host::env::world::{StateFile, World};
use madsim::task::NodeId;
use zeroize::Zeroizing;

use ::store::{Reply, RequestId, State};
use host::raft::Entry;

pub use store::{Store, WriteObserver};

use crate::clocks::Clocks;
use crate::net::{TcpListener, TcpStream, UdpSocket};
use crate::rng::{Rng, Seed};
use crate::runtime::{MadsimRuntime, Sleep, locked};

/// Observes the log entries that a node applies to its state. An observer must not call back into
/// the node.
pub trait ApplyObserver: Send + Sync + std::fmt::Debug {
    /// Called after the node has applied a log entry. This method receives the same arguments as
    /// [`World::applied`].
    fn applied(&self, entry: &Entry, replies: &[(RequestId, Reply)], state: &State);

    /// Called after the node has restored its state from a snapshot. The argument is the restored
    /// state, as in [`World::restored`].
    fn restored(&self, state: &State);
}

/// Implements the trait `World` for one simulated node. The same instance is reused when the node
/// restarts.
#[derive(Clone, Debug)]
pub struct NodeWorld {
    node: NodeId,
    clocks: Arc<Clocks>,
    seeds: Arc<Mutex<Rng>>,
    /// Small values that the node stores outside its database. Examples are the node's private key
    /// and the key that encrypts secrets in the database. This data survives a restart of the node.
    state_files: Arc<Mutex<BTreeMap<StateFile, Vec<u8>>>>,
    apply_observer: Option<Arc<dyn ApplyObserver>>,
}

impl NodeWorld {
    /// Creates the interface through which a node accesses its simulated network, clocks and random
    /// numbers. `name` is the node's name in the scenario.
    pub fn new(seed: Seed, node: NodeId, name: &str) -> Self {
        let seeds = seed.stream(&format!("node {name}"));
        Self {
            node,
            clocks: Clocks::current(),
            seeds: Arc::new(Mutex::new(seeds)),
            state_files: Arc::default(),
            apply_observer: None,
        }
    }

    /// Adds an [`ApplyObserver`], which observes the log entries that the node applies.
    #[must_use]
    pub fn overseen_by(self, apply_observer: Arc<dyn ApplyObserver>) -> Self {
        Self { apply_observer: Some(apply_observer), ..self }
    }

    /// Deletes the cluster's data key after the node has left the cluster. The node's identity key
    /// and the uplinks that are buffered on its disk are always preserved. If the caller passes
    /// `true`, the record of an unfinished membership change (`StateFile::Intent`) is preserved
    /// too.
    pub fn set_aside(&self, intent: bool) {
        let stays = |what: &StateFile| match what {
            StateFile::NodeKey | StateFile::Frames => true,
            StateFile::Intent => intent,
            StateFile::DataKey => false,
        };
        locked(&self.state_files).retain(|what, _| stays(what));
    }

    /// Returns a clone that does not report applied log entries to any observer
    /// ([`ApplyObserver`]).
    #[must_use]
    pub fn unseen(&self) -> Self {
        Self { apply_observer: None, ..self.clone() }
    }

    /// Deletes all data that the node has stored outside its database, such as its cryptographic
    /// keys.
    pub fn forget(&self) {
        locked(&self.state_files).clear();
    }
}

impl World for NodeWorld {
    type Runtime = MadsimRuntime;
    type Datagrams = UdpSocket;
    type Listener = TcpListener;
    type Disk = Store;

    fn now(&self) -> Now {
        let monotonic = self.clocks.monotonic(self.node).as_micros();
        let micros = u64::try_from(monotonic).unwrap_or(u64::MAX);
        Now { instant: Instant::from_micros(micros), wall: self.clocks.wall(self.node) }
    }

    async fn sleep_until(&self, at: Instant) {
        if self.now().instant < at {
            Sleep::until_on(self.node, Duration::from_micros(at.as_micros())).await;
        }
    }

    fn seed(&self) -> [u8; 32] {
        let mut seed = [0; 32];
        locked(&self.seeds).fill(&mut seed);
        seed
    }

    async fn bind_datagrams(&self, address: SocketAddr) -> io::Result<UdpSocket> {
        UdpSocket::bind(address)
    }

    async fn bind_listener(&self, address: SocketAddr) -> io::Result<TcpListener> {
        TcpListener::bind(address)
    }

    async fn resolve(&self, address: &str) -> io::Result<Vec<SocketAddr>> {
        let parsed = address.parse().map_err(|_| io::ErrorKind::InvalidInput)?;
        Ok(vec![parsed])
    }

    async fn connect(&self, address: SocketAddr) -> io::Result<TcpStream> {
        TcpStream::connect(address).await
    }

    fn applied(&self, entry: &Entry, replies: &[(RequestId, Reply)], state: &State) {
        if let Some(apply_observer) = &self.apply_observer {
            apply_observer.applied(entry, replies, state);
        }
    }

    fn restored(&self, state: &State) {
        if let Some(apply_observer) = &self.apply_observer {
            apply_observer.restored(state);
        }
    }

    fn read_state_file(&self, what: StateFile) -> io::Result<Option<Zeroizing<Vec<u8>>>> {
        Ok(locked(&self.state_files).get(&what).cloned().map(Zeroizing::new))
    }

    fn write_state_file(&self, what: StateFile, bytes: Option<&[u8]>) -> io::Result<()> {
        let mut files = locked(&self.state_files);
        match bytes {
            Some(bytes) => drop(files.insert(what, bytes.to_vec())),
            None => drop(files.remove(&what)),
        }
        Ok(())
    }
}
