//! Keeps the list of jobs, which tells an operator what a deployment has done. Each device goes
//! through its set-up at its own pace, so the three jobs of a set-up run side by side.

use clock::WallTime;

use super::model::{Job, JobKind};
use super::run::{DeviceState, Round};
use crate::{Id, Notice, State, Text};

impl JobKind {
    /// The state of a device whose answer the job waits for.
    const fn awaits(self) -> Option<DeviceState> {
        match self {
            Self::McGroupSetup => Some(DeviceState::McGroupSetup),
            Self::FragSessionSetup => Some(DeviceState::FragSessionSetup),
            Self::McSession => Some(DeviceState::McSession),
            Self::FragStatus => Some(DeviceState::FragStatus),
            Self::CreateMcGroup
            | Self::AddDevsToMcGroup
            | Self::AddGwsToMcGroup
            | Self::Enqueue
            | Self::DeleteMcGroup
            | Self::Complete => None,
        }
    }
}

impl State {
    /// Ends the open jobs, and begins these.
    pub(super) fn begin_jobs(&mut self, id: Id, kinds: &[JobKind], ends_at: WallTime) {
        let now = self.time();
        self.change_fuota(id, |deployment| {
            for job in &mut deployment.jobs {
                job.completed_at.get_or_insert(now);
            }
            let retries = deployment.settings.unicast_max_retry_count;
            deployment.jobs.extend(kinds.iter().map(|&kind| Job {
                kind,
                created_at: now,
                completed_at: (kind == JobKind::Complete).then_some(now),
                max_retry_count: kind.awaits().map_or(0, |_| retries),
                attempt_count: kind.awaits().is_none().into(),
                scheduler_run_after: ends_at,
                warning: Text::default(),
                error: Text::default(),
            }));
        });
    }

    pub(super) fn begin_setup_jobs(&mut self, id: Id, round: &Round) {
        let all = [JobKind::McGroupSetup, JobKind::FragSessionSetup, JobKind::McSession];
        self.begin_jobs(
            id,
            if round.content.data > 0 { &all } else { &all[2..] },
            round.session_start,
        );
    }

    pub(super) fn change_last_job(&mut self, id: Id, change: impl FnOnce(&mut Job)) {
        self.change_fuota(id, |deployment| deployment.jobs.last_mut().map(change));
    }

    /// Gives the last job a warning with `count`, unless that is zero.
    pub(super) fn warn_in_job(&mut self, id: Id, notice: fn(usize) -> Notice, count: usize) {
        if count > 0 {
            let warning = self.stored_text(notice(count));
            self.change_last_job(id, |job| job.warning = warning);
        }
    }

    pub(super) fn count_attempt(&mut self, id: Id, state: DeviceState, attempts: u8) {
        self.change_fuota(id, |deployment| {
            let job = deployment.jobs.iter_mut().rfind(|job| job.kind.awaits() == Some(state));
            job.map(|job| job.attempt_count = job.attempt_count.max(attempts))
        });
    }

    /// Ends the jobs that every device is past.
    pub(super) fn end_answered_jobs(&mut self, id: Id) {
        let (now, slowest) =
            (self.time(), self.fuota_devices(id).map(|one| one.exchange.state).min());
        self.change_fuota(id, |deployment| {
            let is_past = |job: &&mut Job| job.kind.awaits().is_some_and(|one| Some(one) < slowest);
            for job in deployment.jobs.iter_mut().filter(is_past) {
                job.completed_at.get_or_insert(now);
            }
        });
    }
}
