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

#[test]
fn a_try_in_class_a_counts_and_a_flush_ends_the_repeats() {
    for (flushes, repeats) in [(false, 2), (true, 0)] {
        let mut log = Log::with_session();
        log.done(enqueue(item(1, true, 3)));
        log.propose(accept(uplink(10)));
        assert!(send(&mut log, false));
        log.propose(frames::tx_ack(5, 1, Some(lorawan::TxStatus::Ok)));
        let mut profile = profile(PROFILE, Some(TENANT), "profile");
        profile.mac.radio =
            Some(Box::new(RadioSettings { class_c_timeout_s: Some(8), ..Default::default() }));
        log.done(Command::PutDeviceProfile(change(profile)));
        if flushes {
            log.done(Command::FlushQueue(DEVICE));
        }
        log.propose(accept(AcceptUplink { receptions: vec![reception(1)], ..uplink(11) }));
        let sent = (0..10).filter(|_| {
            log.pass(20);
            send(&mut log, true)
        });
        assert_eq!(sent.count(), repeats);
        assert!(log.device().queue.is_empty());
    }
}
