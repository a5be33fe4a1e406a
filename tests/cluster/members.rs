//! Tests what an operator learns about, and does to, one member through another: figures, log,
//! ping, drain, previews, and the same in the format of EliasDB.

use serde_json::{Value, json};
use tests::{Tern, eventually};

use super::{
    COOKIE, SOON, add_device, cluster_of, members_are, name, place, prepared, refused, reproduce,
    set_aside, singles,
};

const DEVICE: &str = "70b3d57ed0001234";
const APP_KEY: &str = "00112233445566778899aabbccddeeff";

fn get(node: &Tern, path: &str) -> Value {
    let (status, answer) = node.call("GET", path, "");
    assert_eq!(status, 200, "{path}: {answer}");
    answer
}

/// Returns what `node` says about the member with this number.
fn member(node: &Tern, number: u8) -> Value {
    let cluster = get(node, "/api/v1/cluster/members");
    let mut members = cluster["members"].as_array().unwrap().iter();
    members.find(|one| one["name"] == name(number)).unwrap().clone()
}

fn message(answer: &Value) -> &str {
    answer["message"].as_str().unwrap_or_default()
}

#[test]
fn one_member_shows_drains_and_reads_the_log_of_another() {
    reproduce("members::one_member_shows_drains_and_reads_the_log_of_another");
    let [n1, n2, _n3] = cluster_of();
    let report = eventually("n2 reports that it hears all", SOON, || {
        let report = member(&n1, 2)["report"].clone();
        (report["hears"].as_array()?.len() == 3 && report["state"] == "ready").then_some(report)
    });
    assert_eq!(report["version"], env!("CARGO_PKG_VERSION"));
    assert_eq!(report["url"], format!("http://{}", n2.http()));
    assert_eq!(report["disk"]["path"], n2.data().display().to_string());
    assert!(report["memory"]["processBytes"].as_u64().unwrap() > 0, "{report}");
    for server in get(&n1, "/api/servers").as_array().unwrap() {
        assert!(server["memory"]["total_memory"].as_u64().unwrap() > 0, "{server}");
        assert!(server["disk"][0]["size_kb"].as_u64().unwrap() > 0, "{server}");
    }
    assert!(n1.ok(&["cluster", "members"]).ends_with("the cluster survives one more failure\n"));

    let said = n1.ok(&["cluster", "remove", "n2", "--dry-run"]);
    assert!(said.contains("warning: With 2 members left, the cluster survives no"), "{said}");
    assert!(n1.ok(&["cluster", "drain", "n2", "--dry-run"]).contains("can be undone"));
    members_are(&n1, &[1, 2, 3]);
    assert_eq!(n2.get("/health/ready").unwrap().0, 200, "a preview changes nothing");

    let before = get(&n1, "/api/v1/cluster/members/n2/log")["next"].clone();
    n1.ok(&["cluster", "drain", "n2"]);
    assert_eq!(n2.get("/health/ready").unwrap().0, 503);
    assert_eq!(n1.get("/health/ready").unwrap().0, 200);
    assert_eq!(member(&n1, 2)["report"]["state"], "draining");
    assert!(refused(&n1, &["cluster", "drain", "n2", "--dry-run"]).contains("drains already"));
    n1.ok(&["cluster", "drain", &name(2), "--undo"]);
    eventually("n2 serves", SOON, || n2.get("/health/ready").filter(|answer| answer.0 == 200));

    let log = get(&n1, &format!("/api/v1/cluster/members/n2/log?after={before}"));
    let lines = log["lines"].as_array().unwrap();
    assert!(lines.iter().all(|line| line["sequence"].as_u64() > before.as_u64()), "{log}");
    assert!(lines.iter().any(|line| message(line).starts_with("this node drains")), "{log}");
    assert!(n1.ok(&["cluster", "log", "n2"]).contains(" INFO this node serves again"));
    assert!(!n1.ok(&["cluster", "log"]).contains("this node drains"));
    let log = n1.ok(&["cluster", "log"]);
    let is_join = |line: &str| line.contains(&name(2)) && line.ends_with(") gets a vote");
    assert!(log.lines().any(is_join) && !log.contains(" { "), "{log}");
    assert!(refused(&n1, &["cluster", "log", "n9"]).contains("no member has this name"));
}

#[test]
fn the_recent_log_has_no_secret_and_needs_a_login() {
    reproduce("members::the_recent_log_has_no_secret_and_needs_a_login");
    let mut n1 = prepared(1);
    n1.set("log.level", "trace");
    n1.start_again();
    add_device(&n1, DEVICE);
    n1.ok(&["drain"]);
    let log = n1.ok(&["cluster", "log"]);
    assert!(log.contains("this node drains"), "{log}");
    assert!(!log.contains(COOKIE) && !log.contains(APP_KEY), "{log}");
    for path in ["/api/v1/cluster/members/n1/log", "/db/v1/cluster/log"] {
        assert_eq!(n1.get(path).unwrap().0, 401, "{path}");
    }
}

/// A suspended process keeps its connections open, as a node does behind a cut.
#[test]
fn without_a_quorum_a_node_names_the_members_that_do_not_answer() {
    reproduce("members::without_a_quorum_a_node_names_the_members_that_do_not_answer");
    let [n1, n2, mut n3] = cluster_of();
    n2.signal("STOP");
    n3.kill();
    assert_eq!(member(&n1, 2)["contact"], "unreachable");
    eventually("both are missed", SOON, || {
        let is_missed = |number| member(&n1, number)["alerts"] == json!(["disconnected"]);
        (is_missed(2) && is_missed(3)).then_some(())
    });
    let cluster = get(&n1, "/api/v1/cluster/members");
    assert_eq!((&cluster["quorum"], &cluster["failureTolerance"]), (&json!(false), &json!(0)));
    assert_eq!(member(&n1, 1)["contact"], "answered");
    assert!(refused(&n1, &["cluster", "ping", "n2"]).contains("no pong from n2"));
    assert!(refused(&n1, &["cluster", "log", "n3"]).contains(&name(3)));
    assert!(refused(&n1, &["cluster", "remove", "n3", "--dry-run"]).contains("Without a quorum"));
    let (status, answer) = n1.call("POST", "/api/v1/cluster/members/n2/drain", "{}");
    assert_eq!(status, 409, "{answer}");
    let failed = get(&n1, "/db/v1/cluster/")["failed"].clone();
    assert_eq!((&failed[0], &failed[2]), (&json!(name(2)), &json!(name(3))), "{failed}");
    assert!(get(&n1, "/db/v1/cluster/memberinfos")[name(3)]["error"].is_string());
    n2.signal("CONT");
    eventually("n2 is back, and the refused drain has not reached it", SOON, || {
        (member(&n1, 2)["report"]["state"] == "ready").then_some(())
    });
}

#[test]
fn a_leader_without_a_majority_leads_nobody_and_answers_each_read() {
    reproduce("members::a_leader_without_a_majority_leads_nobody_and_answers_each_read");
    let nodes: [Tern; 3] = cluster_of();
    let leader = eventually("a node leads", SOON, || {
        nodes.iter().find(|node| {
            let cluster = get(node, "/api/v1/cluster");
            cluster["leader"] == cluster["nodeId"]
        })
    });
    nodes.iter().filter(|node| node.http() != leader.http()).for_each(|node| node.signal("STOP"));
    let cluster = eventually("the majority is missed", SOON, || {
        Some(get(leader, "/api/v1/cluster")).filter(|cluster| cluster["quorum"] == false)
    });
    let mut members = cluster["members"].as_array().unwrap().iter();
    assert!(cluster["leader"].is_null() && members.all(|one| one["leads"] == false), "{cluster}");
    assert_eq!(get(leader, "/api/v1/events?newestFirst=true")["events"], json!([]));
    assert_eq!(get(leader, "/api/tenants?limit=1")["totalCount"], 1);
    assert_eq!(leader.call("GET", "/api/v1/devices/export.csv", "").0, 503);
    nodes.iter().for_each(|node| node.signal("CONT"));
}

#[test]
fn a_ping_tells_what_a_node_holds_and_whether_the_cookie_fits() {
    reproduce("members::a_ping_tells_what_a_node_holds_and_whether_the_cookie_fits");
    let [n1, n2] = singles();
    let mut n3 = prepared(3);
    n3.set("cluster.cookie", "Zq7Lm2Xc9Vb4Nk1Jh6Gf3Ds8Aw5Er0Ty2Ui7Op4Mn9B");
    n3.start_again();
    assert!(n1.ok(&["cluster", "ping", &place(2, &n2)]).ends_with("no member, holds nothing\n"));
    add_device(&n2, DEVICE);
    let said = n1.ok(&["cluster", "ping", &n2.peers().to_string()]);
    assert!(said.starts_with(&format!("pong from {}", name(2))), "{said}");
    assert!(said.contains("1 device"), "{said}");
    assert!(n1.ok(&["cluster", "ping", &place(1, &n1)]).ends_with("a member\n"));
    let said = refused(&n1, &["cluster", "ping", &place(7, &n2)]);
    assert!(said.contains(&format!("is called {}", name(2))), "{said}");
    let said = refused(&n1, &["cluster", "ping", &place(3, &n3)]);
    assert!(said.contains("secret mismatch"), "{said}");
    let (status, answer) = n1.call("POST", "/api/v1/cluster/ping", r#"{"node": "n@h@x"}"#);
    assert_eq!(status, 400, "{answer}");
}

/// Follows `cluster.md` of EliasDB: the second and the third node join the first.
#[test]
fn eliasdb_builds_a_cluster_and_ejects_a_member() {
    reproduce("members::eliasdb_builds_a_cluster_and_ejects_a_member");
    let [n1, n2, mut n3] = singles();
    add_device(&n1, DEVICE);
    let put = |node: &Tern, command: &str, body: &Value| {
        node.call("PUT", &format!("/db/v1/cluster/{command}"), &body.to_string())
    };
    let first = json!({"name": "n1", "netaddr": n1.peers().to_string()});
    assert_eq!(put(&n2, "ping", &first), (200, json!(["Pong"])));
    let (status, answer) = put(&n2, "join", &json!({"name": "n7", "netaddr": first["netaddr"]}));
    assert!(status == 403 && message(&answer).starts_with("Could not join"), "{answer}");
    assert_eq!(put(&n2, "join", &json!({"name": "n1"})).0, 400);
    assert_eq!(put(&n2, "join", &first).0, 200);
    members_are(&n1, &[1, 2]);
    assert_eq!(put(&n3, "join", &first).0, 200);
    members_are(&n3, &[1, 2, 3]);
    members_are(&n2, &[1, 2, 3]);

    let state = get(&n2, "/db/v1/cluster/");
    let pairs = [(2, &n2), (1, &n1), (3, &n3)];
    let members = pairs.map(|(number, node)| [name(number), node.peers().to_string()]).concat();
    assert_eq!((&state["members"], &state["failed"]), (&json!(members), &json!([])));
    assert_eq!(put(&n2, "ping", &first).1.as_array().unwrap().len(), 5, "with the timestamps");
    let terminal = format!("http://{}/db/cluster.html", n3.http());
    assert_eq!(get(&n2, "/db/v1/cluster/memberinfos")[name(3)], json!({"termurl": terminal}));

    n2.ok(&["drain"]);
    let has_line = |log: Value| log.to_string().contains("this node drains");
    assert!(has_line(get(&n2, "/db/v1/cluster/log")));
    assert_eq!(n2.call("DELETE", "/db/v1/cluster/log", "").0, 200);
    assert!(!has_line(get(&n2, "/db/v1/cluster/log")));

    assert_eq!(put(&n1, "eject", &json!({"name": "n1"})).0, 403);
    assert_eq!(put(&n1, "eject", &json!({"name": "n3"})).0, 200);
    assert_eq!(n3.ended(SOON).code(), Some(0), "{}", n3.log());
    assert!(set_aside(&n3, "removed"));
    members_are(&n1, &[1, 2]);
}
