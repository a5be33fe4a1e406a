//! Tests two startup checks: detecting a copied storage file, and detecting another node's key
//! files.

use std::collections::BTreeSet;
use std::future::ready;
use std::sync::Arc;

use futures_util::FutureExt as _;
use store::Id;
use zeroize::Zeroizing;

use super::*;
use crate::env::disk::Commit;
use crate::storage::Folder;

#[derive(Clone)]
struct Inline(Arc<Database>);

impl Disk for Inline {
    fn commit(&self, batch: Batch) -> Commit {
        Box::pin(ready(self.0.commit_one(batch)))
    }

    fn database(&self) -> &Database {
        &self.0
    }

    fn free_bytes(&self) -> Option<u64> {
        None
    }
}

fn open(path: &std::path::Path) -> Inline {
    Inline(Arc::new(Database::open(Folder::open(path).unwrap()).unwrap()))
}

fn bootstrapped(data_key: u8) -> Bootstrapped {
    let identity = Identity {
        cluster: Id([7; 16]),
        raft_id: 3,
        initial_voters: BTreeSet::from([1, 2, 3]),
        contacts: Vec::new(),
        bootstrap_record: None,
    };
    Bootstrapped { identity, data_key: Zeroizing::new([data_key; 32]) }
}

fn found(disk: &Inline) -> FolderState {
    examine(disk).now_or_never().unwrap().unwrap()
}

#[test]
fn a_copied_file_is_recognised_at_each_start_until_the_node_claims_it() {
    let path = std::env::temp_dir().join(format!("tern-folder-{}", std::process::id()));
    let _ = std::fs::remove_dir_all(&path);
    let (first, copy) = (path.join("first"), path.join("copy"));
    let disk = open(&first);
    assert!(!found(&disk).is_maybe_stale, "a new storage");
    bootstrapped(1).identity.write(&disk).now_or_never().unwrap().unwrap();
    drop(disk);
    let disk = open(&first);
    let again = found(&disk);
    assert!(!again.is_maybe_stale && again.boot == 2, "the same file");
    drop(disk);
    std::fs::create_dir(&copy).unwrap();
    std::fs::copy(first.join("tern.redb"), copy.join("tern.redb")).unwrap();
    for boot in [3, 4] {
        let disk = open(&copy);
        let copied = found(&disk);
        assert!(copied.is_maybe_stale && copied.boot == boot);
    }
    let disk = open(&copy);
    let claimed = record_stamp(disk.database()).unwrap().unwrap();
    disk.0.commit_one(Batch::new().with(claimed)).unwrap();
    assert!(!found(&disk).is_maybe_stale, "it is the node's file now");
    disk.0.commit_one(Batch::new().with(mark_as_copy())).unwrap();
    assert!(found(&disk).is_maybe_stale, "another member has objected");
    std::fs::remove_dir_all(path).unwrap();
}

#[test]
fn a_copy_that_is_written_over_the_file_is_recognised() {
    let path = std::env::temp_dir().join(format!("tern-overwritten-{}", std::process::id()));
    let _ = std::fs::remove_dir_all(&path);
    let disk = open(&path);
    found(&disk);
    bootstrapped(1).identity.write(&disk).now_or_never().unwrap().unwrap();
    drop(disk);
    let copy = std::fs::read(path.join("tern.redb")).unwrap();
    assert!(!found(&open(&path)).is_maybe_stale);
    std::fs::write(path.join("tern.redb"), copy).unwrap();
    for start in 1..=2 {
        assert!(found(&open(&path)).is_maybe_stale, "start {start}");
    }
    std::fs::remove_dir_all(path).unwrap();
}

#[test]
fn foreign_keys_are_refused_with_the_name_of_their_file() {
    let disk =
        Inline(Arc::new(Database::open(crate::storage::faulty_disk::TornDisk::default()).unwrap()));
    let check = |node, data_key| {
        check_keys(&disk, NodeKey([node; 32]), &bootstrapped(data_key)).now_or_never().unwrap()
    };
    check(1, 1).unwrap();
    check(1, 1).unwrap();
    assert!(check(1, 2).unwrap_err().to_string().starts_with("data.key"));
    // A changed identity key is rejected unless the node is the only voter in its cluster. In this
    // test the Raft log is empty, so the node is not a voter at all. The new key must therefore be
    // rejected.
    assert!(check(2, 1).unwrap_err().to_string().starts_with("node.key"));
}
