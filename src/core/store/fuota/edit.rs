//! Applies what operators do to deployments, and what other deletions and a restore do to them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use lorawan::{DevEui, GatewayEui};

use super::checks::DEPLOYMENT_DEVICES_MAX;
use super::command::FuotaCommand;
use super::model::{Deployment, DeploymentDevice, Settings};
use super::timetable::Planner;
use crate::apply::ApplyResult;
use crate::limits::MULTICAST_GATEWAYS_MAX;
use crate::{Applied, Id, Notice, Refusal, Reply, State};

impl State {
    pub(crate) fn apply_fuota(
        &mut self,
        command: &FuotaCommand,
        applied: &mut Applied,
    ) -> ApplyResult {
        use FuotaCommand as C;
        match command {
            C::Create { id, settings } => self.create_fuota(*id, settings)?,
            C::Update { id, settings } => self.update_fuota(*id, settings)?,
            C::Delete(id) => self.remove_fuota(self.need_fuota(*id)?.id, applied),
            C::Start(id) => self.start_fuota(&*self.unstarted_fuota(*id)?, applied)?,
            C::AddDevices { id, dev_euis } => self.add_fuota_devices(*id, dev_euis)?,
            C::RemoveDevices { id, dev_euis } => {
                self.unstarted_fuota(*id)?;
                for dev_eui in dev_euis {
                    self.fuota_devices.remove(&(*id, *dev_eui));
                }
            }
            C::AddGateways { id, gateway_ids } => self.add_fuota_gateways(*id, gateway_ids)?,
            C::RemoveGateways { id, gateway_ids } => {
                self.unstarted_fuota(*id)?;
                for gateway in gateway_ids {
                    self.change_fuota(*id, |one| one.gateways.remove(gateway));
                }
            }
            C::Step { id, revision, step } => self.step_fuota(*id, *revision, step, applied)?,
        }
        Ok(Reply::Done)
    }

    pub(super) fn change_fuota<R>(&mut self, id: Id, change: impl FnOnce(&mut Deployment) -> R) {
        if let Some(deployment) = self.fuota_deployments.get_mut(&id) {
            change(Arc::make_mut(deployment));
        }
    }

    fn unstarted_fuota(&self, id: Id) -> Result<Arc<Deployment>, Refusal> {
        let deployment = self.need_fuota(id)?;
        if deployment.started_at.is_some() {
            return Err(Refusal::InUse("the firmware update has been started already".into()));
        }
        Ok(Arc::clone(deployment))
    }

    fn create_fuota(&mut self, id: Id, settings: &Settings) -> Result<(), Refusal> {
        if self.fuota_deployment(id).is_some() {
            return Err(Refusal::AlreadyExists(format!("firmware update {id}")));
        }
        self.put_fuota(Deployment {
            id,
            settings: settings.clone(),
            gateways: BTreeMap::new(),
            created_at: self.time(),
            updated_at: self.time(),
            started_at: None,
            completed_at: None,
            jobs: Vec::new(),
            run: None,
        })
    }

    pub(crate) fn update_fuota(&mut self, id: Id, settings: &Settings) -> Result<(), Refusal> {
        let old = Arc::unwrap_or_clone(self.unstarted_fuota(id)?);
        if old.settings.application_id != settings.application_id {
            return Err(Refusal::Invalid("a firmware update stays with its application".into()));
        }
        for device in self.fuota_devices(id) {
            self.check_fuota_device(settings, device.dev_eui)?;
        }
        let updated_at = self.next_updated_at(Some(old.updated_at));
        self.put_fuota(Deployment { settings: settings.clone(), updated_at, ..old })
    }

    fn put_fuota(&mut self, deployment: Deployment) -> Result<(), Refusal> {
        let target = self.fuota_profile(&deployment.settings)?;
        Planner::new(self, &deployment, &target).first_round()?;
        self.check_fuota_room(deployment.id, &deployment.settings)?;
        self.fuota_deployments.insert(deployment.id, Arc::new(deployment));
        Ok(())
    }

    fn add_fuota_devices(&mut self, id: Id, all: &[DevEui]) -> Result<(), Refusal> {
        let deployment = self.unstarted_fuota(id)?;
        let new: BTreeSet<_> =
            all.iter().filter(|one| !self.fuota_devices.contains_key(&(id, **one))).collect();
        if self.fuota_devices(id).count() + new.len() > DEPLOYMENT_DEVICES_MAX {
            let text = format!("a firmware update has at most {DEPLOYMENT_DEVICES_MAX} devices");
            return Err(Refusal::LimitReached(text));
        }
        for dev_eui in &new {
            self.check_fuota_device(&deployment.settings, **dev_eui)?;
        }
        for &dev_eui in new {
            let device =
                DeploymentDevice { dev_eui, created_at: self.time(), ..Default::default() };
            self.fuota_devices.insert((id, dev_eui), device);
        }
        Ok(())
    }

    fn add_fuota_gateways(&mut self, id: Id, all: &[GatewayEui]) -> Result<(), Refusal> {
        let deployment = self.unstarted_fuota(id)?;
        let tenant = self.tenant_of(deployment.settings.application_id);
        let region = self.fuota_profile(&deployment.settings)?.channel.region;
        let mut gateways = deployment.gateways.clone();
        for eui in all {
            let Some(gateway) = self.gateway(*eui).filter(|one| Some(one.tenant_id) == tenant)
            else {
                return Err(Refusal::NotFound(format!("gateway {eui} of the update's tenant")));
            };
            if gateway.channel_plan.as_ref().is_some_and(|plan| plan.region != region) {
                return Err(Refusal::Invalid(format!("gateway {eui} is not in {region}")));
            }
            gateways.entry(*eui).or_insert(self.time());
        }
        if gateways.len() > MULTICAST_GATEWAYS_MAX {
            let text = format!("a firmware update has at most {MULTICAST_GATEWAYS_MAX} gateways");
            return Err(Refusal::LimitReached(text));
        }
        self.change_fuota(id, |one| one.gateways = gateways);
        Ok(())
    }

    fn fuota_ids(&self, chosen: impl Fn(&Deployment) -> bool) -> Vec<Id> {
        self.fuota_deployments().filter(|one| chosen(one)).map(|one| one.id).collect()
    }

    fn remove_fuota(&mut self, id: Id, applied: &mut Applied) {
        self.abort_fuota(id, &Notice::UpdateDeleted, applied);
        for dev_eui in self.fuota_devices(id).map(|one| one.dev_eui).collect::<Vec<_>>() {
            self.fuota_devices.remove(&(id, dev_eui));
        }
        self.fuota_deployments.remove(&id);
    }

    pub(crate) fn remove_fuota_of(&mut self, application: Id, applied: &mut Applied) {
        for id in self.fuota_ids(|one| one.settings.application_id == application) {
            self.remove_fuota(id, applied);
        }
    }

    /// Call this before a device leaves its application.
    pub(crate) fn remove_fuota_device(&mut self, dev_eui: DevEui, applied: &mut Applied) {
        let application = self.device(dev_eui).map(|one| one.application_id);
        for id in self.fuota_ids(|one| Some(one.settings.application_id) == application) {
            let item = self.fuota_devices.remove(&(id, dev_eui)).and_then(|one| one.exchange.item);
            self.withdraw_request(dev_eui, item, applied);
        }
        self.fuota_targets.remove(&dev_eui);
    }

    pub(crate) fn remove_fuota_gateway(&mut self, gateway: GatewayEui) {
        for id in self.fuota_ids(|one| one.gateways.contains_key(&gateway)) {
            self.change_fuota(id, |one| one.gateways.remove(&gateway));
        }
    }

    /// Stops what ran when the state was saved: the devices may have newer firmware by now.
    pub(crate) fn renew_fuota(&mut self, applied: &mut Applied) {
        for id in self.fuota_ids(Deployment::is_running) {
            self.abort_fuota(id, &Notice::UpdateRestored, applied);
        }
    }
}
