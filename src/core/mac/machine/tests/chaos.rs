//! Tests the MAC state machine with random sequences of uplinks, gateway responses, rejections,
//! timeouts and restarts. Two different downlinks must never have the same frame counter (invariant
//! S1). A retransmitted uplink must never be accepted as a new uplink (invariant S6). A queue item
//! must never be sent with two different frame counters (invariant S8). By the end of a test run,
//! the state machine must have finished processing every frame.

use std::collections::BTreeMap;

use lorawan::{FCtrl, TxStatus};
use proptest::prelude::*;

use super::world::{GATEWAY, SECOND, World, payload_up};
use crate::fixtures::lora;

#[derive(Clone, Debug)]
enum Step {
    /// The device sends a new frame, and one or both gateways hear it.
    Up { confirmed: bool, ack: bool, both: bool },
    /// The device sends its most recent frame again. The repeated frame is normally a
    /// retransmission, but a device that has restarted can send the same bytes as a new uplink.
    Again,
    /// The device resets its frame counter.
    Reset,
    /// Advances the simulated clock by this many milliseconds.
    Wait(u64),
    /// Makes the mock Raft log unavailable (`down: true`) or available again (`down: false`). When
    /// the mock Raft log becomes available again, it replies to all pending proposals.
    Log { down: bool },
    /// Queues the responses that the mock gateways will give to the next downlink requests.
    Acks(Vec<Option<TxStatus>>),
    /// An application queues a downlink.
    Enqueue { confirmed: bool },
    /// The node crashes and restarts.
    Restart { committed: bool },
}

fn step() -> impl Strategy<Value = Step> {
    let status = prop_oneof![
        Just(None),
        Just(Some(TxStatus::Ok)),
        Just(Some(TxStatus::TooLate)),
        Just(Some(TxStatus::CollisionPacket)),
    ];
    prop_oneof![
        6 => (any::<bool>(), any::<bool>(), any::<bool>())
            .prop_map(|(confirmed, ack, both)| Step::Up { confirmed, ack, both }),
        3 => Just(Step::Again),
        1 => Just(Step::Reset),
        8 => (1_u64..4_000).prop_map(Step::Wait),
        2 => any::<bool>().prop_map(|down| Step::Log { down }),
        2 => prop::collection::vec(status, 1..4).prop_map(Step::Acks),
        3 => any::<bool>().prop_map(|confirmed| Step::Enqueue { confirmed }),
        1 => any::<bool>().prop_map(|committed| Step::Restart { committed }),
    ]
}

/// Maximum time during which the simulated device retransmits an unconfirmed frame, in
/// milliseconds.
const REPEATS: u64 = 10_000;
/// Minimum time for which the simulated device stays silent before it restarts, in milliseconds.
const F_CNT_RESET: u64 = 13_000;

/// The state of one random test run: the simulated device, the clock, and the fixture that drives
/// the MAC state machine.
struct Script {
    world: World,
    millis: u64,
    fcnt: u32,
    readings: u16,
    items: u8,
    last: Option<bytes::Bytes>,
    /// Describes the device's most recent uplink that was not a retransmission. Holds the send time
    /// in milliseconds, and whether the uplink was confirmed.
    said_at: (u64, bool),
    /// Maps each payload to the number of times the device sent it as a new uplink. The count can
    /// exceed 1, because a device that has restarted can produce a new uplink that is identical to
    /// an earlier one. Retransmissions are not counted.
    said: BTreeMap<u16, usize>,
}

impl Script {
    fn new() -> Self {
        let mut world = World::new("EU868");
        world.state.gateways.insert(SECOND, true);
        world.device().skip_f_cnt_check = true;
        Self {
            world,
            millis: 1_000,
            fcnt: 10,
            readings: 0,
            items: 0,
            last: None,
            said_at: (0, false),
            said: BTreeMap::new(),
        }
    }

    /// Makes the device send its most recent frame again. In this test, a repeated confirmed uplink
    /// always counts as a retransmission. The node would suspect a device restart only after a
    /// delay that is longer than any test run.
    fn again(&mut self) {
        let (at, confirmed) = self.said_at;
        match self.millis - at {
            age if confirmed || age <= REPEATS => self.hear(false),
            age if age >= F_CNT_RESET => {
                *self.said.entry(self.readings).or_default() += 1;
                self.said_at = (self.millis, false);
                self.hear(false);
            }
            _ => {}
        }
    }

    fn hear(&mut self, both: bool) {
        let Some(frame) = self.last.clone() else { return };
        let radio = (868_100_000, lora(12, 125));
        // Ignore the result, because this test allows the node to reject the frame.
        let _ = self.world.hear(self.millis, GATEWAY, 10, radio, &frame);
        if both {
            self.millis += 20;
            let _ = self.world.hear(self.millis, SECOND, 50, radio, &frame);
        }
    }

    fn take(&mut self, step: Step) {
        match step {
            Step::Up { confirmed, ack, both } => {
                self.fcnt += 1;
                self.readings += 1;
                let fctrl = FCtrl { ack, ..FCtrl::default() };
                let payload = self.readings.to_be_bytes();
                self.last = Some(payload_up(confirmed, self.fcnt, fctrl, &[], &payload));
                self.said_at = (self.millis, confirmed);
                self.said.insert(self.readings, 1);
                self.hear(both);
            }
            Step::Again => self.again(),
            Step::Reset => self.fcnt = 0,
            Step::Wait(millis) => {
                self.millis += millis;
                self.world.run_to(self.millis);
            }
            Step::Log { down: true } => self.world.no_quorum = true,
            Step::Log { down: false } => self.world.restore_quorum(),
            Step::Acks(acks) => self.world.acks.extend(acks),
            Step::Enqueue { confirmed } if self.items < 200 => {
                self.items += 1;
                self.world.enqueue(self.items, confirmed, &[self.items; 4]);
            }
            Step::Enqueue { .. } => {}
            Step::Restart { committed } => self.world.restart(committed, self.items),
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(400))]

    #[test]
    fn counters_readings_and_items_are_used_once(steps in prop::collection::vec(step(), 1..60)) {
        let mut script = Script::new();
        steps.into_iter().for_each(|step| script.take(step));
        script.world.restore_quorum();
        script.world.run_to(script.millis + 100_000);
        let seen = &script.world.seen;
        let mut contents = BTreeMap::new();
        for (_, downlink) in &seen.sent {
            let number = [downlink.phy_payload[6], downlink.phy_payload[7]];
            let bytes = contents.entry(number).or_insert(&downlink.phy_payload);
            prop_assert_eq!(*bytes, &downlink.phy_payload, "one number, two contents");
        }
        let mut accepted = BTreeMap::<_, usize>::new();
        for accept in &seen.accepted {
            let number = u16::from_be_bytes(accept.data[..].try_into().unwrap());
            *accepted.entry(number).or_default() += 1;
        }
        for (number, times) in accepted {
            prop_assert!(times <= script.said[&number], "a repeat of {number} was accepted");
        }
        let mut f_cnts = BTreeMap::new();
        for record in seen.records.iter().filter(|record| record.item_id.is_some()) {
            let number = *f_cnts.entry(record.item_id).or_insert(record.f_cnt_down);
            prop_assert_eq!(number, record.f_cnt_down, "an item under two numbers");
        }
        let next = script.world.session().n_f_cnt_down.next;
        for write in &seen.f_cnt_writes {
            prop_assert!(write.next_unused <= next, "a number that was never granted");
        }
        prop_assert_eq!(script.world.mac.frames_in_progress(), 0);
        prop_assert_eq!(script.world.mac.poll_timeout(), None);
    }
}
