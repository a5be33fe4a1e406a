//! Shared subscriptions: finds the subscription groups that match a message, and picks one
//! recipient from each group.
//!
//! A subscription group consists of all sessions that belong to the same tenant and subscribe to
//! the same `$share/NAME/FILTER`. For grouping, all accounts without a tenant are treated as one
//! tenant. Source: MQTT 5.0 §4.8.2.

use std::collections::BTreeMap;

use minicbor::{Decode, Encode};
use mqtt::{LOOKUP_BUDGET, Subscription, TopicName};
use sha2::{Digest as _, Sha256};

use crate::index::Index;
use crate::model::{MqttAccount, MqttScope};
use crate::{ClientSession, Id, MemberStatus, MqttSubscription, State};

/// The strategy for choosing which member of a shared subscription group receives a message.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum ShareStrategy {
    /// The members of the subscription group take turns receiving messages.
    #[default]
    #[n(0)]
    RoundRobin,
    /// All messages with the same topic go to the same subscriber.
    #[n(1)]
    HashTopic,
    /// All messages from the same publisher go to the same subscriber. For a device event, the
    /// device is treated as the publisher.
    #[n(2)]
    HashClientId,
    /// All messages go to the subscriber with the oldest connection.
    #[n(3)]
    Sticky,
}

impl ShareStrategy {
    /// All strategies.
    pub const ALL: [Self; 4] =
        [Self::RoundRobin, Self::HashTopic, Self::HashClientId, Self::Sticky];

    /// Returns the name that the API uses for this strategy, such as `round_robin`.
    pub const fn name(self) -> &'static str {
        match self {
            Self::RoundRobin => "round_robin",
            Self::HashTopic => "hash_topic",
            Self::HashClientId => "hash_clientid",
            Self::Sticky => "sticky",
        }
    }

    /// Chooses the recipient from `members`. Returns `None` if `members` is empty.
    ///
    /// * `publisher`: the publisher's session name, or an empty string if the server published the
    ///   message.
    /// * `turn`: a callback that takes a subscriber and returns the sequence number of that
    ///   subscriber's most recent message. Round robin uses this sequence number to pick the
    ///   subscriber that has waited longest for a message.
    pub fn choose<'a>(
        self,
        members: impl Iterator<Item = &'a ClientSession>,
        (topic, publisher): (&str, &str),
        turn: impl Fn(&ClientSession) -> u64,
    ) -> Option<&'a ClientSession> {
        let key = match self {
            Self::RoundRobin => return members.min_by_key(|one| turn(one)),
            Self::Sticky => return members.min_by_key(|one| one.fence),
            Self::HashTopic => topic,
            Self::HashClientId if publisher.is_empty() => topic.split("/event/").next()?,
            Self::HashClientId => publisher,
        };
        // Use rendezvous hashing, so that most keys still map to the same subscriber after a
        // subscriber joins or leaves the group.
        members.max_by_key(|one| -> [u8; 32] {
            Sha256::new().chain_update(key).chain_update(&one.client_id).finalize().into()
        })
    }
}

/// The members of one shared subscription group that are allowed to read a given topic.
#[derive(Debug)]
pub struct ShareGroup<'a> {
    /// The group's shared subscription, in the form `$share/NAME/FILTER`.
    pub share: String,
    /// The sessions in the group, whether or not their clients are connected.
    pub members: Vec<&'a ClientSession>,
}

impl Index {
    /// Adds a session's subscription to the index. Handles both shared and ordinary subscriptions.
    pub(crate) fn subscribed(&mut self, client_id: &str, wanted: &MqttSubscription) {
        let Ok(Subscription { group, filter }) = wanted.filter.parse() else { return };
        match group {
            Some(_) => {
                self.share_members.insert((wanted.filter.clone(), client_id.to_owned()));
                self.shares.add(&member_key(&wanted.filter, client_id), &filter, wanted);
            }
            None => self.subscriptions.add(client_id, &filter, wanted),
        }
    }

    /// Removes a session's subscription from the index. Handles both shared and ordinary
    /// subscriptions.
    pub(crate) fn unsubscribed(&mut self, client_id: &str, text: &str) {
        let Ok(Subscription { group, filter }) = text.parse() else { return };
        match group {
            Some(_) => {
                self.share_members.remove(&(text.to_owned(), client_id.to_owned()));
                self.shares.remove(&member_key(text, client_id), &filter);
            }
            None => self.subscriptions.remove(client_id, &filter),
        }
    }
}

/// Builds the key that identifies one subscriber in the index of shared subscriptions. U+0000 is
/// safe as the separator, because no subscription filter can contain it.
fn member_key(share: &str, client_id: &str) -> String {
    format!("{share}\0{client_id}")
}

impl State {
    /// Returns the shared subscription groups whose filter matches this topic.
    pub fn share_groups(&self, topic: &TopicName) -> Vec<ShareGroup<'_>> {
        if self.index.shares.is_empty() {
            return Vec::new();
        }
        let found = self.index.shares.matching(topic, "", LOOKUP_BUDGET);
        let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (share, client_id) in found.keys().filter_map(|key| key.split_once('\0')) {
            let session = self.client_session(client_id);
            if let Some(session) = session.filter(|one| self.session_reads(one, topic.as_str())) {
                groups.entry((share, self.tenant_of_session(session))).or_default().push(session);
            }
        }
        let groups = groups.into_iter();
        groups
            .map(|((share, _), members)| ShareGroup { share: share.to_owned(), members })
            .collect()
    }

    /// Returns the cluster's strategy for choosing a recipient within a shared subscription group.
    pub fn share_strategy(&self) -> ShareStrategy {
        self.core.settings.as_ref().and_then(|all| all.share_strategy).unwrap_or_default()
    }

    pub(crate) fn tenant_of_session(&self, session: &ClientSession) -> Option<Id> {
        self.tenant_of_account(self.mqtt_account(&session.account)?)
    }

    /// The tenant to which an MQTT account is limited, directly or through an application.
    pub fn tenant_of_account(&self, account: &MqttAccount) -> Option<Id> {
        match account.scope {
            MqttScope::Tenant(id) => Some(id),
            MqttScope::Application(id) => self.tenant_of(id),
            MqttScope::All | MqttScope::Nothing => None,
        }
    }

    /// Whether the session's client is connected to a live node. A node is considered live unless
    /// its status is `Down` or `Cleaned`.
    pub fn is_present(&self, session: &ClientSession) -> bool {
        let member = session.node.and_then(|node| self.member(node));
        member.is_some_and(|one| !matches!(one.status, MemberStatus::Down | MemberStatus::Cleaned))
    }
}
