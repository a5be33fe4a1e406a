//! Finds running nodes of the cluster from whose data another cluster was made. Both clusters would
//! serve the same devices, and would eventually use the same downlink counter values.

use std::sync::{Arc, Mutex, PoisonError};

use cluster::identity::NodeKey;
use futures_util::future::join_all;
use store::Id;
use zeroize::Zeroizing;

use crate::message::peer::{Hello, VERSIONS};
use crate::peer::noise::Identity;
use crate::peer::{CookieKey, Peers};
use crate::world::World;

/// A running node of the cluster that [`find_member`] has searched for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Relative {
    /// Name of the node, in the form `name@host`.
    pub name: String,
    /// Address at which the node has answered.
    pub address: String,
}

/// Searches the given addresses for a node of the cluster `cluster`. The caller needs neither a
/// cluster nor a storage.
///
/// * `cookie`: the key that is derived from the cluster's cookie. Nodes with another cookie do not
///   answer.
/// * Returns the first node that belongs to `cluster`. The search takes a few seconds if a machine
///   does not answer.
pub async fn find_member<W: World>(
    world: &W,
    cookie: CookieKey,
    cluster: Id,
    addresses: &[String],
) -> Option<Relative> {
    let hello = Hello {
        versions: VERSIONS,
        cluster: None,
        raft_id: None,
        boot: 0,
        name: "restore@localhost".to_owned(),
        address: String::new(),
        feature_level: store::limits::FEATURE_LEVEL,
        seeds: None,
        members: 0,
        devices: 0,
        joining: false,
        region: None,
        started: world.now().wall.unix_micros(),
        connection: None,
        to: None,
        reach: None,
        doubtful: false,
        parent: None,
        posture: None,
    };
    // Use a new identity key, so that no node mistakes the caller for a member.
    let identity = Identity::new(Zeroizing::new(world.seed()));
    let peers = Peers::new(world.clone(), identity, cookie, hello);
    let looked = join_all(addresses.iter().map(|address| async {
        let dialled = peers.dial(address, None).await.ok()?;
        let hello = Arc::clone(&dialled.hello);
        let address = address.clone();
        let is_relative = hello.cluster == Some(cluster) || hello.parent == Some(cluster);
        is_relative.then(|| Relative { name: hello.name.clone(), address })
    }));
    let found = looked.await.into_iter().flatten().next();
    peers.close();
    found
}

/// A running node of a related cluster that serves the same devices, if this node has met one.
#[derive(Debug, Default)]
pub(crate) struct Kin(Mutex<Option<(NodeKey, String)>>);

impl Kin {
    /// Sets the identity key and the name of the met node; `None` if the node is no longer a
    /// danger.
    pub(crate) fn set(&self, met: Option<(NodeKey, String)>) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = met;
    }

    /// Returns the identity key and the name of the met node.
    pub(crate) fn met(&self) -> Option<(NodeKey, String)> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Returns the reason why this node serves no gateways, with advice for the operator. Returns
    /// `None` if this node has met no node of a related cluster.
    pub(crate) fn warning(&self) -> Option<String> {
        let (_, name) = self.met()?;
        Some(format!(
            "{name} runs in the cluster from which this one was made, and both would serve the \
             same devices, so this node serves no gateways. If that cluster shall live, let this \
             node return to it: `tern cluster join {name} --discard-local`. If this one shall \
             live, stop {name} for good, or let it join this cluster with an empty storage; then \
             `tern cluster standalone`"
        ))
    }
}
