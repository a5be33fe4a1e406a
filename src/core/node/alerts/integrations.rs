//! Finds what keeps readings or their values from a target: integrations and codecs that fail.

use clock::Duration;
use planted_bugs::Bug;
use store::alerts::AlertKind;
use store::model::Device;

use super::fleet::Search;

/// An integration is behind if its oldest event has waited longer.
const LAG_MAX: Duration = Duration::from_secs(30);
/// A codec keeps failing if its devices together have so many recent failures.
const CODEC_FAILURES_MIN: u32 = 3;

impl Search<'_> {
    pub(super) fn integrations(&mut self) {
        let state = self.state;
        for one in state.integrations() {
            let (name, error) = (&one.name, &one.progress.error);
            let detail = if state.events_dropped_from(one.progress.next) > 0 {
                format!("The event log is dropping events that {name} has not delivered.")
            } else if state.will_drop_event(one.progress.next) {
                format!("The event log will soon drop events that {name} has not delivered.")
            } else if one.is_paused {
                format!("The events for {name} wait, because it is paused.")
            } else if !error.is_empty() {
                format!("The events for {name} wait, because the last try has failed: {error}.")
            } else if one.progress.waiting_since.is_some_and(|at| self.now.since(at) > LAG_MAX) {
                format!("The events for {name} arrive late, because its target is too slow.")
            } else {
                continue;
            };
            let tenant = state.tenant_of(one.application_id);
            self.add_to_group(AlertKind::IntegrationBehind, tenant, || detail);
        }
    }

    pub(super) fn set_aside(&mut self) {
        let state = self.state;
        for one in state.integrations() {
            let Some(list) = one.set_aside.as_ref().filter(|list| !list.is_empty()) else {
                continue;
            };
            let unlisted = if list.expired > 0 {
                "the event log has dropped them"
            } else {
                "they are too many to list"
            };
            let why = list.events.values().next().map_or(unlisted, |it| &it.reason);
            let mut detail = format!("The target of {} lacks some events: {why}.", one.name);
            if let Some(since) = list.unlisted_since {
                detail =
                    format!("{detail} A replay since {since} sends those that are not listed.");
            }
            let tenant = state.tenant_of(one.application_id);
            if !planted_bugs::planted(Bug::SetAsideUntold) {
                self.add_to_group(AlertKind::IntegrationSetAside, tenant, || detail);
            }
        }
    }

    pub(super) fn count_codec_failures(&mut self, device: &Device) -> Option<()> {
        let failures = Some(self.state.codec_failures(device)).filter(|count| *count > 0)?;
        let tenant = self.state.tenant_of(device.application_id)?;
        let sum = self.codec_failures.entry((tenant, device.device_profile_id)).or_default();
        *sum = sum.saturating_add(failures);
        Some(())
    }

    pub(super) fn codecs(&mut self) {
        for ((tenant, profile), failures) in core::mem::take(&mut self.codec_failures) {
            let profile = self.state.device_profile(profile);
            let Some(profile) = profile.filter(|_| failures >= CODEC_FAILURES_MIN) else {
                continue;
            };
            self.add_to_group(AlertKind::CodecFailing, Some(tenant), || {
                format!(
                    "Uplinks of the profile {} lack their values. Their log events say why. Mend \
                     the codec, and decode them again.",
                    profile.name
                )
            });
        }
    }
}
