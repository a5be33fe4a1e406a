//! Implements the faults `leave` and `remove`, which take a node out of the cluster. The simulated
//! operator either tells a running node to leave, or tells the cluster to remove a dead node. After
//! a while, the removed node rejoins the cluster as a new member. This module also implements the
//! faults `majority_lost`, after which only one node still has its data, and `mistaken_recovery`.
//!
//! The simulator removes a node only if enough running members remain: more than half of the
//! scenario's node count. The removed node can rejoin only if the remaining members have a quorum
//! to commit its admission.

use std::time::Duration;

use api::{ApiError, Operation, Outcome, ops};
use madsim::task::NodeId;
use scenario::{Fault, FaultKind};

use crate::clocks::virtual_now;
use crate::runtime::{locked, sleep_virtual};
use crate::world::World;
use crate::world::machine::Machine;
use crate::world::operator::Operator;

/// Before removing a node, the simulator waits up to this long for enough other nodes to be
/// running.
const MOMENT_MAX: Duration = Duration::from_secs(10);
/// Polling interval while the simulator waits for a condition.
const LOOKS: Duration = Duration::from_millis(200);
/// Delay before the simulated operator retries a failed API call.
const RETRY_AFTER: Duration = Duration::from_millis(500);
/// Time limit for a node to leave or rejoin the cluster. The limit also applies to rebuilding the
/// cluster from a single surviving node.
const MOVES_MAX: Duration = Duration::from_secs(30);

impl World {
    /// Returns whether the cluster has enough healthy nodes to survive `fault`. Some nodes might
    /// still be recovering from earlier faults, so the function waits up to [`MOMENT_MAX`] for them
    /// to become healthy.
    pub(crate) async fn may_inject(&self, fault: &Fault) -> bool {
        let machine = self.machine(fault);
        #[expect(
            clippy::wildcard_enum_match_arm,
            reason = "the rest takes no member away for good"
        )]
        match fault.kind {
            FaultKind::Leave | FaultKind::Remove => {
                let end = virtual_now() + MOMENT_MAX;
                let fits = || {
                    machine.is_settled()
                        && machine.is_at_work()
                        && self.is_majority_without(machine, Machine::is_at_work)
                };
                while !fits() && virtual_now() < end {
                    sleep_virtual(LOOKS).await;
                }
                self.note_unless(fits(), fault)
            }
            // A node that is leaving or has left the cluster cannot help to form a quorum. If a
            // node is leaving or absent, wipe a disk only if the remaining healthy members still
            // form a majority. While all nodes are full members, the cluster can survive the loss
            // of one disk, so the simulator never skips the disk wipe.
            FaultKind::WipeDisk
                if self.machines.iter().any(|one| !one.is_settled() || one.is_on_copy()) =>
            {
                self.note_unless(self.is_majority_without(machine, |one| !one.is_on_copy()), fault)
            }
            FaultKind::CloneDisk => self.may_copy(machine, fault),
            _ => true,
        }
    }

    /// Returns whether the cluster survives a start of `machine` on a copied disk. Such a node
    /// needs a majority of the others, or all of them. Beside a wiped or leaving member it may have
    /// neither, and then rightly waits for an operator. The copy of a damaged disk can lack its
    /// last commits.
    pub(crate) fn may_copy(&self, machine: &Machine, fault: &Fault) -> bool {
        let is_whole = !machine.may_be_corrupt()
            && self.others(machine).all(|one| !one.is_wiped() && one.is_settled());
        let has_majority = self.is_majority_without(machine, |one| !one.is_on_copy());
        self.note_unless(is_whole || has_majority, fault)
    }

    fn note_unless(&self, fits: bool, fault: &Fault) -> bool {
        if !fits {
            let text = format!("no {} of {}: too few are left", fault.kind, fault.target());
            self.record.note("world", &text);
        }
        fits
    }

    /// Returns whether the healthy nodes other than `machine` form a majority of all nodes. A node
    /// is not considered healthy if it is leaving the cluster or has a corrupted disk.
    ///
    /// * `fit`: an additional condition that a node must meet in order to be counted.
    fn is_majority_without(&self, machine: &Machine, fit: impl Fn(&Machine) -> bool) -> bool {
        let sound = |one: &&Machine| {
            one.is_settled() && fit(one) && !one.may_be_corrupt() && !one.is_damaged()
        };
        let voters = self.others(machine).filter(|one| !one.is_in_ram());
        voters.filter(sound).count() > self.scenario.nodes.on_disk() as usize / 2
    }

    /// Returns whether a fault is still active.
    fn is_in_force(&self, fault: &Fault) -> bool {
        locked(&self.active).values().any(|one| one == fault)
    }

    /// Tells a node to leave the cluster, and waits until the node has left.
    pub(crate) async fn have_leave(&self, machine: &Machine, fault: &Fault) {
        machine.dismiss(false);
        let operator = self.operator.of(machine);
        self.insist(&operator, &ops::LeaveCluster.into(), machine, fault).await;
        self.wait_until_out(machine, fault).await;
    }

    /// Cuts the power of `machine`. The simulated operator then asks the remaining nodes to remove
    /// the dead node from the cluster.
    pub(crate) async fn have_removed(&self, machine: &Machine, fault: &Fault) {
        machine.dismiss(true);
        machine.power_cut();
        let member = machine.member_name();
        let others: Vec<Machine> = self.others(machine).cloned().collect();
        let operator = Operator::new(&others, &self.record);
        self.insist(&operator, &ops::RemoveMember { member }.into(), machine, fault).await;
    }

    /// Returns all nodes except `machine`.
    pub(crate) fn others<'w>(&'w self, machine: &'w Machine) -> impl Iterator<Item = &'w Machine> {
        self.machines.iter().filter(move |one| one.id() != machine.id())
    }

    /// Cuts the power of every node except `machine`, and wipes their disks. The simulated operator
    /// then tells the surviving node to recover as a new one-node cluster.
    pub(crate) async fn lose_majority(&self, machine: &Machine, fault: &Fault) {
        self.others(machine).for_each(Machine::wipe);
        self.recover(machine, fault).await;
    }

    /// Kills every node except `machine`, which the simulated operator then recovers. No gateway
    /// reaches the others until the fault is over, because a device that has heard the recovered
    /// node rightly ignores their lower frame counters.
    pub(crate) async fn recover_by_mistake(&self, machine: &Machine, fault: &Fault) {
        self.others(machine).for_each(Machine::kill);
        self.each_gateway_link(machine, |a, b| self.net.cut(a, b));
        if self.recover(machine, fault).await {
            machine.go_on_recovered();
        }
    }

    /// Starts the other nodes, and lets the recovered node return to them.
    pub(crate) async fn undo_recovery(&self, machine: &Machine, fault: &Fault) {
        self.others(machine).for_each(Machine::start);
        let end = virtual_now() + MOVES_MAX;
        while let Some(host) = self.others(machine).next().filter(|_| virtual_now() < end)
            && !machine.have_join(host).await
        {
            sleep_virtual(RETRY_AFTER).await;
        }
        if fault.write.is_some() {
            self.cut_power(machine, fault).await;
            machine.disk().disarm();
        }
        self.bring_back(machine).await;
        self.each_gateway_link(machine, |a, b| self.net.mend(a, b));
    }

    /// Calls `change` for the link from each gateway to each node except `machine`.
    fn each_gateway_link(&self, machine: &Machine, change: impl Fn(NodeId, NodeId)) {
        for gateway in self.gateways.iter().filter_map(|(name, _)| self.hosts.get(name)) {
            self.others(machine).for_each(|other| change(*gateway, other.id()));
        }
    }

    /// Tells a node to recover as a new one-node cluster. Returns whether it has agreed.
    async fn recover(&self, machine: &Machine, fault: &Fault) -> bool {
        // The node deliberately exits during the recovery, and the supervisor restarts it. Do not
        // report this exit as a violation.
        machine.excuse();
        let (operator, end) = (self.operator.of(machine), virtual_now() + MOVES_MAX);
        while self.is_in_force(fault) && virtual_now() < end {
            let recover = Operation::from(ops::RecoverCluster { end_sessions: false });
            match operator.try_call(recover).await {
                Ok(_) => {
                    self.record.note("oper", "the survivor goes on alone");
                    return true;
                }
                Err(error) => self.record.note("oper", &format!("not recovered: {error}")),
            }
            sleep_virtual(RETRY_AFTER).await;
        }
        false
    }

    /// Retries an API call that removes a node from the cluster, until the call succeeds or the
    /// fault ends. Retrying is safe, because a member can be removed only once.
    async fn insist(&self, to: &Operator, what: &Operation, machine: &Machine, fault: &Fault) {
        while self.is_in_force(fault) && machine.is_going() {
            let answer = to.try_call(what.clone()).await;
            let text = match &answer {
                Ok(Outcome::Membership(answer)) => format!("{}: {}", answer.state, answer.message),
                Ok(_) => "something else was answered".to_owned(),
                Err(error) => error.to_string(),
            };
            let name = machine.name();
            self.record.note("oper", &format!("{} of {name}: {text}", fault.kind));
            match answer {
                Ok(_) | Err(ApiError::NotFound(_)) => return,
                Err(_) => sleep_virtual(RETRY_AFTER).await,
            }
        }
    }

    async fn wait_until_out(&self, machine: &Machine, fault: &Fault) {
        let end = virtual_now() + MOVES_MAX;
        while machine.is_going() && self.is_in_force(fault) && virtual_now() < end {
            sleep_virtual(LOOKS).await;
        }
    }

    /// Restarts a node, and waits until it is a member of the cluster again. If the node has
    /// bootstrapped its own one-node cluster, the simulated operator tells it to join the main
    /// cluster.
    pub(crate) async fn bring_back(&self, machine: &Machine) {
        machine.come_back();
        let end = virtual_now() + MOVES_MAX;
        while !machine.is_settled() && virtual_now() < end {
            sleep_virtual(LOOKS).await;
            let host = self.machines.iter().find(|one| one.is_settled() && one.is_at_work());
            if let Some(host) = host.filter(|_| machine.is_outside()) {
                machine.have_join(host).await;
            }
        }
        if !machine.is_settled() {
            let text = format!("not a member again within {MOVES_MAX:?}");
            self.record.note(machine.name(), &text);
        }
    }
}

/// Polls one node throughout the run. This task detects when the node has rejoined the cluster
/// after a removal.
pub(crate) async fn watch(machine: Machine, operator: Operator) {
    loop {
        sleep_virtual(LOOKS).await;
        if machine.is_outside() && machine.is_at_work() && is_member(&operator).await {
            machine.settle_again();
        }
    }
}

/// Returns whether a node regards itself as a running member of the cluster.
async fn is_member(operator: &Operator) -> bool {
    let answer = operator.try_call(ops::GetCluster.into()).await;
    let Ok(Outcome::Cluster(cluster)) = answer else { return false };
    let own = cluster.members.iter().find(|member| member.node_id == cluster.node_id);
    own.is_some_and(|own| own.status == "up")
}
