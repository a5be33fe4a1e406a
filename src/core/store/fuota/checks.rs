//! Refuses settings and devices with which a deployment cannot succeed.

use clock::Duration;
use lorawan::DevEui;
use lorawan::app_layer::fec::FRAGMENTS_MAX;
use lorawan::app_layer::fragmentation::FRAGMENT_HEADER_LEN;
use lorawan::app_layer::multicast_setup::TIMEOUT_MAX;
use mac::Sealed;
use mac::multicast::MulticastChannel;

use super::model::{Settings, StatusRequest};
use super::run::TargetProfile;
use crate::model::Device;
use crate::{Feature, Id, Refusal, State};

/// Maximum number of devices in a deployment. The end of a phase visits each in one log entry.
pub const DEPLOYMENT_DEVICES_MAX: usize = 2_000;
/// Maximum length of an image, in bytes.
pub const PAYLOAD_BYTES_MAX: usize = 1_000_000;
/// Maximum length of all images, which every node has in memory.
const ALL_PAYLOAD_BYTES_MAX: usize = 64 << 20;
const DEPLOYMENTS_MAX: usize = 1_000;
/// The leader looks at each running deployment once a second.
const RUNNING_MAX: usize = 64;
const RETRIES_MAX: u8 = 32;
/// With a longer one, TimeToStart would not fit its 24 bits.
const UPLINK_INTERVAL_MAX_S: u32 = 4 * 86_400;

impl Settings {
    /// The number of parity fragments for so many of the image.
    pub(super) fn parity_for(&self, fragments: u16) -> u16 {
        let parity = (u32::from(fragments) * u32::from(self.redundancy_percent)).div_ceil(100);
        u16::try_from(parity).unwrap_or(fragments)
    }

    /// The longest image for which `frames` are enough, parity included.
    pub(super) fn bytes_within(&self, frames: u16, fragment_size: u8) -> usize {
        let fragments = usize::from(frames) * 100 / (100 + usize::from(self.redundancy_percent));
        fragments * usize::from(fragment_size)
    }

    fn check_ranges(&self) -> Result<(), Refusal> {
        for (name, value, max) in [
            ("the ping slot periodicity", self.ping_slot_periodicity, 7),
            ("the multicast timeout", self.session_timeout.unwrap_or(0), TIMEOUT_MAX),
            ("the retry count", self.unicast_max_retry_count, RETRIES_MAX),
            ("the redundancy percentage", self.redundancy_percent, 100),
            ("the session index", self.session_index, 3),
            ("the fragmentation matrix", self.matrix, 0),
            ("the block ack delay", self.block_ack_delay, 7),
        ] {
            if value > max {
                return Err(Refusal::Invalid(format!(
                    "{name} is {value}, and can be {max} at most"
                )));
            }
        }
        if !self.frequency_hz.is_multiple_of(100) {
            return Err(Refusal::Invalid("the frequency must be a multiple of 100 Hz".into()));
        }
        match self.payload.len() {
            0 => Err(Refusal::Invalid("the firmware is empty".into())),
            1..=PAYLOAD_BYTES_MAX => Ok(()),
            len => Err(Refusal::Invalid(format!(
                "the firmware has {len} bytes, at most {PAYLOAD_BYTES_MAX} fit"
            ))),
        }
    }

    /// Returns size and number of the image's fragments.
    fn fragments(
        &self,
        channel: &MulticastChannel,
        dwell_time: bool,
    ) -> Result<(u8, u16), Refusal> {
        let MulticastChannel { region, dr, frequency_hz, .. } = channel;
        let room = channel.max_payload(dwell_time).unwrap_or(0).saturating_sub(FRAGMENT_HEADER_LEN);
        let is_off_grid = *frequency_hz != 0
            && channel
                .region_table()
                .is_some_and(|table| !table.is_on_downlink_grid(*frequency_hz));
        if room == 0 || is_off_grid {
            let on =
                if *frequency_hz == 0 { String::new() } else { format!(" on {frequency_hz} Hz") };
            return Err(Refusal::Invalid(format!("{region} has no downlinks at DR{dr}{on}")));
        }
        let size = self.fragment_size.unwrap_or(room);
        if !(1..=room).contains(&size) {
            let text = format!("a fragment at DR{dr} has 1 to {room} bytes, not {size}");
            return Err(Refusal::Invalid(text));
        }
        let (len, fit) = (self.payload.len(), self.bytes_within(FRAGMENTS_MAX, size));
        match u16::try_from(len.div_ceil(size.into())) {
            Ok(count) if len <= fit => Ok((size, count)),
            Ok(_) | Err(_) => Err(Refusal::Invalid(format!(
                "the firmware has {len} bytes, but at most {fit} fit into {FRAGMENTS_MAX} \
                 fragments of {size} bytes with {} % redundancy: choose a faster data rate, \
                 larger fragments or less redundancy",
                self.redundancy_percent
            ))),
        }
    }
}

impl TargetProfile {
    pub(super) fn root_key<'a>(&self, device: &'a Device) -> Option<&'a Sealed> {
        let keys = device.keys.as_ref()?;
        if self.is_1_1 { &keys.app_key } else { &keys.gen_app_key }.as_deref()
    }

    pub(super) const fn root_key_name(&self) -> &'static str {
        crate::notice::root_key_name(self.is_1_1)
    }
}

impl State {
    /// Checks the settings against their application and profile.
    pub(super) fn fuota_profile(&self, settings: &Settings) -> Result<TargetProfile, Refusal> {
        let Settings { application_id, device_profile_id, dr, frequency_hz, .. } = *settings;
        let Some(tenant) = self.tenant_of(application_id) else {
            return Err(Refusal::NotFound(format!("application {application_id}")));
        };
        let profile = self.device_profile(device_profile_id);
        let Some(profile) = profile.filter(|one| one.tenant_id.is_none_or(|id| id == tenant))
        else {
            return Err(Refusal::NotFound(format!("device profile {device_profile_id}")));
        };
        settings.check_ranges()?;
        let (name, packages) = (&profile.name, profile.app_layer.unwrap_or_default());
        let Some((ts004, ts005)) = packages.ts004.zip(packages.ts005) else {
            let text = format!("device profile {name} must name a version of TS004 and of TS005");
            return Err(Refusal::Invalid(text));
        };
        if !(1..=UPLINK_INTERVAL_MAX_S).contains(&profile.uplink_interval_s) {
            return Err(Refusal::Invalid(format!(
                "device profile {name} needs an uplink interval of 1 to {UPLINK_INTERVAL_MAX_S} s: \
                 the set-up is timed by it"
            )));
        }
        let ping_slot_periodicity = settings.is_class_b.then_some(settings.ping_slot_periodicity);
        let region = profile.mac.region.clone();
        let channel = MulticastChannel { region, dr, frequency_hz, ping_slot_periodicity };
        let (fragment_size, fragments) =
            settings.fragments(&channel, profile.mac.tx_params().downlink_dwell_time)?;
        Ok(TargetProfile {
            channel,
            ts003: packages.ts003,
            ts004,
            ts005,
            uplink_interval: Duration::from_secs(profile.uplink_interval_s.into()),
            is_1_1: profile.mac.mac_version.is_1_1(),
            fragment_size,
            fragments,
            asks_first_count: ts004.version == 1
                && settings.status_request != StatusRequest::NoRequest
                && self.supports(Feature::FirstFragmentCounts),
        })
    }

    pub(super) fn check_fuota_room(&self, id: Id, settings: &Settings) -> Result<(), Refusal> {
        let others = || self.fuota_deployments().filter(|one| one.id != id);
        let bytes: usize = others().map(|one| one.settings.payload.len()).sum();
        if others().count() >= DEPLOYMENTS_MAX
            || bytes + settings.payload.len() > ALL_PAYLOAD_BYTES_MAX
        {
            return Err(Refusal::LimitReached(format!(
                "a cluster keeps {DEPLOYMENTS_MAX} firmware updates with {} MiB: delete old ones",
                ALL_PAYLOAD_BYTES_MAX >> 20
            )));
        }
        Ok(())
    }

    pub(super) fn check_fuota_device(
        &self,
        settings: &Settings,
        dev_eui: DevEui,
    ) -> Result<&Device, Refusal> {
        let device =
            self.device(dev_eui).filter(|one| one.application_id == settings.application_id);
        let Some(device) = device else {
            return Err(Refusal::NotFound(format!("device {dev_eui} in the update's application")));
        };
        if device.device_profile_id != settings.device_profile_id {
            let text = format!("device {dev_eui} has another profile than the firmware update");
            return Err(Refusal::Invalid(text));
        }
        Ok(device)
    }

    pub(super) fn check_fuota_start(
        &self,
        id: Id,
        settings: &Settings,
        target: &TargetProfile,
    ) -> Result<(), Refusal> {
        if self.fuota_devices(id).next().is_none() {
            return Err(Refusal::Invalid("the firmware update has no devices".into()));
        }
        if self.fuota_deployments().filter(|one| one.is_running()).count() >= RUNNING_MAX {
            let text = format!("{RUNNING_MAX} firmware updates are running already");
            return Err(Refusal::LimitReached(text));
        }
        for dev_eui in self.fuota_devices(id).map(|one| one.dev_eui) {
            if target.root_key(self.check_fuota_device(settings, dev_eui)?).is_none() {
                let key = target.root_key_name();
                let text = format!("device {dev_eui} has no {key}: set it, or remove the device");
                return Err(Refusal::Invalid(text));
            }
            if let Some(other) = self.running_fuota_of(dev_eui) {
                let name = &other.settings.name;
                let text = format!("device {dev_eui} is in the running firmware update {name}");
                return Err(Refusal::InUse(text));
            }
        }
        Ok(())
    }
}
