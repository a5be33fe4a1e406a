//! Tests that a rejoin-request is accepted once, and costs the device nothing.

use std::collections::BTreeSet;

use mac::{JoinReply, Rejoin};

use super::*;
use crate::EventRecord;

fn rejoin(log: &mut Log, rejoin: Rejoin, rj_count: u16) -> Result<EventRecord, JoinReply> {
    let next = log.device().keys.as_ref().unwrap().next_join_nonce.0;
    let join = AcceptJoin {
        rejoin: Some(rejoin),
        mac_version: MacVersion::V1_1_0,
        ..join(rj_count, next)
    };
    let (Reply::Join(reply), mut applied) = log.propose(Command::AcceptJoin(Box::new(join))) else {
        panic!("no join reply")
    };
    applied.events.pop().ok_or(reply)
}

#[test]
fn each_rj_count_is_accepted_once_and_gives_an_event_of_its_own() {
    let mut log = Log::with_session();
    let (nwk_key, app_key) = (sealed(9), Some(sealed(8)));
    log.done(Command::SetDeviceKeys {
        dev_eui: DEVICE,
        must_exist: None,
        nwk_key,
        app_key,
        gen_app_key: None,
    });
    log.done(enqueue(item(1, false, 3)));
    let (old, new) = (SessionEpoch(1), SessionEpoch(2));
    let first = rejoin(&mut log, Rejoin::Type0(old), 1).unwrap();
    assert_eq!(rejoin(&mut log, Rejoin::Type2(old), 1), Err(JoinReply::DevNonceUsed));
    assert_eq!(log.session().epoch, old);

    log.propose(accept(AcceptUplink { session_epoch: new, ..uplink(0) }));
    assert_eq!(rejoin(&mut log, Rejoin::Type0(old), 2), Err(JoinReply::Gone));
    let second = rejoin(&mut log, Rejoin::Type0(new), 1).unwrap();
    let third = rejoin(&mut log, Rejoin::Type1, 1).unwrap();
    assert_eq!(rejoin(&mut log, Rejoin::Type1, 1), Err(JoinReply::DevNonceUsed));
    assert_eq!(BTreeSet::from([first.id, second.id, third.id]).len(), 3);
    assert_eq!(log.device().queue.len(), 1);

    // The device may already have the keys of the pending session.
    let force = mac::ForceRejoin::default();
    log.done(Command::ForceRejoin(DEVICE, force));
    assert_eq!(log.device().pending_session.as_ref().unwrap().rejoin().force, Some(force));
}
