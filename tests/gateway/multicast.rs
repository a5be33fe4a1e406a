//! One frame reaches all members of a group, and the group's counter only rises.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use clock::WallTime;
use demo::fleet::FleetEvent;
use demo::gateway_socket::GatewaySocket;
use emulator::{
    Activation, AppUplink, DeviceConfig, DeviceEffect, MulticastChannel, MulticastClass,
    MulticastGroup,
};
use gateway::semtech::{Downstream, TxTiming};
use lorawan::{AS923, EU868, SessionKeys, TxStatus};
use tests::site::{Site, otaa};
use tests::{Tern, eventually, traffic};

use crate::command_line::{json, ok, refused};

const KEY: &str = "00112233445566778899aabbccddeeff";
const SOON: Duration = Duration::from_secs(30);

fn prepared() -> Tern {
    Tern::prepare(env!("CARGO_BIN_EXE_tern").as_ref(), "EU868", &[])
}

/// Registers an ABP device, and gives it what `tern multicast get` shows.
fn lamp(tern: &Tern, number: u32) -> DeviceConfig {
    let (eui, dev_addr) = (traffic::dev_eui(number), traffic::dev_addr(number));
    ok(tern, &format!("device add {eui} --name lamp-{number} --profile lamp"));
    let keys = format!("--nwk-s-key {KEY} --app-s-key {KEY}");
    ok(tern, &format!("device activate {eui} --dev-addr {dev_addr} {keys}"));
    let shown = json(tern, "multicast get lamps");
    let field = |name: &str| shown["multicastGroup"][name].as_str().unwrap();
    let group = MulticastGroup {
        mc_addr: field("mcAddr").parse().unwrap(),
        mc_nwk_s_key: field("mcNwkSKey").parse().unwrap(),
        mc_app_s_key: field("mcAppSKey").parse().unwrap(),
        fcnt: 0..=u32::MAX,
        channel: MulticastChannel {
            frequency_hz: EU868.rx2_frequency_hz,
            data_rate: EU868.rx2_dr,
            class: MulticastClass::C,
        },
    };
    let keys =
        SessionKeys::V1_0 { nwk_s_key: KEY.parse().unwrap(), app_s_key: KEY.parse().unwrap() };
    DeviceConfig {
        activation: Activation::Abp { dev_addr, keys },
        class_c: true,
        multicast: vec![group],
        ..otaa(&EU868, &eui.to_string(), KEY)
    }
}

/// Sends one byte, and returns the counter under which both lamps have accepted it.
fn send(tern: &Tern, site: &Site, byte: u8) -> u64 {
    let queued = json(tern, &format!("multicast send lamps --fport 10 --hex {byte:02x}"));
    let mut received = BTreeMap::new();
    site.expect("the frame at both lamps", SOON, |event| {
        if let FleetEvent::Device { dev_eui, effect: DeviceEffect::Multicast { downlink, .. } } =
            event
        {
            received.insert(*dev_eui, (u64::from(downlink.fcnt), downlink.payload.to_vec()));
        }
        (received.len() == 2).then_some(())
    });
    let f_cnt = queued["fCnt"].as_u64().unwrap();
    assert!(received.values().all(|one| *one == (f_cnt, vec![byte])), "{received:?}");
    f_cnt
}

#[test]
fn the_members_accept_frames_before_and_after_the_restore_of_an_older_backup() {
    let mut old = prepared();
    old.start_again();
    ok(&old, &format!("gateway add {} --name roof", traffic::GATEWAY));
    ok(&old, "application add street");
    ok(&old, "profile add lamp --abp --class-c yes");
    ok(&old, "multicast add lamps --fcnt 7");
    let site = Site::start(old.udp(), traffic::GATEWAY, vec![lamp(&old, 0), lamp(&old, 1)]);
    ok(&old, "multicast add-device lamps lamp-0 lamp-1");
    assert!(ok(&old, "multicast status lamps").contains("no gateway can send"));
    for number in 0..2 {
        site.fleet.send(traffic::dev_eui(number), AppUplink::unconfirmed(2, "on")).unwrap();
        site.done();
    }
    let folder = tempfile::tempdir().unwrap();
    let [file, phrase] = ["bak", "phrase"].map(|it| folder.path().join(it).display().to_string());
    std::fs::write(&phrase, "correct horse battery").unwrap();
    old.ok(&["backup", &file, "--passphrase-file", &phrase]);
    assert_eq!(send(&old, &site, 1), 7);
    eventually("the frame is counted", SOON, || {
        let status = ok(&old, "multicast status lamps");
        (status.contains("0 queued, 1 sent") && status.contains("roof")).then_some(())
    });

    let mut new = prepared();
    new.move_ports_like(&old);
    old.kill();
    new.ok(&["restore", &file, "--passphrase-file", &phrase]);
    new.start_again();
    assert!(send(&new, &site, 2) > 7);
}

#[test]
fn a_group_keeps_its_counter_and_its_region() {
    let mut tern = prepared();
    tern.start_again();
    ok(&tern, "application add street");
    let keys = format!("--mc-addr 01020304 --mc-nwk-s-key {KEY} --mc-app-s-key {KEY}");
    ok(&tern, &format!("multicast add lamps {keys} --fcnt 40"));
    assert!(refused(&tern, "multicast add lamps").contains("exists already"));
    ok(&tern, "multicast update lamps --fcnt 3");
    ok(&tern, "multicast delete lamps");
    ok(&tern, &format!("multicast add again {keys}"));
    assert_eq!(json(&tern, "multicast get again")["multicastGroup"]["fCnt"], 40);

    for (number, region) in [(0, "EU868"), (1, "US915")] {
        ok(&tern, &format!("profile add {region} --region {region}"));
        let eui = traffic::dev_eui(number);
        ok(&tern, &format!("device add {eui} --name lamp-{number} --profile {region}"));
    }
    assert!(refused(&tern, "multicast add-device again lamp-0 lamp-1").contains("US915"));
    assert_eq!(json(&tern, "multicast devices again")["totalCount"], 0);
    ok(&tern, "multicast add west --region US915");
    ok(&tern, "multicast add-device west lamp-1");
    assert_eq!(json(&tern, "multicast get west")["multicastGroup"]["dr"], 8);
}

#[test]
fn a_queued_item_that_a_new_dwell_time_forbids_is_dropped_and_told() {
    let mut tern = Tern::prepare(env!("CARGO_BIN_EXE_tern").as_ref(), "AS923", &[]);
    tern.start_again();
    ok(&tern, &format!("gateway add {} --name roof", traffic::GATEWAY));
    ok(&tern, "application add street");
    ok(&tern, "channel-plan add city --region AS923 --downlink-dwell-time no");
    ok(&tern, "profile add lamp --abp --class-c yes --channel-plan city");
    ok(&tern, "multicast add lamps --dr 2");
    let lamp = DeviceConfig { region: &AS923, ..lamp(&tern, 0) };
    ok(&tern, "multicast add-device lamps lamp-0");
    for len in [12, 11] {
        ok(&tern, &format!("multicast send lamps --fport 10 --hex {}", "00".repeat(len)));
    }
    ok(&tern, "channel-plan update city --downlink-dwell-time yes");
    let site = Site::start(tern.udp(), traffic::GATEWAY, vec![lamp]);
    site.fleet.send(traffic::dev_eui(0), AppUplink::unconfirmed(2, "on")).unwrap();
    let status = eventually("the queue is empty", SOON, || {
        Some(ok(&tern, "multicast status lamps")).filter(|text| text.contains("0 queued"))
    });
    assert!(status.contains("1 sent") && status.contains("dwell time"), "{status}");
}

/// A PUSH_DATA with an uplink of device 0, from a gateway with true GPS time.
fn push_with_gps_time() -> Vec<u8> {
    let frame = traffic::data(0, 0, false);
    let push = traffic::push(traffic::GATEWAY.parse().unwrap(), 1, 1_000_000, frame);
    let (header, body) = push.split_at(12);
    let mut body: serde_json::Value = serde_json::from_slice(body).unwrap();
    let micros = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_micros();
    let now = WallTime::from_unix_micros(micros.try_into().unwrap());
    body["rxpk"][0]["tmms"] = (now.to_gps().as_micros() / 1_000).into();
    [header, body.to_string().as_bytes()].concat()
}

#[test]
fn a_gateway_that_has_refused_a_gps_time_sends_that_item_and_the_next_at_once() {
    let mut tern = prepared();
    tern.start_again();
    ok(&tern, &format!("gateway add {} --name roof", traffic::GATEWAY));
    ok(&tern, "application add street");
    ok(&tern, "profile add lamp --abp --class-c yes");
    ok(&tern, "multicast add lamps --dr 5 --scheduling gps-time");
    let (dev_addr, key) = (traffic::dev_addr(0), hex::encode(traffic::key(0).expose()));
    ok(&tern, &format!("device add {} --name lamp --profile lamp", traffic::dev_eui(0)));
    let keys = format!("--nwk-s-key {key} --app-s-key {key}");
    ok(&tern, &format!("device activate lamp --dev-addr {dev_addr} {keys}"));
    ok(&tern, "multicast add-device lamps lamp");
    for byte in 1..=2 {
        ok(&tern, &format!("multicast send lamps --fport 10 --hex {byte:02x}"));
    }

    let socket = GatewaySocket::connect(traffic::GATEWAY.parse().unwrap(), tern.udp()).unwrap();
    socket.udp.set_read_timeout(Some(SOON)).unwrap();
    socket.pull(0).unwrap();
    socket.udp.send(&push_with_gps_time()).unwrap();
    let mut turns = Vec::new();
    while turns.len() < 3 {
        let Ok(Downstream::PullResp { token, txpk }) = socket.receive().unwrap().datagram else {
            continue;
        };
        let is_timed = matches!(txpk.timing, TxTiming::Gps(_));
        let status = if is_timed { TxStatus::GpsUnlocked } else { TxStatus::Ok };
        socket.tx_ack(token, status).unwrap();
        socket.pull(0).unwrap();
        if (txpk.frequency_hz, Some(txpk.modulation))
            == (EU868.rx2_frequency_hz, EU868.modulation(5))
        {
            let f_cnt = txpk.phy_payload[6];
            turns.push((f_cnt, is_timed));
        }
    }
    assert_eq!(turns, [(0, true), (0, false), (1, false)]);
}
