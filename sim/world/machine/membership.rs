//! Tracks whether a simulated node is a member of the cluster, and handles nodes that leave.
//!
//! A node shuts down when the cluster removes it, and the simulator then wipes the node's disk. If
//! the cluster removes a node that the scenario did not ask it to remove, the simulator reports a
//! violation.

use std::sync::Arc;
use std::time::Duration;

use api::{Credentials, Operation, ops};
use host::service::{self, StartError, StopReason};
use openraft_rt::AsyncRuntime;

use super::{CLOSES_FILES, Machine, STOP_PATIENCE, settings};
use crate::handle::NodeHandle;
use crate::marks::Mark;
use crate::net::{Death, Net};
use crate::node_world::{Store, WriteObserver};
use crate::oracle::{Fact, MemberStep, RaftStep};
use crate::runtime::{Runtime, locked, sleep_virtual};
use crate::sometimes;
use crate::world::observers::recovered::RecoveryObserver;

/// A node's cluster membership status, as the simulator sees it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Membership {
    /// The node is a member of the cluster. A node remains a member even while it is down.
    #[default]
    Member,
    /// The simulator has asked the API to remove the node from the cluster, or is about to ask.
    Going,
    /// The node is no longer a member of the cluster, and its disk has been wiped. If the node
    /// rejoins the cluster, it does so as a new member, under the same name.
    Outside,
}

/// Tracks whether a removed node runs as a separate one-node cluster.
///
/// When a removed node restarts, it might create a new cluster in which it is the only member. The
/// node stays in its one-node cluster until the simulator, acting as the operator, tells it to join
/// the main cluster. The invariant checkers observe only the cluster under test, so a node that has
/// formed its own cluster must get no simulated traffic. To keep simulated traffic away, a removed
/// node uses different ports while it runs as a one-node cluster. The simulated gateways and MQTT
/// clients do not know these ports.
#[derive(Default)]
pub(super) enum Standalone {
    /// The node does not create a cluster of its own. At its next boot, the node joins the existing
    /// cluster.
    #[default]
    Never,
    /// The node will create a one-node cluster after the simulator has wiped its disk.
    Next,
    /// The node runs as a separate one-node cluster. The variant contains a handle to the node, if
    /// the node is running.
    Now(Option<NodeHandle>),
    /// The node has left its one-node cluster. The simulator will wipe the node's disk, and the
    /// node will then rejoin its original cluster.
    Joins,
}

impl Standalone {
    /// Drops the handle to the running node, if `self` contains one. Call this when the node's
    /// process has exited.
    pub(super) fn leave(&mut self) {
        if let Self::Now(handle) = self {
            *handle = None;
        }
    }
}

/// When a node forms a separate one-node cluster, the simulator adds this offset to the node's
/// gateway and MQTT ports. The simulated gateways and clients keep sending to the original ports,
/// where the node no longer listens.
const PORT_OFFSET: u16 = 10_000;
/// Timeout for the API call that tells a node to leave its one-node cluster and join the main
/// cluster.
const JOIN_MAX: Duration = Duration::from_secs(15);

impl Machine {
    /// Returns the name that the node has in the cluster's list of members.
    pub(crate) fn member_name(&self) -> String {
        format!("{}@{}", self.0.name, self.0.address)
    }

    /// Returns whether the node is a member of the cluster and is not about to leave.
    pub(crate) fn is_settled(&self) -> bool {
        locked(&self.0.boot).membership == Membership::Member
    }

    /// Returns `true` from the time the node starts to leave the cluster until its disk is wiped.
    pub(crate) fn is_going(&self) -> bool {
        locked(&self.0.boot).membership == Membership::Going
    }

    /// Returns whether the node has left the cluster and its disk has been wiped.
    pub(crate) fn is_outside(&self) -> bool {
        locked(&self.0.boot).membership == Membership::Outside
    }

    /// Returns whether the node's process is running and not paused.
    pub(crate) fn is_at_work(&self) -> bool {
        let boot = locked(&self.0.boot);
        boot.up && !boot.paused && boot.handle.is_some()
    }

    /// Returns whether the node has ended by itself, for example because it was removed.
    pub(crate) fn has_ended(&self) -> bool {
        locked(&self.0.boot).has_ended
    }

    /// Records that the node is about to leave the cluster.
    ///
    /// * `alone`: true if the node should create its own one-node cluster after its removal.
    pub(crate) fn dismiss(&self, alone: bool) {
        let mut boot = locked(&self.0.boot);
        boot.membership = Membership::Going;
        boot.returns = false;
        boot.standalone = if alone { Standalone::Next } else { Standalone::Never };
    }

    /// Records that a removed node has its old data again, and must learn of its removal anew.
    pub(super) fn expect_removal_again(&self) {
        let mut boot = locked(&self.0.boot);
        (boot.membership, boot.standalone) = (Membership::Going, Standalone::Next);
    }

    /// Returns whether the node has formed its own one-node cluster and has not yet rejoined the
    /// main cluster. A node can form a one-node cluster when it restarts after being removed.
    pub(super) fn is_alone(&self) -> bool {
        matches!(locked(&self.0.boot).standalone, Standalone::Now(_) | Standalone::Joins)
    }

    /// Tells this node to leave its one-node cluster and join the cluster under test. Does nothing
    /// unless the node is currently running as a one-node cluster.
    ///
    /// * `member`: the node to contact, which must belong to the cluster that is being joined.
    /// * Returns whether the node has agreed.
    pub(crate) async fn have_join(&self, member: &Self) -> bool {
        let handle = match &locked(&self.0.boot).standalone {
            Standalone::Now(Some(handle)) => handle.clone(),
            Standalone::Now(None) | Standalone::Next | Standalone::Never | Standalone::Joins => {
                return false;
            }
        };
        let discard_local = locked(&self.0.boot).recovered;
        let target = format!("{}:{}", member.member_name(), settings::PORT_PEERS);
        let join = Operation::from(ops::JoinCluster { target, discard_local });
        let call = handle.call(Credentials::Local, join);
        let answer = Runtime::timeout(JOIN_MAX, call).await;
        let text = match &answer {
            Ok(Ok(_)) => "underway".to_owned(),
            Ok(Err(error)) => error.to_string(),
            Err(_) => "no answer".to_owned(),
        };
        let text = format!("{} joins {}: {text}", self.name(), member.name());
        self.0.record.note("oper", &text);
        matches!(answer, Ok(Ok(_)))
    }

    /// Records that the node restarts as a recovered cluster beside the cluster under test.
    pub(crate) fn go_on_recovered(&self) {
        let mut boot = locked(&self.0.boot);
        (boot.membership, boot.standalone, boot.recovered) =
            (Membership::Outside, Standalone::Now(None), true);
    }

    /// Returns whether a node listens for gateways on this machine.
    pub(crate) fn takes_frames(&self) -> bool {
        let boot = locked(&self.0.boot);
        boot.handle.is_some()
            || boot.recovered && matches!(boot.standalone, Standalone::Now(Some(_)))
    }

    /// Starts the node as a cluster of its own. The inner error says why it has ended at once.
    async fn start_alone(&self) -> Result<Result<NodeHandle, StopReason>, String> {
        let inner = &self.0;
        let mut settings = settings::of(inner);
        let (world, onlooker) = if locked(&inner.boot).recovered {
            let observer = Arc::new(RecoveryObserver::new(&inner.name, &inner.record));
            let onlooker: Arc<dyn WriteObserver> = observer.clone();
            (inner.outside.unseen().overseen_by(observer), Some(onlooker))
        } else {
            let listeners = settings.gateways.iter_mut().chain(&mut settings.mqtt);
            listeners.for_each(|listener| listener.set_port(listener.port() + PORT_OFFSET));
            (inner.outside.unseen(), None)
        };
        let disk = Store::open(inner.disk.clone(), onlooker).await;
        let disk = disk.map_err(|error| error.to_string())?;
        if service::must_be_set_aside(&world, &disk).map_err(|error| error.to_string())? {
            return Ok(Err(StopReason::Rejoin));
        }
        match NodeHandle::start(world, disk, settings).await {
            Err(StartError::Ended(ended)) => Ok(Err(ended)),
            started => started.map(Ok).map_err(|error| error.to_string()),
        }
    }

    /// Runs the node in a separate one-node cluster, until the node is told to join the main
    /// cluster.
    pub(super) async fn run_alone(self) {
        let inner = &self.0;
        let (refused_before, deaths_before) = (inner.disk.tally().refused, inner.disk.deaths());
        let begun = self.start_alone().await;
        let disk_full = begun.is_err() && inner.disk.tally().refused > refused_before;
        let ended = match begun {
            Ok(Err(ended)) => ended,
            Ok(Ok(handle)) => {
                inner.record.note(&inner.name, "is a cluster of its own");
                locked(&inner.boot).standalone = Standalone::Now(Some(handle.clone()));
                let ended = handle.ended().await;
                self.stop_in_order(&handle).await;
                ended
            }
            Err(text) => StopReason::Failed(text),
        };
        let text = format!("{}, alone, has ended: {ended:?}", inner.name);
        if !matches!(ended, StopReason::Rejoin | StopReason::Merge)
            && !disk_full
            && !self.excuses(&text, deaths_before)
        {
            inner.record.violate("S22", text);
        }
        let mut boot = locked(&inner.boot);
        boot.standalone =
            if ended == StopReason::Rejoin { Standalone::Joins } else { Standalone::Now(None) };
        // A recovered node keeps its disk until it has merged its data.
        boot.failed = boot.recovered && ended != StopReason::Rejoin;
        boot.removed = !boot.failed;
    }

    async fn stop_in_order(&self, handle: &NodeHandle) {
        let in_order = Runtime::timeout(STOP_PATIENCE, handle.stop()).await.is_ok();
        if !in_order {
            let text = format!("{} does not stop, though nothing holds it", self.0.name);
            self.0.record.violate("S22", text);
        }
    }

    /// Returns whether the node has a copied disk, and must ask the others before it votes.
    pub(crate) fn is_on_copy(&self) -> bool {
        let boot = locked(&self.0.boot);
        boot.on_copy || boot.is_set_back
    }

    /// Returns whether the cluster might still count a vote of this node's wiped disk.
    pub(crate) fn is_wiped(&self) -> bool {
        locked(&self.0.boot).wiped
    }

    /// Records that the node has rejoined the cluster as a full member after an earlier removal.
    pub(crate) fn settle_again(&self) {
        let mut boot = locked(&self.0.boot);
        boot.wiped = false;
        if boot.membership != Membership::Outside {
            return;
        }
        boot.membership = Membership::Member;
        drop(boot);
        self.0.record.note(&self.0.name, "is a member again");
        self.0.record.count(|counts| counts.readmitted += 1);
    }

    /// Records that the node has lost its data, and must therefore be admitted as a new member if
    /// it rejoins the cluster. Does nothing if there is only one node.
    pub(super) fn lose_place(&self) {
        if self.0.scenario.nodes.count > 1 {
            let mut boot = locked(&self.0.boot);
            (boot.membership, boot.standalone) = (Membership::Outside, Standalone::Never);
            // The first node has no `cluster.join`, so it bootstraps a cluster of its own.
            if self.0.scenario.nodes.join_first && self.0.place == 0 {
                (boot.standalone, boot.returns) = (Standalone::Now(None), true);
            }
        }
    }

    /// Starts the node. If the simulator later wipes the node's disk, it restarts the node
    /// automatically.
    pub(crate) fn come_back(&self) {
        locked(&self.0.boot).returns = true;
        self.start();
    }

    /// Stops a node that the cluster has removed. Like the production server, this function also
    /// writes a file to record that the node was removed.
    pub(super) async fn end_as_removed(&self, handle: Option<NodeHandle>) {
        let inner = &self.0;
        inner.record.note(&inner.name, "was told that it is no member any more");
        if let Some(handle) = handle {
            self.stop_in_order(&handle).await;
        }
        if let Err(error) = service::note_removal(&inner.outside) {
            let text = format!("{} cannot note that it was removed: {error}", inner.name);
            inner.record.violate("S22", text);
        }
        let mut boot = locked(&inner.boot);
        boot.handle = None;
        (boot.removed, boot.awaits_removal) = (true, false);
    }

    /// Stops a node that the leader has told to restart. The supervisor starts the node again.
    pub(super) async fn reboot(&self, handle: NodeHandle) {
        let inner = &self.0;
        let fact = Fact::Members(MemberStep::Reboots(inner.name.clone()));
        inner.record.fact(&inner.name, "restarts its services", fact);
        sometimes!(inner.record, Mark::MemberRebooted, true);
        self.down("stops for the restart");
        self.stop_in_order(&handle).await;
        let mut boot = locked(&inner.boot);
        (boot.handle, boot.failed) = (None, true);
    }

    /// Records that the node is giving up its old membership in order to rejoin the cluster as a
    /// new member. The supervisor then wipes the node's disk and restarts the node.
    pub(super) fn rejoin_empty(&self) {
        self.0.record.note(&self.0.name, "returns as a new member");
        let mut boot = locked(&self.0.boot);
        (boot.removed, boot.returns) = (true, true);
        boot.awaits_removal = matches!(boot.standalone, Standalone::Next);
    }

    /// Wipes the disk of a node that has been removed from the cluster. In production, the server
    /// does not delete a removed node's data, but moves it to another folder.
    pub(super) async fn set_aside(&self) {
        let inner = &self.0;
        crate::runtime::kill(inner.id);
        sleep_virtual(CLOSES_FILES).await;
        if !locked(&inner.boot).removed {
            // An injected fault has killed the node in the meantime, so do not wipe its disk.
            return;
        }
        inner.disk.process_died();
        Net::current().announce_death(inner.id, Death::Process);
        self.end("ends, its data is set aside");
        let carried = match Store::open(inner.disk.clone(), None).await {
            Ok(disk) => service::export_uplinks(&inner.outside, &disk).map_err(|e| e.to_string()),
            Err(error) => Err(error.to_string()),
        };
        if let Err(text) = carried {
            inner.record.note(&inner.name, &format!("cannot carry its frames: {text}"));
            if self.may_be_corrupt() || self.is_damaged() {
                self.report_frames_lost();
            }
        }
        inner.disk.wipe();
        let (node, step) = (inner.name.clone(), RaftStep::Wiped);
        inner.record.observe(Fact::Raft { node, step });
        inner.record.logs(|all| all.lose(&inner.name));
        if std::mem::take(&mut locked(&inner.boot).awaits_removal) {
            inner.outside.set_aside(true);
            return self.start();
        }
        let (returns, departs, is_removed) = {
            let mut boot = locked(&inner.boot);
            let departs = boot.membership == Membership::Going;
            boot.membership = Membership::Outside;
            let is_removed = matches!(boot.standalone, Standalone::Next);
            match boot.standalone {
                Standalone::Next => boot.standalone = Standalone::Now(None),
                Standalone::Joins => (boot.standalone, boot.recovered) = (Standalone::Never, false),
                Standalone::Now(_) | Standalone::Never => {}
            }
            (boot.returns, departs, is_removed)
        };
        let keeps_intent = is_removed || !departs;
        if is_removed {
            // The node was down when the operator removed it from the cluster. Any uplinks buffered
            // on its disk might therefore never be committed.
            self.report_frames_lost();
        }
        inner.outside.set_aside(keeps_intent);
        inner.record.count(|counts| counts.departed += u32::from(departs));
        if returns {
            self.start();
        }
    }
}
