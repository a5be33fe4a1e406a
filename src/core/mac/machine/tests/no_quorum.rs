//! Tests a node that is partitioned from the cluster and so cannot commit anything to the Raft log.
//! The tests expect the node to buffer uplinks and still acknowledge them. The acknowledgements use
//! downlink frame counters that were reserved before the partition. After the partition heals, the
//! node must propose the buffered uplinks.

use std::collections::BTreeMap;

use clock::Duration;
use lorawan::{DownlinkMacCommand, DownlinkTiming, FCtrl, MacCommand as _, UplinkMacCommand};

use super::super::buffer::uplink_buffer::UplinkBuffer;
use super::super::{Effect, FrameId, FrameOutcome, NotSent, PersistedFCnt};
use super::world::{World, confirmed_up, data_up, plain_up};
use crate::fixtures::{DEV_EUI, OWNER};
use crate::transition::{accept_uplink, note_gap};
use crate::{AcceptUplink, NodeId, PendingRequest};

const OTHER: NodeId = NodeId(2);

impl World {
    /// Returns a fixture in which the node has handled one uplink (FCnt 10). When the cluster
    /// accepted that uplink, it reserved downlink frame counters for the node. The node is then
    /// partitioned from the cluster at time 5 s.
    fn cut_off() -> Self {
        let mut world = Self::new("EU868");
        world.hear_868(1_000, &confirmed_up(10));
        world.run_to(5_000);
        assert_eq!(world.downlinks().len(), 1);
        world.no_quorum = true;
        world.mac.handle_quorum(world.now(), false);
        world
    }

    /// Heals the network partition at time `millis`, so that the node can commit proposals again.
    /// All uplink proposals that were in flight during the partition are reported to the node as
    /// failed.
    fn heal(&mut self, millis: u64) {
        self.run_to(millis);
        let now = self.now();
        for effect in core::mem::take(&mut self.pending) {
            if let Effect::Accept { request, .. } = effect {
                self.mac.handle_proposal_failed(now, request, true);
            }
        }
        self.no_quorum = false;
        self.mac.handle_quorum(now, true);
        self.drain();
    }

    /// Simulates the cluster accepting an uplink that another node proposed.
    fn accept_elsewhere(&mut self, f_cnt: u32) {
        let mut accept = self.seen.accepts[0].clone();
        (accept.f_cnt, accept.owner, accept.digest.0) =
            (f_cnt, OTHER, [u8::try_from(f_cnt).unwrap(); 16]);
        let (now, session) = (self.now().wall, self.device().session.as_mut().unwrap());
        let last = session.uplink.last;
        accept_uplink(session, false, None, &accept, now, true);
        note_gap(&mut session.gaps, last, f_cnt, super::world::HORIZON);
    }

    fn accepted(&self) -> Vec<(u32, bool)> {
        self.seen.accepted.iter().map(|one| (one.f_cnt, one.late)).collect()
    }

    /// Returns the times of the downlinks sent since the partition began, in milliseconds.
    fn answered(&self) -> Vec<u64> {
        self.downlinks().iter().skip(1).map(|(at, ..)| *at).collect()
    }
}

#[test]
fn a_cut_off_node_acknowledges_in_rx1_and_the_log_gets_every_frame_later() {
    let mut world = World::cut_off();
    for (at, frame) in
        [(6_000, confirmed_up(11)), (9_000, plain_up(12)), (12_000, confirmed_up(13))]
    {
        world.hear_868(at, &frame);
    }
    world.run_to(20_000);
    assert_eq!(world.answered(), [6_300, 12_300]);
    assert_eq!(world.mac.frames_in_progress(), 0, "the hold alone has them");
    assert!(!world.mac.is_settled());
    let stats = world.mac.buffer_stats();
    assert_eq!((stats.frames, stats.acked), (3, 2));
    assert_eq!(world.mac.backlog(world.now().instant), 3);
    world.heal(60_000);
    world.run_to(62_000);
    assert_eq!(world.accepted(), [(10, false), (11, true), (12, true), (13, true)]);
    assert_eq!(world.answered().len(), 2, "a late frame gets no answer");
    let expected: Vec<_> = world.seen.announced.iter().map(|name| (*name, Some(true))).collect();
    assert_eq!((expected.len(), &expected), (3, &world.seen.forgotten));
    assert!(world.mac.is_settled() && world.mac.backlog(world.now().instant) == 0);
    assert_eq!(world.mac.poll_timeout(), None);
}

#[test]
fn a_frame_is_late_also_if_its_only_proposal_has_failed_at_once() {
    let mut world = World::cut_off();
    world.hear_868(6_000, &confirmed_up(11));
    world.run_to(6_210);
    let now = world.now();
    for effect in core::mem::take(&mut world.pending) {
        if let Effect::Accept { request, .. } = effect {
            world.mac.handle_proposal_failed(now, request, true);
        }
    }
    world.run_to(20_000);
    assert_eq!(world.answered(), [6_300]);
    world.heal(30_000);
    world.run_to(32_000);
    assert_eq!(world.accepted()[1..], [(11, true)]);
}

#[test]
fn the_refusal_of_an_old_attempt_leaves_the_frame_in_the_buffer() {
    let mut world = World::cut_off();
    world.hear_868(6_000, &plain_up(11));
    world.run_to(20_000);
    let Some(Effect::Accept { request, accept }) = world.pending.pop() else { panic!("none") };
    let now = world.now();
    world.mac.handle_proposal_failed(now, request, true);
    world.mac.handle_quorum(now, true);
    world.accept_elsewhere(12);
    world.run_to(21_000);
    // The second attempt is lost, and the first is committed after all.
    assert!(matches!(world.pending.pop(), Some(Effect::Accept { accept, .. }) if accept.late));
    let now = world.now();
    let reply = world.apply_uplink(&accept, now.wall);
    world.mac.handle_unmarked_refusal(&accept, request);
    world.mac.handle_uplink_reply(now, &world.state, request, reply);
    world.heal(22_000);
    world.run_to(24_000);
    assert_eq!(world.accepted().last(), Some(&(11, true)));
}

#[test]
fn a_frame_on_the_disk_is_proposed_although_the_limit_is_lower_now() {
    let mut world = World::cut_off();
    world.hear_868(6_000, &confirmed_up(11));
    world.run_to(8_000);
    let name = world.seen.buffered[0];
    let frame = world.mac.buffer.get(&name).unwrap().frame.clone();
    world.mac.buffer = UplinkBuffer::new(0);
    let now = world.now();
    world.mac.restore_buffered(now.instant, OWNER, frame);
    world.heal(15_000);
    world.run_to(16_000);
    assert_eq!(world.accepted()[1..], [(11, true)]);
}

#[test]
fn a_frame_that_fills_the_buffer_is_kept_and_acknowledged() {
    let mut world = World::cut_off();
    world.mac.buffer = UplinkBuffer::new(0);
    world.hear_868(6_000, &confirmed_up(11));
    world.heal(15_000);
    world.run_to(16_000);
    assert_eq!((world.seen.buffered.len(), world.answered().len()), (1, 1));
    assert_eq!(world.accepted()[1..], [(11, true)]);
}

#[test]
fn frames_behind_newer_ones_of_the_other_side_are_accepted_too() {
    let mut world = World::cut_off();
    world.hear_868(6_000, &confirmed_up(11));
    world.hear_868(9_000, &confirmed_up(14));
    world.run_to(20_000);
    world.accept_elsewhere(12);
    world.accept_elsewhere(20);
    world.heal(30_000);
    world.run_to(32_000);
    assert_eq!(world.accepted()[1..], [(11, true), (14, true)]);
    assert!(world.mac.is_settled());
}

#[test]
fn a_slow_commit_still_gets_its_planned_answer() {
    let mut world = World::cut_off();
    world.mac.handle_quorum(world.now(), true);
    world.enqueue(1, false, &[1]);
    world.hear_868(6_000, &confirmed_up(11));
    world.run_to(6_700);
    assert_eq!(world.answered(), [0; 0], "the queue item needs the log");
    assert_eq!(world.mac.buffer_stats().frames, 1);
    assert_eq!(world.mac.backlog(world.now().instant), 0, "it can still be decided in time");
    world.restore_quorum();
    world.run_to(9_000);
    assert_eq!(world.answered(), [6_700]);
    assert_eq!((world.seen.plans.len(), world.seen.forgotten.len()), (1, 1));
}

#[test]
fn what_the_log_must_plan_waits_for_the_last_window_and_then_for_the_next_uplink() {
    let mut world = World::cut_off();
    world.enqueue(1, false, &[1]);
    world.hear_868(6_000, &confirmed_up(11));
    world.run_to(9_000);
    assert_eq!(world.answered(), [7_600]);
    let (_, _, hex) = &world.downlinks()[1];
    assert_eq!(&hex[10..12], "b0", "ACK and FPending");
}

#[test]
fn no_acknowledgement_leaves_before_the_frame_is_on_the_disks() {
    let mut world = World::cut_off();
    world.disk_stalled = true;
    world.hear_868(6_000, &confirmed_up(11));
    world.run_to(9_000);
    assert_eq!(world.answered(), [0; 0]);
    world.disk_stalled = false;
    world.state.replica = Some(OTHER);
    world.hear_868(10_000, &confirmed_up(12));
    world.run_to(10_500);
    assert_eq!(world.answered(), [0; 0], "the other node has not answered");
    let name = *world.seen.buffered.last().unwrap();
    world.mac.handle_replica_stored(world.now(), &name);
    world.run_to(12_000);
    assert_eq!(world.answered(), [10_500]);
    // The node that was asked to store a backup copy never responds, so it is treated as
    // unreachable.
    world.hear_868(15_000, &confirmed_up(13));
    world.run_to(18_000);
    assert_eq!(world.answered(), [10_500, 16_600]);
}

#[test]
fn a_repeated_frame_gets_the_same_bytes_and_stays_one_frame() {
    let mut world = World::cut_off();
    for at in [6_000, 9_000, 12_000] {
        world.hear_868(at, &confirmed_up(11));
    }
    world.run_to(15_000);
    let sent = world.downlinks();
    assert_eq!(world.answered(), [6_300, 9_200, 12_200]);
    assert!(sent[1..].iter().all(|(.., hex)| *hex == sent[1].2));
    assert_eq!(world.seen.buffered.len(), 1);
    world.heal(20_000);
    world.run_to(22_000);
    assert_eq!(world.accepted().len(), 2);
}

#[test]
fn a_sticky_answer_waits_for_the_log_if_the_other_side_may_hear_its_device() {
    let mut world = World::cut_off();
    let response = UplinkMacCommand::encode_all(&[UplinkMacCommand::RxTimingSetupAns]);
    world.hear_868(6_000, &data_up(true, 11, FCtrl::default(), &response));
    world.run_to(9_000);
    assert_eq!(world.answered(), [0; 0]);
    assert_eq!(world.seen.buffered.len(), 1);
}

#[test]
fn a_sticky_answer_moves_the_windows_and_reaches_the_log_before_newer_uplinks() {
    let mut world = World::cut_off();
    world.state.is_on_this_side = true;
    let request = DownlinkMacCommand::RxTimingSetupReq { delay: 5 };
    let (cid, bytes) = (request.cid(), DownlinkMacCommand::encode_all(&[request]));
    let pending = PendingRequest { cid, bytes, tries: 1, f_cnt_down: None };
    world.device().session.as_mut().unwrap().pending.push(pending);
    let response = UplinkMacCommand::encode_all(&[UplinkMacCommand::RxTimingSetupAns]);
    world.hear_868(6_000, &data_up(false, 11, FCtrl::default(), &response));
    world.hear_868(20_000, &confirmed_up(12));
    world.heal(30_000);
    world.hear_868(30_010, &confirmed_up(13));
    world.run_to(40_000);
    let timings: Vec<_> = world.seen.sent[1..].iter().map(|(_, one)| one.timing).collect();
    let after = |tmst, seconds| DownlinkTiming::Delay { tmst, delay: Duration::from_secs(seconds) };
    assert_eq!(timings, [after(6_000_000, 5), after(20_000_000, 5), after(30_010_000, 5)]);
    assert_eq!(world.accepted()[1..], [(11, true), (12, true), (13, true)]);
    assert_eq!(world.session().rx1_delay_s, 5);
}

#[test]
fn a_node_without_a_disk_acknowledges_no_buffered_frame_although_it_has_counters() {
    let mut world = World::cut_off();
    world.state.is_in_memory = true;
    world.hear_868(6_000, &confirmed_up(11));
    world.run_to(9_000);
    assert_eq!(world.answered(), [0; 0]);
    world.heal(20_000);
    world.run_to(22_000);
    assert_eq!(world.accepted(), [(10, false), (11, true)]);
}

#[test]
fn a_node_without_counters_for_the_device_buffers_the_frame_and_says_why_it_does_not_answer() {
    let mut world = World::new("EU868");
    world.no_quorum = true;
    world.hear_868(1_000, &confirmed_up(10));
    world.run_to(5_000);
    assert!(world.seen.sent.is_empty());
    assert!(matches!(
        world.seen.outcomes[..],
        [FrameOutcome::Buffered { .. }, FrameOutcome::NotSent(NotSent::NoFCntRange)]
    ));
    assert_eq!(world.seen.buffered.len(), 1);
}

#[test]
fn a_node_that_restarts_while_it_is_cut_off_goes_on_where_it_was() {
    let mut world = World::cut_off();
    world.hear_868(6_000, &confirmed_up(11));
    world.run_to(8_000);
    let frames: Vec<AcceptUplink> = world
        .pending
        .iter()
        .filter_map(|effect| {
            let Effect::Accept { accept, .. } = effect else { return None };
            Some((**accept).clone())
        })
        .collect();
    let next_f_cnt = *world.seen.f_cnt_writes.last().unwrap();
    let session = world.session().clone();
    world.restart(false, 9);
    world.device().session = Some(session);
    world.no_quorum = true;
    let now = world.now();
    world.mac.handle_quorum(now, false);
    for accept in &frames {
        world.mac.restore_buffered(now.instant, OWNER, minicbor::to_vec(accept).unwrap().into());
    }
    let used = PersistedFCnt {
        session_epoch: next_f_cnt.session_epoch,
        owner_epoch: next_f_cnt.owner_epoch,
        next_unused: next_f_cnt.next_unused,
    };
    world.mac.restore_f_cnt(BTreeMap::from([(DEV_EUI, used)]));
    world.hear_868(10_000, &confirmed_up(12));
    world.run_to(13_000);
    assert_eq!(world.answered(), [6_300, 10_300]);
    assert_eq!(world.seen.f_cnt_writes.last().unwrap().next_unused, next_f_cnt.next_unused + 1);
    world.heal(20_000);
    world.run_to(22_000);
    assert_eq!(world.accepted(), [(10, false), (11, true), (12, true)]);
}

#[test]
fn the_second_copy_is_proposed_if_its_first_node_does_not_come_back() {
    let mut world = World::cut_off();
    let accept = AcceptUplink { f_cnt: 11, owner: OTHER, ..world.seen.accepts[0].clone() };
    let frame = || minicbor::to_vec(&accept).unwrap().into();
    let now = world.now();
    assert_eq!(world.mac.handle_replica(now, OTHER, frame()), None, "it is not on the disk yet");
    world.drain();
    assert!(world.mac.handle_replica(now, OTHER, frame()).is_some());
    world.heal(20_000);
    world.run_to(24_900);
    assert_eq!(world.accepted().len(), 1);
    world.run_to(26_000);
    assert_eq!(world.accepted()[1..], [(11, true)]);
    // The other node buffers a second uplink and sends this node a backup copy. The other node then
    // commits the second uplink, so this node must not propose it again.
    let accept = AcceptUplink { f_cnt: 12, ..accept };
    world.mac.handle_replica(world.now(), OTHER, minicbor::to_vec(&accept).unwrap().into());
    world.drain();
    world.mac.handle_committed(&FrameId::of(&accept), true);
    world.run_to(40_000);
    assert_eq!((world.accepted().len(), world.mac.is_settled()), (2, true));
}

#[test]
fn a_repeat_of_an_accepted_frame_is_answered_although_a_copy_still_waits() {
    let mut world = World::new("EU868");
    world.hear_868(1_000, &confirmed_up(10));
    world.run_to(5_000);
    let accept = AcceptUplink { owner: OTHER, ..world.seen.accepts[0].clone() };
    let now = world.now();
    world.mac.handle_replica(now, OTHER, minicbor::to_vec(&accept).unwrap().into());
    world.drain();
    // Make this node forget that it handled the uplink: clear the cached response and the reserved
    // downlink frame counters.
    (world.mac.downlinks, world.mac.f_cnts) = Default::default();
    world.hear_868(6_000, &confirmed_up(10));
    world.run_to(8_000);
    assert_eq!(world.answered(), [6_200]);
}

#[test]
fn a_request_that_needs_the_log_does_not_hold_back_the_ack() {
    let mut world = World::cut_off();
    let ping_slot_info_req = [0x10, 3];
    world.hear_868(6_000, &data_up(true, 11, FCtrl::default(), &ping_slot_info_req));
    world.run_to(9_000);
    assert_eq!(&world.downlinks()[1].2[10..12], "a0", "ADR, ACK and no FOpts");
}
