//! API operations on the MQTT broker's clients, sessions and routes. This module also parses and
//! formats the access rules of MQTT accounts. Only global administrators can use these operations,
//! because client IDs and topic filters are not scoped to a tenant.

use mqtt::TopicFilter;
use secrets::KnownHash;
use store::limits::MQTT_RULES_MAX;
use store::model::PasswordHash;
use store::{ClientSession, Command, Feature, MqttRule, client_id_in};

use super::node::unfinished_upgrade;
use crate::context::{Action, PAGE_MAX, RequestContext, contains, denied, missing, page};
use crate::effect::Query;
use crate::error::ApiError;
use crate::operation::{Operation, Outcome};
use crate::wire::{List, ListQuery, MqttSession, MqttUser};

/// Maximum pagination offset for listing MQTT clients. Large offsets are expensive, because every
/// node has to return a list of up to `offset + limit` entries.
const OFFSET_MAX: u32 = 9_000;

impl RequestContext<'_> {
    /// Handles operations that concern the MQTT broker or MQTT accounts. Any other operation is
    /// forwarded to `handle_device`.
    #[expect(clippy::wildcard_enum_match_arm, reason = "what is left is about one device")]
    pub(crate) fn handle_broker(&mut self, operation: Operation) -> Result<Action, ApiError> {
        use Operation as O;
        match operation {
            O::CreateMqttUser(user) => self.create_mqtt_user(user),
            O::GetMqttUser(name) => self.get_mqtt_user(&name),
            O::UpdateMqttUser(user) => self.update_mqtt_user(user),
            O::DeleteMqttUser(name) => self.delete_mqtt_user(name),
            O::ListMqttUsers(query) => self.list_mqtt_users(&query),
            O::ListMqttClients(query) => self.list_mqtt_clients(&query),
            O::KickMqttClient(user, id) => self.query_broker(Query::Kick(user, id)),
            O::ListMqttSessions(query) => self.list_mqtt_sessions(&query),
            O::EndMqttSession(user, id) => self.end_mqtt_session(&user, &id),
            O::ListRoutes(after) => self.query_broker(Query::Routes(after)),
            O::CheckRoutes => self.query_broker(Query::Check),
            device => self.handle_device(device),
        }
    }

    /// Rejects a change that cluster members running an older version of Tern would be unable to
    /// decode.
    pub(crate) fn need_broker_level(&self) -> Result<(), ApiError> {
        if self.view.state.supports(Feature::ClusteredBroker) {
            return Ok(());
        }
        Err(unfinished_upgrade())
    }

    fn query_broker(&self, query: Query) -> Result<Action, ApiError> {
        if matches!(query, Query::Kick(..)) || !self.caller.is_admin {
            self.need_admin()?;
        }
        Ok(Action::Broker(query))
    }

    fn list_mqtt_clients(&self, query: &ListQuery) -> Result<Action, ApiError> {
        if query.offset > OFFSET_MAX {
            let why = format!("at most {OFFSET_MAX}: narrow the list with `search`");
            return Err(ApiError::invalid("offset", why));
        }
        let (search, limit) = (query.search.trim().to_lowercase(), query.limit.min(PAGE_MAX));
        self.query_broker(Query::Clients { search, offset: query.offset, limit })
    }

    fn list_mqtt_sessions(&self, query: &ListQuery) -> Result<Action, ApiError> {
        if !self.caller.is_admin {
            return Err(denied("a global administrator"));
        }
        let state = self.view.state;
        let all = state.client_sessions().filter(|one| contains(&query.search, &[&one.client_id]));
        let (total_count, items) = page(query.limit, query.offset, all);
        let item = |one: &ClientSession| MqttSession {
            user: one.account.clone(),
            client_id: client_id_in(&one.client_id, &one.account).to_owned(),
            node: one.node.map(|node| state.member_name(node)).unwrap_or_default(),
            expiry_interval: one.expiry_s,
            filters: one.subscriptions.keys().cloned().collect(),
            waiting: u32::try_from(one.queue.len()).unwrap_or(u32::MAX),
            dropped: one.dropped,
        };
        let result = items.into_iter().map(item).collect();
        Ok(Action::Respond(Outcome::MqttSessions(List { total_count, result })))
    }

    fn end_mqtt_session(&self, user: &str, client_id: &str) -> Result<Action, ApiError> {
        self.need_admin()?;
        let client_id = format!("{user}/{client_id}");
        let session = self.view.state.client_session(&client_id);
        let fence = session.ok_or_else(|| missing("MQTT session", &client_id))?.fence;
        Action::one(Command::CloseClientSession { client_id, fence, end: true, expiry_s: None })
    }

    /// Returns the precomputed password hash that the request supplies, if any.
    pub(crate) fn imported_hash(&self, user: &MqttUser) -> Result<Option<PasswordHash>, ApiError> {
        let text = user.password_hash.trim();
        if text.is_empty() {
            return Ok(None);
        }
        self.need_admin()?;
        self.need_broker_level()?;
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
    pub(crate) fn read_rules(&self, texts: &[String]) -> Result<Option<Vec<MqttRule>>, ApiError> {
        if texts.is_empty() {
            return Ok(None);
        }
        self.need_admin()?;
        self.need_broker_level()?;
        if texts.len() > MQTT_RULES_MAX {
            return Err(ApiError::invalid("rules", format!("at most {MQTT_RULES_MAX} rules")));
        }
        let read = |text: &String| {
            read_rule(text).map_err(|why| ApiError::invalid("rules", format!("`{text}`: {why}")))
        };
        texts.iter().map(read).collect::<Result<_, _>>().map(Some)
    }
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
pub(crate) fn rule_text(rule: &MqttRule) -> String {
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
