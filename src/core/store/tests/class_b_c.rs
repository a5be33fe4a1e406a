//! Tests how often a confirmed item is sent to a device that never acknowledges it.

use mac::{PlanReply, RadioSettings};

use super::*;

/// Sends the first item if that is due. Returns whether it was.
fn send(log: &mut Log, class_b_c: bool) -> bool {
    let uplink_f_cnt = log.session().uplink.last.unwrap();
    let plan = PlanDownlink { uplink_f_cnt, class_b_c, ..plan_request(1) };
    let reply = log.propose(Command::PlanDownlink(plan)).0;
    matches!(reply, Reply::Plan(PlanReply::Planned { item: Some(_), .. }))
}

pub(super) fn set_class_c(log: &mut Log, class_c_timeout_s: Option<u32>) {
    set_radio(log, RadioSettings { class_c_timeout_s, ..Default::default() });
}

pub(super) fn set_radio(log: &mut Log, radio: RadioSettings) {
    let mut profile = log.state.device_profile(PROFILE).unwrap().clone();
    profile.mac.radio = Some(Box::new(radio));
    log.done(Command::PutDeviceProfile(change(profile)));
}

/// Moves the profile to AS923 with class C, where RX2 then carries 11 bytes.
pub(super) fn set_dwell_time(log: &mut Log) {
    let mut profile = log.state.device_profile(PROFILE).unwrap().clone();
    let tx_params = mac::TxParams { downlink_dwell_time: true, ..Default::default() };
    let radio = RadioSettings { tx_params, class_c_timeout_s: Some(8), ..Default::default() };
    (profile.mac.region, profile.mac.radio) = ("AS923".into(), Some(Box::new(radio)));
    log.state.device_profiles.insert(PROFILE, profile.into());
    log.state.change_device(DEVICE, |device| device.sessions.current_mut().unwrap().rx2_dr = 2);
}

#[test]
fn a_try_in_class_a_counts_and_a_flush_ends_the_repeats() {
    for (flushes, repeats) in [(false, 2), (true, 0)] {
        let mut log = Log::with_session();
        log.done(enqueue(item(1, true, 3)));
        log.propose(accept(uplink(10)));
        assert!(send(&mut log, false));
        log.propose(frames::tx_ack(5, 1, Some(lorawan::TxStatus::Ok)));
        set_class_c(&mut log, None);
        if flushes {
            log.done(Command::FlushQueue(DEVICE));
        }
        set_class_c(&mut log, Some(8));
        log.propose(accept(AcceptUplink { receptions: vec![reception(1)], ..uplink(11) }));
        let sent = (0..10).filter(|_| {
            log.pass(20);
            send(&mut log, true)
        });
        assert_eq!(sent.count(), repeats);
        assert!(log.device().queue.is_empty());
    }
}
