//! Tests what a gateway gets back with a downlink, and when it gets it.

use std::net::SocketAddr;

use bytes::Bytes;
use clock::{Duration, Instant};
use lorawan::{Downlink, DownlinkTiming, EU868, GatewayEui, TxStatus};

use crate::semtech::{Header, Version, encode_pull_data};
use crate::{GatewaySettings, Gateways, Output};

const GATEWAY: GatewayEui = GatewayEui::from_be_bytes([1; 8]);

/// A node's listeners, with one gateway that has sent a PULL_DATA at time 0.
struct Site {
    gateways: Gateways,
    /// Each PULL_RESP so far: the time in milliseconds, and its `txpk`.
    sent: Vec<(u64, serde_json::Value)>,
}

impl Site {
    fn new(version: Version) -> Self {
        let mut site = Self { gateways: Gateways::default(), sent: Vec::new() };
        site.gateways.add_semtech(0);
        site.datagram(&encode_pull_data(Header { version, token: 1, gateway: GATEWAY }));
        site
    }

    fn datagram(&mut self, bytes: &[u8]) -> Vec<Output> {
        let from = SocketAddr::from(([192, 0, 2, 1], 1_700));
        self.gateways
            .handle_datagram(Instant::ZERO, 0, from, bytes, |_| crate::GatewayKind::Registered);
        core::iter::from_fn(|| self.gateways.poll_output()).collect()
    }

    /// Sends a downlink at `millis`, and returns the status if it is known at once.
    fn send(&mut self, millis: u64, downlink: &Downlink) -> Option<TxStatus> {
        self.run_to(millis);
        let now = Instant::from_millis(millis);
        let first = self.gateways.send(now, downlink, GatewaySettings::default()).unwrap();
        let status = if let Output::TxAck(ack) = &first { Some(ack.status) } else { None };
        self.take(now, Some(first));
        status
    }

    fn run_to(&mut self, millis: u64) {
        while let Some((at, _)) = self.gateways.poll_timeout()
            && at <= Instant::from_millis(millis)
        {
            self.gateways.handle_timeout(at);
            self.take(at, None);
        }
    }

    fn take(&mut self, now: Instant, first: Option<Output>) {
        let outputs = core::iter::from_fn(|| self.gateways.poll_output());
        for output in first.into_iter().chain(outputs) {
            if let Output::Send { bytes, .. } = output {
                let body: serde_json::Value = serde_json::from_slice(&bytes[4..]).unwrap();
                self.sent.push((now.as_micros() / 1_000, body["txpk"].clone()));
            }
        }
    }

    /// When each downlink was sent and when it is due, in milliseconds.
    fn times(&mut self) -> Vec<(u64, u64)> {
        self.run_to(50_000);
        assert_eq!((self.gateways.poll_timeout(), self.gateways.scheduled()), (None, 0));
        self.sent.iter().map(|(at, txpk)| (*at, txpk["tmst"].as_u64().unwrap() / 1_000)).collect()
    }
}

/// The answer to an uplink that arrived at `uplink_ms`. It is 41 ms on the air.
fn answer(uplink_ms: u32, delay_s: u64) -> Downlink {
    let delay = Duration::from_secs(delay_s);
    Downlink {
        downlink_id: uplink_ms,
        gateway: GATEWAY,
        phy_payload: Bytes::from_static(&[0x60; 12]),
        timing: DownlinkTiming::Delay { tmst: uplink_ms * 1_000, delay },
        frequency_hz: 868_100_000,
        modulation: EU868.modulation(5).unwrap(),
        eirp_dbm: 14,
        rf_chain: 0,
        antenna: 0,
        dev_addr: None,
        context: Bytes::new(),
        uplink_at: Some(Instant::from_millis(uplink_ms.into())),
        duty_cycle: None,
        second_window: None,
    }
}

#[test]
fn only_version_1_gets_each_downlink_shortly_before_its_time() {
    for (version, expected) in [
        (Version::V1, [(2_800, 3_500), (5_200, 6_000)]),
        (Version::V2, [(1_200, 6_000), (2_800, 3_500)]),
    ] {
        let mut site = Site::new(version);
        site.send(1_200, &answer(1_000, 5));
        assert_eq!(site.gateways.scheduled(), usize::from(version == Version::V1));
        site.send(2_800, &answer(2_500, 1));
        assert_eq!(site.times(), expected);
    }
}

#[test]
fn a_downlink_waits_until_the_one_before_it_is_over() {
    let mut site = Site::new(Version::V1);
    assert_eq!(site.send(1_200, &answer(1_000, 5)), Some(TxStatus::Ok));
    assert_eq!(site.send(4_900, &answer(4_600, 1)), Some(TxStatus::Ok), "before the first");
    assert_eq!(site.send(5_700, &answer(5_400, 1)), Some(TxStatus::Ok), "behind the first");
    assert_eq!(site.times(), [(4_900, 5_600), (5_641, 6_000), (6_041, 6_400)]);
}

#[test]
fn a_downlink_that_would_overwrite_another_is_refused() {
    let mut site = Site::new(Version::V1);
    site.send(1_200, &answer(1_000, 5));
    let collision = Some(TxStatus::CollisionPacket);
    assert_eq!(site.send(5_100, &answer(4_900, 1)), collision, "too close before the first");
    assert_eq!(site.send(5_250, &answer(4_500, 1)), collision, "the first is in the radio");
    assert_eq!(site.send(5_400, &answer(5_100, 1)), collision, "too close behind the first");
    assert_eq!(site.send(5_400, &answer(4_000, 1)), Some(TxStatus::TooLate));
    assert_eq!(site.send(5_400, &answer(5_100, 2)), Some(TxStatus::Ok), "its second window");
    assert_eq!(site.times(), [(5_200, 6_000), (6_300, 7_100)]);
}

#[test]
fn the_board_and_the_antenna_that_heard_a_frame_come_back() {
    let body = br#"{"rxpk":[{"tmst":5,"brd":263,"freq":868.1,"datr":"SF7BW125","data":"QAEC",
        "rsig":[{"ant":0,"rssic":-95,"lsnr":3},{"ant":1,"rssic":-88,"lsnr":9}]}]}"#;
    let mut site = Site::new(Version::V2);
    let outputs = site.datagram(&[&[2, 0, 2, 0][..], &[1; 8], body].concat());
    let Some(Output::Uplink(uplink)) = outputs.last() else { panic!("{outputs:?}") };
    let (antenna, context) = (uplink.antenna, uplink.context.clone());
    site.send(300, &Downlink { antenna, context, ..answer(0, 1) });
    site.send(400, &answer(100, 2));
    let [(_, several), (_, one)] = &site.sent[..] else { panic!("two downlinks") };
    assert_eq!((several["brd"].as_u64(), several["ant"].as_u64()), (Some(263), Some(1)));
    assert_eq!((one.get("brd"), one.get("ant")), (None, None));
}

#[test]
fn an_oversized_tx_ack_is_not_passed_on_to_every_node() {
    let mut site = Site::new(Version::V2);
    for (padding, passed) in [(0, true), (60_000, false)] {
        let body = format!(r#"{{"txpk_ack":{{"error":"NONE"}}{}}}"#, " ".repeat(padding));
        let outputs = site.datagram(&[&[2, 0, 9, 5][..], &[1; 8], body.as_bytes()].concat());
        assert!(matches!(outputs[0], Output::Refused { .. }));
        assert_eq!(outputs.iter().any(|one| matches!(one, Output::StrayTxAck { .. })), passed);
    }
}

#[test]
fn a_ping_slot_counts_as_sent_if_one_of_two_copies_is_accepted() {
    for (errors, expected) in [
        (&["COLLISION_PACKET", "NONE"][..], TxStatus::Ok),
        (&["COLLISION_PACKET"; 2], TxStatus::CollisionPacket),
        (&["COLLISION_PACKET"], TxStatus::CollisionPacket),
    ] {
        let mut site = Site::new(Version::V2);
        let timing = DownlinkTiming::Gps(clock::GpsTime::from_micros(1_000_000));
        site.send(0, &Downlink { timing, ..answer(0, 1) });
        let mut outputs = Vec::new();
        for error in errors {
            let body = format!(r#"{{"txpk_ack":{{"error":"{error}"}}}}"#);
            outputs.extend(site.datagram(&[&[2, 0, 0, 5][..], &[1; 8], body.as_bytes()].concat()));
        }
        site.gateways.handle_timeout(Instant::from_millis(50));
        outputs.extend(site.gateways.poll_output());
        assert!(
            matches!(&outputs[..], [Output::TxAck(ack)] if ack.status == expected),
            "{outputs:?}"
        );
    }
}
