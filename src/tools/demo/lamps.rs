//! The demo's multicast group: one frame dims all lamps.

use api::wire;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clock::{Duration, Instant};
use emulator::{MulticastChannel, MulticastClass, MulticastGroup};
use lorawan::{DevAddr, Key, Region};
use serde_json::json;

use super::DemoError;
use super::processes::Admin;
use super::provision::{FAST_RX2_DR, Provisioned, id, random_key};
use super::sensor::{Quantity, Sensor};

const MC_ADDR: DevAddr = DevAddr::from_u32(0x01FF_0001);
/// Time from the first uplinks of the lamps, which set their RX2, to the first frame.
const FIRST_AFTER: Duration = Duration::from_secs(5);
const DIM_EVERY: Duration = Duration::from_secs(20);

pub(super) struct Lamps {
    group: String,
    next: Option<Instant>,
    percent: u8,
}

impl Lamps {
    /// Creates the group, and gives the lamps its keys. Returns `None` if there is no lamp.
    pub(super) fn create(
        node: &Admin,
        region: &Region,
        provisioned: &mut Provisioned,
    ) -> Result<Option<Self>, DemoError> {
        let keys = [random_key(), random_key()];
        // A lamp has one radio, so the group shares the channel of RX2.
        let channel = MulticastChannel {
            frequency_hz: region.rx2_frequency_hz,
            data_rate: if region.is_fixed_plan() { region.rx2_dr } else { FAST_RX2_DR },
            class: MulticastClass::C,
        };
        let mut members = Vec::new();
        for device in provisioned.devices.iter_mut().filter(|one| one.config.class_c) {
            let [mc_nwk_s_key, mc_app_s_key] = keys.map(Key::from_bytes);
            device.config.multicast.push(MulticastGroup {
                mc_addr: MC_ADDR,
                mc_nwk_s_key,
                mc_app_s_key,
                fcnt: 0..=u32::MAX,
                channel,
            });
            members.push(device.config.dev_eui);
        }
        if members.is_empty() {
            return Ok(None);
        }
        let [mc_nwk_s_key, mc_app_s_key] = keys.map(hex::encode);
        let group = wire::MulticastGroup {
            name: "lamps".to_owned(),
            application_id: provisioned.application.clone(),
            mc_addr: MC_ADDR.to_string(),
            mc_nwk_s_key,
            mc_app_s_key,
            dr: channel.data_rate.into(),
            frequency: channel.frequency_hz,
            ..wire::MulticastGroup::default()
        };
        let group = id(&node.post("/api/multicast-groups", &json!({"multicastGroup": group}))?);
        node.post(
            &format!("/api/v1/multicast-groups/{group}/devices"),
            &json!({"devEuis": members}),
        )?;
        Ok(Some(Self { group, next: None, percent: 0 }))
    }

    /// Queues the next frame if it is due, and returns what to tell.
    pub(super) fn step(
        &mut self,
        now: Instant,
        node: &Admin,
        sensors: &[Sensor],
    ) -> Option<String> {
        sensors.iter().find(|one| one.quantity == Quantity::Lamp && one.uplinks > 0)?;
        if *self.next.get_or_insert(now + FIRST_AFTER) > now {
            return None;
        }
        (self.next, self.percent) = (Some(now + DIM_EVERY), self.percent % 100 + 25);
        let text = format!("dim to {} %", self.percent);
        let item = json!({"queueItem": {"fPort": 10, "data": STANDARD.encode(&text)}});
        Some(match node.post(&format!("/api/multicast-groups/{}/queue", self.group), &item) {
            Ok(_) => format!("one multicast frame for all lamps: \"{text}\""),
            Err(error) => error.to_string(),
        })
    }
}
