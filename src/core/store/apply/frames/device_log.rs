//! Writes the `log` events that a node has worded: about a command or a frame that it has refused.

use lorawan::DevEui;
use minicbor::{Decode, Encode};

use crate::apply::{Applied, ApplyResult, EventWriter};
use crate::model::Tags;
use crate::{Command, Event, Id, LogCode, LogLevel, Reply, State, Text};

/// A reason can quote the command, which is as long as its sender likes.
const REASON_CHARS_MAX: usize = 500;

/// A `log` event on its way to the event log.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct DeviceLog {
    /// The device that it is about.
    #[n(0)]
    pub dev_eui: DevEui,
    /// How serious it is.
    #[n(1)]
    pub level: LogLevel,
    /// What it is about.
    #[n(2)]
    pub code: LogCode,
    /// What has happened.
    #[n(3)]
    pub description: String,
    /// The ids and numbers that belong to it.
    #[n(4)]
    pub context: Tags,
}

impl DeviceLog {
    /// Tells of a downlink command that is not queued, with its id if that was readable.
    pub fn of_refusal(dev_eui: DevEui, item_id: Option<Id>, code: LogCode, reason: &str) -> Self {
        let id = item_id.map(|id| ("queue_item_id".to_owned(), id.to_string()));
        Self {
            dev_eui,
            level: LogLevel::Error,
            code,
            description: reason.chars().take(REASON_CHARS_MAX).collect(),
            context: id.into_iter().collect(),
        }
    }
}

impl From<DeviceLog> for Command {
    fn from(log: DeviceLog) -> Self {
        Self::WriteLog(Box::new(log))
    }
}

impl State {
    /// It is no outcome of a queued downlink, whatever its code.
    pub(crate) fn write_log(&mut self, log: DeviceLog, applied: &mut Applied) -> ApplyResult {
        let DeviceLog { dev_eui, level, code, description, context } = log;
        let device = self.need_device(dev_eui)?.clone();
        let event = Event::Log { level, code, description: Text::Words(description), context };
        let mut events = EventWriter::of(self, applied, &device);
        events.append(events.record(&events.next_source(), events.now(), event, 0));
        Ok(Reply::Done)
    }
}
