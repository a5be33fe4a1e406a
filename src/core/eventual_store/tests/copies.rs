//! The four kinds of copy, and files that are damaged or lost.

use super::cluster::Cluster;
use super::{COUNTS, FRAMES, NOTES, START, all_of, key, note, text};
use crate::{CopyKind, EventualStore, Query, Table, Transfer};

/// Rows for more pages than one step of a move takes.
const ROWS: u32 = 300;

fn filled(members: u64, table: Table) -> Cluster {
    let mut cluster = Cluster::new(1, members, 2, &[table]);
    (0..ROWS).for_each(|n| cluster.put(1, (table.id, key(START - n * 10, n.into())), 100));
    cluster.rest();
    cluster
}

fn set_copy(cluster: &mut Cluster, id: u64, kind: CopyKind) {
    cluster.change(|layout| {
        layout.members.get_mut(&id).unwrap().copies.insert(FRAMES.id, kind);
    });
}

/// Returns whether member 1 has the rows in its file, reads the file for them, and has them after a
/// restart while it is cut off.
fn traits(cluster: &mut Cluster) -> (bool, bool, bool) {
    let disk = cluster.nodes[&1].disk.clone();
    disk.image().reads = 0;
    assert_eq!(cluster.values(1, &FRAMES).len(), ROWS as usize);
    let reads_file = disk.image().reads > 10;
    cluster.isolate(1);
    cluster.cut_power(1);
    cluster.start(1);
    let answer = cluster.read(1, Query { limit: 1, ..all_of(&FRAMES) });
    assert_eq!(answer.is_incomplete, answer.rows.is_empty());
    cluster.heal();
    cluster.rest();
    (disk.bytes() > 1_000, reads_file, !answer.is_incomplete)
}

#[test]
fn each_kind_of_copy_differs() {
    let mut cluster = filled(2, FRAMES);
    for (kind, expected, own_rows) in [
        (CopyKind::Disc, (true, false, true), ROWS),
        (CopyKind::Ram, (false, false, false), ROWS),
        (CopyKind::DiscOnly, (true, true, true), ROWS),
        (CopyKind::None, (false, false, false), 0),
    ] {
        set_copy(&mut cluster, 1, kind);
        cluster.rest();
        assert_eq!(cluster.status(1).tables[0].rows, u64::from(own_rows), "{kind:?}");
        assert_eq!(traits(&mut cluster), expected, "{kind:?}");
    }
}

#[test]
fn a_table_is_written_while_it_moves_and_shows_its_progress() {
    let mut cluster = filled(1, FRAMES);
    let mut rows = ROWS;
    for kind in [CopyKind::Ram, CopyKind::DiscOnly] {
        set_copy(&mut cluster, 1, kind);
        let mut progress = Vec::new();
        while let Some(moved) = cluster.status(1).tables[0].moved_bytes {
            progress.push(moved);
            rows += 1;
            cluster.put(1, (FRAMES.id, key(START - rows % 7 * 400, rows.into())), 100);
            cluster.with(1, |store, now| store.flush_now(now));
            cluster.run_millis(100);
        }
        assert!(progress.windows(3).any(|three| three[0] < three[1] && three[1] < three[2]));
    }
    cluster.cut_power(1);
    cluster.start(1);
    assert_eq!(cluster.values(1, &FRAMES).len(), rows as usize);
    assert_eq!(cluster.status(1).tables[0].rows, u64::from(rows));
}

#[test]
fn a_crash_while_a_table_is_saved_leaves_none_of_it_and_not_half() {
    let mut cluster = filled(2, Table { default_copy: CopyKind::Ram, ..FRAMES });
    set_copy(&mut cluster, 1, CopyKind::DiscOnly);
    cluster.run_millis(250);
    assert!(cluster.nodes[&1].disk.entries().len() > 200);
    cluster.kill(1);
    cluster.start(1);
    assert_eq!(cluster.status(1).tables[0].rows, 0);
    cluster.rest();
    assert_eq!(traits(&mut cluster), (true, true, true));
}

/// Returns a cluster in which member 1 has just begun to move the first table to its file.
fn saving(members: u64, tables: &[Table]) -> Cluster {
    let mut cluster = Cluster::new(1, members, 2, tables);
    for (kind, millis) in [(CopyKind::Ram, 2_000), (CopyKind::DiscOnly, 30)] {
        cluster.change(|layout| {
            layout.members.get_mut(&1).unwrap().copies.insert(tables[0].id, kind);
        });
        cluster.run_millis(millis);
    }
    assert!(cluster.status(1).tables.iter().any(|table| table.moved_bytes.is_some()));
    cluster
}

#[test]
fn the_bookmark_and_the_marks_wait_for_a_table_that_is_being_saved() {
    for (millis, expected) in [(0, (0, 0, 1)), (1_000, (1, 1, 0))] {
        let (mut cluster, row) = (saving(1, &[COUNTS, FRAMES]), key(START, 1));
        let changes = |store: &EventualStore| {
            store.changes(FRAMES.id, FRAMES.partition(row.subject)).collect::<Vec<_>>()
        };
        cluster.put(1, (FRAMES.id, row), 1);
        cluster.put(1, (COUNTS.id, row), 1);
        cluster.with(1, |store, now| {
            store.flush_now(now);
            store.mark_processed(now, changes(store)[0]);
            store.set_bookmark(now, 1);
            store.flush_now(now);
        });
        cluster.run_millis(millis);
        cluster.kill(1);
        cluster.start(1);
        let (sums, store) = (cluster.values(1, &COUNTS).len(), cluster.store(1));
        assert_eq!((sums, store.bookmark(), changes(store).len()), expected);
    }
}

#[test]
fn a_write_is_confirmed_only_when_its_table_is_saved() {
    for writer in [1, 2] {
        let mut cluster = saving(2, &[NOTES]);
        assert_eq!(cluster.write(writer, note(1), text("x")).copies, [1, 2].into());
        cluster.isolate(1);
        cluster.nodes[&1].disk.lose_unsynced();
        cluster.kill(1);
        cluster.start(1);
        assert_eq!(cluster.values(1, &NOTES), [text("x")], "written on {writer}");
    }
}

#[test]
fn a_pull_is_confirmed_only_when_its_table_is_saved() {
    let mut cluster = filled(2, Table { default_copy: CopyKind::Ram, ..FRAMES });
    set_copy(&mut cluster, 1, CopyKind::DiscOnly);
    cluster.run_millis(50);
    cluster.with(1, EventualStore::flush_now);
    cluster.run_millis(50);
    // A new link brings a summary at once.
    cluster.isolate(1);
    cluster.heal();
    cluster.run_millis(50);
    assert!(cluster.status(1).tables[0].moved_bytes.is_some());
    let waiting = Transfer { table: FRAMES.id, to: 1, partitions: 4, unconfirmed: 4 };
    assert_eq!(cluster.status(2).transfers, [waiting]);
    cluster.reach(10, |cluster| cluster.status(2).transfers.is_empty());
}

#[test]
fn the_others_give_back_what_a_turned_bit_has_cost() {
    let mut cluster = filled(2, FRAMES);
    let disk = cluster.nodes[&1].disk.clone();
    disk.rot(disk.entries().pop().unwrap());
    assert_eq!(cluster.read(2, all_of(&FRAMES)).rows.len(), ROWS as usize);
    assert_eq!(cluster.nodes[&1].new_files, 1, "a page, found by a read");
    cluster.rest();
    let disk = cluster.nodes[&1].disk.clone();
    disk.rot(disk.entries().swap_remove(5));
    cluster.kill(1);
    cluster.start(1);
    assert_eq!(cluster.nodes[&1].new_files, 2, "a leaf, found at the start");
    cluster.rest();
    assert_eq!(cluster.status(1).tables[0].rows, u64::from(ROWS));
}
