//! Calls every route as each kind of caller, and compares the answers with `rights.txt`.
//!
//! No proposal is committed, so all callers meet the same objects. `tests/cluster/grpc_rights.py`
//! walks the gRPC methods of a real node against the same table.

use serde_json::json;

use super::access::{Ids, filled, operation};
use super::*;
use crate::http::Route;

const TABLE: &str = include_str!("rights.txt");

fn key(world: &mut Fixture, fields: serde_json::Value) -> Credentials {
    let created = world.ok(ops::CreateApiKey(merged(json!({"name": "key"}), fields)));
    Credentials::Bearer(Secret::new(created["token"].as_str().unwrap().to_owned()))
}

fn member(world: &mut Fixture, name: &str, rights: serde_json::Value) -> Credentials {
    let user = json!({"email": name, "isActive": true});
    let tenants: Vec<wire::UserTenant> = vec![merged(json!({"tenantId": "acme"}), rights)];
    let user = serde_json::from_value(user).unwrap();
    world.ok(ops::CreateUser(wire::NewUser { user, password: "long enough".into(), tenants }));
    world.login(name, "long enough").unwrap()
}

/// Returns the callers in the order of the table's columns, each with its letter.
fn callers(world: &mut Fixture, ids: &Ids) -> Vec<(char, Credentials)> {
    let grant = |is_read_only: bool| {
        let one = json!({"applicationId": ids["applications"], "isReadOnly": is_read_only});
        json!({"applications": [one]})
    };
    vec![
        ('n', Credentials::Anonymous),
        ('s', member(world, "s", json!({"tenantId": "home", "isAdmin": true}))),
        ('l', member(world, "l", json!({"isLimited": true}))),
        ('v', member(world, "v", grant(true))),
        ('w', member(world, "w", grant(false))),
        ('r', member(world, "r", json!({}))),
        ('g', member(world, "g", json!({"isGatewayAdmin": true}))),
        ('d', member(world, "d", json!({"isDeviceAdmin": true}))),
        ('t', member(world, "t", json!({"isAdmin": true}))),
        ('W', key(world, merged(json!({"tenantId": "acme"}), grant(false)))),
        ('R', key(world, json!({"tenantId": "acme", "isReadOnly": true}))),
        ('T', key(world, json!({"tenantId": "acme"}))),
        ('O', key(world, json!({"isAdmin": true, "isReadOnly": true}))),
        ('A', world.login("admin", ADMIN_PASSWORD).unwrap()),
    ]
}

/// Returns the HTTP status of a call. One that waits has passed the check of rights.
fn status(world: &mut Fixture, caller: &Credentials, route: &Route, ids: &Ids) -> u16 {
    let mut call = world.api.call(caller.clone(), operation(route, ids));
    match world.response(&mut call) {
        // A dry run reports its refusals.
        Some(Ok(Outcome::Imported(report))) if report.refused > 0 => 403,
        Some(Err(error)) => error.http_status(),
        Some(Ok(_)) | None => 200,
    }
}

fn name(route: &Route) -> String {
    format!("{} {}", route.verb.name().to_uppercase(), route.path)
}

/// A node ends the caller's login even if it cannot commit that.
fn ends_login(route: &Route) -> bool {
    ["POST /api/v1/logout", "DELETE /api/v1/session"].contains(&name(route).as_str())
}

/// Returns a node that commits nothing more, with its objects and its callers.
fn frozen() -> (Fixture, Ids, Vec<(char, Credentials)>) {
    let (mut world, ids) = filled();
    let activate = ops::routes().into_iter().find(|route| route.path.ends_with("/activate"));
    world.ok(operation(&activate.unwrap(), &ids));
    let callers = callers(&mut world, &ids);
    world.fail = Some(ProposalError::NoQuorum);
    (world, ids, callers)
}

/// Returns the rows of the table whose action is a stream of gRPC, or else the others.
fn rows(of_streams: bool) -> Vec<&'static str> {
    let all = TABLE.lines().filter(|line| !line.starts_with('#'));
    all.filter(|line| line.contains(" STREAM ") == of_streams).collect()
}

#[test]
fn each_caller_is_let_in_where_the_table_says() {
    let (mut world, mut ids, mut callers) = frozen();
    let mut seen = Vec::new();
    for route in &ops::routes() {
        let statuses = callers.iter().map(|(_, who)| status(&mut world, who, route, &ids));
        let statuses: Vec<_> = statuses.collect();
        let usual = statuses[callers.len() - 1];
        let letter = |((letter, _), status): (&(char, _), u16)| {
            let is_let_in = route.is_public || !matches!(status, 401 | 403) && status == usual;
            match is_let_in {
                true if status == 404 && !route.is_public => '?',
                true => *letter,
                false => '-',
            }
        };
        let letters: String = callers.iter().zip(statuses).map(letter).collect();
        seen.push(format!("{letters} {}", name(route)));
        if ends_login(route) {
            (world, ids, callers) = frozen();
        }
    }
    let rows = rows(false);
    let unlisted: Vec<_> =
        seen.iter().filter(|row| !rows.contains(&row.as_str())).cloned().collect();
    assert!(unlisted.is_empty(), "rights.txt lacks these rows:\n{}", unlisted.join("\n"));
    assert_eq!(rows.len(), seen.len(), "rights.txt has rows without a route");
}

#[test]
fn each_grpc_method_has_a_row_of_its_own_or_that_of_its_route() {
    let routes = ops::routes();
    for method in proto::methods::bindings() {
        let serves =
            |route: &Route| name(route).starts_with(method.verb) && method.fits(route.path);
        assert!(routes.iter().any(serves), "{method:?}");
    }
    let streams = rows(true).into_iter().filter_map(|row| row.rsplit(' ').next());
    assert_eq!(streams.collect::<Vec<_>>(), proto::methods::STREAMS);
}

#[test]
fn a_right_that_is_taken_away_ends_a_call_that_waits() {
    let mut world = Fixture::new();
    world.network();
    world.activated(1);
    let reader = world.user("reader", wire::UserTenant::default());
    let filter = EventFilter { wait: true, ..EventFilter::default() };
    let mut waiting = world.api.call(reader, ops::ReadEvents(filter).into());
    assert!(world.response(&mut waiting).is_none());
    world.ok(ops::DeleteUser("reader".into()));
    world.uplink(1, 200);
    assert_eq!(world.response(&mut waiting).unwrap().unwrap_err().http_status(), 401);
}

#[test]
fn a_call_that_waits_gets_no_event_of_a_tenant_that_its_user_has_left() {
    let mut world = Fixture::new();
    world.network();
    world.activated(1);
    let filter = EventFilter { wait: true, ..EventFilter::default() };
    let [mut stays, mut leaves] = ["stays", "leaves"].map(|name| {
        let user = world.user(name, wire::UserTenant::default());
        world.api.call(user, ops::ReadEvents(filter.clone()).into())
    });
    assert!(world.response(&mut stays).is_none() && world.response(&mut leaves).is_none());
    world.ok(ops::DeleteTenantUser { tenant: "home".into(), user: "leaves".into() });
    world.uplink(1, 200);
    assert_eq!(json(world.response(&mut stays).unwrap())["events"].as_array().unwrap().len(), 1);
    assert!(world.response(&mut leaves).is_none());
}

#[test]
fn a_password_link_ends_when_the_address_is_corrected() {
    let mut world = Fixture::new();
    world.user("typo", wire::UserTenant::default());
    let link = world.ok(ops::CreatePasswordLink("typo".into(), false));
    let token = link["link"].as_str().unwrap().rsplit('/').next().unwrap().to_owned();
    let user =
        merged(world.ok(ops::GetUser("typo".into()))["user"].clone(), json!({"email": "right"}));
    world.ok(ops::UpdateUser(user, None));
    let call = ops::SetPasswordByLink(wire::LinkUse { token, password: "battery staple".into() });
    assert_eq!(world.error(&Credentials::Anonymous, call).http_status(), 404);
}

#[test]
fn a_key_names_its_maker_and_ends_when_it_expires() {
    let mut world = Fixture::new();
    let maker = world.user("maker", wire::UserTenant { is_admin: true, ..Default::default() });
    let fields = json!({"name": "key", "tenantId": "home", "expiresAt": "1970-01-01T01:00:00Z"});
    let made = json(world.call(&maker, ops::CreateApiKey(serde_json::from_value(fields).unwrap())));
    let key = Credentials::Bearer(Secret::new(made["token"].as_str().unwrap().to_owned()));
    world.call(&key, ops::GetTenant("home".into())).unwrap();
    let left = world.ok(ops::DeleteUser("maker".into()));
    assert_eq!(left["apiKeys"][0]["createdBy"], "maker");
    world.seconds = 3_601;
    assert_eq!(world.error(&key, ops::GetTenant("home".into())).http_status(), 401);
}

#[test]
fn the_case_of_a_login_name_counts_only_where_two_differ_in_nothing_else() {
    let mut world = Fixture::new();
    world.user("anna@example.org", wire::UserTenant::default());
    world.login("Anna@example.org", "long enough").unwrap();
    world.user("ANNA@example.org", wire::UserTenant::default());
    world.login("anna@example.org", "long enough").unwrap();
    world.login("Anna@example.org", "long enough").unwrap_err();
}
