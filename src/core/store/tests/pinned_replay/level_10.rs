//! The steps of the pinned replay for what level 10 has added: one device in each region with ADR,
//! class B or C and LoRaWAN 1.1, a channel plan, a multicast group, firmware updates and an
//! integration.

use mac::{AdrSettings, ClassBSettings, PlanName, RadioSettings, Rejoin, TxParams};

use super::*;
use crate::fuota::{self, Due, FuotaCommand, GroupKeys, Settings, SetupKeys, StatusRequest};
use crate::integrations::DeliveryStep;
use crate::model::{AppLayerParams, Package};
use crate::multicast::{self, ItemEnd, MulticastCommand, MulticastItem, NextStep};
use crate::tests::{channel_plans, integrations, multicast as groups};

/// The device with the number `FIRST + n` is in the region `REGIONS[n]`.
const FIRST: u8 = 20;
const REGIONS: [&str; 14] = [
    "EU868", "US915", "AU915", "AS923", "AS923_2", "AS923_3", "AS923_4", "IN865", "KR920", "RU864",
    "EU433", "CN779", "CN470", "ISM2400",
];
pub(super) const HOOK: Id = Id([40; 16]);
pub(super) const GROUP: Id = Id([50; 16]);
const UPDATE: Id = Id([60; 16]);
/// The FPorts of remote multicast setup, fragmentation and clock synchronisation.
pub(super) const PORTS: [u8; 3] = [200, 201, 202];

impl Replay {
    pub(super) fn set_up_level_10(&mut self) {
        self.propose(channel_plans::put_plan(1));
        self.propose(integrations::put_hook());
        for number in (FIRST..).take(REGIONS.len()) {
            self.put_radio_profile(number);
            let device = Device { device_profile_id: id(100 + number), ..device(dev_eui(number)) };
            self.propose(Command::PutDevice(Box::new(create(device))));
            self.propose(Command::SetDeviceKeys {
                dev_eui: dev_eui(number),
                must_exist: None,
                nwk_key: sealed(9),
                app_key: Some(sealed(8)),
                gen_app_key: Some(sealed(7)),
            });
            self.join(number, None);
        }
        self.propose(groups::put(groups::group(1)));
        self.multicast(MulticastCommand::AddDevices(GROUP, vec![dev_eui(FIRST)]));
    }

    pub(super) fn step_of_level_10(&mut self) {
        let number = FIRST + self.draw(REGIONS.len().try_into().unwrap());
        let dev_eui = dev_eui(number);
        let command = match self.draw(100) {
            0..64 => return self.radio_uplink(number, 1, Bytes::new()),
            64 => return (0..40).for_each(|_| self.update_firmware()),
            65..73 => return self.send_item(number, true),
            73..80 => return self.step_group(),
            80..84 => self.step_delivery(),
            84 => return self.put_radio_profile(number),
            85 => return self.join(number, None),
            86 => return self.rejoin(number),
            87 => Command::ForceRejoin(dev_eui, mac::ForceRejoin::default()),
            88 => channel_plans::put_plan(1 + self.draw(5)),
            _ => {
                let item = item(self.draw(255), self.one_in(2), self.draw(30).into());
                Command::Enqueue { dev_eui, item }
            }
        };
        self.propose(command);
    }

    pub(super) fn mac(&self, number: u8) -> MacProfile {
        self.log.state.device_profile(id(100 + number)).unwrap().mac.clone()
    }

    fn newest_session(&self, number: u8) -> DeviceSession {
        let device = self.log.state.device(dev_eui(number)).unwrap();
        device.sessions.pending().or(device.sessions.current()).cloned().unwrap()
    }

    fn put_radio_profile(&mut self, number: u8) {
        let region = REGIONS[usize::from(number - FIRST)];
        let has_dwell_time = region.starts_with("AS923") && self.one_in(2);
        let class_b = ClassBSettings {
            timeout_s: 30,
            periodicity: self.draw(8),
            dr: 3,
            frequency_hz: 0,
            downlink_only: false,
        };
        let radio = RadioSettings {
            plan: (number == FIRST).then(|| PlanName { name: "site".into(), is_built_in: false }),
            adr: AdrSettings {
                is_enabled: !self.one_in(8),
                margin_db: 5 + self.draw(10),
                ..AdrSettings::default()
            },
            tx_params: TxParams {
                uplink_dwell_time: has_dwell_time,
                downlink_dwell_time: has_dwell_time,
                max_eirp_dbm: None,
            },
            max_duty_cycle: self.draw(3),
            class_c_timeout_s: (number % 3 == 2).then_some(8),
            class_b: (number % 3 == 1).then_some(class_b),
            ..RadioSettings::default()
        };
        let mac = MacProfile {
            region: region.into(),
            mac_version: [MacVersion::V1_0_4, MacVersion::V1_1_0][usize::from(number % 2)],
            radio: Some(Box::new(radio)),
            ..mac_profile()
        };
        let [ts005, ts004, ts003] = PORTS.map(|f_port| Some(Package { version: 2, f_port }));
        let value = DeviceProfile {
            mac,
            app_layer: Some(AppLayerParams { ts003, ts004, ts005 }),
            uplink_interval_s: 120,
            ..profile(id(100 + number), Some(TENANT), region)
        };
        self.propose(Command::PutDeviceProfile(Put { must_exist: None, value }));
    }

    pub(super) fn join(&mut self, number: u8, rejoin: Option<Rejoin>) {
        let (dev_eui, mac) = (dev_eui(number), self.mac(number));
        let keys = self.log.state.device(dev_eui).unwrap().keys.as_ref().unwrap();
        let join = AcceptJoin {
            dev_eui,
            dev_addr: DevAddr::from_u32(number.into()),
            mac_version: mac.mac_version,
            rx2_dr: mac.region_table().unwrap().rx2_dr,
            dr: 2,
            received_at: wall(self.log.now),
            rejoin,
            ..join(
                self.new_dev_nonce(),
                self.log.state.committed_join_nonce(keys.next_join_nonce).0,
            )
        };
        self.propose(Command::AcceptJoin(Box::new(join)));
    }

    fn rejoin(&mut self, number: u8) {
        let epoch = self.newest_session(number).epoch;
        let kind = self.pick(&[Rejoin::Type0(epoch), Rejoin::Type1, Rejoin::Type2(epoch)]);
        self.join(number, Some(kind));
    }

    pub(super) fn radio_uplink(&mut self, number: u8, f_port: u8, data: Bytes) {
        let (session, mac) = (self.newest_session(number), self.mac(number));
        let region = mac.region_table().unwrap();
        let next = session.uplink.last.map_or(0, |last| last + 1);
        let f_cnt = self.pick(&[next, next, next, next, next + 2, next.saturating_sub(2)]);
        // Nothing, RekeyInd, PingSlotInfoReq, DeviceModeInd and DeviceTimeReq.
        let request = self.pick::<&[u8]>(&[&[], &[], &[0x0B, 1], &[0x10, 3], &[0x20, 2], &[0x0D]]);
        let snr_ddb = i16::from(self.draw(120)) + i16::from(number - FIRST) * 15 - 150;
        let decoded = [mac::Decoded::Object("{\"t\":1}".into()), mac::Decoded::Failed("no".into())];
        let uplink = AcceptUplink {
            dev_eui: dev_eui(number),
            session_epoch: session.epoch,
            confirmed: self.one_in(3),
            adr: true,
            adr_ack_req: self.one_in(50),
            ack: self.one_in(2),
            class_b: number % 3 == 1,
            f_port: Some(f_port),
            data,
            mac_commands: [&self.mac_answers(&session)[..], request].concat().into(),
            dr: session.dr,
            frequency_hz: region.uplink_channels().next().unwrap().frequency_hz,
            modulation: region.modulation(session.dr).unwrap(),
            receptions: vec![mac::Reception { snr_ddb, ..reception(1) }],
            received_at: wall(self.log.now),
            late: f_cnt < next,
            repeats: self.one_in(4).then_some(1),
            decoded: decoded.get(usize::from(self.draw(6))).cloned(),
            ..uplink(f_cnt)
        };
        self.propose(accept(uplink));
        self.send_item(number, false);
    }

    fn send_item(&mut self, number: u8, class_b_c: bool) {
        let (dev_eui, session) = (dev_eui(number), self.newest_session(number));
        let plan = PlanDownlink {
            dev_eui,
            class_b_c,
            max_payload: self.pick(&[11, 51, 242, 242]),
            uplink_f_cnt: session.uplink.last.unwrap_or(0),
            ..plan_request(session.epoch.0)
        };
        let reply = self.propose(Command::PlanDownlink(plan));
        let Some(Reply::Plan(PlanReply::Planned { item, range, a_range, .. })) = reply else {
            return;
        };
        let status = self.pick(&[Some(TxStatus::Ok), Some(TxStatus::Ok), Some(TxStatus::TooLate)]);
        let Command::RecordTxAck(record) = frames::tx_ack(0, 0, status) else { unreachable!() };
        let requeue_for = (status != Some(TxStatus::Ok) && self.one_in(2)).then_some(60);
        self.propose(Command::RecordTxAck(RecordTxAck {
            dev_eui,
            session_epoch: session.epoch,
            f_cnt_down: a_range.or(range).map_or(0, |range| range.lo),
            a_counter: a_range.is_some(),
            item_id: item.map(|item| item.item_id),
            requeue_for,
            ..record
        }));
    }

    fn step_delivery(&mut self) -> Command {
        let progress = &self.log.state.integration(HOOK).unwrap().progress;
        let (fence, next) = (progress.fence, progress.next);
        let step = match self.draw(8) {
            0 | 1 => DeliveryStep::Claim(NODE, fence + u64::from(self.draw(2))),
            2 => DeliveryStep::Skip(next),
            3 => DeliveryStep::Replay(wall(self.log.now - 600)),
            _ => return integrations::record(fence, next + u64::from(self.draw(30))),
        };
        Command::StepDelivery(HOOK, step)
    }

    pub(super) fn multicast(&mut self, command: MulticastCommand) {
        self.propose(Command::Multicast(Box::new(command)));
    }

    fn step_group(&mut self) {
        if !self.send_multicast_item(GROUP) || self.one_in(4) {
            let data = vec![1; self.draw(130).into()].into();
            let expires_at = self.one_in(3).then(|| wall(self.log.now + 60));
            let item = MulticastItem { f_port: 1, data, expires_at, lifetime: None };
            self.multicast(MulticastCommand::Enqueue(GROUP, item));
        }
    }

    /// Makes a step with the first item of a group. Returns whether there is one.
    pub(super) fn send_multicast_item(&mut self, group: Id) -> bool {
        let Some((f_cnt, _)) = self.log.state.multicast_queue(group).next() else { return false };
        let after = self.log.state.multicast_group(group).unwrap().queue.step;
        let next = match self.draw(8) {
            0 => NextStep::Turn,
            1 => NextStep::Wait,
            2 => NextStep::End(ItemEnd::Missed("busy".into())),
            _ => NextStep::End(ItemEnd::Sent),
        };
        let step = multicast::Step { after, f_cnt, sent_by: Some(reception(1).gateway), next };
        self.multicast(MulticastCommand::Step(group, step));
        true
    }

    pub(super) fn fuota(&mut self, command: FuotaCommand) {
        self.propose(Command::Fuota(Box::new(command)));
    }

    /// Starts an update of the first device, or goes on with it as its leader or as the device.
    fn update_firmware(&mut self) {
        let state = self.log.state.clone();
        let Some(deployment) = state.fuota_deployment(UPDATE) else { return self.start_update() };
        let progress = state.fuota_progress(deployment);
        if progress.phase == fuota::Phase::Completed {
            return self.fuota(FuotaCommand::Delete(UPDATE));
        }
        let step = match state.fuota_due(deployment, wall(self.log.now)) {
            None if self.send_multicast_item(UPDATE) => return,
            None => return self.answer_update(&progress),
            Some(Due::Group) => fuota::Step::CreateGroup(GroupKeys {
                mc_addr: DevAddr::from_u32(9),
                mc_key: sealed(3),
                keys: sealed(4),
                fingerprint: multicast::KeyFingerprint([self.draw(255); 32]),
            }),
            Some(Due::Keys { devices, .. }) => {
                let (dev_eui, session_cnt) = (devices[0].0, devices[0].2);
                let keys = SetupKeys { mc_key_encrypted: [5; 16], session_cnt, mic: [6; 4] };
                fuota::Step::SetKeys(vec![(dev_eui, Some(keys))])
            }
            Some(Due::Request(dev_eui)) => fuota::Step::Request(dev_eui),
            Some(Due::Fragment(_)) => fuota::Step::Fragment(Bytes::new()),
            Some(Due::EndPhase) => fuota::Step::EndPhase,
        };
        let revision = deployment.run.as_ref().unwrap().revision;
        self.fuota(FuotaCommand::Step { id: UPDATE, revision, step });
    }

    fn start_update(&mut self) {
        let settings = Settings {
            application_id: APPLICATION,
            device_profile_id: id(100 + FIRST),
            name: "v2".into(),
            dr: 5,
            unicast_max_retry_count: 5,
            fragment_size: Some(10),
            redundancy_percent: 25,
            status_request: StatusRequest::AfterFragmentEnqueue,
            payload: vec![7; 40].into(),
            on_complete_set_device_tags: [("firmware".into(), "2".into())].into(),
            ..Settings::default()
        };
        self.propose(Command::FlushQueue(dev_eui(FIRST)));
        self.fuota(FuotaCommand::Create { id: UPDATE, settings });
        self.fuota(FuotaCommand::AddDevices { id: UPDATE, dev_euis: vec![dev_eui(FIRST)] });
        self.fuota(FuotaCommand::Start(UPDATE));
    }

    /// Answers the request of the update that is due, or sends AppTimeReq.
    fn answer_update(&mut self, progress: &fuota::Progress) {
        let left = progress.session_starts_at.map(|at| at.since(wall(self.log.now)).as_secs());
        let [low, mid, high, ..] = left.unwrap_or(0).to_le_bytes();
        let (missing, asks_for_time) = (self.draw(2), self.one_in(10));
        let device = self.log.state.fuota_devices(UPDATE).next().unwrap();
        // McGroupSetupAns, FragSessionSetupAns, McClassCSessionAns and FragSessionStatusAns.
        let (f_port, data): (u8, &[u8]) = if asks_for_time {
            (PORTS[2], &[1, 0, 0, 0, 0, 0])
        } else if device.mc_group_setup_completed_at.is_none() {
            (PORTS[0], &[2, 0])
        } else if device.frag_session_setup_completed_at.is_none() {
            (PORTS[1], &[2, 0])
        } else if progress.phase == fuota::Phase::Status {
            (PORTS[1], &[1, 0, 4, 0, missing])
        } else {
            (PORTS[0], &[4, 0, low, mid, high])
        };
        self.radio_uplink(FIRST, f_port, Bytes::copy_from_slice(data));
    }
}
