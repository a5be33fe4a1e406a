//! Decides which processes of other nodes this node accepts.
//!
//! Each identity key belongs to one node. A copied data folder or a copied machine gives the same
//! key to a second process. While one process with a key answers, this node refuses all other
//! processes with that key. A higher number of starts gives no process precedence.
//!
//! This node also remembers what each member's storage contained: the number of starts, the vote,
//! and the confirmed log entries. A member whose storage contains less runs on an older state of
//! its data folder. Raft must not count such a member as a holder of log entries that it has lost.

use std::collections::BTreeMap;

use clock::Instant;
use cluster::identity::NodeKey;
use store::Id;

use super::link::SILENT_AFTER;
use crate::message::peer::Hello;
use crate::message::recall::Reach;

/// The end of the refusal text for two processes that run with copies of one data folder. The
/// refusal text begins with the addresses of both processes.
pub(crate) const TWO_PROCESSES: &str = "two processes run with one identity (a copied data \
                                        folder?): end one of them, and give it an empty data \
                                        folder";

/// One start of a node's process.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Process {
    boot: u64,
    started: i64,
    address: String,
}

/// A process that has connected to this node.
#[derive(Clone, Debug)]
struct Living {
    process: Process,
    /// Number of open connections from the process to this node.
    connections: usize,
    /// Time at which the process last sent data.
    heard: Instant,
    /// The start time of another process with the same key, and the time at which that process
    /// first connected.
    rival: Option<(i64, Instant)>,
}

/// The minimum content of a member's storage.
#[derive(Clone, Debug, Default)]
struct Past {
    boot: u64,
    /// Start time of the process with the start number `boot`, if this node has met that process.
    started: Option<i64>,
    /// The vote and the log entries that the member has confirmed to this node.
    reach: Reach,
    /// The start time of the process that has last confirmed something. A process says in its
    /// greeting what it had at its start, which may be less than it has confirmed since.
    confirmed_by: Option<i64>,
}

/// The reason why this node refuses a process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Objection {
    /// Another process with the same key is running.
    Twin {
        why: String,
        /// Whether the other process has sent data since the refused process connected. Otherwise
        /// the other process may have just ended.
        is_sure: bool,
    },
    /// The member's storage contains less than before.
    Forgotten(String),
}

/// The processes of other nodes that this node has met. A node counts its starts separately for
/// each cluster and each raft id.
#[derive(Debug, Default)]
pub(super) struct Lives {
    living: BTreeMap<NodeKey, Living>,
    members: BTreeMap<(NodeKey, Id, u64), Past>,
}

impl Process {
    fn of(hello: &Hello) -> Self {
        Self { boot: hello.boot, started: hello.started, address: hello.address.clone() }
    }

    fn is(&self, hello: &Hello) -> bool {
        (self.boot, self.started) == (hello.boot, hello.started)
    }
}

impl Past {
    /// Returns the reason why the storage of a new process is outdated; `None` if the storage is up
    /// to date.
    fn lacks(&self, hello: &Hello) -> Option<String> {
        let Hello { boot, ref name, .. } = *hello;
        if boot < self.boot || (boot == self.boot && self.started.is_some()) {
            let known = self.boot;
            return Some(format!("start {known} of {name} is known, and this is start {boot}"));
        }
        let is_itself = self.confirmed_by == Some(hello.started);
        let reach = hello.reach.filter(|reach| !is_itself && *reach < self.reach)?;
        let index = |reach: Reach| reach.last.map_or(0, |(_, index)| index);
        Some(format!(
            "{name} had confirmed term {} and the log up to entry {}, and now has term {} and \
             entry {}",
            self.reach.term,
            index(self.reach),
            reach.term,
            index(reach)
        ))
    }
}

impl Lives {
    /// Returns the running process with this key, if that process is not the sender of `hello`.
    fn other(&mut self, now: Instant, key: NodeKey, hello: &Hello) -> Option<&mut Living> {
        let living = self.living.get_mut(&key).filter(|living| !living.process.is(hello))?;
        (now.since(living.heard) < SILENT_AFTER).then_some(living)
    }

    /// Returns whether a process other than the sender of `hello` is running with this key.
    pub(super) fn has_other(&mut self, now: Instant, key: NodeKey, hello: &Hello) -> bool {
        self.other(now, key, hello).is_some()
    }

    /// Decides whether this node accepts the process that has sent `hello`.
    pub(super) fn judge(
        &mut self,
        now: Instant,
        key: NodeKey,
        hello: &Hello,
    ) -> Result<(), Objection> {
        if let Some(living) = self.other(now, key, hello) {
            let rival = living.rival.filter(|(started, _)| *started == hello.started);
            let (_, since) = *living.rival.insert(rival.unwrap_or((hello.started, now)));
            let (is_sure, known) = (living.heard > since, &living.process.address);
            let (name, address) = (&hello.name, &hello.address);
            let why = if is_sure {
                format!("{name} runs at {known}, and a process at {address}: {TWO_PROCESSES}")
            } else {
                format!("an earlier process of {name} at {known} has not ended yet")
            };
            return Err(Objection::Twin { why, is_sure });
        }
        let (Some(cluster), Some(raft_id)) = (hello.cluster, hello.raft_id) else { return Ok(()) };
        if hello.doubtful {
            return Ok(());
        }
        let past = self.members.entry((key, cluster, raft_id)).or_default();
        if (past.boot, past.started) == (hello.boot, Some(hello.started)) {
            return Ok(());
        }
        if let Some(why) = past.lacks(hello) {
            return Err(Objection::Forgotten(why));
        }
        (past.boot, past.started) = (hello.boot, Some(hello.started));
        Ok(())
    }

    /// Records that a process has opened a connection. A process on a copied data folder is
    /// ignored, because the original process can start at any time.
    pub(super) fn connected(&mut self, now: Instant, key: NodeKey, hello: &Hello) {
        if hello.doubtful {
            return;
        }
        let known = self.living.remove(&key).filter(|living| living.process.is(hello));
        let connections = known.map_or(0, |living| living.connections) + 1;
        let process = Process::of(hello);
        self.living.insert(key, Living { process, connections, heard: now, rival: None });
    }

    /// Records that a connection of a process has ended. A process without connections counts as
    /// ended.
    pub(super) fn closed(&mut self, key: NodeKey, hello: &Hello) {
        let Some(living) = self.living.get_mut(&key).filter(|one| one.process.is(hello)) else {
            return;
        };
        living.connections = living.connections.saturating_sub(1);
        if living.connections == 0 {
            self.living.remove(&key);
        }
    }

    /// Records that a process has sent data.
    pub(super) fn heard(&mut self, now: Instant, key: NodeKey, hello: &Hello) {
        if let Some(living) = self.living.get_mut(&key).filter(|one| one.process.is(hello)) {
            living.heard = now;
        }
    }

    /// Records how many starts of a member the log contains.
    pub(super) fn started(&mut self, key: NodeKey, cluster: Id, raft_id: u64, boot: u64) {
        let past = self.members.entry((key, cluster, raft_id)).or_default();
        if boot > past.boot {
            (past.boot, past.started) = (boot, None);
        }
    }

    /// Records the vote or the log entries that a member has confirmed.
    ///
    /// * `started`: the start time of the process that has confirmed this.
    pub(super) fn confirmed(
        &mut self,
        (key, cluster, raft_id): (NodeKey, Id, u64),
        started: i64,
        reach: Reach,
    ) {
        let past = self.members.entry((key, cluster, raft_id)).or_default();
        (past.reach, past.confirmed_by) = (past.reach.max(reach), Some(started));
    }
}

#[cfg(test)]
mod tests {
    use clock::Duration;

    use super::*;
    use crate::message::peer::VERSIONS;

    const KEY: NodeKey = NodeKey([3; 32]);
    const CLUSTER: Id = Id([9; 16]);

    fn hello(boot: u64, started: i64, reach: (u64, u64)) -> Hello {
        Hello {
            versions: VERSIONS,
            cluster: Some(CLUSTER),
            raft_id: Some(3),
            boot,
            name: "n3@h".to_owned(),
            address: format!("h:{started}"),
            feature_level: 4,
            seeds: None,
            members: 3,
            devices: 0,
            joining: false,
            started,
            connection: None,
            to: None,
            region: None,
            reach: Some(Reach { term: reach.0, last: Some(reach) }),
            doubtful: false,
            parent: None,
            posture: None,
        }
    }

    fn at(millis: u64) -> Instant {
        Instant::ZERO + Duration::from_millis(millis)
    }

    #[test]
    fn a_living_process_stays_and_the_second_one_is_refused_however_often_it_has_started() {
        let mut lives = Lives::default();
        let (first, second) = (hello(4, 100, (2, 9)), hello(7, 200, (2, 9)));
        assert_eq!(lives.judge(at(0), KEY, &first), Ok(()));
        lives.connected(at(0), KEY, &first);
        // The first process may have just ended, so the refusal is not certain yet.
        let Err(Objection::Twin { is_sure, .. }) = lives.judge(at(100), KEY, &second) else {
            panic!("the second process is accepted");
        };
        assert!(!is_sure);
        lives.heard(at(250), KEY, &first);
        let Err(Objection::Twin { is_sure, why }) = lives.judge(at(300), KEY, &second) else {
            panic!("the second process is accepted");
        };
        assert!(is_sure && why.contains("h:100") && why.contains(TWO_PROCESSES), "{why}");
        assert!(lives.has_other(at(300), KEY, &second) && !lives.has_other(at(300), KEY, &first));
        assert_eq!(lives.judge(at(300), KEY, &first), Ok(()), "another link of the first one");
        lives.closed(KEY, &first);
        assert_eq!(lives.judge(at(301), KEY, &second), Ok(()), "the first process has ended");
    }

    #[test]
    fn a_machine_that_has_lost_its_power_is_missed_after_a_second() {
        let mut lives = Lives::default();
        lives.connected(at(0), KEY, &hello(4, 100, (2, 9)));
        let next = hello(5, 200, (2, 9));
        assert!(lives.judge(at(999), KEY, &next).is_err());
        assert_eq!(lives.judge(at(1_000), KEY, &next), Ok(()));
    }

    #[test]
    fn a_storage_that_holds_less_than_before_is_noticed() {
        let forgets = |known: &dyn Fn(&mut Lives), hello: Hello| {
            let mut lives = Lives::default();
            known(&mut lives);
            matches!(lives.judge(at(0), KEY, &hello), Err(Objection::Forgotten(_)))
        };
        let in_log = |lives: &mut Lives| lives.started(KEY, CLUSTER, 3, 4);
        assert!(forgets(&in_log, hello(3, 1, (2, 9))));
        assert!(!forgets(&in_log, hello(4, 1, (2, 9))), "the start that the log contains");
        let met = |lives: &mut Lives| lives.judge(at(0), KEY, &hello(4, 7, (2, 9))).unwrap();
        assert!(forgets(&met, hello(4, 1, (2, 9))), "another fourth start");
        assert!(!forgets(&met, hello(5, 1, (2, 9))));

        let reach = Reach { term: 5, last: Some((4, 90)) };
        let confirmed = |lives: &mut Lives| lives.confirmed((KEY, CLUSTER, 3), 7, reach);
        let holds = |term, last| Hello {
            reach: Some(Reach { term, last: Some(last) }),
            ..hello(9, 1, (0, 0))
        };
        assert!(forgets(&confirmed, holds(4, (4, 90))), "it has forgotten its vote");
        assert!(forgets(&confirmed, holds(5, (4, 89))), "it has lost an entry");
        assert!(!forgets(&confirmed, holds(5, (4, 90))));
        assert!(!forgets(&confirmed, holds(6, (4, 80))), "a newer leader may cut the log");
        let itself = Hello { started: 7, ..holds(0, (0, 0)) };
        assert!(!forgets(&confirmed, itself), "it says what it had at its start");
        let unsure = Hello { doubtful: true, ..holds(4, (4, 1)) };
        assert!(!forgets(&confirmed, unsure), "it says so itself");
    }
}
