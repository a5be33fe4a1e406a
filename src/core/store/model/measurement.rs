//! What users say about decoded values: their names and units, and the limits that raise an alert.

use clock::Duration;
use lorawan::DevEui;
use minicbor::{Decode, Encode};

use super::{DeviceProfile, PayloadCodec};

/// A finite number. It is stored by its bits, so that states can be compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(transparent)]
pub struct Number(#[n(0)] u64);

impl Number {
    /// Wraps a number.
    pub const fn new(number: f64) -> Self {
        Self(number.to_bits())
    }

    /// Returns the number.
    pub const fn get(self) -> f64 {
        f64::from_bits(self.0)
    }
}

impl core::fmt::Display for Number {
    /// Twelve digits hide the error of a script's binary fractions, as in `0.1 + 0.2`.
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        let exact = self.get();
        if exact != 0.0 && !(1e-6..1e16).contains(&exact.abs()) {
            return write!(f, "{exact:e}");
        }
        let rounded = format!("{exact:.11e}").parse().ok().filter(|_| exact.fract() != 0.0);
        // The sum turns -0 into 0.
        write!(f, "{}", rounded.unwrap_or(exact) + 0.0)
    }
}

/// Describes one value of a profile's decoded objects.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct Measurement {
    /// What people call it; empty for its key.
    #[n(0)]
    pub name: String,
    /// ChirpStack's `MeasurementKind` by its name, like `COUNTER`.
    #[n(1)]
    pub kind: String,
    /// Like `°C`; empty for none.
    #[n(2)]
    pub unit: String,
}

impl Measurement {
    /// Returns the measurement of a key. It always has a name and a kind. Only Cayenne LPP has
    /// units by itself, because a script's `temperature` can be in any unit.
    pub fn of(profile: Option<&DeviceProfile>, key: &str) -> Self {
        let mut one = profile.and_then(|profile| profile.measurement(key)).unwrap_or_default();
        if one.name.is_empty() {
            key.clone_into(&mut one.name);
        }
        if one.kind.is_empty() {
            "UNKNOWN".clone_into(&mut one.kind);
        }
        let is_lpp = profile.is_some_and(|it| it.codec == Some(PayloadCodec::CayenneLpp));
        if one.unit.is_empty() && is_lpp {
            codec::cayenne_lpp::unit(key).clone_into(&mut one.unit);
        }
        one
    }

    /// Returns a text followed by the unit.
    pub fn with_unit(&self, value: impl core::fmt::Display) -> String {
        format!("{value} {}", self.unit).trim_end().to_owned()
    }
}

/// The range within which a value of an application's devices should stay.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Threshold {
    /// The path of the value in the decoded object.
    #[n(0)]
    pub key: String,
    /// The only device that it is for; `None` for all.
    #[n(1)]
    pub dev_eui: Option<DevEui>,
    /// A higher value is out of range.
    #[n(2)]
    pub above: Option<Number>,
    /// A lower value is out of range.
    #[n(3)]
    pub below: Option<Number>,
    /// How long the value must be out of range for an alert, and back in range for its end.
    #[n(4)]
    pub duration_s: u32,
}

impl Threshold {
    /// Returns whether it is for this device.
    pub fn covers(&self, dev_eui: DevEui) -> bool {
        self.dev_eui.is_none_or(|only| only == dev_eui)
    }

    /// Returns the limit that a number has passed, and on which side the number lies.
    pub fn passed_by(&self, number: Number) -> Option<(&'static str, Number)> {
        let above = self.above.filter(|limit| number.get() > limit.get());
        let below = self.below.filter(|limit| number.get() < limit.get());
        above.map(|limit| ("above", limit)).or(below.map(|limit| ("below", limit)))
    }

    /// Returns [`Self::duration_s`].
    pub fn duration(&self) -> Duration {
        Duration::from_secs(self.duration_s.into())
    }

    /// Returns whether both watch the same value for the same range.
    pub fn has_range_of(&self, other: &Self) -> bool {
        (&self.key, self.above, self.below) == (&other.key, other.above, other.below)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_is_written_without_noise_and_a_whole_one_exactly() {
        let numbers = [0.1 + 0.2, -21.5, -0.0, 356_938_035_643_809.0, 1e300];
        let texts = numbers.map(|number| Number::new(number).to_string());
        assert_eq!(texts, ["0.3", "-21.5", "0", "356938035643809", "1e300"]);
    }
}
