//! What a damaged file costs, and what answers say of it.

use super::cluster::Cluster;
use super::{FRAMES, NOTES, START, all_of, key, note, text};
use crate::{MemberId, Query, Span, Table};

/// Has one row in each leaf and page.
const SINGLE: Table = Table { partitions: 1, ..FRAMES };
const ROWS: u32 = 20;

/// Returns the time of a row, counted from the newest.
const fn time(row: u32) -> u32 {
    START - 10 * row
}

fn filled(members: u64) -> Cluster {
    let mut cluster = Cluster::new(1, members, 2, &[NOTES, SINGLE]);
    (0..ROWS).for_each(|row| cluster.put(1, (SINGLE.id, key(time(row), 1)), 100));
    cluster.write(1, note(1), text("kept"));
    cluster.rest();
    cluster
}

/// Turns a bit in the page of a row, and lets the member come upon it.
fn damage(cluster: &mut Cluster, id: MemberId, row: u32) {
    let disk = cluster.nodes[&id].disk.clone();
    disk.rot(disk.entries().into_iter().rev().nth(row as usize).unwrap());
    cluster.own_rows(id, &SINGLE, 0);
}

/// Returns the number of rows, and whether the answer is incomplete.
fn read(cluster: &mut Cluster, id: MemberId, span: Span) -> (usize, bool) {
    let answer = cluster.read_on(id, &Query { span, ..all_of(&SINGLE) });
    (answer.rows.len(), answer.is_incomplete)
}

#[test]
fn a_single_member_loses_one_page_and_says_so_until_it_would_have_expired() {
    let mut cluster = filled(1);
    damage(&mut cluster, 1, 5);
    cluster.run(1);
    cluster.cut_power(1);
    cluster.start(1);
    assert_eq!(read(&mut cluster, 1, Span::ALL), (19, true));
    assert_eq!(read(&mut cluster, 1, Span::seconds(time(4), START)), (5, false));
    let notes = cluster.read(1, all_of(&NOTES));
    assert_eq!((notes.rows.len(), notes.is_incomplete), (1, false));
    cluster.run(86_400 - 30);
    assert!(!read(&mut cluster, 1, Span::ALL).1);
}

#[test]
fn whichever_entry_is_damaged_an_answer_is_whole_or_says_that_it_is_not() {
    for place in 0..filled(1).nodes[&1].disk.entries().len() {
        let mut cluster = filled(1);
        cluster.kill(1);
        let disk = cluster.nodes[&1].disk.clone();
        disk.rot(disk.entries().swap_remove(place));
        cluster.start(1);
        cluster.run(1);
        cluster.own_rows(1, &SINGLE, 0);
        (0..NOTES.partitions).for_each(|partition| drop(cluster.own_rows(1, &NOTES, partition)));
        assert_eq!(cluster.nodes[&1].new_files, 1, "entry {place}");
        let frames = read(&mut cluster, 1, Span::ALL);
        assert!([(20, false), (19, true)].contains(&frames), "entry {place}: {frames:?}");
        let notes = cluster.read(1, all_of(&NOTES));
        assert!(notes.rows.len() == 1 || notes.is_incomplete, "entry {place}");
    }
}

#[test]
fn two_holders_with_different_damage_restore_each_other() {
    let mut cluster = filled(2);
    cluster.isolate(1);
    damage(&mut cluster, 1, 5);
    damage(&mut cluster, 2, 9);
    assert_eq!(read(&mut cluster, 1, Span::ALL), (19, true));
    cluster.heal();
    cluster.rest();
    assert_eq!(read(&mut cluster, 1, Span::ALL), (20, false));
}

#[test]
fn a_row_that_both_holders_have_lost_stays_missed() {
    let mut cluster = filled(2);
    cluster.isolate(1);
    [1, 2].into_iter().for_each(|id| damage(&mut cluster, id, 5));
    cluster.heal();
    cluster.rest();
    assert_eq!(read(&mut cluster, 2, Span::ALL), (19, true));
}

#[test]
fn a_member_that_joins_later_does_not_hide_a_loss() {
    let mut cluster = filled(1);
    damage(&mut cluster, 1, 5);
    cluster.admit(2);
    cluster.rest();
    cluster.run(20);
    assert_eq!(read(&mut cluster, 2, Span::ALL), (19, true));
}

#[test]
fn a_member_that_stops_holding_leaves_its_loss_to_the_others() {
    let mut cluster = filled(2);
    cluster.isolate(1);
    damage(&mut cluster, 1, 5);
    cluster.change(|layout| layout.members.get_mut(&1).unwrap().is_drained = true);
    cluster.heal();
    cluster.rest();
    assert_eq!(read(&mut cluster, 1, Span::ALL), (20, false));
}

#[test]
fn all_answers_are_incomplete_while_one_member_restores() {
    let mut cluster = filled(2);
    cluster.with(1, |store, _| store.set_restoring(true));
    assert_eq!(read(&mut cluster, 2, Span::ALL), (20, true));
    cluster.with(1, |store, _| store.set_restoring(false));
    assert_eq!(read(&mut cluster, 2, Span::ALL), (20, false));
}
