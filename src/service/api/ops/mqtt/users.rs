//! Operations on the accounts of the MQTT broker, and the text form of their access rules.

use clock::WallTime;
use mqtt::TopicFilter;
use secrets::KnownHash;
use store::limits::MQTT_RULES_MAX;
use store::model::{MqttAccount, MqttScope, PasswordHash};
use store::{Command, MqttRule, Put, Update};

use crate::ApiError;
use crate::auth::digest;
use crate::context::{
    RequestContext, checked_name, contains, denied, missing, page_by_name, text_of_password,
};
use crate::endpoint::{ApiResult, endpoint};
use crate::http::{PAGE, wrapped};
use crate::passwords::checked_password;
use crate::wire::{Empty, List, ListQuery, MqttUser, MqttUserCreated};

/// Maximum length of an MQTT user name, in bytes.
const MQTT_NAME_MAX: usize = 128;

/// Create an MQTT account.
#[endpoint(PerObject, Write, POST "/api/v1/mqtt-users" {
    summary: "Make an account of the broker.",
    body: wrapped::<MqttUser>,
    example: r#"{"mqttUser": {"name": "dashboard", "applicationId": "office",
                "canPublish": true}}"#,
    parse: |params| Ok(Self(params.needed("mqttUser")?)),
})]
async fn create_mqtt_user(cx: RequestContext, user: MqttUser) -> ApiResult<MqttUserCreated> {
    let rules = cx.read_rules(user.rules.as_deref().unwrap_or_default())?;
    let scope = cx.scope_of(&user, rules.is_some())?;
    let name = checked_name("name", &user.name)?;
    if name.len() > MQTT_NAME_MAX {
        return Err(ApiError::invalid("name", format!("at most {MQTT_NAME_MAX} bytes")));
    }
    if cx.state.mqtt_account(&name).is_some() {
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
        created_at: cx.now.wall,
        updated_at: None,
        is_strict: user.is_strict.filter(|is| *is),
    };
    let mut made =
        MqttUserCreated { name, password: String::new(), topic, port: cx.settings.mqtt_port };
    let imported = cx.imported_hash(&user)?;
    let password = if user.password.is_empty() {
        imported.unwrap_or_else(|| {
            made.password = text_of_password(cx.random_bytes());
            PasswordHash::Sha256(digest(made.password.as_bytes()))
        })
    } else {
        cx.hash_password(checked_password(user.password)?).await?
    };
    let value = MqttAccount { password, ..account };
    cx.commit([Command::PutMqttAccount(Put { must_exist: Some(false), value })]).await?;
    Ok(made)
}

/// List the MQTT accounts that the caller can see.
#[endpoint(PerObject, List, GET "/api/v1/mqtt-users" {
    summary: "List accounts of the broker.",
    query: PAGE,
    parse: |params| Ok(Self(params.list()?)),
})]
async fn list_mqtt_users(cx: RequestContext, query: ListQuery) -> ApiResult<List<MqttUser>> {
    let all = cx
        .state
        .mqtt_accounts()
        .filter(|account| contains(&query.search, &[&account.name]) && cx.may_manage(account));
    let (total_count, items) = page_by_name(&query, all, |one| &one.name);
    let result = items.into_iter().map(mqtt_to_wire).collect();
    Ok(List { total_count, result })
}

/// Show one MQTT account.
#[endpoint(PerObject, Read, GET "/api/v1/mqtt-users/{name}" {
    summary: "One account of the broker.",
    parse: |params| Ok(Self(params.path("name"))),
})]
async fn get_mqtt_user(cx: RequestContext, name: String) -> ApiResult<MqttUser> {
    let user = mqtt_to_wire(cx.mqtt_account(&name)?);
    Ok(user)
}

/// Change an MQTT account. If the caller gives no new password, the old password stays valid.
/// `version` is `ifUpdatedAt`.
#[endpoint(PerObject, Write, PUT "/api/v1/mqtt-users/{name}" {
    summary: "Change an account.",
    body: wrapped::<MqttUser>,
    query: &["ifUpdatedAt"],
    parse: |params| {
        let set = |user: &mut MqttUser, id| user.name = id;
        Ok(Self(params.with_path("mqttUser", "name", set)?, params.if_updated_at()?))
    },
})]
async fn update_mqtt_user(
    cx: RequestContext,
    user: MqttUser,
    version: Option<WallTime>,
) -> ApiResult<Empty> {
    let old = cx.mqtt_account(&user.name)?.clone();
    let rules = user.rules.as_ref().map_or(Ok(old.rules.clone()), |new| cx.read_rules(new))?;
    let scope = cx.scope_of(&user, rules.is_some() || old.scope == MqttScope::Nothing)?;
    let ends_sessions = (scope, &rules) != (old.scope, &old.rules);
    let mut commands = cx.state.session_batches(|one| ends_sessions && one.name == old.name);
    let imported = cx.imported_hash(&user)?;
    // What the caller leaves out is written back, and must not undo another change.
    let writes_back = user.rules.is_none() || (imported.is_none() && user.password.is_empty());
    let version = version.or(writes_back.then_some(old.changed_at()));
    let password = imported.unwrap_or(old.password);
    let can_publish = user.can_publish;
    let is_strict = user.is_strict.or(old.is_strict).filter(|is| *is);
    let mut account = MqttAccount { scope, rules, password, can_publish, is_strict, ..old };
    let update = |value| Update::MqttAccount(Put { must_exist: Some(true), value });
    cx.check_version(&update(account.clone()), version)?;
    if !user.password.is_empty() {
        account.password = cx.hash_password(checked_password(user.password)?).await?;
    }
    commands.push(update(account).into_command(version));
    cx.commit(commands).await
}

/// Delete an MQTT account.
#[endpoint(PerObject, Write, DELETE "/api/v1/mqtt-users/{name}" {
    summary: "Delete an account.",
    parse: |params| Ok(Self(params.path("name"))),
})]
async fn delete_mqtt_user(cx: RequestContext, name: String) -> ApiResult<Empty> {
    cx.mqtt_account(&name)?;
    let mut commands = cx.state.session_batches(|account| account.name == name);
    commands.push(Command::DeleteMqttAccount(name));
    cx.commit(commands).await
}

impl RequestContext {
    fn may_administer_scope(&self, scope: MqttScope) -> bool {
        match scope {
            MqttScope::All | MqttScope::Nothing => self.caller.is_writing_admin(),
            MqttScope::Tenant(tenant) => self.rights(tenant).admin,
            MqttScope::Application(id) => self.rights_in(id).devices,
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
    fn scope_of(&self, user: &MqttUser, by_rules: bool) -> ApiResult<MqttScope> {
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

    fn mqtt_account(&self, name: &str) -> ApiResult<&MqttAccount> {
        let account = self.state.mqtt_account(name);
        let account = account.filter(|account| self.may_manage(account));
        account.ok_or_else(|| missing("MQTT user", name))
    }

    /// Returns the precomputed password hash that the request supplies, if any.
    fn imported_hash(&self, user: &MqttUser) -> ApiResult<Option<PasswordHash>> {
        let text = user.password_hash.trim();
        if text.is_empty() {
            return Ok(None);
        }
        self.need_admin()?;
        if !user.password.is_empty() {
            return Err(ApiError::invalid("passwordHash", "give a password or its hash, not both"));
        }
        let why = "a whole hash of Mosquitto ($6$.., $7$..), bcrypt (cost up to 14) or Argon2 \
                   (up to 256 MiB) is needed; in a shell, put it in single quotes";
        KnownHash::read(text).ok_or_else(|| ApiError::invalid("passwordHash", why))?;
        Ok(Some(PasswordHash::Phc(text.to_owned())))
    }

    /// Parses the access rules of an MQTT account. Only global administrators can set rules,
    /// because a rule can grant access to other tenants' topics.
    fn read_rules(&self, texts: &[String]) -> ApiResult<Option<Vec<MqttRule>>> {
        if texts.is_empty() {
            return Ok(None);
        }
        self.need_admin()?;
        if texts.len() > MQTT_RULES_MAX {
            return Err(ApiError::invalid("rules", format!("at most {MQTT_RULES_MAX} rules")));
        }
        let read = |text: &String| {
            read_rule(text).map_err(|why| ApiError::invalid("rules", format!("`{text}`: {why}")))
        };
        texts.iter().map(read).collect::<Result<_, _>>().map(Some)
    }
}

fn mqtt_to_wire(account: &MqttAccount) -> MqttUser {
    let mut user = MqttUser {
        name: account.name.clone(),
        can_publish: account.can_publish,
        is_strict: Some(account.is_strict.is_some()),
        rules: Some(account.rules.iter().flatten().map(rule_text).collect()),
        created_at: Some(account.created_at),
        updated_at: Some(account.changed_at()),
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

/// Parses an access rule such as `allow subscribe plant/%u/#`.
fn read_rule(text: &str) -> Result<MqttRule, String> {
    const FORM: &str = "write allow or deny, then publish, subscribe or all, then a topic filter";
    let (verdict, rest) = text.trim().split_once(char::is_whitespace).ok_or(FORM)?;
    let (action, filter) = rest.trim().split_once(char::is_whitespace).ok_or(FORM)?;
    let allow = match verdict.to_lowercase().as_str() {
        "allow" => true,
        "deny" => false,
        _ => return Err(FORM.to_owned()),
    };
    // Mosquitto and EMQX spellings are accepted too: `write` for `publish`, `read` for `subscribe`,
    // and `pubsub` or `readwrite` for `all`.
    let (publish, subscribe) = match action.to_lowercase().as_str() {
        "publish" | "write" => (true, false),
        "subscribe" | "read" => (false, true),
        "all" | "pubsub" | "readwrite" => (true, true),
        _ => return Err(FORM.to_owned()),
    };
    let filter = filter.trim().replace("${username}", "%u").replace("${clientid}", "%c");
    if filter.starts_with(['"', '\'', '“', '„']) {
        return Err("write the topic filter without quotes".to_owned());
    }
    if allow && !subscribe && filter.starts_with('$') {
        return Err("no client can publish on a topic that begins with $".to_owned());
    }
    if store::is_shared(&filter) {
        return Err("leave out $share/NAME/: a rule covers shared subscriptions, too".to_owned());
    }
    TopicFilter::parse(&filter).map_err(|error| error.to_string())?;
    Ok(MqttRule { allow, publish, subscribe, filter })
}

/// Formats a rule in the syntax that [`read_rule`] parses.
fn rule_text(rule: &MqttRule) -> String {
    let action = match (rule.publish, rule.subscribe) {
        (true, true) => "all",
        (true, false) => "publish",
        (false, _) => "subscribe",
    };
    format!("{} {action} {}", if rule.allow { "allow" } else { "deny" }, rule.filter)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rule_is_read_in_any_usual_spelling_and_written_in_one() {
        for (text, written) in [
            ("allow publish a/#", "allow publish a/#"),
            (" DENY\tRead  Living Room/+\r\n", "deny subscribe Living Room/+"),
            ("allow pubsub d/${clientid}/${username}", "allow all d/%c/%u"),
        ] {
            assert_eq!(rule_text(&read_rule(text).unwrap()), written);
        }
        for text in ["", "allow a/#", "permit all a", "allow all a/#/b", "allow all $share/g/a"] {
            assert!(read_rule(text).is_err(), "{text}");
        }
    }
}
