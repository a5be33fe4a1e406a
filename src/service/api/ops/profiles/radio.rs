//! Gives a device profile its channel plan, its regional revision, its classes, ADR and rejoins.
//!
//! Clients write back the whole profile that they have read, and those made for ChirpStack leave
//! out Tern's fields. A field therefore counts as the caller's wish only if it differs from what
//! is stored.

use lorawan::{Region, Revision};
use mac::{
    AdrBackOff, AdrSettings, ChannelPlan, ClassBSettings, MacProfile, MacVersion, PlanName,
    RejoinParams,
};
use store::model::DeviceProfile;

use crate::ApiError;
use crate::context::{RequestContext, small};
use crate::rx_windows::{check_channel, is_downlink_dr};
use crate::wire;

/// Why a profile gets a plan.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Choice {
    /// The request names it in `channelPlan`.
    Named,
    /// The profile has it already.
    Kept,
    /// It is that of `regionConfigId`, or of the region.
    Implied,
}

type Chosen = (ChannelPlan, PlanName, Choice);

impl RequestContext {
    /// Returns the LoRaWAN settings of a new profile, or of the profile `old` after a change.
    pub(super) fn mac_with_radio(
        &self,
        one: &wire::DeviceProfile,
        old: Option<&DeviceProfile>,
    ) -> Result<MacProfile, ApiError> {
        let stored = old.map(|old| &old.mac);
        let mut mac = match self.choose_plan(one, old)? {
            Some(chosen) => self.with_plan(one, stored, chosen)?,
            None => self.without_plan(one, stored)?,
        };
        let kept = stored.map_or(0, |mac| mac.confirmed_timeout_s);
        mac.confirmed_timeout_s = one.confirmed_timeout.unwrap_or(kept);
        let before = stored.map(|mac| mac.radio.clone().unwrap_or_default());
        let text = revision_text(one, &mac);
        let is_same_table = old.is_some_and(|old| {
            (&old.mac.region, old.mac.mac_version, old.reg_params_revision.as_str())
                == (&mac.region, mac.mac_version, text)
        });
        let radio = mac.radio.get_or_insert_default();
        radio.revision = match &before {
            Some(before) if is_same_table => before.revision,
            Some(_) | None => Some(revision_of(text, mac.mac_version)),
        };
        let timeout = || timeout_of_wire("classCTimeout", one.class_c_timeout);
        radio.class_c_timeout_s = one.supports_class_c.then(timeout).transpose()?;
        let rejoin = before.as_ref().and_then(|radio| radio.rejoin);
        radio.rejoin = rejoin_of_wire(one.rejoin, rejoin, mac.mac_version)?;
        let kept = before.as_ref().map_or(0, |radio| radio.max_duty_cycle);
        radio.max_duty_cycle = one.max_duty_cycle.unwrap_or(kept);
        if radio.max_duty_cycle > 15 {
            return Err(ApiError::invalid("maxDutyCycle", "0 to 15"));
        }
        let kept = before.as_ref().map_or(0, |radio| radio.confirmed_retries);
        radio.confirmed_retries = self.checked_retries(one.confirmed_retries.unwrap_or(kept))?;
        let adr = one.adr.or(before.map(|radio| radio.adr.into())).unwrap_or_default();
        let region =
            mac.region_table().map_err(|why| ApiError::invalid("region", why.to_string()))?;
        mac.radio.get_or_insert_default().class_b = class_b_of_wire(one, region)?;
        mac.radio.get_or_insert_default().relay = super::relay::relay_of_wire(one, region)?;
        let back_off = back_off_of_wire(adr, mac.mac_version)?;
        mac.radio.get_or_insert_default().adr =
            AdrSettings { back_off, ..adr_of_wire(adr, region)? };
        crate::rx_windows::check(mac.windows(region), region, crate::rx_windows::PROFILE_FIELDS)?;
        mac.radio.take_if(|radio| **radio == mac::RadioSettings::default());
        Ok(mac)
    }

    fn checked_retries(&self, retries: u8) -> Result<u8, ApiError> {
        if retries > 0 && !self.state.supports(store::Feature::DownlinkOutcomes) {
            return Err(ApiError::invalid("confirmedRetries", store::levels::FINISH_FIRST));
        }
        small("confirmedRetries", retries.into(), mac::transition::CONFIRMED_RETRIES_MAX)
    }

    fn choose_plan(
        &self,
        one: &wire::DeviceProfile,
        old: Option<&DeviceProfile>,
    ) -> Result<Option<Chosen>, ApiError> {
        let stored = old.and_then(|old| old.mac.plan()).map(|plan| plan.name.as_str());
        let is_new = |name: &&str| !stored.is_some_and(|stored| stored.eq_ignore_ascii_case(name));
        let named = one.channel_plan.as_deref().map(str::trim).filter(is_new);
        if let Some(name) = named.filter(|name| !name.is_empty()) {
            let (plan, name) = self.channel_plan(name)?;
            if Region::from_name(&one.region).is_ok_and(|region| region.name != plan.region) {
                let why =
                    format!("`{}` is a plan for {}, not {}", plan.name, plan.region, one.region);
                return Err(ApiError::invalid("channelPlan", why));
            }
            return Ok(Some((plan, name, Choice::Named)));
        }
        let region = self.region_of_wire(one)?.name;
        let find = |name: &str, choice| {
            let found = self.channel_plan(name).ok().filter(|(plan, _)| plan.region == region);
            found.map(|(plan, name)| (plan, name, choice))
        };
        let config = old.and_then(|old| old.unused.as_ref()).map(|one| &one.region_config_id);
        if !one.region_config_id.is_empty() && config != Some(&one.region_config_id) {
            return Ok(find(&one.region_config_id, Choice::Implied));
        }
        let stays = old.is_some_and(|old| old.mac.region == region);
        Ok(match (named, stored) {
            (Some(_), _) => None,
            (None, Some(name)) if stays => find(name, Choice::Kept),
            (None, None) if old.is_some() => None,
            (None, _) => find(region, Choice::Implied),
        })
    }

    fn with_plan(
        &self,
        one: &wire::DeviceProfile,
        stored: Option<&MacProfile>,
        (plan, name, choice): Chosen,
    ) -> Result<MacProfile, ApiError> {
        let channels = one.channels.trim();
        let had = [plan.channels, stored.and_then(|mac| mac.channels)];
        let has_channels =
            !channels.is_empty() && !channels.parse().is_ok_and(|set| had.contains(&Some(set)));
        let extra = one.extra_channels.clone().filter(|extra| {
            (!extra.is_empty() || choice == Choice::Kept)
                && *extra != plan.extra_channels_hz
                && stored.is_none_or(|mac| mac.extra_channels_hz != *extra)
        });
        let delays = [0, plan.rx1_delay_s, stored.map_or(1, |mac| mac.rx1_delay_s)].map(u32::from);
        let has_delay = one.supports_otaa && !delays.contains(&one.rx1_delay);
        let own = [
            ("channels", has_channels),
            ("extraChannels", extra.is_some()),
            ("rx1Delay", has_delay),
        ];
        let own = own.into_iter().find(|(_, is_own)| *is_own).map(|(field, _)| field);
        if let Some(field) = own.filter(|_| choice == Choice::Named) {
            let why = format!("the plan `{}` sets this: leave out one of the two", plan.name);
            return Err(ApiError::invalid(field, why));
        }
        let given = self.mac_profile_of_wire(&wire::DeviceProfile {
            region: plan.region.clone(),
            region_config_id: String::new(),
            channels: if has_channels { channels.to_owned() } else { String::new() },
            extra_channels: extra.clone(),
            ..one.clone()
        })?;
        let mut mac = given.clone();
        plan.copy_into(&mut mac);
        mac.channels = if has_channels { given.channels } else { mac.channels };
        mac.extra_channels_hz = extra.unwrap_or(mac.extra_channels_hz);
        mac.rx1_delay_s = if has_delay { given.rx1_delay_s } else { mac.rx1_delay_s };
        mac.radio.get_or_insert_default().plan = own.is_none().then_some(name);
        Ok(mac)
    }

    /// Keeps what an earlier plan has set and the request has no field for.
    fn without_plan(
        &self,
        one: &wire::DeviceProfile,
        stored: Option<&MacProfile>,
    ) -> Result<MacProfile, ApiError> {
        let region = self.region_of_wire(one)?.name;
        let Some(old) = stored.filter(|old| old.region == region && old.radio.is_some()) else {
            let is_left = |extra: &Vec<u32>| {
                stored.is_some_and(|old| old.region != region && old.extra_channels_hz == *extra)
            };
            let extra_channels = one
                .extra_channels
                .clone()
                .map(|extra| if is_left(&extra) { Vec::new() } else { extra });
            return self
                .mac_profile_of_wire(&wire::DeviceProfile { extra_channels, ..one.clone() });
        };
        let extra = one.extra_channels.clone().filter(|extra| *extra != old.extra_channels_hz);
        let given = wire::DeviceProfile { extra_channels: extra.clone(), ..one.clone() };
        let mut mac = self.mac_profile_of_wire(&given)?;
        mac.extra_channels_hz = extra.unwrap_or_else(|| old.extra_channels_hz.clone());
        if mac.supports_otaa && old.supports_otaa {
            mac.rx1_dr_offset = old.rx1_dr_offset;
            (mac.rx2_dr, mac.rx2_frequency_hz) = (old.rx2_dr, old.rx2_frequency_hz);
        }
        mac.radio.clone_from(&old.radio);
        mac.radio.get_or_insert_default().plan = None;
        Ok(mac)
    }
}

/// The `regParamsRevision` of a profile: the given one, or the usual one of its version.
pub(super) fn revision_text<'a>(one: &'a wire::DeviceProfile, mac: &MacProfile) -> &'a str {
    let is_later_region = !matches!(mac.region.as_str(), "EU868" | "US915");
    match one.reg_params_revision.as_str() {
        "" if mac.mac_version == MacVersion::V1_0_4 => "RP002_1_0_4",
        // Revision A of 1.0.2 was replaced within months, and has other data rates in AU915.
        "" if mac.mac_version == MacVersion::V1_0_2 && is_later_region => "B",
        "" => "A",
        given => given,
    }
}

fn revision_of(text: &str, version: MacVersion) -> Revision {
    match text {
        "A" if version <= MacVersion::V1_0_2 => Revision::V1_0_2A,
        "B" if version <= MacVersion::V1_0_2 => Revision::V1_0_2B,
        "A" if version.is_1_1() => Revision::V1_1A,
        "A" | "B" => Revision::V1_0_3A,
        "RP002_1_0_0" => Revision::Rp002V1_0_0,
        _ => Revision::Rp002V1_0_1,
    }
}

fn timeout_of_wire(field: &str, seconds: u32) -> Result<u32, ApiError> {
    match seconds {
        // CLASS_B_RESP_TIMEOUT and CLASS_C_RESP_TIMEOUT (RP002-1.0.4 §2.3).
        0 => Ok(8),
        1..=3600 => Ok(seconds),
        _ => Err(ApiError::invalid(field, "at most 3600 seconds")),
    }
}

fn class_b_of_wire(
    one: &wire::DeviceProfile,
    region: &Region,
) -> Result<Option<ClassBSettings>, ApiError> {
    if !one.supports_class_b {
        return Ok(None);
    }
    let dr = match one.class_b_ping_slot_dr {
        0 if !is_downlink_dr(region, 0) => region.class_b.data_rate.into(),
        given => given,
    };
    let frequency_hz = one.class_b_ping_slot_freq;
    Ok(Some(ClassBSettings {
        timeout_s: timeout_of_wire("classBTimeout", one.class_b_timeout)?,
        periodicity: small("classBPingSlotPeriodicity", one.class_b_ping_slot_periodicity, 7)?,
        dr: check_channel(region, ("classBPingSlotDr", dr), ("classBPingSlotFreq", frequency_hz))?,
        frequency_hz,
        downlink_only: one.class_b_downlink_only,
    }))
}

fn rejoin_of_wire(
    given: Option<wire::RejoinSettings>,
    stored: Option<RejoinParams>,
    version: MacVersion,
) -> Result<Option<RejoinParams>, ApiError> {
    let limit = |field, n: Option<u8>| small(field, n.unwrap_or(15).into(), 15);
    let params = match given {
        None => stored,
        Some(wire::RejoinSettings { max_time_n: None, max_count_n: None }) => None,
        Some(given) => Some(RejoinParams {
            max_time_n: limit("rejoin.maxTimeN", given.max_time_n)?,
            max_count_n: limit("rejoin.maxCountN", given.max_count_n)?,
        }),
    };
    if params.is_some() && params != stored && !version.is_1_1() {
        return Err(ApiError::invalid("rejoin", "only LoRaWAN 1.1 has rejoin-requests"));
    }
    Ok(params.filter(|_| version.is_1_1()))
}

fn adr_of_wire(one: wire::AdrSettings, region: &Region) -> Result<AdrSettings, ApiError> {
    let wire::AdrSettings { min_dr, max_dr, min_nb_trans, max_nb_trans, min_history, .. } = one;
    for (field, value, allowed) in [
        ("adr.margin", one.margin, 0..=30),
        ("adr.minDr", min_dr, 0..=region.adr_max_dr),
        ("adr.maxDr", max_dr.unwrap_or(region.adr_max_dr), min_dr..=region.adr_max_dr),
        ("adr.minNbTrans", min_nb_trans, 1..=15),
        ("adr.maxNbTrans", max_nb_trans, min_nb_trans..=15),
        ("adr.minHistory", min_history, 1..=mac::transition::ADR_HISTORY_MAX),
    ] {
        if !allowed.contains(&value) {
            let (low, high) = allowed.into_inner();
            let why = format!("{low} to {high} for this {} profile, not {value}", region.name);
            return Err(ApiError::invalid(field, why));
        }
    }
    let (is_enabled, margin_db) = (one.enabled, one.margin);
    Ok(AdrSettings {
        is_enabled,
        margin_db,
        min_dr,
        max_dr,
        min_nb_trans,
        max_nb_trans,
        min_history,
        back_off: None,
    })
}

fn back_off_of_wire(
    one: wire::AdrSettings,
    version: MacVersion,
) -> Result<Option<AdrBackOff>, ApiError> {
    let exponent = |field, value: u16, usual: u8| match (0..16).find(|exp| value == 1 << exp) {
        Some(exp) if exp == usual || version.is_1_1() => Ok(exp),
        Some(_) => {
            Err(ApiError::invalid(field, format!("{} before LoRaWAN 1.1, not {value}", 1 << usual)))
        }
        None => {
            Err(ApiError::invalid(field, format!("a power of two from 1 to 32768, not {value}")))
        }
    };
    let usual = AdrBackOff::default();
    let back_off = AdrBackOff {
        limit_exp: exponent("adr.ackLimit", one.ack_limit, usual.limit_exp)?,
        delay_exp: exponent("adr.ackDelay", one.ack_delay, usual.delay_exp)?,
    };
    Ok((back_off != usual).then_some(back_off))
}
