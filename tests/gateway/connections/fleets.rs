//! Simulated gateways of all three kinds, with a device behind them.

use demo::fleet::{FleetConfig, FleetDevice, FleetEvent};
use emulator::{AppUplink, Concentrator, DeviceConfig, ForwarderConfig, Protocol, Signal};
use gateway::mqtt::Encoding;
use lorawan::{AS923, EU868, Region, US915};
use tests::Tern;
use tests::site::{self, Site, otaa};
use tests::station::Files;
use tests::traffic::data;

use super::{CHANNEL_HZ, GATEWAY, OTHER, SOON, XTIME, cluster, events, start, state_is};

const THIRD: &str = "0016c001ff10a237";
const DEVICE: &str = "70b3d57ed1001234";
const APP_KEY: &str = "00112233445566778899aabbccddeeff";

fn gateway(tern: &Tern, region: &Region, eui: &str, is_station: bool) -> ForwarderConfig {
    let token = tern.json(&["gateway", "credentials", eui])["token"].as_str().unwrap().to_owned();
    let protocol = match is_station {
        true => Protocol::Station { token: Some(token) },
        false => {
            Protocol::Mqtt { user: eui.to_owned(), password: token, encoding: Encoding::Protobuf }
        }
    };
    ForwarderConfig { protocol, ..site::gateway(region, Concentrator::Sx1302, eui) }
}

fn add_device(tern: &Tern, region: &'static Region, plan: &str) -> DeviceConfig {
    tern.ok(&[
        "profile",
        "add",
        "lamp",
        "--region",
        region.name,
        "--channel-plan",
        plan,
        "--class-c",
        "true",
    ]);
    tern.ok(&["device", "add", DEVICE, "--app-key", APP_KEY, "--profile", "lamp"]);
    DeviceConfig { class_c: true, ..otaa(region, DEVICE, APP_KEY) }
}

fn confirmed() -> AppUplink {
    AppUplink { confirmed: true, ..AppUplink::unconfirmed(2, "on") }
}

fn serves_a_device(region: &'static Region, plan: &str, is_station: bool) {
    let (tern, files) = start(&[]);
    tern.ok(&[
        "channel-plan",
        "add",
        "fast",
        "--from",
        plan,
        "--rx2-dr",
        if region.is_fixed_plan() { "12" } else { "5" },
    ]);
    tern.ok(&["gateway", "update", GATEWAY, "--channel-plan", "fast"]);
    let server = if is_station { files.address } else { tern.mqtt() };
    let site = Site::around(
        server,
        gateway(&tern, region, GATEWAY, is_station),
        vec![add_device(&tern, region, "fast")],
    );
    state_is(&tern, GATEWAY, "ONLINE");
    site.join(DEVICE.parse().unwrap());
    // In the second exchange, the device answers what the first has asked.
    for _ in 0..2 {
        site.fleet.send(DEVICE.parse().unwrap(), confirmed()).unwrap();
        assert!(site.done());
    }
    for payload in ["01", "02"] {
        tern.ok(&["queue", "push", DEVICE, "--fport", "12", "--hex", payload]);
    }
    assert_eq!([site.delivered().payload, site.delivered().payload], [[1].as_slice(), &[2]]);
    events(&tern, "txack", 2);
}

#[test]
#[ignore = "second tier: slow"]
fn a_station_serves_a_device_in_three_regions_and_so_does_a_forwarder() {
    let cases = [
        (&EU868, "eu868", true),
        (&US915, "us915_1", true),
        (&AS923, "as923", true),
        (&EU868, "eu868", false),
    ];
    std::thread::scope(|scope| {
        for (region, plan, is_station) in cases {
            scope.spawn(move || serves_a_device(region, plan, is_station));
        }
    });
}

#[test]
fn three_kinds_on_three_nodes_give_one_event_and_one_downlink() {
    let nodes = cluster();
    nodes[0].ok(&["gateway", "add", THIRD]);
    let signals = [20, 90, 50].map(|snr_ddb| Some(Signal { rssi_dbm: -80, snr_ddb })).into();
    let device = FleetDevice { config: add_device(&nodes[0], &EU868, "eu868"), signals };
    let site = Site::of(FleetConfig {
        servers: vec![nodes[0].udp(), nodes[1].station(false), nodes[2].mqtt()],
        gateways: vec![
            site::gateway(&EU868, Concentrator::Sx1302, THIRD),
            gateway(&nodes[1], &EU868, GATEWAY, true),
            gateway(&nodes[2], &EU868, OTHER, false),
        ],
        devices: vec![device],
    });
    [GATEWAY, OTHER, THIRD].iter().for_each(|gateway| state_is(&nodes[0], gateway, "ONLINE"));
    site.join(DEVICE.parse().unwrap());
    site.fleet.send(DEVICE.parse().unwrap(), confirmed()).unwrap();
    assert!(site.done());
    let rest = site.events_within(std::time::Duration::from_secs(3));
    assert!(
        !rest
            .iter()
            .any(|it| matches!(it, FleetEvent::Transmitted { .. } | FleetEvent::Dropped { .. })),
        "{rest:?}"
    );
    let all = events(&nodes[0], "up", 1);
    assert_eq!((all.len(), all[0]["rxInfo"].as_array().unwrap().len()), (1, 3));
}

#[test]
fn a_drain_closes_a_station_so_that_it_moves() {
    let nodes = cluster();
    let files = nodes.each_ref().map(|node| Files::plain(node.station(false)));
    let (mut station, _) = files[1].connect(GATEWAY).unwrap();
    nodes[1].ok(&["drain"]);
    station.uplink(&data(0, 1, true), CHANNEL_HZ, XTIME);
    let dnmsg = station.receive().unwrap();
    station.sent(&dnmsg, 1);
    assert_eq!(station.receive(), None);
    assert!(files[1].connect(GATEWAY).is_none() && files[2].connect(GATEWAY).is_some());
}

#[test]
fn an_orderly_stop_keeps_the_frames_that_a_station_has_on_their_way() {
    let (mut tern, files) = start(&[]);
    let (mut station, _) = files.connect(GATEWAY).unwrap();
    tern.signal("TERM");
    station.miss_the_close();
    (1..=3).for_each(|f_cnt| station.uplink(&data(0, f_cnt, false), CHANNEL_HZ, XTIME));
    tern.ended(SOON);
    tern.start_again();
    assert_eq!(events(&tern, "up", 3).len(), 3);
}

#[test]
fn frames_that_a_replaced_connection_still_brings_become_events() {
    let (tern, files) = start(&[]);
    let (mut old, _) = files.connect(GATEWAY).unwrap();
    let _new = files.connect(GATEWAY).unwrap();
    old.miss_the_close();
    old.uplink(&data(0, 1, false), CHANNEL_HZ, XTIME);
    assert_eq!(events(&tern, "up", 1)[0]["fCnt"], 1);
}
