//! Tests when the link of an invitation ends, with a real node.

use serde_json::json;
use tests::Tern;

const NAME: &str = "anna@example.org";

#[test]
fn a_user_who_is_removed_or_deleted_cannot_return_by_an_older_invitation() {
    let mut tern = Tern::prepare(env!("CARGO_BIN_EXE_tern").as_ref(), "EU868", &[]);
    tern.start_again();
    tern.ok(&["user", "add", NAME]);
    let invite = || {
        let made = tern.json(&["tenant", "invite", "tern", NAME, "--admin"]);
        json!({"token": made["link"].as_str().unwrap().rsplit('/').next()}).to_string()
    };
    let is_open = |token: &str| tern.call("POST", "/api/v1/invitation/show", token).0 == 200;

    let first = invite();
    tern.ok(&["tenant", "add-user", "tern", "Anna@example.org"]);
    assert!(is_open(&first));
    tern.ok(&["tenant", "remove-user", "tern", NAME]);
    assert!(!is_open(&first));

    let second = invite();
    assert!(is_open(&second));
    tern.ok(&["user", "delete", NAME, "--yes"]);
    assert!(!is_open(&second));
}
