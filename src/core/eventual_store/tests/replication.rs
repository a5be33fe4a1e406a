//! What EliasDB's clustering promises, and the ways in which it fails there.

use std::collections::BTreeSet;

use super::cluster::Cluster;
use super::{COUNTS, FRAMES, NOTES, START, all_of, key, note, text};
use crate::{Counts, Key, Member, MemberId, Subject, Table, Transfer};

/// Returns the two holders of a note among three members, and the third member.
fn roles(cluster: &Cluster, subject: u64) -> (MemberId, MemberId, MemberId) {
    let [first, second] = cluster.holders(&NOTES, key(0, subject))[..] else { panic!() };
    (first, second, 6 - first - second)
}

fn members_with(cluster: &mut Cluster, table: &Table, key: Key) -> BTreeSet<MemberId> {
    let mut members = BTreeSet::from_iter(cluster.running());
    let partition = table.partition(key.subject);
    members.retain(|id| cluster.own_rows(*id, table, partition).iter().any(|row| row.key == key));
    members
}

#[test]
fn rf_storage_layout() {
    let mut cluster = Cluster::new(1, 3, 2, &[NOTES]);
    // Members of all versions must agree on these.
    let table: Vec<_> = (0..4).map(|one| cluster.layout.holders(&NOTES, one)).collect();
    assert_eq!(table, [[3, 2], [3, 1], [1, 2], [3, 2]]);
    assert_eq!([1, 2, 3].map(|subject| NOTES.partition(Subject(subject, 7))), [2, 2, 3]);
    for (subject, value) in [(1, "test1"), (2, "test2"), (3, "test3")] {
        cluster.write(1, note(subject), text(value));
    }
    cluster.rest();
    for key in [1, 2, 3].map(|subject| key(0, subject)) {
        let holders = BTreeSet::from_iter(cluster.holders(&NOTES, key));
        assert_eq!(members_with(&mut cluster, &NOTES, key), holders);
    }
    for id in 1..=3 {
        assert_eq!(cluster.values(id, &NOTES), ["test1", "test2", "test3"].map(text));
    }
}

#[test]
fn rf_not_enough_members() {
    let mut cluster = Cluster::new(1, 1, 2, &[NOTES]);
    let too_few = "Not enough members (1) for given replication factor: 2";
    assert_eq!(cluster.write(1, note(1), text("alone")).shortage.unwrap().to_string(), too_few);
    let answer = cluster.read(1, all_of(&NOTES));
    assert_eq!(
        (answer.rows.len(), answer.may_be_outdated(), answer.is_incomplete),
        (1, false, false)
    );
    let check = |factor| cluster.layout.check_factor(factor).map_err(|error| error.to_string());
    assert_eq!(check(0), Err("Replication factor must be > 0".into()));
    assert_eq!((check(1), check(2)), (Ok(()), Err(too_few.into())));
    cluster.admit(2);
    cluster.rest();
    let receipt = cluster.write(2, note(2), text("together"));
    assert_eq!((receipt.shortage, receipt.copies), (None, [1, 2].into()));
    assert_eq!(members_with(&mut cluster, &NOTES, key(0, 1)), [1, 2].into());
}

#[test]
fn rf_tolerates_n_minus_1() {
    let notes = Table { partitions: 16, ..NOTES };
    let mut cluster = Cluster::new(1, 4, 3, &[notes]);
    (0..20).for_each(|subject| drop(cluster.write(1, note(subject), text("x"))));
    cluster.rest();
    cluster.kill(1);
    cluster.kill(2);
    let answer = cluster.read(4, all_of(&notes));
    assert_eq!((answer.rows.len(), answer.is_incomplete, answer.shortage), (20, false, None));
    assert_eq!(answer.missing, [1, 2].into());
    cluster.kill(3);
    let answer = cluster.read(4, all_of(&notes));
    assert!(answer.is_incomplete && (1..20).contains(&answer.rows.len()));
    let too_many =
        "Storage disabled: Too many members failed (total: 4, failed: 3, replication: 3)";
    assert_eq!(answer.shortage.unwrap().to_string(), too_many);
    let elsewhere = (20..).find(|one| !cluster.holders(&notes, key(0, *one)).contains(&4)).unwrap();
    assert_eq!(cluster.write(4, note(elsewhere), text("x")).copies, [4].into());
    cluster.cut_power(4);
    (1..=4).for_each(|id| cluster.start(id));
    cluster.rest();
    assert_eq!(members_with(&mut cluster, &notes, key(0, elsewhere)), [1, 2, 3].into());
}

#[test]
fn hint_partial_delivery() {
    let mut cluster = Cluster::new(1, 3, 2, &[NOTES]);
    let (first, second, other) = roles(&cluster, 1);
    cluster.write(other, note(1), text("old"));
    cluster.rest();
    cluster.isolate(second);
    let receipt = cluster.write(other, note(1), text("new"));
    assert_eq!((receipt.copies, receipt.missing), ([first, other].into(), [second].into()));
    cluster.run(30);
    let waiting = [Transfer { table: NOTES.id, to: second, partitions: 1, unconfirmed: 0 }];
    assert_eq!(cluster.status(other).transfers, waiting);
    let before = cluster.status(second).stats;
    cluster.heal();
    cluster.run(1);
    let partition = NOTES.partition(key(0, 1).subject);
    assert_eq!(cluster.own_rows(second, &NOTES, partition)[0].value, text("new"));
    let after = cluster.status(second).stats;
    assert!(after.rows_from_hints > before.rows_from_hints);
    assert_eq!(after.rows_from_trees, before.rows_from_trees);
    cluster.rest();
    cluster.run(10);
    assert_eq!([1, 2, 3].map(|id| cluster.status(id).hint_bytes), [0; 3]);
}

#[test]
fn update_only_on_replica() {
    let mut cluster = Cluster::new(1, 3, 2, &[NOTES]);
    let (primary, replica, _) = roles(&cluster, 1);
    cluster.write(primary, note(1), text("old"));
    cluster.cut_power(primary);
    cluster.write(replica, note(1), text("new"));
    cluster.start(primary);
    for _ in 0..10 {
        assert_eq!(cluster.values(primary, &NOTES), [text("new")]);
        cluster.run(1);
    }
    cluster.cut_power(primary);
    cluster.isolate(primary);
    cluster.start(primary);
    assert_eq!(cluster.values(primary, &NOTES), [text("new")]);
}

#[test]
fn concurrent_update_converges() {
    let mut cluster = Cluster::new(1, 2, 2, &[NOTES]);
    cluster.write(1, note(1), text("first"));
    cluster.isolate(1);
    let (one, two) =
        (cluster.write(1, note(1), text("of 1")), cluster.write(2, note(1), text("of 2")));
    assert!(one.stamp.count == two.stamp.count && one.stamp < two.stamp);
    cluster.heal();
    cluster.rest();
    cluster.isolate(1);
    assert_eq!([1, 2].map(|id| cluster.values(id, &NOTES)), [[text("of 2")], [text("of 2")]]);
}

#[test]
fn delete_not_resurrected() {
    let mut cluster = Cluster::new(1, 3, 2, &[NOTES]);
    let (first, second, other) = roles(&cluster, 1);
    for away in [second, other] {
        cluster.write(other, note(1), text("deleteme"));
        cluster.kill(away);
        cluster.write(first, note(1), None);
        cluster.run(300);
        assert!(members_with(&mut cluster, &NOTES, key(0, 1)).contains(&first), "the tombstone");
        cluster.start(away);
        for _ in 0..3 {
            cluster.run(5);
            assert_eq!(cluster.values(away, &NOTES), []);
        }
        cluster.run(100);
        assert_eq!(members_with(&mut cluster, &NOTES, key(0, 1)), [].into());
    }
}

#[test]
fn a_member_that_was_out_of_the_layout_copies_anew() {
    let mut cluster = Cluster::new(1, 3, 3, &[NOTES, FRAMES]);
    cluster.write(1, note(1), text("deleteme"));
    cluster.write(1, note(2), text("kept"));
    cluster.isolate(3);
    cluster.put(3, (FRAMES.id, key(START, 1)), 10);
    cluster.change(|layout| drop(layout.members.remove(&3)));
    cluster.write(1, note(1), None);
    cluster.run(100);
    assert_eq!(members_with(&mut cluster, &NOTES, key(0, 1)), [3].into(), "the tombstone is gone");
    cluster.heal();
    cluster.run(10);
    // The others learn first that it is back.
    cluster.layout.epoch += 1;
    cluster.layout.members.insert(3, Member { since: cluster.layout.epoch, ..Member::default() });
    for id in [1, 2] {
        let layout = cluster.layout.clone();
        cluster.with(id, |store, now| store.handle_layout(now, layout));
    }
    assert_eq!(cluster.values(1, &NOTES), [text("kept")]);
    cluster.change(|_| {});
    cluster.rest();
    assert_eq!(cluster.values(3, &NOTES), [text("kept")]);
    assert_eq!(cluster.status(3).stats.rows_discarded, 2);
    assert_eq!(members_with(&mut cluster, &FRAMES, key(START, 1)), [1, 2, 3].into());
}

#[test]
fn rebalance_on_grow_and_shrink() {
    let frames = Table { partitions: 32, leaf_secs: 600, ..FRAMES };
    let mut cluster = Cluster::new(1, 3, 2, &[frames]);
    let mut rows = 600;
    (0..rows).for_each(|subject| cluster.put(1, (frames.id, key(START, subject)), 10));
    cluster.rest();
    let received = |cluster: &Cluster| -> u64 {
        let stats = cluster.running().into_iter().map(|id| cluster.status(id).stats);
        stats.map(|stats| stats.rows_from_hints + stats.rows_from_trees).sum()
    };
    let placement = |cluster: &Cluster| -> BTreeSet<_> {
        let holders = |subject| cluster.holders(&frames, key(START, subject));
        (0..600).flat_map(|one| holders(one).into_iter().map(move |id| (one, id))).collect()
    };
    for is_growing in [true, false] {
        if !is_growing {
            cluster.kill(2);
        }
        let (placed, before, old_rows) = (placement(&cluster), received(&cluster), rows);
        if is_growing {
            cluster.admit(4);
        } else {
            cluster.change(|layout| drop(layout.members.remove(&2)));
        }
        cluster.run_millis(11);
        for pause in [0, 10, 100, 2_000, 3_000, 5_000, 5_000, 5_000] {
            cluster.run_millis(pause);
            cluster.put(3, (frames.id, key(START, rows)), 10);
            rows += 1;
            let answer = cluster.read(1, all_of(&frames));
            assert_eq!(answer.rows.len() as u64, rows);
            assert!(!answer.is_incomplete && !answer.may_be_outdated());
        }
        cluster.rest();
        let stored = cluster.running().into_iter().map(|id| cluster.status(id).tables[0].rows);
        assert_eq!(stored.sum::<u64>(), 2 * rows);
        let needed = placement(&cluster).difference(&placed).count() as u64;
        assert!(needed <= 2 * 600 / 3, "{needed} of 1,200 copies, where a quarter is expected");
        // A new row may reach a holder from the writer and from the other holder.
        let moved = received(&cluster) - before;
        assert!(moved <= needed + 60 + 4 * (rows - old_rows), "{moved} rows moved, {needed} must");
    }
}

#[test]
fn recovering_member_freshness() {
    let mut cluster = Cluster::new(1, 2, 2, &[FRAMES]);
    let update = |cluster: &mut Cluster, version: u8| {
        for subject in 0..2_000 {
            let at = (FRAMES.id, key(START + u32::try_from(subject / 5).unwrap(), subject));
            let value = vec![version].into();
            cluster.with(1, |store, now| store.put(now, at, version.into(), value)).unwrap();
        }
    };
    update(&mut cluster, 0);
    cluster.rest();
    cluster.cut_power(2);
    for version in 1..=5 {
        update(&mut cluster, version);
        cluster.run(12);
    }
    cluster.isolate(2);
    cluster.start(2);
    let query = crate::Query { limit: 50, ..all_of(&FRAMES) };
    let answer = cluster.read(2, query.clone());
    assert!(answer.may_be_outdated() && !answer.is_incomplete && answer.rows[0].stamp.count == 0);
    cluster.heal();
    assert!(!cluster.status(2).is_level);
    let answer = cluster.read(2, query);
    assert!(!answer.may_be_outdated() && answer.rows.iter().all(|row| row.stamp.count == 5));
    cluster.reach(9, |cluster| cluster.status(2).is_level && cluster.is_converged());
}

#[test]
fn clock_skew_lww() {
    let mut cluster = Cluster::new(1, 3, 2, &[NOTES]);
    (cluster.node(1).skew_secs, cluster.node(3).skew_secs) = (3_600, -3_600);
    for (turn, id) in [1, 3, 2, 3, 1, 2, 1].into_iter().enumerate() {
        let value = text(&turn.to_string());
        assert_eq!(cluster.write(id, note(1), value.clone()).stamp.count, turn as u64 + 1);
        assert_eq!(cluster.values(id, &NOTES), [value]);
    }
}

#[test]
fn the_lamport_clock_outlives_a_restart_without_peers() {
    let mut cluster = Cluster::new(1, 3, 2, &[NOTES]);
    let (_, _, other) = roles(&cluster, 1);
    let before = cluster.write(other, note(1), text("old")).stamp;
    cluster.isolate(other);
    cluster.cut_power(other);
    cluster.start(other);
    assert!(cluster.write(other, note(1), text("new")).stamp > before);
}

#[test]
fn counters_of_both_sides_of_a_split_and_of_two_starts_add_up() {
    let mut cluster = Cluster::new(1, 3, 2, &[COUNTS]);
    let add = |cluster: &mut Cluster, id, amount| {
        let amounts = Counts::from_iter([(0, 1), (8_681_000, amount)]);
        cluster.with(id, |store, now| store.count(now, (COUNTS.id, START, Subject(1, 1)), &amounts))
    };
    cluster.isolate(1);
    for id in [1, 1, 2, 3] {
        add(&mut cluster, id, -100).unwrap();
    }
    cluster.run(6);
    cluster.cut_power(1);
    cluster.start(1);
    add(&mut cluster, 1, 30).unwrap();
    cluster.heal();
    // Long enough for the cells to be closed, and dropped where they do not belong.
    cluster.run(130);
    (1..=3).for_each(|id| add(&mut cluster, id, 1).unwrap());
    let sums = Counts::sum(&cluster.read(2, all_of(&COUNTS)).rows).unwrap();
    assert_eq!(sums[&(START, Subject(1, 1))], Counts::from_iter([(0, 8), (8_681_000, -367)]));
}

#[test]
fn rows_that_each_holder_writes_itself_are_stored_once_and_cost_little() {
    let frames = Table { leaf_secs: 300, ..FRAMES };
    let mut cluster = Cluster::new(1, 2, 2, &[frames]);
    cluster.run(10);
    let disk = cluster.nodes[&1].disk.clone();
    for second in 0..30 {
        for subject in 0..100 {
            let at = (frames.id, key(cluster.time(), second * 100 + subject));
            (1..=2).for_each(|id| cluster.put(id, at, 100));
        }
        cluster.run(1);
    }
    cluster.rest();
    assert_eq!(cluster.status(1).tables[0].rows, 3_000);
    assert!(disk.bytes() < 3_000 * 112, "{} bytes stored", disk.bytes());
    assert!(disk.image().bytes_written < 3_000 * 150, "appending rewrites little");
    assert!(cluster.bytes_sent < 3_000 * 250, "{} bytes sent", cluster.bytes_sent);
}
