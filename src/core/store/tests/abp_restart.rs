//! Tests what becomes of the MAC state of an ABP device whose frame counter goes back.

use mac::PlanReply;

use super::*;

/// NewChannelAns, RXParamSetupAns and RXTimingSetupAns, all positive.
const ANSWERS: [u8; 5] = [0x07, 0x03, 0x05, 0x07, 0x08];

impl Log {
    fn hears(&mut self, f_cnt: u32, answers: &'static [u8]) {
        let (session_epoch, mac_commands) = (self.session().epoch, Bytes::from_static(answers));
        let received_at = wall(self.index.cast_signed());
        let uplink = AcceptUplink { session_epoch, mac_commands, received_at, ..uplink(f_cnt) };
        self.propose(accept(uplink));
        assert_eq!(self.session().uplink.last, Some(f_cnt));
    }

    /// Plans a downlink, and returns its MAC requests.
    fn mac_requests(&mut self) -> Bytes {
        let (reply, _) = self.propose(Command::PlanDownlink(plan_request(self.session().epoch.0)));
        let Reply::Plan(PlanReply::Planned { requests, .. }) = reply else { panic!("{reply:?}") };
        requests
    }
}

/// A device that has accepted other windows and a channel, and the requests that told it so.
fn moved(level: u32) -> (Log, Bytes) {
    let mut log = Log::with_session();
    log.state.core.feature_level = level;
    let device = Device { skip_f_cnt_check: true, ..device(DEVICE) };
    log.done(Command::PutDevice(Box::new(change(device))));
    let extra_channels_hz = vec![867_100_000];
    let mac = MacProfile { rx1_delay_s: 5, rx2_dr: Some(3), extra_channels_hz, ..mac_profile() };
    let profile = DeviceProfile { mac, ..profile(PROFILE, Some(TENANT), "profile") };
    log.done(Command::PutDeviceProfile(change(profile)));
    log.hears(8, &[]);
    let requests = log.mac_requests();
    log.hears(10, &ANSWERS);
    assert_eq!((state(&log), log.mac_requests().len()), ((5, 3, 1), 0));
    (log, requests)
}

fn state(log: &Log) -> (u8, u8, usize) {
    let session = log.session();
    (session.rx1_delay_s, session.rx2_dr, session.extra_channels.len())
}

#[test]
fn a_restart_restores_the_first_windows_and_every_request_is_sent_again() {
    let (mut log, requests) = moved(FEATURE_LEVEL);
    for first in [0, 1] {
        log.hears(first, &[]);
        assert_eq!(state(&log), (1, 0, 0));
        assert_eq!(log.mac_requests(), requests);
        log.hears(3, &ANSWERS);
        assert_eq!(state(&log), (5, 3, 1));
    }
}

#[test]
fn a_frame_that_was_overtaken_leaves_the_windows() {
    let (mut log, _) = moved(FEATURE_LEVEL);
    for f_cnt in [9, 500, 498] {
        log.hears(f_cnt, &[]);
        assert_eq!(state(&log), (5, 3, 1), "{f_cnt}");
    }
    log.hears(40, &[]);
    assert_eq!(state(&log), (1, 0, 0), "a restart whose first frames nobody heard");
}

/// A stalled gateway brings uplinks 11 and 12 together. Another node has buffered 12 earlier.
#[test]
fn an_uplink_that_was_held_up_shows_no_restart_between_two_copies() {
    for (is_11_used, events) in [(false, 0), (true, 1)] {
        let (mut log, _) = moved(FEATURE_LEVEL);
        if is_11_used {
            log.hears(11, &[]);
        }
        let (session_epoch, start) = (log.session().epoch, wall(log.index.cast_signed()));
        let mut propose = |f_cnt, after_ms, late| {
            let received_at = start.saturating_add(clock::Duration::from_millis(after_ms));
            let digest = Digest([u8::try_from(f_cnt).unwrap() + 100; 16]);
            let receptions = Vec::new();
            let one = AcceptUplink { session_epoch, received_at, late, ..uplink(f_cnt) };
            let before = log.state.next_event();
            log.propose(accept(AcceptUplink { digest, receptions, ..one }));
            log.state.next_event() - before
        };
        propose(11, 3_000, true);
        propose(12, 3_001, true);
        assert_eq!(propose(12, 1_000, true).min(1), events, "{is_11_used}");
    }
}

#[test]
fn below_its_feature_level_a_restart_changes_and_stores_nothing() {
    let (mut log, _) = moved(OldRule::RestartKeepsMacState.last_level());
    assert_eq!(log.session().boot_windows, None);
    log.hears(0, &[]);
    assert_eq!(state(&log), (5, 3, 1));
}
