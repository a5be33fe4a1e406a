//! Checks that each deliberately planted bug in frame handling has its intended effect. These bugs
//! affect uplinks, device activation and malformed datagrams.

use api::{Outcome, ops};
use gateway::semtech::{Header, Version};
use gateway::semtech::{Server, UNREGISTERED_MAX, encode_pull_data};
use lorawan::GatewayEui;
use node::Input;
use store::Command;

use super::bench::{Bench, DEVICE, data_frame, device, gateway};
use super::*;

#[test]
fn a_counter_below_the_last_comes_again() {
    let accepted = || {
        let mut bench = Bench::new();
        bench.activate(100);
        for f_cnt in [100, 101, 102, 101, 101] {
            bench.uplink(f_cnt, false);
        }
        bench.count_events("up")
    };
    assert_eq!(both(Bug::ReplayWindow, accepted), (3, 4), "each once; and one below the last");
}

#[test]
fn the_same_frame_again_is_accepted_again() {
    let accepted = || {
        let mut bench = Bench::new();
        bench.activate(0);
        (0..3).for_each(|_| bench.uplink(0, true));
        bench.count_events("up")
    };
    assert_eq!(both(Bug::DedupOff, accepted), (1, 3));
}

#[test]
fn a_node_that_is_told_to_stop_forgets_the_frame_in_its_hand() {
    let decided = || {
        let mut bench = Bench::new();
        bench.activate(0);
        bench.hear(0, &data_frame(0, false, false));
        bench.handle(Input::Stop);
        while !bench.drained {
            bench.wait(clock::Duration::from_millis(10));
        }
        bench.count_events("up")
    };
    assert_eq!(both(Bug::FramesDroppedAtStop, decided), (1, 0));
}

#[test]
fn a_frame_with_a_wrong_mic_is_put_to_the_log() {
    let asked = || {
        let mut bench = Bench::new();
        bench.activate(0);
        let mut forged = data_frame(0, true, false);
        *forged.last_mut().unwrap() ^= 1;
        bench.hear(0, &forged);
        bench.wait(clock::Duration::from_secs(5));
        bench.proposed.iter().filter(|c| matches!(c, Command::AcceptUplink(_))).count()
    };
    assert_eq!(both(Bug::MicUnchecked, asked), (0, 1));
}

#[test]
fn a_counter_never_leaves_its_lower_half() {
    let accepted = || {
        let mut bench = Bench::new();
        bench.activate(0xFFFF);
        [0xFFFF, 0x1_0000, 0x1_0001].into_iter().for_each(|f_cnt| bench.uplink(f_cnt, false));
        bench.count_events("up")
    };
    assert_eq!(both(Bug::UpperHalfFrozen, accepted), (3, 1));
}

#[test]
fn a_clock_that_is_days_ahead_deletes_events() {
    let keeps_all = || {
        let mut bench = Bench::new();
        bench.activate(0);
        bench.uplink(0, false);
        bench.ahead = clock::Duration::from_secs(10 * 24 * 3_600);
        bench.uplink(1, false);
        bench.node.state().first_event() == 1
    };
    assert_eq!(both(Bug::AgeByWallClock, keeps_all), (true, false));
}

#[test]
fn two_requests_in_flight_make_two_sessions() {
    let sessions = || {
        let mut bench = Bench::new();
        bench.join(1, 2);
        (bench.count_events("join"), bench.handed.len())
    };
    assert_eq!(both(Bug::DevNonceOutsideApply, sessions), ((1, 1), (2, 2)));
}

#[test]
fn a_recorded_join_request_makes_another_session() {
    let sessions = || {
        let mut bench = Bench::new();
        (0..3).for_each(|_| bench.join(1, 1));
        bench.count_events("join")
    };
    assert_eq!(both(Bug::DevNonceForgotten, sessions), (1, 3));
}

#[test]
fn two_join_accepts_carry_one_join_nonce() {
    let next = || {
        let mut bench = Bench::new();
        (1..=2).for_each(|nonce| bench.join(nonce, 1));
        let keys = bench.node.state().device(DEVICE).unwrap().keys.clone().unwrap();
        (bench.count_events("join"), keys.next_join_nonce.0)
    };
    assert_eq!(both(Bug::JoinNonceRepeats, next), ((2, 3), (2, 1)));
}

#[test]
fn a_counter_reset_reserves_downlink_counters_again() {
    let granted_from = || {
        let mut bench = Bench::new();
        let lenient = api::wire::Device { skip_fcnt_check: true, ..device() };
        bench.ok(ops::UpdateDevice(lenient, None).into());
        bench.activate(0);
        [0, 1, 2, 0].into_iter().for_each(|f_cnt| bench.uplink(f_cnt, true));
        let session =
            bench.node.state().device(DEVICE).unwrap().sessions.current().cloned().unwrap();
        session.n_f_cnt_down.range.unwrap().lo
    };
    assert_eq!(both(Bug::ResetRestartsDownlinks, granted_from), (3, 0));
}

fn refusals(bench: &mut Bench) -> f64 {
    let Outcome::Metrics(metrics) = bench.ok(ops::GetMetrics.into()) else { panic!() };
    let refused = metrics.iter().find(|one| one.name == "tern_gateway_refused_total").unwrap();
    refused.samples.iter().map(|(_, value)| value).sum()
}

#[test]
fn a_refused_datagram_is_not_counted() {
    let counted = || {
        let mut bench = Bench::new();
        bench.datagram(0, b"nothing".to_vec());
        refusals(&mut bench)
    };
    let (healthy, sick) = both(Bug::SilentRefusal, counted);
    assert!(healthy > 0.5 && sick < 0.5, "{healthy} and {sick}");
}

#[test]
fn strangers_are_remembered_without_end() {
    let remembered = || {
        let mut server = Server::new(0);
        for number in 1..=1_000_u64 {
            let gateway = GatewayEui::from_be_bytes(number.to_be_bytes());
            let pull = encode_pull_data(Header { version: Version::V2, token: 0, gateway });
            let from = "10.0.0.9:1700".parse().unwrap();
            server.handle_datagram(clock::Instant::ZERO, from, &pull, |_| {
                gateway::GatewayKind::Unregistered
            });
        }
        server.unregistered().count()
    };
    assert_eq!(both(Bug::UnknownGatewaysUnbounded, remembered), (UNREGISTERED_MAX, 1_000));
}

#[test]
#[should_panic(expected = "JSON is UTF-8")]
fn a_body_that_is_not_utf8_panics() {
    let _planted = planted_bugs::plant(Bug::PanicOnInput);
    let head = Header { version: Version::V2, token: 0, gateway: gateway(0) };
    let mut datagram = encode_pull_data(head);
    datagram[3] = 0;
    datagram.extend_from_slice(b"{\"stat\":\xFF}");
    Bench::new().datagram(0, datagram);
}
