//! Gives a node access to its simulated hardware. The `host` crate accesses the network, the disk
//! and the clocks through the `World` trait, which [`NodeWorld`] implements.
//!
//! This module only forwards calls to the simulated hardware. The module [`crate::net`] provides
//! the sockets, and [`crate::clocks`] provides the time. The `store` module runs the node's
//! database on a simulated disk (see [`crate::disk`]). Each node gets its random numbers from its
//! own random generator.

mod sockets;
mod store;

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use backend_interfaces::HttpAnswer;
use clock::{Instant, Now};
use futures_util::future::BoxFuture;
use host::alerts::{self, Notification};
use host::env::net::{Datagrams, Listener, Stream};
use host::env::world::{HistoryStep, StateFile, World};
use integration::backend_post::Post;
use madsim::task::NodeId;
use zeroize::Zeroizing;

use ::store::alerts::AlertChannel;
use ::store::{Reply, RequestId, State};
use host::integrations::Connector;
use host::raft::Entry;
use host::storage::HistoryMedium;

pub use store::{Store, WriteObserver};

use crate::clocks::Clocks;
use crate::disk::Disk;
use crate::net::{TcpListener, TcpStream, UdpSocket};
use crate::rng::{Rng, Seed};
use crate::runtime::{Sleep, locked};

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

/// Observes a node's history and its notifications. An observer must not call back into the node.
pub trait Onlooker: Send + Sync + std::fmt::Debug {
    /// Called with the argument of [`World::history_stepped`].
    fn history_stepped(&self, step: HistoryStep<'_>);

    /// Called when the node has deleted the file of its history.
    fn history_deleted(&self);

    /// Called when the node sends a notification, which always arrives.
    fn notified(&self, notification: &Notification);
}

/// Stands in for the targets of integrations, and for the scripts of payload codecs.
pub trait Applications: Connector + std::fmt::Debug {
    /// Called with the arguments of [`World::run_script`].
    fn run_script(&self, job: codec::Job, done: Box<dyn FnOnce(codec::Report) + Send>);
}

/// The way from one node to the simulated join server, or to the roaming partner.
pub trait BackendLink: Send + Sync + std::fmt::Debug {
    /// Called with the body of [`World::post_message`].
    fn post(&self, body: Vec<u8>) -> BoxFuture<'_, Result<HttpAnswer, String>>;
}

/// The content of each file that a node keeps beside its database.
pub type StateFiles = BTreeMap<StateFile, Vec<u8>>;

/// How long a problem must last before a simulated node raises an alert.
const ALERT_DELAY: Duration = Duration::from_secs(9);

/// Implements the trait `World` for one simulated node. The same instance is reused when the node
/// restarts.
#[derive(Clone, Debug)]
pub struct NodeWorld {
    node: NodeId,
    clocks: Arc<Clocks>,
    seeds: Arc<Mutex<Rng>>,
    /// Small values that the node stores outside its database. Examples are the node's private key
    /// and the key that encrypts secrets in the database. This data survives a restart of the node.
    state_files: Arc<Mutex<StateFiles>>,
    apply_observer: Option<Arc<dyn ApplyObserver>>,
    onlooker: Option<Arc<dyn Onlooker>>,
    /// The handle to the history's file; `None` if the history lies in memory.
    history_disk: Option<Disk>,
    has_alerts: bool,
    applications: Option<Arc<dyn Applications>>,
    /// Each with the beginning of its URL.
    backend_links: Vec<(&'static str, Arc<dyn BackendLink>)>,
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
            onlooker: None,
            history_disk: None,
            has_alerts: false,
            applications: None,
            backend_links: Vec::new(),
        }
    }

    /// Adds an [`Onlooker`].
    #[must_use]
    pub fn watched_by(self, onlooker: Arc<dyn Onlooker>) -> Self {
        Self { onlooker: Some(onlooker), ..self }
    }

    /// Gives the history a file on this disk.
    #[must_use]
    pub fn with_history_on(self, disk: Option<&Disk>) -> Self {
        Self { history_disk: disk.map(Disk::history), ..self }
    }

    /// Switches alerts on or off. Their notifications go to the [`Onlooker`], as mail.
    #[must_use]
    pub fn with_alerts(self, has_alerts: bool) -> Self {
        Self { has_alerts, ..self }
    }

    /// Without [`Applications`], the node serves no integration and runs no script.
    #[must_use]
    pub fn with_applications(self, applications: Option<Arc<dyn Applications>>) -> Self {
        Self { applications, ..self }
    }

    /// Lets the node reach a join server or a roaming partner.
    #[must_use]
    pub fn with_backends(self, links: Vec<(&'static str, Arc<dyn BackendLink>)>) -> Self {
        Self { backend_links: links, ..self }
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

    /// Returns a clone that reports to no [`ApplyObserver`] and no [`Onlooker`].
    #[must_use]
    pub fn unseen(&self) -> Self {
        Self { apply_observer: None, onlooker: None, applications: None, ..self.clone() }
    }

    /// Deletes all data that the node has stored outside its database, such as its cryptographic
    /// keys.
    pub fn forget(&self) {
        locked(&self.state_files).clear();
    }

    /// Returns a copy of the files that lie beside the node's database.
    pub fn copy_state_files(&self) -> StateFiles {
        locked(&self.state_files).clone()
    }

    /// Replaces the files that lie beside the node's database.
    pub fn restore_state_files(&self, copy: StateFiles) {
        *locked(&self.state_files) = copy;
    }
}

impl World for NodeWorld {
    fn now(&self) -> Now {
        let monotonic = self.clocks.monotonic(self.node).as_micros();
        let micros = u64::try_from(monotonic).unwrap_or(u64::MAX);
        Now { instant: Instant::from_micros(micros), wall: self.clocks.wall(self.node) }
    }

    fn sleep_until(&self, at: Instant) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            if self.now().instant < at {
                Sleep::until_on(self.node, Duration::from_micros(at.as_micros())).await;
            }
        })
    }

    fn seed(&self) -> [u8; 32] {
        let mut seed = [0; 32];
        locked(&self.seeds).fill(&mut seed);
        seed
    }

    fn bind_datagrams(&self, address: SocketAddr) -> BoxFuture<'_, io::Result<Arc<dyn Datagrams>>> {
        Box::pin(async move { Ok(Arc::new(UdpSocket::bind(address)?) as _) })
    }

    fn bind_listener(&self, address: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Listener>>> {
        Box::pin(async move { Ok(Box::new(TcpListener::bind(address)?) as _) })
    }

    fn resolve<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Vec<SocketAddr>>> {
        Box::pin(async move {
            let parsed = address.parse().map_err(|_| io::ErrorKind::InvalidInput)?;
            Ok(vec![parsed])
        })
    }

    fn connect(&self, address: SocketAddr) -> BoxFuture<'_, io::Result<Box<dyn Stream>>> {
        Box::pin(async move { Ok(Box::new(TcpStream::connect(address).await?) as _) })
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

    fn history_file(&self) -> Option<Arc<dyn HistoryMedium>> {
        let disk = store::ProcessDisk::new(self.history_disk.as_ref()?);
        Some(Arc::new(disk.watched_by(self.onlooker.clone())))
    }

    fn history_synced(&self) -> BoxFuture<'_, io::Result<()>> {
        Box::pin(async move {
            let Some(disk) = &self.history_disk else { return Ok(()) };
            disk.flush().await
        })
    }

    fn history_stepped(&self, step: HistoryStep<'_>) {
        if let Some(onlooker) = &self.onlooker {
            onlooker.history_stepped(step);
        }
    }

    fn alert_settings(&self) -> Option<alerts::Settings> {
        self.has_alerts.then(|| alerts::Settings {
            delay: ALERT_DELAY,
            targets: [(AlertChannel::Mail, "the operator".to_owned())].into(),
            mails_tenants: true,
            ..alerts::Settings::default()
        })
    }

    fn notify<'a>(
        &'a self,
        _: AlertChannel,
        notification: &'a Notification,
    ) -> BoxFuture<'a, Result<alerts::Sent, String>> {
        Box::pin(async move {
            if let Some(onlooker) = &self.onlooker {
                onlooker.notified(notification);
            }
            Ok(alerts::Sent::default())
        })
    }

    fn integration_connector(&self) -> Option<Arc<dyn Connector>> {
        Some(self.applications.clone()?)
    }

    fn post_message(&self, post: Post) -> BoxFuture<'_, Result<HttpAnswer, String>> {
        Box::pin(async move {
            let mut links = self.backend_links.iter();
            let link = links.find(|(url, _)| post.target.url.starts_with(url));
            link.ok_or("there is no route")?.1.post(post.body).await
        })
    }

    fn run_script(&self, job: codec::Job, done: Box<dyn FnOnce(codec::Report) + Send>) {
        match &self.applications {
            Some(applications) => applications.run_script(job, done),
            None => done(codec::Report::failed("this scenario runs no scripts")),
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
