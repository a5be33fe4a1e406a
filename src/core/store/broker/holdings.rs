//! Gives each tenant a share of the broker's limits that no other tenant can take.
//!
//! A limit that is reached refuses only those who hold their share already. The shares are equal,
//! and what belongs to no tenant has one, too. At most twice the limit is stored.

use std::collections::BTreeMap;

use imbl::OrdMap;

use crate::{Feature, Id, MqttLimit, MqttMessage, MqttWill, State};

/// What a stored thing counts for.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Holder {
    /// The application that the topic of a retained message names.
    Topic(Option<Id>),
    Account(String),
}

impl Holder {
    pub(crate) fn account(name: &str) -> Self {
        Self::Account(name.to_owned())
    }

    pub(crate) fn of_retained(message: &MqttMessage) -> Self {
        let mut levels = message.topic.split('/');
        let named = levels.next().filter(|first| *first == "application").and(levels.next());
        Self::Topic(named.and_then(|id| id.parse().ok()))
    }
}

/// Whether something begins or ceases to count.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Count {
    In,
    Out,
}

/// How much each holder has of each limit. None is 0.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Holdings(OrdMap<(MqttLimit, Holder), u64>);

impl Holdings {
    pub(crate) fn count(&mut self, count: Count, limit: MqttLimit, holder: &Holder, amount: u64) {
        let key = (limit, holder.clone());
        let before = self.0.remove(&key).unwrap_or(0);
        let after = match count {
            Count::In => before + amount,
            Count::Out => before.saturating_sub(amount),
        };
        self.0.extend((after > 0).then_some((key, after)));
    }

    pub(crate) fn count_retained(&mut self, count: Count, message: &MqttMessage) {
        let holder = Holder::of_retained(message);
        self.count(count, MqttLimit::RetainedMessages, &holder, 1);
        self.count(count, MqttLimit::RetainedBytes, &holder, message.weight());
    }

    pub(crate) fn count_will(&mut self, count: Count, will: &MqttWill) {
        let holder = Holder::account(&will.account);
        self.count(count, MqttLimit::Wills, &holder, 1);
        self.count(count, MqttLimit::WillBytes, &holder, will.message.weight());
    }

    pub(crate) fn count_queued(&mut self, count: Count, account: &str, bytes: u64) {
        let holder = Holder::account(account);
        self.count(count, MqttLimit::QueuedMessages, &holder, 1);
        if bytes > 0 {
            self.count(count, MqttLimit::QueuedBytes, &holder, bytes);
        }
    }

    fn of(&self, limit: MqttLimit) -> impl Iterator<Item = (&Holder, u64)> {
        let from_first = self.0.range((limit, Holder::Topic(None))..);
        let own = from_first.take_while(move |((of, _), _)| *of == limit);
        own.map(|((_, holder), amount)| (holder, *amount))
    }
}

impl State {
    /// Returns whether a holder may store `more`, while all together have `stored`.
    pub(crate) fn has_room(
        &self,
        limit: MqttLimit,
        holder: &Holder,
        stored: u64,
        more: u64,
    ) -> bool {
        let max = self.mqtt_limit(limit);
        let total = stored.saturating_add(more);
        if total <= max {
            return true;
        }
        let share = max / (self.tenants.len() as u64 + 1);
        let holdings = &self.index.holdings;
        let own = holdings.0.get(&(limit, holder.clone())).copied().unwrap_or(0);
        // One that floods the broker is refused without a look at the others.
        if !self.supports(Feature::TenantShares) || own + more > share || total > 2 * max {
            return false;
        }
        let tenant = self.tenant_of_holder(holder);
        let of_tenant = holdings.of(limit).filter(|(it, _)| self.tenant_of_holder(it) == tenant);
        of_tenant.map(|(_, amount)| amount).sum::<u64>() + more <= share
    }

    /// Returns the session that has to give up a queued message: the largest of the largest tenant.
    pub(crate) fn heaviest_session(&self) -> Option<&str> {
        let amounts = self.index.holdings.of(MqttLimit::QueuedBytes);
        let tenant =
            largest(amounts.map(|(holder, bytes)| (self.tenant_of_holder(holder), bytes)))?;
        self.index.queue_bytes.heaviest_first().find(|client_id| {
            let session = self.client_session(client_id);
            !self.supports(Feature::TenantShares)
                || session.is_some_and(|session| self.tenant_of_session(session) == tenant)
        })
    }

    pub(crate) fn tenant_of_holder(&self, holder: &Holder) -> Option<Id> {
        match holder {
            Holder::Topic(application) => self.tenant_of((*application)?),
            Holder::Account(name) => self.tenant_of_account(self.mqtt_account(name)?),
        }
    }
}

/// Returns the tenant whose amounts have the largest sum.
pub(crate) fn largest<T: Ord>(amounts: impl Iterator<Item = (T, u64)>) -> Option<T> {
    let mut sums = BTreeMap::new();
    amounts.for_each(|(tenant, amount)| *sums.entry(tenant).or_insert(0) += amount);
    sums.into_iter().max_by_key(|(_, sum)| *sum).map(|(tenant, _)| tenant)
}
