//! Tests for the `Dissolve` command. The command shuts down a cluster so that its nodes can join
//! another cluster. It succeeds only if the cluster holds no user data.

use super::*;

pub(super) fn dissolve(members: u32) -> Command {
    Command::Dissolve { into: "n9:6369".into(), members }
}

fn add_application() -> Command {
    Command::PutApplication(create(application(id(77), TENANT, "office")))
}

#[test]
fn a_change_and_the_end_of_a_cluster_exclude_each_other() {
    let mut used = Log::unused();
    used.done(add_application());
    used.refused(dissolve(1));
    assert_eq!(used.state.dissolved_into(), None);

    let mut empty = Log::unused();
    empty.refused(dissolve(2));
    empty.done(dissolve(1));
    empty.refused(add_application());
    groups::through_a_snapshot(&mut empty);
    assert_eq!(empty.state.dissolved_into(), Some("n9:6369"));
}

#[test]
fn whatever_a_person_has_made_counts() {
    let replace_tenant =
        vec![Command::PutTenant(create(tenant(id(7), "mine"))), Command::DeleteTenant(TENANT)];
    let replace_admin =
        vec![Command::PutUser(create(user(id(7), "me"))), Command::DeleteUser(ADMIN)];
    let password = Command::SetPassword { user_id: ADMIN, password: PasswordHash::Sha256([1; 32]) };
    let dashboard = Command::PutMqttAccount(create(account("dash", MqttScope::All)));
    let settings = Command::SetClusterSettings(crate::ClusterSettings::default());
    for (commands, holds) in [
        (vec![add_application(), dashboard], "1 application, 1 MQTT account"),
        (replace_tenant, "1 tenant"),
        (replace_admin, "1 user"),
        (vec![password], "1 user"),
        (vec![settings], "cluster settings"),
    ] {
        let mut log = Log::unused();
        log.pass(1);
        assert!(log.state.inventory().is_empty());
        commands.into_iter().for_each(|command| drop(log.done(command)));
        assert_eq!(log.state.inventory().to_string(), holds);
        log.refused(dissolve(1));
    }
}

#[test]
fn the_events_of_a_deleted_device_count() {
    let mut log = Log::with_device();
    let (nwk_key, app_key) = (sealed(9), None);
    log.done(Command::SetDeviceKeys {
        dev_eui: DEVICE,
        must_exist: None,
        nwk_key,
        app_key,
        gen_app_key: None,
    });
    log.propose(Command::AcceptJoin(Box::new(join(1, 1))));
    log.done(Command::DeleteApplication(APPLICATION));
    log.done(Command::DeleteDeviceProfile(PROFILE));
    assert_eq!(log.state.inventory().to_string(), "events");
    log.refused(dissolve(1));
}
