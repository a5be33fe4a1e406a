//! Writes the `log` events that a node has worded: about a command or a frame that it has refused.

use lorawan::DevEui;
use minicbor::{Decode, Encode};

use crate::apply::{Applied, ApplyResult, EventWriter};
use crate::model::Tags;
use crate::{
    Command, DeviceInfo, Event, EventRecord, Id, LogCode, LogLevel, Refusal, Reply, State, Text,
};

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
    /// The application that a command has named. It gets the event, even if it has no such device.
    #[n(5)]
    pub application: Option<Id>,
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
            application: None,
        }
    }

    /// Tells an application of a command for a device that it does not have.
    pub fn of_unknown_device(application: Id, dev_eui: DevEui, item_id: Option<Id>) -> Self {
        let reason = "the downlink is refused: the application has no such device";
        let log = Self::of_refusal(dev_eui, item_id, LogCode::Unknown, reason);
        Self { application: Some(application), ..log }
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
        let DeviceLog { dev_eui, level, code, description, context, application } = log;
        let device = match application {
            Some(application) => self.info_of_unknown_device(application, dev_eui)?,
            None => self.device_info(self.need_device(dev_eui)?),
        };
        let event = Event::Log { level, code, description: Text::Words(description), context };
        let mut events = EventWriter::about(self, applied, device);
        let record = events.record(&events.next_source(), events.now(), event, 0);
        // Another tenant may have the device.
        let history = record.history.filter(|_| application.is_none());
        events.append(EventRecord { history, ..record });
        Ok(Reply::Done)
    }

    fn info_of_unknown_device(&self, id: Id, dev_eui: DevEui) -> Result<DeviceInfo, Refusal> {
        let application = self.application(id);
        let application =
            application.ok_or_else(|| Refusal::NotFound(format!("application {id}")))?;
        let tenant = self.tenant(application.tenant_id);
        Ok(DeviceInfo {
            tenant_id: application.tenant_id,
            tenant_name: tenant.map(|tenant| tenant.name.clone()).unwrap_or_default(),
            application_id: id,
            application_name: application.name.clone(),
            dev_eui,
            ..DeviceInfo::default()
        })
    }
}
