//! Keeps the values of a decoded uplink as the latest ones of its device.

use std::sync::Arc;

use clock::{Duration, WallTime};
use lorawan::DevEui;

use crate::apply::ApplyResult;
use crate::legacy::OldRule;
use crate::model::{Device, Reading, Threshold};
use crate::redecode::Correction;
use crate::{Event, EventRecord, Feature, Reply, State};

impl State {
    /// Returns the thresholds that hold for a device.
    pub fn thresholds_of(&self, device: &Device) -> impl Iterator<Item = &Threshold> + use<'_> {
        let (application, dev_eui) = (self.application(device.application_id), device.dev_eui);
        let all = application.into_iter().flat_map(|one| one.thresholds.iter().flatten());
        all.filter(move |one| one.covers(dev_eui))
    }

    /// Returns the keys with a measurement or a threshold, if the device has more values than the
    /// history keeps.
    pub fn graphed_keys(&self, dev_eui: DevEui) -> Option<Vec<String>> {
        let device = self.device(dev_eui)?;
        let all =
            Some(device.values.as_deref()?.all()).filter(|it| it.len() > codec::NUMBERS_MAX)?;
        let profile = self.device_profile(device.device_profile_id)?;
        let is_wanted = |key: &&String| {
            self.thresholds_of(device).any(|one| one.key == **key)
                || profile.measurement(key).is_some()
        };
        Some(all.iter().map(|one| &one.key).filter(is_wanted).cloned().collect())
    }

    pub(crate) fn note_values(&mut self, record: &EventRecord, object: &str) -> Option<()> {
        let Event::Up(up) = &record.event else { return None };
        let dev_eui = record.device.dev_eui;
        // While an event waits for its codec, another tenant can register the DevEUI.
        let serial = record.history.as_ref().map_or(0, |facts| facts.serial);
        if self.is_under(OldRule::NoLatestValues) || self.device_serial(dev_eui) != Some(serial) {
            return None;
        }
        let gap = record.history.as_ref().and_then(|facts| facts.gap);
        // An overtaken uplink is older than the newest, also if only its arrival is known.
        let newest = self.device(dev_eui)?.last_seen_at.filter(|_| gap.is_some());
        let at = newest
            .map_or(record.time, |at| record.time.min(at.saturating_sub(Duration::from_millis(1))));
        self.take_values(dev_eui, (at, up.late, gap), up.f_port, object)
    }

    pub(crate) fn correct_values(&mut self, all: &[Correction]) -> ApplyResult {
        for one in all {
            let take_back = |device: &mut Device| device.values.as_mut()?.take_back(one);
            let at = self.change_device(one.dev_eui, take_back).flatten().unwrap_or(one.at);
            self.take_values(one.dev_eui, (at, true, None), Some(one.f_port), &one.object);
        }
        Ok(Reply::Done)
    }

    fn take_values(
        &mut self,
        dev_eui: DevEui,
        (at, is_late, gap): (WallTime, bool, Option<u64>),
        f_port: Option<u8>,
        object: &str,
    ) -> Option<()> {
        let now = self.supports(Feature::Excursions).then(|| self.time());
        let knows_codecs = self.supports(Feature::NarrowChanges);
        let device = Arc::make_mut(self.devices.get_mut(&dev_eui)?);
        let profile = self.device_profiles.get(&device.device_profile_id)?;
        if profile.is_package_port(f_port) {
            return None;
        }
        let all = self.applications.get(&device.application_id)?.thresholds.iter().flatten();
        let thresholds: Vec<_> = all.filter(|one| one.covers(dev_eui)).collect();
        let reading = Reading {
            values: codec::values(object),
            at,
            f_port: f_port.unwrap_or(0),
            is_late,
            codec_at: match knows_codecs {
                true => self.codec_changes.get(&profile.id).copied().unwrap_or_default(),
                false => profile.updated_at.max(device.updated_at),
            },
        };
        let is_named = |key: &str| profile.measurement(key).is_some();
        let values = device.values.get_or_insert_default();
        if let Some(now) = now {
            values.follow_excursions((&reading, gap), &thresholds, now);
        }
        values.take(reading, &thresholds, is_named);
        Some(())
    }
}
