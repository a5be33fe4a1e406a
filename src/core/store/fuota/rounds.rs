//! Takes a deployment from its start through the phases of its rounds to its end.

use super::model::{Deployment, DeploymentDevice, JobKind, StatusRequest};
use super::run::{Content, DeviceState, Phase, Run, Window};
use super::timetable::{Plan, Planner};
use crate::{Applied, Id, Notice, Refusal, State};

const REPAIR_ROUNDS_MAX: u8 = 3;
/// A repair sends twice what the worst device lacks, and so many more: not every parity fragment
/// tells a device something new.
const REPAIR_EXTRA: u16 = 12;

impl State {
    pub(super) fn change_run(&mut self, id: Id, change: impl FnOnce(&mut Run)) {
        self.change_fuota(id, |deployment| deployment.run.as_mut().map(change));
    }

    pub(super) fn start_fuota(
        &mut self,
        deployment: &Deployment,
        applied: &mut Applied,
    ) -> Result<(), Refusal> {
        let (id, settings, now) = (deployment.id, &deployment.settings, self.time());
        let target = self.fuota_profile(settings)?;
        self.check_fuota_start(id, settings, &target)?;
        let planner = Planner::new(self, deployment, &target);
        if settings.is_class_b && !planner.has_gateways() {
            let text = "class B needs a gateway with true GPS time, and none has heard the devices";
            return Err(Refusal::Invalid(text.into()));
        }
        let Plan { round, setup: window, estimate } = planner.first_round()?;
        let run = Run {
            revision: 0,
            estimate,
            target,
            group: None,
            phase: Phase::Setup,
            phase_since: now,
            window,
            round,
            fragments_before: 0,
        };
        self.change_fuota(id, |one| (one.started_at, one.run) = (Some(now), Some(run)));
        for dev_eui in self.fuota_devices(id).map(|one| one.dev_eui).collect::<Vec<_>>() {
            self.fuota_targets.entry(dev_eui).or_default().deployment = Some(id);
        }
        self.begin_jobs(id, &[JobKind::CreateMcGroup], now);
        self.open_window(deployment, window, applied, DeploymentDevice::begin_round);
        Ok(())
    }

    fn count_fuota_devices(&self, id: Id, is_in: impl Fn(DeviceState) -> bool) -> usize {
        self.fuota_devices(id).filter(|one| is_in(one.exchange.state)).count()
    }

    /// Changes each device that has neither the image nor an error.
    fn change_open_devices(
        &mut self,
        deployment: &Deployment,
        applied: &mut Applied,
        mut change: impl FnMut(&mut DeploymentDevice),
    ) {
        let open = self.fuota_devices(deployment.id).filter(|one| !one.exchange.state.is_final());
        for dev_eui in open.map(|one| one.dev_eui).collect::<Vec<_>>() {
            self.change_fuota_device(deployment, dev_eui, applied, &mut change);
        }
    }

    fn open_window(
        &mut self,
        deployment: &Deployment,
        window: Window,
        applied: &mut Applied,
        begin: impl Fn(&mut DeploymentDevice),
    ) {
        let count = self.count_fuota_devices(deployment.id, |state| !state.is_final());
        let (mut at, spacing) =
            (window.opens_at, window.spread / u32::try_from(count.max(1)).unwrap_or(1));
        self.change_run(deployment.id, |run| run.window = window);
        self.change_open_devices(deployment, applied, |device| {
            begin(device);
            device.exchange.not_before = at;
            at = at.saturating_add(spacing);
        });
    }

    fn enter_phase(&mut self, id: Id, phase: Phase) {
        let now = self.time();
        self.change_run(id, |run| (run.phase, run.phase_since) = (phase, now));
    }

    pub(super) fn end_fuota_phase(
        &mut self,
        deployment: &Deployment,
        run: &Run,
        applied: &mut Applied,
    ) {
        match run.phase {
            Phase::Setup => self.end_setup(deployment, run, applied),
            Phase::Transfer => self.end_transfer(deployment, run, applied),
            Phase::Status => self.end_status(deployment, run, applied),
            Phase::Created | Phase::Completed => {}
        }
    }

    /// Ends the wait for the answers that are still missing.
    fn give_up_requests(&mut self, deployment: &Deployment, applied: &mut Applied) {
        let asked = self.fuota_devices(deployment.id).filter(|one| one.request().is_some());
        for dev_eui in asked.map(|one| one.dev_eui).collect::<Vec<_>>() {
            self.give_up_request(deployment, dev_eui, applied);
        }
    }

    fn end_setup(&mut self, deployment: &Deployment, run: &Run, applied: &mut Applied) {
        let (id, round) = (deployment.id, &run.round);
        self.give_up_requests(deployment, applied);
        let late =
            self.fuota_devices(id).filter(|one| one.mc_session_completed_at.is_none()).count();
        self.warn_in_job(id, Notice::SessionUnconfirmedBy, late);
        if !self.any_fuota_device(id, |state| state == DeviceState::Ready) {
            return self.end_round(deployment, run, applied);
        }
        self.change_open_devices(deployment, applied, |device| {
            if device.exchange.state == DeviceState::Ready {
                device.enter(DeviceState::Receiving);
            }
        });
        self.enter_phase(id, Phase::Transfer);
        let transfer = round.interval * round.content.len().into();
        self.begin_jobs(id, &[JobKind::Enqueue], round.first_fragment_at.saturating_add(transfer));
    }

    fn end_transfer(&mut self, deployment: &Deployment, run: &Run, applied: &mut Applied) {
        let (id, now, round) = (deployment.id, self.time(), &run.round);
        let sent = round.queued.saturating_sub(self.fragments_waiting(id));
        self.flush_multicast(id);
        applied.multicast_groups.push(id);
        let queue = self.multicast_group(id).map(|group| group.queue.clone()).unwrap_or_default();
        let error = queue.last_error.filter(|(at, _)| *at >= run.phase_since);
        let unsent = round.content.len() - sent;
        let went_out = unsent == 0 && error.is_none();
        self.change_run(id, |run| (run.round.queued, run.round.went_out) = (sent, went_out));
        if let Some((_, why)) = error {
            self.change_last_job(id, |job| job.warning = why);
        }
        self.warn_in_job(id, Notice::FragmentsLeft, unsent.into());
        if deployment.settings.status_request == StatusRequest::NoRequest {
            if queue.sent < run.target.fragments.into() {
                return self.abort_fuota(id, &Notice::TooFewFragmentsSent, applied);
            }
            self.change_open_devices(deployment, applied, |device| device.complete(now));
            return self.finish_fuota(id, run, applied);
        }
        let window =
            Planner::new(self, deployment, &run.target).status_window(now, round.session_end);
        self.enter_phase(id, Phase::Status);
        self.begin_jobs(id, &[JobKind::FragStatus], window.closes_at);
        self.open_window(deployment, window, applied, |device| {
            if device.exchange.state == DeviceState::Receiving {
                device.enter(DeviceState::FragStatus);
            }
        });
    }

    fn end_status(&mut self, deployment: &Deployment, run: &Run, applied: &mut Applied) {
        self.give_up_requests(deployment, applied);
        let count =
            self.count_fuota_devices(deployment.id, |state| state == DeviceState::Incomplete);
        self.warn_in_job(deployment.id, Notice::DevicesIncomplete, count);
        self.end_round(deployment, run, applied);
    }

    fn end_round(&mut self, deployment: &Deployment, run: &Run, applied: &mut Applied) {
        let id = deployment.id;
        if run.round.number >= REPAIR_ROUNDS_MAX {
            self.change_open_devices(deployment, applied, |device| {
                device.fail(match device.fragments_missing {
                    Some(count) => Notice::LacksFragmentsAfter(REPAIR_ROUNDS_MAX, count),
                    None => Notice::NotSetUpAfter(REPAIR_ROUNDS_MAX),
                });
            });
        }
        if !self.any_fuota_device(id, |state| !state.is_final()) {
            return self.finish_fuota(id, run, applied);
        }
        let (content, sent) = (
            self.repair_content(deployment, run),
            run.fragments_before + u32::from(run.round.queued),
        );
        let Plan { round, setup, .. } = Planner::new(self, deployment, &run.target).repair_round(
            run.round.number + 1,
            content,
            sent,
        );
        self.begin_setup_jobs(id, &round);
        self.change_run(id, |run| (run.round, run.fragments_before) = (round, sent));
        self.enter_phase(id, Phase::Setup);
        self.open_window(deployment, setup, applied, DeploymentDevice::begin_round);
    }

    /// A device without a fragment needs the image itself: its decoder has no memory to work from
    /// parity alone.
    fn repair_content(&self, deployment: &Deployment, run: &Run) -> Content {
        let (last, all) = (run.round.content, run.target.fragments);
        let mut content = Content {
            data: 0,
            parity: 0,
            parity_before: last.parity_before.wrapping_add(last.parity),
        };
        for device in self.fuota_devices(deployment.id).filter(|one| !one.exchange.state.is_final())
        {
            let parity = match device.fragments_missing.filter(|_| device.has_fragments()) {
                Some(missing) => 2 * missing,
                None => {
                    content.data = all;
                    deployment.settings.parity_for(all)
                }
            };
            content.parity = content.parity.max(parity + REPAIR_EXTRA);
        }
        content
    }

    /// Ends a deployment if it runs. The devices without the image get `why` as their error.
    pub(super) fn abort_fuota(&mut self, id: Id, why: &Notice, applied: &mut Applied) {
        let Some(deployment) = self.fuota_deployment(id).cloned() else { return };
        let Some(run) = deployment.run.as_ref().filter(|_| deployment.is_running()) else { return };
        let error = self.stored_text(why.clone());
        self.change_last_job(id, |job| job.error = error);
        self.change_open_devices(&deployment, applied, |device| device.fail(why.clone()));
        self.finish_fuota(id, run, applied);
    }

    fn finish_fuota(&mut self, id: Id, run: &Run, applied: &mut Applied) {
        let now = self.time();
        if run.group.is_some() {
            self.begin_jobs(id, &[JobKind::DeleteMcGroup], now);
            self.remove_multicast_group(id, applied);
        }
        self.begin_jobs(id, &[JobKind::Complete], now);
        let failed = self.count_fuota_devices(id, |state| state == DeviceState::Failed);
        self.warn_in_job(id, Notice::DevicesFailed, failed);
        self.enter_phase(id, Phase::Completed);
        self.change_run(id, |run| run.group = None);
        self.change_fuota(id, |deployment| deployment.completed_at = Some(now));
    }
}
