//! Detects peers that must not be allowed to connect: clones of a running node, and members whose
//! storage was rolled back.
//!
//! Each identity key is meant to belong to exactly one node. If a data folder or a whole machine is
//! cloned, a second process can run with the same identity key. If two processes share a key, the
//! first to connect wins. This node rejects the second process for as long as the first stays
//! responsive. Even a higher boot counter does not let the second process replace the first.
//!
//! For each member, this node also remembers the highest values seen of the boot counter, the Raft
//! term and the acknowledged log position. These values never decrease in normal operation. If a
//! member's boot counter, term or log position goes backwards, its data folder has been rolled
//! back. This node rejects a member whose data folder has been rolled back. Raft is safe only if
//! members never lose log entries after acknowledging them.

use std::collections::BTreeMap;

use clock::Instant;
use cluster::identity::NodeKey;
use store::Id;

use super::link::SILENT_AFTER;
use crate::peer::message::Hello;
use crate::peer::message::log_state::LogState;

/// The error message used when a data folder has been copied and both copies are running. The full
/// message starts with the network addresses of the two nodes.
pub(crate) const TWO_PROCESSES: &str = "two processes run with one identity (a copied data \
                                        folder?): end one of them, and give it an empty data \
                                        folder";

/// Identifies one run of a node's process.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Process {
    boot: u64,
    started: i64,
    address: String,
}

/// A peer process that has connected to this node.
#[derive(Clone, Debug)]
struct LiveProcess {
    process: Process,
    /// Number of open connections from the process to this node.
    connections: usize,
    /// Time at which the process last sent data.
    received_at: Instant,
    /// The latest conflicting connection attempt, in which a second process used the same identity
    /// key. `None` if no other process has tried. The tuple holds the time at which the second
    /// process started, and the time at which it first tried to connect.
    duplicate: Option<(i64, Instant)>,
}

/// The highest boot counter and Raft position that this node has seen from a member. If the member
/// later reports a lower boot counter or an earlier Raft position, it has lost data.
#[derive(Clone, Debug, Default)]
struct HighWater {
    boot: u64,
    /// The process start time that the member reported together with the boot counter `boot`.
    /// `None` if this node has not received a `Hello` with this boot counter.
    started: Option<i64>,
    /// The highest Raft term and log position that the member has acknowledged to this node.
    log_state: LogState,
    /// Identifies which process sent the member's latest acknowledgement. A process is identified
    /// by the time at which it started. A `Hello` always reports the term and log position that the
    /// sender had at boot. When a running peer reconnects, its `Hello` still reports those
    /// boot-time values, although the peer might have acknowledged newer entries. This does not
    /// indicate data loss.
    confirmed_by: Option<i64>,
}

/// The reason why this node rejects a connection from a peer process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum ProcessRejection {
    /// Another running process already uses the same node identity key.
    Duplicate {
        why: String,
        /// True if this node is certain that two processes are running with the same identity key.
        /// The flag is set when the first process sends data after the second has tried to connect,
        /// which proves that both are alive. Until the first process sends data again, the second
        /// process might just be the same node after a restart.
        is_sure: bool,
    },
    /// The member has lost data that it is known to have stored earlier.
    RolledBack(String),
}

/// Tracks the peer processes from which this node has received a `Hello`. A peer's boot counter is
/// tracked separately for each cluster and raft id. Boot counters are therefore not compared across
/// a change of raft id or cluster.
#[derive(Debug, Default)]
pub(super) struct ProcessRegistry {
    living: BTreeMap<NodeKey, LiveProcess>,
    members: BTreeMap<(NodeKey, Id, u64), HighWater>,
}

impl Process {
    fn of(hello: &Hello) -> Self {
        Self { boot: hello.boot, started: hello.started, address: hello.address.clone() }
    }

    fn is(&self, hello: &Hello) -> bool {
        (self.boot, self.started) == (hello.boot, hello.started)
    }
}

impl HighWater {
    /// Checks whether a restarted peer has lost data. A peer has lost data if its `Hello` reports
    /// fewer boots, an older term or a shorter log than the peer had before. Returns a message that
    /// describes the data loss, or `None` if no loss is detected.
    fn lacks(&self, hello: &Hello) -> Option<String> {
        let Hello { boot, ref name, .. } = *hello;
        if boot < self.boot || (boot == self.boot && self.started.is_some()) {
            let known = self.boot;
            return Some(format!("start {known} of {name} is known, and this is start {boot}"));
        }
        let is_itself = self.confirmed_by == Some(hello.started);
        let log_state =
            hello.log_state.filter(|log_state| !is_itself && *log_state < self.log_state)?;
        let index = |log_state: LogState| log_state.last.map_or(0, |(_, index)| index);
        Some(format!(
            "{name} had confirmed term {} and the log up to entry {}, and now has term {} and \
             entry {}",
            self.log_state.term,
            index(self.log_state),
            log_state.term,
            index(log_state)
        ))
    }
}

impl ProcessRegistry {
    /// Checks whether two processes are using the same identity key. Returns the connected process
    /// that uses `key`. Returns `None` if that process is unresponsive, or is itself the sender of
    /// `hello`.
    fn other(&mut self, now: Instant, key: NodeKey, hello: &Hello) -> Option<&mut LiveProcess> {
        let living = self.living.get_mut(&key).filter(|living| !living.process.is(hello))?;
        (now.since(living.received_at) < SILENT_AFTER).then_some(living)
    }

    /// Returns whether the sender of `hello` is a duplicate, meaning that another live process is
    /// already using its identity key.
    pub(super) fn has_other(&mut self, now: Instant, key: NodeKey, hello: &Hello) -> bool {
        self.other(now, key, hello).is_some()
    }

    /// Decides whether to accept a connection, based on the peer's `Hello` message.
    pub(super) fn check_hello(
        &mut self,
        now: Instant,
        key: NodeKey,
        hello: &Hello,
    ) -> Result<(), ProcessRejection> {
        if let Some(living) = self.other(now, key, hello) {
            let rival = living.duplicate.filter(|(started, _)| *started == hello.started);
            let (_, since) = *living.duplicate.insert(rival.unwrap_or((hello.started, now)));
            let (is_sure, known) = (living.received_at > since, &living.process.address);
            let (name, address) = (&hello.name, &hello.address);
            let why = if is_sure {
                format!("{name} runs at {known}, and a process at {address}: {TWO_PROCESSES}")
            } else {
                format!("an earlier process of {name} at {known} has not ended yet")
            };
            return Err(ProcessRejection::Duplicate { why, is_sure });
        }
        let (Some(cluster), Some(raft_id)) = (hello.cluster, hello.raft_id) else { return Ok(()) };
        if hello.maybe_stale {
            return Ok(());
        }
        let past = self.members.entry((key, cluster, raft_id)).or_default();
        if (past.boot, past.started) == (hello.boot, Some(hello.started)) {
            return Ok(());
        }
        if let Some(why) = past.lacks(hello) {
            return Err(ProcessRejection::RolledBack(why));
        }
        (past.boot, past.started) = (hello.boot, Some(hello.started));
        Ok(())
    }

    /// Records that a peer process has opened a connection. The function ignores a peer that
    /// suspects its own data folder of being a copy. Such a clone has the same identity key as the
    /// original node. If the clone were registered as the key's owner, this node would reject the
    /// original node when the original boots.
    pub(super) fn connected(&mut self, now: Instant, key: NodeKey, hello: &Hello) {
        if hello.maybe_stale {
            return;
        }
        let known = self.living.remove(&key).filter(|living| living.process.is(hello));
        let connections = known.map_or(0, |living| living.connections) + 1;
        let process = Process::of(hello);
        self.living
            .insert(key, LiveProcess { process, connections, received_at: now, duplicate: None });
    }

    /// Records that a connection from a peer process has closed. When the last connection from a
    /// process closes, this node assumes that the process has exited.
    pub(super) fn closed(&mut self, key: NodeKey, hello: &Hello) {
        let Some(living) = self.living.get_mut(&key).filter(|one| one.process.is(hello)) else {
            return;
        };
        living.connections = living.connections.saturating_sub(1);
        if living.connections == 0 {
            self.living.remove(&key);
        }
    }

    /// Records that a peer process has sent data.
    pub(super) fn note_received(&mut self, now: Instant, key: NodeKey, hello: &Hello) {
        if let Some(living) = self.living.get_mut(&key).filter(|one| one.process.is(hello)) {
            living.received_at = now;
        }
    }

    /// Records a member's boot counter, as read from the Raft log.
    pub(super) fn started(&mut self, key: NodeKey, cluster: Id, raft_id: u64, boot: u64) {
        let past = self.members.entry((key, cluster, raft_id)).or_default();
        if boot > past.boot {
            (past.boot, past.started) = (boot, None);
        }
    }

    /// Records the Raft term and log position that a member has confirmed in a response.
    ///
    /// * `started`: the start time of the process that sent the response.
    pub(super) fn confirmed(
        &mut self,
        (key, cluster, raft_id): (NodeKey, Id, u64),
        started: i64,
        log_state: LogState,
    ) {
        let past = self.members.entry((key, cluster, raft_id)).or_default();
        (past.log_state, past.confirmed_by) = (past.log_state.max(log_state), Some(started));
    }
}

#[cfg(test)]
mod tests {
    use clock::Duration;

    use super::*;
    use crate::peer::message::VERSIONS;

    const KEY: NodeKey = NodeKey([3; 32]);
    const CLUSTER: Id = Id([9; 16]);

    fn hello(boot: u64, started: i64, log_state: (u64, u64)) -> Hello {
        Hello {
            versions: VERSIONS,
            cluster: Some(CLUSTER),
            raft_id: Some(3),
            boot,
            name: "n3@h".to_owned(),
            address: format!("h:{started}"),
            feature_level: store::limits::FEATURE_LEVEL,
            seeds: None,
            members: 3,
            devices: 0,
            joining: false,
            started,
            connection: None,
            to: None,
            region: None,
            log_state: Some(LogState { term: log_state.0, last: Some(log_state) }),
            maybe_stale: false,
            parent: None,
            discovery_state: None,
            holds: None,
            origin: None,
            seeks: None,
        }
    }

    fn at(millis: u64) -> Instant {
        Instant::ZERO + Duration::from_millis(millis)
    }

    #[test]
    fn a_living_process_stays_and_the_second_one_is_refused_however_often_it_has_started() {
        let mut processes = ProcessRegistry::default();
        let (first, second) = (hello(4, 100, (2, 9)), hello(7, 200, (2, 9)));
        assert_eq!(processes.check_hello(at(0), KEY, &first), Ok(()));
        processes.connected(at(0), KEY, &first);
        // The `first` process has been silent since the `second` process appeared. It might have
        // exited, and `second` might be the restarted node. The `second` process must be rejected,
        // but only as a suspected clone (`is_sure` is false).
        let Err(ProcessRejection::Duplicate { is_sure, .. }) =
            processes.check_hello(at(100), KEY, &second)
        else {
            panic!("the second process is accepted");
        };
        assert!(!is_sure);
        processes.note_received(at(250), KEY, &first);
        let Err(ProcessRejection::Duplicate { is_sure, why }) =
            processes.check_hello(at(300), KEY, &second)
        else {
            panic!("the second process is accepted");
        };
        assert!(is_sure && why.contains("h:100") && why.contains(TWO_PROCESSES), "{why}");
        assert!(
            processes.has_other(at(300), KEY, &second)
                && !processes.has_other(at(300), KEY, &first)
        );
        assert_eq!(
            processes.check_hello(at(300), KEY, &first),
            Ok(()),
            "another link of the first one"
        );
        processes.closed(KEY, &first);
        assert_eq!(
            processes.check_hello(at(301), KEY, &second),
            Ok(()),
            "the first process has ended"
        );
    }

    #[test]
    fn a_machine_that_has_lost_its_power_is_missed_after_a_second() {
        let mut processes = ProcessRegistry::default();
        processes.connected(at(0), KEY, &hello(4, 100, (2, 9)));
        let next = hello(5, 200, (2, 9));
        assert!(processes.check_hello(at(999), KEY, &next).is_err());
        assert_eq!(processes.check_hello(at(1_000), KEY, &next), Ok(()));
    }

    #[test]
    fn a_storage_that_holds_less_than_before_is_noticed() {
        let forgets = |known: &dyn Fn(&mut ProcessRegistry), hello: Hello| {
            let mut processes = ProcessRegistry::default();
            known(&mut processes);
            matches!(
                processes.check_hello(at(0), KEY, &hello),
                Err(ProcessRejection::RolledBack(_))
            )
        };
        let in_log = |processes: &mut ProcessRegistry| processes.started(KEY, CLUSTER, 3, 4);
        assert!(forgets(&in_log, hello(3, 1, (2, 9))));
        assert!(!forgets(&in_log, hello(4, 1, (2, 9))), "the start that the log contains");
        let met = |processes: &mut ProcessRegistry| {
            processes.check_hello(at(0), KEY, &hello(4, 7, (2, 9))).unwrap()
        };
        assert!(forgets(&met, hello(4, 1, (2, 9))), "another fourth start");
        assert!(!forgets(&met, hello(5, 1, (2, 9))));

        let log_state = LogState { term: 5, last: Some((4, 90)) };
        let confirmed =
            |processes: &mut ProcessRegistry| processes.confirmed((KEY, CLUSTER, 3), 7, log_state);
        let holds = |term, last| Hello {
            log_state: Some(LogState { term, last: Some(last) }),
            ..hello(9, 1, (0, 0))
        };
        assert!(forgets(&confirmed, holds(4, (4, 90))), "it has forgotten its vote");
        assert!(forgets(&confirmed, holds(5, (4, 89))), "it has lost an entry");
        assert!(!forgets(&confirmed, holds(5, (4, 90))));
        assert!(!forgets(&confirmed, holds(6, (4, 80))), "a newer leader may cut the log");
        let itself = Hello { started: 7, ..holds(0, (0, 0)) };
        assert!(!forgets(&confirmed, itself), "it says what it had at its start");
        let unsure = Hello { maybe_stale: true, ..holds(4, (4, 1)) };
        assert!(!forgets(&confirmed, unsure), "it says so itself");
    }
}
