//! Appends records to the event log, and queues the events for the persistent MQTT sessions that
//! subscribe to them.

use std::sync::Arc;

use clock::WallTime;
use mac::{EventKind, EventSource, event_id};

use super::Applied;
use crate::model::{Device, Tags};
use crate::raft_log::codec;
use crate::{DeviceInfo, Event, EventRecord, Feature, Id, LogCode, LogLevel, Notice, State, Text};

/// A helper that appends records to the event log. An `EventWriter` value is used for one device
/// while one Raft proposal is applied.
pub(crate) struct EventWriter<'a> {
    state: &'a mut State,
    applied: &'a mut Applied,
    device: Arc<DeviceInfo>,
}

impl<'a> EventWriter<'a> {
    /// Creates a writer for event log records about `device`. Each record includes the device's
    /// current names and tags.
    pub(super) fn of(state: &'a mut State, applied: &'a mut Applied, device: &Device) -> Self {
        let device = state.device_info(device);
        Self::about(state, applied, device)
    }

    pub(super) fn about(
        state: &'a mut State,
        applied: &'a mut Applied,
        device: DeviceInfo,
    ) -> Self {
        Self { state, applied, device: Arc::new(device) }
    }

    /// Creates a writer for records about the device of an earlier one, as that describes it.
    pub(crate) fn beside(
        state: &'a mut State,
        applied: &'a mut Applied,
        record: &EventRecord,
    ) -> Self {
        Self { state, applied, device: Arc::clone(&record.device) }
    }

    /// Appends a record to the event log.
    ///
    /// * `source`: identifies the cause of the event. The event's unique ID is derived from
    ///   `source`, the DevEUI and the kind of event.
    pub(super) fn write(&mut self, source: &EventSource, time: WallTime, event: Event) {
        use LogCode::{DownlinkPayloadSize, Expired, FCntDown};
        if let Event::Ack { acknowledged, .. } = event {
            self.note_downlink_outcome(acknowledged);
        } else if let Event::Log { level: LogLevel::Error, code, .. } = event
            && matches!(code, DownlinkPayloadSize | Expired | FCntDown)
        {
            self.note_downlink_outcome(false);
        }
        self.append(self.record(source, time, event, 0));
    }

    /// Remembers the failure of a queued downlink for its alert, until a later one has arrived.
    pub(super) fn note_downlink_outcome(&mut self, has_arrived: bool) {
        let (dev_eui, failed_at) = (self.device.dev_eui, (!has_arrived).then(|| self.now()));
        let is_new = |device: &Arc<Device>| device.downlink_failed_at() != failed_at;
        if self.state.supports(Feature::DownlinkOutcomes)
            && self.state.devices.get(&dev_eui).is_some_and(is_new)
        {
            self.state.change_device(dev_eui, |device| {
                device.failures.get_or_insert_default().downlink_at = failed_at;
            });
        }
    }

    /// Makes a record that has no sequence number yet. See [`crate::EventHistory::lost`].
    pub(super) fn record(
        &self,
        source: &EventSource,
        time: WallTime,
        event: Event,
        lost: i32,
    ) -> EventRecord {
        let kind = match &event {
            Event::Up(_) => EventKind::Up,
            Event::Join { .. } => EventKind::Join,
            Event::Status { .. } => EventKind::Status,
            Event::Ack { .. } => EventKind::Ack,
            Event::TxAck(_) => EventKind::TxAck,
            Event::Log { .. } => EventKind::Log,
        };
        let id = self.state.event_id(self.device.dev_eui, kind, source, time);
        let device = Arc::clone(&self.device);
        let history = self.state.event_history(device.dev_eui, &event, lost);
        EventRecord { sequence: 0, id, time, device, event, history }
    }

    /// Appends a record under the next sequence number.
    pub(crate) fn append(&mut self, record: EventRecord) {
        let record = EventRecord { sequence: self.state.events.next, ..record };
        self.state.append_event(record, self.applied);
    }

    /// Appends a `log` event to the event log. The event ID is derived from the timestamp and the
    /// sequence number, so two `log` events with the same text still have different IDs.
    pub(crate) fn log(
        &mut self,
        level: LogLevel,
        code: LogCode,
        text: impl Into<Text>,
        context: Tags,
    ) {
        let description = self.state.stored_text(text);
        let (source, time) = (self.next_source(), self.state.time());
        self.write(&source, time, Event::Log { level, code, description, context });
    }

    /// Logs a warning that the server now reserves only one downlink frame counter at a time for
    /// this device. The server normally reserves downlink frame counters in batches. Any unused
    /// counters in a batch are skipped, so the device sees its frame counter jump. If too many
    /// counters are skipped, the device might reject the next downlink because its frame counter is
    /// too far ahead.
    pub(super) fn warn_single_f_cnt_ranges(&mut self) {
        self.log(LogLevel::Warning, LogCode::FCntDown, Notice::SingleFCntRanges, Tags::new());
    }

    /// Returns the cluster's replicated wall-clock time, which is the latest timestamp that a
    /// leader has written into a log entry. This time never goes backwards, except through a
    /// [`crate::Command::SetTimeBack`] command.
    pub(super) const fn now(&self) -> WallTime {
        self.state.time()
    }

    /// Returns the values that identify the next event in the event log. The `EventSource` holds
    /// the cluster's current time and the event's sequence number.
    pub(super) fn next_source(&self) -> EventSource {
        let ordinal = u32::try_from(self.state.events.next & u64::from(u32::MAX));
        EventSource::Timestamp { at: self.state.time(), ordinal: ordinal.unwrap_or(u32::MAX) }
    }
}

impl State {
    /// Returns the id of an event that has happened at `time`.
    ///
    /// It follows from the id that the cluster had then. So an event that was delivered without a
    /// quorum keeps its id in a recovery, and no later event gets the id of one that was lost.
    pub fn event_id(
        &self,
        dev_eui: lorawan::DevEui,
        kind: EventKind,
        source: &EventSource,
        time: WallTime,
    ) -> Id {
        let ancestor = self.core.ancestors.iter().find(|(_, until)| time < *until);
        let cluster = ancestor.map(|(id, _)| *id).or_else(|| self.cluster().map(|it| it.id));
        Id(event_id(cluster.unwrap_or_default().0, dev_eui, kind, source))
    }

    /// Appends a record that has the next sequence number.
    pub(crate) fn append_event(&mut self, record: EventRecord, applied: &mut Applied) {
        let (encoded, now) = (codec::encode_event_record(&record), self.clocks());
        self.events.append(&encoded, now);
        self.count_event(record.device.application_id, encoded.len());
        self.queue_event(&record, applied);
        applied.events.push(record);
        applied.encoded_events.push(encoded);
    }

    /// Writes a `log` event about a device.
    pub(crate) fn warn_of_device(
        &mut self,
        dev_eui: lorawan::DevEui,
        notice: Notice,
        applied: &mut Applied,
    ) {
        let Some(device) = self.devices.get(&dev_eui).cloned() else { return };
        let mut events = EventWriter::of(self, applied, &device);
        events.log(LogLevel::Warning, LogCode::Unknown, notice, Tags::new());
    }

    /// Returns a device's current names and tags, along with its application and tenant.
    pub fn device_info(&self, device: &Device) -> DeviceInfo {
        let application = self.application(device.application_id);
        let profile = self.device_profile(device.device_profile_id);
        let tenant = application.and_then(|application| self.tenant(application.tenant_id));
        let mut tags = application.map_or_else(Tags::new, |application| application.tags.clone());
        for own in profile.map(|profile| &profile.tags).into_iter().chain([&device.tags]) {
            tags.extend(own.iter().map(|(name, value)| (name.clone(), value.clone())));
        }
        DeviceInfo {
            tenant_id: tenant.map(|tenant| tenant.id).unwrap_or_default(),
            tenant_name: tenant.map(|tenant| tenant.name.clone()).unwrap_or_default(),
            application_id: device.application_id,
            application_name: application.map(|one| one.name.clone()).unwrap_or_default(),
            device_profile_id: device.device_profile_id,
            device_profile_name: profile.map(|profile| profile.name.clone()).unwrap_or_default(),
            device_name: device.name.clone(),
            dev_eui: device.dev_eui,
            tags,
            region: profile.map(|p| p.mac.region.to_ascii_lowercase()).unwrap_or_default(),
            is_class_c: self.is_class_c(device).then_some(true),
            is_class_b: device
                .sessions
                .current()
                .filter(|one| one.class() == mac::DeviceClass::B)
                .map(|_| true),
        }
    }

    /// Returns whether the device's profile has class C, and had it at the last uplink.
    pub fn is_class_c(&self, device: &Device) -> bool {
        let profile = || self.device_profile(device.device_profile_id);
        device.sessions.current().is_some_and(|session| session.class() == mac::DeviceClass::C)
            && profile().is_some_and(|profile| profile.mac.class_c_timeout().is_some())
    }
}
