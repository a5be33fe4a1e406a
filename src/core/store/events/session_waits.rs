//! Finds the applications whose events persistent MQTT sessions wait for, so that these are
//! [spared](super::spared).
//!
//! Queues and lists hold only sequence numbers. Their filter or their account says which
//! applications those can belong to. All of them are searched, so this is done only when a segment
//! leaves the log, and once a minute while events are spared for a session.

use std::collections::BTreeMap;

use super::spared::ANY;
use crate::broker::event_lists::ListKey;
use crate::model::MqttScope;
use crate::{ClientSession, Id, MessageRef, State};

/// The oldest event that sessions wait for, by the applications that it can belong to.
#[derive(Debug, Default)]
pub(super) struct SessionWaits(BTreeMap<MqttScope, u64>);

impl SessionWaits {
    fn add(&mut self, scope: MqttScope, sequence: u64) {
        let oldest = self.0.entry(scope).or_insert(sequence);
        *oldest = sequence.min(*oldest);
    }

    /// Returns the oldest event of an application that a session may wait for.
    pub(super) fn position(&self, state: &State, application: Id) -> Option<u64> {
        if application == ANY {
            return self.0.values().copied().min();
        }
        let tenant = state.tenant_of(application).map(MqttScope::Tenant);
        let scopes = [MqttScope::All, MqttScope::Application(application)].into_iter();
        scopes.chain(tenant).filter_map(|scope| self.0.get(&scope).copied()).min()
    }
}

impl State {
    /// Looks for the awaited events from the sequence number `from` on.
    pub(super) fn session_waits(&self, from: u64) -> SessionWaits {
        let mut waits = SessionWaits::default();
        for list in self.event_lists.keys() {
            if let Some(sequence) = self.listed_event(list, self.first_place_from(list, from)) {
                waits.add(self.scope_of_list(list), sequence);
            }
        }
        for session in self.client_sessions.values() {
            let events = queued_events(session).map(|(_, sequence)| sequence);
            if let Some(sequence) = events.filter(|sequence| *sequence >= from).min() {
                waits.add(self.scope_of_account(&session.account), sequence);
            }
        }
        waits
    }

    /// Notes how far the sessions have come in the spared events of each application.
    pub(super) fn note_session_positions(&mut self) {
        self.core.session_positions.clear();
        if self.index.spared_bytes.is_empty() {
            return;
        }
        let waits = self.session_waits(0);
        let position_of = |application: &Id| {
            let position = waits.position(self, *application)?;
            (position < self.first_event()).then_some((*application, position))
        };
        self.core.session_positions =
            self.index.spared_bytes.keys().filter_map(position_of).collect();
    }

    /// Returns whether the events of a scope can be those of an application.
    pub(crate) fn scope_covers(&self, scope: MqttScope, application: Id) -> bool {
        match scope {
            _ if application == ANY => true,
            MqttScope::All => true,
            MqttScope::Tenant(tenant) => self.tenant_of(application) == Some(tenant),
            MqttScope::Application(own) => own == application,
            MqttScope::Nothing => false,
        }
    }

    pub(crate) fn scope_of_list(&self, list: &ListKey) -> MqttScope {
        let named = list.filter.split('/').nth(1).and_then(|level| level.parse().ok());
        named.map_or_else(|| self.scope_of_account(&list.account), MqttScope::Application)
    }

    /// A rule can allow the events of any application.
    pub(crate) fn scope_of_account(&self, name: &str) -> MqttScope {
        let Some(account) = self.mqtt_account(name) else { return MqttScope::Nothing };
        let has_rule = account.rules.iter().flatten().any(|rule| rule.allow && rule.subscribe);
        if has_rule { MqttScope::All } else { account.scope }
    }
}

/// Returns the place and the sequence number of each event in a session's queue.
pub(crate) fn queued_events(session: &ClientSession) -> impl Iterator<Item = (u64, u64)> {
    session.queue.iter().filter_map(|(place, entry)| match entry.pointer {
        MessageRef::Event(sequence) => Some((*place, sequence)),
        MessageRef::Message(_) => None,
    })
}
