//! Estimates the work of applying commands. A log entry is applied in one piece while frames wait,
//! so those who propose spread much work over several entries.
//!
//! A step is about one change of one map: a subscription, a queue entry, a session.

use mqtt::TopicName;

use crate::limits::ENTRY_STEPS;
use crate::model::MqttAccount;
use crate::{ClientSession, Command, MqttMessage, State};

/// Sessions in one batch. Their names must fit into one log entry.
const NAMES_MAX: usize = 500;

/// What the work of a command grows with.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Work<'a> {
    /// One step. Commands that only people send count as this, because the API proposes them one
    /// at a time.
    Single,
    /// One more step for each of so many items.
    Items(usize),
    /// One more step for each session that queues the message.
    Publish(&'a MqttMessage),
    /// The same, for the will of the session with this name.
    PublishWill(&'a str),
    /// The steps of ending the sessions with these names.
    EndSessions(&'a [String]),
}

impl ClientSession {
    /// The work of ending this session.
    pub(crate) fn steps(&self) -> usize {
        1 + self.subscriptions.len() + self.queue.len()
    }
}

impl State {
    /// The work of applying `command` to this state.
    pub fn steps_of(&self, command: &Command) -> usize {
        let session = |name: &String| self.client_session(name).map_or(0, ClientSession::steps);
        1 + match command.properties().work {
            Work::Single => 0,
            Work::Items(count) => count,
            Work::Publish(message) => self.fan_out(message),
            Work::PublishWill(name) => self.will(name).map_or(0, |one| self.fan_out(&one.message)),
            Work::EndSessions(names) => names.iter().map(session).sum(),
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
