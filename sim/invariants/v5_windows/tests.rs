//! Tests the checker for invariant V5 (receive windows) with both valid and invalid sequences of
//! simulation events.

use scenario::FaultKind;

use super::*;
use crate::invariants::fixtures::{
    ADDRESS, SETTING, SF7, acknowledgement, device, gateway, join_accept, join_request, reading,
    transmission, uplink_sent,
};
use crate::oracle::{NetworkFact, Setting};

/// Feeds simulation events to the receive window checker, and returns the violations that it
/// reports. Each simulation event is paired with its time in milliseconds. The function adds a
/// `Begins` event before the given events and an `Ended` event after them.
fn found(setting: Setting, history: &[(u64, Fact)]) -> Vec<String> {
    let mut windows = Windows::default();
    let begin = [(0, Fact::Begins(setting))];
    let end = [(60_000, Fact::Ended { log: Vec::new() })];
    let all = begin.iter().chain(history).chain(&end);
    all.flat_map(|(at, fact)| {
        let at = Duration::from_millis(*at);
        windows.observe(&Observation { at, fact: fact.clone() })
    })
    .map(|violation| violation.to_string())
    .collect()
}

fn heard(live: bool) -> Fact {
    Fact::GatewayReceived {
        gateway: gateway(1),
        tmst: 0,
        device: device(1),
        reading: Some(reading(1, "21.5")),
        wants_answer: true,
        live,
    }
}

fn decided(status: TxStatus) -> Fact {
    let how = transmission();
    Fact::TxAcked { pull_resp: how.id(), status }
}

fn fault(begins: bool) -> Fact {
    Fact::Fault { kind: FaultKind::SlowDisk, target: "n1".to_owned(), begins }
}

fn answered(status: TxStatus) -> Vec<(u64, Fact)> {
    vec![
        (10_000, uplink_sent(1, "21.5")),
        (10_100, heard(true)),
        (10_400, acknowledgement(0, reading(1, "21.5"))),
        (10_401, decided(status)),
    ]
}

fn unanswered() -> Vec<(u64, Fact)> {
    answered(TxStatus::Ok)[..2].to_vec()
}

#[test]
fn an_answer_that_a_gateway_took_passes_and_so_does_one_that_nobody_could_give() {
    assert!(found(SETTING, &answered(TxStatus::Ok)).is_empty());
    let cut_off = [(10_000, uplink_sent(1, "21.5")), (10_100, heard(false))];
    assert!(found(SETTING, &cut_off).is_empty());
    let other = [(10_000, uplink_sent(2, "later")), (10_100, heard(true))];
    assert!(found(SETTING, &other).is_empty(), "a counter that went back is refused");
}

#[test]
fn where_every_gateway_is_sending_something_else_nothing_is_missed() {
    let pushed = |tmst| Fact::Pushed {
        from: [10, 0, 1, 1].into(),
        gateway: gateway(1),
        tmst,
        frequency_hz: 868_100_000,
        modulation: SF7,
    };
    // RX1 opens when the gateway's counter reaches 1 s, and RX2 opens at 2 s.
    let other = |tmst, millis| Fact::DownlinkSent {
        how: Transmission {
            token: 9,
            tmst: Some(tmst),
            airtime: Duration::from_millis(millis),
            ..transmission()
        },
        device: device(2),
        dev_addr: ADDRESS,
        f_cnt: 1,
        counter: lorawan::FCntKind::Network,
        ciphertexts: Vec::new(),
        payload: None,
        acknowledges: None,
    };
    let with = |others: Vec<(u64, Fact)>| {
        let found = found(SETTING, &[others, unanswered(), vec![(10_110, pushed(0))]].concat());
        found.len()
    };
    assert_eq!(with(vec![(9_900, other(900_000, 200)), (9_950, other(2_500_000, 50))]), 0);
    assert_eq!(with(vec![(9_900, other(900_000, 200))]), 1, "RX2 was free");
    assert_eq!(with(vec![(9_900, other(2_500_000, 200))]), 1, "RX1 was free");
}

#[test]
fn no_answer_one_nobody_took_and_a_wrong_moment_are_misses() {
    assert_eq!(found(SETTING, &unanswered()).len(), 1);
    assert_eq!(found(SETTING, &answered(TxStatus::TooLate)).len(), 1);
    assert_eq!(found(SETTING, &answered(TxStatus::TooEarly)).len(), 1);
    assert_eq!(found(SETTING, &answered(TxStatus::Ok)[..3]).len(), 1, "it never arrived");
    let mut late = unanswered();
    late.push((12_200, acknowledgement(0, reading(1, "21.5"))));
    late.push((12_201, decided(TxStatus::Ok)));
    assert_eq!(found(SETTING, &late).len(), 1, "its windows have passed");
}

#[test]
fn what_is_wrong_excuses_until_it_has_been_over_for_long_enough() {
    for (begins, ends, misses) in [(9_000, 9_500, 0), (1_000, 4_000, 1), (11_000, 11_001, 0)] {
        let mut history = unanswered();
        history.extend([(begins, fault(true)), (ends, fault(false))]);
        history.sort_by_key(|(at, _)| *at);
        assert_eq!(found(SETTING, &history).len(), misses, "fault at {begins}");
    }
    let lies_in_wait =
        Fact::Fault { kind: FaultKind::WriteError, target: "n1".to_owned(), begins: false };
    let waiting = [vec![(1_000, lies_in_wait)], unanswered()].concat();
    assert!(found(SETTING, &waiting).is_empty());
    let mut in_force = unanswered();
    in_force.insert(0, (1_000, fault(true)));
    assert!(found(SETTING, &in_force).is_empty());
    let stalled = |until| {
        let until = Duration::from_millis(until);
        vec![(9_900, Fact::Stalled { node: "n1".to_owned(), until })]
    };
    assert!(found(SETTING, &[stalled(9_200), unanswered()].concat()).is_empty());
    assert_eq!(found(SETTING, &[stalled(9_050), unanswered()].concat()).len(), 1);
    let started = vec![(8_000, Fact::Started { node: "n1".to_owned() })];
    assert!(found(SETTING, &[started, unanswered()].concat()).is_empty());
}

#[test]
fn a_collision_in_rx1_does_not_excuse_rx2() {
    let mut history = answered(TxStatus::CollisionPacket);
    assert_eq!(found(SETTING, &history).len(), 1);
    let mut again = acknowledgement(0, reading(1, "21.5"));
    if let Fact::DownlinkSent { how, .. } = &mut again {
        how.tmst = Some(2_000_000);
    }
    history.extend([(10_402, again), (10_403, decided(TxStatus::CollisionPacket))]);
    assert!(found(SETTING, &history).is_empty());
}

#[test]
fn a_lost_packet_excuses_only_its_gateway_at_its_time() {
    let misses = |number, at| {
        let lost = NetworkFact::Backhaul(gateway(number), Duration::from_millis(at));
        let mut history = [unanswered(), vec![(at, Fact::Network(lost))]].concat();
        history.sort_by_key(|(at, _)| *at);
        found(Setting { rough: true, ..SETTING }, &history).len()
    };
    assert_eq!([misses(1, 10_100), misses(1, 12_000)], [0, 0]);
    assert_eq!([misses(2, 10_100), misses(1, 10_050), misses(1, 12_200)], [1, 1, 1]);
}

#[test]
fn the_fault_of_a_client_excuses_nothing() {
    let misses = |kind, target: &str| {
        let fault = Fact::Fault { kind, target: target.to_owned(), begins: true };
        found(SETTING, &[vec![(9_000, fault)], unanswered()].concat()).len()
    };
    assert_eq!([misses(FaultKind::ClientAway, "app1"), misses(FaultKind::Cut, "app1 n1")], [1, 1]);
    assert_eq!(misses(FaultKind::Cut, "n2 n1"), 0);
}

#[test]
fn a_join_has_its_windows_later_and_a_used_nonce_none() {
    let heard = Fact::GatewayReceived {
        gateway: gateway(1),
        tmst: 0,
        device: device(1),
        reading: None,
        wants_answer: true,
        live: true,
    };
    let asked = vec![(10_000, join_request(7)), (10_100, heard.clone())];
    assert_eq!(found(SETTING, &asked).len(), 1);
    let accepted = vec![(13_000, join_accept(7, 1, b"one")), (13_001, decided(TxStatus::Ok))];
    assert!(found(SETTING, &[asked.clone(), accepted.clone()].concat()).is_empty());
    let again = vec![(20_000, join_request(7)), (20_100, heard)];
    assert!(found(SETTING, &[asked, accepted, again].concat()).is_empty());
}

#[test]
fn a_gateway_that_was_moved_is_not_relied_on_until_it_is_known_again() {
    let hopped = |at| vec![(at, Fact::Hopped { gateway: gateway(1) })];
    assert!(found(SETTING, &[unanswered(), hopped(10_200)].concat()).is_empty(), "under way");
    assert_eq!(found(SETTING, &[hopped(9_000), unanswered()].concat()).len(), 1, "known again");
    assert_eq!(found(SETTING, &[unanswered(), hopped(13_000)].concat()).len(), 1, "afterwards");
    // Gateway 1 has just switched nodes and cannot receive downlinks yet. Gateway 2 also receives
    // the uplink and is able to transmit a response. The server might still send its response
    // through gateway 1, where the response would be lost. The checker must therefore tolerate a
    // missing response.
    let other = Fact::GatewayReceived {
        gateway: gateway(2),
        tmst: 0,
        device: device(1),
        reading: Some(reading(1, "21.5")),
        wants_answer: true,
        live: true,
    };
    let history = |live| {
        let own = vec![(10_000, uplink_sent(1, "21.5")), (10_100, heard(live))];
        let answer = (10_400, acknowledgement(0, reading(1, "21.5")));
        [hopped(9_000), own, vec![(10_100, other.clone()), answer]].concat()
    };
    assert!(found(SETTING, &history(false)).is_empty());
    assert_eq!(found(SETTING, &history(true)).len(), 1);
}
