//! Tests the audit log of a real node: its way into the history, to a target and into a backup.

use std::collections::BTreeSet;
use std::time::Duration;

use serde_json::json;
use tests::webhook::Webhook;
use tests::{Tern, eventually};

const SOON: Duration = Duration::from_secs(60);
/// More than the replicated state keeps.
const CHANGES: usize = 1_300;

fn prepared() -> Tern {
    Tern::prepare(env!("CARGO_BIN_EXE_tern").as_ref(), "EU868", &[])
}

fn exported(tern: &Tern) -> usize {
    tern.ok(&["audit", "export", "--action", "create_application"]).lines().count() - 1
}

fn rows_in_state(tern: &Tern) -> Option<u64> {
    let (_, info) = tern.call("GET", "/api/v1/tables", "");
    let mut tables = info["tables"].as_array()?.iter();
    tables.find(|table| table["name"] == "audit_records")?["copies"][0]["rows"].as_u64()
}

#[test]
fn every_record_reaches_a_target_that_was_away_and_a_backup() {
    let (mut tern, hook) = (prepared(), Webhook::start(|_| 503));
    tern.start_again();
    tern.ok(&["audit", "target", &hook.url()]);
    std::thread::scope(|scope| {
        for first in 0..10 {
            let tern = &tern;
            scope.spawn(move || {
                for number in (first..CHANGES).step_by(10) {
                    let body = json!({"application": {"name": format!("a{number}")}});
                    assert_eq!(tern.call("POST", "/api/applications", &body.to_string()).0, 200);
                }
            });
        }
    });
    tern.kill();
    hook.endpoint().rule = |_| 200;
    tern.start_again();
    eventually("the target has all records", SOON, || {
        let endpoint = hook.endpoint();
        let records = endpoint.taken.iter().flat_map(|post| post.body.as_array().unwrap());
        let created = records.filter(|one| one["action"] == "create_application");
        let ids: BTreeSet<_> = created.map(|one| one["id"].to_string()).collect();
        (ids.len() == CHANGES).then_some(())
    });
    // Meanwhile the oldest records leave the replicated state, and only the history has them.
    eventually("the state is trimmed", SOON, || {
        let is_trimmed = rows_in_state(&tern)? < CHANGES as u64;
        assert_eq!(exported(&tern), CHANGES);
        std::thread::sleep(Duration::from_secs(2));
        is_trimmed.then_some(())
    });

    let folder = tempfile::tempdir().unwrap();
    let [file, passphrase] =
        ["backup", "passphrase"].map(|name| folder.path().join(name).display().to_string());
    std::fs::write(&passphrase, "correct horse battery").unwrap();
    tern.ok(&["backup", &file, "--passphrase-file", &passphrase]);
    assert!(tern.ok(&["audit", "list", "--limit", "5"]).contains("backup"));
    tern.stop();
    let mut restored = prepared();
    restored.ok(&["restore", &file, "--passphrase-file", &passphrase]);
    restored.start_again();
    eventually("the backup has all records", SOON, || {
        (exported(&restored) == CHANGES).then_some(())
    });
}
