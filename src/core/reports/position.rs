//! Finds the position of a device among its latest values.

use store::model::LatestValues;

/// The endings of the keys of a decoded position, in lower case.
const POSITION_KEYS: [(&str, &str); 3] =
    [("latitude", "longitude"), ("lat", "lon"), ("lat", "lng")];

/// Returns latitude and longitude, unless they are no place. Trackers without a fix send 0, 0.
pub fn position(latitude: f64, longitude: f64) -> Option<(f64, f64)> {
    let is_place = latitude.abs() <= 90.0 && longitude.abs() <= 180.0;
    Some((latitude, longitude)).filter(|both| is_place && *both != (0.0, 0.0))
}

/// Returns the position among the values, like `gps_latitude` with `gps_longitude`.
pub fn decoded_position(values: &LatestValues) -> Option<(f64, f64)> {
    values.all().iter().find_map(|north| {
        let (stem, name) = north.key.split_at(north.key.rfind('_').map_or(0, |at| at + 1));
        let mut pairs = POSITION_KEYS.iter().filter(|(key, _)| key.eq_ignore_ascii_case(name));
        pairs.find_map(|(_, other)| {
            let is_other = |key: &str| key.eq_ignore_ascii_case(&format!("{stem}{other}"));
            let east = values.all().iter().find(|one| is_other(&one.key))?;
            position(north.number?.get(), east.number?.get())
        })
    })
}
