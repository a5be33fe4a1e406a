//! Tests the DevAddr prefixes of the cluster and of tenants, and the sources of foreign gateways.

use serde_json::json;

use super::*;

const DEV_EUI: &str = "70b3d57ed0000001";

fn list(entries: &[&str]) -> Vec<String> {
    entries.iter().map(|entry| (*entry).to_owned()).collect()
}

fn set_prefixes(entries: &[&str]) -> ops::SetClusterSettings {
    let dev_addr_prefixes = Some(list(entries));
    ops::SetClusterSettings(Box::new(wire::ClusterSettings {
        dev_addr_prefixes,
        ..Default::default()
    }))
}

fn set_sources(entries: &[&str]) -> ops::SetClusterSettings {
    let foreign_gateways = Some(list(entries));
    ops::SetClusterSettings(Box::new(wire::ClusterSettings {
        foreign_gateways,
        ..Default::default()
    }))
}

fn update_home(dev_addr_prefixes: Option<Vec<String>>) -> ops::UpdateTenant {
    let (id, name) = ("home".to_owned(), "home".to_owned());
    ops::UpdateTenant(wire::Tenant { id, name, dev_addr_prefixes, ..Default::default() }, None)
}

#[test]
fn an_address_comes_from_the_tenant_or_else_the_cluster_or_else_the_net_id() {
    let mut world = Fixture::new();
    world.network();
    world.device(DEV_EUI, "otaa");
    let drawn =
        |world: &mut Fixture| world.ok(ops::GetRandomDevAddr(DEV_EUI.into()))["devAddr"].take();
    world.ok(set_prefixes(&["48000800"]));
    assert_eq!(drawn(&mut world), "48000800");
    world.ok(update_home(Some(list(&["78000008/32"]))));
    world.ok(update_home(None));
    assert_eq!(drawn(&mut world), "78000008", "a client that omits the field keeps the prefixes");
    let address = "78000008".parse().unwrap();
    assert!(world.state.prefix_of(address).is_some());
    for (prefix, count) in [("78000000/24", 1), ("78000008", 1), ("48000800/29", 0)] {
        assert_eq!(world.ok(ops::ListTenantsByPrefix(prefix.into()))["totalCount"], count);
    }
    world.ok(update_home(Some(Vec::new())));
    world.ok(set_prefixes(&[""]));
    assert_eq!(world.state.prefix_of(address), None);
    assert!(drawn(&mut world).as_str().unwrap() < "02000000");
}

#[test]
fn entries_are_shown_in_one_spelling_and_a_wrong_one_changes_nothing() {
    let mut world = Fixture::new();
    world.ok(set_prefixes(&["48000800-48000807", " 48000801/29"]));
    world.ok(set_sources(&["192.0.2.7/24", "ANY"]));
    world.refuses(set_prefixes(&["48000808/29", "4800/16"]), "4800/16");
    world.refuses(set_prefixes(&["48000808/29"; 65]), "at most 64");
    world.refuses(set_sources(&["router.example"]), "an IP address");
    world.refuses(set_sources(&[":1701"]), "listen.gateways");
    let settings = world.ok(ops::GetClusterSettings);
    assert_eq!(settings["devAddrPrefixes"], json!(["48000800/29"]));
    assert_eq!(settings["foreignGateways"], json!(["192.0.2.0/24", "any"]));
}
