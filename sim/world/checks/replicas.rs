//! The last phase of a run with history: the copies must come to rest (invariant V3).
//! Then one node is lost for good, and they must come to rest again.

use std::sync::Arc;
use std::time::Duration;

use api::{ApiError, ops};
use clock::WallTime;
use scenario::{Fault, FaultKind, SpanRange};

use crate::clocks::{Clocks, virtual_now};
use crate::invariants::v3_replicas::{
    EQUAL_WITHIN, PLACED_WITHIN, are_equal, are_placed, restless_tables,
};
use crate::marks::Mark;
use crate::oracle::Look;
use crate::runtime::{locked, sleep_virtual};
use crate::world::World;
use crate::world::machine::Machine;
use crate::world::operator::Operator;

/// Time between two comparisons.
const LOOKS: Duration = Duration::from_millis(500);
/// A look at a history that is older shows a task that hangs.
const LOOK_AGE_MAX: Duration = Duration::from_secs(3);
/// How long the nodes may take to be members again, and an operator to remove one.
const MEMBERS_WITHIN: Duration = Duration::from_secs(60);
/// With fewer voters, the loss of one ends the majority.
const LOSS_NODES_MIN: usize = 3;

type Check = fn(&[Arc<Look>]) -> Result<(), String>;

impl World {
    /// Waits until the holders in the core have equal roots.
    pub(super) async fn equal_histories(
        &self,
        core: &[String],
        since: Duration,
    ) -> Result<(), String> {
        if !self.scenario.history.enabled {
            return Ok(());
        }
        self.reach(&self.machines_of(core), are_equal, (since, EQUAL_WITHIN)).await
    }

    /// Runs the last phase. All machines are off before it.
    pub(super) async fn judge_history(&self, core: &[String], nodes: Vec<Machine>) {
        if self.scenario.history.enabled
            && let Err(why) = self.rest_history(nodes).await
        {
            self.unmet(core, format!("V3: {why}"));
        }
    }

    async fn rest_history(&self, mut nodes: Vec<Machine>) -> Result<(), String> {
        nodes.iter().for_each(Machine::start);
        self.serve_within(MEMBERS_WITHIN, |one| nodes.iter().any(|of| of.id() == one.id())).await?;
        let healed_at = virtual_now();
        self.reach(&nodes, are_equal, (healed_at, EQUAL_WITHIN)).await?;
        self.reach(&nodes, are_placed, (healed_at, PLACED_WITHIN)).await?;
        self.compare_history(&nodes, healed_at + PLACED_WITHIN).await?;
        let voters = nodes.iter().filter(|one| !one.is_in_ram()).count();
        if !self.scenario.history.permanent_loss || voters < LOSS_NODES_MIN {
            return Ok(());
        }
        let lost = nodes.remove(self.seed.stream("permanent loss").index(voters));
        self.lose_for_good(&lost, &nodes).await?;
        let lost_at = virtual_now();
        self.reach(&nodes, are_placed, (lost_at, PLACED_WITHIN)).await?;
        self.record.hit(Mark::HistoryRepaired);
        self.compare_history(&nodes, lost_at + PLACED_WITHIN).await
    }

    /// Heals the remaining faults and starts all nodes. A node whose log may be corrupt is removed.
    /// Returns the others, when they are members.
    pub(super) async fn heal_all(&self, core: &[String]) -> Result<Vec<Machine>, String> {
        self.record.note("world", "all faults are healed");
        let is_sound = |one: &Machine| {
            core.iter().any(|name| name == one.name()) || !one.may_be_corrupt() && !one.is_damaged()
        };
        self.machines.iter().for_each(|one| one.disk().set_capacity(None));
        let mut unhealed = std::mem::take(&mut *locked(&self.unhealed));
        // A node that returns as a new member needs its links first.
        unhealed
            .sort_by_key(|(fault, _)| matches!(fault.kind, FaultKind::Leave | FaultKind::Remove));
        for (fault, laid) in unhealed {
            self.end(&fault, laid).await;
        }
        let (nodes, broken): (Vec<_>, Vec<_>) = self.machines.iter().cloned().partition(is_sound);
        nodes.iter().for_each(Machine::come_back);
        for machine in &broken {
            self.lose_for_good(machine, &nodes).await?;
        }
        for machine in nodes.iter().filter(|one| !one.is_settled()) {
            self.bring_back(machine).await;
            // A node that was wiped while it joined is refused until its former self is removed.
            if !machine.is_settled() && machine.is_wiped() {
                self.remove_member(machine, &nodes).await?;
                self.bring_back(machine).await;
            }
        }
        self.serve_within(MEMBERS_WITHIN, |one| nodes.iter().any(|of| of.id() == one.id())).await?;
        Ok(nodes)
    }

    /// Cuts a machine's power for good, and has the others remove its member.
    async fn lose_for_good(&self, machine: &Machine, others: &[Machine]) -> Result<(), String> {
        let node = Some(machine.name().to_owned());
        let fault =
            Fault { node, ..Fault::new(FaultKind::Remove, SpanRange::fixed(Duration::ZERO)) };
        self.report_fault(&fault, true);
        machine.dismiss(true);
        machine.power_cut();
        self.remove_member(machine, others).await
    }

    async fn remove_member(&self, machine: &Machine, others: &[Machine]) -> Result<(), String> {
        let others: Vec<_> =
            others.iter().filter(|one| one.id() != machine.id()).cloned().collect();
        let (operator, end) =
            (Operator::new(&others, &self.record), virtual_now() + MEMBERS_WITHIN);
        loop {
            let remove = ops::RemoveMember { member: machine.member_name() };
            match operator.try_call(remove.into()).await {
                Ok(_) | Err(ApiError::NotFound(_)) => return Ok(()),
                Err(error) if virtual_now() >= end => {
                    return Err(format!("{} cannot be removed: {error}", machine.name()));
                }
                Err(_) => sleep_virtual(LOOKS).await,
            }
        }
    }

    fn without_restless_tables(&self, look: &Look) -> Arc<Look> {
        let clock = |one: &Machine| Clocks::current().wall(one.id()).since(WallTime::UNIX_EPOCH);
        let seconds = self.machines.iter().filter_map(|one| clock(one).as_secs().try_into().ok());
        let restless = restless_tables(&seconds.collect::<Vec<_>>());
        let mut look = look.clone();
        look.status.tables.retain(|one| !restless.contains(&one.table.id));
        Arc::new(look)
    }

    /// Waits until the looks at these nodes pass `check`, for at most `limit` after `since`.
    async fn reach(
        &self,
        nodes: &[Machine],
        check: Check,
        (since, limit): (Duration, Duration),
    ) -> Result<(), String> {
        let look = |one: &Machine| {
            let look = one.history_look().filter(|look| look.at + LOOK_AGE_MAX > virtual_now());
            let look = look.map(|look| self.without_restless_tables(&look));
            look.ok_or_else(|| format!("the history of {} does not run", one.name()))
        };
        loop {
            let looks: Result<Vec<_>, _> = nodes.iter().map(look).collect();
            let Err(why) = looks.and_then(|looks| check(&looks)) else { break };
            if virtual_now() >= since + limit {
                return Err(format!("after {limit:?} {why}"));
            }
            sleep_virtual(LOOKS).await;
        }
        self.record.note("world", &format!("V3: reached after {:?}", virtual_now() - since));
        Ok(())
    }
}
