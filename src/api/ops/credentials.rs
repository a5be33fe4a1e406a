//! Operations on logins, API keys and MQTT accounts.

use clock::Duration;
use secrets::Secret;
use store::model::{ApiKey, MqttAccount, MqttScope, PasswordHash};
use store::{Command, Id, Put};

use super::mqtt::rule_text;
use crate::auth::{API_KEY_PREFIX, digest, verify_generated_secret};
use crate::context::{
    Action, LoginCheck, RequestContext, checked_name, contains, denied, missing, page,
    text_of_password, text_of_secret,
};
use crate::error::ApiError;
use crate::machine::{ApiView, checked_password};
use crate::operation::Outcome;
use crate::wire::{self, ApiKeyCreated, Empty, List, ListQuery, MqttUser, MqttUserCreated};

/// Maximum length of an MQTT user name, in bytes.
const MQTT_NAME_MAX: usize = 128;

/// Starts processing a login attempt.
///
/// * `wait`: the remaining lockout time, if the caller is rate-limited after too many failed
///   logins.
/// * Errors: the caller is locked out after too many failed logins, or the password is too long.
pub(crate) fn login(
    view: &ApiView<'_>,
    wait: Option<Duration>,
    email: &str,
    password: Secret,
) -> Result<Action, ApiError> {
    if let Some(wait) = wait {
        let text = format!(
            "too many failed logins from this address: wait {} s, or use the command line on the \
             server's own host",
            wait.as_secs().max(1)
        );
        return Err(ApiError::ResourceExhausted(text));
    }
    if password.expose().len() > 1_024 {
        return Err(ApiError::invalid("password", "at most 1,024 bytes"));
    }
    let Some(user) = view.state.user_named(email.trim()).filter(|user| user.is_active) else {
        return Ok(Action::NoSuchUser { password });
    };
    let check = LoginCheck { user: user.id, generation: user.generation };
    match &user.password {
        PasswordHash::Phc(phc) => Ok(Action::CheckPassword { password, phc: phc.clone(), check }),
        drawn @ PasswordHash::Sha256(_) => {
            if verify_generated_secret(drawn, password.expose().as_bytes()) {
                return Ok(Action::AcceptLogin(check));
            }
            Ok(Action::NoSuchUser { password })
        }
    }
}

/// Operations on logins and API keys.
impl RequestContext<'_> {
    pub(crate) fn logout(&self) -> Result<Action, ApiError> {
        let nothing = Action::Respond(Outcome::Empty(Empty {}));
        Ok(self.caller.login.map_or(nothing, |(hash, ends)| Action::Logout(hash, ends)))
    }

    /// Returns an error unless the caller is allowed to create, list and delete API keys with the
    /// given scope (global or one tenant).
    fn need_api_key_right(&self, is_admin: bool, tenant: Option<Id>) -> Result<(), ApiError> {
        match tenant {
            None if is_admin => self.need_admin(),
            Some(tenant) if self.rights(tenant).admin => Ok(()),
            Some(_) | None => Err(denied("an administrator of the tenant")),
        }
    }

    pub(crate) fn create_api_key(&mut self, key: &wire::ApiKey) -> Result<Action, ApiError> {
        let tenant_id = match key.tenant_id.as_str() {
            _ if key.is_admin => None,
            text => Some(self.tenant(text)?.id),
        };
        self.need_api_key_right(key.is_admin, tenant_id)?;
        let id = self.new_id();
        let name = checked_name("name", &key.name)?;
        let secret = text_of_secret("", self.random_bytes());
        let hex = id.to_string().replace('-', "");
        let token = format!("{API_KEY_PREFIX}{hex}_{secret}");
        let command = Command::CreateApiKey(ApiKey {
            id,
            name,
            is_admin: key.is_admin,
            tenant_id,
            is_read_only: key.is_read_only,
            secret: PasswordHash::Sha256(digest(secret.as_bytes())),
            created_at: self.view.now.wall,
        });
        let outcome = Outcome::ApiKeyCreated(ApiKeyCreated { id: id.to_string(), token });
        Action::done(vec![command], outcome)
    }

    pub(crate) fn delete_api_key(&self, id: &str) -> Result<Action, ApiError> {
        let key = id.parse().ok().and_then(|id| self.view.state.api_key(id));
        let key = key.ok_or_else(|| missing("API key", id))?;
        self.need_api_key_right(key.is_admin, key.tenant_id)?;
        Action::one(Command::DeleteApiKey(key.id))
    }

    pub(crate) fn list_api_keys(&self, query: &ListQuery) -> Result<Action, ApiError> {
        let tenant = match query.tenant_id.as_str() {
            _ if query.is_admin => None,
            text => Some(self.tenant(text)?.id),
        };
        self.need_api_key_right(query.is_admin, tenant)?;
        let all = self.view.state.api_keys().filter(|key| {
            key.is_admin == query.is_admin
                && key.tenant_id == tenant
                && contains(&query.search, &[&key.name])
        });
        let (total_count, items) = page(query.limit, query.offset, all);
        let item = |key: &ApiKey| wire::ApiKey {
            id: key.id.to_string(),
            name: key.name.clone(),
            is_admin: key.is_admin,
            tenant_id: key.tenant_id.map_or_else(String::new, |id| id.to_string()),
            is_read_only: key.is_read_only,
        };
        let result = items.into_iter().map(item).collect();
        Ok(Action::Respond(Outcome::ApiKeys(List { total_count, result })))
    }
}

/// Operations on the accounts of the MQTT broker.
impl RequestContext<'_> {
    fn may_administer_scope(&self, scope: MqttScope) -> bool {
        match scope {
            MqttScope::All | MqttScope::Nothing => self.caller.is_writing_admin(),
            MqttScope::Tenant(tenant) => self.rights(tenant).admin,
            MqttScope::Application(id) => {
                self.view.state.tenant_of(id).is_some_and(|tenant| self.rights(tenant).devices)
            }
        }
    }

    /// Returns whether the caller is allowed to manage an MQTT account. Access rules can give an
    /// MQTT account access to other tenants' topics. If an MQTT account has access rules, only a
    /// global administrator is allowed to manage it. Otherwise, a tenant administrator could reset
    /// the account's password and use the account to read other tenants' messages.
    fn may_manage(&self, account: &MqttAccount) -> bool {
        self.may_administer_scope(if account.rules.is_some() {
            MqttScope::All
        } else {
            account.scope
        })
    }

    /// * `by_rules`: true if the account's permissions come from access rules. An account with
    ///   access rules does not have to specify an application, a tenant or `all`, because the rules
    ///   define what it can see.
    fn scope_of(&self, user: &MqttUser, by_rules: bool) -> Result<MqttScope, ApiError> {
        let given = [!user.application_id.is_empty(), !user.tenant_id.is_empty(), user.all];
        if by_rules && given == [false; 3] {
            return Ok(MqttScope::Nothing);
        }
        if user.name.trim() == store::ANONYMOUS {
            let why = "the account for clients without a name can only have rules";
            return Err(ApiError::invalid("rules", why));
        }
        if given.iter().filter(|given| **given).count() != 1 {
            let why =
                "say what the account may see: an application, a tenant, or all; or give rules";
            return Err(ApiError::invalid("applicationId", why));
        }
        let scope = if user.all {
            MqttScope::All
        } else if user.application_id.is_empty() {
            MqttScope::Tenant(self.tenant(&user.tenant_id)?.id)
        } else {
            MqttScope::Application(self.application(&user.application_id)?.id)
        };
        if self.may_administer_scope(scope) { Ok(scope) } else { Err(denied("an administrator")) }
    }

    fn mqtt_account(&self, name: &str) -> Result<&MqttAccount, ApiError> {
        let account = self.view.state.mqtt_account(name);
        let account = account.filter(|account| self.may_manage(account));
        account.ok_or_else(|| missing("MQTT user", name))
    }

    pub(crate) fn create_mqtt_user(&mut self, user: MqttUser) -> Result<Action, ApiError> {
        let rules = self.read_rules(user.rules.as_deref().unwrap_or_default())?;
        let scope = self.scope_of(&user, rules.is_some())?;
        let name = checked_name("name", &user.name)?;
        if name.len() > MQTT_NAME_MAX {
            return Err(ApiError::invalid("name", format!("at most {MQTT_NAME_MAX} bytes")));
        }
        if self.view.state.mqtt_account(&name).is_some() {
            return Err(ApiError::AlreadyExists(format!("there is an MQTT user `{name}` already")));
        }
        let topic = match scope {
            MqttScope::Application(id) => format!("application/{id}/device/+/event/+"),
            MqttScope::All | MqttScope::Tenant(_) => "application/+/device/+/event/+".to_owned(),
            MqttScope::Nothing => "#".to_owned(),
        };
        let account = MqttAccount {
            name: name.clone(),
            scope,
            can_publish: user.can_publish,
            password: PasswordHash::Sha256([0; 32]),
            rules,
            created_at: self.view.now.wall,
        };
        let mut made =
            MqttUserCreated { name, password: String::new(), topic, port: self.settings.mqtt_port };
        let imported = self.imported_hash(&user)?;
        if user.password.is_empty() {
            let password = imported.unwrap_or_else(|| {
                made.password = text_of_password(self.random_bytes());
                PasswordHash::Sha256(digest(made.password.as_bytes()))
            });
            let value = MqttAccount { password, ..account };
            let command = Command::PutMqttAccount(Put { must_exist: Some(false), value });
            return Action::done(vec![command], Outcome::MqttUserCreated(made));
        }
        let password = checked_password(user.password)?;
        let then = Box::new(move |password| {
            let value = MqttAccount { password, ..account };
            vec![Command::PutMqttAccount(Put { must_exist: Some(false), value })]
        });
        Ok(Action::Hash { password, then, outcome: Outcome::MqttUserCreated(made) })
    }

    pub(crate) fn update_mqtt_user(&self, user: MqttUser) -> Result<Action, ApiError> {
        let old = self.mqtt_account(&user.name)?.clone();
        let rules =
            user.rules.as_ref().map_or(Ok(old.rules.clone()), |new| self.read_rules(new))?;
        let scope = self.scope_of(&user, rules.is_some() || old.scope == MqttScope::Nothing)?;
        let ends_sessions = (scope, &rules) != (old.scope, &old.rules);
        let mut commands =
            self.view.state.session_batches(|one| ends_sessions && one.name == old.name);
        let password = self.imported_hash(&user)?.unwrap_or(old.password);
        let account = MqttAccount { scope, rules, password, can_publish: user.can_publish, ..old };
        if user.password.is_empty() {
            let put = Put { must_exist: Some(true), value: account };
            commands.push(Command::PutMqttAccount(put));
            return Action::done(commands, Outcome::Empty(Empty {}));
        }
        let password = checked_password(user.password)?;
        let then = Box::new(move |password| {
            let value = MqttAccount { password, ..account };
            commands.push(Command::PutMqttAccount(Put { must_exist: Some(true), value }));
            commands
        });
        Ok(Action::Hash { password, then, outcome: Outcome::Empty(Empty {}) })
    }

    fn mqtt_to_wire(account: &MqttAccount) -> MqttUser {
        let mut user = MqttUser {
            name: account.name.clone(),
            can_publish: account.can_publish,
            rules: Some(account.rules.iter().flatten().map(rule_text).collect()),
            created_at: Some(account.created_at),
            ..MqttUser::default()
        };
        match account.scope {
            MqttScope::All => user.all = true,
            MqttScope::Nothing => {}
            MqttScope::Tenant(id) => user.tenant_id = id.to_string(),
            MqttScope::Application(id) => user.application_id = id.to_string(),
        }
        user
    }

    pub(crate) fn get_mqtt_user(&self, name: &str) -> Result<Action, ApiError> {
        let user = Self::mqtt_to_wire(self.mqtt_account(name)?);
        Ok(Action::Respond(Outcome::MqttUser(user)))
    }

    pub(crate) fn delete_mqtt_user(&self, name: String) -> Result<Action, ApiError> {
        self.mqtt_account(&name)?;
        let mut commands = self.view.state.session_batches(|account| account.name == name);
        commands.push(Command::DeleteMqttAccount(name));
        Action::done(commands, Outcome::Empty(Empty {}))
    }

    pub(crate) fn list_mqtt_users(&self, query: &ListQuery) -> Result<Action, ApiError> {
        let all = self.view.state.mqtt_accounts().filter(|account| {
            contains(&query.search, &[&account.name]) && self.may_manage(account)
        });
        let (total_count, items) = page(query.limit, query.offset, all);
        let result = items.into_iter().map(Self::mqtt_to_wire).collect();
        Ok(Action::Respond(Outcome::MqttUsers(List { total_count, result })))
    }
}
