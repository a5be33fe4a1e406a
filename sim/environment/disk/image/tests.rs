//! Tests what power cuts, failed fsyncs, bit rot and misdirected writes do to the data on a disk.
//! These tests need no virtual time and no tasks.

use std::sync::atomic::{AtomicU32, Ordering};

use super::*;
use crate::rng::Seed;

const NOW: Duration = Duration::from_secs(1_000);

fn content(storage: &mut Storage, file: Inode) -> Vec<u8> {
    storage.read(file, 0, None).unwrap().to_vec()
}

/// Simulates a power cut 400 times, each time with a different seed. Reads the file `f` after each
/// power cut, and returns how often each distinct result occurred.
fn outcomes(prepare: impl Fn(&mut Storage)) -> BTreeMap<Option<Vec<u8>>, u32> {
    let mut seen = BTreeMap::new();
    for seed in 0..400 {
        let mut storage = Storage::default();
        prepare(&mut storage);
        storage.power_cut(NOW, &mut Seed(seed).stream("disk"));
        let content = storage.find("f").map(|file| content(&mut storage, file));
        *seen.entry(content).or_default() += 1;
    }
    seen
}

fn named(storage: &mut Storage) -> Inode {
    let file = storage.create("f");
    storage.sync_folder();
    storage.settle(storage.mark(), NOW);
    file
}

#[test]
fn a_copied_file_has_another_number_and_a_snapshot_the_same() {
    let mut storage = Storage::default();
    let file = named(&mut storage);
    storage.write(file, 0, b"abc");
    storage.sync(file);
    storage.settle(storage.mark(), NOW);
    let image = storage.image();
    storage.restore(&image, NOW);
    assert_eq!(storage.find("f"), Some(file));
    storage.restore_copies(&image, NOW);
    let copy = storage.find("f").unwrap();
    assert!(copy > file && content(&mut storage, copy) == b"abc");
    assert!(storage.create("g") > copy, "no number is used twice");
}

#[test]
fn what_is_not_synced_may_be_lost_or_stay_and_what_is_settled_stays() {
    let unsynced = outcomes(|storage| {
        let file = named(storage);
        storage.write(file, 0, b"abc");
    });
    let expected = [Some(Vec::new()), Some(b"abc".to_vec())];
    assert!(unsynced.keys().eq(expected.iter()), "{unsynced:?}");
    let settled = outcomes(|storage| {
        let file = named(storage);
        storage.write(file, 0, b"abc");
        storage.sync(file);
        storage.settle(storage.mark(), NOW);
    });
    assert!(settled.keys().eq([Some(b"abc".to_vec())].iter()), "{settled:?}");
    let asked_only = outcomes(|storage| {
        let file = named(storage);
        storage.write(file, 0, b"abc");
        storage.sync(file);
    });
    assert_eq!(asked_only.len(), 2, "an fsync that has not had its time may not have happened");
}

#[test]
fn writes_tear_at_sectors_and_any_of_two_may_survive() {
    let torn = outcomes(|storage| {
        let file = named(storage);
        storage.write(file, 500, &[7; 24]);
    });
    let tail_only = [vec![0; 512], vec![7; 12]].concat();
    let head_only = [vec![0; 500], vec![7; 12]].concat();
    assert!(torn.contains_key(&Some(tail_only)) && torn.contains_key(&Some(head_only)));
    let two = outcomes(|storage| {
        let file = named(storage);
        storage.write(file, 0, b"a");
        storage.write(file, 1, b"b");
    });
    assert!(two.contains_key(&Some(b"\0b".to_vec())), "the later without the earlier");
}

#[test]
fn an_fsync_orders_what_comes_before_it_and_after_it() {
    let ordered = outcomes(|storage| {
        let file = named(storage);
        storage.write(file, 0, b"a");
        storage.sync(file);
        storage.write(file, 1, b"b");
    });
    assert!(!ordered.contains_key(&Some(b"\0b".to_vec())), "{ordered:?}");
    assert_eq!(ordered.len(), 3, "nothing, the first, both");
}

#[test]
fn a_failed_fsync_is_not_mended_by_the_next() {
    let tries = AtomicU32::new(0);
    let failed = outcomes(|storage| {
        let file = named(storage);
        storage.write(file, 0, b"a");
        let seed = Seed(u64::from(tries.fetch_add(1, Ordering::Relaxed)));
        storage.orphan(file, NOW, &mut seed.stream("orphans"));
        storage.sync(file);
        storage.settle(storage.mark(), NOW);
    });
    assert!(failed.contains_key(&Some(Vec::new())), "{failed:?}");
    let again = outcomes(|storage| {
        let file = named(storage);
        storage.write(file, 0, b"a");
        storage.orphan(file, NOW, &mut Seed(1).stream("orphans"));
        storage.write(file, 0, b"a");
        storage.sync(file);
        storage.settle(storage.mark(), NOW);
    });
    assert!(again.keys().eq([Some(b"a".to_vec())].iter()), "{again:?}");
}

#[test]
fn a_name_needs_the_fsync_of_its_folder() {
    let without = outcomes(|storage| {
        let file = storage.create("new");
        storage.write(file, 0, b"abc");
        storage.sync(file);
        storage.rename("new", "f");
        storage.settle(storage.mark(), NOW);
    });
    assert!(without.contains_key(&None));
    assert!(!without.contains_key(&Some(Vec::new())), "{without:?}");
}

#[test]
fn rot_is_durable_and_an_overwrite_that_is_lost_does_not_mend_it() {
    let seen = outcomes(|storage| {
        let file = named(storage);
        storage.write(file, 0, b"a");
        storage.sync(file);
        storage.settle(storage.mark(), NOW);
        let mut rng = Seed(1).stream("rot");
        let later = NOW + Duration::from_secs(60);
        assert_eq!(storage.rot(4, Duration::from_secs(60), later, &mut rng), 0, "not older");
        while storage.rot(1, Duration::from_secs(59), later, &mut rng) == 0 {}
        assert_ne!(content(storage, file), b"a");
        storage.write(file, 0, b"a");
        assert_eq!(content(storage, file), b"a");
    });
    assert_eq!(seen.len(), 2, "{seen:?}: rotten where the write was lost");
    assert!(seen.contains_key(&Some(b"a".to_vec())));
}

#[test]
fn a_stray_write_that_no_fsync_covers_is_lost_torn_or_astray_and_never_in_its_place() {
    let seen = outcomes(|storage| {
        let file = named(storage);
        storage.write(file, 0, &[0; 2_048]);
        storage.sync(file);
        storage.settle(storage.mark(), NOW);
        storage.misdirect(&mut Seed(1).stream("strays"));
        storage.write(file, 0, &[9; 1_024]);
    });
    let all = seen.keys().flatten();
    let mut struck: Vec<Vec<usize>> =
        all.map(|bytes| (0..4).filter(|sector| bytes[sector * 512] == 9).collect()).collect();
    struck.sort();
    // The write was meant for offset 0, but the fault has redirected it to offset 512 or 1,024. The
    // write spans two sectors, and the power cut can lose either sector or both.
    let first = *struck.iter().flatten().min().unwrap();
    assert!(first == 1 || first == 2, "{struck:?}");
    let second = first + 1;
    assert_eq!(struck, [vec![], vec![first], vec![first, second], vec![second]]);
}
