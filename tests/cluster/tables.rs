//! Follows the clustering guides of EliasDB and ejabberd step by step, and tests that the kinds of
//! copy differ. The steps in a browser stand in `web/test/guides.test.ts`.

use std::fs;

use serde_json::{Value, json};
use tests::{Tern, eventually};

use super::{COOKIE, SOON, cluster_of, members_are, name, place, prepared, refused, reproduce};

/// Enough gateways for notes in most partitions.
const GATEWAYS: u16 = 12;

fn bare(arguments: &[&str]) -> Tern {
    let mut node = Tern::prepare(env!("CARGO_BIN_EXE_tern").as_ref(), "EU868", arguments);
    node.set("listen.peers", "127.0.0.1:6369");
    node
}

fn add_gateway(node: &Tern, number: u16) {
    let gateway =
        json!({"gatewayId": format!("{:016x}", number + 1), "name": format!("g{number}")});
    let (status, answer) =
        node.call("POST", "/api/gateways", &json!({"gateway": gateway}).to_string());
    assert_eq!(status, 200, "{answer}");
}

fn add_notes(node: &Tern, text: &str) {
    (0..GATEWAYS).for_each(|gateway| add_gateway(node, gateway));
    write_all(node, text);
}

fn write_all(node: &Tern, text: &str) {
    (0..GATEWAYS).for_each(|gateway| write(node, gateway, text));
}

fn note_path(gateway: u16) -> String {
    format!("/api/v1/history/gateways/{:016x}/note", gateway + 1)
}

/// Calls a route of the history, which opens a moment after the node is ready.
fn call(node: &Tern, method: &str, path: &str, body: &str) -> (u16, Value) {
    eventually(path, SOON, || Some(node.call(method, path, body)).filter(|(code, _)| *code != 503))
}

fn write(node: &Tern, gateway: u16, text: &str) {
    let (status, answer) =
        call(node, "PUT", &note_path(gateway), &json!({"text": text}).to_string());
    assert_eq!(status, 200, "{answer}");
}

fn read(node: &Tern, gateway: u16) -> Option<String> {
    let (status, answer) = call(node, "GET", &note_path(gateway), "");
    assert_eq!(status, 200, "{answer}");
    answer["note"]["text"].as_str().map(str::to_owned)
}

fn has_all_notes(node: &Tern, text: &str) -> bool {
    (0..GATEWAYS).all(|gateway| read(node, gateway).as_deref() == Some(text))
}

/// Waits until the members together have each note as often as the factor says.
fn notes_lie(node: &Tern, times: u64) {
    eventually(&format!("each note lies on {times} members"), SOON * 2, || {
        let info = node.json(&["db", "info"]);
        let notes = info["tables"].as_array()?.iter().find(|table| table["name"] == "notes")?;
        let copies = notes["copies"].as_array()?;
        let rows: Option<u64> = copies.iter().map(|copy| copy["rows"].as_u64()).sum();
        let is_done = copies.iter().all(|copy| copy["progress"] == "");
        (is_done && rows? >= times * u64::from(GATEWAYS)).then_some(())
    });
}

fn set_copy(node: &Tern, table: &str, member: &str, kind: &str) {
    let said = node.ok(&["db", "set-copy", table, member, kind, "--timeout", "90s"]);
    assert_eq!(said, "{atomic,ok}\n");
}

#[track_caller]
fn prints(node: &Tern, lines: &[&str]) {
    let info = node.ok(&["db", "info"]);
    for line in lines {
        assert!(info.lines().any(|one| one.starts_with(line)), "{line}\n{info}");
    }
}

/// Starts a member on the two files of EliasDB's guide. The test's port offset is added to 6369.
fn elias_member(number: u8) -> Tern {
    let mut node = bare(&[]);
    let main = node.data().with_file_name("eliasdb.config.json");
    let keys = json!({"EnableCluster": true, "EnableClusterTerminal": true, "HTTPSPort": "9090"});
    fs::write(&main, keys.to_string()).unwrap();
    let member = json!({"ClusterMemberName": format!("n{number}"), "ClusterSecret": COOKIE,
        "ClusterMemberRPC": "127.0.0.1:6369", "ReplicationFactor": 3});
    fs::write(main.with_file_name("cluster.config.json"), member.to_string()).unwrap();
    node.export("TERN_CONFIG", main.to_str().unwrap());
    node.spawn();
    node
}

/// Waits until EliasDB's state has this factor, and a warning that begins so, or none.
fn state_is(node: &Tern, factor: u8, warning: Option<&str>) {
    eventually(&format!("factor {factor} and {warning:?}"), SOON, || {
        let state = node.call("GET", "/db/v1/cluster/", "").1;
        (state["replication"] == factor && state["warnings"][0].as_str() == warning).then_some(())
    });
}

#[test]
fn a_single_server_with_the_default_factor_does_not_warn() {
    let node = Tern::start(env!("CARGO_BIN_EXE_tern").as_ref(), "EU868", &[]);
    let info = eventually("the report of the history", SOON, || {
        Some(node.json(&["db", "info"])).filter(|info| info["members"][0]["history"].is_object())
    });
    assert_eq!(info["members"][0]["history"]["shortage"], "");
    let metrics = node.get("/metrics").unwrap().1;
    assert!(metrics.contains("shortage{reason=\"not_enough_members\"} 0"), "{metrics}");
    state_is(&node, 2, None);
}

#[test]
fn the_guide_of_eliasdb() {
    reproduce("tables::the_guide_of_eliasdb");
    // "Enabling Clustering". One member works, although the factor asks for more.
    let mut nodes = [1, 2, 3].map(elias_member);
    nodes.iter_mut().for_each(Tern::wait_ready);
    let [mut n1, mut n2, mut n3] = nodes;
    state_is(&n1, 3, Some("Not enough members (1) for given replication factor: 3"));
    add_notes(&n1, "alone");

    // "Building a cluster": the second joins the first, then the third.
    let first = json!({"name": "n1", "netaddr": n1.peers().to_string()}).to_string();
    for (node, members) in [(&n2, &[1, 2][..]), (&n3, &[1, 2, 3][..])] {
        assert_eq!(node.call("PUT", "/db/v1/cluster/join", &first).0, 200);
        members_are(node, members);
    }
    state_is(&n3, 3, None);
    notes_lie(&n2, 3);
    assert!(refused(&n2, &["db", "set-factor", "0"]).contains("Replication factor must be > 0"));
    let said = refused(&n2, &["db", "set-factor", "4"]);
    assert!(said.contains("Not enough members (3) for given replication factor: 4"), "{said}");
    n2.ok(&["db", "set-factor", "2"]);
    state_is(&n1, 2, None);

    // With the factor 2 one member can fail. With two, the last one says so and still works.
    n3.kill();
    assert!(has_all_notes(&n2, "alone"));
    n2.kill();
    let many = "Storage disabled: Too many members failed (total: 3, failed: 2, replication: 2)";
    state_is(&n1, 2, Some(many));
    prints(&n1, &[&format!("stopped db nodes   = ['{}','{}']", name(2), name(3))]);
    let metrics = n1.get("/metrics").unwrap().1;
    assert!(metrics.contains("tern_history_shortage{reason=\"too_many_failed\"} 1"), "{metrics}");
    write_all(&n1, "last");

    // The cluster shrinks. With the factor 1, only the hand-over keeps the leaver's rows.
    n2.spawn();
    n3.start_again();
    n2.wait_ready();
    members_are(&n1, &[1, 2, 3]);
    n1.ok(&["db", "set-factor", "1"]);
    write_all(&n1, "once");
    n1.ok(&["cluster", "leave"]);
    n1.kill();
    members_are(&n2, &[2, 3]);
    assert!(has_all_notes(&n3, "once"));
}

#[test]
#[ignore = "second tier: slow"]
fn a_member_does_not_leave_with_notes_whose_other_holder_is_down() {
    reproduce("tables::a_member_does_not_leave_with_notes_whose_other_holder_is_down");
    let [n1, mut n2, n3, n4] = cluster_of();
    add_notes(&n1, "old");
    ["n1", "n3"].into_iter().for_each(|member| set_copy(&n1, "notes", member, "none"));
    n2.kill();
    write_all(&n4, "new");
    let said = refused(&n4, &["cluster", "leave", "--timeout", "3s"]);
    assert!(said.contains(&format!("for {} (down)", name(2))), "{said}");
    n2.start_again();
    members_are(&n3, &[1, 2, 3]);
    assert!(has_all_notes(&n1, "new"));
}

#[test]
fn the_guide_of_ejabberd() {
    reproduce("tables::the_guide_of_ejabberd");
    let mut first = prepared(1);
    first.start_again();
    add_notes(&first, "first");

    // "Second: Node Configuration", on an empty folder.
    let flags = format!(
        "-sname {} -setcookie {COOKIE} -mnesia extra_db_nodes ['{}'] -s mnesia",
        name(2),
        place(1, &first)
    );
    let mut second = bare(&["--erl", &flags]);
    second.set("cluster.address", "127.0.0.1:0");
    second.start_again();
    let running = format!("running db nodes   = ['{}','{}']", name(1), name(2));
    let unused = format!("opt_disc. Directory \"{}\" is NOT used.", second.data().display());
    prints(
        &second,
        &[&running, &unused, "ram_copies         = [schema]", "disc_copies        = []"],
    );
    assert_eq!(second.json(&["gateway", "list"])["totalCount"], GATEWAYS);
    eventually("remote copies are read from the first", SOON, || {
        has_all_notes(&second, "first").then_some(())
    });
    assert!(refused(&second, &["db", "set-copy", "notes", "n2", "disc"]).contains("in RAM"));
    assert!(refused(&second, &["db", "set-copy", "schema", "n1", "ram"]).contains("last voter"));

    // "Synchronise Databases".
    let change =
        second.json(&["db", "set-copy", "schema", "node()", "disc_copies", "--timeout", "90s"]);
    assert!(change["warnings"][0].as_str().unwrap().contains("witness"), "{change}");
    members_are(&first, &[1, 2]);
    prints(&second, &[&running, "ram_copies         = []", "disc_copies        = [schema"]);
    let again = first.json(&["db", "set-copy", "schema", "n2", "RAM and disc copy"]);
    assert_eq!(again["changed"], false);

    // The first hands its notes over, and reads them from the second.
    set_copy(&second, "notes", "n1", "none");
    prints(&first, &["remote             = [notes]"]);
    assert!(has_all_notes(&first, "first"));
    // "Quit": the second keeps its copies on its disk, and reads them without the first.
    first.kill();
    second.stop();
    second.spawn();
    eventually("the second has all notes", SOON, || {
        let runs = second.run(&["db", "info"]).status.success();
        let is_known = runs && second.call("GET", &note_path(GATEWAYS - 1), "").0 == 200;
        (is_known && has_all_notes(&second, "first")).then_some(())
    });
}

#[test]
#[ignore = "second tier: slow"]
fn each_kind_of_copy_keeps_other_things() {
    reproduce("tables::each_kind_of_copy_keeps_other_things");
    let mut node = prepared(1);
    node.set("history.memory_bytes", "1MiB");
    node.start_again();
    add_gateway(&node, 0);
    for (kind, survives) in [("ram", false), ("disc_only", true), ("disc", true)] {
        write(&node, 0, kind);
        set_copy(&node, "notes", "n1", kind);
        assert_eq!(read(&node, 0).as_deref(), Some(kind));
        node.kill();
        node.start_again();
        assert_eq!(read(&node, 0).is_some(), survives, "{kind}");
    }

    // A `disc` copy also lies in memory, and has its bound. A `disc_only` copy does not.
    let long = "x".repeat(3_000);
    let full = (1..400).find(|gateway| {
        add_gateway(&node, *gateway);
        node.call("PUT", &note_path(*gateway), &json!({"text": long}).to_string()).0 != 200
    });
    let full = full.filter(|gateway| *gateway > 300).expect("about 350 notes fill 1 MiB");
    set_copy(&node, "notes", "n1", "disc_only");
    [0, full].into_iter().for_each(|gateway| write(&node, gateway, &long));
    eventually("the node reports more than 1 MiB", SOON, || {
        let bytes = &node.json(&["db", "info"])["members"][0]["history"]["tables"][0]["bytes"];
        (bytes.as_u64()? > 1 << 20).then_some(())
    });
    for ([table, member, kind], part) in [
        (["notes", "n1", "disc"], "history.memory_bytes"),
        (["notes", "n1", "none"], "the only copy"),
        (["notes", "n1", "tape"], "disc_only"),
        (["notes", "n7", "ram"], "no member is called"),
        (["nots", "n1", "ram"], "give schema, notes"),
        (["devices", "n1", "ram"], "passes the log"),
        (["schema", "n1", "disc_only"], "only be ram or disc"),
    ] {
        let said = refused(&node, &["db", "set-copy", table, member, kind]);
        assert!(said.contains(part), "{said}");
    }
    assert!(has_all_notes(&node, &long));

    set_copy(&node, "device_*", "n1", "ram_copies");
    prints(&node, &["ram_copies         = [device_hours,device_days,device_months]", "lamport"]);
    set_copy(&node, "device_*", "n1", "default");
    prints(&node, &["ram_copies         = []"]);
    let doctor = String::from_utf8(node.run(&["doctor"]).stdout).unwrap();
    assert!(doctor.contains("ok    history"), "{doctor}");
}
