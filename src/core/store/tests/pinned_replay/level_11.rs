//! The steps of the pinned replay for what level 11 has added. Many of them are refused, fail or
//! end in a `log` event, because the texts of those are part of the state at this level.

mod access;
mod cluster;
mod firmware;
mod frames;
mod registry;

use mac::{RadioSettings, RelaySettings};

use super::*;
use crate::model::{Measurement, PayloadCodec, SavedDownlink, UnusedSettings};

/// The member that answers joins and sends downlinks without a quorum.
const CUT_OFF: NodeId = NodeId(2);
/// A tenant whose objects come and go, and its application.
const OTHER_TENANT: Id = Id([11; 16]);
const OTHER_APPLICATION: Id = Id([12; 16]);

/// The numbers of the devices.
const OTAA_1_0_3: u8 = 40;
const CLASS_C: u8 = 41;
const OTAA_1_1: u8 = 42;
const ABP: u8 = 43;
const UNCHECKED_ABP: u8 = 44;
const WITHOUT_KEYS: u8 = 45;
const RELAY: u8 = 46;
const BEHIND_RELAY: u8 = 47;
const NUMBERS: [u8; 8] =
    [OTAA_1_0_3, CLASS_C, OTAA_1_1, ABP, UNCHECKED_ABP, WITHOUT_KEYS, RELAY, BEHIND_RELAY];

impl Replay {
    pub(super) fn set_up_level_11(&mut self) {
        for node in [NODE, CUT_OFF] {
            let boot = self.log.index;
            self.propose(Command::Boot { node, boot, feature_level: 11, identity: None });
        }
        self.propose(Command::PutGateway(Box::new(create(crate::tests::registry::gateway(
            2, TENANT,
        )))));
        for number in NUMBERS {
            self.put_profile_of_level_11(number);
            self.register(number);
            self.begin_session(number);
        }
        self.propose(Command::AddRelayDevice(dev_eui(RELAY), dev_eui(BEHIND_RELAY)));
        self.set_up_firmware_devices();
    }

    pub(super) fn step_of_level_11(&mut self) {
        let number = self.pick(&NUMBERS);
        match self.draw(100) {
            0..4 => self.step(),
            4..8 => self.step_of_level_10(),
            8..60 => self.step_frames(number),
            60..72 => self.step_registry(number),
            72..80 => self.step_access(),
            80..92 => self.step_cluster(),
            _ => (0..10).for_each(|_| self.step_firmware()),
        }
    }

    fn put_profile_of_level_11(&mut self, number: u8) {
        let relay = RelaySettings {
            is_relay: number == RELAY,
            is_end_device: number == BEHIND_RELAY,
            is_enabled: true,
            back_off: self.draw(3),
            ..RelaySettings::default()
        };
        let radio = RadioSettings {
            class_c_timeout_s: (number == CLASS_C).then_some(8),
            relay: (number >= RELAY).then_some(relay),
            ..RadioSettings::default()
        };
        let mac = MacProfile {
            mac_version: match number {
                OTAA_1_0_3 | UNCHECKED_ABP => MacVersion::V1_0_3,
                OTAA_1_1 => MacVersion::V1_1_0,
                _ => MacVersion::V1_0_4,
            },
            supports_otaa: ![ABP, UNCHECKED_ABP].contains(&number),
            rx1_delay_s: 1 + self.draw(2),
            status_requests_per_day: 4,
            radio: Some(Box::new(radio)),
            ..mac_profile()
        };
        let measurement =
            Measurement { name: "Temperature".into(), kind: "GAUGE".into(), unit: "°C".into() };
        let saved = SavedDownlink {
            name: "reset".into(),
            f_port: 2,
            confirmed: false,
            data: Bytes::from_static(&[1]),
            object: None,
        };
        let value = DeviceProfile {
            mac,
            flush_queue_on_activate: self.one_in(2),
            codec: Some(PayloadCodec::CayenneLpp),
            local_downlinks: (number <= ABP).then_some(true),
            measurements: self.one_in(2).then(|| [("t".into(), measurement)].into()),
            saved_downlinks: Some(vec![saved]),
            unused: Some(UnusedSettings {
                auto_detect_measurements: self.one_in(2),
                allow_roaming: true,
                ..UnusedSettings::default()
            }),
            ..profile(id(100 + number), Some(TENANT), &format!("profile {number}"))
        };
        self.propose(Command::PutDeviceProfile(Put { must_exist: None, value }));
    }

    fn register(&mut self, number: u8) {
        let device = Device {
            device_profile_id: id(100 + number),
            skip_f_cnt_check: number == UNCHECKED_ABP,
            ..device(dev_eui(number))
        };
        self.propose(Command::PutDevice(Box::new(create(device))));
        if number != WITHOUT_KEYS {
            self.set_root_key(number, sealed(9));
        }
    }

    fn set_root_key(&mut self, number: u8, nwk_key: Sealed) {
        self.propose(Command::SetDeviceKeys {
            dev_eui: dev_eui(number),
            must_exist: None,
            nwk_key,
            app_key: Some(sealed(8)),
            gen_app_key: Some(sealed(7)),
        });
    }

    /// Creates, changes, or does whichever fits.
    fn put<T>(&mut self, value: T) -> Put<T> {
        Put { must_exist: self.pick(&[None, None, Some(false), Some(true)]), value }
    }

    /// Mostly `usual`, and now and then an ID that nothing has.
    fn or_unknown(&mut self, usual: Id) -> Id {
        if self.one_in(8) { id(99) } else { usual }
    }

    fn ago(&mut self, seconds_max: u8) -> WallTime {
        let seconds = i64::from(self.draw(seconds_max));
        wall(self.log.now - seconds)
    }
}
