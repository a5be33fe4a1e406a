//! The `up` events that wait for their payload codec.
//!
//! An uplink is committed and answered without waiting for a script. If the script is late, the
//! event waits here until the leader has decoded it. Later uplinks of that device wait behind it,
//! so that they keep their order.

use std::ops::{Bound, RangeInclusive};
use std::sync::Arc;

use clock::Duration;
use lorawan::DevEui;
use mac::Decoded;
use minicbor::{Decode, Encode};
use planted_bugs::Bug;

use crate::apply::{ApplyResult, EventWriter};
use crate::legacy::OldRule;
use crate::model::Failures;
use crate::model::{Device, Tags};
use crate::{Applied, Event, EventRecord, Id, LogCode, LogLevel, Notice, Reply, State, Text};

/// Maximum number of events that wait, about 60 MB. Further ones are written without values.
pub const HELD_MAX: usize = 100_000;
/// A tenant's events fill at most so many times the room that is still free. That is four fifths
/// of what the others leave, so a slow or throttled codec never takes the room of all.
const SHARE_OF_FREE: usize = 4;
/// For so long after the last one, the failures of a codec count.
const FAILURES_COUNT_FOR: Duration = Duration::from_hours(24);

/// The tenant, the device, and the place among that device's events.
pub type HeldKey = (Id, DevEui, u64);

/// An `up` event that is not in the event log yet.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct HeldEvent {
    /// The event, without its object and its sequence number.
    #[n(0)]
    pub record: EventRecord,
    /// What the codec has made of it; `None` if it has none.
    #[n(1)]
    pub decoded: Option<Decoded>,
    /// Whether the codec has yet to answer. Otherwise it waits for an earlier event.
    #[n(2)]
    pub awaits_codec: bool,
}

/// The answer of a codec for an event that waits.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct LateDecode {
    /// Where the event waits.
    #[n(0)]
    pub key: HeldKey,
    /// Its id. A later event can have the same key.
    #[n(1)]
    pub id: Id,
    /// The answer.
    #[n(2)]
    pub decoded: Decoded,
}

/// Returns the range of the keys of a tenant.
pub const fn keys_of(tenant: Id) -> RangeInclusive<HeldKey> {
    let (first, last) = (DevEui::from_be_bytes([0; 8]), DevEui::from_be_bytes([0xFF; 8]));
    (tenant, first, 0)..=(tenant, last, u64::MAX)
}

const fn keys_of_device((tenant, dev_eui, _): HeldKey) -> RangeInclusive<HeldKey> {
    (tenant, dev_eui, 0)..=(tenant, dev_eui, u64::MAX)
}

impl State {
    /// Returns the number of events that wait.
    pub fn held_event_count(&self) -> usize {
        self.held_events.len()
    }

    /// Returns the events that wait, in the order of their keys.
    pub fn held_events(&self, from: Bound<HeldKey>) -> impl Iterator<Item = (HeldKey, &HeldEvent)> {
        let held = self.held_events.range((from, Bound::Unbounded));
        held.map(|(key, event)| (*key, event.as_ref()))
    }

    pub(crate) fn write_or_hold(&mut self, mut event: HeldEvent, applied: &mut Applied) {
        let first = (event.record.device.tenant_id, event.record.device.dev_eui, 0);
        let last = self.held_events.range(keys_of_device(first)).next_back();
        let behind = last.map(|((_, _, place), _)| place + 1);
        event.awaits_codec &= !planted_bugs::planted(Bug::ValuesNotAwaited);
        if self.is_under(OldRule::NoHeldEvents) || !event.awaits_codec && behind.is_none() {
            return self.write_up(event, applied);
        }
        if self.has_room_to_hold(first.0) {
            self.index.event_held(first.0);
            self.held_events.insert((first.0, first.1, behind.unwrap_or(0)), Arc::new(event));
            return;
        }
        if event.awaits_codec {
            return self.write_undecoded(event.record, Notice::NoRoomToAwaitCodec.into(), applied);
        }
        self.write_up(event, applied);
    }

    fn has_room_to_hold(&self, tenant: Id) -> bool {
        let own = self.index.held_counts.get(&tenant).map_or(0, |count| *count as usize);
        own < HELD_MAX.saturating_sub(self.held_events.len()) * SHARE_OF_FREE
    }

    /// Takes the answers, and writes the events that no longer wait for anything.
    pub(crate) fn finish_decodes(
        &mut self,
        answers: &[LateDecode],
        applied: &mut Applied,
    ) -> ApplyResult {
        for LateDecode { key, id, decoded } in answers {
            let held = self.held_events.get_mut(key).map(Arc::make_mut);
            let Some(held) = held.filter(|held| held.awaits_codec && held.record.id == *id) else {
                continue;
            };
            (held.decoded, held.awaits_codec) = (Some(decoded.clone()), false);
            while let Some(ready) = self.take_ready(*key) {
                self.write_up(ready, applied);
            }
        }
        Ok(Reply::Done)
    }

    fn take_ready(&mut self, of_device: HeldKey) -> Option<HeldEvent> {
        let (first, event) = self.held_events.range(keys_of_device(of_device)).next()?;
        let first = (!event.awaits_codec).then_some(*first)?;
        self.index.event_released(first.0);
        self.held_events.remove(&first).map(Arc::unwrap_or_clone)
    }

    fn write_up(
        &mut self,
        HeldEvent { mut record, decoded, .. }: HeldEvent,
        applied: &mut Applied,
    ) {
        match decoded {
            Some(Decoded::Object(object)) => {
                if self.note_values(&record, &object).is_some()
                    && let Some(facts) = &mut record.history
                {
                    facts.graphed = self.graphed_keys(record.device.dev_eui);
                }
                if let Event::Up(up) = &mut record.event {
                    up.object = Some(object);
                }
            }
            Some(Decoded::Failed(why)) => {
                return self.write_undecoded(record, Text::Words(why), applied);
            }
            None => {}
        }
        EventWriter::beside(self, applied, &record).append(record);
    }

    /// Writes an uplink without an object, behind a `log` event that says why.
    fn write_undecoded(&mut self, record: EventRecord, why: Text, applied: &mut Applied) {
        self.count_codec_failure(record.device.dev_eui);
        let context = Tags::from([("deduplication_id".to_owned(), record.id.to_string())]);
        let mut events = EventWriter::beside(self, applied, &record);
        events.log(LogLevel::Error, LogCode::UplinkCodec, why, context);
        events.append(record);
    }

    fn count_codec_failure(&mut self, dev_eui: DevEui) {
        let before = self.device(dev_eui).map_or(0, |device| self.codec_failures(device));
        let now = self.time();
        if !self.is_under(OldRule::NoHeldEvents) {
            self.change_device(dev_eui, |device| {
                let failures = device.failures.get_or_insert_default();
                (failures.codec_count, failures.codec_at) = (before.saturating_add(1), now);
            });
        }
    }

    /// Returns on how many of a device's uplinks the codec has failed lately. What has failed
    /// before the profile was last changed may be mended.
    pub fn codec_failures(&self, device: &Device) -> u32 {
        let counts = |failures: &&Failures| {
            let profile = self.device_profile(device.device_profile_id);
            self.time().since(failures.codec_at) < FAILURES_COUNT_FOR
                && profile.is_some_and(|profile| profile.updated_at <= failures.codec_at)
        };
        device.failures.as_deref().filter(counts).map_or(0, |failures| failures.codec_count)
    }
}
