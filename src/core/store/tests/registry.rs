//! Tests creating, updating and deleting registry objects such as tenants and devices. The tests
//! cover cascading deletes, limits and the revocation of access rights.

use lorawan::{DevEui, GatewayEui};

use super::*;
use crate::limits::PREVIOUS_LEVEL;
use crate::model::{ApiKey, Gateway, Location, TenantUser};
use crate::{Change, Event, OwnerFilter};

pub(super) fn gateway(last: u8, tenant_id: Id) -> Gateway {
    Gateway {
        gateway_id: GatewayEui::from_be_bytes([0, 0, 0, 0, 0, 0, 0, last]),
        tenant_id,
        name: format!("gateway {last}"),
        description: String::new(),
        location: Location::default(),
        tags: BTreeMap::new(),
        metadata: BTreeMap::new(),
        stats_interval_s: 30,
        antenna_gain_ddbi: 0,
        max_eirp_dbm: None,
        downlink_rf_chain: None,
        created_at: WallTime::UNIX_EPOCH,
        updated_at: WallTime::UNIX_EPOCH,
        channel_plan: None,
        enforce_duty_cycle: None,
        credentials: None,
        is_location_locked: None,
        site: None,
    }
}

pub(super) fn api_key(key: Id, tenant_id: Option<Id>) -> ApiKey {
    ApiKey {
        id: key,
        name: "key".into(),
        is_admin: false,
        tenant_id,
        is_read_only: false,
        secret: PasswordHash::Sha256([0; 32]),
        maker: None,
        expires_at: None,
        grants: None,
        last_used_at: None,
        created_at: WallTime::UNIX_EPOCH,
    }
}

fn eui(number: u8) -> DevEui {
    DevEui::from_be_bytes([0, 0, 0, 0, 0, 0, 1, number])
}

fn put_device(device: Device) -> Command {
    Command::PutDevice(Box::new(create(device)))
}

#[test]
fn a_cluster_is_bootstrapped_once() {
    let mut log = Log::bootstrapped();
    let again = Command::Bootstrap {
        cluster_id: id(8),
        cluster_name: "other".into(),
        node: NODE,
        admin: user(id(5), "other"),
        tenant: tenant(id(6), "other"),
        initial_members: Vec::new(),
        feature_level: Some(FEATURE_LEVEL),
    };
    let refusal = log.refused(again);
    assert_eq!(refusal.to_string(), format!("cluster {} exists already", id(9)));
    assert_eq!(log.state.cluster().unwrap().name, "test");
    assert_eq!(log.state.user_named("admin").unwrap().id, ADMIN);
    assert_eq!(log.state.feature_level(), FEATURE_LEVEL);
}

#[test]
fn put_means_create_change_or_either() {
    let mut log = Log::bootstrapped();
    log.now = 10;
    let not_there = log.refused(Command::PutTenant(change(tenant(id(20), "two"))));
    assert_eq!(not_there, Refusal::NotFound(format!("tenant {}", id(20))));
    log.done(Command::PutTenant(create(tenant(id(20), "two"))));
    log.now = 20;
    let there = log.refused(Command::PutTenant(create(tenant(id(20), "two"))));
    assert_eq!(there, Refusal::AlreadyExists(format!("tenant {}", id(20))));
    log.done(Command::PutTenant(change(tenant(id(20), "three"))));
    log.now = 30;
    log.done(Command::PutTenant(Put { must_exist: None, value: tenant(id(20), "four") }));
    let four = log.state.tenants_named("four").next().unwrap();
    assert_eq!((four.created_at, four.updated_at), (wall(10), wall(30)));
    assert!(
        log.state.tenants_named("two").next().is_none()
            && log.state.tenants_named("three").next().is_none()
    );
}

#[test]
fn names_are_unique_where_they_stand_for_an_identifier() {
    let mut log = Log::bootstrapped();
    log.done(Command::PutTenant(create(tenant(id(20), "two"))));
    for taken in [
        Command::PutTenant(create(tenant(id(21), "two"))),
        Command::PutTenant(change(tenant(id(20), "one"))),
        Command::PutApplication(create(application(id(22), TENANT, "app"))),
        Command::PutDeviceProfile(create(profile(id(23), Some(TENANT), "profile"))),
        Command::PutUser(create(user(id(24), "admin"))),
    ] {
        assert!(matches!(log.refused(taken), Refusal::AlreadyExists(_)));
    }
    log.done(Command::PutApplication(create(application(id(22), id(20), "app"))));
    log.done(Command::PutDeviceProfile(create(profile(id(23), None, "profile"))));
    assert_eq!(log.state.applications_named(TENANT, "app").next().unwrap().id, APPLICATION);
    let named = |owner| log.state.device_profiles_named(owner, "profile").next().unwrap().id;
    assert_eq!([named(Some(TENANT)), named(None)], [PROFILE, id(23)]);
}

#[test]
fn an_equal_name_is_taken_on_request_and_each_object_stays_on_its_own() {
    let mut log = Log::bootstrapped();
    let twin = || application(id(22), TENANT, "app");
    log.done(Command::PutApplication(create(twin())).allowing_equal_name());
    log.done(Command::PutApplication(change(twin())));
    assert_eq!(log.state.applications_named(TENANT, "app").count(), 2);
    log.done(Command::DeleteApplication(APPLICATION));
    assert_eq!(log.state.applications_of(TENANT).map(|one| one.id).collect::<Vec<_>>(), [id(22)]);
}

#[test]
fn only_a_rule_allows_publishing_under_event_and_never_the_kinds_of_the_server() {
    let (state, filter) = (Log::bootstrapped().state, "application/#".to_owned());
    let rule = crate::MqttRule { allow: true, publish: true, subscribe: false, filter };
    let allows = |rules, kind| {
        let account = MqttAccount {
            name: "home".into(),
            scope: MqttScope::All,
            can_publish: true,
            password: PasswordHash::Sha256([0; 32]),
            created_at: wall(0),
            rules: Some(rules),
            updated_at: None,
            is_strict: None,
        };
        let topic = format!("application/1/device/2/event/{kind}");
        state.mqtt_allows(&account, "c", crate::MqttAction::Publish, &topic)
    };
    assert!(!allows(vec![], "cur"));
    assert_eq!(
        ["cur", "up", "up/x"].map(|kind| allows(vec![rule.clone()], kind)),
        [true, false, false]
    );
}

#[test]
fn what_belongs_to_nobody_is_refused() {
    let mut log = Log::bootstrapped();
    log.done(Command::PutTenant(create(tenant(id(20), "two"))));
    log.done(Command::PutDeviceProfile(create(profile(id(21), Some(id(20)), "foreign"))));
    let foreign = Device { device_profile_id: id(21), ..device(DEVICE) };
    assert!(matches!(log.refused(put_device(foreign)), Refusal::Invalid(_)));
    let homeless = Device { application_id: id(99), ..device(DEVICE) };
    assert!(matches!(log.refused(put_device(homeless)), Refusal::NotFound(_)));
    for orphan in [
        Command::PutApplication(create(application(id(22), id(99), "x"))),
        Command::PutDeviceProfile(create(profile(id(23), Some(id(99)), "x"))),
        Command::PutGateway(Box::new(create(gateway(1, id(99))))),
        Command::CreateApiKey(api_key(id(24), Some(id(99)))),
        Command::PutMqttAccount(create(account("x", MqttScope::Tenant(id(99))))),
        Command::PutMqttAccount(create(account("x", MqttScope::Application(id(99))))),
    ] {
        assert!(matches!(log.refused(orphan), Refusal::NotFound(_)));
    }
    let moved = Command::PutApplication(change(application(APPLICATION, id(20), "app")));
    assert!(matches!(log.refused(moved), Refusal::Invalid(_)));
}

#[test]
fn a_tenant_owns_no_more_than_it_may() {
    let mut log = Log::bootstrapped();
    let limited = Tenant { max_device_count: 2, max_gateway_count: 1, ..tenant(TENANT, "one") };
    log.done(Command::PutTenant(change(limited.clone())));
    log.done(put_device(device(eui(1))));
    log.done(put_device(device(eui(2))));
    assert!(matches!(log.refused(put_device(device(eui(3)))), Refusal::LimitReached(_)));
    log.done(Command::PutDevice(Box::new(change(device(eui(2))))));
    log.done(Command::DeleteDevice(eui(1)));
    log.done(put_device(device(eui(3))));
    log.done(Command::PutGateway(Box::new(create(gateway(1, TENANT)))));
    let second = Command::PutGateway(Box::new(create(gateway(2, TENANT))));
    assert!(matches!(log.refused(second), Refusal::LimitReached(_)));
    let none = Tenant { can_have_gateways: false, max_gateway_count: 0, ..limited };
    log.done(Command::PutTenant(change(none)));
    let third = Command::PutGateway(Box::new(create(gateway(3, TENANT))));
    assert!(matches!(log.refused(third), Refusal::LimitReached(_)));
}

#[test]
fn a_tenant_takes_everything_with_it() {
    let mut log = Log::with_session();
    log.done(Command::PutTenant(create(tenant(id(20), "two"))));
    log.done(Command::PutApplication(create(application(id(21), id(20), "other"))));
    log.done(Command::PutGateway(Box::new(create(gateway(1, TENANT)))));
    log.done(Command::PutGateway(Box::new(create(gateway(2, id(20))))));
    log.done(Command::CreateApiKey(api_key(id(30), Some(TENANT))));
    log.done(Command::CreateApiKey(api_key(id(31), None)));
    for (name, scope) in [
        ("all", MqttScope::All),
        ("tenant", MqttScope::Tenant(TENANT)),
        ("application", MqttScope::Application(APPLICATION)),
        ("other", MqttScope::Tenant(id(20))),
    ] {
        log.done(Command::PutMqttAccount(create(account(name, scope))));
    }
    let rights = Some(TenantUser::default());
    for tenant_id in [TENANT, id(20)] {
        log.done(Command::SetTenantUser { tenant_id, user_id: ADMIN, rights: rights.clone() });
    }
    let applied = log.done(Command::DeleteTenant(TENANT));
    let state = &log.state;
    assert!(state.tenant(TENANT).is_none() && state.tenants_named("one").next().is_none());
    assert!(state.application(APPLICATION).is_none() && state.device(DEVICE).is_none());
    assert!(state.device_profile(PROFILE).is_none());
    assert_eq!(state.sessions_by_addr(ADDRESS).count(), 0);
    assert_eq!(state.gateways().map(|one| one.tenant_id).collect::<Vec<_>>(), [id(20)]);
    assert_eq!(state.api_keys().map(|key| key.id).collect::<Vec<_>>(), [id(31)]);
    let accounts: Vec<_> = state.mqtt_accounts().map(|one| one.name.as_str()).collect();
    assert_eq!(accounts, ["all", "other"]);
    assert_eq!(state.tenants_of(ADMIN).map(|(tenant, _)| tenant).collect::<Vec<_>>(), [id(20)]);
    for gone in [
        Change::Device(DEVICE),
        Change::MqttAccount("tenant".into()),
        Change::MqttAccount("application".into()),
    ] {
        assert!(applied.changes.contains(&gone), "{gone:?}");
    }
}

#[test]
fn a_profile_in_use_stays() {
    let mut log = Log::with_device();
    let refusal = log.refused(Command::DeleteDeviceProfile(PROFILE));
    assert_eq!(refusal.to_string(), "1 devices use this device profile");
    log.done(Command::DeleteDevice(DEVICE));
    log.done(Command::DeleteDeviceProfile(PROFILE));
}

#[test]
fn a_new_password_ends_log_ins_and_a_deleted_user_loses_all_rights() {
    let mut log = Log::bootstrapped();
    log.done(Command::PutUser(create(user(id(30), "eve@example.org"))));
    let password = PasswordHash::Phc("new".into());
    log.done(Command::SetPassword { user_id: id(30), password: password.clone() });
    assert_eq!(log.state.user(id(30)).unwrap().generation, 1);
    let dismissed = User { is_active: false, ..user(id(30), "eve@example.org") };
    log.done(Command::PutUser(change(dismissed)));
    let eve = log.state.user(id(30)).unwrap();
    assert_eq!((eve.generation, &eve.password), (2, &password), "a change keeps the password");
    let rights = Some(TenantUser { is_admin: true, ..TenantUser::default() });
    log.done(Command::SetTenantUser { tenant_id: TENANT, user_id: id(30), rights });
    log.done(Command::DeleteUser(id(30)));
    assert!(log.state.user_named("eve@example.org").is_none());
    assert_eq!(log.state.users_of(TENANT).count(), 0);
    log.done(Command::CreateApiKey(api_key(id(31), None)));
    log.done(Command::DeleteApiKey(id(31)));
    assert!(matches!(log.refused(Command::DeleteApiKey(id(31))), Refusal::NotFound(_)));
}

#[test]
fn a_retry_gets_the_first_reply_and_changes_nothing() {
    let mut log = Log::bootstrapped();
    let request = log.request();
    let command = Command::PutTenant(create(tenant(id(20), "two")));
    assert_eq!(log.propose_as(request, command.clone()).0, Reply::Done);
    log.done(Command::DeleteTenant(id(20)));
    let (reply, applied) = log.propose_as(request, command);
    assert_eq!((reply, applied.changes), (Reply::Done, vec![]));
    assert!(log.state.tenant(id(20)).is_none(), "it is not created again");
}

#[test]
fn pages_search_names_and_identifiers() {
    let mut log = Log::bootstrapped();
    for number in 1..=9 {
        let name = if number % 2 == 0 { "Cellar" } else { "Roof" };
        log.done(put_device(Device { name: name.into(), ..device(eui(number)) }));
    }
    log.done(Command::PutApplication(create(application(id(22), TENANT, "empty"))));
    let page = |owner, search: &str, offset, limit| {
        let page = log.state.devices_page(owner, search, offset, limit);
        (page.total, page.items.iter().map(|one| one.dev_eui).collect::<Vec<_>>())
    };
    assert_eq!(
        page(OwnerFilter::Application(APPLICATION), "cell", 1, 2),
        (4, vec![eui(4), eui(6)])
    );
    assert_eq!(page(OwnerFilter::Tenant(TENANT), "", 8, 5), (9, vec![eui(9)]));
    assert_eq!(page(OwnerFilter::All, "0103", 0, 5), (1, vec![eui(3)]));
    assert_eq!(page(OwnerFilter::Application(id(22)), "", 0, 5), (0, vec![]));
    assert_eq!(log.state.tenant_device_count(TENANT), 9);
    assert_eq!(log.state.profile_device_count(PROFILE), 9);
}

#[test]
fn time_never_goes_back_and_counts_leader_ticks() {
    let mut log = Log::bootstrapped();
    log.now = 100;
    log.done(Command::PutTenant(create(tenant(id(20), "late"))));
    log.now = 50;
    log.done(Command::PutTenant(create(tenant(id(21), "later"))));
    assert_eq!(log.state.tenant(id(21)).unwrap().created_at, wall(100));
    assert_eq!(log.state.now(), wall(100));
    let entry = Entry { wall: wall(100), elapsed_micros: u64::MAX, proposals: vec![] };
    log.state.apply(100, &entry).unwrap();
    assert_eq!(log.state.ticks(), crate::limits::ELAPSED_MICROS_MAX);
}

#[test]
fn what_a_newer_log_demands_stops_the_node() {
    let mut log = Log::bootstrapped();
    let before = log.state.state_hash();
    let level = FEATURE_LEVEL + 1;
    let request = log.request();
    let proposals = vec![Proposal::new(request, Command::RaiseFeatureLevel(level))];
    let entry = Entry { wall: wall(0), elapsed_micros: 0, proposals };
    let error = log.state.apply(50, &entry).unwrap_err();
    assert!(error.to_string().ends_with("upgrade this node"), "{error}");
    assert_eq!(log.state.state_hash(), before);
    let old = Entry { proposals: vec![], ..entry };
    assert!(log.state.apply(log.index, &old).is_err(), "an entry is applied once");
}

#[test]
fn the_feature_level_rises_to_what_every_node_knows() {
    let (next, known) = (FEATURE_LEVEL, crate::legacy::LEVEL_V0_1);
    let mut log = Log::default();
    // Create the cluster the way Tern 0.1.0 did, without specifying a feature level.
    log.done(Command::Bootstrap {
        cluster_id: id(9),
        cluster_name: "test".into(),
        node: NodeId(1),
        admin: user(ADMIN, "admin"),
        tenant: tenant(TENANT, "one"),
        initial_members: Vec::new(),
        feature_level: None,
    });
    assert_eq!(log.state.feature_level(), known);
    log.done(Command::Boot { node: NodeId(2), boot: 1, feature_level: known, identity: None });
    log.done(Command::Boot { node: NodeId(1), boot: 1, feature_level: next, identity: None });
    let refusal = log.refused(Command::RaiseFeatureLevel(next));
    assert!(refusal.to_string().ends_with(&format!("knows feature level {known}, not {next}")));
    let boot = Command::Boot { node: NodeId(2), boot: 2, feature_level: next, identity: None };
    let upgraded = log.propose(boot).1.changes;
    assert!(upgraded.contains(&Change::Member(NodeId(2))), "the leader must hear: {upgraded:?}");
    log.done(Command::RaiseFeatureLevel(next));
    assert_eq!(log.state.feature_level(), next);
    let older = Command::Boot { node: NodeId(2), boot: 1, feature_level: next, identity: None };
    assert!(matches!(log.refused(older), Refusal::Invalid(_)));
    assert_eq!(log.state.member(NodeId(2)).unwrap().boot, 2);
}

#[test]
fn an_uplink_says_where_its_registered_gateways_stand() {
    let location = Location { latitude: 52.5, longitude: 13.4, altitude: 34.0 };
    let seen = |level: u32| {
        let mut log = Log::with_session();
        let one = Gateway { location, ..gateway(1, TENANT) };
        log.done(Command::PutGateway(Box::new(create(one))));
        log.state.core.feature_level = level;
        let receptions = vec![reception(1), reception(2)];
        let events = log.propose(accept(AcceptUplink { receptions, ..uplink(8) })).1.events;
        let Event::Up(up) = &events[0].event else { panic!("{events:?}") };
        up.locations.clone()
    };
    assert_eq!(seen(FEATURE_LEVEL), Some(vec![Some(location), None]));
    assert_eq!(
        seen(OldRule::NoEventLocations.last_level()),
        None,
        "older nodes write the same row"
    );
}

fn boot(log: &mut Log, node: u64, boot: u64, feature_level: u32) {
    log.done(Command::Boot { node: NodeId(node), boot, feature_level, identity: None });
}

#[test]
fn old_data_rises_without_a_dead_member_unless_the_previous_release_runs() {
    let mut log = history_layout::before_the_upgrade();
    boot(&mut log, 2, 1, PREVIOUS_LEVEL);
    assert!(!log.state.may_serve());
    assert!(!log.state.may_propose(&Command::SkipFCnts(wall(0))));
    assert_eq!(log.state.rise(), Some(Command::RaiseFeatureLevel(PREVIOUS_LEVEL)));

    boot(&mut log, 3, 1, crate::legacy::LEVEL_V0_2);
    assert_eq!(log.state.rise(), None, "that node would stop");
    assert!(log.state.why_no_rise().unwrap().contains("tern cluster remove"));
    boot(&mut log, 2, 2, FEATURE_LEVEL);
    let rise = log.state.rise().unwrap();
    assert!(log.state.may_propose(&rise));
    log.done(rise.clone());
    assert_eq!(log.state.feature_level(), PREVIOUS_LEVEL);
    assert!(log.state.may_serve() && log.state.join_lane(NodeId(3)).is_some());

    log.refused(Command::RaiseFeatureLevel(FEATURE_LEVEL));
    boot(&mut log, 3, 2, FEATURE_LEVEL);
    log.done(Command::RaiseFeatureLevel(FEATURE_LEVEL));
    log.done(rise);
    assert_eq!(log.state.feature_level(), FEATURE_LEVEL, "a late rise lowers nothing");
}

#[test]
fn a_restore_of_old_data_ends_where_a_node_serves() {
    let mut state = history_layout::before_the_upgrade().state;
    state.renew(&crate::Renewal::default()).unwrap();
    assert_eq!(state.feature_level(), PREVIOUS_LEVEL);
    assert_eq!(state.history_layout().members.len(), 1);
}

#[test]
fn a_command_that_a_release_has_refused_for_its_level_is_refused_in_the_replay() {
    let mut log = Log::bootstrapped();
    log.state.core.feature_level = crate::legacy::LEVEL_V0_1;
    let refusal = log.refused(Command::Dissolve { into: "a:1".into(), members: 1 });
    assert!(refusal.to_string().starts_with("this needs feature level 9"), "{refusal}");
    log.done(Command::PutApplication(create(application(id(77), TENANT, "later"))));
}
