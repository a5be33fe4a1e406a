//! What makes the demo's devices a farm: their codecs, measurements, buttons and positions.

use api::wire::{DeviceProfile, Measurement, SavedDownlink, Tags};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

/// The simulated devices send texts like `21.4 C` or `open`.
const CODEC: &str = "function decodeUplink({ bytes, fPort }) {
  // These ports carry the messages of a firmware update.
  if (fPort >= 200) return { data: {} };
  const [value, unit] = String.fromCharCode(...bytes).split(' ');
  const key = { C: 'temperature', m3: 'water', Wh: 'energy', l: 'irrigation' }[unit];
  return { data: key ? { [key]: Number(value) } : { door: value } };
}
";
/// The profile, and the key, name, unit and kind of each measurement.
const MEASUREMENTS: [(&str, [&str; 4]); 5] = [
    ("thermometer", ["temperature", "Temperature", "°C", "GAUGE"]),
    ("sensor 1.1", ["door", "Door", "", "STRING"]),
    ("sensor 1.1", ["water", "Water", "m³", "COUNTER"]),
    ("lamp", ["energy", "Energy", "Wh", "COUNTER"]),
    ("valve", ["irrigation", "Irrigation", "l", "COUNTER"]),
];
/// The one thing that is wrong: this device reports a charge of 11 %.
pub(super) const WEAK_DEVICE: &str = "front-door-1";
pub(super) const WEAK_BATTERY: u8 = 30;
/// Between the gateways.
const YARD: (f64, f64) = (53.556, 9.985);

/// The soil sensors get no codec, because the tutorial has its reader write that one.
pub(super) fn describe(name: &str, profile: &mut DeviceProfile) {
    for (_, [key, name, unit, kind]) in MEASUREMENTS.into_iter().filter(|(of, _)| *of == name) {
        let unit = Some(unit.to_owned());
        let measurement = Measurement { name: name.to_owned(), kind: kind.to_owned(), unit };
        profile.measurements.insert(key.to_owned(), measurement);
        "JS".clone_into(&mut profile.payload_codec_runtime);
        CODEC.clone_into(&mut profile.payload_codec_script);
    }
    let labels: &[&str] = match name {
        "lamp" => &["On", "Off"],
        "valve" => &["Open", "Close"],
        _ => &[],
    };
    let button = |label: &&str| SavedDownlink {
        name: (*label).to_owned(),
        f_port: 10,
        data: STANDARD.encode(label.to_lowercase()),
        ..SavedDownlink::default()
    };
    profile.saved_downlinks = Some(labels.iter().map(button).collect());
}

/// The devices stand on a spiral around the yard, some hundred metres apart.
pub(super) fn position_tags(number: u8) -> Tags {
    let (angle, radius) = (f64::from(number) * 2.4, f64::from(number).sqrt() * 0.003);
    let (latitude, longitude) =
        (YARD.0 + radius * angle.sin(), YARD.1 + radius * 1.7 * angle.cos());
    let tag = |name: &str, degrees: f64| (name.to_owned(), format!("{degrees:.5}"));
    Tags::from([tag("latitude", latitude), tag("longitude", longitude)])
}
