//! A LoRaWAN 1.1 device joins, moves to another server in a file, and rejoins on command.

use std::time::Duration;

use demo::fleet::FleetEvent;
use emulator::{Activation, AppUplink, DeviceConfig, DeviceEffect, DeviceVersion};
use lorawan::EU868;
use tests::site::{Site, otaa};
use tests::traffic::GATEWAY;
use tests::{Tern, eventually};

use crate::command_line::{json, ok};

const DEVICE: &str = "70b3d57ed0001234";
const NWK_KEY: &str = "00112233445566778899aabbccddeeff";
const APP_KEY: &str = "ffeeddccbbaa99887766554433221100";
const SOON: Duration = Duration::from_secs(60);

fn start(in_place_of: Option<&mut Tern>) -> Tern {
    let mut tern = Tern::prepare(env!("CARGO_BIN_EXE_tern").as_ref(), "EU868", &[]);
    if let Some(old) = in_place_of {
        tern.move_ports_like(old);
        old.kill();
    }
    tern.start_again();
    ok(&tern, &format!("gateway add {GATEWAY}"));
    ok(&tern, "application add water");
    ok(&tern, "profile add meter --mac-version 1.1.0");
    tern
}

/// Checks that a downlink reaches the device after an uplink.
fn exchange(tern: &Tern, site: &Site, byte: u8) {
    ok(tern, &format!("queue push {DEVICE} --fport 5 --hex {byte:02x}"));
    site.fleet.send(DEVICE.parse().unwrap(), AppUplink::confirmed(2, "on")).unwrap();
    assert_eq!(site.delivered().payload, [byte].as_slice());
    assert!(site.done());
}

#[test]
fn a_session_moves_in_a_csv_file_and_a_rejoin_renews_its_keys() {
    let mut old = start(None);
    ok(&old, &format!("device add {DEVICE} --nwk-key {NWK_KEY} --app-key {}", "ab".repeat(16)));
    // The correction of one root key leaves the other.
    ok(&old, &format!("device keys {DEVICE} --app-key {APP_KEY}"));
    let [nwk_key, app_key] = [NWK_KEY, APP_KEY].map(|key| key.parse().unwrap());
    let device = DeviceConfig {
        version: DeviceVersion::V1_1,
        activation: Activation::Otaa1_1 { nwk_key, app_key },
        ..otaa(&EU868, DEVICE, NWK_KEY)
    };
    let site = Site::start(old.udp(), GATEWAY, vec![device]);
    site.join(DEVICE.parse().unwrap());
    exchange(&old, &site, 1);
    let session =
        |tern: &Tern| json(tern, &format!("device activation {DEVICE}"))["deviceActivation"].take();
    let first = session(&old);
    assert_ne!(first["fNwkSIntKey"], first["sNwkSIntKey"]);

    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("devices.csv").display().to_string();
    old.ok(&["device", "export", &file, "--keys", "--sessions"]);
    let new = start(Some(&mut old));
    new.ok(&["device", "import", &file, "--join-nonce", "100"]);
    eventually("the gateway takes downlinks", SOON, || {
        json(&new, &format!("gateway stats {GATEWAY}"))["nodes"][0]["pullAge"].as_f64()
    });
    ok(&new, &format!("device rejoin {DEVICE}"));
    exchange(&new, &site, 2);
    site.expect("the answer to the rejoin", SOON, |event| {
        matches!(event, FleetEvent::Device { effect: DeviceEffect::Joined { .. }, .. })
            .then_some(())
    });
    exchange(&new, &site, 3);
    assert_ne!(session(&new)["appSKey"], first["appSKey"]);
}
