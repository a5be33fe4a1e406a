//! Tests for changing the cluster cookie: interrupted rotations, concurrent rotations, and a node
//! that boots with an outdated cookie.

use proptest::prelude::*;

use super::*;

const ALL: RotationRequest = RotationRequest { cookie: None, until: None, force: false };

fn cookie(text: &str) -> Cookie {
    Cookie::new(text)
}

fn rings() -> Vec<KeyRing> {
    vec![KeyRing::new(cookie("old")); 3]
}

fn participants(rings: &[KeyRing]) -> Vec<Participant> {
    let participant = |(number, ring): (u8, &KeyRing)| Participant {
        name: format!("n{number}"),
        votes: true,
        seen: StatusResponse::Reports(ring.report(None)),
    };
    (1..).zip(rings).map(participant).collect()
}

fn carry_out(rings: &mut [KeyRing], order: &RotationRequest, drawn: &str) {
    for (index, step) in plan(order, &participants(rings), cookie(drawn)).unwrap().steps {
        rings[index].apply(&step).unwrap();
    }
}

fn all_can_talk(rings: &[KeyRing]) -> bool {
    let accepts = |ring: &KeyRing, cookie| ring.current() == cookie || ring.other() == Some(cookie);
    rings.iter().all(|caller| rings.iter().all(|ring| accepts(ring, caller.current())))
}

proptest! {
    /// Three operators try to change the cluster cookie at the same time, and each attempt might be
    /// interrupted at any step.
    #[test]
    fn members_can_talk_at_every_step_and_a_repeat_finishes(
        turns in prop::collection::vec((0..3_usize, 0..12_u8), 0..90),
    ) {
        let mut rings = rings();
        let mut plans: [Vec<(usize, Step)>; 3] = Default::default();
        for (number, (operator, choice)) in turns.into_iter().enumerate() {
            let steps = &mut plans[operator];
            match steps.pop().filter(|_| choice > 0) {
                Some((index, step)) if rings[index].apply(&step).is_ok() => {}
                Some(_) => steps.clear(),
                None => {
                    let new = cookie(&number.to_string());
                    let given = (operator == 0).then(|| new.clone());
                    let order = RotationRequest { cookie: given, ..ALL };
                    let planned = plan(&order, &participants(&rings), new);
                    *steps = planned.map_or(Vec::new(), |plan| plan.steps);
                    steps.reverse();
                }
            }
            prop_assert!(all_can_talk(&rings));
        }
        carry_out(&mut rings, &ALL, "last");
        prop_assert!(rings.iter().all(|ring| ring.other().is_none()));
        prop_assert!(all_can_talk(&rings) && *rings[0].current() != cookie("old"));
    }
}

#[test]
fn a_rotation_names_the_members_that_stop_it() {
    let refusal = |seen: [Option<StatusResponse>; 3], force| {
        let mut participants = participants(&rings());
        for (participant, seen) in participants.iter_mut().zip(seen) {
            participant.seen = seen.unwrap_or(participant.seen.clone());
        }
        plan(&RotationRequest { force, ..ALL }, &participants, cookie("new"))
            .map(|plan| plan.left_behind)
    };
    let (away, n3) = (|| Some(StatusResponse::Away), || vec!["n3".to_owned()]);
    assert_eq!(refusal([None, None, away()], false), Err(RotationRefusal::Away(n3())));
    assert_eq!(refusal([None, None, away()], true), Ok(n3()));
    assert!(matches!(refusal([None, away(), away()], true), Err(RotationRefusal::Minority(_))));
    let set = StatusResponse::Reports(rings()[2].report(Some(&cookie("old"))));
    assert_eq!(refusal([None, None, Some(set)], false), Err(RotationRefusal::Setting(n3())));
}

#[test]
fn a_repeated_last_phase_begins_no_new_rotation() {
    let mut rings = rings();
    carry_out(&mut rings, &ALL, "new");
    carry_out(&mut rings, &RotationRequest { until: Some(Phase::Drop), ..ALL }, "newer");
    assert_eq!(*rings[0].current(), cookie("new"));
}

#[test]
fn a_start_ignores_a_replaced_cookie_and_takes_an_unknown_one() {
    let mut rings = rings();
    carry_out(&mut rings, &ALL, "new");
    carry_out(&mut rings, &RotationRequest { until: Some(Phase::Accept), ..ALL }, "newer");
    let ring = &mut rings[0];
    assert!(ring.starts_with(&cookie("old")) && *ring.current() == cookie("new"));
    assert!(!ring.starts_with(&cookie("by hand")));
    assert!(ring.starts_with(&cookie("newer")) && *ring.current() == cookie("newer"));
    ring.import(cookie("imported"));
    assert!(ring.starts_with(&cookie("a setting")) && ring.starts_with(&cookie("a setting")));
    assert_eq!((ring.current(), ring.other()), (&cookie("imported"), None));
    assert!(!ring.starts_with(&cookie("by hand")));
}
