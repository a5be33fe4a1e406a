//! Tests how the cluster handles delayed uplinks. An uplink is called delayed if it waited in a
//! node's buffer while the cluster accepted newer uplinks from the same device.

use mac::{AcceptUplink, SessionEpoch, UplinkReply};

use super::*;
use crate::{ClusterSettings, Event, MemberStatus, NodeIdentity};

fn late(f_cnt: u32) -> AcceptUplink {
    AcceptUplink { late: true, ..uplink(f_cnt) }
}

/// Returns a late uplink that was received so many seconds after the log began.
fn late_at(f_cnt: u32, seconds: i64) -> AcceptUplink {
    AcceptUplink { received_at: wall(seconds), ..late(f_cnt) }
}

/// Returns the uplink as a gateway with a clock has heard it, so many seconds after the log began.
fn heard(frame: AcceptUplink, seconds: u32) -> AcceptUplink {
    let (gw_time, tmst) = (Some(wall(seconds.into())), seconds * 1_000_000);
    let one = mac::Reception { gw_time, tmst, ns_time: frame.received_at, ..reception(1) };
    AcceptUplink { receptions: vec![one], ..frame }
}

impl Log {
    /// Returns a log with an ABP device that may restart its frame counter.
    fn with_restarts() -> Self {
        let mut log = Self::with_device();
        let device = Device { skip_f_cnt_check: true, ..device(DEVICE) };
        log.done(Command::PutDevice(Box::new(change(device))));
        log.done(activate(ADDRESS, 5));
        log
    }

    /// Returns whether the state machine accepts the uplink. Also asserts that an `up` event is
    /// written only for an accepted uplink.
    fn takes(&mut self, frame: AcceptUplink) -> bool {
        let (f_cnt, is_late) = (frame.f_cnt, frame.late);
        let (reply, applied) = self.propose(accept(frame));
        let accepted = matches!(reply, Reply::Uplink(UplinkReply::Accepted { .. }));
        let written: Vec<_> = applied
            .events
            .iter()
            .filter_map(|record| {
                let Event::Up(up) = &record.event else { return None };
                Some((up.f_cnt, up.late))
            })
            .collect();
        assert_eq!(written, if accepted { vec![(f_cnt, is_late)] } else { vec![] }, "{reply:?}");
        accepted
    }

    /// Returns a log in which only the buffers of members keep a gap.
    fn without_backlogs() -> Self {
        let mut log = Self::with_session();
        let settings = ClusterSettings { late_max_s: Some(0), ..ClusterSettings::default() };
        log.done(Command::SetClusterSettings(settings));
        log
    }

    fn settle(&mut self, node: u64, index: u64) {
        self.done(Command::Settled { node: NodeId(node), index });
    }
}

#[test]
fn a_frame_that_had_to_wait_is_accepted_once_behind_newer_ones() {
    let mut log = Log::with_session();
    assert!(log.takes(uplink(8)) && log.takes(uplink(12)));
    let reserved = log.session().n_f_cnt_down;
    assert!(!log.takes(uplink(9)), "a live frame must be above the last one");
    assert!(log.takes(late(10)) && log.takes(late(9)));
    assert!(!log.takes(late(10)) && !log.takes(late(9)) && !log.takes(late(8)));
    assert_eq!(
        log.propose(accept(late(12))).0,
        Reply::Uplink(UplinkReply::Duplicate { winner: NODE })
    );
    assert_eq!(log.session().uplink.last, Some(12));
    assert_eq!(log.session().n_f_cnt_down, reserved, "a late frame changes no downlink counter");
    // The `late` flag says that the uplink waited in a buffer, not that it is out of order. A
    // buffered uplink can have a higher frame counter than any accepted so far.
    assert!(log.takes(late(14)) && log.takes(late(11)) && log.takes(late(13)));
    assert_eq!(log.session().gaps, None);
}

#[test]
fn a_frame_of_an_ended_session_is_accepted_once() {
    let mut log = Log::with_session();
    assert!(log.takes(uplink(8)) && log.takes(uplink(10)));
    log.done(activate(ADDRESS, 5));
    let before = log.device().sessions.current().cloned();
    for (f_cnt, accepted) in [(9, true), (9, false), (10, false), (12, true), (11, true)] {
        assert_eq!(log.takes(late(f_cnt)), accepted, "{f_cnt}");
    }
    assert_eq!(log.device().sessions.current(), before.as_ref(), "the new session is as it was");
    for _ in 0..4 {
        log.done(activate(ADDRESS, 5));
    }
    assert!(log.takes(late(20)), "a member may still buffer it");
    for _ in 0..508 {
        log.done(activate(ADDRESS, 5));
    }
    assert!(!log.takes(late(21)), "512 sessions are remembered");
}

#[test]
fn the_keys_of_ended_sessions_are_kept_for_backlogs() {
    let mut log = Log::with_device();
    log.done(frames::keys());
    for number in 1..=70 {
        log.propose(Command::AcceptJoin(Box::new(join(number, number.into()))));
        let session_epoch = SessionEpoch(number.into());
        assert!(log.takes(AcceptUplink { session_epoch, ..uplink(0) }));
    }
    assert_eq!(log.state.ended_sessions_by_addr(ADDRESS).count(), 64);
    log.pass(29 * 86_400);
    assert_eq!(log.state.ended_sessions_by_addr(ADDRESS).count(), 64);
    log.pass(86_400);
    assert_eq!(log.state.ended_sessions_by_addr(ADDRESS).count(), 0);
}

#[test]
fn an_activation_keeps_the_old_keys_and_a_deactivation_forgets_them() {
    let mut log = Log::with_session();
    log.done(activate(ADDRESS, 5));
    assert_eq!(log.state.ended_sessions_by_addr(ADDRESS).count(), 1);
    log.done(Command::Deactivate(DEVICE));
    assert_eq!(log.state.ended_sessions_by_addr(ADDRESS).count(), 0);
}

#[test]
fn a_member_that_returns_after_four_weeks_hands_in_its_frames() {
    let mut log = Log::with_session();
    let identity = NodeIdentity { key: [2; 32], name: "n2@b".into(), address: "b:1".into() };
    let admit = Command::AdmitMember { identity, feature_level: FEATURE_LEVEL, replaces: None };
    let (Reply::Admitted(node), _) = log.propose(admit) else { panic!("not admitted") };
    log.done(Command::SetMemberStatus { node, status: MemberStatus::Cleaned });
    assert!((12..2_000).step_by(2).all(|f_cnt| log.takes(uplink(f_cnt))));
    log.settle(NODE.0, log.index);
    log.pass(28 * 86_400);
    assert!(log.takes(uplink(2_000)));
    assert!((11..2_000).all(|f_cnt| log.takes(late(f_cnt)) == (f_cnt % 2 == 1)));
}

#[test]
fn a_counter_that_was_reset_during_a_cut_goes_on_in_the_new_session() {
    let mut log = Log::with_restarts();
    assert!(log.takes(uplink(500)));
    // The device restarts while its gateways can reach only a node that is partitioned from the
    // cluster. The partitioned node knows only about the device's old session.
    let after_reset = |f_cnt| AcceptUplink { f_cnt_reset: true, ..late(f_cnt) };
    assert!(log.takes(after_reset(0)) && log.takes(after_reset(1)) && log.takes(after_reset(2)));
    assert!(!log.takes(after_reset(1)));
    assert!(log.takes(late_at(501, -9)), "a frame from before the restart");
    assert_eq!((log.session().epoch, log.session().uplink.last), (SessionEpoch(2), Some(2)));
}

#[test]
fn the_same_bytes_after_each_restart_are_events_with_ids_of_their_own_in_any_order() {
    let mut log = Log::with_restarts();
    let minutes_ago = [12, 11, 10, 8, 7, 6, 5, 1, 9, 3, 2, 4];
    let mut ids = std::collections::BTreeSet::new();
    for minutes in minutes_ago {
        let (_, applied) = log.propose(accept(late_at(0, -60 * minutes)));
        let uplinks = applied.events.iter().filter(|record| matches!(record.event, Event::Up(_)));
        ids.extend(uplinks.map(|record| record.id));
    }
    assert_eq!(ids.len(), minutes_ago.len());
    for minutes in minutes_ago {
        assert!(!log.takes(late_at(0, 1 - 60 * minutes)), "the copy of another node");
    }
}

#[test]
fn a_retransmission_from_a_backlog_without_times_is_no_restart() {
    let mut log = Log::with_restarts();
    let arriving = |seconds, uplink| {
        let receptions = vec![mac::Reception { ns_time: wall(seconds), ..reception(1) }];
        AcceptUplink { received_at: wall(seconds), receptions, ..uplink }
    };
    assert!(log.takes(arriving(0, uplink(101))) && log.takes(arriving(1, late(91))));
    assert!(log.takes(arriving(2, uplink(102))) && !log.takes(arriving(4, uplink(91))));
    assert_eq!((log.session().epoch, log.session().uplink.last), (SessionEpoch(1), Some(102)));
}

#[test]
fn a_backlog_goes_on_in_the_session_although_the_nodes_clock_is_ahead() {
    const AHEAD_S: i64 = 72_000;
    let mut log = Log::with_restarts();
    log.done(Command::PutGateway(Box::new(create(registry::gateway(1, TENANT)))));
    assert!(log.takes(heard(uplink(20), 0)));
    log.now = AHEAD_S + 100;
    assert!(log.takes(heard(AcceptUplink { received_at: wall(AHEAD_S + 40), ..uplink(22) }, 40)));
    assert!(log.takes(heard(late_at(23, 60), 60)));
    assert_eq!(log.session().uplink.last, Some(23), "only the last uplink can be answered");
    assert!(log.takes(heard(late_at(21, 20), 20)));
    assert_eq!(log.session().uplink.last, Some(23));
}

#[test]
fn the_time_of_a_gateway_shows_the_copy_of_a_node_whose_clock_is_behind() {
    let mut log = Log::with_restarts();
    log.done(Command::PutGateway(Box::new(create(registry::gateway(1, TENANT)))));
    assert!(log.takes(heard(uplink(20), 0)));
    log.now = 100;
    assert!(log.takes(heard(late_at(21, 60), 60)));
    assert!(!log.takes(heard(late_at(21, 32), 60)), "the same transmission");
    assert!(log.takes(heard(late_at(21, 90), 90)), "the same bytes after a restart");
}

#[test]
fn a_gap_stays_until_every_member_has_settled_it() {
    let mut log = Log::without_backlogs();
    let identity = NodeIdentity { key: [2; 32], name: "n2@b".into(), address: "b:1".into() };
    let admit = Command::AdmitMember { identity, feature_level: FEATURE_LEVEL, replaces: None };
    let (Reply::Admitted(second), _) = log.propose(admit) else { panic!("not admitted") };
    let before = log.index;
    assert!(log.takes(uplink(12)));
    let gap = log.index;
    // The new member reports that it has no buffered uplinks (`Settled`). A network partition then
    // isolates the member, which buffers the uplink with frame counter 9. The partition also delays
    // the member's report. By the time the report is committed, the member's buffer is no longer
    // empty. The report includes the member's position in the Raft log at the time of sending.
    log.settle(NODE.0, gap);
    log.settle(second.0, before);
    assert!(log.takes(late(9)));
    log.settle(second.0, gap);
    assert!(!log.takes(late(10)), "no member has a frame from before");
    log.settle(second.0, before);
    assert!(!log.takes(late(10)), "an older report changes nothing");
}

#[test]
fn the_frames_of_a_member_that_was_given_up_or_removed_count_for_a_week() {
    for status in [MemberStatus::Cleaned, MemberStatus::Revoked] {
        let mut log = Log::without_backlogs();
        let identity = NodeIdentity { key: [2; 32], name: "n2@b".into(), address: "b:1".into() };
        let admit = Command::AdmitMember { identity, feature_level: FEATURE_LEVEL, replaces: None };
        let (Reply::Admitted(node), _) = log.propose(admit) else { panic!("not admitted") };
        log.done(Command::SetMemberStatus { node, status });
        assert!(log.takes(uplink(12)));
        let gap = log.index;
        log.settle(NODE.0, gap);
        log.pass(7 * 24 * 3_600);
        assert!(log.takes(late(9)));
        log.pass(60);
        assert!(!log.takes(late(10)));
    }
}

#[test]
fn below_its_feature_level_the_log_takes_no_late_frame() {
    let mut log = Log::default();
    log.done(Command::Bootstrap {
        cluster_id: id(9),
        cluster_name: "test".into(),
        node: NODE,
        admin: user(ADMIN, "admin"),
        tenant: tenant(TENANT, "one"),
        initial_members: Vec::new(),
        feature_level: Some(OldRule::NoGaps.last_level()),
    });
    log.done(Command::PutApplication(create(application(APPLICATION, TENANT, "app"))));
    log.done(Command::PutDeviceProfile(create(profile(PROFILE, Some(TENANT), "profile"))));
    log.done(Command::PutDevice(Box::new(create(device(DEVICE)))));
    log.done(activate(ADDRESS, 5));
    assert!(log.takes(uplink(12)) && !log.takes(uplink(9)));
    assert_eq!((log.session().gaps.clone(), log.device().sessions.ended().len()), (None, 0));
}

#[test]
fn an_overtaken_uplink_has_its_status_event() {
    let mut log = Log::with_session();
    log.propose(accept(uplink(8)));
    log.propose(accept(uplink(10)));
    let report = AcceptUplink { mac_commands: vec![6, 128, 10].into(), ..late(9) };
    let events = log.propose(accept(report)).1.events;
    assert_eq!(events[0].event, Event::Status { margin_db: 10, battery: 128 });
}

#[test]
#[ignore = "known fault: the acknowledgement in an overtaken uplink is ignored"]
fn known_fault_an_overtaken_uplink_acknowledges_its_downlink() {
    let mut log = Log::with_session();
    log.propose(accept(uplink(8)));
    log.done(enqueue(item(1, true, 3)));
    frames::plan(&mut log);
    log.propose(accept(uplink(10)));
    let events = log.propose(accept(AcceptUplink { ack: true, ..late(9) })).1.events;
    assert!(events.iter().any(|one| matches!(one.event, Event::Ack { acknowledged: true, .. })));
}

#[test]
#[ignore = "known fault: with skipFCntCheck, a report that its gateway repeats is a second event"]
fn known_fault_the_same_report_of_a_gateway_is_one_event() {
    let mut log = Log::with_restarts();
    assert!(log.takes(heard(AcceptUplink { received_at: wall(1), ..uplink(40) }, 1)));
    log.pass(60);
    let again = AcceptUplink { f_cnt_reset: true, received_at: wall(61), ..uplink(40) };
    assert!(!log.takes(heard(again, 1)));
}
