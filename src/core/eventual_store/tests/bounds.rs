//! What is removed: by age, for room, and with its subject.

use clock::Duration;

use super::cluster::Cluster;
use super::{FRAMES, NOTES, START, all_of, key, note, text};
use crate::{EventualStore, Key, Row, Rules, Subject, Table, TableId, WriteError};

const SHORT: Table = Table { age_max: Some(Duration::from_secs(200)), ..FRAMES };

/// Puts a row of 1,000 bytes for each of the last `leaves` leaves.
fn fill(cluster: &mut Cluster, id: u64, leaves: u32) {
    for leaf in 0..leaves {
        cluster.put(id, (FRAMES.id, key(START - leaf * 10, leaf.into())), 1_000);
    }
}

fn rows(cluster: &Cluster, id: u64) -> u64 {
    cluster.status(id).tables[0].rows
}

#[test]
fn old_rows_go_and_leave_nothing_in_the_file() {
    let mut cluster = Cluster::new(1, 2, 2, &[SHORT]);
    fill(&mut cluster, 1, 15);
    cluster.run(100);
    assert_eq!([1, 2].map(|id| rows(&cluster, id)), [11, 11]);
    cluster.run(120);
    assert_eq!([1, 2].map(|id| cluster.nodes[&id].disk.entries().len()), [2, 2], "two records");
}

#[test]
fn a_clock_that_jumps_years_ahead_costs_few_rows_and_they_come_back() {
    let mut cluster = Cluster::new(1, 2, 2, &[SHORT]);
    fill(&mut cluster, 1, 18);
    cluster.rest();
    cluster.node(2).skew_secs = 100_000_000;
    cluster.cut_power(2);
    cluster.start(2);
    cluster.run(20);
    assert!((8..rows(&cluster, 1)).contains(&rows(&cluster, 2)), "{}", rows(&cluster, 2));
    cluster.node(2).skew_secs = 0;
    cluster.reach(20, Cluster::is_converged);
}

#[test]
fn rows_age_again_as_soon_as_a_clock_that_was_years_behind_is_right() {
    let mut cluster = Cluster::new(1, 1, 1, &[SHORT]);
    fill(&mut cluster, 1, 15);
    cluster.run(10);
    cluster.node(1).skew_secs = -100_000_000;
    cluster.run(20);
    cluster.node(1).skew_secs = 0;
    cluster.run(200);
    assert_eq!(rows(&cluster, 1), 0);
}

#[test]
fn undated_rows_age_from_when_the_clock_is_set_and_hold_up_no_others() {
    for behind in [START, 200 * 86_400] {
        let mut cluster = Cluster::new(1, 1, 1, &[SHORT]);
        cluster.put(1, (FRAMES.id, key(START - 100, 1)), 1);
        cluster.node(1).skew_secs = -i64::from(behind);
        cluster.run(10);
        cluster.put(1, (FRAMES.id, key(START - behind + 10, 2)), 1);
        cluster.run(10);
        cluster.node(1).skew_secs = 0;
        cluster.run(20);
        assert_eq!(rows(&cluster, 1), 2);
        cluster.run(120);
        assert_eq!(rows(&cluster, 1), 1);
        cluster.run(80);
        assert_eq!(rows(&cluster, 1), 0);
    }
}

#[test]
fn rows_from_before_a_clock_step_stay_for_their_whole_time() {
    // The power was off for ten days. The clock begins at its saved time, or in 1970.
    for behind in [0, START] {
        let mut cluster = Cluster::new(1, 1, 1, &[SHORT]);
        cluster.node(1).skew_secs = -i64::from(behind);
        cluster.run(10);
        cluster.put(1, (FRAMES.id, key(START - behind + 10, 1)), 1);
        cluster.run(10);
        cluster.node(1).skew_secs = 10 * 86_400;
        cluster.run(150);
        assert_eq!(rows(&cluster, 1), 1);
        cluster.run(90);
        assert_eq!(rows(&cluster, 1), 0);
    }
}

#[test]
fn a_holder_fetches_undated_rows_after_the_clocks_are_set() {
    let mut cluster = Cluster::new(1, 2, 2, &[SHORT]);
    for id in [1, 2] {
        cluster.node(id).skew_secs = -i64::from(START);
    }
    cluster.run(10);
    cluster.isolate(2);
    cluster.put(1, (FRAMES.id, key(10, 1)), 1);
    cluster.run(20);
    for id in [1, 2] {
        cluster.node(id).skew_secs = 0;
    }
    // The restart loses the hints, so only the hash tree shows the row.
    cluster.kill(1);
    cluster.start(1);
    cluster.run(10);
    assert_eq!([1, 2].map(|id| rows(&cluster, id)), [1, 0]);
    cluster.heal();
    cluster.run(30);
    assert_eq!([1, 2].map(|id| rows(&cluster, id)), [1, 1]);
}

#[test]
fn a_holder_whose_clock_was_wrong_from_its_start_makes_nobody_drop_rows() {
    let mut cluster = Cluster::new(1, 2, 1, &[FRAMES]);
    cluster.node(2).skew_secs = 100_000_000;
    cluster.lose_file(2);
    fill(&mut cluster, 1, 20);
    cluster.run(60);
    assert_eq!([1, 2].map(|id| rows(&cluster, id)), [20, 0]);
    cluster.node(2).skew_secs = 0;
    cluster.rest();
    assert!(rows(&cluster, 2) > 0 && rows(&cluster, 1) + rows(&cluster, 2) == 20);
}

#[test]
fn a_member_with_less_room_keeps_the_newest_rows_and_does_not_fetch_the_rest_again() {
    let mut cluster = Cluster::new(1, 2, 2, &[FRAMES]);
    fill(&mut cluster, 1, 40);
    cluster.rest();
    let restart_with = |cluster: &mut Cluster, bytes_max| {
        cluster.tables = vec![Table { bytes_max, ..FRAMES }];
        cluster.kill(2);
        cluster.start(2);
        cluster.run(20);
    };
    restart_with(&mut cluster, 11_000);
    assert_eq!((rows(&cluster, 2), cluster.status(2).tables[0].kept_from), (10, START - 90));
    restart_with(&mut cluster, 11_000);
    assert_eq!((rows(&cluster, 2), cluster.status(2).stats.rows_from_trees), (10, 0));
    assert_eq!(cluster.values(2, &FRAMES).len(), 40);
    restart_with(&mut cluster, 1 << 20);
    assert_eq!(rows(&cluster, 2), 40);
}

#[test]
fn a_full_table_whose_rows_do_not_expire_takes_only_deletions() {
    let mut cluster = Cluster::new(1, 1, 1, &[Table { bytes_max: 1_500, ..NOTES }]);
    (1..=2).for_each(|subject| drop(cluster.write(1, note(subject), text(&"x".repeat(900)))));
    let refused = cluster.with(1, |store, now| store.write(now, 0, note(3), text("x")));
    assert_eq!(refused, Err(WriteError::TableFull { bytes_max: 1_500 }));
    cluster.write(1, note(1), None);
    cluster.write(1, note(3), text("x"));
}

#[test]
fn a_full_disk_costs_old_rows_and_no_note() {
    let mut cluster = Cluster::new(1, 1, 1, &[FRAMES, NOTES]);
    fill(&mut cluster, 1, 20);
    cluster.write(1, note(1), text("kept"));
    let disk = cluster.nodes[&1].disk.clone();
    disk.image().capacity = Some(disk.bytes());
    cluster.write(1, note(2), text("new"));
    let status = cluster.status(1);
    assert!(
        status.stats.commits_refused > 0 && status.stats.rows_expired > 0 && !status.is_disk_full
    );
    assert_eq!(cluster.values(1, &NOTES), [text("kept"), text("new")]);
    assert_eq!(cluster.read(1, all_of(&FRAMES)).rows.last().unwrap().key.time, START);
}

#[test]
fn a_full_disk_costs_no_row_of_a_table_that_makes_no_room() {
    let mut cluster = Cluster::new(1, 1, 1, &[Table { makes_room: false, ..FRAMES }]);
    fill(&mut cluster, 1, 20);
    cluster.run(6);
    let disk = cluster.nodes[&1].disk.clone();
    disk.image().capacity = Some(disk.bytes());
    cluster.put(1, (FRAMES.id, key(START, 99)), 1_000);
    cluster.run(20);
    assert_eq!((rows(&cluster, 1), cluster.status(1).is_disk_full), (20, true));
}

#[test]
fn without_any_room_rows_wait_within_a_bound_and_nothing_is_confirmed() {
    let mut cluster = Cluster::new(1, 1, 1, &[NOTES]);
    cluster.nodes[&1].disk.image().capacity = Some(0);
    cluster.with(1, |store, now| store.write(now, 0, note(0), text("x"))).unwrap();
    cluster.run(3);
    assert_eq!(cluster.written[&0], Err(WriteError::Unconfirmed));
    assert!(cluster.status(1).is_disk_full);
    let value = bytes::Bytes::from(vec![0; 8_000]);
    let put = |one| cluster.with(1, |store, now| store.put(now, note(one), 1, value.clone()));
    assert_eq!((1..2_000).map(put).last(), Some(Err(WriteError::Backlog)));
}

/// The subjects below 10 are gone.
struct FirstTenErased;

impl Rules for FirstTenErased {
    fn is_erased(&self, _: TableId, key: Key) -> bool {
        key.subject.0 < 10
    }

    fn matches(&self, _: TableId, _: &[u8], _: &Row) -> bool {
        true
    }
}

#[test]
fn an_erased_subject_leaves_the_files_and_a_member_that_lags_does_not_bring_it_back() {
    let mut cluster = Cluster::new(1, 2, 2, &[FRAMES]);
    // More pages than one step reads.
    (0..600).for_each(|n| cluster.put(1, (FRAMES.id, key(START - n * 10, (n % 20).into())), 1));
    cluster.rest();
    cluster.rules = || Box::new(FirstTenErased);
    let erase = |store: &mut EventualStore, now| {
        store.set_rules(Box::new(FirstTenErased));
        (0..10).for_each(|subject| store.sweep(now, FRAMES.id, Some(Subject(subject, 7))));
    };
    cluster.with(1, erase);
    assert_eq!(cluster.values(1, &FRAMES).len(), 300);
    cluster.cut_power(1);
    assert!(cluster.nodes[&1].disk.entries().len() > 700, "the sweep has only begun");
    cluster.start(1);
    cluster.run(20);
    assert_eq!((rows(&cluster, 1), rows(&cluster, 2), cluster.status(1).unswept), (300, 600, 0));
    cluster.with(2, erase);
    cluster.reach(5, Cluster::is_converged);
}

#[test]
fn a_change_stays_listed_until_it_is_processed_as_it_is() {
    let frames = Table { partitions: 1, ..FRAMES };
    let mut cluster = Cluster::new(1, 1, 1, &[frames]);
    fill(&mut cluster, 1, 3);
    cluster.run(6);
    let listed = |cluster: &Cluster| cluster.store(1).changes(frames.id, 0).collect::<Vec<_>>();
    let changes = listed(&cluster);
    cluster.put(1, (frames.id, key(START, 99)), 1);
    cluster
        .with(1, |store, now| changes[1..].iter().for_each(|one| store.mark_processed(now, *one)));
    assert_eq!(listed(&cluster), changes[..1]);
    cluster.run(6);
    cluster.cut_power(1);
    cluster.start(1);
    assert_eq!(
        listed(&cluster).iter().map(|one| one.time).collect::<Vec<_>>(),
        [START - 20, START]
    );
}
