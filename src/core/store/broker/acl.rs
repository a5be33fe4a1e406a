//! Decides which topics an MQTT client is allowed to use. Every topic permission check goes through
//! [`State::mqtt_allows`]. This covers published, retained, queued and shared messages, as well as
//! wills.
//!
//! A permission check has three steps. First, certain reserved topics are denied regardless of the
//! account's rules. Next, the account's rules are checked in order. The earliest rule that matches
//! the topic decides whether access is allowed. If no rule matches, the topic is checked against
//! the account's scope (all topics, one tenant, one application, or none). Access is denied unless
//! a rule or the account's scope allows it.

use std::borrow::Cow;

use minicbor::{Decode, Encode};
use mqtt::{Coverage, TopicFilter, coverage, filter_matches};

use crate::legacy::OldRule;
use crate::model::{MqttAccount, MqttScope};
use crate::{ClientSession, Id, State};

/// Name of the account whose rules apply to clients without a user name.
pub const ANONYMOUS: &str = "$anonymous";

/// The kinds of event that this server or ChirpStack publishes.
const EVENT_KINDS: [&str; 10] = [
    "up",
    "join",
    "status",
    "ack",
    "txack",
    "log",
    "confirmed",
    "withdrawn",
    "location",
    "integration",
];

/// The operation that a client wants to perform on a topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MqttAction {
    /// The client wants to publish a message, or to register a will.
    Publish,
    /// Receive a message.
    Subscribe,
}

/// One access control rule of an MQTT account.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct MqttRule {
    /// `true` if the rule allows access, `false` if it denies access.
    #[n(0)]
    pub allow: bool,
    /// Whether the rule applies to publishing.
    #[n(1)]
    pub publish: bool,
    /// Whether the rule applies to receiving messages.
    #[n(2)]
    pub subscribe: bool,
    /// A topic filter, in which `%u` stands for the user name and `%c` for the client identifier.
    #[n(3)]
    pub filter: String,
}

impl MqttRule {
    /// Returns the rule's filter with `%u` replaced by the user name and `%c` replaced by the
    /// client identifier. Returns `None` if the substitution is unsafe, for example because the
    /// client identifier contains a wildcard. The rule is then ignored for this client.
    fn filter_for(&self, user: &str, client_id: &str) -> Option<Cow<'_, str>> {
        if !self.filter.contains('%') {
            return Some(Cow::Borrowed(&self.filter));
        }
        let mut parts = self.filter.split('%');
        let mut filter = parts.next()?.to_owned();
        let has_fixed_root = filter.contains('/');
        for part in parts {
            let (value, rest) = match part.split_at_checked(1) {
                Some(("u", rest)) => (user, rest),
                Some(("c", rest)) => (client_id, rest),
                Some(_) | None => ("%", part),
            };
            if value.contains(['+', '#', '/']) {
                return None;
            }
            filter.extend([value, rest]);
        }
        // A client chooses its own identifier. In an access rule's topic filter, `%c` stands for
        // the client identifier. Suppose that a rule allows `%c/#`, and a client connects with the
        // identifier `application`. With the client identifier `application`, the filter `%c/#`
        // would become `application/#`, which matches every tenant's events. Topics that start with
        // `application` or `$` belong to the server, so a rule is ignored if a placeholder expands
        // to such a prefix.
        (has_fixed_root || !is_of_the_server(&filter)).then_some(Cow::Owned(filter))
    }
}

/// Whether a topic or filter is reserved for the server: its first level is `application`, or it
/// begins with `$`.
fn is_of_the_server(topic: &str) -> bool {
    topic.starts_with('$') || topic.split('/').next() == Some("application")
}

impl MqttAccount {
    /// Returns the account's rules that apply to `action`, in order. Each item is a pair of the
    /// rule's `allow` flag and its topic filter.
    fn rules_for(
        &self,
        client_id: &str,
        action: MqttAction,
    ) -> impl Iterator<Item = (bool, Cow<'_, str>)> {
        let rules = self.rules.iter().flatten().filter(move |rule| match action {
            MqttAction::Publish => rule.publish,
            MqttAction::Subscribe => rule.subscribe,
        });
        rules.filter_map(|rule| Some((rule.allow, rule.filter_for(&self.name, client_id)?)))
    }

    /// Returns whether a rule forbids a topic.
    pub fn denies(&self, client_id: &str, action: MqttAction, topic: &str) -> bool {
        let first = self.rules_for(client_id, action).find(|(_, rule)| filter_matches(rule, topic));
        first.is_some_and(|(allow, _)| !allow)
    }

    /// Whether this client is allowed to read at least some of the topics that the filter `wanted`
    /// matches. The broker rejects a subscription if this function returns `false` for its filter.
    /// Even for an accepted subscription, the broker checks each message with
    /// [`State::mqtt_allows`].
    pub fn may_match(&self, client_id: &str, wanted: &TopicFilter) -> bool {
        if self.name == ANONYMOUS && is_of_the_server(wanted.as_str()) {
            return false;
        }
        let covered = |text: &str| coverage(&TopicFilter::parse(text), wanted);
        for (allow, filter) in self.rules_for(client_id, MqttAction::Subscribe) {
            match (allow, covered(&filter)) {
                (true, Coverage::Part) | (_, Coverage::Whole) => return allow,
                (false, Coverage::Part) | (_, Coverage::Nothing) => {}
            }
        }
        let of_scope = match self.scope {
            MqttScope::All => covered("#").max(covered("$SYS/#")),
            MqttScope::Tenant(id) => {
                covered("application/+/#").max(covered(&format!("$SYS/alerts/{id}/#")))
            }
            MqttScope::Application(id) => covered(&format!("application/{id}/#")),
            MqttScope::Nothing => Coverage::Nothing,
        };
        of_scope != Coverage::Nothing
    }

    /// Returns `true` only if the two accounts are guaranteed to have the same read permissions.
    /// Returns `false` if a subscribe rule contains `%u` or `%c`, because these placeholders expand
    /// differently for each client.
    pub(crate) fn reads_like(&self, other: &Self) -> bool {
        let is_personal = |rule: &MqttRule| rule.subscribe && rule.filter.contains('%');
        (self.scope, &self.rules) == (other.scope, &other.rules)
            && !self.rules.iter().flatten().any(is_personal)
    }

    /// Returns whether the clients of this account can differ in what they may read.
    pub(crate) fn reads_by_client_id(&self) -> bool {
        self.rules.iter().flatten().any(|rule| rule.subscribe && rule.filter.contains("%c"))
    }
}

/// Returns the client identifier in a session name of the form `ACCOUNT/CLIENT`.
pub fn client_id_in<'a>(session: &'a str, account: &str) -> &'a str {
    session.strip_prefix(account).and_then(|rest| rest.strip_prefix('/')).unwrap_or(session)
}

impl State {
    /// Whether a client is allowed to publish or receive a message with this topic name.
    ///
    /// * `client_id`: the identifier from the client's CONNECT.
    pub fn mqtt_allows(
        &self,
        account: &MqttAccount,
        client_id: &str,
        action: MqttAction,
        topic: &str,
    ) -> bool {
        let publishes = action == MqttAction::Publish;
        // Only the server is allowed to publish events, so that applications can trust the events
        // they receive. A rule can allow other kinds, but a scope does not.
        let is_event = || {
            topic.starts_with("application/")
                && filter_matches("application/+/device/+/event/#", topic)
        };
        let is_reserved = || {
            self.is_under(OldRule::AllEventTopicsReserved)
                || topic.split('/').nth(5).is_none_or(|kind| EVENT_KINDS.contains(&kind))
        };
        if publishes && (topic.starts_with('$') || is_event() && is_reserved())
            || account.name == ANONYMOUS && is_of_the_server(topic)
        {
            return false;
        }
        match account.rules_for(client_id, action).find(|(_, rule)| filter_matches(rule, topic)) {
            None if publishes && is_event() => false,
            Some((allow, _)) => allow,
            None => (account.can_publish || !publishes) && self.scope_allows(account.scope, topic),
        }
    }

    /// Whether the client of a persistent session is allowed to receive a message with this topic
    /// name.
    pub fn session_reads(&self, session: &ClientSession, topic: &str) -> bool {
        let client_id = client_id_in(&session.client_id, &session.account);
        let account = self.mqtt_account(&session.account);
        account.is_some_and(|one| self.mqtt_allows(one, client_id, MqttAction::Subscribe, topic))
    }

    /// Whether `scope` includes `topic`.
    pub(crate) fn scope_allows(&self, scope: MqttScope, topic: &str) -> bool {
        let application = || -> Option<Id> {
            let (id, rest) = topic.strip_prefix("application/")?.split_once('/')?;
            // In a topic, the application's identifier must be spelled exactly as in events: lower
            // case, with dashes.
            let parsed: Id = id.parse().ok()?;
            (!rest.is_empty() && parsed.to_string() == id).then_some(parsed)
        };
        match scope {
            MqttScope::All => true,
            MqttScope::Nothing => false,
            MqttScope::Tenant(tenant) => {
                let is_own_alert = |rest: &str| rest.starts_with(&format!("{tenant}/"));
                application().and_then(|id| self.tenant_of(id)) == Some(tenant)
                    || topic.strip_prefix("$SYS/alerts/").is_some_and(is_own_alert)
            }
            MqttScope::Application(id) => application() == Some(id),
        }
    }
}

#[cfg(test)]
mod tests {
    use MqttAction::{Publish, Subscribe};

    use super::*;
    use crate::model::PasswordHash;

    /// Creates an account whose rules apply to both publishing and subscribing. A filter that
    /// begins with `!` becomes a deny rule.
    fn account(name: &str, scope: MqttScope, filters: &[&str]) -> MqttAccount {
        let rule = |text: &&str| MqttRule {
            allow: !text.starts_with('!'),
            publish: true,
            subscribe: true,
            filter: text.trim_start_matches('!').to_owned(),
        };
        MqttAccount {
            name: name.to_owned(),
            scope,
            can_publish: false,
            password: PasswordHash::Sha256([0; 32]),
            created_at: clock::WallTime::UNIX_EPOCH,
            rules: Some(filters.iter().map(rule).collect()),
            updated_at: None,
            is_strict: None,
        }
    }

    #[test]
    fn the_first_matching_rule_decides_and_then_the_scope() {
        let ann = account("ann", MqttScope::Nothing, &["!a/key", "a/#", "u/%u/%c-x", "%c/#"]);
        let reader = account("reader", MqttScope::All, &["!a/#"]);
        let open = account("open", MqttScope::Nothing, &["#", "$SYS/#"]);
        let guest = account(ANONYMOUS, MqttScope::Nothing, &["#", "$SYS/#"]);
        let event = "application/1/device/2/event/up";
        for (account, client_id, topic, publishes, reads) in [
            (&ann, "c", "a/b", true, true),
            (&ann, "c", "a/key", false, false),
            (&ann, "c", "b", false, false),
            (&ann, "c", "u/ann/c-x", true, true),
            (&ann, "%u", "u/ann/ann-x", false, false),
            (&ann, "+", "d/e", false, false),
            (&ann, "#", "d", false, false),
            (&ann, "d/e", "d/e", false, false),
            (&ann, "application", event, false, false),
            (&ann, "$SYS", "$SYS/a", false, false),
            (&reader, "c", "a/b", false, false),
            (&reader, "c", "b", false, true),
            (&open, "c", event, false, true),
            (&open, "c", "$SYS/a", false, true),
            (&guest, "c", "b", true, true),
            (&guest, "c", "application/1/device/2/command/down", false, false),
            (&guest, "c", "$SYS/a", false, false),
        ] {
            let allows = |action| State::new().mqtt_allows(account, client_id, action, topic);
            let case = format!("{} {client_id} {topic}", account.name);
            assert_eq!((allows(Publish), allows(Subscribe)), (publishes, reads), "{case}");
            assert_eq!(account.may_match(client_id, &topic.parse().unwrap()), reads, "{case}");
            assert!(account.may_match(client_id, &"#".parse().unwrap()), "{case}");
        }
    }
}
