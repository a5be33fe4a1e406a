//! Tests join servers, and the sessions that they give.

use mac::{JoinReply, JoinServerContext, OutsideJoin};

use super::*;
use crate::Event;
use crate::join_servers::JoinServer;

pub(super) fn put(name: &str, prefixes: &[&str]) -> Command {
    Command::PutJoinServer(Box::new(create(JoinServer {
        name: name.into(),
        prefixes: prefixes.iter().map(|text| text.parse().unwrap()).collect(),
        settings: Sealed { bytes: [1].into(), ..sealed(1) },
        updated_at: WallTime::UNIX_EPOCH,
    })))
}

fn outside(dev_nonce: u16, context: Option<JoinServerContext>) -> Command {
    let outside = Some(OutsideJoin { context: context.map(Box::new) });
    Command::AcceptJoin(Box::new(AcceptJoin { outside, ..join(dev_nonce, 0) }))
}

#[test]
fn the_longest_prefix_chooses_the_join_server_and_none_has_two() {
    let mut log = Log::bootstrapped();
    log.done(put("wide", &["7000000000000000/8"]));
    log.done(put("narrow", &["70b3d57ed0000000/36", "0000000000000001"]));
    let name_of = |text: &str| Some(log.state.join_server_of(text.parse().unwrap())?.name.clone());
    assert_eq!(name_of("70b3d57edfffffff").unwrap(), "narrow");
    assert_eq!(name_of("70b3d57ee0000000").unwrap(), "wide");
    assert_eq!(name_of("0000000000000002"), None);
    for again in [put("other", &["7000000000000000/8"]), put("WIDE", &["0100000000000000/8"])] {
        assert!(matches!(log.refused(again), Refusal::AlreadyExists(_)));
    }
}

#[test]
fn a_request_makes_one_session_also_after_the_device_was_edited() {
    let mut log = Log::with_device();
    let is_accepted = |log: &mut Log| {
        matches!(log.propose(outside(7, None)).0, Reply::Join(JoinReply::Accepted { .. }))
    };
    assert!(is_accepted(&mut log));
    log.done(Command::PutDevice(Box::new(change(device(DEVICE)))));
    assert!(log.state.is_nonce_used(DEVICE, JOIN_EUI, DevNonce(7)) && !is_accepted(&mut log));
    log.done(Command::FlushDevNonces(DEVICE));
    assert!(is_accepted(&mut log));
}

#[test]
fn plaintext_is_not_sent_in_a_session_whose_app_s_key_is_the_applications() {
    let mut log = Log::with_device();
    let mut keeping = profile(PROFILE, Some(TENANT), "keeps its queue");
    keeping.flush_queue_on_activate = false;
    log.done(Command::PutDeviceProfile(change(keeping)));
    log.done(enqueue(item(1, false, 3)));
    let context = JoinServerContext { session_key_id: vec![9], app_s_key: None };
    let (_, applied) = log.propose(outside(7, Some(context.clone())));
    let joined =
        Event::Join { dev_addr: ADDRESS, join_server: Some(Box::new(context)), relayed: None };
    assert_eq!(applied.events[0].event, joined);
    assert!(matches!(log.refused(enqueue(item(2, false, 3))), Refusal::Invalid(_)));

    log.propose(accept(uplink(0)));
    let (_, applied) = log.propose(Command::PlanDownlink(plan_request(1)));
    let Event::Log { description, .. } = &applied.events[0].event else { panic!("{applied:?}") };
    assert!(
        description.to_string().contains("only the application has the AppSKey"),
        "{description}"
    );
    assert!(log.device().queue.is_empty());
}

#[test]
fn ciphertext_that_follows_the_join_event_stays_and_earlier_ciphertext_goes() {
    let mut log = Log::with_device();
    let mut keeping = profile(PROFILE, Some(TENANT), "keeps its queue");
    keeping.flush_queue_on_activate = false;
    log.done(Command::PutDeviceProfile(change(keeping)));
    for number in [1, 2] {
        let context = JoinServerContext { session_key_id: vec![number], app_s_key: None };
        log.propose(outside(number.into(), Some(context)));
        log.done(enqueue(QueueItem { encrypted_f_cnt: Some(0), ..item(number, false, 3) }));
    }
    // Another node hears the device, and would get the first counters.
    let (session_epoch, received_by) = (SessionEpoch(2), Some(NodeId(2)));
    log.propose(accept(AcceptUplink { session_epoch, received_by, ..uplink(0) }));
    let left: Vec<_> = log.device().queue.iter().map(|item| item.id).collect();
    assert_eq!(left, [item(2, false, 3).id]);
    let plan = PlanDownlink { next_f_cnt: Some(0), ..plan_request(2) };
    let (reply, _) = log.propose(Command::PlanDownlink(plan));
    assert!(
        matches!(reply, Reply::Plan(mac::PlanReply::Planned { item: Some(_), .. })),
        "{reply:?}"
    );
}
