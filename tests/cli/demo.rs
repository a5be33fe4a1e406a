//! Checks the output of `tern demo`. Devices must join within seconds, and the command must print
//! MQTT events and a summary. The command must leave no files or processes behind.

use std::io::{BufRead, BufReader, Read, Seek};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use serde_json::Value;

fn demo(folder: &std::path::Path, arguments: &[&str]) -> (bool, String) {
    let output = Command::new(env!("CARGO_BIN_EXE_tern"))
        .arg("demo")
        .args(arguments)
        .env("TMPDIR", folder)
        .stdin(Stdio::null())
        .output()
        .unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    (output.status.success(), text + &String::from_utf8_lossy(&output.stderr))
}

/// Stops the demonstration as Ctrl-C does.
fn interrupt(child: &Child) {
    let pid = child.id().to_string();
    assert!(Command::new("kill").args(["-INT", &pid]).status().unwrap().success());
}

/// Returns the kind of each event, such as `join` or `up`, in the output of `tern demo`. The
/// columns of the output are time of day, kind, device and text.
fn kinds(text: &str) -> Vec<&str> {
    let lines = text.lines().filter(|line| line.as_bytes().get(2) == Some(&b':'));
    lines.filter_map(|line| line.split_whitespace().nth(1)).collect()
}

/// Reports whether the output contains everything that a demonstration with three devices must
/// show.
fn is_lively(text: &str) -> bool {
    let kinds = kinds(text);
    let count = |kind: &str| kinds.iter().filter(|seen| **seen == kind).count();
    count("join") == 3
        && count("up") >= 6
        && count("txack") >= 1
        && count("ack") >= 1
        && count("heard") >= 3
        && text.contains("confirmed")
        && text.contains("its uplink is acknowledged")
}

/// Runs a demonstration until its output contains all expected texts, for at most a minute.
fn shows_life(region: &str) {
    let (folder, mut errors) = (tempfile::tempdir().unwrap(), tempfile::tempfile().unwrap());
    let mut child = Command::new(env!("CARGO_BIN_EXE_tern"))
        .args(["demo", "--for", "60s", "--region", region, "--devices", "3"])
        .env("TMPDIR", folder.path())
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(errors.try_clone().unwrap())
        .spawn()
        .unwrap();
    let (mut text, mut is_reported) = (String::new(), false);
    for line in BufReader::new(child.stdout.take().unwrap()).lines() {
        text += &line.unwrap();
        text.push('\n');
        if !is_reported && is_lively(&text) {
            interrupt(&child);
            is_reported = true;
        }
    }
    let success = child.wait().unwrap().success();
    errors.rewind().unwrap();
    errors.read_to_string(&mut text).unwrap();
    println!("{text}");
    assert!(success && is_lively(&text));
    assert!(text.contains("joined     3 of 3 devices"));
    assert!(!text.contains('\x1b'), "colours only on a terminal");
    let left: Vec<_> = std::fs::read_dir(folder.path()).unwrap().collect();
    assert!(left.is_empty(), "{left:?}");
}

#[test]
fn the_demonstration_shows_life_in_eu868() {
    shows_life("EU868");
}

#[test]
#[ignore = "second tier: slow"]
fn the_demonstration_shows_life_in_us915() {
    shows_life("US915");
}

/// Counts the processes whose command line contains the path of this folder.
fn processes_of(folder: &std::path::Path) -> usize {
    let folder = folder.to_str().unwrap();
    let all = std::fs::read_dir("/proc").unwrap().flatten();
    let lines = all.filter_map(|one| std::fs::read(one.path().join("cmdline")).ok());
    lines.filter(|line| String::from_utf8_lossy(line).contains(folder)).count()
}

#[test]
fn three_nodes_lose_nothing_when_one_is_killed() {
    let folder = tempfile::tempdir().unwrap();
    let arguments = ["--nodes", "3", "--for", "24s", "--devices", "4", "--json"];
    let (success, text) = demo(folder.path(), &arguments);
    println!("{text}");
    assert!(success);
    let lines = text.lines().filter(|line| line.starts_with('{'));
    let lines: Vec<Value> = lines.map(|line| serde_json::from_str(line).unwrap()).collect();
    let notes: Vec<_> = lines.iter().filter_map(|line| line["note"].as_str()).collect();
    let story: Vec<_> = notes
        .iter()
        .filter(|note| ["killed", "moved", "started", "caught up"].contains(*note))
        .collect();
    assert_eq!(story, [&"killed", &"moved", &"started", &"caught up"], "{notes:?}");
    let ledger = &lines.iter().rfind(|line| line["ledger"].is_object()).unwrap()["ledger"];
    assert_eq!(ledger["lost"], 0);
    assert!(ledger["accepted"].as_u64().unwrap() >= 8, "{ledger}");
    assert_eq!(ledger["accepted"], ledger["delivered"]);
    assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 0);
    assert_eq!(processes_of(folder.path()), 0);
}

#[test]
fn its_nodes_end_with_it_even_if_it_is_killed() {
    let folder = tempfile::tempdir().unwrap();
    let mut child = Command::new(env!("CARGO_BIN_EXE_tern"))
        .args(["demo", "--nodes", "2", "--json"])
        .env("TMPDIR", folder.path())
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines().map(Result::unwrap);
    assert!(lines.any(|line| line.contains("\"ready\"")));
    assert_eq!(processes_of(folder.path()), 2);
    child.kill().unwrap();
    child.wait().unwrap();
    tests::eventually("its nodes end", Duration::from_secs(20), || {
        (processes_of(folder.path()) == 0).then_some(())
    });
}

#[test]
fn ctrl_c_ends_it_and_leaves_nothing() {
    let folder = tempfile::tempdir().unwrap();
    let mut child = Command::new(env!("CARGO_BIN_EXE_tern"))
        .args(["demo", "--devices", "1"])
        .env("TMPDIR", folder.path())
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines().map(Result::unwrap);
    assert!(lines.any(|line| line.contains("  join  ")));
    interrupt(&child);
    let rest: Vec<String> = lines.collect();
    assert!(rest.iter().any(|line| line == "joined     1 of 1 devices"), "{rest:#?}");
    assert!(child.wait().unwrap().success());
    assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 0);
}

#[test]
fn a_region_that_is_not_there_is_named() {
    let folder = tempfile::tempdir().unwrap();
    let (success, text) = demo(folder.path(), &["--region", "MOON"]);
    assert!(!success && text.contains("MOON"), "{text}");
}

#[test]
#[ignore = "second tier: slow"]
fn a_node_that_is_cut_off_goes_on_and_nothing_is_lost() {
    let folder = tempfile::tempdir().unwrap();
    let (success, text) = demo(folder.path(), &["--split", "--json"]);
    println!("{text}");
    assert!(success);
    let lines = text.lines().filter(|line| line.starts_with('{'));
    let lines: Vec<Value> = lines.map(|line| serde_json::from_str(line).unwrap()).collect();
    let place = |name: &str| lines.iter().position(|line| line["note"] == name).unwrap();
    let meanwhile = &lines[place("cut off")..place("joined")];
    let says = |node: &str, what: &str| {
        let is_it = |line: &&Value| line["node"] == node && line["says"].is_string();
        let mut said = meanwhile.iter().filter(is_it);
        said.any(|line| line["says"].as_str().unwrap().contains(what))
    };
    assert!(says("n3", "buffered until it is committed") && says("n3", "acknowledged"));
    assert!(says("n1", "heard by") || says("n2", "heard by"));
    let ledger = &lines.iter().rfind(|line| line["ledger"].is_object()).unwrap()["ledger"];
    for (count, least) in [("accepted", 60), ("acknowledgedWhileCutOff", 3), ("late", 5)] {
        assert!(ledger[count].as_u64().unwrap() >= least, "{count}: {ledger}");
    }
    assert!(says("n3", "soil-1: HAS JOINED") && says("n3", "valve-1: HAS CLOSED"));
    assert!(ledger["deliveredAfterJoin"].as_u64().unwrap() >= 1, "{ledger}");
    for count in ["duplicate", "lost", "numbersUsedTwice"] {
        assert_eq!(ledger[count], 0, "{count}: {ledger}");
    }
    assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 0);
}

#[test]
fn the_split_can_be_watched_at_the_printed_address() {
    let folder = tempfile::tempdir().unwrap();
    let mut demo = Command::new(env!("CARGO_BIN_EXE_tern"));
    demo.args(["demo", "--split", "--json"]).env("TMPDIR", folder.path());
    let mut demo = demo.stdin(Stdio::null()).stdout(Stdio::piped()).spawn().unwrap();
    let lines = BufReader::new(demo.stdout.take().unwrap()).lines();
    let mut lines = lines.filter_map(|line| serde_json::from_str::<Value>(&line.unwrap()).ok());
    let ready = lines.find(|line| line["note"] == "ready").unwrap();
    let login = serde_json::json!({"email": "admin", "password": ready["password"]}).to_string();
    let curl = |page: &str, path: &str, more: &[&str]| {
        let url = format!("{}{path}", ready[page].as_str().unwrap());
        let output = Command::new("curl").args(["-s", "--noproxy", "*", &url]).args(more).output();
        String::from_utf8(output.unwrap().stdout).unwrap()
    };
    // The binary under test has no files of the page, so ask for the page's settings.
    let page = curl("page", "api/v1/web", &[]);
    let token = curl("pageCutOff", "api/internal/login", &["--data", &login]);
    interrupt(&demo);
    lines.for_each(drop);
    demo.wait().unwrap();
    assert!(page.contains("mapTiles") && token.contains("jwt"), "{page}\n{token}");
}

#[test]
fn the_cut_has_its_own_number_of_nodes() {
    let folder = tempfile::tempdir().unwrap();
    let (success, text) = demo(folder.path(), &["--split", "--nodes", "5"]);
    assert!(!success && text.contains("cannot be used with"), "{text}");
}
