//! Applies the leader's steps. Each names the revision that it was made for, so neither a repeated
//! step nor that of a former leader changes anything.

use std::collections::BTreeSet;
use std::sync::Arc;

use lorawan::DevEui;

use super::command::Step;
use super::model::{Deployment, JobKind};
use super::run::{GroupKeys, Phase, Run, SetupKeys};
use crate::multicast::{MulticastGroup, MulticastItem, QueueState};
use crate::{Applied, Id, Notice, Put, Refusal, State};

impl State {
    pub(super) fn step_fuota(
        &mut self,
        id: Id,
        revision: u64,
        step: &Step,
        applied: &mut Applied,
    ) -> Result<(), Refusal> {
        let deployment = Arc::clone(self.need_fuota(id)?);
        let run = deployment
            .run
            .as_ref()
            .filter(|run| run.revision == revision && self.is_step_due(&deployment, run, step));
        let run = run.ok_or_else(|| Refusal::InUse("this step is not due".into()))?;
        self.change_run(id, |run| run.revision += 1);
        if let Err(refusal) = self.make_step(&deployment, run, step, applied) {
            self.abort_fuota(id, &Notice::GroupFailed(refusal), applied);
        }
        Ok(())
    }

    fn is_step_due(&self, deployment: &Deployment, run: &Run, step: &Step) -> bool {
        let now = self.time();
        deployment.is_running()
            && match step {
                Step::CreateGroup(_) => run.group.is_none(),
                Step::SetKeys(_) => run.group.is_some(),
                Step::Request(dev_eui) => {
                    let device = self.fuota_devices.get(&(deployment.id, *dev_eui));
                    device.is_some_and(|one| {
                        self.is_request_due(deployment, one, now, run.window.period)
                    })
                }
                Step::Fragment(_) => {
                    run.phase == Phase::Transfer && run.round.queued < run.round.content.len()
                }
                Step::EndPhase => {
                    run.group.is_some() && self.is_fuota_phase_over(deployment, run, now)
                }
            }
    }

    fn make_step(
        &mut self,
        deployment: &Deployment,
        run: &Run,
        step: &Step,
        applied: &mut Applied,
    ) -> Result<(), Refusal> {
        let id = deployment.id;
        match step {
            Step::CreateGroup(keys) => self.create_fuota_group(deployment, run, keys)?,
            Step::SetKeys(all) => {
                for (dev_eui, keys) in all {
                    self.set_setup_keys(deployment, run, (*dev_eui, *keys), applied);
                }
            }
            Step::Request(dev_eui) => self.send_request(deployment, run, *dev_eui, applied),
            Step::Fragment(data) => {
                let (f_port, expires_at) = (run.target.ts004.f_port, Some(run.round.session_end));
                self.enqueue_multicast(
                    id,
                    &MulticastItem { f_port, data: data.clone(), expires_at, lifetime: None },
                    applied,
                )?;
                self.change_run(id, |run| run.round.queued += 1);
            }
            Step::EndPhase => self.end_fuota_phase(deployment, run, applied),
        }
        Ok(())
    }

    fn create_fuota_group(
        &mut self,
        deployment: &Deployment,
        run: &Run,
        keys: &GroupKeys,
    ) -> Result<(), Refusal> {
        let (id, settings, now) = (deployment.id, &deployment.settings, self.time());
        let value = MulticastGroup {
            id,
            application_id: settings.application_id,
            name: format!("fuota-{id}"),
            mc_addr: keys.mc_addr,
            keys: keys.keys.clone(),
            fingerprint: keys.fingerprint,
            f_cnt: 0,
            channel: run.target.channel.clone(),
            gps_time_scheduling: settings.is_gps_scheduled,
            deployment: Some(id),
            gateways: BTreeSet::new(),
            queue: QueueState::default(),
            created_at: now,
            updated_at: now,
        };
        self.put_multicast_group(&Put { must_exist: Some(false), value })?;
        self.change_run(id, |run| run.group = Some((keys.mc_addr, keys.mc_key.clone())));
        self.begin_jobs(id, &[JobKind::AddDevsToMcGroup], now);
        let members: Vec<_> = self.fuota_devices(id).map(|one| one.dev_eui).collect();
        self.add_multicast_members(id, &members)?;
        self.begin_jobs(id, &[JobKind::AddGwsToMcGroup], now);
        self.add_multicast_gateways(id, &Vec::from_iter(deployment.gateways.keys().copied()))?;
        self.begin_setup_jobs(id, &run.round);
        Ok(())
    }

    fn set_setup_keys(
        &mut self,
        deployment: &Deployment,
        run: &Run,
        (dev_eui, keys): (DevEui, Option<SetupKeys>),
        applied: &mut Applied,
    ) {
        if !self.fuota_devices.get(&(deployment.id, dev_eui)).is_some_and(|one| one.needs_keys()) {
            return;
        }
        self.raise_session_cnt(dev_eui, 1);
        self.change_fuota_device(deployment, dev_eui, applied, |device| match keys {
            Some(_) => device.exchange.keys = keys,
            None => device.fail(Notice::NoRootKey { is_1_1: run.target.is_1_1 }),
        });
    }

    pub(super) fn raise_session_cnt(&mut self, dev_eui: DevEui, by: u16) {
        let target = self.fuota_targets.entry(dev_eui).or_default();
        target.next_session_cnt = target.next_session_cnt.saturating_add(by);
    }
}
