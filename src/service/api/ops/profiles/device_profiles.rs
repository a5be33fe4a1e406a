//! Converts device profiles between ChirpStack's API format and Tern's internal format. The server
//! rejects a profile that requires an unsupported feature, such as an ADR plug-in. The server
//! ignores settings that are not in [`wire::DeviceProfile`].

use clock::WallTime;
use lorawan::Region;
use mac::{ChannelSet, MacProfile, MacVersion};
use store::model::{DeviceModel, DeviceProfile, PayloadCodec, UnusedSettings};
use store::{Command, Id, Put, Update};

use super::codecs::{codec_of_wire, codec_to_wire};
use super::device_models::{id_text, model_of, vendor_of};
use super::measurements::{measurements_of_wire, measurements_to_wire};
use super::packages::{packages_of_wire, packages_to_wire};
use super::radio::revision_text;
use super::saved_downlinks::saved_downlinks_to_wire;
use crate::ApiError;
use crate::context::{
    RequestContext, check_text, checked_name, contains, created, denied, page, small,
};
use crate::endpoint::{ApiResult, endpoint};
use crate::http::wrapped;
use crate::rx_windows;
use crate::wire::{self, Created, Empty, List, ListQuery};

/// The revisions of the LoRaWAN Regional Parameters, as named in ChirpStack's API.
const REVISIONS: [&str; 8] = [
    "A",
    "B",
    "RP002_1_0_0",
    "RP002_1_0_1",
    "RP002_1_0_2",
    "RP002_1_0_3",
    "RP002_1_0_4",
    "RP002_1_0_5",
];
/// Create a device profile.
#[endpoint(PerObject, Write, POST "/api/device-profiles" {
    summary: "Make a device profile.",
    body: wrapped::<wire::DeviceProfile>,
    example: r#"{"deviceProfile": {"name": "room-sensor", "region": "EU868",
                "macVersion": "LORAWAN_1_0_3", "supportsOtaa": true}}"#,
    parse: |params| Ok(Self(Box::new(params.needed("deviceProfile")?))),
})]
async fn create_device_profile(
    cx: RequestContext,
    profile: Box<wire::DeviceProfile>,
) -> ApiResult<Created> {
    let profile = *profile;
    // If the request specifies no tenant and the caller is a global administrator, the profile
    // is shared by all tenants. If the caller belongs to exactly one tenant, the profile is
    // created in that tenant.
    let tenant_id = match profile.tenant_id.as_str() {
        "" if cx.caller.is_writing_admin() => None,
        text => Some(cx.tenant(text)?.id),
    };
    cx.need_profile_right(tenant_id)?;
    let id = cx.new_id();
    let value = cx.profile_of_wire(id, tenant_id, profile, None)?;
    cx.check_codec(value.codec.as_ref()).await?;
    cx.commit([Command::PutDeviceProfile(Put { must_exist: Some(false), value })]).await?;
    Ok(created(id))
}

/// List device profiles. If a tenant is given, the list contains that tenant's profiles and the
/// global profiles. If no tenant is given, the list contains every profile that the caller can see.
/// `model` can name a model.
#[endpoint(PerObject, List, GET "/api/device-profiles" {
    summary: "List device profiles.",
    query: &["limit", "offset", "search", "tenantId", "deviceId", "globalOnly", "tenantOnly"],
    parse: |params| Ok(Self(params.list()?, params.text("deviceId"))),
})]
async fn list_device_profiles(
    cx: RequestContext,
    query: ListQuery,
    model: String,
) -> ApiResult<List<wire::DeviceProfileListItem>> {
    let of = match query.tenant_id.as_str() {
        "" => None,
        tenant => Some(cx.tenant(tenant)?.id),
    };
    let state = &cx.state;
    let tenants = state.tenants().filter(|one| of.is_none_or(|of| of == one.id));
    let tenants = tenants.filter(|one| cx.rights(one.id).read);
    let own = tenants.flat_map(|tenant| state.profiles_of(tenant.id));
    // If both `global_only` and `tenant_only` are set, no profile matches, as in ChirpStack's
    // `storage/device_profile.rs`.
    let own = own.filter(|_| !query.global_only);
    let all = own.chain(state.global_profiles().filter(|_| !query.tenant_only));
    let all = all.filter(|one| contains(&query.search, &[&one.name]));
    let is_for = |one: &&DeviceProfile| model_of(one).is_some_and(|it| it.id.to_string() == model);
    let all = all.filter(|one| model.is_empty() || is_for(one));
    let mut all: Vec<_> = all.collect();
    for of_tenant in all.chunk_by_mut(|one, next| one.tenant_id == next.tenant_id) {
        of_tenant.sort_by_key(|one| user_text::Natural(&one.name));
    }
    let (total_count, items) = page(query.limit, query.offset, all.into_iter());
    let item = |(one, model): (&DeviceProfile, DeviceModel)| wire::DeviceProfileListItem {
        id: one.id.to_string(),
        created_at: Some(one.created_at),
        updated_at: Some(one.updated_at),
        name: one.name.clone(),
        region: one.mac.region.clone(),
        mac_version: one.mac.mac_version.api_name().to_owned(),
        reg_params_revision: one.reg_params_revision.clone(),
        supports_otaa: one.mac.supports_otaa,
        supports_class_b: one.mac.class_b().is_some(),
        supports_class_c: one.mac.class_c_timeout().is_some(),
        vendor_id: id_text(model.vendor_id),
        vendor_name: model.vendor_name,
        device_id: id_text(model.id),
        device_name: model.name,
        firmware_version: model.firmware_version,
    };
    let items = items.into_iter().map(|one| (one, model_of(one).cloned().unwrap_or_default()));
    let result = items.map(item).collect();
    Ok(List { total_count, result })
}

/// Show one device profile, by id or name.
#[endpoint(PerObject, Read, GET "/api/device-profiles/{id}" {
    summary: "One device profile.",
    parse: |params| Ok(Self(params.path("id"))),
})]
async fn get_device_profile(
    cx: RequestContext,
    id: String,
) -> ApiResult<wire::DeviceProfileDetails> {
    let one = cx.profile(&id, None)?;
    Ok(wire::DeviceProfileDetails {
        device_profile: profile_to_wire(one),
        created_at: Some(one.created_at),
        updated_at: Some(one.updated_at),
    })
}

/// Change a device profile.
/// `version` is `ifUpdatedAt`.
#[endpoint(PerObject, Write, PUT "/api/device-profiles/{id}" {
    summary: "Change a device profile.",
    body: wrapped::<wire::DeviceProfile>,
    query: &["ifUpdatedAt"],
    parse: |params| {
        let set = |profile: &mut wire::DeviceProfile, id| profile.id = id;
        Ok(Self(Box::new(params.with_path("deviceProfile", "id", set)?), params.if_updated_at()?))
    },
})]
async fn update_device_profile(
    cx: RequestContext,
    profile: Box<wire::DeviceProfile>,
    version: Option<WallTime>,
) -> ApiResult<Empty> {
    let mut profile = *profile;
    let old = cx.profile(&profile.id, None)?;
    if !cx.is_granted(old) {
        cx.need_profile_right(old.tenant_id)?;
    }
    reconcile_channels(&mut profile, &profile_to_wire(old));
    let value = cx.profile_of_wire(old.id, old.tenant_id, profile, Some(old))?;
    let new_codec = value.codec.clone().filter(|_| value.codec != old.codec);
    let update = Update::DeviceProfile(Box::new(Put { must_exist: Some(true), value }));
    let command = cx.update_command(update, version)?;
    cx.check_codec(new_codec.as_ref()).await?;
    cx.commit([command]).await
}

/// Delete a device profile that no device uses.
#[endpoint(PerObject, Write, DELETE "/api/device-profiles/{id}" {
    summary: "Delete a device profile.",
    parse: |params| Ok(Self(params.path("id"))),
})]
async fn delete_device_profile(cx: RequestContext, id: String) -> ApiResult<Empty> {
    cx.commit([Command::DeleteDeviceProfile(cx.profile_to_change(&id)?.id)]).await
}

impl RequestContext {
    fn need_profile_right(&self, tenant: Option<Id>) -> ApiResult<()> {
        match tenant {
            None => self.need_admin(),
            Some(tenant) if self.rights(tenant).devices => Ok(()),
            Some(_) => Err(denied("a device administrator")),
        }
    }

    fn profile_to_change(&self, id: &str) -> ApiResult<&DeviceProfile> {
        let old = self.profile(id, None)?;
        self.trail.concerns(store::audit::Subject::DeviceProfile(old.id));
        self.need_profile_right(old.tenant_id)?;
        Ok(old)
    }

    pub(crate) fn profile_of_wire(
        &self,
        id: Id,
        tenant_id: Option<Id>,
        mut one: wire::DeviceProfile,
        old: Option<&DeviceProfile>,
    ) -> ApiResult<DeviceProfile> {
        refuse_unsupported(&one)?;
        check_text(&one.description, &[("tags", &one.tags)])?;
        let mac = self.mac_with_radio(&one, old)?;
        if mac.plan().is_some_and(|plan| !plan.name.eq_ignore_ascii_case(&one.region_config_id)) {
            one.region_config_id.clear();
        }
        let codec = codec_of_wire(&one.payload_codec_runtime, &one.payload_codec_script)?;
        if let Some(PayloadCodec::JavaScript(_)) = codec {
            one.payload_codec_script.clear();
        }
        let measurements = measurements_of_wire(&one.measurements, old)?;
        let saved_downlinks = self.saved_downlinks_of_wire(one.saved_downlinks.as_deref(), old)?;
        let unused = unused_of_wire(&one, self.model_of_wire(&one, old)?);
        let app_layer = match &one.app_layer_params {
            Some(given) => packages_of_wire(given)?,
            None => old.and_then(|old| old.app_layer),
        };
        let local_downlinks = one.local_downlinks.or_else(|| old?.local_downlinks).filter(|on| *on);
        let revision = revision_text(&one, &mac).to_owned();
        if !REVISIONS.contains(&revision.as_str()) {
            let why = format!("one of {}", REVISIONS.join(", "));
            return Err(ApiError::invalid("regParamsRevision", why));
        }
        Ok(DeviceProfile {
            id,
            tenant_id,
            name: checked_name("name", &one.name)?,
            description: one.description,
            mac,
            reg_params_revision: revision,
            uplink_interval_s: one.uplink_interval,
            flush_queue_on_activate: one.flush_queue_on_activate,
            tags: one.tags,
            created_at: WallTime::UNIX_EPOCH,
            updated_at: WallTime::UNIX_EPOCH,
            unused,
            codec,
            app_layer,
            local_downlinks,
            measurements,
            saved_downlinks,
        })
    }

    pub(super) fn region_of_wire(&self, one: &wire::DeviceProfile) -> ApiResult<&'static Region> {
        self.region_named(&one.region, "profile")
    }

    /// Finds the region of an object of the kind `of`. An empty name means the server's region.
    pub(crate) fn region_named(&self, name: &str, of: &str) -> ApiResult<&'static Region> {
        let default = self.settings.default_region(&self.state);
        let region = if name.is_empty() { &default } else { name };
        if region.is_empty() {
            let why = format!(
                "which region, like EU868? This server has no default one: name it for the \
                 {of}, as with --region, or choose one in the settings of the cluster"
            );
            return Err(ApiError::invalid("region", why));
        }
        Region::from_name(region).map_err(|error| ApiError::invalid("region", error.to_string()))
    }

    /// Converts the LoRaWAN fields, without the radio settings and the channel plan.
    pub(super) fn mac_profile_of_wire(&self, one: &wire::DeviceProfile) -> ApiResult<MacProfile> {
        let region = self.region_of_wire(one)?;
        let extra_channels_hz = one.extra_channels.clone().unwrap_or_default();
        check_extra_channels(&extra_channels_hz, region, mac::EXTRA_CHANNELS_MAX)?;
        let mac_version = if one.mac_version.is_empty() {
            MacVersion::V1_0_3
        } else {
            let version = one.mac_version.parse();
            version.map_err(|error: mac::ParseVersionError| {
                ApiError::invalid("macVersion", error.to_string())
            })?
        };
        let delay = match (one.rx1_delay, one.abp_rx1_delay) {
            (0, 0) => 1,
            (0, abp) if !one.supports_otaa => abp,
            (0, _) => 1,
            (wanted, _) => wanted,
        };
        let rx1_delay_s = small("rx1Delay", delay, 15)?;
        let abp = !one.supports_otaa;
        let rx2_frequency_hz = (abp && one.abp_rx2_freq != 0).then_some(one.abp_rx2_freq);
        let rx2_dr = match rx2_frequency_hz {
            _ if abp && one.abp_rx2_dr != 0 => Some(small("abpRx2Dr", one.abp_rx2_dr, 15)?),
            Some(_) => Some(0).filter(|dr| rx_windows::is_downlink_dr(region, *dr)),
            None => None,
        };
        let boots_apart = abp && ![0, delay].contains(&one.abp_rx1_delay);
        let boot_delay_s = boots_apart.then(|| small("abpRx1Delay", one.abp_rx1_delay, 15));
        let offset = if abp { one.abp_rx1_dr_offset } else { 0 };
        let mac = MacProfile {
            region: region.name.to_owned(),
            mac_version,
            supports_otaa: one.supports_otaa,
            rx1_delay_s,
            rx1_dr_offset: small("abpRx1DrOffset", offset, 7)?,
            rx2_dr,
            rx2_frequency_hz,
            channels: self.channels_of_wire(one, region)?,
            extra_channels_hz,
            status_requests_per_day: one.device_status_req_interval,
            confirmed_timeout_s: one.confirmed_timeout.unwrap_or(0),
            abp_rx1_delay_s: boot_delay_s.transpose()?,
            radio: None,
        };
        rx_windows::check(mac.windows(region), region, rx_windows::PROFILE_FIELDS)?;
        Ok(mac)
    }

    /// Returns the uplink channels of a device profile. The channels come from the profile's
    /// `channels` field, if that field is set. If `channels` is empty, the channels are derived
    /// from the name of the region configuration, such as `us915_1`. If the profile specifies no
    /// channels, the server's configured channels are used.
    fn channels_of_wire(
        &self,
        one: &wire::DeviceProfile,
        region: &Region,
    ) -> ApiResult<Option<ChannelSet>> {
        let text = match one.channels.trim() {
            "" => sub_band_of(&one.region_config_id, region)?,
            text => Some(text.to_owned()),
        };
        if !region.is_fixed_plan() {
            return match text {
                None => Ok(None),
                Some(_) => {
                    let why = format!("{} has no sub-bands: use extraChannels", region.name);
                    Err(ApiError::invalid("channels", why))
                }
            };
        }
        let Some(text) = text else {
            let same_region = self.settings.region.eq_ignore_ascii_case(region.name);
            return Ok(self.settings.channels.filter(|_| same_region));
        };
        parse_channels(&text, region).map(Some)
    }
}

/// Extracts the profile settings that the server stores and reports but never acts on. Returns
/// `None` if all these settings are at their defaults.
fn unused_of_wire(one: &wire::DeviceProfile, model: Option<DeviceModel>) -> Option<UnusedSettings> {
    let unused = UnusedSettings {
        region_config_id: one.region_config_id.clone(),
        payload_codec_script: one.payload_codec_script.clone(),
        auto_detect_measurements: one.auto_detect_measurements,
        allow_roaming: one.allow_roaming,
        model: model.map(Box::new),
        ..UnusedSettings::default()
    };
    Some(unused).filter(|unused| *unused != UnusedSettings::default())
}

/// Resolves a conflict between the `channels` and `regionConfigId` fields in a request to update a
/// device profile. Both fields select uplink channels. Clients often send `channels` and
/// `regionConfigId` together, because they write back the whole profile after reading it. If the
/// user has edited only one of `channels` and `regionConfigId`, the edited field determines the
/// uplink channels. The other field still holds its old value and could contradict the edit, so
/// this function clears it. There is no conflict if the request omits `channels` or
/// `regionConfigId`.
pub(crate) fn reconcile_channels(new: &mut wire::DeviceProfile, old: &wire::DeviceProfile) {
    if new.channels.is_empty() || new.region_config_id.is_empty() {
        return;
    }
    match (new.channels == old.channels, new.region_config_id == old.region_config_id) {
        (true, false) => new.channels.clear(),
        (false, true) => new.region_config_id.clear(),
        (true, true) | (false, false) => {}
    }
}

/// Parses a list of uplink channels. Each channel must be in the channel plan of the region.
pub(crate) fn parse_channels(text: &str, region: &Region) -> ApiResult<ChannelSet> {
    let set: ChannelSet = text.parse().map_err(|error: lorawan::ChannelTextError| {
        ApiError::invalid("channels", error.to_string())
    })?;
    let count = region.uplink_channel_count();
    if set.is_empty() || set.iter().any(|channel| channel >= count) {
        let why = format!("{} has the channels 0 to {}", region.name, count.saturating_sub(1));
        return Err(ApiError::invalid("channels", why));
    }
    Ok(set)
}

/// Returns the uplink channels that a ChirpStack region configuration selects. For example,
/// `us915_1` selects channels 8-15 and 65.
fn sub_band_of(config: &str, region: &Region) -> ApiResult<Option<String>> {
    if config.is_empty() || config.eq_ignore_ascii_case(region.name) {
        return Ok(None);
    }
    let mut all = mac::ChannelPlan::built_in().into_iter().filter(|one| one.region == region.name);
    let plan = all.find(|plan| plan.name.eq_ignore_ascii_case(config)).ok_or_else(|| {
        ApiError::invalid(
            "regionConfigId",
            format!("not a region configuration of {}", region.name),
        )
    })?;
    Ok(plan.channels.map(|set| set.to_string()))
}

/// Refuses extra channels that the region does not allow, and more than `count_max`.
pub(super) fn check_extra_channels(
    all_hz: &[u32],
    region: &Region,
    count_max: usize,
) -> ApiResult<()> {
    // RX1 uses the uplink's frequency.
    let is_wrong =
        |hz: &&u32| !hz.is_multiple_of(100) || !region.allows_downlink(**hz, region.adr_max_dr);
    let why = if region.is_fixed_plan() && !all_hz.is_empty() {
        format!("{} has a fixed plan: use channels", region.name)
    } else if all_hz.len() > count_max && count_max == mac::EXTRA_CHANNELS_MAX {
        "at most five".to_owned()
    } else if all_hz.len() > count_max {
        format!("at most {count_max}")
    } else if let Some(hz) = all_hz.iter().find(is_wrong) {
        format!("{hz} Hz is no channel of {}: {}", region.name, rx_windows::band(region))
    } else {
        return Ok(());
    };
    Err(ApiError::invalid("extraChannels", why))
}

fn refuse_unsupported(one: &wire::DeviceProfile) -> ApiResult<()> {
    match one.adr_algorithm_id.as_str() {
        "" | "default" => Ok(()),
        _ => Err(ApiError::invalid("adrAlgorithmId", "this server has no ADR plug-ins yet")),
    }
}

pub(crate) fn profile_to_wire(one: &DeviceProfile) -> wire::DeviceProfile {
    let mac = &one.mac;
    let radio = mac.radio.clone().unwrap_or_default();
    let unused = one.unused.clone().unwrap_or_default();
    let (runtime, script) = codec_to_wire(one.codec.as_ref());
    let abp = !mac.supports_otaa;
    let class_b = radio.class_b.unwrap_or_default();
    wire::DeviceProfile {
        id: one.id.to_string(),
        tenant_id: one.tenant_id.map_or_else(String::new, |id| id.to_string()),
        name: one.name.clone(),
        description: one.description.clone(),
        region: mac.region.clone(),
        mac_version: mac.mac_version.api_name().to_owned(),
        reg_params_revision: one.reg_params_revision.clone(),
        adr_algorithm_id: "default".to_owned(),
        payload_codec_runtime: runtime.to_owned(),
        payload_codec_script: script.map_or(unused.payload_codec_script, str::to_owned),
        measurements: measurements_to_wire(one),
        saved_downlinks: Some(saved_downlinks_to_wire(one)),
        auto_detect_measurements: unused.auto_detect_measurements,
        allow_roaming: unused.allow_roaming,
        region_config_id: unused.region_config_id,
        flush_queue_on_activate: one.flush_queue_on_activate,
        uplink_interval: one.uplink_interval_s,
        device_status_req_interval: mac.status_requests_per_day,
        supports_otaa: mac.supports_otaa,
        local_downlinks: Some(one.local_downlinks == Some(true)),
        abp_rx1_delay: if abp { mac.abp_rx1_delay_s.unwrap_or(mac.rx1_delay_s).into() } else { 0 },
        abp_rx1_dr_offset: if abp { mac.rx1_dr_offset.into() } else { 0 },
        abp_rx2_dr: if abp { mac.rx2_dr.unwrap_or(0).into() } else { 0 },
        abp_rx2_freq: if abp { mac.rx2_frequency_hz.unwrap_or(0) } else { 0 },
        tags: one.tags.clone(),
        rx1_delay: mac.rx1_delay_s.into(),
        channels: mac.channels.map_or_else(String::new, |set| set.to_string()),
        extra_channels: Some(mac.extra_channels_hz.clone()),
        channel_plan: Some(mac.plan().map_or_else(String::new, |plan| plan.name.clone())),
        adr: Some(radio.adr.into()),
        max_duty_cycle: Some(radio.max_duty_cycle),
        confirmed_retries: Some(radio.confirmed_retries),
        supports_class_b: radio.class_b.is_some(),
        class_b_timeout: class_b.timeout_s,
        class_b_ping_slot_periodicity: class_b.periodicity.into(),
        class_b_ping_slot_dr: class_b.dr.into(),
        class_b_ping_slot_freq: class_b.frequency_hz,
        class_b_downlink_only: class_b.downlink_only,
        app_layer_params: Some(packages_to_wire(one.app_layer.unwrap_or_default())),
        rejoin: Some(wire::RejoinSettings {
            max_time_n: radio.rejoin.map(|it| it.max_time_n),
            max_count_n: radio.rejoin.map(|it| it.max_count_n),
        }),
        supports_class_c: radio.class_c_timeout_s.is_some(),
        class_c_timeout: radio.class_c_timeout_s.unwrap_or(0),
        confirmed_timeout: Some(mac.confirmed_timeout_s),
        device_id: model_of(one).map(|it| it.id.to_string()).unwrap_or_default(),
        firmware_version: model_of(one).map(|it| it.firmware_version.clone()).unwrap_or_default(),
        model: model_of(one)
            .map(|it| wire::ProfileModel { name: it.name.clone(), vendor: vendor_of(it) }),
        ..super::relay::relay_to_wire(&radio.relay.unwrap_or_default())
    }
}
