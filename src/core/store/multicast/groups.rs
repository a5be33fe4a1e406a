//! Applies changes to multicast groups, their members and their gateways.

use std::collections::BTreeSet;
use std::sync::Arc;

use lorawan::{DevEui, GatewayEui};
use planted_bugs::Bug;

use super::model::{MulticastCommand, MulticastGroup, QueueState};
use crate::apply::{ApplyResult, check_put};
use crate::limits::{MULTICAST_GATEWAYS_MAX, MULTICAST_GROUPS_MAX, MULTICAST_MEMBERS_MAX};
use crate::{Applied, Id, Put, Refusal, Reply, State};

/// A turn with the longest frame.
const TURN_MICROS_MAX: u64 = 5_000_000;

impl State {
    pub(crate) fn apply_multicast(
        &mut self,
        command: &MulticastCommand,
        applied: &mut Applied,
    ) -> ApplyResult {
        use MulticastCommand as C;
        let id = match command {
            C::Step(id, step) => return self.step_multicast(*id, step, applied),
            C::MergeFCnts(all) => return self.merge_multicast_f_cnts(all, applied),
            C::Put(put) => put.value.id,
            C::Delete(id)
            | C::AddDevices(id, _)
            | C::RemoveDevices(id, _)
            | C::AddGateways(id, _)
            | C::RemoveGateways(id, _)
            | C::Enqueue(id, _)
            | C::FlushQueue(id) => self.need_multicast_group(*id)?.id,
        };
        if let Some(owner) = self.multicast_group(id).and_then(|group| group.deployment) {
            return Err(Refusal::InUse(format!("this group belongs to firmware update {owner}")));
        }
        applied.multicast_groups.push(id);
        match command {
            C::Put(put) => self.put_multicast_group(put)?,
            C::Delete(_) => self.remove_multicast_group(id, applied),
            C::AddDevices(_, all) => self.add_multicast_members(id, all)?,
            C::RemoveDevices(_, all) => {
                all.iter().for_each(|one| self.remove_multicast_member(id, *one))
            }
            C::AddGateways(_, all) => self.add_multicast_gateways(id, all)?,
            C::RemoveGateways(_, all) => self.change_multicast_group(id, |group| {
                group.gateways.retain(|one| !all.contains(one))
            }),
            C::Enqueue(_, item) => {
                return self.enqueue_multicast(id, item, applied).map(Reply::FCnt);
            }
            C::FlushQueue(_) => self.flush_multicast(id),
            C::Step(..) | C::MergeFCnts(_) => {}
        }
        self.limit_retired_multicast_f_cnts(applied);
        Ok(Reply::Done)
    }

    pub(super) fn need_multicast_group(&self, id: Id) -> Result<&MulticastGroup, Refusal> {
        self.multicast_group(id).ok_or_else(|| Refusal::NotFound(format!("multicast group {id}")))
    }

    pub(super) fn change_multicast_group(
        &mut self,
        id: Id,
        change: impl FnOnce(&mut MulticastGroup),
    ) {
        if let Some(group) = self.multicast_groups.get_mut(&id) {
            change(Arc::make_mut(group));
        }
    }

    pub(crate) fn put_multicast_group(&mut self, put: &Put<MulticastGroup>) -> Result<(), Refusal> {
        let Put { must_exist, value } = put;
        let old = self.multicast_groups.get(&value.id).cloned();
        check_put(*must_exist, old.is_some(), || format!("multicast group {}", value.id))?;
        self.check_multicast_group(value)?;
        match &old {
            Some(old) => {
                self.check_multicast_update(old, value)?;
                self.retire_multicast_f_cnt(old.fingerprint, old.f_cnt);
            }
            None if self.multicast_groups.len() >= MULTICAST_GROUPS_MAX => {
                let text = format!("a cluster has at most {MULTICAST_GROUPS_MAX} multicast groups");
                return Err(Refusal::LimitReached(text));
            }
            None => {}
        }
        let used = self.multicast_retired.remove(&value.fingerprint);
        // The last turn of a deleted group with these keys may still be on the air.
        let busy_until = used.map_or(0, |_| self.core.ticks.saturating_add(TURN_MICROS_MAX));
        let group = MulticastGroup {
            // A client that changes the keys sends the used-up counter of the old ones back.
            f_cnt: if value.f_cnt == u32::MAX { 0 } else { value.f_cnt }.max(used.unwrap_or(0)),
            gateways: old.as_ref().map(|old| old.gateways.clone()).unwrap_or_default(),
            queue: old.as_ref().map_or(QueueState { busy_until, ..QueueState::default() }, |old| {
                old.queue.clone()
            }),
            created_at: old.as_ref().map_or(self.time(), |old| old.created_at),
            updated_at: self.next_updated_at(old.map(|old| old.updated_at)),
            ..value.clone()
        };
        self.multicast_groups.insert(group.id, Arc::new(group));
        Ok(())
    }

    fn check_multicast_group(&self, group: &MulticastGroup) -> Result<(), Refusal> {
        let MulticastGroup { id, application_id, fingerprint, ref channel, .. } = *group;
        if self.application(application_id).is_none() {
            return Err(Refusal::NotFound(format!("application {application_id}")));
        }
        if channel.max_payload(false).is_none() {
            let (region, dr, hz) = (&channel.region, channel.dr, channel.frequency_hz);
            return Err(Refusal::Invalid(format!(
                "{region} has no downlinks at DR{dr} on {hz} Hz"
            )));
        }
        if self.multicast_groups().any(|other| other.id != id && other.fingerprint == fingerprint) {
            let text = "a multicast group with this McAddr and McAppSKey";
            return Err(Refusal::AlreadyExists(text.into()));
        }
        Ok(())
    }

    fn check_multicast_update(
        &self,
        old: &MulticastGroup,
        new: &MulticastGroup,
    ) -> Result<(), Refusal> {
        if old.application_id != new.application_id {
            return Err(Refusal::Invalid("a multicast group stays with its application".into()));
        }
        if old.channel.region != new.channel.region {
            self.multicast_members(old.id)
                .try_for_each(|one| self.check_multicast_member(new, one))?;
        }
        let len_max = usize::from(self.multicast_payload_max(new));
        let fits = self.multicast_queue(old.id).all(|(_, item)| item.data.len() <= len_max);
        if !fits || old.queue.len > 0 && old.fingerprint != new.fingerprint {
            return Err(Refusal::InUse(format!(
                "{} queued downlinks need the old address, keys or data rate: wait, or flush them",
                old.queue.len
            )));
        }
        Ok(())
    }

    fn check_multicast_member(
        &self,
        group: &MulticastGroup,
        dev_eui: DevEui,
    ) -> Result<(), Refusal> {
        let device = self.device(dev_eui).filter(|one| one.application_id == group.application_id);
        let Some(profile) = device.and_then(|one| self.device_profile(one.device_profile_id))
        else {
            return Err(Refusal::NotFound(format!("device {dev_eui} in the group's application")));
        };
        let (theirs, ours) = (&profile.mac.region, &group.channel.region);
        if theirs != ours {
            return Err(Refusal::Invalid(format!(
                "device {dev_eui} is in {theirs}, the group in {ours}: make a group for each region"
            )));
        }
        Ok(())
    }

    pub(crate) fn add_multicast_members(&mut self, id: Id, all: &[DevEui]) -> Result<(), Refusal> {
        let group = self.need_multicast_group(id)?;
        let new: BTreeSet<_> =
            all.iter().filter(|one| !self.is_multicast_member(id, **one)).collect();
        if self.multicast_members(id).count() + new.len() > MULTICAST_MEMBERS_MAX {
            let text = format!("a multicast group has at most {MULTICAST_MEMBERS_MAX} members");
            return Err(Refusal::LimitReached(text));
        }
        new.iter().try_for_each(|one| self.check_multicast_member(group, **one))?;
        let len_max = self.payload_max_for(group, all.iter().copied());
        if self.multicast_queue(id).any(|(_, item)| item.data.len() > len_max.into()) {
            return Err(Refusal::InUse(format!(
                "queued downlinks exceed the {len_max} bytes of a dwell time: wait, or flush them"
            )));
        }
        for dev_eui in new {
            self.multicast_members.insert((id, *dev_eui), ());
            self.index.multicast_groups_of.insert((*dev_eui, id));
        }
        Ok(())
    }

    pub(crate) fn remove_multicast_member(&mut self, id: Id, dev_eui: DevEui) {
        self.multicast_members.remove(&(id, dev_eui));
        self.index.multicast_groups_of.remove(&(dev_eui, id));
    }

    pub(crate) fn add_multicast_gateways(
        &mut self,
        id: Id,
        all: &[GatewayEui],
    ) -> Result<(), Refusal> {
        let group = self.need_multicast_group(id)?;
        let gateways: BTreeSet<_> = group.gateways.iter().chain(all).copied().collect();
        if gateways.len() > MULTICAST_GATEWAYS_MAX {
            let text = format!("a multicast group has at most {MULTICAST_GATEWAYS_MAX} gateways");
            return Err(Refusal::LimitReached(text));
        }
        for eui in all {
            if self.gateway(*eui).map(|one| one.tenant_id) != self.tenant_of(group.application_id) {
                return Err(Refusal::NotFound(format!("gateway {eui} of the group's tenant")));
            }
            if !self.may_multicast(*eui, group.application_id, &group.channel) {
                let text = format!("gateway {eui} has a channel plan of another region");
                return Err(Refusal::Invalid(text));
            }
        }
        self.change_multicast_group(id, |group| group.gateways = gateways);
        Ok(())
    }

    pub(crate) fn remove_multicast_group(&mut self, id: Id, applied: &mut Applied) {
        self.flush_multicast(id);
        for dev_eui in self.multicast_members(id).collect::<Vec<_>>() {
            self.remove_multicast_member(id, dev_eui);
        }
        let Some(group) = self.multicast_groups.remove(&id) else { return };
        applied.multicast_groups.push(id);
        if !planted_bugs::planted(Bug::MulticastCounterForgotten) {
            self.retire_multicast_f_cnt(group.fingerprint, group.f_cnt);
            self.limit_retired_multicast_f_cnts(applied);
        }
    }

    pub(crate) fn remove_multicast_groups_of(&mut self, application: Id, applied: &mut Applied) {
        let groups = self.multicast_groups().filter(|group| group.application_id == application);
        for id in groups.map(|group| group.id).collect::<Vec<_>>() {
            self.remove_multicast_group(id, applied);
        }
    }

    pub(crate) fn leave_multicast_groups(&mut self, dev_eui: DevEui) {
        for id in self.multicast_groups_of(dev_eui).collect::<Vec<_>>() {
            self.remove_multicast_member(id, dev_eui);
        }
    }

    pub(crate) fn remove_multicast_gateway(&mut self, gateway: GatewayEui) {
        let groups = self.multicast_groups().filter(|group| group.gateways.contains(&gateway));
        for id in groups.map(|group| group.id).collect::<Vec<_>>() {
            self.change_multicast_group(id, |group| {
                group.gateways.remove(&gateway);
            });
        }
    }
}
