//! What the demo's devices measure, and what the demo knows of each.

use clock::Instant;
use emulator::{DeviceClass, DeviceStatus};
use lorawan::DevEui;

/// A simulated device and its current state in the demo.
pub(super) struct Sensor {
    /// DevEUI of the device.
    pub(super) dev_eui: DevEui,
    /// Name of the device.
    pub(super) name: String,
    /// The physical quantity that the device measures.
    pub(super) quantity: Quantity,
    /// ID of its device profile.
    pub(super) profile: String,
    /// Whether it listens in ping slots.
    pub(super) is_in_class_b: bool,
    /// Whether it holds its readings back to hear the fragments of an update.
    pub(super) is_updating: bool,
    /// Whether the device has completed over-the-air activation.
    pub(super) joined: bool,
    /// Number of uplinks that the device has sent.
    pub(super) uplinks: u32,
    /// The scheduled time of the device's next join-request or uplink.
    pub(super) next: Instant,
}

impl Sensor {
    /// Follows a change of the device, and returns what to tell of it.
    pub(super) fn follow(&mut self, status: DeviceStatus) -> Option<String> {
        match status {
            DeviceStatus::RekeyConfirmed => Some("its keys of LoRaWAN 1.1 are confirmed".into()),
            DeviceStatus::BeaconLocked => Some("a beacon, and opens ping slots (class B)".into()),
            DeviceStatus::BeaconNotFound | DeviceStatus::BeaconLost => Some("no beacon".into()),
            DeviceStatus::ClockCorrected { .. } => Some("the time, and sets its clock".into()),
            DeviceStatus::MulticastGroupSetUp { mc_addr } => {
                Some(format!("the key of the multicast group {mc_addr}"))
            }
            DeviceStatus::FragSessionSetUp { nb_frag } => {
                Some(format!("that an image of {nb_frag} fragments will come"))
            }
            DeviceStatus::Class(class) => {
                self.is_in_class_b = class == DeviceClass::B;
                None
            }
            DeviceStatus::MulticastSessionStarted { .. }
            | DeviceStatus::MulticastSessionEnded { .. } => {
                self.is_updating = matches!(status, DeviceStatus::MulticastSessionStarted { .. });
                None
            }
            DeviceStatus::ResetConfirmed
            | DeviceStatus::SessionAbandoned
            | DeviceStatus::RejoinUnanswered
            | DeviceStatus::ImageMicWrong => None,
        }
    }
}

/// The physical quantity that a simulated sensor measures.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Quantity {
    /// A device that gets a firmware update.
    Temperature,
    /// A device of LoRaWAN 1.1, like the meter.
    Door,
    Meter,
    Moisture,
    /// A class C device that follows the door.
    Lamp,
    /// A class B device that follows the soil.
    Valve,
}

impl Quantity {
    /// The devices and their names, in their order. Further devices repeat it.
    pub(super) const ALL: [(Self, &'static str); 9] = [
        (Self::Temperature, "room-temp"),
        (Self::Door, "front-door"),
        (Self::Meter, "water-meter"),
        (Self::Moisture, "soil"),
        (Self::Lamp, "lamp"),
        (Self::Temperature, "room-temp"),
        (Self::Valve, "valve"),
        (Self::Lamp, "lamp"),
        (Self::Lamp, "lamp"),
    ];

    /// Returns the simulated sensor reading with the given sequence number. The sensor's value
    /// changes slightly from one reading to the next.
    pub(super) fn reading(self, number: u32) -> String {
        match self {
            Self::Temperature => format!("{}.{} C", 20 + number % 3, number * 7 % 10),
            Self::Door if number.is_multiple_of(2) => "closed".to_owned(),
            Self::Door => "open".to_owned(),
            Self::Meter => format!("{:.3} m3", 118.25 + f64::from(number) * 0.012),
            Self::Moisture => format!("{} %", 41 - number % 9),
            Self::Lamp => format!("{} Wh", 40 + number),
            Self::Valve => format!("{} l", 12 * number),
        }
    }
}
