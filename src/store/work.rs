//! Estimates the work of applying commands. A log entry is applied in one piece while frames wait,
//! so those who propose spread much work over several entries.
//!
//! A step is about one change of one map: a subscription, a queue entry, a session.

use mqtt::TopicName;

use crate::limits::{ENTRY_STEPS, SESSION_BATCHES_LEVEL};
use crate::model::MqttAccount;
use crate::{ClientSession, Command, MqttMessage, State};

/// Sessions in one batch. Their names must fit into one log entry.
const NAMES_MAX: usize = 500;

impl ClientSession {
    /// The work of ending this session.
    pub(crate) fn steps(&self) -> usize {
        1 + self.subscriptions.len() + self.queue.len()
    }
}

impl State {
    /// The work of applying `command` to this state. Commands that only people send count as one
    /// step, because the API proposes them one at a time.
    #[expect(clippy::wildcard_enum_match_arm, reason = "the other commands do little")]
    pub fn steps_of(&self, command: &Command) -> usize {
        let session = |name: &str| self.client_session(name).map_or(0, ClientSession::steps);
        1 + match command {
            Command::PublishMessage(message) => self.fan_out(message),
            Command::PublishQos2(publish) => self.fan_out(&publish.message),
            Command::AckQos2 { acks, .. } => acks.len(),
            Command::EndWill { client_id, publish: true, .. } => {
                self.will(client_id).map_or(0, |will| self.fan_out(&will.message))
            }
            Command::Subscribe { add, remove, .. } => add.len() + remove.len(),
            Command::AckMessages { taken, .. } => taken.len(),
            Command::OpenClientSession { client_id, clean_start: true, .. }
            | Command::CloseClientSession { client_id, end: true, .. } => session(client_id),
            Command::EndClientSessions(names) => names.iter().map(|name| session(name)).sum(),
            _ => 0,
        }
    }

    fn fan_out(&self, message: &MqttMessage) -> usize {
        if !message.queue || self.index.subscriptions.is_empty() {
            return 0;
        }
        let topic = TopicName::parse(&message.topic);
        topic.map_or(0, |topic| self.sessions_wanting(&topic, &message.publisher).len())
    }

    /// The commands that end the sessions of the `chosen` accounts in batches, ahead of a command
    /// that would end them all at once. The last batch is left to that command.
    pub fn session_batches(&self, chosen: impl Fn(&MqttAccount) -> bool) -> Vec<Command> {
        let (mut batches, mut names, mut steps) = (Vec::new(), Vec::new(), 0);
        if self.core.feature_level < SESSION_BATCHES_LEVEL {
            return batches;
        }
        let accounts = self.mqtt_accounts().filter(|account| chosen(account));
        for session in accounts.flat_map(|account| self.sessions_of(&account.name)) {
            if steps >= ENTRY_STEPS || names.len() >= NAMES_MAX {
                batches.push(Command::EndClientSessions(core::mem::take(&mut names)));
                steps = 0;
            }
            names.push(session.client_id.clone());
            steps += session.steps();
        }
        batches
    }

    pub(crate) fn sessions_of(&self, account: &str) -> impl Iterator<Item = &ClientSession> {
        let all = self.index.sessions_of_account.range((account.to_owned(), String::new())..);
        let owned = all.take_while(move |(of, _)| of == account);
        owned.filter_map(|(_, client_id)| self.client_session(client_id))
    }
}
