//! The test fixture for the MAC state machine. It simulates devices, a Raft log that commits
//! instantly, and gateways whose responses each test can script.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use clock::{Duration, Instant, Now, WallTime};
use lorawan::{
    CrcStatus, DataMessage, DevAddr, DevEui, DevNonce, Direction, Downlink, FCtrl, GatewayEui,
    JoinEui, JoinNonce, Key, MacCommand as _, MicContext, Modulation, NetId, TxAck, TxStatus,
    Uplink, UplinkMacCommand,
};

use super::super::{
    Devices, Effect, FCntWrite, FrameId, FrameOutcome, FrameTrace, GatewayView, JoinView, LinkView,
    LocalJoinView, LogEvent, Mac, MacConfig, Milestone, Owner, SessionView, UplinkError,
};
use crate::Arrival;
use crate::fixtures::{DEV_ADDR, DEV_EUI, OWNER, case_keys, lora, profile, sealed, session};
use crate::transition::{
    Confirmation, DeviceStatus, DiscardReason, GapHorizon, ItemOutcome, ItemState, QueueItem,
    accept_uplink, activate_join, apply_mac_answers, assign, confirm, fill_gap, forget_last,
    install, note_gap, plan, record_tx_ack, void_ranges,
};
use crate::{
    AcceptJoin, AcceptUplink, DeviceSession, JoinReply, MacProfile, NodeId, PlanDownlink,
    PlanReply, RecordTxAck, Sealed, SessionEpoch, SessionKeys, UplinkReply,
};

pub(super) const GATEWAY: GatewayEui = GatewayEui::from_be_bytes([1, 2, 3, 4, 5, 6, 7, 8]);
pub(super) const SECOND: GatewayEui = GatewayEui::from_be_bytes([2, 2, 3, 4, 5, 6, 7, 8]);
/// Skipped uplinks are awaited for as long as a test lasts.
pub(super) const HORIZON: GapHorizon = GapHorizon {
    index: 1,
    settled: 0,
    clock_s: 0,
    late_max_s: 86_400,
    may_repeat: false,
    has_local_joins: true,
    keeps_backlogs: true,
};
/// The simulated wall-clock time at the start of each test, in seconds since the Unix epoch.
const WALL_ORIGIN_SECS: i64 = 1_790_000_000;

#[derive(Clone, Debug)]
pub(super) struct Item {
    pub(super) id: u8,
    pub(super) f_port: u8,
    pub(super) confirmed: bool,
    pub(super) data: Bytes,
    pub(super) state: ItemState,
}

#[derive(Debug)]
pub(super) struct Device {
    pub(super) session: Option<DeviceSession>,
    pub(super) profile: MacProfile,
    pub(super) skip_f_cnt_check: bool,
    pub(super) is_disabled: bool,
    pub(super) join_eui: Option<JoinEui>,
    pub(super) root: Option<Key>,
    pub(super) next_join_nonce: JoinNonce,
    pub(super) nonces: BTreeSet<(JoinEui, DevNonce)>,
    pub(super) queue: Vec<Item>,
    pub(super) last_owner: Option<NodeId>,
}

/// A mock of this node's copy of the replicated state.
#[derive(Debug, Default)]
pub(super) struct State {
    pub(super) devices: BTreeMap<DevEui, Device>,
    /// The registered gateways, each with a flag that says whether the gateway is reachable for
    /// downlinks.
    pub(super) gateways: BTreeMap<GatewayEui, bool>,
    /// If set, this peer is the owner of every device in the test. If `None`, the node under test
    /// handles all devices itself.
    pub(super) owner: Option<NodeId>,
    /// The other nodes that this node can reach.
    pub(super) within_reach: BTreeSet<NodeId>,
    /// The node that stores backup copies of this node's buffered uplinks.
    pub(super) replica: Option<NodeId>,
    /// Whether this node's storage is in memory.
    pub(super) is_in_memory: bool,
    pub(super) keeps_duty_cycle: bool,
    pub(super) link: Option<LinkView>,
    pub(super) has_codec: bool,
    pub(super) has_join_server: bool,
    pub(super) local_join: Option<LocalJoinView>,
    pub(super) local_f_cnts: Vec<(u32, bool)>,
    pub(super) misses_member: bool,
    pub(super) is_on_this_side: bool,
    pub(super) prefixes: Vec<crate::DevAddrPrefix>,
    /// Whether the gateways that are not in `gateways` are heard. They have no path.
    pub(super) hears_foreign: bool,
    /// The cluster's monotonic time. All gaps are of second 0.
    pub(super) clock_s: u32,
}

impl Devices for State {
    fn dev_addr_prefixes(&self, _: DevEui) -> &[crate::DevAddrPrefix] {
        &self.prefixes
    }

    fn prefix_of(&self, dev_addr: DevAddr) -> Option<crate::DevAddrPrefix> {
        self.prefixes.iter().copied().find(|prefix| prefix.contains(dev_addr))
    }

    fn is_foreign(&self, gateway: GatewayEui) -> bool {
        self.hears_foreign && !self.gateways.contains_key(&gateway)
    }

    fn has_local_downlinks(&self, _: DevEui) -> bool {
        !self.local_f_cnts.is_empty()
    }

    fn local_f_cnts(&self, _: DevEui, _: SessionEpoch) -> Vec<(u32, bool)> {
        self.local_f_cnts.clone()
    }

    fn is_on_this_side(&self, _: DevEui) -> bool {
        self.is_on_this_side
    }

    fn local_join(&self, _: DevEui) -> Option<LocalJoinView> {
        self.local_join
    }

    fn gap_horizon(&self) -> GapHorizon {
        GapHorizon { clock_s: self.clock_s, ..HORIZON }
    }

    fn sessions(&self, dev_addr: DevAddr) -> Vec<SessionView<'_>> {
        let all = self.devices.iter().filter_map(|(dev_eui, device)| device.view(*dev_eui));
        all.filter(|view| view.session.dev_addr == dev_addr).collect()
    }

    fn session(&self, dev_eui: DevEui, epoch: SessionEpoch) -> Option<SessionView<'_>> {
        let view = self.devices.get(&dev_eui)?.view(dev_eui)?;
        (view.session.epoch == epoch).then_some(view)
    }

    fn keys(&self, _: DevEui, session: &DeviceSession) -> Option<SessionKeys> {
        SessionKeys::from_bytes(&session.keys.bytes).ok()
    }

    fn seal(&self, _: DevEui, keys: &SessionKeys, nonce: [u8; 24]) -> Option<Sealed> {
        Some(sealed(keys, nonce))
    }

    fn join(&self, dev_eui: DevEui) -> Option<JoinView<'_>> {
        self.devices.get(&dev_eui).map(|device| JoinView {
            app_key: None,
            last_join_eui: None,
            rj_count1: None,
            profile: &device.profile,
            is_disabled: device.is_disabled,
            join_eui: device.join_eui,
            nwk_key: device.root.clone(),
            next_join_nonce: device.next_join_nonce,
        })
    }

    fn is_nonce_used(&self, dev_eui: DevEui, join_eui: JoinEui, nonce: DevNonce) -> bool {
        self.devices[&dev_eui].nonces.contains(&(join_eui, nonce))
    }

    fn is_dev_addr_taken(&self, dev_addr: DevAddr) -> bool {
        !self.sessions(dev_addr).is_empty()
    }

    fn queue(&self, dev_eui: DevEui) -> Vec<QueueItem<'_>> {
        self.devices[&dev_eui].items()
    }

    fn gateway(&self, gateway: GatewayEui) -> Option<GatewayView> {
        let has_path = self.gateways.get(&gateway).or(self.hears_foreign.then_some(&false));
        has_path.map(|has_path| GatewayView {
            has_path: *has_path,
            keeps_duty_cycle: self.keeps_duty_cycle,
            link: self.link,
        })
    }

    fn owner(&self, _: DevEui) -> Owner {
        let owner = self.owner.filter(|owner| self.within_reach.contains(owner));
        owner.map_or(Owner::Local, Owner::Remote)
    }

    fn is_reachable(&self, node: NodeId) -> bool {
        self.within_reach.contains(&node)
    }

    fn misses_member(&self) -> bool {
        self.misses_member
    }

    fn has_codec(&self, _: DevEui) -> bool {
        self.has_codec
    }

    fn has_join_server(&self, _: DevEui, _: JoinEui) -> bool {
        self.has_join_server
    }

    fn has_disk(&self) -> bool {
        !self.is_in_memory
    }

    fn replica(&self, _: DevEui) -> Option<NodeId> {
        self.replica
    }

    fn pull_age(&self, gateway: GatewayEui) -> Option<Duration> {
        let has_path = self.gateways.get(&gateway)?;
        Some(Duration::from_secs(if *has_path { 1 } else { 12 }))
    }
}

impl Device {
    fn view(&self, dev_eui: DevEui) -> Option<SessionView<'_>> {
        Some(SessionView {
            dev_eui,
            session: self.session.as_ref()?,
            profile: &self.profile,
            skip_f_cnt_check: self.skip_f_cnt_check,
            is_disabled: self.is_disabled,
        })
    }

    fn items(&self) -> Vec<QueueItem<'_>> {
        let items = self.queue.iter().map(|item| QueueItem {
            id: [item.id; 16],
            f_port: item.f_port,
            confirmed: item.confirmed,
            data: &item.data,
            encrypted_f_cnt: None,
            expires_at: None,
            state: item.state,
            timeouts: 0,
            too_long_since: None,
        });
        items.collect()
    }
}

/// Records everything that the state machine has emitted (proposals, downlinks and reports), and
/// the results that the mock Raft log produced.
#[derive(Debug, Default)]
pub(super) struct Seen {
    pub(super) accepts: Vec<AcceptUplink>,
    pub(super) decodes: Vec<FrameId>,
    pub(super) accepted: Vec<AcceptUplink>,
    pub(super) joins: Vec<AcceptJoin>,
    pub(super) asked: Vec<(crate::RequestId, backend_interfaces::JoinReq)>,
    pub(super) plans: Vec<PlanDownlink>,
    pub(super) sent: Vec<(u64, Downlink)>,
    pub(super) f_cnt_writes: Vec<FCntWrite>,
    pub(super) records: Vec<RecordTxAck>,
    pub(super) outcomes: Vec<FrameOutcome>,
    pub(super) traces: Vec<FrameTrace>,
    pub(super) logs: Vec<LogEvent>,
    pub(super) statuses: Vec<DeviceStatus>,
    pub(super) confirmations: Vec<Confirmation>,
    pub(super) discarded: Vec<DiscardReason>,
    pub(super) forwarded: Vec<(NodeId, Uplink)>,
    pub(super) steps: Vec<(Milestone, Duration)>,
    pub(super) buffered: Vec<FrameId>,
    pub(super) forgotten: Vec<(FrameId, Option<bool>)>,
    pub(super) announced: Vec<FrameId>,
}

#[derive(Debug)]
pub(super) struct World {
    pub(super) mac: Mac,
    pub(super) state: State,
    pub(super) seen: Seen,
    /// The replies that the mock gateways will give to the next downlink requests, in order. `None`
    /// means that the gateway does not respond. When no scripted replies are left, the mock
    /// gateways accept every downlink by default.
    pub(super) acks: VecDeque<Option<TxStatus>>,
    /// Time that a packet forwarder takes to answer a PULL_RESP.
    pub(super) ack_after: Duration,
    /// Whether the mock Raft log is currently unavailable, so that new proposals stay pending.
    pub(super) no_quorum: bool,
    /// Whether the mock disk is stalled, so that writes of buffered uplinks never complete.
    pub(super) disk_stalled: bool,
    pub(super) pending: Vec<Effect>,
    pub(super) now_micros: u64,
    /// Time at which the gateways' `tmst` counters were last reset to 0, in microseconds.
    pub(super) counters_began: u64,
    /// What the gateways report with each frame.
    pub(super) gps_time: Option<clock::GpsTime>,
    pending_acks: Vec<(u64, TxAck)>,
}

impl World {
    /// Creates a fixture with one gateway and one device. The device is the same as in the test
    /// cases in `tests/data/cases`. The `region` argument sets the region in the device's profile.
    pub(super) fn new(region: &str) -> Self {
        let profile = profile(region);
        let device = Device {
            session: Some(session(&profile)),
            profile,
            skip_f_cnt_check: false,
            is_disabled: false,
            join_eui: None,
            root: Some(Key::from_bytes([0x2B; 16])),
            next_join_nonce: JoinNonce(1),
            nonces: BTreeSet::new(),
            queue: Vec::new(),
            last_owner: None,
        };
        Self {
            mac: mac(7),
            state: State {
                devices: BTreeMap::from([(DEV_EUI, device)]),
                gateways: BTreeMap::from([(GATEWAY, true)]),
                owner: None,
                within_reach: BTreeSet::new(),
                replica: None,
                is_in_memory: false,
                keeps_duty_cycle: false,
                link: None,
                has_codec: false,
                has_join_server: false,
                local_join: None,
                local_f_cnts: Vec::new(),
                misses_member: false,
                is_on_this_side: false,
                prefixes: Vec::new(),
                hears_foreign: false,
                clock_s: 0,
            },
            seen: Seen::default(),
            acks: VecDeque::new(),
            ack_after: Duration::from_millis(10),
            no_quorum: false,
            disk_stalled: false,
            pending: Vec::new(),
            now_micros: 0,
            counters_began: 0,
            gps_time: None,
            pending_acks: Vec::new(),
        }
    }

    pub(super) fn device(&mut self) -> &mut Device {
        self.state.devices.get_mut(&DEV_EUI).unwrap()
    }

    pub(super) fn session(&self) -> &DeviceSession {
        self.state.devices[&DEV_EUI].session.as_ref().unwrap()
    }

    pub(super) fn enqueue(&mut self, id: u8, confirmed: bool, data: &[u8]) {
        let data = Bytes::copy_from_slice(data);
        let item = Item { id, f_port: 10, confirmed, data, state: ItemState::Queued };
        self.device().queue.push(item);
    }

    pub(super) fn now(&self) -> Now {
        let micros = WALL_ORIGIN_SECS * 1_000_000 + self.now_micros.cast_signed();
        Now {
            instant: Instant::from_micros(self.now_micros),
            wall: WallTime::from_unix_micros(micros),
        }
    }

    /// Delivers a frame to the node through the given gateway, `millis` milliseconds after the
    /// start of the test. Before the frame arrives, the state machine handles all timeouts that are
    /// due.
    pub(super) fn hear(
        &mut self,
        millis: u64,
        gateway: GatewayEui,
        snr_ddb: i16,
        radio: (u32, Modulation),
        frame: &Bytes,
    ) -> Result<(), UplinkError> {
        self.run_to(millis);
        let rx = self.report(gateway, snr_ddb, radio, frame);
        let result = self.mac.handle_uplink(self.now(), &self.state, &rx, Arrival::Live);
        self.drain();
        result
    }

    /// Returns a gateway's report of a frame that it hears now.
    pub(super) fn report(
        &self,
        gateway: GatewayEui,
        snr_ddb: i16,
        (frequency_hz, modulation): (u32, Modulation),
        frame: &Bytes,
    ) -> Uplink {
        Uplink {
            phy_payload: frame.clone(),
            gateway,
            received_at: self.now().instant,
            gateway_time: None,
            gps_time: self.gps_time,
            is_stored: false,
            frequency_hz,
            modulation,
            rssi_dbm: Some(-80),
            snr_ddb: Some(snr_ddb),
            channel: 0,
            rf_chain: 1,
            antenna: 0,
            tmst: Some(u32::try_from(self.now_micros - self.counters_began).unwrap()),
            crc: CrcStatus::Ok,
            context: Bytes::new(),
            extras: None,
        }
    }

    /// Simulates the default gateway receiving a frame at SF12 on 868.1 MHz.
    pub(super) fn hear_868(&mut self, millis: u64, frame: &Bytes) {
        self.hear(millis, GATEWAY, 0, (868_100_000, lora(12, 125)), frame).unwrap();
    }

    /// Advances the time to `millis` milliseconds after the start of the test.
    pub(super) fn run_to(&mut self, millis: u64) {
        let end = millis * 1_000;
        self.drain();
        loop {
            let timer = self.mac.poll_timeout().map(|(at, _)| at.as_micros().max(self.now_micros));
            let ack = self.pending_acks.iter().map(|(at, _)| *at).min();
            let Some(next) = timer.into_iter().chain(ack).min().filter(|at| *at <= end) else {
                break;
            };
            self.now_micros = next;
            if let Some(at) = self.pending_acks.iter().position(|(at, _)| *at <= next) {
                let (_, ack) = self.pending_acks.remove(at);
                self.mac.handle_tx_ack(self.now(), ack);
            } else {
                self.mac.handle_timeout(self.now(), &self.state);
            }
            self.drain();
        }
        self.now_micros = end;
    }

    pub(super) fn drain(&mut self) {
        while let Some(effect) = self.mac.poll_effect() {
            self.perform(effect);
        }
    }

    fn perform(&mut self, effect: Effect) {
        let now = self.now();
        if self.no_quorum
            && matches!(effect, Effect::Accept { .. } | Effect::Join { .. } | Effect::Plan { .. })
        {
            self.pending.push(effect);
            return;
        }
        match effect {
            Effect::Accept { request, accept } => {
                self.seen.accepts.push((*accept).clone());
                let reply = self.apply_uplink(&accept, now.wall);
                self.mac.handle_log_time(now.instant, self.now_micros);
                self.mac.handle_uplink_reply(now, &self.state, request, reply);
            }
            Effect::Join { request, join } => {
                self.seen.joins.push((*join).clone());
                let reply = self.apply_join(&join);
                self.mac.handle_join_reply(now, &self.state, request, reply);
            }
            Effect::AskJoinServer { request, question } => {
                self.seen.asked.push((request, *question))
            }
            Effect::Plan { request, plan } => {
                let reply = self.apply_plan(&plan, now.wall);
                self.seen.plans.push(plan);
                self.mac.handle_plan_reply(now, &self.state, request, reply);
            }
            Effect::Record { request, record } => {
                record_tx_ack(self.device().session.as_mut().unwrap(), &record);
                self.seen.records.push(record);
                self.mac.handle_recorded(request);
            }
            Effect::PersistFCnt(write) => {
                self.seen.f_cnt_writes.push(write);
                self.mac.handle_f_cnt_persisted(now, write.token);
            }
            Effect::Buffer(write) => {
                self.seen.buffered.push(write.id);
                if !self.disk_stalled {
                    self.mac.handle_buffered(now, write.token);
                }
            }
            Effect::Transmitted { .. } => {}
            Effect::BufferJoin(_) => unreachable!("this node has no lane"),
            Effect::PersistQueue { .. } => unreachable!("this node has no local queue"),
            Effect::Unbuffer { id: name, outcome } => self.seen.forgotten.push((name, outcome)),
            Effect::AnnounceBuffered(accept) => self.seen.announced.push(FrameId::of(&accept)),
            Effect::Decode { id, .. } => self.seen.decodes.push(id),
            Effect::ShareAirtime(_) | Effect::PersistAirtime(_) | Effect::DeleteAirtime { .. } => {}
            Effect::Send(downlink) => {
                assert!(self.mac.book_airtime(self.now().instant, &downlink));
                if let Some(status) = self.acks.pop_front().unwrap_or(Some(TxStatus::Ok)) {
                    let Downlink { gateway, downlink_id, .. } = downlink;
                    let at = self.now_micros + u64::try_from(self.ack_after.as_micros()).unwrap();
                    self.pending_acks.push((at, TxAck { gateway, downlink_id, status }));
                }
                self.seen.sent.push((self.now_micros / 1_000, downlink));
            }
            Effect::ForwardUplink { to, uplink } => self.seen.forwarded.push((to, *uplink)),
            Effect::Report(verdict) => self.seen.outcomes.push(verdict.outcome),
            Effect::Trace(trace) => self.seen.traces.push(*trace),
            Effect::Reached { step, after } => self.seen.steps.push((step, after)),
            Effect::Log(event) => self.seen.logs.push(event),
            Effect::SendThroughPartner { .. } | Effect::SentForPartner { .. } => {
                unreachable!("this network has no partner")
            }
            Effect::Unwrapped { .. } => unreachable!("no device here is a relay"),
        }
    }

    /// Simulates a crash and restart of the node. The restarted node has lost all in-memory state,
    /// and the downlink frame counter ranges that were reserved for it are invalidated.
    ///
    /// * `committed`: if true, the mock Raft log commits the proposals that were pending when the
    ///   node crashed. If false, the proposals that were pending at the crash are never committed.
    ///   The restarted node never receives replies to the proposals that it made before the crash.
    pub(super) fn restart(&mut self, committed: bool, seed: u8) {
        for effect in core::mem::take(&mut self.pending) {
            let now = self.now().wall;
            if let (Effect::Accept { accept, .. }, true) = (&effect, committed) {
                self.apply_uplink(accept, now);
            } else if let (Effect::Plan { plan, .. }, true) = (&effect, committed) {
                self.apply_plan(plan, now);
            }
        }
        self.no_quorum = false;
        self.pending_acks.clear();
        self.mac = mac(seed);
        self.mac.handle_quorum(self.now(), true);
        void_ranges(self.device().session.as_mut().unwrap(), OWNER);
    }

    /// Makes the mock Raft log available again, so that it replies to all pending proposals.
    pub(super) fn restore_quorum(&mut self) {
        self.no_quorum = false;
        for effect in core::mem::take(&mut self.pending) {
            self.perform(effect);
        }
        self.drain();
    }

    pub(super) fn apply_uplink(&mut self, accept: &AcceptUplink, now: WallTime) -> UplinkReply {
        let Some(device) = self.state.devices.get_mut(&accept.dev_eui) else {
            return UplinkReply::Gone;
        };
        let Some(session) = &mut device.session else { return UplinkReply::Gone };
        let skip = device.skip_f_cnt_check;
        // In these tests, the simulated clock stands in for the cluster's replicated monotonic
        // time.
        forget_last(session, skip, accept, now, self.now_micros);
        let last = session.uplink.last;
        if accept.late && last.is_some_and(|last| accept.f_cnt < last) {
            if !fill_gap(&mut session.gaps, accept.f_cnt, 0) {
                return UplinkReply::FCntTooLow { last: last.unwrap() };
            }
            self.seen.accepted.push(accept.clone());
            return UplinkReply::Accepted { session_epoch: session.epoch, range: None };
        }
        let reply = accept_uplink(session, skip, device.last_owner, accept, now, true);
        if matches!(reply, UplinkReply::Accepted { .. }) {
            session.uplink.ticks = Some(self.now_micros);
            note_gap(&mut session.gaps, last, accept.f_cnt, HORIZON);
            let commands: Vec<_> =
                UplinkMacCommand::walk(&accept.mac_commands).map_while(Result::ok).collect();
            let outcome = apply_mac_answers(session, &device.profile, &commands, now);
            self.seen.statuses.extend(outcome.status);
            device.last_owner = Some(accept.owner);
            let mut session = device.session.clone().unwrap();
            let settled = confirm(&mut session, &device.profile, &device.items(), accept.ack, now);
            device.session = Some(session);
            device.queue.retain(|item| settled.iter().all(|c| c.item_id != [item.id; 16]));
            let expected = settled.into_iter().filter(|c| c.outcome != ItemOutcome::Finished);
            self.seen.confirmations.extend(expected);
            self.seen.accepted.push(accept.clone());
        }
        reply
    }

    fn apply_join(&mut self, join: &AcceptJoin) -> JoinReply {
        let Some(device) = self.state.devices.get_mut(&join.dev_eui) else {
            return JoinReply::Gone;
        };
        if join.expected_join_nonce != device.next_join_nonce {
            return JoinReply::JoinNonceMoved { next: device.next_join_nonce };
        }
        if !device.nonces.insert((join.join_eui, join.dev_nonce)) {
            return JoinReply::DevNonceUsed;
        }
        device.next_join_nonce.0 += 1;
        let session_epoch = SessionEpoch(device.session.as_ref().map_or(1, |s| s.epoch.0 + 1));
        let fresh = activate_join(join, &device.profile, session_epoch).unwrap();
        device.session = Some(install(fresh, session_epoch, device.session.as_ref()));
        JoinReply::Accepted { session_epoch }
    }

    fn apply_plan(&mut self, proposal: &PlanDownlink, now: WallTime) -> PlanReply {
        let device = self.state.devices.get_mut(&proposal.dev_eui).unwrap();
        let session = device.session.clone().unwrap();
        let planned = plan(&session, &device.profile, &device.items(), proposal, now);
        let (reply, number) = assign(device.session.as_mut().unwrap(), &planned, proposal, now);
        self.seen.discarded.extend(planned.discarded.iter().map(|(_, why)| *why));
        device.queue.retain(|item| planned.discarded.iter().all(|(id, _)| *id != [item.id; 16]));
        if let Some(handed) = planned.item {
            for item in device.queue.iter_mut().filter(|item| [item.id; 16] == handed.item_id) {
                let f_cnt_down = number.unwrap();
                item.state = match item.confirmed {
                    true => ItemState::AwaitsAck { f_cnt_down, since: now },
                    false => ItemState::Assigned,
                };
            }
        }
        reply
    }

    /// The downlinks sent so far: time in milliseconds, gateway, and bytes in hexadecimal.
    pub(super) fn downlinks(&self) -> Vec<(u64, GatewayEui, String)> {
        let sent = self.seen.sent.iter();
        sent.map(|(at, d)| (*at, d.gateway, hex::encode(&d.phy_payload))).collect()
    }
}

/// Creates the state machine under test. The state machine starts at time 0 and assumes that the
/// cluster has a quorum.
fn mac(seed: u8) -> Mac {
    let config = MacConfig::new(OWNER, NetId::from_be_bytes([0, 0, 0]));
    let mut mac = Mac::new(config, [seed; 32]);
    mac.handle_quorum(Now { instant: Instant::ZERO, wall: WallTime::UNIX_EPOCH }, true);
    mac
}

/// Builds a data uplink from the test device.
pub(super) fn data_up(confirmed: bool, fcnt: u32, fctrl: FCtrl, f_opts: &[u8]) -> Bytes {
    payload_up(confirmed, fcnt, fctrl, f_opts, &[1, 2, 3])
}

/// Builds a data uplink from the test device with the given payload.
pub(super) fn payload_up(
    confirmed: bool,
    fcnt: u32,
    fctrl: FCtrl,
    f_opts: &[u8],
    payload: &[u8],
) -> Bytes {
    let message = DataMessage {
        direction: Direction::Up,
        confirmed,
        dev_addr: DEV_ADDR,
        fctrl,
        fcnt,
        f_opts,
        f_port: Some(1),
        payload,
    };
    let ciphers = case_keys().ciphers(crate::MacVersion::V1_0_4);
    ciphers.seal(&message, MicContext::default()).unwrap().into()
}

/// Builds an unconfirmed data uplink from the test device.
pub(super) fn plain_up(fcnt: u32) -> Bytes {
    data_up(false, fcnt, FCtrl::default(), &[])
}

/// Builds a confirmed data uplink from the test device.
pub(super) fn confirmed_up(fcnt: u32) -> Bytes {
    data_up(true, fcnt, FCtrl::default(), &[])
}
