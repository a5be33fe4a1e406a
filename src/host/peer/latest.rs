//! Keeps only the latest connection of each link open.
//!
//! A node can replace a connection and send newer messages over the new one. The network can still
//! deliver messages of the replaced connection. If old connections stayed open, an old proposal
//! could be decided after newer ones.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use cluster::identity::NodeKey;

use super::door::Caller;
use crate::runtime::{AsyncRuntime, OnceRx, OnceTx, OneshotSender, once};

/// Identifies a link: key of the other node, start time of its process, and link number within this
/// process.
type Name = (NodeKey, i64, u64);

/// The number of each link's latest connection, and the channel that ends this connection.
type Connections<R> = BTreeMap<Name, (u64, OnceTx<R, ()>)>;

/// The latest connection of each link from another node to this node.
pub(super) struct Latest<R: AsyncRuntime>(Arc<Mutex<Connections<R>>>);

impl<R: AsyncRuntime> Latest<R> {
    pub(super) fn new() -> Self {
        Self(Arc::default())
    }

    fn all(&self) -> MutexGuard<'_, Connections<R>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds a connection, and ends the earlier connection of the same link.
    ///
    /// * Returns a channel that signals the end of the connection, and a guard. The caller keeps
    ///   the guard while the connection is open. Returns `None` if a newer connection of the link
    ///   is already registered.
    pub(super) fn enter(&self, caller: &Caller) -> Option<(OnceRx<R, ()>, Open<R>)> {
        let (end, ending) = once::<R, ()>();
        let Some((link, number)) = caller.hello.connection else {
            return Some((ending, Open::Unnumbered { _end: end }));
        };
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
        Some((ending, Open::Numbered { latest, name, number }))
    }
}

/// A guard for an open connection.
pub(super) enum Open<R: AsyncRuntime> {
    /// The other node's version does not number its connections, so a later connection cannot
    /// replace this one.
    Unnumbered {
        _end: OnceTx<R, ()>,
    },
    Numbered {
        latest: Latest<R>,
        name: Name,
        number: u64,
    },
}

impl<R: AsyncRuntime> Drop for Open<R> {
    fn drop(&mut self) {
        if let Self::Numbered { latest, name, number } = self {
            let mut all = latest.all();
            if all.get(name).is_some_and(|(newest, _)| newest == number) {
                all.remove(name);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use openraft_rt_tokio::TokioRuntime;

    use super::*;
    use crate::message::peer::{Hello, VERSIONS};

    fn caller(started: i64, connection: Option<(u64, u64)>) -> Caller {
        let hello = Hello {
            versions: VERSIONS,
            cluster: None,
            raft_id: None,
            boot: 1,
            name: "n2@h".to_owned(),
            address: "h:6369".to_owned(),
            feature_level: 1,
            seeds: None,
            members: 0,
            devices: 0,
            joining: false,
            started,
            connection,
            to: None,
            region: None,
            reach: None,
            doubtful: false,
            parent: None,
            posture: None,
        };
        Caller { key: NodeKey([2; 32]), hello: Arc::new(hello) }
    }

    #[tokio::test]
    async fn a_newer_connection_of_a_link_ends_the_one_before_and_no_other() {
        let latest = Latest::<TokioRuntime>::new();
        let (ended, first) = latest.enter(&caller(5, Some((0, 0)))).unwrap();
        let (mut other_link, _other) = latest.enter(&caller(5, Some((1, 0)))).unwrap();
        let (mut other_process, _process) = latest.enter(&caller(6, Some((0, 0)))).unwrap();
        let (mut unnumbered, _unnumbered) = latest.enter(&caller(5, None)).unwrap();
        let (mut newest, second) = latest.enter(&caller(5, Some((0, 1)))).unwrap();
        assert_eq!(ended.await, Ok(()));
        for open in [&mut other_link, &mut other_process, &mut unnumbered, &mut newest] {
            assert!(open.try_recv().is_err(), "it goes on");
        }
        // When the guard of the older connection is dropped, the newer connection must stay
        // registered.
        drop(first);
        assert!(latest.enter(&caller(5, Some((0, 0)))).is_none(), "it comes too late");
        drop(second);
        assert_eq!(latest.all().len(), 2);
    }
}
