//! The leader's part in firmware updates: it proposes the steps that need a clock, random numbers
//! or keys. The replicated state says which step is due, so a new leader goes on at once.

pub(crate) mod metrics;
mod steps;

use std::collections::BTreeMap;

use clock::{Duration, Instant, Now};
use store::fuota::FuotaCommand;
use store::{Command, Entry, Id, Proposal, RequestId};

use crate::effect::Effect;
use crate::machine::{Node, Phase};

/// How often the leader looks at a running deployment.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// Pause between two steps, in which frames go first.
const STEP_PAUSE: Duration = Duration::from_millis(50);
/// A step that has not come through the log by then is made again.
const STEP_TIMEOUT: Duration = Duration::from_secs(5);

/// When the leader looks at each running deployment next.
#[derive(Debug, Default)]
pub(crate) struct Fuota {
    leads: bool,
    deadlines: BTreeMap<Id, Instant>,
}

impl Fuota {
    pub(crate) fn poll_timeout(&self) -> Option<(Instant, &'static str)> {
        self.deadlines.values().min().map(|at| (*at, "firmware update"))
    }
}

impl Node {
    /// Takes the deployments over, or leaves them to another node.
    fn follow_leadership(&mut self, now: Instant) {
        let leads = self.leader == Some(self.node) && self.phase != Phase::Starting && !self.halted;
        if leads != self.fuota.leads {
            let running = self.state.fuota_deployments().filter(|one| leads && one.is_running());
            self.fuota = Fuota { leads, deadlines: running.map(|one| (one.id, now)).collect() };
        }
    }

    pub(crate) fn fuota_applied(&mut self, now: Now, entry: &Entry) {
        self.follow_leadership(now.instant);
        for proposal in entry.proposals.iter().filter(|_| self.fuota.leads) {
            if let Command::Fuota(command) = &proposal.command
                && let FuotaCommand::Start(id) | FuotaCommand::Step { id, .. } = **command
            {
                self.fuota.deadlines.insert(id, now.instant + STEP_PAUSE);
            }
        }
    }

    /// Looks at one deployment, the one that has waited longest.
    pub(crate) fn handle_fuota_timeout(&mut self, now: Now) {
        self.follow_leadership(now.instant);
        let first = self.fuota.deadlines.iter().min_by_key(|(_, at)| **at);
        let Some((&id, _)) = first.filter(|(_, at)| **at <= now.instant) else { return };
        let deployment = self.state.fuota_deployment(id).filter(|one| one.is_running());
        let Some((deployment, run)) = deployment.and_then(|one| Some((one, one.run.as_ref()?)))
        else {
            self.fuota.deadlines.remove(&id);
            return;
        };
        let Some(due) = self.state.fuota_due(deployment, now.wall).filter(|_| self.quorum) else {
            self.fuota.deadlines.insert(id, now.instant + LOOK_EVERY);
            return;
        };
        let maker = steps::StepMaker {
            state: &self.state,
            vault: &self.vault,
            id,
            session: deployment.fragmentation(run),
        };
        let step = maker.make(due, &mut self.rng);
        let command =
            Command::Fuota(Box::new(FuotaCommand::Step { id, revision: run.revision, step }));
        let request = RequestId(self.random_id().0);
        self.effects.push_back(Effect::Propose(Proposal { request, command }));
        self.fuota.deadlines.insert(id, now.instant + STEP_TIMEOUT);
    }
}
