//! Tests that each frame leaves one trace, with its receptions, its verdict and its answer.

use lorawan::TxStatus;

use super::super::{FrameOutcome, NotSent};
use super::world::{GATEWAY, SECOND, World, confirmed_up, plain_up};
use crate::fixtures::lora;

#[test]
fn a_trace_has_all_receptions_and_each_request_to_a_gateway() {
    let mut world = World::new("EU868");
    world.state.gateways.insert(SECOND, true);
    world.acks.extend([None, Some(TxStatus::TxFreq), Some(TxStatus::Ok)]);
    let (frame, channel) = (confirmed_up(10), (868_100_000, lora(12, 125)));
    world.hear(1_000, SECOND, 10, channel, &frame).unwrap();
    world.hear(1_010, GATEWAY, 50, channel, &frame).unwrap();
    world.run_to(5_000);
    let [trace] = &world.seen.traces[..] else { panic!("{:?}", world.seen.traces) };
    assert_eq!(trace.phy_payload, frame);
    assert!(matches!(trace.outcome, FrameOutcome::Accepted { f_cnt: 10, gateways: 2, .. }));
    let heard: Vec<_> =
        trace.receptions.iter().map(|one| (one.gateway, one.after.as_millis())).collect();
    assert_eq!(heard, [(GATEWAY, 10), (SECOND, 0)]);
    let answer = trace.answer.as_ref().unwrap();
    let attempts = answer.attempts.iter();
    let attempts: Vec<_> =
        attempts.map(|one| (one.gateway, one.window, one.spare.as_millis(), one.status)).collect();
    let expected = [
        (GATEWAY, 1, 710, None),
        (GATEWAY, 2, 1_410, Some(TxStatus::TxFreq)),
        (SECOND, 1, 390, Some(TxStatus::Ok)),
    ];
    assert_eq!(attempts, expected);
    assert_eq!((&answer.failure, answer.f_cnt_down), (&None, Some(5)));
}

#[test]
fn a_trace_says_whether_an_answer_was_due_and_why_it_failed() {
    let mut world = World::new("EU868");
    world.state.gateways.insert(GATEWAY, false);
    world.hear_868(1_000, &plain_up(10));
    world.run_to(5_000);
    world.hear_868(6_000, &confirmed_up(11));
    world.run_to(9_000);
    let [plain, confirmed] = &world.seen.traces[..] else { panic!("{:?}", world.seen.traces) };
    assert_eq!(plain.answer, None);
    let failure = confirmed.answer.as_ref().and_then(|answer| answer.failure.clone());
    assert!(matches!(failure, Some(FrameOutcome::NotSent(NotSent::NoGatewayPath { .. }))));
}
