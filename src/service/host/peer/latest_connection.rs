//! Closes a peer's previous TCP connection when the peer reconnects.
//!
//! A peer can replace a connection and send newer messages over the new connection. Meanwhile, the
//! network might deliver delayed messages on the old connection. Closing the old connection
//! discards the delayed messages. Otherwise, an old proposal could arrive late and be committed
//! after newer proposals.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use cluster::identity::NodeKey;

use super::acceptor::Caller;
use crate::env::runtime::{OnceRx, OnceTx, OneshotSender, once};

/// Identifies a peer link by the peer's identity key, the start time of the peer's process, and the
/// link's id within that process.
type LinkId = (NodeKey, i64, u64);

/// For each peer link, the sequence number of its latest TCP connection and a channel for closing
/// that connection.
type Connections = BTreeMap<LinkId, (u64, OnceTx<()>)>;

/// Tracks the newest incoming TCP connection for each peer link. A peer link is a peer's long-lived
/// channel to this node, and outlives any single TCP connection. Whenever the TCP connection fails,
/// the peer opens a new one.
pub(super) struct LatestConnections(Arc<Mutex<Connections>>);

impl LatestConnections {
    pub(super) fn new() -> Self {
        Self(Arc::default())
    }

    fn all(&self) -> MutexGuard<'_, Connections> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Registers a peer's new TCP connection, and closes the older connection that it replaces.
    ///
    /// * Returns a channel that signals when the connection must be closed, and a guard that keeps
    ///   the connection registered. The caller must hold the guard for as long as the connection is
    ///   open. Returns `None` if the peer has already replaced this connection with a newer
    ///   connection.
    pub(super) fn enter(&self, caller: &Caller) -> Option<(OnceRx<()>, Registration)> {
        let (end, ending) = once::<()>();
        let (link, number) = caller.hello.connection.unwrap_or_default();
        let name = (caller.key, caller.hello.started, link);
        let mut all = self.all();
        if all.get(&name).is_some_and(|(newest, _)| *newest >= number) {
            return None;
        }
        if let Some((_, before)) = all.insert(name, (number, end)) {
            before.send(()).ok();
        }
        drop(all);
        let latest = Self(Arc::clone(&self.0));
        Some((ending, Registration { latest, name, number }))
    }
}

/// A guard for an entry in the table of open connections. Dropping the guard removes the entry.
pub(super) struct Registration {
    latest: LatestConnections,
    name: LinkId,
    number: u64,
}

impl Drop for Registration {
    fn drop(&mut self) {
        let mut all = self.latest.all();
        if all.get(&self.name).is_some_and(|(newest, _)| *newest == self.number) {
            all.remove(&self.name);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;
    use crate::peer::message::{Hello, VERSIONS};

    fn caller(started: i64, connection: (u64, u64)) -> Caller {
        let hello = Hello {
            versions: VERSIONS,
            cluster: None,
            raft_id: None,
            boot: 1,
            name: "n2@h".to_owned(),
            address: "h:6369".to_owned(),
            feature_level: store::limits::FEATURE_LEVEL,
            seeds: None,
            members: 0,
            devices: 0,
            joining: false,
            started,
            connection: Some(connection),
            to: None,
            region: None,
            log_state: None,
            maybe_stale: false,
            parent: None,
            discovery_state: None,
            holds: None,
            origin: None,
            seeks: None,
        };
        Caller { key: NodeKey([2; 32]), hello: Arc::new(hello) }
    }

    #[tokio::test]
    async fn a_newer_connection_of_a_link_ends_the_one_before_and_no_other() {
        let latest = LatestConnections::new();
        let (ended, first) = latest.enter(&caller(5, (0, 0))).unwrap();
        let (mut other_link, _other) = latest.enter(&caller(5, (1, 0))).unwrap();
        let (mut other_process, _process) = latest.enter(&caller(6, (0, 0))).unwrap();
        let (mut newest, second) = latest.enter(&caller(5, (0, 1))).unwrap();
        assert_eq!(ended.await, Ok(()));
        for open in [&mut other_link, &mut other_process, &mut newest] {
            assert!(open.now_or_never().is_none(), "it goes on");
        }
        // When the guard of the older connection is dropped, the newer connection must stay
        // registered.
        drop(first);
        assert!(latest.enter(&caller(5, (0, 0))).is_none(), "it comes too late");
        drop(second);
        assert_eq!(latest.all().len(), 2);
    }
}
