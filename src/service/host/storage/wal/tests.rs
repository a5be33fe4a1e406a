//! Tests the write-ahead log through [`Database`], on real files and on a disk that tears writes.

use std::fs;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use redb::ReadableTableMetadata as _;

use super::PAGE_BYTES;
use crate::storage::faulty_disk::{Rng, TornDisk};
use crate::storage::tables::LOG;
use crate::storage::{Batch, CONSENT_FILE, Database, Meta, Op, StorageError, WAL_FILE};

fn entry(index: u64) -> Batch {
    Batch::new().with(Op::put_log(index, Bytes::from(vec![7; 700])))
}

/// Returns a folder as a process leaves it that is killed after five commits.
fn killed(name: &str) -> PathBuf {
    let path = std::env::temp_dir().join(format!("tern-wal-{name}-{}", std::process::id()));
    fs::remove_dir_all(&path).ok();
    let database = Database::open_folder(&path).unwrap();
    database.allow_wal();
    (0..5).for_each(|index| database.commit_one(entry(index)).unwrap());
    let files = ["tern.redb", WAL_FILE].map(|name| path.join(name));
    let contents = files.each_ref().map(|file| fs::read(file).unwrap());
    drop(database);
    assert!(!files[1].exists(), "an orderly stop leaves one file");
    files.iter().zip(contents).for_each(|(file, bytes)| fs::write(file, bytes).unwrap());
    path
}

fn last_entry(path: &Path) -> Result<u64, StorageError> {
    Ok(Database::open_folder(path)?.log_bounds()?.unwrap().1)
}

#[test]
fn a_torn_last_commit_is_dropped_and_other_damage_is_refused() {
    // The first commit is a checkpoint, and each of the others has a page.
    for (page, expected) in [(0, None), (1, None), (3, None), (4, Some(3)), (5, Some(4))] {
        let path = killed("damage");
        let mut bytes = fs::read(path.join(WAL_FILE)).unwrap();
        bytes[page * PAGE_BYTES..][..PAGE_BYTES].iter_mut().step_by(100).for_each(|it| *it ^= 1);
        fs::write(path.join(WAL_FILE), &bytes).unwrap();
        assert_eq!(last_entry(&path).ok(), expected, "page {page}");
        assert!(expected.is_some() || fs::read(path.join(WAL_FILE)).unwrap() == bytes);
        fs::remove_dir_all(path).unwrap();
    }
}

#[test]
fn an_earlier_copy_of_the_log_is_refused_until_a_checkpoint_has_its_commits() {
    let path = killed("earlier");
    let database = Database::open_folder(&path).unwrap();
    database.allow_wal();
    (5..8).for_each(|index| database.commit_one(entry(index)).unwrap());
    let earlier = fs::read(path.join(WAL_FILE)).unwrap();
    database.commit_one(entry(8)).unwrap();
    let copy = |name: &str| {
        let copy = path.join(name);
        fs::create_dir(&copy).unwrap();
        for file in ["tern.redb", "tern.serial"] {
            fs::copy(path.join(file), copy.join(file)).unwrap();
        }
        fs::write(copy.join(WAL_FILE), &earlier).unwrap();
        last_entry(&copy)
    };
    assert_eq!(copy("before"), Err(StorageError::Wal { fault: "is an earlier copy" }));
    database.checkpoint_now().unwrap();
    assert_eq!(copy("after"), Ok(8));
    drop(database);
    fs::remove_dir_all(path).unwrap();
}

#[test]
fn only_an_operator_lets_a_folder_start_without_its_log_and_no_log_is_overwritten() {
    let (path, other) = (killed("own"), killed("other"));
    let (log, aside) = (path.join(WAL_FILE), path.join("aside"));
    fs::rename(&log, &aside).unwrap();
    assert_eq!(last_entry(&path), Err(StorageError::Wal { fault: "is missing" }));
    fs::copy(other.join(WAL_FILE), &log).unwrap();
    assert!(last_entry(&path).unwrap_err().to_string().contains("another tern.redb"));
    fs::rename(&aside, &log).unwrap();

    for (name, files, last) in
        [("part", &["tern.redb"][..], 0), ("whole", &["tern.redb", WAL_FILE], 4)]
    {
        fs::create_dir(path.join(name)).unwrap();
        for file in files {
            fs::copy(path.join(file), path.join(name).join(file)).unwrap();
        }
        if name == "part" {
            assert!(last_entry(&path.join(name)).is_err());
            fs::write(path.join(name).join(CONSENT_FILE), "").unwrap();
        }
        assert_eq!(last_entry(&path.join(name)), Ok(last));
        assert!(!path.join(name).join(CONSENT_FILE).exists(), "it counts once");
    }

    fs::rename(path.join("tern.redb"), &aside).unwrap();
    // First beside a new storage file, and then beside one that was closed in order.
    for _ in 0..2 {
        drop(Database::open_folder(&path).unwrap());
        fs::rename(path.join("tern.wal.other-1"), &log).unwrap();
    }
    fs::rename(&aside, path.join("tern.redb")).unwrap();
    assert_eq!(last_entry(&path), Ok(4));
    [path, other].iter().for_each(|path| fs::remove_dir_all(path).unwrap());
}

#[test]
fn a_log_without_further_commits_is_not_kept() {
    let path = killed("obsolete");
    for bytes in [fs::read(path.join(WAL_FILE)).unwrap(), vec![0; 3 * PAGE_BYTES]] {
        assert_eq!(last_entry(&path), Ok(4));
        fs::write(path.join(WAL_FILE), bytes).unwrap();
        assert_eq!(last_entry(&path), Ok(4));
        assert!(!path.join("tern.wal.other-1").exists());
    }
    fs::remove_dir_all(path).unwrap();
}

fn random_batch(rng: &mut Rng, next_log: &mut u64) -> Batch {
    let value = Bytes::from(rng.roll().to_le_bytes().repeat(9));
    let key = Bytes::from(rng.below(14).to_string());
    let op = match rng.below(12) {
        0..=3 => Op::PutEvent { sequence: rng.below(30), record: value },
        4 => Op::DropEventsBelow { sequence: rng.below(20) },
        5 | 6 => Op::PutLocalRecord { key, value },
        7 => Op::DropLocalRecord { key },
        8 => Op::PutMeta { key: Meta::Vote, value },
        9 if *next_log > 0 && rng.below(4) == 0 => {
            *next_log -= 1;
            Op::TruncateLogFrom { index: *next_log }
        }
        _ => {
            *next_log += 1;
            Op::put_log(*next_log - 1, value)
        }
    };
    Batch::new().with(op)
}

#[test]
fn reads_are_those_of_a_storage_that_makes_a_checkpoint_of_each_commit() {
    let content = |database: &Database, from: u64| {
        let log = (database.log(from..from + 9, 300), database.log_bounds());
        let events = (database.events(from, 5), database.events(0, 99), database.event_bounds());
        let local = (database.local_records(b"1"), database.local_record(b"2"));
        (log, events, local, database.meta(Meta::Vote))
    };
    let (disk, mut rng, mut next_log) = (TornDisk::default(), Rng(1), 0);
    let plain = Database::open(TornDisk::default()).unwrap();
    for _ in 0..10 {
        let database = Database::open(disk.clone()).unwrap();
        database.allow_wal();
        for step in 1..=100 {
            let batch = random_batch(&mut rng, &mut next_log);
            plain.commit_one(batch.clone()).unwrap();
            database.commit_one(if step % 4 == 0 { batch } else { batch.lazily() }).unwrap();
            let from = rng.below(30);
            assert_eq!(content(&database, from), content(&plain, from));
        }
        disk.cut();
        drop(database);
        disk.reboot(&mut rng);
    }
}

#[test]
fn a_commit_is_one_write_and_one_fsync() {
    let disk = TornDisk::default();
    let database = Database::open(disk.clone()).unwrap();
    database.allow_wal();
    database.commit_one(entry(0)).unwrap();
    let (operations, syncs) = (disk.operations(), disk.syncs());
    (1..=5).for_each(|index| database.commit_one(entry(index)).unwrap());
    assert_eq!((disk.operations() - operations, disk.syncs() - syncs), (10, 5));
}

#[test]
fn a_long_log_is_purged_at_once_and_deleted_over_several_checkpoints() {
    let path = killed("purge");
    let database = Database::open_folder(&path).unwrap();
    database.allow_wal();
    let mebibyte = |index| Batch::new().with(Op::put_log(index, Bytes::from(vec![7; 1 << 20])));
    (5..20).for_each(|index| database.commit_one(mebibyte(index)).unwrap());
    let stored = || database.read(|view| Ok(view.table(LOG)?.len().unwrap())).unwrap();

    let purge = Op::PurgeLogThrough { index: 18, log_id: Bytes::new() };
    database.commit_one(Batch::new().with(purge)).unwrap();
    assert_eq!(stored(), 7);
    assert_eq!(database.log_bounds().unwrap(), Some((19, 19)));
    assert_eq!(database.log(0..19, usize::MAX).unwrap(), []);

    database.commit_one(entry(20)).unwrap();
    database.checkpoint_now().unwrap();
    assert_eq!(stored(), 2);
    drop(database);
    fs::remove_dir_all(path).unwrap();
}
