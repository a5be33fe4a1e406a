//! Orders of events that are too rare for random faults to meet often.

use super::cluster::Cluster;
use super::{FRAMES, NOTES, START, all_of, key, note, text};
use crate::{Effect, EventualStore, Key, Member, MemberId};

const ROW: Key = key(START, 1);

/// Returns two members with factor 1: the holder of [`ROW`], and the other one.
fn pair() -> (Cluster, MemberId, MemberId) {
    let cluster = Cluster::new(1, 2, 1, &[FRAMES]);
    let holder = cluster.holders(&FRAMES, ROW)[0];
    (cluster, holder, 3 - holder)
}

#[test]
fn a_holder_confirms_a_write_only_from_its_disk() {
    let mut cluster = Cluster::new(1, 2, 2, &[NOTES]);
    cluster.nodes[&2].disk.image().capacity = Some(0);
    let receipt = cluster.write(1, note(1), text("x"));
    assert_eq!((receipt.copies, receipt.missing), ([1].into(), [2].into()));
}

#[test]
fn a_row_that_moves_during_a_slow_read_is_found() {
    let (mut cluster, holder, other) = pair();
    // The rounds of the writer now come half a second after those of the holder.
    cluster.run_millis(4_500);
    cluster.isolate(other);
    cluster.kill(other);
    cluster.start(other);
    cluster.put(other, (FRAMES.id, ROW), 1);
    cluster.run(9);
    cluster.heal();
    let held_back = cluster.with(holder, |store, now| {
        store.read(now, 0, all_of(&FRAMES)).unwrap();
        store.poll_effect()
    });
    let Some(Effect::Send { bytes, .. }) = held_back else { panic!("{held_back:?}") };
    cluster.run_millis(200);
    cluster.with(holder, EventualStore::flush_now);
    cluster.run_millis(1_600);
    assert_eq!(cluster.status(other).transfers, [], "the holder has confirmed the row");
    cluster.with(other, |store, now| store.handle_message(now, holder, &bytes)).unwrap();
    cluster.run_millis(50);
    let answer = cluster.answers[&0].as_ref().unwrap();
    assert_eq!((answer.rows.len(), answer.may_be_outdated()), (1, false));
}

#[test]
fn what_was_confirmed_before_a_restart_does_not_count_after_it() {
    let (mut cluster, holder, other) = pair();
    for detail in 1..10 {
        cluster.put(other, (FRAMES.id, Key { detail, ..ROW }), 1);
        cluster.run(6);
    }
    cluster.rest();
    cluster.isolate(other);
    cluster.kill(other);
    cluster.start(other);
    cluster.put(other, (FRAMES.id, ROW), 1);
    // The holder is heard, but hears nothing of the restart.
    cluster.cuts.remove(&(holder, other));
    cluster.with(holder, |store, now| store.handle_link(now, other, true));
    cluster.run(30);
    cluster.heal();
    assert_eq!(cluster.values(holder, &FRAMES).len(), 10);
}

#[test]
fn a_reader_that_has_not_heard_of_a_new_member_names_it_as_missing() {
    let (mut cluster, holder, other) = pair();
    let mut layout = cluster.layout.clone();
    layout.epoch += 1;
    layout.members.insert(3, Member { since: layout.epoch, ..Member::default() });
    cluster.with(other, |store, now| store.handle_layout(now, layout));
    assert_eq!(cluster.read(holder, all_of(&FRAMES)).missing, [3].into());
}

#[test]
fn a_restart_does_not_go_back_to_an_earlier_layout() {
    let (mut cluster, holder, _) = pair();
    let first = cluster.layout.clone();
    cluster.change(|layout| layout.factor = 2);
    cluster.run(1);
    cluster.cut_power(holder);
    cluster.node(holder).layout = first;
    cluster.start(holder);
    assert_eq!(*cluster.store(holder).layout(), cluster.layout);
}

#[test]
fn what_was_confirmed_under_an_earlier_layout_does_not_count() {
    let (mut cluster, holder, other) = pair();
    cluster.put(other, (FRAMES.id, ROW), 1);
    cluster.reach(30, |cluster| cluster.status(other).transfers.is_empty());
    assert_eq!(cluster.status(other).tables[0].rows, 1, "confirmed, but not dropped yet");
    let drain = |cluster: &mut Cluster, is_drained| {
        cluster.change(|layout| layout.members.get_mut(&holder).unwrap().is_drained = is_drained);
    };
    let held_back = cluster.with(holder, |store, now| {
        store.handle_link(now, other, false);
        store.handle_link(now, other, true);
        store.poll_effect()
    });
    let Some(Effect::Send { bytes, .. }) = held_back else { panic!("{held_back:?}") };
    drain(&mut cluster, true);
    cluster.rest();
    cluster.isolate(other);
    drain(&mut cluster, false);
    cluster.run(1);
    cluster.with(other, |store, now| store.handle_message(now, holder, &bytes)).unwrap();
    cluster.run(20);
    cluster.heal();
    assert_eq!(cluster.values(holder, &FRAMES).len(), 1);
}
