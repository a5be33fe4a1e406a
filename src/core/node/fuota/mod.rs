//! The leader's part in firmware updates: it proposes the steps that need a clock, random numbers
//! or keys. The replicated state says which step is due, so a new leader goes on at once.

pub(crate) mod metrics;
mod steps;

use std::collections::BTreeMap;

use clock::{Duration, Instant, Now};
use store::fuota::FuotaCommand;
use store::{Command, Id, Proposal, RequestId};

use crate::context::{Advance, Context, Phase};
use crate::effect::Effect;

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

    /// Takes the deployments over, or leaves them to another node.
    fn follow_leadership(&mut self, cx: &Context, now: Instant) {
        let leads = cx.is_leader() && cx.phase != Phase::Starting && !cx.halted;
        if leads != self.leads {
            let running =
                cx.state.fuota_deployments().filter(|deployment| leads && deployment.is_running());
            *self =
                Self { leads, deadlines: running.map(|deployment| (deployment.id, now)).collect() };
        }
    }

    pub(crate) fn follow(&mut self, cx: &Context, now: Now, advance: Advance<'_>) {
        let Advance::Entry { entry, .. } = advance else { return };
        self.follow_leadership(cx, now.instant);
        for proposal in entry.proposals.iter().filter(|_| self.leads) {
            if let Command::Fuota(command) = &proposal.command
                && let FuotaCommand::Start(id) | FuotaCommand::Step { id, .. } = **command
            {
                self.deadlines.insert(id, now.instant + STEP_PAUSE);
            }
        }
    }

    /// Looks at one deployment, the one that has waited longest.
    pub(crate) fn handle_timeout(&mut self, cx: &mut Context, now: Now) {
        self.follow_leadership(cx, now.instant);
        let first = self.deadlines.iter().min_by_key(|(_, at)| **at);
        let Some((&id, _)) = first.filter(|(_, at)| **at <= now.instant) else { return };
        let deployment = cx.state.fuota_deployment(id).filter(|deployment| deployment.is_running());
        let Some((deployment, run)) =
            deployment.and_then(|deployment| Some((deployment, deployment.run.as_ref()?)))
        else {
            self.deadlines.remove(&id);
            return;
        };
        let Some(due) = cx.state.fuota_due(deployment, now.wall).filter(|_| cx.quorum) else {
            self.deadlines.insert(id, now.instant + LOOK_EVERY);
            return;
        };
        let maker = steps::StepMaker {
            state: &cx.state,
            vault: &cx.vault,
            id,
            session: deployment.fragmentation(run),
        };
        let step = maker.make(due, &mut cx.rng);
        let command =
            Command::Fuota(Box::new(FuotaCommand::Step { id, revision: run.revision, step }));
        let request = RequestId(cx.random_id().0);
        cx.effects.push_back(Effect::Propose(Proposal::new(request, command)));
        self.deadlines.insert(id, now.instant + STEP_TIMEOUT);
    }
}
