//! Firmware updates at level 11 that go wrong: bad settings, and devices that refuse or are silent.

use super::*;
use crate::fuota::{
    Due, FuotaCommand, GroupKeys, Phase, Progress, Settings, SetupKeys, StatusRequest, Step,
};
use crate::model::{AppLayerParams, Package};
use crate::multicast::KeyFingerprint;
use crate::tests::pinned_replay::level_10::PORTS;

const UPDATE: Id = Id([61; 16]);
/// The numbers of the devices. The first gives the update its profile.
const UPDATED: [u8; 3] = [50, 51, 52];
const UPDATED_PROFILE: Id = Id([150; 16]);

impl Replay {
    pub(super) fn set_up_firmware_devices(&mut self) {
        for number in UPDATED {
            self.put_firmware_profile(number);
            self.register(number);
            self.join(number, None);
        }
        self.propose(Command::MoveDevices {
            devices: UPDATED.map(|number| (dev_eui(number), APPLICATION)).into(),
            application_id: None,
            device_profile_id: Some(UPDATED_PROFILE),
        });
    }

    fn put_firmware_profile(&mut self, number: u8) {
        let version = 1 + self.draw(2);
        let [ts005, ts004, ts003] = PORTS.map(|f_port| Some(Package { version, f_port }));
        let radio = RadioSettings { class_c_timeout_s: Some(8), ..RadioSettings::default() };
        let value = DeviceProfile {
            mac: MacProfile { radio: Some(Box::new(radio)), ..mac_profile() },
            app_layer: Some(AppLayerParams {
                ts003: ts003.filter(|_| !self.one_in(3)),
                ts004,
                ts005,
            }),
            uplink_interval_s: self.pick(&[120, 600, 600]),
            ..profile(id(100 + number), Some(TENANT), &format!("profile {number}"))
        };
        self.propose(Command::PutDeviceProfile(Put { must_exist: None, value }));
    }

    /// Starts an update, or goes on with it as its leader or as one of its devices.
    pub(super) fn step_firmware(&mut self) {
        let state = self.log.state.clone();
        let Some(deployment) = state.fuota_deployment(UPDATE) else { return self.create_update() };
        let progress = state.fuota_progress(deployment);
        let Some(run) = deployment.run.as_ref().filter(|_| progress.phase != Phase::Completed)
        else {
            // The texts of its devices and jobs would be gone before the next hash.
            self.outcome.update(state.state_hash());
            return self.fuota(FuotaCommand::Delete(UPDATE));
        };
        if self.one_in(50) {
            return self.edit_update();
        }
        let step = match state.fuota_due(deployment, wall(self.log.now)) {
            None if self.send_multicast_item(UPDATE) => return,
            None => return self.answer_update_badly(&progress),
            Some(Due::Group) => Step::CreateGroup(GroupKeys {
                mc_addr: DevAddr::from_u32(10),
                mc_key: sealed(3),
                keys: sealed(4),
                fingerprint: KeyFingerprint([self.draw(255); 32]),
            }),
            Some(Due::Keys { devices, .. }) => {
                let (dev_eui, _, session_cnt) = devices[0];
                let keys = SetupKeys { mc_key_encrypted: [5; 16], session_cnt, mic: [6; 4] };
                Step::SetKeys(vec![(dev_eui, (!self.one_in(20)).then_some(keys))])
            }
            Some(Due::Request(dev_eui)) => Step::Request(dev_eui),
            Some(Due::Fragment(_)) => Step::Fragment(Bytes::new()),
            Some(Due::EndPhase) => Step::EndPhase,
        };
        let revision = run.revision + u64::from(self.one_in(50));
        self.fuota(FuotaCommand::Step { id: UPDATE, revision, step });
    }

    fn update_settings(&mut self) -> Settings {
        use StatusRequest as S;
        let mut settings = Settings {
            application_id: APPLICATION,
            device_profile_id: UPDATED_PROFILE,
            name: "v3".into(),
            dr: 5,
            is_class_b: self.one_in(12),
            unicast_max_retry_count: self.draw(4),
            fragment_size: Some(10),
            redundancy_percent: 25,
            status_request: self.pick(&[
                S::NoRequest,
                S::AfterFragmentEnqueue,
                S::AfterSessionTimeout,
            ]),
            payload: vec![7; 40].into(),
            ..Settings::default()
        };
        match self.draw(24) {
            0 => settings.session_index = 4,
            1 => settings.frequency_hz = 869_525_050,
            2 => settings.payload = Bytes::new(),
            3 => settings.dr = 14,
            4 => settings.fragment_size = Some(255),
            5 => (settings.fragment_size, settings.payload) = (Some(1), vec![7; 17_000].into()),
            6 => settings.device_profile_id = id(self.pick(&[99, 100 + ABP])),
            7 => settings.application_id = OTHER_APPLICATION,
            8 => (settings.session_timeout, settings.dr) = (Some(0), 0),
            _ => {}
        }
        settings
    }

    fn create_update(&mut self) {
        self.put_firmware_profile(UPDATED[0]);
        let settings = self.update_settings();
        self.fuota(FuotaCommand::Create { id: UPDATE, settings });
        self.edit_update();
        let dev_euis = UPDATED.map(dev_eui);
        for dev_eui in dev_euis {
            self.propose(Command::FlushQueue(dev_eui));
        }
        self.fuota(FuotaCommand::AddDevices { id: UPDATE, dev_euis: dev_euis.into() });
        self.fuota(FuotaCommand::Start(UPDATE));
    }

    fn edit_update(&mut self) {
        let (id, settings) = (UPDATE, self.update_settings());
        let gateway_ids = vec![reception(self.pick(&[1, 9])).gateway];
        let command = match self.draw(5) {
            0 => FuotaCommand::Create { id, settings },
            1 => FuotaCommand::Update { id, settings },
            2 => FuotaCommand::AddDevices { id, dev_euis: vec![dev_eui(self.pick(&[ABP, 99]))] },
            3 => FuotaCommand::AddGateways { id, gateway_ids },
            _ => FuotaCommand::Start(id),
        };
        self.fuota(command);
    }

    /// Answers the request that is due for one device, now and then with an error or cut short.
    fn answer_update_badly(&mut self, progress: &Progress) {
        let number = self.pick(&UPDATED);
        if self.one_in(60) {
            return self.join(number, None);
        }
        let left = progress.session_starts_at.map(|at| at.since(wall(self.log.now)).as_secs());
        let has_wrong_clock = number == UPDATED[2] && (self.log.index / 3_000).is_multiple_of(2);
        let [low, mid, high, ..] =
            (left.unwrap_or(0) + 9_000 * u64::from(has_wrong_clock)).to_le_bytes();
        let error = if self.one_in(8) { 1 << self.draw(6) } else { 0 };
        let (received, missing) = self.pick(&[(4, 0), (4, 0), (3, 1), (3, 1), (0, 4), (99, 0)]);
        let asks_for_time = self.one_in(6);
        let state = &self.log.state;
        let device = state.fuota_devices(UPDATE).find(|device| device.dev_eui == dev_eui(number));
        let Some(device) = device else { return };
        // AppTimeReq, McGroupSetupAns, FragSessionSetupAns, FragSessionStatusAns of versions 1 and
        // 2, and McClassCSessionAns.
        let version = state.device_profile(UPDATED_PROFILE).and_then(|it| it.app_layer?.ts004);
        let (f_port, mut data) = if asks_for_time {
            (PORTS[2], vec![1, 0, 0, 0, 0, 0])
        } else if device.mc_group_setup_completed_at.is_none() {
            (PORTS[0], vec![2, error & 4])
        } else if device.frag_session_setup_completed_at.is_none() {
            (PORTS[1], vec![2, error])
        } else if progress.phase == Phase::Status && version.unwrap().version == 1 {
            (PORTS[1], vec![1, received, 0, missing, u8::from(error > 0)])
        } else if progress.phase == Phase::Status {
            (PORTS[1], vec![1, error % 3, received, 0, missing])
        } else if error > 3 {
            (PORTS[0], vec![4, error])
        } else {
            (PORTS[0], vec![4, 0, low, mid, high])
        };
        match self.draw(40) {
            0 => data.truncate(1),
            1 => data[0] = 99,
            _ => {}
        }
        self.radio_uplink(number, f_port, data.into());
    }
}
