//! The receive windows of profiles and imported sessions: their defaults, and what a region allows.

use lorawan::Region;
use mac::{MacProfile, RxWindows};

use super::context::small;
use super::wire::ImportedSession;
use crate::ApiError;

/// Names of the fields for RX1 delay, RX1 data rate offset, RX2 data rate and RX2 frequency.
type FieldNames = [&'static str; 4];
pub(super) const PROFILE_FIELDS: FieldNames =
    ["rx1Delay", "abpRx1DrOffset", "abpRx2Dr", "abpRx2Freq"];
const SESSION_FIELDS: FieldNames =
    ["session.rx1Delay", "session.rx1DrOffset", "session.rx2Dr", "session.rx2Frequency"];

/// Refuses receive windows in which no gateway of the region may send.
pub(super) fn check(
    windows: RxWindows,
    region: &Region,
    fields: FieldNames,
) -> Result<(), ApiError> {
    let RxWindows { rx1_delay_s, rx1_dr_offset, rx2_dr, rx2_frequency_hz } = windows;
    let ([delay, offset, dr, frequency], name) = (fields, region.name);
    let (field, why) = if rx1_delay_s > 15 {
        (delay, format!("at most 15, not {rx1_delay_s}"))
    } else if region.rx1_dr(0, rx1_dr_offset, false).is_none() {
        let allowed = listed(|offset| region.rx1_dr(0, offset, false).is_some());
        (offset, format!("{name} has no RX1 data rate offset {rx1_dr_offset}, only {allowed}"))
    } else {
        check_dr(region, dr, rx2_dr)?;
        return check_frequency(region, frequency, rx2_frequency_hz, rx2_dr);
    };
    Err(ApiError::invalid(field, why))
}

/// Checks the channel of ping slots or of a multicast group, and returns its data rate. Each value
/// comes with the name of its field. The frequency 0 is the region's default.
pub(super) fn check_channel(
    region: &Region,
    (dr_field, dr): (&str, u32),
    (frequency_field, frequency_hz): (&str, u32),
) -> Result<u8, ApiError> {
    let dr = small(dr_field, dr, 15)?;
    check_dr(region, dr_field, dr)?;
    if !frequency_hz.is_multiple_of(100) {
        return Err(ApiError::invalid(frequency_field, band(region)));
    }
    if frequency_hz != 0 {
        check_grid(region, frequency_field, frequency_hz)?;
        check_frequency(region, frequency_field, frequency_hz, dr)?;
    }
    Ok(dr)
}

fn check_grid(region: &Region, field: &str, hz: u32) -> Result<(), ApiError> {
    let Some(block) = region.downlink.first().filter(|_| !region.is_on_downlink_grid(hz)) else {
        return Ok(());
    };
    let why = format!(
        "{hz} Hz is no downlink channel of {}: it has {}, from {} Hz in steps of {} Hz",
        region.name, block.count, block.first_hz, block.step_hz
    );
    Err(ApiError::invalid(field, why))
}

fn check_dr(region: &Region, field: &str, dr: u8) -> Result<(), ApiError> {
    if is_downlink_dr(region, dr) {
        return Ok(());
    }
    let (name, allowed) = (region.name, listed(|dr| is_downlink_dr(region, dr)));
    let why = format!("DR{dr} is no data rate for downlinks in {name}, only {allowed}");
    Err(ApiError::invalid(field, why))
}

fn check_frequency(region: &Region, field: &str, hz: u32, dr: u8) -> Result<(), ApiError> {
    if region.allows_downlink(hz, dr) {
        return Ok(());
    }
    let why = format!("{} allows no downlink at {hz} Hz: {}", region.name, band(region));
    Err(ApiError::invalid(field, why))
}

fn listed(is_allowed: impl Fn(u8) -> bool) -> String {
    let allowed = (0..16).filter(|value| is_allowed(*value)).map(|value| value.to_string());
    allowed.collect::<Vec<_>>().join(", ")
}

/// Says which frequencies a region allows.
pub(super) fn band(region: &Region) -> String {
    let [low, high] = region.band_hz.map(|hz| f64::from(hz) / 1e6);
    format!("a channel must lie in a sub-band between {low} and {high} MHz, in steps of 100 Hz")
}

pub(super) fn is_downlink_dr(region: &Region, dr: u8) -> bool {
    region.data_rate(dr).is_some_and(|rate| rate.down)
}

/// Returns the windows of an imported session. What the import lacks comes from the profile, on
/// the assumption that the other server has given the device the same settings.
pub(super) fn imported(
    given: &ImportedSession,
    profile: &MacProfile,
    region: &Region,
) -> Result<RxWindows, ApiError> {
    let is_new_abp = !profile.supports_otaa && !has_sent(given);
    let usual = if is_new_abp { profile.boot_windows(region) } else { profile.windows(region) };
    let windows = RxWindows {
        rx1_delay_s: given.rx1_delay.unwrap_or(usual.rx1_delay_s),
        rx1_dr_offset: given.rx1_dr_offset.unwrap_or(usual.rx1_dr_offset),
        rx2_dr: given.rx2_dr.unwrap_or(usual.rx2_dr),
        // Some servers write 0 for the region's default.
        rx2_frequency_hz: given
            .rx2_frequency
            .filter(|hz| *hz != 0)
            .unwrap_or(usual.rx2_frequency_hz),
    };
    check(windows, region, SESSION_FIELDS)?;
    Ok(windows)
}

/// Returns a note for the import's report if the delay of a device in use has to be assumed.
pub(super) fn note(given: &ImportedSession) -> Option<String> {
    let text = "its receive windows are not given: the device profile's RX1 delay is assumed";
    (has_sent(given) && given.rx1_delay.is_none()).then(|| text.to_owned())
}

const fn has_sent(given: &ImportedSession) -> bool {
    given.f_cnt_up > 0 || given.n_f_cnt_down > 0
}
