//! Compares the frequency plan that another server gives for a device with a region of Tern.
//!
//! Sources: the common names of RP002-1.0.4 §1.2 (`EU868`), and the ids in `frequency-plans.md` of
//! the TheThingsNetwork/lorawan-frequency-plans repository (`US_902_928_FSB_2`).

use mac::ChannelSet;

/// A message quotes at most this many characters of a plan.
const SHOWN_MAX: usize = 40;

/// Checks that a device of the frequency plan `plan` can be served in `region`.
///
/// * `channels`: the channels of the device's profile, if it has a sub-band.
/// * Returns a note if the plan is unknown or has another sub-band.
/// * Errors: the plan belongs to another region.
pub fn check(
    plan: &str,
    region: &str,
    channels: Option<ChannelSet>,
) -> Result<Option<String>, String> {
    let shown: String = plan.trim().chars().take(SHOWN_MAX).collect();
    let name = shown.replace(|letter: char| !letter.is_ascii_alphanumeric(), "").to_uppercase();
    let (area, digits) = name.split_at(name.find(char::is_numeric).unwrap_or(name.len()));
    let band = digits.get(..3).and_then(|digits| digits.parse::<u16>().ok());
    let theirs = match (area, band) {
        ("EU" | "", Some(863 | 868)) => "EU868",
        ("US" | "", Some(902 | 915)) => "US915",
        ("AU", Some(915)) => "AU915",
        ("AS", Some(920 | 923)) if matches!(digits, "9232" | "9233" | "9234") => {
            &format!("AS923_{}", &digits[3..])
        }
        ("AS", Some(920 | 923)) => "AS923",
        ("EU", Some(433)) => "EU433",
        ("IN", Some(865)) => "IN865",
        ("KR", Some(920)) => "KR920",
        ("RU", Some(864)) => "RU864",
        ("CN", Some(470)) => "CN470",
        ("CN", Some(779)) => "CN779",
        ("ISM", Some(240)) => "ISM2400",
        // 240 is the beginning of 2400 MHz.
        (_, Some(240 | 433 | 470 | 779 | 863..=928)) if area.len() <= 3 => &name,
        // A column called "region" can also hold a place.
        _ => return Ok(Some(format!("`{shown}` is not known as a frequency plan: not checked"))),
    };
    if !theirs.eq_ignore_ascii_case(region) {
        return Err(format!("the frequency plan is `{shown}`, but the profile is for {region}"));
    }
    let sub_band = name.split_once("FSB").and_then(|(_, number)| number.parse::<u8>().ok());
    let first = sub_band.filter(|number| (1..=8).contains(number)).map(|number| (number - 1) * 8);
    let other = channels.filter(|set| first.is_some_and(|first| !set.contains(first)));
    Ok(other.map(|set| format!("`{shown}` is another sub-band than the profile's channels {set}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plan_fits_its_own_region_only() {
        for plan in ["EU868", "eu868", "EU_863_870_TTN", "EU863-870", "868 MHz"] {
            assert_eq!(check(plan, "EU868", None), Ok(None), "{plan}");
            assert!(check(plan, "US915", None).is_err(), "{plan}");
        }
        for plan in ["EU_433", "AU_915_928_FSB_2", "AS923-2", "IN865", "ISM_2400_3CH_DRAFT2"] {
            assert!(check(plan, "EU868", None).is_err() && check(plan, "US915", None).is_err());
        }
        for plan in mac::ChannelPlan::built_in() {
            assert_eq!(check(&plan.name, &plan.region, plan.channels), Ok(None), "{}", plan.name);
        }
        assert!(check("Bavaria", "EU868", None).unwrap().unwrap().contains("not checked"));
        let second = "8-15+65".parse().ok();
        assert_eq!(check("US_902_928_FSB_2", "US915", second), Ok(None));
        let note = check("US_902_928_FSB_1", "US915", second).unwrap().unwrap();
        assert!(note.contains("another sub-band"), "{note}");
    }
}
