//! Example-based and randomised tests of how the cluster reserves downlink frame counters for
//! nodes.

use std::collections::BTreeMap;

use bytes::Bytes;
use clock::WallTime;
use lorawan::TxStatus;
use proptest::prelude::*;

use crate::fixtures::{DEV_EUI, OWNER, lora, plan_request, profile, session, uplink};
use crate::transition::*;
use crate::{
    AcceptUplink, DeviceSession, DownlinkCounter, FCntRange, MacVersion, NodeId, PlanDownlink,
    PlanReply, RecordTxAck, SessionEpoch, Traffic, UplinkReply,
};

const OTHER: NodeId = NodeId(2);

fn counter(next: u32) -> DownlinkCounter {
    DownlinkCounter { next, ..DownlinkCounter::default() }
}

fn range(owner: NodeId, owner_epoch: u32, lo: u32, hi: u32) -> Option<FCntRange> {
    Some(FCntRange { owner, owner_epoch, lo, hi })
}

fn at(secs: i64) -> WallTime {
    WallTime::from_unix_secs(1_790_000_000 + secs)
}

#[test]
fn a_range_goes_on_under_its_epoch_when_less_than_half_is_left() {
    let mut n = counter(5);
    assert_eq!(reserve_range(&mut n, OWNER, None, 16), range(OWNER, 1, 5, 21));
    assert_eq!(reserve_range(&mut n, OWNER, Some(5), 16), range(OWNER, 1, 5, 21), "not used");
    assert_eq!(reserve_range(&mut n, OWNER, Some(13), 16), range(OWNER, 1, 13, 21), "half is left");
    assert_eq!(reserve_range(&mut n, OWNER, Some(14), 16), range(OWNER, 1, 14, 30));
    assert_eq!(
        reserve_range(&mut n, OWNER, Some(12), 16),
        range(OWNER, 1, 14, 30),
        "an older question"
    );
    assert_eq!(reserve_range(&mut n, OWNER, Some(30), 1), range(OWNER, 1, 30, 31), "used up");
    assert_eq!((n.next, n.skipped), (31, None));
}

#[test]
fn an_owner_that_forgot_and_another_owner_start_beyond() {
    let mut n = counter(5);
    reserve_range(&mut n, OWNER, None, 4);
    assert_eq!(reserve_range(&mut n, OWNER, None, 4), range(OWNER, 2, 9, 13));
    assert_eq!(n.skipped, Some(4), "for all the log knows");
    assert_eq!(reserve_range(&mut n, OTHER, Some(10), 1), range(OTHER, 3, 13, 14));
    assert_eq!(reserve_range(&mut n, OWNER, Some(10), 2), range(OWNER, 4, 14, 16));
    assert_eq!(n.skipped, Some(9));
    // Counters 14 and 15 are reserved for the node. The node reports 10 as its next counter, which
    // is below 14, so counters 14 and 15 are still unused.
    assert_eq!(reserve_range(&mut n, OWNER, Some(10), 2), range(OWNER, 4, 14, 16));
}

#[test]
fn the_end_of_the_counter_reserves_what_is_left_and_then_nothing() {
    let mut n = counter(u32::MAX - 3);
    assert_eq!(reserve_range(&mut n, OWNER, None, 16), range(OWNER, 1, u32::MAX - 3, u32::MAX));
    let before = n;
    assert_eq!(reserve_range(&mut n, OWNER, Some(u32::MAX), 16), None);
    assert_eq!(reserve_range(&mut n, OTHER, None, 1), None);
    assert_eq!(n, before);
}

fn accept(session: &mut DeviceSession, uplink: &AcceptUplink, now: WallTime) -> Option<FCntRange> {
    let reply = accept_uplink(session, false, None, uplink, now, false);
    let UplinkReply::Accepted { range, .. } = reply else { panic!("{reply:?}") };
    range
}

fn quiet(f_cnt: u32) -> AcceptUplink {
    AcceptUplink { adr: false, ..uplink(f_cnt, 1) }
}

fn length(range: Option<FCntRange>) -> u32 {
    range.map_or(0, |range| range.hi - range.lo)
}

#[test]
fn a_range_is_an_hour_of_confirmed_uplinks() {
    let mut s = session(&profile("EU868"));
    assert_eq!(length(accept(&mut s, &quiet(10), at(0))), 1, "neither confirmed nor ADR");
    assert_eq!(length(accept(&mut s.clone(), &uplink(11, 1), at(0))), 16, "ADR");
    let confirmed = |f_cnt| AcceptUplink { confirmed: true, ..quiet(f_cnt) };
    let mut longest = 0;
    for n in 0..400 {
        let range = accept(&mut s, &confirmed(11 + n), at(i64::from(n)));
        let wanted = (n + 2).clamp(16, 256);
        assert_eq!(length(range), wanted, "{n}");
        s.n_f_cnt_down.skipped = None;
        longest = longest.max(length(range));
    }
    assert_eq!(longest, 256);
    // The number of reserved frame counters depends on how many confirmed uplinks the device sent
    // in the current and previous hour. Older uplinks have no effect.
    let hour = 3_600;
    let mut later = s.clone();
    assert_eq!(length(accept(&mut later, &quiet(500), at(hour))), 256);
    assert_eq!(length(accept(&mut later, &quiet(501), at(2 * hour))), 1);
    assert_eq!(length(accept(&mut s, &confirmed(500), at(9 * hour))), 16);
}

#[test]
fn a_range_is_of_n_f_cnt_down_alone() {
    let mut p = profile("EU868");
    p.mac_version = MacVersion::V1_1_0;
    let mut s = session(&p);
    accept(&mut s, &uplink(10, 1), at(0));
    let data = Bytes::from_static(&[1]);
    let item = QueueItem {
        id: [1; 16],
        f_port: 1,
        confirmed: false,
        data: &data,
        encrypted_f_cnt: None,
        expires_at: None,
        state: ItemState::Queued,
        timeouts: 0,
        too_long_since: None,
    };
    let seen = plan(&s, &p, &[item], &plan_request(51), at(1));
    let (reply, f_cnt) = assign(&mut s, &seen, &plan_request(51), at(1));
    let PlanReply::Planned { range, a_range, .. } = reply else { panic!("{reply:?}") };
    assert_eq!((range, length(a_range), f_cnt), (None, 1, Some(0)));
}

fn planned(
    session: &mut DeviceSession,
    owner: NodeId,
    next_f_cnt: Option<u32>,
) -> Option<FCntRange> {
    let requested = PlanDownlink { owner, next_f_cnt, ..plan_request(51) };
    match assign(session, &Plan::default(), &requested, at(0)) {
        (PlanReply::Planned { range, .. }, f_cnt) => {
            assert_eq!(f_cnt, range.map(|range| range.lo));
            range
        }
        (PlanReply::Gone, _) => None,
    }
}

#[test]
fn a_plan_gets_its_counter_from_its_proposer() {
    let mut s = session(&profile("EU868"));
    assert_eq!(accept(&mut s, &uplink(10, 1), at(0)), range(OWNER, 1, 5, 21));
    assert_eq!(planned(&mut s, OWNER, Some(7)), range(OWNER, 1, 7, 21), "its own numbers");
    assert_eq!(planned(&mut s, OTHER, None), range(OTHER, 2, 21, 37), "a take-over");
    assert_eq!(planned(&mut s, OWNER, Some(8)), range(OWNER, 3, 37, 53));
    void_ranges(&mut s, OTHER);
    assert_eq!(s.n_f_cnt_down.range, range(OWNER, 3, 37, 53));
    void_ranges(&mut s, OWNER);
    assert_eq!((s.n_f_cnt_down.range, s.n_f_cnt_down.next), (None, 53));
    assert_eq!(s.n_f_cnt_down.skipped, Some(14 + 16 + 16));
    assert_eq!(planned(&mut s, OWNER, Some(38)), range(OWNER, 4, 53, 69));
}

fn received_by(f_cnt: u32, node: Option<NodeId>, next_f_cnt: u32) -> AcceptUplink {
    AcceptUplink { received_by: node, next_f_cnt: Some(next_f_cnt), ..uplink(f_cnt, 1) }
}

#[test]
fn the_range_follows_the_device_after_eight_uplinks_without_a_copy_at_the_owner() {
    let mut s = session(&profile("EU868"));
    accept(&mut s, &uplink(10, 1), at(0));
    for f_cnt in 11..18 {
        let range_of = accept(&mut s, &received_by(f_cnt, Some(OTHER), 5), at(1));
        assert_eq!(range_of, range(OWNER, 1, 5, 21), "{f_cnt}");
    }
    let mut back = s.clone();
    assert_eq!(accept(&mut s, &received_by(18, Some(OTHER), 5), at(1)), None, "another node's now");
    assert_eq!(s.n_f_cnt_down.range, range(OTHER, 2, 21, 37));
    // The device is now assigned to `OTHER`, but `OWNER` proposed the last uplink and must respond
    // to it. The cluster reserves one downlink frame counter for that response. The node that takes
    // over the device gets the next 16 frame counters.
    assert_eq!(planned(&mut s, OWNER, Some(5)), range(OWNER, 3, 37, 38));
    assert_eq!(s.n_f_cnt_down.range, range(OTHER, 4, 38, 54));
    let there = AcceptUplink { owner: OTHER, ..received_by(19, None, 21) };
    assert_eq!(accept(&mut s, &there, at(2)), range(OTHER, 4, 38, 54));
    assert_eq!(planned(&mut s, OWNER, Some(5)), range(OWNER, 5, 54, 70), "a take-over again");
    // The cluster reassigns a device only if the current node's gateways miss eight uplinks in a
    // row. A single uplink through one of the node's own gateways resets the number of misses to
    // zero.
    accept(&mut back, &received_by(18, Some(OWNER), 5), at(1));
    for f_cnt in 19..26 {
        assert!(accept(&mut back, &received_by(f_cnt, Some(OTHER), 5), at(1)).is_some());
    }
    assert_eq!(accept(&mut back, &received_by(26, Some(NodeId(3)), 5), at(1)), None);
    assert_eq!(back.n_f_cnt_down.range.unwrap().owner, NodeId(3), "the node that hears it now");
    // The count of missed uplinks starts over when another node takes over the device.
    let third = AcceptUplink { owner: OTHER, ..received_by(27, Some(NodeId(3)), 0) };
    assert_eq!(accept(&mut back, &third, at(2)).unwrap().owner, OTHER);
}

#[test]
fn the_node_that_hears_a_new_device_gets_a_long_range_at_once() {
    let mut s = session(&profile("EU868"));
    s.traffic = Some(Traffic { eager_ranges: true, ..Traffic::default() });
    let first =
        AcceptUplink { confirmed: true, next_f_cnt: None, ..received_by(10, Some(OTHER), 0) };
    assert_eq!(accept(&mut s, &first, at(0)), None, "the proposer does not hear the device");
    assert_eq!(s.n_f_cnt_down.range, range(OTHER, 1, 5, 261));
    let there = AcceptUplink { owner: OTHER, confirmed: true, ..received_by(11, None, 5) };
    assert_eq!(accept(&mut s, &there, at(1)), range(OTHER, 1, 5, 261), "it goes on");
    // Simulate a node restart, which invalidates the downlink frame counters that the cluster had
    // reserved for the node.
    void_ranges(&mut s, OTHER);
    let back = AcceptUplink { next_f_cnt: None, ..received_by(12, Some(OTHER), 0) };
    assert_eq!(accept(&mut s, &back, at(2)), None);
    assert_eq!(s.n_f_cnt_down.range.unwrap().owner, OTHER);
}

fn sent(f_cnt_down: u32) -> RecordTxAck {
    RecordTxAck {
        dev_eui: DEV_EUI,
        session_epoch: SessionEpoch(1),
        f_cnt_down,
        a_counter: false,
        item_id: None,
        status: Some(TxStatus::Ok),
        gateway: lorawan::GatewayEui::default(),
        downlink_id: 1,
        frequency_hz: 868_100_000,
        eirp_dbm: 16,
        modulation: lora(12, 125),
        delay_s: 1,
        ping_slot: None,
        requeue_for: None,
    }
}

#[test]
fn too_many_skipped_counters_end_ranges_until_a_downlink_is_received() {
    let mut s = session(&profile("EU868"));
    let is_single =
        |s: &DeviceSession| s.traffic.is_some_and(|traffic| traffic.single_f_cnt_ranges);
    let mut f_cnt = 10;
    let mut request_fresh = |s: &mut DeviceSession| {
        f_cnt += 1;
        accept(s, &AcceptUplink { next_f_cnt: None, ..uplink(f_cnt, 1) }, at(0)).unwrap()
    };
    // Each proposal has `next_f_cnt: None`, as if the node had just restarted and forgotten its
    // reserved frame counters. The cluster cannot tell which of the 16 reserved counters the node
    // has used, so it skips all 16 each time.
    let starts = (0..).take_while(|_| length(Some(request_fresh(&mut s))) == 16).count();
    assert_eq!((starts, is_single(&s)), (8_192 / 16 + 1, true));
    let low = s.n_f_cnt_down;
    let last = request_fresh(&mut s);
    assert_eq!((length(Some(last)), low.next), (1, last.lo), "one number is still granted");
    // The number of skipped frame counters stays far below the largest jump that a LoRaWAN 1.0.3
    // device accepts.
    assert!(last.hi - 5 < 16_384 - 8_000);
    // A TX_ACK for an old downlink frame counter changes nothing. When a gateway reports the newest
    // downlink as sent (TX_ACK), the cluster assumes that the device received it. The earlier
    // skipped counters then no longer matter. The cluster then goes back to reserving 16 counters
    // at a time.
    let mut early = s.clone();
    record_tx_ack(&mut early, &sent(5));
    assert_eq!(length(Some(request_fresh(&mut early))), 1);
    record_tx_ack(&mut s, &sent(last.lo));
    assert_eq!((length(Some(request_fresh(&mut s))), is_single(&s)), (16, false));
    // The count of skipped frame counters is also cleared when the device acknowledges the latest
    // downlink.
    let p = profile("EU868");
    let data = Bytes::new();
    let f_cnt_down = early.n_f_cnt_down.next - 1;
    let item = QueueItem {
        id: [1; 16],
        f_port: 1,
        confirmed: true,
        data: &data,
        encrypted_f_cnt: None,
        expires_at: None,
        state: ItemState::AwaitsAck { f_cnt_down, since: at(0) },
        timeouts: 0,
        too_long_since: None,
    };
    confirm(&mut early, &p, &[item], true, at(1));
    assert_eq!(early.n_f_cnt_down.skipped, None);
}

#[test]
fn counters_passed_over_for_a_new_activation_are_skipped() {
    let mut old = session(&profile("EU868"));
    old.n_f_cnt_down.next = 40;
    let again = install(session(&profile("EU868")), SessionEpoch(2), [&old]);
    assert_eq!((again.n_f_cnt_down.next, again.n_f_cnt_down.skipped), (40, Some(35)));
}

/// A simplified node that sends downlinks from a reserved range of frame counters. The node uses
/// only the range that it received most recently, and never uses a frame counter twice. The tuple
/// in `current` is `(owner_epoch, next unused counter, exclusive upper bound)`.
#[derive(Clone, Copy, Debug, Default)]
struct MockOwner {
    current: Option<(u32, u32, u32)>,
}

impl MockOwner {
    fn adopt(&mut self, range: FCntRange) {
        let FCntRange { owner_epoch, lo, hi, .. } = range;
        self.current = match self.current {
            Some((epoch, next, end)) if epoch == owner_epoch => {
                Some((epoch, next.max(lo), end.max(hi)))
            }
            Some((epoch, ..)) if epoch > owner_epoch => self.current,
            Some(_) | None => Some((owner_epoch, lo, hi)),
        };
    }

    fn draw(&mut self) -> Option<(u32, u32, u32)> {
        let (_, next, hi) = self.current.as_mut()?;
        if *next >= *hi {
            return None;
        }
        *next += 1;
        self.current.map(|(epoch, next, hi)| (epoch, next - 1, hi))
    }
}

#[derive(Clone, Debug)]
enum Step {
    Uplink { owner: usize, confirmed: bool, adr: bool, received_by: Option<usize> },
    Plan(usize),
    Encrypted(usize, u32),
    Emit(usize),
    Forget(usize),
    Report(u32),
    Wait(i64),
}

fn step() -> impl Strategy<Value = Step> {
    let owner = 0_usize..3;
    let received_by = prop::option::weighted(0.8, 0_usize..3);
    prop_oneof![
        6 => (owner.clone(), any::<bool>(), any::<bool>(), received_by).prop_map(
            |(owner, confirmed, adr, received_by)| {
                Step::Uplink { owner, confirmed, adr, received_by }
            }
        ),
        3 => owner.clone().prop_map(Step::Plan),
        1 => (owner.clone(), 0_u32..40).prop_map(|(owner, ahead)| Step::Encrypted(owner, ahead)),
        8 => owner.clone().prop_map(Step::Emit),
        1 => owner.prop_map(Step::Forget),
        1 => (0_u32..600).prop_map(Step::Report),
        1 => (0_i64..9_000).prop_map(Step::Wait),
    ]
}

/// The state of one random test run. For each downlink frame counter, the test records the node
/// that it was reserved for and the node that used it.
struct Script {
    session: DeviceSession,
    nodes: [MockOwner; 3],
    now: i64,
    f_cnt: u32,
    owners: BTreeMap<u32, (NodeId, u32)>,
    emitted: BTreeMap<u32, (NodeId, u32)>,
    last_of: BTreeMap<(NodeId, u32), u32>,
}

fn node(at: usize) -> NodeId {
    NodeId(u64::try_from(at).unwrap() + 1)
}

impl Script {
    fn new() -> Self {
        Self {
            session: session(&profile("EU868")),
            nodes: [MockOwner::default(); 3],
            now: 0,
            f_cnt: 10,
            owners: BTreeMap::new(),
            emitted: BTreeMap::new(),
            last_of: BTreeMap::new(),
        }
    }

    fn reserved(&mut self, owner: usize, range: Option<FCntRange>) {
        let Some(range) = range else { return };
        assert_eq!(range.owner, node(owner), "a reply grants to its asker");
        assert!(range.lo < range.hi && range.hi - range.lo <= 256 + 64, "{range:?}");
        self.own(range);
        self.nodes[owner].adopt(range);
    }

    fn own(&mut self, range: FCntRange) {
        for f_cnt in range.lo..range.hi {
            let whose = (range.owner, range.owner_epoch);
            assert_eq!(*self.owners.entry(f_cnt).or_insert(whose), whose, "{f_cnt} twice");
        }
    }

    fn plan(&mut self, owner: usize, encrypted: Option<u32>) {
        let p = profile("EU868");
        let data = Bytes::from_static(&[1]);
        let encrypted_f_cnt = encrypted.map(|ahead| self.session.n_f_cnt_down.reported + ahead);
        let item = QueueItem {
            id: [1; 16],
            f_port: 1,
            confirmed: false,
            data: &data,
            encrypted_f_cnt,
            expires_at: None,
            state: ItemState::Queued,
            timeouts: 0,
            too_long_since: None,
        };
        let queue = if encrypted.is_some() { vec![item] } else { vec![] };
        let next_f_cnt = self.nodes[owner].current.map(|current| current.1);
        let requested = PlanDownlink { owner: node(owner), next_f_cnt, ..plan_request(51) };
        let seen = plan(&self.session, &p, &queue, &requested, at(self.now));
        let (reply, f_cnt) = assign(&mut self.session, &seen, &requested, at(self.now));
        let PlanReply::Planned { range, item, .. } = reply else { panic!("{reply:?}") };
        self.reserved(owner, range);
        if item.is_some() {
            assert_eq!(f_cnt, encrypted_f_cnt, "under its number or not at all");
            let next = self.nodes[owner].current.map(|current| current.1);
            assert_eq!(next, f_cnt, "the home draws what the log said");
        }
    }

    fn take(&mut self, step: &Step) {
        let before = self.session.n_f_cnt_down;
        match *step {
            Step::Uplink { owner, confirmed, adr, received_by } => {
                self.f_cnt += 1;
                let next_f_cnt = self.nodes[owner].current.map(|current| current.1);
                let received_by = received_by.map(node);
                let owner_id = node(owner);
                let uplink = AcceptUplink {
                    owner: owner_id,
                    next_f_cnt,
                    confirmed,
                    adr,
                    received_by,
                    ..uplink(self.f_cnt, 1)
                };
                let range = accept(&mut self.session, &uplink, at(self.now));
                self.reserved(owner, range);
            }
            Step::Plan(owner) => self.plan(owner, None),
            Step::Encrypted(owner, ahead) => self.plan(owner, Some(ahead)),
            Step::Emit(owner) => self.emit(owner),
            Step::Forget(owner) => {
                self.nodes[owner] = MockOwner::default();
                void_ranges(&mut self.session, node(owner));
            }
            Step::Report(f_cnt) => {
                let known = self.emitted.range(..=f_cnt).next_back().map(|(f_cnt, _)| *f_cnt);
                known.map(|f_cnt| record_tx_ack(&mut self.session, &sent(f_cnt)));
            }
            Step::Wait(secs) => self.now += secs,
        }
        let after = self.session.n_f_cnt_down;
        assert!(after.next >= before.next && after.owner_epoch >= before.owner_epoch);
        if let Some(range) = after.range {
            assert_eq!((range.hi, range.owner_epoch), (after.next, after.owner_epoch));
            self.own(range);
        }
        if let (Some(old), Some(new)) = (before.range, after.range)
            && old.owner_epoch == new.owner_epoch
        {
            assert!(old.owner == new.owner && old.lo <= new.lo && new.lo <= new.hi);
            assert!(new.hi == old.hi || old.hi == before.next, "an extension is contiguous");
        }
    }

    fn emit(&mut self, owner: usize) {
        let Some((epoch, f_cnt, hi)) = self.nodes[owner].draw() else { return };
        let whose = (node(owner), epoch);
        assert!(f_cnt < hi && f_cnt < self.session.n_f_cnt_down.next);
        assert_eq!(self.owners.get(&f_cnt), Some(&whose), "{f_cnt} was granted to its sender");
        assert_eq!(self.emitted.insert(f_cnt, whose), None, "{f_cnt} left twice");
        let last = self.last_of.insert(whose, f_cnt);
        assert!(last.is_none_or(|last| last < f_cnt), "numbers of a home epoch rise");
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(600))]

    #[test]
    fn no_order_of_proposers_reserves_or_sends_a_counter_twice(
        steps in prop::collection::vec(step(), 1..200),
    ) {
        let mut script = Script::new();
        for step in &steps {
            script.take(step);
        }
    }

    #[test]
    fn no_request_reserves_a_counter_twice(
        requests in prop::collection::vec((1_u64..4, prop::option::of(0_u32..80), 1_u32..5), 1..60),
    ) {
        let mut n = counter(0);
        let mut owners = BTreeMap::new();
        for (owner, next_f_cnt, length) in requests {
            let before = n;
            let range = reserve_range(&mut n, NodeId(owner), next_f_cnt, length).unwrap();
            prop_assert!(range.owner == NodeId(owner) && range.lo < range.hi);
            prop_assert!(n.next >= before.next && range.hi == n.next);
            for f_cnt in range.lo..range.hi {
                let whose = (range.owner, range.owner_epoch);
                prop_assert_eq!(*owners.entry(f_cnt).or_insert(whose), whose);
            }
        }
    }
}
