//! The columns of a gateway file: their names, and how each is read and written.
//!
//! Other names come from `api/proto/api/gateway.proto` in chirpstack/chirpstack, and from the
//! message `Gateway` in TheThingsNetwork/lorawan-stack.

use std::fmt::Display;
use std::ops::RangeInclusive;
use std::str::FromStr;

use api::wire::{Gateway, SiteName};

use crate::columns::Match;
use crate::export::{escaped, text};
use crate::names::{Field, fold};
use crate::values::{flag, shown};

/// The name of a column, and the function that gives its cell as CSV.
type ExportColumn = (&'static str, fn(&Gateway) -> String);

/// All columns but the EUI, the tags and the metadata. A negative number is no formula.
pub(super) const PROPERTIES: [ExportColumn; 14] = [
    ("name", |gateway| escaped(&gateway.name)),
    ("description", |gateway| escaped(&gateway.description)),
    ("tenant", |gateway| escaped(&gateway.tenant_id)),
    ("latitude", |gateway| gateway.location.latitude.to_string()),
    ("longitude", |gateway| gateway.location.longitude.to_string()),
    ("altitude", |gateway| gateway.location.altitude.to_string()),
    ("is_location_locked", |gateway| text(gateway.is_location_locked)),
    ("channel_plan", |gateway| escaped(&text(gateway.channel_plan.as_ref()))),
    ("enforce_duty_cycle", |gateway| text(gateway.enforce_duty_cycle)),
    ("stats_interval", |gateway| gateway.stats_interval.to_string()),
    ("antenna_gain", |gateway| gateway.antenna_gain.to_string()),
    ("max_eirp", |gateway| text(gateway.max_eirp)),
    ("downlink_rf_chain", |gateway| text(gateway.downlink_rf_chain)),
    // In many spreadsheets a column `Site` holds a name or an address.
    ("cluster_site", |gateway| text(gateway.site.as_ref())),
];

/// Sets one of the [`PROPERTIES`]. Numbers have the ranges of the API.
pub(super) fn set(gateway: &mut Gateway, name: &str, text: &str) -> Result<(), String> {
    match name {
        "name" if text.contains(['\n', '\r', '\t']) => {
            gateway.name = text.split_whitespace().collect::<Vec<_>>().join(" ");
        }
        "name" => gateway.name = text.trim().to_owned(),
        "description" => gateway.description = text.to_owned(),
        "latitude" => gateway.location.latitude = within(name, text, -90.0..=90.0)?,
        "longitude" => gateway.location.longitude = within(name, text, -180.0..=180.0)?,
        // In many countries `1,200` is twelve hundred.
        "altitude" if text.split_once(',').is_some_and(|(_, group)| group.len() == 3) => {
            return Err(format!("{name} `{}`: write it without a comma", shown(text)));
        }
        "altitude" => gateway.location.altitude = within(name, text, -1_000.0..=20_000.0)?,
        "is_location_locked" => gateway.is_location_locked = Some(flag(name, text)?),
        "channel_plan" => {
            // The server takes the name in any case, and keeps its own spelling.
            gateway.channel_plan.take_if(|plan| !plan.eq_ignore_ascii_case(text));
            gateway.channel_plan.get_or_insert_with(|| text.to_owned());
        }
        "enforce_duty_cycle" => gateway.enforce_duty_cycle = Some(flag(name, text)?),
        "stats_interval" => match within(name, text, 0..=86_400)? {
            0 => {}
            seconds => gateway.stats_interval = seconds,
        },
        // The server keeps tenths.
        "antenna_gain" => {
            gateway.antenna_gain = (within::<f64>(name, text, -30.0..=30.0)? * 10.0).round() / 10.0;
        }
        "max_eirp" => gateway.max_eirp = Some(within(name, text, 0..=36)?),
        "downlink_rf_chain" => gateway.downlink_rf_chain = Some(within(name, text, 0..=3)?),
        "cluster_site" => {
            SiteName::from_str(text).map_err(|why| format!("{name} `{}`: {why}", shown(text)))?;
            gateway.site = Some(text.to_owned());
        }
        // A gateway stays with its tenant.
        _ => {}
    }
    Ok(())
}

/// Reads a number with a decimal point or a decimal comma.
fn within<T: FromStr + PartialOrd + Display>(
    name: &str,
    text: &str,
    range: RangeInclusive<T>,
) -> Result<T, String> {
    let digits = text.trim().replace(',', ".").replace('\u{2212}', "-");
    let number = digits.strip_suffix(".0").unwrap_or(&digits).parse::<T>().ok();
    number.filter(|number| range.contains(number)).ok_or_else(|| {
        format!(
            "{name} `{}`: write a number from {} to {}",
            shown(text),
            range.start(),
            range.end()
        )
    })
}

/// Returns what a column or a nested JSON value holds.
pub(super) fn field_of(path: &[&str]) -> Option<(Field, Match)> {
    match path {
        [] => None,
        ["gateway", "site"] => plain("cluster_site"),
        [name] => {
            let nested = name.split_once(['.', ':']);
            nested.and_then(|(head, rest)| below(head, &[rest])).or_else(|| plain(name))
        }
        [head, rest @ ..] if fold(head) == "gateway" => field_of(rest),
        [head, rest @ ..] => below(head, rest),
    }
}

fn below(head: &str, rest: &[&str]) -> Option<(Field, Match)> {
    let &[name] = rest else { return None };
    match (fold(head).as_str(), fold(name).as_str()) {
        ("tag" | "tags" | "attributes", _) => Some((Field::Tag(name.into()), Match::Exact)),
        ("metadata" | "properties", _) => Some((Field::Metadata(name.into()), Match::Exact)),
        // In The Things Stack this is a name, and `ids.eui` is the EUI.
        ("ids", "gatewayid") => Some((Field::Gateway("name"), Match::SecondChoice)),
        ("location", "source" | "accuracy") => Some((Field::Nothing, Match::Exact)),
        ("ids" | "gateway", _) | ("location", "latitude" | "longitude" | "altitude") => plain(name),
        _ => None,
    }
}

fn plain(name: &str) -> Option<(Field, Match)> {
    let without_unit = fold(name.split(['(', '[']).next().unwrap_or_default());
    let exact = |name| (Field::Gateway(name), Match::Exact);
    Some(match without_unit.as_str() {
        "gatewayeui" | "gweui" | "eui" | "eui64" | "stationeui" => {
            (Field::GatewayEui, Match::Exact)
        }
        "gatewayid" | "gwid" | "routerid" => (Field::GatewayEui, Match::SecondChoice),
        "id" => (Field::GatewayEui, Match::AmongWords),
        "gatewayname" => exact("name"),
        "comment" | "comments" | "note" | "notes" | "remark" | "remarks" => {
            (Field::Gateway("description"), Match::SecondChoice)
        }
        "tenantname" => exact("tenant"),
        "tenantid" => (Field::Gateway("tenant"), Match::SecondChoice),
        "lat" => exact("latitude"),
        "lon" | "lng" | "long" => exact("longitude"),
        "alt" | "elevation" => exact("altitude"),
        "locklocation" => exact("is_location_locked"),
        "statsintervalsecs" => exact("stats_interval"),
        "gain" => exact("antenna_gain"),
        "createdat" | "updatedat" | "lastseenat" | "state" => (Field::Nothing, Match::Exact),
        other => exact(PROPERTIES.iter().find(|(name, _)| fold(name) == other)?.0),
    })
}
