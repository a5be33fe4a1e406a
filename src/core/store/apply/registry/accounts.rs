//! Applies changes to tenants, users, API keys and MQTT accounts.

use std::sync::Arc;

use crate::apply::{Applied, ApplyResult, Change, Names, check_put};
use crate::legacy::OldRule;
use crate::model::{ApiKey, MqttAccount, MqttScope, PasswordHash, Tenant, TenantUser, User};
use crate::{Id, Put, Refusal, Reply, State};

impl State {
    pub(crate) fn put_tenant(&mut self, put: &Put<Tenant>, names: Names) -> ApplyResult {
        let id = put.value.id;
        let old = self.tenants.get(&id).cloned();
        check_put(put.must_exist, old.is_some(), || format!("tenant {id}"))?;
        let is_taken = self.tenants_named(&put.value.name).next().is_some();
        if names.refuse(old.as_ref().map(|old| &old.name), &put.value.name, is_taken) {
            return Err(Refusal::AlreadyExists(format!("a tenant named {}", put.value.name)));
        }
        let now = self.time();
        let mut tenant = put.value.clone();
        tenant.updated_at = self.next_updated_at(old.as_ref().map(|old| old.updated_at));
        tenant.created_at = old.as_ref().map_or(now, |old| old.created_at);
        if let Some(old) = old {
            self.index.tenant_removed(&old);
        }
        self.index.tenant_added(&tenant);
        self.tenants.insert(id, Arc::new(tenant));
        Ok(Reply::Done)
    }

    /// Deletes a tenant with everything that it owns: applications and their devices, device
    /// profiles, gateways, API keys, and MQTT accounts with their sessions. The tenant's users lose
    /// their rights in the tenant.
    pub(crate) fn delete_tenant(&mut self, id: Id, applied: &mut Applied) -> ApplyResult {
        let Some(tenant) = self.tenants.get(&id).cloned() else {
            return Err(Refusal::NotFound(format!("tenant {id}")));
        };
        for application in self.applications_of(id).map(|one| one.id).collect::<Vec<_>>() {
            self.remove_application(application, applied);
        }
        for profile in self.profiles_of(id).map(|one| one.id).collect::<Vec<_>>() {
            self.remove_device_profile(profile);
        }
        for gateway in self.gateways_of(id).map(|one| one.gateway_id).collect::<Vec<_>>() {
            self.remove_gateway(gateway, applied);
        }
        for user in self.users_of(id).map(|(user, _)| user).collect::<Vec<_>>() {
            self.tenant_users.remove(&(id, user));
        }
        let keys = self.api_keys.values().filter(|key| key.tenant_id == Some(id));
        for key in keys.map(|key| key.id).collect::<Vec<_>>() {
            self.api_keys.remove(&key);
        }
        self.remove_accounts_within(MqttScope::Tenant(id), applied);
        self.remove_alert_recipients(id);
        self.remove_relay_gateways_of(id);
        self.remove_invitations(|one| one.tenant_id == id);
        self.downlink_counts.remove(&id);
        self.index.tenant_removed(&tenant);
        self.tenants.remove(&id);
        Ok(Reply::Done)
    }

    pub(crate) fn set_tenant_user(
        &mut self,
        tenant_id: Id,
        user_id: Id,
        rights: Option<TenantUser>,
    ) -> ApplyResult {
        if !self.tenants.contains_key(&tenant_id) {
            return Err(Refusal::NotFound(format!("tenant {tenant_id}")));
        }
        let Some(user) = self.users.get(&user_id).cloned() else {
            return Err(Refusal::NotFound(format!("user {user_id}")));
        };
        let key = (tenant_id, user_id);
        let old = self.tenant_users.get(&key).map(|old| old.created_at);
        match rights {
            Some(rights) => {
                let updated_at = self.time();
                let created_at = old.unwrap_or(updated_at);
                self.tenant_users.insert(key, TenantUser { created_at, updated_at, ..rights });
            }
            None if old.is_none() => {
                return Err(Refusal::NotFound(format!("user {user_id} in tenant {tenant_id}")));
            }
            None => {
                self.tenant_users.remove(&key);
                self.remove_invitations(|one| {
                    one.tenant_id == tenant_id && one.is_for(&user.email)
                });
            }
        }
        Ok(Reply::Done)
    }

    /// Creates or updates a user. Updating a user leaves the password unchanged; use
    /// [`Self::set_password`] to replace it. Activating or deactivating a user invalidates the
    /// user's existing logins, by incrementing the `generation` counter.
    pub(crate) fn put_user(&mut self, put: &Put<User>) -> ApplyResult {
        let id = put.value.id;
        let old = self.users.get(&id).cloned();
        check_put(put.must_exist, old.is_some(), || format!("user {id}"))?;
        let namesake = self.index.user_emails.get(&put.value.email);
        if namesake.is_some_and(|other| *other != id) {
            return Err(Refusal::AlreadyExists(format!("user {}", put.value.email)));
        }
        let now = self.time();
        let mut user = User { created_at: now, updated_at: now, ..put.value.clone() };
        if let Some(old) = old {
            user.created_at = old.created_at;
            user.updated_at = self.next_updated_at(Some(old.updated_at));
            (user.password, user.auth) = (old.password.clone(), old.auth.clone());
            if !user.is_local_admin() {
                self.check_other_admin(&old)?;
            }
            let turned = u32::from(old.is_active != user.is_active);
            user.generation = old.generation.saturating_add(turned);
            self.index.user_emails.remove(&old.email);
        }
        self.index.user_added(&user);
        self.users.insert(id, Arc::new(user));
        Ok(Reply::Done)
    }

    pub(crate) fn set_password(&mut self, user_id: Id, password: &PasswordHash) -> ApplyResult {
        let updated_at = self.next_updated_at(self.user(user_id).map(|old| old.updated_at));
        let Some(user) = self.users.get_mut(&user_id) else {
            return Err(Refusal::NotFound(format!("user {user_id}")));
        };
        let user = Arc::make_mut(user);
        user.password = password.clone();
        user.generation = user.generation.saturating_add(1);
        user.updated_at = updated_at;
        Ok(Reply::Done)
    }

    pub(crate) fn delete_user(&mut self, id: Id) -> ApplyResult {
        self.user(id).map_or(Ok(()), |user| self.check_other_admin(user))?;
        let Some(user) = self.users.remove(&id) else {
            return Err(Refusal::NotFound(format!("user {id}")));
        };
        self.index.user_emails.remove(&user.email);
        self.forget_logouts(id, |_| true);
        self.unlist_logins(id, |_| true);
        self.remove_invitations(|one| one.is_for(&user.email));
        let tenants = self.tenant_users.keys().filter(|(_, user)| *user == id);
        for key in tenants.copied().collect::<Vec<_>>() {
            self.tenant_users.remove(&key);
        }
        Ok(Reply::Done)
    }

    pub(crate) fn create_api_key(&mut self, key: &ApiKey) -> ApplyResult {
        if self.api_keys.contains_key(&key.id) {
            return Err(Refusal::AlreadyExists(format!("API key {}", key.id)));
        }
        if let Some(tenant) = key.tenant_id
            && !self.tenants.contains_key(&tenant)
        {
            return Err(Refusal::NotFound(format!("tenant {tenant}")));
        }
        let created = ApiKey { created_at: self.time(), ..key.clone() };
        self.api_keys.insert(key.id, Arc::new(created));
        Ok(Reply::Done)
    }

    pub(crate) fn delete_api_key(&mut self, id: Id) -> ApplyResult {
        if self.api_keys.remove(&id).is_none() {
            return Err(Refusal::NotFound(format!("API key {id}")));
        }
        Ok(Reply::Done)
    }

    /// Creates or updates an MQTT account. Its sessions keep their queues, because the broker
    /// checks the account's rights again when it delivers.
    pub(crate) fn put_mqtt_account(
        &mut self,
        put: &Put<MqttAccount>,
        applied: &mut Applied,
    ) -> ApplyResult {
        let name = &put.value.name;
        let old = self.mqtt_accounts.get(name).cloned();
        check_put(put.must_exist, old.is_some(), || format!("MQTT account {name}"))?;
        match put.value.scope {
            MqttScope::Tenant(id) if !self.tenants.contains_key(&id) => {
                return Err(Refusal::NotFound(format!("tenant {id}")));
            }
            MqttScope::Application(id) if !self.applications.contains_key(&id) => {
                return Err(Refusal::NotFound(format!("application {id}")));
            }
            MqttScope::Nothing
            | MqttScope::All
            | MqttScope::Tenant(_)
            | MqttScope::Application(_) => {}
        }
        let now = self.time();
        let created_at = old.as_ref().map_or(now, |old| old.created_at);
        let changed = old.as_ref().filter(|_| !self.is_under(OldRule::NoObjectVersions));
        let updated_at = changed.map(|old| self.next_updated_at(Some(old.changed_at())));
        let has_other_rights =
            old.is_some_and(|old| old.scope != put.value.scope || old.rules != put.value.rules);
        if has_other_rights && !self.supports(crate::Feature::NarrowChanges) {
            self.end_sessions_of(name, applied);
        }
        let account = MqttAccount { created_at, updated_at, ..put.value.clone() };
        self.mqtt_accounts.insert(name.clone(), Arc::new(account));
        applied.changes.push(Change::MqttAccount(name.clone()));
        Ok(Reply::Done)
    }

    pub(crate) fn delete_mqtt_account(&mut self, name: &str, applied: &mut Applied) -> ApplyResult {
        if !self.mqtt_accounts.contains_key(name) {
            return Err(Refusal::NotFound(format!("MQTT account {name}")));
        }
        self.remove_account(name, applied);
        Ok(Reply::Done)
    }

    fn remove_account(&mut self, name: &str, applied: &mut Applied) {
        self.end_sessions_of(name, applied);
        self.mqtt_accounts.remove(name);
        applied.changes.push(Change::MqttAccount(name.to_owned()));
    }

    /// Removes the MQTT accounts that have exactly the given scope.
    pub(super) fn remove_accounts_within(&mut self, scope: MqttScope, applied: &mut Applied) {
        let within = self.mqtt_accounts.values().filter(|account| account.scope == scope);
        for name in within.map(|account| account.name.clone()).collect::<Vec<_>>() {
            self.remove_account(&name, applied);
        }
    }
}
