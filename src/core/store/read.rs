//! Read-only queries on the replicated state: single objects, all objects of an owner, paginated
//! search results, and counts.

use std::sync::Arc;

use lorawan::{DevAddr, DevEui, GatewayEui};
use mac::{DeviceSession, NodeId};
use mqtt::TopicName;

use crate::Member;
use crate::broker::client_session::{
    ClientSession, MessageRef, QueueEntry, Retained, StoredMessage,
};
use crate::model::{
    ApiKey, Application, Device, DeviceProfile, Gateway, MqttAccount, Tenant, TenantUser, User,
};
use crate::state::{Cluster, State};
use crate::{ClusterSettings, Id, MqttSubscription};

/// One page of a list.
#[derive(Clone, Debug, PartialEq)]
pub struct Page<'a, T> {
    /// Total number of objects across all pages.
    pub total: usize,
    /// The objects on this page.
    pub items: Vec<&'a T>,
}

/// A filter that selects objects by the tenant or application they belong to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OwnerFilter {
    /// All objects, regardless of their owner.
    All,
    /// The objects that belong to this tenant.
    Tenant(Id),
    /// The objects that belong to this application.
    Application(Id),
}

fn page<'a, T>(
    all: impl Iterator<Item = &'a T>,
    search: &str,
    name: impl Fn(&T) -> &str,
    alias: impl Fn(&T) -> Option<String>,
    offset: usize,
    limit: usize,
) -> Page<'a, T> {
    let wanted = search.trim().to_lowercase();
    let mut page = Page { total: 0, items: Vec::new() };
    for item in all {
        let named = wanted.is_empty()
            || name(item).to_lowercase().contains(&wanted)
            || alias(item).is_some_and(|alias| alias.contains(&wanted));
        if !named {
            continue;
        }
        if page.total >= offset && page.items.len() < limit {
            page.items.push(item);
        }
        page.total += 1;
    }
    page
}

/// Queries about the cluster and its log.
impl State {
    /// The identity of the cluster; `None` if the cluster has not been bootstrapped yet.
    pub const fn cluster(&self) -> Option<&Cluster> {
        self.core.cluster.as_ref()
    }

    /// Log index of the last applied entry; 0 before the first entry.
    pub const fn applied_index(&self) -> u64 {
        self.core.applied
    }

    /// Returns the cluster's wall-clock time. This is the highest timestamp that any leader has
    /// written to the Raft log. Only [`crate::Command::SetTimeBack`] can move the replicated wall
    /// clock backwards.
    pub const fn now(&self) -> clock::WallTime {
        self.core.now
    }

    /// Returns the number of microseconds since the cluster was bootstrapped. This monotonic time
    /// is replicated through the Raft log. The current leader advances the cluster's clock by the
    /// time that has elapsed on its local monotonic clock. The state machine measures durations on
    /// the monotonic clock, because wall clocks can jump.
    pub const fn ticks(&self) -> u64 {
        self.core.ticks
    }

    /// Returns the number of microseconds since the cluster was founded. Nodes use the monotonic
    /// clock to measure the age of data frames.
    pub const fn frame_ticks(&self) -> u64 {
        self.core.ticks
    }

    /// Returns the cluster's feature level, a version number that determines which commands are
    /// allowed in the Raft log. A node must not propose a newly introduced command until the
    /// cluster has been upgraded to a feature level that supports the command.
    pub const fn feature_level(&self) -> u32 {
        self.core.feature_level
    }

    /// The replicated data about one node.
    pub fn member(&self, node: NodeId) -> Option<&Member> {
        self.members.get(&node)
    }

    /// The name of a node; empty if the node is not known.
    pub fn member_name(&self, node: NodeId) -> String {
        self.member(node).map_or_else(String::new, |member| member.identity.name.clone())
    }

    /// All nodes recorded in the replicated state, including removed members.
    pub fn members(&self) -> impl Iterator<Item = (NodeId, &Member)> {
        self.members.iter().map(|(node, member)| (*node, member))
    }

    /// The settings that an operator has changed for the whole cluster.
    pub fn cluster_settings(&self) -> ClusterSettings {
        self.core.settings.clone().unwrap_or_default()
    }

    /// The current members of the cluster, sorted by raft id.
    pub fn live_members(&self) -> impl Iterator<Item = (NodeId, &Member)> {
        self.members().filter(|(_, member)| member.is_live())
    }

    /// The sequence number of the oldest event that is still in the event log.
    pub const fn first_event(&self) -> u64 {
        self.events.first
    }

    /// The sequence number that will be assigned to the next event in the event log.
    pub const fn next_event(&self) -> u64 {
        self.events.next
    }

    /// A cumulative SHA-256 hash of every event that has ever been written to the event log.
    pub const fn event_hash(&self) -> [u8; 32] {
        self.events.hash
    }
}

/// Queries about tenants, users, API keys and MQTT accounts.
impl State {
    /// Finds a tenant by its identifier.
    pub fn tenant(&self, id: Id) -> Option<&Tenant> {
        self.tenants.get(&id).map(AsRef::as_ref)
    }

    /// Finds the tenants that have a name.
    pub fn tenants_named(&self, name: &str) -> impl Iterator<Item = &Tenant> {
        let key = |id| (name.to_owned(), Id([id; 16]));
        self.index.tenant_names.range(key(0)..=key(0xff)).filter_map(|(_, id)| self.tenant(*id))
    }

    /// All tenants in the order of their names.
    pub fn tenants(&self) -> impl Iterator<Item = &Tenant> {
        self.index.tenant_names.iter().filter_map(|(_, id)| self.tenant(*id))
    }

    /// The rights of a user in a tenant; `None` if the user does not belong to the tenant.
    pub fn tenant_user(&self, tenant: Id, user: Id) -> Option<&TenantUser> {
        self.tenant_users.get(&(tenant, user))
    }

    /// The users of a tenant.
    pub fn users_of(&self, tenant: Id) -> impl Iterator<Item = (Id, &TenantUser)> {
        let range = (tenant, Id([0; 16]))..=(tenant, Id([0xFF; 16]));
        self.tenant_users.range(range).map(|((_, user), rights)| (*user, rights))
    }

    /// The tenants that a user belongs to.
    pub fn tenants_of(&self, user: Id) -> impl Iterator<Item = (Id, &TenantUser)> {
        let owned = self.tenant_users.iter().filter(move |((_, of), _)| *of == user);
        owned.map(|((tenant, _), rights)| (*tenant, rights))
    }

    /// Finds a user by identifier.
    pub fn user(&self, id: Id) -> Option<&User> {
        self.users.get(&id).map(AsRef::as_ref)
    }

    /// Finds a user by login name.
    pub fn user_named(&self, email: &str) -> Option<&User> {
        self.user(*self.index.user_emails.get(email)?)
    }

    /// All users in the order of their login names.
    pub fn users(&self) -> impl Iterator<Item = &User> {
        self.index.user_emails.values().filter_map(|id| self.user(*id))
    }

    /// Finds an API key by its identifier.
    pub fn api_key(&self, id: Id) -> Option<&ApiKey> {
        self.api_keys.get(&id).map(AsRef::as_ref)
    }

    /// Every API key.
    pub fn api_keys(&self) -> impl Iterator<Item = &ApiKey> {
        self.api_keys.values().map(AsRef::as_ref)
    }

    /// Finds an MQTT account by its name.
    pub fn mqtt_account(&self, name: &str) -> Option<&MqttAccount> {
        self.mqtt_accounts.get(name).map(AsRef::as_ref)
    }

    /// Finds an MQTT account by its name, and returns an `Arc` that can outlive the borrow of the
    /// state.
    pub fn shared_mqtt_account(&self, name: &str) -> Option<Arc<MqttAccount>> {
        self.mqtt_accounts.get(name).cloned()
    }

    /// All MQTT accounts in the order of their names.
    pub fn mqtt_accounts(&self) -> impl Iterator<Item = &MqttAccount> {
        self.mqtt_accounts.values().map(AsRef::as_ref)
    }
}

/// Queries about applications, device profiles and gateways.
impl State {
    /// Finds an application by its identifier.
    pub fn application(&self, id: Id) -> Option<&Application> {
        self.applications.get(&id).map(AsRef::as_ref)
    }

    /// Finds the applications of a tenant that have a name.
    pub fn applications_named(&self, tenant: Id, name: &str) -> impl Iterator<Item = &Application> {
        let key = |id| (tenant, name.to_owned(), Id([id; 16]));
        let names = self.index.application_names.range(key(0)..=key(0xff));
        names.filter_map(|(.., id)| self.application(*id))
    }

    /// Every application.
    pub fn applications(&self) -> impl Iterator<Item = &Application> {
        self.applications.values().map(AsRef::as_ref)
    }

    /// Returns a tenant's applications, sorted by name.
    pub fn applications_of(&self, tenant: Id) -> impl Iterator<Item = &Application> {
        let names = self.index.application_names.range((tenant, String::new(), Id::default())..);
        let names = names.take_while(move |(owner, ..)| *owner == tenant);
        names.filter_map(|(.., id)| self.application(*id))
    }

    /// The tenant that owns an application.
    pub fn tenant_of(&self, application: Id) -> Option<Id> {
        self.applications.get(&application).map(|application| application.tenant_id)
    }

    /// Finds a device profile by its identifier.
    pub fn device_profile(&self, id: Id) -> Option<&DeviceProfile> {
        self.device_profiles.get(&id).map(AsRef::as_ref)
    }

    /// Returns the regions of all device profiles.
    pub fn regions_in_use(&self) -> impl Iterator<Item = &str> {
        self.device_profiles.values().map(|one| one.mac.region.as_str())
    }

    /// Finds the device profiles that have a name: those of a tenant, or the global ones.
    pub fn device_profiles_named(
        &self,
        owner: Option<Id>,
        name: &str,
    ) -> impl Iterator<Item = &DeviceProfile> {
        let key = |id| (owner, name.to_owned(), Id([id; 16]));
        let names = self.index.profile_names.range(key(0)..=key(0xff));
        names.filter_map(|(.., id)| self.device_profile(*id))
    }

    /// The device profiles that only this tenant can use, in the order of their names.
    pub fn profiles_of(&self, tenant: Id) -> impl Iterator<Item = &DeviceProfile> {
        self.profiles_owned(Some(tenant))
    }

    /// The device profiles that every tenant can use, in the order of their names.
    pub fn global_profiles(&self) -> impl Iterator<Item = &DeviceProfile> {
        self.profiles_owned(None)
    }

    fn profiles_owned(&self, owner: Option<Id>) -> impl Iterator<Item = &DeviceProfile> {
        let names = self.index.profile_names.range((owner, String::new(), Id::default())..);
        let names = names.take_while(move |(of, ..)| *of == owner);
        names.filter_map(|(.., id)| self.device_profile(*id))
    }

    /// Finds a gateway by its EUI.
    pub fn gateway(&self, id: GatewayEui) -> Option<&Gateway> {
        self.gateways.get(&id).map(AsRef::as_ref)
    }

    /// All gateways in the order of their identifiers.
    pub fn gateways(&self) -> impl Iterator<Item = &Gateway> {
        self.gateways.values().map(AsRef::as_ref)
    }

    /// The gateways of a tenant in the order of their identifiers.
    pub fn gateways_of(&self, tenant: Id) -> impl Iterator<Item = &Gateway> {
        let lowest = GatewayEui::from_be_bytes([0; 8]);
        let keys = self.index.gateways_of.range((tenant, lowest)..);
        let keys = keys.take_while(move |(owner, _)| *owner == tenant);
        keys.filter_map(|(_, id)| self.gateway(*id))
    }

    /// How many gateways a tenant owns.
    pub fn gateway_count(&self, tenant: Id) -> u64 {
        self.gateways_of(tenant).map(|_| 1).sum()
    }
}

/// Queries about devices.
impl State {
    /// Finds a device by its DevEUI.
    pub fn device(&self, dev_eui: DevEui) -> Option<&Device> {
        self.devices.get(&dev_eui).map(AsRef::as_ref)
    }

    /// Returns the device's owner, which is the node that most recently reserved NFCntDown values
    /// in the device's current session. If there is no current session, the pending session is
    /// used. Returns `None` if no downlink frame counters of the device are reserved for any node.
    pub fn owner_of(&self, dev_eui: DevEui) -> Option<NodeId> {
        let device = self.device(dev_eui)?;
        let session = device.sessions.current().or(device.sessions.pending())?;
        session.n_f_cnt_down.range.map(|range| range.owner)
    }

    /// All devices in the order of their identifiers.
    pub fn devices(&self) -> impl DoubleEndedIterator<Item = &Device> {
        self.devices.values().map(AsRef::as_ref)
    }

    /// Returns the devices in the order of their DevEUIs, beginning at `first`.
    pub fn devices_from(&self, first: DevEui) -> impl Iterator<Item = &Device> {
        self.devices.range(first..).map(|(_, device)| device.as_ref())
    }

    /// Returns the name, DevEUI and application of every device, sorted by name.
    pub fn device_names(&self) -> impl DoubleEndedIterator<Item = (&str, DevEui, Id)> {
        let names = self.index.device_names.iter();
        names.map(|((name, dev_eui), application)| (name.0.as_ref(), *dev_eui, *application))
    }

    /// The devices with exactly this name.
    pub fn devices_named(&self, name: &str) -> impl Iterator<Item = &Device> {
        let name = user_text::Natural(Arc::<str>::from(name));
        let lowest = (name.clone(), DevEui::from_be_bytes([0; 8]));
        let names = self.index.device_names.range(lowest..);
        let names = names.take_while(move |((of, _), _)| *of == name);
        names.filter_map(|((_, dev_eui), _)| self.device(*dev_eui))
    }

    /// Total number of devices across all tenants.
    pub fn device_count(&self) -> usize {
        self.devices.len()
    }

    /// The devices of an application in the order of their identifiers.
    pub fn devices_of(&self, application: Id) -> impl Iterator<Item = &Device> {
        self.dev_euis_of(application).filter_map(|dev_eui| self.device(dev_eui))
    }

    /// The identifiers of an application's devices, in order.
    pub fn dev_euis_of(&self, application: Id) -> impl Iterator<Item = DevEui> {
        let lowest = DevEui::from_be_bytes([0; 8]);
        let keys = self.index.devices_of.range((application, lowest)..);
        let keys = keys.take_while(move |(owner, _)| *owner == application);
        keys.map(|(_, dev_eui)| *dev_eui)
    }

    /// How many devices an application has.
    pub fn application_device_count(&self, application: Id) -> u64 {
        self.index.device_counts.get(&application).copied().unwrap_or(0).into()
    }

    /// How many devices a tenant has.
    pub fn tenant_device_count(&self, tenant: Id) -> u64 {
        self.applications_of(tenant).map(|one| self.application_device_count(one.id)).sum()
    }

    /// How many devices use a profile.
    pub fn profile_device_count(&self, profile: Id) -> u64 {
        self.index.profile_uses.get(&profile).copied().unwrap_or(0).into()
    }

    /// One page of the devices whose name or identifier contains `search`.
    pub fn devices_page(
        &self,
        owner: OwnerFilter,
        search: &str,
        offset: usize,
        limit: usize,
    ) -> Page<'_, Device> {
        let alias = |device: &Device| Some(device.dev_eui.to_string());
        match owner {
            OwnerFilter::All => page(self.devices(), search, |one| &one.name, alias, offset, limit),
            OwnerFilter::Tenant(id) => {
                let all = self.applications_of(id).flat_map(|one| self.devices_of(one.id));
                page(all, search, |one| &one.name, alias, offset, limit)
            }
            OwnerFilter::Application(id) => {
                page(self.devices_of(id), search, |one| &one.name, alias, offset, limit)
            }
        }
    }

    /// All device sessions with this DevAddr. Several devices can share a DevAddr. The iterator
    /// yields a device twice if two of its sessions have the same DevAddr.
    pub fn sessions_by_addr(
        &self,
        dev_addr: DevAddr,
    ) -> impl Iterator<Item = (&Device, &DeviceSession)> {
        self.devices_at(dev_addr).flat_map(move |device| {
            let sessions = device.sessions.iter().filter(move |one| one.dev_addr == dev_addr);
            sessions.map(move |session| (device, session))
        })
    }

    /// The devices that have keys for this DevAddr.
    pub(crate) fn devices_at(&self, dev_addr: DevAddr) -> impl Iterator<Item = &Device> {
        let keys = self.index.addresses.range((dev_addr, DevEui::default())..);
        let keys = keys.take_while(move |(address, _)| *address == dev_addr);
        keys.filter_map(|(_, dev_eui)| self.device(*dev_eui))
    }
}

/// Queries about the replicated sessions and messages of the MQTT broker.
impl State {
    /// Finds a persistent session by its client identifier.
    pub fn client_session(&self, client_id: &str) -> Option<&ClientSession> {
        self.client_sessions.get(client_id).map(AsRef::as_ref)
    }

    /// All persistent sessions in the order of their client identifiers.
    pub fn client_sessions(&self) -> impl Iterator<Item = &ClientSession> {
        self.client_sessions.values().map(AsRef::as_ref)
    }

    /// The number of persistent sessions.
    pub fn client_session_count(&self) -> usize {
        self.client_sessions.len()
    }

    /// Returns a persistent session's queue entries, starting at sequence number `from`. A queue
    /// entry is skipped if the event record that it refers to has been deleted.
    pub fn client_queue(
        &self,
        client_id: &str,
        from: u64,
    ) -> impl Iterator<Item = (u64, QueueEntry)> + '_ {
        let session = self.client_session(client_id);
        let places = session.into_iter().flat_map(move |session| session.queue.range(from..));
        places
            .filter(|(_, place)| self.is_there(place.pointer))
            .map(|(at, place)| (*at, place.clone()))
    }

    /// Queued events below this one are deleted. With cursors, none stays in a queue.
    pub(crate) const fn first_queued_event(&self) -> u64 {
        if self.supports(crate::Feature::SessionCursors) { 0 } else { self.events.first }
    }

    pub(crate) fn is_there(&self, pointer: MessageRef) -> bool {
        match pointer {
            MessageRef::Event(sequence) => sequence >= self.first_queued_event(),
            MessageRef::Message(number) => self.messages.contains_key(&number),
        }
    }

    /// Looks up a queued MQTT message by its number.
    pub fn message(&self, number: u64) -> Option<&StoredMessage> {
        self.messages.get(&number).map(AsRef::as_ref)
    }

    /// The retained message of a topic.
    pub fn retained(&self, topic: &str) -> Option<&Retained> {
        self.retained.get(topic).map(AsRef::as_ref)
    }

    /// All retained messages in the order of their topics.
    pub fn retained_messages(&self) -> impl Iterator<Item = &Retained> {
        self.retained.values().map(AsRef::as_ref)
    }

    /// Whether any persistent session subscribes to `topic` at QoS 1 or 2. This function honours
    /// the `no_local` subscription option, but does not check whether the session's account is
    /// allowed to read the topic. A shared subscription that matches `topic` makes this function
    /// return `true`, whatever the subscription's QoS.
    pub fn is_wanted(&self, topic: &TopicName, publisher: &str) -> bool {
        let wanting = || self.sessions_wanting(topic, publisher);
        !self.index.subscriptions.is_empty() && wanting().values().any(|wanted| wanted.qos > 0)
            || !self.share_groups(topic).is_empty()
    }

    /// Returns the microseconds remaining until the next MQTT session expires. The duration is
    /// measured from the timestamp of the last applied log entry, not from the present moment.
    pub fn next_session_end(&self) -> Option<u64> {
        self.index.session_ends.get_min().map(|(end, _)| end.saturating_sub(self.core.ticks))
    }

    /// The subscriptions of a persistent session in the order of their topic filters.
    pub fn subscriptions(&self, client_id: &str) -> impl Iterator<Item = &MqttSubscription> {
        let session = self.client_session(client_id);
        session.into_iter().flat_map(|session| session.subscriptions.values())
    }
}
