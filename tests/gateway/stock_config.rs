//! Checks that devices can join through a gateway that uses Semtech's stock configuration. The
//! tests cover EU868 and a sub-band of US915, with the concentrators SX1301 and SX1302.

use demo::fleet::FleetEvent;
use emulator::{AppUplink, Concentrator, DeviceEffect};
use lorawan::{EU868, Region, US915};
use tests::Tern;
use tests::site::{Site, gateway, otaa};

const GATEWAY: &str = "0016c001ff10a235";
const DEVICE: &str = "70b3d57ed0001234";
const APP_KEY: &str = "00112233445566778899aabbccddeeff";

/// Checks that a device can activate (OTAA), and that the server acknowledges its confirmed uplink.
///
/// * `sub_band`: the sub-band of a fixed channel plan, counted from 1.
fn joins(region: &'static Region, concentrator: Concentrator, sub_band: Option<u8>) {
    let channels = sub_band.map(|number| (8 * (number - 1), 63 + number));
    let settings = channels.map(|(first, wide)| format!("channels={first}-{}+{wide}", first + 7));
    let settings: Vec<&str> = settings.iter().flat_map(|text| ["--set", text]).collect();
    let tern = Tern::start(env!("CARGO_BIN_EXE_tern").as_ref(), region.name, &settings);
    tern.ok(&["gateway", "add", GATEWAY]);
    tern.ok(&["application", "add", "office"]);
    tern.ok(&["profile", "add", "sensor"]);
    tern.ok(&["device", "add", DEVICE, "--app-key", APP_KEY]);
    let mut device = otaa(region, DEVICE, APP_KEY);
    device.channels = channels.map(|(first, wide)| (first..first + 8).chain([wide]).collect());
    let dev_eui = device.dev_eui;
    let site = Site::around(tern.udp(), gateway(region, concentrator, GATEWAY), vec![device]);
    site.join(dev_eui);
    site.fleet.send(dev_eui, AppUplink::confirmed(2, "hello")).unwrap();
    let mut dropped = Vec::new();
    let acked =
        site.expect(
            "the end of an uplink",
            std::time::Duration::from_secs(12),
            |event| match event {
                FleetEvent::Device { effect: DeviceEffect::Done { acked, .. }, .. } => Some(*acked),
                FleetEvent::Dropped { why, .. } => {
                    dropped.push(*why);
                    None
                }
                _ => None,
            },
        );
    assert!(acked && dropped.is_empty(), "{dropped:?}");
}

#[test]
fn a_device_joins_through_a_stock_sx1301_gateway_in_eu868() {
    joins(&EU868, Concentrator::Sx1301, None);
}

#[test]
fn a_device_joins_through_a_stock_sx1302_gateway_in_eu868() {
    joins(&EU868, Concentrator::Sx1302, None);
}

#[test]
fn a_device_joins_through_a_stock_sx1301_gateway_in_us915_sub_band_1() {
    joins(&US915, Concentrator::Sx1301, Some(1));
}

#[test]
fn a_device_joins_through_a_stock_sx1302_gateway_in_us915_sub_band_2() {
    joins(&US915, Concentrator::Sx1302, Some(2));
}
