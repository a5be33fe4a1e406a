//! Tests creating a new cluster from the backup of an old cluster. In these tests, the old cluster
//! keeps running after the backup was taken. The new cluster must not reuse any downlink frame
//! counter or JoinNonce that the old cluster has used.

use std::collections::BTreeSet;

use clock::Duration;
use mac::{JoinReply, UplinkReply};

use super::snapshots::restore;
use super::*;
use crate::{CHUNK_BYTES, Renewal, Renewed, SKIPPED_MIN, Usage};

/// Time between two uplinks, in seconds.
const EVERY: u64 = 10;

/// The downlink frame counters and JoinNonces that one device has used. The tests keep this record
/// across a restore to detect reuse.
#[derive(Default)]
struct Ledger {
    f_cnts: BTreeSet<u32>,
    join_nonces: BTreeSet<u32>,
}

impl Ledger {
    /// Sends uplinks from the device. The cluster reserves one downlink frame counter for each
    /// uplink, and this function records that counter.
    fn uplinks(&mut self, log: &mut Log, f_cnts: core::ops::Range<u32>, usage: &mut Usage) {
        let epoch = log.session().epoch;
        for f_cnt in f_cnts {
            log.pass(EVERY);
            let received_at = wall(log.now);
            let frame = AcceptUplink { received_at, session_epoch: epoch, ..uplink(f_cnt) };
            let (reply, applied) = log.propose(accept(frame));
            let Reply::Uplink(UplinkReply::Accepted { range, .. }) = reply else {
                panic!("{f_cnt}: {reply:?}")
            };
            let range = range.expect("there are numbers left");
            assert_eq!(range.hi, range.lo + 1, "a quiet device gets single numbers");
            assert!(self.f_cnts.insert(range.lo), "number {} leaves twice", range.lo);
            applied.events.iter().for_each(|record| usage.note(record));
        }
    }

    fn join(&mut self, log: &mut Log, dev_nonce: u16) {
        let next = log.device().keys.as_ref().unwrap().next_join_nonce;
        let next = log.state.committed_join_nonce(next).0;
        let reply = log.propose(Command::AcceptJoin(Box::new(join(dev_nonce, next)))).0;
        assert!(matches!(reply, Reply::Join(JoinReply::Accepted { .. })), "{reply:?}");
        assert!(self.join_nonces.insert(next), "JoinNonce {next} leaves twice");
    }
}

fn with_keys(log: &mut Log) {
    let (nwk_key, app_key) = (sealed(9), None);
    log.done(Command::SetDeviceKeys {
        dev_eui: DEVICE,
        must_exist: None,
        nwk_key,
        app_key,
        gen_app_key: None,
    });
}

/// Creates a new cluster from a saved state.
fn renewed(saved: &Log, renewal: Renewal) -> (Log, Renewed) {
    let mut log = saved.clone();
    log.state = restore(&saved.state);
    let renewed = log.state.renew(&Renewal { cluster: id(77), ..renewal }).unwrap();
    log.state = restore(&log.state);
    (log, renewed)
}

#[test]
fn no_counter_and_no_join_nonce_comes_again_after_a_restore() {
    let (mut old, mut ledger) = (Log::with_session(), Ledger::default());
    with_keys(&mut old);
    ledger.uplinks(&mut old, 8..20, &mut Usage::default());
    ledger.join(&mut old, 1);
    let saved = old.clone();
    // The old cluster keeps running after the backup. A restore skips at least `SKIPPED_MIN`
    // downlink frame counters. Test close to that limit: the old cluster uses just under
    // `SKIPPED_MIN` frame counters after the backup.
    ledger.uplinks(&mut old, 20..20 + SKIPPED_MIN - 10, &mut Usage::default());
    (2..1_000).for_each(|nonce| ledger.join(&mut old, nonce));
    let (mut new, summary) = renewed(&saved, Renewal::default());
    assert_eq!((summary.ended, summary.muted, summary.far.len()), (0, 0, 0));
    ledger.uplinks(&mut new, 20 + SKIPPED_MIN..5_000, &mut Usage::default());
    (1_000..1_100).for_each(|nonce| ledger.join(&mut new, nonce));
}

#[test]
fn a_busy_device_skips_twice_what_it_has_probably_used() {
    let (mut old, mut ledger) = (Log::with_session(), Ledger::default());
    let mut usage = Usage::default();
    ledger.uplinks(&mut old, 8..1_008, &mut usage);
    let saved = old.clone();
    ledger.uplinks(&mut old, 1_008..11_008, &mut Usage::default());
    let elapsed = Duration::from_secs(10_000 * EVERY);
    let renewal = Renewal { elapsed, usage, ..Renewal::default() };
    let (mut new, summary) = renewed(&saved, renewal);
    assert_eq!(summary.far.len(), 0, "LoRaWAN 1.0.4 has no limit on the gap");
    assert!(new.session().n_f_cnt_down.next > 20_000);
    ledger.uplinks(&mut new, 11_008..12_000, &mut Usage::default());
}

#[test]
fn confirmed_uplinks_count_where_the_event_log_is_missing() {
    let mut log = Log::with_session();
    for f_cnt in 8..108 {
        log.pass(EVERY);
        log.propose(accept(AcceptUplink { confirmed: true, ..uplink(f_cnt) }));
    }
    let before = log.session().n_f_cnt_down.next;
    let elapsed = Duration::from_secs(100 * 3_600);
    let (new, _) = renewed(&log, Renewal { elapsed, ..Renewal::default() });
    assert!(new.session().n_f_cnt_down.next - before >= 2 * 50 * 100);
}

#[test]
fn the_new_cluster_has_one_node_and_names_its_parent() {
    let mut old = Log::with_session();
    old.done(Command::PutMqttAccount(create(account("all", MqttScope::All))));
    for (client_id, expiry_s) in [("stays", 60), ("goes", 0)] {
        let (client_id, account) = (client_id.to_owned(), "all".to_owned());
        let clean_start = false;
        let open = Command::OpenClientSession {
            client_id,
            account,
            clean_start,
            expiry_s,
            node: NodeId(7),
        };
        old.propose(open);
    }
    old.propose(accept(AcceptUplink { adr: true, owner: NodeId(7), ..uplink(8) }));
    old.done(enqueue(item(1, true, 3)));
    let (mut new, summary) = renewed(&old, Renewal { first_event: 99, ..Renewal::default() });
    let cluster = new.state.cluster().unwrap().clone();
    assert_eq!((cluster.id, cluster.name.as_str()), (id(77), "test"));
    assert_eq!(cluster.parent.map(|parent| (parent.id, parent.nodes.len())), Some((id(9), 1)));
    let node = NodeId(1_001 + new.state.applied_index());
    assert_eq!(new.state.members().map(|(id, _)| id).collect::<Vec<_>>(), [node]);
    assert_eq!(summary.queued, 1);
    assert_eq!(new.session().n_f_cnt_down.range, None, "no node holds numbers");
    assert_eq!(new.state.first_event(), new.state.next_event(), "no event row is left");
    let sessions: Vec<_> =
        new.state.client_sessions().map(|one| (&*one.client_id, one.node)).collect();
    assert_eq!(sessions, [("stays", None)]);
    assert!(new.state.user_named("admin").is_some() && new.state.mqtt_account("all").is_some());
    // After the restore, the node sends its first `Boot` command. The new cluster must recognise
    // the node as a member.
    let boot = Command::Boot { node, boot: 1, feature_level: FEATURE_LEVEL, identity: None };
    new.done(boot);
    assert!(new.state.snapshot().all(|chunk| chunk.len() < 2 * CHUNK_BYTES));
    assert!(State::new().renew(&Renewal::default()).is_none(), "an empty state has no cluster");
}

#[test]
fn after_a_long_time_devices_join_again_and_personalised_ones_only_send() {
    let mut old = Log::with_session();
    let renewal = || Renewal { end_sessions: true, ..Renewal::default() };
    let (mut new, summary) = renewed(&old, renewal());
    assert_eq!((summary.ended, summary.muted), (0, 1));
    let reply = new.propose(accept(uplink(8))).0;
    let is_mute = matches!(reply, Reply::Uplink(UplinkReply::Accepted { range: None, .. }));
    assert!(is_mute, "{reply:?}");

    with_keys(&mut old);
    Ledger::default().join(&mut old, 1);
    old.propose(accept(AcceptUplink { session_epoch: SessionEpoch(2), ..uplink(0) }));
    assert!(!old.session().abp);
    let (mut new, summary) = renewed(&old, renewal());
    assert_eq!((summary.ended, summary.muted), (1, 0));
    assert_eq!(new.device().sessions.current(), None);
    let frame = AcceptUplink { session_epoch: SessionEpoch(2), ..uplink(1) };
    assert_eq!(new.propose(accept(frame)).0, Reply::Uplink(UplinkReply::Gone));
    Ledger::default().join(&mut new, 2);
}

#[test]
fn the_same_copy_can_be_started_twice() {
    let (mut old, mut ledger) = (Log::with_session(), Ledger::default());
    with_keys(&mut old);
    ledger.uplinks(&mut old, 8..20, &mut Usage::default());
    let (copy, copied_at) = (old.clone(), old.state.now());
    ledger.uplinks(&mut old, 20..30, &mut Usage::default());
    for (start, f_cnts) in [(1, 30..40), (2, 40..50)] {
        let mut again = copy.clone();
        again.pass(start * 3_600);
        for _ in 0..2 {
            again.done(Command::SkipFCnts(copied_at));
        }
        assert!(again.session().n_f_cnt_down.next < 2 * SKIPPED_MIN, "it skips them once");
        ledger.uplinks(&mut again, f_cnts, &mut Usage::default());
        ledger.join(&mut again, u16::try_from(start).unwrap());
    }
}
