//! Joins, uplinks and downlinks at level 11: with and without a quorum, late, twice and relayed.

use lorawan::{Location, NetId, RxExtras};
use mac::{
    AckedItem, AssignedItem, Decoded, JoinServerContext, LocalAttempt, LocalItem, LocalQueue,
    LocalState, OutsideJoin, Reception,
};

use super::*;
use crate::Lifetime;
use crate::held_events::LateDecode;
use crate::model::LocalJoin;
use crate::tests::frames::tx_ack;

impl Replay {
    pub(super) fn step_frames(&mut self, number: u8) {
        let dev_eui = dev_eui(number);
        let command = match self.draw(200) {
            0..125 => return self.any_uplink(number),
            125..131 => return self.begin_session(number),
            131 => return (0..12).for_each(|_| self.begin_session(number)),
            132..138 => return self.join_locally(number),
            138..150 => self.local_queue(number),
            150..160 => self.late_decodes(),
            160..162 => Command::ReserveRanges(self.pick(&[NODE, CUT_OFF]), vec![dev_eui]),
            162..165 => Command::CancelItem { dev_eui, item_id: self.item_id(number) },
            165 => Command::FlushQueue(dev_eui),
            166 => Command::FlushDevNonces(dev_eui),
            167 => Command::Deactivate(dev_eui),
            168 => Command::ForceRejoin(dev_eui, mac::ForceRejoin::default()),
            169 => return (0..40).for_each(|_| self.enqueue_any(number)),
            170..176 => return self.any_downlink(number, true),
            _ => return self.enqueue_any(number),
        };
        self.propose(command);
    }

    pub(super) fn begin_session(&mut self, number: u8) {
        let mac = self.mac(number);
        if !mac.supports_otaa {
            let (dev_addr, mac_version) = (DevAddr::from_u32(number.into()), mac.mac_version);
            let activation = AbpActivation { dev_addr, mac_version, ..abp_activation() };
            let session = Box::new(activate_abp(activation, &mac).unwrap());
            self.propose(Command::Activate { dev_eui: dev_eui(number), session });
            return;
        }
        let context = JoinServerContext { session_key_id: vec![self.draw(9)], app_s_key: None };
        let context = self.one_in(2).then(|| Box::new(context));
        let outside = (number == WITHOUT_KEYS).then_some(OutsideJoin { context });
        let join = AcceptJoin { outside, ..self.join_request(number) };
        self.propose(Command::AcceptJoin(Box::new(join)));
    }

    fn join_request(&mut self, number: u8) -> AcceptJoin {
        let state = &self.log.state;
        let keys = state.device(dev_eui(number)).unwrap().keys.as_ref();
        let join_nonce = keys.map_or(0, |keys| state.committed_join_nonce(keys.next_join_nonce).0);
        let dev_nonce = if self.one_in(8) { 20 } else { self.new_dev_nonce() };
        AcceptJoin {
            dev_eui: dev_eui(number),
            dev_addr: DevAddr::from_u32(number.into()),
            mac_version: self.mac(number).mac_version,
            keys: sealed(self.draw(255)),
            receptions: self.receptions(self.log.now),
            received_at: wall(self.log.now),
            ..join(dev_nonce, join_nonce)
        }
    }

    fn join_locally(&mut self, number: u8) {
        let request = self.join_request(number);
        let join = AcceptJoin {
            owner: if self.one_in(8) { NodeId(9) } else { CUT_OFF },
            expected_join_nonce: JoinNonce(request.expected_join_nonce.0 + 2),
            received_at: self.ago(200),
            ..request
        };
        let nwk_key = sealed(self.pick(&[9, 9, 9, 9, 5]));
        let other_key = self.one_in(2).then(|| sealed(9));
        let device = self.log.state.device(dev_eui(number)).unwrap();
        let (after, registered_at) = (device.sessions.last_epoch(), device.created_at);
        let boot = self.log.state.member(CUT_OFF).map_or(0, |member| member.boot);
        let local =
            LocalJoin { join, after, registered_at, boot, nwk_key, other_key, a_range: None };
        for _ in 0..=self.draw(2) {
            self.propose(Command::AcceptLocalJoin(Box::new(local.clone())));
        }
    }

    /// Mostly the newest session of the device, and otherwise any.
    fn any_session(&mut self, number: u8) -> Option<DeviceSession> {
        let device = self.log.state.device(dev_eui(number)).unwrap();
        let newest = device.sessions.unused().or(device.sessions.current()).cloned();
        let sessions: Vec<_> = device.sessions.iter().cloned().collect();
        sessions.get(usize::from(self.draw(16))).cloned().or(newest)
    }

    /// One or two gateways, of which the first has a clock that is right.
    fn receptions(&mut self, heard_s: i64) -> Vec<Reception> {
        let extras = RxExtras {
            fine_gps_nanos: Some(7),
            location: self.one_in(2).then_some(Location { latitude: 1.5, ..Location::default() }),
            metadata: [("mast".into(), "north".into())].into(),
            partner: self.one_in(4).then_some(NetId::from_be_bytes([0, 0, 1])),
            ..RxExtras::default()
        };
        let first = Reception {
            ns_time: wall(self.log.now),
            gw_time: Some(wall(heard_s)),
            tmst: (heard_s * 1_000_000).rem_euclid(1 << 32).try_into().unwrap(),
            snr_ddb: i16::from(self.draw(200)) - 100,
            ..reception(1)
        };
        let second = Reception { extras: Some(Box::new(extras)), ..reception(2) };
        [first, second].into_iter().take(1 + usize::from(self.draw(2))).collect()
    }

    fn decoded(&mut self) -> Decoded {
        match self.draw(5) {
            0 => Decoded::Failed("no such sensor".into()),
            _ => Decoded::Object(format!(r#"{{"t":{}.5,"door":{{"open":true}}}}"#, self.draw(40))),
        }
    }

    fn any_uplink(&mut self, number: u8) {
        let Some(session) = self.any_session(number) else { return self.begin_session(number) };
        let region = self.mac(number).region_table().unwrap();
        let next = session.uplink.last.map_or(0, |last| last + 1);
        let f_cnt = match self.draw(20) {
            0 => 0,
            1..5 => next.saturating_sub(1 + u32::from(self.draw(6))),
            5..8 => next + 4,
            _ => next,
        };
        let late = self.one_in(if f_cnt < next { 2 } else { 10 });
        let heard_s = self.log.now - if late { i64::from(self.draw(250)) * 4 } else { 0 };
        // Nothing, LinkCheckReq, DeviceModeInd, RekeyInd and NotifyNewEndDeviceReq.
        let requests: [&[u8]; 7] =
            [&[], &[], &[], &[0x02], &[0x20, 2], &[0x0B, 1], &[0x46, 1, 2, 3, 4, 5, 6]];
        let request = self.pick(&requests);
        let answers = if number == ABP { Bytes::new() } else { self.mac_answers(&session) };
        let dr = if number == CLASS_C || self.one_in(10) { self.draw(3) } else { session.dr };
        let awaits_codec = self.one_in(8);
        let acked = AckedItem { item_id: self.item_id(number).0, f_cnt_down: f_cnt };
        let plain = uplink(f_cnt);
        let uplink = AcceptUplink {
            dev_eui: dev_eui(number),
            session_epoch: if self.one_in(30) { SessionEpoch(1) } else { session.epoch },
            digest: if self.one_in(3) { Digest([self.draw(255); 16]) } else { plain.digest },
            owner: self.pick(&[NODE, NODE, NODE, CUT_OFF]),
            received_by: Some(self.pick(&[NODE, NODE, CUT_OFF])),
            confirmed: self.one_in(3),
            adr: true,
            adr_ack_req: self.one_in(20),
            ack: self.one_in(2),
            acked_item: self.one_in(10).then_some(acked),
            mac_commands: [&answers[..], request].concat().into(),
            dr,
            modulation: region.modulation(dr).unwrap(),
            receptions: self.receptions(heard_s),
            received_at: wall(if self.one_in(4) { self.log.now } else { heard_s }),
            f_cnt_reset: f_cnt == 0 && self.one_in(2),
            late,
            decoded: (!awaits_codec).then(|| self.decoded()),
            awaits_codec,
            ..plain
        };
        self.propose(accept(uplink));
        if !self.one_in(4) {
            self.any_downlink(number, false);
        }
    }

    fn late_decodes(&mut self) -> Command {
        let held = self.log.state.held_events(core::ops::Bound::Unbounded);
        let mut answers = Vec::new();
        for (key, id) in held.map(|(key, event)| (key, event.record.id)).collect::<Vec<_>>() {
            if !self.one_in(4) {
                answers.push(LateDecode { key, id, decoded: self.decoded() });
            }
        }
        Command::FinishDecodes(answers)
    }

    /// Mostly a new ID, and otherwise that of an item in the device's queue.
    fn item_id(&mut self, number: u8) -> Id {
        let (place, new) = (self.draw(6), id(self.draw(255)));
        let queue = &self.log.state.device(dev_eui(number)).unwrap().queue;
        queue.get(usize::from(place)).filter(|_| place < 2).map_or(new, |item| item.id)
    }

    fn enqueue_any(&mut self, number: u8) {
        let bytes = self.pick(&[1, 1, 1, 5, 5, 20, 60, 250]);
        let item = QueueItem {
            id: self.item_id(number),
            f_port: self.pick(&[10, 10, 10, 10, 11, 11, 12, 224]),
            encrypted_f_cnt: self.one_in(8).then(|| self.draw(4).into()),
            expires_at: self.one_in(8).then(|| wall(self.log.now + 100)),
            lifetime: self.one_in(4).then(|| Lifetime::from_secs(600)),
            ..item(1, self.one_in(2), bytes)
        };
        self.propose(Command::Enqueue { dev_eui: dev_eui(number), item });
    }

    fn any_tx_ack(&mut self, number: u8, session_epoch: SessionEpoch) -> RecordTxAck {
        let failures = [TxStatus::TooLate, TxStatus::QueueFull, TxStatus::DutyCycleOverflow];
        let status = match self.draw(8) {
            0 => None,
            1 | 2 => Some(self.pick(&failures)),
            _ => Some(TxStatus::Ok),
        };
        let Command::RecordTxAck(record) = tx_ack(0, 0, status) else { unreachable!() };
        let requeue_for = (status != Some(TxStatus::Ok) && self.one_in(2)).then_some(60);
        RecordTxAck { dev_eui: dev_eui(number), session_epoch, requeue_for, ..record }
    }

    fn any_downlink(&mut self, number: u8, class_b_c: bool) {
        let device = self.log.state.device(dev_eui(number)).unwrap();
        let Some(session) = device.sessions.current().cloned() else { return };
        let plan = PlanDownlink {
            dev_eui: dev_eui(number),
            owner: self.pick(&[NODE, NODE, NODE, CUT_OFF]),
            next_f_cnt: session.n_f_cnt_down.range.map(|range| range.lo).filter(|_| self.one_in(2)),
            max_payload: self.pick(&[11, 51, 51, 242]),
            uplink_f_cnt: session.uplink.last.unwrap_or(0),
            class_b_c,
            ..plan_request(session.epoch.0)
        };
        let reply = self.propose(Command::PlanDownlink(plan));
        let Some(Reply::Plan(PlanReply::Planned { item, range, a_range, .. })) = reply else {
            return;
        };
        let record = RecordTxAck {
            f_cnt_down: a_range.or(range).map_or(0, |range| range.lo),
            a_counter: a_range.is_some(),
            item_id: item.map(|item| item.item_id),
            ..self.any_tx_ack(number, session.epoch)
        };
        if !self.one_in(10) {
            self.propose(Command::RecordTxAck(record));
        }
    }

    fn local_item(&mut self, number: u8) -> LocalItem {
        use LocalState as S;
        let unfinished = self.pick(&[S::Queued, S::Queued, S::InFlight]);
        let finished =
            self.pick(&[S::Finished, S::Acknowledged, S::Expired, S::TooLarge, S::Rejoined]);
        let state = self.pick(&[unfinished, finished]);
        let epoch = self.any_session(number).map_or(SessionEpoch(1), |session| session.epoch);
        let (item_id, f_cnt_down, at) =
            (self.item_id(number).0, self.draw(99).into(), self.ago(99));
        let report =
            RecordTxAck { item_id: Some(item_id), f_cnt_down, ..self.any_tx_ack(number, epoch) };
        let report = self.one_in(2).then_some(report);
        let attempt = LocalAttempt { epoch, f_cnt_down, after_f_cnt: None, at, report };
        let content = AssignedItem {
            item_id,
            f_port: self.pick(&[10, 11, 13]),
            confirmed: self.one_in(2),
            data: Bytes::from_static(&[4]),
            encrypted_f_cnt: None,
        };
        let attempts = Vec::from_iter((state != S::Queued).then_some(attempt));
        LocalItem { content, created_at: at, expires_at: None, state, attempts }
    }

    fn local_queue(&mut self, number: u8) -> Command {
        let created_at = self.log.state.device(dev_eui(number)).unwrap().created_at;
        let count = self.pick(&[0, 1, 1, 2, 3, 20]);
        Command::AcceptLocalQueue(Box::new(LocalQueue {
            id: RequestId([self.draw(255); 16]),
            dev_eui: dev_eui(number),
            number: self.draw(3).into(),
            registered_at: if self.one_in(10) { wall(0) } else { created_at },
            items: (0..count).map(|_| self.local_item(number)).collect(),
            flushed_at: self.one_in(6).then(|| self.ago(99)),
            is_frozen: !self.one_in(4),
            messages: Vec::new(),
        }))
    }
}
