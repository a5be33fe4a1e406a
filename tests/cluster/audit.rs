//! Tests that the target of the audit log gets what a node has recorded without a quorum.

use std::collections::BTreeSet;

use serde_json::json;
use tests::eventually;
use tests::webhook::Webhook;

use super::{SOON, cluster_of};

#[test]
fn a_refusal_without_a_quorum_reaches_the_target_although_its_node_restarts() {
    let ([mut first, mut second], hook) = (cluster_of::<2>(), Webhook::start(|_| 200));
    first.ok(&["audit", "target", &hook.url()]);
    second.stop();
    let stored_refusals = || {
        let (_, info) = first.call("GET", "/api/v1/tables", "");
        let table = info["tables"].as_array()?.iter().find(|it| it["name"] == "audit_frequent")?;
        table["copies"].as_array()?.iter().filter_map(|copy| copy["rows"].as_u64()).max()
    };
    let login = json!({"email": "admin", "password": "not this one"}).to_string();
    eventually("the login is refused", SOON, || {
        (first.call("POST", "/api/internal/login", &login).0 == 401).then_some(())
    });
    eventually("the history has the record", SOON, || stored_refusals().filter(|rows| *rows > 0));

    // This one is still in memory when the node stops.
    let last = json!({"email": "latecomer", "password": "not this one"}).to_string();
    assert_eq!(first.call("POST", "/api/internal/login", &last).0, 401);
    first.stop();
    first.spawn();
    second.start_again();
    eventually("the target has both records", 2 * SOON, || {
        let endpoint = hook.endpoint();
        let records = endpoint.taken.iter().flat_map(|post| post.body.as_array().unwrap());
        let refusals =
            records.filter(|one| one["action"] == "log_in" && one["outcome"] == "refused");
        let ids: BTreeSet<_> = refusals.map(|one| one["id"].as_str()).collect();
        (ids.len() >= 2).then_some(())
    });
}

#[test]
#[ignore = "known fault: without a quorum, a crash loses the audit records of the last two seconds"]
fn known_fault_a_refusal_without_a_quorum_outlasts_a_crash() {
    let ([mut first, mut second], hook) = (cluster_of::<2>(), Webhook::start(|_| 200));
    first.ok(&["audit", "target", &hook.url()]);
    second.stop();
    let login = json!({"email": "admin", "password": "not this one"}).to_string();
    eventually("the login is refused", SOON, || {
        (first.call("POST", "/api/internal/login", &login).0 == 401).then_some(())
    });
    first.kill();
    first.spawn();
    second.start_again();
    eventually("the target has the record", SOON, || {
        let endpoint = hook.endpoint();
        let mut records = endpoint.taken.iter().flat_map(|post| post.body.as_array().unwrap());
        records.any(|one| one["outcome"] == "refused").then_some(())
    });
}
