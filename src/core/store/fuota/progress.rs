//! Reads deployments, and sums up how far they are.

use std::sync::Arc;

use clock::{Duration, WallTime};
use lorawan::DevEui;
use lorawan::app_layer::{PackageVersion, fragmentation};

use super::model::{Deployment, DeploymentDevice};
use super::run::{DeviceState, Phase, Run};
use crate::{Id, Refusal, State};

/// A deployment in figures.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Progress {
    /// What it is doing.
    pub phase: Phase,
    /// 0 for the first round; the others repair.
    pub round: u8,
    /// Number of devices.
    pub devices: u32,
    /// Those that have accepted the session of their last round.
    pub devices_set_up: u32,
    /// Those that have the image.
    pub devices_completed: u32,
    /// Those that have an error.
    pub devices_failed: u32,
    /// Fragments that have left the group's queue, in all rounds.
    pub fragments_sent: u32,
    /// The same at the end of this round.
    pub fragments_total: u32,
    /// When this round's multicast session begins.
    pub session_starts_at: Option<WallTime>,
    /// When this round is planned to end.
    pub expected_end_at: Option<WallTime>,
}

impl Deployment {
    /// Whether it has been started, and has not ended.
    #[must_use]
    pub const fn is_running(&self) -> bool {
        self.started_at.is_some() && self.completed_at.is_none()
    }

    /// Where one of its devices is.
    #[must_use]
    pub const fn device_state(&self, device: &DeploymentDevice) -> DeviceState {
        device.exchange.state
    }

    /// The transport of the image.
    #[must_use]
    pub fn fragmentation(&self, run: &Run) -> fragmentation::Session<'_> {
        fragmentation::Session {
            version: if run.target.ts004.version == 1 {
                PackageVersion::V1
            } else {
                PackageVersion::V2
            },
            index: self.settings.session_index,
            fragment_size: run.target.fragment_size,
            block_ack_delay: self.settings.block_ack_delay,
            descriptor: self.settings.descriptor,
            block: &self.settings.payload,
        }
    }

    /// The longest time by which a device delays its status.
    pub(super) const fn status_delay(&self) -> Duration {
        Duration::from_secs(16 << self.settings.block_ack_delay)
    }
}

impl State {
    /// Finds a deployment.
    pub fn fuota_deployment(&self, id: Id) -> Option<&Arc<Deployment>> {
        self.fuota_deployments.get(&id)
    }

    /// All deployments, in the order of their identifiers.
    pub fn fuota_deployments(&self) -> impl Iterator<Item = &Arc<Deployment>> {
        self.fuota_deployments.values()
    }

    /// The devices of a deployment, in order.
    pub fn fuota_devices(&self, id: Id) -> impl Iterator<Item = &DeploymentDevice> {
        let key = |byte| (id, DevEui::from_be_bytes([byte; 8]));
        self.fuota_devices.range(key(0)..=key(0xff)).map(|(_, device)| device)
    }

    pub(super) fn need_fuota(&self, id: Id) -> Result<&Arc<Deployment>, Refusal> {
        self.fuota_deployment(id).ok_or_else(|| Refusal::NotFound(format!("firmware update {id}")))
    }

    pub(super) fn running_fuota_of(&self, dev_eui: DevEui) -> Option<&Arc<Deployment>> {
        self.fuota_deployment(self.fuota_targets.get(&dev_eui)?.deployment?)
    }

    pub(super) fn any_fuota_device(&self, id: Id, is_in: impl Fn(DeviceState) -> bool) -> bool {
        self.fuota_devices(id).any(|one| is_in(one.exchange.state))
    }

    /// The number of fragments in the queue of a deployment's group.
    pub(super) fn fragments_waiting(&self, id: Id) -> u16 {
        self.multicast_group(id).and_then(|group| group.queue.len.try_into().ok()).unwrap_or(0)
    }

    /// Sums up a deployment.
    pub fn fuota_progress(&self, deployment: &Deployment) -> Progress {
        let count = |counts: fn(&DeploymentDevice) -> bool| {
            self.fuota_devices(deployment.id).map(|one| u32::from(counts(one))).sum()
        };
        let (run, waiting) = (deployment.run.as_ref(), self.fragments_waiting(deployment.id));
        Progress {
            phase: run.map_or(Phase::Created, |run| run.phase),
            round: run.map_or(0, |run| run.round.number),
            devices: count(|_| true),
            devices_set_up: count(|one| one.mc_session_completed_at.is_some()),
            devices_completed: count(|one| one.completed_at.is_some()),
            devices_failed: count(|one| !one.error.is_empty()),
            fragments_sent: run.map_or(0, |run| {
                run.fragments_before + u32::from(run.round.queued.saturating_sub(waiting))
            }),
            fragments_total: run
                .map_or(0, |run| run.fragments_before + u32::from(run.round.content.len())),
            session_starts_at: run.map(|run| run.round.session_start),
            expected_end_at: run.map(|run| run.round.expected_end),
        }
    }
}
