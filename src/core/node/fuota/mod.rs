//! The leader's part in firmware updates: it proposes the steps that need a clock, random numbers
//! or keys. The replicated state says which step is due, so a new leader goes on at once.

pub(crate) mod metrics;
mod steps;

use clock::{Duration, Instant, Now};
use store::fuota::FuotaCommand;
use store::{Command, Id};

use crate::context::{Advance, Context, Phase};
use crate::outbox::Owner;
use crate::timers::Timer;

/// How often the leader looks at a running deployment.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// Pause between two steps, in which frames go first.
const STEP_PAUSE: Duration = Duration::from_millis(50);

#[derive(Debug, Default)]
pub(crate) struct Fuota {
    leads: bool,
}

impl Fuota {
    /// Takes the deployments over, or leaves them to another node.
    pub(crate) fn follow_leadership(&mut self, cx: &mut Context, now: Instant) {
        let led = self.leads;
        self.leads = cx.is_leader() && cx.phase != Phase::Starting && !cx.halted;
        if self.leads && !led {
            for deployment in cx.state.fuota_deployments().filter(|it| it.is_running()) {
                cx.timers.set(Timer::Fuota(deployment.id), now);
            }
        }
    }

    pub(crate) fn follow(&self, cx: &mut Context, now: Now, advance: Advance<'_>) {
        let Advance::Entry { entry, .. } = advance else { return };
        for proposal in entry.proposals.iter().filter(|_| self.leads) {
            if let Command::Fuota(command) = &proposal.command
                && let FuotaCommand::Start(id) = **command
            {
                cx.timers.set(Timer::Fuota(id), now.instant + STEP_PAUSE);
            }
        }
    }

    /// Proposes the step of a deployment that is due.
    pub(crate) fn handle_timer(&self, cx: &mut Context, now: Now, id: Id) {
        let deployment = cx.state.fuota_deployment(id).filter(|it| self.leads && it.is_running());
        let Some((deployment, run)) =
            deployment.and_then(|deployment| Some((deployment, deployment.run.as_ref()?)))
        else {
            return;
        };
        let Some(due) = cx.state.fuota_due(deployment, now.wall).filter(|_| cx.quorum) else {
            return cx.timers.set(Timer::Fuota(id), now.instant + LOOK_EVERY);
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
        cx.propose(Owner::Fuota(id), command);
    }
}

/// Call this when a step has its outcome.
pub(crate) fn handle_outcome(cx: &mut Context, now: Instant, id: Id, is_done: bool) {
    cx.timers.set(Timer::Fuota(id), now + if is_done { STEP_PAUSE } else { LOOK_EVERY });
}
