//! Applies changes to the channel plans that users have made, and says what a gateway may do for a
//! device. A profile has a copy of its plan's values, which a change of the plan renews.

use std::sync::Arc;

use lorawan::{DevEui, GatewayEui};
use mac::{ChannelPlan, GatewayAccess, PlanName};

use crate::apply::{ApplyResult, check_put};
use crate::legacy::OldRule;
use crate::limits::CHANNEL_PLANS_MAX;
use crate::model::DeviceProfile;
use crate::{Put, Refusal, Reply, State};

fn is_named(plan: &PlanName, name: &str) -> bool {
    !plan.is_built_in && plan.name == name
}

impl State {
    /// The plans that users have made, in the order of their names.
    pub fn channel_plans(&self) -> impl Iterator<Item = &ChannelPlan> {
        self.channel_plans.values().map(AsRef::as_ref)
    }

    /// Returns what a gateway may do for a device.
    pub fn gateway_access(&self, gateway: GatewayEui, dev_eui: DevEui) -> GatewayAccess {
        if self.is_partner_gateway(gateway) && !self.may_roam(dev_eui) {
            return GatewayAccess::None;
        }
        let gateway = self.gateway(gateway).filter(|_| !self.is_under(OldRule::NoPrivateGateways));
        let Some(gateway) = gateway else { return GatewayAccess::Both };
        let Some(owner) = self.tenant(gateway.tenant_id) else { return GatewayAccess::Both };
        let is_foreign = || {
            let tenant = self.device(dev_eui).and_then(|one| self.tenant_of(one.application_id));
            tenant != Some(owner.id)
        };
        let is_elsewhere = gateway.channel_plan.as_ref().is_some_and(|plan| {
            let device = self.device(dev_eui);
            let profile = device.and_then(|one| self.device_profile(one.device_profile_id));
            profile.is_some_and(|profile| profile.mac.region != plan.region)
        });
        if owner.private_gateways_up && is_foreign() {
            GatewayAccess::None
        } else if is_elsewhere || owner.private_gateways_down && is_foreign() {
            GatewayAccess::UplinksOnly
        } else {
            GatewayAccess::Both
        }
    }

    pub(crate) fn put_channel_plan(&mut self, put: &Put<ChannelPlan>) -> ApplyResult {
        let Put { must_exist, value } = put;
        let old = self.channel_plans().find(|one| one.name.eq_ignore_ascii_case(&value.name));
        check_put(*must_exist, old.is_some(), || format!("channel plan {}", value.name))?;
        if old.is_some_and(|old| (&old.name, &old.region) != (&value.name, &value.region)) {
            return Err(Refusal::Invalid("a channel plan keeps its name and its region".into()));
        }
        if old.is_none() && self.channel_plans.len() >= CHANNEL_PLANS_MAX {
            let text = format!("there are {CHANNEL_PLANS_MAX} channel plans already");
            return Err(Refusal::LimitReached(text));
        }
        let updated_at = Some(self.next_updated_at(old.and_then(|old| old.updated_at)));
        let followers: Vec<_> = self.profiles_following(&value.name).cloned().collect();
        for mut profile in followers {
            value.copy_into(&mut profile.mac);
            profile.updated_at = self.next_updated_at(Some(profile.updated_at));
            self.device_profiles.insert(profile.id, Arc::new(profile));
        }
        self.channel_plans
            .insert(value.name.clone(), Arc::new(ChannelPlan { updated_at, ..value.clone() }));
        Ok(Reply::Done)
    }

    pub(crate) fn delete_channel_plan(&mut self, name: &str) -> ApplyResult {
        let profiles = self.profiles_following(name).count();
        let plans = self.gateways().filter_map(|gateway| gateway.channel_plan.as_ref());
        let gateways = plans.filter(|one| is_named(&one.plan, name)).count();
        if profiles + gateways > 0 {
            let text = format!("{profiles} device profiles and {gateways} gateways have this plan");
            return Err(Refusal::InUse(text));
        }
        let removed = self.channel_plans.remove(name);
        removed
            .map(|_| Reply::Done)
            .ok_or_else(|| Refusal::NotFound(format!("channel plan {name}")))
    }

    fn profiles_following(&self, name: &str) -> impl Iterator<Item = &DeviceProfile> {
        let all = self.device_profiles.values().map(AsRef::as_ref);
        all.filter(move |one| one.mac.plan().is_some_and(|plan| is_named(plan, name)))
    }

    /// Returns the stored plan that an object of `region` names. It may have been changed or
    /// deleted since the proposer read it.
    pub(super) fn need_plan(
        &self,
        plan: Option<&PlanName>,
        region: &str,
    ) -> Result<Option<Arc<ChannelPlan>>, Refusal> {
        let Some(PlanName { name, is_built_in: false }) = plan else { return Ok(None) };
        let found = self.channel_plans.get(name).filter(|one| one.region == region).cloned();
        found.map(Some).ok_or_else(|| Refusal::NotFound(format!("channel plan {name}")))
    }
}
