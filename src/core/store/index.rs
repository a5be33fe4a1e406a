//! Lookup tables that find objects in the state by name, address or owner. This module also keeps
//! object counts. The indexes are derived from the state, so they are not included in snapshots or
//! in the state hash. A node rebuilds the indexes when it restores the state from a snapshot.

use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use lorawan::{DevAddr, DevEui, GatewayEui};
use mac::{DevAddrPrefix, RequestId};
use user_text::Natural;

use crate::broker::client_session::ClientSession;
use crate::broker::event_lists::ListKey;
use crate::broker::holdings::{Count, Holder, Holdings};
use crate::broker::queue_bytes::QueueBytes;
use crate::broker::subscriptions::Subscriptions;
use crate::model::{Application, Device, DeviceProfile, Gateway, Tenant, User};
use crate::{Id, MqttLimit, State};

/// Lookup tables that are derived from the replicated state.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Index {
    /// The addresses of the sessions that have their keys, also of ended ones.
    pub(crate) addresses: OrdSet<(DevAddr, DevEui)>,
    pub(crate) devices_of: OrdSet<(Id, DevEui)>,
    /// The application of each device. The map key consists of the device's name and DevEUI.
    pub(crate) device_names: OrdMap<(Natural<Arc<str>>, DevEui), Id>,
    /// The application of each device. Unlike the devices themselves, frames do not change it.
    pub(crate) application_of: OrdMap<DevEui, Id>,
    /// Number of devices in each application.
    pub(crate) device_counts: OrdMap<Id, u32>,
    /// Number of devices with each profile.
    pub(crate) profile_uses: OrdMap<Id, u32>,
    /// Number of each tenant's events that wait for a codec.
    pub(crate) held_counts: OrdMap<Id, u32>,
    /// The size of each application's spared events. None is 0.
    pub(crate) spared_bytes: OrdMap<Id, u64>,
    pub(crate) integrations_of: OrdSet<(Id, Id)>,
    pub(crate) gateways_of: OrdSet<(Id, GatewayEui)>,
    pub(crate) multicast_groups_of: OrdSet<(DevEui, Id)>,
    pub(crate) tenant_names: OrdSet<(String, Id)>,
    pub(crate) tenant_prefixes: OrdSet<(DevAddrPrefix, Id)>,
    pub(crate) application_names: OrdSet<(Id, String, Id)>,
    pub(crate) profile_names: OrdSet<(Option<Id>, String, Id)>,
    pub(crate) user_emails: OrdMap<String, Id>,
    pub(crate) replies: OrdMap<RequestId, u64>,
    /// The expiry times of the MQTT sessions of disconnected clients. The expiry times are in
    /// microseconds on the cluster's monotonic clock.
    pub(crate) session_ends: OrdSet<(u64, String)>,
    pub(crate) sessions_of_account: OrdSet<(String, String)>,
    pub(crate) subscriptions: Subscriptions,
    /// The shared subscriptions.
    pub(crate) shares: Subscriptions,
    /// Each `$share/NAME/FILTER` with the name of each session that subscribes to it.
    pub(crate) share_members: OrdSet<(String, String)>,
    /// Each list of events, with the place and the session of each cursor into it.
    pub(crate) list_readers: OrdSet<(ListKey, u64, String)>,
    /// Number of events in all lists.
    pub(crate) listed_events: u64,
    pub(crate) will_bytes: u64,
    pub(crate) queued_bytes: u64,
    pub(crate) queue_bytes: QueueBytes,
    pub(crate) retained_bytes: u64,
    pub(crate) holdings: Holdings,
}

/// The indexed fields of a device. `Index::device_changed` updates the lookup tables only if one of
/// these fields has changed.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct IndexedFields {
    application: Id,
    profile: Id,
    /// Nearly every device has only this address, which needs no allocation.
    address: Option<DevAddr>,
    more_addresses: Vec<DevAddr>,
}

impl IndexedFields {
    pub(crate) fn of(device: &Device) -> Self {
        let mut addresses = device.sessions.addresses();
        Self {
            application: device.application_id,
            profile: device.device_profile_id,
            address: addresses.next(),
            more_addresses: addresses.collect(),
        }
    }

    fn addresses(self) -> impl Iterator<Item = DevAddr> {
        self.address.into_iter().chain(self.more_addresses)
    }
}

fn count(counts: &mut OrdMap<Id, u32>, id: Id, more: bool) {
    let counter = counts.entry(id).or_insert(0);
    debug_assert!(more || *counter > 0, "only what was counted is taken away");
    *counter = if more { counter.saturating_add(1) } else { counter.saturating_sub(1) };
    if *counter == 0 {
        counts.remove(&id);
    }
}

impl Index {
    /// Updates the index after a device has changed. `before` is `None` for a new device. `after`
    /// is `None` for a deleted device.
    pub(crate) fn device_changed(
        &mut self,
        dev_eui: DevEui,
        before: Option<IndexedFields>,
        after: Option<IndexedFields>,
    ) {
        if before == after {
            return;
        }
        if let Some(before) = before {
            self.devices_of.remove(&(before.application, dev_eui));
            count(&mut self.device_counts, before.application, false);
            count(&mut self.profile_uses, before.profile, false);
            for address in before.addresses() {
                self.addresses.remove(&(address, dev_eui));
            }
        }
        if let Some(after) = after {
            self.devices_of.insert((after.application, dev_eui));
            count(&mut self.device_counts, after.application, true);
            count(&mut self.profile_uses, after.profile, true);
            self.addresses.extend(after.addresses().map(|address| (address, dev_eui)));
        }
    }

    pub(crate) fn unspare(&mut self, application: Id, bytes: u64) {
        let left = self.spared_bytes.remove(&application).unwrap_or(0).saturating_sub(bytes);
        self.spared_bytes.extend((left > 0).then_some((application, left)));
    }

    /// Updates the index after a device's name or application has changed.
    pub(crate) fn device_named(&mut self, before: Option<&Device>, after: Option<&Device>) {
        if let (Some(before), Some(after)) = (before, after)
            && (&before.name, before.application_id) == (&after.name, after.application_id)
        {
            return;
        }
        if let Some(before) = before {
            self.device_names.remove(&(Natural(before.name.as_str().into()), before.dev_eui));
            self.application_of.remove(&before.dev_eui);
        }
        if let Some(after) = after {
            let key = (Natural(after.name.as_str().into()), after.dev_eui);
            self.device_names.insert(key, after.application_id);
            self.application_of.insert(after.dev_eui, after.application_id);
        }
    }

    pub(crate) fn event_held(&mut self, tenant: Id) {
        count(&mut self.held_counts, tenant, true);
    }

    pub(crate) fn event_released(&mut self, tenant: Id) {
        count(&mut self.held_counts, tenant, false);
    }

    pub(crate) fn gateway_added(&mut self, gateway: &Gateway) {
        self.gateways_of.insert((gateway.tenant_id, gateway.gateway_id));
    }

    pub(crate) fn gateway_removed(&mut self, gateway: &Gateway) {
        self.gateways_of.remove(&(gateway.tenant_id, gateway.gateway_id));
    }

    pub(crate) fn tenant_added(&mut self, tenant: &Tenant) {
        self.tenant_names.insert((tenant.name.clone(), tenant.id));
        self.tenant_prefixes.extend(tenant.prefixes().iter().map(|prefix| (*prefix, tenant.id)));
    }

    pub(crate) fn tenant_removed(&mut self, tenant: &Tenant) {
        self.tenant_names.remove(&(tenant.name.clone(), tenant.id));
        for prefix in tenant.prefixes() {
            self.tenant_prefixes.remove(&(*prefix, tenant.id));
        }
    }

    pub(crate) fn application_added(&mut self, application: &Application) {
        let key = (application.tenant_id, application.name.clone(), application.id);
        self.application_names.insert(key);
    }

    pub(crate) fn profile_added(&mut self, profile: &DeviceProfile) {
        self.profile_names.insert((profile.tenant_id, profile.name.clone(), profile.id));
    }

    pub(crate) fn user_added(&mut self, user: &User) {
        self.user_emails.insert(user.email.clone(), user.id);
    }

    /// Updates the tables that look up MQTT sessions by account and by expiry time. This function
    /// does not update the index of subscriptions.
    pub(crate) fn session_changed(
        &mut self,
        before: Option<&Arc<ClientSession>>,
        after: Option<&Arc<ClientSession>>,
    ) {
        if let Some(before) = before {
            self.count_session(Count::Out, before);
            self.sessions_of_account.remove(&(before.account.clone(), before.client_id.clone()));
            if let Some(end) = before.ends_at_ticks {
                self.session_ends.remove(&(end, before.client_id.clone()));
            }
        }
        if let Some(after) = after {
            self.count_session(Count::In, after);
            self.sessions_of_account.insert((after.account.clone(), after.client_id.clone()));
            if let Some(end) = after.ends_at_ticks {
                self.session_ends.insert((end, after.client_id.clone()));
            }
        }
    }

    /// Counts an entry of a session's queue, with the size of its message.
    pub(crate) fn count_queued(&mut self, count: Count, session: &ClientSession, bytes: u64) {
        self.holdings.count_queued(count, &session.account, bytes);
        match count {
            Count::In => self.queue_bytes.add(&session.client_id, bytes),
            Count::Out => self.queue_bytes.take(&session.client_id, bytes),
        }
    }

    fn count_session(&mut self, count: Count, session: &ClientSession) {
        let holder = Holder::account(&session.account);
        let subscriptions = session.subscriptions.len() as u64;
        self.holdings.count(count, MqttLimit::Sessions, &holder, 1);
        self.holdings.count(count, MqttLimit::Subscriptions, &holder, subscriptions);
    }
}

impl Index {
    /// Builds the lookup indexes for a state that was restored from a snapshot.
    pub(crate) fn of(state: &State) -> Self {
        // No `..` here: whoever adds an index must also build it below.
        let mut index = Self {
            addresses: OrdSet::new(),
            devices_of: OrdSet::new(),
            device_names: OrdMap::new(),
            application_of: OrdMap::new(),
            device_counts: OrdMap::new(),
            profile_uses: OrdMap::new(),
            held_counts: OrdMap::new(),
            spared_bytes: OrdMap::new(),
            integrations_of: state.integrations().map(|it| (it.application_id, it.id)).collect(),
            gateways_of: OrdSet::new(),
            multicast_groups_of: state.multicast_members.keys().map(|key| (key.1, key.0)).collect(),
            tenant_names: OrdSet::new(),
            tenant_prefixes: OrdSet::new(),
            application_names: OrdSet::new(),
            profile_names: OrdSet::new(),
            user_emails: OrdMap::new(),
            replies: OrdMap::new(),
            session_ends: OrdSet::new(),
            sessions_of_account: OrdSet::new(),
            subscriptions: Subscriptions::default(),
            shares: Subscriptions::default(),
            share_members: OrdSet::new(),
            list_readers: OrdSet::new(),
            listed_events: state.event_lists.values().map(|list| list.end - list.first).sum(),
            will_bytes: 0,
            queued_bytes: 0,
            queue_bytes: QueueBytes::default(),
            retained_bytes: 0,
            holdings: Holdings::default(),
        };
        state.tenants.values().for_each(|tenant| index.tenant_added(tenant));
        state.users.values().for_each(|user| index.user_added(user));
        state.applications.values().for_each(|application| index.application_added(application));
        state.device_profiles.values().for_each(|profile| index.profile_added(profile));
        state.gateways.values().for_each(|gateway| index.gateway_added(gateway));
        state.held_events.keys().for_each(|(tenant, ..)| index.event_held(*tenant));
        for ((application, _), share) in &state.spared {
            *index.spared_bytes.entry(*application).or_default() += share.bytes;
        }
        for device in state.devices.values() {
            index.device_changed(device.dev_eui, None, Some(IndexedFields::of(device)));
            index.device_named(None, Some(device));
        }
        for (number, (request, _)) in &state.replies {
            index.replies.insert(*request, *number);
        }
        for session in state.client_sessions.values() {
            index.session_changed(None, Some(session));
            for subscription in session.subscriptions.values() {
                index.subscribed(&session.client_id, subscription);
            }
            for place in session.queue.values() {
                index.count_queued(Count::In, session, state.weight_of(place.pointer));
            }
        }
        for ((client_id, _, filter), cursor) in &state.cursors {
            index.list_readers.insert((cursor.list.clone(), cursor.next, client_id.clone()));
            if cursor.end.is_none() {
                index.subscriptions.set_behind(client_id, filter, true);
            }
        }
        index.queued_bytes = state.messages.values().map(|stored| stored.message.weight()).sum();
        index.will_bytes = state.wills().map(|will| will.message.weight()).sum();
        index.retained_bytes = state.retained.values().map(|kept| kept.message.weight()).sum();
        state.wills().for_each(|will| index.holdings.count_will(Count::In, will));
        for retained in state.retained.values() {
            index.holdings.count_retained(Count::In, &retained.message);
        }
        index
    }

    /// Panics unless the index that was kept up to date equals the one that was built anew.
    pub(crate) fn assert_equals(&self, rebuilt: &Self) {
        // The numbers of a trie's nodes depend on the order in which they were made.
        assert_eq!(self.subscriptions.behind(), rebuilt.subscriptions.behind());
        let (subscriptions, shares) = (self.subscriptions.clone(), self.shares.clone());
        assert_eq!(*self, Self { subscriptions, shares, ..rebuilt.clone() });
    }
}
