//! Who gets a tenant's alerts by e-mail, and how far these are sent.

use std::sync::Arc;

use minicbor::{Decode, Encode};

use crate::alerts::{AlertDelivery, Alerts};
use crate::apply::ApplyResult;
use crate::{Id, Refusal, Reply, State};

/// Maximum number of addresses of one tenant.
pub const RECIPIENTS_MAX: usize = 10;

/// How far the mail of one tenant has come.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct TenantDelivery {
    /// What was sent last.
    #[n(0)]
    pub delivery: AlertDelivery,
    /// The number of the tenant's changes after that, also of those that are no longer kept.
    #[n(1)]
    pub waiting: u64,
}

impl State {
    /// Returns the tenants that have recipients.
    pub fn tenants_with_recipients(&self) -> impl Iterator<Item = Id> {
        self.alert_recipients.keys().copied()
    }

    /// Returns the e-mail addresses that get a tenant's alerts.
    pub fn alert_recipients(&self, tenant: Id) -> &[String] {
        self.alert_recipients.get(&tenant).map_or(&[], |all| all)
    }

    /// Returns how far a tenant's alerts are sent.
    pub fn tenant_delivery(&self, tenant: Id) -> TenantDelivery {
        self.tenant_deliveries.get(&tenant).cloned().unwrap_or_default()
    }

    /// The first recipients get the changes from now on.
    pub(crate) fn set_alert_recipients(&mut self, tenant: Id, addresses: &[String]) -> ApplyResult {
        if self.tenant(tenant).is_none() {
            return Err(Refusal::NotFound(format!("tenant {tenant}")));
        }
        if addresses.len() > RECIPIENTS_MAX {
            return Err(Refusal::LimitReached(format!("at most {RECIPIENTS_MAX} recipients")));
        }
        if addresses.is_empty() {
            self.remove_alert_recipients(tenant);
        } else if self.alert_recipients.insert(tenant, Arc::new(addresses.to_vec())).is_none() {
            let delivery = AlertDelivery { sent: self.last_alert_change(), ..Default::default() };
            self.tenant_deliveries.insert(tenant, TenantDelivery { delivery, waiting: 0 });
        }
        Ok(Reply::Done)
    }

    pub(crate) fn remove_alert_recipients(&mut self, tenant: Id) {
        self.alert_recipients.remove(&tenant);
        self.tenant_deliveries.remove(&tenant);
    }

    pub(crate) fn count_tenant_changes(&mut self, alerts: &Alerts, after: u64) {
        for tenant in alerts.changes_after(after).filter_map(|(_, one)| one.alert.key.tenant) {
            if self.alert_recipients.contains_key(&tenant) {
                self.tenant_deliveries.entry(tenant).or_default().waiting += 1;
            }
        }
    }

    /// A former leader can report late, so the delivery never goes back.
    pub(crate) fn record_tenant_delivery(
        &mut self,
        tenant: Id,
        delivery: &AlertDelivery,
    ) -> ApplyResult {
        if delivery.sent > self.last_alert_change() {
            return Err(Refusal::NotFound(format!("change {} of alerts", delivery.sent)));
        }
        let TenantDelivery { delivery: before, mut waiting } = self.tenant_delivery(tenant);
        if delivery.sent > before.sent {
            waiting = self.alerts().changes_of(tenant, delivery.sent).count() as u64;
        }
        if delivery.sent >= before.sent && self.alert_recipients.contains_key(&tenant) {
            let delivery = delivery.clone();
            self.tenant_deliveries.insert(tenant, TenantDelivery { delivery, waiting });
        }
        Ok(Reply::Done)
    }
}
