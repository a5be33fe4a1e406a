//! Applies changes to applications, device profiles and gateways.

use std::sync::Arc;

use lorawan::GatewayEui;

use crate::apply::{Applied, ApplyResult, Names, check_put};
use crate::events::history_registry::Registered;
use crate::fuota::Deployment;
use crate::model::{Application, DeviceProfile, Gateway, MqttScope};
use crate::{Id, Put, Refusal, Reply, State, Update};

impl State {
    pub(crate) fn put_application(&mut self, put: &Put<Application>, names: Names) -> ApplyResult {
        let Put { must_exist, value } = put;
        let id = value.id;
        let old = self.applications.get(&id).cloned();
        check_put(*must_exist, old.is_some(), || format!("application {id}"))?;
        self.need_tenant(value.tenant_id)?;
        if old.as_ref().is_some_and(|old| old.tenant_id != value.tenant_id) {
            return Err(Refusal::Invalid("an application stays with its tenant".into()));
        }
        let is_taken = self.applications_named(value.tenant_id, &value.name).next().is_some();
        if names.refuse(old.as_ref().map(|old| &old.name), &value.name, is_taken) {
            return Err(Refusal::AlreadyExists(format!("an application named {}", value.name)));
        }
        let now = self.time();
        let created_at = old.as_ref().map_or(now, |old| old.created_at);
        let updated_at = self.next_updated_at(old.as_ref().map(|old| old.updated_at));
        if let Some(old) = old {
            self.index.application_names.remove(&(old.tenant_id, old.name.clone(), id));
        }
        let application = Application { created_at, updated_at, ..value.clone() };
        self.index.application_added(&application);
        self.applications.insert(id, Arc::new(application));
        Ok(Reply::Done)
    }

    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the names of the others may be equal anyway"
    )]
    pub(crate) fn put_with_equal_name(&mut self, update: &Update) -> ApplyResult {
        match update {
            Update::Tenant(put) => self.put_tenant(put, Names::MayBeEqual),
            Update::Application(put) => self.put_application(put, Names::MayBeEqual),
            Update::DeviceProfile(put) => self.put_device_profile(put, Names::MayBeEqual),
            _ => Err(Refusal::Invalid("this is no tenant, application or device profile".into())),
        }
    }

    pub(crate) fn delete_application(&mut self, id: Id, applied: &mut Applied) -> ApplyResult {
        if !self.applications.contains_key(&id) {
            return Err(Refusal::NotFound(format!("application {id}")));
        }
        self.remove_application(id, applied);
        Ok(Reply::Done)
    }

    /// Removes an application, its devices, and the MQTT accounts that can see only this
    /// application.
    pub(super) fn remove_application(&mut self, id: Id, applied: &mut Applied) {
        self.remove_fuota_of(id, applied);
        self.remove_multicast_groups_of(id, applied);
        for dev_eui in self.devices_of(id).map(|device| device.dev_eui).collect::<Vec<_>>() {
            self.remove_device(dev_eui, applied);
        }
        self.remove_accounts_within(MqttScope::Application(id), applied);
        self.remove_retained_of(id);
        self.remove_integrations_of(id);
        if let Some(application) = self.applications.remove(&id) {
            let name = (application.tenant_id, application.name.clone(), id);
            self.index.application_names.remove(&name);
        }
    }

    pub(crate) fn put_device_profile(
        &mut self,
        put: &Put<DeviceProfile>,
        names: Names,
    ) -> ApplyResult {
        let Put { must_exist, value } = put;
        let id = value.id;
        let old = self.device_profiles.get(&id).cloned();
        check_put(*must_exist, old.is_some(), || format!("device profile {id}"))?;
        value.tenant_id.map_or(Ok(()), |tenant| self.need_tenant(tenant))?;
        if old.as_ref().is_some_and(|old| old.tenant_id != value.tenant_id) {
            return Err(Refusal::Invalid("a device profile stays with its tenant".into()));
        }
        let is_taken = self.device_profiles_named(value.tenant_id, &value.name).next().is_some();
        if names.refuse(old.as_ref().map(|old| &old.name), &value.name, is_taken) {
            return Err(Refusal::AlreadyExists(format!("a device profile named {}", value.name)));
        }
        let plan = self.need_plan(value.mac.plan(), &value.mac.region)?;
        let now = self.time();
        let created_at = old.as_ref().map_or(now, |old| old.created_at);
        let updated_at = self.next_updated_at(old.as_ref().map(|old| old.updated_at));
        if let Some(old) = old {
            self.index.profile_names.remove(&(old.tenant_id, old.name.clone(), id));
            if old.codec != value.codec && self.supports(crate::Feature::NarrowChanges) {
                self.codec_changes.insert(id, updated_at);
            }
        }
        let mut profile = DeviceProfile { created_at, updated_at, ..value.clone() };
        if let Some(plan) = plan {
            plan.copy_into(&mut profile.mac);
        }
        self.index.profile_added(&profile);
        self.device_profiles.insert(id, Arc::new(profile));
        Ok(Reply::Done)
    }

    pub(crate) fn delete_device_profile(&mut self, id: Id) -> ApplyResult {
        if !self.device_profiles.contains_key(&id) {
            return Err(Refusal::NotFound(format!("device profile {id}")));
        }
        if let Some(uses) = self.index.profile_uses.get(&id) {
            let text = format!("{uses} devices use this device profile");
            return Err(Refusal::InUse(text));
        }
        let needs_it =
            |one: &Deployment| one.started_at.is_none() && one.settings.device_profile_id == id;
        if let Some(one) = self.fuota_deployments().find(|one| needs_it(one)) {
            let text = format!("firmware update {} uses this profile: delete it first", one.id);
            return Err(Refusal::InUse(text));
        }

        self.remove_device_profile(id);
        Ok(Reply::Done)
    }

    pub(super) fn remove_device_profile(&mut self, id: Id) {
        self.codec_changes.remove(&id);
        if let Some(profile) = self.device_profiles.remove(&id) {
            self.index.profile_names.remove(&(profile.tenant_id, profile.name.clone(), id));
        }
    }

    pub(crate) fn put_gateway(&mut self, put: &Put<Gateway>) -> ApplyResult {
        let Put { must_exist, value } = put;
        let id = value.gateway_id;
        let old = self.gateways.get(&id).cloned();
        check_put(*must_exist, old.is_some(), || format!("gateway {id}"))?;
        let Some(tenant) = self.tenants.get(&value.tenant_id) else {
            return Err(Refusal::NotFound(format!("tenant {}", value.tenant_id)));
        };
        if old.is_none() {
            if !tenant.can_have_gateways {
                return Err(Refusal::LimitReached("this tenant may not own gateways".into()));
            }
            let limit = tenant.max_gateway_count;
            if limit != 0 && self.gateway_count(tenant.id) >= u64::from(limit) {
                let text = format!("this tenant may own {limit} gateways and does");
                return Err(Refusal::LimitReached(text));
            }
        }
        if old.as_ref().is_some_and(|old| old.tenant_id != value.tenant_id) {
            return Err(Refusal::Invalid("a gateway stays with its tenant".into()));
        }

        if let Some(one) = &value.channel_plan {
            self.need_plan(Some(&one.plan), &one.region)?;
        }
        let now = self.time();
        let created_at = old.as_ref().map_or(now, |old| old.created_at);
        let updated_at = self.next_updated_at(old.as_ref().map(|old| old.updated_at));
        let credentials = old.as_ref().and_then(|old| old.credentials.clone());
        let gateway = Gateway { created_at, updated_at, credentials, ..value.clone() };
        if old.is_none() {
            self.draw_serial(Registered::Gateway(id));
        }
        self.index.gateway_added(&gateway);
        self.gateways.insert(id, Arc::new(gateway));
        Ok(Reply::Done)
    }

    pub(crate) fn delete_gateway(&mut self, id: GatewayEui, applied: &mut Applied) -> ApplyResult {
        if !self.gateways.contains_key(&id) {
            return Err(Refusal::NotFound(format!("gateway {id}")));
        }
        self.remove_gateway(id, applied);
        Ok(Reply::Done)
    }

    pub(super) fn remove_gateway(&mut self, id: GatewayEui, applied: &mut Applied) {
        if let Some(gateway) = self.gateways.remove(&id) {
            self.index.gateway_removed(&gateway);
            self.gateway_clocks.remove(&id);
            self.remove_multicast_gateway(id);
            self.remove_fuota_gateway(id);
            self.retire_serial(Registered::Gateway(id), applied);
        }
    }

    fn need_tenant(&self, id: Id) -> Result<(), Refusal> {
        let there = self.tenants.contains_key(&id);
        if there { Ok(()) } else { Err(Refusal::NotFound(format!("tenant {id}"))) }
    }
}
