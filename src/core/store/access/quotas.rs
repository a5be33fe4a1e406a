//! Counts the downlinks that applications queue, for the tenants that have a quota of them. What
//! the server queues by itself, for firmware updates and clocks, is not counted.

use super::Quotas;
use crate::apply::ApplyResult;
use crate::{Id, Refusal, State};

const HOUR_MICROS: i64 = 3_600_000_000;

impl State {
    /// Returns the quotas of a tenant.
    pub fn quotas(&self, tenant: Id) -> Quotas {
        self.tenant(tenant).and_then(|tenant| tenant.quotas).unwrap_or_default()
    }

    /// Returns how many downlinks have counted against the quota in the hour of `now`.
    pub fn downlinks_in_hour(&self, tenant: Id, now: clock::WallTime) -> u32 {
        let counted = self.downlink_counts.get(&tenant);
        counted.filter(|(hour, _)| *hour == now.unix_micros() / HOUR_MICROS).map_or(0, |it| it.1)
    }

    /// Refuses a further downlink of a tenant that has used up its quota.
    pub fn check_downlink_quota(&self, tenant: Id, now: clock::WallTime) -> Result<(), Refusal> {
        let most = self.quotas(tenant).downlinks_per_hour;
        if most > 0 && self.downlinks_in_hour(tenant, now) >= most {
            let text = format!("the tenant has used up its quota of {most} downlinks in this hour");
            return Err(Refusal::LimitReached(text));
        }
        Ok(())
    }

    /// Refuses a further integration of a tenant that has as many as its quota allows.
    pub(crate) fn check_integration_quota(&self, tenant: Id) -> Result<(), Refusal> {
        let Some(most) = self.quotas(tenant).integrations else { return Ok(()) };
        let tenants = self.integrations().filter_map(|one| self.tenant_of(one.application_id));
        if tenants.filter(|of| *of == tenant).count() >= most as usize {
            let text = format!("the tenant has used up its quota of {most} integrations");
            return Err(Refusal::LimitReached(text));
        }
        Ok(())
    }

    /// Lets `enqueue` queue a downlink of an application, if the quota of its tenant has room.
    pub(crate) fn within_downlink_quota(
        &mut self,
        application: Option<Id>,
        enqueue: impl FnOnce(&mut Self) -> ApplyResult,
    ) -> ApplyResult {
        let tenant = application.and_then(|id| self.tenant_of(id));
        let Some(tenant) = tenant.filter(|id| self.quotas(*id).downlinks_per_hour > 0) else {
            return enqueue(self);
        };
        let now = self.time();
        self.check_downlink_quota(tenant, now)?;
        let reply = enqueue(self)?;
        self.count_downlink(tenant, now);
        Ok(reply)
    }

    /// Counts a downlink, if it was queued in this hour and its tenant has a quota.
    pub(crate) fn count_downlink(&mut self, tenant: Id, queued_at: clock::WallTime) {
        let (now, hour) = (self.time(), queued_at.unix_micros() / HOUR_MICROS);
        if self.quotas(tenant).downlinks_per_hour > 0 && hour == now.unix_micros() / HOUR_MICROS {
            let count = self.downlinks_in_hour(tenant, now).saturating_add(1);
            self.downlink_counts.insert(tenant, (hour, count));
        }
    }
}
