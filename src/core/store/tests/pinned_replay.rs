//! Applies a long log at each released feature level, and compares the outcome with the one that
//! the released programs compute. This pins the rules that `apply` takes from `mac`, `lorawan` and
//! `mqtt`: MAC requests and answers, frame counters, topic matching, and the replicated texts.

mod level_10;
mod level_11;
mod old_proposer;

use lorawan::{Region, TxStatus};
use mac::{PlanReply, RecordTxAck};
use sha2::{Digest as _, Sha256};

use super::clients::{ack, close, message, open, subscribe};
use super::*;
use crate::audit::Caller;
use crate::raft_log::codec;
use crate::{encode_entry, encode_event_record};

/// The level, the digest of the log, and the digest of what applying it gave. A release adds its
/// level.
const PINNED: [(u32, &str, &str); 5] = [
    (2, "4e9d4ba282be6faa", "65d408b3d0335cb0"),
    (5, "673601a041e2abe6", "872d2b5d135ada6b"),
    (9, "09366dfaa88fcbcc", "b8c7214dcc50d0d5"),
    (10, "eba9e02104199145", "34acd9c5e94bf8db"),
    (11, "b5fe6665a8236d3f", "91e13994a3c38ec0"),
];
const STEPS: usize = 2_000;
const DEVICES: u8 = 8;
const FILTERS: [&str; 8] =
    ["#", "a/+", "a/b", "+/b/#", "application/#", "$share/g/a/#", "$SYS/#", "a/#/b"];
const TOPICS: [&str; 5] = ["a", "a/b", "a/b/c", "$SYS/b", "a/+"];

#[derive(Default)]
struct Replay {
    log: Log,
    rng: u64,
    entries: Vec<Vec<u8>>,
    outcome: Sha256,
}

fn dev_eui(number: u8) -> DevEui {
    DevEui::from_be_bytes([number; 8])
}

/// Devices 0 to 3 join, and the others are activated. The regions and versions alternate.
fn mac_profile_of(number: u8) -> MacProfile {
    let is_eu = number.is_multiple_of(2);
    MacProfile {
        region: if is_eu { "EU868" } else { "US915" }.into(),
        mac_version: [MacVersion::V1_0_3, MacVersion::V1_0_4][usize::from(number / 2 % 2)],
        supports_otaa: number < 4,
        channels: (!is_eu).then(|| (8..16).chain([65]).collect()),
        extra_channels_hz: if is_eu { vec![867_100_000, 867_300_000] } else { Vec::new() },
        status_requests_per_day: 4,
        confirmed_timeout_s: 60,
        ..mac_profile()
    }
}

impl Replay {
    /// A number below `end`, from Knuth's MMIX generator.
    fn draw(&mut self, end: u8) -> u8 {
        self.rng = self.rng.wrapping_mul(6_364_136_223_846_793_005);
        self.rng = self.rng.wrapping_add(1_442_695_040_888_963_407);
        u8::try_from((self.rng >> 33) % u64::from(end)).unwrap()
    }

    fn one_in(&mut self, count: u8) -> bool {
        self.draw(count) == 0
    }

    fn pick<T: Copy>(&mut self, all: &[T]) -> T {
        all[usize::from(self.draw(all.len().try_into().unwrap()))]
    }

    /// Applies `command` as a node would propose it, if the level allows it.
    fn propose(&mut self, command: Command) -> Option<Reply> {
        self.propose_for(None, command)
    }

    fn propose_for(&mut self, caller: Option<Caller>, command: Command) -> Option<Reply> {
        let seconds = if self.one_in(200) { 90_000 } else { u32::from(self.draw(20)) };
        let log = &mut self.log;
        let command = old_proposer::as_proposed_at(log.state.feature_level(), command)?;
        (log.index, log.now) = (log.index + 1, log.now + i64::from(seconds));
        let proposals =
            vec![Proposal { request: log.request(), command, caller: caller.map(Box::new) }];
        let elapsed_micros = u64::from(seconds) * 1_000_000;
        let entry = Entry { wall: wall(log.now), elapsed_micros, proposals };
        self.entries.push(encode_entry(&entry).unwrap());
        let mut applied = log.state.apply(log.index, &entry).unwrap();
        let mut bytes: Vec<u8> = applied.events.iter().flat_map(encode_event_record).collect();
        codec::write(&applied.replies, &mut bytes);
        self.outcome.update(bytes);
        if log.index.is_multiple_of(250) {
            self.outcome.update(log.state.state_hash());
        }
        applied.replies.pop().map(|(_, reply)| reply)
    }

    fn new(level: u32) -> Self {
        let mut replay = Self::default();
        replay.propose(Command::Bootstrap {
            cluster_id: id(9),
            cluster_name: "replay".into(),
            node: NODE,
            admin: user(ADMIN, "admin"),
            tenant: tenant(TENANT, "one"),
            initial_members: Vec::new(),
            feature_level: (level != 2).then_some(level),
        });
        replay.propose(Command::PutApplication(create(application(APPLICATION, TENANT, "app"))));
        replay.propose(Command::PutMqttAccount(create(account("all", MqttScope::All))));
        replay.propose(Command::PutMqttAccount(create(account("own", MqttScope::Tenant(TENANT)))));
        replay.propose(Command::PutGateway(Box::new(create(registry::gateway(1, TENANT)))));
        for number in 0..DEVICES {
            replay.put_profile(number, mac_profile_of(number));
            let (dev_eui, device_profile_id) = (dev_eui(number), id(100 + number));
            let device =
                Device { device_profile_id, skip_f_cnt_check: number > 5, ..device(dev_eui) };
            replay.propose(Command::PutDevice(Box::new(create(device))));
            replay.activate(number);
        }
        replay
    }

    fn new_dev_nonce(&self) -> u16 {
        (self.log.index & 0xFFFF).try_into().unwrap()
    }

    fn put_profile(&mut self, number: u8, mac: MacProfile) {
        let flush_queue_on_activate = self.one_in(2);
        let profile = profile(id(100 + number), Some(TENANT), &number.to_string());
        let value = DeviceProfile { mac, flush_queue_on_activate, ..profile };
        self.propose(Command::PutDeviceProfile(Put { must_exist: None, value }));
    }

    fn activate(&mut self, number: u8) {
        let (dev_eui, mac) = (dev_eui(number), mac_profile_of(number));
        let (dev_addr, mac_version) = (DevAddr::from_u32(number.into()), mac.mac_version);
        if !mac.supports_otaa {
            let activation = AbpActivation { dev_addr, mac_version, ..abp_activation() };
            let session = Box::new(activate_abp(activation, &mac).unwrap());
            self.propose(Command::Activate { dev_eui, session });
            return;
        }
        let (must_exist, nwk_key) = (Some(false), sealed(9));
        self.propose(Command::SetDeviceKeys {
            dev_eui,
            must_exist,
            nwk_key,
            app_key: None,
            gen_app_key: None,
        });
        let keys = self.log.state.device(dev_eui).unwrap().keys.as_ref().unwrap();
        let next = self.log.state.committed_join_nonce(keys.next_join_nonce).0;
        let dev_nonce = if self.one_in(3) { 20 } else { self.new_dev_nonce() };
        let rx2_dr = mac.region_table().unwrap().rx2_dr;
        let join =
            AcceptJoin { dev_eui, dev_addr, mac_version, rx2_dr, dr: 0, ..join(dev_nonce, next) };
        self.propose(Command::AcceptJoin(Box::new(join)));
    }

    /// What a device answers to the pending requests. Source: LoRaWAN 1.0.4 §5.
    fn mac_answers(&mut self, session: &DeviceSession) -> Bytes {
        let mut answers = Vec::new();
        for request in &session.pending {
            let status = if self.one_in(5) { self.draw(8) } else { 7 };
            answers.extend(match request.cid {
                _ if self.one_in(5) => Vec::new(),
                0x03 => [0x03, status].repeat(request.bytes.len() / 5),
                0x05 => vec![0x05, status],
                0x06 => vec![0x06, self.draw(255), self.draw(64)],
                0x07 => [0x07, status & 3].repeat(request.bytes.len() / 6),
                cid => vec![cid],
            });
        }
        answers.into()
    }

    fn uplink(&mut self, number: u8) {
        let (dev_eui, mac) = (dev_eui(number), mac_profile_of(number));
        let device = self.log.state.device(dev_eui).unwrap();
        let session = device.sessions.pending().or(device.sessions.current());
        let Some(session) = session.cloned() else { return self.activate(number) };
        let region = mac.region_table().unwrap();
        let channels: Vec<_> = region.uplink_channels().take(16).collect();
        let next = session.uplink.last.map_or(0, |last| last + 1);
        let f_cnt = match self.draw(40) {
            0 => 0,
            1 | 2 => next.saturating_sub(1),
            3 | 4 => next.saturating_sub(3),
            5..9 => next + 3,
            _ => next,
        };
        let snr_ddb = i16::from(self.draw(120)) + i16::from(number) * 25 - 180;
        let uplink = AcceptUplink {
            dev_eui,
            session_epoch: session.epoch,
            received_by: Some(NodeId(self.pick(&[1, 1, 1, 2]))),
            confirmed: self.one_in(3),
            adr: number != 7,
            adr_ack_req: self.one_in(50),
            ack: self.one_in(2),
            mac_commands: self.mac_answers(&session),
            dr: session.dr,
            frequency_hz: self.pick(&channels).frequency_hz,
            modulation: region.modulation(session.dr).unwrap(),
            receptions: vec![mac::Reception { snr_ddb, ..reception(1) }],
            received_at: wall(self.log.now),
            f_cnt_reset: f_cnt == 0 && self.one_in(2),
            late: f_cnt < next && self.one_in(2),
            ..uplink(f_cnt)
        };
        self.propose(accept(uplink));
        self.downlink(dev_eui, &session, region, f_cnt);
    }

    fn downlink(&mut self, dev_eui: DevEui, session: &DeviceSession, region: &Region, f_cnt: u32) {
        let (session_epoch, max_payload) = (session.epoch, self.pick(&[11, 51, 242]));
        let next_f_cnt =
            session.n_f_cnt_down.range.map(|range| range.hi.min(range.lo + f_cnt % 20));
        let plan = PlanDownlink {
            dev_eui,
            next_f_cnt,
            max_payload,
            uplink_f_cnt: f_cnt,
            ..plan_request(session_epoch.0)
        };
        let reply = self.propose(Command::PlanDownlink(plan));
        let Some(Reply::Plan(PlanReply::Planned { item, range, .. })) = reply else { return };
        let status =
            self.pick(&[Some(TxStatus::Ok), Some(TxStatus::Ok), Some(TxStatus::TooLate), None]);
        let Command::RecordTxAck(record) = frames::tx_ack(0, 0, status) else { unreachable!() };
        self.propose(Command::RecordTxAck(RecordTxAck {
            dev_eui,
            session_epoch,
            f_cnt_down: range.map_or(0, |range| range.lo),
            item_id: item.map(|item| item.item_id),
            frequency_hz: region.rx2_frequency_hz,
            ..record
        }));
    }

    fn mqtt(&mut self) {
        let client = self.pick(&["a", "b", "c", "publisher"]);
        let session = self.log.state.client_session(client);
        let fence = session.map_or(0, |session| session.fence);
        let queued: Vec<u64> = session.iter().flat_map(|one| one.queue.keys().copied()).collect();
        let command = match self.draw(12) {
            0 | 1 => open(client, self.pick(&["all", "own"]), self.one_in(4), 3_600, 1),
            2 => close(client, fence, self.one_in(4)),
            3..6 => subscribe(client, fence, self.pick(&FILTERS), self.draw(3)),
            6 => ack(client, fence, &queued),
            7 => groups::set_will(self.draw(3).into(), 0, self.one_in(2)),
            8 => groups::publish_will(self.draw(3).into()),
            _ => {
                let (topic, payload) = (self.pick(&TOPICS), self.pick(&["", "x"]).as_bytes());
                Command::PublishMessage(message(topic, payload, self.draw(3), self.one_in(2)))
            }
        };
        self.propose(command);
    }

    fn step(&mut self) {
        let (number, node) = (self.draw(DEVICES), NODE);
        let (dev_eui, index) = (dev_eui(number), self.log.index);
        let command = match self.draw(200) {
            0..130 => return self.uplink(number),
            130..175 => return self.mqtt(),
            175 | 176 => return self.activate(number),
            177 | 178 => {
                let (rx1_delay_s, rx1_dr_offset) = (1 + self.draw(5), self.draw(3));
                let mac = MacProfile { rx1_delay_s, rx1_dr_offset, ..mac_profile_of(number) };
                return self.put_profile(number, mac);
            }
            179 => Command::Boot { node, boot: index, feature_level: 9, identity: None },
            180 => Command::SkipFCnts(wall(self.log.now - 600)),
            181 => Command::Settled { node, index },
            182 => Command::FlushQueue(dev_eui),
            _ => {
                let item = item(self.draw(255), self.one_in(2), self.draw(60).into());
                Command::Enqueue { dev_eui, item }
            }
        };
        self.propose(command);
    }

    /// Runs the steps of all levels up to the cluster's own.
    fn run(&mut self) {
        let level = self.log.state.feature_level();
        (0..STEPS).for_each(|_| self.step());
        if level >= 10 {
            self.set_up_level_10();
            (0..2 * STEPS).for_each(|_| self.step_of_level_10());
        }
        if level >= 11 {
            self.set_up_level_11();
            (0..5 * STEPS).for_each(|_| self.step_of_level_11());
        }
        self.outcome.update(self.log.state.state_hash());
    }

    fn raise(&mut self, feature_level: u32) {
        let boot = self.log.index;
        self.propose(Command::Boot { node: NODE, boot, feature_level, identity: None });
        assert_eq!(self.propose(Command::RaiseFeatureLevel(feature_level)), Some(Reply::Done));
    }
}

/// Returns the encoded log of a cluster at a released level.
pub(super) fn entries_at(level: u32) -> Vec<Vec<u8>> {
    let mut replay = Replay::new(level);
    replay.run();
    replay.entries
}

/// Replays a cluster that rises through `levels`, and compares the digests of log and outcome.
fn check(levels: &[u32], pinned: [&str; 2]) {
    let mut replay = Replay::new(levels[0]);
    replay.run();
    for level in &levels[1..] {
        replay.raise(*level);
        replay.run();
    }
    let entries = Sha256::new_with_prefix(replay.entries.concat());
    let digests = [entries, replay.outcome].map(|hash| hex::encode(&hash.finalize()[..8]));
    assert_eq!(
        digests, pinned,
        "levels {levels:?}: a new rule needs a `Feature`. Pin anew only after a change to this \
         script or its fixtures, in a commit that changes nothing else"
    );
}

#[test]
fn a_released_level_is_applied_as_it_was_released() {
    for (level, entries, outcome) in PINNED {
        check(&[level], [entries, outcome]);
    }
}

#[test]
fn a_log_that_rises_through_every_release_is_applied_as_it_was_released() {
    check(&[2, 9, 10, 11], ["cdda5c3197256ec2", "23dfc6295f6ca9ee"]);
}

#[test]
fn a_log_that_rises_in_one_step_is_applied_as_it_was_released() {
    check(&[2, 11], ["c0b5768bebc5f44b", "780d8e2918427784"]);
}
