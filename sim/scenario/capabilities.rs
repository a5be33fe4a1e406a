//! The tables that give some devices more than class A of LoRaWAN 1.0: `[lorawan_1_1]`,
//! `[class_b]`, `[multicast]` and `[fuota]`.

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Scenario;
use crate::value::{NumberRange, Share, Span, SpanRange};

/// The table `[lorawan_1_1]` of a scenario.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct LoRaWan1_1 {
    /// The devices with LoRaWAN 1.1. `"2..4"` means `dev2`, `dev3` and `dev4`.
    pub devices: Option<NumberRange>,
    /// Those of them that never send RekeyInd.
    pub without_rekey: Option<NumberRange>,
    /// Those of them that change between class C and class A, and say so with DeviceModeInd.
    pub switching: Option<NumberRange>,
    /// Time between two rejoins of a device. It sends a request of any type, or is forced to.
    pub rejoin_every: Option<SpanRange>,
    /// The profile asks for a rejoin-request every 2^(n + 4) uplinks, with n up to 15.
    pub max_count_n: Option<u8>,
}

/// The table `[class_b]` of a scenario.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct ClassB {
    /// The devices of class B. With any, the gateways have GPS, and the first beacon comes at 40 s.
    pub devices: Option<NumberRange>,
    /// A device or group has a ping slot about every 2^n seconds, with n up to 7.
    pub periodicity: u8,
    /// The data rate of ping slots, which the server sets with PingSlotChannelReq. By default it is
    /// the region's.
    pub data_rate: Option<u8>,
    /// How long a device stays in class B without a beacon.
    pub beaconless: Span,
    /// The gateways that have no GPS receiver.
    pub without_gps: Option<NumberRange>,
}

impl Default for ClassB {
    fn default() -> Self {
        Self {
            devices: None,
            periodicity: 2,
            data_rate: None,
            beaconless: Span(Duration::from_secs(7_200)),
            without_gps: None,
        }
    }
}

/// The table `[multicast]` of a scenario.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Multicast {
    /// The members. Those of class B form one group. The others have class C, and form another.
    pub devices: Option<NumberRange>,
    /// Time between two items for a group.
    pub every: SpanRange,
    /// Share of the items before which the group is deleted, and made again with the same keys.
    pub recreate: Share,
    /// Share of the runs in which the class C group is scheduled by GPS time.
    pub gps_time: Share,
}

impl Default for Multicast {
    fn default() -> Self {
        Self {
            devices: None,
            every: SpanRange::ms(10_000, 30_000),
            recreate: Share(0.0),
            gps_time: Share(0.0),
        }
    }
}

/// The table `[fuota]` of a scenario.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Fuota {
    /// The OTAA devices to update, with one deployment for each of their profiles. Those of class B
    /// listen in ping slots. All keep their session in a `reboot` without `memory_lost`.
    pub devices: Option<NumberRange>,
    /// Version of TS003, TS004 and TS005: 1 or 2. By default, even seeds have 1 and odd ones 2.
    pub version: Option<u8>,
    /// When the deployments start.
    pub at: Span,
    /// Length of the image (1 to 1,000,000).
    pub bytes: u32,
    /// Data rate of the fragments.
    pub data_rate: u8,
    /// Like `devices.min_data_rate`, for these devices. Slow ones make the set-up take long.
    pub min_uplink_rate: u8,
    /// Parity fragments for every 100 fragments of the image.
    pub redundancy: u32,
    /// How often a request is repeated for a device that does not answer.
    pub retries: u32,
    /// Share of the fragments that the first of the devices misses.
    pub first_misses: Share,
    /// A deployment must end, and its time may differ from the estimate by this share at most.
    pub tolerance: Option<Share>,
}

impl Default for Fuota {
    fn default() -> Self {
        Self {
            devices: None,
            version: None,
            at: Span(Duration::from_secs(30)),
            bytes: 1_000,
            data_rate: 5,
            min_uplink_rate: 0,
            redundancy: 25,
            retries: 5,
            first_misses: Share(0.0),
            tolerance: None,
        }
    }
}

/// What a device can do beyond class A of LoRaWAN 1.0. Equal devices share a profile.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Capabilities {
    /// It has LoRaWAN 1.1.
    pub lorawan_1_1: bool,
    /// It has class B.
    pub class_b: bool,
    /// It has class C.
    pub class_c: bool,
    /// It has the packages for firmware updates.
    pub fuota: bool,
    /// It is a relay.
    pub relay: bool,
    /// Only that relay hears it.
    pub behind_relay: bool,
}

/// Returns whether `numbers`, which count from 1, name the device or gateway with this index.
pub fn selects(numbers: &Option<NumberRange>, place: u32) -> bool {
    numbers.as_ref().is_some_and(|numbers| numbers.0.contains(&(u64::from(place) + 1)))
}

impl Scenario {
    /// Returns what the device with this index can do.
    pub fn capabilities(&self, place: u32) -> Capabilities {
        let lorawan_1_1 = selects(&self.lorawan_1_1.devices, place);
        let (count, end_devices) = (self.devices.count, self.devices.behind_relay);
        if end_devices > 0 && (count.saturating_sub(end_devices + 1)..count).contains(&place) {
            let behind_relay = place + end_devices >= count;
            return Capabilities {
                lorawan_1_1,
                relay: !behind_relay,
                behind_relay,
                ..Default::default()
            };
        }
        let class_b = selects(&self.class_b.devices, place);
        let class_c = self.devices.class_c
            || selects(&self.multicast.devices, place)
            || selects(&self.lorawan_1_1.switching, place);
        Capabilities {
            lorawan_1_1,
            class_b,
            class_c: class_c && !class_b,
            fuota: selects(&self.fuota.devices, place),
            ..Default::default()
        }
    }
}
