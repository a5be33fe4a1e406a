//! The event with which an operator tests the target of an integration.

use std::collections::BTreeMap;
use std::sync::Arc;

use clock::WallTime;
use store::integrations::Integration;
use store::{DeviceInfo, Event, EventRecord, Id, LogCode, LogLevel, State};

use crate::http_request::THINGSBOARD_TOKEN;
use crate::target::Target;

/// What the test of an integration needs.
#[derive(Clone, Debug)]
pub struct IntegrationTest {
    /// The integration.
    pub integration: Integration,
    /// Its settings.
    pub target: Target,
    /// The event to send.
    pub event: EventRecord,
    /// The replicated state.
    pub state: State,
}

impl IntegrationTest {
    /// Makes a test whose event has this id and time.
    pub fn new(
        state: &State,
        integration: &Integration,
        target: Target,
        id: Id,
        time: WallTime,
    ) -> Self {
        let event = EventRecord {
            sequence: state.next_event(),
            id,
            time,
            device: Arc::new(device_for_test(state, integration.application_id)),
            event: Event::Log {
                level: LogLevel::Info,
                code: LogCode::Unknown,
                description: store::Text::Words(format!(
                    "a test of the integration {}",
                    integration.name
                )),
                context: BTreeMap::new(),
            },
            history: None,
        };
        Self { integration: integration.clone(), target, event, state: state.clone() }
    }
}

/// Returns one of the application's first devices, if possible with a token of ThingsBoard.
fn device_for_test(state: &State, application_id: Id) -> DeviceInfo {
    let devices = state.devices_of(application_id).take(1_000);
    let device = devices.min_by_key(|one| !one.variables.contains_key(THINGSBOARD_TOKEN));
    let none = || DeviceInfo { application_id, ..DeviceInfo::default() };
    device.map_or_else(none, |device| state.device_info(device))
}
