//! A node keeps a gateway within its duty cycle, shows what it has used, and can be told not to.

use std::time::Duration;

use emulator::{AppUplink, DeviceConfig};
use lorawan::EU868;
use serde_json::Value;
use tests::site::{Site, otaa};
use tests::{Tern, eventually};

const GATEWAY: &str = "0016c001ff10a235";
const DEVICE: &str = "70b3d57ed0001234";
const APP_KEY: &str = "00112233445566778899aabbccddeeff";

/// Returns a node and a class C device whose RX2 is at SF12 in a sub-band with 3.6 s an hour.
fn start(settings: &[&str]) -> (Tern, Site) {
    let tern = Tern::start(env!("CARGO_BIN_EXE_tern").as_ref(), "EU868", settings);
    tern.ok(&["gateway", "add", GATEWAY]);
    tern.ok(&["application", "add", "street"]);
    tern.ok(&["channel-plan", "add", "scarce", "--from", "eu868", "--rx2-frequency", "869"]);
    tern.ok(&["profile", "add", "lamp", "--channel-plan", "scarce", "--class-c", "true"]);
    tern.ok(&["device", "add", DEVICE, "--app-key", APP_KEY]);
    let device = DeviceConfig { class_c: true, ..otaa(&EU868, DEVICE, APP_KEY) };
    let site = Site::start(tern.udp(), GATEWAY, vec![device]);
    site.join(DEVICE.parse().unwrap());
    // The first answer has the RXParamSetupReq, and the second uplink its answer.
    for _ in 0..2 {
        site.fleet.send(DEVICE.parse().unwrap(), AppUplink::confirmed(2, "on")).unwrap();
        site.done();
    }
    for payload in ["01", "02"] {
        tern.ok(&["queue", "push", DEVICE, "--fport", "12", "--hex", payload]);
    }
    assert_eq!(site.delivered().payload, [1].as_slice());
    (tern, site)
}

fn sub_bands(tern: &Tern) -> Vec<Value> {
    tern.json(&["gateway", "get", GATEWAY])["subBands"].as_array().unwrap().clone()
}

#[test]
fn a_downlink_waits_at_the_limit_until_the_gateway_is_exempt() {
    let (tern, site) = start(&[]);
    let metrics = eventually("a downlink that waits", Duration::from_secs(15), || {
        let text = tern.get("/metrics")?.1;
        text.contains("tern_downlinks_total{reason=\"deferred\"} 1").then_some(text)
    });
    assert!(metrics.contains("tern_duty_cycle_used_ratio 0.57"), "{metrics}");
    assert!(metrics.contains("tern_mac_requests_total{command=\"RXParamSetupReq\"} 1"));
    let scarce = sub_bands(&tern).pop().unwrap();
    let seconds = ["allowed", "assumed", "used"].map(|name| scarce[name].as_f64().unwrap());
    assert_eq!(seconds, [3.6, 0.9, 2.055], "one frame of 1.155 s");
    assert_eq!(tern.json(&["queue", "list", DEVICE])["totalCount"], 1);

    tern.ok(&["gateway", "update", GATEWAY, "--enforce-duty-cycle", "false"]);
    assert_eq!(site.delivered().payload, [2].as_slice());
}

#[test]
fn the_setting_switches_it_off() {
    let (tern, site) = start(&["--set", "downlink.duty_cycle=off"]);
    assert_eq!(site.delivered().payload, [2].as_slice());
    assert_eq!(sub_bands(&tern), [Value::Null; 0]);
}
