//! The stored uplinks that an integration decodes anew, after their codec was mended.
//!
//! The event log keeps what the codec made at first. The integration's owner replaces that as it
//! reads, also in later replays, so that these do not bring the wrong values back.

use clock::WallTime;
use lorawan::DevEui;
use minicbor::{Decode, Encode};

use crate::integrations::Progress;
use crate::model::{Device, LatestValue};
use crate::{Event, EventRecord, Id, Refusal, State};

/// Whose uplinks are meant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum CodecSubject {
    /// Those of the devices that have this profile now.
    #[n(0)]
    Profile(#[n(0)] Id),
    /// Those of one device.
    #[n(1)]
    Device(#[n(0)] DevEui),
}

impl CodecSubject {
    /// Returns whether a device is meant.
    pub fn has(self, device: &Device) -> bool {
        self == Self::Profile(device.device_profile_id) || self == Self::Device(device.dev_eui)
    }
}

/// What a mended codec makes of an uplink in the history.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Correction {
    /// The device.
    #[n(0)]
    pub dev_eui: DevEui,
    /// The time of the uplink, to the millisecond.
    #[n(1)]
    pub at: WallTime,
    /// Its FPort.
    #[n(2)]
    pub f_port: u8,
    /// The decoded object as JSON.
    #[n(3)]
    pub object: String,
}

impl Correction {
    /// Returns whether the uplink has brought this value.
    pub fn has_brought(&self, value: &LatestValue) -> bool {
        value.f_port == self.f_port
            && value.at.unix_micros() / 1_000 == self.at.unix_micros() / 1_000
    }
}

/// The latest order to an integration to decode uplinks anew.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Redecode {
    /// Whose uplinks.
    #[n(0)]
    pub subject: CodecSubject,
    /// The time of the first one.
    #[n(1)]
    pub since: WallTime,
    /// The first event that came after the order.
    #[n(2)]
    pub until: u64,
    /// Whether the replay leaves out all other events.
    #[n(3)]
    pub is_only: bool,
    /// The first event that the integration had not passed before the order.
    #[n(4)]
    pub passed_until: u64,
}

impl Redecode {
    /// Returns the order that takes the place of `earlier`.
    ///
    /// * Errors: the earlier one is about other devices, and is not finished.
    pub(crate) fn after(
        earlier: Option<&Self>,
        progress: &Progress,
        (subject, since, until): (CodecSubject, WallTime, u64),
    ) -> Result<Self, Refusal> {
        let unfinished = earlier.filter(|earlier| earlier.until > progress.next);
        if unfinished.is_some_and(|earlier| earlier.subject != subject) {
            let why = "the integration still delivers other uplinks that were decoded anew";
            return Err(Refusal::InUse(why.into()));
        }
        let since = unfinished.map_or(since, |earlier| earlier.since.min(since));
        let is_only = progress.unfinished_replay().is_none()
            || unfinished.is_some_and(|earlier| earlier.is_only);
        let passed_until = unfinished.map_or(progress.next, |earlier| earlier.passed_until);
        Ok(Self { subject, since, until, is_only, passed_until })
    }

    /// Returns the device of an event that is to be decoded anew.
    pub fn device_of<'a>(&self, state: &'a State, record: &EventRecord) -> Option<&'a Device> {
        let has_payload = matches!(&record.event, Event::Up(up) if up.f_port > Some(0));
        let is_meant = has_payload && record.sequence < self.until && record.time >= self.since;
        // Another tenant may have registered the DevEUI since, with a codec of its own.
        let is_same =
            |one: &Device| state.tenant_of(one.application_id) == Some(record.device.tenant_id);
        state
            .device(record.device.dev_eui)
            .filter(|one| is_meant && self.subject.has(one) && is_same(one))
    }
}
