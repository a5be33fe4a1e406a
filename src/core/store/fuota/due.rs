//! Decides what the leader must do next for a deployment.

use clock::WallTime;
use lorawan::DevEui;
use mac::Sealed;

use super::model::{Deployment, DeploymentDevice};
use super::run::{DeviceState, Phase, Run};
use crate::State;

/// One step has the leader calculate MICs over about this many bytes, and for at least one device.
const MIC_BYTES_PER_STEP: usize = 512 << 10;
const KEYS_PER_STEP: usize = 64;
/// One fragment is being sent, and the next is ready.
const FRAGMENTS_WAITING_MAX: u16 = 2;

/// What a deployment needs from the leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Due<'a> {
    /// [`super::Step::CreateGroup`].
    Group,
    /// [`super::Step::SetKeys`].
    Keys {
        /// The group's McKey.
        mc_key: &'a Sealed,
        /// Whether the root keys are AppKeys, and no GenAppKeys.
        is_1_1: bool,
        /// Each device with its root key and its next SessionCnt.
        devices: Vec<(DevEui, Option<&'a Sealed>, u16)>,
    },
    /// [`super::Step::Request`].
    Request(DevEui),
    /// [`super::Step::Fragment`] with this number.
    Fragment(u16),
    /// [`super::Step::EndPhase`].
    EndPhase,
}

impl State {
    /// Returns what is due at the time `now`.
    pub fn fuota_due<'a>(&'a self, deployment: &'a Deployment, now: WallTime) -> Option<Due<'a>> {
        let run = deployment.run.as_ref().filter(|_| deployment.is_running())?;
        let (id, now, round) = (deployment.id, now.max(self.time()), &run.round);
        let Some((_, mc_key)) = &run.group else { return Some(Due::Group) };
        if self.is_fuota_phase_over(deployment, run, now) {
            return Some(Due::EndPhase);
        }
        if run.phase == Phase::Transfer {
            let is_due = round.queued < round.content.len()
                && now
                    >= round.first_fragment_at.saturating_add(round.interval * round.queued.into())
                && self.fragments_waiting(id) < FRAGMENTS_WAITING_MAX;
            return is_due.then(|| Due::Fragment(run.next_fragment()));
        }
        let with_root_key = |&DeploymentDevice { dev_eui, .. }| {
            let root_key = self.device(dev_eui).and_then(|device| run.target.root_key(device));
            (
                dev_eui,
                root_key,
                self.fuota_targets.get(&dev_eui).map_or(0, |one| one.next_session_cnt),
            )
        };
        let batch = MIC_BYTES_PER_STEP / deployment.settings.payload.len().max(1);
        let keyless = self.fuota_devices(id).filter(|one| one.needs_keys());
        let devices: Vec<_> =
            keyless.take(batch.clamp(1, KEYS_PER_STEP)).map(with_root_key).collect();
        if !devices.is_empty() {
            return Some(Due::Keys { mc_key, is_1_1: run.target.is_1_1, devices });
        }
        let is_due =
            |one: &&DeploymentDevice| self.is_request_due(deployment, one, now, run.window.period);
        let mut unasked = self.fuota_devices(id).take_while(|_| run.window.is_class_c);
        unasked.find(is_due).map(|one| Due::Request(one.dev_eui))
    }

    pub(super) fn is_fuota_phase_over(
        &self,
        deployment: &Deployment,
        run: &Run,
        now: WallTime,
    ) -> bool {
        let (id, round) = (deployment.id, &run.round);
        let is_over = if run.phase == Phase::Transfer {
            now >= round.session_end
                || round.queued == round.content.len() && self.fragments_waiting(id) == 0
        } else {
            now >= run.window.closes_at
        };
        // After the cluster's time was set back, the timetable could lie years ahead.
        is_over
            || now < run.phase_since
            || !self.any_fuota_device(id, |state| state < DeviceState::Incomplete)
    }
}
