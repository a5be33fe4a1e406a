//! Tests the conversion of a US902 network, and of bad records.

use serde_json::{Value, json};

use super::{Backup, BackupError, Tables};

fn session(address: &str, f_cnt_down: Value) -> Value {
    let key = "AB".repeat(16);
    json!({"devaddr": address, "profile": "p", "nwkskey": key, "appskey": key,
        "fcntdown": f_cnt_down, "adr_use": {"power": 5, "datr": 3, "chans": "8-15, 65"}})
}

fn convert(region: &str, devices: Value, sessions: Value) -> Backup {
    let mut tables = Tables::default();
    for (table, records) in [
        ("gateways", json!([])),
        ("networks", json!([{"name": "n", "region": region, "init_chans": "0-71"}])),
        ("groups", json!([{"name": "g", "network": "n"}])),
        ("profiles", json!([{"name": "p", "group": "g"}])),
        ("ignored_nodes", json!([{"devaddr": "26000000", "mask": "FE000000"}])),
        ("devices", devices),
        ("nodes", sessions),
    ] {
        tables.add(table, records.to_string().as_bytes()).unwrap();
    }
    tables.convert(10).unwrap()
}

#[test]
fn a_session_keeps_its_channels_and_an_ignored_one_is_disabled() {
    let sessions = json!([session("00000001", json!(7)), session("27000001", json!(0))]);
    let backup = convert("US902", json!([]), sessions.clone());
    let first = backup.devices[0].import.session.as_ref().unwrap();
    assert_eq!((first.f_cnt_up, first.n_f_cnt_down, first.rx2_dr), (0, 18, Some(8)));
    assert_eq!((first.channels.as_str(), first.dr, first.tx_power), ("8-15+65", 3, 5));
    let disabled: Vec<_> = backup.devices.iter().map(|it| it.import.device.is_disabled).collect();
    assert_eq!(disabled, [Some(false), Some(true)]);
    assert_eq!(backup.profiles["p (ABP)"].profile.abp_rx2_freq, 923_300_000);
    assert_eq!(convert("US902-PR", json!([]), sessions).refused.len(), 3);
}

#[test]
fn a_session_that_could_repeat_a_downlink_counter_is_refused() {
    for f_cnt_down in [Value::Null, json!(-1), json!("7"), json!(u32::MAX - 10)] {
        let backup = convert("EU868", json!([]), json!([session("00000001", f_cnt_down)]));
        assert_eq!((backup.devices.len(), backup.refused.len()), (0, 1));
    }
    let key = "AB".repeat(16);
    let twins = ["0000000000000001", "0000000000000002"]
        .map(|eui| json!({"deveui": eui, "profile": "p", "appkey": key, "node": "00000001"}));
    let backup = convert("EU868", json!(twins), json!([session("00000001", json!(7))]));
    assert_eq!((backup.devices.len(), backup.refused.len()), (0, 2));
}

#[test]
fn a_missing_or_broken_file_is_named() {
    let mut tables = Tables::default();
    assert_eq!(tables.add("nodes", b"\n"), Err(BackupError::Empty("nodes")));
    for content in ["[{\"devaddr\":", "{}", "[1]", "<html>"] {
        assert_eq!(tables.add("nodes", content.as_bytes()), Err(BackupError::NoList("nodes")));
    }
    assert_eq!(tables.convert(0).err(), Some(BackupError::Missing("gateways")));
}
