//! Scheduled backups on real nodes: rotation, a failure and its alert, and a restore.

use std::fs;
use std::path::{Path, PathBuf};

use tests::eventually;

use super::integrations::{await_alert, provision};
use super::{SOON, joined, prepared, refused};

fn files(folder: &Path) -> Vec<PathBuf> {
    let all = fs::read_dir(folder).into_iter().flatten().map(|entry| entry.unwrap().path());
    let mut files: Vec<_> = all.filter(|path| path.extension() == Some("bak".as_ref())).collect();
    files.sort();
    files
}

#[test]
fn each_node_keeps_its_newest_backups_and_tells_of_a_failure() {
    let scratch = tempfile::tempdir().unwrap();
    let (blocked, phrase) = (scratch.path().join("blocked"), scratch.path().join("phrase"));
    fs::write(&blocked, "a file in the place of the folder").unwrap();
    fs::write(&phrase, "correct horse battery").unwrap();
    let phrase = phrase.to_str().unwrap();
    let clock = tests::wall_clock::WallClock::ahead_by(0);
    let [first, second] = joined([1, 2].map(|number| {
        let mut node = prepared(number);
        node.set("alerts.delay", "1s");
        node.use_clock(&clock);
        if number == 2 {
            node.set("backup.folder", blocked.to_str().unwrap());
        }
        node
    }));
    provision(&first, 3);
    let schedule = ["backup", "schedule", "--passphrase-file", phrase];
    assert!(refused(&first, &[&schedule[..], &["--keep", "0"]].concat()).contains("keep"));
    first.ok(&[&schedule[..], &["--every", "1h", "--keep", "2"]].concat());
    await_alert(&first, "backup_failed", true);
    fs::remove_file(&blocked).unwrap();
    second.ok(&["backup", "schedule", "--every", "61m"]);
    await_alert(&first, "backup_failed", false);
    assert_eq!(files(&blocked).len(), 1);

    let folder = first.data().join("backups");
    let foreign = folder.join("by-hand.bak");
    let mut written = files(&folder);
    fs::write(&foreign, "not of the schedule").unwrap();
    for hours in [2, 4] {
        clock.set_ahead_by(hours * 3_600);
        let is_new = |file: &PathBuf| *file != foreign && !written.contains(file);
        written.push(eventually("a backup", SOON, || files(&folder).into_iter().find(is_new)));
    }
    eventually("the oldest goes", SOON, || (!written[0].exists()).then_some(()));
    assert!(written[1].exists() && foreign.exists());

    let newest = scratch.path().join("newest.bak");
    fs::copy(&written[2], &newest).unwrap();
    drop((first, second));
    let mut new = prepared(3);
    // By the real clock, the backup is from the future.
    new.ok(&["restore", newest.to_str().unwrap(), "--passphrase-file", phrase, "--end-sessions"]);
    new.start_again();
    assert_eq!(new.json(&["device", "list"])["totalCount"], 3);
    assert_eq!(new.json(&["backup", "schedule"])["schedule"]["keep"], 2);
}
