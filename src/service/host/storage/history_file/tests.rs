//! Tests what the history's file promises the store, on a disk that fails.

use super::*;
use crate::storage::faulty_disk::{Fault, Rng, TornDisk};

const CLUSTER: Id = Id([1; 16]);

fn open(disk: &TornDisk, flags: &Arc<FileFlags>) -> HistoryFile {
    HistoryFile::open(Arc::new(disk.clone()), (CLUSTER, None), Arc::clone(flags)).unwrap().0
}

fn page(key: u8, bytes: usize) -> Update {
    (vec![key], Some(vec![key; bytes].into()))
}

fn keys(file: &HistoryFile) -> Vec<u8> {
    (0..=9).filter(|key| file.first(&[*key], &[*key]).unwrap().is_some()).collect()
}

#[test]
fn a_commit_on_a_full_disk_is_whole_or_absent_as_it_says_and_earlier_ones_stand() {
    let mut refused = 0;
    for writes in 0.. {
        let (disk, flags) = (TornDisk::default(), Arc::<FileFlags>::default());
        let mut file = open(&disk, &flags);
        file.commit(&[page(1, 4_000)]).unwrap();
        disk.arm(Fault::Full(writes));
        let result = file.commit(&[page(2, 4_000), page(3, 4_000)]);
        if disk.disarm() {
            break;
        }
        disk.free_space();
        match result {
            Ok(()) => assert_eq!(keys(&file), [1, 2, 3]),
            Err(eventual_store::StorageError::Full) => assert_eq!(keys(&file), [1]),
            Err(eventual_store::StorageError::Damaged(why)) => {
                assert!(flags.is_intact.load(Ordering::Relaxed), "{why}");
                drop(file);
                let found = keys(&open(&disk, &flags));
                assert!(found == [1] || found == [1, 2, 3], "{found:?}");
            }
        }
        refused += 1;
    }
    assert!(refused > 2, "only {refused} writes");
}

#[test]
fn a_commit_survives_a_power_cut() {
    let (disk, flags) = (TornDisk::default(), Arc::default());
    let mut file = open(&disk, &flags);
    file.commit(&[page(1, 10), page(5, 10), page(7, 10)]).unwrap();
    disk.cut();
    drop(file);
    disk.reboot(&mut Rng(1));
    let file = open(&disk, &flags);
    assert_eq!(file.first(&[2], &[9]).unwrap().unwrap().0, [5]);
    assert_eq!(file.last(&[0], &[6]).unwrap().unwrap().0, [5]);
}

#[test]
fn a_file_that_must_not_grow_takes_as_much_as_it_has_given_up() {
    let flags = Arc::<FileFlags>::default();
    let mut file = open(&TornDisk::default(), &flags);
    file.commit(&[page(1, 600_000)]).unwrap();
    flags.must_not_grow.store(true, Ordering::Relaxed);
    file.commit(&[page(2, 600_000)]).unwrap();
    assert_eq!(file.commit(&[page(3, 600_000)]), Err(eventual_store::StorageError::Full));
    assert_eq!(keys(&file), [1, 2]);
    file.commit(&[(vec![1], None)]).unwrap();
    file.commit(&[page(3, 600_000)]).unwrap();
    assert_eq!(keys(&file), [2, 3]);
}

#[test]
fn a_file_serves_its_cluster_and_one_that_was_made_from_it() {
    let disk = TornDisk::default();
    let open_as = |ids| HistoryFile::open(Arc::new(disk.clone()), ids, Arc::default());
    drop(open_as((CLUSTER, None)).unwrap());
    let child = Id([2; 16]);
    assert_eq!(open_as((child, None)).err(), Some(OpenError::Foreign));
    let (mut file, is_parents) = open_as((child, Some(CLUSTER))).unwrap();
    assert!(is_parents);
    file.commit(&[]).unwrap();
    drop(file);
    assert!(!open_as((child, Some(CLUSTER))).unwrap().1);
    assert_eq!(open_as((CLUSTER, None)).err(), Some(OpenError::Foreign));
}
